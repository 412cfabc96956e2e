/* session.c: one client. Cuts its input into rounds, and decides when it moves, waits or fails. */
#include "base/memory.h"
#include "resp/reply.h"
#include "src/agent/core/agent_internal.h"

enum {
    CLUSTERDOWN_MS = 5 * 1000,
    UNKNOWN_MS = 60 * 1000,
    LEDGER_MS = 120 * 1000, /* after which the cluster removes a ledger without a holder */
    RETRY_MS = 200,         /* before nodes that have failed a client are tried again */
    DESERTIONS_MAX = 6,
    UNAUTHENTICATED_BYTES_MAX = 1 << 20,
};

struct session *session_create(struct agent *agent) {
    struct session *session = memory_allocate(sizeof(*session));
    *session = (struct session){.client = channel_create(agent, CHANNEL_CLIENT, NULL),
                                .round_bytes_max = WINDOW_BYTES,
                                .flags = AGENT_NEEDS_LOGIN,
                                .command_max = UNAUTHENTICATED_BYTES_MAX,
                                .next = agent->sessions};
    session->client->session = session;
    if (session->next != NULL) session->next->previous = session;
    return agent->sessions = session;
}

void session_destroy(struct agent *agent, struct session *session) {
    *(session->previous == NULL ? &agent->sessions : &session->previous->next) = session->next;
    if (session->next != NULL) session->next->previous = session->previous;
    request_clear(&session->parser);
    for (size_t i = 0; i < COUNT_OF(session->state); i++)
        buffer_clear(&session->state[i]);
    memory_release(session);
}

void session_close_client(struct agent *agent, struct session *session) {
    if (session->client->is_closed && session->unread_bytes > 0)
        session->unread_round = session->round_number;
    link_end(agent, session);
    order_forget(agent, session);
    buffer_clear(&session->client->input.buffer);
    session->client->input.start = 0;
    channel_release(agent, session->client, true);
    session->client = NULL;
    session->stalled_ms = 0;
    buffer_clear(&session->state[AGENT_TRANSACTION]);
}

static void write_error(struct agent *agent, struct session *session, const char *text) {
    reply_error(&(struct reply){.out = &session->client->output.buffer, .protocol = 2}, text);
    channel_mark_changed(agent, session->client);
}

/* The client is closed because the agent knows no command: after a MULTI or SELECT that has failed,
 * the next command must not run. A round that was sent without a ledger has written nothing. */
void session_fail(struct agent *agent, struct session *session) {
    static const char unknown[] = "UNKNOWN The agent has lost its node, and cannot find out the "
                                  "result. The command may have been executed";
    struct buffer down = {0};
    buffer_append_format(&down, "CLUSTERDOWN The agent cannot use any node, so this attempt was "
                                "not executed");
    nodes_describe_problem(agent, &down);
    buffer_append_byte(&down, '\0');

    struct request_limits limits = {.bulk_max = UINT32_MAX, .args_max = REQUEST_ARGS_MAX};
    struct bytes input = queue_bytes(&session->client->input);
    size_t undecided = session->ledger != 0 ? session->round.size : 0;
    size_t output_max = channel_unsent(session->client) + 4 * WINDOW_BYTES;
    request_clear(&session->parser);
    for (size_t at = 0; at < input.size && channel_unsent(session->client) < output_max;
         at += session->parser.consumed) {
        if (request_parse(&session->parser, &limits, input.data + at, input.size - at) !=
            REQUEST_DONE)
            break;
        write_error(agent, session, at < undecided ? unknown : down.data);
    }
    buffer_clear(&down);
    agent->statistics.failures++;
    session_close_client(agent, session);
}

/* --- Rounds ----------------------------------------------------------------------------------- */

static size_t input_size(const struct session *session) {
    return session->client->input.buffer.size - session->client->input.start;
}

static size_t command_max(const struct session *session) {
    bool is_limited = (session->flags & AGENT_NEEDS_LOGIN) != 0 &&
                      session->command_max > UNAUTHENTICATED_BYTES_MAX;
    return is_limited ? UNAUTHENTICATED_BYTES_MAX : session->command_max;
}

void session_open_round(struct agent *agent, struct session *session, size_t size) {
    session->round = (struct round){.is_open = true, .size = size};
    session->round_number++;
    session->unread_bytes = 0;
    agent->statistics.rounds++;
    order_note_round(agent, session, input_size(session) > size);
    link_send_round(agent, session);
}

static void close_for_size(struct agent *agent, struct session *session) {
    agent_log(agent, true, "Closing a client that has reached client-query-buffer-limit");
    session_close_client(agent, session);
}

/* The first command is malformed or too large. CONFIG SET may have changed the limits, so an empty
 * round fetches them first. */
static void refuse_command(struct agent *agent, struct session *session, bool is_malformed) {
    if (!session->has_checked_limits) {
        session->has_checked_limits = true;
        request_clear(&session->parser);
        session_open_round(agent, session, 0);
    } else if (is_malformed) {
        char text[REQUEST_ERROR_SIZE];
        request_error(&session->parser, text);
        write_error(agent, session, text);
        session_close_client(agent, session);
    } else {
        close_for_size(agent, session);
    }
}

static bool is_message(const struct request_parser *parser) {
    struct bytes name = parser->args[0];
    return name.size >= strlen("publish") && (bytes_equal_ignoring_case(name, BYTES("publish")) ||
                                              bytes_equal_ignoring_case(name, BYTES("spublish")));
}

static void begin_round(struct agent *agent, struct session *session) {
    struct request_parser *parser = &session->parser;
    struct request_limits limits = {.bulk_max = session->bulk_max,
                                    .args_max = REQUEST_ARGS_MAX,
                                    .unauthenticated = (session->flags & AGENT_NEEDS_LOGIN) != 0};
    struct bytes input = queue_bytes(&session->client->input);
    enum request_status status = request_parse(parser, &limits, input.data, input.size);
    if (status != REQUEST_DONE) {
        /* Empty lines are dropped. */
        queue_consume(&session->client->input, parser->consumed);
        size_t memory = request_memory(parser), size = input_size(session);
        if (status == REQUEST_ERROR || (size > memory ? size : memory) > command_max(session))
            refuse_command(agent, session, status == REQUEST_ERROR);
        return;
    }
    size_t size = parser->consumed;
    bool has_message = is_message(parser);
    input = bytes_slice(input, 0, session->round_bytes_max);
    while (size < input.size) {
        status = request_parse(parser, &limits, input.data + size, input.size - size);
        if (status != REQUEST_DONE) break;
        size += parser->consumed;
        has_message |= is_message(parser);
    }
    /* The next round begins where the node stops, so what follows is parsed again. */
    if (status != REQUEST_DONE) request_clear(parser);
    if (has_message)
        order_hold(agent, session, size);
    else
        session_open_round(agent, session, size);
}

/* --- What the session needs ------------------------------------------------------------------- */

static bool link_works(const struct session *session) {
    return session->link != NULL && session->link->node->failing_ms < PATIENCE_MS;
}

static bool has_commands(const struct session *session) {
    return session->round.size > 0 ||
           (input_size(session) > 0 &&
            !(request_is_partial(&session->parser) && session->is_parsed));
}

/* A subscriber that has lost its link gets messages again when a round has resumed its ledger. */
static bool awaits_messages(const struct session *session) {
    return session_is_subscribed(session) && session->has_missed_messages;
}

/* An idle client gets a link with its next command. */
static bool needs_link(const struct session *session) {
    return session->client == NULL || has_commands(session) ||
           (session->flags & (AGENT_CACHES | AGENT_SUBSCRIBED)) != 0;
}

/* As on a node, a client may send a long pipeline before it reads. Its requests then wait while
 * they take less memory than its replies. */
static bool awaits_reader(const struct session *session) {
    size_t unsent = channel_unsent(session->client);
    return unsent > WINDOW_BYTES && unsent > input_size(session);
}

bool session_is_sending(const struct session *session) {
    return has_commands(session) && !session->round.is_blocked && !awaits_reader(session) &&
           session->stalled_ms < PATIENCE_MS;
}

/* A blocked client is read on, so that its departure is seen. */
static bool wants_input(const struct session *session) {
    if (session->has_input_ended) return false;
    return input_size(session) - session->round.size < WINDOW_BYTES || !has_commands(session) ||
           session->round.is_blocked || awaits_reader(session);
}

/* A client that only half-closes gets its replies. One that has given up waiting may have repeated
 * its commands elsewhere, so they must not run late. */
static bool has_left(const struct session *session) {
    if (!session->has_input_ended) return false;
    return !has_commands(session) || session->round.is_blocked ||
           (session->may_have_timed_out && !link_works(session));
}

static void serve_client(struct agent *agent, struct session *session) {
    /* Only writing a pop's reply shows whether the client has closed, or only half-closed. Until
     * then, neither END nor another round may prevent putting the pop back. */
    if (session->has_input_ended && session->client->public.has_pop && session->unread_bytes > 0) {
        if (session->client->is_closed) session_close_client(agent, session);
        return;
    }
    if (session->link_state == LINK_READY && !session->round.is_open && has_commands(session) &&
        link_works(session) && !awaits_reader(session) && session->order.held_size == 0) {
        begin_round(agent, session);
        session->is_parsed = true;
    }
    if (session->client == NULL) return;
    if (awaits_messages(session) && session->link_state == LINK_READY && !session->round.is_open &&
        session->order.held_size == 0)
        session_open_round(agent, session, 0);
    if (has_left(session)) {
        session_close_client(agent, session);
    } else if (input_size(session) - session->round.size >
               command_max(session) + 4 * WINDOW_BYTES) {
        close_for_size(agent, session);
    } else {
        channel_pause(agent, session->client, !wants_input(session));
        /* The node's limits then apply to the messages of a client that does not read. */
        if (session->link_state == LINK_READY)
            channel_pause(agent, session->link,
                          channel_unsent(session->client) > WINDOW_BYTES &&
                              (!session->round.is_open || session->round.is_blocked));
    }
}

void session_advance(struct agent *agent, struct session *session) {
    if (session->client != NULL) serve_client(agent, session);
    if (session->client == NULL && session->ledger == 0) {
        if (session->link != NULL) link_end(agent, session);
        session_destroy(agent, session);
    } else if (session->link == NULL && agent->current != NULL &&
               (session->tried & agent->current->bit) == 0 && needs_link(session)) {
        link_open(agent, session, agent->current);
    }
}

void sessions_advance(struct agent *agent) {
    for (struct session *session = agent->sessions, *next; session != NULL; session = next) {
        next = session->next;
        session_advance(agent, session);
    }
}

/* --- Time ------------------------------------------------------------------------------------- */

/* A slow read stops each node's probe in turn, so the patience for a round doubles. */
static void check_link(struct agent *agent, struct session *session) {
    const struct node *node = session->link->node;
    struct round *round = &session->round;
    if (session->link_state == LINK_GREETING && node->busy_ms > 0) {
        session->link_ms = 0;
    } else if (session->link_state == LINK_GREETING && session->link_ms >= ANSWER_MS) {
        link_lose(agent, session);
    } else if (agent->current != NULL && strcmp(agent->current->id, node->id) != 0 &&
               node->failing_ms >= (uint32_t)PATIENCE_MS << round->desertions) {
        if (round->is_open && session->link_state == LINK_READY) {
            if (round->desertions < DESERTIONS_MAX) round->desertions++;
            session->stalled_ms = 0;
        }
        link_lose(agent, session);
    }
}

static void give_up(struct agent *agent, struct session *session) {
    if (session->client != NULL)
        session_fail(agent, session);
    else
        session->ledger = 0;
}

/* The current node has failed this session. After a crash, the agent has no current node by now. */
static void try_other_node(struct agent *agent, struct session *session) {
    for (size_t i = 0; i < NODES_MAX; i++) {
        struct node *node = agent->nodes[i];
        if (node == NULL || !node_is_usable(node) || (session->tried & node->bit) != 0) continue;
        link_open(agent, session, node);
        return;
    }
    if (session->round.is_not_kept && session->stalled_ms >= CLUSTERDOWN_MS)
        give_up(agent, session);
    else if (session->link_ms >= RETRY_MS)
        session->tried = 0;
}

/* A node that has the round may only be slow. */
static uint32_t stall_limit_ms(const struct session *session) {
    if (session->client == NULL) return LEDGER_MS;
    bool may_run = session->ledger != 0 || session->link_state == LINK_READY;
    return (session->round.size > 0 && may_run) || !has_commands(session) ? UNKNOWN_MS
                                                                          : CLUSTERDOWN_MS;
}

/* A busy leader also delays the probes of its followers. */
static bool waits_for_script(const struct agent *agent, const struct session *session) {
    if (agent->current == NULL) return nodes_are_busy(agent);
    return session->link != NULL && session->link->node->busy_ms > 0;
}

static void check_stall(struct agent *agent, struct session *session) {
    bool is_served = link_works(session) && session->link_state != LINK_GREETING;
    if (session->client != NULL && !has_commands(session) && !awaits_messages(session)) {
        session->stalled_ms = 0;
        return;
    }
    if (waits_for_script(agent, session)) return;
    if (!is_served || session->tried != 0) add_tick(&session->stalled_ms);
    if (!is_served && session->stalled_ms >= stall_limit_ms(session)) give_up(agent, session);
}

void session_tick(struct agent *agent, struct session *session) {
    add_tick(&session->quiet_ms);
    add_tick(&session->link_ms);
    add_tick(&session->order.held_ms);
    if (session->link != NULL) check_link(agent, session);
    if (session->link == NULL && agent->current != NULL &&
        (session->tried & agent->current->bit) != 0 && needs_link(session) &&
        (session->client == NULL ? session->ledger != 0 : !has_left(session)))
        try_other_node(agent, session);
    check_stall(agent, session);
    if (session->client != NULL) channel_trim(session->client);
    if (session->link != NULL) channel_trim(session->link);
    if (!request_is_partial(&session->parser)) request_clear(&session->parser);
    session_advance(agent, session);
}
