/* Tests of the client memory limit: eviction order, timing, and the effects on commands. */
#include <criterion/criterion.h>

#include "base/random.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/tracking.h"
#include "src/replica/state/replica_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum { KB = 1024, LIMIT = 1024 * KB, CLIENTS = 40 };

static struct replica_box box;
static struct replica *replica;
static struct box_client *control, *clients[CLIENTS];
static uint32_t evictions, growth_reports;
static uint64_t peak_bytes, peak_outbox_bytes, largest_claim, free_bytes;

static void note_evicted(struct session *session, size_t bytes) {
    cr_expect_eq(session->ending, SESSION_ENDS_NOW);
    cr_expect_eq(session->output.capacity, 0);
    cr_expect_gt(bytes, 0);
    evictions++;
}

/* Called at every count, so it sees the buffers in the middle of an apply. */
static size_t note_peak(const struct session *session) {
    (void)session;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < CLIENTS; i++)
        if (clients[i] != NULL)
            bytes += clients[i]->session->output.capacity + clients[i]->session->answer.capacity;
    if (bytes > peak_bytes) peak_bytes = bytes;
    const struct outbox *outbox = storages_outbox(replica->storages);
    bytes = outbox->letters.size + outbox->lists.size;
    if (bytes > peak_outbox_bytes) peak_outbox_bytes = bytes;
    return 0;
}

static void note_growth(void *driver, uint64_t claimed_bytes, struct client_memory_limit *limit) {
    (void)driver;
    limit->free_bytes = free_bytes;
    if (claimed_bytes > largest_claim) largest_claim = claimed_bytes;
    growth_reports++;
}

static void configure(struct replica_config *config) {
    config->clients_grew = note_growth;
    config->evicted = note_evicted;
    config->driver_memory = note_peak;
}

static void set_limit(uint64_t bytes, bool is_configured) {
    replica_set_client_memory_limit(
        replica,
        (struct client_memory_limit){.total_bytes = bytes, .is_configured = is_configured});
}

static void begin(void) {
    replica_box_init(&box, 3);
    box.configure = configure;
    uint32_t node = replica_box_start(&box) % 3 + 1; /* a follower */
    replica = box.replicas[node];
    control = replica_box_client(&box, node % 3 + 1);
    for (uint32_t i = 0; i < CLIENTS; i++)
        clients[i] = replica_box_client(&box, node);
    set_limit(LIMIT, true);
}

static void settle(void) {
    replica_box_run(&box, 500 * 1000);
}

static void end(void) {
    for (uint32_t i = 0; i < CLIENTS; i++) {
        struct box_client *client = clients[i];
        clients[i] = NULL;
        box_client_close(&box, client);
    }
    box_client_close(&box, control);
    cr_expect_eq(replica_clients_memory(replica), 0);
    settle();
    for (uint32_t node = 1; node <= 3; node++)
        cr_expect_eq(storages_digest(box.replicas[node]->storages),
                     storages_digest(replica->storages));
    replica_box_clear(&box);
}

TestSuite(client_memory, .init = begin, .fini = end);

/* A command of `count` words, of which `head` has all but the last, with `size` bytes. */
static void send_large(struct box_client *client, uint32_t count, const char *head, size_t size) {
    struct buffer text = {0};
    buffer_append_format(&text, "*%u\r\n", count);
    for (const char *word = head; *word != '\0'; word += strspn(word, " ")) {
        int length = (int)strcspn(word, " ");
        buffer_append_format(&text, "$%d\r\n%.*s\r\n", length, length, word);
        word += length;
    }
    buffer_append_format(&text, "$%zu\r\n%0*d\r\n%c", size, (int)size, 0, '\0');
    box_client_send(&box, client, text.data);
    buffer_clear(&text);
}

static void expect_reply(const char *request, const char *reply) {
    settle();
    control->replies.size = 0;
    box_client_send(&box, control, request);
    cr_expect(box_client_expect(&box, control, reply), "%s", request);
}

static void forget_replies(void) {
    settle();
    for (uint32_t i = 0; i < CLIENTS; i++)
        clients[i]->replies.size = 0;
}

static void all_send(const char *request) {
    for (uint32_t i = 0; i < CLIENTS; i++)
        box_client_send(&box, clients[i], request);
    forget_replies();
}

static bool is_evicted(uint32_t client) {
    return clients[client]->session->ending == SESSION_ENDS_NOW;
}

/* Each client has either the whole reply or nothing and is evicted. Returns how many have it. */
static uint32_t count_served(size_t size) {
    uint32_t served = 0;
    settle();
    for (uint32_t i = 0; i < CLIENTS; i++) {
        size_t received = clients[i]->replies.size;
        cr_expect(is_evicted(i) ? received == 0 : received > size, "client %u: %zu", i, received);
        served += !is_evicted(i);
    }
    cr_expect_eq(evictions, CLIENTS - served);
    return served;
}

static void expect_limited_fan_out(void) {
    uint32_t served = count_served(100 * KB);
    cr_expect(served >= 7 && served <= 10, "%u", served);
    cr_expect_leq(peak_bytes, LIMIT);
}

Test(client_memory, the_limit_holds_within_one_publish) {
    all_send("SUBSCRIBE news\r\n");
    send_large(control, 3, "PUBLISH news", 100 * KB);
    expect_limited_fan_out();
    cr_expect(box_client_expect(&box, control, ":40\r\n"), "the result is the same on all nodes");
}

Test(client_memory, the_limit_holds_while_stream_readers_are_served) {
    all_send("XREAD BLOCK 0 STREAMS stream $\r\n");
    send_large(control, 5, "XADD stream * field", 100 * KB);
    expect_limited_fan_out();
}

Test(client_memory, the_limit_holds_for_replies_of_one_batch) {
    send_large(control, 3, "SET big", 100 * KB);
    settle();
    for (uint32_t i = 0; i < CLIENTS; i++)
        box_client_send(&box, clients[i], "MULTI\r\nGET big\r\nINCR done\r\nEXEC\r\n");
    settle();
    cr_expect_gt(evictions, 0);
    cr_expect_leq(peak_bytes, LIMIT);
    expect_reply("GET done\r\n", "$2\r\n40\r\n");
}

Test(client_memory, the_messages_of_a_large_transaction_share_their_receivers) {
    enum { MESSAGES = 2000 };
    struct buffer requests = {0}, expected[2] = {0};
    set_limit(0, false);
    for (uint32_t i = 0; i < CLIENTS; i++)
        box_client_send(&box, clients[i], i % 2 == 0 ? "SUBSCRIBE 0\r\n" : "SUBSCRIBE 1\r\n");
    forget_replies();
    buffer_append_format(&requests, "MULTI\r\n");
    for (uint32_t i = 0; i < MESSAGES; i++) {
        buffer_append_format(&requests, "PUBLISH %u %04u\r\n", i % 2, i);
        buffer_append_format(&expected[i % 2], "*3\r\n$7\r\nmessage\r\n$1\r\n%u\r\n$4\r\n%04u\r\n",
                             i % 2, i);
    }
    buffer_append_format(&requests, "EXEC\r\n%c", '\0');
    box_client_send(&box, control, requests.data);
    settle();
    for (uint32_t i = 0; i < CLIENTS; i++)
        cr_expect(bytes_equal(buffer_bytes(&clients[i]->replies), buffer_bytes(&expected[i % 2])));
    cr_expect(peak_outbox_bytes > 64 * KB && peak_outbox_bytes < 128 * KB, "not 940 KB");
    buffer_clear(&requests);
    buffer_clear(&expected[0]);
    buffer_clear(&expected[1]);
}

Test(client_memory, the_largest_clients_go_first) {
    struct random random;
    random_init(&random, 1);
    set_limit(0, false);
    size_t sizes[CLIENTS];
    for (uint32_t i = 0; i < CLIENTS; i++) {
        box_client_send(&box, clients[i], "MULTI\r\n");
        send_large(clients[i], 3, "SET key", 70 * KB + random_below(&random, 900 * KB));
        sizes[i] = replica_client_memory(clients[i]->session);
    }
    for (uint64_t limit = replica_clients_memory(replica); limit > LIMIT; limit -= LIMIT) {
        set_limit(limit, true);
        cr_expect_leq(replica->client_memory.total_bytes, limit);
        for (uint32_t i = 0; i < CLIENTS * CLIENTS; i++)
            if (is_evicted(i / CLIENTS) && !is_evicted(i % CLIENTS))
                cr_assert_geq(sizes[i / CLIENTS], sizes[i % CLIENTS]);
    }
    cr_expect(evictions > CLIENTS / 2 && evictions < CLIENTS);
}

Test(client_memory, a_small_client_that_grows_evicts_a_larger_one) {
    box_client_send(&box, clients[0], "MULTI\r\n");
    send_large(clients[0], 3, "SET key", 400 * KB);
    send_large(control, 3, "SET big", 300 * KB);
    settle();
    box_client_send(&box, clients[1], "GET big\r\n");
    box_client_send(&box, clients[2], "GET big\r\n");
    settle();
    cr_expect(is_evicted(0) && evictions == 1);
    cr_expect(clients[1]->replies.size > 300 * KB && clients[2]->replies.size > 300 * KB);
}

Test(client_memory, empty_buffers_are_freed_before_anyone_is_evicted) {
    send_large(control, 3, "SET big", 40 * KB);
    settle();
    for (uint32_t i = 0; i < CLIENTS; i++) {
        box_client_send(&box, clients[i], "GET big\r\n");
        settle();
    }
    cr_expect_eq(count_served(40 * KB), CLIENTS);
}

Test(client_memory, an_exempt_client_stays_and_leaves_room_for_small_ones) {
    clients[0]->session->memory.no_evict = true;
    replica_client_stop_counting(clients[1]->session);
    for (uint32_t i = 0; i < 2; i++) {
        box_client_send(&box, clients[i], "MULTI\r\n");
        send_large(clients[i], 3, "SET key", 2 * LIMIT);
    }
    box_client_send(&box, clients[2], "EXISTS key\r\n");
    cr_expect(box_client_expect(&box, clients[2], ":0\r\n"));
    cr_expect_eq(evictions, 0);
    cr_expect_lt(replica_clients_memory(replica), 3 * LIMIT, "a replica is not counted");
}

Test(client_memory, requests_count_before_they_are_complete) {
    box_client_send(&box, clients[0], "*2\r\n$3\r\nGET\r\n$5000000\r\n");
    box_client_send(&box, clients[0], "a");
    cr_expect(is_evicted(0), "a large argument");
    set_limit(2 * LIMIT, true);
    box_client_send(&box, clients[1], "*2\r\n$3\r\nGET\r\n$1200000\r\n");
    box_client_send(&box, clients[1], "a");
    cr_expect(!is_evicted(1) && clients[1]->session->arrival != NULL);
    set_limit(LIMIT, true);
    cr_expect(is_evicted(1) && clients[1]->session->input.capacity == 0);
    box_client_send(&box, clients[2], "MULTI\r\n");
    send_large(clients[2], 3, "SET key", 600 * KB);
    cr_expect(is_evicted(2) && clients[2]->session->input.capacity == 0, "a transaction");
    box_client_send(&box, clients[2], "EXEC\r\n");
    expect_reply("EXISTS key\r\n", ":0\r\n");
    cr_expect_gt(growth_reports, 0);
    cr_expect_geq(largest_claim, 600 * KB, "the driver learns of a buffer before it is allocated");
    set_limit(LIMIT / 2, true);
    box_client_send(&box, clients[3], "*2\r\n$3\r\nGET\r\n$900000\r\n");
    box_client_send(&box, clients[3], "a");
    cr_expect(is_evicted(3), "an argument in the ordinary query buffer");
}

Test(client_memory, a_second_large_argument_counts_with_the_first) {
    enum { SIZE = 1200000 };
    set_limit(2 * LIMIT, true);
    box_client_send(&box, clients[0], "*3\r\n$3\r\nSET\r\n$1200000\r\n");
    box_client_send(&box, clients[0], "k");
    struct buffer rest = {0};
    buffer_append_format(&rest, "%0*d\r\n$%d\r\n%c", SIZE - 1, 0, SIZE, '\0');
    box_client_send(&box, clients[0], rest.data);
    buffer_clear(&rest);
    cr_expect_not(is_evicted(0));
    box_client_send(&box, clients[0], "v");
    cr_expect(is_evicted(0));
    cr_expect_lt(clients[0]->session->input.capacity, KB);
    expect_reply("DBSIZE\r\n", ":0\r\n");
}

Test(client_memory, names_count_as_long_as_the_node_keeps_them) {
    static const char *const commands[][2] = {{"WATCH", "UNWATCH\r\n"},
                                              {"SUBSCRIBE", "UNSUBSCRIBE\r\n"}};
    for (uint32_t i = 0; i < COUNT_OF(commands); i++) {
        const struct session *session = clients[i]->session;
        send_large(clients[i], 2, commands[i][0], 100 * KB);
        settle();
        cr_expect_gt(replica_client_memory(session) - session->output.capacity, 100 * KB);
        box_client_send(&box, clients[i], commands[i][1]);
        settle();
        cr_expect_lt(replica_client_memory(session) - session->output.capacity, 10 * KB);
    }
    cr_expect_eq(evictions, 0);
}

Test(client_memory, tracked_keys_are_forgotten_above_their_limit) {
    replica_set_client_memory_limit(replica, (struct client_memory_limit){.tracked_bytes = LIMIT});
    session_track(replica, clients[0]->session, &(struct tracking_wish){0});
    for (size_t i = 0; i < 30; i++) {
        send_large(clients[0], 2, "GET", 100 * KB + i);
        settle();
    }
    cr_expect_eq(replica_tracking_figures(replica).keys, 10);
}

Test(client_memory, the_driver_can_evict_the_largest_clients_regardless_of_the_limit) {
    static const size_t sizes[] = {1200 * KB, 3000 * KB, 3000 * KB, 100 * KB};
    set_limit(0, false);
    clients[2]->session->memory.no_evict = true;
    for (uint32_t i = 0; i < COUNT_OF(sizes); i++) {
        box_client_send(&box, clients[i], "MULTI\r\n");
        send_large(clients[i], 3, "SET key", sizes[i]);
    }
    replica_evict_spared_clients(replica, 1);
    cr_expect(is_evicted(1) && evictions == 1);
    replica_evict_spared_clients(replica, UINT64_MAX);
    cr_expect(is_evicted(0) && evictions == 2, "the small and the exempt client stay");
}

/* --- refused reads ---------------------------------------------------------------------------- */

#define READ_REFUSED "-" REPLY_READ_TOO_LARGE "\r\n"
#define DELETION_REFUSED                                                                           \
    "-OOM command not executed, because an earlier reply of its pipeline did not fit into "        \
    "memory.\r\n"

static void expect_no_deletion_after_a_refused_read(void) {
    static const char *const cases[][2] = {
        {"GET big\r\nDEL big\r\n", READ_REFUSED DELETION_REFUSED},
        {"GET big\r\nFLUSHDB\r\n", READ_REFUSED DELETION_REFUSED},
        {"SET a 1\r\nGET big\r\nUNLINK big\r\n", "+OK\r\n" READ_REFUSED DELETION_REFUSED},
        {"MULTI\r\nGET big\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n" READ_REFUSED},
        {"GET a\r\nDEL a\r\n", "$1\r\n1\r\n:1\r\n"},
        {"GET big\r\n", READ_REFUSED},
        {"DEL big\r\n", ":1\r\n"}, /* The client has seen the error. */
    };
    send_large(control, 3, "SET big", 2 * LIMIT);
    settle();
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        box_client_send(&box, clients[0], cases[i][0]);
        cr_expect(box_client_expect(&box, clients[0], cases[i][1]), "%s", cases[i][0]);
    }
    cr_expect_eq(evictions, 0);
}

Test(client_memory, a_read_above_the_default_limit_stops_the_deletions_of_its_pipeline) {
    set_limit(LIMIT, false);
    expect_no_deletion_after_a_refused_read();
}

Test(client_memory, a_read_above_the_default_output_limit_stops_the_deletions_of_its_pipeline) {
    set_limit(8 * LIMIT, false);
    replica_set_output_limits(
        replica, (struct replica_output_limits){.normal_bytes = LIMIT, .is_default = true});
    expect_no_deletion_after_a_refused_read();
}

Test(client_memory, a_read_within_the_default_limit_also_needs_free_memory) {
    struct client_memory_limit limit = {.total_bytes = 8 * LIMIT, .free_bytes = LIMIT};
    free_bytes = LIMIT;
    replica_set_client_memory_limit(replica, limit);
    expect_no_deletion_after_a_refused_read();

    send_large(control, 3, "SET big", 2 * LIMIT);
    settle();
    free_bytes = 3 * LIMIT; /* The replica has not been told yet. */
    clients[1]->replies.size = 0;
    box_client_send(&box, clients[1], "GET big\r\n");
    settle();
    cr_expect_gt(clients[1]->replies.size, 2 * LIMIT);
}

/* --- blocked clients -------------------------------------------------------------------------- */

static void push_jobs(void) {
    box_client_send(&box, control, "MULTI\r\n");
    for (uint32_t i = 0; i < CLIENTS; i++)
        send_large(control, 3, "RPUSH jobs", 100 * KB);
    box_client_send(&box, control, "EXEC\r\n");
}

static void expect_jobs(uint32_t count) {
    struct buffer reply = {0};
    buffer_append_format(&reply, ":%u\r\n%c", count, '\0');
    expect_reply("LLEN jobs\r\n", reply.data);
    buffer_clear(&reply);
}

Test(client_memory, an_element_that_does_not_fit_is_given_back) {
    all_send("BLPOP jobs 0\r\n");
    push_jobs();
    uint32_t served = count_served(100 * KB);
    cr_expect(served > 0 && served < CLIENTS);
    expect_jobs(CLIENTS - served);
}

Test(client_memory, so_is_one_that_was_there_already) {
    push_jobs();
    settle();
    for (uint32_t i = 0; i < CLIENTS; i++)
        box_client_send(&box, clients[i], "BLPOP jobs 0\r\n");
    uint32_t served = count_served(100 * KB);
    cr_expect(served > 0 && served < CLIENTS);
    expect_jobs(CLIENTS - served);
}

Test(client_memory, the_default_limit_refuses_no_popped_element) {
    set_limit(LIMIT, false);
    all_send("BLPOP jobs 0\r\n");
    push_jobs();
    cr_expect_eq(count_served(100 * KB), CLIENTS);
    expect_jobs(0);
}

Test(client_memory, a_popped_element_may_exceed_the_default_output_limit) {
    set_limit(LIMIT, false);
    replica_set_output_limits(
        replica, (struct replica_output_limits){.normal_bytes = 50 * KB, .is_default = true});
    for (uint32_t i = 0; i < CLIENTS / 2; i++)
        box_client_send(&box, clients[i], "BLPOP jobs 0\r\n");
    settle();
    push_jobs();
    settle();
    for (uint32_t i = CLIENTS / 2; i < CLIENTS; i++)
        box_client_send(&box, clients[i], "BLPOP jobs 0\r\n");
    cr_expect_eq(count_served(100 * KB), CLIENTS);
    expect_jobs(0);
}

Test(client_memory, an_evicted_client_takes_nothing_before_it_is_closed) {
    box_client_send(&box, clients[0], "BLPOP jobs 0\r\n");
    settle();
    box_client_send(&box, clients[1], "BLPOP jobs 0\r\n"); /* in flight */
    set_limit(1, true);
    cr_expect(is_evicted(0) && is_evicted(1));
    settle();
    expect_reply("RPUSH jobs a b c\r\n", ":3\r\n");
    expect_jobs(3);
}
