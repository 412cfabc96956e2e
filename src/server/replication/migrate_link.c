/* migrate_link.c: see migrate_link.h. The socket never blocks: so the thread notices that it is
 * given up, and an answer is read while the request is still being written. A name may take long to
 * look up: so nobody waits for the thread, and who lets go last, it or the loop, releases what they
 * share. */
#include "src/server/replication/migrate_link.h"

#include <errno.h>
#include <ev.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/net/name_lookup.h"
#include "src/server/os/thread.h"

enum { SLICE_MS = 50, READ_SIZE = 16 << 10 };

struct migrate_link {
    struct ev_loop *loop;
    struct ev_async watcher;
    void (*returned)(void *context);
    void *context;
    _Atomic bool is_given_up; /* by the loop; set under the lock */
    pthread_mutex_t lock;
    bool is_back; /* the thread has returned */

    /* The thread's until then. */
    char *host;
    struct migrate_link_errand errand;
    int fd;
    size_t written;
    uint32_t lines, errors;
    struct buffer answers;
    enum migrate_link_outcome outcome;
};

/* --- the thread ----------------------------------------------------------------------------------
 */

/* Waits until something can be done with the socket; 0: for too long, or the errand is given up. */
static short wait_for(struct migrate_link *link, short events) {
    struct pollfd polled = {.fd = link->fd, .events = events};
    for (int64_t waited_ms = 0; waited_ms < link->errand.timeout_ms; waited_ms += SLICE_MS) {
        if (atomic_load(&link->is_given_up)) return 0;
        int64_t left_ms = link->errand.timeout_ms - waited_ms;
        int count = poll(&polled, 1, (int)(left_ms < SLICE_MS ? left_ms : SLICE_MS));
        if (count > 0) return polled.revents;
        if (count < 0 && errno != EINTR) return 0;
    }
    return 0;
}

/* To one of the addresses; which one answers shows when it is written to. */
static bool open_socket(struct migrate_link *link) {
    struct addrinfo *found = name_lookup_now(link->host, link->errand.port, 0);
    if (found == NULL) return false;
    for (const struct addrinfo *at = found; at != NULL && link->fd < 0; at = at->ai_next) {
        int fd = socket(at->ai_family, at->ai_socktype | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (fd < 0) continue;
        bool begins = connect(fd, at->ai_addr, at->ai_addrlen) == 0 || errno == EINPROGRESS;
        if (begins)
            link->fd = fd;
        else
            close(fd);
    }
    freeaddrinfo(found);
    int yes = 1;
    if (link->fd >= 0) (void)setsockopt(link->fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
    return link->fd >= 0;
}

/* How far the request may be written by now. */
static size_t end_of_writing(const struct migrate_link *link) {
    const struct migrate_link_errand *errand = &link->errand;
    bool is_let_in = link->lines >= errand->first_answers;
    return is_let_in ? errand->request.size : errand->first_size;
}

/* False: the connection is broken. */
static bool write_some(struct migrate_link *link) {
    struct bytes rest = bytes_slice(buffer_bytes(&link->errand.request), link->written,
                                    end_of_writing(link) - link->written);
    ssize_t count = send(link->fd, rest.data, rest.size, MSG_NOSIGNAL);
    if (count > 0) link->written += (size_t)count;
    return count >= 0 || errno == EAGAIN || errno == EINTR;
}

static bool read_some(struct migrate_link *link) {
    char *at = buffer_reserve(&link->answers, READ_SIZE);
    ssize_t count = recv(link->fd, at, READ_SIZE, 0);
    if (count < 0) return errno == EAGAIN || errno == EINTR;
    for (ssize_t i = 0; i < count; i++) {
        bool begins = i == 0 ? link->answers.size == 0 || at[-1] == '\n' : at[i - 1] == '\n';
        link->errors += begins && at[i] == '-';
        link->lines += at[i] == '\n';
    }
    link->answers.size += (size_t)count;
    return count > 0;
}

static enum migrate_link_outcome run_errand(struct migrate_link *link) {
    if (!open_socket(link)) return MIGRATE_LINK_NOT_FOUND;
    while (link->lines < link->errand.answers) {
        bool is_refused = link->errors > 0 && link->lines == link->errand.first_answers;
        if (is_refused && link->written == link->errand.first_size) break;
        bool writes = link->written < end_of_writing(link);
        enum migrate_link_outcome failure =
            writes ? MIGRATE_LINK_NOT_WRITTEN : MIGRATE_LINK_NOT_READ;
        short events = wait_for(link, (short)(POLLIN | (writes ? POLLOUT : 0)));
        if (events == 0) return failure;
        if ((events & POLLOUT) != 0 && !write_some(link)) return failure;
        if ((events & (POLLIN | POLLERR | POLLHUP)) != 0 && !read_some(link)) return failure;
    }
    return MIGRATE_LINK_ANSWERED;
}

static void release(struct migrate_link *link) {
    pthread_mutex_destroy(&link->lock);
    buffer_clear(&link->errand.request);
    buffer_clear(&link->answers);
    memory_release(link->host);
    memory_release(link);
}

static void *run(void *argument) {
    struct migrate_link *link = argument;
    link->outcome = run_errand(link);
    if (link->fd >= 0) close(link->fd);
    pthread_mutex_lock(&link->lock);
    bool is_given_up = atomic_load(&link->is_given_up);
    link->is_back = true;
    if (!is_given_up) ev_async_send(link->loop, &link->watcher);
    pthread_mutex_unlock(&link->lock);
    if (is_given_up) release(link);
    return NULL;
}

/* --- the loop's side ----------------------------------------------------------------------------
 */

static void on_returned(struct ev_loop *loop, struct ev_async *watcher, int events) {
    (void)loop;
    (void)events;
    struct migrate_link *link = watcher->data;
    pthread_mutex_lock(&link->lock); /* Behind it what was the thread's is the loop's. */
    CHECK(link->is_back);
    pthread_mutex_unlock(&link->lock);
    link->returned(link->context);
}

struct migrate_link *migrate_link_send(struct ev_loop *loop, struct migrate_link_errand *errand,
                                       void (*returned)(void *context), void *context) {
    struct migrate_link *link = memory_allocate_zeroed(sizeof(*link));
    link->loop = loop;
    link->returned = returned;
    link->context = context;
    link->fd = -1;
    link->errand = *errand;
    errand->request = (struct buffer){0};
    link->host = memory_allocate_zeroed(errand->host.size + 1);
    if (errand->host.size > 0) memcpy(link->host, errand->host.data, errand->host.size);
    link->errand.host = (struct bytes){0};
    ev_async_init(&link->watcher, on_returned);
    link->watcher.data = link;
    ev_async_start(loop, &link->watcher);
    pthread_mutex_init(&link->lock, NULL);
    pthread_t thread;
    if (thread_start(&thread, "hamok-courier", run, link)) {
        pthread_detach(thread);
        return link;
    }
    ev_async_stop(loop, &link->watcher);
    release(link);
    return NULL;
}

void migrate_link_destroy(struct migrate_link *link) {
    if (link == NULL) return;
    ev_async_stop(link->loop, &link->watcher);
    pthread_mutex_lock(&link->lock);
    bool is_back = link->is_back;
    atomic_store(&link->is_given_up, true);
    pthread_mutex_unlock(&link->lock);
    if (is_back) release(link);
}

enum migrate_link_outcome migrate_link_outcome(const struct migrate_link *link) {
    return link->outcome;
}

struct bytes migrate_link_answers(const struct migrate_link *link) {
    return buffer_bytes(&link->answers);
}
