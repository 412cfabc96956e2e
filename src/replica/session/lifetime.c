/* lifetime.c: a session's references, and the clean-up when its client disconnects.
 *
 * Each list that contains a session and each of its writes in a batch holds a reference, so a
 * closed session stays in memory until the last of them is released. */
#include "base/memory.h"
#include "base/table.h"
#include "src/replica/session/arrival.h"
#include "src/replica/session/session_internal.h"

/* --- references ------------------------------------------------------------------------------- */

struct session *replica_find_session(const struct replica *replica, uint64_t id) {
    return table_get(replica->sessions, bytes_of(&id, sizeof(id)));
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
    buffer_clear(&session->awaited_counts);
    buffer_clear(&session->multi);
    buffer_clear(&session->group_cases);
    buffer_clear(&session->own);
    buffer_clear(&session->multi_logins.decisions);
    memory_release(session->login.password);
    session_forget_plans(session);
    reply_queue_clear(&session->queue);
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

/* --- disconnection ---------------------------------------------------------------------------- */

/* Marks the session's records as cancelled, with all records of its transactions. */
static void cancel_in(struct batch *batch, struct session *session) {
    if (batch == NULL) return;
    char *at = batch->image + ENTRY_HEADER_SIZE;
    bool cancelling_group = false;
    for (uint32_t i = 0; i < batch->count; i++) {
        bool in_group = at[7] & RECORD_IN_GROUP;
        bool own = batch->slots[i].session == session;
        if (!in_group) cancelling_group = own && (at[7] & RECORD_GROUP);
        bool is_owed = at[7] & RECORD_OWED;
        if ((own && !is_owed) || (in_group && cancelling_group))
            store_u16(at + 4, RECORD_CANCELLED);
        if (own) {
            batch->slots[i].session = NULL;
            session_let_go(session);
        }
        at += load_u32(at);
    }
}

void session_cancel_unsealed(struct replica *replica, struct session *session) {
    if (session->queue.unsealed_writes == 0) return;
    cancel_in(replica->proposer.open, session);
    cancel_in(replica->proposer.postponed, session);
    reply_queue_fail_unsealed(&session->queue, PENDING_CLUSTERDOWN);
}

/* The command that waits for keys in the replicated state, or may once it is applied; or NULL. */
static const struct pending *find_wait(const struct session *session) {
    if (session->follows || session->queue.count == 0) return NULL;
    const struct pending *pending = reply_queue_last(&session->queue);
    bool may_wait = session->is_parked || (pending->waits && pending->kind == PENDING_WRITE);
    return may_wait ? pending : NULL;
}

/* Whether the cluster may know the client, so that its record must outlive a batch that fails. */
static bool is_gone_record_owed(const struct session *session) {
    const struct pending *wait = find_wait(session);
    return session->subscribed_sealed || (wait != NULL && !wait->unsealed);
}

/* After a change of the user, the agent no longer knows the ledger. */
static bool is_dismissed(const struct session *session) {
    return session->ledger.may_hold && (session->ledger.is_dismissed || session->login.is_killed ||
                                        session->ledger.user != session->user);
}

static void append_gone(struct batch *batch, const struct session *session) {
    struct command_record fields = {.id = RECORD_CLIENT_GONE,
                                    .db = is_dismissed(session) ? GONE_DISMISSED : GONE_MAY_RESUME,
                                    .flags = is_gone_record_owed(session) ? RECORD_OWED : 0,
                                    .client = session->id};
    batch_append(batch, &fields, NULL, NULL);
}

/* A client whose subscriptions and blocking commands never reached a batch needs no record.
 * Otherwise a node without a leader would collect one for every connection. */
void session_note_gone(struct replica *replica, struct session *session) {
    subscriptions_forget_early(replica, session);
    if (session->loan != 0) session_cancel_take(replica, session);
    bool is_in_open_batch = session->queue.unsealed_writes > 0 &&
                            (session->subscribed_ever || find_wait(session) != NULL);
    if (!is_gone_record_owed(session) && !is_in_open_batch) return;
    append_gone(replica_open_batch(replica), session);
    session->subscribed_sealed = false;
    session->ledger.id = 0;
}

/* The replies to a subscriber's remaining commands depend on its subscriptions. */
static bool has_commands_left(const struct session *session) {
    if (session->departure == DEPARTURE_CLOSING) return false;
    return session->departure == DEPARTURE_HUNG_UP || session->input_consumed < session->input.size;
}

/* The record follows the client's own commands, so one that finds an element still returns it. */
void session_order_departure(struct replica *replica, struct session *session) {
    if (session->closed || session->is_departure_ordered) return;
    bool unsubscribes = session->subscriptions > 0 && !has_commands_left(session);
    /* The record also ends subscriptions, which the commands behind a possible wait still need. */
    if (session->subscriptions > 0 && !unsubscribes && !session_waits_for_keys(session) &&
        session->input_consumed < session->input.size)
        return;
    if (session->is_standalone)
        session->is_departure_ordered =
            replica->callbacks->gateway->depart(replica, session, unsubscribes);
    if (!unsubscribes && find_wait(session) == NULL) return;
    session->is_departure_ordered = true;
    if (session->is_postponed)
        append_gone(replica->proposer.postponed, session);
    else
        session_note_gone(replica, session);
}

void replica_order_departures(struct replica *replica) {
    for (uint32_t i = 0; i < replica->departing.count; i++) {
        struct session *session = replica->departing.at[i];
        /* session_take_in() does it for its own session, after the command that it has parsed. */
        if (!session->memory.is_parsing) session_order_departure(replica, session);
    }
    session_list_clear(&replica->departing);
}

void session_leave_node(struct replica *replica, struct session *session) {
    session_end(session, SESSION_ENDS_NOW);
    session_mark_dirty(replica, session);
}

void session_end_subscriber(struct replica *replica, struct session *session) {
    if (!session->subscribed_ever || session->ending != SESSION_STAYS) return;
    /* An agent resumes the subscriptions, unless no node has the disk space to log that. */
    bool moves = session->agent != NULL &&
                 (replica_obstacle(replica) != OBSTACLE_NO_ROOM || replica_is_full_alone(replica));
    session_end(session, moves ? SESSION_ENDS_NOW : SESSION_ENDS_AFTER_OUTPUT);
    session_mark_dirty(replica, session);
}
