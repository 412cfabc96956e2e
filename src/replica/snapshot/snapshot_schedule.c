/* snapshot_schedule.c: decides when the next snapshot is due. */
#include "src/replica/snapshot/snapshot_internal.h"
#include "src/replica/state/source_planted.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

void replica_snapshots_note_entry(struct replica *replica, const char *image, uint64_t apply_us) {
    struct snapshots *snapshots = &replica->snapshots;
    snapshots->log_bytes += entry_size(image) + journal_take_padding(replica->journal);
    snapshots->log_us += apply_us;
    if (UNLIKELY(replica->storages->flushed_keys)) {
        replica->storages->flushed_keys = false;
        snapshots->flush_index = entry_index(image);
    }
    if (entry_index(image) > snapshots->position.index) return;
    snapshots->snapshot_bytes = snapshots->log_bytes;
    snapshots->snapshot_us = snapshots->log_us;
}

/* The nodes' logs grow together. So that their snapshots don't come together, too, the first one
 * comes earlier on some, by their rank among the members; each later one follows after a whole
 * limit, which keeps them apart. After one that was asked for, or received, it is as at first. */
static double part_of_limit(const struct replica *replica) {
    const struct members *members = raft_members(replica->raft);
    if (!replica->snapshots.is_out_of_step || members->count == 0) return 1;
    uint32_t rank = 1;
    for (uint32_t i = 0; i < members->count; i++)
        rank += members->at[i].id < replica->config.raft.id;
    return rank < members->count ? (double)rank / members->count : 1;
}

/* A mistaken flush can be undone only until the next snapshot. */
static bool holds_flush(const struct snapshots *snapshots) {
    return snapshots->flush_index > snapshots->position.index;
}

/* Whether the log behind the last snapshot is longer than this share of what it may be. */
static bool log_exceeds(const struct replica *replica, double share) {
    const struct snapshots *snapshots = &replica->snapshots;
    const struct replica_snapshot_limits *limits = &replica->config.snapshot;
    uint64_t grown = snapshots->log_bytes - snapshots->snapshot_bytes;
    uint64_t limit = snapshots->size / 100 * limits->log_ratio;
    if (limit < limits->log_min) limit = limits->log_min;
    uint64_t scaled = 2 * replica->disk_space.budget.scale;
    /* A witness sees no flush, and would make a data node write a snapshot. It still fetches some
     * of those that they write anyway. */
    bool waits = holds_flush(snapshots) || replica->config.is_witness;
    if (waits || scaled > limits->busy_log_min) scaled = limits->busy_log_min;
    if (limit < scaled) limit = scaled;
    uint64_t affordable = replica->disk_space.budget.snapshot_after;
    if (limit > affordable) limit = affordable;
    return (double)grown > (double)limit * share;
}

/* The time to load the present snapshot, scaled from the last load if that was of a similar size.
 * Otherwise the cost of writing it is the only measurement: small keys take twice that to load. */
static double expected_load_us(const struct snapshots *snapshots) {
    if (snapshots->load_bytes <= snapshots->size / 2) return 2 * (double)snapshots->cost_us;
    return (double)snapshots->load_us * (double)snapshots->size / (double)snapshots->load_bytes;
}

/* Whether replaying the log would take more than this share of the time limit. Scripts and searches
 * take time that their bytes do not show. */
static bool replay_exceeds(const struct replica *replica, double share) {
    const struct snapshots *snapshots = &replica->snapshots;
    if (replica->config.snapshot.replay_ms == 0) return false;
    double replay_ns = (double)(snapshots->log_us - snapshots->snapshot_us) * 1e3;
    double limit_ns = (double)replica->config.snapshot.replay_ms * 1e6;
    double load_ns = expected_load_us(snapshots) * 1e3;
    if (limit_ns < 2 * load_ns) limit_ns = 2 * load_ns;
    return replay_ns > limit_ns * share;
}

/* A snapshot pauses the apply for the staged keys of a migration, and copies every key that is
 * deleted while it runs. So it waits for the end of a large step, unless that takes too long. */
static bool waits_for_migration(const struct replica *replica) {
    const double share_max = 8;
    const struct snapshots *snapshots = &replica->snapshots;
    const struct shard_state *shards = storages_shards(replica->storages);
    if (shards == NULL) return false;
    bool has_large_step = shards->step.has_leftovers;
    for (uint32_t i = 0; i < shards->record_count; i++)
        has_large_step |=
            shards->records[i].import.keys.size > replica->config.shards.portion_bytes;
    uint64_t grown = snapshots->log_bytes - snapshots->snapshot_bytes;
    return has_large_step && grown <= replica->disk_space.budget.snapshot_after &&
           !log_exceeds(replica, share_max) && !replay_exceeds(replica, share_max);
}

static bool log_needs_snapshot(const struct replica *replica) {
    const struct disk_space *space = &replica->disk_space;
    /* The snapshot may need the space that is about to be released. */
    if (space->needs_compaction && journal_is_releasing_space(replica->journal)) return false;
    if (space->wants_snapshot) return true;
    /* The file in transfer would have to be kept beside the new one, or be sent again. */
    if (replica_sender_is_busy(replica) && !journal_is_full(replica->journal)) return false;
    double share = part_of_limit(replica);
    bool has_shrunk = replica->snapshots.has_shrunk && !holds_flush(&replica->snapshots);
    return (has_shrunk || log_exceeds(replica, share) || replay_exceeds(replica, share)) &&
           !waits_for_migration(replica);
}

bool snapshots_log_is_long(const struct replica *replica) {
    return log_exceeds(replica, 1);
}

bool replica_snapshot_is_late(const struct replica *replica) {
    return log_exceeds(replica, 1.5) || replay_exceeds(replica, 1.5) ||
           replica->disk_space.needs_compaction;
}

void replica_set_snapshot_limits(struct replica *replica, struct replica_snapshot_limits limits) {
    replica->config.snapshot = limits;
    replica_snapshots_look(replica); /* On a full disk the log does not grow any more. */
}

bool replica_state_may_be_saved(const struct replica *replica) {
    if (replica->config.is_witness) return false; /* witness/fetch.c */
    if (replica_loads_source(replica) &&
        !INJECTED(replica->config.planted_source, SOURCE_PLANTED_SNAPSHOT))
        return false;
    bool receives = replica->receiver->phase > REPLICA_RECEIVE_FETCHING || replica->is_unloaded;
    /* One that was received may be ahead of the state, if this node leads all the same. */
    bool has_come_as_far =
        replica->applied_index > 0 && replica->applied_index >= replica->snapshots.position.index;
    return replica->state == REPLICA_RUNNING && !replica->stopping && has_come_as_far &&
           !storages_has_view(replica->storages) && !receives &&
           replica_halt_allows_snapshot(replica);
}

bool replica_snapshot_may_begin(const struct replica *replica) {
    return replica->snapshots.phase == REPLICA_SNAPSHOT_IDLE &&
           replica_state_may_be_saved(replica) && !snapshots_must_keep_corrupt(replica);
}

static bool may_become_due(const struct replica *replica) {
    return replica_snapshot_may_begin(replica) && !disk_space_is_reserved_for_transfer(replica);
}

bool snapshots_request_is_due(const struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    return snapshots->asked_for && snapshots->asked_barrier > 0 &&
           (replica_barrier_is_passed(replica, snapshots->asked_barrier) ||
            replica->now.now_us >= snapshots->asked_until_us);
}

bool replica_snapshot_is_due(const struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    if (!may_become_due(replica)) return false;
    if (snapshots->asked_for) return snapshots_request_is_due(replica);
    if (replica->config.is_memory_only) return false;
    bool is_wanted = log_needs_snapshot(replica) || snapshots->is_unsure || snapshots->is_wanted;
    return is_wanted && replica->now.now_us >= snapshots->retry_us;
}

void replica_snapshot_note_shrink(struct replica *replica, bool has_shrunk) {
    replica->snapshots.has_shrunk = has_shrunk;
}

void replica_snapshot_ask(struct replica *replica) {
    replica->snapshots.asked_for = true;
    replica->snapshots.asked_barrier = 0;
    replica->snapshots.ask_count++;
}

void replica_snapshot_withdraw(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    if (snapshots->ask_count > 0) snapshots->ask_count--;
    snapshots->asked_for = snapshots->ask_count > 0;
}

void replica_snapshots_turn_end(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    if (!snapshots->asked_for || snapshots->asked_barrier > 0) return;
    snapshots->asked_barrier = replica_ask_for_index(replica);
    snapshots->asked_until_us = replica->now.now_us + replica->config.raft.election_us;
}

uint64_t replica_snapshots_deadline_us(const struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    uint64_t receiver_us = replica_receiver_deadline_us(replica);
    bool waits = snapshots->asked_for && snapshots->asked_barrier > 0 && may_become_due(replica);
    return waits && snapshots->asked_until_us < receiver_us ? snapshots->asked_until_us
                                                            : receiver_us;
}
