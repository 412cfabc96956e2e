/* hangups.h: finds the blocked clients and subscribers that have closed their connections.
 *
 * A read finds the end of a stream too late: the end may be behind other input, on another I/O
 * thread, or later in the poll's result than a command that arrived after it. So these sockets are
 * also in an epoll set of their own, which the loop checks between reading commands and running
 * them. docs/internals/blocking-and-pubsub.md describes the design. */
#pragma once

#include "src/replica/state/replica.h"
#include "src/server/io_threads/io_threads.h"

/* A loop that has stood still for so long may find requests whose clients have timed out. */
enum { HANGUPS_GAP_US = 1000 * 1000 };

/* A part of each client. The pointers are borrowed until its departure is DEPARTURE_CLOSING. */
struct hangup_client {
    struct replica *replica;
    struct session *session;
    struct stream *stream;
    struct io_connection *connection; /* NULL without I/O threads */
    bool is_watched;
};

/* Starts zeroed. */
struct hangups {
    int epoll_fd; /* if is_open */
    bool is_open;
    uint32_t count; /* of the clients in the set */
};

/* Reports the clients that have hung up to the replica. No system call if the set is empty. */
void hangups_poll(struct hangups *hangups);
/* Adds the client to the set if it is not there, and reports it if it has hung up. */
void hangups_watch(struct hangups *hangups, struct hangup_client *client);
/* Reports the client if it has hung up, and does not add it to the set. */
void hangups_check(struct hangup_client *client);
/* Whether it has hung up, and its last input arrived at least half of HANGUPS_GAP_US ago. */
bool hangups_has_stale_input(const struct hangup_client *client);
/* Must precede the close of its socket. */
void hangups_forget(struct hangups *hangups, struct hangup_client *client);
void hangups_clear(struct hangups *hangups);

/* After the client's commands have run. */
static inline void hangups_review(struct hangups *hangups, struct hangup_client *client) {
    const struct session *session = client->session;
    bool waits = session->queue.waiting > 0 || session->wait.reason != REASON_NONE;
    if (UNLIKELY(waits || session->subscriptions > 0) && !client->is_watched)
        hangups_watch(hangups, client);
}
