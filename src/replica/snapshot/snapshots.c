/* snapshots.c: the life of snapshot.rdb within its node.
 *
 * snapshot_startup.c loads it. A new one is written by the driver under a temporary name. Then its
 * head and its end are read again, it waits until the log is durable as far as it goes (a follower
 * or a leader may apply what its own disk does not have yet), takes its name, and is looked at once
 * more: only then the core hears of it, and the log is cut behind it (SAFETY 8, 13). One that was
 * received (snapshot_receive.c) takes the name in the same way; then this node's state becomes that
 * one, and the log is restarted behind it, if it does not go on there. */
#include <stdio.h>

#include "base/memory.h"
#include "src/replica/snapshot/snapshot_internal.h"

enum { END_SIZE = 1 + SNAPSHOT_CHECK_SIZE, END_MARK = 0xff };

_Static_assert((int)SNAPSHOT_HEAD_SIZE <= (int)SNAPSHOT_LOAD_PIECE, "one room serves both");

static const uint64_t RETRY_AFTER_US = 5 * 1000 * 1000; /* after a failure */

/* --- requests -----------------------------------------------------------------------------------
 */

void snapshots_read(struct snapshots *snapshots, uint32_t slot, const char *name, uint64_t offset,
                    uint64_t size) {
    if (snapshots->rooms[slot] == NULL)
        snapshots->rooms[slot] = memory_allocate(SNAPSHOT_LOAD_PIECE);
    CHECK(size <= SNAPSHOT_LOAD_PIECE);
    struct disk_request request = {
        .call = DISK_READ, .offset = offset, .size = size, .into = snapshots->rooms[slot]};
    snprintf(request.name, sizeof(request.name), "%s", name);
    snapshots_request(snapshots, slot, &request);
}

void snapshots_release_buffers(struct snapshots *snapshots) {
    for (uint32_t i = 0; i < SNAPSHOT_READS; i++) {
        CHECK(!snapshots->requests[i].open);
        memory_release(snapshots->rooms[i]);
        snapshots->rooms[i] = NULL;
    }
}

/* Temporary files go one after the other, while nothing else is asked of the file queue. */
static void remove_leftover(struct snapshots *snapshots) {
    if (snapshots->leftover_count == 0 || snapshots->requests[SLOT_FILE].open) return;
    struct disk_request request = {.call = DISK_REMOVE};
    memcpy(request.name, snapshots->leftovers[--snapshots->leftover_count], DISK_NAME_SIZE);
    snapshots_request(snapshots, SLOT_FILE, &request);
}

void snapshots_add_leftover(struct snapshots *snapshots, const char *name) {
    if (snapshots->leftover_count == SNAPSHOT_LEFTOVERS_MAX) return; /* another start removes it */
    memcpy(snapshots->leftovers[snapshots->leftover_count++], name, DISK_NAME_SIZE);
}

void replica_snapshots_leave(struct replica *replica, const char *name) {
    snapshots_add_leftover(&replica->snapshots, name);
}

void replica_snapshots_reclaim(struct replica *replica, const char *name) {
    struct snapshots *snapshots = &replica->snapshots;
    for (uint32_t i = snapshots->leftover_count; i-- > 0;) {
        if (strcmp(snapshots->leftovers[i], name) != 0) continue;
        memmove(snapshots->leftovers[i], snapshots->leftovers[--snapshots->leftover_count],
                DISK_NAME_SIZE);
    }
}

const struct disk_request *replica_snapshots_request(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    if (snapshots->phase == REPLICA_SNAPSHOT_IDLE || snapshots->phase == REPLICA_SNAPSHOT_WRITING)
        remove_leftover(snapshots);
    if (LIKELY(snapshots->queued_count == 0)) return NULL;
    /* In the order of asking: whoever reads ahead relies on it. */
    struct own_request *first = NULL;
    for (uint32_t slot = 0; slot < OWN_SLOTS; slot++) {
        struct own_request *own = &snapshots->requests[slot];
        if (own->queued && (first == NULL || own->order < first->order)) first = own;
    }
    CHECK(first != NULL);
    first->queued = false;
    snapshots->queued_count--;
    return &first->request;
}

/* --- making -------------------------------------------------------------------------------------
 */

struct snapshot_writer *replica_read_state(struct replica *replica,
                                           const struct snapshot_options *options) {
    struct snapshot_head head = {
        .position = {replica->applied_index, replica->applied_term, replica->applied_hash},
        .digest = replica_digest(replica),
        .node_uuid = {replica->config.node_uuid[0], replica->config.node_uuid[1]},
        .members = *raft_members_at(replica->raft, replica->applied_index),
    };
    memcpy(head.cluster, replica->config.cluster, sizeof(head.cluster));
    origins_copy(&head.origins, &replica->origins);
    replica_list_open_skips(replica, &head.skips);
    struct snapshot_writer *writer = snapshot_writer_create(replica->storages, &head, options);
    snapshot_head_clear(&head);
    return writer;
}

struct snapshot_writer *replica_snapshot_begin(struct replica *replica,
                                               const struct snapshot_options *options,
                                               char name[DISK_NAME_SIZE]) {
    CHECK(replica_snapshot_may_begin(replica));
    struct snapshots *snapshots = &replica->snapshots;
    struct snapshot_writer *writer = replica_read_state(replica, options);
    snapshots->phase = REPLICA_SNAPSHOT_WRITING;
    snapshots->looked_bytes = LOOK_SOON;
    snapshots->next_is_received = false;
    snapshots->next_cost_us = 0;
    snapshots->is_out_of_step = snapshots->asked_for;
    snapshots->asked_for = false;
    snapshots->has_one_reason =
        snapshots->ask_count == 1 && !snapshots->is_wanted && !snapshots->is_unsure;
    snapshots->ask_count = 0;
    snapshots->next = (struct raft_position){replica->applied_index, replica->applied_term,
                                             replica->applied_hash};
    snapshots->next_bytes = snapshots->log_bytes;
    snapshots->next_us = snapshots->log_us;
    snapshot_temporary_name(snapshots->next_name, replica->config.node_uuid, snapshots->next.index);
    replica_snapshots_reclaim(replica, snapshots->next_name);
    memcpy(name, snapshots->next_name, DISK_NAME_SIZE);
    return writer;
}

/* The file, if there is one, is nobody's; the present snapshot stays what it was. But one that has
 * taken the name and could not be looked at again may be any of the two, and is offered to nobody:
 * another one takes its place. */
static void give_up(struct replica *replica, enum error error) {
    struct snapshots *snapshots = &replica->snapshots;
    snapshots_release_buffers(snapshots);
    bool waits = snapshots->is_unsure || !snapshots->next_is_received;
    bool will_not_do = snapshots->is_unsure || snapshots->is_wanted;
    uint64_t wait_us = will_not_do ? SNAPSHOT_RETRY_SOON_US : RETRY_AFTER_US;
    if (waits) snapshots->retry_us = replica->now.now_us + wait_us;
    snapshots->phase = snapshots->is_awaited ? REPLICA_SNAPSHOT_LISTING : REPLICA_SNAPSHOT_IDLE;
    if (snapshots->next_is_received) {
        replica_receiver_fail(replica, error_text(error));
        return;
    }
    snapshots_add_leftover(snapshots, snapshots->next_name);
    snapshots->last_error = error;
    snapshots->failed++;
    disk_space_snapshot_failed(replica);
}

void replica_snapshot_put_off(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    CHECK(snapshots->phase == REPLICA_SNAPSHOT_WRITING);
    snapshots_add_leftover(snapshots, snapshots->next_name);
    snapshots->phase = REPLICA_SNAPSHOT_IDLE;
    snapshots->is_wanted = true;
    snapshots->retry_us = 0;
}

void replica_snapshot_abandon(struct replica *replica) {
    bool is_wanted = replica->snapshots.is_wanted || !replica->snapshots.has_one_reason;
    replica_snapshot_put_off(replica);
    replica->snapshots.is_wanted = is_wanted;
}

/* Head and end: one byte more than there should be shows that nothing follows. */
static void check_file(struct snapshots *snapshots, const char *name) {
    snapshots_read(snapshots, 0, name, 0, SNAPSHOT_HEAD_SIZE);
    snapshots_read(snapshots, 1, name, snapshots->next_size - END_SIZE, END_SIZE + 1);
}

static enum error judge_file(const struct snapshots *snapshots) {
    for (uint32_t slot = 0; slot < SNAPSHOT_READS; slot++) {
        if (snapshots->read_errors[slot] != ERROR_NONE) return snapshots->read_errors[slot];
    }
    bool ends = snapshots->read_sizes[1] == END_SIZE && (uint8_t)snapshots->rooms[1][0] == END_MARK;
    if (!ends) return ERROR_DAMAGED;
    struct snapshot_head head;
    struct bytes bytes = bytes_of(snapshots->rooms[0], snapshots->read_sizes[0]);
    enum error error = snapshot_head_peek(bytes, &head);
    if (error != ERROR_NONE) return error;
    const struct raft_position *wanted = &snapshots->next;
    bool same = head.position.index == wanted->index && head.position.term == wanted->term &&
                head.position.hash == wanted->hash;
    snapshot_head_clear(&head);
    return same ? ERROR_NONE : ERROR_DAMAGED;
}

void replica_snapshot_note_cost(struct replica *replica, uint64_t cost_us) {
    replica->snapshots.next_cost_us = cost_us;
}

void replica_snapshot_written(struct replica *replica, enum error error, uint64_t size,
                              struct replica_moment moment) {
    struct snapshots *snapshots = &replica->snapshots;
    CHECK(snapshots->phase == REPLICA_SNAPSHOT_WRITING);
    if (moment.now_us > replica->now.now_us) replica->now = moment;
    if (error == ERROR_NONE && size <= END_SIZE) error = ERROR_DAMAGED;
    if (error != ERROR_NONE) {
        give_up(replica, error);
        return;
    }
    snapshots->next_size = size;
    snapshots->phase = REPLICA_SNAPSHOT_CHECKING;
    check_file(snapshots, snapshots->next_name);
}

/* The core learns of the present snapshot, as soon as its own log has come as far. */
static void tell_core(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    uint64_t index = snapshots->position.index;
    if (snapshots->is_known || replica->applied_index < index ||
        raft_persisted_index(replica->raft) < index)
        return;
    snapshots->is_known = true;
    snapshots->looked_bytes = LOOK_SOON;
    struct raft_event event = {.type = RAFT_EVENT_SNAPSHOT_DURABLE,
                               .position = snapshots->position};
    replica_raft_step(replica, &event);
}

/* What stands under the name is this node's state to be: the core decides whether it is ahead of
 * what there is (replica_snapshots_install()). */
static void tell_installed(struct replica *replica) {
    struct snapshot_receiver *receiver = replica->receiver;
    if (receiver->phase != REPLICA_RECEIVE_READY || replica->stopping) return;
    if (replica->config.is_witness && replica->applied_index >= receiver->file.position.index) {
        replica_receiver_end(replica, true); /* tell_core() follows. */
        return;
    }
    struct members members = receiver->load.head.members;
    struct raft_event event = {.type = RAFT_EVENT_INSTALLED,
                               .position = receiver->file.position,
                               .term = receiver->term,
                               .members = &members};
    replica_raft_step(replica, &event);
    replica_receiver_end(replica, true);
    replica_note_unfit(replica);
    replica_note_timing(replica); /* Its settings count from now on. */
}

/* What was awaited at start is there: the start goes on as if it had always been. */
static void begin_anew(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    snapshots_release_buffers(snapshots);
    replica_receiver_end(replica, true);
    snapshots->phase = REPLICA_SNAPSHOT_LISTING;
    snapshots->is_awaited = false;
    replica_snapshots_open(replica);
}

/* It has its name: what comes after a restart begins with it. */
static void take_over(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    snapshots->is_unsure = false;
    if (snapshots->is_awaited) {
        begin_anew(replica);
        return;
    }
    snapshots->check = load_u64(snapshots->rooms[1] + 1);
    snapshots_release_buffers(snapshots);
    snapshots->position = snapshots->next;
    snapshots->size = snapshots->next_size;
    snapshots->snapshot_bytes = snapshots->next_bytes;
    snapshots->snapshot_us = snapshots->next_us;
    snapshots->cost_us = snapshots->next_cost_us;
    snapshots->phase = REPLICA_SNAPSHOT_IDLE;
    snapshots->is_known = false;
    disk_space_snapshot_succeeded(replica);
    /* A witness's file may be older than the reason for which one is wanted. */
    if (!replica->config.is_witness) snapshots->is_wanted = snapshots->is_needed = false;
    if (snapshots->next_is_received) {
        tell_installed(replica);
    } else {
        snapshots->last_error = ERROR_NONE;
        snapshots->made++;
    }
    tell_core(replica);
}

static void on_checked(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    enum error error = judge_file(snapshots);
    if (error != ERROR_NONE) {
        give_up(replica, error);
    } else if (snapshots->phase == REPLICA_SNAPSHOT_CONFIRMING) {
        take_over(replica);
    } else {
        snapshots->phase = REPLICA_SNAPSHOT_WAITING;
    }
}

static void on_renamed(struct replica *replica, enum error error) {
    struct snapshots *snapshots = &replica->snapshots;
    if (error != ERROR_NONE) {
        replica_sender_rename_failed(replica);
        give_up(replica, error); /* The name is what it was: raft/types/disk.h. */
        return;
    }
    snapshots->is_unsure = true;
    snapshots->phase = REPLICA_SNAPSHOT_CONFIRMING;
    check_file(snapshots, SNAPSHOT_NAME);
}

/* --- what was received --------------------------------------------------------------------------
 */

struct snapshot_file replica_snapshots_file(const struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    bool is_changing =
        snapshots->phase < REPLICA_SNAPSHOT_IDLE || snapshots->phase >= REPLICA_SNAPSHOT_RENAMING;
    if (is_changing || snapshots->is_unsure) return (struct snapshot_file){0};
    return (struct snapshot_file){
        .position = snapshots->position, .size = snapshots->size, .check = snapshots->check};
}

/* SNAPSHOT_NAME gets another file; from now on nobody can tell which of the two stands there. */
static void rename_next(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    struct disk_request request = {.call = DISK_RENAME, .target = SNAPSHOT_NAME};
    memcpy(request.name, snapshots->next_name, DISK_NAME_SIZE);
    replica_sender_keep_file(replica, request.old);
    snapshots_request(snapshots, SLOT_FILE, &request);
    snapshots->is_damaged = false; /* It is not there any more. */
    snapshots->generation++;
    snapshots->phase = REPLICA_SNAPSHOT_RENAMING;
}

bool replica_snapshots_may_adopt(const struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    enum replica_snapshot_phase at_rest =
        snapshots->is_awaited ? REPLICA_SNAPSHOT_LISTING : REPLICA_SNAPSHOT_IDLE;
    return snapshots->phase == at_rest && !snapshots->requests[SLOT_FILE].open &&
           !snapshots_must_keep_corrupt(replica);
}

/* An estimate. Only a witness can have applied more than a file that it receives. */
static uint64_t applied_bytes_after(const struct replica *replica, uint64_t index) {
    if (replica->applied_index <= index) return 0;
    uint64_t grown = replica->snapshots.log_bytes - replica->snapshots.snapshot_bytes;
    uint64_t bytes = journal_bytes_after(replica->journal, index);
    return bytes < grown ? bytes : grown;
}

void replica_snapshots_adopt(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    struct snapshot_receiver *receiver = replica->receiver;
    CHECK(replica_snapshots_may_adopt(replica) && receiver->phase == REPLICA_RECEIVE_READY);
    /* A witness may be replacing a corrupt file, in a cluster that is idle. */
    uint64_t index_min = snapshots->position.index + !receiver->is_for_compaction;
    if (receiver->is_for_compaction &&
        INJECTED(replica->config.planted_witness, WITNESS_PLANTED_OLDER_FILE))
        index_min = 0;
    if (receiver->file.position.index < index_min) { /* SAFETY 13 */
        replica_receiver_end(replica, false);
        return;
    }
    snapshots->next = receiver->file.position;
    snapshots->next_is_received = snapshots->is_out_of_step = true;
    snapshots->next_size = receiver->file.size;
    snapshots->next_bytes =
        snapshots->log_bytes - applied_bytes_after(replica, snapshots->next.index);
    snapshots->next_us = snapshots->log_us;
    snapshots->load_us = receiver->load_us;
    snapshots->load_bytes = receiver->file.size;
    memcpy(snapshots->next_name, receiver->name, DISK_NAME_SIZE);
    rename_next(replica);
}

void replica_snapshots_install(struct replica *replica) {
    replica->statistics.snapshots_installed++;
    replica_adopt_skips(replica, &replica->receiver->load.head.skips);
    replica_replace_state(replica, applied_state_of_load(&replica->receiver->load));
    replica_halt_note_snapshot(replica);
}

/* --- time ---------------------------------------------------------------------------------------
 */

static void tend_making(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    bool goes_on = snapshots->phase == REPLICA_SNAPSHOT_WAITING &&
                   !snapshots->requests[SLOT_FILE].open &&
                   (replica_sync_through(replica, snapshots->next.index) ||
                    INJECTED(replica->config.planted, REPLICA_PLANTED_SNAPSHOT_AHEAD));
    if (!goes_on) return;
    CHECK(snapshots->next.index >= snapshots->position.index);
    rename_next(replica);
}

void replica_snapshots_tend(struct replica *replica) {
    snapshots_set_corrupt_aside(replica);
    tend_making(replica);
    replica_receiver_tend(replica);
    replica_sender_tend(replica);
    tell_core(replica);
    disk_space_tend(replica);
    snapshots_withhold_foreign_scripts(replica);
    erasure_tend(replica);
    snapshots_compact_log(replica);
}

/* --- completions --------------------------------------------------------------------------------
 */

static void on_read(struct replica *replica, uint32_t slot,
                    const struct disk_completion *completion) {
    struct snapshots *snapshots = &replica->snapshots;
    if (replica->state == REPLICA_DAMAGED) return;
    if (snapshots->phase == REPLICA_SNAPSHOT_LOADING) {
        snapshots_on_loaded(replica, slot, completion);
        return;
    }
    snapshots->read_errors[slot] = completion->error;
    snapshots->read_sizes[slot] = completion->size;
    for (uint32_t other = 0; other < SNAPSHOT_READS; other++) {
        if (snapshots->requests[other].open) return;
    }
    on_checked(replica);
}

void replica_snapshots_completed(struct replica *replica, uint32_t slot,
                                 const struct disk_completion *completion) {
    const struct own_request *own = &replica->snapshots.requests[slot];
    switch (own->request.call) {
    case DISK_READ:
        on_read(replica, slot, completion);
        break;
    case DISK_WRITE:
        replica_receiver_synced(replica, completion->error);
        break;
    case DISK_LIST:
        snapshots_on_listed(replica, completion);
        break;
    case DISK_RENAME:
        if (strcmp(own->request.target, SNAPSHOT_SET_ASIDE) != 0)
            on_renamed(replica, completion->error);
        else if (completion->error != ERROR_NONE)
            snapshots_set_aside_failed(replica);
        break;
    default: /* A leftover that stays is looked for again at the next start. */
        break;
    }
}

/* --- life ---------------------------------------------------------------------------------------
 */

struct replica_snapshot_status replica_snapshot_status(const struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    const struct snapshot_receiver *receiver = replica->receiver;
    return (struct replica_snapshot_status){
        .phase = snapshots->phase,
        .position = snapshots->position,
        .size = snapshots->size,
        .log_bytes =
            replica->config.is_memory_only ? 0 : snapshots->log_bytes - snapshots->snapshot_bytes,
        .loaded = snapshots->fed,
        .load_total = snapshots->phase == REPLICA_SNAPSHOT_LOADING || snapshots->fed > 0
                          ? snapshots->size
                          : 0,
        .made = snapshots->made,
        .failed = snapshots->failed,
        .last_error = snapshots->last_error,
        .asked_for = snapshots->asked_for,
        .receive_phase = receiver->phase,
        .receive_node = receiver->phase == REPLICA_RECEIVE_NOTHING ? 0 : receiver->node,
        .receive_position = receiver->file.size > 0 ? receiver->file.position : receiver->wanted,
        .received = receiver->written,
        .receive_total = receiver->file.size,
        .verified = receiver->read_fed,
        .receives_failed = receiver->failed,
        .receive_problem = receiver->problem,
        .is_sending = replica_sender_is_busy(replica),
        .reloads_failed = replica->reload->failed,
        .reload_problem = replica->reload->problem,
    };
}
