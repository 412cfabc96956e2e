/* requests.c: reads a link's requests, and decides when each is answered.
 *
 * A request is RESUME with the commands of the state, ROUND with a client's commands, or END. Its
 * commands run as they arrive. Its trailer follows when all of its bytes have arrived, and the
 * reply queue is empty. */
#include "base/memory.h"
#include "base/number.h"
#include "src/replica/agent/agent_internal.h"
#include "src/replica/session/output.h"
#include "src/replica/state/task.h"

/* As for a client that has closed its sending side, on a connection without an agent. */
enum { ENDLESS_TASK_US = 1000 * 1000 };

static void fail_protocol(struct replica *replica, struct session *session, const char *reason) {
    struct immediate immediate = immediate_begin(replica, session, false);
    reply_error_format(&immediate.reply, "ERR Protocol error: %s", reason);
    immediate_end(replica, session, &immediate);
    session_end(session, SESSION_ENDS_AFTER_OUTPUT);
}

/* --- the command that begins a request -------------------------------------------------------- */

enum { NUMBERS_MAX = 5 };

static bool read_numbers(const struct request *request, uint64_t numbers[NUMBERS_MAX]) {
    if (request->count > 2 + NUMBERS_MAX) return false;
    for (uint32_t i = 2; i < request->count; i++)
        if (!number_parse_u64(request->args[i], &numbers[i - 2])) return false;
    return true;
}

static bool begin_request(struct agent_link *link, enum link_phase phase, uint64_t size) {
    if (size > INT32_MAX) return false;
    link->phase = phase;
    link->request = (struct link_request){.size = (uint32_t)size, .left = (uint32_t)size};
    return true;
}

/* False if the parsed command cannot begin a request now. */
static bool take_request(struct replica *replica, struct session *session) {
    struct agent_link *link = session->agent;
    struct request request = session_parsed_request(session, &session->parser);
    uint64_t numbers[NUMBERS_MAX] = {0};
    if (!command_is_of_agent(request.command) || !read_numbers(&request, numbers)) return false;
    uint16_t id = request.command->id;
    if (link->phase == LINK_NEW) {
        link->resumed_id = numbers[1];
        link->epoch = numbers[2];
        link->moves = numbers[3];
        session->ledger.messages = numbers[4];
        return id == ID_AGENT_RESUME && begin_request(link, LINK_REPLAY, numbers[0]);
    }
    if (id == ID_AGENT_END && begin_request(link, LINK_END, 0)) {
        end_begin(replica, session, numbers[0], numbers[1]);
        return true;
    }
    if (id != ID_AGENT_ROUND || numbers[0] <= link->round ||
        !begin_request(link, LINK_ROUND, numbers[1]))
        return false;
    link->round = numbers[0];
    round_begin(replica, session);
    return true;
}

/* --- its commands ----------------------------------------------------------------------------- */

/* A node-local command has no other way to report that this node cannot run it. A replayed one must
 * succeed, unless it is only queued: then its error makes the transaction fail. */
static void check_last_reply(struct replica *replica, struct session *session) {
    struct agent_link *link = session->agent;
    if (!link->request.has_local_reply || session->queue.count > 0 ||
        session->ending == SESSION_ENDS_NOW)
        return;
    uint64_t at = link->request.local_reply_at;
    struct bytes reply =
        output_since(session, at > session->framed_until ? at : session->framed_until);
    bool has_failed = bytes_begin_with(reply, BYTES("-"));
    link->request.has_local_reply = false;
    if (has_failed && is_node_error(replica, bytes_slice(reply, 1, SIZE_MAX)))
        session_leave_node(replica, session);
    if (link->phase != LINK_REPLAY) return;
    if (has_failed && !session->in_multi) session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    session->output.size -= unframed_output(session).size;
}

/* Returns false if the command has to wait. */
static bool take_replayed(struct replica *replica, struct session *session,
                          struct request *request) {
    struct link_request *replay = &session->agent->request;
    const struct command *command = request->command;
    uint64_t numbers[NUMBERS_MAX];
    if (session->queue.count > 0) return false;
    if (command != NULL && command->id == ID_AGENT_STATE && read_numbers(request, numbers)) {
        replay->state_flags = (uint32_t)numbers[0];
        return true;
    }
    if (command != NULL &&
        (agent_command_refusal(replica, command) != NULL || command->id == ID_EXEC ||
         (command->place != COMMAND_SESSION && !session->in_multi))) {
        fail_protocol(replica, session, "this command is no part of a connection's state");
        return true;
    }
    struct verdict verdict = session_admit_parsed(replica, session, request);
    if (verdict.kind == VERDICT_WAIT) return false;
    note_local_reply(session);
    return session_take_admitted(replica, session, request, verdict);
}

/* A round's replies are sent together, so they must stay below the limits for unsent output. */
static bool has_enough_replies(const struct replica *replica, const struct session *session) {
    const struct link_request *request = &session->agent->request;
    if (session->agent->phase != LINK_ROUND || request->consumed == 0 ||
        request->consumed < request->kept)
        return false;
    size_t size = unframed_output(session).size, limit = session_output_limit(replica, session);
    return request->consumed >= AGENT_ROUND_BYTES || size > AGENT_ROUND_BYTES ||
           size > replica->config.output_bytes_soft || (limit != 0 && size > limit / 4);
}

/* Returns true if the next command may follow at once. */
static bool take_command(struct replica *replica, struct session *session) {
    struct link_request *request = &session->agent->request;
    size_t before = session->input_consumed;
    enum request_status status = session_parse(replica, session, request->left);
    uint32_t parsed = (uint32_t)(session->input_consumed - before);
    if (status == REQUEST_ERROR) return false;
    request->left -= parsed;
    if (status == REQUEST_NEED_MORE) {
        /* Empty lines are parsed, and are no command. */
        if (request->left == 0) request->consumed = request->size;
        if (request_is_partial(&session->parser) && !session->paused && !session->holds &&
            session->input.size - session->input_consumed >= request->left)
            fail_protocol(replica, session, "the size of a round ends inside a command");
        return false;
    }
    struct request command = session_parsed_request(session, &session->parser);
    uint32_t end = request->size - request->left;
    if (session->agent->phase == LINK_REPLAY ? take_replayed(replica, session, &command)
                                             : round_take(replica, session, &command, end)) {
        request->consumed = end;
        state_note_transaction(session);
        return true;
    }
    session->input_consumed -= parsed;
    request->left += parsed;
    if (!request->is_cut) session_pause(replica, session);
    return request->is_cut;
}

static void discard_rest(struct session *session) {
    struct link_request *request = &session->agent->request;
    size_t arrived = session->input.size - session->input_consumed;
    uint32_t size = arrived < request->left ? (uint32_t)arrived : request->left;
    if (request_is_partial(&session->parser)) request_clear(&session->parser);
    session->input_consumed += size;
    request->left -= size;
    session->wait.reason = REASON_NONE;
    session->wait.needs_room = false;
}

static void take_commands(struct replica *replica, struct session *session) {
    struct link_request *request = &session->agent->request;
    if (!round_is_ready(replica, session)) return;
    while (request->left > 0) {
        check_last_reply(replica, session);
        if (session->ending != SESSION_STAYS) return;
        request->is_cut |= has_enough_replies(replica, session);
        if (request->is_cut) discard_rest(session);
        if (request->is_cut || !take_command(replica, session)) return;
    }
}

void agent_take_in(struct replica *replica, struct session *session) {
    struct agent_link *link = session->agent;
    if (link->phase == LINK_NEW || link->phase == LINK_IDLE) {
        if (session_parse(replica, session, SIZE_MAX) != REQUEST_DONE) return;
        if (link->phase == LINK_IDLE && unframed_output(session).size > 0)
            frame_output(replica, session, 0);
        if (!take_request(replica, session))
            fail_protocol(replica, session, "expected AGENT ROUND with a higher number, or END");
        session_mark_dirty(replica, session);
    }
    uint32_t left = link->request.left;
    enum verdict_reason reason = session->wait.reason;
    if (session->ending == SESSION_STAYS) take_commands(replica, session);
    /* For agent_tend(). A waiting command is tried in every iteration, which must not keep the
     * event loop busy. */
    if (link->request.left != left || session->wait.reason != reason)
        session_mark_dirty(replica, session);
}

/* --- its answer ------------------------------------------------------------------------------- */

static bool is_blocked(const struct replica *replica, const struct session *session) {
    if (session->task != NULL && session->task->may_never_end)
        return replica->now.now_us - session->last_active_us >= ENDLESS_TASK_US;
    return session_waits_for_keys(session) || session_is_stopped(session) ||
           session_awaits_index(session);
}

/* Before its first reply, all that a round has in the output are messages. They must not wait. */
static void send_while_waiting(struct replica *replica, struct session *session) {
    struct link_request *request = &session->agent->request;
    bool has_replies = request->kept > 0 || request->awaits == AWAITS_RESUME ||
                       (request->consumed > 0 && !request->is_alone);
    if (has_replies && !session->is_parked) return;
    bool reports = !request->is_reported && is_blocked(replica, session);
    request->is_reported |= reports;
    if (reports || (unframed_output(session).size > 0 && session_is_blocked(session)))
        frame_output(replica, session, reports ? AGENT_BLOCKED : 0);
}

static void answer_request(struct replica *replica, struct session *session) {
    struct agent_link *link = session->agent;
    check_last_reply(replica, session);
    if (link->phase == LINK_REPLAY && !state_end_replay(session))
        session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    if (link->phase == LINK_ROUND) round_end(replica, session);
    if (link->phase == LINK_END) end_finish(replica, session);
    if (session->ending == SESSION_ENDS_NOW) return;
    uint16_t flags = link->request.flags | AGENT_DONE;
    if (session->ending != SESSION_STAYS && (flags & AGENT_NOT_KEPT) == 0) flags |= AGENT_CLOSE;
    frame_output(replica, session, flags);
    session->is_framing = session->ending == SESSION_STAYS;
    link->phase = LINK_IDLE;
}

void agent_tend(struct replica *replica, struct session *session) {
    struct agent_link *link = session->agent;
    struct link_request *request = &link->request;
    if (session->ending == SESSION_ENDS_NOW || !session->is_framing) return;
    bool ends = session->ending != SESSION_STAYS;
    if (link->phase == LINK_NEW || link->phase == LINK_IDLE) {
        if (ends || unframed_output(session).size > 0)
            frame_output(replica, session, ends ? AGENT_CLOSE : 0);
        session->is_framing = !ends;
        return;
    }
    bool is_resumed = request->awaits == AWAITS_RESUME && session->queue.count == 0;
    if (!ends && (is_resumed ||
                  (request->left > 0 && !request->is_cut && has_enough_replies(replica, session))))
        session_take_in(replica, session);
    if (session->ending == SESSION_ENDS_NOW) return;
    if (session->queue.count > 0 || (request->left > 0 && session->ending == SESSION_STAYS)) {
        if (link->phase == LINK_ROUND) send_while_waiting(replica, session);
        return;
    }
    answer_request(replica, session);
    if (session->input_consumed < session->input.size) session_take_in(replica, session);
}

uint64_t agent_moves(const struct session *session) {
    return session->agent->moves;
}

void agent_destroy_link(struct session *session) {
    buffer_clear(&session->agent->login);
    memory_release(session->agent);
    session->agent = NULL;
}

/* --- while a script runs ---------------------------------------------------------------------- */

/* The size of the AGENT ROUND that `input` begins with, or 0. */
static size_t peek_round(const struct session *session, struct bytes input,
                         uint64_t numbers[NUMBERS_MAX]) {
    struct request_limits limits = {.bulk_max = input.size, .args_max = 2 + NUMBERS_MAX};
    struct request_parser parser = {0};
    struct request request = {0};
    if (request_parse(&parser, &limits, input.data, input.size) == REQUEST_DONE)
        request = session_parsed_request(session, &parser);
    bool is_round = request.command != NULL && request.command->id == ID_AGENT_ROUND &&
                    read_numbers(&request, numbers);
    size_t size = is_round ? parser.consumed : 0;
    request_clear(&parser);
    return size;
}

/* A repeated round waits, because it may have run already. */
size_t agent_answer_while_busy(struct session *session, struct bytes input, struct buffer *out,
                               size_t answer(void *, struct session *, struct bytes,
                                             struct buffer *),
                               void *context) {
    struct agent_link *link = session->agent;
    struct replica *replica = session->memory.replica;
    uint64_t numbers[NUMBERS_MAX];
    size_t start = peek_round(session, input, numbers);
    if (start == 0 || link->phase != LINK_IDLE || link->resumed_id != 0 || link->was_pinned ||
        numbers[0] <= link->round || numbers[1] > input.size - start)
        return 0;
    size_t size = numbers[1];
    link->request = (struct link_request){.size = (uint32_t)size, .replaced = 1 << AGENT_SETTINGS};
    link->request.consumed =
        (uint32_t)answer(context, session, bytes_slice(input, start, size), out);
    if (link->request.consumed == 0 ||
        is_node_error(replica, bytes_slice(buffer_bytes(out), 1, SIZE_MAX)))
        return 0;
    link->round = numbers[0];
    round_end(replica, session);
    frame_aside(replica, session, out);
    return start + size;
}
