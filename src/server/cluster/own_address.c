/* own_address.c: see own_address.h. */
#include "src/server/cluster/own_address.h"

#include <stdio.h>
#include <string.h>

#include "src/server/peer/address.h"

bool address_read_announced(const struct config *config, struct founding_address *announced,
                            bool *given, struct buffer *error) {
    const char *announce = CONFIG_STRING(config, ANNOUNCE);
    *given = announce[0] != '\0';
    if (!*given) return true;
    struct founding_address list[RAFT_NODES_MAX];
    uint32_t count = 0;
    enum error wrong = founding_parse_list(bytes_of_text(announce), list, &count);
    if (wrong == ERROR_NONE && count == 1) {
        *announced = list[0];
        return true;
    }
    buffer_append_format(error, "--announce '%s' must be a single host:port", announce);
    return false;
}

static uint32_t list_port_listeners(const struct server *server, int fds[static LISTENERS_MAX]) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < server->listener_count; i++)
        if (server->listeners[i].door == DOOR_PORT) fds[count++] = server->listeners[i].fd;
    return count;
}

bool address_binds_only_loopback(const struct server *server) {
    int listeners[LISTENERS_MAX] = {0};
    uint32_t count = list_port_listeners(server, listeners);
    for (uint32_t i = 0; i < count; i++)
        if (!address_is_bound_to_loopback(listeners[i])) return false;
    return count > 0;
}

void address_follow_bind(const struct server *server, struct founding_address *address) {
    const struct members *members = replica_members(server->replica);
    if (members == NULL || members->count != 1 || strcmp(address->host, "127.0.0.1") != 0 ||
        CONFIG_STRING(&server->config, ANNOUNCE)[0] != '\0')
        return;
    int listeners[LISTENERS_MAX] = {0};
    uint32_t count = list_port_listeners(server, listeners);
    address_find_local(listeners, count, address);
}

bool address_towards(const struct server *server, struct host_table *hosts,
                     const struct founding_address *member, struct founding_address *own,
                     struct buffer *error) {
    bool given;
    if (!address_read_announced(&server->config, own, &given, error)) return false;
    if (given) return true;
    own->port = (uint16_t)config_own_port(&server->config);
    int listeners[LISTENERS_MAX] = {0};
    uint32_t count = list_port_listeners(server, listeners);
    enum address_route route = address_find_route(hosts, member, listeners, count, own);
    if (route == ADDRESS_ROUTE_FOUND) return true;
    buffer_append_format(
        error,
        route == ADDRESS_ROUTE_NOT_LISTENING
            ? "%s can't reach this node at any address that it listens on: add a reachable address "
              "to bind, or set --announce host:port"
            : "can't determine the address at which %s reaches this node: set --announce host:port",
        member->host);
    return false;
}

void address_of_self(const struct server *server, const struct joining_question *question,
                     struct founding_address *address) {
    struct buffer ignored = {0};
    bool given;
    bool sound = address_read_announced(&server->config, address, &given, &ignored);
    buffer_clear(&ignored);
    if (sound && given) return;
    const struct member *member =
        members_find(replica_members(server->replica), server->identity.id);
    *address = (struct founding_address){.port = (uint16_t)config_own_port(&server->config)};
    snprintf(address->host, sizeof(address->host), "%s", member == NULL ? "" : member->host);
    /* A lone node never had to know how others reach it. */
    bool reached = question != NULL && address_is_loopback(address->host) &&
                   !address_is_loopback(question->via_host);
    if (!reached) return;
    memcpy(address->host, question->via_host, sizeof(address->host));
    address->port = question->via_port;
}
