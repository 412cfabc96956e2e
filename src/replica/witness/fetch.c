/* fetch.c: a witness cannot write a snapshot, so it fetches one from a data node.
 *
 * This file decides when, which index the snapshot must reach, and from whom. The transfer is the
 * ordinary one (snapshot_receive.c). A data node without such a file writes one when it is asked,
 * and the witness asks again until the file is there.
 *
 * The driver sees these fetches as this node's own snapshots: `made` and `failed` count them. */
#include "src/replica/witness/witness_internal.h"

enum {
    /* Bounds the replay of entries that are small but slow, such as scripts: a data node writes
     * its snapshots by replay time too. */
    DATA_SNAPSHOTS_MAX = 4,
    REPORT_FRESH_US = 2 * 1000 * 1000, /* several reports */
    APPLY_GRACE_US = 1000 * 1000, /* for a node to report that it has applied the wanted index */
    SOURCELESS_ELECTIONS = 8,     /* after that long without a source, a request has failed */
};

/* --- when ------------------------------------------------------------------------------------- */

static void want(struct replica *replica, uint64_t index) {
    struct witness_fetch *fetch = &replica->witness->fetch;
    if (index <= fetch->wanted_index) return;
    fetch->wanted_index = index;
    fetch->wanted_us = fetch->sourced_us = replica->now.now_us;
}

/* The highest snapshot index of a data node that has written enough snapshots since this node's. */
static uint64_t often_replaced_index(const struct replica *replica) {
    uint64_t index = 0;
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        const struct data_report *report = &replica->witness->reports[node];
        if (report->newer_snapshots >= DATA_SNAPSHOTS_MAX && report->snapshot_index > index)
            index = report->snapshot_index;
    }
    return index;
}

static void note_requests(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    struct witness_fetch *fetch = &replica->witness->fetch;
    uint64_t own = snapshots->position.index;
    uint64_t newest = replica->applied_index > own ? replica->applied_index : own;
    /* A request waits for the fetch before it. If it raised that one's index, frequent requests
     * would outdate each file before it is fetched. */
    bool is_under_way = fetch->source != 0 && replica->witness->reports[fetch->source].can_save;
    if (newest == 0 || is_under_way) return;
    /* The file or a part of the log is in doubt, so another file is needed even at this index. */
    if (snapshots->is_wanted || (snapshots->is_unsure && fetch->wanted_index == 0)) {
        snapshots->is_wanted = false;
        fetch->wanted_generation = snapshots->generation + 1;
        want(replica, newest);
    }
    if (snapshots_request_is_due(replica)) {
        snapshots->asked_for = false;
        snapshots->ask_count = 0;
        fetch->is_requested = true;
        fetch->sourced_us = replica->now.now_us;
        want(replica, newest);
    }
}

/* Its log may not have reached the entry that added it. One that is to replace the last data node
 * is never promoted. */
static bool awaits_promotion(const struct replica *replica) {
    if (replica->config.raft.joined_index > raft_members_index(replica->raft)) return true;
    const struct member *own = members_find(raft_members(replica->raft), replica->config.raft.id);
    return own != NULL && (own->flags & MEMBER_PROMOTE) != 0 &&
           replica_data_voters(replica) != 1u << own->replaces;
}

/* Unless space is short, any snapshot that covers half of the log will do, so that the data nodes
 * need not write more snapshots than they do anyway. */
static void note_growth(struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    uint64_t own = snapshots->position.index;
    if (replica->witness->fetch.wanted_index != 0 || replica->applied_index <= own) return;
    uint64_t replaced_index = often_replaced_index(replica);
    if (replica->disk_space.wants_snapshot) {
        want(replica, replica->applied_index);
    } else if (awaits_promotion(replica)) {
        return; /* It needs its disk and its link to catch up. */
    } else if (snapshots_log_is_long(replica)) {
        uint64_t grown = snapshots->log_bytes - snapshots->snapshot_bytes;
        uint64_t half = journal_index_before(replica->journal, grown / 2);
        want(replica, half > own && half < replica->applied_index ? half : own + 1);
    } else if (replaced_index > own) {
        want(replica, replaced_index);
    }
}

static void note_outcome(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    struct witness_fetch *fetch = &replica->witness->fetch;
    if (fetch->seen_generation != snapshots->generation) {
        fetch->seen_generation = snapshots->generation;
        for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++)
            replica->witness->reports[node].newer_snapshots = 0;
    }
    bool has_failed = fetch->seen_failures != replica->receiver->failed;
    fetch->seen_failures = replica->receiver->failed;
    if (fetch->wanted_index == 0) return;
    if (has_failed) {
        snapshots->last_error = ERROR_IO;
        snapshots->failed++;
        fetch->failed_source = fetch->source;
        fetch->is_requested = false;
        disk_space_snapshot_failed(replica);
    } else if (snapshots->position.index >= fetch->wanted_index && !snapshots->is_unsure &&
               snapshots->generation >= fetch->wanted_generation) {
        snapshots->last_error = ERROR_NONE;
        snapshots->made++;
        *fetch = (struct witness_fetch){.seen_generation = fetch->seen_generation,
                                        .seen_failures = fetch->seen_failures};
    }
}

/* --- from whom -------------------------------------------------------------------------------- */

/* 0: this node cannot supply the snapshot. An existing file is best, then a follower's. A node
 * that has been asked may be writing the file already, so it stays the source. */
static uint32_t rate_source(const struct replica *replica, uint32_t node) {
    const struct witness_fetch *fetch = &replica->witness->fetch;
    const struct data_report *report = &replica->witness->reports[node];
    uint64_t now_us = replica->now.now_us;
    bool lags =
        report->applied_index < fetch->wanted_index && now_us - fetch->wanted_us >= APPLY_GRACE_US;
    if (report->received_us == 0 || now_us - report->received_us >= REPORT_FRESH_US || lags ||
        report->has_diverged || replica_available_nodes(replica, 1u << node) == 0)
        return 0;
    bool has_file = report->snapshot_index >= fetch->wanted_index;
    return 1 + 16 * (has_file || report->can_save) + 8 * (node != fetch->failed_source) +
           4 * has_file + 2 * (node == fetch->source) + (node != replica->known_leader);
}

static uint32_t choose_source(const struct replica *replica) {
    const struct members *members = raft_members(replica->raft);
    uint32_t source = 0, best = 0;
    for (uint32_t i = 0; i < members->count && replica->witness->disagreement_index == 0; i++) {
        uint32_t rating = rate_source(replica, members->at[i].id);
        if (rating <= best) continue;
        best = rating;
        source = members->at[i].id;
    }
    return source;
}

static void fail_if_sourceless(struct replica *replica) {
    struct witness_fetch *fetch = &replica->witness->fetch;
    uint64_t patience_us = SOURCELESS_ELECTIONS * replica->config.raft.election_us;
    if (fetch->source != 0 && replica->witness->reports[fetch->source].can_save)
        fetch->sourced_us = replica->now.now_us;
    if (!fetch->is_requested || replica->now.now_us - fetch->sourced_us < patience_us) return;
    fetch->is_requested = false;
    replica->snapshots.last_error = ERROR_NOT_FOUND;
    replica->snapshots.failed++;
}

/* Asks at once, and again after each report of the source. */
static void ask_source(struct replica *replica) {
    struct witness_fetch *fetch = &replica->witness->fetch;
    fetch->source = choose_source(replica);
    fail_if_sourceless(replica);
    if (fetch->source == 0 ||
        replica->witness->reports[fetch->source].received_us <= fetch->asked_us)
        return;
    if (replica_receiver_fetch(replica, fetch->source, fetch->wanted_index))
        fetch->asked_us = replica->now.now_us;
}

void witness_fetch_tend(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    if (replica->stopping || replica->is_removed) return;
    if (replica->snapshots.phase != REPLICA_SNAPSHOT_IDLE) return;
    note_requests(replica);
    note_outcome(replica);
    note_growth(replica);
    bool is_fetching = receiver->phase != REPLICA_RECEIVE_NOTHING && receiver->is_for_compaction;
    bool has_lost_source = is_fetching && receiver->phase == REPLICA_RECEIVE_FETCHING &&
                           rate_source(replica, receiver->node) == 0;
    if (has_lost_source || (is_fetching && replica->witness->disagreement_index != 0))
        replica_receiver_end(replica, false);
    if (replica->witness->fetch.wanted_index != 0 && receiver->phase == REPLICA_RECEIVE_NOTHING)
        ask_source(replica);
}

bool replica_is_compacting_by_fetch(const struct replica *replica) {
    return replica->receiver->phase != REPLICA_RECEIVE_NOTHING &&
           replica->receiver->is_for_compaction;
}

/* --- digests ---------------------------------------------------------------------------------- */

/* While the data nodes differ, the witness's older snapshot and its log can show which is right. */
void witness_note_digest(struct replica *replica, const struct compare *compare, uint32_t node,
                         uint64_t index) {
    struct witness *witness = replica->witness;
    uint32_t voters = replica_data_voters(replica);
    if (compare_judge(compare, node, index, voters) == COMPARE_NO_MAJORITY) {
        if (index > witness->disagreement_index) witness->disagreement_index = index;
    } else if (index > witness->disagreement_index &&
               compare_has_majority(compare, index, voters)) {
        witness->disagreement_index = 0;
    }
}
