/* migrate_link.c: see migrate_link.h. Replies are read while the request is still being written. */
#include "src/server/replication/migrate_link.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/server/net/connector.h"

enum { READ_SIZE = 16 << 10, WRITE_SIZE_MAX = 1 << 20 };

struct migrate_link {
    struct ev_loop *loop;
    void (*returned)(void *context);
    void *context;
    struct migrate_link_errand errand;
    struct connector *connector;
    struct stream stream;
    ev_io watcher;
    ev_timer timer;
    size_t written;
    uint32_t lines, errors;
    struct buffer answers;
    enum migrate_link_outcome outcome;
};

static void close_link(struct migrate_link *link) {
    connector_cancel(&link->connector);
    ev_io_stop(link->loop, &link->watcher);
    ev_timer_stop(link->loop, &link->timer);
    if (link->stream.fd >= 0) stream_close(&link->stream);
}

static void finish(struct migrate_link *link, enum migrate_link_outcome outcome) {
    close_link(link);
    link->outcome = outcome;
    link->returned(link->context);
}

/* How many bytes of the request may be written now. */
static size_t writable_size(const struct migrate_link *link) {
    const struct migrate_link_errand *errand = &link->errand;
    bool is_let_in = link->lines >= errand->first_answers;
    return (is_let_in ? errand->request.size : errand->first_size) - link->written;
}

static enum migrate_link_outcome failure_of(const struct migrate_link *link) {
    return writable_size(link) > 0 ? MIGRATE_LINK_NOT_WRITTEN : MIGRATE_LINK_NOT_READ;
}

/* False: the connection is broken. */
static bool write_some(struct migrate_link *link) {
    size_t size = writable_size(link);
    ssize_t count = stream_write(&link->stream, link->errand.request.data + link->written,
                                 size < WRITE_SIZE_MAX ? size : WRITE_SIZE_MAX);
    if (count > 0) link->written += (size_t)count;
    return count >= 0 || errno == EAGAIN || errno == EINTR;
}

static bool read_some(struct migrate_link *link) {
    char *at = buffer_reserve(&link->answers, READ_SIZE);
    ssize_t count = stream_read(&link->stream, at, READ_SIZE);
    if (count < 0) return errno == EAGAIN || errno == EINTR;
    for (ssize_t i = 0; i < count; i++) {
        bool begins = i == 0 ? link->answers.size == 0 || at[-1] == '\n' : at[i - 1] == '\n';
        link->errors += begins && at[i] == '-';
        link->lines += at[i] == '\n';
    }
    link->answers.size += (size_t)count;
    return count > 0;
}

static void await_socket(struct migrate_link *link) {
    const struct migrate_link_errand *errand = &link->errand;
    bool is_refused = link->errors > 0 && link->lines == errand->first_answers &&
                      link->written == errand->first_size;
    if (is_refused || link->lines >= errand->answers) {
        finish(link, MIGRATE_LINK_ANSWERED);
        return;
    }
    ev_io_stop(link->loop, &link->watcher);
    ev_io_set(&link->watcher, link->stream.fd, EV_READ | (writable_size(link) > 0 ? EV_WRITE : 0));
    ev_io_start(link->loop, &link->watcher);
    ev_now_update(link->loop); /* This iteration may have been long. */
    ev_timer_again(link->loop, &link->timer);
}

static void on_socket(struct ev_loop *loop, ev_io *watcher, int events) {
    (void)loop;
    struct migrate_link *link = watcher->data;
    if (((events & EV_WRITE) != 0 && !write_some(link)) ||
        ((events & EV_READ) != 0 && !read_some(link)))
        finish(link, failure_of(link));
    else
        await_socket(link);
}

static void on_timeout(struct ev_loop *loop, ev_timer *timer, int events) {
    (void)loop, (void)events;
    finish(timer->data, failure_of(timer->data));
}

static void on_connected(void *context, const struct connect_result *result) {
    struct migrate_link *link = context;
    link->stream = result->stream;
    if (result->status == CONNECT_DONE)
        await_socket(link);
    else if (result->status == CONNECT_UNRESOLVED || result->status == CONNECT_NOT_STARTED)
        finish(link, MIGRATE_LINK_NOT_FOUND);
    else
        finish(link, MIGRATE_LINK_NOT_WRITTEN);
}

struct migrate_link *migrate_link_send(struct ev_loop *loop, struct migrate_link_errand *errand,
                                       void (*returned)(void *context), void *context) {
    struct migrate_link *link = memory_allocate(sizeof(*link));
    *link = (struct migrate_link){.loop = loop,
                                  .returned = returned,
                                  .context = context,
                                  .errand = *errand,
                                  .stream = {.fd = -1}};
    errand->request = (struct buffer){0};
    double timeout_seconds = (double)errand->timeout_ms / 1000;
    ev_init(&link->watcher, on_socket);
    ev_set_priority(&link->watcher, 1); /* sockets before timers */
    ev_timer_init(&link->timer, on_timeout, 0, timeout_seconds);
    link->watcher.data = link->timer.data = link;
    char host[NI_MAXHOST] = "";
    if (errand->host.size > 0 && errand->host.size < sizeof(host))
        memcpy(host, errand->host.data, errand->host.size);
    connector_start(&link->connector, &(struct connect_request){.loop = loop,
                                                                .host = host,
                                                                .port = errand->port,
                                                                .timeout_seconds = timeout_seconds,
                                                                .done = on_connected,
                                                                .context = link});
    return link;
}

void migrate_link_destroy(struct migrate_link *link) {
    if (link == NULL) return;
    close_link(link);
    buffer_clear(&link->errand.request);
    buffer_clear(&link->answers);
    memory_release(link);
}

enum migrate_link_outcome migrate_link_outcome(const struct migrate_link *link) {
    return link->outcome;
}

struct bytes migrate_link_answers(const struct migrate_link *link) {
    return buffer_bytes(&link->answers);
}
