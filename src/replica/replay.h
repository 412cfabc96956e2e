/* replay.h: rebuilds a state from a snapshot and log entries, outside any running node.
 *
 * A replay has no clients, no Raft core and no disk, so applying an entry changes only its own
 * state. It serves the reload of a node's data (reload.c), the offline export and
 * the recovery from a lost quorum.
 *
 * Pure. */
#pragma once

#include "src/replica/snapshot/snapshot_load.h"
#include "src/replica/state/replica.h"

struct replay; /* Opaque. */

/* Continues from a complete `load`, which becomes idle; from the empty state if it is idle already.
 * Uses only `registry`, `protocol`, `hash_seed`, `script_region` and `raft.base_hash` of `config`.
 */
struct replay *replay_create(const struct replica_config *config, struct snapshot_load *load);
/* Makes the replay omit this command. Call it before the command's entry is applied. */
void replay_skip(struct replay *replay, const struct skip *skip);
/* What it is applying, for a crash report. Lent as long as the replay exists. */
struct apply_marker *replay_marker(struct replay *replay);
/* Applies the next entry. Returns NULL, or why the replay cannot continue (lent). */
const char *replay_apply(struct replay *replay, const char *image) MUST_USE;
/* NULL unless it has failed at a unit that a limit stops after a write. A new replay that is given
 * this skip gets past that unit. Lent. */
const struct skip *replay_find_stop(const struct replay *replay);
/* The rolling digest before the last such unit that it has omitted. */
uint64_t replay_digest_before_stop(const struct replay *replay);
struct raft_position replay_position(const struct replay *replay);
/* As replica_digest(). */
uint64_t replay_digest(const struct replay *replay);
/* Lent until the replay ends. */
struct storages *replay_storages(const struct replay *replay);
/* Removes all ledgers, and returns all lent elements to their keys. No entry may be applied
 * afterwards. */
void replay_return_loans(struct replay *replay);
void replay_destroy(struct replay *replay); /* NULL is allowed. */
/* Destroys the replay and returns its state. */
struct applied_state replay_end(struct replay *replay);

/* --- recovery from a lost quorum (docs/internals/membership.md) ------------------------------- */

/* Call it before each entry that is not known to be committed. Such an entry then gives no slots to
 * another shard: the old group may still return and replace it. */
void replay_keep_slots(struct replay *replay);
/* Makes the state that of a new cluster, whose `cluster`, `members` and `position.hash` the caller
 * has set in `head`, and completes `head`. Returns the storages, lent until the replay ends, for
 * the cluster's first snapshot. NULL if the shard state has no room for another shard. */
struct storages *replay_recover(struct replay *replay, struct snapshot_head *head) MUST_USE;
