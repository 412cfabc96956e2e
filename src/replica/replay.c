/* replay.c: see replay.h.
 *
 * The entries go through replica_apply_entry() of a replica that never starts, so a replay computes
 * exactly what a node does. */
#include "src/replica/replay.h"

#include "base/memory.h"
#include "base/table.h"
#include "src/replica/node_internal.h"
#include "src/replica/source/source_apply.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/ledgers/ledgers.h"
#include "storages/core/scripts/scripts.h"
#include "storages/shards/shard_recovery.h"

struct replay {
    struct replica *replica;
};

static void start_from(struct replica *replica, struct snapshot_load *load) {
    struct applied_state state = applied_state_of_load(load);
    storages_destroy(replica->storages);
    replica_set_storages(replica, state.storages);
    replica->origins = state.origins;
    replica_set_applied(replica, state.position);
    (void)replica_check_level(replica);
}

struct replay *replay_create(const struct replica_config *config, struct snapshot_load *load) {
    struct replica_config own;
    replica_config_defaults(&own);
    own.registry = config->registry;
    own.protocol = config->protocol;
    own.hash_seed = config->hash_seed;
    own.script_region = config->script_region;
    own.raft.base_hash = config->raft.base_hash;
    struct replay *replay = memory_allocate_zeroed(sizeof(*replay));
    replay->replica = replica_create(&own, (struct replica_moment){0});
    if (load->storages != NULL) start_from(replay->replica, load);
    storages_free_garbage_on_growth(replay->replica->storages);
    return replay;
}

void replay_skip(struct replay *replay, const struct skip *skip) {
    (void)skips_add(&replay->replica->halt.skips, skip);
}

struct apply_marker *replay_marker(struct replay *replay) {
    return replay->replica->halt.marker;
}

const char *replay_apply(struct replay *replay, const char *image) {
    if (replica_trouble(replay->replica) == NULL) replica_apply_entry(replay->replica, image);
    (void)storages_free_some(replay->replica->storages, UINT64_MAX);
    if (replay_find_stop(replay) != NULL)
        replica_fail(replay->replica, "entry %llu has a script or transaction that must be omitted",
                     (unsigned long long)replay->replica->applied_index);
    return replica_trouble(replay->replica);
}

const struct skip *replay_find_stop(const struct replay *replay) {
    const struct skips *skips = &replay->replica->halt.skips;
    return replica_rolls_back(replay->replica) ? &skips->at[skips->count - 1] : NULL;
}

uint64_t replay_digest_before_stop(const struct replay *replay) {
    return replay->replica->rollback.digest;
}

struct raft_position replay_position(const struct replay *replay) {
    const struct replica *replica = replay->replica;
    return (struct raft_position){replica->applied_index, replica->applied_term,
                                  replica->applied_hash};
}

uint64_t replay_digest(const struct replay *replay) {
    return replica_digest(replay->replica);
}

struct storages *replay_storages(const struct replay *replay) {
    return replay->replica->storages;
}

void replay_return_loans(struct replay *replay) {
    struct replica *replica = replay->replica;
    bool has_loans = loans_count(storages_loans(replica->storages)) > 0;
    struct ledgers *ledgers = storages_ledgers(replica->storages);
    while (ledgers->count > 0)
        waiters_remove_ledger(storages_waiters(replica->storages), table_at(ledgers->by_id, 0));
    if (!has_loans) return;
    for (uint32_t i = 0; i < replica->origins.count; i++)
        waiters_remove_origin(storages_waiters(replica->storages), replica->origins.at[i].id);
    storages_unit_end(replica->storages);
}

void replay_destroy(struct replay *replay) {
    if (replay == NULL) return;
    replica_destroy(replay->replica);
    memory_release(replay);
}

struct applied_state replay_end(struct replay *replay) {
    struct replica *replica = replay->replica;
    struct applied_state state = {.storages = replica->storages,
                                  .position = replay_position(replay)};
    origins_copy(&state.origins, &replica->origins);
    replica->storages = NULL;
    replay_destroy(replay);
    return state;
}

/* --- recovery from a lost quorum -------------------------------------------------------------- */

void replay_keep_slots(struct replay *replay) {
    shard_state_void_copy(storages_shards(replay->replica->storages));
}

struct storages *replay_recover(struct replay *replay, struct snapshot_head *head) {
    struct replica *replica = replay->replica;
    struct storages *storages = replica->storages;
    struct shard_apply apply = {.storages = storages, .registry = replica->config.registry};
    struct shard_id shard;
    memcpy(&shard, head->cluster, sizeof(shard));
    replay_return_loans(replay);
    /* Removes the subscriptions and blocked clients of all old nodes and of all gateways. */
    while (replica->origins.count > 0) {
        uint64_t id = replica->origins.at[0].id;
        replica_release_origin(replica, id);
        origins_close(&replica->origins, id);
    }
    if (storages_shards(storages) != NULL && !shards_recover(&apply, &shard)) return NULL;
    source_apply_recovery(replica);
    effects_change_id(storages_effects(storages), head->position.hash);
    storages_mix_digest(storages, head->position.hash);
    /* A new index, so that the operator's confirmation of the old one cannot match again. */
    head->position.index = replica->applied_index + 1;
    head->position.term = replica->applied_term + 1;
    head->digest = replica_digest(replica);
    return storages;
}
