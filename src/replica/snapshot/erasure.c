/* erasure.c: BGREWRITEAOF, which leaves no deleted value in this node's log and snapshots.
 *
 * See docs/internals/log.md#erasing-deleted-values. Nothing of an erasure is stored, so a restart
 * ends it. */
#include "raft/journal/segment.h"
#include "src/replica/snapshot/snapshot_internal.h"

/* How long a leader keeps the log for a reachable follower, which would then need a snapshot. */
enum { FOLLOWER_WAIT_ELECTIONS = 4 };

void replica_erase(struct replica *replica) {
    replica->snapshots.erasure =
        (struct erasure){.phase = ERASURE_BARRIER, .barrier = replica_barrier_begin(replica)};
}

bool replica_is_erasing(const struct replica *replica) {
    return replica->snapshots.erasure.phase != ERASURE_NONE;
}

uint64_t erasure_compaction_index(const struct replica *replica) {
    bool compacts = replica->snapshots.erasure.phase == ERASURE_COMPACTION;
    return compacts ? journal_erased_index(replica->journal) : 0;
}

/* False while a witness is still fetching one. It could otherwise never compact its log. */
static bool release_sent_files(struct replica *replica) {
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        const struct sent_file *sent = &replica->sender->files[node];
        if (!sent->is_replaced ||
            sent->file.position.index >= journal_erased_index(replica->journal))
            continue;
        if (replica->sender->witness_sent_us[node] != 0) return false;
        replica_sender_release(replica, node);
    }
    return true;
}

static bool is_set_aside(const char *name) {
    size_t size = strlen(SEGMENT_SET_ASIDE_PREFIX);
    uint64_t sequence;
    return strcmp(name, SNAPSHOT_SET_ASIDE) == 0 || strcmp(name, RESCUE_NAME) == 0 ||
           (strncmp(name, SEGMENT_SET_ASIDE_PREFIX, size) == 0 &&
            segment_name_read(name + size, &sequence));
}

void erasure_listed(struct replica *replica, const struct disk_completion *completion) {
    struct erasure *erasure = &replica->snapshots.erasure;
    if (erasure->phase != ERASURE_LISTING) return;
    bool is_clean = completion->error == ERROR_NONE;
    for (uint32_t i = 0; i < completion->file_count; i++) {
        if (!is_set_aside(completion->files[i].name)) continue;
        snapshots_add_leftover(&replica->snapshots, completion->files[i].name);
        is_clean = false;
    }
    erasure->phase = is_clean ? ERASURE_NONE : ERASURE_REMOVAL;
    erasure->until_us = replica->now.now_us + SNAPSHOT_RETRY_SOON_US;
}

void erasure_tend(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    struct erasure *erasure = &snapshots->erasure;
    if (LIKELY(erasure->phase == ERASURE_NONE) || replica->stopping) return;
    uint64_t index = journal_erased_index(replica->journal), now_us = replica->now.now_us;
    /* A node that is catching up would have to begin again after each erasure. */
    bool is_retained = replica->catch_ups->retained_index < index;
    switch (erasure->phase) {
    case ERASURE_BARRIER:
        /* Until a repair has ended, the files that it has set aside may be needed. */
        if (!replica_barrier_is_passed(replica, erasure->barrier) ||
            journal_is_damaged(replica->journal))
            return;
        journal_erase(replica->journal);
        erasure->phase = ERASURE_SEGMENT;
        return;
    case ERASURE_SEGMENT:
        if (replica->applied_index < index || is_retained) return;
        replica_snapshot_ask(replica);
        erasure->snapshots_made = snapshots->made;
        erasure->until_us = now_us + FOLLOWER_WAIT_ELECTIONS * replica->config.raft.election_us;
        erasure->phase = ERASURE_SNAPSHOT;
        return;
    case ERASURE_SNAPSHOT:
        if (snapshots->made == erasure->snapshots_made || snapshots->position.index < index ||
            is_retained ||
            (replica->disk_space.lagging_index < index && now_us < erasure->until_us))
            return;
        erasure->phase = ERASURE_COMPACTION;
        replica_snapshots_look(replica);
        return;
    case ERASURE_COMPACTION:
        replica_snapshots_look(replica);
        if (journal_is_erasing(replica->journal) || !release_sent_files(replica)) return;
        erasure->until_us = 0;
        erasure->phase = ERASURE_REMOVAL;
        return;
    case ERASURE_REMOVAL:
        if (snapshots->leftover_count > 0 || snapshots->requests[SLOT_FILE].open ||
            snapshots->requests[SLOT_SPACE].open || now_us < erasure->until_us)
            return;
        replica_own_request(replica, SLOT_SPACE, &(struct disk_request){.call = DISK_LIST});
        erasure->phase = ERASURE_LISTING;
        return;
    case ERASURE_NONE:
    case ERASURE_LISTING:
        return;
    }
}
