/* replay.c: see replay.h.
 *
 * The entries go through replica_apply_entry() of a replica that never starts, so a replay computes
 * exactly what a node does. */
#include "src/replica/replay.h"

#include "base/memory.h"
#include "src/replica/node_internal.h"
#include "storages/scripts/scripts.h"

struct replay {
    struct replica *replica;
};

static void start_from(struct replica *replica, struct snapshot_load *load) {
    struct applied_state state = applied_state_of_load(load);
    storages_destroy(replica->storages);
    replica_set_storages(replica, state.storages);
    replica->origins = state.origins;
    replica->applied_index = state.position.index;
    replica->applied_term = state.position.term;
    replica->applied_hash = state.position.hash;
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
    return replica_trouble(replay->replica);
}

struct raft_position replay_position(const struct replay *replay) {
    const struct replica *replica = replay->replica;
    return (struct raft_position){replica->applied_index, replica->applied_term,
                                  replica->applied_hash};
}

uint64_t replay_digest(const struct replay *replay) {
    return replica_digest(replay->replica);
}

const struct storages *replay_storages(const struct replay *replay) {
    return replay->replica->storages;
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
