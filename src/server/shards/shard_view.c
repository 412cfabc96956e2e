/* shard_view.c: see shard_view.h. */
#include "src/server/shards/shard_view.h"

#include <netdb.h>
#include <stdio.h>

#include "src/sentinel/tracker.h"
#include "src/server/cluster/node_figures.h"
#include "src/server/cluster/profiles.h"
#include "src/server/cluster/status.h"
#include "src/server/peer/address.h"
#include "src/server/peer/peers.h"
#include "src/server/shards/shard_replies.h"

/* A remote client would take a loopback address for its own machine, so it gets the address at
 * which it has reached this node. */
static void replace_loopback(const struct client *client, char host[static PROFILE_HOST_SIZE]) {
    struct sockaddr_storage address;
    socklen_t size = sizeof(address);
    if (client == NULL || client->is_local || !address_is_loopback(host)) return;
    if (getsockname(client->stream.fd, (struct sockaddr *)&address, &size) == 0)
        (void)getnameinfo((struct sockaddr *)&address, size, host, PROFILE_HOST_SIZE, NULL, 0,
                          NI_NUMERICHOST);
}

static void read_address(const struct client *client, const struct profile *profile,
                         struct shard_node *node) {
    const struct profile_announcement *announced = &profile->cluster;
    bool has_host = announced->host[0] != '\0';
    memcpy(node->host, has_host ? announced->host : profile->host, sizeof(node->host));
    if (!has_host) replace_loopback(client, node->host);
    memcpy(node->hostname, announced->hostname, sizeof(node->hostname));
    node->port = announced->port != 0 ? announced->port : profile->port;
    node->tls_port = announced->tls_port != 0 ? announced->tls_port : profile->tls_port;
}

static void assume_ports(const struct server *server, const struct member *member,
                         struct profile *profile) {
    struct sentinel_address assumed;
    struct sentinel_address own = {.port = (uint16_t)CONFIG_NUMBER(&server->config, PORT),
                                   .tls_port = (uint16_t)CONFIG_NUMBER(&server->config, TLS_PORT)};
    sentinel_assume_ports(&assumed, (uint16_t)member->port, &own);
    profile->port = assumed.port;
    profile->tls_port = assumed.tls_port;
}

/* Returns whether the node is reachable. A killed process closes its connections at once. A frozen
 * or partitioned one is detected by its silence. */
static bool read_link(const struct server *server, uint32_t id, struct shard_node *node) {
    struct peer_status status;
    if (server->peers == NULL || !peers_status(server->peers, id, &status)) return false;
    uint64_t packet_us = profiles_last_packet_us(server, id);
    if (packet_us == 0) return false;
    uint64_t silent_us = server->turn_began_us - packet_us;
    node->last_packet_ms = server->wall_ms - silent_us / 1000;
    node->connected_ms = status.connected_ms;
    node->queued_bytes = status.queued_bytes;
    return status.connected &&
           silent_us < SENTINEL_DOWN_ELECTIONS * replica_timing(server->replica).election_us;
}

bool shard_view_read_node(const struct server *server, const struct client *client,
                          const struct node_figures *figures, struct shard_node *node) {
    const struct member *member = &figures->member;
    struct profile profile;
    bool has_profile = profiles_find(server, member, &profile);
    if (!has_profile) assume_ports(server, member, &profile);
    *node = (struct shard_node){
        .peer_port = member->port + PEER_PORT_OFFSET,
        .is_self = figures->is_self,
        .is_voter = figures->standing == RAFT_VOTER,
        .is_stopping = profile.is_stopping,
        .applied_index = profile.applied_index,
        .is_connected = figures->is_connected,
    };
    shard_format_id(member->uuid, node->id);
    read_address(client, &profile, node);
    bool is_reachable = figures->is_self || read_link(server, member->id, node);
    bool is_up = is_reachable && figures->is_available;
    bool leads = figures->is_leader && is_up && has_profile && status_is_serving(server);
    node->health = !is_up                    ? SHARD_NODE_FAILED
                   : leads || profile.serves ? SHARD_NODE_ONLINE
                                             : SHARD_NODE_LOADING;
    return leads;
}

static void read_own(const struct server *server, const struct client *client, struct shard *own) {
    const struct raft *raft = replica_raft(server->replica);
    *own = (struct shard){.epoch = raft == NULL ? 0 : raft_term(raft)};
    shard_view_own_id(server, own->id);
    struct node_figures figures[RAFT_NODES_MAX];
    own->node_count = node_figures_list_data(server, figures);
    for (uint32_t i = 0; i < own->node_count; i++)
        if (shard_view_read_node(server, client, &figures[i], &own->nodes[i]))
            own->master = &own->nodes[i];
}

void shard_view_read_own(const struct client *client, struct shard *own) {
    read_own(client->server, client, own);
}

/* Reports do not say whether a loopback address was announced on purpose, as for a container with
 * mapped ports. It is assumed to be if this node announces an address too. */
static void adapt_foreign_host(const void *context, char host[static SHARD_HOST_SIZE]) {
    const struct client *client = context;
    const struct config *config = &client->server->config;
    if (CONFIG_STRING(config, CLUSTER_ANNOUNCE_IP)[0] == '\0' &&
        CONFIG_STRING(config, CLUSTER_ANNOUNCE_CLIENT_IPV4)[0] == '\0')
        replace_loopback(client, host);
}

static enum shard_endpoint preferred_endpoint(const struct server *server) {
    return (enum shard_endpoint)CONFIG_NUMBER(&server->config, CLUSTER_PREFERRED_ENDPOINT_TYPE);
}

static void init_map(const struct server *server, const struct shard *own, struct shard_map *map) {
    shard_map_init(map, own, storages_shards(replica_storages(server->replica)));
    map->needs_full_coverage = CONFIG_IS_ON(&server->config, CLUSTER_REQUIRE_FULL_COVERAGE);
    struct disk_report disk = replica_disk_report(server->replica, server->identity.id);
    map->disk_fault = disk.state == DISK_STATE_STALLED ? disk_report_fault(disk) : NULL;
    map->endpoint = preferred_endpoint(server);
}

void shard_view_read(const struct client *client, const struct shard *own, struct shard_map *map) {
    init_map(client->server, own, map);
    map->is_tls = client->uses_tls;
    for (struct shard *shard = map->shards + 1; shard < map->shards + map->count; shard++)
        for (uint32_t i = 0; i < shard->node_count; i++)
            adapt_foreign_host(client, shard->nodes[i].host);
}

void shard_view_print_info(const struct server *server, struct buffer *text) {
    struct shard own;
    struct shard_map map;
    read_own(server, NULL, &own);
    init_map(server, &own, &map);
    shards_print_info(&map, text);
    shard_map_clear(&map);
}

bool shard_view_awaits_leader(struct server *server, const struct shard *own, uint64_t waited_us) {
    struct leader_outage *outage = &server->leader_outage;
    bool has_outage = replica_outage(server->replica) != OUTAGE_NONE;
    if (has_outage || (own->master != NULL && !own->master->is_stopping)) {
        outage->since_us = 0;
        return false;
    }
    /* Every leader appends an entry, so another index means that this is another outage. */
    uint64_t now_us = clock_us(), index = replica_applied_index(server->replica);
    if (outage->since_us == 0 || outage->applied_index != index)
        *outage = (struct leader_outage){.since_us = now_us, .applied_index = index};
    uint64_t limit_us = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_UNSEALED_TIMEOUT) * 1000;
    return now_us - outage->since_us < limit_us && waited_us < limit_us;
}

void shard_view_own_id(const struct server *server, char id[static SHARD_ID_SIZE]) {
    const struct shard_state *state = storages_shards(replica_storages(server->replica));
    shard_format_id(state == NULL ? server->identity.cluster : state->records[SHARD_SELF].id.bytes,
                    id);
}

struct shard_addressing shard_view_addressing(const struct session *session) {
    const struct client *client = session->owner;
    if (client == NULL) return (struct shard_addressing){0};
    return (struct shard_addressing){.endpoint = preferred_endpoint(client->server),
                                     .is_tls = client->uses_tls,
                                     .adapt_host = adapt_foreign_host,
                                     .client = client};
}
