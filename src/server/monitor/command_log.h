/* command_log.h: a bounded list of noteworthy commands, newest first, for SLOWLOG and COMMANDLOG.
 *
 * A zeroed log is empty. The log owns its entries. */
#pragma once

#include "base/buffer.h"

enum command_log_kind {
    COMMAND_LOG_SLOW,
    COMMAND_LOG_REQUEST,
    COMMAND_LOG_REPLY,
    COMMAND_LOG_KINDS
};

struct logged_command {
    const char *command; /* the name in its row, never what the client typed */
    uint64_t id;
    uint64_t time_s; /* wall clock, when the command ended */
    uint64_t value;  /* microseconds in the slow log, bytes in the others */
    struct buffer *args;
    uint32_t count;
    struct buffer address, name; /* the client's */
    struct logged_command *older, *newer;
};

struct command_log {
    struct logged_command *newest, *oldest;
    uint64_t count, next_id;
};

/* Adds an entry with an id and `count` empty arguments, for the caller to fill. */
struct logged_command *command_log_add(struct command_log *log, uint32_t count);
/* Removes the oldest entries until at most `count` remain. */
void command_log_trim(struct command_log *log, uint64_t count);
