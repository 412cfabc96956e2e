/* shard_changes.h: changes of the shard state that entries, reports and commands have in common.
 * Call shard_state_update_statuses() after any of them. */
#pragma once

#include "storages/core/cluster/shard_state.h"
#include "storages/core/command/command.h"

/* A move adds 2 to the epoch and the inheritance from a lost shard adds 1, so a move that the heir
 * has not heard of still wins. */
enum { EPOCH_FIRST = 1, EPOCHS_PER_MOVE = 2, EPOCHS_PER_INHERITANCE = 1 };

struct shard_apply {
    struct storages *storages;
    const struct command_registry *registry;
    uint64_t index; /* of the entry; 0 for a command */
};

void shards_assign(struct shard_state *state, struct slot_range range, uint8_t owner,
                   uint32_t epoch);
/* Call after this shard has stopped owning slots, and before their keys are deleted. It updates
 * the statuses, redirects the clients that wait there, and ends their sharded channels. */
void release_slots(const struct shard_apply *apply);
/* The same if no keys are deleted afterwards. It aborts all watchers and invalidates all caches. */
void release_any_slots(const struct shard_apply *apply);

/* Makes it printable, because it may come from another shard. */
void shard_reason_copy(char to[static SHARD_REASON_SIZE], struct bytes reason);
uint32_t shards_room_for_jobs(const struct shard_state *state);
/* Requires room. The job has only its number. */
struct shard_job *shards_append_job(struct shard_state *state);
/* NULL if the job has been removed from the list. */
struct shard_job *shards_find_job(struct shard_state *state, uint64_t number);
void shards_touch_job(struct storages *storages, struct shard_job *job, struct bytes reason);
/* Also aborts its step, if that is frozen. A step that is given has to be completed. */
void shards_end_job(struct storages *storages, struct shard_job *job, enum shard_job_state end,
                    struct bytes reason);
/* Requires a frozen step. */
void shards_abort_step(struct storages *storages, struct bytes reason);

/* Deletes a portion of the keys of the step that is given. */
void shards_delete_given(struct storages *storages, uint64_t portion_bytes);

/* Frees the staged keys, and closes their step. The portions that were taken are deleted, unless
 * this shard owns the slots. */
void shards_drop_import(struct storages *storages, struct shard_record *source);

/* Marks another shard, or this one, as permanently lost, and ends all handovers with it. */
void shards_declare_lost(const struct shard_apply *apply, uint8_t index,
                         const struct shard_id *heir);
/* Of two heirs the lower id wins, in every release. A shard that adopts a lost one (see
 * shard_disputes.h) therefore stores a value below all ids as the heir: seven zeros, a byte that
 * falls with each adoption, and the second half of its own id. */
enum { ADOPTION_ROUND_AT = 7 };
bool shard_heir_is_adoption(const struct shard_id *heir);
bool shard_heir_is_adopter(const struct shard_id *heir, const struct shard_id *id);
/* Whether this shard has to take the slots of that one, as its heir or the heir of its heir. */
bool shards_is_heir_of(const struct shard_state *state, uint8_t index);
