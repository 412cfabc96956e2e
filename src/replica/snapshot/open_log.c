/* open_log.c: creates the journal and the Raft core so that they continue after the snapshot. */
#include "src/replica/snapshot/snapshot_internal.h"

static bool is_founded_alone(const struct replica *replica) {
    const struct raft_config *raft = &replica->config.raft;
    return (raft->members == NULL ? raft->voter_count : raft->members->count) <= 1 &&
           raft->joined_index == 0;
}

void replica_create_journal(struct replica *replica) {
    const struct replica_config *config = &replica->config;
    struct journal_config journal = {
        .seed = config->seed,
        .base_hash = config->raft.base_hash,
        .sync = config->sync,
        .segment_size_min = config->journal_segment_size,
        .segment_size_max = config->journal_segment_size_max,
        .has_log = config->has_log,
        .snapshot_index = replica->snapshots.position.index,
        .stubs_up_to = config->is_witness ? UINT64_MAX : replica->snapshots.position.index,
        .asks_for_memory = true,
        .stores_nothing = config->is_memory_only,
        .planted = config->planted_journal,
    };
    memcpy(journal.cluster, config->cluster, sizeof(journal.cluster));
    memcpy(journal.node, config->node_uuid, sizeof(journal.node));
    replica->journal = journal_create(&journal);
}

void replica_snapshot_is_loaded(struct replica *replica) {
    journal_destroy(replica->journal); /* It was asked for nothing. */
    replica_create_journal(replica);
}

/* A node that began alone has the other members only in its log and its snapshot. If it has lost
 * both, it must not take itself for the only voter. It is damaged, so it does not vote or campaign
 * before a leader has supplied the true configuration. */
static bool has_lost_members(const struct replica *replica) {
    const struct journal *journal = replica->journal;
    return replica->config.last_seen != NULL && replica->config.last_seen->count > 1 &&
           is_founded_alone(replica) && replica->snapshots.position.index == 0 &&
           (journal_start(journal).index > 0 || journal_is_damaged(journal));
}

void replica_open_raft(struct replica *replica, bool is_restarted) {
    struct raft_hard_state hard_state = journal_hard_state(replica->journal);
    struct raft_config config = replica->config.raft;
    struct raft_position start = journal_start(replica->journal);
    config.base_index = start.index;
    config.base_term = start.term;
    config.base_hash = start.hash;
    config.is_restarted = is_restarted;
    config.snapshot = replica->snapshots.position;
    if (config.snapshot.index > 0) config.members = &replica->snapshots.members;
    if (has_lost_members(replica)) config.members = replica->config.last_seen;
    replica->raft = raft_create(&config, &hard_state, replica->now.now_us);
}

void replica_create_raft(struct replica *replica) {
    replica_open_raft(replica, false);
}
