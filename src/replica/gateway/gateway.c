/* gateway.c: connects the gateway and the remote origins to the replica: their messages, and their
 * work in each event-loop iteration. */
#include "base/memory.h"
#include "src/replica/gateway/gateway_internal.h"
#include "src/replica/remote/listening.h"

const struct gateway_callbacks gateway_callbacks = {
    .admit = ordering_admit,
    .is_foreign = gateway_is_foreign,
    .takes = gateway_takes,
    .take = client_take,
    .may_follow_read = client_may_follow_read,
    .has_earlier_write = ordering_has_earlier_write,
    .end_parsing = ordering_end_parsing,
    .answer = client_answer,
    .depart = client_depart,
    .drop = client_drop,
    .unblock = blocking_unblock,
    .take_over = blocking_take_over,
    .keep_letter = listening_keep_letter,
    .keep_change = listening_keep_change,
    .note_change = caches_note_own_change,
    .intercept = sharded_intercept,
    .adopt_listeners = listeners_adopt,
    .receive = gateway_receive_from_shard,
    .forget_results = results_forget_all,
};

struct gateway *gateway_of(struct replica *replica) {
    if (UNLIKELY(replica->gateway == NULL)) {
        (void)remote_of(replica);
        replica->gateway = memory_allocate_zeroed(sizeof(struct gateway));
    }
    return replica->gateway;
}

/* --- messages --------------------------------------------------------------------------------- */

bool gateway_receive(struct replica *replica, const struct remote_peer *from,
                     struct bytes message) {
    if (message.size == 0) return false;
    if (replica->config.is_witness || replica->stopping) return true;
    uint8_t type = (uint8_t)message.data[0];
    if (type == REMOTE_HELLO || type == REMOTE_BATCH || type == REMOTE_READS)
        return remote_receive_request(replica, from, message);
    return answers_receive(replica, from, message);
}

bool gateway_receive_from_shard(struct replica *replica, const struct shard_envelope *envelope) {
    struct remote_peer from = {.shard = envelope->from, .address = envelope->reply_to};
    return gateway_receive(replica, &from, envelope->body);
}

/* Returns false if there was no message. */
static bool receive_loopback(struct replica *replica) {
    struct remote_peer self = {.node = replica->config.raft.id};
    bool has_any = false;
    for (struct replica_packet *packet; (packet = remote_next_loopback(replica)) != NULL;) {
        (void)gateway_receive(replica, &self,
                              bytes_slice(buffer_bytes(&packet->head), 1, SIZE_MAX));
        replica_packet_destroy(packet);
        has_any = true;
    }
    return has_any;
}

/* --- the turn --------------------------------------------------------------------------------- */

void gateway_tend(struct replica *replica) {
    enum { PASSES_MAX = 16 }; /* Each may answer a round of reads on the leader's own keys. */
    struct gateway *gateway = replica->gateway;
    remote_tend(replica);
    (void)receive_loopback(replica);
    for (uint32_t pass = 0; gateway != NULL && pass < PASSES_MAX; pass++) {
        if (gateway->served.size > 0) blocking_deliver(replica);
        if (gateway->has_resumed) {
            gateway->has_resumed = false;
            replica_resume_paused(replica);
        }
        if (replica->is_unloaded) { /* It has no users or slot map while it reloads. */
            gateway->due_us = replica->now.now_us + replica->config.shards.retry_us;
            return;
        }
        if (UNLIKELY(gateway->listeners != NULL)) listeners_tend(replica);
        rounds_tend(replica);
        routes_tend(replica);
        if (!receive_loopback(replica)) break;
        remote_tend(replica);
    }
}

uint64_t gateway_deadline_us(const struct replica *replica) {
    const struct gateway *gateway = replica->gateway;
    uint64_t due_us = remote_deadline_us(replica);
    if (gateway == NULL) return due_us;
    if (gateway->due_us < due_us) due_us = gateway->due_us;
    if (replica->is_unloaded) return due_us;
    if (gateway->listeners != NULL && listeners_deadline_us(replica) < due_us)
        due_us = listeners_deadline_us(replica);
    if (gateway->ready != NULL || gateway->has_work || gateway->has_resumed) return 0;
    return gateway->resting != NULL && gateway->resting_due_us < due_us ? gateway->resting_due_us
                                                                        : due_us;
}

/* --- the end ---------------------------------------------------------------------------------- */

static void fail_routes(struct replica *replica) {
    struct gateway *gateway = replica->gateway;
    for (uint32_t i = 0; i < gateway->route_count; i++) {
        struct route *route = gateway->routes[i];
        if (route == NULL) continue;
        client_clear(replica, &route->own);
        route_fail(replica, route, "this node has stopped participating",
                   "CLUSTERDOWN this node has stopped participating: not executed");
        client_clear(replica, &route->own);
        route->is_active = false;
    }
    gateway->has_work = false;
}

void gateway_fail_all(struct replica *replica) {
    struct gateway *gateway = replica->gateway;
    if (gateway == NULL) return;
    /* Each pass ends one round of every client. */
    do {
        gateway->resting_due_us = 0;
        rounds_tend(replica);
        fail_routes(replica);
    } while (gateway->ready != NULL);
}

void gateway_destroy(struct replica *replica) {
    struct gateway *gateway = replica->gateway;
    if (gateway != NULL) {
        fail_routes(replica);
        gateway->resting_due_us = 0;
        rounds_tend(replica); /* No client has a unit, so this only empties the lists. */
        listeners_destroy(replica);
        for (uint32_t i = 0; i < gateway->route_count; i++)
            memory_release(gateway->routes[i]);
        buffer_clear(&gateway->served);
        memory_release(gateway->hints);
        memory_release(gateway);
        replica->gateway = NULL;
    }
    remote_destroy(replica);
    backlog_destroy(replica);
}

struct gateway_writes session_gateway_writes(const struct session *session) {
    return session->gateway == NULL ? (struct gateway_writes){0} : session->gateway->writes;
}

bool replica_gateway_is_busy(const struct replica *replica) {
    const struct gateway *gateway = replica->gateway;
    for (uint32_t i = 0; gateway != NULL && i < gateway->route_count; i++) {
        const struct route *route = gateway->routes[i];
        if (route != NULL && (route->own.first != NULL || route->batches != NULL) &&
            !route_is_unreachable(replica, route))
            return true;
    }
    return false;
}

bool replica_gateway_has_blocked(const struct replica *replica) {
    const struct gateway *gateway = replica->gateway;
    for (uint32_t i = 0; gateway != NULL && i < gateway->route_count; i++)
        if (gateway->routes[i] != NULL && gateway->routes[i]->blocked_count > 0) return true;
    return false;
}

struct gateway_figures replica_gateway_figures(const struct replica *replica) {
    const struct gateway *gateway = replica->gateway;
    struct gateway_figures figures =
        gateway == NULL ? (struct gateway_figures){0} : gateway->figures;
    for (uint32_t i = 0; gateway != NULL && i < gateway->route_count; i++)
        figures.unreachable_shards +=
            gateway->routes[i] != NULL && route_is_unreachable(replica, gateway->routes[i]);
    for (uint32_t i = 0; i < replica->origins.count; i++)
        figures.remote_origins += origin_is_remote(replica->origins.at[i].id);
    figures.result_bytes = replica->remote_bytes;
    return figures;
}
