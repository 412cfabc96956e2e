/* courier.c: see courier.h. The socket never blocks: so the thread notices that it is given up, and
 * an answer is read while the request is still being written. A name may take long to look up: so
 * nobody waits for the thread, and who lets go last, it or the loop, releases what they share. */
#include "src/server/replication/courier.h"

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
#include "src/server/os/thread.h"

enum { SLICE_MS = 50, READ_SIZE = 16 << 10 };

struct courier {
    struct ev_loop *loop;
    struct ev_async watcher;
    void (*returned)(void *context);
    void *context;
    _Atomic bool is_given_up; /* by the loop; set under the lock */
    pthread_mutex_t lock;
    bool is_back; /* the thread has returned */

    /* The thread's until then. */
    char *host;
    struct courier_errand errand;
    int fd;
    size_t written;
    uint32_t lines, errors;
    struct buffer answers;
    enum courier_outcome outcome;
};

/* --- the thread ----------------------------------------------------------------------------------
 */

/* Waits until something can be done with the socket; 0: for too long, or the errand is given up. */
static short wait_for(struct courier *courier, short events) {
    struct pollfd polled = {.fd = courier->fd, .events = events};
    for (int64_t waited_ms = 0; waited_ms < courier->errand.timeout_ms; waited_ms += SLICE_MS) {
        if (atomic_load(&courier->is_given_up)) return 0;
        int64_t left_ms = courier->errand.timeout_ms - waited_ms;
        int count = poll(&polled, 1, (int)(left_ms < SLICE_MS ? left_ms : SLICE_MS));
        if (count > 0) return polled.revents;
        if (count < 0 && errno != EINTR) return 0;
    }
    return 0;
}

/* To one of the addresses; which one answers shows when it is written to. */
static bool open_socket(struct courier *courier) {
    char port[8];
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found = NULL;
    snprintf(port, sizeof(port), "%u", courier->errand.port);
    if (getaddrinfo(courier->host, port, &hints, &found) != 0) return false;
    for (const struct addrinfo *at = found; at != NULL && courier->fd < 0; at = at->ai_next) {
        int fd = socket(at->ai_family, at->ai_socktype | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (fd < 0) continue;
        bool begins = connect(fd, at->ai_addr, at->ai_addrlen) == 0 || errno == EINPROGRESS;
        if (begins)
            courier->fd = fd;
        else
            close(fd);
    }
    freeaddrinfo(found);
    int yes = 1;
    if (courier->fd >= 0)
        (void)setsockopt(courier->fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
    return courier->fd >= 0;
}

/* How far the request may be written by now. */
static size_t end_of_writing(const struct courier *courier) {
    const struct courier_errand *errand = &courier->errand;
    bool is_let_in = courier->lines >= errand->first_answers;
    return is_let_in ? errand->request.size : errand->first_size;
}

/* False: the connection is broken. */
static bool write_some(struct courier *courier) {
    struct bytes rest = bytes_slice(buffer_bytes(&courier->errand.request), courier->written,
                                    end_of_writing(courier) - courier->written);
    ssize_t count = send(courier->fd, rest.data, rest.size, MSG_NOSIGNAL);
    if (count > 0) courier->written += (size_t)count;
    return count >= 0 || errno == EAGAIN || errno == EINTR;
}

static bool read_some(struct courier *courier) {
    char *at = buffer_reserve(&courier->answers, READ_SIZE);
    ssize_t count = recv(courier->fd, at, READ_SIZE, 0);
    if (count < 0) return errno == EAGAIN || errno == EINTR;
    for (ssize_t i = 0; i < count; i++) {
        bool begins = i == 0 ? courier->answers.size == 0 || at[-1] == '\n' : at[i - 1] == '\n';
        courier->errors += begins && at[i] == '-';
        courier->lines += at[i] == '\n';
    }
    courier->answers.size += (size_t)count;
    return count > 0;
}

static enum courier_outcome run_errand(struct courier *courier) {
    if (!open_socket(courier)) return COURIER_NOT_FOUND;
    while (courier->lines < courier->errand.answers) {
        bool is_refused = courier->errors > 0 && courier->lines == courier->errand.first_answers;
        if (is_refused && courier->written == courier->errand.first_size) break;
        bool writes = courier->written < end_of_writing(courier);
        enum courier_outcome failure = writes ? COURIER_NOT_WRITTEN : COURIER_NOT_READ;
        short events = wait_for(courier, (short)(POLLIN | (writes ? POLLOUT : 0)));
        if (events == 0) return failure;
        if ((events & POLLOUT) != 0 && !write_some(courier)) return failure;
        if ((events & (POLLIN | POLLERR | POLLHUP)) != 0 && !read_some(courier)) return failure;
    }
    return COURIER_ANSWERED;
}

static void release(struct courier *courier) {
    pthread_mutex_destroy(&courier->lock);
    buffer_clear(&courier->errand.request);
    buffer_clear(&courier->answers);
    memory_release(courier->host);
    memory_release(courier);
}

static void *run(void *argument) {
    struct courier *courier = argument;
    courier->outcome = run_errand(courier);
    if (courier->fd >= 0) close(courier->fd);
    pthread_mutex_lock(&courier->lock);
    bool is_given_up = atomic_load(&courier->is_given_up);
    courier->is_back = true;
    if (!is_given_up) ev_async_send(courier->loop, &courier->watcher);
    pthread_mutex_unlock(&courier->lock);
    if (is_given_up) release(courier);
    return NULL;
}

/* --- the loop's side ----------------------------------------------------------------------------
 */

static void on_returned(struct ev_loop *loop, struct ev_async *watcher, int events) {
    (void)loop;
    (void)events;
    struct courier *courier = watcher->data;
    pthread_mutex_lock(&courier->lock); /* Behind it what was the thread's is the loop's. */
    CHECK(courier->is_back);
    pthread_mutex_unlock(&courier->lock);
    courier->returned(courier->context);
}

struct courier *courier_send(struct ev_loop *loop, struct courier_errand *errand,
                             void (*returned)(void *context), void *context) {
    struct courier *courier = memory_allocate_zeroed(sizeof(*courier));
    courier->loop = loop;
    courier->returned = returned;
    courier->context = context;
    courier->fd = -1;
    courier->errand = *errand;
    errand->request = (struct buffer){0};
    courier->host = memory_allocate_zeroed(errand->host.size + 1);
    if (errand->host.size > 0) memcpy(courier->host, errand->host.data, errand->host.size);
    courier->errand.host = (struct bytes){0};
    ev_async_init(&courier->watcher, on_returned);
    courier->watcher.data = courier;
    ev_async_start(loop, &courier->watcher);
    pthread_mutex_init(&courier->lock, NULL);
    pthread_t thread;
    if (thread_start(&thread, "hamok-courier", run, courier)) {
        pthread_detach(thread);
        return courier;
    }
    ev_async_stop(loop, &courier->watcher);
    release(courier);
    return NULL;
}

void courier_destroy(struct courier *courier) {
    if (courier == NULL) return;
    ev_async_stop(courier->loop, &courier->watcher);
    pthread_mutex_lock(&courier->lock);
    bool is_back = courier->is_back;
    atomic_store(&courier->is_given_up, true);
    pthread_mutex_unlock(&courier->lock);
    if (is_back) release(courier);
}

enum courier_outcome courier_outcome(const struct courier *courier) {
    return courier->outcome;
}

struct bytes courier_answers(const struct courier *courier) {
    return buffer_bytes(&courier->answers);
}
