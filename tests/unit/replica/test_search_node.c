/* Search indexes on the nodes of a cluster: queries that wait, scripts in the log, time, memory and
 * crashes. Indexing counts as so slow that a node indexes about one key in each iteration. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/sha1.h"
#include "src/replica/search/search.h"
#include "src/replica/snapshot/snapshot_internal.h"
#include "src/replica/state/apply_marker.h"
#include "src/replica/state/replica_internal.h"
#include "storages/core/keyspace/work.h"
#include "tests/unit/fixtures/replica_box.h"

#define CREATE "FT.CREATE i PREFIX 1 k: SCHEMA n NUMERIC\r\n"
#define COUNT "FT.SEARCH i * LIMIT 0 0\r\n"
#define LUA_COUNT "redis.call('FT.SEARCH','i','*','LIMIT',0,0)[1]"

enum { NODES = 3, STEPS_MAX = 5000 };

static struct replica_box box;
static struct box_client *clients[NODES + 1]; /* by node */
static uint32_t leader, follower;

static struct apply_marker markers[NODES + 1];
static uint32_t slowdown = 10000;
static bool is_indexing_paused, lacks_memory, omits_graphs, has_graph_files;
static uint64_t clock_us, clock_step_us; /* the clock advances whenever it is read */
static void (*on_marker)(const struct apply_marker *marker);

static uint64_t read_clock(void) {
    return clock_us += clock_step_us;
}

static bool has_room(void *driver, uint64_t bytes) {
    (void)driver;
    (void)bytes;
    return !lacks_memory;
}

static bool awaits_graphs(void *driver) {
    (void)driver;
    return has_graph_files;
}

static void note_marker(void *marker) {
    if (on_marker != NULL) on_marker(marker);
}

static uint32_t progress_notes[2]; /* by keeps_lead */

static void note_progress(void *driver, bool keeps_lead) {
    (void)driver;
    progress_notes[keeps_lead]++;
}

static void configure(struct replica_config *config) {
    config->search = (struct search_config){.has_room = has_room,
                                            .may_grow = has_room,
                                            .note_progress = note_progress,
                                            .slowdown = slowdown,
                                            .ends_iterations = true,
                                            .omits_graphs = omits_graphs,
                                            .awaits_graphs = has_graph_files ? awaits_graphs : NULL,
                                            .crashing_graph = "absent"};
    config->driver = config->apply_marker = &markers[config->raft.id];
    config->marker_running = config->marker_completed = note_marker;
    if (clock_step_us != 0) config->apply_clock_us = read_clock;
}

/* One event-loop iteration on every node. */
static void step(uint64_t us) {
    box.now_us += us;
    replica_box_run(&box, 0);
    for (uint32_t node = 1; node <= NODES && !is_indexing_paused; node++)
        if (box.replicas[node] != NULL) replica_search_end_iteration(box.replicas[node]);
}

static void run_ms(uint32_t ms) {
    while (ms-- > 0)
        step(1000);
}

static bool has_reply(const struct box_client *client, const char *text) {
    return client->replies.size > 0 &&
           memmem(client->replies.data, client->replies.size, text, strlen(text)) != NULL;
}

/* The replies so far are to contain this text. */
static void await(struct box_client *client, const char *text) {
    for (int i = 0; i < STEPS_MAX && !has_reply(client, text); i++)
        step(1000);
    cr_assert(has_reply(client, text), "expected %s\ngot %.*s", text, (int)client->replies.size,
              client->replies.data);
    client->replies.size = 0;
}

static void ask(struct box_client *client, const char *request, const char *reply) {
    box_client_send(&box, client, request);
    await(client, reply);
}

static void add_keys(uint32_t first, uint32_t count) {
    char line[160];
    snprintf(line, sizeof(line),
             "EVAL \"for n = %u, %u do redis.call('HSET', 'k:' .. n, 'n', n) end return 7\" 0\r\n",
             first, first + count - 1);
    ask(clients[leader], line, ":7\r\n");
}

static void run_nothing(struct command_call *call) {
    (void)call;
}

static void begin(uint32_t keys) {
    /* Scripts have a TIME of their own, but need its row. */
    static const struct command time = {
        .id = 990, .name = "time", .run = run_nothing, .arity = 1, .place = COMMAND_LOCAL};
    static const struct command_family family = {&time, 1};
    replica_box_init(&box, NODES);
    command_registry_add(box.registry, &family);
    box.configure = configure;
    box.segment_size = 4096;
    leader = replica_box_start(&box);
    follower = leader % NODES + 1;
    for (uint32_t node = 1; node <= NODES; node++)
        clients[node] = replica_box_client(&box, node);
    run_ms(500);
    ask(clients[leader], "RAFT SET enabled-modules 7\r\n", "+OK");
    add_keys(0, keys);
}

static void begin_with_backlog(uint32_t keys) {
    begin(keys);
    is_indexing_paused = true;
    ask(clients[leader], CREATE, "+OK");
    run_ms(100);
}

static void restart(uint32_t node) {
    box_client_close(&box, clients[node]);
    replica_box_kill(&box, node);
    replica_box_boot(&box, node);
    clients[node] = replica_box_client(&box, node);
    for (int i = 0; i < STEPS_MAX && !replica_serves(box.replicas[node]); i++)
        step(1000);
}

static void end(void) {
    is_indexing_paused = false;
    run_ms(100);
    for (uint32_t node = 1; node <= NODES; node++) {
        cr_expect_eq(replica_digest(box.replicas[node]), replica_digest(box.replicas[leader]));
        cr_expect_eq(replica_full_digest(box.replicas[node]),
                     replica_full_digest(box.replicas[leader]));
        indexes_check(replica_storages(box.replicas[node]));
        box_client_close(&box, clients[node]);
    }
    replica_box_clear(&box);
}

static void expect_waiting(const struct box_client *client) {
    run_ms(100);
    cr_expect(session_awaits_index(client->session));
    cr_expect_not(has_reply(client, "*"));
}

/* --- waiting ---------------------------------------------------------------------------------- */

Test(search_node, a_query_waits_while_other_clients_are_served) {
    begin_with_backlog(50);
    for (uint32_t node = 1; node <= NODES; node++) {
        box_client_send(&box, clients[node], COUNT "SET after 1\r\n");
        expect_waiting(clients[node]);
        struct box_client *other = replica_box_client(&box, node);
        ask(other, "EXISTS after k:1\r\n", ":1\r\n");
        box_client_close(&box, other);
        cr_expect_eq(replica_search_status(box.replicas[node]).waiting_clients, 1);
    }
    is_indexing_paused = false;
    for (uint32_t node = 1; node <= NODES; node++)
        await(clients[node], "*1\r\n:50\r\n+OK\r\n");
    end();
}

Test(search_node, after_alter_only_queries_on_the_new_fields_wait) {
    static const char *const waiting[] = {"FT.SEARCH i @m:[-inf,+inf] LIMIT 0 0\r\n",
                                          "FT.SEARCH i * SORTBY m LIMIT 0 1 NOCONTENT\r\n",
                                          "FT.SEARCH i -word LIMIT 0 0\r\n",
                                          "FT.SEARCH i -@g:{x} LIMIT 0 0\r\n",
                                          "FT.AGGREGATE i @m:[0,0] GROUPBY 0 REDUCE COUNT 0\r\n",
                                          "FT.TAGVALS i g\r\n"};
    static const char *const replies[] = {":300\r\n", ":300\r\n$5\r\nk:299", ":300\r\n",
                                          ":0\r\n",   "$1\r\n1\r\n",         "*1\r\n$1\r\nx\r\n"};
    slowdown = 100;
    begin(1);
    ask(clients[leader],
        "EVAL \"for n = 0, 299 do redis.call('HSET', 'k:' .. n, 'n', n, 'm', 299 - n, 'g', 'x') "
        "end return 7\" 0\r\n" CREATE COUNT,
        ":300\r\n");
    is_indexing_paused = true;
    ask(clients[leader], "FT.ALTER i SCHEMA ADD m NUMERIC t TEXT g TAG\r\n", "+OK");
    struct box_client *waiters[COUNT_OF(waiting)];
    for (size_t i = 0; i < COUNT_OF(waiting); i++)
        box_client_send(&box, waiters[i] = replica_box_client(&box, leader), waiting[i]);
    ask(clients[leader], "HSET k:7 n 1000\r\nFT.SEARCH i @n:[1000,1000] RETURN 1 m\r\n",
        "k:7\r\n*2\r\n$1\r\nm\r\n$3\r\n292\r\n");
    ask(clients[leader], "FT.INFO i\r\n", "+indexing\r\n:1\r\n+percent_indexed\r\n$1\r\n0\r\n");
    is_indexing_paused = false;
    run_ms(20);
    ask(clients[leader], "FT.INFO i\r\n", "+indexing\r\n:1\r\n+percent_indexed\r\n$1");
    ask(clients[leader], "HSET k:8 n 1000\r\nFT.SEARCH i @n:[1000,1000] LIMIT 0 0\r\n", ":2\r\n");
    for (size_t i = 0; i < COUNT_OF(waiting); i++)
        cr_expect_eq(waiters[i]->replies.size, 0, "%s", waiting[i]);
    for (size_t i = 0; i < COUNT_OF(waiting); i++) {
        await(waiters[i], replies[i]);
        box_client_close(&box, waiters[i]);
    }
    ask(clients[leader], "FT.INFO i\r\n", "+indexing\r\n:0\r\n+percent_indexed\r\n$1\r\n1\r\n");
    end();
}

Test(search_node, after_alter_all_queries_wait_if_the_filter_names_a_new_field) {
    slowdown = 100;
    begin(1);
    ask(clients[leader],
        "EVAL \"for n = 0, 299 do redis.call('HSET', 'k:' .. n, 'n', n, 'm', n) end return 7\" "
        "0\r\n"
        "FT.CREATE i FILTER @alias>=100||@n<10 SCHEMA n NUMERIC\r\n" COUNT,
        ":10\r\n");
    ask(clients[leader], "FT.ALTER i SCHEMA ADD m AS alias NUMERIC\r\n" COUNT, ":210\r\n");
    end();
}

Test(search_node, a_wait_may_outlast_the_time_limit_of_reads) {
    begin_with_backlog(400);
    box_client_send(&box, clients[follower], COUNT "EXISTS k:1\r\n");
    is_indexing_paused = false;
    for (uint64_t waited_us = 0; waited_us < 6000 * 1000; waited_us += 40 * 1000)
        step(40 * 1000);
    cr_expect_eq(clients[follower]->replies.size, 0);
    await(clients[follower], "*1\r\n:400\r\n:1\r\n");
    end();
}

Test(search_node, a_wait_outlasts_a_stall_of_the_node) {
    begin_with_backlog(50);
    for (uint32_t node = 1; node <= NODES; node++) {
        box_client_send(&box, clients[node], COUNT);
        expect_waiting(clients[node]);
    }
    step(6000 * 1000);
    is_indexing_paused = false;
    for (uint32_t node = 1; node <= NODES; node++)
        await(clients[node], "*1\r\n:50\r\n");
    run_ms(3000); /* for an election */
    end();
}

Test(search_node, a_backlog_may_appear_after_the_admission) {
    static const char *const requests[] = {COUNT "DEL k:1\r\n",
                                           "MULTI\r\n" COUNT "EXEC\r\nDEL k:2\r\n"};
    begin(50);
    run_ms(100);
    is_indexing_paused = box.starved[follower] = true;
    ask(clients[leader], CREATE, "+OK");
    struct box_client *waiting[COUNT_OF(requests)];
    for (size_t i = 0; i < COUNT_OF(requests); i++)
        box_client_send(&box, waiting[i] = replica_box_client(&box, follower), requests[i]);
    run_ms(20);
    box.starved[follower] = false;
    run_ms(1000);
    for (size_t i = 0; i < COUNT_OF(requests); i++)
        expect_waiting(waiting[i]);
    is_indexing_paused = false;
    await(waiting[0], "*1\r\n:50\r\n:1\r\n");
    await(waiting[1], "\r\n:1\r\n");
    for (size_t i = 0; i < COUNT_OF(requests); i++)
        box_client_close(&box, waiting[i]);
    end();
}

Test(search_node, a_query_behind_its_own_create_waits) {
    begin(50);
    is_indexing_paused = true;
    box_client_send(&box, clients[leader], CREATE COUNT);
    expect_waiting(clients[leader]);
    is_indexing_paused = false;
    await(clients[leader], "+OK\r\n*1\r\n:50\r\n");
    end();
}

Test(search_node, transactions_and_scripts_wait_before_they_are_proposed) {
    static const char *const requests[] = {
        "MULTI\r\nSET a 1\r\n" COUNT "EXEC\r\n",
        "EVAL_RO \"return {" LUA_COUNT "}\" 0\r\n",
        ("MULTI\r\nEVAL_RO \"return redis.call(ARGV[1],'i','*','LIMIT',0,0)\" 0 "
         "ft.search\r\nEXEC\r\n"),
    };
    begin_with_backlog(50);
    uint64_t applied = replica_applied_index(box.replicas[leader]);
    for (uint32_t node = 1; node <= NODES; node++) {
        box_client_send(&box, clients[node], requests[node - 1]);
        expect_waiting(clients[node]);
    }
    cr_expect_eq(replica_applied_index(box.replicas[leader]), applied);
    is_indexing_paused = false;
    for (uint32_t node = 1; node <= NODES; node++) {
        await(clients[node], "*1\r\n:50\r\n");
        cr_expect_eq(replica_search_statistics(box.replicas[node])->waits, 1);
    }
    end();
}

Test(search_node, a_script_that_runs_as_a_read_waits_only_if_it_queries) {
    begin(50);
    const char *script =
        "EVAL_RO \"return {ARGV[1] and redis.call('F'..'T.SEARCH','i','*')[1]}\" 0";
    char line[160];
    snprintf(line, sizeof(line), "%s\r\n", script);
    ask(clients[leader], line, "*0\r\n");
    is_indexing_paused = true;
    ask(clients[leader], CREATE, "+OK");
    ask(clients[leader], line, "*0\r\n");
    snprintf(line, sizeof(line), "%s yes\r\n", script);
    box_client_send(&box, clients[leader], line);
    expect_waiting(clients[leader]);
    is_indexing_paused = false;
    await(clients[leader], "*1\r\n:50\r\n");
    end();
}

Test(search_node, a_wait_ends_with_the_index_or_the_client) {
    begin_with_backlog(400);
    struct box_client *leaving = replica_box_client(&box, follower);
    box_client_send(&box, leaving, COUNT);
    box_client_send(&box, clients[follower], COUNT);
    expect_waiting(leaving);
    box_client_close(&box, leaving);
    is_indexing_paused = false;
    ask(clients[leader], "FT.DROPINDEX i\r\n", "+OK");
    await(clients[follower], "-i: no such index");
    cr_expect_not(session_awaits_index(clients[follower]->session));
    end();
}

Test(search_node, stored_scripts_and_functions_wait_before_they_are_proposed) {
    begin_with_backlog(50);
    ask(clients[leader],
        "FUNCTION LOAD \"#!lua name=lib\\nredis.register_function{function_name='count',"
        "flags={'no-writes'},callback=function() return " LUA_COUNT " end}\"\r\n",
        "lib\r\n");
    static const char script[] = "return " LUA_COUNT;
    char sha[SHA1_TEXT_SIZE], by_sha[100];
    sha1_text(bytes_of_text(script), sha);
    ask(clients[leader], "SCRIPT LOAD \"return " LUA_COUNT "\"\r\n", "$40");
    snprintf(by_sha, sizeof(by_sha), "MULTI\r\nEVALSHA_RO %.40s 0\r\nEXEC\r\n", sha);
    const char *const requests[] = {
        by_sha,
        "MULTI\r\nFCALL_RO count 0\r\nEXEC\r\n",
        "MULTI\r\nEVAL \"#!lua flags=no-writes\\nreturn " LUA_COUNT "\" 0\r\nEXEC\r\n",
    };
    run_ms(200);
    for (uint32_t node = 1; node <= NODES; node++) {
        box_client_send(&box, clients[node], requests[node - 1]);
        expect_waiting(clients[node]);
    }
    is_indexing_paused = false;
    for (uint32_t node = 1; node <= NODES; node++)
        await(clients[node], "*1\r\n:50\r\n");
    end();
}

Test(search_node, many_queries_wait_at_once) {
    struct box_client *many[40];
    begin_with_backlog(50);
    for (size_t i = 0; i < COUNT_OF(many); i++) {
        many[i] = replica_box_client(&box, follower);
        box_client_send(&box, many[i], COUNT);
    }
    run_ms(100);
    cr_expect_eq(replica_search_status(box.replicas[follower]).waiting_clients, COUNT_OF(many));
    is_indexing_paused = false;
    for (size_t i = 0; i < COUNT_OF(many); i++) {
        await(many[i], "*1\r\n:50\r\n");
        box_client_close(&box, many[i]);
    }
    end();
}

Test(search_node, a_node_goes_idle_after_a_wait) {
    begin_with_backlog(50);
    box_client_send(&box, clients[leader], COUNT);
    run_ms(100);
    cr_assert_eq(box.replicas[leader]->readers.count, 1);
    is_indexing_paused = false;
    await(clients[leader], "*1\r\n:50\r\n");
    cr_expect_eq(box.replicas[leader]->readers.count, 0);
    end();
}

Test(search_node, a_query_waits_with_an_error_queued_behind_it) {
    begin_with_backlog(50);
    box_client_send(&box, clients[follower], COUNT "GET\r\n");
    expect_waiting(clients[follower]);
    is_indexing_paused = false;
    await(clients[follower], "*1\r\n:50\r\n-ERR wrong number of arguments");
    end();
}

Test(search_node, a_node_can_stop_while_a_query_waits) {
    begin_with_backlog(50);
    box_client_send(&box, clients[follower], COUNT);
    expect_waiting(clients[follower]);
    restart(follower);
    is_indexing_paused = false;
    ask(clients[follower], COUNT, ":50\r\n");
    end();
}

Test(search_node, a_wait_ends_although_writes_outpace_the_slices) {
    begin_with_backlog(50);
    box_client_send(&box, clients[follower], COUNT);
    expect_waiting(clients[follower]);
    is_indexing_paused = false;
    for (uint32_t keys = 50; !has_reply(clients[follower], "*1"); keys += 20) {
        cr_assert_lt(keys, 1000);
        add_keys(keys, 20);
    }
    end();
}

Test(search_node, an_awaited_scan_ends_although_writes_outpace_the_slices) {
    begin_with_backlog(50);
    struct replica *replica = box.replicas[leader];
    for (uint32_t key = 50; !replica_search_is_current(replica); key++) {
        cr_assert_lt(key, 1000);
        char line[80];
        snprintf(line, sizeof(line), "HSET k:%u n 1\r\nHSET k:-%u n 1\r\n", key, key);
        if (clients[leader]->session->queue.count == 0)
            box_client_send(&box, clients[leader], line);
        step(1000);
        replica_search_await(replica);
        replica_search_end_iteration(replica);
    }
    end();
}

/* The follower's client waits, and its node pauses the apply. */
static void begin_with_burst(void) {
    begin_with_backlog(50);
    box_client_send(&box, clients[follower], COUNT);
    expect_waiting(clients[follower]);
    is_indexing_paused = false;
    run_ms(3);
    add_keys(50, 280); /* With tiny limits, more marks would give way to a scan. */
    for (int i = 0; !replica_search_holds_apply(box.replicas[follower]); i++) {
        cr_assert_lt(i, STEPS_MAX);
        step(1000);
    }
}

Test(search_node, a_paused_apply_slows_down_a_pipeline) {
    begin_with_burst();
    char line[1000];
    snprintf(line, sizeof(line), "SET a %0900d\r\n", 0);
    struct box_client *other = replica_box_client(&box, follower);
    for (int i = 0; i < 200; i++)
        box_client_send(&box, other, line);
    cr_expect_lt(other->session->queue.count, 200);
    ask(other, "STRLEN a\r\n", ":900\r\n");
    box_client_close(&box, other);
    end();
}

Test(search_node, a_burst_of_writes_does_not_pause_the_apply_for_long) {
    begin_with_burst();
    struct box_client *other = replica_box_client(&box, follower);
    box_client_send(&box, other, "SET a 1\r\n");
    for (uint64_t waited_us = 0; waited_us < 2500 * 1000; waited_us += 40 * 1000)
        step(40 * 1000);
    cr_expect(has_reply(other, "+OK"));
    box_client_close(&box, other);
    await(clients[follower], "*1\r\n:330\r\n");
    end();
}

/* --- consistency ------------------------------------------------------------------------------ */

Test(search_node, a_query_runs_although_keys_expire_all_the_time) {
    slowdown = 0;
    begin(1000);
    ask(clients[leader], CREATE COUNT, ":1000\r\n");
    ask(clients[leader],
        "EVAL \"for n = 0, 999 do redis.call('PEXPIRE', 'k:' .. n, 1 + n) end return 7\" 0\r\n",
        ":7");
    uint64_t began_us = box.now_us;
    for (uint32_t node = 1; node <= NODES; node++) {
        run_ms(20);
        long due = (long)((box.now_us - began_us) / 1000);
        box_client_send(&box, clients[node], COUNT);
        for (int i = 0; i < 200 && !has_reply(clients[node], "*1"); i++)
            step(1000);
        cr_assert(has_reply(clients[node], "*1\r\n:"));
        buffer_append_byte(&clients[node]->replies, '\0');
        cr_expect_leq(strtol(clients[node]->replies.data + 5, NULL, 10), 1000 - due);
    }
    end();
}

#define OPEN_CURSOR "'FT.AGGREGATE','i','*','SORTBY',1,'@n','WITHCURSOR','COUNT',1"

/* Returns the id of a cursor whose next row has n = 1. */
static long long open_cursor(struct box_client *client) {
    box_client_send(&box, client,
                    "EVAL_RO \"return {redis.call(" OPEN_CURSOR ")[2], 'end'}\" 0\r\n");
    for (int i = 0; i < STEPS_MAX && !has_reply(client, "end"); i++)
        step(1000);
    cr_assert(has_reply(client, "*2\r\n:"));
    long long id = strtoll(client->replies.data + strlen("*2\r\n:"), NULL, 10);
    client->replies.size = 0;
    return id;
}

Test(search_node, a_deferred_script_neither_consumes_nor_leaves_a_cursor) {
    begin(50);
    struct box_client *client = clients[follower];
    ask(client, CREATE COUNT, ":50\r\n");
    long long id = open_cursor(client);
    const char *script = "EVAL_RO \"local page = redis.call('FT.CURSOR','READ','i',ARGV[1]) "
                         "redis.call(" OPEN_CURSOR ") redis.call('FT.SEARCH',ARGV[2],'*') "
                         "return 'n=' .. page[1][2][2]\" 0";
    char line[400];
    snprintf(line, sizeof(line), "%s %lld i\r\n", script, id);
    ask(client, line, "n=1");

    is_indexing_paused = true;
    ask(clients[leader], "FT.CREATE late SCHEMA n NUMERIC\r\n", "+OK");
    snprintf(line, sizeof(line), "%s %lld late\r\n", script, id);
    box_client_send(&box, client, line);
    expect_waiting(client);
    cr_expect_eq(replica_search_status(box.replicas[follower]).cursors, 2);
    is_indexing_paused = false;
    await(client, "n=2");
    cr_expect_eq(replica_search_status(box.replicas[follower]).cursors, 3);
    cr_expect_eq(replica_search_status(box.replicas[leader]).cursors, 0);
    end();
}

Test(search_node, a_cursor_advances_once_in_a_transaction_and_counts_as_client_memory) {
    begin(50);
    struct box_client *client = clients[follower];
    struct replica *replica = box.replicas[follower];
    ask(client, CREATE COUNT, ":50\r\n");
    uint64_t before = replica_clients_memory(replica);
    char line[100];
    snprintf(line, sizeof(line), "MULTI\r\nFT.CURSOR READ i %lld\r\nINCR a\r\nEXEC\r\n",
             open_cursor(client));
    ask(client, line, "$1\r\n1\r\n");
    ask(clients[leader], line, "-Cursor not found");
    run_ms(200);
    ask(client, line, "$1\r\n2\r\n");
    cr_expect_gt(replica_cursors_memory(replica), 0);
    cr_expect_geq(replica_clients_memory(replica), before + replica_cursors_memory(replica));

    box_client_close(&box, client);
    replica_set_client_memory_limit(replica, (struct client_memory_limit){.total_bytes = 64});
    cr_expect_eq(replica_search_status(replica).cursors, 0);
    replica_set_client_memory_limit(replica, (struct client_memory_limit){0});
    clients[follower] = replica_box_client(&box, follower);
    ask(clients[follower], line, "-Cursor not found");
    end();
}

Test(search_node, a_query_that_waits_for_a_tick_leaves_one_cursor) {
    slowdown = 0;
    begin(100);
    ask(clients[leader], CREATE COUNT, ":100\r\n");
    ask(clients[leader],
        "EVAL \"for n = 10, 99 do redis.call('PEXPIRE', 'k:' .. n, n) end return 7\" 0\r\n", ":7");
    const struct search_statistics *statistics = replica_search_statistics(box.replicas[leader]);
    uint64_t queries = statistics->queries;
    for (int i = 0; i < 10; i++) {
        box.now_us += 5000;
        ask(clients[leader], "FT.AGGREGATE i * WITHCURSOR COUNT 1 MAXIDLE 1000\r\n", "*0\r\n:");
    }
    cr_expect_gt(statistics->queries, queries + 10, "some have run again");
    cr_expect_eq(replica_search_status(box.replicas[leader]).cursors, 10);

    /* No command is needed to free them. */
    run_ms(10);
    cr_expect_leq(replica_search_deadline_us(box.replicas[leader]), box.now_us + 1000000);
    run_ms(1010);
    cr_expect_eq(replica_search_deadline_us(box.replicas[leader]), UINT64_MAX);
    end();
}

Test(search_node, an_installed_snapshot_replaces_the_contents) {
    begin(20);
    ask(clients[follower], CREATE COUNT, ":20\r\n");
    box.cut[follower] = true;
    ask(clients[leader], "DEL k:1 k:2 k:3\r\n", ":3");
    for (uint32_t i = 0; i < 100; i++)
        add_keys(100 + i, 1);
    is_indexing_paused = true;
    cr_assert(replica_box_snapshot(&box, leader));
    is_indexing_paused = box.cut[follower] = false;
    for (int i = 0; replica_statistics(box.replicas[follower])->snapshots_installed == 0; i++) {
        cr_assert_lt(i, STEPS_MAX);
        step(1000);
    }
    ask(clients[follower], COUNT, ":117\r\n");
    end();
}

/* As after a received snapshot that could not be loaded. No leader can send another one. */
Test(search_node, a_node_with_indexes_reloads_its_own_files) {
    begin(20);
    struct replica *replica = box.replicas[follower];
    ask(clients[follower], CREATE COUNT, ":20\r\n");
    cr_assert(replica_box_snapshot(&box, follower));
    ask(clients[follower], "FT.CREATE j SCHEMA n TAG\r\nFT.ALIASADD a j\r\nDEL k:1\r\n", ":1\r\n");
    box.cut[follower] = true;
    replica_unload(replica);
    run_ms(100);
    cr_assert_not(replica_is_unloaded(replica), "%s", replica->reload->problem);
    cr_expect_eq(replica_statistics(replica)->reloads, 1);
    box.cut[follower] = false;
    run_ms(1000);
    ask(clients[follower], COUNT, ":19\r\n");
    ask(clients[follower], "FT.SEARCH a * LIMIT 0 0\r\n", ":19\r\n");
    end();
}

Test(search_node, other_databases_have_no_index) {
    begin(1);
    ask(clients[leader], CREATE, "+OK");
    clients[leader]->session->db = 1;
    ask(clients[leader], COUNT, "-ERR search indexes exist only in database 0");
    end();
}

/* --- scripts ---------------------------------------------------------------------------------- */

Test(search_node, a_script_either_queries_or_writes) {
    begin(3);
    ask(clients[leader], CREATE, "+OK");
    /* The first runs are in the log, and the later ones are tried as reads. */
    for (int i = 0; i < 12; i++) {
        struct box_client *client = clients[i % 2 == 0 ? leader : follower];
        ask(client, "EVAL \"return " LUA_COUNT "\" 0\r\n", ":3\r\n");
        ask(client, "EVAL \"redis.call('TIME') return " LUA_COUNT "\" 0\r\n", ":3\r\n");
        ask(client, "EVAL \"redis.call('SET', 'a', " LUA_COUNT ")\" 0\r\n", "cannot both write");
        ask(client, "EVAL \"redis.call('PUBLISH', 'a', " LUA_COUNT ")\" 0\r\n", "cannot both");
        ask(client, "EVAL \"redis.call('INCR', 'b') return " LUA_COUNT "\" 0\r\n", "cannot both");
    }
    ask(clients[follower], "MGET a b\r\n", "*2\r\n$-1\r\n$2\r\n12\r\n");
    end();
}

Test(search_node, a_script_can_read_the_nan_in_a_reply) {
    begin(3);
    ask(clients[leader], CREATE, "+OK");
    ask(clients[leader],
        "EVAL_RO \"redis.setresp(3) for _, v in pairs(redis.call('FT.INFO','i').map) do "
        "if type(v) == 'table' and v.double ~= v.double then return 7 end end\" 0\r\n",
        ":7");
    end();
}

Test(search_node, a_read_only_script_in_the_log_leaves_no_trace_of_its_queries) {
    begin(3);
    ask(clients[leader], CREATE, "+OK");
    run_ms(100);
    uint64_t work[NODES + 1];
    for (uint32_t node = 1; node <= NODES; node++)
        work[node] = work_done(replica_storages(box.replicas[node]));
    ask(clients[follower],
        "MULTI\r\nDEL k:0\r\n" COUNT "EVAL_RO \"local n = " LUA_COUNT
        " redis.call('TIME') return n\" 0\r\nEVAL \"return redis.call('TIME')[1] and 9\" 0\r\n"
        "EXEC\r\n",
        "*4\r\n:1\r\n*1\r\n:2\r\n:2\r\n:9\r\n");
    run_ms(100);
    for (uint32_t node = 1; node <= NODES; node++)
        cr_expect_eq(work_done(replica_storages(box.replicas[node])) - work[node],
                     work_done(replica_storages(box.replicas[leader])) - work[leader]);
    ask(clients[follower],
        "DEL k:1\r\nEVAL_RO \"return " LUA_COUNT "\" 0\r\nEVAL_RO \"return " LUA_COUNT "\" 0\r\n"
        "EVAL \"#!lua flags=no-writes\\nreturn " LUA_COUNT "\" 0\r\n",
        ":1\r\n:1\r\n:1\r\n:1\r\n");
    ask(clients[follower],
        "FUNCTION LOAD \"#!lua name=l\\nredis.register_function{function_name='f',"
        "flags={'no-writes'},callback=function() return " LUA_COUNT " end}\"\r\n"
        "FCALL f 0\r\nFCALL_RO f 0\r\n",
        "l\r\n:1\r\n:1\r\n");
    restart(follower); /* The replay has no client. */
    end();
}

/* --- time ------------------------------------------------------------------------------------- */

Test(search_node, queries_yield_or_share_a_limit) {
    clock_step_us = 1;
    begin(3);
    ask(clients[leader], CREATE COUNT, ":3\r\n");
    clock_step_us = 50 * 1000;
    box.replicas[leader]->config.read_mode = REPLICA_READ_LEASE; /* They run when they arrive. */
    box_client_send(&box, clients[leader], COUNT COUNT);
    cr_expect_eq(clients[leader]->session->output.size, strlen("*1\r\n:3\r\n"));
    await(clients[leader], "*1\r\n:3\r\n*1\r\n:3\r\n");

    ask(clients[leader], "EVAL_RO \"while true do local n = " LUA_COUNT " end\" 0\r\n",
        "share one limit");
    cr_expect_eq(replica_search_statistics(box.replicas[leader])->timeouts, 1);
    ask(clients[leader], COUNT, ":3\r\n");
    clock_step_us = 1;
    end();
}

/* A node that loses the CPU runs out of time for the rest of the backlog, and defers again. */
Test(search_node, a_query_that_is_deferred_again_counts_as_one_wait) {
    slowdown = 0;
    clock_step_us = 1;
    begin_with_backlog(2000);
    clock_step_us = 30 * 1000;
    is_indexing_paused = false;
    ask(clients[leader], COUNT, ":2000\r\n");
    const struct search_statistics *statistics = replica_search_statistics(box.replicas[leader]);
    cr_expect_eq(statistics->waits, 1);
    ask(clients[leader], "FT.DROPINDEX i\r\n" CREATE COUNT, ":2000\r\n");
    cr_expect_eq(statistics->waits, 2, "the next query counts too");
    clock_step_us = 1;
    end();
}

static void begin_with_slow_queries(void) {
    clock_step_us = 1;
    begin(3);
    ask(clients[leader], CREATE COUNT, ":3\r\n");
    run_ms(100);
    clock_step_us = 300 * 1000;
}

Test(search_node, other_commands_get_several_iterations_after_a_slow_query) {
    static const char *const requests[] = {COUNT, "MULTI\r\nDEL a\r\n" COUNT "EXEC\r\n"};
    begin_with_slow_queries();
    for (size_t i = 0; i < COUNT_OF(requests); i++) {
        ask(clients[leader], COUNT, ":3\r\n");
        box_client_send(&box, clients[leader], requests[i]);
        ask(clients[follower], "SET a 1\r\n", "+OK");
        run_ms(20);
        cr_expect_not(has_reply(clients[leader], ":3"), "%s", requests[i]);
        await(clients[leader], ":3\r\n");
    }
    clock_step_us = 1;
    end();
}

Test(search_node, new_slow_queries_do_not_starve_a_deferred_one) {
    begin_with_slow_queries();
    struct box_client *other = replica_box_client(&box, leader);
    box_client_send(&box, clients[leader], COUNT);
    box_client_send(&box, other, COUNT);
    for (int i = 0; i < 500 && !has_reply(other, ":3"); i++) {
        step(1000);
        box_client_send(&box, clients[leader], COUNT);
    }
    cr_expect(has_reply(other, ":3"));
    box_client_close(&box, other);
    clock_step_us = 1;
    end();
}

Test(search_node, other_commands_get_several_iterations_after_a_slow_slice) {
    clock_step_us = 1;
    begin_with_backlog(5);
    clock_step_us = 300 * 1000;
    is_indexing_paused = false;
    step(1000);
    uint64_t indexing_us = replica_search_statistics(box.replicas[leader])->indexing_us;
    cr_expect_gt(indexing_us, 0);
    ask(clients[follower], "SET a 1\r\n", "+OK");
    cr_expect_eq(replica_search_statistics(box.replicas[leader])->indexing_us, indexing_us);
    ask(clients[leader], COUNT, ":5\r\n");
    clock_step_us = 1;
    end();
}

/* --- the module's switch ---------------------------------------------------------------------- */

#define SEARCH_OFF "RAFT SET enabled-modules 3\r\n"
#define SEARCH_ON "RAFT SET enabled-modules 7\r\n"
#define UNKNOWN "-ERR unknown command 'ft."

Test(search_node, commands_are_unknown_exactly_while_the_module_is_off) {
    begin(1);
    ask(clients[leader], SEARCH_OFF, "+OK");
    for (uint32_t node = 1; node <= NODES; node++) {
        ask(clients[node], CREATE, UNKNOWN);
        ask(clients[node], COUNT, UNKNOWN);
        ask(clients[node], "FT.SEARCH\r\n", UNKNOWN);
    }
    ask(clients[leader], SEARCH_ON, "+OK");
    ask(clients[follower], CREATE COUNT, "+OK\r\n*1\r\n:1\r\n");
    ask(clients[follower], "FT.SEARCH\r\n", "-ERR wrong number of arguments");
    ask(clients[follower], "FT.SPELLCHECK i a\r\n", "Hamok does not support dictionaries");
    end();
}

Test(search_node, the_module_is_checked_again_where_a_command_runs) {
    begin(1);
    ask(clients[follower], SEARCH_OFF CREATE, "+OK\r\n" UNKNOWN);
    ask(clients[follower], SEARCH_ON CREATE, "+OK\r\n+OK\r\n");
    ask(clients[follower], SEARCH_OFF COUNT, "+OK\r\n" UNKNOWN);
    end();
}

Test(search_node, a_partitioned_node_does_not_call_a_command_unknown) {
    begin(1);
    ask(clients[leader], SEARCH_OFF, "+OK");
    run_ms(200);
    box.cut[follower] = true;
    ask(clients[leader], SEARCH_ON CREATE, "+OK\r\n+OK");
    box_client_send(&box, clients[follower], COUNT);
    for (int i = 0; i < 200 && clients[follower]->replies.size == 0; i++)
        step(100 * 1000);
    await(clients[follower], "-CLUSTERDOWN");
    box.cut[follower] = false;
    run_ms(3000);
    ask(clients[follower], COUNT, ":1\r\n");
    end();
}

Test(search_node, a_denied_command_is_unknown_while_the_module_is_off) {
    begin(1);
    ask(clients[leader], "RAFT USER default allchannels -@search\r\n", "+OK");
    ask(clients[follower], CREATE, "-NOPERM");
    ask(clients[leader], SEARCH_OFF, "+OK");
    ask(clients[follower], CREATE, UNKNOWN);
    end();
}

/* --- memory and crashes ----------------------------------------------------------------------- */

Test(search_node, an_index_that_does_not_fit_is_built_later) {
    begin(20);
    lacks_memory = true;
    ask(clients[follower], CREATE COUNT, "-OOM the index 'i'");
    ask(clients[follower], "FT.INFO i\r\n", "index_name");
    cr_expect_eq(replica_search_status(box.replicas[follower]).out_of_memory, 1);
    lacks_memory = false;
    ask(clients[follower], COUNT, ":20\r\n");
    end();
}

Test(search_node, an_index_that_outgrows_the_memory_is_built_again) {
    begin(1);
    ask(clients[follower], CREATE COUNT, ":1\r\n");
    lacks_memory = true;
    for (uint32_t first = 1; first < 2000; first += 100) {
        add_keys(first, 100);
        run_ms(100);
    }
    ask(clients[follower], COUNT, "-OOM the index 'i'");
    lacks_memory = false;
    ask(clients[follower], COUNT, ":2001\r\n");
    end();
}

static struct apply_marker marker_while_indexing;

static void keep_marker(const struct apply_marker *marker) {
    if (marker == &markers[follower] && marker->running != 0 &&
        marker->index == APPLY_MARKER_INDEXING)
        marker_while_indexing = *marker;
}

/* The follower's process ends while it indexes for a query in a transaction. */
static void crash_in_transaction(void) {
    on_marker = keep_marker;
    marker_while_indexing.running = 0;
    is_indexing_paused = true;
    ask(clients[follower], "MULTI\r\nHINCRBY k:0 n 1\r\n" COUNT "EXEC\r\n", "*1\r\n:1\r\n");
    cr_assert_neq(marker_while_indexing.running, 0);
    on_marker = NULL;
    markers[follower] = marker_while_indexing;
    restart(follower);
    is_indexing_paused = false;
}

Test(search_node, a_single_crash_is_forgotten_when_the_index_is_built) {
    begin(1);
    ask(clients[follower], CREATE COUNT, ":1\r\n");
    for (int i = 0; i < 3; i++) {
        crash_in_transaction();
        cr_expect_eq(apply_marker_find(&markers[follower], 0, 1)->position.index,
                     APPLY_MARKER_INDEXING);
        run_ms(300);
        cr_expect_null(apply_marker_find(&markers[follower], 0, 1));
    }
    end();
}

Test(search_node, two_crashes_disable_the_index_until_a_clean_stop) {
    begin(1);
    ask(clients[follower], CREATE COUNT, ":1\r\n");
    crash_in_transaction();
    markers[follower].index = marker_while_indexing.index;
    markers[follower].hash = marker_while_indexing.hash;
    markers[follower].running = 1;
    restart(follower);
    run_ms(300);
    cr_expect_not(replica_is_halted(box.replicas[follower]));
    ask(clients[follower], COUNT, "is disabled on this node");
    ask(clients[follower], "FT.INFO i\r\n", "index_name");
    ask(clients[follower], "HSET k:1 n 1\r\n", ":1\r\n");
    ask(clients[leader], COUNT, ":2\r\n");

    replica_stop(box.replicas[follower], replica_box_moment(&box, follower));
    restart(follower);
    ask(clients[follower], COUNT, ":2\r\n");
    end();
}

/* The marker cannot remember all of them. */
Test(search_node, crashes_in_many_indexes_disable_all) {
    begin(1);
    ask(clients[follower], CREATE COUNT, ":1\r\n");
    for (uint64_t name = 1; name <= APPLY_MARKER_CRASHES; name++) {
        markers[follower].index = APPLY_MARKER_INDEXING;
        markers[follower].hash = name;
        markers[follower].running = 1;
        apply_marker_recover(&markers[follower]);
    }
    restart(follower);
    ask(clients[follower], COUNT, "is disabled on this node");
    replica_stop(box.replicas[follower], replica_box_moment(&box, follower));
    restart(follower);
    ask(clients[follower], COUNT, ":1\r\n");
    end();
}

/* --- vector graphs ---------------------------------------------------------------------------- */

static uint64_t unlinked_vectors(void) {
    return replica_search_status(box.replicas[follower]).total.unlinked_vectors;
}

static void await_vectors(void) {
    ask(clients[follower], "FT.SEARCH v * LIMIT 0 0\r\n", ":900\r\n");
}

static void begin_with_vectors(void) {
    slowdown = 20;
    begin(1);
    ask(clients[leader],
        "EVAL \"for n = 1000, 1899 do redis.call('HSET', n, 'v', n) end return 7\" 0\r\n"
        "FT.CREATE v PREFIX 1 1 SCHEMA v VECTOR HNSW 10 TYPE UINT8 DIM 4 DISTANCE_METRIC L2 M 4 "
        "EF_CONSTRUCTION 8\r\n",
        "+OK");
    await_vectors();
}

/* Runs the follower's event loop for 20 ms of its time, and returns the part that it has linked. */
static double share_of_linking(const char *request, uint64_t request_us) {
    struct replica *replica = box.replicas[follower];
    uint64_t began_us = box.now_us, before_us = replica_search_statistics(replica)->indexing_us;
    while (box.now_us < began_us + 20000) {
        if (request != NULL) box_client_send(&box, clients[follower], request);
        box.now_us += request_us;
        replica_box_run(&box, 0);
        uint64_t linked_us = replica_search_statistics(replica)->indexing_us;
        replica_search_end_iteration(replica);
        box.now_us += replica_search_statistics(replica)->indexing_us - linked_us;
        cr_assert_leq(replica_search_deadline_us(replica), box.now_us + 1500);
    }
    return (double)(replica_search_statistics(replica)->indexing_us - before_us) /
           (double)(box.now_us - began_us);
}

Test(search_node, linking_takes_a_quarter_of_a_busy_node_and_all_of_an_idle_one) {
    for (int has_clock = 0; has_clock < 2; has_clock++) {
        clock_step_us = has_clock ? 100 : 0;
        begin_with_vectors();
        cr_expect_float_eq(share_of_linking("GET key\r\n", 100), 0.25, 0.04);
        cr_expect_float_eq(share_of_linking("GET key\r\n", 6000), 0.25, 0.06);
        cr_expect_gt(share_of_linking(NULL, 10), 0.85);
        for (int i = 0; i < STEPS_MAX && unlinked_vectors() > 0; i++)
            step(1000);
        run_ms(2);
        cr_expect_eq(unlinked_vectors(), 0);
        cr_expect_eq(replica_search_deadline_us(box.replicas[follower]), UINT64_MAX);
        end();
    }
}

static void note_linking_marker(const struct apply_marker *marker) {
    if (marker == &markers[follower] && marker->running && marker->index == APPLY_MARKER_INDEXING)
        marker_while_indexing = *marker;
}

static void crash_while_linking(void) {
    run_ms(10);
    on_marker = note_linking_marker;
    run_ms(10);
    on_marker = NULL;
    markers[follower] = marker_while_indexing;
    restart(follower);
    await_vectors();
}

Test(search_node, two_crashes_while_linking_disable_only_the_graphs) {
    begin_with_vectors();
    crash_while_linking();
    for (int i = 0; i < STEPS_MAX && unlinked_vectors() > 0; i++)
        step(1000);
    cr_expect_null(apply_marker_find(&markers[follower], 0, 1), "a single crash is forgotten");
    restart(follower);
    await_vectors();
    crash_while_linking();
    cr_expect_gt(unlinked_vectors(), 0);
    crash_while_linking();
    run_ms(300);
    cr_expect_eq(unlinked_vectors(), 0);
    cr_expect(replica_search_status(box.replicas[follower]).omits_graphs);
    end();
}

Test(search_node, linking_waits_until_the_files_of_graphs_are_restored) {
    has_graph_files = true;
    begin_with_vectors();
    run_ms(20);
    cr_expect_eq(unlinked_vectors(), 900);
    has_graph_files = false;
    run_ms(20);
    cr_expect_lt(unlinked_vectors(), 900);
    end();
}

Test(search_node, graphs_can_be_turned_off) {
    omits_graphs = true;
    begin_with_vectors();
    cr_expect_eq(unlinked_vectors(), 0);
    cr_expect_not(replica_search_graphs_crashed(box.replicas[follower]));
    end();
}

Test(search_node, files_of_graphs_get_only_the_disk_space_that_is_spare) {
    begin(1);
    struct replica *replica = box.replicas[follower];
    struct disk_space unmeasured = replica->disk_space;
    cr_expect_eq(replica_search_spare_disk(replica), UINT64_MAX);
    replica->disk_space.is_measured = true;
    replica->disk_space.capacity = 99 << 20;
    cr_expect_eq(replica_search_spare_disk(replica), 0);
    replica->disk_space.capacity = 101 << 20;
    cr_expect_eq(replica_search_spare_disk(replica), 1 << 20);
    replica->disk_space = unmeasured;
    end();
}

Test(search_node, only_a_long_query_reports_progress_to_the_watchdog) {
    clock_step_us = 1;
    begin(1);
    ask(clients[leader], "RAFT SET enabled-modules 31\r\nVADD v VALUES 2 1 0 e\r\n", ":1");
    ask(clients[leader], "VSIM v ELE e\r\n", "$1\r\ne");
    cr_expect(progress_notes[false] == 0 && progress_notes[true] == 0);
    clock_us = box.now_us + 2 * (uint64_t)QUERY_SHORT_MS * 1000;
    ask(clients[leader], "VSIM v ELE e\r\n", "$1\r\ne");
    cr_expect(progress_notes[false] > 0 && progress_notes[true] > 0);
    end();
}
