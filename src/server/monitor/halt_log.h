/* halt_log.h: what operators read about commands that crash the apply
 * (src/replica/state/halt_status.h).
 */
#pragma once

#include "src/server/state/server_state.h"

/* What has been logged so far. Starts zeroed. */
struct halt_log {
    uint64_t hash;        /* of the last line; 0: not halted */
    uint64_t checked_us;  /* when that line was last compared with the current state */
    uint64_t rollbacks;   /* that have been logged */
    uint64_t rollback_us; /* when the last one was logged; 0: it has ended */
};

/* At the end of each event-loop iteration: logs halts, their changes, and skipped commands. */
void halt_log_update(struct halt_log *logged, struct server *server);
/* One line with the cause and the remedy. Appends nothing if the node is not halted. */
void halt_describe(const struct server *server, struct buffer *out);
/* The lines of INFO raft. */
void halt_print_info(const struct server *server, struct buffer *out);
/* Appends, for example, "command 'eval' of user 'app'". Names are shortened and made printable. */
void halt_describe_command(const struct server *server, const char *kind, struct bytes name,
                           uint32_t user, struct buffer *out);
