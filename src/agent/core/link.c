/* link.c: a client's connection to a node. It sends PING, then RESUME, then the rounds.
 *
 * RESUME carries the client's password, so it waits until PING has named the right cluster. */
#include "base/number.h"
#include "src/agent/core/agent_internal.h"

enum { ROUND_BYTES_MIN = 4096 };

/* AGENT `verb`, with numbers as its arguments. `start` is the command up to them. */
static void write_request(struct agent *agent, struct channel *link, struct bytes start,
                          const uint64_t *numbers, size_t count) {
    channel_write(agent, link, start);
    for (size_t i = 0; i < count; i++) {
        char digits[NUMBER_TEXT_MAX], length[NUMBER_TEXT_MAX];
        size_t size = number_print_u64(digits, numbers[i]);
        struct buffer *out = &link->output.buffer;
        buffer_append_byte(out, '$');
        buffer_append(out, length, number_print_u64(length, size));
        buffer_append_bytes(out, BYTES("\r\n"));
        buffer_append(out, digits, size);
        buffer_append_bytes(out, BYTES("\r\n"));
    }
}

void link_open(struct agent *agent, struct session *session, struct node *node) {
    session->link = channel_create(agent, CHANNEL_LINK, node);
    session->link->session = session;
    session->link_state = LINK_GREETING;
    session->link_ms = 0;
    node->link_count++;
    channel_write(agent, session->link, BYTES(PING_REQUEST));
}

static void send_resume(struct agent *agent, struct session *session) {
    size_t size = 0;
    for (size_t i = 0; i < COUNT_OF(session->state); i++)
        size += session->state[i].size;
    uint64_t numbers[] = {size, session->ledger, ++session->epoch, agent->node_changes,
                          session->messages};
    write_request(agent, session->link, BYTES("*7\r\n$5\r\nAGENT\r\n$6\r\nRESUME\r\n"), numbers,
                  COUNT_OF(numbers));
    for (size_t i = 0; i < COUNT_OF(session->state); i++)
        channel_write(agent, session->link, buffer_bytes(&session->state[i]));
    session->link_state = LINK_RESUMING;
}

void link_continue_round(struct agent *agent, struct session *session) {
    struct round *round = &session->round;
    if (session->link_state != LINK_READY || round->written == round->size) return;
    struct bytes whole = bytes_slice(queue_bytes(&session->client->input), 0, round->size);
    struct bytes piece = bytes_slice(whole, round->written, WINDOW_BYTES);
    channel_write(agent, session->link, piece);
    round->written += piece.size;
}

void link_send_round(struct agent *agent, struct session *session) {
    uint64_t numbers[] = {session->round_number, session->round.size};
    write_request(agent, session->link, BYTES("*4\r\n$5\r\nAGENT\r\n$5\r\nROUND\r\n"), numbers,
                  COUNT_OF(numbers));
    session->round.written = 0;
    link_continue_round(agent, session);
}

static void release_link(struct agent *agent, struct session *session, bool sends_output) {
    session->link->node->link_count--;
    channel_release(agent, session->link, sends_output);
    session->link = NULL;
    session->link_state = LINK_NONE;
    session->link_ms = 0;
}

/* If a round is in doubt, END keeps a frozen node from running it late, and puts back what it has
 * popped. END also removes subscriptions. Otherwise the ledger may as well expire. */
void link_end(struct agent *agent, struct session *session) {
    bool can_end = session->link_state == LINK_READY && !session->round.is_open;
    if (session->round.size > 0) session->unread_round = session->round_number;
    session->round = (struct round){0};
    if (can_end && session->ledger != 0) {
        uint64_t numbers[] = {session->ledger, session->unread_round};
        write_request(agent, session->link, BYTES("*4\r\n$5\r\nAGENT\r\n$3\r\nEND\r\n"), numbers,
                      COUNT_OF(numbers));
        session->link_state = LINK_ENDING;
        channel_pause(agent, session->link, false);
    }
    if (session->unread_round == 0 && !session_is_subscribed(session)) session->ledger = 0;
    if (session->link != NULL && (!can_end || session->ledger == 0))
        release_link(agent, session, can_end);
}

static void invalidate_cache(struct agent *agent, struct session *session) {
    if ((session->flags & AGENT_CACHES) != 0)
        channel_write(agent, session->client, BYTES(">2\r\n$10\r\ninvalidate\r\n_\r\n"));
}

/* Without subscriptions or a round in doubt, the next write opens a new ledger, which costs as much
 * as resuming. */
void link_lose(struct agent *agent, struct session *session) {
    struct round *round = &session->round;
    bool was_ready = session->link_state == LINK_READY;
    if (round->size == 0 && !session_is_subscribed(session)) *round = (struct round){0};
    if (!was_ready || round->is_open) session->tried |= session->link->node->bit;
    release_link(agent, session, false);
    if (!was_ready) return;
    agent->statistics.moves++;
    round->is_repeated = round->is_open;
    if (!round->is_open && !session_is_subscribed(session)) session->ledger = 0;
    session->has_missed_messages = true;
    invalidate_cache(agent, session);
    if ((session->flags & AGENT_PINNED) != 0 && (session->ledger == 0 || !round->is_open))
        session_close_client(agent, session);
}

/* --- Input ------------------------------------------------------------------------------------ */

/* Nodes that are full refuse a client as they would refuse its direct connection. */
static void take_refusal(struct agent *agent, struct session *session, struct bytes line) {
    bool is_full = ping_read(line).result == PING_FULL;
    link_lose(agent, session);
    if (!is_full || session->client == NULL || session->epoch > 0) return;
    for (size_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = agent->nodes[i];
        if (node != NULL && node_is_usable(node) && (session->tried & node->bit) == 0) return;
    }
    channel_write(agent, session->client, line);
    channel_write(agent, session->client, BYTES("\r\n"));
    session_close_client(agent, session);
}

static void take_line(struct agent *agent, struct session *session, struct bytes line) {
    if (bytes_equal(line, BYTES(AGENT_BUSY_LINE))) return; /* The node takes it for a probe. */
    struct ping ping = ping_read(line);
    if (session->link_state == LINK_GREETING &&
        node_is_confirmed(agent, session->link->node, &ping))
        send_resume(agent, session);
    else
        take_refusal(agent, session, line);
}

static void take_state(struct agent *agent, struct session *session,
                       const struct agent_frame *frame) {
    session->flags = frame->flags;
    session->bulk_max = frame->bulk_max;
    session->command_max = frame->command_max;
    session->link_ms = 0;
    for (size_t i = 0; frame->replaced != 0 && i < AGENT_PARTS; i++) {
        if ((frame->replaced & 1 << i) == 0) continue;
        if (i == AGENT_MEMBERS) {
            names_learn(agent, session->link->node, frame->parts[i]);
            continue;
        }
        if (i != AGENT_TRANSACTION || (frame->flags & AGENT_APPENDS) == 0)
            buffer_clear(&session->state[i]);
        buffer_append_bytes(&session->state[i], frame->parts[i]);
    }
}

static void note_progress(struct session *session) {
    session->stalled_ms = 0;
    session->tried = 0;
}

/* The replies of a repeated round may be stale, and the new node does not track their keys. The
 * cache is therefore invalidated once more after them. */
static void finish_move(struct agent *agent, struct session *session) {
    if (!session->has_missed_messages) return;
    session->has_missed_messages = false;
    invalidate_cache(agent, session);
}

static void take_resumed(struct agent *agent, struct session *session,
                         const struct agent_frame *frame) {
    uint16_t kept_flags = session->flags & (AGENT_PINNED | AGENT_SUBSCRIBED);
    take_state(agent, session, frame);
    session->flags |= kept_flags;
    session->link_state = LINK_READY;
    if (session->client == NULL)
        link_end(agent, session);
    else if (session->round.is_open)
        link_send_round(agent, session);
    else if (!session_is_subscribed(session))
        finish_move(agent, session);
}

/* If a round ends early, the next one is small, so that little is sent twice. */
static void take_trailer(struct agent *agent, struct session *session,
                         const struct agent_frame *frame) {
    bool has_lost_messages = session->has_missed_messages && (session->flags & AGENT_PINNED) != 0;
    size_t next = 2 * (size_t)frame->consumed;
    if (frame->consumed < session->round.size)
        session->round_bytes_max = next < ROUND_BYTES_MIN ? ROUND_BYTES_MIN : next;
    else if (next > session->round_bytes_max)
        session->round_bytes_max = next;
    if (session->round_bytes_max > WINDOW_BYTES) session->round_bytes_max = WINDOW_BYTES;
    if (frame->consumed > 0) session->has_checked_limits = false;
    queue_consume(&session->client->input, frame->consumed);
    order_note_trailer(agent, session, frame->consumed < session->round.size);
    session->round = (struct round){0};
    session->unread_bytes = frame->replies.size > 0 ? channel_unsent(session->client) : 0;
    if (frame->ledger != session->ledger) session->messages = frame->messages;
    session->ledger = frame->ledger;
    take_state(agent, session, frame);
    note_progress(session);
    finish_move(agent, session);
    session->client->public.has_pop = (frame->flags & AGENT_POPPED) != 0;
    if (has_lost_messages) session_close_client(agent, session);
}

/* The node refuses the client's state, or does not know whether a repeated round has run, or which
 * messages a subscriber has missed. */
static void take_rejection(struct agent *agent, struct session *session) {
    release_link(agent, session, false);
    if (session->client != NULL && session->round.is_open && session->ledger != 0)
        session_fail(agent, session);
    else if (session->client != NULL)
        session_close_client(agent, session);
    session->ledger = 0;
}

static bool is_in_order(const struct session *session, const struct agent_frame *frame) {
    const struct round *round = &session->round;
    if ((frame->flags & AGENT_DONE) == 0) return session->link_state >= LINK_READY;
    if (session->link_state != LINK_READY) return session->link_state != LINK_GREETING;
    return round->is_open && frame->consumed <= round->written &&
           (round->written == round->size || (frame->flags & AGENT_CLOSE) != 0);
}

static void take_replies(struct agent *agent, struct session *session,
                         const struct agent_frame *frame) {
    channel_forward(agent, session->link, session->client, frame->replies);
    if (frame->messages > session->messages) session->messages = frame->messages;
    if ((frame->flags & AGENT_DONE) != 0) {
        take_trailer(agent, session, frame);
    } else if ((frame->flags & AGENT_BLOCKED) != 0 && session->round.is_open) {
        session->round.is_blocked = true;
        session->round.desertions = 0;
        note_progress(session);
    }
    if ((frame->flags & AGENT_CLOSE) != 0 && session->client != NULL)
        session_close_client(agent, session);
}

static void take_frame(struct agent *agent, struct session *session,
                       const struct agent_frame *frame) {
    bool is_resuming = session->link_state == LINK_RESUMING;
    bool needs_ledger = session->round.is_repeated || session_is_subscribed(session);
    if ((frame->flags & AGENT_NOT_KEPT) != 0 || !is_in_order(session, frame)) {
        link_lose(agent, session);
        session->round.is_not_kept |= (frame->flags & AGENT_NOT_KEPT) != 0;
    } else if (session->link_state == LINK_ENDING) {
        if ((frame->flags & AGENT_DONE) != 0) session->ledger = 0;
    } else if (is_resuming ? (frame->flags & AGENT_CLOSE) != 0
                           : (frame->flags & AGENT_NO_LEDGER) != 0 && needs_ledger) {
        take_rejection(agent, session);
    } else if (is_resuming) {
        take_resumed(agent, session, frame);
    } else {
        take_replies(agent, session, frame);
    }
}

/* A released link keeps its input until the driver closes it, so the frames stay valid. */
void link_received(struct agent *agent, struct session *session) {
    struct channel *link = session->link;
    while (session->link == link) {
        struct bytes input = queue_bytes(&link->input), line;
        struct agent_frame frame;
        size_t size = agent_frame_read(input, &frame);
        if (size > input.size) return;
        if (size > 0)
            take_frame(agent, session, &frame);
        else if ((size = line_read(input, &line)) > 0)
            take_line(agent, session, line);
        else if (input.size > LINE_BYTES_MAX)
            link_lose(agent, session);
        else
            return;
        if (link->input.buffer.size > 0)
            queue_consume(&link->input, size); /* unless it has moved */
    }
}
