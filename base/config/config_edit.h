/* config_edit.h: looks up and edits the directives of a configuration file by the server's grammar,
 * without knowing what they mean. It does not follow `include`.
 *
 * A text comes from config_begin_text(). A key is the name of a directive, in any case. A space and
 * the first argument may follow, as in "user admin". An edit appends the whole new text to `out`,
 * with a line feed after each line. */
#pragma once

#include "base/config/config_text.h"

/* False, with the line's number and the cause, if a line does not mean what it seems to. */
bool config_check_text(struct bytes text, struct buffer *error) MUST_USE;
/* Whether a line seems to have a comment after its value. As in Redis, those words are arguments.
 */
bool config_line_has_comment(struct bytes line);

/* Advances `rest` to the next line with this key, and splits it into `words`. */
bool config_next_with_key(struct bytes *rest, const char *key, struct config_words *words);
/* Appends the remaining arguments of the last line with this key, with spaces between them. False
 * if there is no such line. */
bool config_lookup(struct bytes text, const char *key, struct buffer *value);

/* Writes each directive with its name in lower case and one space between its words. */
void config_normalize(struct bytes text, struct buffer *out);
/* Leaves out the lines with this key. */
void config_drop(struct bytes text, const char *key, struct buffer *out);
/* Replaces the directive's lines with one at the end, where it overrides included files. */
void config_replace(struct bytes text, const char *name, const char *value, struct buffer *out);
/* Leaves the user's lines only the password with this SHA-256 hash. False if it has no line. */
bool config_replace_password(struct bytes text, const char *user, const char *hash,
                             struct buffer *out) MUST_USE;
