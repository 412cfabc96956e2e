/* halt_decision.c: how halted nodes go on (SAFETY 31).
 *
 * A halted node reports to all members, and a member that is not halted answers with its own
 * report. From these reports a halted node finds a peer whose snapshot takes it past the entry, and
 * a halted leader finds out whether the command can be skipped.
 *
 * PACKET_HALT, little-endian: the sender's id (4 bytes) and uuid (16), then the fields of struct
 * halt_report from applied_index to cannot_save: four indexes (8 each), the promise (SKIP_SIZE),
 * kind and source (4 each), two flags (1 each); then a checksum (8). */
#include "base/hash.h"
#include "src/replica/halt/halt_internal.h"

enum {
    REPORT_US = 100 * 1000,
    REPORT_FRESH_US = 1000 * 1000, /* at least; a slow network gets two election time-outs */
    REPORT_SIZE = 4 + MEMBER_UUID_SIZE + 4 * 8 + SKIP_SIZE + 2 * 4 + 2,
    CHECKSUM_SIZE = 8,
};

/* --- reports --------------------------------------------------------------------------------- */

static struct halt_report own_report(const struct replica *replica) {
    const struct halt *halt = &replica->halt;
    struct halt_report report = {.applied_index = replica->applied_index,
                                 .snapshot_index = replica->snapshots.position.index,
                                 .completed_index = halt->marker->completed_index,
                                 .needed_index = halt->needed_index,
                                 .promise = replica_last_promise(replica),
                                 .kind = replica_halt_kind(replica),
                                 .source = halt->source,
                                 .is_exact = halt->marker->is_exact,
                                 .cannot_save = replica->snapshots.last_error != ERROR_NONE,
                                 .received_us = replica->now.now_us};
    memcpy(report.uuid, replica->config.node_uuid, sizeof(report.uuid));
    if (!replica->config.is_witness) return report;
    /* Halted nodes would wait for a snapshot at the scanned index, which a witness cannot write. */
    if (!INJECTED(replica->config.planted_witness, WITNESS_PLANTED_REPORTS_SCAN))
        report.applied_index = replica_state_index(replica);
    if (report.completed_index < report.applied_index)
        report.completed_index = report.applied_index;
    report.is_exact =
        halt_witness_is_sure(replica, halt->reports[replica->known_leader].needed_index);
    return report;
}

static void send_report(struct replica *replica, uint32_t to) {
    struct halt_report report = own_report(replica);
    struct replica_packet *packet = packet_create(to, false, PACKET_HALT);
    struct buffer *out = &packet->head;
    buffer_append_u32(out, replica->config.raft.id);
    buffer_append(out, report.uuid, sizeof(report.uuid));
    buffer_append_u64(out, report.applied_index);
    buffer_append_u64(out, report.snapshot_index);
    buffer_append_u64(out, report.completed_index);
    buffer_append_u64(out, report.needed_index);
    skip_write(&report.promise, out);
    buffer_append_u32(out, report.kind);
    buffer_append_u32(out, report.source);
    buffer_append_byte(out, report.is_exact);
    buffer_append_byte(out, report.cannot_save);
    skips_seal(out, 1, replica_halt_key(replica));
    replica_send(replica, packet, 0);
}

static enum error read_report(const struct replica *replica, uint32_t from, struct bytes body,
                              struct halt_report *report) {
    if (body.size != REPORT_SIZE + CHECKSUM_SIZE) return ERROR_MALFORMED;
    uint64_t checksum = hash_bytes(bytes_slice(body, 0, REPORT_SIZE), replica_halt_key(replica));
    if (checksum != load_u64(body.data + REPORT_SIZE)) return ERROR_CHECKSUM;
    if (load_u32(body.data) != from) return ERROR_FOREIGN;
    const char *indexes = body.data + 4 + MEMBER_UUID_SIZE, *promise = indexes + 32;
    const char *rest = promise + SKIP_SIZE;
    if (load_u32(rest) >= HALT_KINDS) return ERROR_MALFORMED;
    *report = (struct halt_report){.applied_index = load_u64(indexes),
                                   .snapshot_index = load_u64(indexes + 8),
                                   .completed_index = load_u64(indexes + 16),
                                   .needed_index = load_u64(indexes + 24),
                                   .kind = (enum halt_kind)load_u32(rest),
                                   .source = load_u32(rest + 4),
                                   .is_exact = rest[8] != 0,
                                   .cannot_save = rest[9] != 0,
                                   .received_us = replica->now.now_us};
    memcpy(report->uuid, body.data + 4, sizeof(report->uuid));
    if (load_u64(promise) == 0) return ERROR_NONE;
    return skip_read(bytes_of(promise, SKIP_SIZE), &report->promise);
}

static bool is_fresh(const struct replica *replica, const struct halt_report *report) {
    uint64_t fresh_us = 2 * replica->config.raft.election_us;
    if (fresh_us < REPORT_FRESH_US) fresh_us = REPORT_FRESH_US;
    return report->received_us != 0 && replica->now.now_us - report->received_us < fresh_us;
}

/* Zeros if this member has sent none. Ids are reused, so the uuid has to match too. */
static struct halt_report report_of(const struct replica *replica, const struct member *member) {
    struct halt_report report = member->id == replica->config.raft.id
                                    ? own_report(replica)
                                    : replica->halt.reports[member->id];
    bool is_its_own = memcmp(report.uuid, member->uuid, sizeof(report.uuid)) == 0;
    return is_its_own ? report : (struct halt_report){0};
}

/* --- snapshots for halted nodes -------------------------------------------------------------- */

static bool needs_snapshot_from_here(const struct replica *replica,
                                     const struct halt_report *report) {
    return report->kind != HALT_NONE && report->source == replica->config.raft.id &&
           is_fresh(replica, report) && replica_state_index(replica) >= report->needed_index;
}

/* A follower that is behind the log cannot promise until the leader has an intact file for it. */
static bool must_replace_offered_snapshot(const struct replica *replica) {
    if (!replica->leading || !(replica->snapshots.is_wanted || replica->snapshots.is_unsure))
        return false;
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica->raft, peers, RAFT_NODES_MAX);
    for (uint32_t i = 0; i < count; i++)
        if (peers[i].state == RAFT_PEER_SNAPSHOT && peers[i].is_heard) return true;
    return false;
}

bool replica_peer_needs_snapshot(const struct replica *replica) {
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++)
        if (needs_snapshot_from_here(replica, &replica->halt.reports[id])) return true;
    return must_replace_offered_snapshot(replica);
}

enum error replica_receive_halt(struct replica *replica, uint32_t from, struct bytes body) {
    struct halt_report report;
    enum error error = read_report(replica, from, body, &report);
    if (error != ERROR_NONE) return error;
    replica->halt.reports[from] = report;
    if (replica->config.is_witness && from == replica->known_leader)
        halt_witness_promise(replica, &report);
    if (report.kind != HALT_NONE && replica->halt.kind == HALT_NONE) send_report(replica, from);
    if (needs_snapshot_from_here(replica, &report) &&
        replica->snapshots.position.index < report.needed_index)
        replica_snapshots_want(replica);
    return ERROR_NONE;
}

/* How good a source of a snapshot this member is; 0: none. A snapshot is costly to make, so a node
 * stays with its choice while that works. */
static uint32_t rate_source(const struct replica *replica, const struct member *member) {
    const struct halt *halt = &replica->halt;
    struct halt_report report = report_of(replica, member);
    if (member->id == replica->config.raft.id || !is_fresh(replica, &report) ||
        report.kind == HALT_DIVERGED || report.applied_index < halt->needed_index)
        return 0;
    uint32_t rating = report.snapshot_index >= halt->needed_index ? 12 : report.cannot_save ? 4 : 8;
    return rating + 2 * (member->id == halt->source) + (member->id == replica->known_leader);
}

static uint32_t choose_source(const struct replica *replica) {
    const struct members *members = raft_members(replica->raft);
    uint32_t source = 0, best = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        uint32_t rating = rate_source(replica, &members->at[i]);
        if (rating <= best) continue;
        best = rating;
        source = members->at[i].id;
    }
    return source;
}

/* A leader installs no snapshot: it transfers leadership first (RAFT_UNFIT_HALTED). */
static void fetch_snapshot(struct replica *replica) {
    const struct halt *halt = &replica->halt;
    if (replica->leading || halt->reports[halt->source].snapshot_index < halt->needed_index) return;
    struct raft_wanted wanted = {.node = halt->source, .position = {.index = halt->needed_index}};
    replica->callbacks->snapshot_wanted(replica, &wanted);
}

/* --- whether the command can be skipped ------------------------------------------------------ */

struct obstacle {
    enum halt_wait wait; /* HALT_WAITS_FOR_DECISION: there is none */
    uint32_t node;
};

static enum halt_wait judge_member(const struct replica *replica, const struct member *member) {
    const struct halt *halt = &replica->halt;
    uint64_t index = halt->position.index;
    struct halt_report report = report_of(replica, member);
    if (!is_fresh(replica, &report))
        return INJECTED(replica->config.planted, REPLICA_PLANTED_SKIP_BY_MAJORITY)
                   ? HALT_WAITS_FOR_DECISION
                   : HALT_WAITS_FOR_MEMBER;
    if (report.completed_index >= index) return HALT_MEMBER_COMPLETED;
    const struct skip *promise = &report.promise;
    if (promise->position.index == index && promise->position.hash == halt->position.hash &&
        promise->decided_index == skips_last_decision(&halt->skips, index))
        return HALT_WAITS_FOR_DECISION;
    bool has_stopped = report.kind != HALT_NONE || replica_knows_as_witness(replica, member->id);
    return has_stopped && !report.is_exact ? HALT_MEMBER_IS_UNSURE : HALT_WAITS_FOR_PROMISE;
}

/* Keeps the obstacle that is hardest to remove. */
static void judge_members(const struct replica *replica, const struct members *members,
                          struct obstacle *obstacle) {
    for (uint32_t i = 0; i < members->count; i++) {
        enum halt_wait wait = judge_member(replica, &members->at[i]);
        if (wait > obstacle->wait) *obstacle = (struct obstacle){wait, members->at[i].id};
    }
}

/* Every node that was a member at or after the entry may have applied it. */
static struct obstacle find_obstacle(const struct replica *replica) {
    struct obstacle obstacle = {HALT_WAITS_FOR_DECISION, 0};
    const struct members *judged = NULL;
    uint64_t last = raft_last_index(replica->raft);
    for (uint64_t index = replica->applied_index; index <= last; index++) {
        const struct members *members = raft_members_at(replica->raft, index);
        if (members != judged) judge_members(replica, members, &obstacle);
        judged = members;
        if (index >= raft_members_index(replica->raft)) break;
    }
    return obstacle;
}

static bool has_skipped_too_often(const struct replica *replica) {
    const struct halt *halt = &replica->halt;
    uint32_t count = 0;
    for (uint32_t i = 0; i < halt->skips.count; i++)
        count += halt->skips.at[i].kind == SKIP_AUTOMATIC &&
                 halt->skips.at[i].position.index > halt->marker->written_index;
    return count >= HALT_AUTOMATIC_SKIPS_MAX;
}

struct halt_status replica_halt_status(const struct replica *replica) {
    const struct halt *halt = &replica->halt;
    if (!replica_is_halted(replica)) return (struct halt_status){0};
    struct obstacle obstacle = {HALT_WAITS_FOR_SNAPSHOT, halt->source};
    const struct halt_report *source = &halt->reports[halt->source];
    if (source->cannot_save && source->snapshot_index < halt->needed_index)
        obstacle.wait = HALT_SOURCE_FAILS;
    else if (halt->source == 0 && halt->kind == HALT_DIVERGED)
        obstacle.wait = HALT_NO_SOURCE;
    else if (halt->source == 0)
        obstacle = find_obstacle(replica);
    if (obstacle.wait == HALT_WAITS_FOR_DECISION && has_skipped_too_often(replica))
        obstacle.wait = HALT_TOO_MANY_SKIPS;
    return (struct halt_status){.kind = replica_halt_kind(replica),
                                .position = halt->position,
                                .command = replica_command_name(replica, halt->command),
                                .user = halt->user,
                                .wait = obstacle.wait,
                                .node = obstacle.node};
}

/* --- the leader's decision ------------------------------------------------------------------- */

/* A decision about the entry that is in the log but not committed yet; false: there is none. */
static bool find_open_decision(const struct replica *replica, struct skip *decision) {
    uint64_t last = raft_last_index(replica->raft);
    uint64_t known = replica->halt.scanned_index;
    if (known < replica->applied_index) known = replica->applied_index;
    for (uint64_t index = known + 1; index <= last; index++) {
        struct entry entry;
        if (raft_entry_at(replica->raft, index, &entry) && skip_of_entry(entry.image, decision) &&
            decision->kind != SKIP_STOPPED &&
            decision->position.index == replica->halt.position.index)
            return true;
    }
    return false;
}

static uint64_t propose(struct replica *replica, enum skip_kind kind) {
    struct skip decision = {.position = replica->halt.position,
                            .kind = kind,
                            .decided_index = raft_last_index(replica->raft) + 1};
    struct buffer body = {0};
    skip_write(&decision, &body);
    journal_write_synced(replica->journal, decision.decided_index); /* before the file `skips` */
    uint64_t index = replica_propose(replica, REPLICA_ENTRY_SKIP, buffer_bytes(&body));
    buffer_clear(&body);
    return index;
}

static void skip_if_certain(struct replica *replica) {
    struct skip open;
    if (!replica->leading || replica_is_handing_over(replica)) return;
    bool is_certain = replica_halt_status(replica).wait == HALT_WAITS_FOR_DECISION;
    if (is_certain && !find_open_decision(replica, &open)) (void)propose(replica, SKIP_AUTOMATIC);
}

/* This node cannot reach the entry at which its leader is halted, and may not get a snapshot soon:
 * the usual cause, too little memory, prevents snapshots too. The leader need not wait for that. */
static void promise_ahead(struct replica *replica) {
    const struct halt_report *leader = &replica->halt.reports[replica->known_leader];
    if (!replica->leading && is_fresh(replica, leader) && leader->kind == HALT_PROMISED &&
        leader->promise.position.index == leader->needed_index &&
        leader->needed_index > replica->halt.needed_index &&
        raft_commit_index(replica->raft) >= leader->needed_index &&
        skips_last_decision(&replica->halt.skips, leader->needed_index) ==
            leader->promise.decided_index)
        (void)replica_give_promise(replica, leader->promise.position);
}

void replica_tend_decision(struct replica *replica) {
    struct halt *halt = &replica->halt;
    if (halt->reported_us != 0 && replica->now.now_us - halt->reported_us < REPORT_US) return;
    halt->reported_us = replica->now.now_us;
    halt->source = choose_source(replica);
    promise_ahead(replica);
    const struct members *members = raft_members(replica->raft);
    for (uint32_t i = 0; i < members->count; i++)
        if (members->at[i].id != replica->config.raft.id) send_report(replica, members->at[i].id);
    if (halt->source != 0)
        fetch_snapshot(replica);
    else
        skip_if_certain(replica);
}

/* A member that answers heartbeats may be about to report that it has applied the entry. */
static uint32_t find_unreported_member(const struct replica *replica) {
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica->raft, peers, RAFT_NODES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        bool is_reachable =
            replica->now.now_us - peers[i].last_contact_us < replica->config.raft.election_us;
        if (is_reachable && !peers[i].leaving &&
            !is_fresh(replica, &replica->halt.reports[peers[i].id]))
            return peers[i].id;
    }
    return 0;
}

static enum raft_refusal judge_request(const struct replica *replica, enum skip_kind kind,
                                       uint32_t *node) {
    if (replica_is_handing_over(replica)) return RAFT_REFUSED_HANDING_OVER;
    if (kind == SKIP_RETRY) return RAFT_REFUSED_NONE;
    struct halt_status status = replica_halt_status(replica);
    *node = status.node;
    switch (status.wait) {
    case HALT_WAITS_FOR_SNAPSHOT:
    case HALT_SOURCE_FAILS:
    case HALT_MEMBER_COMPLETED:
        return RAFT_REFUSED_APPLIED;
    case HALT_WAITS_FOR_PROMISE:
    case HALT_WAITS_FOR_MEMBER:
    case HALT_MEMBER_IS_UNSURE:
        if (kind != SKIP_FORCED) return RAFT_REFUSED_MAY_BE_APPLIED;
        *node = find_unreported_member(replica);
        return *node == 0 ? RAFT_REFUSED_NONE : RAFT_REFUSED_UNREPORTED;
    default:
        return RAFT_REFUSED_NONE;
    }
}

/* The request may come again after its answer was lost, or after a change of leader. */
static uint64_t find_earlier_skip(const struct replica *replica, uint64_t index) {
    const struct skips *skips = &replica->halt.skips;
    for (uint32_t i = skips->count; i-- > 0;)
        if (skips->at[i].position.index == index && skip_omits_command(&skips->at[i]))
            return skips->at[i].decided_index;
    return 0;
}

void replica_decide(struct replica *replica, const struct replica_operation *operation,
                    struct replica_answer *answer) {
    const struct halt *halt = &replica->halt;
    enum skip_kind kind = operation->kind == REPLICA_RETRY        ? SKIP_RETRY
                          : operation->kind == REPLICA_SKIP_FORCE ? SKIP_FORCED
                                                                  : SKIP_REQUESTED;
    bool is_halted_there = halt->kind != HALT_NONE && halt->kind != HALT_DIVERGED &&
                           halt->position.index == operation->index;
    struct skip open;
    uint32_t node = 0;
    if (is_halted_there) replica->halt.source = choose_source(replica);
    if (!is_halted_there) {
        answer->index = kind == SKIP_RETRY ? 0 : find_earlier_skip(replica, operation->index);
        if (answer->index == 0) answer->refusal = RAFT_REFUSED_NOT_HALTED;
    } else if (find_open_decision(replica, &open)) {
        if (skip_omits_command(&open) == (kind == SKIP_RETRY))
            answer->refusal = RAFT_REFUSED_DECISION_OPEN;
        else
            answer->index = open.decided_index;
    } else {
        answer->refusal = judge_request(replica, kind, &node);
        answer->index = answer->refusal == RAFT_REFUSED_NONE ? propose(replica, kind) : node;
    }
}

/* --- decisions for peers that catch up ------------------------------------------------------- */

enum error replica_receive_skips(struct replica *replica, struct bytes body) {
    struct skips received = {0};
    enum error error = skips_read(body, replica_halt_key(replica), &received);
    for (uint32_t i = 0; i < received.count; i++)
        if (skip_precedes_entry(&received.at[i])) replica_learn_decision(replica, &received.at[i]);
    skips_clear(&received);
    return error;
}
