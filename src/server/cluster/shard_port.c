/* shard_port.c: see shard_port.h. */
#include "src/server/cluster/shard_port.h"

#include <stdio.h>

#include "src/replica/shards/shards.h"
#include "src/server/cluster/cluster.h"
#include "src/server/cluster/own_address.h"
#include "src/server/cluster/status.h"
#include "src/server/peer/address.h"
#include "storages/cluster/shard_state.h"

static const uint64_t open_again_us = 1000L * 1000;

static bool runs(const struct server *server) {
    return server->replica != NULL && replica_state(server->replica) == REPLICA_RUNNING;
}

static bool is_single_node(const struct server *server) {
    const struct members *members = replica_members(server->replica);
    return members != NULL && members->count == 1 && members->at[0].id == server->identity.id;
}

static bool has_met(const struct server *server) {
    return storages_shards(replica_storages(server->replica)) != NULL;
}

static bool supports_shards(const struct server *server) {
    return CONFIG_NUMBER(&server->config, RAFT_PEER_PROTOCOL) >= LEVEL_OF_SHARDS;
}

/* --- the peer port of a single node ----------------------------------------------------------- */

bool shard_port_open(struct server *server, struct buffer *error) {
    if (server->peers != NULL) return true;
    server->shard_port.is_stale = false;
    return cluster_open_port_for_shards(server, error);
}

/* One shard works without the port, so a failure is no reason to stop. */
static void try_to_open(struct server *server) {
    struct shard_port *state = &server->shard_port;
    if (!is_single_node(server) || server->stopping || clock_us() < state->retry_us) return;
    struct buffer error = {0};
    bool is_open = shard_port_open(server, &error);
    if (!is_open && !state->is_failure_logged)
        log_line(&server->log, has_met(server) ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE,
                 "This node is unreachable for other shards: %.*s", (int)error.size, error.data);
    state->is_failure_logged = !is_open;
    state->retry_us = is_open ? 0 : clock_us() + open_again_us;
    buffer_clear(&error);
}

bool shard_port_is_fixed(const struct server *server) {
    return server->peers != NULL && (!peers_are_for_shards_only(server->peers) || has_met(server));
}

uint32_t shard_port_descriptors(const struct server *server) {
    enum { PER_SHARD = 2 * 5, STEP = 128 }; /* both directions to five nodes */
    const struct shard_state *shards = storages_shards(replica_storages(server->replica));
    if (shards == NULL) return 0;
    uint32_t wanted = (shards->record_count * PER_SHARD + STEP - 1) / STEP * STEP;
    return wanted < 2 * SHARD_CONNECTIONS_MAX ? wanted : 2 * SHARD_CONNECTIONS_MAX;
}

void shard_port_cron(struct server *server) {
    struct shard_port *state = &server->shard_port;
    if (!runs(server)) return;
    if (state->move != 0 &&
        replica_change_status(server->replica, state->move).state != REPLICA_CHANGE_OPEN)
        state->move = 0;
    bool is_wanted = status_is_cluster_mode(server) && supports_shards(server);
    bool is_ours = server->peers != NULL && peers_are_for_shards_only(server->peers);
    if (is_ours && is_single_node(server) && (!is_wanted || state->is_stale)) cluster_close(server);
    if (is_wanted && server->peers == NULL) try_to_open(server);
}

/* --- this node's address ---------------------------------------------------------------------- */

/* A single node may restart with another port or --announce, which its member entry ignores. */
struct founding_address shard_port_address_of(const struct server *server,
                                              const struct member *member) {
    struct founding_address address = {.port = (uint16_t)member->port};
    snprintf(address.host, sizeof(address.host), "%s", member->host);
    if (is_single_node(server)) address_of_self(server, NULL, &address);
    return address;
}

/* The address that the other node has dialled, or else the one from which this node reaches it. */
static bool find_usable_address(const struct server *server, const struct shard_contact *contact,
                                struct founding_address *address) {
    if (contact->dialled != NULL) {
        *address = *contact->dialled;
        return address->port == config_own_port(&server->config) &&
               !address_is_loopback(address->host);
    }
    struct founding_address other = {0};
    snprintf(other.host, sizeof(other.host), "%s", contact->other_ip);
    struct host_table *hosts = host_table_create();
    struct buffer ignored = {0};
    host_table_begin_pass(hosts);
    bool is_found = address_towards(server, hosts, &other, address, &ignored);
    buffer_clear(&ignored);
    host_table_destroy(hosts);
    return is_found;
}

static enum shard_verdict replace_loopback(struct server *server,
                                           const struct shard_contact *contact,
                                           struct buffer *reason) {
    struct founding_address address;
    if (!is_single_node(server)) {
        buffer_append_format(reason, "has a loopback address in --cluster, which other machines "
                                     "can't reach: use reachable addresses for its group");
        return SHARD_REFUSED;
    }
    if (CONFIG_STRING(&server->config, ANNOUNCE)[0] != '\0' ||
        !find_usable_address(server, contact, &address)) {
        buffer_append_format(reason,
                             "has no address that other machines can reach: add one to bind, "
                             "and set --announce host:port");
        return SHARD_REFUSED;
    }
    if (server->shard_port.move == 0) {
        struct replica_change change = {
            .kind = REPLICA_MOVE, .id = server->identity.id, .member = {.port = address.port}};
        memcpy(change.member.host, address.host, sizeof(change.member.host));
        server->shard_port.move =
            replica_change_members(server->replica, &change, server_moment(server));
    }
    buffer_append_format(reason, "is updating its own address");
    return SHARD_DEFERRED;
}

enum shard_verdict shard_port_check_contact(void *context, const struct shard_contact *contact,
                                            struct founding_address *own, struct buffer *reason) {
    struct server *server = context;
    if (!supports_shards(server)) {
        buffer_append_format(
            reason, "is limited to a feature level without shards: remove raft-peer-protocol");
        return SHARD_REFUSED;
    }
    if (server->replica != NULL && replica_is_removed(server->replica)) {
        buffer_append_format(reason, "was removed from its Raft group");
        return SHARD_REFUSED;
    }
    const struct member *self =
        runs(server) ? members_find(replica_members(server->replica), server->identity.id) : NULL;
    if (self == NULL || (!status_is_cluster_mode(server) && !server->has_served)) {
        buffer_append_format(reason, "is loading its Raft log or has stopped participating");
        return SHARD_DEFERRED;
    }
    if (!status_is_cluster_mode(server)) {
        buffer_append_format(reason,
                             "is not in cluster mode: run CONFIG SET cluster-enabled yes on it");
        return SHARD_REFUSED;
    }
    *own = shard_port_address_of(server, self);
    if (contact->is_remote && address_is_loopback(own->host))
        return replace_loopback(server, contact, reason);
    return SHARD_ADMITTED;
}

/* --- messages --------------------------------------------------------------------------------- */

void shard_port_send(struct server *server) {
    struct shard_message *message;
    while ((message = replica_next_shard_message(server->replica)) != NULL) {
        if (server->peers == NULL && status_is_cluster_mode(server)) try_to_open(server);
        if (server->peers != NULL) {
            peers_send_to_shard(server->peers, &message->to, message->body);
            message->body = (struct buffer){0};
        }
        shard_message_destroy(message);
    }
}

enum error shard_port_receive(void *context, struct bytes message) {
    struct server *server = context;
    return replica_shard_message(server->replica, message, server_moment(server));
}
