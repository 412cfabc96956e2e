/* shard_replies.c: see shard_replies.h. */
#include "src/server/shards/shard_replies.h"

#include "src/server/shards/balance_replies.h"
#include "src/server/shards/reply_fields.h"

static void reply_text(struct reply *reply, struct buffer *text) {
    reply_verbatim(reply, "txt", buffer_bytes(text));
    buffer_clear(text);
}

/* The port of the kind that the client uses, or else the node's only one. */
static uint16_t port_of(const struct shard_map *map, const struct shard_node *node) {
    return (map->is_tls && node->tls_port != 0) || node->port == 0 ? node->tls_port : node->port;
}

/* Redis gives "?" for a node without a hostname, which no client can use. */
static const char *endpoint_of(const struct shard_map *map, const struct shard_node *node) {
    if (map->endpoint == SHARD_ENDPOINT_UNKNOWN) return "";
    bool by_name = map->endpoint == SHARD_ENDPOINT_HOSTNAME && node->hostname[0] != '\0';
    return by_name ? node->hostname : node->host;
}

void shards_append_address(const struct shard_map *map, const struct shard_node *node,
                           struct buffer *text) {
    const char *endpoint = endpoint_of(map, node);
    buffer_append_format(text, "%s:%u", endpoint[0] != '\0' ? endpoint : node->host,
                         port_of(map, node));
}

static bool refuse_without_master(const struct shard_map *map, struct reply *reply) {
    if (map->shards[0].master != NULL) return false;
    if (map->disk_fault != NULL)
        reply_error_format(reply, "CLUSTERDOWN this node's disk is %s", map->disk_fault);
    else
        reply_error(reply, "CLUSTERDOWN no leader is known to this node");
    return true;
}

void shards_reply_unknown_node(struct bytes id, struct reply *reply) {
    reply_error_format(reply, "ERR Unknown node %.*s", (int)(id.size < 128 ? id.size : 128),
                       id.data);
}

/* NULL after an error reply. */
static const struct shard_node *find_node(const struct shard_map *map, struct bytes id,
                                          const struct shard **found, struct reply *reply) {
    for (*found = map->shards; *found < map->shards + map->count; (*found)++) {
        const struct shard_node *node = shard_find_node(*found, id);
        if (node != NULL) return node;
    }
    shards_reply_unknown_node(id, reply);
    return NULL;
}

/* --- INFO ------------------------------------------------------------------------------------- */

static uint32_t count_slots(const struct shard *shard) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < shard->range_count; i++)
        count += shard->ranges[i].last - shard->ranges[i].first + 1u;
    return count;
}

static bool awaits_slots(const struct shard_claims *claims) {
    return claims != NULL && (claims->is_joining || claims->claimed_count > 0);
}

static void print_ranges(const bool slots[static SLOT_COUNT], struct buffer *text) {
    struct slot_range range;
    const char *separator = "";
    for (uint32_t from = 0; slot_mask_next(slots, &from, &range); separator = " ")
        buffer_append_format(text, "%s%u-%u", separator, range.first, range.last);
}

void shards_print_ranges(const struct shard_state *state, uint8_t owner, struct buffer *text) {
    bool served[SLOT_COUNT];
    shard_mark_served(state, owner, served);
    print_ranges(served, text);
}

static void print_slots(const char *name, uint32_t count, const bool slots[static SLOT_COUNT],
                        bool has_numbers, struct buffer *text) {
    if (count == 0) return;
    if (has_numbers) buffer_append_format(text, "cluster_slots_%s:%u\r\n", name, count);
    buffer_append_format(text, "cluster_%s_ranges:", name);
    print_ranges(slots, text);
    buffer_append_format(text, "\r\n");
}

void shards_print_claims(const struct shard_claims *claims, bool has_numbers, struct buffer *text) {
    print_slots("vacant", claims->vacant_count, claims->vacant, has_numbers, text);
    if (has_numbers && claims->is_joining) buffer_append_format(text, "cluster_joining:1\r\n");
    print_slots("claimed", claims->claimed_count, claims->claimed, has_numbers, text);
    if (claims->problem[0] != '\0')
        buffer_append_format(text, "cluster_claim_problem:%s\r\n", claims->problem);
}

void shards_print_held(const struct shard_state *state, struct buffer *text) {
    bool held[SLOT_COUNT];
    uint32_t count = 0;
    for (uint32_t slot = 0; slot < SLOT_COUNT && state->claims.vacant_count > 0; slot++)
        count += held[slot] = shard_state_holds(state, (uint16_t)slot);
    print_slots("held", count, held, false, text);
}

void shards_print_addresses(const struct shard_record *record, struct buffer *text) {
    struct shard_members members;
    if (!shard_members_decode(buffer_bytes(&record->members), &members)) return;
    for (uint32_t i = 0; i < members.count; i++) {
        const struct shard_address *address = &members.at[i].address;
        bool is_ipv6 = strchr(address->host, ':') != NULL;
        buffer_append_format(text, "%s%s%s%s:%u", i == 0 ? ",addresses=" : " ", is_ipv6 ? "[" : "",
                             address->host, is_ipv6 ? "]" : "", address->port);
    }
}

void shards_print_info(const struct shard_map *map, struct buffer *text) {
    uint32_t assigned = 0, served = 0, nodes = 0, size = 0;
    uint64_t epoch = 0;
    for (const struct shard *shard = map->shards; shard < map->shards + map->count; shard++) {
        assigned += count_slots(shard);
        if (shard->master != NULL && shard->master->health != SHARD_NODE_FAILED)
            served += count_slots(shard);
        nodes += shard->node_count;
        size += shard->range_count > 0;
        if (shard->epoch > epoch) epoch = shard->epoch;
    }
    bool is_ok = map->shards[0].master != NULL && !map->is_forgotten &&
                 !awaits_slots(map->claims) && (served == SLOT_COUNT || !map->needs_full_coverage);
    /* There is no cluster bus, so its counters are 0. */
    buffer_append_format(text,
                         "cluster_state:%s\r\ncluster_slots_assigned:%u\r\ncluster_slots_ok:%u\r\n"
                         "cluster_slots_pfail:0\r\ncluster_slots_fail:%u\r\n"
                         "cluster_known_nodes:%u\r\ncluster_size:%u\r\n"
                         "cluster_current_epoch:%llu\r\ncluster_my_epoch:%llu\r\n"
                         "cluster_stats_messages_sent:0\r\ncluster_stats_messages_received:0\r\n"
                         "total_cluster_links_buffer_limit_exceeded:0\r\n",
                         is_ok ? "ok" : "fail", assigned, served, assigned - served, nodes, size,
                         (unsigned long long)epoch, (unsigned long long)map->shards[0].epoch);
    if (map->catalog != NULL) buffer_append_format(text, "cluster_catalog:%s\r\n", map->catalog);
    if (map->claims != NULL) shards_print_claims(map->claims, true, text);
    if (map->state != NULL) balance_print_info(map->state, text);
}

void shards_reply_info(const struct shard_map *map, struct reply *reply) {
    struct buffer text = {0};
    shards_print_info(map, &text);
    reply_text(reply, &text);
}

/* --- NODES and REPLICAS ----------------------------------------------------------------------- */

static void append_node(struct buffer *text, const struct shard_map *map, const struct shard *shard,
                        const struct shard_node *node) {
    bool is_master = node == shard->master;
    buffer_append_format(text, "%s %s:%u@%u%s%s ", node->id, node->host, port_of(map, node),
                         node->peer_port, node->hostname[0] != '\0' ? "," : "", node->hostname);
    buffer_append_format(
        text, "%s%s%s%s ", node->is_self ? "myself," : "", is_master ? "master" : "slave",
        node->health == SHARD_NODE_FAILED ? ",fail" : "", node->is_voter ? "" : ",nofailover");
    buffer_append_format(text, "%s 0 %llu %llu %s",
                         is_master || shard->master == NULL ? "-" : shard->master->id,
                         (unsigned long long)node->last_packet_ms, (unsigned long long)shard->epoch,
                         node->is_connected ? "connected" : "disconnected");
    for (uint32_t i = 0; is_master && i < shard->range_count; i++) {
        struct slot_range range = shard->ranges[i];
        buffer_append_format(text, " %u", range.first);
        if (range.last != range.first) buffer_append_format(text, "-%u", range.last);
    }
}

void shards_reply_nodes(const struct shard_map *map, struct reply *reply) {
    struct buffer text = {0};
    for (const struct shard *shard = map->shards; shard < map->shards + map->count; shard++) {
        for (uint32_t i = 0; i < shard->node_count; i++) {
            append_node(&text, map, shard, &shard->nodes[i]);
            buffer_append_byte(&text, '\n');
        }
    }
    reply_text(reply, &text);
}

void shards_reply_replicas(const struct shard_map *map, struct bytes id, struct reply *reply) {
    const struct shard *shard;
    const struct shard_node *master = find_node(map, id, &shard, reply);
    if (master == NULL) return;
    if (master != shard->master) {
        reply_error(reply, "ERR The specified node is not a master");
        return;
    }
    struct buffer text = {0};
    reply_array(reply, shard->node_count - 1);
    for (uint32_t i = 0; i < shard->node_count; i++) {
        if (&shard->nodes[i] == master) continue;
        text.size = 0;
        append_node(&text, map, shard, &shard->nodes[i]);
        reply_bulk(reply, buffer_bytes(&text));
    }
    buffer_clear(&text);
}

/* Each node detects failures by itself and reports them to no other. */
void shards_reply_failure_reports(const struct shard_map *map, struct bytes id,
                                  struct reply *reply) {
    const struct shard *shard;
    if (find_node(map, id, &shard, reply) != NULL) reply_integer(reply, 0);
}

/* --- SLOTS ------------------------------------------------------------------------------------ */

static void reply_address(const struct shard_map *map, const struct shard_node *node,
                          struct reply *reply) {
    bool adds_ip = map->endpoint != SHARD_ENDPOINT_IP;
    bool adds_hostname = map->endpoint != SHARD_ENDPOINT_HOSTNAME && node->hostname[0] != '\0';
    reply_array(reply, 4);
    if (map->endpoint == SHARD_ENDPOINT_UNKNOWN)
        reply_null(reply);
    else
        reply_bulk_text(reply, endpoint_of(map, node));
    reply_integer(reply, port_of(map, node));
    reply_bulk_text(reply, node->id);
    reply_map(reply, (uint64_t)adds_ip + adds_hostname);
    if (adds_ip) reply_text_field(reply, "ip", node->host);
    if (adds_hostname) reply_text_field(reply, "hostname", node->hostname);
}

static bool is_usable_replica(const struct shard *shard, const struct shard_node *node) {
    return node != shard->master && node->health == SHARD_NODE_ONLINE && !node->is_stopping;
}

static void reply_range(const struct shard_map *map, const struct shard *shard,
                        struct slot_range range, struct reply *reply) {
    uint64_t replicas = 0;
    for (uint32_t i = 0; i < shard->node_count; i++)
        replicas += is_usable_replica(shard, &shard->nodes[i]);
    reply_array(reply, 3 + replicas);
    reply_integer(reply, range.first);
    reply_integer(reply, range.last);
    reply_address(map, shard->master, reply);
    for (uint32_t i = 0; i < shard->node_count; i++)
        if (is_usable_replica(shard, &shard->nodes[i])) reply_address(map, &shard->nodes[i], reply);
}

/* The shard with the lowest range that has not been listed; map->count if there is none. */
static uint32_t find_lowest(const struct shard_map *map, const uint32_t *listed) {
    uint32_t found = map->count, lowest = SLOT_COUNT;
    for (uint32_t i = 0; i < map->count; i++) {
        const struct shard *shard = &map->shards[i];
        if (listed[i] == shard->range_count || shard->ranges[listed[i]].first >= lowest) continue;
        lowest = shard->ranges[listed[i]].first;
        found = i;
    }
    return found;
}

/* In the order of the slots, as Redis does. */
void shards_reply_slots(const struct shard_map *map, struct reply *reply) {
    if (refuse_without_master(map, reply)) return;
    uint32_t listed[SHARD_RECORDS_MAX] = {0};
    uint64_t count = 0;
    size_t mark = reply_deferred_open(reply);
    for (uint32_t i = find_lowest(map, listed); i < map->count; i = find_lowest(map, listed)) {
        reply_range(map, &map->shards[i], map->shards[i].ranges[listed[i]++], reply);
        count++;
    }
    reply_deferred_array(reply, mark, count);
}

/* --- SHARDS ----------------------------------------------------------------------------------- */

static void reply_shard_node(const struct shard_map *map, const struct shard *shard,
                             const struct shard_node *node, struct reply *reply) {
    static const char *const healths[] = {[SHARD_NODE_ONLINE] = "online",
                                          [SHARD_NODE_LOADING] = "loading",
                                          [SHARD_NODE_FAILED] = "fail"};
    bool has_hostname = node->hostname[0] != '\0';
    reply_map(reply, 6u + (node->port != 0) + (node->tls_port != 0) + has_hostname);
    reply_text_field(reply, "id", node->id);
    if (node->port != 0) reply_number_field(reply, "port", node->port);
    if (node->tls_port != 0) reply_number_field(reply, "tls-port", node->tls_port);
    reply_text_field(reply, "ip", node->host);
    reply_text_field(reply, "endpoint", endpoint_of(map, node));
    if (has_hostname) reply_text_field(reply, "hostname", node->hostname);
    reply_text_field(reply, "role", node == shard->master ? "master" : "replica");
    reply_number_field(reply, "replication-offset", node->applied_index);
    reply_text_field(reply, "health", healths[node->health]);
}

static void reply_shard(const struct shard_map *map, const struct shard *shard,
                        struct reply *reply) {
    reply_map(reply, 2);
    reply_bulk_text(reply, "slots");
    reply_array(reply, 2 * (uint64_t)shard->range_count);
    for (uint32_t i = 0; i < shard->range_count; i++) {
        reply_integer(reply, shard->ranges[i].first);
        reply_integer(reply, shard->ranges[i].last);
    }
    reply_bulk_text(reply, "nodes");
    reply_array(reply, shard->node_count);
    /* Some clients take the first node for the master. */
    if (shard->master != NULL) reply_shard_node(map, shard, shard->master, reply);
    for (uint32_t i = 0; i < shard->node_count; i++)
        if (&shard->nodes[i] != shard->master)
            reply_shard_node(map, shard, &shard->nodes[i], reply);
}

void shards_reply_shards(const struct shard_map *map, struct reply *reply) {
    if (refuse_without_master(map, reply)) return;
    reply_array(reply, map->count);
    for (uint32_t i = 0; i < map->count; i++)
        reply_shard(map, &map->shards[i], reply);
}

/* --- LINKS ------------------------------------------------------------------------------------ */

/* Only leaders connect to other shards, and to whichever node answers: those links are left out. */
void shards_reply_links(const struct shard_map *map, struct reply *reply) {
    const struct shard *own = &map->shards[0];
    uint64_t count = 0;
    size_t mark = reply_deferred_open(reply);
    for (const struct shard_node *node = own->nodes; node < own->nodes + own->node_count; node++) {
        if (node->is_self || !node->is_connected) continue;
        count++;
        reply_map(reply, 6);
        reply_text_field(reply, "direction", "to");
        reply_text_field(reply, "node", node->id);
        reply_number_field(reply, "create-time", node->connected_ms);
        reply_text_field(reply, "events", node->queued_bytes > 0 ? "rw" : "r");
        reply_number_field(reply, "send-buffer-allocated", node->queued_bytes);
        reply_number_field(reply, "send-buffer-used", node->queued_bytes);
    }
    reply_deferred_array(reply, mark, count);
}
