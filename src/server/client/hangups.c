/* hangups.c: see hangups.h. */
#include "src/server/client/hangups.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/epoll.h>

#include "storages/core/command/command.h"

static bool has_read_everything(struct hangup_client *client) {
    if (client->connection == NULL) return stream_is_at_end(client->stream);
    return io_connection_is_at_end(client->connection, client->session->input_bytes);
}

/* Only for a subscriber does it matter whether more commands follow. */
static void report(struct hangup_client *client) {
    struct session *session = client->session;
    bool has_ended = session->subscriptions > 0 && has_read_everything(client);
    replica_client_departs(client->replica, session,
                           has_ended ? DEPARTURE_INPUT_ENDED : DEPARTURE_HUNG_UP);
}

void hangups_poll(struct hangups *hangups) {
    enum { EVENTS_MAX = 64 };
    struct epoll_event events[EVENTS_MAX];
    for (int count = EVENTS_MAX; count == EVENTS_MAX && hangups->count > 0;) {
        count = epoll_wait(hangups->epoll_fd, events, EVENTS_MAX, 0);
        for (int i = 0; i < count; i++) {
            hangups_forget(hangups, events[i].data.ptr);
            report(events[i].data.ptr);
        }
    }
}

/* If the system refuses, the next command tries again, and a read still finds the end. */
void hangups_watch(struct hangups *hangups, struct hangup_client *client) {
    const struct session *session = client->session;
    bool may_block = session->last_command != NULL && session->last_command->blocks_on != 0;
    if (session->subscriptions == 0 && !may_block) return;
    if (session->departure == DEPARTURE_HUNG_UP) report(client);
    if (session->departure != DEPARTURE_NONE) return;

    if (!hangups->is_open) hangups->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    hangups->is_open = hangups->epoll_fd >= 0;
    struct epoll_event event = {.events = EPOLLRDHUP, .data.ptr = client};
    if (epoll_ctl(hangups->epoll_fd, EPOLL_CTL_ADD, client->stream->fd, &event) != 0) return;
    client->is_watched = true;
    hangups->count++;
    hangups_poll(hangups);
}

static bool has_hung_up(const struct hangup_client *client) {
    struct pollfd socket = {.fd = client->stream->fd, .events = POLLRDHUP};
    return poll(&socket, 1, 0) > 0;
}

void hangups_check(struct hangup_client *client) {
    if (client->session->departure == DEPARTURE_NONE && has_hung_up(client)) report(client);
}

bool hangups_has_stale_input(const struct hangup_client *client) {
    struct tcp_info info = {.tcpi_last_data_recv = UINT32_MAX}; /* A Unix socket has no age. */
    socklen_t size = sizeof(info);
    (void)getsockopt(client->stream->fd, IPPROTO_TCP, TCP_INFO, &info, &size);
    return info.tcpi_last_data_recv >= HANGUPS_GAP_US / 2000 && has_hung_up(client);
}

void hangups_forget(struct hangups *hangups, struct hangup_client *client) {
    if (!client->is_watched) return;
    CHECK(epoll_ctl(hangups->epoll_fd, EPOLL_CTL_DEL, client->stream->fd, NULL) == 0);
    client->is_watched = false;
    hangups->count--;
}

void hangups_clear(struct hangups *hangups) {
    if (hangups->is_open) close(hangups->epoll_fd);
    *hangups = (struct hangups){0};
}
