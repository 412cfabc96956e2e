/* pending.c: puts a session's commands into its reply queue (state/reply_queue.h), and runs them.
 *
 * From top to bottom: an entry is pushed, waits until it is first, runs, and is popped. A write
 * waits for the apply. The entries behind it are reads, node-local commands and finished replies.
 * If the queue is empty, a reply goes straight to the output. */
#include "src/replica/session/node_checks.h"
#include "src/replica/session/output.h"
#include "src/replica/session/prefetch.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/session/speculation.h"
#include "src/replica/state/request_record.h"
#include "src/replica/state/task.h"

static void pop(struct replica *replica, struct session *session, size_t reply_bytes);

/* --- push ------------------------------------------------------------------------------------- */

static inline struct pending entry_of(const struct replica *replica, enum pending_kind kind,
                                      const struct request *request) {
    return (struct pending){.kind = (uint8_t)kind,
                            .silent = request->silent,
                            .is_tracked = request->is_tracked,
                            .since_us = replica->now.now_us,
                            .name_case = request_name_case(request)};
}

/* Returns the size of the copy. */
static uint32_t store_command(struct replica *replica, struct session *session,
                              const struct request *request) {
    struct command_record fields = {
        .id = request->command->id,
        .db = request->db,
        .flags = request->protocol | request_touch_flag(request),
        .client = session->id,
        .count = request->count - 1,
    };
    size_t size = command_record_size(request->args + 1, fields.count);
    struct buffer *stored = reply_queue_next_bytes(&session->queue);
    command_record_write(buffer_reserve(stored, size), &fields, request->args + 1);
    stored->size += size;
    replica->waiting_bytes += size;
    return (uint32_t)size;
}

void session_push_write(struct replica *replica, struct session *session,
                        const struct request *request) {
    struct pending write = entry_of(replica, PENDING_WRITE, request);
    write.unsealed = true;
    reply_queue_push(&session->queue, write);
    session_hold(session);
}

void session_push_read(struct replica *replica, struct session *session,
                       const struct request *request) {
    struct pending read = entry_of(replica, PENDING_READ, request);
    read.size = store_command(replica, session, request);
    read.is_in_window = true;
    /* After an unsealed write, the read runs in the apply of that write (SAFETY 1). */
    read.attached = session->queue.unsealed_writes > 0;
    read.context = read.attached ? 0 : replica->reads.next_context;
    reply_queue_push(&session->queue, read);
    read_window_enter(replica, session, request);
    if (read.attached) return;
    replica->reads.context_wanted = true;
    replica_add_reader(replica, session);
}

void session_push_local(struct replica *replica, struct session *session,
                        const struct request *request) {
    struct pending local = entry_of(replica, PENDING_LOCAL, request);
    local.size = store_command(replica, session, request);
    reply_queue_push(&session->queue, local);
}

void session_push_gateway(struct replica *replica, struct session *session,
                          const struct request *request, bool is_read) {
    struct pending unit = entry_of(replica, PENDING_GATEWAY, request);
    unit.is_in_window = is_read;
    reply_queue_push(&session->queue, unit);
    if (is_read) read_window_enter(replica, session, request);
}

struct immediate immediate_begin(struct replica *replica, struct session *session, bool silent) {
    bool is_queued = session->queue.count > 0;
    struct immediate immediate = {.out = is_queued ? reply_queue_next_bytes(&session->queue)
                                                   : &session->output};
    immediate.before = immediate.out->size;
    immediate.reply = session_begin_reply(replica, session, session->protocol, silent);
    if (is_queued && immediate.reply.out != NULL) {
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
        reply_queue_push(&session->queue,
                         (struct pending){.kind = PENDING_REPLY, .size = (uint32_t)size});
        replica->waiting_bytes += size;
    }
}

/* --- amend the entry that was pushed last ----------------------------------------------------- */

void session_wait_for_last(struct session *session) {
    reply_queue_wait_for_last(&session->queue);
    session->is_departure_ordered = false;
}

void session_await_record(struct replica *replica, struct session *session) {
    const struct bytes name = BYTES("agent");
    session_push_write(replica, session, &(struct request){.args = &name, .silent = true});
    session_wait_for_last(session);
}

void session_keep_group_cases(struct replica *replica, struct session *session) {
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct command_record record; command_record_take(&rest, &record);)
        reply_queue_keep_group_case(&session->queue, record.client);
    replica->waiting_bytes += reply_queue_last(&session->queue)->size;
}

/* --- run the first entry ---------------------------------------------------------------------- */

/* Returns false as session_run() does. */
static bool run_stored(struct replica *replica, struct session *session,
                       const struct pending *first, bool may_need_tick) {
    struct command_record record;
    enum error error = command_record_read(reply_queue_first_bytes(&session->queue), &record);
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
    if (!is_in_apply && !replica_reads_locally(replica) &&
        read->context > replica->reads.ready_context)
        return false;
    if (UNLIKELY(session->queries.is_deferred) && !is_before_write) return false;
    if (!is_in_apply && session_yields(replica, session)) return false;
    if (!read->is_prefetched && session->queue.count > 1) prefetch_queued_reads(replica, session);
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
    if (session->agent != NULL) session_mark_dirty(replica, session); /* It may count as blocked. */
    return !session->waits_locally;
}

static const char *why_not_executed(const struct replica *replica, enum pending_kind kind) {
    if (kind == PENDING_NO_ROOM) return replica_no_room_text(replica);
    if (replica->is_removed) return replica_removed_text;
    return kind == PENDING_GIVEN_UP ? "CLUSTERDOWN the cluster did not take this write in time: "
                                      "this attempt was not executed"
                                    : replica_unavailable_error(replica);
}

/* Writes a stored reply, or the error of a command that was not executed. */
static void write_reply(struct replica *replica, struct session *session,
                        const struct pending *first) {
    if (UNLIKELY(session->agent != NULL) && first->kind != PENDING_REPLY &&
        (first->kind != PENDING_NO_ROOM || replica_is_full_alone(replica))) {
        session_leave_node(replica, session);
        return;
    }
    session_mark_dirty(replica, session);
    if (first->silent) return;
    if (first->kind == PENDING_REPLY) {
        replica_client_push(replica, session, reply_queue_first_bytes(&session->queue));
    } else {
        struct reply reply = {.out = &session->output,
                              .protocol = session->protocol,
                              .error_counts = &replica->error_counts};
        reply_error(&reply, why_not_executed(replica, (enum pending_kind)first->kind));
        replica->statistics.clusterdown_replies += first->kind != PENDING_NO_ROOM;
    }
}

static inline bool may_answer_first(const struct session *session) {
    if (session->queue.count == 0) return false;
    enum pending_kind kind = reply_queue_first(&session->queue)->kind;
    return kind != PENDING_WRITE && kind != PENDING_PARKED; /* The apply answers them. */
}

/* Requires may_answer_first(). Returns false if the entry has to wait. */
static bool answer_first(struct replica *replica, struct session *session, bool is_before_write) {
    enum pending_kind kind = reply_queue_first(&session->queue)->kind;
    /* A copy, because the command may grow or clear the queue. */
    struct pending first = *reply_queue_first(&session->queue);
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
    if (session->queue.count > 0) pop(replica, session, session->output.size - before);
    if (UNLIKELY(session->follows)) session_park(replica, session, first.silent);
    return true;
}

void session_pump(struct replica *replica, struct session *session) {
    if (UNLIKELY(replica->is_unloaded) && replica_rolls_back(replica)) return;
    while (!session->closed && may_answer_first(session) && answer_first(replica, session, false)) {
    }
}

void session_pump_to_write(struct replica *replica, struct session *session) {
    while (may_answer_first(session) && answer_first(replica, session, true)) {
    }
    CHECK(reply_queue_first(&session->queue)->kind == PENDING_WRITE);
}

void session_refuse_write(struct replica *replica, struct session *session,
                          enum pending_kind kind) {
    session_pump_to_write(replica, session);
    reply_queue_fail_first(&session->queue, kind);
    session_end_subscriber(replica, session);
    session_pump(replica, session);
}

/* --- pop -------------------------------------------------------------------------------------- */

/* `reply_bytes` is the size of a read's reply, which adjusts the read window (output.h). */
static void pop(struct replica *replica, struct session *session, size_t reply_bytes) {
    const struct pending *first = reply_queue_first(&session->queue);
    if (first->is_in_window) read_window_leave(replica, session, reply_bytes);
    if (first->waits) {
        if (first->speculative_bytes > 0) session_confirm_speculative(replica, session, first);
        /* Parsing resumes at the end of this event-loop iteration. */
        if (session->holds) session_pause(replica, session);
        session->holds = false;
    }
    replica->waiting_bytes -= first->size;
    reply_queue_pop(&session->queue);
}

uint64_t session_pop_write(struct replica *replica, struct session *session) {
    const struct pending *write = reply_queue_first(&session->queue);
    CHECK(write->kind == PENDING_WRITE);
    uint64_t name_case = write->name_case;
    if (UNLIKELY(write->size > 0)) { /* EXEC */
        session->group_db = write->db;
        session->group_cases.size = 0;
        buffer_append_bytes(&session->group_cases, reply_queue_first_bytes(&session->queue));
    }
    pop(replica, session, 0);
    return name_case;
}

void session_pop_parked(struct replica *replica, struct session *session) {
    CHECK(session->is_parked && reply_queue_first(&session->queue)->kind == PENDING_PARKED);
    session->is_parked = session->follows = false;
    pop(replica, session, 0);
}

void session_clear_pending(struct replica *replica, struct session *session) {
    while (session->queue.count > 0)
        pop(replica, session, 0);
    if (session->gateway != NULL) replica->callbacks->gateway->drop(replica, session);
    session_release_task(session);
    session->is_parked = session->follows = session->waits_locally = false;
}
