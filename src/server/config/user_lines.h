/* user_lines.h: the `user` lines of redis.conf. */
#pragma once

#include "base/config/config_text.h"
#include "src/server/config/log_arguments.h"

struct config;

/* "name rule …" of the words behind `user`. As in Redis, what "default" had before goes. */
void user_lines_print(const struct bytes *words, uint32_t count, struct buffer *line);
/* Adds the users of all lines as RAFT USERS takes them: a line for each, passwords as digests. */
void user_lines_add(const struct config *config, struct log_arguments *arguments);
/* The same, but also with the lines that a later one overrides. */
void user_lines_add_all(const struct config *config, struct log_arguments *arguments);
/* For start-up errors about users: says what to do if a rule names an unknown command. */
void user_lines_add_remedy(struct buffer *error);
