/* The memory of the smallest member reaches the log, and limits the apply equally on all nodes. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/state/memory_plan.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/replica_box.h"

enum { MS = 1000, MB = 1 << 20, LARGE_MB = 1000, SMALL_MB = 100 };

static struct replica_box box;
static uint32_t leader, small, other;

static void report(uint32_t node, uint64_t capacity_mb, uint64_t data_mb) {
    struct replica_process process = {2 * capacity_mb * MB, capacity_mb * MB, data_mb * MB};
    replica_report_process(box.replicas[node], &process, replica_box_moment(&box, node));
    replica_report_memory(box.replicas[node], &(struct replica_memory){500 * MB, 500 * MB});
    replica_box_run(&box, 300 * MS);
}

static const struct meter *meter_of(uint32_t node) {
    return storages_meter(replica_storages(box.replicas[node]));
}

/* The log has two thirds of the free memory. Rounded to whole MB. */
static uint64_t logged_room(void) {
    return (meter_member_room(meter_of(other)) / 2 * 3 + MB / 2) / MB * MB;
}

/* The smallest member is a follower, and has `room_mb` left. */
static void begin(uint64_t room_mb) {
    leader = replica_box_begin(&box, 3);
    small = leader % 3 + 1;
    other = small % 3 + 1;
    replica_box_run(&box, 1000 * MS);
    cr_assert_eq(replica_entry_room(box.replicas[leader]), UINT64_MAX);
    report(other, LARGE_MB, 0);
    report(small, SMALL_MB, 0);
    report(leader, LARGE_MB, SMALL_MB - room_mb);
    cr_assert_eq(meter_of(other)->limit.node, small);
    cr_assert_eq(logged_room(), room_mb * MB);
}

static void end(void) {
    replica_box_run(&box, 500 * MS);
    uint64_t digest = storages_digest(replica_storages(box.replicas[other]));
    for (uint32_t node = 1; node <= 3; node++) {
        if (box.replicas[node] == NULL) continue;
        replica_check(box.replicas[node]);
        cr_expect_eq(storages_digest(replica_storages(box.replicas[node])), digest);
    }
    replica_box_clear(&box);
}

Test(smallest_member, logs_only_large_changes) {
    begin(80);
    uint64_t index = replica_applied_index(box.replicas[leader]);
    report(leader, LARGE_MB, 25);
    cr_expect_eq(replica_applied_index(box.replicas[leader]), index);
    cr_expect_eq(replica_entry_room(box.replicas[leader]), 75ull * MB);
    report(leader, LARGE_MB, 40);
    cr_expect_eq(logged_room(), 60ull * MB);
    report(small, 50, 0);
    cr_expect_eq(logged_room(), 10ull * MB);
    report(leader, LARGE_MB, 70);
    cr_expect_eq(replica_entry_room(box.replicas[leader]), 0);
    end();
}

Test(smallest_member, logs_untouched_pages) {
    leader = replica_box_begin(&box, 3);
    small = leader % 3 + 1;
    other = small % 3 + 1;
    replica_box_run(&box, 1000 * MS);
    report(leader, LARGE_MB, 0);
    struct replica_process process = {200 * MB, 100 * MB, .untouched_bytes = 20 * MB};
    replica_report_process(box.replicas[small], &process, replica_box_moment(&box, small));
    replica_box_run(&box, 100 * MS);
    cr_expect_eq(meter_of(other)->limit.node, small);
    cr_expect_eq(meter_of(other)->limit.untouched_bytes, 20 * MB);
    end();
}

/* The leader has the least capacity at the moment. The other member's limit is 10 MB higher. */
Test(smallest_member, names_a_member_that_untouched_pages_make_the_smallest) {
    for (uint64_t untouched_mb = 5; untouched_mb <= 20; untouched_mb += 15) {
        begin(80);
        report(leader, SMALL_MB - 5, 20);
        struct replica_process process = {200 * MB, 100 * MB, .untouched_bytes = untouched_mb * MB};
        replica_report_process(box.replicas[small], &process, replica_box_moment(&box, small));
        report(leader, SMALL_MB - 5, 60);
        cr_expect_eq(meter_of(other)->limit.node, untouched_mb == 20 ? small : leader);
        cr_expect_eq(meter_of(other)->limit.untouched_bytes, untouched_mb == 20 ? 20 * MB : 0);
        cr_expect_eq(logged_room(), 35ull * MB);
        end();
    }
}

Test(smallest_member, logs_a_change_of_the_untouched_pages) {
    begin(80);
    struct replica_process process = {200 * MB, 100 * MB, .untouched_bytes = 20 * MB};
    replica_report_process(box.replicas[small], &process, replica_box_moment(&box, small));
    replica_box_run(&box, 600 * MS);
    cr_expect_eq(meter_of(other)->limit.untouched_bytes, 20ull * MB);
    end();
}

Test(smallest_member, counts_what_only_a_connected_member_holds) {
    begin(80);
    struct replica_process process = {200 * MB, 100 * MB, .local_bytes = 70 * MB};
    replica_report_process(box.replicas[small], &process, replica_box_moment(&box, small));
    replica_box_run(&box, 300 * MS);
    cr_expect_eq(logged_room(), 10ull * MB);
    replica_box_kill(&box, small);
    replica_peer_link(box.replicas[leader], small, false, replica_box_moment(&box, leader));
    report(leader, LARGE_MB, 20);
    cr_expect_eq(logged_room(), 80ull * MB);
    end();
}

Test(smallest_member, leaves_room_for_arguments_that_another_member_reads) {
    begin(80);
    struct replica_process process = {2000 * MB, LARGE_MB * MB, .arriving_bytes = 200 * MB};
    replica_report_process(box.replicas[other], &process, replica_box_moment(&box, other));
    replica_box_run(&box, 300 * MS);
    cr_expect_eq(meter_of(other)->limit.node, small);
    cr_expect_eq(logged_room(), 0);
    end();
}

Test(smallest_member, stays_in_force_while_that_member_is_down) {
    begin(80);
    cr_assert(replica_box_snapshot(&box, leader));
    cr_assert(replica_box_snapshot(&box, other));
    for (uint32_t node = 1; node <= 3; node++)
        replica_box_kill(&box, node);
    replica_box_boot(&box, leader);
    replica_box_boot(&box, other);
    cr_assert(replica_box_settle(&box));
    report(leader, LARGE_MB, 60);
    report(other, LARGE_MB, 60);
    cr_expect_eq(meter_of(other)->limit.node, small);
    cr_expect_eq(logged_room(), 40ull * MB);

    struct replica_change removal = {.kind = REPLICA_REMOVE, .id = small};
    (void)replica_box_change(&box, other, &removal);
    report(replica_box_leader(&box), LARGE_MB, 60);
    cr_expect_eq(logged_room(), (LARGE_MB - 60ull) * MB);
    end();
}

#define LIMIT "the memory limit of node %u (200 MB)"
#define TOO_LARGE "OOM command not allowed when its result would exceed " LIMIT ".\r\n"
#define STOPPED "-OOM the script was stopped: it would exceed " LIMIT "; it wrote nothing\r\n"
#define QUEUED "+QUEUED\r\n"
#define DISCARDED "-EXECABORT Transaction discarded because of: " TOO_LARGE

static const struct {
    const char *requests, *replies; /* with 8 MB in the log */
} cases[] = {
    {"SETRANGE k 5999999 x\r\n", ":6000000\r\n"},
    {"SETRANGE k 9999999 x\r\nEXISTS k\r\n", "-" TOO_LARGE ":0\r\n"},
    {"MULTI\r\nSETRANGE a 5999999 x\r\nSETRANGE b 5999999 x\r\nEXEC\r\nEXISTS a\r\n",
     "+OK\r\n" QUEUED QUEUED DISCARDED ":0\r\n"},
    /* The dry run would have to copy the first key. */
    {"SETRANGE a 5999999 x\r\nMULTI\r\nSETBIT a 1 1\r\nSORT l STORE m\r\nEXEC\r\n",
     ":6000000\r\n+OK\r\n" QUEUED QUEUED DISCARDED},
    {"EVAL \"return #string.rep('x', 3000000)\" 0\r\n", ":3000000\r\n"},
    {"EVAL \"pcall(string.rep, 'x', 30000000)\" 0\r\n", STOPPED},
    {"EVAL_RO \"local t = {} for i = 1, 1e9 do t[i] = i end\" 0\r\n", STOPPED},
    {"EVAL \"for i = 1, 1e9 do redis.call('SET', i, string.rep('x', 9999)) end\" 0\r\n", STOPPED},
    {"EVAL \"local s = string.rep('x', 99999) while true do redis.log(0, s) end\" 0\r\n", STOPPED},
    {"EVAL \"local s, t = string.rep('x', 999999), {} for i = 1, 20 do t[i] = s end return t\" "
     "0\r\n",
     STOPPED},
    {"FUNCTION LOAD \"#!lua name=l\\nlocal s = 'x' while true do s = s .. s end\"\r\n",
     "-OOM loading the library would exceed " LIMIT "\r\n"},
    {"SADD a x\r\nSADD b 1\r\nSETRANGE k 7999999 x\r\nSETRANGE l 999999 x\r\nSMOVE a b x\r\n"
     "SMOVE a c x\r\n",
     ":1\r\n:1\r\n:8000000\r\n:1000000\r\n-" TOO_LARGE ":1\r\n"},
};

Test(smallest_member, limits_commands_and_scripts) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin(12);
        struct box_client *client = replica_box_client(&box, other);
        char replies[512];
        (void)snprintf(replies, sizeof(replies), cases[i].replies, small);
        box_client_send(&box, client, cases[i].requests);
        cr_expect(box_client_expect(&box, client, replies), "%s", cases[i].requests);
        box_client_close(&box, client);
        end();
    }
}

Test(smallest_member, limits_large_arguments) {
    static const struct {
        const char *before, *after, *replies;
        int size;
    } rows[] = {{"", "", "+OK\r\n", 6000000},
                {"", "", "-" TOO_LARGE, 10000000},
                {"MULTI\r\n", "EXEC\r\n", "+OK\r\n" QUEUED DISCARDED, 10000000}};
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        begin(12);
        struct box_client *client = replica_box_client(&box, other);
        struct buffer request = {0};
        buffer_append_format(&request, "%s*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%*s\r\n%s",
                             rows[i].before, rows[i].size, rows[i].size, "", rows[i].after);
        buffer_append_byte(&request, '\0');
        box_client_send(&box, client, request.data);
        char replies[256];
        (void)snprintf(replies, sizeof(replies), rows[i].replies, small);
        cr_expect(box_client_expect(&box, client, replies), "row %zu", i);
        buffer_clear(&request);
        box_client_close(&box, client);
        end();
    }
}

static void fail_to_measure(void *driver, struct replica_process *process) {
    (void)driver;
    (void)process;
    cr_assert_fail("a node that is loading has no members to compare its memory with");
}

Test(smallest_member, does_not_limit_a_node_that_is_loading) {
    begin(12);
    replica_box_kill(&box, small);
    replica_box_boot(&box, small);
    box.replicas[small]->config.measure_process = fail_to_measure;
    cr_assert_null(replica_raft(box.replicas[small]));
    struct box_client *client = replica_box_client(&box, small);
    struct buffer request = {0};
    buffer_append_format(
        &request, "*3\r\n$7\r\nCOMMAND\r\n$4\r\nINFO\r\n$5000000\r\n%5000000s\r\n%c", "", '\0');
    box_client_send(&box, client, request.data);
    cr_expect(box_client_expect(&box, client, "*1\r\n$-1\r\n"));
    buffer_clear(&request);
    box_client_close(&box, client);
    end();
}

Test(smallest_member, refuses_malformed_reports) {
    begin(80);
    static const char zeros[33] = {(char)PACKET_CAPACITY};
    for (size_t size = sizeof(zeros) - 1; size <= sizeof(zeros); size++)
        cr_expect_eq(replica_peer_packet(box.replicas[leader], small, bytes_of(zeros, size), NULL,
                                         replica_box_moment(&box, leader)),
                     ERROR_MALFORMED);
    end();
}

Test(memory_plan, never_gives_out_more_than_is_usable) {
    for (uint64_t process = 32 * MB; process < 1ull << 38; process *= 2) {
        for (uint64_t percent = 10; percent <= 120; percent += 10) {
            struct memory_plan plan = {process, process * percent / 100, 1024 * MB};
            uint64_t usable = memory_usable(process), capacity = memory_plan_capacity(&plan);
            cr_expect(usable < process && capacity <= usable);
            if (plan.maxmemory > usable) continue;
            uint64_t entry = 2 * plan.maxmemory + plan.lua_memory;
            uint64_t clients = memory_plan_for_clients(&plan, plan.maxmemory);
            cr_expect_geq(capacity, plan.maxmemory);
            cr_expect_leq((entry < capacity ? entry : capacity) + clients, usable);
            cr_expect_geq(clients, (usable - plan.maxmemory) / 4);
        }
    }
}

Test(smallest_member, without_maxmemory_the_data_and_the_clients_share_all_usable_memory) {
    const struct memory_plan plan = {.process_bytes = 1 << 30};
    uint64_t usable = memory_usable(plan.process_bytes);
    cr_expect_eq(memory_plan_capacity(&plan), usable);
    cr_expect_eq(memory_plan_for_clients(&plan, 1000), usable - 1000);
}
