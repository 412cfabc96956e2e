/* cut_member.c: what every data node does for a cut. It answers the coordinator, and has its driver
 * write a file at the mark. The leader also logs the requests. See cuts_internal.h. */
#include "base/hash.h"
#include "base/memory.h"
#include "src/replica/shards/cuts_internal.h"
#include "storages/shards/cluster_flush.h"

static struct cuts *present_cuts(const struct replica *replica) {
    return replica->shard_links == NULL ? NULL : replica->shard_links->cuts;
}

struct cuts *cuts_of(struct replica *replica) {
    struct shard_links *links = shards_links(replica);
    if (links->cuts == NULL) links->cuts = memory_allocate_zeroed(sizeof(*links->cuts));
    return links->cuts;
}

void cuts_destroy(struct cuts *cuts) {
    if (cuts == NULL) return;
    cut_coordinator_destroy(cuts->coordinator);
    memory_release(cuts);
}

uint64_t cuts_hash_shards(const struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    uint64_t sum = 0;
    for (uint32_t i = 0; state != NULL && i < state->record_count; i++)
        if (shard_state_is_listed(state, (uint8_t)i))
            sum += hash_bytes(bytes_of(&state->records[i].id, sizeof(struct shard_id)), 0);
    return sum;
}

/* --- the file --------------------------------------------------------------------------------- */

bool replica_cut_wants_report(const struct replica *replica) {
    return present_cuts(replica) != NULL;
}

void replica_cut_report(struct replica *replica, struct cut_driver_report report) {
    struct cuts *cuts = cuts_of(replica);
    cuts->has_report = true;
    cuts->report = report;
}

bool replica_cut_file_is_due(const struct replica *replica) {
    const struct cuts *cuts = present_cuts(replica);
    return cuts != NULL && cuts->file.state == CUT_FILE_DUE &&
           cuts->file.index == replica->applied_index;
}

void replica_cut_file_begun(struct replica *replica) {
    CHECK(replica_cut_file_is_due(replica));
    cuts_of(replica)->file.state = CUT_FILE_WRITING;
}

void replica_cut_file_ended(struct replica *replica, const char *problem) {
    struct cut_file *file = &cuts_of(replica)->file;
    file->state = problem == NULL ? CUT_FILE_SAVED : CUT_FILE_FAILED;
    shard_reason_copy(file->problem, bytes_of_text(problem == NULL ? "" : problem));
}

/* A node that replays its log writes no file. Neither does one that still writes the last. */
void cuts_note_entry(struct replica *replica) {
    const struct cut_mark *mark = &storages_cuts(replica->storages)->mark;
    if (mark->index != replica->applied_index || !mark->has_files) return;
    if (replica->state != REPLICA_RUNNING || replica->config.shards.list_members == NULL) return;
    struct cut_file *file = &cuts_of(replica)->file;
    if (file->state == CUT_FILE_WRITING) return;
    *file = (struct cut_file){
        .id = mark->id, .state = CUT_FILE_DUE, .index = mark->index, .due_us = replica->now.now_us};
}

/* --- the leader's entries --------------------------------------------------------------------- */

static void propose(struct replica *replica, const struct cut_entry *entry) {
    struct cuts *cuts = cuts_of(replica);
    bool is_in_flight = cuts->proposed_index > replica->applied_index &&
                        cuts->proposed_term == raft_term(replica->raft) &&
                        cuts->proposed.action == entry->action &&
                        cut_id_equal(cuts->proposed.id, entry->id);
    if (is_in_flight) return;
    struct buffer body = {0};
    wire_put_u8(&body, SHARD_ENTRY_CUT);
    cut_entry_write(entry, &body);
    cuts->proposed = *entry;
    cuts->proposed_term = raft_term(replica->raft);
    cuts->proposed_index = shards_propose_buffer(replica, &body);
}

static void log_request(struct replica *replica, const struct cut_entry *request) {
    if (!shards_are_led(replica)) return;
    const struct cut_state *state = storages_cuts(replica->storages);
    bool is_late_mark = INJECTED(replica->config.shards.planted, SHARD_PLANTED_MARK_AFTER_HOLD) &&
                        request->action == CUT_MARK && request->id.number > state->mark.id.number;
    if (cut_entry_is_valid(state, request) || is_late_mark) propose(replica, request);
}

/* --- TAKE ------------------------------------------------------------------------------------- */

/* A source of protocol 24 omits its mark until it knows the target's status. */
struct cut_id cuts_read_mark(struct wire *wire) {
    return wire->rest.size == 0 ? (struct cut_id){.number = UINT64_MAX} : cut_id_take(wire);
}

/* Slots that a source gave after its mark are in its file, so they must not be in this shard's. If
 * its mark is of another cut that is not older, or is unknown, that may be so. */
bool cuts_allow_take(struct replica *replica, struct cut_id source_mark) {
    const struct cut_state *state = storages_cuts(replica->storages);
    if (!cut_is_holding(state) || source_mark.number < state->hold.id.number) return true;
    if (INJECTED(replica->config.shards.planted, SHARD_PLANTED_TAKE_BEFORE_MARK)) return true;
    bool is_marked = cut_id_equal(source_mark, state->hold.id);
    propose(replica, &(struct cut_entry){.action = is_marked ? CUT_MARK : CUT_RELEASE,
                                         .id = state->hold.id,
                                         .has_files = state->hold.has_files});
    return false;
}

/* --- answers ---------------------------------------------------------------------------------- */

static enum cut_phase phase_of(const struct replica *replica, const struct cut_entry *request) {
    const struct cut_state *state = storages_cuts(replica->storages);
    const struct shard_state *shards = storages_shards(replica->storages);
    const struct complete_cut *last = request->has_files ? &state->backup : &state->restore_point;
    if (request->action == CUT_PROBE) return cut_is_holding(state) ? CUT_PREVENTED : CUT_UNSEEN;
    if (request->action == CUT_COMPLETE && last->id.number >= request->id.number)
        return CUT_COMPLETED;
    if (cut_id_equal(state->mark.id, request->id)) return CUT_MARKED;
    if (cut_id_equal(state->hold.id, request->id)) {
        bool is_giving = shards != NULL && shards->step.phase == STEP_GIVEN &&
                         !INJECTED(replica->config.shards.planted, SHARD_PLANTED_HELD_WHILE_GIVING);
        bool is_flushing = shards != NULL && cluster_flush_is_in_progress(shards);
        return is_giving || is_flushing ? CUT_GIVING : CUT_HELD;
    }
    if (request->id.number <= state->number) return CUT_OVER;
    return cut_is_holding(state) ? CUT_PREVENTED : CUT_UNSEEN;
}

struct copy {
    enum cut_copy state;
    const char *problem;
};

static struct copy copy_of(const struct replica *replica, const struct cut_entry *request) {
    const struct cuts *cuts = present_cuts(replica);
    const struct cut_file *file = &cuts->file;
    bool is_marked = storages_cuts(replica->storages)->number >= request->id.number &&
                     request->action != CUT_PROBE && request->action != CUT_HOLD &&
                     !cut_id_equal(storages_cuts(replica->storages)->hold.id, request->id);
    bool has_begun = file->state != CUT_FILE_NONE && cut_id_equal(file->id, request->id);
    if (!has_begun && restore_has_deleted(storages_restore_state(replica->storages)))
        return (struct copy){COPY_FAILED, "has no data until hamok restore FILE has finished"};
    if (!request->has_files)
        return cuts->report.has_history ? (struct copy){COPY_READY, ""}
                                        : (struct copy){COPY_FAILED, "has raft-history off"};
    if (has_begun && file->state == CUT_FILE_SAVED) return (struct copy){COPY_READY, ""};
    if (has_begun && file->state == CUT_FILE_FAILED)
        return (struct copy){COPY_FAILED, file->problem};
    if (replica_outage(replica) == OUTAGE_OWN_DISK)
        return (struct copy){COPY_FAILED, "has a disk that is stalled or full"};
    if (has_begun) return (struct copy){COPY_BUSY, ""};
    if (replica_disk_is_full(replica)) return (struct copy){COPY_FAILED, "has a full disk"};
    if (is_marked) return (struct copy){COPY_FAILED, "was busy or loading at the mark"};
    bool is_busy = cuts->report.is_busy || file->state == CUT_FILE_WRITING;
    return (struct copy){is_busy || request->action != CUT_PROBE ? COPY_BUSY : COPY_READY, ""};
}

/* Never 0. */
static uint32_t summary_of(const struct replica *replica, const struct cut_entry *request) {
    return 1u << 16 | (uint32_t)phase_of(replica, request) << 8 | copy_of(replica, request).state;
}

static void answer(struct replica *replica, const struct cut_asker *asker) {
    const struct cut_state *state = storages_cuts(replica->storages);
    struct cuts *cuts = cuts_of(replica);
    struct copy copy = copy_of(replica, &asker->request);
    struct cut_answer sent = {.id = asker->request.id,
                              .leads = shards_are_led(replica),
                              .is_full = replica_disk_is_full(replica),
                              .level = storages_level(replica->storages),
                              .number = state->number,
                              .shards_hash = cuts_hash_shards(replica),
                              .phase = (uint8_t)phase_of(replica, &asker->request),
                              .copy = (uint8_t)copy.state,
                              .progress = cuts->report.progress,
                              .problem = bytes_of_text(copy.problem)};
    memcpy(sent.node, replica->config.node_uuid, sizeof(sent.node));
    if (sent.phase == CUT_MARKED) {
        sent.index = state->mark.index;
        sent.held_ms = state->held_ms;
        sent.wall_ms = state->mark.wall_ms;
        sent.slots = buffer_bytes(&state->mark.slots);
    }
    if (!asker->is_local)
        cut_answer_write(
            &sent, shards_send_to(replica, &asker->address, &asker->shard, MESSAGE_CUT_ANSWER));
    else if (cuts->coordinator != NULL)
        cut_coordinator_receive(replica, &asker->shard, &sent);
}

static bool is_answer_due(const struct replica *replica, const struct cut_asker *asker) {
    return replica->now.now_us < asker->until_us && present_cuts(replica)->has_report &&
           asker->answered != summary_of(replica, &asker->request);
}

/* --- requests --------------------------------------------------------------------------------- */

void cuts_receive_request(struct replica *replica, const struct cut_asker *asker) {
    log_request(replica, &asker->request);
    if (asker->request.action == CUT_RELEASE) return;
    struct cut_asker *askers = cuts_of(replica)->askers, *place = askers;
    for (struct cut_asker *each = askers; each < askers + CUT_ASKERS_MAX; each++) {
        bool is_same = each->is_local == asker->is_local &&
                       shard_address_equal(&each->address, &asker->address);
        if (is_same || each->until_us < place->until_us) place = each;
        if (is_same) break;
    }
    *place = *asker;
    place->until_us = replica->now.now_us + replica->config.shards.step_timeout_us;
    place->answered = 0;
}

static bool is_from_cluster(const struct replica *replica, const struct shard_envelope *envelope) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_id own = shards_own_id(replica);
    if (state == NULL) return shard_id_equal(&envelope->from, &own);
    uint8_t sender = shard_state_find(state, &envelope->from);
    return shard_id_equal(&envelope->cluster, &state->cluster) && sender != SHARD_NOBODY &&
           state->records[sender].standing != STANDING_LOST;
}

bool cuts_receive(struct replica *replica, const struct shard_envelope *envelope) {
    struct cut_asker asker = {.address = envelope->reply_to, .shard = envelope->from};
    struct cut_answer got;
    bool is_request = envelope->kind == MESSAGE_CUT;
    if (is_request ? !cut_entry_read(envelope->body, &asker.request)
                   : !cut_answer_read(envelope->body, &got))
        return false;
    if (!is_from_cluster(replica, envelope)) return true;
    if (is_request)
        cuts_receive_request(replica, &asker);
    else if (cuts_of(replica)->coordinator != NULL)
        cut_coordinator_receive(replica, &envelope->from, &got);
    return true;
}

/* --- the turn --------------------------------------------------------------------------------- */

/* A driver that suspends snapshots must not stop the apply with them. */
static void give_up_due_file(struct replica *replica, const struct cut_file *file) {
    if (file->state != CUT_FILE_DUE) return;
    if (file->index != replica->applied_index ||
        replica->now.now_us - file->due_us >= replica->config.shards.step_timeout_us / 4)
        replica_cut_file_ended(replica, "could not begin a snapshot at the mark");
}

void cuts_tend(struct replica *replica) {
    struct cuts *cuts = present_cuts(replica);
    if (cuts == NULL) return;
    give_up_due_file(replica, &cuts->file);
    if (cuts->coordinator != NULL) cut_coordinator_tend(replica);
    for (struct cut_asker *asker = cuts->askers; asker < cuts->askers + CUT_ASKERS_MAX; asker++) {
        if (!is_answer_due(replica, asker)) continue;
        asker->answered = summary_of(replica, &asker->request);
        answer(replica, asker);
    }
}

uint64_t cuts_deadline_us(const struct replica *replica) {
    const struct cuts *cuts = present_cuts(replica);
    if (cuts == NULL) return UINT64_MAX;
    for (uint32_t i = 0; i < CUT_ASKERS_MAX; i++)
        if (is_answer_due(replica, &cuts->askers[i])) return 0;
    return cuts->coordinator == NULL ? UINT64_MAX : cut_coordinator_deadline_us(cuts->coordinator);
}
