/* The I/O threads: their message queue, the limits on bytes in transit, and connections over socket
 * pairs. */
#include <criterion/criterion.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>

#include "base/random.h"
#include "src/server/io_threads/io_threads.h"
#include "src/server/io_threads/message_queue.h"

TestSuite(message_queue, .timeout = 120);
TestSuite(io_threads, .timeout = 120);

/* Any window of it is a stream's content at some position: see pattern_at(). */
enum { PERIOD = 251 };
static char pattern[PERIOD + MESSAGE_PAYLOAD_MAX + FLOW_WINDOW_MIN];

static void fill_pattern(void) {
    for (size_t i = 0; i < sizeof(pattern); i++)
        pattern[i] = (char)(i % PERIOD);
}

static struct bytes pattern_at(uint64_t position, size_t size) {
    CHECK(size <= sizeof(pattern) - PERIOD);
    return bytes_of(pattern + position % PERIOD, size);
}

/* --- the queue -------------------------------------------------------------------------------- */

/* Message n of a seed always has the same size, so the consumer needs no list of them. */
static struct bytes payload_of(uint64_t seed, uint32_t n) {
    static const size_t sizes_max[] = {0, 9, 9, 300, 300, 300, 5000, MESSAGE_PAYLOAD_MAX};
    uint64_t chance = random_mix(seed << 32 | n);
    size_t size_max = sizes_max[chance % COUNT_OF(sizes_max)];
    return pattern_at(n, chance >> 62 == 0 ? size_max : (chance >> 8) % (size_max + 1));
}

static bool is_message(const struct message *message, uint64_t seed, uint32_t n) {
    return message != NULL && message->kind == n && message->subject == &pattern[n % PERIOD] &&
           bytes_equal(bytes_of(message->payload, message->size), payload_of(seed, n));
}

static void push(struct message_queue *queue, uint64_t seed, uint32_t n) {
    message_queue_push(queue, &pattern[n % PERIOD], n, payload_of(seed, n));
}

Test(message_queue, shows_a_message_only_after_publish_and_refresh, .init = fill_pattern) {
    struct message_queue queue;
    message_queue_init(&queue);
    cr_expect_not(message_queue_publish(&queue));
    push(&queue, 1, 0);
    cr_expect_not(message_queue_refresh(&queue));
    cr_expect(message_queue_publish(&queue));
    cr_expect_not(message_queue_publish(&queue));
    cr_expect_null(message_queue_take(&queue));
    cr_expect(message_queue_refresh(&queue));
    cr_expect(is_message(message_queue_take(&queue), 1, 0));
    cr_expect_null(message_queue_take(&queue));
    cr_expect_not(message_queue_refresh(&queue));
    message_queue_clear(&queue);
}

Test(message_queue, keeps_all_messages_in_order, .init = fill_pattern) {
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct random random;
        struct message_queue queue;
        uint32_t pushed = 0, published = 0, visible = 0, taken = 0;
        bool is_right = true;
        random_init(&random, seed);
        message_queue_init(&queue);
        for (int step = 0; step < 3000 && is_right; step++) {
            uint64_t action = random_below(&random, 12 + seed % 10);
            if (action == 0) {
                is_right = message_queue_publish(&queue) == (published < pushed);
                published = pushed;
            } else if (action == 1) {
                visible = published;
                is_right = message_queue_refresh(&queue) == (taken < visible);
            } else if (action == 2) { /* as after a read that finds nothing */
                memset(message_queue_reserve(&queue, MESSAGE_PAYLOAD_MAX), 0, MESSAGE_PAYLOAD_MAX);
            } else if (action < 10) {
                push(&queue, seed, pushed++);
            } else {
                const struct message *message = message_queue_take(&queue);
                is_right = taken < visible ? is_message(message, seed, taken++) : message == NULL;
            }
        }
        cr_expect(is_right && taken > 100, "seed %llu, message %u", (unsigned long long)seed,
                  taken);
        message_queue_clear(&queue);
    }
}

enum { MESSAGES = 30000 };

static void *produce(void *queue) {
    for (uint32_t n = 0; n < MESSAGES; n++) {
        push(queue, 7, n);
        if (n % 5 == 4) (void)message_queue_publish(queue);
        if (n % 500 == 0) sched_yield();
    }
    return NULL;
}

Test(message_queue, carries_messages_between_threads, .init = fill_pattern) {
    struct message_queue queue;
    pthread_t producer;
    uint32_t wrong = 0;
    message_queue_init(&queue);
    cr_assert_eq(pthread_create(&producer, NULL, produce, &queue), 0);
    for (uint32_t n = 0; n < MESSAGES; n++) {
        while (!message_queue_refresh(&queue))
            sched_yield();
        wrong += !is_message(message_queue_take(&queue), 7, n);
    }
    pthread_join(producer, NULL);
    cr_expect_eq(wrong, 0);
    cr_expect_eq(message_queue_memory(&queue), 2 * (uint64_t)MESSAGE_SEGMENT_BYTES);
    message_queue_clear(&queue);
}

/* --- credit and windows ----------------------------------------------------------------------- */

Test(flow, limits_and_renews_credit) {
    for (uint64_t seed = 1; seed <= 200; seed++) {
        enum { READS_MAX = 4096 };
        struct random random;
        struct credit loop = {0}, thread = {0};
        size_t reads[READS_MAX], first = 0, last = 0;
        size_t read_max = (size_t)1 << seed % 18, window_max = 0;
        bool is_limited = true, is_stuck = false;
        random_init(&random, seed);
        for (int step = 0; step < READS_MAX; step++) {
            uint64_t action = random_below(&random, 8);
            size_t size = 1 + random_below(&random, read_max);
            if (action < 4 && credit_left(&thread) > 0) {
                reads[last++] = size < credit_left(&thread) ? size : credit_left(&thread);
                credit_use(&thread, reads[last - 1]);
            } else if (action < 6 && first < last) {
                credit_use(&loop, reads[first++]);
            } else if (action == 6) {
                size_t window = flow_window(seed % 2 == 0 ? 0 : random_below(&random, 1 << 21));
                uint64_t before = loop.limit;
                is_limited &=
                    credit_renew(&loop, window) ? loop.limit > before : loop.limit == before;
                is_stuck |= credit_left(&loop) == 0;
                if (window > window_max) window_max = window;
            } else {
                thread.limit = loop.limit;
            }
            is_limited &= thread.used - loop.used <= window_max + FLOW_READ_COST;
        }
        cr_expect(is_limited && !is_stuck && first > 0, "seed %llu", (unsigned long long)seed);
    }
}

Test(flow, computes_the_room_in_a_window) {
    static const struct {
        struct send_window output;
        size_t window, room;
        uint64_t target; /* for half of the window */
    } cases[] = {
        {{0, 0}, 100, 100, 0},      {{30, 0}, 100, 70, 0},     {{100, 0}, 100, 0, 50},
        {{900, 850}, 100, 50, 850}, {{900, 100}, 100, 0, 850}, /* the window has shrunk */
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        cr_expect_eq(send_window_room(&cases[i].output, cases[i].window), cases[i].room, "%zu", i);
        cr_expect_eq(send_window_target(&cases[i].output, cases[i].window / 2), cases[i].target);
    }
    cr_expect_eq(flow_window(0), FLOW_WINDOW_MIN);
    cr_expect_eq(flow_window(FLOW_WINDOW_MIN + 1), FLOW_WINDOW_MIN + 1);
    cr_expect_eq(flow_window(UINT64_MAX), FLOW_WINDOW_MAX);
}

/* --- connections ------------------------------------------------------------------------------ */

static struct ev_loop *loop;
static struct io_threads *threads;

static void start_threads(void) {
    fill_pattern();
    loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    threads = io_threads_create(loop, 2);
    cr_assert_eq(io_threads_count(threads), 2);
}

static void stop_threads(void) {
    io_threads_destroy(threads);
    ev_loop_destroy(loop);
}

struct pair {
    struct io_connection *connection;
    int far_fd; /* the client's end */
    uint64_t far_sent, received, written, far_received;
    bool awaits;
};

static void open_pair(struct pair *pair) {
    int fds[2], buffer_bytes = 8192;
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof(buffer_bytes));
    *pair = (struct pair){.far_fd = fds[1]};
    pair->connection = io_connection_open(threads, (struct stream){.fd = fds[0]}, pair);
}

static struct io_event await_event(void) {
    struct io_event event;
    while (!io_threads_next(threads, &event)) {
        ev_run(loop, EVRUN_ONCE);
        io_threads_collect(threads);
    }
    return event;
}

/* Returns the result of recv(). */
static ssize_t far_receive(struct pair *pair, size_t size) {
    static char room[FLOW_WINDOW_MIN];
    ssize_t count = recv(pair->far_fd, room, size, 0);
    if (count <= 0) return count;
    CHECK(
        bytes_equal(bytes_of(room, (size_t)count), pattern_at(pair->far_received, (size_t)count)));
    pair->far_received += (uint64_t)count;
    return count;
}

static void far_receive_to_end(struct pair *pair) {
    io_threads_publish(threads);
    do
        poll(&(struct pollfd){.fd = pair->far_fd, .events = POLLIN}, 1, -1);
    while (far_receive(pair, FLOW_WINDOW_MIN) > 0);
}

static void act_at_random(struct pair *pair, struct random *random, uint64_t total) {
    size_t size = 1 + random_below(random, (size_t)1 << random_below(random, 17));
    uint64_t action = random_below(random, 4);
    if (action == 0 && pair->far_sent < total) {
        struct bytes input =
            bytes_slice(pattern_at(pair->far_sent, size), 0, total - pair->far_sent);
        ssize_t count = send(pair->far_fd, input.data, input.size, 0);
        if (count > 0) pair->far_sent += (uint64_t)count;
    } else if (action == 1) {
        (void)far_receive(pair, size);
    } else if (action == 2) {
        io_connection_renew_credit(pair->connection, FLOW_WINDOW_MIN);
    } else if (action == 3 && !pair->awaits) {
        struct bytes output =
            bytes_slice(pattern_at(pair->written, 2 * size), 0, total - pair->written);
        size_t count = io_connection_write(pair->connection, output, FLOW_WINDOW_MIN);
        pair->written += count;
        pair->awaits = count < output.size;
        if (pair->awaits) io_connection_await(pair->connection, FLOW_WINDOW_MIN / 2);
    }
    CHECK(io_connection_unsent(pair->connection) <= FLOW_WINDOW_MIN);
}

static void take_events(void) {
    struct io_event event;
    ev_run(loop, EVRUN_NOWAIT);
    io_threads_collect(threads);
    while (io_threads_next(threads, &event)) {
        struct pair *pair = event.owner;
        if (event.kind == IO_EVENT_SENT) {
            CHECK(pair->awaits && io_connection_unsent(pair->connection) <= FLOW_WINDOW_MIN / 2);
            pair->awaits = false;
            continue;
        }
        CHECK(event.kind == IO_EVENT_INPUT);
        CHECK(bytes_equal(event.input, pattern_at(pair->received, event.input.size)));
        pair->received += event.input.size;
    }
}

Test(io_threads, carry_all_bytes_in_both_directions, .init = start_threads, .fini = stop_threads) {
    const uint64_t total = 1 << 20;
    struct pair pairs[5];
    struct random random;
    random_init(&random, 1);
    for (size_t i = 0; i < COUNT_OF(pairs); i++) {
        open_pair(&pairs[i]);
        cr_expect_eq(io_connection_thread(pairs[i].connection), 1 + i % 2);
    }
    for (size_t i = 0; i < COUNT_OF(pairs); i++) {
        while (pairs[i].received < total || pairs[i].far_received < total) {
            for (int step = 0; step < 10; step++)
                act_at_random(&pairs[random_below(&random, COUNT_OF(pairs))], &random, total);
            take_events();
            sched_yield();
        }
    }
    for (size_t i = 0; i < COUNT_OF(pairs); i++) {
        io_connection_close(pairs[i].connection);
        far_receive_to_end(&pairs[i]);
        cr_expect(pairs[i].received == total && pairs[i].far_received == total);
        close(pairs[i].far_fd);
    }
}

Test(io_threads, read_only_against_credit, .init = start_threads, .fini = stop_threads) {
    struct pair pair;
    open_pair(&pair);
    ssize_t size = send(pair.far_fd, pattern, FLOW_WINDOW_MIN + 100, 0);
    cr_assert_eq(size, FLOW_WINDOW_MIN + 100);
    shutdown(pair.far_fd, SHUT_WR);
    io_connection_renew_credit(pair.connection, FLOW_WINDOW_MIN);
    cr_expect_eq(await_event().input.size, FLOW_WINDOW_MIN);
    for (int round = 0; round < 3; round++) { /* Input would come between these answers. */
        io_connection_await(pair.connection, 0);
        cr_expect_eq(await_event().kind, IO_EVENT_SENT);
    }
    io_connection_renew_credit(pair.connection, FLOW_WINDOW_MIN);
    cr_expect_eq(await_event().input.size, 100);
    cr_expect_eq(await_event().kind, IO_EVENT_END);
    io_connection_close(pair.connection);
    close(pair.far_fd);
}

Test(io_threads, shut_down_after_the_last_byte, .init = start_threads, .fini = stop_threads) {
    struct pair pair;
    open_pair(&pair);
    size_t size = io_connection_write(pair.connection, pattern_at(0, 100000), FLOW_WINDOW_MIN);
    cr_expect_eq(size, FLOW_WINDOW_MIN);
    io_connection_shut_down(pair.connection);
    io_connection_await(pair.connection, 0);
    far_receive_to_end(&pair);
    cr_expect_eq(pair.far_received, size);
    cr_expect_eq(await_event().kind, IO_EVENT_SENT);
    cr_expect_eq(io_connection_unsent(pair.connection), 0);
    io_connection_close(pair.connection);
    close(pair.far_fd);
}

Test(io_threads, report_a_broken_connection, .init = start_threads, .fini = stop_threads) {
    struct pair broken, closed;
    open_pair(&broken);
    open_pair(&closed);
    close(closed.far_fd);
    io_connection_renew_credit(closed.connection, FLOW_WINDOW_MIN);
    cr_expect_eq(io_connection_write(closed.connection, BYTES("x"), FLOW_WINDOW_MIN), 1);
    io_connection_close(closed.connection); /* so its failure is not reported */

    cr_expect_gt(io_connection_write(broken.connection, pattern_at(0, 60000), FLOW_WINDOW_MIN), 0);
    io_connection_await(broken.connection, 0);
    io_threads_publish(threads);
    close(broken.far_fd);
    struct io_event event = await_event();
    cr_expect(event.kind == IO_EVENT_FAILED && event.owner == &broken);
    io_connection_close(broken.connection);
}
