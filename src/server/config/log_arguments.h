/* log_arguments.h: arguments of commands that the server puts into the log in the place of a
 * client's. Passwords become digests here. */
#pragma once

#include "base/buffer.h"
#include "storages/core/acl/user.h"

/* The password's SHA-256 as the users' rules have it. */
void password_digest(struct bytes password, char digest[PASSWORD_SIZE]);

/* ">secret" as "#2bb8…", "<secret" as "!2bb8…", others as they are. */
void password_hide(struct bytes rule, struct buffer *out);

/* Arguments on their way into the log, as ACL SETUSER has them: passwords become digests there. */
struct log_arguments {   /* zeroed: none */
    struct bytes *args;  /* owned; set by log_arguments_end() */
    struct buffer sizes; /* of u32 */
    struct buffer text;
    uint32_t count;
};
struct log_arguments *log_arguments_create(void);
void log_arguments_destroy(struct log_arguments *arguments); /* NULL is allowed. */
void log_arguments_clear(struct log_arguments *arguments);
void log_arguments_add(struct log_arguments *arguments, struct bytes argument);
void log_arguments_add_all(struct log_arguments *arguments, const struct bytes *args,
                           uint32_t count);
void log_arguments_add_number(struct log_arguments *arguments, int64_t number);
/* Adds each word. A selector in parentheses is one word. */
void log_arguments_add_words(struct log_arguments *arguments, struct bytes words);
/* By password_hide(). */
void log_arguments_add_rule(struct log_arguments *arguments, struct bytes rule);
/* Then `args` are there, until the next change. */
void log_arguments_end(struct log_arguments *arguments);
