/* test_rounds.c: an agent's links on nodes that lack memory, disk space or a majority.
 * tests/cluster/agent/test_rounds.py has the cases that need no such fault. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "resp/agent_frame.h"
#include "src/replica/session/client_memory.h"
#include "storages/core/structures/pause.h"
#include "tests/unit/fixtures/replica_box.h"

enum { MB = 1 << 20, MS = 1000 };

static struct replica_box box;
static uint32_t leader, follower;
static struct box_client *direct, *links[4];
static uint32_t link_count;
static uint64_t round_number;
static struct buffer replies;

/* CLIENT PAUSE, without the server. */
static const struct command pause_row = {.id = 991,
                                         .name = "pause",
                                         .run = pause_run,
                                         .arity = -3,
                                         .place = COMMAND_LOG,
                                         .effect = EFFECT_NONE};

static void begin(void) {
    replica_box_init(&box, 3);
    command_registry_add(box.registry, &(struct command_family){&pause_row, 1});
    box.segment_size = 64 << 10;
    leader = replica_box_start(&box);
    follower = leader % 3 + 1;
    direct = replica_box_client(&box, leader);
    replica_box_run(&box, 300 * MS);
}

static void end(void) {
    while (link_count > 0)
        box_client_close(&box, links[--link_count]);
    box_client_close(&box, direct);
    buffer_clear(&replies);
    replica_box_clear(&box);
}

TestSuite(rounds, .init = begin, .fini = end);

static bool has_ended(const struct box_client *link) {
    return link->session->ending != SESSION_STAYS;
}

static void send_round(struct box_client *link, const char *commands) {
    char header[64];
    (void)snprintf(header, sizeof(header), "AGENT ROUND %llu %zu\r\n",
                   (unsigned long long)++round_number, strlen(commands));
    link->replies.size = 0;
    box_client_send(&box, link, header);
    box_client_send(&box, link, commands);
}

/* Returns the replies of all rounds, or "left" if the node has ended the link without a frame. */
static const char *run(struct box_client *link, const char *commands) {
    replies.size = 0;
    while (*commands != '\0') {
        send_round(link, commands);
        for (int i = 0; i < 10000 && link->replies.size == 0 && !has_ended(link); i++)
            replica_box_run(&box, 10 * MS);
        if (link->replies.size == 0) return has_ended(link) ? "left" : "no answer";
        struct agent_frame frame;
        cr_assert_eq(agent_frame_read(buffer_bytes(&link->replies), &frame), link->replies.size);
        buffer_append_bytes(&replies, frame.replies);
        commands += frame.consumed;
    }
    buffer_append_byte(&replies, 0);
    return replies.data;
}

static struct box_client *open_link(uint32_t node) {
    struct box_client *link = links[link_count++] = replica_box_client(&box, node);
    box_client_send(&box, link, "AGENT RESUME 0 0 0 0\r\n");
    replica_box_run(&box, 10 * MS);
    cr_assert(bytes_begin_with(buffer_bytes(&link->replies), BYTES("@")));
    return link;
}

static struct box_client *open_ledger(uint32_t node) {
    struct box_client *link = open_link(node);
    cr_assert_str_eq(run(link, "DEL none\r\n"), ":0\r\n");
    return link;
}

static bool passes_ping(uint32_t node) {
    struct box_client *probe = replica_box_client(&box, node);
    box_client_send(&box, probe, "AGENT PING\r\n");
    replica_box_run(&box, 100 * MS);
    bool passes = bytes_begin_with(buffer_bytes(&probe->replies), BYTES("+"));
    box_client_close(&box, probe);
    return passes;
}

/* --- memory ----------------------------------------------------------------------------------- */

#define READ_REFUSED "-" REPLY_READ_TOO_LARGE "\r\n"
#define DELETION_REFUSED                                                                           \
    "-OOM command not executed, because an earlier reply of its pipeline did not fit into "        \
    "memory.\r\n"

static void limit_clients(bool is_configured) {
    box_client_send(&box, direct, "SETRANGE big 2097151 x\r\nRPUSH list a\r\n");
    cr_assert(box_client_expect(&box, direct, ":2097152\r\n:1\r\n"));
    replica_set_client_memory_limit(
        box.replicas[follower],
        (struct client_memory_limit){.total_bytes = MB / 4, .is_configured = is_configured});
}

Test(rounds, a_refused_read_stops_the_deletions_of_its_pipeline) {
    static const char *const cases[][2] = {
        {"GET big\r\nDEL big\r\n", READ_REFUSED DELETION_REFUSED},
        {"SET a 1\r\nGET big\r\nSET a 1\r\nDEL big\r\n",
         "+OK\r\n" READ_REFUSED "+OK\r\n" DELETION_REFUSED},
        {"GET big\r\nSET a 1\r\nEXISTS a\r\nSET a 1\r\nDEL big\r\n",
         READ_REFUSED "+OK\r\n:1\r\n+OK\r\n" DELETION_REFUSED},
        /* This read is logged, because the write behind it is not inline. */
        {"MGET a big\r\n*2\r\n$3\r\nDEL\r\n$3\r\nbig\r\n", READ_REFUSED DELETION_REFUSED},
        {"GET a\r\nDEL a\r\n", "$1\r\n1\r\n:1\r\n"},
        {"GET big\r\n", READ_REFUSED},
        {"DEL big\r\n", ":1\r\n"}, /* The client has seen the error. */
    };
    struct box_client *link = open_ledger(follower);
    limit_clients(false);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(run(link, cases[i][0]), cases[i][1], "%s", cases[i][0]);
}

Test(rounds, an_evicted_link_sends_no_part_of_its_round) {
    struct box_client *link = open_ledger(follower);
    limit_clients(true);
    cr_expect_str_eq(run(link, "INCR n\r\nGET big\r\nINCR n\r\n"), "left");
    cr_expect(link->session->memory.is_evicted);
    replica_check(box.replicas[follower]);
}

/* --- disks and partitions --------------------------------------------------------------------- */

static void set_full(uint32_t node) {
    struct simulated_disk_config disk = {
        .capacity_bytes = 1, .delay_min_us = 100, .delay_max_us = 400};
    simulated_disk_configure(box.disks[node], &disk);
}

static void fill_until_refused(uint32_t node) {
    struct buffer command = {0};
    buffer_append_format(&command, "SET filler %08000d\r\n%c", 0, '\0');
    for (int i = 0; i < 1000 && replica_write_refusal(box.replicas[node]) == NULL; i++) {
        box_client_send(&box, direct, command.data);
        replica_box_run(&box, 50 * MS);
    }
    cr_assert_not_null(replica_write_refusal(box.replicas[node]));
    buffer_clear(&command);
}

Test(rounds, a_node_with_the_only_full_disk_is_left) {
    struct box_client *link = open_ledger(follower);
    set_full(follower);
    fill_until_refused(follower);
    cr_expect_not(passes_ping(follower));
    cr_expect_str_eq(run(link, "INCR n\r\n"), "left");
    cr_expect_str_eq(run(open_link(leader), "INCR n\r\n"), ":1\r\n");
}

static struct verdict refuse_writes(struct session *session, const struct command *command) {
    (void)session;
    return command->place == COMMAND_LOG ? verdict_refuse(REASON_UNAVAILABLE, "MISCONF full")
                                         : verdict_run();
}

Test(rounds, the_refusal_of_a_driver_is_not_forwarded_if_only_its_disk_is_full) {
    struct box_client *link = open_ledger(follower);
    set_full(follower);
    fill_until_refused(follower);
    box.replicas[follower]->config.admit = refuse_writes;
    cr_expect_str_eq(run(link, "INCR n\r\n"), "left");
}

Test(rounds, clients_read_and_get_the_error_if_all_disks_are_full) {
    struct box_client *holder = open_ledger(follower);
    for (uint32_t node = 1; node <= 3; node++)
        set_full(node);
    fill_until_refused(follower);
    replica_box_run(&box, 2000 * MS);
    cr_expect(passes_ping(follower));
    struct box_client *both[] = {holder, open_link(follower)};
    for (size_t i = 0; i < COUNT_OF(both); i++) {
        const char *text = run(both[i], "GET n\r\nINCR n\r\n");
        cr_expect(bytes_begin_with(bytes_of_text(text), BYTES("$-1\r\n-MISCONF ")), "%s", text);
    }
}

Test(rounds, a_node_that_cannot_log_a_resume_is_left) {
    char resume[64];
    (void)snprintf(resume, sizeof(resume), "AGENT RESUME 0 %llu 1 0\r\n",
                   (unsigned long long)open_ledger(follower)->session->ledger.id);
    for (uint32_t node = 1; node <= 3; node++)
        set_full(node);
    fill_until_refused(follower);
    replica_box_run(&box, 2000 * MS);
    struct box_client *link = links[link_count++] = replica_box_client(&box, follower);
    box_client_send(&box, link, resume);
    replica_box_run(&box, 100 * MS);
    cr_assert_not(has_ended(link));
    cr_expect_str_eq(run(link, "INCR n\r\n"), "left");
}

Test(rounds, a_node_with_a_stalled_disk_is_left) {
    struct box_client *link = open_ledger(follower);
    simulated_disk_hang(box.disks[follower], true);
    box_client_send(&box, direct, "INCR other\r\n");
    replica_box_run(&box, 15000 * MS);
    cr_expect_not(passes_ping(follower));
    cr_expect_str_eq(run(link, "INCR n\r\n"), "left");
}

Test(rounds, a_partitioned_node_is_left_in_place_of_unknown) {
    struct box_client *writer = open_ledger(follower), *opener = open_link(follower);
    box.cut[follower] = true;
    cr_expect_str_eq(run(writer, "INCR n\r\n"), "left");
    cr_expect_str_eq(run(opener, "INCR n\r\n"), "left");
    cr_expect_not(passes_ping(follower));
}

Test(rounds, a_removed_node_is_left) {
    struct box_client *link = open_ledger(follower);
    struct replica_change removal = {.kind = REPLICA_REMOVE, .id = follower};
    cr_assert_eq(replica_box_change(&box, leader, &removal).state, REPLICA_CHANGE_DONE);
    replica_box_run(&box, 3000 * MS);
    cr_expect_not(passes_ping(follower));
    cr_expect_str_eq(run(link, "GET n\r\n"), "left");
}

/* --- waits ------------------------------------------------------------------------------------ */

Test(rounds, a_command_may_arrive_in_parts_while_a_pause_returns_its_predecessor) {
    struct box_client *link = open_ledger(follower);
    link->replies.size = 0;
    box.cut[follower] = true;
    box_client_send(&box, link, "AGENT ROUND 9 29\r\nINCR n\r\n*2\r\n$4\r\nINCR\r\n");
    box_client_send(&box, direct, "PAUSE clients 3000 WRITE\r\n");
    cr_assert(box_client_expect(&box, direct, "+OK\r\n"));
    box.cut[follower] = false;
    for (int i = 0; i < 2900 && !link->session->is_postponed; i++)
        replica_box_run(&box, MS);
    cr_assert(link->session->is_postponed);
    box_client_send(&box, link, "$1\r\nn\r\n");
    replica_box_run(&box, 4000 * MS);
    cr_expect_not(has_ended(link));
    box_client_send(&box, direct, "GET n\r\n");
    cr_expect(box_client_expect(&box, direct, "$1\r\n2\r\n"));
}

Test(rounds, a_repeated_blocking_command_stays_alone_in_its_round) {
    struct box_client *link = open_ledger(follower);
    cr_assert_str_eq(run(link, "RPUSH q x\r\n"), ":1\r\n");
    send_round(link, "BLPOP q 0\r\nINCR n\r\n");
    replica_box_run(&box, 100 * MS);

    char resume[64];
    (void)snprintf(resume, sizeof(resume), "AGENT RESUME 0 %llu 1 0\r\n",
                   (unsigned long long)link->session->ledger.id);
    link = links[link_count++] = replica_box_client(&box, leader);
    box_client_send(&box, link, resume);
    replica_box_run(&box, 100 * MS);
    round_number--;
    send_round(link, "BLPOP q 0\r\nINCR n\r\n");
    replica_box_run(&box, 100 * MS);
    struct agent_frame frame;
    cr_assert_eq(agent_frame_read(buffer_bytes(&link->replies), &frame), link->replies.size);
    cr_expect_eq(frame.consumed, strlen("BLPOP q 0\r\n"));
    cr_expect_eq(frame.flags, AGENT_DONE | AGENT_POPPED);
}

/* An agent that starts would exit at -NOAGENT. */
Test(rounds, a_new_cluster_is_not_too_old_before_its_level_has_risen) {
    replica_box_lower_level(&box, LEVEL_FLOOR);
    box_client_send(&box, direct, "AGENT PING\r\n");
    replica_box_run(&box, 100 * MS);
    cr_expect(bytes_begin_with(buffer_bytes(&direct->replies), BYTES("-CLUSTERDOWN ")));
}
