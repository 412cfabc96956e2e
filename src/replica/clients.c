/* clients.c: the driver's calls for client connections: open, receive, send and close. */
#include "base/memory.h"
#include "base/table.h"
#include "src/replica/agent/agent.h"
#include "src/replica/gateway/listeners.h"
#include "src/replica/node_internal.h"
#include "src/replica/session/client_memory.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/waiters.h"

/* No two nodes' clients have one id, so that CLIENT UNBLOCK finds them all; they fit a double, as
 * some libraries keep them. */
static uint64_t first_client_id(const struct replica *replica) {
    /* Before bootstrap or admission a node has no id. It uses a random range above all nodes'. */
    if (replica->state == REPLICA_FOUNDING && !replica->config.is_alone) {
        const uint64_t above_nodes = (uint64_t)RAFT_NODES_MAX << SESSION_ID_NODE_SHIFT;
        return above_nodes + (replica->proposer.nonce & (above_nodes / 2 - 1));
    }
    uint32_t node = replica->config.raft.id;
    return node <= 1 ? 0 : (uint64_t)(node - 1) << SESSION_ID_NODE_SHIFT;
}

struct session *replica_client_open(struct replica *replica, void *owner,
                                    struct replica_moment moment) {
    replica_begin_event(replica, moment);
    struct session *session = memory_allocate_zeroed(sizeof(*session));
    session->id = first_client_id(replica) + ++replica->next_session;
    session->owner = owner;
    session->names =
        owner == NULL ? replica->config.registry : command_names(replica->config.registry);
    session->protocol = 2;
    session->authenticated = true;
    session->user =
        owner == NULL ? RECORD_OF_NOBODY : USER_DEFAULT; /* the driver's own: no rights */
    session->references = 1;
    session->read_window = READ_WINDOW_FIRST;
    session->speculation_limit = SPECULATION_LIMIT_FIRST;
    session->opened_us = session->last_active_us = replica->now.now_us;
    client_memory_open(replica, session);
    (void)table_add(replica->sessions, session);
    return session;
}

void replica_client_buffered(struct replica *replica, struct session *session, size_t size) {
    CHECK(size <= session->input.capacity - session->input.size);
    session->input.size += size;
    session->input_bytes += size;
    if (session->input.size > session->input_peak) session->input_peak = session->input.size;
    replica->statistics.input_bytes += size;
}

void replica_client_received(struct replica *replica, struct session *session, size_t size,
                             struct replica_moment moment) {
    replica_begin_event(replica, moment);
    replica_client_buffered(replica, session, size);
    session->last_active_us = replica->now.now_us;
    replica->turn_had_input = true;
    session_take_in(replica, session);
    if (session_is_over_limit(replica, session)) {
        session_end(session, SESSION_ENDS_NOW);
        session_mark_dirty(replica, session);
    }
}

void replica_client_departs(struct replica *replica, struct session *session,
                            enum session_departure departure) {
    if (departure <= session->departure) return;
    session->departure = (uint8_t)departure;
    if (session->queue.writes > 0) proposer_forget_orphans(&replica->proposer);
    if (session->queue.count > 0 || session->paused)
        session->has_left_wait |=
            replica->known_leader == 0 || replica->elected_us > session->last_active_us;
    /* The record is added later, because a transaction may be only half in the open batch. */
    if (session->queue.waiting > 0 || session->subscriptions > 0)
        session_list_add(&replica->departing, session);
}

void replica_client_close(struct replica *replica, struct session *session) {
    CHECK(!session->closed);
    session_cancel_unsealed(replica, session);
    if (session->queue.writes > 0) proposer_forget_orphans(&replica->proposer);
    if (!session->is_departure_ordered && session->is_standalone)
        (void)replica->callbacks->gateway->depart(replica, session, true);
    if (!session->is_departure_ordered || !session->is_parked) session_note_gone(replica, session);
    session_stop_following(replica, session);
    if (session->is_parked)
        waiters_note_deaf(storages_waiters(replica->storages), replica->proposer.origin,
                          session->id);
    session_clear_pending(replica, session);
    session_unwatch(replica, session);
    session_untrack(replica, session);
    sharded_forget(replica, session);
    if (session->agent != NULL) agent_destroy_link(session);
    client_memory_close(session);
    session->closed = true;
    uint32_t position = table_find(replica->sessions, bytes_of(&session->id, sizeof(session->id)));
    CHECK(position != TABLE_NONE);
    (void)table_remove(replica->sessions, position);
    session_let_go(session);
}

void replica_set_output_limits(struct replica *replica, struct replica_output_limits limits) {
    replica->config.output_limits = limits;
}

void replica_set_gateway_config(struct replica *replica, struct gateway_config config) {
    replica->config.shards.gateway = config;
}

void replica_set_query_limit(struct replica *replica, size_t query_buffer_limit) {
    replica->config.query_buffer_limit = query_buffer_limit;
}

bool replica_client_may_read(const struct replica *replica, const struct session *session) {
    return session_may_read(replica, session);
}

bool replica_has_interrupted(const struct replica *replica) {
    return replica->turn_was_long;
}

void replica_go_on(struct replica *replica, struct replica_moment moment) {
    replica_begin_event(replica, moment);
    replica_resume_interrupted(replica);
}

void replica_client_sent(struct replica *replica, struct session *session,
                         struct replica_moment moment) {
    replica_begin_event(replica, moment);
    if (UNLIKELY(client_memory_is_due(session))) replica_client_recount(session);
    if (session->paused) replica_resume_paused(replica);
}

struct session *replica_next_dirty(struct replica *replica) {
    for (;;) {
        struct session *session = replica->dirty_first;
        if (session == NULL) return NULL;
        replica->dirty_first = session->dirty_next;
        if (session->dirty_next == NULL) replica->dirty_last = NULL;
        session->dirty_next = NULL;
        session->dirty = false;
        bool closed = session->closed;
        session_let_go(session);
        if (closed) continue;
        if (UNLIKELY(session->agent != NULL)) agent_tend(replica, session);
        return session;
    }
}

bool replica_session_unsubscribe(struct replica *replica, struct session *session) {
    if (session->subscriptions == 0 || replica->state != REPLICA_RUNNING) return false;
    const struct bytes name = BYTES("reset");
    struct command_record fields = {.id = RECORD_CLIENT_GONE,
                                    .db = session->agent == NULL ? 0 : GONE_RESET,
                                    .client = session->id};
    session_push_write(replica, session, &(struct request){.args = &name, .silent = true});
    batch_append(replica_open_batch(replica), &fields, NULL, session);
    session->ledger.id = 0;
    session_forget_plans(session);
    sharded_forget(replica, session);
    return true;
}

void replica_session_reset(struct replica *replica, struct session *session) {
    multi_forget(session);
    session_unwatch(replica, session);
    session_untrack(replica, session);
    if (session->subscriptions > 0) session_note_gone(replica, session);
    session_forget_plans(session);
    sharded_forget(replica, session);
    session->protocol = 2;
    session->db = 0;
    session->no_touch = false;
    session->reply_mode = SESSION_REPLY_ON;
    buffer_clear(&session->name);
}

bool replica_has_led(const struct replica *replica) {
    return replica->leading_term != 0;
}

void replica_redirect_clients(struct replica *replica, const struct shard_member *successor,
                              struct replica_moment moment) {
    replica_begin_event(replica, moment);
    replica->successor = successor;
    for (uint32_t i = 0; successor != NULL && i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        if (session->is_parked) session_redirect_parked(replica, session);
    }
}
