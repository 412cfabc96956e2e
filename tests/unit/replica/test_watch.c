/* test_watch.c: WATCH and EXEC on one node and on three: what counts as a touch, whichever node it
 * comes through, and what a group that is not done leaves behind. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "src/replica/state/replica_internal.h"
#include "src/replica/state/watches.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SECOND = 1000 * 1000, STEPS_MAX = 12 };

/* Client 'a' sits on the first node, 'b' on the last one; ' ' lets so many milliseconds pass. */
struct step {
    char who;
    const char *sends, *expects;
};

#define NIL "*-1\r\n"
#define EXEC(who, reply)                                                                           \
    { who, "MULTI\r\nSET mine 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n" reply }
#define EXEC_IF(conditions, reply)                                                                 \
    { 'a', "MULTI\r\nSET mine 1\r\nEXEC " conditions "\r\n", "+OK\r\n+QUEUED\r\n" reply }
#define WRONG_TYPE "-" REPLY_WRONG_TYPE "\r\n"
#define BAD_ARGUMENTS                                                                              \
    "-EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' "           \
    "command\r\n"
#define DONE "*1\r\n+OK\r\n"

static const struct {
    const char *name;
    struct step steps[STEPS_MAX];
} cases[] = {
    {"nobody touches it",
     {{'a', "SET k 1\r\nWATCH k\r\n", "+OK\r\n+OK\r\n"}, EXEC('a', DONE), EXEC('a', DONE)}},
    {"another client does",
     {{'a', "SET k 1\r\nWATCH k\r\n", "+OK\r\n+OK\r\n"},
      {'b', "SET k 2\r\n", "+OK\r\n"},
      EXEC('a', NIL),
      {'a', "EXISTS mine\r\n", ":0\r\n"},
      EXEC('a', DONE)}},
    {"the client itself does, and the value is the same",
     {{'a', "SET k 1\r\nWATCH k\r\nSET k 1\r\n", "+OK\r\n+OK\r\n+OK\r\n"}, EXEC('a', NIL)}},
    {"all in one pipeline",
     {{'a', "WATCH k\r\nSET k 1\r\nMULTI\r\nSET mine 1\r\nEXEC\r\nEXISTS mine\r\n",
       "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n" NIL ":0\r\n"},
      {'a', "SET k 1\r\nWATCH k\r\nMULTI\r\nINCR k\r\nEXEC\r\nGET k\r\n",
       "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n$1\r\n2\r\n"}}},
    {"another key, and the same key of another database",
     {{'a', "WATCH k\r\n", "+OK\r\n"},
      {'b', "SET other 1\r\nSELECT 1\r\nSET k 1\r\n", "+OK\r\n+OK\r\n+OK\r\n"},
      EXEC('a', DONE)}},
    {"a missing key comes, and goes again",
     {{'a', "WATCH k\r\n", "+OK\r\n"},
      {'b', "SET k 1\r\nDEL k\r\n", "+OK\r\n:1\r\n"},
      EXEC('a', NIL)}},
    {"a missing key is deleted, and everything is",
     {{'a', "WATCH k\r\n", "+OK\r\n"},
      {'b', "DEL k\r\nFLUSHALL\r\nFLUSHDB\r\n", ":0\r\n+OK\r\n+OK\r\n"},
      EXEC('a', DONE)}},
    {"everything is deleted, and with it this one",
     {{'a', "SET k 1\r\nWATCH k\r\n", "+OK\r\n+OK\r\n"},
      {'b', "FLUSHALL\r\n", "+OK\r\n"},
      EXEC('a', NIL)}},
    {"a flush of another database",
     {{'a', "SET k 1\r\nWATCH k\r\n", "+OK\r\n+OK\r\n"},
      {'b', "SELECT 1\r\nFLUSHDB\r\n", "+OK\r\n+OK\r\n"},
      EXEC('a', DONE)}},
    {"SWAPDB brings it",
     {{'b', "SELECT 1\r\nSET k 1\r\n", "+OK\r\n+OK\r\n"},
      {'a', "WATCH k\r\n", "+OK\r\n"},
      {'b', "SWAPDB 0 1\r\n", "+OK\r\n"},
      EXEC('a', NIL)}},
    {"SWAPDB takes it away",
     {{'a', "SET k 1\r\nWATCH k\r\n", "+OK\r\n+OK\r\n"},
      {'b', "SWAPDB 0 1\r\n", "+OK\r\n"},
      EXEC('a', NIL)}},
    {"SWAPDB of two that lack it",
     {{'a', "WATCH k\r\n", "+OK\r\n"}, {'b', "SWAPDB 0 1\r\n", "+OK\r\n"}, EXEC('a', DONE)}},
    {"it expires",
     {{'a', "SET k 1 PX 50\r\nWATCH k\r\n", "+OK\r\n+OK\r\n"}, {' ', "100", NULL}, EXEC('a', NIL)}},
    {"it had expired before",
     {{'a', "SET k 1 PX 50\r\n", "+OK\r\n"},
      {' ', "60", NULL},
      {'a', "WATCH k\r\n", "+OK\r\n"},
      {' ', "500", NULL},
      EXEC('a', DONE)}},
    {"forgotten by UNWATCH, DISCARD, RESET",
     {{'a', "WATCH k\r\nUNWATCH\r\n", "+OK\r\n+OK\r\n"},
      {'b', "SET k 1\r\n", "+OK\r\n"},
      EXEC('a', DONE),
      {'a', "WATCH k\r\nMULTI\r\nDISCARD\r\n", "+OK\r\n+OK\r\n+OK\r\n"},
      {'b', "SET k 2\r\n", "+OK\r\n"},
      EXEC('a', DONE)}},
    {"nothing queued",
     {{'a', "WATCH k\r\nMULTI\r\nEXEC\r\n", "+OK\r\n+OK\r\n*0\r\n"},
      {'a', "WATCH k\r\nSET k 1\r\nMULTI\r\nEXEC\r\n", "+OK\r\n+OK\r\n+OK\r\n" NIL}}},
    {"errors come before nil",
     {{'a', "WATCH k\r\nSET k 1\r\nMULTI\r\nNONE\r\nEXEC\r\n",
       "+OK\r\n+OK\r\n+OK\r\n-ERR unknown command 'NONE', with args beginning with: \r\n"
       "-EXECABORT Transaction discarded because of previous errors.\r\n"},
      {'a', "MULTI\r\nWATCH k\r\nUNWATCH\r\nEXEC\r\n",
       "+OK\r\n-ERR WATCH inside MULTI is not allowed\r\n+QUEUED\r\n*1\r\n+OK\r\n"},
      {'a', "EXEC\r\nWATCH\r\n",
       "-ERR EXEC without MULTI\r\n-ERR wrong number of arguments for 'watch' command\r\n"}}},
    {"what concerns the session is done with the rest, or not at all",
     {{'a', "WATCH k\r\nMULTI\r\nSELECT 2\r\nSET there 1\r\nEXEC\r\nGET there\r\nSELECT 0\r\n",
       "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n$1\r\n1\r\n+OK\r\n"},
      {'a', "WATCH k\r\nSET k 1\r\nMULTI\r\nSELECT 2\r\nEXEC\r\nGET k\r\n",
       "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n" NIL "$1\r\n1\r\n"}}},
    {"conditions that fail",
     {{'b', "MSET k 1 l two\r\n", "+OK\r\n"},
      EXEC_IF("IFEQ k 2", NIL),
      EXEC_IF("IFEQ k 01", NIL),
      EXEC_IF("IFEQ none \"\"", NIL),
      EXEC_IF("IFNE l two", NIL),
      EXEC_IF("NX k", NIL),
      EXEC_IF("XX none", NIL),
      EXEC_IF("IFEQ k 1 XX l IFEQ l 2", NIL),
      {'a', "EXISTS mine\r\n", ":0\r\n"},
      EXEC('a', DONE)}},
    {"conditions that hold, evaluated before the commands",
     {{'b', "MSET k 1 l two nx xx\r\n", "+OK\r\n"},
      EXEC_IF("NX mine", DONE),
      EXEC_IF("ifeq k 1 IfEq l two", DONE),
      EXEC_IF("IFNE k 2 IFNE none 1 XX k NX none", DONE),
      EXEC_IF("XX nx IFEQ nx xx", DONE)}},
    {"only comparisons need a string, and the first failure decides",
     {{'b', "RPUSH list 1\r\n", ":1\r\n"},
      EXEC_IF("IFEQ list 1", WRONG_TYPE),
      EXEC_IF("IFNE list 1 XX none", WRONG_TYPE),
      EXEC_IF("XX none IFEQ list 1", NIL),
      EXEC_IF("NX list", NIL),
      EXEC_IF("XX list NX mine", DONE)}},
    {"malformed conditions discard the transaction",
     {EXEC_IF("k", BAD_ARGUMENTS),
      EXEC_IF("IFEQ k", BAD_ARGUMENTS),
      EXEC_IF("NX k l", BAD_ARGUMENTS),
      EXEC_IF("NX k XX", BAD_ARGUMENTS),
      EXEC_IF("IFDEQ k 0123456789abcdef", BAD_ARGUMENTS),
      {'a', "EXEC NX k\r\nEXISTS mine\r\n", "-ERR EXEC without MULTI\r\n:0\r\n"}}},
    {"conditions with WATCH: both must hold, and either way the watch ends",
     {{'a', "SET k 1\r\nWATCH k\r\n", "+OK\r\n+OK\r\n"},
      EXEC_IF("IFEQ k 1", DONE),
      {'a', "WATCH k other\r\n", "+OK\r\n"},
      EXEC_IF("IFEQ k 2", NIL),
      {'a', "WATCH k\r\nSET k 1\r\nMULTI\r\nEXEC IFEQ k 1\r\n", "+OK\r\n+OK\r\n+OK\r\n" NIL},
      EXEC_IF("IFEQ k 1", DONE)}},
    {"conditions on empty and read-only transactions, behind a pipelined write",
     {{'a', "MULTI\r\nEXEC NX k\r\nMULTI\r\nEXEC XX k\r\n", "+OK\r\n*0\r\n+OK\r\n" NIL},
      {'a', "SET k 1\r\nMULTI\r\nGET k\r\nEXEC IFEQ k 1\r\nMULTI\r\nGET k\r\nEXEC NX k\r\n",
       "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n1\r\n+OK\r\n+QUEUED\r\n" NIL}}},
    {"conditions use the database selected before the transaction",
     {{'a', "SELECT 1\r\nSET k 1\r\nMULTI\r\nSELECT 2\r\nEXEC NX k\r\nEXISTS k\r\n",
       "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n" NIL ":1\r\n"},
      {'a', "MULTI\r\nSELECT 2\r\nEXEC XX k\r\nEXISTS k\r\n", "+OK\r\n+QUEUED\r\n" DONE ":0\r\n"}}},
    {"local commands of a conditional transaction, behind other pipelined transactions",
     {{'a', "MULTI\r\nSET k 1\r\nEXEC\r\nMULTI\r\nSELECT 1\r\nEXEC XX k\r\nEXISTS k\r\n",
       "+OK\r\n+QUEUED\r\n" DONE "+OK\r\n+QUEUED\r\n" DONE ":0\r\n"},
      {'a', "MULTI\r\nEXEC XX k\r\nMULTI\r\nSELECT 0\r\nEXEC NX k\r\nEXISTS k\r\n",
       "+OK\r\n" NIL "+OK\r\n+QUEUED\r\n" DONE ":1\r\n"}}},
    {"HELLO changes only the replies that follow it",
     {{'a', "WATCH k\r\nMULTI\r\nGET k\r\nEXEC\r\nHELLO 3\r\n",
       "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n+OK\r\n"},
      {'a', "MULTI\r\nGET k\r\nEXEC NX k\r\nHELLO 2\r\n", "+OK\r\n+QUEUED\r\n*1\r\n_\r\n+OK\r\n"},
      {'a', "MULTI\r\nGET k\r\nHELLO 3\r\nGET k\r\nEXEC NX k\r\n",
       "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n$-1\r\n+OK\r\n_\r\n"}}},
    {"an expired key is absent for conditions",
     {{'b', "SET k 1 PX 50\r\n", "+OK\r\n"},
      {' ', "51", NULL},
      EXEC_IF("IFEQ k 1", NIL),
      EXEC_IF("NX k", DONE)}},
};

static struct replica_box box;

/* As the server's: the box has only what belongs to the replica. */
static void run_select(struct command_call *call) {
    ((struct session *)call->session)->db = (uint8_t)(call->args[1].data[0] - '0');
    reply_ok(call->reply);
}

static void run_hello(struct command_call *call) {
    ((struct session *)call->session)->protocol = (uint8_t)(call->args[1].data[0] - '0');
    reply_ok(call->reply);
}

static const struct command session_commands[] = {
    {.id = 998,
     .name = "select",
     .run = run_select,
     .arity = 2,
     .place = COMMAND_SESSION,
     .flags = COMMAND_SELECTS},
    {.id = 997, .name = "hello", .run = run_hello, .arity = 2, .place = COMMAND_SESSION},
};
static const struct command_family session_family = {session_commands, COUNT_OF(session_commands)};

static void begin(uint32_t count) {
    replica_box_init(&box, count);
    command_registry_add(box.registry, &session_family);
    replica_box_start(&box);
    for (int i = 0; i < 100; i++) {
        bool is_reached = true;
        for (uint32_t node = 1; node <= count; node++)
            is_reached &= storages_level(replica_storages(box.replicas[node])) == LEVEL_NEWEST;
        if (is_reached) return;
        replica_box_run(&box, SECOND / 100);
    }
    cr_assert(false, "the level was not reached");
}

static void end(void) {
    replica_box_clear(&box);
}

static void run_case(size_t i, uint32_t nodes) {
    begin(nodes);
    struct box_client *a = replica_box_client(&box, 1), *b = replica_box_client(&box, nodes);
    for (const struct step *step = cases[i].steps; step->who != 0; step++) {
        if (step->who == ' ') {
            replica_box_run(&box, strtoull(step->sends, NULL, 10) * 1000);
            continue;
        }
        struct box_client *client = step->who == 'a' ? a : b;
        box_client_send(&box, client, step->sends);
        cr_expect(box_client_expect(&box, client, step->expects), "%s, %u nodes: %s", cases[i].name,
                  nodes, step->sends);
    }
    box_client_close(&box, a);
    box_client_close(&box, b);
    end();
}

Test(watch, on_one_node) {
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        run_case(i, 1);
}

Test(watch, on_three) {
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        run_case(i, 3);
}

static void send(struct box_client *client, const char *text, const char *reply) {
    box_client_send(&box, client, text);
    cr_expect(box_client_expect(&box, client, reply), "%s", text);
}

/* The touch stands in the log when EXEC is parsed elsewhere, and is not applied there. */
Test(watch, a_touch_that_this_node_has_not_applied_yet_counts, .fini = end) {
    begin(3);
    uint32_t leader = replica_box_leader(&box), other = leader % 3 + 1;
    struct box_client *a = replica_box_client(&box, other), *b = replica_box_client(&box, leader);
    send(a, "SET k 1\r\nWATCH k\r\n", "+OK\r\n+OK\r\n");
    for (int round = 0; round < 20; round++) {
        box_client_send(&box, b, "SET k 2\r\n");
        replica_box_run(&box, (uint64_t)round * 50); /* at each stage of its way */
        send(a, "MULTI\r\nSET mine 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n" NIL);
        cr_expect(box_client_expect(&box, b, "+OK\r\n"));
        send(a, "WATCH k\r\n", "+OK\r\n");
    }
    box_client_close(&box, a);
    box_client_close(&box, b);
}

/* More touches than are kept: nobody can tell, on any node, also on one that a snapshot gave them.
 */
Test(watch, the_ring_goes_with_the_snapshot, .fini = end) {
    begin(1);
    struct box_client *client = replica_box_client(&box, 1);
    send(client, "SET k 1\r\nSET l 1\r\n", "+OK\r\n+OK\r\n");
    const struct storages *storages = replica_storages(box.replicas[1]);
    struct watched_key watched = watched_begin(storages, 0, BYTES("k"));
    uint64_t since = storages_touches(storages)->count, before = since - 2;
    cr_expect_not(watched_is_hit(storages, since, &watched));
    cr_expect(watched_is_hit(storages, before, &watched));
    cr_assert(replica_box_snapshot(&box, 1));
    uint64_t digest = replica_full_digest(box.replicas[1]);
    box_client_close(&box, client);
    replica_box_kill(&box, 1);
    replica_box_boot(&box, 1);
    replica_box_run(&box, SECOND);
    storages = replica_storages(box.replicas[1]);
    cr_expect_not(watched_is_hit(storages, since, &watched));
    cr_expect(watched_is_hit(storages, before, &watched));
    cr_expect_neq(digest, 0);
}

Test(watch, what_is_not_kept_any_more_counts_as_touched) {
    struct storages *storages = storages_create(1);
    struct watched_key watched = watched_begin(storages, 0, BYTES("k"));
    struct watch_ring *touches = (struct watch_ring *)storages_touches(storages);
    for (uint64_t i = 0; i < WATCH_RING_KEPT; i++)
        watch_ring_note_change(touches, watch_ring_hash(1, BYTES("k")));
    cr_expect_not(watched_is_hit(storages, 0, &watched));
    watch_ring_note_change(touches, watch_ring_hash(1, BYTES("k")));
    cr_expect(watched_is_hit(storages, 0, &watched));
    cr_expect_not(watched_is_hit(storages, 1, &watched));
    struct buffer saved = {0};
    struct watch_ring loaded = {0};
    watch_ring_save(touches, &saved);
    cr_expect(watch_ring_load(&loaded, buffer_bytes(&saved)));
    cr_expect_eq(watch_ring_digest(&loaded, 0), watch_ring_digest(touches, 0));
    cr_expect_not(watch_ring_load(&loaded, buffer_bytes(&saved)), "twice");
    watch_ring_clear(&loaded);
    for (size_t size = 0; size < 32; size += 5)
        cr_expect_not(watch_ring_load(&loaded, bytes_slice(buffer_bytes(&saved), 0, size)));
    buffer_clear(&saved);
    storages_destroy(storages);
}

/* The snapshot doesn't say what was touched on the way to it. */
Test(watch, a_snapshot_of_another_node_ends_all, .fini = end) {
    replica_box_init(&box, 3);
    box.segment_size = 4096;
    replica_box_start(&box);
    replica_box_run(&box, SECOND);
    uint32_t leader = replica_box_leader(&box), other = leader % 3 + 1;
    struct box_client *client = replica_box_client(&box, other);
    struct box_client *writer = replica_box_client(&box, leader);
    send(client, "WATCH k\r\n", "+OK\r\n");
    box.cut[other] = true;
    for (int i = 0; i < 100; i++) {
        char text[200];
        snprintf(text, sizeof(text), "SET key:%d %0100d\r\n", i, i);
        send(writer, text, "+OK\r\n");
    }
    cr_assert(replica_box_snapshot(&box, leader));
    replica_box_run(&box, SECOND / 20);
    box.cut[other] = false;
    cr_assert(replica_box_settle(&box));
    const struct replica_statistics *statistics = replica_statistics(box.replicas[other]);
    for (int i = 0; i < 200 && statistics->snapshots_installed == 0; i++)
        replica_box_run(&box, SECOND / 100);
    cr_assert_eq(statistics->snapshots_installed, 1);
    send(client, "MULTI\r\nSET mine 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n" NIL);
    send(client, "MULTI\r\nSET mine 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n" DONE);
    box_client_close(&box, client);
    box_client_close(&box, writer);
}

/* A node without a leader can't tell. */
Test(watch, a_watch_that_was_refused_is_lost, .fini = end) {
    begin(3);
    uint32_t leader = replica_box_leader(&box), other = leader % 3 + 1;
    struct box_client *client = replica_box_client(&box, other);
    box.cut[other] = true;
    replica_box_run(&box, SECOND);
    box_client_send(&box, client, "WATCH k\r\n");
    replica_box_run(&box, 6 * SECOND);
    cr_expect(box_client_expect(
        &box, client,
        "-CLUSTERDOWN no leader is known to this node: this attempt was not executed\r\n"));
    box.cut[other] = false;
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, SECOND);
    send(client, "MULTI\r\nSET mine 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n" NIL);
    send(client, "MULTI\r\nSET mine 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n" DONE);
    box_client_close(&box, client);
}

Test(watch, a_refused_transaction_leaves_no_local_commands_behind, .fini = end) {
    begin(3);
    uint32_t node = replica_box_leader(&box) % 3 + 1;
    struct box_client *client = replica_box_client(&box, node);
    send(client, "SET k 1\r\nWATCH k\r\n", "+OK\r\n+OK\r\n");
    box.cut[node] = true;
    replica_box_run(&box, 2 * SECOND);
    box_client_send(&box, client, "MULTI\r\nSELECT 1\r\nEXEC\r\n");
    replica_box_run(&box, 10 * SECOND);
    cr_expect(box_client_expect(&box, client,
                                "+OK\r\n+QUEUED\r\n-CLUSTERDOWN no leader is known to this node: "
                                "this attempt was not executed\r\n"));
    box.cut[node] = false;
    replica_box_run(&box, 5 * SECOND);
    send(client, "WATCH k\r\nMULTI\r\nSELECT 0\r\nEXEC\r\nEXISTS k\r\n",
         "+OK\r\n+OK\r\n+QUEUED\r\n" DONE ":1\r\n");
    box_client_close(&box, client);
}

Test(watch, conditions_are_refused_while_the_log_is_read, .fini = end) {
    begin(1);
    replica_box_kill(&box, 1);
    replica_box_boot(&box, 1);
    struct box_client *client = replica_box_client(&box, 1);
    send(client, "MULTI\r\nEXEC NX k\r\n",
         "+OK\r\n-EXECABORT Transaction discarded because of: LOADING Hamok is loading its log "
         "from the disk\r\n");
    box_client_close(&box, client);
}

#define WITH_WORDS(count) BYTES("\0\0\0\0\0\0\0\0" count "\0\0\0")

Test(watch, a_guard_with_malformed_conditions_is_refused) {
    const struct {
        struct bytes args[4];
        uint32_t count;
        bool is_sound;
    } guards[] = {
        {{WITH_WORDS("\2"), BYTES("nx"), BYTES("")}, 3, true},
        {{WITH_WORDS("\2"), BYTES("\0\0k"), BYTES("nx"), BYTES("k")}, 4, true},
        {{WITH_WORDS("\2"), BYTES("k"), BYTES("nx"), BYTES("k")}, 4, false},
        {{WITH_WORDS("\0"), BYTES("\0\0k")}, 2, false},
        {{WITH_WORDS("\3"), BYTES("nx"), BYTES("k")}, 3, false},
        {{WITH_WORDS("\2"), BYTES("ifeq"), BYTES("k")}, 3, false},
    };
    for (size_t i = 0; i < COUNT_OF(guards); i++)
        cr_expect_eq(guard_is_sound(guards[i].args, guards[i].count), guards[i].is_sound, "%zu", i);
}

/* A transaction on the follower fails in the log, because the leader's came first. */
static void fail_on_follower(struct box_client *first, struct box_client *other) {
    struct box_client *both[] = {first, other};
    for (int i = 0; i < 2; i++) {
        box_client_send(&box, both[i], "WATCH unrelated k\r\n");
        cr_assert(box_client_expect(&box, both[i], "+OK\r\n"));
    }
    for (int i = 0; i < 2; i++)
        box_client_send(&box, both[i], "MULTI\r\nSET k 1\r\nEXEC\r\n");
    cr_assert(box_client_expect(&box, first, "+OK\r\n+QUEUED\r\n" DONE));
    cr_assert(box_client_expect(&box, other, "+OK\r\n+QUEUED\r\n" NIL));
}

Test(watch, a_node_that_keeps_winning_lets_another_go_first_but_not_for_long) {
    uint32_t leader = replica_box_begin(&box, 3);
    struct box_client *first = replica_box_client(&box, leader);
    struct box_client *other = replica_box_client(&box, leader % 3 + 1);
    fail_on_follower(first, other);
    box_client_send(&box, first, "WATCH unrelated k\r\nMULTI\r\nSET k 1\r\nEXEC\r\n");
    for (int i = 0; i < 1000 && first->session->queue.count > 0; i++)
        replica_box_run(&box, 50);

    box_client_send(&box, first, "WATCH unrelated\r\nWATCH k\r\n");
    replica_box_run(&box, 100);
    cr_expect_eq(box.replicas[leader]->watches.count, 1, "only the contended key waits");
    replica_box_run(&box, SECOND / 10);
    cr_expect_eq(box.replicas[leader]->watches.count, 2, "the other client has not tried again");
    box_client_close(&box, first);
    box_client_close(&box, other);
    replica_box_clear(&box);
}
