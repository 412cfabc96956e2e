/* shard_contact.c: see shard_contact.h. */
#include "src/server/cluster/shard_contact.h"

#include <stdio.h>

#include "src/replica/shards/shards.h"
#include "src/server/cluster/own_address.h"
#include "src/server/peer/address.h"

static bool runs(const struct server *server) {
    return server->replica != NULL && replica_state(server->replica) == REPLICA_RUNNING;
}

bool shard_contact_is_single_node(const struct server *server) {
    const struct members *members = replica_members(server->replica);
    return members != NULL && members->count == 1 && members->at[0].id == server->identity.id;
}

/* A single node may restart with another port or --announce, which its member entry ignores. */
struct founding_address shard_contact_address_of(const struct server *server,
                                                 const struct member *member) {
    struct founding_address address = {.port = (uint16_t)member->port};
    snprintf(address.host, sizeof(address.host), "%s", member->host);
    if (shard_contact_is_single_node(server)) address_of_self(server, NULL, &address);
    address_follow_bind(server, &address);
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

static enum shard_admission replace_loopback(struct server *server,
                                             const struct shard_contact *contact,
                                             struct buffer *reason) {
    struct founding_address address;
    if (!shard_contact_is_single_node(server)) {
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

enum shard_admission shard_contact_check(void *context, const struct shard_contact *contact,
                                         struct founding_address *own, struct buffer *reason) {
    struct server *server = context;
    if (config_is_witness(&server->config)) {
        buffer_append_format(reason, "is a witness: use the address of a data node of its group");
        return SHARD_REFUSED;
    }
    if (server->replica != NULL && replica_is_removed(server->replica)) {
        buffer_append_format(reason, "was removed from its Raft group");
        return SHARD_REFUSED;
    }
    const struct member *self =
        runs(server) ? members_find(replica_members(server->replica), server->identity.id) : NULL;
    if (self == NULL || (!server_is_cluster_mode(server) && !server->startup->has_served)) {
        buffer_append_format(reason, "is loading its Raft log or has stopped participating");
        return SHARD_DEFERRED;
    }
    if (!server_is_cluster_mode(server)) {
        buffer_append_format(reason,
                             "is not in cluster mode: run CONFIG SET cluster-enabled yes on it");
        return SHARD_REFUSED;
    }
    *own = shard_contact_address_of(server, self);
    if (contact->is_remote && address_is_loopback(own->host))
        return replace_loopback(server, contact, reason);
    return SHARD_ADMITTED;
}

enum error shard_contact_receive(void *context, struct bytes message) {
    struct server *server = context;
    return replica_shard_message(server->replica, message, server_moment(server));
}
