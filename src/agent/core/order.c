/* order.c: keeps PUBLISH behind the commands that other clients have sent before it.
 *
 * A node does that for the writes that it has received. So a round with a message waits only for
 * commands that are still in the agent, or that the node may return to open or resume a ledger. */
#include "src/agent/core/agent_internal.h"

enum {
    HOLD_MS = 1000,
    RETURNS_MAX = 3, /* after which returned commands count as new, so that they starve nobody */
};

static struct session **senders(const struct agent *agent) {
    return (struct session **)agent->senders.data;
}

static size_t sender_count(const struct agent *agent) {
    return agent->senders.size / sizeof(struct session *);
}

void order_note_input(struct agent *agent, struct session *session) {
    struct order *order = &session->order;
    if (order->queued_at == 0) order->queued_at = ++agent->sequence;
    if (order->place != 0) return;
    buffer_append(&agent->senders, &session, sizeof(struct session *));
    order->place = sender_count(agent);
}

void order_note_round(struct agent *agent, struct session *session, bool has_more) {
    session->order.round_at = session->order.queued_at;
    session->order.queued_at = has_more ? ++agent->sequence : 0;
}

void order_note_trailer(struct agent *agent, struct session *session, bool has_returned) {
    struct order *order = &session->order;
    order->returns = has_returned && order->returns < RETURNS_MAX ? order->returns + 1 : 0;
    if (order->returns > 0) order->queued_at = order->round_at;
    if (has_returned) order_note_input(agent, session);
}

void order_forget(struct agent *agent, struct session *session) {
    if (session->order.place != 0) senders(agent)[session->order.place - 1] = NULL;
    session->order = (struct order){0};
}

void order_hold(struct agent *agent, struct session *session, size_t size) {
    session->order.held_size = size;
    session->order.held_at = 0;
    session->order.held_ms = 0;
    agent->has_held = true;
}

/* The earlier of `first` and the oldest command of this session that a message has to wait for. */
static uint64_t earliest(uint64_t first, const struct session *session) {
    const struct round *round = &session->round;
    if (session->order.held_size > 0 || !session_is_sending(session)) return first;
    bool may_return = round->size > 0 && (session->ledger == 0 || round->is_repeated);
    uint64_t at = may_return ? session->order.round_at : session->order.queued_at;
    return at != 0 && at < first ? at : first;
}

/* Also drops the sessions that have no input from the list. */
static uint64_t find_earliest(struct agent *agent) {
    uint64_t first = UINT64_MAX;
    size_t count = 0;
    for (size_t i = 0; i < sender_count(agent); i++) {
        struct session *session = senders(agent)[i];
        if (session == NULL) continue;
        if (queue_bytes(&session->client->input).size == 0) {
            order_forget(agent, session);
            continue;
        }
        senders(agent)[count++] = session;
        session->order.place = count;
        first = earliest(first, session);
    }
    agent->senders.size = count * sizeof(struct session *);
    return first;
}

/* A message counts as received only now, because the driver reads its clients in any order. */
void order_release(struct agent *agent) {
    uint64_t first = find_earliest(agent), now = ++agent->sequence;
    agent->has_held = false;
    for (size_t i = 0; i < sender_count(agent); i++) {
        struct session *session = senders(agent)[i];
        struct order *order = &session->order;
        if (order->held_size == 0) continue;
        if (order->held_at == 0) order->held_at = now;
        if (first < order->held_at && order->held_ms < HOLD_MS) {
            agent->has_held = true;
            continue;
        }
        size_t size = order->held_size;
        order->held_size = 0;
        if (session->link_state == LINK_READY) session_open_round(agent, session, size);
    }
}
