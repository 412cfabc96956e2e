/* socket_owner.c: see socket_owner.h.
 *
 * Netlink finds a socket in constant time, but a service may be denied it. The kernel's tables
 * under /proc/self remain visible even with systemd's ProtectProc and ProcSubset. Reading them
 * takes 5 ms, and about 3 ms more for each 1,000 sockets on the machine. */
#include "src/server/net/socket_owner.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/bytes.h"

const char socket_owner_problem[] = "is not a process of the same user, and no raft-secret is set: "
                                    "run all nodes as one user, or set the same raft-secret on all";

enum { END_TEXT_SIZE = 40, ROW_SIZE = 256, STATE_ESTABLISHED = 1 };

/* An IPv4 address is mapped to IPv6. */
static struct sockaddr_in6 widen(const struct sockaddr_storage *address) {
    if (address->ss_family == AF_INET6) return *(const struct sockaddr_in6 *)address;
    const struct sockaddr_in *four = (const struct sockaddr_in *)address;
    struct sockaddr_in6 six = {.sin6_port = four->sin_port};
    six.sin6_addr.s6_addr32[2] = htonl(0xffff);
    six.sin6_addr.s6_addr32[3] = four->sin_addr.s_addr;
    return six;
}

/* False if netlink is denied, or knows no such socket. */
static bool ask_netlink(const struct sockaddr_in6 *local, const struct sockaddr_in6 *remote,
                        struct inet_diag_msg *found) {
    struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } request = {{sizeof(request), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST},
                 {.sdiag_family = AF_INET6, /* which includes mapped addresses */
                  .sdiag_protocol = IPPROTO_TCP,
                  .id = {local->sin6_port, remote->sin6_port,
                         .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}}};
    memcpy(request.body.id.idiag_src, &local->sin6_addr, sizeof(local->sin6_addr));
    memcpy(request.body.id.idiag_dst, &remote->sin6_addr, sizeof(remote->sin6_addr));
    struct {
        struct nlmsghdr header;
        struct inet_diag_msg body;
    } reply = {0};
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (fd < 0) return false;
    bool is_found = send(fd, &request, sizeof(request), 0) == sizeof(request) &&
                    recv(fd, &reply, sizeof(reply), MSG_DONTWAIT) == sizeof(reply) &&
                    reply.header.nlmsg_type == SOCK_DIAG_BY_FAMILY;
    close(fd);
    *found = reply.body;
    return is_found;
}

/* As the table of IPv6 sockets has it. That of IPv4 omits the first three words. */
static void print_end(const struct sockaddr_in6 *end, char text[static END_TEXT_SIZE]) {
    const uint32_t *words = end->sin6_addr.s6_addr32;
    snprintf(text, END_TEXT_SIZE, "%08X%08X%08X%08X:%04X", words[0], words[1], words[2], words[3],
             ntohs(end->sin6_port));
}

/* A socket that no process holds has inode 0, and may show uid 0 whoever has made it. */
static bool has_own_socket(const char *path, const char *local, const char *remote) {
    char key[ROW_SIZE], row[ROW_SIZE], user[16], inode[24];
    snprintf(key, sizeof(key), ": %s %s %02X ", local, remote, STATE_ESTABLISHED);
    FILE *table = fopen(path, "re");
    if (table == NULL) return false;
    const char *found = NULL;
    while (found == NULL && fgets(row, sizeof(row), table) != NULL)
        found = strstr(row, key);
    fclose(table);
    return found != NULL &&
           sscanf(found + strlen(key), "%*s %*s %*s %15s %*s %23s", user, inode) == 2 &&
           strcmp(inode, "0") != 0 && strtoul(user, NULL, 10) == geteuid();
}

bool socket_owner_is_this_user(int fd) {
    enum { MAPPED_PREFIX_DIGITS = 24 };
    struct sockaddr_storage own_address = {0}, other_address = {0};
    socklen_t own_size = sizeof(own_address), other_size = sizeof(other_address);
    if (getsockname(fd, (struct sockaddr *)&own_address, &own_size) != 0 ||
        getpeername(fd, (struct sockaddr *)&other_address, &other_size) != 0)
        return false;
    struct sockaddr_in6 own_end = widen(&own_address), other_end = widen(&other_address);
    struct inet_diag_msg found;
    if (ask_netlink(&other_end, &own_end, &found))
        return found.idiag_state == STATE_ESTABLISHED && found.idiag_inode != 0 &&
               found.idiag_uid == geteuid();
    char own[END_TEXT_SIZE], other[END_TEXT_SIZE];
    print_end(&own_end, own);
    print_end(&other_end, other);
    /* The other end of an IPv4 connection may be an IPv6 socket. */
    return (IN6_IS_ADDR_V4MAPPED(&other_end.sin6_addr) &&
            has_own_socket("/proc/self/net/tcp", other + MAPPED_PREFIX_DIGITS,
                           own + MAPPED_PREFIX_DIGITS)) ||
           has_own_socket("/proc/self/net/tcp6", other, own);
}
