/* catch_up.c: tracks the nodes that are catching up, and retains the log that they need.
 *
 * A node reports its own progress while it receives and loads a snapshot. After that the leader
 * reports it, because only the leader knows how much log is left. Reports go to all members, so
 * that a new leader has retained the log too. Until its first report arrives, a node is tracked
 * by the parts that it requests.
 *
 *   CATCH_UP   node (4), phase (4), index after which it needs the log (8), bytes done (8), total
 * (8)
 *
 * docs/internals/snapshots.md describes the design. */
#include "src/replica/snapshot/snapshot_internal.h"

enum {
    REPORT_SIZE = 32,
    LOAD_BYTES_PER_US = 10, /* the slowest expected rate of steps that report no progress */
};
/* Without progress for this long, nothing is retained. It is enough for a restart. */
static const uint64_t STALLED_US = 60 * 1000 * 1000;

const char *catch_up_phase_name(enum catch_up_phase phase) {
    static const char *const names[CATCH_UP_PHASES] = {[CATCH_UP_NONE] = "none",
                                                       [CATCH_UP_TRANSFER] = "transfer",
                                                       [CATCH_UP_VERIFY] = "verify",
                                                       [CATCH_UP_LOAD] = "load",
                                                       [CATCH_UP_LOG] = "log"};
    return names[phase];
}

uint64_t catch_up_window_us(const struct replica *replica) {
    enum { WINDOW_ELECTIONS = 8 };
    return WINDOW_ELECTIONS * replica->config.raft.election_us;
}

/* --- reports --------------------------------------------------------------------------------- */

static void note(struct replica *replica, uint32_t node, struct catch_up_report report) {
    struct catch_up *catch_up = &replica->catch_ups->nodes[node];
    const struct catch_up_report *last = &catch_up->report;
    uint64_t now_us = replica->now.now_us;
    if (report.phase == CATCH_UP_NONE) {
        *catch_up = (struct catch_up){0};
        return;
    }
    bool is_new_phase = report.phase != last->phase ||
                        (report.phase != CATCH_UP_LOG && report.index != last->index);
    bool has_advanced = is_new_phase || report.done > last->done || report.index > last->index;
    /* A new attempt is no progress until a part has arrived. */
    bool awaits_file = report.phase == CATCH_UP_TRANSFER && report.total == 0;
    if (last->phase == CATCH_UP_NONE || (has_advanced && !awaits_file))
        catch_up->progress_us = now_us;
    struct catch_up_sample sample = {.at_us = now_us,
                                     .left_bytes = report.total - report.done,
                                     .log_bytes = replica->snapshots.log_bytes};
    if (is_new_phase || last->total == 0) {
        catch_up->older = catch_up->newer = sample;
    } else if (now_us - catch_up->newer.at_us >= catch_up_window_us(replica)) {
        catch_up->older = catch_up->newer;
        catch_up->newer = sample;
    }
    catch_up->latest = sample;
    catch_up->report = report;
}

static void publish(struct replica *replica, uint32_t node, struct catch_up_report report) {
    note(replica, node, report);
    for (uint32_t to = 1; to <= RAFT_NODES_MAX; to++) {
        if (!replica->link_up[to] || replica->speaks[to] == 0) continue;
        struct replica_packet *packet = packet_create(to, false, PACKET_CATCH_UP);
        buffer_append_u32(&packet->head, node);
        buffer_append_u32(&packet->head, report.phase);
        buffer_append_u64(&packet->head, report.index);
        buffer_append_u64(&packet->head, report.done);
        buffer_append_u64(&packet->head, report.total);
        replica_send(replica, packet, 0);
    }
}

enum error catch_up_receive_report(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != REPORT_SIZE) return ERROR_MALFORMED;
    uint32_t node = load_u32(body.data), phase = load_u32(body.data + 4);
    struct catch_up_report report = {.phase = (enum catch_up_phase)phase,
                                     .index = load_u64(body.data + 8),
                                     .done = load_u64(body.data + 16),
                                     .total = load_u64(body.data + 24)};
    if (node == 0 || node > RAFT_NODES_MAX || phase >= CATCH_UP_PHASES ||
        report.done > report.total)
        return ERROR_MALFORMED;
    if (from != node && from != replica->known_leader) return ERROR_NONE; /* a former leader */
    note(replica, node, report);
    if (from == node) replica->catch_ups->nodes[node].reports_itself = true;
    return ERROR_NONE;
}

void catch_up_note_request(struct replica *replica, const struct asked_part *ask) {
    /* A witness that does not report is only compacting its log. */
    if (replica->catch_ups->nodes[ask->from].reports_itself ||
        replica_knows_as_witness(replica, ask->from))
        return;
    uint64_t end = ask->offset + ask->size;
    note(replica, ask->from,
         (struct catch_up_report){.phase = CATCH_UP_TRANSFER,
                                  .index = ask->file.position.index,
                                  .done = end < ask->file.size ? end : ask->file.size,
                                  .total = ask->file.size});
}

static void report_own_progress(struct replica *replica) {
    const struct snapshot_receiver *receiver = replica->receiver;
    struct catch_up_report report = {.phase = CATCH_UP_TRANSFER,
                                     .index = receiver->file.position.index,
                                     .done = receiver->written,
                                     .total = receiver->file.size};
    if (receiver->phase == REPLICA_RECEIVE_NOTHING || receiver->is_for_compaction) return;
    if (receiver->file.size == 0) report.index = receiver->wanted.index;
    if (receiver->phase == REPLICA_RECEIVE_RESUMING) report.phase = CATCH_UP_VERIFY;
    if (receiver->phase >= REPLICA_RECEIVE_CHECKING) {
        report.phase = receiver->phase >= REPLICA_RECEIVE_LOADING ? CATCH_UP_LOAD : CATCH_UP_VERIFY;
        report.done = receiver->read_fed;
    }
    if (report.done > report.total) report.done = report.total;
    publish(replica, replica->config.raft.id, report);
}

/* A voter that merely lags is not tracked: raft-log-retain is meant for it. */
static void report_follower(struct replica *replica, const struct raft_peer_status *peer) {
    const struct catch_up *catch_up = &replica->catch_ups->nodes[peer->id];
    const struct catch_up_report *last = &catch_up->report;
    uint64_t now_us = replica->now.now_us, election_us = replica->config.raft.election_us;
    bool follows_log = peer->state != RAFT_PEER_SNAPSHOT && peer->match_index > 0 &&
                       now_us - peer->last_contact_us < election_us;
    if (!follows_log) return;
    if (last->phase == CATCH_UP_NONE) {
        if (peer->standing != RAFT_LEARNER || peer->is_caught_up) return;
    } else if (last->phase != CATCH_UP_LOG) {
        /* A halted node may fetch a snapshot although its log is complete. */
        if (peer->match_index < last->index || now_us - catch_up->latest.at_us < election_us)
            return;
    }
    struct catch_up_report report = {.phase = peer->is_caught_up ? CATCH_UP_NONE : CATCH_UP_LOG,
                                     .index = peer->match_index};
    uint64_t left = journal_bytes_after(replica->journal, peer->match_index);
    if (last->phase == CATCH_UP_LOG) {
        uint64_t was_left = journal_bytes_after(replica->journal, last->index);
        report.done = last->done + (was_left > left ? was_left - left : 0);
    }
    report.total = report.done + left;
    publish(replica, peer->id, report);
}

static void report_if_due(struct replica *replica) {
    struct catch_ups *catch_ups = replica->catch_ups;
    if (replica->now.now_us - catch_ups->reported_us < replica->config.raft.election_us / 2) return;
    catch_ups->reported_us = replica->now.now_us;
    report_own_progress(replica);
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = replica->leading ? raft_peers(replica->raft, peers, RAFT_NODES_MAX) : 0;
    for (uint32_t i = 0; i < count; i++)
        report_follower(replica, &peers[i]);
}

/* --- retention ------------------------------------------------------------------------------- */

/* After its last byte, a phase may continue without visible progress: the file is synced, the old
 * data is freed, or a node that sends no reports loads the file. */
static uint64_t patience_us(const struct catch_up_report *report) {
    bool is_complete = report->phase != CATCH_UP_LOG && report->done == report->total;
    return STALLED_US + (is_complete ? report->total / LOAD_BYTES_PER_US : 0);
}

/* Whether it is worth retaining anything for this node. */
static bool is_viable(const struct replica *replica, const struct catch_up *catch_up) {
    return catch_up->report.phase != CATCH_UP_NONE &&
           replica->now.now_us - catch_up->progress_us < patience_us(&catch_up->report) &&
           catch_up->report.index >= raft_base_index(replica->raft) &&
           catch_up->report.index >= replica->unreadable_index;
}

bool catch_up_retains(struct replica *replica, uint32_t node, const struct disk_budget *budget) {
    struct catch_up *catch_up = &replica->catch_ups->nodes[node];
    if (!is_viable(replica, catch_up)) return false;
    bool fits =
        !disk_space_is_urgent(replica) &&
        journal_bytes_after(replica->journal, catch_up->report.index) < budget->catch_up_max;
    catch_up->lacks_space |= !fits;
    return fits;
}

void catch_up_tend(struct replica *replica) {
    struct catch_ups *catch_ups = replica->catch_ups;
    report_if_due(replica);
    uint32_t members = members_all(raft_members(replica->raft));
    catch_ups->retained_index = UINT64_MAX;
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        struct catch_up *catch_up = &catch_ups->nodes[node];
        bool is_idle = catch_up->report.phase == CATCH_UP_NONE && !catch_up->is_retained &&
                       replica->sender->files[node].file.size == 0;
        if (LIKELY(is_idle) || node == replica->config.raft.id) continue;
        bool is_over =
            (members & 1u << node) == 0 || node == replica->known_leader ||
            replica->now.now_us - catch_up->latest.at_us >= patience_us(&catch_up->report);
        if (is_over && catch_up->report.phase != CATCH_UP_NONE) *catch_up = (struct catch_up){0};
        catch_up->is_retained = catch_up_retains(replica, node, &replica->disk_space.budget);
        if (catch_up->is_retained && catch_up->report.index < catch_ups->retained_index)
            catch_ups->retained_index = catch_up->report.index;
        bool needs_file = catch_up->is_retained && catch_up->report.phase != CATCH_UP_LOG;
        if (!needs_file &&
            !replica_sender_keeps_for_witness(replica, node, &replica->disk_space.budget))
            replica_sender_release(replica, node);
    }
}

/* --- status ---------------------------------------------------------------------------------- */

double catch_up_seconds_left(const struct catch_up *catch_up) {
    const struct catch_up_sample *older = &catch_up->older, *latest = &catch_up->latest;
    if (latest->left_bytes >= older->left_bytes) return -1;
    return (double)latest->left_bytes / (double)(older->left_bytes - latest->left_bytes) *
           (double)(latest->at_us - older->at_us) / 1e6;
}

struct catch_up_status replica_catch_up_status(const struct replica *replica, uint32_t node) {
    const double seconds_max = 1e9;
    CHECK(node <= RAFT_NODES_MAX);
    const struct catch_up *catch_up = &replica->catch_ups->nodes[node];
    uint64_t now_us = replica->now.now_us, window_us = catch_up_window_us(replica);
    if (catch_up->report.phase == CATCH_UP_NONE || now_us - catch_up->latest.at_us >= window_us)
        return (struct catch_up_status){.seconds_left = -1};
    double seconds = catch_up_seconds_left(catch_up);
    bool is_estimated = seconds >= 0 && seconds < seconds_max;
    return (struct catch_up_status){
        .phase = catch_up->report.phase,
        .done_bytes = catch_up->report.done,
        .total_bytes = catch_up->report.total,
        .seconds_left = is_estimated ? (int64_t)(seconds + 0.999) : -1,
        .is_stalled = now_us - catch_up->progress_us >= patience_us(&catch_up->report) / 4,
        .falls_behind = catch_up->report.phase == CATCH_UP_LOG && seconds < 0 &&
                        catch_up->latest.at_us - catch_up->older.at_us >= window_us,
        /* Only the leader knows for which node it slows them. */
        .slows_writes = replica->leading ? replica->catch_ups->slowdown.node == node
                                         : replica->disk_space.rate != DISK_UNLIMITED,
        .lacks_space = replica->leading && catch_up->lacks_space,
    };
}
