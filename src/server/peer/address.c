/* address.c: see address.h. */
#include "src/server/peer/address.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

static bool same_address(const struct sockaddr *a, const struct sockaddr *b) {
    if (a->sa_family != b->sa_family) return false;
    if (a->sa_family == AF_INET) {
        return ((const struct sockaddr_in *)a)->sin_addr.s_addr ==
               ((const struct sockaddr_in *)b)->sin_addr.s_addr;
    }
    return a->sa_family == AF_INET6 &&
           memcmp(&((const struct sockaddr_in6 *)a)->sin6_addr,
                  &((const struct sockaddr_in6 *)b)->sin6_addr, sizeof(struct in6_addr)) == 0;
}

bool address_is_of_loopback(const struct sockaddr *address) {
    if (address->sa_family == AF_INET) {
        return ntohl(((const struct sockaddr_in *)address)->sin_addr.s_addr) >> 24 == 127;
    }
    if (address->sa_family != AF_INET6) return false;
    const struct in6_addr *in = &((const struct sockaddr_in6 *)address)->sin6_addr;
    return IN6_IS_ADDR_LOOPBACK(in) || (IN6_IS_ADDR_V4MAPPED(in) && in->s6_addr[12] == 127);
}

struct own_end {
    struct sockaddr_storage address;
    socklen_t size;
};

static const struct sockaddr *address_of(const struct own_end *end) {
    return (const struct sockaddr *)&end->address;
}

static bool read_own_end(int fd, struct own_end *end) {
    *end = (struct own_end){.size = sizeof(end->address)};
    return getsockname(fd, (struct sockaddr *)&end->address, &end->size) == 0;
}

/* The address from which this machine would talk to that one. A datagram socket that is connected
 * has looked up its route, and sent nothing. */
static bool find_source(const struct addrinfo *to, struct own_end *source) {
    int fd = socket(to->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return false;
    bool found = connect(fd, to->ai_addr, to->ai_addrlen) == 0 && read_own_end(fd, source);
    close(fd);
    return found;
}

/* A machine talks to itself from the very address that it calls. To ask for the list of its
 * addresses takes a netlink socket, which a service may be denied; to try and bind one deceives
 * where the system lets foreign ones be bound. */
static bool is_own_address(const struct addrinfo *address) {
    struct own_end source;
    return address_is_of_loopback(address->ai_addr) ||
           (find_source(address, &source) && same_address(address_of(&source), address->ai_addr));
}

bool address_is_own_host(struct host_table *hosts, const char *host) {
    const struct addrinfo *found = host_table_find(hosts, host);
    bool own = false;
    for (const struct addrinfo *at = found; at != NULL && !own; at = at->ai_next) {
        own = is_own_address(at);
    }
    return own;
}

bool address_resolves_to_loopback(struct host_table *hosts, const char *host) {
    const struct addrinfo *found = host_table_find(hosts, host);
    bool loopback = found != NULL;
    for (const struct addrinfo *at = found; at != NULL && loopback; at = at->ai_next) {
        loopback = address_is_of_loopback(at->ai_addr);
    }
    return loopback;
}

bool address_is_near(int fd) {
    struct sockaddr_storage address = {0};
    socklen_t size = sizeof(address);
    return getpeername(fd, (struct sockaddr *)&address, &size) == 0 &&
           address_is_of_loopback((const struct sockaddr *)&address);
}

bool address_is_bound_to_loopback(int fd) {
    struct own_end end;
    return read_own_end(fd, &end) && address_is_of_loopback(address_of(&end));
}

bool address_is_same_machine(int fd) {
    struct own_end end;
    struct sockaddr_storage other = {0};
    socklen_t size = sizeof(other);
    return address_is_near(fd) ||
           (read_own_end(fd, &end) && getpeername(fd, (struct sockaddr *)&other, &size) == 0 &&
            same_address(address_of(&end), (const struct sockaddr *)&other));
}

bool address_is_number(const char *host) {
    struct in_addr four;
    return strchr(host, ':') != NULL || inet_pton(AF_INET, host, &four) == 1;
}

bool address_is_loopback(const char *host) {
    struct in_addr four;
    struct in6_addr six;
    if (inet_pton(AF_INET, host, &four) == 1) return ntohl(four.s_addr) >> 24 == 127;
    if (inet_pton(AF_INET6, host, &six) == 1) return IN6_IS_ADDR_LOOPBACK(&six);
    return strcasecmp(host, "localhost") == 0;
}

bool address_is_beyond(const char *host) {
    return address_is_number(host) && !address_is_loopback(host);
}

/* Every loopback address is this machine's, but two numbers may be two nodes on it. */
static bool has_in_common(const struct addrinfo *of, const struct addrinfo *others, bool by_name) {
    for (const struct addrinfo *at = of; at != NULL; at = at->ai_next) {
        for (const struct addrinfo *other = others; other != NULL; other = other->ai_next) {
            if (same_address(at->ai_addr, other->ai_addr)) return true;
            if (by_name && address_is_of_loopback(at->ai_addr) &&
                address_is_of_loopback(other->ai_addr))
                return true;
        }
    }
    return false;
}

enum address_likeness address_compare(struct host_table *hosts, const char *host,
                                      const char *other) {
    if (strcasecmp(host, other) == 0) return ADDRESS_IS_SAME;
    const struct addrinfo *first = host_table_find(hosts, host);
    const struct addrinfo *second = host_table_find(hosts, other);
    bool by_name = !address_is_number(host) || !address_is_number(other);
    if (first == NULL || second == NULL) return ADDRESS_DOES_NOT_RESOLVE;
    return has_in_common(first, second, by_name) ? ADDRESS_IS_SAME : ADDRESS_DIFFERS;
}

static bool is_any(const struct sockaddr *address) {
    return address->sa_family == AF_INET
               ? ((const struct sockaddr_in *)address)->sin_addr.s_addr == htonl(INADDR_ANY)
               : IN6_IS_ADDR_UNSPECIFIED(&((const struct sockaddr_in6 *)address)->sin6_addr);
}

/* Where others reach this node that talks to them from `source`: there, if it listens there, else
 * where it does. False: nowhere. */
static bool find_reachable(const int *listeners, uint32_t count, const struct own_end *source,
                           struct own_end *reachable) {
    bool found = false, is_near = address_is_of_loopback(address_of(source));
    for (uint32_t i = 0; i < count; i++) {
        struct own_end end;
        if (!read_own_end(listeners[i], &end)) continue;
        const struct sockaddr *address = address_of(&end);
        bool is_all = address->sa_family == address_of(source)->sa_family && is_any(address);
        if (is_all || same_address(address, address_of(source))) {
            *reachable = *source;
            return true;
        }
        if (found || is_any(address) || address_is_of_loopback(address) != is_near) continue;
        *reachable = end;
        found = true;
    }
    return found;
}

enum address_route address_find_route(struct host_table *hosts,
                                      const struct founding_address *member, const int *listeners,
                                      uint32_t count, struct founding_address *own) {
    const struct addrinfo *found = host_table_find(hosts, member->host);
    struct own_end source, reachable;
    bool has_way = false, known = false;
    for (const struct addrinfo *at = found; at != NULL && !known; at = at->ai_next) {
        if (!find_source(at, &source)) continue;
        has_way = true;
        known = find_reachable(listeners, count, &source, &reachable) &&
                getnameinfo(address_of(&reachable), reachable.size, own->host, sizeof(own->host),
                            NULL, 0, NI_NUMERICHOST) == 0;
    }
    if (known) return ADDRESS_ROUTE_FOUND;
    return has_way ? ADDRESS_ROUTE_NOT_LISTENING : ADDRESS_ROUTE_NONE;
}

void address_find_local(const int *listeners, uint32_t count, struct founding_address *own) {
    struct own_end best = {0}, end;
    bool is_only = true;
    for (uint32_t i = 0; i < count; i++) {
        if (!read_own_end(listeners[i], &end)) return;
        if (end.address.ss_family == AF_INET) {
            uint32_t ip = ntohl(((const struct sockaddr_in *)&end.address)->sin_addr.s_addr);
            if (ip == INADDR_ANY || ip == INADDR_LOOPBACK) return;
        } else if (is_any(address_of(&end))) {
            ((struct sockaddr_in6 *)&end.address)->sin6_addr = in6addr_loopback;
        }
        if (i > 0 && !same_address(address_of(&best), address_of(&end))) is_only = false;
        if (!address_is_of_loopback(address_of(&best))) best = end;
    }
    if (count > 0 && (is_only || address_is_of_loopback(address_of(&best))))
        (void)getnameinfo(address_of(&best), best.size, own->host, sizeof(own->host), NULL, 0,
                          NI_NUMERICHOST);
}
