/* prefetch.h: brings the keys of upcoming reads into the CPU cache, so that their misses overlap.
 *
 * These are hints only. A command hashes its key again when it runs, so a wrong guess (after a
 * SELECT, a write or a snapshot load) costs time and cannot change a result. Writes are prefetched
 * by apply/lookahead.h. */
#pragma once

#include "src/replica/state/replica.h"

/* Limits of one scan. */
enum { PREFETCH_COMMANDS_MAX = 32, PREFETCH_BYTES_MAX = 16 * 1024 };

/* For reads that will run at once. `input` begins with the session's next command. Scans complete
 * commands up to the first write, and returns the number of bytes scanned. */
size_t prefetch_pipeline(const struct replica *replica, const struct session *session,
                         struct bytes input);

/* For reads that waited for a write or a read index: those at the front of the session's FIFO. */
void prefetch_queued_reads(const struct replica *replica, struct session *session);

/* For the driver, after replica_client_buffered(): the first command of each of these sessions.
 * Requires count <= PREFETCH_COMMANDS_MAX. */
void prefetch_sessions(struct replica *replica, struct session *const *sessions, uint32_t count);
