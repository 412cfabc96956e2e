/* pending.c: a session's reply queue, which keeps replies in the order of the requests.
 *
 * From top to bottom: an entry is pushed, waits until it is first, runs, and is popped. A write
 * waits for the apply. The entries behind it are reads, node-local commands and finished replies,
 * whose bytes are stored in session->waiting. If the queue is empty, a reply goes straight to the
 * output. */
#include "base/memory.h"
#include "src/replica/session/node_checks.h"
#include "src/replica/session/output.h"
#include "src/replica/session/prefetch.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/session/speculation.h"
#include "src/replica/state/request_record.h"
#include "src/replica/state/task.h"

/* Consumed bytes at the front of session->waiting are removed only above this size. */
enum { CONSUMED_KEPT_BYTES = 64 << 10 };

static void pop(struct replica *replica, struct session *session, size_t reply_bytes);

/* The queue is a ring whose capacity is a power of two. */
static struct pending *entry_at(struct session *session, uint32_t at) {
    return &session->pending[(session->pending_first + at) & (session->pending_capacity - 1)];
}

static struct pending *first_entry(struct session *session) {
    CHECK(session->pending_count > 0);
    return entry_at(session, 0);
}

static struct pending *last_entry(struct session *session) {
    CHECK(session->pending_count > 0);
    return entry_at(session, session->pending_count - 1);
}

/* --- push ------------------------------------------------------------------------------------- */

static void grow(struct session *session) {
    uint32_t capacity = session->pending_capacity == 0 ? 16 : session->pending_capacity * 2;
    struct pending *grown = memory_allocate(capacity * sizeof(struct pending));
    for (uint32_t i = 0; i < session->pending_count; i++)
        grown[i] = *entry_at(session, i);
    memory_release(session->pending);
    session->pending = grown;
    session->pending_capacity = capacity;
    session->pending_first = 0;
}

struct pending *session_push(struct replica *replica, struct session *session,
                             enum pending_kind kind, bool silent) {
    if (session->pending_count == session->pending_capacity) grow(session);
    struct pending *pending = entry_at(session, session->pending_count++);
    *pending =
        (struct pending){.kind = (uint8_t)kind, .silent = silent, .since_us = replica->now.now_us};
    return pending;
}

void session_push_write(struct replica *replica, struct session *session,
                        const struct request *request) {
    struct pending *pending = session_push(replica, session, PENDING_WRITE, request->silent);
    pending->name_case = request_name_case(request);
    pending->unsealed = true;
    session->unsealed_writes++;
    session_hold(session);
}

struct pending *session_push_command(struct replica *replica, struct session *session,
                                     enum pending_kind kind, const struct request *request) {
    struct command_record fields = {
        .id = request->command->id,
        .db = request->db,
        .flags = request->protocol | request_touch_flag(request),
        .client = session->id,
        .count = request->count - 1,
    };
    size_t size = command_record_size(request->args + 1, fields.count);
    command_record_write(buffer_reserve(&session->waiting, size), &fields, request->args + 1);
    session->waiting.size += size;
    replica->waiting_bytes += size;

    struct pending *pending = session_push(replica, session, kind, request->silent);
    pending->is_tracked = request->is_tracked;
    pending->size = (uint32_t)size;
    pending->name_case = request_name_case(request);
    return pending;
}

struct immediate immediate_begin(struct replica *replica, struct session *session, bool silent) {
    struct immediate immediate = {.out = session->pending_count == 0 ? &session->output
                                                                     : &session->waiting};
    immediate.before = immediate.out->size;
    immediate.reply = session_begin_reply(replica, session, session->protocol, silent);
    if (immediate.out == &session->waiting && immediate.reply.out != NULL) {
        immediate.reply.out = immediate.out;
        if (immediate.reply.limit_bytes != 0) immediate.reply.limit_bytes += immediate.before;
    }
    return immediate;
}

void immediate_end(struct replica *replica, struct session *session, struct immediate *immediate) {
    replica->statistics.error_replies += immediate->reply.errors;
    session_end_reply(replica, session, &immediate->reply);
    size_t size = immediate->out->size - immediate->before;
    if (immediate->out == &session->output) {
        session_mark_dirty(replica, session);
    } else if (size > 0) {
        session_push(replica, session, PENDING_REPLY, false)->size = (uint32_t)size;
        replica->waiting_bytes += size;
    }
}

/* --- amend the entry that was pushed last ----------------------------------------------------- */

void session_wait_for_last(struct session *session) {
    struct pending *last = last_entry(session);
    CHECK(!last->waits);
    last->waits = true;
    session->waiting_locals++;
    session->is_departure_ordered = false;
}

void session_track_last(struct session *session) {
    last_entry(session)->is_tracked = true;
}

void session_keep_group_db(struct session *session) {
    last_entry(session)->db = session->db;
}

void session_keep_group_cases(struct replica *replica, struct session *session) {
    struct pending *exec = last_entry(session);
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct command_record record; command_record_take(&rest, &record);) {
        buffer_append_u64(&session->waiting, record.client);
        exec->size += sizeof(uint64_t);
    }
    replica->waiting_bytes += exec->size;
}

/* --- run the first entry ---------------------------------------------------------------------- */

static struct bytes bytes_of_first(const struct session *session, const struct pending *first) {
    return bytes_of(session->waiting.data + session->waiting_consumed, first->size);
}

/* Returns false as session_run() does. */
static bool run_stored(struct replica *replica, struct session *session,
                       const struct pending *first, bool may_need_tick) {
    struct command_record record;
    enum error error = command_record_read(bytes_of_first(session, first), &record);
    CHECK(error == ERROR_NONE);
    const struct command *command = command_by_id(replica->config.registry, record.id);
    CHECK(command != NULL);
    struct request_args args;
    struct request request = request_of_record(command, &record, request_args_init(&args, &record));
    request.name_case = first->name_case;
    request.silent = first->silent;
    request.is_tracked = first->is_tracked;
    bool is_done = session_run(replica, session, &request, may_need_tick,
                               replica->now.now_us - first->since_us);
    request_args_clear(&args);
    return is_done;
}

/* Inside the apply, a read is ordered by the log and needs neither a read index nor a tick. */
static bool run_read(struct replica *replica, struct session *session, const struct pending *read,
                     bool is_before_write) {
    bool is_in_apply = is_before_write || read->attached;
    if (!is_in_apply && replica->config.read_mode != REPLICA_READ_LOCAL &&
        read->context > replica->reads.ready_context)
        return false;
    if (UNLIKELY(session->queries.is_deferred) && !is_before_write) return false;
    if (!read->is_prefetched && session->pending_count > 1) prefetch_queued_reads(replica, session);
    if (!run_stored(replica, session, read, !is_in_apply)) return false;
    if (is_in_apply)
        replica->statistics.reads_in_batch++;
    else
        replica->statistics.reads_index++;
    return true;
}

static bool run_local(struct replica *replica, struct session *session,
                      const struct pending *local) {
    session->waits_locally = !run_stored(replica, session, local, false);
    if (session->waits_locally) replica_poll_later(replica, session, local->since_us);
    return !session->waits_locally;
}

static const char *why_not_executed(const struct replica *replica, enum pending_kind kind) {
    if (kind == PENDING_NO_ROOM) return replica_no_room_text(replica);
    if (replica->is_removed) return replica_removed_text;
    return kind == PENDING_GIVEN_UP
               ? "CLUSTERDOWN the cluster did not take this write in time: not executed"
               : replica_unavailable_error(replica);
}

/* Writes a stored reply, or the error of a command that was not executed. */
static void write_reply(struct replica *replica, struct session *session,
                        const struct pending *first) {
    if (first->silent) return;
    if (first->kind == PENDING_REPLY) {
        replica_client_push(replica, session, bytes_of_first(session, first));
    } else {
        struct reply reply = {.out = &session->output,
                              .protocol = session->protocol,
                              .error_counts = &replica->error_counts};
        reply_error(&reply, why_not_executed(replica, (enum pending_kind)first->kind));
        replica->statistics.clusterdown_replies += first->kind != PENDING_NO_ROOM;
    }
    session_mark_dirty(replica, session);
}

/* Returns false if the queue is empty or its first entry has to wait. */
static bool answer_first(struct replica *replica, struct session *session, bool is_before_write) {
    if (session->pending_count == 0) return false;
    enum pending_kind kind = entry_at(session, 0)->kind;
    if (kind == PENDING_WRITE || kind == PENDING_PARKED) return false; /* The apply answers them. */

    /* A copy, because the command may grow or clear the queue. */
    struct pending first = *entry_at(session, 0);
    size_t before = session->output.size;
    if (kind == PENDING_READ) {
        if (!run_read(replica, session, &first, is_before_write)) return false;
    } else if (kind == PENDING_LOCAL) {
        if (!run_local(replica, session, &first)) return false;
    } else if (kind == PENDING_GATEWAY) {
        if (!replica->callbacks->gateway->answer(replica, session, &first)) return false;
    } else {
        write_reply(replica, session, &first);
    }
    if (session->pending_count > 0) pop(replica, session, session->output.size - before);
    if (UNLIKELY(session->follows)) session_park(replica, session, first.silent);
    return true;
}

void session_pump(struct replica *replica, struct session *session) {
    while (!session->closed && answer_first(replica, session, false)) {
    }
}

void session_pump_to_write(struct replica *replica, struct session *session) {
    while (answer_first(replica, session, true)) {
    }
    CHECK(first_entry(session)->kind == PENDING_WRITE);
}

bool session_tracks_first(struct session *session) {
    return first_entry(session)->is_tracked;
}

void session_refuse_write(struct replica *replica, struct session *session,
                          enum pending_kind kind) {
    session_pump_to_write(replica, session);
    first_entry(session)->kind = (uint8_t)kind;
    session_end_subscriber(replica, session);
    session_pump(replica, session);
}

/* --- pop -------------------------------------------------------------------------------------- */

static void consume_waiting(struct replica *replica, struct session *session, size_t size) {
    session->waiting_consumed += size;
    replica->waiting_bytes -= size;
    if (session->waiting_consumed == session->waiting.size) {
        session->waiting.size = 0;
        session->waiting_consumed = 0;
        buffer_trim(&session->waiting);
    } else if (session->waiting_consumed > CONSUMED_KEPT_BYTES &&
               session->waiting_consumed > session->waiting.size / 2) {
        buffer_consume(&session->waiting, session->waiting_consumed);
        session->waiting_consumed = 0;
    }
}

/* `reply_bytes` is the size of a read's reply, which adjusts the read window (output.h). */
static void pop(struct replica *replica, struct session *session, size_t reply_bytes) {
    const struct pending *first = entry_at(session, 0);
    if (first->is_in_window) read_window_leave(replica, session, reply_bytes);
    if (first->kind == PENDING_READ && !first->attached) session->indexed_reads--;
    if (first->waits) {
        if (first->speculative_bytes > 0) session_confirm_speculative(replica, session, first);
        session->waiting_locals--;
        /* Parsing resumes at the end of this event-loop iteration. */
        if (session->holds) session_pause(replica, session);
        session->holds = false;
    }
    consume_waiting(replica, session, first->size);
    session->pending_first = (session->pending_first + 1) & (session->pending_capacity - 1);
    session->pending_count--;
    session->pending_popped++;
}

uint64_t session_pop_write(struct replica *replica, struct session *session) {
    const struct pending *write = first_entry(session);
    CHECK(write->kind == PENDING_WRITE);
    uint64_t name_case = write->name_case;
    if (UNLIKELY(write->size > 0)) { /* EXEC */
        session->group_db = write->db;
        session->group_cases.size = 0;
        buffer_append_bytes(&session->group_cases, bytes_of_first(session, write));
    }
    pop(replica, session, 0);
    return name_case;
}

void session_pop_parked(struct replica *replica, struct session *session) {
    CHECK(session->is_parked && first_entry(session)->kind == PENDING_PARKED);
    session->is_parked = session->follows = false;
    pop(replica, session, 0);
}

void session_clear_pending(struct replica *replica, struct session *session) {
    while (session->pending_count > 0)
        pop(replica, session, 0);
    if (session->gateway != NULL) replica->callbacks->gateway->drop(replica, session);
    session_release_task(session);
    session->is_parked = session->follows = session->waits_locally = false;
    session->unsealed_writes = 0;
}
