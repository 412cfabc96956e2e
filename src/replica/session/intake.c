/* intake.c: takes a client's commands from its query buffer to the place where they run.
 *
 * From top to bottom: a command is parsed, admitted and routed. A write goes into the open batch, a
 * read runs at a read index, and a node-local command runs without the log. Parsing continues while
 * earlier commands wait in the reply queue (pending.c), up to the limits of backpressure.c.
 *
 * A queued command runs with the state that its connection had when it was parsed. Part of that
 * state is copied into its `struct request`. The rest, such as the user, cannot change while a
 * command is queued: see check_earlier_commands() in admission.c. */
#include "src/replica/session/admission.h"
#include "src/replica/session/arrival.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/output.h"
#include "src/replica/session/prefetch.h"
#include "src/replica/session/reply_mode.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/session/slot_checks.h"
#include "src/replica/session/speculation.h"
#include "storages/core/acl/users.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/structures/settings.h"
#include "storages/generic/populate.h"

/* For the steps of each command. An agent's links use them too, so the compiler would call them. */
#define STEP inline __attribute__((always_inline))

static bool take_command(struct replica *replica, struct session *session);
static STEP bool route(struct replica *replica, struct session *session,
                       const struct request *request);
static bool take_session_command(struct replica *replica, struct session *session,
                                 const struct request *request);
static void take_local(struct replica *replica, struct session *session,
                       const struct request *request);

/* --- parse ------------------------------------------------------------------------------------ */

static struct request_limits limits_of(const struct replica *replica,
                                       const struct session *session) {
    int64_t bulk_max = storages_settings(replica->storages)->proto_max_bulk_len;
    if (session->owner == NULL) bulk_max = QUERY_BYTES_MAX; /* The node's own JOIN may be larger. */
    return (struct request_limits){
        .bulk_max = bulk_max < QUERY_BYTES_MAX ? bulk_max : QUERY_BYTES_MAX,
        .args_max = REQUEST_ARGS_MAX,
        .unauthenticated = !session->authenticated,
    };
}

/* Returns true if the client's next command has to wait, and arranges for parsing to resume. */
static STEP bool stops_parsing(struct replica *replica, struct session *session, bool is_full) {
    /* Resumed when the earlier command is answered (pending.c) or released (client_pause.c). */
    if (session->queue.waiting > 0 || session->is_postponed) {
        session->holds = true;
        return true;
    }
    if (!session_is_held(replica, session, is_full)) return false;
    session->was_held_by_window |= read_window_is_full(session);
    session_pause(replica, session);
    return true;
}

/* See session_parse(). */
static STEP enum request_status parse_command(struct replica *replica, struct session *session,
                                              const struct request_limits *limits,
                                              size_t size_max) {
    size_t size = session->input.size - session->input_consumed;
    if (session->closed || session->ending != SESSION_STAYS || size == 0) return REQUEST_NEED_MORE;
    bool is_full = replica_is_full(replica);
    if (stops_parsing(replica, session, is_full)) return REQUEST_NEED_MORE;

    enum request_status status =
        request_parse(&session->parser, limits, session->input.data + session->input_consumed,
                      size < size_max ? size : size_max);
    if (is_full && session_needs_room(replica, session, status)) {
        session->wait.needs_room = true;
        session_pause(replica, session);
        /* It is parsed again when there is room. */
        if (status == REQUEST_DONE) return REQUEST_NEED_MORE;
    }
    session->input_consumed += session->parser.consumed;
    if (status == REQUEST_NEED_MORE) return status;
    session->wait.needs_room = false;
    if (status == REQUEST_ERROR) reject_protocol_error(replica, session);
    return status;
}

enum request_status session_parse(struct replica *replica, struct session *session,
                                  size_t size_max) {
    struct request_limits limits = limits_of(replica, session);
    return parse_command(replica, session, &limits, size_max);
}

/* Prefetches the keys of a pipeline of reads that begins with the command just parsed. Returns the
 * offset in the query buffer at which the scan ended. */
static size_t prefetch_input(struct replica *replica, const struct session *session) {
    size_t start = session->input_consumed - session->parser.consumed;
    if (session->in_multi || !session->authenticated || !replica_may_read_at_once(replica))
        return start;
    struct bytes input = bytes_slice(buffer_bytes(&session->input), start, SIZE_MAX);
    return start + prefetch_pipeline(replica, session, input);
}

static void take_commands(struct replica *replica, struct session *session) {
    struct request_limits limits = limits_of(replica, session);
    size_t prefetched = 0;
    while (parse_command(replica, session, &limits, SIZE_MAX) == REQUEST_DONE) {
        if (UNLIKELY(replica->departing.count > 0)) replica_order_departures(replica);
        if (session->input_consumed > prefetched && session->queue.count == 0 &&
            session->input_consumed < session->input.size)
            prefetched = prefetch_input(replica, session);
        if (!take_command(replica, session)) {
            session->input_consumed -= session->parser.consumed;
            if (session->agent == NULL) session_pause(replica, session);
            break;
        }
        limits.unauthenticated = !session->authenticated;
        if (UNLIKELY(session->queue.waiting > 0)) session_speculate(replica, session, &limits);
    }
}

void session_take_in(struct replica *replica, struct session *session) {
    client_memory_begin_parsing(session);
    if (LIKELY(session->agent == NULL)) take_commands(replica, session);
    /* That may have made it a link. */
    if (UNLIKELY(session->agent != NULL)) replica->callbacks->take_rounds(replica, session);
    if (UNLIKELY(session->subscribing.until != 0 || session->subscribing.is_stopped))
        replica->callbacks->gateway->end_parsing(replica, session);
    if (UNLIKELY(session->departure != DEPARTURE_NONE)) session_order_departure(replica, session);
    session_trim_input(session);
    client_memory_end_parsing(session);
}

/* --- admit ------------------------------------------------------------------------------------ */

STEP struct request session_parsed_request(const struct session *session,
                                           const struct request_parser *parser) {
    struct reply nowhere = {.protocol = session->protocol};
    const struct command *command =
        command_resolve(session->names, parser->args, parser->count, &nowhere);
    if (command != NULL && UNLIKELY(command->place == COMMAND_LOCAL))
        command = populate_resolve(command, parser->args, parser->count);
    else if (command != NULL && command->id == COMMAND_ID_ONCE)
        once_restore_name(session->names, parser->args, parser->count);
    return (struct request){
        .command = command,
        .args = parser->args,
        .count = parser->count,
        .db = session->db,
        .protocol = session->protocol,
        .no_touch = session->no_touch,
    };
}

static STEP struct verdict admit(struct replica *replica, struct session *session,
                                 struct request *request) {
    session->last_command = request->command;
    request->has_waited = session->wait.reason == REASON_READ_INDEX;
    struct verdict verdict = request->command == NULL
                                 ? session_admit_unresolved(replica, session, request)
                                 : session_admit(replica, session, request);
    session->wait.reason = verdict.kind == VERDICT_WAIT ? verdict.reason : REASON_NONE;
    if (UNLIKELY(verdict.kind == VERDICT_WAIT)) write_order_note_wait(replica, session, request);
    return verdict;
}

static STEP void count_command(struct session *session, struct request *request) {
    request->silent = reply_mode_take(session);
    if (UNLIKELY(session->tracking != 0))
        request->is_tracked = session_choose_tracking(session, request->command);
    session->commands_processed++;
}

static STEP bool take_admitted(struct replica *replica, struct session *session,
                               struct request *request, struct verdict verdict) {
    uint8_t reply_mode = session->reply_mode;
    count_command(session, request);
    if (UNLIKELY(request->command == NULL)) {
        reject_unresolved(replica, session, request);
        return true;
    }
    if (UNLIKELY(verdict.kind == VERDICT_REFUSE)) {
        reject_refused(replica, session, request, verdict);
        return true;
    }
    if (request->silent && reply_mode_is_ignored(session, request)) request->silent = false;
    if (LIKELY(route(replica, session, request))) return true;
    session->reply_mode = reply_mode;
    session->commands_processed--;
    return false;
}

/* Returns false if the command has to wait. It has then had no effect, and is parsed again. */
static bool take_command(struct replica *replica, struct session *session) {
    struct request request = session_parsed_request(session, &session->parser);
    struct verdict verdict = admit(replica, session, &request);
    return LIKELY(verdict.kind != VERDICT_WAIT) &&
           take_admitted(replica, session, &request, verdict);
}

struct verdict session_admit_parsed(struct replica *replica, struct session *session,
                                    struct request *request) {
    return admit(replica, session, request);
}

bool session_take_admitted(struct replica *replica, struct session *session,
                           struct request *request, struct verdict verdict) {
    return take_admitted(replica, session, request, verdict);
}

void session_log_admitted(struct replica *replica, struct session *session,
                          struct request *request) {
    count_command(session, request);
    session_write(replica, session, request);
}

/* --- route ------------------------------------------------------------------------------------ */

/* Some commands, such as PFCOUNT, read but may then store a cached result. Behind other queued
 * commands they go through the log, so that the client's later commands see that result. */
STEP enum command_place session_place_of(const struct replica *replica,
                                         const struct session *session,
                                         const struct request *request) {
    const struct command *command = request->command;
    if (LIKELY(command->writes_with == NULL)) return command->place;
    bool may_store = command->writes_with[0] == 0 && command->may_write == NULL &&
                     (command->flags & COMMAND_SCRIPTED) == 0;
    if (may_store && session->queue.count > 0) return command->place;
    return command_place_of(command, replica->storages, request->args, request->count);
}

/* Returns false as take_session_command() does. */
static STEP bool route(struct replica *replica, struct session *session,
                       const struct request *request) {
    const struct command *command = request->command;
    if (UNLIKELY(session->is_standalone) &&
        replica->callbacks->gateway->take(replica, session, request))
        return true;
    if (is_multi_command(session, command->id)) {
        multi_take(replica, session, request);
        return true;
    }
    if (session->in_multi && !(command->flags & COMMAND_NOT_QUEUED)) {
        multi_queue(replica, session, request);
        return true;
    }
    session_plan(replica, session, request);
    if (UNLIKELY(replica->state < REPLICA_RUNNING) && !command_is_node_local(command) &&
        subscriptions_are_early(replica)) {
        session_run_early(replica, session, request);
        return true;
    }
    switch (session_place_of(replica, session, request)) {
    case COMMAND_LOG:
        if (LIKELY(!may_be_tried(replica, session, command)) ||
            !session_try_as_read(replica, session, request))
            session_write(replica, session, request);
        break;
    case COMMAND_READ:
        session_read(replica, session, request);
        break;
    case COMMAND_SESSION:
        return take_session_command(replica, session, request);
    case COMMAND_LOCAL:
        take_local(replica, session, request);
        break;
    }
    return true;
}

/* --- a write: into the open batch; apply.c runs it and writes its reply ----------------------- */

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
        .restrictions = record_restrictions(replica, session, request->command),
        .client = session->id,
        .user = request->is_judged ? USER_OPERATOR : session->user,
        .count = request->count - 1,
        .position = session->position,
    };
    fields.flags |= session_memory_flag(session, request->command) | request_touch_flag(request);
    if (UNLIKELY(session->is_standalone)) fields.flags |= standalone_span_flag(request);

    session_push_write(replica, session, request);
    /* The client's later commands must not overtake one that blocks. */
    bool blocks =
        may_block(request) && !INJECTED(replica->config.planted, REPLICA_PLANTED_PARSE_ON);
    if (UNLIKELY(blocks || request->command->waits)) session_wait_for_last(session);

    struct batch *batch = replica_open_batch(replica);
    if (UNLIKELY(replica->elected_us > session->last_active_us || session->has_left_wait))
        batch->awaited_leader = true;
    /* The original of a substitute is still needed, and arrival_append() would overwrite it. */
    if (session->arrival != NULL && !request->is_substitute &&
        arrival_append(session, batch, &fields, request->args + 1))
        return;
    batch_append(batch, &fields, request->args + 1, session);
}

/* --- a read: at once, directly after the client's own write, or at a read index --------------- */

void session_read(struct replica *replica, struct session *session, const struct request *request) {
    bool is_first =
        session->queue.count == 0 || INJECTED(replica->config.planted, REPLICA_PLANTED_READ_EARLY);
    if (is_first && replica_may_read_at_once(replica)) {
        replica->statistics.reads_immediate++;
        if (session_run(replica, session, request, true, 0)) {
            replica->statistics.reads_lease++;
            if (UNLIKELY(session->follows)) session_park(replica, session, request->silent);
            return;
        }
    }
    session_push_read(replica, session, request);
    if (may_block(request)) session_wait_for_last(session);
}

/* --- a node-local command: without the log ---------------------------------------------------- */

/* The command runs, or its task is polled, when it is first in the reply queue. */
static void queue_local(struct replica *replica, struct session *session,
                        const struct request *request) {
    session_push_local(replica, session, request);
    if (request->command->waits) session_wait_for_last(session);
    session_pump(replica, session);
}

/* A SESSION command changes its connection's state, so it runs when it is parsed. Returns false if
 * it needs the log and has to wait until its client's login is final, or if it has made the
 * session an agent's link, which is parsed elsewhere. */
static bool take_session_command(struct replica *replica, struct session *session,
                                 const struct request *request) {
    if (!session_run_at_once(replica, session, request)) return false;
    if (UNLIKELY(session->task != NULL)) queue_local(replica, session, request);
    return request->command->id != ID_AGENT_RESUME || session->agent == NULL;
}

static void take_local(struct replica *replica, struct session *session,
                       const struct request *request) {
    if (session->queue.count == 0 && session_run(replica, session, request, false, 0)) return;
    queue_local(replica, session, request);
}
