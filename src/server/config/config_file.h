/* config_file.h: where directives come from: the file, what it includes, and the command line. */
#pragma once

#include "base/config/config_text.h"
#include "src/server/config/config.h"

/* Checks what this folder cannot: a `user` line may name any command. */
struct config_validator {
    void *context;
    /* words->at[0] is "user". Returns false with one line in `error`. */
    bool (*check_user)(void *context, const struct config_words *words, struct buffer *error);
};

/* What stands behind the program's name, as redis-server takes it: a file or "-" for standard
 * input first, then "--directive value …" any number of times; later words win. On an error one
 * line stands in `error`. `path` becomes the file's absolute name, or stays empty. */
bool config_load(struct config *config, const struct config_validator *validator, int count,
                 char *const *arguments, struct buffer *path, struct buffer *error) MUST_USE;

/* Replaces `config` with what config_load() would read now, with the same arguments and standard
 * input, if the file at `path` had this text. One thread at a time may call it. */
bool config_reload(struct config *config, const struct config_validator *validator,
                   const char *path, struct bytes text, struct buffer *error) MUST_USE;
/* Fails if the image demands a password, and the configuration has none. */
bool config_check_required_password(const struct config *config, struct buffer *error) MUST_USE;

/* "--port 7001 --save ''" becomes two lines, each word quoted. */
void config_lines_of_arguments(int count, char *const *arguments, struct buffer *lines);

/* Whether the command line or standard input has this directive, which then overrides the file. */
bool config_is_in_arguments(enum config_id id);
/* Appends the names and aliases of all such directives, with spaces between them. */
void config_print_argument_names(struct buffer *out);

/* Overwrites the values of secret directives among these arguments, which `ps` shows. */
void config_hide_secrets(int count, char *const *arguments);

/* The lines of the file, or none if it does not exist. False with errno. */
bool config_fetch(const char *path, struct buffer *text) MUST_USE;
/* CONFIG REWRITE: the text that replaces `old`. Fails if a start would refuse one of its lines. */
bool config_rewrite_text(const struct config *config, const struct config_validator *validator,
                         const char *path, struct bytes old, struct buffer *text,
                         struct buffer *error) MUST_USE;
/* Replaces the file, which others cannot read if `config` has a password. False with errno. */
bool config_write(const struct config *config, const char *path, struct bytes text) MUST_USE;
