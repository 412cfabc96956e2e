/* The fullest member's free memory reaches the apply through each batch, and stops it there. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/consensus/fullest_member.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/intake.h"
#include "tests/unit/fixtures/replica_box.h"

enum { MS = 1000, MB = 1 << 20 };
/* Free memory of the small member, whose reserve is 26 MB. */
enum { SMALL_MB = 256, LARGE_MB = 512, OPEN = 100 * MB, FULL = 25 * MB, EXHAUSTED = 17 * MB };

enum { NEARLY_NONE = 23 * MB / 2 };

static struct replica_box box;
static uint32_t leader, small, other;

static void report_one(uint32_t node, struct free_memory_measurement measurement) {
    if (box.replicas[node] == NULL) return;
    replica_report_free_memory(box.replicas[node], &measurement, replica_box_moment(&box, node));
}

/* The large members use as much as the small one. */
static void report(int64_t free_bytes) {
    replica_box_run(&box, 100 * MS);
    for (uint32_t node = 1; node <= 3; node++) {
        int64_t limit = (int64_t)(node == small ? SMALL_MB : LARGE_MB) * MB;
        report_one(node, (struct free_memory_measurement){
                             (uint64_t)limit, free_bytes + limit - (int64_t)SMALL_MB * MB});
    }
    replica_box_run(&box, 300 * MS);
}

/* Returns a client of a large follower. */
static struct box_client *begin(int64_t free_bytes) {
    leader = replica_box_begin(&box, 3);
    small = leader % 3 + 1;
    other = small % 3 + 1;
    replica_box_run(&box, 1000 * MS);
    struct box_client *client = replica_box_client(&box, other);
    box_client_send(&box, client, "RPUSH list a b\r\n");
    cr_assert(box_client_expect(&box, client, ":2\r\n"));
    report(free_bytes);
    return client;
}

static void end(struct box_client *client) {
    box_client_close(&box, client);
    replica_box_run(&box, 500 * MS);
    uint64_t digest = storages_digest(replica_storages(box.replicas[other]));
    for (uint32_t node = 1; node <= 3; node++) {
        if (box.replicas[node] == NULL) continue;
        replica_check(box.replicas[node]);
        cr_expect_eq(storages_digest(replica_storages(box.replicas[node])), digest);
    }
    replica_box_clear(&box);
}

/* `replies` has "!" for each refusal. The members keep reporting the same free memory. */
static bool answers(struct box_client *client, const char *requests, int64_t free_bytes,
                    const char *replies) {
    struct buffer text = {0};
    for (const char *at = replies; *at != '\0'; at++)
        if (*at == '!')
            buffer_append_format(&text, "%s\r\n", memory_refusal_of(small, SMALL_MB * MB).text);
        else
            buffer_append_byte(&text, *at);
    buffer_append_byte(&text, '\0');
    box_client_send(&box, client, requests);
    for (int i = 0; i < 3; i++)
        report(free_bytes);
    bool is_equal = box_client_expect(&box, client, text.data);
    buffer_clear(&text);
    return is_equal;
}

#define SCRIPT(text) "EVAL \"" text "\" 0\r\n"
#define QUEUED "+OK\r\n+QUEUED\r\n+QUEUED\r\n"
#define ABORTED "-EXECABORT Transaction discarded because of: %s"
#define DISCARDED "-EXECABORT Transaction discarded because of: !"

static const struct {
    const char *requests, *if_full, *if_exhausted;
} cases[] = {
    {"SET k 1\r\nGET k\r\n", "-!$-1\r\n", "-!$-1\r\n"},
    {"LPOP list\r\nDEL list\r\nPUBLISH c m\r\n", "$1\r\na\r\n:1\r\n:0\r\n",
     "$1\r\na\r\n:1\r\n:0\r\n"},
    {"BLPOP list 0\r\n", "*2\r\n$4\r\nlist\r\n$1\r\na\r\n", "*2\r\n$4\r\nlist\r\n$1\r\na\r\n"},
    {"BLPOP none 0.1\r\n", "*-1\r\n", "-!"},
    {"EXPIRE list 100\r\n", ":1\r\n", "-!"},
    {"LMOVE list l LEFT LEFT\r\n", "$1\r\na\r\n", "-!"},
    {"SORT list ALPHA LIMIT 0 1\r\n", "*1\r\n$1\r\na\r\n", "*1\r\n$1\r\na\r\n"},
    {SCRIPT("return redis.pcall('INCR', 'n')"), "-!", "-!"},
    {SCRIPT("redis.call('RPOPLPUSH', 'list', 'l') return redis.call('INCR', 'n')"), ":1\r\n", "-!"},
    {SCRIPT("#!lua\\nreturn redis.call('DEL', 'list')"), "-!", "-!"},
    {SCRIPT("#!lua flags=allow-oom\\nreturn redis.call('INCR', 'n')"), ":1\r\n", "-!"},
    {"EVAL_RO \"return redis.call('LLEN', 'list')\" 0\r\n", ":2\r\n", ":2\r\n"},
    {"MULTI\r\nLLEN list\r\nDEL list\r\nEXEC\r\n", QUEUED "*2\r\n:2\r\n:1\r\n",
     QUEUED "*2\r\n:2\r\n:1\r\n"},
    {"MULTI\r\nDEL list\r\n" SCRIPT("return redis.call('DEL', 'l')") "EXEC\r\nLLEN list\r\n",
     QUEUED "*2\r\n:1\r\n:0\r\n:0\r\n", QUEUED DISCARDED ":2\r\n"},
};

Test(memory_gate, refuses_by_the_state_of_the_fullest_member) {
    for (size_t i = 0; i < 2 * COUNT_OF(cases); i++) {
        int64_t free_bytes = i % 2 == 0 ? FULL : EXHAUSTED;
        struct box_client *client = begin(free_bytes);
        cr_expect(answers(client, cases[i / 2].requests, free_bytes,
                          i % 2 == 0 ? cases[i / 2].if_full : cases[i / 2].if_exhausted),
                  "case %zu", i);
        end(client);
    }
}

/* Returns a client of a cluster whose small member has about 1 MB left for deliveries. */
static struct box_client *begin_with_large_list(void) {
    struct box_client *client = begin(OPEN);
    cr_assert(answers(
        client,
        SCRIPT(
            "for i = 1, 4 do redis.call('RPUSH', 'q', string.rep('v', 4e5)) end") "SETRANGE s "
                                                                                  "1999999 x\r\n",
        OPEN, "$-1\r\n:2000000\r\n"));
    for (uint32_t node = 1; node <= 3; node++)
        replica_report_process(
            box.replicas[node],
            &(struct replica_process){(uint64_t)(node == small ? SMALL_MB : LARGE_MB) * MB,
                                      node == small ? OPEN : 2 * OPEN},
            replica_box_moment(&box, node));
    report(NEARLY_NONE);
    return client;
}

/* "%s" stands for the error of a reply that is too large. */
static const struct {
    const char *requests, *replies;
    uint64_t rollbacks;
} undeliverable_cases[] = {
    {"LPOP q 4\r\n", "-%s"},
    {"GETDEL s\r\n", "-%s"},
    {"MULTI\r\nLRANGE q 0 -1\r\nDEL q\r\nEXEC\r\n",
     QUEUED "-EXECABORT Transaction discarded because of: %s"},
    {"WATCH q\r\nMULTI\r\nMGET s\r\nDEL s\r\nEXEC\r\n",
     "+OK\r\n" QUEUED "-EXECABORT Transaction discarded because of: %s"},
    {"MULTI\r\nLPOP q 4\r\nDEL q\r\nEXEC\r\n", QUEUED ABORTED},
    {"MULTI\r\nDEL s\r\nLPOP q 4\r\nEXEC\r\n", QUEUED ABORTED},
    {"MULTI\r\nDEL s\r\nLMPOP 2 none q RIGHT COUNT 4\r\nEXEC\r\n", QUEUED ABORTED},
    {"MULTI\r\nDEL q\r\nGETDEL s\r\nEXEC\r\n", QUEUED ABORTED},
    {"MULTI\r\nDEL s\r\nRPOP q\r\nRPOP q\r\nRPOP q\r\nRPOP q\r\nEXEC\r\n",
     QUEUED "+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n" ABORTED},
    {"MULTI\r\nDEL s\r\nRPOP q 2\r\nRPOP q 2\r\nEXEC\r\n", QUEUED "+QUEUED\r\n" ABORTED},
    {"MULTI\r\nDEL list\r\nRPOP x 9223372036854775807\r\nRPOP x 9223372036854775807\r\nEXEC\r\n",
     QUEUED "+QUEUED\r\n*3\r\n:1\r\n*-1\r\n*-1\r\n"},
    {"MULTI\r\nDEL list\r\nRPOP x no\r\nRPOP x no\r\nEXEC\r\n",
     QUEUED "+QUEUED\r\n*3\r\n:1\r\n-ERR value is out of range, must be positive\r\n"
            "-ERR value is out of range, must be positive\r\n"},
    {"MULTI\r\nDEL s\r\nRPOP x\r\nRPOP q\r\nRPOP q 3\r\nEXEC\r\n",
     QUEUED "+QUEUED\r\n+QUEUED\r\n" ABORTED, 1},
    {"MULTI\r\nLPOP q\r\nLPOP q 3\r\nEXEC\r\n", QUEUED ABORTED, 1},
    {"MULTI\r\nDEL list\r\nLPOP list 4\r\nEXEC\r\n", QUEUED "*2\r\n:1\r\n*-1\r\n"},
    /* The list is not in that database when the transaction starts. */
    {"SWAPDB 0 1\r\nMULTI\r\nSWAPDB 0 1\r\nLRANGE q 0 -1\r\nDEL q\r\nEXEC\r\nSWAPDB 0 1\r\n",
     "+OK\r\n" QUEUED "+QUEUED\r\n" ABORTED "+OK\r\n", 1},
    {"MULTI\r\nLLEN q\r\nDEL list\r\nEXEC\r\n", QUEUED "*2\r\n:4\r\n:1\r\n"},
};

Test(memory_gate, removes_nothing_that_it_cannot_return) {
    for (size_t i = 0; i < COUNT_OF(undeliverable_cases); i++) {
        struct box_client *client = begin_with_large_list();
        char error[200], replies[500];
        (void)snprintf(error, sizeof(error),
                       "OOM command not allowed when its result would exceed the memory limit of "
                       "node %u (256 MB).\r\n",
                       small);
        (void)snprintf(replies, sizeof(replies), undeliverable_cases[i].replies, error);
        cr_expect(answers(client, undeliverable_cases[i].requests, NEARLY_NONE, replies),
                  "case %zu", i);
        cr_expect(answers(client, "LLEN q\r\nEXISTS s\r\n", NEARLY_NONE, ":4\r\n:1\r\n"),
                  "case %zu", i);
        cr_expect_eq(replica_statistics(box.replicas[other])->rollbacks,
                     undeliverable_cases[i].rollbacks, "case %zu", i);
        end(client);
    }
}

Test(memory_gate, refuses_the_writes_after_a_withheld_reply_if_it_cannot_roll_back) {
    struct box_client *client = begin_with_large_list();
    replica_box_lower_level(&box, LEVEL_OF_WHOLE_UNITS - 1);
    char replies[500];
    (void)snprintf(replies, sizeof(replies),
                   QUEUED "+QUEUED\r\n+QUEUED\r\n*4\r\n+OK\r\n-OOM command not allowed when its "
                          "result would exceed the memory limit of node %u (256 MB).\r\n:4\r\n"
                          "-OOM command not executed, because an earlier reply of its transaction "
                          "did not fit into memory.\r\n:4\r\n",
                   small);
    cr_expect(answers(client, "SWAPDB 0 1\r\n", NEARLY_NONE, "+OK\r\n"));
    cr_expect(answers(
        client, "MULTI\r\nSWAPDB 0 1\r\nLRANGE q 0 -1\r\nLLEN q\r\nDEL q\r\nEXEC\r\nLLEN q\r\n",
        NEARLY_NONE, replies));
    end(client);
}

Test(memory_gate, is_never_exhausted_by_a_new_delivery_reserve) {
    struct box_client *client = begin(OPEN);
    const struct {
        int64_t free_mb;
        enum memory_state state;
    } steps[] = {{40, MEMORY_FULL}, {70, MEMORY_FULL}, {77, MEMORY_OPEN}, {66, MEMORY_EXHAUSTED}};
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        report_one(small,
                   (struct free_memory_measurement){(uint64_t)SMALL_MB * MB, steps[i].free_mb * MB,
                                                    .delivery_reserve = 50ULL * MB});
        cr_expect_eq(replica_fullest_member(box.replicas[small])->state, steps[i].state, "step %zu",
                     i);
    }
    end(client);
}

Test(memory_gate, keeps_hopeless_commands_out_of_the_log) {
    struct box_client *client = begin(FULL);
    uint64_t index = replica_applied_index(box.replicas[other]);
    cr_expect(answers(client, "SET k 1\r\n", FULL, "-!"));
    cr_expect_eq(replica_applied_index(box.replicas[other]), index);
    end(client);
}

#define GROW "SETRANGE a 1999999 x\r\n"

Test(memory_gate, stops_a_batch_and_decides_by_the_next_reports) {
    static const struct {
        int64_t free_bytes;
        const char *replies;
    } rows[] = {{OPEN, "+OK\r\n:1\r\n"}, {FULL, "-!:0\r\n"}};
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct box_client *client = begin(27 * MB);
        box_client_send(&box, client, GROW "SET k 1\r\nEXISTS k\r\n");
        cr_expect(box_client_expect(&box, client, ":2000000\r\n"));
        cr_expect(answers(client, "", rows[i].free_bytes, rows[i].replies));
        end(client);
    }
}

Test(memory_gate, does_not_credit_deletions_but_measures_after_them) {
    struct box_client *client = begin(27 * MB);
    box_client_send(&box, client, GROW "DEL a\r\nSET k 1\r\n");
    cr_expect(box_client_expect(&box, client, ":2000000\r\n:1\r\n"));
    cr_expect(box.replicas[other]->deferral.is_holding);
    cr_expect(answers(client, GROW, 27 * MB, "+OK\r\n:2000000\r\n"));

    box_client_send(&box, client, GROW);
    cr_expect(box_client_expect(&box, client, ":2000000\r\n"));
    report(FULL);
    box_client_send(&box, client,
                    SCRIPT("return 1") "DEL a\r\n" SCRIPT("return redis.call('INCR', 'n')"));
    report(FULL);
    cr_expect(box_client_expect(&box, client, ":1\r\n:1\r\n"));
    cr_expect(answers(client, "", OPEN, ":1\r\n"));
    end(client);
}

Test(memory_gate, waits_while_memory_is_released_or_keys_are_evicted) {
    for (int evicts = 0; evicts <= 1; evicts++) {
        struct box_client *client = begin(FULL);
        for (int i = 0; i < 3; i++) {
            report_one(leader,
                       (struct free_memory_measurement){LARGE_MB * MB, 281 * MB, .evicts = evicts});
            report_one(small, (struct free_memory_measurement){SMALL_MB * MB, FULL,
                                                               .is_releasing = !evicts});
            report_one(other, (struct free_memory_measurement){LARGE_MB * MB, 281 * MB});
            replica_box_run(&box, 100 * MS);
            if (i == 0) box_client_send(&box, client, "SET k 1\r\n");
            replica_box_run(&box, 100 * MS);
        }
        cr_expect(box.replicas[other]->deferral.is_holding);
        report_one(small, (struct free_memory_measurement){SMALL_MB * MB, OPEN});
        cr_expect(answers(client, "", OPEN, "+OK\r\n"));
        end(client);
    }
}

Test(memory_gate, judges_a_silent_member_by_the_own_data) {
    struct box_client *client = begin(FULL);
    box.cut[small] = true;
    box_client_send(&box, client, "DEL list\r\nSET k 1\r\n");
    for (int i = 0; i < 10; i++) {
        report_one(other, (struct free_memory_measurement){LARGE_MB * MB, 400 * MB});
        replica_box_run(&box, 300 * MS);
    }
    cr_expect(box_client_expect(&box, client, ":1\r\n+OK\r\n"));
    cr_expect(replica_fullest_member(box.replicas[other])->is_estimate);
    report(FULL);
    cr_expect(answers(client, "SET k 2\r\n", FULL, "-!"));
    box.cut[small] = false;
    replica_box_run(&box, 2000 * MS);
    end(client);
}

/* Only the leader evicts, so a follower must not wait for a shortage that it alone sees. */
Test(memory_gate, judges_a_silent_member_as_a_leader_that_evicts) {
    enum { DIFFERENCE = (LARGE_MB - SMALL_MB) * MB, BUFFERS = 4 * MB };
    struct box_client *client = begin(OPEN);
    box.cut[small] = true;
    box_client_send(&box, client, "DEL list\r\n");
    for (int i = 0; i < 15; i++) {
        report_one(leader,
                   (struct free_memory_measurement){LARGE_MB * MB, DIFFERENCE + FULL,
                                                    .buffer_bytes = BUFFERS, .evicts = true});
        report_one(other, (struct free_memory_measurement){LARGE_MB * MB, DIFFERENCE + FULL});
        if (i == 12) box_client_send(&box, client, "SET k 1\r\n");
        replica_box_run(&box, 300 * MS);
    }
    cr_expect_eq(replica_fullest_member(box.replicas[leader])->free_bytes, FULL + BUFFERS);
    cr_expect_eq(replica_fullest_member(box.replicas[other])->free_bytes, FULL + BUFFERS);
    cr_expect(box_client_expect(&box, client, ":1\r\n+OK\r\n"));
    box.cut[small] = false;
    replica_box_run(&box, 2000 * MS);
    end(client);
}

/* Under RLIMIT_DATA a member needs more than the others for the same data. A node that has such a
 * limit itself must not count the difference twice. */
Test(memory_gate, adds_the_untouched_pages_of_a_silent_member) {
    enum { UNTOUCHED = 20 * MB };
    struct box_client *client = begin(OPEN);
    for (uint32_t node = 1; node <= 3; node++) {
        uint64_t limit = (uint64_t)(node == small ? SMALL_MB : LARGE_MB) * MB;
        struct replica_process process = {limit, limit / 2,
                                          .untouched_bytes = node == other ? 0 : UNTOUCHED};
        replica_report_process(box.replicas[node], &process, replica_box_moment(&box, node));
    }
    report(OPEN);
    box.cut[small] = true;
    box_client_send(&box, client, "DEL list\r\n");
    for (int i = 0; i < 10; i++)
        report(OPEN);
    cr_expect(box_client_expect(&box, client, ":1\r\n"));
    cr_expect(replica_fullest_member(box.replicas[leader])->is_estimate);
    cr_expect_eq(replica_fullest_member(box.replicas[leader])->free_bytes, OPEN);
    cr_expect_eq(replica_fullest_member(box.replicas[other])->free_bytes, OPEN - UNTOUCHED);
    box.cut[small] = false;
    replica_box_run(&box, 2000 * MS);
    end(client);
}

Test(memory_gate, subtracts_what_a_member_has_yet_to_apply) {
    struct box_client *client = begin(OPEN);
    report_one(small, (struct free_memory_measurement){SMALL_MB * MB, 60 * MB});
    replica_box_run(&box, 10 * MS);
    box_client_send(&box, client, "SETRANGE a 9999999 x\r\n");
    cr_expect(box_client_expect(&box, client, ":10000000\r\n"));
    report_one(other, (struct free_memory_measurement){LARGE_MB * MB, 346 * MB});
    cr_expect_eq(replica_fullest_member(box.replicas[other])->free_bytes, 50 * MB);
    end(client);
}

Test(memory_gate, needs_a_majority_of_short_hosts) {
    struct box_client *client = begin(OPEN);
    struct free_memory_measurement measurement = {LARGE_MB * MB, 200 * MB, 170 * MB,
                                                  .evicts = true};
    report_one(other, measurement);
    replica_box_run(&box, 100 * MS);
    cr_expect_eq(replica_fullest_member(box.replicas[other])->state, MEMORY_OPEN);
    report_one(leader, measurement);
    replica_box_run(&box, 100 * MS);
    cr_expect_eq(replica_fullest_member(box.replicas[other])->state, MEMORY_FULL);
    cr_expect_not(replica_evicts_for_fullest(box.replicas[other]));
    end(client);
}

Test(memory_gate, keeps_the_intake_in_a_snapshot) {
    struct box_client *client = begin(OPEN);
    cr_expect(answers(client, "SET k 1\r\nSADD s 1\r\n", OPEN, "+OK\r\n:1\r\n"));
    cr_assert(replica_box_snapshot(&box, small));
    replica_box_kill(&box, small);
    replica_box_boot(&box, small);
    cr_assert(replica_box_settle(&box));
    cr_expect_gt(storages_meter(replica_storages(box.replicas[small]))->intake, 0);
    end(client);
}

Test(memory_gate, refuses_malformed_reports_and_gates) {
    struct box_client *client = begin(OPEN);
    static const char zeros[43] = {(char)PACKET_FREE_MEMORY};
    for (size_t size = sizeof(zeros) - 1; size <= sizeof(zeros); size++)
        cr_expect_eq(replica_peer_packet(box.replicas[leader], small, bytes_of(zeros, size), NULL,
                                         replica_box_moment(&box, leader)),
                     ERROR_MALFORMED);
    static const struct memory_gate gates[] = {{.node = 0},
                                               {1, .process_bytes = UINT64_MAX},
                                               {1, .full_room = INT64_MIN},
                                               {1, .exhausted_room = INT64_MAX},
                                               {1, .full_room = 1}};
    for (size_t i = 0; i < COUNT_OF(gates); i++) {
        char saved[MEMORY_GATE_SIZE];
        struct memory_gate gate;
        memory_gate_write(&gates[i], saved);
        cr_expect_not(memory_gate_read(&gate, bytes_of(saved, sizeof(saved))), "row %zu", i);
    }
    end(client);
}
