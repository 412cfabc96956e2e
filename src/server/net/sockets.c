/* sockets.c: see sockets.h. */
#include "src/server/net/sockets.h"

#include <errno.h>
#include <grp.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/config/config_text.h"
#include "src/server/net/bind_names.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"

/* --- TCP ------------------------------------------------------------------------------------- */

static int listen_at(struct bind_address at, const struct sockets_wanted *wanted) {
    uint16_t port = wanted->is_trial ? 0 : wanted->port;
    int family = at.address.ss_family;
    if (family == AF_INET6)
        ((struct sockaddr_in6 *)&at.address)->sin6_port = htons(port);
    else
        ((struct sockaddr_in *)&at.address)->sin_port = htons(port);
    int fd = socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) return -1;
    int on = 1;
    if (family == AF_INET6) setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on));
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    if (bind(fd, (struct sockaddr *)&at.address, at.size) == 0 &&
        (wanted->is_trial || listen(fd, wanted->backlog) == 0))
        return fd;
    int reason = errno;
    close(fd);
    errno = reason;
    return -1;
}

/* Where IPv6 is switched off, as in many containers, its sockets are there and its loopback is
 * not. */
static bool has_six(void) {
    struct sockaddr_in6 loopback = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool has = fd >= 0 && bind(fd, (const struct sockaddr *)&loopback, sizeof(loopback)) == 0;
    if (fd >= 0) close(fd);
    return has;
}

/* This machine has no such protocol. */
static bool is_unsupported(int family, int reason) {
    return reason == ENOPROTOOPT || reason == EPROTONOSUPPORT || reason == ESOCKTNOSUPPORT ||
           reason == EPFNOSUPPORT || reason == EAFNOSUPPORT ||
           (reason == EADDRNOTAVAIL && family == AF_INET6 && !has_six());
}

/* The IP address, which is all zeros for a wildcard. */
static struct bytes ip_of(const struct sockaddr_storage *address) {
    if (address->ss_family == AF_INET6)
        return bytes_of(&((const struct sockaddr_in6 *)address)->sin6_addr,
                        sizeof(struct in6_addr));
    return bytes_of(&((const struct sockaddr_in *)address)->sin_addr, sizeof(struct in_addr));
}

/* Whether one of the sockets would keep this address from listening on the same port. */
static bool overlaps(const struct sockaddr_storage *address, const struct sockets *sockets) {
    struct bytes ip = ip_of(address), any = bytes_of(&in6addr_any, ip.size);
    for (uint32_t i = 0; i < sockets->count; i++) {
        struct sockaddr_storage other = {0};
        socklen_t size = sizeof(other);
        if (getsockname(sockets->fds[i], (struct sockaddr *)&other, &size) != 0 ||
            other.ss_family != address->ss_family)
            continue;
        if (bytes_equal(ip, ip_of(&other)) || bytes_equal(ip, any) ||
            bytes_equal(ip_of(&other), any))
            return true;
    }
    return false;
}

/* One word of `bind`. */
static bool open_word(const struct sockets_wanted *wanted, const char *word, const struct log *log,
                      struct sockets *sockets, struct buffer *error) {
    const char *prefix = wanted->directive_prefix == NULL ? "" : wanted->directive_prefix;
    bool is_optional = word[0] == '-';
    const char *host = bind_names_host(word);
    if (is_optional) word++;
    struct bind_address found;
    int wrong = bind_names_find(wanted->names, host, &found);
    if (wrong != 0) {
        if (is_optional) return true;
        buffer_append_format(error, "can't listen on '%s'%s: %s: correct the %sbind directive",
                             word, wanted->purpose, gai_strerror(wrong), prefix);
        return false;
    }
    int fd = listen_at(found, wanted), reason = errno;
    int family = found.address.ss_family;
    if ((fd >= 0 || reason == EADDRINUSE) && overlaps(&found.address, sockets)) {
        if (fd >= 0) close(fd);
        buffer_append_format(error,
                             "can't listen on %s port %u%s: %s: '%s' overlaps with an earlier bind "
                             "address, so remove one of them",
                             host, wanted->port, wanted->purpose, strerror(EADDRINUSE), word);
        return false;
    }
    if (fd >= 0) {
        CHECK(sockets->count < SOCKETS_MAX);
        sockets->fds[sockets->count++] = fd;
        return true;
    }
    if (is_unsupported(family, reason) || (is_optional && reason == EADDRNOTAVAIL)) {
        log_line(log, is_optional ? LOG_LEVEL_VERBOSE : LOG_LEVEL_WARNING,
                 "Not listening on %s port %u%s: %s", host, wanted->port, wanted->purpose,
                 strerror(reason));
        return true;
    }
    buffer_append_format(error, "can't listen on %s port %u%s: %s: ", host, wanted->port,
                         wanted->purpose, strerror(reason));
    if (reason == EADDRINUSE)
        buffer_append_format(error, "stop the server that uses it, or choose another --%sport",
                             prefix);
    else
        buffer_append_format(error, "correct the %sbind and %sport directives", prefix, prefix);
    return false;
}

bool sockets_open(const struct sockets_wanted *wanted, const struct log *log,
                  struct sockets *sockets, struct buffer *error) {
    struct config_words words = {0};
    CHECK(config_split(bytes_of_text(wanted->addresses), &words));
    *sockets = (struct sockets){0};
    bool done = true;
    for (uint32_t i = 0; i < words.count && done; i++) {
        char word[NI_MAXHOST];
        snprintf(word, sizeof(word), "%.*s", (int)words.at[i].size, words.at[i].data);
        done = open_word(wanted, word, log, sockets, error);
    }
    config_words_clear(&words);
    if (!done) sockets_close(sockets);
    return done;
}

void sockets_close(const struct sockets *sockets) {
    for (uint32_t i = 0; i < sockets->count; i++)
        close(sockets->fds[i]);
}

bool sockets_set_source(int fd, int family, const char *source) {
    struct addrinfo hints = {
        .ai_family = family, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST};
    struct addrinfo *found = NULL;
    int on = 1;
    if (source[0] == '\0') return true;
    if (getaddrinfo(source, NULL, &hints, &found) != 0) {
        errno = EAFNOSUPPORT;
        return false;
    }
    setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof(on));
    bool done = bind(fd, found->ai_addr, found->ai_addrlen) == 0;
    int reason = errno;
    freeaddrinfo(found);
    errno = reason;
    return done;
}

/* --- unix ------------------------------------------------------------------------------------ */

static bool is_other_file(const char *path) {
    struct stat status;
    return stat(path, &status) == 0 && !S_ISSOCK(status.st_mode);
}

/* Why the socket there can't give way; NULL: it can, or there is none. A socket that nobody listens
 * on refuses; one whose queue is full says to come again. */
static const char *why_taken(const struct sockaddr_un *address) {
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int reason = 0;
    if (fd < 0 || connect(fd, (const struct sockaddr *)address, sizeof(*address)) != 0)
        reason = errno;
    if (fd >= 0) close(fd);
    if (reason == ECONNREFUSED || reason == ENOENT) return NULL;
    bool is_alive = reason == 0 || reason == EAGAIN || reason == EPROTOTYPE;
    return is_alive ? "a running server uses it" : strerror(reason);
}

/* Leaves *group unchanged if no name is given. */
static bool find_group(const char *name, gid_t *group) {
    enum { ENTRY_SIZE_MAX = 1 << 20 }; /* it lists all members */
    if (name == NULL || name[0] == '\0') return true;
    struct buffer scratch = {0};
    struct group entry, *found = NULL;
    (void)getgrnam_r(name, &entry, buffer_reserve(&scratch, ENTRY_SIZE_MAX), ENTRY_SIZE_MAX,
                     &found);
    if (found != NULL) *group = found->gr_gid;
    buffer_clear(&scratch);
    return found != NULL;
}

/* A filter of system calls may forbid even a chown() that changes nothing. */
static bool set_group(const char *path, gid_t group) {
    struct stat status;
    return group == (gid_t)-1 || (stat(path, &status) == 0 && status.st_gid == group) ||
           chown(path, (uid_t)-1, group) == 0;
}

static int listen_at_path(const struct sockaddr_un *address, struct unix_socket *wanted,
                          gid_t group) {
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) return -1;
    bool is_bound = bind(fd, (const struct sockaddr *)address, sizeof(*address)) == 0;
    bool has_group = is_bound && set_group(wanted->path, group);
    /* EINVAL: the group does not exist in this user namespace. */
    wanted->is_group_denied = is_bound && !has_group && (errno == EPERM || errno == EINVAL);
    if (has_group && (wanted->mode == 0 || chmod(wanted->path, wanted->mode) == 0) &&
        listen(fd, wanted->backlog) == 0)
        return fd;
    int reason = errno;
    close(fd);
    if (is_bound) unlink(wanted->path);
    errno = reason;
    return -1;
}

static bool make_address(const char *path, struct sockaddr_un *address) {
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    size_t size = strlen(path) + 1;
    if (size > sizeof(address->sun_path)) return false;
    memcpy(address->sun_path, path, size);
    return true;
}

static bool refuse_path(const char *path, const char *reason, struct buffer *error) {
    buffer_append_format(error, "can't listen on unixsocket '%s': %s: choose another path", path,
                         reason);
    return false;
}

static bool prepare_unix(const struct unix_socket *wanted, struct sockaddr_un *address,
                         gid_t *group, struct buffer *error) {
    *group = (gid_t)-1;
    if (!find_group(wanted->group, group)) {
        buffer_append_format(error, "unixsocketgroup: there is no group '%s'", wanted->group);
        return false;
    }
    if (!make_address(wanted->path, address))
        return refuse_path(wanted->path, "the path is too long", error);
    return !is_other_file(wanted->path) ||
           refuse_path(wanted->path, "the file exists and is not a socket", error);
}

static void refuse_group(const char *group, struct buffer *error) {
    buffer_append_format(
        error,
        "unixsocketgroup: this process may not give its socket to the group '%s': add the "
        "server's user to that group. Under systemd, run systemctl edit hamok-server, and add "
        "SupplementaryGroups=%s, PrivateUsers=false and SystemCallFilter=@chown to [Service]",
        group, group);
}

int sockets_open_unix(struct unix_socket *wanted, struct buffer *error) {
    struct sockaddr_un address;
    gid_t group;
    if (!prepare_unix(wanted, &address, &group, error)) return -1;
    const char *reason = why_taken(&address);
    if (reason == NULL) {
        unlink(wanted->path);
        int fd = listen_at_path(&address, wanted, group);
        if (fd >= 0) return fd;
        if (wanted->is_group_denied)
            refuse_group(wanted->group, error);
        else
            (void)refuse_path(wanted->path, file_replace_error(wanted->path, NULL).text, error);
        return -1;
    }
    (void)refuse_path(wanted->path, reason, error);
    return -1;
}

bool sockets_check_unix(const struct unix_socket *wanted, struct buffer *error) {
    struct sockaddr_un address;
    gid_t group;
    if (!prepare_unix(wanted, &address, &group, error)) return false;
    if (file_exists(wanted->path) || file_can_write(wanted->path)) return true;
    /* systemd creates a service's directory in /run only when it starts the service. */
    bool is_in_run = strncmp(wanted->path, "/run/", strlen("/run/")) == 0 ||
                     strncmp(wanted->path, "/var/run/", strlen("/var/run/")) == 0;
    return (errno == ENOENT && is_in_run) ||
           refuse_path(wanted->path, file_error(wanted->path, NULL).text, error);
}

/* Unless it has become another server's. */
void sockets_remove_unix(const char *path) {
    struct sockaddr_un address;
    if (make_address(path, &address) && !is_other_file(path) && why_taken(&address) == NULL)
        unlink(path);
}
