/* drain.c: runs after each event until nothing changes. It reports durable entries to the core,
 * applies committed entries and runs the reads whose index is applied.
 *
 * Three things wait for the end of the event-loop iteration: sealing, so that its commands share
 * one entry; on a follower, applying what a packet committed; and on a leader, a slow apply.
 * Postponing the leader's fast applies too would be slower. */
#include "src/replica/consensus/held_writes.h"
#include "src/replica/consensus/large_entries.h"
#include "src/replica/node_internal.h"
#include "src/replica/shards/cuts.h"

enum {
    APPLY_BYTES_PER_DRAIN = 8 << 20, /* then the loop looks at its sockets again */
    APPLY_US_PER_TURN = 4000,        /* likewise: 8 MiB of small commands take 250 ms */
    /* A byte of an RDB file takes much longer to apply than a byte of a batch, and a full sync
     * keeps the backlog full for minutes. */
    SOURCE_WEIGHT = 16,
    /* GIVE and TAKE are small, but each may delete or insert a portion of a slot. */
    MOVED_BYTES_WEIGHT = 16,
    SLOW_ENTRY_US = 1000,             /* an announcement costs a few per cent of this */
    SLOW_US_MAX = 64 * SLOW_ENTRY_US, /* so announcements end after 64 fast entries */
    FAST_COMMAND_US = 4, /* does not count, or a large batch of plain commands would be slow */
};

static bool drain_persisted(struct replica *replica) {
    uint64_t persisted = journal_persisted(replica->journal);
    if (persisted <= replica->persisted_told) return false;
    replica->persisted_told = persisted;
    replica_release_held(replica);
    struct raft_event event = {.type = RAFT_EVENT_PERSISTED, .number = persisted};
    replica_raft_step(replica, &event);
    return true;
}

/* There is no memory for the entry at `index`. The core offers the snapshot once that covers it,
 * and until then repeats the fetch. */
static void replace_by_snapshot(struct replica *replica, struct raft_event *event, uint64_t index) {
    event->unreadable = index;
    if (replica->snapshots.position.index < index && !replica->config.is_witness)
        replica_snapshots_want(replica);
}

static bool drain_fetched(struct replica *replica) {
    struct journal_fetched fetched;
    if (!journal_fetched(replica->journal, &fetched)) return false;
    struct raft_event event = {
        .type = RAFT_EVENT_FETCHED,
        .node = fetched.node,
        .index = fetched.from,
        .error = fetched.error,
        .entries = fetched.entries,
        .entry_count = fetched.entry_count,
        .previous_term = fetched.previous_term,
        .previous_hash = fetched.previous_hash,
    };
    /* What was cut meanwhile is no damage: the peer needs a snapshot. */
    replica->statistics.fetches_failed +=
        fetched.error == ERROR_DAMAGED || fetched.error == ERROR_IO;
    /* A fetch also reads the entry before `from`, and cannot supply `from` without it. */
    replica_note_fetch(replica, fetched.error,
                       fetched.reached > fetched.from ? fetched.reached : fetched.from);
    if (fetched.error != ERROR_NONE) event.unreadable = replica->unreadable_index;
    if (fetched.error == ERROR_FULL) replace_by_snapshot(replica, &event, fetched.reached);
    if (fetched.node != replica->config.raft.id)
        replica_raft_step(replica, &event);
    else if (replica->config.is_witness)
        witness_scrub_fetched(replica, &fetched);
    else
        replica_reload_fetched(replica, &fetched);
    return true;
}

void replica_hold(struct replica *replica, bool is_held) {
    replica->is_held = is_held;
}

static uint64_t moved_bytes(const struct replica *replica) {
    const struct shard_state *shards = storages_shards(replica->storages);
    return shards == NULL ? 0 : shards->counters.bytes_exported + shards->counters.bytes_imported;
}

static bool has_time_to_apply(const struct replica *replica) {
    return replica->snapshots.log_us - replica->turn_log_us < APPLY_US_PER_TURN;
}

static bool awaits_cut_file(const struct replica *replica) {
    return UNLIKELY(replica->shard_links != NULL) && replica_cut_file_is_due(replica);
}

/* A leaky bucket: an entry that takes 20 ms pays for the announcements of the next 19, so slow
 * commands are still expected if some fast ones come between them. */
static void note_apply_time(struct replica *replica, uint64_t elapsed_us, uint64_t commands) {
    uint64_t usual_us = commands * FAST_COMMAND_US;
    uint64_t slow_us = replica->announcements.slow_us;
    if (elapsed_us > usual_us) slow_us += elapsed_us - usual_us;
    slow_us = slow_us > SLOW_ENTRY_US ? slow_us - SLOW_ENTRY_US : 0;
    replica->announcements.slow_us = slow_us < SLOW_US_MAX ? slow_us : SLOW_US_MAX;
}

/* Followers usually learn of a commit after the leader's apply, and cannot acknowledge the next
 * entry during their own, so a client would wait for a slow entry twice. Returns the index up to
 * which this node may apply now. */
static uint64_t announce_if_slow(struct replica *replica, uint64_t commit) {
    struct announcements *announcements = &replica->announcements;
    if (LIKELY(announcements->slow_us == 0) || !replica->leading ||
        raft_members(replica->raft)->count == 1)
        return commit;
    if (announcements->queued_index < commit) {
        announcements->queued_index = commit;
        replica->statistics.commits_announced++;
        replica_raft_step(replica, &(struct raft_event){.type = RAFT_EVENT_ANNOUNCE});
    }
    return announcements->sent_index;
}

static bool drain_committed(struct replica *replica, size_t *budget) {
    uint64_t commit = raft_commit_index(replica->raft);
    bool has_to_wait = *budget == 0 || replica->digests.verify_phase == VERIFY_DUE ||
                       replica->is_held || replica->is_unloaded || replica->reload->has_stubs ||
                       replica->search.holds_apply || !has_time_to_apply(replica) ||
                       awaits_cut_file(replica);
    if (replica->applied_index >= commit || has_to_wait) return false;
    commit = announce_if_slow(replica, commit);
    if (replica->applied_index >= commit) return false;
    uint64_t applied_before = replica->applied_index;
    if (replica->leading && replica->config.note_commit != NULL)
        replica->config.note_commit(replica->config.driver);
    replica_look_ahead(replica);
    while (replica->applied_index<commit && * budget> 0 && replica->state == REPLICA_RUNNING &&
           replica->digests.verify_phase != VERIFY_DUE && has_time_to_apply(replica)) {
        struct entry entry;
        bool present = raft_entry_at(replica->raft, replica->applied_index + 1, &entry);
        CHECK(present); /* What is not applied stays in memory. */
        if (!replica_may_apply(replica, entry.image)) break;
        size_t size = entry_size(entry.image);
        if (UNLIKELY(entry_is_of_kind(entry.image, REPLICA_ENTRY_SOURCE))) size *= SOURCE_WEIGHT;
        bool may_move = UNLIKELY(entry_is_of_kind(entry.image, REPLICA_ENTRY_SHARD));
        uint64_t moved_before = may_move ? moved_bytes(replica) : 0;
        uint64_t log_us = replica->snapshots.log_us;
        uint64_t commands = replica->statistics.commands_applied;
        held_writes_begin_work(replica, entry_size(entry.image));
        replica_apply_entry(replica, entry.image);
        held_writes_end_work(replica);
        note_apply_time(replica, replica->snapshots.log_us - log_us,
                        replica->statistics.commands_applied - commands);
        if (may_move) size += (moved_bytes(replica) - moved_before) * MOVED_BYTES_WEIGHT;
        *budget = size < *budget ? *budget - size : 0;
        if (may_move && awaits_cut_file(replica)) break;
    }
    if (replica->applied_index == applied_before) return false;
    /* A node that stops persists nothing any more: its log may hold others at these indexes.
     * The applied index, not the commit index: replica_may_replay() relies on that. */
    if (!replica->stopping) journal_commit(replica->journal, replica->applied_index);
    /* Writes may wait for the report of a full member that has applied this. */
    bool is_full = replica->free_memory.fullest.state != MEMORY_OPEN;
    if (replica->leading) replica->notify_nodes |= is_full ? UINT32_MAX : replica->keen_nodes;
    struct raft_event event = {.type = RAFT_EVENT_APPLIED, .index = replica->applied_index};
    replica_raft_step(replica, &event);
    replica_note_timing(replica);
    return true;
}

static void drain_notices(struct replica *replica) {
    uint32_t nodes = replica->notify_nodes;
    replica->notify_nodes = 0;
    if (!replica->leading) return;
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        if (!(nodes & 1u << node)) continue;
        struct raft_event event = {.type = RAFT_EVENT_NOTIFY, .node = node};
        replica_raft_step(replica, &event);
    }
}

/* SAFETY 15: the core learns whether this node should lead; what waited for room goes on. */
static void note_room(struct replica *replica) {
    bool is_full = journal_is_full(replica->journal);
    replica_note_unfit(replica);
    if (is_full || !replica->disk_full->waits_for_room) return;
    replica->disk_full->waits_for_room = false;
    if (replica->leading) replica_resend(replica, 0);
}

/* Applies `budget` bytes of entries at most. */
static void drain(struct replica *replica, size_t budget) {
    if (replica->raft == NULL || replica->state != REPLICA_RUNNING) return;
    note_room(replica);
    bool moved = true;
    while (moved && replica->state == REPLICA_RUNNING) {
        moved = drain_persisted(replica);
        moved |= large_entries_answer_journal(replica);
        moved |= drain_fetched(replica);
        moved |= replica_reload_tend(replica);
        moved |= drain_committed(replica, &budget);
        moved |= replica_drain_reads(replica);
    }
    roles_tend(replica);
    replica_tend_repair(replica);
    replica_tend_halt(replica);
    replica_snapshots_tend(replica);
    if (UNLIKELY(replica->config.is_witness)) {
        witness_fetch_tend(replica);
        witness_scrub_tend(replica);
    }
    if (replica->notify_nodes != 0) drain_notices(replica);
    if (replica->turned_away != 0) replica_call_back(replica);
    replica_tend_level(replica);
    replica_ask_for_origin(replica);
}

void replica_drain(struct replica *replica) {
    drain(replica, APPLY_BYTES_PER_DRAIN);
}

void replica_drain_event(struct replica *replica) {
    drain(replica, replica->leading ? APPLY_BYTES_PER_DRAIN : 0);
}
