/* appearance.h: how this node presents itself to one client, which depends on the client's port.
 * See docs/reference/standalone-port.md. `client` may be NULL, for the server's own requests. */
#pragma once

#include "src/server/client/client.h"
#include "src/server/cluster/node_figures.h"

static inline bool appearance_is_standalone(const struct client *client) {
    return client != NULL && client->session->is_standalone;
}

/* Whether INFO, HELLO, CONFIG GET and CLUSTER show cluster mode. */
bool appearance_is_cluster(const struct server *server, const struct client *client);
/* Whether ROLE, INFO and HELLO show the role "master". */
bool appearance_is_master(const struct server *server, const struct client *client);
/* The members that ROLE and INFO list as replicas; returns how many. A client gets none if they
 * would report the role "master" to it, because Nchan does not publish in such a topology. */
uint32_t appearance_list_replicas(const struct server *server, const struct client *client,
                                  struct node_figures figures[RAFT_NODES_MAX]);
/* Whether the client expects all keys here, although other shards may have some. */
bool appearance_hides_shards(const struct server *server, const struct client *client);

/* The Redis version, as a constant. Clients cache it, so a data node that has not read the
 * cluster's settings yet reports the version that its configuration would give a new cluster. */
const char *appearance_redis_version(const struct server *server);

/* INFO's tcp_port. */
uint16_t appearance_own_port(const struct server *server, const struct client *client);
/* The port under which ROLE and INFO list this member. */
uint16_t appearance_member_port(const struct server *server, const struct client *client,
                                const struct member *member);
/* replica_config.address_for. The port is 0 if the member has none for this client. */
void appearance_address_for(const struct session *session, struct member *member);
/* Where this client could reach the node as a cluster client, with the same transport. 0: nowhere.
 */
uint16_t appearance_cluster_port(const struct server *server, const struct client *client);

/* CONFIG SET port-mode: applies the mode of `config` to the open connections. In cluster mode they
 * keep theirs, because their libraries have already detected it. So does a connection that
 * has used the gateway, where it may still have commands. */
void appearance_follow_port_mode(struct server *server, const struct config *config);
