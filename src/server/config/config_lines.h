/* config_lines.h: lines of redis.conf into a config, and a config back into its file.
 *
 * Pure; fuzzed by tests/fuzz. */
#pragma once

#include "base/config/config_text.h"
#include "src/server/config/config.h"

/* Reads directives line by line into a config. Lines that another file's reading has to handle
 * (include) are reported, not followed. */
enum config_line {
    CONFIG_LINE_NOTHING, /* blank or a comment */
    CONFIG_LINE_TAKEN,
    CONFIG_LINE_INCLUDE, /* words->at[1] is a pattern */
    CONFIG_LINE_WRONG,   /* the text is in `error` */
};
enum config_line config_read_line(struct config *config, struct bytes line,
                                  struct config_words *words, struct buffer *error);

/* CONFIG REWRITE: `old` with the lines of changed directives replaced, comments and unknown lines
 * kept, and the other values that somebody has set added at the end. A value from `environment`,
 * which may be NULL, is not added, because the line would override a later change there. */
void config_rewrite(const struct config *config, const struct config *environment, struct bytes old,
                    struct buffer *out);

/* CONFIG STORE: `old` with only the lines of these items changed to the values of `config`. `files`
 * is what a start would read with `old`, including other files and the command line. */
void config_rewrite_items(const struct config *config, const struct config_items *items,
                          const struct config *files, struct bytes old, struct buffer *out);

/* Whether config_export() has the directive, unless it is at its default. */
bool config_is_exported(enum config_id id);
/* CONFIG EXPORT: the lines that give a new member the node settings of `config`. */
void config_export(const struct config *config, struct buffer *out);
