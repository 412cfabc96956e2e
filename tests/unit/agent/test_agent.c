/* test_agent.c: the agent's core against scripted nodes. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "tests/unit/fixtures/agent_box.h"

static struct agent_box box;

#define SEND(text) agent_box_send(&box, BYTES(text))
#define ANSWER(size, text, more, ...)                                                              \
    agent_box_answer(&box, (struct agent_frame){.consumed = (size),                                \
                                                .replies = BYTES(text),                            \
                                                .flags = AGENT_DONE | (more),                      \
                                                __VA_ARGS__})
#define EXPECT(buffer, expected)                                                                   \
    do {                                                                                           \
        const char *found = agent_box_take(&box, &box.buffer);                                     \
        cr_expect_str_eq(found, expected, "found: %s", found);                                     \
    } while (0)
#define EXPECT_PART(buffer, expected)                                                              \
    do {                                                                                           \
        const char *found = agent_box_take(&box, &box.buffer);                                     \
        cr_expect(strstr(found, expected) != NULL, "%s is not in: %s", expected, found);           \
    } while (0)
#define INVALIDATE ">2\r\n$10\r\ninvalidate\r\n_\r\n"

static void start(void) {
    agent_box_init(&box);
    agent_box_pass(&box, AGENT_TICK_MS);
}

static void clear(void) {
    agent_box_clear(&box);
}

/* The client has the ledger 7, and "INCR n" is in flight on node a as round 2. */
static void start_write(uint16_t flags) {
    start();
    SEND("INCR n\n");
    ANSWER(0, "", flags, .ledger = 7);
    EXPECT(requests, "a RESUME 0 0 1 0|a ROUND 1 7 INCR n\n|a ROUND 2 7 INCR n\n|");
}

static void fail_over(void) {
    box.nodes[2].ping = "+leader X 3\r\n";
    agent_box_kill(&box, 'a');
}

static void block(void) {
    agent_box_answer(&box, (struct agent_frame){.flags = AGENT_BLOCKED});
}

static void end_input(void) {
    agent_input_ended(box.agent, box.client);
    agent_box_serve(&box);
}

static void send_repeated(const char *text, size_t count) {
    struct buffer data = {0};
    while (count-- > 0)
        buffer_append_bytes(&data, bytes_of_text(text));
    agent_box_send(&box, buffer_bytes(&data));
    buffer_clear(&data);
}

static void send_large_frame(uint16_t flags, uint32_t consumed) {
    enum { SIZE = 300 * 1000 };
    char *data = memory_allocate_zeroed(SIZE);
    agent_box_answer(
        &box, (struct agent_frame){.flags = flags, .consumed = consumed, .replies = {data, SIZE}});
    memory_release(data);
}

TestSuite(agent, .fini = clear);

/* --- Rounds ----------------------------------------------------------------------------------- */

Test(agent, sends_whole_commands_one_round_at_a_time) {
    start();
    SEND("\r\n\r\n");
    SEND("A\n*1\r\n$1\r\nB\r\n*1\r\n$1");
    SEND("\r\nC\r\n");
    EXPECT(requests, "a RESUME 0 0 1 0|a ROUND 1 13 A\n*1\r\n$1\r\nB\r\n|");
    ANSWER(2, "+a\r\n", 0);
    EXPECT(requests, "a ROUND 2 22 *1\r\n$1\r\nB\r\n*1\r\n$1\r\nC\r\n|");
    ANSWER(22, "+b\r\n+c\r\n", AGENT_CLOSE);
    EXPECT(replies, "+a\r\n+b\r\n+c\r\n");
    cr_expect_null(box.client);
    cr_expect_null(box.link);
}

Test(agent, rounds_shrink_when_the_node_ends_them_early) {
    start();
    send_repeated("A\n", 200 * 1000);
    EXPECT_PART(requests, "ROUND 1 262144 ");
    ANSWER(2, "", 0);
    EXPECT_PART(requests, "ROUND 2 4096 ");
    ANSWER(4096, "", 0);
    EXPECT_PART(requests, "ROUND 3 8192 ");
}

Test(agent, a_large_command_is_one_round) {
    start();
    SEND("*1\r\n$1000000\r\n");
    for (int i = 0; i < 10; i++) {
        cr_expect(!box.client->is_paused);
        send_repeated("x", 100 * 1000);
    }
    SEND("\r\nA\n");
    EXPECT_PART(requests, "ROUND 1 1000016 ");
}

Test(agent, answers_protocol_errors_after_the_earlier_commands) {
    static const struct {
        const char *input, *error;
        uint16_t flags;
    } rows[] = {
        {"A\n*x\r\n", "+a\r\n-ERR Protocol error: invalid multibulk length\r\n"},
        {"A\n*1\r\n:1\r\n", "+a\r\n-ERR Protocol error: expected '$', got ':'\r\n"},
        {"A\nB \"\n", "+a\r\n-ERR Protocol error: unbalanced quotes in request\r\n"},
        {"A\n*1\r\n$4194305\r\n", "+a\r\n-ERR Protocol error: invalid bulk length\r\n"},
        {"A\n*11\r\n", "+a\r\n-ERR Protocol error: unauthenticated multibulk length\r\n",
         AGENT_NEEDS_LOGIN},
        {"A\n*1\r\n$16385\r\n", "+a\r\n-ERR Protocol error: unauthenticated bulk length\r\n",
         AGENT_NEEDS_LOGIN},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        if (i > 0) clear();
        start();
        agent_box_send(&box, bytes_of_text(rows[i].input));
        ANSWER(2, "+a\r\n", rows[i].flags);
        EXPECT(requests, "a RESUME 0 0 1 0|a ROUND 1 2 A\n|a ROUND 2 0|");
        ANSWER(0, "", rows[i].flags);
        EXPECT(replies, rows[i].error);
        cr_expect_null(box.client);
    }
}

Test(agent, a_raised_limit_applies_at_once) {
    start();
    SEND("*1\r\n$4194305\r\n");
    box.resumed.bulk_max *= 2;
    ANSWER(0, "", 0);
    EXPECT(replies, "");
    cr_expect_not_null(box.client);
}

Test(agent, closes_a_client_whose_command_is_too_large) {
    start();
    box.resumed.command_max = 1000;
    SEND("*1\r\n$2000\r\n");
    send_repeated("x", 1000);
    ANSWER(0, "", 0);
    cr_expect_null(box.client);
    EXPECT_PART(log, "client-query-buffer-limit");
}

Test(agent, pauses_a_client_that_does_not_read_but_lets_it_finish_its_pipeline) {
    start();
    box.is_client_stuck = true;
    SEND("A\n");
    send_repeated("A\n", 140 * 1000);
    cr_expect(box.client->is_paused);
    EXPECT_PART(requests, "ROUND 1 ");
    send_large_frame(AGENT_DONE, 2);
    EXPECT(requests, "");
    cr_expect(!box.client->is_paused);
    send_repeated("A\n", 20 * 1000);
    EXPECT_PART(requests, "ROUND 2 ");
}

Test(agent, leaves_unread_messages_with_the_node) {
    start();
    SEND("S\n");
    ANSWER(2, "", AGENT_SUBSCRIBED, .ledger = 7);
    box.is_client_stuck = true;
    send_large_frame(0, 0);
    cr_expect(box.link->is_paused);
    box.is_client_stuck = false;
    agent_box_serve(&box);
    cr_expect(!box.link->is_paused);
}

/* Reads a frame as the driver does. Its replies are `size` times `letter`. */
static void receive_in_place(int letter, size_t size, struct bytes settings) {
    struct buffer frame = {0};
    struct agent_frame head = {.replies.size = size, .parts[AGENT_SETTINGS] = settings};
    agent_frame_write_header(&head, buffer_reserve(&frame, AGENT_HEADER_SIZE + size));
    memset(frame.data + AGENT_HEADER_SIZE, letter, size);
    frame.size = AGENT_HEADER_SIZE + size;
    buffer_append_bytes(&frame, settings);
    for (size_t at = 0; at < frame.size;) {
        size_t room_size = 20 * 1000;
        char *room = agent_input_room(box.link, &room_size);
        cr_expect_eq(room != NULL, at > 0);
        struct bytes piece = bytes_slice(buffer_bytes(&frame), at, room_size);
        if (room != NULL) piece.data = memcpy(room, piece.data, piece.size);
        agent_received(box.agent, box.link, piece);
        at += piece.size;
    }
    agent_box_serve(&box);
    buffer_clear(&frame);
}

/* The first and the last frame move. The second has a part, and the fourth follows unsent output.
 */
Test(agent, large_frames_arrive_whole_whether_they_move_or_are_copied) {
    const size_t size = 100 * 1000;
    start();
    SEND("S\n");
    ANSWER(2, "", AGENT_SUBSCRIBED, .ledger = 7);
    for (int letter = 'a'; letter <= 'e'; letter++) {
        box.is_client_stuck = letter == 'c';
        receive_in_place(letter, size, letter == 'b' ? BYTES("part") : BYTES(""));
        agent_box_pass(&box, AGENT_TICK_MS);
    }
    cr_assert_eq(box.replies.size, 5 * size);
    for (size_t i = 0; i < box.replies.size; i++)
        if (box.replies.data[i] != (char)('a' + i / size)) cr_assert_fail("byte %zu", i);
}

/* A second client sends its message just before the agent reads the first one's command. */
static void publish_beside(const char *command) {
    start();
    SEND("A\n");
    ANSWER(2, "", 0, .ledger = 9);
    struct agent_channel *publisher = box.client;
    box.client = NULL;
    EXPECT_PART(requests, "ROUND 1 ");
    agent_received(box.agent, publisher, BYTES("publish c m\n"));
    agent_box_send(&box, bytes_of_text(command));
}

Test(agent, a_message_follows_a_write_that_opens_its_ledger) {
    publish_beside("SET\n");
    EXPECT(requests, "a RESUME 0 0 1 0|a ROUND 1 4 SET\n|");
    ANSWER(0, "", 0, .ledger = 7);
    EXPECT(requests, "a ROUND 2 4 SET\n|a ROUND 2 12 publish c m\n|");
}

Test(agent, a_message_does_not_wait_for_a_blocked_client) {
    publish_beside("WAIT\n");
    block();
    EXPECT_PART(requests, "publish c m");
}

Test(agent, a_message_waits_for_at_most_a_second) {
    publish_beside("SLOW\n");
    agent_box_pass(&box, 900);
    EXPECT(requests, "a RESUME 0 0 1 0|a ROUND 1 5 SLOW\n|");
    agent_box_pass(&box, 100);
    EXPECT_PART(requests, "publish c m");
}

/* --- Moves ------------------------------------------------------------------------------------ */

Test(agent, repeats_the_round_on_the_new_leader_after_the_state) {
    start();
    SEND("A\n");
    ANSWER(2, "", 0, .ledger = 7, .replaced = 7, .parts = {BYTES("L"), BYTES("S"), BYTES("T")});
    SEND("B\n");
    ANSWER(2, "", AGENT_APPENDS, .ledger = 7, .replaced = 6, .parts = {{}, BYTES("s"), BYTES("U")});
    SEND("C\n");
    SEND("D\n");
    EXPECT_PART(requests, "ROUND 3 2 C\n|");
    agent_received(box.agent, box.link, BYTES("@half a frame"));
    fail_over();
    EXPECT(requests, "c RESUME 4 7 2 1 LsTU|c ROUND 3 2 C\n|");
    ANSWER(2, "+c\r\n", 0, .ledger = 7);
    EXPECT(replies, "+c\r\n");
    EXPECT_PART(log, "Using node c:1, the leader; moves so far: 1");
}

Test(agent, an_idle_client_moves_with_its_next_command_and_without_its_ledger) {
    start_write(0);
    ANSWER(7, "", 0, .ledger = 7);
    fail_over();
    agent_box_pass(&box, 200 * 1000);
    EXPECT(requests, "");
    SEND("A\n");
    EXPECT(requests, "c RESUME 0 0 2 1|c ROUND 3 2 A\n|");
}

Test(agent, leaves_a_frozen_node_after_a_second_and_is_more_patient_with_the_next) {
    start_write(0);
    box.nodes[0].ping = NULL;
    agent_box_pass(&box, 950);
    EXPECT(requests, "");
    agent_box_pass(&box, 500);
    EXPECT(requests, "b RESUME 0 7 2 1|b ROUND 2 7 INCR n\n|");
    box.nodes[1].ping = NULL;
    agent_box_pass(&box, 1950);
    EXPECT(requests, "");
    agent_box_pass(&box, 500);
    EXPECT_PART(requests, "c ROUND 2 7 ");
}

Test(agent, stays_when_all_nodes_stall_and_its_own_returns) {
    start_write(0);
    for (size_t i = 0; i < AGENT_BOX_SEEDS; i++)
        box.nodes[i].ping = NULL;
    agent_box_pass(&box, 20 * 1000);
    box.nodes[1].ping = "+leader X 2\r\n";
    agent_box_pass(&box, AGENT_TICK_MS);
    box.nodes[0].ping = "+follower X 1\r\n";
    agent_box_pass(&box, 2000);
    ANSWER(7, ":1\r\n", 0, .ledger = 7);
    EXPECT(requests, "");
    EXPECT(replies, ":1\r\n");
}

Test(agent, a_closed_probe_and_a_full_node_do_not_disturb_links) {
    start_write(0);
    agent_box_close(&box, box.channels[0].channel);
    box.nodes[0].ping = "-ERR max number of clients reached\r\n";
    agent_box_pass(&box, 10 * 1000);
    ANSWER(7, ":1\r\n", 0, .ledger = 7);
    SEND("A\n");
    EXPECT(requests, "a ROUND 3 2 A\n|");
}

Test(agent, closes_a_pinned_client_that_has_lost_its_link) {
    start_write(AGENT_PINNED);
    fail_over();
    ANSWER(7, ":1\r\n", 0, .ledger = 7);
    EXPECT(replies, ":1\r\n");
    cr_expect_null(box.client);
    SEND("S\n");
    ANSWER(2, "", AGENT_PINNED);
    agent_box_kill(&box, 'c');
    cr_expect_null(box.client);
}

/* The client has the ledger 7 and three of its messages, and no round is in flight. */
static void start_subscriber(void) {
    start();
    SEND("S\n");
    ANSWER(2, "", AGENT_SUBSCRIBED, .ledger = 7);
    agent_box_answer(&box, (struct agent_frame){.replies = BYTES("123"), .messages = 3});
    EXPECT(requests, "a RESUME 0 0 1 0|a ROUND 1 2 S\n|");
}

Test(agent, an_idle_subscriber_moves_at_once_and_ends_its_ledger_on_any_node) {
    start_subscriber();
    fail_over();
    EXPECT(requests, "c RESUME 0 7 2 1 3|c ROUND 2 0|");
    ANSWER(0, "45", AGENT_SUBSCRIBED, .ledger = 7, .messages = 5);
    EXPECT(replies, "12345");
    agent_box_close(&box, box.link);
    EXPECT(requests, "c RESUME 0 7 3 1 5|c ROUND 3 0|");
    agent_box_close(&box, box.client);
    EXPECT(requests, "c RESUME 0 7 4 1 5|c END 7 0|");
}

Test(agent, closes_a_subscriber_whose_ledger_is_unknown) {
    start_subscriber();
    fail_over();
    ANSWER(0, "", AGENT_NO_LEDGER);
    cr_expect_null(box.client);
    EXPECT(replies, "123");
}

Test(agent, closes_a_subscriber_after_a_minute_without_a_node) {
    start_subscriber();
    for (const char *host = "abc"; *host != '\0'; host++)
        agent_box_kill(&box, *host);
    agent_box_pass(&box, 59 * 1000);
    cr_expect_not_null(box.client);
    agent_box_pass(&box, 2000);
    cr_expect_null(box.client);
    EXPECT(replies, "123");
}

Test(agent, invalidates_a_cache_at_the_loss_and_after_the_repeated_replies) {
    start_write(AGENT_CACHES);
    fail_over();
    ANSWER(7, ":1\r\n", AGENT_CACHES, .ledger = 7);
    EXPECT(replies, INVALIDATE ":1\r\n" INVALIDATE);
}

/* The node answers no PING, and reports that it is busy. */
static void run_script(char host, uint32_t ms) {
    box.nodes[host - 'a'].ping = NULL;
    for (uint32_t passed = 0; passed < ms; passed += 100) {
        for (size_t i = 0; i < box.channel_count; i++) {
            struct agent_channel *channel = box.channels[i].channel;
            if (channel != NULL && channel != box.link && channel->address->host[0] == host)
                agent_received(box.agent, channel, BYTES("+busy\r\n+busy\r\n"));
        }
        agent_box_pass(&box, 100);
    }
}

Test(agent, stays_with_a_busy_node_until_it_freezes) {
    start_write(0);
    run_script('a', 70 * 1000);
    EXPECT(requests, "");
    EXPECT(replies, "");
    agent_box_pass(&box, 1500);
    EXPECT(requests, "b RESUME 0 7 2 1|b ROUND 2 7 INCR n\n|");
}

Test(agent, a_new_client_waits_for_a_busy_node) {
    start();
    run_script('a', 100);
    SEND("A\n");
    run_script('a', 20 * 1000);
    EXPECT(requests, "");
    box.nodes[0].ping = "+busy\r\n+leader X 1\r\n+busy\r\n";
    agent_box_pass(&box, AGENT_TICK_MS);
    EXPECT(requests, "a RESUME 0 0 1 0|a ROUND 1 2 A\n|");
}

Test(agent, waits_for_a_busy_node_that_delays_the_others) {
    start();
    box.nodes[0].ping = box.nodes[2].ping = NULL;
    run_script('b', 2000);
    SEND("A\n");
    run_script('b', 20 * 1000);
    EXPECT(replies, "");
    agent_box_pass(&box, 6000);
    EXPECT_PART(replies, "-CLUSTERDOWN");
}

/* --- Errors ----------------------------------------------------------------------------------- */

Test(agent, fails_new_commands_after_five_seconds) {
    start();
    for (char host = 'c'; host >= 'a'; host--)
        agent_box_kill(&box, host);
    SEND("A\n");
    agent_box_pass(&box, 4900);
    EXPECT(replies, "");
    agent_box_pass(&box, 100);
    EXPECT_PART(replies, "-CLUSTERDOWN The agent cannot use any node, so this attempt was not "
                         "executed. a:1: refused\r\n");
    cr_expect_null(box.client);
}

Test(agent, fails_a_round_in_doubt_a_minute_after_the_loss_and_ends_its_ledger_later) {
    start_write(0);
    block();
    agent_box_pass(&box, 100 * 1000);
    SEND("A\n");
    for (char host = 'c'; host >= 'a'; host--)
        agent_box_kill(&box, host);
    agent_box_pass(&box, 59 * 1000);
    EXPECT(replies, "");
    agent_box_pass(&box, 1000);
    cr_expect_eq(box.replies.data[1], 'U');
    EXPECT_PART(replies, "may have been executed\r\n-CLUSTERDOWN");
    box.nodes[1].is_down = false;
    agent_box_pass(&box, 500);
    EXPECT(requests, "b RESUME 0 7 2 1|b END 7 2|");
}

Test(agent, an_unknown_ledger_matters_only_to_a_repeated_round) {
    start_write(0);
    ANSWER(0, "", AGENT_NO_LEDGER);
    EXPECT(requests, "a ROUND 3 7 INCR n\n|");
    ANSWER(0, "", 0, .ledger = 8);
    fail_over();
    ANSWER(0, "", AGENT_NO_LEDGER);
    EXPECT_PART(replies, "-UNKNOWN");
    cr_expect_null(box.client);
}

Test(agent, asks_every_node_for_kept_replies) {
    start_write(0);
    fail_over();
    ANSWER(0, "", AGENT_NOT_KEPT);
    agent_box_pass(&box, AGENT_TICK_MS);
    EXPECT_PART(requests, "b ROUND 2 7 ");
    for (int i = 0; i < 200 && box.client != NULL; i++) {
        if (box.link != NULL) ANSWER(0, "", AGENT_NOT_KEPT);
        agent_box_pass(&box, AGENT_TICK_MS);
    }
    EXPECT_PART(replies, "-UNKNOWN");
}

Test(agent, a_revoked_login_leaves_the_round_in_doubt) {
    start_write(0);
    box.resumed.flags |= AGENT_CLOSE;
    fail_over();
    EXPECT_PART(replies, "-UNKNOWN");
    cr_expect_null(box.client);
}

Test(agent, forwards_the_refusal_of_full_nodes) {
    start();
    for (size_t i = 0; i < AGENT_BOX_SEEDS; i++)
        box.nodes[i].link_ping = "-ERR max number of clients reached\r\n";
    SEND("A\n");
    agent_box_pass(&box, 2 * AGENT_TICK_MS);
    EXPECT(replies, "-ERR max number of clients reached\r\n");
    cr_expect_null(box.client);
}

/* --- Clients that leave ----------------------------------------------------------------------- */

Test(agent, serves_a_client_that_half_closes_across_a_move) {
    start_write(0);
    end_input();
    fail_over();
    ANSWER(7, ":1\r\n", 0, .ledger = 7);
    EXPECT(replies, ":1\r\n");
    EXPECT_PART(requests, "c END 7 0|");
    cr_expect_null(box.client);
}

Test(agent, does_not_repeat_the_round_of_a_client_that_has_timed_out) {
    start_write(0);
    box.nodes[0].ping = NULL;
    agent_box_pass(&box, 600);
    end_input();
    agent_box_pass(&box, 1000);
    EXPECT(requests, "b RESUME 0 7 2 1|b END 7 2|");
}

Test(agent, ends_the_wait_of_a_blocked_client_that_leaves) {
    start_write(0);
    block();
    end_input();
    EXPECT(requests, "a RESUME 0 7 2 0|a END 7 2|");
    cr_expect_null(box.link);
}

Test(agent, reports_a_reply_that_the_client_has_not_got) {
    start_write(0);
    box.is_client_stuck = true;
    ANSWER(7, ":1\r\n", 0, .ledger = 7);
    agent_box_close(&box, box.client);
    EXPECT(requests, "a END 7 2|");
}

Test(agent, runs_the_last_commands_of_a_client_that_closes_without_reading) {
    start();
    SEND("A\nB\n");
    agent_box_close(&box, box.client);
    ANSWER(2, "+a\r\n", 0, .ledger = 7);
    ANSWER(2, "+b\r\n", 0, .ledger = 7);
    EXPECT_PART(requests, "a ROUND 2 2 B\n|a END 7 2|");
    agent_stop(box.agent);
    cr_expect(agent_has_stopped(box.agent));
}

Test(agent, stops_at_a_pop_of_a_client_that_has_closed) {
    start();
    SEND("A\nB\n");
    agent_box_close(&box, box.client);
    ANSWER(2, "+job\r\n", AGENT_POPPED, .ledger = 7);
    EXPECT(requests, "a RESUME 0 0 1 0|a ROUND 1 4 A\nB\n|a END 7 1|");
}

Test(agent, finishes_the_round_in_flight_before_it_stops) {
    start_write(0);
    agent_stop(box.agent);
    agent_box_serve(&box);
    cr_expect(!agent_has_stopped(box.agent));
    ANSWER(7, ":1\r\n", 0, .ledger = 7);
    EXPECT(replies, ":1\r\n");
    cr_expect(agent_has_stopped(box.agent));
}

/* --- Nodes ------------------------------------------------------------------------------------ */

Test(agent, starts_or_refuses) {
    static const char old[] = "-ERR unknown command 'AGENT'\r\n";
    static const struct {
        const char *pings[AGENT_BOX_SEEDS], *log, *refusal;
    } rows[] = {
        {{"+follower X 1\r\n", "+leader X 2\r\n"}, "Using node b:1, the leader"},
        {{"+witness X 1\r\n", "+follower X 2\r\n"}, "Using node b:1, a follower"},
        {{old, "+leader X 2\r\n"}, "Using node b:1"},
        {{NULL}, "Node a:1 is not usable: it does not answer"},
        {{"-DENIED protected mode\r\n"}, "Node a:1 is not usable: DENIED protected mode"},
        {{"-BUSY script\r\n"}, "Node a:1 is not usable: BUSY"},
        {{"HTTP/1.1 400\r\n"}, "not that of a Hamok node"},
        {{"+leader X\r\n"}, "not that of a Hamok node"},
        {{old}, "", "an older node"},
        {{"-NOAGENT cluster mode\r\n"}, "", "a:1: NOAGENT cluster mode"},
        {{"+leader X 1\r\n", "+leader Y 1\r\n"}, "", "more than one cluster"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        if (i > 0) clear();
        agent_box_init(&box);
        for (size_t j = 0; j < AGENT_BOX_SEEDS; j++)
            box.nodes[j].ping = rows[i].pings[j];
        agent_box_pass(&box, 1200);
        cr_expect(agent_has_started(box.agent));
        EXPECT_PART(log, rows[i].log);
        const struct agent_refusal *refusal = agent_refusal(box.agent);
        cr_assert_eq(refusal == NULL, rows[i].refusal == NULL, "row %zu", i);
        if (refusal != NULL) cr_expect(strstr(refusal->cause, rows[i].refusal), "row %zu", i);
    }
}

Test(agent, waits_for_the_upgrade_of_nodes_that_it_meets_after_its_start) {
    agent_box_init(&box);
    for (size_t i = 0; i < AGENT_BOX_SEEDS; i++)
        box.nodes[i].ping = NULL;
    agent_box_pass(&box, 1200);
    box.nodes[0].ping = "-ERR unknown command 'AGENT'\r\n";
    SEND("A\n");
    agent_box_pass(&box, 6000);
    cr_expect_null(agent_refusal(box.agent));
    EXPECT_PART(replies, "a:1: it is an older node");
    box.nodes[0].ping = "+leader X 1\r\n";
    SEND("A\n");
    agent_box_pass(&box, 500);
    EXPECT_PART(requests, "a ROUND 1 ");
}

Test(agent, sends_nothing_to_another_cluster) {
    start_write(0);
    box.nodes[1].ping = "+leader Y 2\r\n";
    box.nodes[2].link_ping = "+leader Y 3\r\n";
    agent_box_kill(&box, 'a');
    agent_box_pass(&box, 3000);
    EXPECT(requests, "");
    EXPECT_PART(log, "Node b:1 is not usable: it belongs to another cluster");
    cr_expect_null(agent_refusal(box.agent));
}

Test(agent, follows_a_recovery_of_its_cluster) {
    agent_box_init(&box);
    box.nodes[0].ping = "+leader aabb 1\r\n";
    box.nodes[1].ping = "+follower aabb 2\r\n";
    box.nodes[2].ping = "+follower aabb 3\r\n";
    agent_box_pass(&box, AGENT_TICK_MS);
    agent_box_kill(&box, 'a');
    box.nodes[1].ping = "+leader ccbb 1\r\n";
    box.nodes[2].ping = "+leader ccaa 1\r\n";
    agent_box_pass(&box, 3000);
    EXPECT_PART(log, "The cluster of node c:1 has replaced the former one");
    SEND("GET k\n");
    EXPECT_PART(requests, "c ROUND 1");
}

Test(agent, learns_a_new_member_and_forgets_an_old_one) {
    start();
    SEND("A\n");
    ANSWER(2, "", 0, .replaced = 1 << AGENT_MEMBERS,
           .parts[AGENT_MEMBERS] = BYTES("[::1]:1,127.0.0.1:1,gone:1,d:1,bad"));
    agent_box_pass(&box, AGENT_TICK_MS);
    for (char host = 'c'; host >= 'a'; host--)
        agent_box_kill(&box, host);
    box.nodes[3].ping = "+leader X 4 d:1\r\n";
    agent_box_pass(&box, 40 * 1000);
    SEND("B\n");
    EXPECT_PART(requests, "d ROUND 2 2 B\n|");
    const char *log = agent_box_take(&box, &box.log);
    cr_expect(strstr(log, "gone:1") != NULL);
    cr_expect(strstr(log, "127.0.0.1") == NULL && strstr(log, "::1") == NULL);
}
