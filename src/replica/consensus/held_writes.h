/* held_writes.h: frees this node's unapplied writes when committed data needs their memory.
 *
 * The other members leave no room for the buffers of a node that is partitioned or lags. So that
 * node may have to drop the commands of its batches while it catches up. Their clients keep
 * waiting, and get the true outcome:
 *
 * - A batch in flight is aborted. If it is in the log already, it is applied from there.
 * - Nothing is sealed until no batch is in flight. Then all unsealed commands are refused,
 *   including those that a deferral or a pause has returned. */
#pragma once

#include "src/replica/state/replica.h"

/* For the driver's make_room(). Drops the writes if they take at least `bytes_min`, and this
 * follower is applying an entry or loading a snapshot. Returns whether it has dropped any. */
bool replica_drop_held_writes(struct replica *replica, size_t bytes_min);

/* Enclose work that can neither wait nor fail, and that allocates about `bytes` or more. */
void held_writes_begin_work(struct replica *replica, size_t bytes);
void held_writes_end_work(struct replica *replica);

/* A large packet lacks this much memory. It can wait, so only overdue writes are dropped. */
void held_writes_yield_to_packet(struct replica *replica, size_t missing_bytes);
