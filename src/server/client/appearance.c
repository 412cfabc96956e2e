/* appearance.c: see appearance.h. */
#include "src/server/client/appearance.h"

#include <stdio.h>

#include "src/server/cluster/profiles.h"
#include "src/server/cluster/status.h"
#include "src/server/persistence/bootstrap_file.h"
#include "src/server/replication/promotion.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/compatibility.h"

/* The Unix sockets present the node as `port` does. */
static enum port_purpose tcp_purpose(const struct client *client) {
    return client != NULL && client->door == DOOR_PORT ? client->purpose : PORT_MAIN;
}

static uint16_t for_transport(const struct client *client, struct port_pair pair) {
    return client != NULL && client->uses_tls ? pair.tls : pair.plain;
}

bool appearance_is_cluster(const struct server *server, const struct client *client) {
    return server_is_cluster_mode(server) && !appearance_is_standalone(client);
}

/* Some libraries write only to a master. Those that came through Sentinel compare the role with
 * the Sentinel's answer instead, and cluster clients with the slot map. */
static bool shows_followers_as_masters(const struct server *server, const struct client *client) {
    enum port_purpose purpose = tcp_purpose(client);
    if (client != NULL && client->session->agent != NULL) return true;
    if (purpose == PORT_CLUSTER) return false;
    return (purpose == PORT_STANDALONE && server->sentinel == NULL) ||
           CONFIG_IS_ON(&server->config, ANNOUNCE_AS_MASTER);
}

bool appearance_is_master(const struct server *server, const struct client *client) {
    bool is_promoted = status_is_promoted(server) || promotion_awaits_leadership(server);
    return status_is_leader(server) || (is_promoted && !appearance_is_cluster(server, client)) ||
           (shows_followers_as_masters(server, client) && !replica_is_witness(server->replica));
}

uint32_t appearance_list_replicas(const struct server *server, const struct client *client,
                                  struct node_figures figures[RAFT_NODES_MAX]) {
    if (client != NULL && shows_followers_as_masters(server, client)) return 0;
    uint32_t count = node_figures_list_data(server, figures), kept = 0;
    for (uint32_t i = 0; i < count; i++)
        if (figures[i].is_online) figures[kept++] = figures[i];
    return kept;
}

bool appearance_hides_shards(const struct server *server, const struct client *client) {
    if (LIKELY(!appearance_is_standalone(client))) return false;
    const struct shard_state *shards = storages_shards(replica_storages(server->replica));
    return !shard_state_is_whole(shards) || shard_state_is_partial(shards);
}

const char *appearance_redis_version(const struct server *server) {
    struct storages_settings settings = *storages_settings(replica_storages(server->replica));
    /* The first settings in a log include the timing, which is never 0. */
    if (settings.raft_heartbeat_interval == 0 && !config_is_witness(&server->config)) {
        const struct bootstrap_plan *plan = server->startup->plan;
        bootstrap_plan_replies(plan != NULL ? plan : bootstrap_own_plan(server), true, &settings);
    }
    return compatibility_version_text(&settings);
}

uint16_t appearance_own_port(const struct server *server, const struct client *client) {
    enum port_purpose purpose = tcp_purpose(client);
    if (purpose == PORT_MAIN) return (uint16_t)config_own_port(&server->config);
    return for_transport(client, client_ports_of(&server->config, purpose));
}

static struct port_pair cluster_ports(const struct profile *profile) {
    const struct profile_announcement *cluster = &profile->cluster;
    return (struct port_pair){cluster->port != 0 ? cluster->port : profile->port,
                              cluster->tls_port != 0 ? cluster->tls_port : profile->tls_port};
}

uint16_t appearance_member_port(const struct server *server, const struct client *client,
                                const struct member *member) {
    enum port_purpose purpose = tcp_purpose(client);
    struct profile profile;
    uint16_t port = 0;
    if (purpose != PORT_MAIN && profiles_find(server, member, &profile)) {
        struct port_pair standalone = {profile.standalone_port, profile.standalone_tls_port};
        port =
            for_transport(client, purpose == PORT_CLUSTER ? cluster_ports(&profile) : standalone);
    }
    return port != 0 ? port : (uint16_t)member->port;
}

void appearance_address_for(const struct session *session, struct member *member) {
    const struct client *client = session->owner;
    struct profile profile;
    if (!profiles_find(client->server, member, &profile)) return;
    uint16_t port = for_transport(client, (struct port_pair){profile.port, profile.tls_port});
    member->port = tcp_purpose(client) == PORT_MAIN
                       ? port
                       : appearance_member_port(client->server, client, member);
    (void)snprintf(member->host, sizeof(member->host), "%s", profile.host);
}

uint16_t appearance_cluster_port(const struct server *server, const struct client *client) {
    const struct config *config = &server->config;
    if (client_ports_are_standalone(config, PORT_MAIN) &&
        for_transport(client, client_ports_of(config, PORT_CLUSTER)) == 0)
        return 0;
    struct profile profile;
    profiles_describe_self(server, &profile);
    return for_transport(client, cluster_ports(&profile));
}

void appearance_follow_port_mode(struct server *server, const struct config *config) {
    if (server_is_cluster_mode(server)) return;
    for (struct client *client = server->clients; client != NULL; client = client->next)
        if (client->session->gateway == NULL)
            client->session->is_standalone = client_ports_are_standalone(config, client->purpose);
}
