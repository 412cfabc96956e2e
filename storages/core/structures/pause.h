/* pause.h: CLIENT PAUSE: for a while no node runs its clients' commands, or none that writes, and
 * no key expires. Part of the replicated state; its end is a moment of log time.
 *
 * A pause outlives restarts, so there must be a way to end it. It never stops the admin socket, nor
 * the rows with COMMAND_IGNORES_PAUSE: UNPAUSE, RAFT STATUS, SKIP and RETRY, the commands with
 * which clients set up a connection, and the changes of settings and password that a node proposes
 * itself.
 *
 * A node that has applied the pause stops such commands before they come into the log. What was on
 * its way comes too late, and the replica keeps it until the end
 * (src/replica/session/client_pause.c).
 */
#pragma once

#include "storages/core/command/command.h"

enum pause_mode { PAUSE_NONE, PAUSE_WRITE, PAUSE_ALL };

struct pause { /* zeroed: there was never one */
    int64_t until_ms;
    uint32_t count; /* of pauses that were asked for */
    uint8_t mode;   /* enum pause_mode */
};

/* Stopped by a pause of this mode. Of MULTI groups: if one of their commands is. */
static inline bool pause_stops(uint8_t mode, const struct command *command) {
    uint64_t flags = command->flags;
    if (flags & COMMAND_IGNORES_PAUSE) return false;
    bool publishes = (flags & (COMMAND_PUBSUB | COMMAND_SUBSCRIBES)) == COMMAND_PUBSUB &&
                     command->place == COMMAND_LOG;
    return mode == PAUSE_ALL ||
           (mode == PAUSE_WRITE &&
            (publishes || (flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0));
}

/* Ends it when its time has come. */
static inline void pause_tend(struct pause *pause, int64_t now_ms) {
    if (UNLIKELY(pause->mode != PAUSE_NONE) && pause->until_ms <= now_ms) pause->mode = PAUSE_NONE;
}

uint64_t pause_digest(const struct pause *pause, uint64_t digest);
/* As text in files: "until count mode". */
void pause_print(const struct pause *pause, struct buffer *out);
bool pause_parse(struct pause *pause, struct bytes text);

void pause_run(struct command_call *call);         /* CLIENT PAUSE */
void pause_run_unpause(struct command_call *call); /* CLIENT UNPAUSE */
