/* user_lines.h: the `user` lines of redis.conf. Errors are in Redis's words, and no password stands
 * in them. */
#pragma once

#include "src/server/acl/log_arguments.h"
#include "src/server/config/config_text.h"

struct config;

/* What they are judged by; it is made for the first, since there is no server yet. */
struct user_lines { /* zeroed before */
    struct command_registry *registry;
    struct rights *rights;
};
void user_lines_clear(struct user_lines *lines);
/* Whether such a line is right, `user` being its first word. */
bool user_lines_judge(struct user_lines *lines, const struct config_words *words,
                      struct buffer *error) MUST_USE;
/* Adds the users of all lines as RAFT USERS takes them: a line for each, passwords as digests. */
void user_lines_add(const struct config *config, struct log_arguments *arguments);
