/* A client that does not read: what it may send, what is answered meanwhile, what that takes. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/session/output.h"
#include "tests/unit/fixtures/replica_box.h"
#include "tests/unit/fixtures/sized.h"

static struct replica_box box;
static struct replica *replica;
static struct box_client *client;
static size_t query_limit;

enum { SOFT = 1024, REPLY = 300 };

static void configure(struct replica_config *config) {
    config->output_bytes_soft = SOFT;
    if (query_limit > 0) config->query_buffer_limit = query_limit;
}

static void begin_with(size_t limit) {
    char set[REPLY + 32];
    query_limit = limit;
    replica_box_init(&box, 1);
    box.configure = configure;
    replica_box_start(&box);
    replica = box.replicas[1];
    client = replica_box_client(&box, 1);
    snprintf(set, sizeof(set), "SET k %0*d\r\n", REPLY, 0);
    box_client_send(&box, client, set);
    cr_assert(box_client_expect(&box, client, "+OK\r\n"));
}

static void begin(void) {
    begin_with(0);
}

static void end(void) {
    box_client_close(&box, client);
    replica_box_clear(&box);
}

/* Nobody takes the replies: replica_box_run() would. */
static void send_many(int times, const char *request) {
    for (int i = 0; i < times; i++)
        box_client_send(&box, client, request);
}

static size_t kept(void) {
    return client->session->input.size - client->session->input_consumed;
}

static size_t reply_size(void) {
    return REPLY + strlen("$300\r\n\r\n");
}

/* The replies to `reads` of k, and nothing else, are there in the end. */
static void expect_replies(int reads) {
    size_t expected = (size_t)reads * reply_size(), before;
    do {
        before = client->replies.size;
        replica_box_run(&box, 1000 * 1000);
    } while (client->replies.size > before && client->replies.size < expected);
    cr_expect_eq(client->replies.size, expected, "%zu of %zu", client->replies.size, expected);
    cr_expect_eq(kept(), 0);
    cr_expect(replica_client_may_read(replica, client->session));
}

Test(bounds, requests_wait_while_that_takes_less_room_than_their_replies, .init = begin,
     .fini = end) {
    const struct buffer *output = &client->session->output;
    send_many(100, "GET k\r\n");
    cr_expect(output->size > SOFT && output->size <= SOFT + reply_size(), "%zu", output->size);
    cr_expect(replica_client_may_read(replica, client->session), "it may go on sending");
    send_many(9900, "GET k\r\n");
    size_t requests = 10000 * strlen("GET k\r\n");
    cr_expect(output->size + kept() < 2 * requests, "%zu and %zu", output->size, kept());
    cr_expect(replica_client_may_read(replica, client->session));
    expect_replies(10000);
}

Test(bounds, nothing_is_read_after_a_protocol_error, .init = begin, .fini = end) {
    cr_assert(replica_client_may_read(replica, client->session));
    box_client_send(&box, client, "*x\r\n");
    cr_expect_not(replica_client_may_read(replica, client->session));
}

Test(bounds, small_replies_are_made_while_requests_are_large, .init = begin, .fini = end) {
    char echo[REPLY + 32];
    snprintf(echo, sizeof(echo), "STRLEN %0*d\r\n", REPLY, 0);
    send_many(10000, echo);
    cr_expect_lt(client->session->output.size + kept(), 2 * 10000 * strlen(":0\r\n"));
    replica_box_run(&box, 10 * 1000 * 1000);
    cr_expect_eq(client->replies.size, 10000 * strlen(":0\r\n"));
}

Test(bounds, nobody_is_closed_for_what_is_kept, .fini = end) {
    begin_with(2048);
    send_many(5000, "GET k\r\n");
    cr_expect_eq(client->session->ending, SESSION_STAYS);
    expect_replies(5000);
    send_many(1, "MULTI\r\n");
    send_many(20, "GET k\r\n"); /* the queue counts: it takes what was left to keep */
    cr_expect_eq(client->session->ending, SESSION_STAYS);
    send_many(1, "EXEC\r\n");
    send_many(500, "GET k\r\n");
    cr_expect_eq(client->session->ending, SESSION_STAYS);
}

Test(bounds, a_command_that_was_begun_is_completed, .init = begin, .fini = end) {
    send_many(10, "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n");
    size_t made = client->session->output.size;
    send_many(1, "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*2\r\n$3\r\nG");
    cr_expect_eq(client->session->output.size, made);
    send_many(1, "ET\r\n$1\r\nk\r\n");
    expect_replies(12);
}

/* Its replies would grow for ever: it goes when it has sent a megabyte more. */
Test(bounds, who_is_not_known_gets_no_further_than_the_pause, .init = begin, .fini = end) {
    static char pings[64 * 1024 + 1];
    for (size_t i = 0; i + 6 < sizeof(pings); i += 6)
        memcpy(pings + i, "PING\r\n", 6);
    client->session->authenticated = false;
    send_many(16, pings);
    cr_expect_lt(client->session->output.size, SOFT + 100);
    cr_expect_eq(client->session->ending, SESSION_STAYS);
    send_many(2, pings);
    cr_expect_eq(client->session->ending, SESSION_ENDS_NOW);
}

/* --- queued reads and the hard limit ---------------------------------------------------------- */

static void send_repeated(const char *first, int times, const char *repeated, const char *last) {
    struct buffer text = {0};
    buffer_append_format(&text, "%s", first);
    for (int i = 0; i < times; i++)
        buffer_append_format(&text, "%s", repeated);
    buffer_append_format(&text, "%s%c", last, 0);
    box_client_send(&box, client, text.data);
    buffer_clear(&text);
}

Test(bounds, reads_behind_a_write_are_queued_a_window_at_a_time, .init = begin, .fini = end) {
    send_repeated("SET other 1\r\n", 100, "GET k\r\n", "DEL k\r\n");
    cr_expect_leq(client->session->queue.window_reads * REPLY, READ_WINDOW_MIN * SOFT);
    replica_box_run(&box, 1000 * 1000);
    cr_expect_eq(client->replies.size, strlen("+OK\r\n:1\r\n") + 100 * reply_size(),
                 "all of them run before the DEL");
}

Test(bounds, small_replies_widen_the_window, .init = begin, .fini = end) {
    uint64_t batches = replica->statistics.batches_applied;
    send_repeated("", 120, "SET a 1\r\nEXISTS a\r\n", "");
    replica_box_run(&box, 1000 * 1000);
    cr_expect_eq(client->replies.size, 120 * strlen("+OK\r\n:1\r\n"));
    cr_expect_eq(replica->statistics.batches_applied - batches, 2, "16 reads, then the rest");
}

Test(bounds, a_transaction_runs_to_its_end_when_its_reply_overflows, .init = begin, .fini = end) {
    enum { LIMIT = 2000 };
    replica_set_output_limits(replica, (struct replica_output_limits){.normal_bytes = LIMIT});
    send_repeated("MULTI\r\n", 20, "GET k\r\nINCR n\r\n", "EXEC\r\n");
    replica_box_run(&box, 1000 * 1000);
    cr_expect(client->session->has_overflowed);
    cr_expect_leq(client->session->output.capacity, 2 * LIMIT);
    struct box_client *other = replica_box_client(&box, 1);
    box_client_send(&box, other, "GET n\r\n");
    cr_expect(box_client_expect(&box, other, "$2\r\n20\r\n"));
    box_client_close(&box, other);
}

/* --- a session that is paused while another is resumed -------------------------------------------
 */

static struct box_client *inner;
static uint64_t client_commands_max;
static bool holds_inner;

static bool turn_is_long(void *driver, const struct session *session) {
    (void)driver;
    return session == inner->session ? holds_inner
                                     : session->commands_processed >= client_commands_max;
}

/* Sends a request on another session in the middle of a command, as CONFIG SET does. */
static struct verdict send_on_inner(struct session *session, const struct command *command) {
    static const char request[] = "INCR n\r\n";
    size_t size = strlen(request);
    if (strcmp(command->name, "dbsize") != 0 || session == inner->session) return verdict_run();
    memcpy(session_input_room(inner->session, &size), request, strlen(request));
    replica_client_received(replica, inner->session, strlen(request), replica_box_moment(&box, 1));
    return verdict_run();
}

static void configure_inner(struct replica_config *config) {
    config->admit = send_on_inner;
    config->turn_is_long = turn_is_long;
}

Test(backpressure, a_session_that_is_paused_by_a_resumed_command_continues, .fini = end) {
    replica_box_init(&box, 1);
    box.configure = configure_inner;
    replica_box_start(&box);
    replica = box.replicas[1];
    client = replica_box_client(&box, 1);
    inner = replica_box_client(&box, 1);
    holds_inner = true;
    box_client_send(&box, client, "DBSIZE\r\nEXISTS a\r\n");

    /* DBSIZE pauses the inner session, and then the client is paused again behind it. */
    client_commands_max = 1;
    replica_go_on(replica, replica_box_moment(&box, 1));
    cr_expect(box_client_expect(&box, client, ":0\r\n"));

    holds_inner = false;
    client_commands_max = UINT64_MAX;
    replica_go_on(replica, replica_box_moment(&box, 1));
    cr_expect(box_client_expect(&box, client, ":0\r\n"));
    cr_expect(box_client_expect(&box, inner, ":1\r\n"));
    box_client_close(&box, inner);
}

/* --- queued reads in a long turn -------------------------------------------------------------- */

static uint64_t reads_max;

static bool has_run_its_reads(void *driver, const struct session *session) {
    (void)driver;
    return replica != NULL && session->queue.count > 0 && !session->memory.is_parsing &&
           replica->statistics.reads_index >= reads_max;
}

static void begin_on_follower(void) {
    replica = NULL;
    replica_box_init(&box, 3);
    box.turn_is_long = has_run_its_reads;
    box.rounds_max = 100;
    uint32_t follower = replica_box_start(&box) % 3 + 1;
    replica = box.replicas[follower];
    client = replica_box_client(&box, follower);
    reads_max = replica->statistics.reads_index + 1;
}

Test(backpressure, reads_that_yield_do_not_time_out, .init = begin_on_follower, .fini = end) {
    replica->config.unsealed_wait_us = sized(100000, replica->config.unsealed_wait_us);
    box_client_send(&box, client, "EXISTS a\r\nEXISTS a\r\nEXISTS a\r\n");
    replica_box_run(&box, replica->config.unsealed_wait_us + sized(100000, 1000000));
    cr_expect(box_client_expect(&box, client, ":0\r\n"));
    reads_max = UINT64_MAX;
    cr_expect(box_client_expect(&box, client, ":0\r\n:0\r\n"));
}

Test(backpressure, a_write_does_not_overtake_reads_that_yield, .init = begin_on_follower,
     .fini = end) {
    box_client_send(&box, client, "EXISTS a\r\nEXISTS a\r\nSET a 1\r\nEXISTS a\r\n");
    cr_expect(box_client_expect(&box, client, ":0\r\n:0\r\n+OK\r\n:1\r\n"));
}
