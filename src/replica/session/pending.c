/* pending.c: replies leave in the order of the requests.
 *
 * Each session has a FIFO of what its client still waits for. Only writes wait for the log; behind
 * them stand reads (with their encoded arguments in `waiting`), replies that are already written,
 * and local commands. With nothing pending, a reply goes to the output at once and none of this is
 * touched. */
#include "base/memory.h"
#include "base/table.h"
#include "src/replica/session/arrival.h"
#include "src/replica/session/node_checks.h"
#include "src/replica/session/output.h"
#include "src/replica/session/prefetch.h"
#include "src/replica/session/rights.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/session/slot_checks.h"
#include "src/replica/state/request_record.h"
#include "src/replica/state/task.h"

/* --- life ------------------------------------------------------------------------------------ */

void session_hold(struct session *session) {
    session->references++;
}

void session_let_go(struct session *session) {
    CHECK(session->references > 0);
    if (--session->references > 0) return;
    CHECK(session->closed);
    request_clear(&session->parser);
    buffer_clear(&session->name);
    buffer_clear(&session->library_name);
    buffer_clear(&session->library_version);
    if (session->arrival != NULL) arrival_end(session);
    buffer_clear(&session->input);
    buffer_clear(&session->output);
    buffer_clear(&session->answer);
    buffer_clear(&session->multi);
    buffer_clear(&session->group_cases);
    buffer_clear(&session->own);
    buffer_clear(&session->waiting);
    session_forget_plans(session);
    memory_release(session->pending);
    memory_release(session);
}

void session_list_add(struct session_list *list, struct session *session) {
    if (list->count == list->capacity) {
        list->capacity = list->capacity == 0 ? 64 : list->capacity * 2;
        list->at = memory_resize(list->at, list->capacity * sizeof(struct session *));
    }
    session_hold(session);
    list->at[list->count++] = session;
}

void session_list_clear(struct session_list *list) {
    for (uint32_t i = 0; i < list->count; i++)
        session_let_go(list->at[i]);
    memory_release(list->at);
    *list = (struct session_list){0};
}

void session_mark_dirty(struct replica *replica, struct session *session) {
    if (session->dirty || session->closed) return;
    session->dirty = true;
    session_hold(session);
    session->dirty_next = NULL;
    if (replica->dirty_last == NULL) {
        replica->dirty_first = session;
    } else {
        replica->dirty_last->dirty_next = session;
    }
    replica->dirty_last = session;
}

/* --- the ring -------------------------------------------------------------------------------- */

static struct pending *session_pending_at(struct session *session, uint32_t at) {
    return &session->pending[(session->pending_first + at) & (session->pending_capacity - 1)];
}

static void session_pending_grow(struct session *session) {
    uint32_t capacity = session->pending_capacity == 0 ? 16 : session->pending_capacity * 2;
    struct pending *grown = memory_allocate(capacity * sizeof(struct pending));
    for (uint32_t i = 0; i < session->pending_count; i++) {
        grown[i] = *session_pending_at(session, i);
    }
    memory_release(session->pending);
    session->pending = grown;
    session->pending_capacity = capacity;
    session->pending_first = 0;
}

struct pending *session_push(struct replica *replica, struct session *session,
                             enum pending_kind kind, bool silent) {
    if (session->pending_count == session->pending_capacity) session_pending_grow(session);
    struct pending *pending = session_pending_at(session, session->pending_count++);
    *pending =
        (struct pending){.kind = (uint8_t)kind, .silent = silent, .since_us = replica->now.now_us};
    return pending;
}

void session_wait_for_last(struct session *session) {
    struct pending *last = session_pending_at(session, session->pending_count - 1);
    CHECK(session->pending_count > 0 && !last->waits);
    last->waits = true;
    session->waiting_locals++;
}

void session_keep_group_db(struct session *session) {
    session_pending_at(session, session->pending_count - 1)->db = session->db;
}

void session_track_last(struct session *session) {
    CHECK(session->pending_count > 0);
    session_pending_at(session, session->pending_count - 1)->is_tracked = true;
}

bool session_tracks_first(struct session *session) {
    CHECK(session->pending_count > 0);
    return session_pending_at(session, 0)->is_tracked;
}

void session_push_write(struct replica *replica, struct session *session,
                        const struct request *request) {
    struct pending *pending = session_push(replica, session, PENDING_WRITE, request->silent);
    pending->name_case = request_name_case(request);
    pending->unsealed = true;
    session->unsealed_writes++;
    session_hold(session);
}

void session_keep_group_cases(struct replica *replica, struct session *session) {
    struct pending *exec = session_pending_at(session, session->pending_count - 1);
    struct command_record record;
    for (struct bytes rest = buffer_bytes(&session->multi);
         command_record_read(rest, &record) == ERROR_NONE;
         rest = bytes_slice(rest, record.size, SIZE_MAX)) {
        buffer_append_u64(&session->waiting, record.client);
        exec->size += sizeof(uint64_t);
    }
    replica->waiting_bytes += exec->size;
}

void session_wait_with(struct replica *replica, struct session *session, struct pending *pending,
                       const struct request *request) {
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
    pending->size = (uint32_t)size;
    pending->name_case = request_name_case(request);
    replica->waiting_bytes += size;
}

/* `reply_bytes`: what it has added to the output, if it is a read. */
static void session_pop(struct replica *replica, struct session *session, size_t reply_bytes) {
    struct pending *pending = session_pending_at(session, 0);
    if (pending->is_in_window) read_window_leave(replica, session, reply_bytes);
    session->waiting_consumed += pending->size;
    replica->waiting_bytes -= pending->size;
    if (pending->kind == PENDING_READ && !pending->attached) session->indexed_reads--;
    if (pending->waits) {
        session->waiting_locals--;
        if (session->holds) session_pause(replica, session); /* It goes on with this turn's end. */
        session->holds = false;
    }
    session->pending_first = (session->pending_first + 1) & (session->pending_capacity - 1);
    session->pending_count--;
    session->pending_popped++;
    if (session->waiting_consumed == session->waiting.size) {
        session->waiting.size = 0;
        session->waiting_consumed = 0;
        buffer_trim(&session->waiting);
    } else if (session->waiting_consumed > 65536 &&
               session->waiting_consumed > session->waiting.size / 2) {
        buffer_consume(&session->waiting, session->waiting_consumed);
        session->waiting_consumed = 0;
    }
}

uint64_t session_pop_write(struct replica *replica, struct session *session) {
    CHECK(session->pending_count > 0);
    const struct pending *write = session_pending_at(session, 0);
    CHECK(write->kind == PENDING_WRITE);
    uint64_t name_case = write->name_case;
    if (UNLIKELY(write->size > 0)) {
        session->group_db = write->db;
        session->group_cases.size = 0;
        buffer_append(&session->group_cases, session->waiting.data + session->waiting_consumed,
                      write->size);
    }
    session_pop(replica, session, 0);
    return name_case;
}

void session_pop_parked(struct replica *replica, struct session *session) {
    CHECK(session->is_parked && session_pending_at(session, 0)->kind == PENDING_PARKED);
    session->is_parked = session->follows = false;
    session_pop(replica, session, 0);
}

void session_refuse_write(struct replica *replica, struct session *session,
                          enum pending_kind kind) {
    session_pump_to_write(replica, session);
    session_pending_at(session, 0)->kind = (uint8_t)kind;
    session_end_subscriber(replica, session);
    session_pump(replica, session);
}

void session_end_subscriber(struct replica *replica, struct session *session) {
    if (!session->subscribed_ever || session->ending != SESSION_STAYS) return;
    session->ending = SESSION_ENDS_AFTER_OUTPUT;
    session_mark_dirty(replica, session);
}

void session_clear_pending(struct replica *replica, struct session *session) {
    while (session->pending_count > 0)
        session_pop(replica, session, 0);
    session_release_task(session);
    session->is_parked = session->follows = session->waits_locally = false;
    session->unsealed_writes = 0;
}

/* --- running --------------------------------------------------------------------------------- */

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
        struct pending *pending = session_push(replica, session, PENDING_REPLY, false);
        pending->size = (uint32_t)size;
        replica->waiting_bytes += size;
    }
}

static void note_compatibility(const struct replica *replica, struct command_call *call) {
    call->replies_as_redis_8 =
        call->command->place == COMMAND_LOCAL && storages_replies_as_redis_8(replica->storages);
}

void session_run_call(struct replica *replica, struct command_call *call, uint64_t name_case,
                      struct buffer *own) {
    struct request request = {.command = call->command,
                              .args = call->args,
                              .name_case = name_case,
                              .count = call->count,
                              .db = call->db};
    note_compatibility(replica, call);
    struct reply_extent before = reply_extent(call->reply);
    uint64_t began_ns = observe_begin(replica);
    if (own == NULL)
        call->command->run(call);
    else
        subscriptions_run_early(replica, call, own);
    replica_observe_request(replica, call->session, &request, reply_since(call->reply, before),
                            &began_ns);
}

/* The command was accepted before the node freed its data. A local command that waits may have had
 * its effect already, and needs no keys. */
static bool refuses_unloaded(const struct replica *replica, const struct command *command,
                             struct reply *reply) {
    if (LIKELY(!replica->is_unloaded) || command->waits) return false;
    struct verdict verdict = check_unavailable_node(replica, command);
    if (verdict.kind == VERDICT_REFUSE) reply_error(reply, verdict.text);
    return verdict.kind == VERDICT_REFUSE;
}

/* A local command that waits has nothing behind it, so its substitute's reply takes its place.
 * False: it has to be run again, when its client's login is final. */
static bool write_substitute(struct replica *replica, struct session *session,
                             const struct request *request, const struct command_call *call) {
    CHECK(request->command->waits);
    struct request judged = *request;
    judged.is_judged = true;
    return session_log_substitute(replica, session, &judged, call).kind != VERDICT_WAIT;
}

bool session_run(struct replica *replica, struct session *session, const struct request *request,
                 bool may_need_tick, uint64_t waited_us) {
    const struct command *command = request->command;
    size_t before = session->output.size;
    struct reply reply = session_begin_reply(replica, session, request->protocol, request->silent);
    struct command_call call = replica_call(replica, session->id, request, &reply);
    bool was_judged = command->place == COMMAND_LOCAL || command->place == COMMAND_SESSION;
    if (refuses_unloaded(replica, command, &reply) ||
        (!was_judged && !replica_allows(replica, session->user, session, request, &reply)) ||
        (replica_is_in_cluster_mode(replica) && !was_judged &&
         replica_slots_refuse(replica, session, request, &reply))) {
        session->watches_open -= command->id == ID_WATCH;
        replica->statistics.error_replies++;
        session_end_reply(replica, session, &reply);
        session_mark_dirty(replica, session);
        return true;
    }
    call.user = session->user;
    call.present_ms = replica_log_ms(replica);
    call.own_ms = (int64_t)(replica->now.now_us / 1000);
    call.seed = random_next(&replica->random);
    call.origin = replica->origin;
    call.session = session;
    call.waited_us = waited_us;
    note_compatibility(replica, &call);
    call.only_reads = command->place == COMMAND_LOG;
    call.notes_reads = request->is_tracked;
    call.is_trial = request->is_trial;
    uint64_t began_ns = observe_begin(replica);
    struct replica_witness witness;
    if (UNLIKELY((command->flags & COMMAND_SCRIPTED) != 0))
        replica_lend_witness(replica, session, &call, request->name_case, began_ns, &witness);
    if (UNLIKELY(command->waits) && session->task != NULL)
        session_poll_task(&call);
    else
        storages_run(&call);
    if (UNLIKELY(command->waits) && session->task != NULL) return false;
    if (UNLIKELY(call.instead != NULL) && !write_substitute(replica, session, request, &call))
        return false;
    session->follows = call.is_parked;
    if (UNLIKELY(call.is_trial) && (call.has_failed || call.deadline_met_ms != 0)) {
        session_rewind_output(session, before);
        outbox_take_back(storages_outbox(replica->storages), call.letters);
        return false;
    }
    if (may_need_tick && call.deadline_met_ms != 0) {
        uint64_t present =
            replica->leading ? replica_present_ms(replica) : replica->reads.leader_stamp_ms;
        if (call.deadline_met_ms <= (int64_t)present) {
            session_rewind_output(session, before);
            replica->tick_wanted = true;
            replica->reads.read_met_deadline = true;
            outbox_take_back(storages_outbox(replica->storages), call.letters);
            session_stop_following(replica, session);
            return false;
        }
    }
    struct reply_extent added = reply_since(&reply, (struct reply_extent){.bytes = before});
    session_end_reply(replica, session, &reply);
    if (UNLIKELY(call.notes_reads)) storages_note_reads(&call, command);
    if (UNLIKELY(call.letters > 0)) replica_deliver(replica);
    if (UNLIKELY(command->id == ID_WATCH)) session_begin_watching(replica, session, request);
    replica->statistics.error_replies += reply.errors + call.caught;
    session_mark_dirty(replica, session);
    /* What it found is stored by the log, behind which comes whatever the client sends next; there
     * it is observed too. It is only a cache, and nothing may be queued behind a blocking command.
     */
    if (UNLIKELY(call.to_be_logged) && replica_obstacle(replica) == OBSTACLE_NONE &&
        session->waiting_locals == 0) {
        struct request silent = *request;
        silent.silent = true;
        session_write(replica, session, &silent);
        return true;
    }
    replica_observe_request(replica, session, request, added, &began_ns);
    return true;
}

/* Runs the encoded command that is first in line. */
static bool session_run_first(struct replica *replica, struct session *session,
                              const struct pending *pending, bool may_need_tick) {
    struct command_record record;
    struct bytes bytes = bytes_of(session->waiting.data + session->waiting_consumed, pending->size);
    enum error error = command_record_read(bytes, &record);
    CHECK(error == ERROR_NONE);
    const struct command *command = command_by_id(replica->config.registry, record.id);
    CHECK(command != NULL);
    struct request_args args;
    struct request request = request_of_record(command, &record, request_args_init(&args, &record));
    request.name_case = pending->name_case;
    request.silent = pending->silent;
    request.is_tracked = pending->is_tracked;
    bool done = session_run(replica, session, &request, may_need_tick,
                            replica->now.now_us - pending->since_us);
    request_args_clear(&args);
    return done;
}

static const char *why_not_executed(const struct replica *replica, enum pending_kind kind) {
    if (kind == PENDING_NO_ROOM) return replica_no_room_text(replica);
    if (replica->is_removed) return replica_removed_text;
    return kind == PENDING_GIVEN_UP
               ? "CLUSTERDOWN the cluster did not take this write in time: not executed"
               : replica_unavailable_error(replica);
}

static void session_emit_first(struct replica *replica, struct session *session,
                               const struct pending *pending) {
    if (pending->silent) return;
    if (pending->kind == PENDING_REPLY) {
        const char *text = session->waiting.data + session->waiting_consumed;
        replica_client_push(replica, session, bytes_of(text, pending->size));
    } else {
        struct reply reply = {.out = &session->output,
                              .protocol = session->protocol,
                              .error_counts = &replica->error_counts};
        reply_error(&reply, why_not_executed(replica, (enum pending_kind)pending->kind));
        replica->statistics.clusterdown_replies += pending->kind != PENDING_NO_ROOM;
    }
    session_mark_dirty(replica, session);
}

static bool read_may_run(const struct replica *replica, const struct pending *pending) {
    if (pending->attached || replica->config.read_mode == REPLICA_READ_LOCAL) return true;
    return pending->context <= replica->reads.ready_context;
}

/* Thousands may wait for long: each is asked again when it has waited an eighth longer. */
static void ask_again(struct replica *replica, struct session *session,
                      const struct pending *pending) {
    enum { SOONEST_US = 1000, LATEST_US = 50 * 1000 };
    uint64_t pause_us = (replica->now.now_us - pending->since_us) / 8;
    if (pause_us < SOONEST_US) pause_us = SOONEST_US;
    if (pause_us > LATEST_US) pause_us = LATEST_US;
    session->ask_us = replica->now.now_us + pause_us;
    if (session->asks) return;
    session->asks = true;
    session_list_add(&replica->asking, session);
}

static bool is_for_the_log(const struct pending *pending) {
    return pending->kind == PENDING_WRITE || pending->kind == PENDING_PARKED;
}

/* One step; false if what is first in line has to wait (or the FIFO is empty). */
static bool session_pump_one(struct replica *replica, struct session *session, bool force) {
    if (session->pending_count == 0 || is_for_the_log(session_pending_at(session, 0))) return false;
    struct pending pending = *session_pending_at(session, 0);
    size_t before = session->output.size;
    switch ((enum pending_kind)pending.kind) {
    case PENDING_WRITE:
    case PENDING_PARKED:
        return false;
    case PENDING_READ:
        if (!force && !read_may_run(replica, &pending)) return false;
        if (!pending.is_prefetched && session->pending_count > 1)
            prefetch_queued_reads(replica, session);
        if (!session_run_first(replica, session, &pending, !force && !pending.attached)) {
            return false;
        }
        if (pending.attached || force) {
            replica->statistics.reads_in_batch++;
        } else {
            replica->statistics.reads_index++;
        }
        break;
    case PENDING_LOCAL:
        session->waits_locally = !session_run_first(replica, session, &pending, false);
        if (session->waits_locally) {
            ask_again(replica, session, &pending);
            return false;
        }
        break;
    case PENDING_REPLY:
    case PENDING_CLUSTERDOWN:
    case PENDING_GIVEN_UP:
    case PENDING_NO_ROOM:
        session_emit_first(replica, session, &pending);
        break;
    }
    if (session->pending_count > 0) session_pop(replica, session, session->output.size - before);
    if (UNLIKELY(session->follows)) session_park(replica, session, pending.silent);
    return true;
}

void session_pump(struct replica *replica, struct session *session) {
    while (!session->closed && session_pump_one(replica, session, false)) {
    }
}

void session_pump_to_write(struct replica *replica, struct session *session) {
    while (session_pump_one(replica, session, true)) {
    }
    CHECK(session->pending_count > 0);
    CHECK(session_pending_at(session, 0)->kind == PENDING_WRITE);
}

/* --- sessions whose reads wait for an index --------------------------------------------------- */

void replica_add_reader(struct replica *replica, struct session *session) {
    if (session->reader) return;
    session->reader = true;
    session_list_add(&replica->readers, session);
}

void replica_pump_readers(struct replica *replica) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < replica->readers.count; i++) {
        struct session *session = replica->readers.at[i];
        session_pump(replica, session);
        bool asks = !replica_barrier_is_passed(replica, session->freshness_barrier);
        if (session->closed || (session->indexed_reads == 0 && !asks)) {
            if (session->paused) session_mark_dirty(replica, session); /* It may go on. */
            session->reader = false;
            session_let_go(session);
        } else {
            replica->readers.at[kept++] = session;
        }
    }
    replica->readers.count = kept;
}

void replica_pump_asking(struct replica *replica, bool at_once) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < replica->asking.count; i++) {
        struct session *session = replica->asking.at[i];
        bool is_due = at_once || replica->now.now_us >= session->ask_us;
        if (!session->closed && is_due) session_pump(replica, session);
        if (!session->closed && session->waits_locally) {
            replica->asking.at[kept++] = session;
            continue;
        }
        session->asks = false;
        session_let_go(session);
    }
    replica->asking.count = kept;
}
