/* sockets.h: opens the listening sockets of `bind`, for clients and for other nodes alike, and that
 * of `unixsocket`.
 *
 * Each word of `bind` is a socket of its own, as Redis has it: "*" is every IPv4 address, "::*"
 * every IPv6 one, a name means its IPv4 address if it has one. An address of a protocol that this
 * machine doesn't have is passed over, and so is one that it doesn't have itself where the word
 * begins with '-'. */
#pragma once

#include <sys/types.h>

#include "base/buffer.h"
#include "src/server/os/log.h"

enum { SOCKETS_MAX = 16 }; /* as many addresses as `bind` takes */

struct sockets {
    int fds[SOCKETS_MAX];
    uint32_t count;
};

struct bind_names;

struct sockets_wanted {
    const char *addresses; /* as `bind` says them */
    uint16_t port;
    int backlog;
    const char *purpose;          /* for the texts, behind the port: "" or " for peers" */
    const char *directive_prefix; /* for the remedies: "http-" names http-port. May be NULL */
    struct bind_names *names;     /* has resolved the host names */
    bool is_trial;                /* tries the addresses with any port, and does not listen */
};
/* False with one line in `error`; then nothing is open. What was passed over is logged. */
bool sockets_open(const struct sockets_wanted *wanted, const struct log *log,
                  struct sockets *sockets, struct buffer *error) MUST_USE;
void sockets_close(const struct sockets *sockets);

/* Before connect(): from this address, a number, as bind-source-addr has it; empty: from any. False
 * if that can't be, with errno: then the system chooses. */
bool sockets_set_source(int fd, int family, const char *source);

struct unix_socket {
    const char *path;
    mode_t mode;       /* 0: as the umask has it */
    const char *group; /* that owns the file; NULL or empty: the process's */
    int backlog;
    bool is_group_denied; /* out: why sockets_open_unix() has failed */
};
/* A file that a dead server has left gives way; what a living one uses does not. -1 with one line
 * in `error`. */
int sockets_open_unix(struct unix_socket *wanted, struct buffer *error) MUST_USE;
/* The errors of sockets_open_unix(), except that a running server may have the path. */
bool sockets_check_unix(const struct unix_socket *wanted, struct buffer *error) MUST_USE;
/* Its socket was closed. */
void sockets_remove_unix(const char *path);
