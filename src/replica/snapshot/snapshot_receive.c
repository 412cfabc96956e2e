/* snapshot_receive.c: a snapshot of another node's, because its log does not go on where this
 * node's ends.
 *
 * The receiver pulls: RECEIVE_WINDOW parts at most are asked for or being written, so memory is
 * bounded and a slow way is not flooded; what does not come is asked for again, and whoever of the
 * others has the very same file can go on with it. The parts go to a temporary file. When it is
 * whole and synced, it is read twice. The first pass verifies its checksum. Then the node frees its
 * data (reload.c), and the second pass loads the file and verifies its digests. Only then does the
 * file replace snapshot.rdb (snapshots.c), and the core is informed.
 *
 * A witness makes only the first pass, and takes the file's head instead of its data. If it has
 * scanned the snapshot's entries, it keeps its log and installs nothing.
 *
 * A crash leaves a temporary file, with which a later attempt goes on (snapshot_resume.c), or a
 * snapshot.rdb that is ahead of the log: the log is restarted behind it at the next start. */
#include <stdarg.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/replica/consensus/held_writes.h"
#include "src/replica/snapshot/snapshot_internal.h"
#include "src/replica/snapshot/snapshot_packets.h"
#include "src/replica/snapshot/snapshot_skim.h"
#include "storages/core/keyspace/allowance.h"

enum {
    PATIENCE_ELECTIONS = 4,     /* before a part is asked for again, or after a failure all of it */
    PATIENCE_DOUBLINGS_MAX = 4, /* each time later */
    FILE_SIZE_MIN = 64,         /* smaller ones are no snapshots */
};
static const uint64_t GIVE_UP_AFTER_US = 60ull * 1000 * 1000; /* without any part */
static const uint64_t AWAIT_RETRY_US = 100 * 1000;            /* of the next node, at start */

static uint64_t patience_us(const struct replica *replica, uint32_t tries) {
    if (tries > PATIENCE_DOUBLINGS_MAX) tries = PATIENCE_DOUBLINGS_MAX;
    return replica->config.raft.election_us * PATIENCE_ELECTIONS << tries;
}

/* While parts keep coming, the others are only waiting their turn on a slow link. */
static uint64_t late_us(const struct replica *replica, const struct received_part *part) {
    uint64_t heard_us = replica->receiver->heard_us;
    return (part->asked_us > heard_us ? part->asked_us : heard_us) +
           patience_us(replica, part->tries);
}

static bool parts_are_at_rest(const struct snapshot_receiver *receiver) {
    for (uint32_t i = 0; i < RECEIVE_WINDOW; i++)
        if (receiver->parts[i].state == PART_WRITING) return false;
    return true;
}

/* No disk call of an earlier attempt is under way. */
static bool is_quiet(const struct replica *replica) {
    if (!parts_are_at_rest(replica->receiver)) return false;
    return !replica->snapshots.requests[SLOT_RECEIPTS].open &&
           !replica_receiver_reads_back(replica);
}

/* --- the end of an attempt ----------------------------------------------------------------------
 */

static void drop_load(struct replica *replica) {
    snapshot_skim_destroy(replica->receiver->skim);
    replica->receiver->skim = NULL;
    struct storages *loaded = snapshot_load_end(&replica->receiver->load);
    if (loaded == NULL) return;
    if (replica->state == REPLICA_RUNNING)
        storages_take_garbage(replica->storages, loaded);
    else
        storages_destroy(loaded); /* A node that is starting does not free garbage. */
}

void replica_receiver_end(struct replica *replica, bool keep_file) {
    struct snapshot_receiver *receiver = replica->receiver;
    drop_load(replica);
    for (uint32_t i = 0; i < RECEIVE_WINDOW; i++)
        if (receiver->parts[i].state == PART_ASKED) receiver->parts[i].state = PART_FREE;
    if (!keep_file && receiver->name[0] != '\0') replica_snapshots_leave(replica, receiver->name);
    if (receiver->receipts.name[0] != '\0')
        replica_snapshots_leave(replica, receiver->receipts.name);
    receiver->name[0] = receiver->receipts.name[0] = '\0';
    receiver->file = (struct snapshot_file){0};
    receiver->phase = REPLICA_RECEIVE_NOTHING;
    for (uint32_t i = 0; i < SNAPSHOT_READS; i++) {
        if (replica->snapshots.requests[SLOT_LOAD + i].open) continue;
        memory_release(receiver->rooms[i]);
        receiver->rooms[i] = NULL;
    }
}

void replica_receiver_fail(struct replica *replica, const char *what) {
    struct snapshot_receiver *receiver = replica->receiver;
    snprintf(receiver->problem, sizeof(receiver->problem), "%s", what);
    receiver->failed++;
    receiver->retry_us = replica->now.now_us + patience_us(replica, 0);
    replica_receiver_end(replica, false);
}

void replica_receiver_clear(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    storages_destroy(snapshot_load_end(&receiver->load));
    snapshot_skim_destroy(receiver->skim);
    for (uint32_t i = 0; i < RECEIVE_WINDOW; i++)
        chunk_release(receiver->parts[i].chunk);
    for (uint32_t i = 0; i < SNAPSHOT_READS; i++)
        memory_release(receiver->rooms[i]);
    replica_resume_clear(replica);
}

/* --- asking -------------------------------------------------------------------------------------
 */

static void ask(struct replica *replica, struct received_part *part) {
    struct snapshot_receiver *receiver = replica->receiver;
    bool is_first = receiver->file.size == 0;
    struct snapshot_file file = receiver->file;
    if (is_first) file.position = receiver->wanted;
    struct replica_packet *packet = packet_create(receiver->node, true, PACKET_SNAPSHOT_ASK);
    snapshot_file_put(&packet->head, &file);
    buffer_append_u64(&packet->head, part->offset);
    buffer_append_u32(&packet->head, replica->config.snapshot_part_size);
    replica_send(replica, packet, 0);
    part->state = PART_ASKED;
    part->asked_us = replica->now.now_us;
}

static void ask_for(struct replica *replica, struct received_part *part, uint64_t offset) {
    part->offset = offset;
    part->tries = 0;
    ask(replica, part);
}

void replica_receiver_go_on(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    for (uint32_t i = 0; i < RECEIVE_WINDOW; i++) {
        receiver->next_offset = replica_resume_next(replica, receiver->next_offset);
        if (receiver->next_offset >= receiver->file.size) return;
        if (receiver->parts[i].state != PART_FREE) continue;
        ask_for(replica, &receiver->parts[i], receiver->next_offset);
        receiver->next_offset += replica->config.snapshot_part_size;
    }
}

static void begin(struct replica *replica, const struct raft_wanted *wanted) {
    struct snapshot_receiver *receiver = replica->receiver;
    if (replica->now.now_us < receiver->retry_us || !is_quiet(replica)) return;
    receiver->phase = REPLICA_RECEIVE_FETCHING;
    receiver->is_for_compaction = false;
    receiver->node = wanted->node;
    receiver->term = replica->raft == NULL ? 0 : raft_term(replica->raft);
    receiver->wanted = wanted->position;
    receiver->file = (struct snapshot_file){0};
    receiver->next_offset = receiver->written = 0;
    receiver->read_asked = receiver->read_fed = 0;
    receiver->progress_us = replica->now.now_us;
    ask_for(replica, &receiver->parts[0], 0);
}

/* Another node is asked from now on for what is missing. */
static void turn_to(struct replica *replica, uint32_t node) {
    struct snapshot_receiver *receiver = replica->receiver;
    receiver->node = node;
    receiver->term = raft_term(replica->raft);
    receiver->progress_us = replica->now.now_us;
    for (uint32_t i = 0; i < RECEIVE_WINDOW; i++) {
        receiver->parts[i].tries = 0;
        if (receiver->parts[i].state == PART_ASKED) ask(replica, &receiver->parts[i]);
    }
}

/* What was asked for over an older connection is lost, and was perhaps given long to come. */
void replica_receiver_linked(struct replica *replica, uint32_t node) {
    const struct snapshot_receiver *receiver = replica->receiver;
    if (receiver->phase == REPLICA_RECEIVE_FETCHING && receiver->node == node)
        turn_to(replica, node);
}

void replica_receiver_want(struct replica *replica, const struct raft_wanted *wanted) {
    struct snapshot_receiver *receiver = replica->receiver;
    if (replica->stopping) return;
    receiver->offered_until_us = replica->now.now_us + replica->config.raft.election_us;
    /* The leader retains its log only for a node that reports that it is catching up. */
    if (receiver->phase == REPLICA_RECEIVE_FETCHING && receiver->is_for_compaction)
        replica_receiver_end(replica, false);
    if (receiver->phase == REPLICA_RECEIVE_NOTHING) {
        begin(replica, wanted);
        return;
    }
    if (receiver->phase != REPLICA_RECEIVE_FETCHING || wanted->node == receiver->node) return;
    /* Who was asked may still answer. If not: the new leader may have the same file. */
    uint64_t silent_us = replica->now.now_us - receiver->progress_us;
    if (silent_us >= patience_us(replica, 0)) turn_to(replica, wanted->node);
}

bool replica_receiver_fetch(struct replica *replica, uint32_t node, uint64_t index) {
    struct snapshot_receiver *receiver = replica->receiver;
    CHECK(replica->config.is_witness && receiver->phase == REPLICA_RECEIVE_NOTHING);
    if (INJECTED(replica->config.planted_witness, WITNESS_PLANTED_OLDER_FILE)) index = 1;
    bool is_offered = replica->now.now_us < receiver->offered_until_us;
    if (!is_offered) begin(replica, &(struct raft_wanted){.node = node, .position.index = index});
    receiver->is_for_compaction = receiver->phase != REPLICA_RECEIVE_NOTHING;
    return receiver->is_for_compaction;
}

/* --- what comes ---------------------------------------------------------------------------------
 */

/* What the first part tells: which file will come. False: the part is of no use. */
static bool adopt_file(struct replica *replica, const struct snapshot_file *file) {
    struct snapshot_receiver *receiver = replica->receiver;
    bool will_do = file->size >= FILE_SIZE_MIN && file->size < 1ull << 62 &&
                   file->position.index >= receiver->wanted.index;
    if (!will_do) return false;
    receiver->file = *file;
    receiver->next_offset = replica->config.snapshot_part_size;
    snapshot_received_name(receiver->name, file->position.index, file->check);
    if (!replica_resume_begin(replica)) return true;
    receiver->next_offset = 0; /* The part that told is asked for again, if it is not there. */
    receiver->parts[0].state = PART_FREE;
    return false;
}

static struct received_part *part_at(struct snapshot_receiver *receiver, uint64_t offset) {
    for (uint32_t i = 0; i < RECEIVE_WINDOW; i++) {
        struct received_part *part = &receiver->parts[i];
        if (part->state == PART_ASKED && part->offset == offset) return part;
    }
    return NULL;
}

/* Each MiB. A sync of the log would otherwise wait while the whole file is flushed. */
enum { PARTS_PER_SYNC = 4 };

static void write_part(struct replica *replica, struct received_part *part, struct bytes bytes,
                       struct chunk *chunk) {
    struct snapshot_receiver *receiver = replica->receiver;
    uint32_t at = (uint32_t)(part - receiver->parts);
    part->state = PART_WRITING;
    part->check = snapshot_part_check(&receiver->file, part->offset, bytes);
    part->chunk = chunk_hold(chunk);
    part->span = bytes;
    uint64_t ordinal = part->offset / replica->config.snapshot_part_size + 1;
    struct disk_request request = {.call = DISK_WRITE,
                                   .sync = ordinal % PARTS_PER_SYNC == 0,
                                   .offset = part->offset,
                                   .spans = &part->span,
                                   .span_count = 1};
    memcpy(request.name, receiver->name, sizeof(request.name));
    replica_own_request(replica, SLOT_PARTS + at, &request);
}

/* A link keeps the order: what was asked for before a part that came, and has not come, is lost. It
 * may have been given long to come, while nothing did. Only a part that was asked for once tells
 * that: another may be the answer to an earlier question, on a slow way. */
static void ask_for_lost(struct replica *replica, uint64_t before_us) {
    struct snapshot_receiver *receiver = replica->receiver;
    for (uint32_t i = 0; i < RECEIVE_WINDOW; i++) {
        struct received_part *part = &receiver->parts[i];
        if (part->state == PART_ASKED && part->asked_us < before_us)
            ask_for(replica, part, part->offset);
    }
}

enum error replica_receive_part(struct replica *replica, uint32_t from, struct bytes body,
                                struct chunk *chunk) {
    struct snapshot_receiver *receiver = replica->receiver;
    struct snapshot_file file;
    if (body.size <= SNAPSHOT_PART_HEAD_SIZE) return ERROR_MALFORMED;
    snapshot_file_take(body.data, &file);
    uint64_t offset = load_u64(body.data + SNAPSHOT_FILE_SIZE);
    struct bytes bytes = bytes_slice(body, SNAPSHOT_PART_HEAD_SIZE, SIZE_MAX);
    uint64_t check = load_u64(body.data + SNAPSHOT_FILE_SIZE + 8);
    if (check != snapshot_part_check(&file, offset, bytes)) return ERROR_CHECKSUM;
    uint32_t size_max = replica->config.snapshot_part_size;
    if (bytes.size != snapshot_part_size(&file, offset, size_max)) return ERROR_MALFORMED;

    /* It may be old, or come twice. */
    bool is_awaited = receiver->phase == REPLICA_RECEIVE_FETCHING && from == receiver->node;
    if (is_awaited) receiver->heard_us = replica->now.now_us;
    struct received_part *part = is_awaited ? part_at(receiver, offset) : NULL;
    if (part == NULL || replica->stopping) return ERROR_NONE;
    if (receiver->file.size == 0 && !adopt_file(replica, &file)) return ERROR_NONE;
    if (!snapshot_file_equal(&file, &receiver->file)) return ERROR_NONE;
    receiver->progress_us = replica->now.now_us;
    replica->statistics.snapshot_parts_received++;
    write_part(replica, part, bytes, chunk);
    if (part->tries == 0) ask_for_lost(replica, part->asked_us);
    replica_receiver_go_on(replica);
    return ERROR_NONE;
}

enum error replica_receive_gone(struct replica *replica, uint32_t from, struct bytes body) {
    struct snapshot_receiver *receiver = replica->receiver;
    struct snapshot_file file;
    if (body.size != SNAPSHOT_FILE_SIZE) return ERROR_MALFORMED;
    snapshot_file_take(body.data, &file);
    if (receiver->phase != REPLICA_RECEIVE_FETCHING || from != receiver->node) return ERROR_NONE;
    bool is_meant =
        receiver->file.size == 0 ? file.size == 0 : snapshot_file_equal(&file, &receiver->file);
    /* The leader goes on telling which one it has now. */
    if (is_meant) replica_receiver_end(replica, false);
    return ERROR_NONE;
}

static bool all_is_written(const struct snapshot_receiver *receiver) {
    for (uint32_t i = 0; i < RECEIVE_WINDOW; i++)
        if (receiver->parts[i].state != PART_FREE) return false;
    return receiver->file.size > 0 && receiver->next_offset >= receiver->file.size;
}

void replica_receiver_written(struct replica *replica, uint32_t slot,
                              const struct disk_completion *completion) {
    struct snapshot_receiver *receiver = replica->receiver;
    struct received_part *part = &receiver->parts[slot - SLOT_PARTS];
    CHECK(part->state == PART_WRITING);
    chunk_release(part->chunk);
    part->chunk = NULL;
    part->state = PART_FREE;
    /* After a failed sync, a later one may succeed although the data is lost. */
    if (completion->error != ERROR_NONE) replica_resume_drop(replica);
    if (receiver->phase != REPLICA_RECEIVE_FETCHING) return; /* given up meanwhile */
    if (completion->error != ERROR_NONE) {
        replica_receiver_fail(replica, error_text(completion->error));
        return;
    }
    receiver->written += part->span.size;
    replica_resume_note(replica, part->offset, part->check);
    replica_receiver_go_on(replica);
}

/* --- verifying ----------------------------------------------------------------------------------
 */

void replica_receiver_read_back(struct replica *replica, uint32_t at, const char *name,
                                uint64_t offset, uint64_t size) {
    struct snapshot_receiver *receiver = replica->receiver;
    uint64_t room = replica->config.snapshot_part_size; /* a pause of some milliseconds */
    CHECK(size <= room);
    if (receiver->rooms[at] == NULL) receiver->rooms[at] = memory_allocate(room);
    struct disk_request request = {
        .call = DISK_READ, .offset = offset, .size = size, .into = receiver->rooms[at]};
    memcpy(request.name, name, sizeof(request.name));
    replica_own_request(replica, SLOT_LOAD + at, &request);
}

bool replica_receiver_reads_back(const struct replica *replica) {
    for (uint32_t i = 0; i < SNAPSHOT_READS; i++)
        if (replica->snapshots.requests[SLOT_LOAD + i].open) return true;
    return false;
}

static void ask_next_piece(struct replica *replica, uint32_t at) {
    struct snapshot_receiver *receiver = replica->receiver;
    uint64_t offset = receiver->read_asked;
    if (offset >= receiver->file.size) return;
    uint64_t size = snapshot_part_size(&receiver->file, offset, replica->config.snapshot_part_size);
    receiver->read_asked += size;
    replica_receiver_read_back(replica, at, receiver->name, offset, size);
}

static void begin_pass(struct replica *replica, enum replica_receive_phase phase) {
    struct snapshot_receiver *receiver = replica->receiver;
    receiver->phase = phase;
    receiver->read_asked = receiver->read_fed = receiver->load_us = 0;
    for (uint32_t i = 0; i < SNAPSHOT_READS; i++)
        ask_next_piece(replica, i);
}

void replica_receiver_synced(struct replica *replica, enum error error) {
    struct snapshot_receiver *receiver = replica->receiver;
    if (receiver->phase != REPLICA_RECEIVE_SYNCING) return;
    if (error != ERROR_NONE) {
        replica_receiver_fail(replica, error_text(error));
        return;
    }
    receiver->skim = snapshot_skim_create(receiver->file.size);
    begin_pass(replica, REPLICA_RECEIVE_CHECKING);
}

static const char *check_position(const struct snapshot_receiver *receiver) {
    const struct raft_position *is = &receiver->load.head.position,
                               *told = &receiver->file.position;
    bool same = is->index == told->index && is->term == told->term && is->hash == told->hash;
    return same ? NULL : "it is not the snapshot that the sender announced";
}

/* What a witness does instead of the second pass. NULL, or what is wrong. */
static const char *take_head(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    struct snapshot_head head;
    enum error error = snapshot_skim_head(receiver->skim, &head);
    if (error != ERROR_NONE) return error_text(error);
    snapshot_load_from_head(&receiver->load, &head, replica->config.hash_seed);
    if (memcmp(head.cluster, replica->config.cluster, sizeof(head.cluster)) != 0)
        return "it belongs to another cluster";
    return check_position(receiver);
}

/* The first pass. NULL, or what is wrong. */
static const char *check_piece(struct replica *replica, struct bytes piece) {
    struct snapshot_receiver *receiver = replica->receiver;
    snapshot_skim_feed(receiver->skim, piece);
    if (receiver->read_fed + piece.size < receiver->file.size) return NULL;
    if (!snapshot_skim_is_intact(receiver->skim)) return "its checksum does not match";
    return replica->config.is_witness ? take_head(replica) : NULL;
}

/* The second pass. NULL, or what is wrong. */
static const char *load_piece(struct replica *replica, struct bytes piece) {
    struct snapshot_receiver *receiver = replica->receiver;
    held_writes_begin_work(replica, piece.size);
    const char *wrong = snapshot_load_feed(&receiver->load, piece);
    held_writes_end_work(replica);
    return wrong != NULL || !receiver->load.has_head ? wrong : check_position(receiver);
}

void replica_receiver_read(struct replica *replica, uint32_t slot,
                           const struct disk_completion *completion) {
    struct snapshot_receiver *receiver = replica->receiver;
    if (receiver->phase == REPLICA_RECEIVE_RESUMING)
        replica_resume_read(replica, slot - SLOT_LOAD, completion);
    bool checks = receiver->phase == REPLICA_RECEIVE_CHECKING;
    if (!checks && receiver->phase != REPLICA_RECEIVE_LOADING) return;
    const char *wrong = completion->error != ERROR_NONE ? error_text(completion->error) : NULL;
    if (wrong == NULL && completion->size != replica->snapshots.requests[slot].request.size)
        wrong = "its file is truncated";
    uint32_t at = slot - SLOT_LOAD;
    struct bytes piece = bytes_of(receiver->rooms[at], completion->size);
    uint64_t began_us = replica_work_clock_us(replica);
    if (wrong == NULL) wrong = checks ? check_piece(replica, piece) : load_piece(replica, piece);
    receiver->load_us += replica_work_clock_us(replica) - began_us;
    if (wrong != NULL) {
        replica_receiver_fail(replica, wrong);
        return;
    }
    receiver->read_fed += piece.size;
    if (receiver->read_fed < receiver->file.size) {
        ask_next_piece(replica, at);
    } else if (checks && !replica->config.is_witness) {
        receiver->phase = REPLICA_RECEIVE_UNLOADING;
    } else {
        receiver->phase = REPLICA_RECEIVE_READY;
        replica->statistics.snapshots_received++;
    }
}

/* --- time ---------------------------------------------------------------------------------------
 */

static void sync_file(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    struct disk_request request = {.call = DISK_WRITE, .sync = true, .offset = receiver->file.size};
    memcpy(request.name, receiver->name, sizeof(request.name));
    receiver->phase = REPLICA_RECEIVE_SYNCING;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_INSTALL_UNSYNCED) ||
        (receiver->is_for_compaction &&
         INJECTED(replica->config.planted_witness, WITNESS_PLANTED_UNSYNCED)))
        replica_receiver_synced(replica, ERROR_NONE);
    else
        replica_own_request(replica, SLOT_FILE, &request);
}

static void ask_again(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    for (uint32_t i = 0; i < RECEIVE_WINDOW; i++) {
        struct received_part *part = &receiver->parts[i];
        if (part->state != PART_ASKED || replica->now.now_us < late_us(replica, part)) continue;
        part->tries++;
        ask(replica, part);
    }
}

static bool has_applied(const struct replica *replica, uint64_t index) {
    return replica->applied_index >= index &&
           !INJECTED(replica->config.raft.planted, RAFT_PLANTED_INSTALL_GOES_BACK);
}

static void tend_fetch(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    bool is_silent = replica->now.now_us - receiver->progress_us >= GIVE_UP_AFTER_US;
    /* The log has come all the same. */
    bool has_come = !receiver->is_for_compaction && has_applied(replica, receiver->wanted.index);
    if (is_silent && !has_come) replica_resume_set_aside(replica);
    if (has_come || is_silent || replica->is_removed) {
        replica_receiver_end(replica, false);
        return;
    }
    ask_again(replica);
    if (all_is_written(receiver) && !replica->snapshots.requests[SLOT_FILE].open)
        sync_file(replica);
}

/* The load begins when the old data is freed. A node that waits for its first state has none. */
static void tend_unloading(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    if (!replica->snapshots.is_awaited) {
        if (replica->leading || has_applied(replica, receiver->file.position.index)) {
            replica_receiver_end(replica, false);
            return;
        }
        if (!replica_snapshots_may_adopt(replica) || !replica_may_unload(replica)) return;
        replica_unload(replica);
        if (storages_free_some(replica->storages, 0)) return;
        /* The install discards a log that lacks the snapshot's last entry. */
        const struct raft_position *end = &receiver->file.position;
        if (raft_term_at(replica->raft, end->index) != end->term) replica_unload_entries(replica);
    }
    snapshot_load_begin(&receiver->load, receiver->file.size, replica->config.hash_seed,
                        replica->config.cluster);
    storages_meter(receiver->load.storages)->watch = storages_meter(replica->storages)->watch;
    begin_pass(replica, REPLICA_RECEIVE_LOADING);
}

/* A witness keeps its log if that leads up to the file, so the log must be durable that far
 * (SAFETY 8). Otherwise it installs the file, which a leader cannot do. */
static bool witness_may_adopt(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    const struct raft_position *end = &receiver->file.position;
    if (replica->snapshots.is_awaited) return true;
    if (replica->applied_index < end->index) {
        bool expects_log = receiver->is_for_compaction &&
                           replica->now.now_us - receiver->progress_us < patience_us(replica, 0);
        return !expects_log && raft_role(replica->raft) != RAFT_LEADER;
    }
    if (end->index >= raft_base_index(replica->raft) &&
        raft_term_at(replica->raft, end->index) != end->term) {
        replica_receiver_fail(replica, "it does not match this node's Raft log");
        return false;
    }
    return replica_sync_through(replica, end->index);
}

void replica_receiver_tend(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    if (replica->stopping) return;
    /* Until the leader has learned of an install, it goes on offering its newest snapshot. */
    if (replica->raft != NULL && UNLIKELY(raft_is_restarting(replica->raft)))
        receiver->retry_us = replica->now.now_us + replica->config.raft.election_us;
    if (receiver->phase == REPLICA_RECEIVE_FETCHING) tend_fetch(replica);
    if (receiver->phase == REPLICA_RECEIVE_UNLOADING) tend_unloading(replica);
    replica_resume_tend(replica);
    if (receiver->phase != REPLICA_RECEIVE_READY || !replica_snapshots_may_adopt(replica)) return;
    if (!replica->config.is_witness || witness_may_adopt(replica)) replica_snapshots_adopt(replica);
}

/* Another founder than this node and the one that was asked last, and one that can be asked. */
static uint32_t next_founder(const struct replica *replica) {
    const struct members *founders = replica->config.raft.members;
    uint32_t first = 0;
    for (uint32_t i = 0; founders != NULL && i < founders->count; i++) {
        uint32_t id = founders->at[i].id;
        if (id == replica->config.raft.id || !replica->link_up[id]) continue;
        if (id > replica->receiver->node) return id;
        if (first == 0) first = id;
    }
    return first;
}

void replica_receiver_await(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    uint64_t silent_us = replica->now.now_us - receiver->progress_us;
    bool is_in_vain = receiver->phase == REPLICA_RECEIVE_FETCHING && receiver->file.size == 0 &&
                      silent_us >= patience_us(replica, 0);
    if (is_in_vain) replica_receiver_end(replica, false);
    replica_receiver_tend(replica);
    replica_sender_tend(replica); /* Others are told that there is nothing here. */
    struct raft_wanted wanted = {.node = next_founder(replica), .position = {.index = 1}};
    if (receiver->phase != REPLICA_RECEIVE_NOTHING || wanted.node == 0) return;
    begin(replica, &wanted);
    if (receiver->phase != REPLICA_RECEIVE_NOTHING)
        receiver->retry_us = replica->now.now_us + AWAIT_RETRY_US;
}

uint64_t replica_receiver_deadline_us(const struct replica *replica) {
    const struct snapshot_receiver *receiver = replica->receiver;
    if (receiver->phase != REPLICA_RECEIVE_FETCHING) return UINT64_MAX;
    uint64_t first = receiver->progress_us + GIVE_UP_AFTER_US;
    for (uint32_t i = 0; i < RECEIVE_WINDOW; i++) {
        const struct received_part *part = &receiver->parts[i];
        if (part->state != PART_ASKED) continue;
        uint64_t at_us = late_us(replica, part);
        if (at_us < first) first = at_us;
    }
    return first;
}
