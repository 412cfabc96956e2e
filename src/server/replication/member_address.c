/* member_address.c: see member_address.h. */
#include "src/server/replication/member_address.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/server/cluster/profiles.h"
#include "src/server/config/client_ports.h"
#include "src/server/net/connector.h"
#include "src/server/peer/peers.h"
#include "src/server/replication/source.h"

/* A member that has just started accepts connections before its profile arrives. */
static const uint64_t profile_wait_us = 1000 * 1000, connect_wait_us = 2000 * 1000;

struct address_check {
    struct connector *connector; /* NULL: it has finished */
    bool is_accepted;
    uint64_t began_us;
};

static bool is_loopback(struct bytes host) {
    return bytes_equal(host, BYTES("127.0.0.1")) || bytes_equal(host, BYTES("::1")) ||
           bytes_equal_ignoring_case(host, BYTES("localhost"));
}

static bool is_same_host(struct bytes host, const char *other) {
    return bytes_equal_ignoring_case(host, bytes_of_text(other)) ||
           (is_loopback(host) && is_loopback(bytes_of_text(other)));
}

/* Behind port forwarding, only the announced ports of an announced host are the member's. */
static bool is_announced(const struct profile *profile, struct source_address address) {
    const struct profile_announcement *cluster = &profile->cluster;
    uint16_t port = address.port;
    if (port == 0) return false;
    if (is_same_host(address.host, profile->host)) return profile_has_port(profile, port);
    return (is_same_host(address.host, cluster->host) ||
            is_same_host(address.host, cluster->hostname)) &&
           (port == (cluster->port != 0 ? cluster->port : profile->port) ||
            port == (cluster->tls_port != 0 ? cluster->tls_port : profile->tls_port));
}

/* A Sentinel resolves a member's host name, and sends the IP address. */
static bool has_host(const struct server *server, const struct member *member, struct bytes host) {
    return is_same_host(host, member->host) ||
           (server->peers != NULL &&
            is_same_host(host, peers_ip_address(server->peers, member->id)));
}

uint32_t member_address_nodes(const struct server *server, struct source_address address) {
    const struct members *members = replica_members(server->replica);
    uint32_t nodes = 0;
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        const struct member *member = &members->at[i];
        struct profile profile;
        (void)profiles_find(server, member, &profile);
        if ((has_host(server, member, address.host) &&
             profiles_has_port(server, member, address.port)) ||
            is_announced(&profile, address))
            nodes |= 1u << member->id;
    }
    if (is_loopback(address.host) &&
        client_ports_to_own(&server->config, address.port) == config_own_port(&server->config))
        nodes |= 1u << server->identity.id;
    return nodes;
}

enum address_owner member_address_owner(const struct server *server,
                                        struct source_address address) {
    if (member_address_nodes(server, address) != 0) return ADDRESS_OF_MEMBER;
    const struct members *members = replica_members(server->replica);
    bool is_in_doubt = false;
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        struct profile profile;
        is_in_doubt |= is_same_host(address.host, members->at[i].host) &&
                       !profiles_find(server, &members->at[i], &profile);
    }
    return is_in_doubt && !source_is_followed(server_source(server)) ? ADDRESS_IN_DOUBT
                                                                     : ADDRESS_OF_OTHER;
}

static void on_connected(void *context, const struct connect_result *result) {
    struct address_check *check = context;
    check->is_accepted = result->status == CONNECT_DONE;
    if (check->is_accepted) close(result->stream.fd);
}

static struct address_check *begin_check(const struct server *server,
                                         struct source_address address) {
    char host[SOURCE_HOST_MAX + 1];
    (void)snprintf(host, sizeof(host), "%.*s", (int)address.host.size, address.host.data);
    struct address_check *check = memory_allocate(sizeof(*check));
    *check = (struct address_check){.began_us = clock_us()};
    struct connect_request request = {.loop = server->loop,
                                      .host = host,
                                      .port = address.port,
                                      .source = CONFIG_STRING(&server->config, BIND_SOURCE_ADDR),
                                      .done = on_connected,
                                      .context = check};
    connector_start(&check->connector, &request);
    return check;
}

static enum address_owner continue_check(const struct address_check *check) {
    uint64_t waited_us = clock_us() - check->began_us;
    if (check->is_accepted)
        return waited_us < profile_wait_us ? ADDRESS_IN_DOUBT : ADDRESS_OF_OTHER;
    return check->connector != NULL && waited_us < connect_wait_us ? ADDRESS_IN_DOUBT
                                                                   : ADDRESS_IS_SILENT;
}

enum address_owner member_address_check(const struct server *server, struct source_address address,
                                        struct address_check **check) {
    enum address_owner owner = member_address_owner(server, address);
    if (owner == ADDRESS_IN_DOUBT) {
        if (*check == NULL) *check = begin_check(server, address);
        owner = continue_check(*check);
    }
    if (owner != ADDRESS_IN_DOUBT) member_address_end_check(check);
    return owner;
}

void member_address_end_check(struct address_check **check) {
    if (*check == NULL) return;
    connector_cancel(&(*check)->connector);
    memory_release(*check);
    *check = NULL;
}
