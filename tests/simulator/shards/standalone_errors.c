/* standalone_errors.c: see standalone_errors.h. */
#include "tests/simulator/shards/standalone_errors.h"

#include "base/memory.h"
#include "src/replica/gateway/gateway_internal.h"
#include "src/replica/session/slot_checks.h"
#include "tests/simulator/dialogue.h"

/* A route after its node's last step. */
struct seen_route {
    uint32_t group;
    uint64_t nonce, origin, received;
    uint64_t began_us; /* of its oldest batch, by its node's clock; 0: it has none */
    bool has_waiters;
};

struct seen_node {
    uint64_t boot;
    uint64_t installs;
    bool has_started;
    uint64_t loaded_index; /* of the last snapshot that this process has loaded */
    uint64_t unwell_us;    /* when it last was starting, stopping or loading a snapshot */
    uint64_t removed_us;   /* when its shard was last forgotten */
    uint64_t unmet_us;     /* when it last had no shard state */
    uint64_t lost_us;      /* when its gateway last gave up an origin */
    struct seen_route routes[GROUPS_MAX];
};

struct standalone_errors {
    struct seen_node nodes[GROUPS_MAX][NODES_MAX + 1];
    uint64_t hidden_index[GROUPS_MAX]; /* the newest snapshot that a leader had loaded */
    uint64_t overdue_us[CLIENTS_MAX];  /* when a request last reached a time limit */
};

struct standalone_errors *standalone_errors_create(void) {
    return memory_allocate_zeroed(sizeof(struct standalone_errors));
}

static struct seen_node *seen_of(const struct world *world, uint32_t node) {
    return &world->coordinator->standalone_errors->nodes[world->group][node];
}

/* A new node may get the id of a removed one. */
static uint64_t boot_of(const struct node *node) {
    return node->boot_seed + node->boots;
}

/* --- origins -------------------------------------------------------------------------------- */

/* On a node that has applied its opening. */
static bool is_closed(const struct world *owner, uint64_t origin) {
    for (uint32_t id = 1; id <= owner->node_count; id++) {
        const struct replica *replica = owner->nodes[id].replica;
        if (replica == NULL) return true; /* It may have been the only one to know. */
        if (!owner->nodes[id].is_witness && replica->applied_index >= (origin & ~ORIGIN_REMOTE) &&
            origins_find(&replica->origins, origin) == NULL)
            return true;
    }
    return false;
}

static bool may_lose_origin(const struct world *world, const struct node *node,
                            const struct seen_route *route) {
    const struct coordinator *coordinator = world->coordinator;
    const struct world *owner = &coordinator->groups[route->group];
    if (coordinator->standalone_errors->hidden_index[route->group] > route->received) return true;
    if (node->stopping || coordinator->lost != NO_GROUP || coordinator->split.has_begun)
        return true;
    if (standalone_choices(world)->is_gentle) return false;
    return node->replica->is_removed || replica_is_halted(node->replica) ||
           node->replica->state != REPLICA_RUNNING || is_closed(owner, route->origin) ||
           (route->began_us != 0 &&
            node_clock_us(world, node) - route->began_us >= world->replica_config.sealed_wait_us);
}

static void note_route(struct world *world, const struct node *node, const struct route *route,
                       struct seen_route *seen) {
    if (seen->nonce != route->nonce && (seen->began_us != 0 || seen->has_waiters)) {
        world_trace(world, route->nonce, "n%u gives up its origin %llu at g%u, after entry %llu",
                    node->id, (unsigned long long)(seen->origin & ~ORIGIN_REMOTE), seen->group,
                    (unsigned long long)seen->received);
        if (!may_lose_origin(world, node, seen))
            world_violation(world, "n%u gives up its origin at g%u, which should have its replies",
                            node->id, seen->group);
        world->result->figures.origins_lost++;
    }
    if (seen->origin != 0 && seen->nonce != route->nonce) {
        seen_of(world, node->id)->lost_us = world->now_us;
        jobs_node_forgets(world, node->id);
    }
    *seen = (struct seen_route){.group = ownership_group_of(world, &route->id),
                                .nonce = route->nonce,
                                .origin = route->origin,
                                .received = route->received,
                                .has_waiters = route->blocked_count > 0,
                                .began_us = route->batches == NULL ? 0 : route->batches->began_us};
}

static void note_snapshots(struct world *world, const struct node *node, struct seen_node *seen) {
    struct replica *replica = node->replica;
    uint64_t installs = replica->statistics.snapshots_installed + replica->statistics.reloads;
    uint64_t *hidden = &world->coordinator->standalone_errors->hidden_index[world->group];
    if (!seen->has_started || installs != seen->installs) {
        seen->loaded_index = replica_snapshot_status(replica).position.index;
        seen->unwell_us = world->now_us;
    }
    seen->has_started = replica->state == REPLICA_RUNNING;
    seen->installs = installs;
    if (replica->leading && !node->is_witness && seen->loaded_index > *hidden)
        *hidden = seen->loaded_index;
}

void standalone_errors_note_node(struct world *world, const struct node *node) {
    struct seen_node *seen = seen_of(world, node->id);
    uint64_t boot = boot_of(node);
    if (seen->boot != boot) *seen = (struct seen_node){.boot = boot, .lost_us = seen->lost_us};
    note_snapshots(world, node, seen);
    if (node->stopping || replica_is_unloaded(node->replica)) seen->unwell_us = world->now_us;
    if (storages_shards(node->replica->storages) == NULL) seen->unmet_us = world->now_us;
    if (replica_shard_is_removed(node->replica)) seen->removed_us = world->now_us;
    const struct gateway *gateway = node->replica->gateway;
    for (uint32_t i = 0; gateway != NULL && i < gateway->route_count; i++) {
        CHECK(i < GROUPS_MAX);
        if (gateway->routes[i] != NULL)
            note_route(world, node, gateway->routes[i], &seen->routes[i]);
    }
}

bool standalone_gateway_rests(const struct node *node) {
    const struct gateway *gateway = node->replica->gateway;
    for (uint32_t i = 0; gateway != NULL && i < gateway->route_count; i++) {
        const struct route *route = gateway->routes[i];
        if (route != NULL &&
            (route->batches != NULL || route->writes.first != NULL || route->own.first != NULL))
            return false;
    }
    return true;
}

void standalone_hurry_closing(struct coordinator *coordinator) {
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        struct world *world = &coordinator->groups[group];
        uint64_t limit_us = world->replica_config.sealed_wait_us = world->replica_config.silence_us;
        for (uint32_t id = 1; id <= world->node_count; id++)
            if (world->nodes[id].replica != NULL)
                world->nodes[id].replica->config.sealed_wait_us = limit_us;
    }
}

bool standalone_origins_are_closed(struct coordinator *coordinator) {
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        const struct world *world = &coordinator->groups[group];
        for (uint32_t id = 1; id <= world->node_count; id++) {
            if (world->nodes[id].replica == NULL || world->nodes[id].is_witness) continue;
            struct gateway_figures figures = replica_gateway_figures(world->nodes[id].replica);
            if (figures.remote_origins > 0 || figures.result_bytes > 0) return false;
        }
    }
    return true;
}

/* --- replies -------------------------------------------------------------------------------- */

enum excuse {
    EXCUSE_NONE,
    EXCUSE_ALWAYS,
    EXCUSE_LOST_ORIGIN,
    EXCUSE_TIME_LIMIT,
    EXCUSE_REMOVED,
    EXCUSE_UNMET,  /* the node was loading, or had not applied its group's first MEET */
    EXCUSE_FAULTS, /* mostly of commands without keys, which do not use the gateway */
};

/* The first row that fits counts. The workloads check all other errors. */
static const struct {
    const char *start;
    enum excuse excuse;
} errors[] = {
    {"MOVED", EXCUSE_NONE},
    {"ASK", EXCUSE_NONE},
    {"UNKNOWN its shard", EXCUSE_LOST_ORIGIN},
    {"TRYAGAIN", EXCUSE_TIME_LIMIT},
    {"CLUSTERDOWN the shard of this key does not", EXCUSE_TIME_LIMIT},
    {"CLUSTERDOWN no shard serves", EXCUSE_TIME_LIMIT},
    {"CLUSTERDOWN this node and the shard", EXCUSE_TIME_LIMIT},
    {"CLUSTERDOWN Hash slot", EXCUSE_TIME_LIMIT},
    {"CLUSTERDOWN this shard was removed", EXCUSE_REMOVED},
    {"CLUSTERDOWN this node cannot run", EXCUSE_UNMET},
    {"CLUSTERDOWN a shard is unreachable", EXCUSE_ALWAYS},     /* A flush does not wait for it. */
    {"CLUSTERDOWN the shard that owns slot 0", EXCUSE_ALWAYS}, /* Nor does a change of users. */
    {"UNBLOCKED", EXCUSE_FAULTS},
    {"UNKNOWN", EXCUSE_FAULTS},
    {"CLUSTERDOWN", EXCUSE_FAULTS},
    {"LOADING", EXCUSE_FAULTS},
    {"MISCONF", EXCUSE_FAULTS},
    {"OOM", EXCUSE_FAULTS},
    {"INCOMPLETE", EXCUSE_FAULTS},
};

/* A request may fail together with an older one of its client. A clock may be 3 % fast. */
static bool is_overdue(struct world *world, uint32_t client, uint64_t sent_us) {
    const struct replica_config *config = &world->replica_config;
    uint64_t *overdue_us = &world->coordinator->standalone_errors->overdue_us[client];
    uint64_t limit_us = config->unsealed_wait_us < config->give_up_wait_us
                            ? config->unsealed_wait_us
                            : config->give_up_wait_us;
    if ((world->now_us - sent_us) * 104 / 100 >= limit_us) *overdue_us = world->now_us;
    return *overdue_us >= sent_us;
}

static bool is_excused(struct world *world, const struct connection *connection, uint64_t sent_us,
                       enum excuse excuse) {
    const struct seen_node *seen = seen_of(world, connection->node);
    bool was_unwell =
        seen->unwell_us >= sent_us || seen->boot != boot_of(&world->nodes[connection->node]);
    switch (excuse) {
    case EXCUSE_NONE:
        return false;
    case EXCUSE_ALWAYS:
        return true;
    case EXCUSE_LOST_ORIGIN:
        return seen->lost_us >= sent_us;
    case EXCUSE_TIME_LIMIT:
        return is_overdue(world, connection->client, sent_us);
    case EXCUSE_REMOVED:
        return seen->removed_us >= sent_us;
    case EXCUSE_UNMET:
        return seen->unmet_us >= sent_us || was_unwell;
    case EXCUSE_FAULTS:
        return !standalone_choices(world)->is_gentle || was_unwell;
    }
    return false;
}

void standalone_errors_check(struct world *world, const struct connection *connection,
                             uint64_t sent_us, const struct reply_value *value) {
    world->result->figures.standalone_replies++;
    if (value->type != REPLY_ERROR) return;
    world_trace(world, connection->id, "c%u gets %.*s", connection->client, (int)value->text.size,
                value->text.data);
    /* A command that has run for only some of its keys quotes the error of the others. */
    struct bytes cause = value->text, quote = BYTES("one shard replied: ");
    const char *quoted = memmem(cause.data, cause.size, quote.data, quote.size);
    if (quoted != NULL)
        cause = bytes_slice(cause, (size_t)(quoted - cause.data) + quote.size, SIZE_MAX);
    for (size_t i = 0; i < COUNT_OF(errors); i++) {
        if (!bytes_begin_with(cause, bytes_of_text(errors[i].start))) continue;
        if (!is_excused(world, connection, sent_us, errors[i].excuse))
            world_violation(world, "c%u on n%u gets, after %.3f s and without a reason: %.*s",
                            connection->client, connection->node,
                            (double)(world->now_us - sent_us) / 1e6, (int)value->text.size,
                            value->text.data);
        return;
    }
}
