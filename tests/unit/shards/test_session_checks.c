/* test_session_checks.c: the checks of a session that depend on its port, on the shards, on the
 * memory of the members, or on the node's start. */
#include "src/replica/session/slot_checks.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "tests/unit/shards/gateway_fixture.h"

enum { MB = 1 << 20 };

#define CROSSSLOT "-CROSSSLOT Keys in request don't hash to the same slot"

TestSuite(session_checks, .fini = end);

/* --- commands like the server's --------------------------------------------------------------- */

static void run_select(struct command_call *call) {
    struct session *session = call->session;
    if (session_parse_database(session->memory.replica, session, call->args[1], &session->db))
        reply_ok(call->reply);
    else
        reply_error(call->reply, "ERR DB index is out of range");
}

static const struct command rows[] = {
    {.id = 720,
     .name = "client",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL},
    {.id = 733,
     .name = "client|unblock",
     .run = waiters_run_unblock,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
    {.id = 998,
     .name = "select",
     .run = run_select,
     .arity = 2,
     .place = COMMAND_SESSION,
     .flags = COMMAND_SELECTS},
};
static const struct command_family family = {rows, COUNT_OF(rows)};

/* --- databases and slots ---------------------------------------------------------------------- */

Test(session_checks, a_queued_select_is_valid_only_on_the_standalone_port) {
    shard_box_begin(&box, 1, 3);
    shard_box_run(&box, 200 * MS); /* The follower learns of cluster mode. */
    command_registry_add(box.groups[A].registry, &family);
    struct client *cluster = connect_to(A, false), *standalone = connect_to(A, true);
    EXPECT(ask(cluster, "MULTI\r\nSELECT 0\r\nSELECT 1\r\nSET a 0\r\nEXEC\r\nGET a\r\n"),
           "+OK +QUEUED +QUEUED +QUEUED *3 +OK -ERR DB index is out of range +OK $1 0");
    EXPECT(ask(standalone, "MULTI\r\nSELECT 1\r\nMSET a 1 b 1\r\nEXEC\r\nGET a\r\n"),
           "+OK +QUEUED +QUEUED *2 +OK +OK $1 1");
    EXPECT(ask(cluster, "GET a\r\n"), "$1 0");
}

Test(session_checks, a_transaction_may_flush_a_group_that_is_no_shard) {
    shard_box_begin(&box, 1, 3);
    EXPECT(ask(connect_to(A, true), "SET a 1\r\nMULTI\r\nDBSIZE\r\nFLUSHALL\r\nEXEC\r\nDBSIZE\r\n"),
           "+OK +OK +QUEUED +QUEUED *2 :1 +OK :0");
}

Test(session_checks, a_split_command_is_refused_if_its_group_has_joined_before_the_apply) {
    shard_box_begin(&box, 2, 3);
    struct client *client = connect_to(B, true);
    box.groups[B].starved[client->box->node] = true;
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    send_text(client, "MSET a 1 {a}2 2\r\n");
    shard_box_run(&box, 10 * MS);
    box.groups[B].starved[client->box->node] = false;
    EXPECT(next(client),
           "-CLUSTERDOWN this node cannot run this command on another shard's key: not executed");
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("DBSIZE")), ":0");
}

/* --- keys of other shards --------------------------------------------------------------------- */

Test(session_checks, client_unblock_reaches_a_client_that_waits_on_another_shard) {
    begin(1);
    for (uint32_t group = A; group <= B; group++)
        command_registry_add(box.groups[group].registry, &family);
    struct client *waiting = connect_to(A, true);
    send_text(waiting, "BLPOP b 0\r\n");
    EXPECT(after(100 * MS, waiting), "");
    struct buffer request = {0};
    buffer_append_format(&request, "CLIENT UNBLOCK %llu ERROR\r\n%c",
                         (unsigned long long)waiting->box->session->id, '\0');
    EXPECT(ask(connect_to(A, true), request.data), ":1");
    buffer_clear(&request);
    EXPECT(next(waiting), "-UNBLOCKED client unblocked via CLIENT UNBLOCK");
    EXPECT(ask(waiting, "RPUSH b x\r\nLLEN b\r\n"), ":1 :1");
}

Test(session_checks, discard_ends_a_watch_on_another_shard) {
    begin(1);
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "WATCH b\r\nMULTI\r\nDISCARD\r\n"), "+OK +OK +OK");
    EXPECT(call(B, "SET", "b", "1"), "+OK");
    EXPECT(ask(client, "MULTI\r\nINCR b\r\nEXEC\r\n"), "+OK +QUEUED *1 :2");
}

Test(session_checks, a_watch_on_another_shard_is_lost_when_the_group_leaves_its_cluster) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    struct client *client = connect_to(B, true), *admin = connect_to(B, false);
    EXPECT(ask(client, "WATCH a\r\n"), "+OK");
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, B)),
           "+OK");
    AWAIT(replica_shard_is_removed(replica_of(client)));
    EXPECT(ask(admin, "RAFT SET cluster-enabled 0\r\n"), "+OK");
    EXPECT(ask(client, "MULTI\r\nSET a 1\r\nEXEC\r\nEXISTS a\r\n"), "+OK +QUEUED *-1 :0");
}

/* --- maxmemory -------------------------------------------------------------------------------- */

static struct verdict admit_above_maxmemory(struct session *session,
                                            const struct command *command) {
    (void)session;
    return (command->flags & COMMAND_DENYOOM) != 0
               ? verdict_refuse(REASON_OUT_OF_MEMORY, REPLY_NO_MEMORY)
               : verdict_run();
}

Test(session_checks, the_maxmemory_of_a_gateway_does_not_limit_other_shards) {
    shard_box_begin(&box, 2, 1);
    struct client *standalone = connect_to(A, true);
    replica_of(standalone)->config.admit = admit_above_maxmemory;
    EXPECT(ask(standalone, "SET b 1\r\n"), "-" REPLY_NO_MEMORY);
    shard_box_meet_all(&box);
    move(A, B, "b");
    EXPECT(ask(standalone, "SET b 1\r\n"), "+OK");
    EXPECT(ask(connect_to(A, false), "SET a 1\r\n"), "-" REPLY_NO_MEMORY);
}

Test(session_checks, a_script_may_delete_keys_above_maxmemory) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    struct client *client = connect_to(A, false);
    EXPECT(ask(client, "SET a 1\r\n"), "+OK");
    replica_of(client)->config.admit = admit_above_maxmemory;
    replica_report_memory(replica_of(client), &(struct replica_memory){.room_bytes = -MB});
    EXPECT(ask(client, "EVAL \"return redis.pcall('SET', 'a', 2)\" 1 a\r\n"), "-" REPLY_NO_MEMORY);
    EXPECT(ask(client, "EVAL \"return redis.call('DEL', 'a')\" 1 a\r\n"), ":1");
    EXPECT(ask(client, "MULTI\r\nEVAL \"return redis.call('DEL', 'a')\" 1 a\r\nEXEC\r\n"),
           "+OK +QUEUED *1 :0");
}

/* --- large requests --------------------------------------------------------------------------- */

static struct replica_process process;

static void measure(void *driver, struct replica_process *measured) {
    (void)driver;
    *measured = process;
}

/* The command has `count` arguments of this size, all in the slot of "b". */
static void send_large(struct client *client, const char *name, uint32_t count, int size) {
    struct buffer text = {0};
    buffer_append_format(&text, "*%u\r\n$%zu\r\n%s\r\n", count + 1, strlen(name), name);
    for (uint32_t i = 0; i < count; i++)
        buffer_append_format(&text, "$%d\r\n{b}%*s\r\n", size, size - 3, "");
    buffer_append_byte(&text, '\0');
    send_text(client, text.data);
    buffer_clear(&text);
}

#define TOO_LARGE "-OOM command not allowed when its arguments would exceed the memory "

Test(session_checks, the_shard_of_a_key_decides_whether_a_request_fits) {
    static const struct {
        uint64_t process_mb, room_mb;
        bool is_transaction;
        const char *reply;
    } cases[] = {
        {200, 100, false, ":0"},
        {200, 100, true, "+OK +QUEUED *1 :0"},
        {200, 1, false, TOO_LARGE "of the shard of its key."},
        {1000, 1, false, ":0"}, /* The request is less than 1/64 of the process. */
    };
    begin(1);
    shard_box_replica(&box, B)->config.measure_process = measure;
    struct client *client = connect_to(A, true);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        process = (struct replica_process){cases[i].process_mb * MB, cases[i].room_mb * MB};
        if (cases[i].is_transaction) send_text(client, "MULTI\r\n");
        send_large(client, "DEL", 1, MEMBER_MINIMUM_BYTES + 1);
        if (cases[i].is_transaction) send_text(client, "EXEC\r\n");
        EXPECT(after(500 * MS, client), cases[i].reply);
    }
}

Test(session_checks, only_large_entries_of_clients_have_to_fit) {
    shard_box_begin(&box, 1, 1);
    struct client *client = connect_to(A, false);
    replica_of(client)->config.measure_process = measure;
    process = (struct replica_process){200 * MB, MB};
    send_large(client, "DEL", 1, MEMBER_MINIMUM_BYTES + 1);
    EXPECT(next(client), TOO_LARGE "limit of node 1 (200 MB).");

    /* An argument takes six bytes more in the request than in the entry. */
    send_large(client, "DEL", 128, MEMBER_MINIMUM_BYTES / 128 - 6);
    EXPECT(next(client), ":0");

    client->box->session->owner = NULL; /* like the server's own sessions */
    send_large(client, "DEL", 1, MEMBER_MINIMUM_BYTES + 1);
    client->box->session->owner = client->box;
    EXPECT(next(client), ":0");
}

static void measure_full_with_keys(void *driver, struct replica_process *measured) {
    const struct storages *storages = replica_storages(driver);
    bool has_keys = storages_db_size(storages, 0) + storages_garbage(storages) > 0;
    *measured = (struct replica_process){200 * MB, 100 * MB, has_keys ? 99 * MB : 0};
}

Test(session_checks, a_large_request_gets_the_memory_that_another_node_has_freed) {
    shard_box_begin(&box, 1, 3);
    struct client *client = connect_to(A, false);
    EXPECT(ask(client, "EVAL \"for i = 1, 20000 do redis.call('SET', '{a}' .. i, 1) end\" 0\r\n"),
           "$-1");
    replica_of(client)->config.measure_process = measure_full_with_keys;
    replica_of(client)->config.driver = replica_of(client);
    box.groups[A].starved[client->box->node] = true;
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("FLUSHALL"), BYTES("ASYNC")), "+OK");
    send_large(client, "DEL", 1, MEMBER_MINIMUM_BYTES + 1);
    EXPECT(after(10 * MS, client), "");
    box.groups[A].starved[client->box->node] = false;
    EXPECT(next(client), ":0");
}

/* --- a node that loads ------------------------------------------------------------------------ */

#define LOADING "-LOADING Hamok is loading its log from the disk"
#define NO_CHANNEL                                                                                 \
    "-NOPERM this user has no permissions to access one of the channels used as arguments"

/* It has the users of its snapshot. A single node runs pub/sub commands before its log is read. */
Test(session_checks, permissions_apply_while_a_node_loads) {
    static const struct {
        bool is_alone;
        const char *request, *reply;
    } cases[] = {
        {true, "PUBLISH c m\r\n", NO_CHANNEL},
        {true, "SUBSCRIBE c\r\n", NO_CHANNEL},
        {true, "PUBSUB NUMPAT\r\n",
         "-NOPERM this user has no permissions to run the 'pubsub|numpat' command"},
        {true, "GET a\r\n", LOADING},
        {false, "PUBLISH c m\r\n", LOADING},
    };
    shard_box_begin(&box, 1, 1);
    struct replica_box *group = &box.groups[A];
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("USER"), BYTES("ann"),
                          BYTES("resetchannels"), BYTES("on"), BYTES("allkeys"), BYTES("+@all"),
                          BYTES("-pubsub")),
           "+OK");
    cr_assert(replica_box_snapshot(group, 1));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        replica_box_kill(group, 1);
        replica_box_boot(group, 1);
        struct replica *replica = group->replicas[1];
        replica->config.is_alone = cases[i].is_alone;
        const struct account *ann;
        while ((ann = storages_find_user(replica_storages(replica), BYTES("ann"))) == NULL)
            replica_box_run(group, 1);
        cr_assert_lt(replica_state(replica), REPLICA_RUNNING);
        struct client client = {A, replica_box_client(group, 1)};
        replica_session_log_in(replica, client.box->session, ann->number);
        EXPECT(ask(&client, cases[i].request), cases[i].reply);
        box_client_close(group, client.box);
    }
}

/* Its directives need not say so, because CONFIG SET can turn cluster mode on. */
Test(session_checks, a_shard_of_one_node_does_not_publish_while_it_loads) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    struct replica_box *group = &box.groups[A];
    cr_assert(replica_box_snapshot(group, 1));
    for (uint32_t has_directive = 0; has_directive <= 1; has_directive++) {
        replica_box_kill(group, 1);
        replica_box_boot(group, 1);
        struct replica *replica = group->replicas[1];
        replica->config.is_alone = true;
        replica->config.expects_cluster_mode = has_directive;
        while (!has_directive && storages_shards(replica_storages(replica)) == NULL)
            replica_box_run(group, 1);
        cr_assert_lt(replica_state(replica), REPLICA_RUNNING);
        struct client client = {A, replica_box_client(group, 1)};
        EXPECT(ask(&client, "SPUBLISH c m\r\n"), LOADING);
        box_client_close(group, client.box);
    }
}

/* --- the observer ----------------------------------------------------------------------------- */

static struct buffer executions;

static uint64_t no_clock(void) {
    return 0;
}

static void ignore_run(struct session *session, const struct replica_observed *observed) {
    (void)session;
    (void)observed;
}

static void ignore_error(struct session *session, const struct command *command) {
    (void)session;
    (void)command;
}

static void note_execution(struct session *session, const struct replica_observed *exec) {
    buffer_append_format(&executions, "%s/%u with %u;", exec->command->name, exec->count,
                         session->multi_count);
}

Test(session_checks, the_observer_sees_an_exec_with_its_queued_commands) {
    static const struct replica_observer observer = {.clock_ns = no_clock,
                                                     .ran = ignore_run,
                                                     .refused = ignore_error,
                                                     .failed = ignore_error,
                                                     .executes = note_execution};
    shard_box_begin(&box, 1, 1);
    struct client *client = connect_to(A, false);
    replica_of(client)->config.observer = &observer;
    EXPECT(ask(client, "MULTI\r\nINCR a\r\nINCR a\r\nEXEC NX a\r\nEXEC\r\n"),
           "+OK +QUEUED +QUEUED *2 :1 :2 -ERR EXEC without MULTI");
    cr_expect(bytes_equal(buffer_bytes(&executions), BYTES("exec/3 with 2;")));
    buffer_clear(&executions);
}

/* It would not follow the redirection of a node that stops. */
Test(session_checks, a_standalone_client_is_not_redirected_to_a_successor) {
    shard_box_begin(&box, 1, 1);
    struct client *client = connect_to(A, true);
    static const struct shard_member successor = {.host = "next", .port = 7000};
    replica_redirect_clients(replica_of(client), &successor, replica_box_moment(&box.groups[A], 1));
    EXPECT(ask(client, "INCR a\r\n"), ":1");
    EXPECT(ask(connect_to(A, false), "INCR a\r\n"), "-MOVED 15495 next:7000");
}
