/* intake.c: from a client's bytes to the open batch, to a read, or to a reply.
 *
 * A command goes one of four ways (storages/command/command.h): into the log, to the keyspace at a
 * read index, or to the session, at once or in its turn. Parsing does not stop at a read; it stops
 * at the bounds of backpressure.c, and goes on when they are met again.
 *
 * A queued command runs with the state that its connection had when it was parsed. Part of that
 * state is copied into its `struct request`. The rest, such as the user, cannot change while a
 * command is queued: see check_earlier_commands() in admission.c. */
#include "src/replica/session/admission.h"
#include "src/replica/session/arrival.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/output.h"
#include "src/replica/session/prefetch.h"
#include "src/replica/session/provisional_login.h"
#include "src/replica/session/session_internal.h"
#include "storages/acl/users.h"
#include "storages/generic/eviction.h"
#include "storages/structures/settings.h"

/* At the node's bound a client is read from while what it has begun is no larger. */
enum { PARTIAL_AT_BOUND = 64 << 10 };

/* --- writes ------------------------------------------------------------------------------------
 */

static bool may_block(const struct request *request) {
    return UNLIKELY((request->command->flags & COMMAND_BLOCKING) != 0) &&
           command_may_block(request->command, request->args, request->count);
}

void session_write(struct replica *replica, struct session *session,
                   const struct request *request) {
    struct command_record fields = {
        .id = request->command->id,
        .db = request->db,
        .flags = (uint8_t)(request->protocol | (request->silent ? RECORD_SILENT : 0)),
        .client = session->id,
        .user = request->is_judged ? USER_OPERATOR : session->user,
        .count = request->count - 1,
    };
    fields.flags |= session_memory_flag(session, request->command) | request_touch_flag(request);
    session_push_write(replica, session, request);
    if (UNLIKELY(request->is_tracked)) session_track_last(session);
    /* What was sent behind a command that may have no answer for long must not overtake it. */
    bool holds = may_block(request) && !(replica->config.planted & REPLICA_PLANTED_PARSE_ON);
    if (UNLIKELY(holds || request->command->waits)) session_wait_for_last(session);
    struct batch *batch = replica_open_batch(replica);
    /* The original of a substitute is still needed, and arrival_append() would overwrite it. */
    if (session->arrival != NULL && !request->is_substitute &&
        arrival_append(session, batch, &fields, request->args + 1))
        return;
    batch_append(batch, &fields, request->args + 1, session);
}

/* It is run when its turn has come. */
static void wait_in_line(struct replica *replica, struct session *session,
                         const struct request *request) {
    struct pending *pending = session_push(replica, session, PENDING_LOCAL, request->silent);
    pending->waits = request->command->waits;
    pending->is_tracked = request->is_tracked;
    session->waiting_locals += request->command->waits;
    session_wait_with(replica, session, pending, request);
    session_pump(replica, session);
}

/* Runs a SESSION command now. False: it needs the log, has done nothing, and has to wait until its
 * client's login is final. */
static bool run_at_once(struct replica *replica, struct session *session,
                        const struct request *request) {
    struct immediate immediate = immediate_begin(replica, session, request->silent);
    struct command_call call = replica_call(replica, session->id, request, &immediate.reply);
    call.session = session;
    call.is_alone = login_is_provisional(replica, session);
    uint64_t began_ns = observe_begin(replica);
    struct reply_extent before = reply_extent(&immediate.reply);
    request->command->run(&call);
    if (UNLIKELY(call.instead != NULL)) {
        struct verdict verdict = session_log_substitute(replica, session, request, &call);
        if (verdict.kind == VERDICT_WAIT) {
            session->wait.reason = verdict.reason;
            return false;
        }
    }
    struct reply_extent added = reply_since(&immediate.reply, before);
    immediate_end(replica, session, &immediate);
    if (UNLIKELY(session->task != NULL)) {
        wait_in_line(replica, session, request);
        return true;
    }
    replica_observe_request(replica, session, request, added, &began_ns);
    return true;
}

static void cancel_in(struct batch *batch, struct session *session) {
    if (batch == NULL) return;
    char *at = batch->image + ENTRY_HEADER_SIZE;
    bool cancelling_group = false;
    for (uint32_t i = 0; i < batch->count; i++) {
        bool in_group = at[7] & RECORD_IN_GROUP;
        bool own = batch->slots[i].session == session;
        if (!in_group) cancelling_group = own && (at[7] & RECORD_GROUP);
        if (own || (in_group && cancelling_group)) store_u16(at + 4, RECORD_CANCELLED);
        if (own) {
            batch->slots[i].session = NULL;
            session_let_go(session);
        }
        at += load_u32(at);
    }
}

void session_cancel_unsealed(struct replica *replica, struct session *session) {
    if (session->unsealed_writes == 0) return;
    cancel_in(replica->open, session);
    cancel_in(replica->postponed, session);
    session->unsealed_writes = 0;
}

/* A node without a leader must not gather the farewells of all that came and went meanwhile: those
 * whose subscriptions and waits no sealed batch holds were never heard of. */
void session_note_gone(struct replica *replica, struct session *session) {
    subscriptions_forget_early(replica, session);
    bool is_owed = session->subscribed_sealed || session_is_waited_with(session);
    if (!is_owed && (!session->subscribed_ever || session->unsealed_writes == 0)) return;
    struct command_record fields = {
        .id = RECORD_CLIENT_GONE, .flags = is_owed ? RECORD_OWED : 0, .client = session->id};
    batch_append(replica_open_batch(replica), &fields, NULL, NULL);
    session->subscribed_sealed = false;
}

/* --- reads -------------------------------------------------------------------------------------
 */

/* A read with nothing pending may run at once: by the leader's lease, checked now, after the
 * request's bytes were read (SAFETY 2, 6), or where the operator asked for local reads. */
static bool may_read_at_once(struct replica *replica) {
    switch (replica->config.read_mode) {
    case REPLICA_READ_LOCAL:
        return true;
    case REPLICA_READ_INDEX:
        return false;
    case REPLICA_READ_LEASE:
        break;
    }
    uint64_t now_us = replica->config.planted & REPLICA_PLANTED_STALE_LEASE ? replica->first.now_us
                                                                            : replica->now.now_us;
    return replica->leading && raft_has_lease(replica->raft, now_us) &&
           replica->applied_index == raft_commit_index(replica->raft);
}

bool replica_may_read_at_once(struct replica *replica) {
    return may_read_at_once(replica);
}

void session_read(struct replica *replica, struct session *session, const struct request *request) {
    bool planted_early = replica->config.planted & REPLICA_PLANTED_READ_EARLY;
    if ((session->pending_count == 0 || planted_early) && may_read_at_once(replica)) {
        replica->statistics.reads_immediate++;
        if (session_run(replica, session, request, true, 0)) {
            replica->statistics.reads_lease++;
            if (UNLIKELY(session->follows)) session_park(replica, session, request->silent);
            return;
        }
    }
    struct pending *pending = session_push(replica, session, PENDING_READ, request->silent);
    pending->is_tracked = request->is_tracked;
    session_wait_with(replica, session, pending, request);
    read_window_enter(replica, session, pending, request);
    if (may_block(request)) session_wait_for_last(session);
    if (session->unsealed_writes > 0) {
        pending->attached = true;
        return;
    }
    pending->context = replica->reads.next_context;
    replica->reads.context_wanted = true;
    session->indexed_reads++;
    replica_add_reader(replica, session);
}

/* A script that has only read so far does so again, most likely: then it needs no log. True: it was
 * answered. Nothing may stand before it, since it may have to be logged after all. */
static bool try_as_read(struct replica *replica, struct session *session,
                        const struct request *request) {
    const struct command *command = request->command;
    if (LIKELY(command->likely_reads == NULL) || session->pending_count > 0 ||
        session->is_out_of_memory || !may_read_at_once(replica) ||
        !command->likely_reads(replica->storages, request->args, request->count))
        return false;
    struct request trial = *request;
    trial.is_trial = true;
    if (!session_run(replica, session, &trial, false, 0)) return false;
    replica->statistics.reads_immediate++;
    replica->statistics.reads_lease++;
    return true;
}

static void take_local(struct replica *replica, struct session *session,
                       const struct request *request) {
    if (session->pending_count == 0 && session_run(replica, session, request, false, 0)) return;
    wait_in_line(replica, session, request);
}

/* --- refusing ----------------------------------------------------------------------------------
 */

static void observe_refusal(const struct replica *replica, struct session *session,
                            const struct command *command) {
    const struct replica_observer *observer = replica->config.observer;
    if (observer != NULL) observer->refused(session, command);
}

/* Answers a command that is not carried out. */
static void refuse(struct replica *replica, struct session *session, const struct request *request,
                   struct verdict refusal) {
    observe_refusal(replica, session, request->command);
    struct immediate immediate = immediate_begin(replica, session, request->silent);
    multi_refuse(replica, session, request->command, refusal, &immediate.reply);
    immediate_end(replica, session, &immediate);
}

/* A command that does not exist or has the wrong number of arguments. */
static void refuse_unresolved(struct replica *replica, struct session *session,
                              struct request *request) {
    const struct command_registry *registry = session->names;
    request->command = command_lookup(registry, request->args, request->count);
    if (request->command != NULL) observe_refusal(replica, session, request->command);
    struct immediate immediate = immediate_begin(replica, session, request->silent);
    if (bytes_equal_ignoring_case(request->args[0], BYTES("post")) ||
        bytes_equal_ignoring_case(request->args[0], BYTES("host:"))) {
        /* A browser that was led here must not get commands through by way of its HTTP body. */
        session->ending = SESSION_ENDS_AFTER_OUTPUT;
    } else if (request->count == 1 && storages_replies_as_redis_8(replica->storages) &&
               command_lookup(registry, request->args, 1) == NULL) {
        command_reply_unknown_name(request->args[0], &immediate.reply);
    } else {
        const struct command *command =
            command_resolve(registry, request->args, request->count, &immediate.reply);
        CHECK(command == NULL);
    }
    immediate_end(replica, session, &immediate);
    session->multi_failed = session->in_multi;
}

/* --- routing -----------------------------------------------------------------------------------
 */

static bool take_silence(struct session *session) {
    if (session->reply_mode == SESSION_REPLY_SKIP) {
        session->reply_mode = SESSION_REPLY_ON;
        return true;
    }
    return session->reply_mode == SESSION_REPLY_OFF;
}

/* Answered also after CLIENT REPLY OFF and SKIP: what turns replies on, and what confirms
 * subscriptions. A command that is refused or only queued does neither. */
static bool is_never_silent(const struct session *session, const struct request *request) {
    bool is_queued = session->in_multi && (request->command->flags & COMMAND_NOT_QUEUED) == 0;
    if (is_queued) return false;
    if (request->command->flags & COMMAND_TURNS_REPLIES)
        return request->count < 3 ? session->reply_mode == SESSION_REPLY_OFF /* RESET */
                                  : bytes_equal_ignoring_case(request->args[2], BYTES("on"));
    return (request->command->flags & COMMAND_SUBSCRIBES) != 0;
}

/* While the log is read: among this node's clients. */
static void run_early(struct replica *replica, struct session *session,
                      const struct request *request) {
    struct immediate immediate = immediate_begin(replica, session, request->silent);
    struct buffer own = {0};
    struct command_call call = replica_call(replica, session->id, request, &immediate.reply);
    call.session = session;
    session_run_call(replica, &call, request->name_case, &own);
    buffer_append_bytes(immediate.out, buffer_bytes(&own));
    buffer_clear(&own);
    immediate_end(replica, session, &immediate);
}

/* What may find something to be stored goes the log's way where its client waits for something
 * already: so whatever stands behind it finds that stored. */
enum command_place session_place_of(const struct replica *replica, const struct session *session,
                                    const struct request *request) {
    const struct command *command = request->command;
    if (LIKELY(command->writes_with == NULL)) return command->place;
    bool may_store = command->writes_with[0] == 0 && command->may_write == NULL;
    if (may_store && session->pending_count > 0) return command->place;
    return command_place_of(command, replica->storages, request->args, request->count);
}

/* False: see run_at_once(). */
static bool carry_out(struct replica *replica, struct session *session,
                      const struct request *request) {
    const struct command *command = request->command;
    if (is_multi_command(session, command->id)) {
        multi_take(replica, session, request);
        return true;
    }
    if (session->in_multi && !(command->flags & COMMAND_NOT_QUEUED)) {
        multi_queue(replica, session, request);
        return true;
    }
    session_plan(replica, session, request);
    bool is_local = command->place == COMMAND_SESSION || command->place == COMMAND_LOCAL;
    if (UNLIKELY(replica->state < REPLICA_RUNNING) && !is_local &&
        subscriptions_are_early(replica)) {
        run_early(replica, session, request);
        return true;
    }
    switch (session_place_of(replica, session, request)) {
    case COMMAND_LOG:
        if (!try_as_read(replica, session, request)) session_write(replica, session, request);
        break;
    case COMMAND_READ:
        session_read(replica, session, request);
        break;
    case COMMAND_SESSION:
        return run_at_once(replica, session, request);
    case COMMAND_LOCAL:
        take_local(replica, session, request);
        break;
    }
    return true;
}

/* False: nothing was done, and the same is to be asked again. */
static bool route(struct replica *replica, struct session *session, const struct bytes *args,
                  uint32_t count) {
    struct reply nowhere = {.protocol = session->protocol};
    struct request request = {
        .command = command_resolve(session->names, args, count, &nowhere),
        .args = args,
        .count = count,
        .db = session->db,
        .protocol = session->protocol,
        .no_touch = session->no_touch,
    };
    session->last_command = request.command;
    struct verdict verdict =
        request.command == NULL ? verdict_run() : session_admit(replica, session, &request);
    session->wait.reason = verdict.kind == VERDICT_WAIT ? verdict.reason : REASON_NONE;
    if (UNLIKELY(verdict.kind == VERDICT_WAIT)) return false;
    uint8_t reply_mode = session->reply_mode;
    request.silent = take_silence(session);
    if (UNLIKELY(session->tracking != 0))
        request.is_tracked = session_choose_tracking(session, request.command);
    session->commands_processed++;
    if (request.command == NULL) {
        refuse_unresolved(replica, session, &request);
        return true;
    }
    if (request.silent && verdict.kind == VERDICT_RUN && is_never_silent(session, &request))
        request.silent = false;
    if (verdict.kind == VERDICT_REFUSE) {
        refuse(replica, session, &request, verdict);
    } else if (UNLIKELY(!carry_out(replica, session, &request))) {
        session->reply_mode = reply_mode;
        session->commands_processed--;
        return false;
    }
    return true;
}

/* --- parsing -----------------------------------------------------------------------------------
 */

/* A read runs at once where it can meet no deadline that only a tick makes good (SAFETY 3). */
static bool read_needs_no_room(struct replica *replica) {
    int64_t next = storages_next_deadline_ms(replica->storages);
    return may_read_at_once(replica) && (replica->config.read_mode == REPLICA_READ_LOCAL ||
                                         next > (int64_t)replica_present_ms(replica));
}

/* Whether the command just parsed, with nothing pending before it, leaves nothing to be kept: so
 * that an operator sees how a node does that is at its bound. (CONFIG SET may put a setting into
 * the log, and WAIT may wait: one of these a client, and small.) */
static bool needs_no_room(struct replica *replica, struct session *session) {
    struct reply nowhere = {.protocol = session->protocol};
    const struct command *command =
        command_resolve(session->names, session->parser.args, session->parser.count, &nowhere);
    if (command == NULL || session_admit_by_name(replica, session, command).kind != VERDICT_RUN)
        return true;
    if (session->in_multi || is_multi_command(session, command->id)) return false;
    switch (
        command_place_of(command, replica->storages, session->parser.args, session->parser.count)) {
    case COMMAND_LOG: /* Deferred commands may be waiting for it. */
        return command->id == COMMAND_ID_RAFT_EVICT && replica->deferral.is_holding;
    case COMMAND_READ:
        return read_needs_no_room(replica);
    case COMMAND_SESSION:
    case COMMAND_LOCAL:
        return true;
    }
    return false;
}

static void refuse_protocol(struct replica *replica, struct session *session) {
    char text[REQUEST_ERROR_SIZE];
    request_error(&session->parser, text);
    struct immediate immediate = immediate_begin(replica, session, take_silence(session));
    reply_error(&immediate.reply, text);
    immediate_end(replica, session, &immediate);
    /* What is pending is answered first; then the connection ends. */
    session->ending = SESSION_ENDS_AFTER_OUTPUT;
    session->input.size = session->input_consumed = 0;
}

/* At the node's bound: whether what was parsed has to wait for room. */
static bool is_held_up(struct replica *replica, struct session *session,
                       enum request_status status) {
    const struct request_parser *parser = &session->parser;
    switch (status) {
    case REQUEST_NEED_MORE:
        return session->input.size - session->input_consumed + parser->wanted > PARTIAL_AT_BOUND;
    case REQUEST_DONE:
        return !needs_no_room(replica, session);
    case REQUEST_ERROR:
        break;
    }
    return false;
}

/* The command that was just parsed begins at `start`. Returns where the scan has ended. */
static size_t look_ahead(struct replica *replica, const struct session *session, size_t start) {
    if (session->in_multi || !session->authenticated || !may_read_at_once(replica)) return start;
    struct bytes input = bytes_slice(buffer_bytes(&session->input), start, SIZE_MAX);
    return start + prefetch_pipeline(replica, session, input);
}

void session_take_in(struct replica *replica, struct session *session) {
    int64_t bulk_max = storages_settings(replica->storages)->proto_max_bulk_len;
    struct request_limits limits = {
        .bulk_max = bulk_max < QUERY_BYTES_MAX ? bulk_max : QUERY_BYTES_MAX,
        .args_max = REQUEST_ARGS_MAX,
        .unauthenticated = !session->authenticated,
    };
    size_t prefetched = 0; /* the input up to this offset */
    client_memory_begin_parsing(session);
    while (!session->closed && session->ending == SESSION_STAYS) {
        if (session->input_consumed == session->input.size) break;
        /* Goes on when that is answered: session_pop(), or done at last: client_pause.c. */
        if (session->waiting_locals > 0 || session->is_postponed) {
            session->holds = true;
            break;
        }
        bool full = replica_is_full(replica);
        if (session_is_held(replica, session, full)) {
            session->was_held_by_window |= read_window_is_full(session);
            session_pause(replica, session);
            break;
        }
        enum request_status status =
            request_parse(&session->parser, &limits, session->input.data + session->input_consumed,
                          session->input.size - session->input_consumed);
        if (full && is_held_up(replica, session, status)) {
            session->wait.needs_room = true;
            session_pause(replica, session);
            if (status == REQUEST_DONE) break; /* It is parsed again when there is room. */
        }
        session->input_consumed += session->parser.consumed;
        if (status == REQUEST_NEED_MORE) break;
        session->wait.needs_room = false;
        if (status == REQUEST_ERROR) {
            refuse_protocol(replica, session);
            break;
        }
        if (session->input_consumed > prefetched && session->pending_count == 0 &&
            session->input_consumed < session->input.size)
            prefetched =
                look_ahead(replica, session, session->input_consumed - session->parser.consumed);
        if (!route(replica, session, session->parser.args, session->parser.count)) {
            session->input_consumed -= session->parser.consumed;
            session_pause(replica, session);
            break;
        }
        limits.unauthenticated = !session->authenticated;
    }
    bool is_empty = session->input_consumed == session->input.size;
    if (is_empty) session->input.size = session->input_consumed = 0;
    if (session->arrival != NULL && (is_empty || session->input_consumed > 0)) {
        arrival_end(session);
    } else if (is_empty && session->input.capacity > 65536) {
        buffer_clear(&session->input);
    }
    client_memory_end_parsing(session);
}

char *session_input_room(struct session *session, size_t *size) {
    /* What is kept may be large: it moves up only when that is as much again. */
    if (session->input_consumed > session->input.size / 2) {
        buffer_consume(&session->input, session->input_consumed);
        session->input_consumed = 0;
    }
    size_t least = *size == 0 ? 16384 : *size, room = least;
    size_t large = arrival_capacity(session);
    if (UNLIKELY(large > 0) && client_memory_claim(session, large)) arrival_begin(session, large);
    size_t left = session->input.capacity - session->input.size;
    bool suffices = left > 0 && *size <= left && session->parser.wanted <= left;
    if (session->arrival != NULL && !suffices) arrival_end(session); /* a second large one */
    if (session->arrival != NULL) {
        *size = left;
        return session->input.data + session->input.size;
    }
    if (session->parser.wanted > room && session->parser.wanted > 32768)
        room = session->parser.wanted;
    if (!client_memory_reserve(session, &session->input, room)) room = least;
    char *at = buffer_reserve(&session->input, room);
    *size = session->input.capacity - session->input.size;
    return at;
}
