/* src/sentinel: the tracker over time, and sessions from request to reply. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "resp/parse_reply.h"
#include "src/sentinel/session.h"

enum { MS = 1000, ELECTION_MS = 400 };

/* Three nodes on 10.0.0.N, seen from node 1, and one session. Node 2 leads at first. */
static struct sentinel_topology topology;
static struct sentinel_tracker tracker;
static struct sentinel_service service;
static struct sentinel_session session, other; /* the other is open if it has an id */
static struct buffer dumped;
static uint32_t silent_nodes, master_losses, failover_calls;
static const char *failover_refusal, *failover_result, *command_refusal;

static const char *authenticate(struct sentinel_session *asking,
                                const struct sentinel_credentials *credentials) {
    (void)asking;
    return bytes_equal(credentials->password, BYTES("secret")) ? NULL : "WRONGPASS no";
}

static const char *authorize_failover(struct sentinel_session *asking) {
    (void)asking;
    return failover_refusal;
}

static const char *authorize_command(struct sentinel_session *asking, const char *name) {
    (void)asking;
    (void)name;
    return command_refusal;
}

static struct sentinel_session *next_session(const struct sentinel_session *asking,
                                             const struct sentinel_session *previous) {
    (void)asking;
    if (previous == NULL) return &session;
    return previous == &session && other.id != 0 ? &other : NULL;
}

static void disconnect(struct sentinel_session *killed) {
    killed->id = 0;
}

static void pause_until(struct sentinel_session *asking, uint64_t until_us) {
    (void)asking;
    service.paused_until_us = until_us;
}

static const char *fail_over(struct sentinel_session *asking) {
    (void)asking;
    failover_calls++;
    return failover_result;
}

static void describe(const struct sentinel_session *asking, struct buffer *out) {
    (void)asking;
    buffer_append_bytes(out, BYTES("field:1\r\n"));
}

/* Time passes in steps of 10 ms, each handled as the server would. */
static void pass(uint32_t ms) {
    for (uint32_t step = 0; step < ms / 10; step++) {
        topology.now_us += (uint64_t)10 * MS;
        for (uint32_t i = 0; i < topology.count; i++)
            if ((silent_nodes & 1U << topology.nodes[i].id) == 0)
                topology.nodes[i].last_packet_us = topology.now_us;
        struct sentinel_changes changes;
        sentinel_tracker_update(&tracker, &topology, &changes);
        master_losses += changes.has_lost_master;
        sentinel_session_run(&session, &service);
        for (uint32_t i = 0; i < changes.count; i++)
            cr_assert(sentinel_session_publish(&session, &service, &changes.events[i]));
    }
}

static void set_up(void) {
    topology = (struct sentinel_topology){
        .now_us = 1, .election_us = (uint64_t)ELECTION_MS * MS, .term = 7, .leader = 2, .count = 3};
    for (uint32_t id = 1; id <= 3; id++) {
        struct sentinel_node *node = &topology.nodes[id - 1];
        *node = (struct sentinel_node){.id = id,
                                       .is_self = id == 1,
                                       .is_voter = true,
                                       .is_connected = true,
                                       .has_profile = true,
                                       .serves = true,
                                       .data = {.port = 6379, .tls_port = 6380},
                                       .sentinel = {.port = 26379, .tls_port = 26380}};
        snprintf(node->data.host, sizeof(node->data.host), "10.0.0.%u", id);
        snprintf(node->sentinel.host, sizeof(node->sentinel.host), "10.0.0.%u", id);
    }
    service = (struct sentinel_service){.tracker = &tracker,
                                        .master_names = "m",
                                        .sentinel_id = "id",
                                        .redis_version = "7.0.15",
                                        .authenticate = authenticate,
                                        .authorize_failover = authorize_failover,
                                        .authorize_command = authorize_command,
                                        .next_session = next_session,
                                        .disconnect = disconnect,
                                        .pause = pause_until,
                                        .fail_over = fail_over,
                                        .describe_server = describe,
                                        .describe_clients = describe};
    sentinel_tracker_init(&tracker, topology.now_us);
    pass(10);
}

static void tear_down(void) {
    sentinel_session_clear(&session);
    buffer_clear(&dumped);
}

TestSuite(sentinel, .init = set_up, .fini = tear_down);

/* The replies since the last call, separated by spaces, with ' for ". */
static const char *replies(void) {
    dumped.size = 0;
    while (session.output.size > 0) {
        struct reply_value *value;
        size_t size;
        cr_assert_eq(parse_reply(buffer_bytes(&session.output), &value, &size), REPLY_DONE);
        if (dumped.size > 0) buffer_append_byte(&dumped, ' ');
        reply_value_dump(value, &dumped);
        reply_value_destroy(value);
        buffer_consume(&session.output, size);
    }
    for (size_t i = 0; i < dumped.size; i++)
        if (dumped.data[i] == '"') dumped.data[i] = '\'';
    buffer_append_byte(&dumped, '\0');
    return dumped.data;
}

static const char *ask(const char *line) {
    buffer_append_format(&session.input, "%s\r\n", line);
    sentinel_session_run(&session, &service);
    return replies();
}

static void expect_is(const char *text, const char *wanted) {
    cr_expect_str_eq(text, wanted, "%s\ninstead of\n%s", text, wanted);
}

static void expect_has(const char *text, const char *part) {
    cr_expect_not_null(strstr(text, part), "%s\nlacks\n%s", text, part);
}

static void listen_to_all(void) {
    ask("HELLO 3");
    ask("SUBSCRIBE +switch-master +slave +sdown -sdown");
}

static const char where[] = "SENTINEL GET-MASTER-ADDR-BY-NAME m";

/* --- replies --------------------------------------------------------------------------------- */

Test(sentinel, answers_each_command) {
    static const char *const cases[][2] = {
        {"sentinel get-primary-addr-by-name m", "['10.0.0.2', '6379']"},
        {"SENTINEL GET-MASTER-ADDR-BY-NAME M", "null-array"},
        {"SENTINEL MASTERS", "[['name', 'm', 'ip', '10.0.0.2', 'port', '6379', 'runid', '', "},
        {"SENTINEL PRIMARY m", "'config-epoch', '7', 'num-slaves', '2', 'num-other-sentinels', "
                               "'2', 'quorum', '2'"},
        {"SENTINEL SLAVES m", "['name', '10.0.0.3:6379', 'ip', '10.0.0.3'"},
        {"SENTINEL SENTINELS m", "'ip', '10.0.0.3', 'port', '26379'"},
        {"SENTINEL REPLICAS other", "-'ERR No such master with that name'"},
        {"SENTINEL CKQUORUM m", "+'OK 3 usable Sentinels."},
        {"SENTINEL MYID", "'id'"},
        {"SENTINEL RESET *", "1"},
        {"SENTINEL PENDING-SCRIPTS", "[]"},
        {"SENTINEL REMOVE m", "-'ERR SENTINEL REMOVE is not supported: this port reports"},
        {"SENTINEL HELP", "+'SENTINEL FAILOVER <name>'"},
        {"SENTINEL", "-'ERR wrong number of arguments for 'sentinel' command'"},
        {"SENTINEL x", "-'ERR unknown subcommand 'x'. Try SENTINEL HELP.'"},
        {"sentinel|myid", "-'ERR unknown command"},
        {"GET key", "-'ERR unknown command 'GET', with args beginning with: 'key' '"},
        {"ROLE", "['sentinel', ['m']]"},
        {"INFO", "redis_mode:sentinel"},
        {"INFO sentinel", "master0:name=m,status=ok,address=10.0.0.2:6379,slaves=2,sentinels=3"},
        {"CLIENT SETNAME a\r\nCLIENT GETNAME", "+'OK' 'a'"},
        {"CLIENT SETINFO lib-name b\r\nCLIENT INFO", "name=a sub=0 psub=0 resp=2 lib-name=b"},
        {"CLIENT ID", "0"},
        {"COMMAND", "['role', 1, [], 0, 0, 0, [], [], [], []]"},
        {"COMMAND INFO x role role", "[null-bulk, ['role', 1, [], 0, 0, 0, [], [], [], []], null"},
        {"COMMAND COUNT", "13"},
        {"COMMAND LIST", "'sentinel|masters'"},
        {"COMMAND DOCS x ping", "['ping', ['summary', "},
        {"PSUBSCRIBE a b\r\nPUNSUBSCRIBE", "['punsubscribe', 'b', 1] ['punsubscribe', 'a', 0]"},
        {"QUIT\r\nPING", "+'OK'"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        expect_has(ask(cases[i][0]), cases[i][1]);
    cr_expect(session.is_ending);
}

Test(sentinel, keeps_the_tracking_settings) {
    other.id = 5;
    expect_is(ask("CLIENT TRACKING ON OPTIN REDIRECT 5\r\nCLIENT GETREDIR"), "+'OK' 5");
    expect_has(ask("CLIENT CACHING YES\r\nCLIENT TRACKINGINFO"), "['on', 'optin', 'caching-yes']");
    expect_has(ask("PING\r\nCLIENT TRACKINGINFO"), "['on', 'optin']");
    expect_has(ask("CLIENT CACHING NO"), "only valid when");
    expect_has(ask("CLIENT TRACKING ON REDIRECT 6"), "does not exist");
    expect_is(ask("CLIENT TRACKING OFF\r\nCLIENT GETREDIR"), "+'OK' -1");
    ask("CLIENT TRACKING ON BCAST PREFIX b PREFIX a\r\nCLIENT TRACKING ON BCAST");
    expect_has(ask("CLIENT TRACKING ON BCAST\r\nCLIENT TRACKINGINFO"), "['', 'a', 'b']");
    char line[256];
    snprintf(line, sizeof(line), "CLIENT TRACKING ON BCAST PREFIX %0*d", SENTINEL_NAME_MAX + 1, 0);
    ask("CLIENT TRACKING OFF");
    expect_has(ask(line), "64 prefixes of 128 bytes");
    for (int i = 0; i <= SENTINEL_PREFIXES_MAX; i++) {
        snprintf(line, sizeof(line), "CLIENT TRACKING ON BCAST PREFIX %0*d", SENTINEL_NAME_MAX, i);
        expect_has(ask(line), i < SENTINEL_PREFIXES_MAX ? "OK" : "64 prefixes");
    }
}

Test(sentinel, omits_replies_on_request) {
    expect_is(ask("CLIENT REPLY SKIP\r\nPING a\r\nPING b"), "'b'");
    expect_is(ask("CLIENT REPLY OFF\r\nCLIENT REPLY SKIP\r\nPING a\r\nOTHER"), "");
    expect_is(ask("SUBSCRIBE a\r\nUNSUBSCRIBE"), "['subscribe', 'a', 1] ['unsubscribe', 'a', 0]");
    expect_is(ask("CLIENT REPLY ON"), "+'OK'");
    /* The skipped command is the one that waits. */
    topology.leader = 0;
    pass(10);
    expect_is(ask("CLIENT REPLY SKIP\r\nSENTINEL MASTERS\r\nPING"), "");
    topology.leader = 3;
    pass(10);
    expect_is(replies(), "+'PONG'");
}

Test(sentinel, lists_and_closes_connections) {
    static const char *const filters[] = {"ID 5",      "TYPE normal",  "ADDR a:1",
                                          "LADDR b:2", "USER default", "MAXAGE 2"};
    static const char *const misses[] = {"ID 6",      "TYPE pubsub", "ADDR a:2",
                                         "LADDR b:1", "USER other",  "MAXAGE 3"};
    pass(2000);
    for (size_t i = 0; i < COUNT_OF(filters); i++) {
        other = (struct sentinel_session){.id = 5, .peer = "a:1", .local = "b:2"};
        expect_has(ask("CLIENT LIST ID 4 5"), "'id=5 addr=a:1 laddr=b:2 age=2 user=default name=");
        char line[64];
        snprintf(line, sizeof(line), "CLIENT KILL %s\r\nCLIENT KILL %s", misses[i], filters[i]);
        expect_is(ask(line), "0 1");
        cr_expect_eq(other.id, 0);
    }
    expect_is(ask("CLIENT LIST TYPE pubsub"), "''");
    expect_has(ask("AUTH me secret\r\nCLIENT LIST TYPE normal"), "user=me");
    command_refusal = "NOPERM no";
    expect_is(ask("CLIENT KILL USER me SKIPME no"), "-'NOPERM no'");
    command_refusal = NULL;
    expect_is(ask("CLIENT KILL USER me SKIPME no\r\nPING"), "1");
    cr_expect(session.is_ending);
}

Test(sentinel, pauses_commands) {
    expect_is(ask("CLIENT PAUSE 100 WRITE\r\nPING"), "+'OK' +'PONG'");
    expect_is(ask("CLIENT PAUSE 100\r\nPING"), "+'OK'");
    pass(90);
    expect_is(replies(), "");
    pass(10);
    expect_is(replies(), "+'PONG'");
    expect_is(ask("CLIENT PAUSE 100\r\nAUTH secret\r\nCLIENT UNPAUSE\r\nPING"),
              "+'OK' +'OK' +'OK' +'PONG'");
}

Test(sentinel, reports_the_master_under_each_name) {
    service.master_names = "m other";
    expect_is(ask("ROLE"), "['sentinel', ['m', 'other']]");
    expect_is(ask("SENTINEL GET-MASTER-ADDR-BY-NAME other"), "['10.0.0.2', '6379']");
    ask("PSUBSCRIBE +sw*");
    topology.leader = 3;
    pass(300);
    expect_is(replies(),
              "['pmessage', '+sw*', '+switch-master', 'm 10.0.0.2 6379 10.0.0.3 6379'] "
              "['pmessage', '+sw*', '+switch-master', 'other 10.0.0.2 6379 10.0.0.3 6379']");
}

Test(sentinel, gives_each_client_an_address_that_it_can_use) {
    session.viewpoint.is_tls = true;
    expect_is(ask(where), "['10.0.0.2', '6380']");
    expect_has(ask("SENTINEL SENTINELS m"), "'port', '26380'");
    topology.nodes[1].data = (struct sentinel_address){.host = "127.0.0.1", .port = 7002};
    topology.nodes[2].data = (struct sentinel_address){.host = "fd00::3", .port = 7003};
    pass(10);
    expect_is(ask(where), "null-array");
    expect_has(ask("SENTINEL MASTER m"), "no known tls-port");
    session.viewpoint.is_tls = false;
    expect_is(ask(where), "['127.0.0.1', '7002']");
    expect_has(ask("SENTINEL REPLICAS m"), "'name', '[fd00::3]:7003', 'ip', 'fd00::3'");
    session.viewpoint = (struct sentinel_viewpoint){.local_host = "192.0.2.1"};
    expect_is(ask(where), "['192.0.2.1', '7002']");
}

Test(sentinel, assumes_the_ports_of_a_member_without_a_profile) {
    static const struct {
        uint16_t own_port, own_tls_port, member_port, port, tls_port;
    } cases[] = {
        {6379, 0, 7000, 7000, 0},
        {0, 6380, 7000, 0, 7000},
        {6379, 6380, 6379, 6379, 6380},
        {6379, 6380, 7000, 7000, 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct sentinel_address own = {.port = cases[i].own_port,
                                       .tls_port = cases[i].own_tls_port};
        struct sentinel_address address;
        sentinel_assume_ports(&address, cases[i].member_port, &own);
        cr_expect(address.port == cases[i].port && address.tls_port == cases[i].tls_port, "%zu", i);
    }
}

/* --- elections and failures ------------------------------------------------------------------ */

Test(sentinel, holds_queries_during_an_election_and_publishes_later) {
    listen_to_all();
    topology.leader = 0;
    pass(10);
    expect_is(ask(where), "");
    expect_is(ask("PING"), "");
    pass(3 * ELECTION_MS - 20);
    expect_is(replies(), "");
    topology.leader = 3;
    pass(10);
    expect_is(replies(), "['10.0.0.3', '6379'] +'PONG'");
    pass(190);
    expect_is(replies(), "");
    pass(10);
    expect_is(replies(), ">['message', '+switch-master', 'm 10.0.0.2 6379 10.0.0.3 6379']");
    cr_expect_not(sentinel_tracker_is_waiting(&tracker));
    cr_expect_eq(master_losses, 0);
}

Test(sentinel, never_publishes_a_switch_while_queries_are_held) {
    listen_to_all();
    topology.leader = 3;
    pass(100);
    topology.leader = 0;
    pass(500);
    topology.leader = 3;
    pass(200);
    expect_is(replies(), "");
    pass(10);
    expect_has(replies(), "+switch-master");
}

Test(sentinel, publishes_nothing_if_the_leader_is_elected_again) {
    listen_to_all();
    topology.leader = 0;
    pass(500);
    topology.leader = 2;
    pass(1000);
    expect_is(replies(), "");
}

Test(sentinel, sends_clients_elsewhere_without_a_leader) {
    topology.leader = 0;
    silent_nodes = 1U << 2 | 1U << 3;
    pass(10);
    expect_is(ask(where), "");
    pass(3 * ELECTION_MS);
    expect_is(replies(), "null-array");
    expect_has(ask("SENTINEL MASTERS"), "'flags', 's_down,master,disconnected'");
    expect_has(ask("INFO"), "status=sdown");
    expect_has(ask("SENTINEL CKQUORUM m"), "-'NOQUORUM 1 usable");
    static const char *const refused[] = {"SENTINEL MASTER m", "SENTINEL REPLICAS m",
                                          "SENTINEL SENTINELS m", "SENTINEL FAILOVER m"};
    for (size_t i = 0; i < COUNT_OF(refused); i++)
        expect_has(ask(refused[i]), "-'CLUSTERDOWN ");
    pass(5000);
    cr_expect_eq(master_losses, 1);
}

Test(sentinel, reports_a_silent_member_and_its_return) {
    listen_to_all();
    silent_nodes = 1U << 3;
    pass(2 * ELECTION_MS - 10);
    expect_is(replies(), "");
    pass(1000);
    expect_is(replies(),
              ">['message', '+sdown', 'slave 10.0.0.3:6379 10.0.0.3 6379 @ m 10.0.0.2 6379']");
    expect_has(ask("SENTINEL REPLICAS m"), "'flags': 's_down,slave'");
    expect_has(ask("SENTINEL SENTINELS m"), "'flags': 's_down,sentinel'");
    silent_nodes = 1U << 2;
    pass(10);
    expect_has(replies(), "'-sdown', 'slave 10.0.0.3:6379");
    pass(2 * ELECTION_MS);
    expect_is(replies(), ">['message', '+sdown', 'master m 10.0.0.2 6379']");
}

/* node-redis listens to the other channels, and would drop its connection to a former leader. */
Test(sentinel, announces_a_restarted_member_once_it_serves) {
    listen_to_all();
    ask("SUBSCRIBE +convert-to-slave");
    topology.nodes[2].is_stopping = true;
    pass(10);
    expect_has(ask("SENTINEL REPLICAS m"), "'flags': 's_down,slave'");
    silent_nodes = 1U << 3;
    pass(5000);
    silent_nodes = 0;
    topology.nodes[2].is_stopping = topology.nodes[2].serves = false;
    pass(5000);
    topology.nodes[2].serves = true;
    topology.nodes[2].is_connected = false;
    pass(10);
    expect_is(replies(), "");
    topology.nodes[2].is_connected = true;
    pass(5000);
    expect_is(replies(), ">['message', '+convert-to-slave', "
                         "'slave 10.0.0.3:6379 10.0.0.3 6379 @ m 10.0.0.2 6379']");
}

Test(sentinel, lists_a_witness_only_as_a_sentinel) {
    topology.nodes[2].is_witness = true;
    pass(10);
    cr_expect_null(strstr(ask("SENTINEL REPLICAS m"), "10.0.0.3"));
    expect_has(ask("SENTINEL SENTINELS m"), "'ip', '10.0.0.3', 'port', '26379'");
    expect_has(ask("SENTINEL MASTER m"),
               "'num-slaves', '1', 'num-other-sentinels', '2', 'quorum', '2'");
    expect_has(ask("SENTINEL CKQUORUM m"), "OK 3 usable");
    listen_to_all();
    silent_nodes = 1 << 3;
    pass(5000);
    expect_has(ask("SENTINEL SENTINELS m"), "s_down,sentinel");
    silent_nodes = 1 << 1;
    topology.nodes[0].serves = false;
    pass(5000);
    expect_is(replies(), "");
    expect_has(ask("SENTINEL FAILOVER m"), "NOGOODSLAVE");
}

Test(sentinel, holds_queries_while_a_witness_leads) {
    topology.nodes[2].is_witness = true;
    topology.leader = 3;
    pass(10);
    expect_is(ask(where), "");
    topology.leader = 1;
    pass(10);
    expect_is(replies(), "['10.0.0.1', '6379']");
}

Test(sentinel, announces_a_change_of_role) {
    listen_to_all();
    topology.nodes[2].is_witness = true;
    pass(5000);
    expect_is(replies(),
              ">['message', '+sdown', 'slave 10.0.0.3:6379 10.0.0.3 6379 @ m 10.0.0.2 6379']");
    topology.nodes[2].is_witness = false;
    pass(5000);
    expect_is(replies(),
              ">['message', '+slave', 'slave 10.0.0.3:6379 10.0.0.3 6379 @ m 10.0.0.2 6379']");
}

Test(sentinel, announces_a_removed_member_and_a_new_one) {
    listen_to_all();
    topology.count = 2;
    pass(5000);
    expect_is(replies(),
              ">['message', '+sdown', 'slave 10.0.0.3:6379 10.0.0.3 6379 @ m 10.0.0.2 6379']");
    topology.count = 3;
    topology.nodes[2].serves = false;
    pass(5000);
    expect_is(replies(), "");
    topology.nodes[2].serves = true;
    topology.leader = 0;
    pass(100);
    expect_is(replies(), "");
    topology.leader = 2;
    pass(5000);
    expect_is(replies(),
              ">['message', '+slave', 'slave 10.0.0.3:6379 10.0.0.3 6379 @ m 10.0.0.2 6379']");
}

Test(sentinel, names_the_source_and_publishes_both_cut_overs) {
    listen_to_all();
    topology.writer = SENTINEL_WRITER_SOURCE;
    topology.source = (struct sentinel_address){.host = "redis", .port = 1};
    pass(300);
    expect_is(replies(), ">['message', '+switch-master', 'm 10.0.0.2 6379 redis 1'] "
                         ">['message', '+slave', 'slave 10.0.0.2:6379 10.0.0.2 6379 @ m redis 1']");
    expect_has(ask("SENTINEL MASTER m"), "'num-slaves': '3'");
    expect_has(ask("SENTINEL FAILOVER m"), "follows a Redis");
    topology.leader = 3;
    pass(300);
    expect_is(ask(where), "['redis', '1']");
    topology.writer = SENTINEL_WRITER_UNDECIDED;
    pass(10);
    expect_is(ask(where), "");
    topology.writer = SENTINEL_WRITER_LEADER;
    pass(300);
    expect_is(replies(), "['10.0.0.3', '6379'] "
                         ">['message', '+switch-master', 'm redis 1 10.0.0.3 6379'] "
                         ">['message', '+slave', 'slave redis:1 redis 1 @ m 10.0.0.3 6379']");
}

Test(sentinel, fails_over_only_with_permission_and_a_candidate) {
    failover_refusal = "NOPERM no";
    expect_is(ask("SENTINEL FAILOVER m"), "-'NOPERM no'");
    failover_refusal = NULL;
    topology.nodes[0].serves = topology.nodes[2].is_voter = false;
    pass(10);
    expect_has(ask("SENTINEL FAILOVER m"), "-'NOGOODSLAVE ");
    cr_expect_eq(failover_calls, 0);
    topology.nodes[0].serves = true;
    pass(10);
    failover_result = sentinel_in_progress;
    expect_is(ask("SENTINEL FAILOVER m"), "");
    topology.leader = 0;
    pass(100);
    expect_is(replies(), "");
    failover_result = NULL;
    pass(10);
    expect_is(replies(), "+'OK'");
}

/* --- authentication and limits --------------------------------------------------------------- */

Test(sentinel, requires_the_password) {
    sentinel_session_clear(&session);
    service.requires_password = true;
    static const char *const refused[] = {where, "PING", "INFO", "SUBSCRIBE a", "HELLO 3"};
    for (size_t i = 0; i < COUNT_OF(refused); i++)
        expect_has(ask(refused[i]), "-'NOAUTH ");
    expect_is(ask("HELLO 3 AUTH default wrong"), "-'WRONGPASS no'");
    expect_has(ask("PING"), "-'NOAUTH ");
    expect_has(ask("HELLO 3 AUTH default secret"), "'mode': 'sentinel'");
    expect_is(ask("PING"), "+'PONG'");
}

Test(sentinel, ends_a_request_that_is_too_large) {
    buffer_append_bytes(&session.input, BYTES("*2\r\n$4\r\nPING\r\n$16384\r\n"));
    while (session.input.size < SENTINEL_INPUT_MAX) {
        cr_assert_not(session.is_ending);
        buffer_append_byte(&session.input, 'x');
        sentinel_session_run(&session, &service);
    }
    expect_has(replies(), "too big request");
    cr_expect(session.is_ending);
}

Test(sentinel, runs_nothing_from_the_body_of_an_http_request) {
    static const char *const heads[] = {"POST / HTTP/1.1", "PUT / HTTP/1.1\r\nHost: a"};
    for (size_t i = 0; i < COUNT_OF(heads); i++) {
        sentinel_session_clear(&session);
        buffer_append_format(&session.input, "%s\r\n\r\n", heads[i]);
        cr_expect_null(strstr(ask("PING"), "PONG"));
        cr_expect(session.is_ending);
    }
}

Test(sentinel, ends_a_request_with_too_many_arguments) {
    buffer_append_bytes(&session.input, BYTES("COMMAND INFO"));
    for (int i = 0; i < SENTINEL_ARGUMENTS_MAX; i++)
        buffer_append_bytes(&session.input, BYTES(" x"));
    expect_has(ask(""), "Protocol error");
    cr_expect(session.is_ending);
}

Test(sentinel, pauses_a_client_that_does_not_read) {
    for (int i = 0; i < 500; i++)
        buffer_append_bytes(&session.input, BYTES("SENTINEL REPLICAS m\r\n"));
    while (session.input.size > 0) {
        pass(20);
        cr_assert_lt(session.output.size, SENTINEL_OUTPUT_PAUSE + 4096);
        session.output.size = 0;
    }
    cr_expect_eq(session.commands, 500);
}

Test(sentinel, limits_subscriptions_and_their_output) {
    char line[32];
    for (int i = 0; i < SENTINEL_SUBSCRIPTIONS_MAX; i++) {
        snprintf(line, sizeof(line), "PSUBSCRIBE [+%d]*", i);
        expect_has(ask(line), "['psubscribe'");
    }
    expect_has(ask("SUBSCRIBE more"), "-'ERR a Sentinel connection may have 64 subscriptions");
    struct sentinel_event event = {.kind = SENTINEL_EVENT_SWITCH, .address = tracker.master};
    for (int i = 0; sentinel_session_publish(&session, &service, &event); i++)
        cr_assert_lt(i, 1000);
    cr_expect_leq(session.output.size, SENTINEL_OUTPUT_MAX);
}
