/* compaction.c: removes the log entries that the snapshot covers. */
#include "src/replica/snapshot/snapshot_internal.h"

/* Whether the log can be cut is looked at so often while it grows. */
static const uint64_t LOOK_EACH_BYTES = 1 << 20;

/* Entries up to this index are not needed any more: a snapshot holds them, and for followers that
 * are behind enough of the log stays (SAFETY 19). */
static uint64_t index_to_cut(const struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    bool early = INJECTED(replica->config.planted, REPLICA_PLANTED_CUT_EARLY) &&
                 snapshots->phase >= REPLICA_SNAPSHOT_WRITING;
    bool is_there = snapshots->is_known && !snapshots->is_unsure;
    uint64_t covered = early ? snapshots->next.index : is_there ? snapshots->position.index : 0;
    if (replica->config.is_witness &&
        INJECTED(replica->config.planted_witness, WITNESS_PLANTED_DROPS_SUFFIX))
        covered = covered == 0 ? 0 : replica->applied_index;
    bool cuts_out = replica->unreadable_index > 0 && covered >= replica->unreadable_index;
    if (cuts_out) return covered; /* What can't be read is of no use to anybody. */
    uint64_t spare = disk_space_compaction_limit(replica);
    uint64_t erased = erasure_compaction_index(replica);
    if (spare < erased) spare = erased;
    return covered < spare ? covered : spare;
}

void replica_snapshots_look(struct replica *replica) {
    replica->snapshots.looked_bytes = LOOK_SOON;
}

void snapshots_withhold_foreign_scripts(struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    uint64_t index = replica->config.foreign_script_index;
    if (LIKELY(index == 0) || index <= raft_base_index(replica->raft) || replica->stopping) return;
    if (!snapshots->is_known || snapshots->position.index < index) return;
    replica_raft_step(replica, &(struct raft_event){.type = RAFT_EVENT_COMPACTED, .index = index});
}

void snapshots_compact_log(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    bool grew = snapshots->looked_bytes == LOOK_SOON ||
                snapshots->log_bytes - snapshots->looked_bytes >= LOOK_EACH_BYTES;
    if (!grew || replica->stopping) return;
    snapshots->looked_bytes = snapshots->log_bytes;
    uint64_t index = index_to_cut(replica);
    /* An erasure also removes a segment without entries, whose file may have been reused. */
    if (index <= raft_base_index(replica->raft) && !replica_is_erasing(replica)) return;
    journal_compact(replica->journal, index);
    uint64_t start = journal_start(replica->journal).index;
    if (start <= raft_base_index(replica->raft)) return;
    replica->statistics.log_cuts++;
    replica->disk_space.is_outdated = true;
    if (!snapshots->is_known || start > snapshots->position.index) return; /* only if planted */
    struct raft_event event = {.type = RAFT_EVENT_COMPACTED, .index = start};
    replica_raft_step(replica, &event);
}
