/* fork_guard.h: gives the replication stream a new id when its history may have forked.
 *
 * A single node that does not sync each write can send a replica bytes that a crash then removes
 * from its log. After the restart the same offsets would hold other bytes. So before such a node
 * streams, it creates a marker file, which only a clean stop removes. A start that finds the file
 * changes the id before it accepts a replica. */
#pragma once

#include "src/server/psync/own_command.h"

struct fork_guard {
    bool has_marker;
    bool needs_new_id;
    struct own_command command;
    uint64_t retry_us;
};

/* At start-up, in the data directory. */
void fork_guard_init(struct fork_guard *guard);
/* While needs_new_id is set. Returns true if it has made progress. */
bool fork_guard_tend(struct fork_guard *guard, struct server *server, uint64_t now_us);
/* Call it before bytes of the stream are sent. False, with errno, if they must not be. */
bool fork_guard_permits_streaming(struct fork_guard *guard, const struct server *server) MUST_USE;
/* After a clean stop, when the whole log is durable. */
void fork_guard_note_clean_stop(const struct fork_guard *guard);
