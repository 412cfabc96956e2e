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

/* A client whose subscriptions and blocking commands never reached a batch needs no record.
 * Otherwise a node without a leader would collect one for every connection. */
void session_note_gone(struct replica *replica, struct session *session) {
    subscriptions_forget_early(replica, session);
    bool is_owed = session->subscribed_sealed || session_is_waited_with(session);
    if (!is_owed && (!session->subscribed_ever || session->unsealed_writes == 0)) return;
    struct command_record fields = {
        .id = RECORD_CLIENT_GONE, .flags = is_owed ? RECORD_OWED : 0, .client = session->id};
    batch_append(replica_open_batch(replica), &fields, NULL, NULL);
    session->subscribed_sealed = false;
}

void session_end_subscriber(struct replica *replica, struct session *session) {
    if (!session->subscribed_ever || session->ending != SESSION_STAYS) return;
    session->ending = SESSION_ENDS_AFTER_OUTPUT;
    session_mark_dirty(replica, session);
}
