/* deliveries.c: what clients are told without having asked, or long after, leaves when the atomic
 * unit that brought it has ended: in the log's order, and behind the reply of that unit, or the
 * whole reply of its EXEC. Every node tells its own clients. */
#include "base/table.h"
#include "src/replica/session/output.h"
#include "src/replica/session/rights.h"
#include "src/replica/session/session_internal.h"
#include "storages/core/ledgers/kept_messages.h"
#include "storages/core/subscribers/emitter.h"

/* The leader applies an entry first. An idle node would hear with the next heartbeat only that it
 * is committed. */
static void hurry(struct replica *replica, uint64_t receiver) {
    if (!replica->leading) return;
    const struct origin *origin = origins_find(&replica->origins, receiver);
    if (origin != NULL && origin->node != replica->config.raft.id)
        replica->notify_nodes |= 1u << origin->node;
}

void session_deliver(struct replica *replica, struct session *session,
                     const struct letter *letter) {
    bool is_slow = session->output.size > 0;
    if (is_slow && INJECTED(replica->config.planted, REPLICA_PLANTED_DROP_NEWS)) return;
    /* A client that has lost its permissions stays subscribed until its connection is closed. */
    bool is_silent = session->login.is_killed || session->has_missed_message;
    struct reply reply = session_begin_reply(replica, session, session->protocol, is_silent);
    letter_reply(&reply, letter);
    session_end_reply(replica, session, &reply);
    session_mark_dirty(replica, session);
    if (letter->kind == LETTER_SHARDED_END) session_unplan_sharded(session, letter->channel);
}

static void deliver(struct replica *replica, const struct letter *letter) {
    struct session *session = replica_find_session(replica, letter->client);
    if (session == NULL) return;
    bool is_sharded = letter->kind == LETTER_SHARDED_MESSAGE || letter->kind == LETTER_SHARDED_END;
    if (!is_sharded || !session->is_standalone ||
        !replica->callbacks->gateway->intercept(replica, session, letter))
        session_deliver(replica, session, letter);
}

/* A detached ledger has no session that a change of permissions would close. */
static void keep_message(struct replica *replica, struct ledger *ledger,
                         const struct letter *letter) {
    bool by_pattern = letter->kind == LETTER_PATTERN_MESSAGE;
    ledger->messages++;
    if (replica_user_may_hear(replica, ledger->user->number,
                              by_pattern ? letter->pattern : letter->channel, by_pattern))
        kept_messages_add(ledger, letter, storages_outbox(replica->storages)->message_bytes,
                          storages_now_ms(replica->storages));
    else
        ledger->kept.last_message = 0;
}

/* Returns the origin of the ledger's holder, or 0. */
static uint64_t deliver_to_ledger(struct replica *replica, const struct letter *letter) {
    struct ledger *ledger =
        ledgers_find(storages_ledgers(replica->storages), letter->origin & ~ORIGIN_LEDGER);
    if (ledger == NULL) return 0;
    if (!letter->is_local) keep_message(replica, ledger, letter);
    struct session *session = ledger->holder.origin == replica->proposer.origin
                                  ? replica_find_session(replica, ledger->holder.client)
                                  : NULL;
    if (session == NULL) return ledger->holder.origin;
    session->ledger.messages += !letter->is_local;
    session_deliver(replica, session, letter);
    return 0;
}

/* Of a client that has gone nobody knows any more whose script it was. */
void replica_write_line(struct replica *replica, const struct letter *letter) {
    const struct session *session = replica_find_session(replica, letter->client);
    if (session != NULL && replica->config.write_line != NULL)
        replica->config.write_line(session, letter->channel.data[0] - '0', letter->text);
}

/* A cluster client gets the MOVED of the next letter instead. */
static void hand_over(struct replica *replica, const struct letter *letter) {
    struct session *session = replica_find_session(replica, letter->client);
    if (session != NULL && session->is_parked && session->is_standalone)
        replica->callbacks->gateway->take_over(replica, session, letter);
}

static void take_letter(struct replica *replica, const struct letter *letter) {
    if (letter->kind == LETTER_ANSWER)
        replica_answer_parked(replica, letter);
    else if (letter->kind == LETTER_LOAN)
        replica_note_loan(replica, letter);
    else if (letter->kind == LETTER_LINE)
        replica_write_line(replica, letter);
    else if (letter->kind == LETTER_MOVED)
        hand_over(replica, letter);
    else if (letter->kind == LETTER_UNDO && letter->text.size == 0)
        replica_withhold_reply(replica, letter->client);
    else if (letter->kind == LETTER_UNDO)
        replica_give_back(replica, (uint8_t)letter->channel.data[0], letter->text);
    else
        deliver(replica, letter);
}

void replica_deliver(struct replica *replica) {
    struct outbox *outbox = storages_outbox(replica->storages);
    uint64_t hurried = 0;               /* receivers stand together, mostly */
    uint64_t noted_change = UINT64_MAX; /* one look sees all changes of users that are no wider */
    struct letter letter;
    while (outbox_take(outbox, &letter)) {
        if (letter.kind == LETTER_USERS) {
            if (letter.client >= noted_change) continue;
            noted_change = letter.client;
            replica_note_user_change(replica, (enum user_change)noted_change);
        } else if (letter_is_news(letter.kind)) {
            if (UNLIKELY(replica->taps.has_changes) && letter.kind != LETTER_READ)
                replica->callbacks->gateway->keep_change(replica, &letter);
            replica_take_news(replica, &letter);
        } else if (letter.origin == replica->proposer.origin || letter.origin == 0) {
            take_letter(replica, &letter);
        } else if (UNLIKELY(origin_is_remote(letter.origin))) {
            replica->callbacks->gateway->keep_letter(replica, letter.origin, &letter);
        } else {
            uint64_t origin = UNLIKELY((letter.origin & ORIGIN_LEDGER) != 0)
                                  ? deliver_to_ledger(replica, &letter)
                                  : letter.origin;
            if (origin != hurried) hurry(replica, origin);
            hurried = origin;
        }
    }
}

void replica_publish_locally(struct replica *replica, struct bytes channel, struct bytes text,
                             struct replica_moment moment) {
    replica_begin_event(replica, moment);
    const struct emitter *emitter = storages_emitter(replica->storages);
    if (!emitter_may_deliver(emitter, channel)) return;
    struct letter letter = {.kind = LETTER_MESSAGE, .channel = channel, .text = text};
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        const struct session *session = table_at(replica->sessions, i);
        letter.client = session->id;
        if (session->subscriptions > 0 &&
            emitter_has_subscription(emitter, replica->proposer.origin, session->id, TOPIC_CHANNEL,
                                     channel))
            deliver(replica, &letter);
    }
}
