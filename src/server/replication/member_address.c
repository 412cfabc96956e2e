/* member_address.c: see member_address.h. */
#include "src/server/replication/member_address.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/cluster/profiles.h"
#include "src/server/config/client_ports.h"
#include "src/server/net/name_lookup.h"
#include "src/server/net/sockets.h"
#include "src/server/replication/source.h"

/* A member that has just started accepts connections before its profile arrives. */
static const uint64_t profile_wait_us = 1000 * 1000, connect_wait_us = 2000 * 1000;

struct address_check {
    struct name_lookup *lookup;
    const struct addrinfo *trying; /* lent by `lookup`; NULL until that is done */
    int fd;                        /* connects to it; -1: not yet */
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

enum address_owner member_address_owner(const struct server *server,
                                        struct source_address address) {
    const struct members *members = replica_members(server->replica);
    bool is_in_doubt = false;
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        const struct member *member = &members->at[i];
        struct profile profile;
        bool is_known = profiles_find(server, member, &profile);
        bool has_host = is_same_host(address.host, member->host);
        if ((has_host && profiles_has_port(server, member, address.port)) ||
            is_announced(&profile, address))
            return ADDRESS_OF_MEMBER;
        is_in_doubt |= has_host && !is_known;
    }
    if (is_loopback(address.host) &&
        client_ports_to_own(&server->config, address.port) == config_own_port(&server->config))
        return ADDRESS_OF_MEMBER;
    return is_in_doubt && !source_is_followed(server_source(server)) ? ADDRESS_IN_DOUBT
                                                                     : ADDRESS_OF_OTHER;
}

static struct address_check *begin_check(struct source_address address) {
    char host[SOURCE_HOST_MAX + 1];
    (void)snprintf(host, sizeof(host), "%.*s", (int)address.host.size, address.host.data);
    struct address_check *check = memory_allocate(sizeof(*check));
    *check = (struct address_check){.lookup = name_lookup_start(host, address.port, AF_UNSPEC),
                                    .fd = -1,
                                    .began_us = clock_us()};
    return check;
}

/* False if the connection to check->trying has failed. */
static bool keep_connecting(const struct server *server, struct address_check *check) {
    const struct addrinfo *to = check->trying;
    if (check->fd < 0) {
        check->fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (check->fd < 0) return false;
        (void)sockets_set_source(check->fd, to->ai_family,
                                 CONFIG_STRING(&server->config, BIND_SOURCE_ADDR));
        if (connect(check->fd, to->ai_addr, to->ai_addrlen) != 0 && errno != EINPROGRESS)
            return false;
    }
    struct pollfd polled = {.fd = check->fd, .events = POLLOUT};
    (void)poll(&polled, 1, 0);
    check->is_accepted = polled.revents == POLLOUT;
    return (polled.revents & ~POLLOUT) == 0;
}

static enum address_owner continue_check(const struct server *server, struct address_check *check) {
    uint64_t waited_us = clock_us() - check->began_us;
    if (check->trying == NULL && name_lookup_is_done(check->lookup) &&
        name_lookup_result(check->lookup, &check->trying) != 0)
        return ADDRESS_IS_SILENT;
    while (check->trying != NULL && !check->is_accepted && !keep_connecting(server, check)) {
        if (check->fd >= 0) close(check->fd);
        check->fd = -1;
        check->trying = check->trying->ai_next;
        if (check->trying == NULL) return ADDRESS_IS_SILENT;
    }
    if (check->is_accepted)
        return waited_us < profile_wait_us ? ADDRESS_IN_DOUBT : ADDRESS_OF_OTHER;
    return waited_us < connect_wait_us ? ADDRESS_IN_DOUBT : ADDRESS_IS_SILENT;
}

enum address_owner member_address_check(const struct server *server, struct source_address address,
                                        struct address_check **check) {
    enum address_owner owner = member_address_owner(server, address);
    if (owner == ADDRESS_IN_DOUBT) {
        if (*check == NULL) *check = begin_check(address);
        owner = continue_check(server, *check);
    }
    if (owner != ADDRESS_IN_DOUBT) member_address_end_check(check);
    return owner;
}

void member_address_end_check(struct address_check **check) {
    if (*check == NULL) return;
    if ((*check)->fd >= 0) close((*check)->fd);
    name_lookup_release((*check)->lookup);
    memory_release(*check);
    *check = NULL;
}
