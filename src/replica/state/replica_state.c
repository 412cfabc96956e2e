/* replica_state.c: accessors of struct replica, and the failure that stops a node. */
#include <stdio.h>

#include "base/hash.h"
#include "base/memory.h"
#include "src/replica/state/replica_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/key_usage.h"
#include "storages/core/scripts/scripts.h"
#include "storages/search/index/indexes.h"

enum {
    ARGS_KEPT = 4096, /* room for arguments from one turn to the next */
};

void replica_fail(struct replica *replica, const char *format, ...) {
    if (replica->state == REPLICA_DAMAGED) return;
    replica->state = REPLICA_DAMAGED;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(replica->trouble, sizeof(replica->trouble), format, arguments);
    va_end(arguments);
}

struct bytes *replica_args(struct replica *replica, uint32_t count) {
    if (count + 1 > replica->args_capacity) {
        replica->args_capacity = (count + 1) * 2;
        replica->args = memory_resize(replica->args, replica->args_capacity * sizeof(struct bytes));
    }
    return replica->args;
}

/* One command may have had a million. */
void replica_trim_args(struct replica *replica) {
    if (replica->args_capacity <= ARGS_KEPT) return;
    memory_release(replica->args);
    replica->args = NULL;
    replica->args_capacity = 0;
}

uint64_t replica_full_digest(const struct replica *replica) {
    return origins_digest(&replica->origins, storages_digest(replica->storages));
}

enum replica_state replica_state(const struct replica *replica) {
    return replica->state;
}

const char *replica_trouble(const struct replica *replica) {
    return replica->trouble[0] == 0 ? NULL : replica->trouble;
}

struct raft *replica_raft(struct replica *replica) {
    return replica->raft;
}

struct journal *replica_journal(struct replica *replica) {
    return replica->journal;
}

struct storages *replica_storages(struct replica *replica) {
    return replica->storages;
}

uint64_t replica_applied_index(const struct replica *replica) {
    return replica->applied_index;
}

uint64_t replica_origin(const struct replica *replica) {
    return replica->proposer.origin;
}

uint32_t replica_origin_count(const struct replica *replica) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < replica->origins.count; i++)
        count += !origin_is_remote(replica->origins.at[i].id);
    return count;
}

bool replica_rolls_back(const struct replica *replica) {
    return replica->rollback.phase == ROLLBACK_WAITS || replica->rollback.phase == ROLLBACK_RELOADS;
}

bool replica_verifies_files(const struct replica *replica) {
    return replica->rollback.phase == ROLLBACK_RELOADS && replica->rollback.keeps_data;
}

bool replica_is_stranded(const struct replica *replica) {
    return replica->rollback.phase == ROLLBACK_FAILED && replica->rollback.keeps_data;
}

bool replica_serves(const struct replica *replica) {
    return replica->state == REPLICA_RUNNING && replica->known_leader != 0 &&
           !replica->config.is_witness && replica->proposer.origin != 0 && !replica->is_removed &&
           (!replica->is_unloaded || replica_rolls_back(replica)) && !replica_is_halted(replica) &&
           !replica->availability.is_sidelined;
}

bool replica_is_witness(const struct replica *replica) {
    return replica->config.is_witness;
}

bool replica_disk_is_full(const struct replica *replica) {
    return replica->state != REPLICA_DAMAGED && journal_is_full(replica->journal);
}

uint64_t replica_digest(const struct replica *replica) {
    return origins_digest(&replica->origins, storages_rolling_digest(replica->storages));
}

struct replica_statistics *replica_statistics(struct replica *replica) {
    return &replica->statistics;
}

const struct duration_buckets *replica_write_durations(const struct replica *replica) {
    return &replica->write_durations;
}

struct reply_error_counts *replica_error_counts(struct replica *replica) {
    return &replica->error_counts;
}

struct replica_timing replica_timing(const struct replica *replica) {
    return (struct replica_timing){.heartbeat_us = replica->config.raft.heartbeat_us,
                                   .election_us = replica->config.raft.election_us};
}

size_t replica_inflight_bytes(const struct replica *replica) {
    return replica->proposer.inflight_bytes + replica->waiting_bytes +
           proposer_open_bytes(&replica->proposer);
}

uint32_t replica_inflight_batches(const struct replica *replica) {
    return replica->proposer.inflight_count;
}

const char replica_removed_text[] =
    "CLUSTERDOWN this node was removed from its cluster: not executed; ask another one";

const struct members *replica_members(const struct replica *replica) {
    return replica->raft == NULL ? NULL : raft_members(replica->raft);
}

void replica_release_origin(void *context, uint64_t id) {
    struct replica *replica = context;
    storages_remove_origin(replica->storages, id);
}

/* An origin that is being closed is still found while its subscribers are removed. */
static uint32_t node_of_origin(const void *origins, uint64_t id) {
    const struct origin *origin = origins_find(origins, id);
    return origin == NULL ? 0 : origin->node;
}

static uint32_t planted_in_storages(const struct shard_config *config) {
    uint32_t planted = config->planted;
    if (INJECTED(config->planted_gateway, GATEWAY_PLANTED_KEY_SURVIVES_FLUSH))
        planted |= SHARD_PLANTED_STAGED_KEYS_SURVIVE;
    if (INJECTED(config->planted_gateway, GATEWAY_PLANTED_SCAN_IGNORES_EPOCHS))
        planted |= SHARD_PLANTED_SCAN_IGNORES_EPOCHS;
    return planted;
}

void replica_set_storages(struct replica *replica, struct storages *storages) {
    replica->storages = storages;
    replica->taps.is_state_new = true;
    if (replica->config.witness_users.size > 0)
        CHECK(storages_restore_users(storages, replica->config.witness_users));
    storages_meter(storages)->watch =
        (struct growth_watch){.make_room = replica->config.make_room,
                              .expect_room = replica->config.expect_room,
                              .driver = replica->config.driver};
    storages_lend_region(storages, replica->config.script_region);
    *storages_script_watch(storages) = replica->config.script_watch;
    storages_key_usage(storages)->peers = (struct usage_peers){
        replica->callbacks->combine_usage, replica->callbacks->is_replaying, replica};
    indexes_set_host(storages, replica->search.host);
    storages_plant_shard_bugs(storages, planted_in_storages(&replica->config.shards));
    emitter_lend_origins(storages_emitter(storages),
                         (struct origin_lookup){node_of_origin, &replica->origins});
    emitter_lend_relay(storages_emitter(storages),
                       (struct publish_relay){replica->callbacks->published, replica});
    struct waiters_answers answers = {replica->callbacks->begin_answer, replica};
    waiters_lend_answers(storages_waiters(storages), answers);
    waiters_lend_answers(storages_followers(storages), answers);
}

uint64_t replica_halt_key(const struct replica *replica) {
    return skips_key(bytes_of(replica->config.cluster, sizeof(replica->config.cluster)));
}

bool replica_is_halted(const struct replica *replica) {
    return replica->halt.kind != HALT_NONE && replica->state == REPLICA_RUNNING;
}

bool replica_halt_needs_snapshot(const struct replica *replica) {
    return replica->halt.source != 0 || replica->halt.kind == HALT_DIVERGED;
}
