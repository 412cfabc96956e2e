/* recovery.c: replays the log after the snapshot at start-up, and then starts the Raft core. */
#include "src/replica/consensus/large_entries.h"
#include "src/replica/node_internal.h"
#include "storages/core/command/levels.h"

enum {
    RECOVERED_PER_CALL = 4096,
    RECOVERY_NS_PER_CALL = 2000 * 1000, /* then the driver looks at its memory and its clients */
};

static void fail_apart(struct replica *replica) {
    replica_fail(replica,
                 "the log and " SNAPSHOT_NAME
                 " differ at index %llu: the files are from different nodes or times",
                 (unsigned long long)replica->snapshots.position.index);
}

/* The end of what the snapshot covers shows that the two belong together. A received one is
 * committed, and may be the successor of entries that this node had and that never were. */
static void compare_end(struct replica *replica, struct raft_position end, bool committed) {
    struct snapshots *snapshots = &replica->snapshots;
    const struct raft_position *position = &snapshots->position;
    if (end.index != position->index) return;
    if (end.hash == position->hash && end.term == position->term) return;
    snapshots->log_differs = true;
    if (committed || !snapshots->is_foreign) fail_apart(replica);
}

/* What the snapshot covers is the log's tail for slow followers. */
static void restore_covered(struct replica *replica, struct entry entry, bool committed) {
    raft_restore(replica->raft, entry, true);
    replica_snapshots_note_entry(replica, entry.image, 0);
    struct raft_position end = {entry_index(entry.image), entry_term(entry.image),
                                entry_hash(entry.image)};
    compare_end(replica, end, committed);
}

static void restore_entry(struct replica *replica, struct entry entry, bool committed) {
    if (entry_index(entry.image) <= replica->snapshots.position.index) {
        restore_covered(replica, entry, committed);
        return;
    }
    if (replica->snapshots.log_differs) return;
    if (entry_index(entry.image) <= replica->config.foreign_script_index) {
        replica_fail(replica, SNAPSHOT_NAME " is missing or corrupt, and this build's Lua or "
                                            "architecture would not repeat the results of the log: "
                                            "replace this node, or restore a backup");
        return;
    }
    /* What is not applied now stays in memory, as if it were not known to be committed. */
    bool applies = committed && replica_may_replay(replica, entry.image);
    raft_restore(replica->raft, entry, applies);
    if (!applies) return;
    replica_apply_entry(replica, entry.image);
    /* The node had time to free this before the next entry came. A replay must not need more. */
    (void)storages_free_some(replica->storages, UINT64_MAX);
}

/* A node that ended between the renaming of a received snapshot and the restart of its log: what
 * the log has is covered, or it is not what was committed. */
static void restart_log(struct replica *replica) {
    raft_destroy(replica->raft);
    replica->raft = NULL;
    journal_restart(replica->journal, &replica->snapshots.position);
    replica_open_raft(replica, true);
}

static void fail_short(struct replica *replica) {
    replica_fail(replica,
                 "the log ends at index %llu, before " SNAPSHOT_NAME
                 ", which ends at %llu: the files are from different nodes or times",
                 (unsigned long long)raft_last_index(replica->raft),
                 (unsigned long long)replica->snapshots.position.index);
}

/* Whether a power failure explains that the node's own snapshot is ahead of its intact log. See
 * storages/core/old_logs/README.md#snapshots-that-did-not-wait-for-the-log. */
static bool has_lost_unsynced_end(const struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    const struct journal *journal = replica->journal;
    return storages_level(replica->storages) < LEVEL_OF_SYNCED_FILES &&
           (replica->config.sync != JOURNAL_SYNC_ALWAYS || replica->config.had_lazy_sync) &&
           replica->config.is_alone && snapshots->members.count == 1 &&
           !journal_is_damaged(journal) && !journal_vote_is_lost(journal) &&
           journal_hard_state(journal).term == snapshots->position.term;
}

static void finish_recovery(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    if (replica->raft == NULL) replica_create_raft(replica);
    if (snapshots->position.index > 0) compare_end(replica, journal_start(replica->journal), true);
    bool is_short = raft_last_index(replica->raft) < snapshots->position.index;
    if (is_short && !snapshots->is_foreign) {
        snapshots->outran_log = has_lost_unsynced_end(replica);
        if (!snapshots->outran_log && !replica_mend_short_log(replica)) fail_short(replica);
    }
    if (replica->state != REPLICA_RECOVERING) return;
    if (is_short || snapshots->log_differs) restart_log(replica);
    /* A new term must not reach the disk before the restart, or the next start would refuse. */
    if (snapshots->outran_log && journal_synced_index(replica->journal) < snapshots->position.index)
        return;
    if (!replica_begin_repair(replica)) return;
    replica->state = REPLICA_RUNNING;
    replica->led_us = replica->now.now_us;
    raft_start(replica->raft, replica->now.now_us);
    replica_note_members(replica);
    struct raft_event event = {.type = RAFT_EVENT_APPLIED, .index = replica->applied_index};
    replica_raft_step(replica, &event);
    replica_note_timing(replica);
    event = (struct raft_event){.type = RAFT_EVENT_TICK};
    replica_raft_step(replica, &event);
    replica_drain(replica);
    subscriptions_end_early(replica);
    replica_resume_paused(replica);
}

void replica_continue_recovery(struct replica *replica) {
    if (replica_snapshots_load(replica)) return;
    struct entry entry;
    bool committed;
    uint32_t count = 0;
    uint64_t began_ns = observe_begin(replica);
    bool is_long = false;
    while (!is_long && replica->state == REPLICA_RECOVERING &&
           journal_recovered(replica->journal, &entry, &committed)) {
        if (replica->raft == NULL) replica_create_raft(replica);
        restore_entry(replica, entry, committed);
        is_long = ++count == RECOVERED_PER_CALL ||
                  observe_begin(replica) - began_ns > RECOVERY_NS_PER_CALL;
    }
    replica->more_recovered =
        is_long || (replica->state == REPLICA_RECOVERING && large_entries_answer_journal(replica));
    if (replica->more_recovered || replica->state != REPLICA_RECOVERING) return;
    switch (journal_state(replica->journal)) {
    case JOURNAL_READY:
        finish_recovery(replica);
        break;
    case JOURNAL_DAMAGED:
        replica_mend_log(replica);
        break;
    case JOURNAL_REFUSED:
    case JOURNAL_FAILED:
        replica_fail(replica, "%s", journal_problem(replica->journal));
        break;
    case JOURNAL_RECOVERING:
    case JOURNAL_CLOSED:
        break;
    }
}
