/* routes.c: sends units to a shard's leader, and keeps in touch with it.
 *
 * Writes are sealed into a numbered batch only while the leader answers. A sealed batch is repeated
 * until its results arrive, and nothing else shows what became of it. Reads may simply fail. */
#include "base/memory.h"
#include "src/replica/consensus/fullest_member.h"
#include "src/replica/consensus/large_entries.h"
#include "src/replica/gateway/fanout.h"
#include "src/replica/gateway/listeners.h"
#include "src/replica/remote/all_keys.h"
#include "storages/core/acl/users.h"

enum {
    MISSED_HELLOS = 3, /* after which no batch is sealed */
    BATCHES_MAX = 8,   /* in flight at one shard */
    BATCH_BYTES_MAX = 1 << 20,
    /* A small batch waits for the one before it, so that batches grow with the load. */
    SMALL_BATCH_BYTES = 64 << 10,
    SMALL_BATCH_WAIT_US = 2000,
};

static const char unreachable[] = GATEWAY_UNREACHABLE;
static const char no_disk[] = GATEWAY_NO_DISK;

static const struct shard_record *record_of(const struct replica *replica,
                                            const struct route *route) {
    const struct shard_state *shards = storages_shards(replica->storages);
    bool is_known = shards != NULL && route->shard < shards->record_count &&
                    shard_id_equal(&shards->records[route->shard].id, &route->id);
    return is_known ? &shards->records[route->shard] : NULL;
}

/* --- failing ---------------------------------------------------------------------------------- */

static void fail_units(struct replica *replica, struct unit *units, enum unit_outcome outcome,
                       const char *error) {
    for (struct unit *next; units != NULL; units = next) {
        next = units->next_at_route;
        bool is_spared = error == no_disk && !units->is_logged; /* a read between writes */
        if (is_spared ||
            (outcome == OUTCOME_UNKNOWN &&
             INJECTED(replica->config.shards.planted_gateway, GATEWAY_PLANTED_ROUTE_AFTER_TIMEOUT)))
            rounds_return(replica, units, &(struct unit_return){.reason = RETURN_BEHIND});
        else
            rounds_fail(replica, units, outcome, error);
    }
}

static void fail_flight(struct replica *replica, struct flight **at, enum unit_outcome outcome,
                        const char *error) {
    struct flight *flight = *at;
    *at = flight->next;
    fail_units(replica, flight->units, outcome, error);
    memory_release(flight);
}

static void renew_nonce(struct replica *replica, struct route *route) {
    if (replica->gateway->listeners != NULL) listeners_lose_origin(replica, route);
    route->nonce = random_next(&replica->random) ^ replica->proposer.nonce;
    route->origin = route->received = route->hello_us = 0;
    route->rewinds = 0;
    route->next_number = 1;
}

/* The shard closes the origin when it has been silent for long enough. */
void route_lose_origin(struct replica *replica, struct route *route, const char *reason) {
    struct buffer error = {0};
    buffer_append_format(&error, "UNKNOWN %s: this command may or may not have been executed",
                         reason);
    buffer_append_byte(&error, '\0');
    replica->gateway->figures.origins_lost += route->batches != NULL || route->blocked_count > 0;
    renew_nonce(replica, route);
    route->batch_count = 0;
    while (route->batches != NULL)
        fail_flight(replica, &route->batches, OUTCOME_UNKNOWN, error.data);
    blocking_release(replica, route, error.data);
    buffer_clear(&error);
    replica->gateway->has_work = true;
}

static struct unit *take_all(struct unit_queue *queue) {
    struct unit *first = queue->first;
    *queue = (struct unit_queue){0};
    return first;
}

void route_fail(struct replica *replica, struct route *route, const char *reason,
                const char *refusal) {
    route_lose_origin(replica, route, reason);
    while (route->read_flights != NULL)
        fail_flight(replica, &route->read_flights, OUTCOME_REFUSED, refusal);
    route->write_bytes = 0;
    fail_units(replica, take_all(&route->writes), OUTCOME_REFUSED, refusal);
    fail_units(replica, take_all(&route->reads), OUTCOME_REFUSED, refusal);
}

/* --- finding ---------------------------------------------------------------------------------- */

static void begin_route(struct replica *replica, struct route *route, const struct shard_id *id) {
    route->id = *id;
    route->contact = (struct remote_peer){.shard = *id};
    route->term = route->unanswered_us = route->unusable_us = 0;
    route->is_full = route->is_stalled = route->is_active = false;
    renew_nonce(replica, route);
}

struct route *route_to(struct replica *replica, uint8_t shard) {
    struct gateway *gateway = gateway_of(replica);
    const struct shard_state *shards = storages_shards(replica->storages);
    bool is_known = shards != NULL && shard < shards->record_count;
    if (is_known ? shards->records[shard].standing == STANDING_LOST : shard != SHARD_SELF)
        return NULL;
    struct route *route = gateway->routes[shard];
    if (route == NULL) {
        route = gateway->routes[shard] = memory_allocate_zeroed(sizeof(*route));
        route->shard = shard;
        if (shard >= gateway->route_count) gateway->route_count = shard + 1u;
        struct shard_id id = is_known ? shards->records[shard].id : shards_own_id(replica);
        begin_route(replica, route, &id);
    }
    /* The record's place has passed to another shard: routes_tend() begins the route anew. */
    if (shard != SHARD_SELF && !shard_id_equal(&shards->records[shard].id, &route->id)) {
        gateway->has_work = true;
        return NULL;
    }
    return route;
}

void route_activate(struct replica *replica, struct route *route) {
    route->used_us = replica->now.now_us;
    replica->gateway->has_work = true;
    if (route->is_active) return;
    route->is_active = true;
    route->hello_us = route->unanswered_us = 0;
}

void route_enqueue(struct replica *replica, struct route *route, struct unit *unit,
                   bool is_logged) {
    struct unit_queue *queue = is_logged ? &route->writes : &route->reads;
    /* The first write asks for an origin at once. */
    if (is_logged && route->origin == 0 && queue->first == NULL && route->unanswered_us == 0)
        route->hello_us = 0;
    const struct shard_state *shards = storages_shards(replica->storages);
    bool shares_users = shards != NULL && shard_state_shares_catalog(shards);
    unit->catalog = shares_users ? shards->catalog.head.content : (struct catalog_version){0};
    unit->state = UNIT_QUEUED;
    if (UNLIKELY(unit->adds_tap) && queue->first != NULL) {
        unit->next_at_route = queue->first;
        queue->first = unit;
    } else {
        unit->next_at_route = NULL;
        *(queue->first == NULL ? &queue->first : &queue->last->next_at_route) = unit;
        queue->last = unit;
    }
    if (is_logged) route->write_bytes += unit->records.size;
    route_activate(replica, route);
}

/* --- sending ---------------------------------------------------------------------------------- */

/* A user's number means nothing to another shard. A deleted user has no name. */
static void put_user(const struct replica *replica, uint32_t user, struct buffer *out) {
    const struct account *account = users_find_number(storages_users(replica->storages), user);
    struct bytes name = account == NULL ? BYTES("default") : account_name(account);
    struct command_record fields = {.id = RECORD_USER,
                                    .count = account != NULL || user == USER_DEFAULT};
    size_t size = command_record_size(&name, fields.count);
    command_record_write(buffer_reserve(out, size), &fields, &name);
    out->size += size;
}

/* The gateway's own unit may have the only copy of a popped element. */
static bool may_omit(const struct unit *unit) {
    return unit->client_id != 0 && unit->records.size > LARGE_PACKET_BYTES - BATCH_BYTES_MAX;
}

static void put_omitted(const struct unit *unit, struct buffer *out) {
    struct command_record fields = {.id = RECORD_RETURNED, .client = unit->client_id};
    command_record_write(buffer_reserve(out, COMMAND_RECORD_SIZE), &fields, NULL);
    out->size += COMMAND_RECORD_SIZE;
}

static void put_units(const struct replica *replica, const struct route *route,
                      const struct flight *flight, struct buffer *out) {
    uint32_t user = USER_DEFAULT;
    for (const struct unit *unit = flight->units; unit != NULL; unit = unit->next_at_route) {
        if (UNLIKELY(flight->omits_large) && may_omit(unit)) {
            put_omitted(unit, out);
            continue;
        }
        if (unit->user != user && unit->user != RECORD_OF_NOBODY && route->shard != SHARD_SELF) {
            user = unit->user;
            put_user(replica, user, out);
        }
        if (UNLIKELY(unit->sought_for == route)) all_keys_put_scripts_sought(out);
        buffer_append_bytes(out, unit->records);
    }
}

void route_send(struct replica *replica, struct route *route, enum remote_type type,
                struct flight *flight) {
    if (flight != NULL) flight->sent_us = replica->now.now_us;
    if (route->contact.node == 0 && route->contact.address.host[0] == '\0') return;
    struct remote_request request = {
        .type = (uint8_t)type,
        .nonce = route->nonce,
        .flags = flight == NULL ? 0 : flight->flags,
        .origin = route->origin,
        .received = route->received,
        .awaited = route->batches == NULL ? route->next_number : route->batches->number,
        .rewinds = route->rewinds,
        .sent_us = replica->now.now_us,
        .number = flight == NULL ? 0 : flight->number,
    };
    if (route->writes.first != NULL || route->is_kept) request.flags |= REQUEST_WANTS_ORIGIN;
    request.flags |= (uint8_t)(fullest_member_own_gateway_class(replica) << REQUEST_ROOM_SHIFT);
    if (flight != NULL && (route->shard != SHARD_SELF || flight->has_parts))
        request.catalog = flight->catalog;
    route->unacknowledged_bytes = 0;
    struct remote_message message = remote_begin_message(replica, &route->contact);
    remote_request_put(&request, message.out);
    if (flight != NULL) put_units(replica, route, flight, message.out);
    remote_end_message(replica, message);
}

/* Takes whole rounds, and drops the units of clients that have left. NULL if no other was there. */
static struct flight *take_flight(struct replica *replica, struct unit_queue *queue,
                                  size_t *queued_bytes) {
    struct flight flight = {.began_us = replica->now.now_us};
    struct unit **end = &flight.units;
    const struct gateway_client *client = NULL;
    size_t bytes = 0;
    while (queue->first != NULL && (bytes < BATCH_BYTES_MAX || queue->first->client == client)) {
        struct unit *unit = queue->first;
        queue->first = unit->next_at_route;
        if (queued_bytes != NULL) *queued_bytes -= unit->records.size;
        if (unit->client == NULL && !unit->is_departure) {
            unit_destroy(replica, unit);
            continue;
        }
        if (flight.units == NULL || catalog_version_compare(unit->catalog, flight.catalog) < 0)
            flight.catalog = unit->catalog;
        flight.has_parts |= unit->is_part;
        client = unit->client;
        bytes += unit->records.size;
        if (unit->lacked_memory) flight.flags |= REQUEST_RETRIES;
        unit->state = UNIT_SENT;
        *end = unit;
        end = &unit->next_at_route;
    }
    *end = NULL;
    if (flight.units == NULL) return NULL;
    struct flight *taken = memory_allocate(sizeof(*taken));
    *taken = flight;
    return taken;
}

static void append_flight(struct flight **list, struct flight *flight) {
    while (*list != NULL)
        list = &(*list)->next;
    *list = flight;
}

static void send_reads(struct replica *replica, struct route *route) {
    for (struct flight *flight; (flight = take_flight(replica, &route->reads, NULL)) != NULL;) {
        flight->number = ++replica->gateway->next_read;
        append_flight(&route->read_flights, flight);
        route_send(replica, route, REMOTE_READS, flight);
    }
}

static void wake_at(struct gateway *gateway, uint64_t at_us) {
    if (at_us < gateway->due_us) gateway->due_us = at_us;
}

static bool may_seal(struct replica *replica, const struct route *route) {
    if (route->batch_count >= BATCHES_MAX) return false;
    if (route->batches == NULL || route->write_bytes >= SMALL_BATCH_BYTES) return true;
    const struct flight *newest = route->batches;
    while (newest->next != NULL)
        newest = newest->next;
    uint64_t due_us = newest->began_us + SMALL_BATCH_WAIT_US;
    if (replica->now.now_us < due_us) wake_at(replica->gateway, due_us);
    return replica->now.now_us >= due_us;
}

static void seal_writes(struct replica *replica, struct route *route) {
    while (route->writes.first != NULL && may_seal(replica, route)) {
        struct flight *flight = take_flight(replica, &route->writes, &route->write_bytes);
        if (flight == NULL) return;
        flight->number = route->next_number++;
        append_flight(&route->batches, flight);
        route->batch_count++;
        replica->gateway->figures.batches++;
        route_send(replica, route, REMOTE_BATCH, flight);
    }
}

/* --- the contact ------------------------------------------------------------------------------ */

static uint64_t silence_us(const struct replica *replica, const struct route *route) {
    return route->unanswered_us == 0 ? 0 : replica->now.now_us - route->unanswered_us;
}

bool route_is_unreachable(const struct replica *replica, const struct route *route) {
    return route->is_active &&
           silence_us(replica, route) >= MISSED_HELLOS * replica->config.shards.retry_us;
}

static void try_next_node(struct replica *replica, struct route *route) {
    const struct shard_record *record = record_of(replica, route);
    struct shard_members members;
    if (record == NULL || !shard_members_decode(buffer_bytes(&record->members), &members) ||
        members.count == 0)
        return;
    uint32_t next = route->next_node % members.count;
    if (shard_address_equal(&members.at[next].address, &route->contact.address))
        next = (next + 1) % members.count;
    route->contact.address = members.at[next].address;
    route->next_node = next + 1;
    route->contacted_us = replica->now.now_us;
    route->term = 0;
}

static void keep_in_touch(struct replica *replica, struct route *route) {
    uint64_t now_us = replica->now.now_us, retry_us = replica->config.shards.retry_us;
    if (route->shard == SHARD_SELF && route->contact.node != replica->known_leader) {
        route->contact.node = replica->known_leader;
        route->hello_us = 0;
    }
    if (route->hello_us != 0 && now_us - route->hello_us < retry_us) return;
    bool is_silent =
        silence_us(replica, route) >= 2 * retry_us && now_us - route->contacted_us >= retry_us;
    if (route->shard != SHARD_SELF && (is_silent || route->contact.address.host[0] == '\0'))
        try_next_node(replica, route);
    route->hello_us = now_us;
    if (route->unanswered_us == 0) route->unanswered_us = now_us;
    route_send(replica, route, REMOTE_HELLO, NULL);
}

/* --- time limits ------------------------------------------------------------------------------ */

/* A round fails as a whole, when its first unit is old enough. The gateway's own units stay. */
static void fail_old_units(struct replica *replica, struct unit_queue *queue, size_t *queued_bytes,
                           uint64_t limit_us, const char *error) {
    struct unit *failed = NULL, **failed_end = &failed, *unit = take_all(queue);
    const struct gateway_client *client = NULL;
    bool fails = false;
    for (struct unit *next; unit != NULL; unit = next) {
        next = unit->next_at_route;
        unit->next_at_route = NULL;
        if (unit->is_departure)
            fails = replica_has_waited(replica, unit->parsed_us, limit_us);
        else if (unit->client == NULL || unit->client != client)
            fails =
                unit->client == NULL || (unit->client->session != NULL &&
                                         replica_has_waited(replica, unit->parsed_us, limit_us));
        client = unit->client;
        if (fails) {
            if (queued_bytes != NULL) *queued_bytes -= unit->records.size;
            *failed_end = unit;
            failed_end = &unit->next_at_route;
        } else {
            *(queue->first == NULL ? &queue->first : &queue->last->next_at_route) = unit;
            queue->last = unit;
        }
    }
    fail_units(replica, failed, OUTCOME_REFUSED, error);
}

static void tend_writes(struct replica *replica, struct route *route, bool is_timed) {
    uint64_t now_us = replica->now.now_us, limit_us = replica->config.unsealed_wait_us;
    bool is_reachable = !route_is_unreachable(replica, route) && !route->is_stalled;
    if (is_reachable && route->origin != 0 && !route->is_full) seal_writes(replica, route);
    bool is_held_up =
        route->writes.first != NULL &&
        (route->origin == 0 || (route->batch_count == BATCHES_MAX &&
                                replica_is_overdue(replica, route->batches->began_us)));
    if (is_reachable && !is_held_up)
        route->unusable_us = 0;
    else if (route->unusable_us == 0)
        route->unusable_us = now_us;
    bool is_overdue = route->unusable_us != 0 && replica_is_overdue(replica, route->unusable_us);
    if (is_reachable && route->is_full)
        fail_old_units(replica, &route->writes, &route->write_bytes, 0, no_disk);
    else if (is_timed) /* It also frees the units of clients that have left. */
        fail_old_units(replica, &route->writes, &route->write_bytes,
                       is_overdue ? limit_us : UINT64_MAX, unreachable);
}

static void tend_reads(struct replica *replica, struct route *route) {
    uint64_t limit_us = replica->config.unsealed_wait_us;
    if (silence_us(replica, route) >= replica_patience_us(replica, limit_us))
        fail_old_units(replica, &route->reads, NULL, limit_us, unreachable);
    send_reads(replica, route);
    while (route->read_flights != NULL &&
           replica_is_overdue(replica, route->read_flights->began_us))
        fail_flight(replica, &route->read_flights, OUTCOME_REFUSED, unreachable);
}

/* The message may have popped elements, and fits once the clients have read theirs or left. */
static bool waits_for_readers(const struct replica *replica) {
    return replica->now.now_us < replica->free_memory.lacks_room_until_us &&
           replica->client_memory.owed_bytes > LARGE_PACKET_BYTES;
}

static void tend_origin(struct replica *replica, struct route *route) {
    uint64_t now_us = replica->now.now_us;
    uint64_t limit_us =
        INJECTED(replica->config.shards.planted_gateway, GATEWAY_PLANTED_ROUTE_AFTER_TIMEOUT)
            ? MISSED_HELLOS * replica->config.shards.retry_us
            : replica->config.sealed_wait_us;
    if (waits_for_readers(replica)) route->crowded_us = now_us;
    if (route->batches != NULL && replica_has_waited(replica, route->batches->began_us, limit_us) &&
        replica_has_waited(replica, route->crowded_us, limit_us))
        route_lose_origin(replica, route, "its shard did not answer in time");
    if (silence_us(replica, route) >= replica_patience_us(replica, replica->config.silence_us))
        blocking_release(replica, route,
                         "UNBLOCKED the shard of this key has not answered for too long");
    bool was_used = route->is_used; /* until now, even if this node has been stalled since */
    route->is_used = route->batches != NULL || route->read_flights != NULL ||
                     route->writes.first != NULL || route->blocked_count > 0 || route->is_kept;
    if (was_used || route->is_used) route->used_us = now_us;
    if (now_us - route->used_us < replica->config.silence_us) return;
    route->is_active = route->is_full = route->is_stalled = false;
    route->unusable_us = 0;
    renew_nonce(replica, route);
}

static void forget_hints(struct gateway *gateway) {
    memory_release(gateway->hints);
    gateway->hints = NULL;
}

/* Returns false if the route's shard is lost, or this group has left their cluster. */
static bool follow_record(struct replica *replica, struct route *route) {
    const struct shard_state *shards = storages_shards(replica->storages);
    if (route->shard == SHARD_SELF) return true;
    const struct shard_record *record = shards != NULL && route->shard < shards->record_count
                                            ? &shards->records[route->shard]
                                            : NULL;
    bool is_replaced = record != NULL && !shard_id_equal(&record->id, &route->id);
    bool is_gone = record == NULL || record->standing == STANDING_LOST;
    if (!is_replaced && (!is_gone || !route->is_active)) return true;
    route_fail(replica, route, "its shard was removed from the cluster",
               "CLUSTERDOWN the shard of this key was removed from the cluster: not executed");
    begin_route(replica, route, is_replaced ? &record->id : &route->id);
    forget_hints(replica->gateway);
    return false;
}

void routes_tend(struct replica *replica) {
    struct gateway *gateway = replica->gateway;
    bool is_timed = replica->now.now_us >= gateway->due_us;
    if (!is_timed && !gateway->has_work) return;
    if (is_timed) gateway->due_us = UINT64_MAX;
    gateway->has_work = false;
    /* Epochs restart in a new cluster, so an old hint could override the slot map forever. */
    if (gateway->hints != NULL &&
        replica->now.now_us - gateway->hinted_us >= replica->config.silence_us)
        forget_hints(gateway);
    for (uint32_t i = 0; i < gateway->route_count; i++) {
        struct route *route = gateway->routes[i];
        if (route == NULL || !follow_record(replica, route) || !route->is_active) continue;
        keep_in_touch(replica, route);
        if (is_timed) fanout_tend_route(replica, route);
        tend_reads(replica, route);
        tend_writes(replica, route, is_timed);
        tend_origin(replica, route);
        wake_at(gateway, (route->hello_us == 0 ? replica->now.now_us : route->hello_us) +
                             replica->config.shards.retry_us);
    }
}
