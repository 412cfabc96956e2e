/* fork_guard.h: gives the replication stream a new id when its history may have forked.
 *
 * A single node that does not sync each write can send a replica bytes that a crash then removes
 * from its log. After the restart the same offsets would hold other bytes. So before such a node
 * streams, it creates a marker file, which only a clean stop removes. A start that finds the file
 * changes the id before it accepts a replica. */
#pragma once

#include "src/server/os/file_job.h"
#include "src/server/psync/own_command.h"

struct fork_guard {
    bool has_marker;
    bool needs_new_id;
    struct own_command command;
    uint64_t retry_us;
    struct file_job creation; /* of the marker */
    int creation_error;       /* its errno, until that is reported; 0: none */
};

enum fork_guard_verdict { FORK_GUARD_STREAM, FORK_GUARD_WAIT, FORK_GUARD_FAILED };

/* At start-up, in the data directory. */
void fork_guard_init(struct fork_guard *guard, const struct config *config);
/* While needs_new_id is set. Returns true if it has made progress. */
bool fork_guard_tend(struct fork_guard *guard, struct server *server, uint64_t now_us);
/* Call it before bytes of the stream are sent. FORK_GUARD_FAILED sets errno. */
enum fork_guard_verdict fork_guard_check(struct fork_guard *guard,
                                         const struct server *server) MUST_USE;
/* `is_clean`: the whole log is durable. */
void fork_guard_close(struct fork_guard *guard, bool is_clean);
