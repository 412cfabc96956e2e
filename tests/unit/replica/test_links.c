/* test_links.c: the requests and frames of an agent's link, and the state that follows a move. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "resp/agent_frame.h"
#include "src/replica/agent/agent.h"
#include "src/replica/session/output.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/session/tracking.h"
#include "src/replica/state/task.h"
#include "storages/core/acl/users.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/ledgers/kept_replies.h"
#include "tests/unit/fixtures/replica_box.h"

#define EXPECT(actual, expected)                                                                   \
    do {                                                                                           \
        const char *text_ = (actual);                                                              \
        cr_expect_str_eq(text_, expected, "%s: \"%s\", not \"%s\"", #actual, text_, expected);     \
    } while (false)
#define PROTOCOL_ERROR "-ERR Protocol error: "
#define NOT_A_ROUND PROTOCOL_ERROR "expected AGENT ROUND with a higher number, or END [close]"
#define NOT_STATE PROTOCOL_ERROR "this command is no part of a connection's state [close]"
/* A node looks ahead only at commands that are not inline. */
#define INCR_N "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"
#define NOT_NEW "-ERR AGENT RESUME needs a new connection"

enum { MB = 1 << 20, MS = 1000, SHOWN_BYTES_MAX = 400 };

static struct replica_box box;
static uint32_t leader, follower;
static struct box_client *clients[64], *link; /* the latter is the newest one */
static uint32_t client_count;
static uint64_t round_number, epoch;
static struct agent_frame frame; /* the last one, without its replies and parts */
static struct buffer parts[AGENT_PARTS], text;
static bool task_has_ended;

/* --- commands in place of the server's -------------------------------------------------------- */

static void run_ok(struct command_call *call) {
    reply_ok(call->reply);
}

/* Changes the connection as the options of HELLO, CLIENT and MONITOR do. */
static void run_turn(struct command_call *call) {
    struct session *session = call->session;
    const struct bytes prefixes[] = {BYTES("a"), BYTES("b")};
    struct tracking_wish wish = {0};
    for (uint32_t i = 1; i < call->count; i++) {
        if (command_option(call, i, "resp3")) session->protocol = 3;
        if (command_option(call, i, "name")) buffer_append_byte(&session->name, 'n');
        if (command_option(call, i, "library")) buffer_append_byte(&session->library_name, 'l');
        if (command_option(call, i, "version")) buffer_append_byte(&session->library_version, 'v');
        if (command_option(call, i, "off")) session->reply_mode = SESSION_REPLY_OFF;
        if (command_option(call, i, "operator")) session->user = USER_OPERATOR;
        if (command_option(call, i, "stranger")) session->authenticated = false;
        if (command_option(call, i, "optin")) wish.flags = TRACKING_ON | TRACKING_OPTIN;
        if (command_option(call, i, "redirect")) wish.target = clients[0]->session->id;
        if (command_option(call, i, "bcast"))
            wish = (struct tracking_wish){TRACKING_ON | TRACKING_BROADCAST, 0, prefixes, 2};
        session->memory.no_evict |= command_option(call, i, "no-evict");
        session->no_touch |= command_option(call, i, "no-touch");
    }
    if (wish.flags != 0) session_track(session->memory.replica, session, &wish);
    reply_ok(call->reply);
}

static void run_select(struct command_call *call) {
    struct session *session = call->session;
    session->db = (uint8_t)(call->args[1].data[0] - '0');
    reply_ok(call->reply);
}

static void run_login(struct command_call *call) {
    agent_note_login(call->session, call->count > 1 ? call->command : NULL, BYTES("ann"),
                     BYTES("secret"));
    reply_ok(call->reply);
}

static void run_fail(struct command_call *call) {
    reply_error_format(call->reply, "%.*s now", (int)call->args[1].size, call->args[1].data);
}

static bool poll_wait(struct task *task, struct command_call *call) {
    (void)task;
    if (task_has_ended) reply_ok(call->reply);
    return task_has_ended;
}

static void keep_task(struct task *task) {
    (void)task;
}

static void run_wait(struct command_call *call) {
    static struct task task;
    task =
        (struct task){.poll = poll_wait, .release = keep_task, .may_never_end = call->count == 1};
    task_start(call, &task);
}

static void run_substitute(struct command_call *call) {
    static struct bytes args[2];
    args[0] = BYTES("incr");
    args[1] = BYTES("n");
    call->instead = command_find(call->registry, args[0]);
    call->instead_args = args;
    call->instead_count = COUNT_OF(args);
}

static bool always(const struct bytes *args, uint32_t count) {
    (void)args;
    (void)count;
    return true;
}

#define ROW(number, text, function)                                                                \
    .id = (number), .name = (text), .run = (function), .place = COMMAND_SESSION

static const struct command rows[] = {
    {ROW(ID_QUIT, "quit", run_ok), .arity = 1, .pipelines = true, .flags = COMMAND_NOT_QUEUED},
    {ROW(980, "turn", run_turn), .arity = -1},
    {ROW(981, "select", run_select), .arity = 2, .pipelines = true, .flags = COMMAND_SELECTS},
    {ROW(982, "hello", run_login), .arity = -1},
    {ROW(983, "auth", run_login), .arity = -1},
    {ROW(984, "reset", run_login), .arity = 1, .flags = COMMAND_NOT_QUEUED},
    {ROW(985, "client", command_run_container), .arity = -2},
    {ROW(986, "client|id", run_ok), .arity = 2, .pipelines = true},
    {ROW(987, "fail", run_fail), .arity = 2},
    {ROW(988, "wait", run_wait), .arity = -1, .waits = true},
    {ROW(989, "acl", command_run_container), .arity = -2},
    {ROW(990, "acl|load", run_substitute), .arity = 2, .waits = true},
    {ROW(991, "acl|setuser", run_substitute), .arity = 2, .only_substitutes = always},
    {ROW(992, "save", run_ok), .arity = 1, .waits = true, .pipelines = true},
};

/* --- the agent's side ------------------------------------------------------------------------- */

static void begin_with(uint32_t count) {
    replica_box_init(&box, count);
    command_registry_add(box.registry, &(struct command_family){rows, COUNT_OF(rows)});
    leader = replica_box_start(&box);
    follower = leader % count + 1;
    replica_box_run(&box, 300 * MS);
}

static void begin(void) {
    begin_with(3);
}

static void end(void) {
    while (client_count > 0)
        box_client_close(&box, clients[--client_count]);
    for (size_t i = 0; i < COUNT_OF(parts); i++)
        buffer_clear(&parts[i]);
    buffer_clear(&text);
    replica_box_clear(&box);
}

TestSuite(links, .init = begin, .fini = end);

static struct replica *node(void) {
    return box.replicas[link->node];
}

static void connect_to(uint32_t id) {
    cr_assert_lt(client_count, COUNT_OF(clients));
    link = clients[client_count++] = replica_box_client(&box, id);
}

/* Appends the lines of RESP as words, without the lengths of strings and arrays. */
static void show(struct bytes lines) {
    if (lines.size > SHOWN_BYTES_MAX) lines = BYTES("long\r\n");
    for (const char *at; lines.size > 0 && (at = memchr(lines.data, '\r', lines.size)) != NULL;) {
        size_t size = (size_t)(at - lines.data);
        if (lines.data[0] != '$' && lines.data[0] != '*')
            buffer_append_format(&text, "%.*s ", (int)size, lines.data);
        lines = bytes_slice(lines, size + 2, SIZE_MAX);
    }
}

/* Lent until the next call. */
static const char *shown(void) {
    if (text.size == 0) return "";
    text.data[text.size - 1] = '\0';
    text.size = 0;
    return text.data;
}

static const char *part(enum agent_part which) {
    show(buffer_bytes(&parts[which]));
    return shown();
}

/* Shows frames up to a trailer. Returns false unless the link can take the next round. */
static bool await_trailer(void) {
    frame = (struct agent_frame){0};
    for (int i = 0; (frame.flags & (AGENT_DONE | AGENT_CLOSE)) == 0; i++) {
        if (link->replies.size == 0) replica_box_run(&box, 10 * MS);
        if (link->session->ending == SESSION_ENDS_NOW) show(BYTES("[left]\r\n"));
        if (link->session->ending == SESSION_ENDS_NOW || i == 50) return false;
        if (link->replies.size == 0) continue;
        size_t size = agent_frame_read(buffer_bytes(&link->replies), &frame);
        cr_assert(size > 0 && size <= link->replies.size);
        show(frame.replies);
        for (size_t which = 0; which < AGENT_PARTS; which++) {
            if ((frame.replaced & 1 << which) == 0) continue;
            parts[which].size = 0;
            buffer_append_bytes(&parts[which], frame.parts[which]);
        }
        if ((frame.flags & AGENT_BLOCKED) != 0) show(BYTES("[blocked]\r\n"));
        if ((frame.flags & AGENT_NO_LEDGER) != 0) show(BYTES("[no ledger]\r\n"));
        if ((frame.flags & AGENT_CLOSE) != 0) show(BYTES("[close]\r\n"));
        buffer_consume(&link->replies, size);
    }
    return (frame.flags & (AGENT_CLOSE | AGENT_NO_LEDGER)) == 0;
}

static const char *request(const char *input) {
    box_client_send(&box, link, input);
    (void)await_trailer();
    return shown();
}

static void send_round(const char *commands) {
    char header[64];
    (void)snprintf(header, sizeof(header), "AGENT ROUND %llu %zu\r\n",
                   (unsigned long long)++round_number, strlen(commands));
    box_client_send(&box, link, header);
    box_client_send(&box, link, commands);
}

/* Returns the replies, with "|" wherever a round has ended early. */
static const char *run(const char *commands) {
    for (send_round(commands); await_trailer() && commands[frame.consumed] != '\0';) {
        commands += frame.consumed;
        show(BYTES("|\r\n"));
        send_round(commands);
    }
    return shown();
}

static const char *resume(uint32_t id, uint64_t ledger, const char *state) {
    char header[80];
    (void)snprintf(header, sizeof(header), "AGENT RESUME %zu %llu %llu 7\r\n", strlen(state),
                   (unsigned long long)ledger, (unsigned long long)++epoch);
    connect_to(id);
    box_client_send(&box, link, header);
    return request(state);
}

static void expect_within(const char *actual, const char *expected) {
    cr_expect_not_null(strstr(actual, expected), "\"%s\" lacks \"%s\"", actual, expected);
}

static void open_link(void) {
    EXPECT(resume(follower, 0, ""), "");
}

static void open_ledger(void) {
    open_link();
    expect_within(run("DEL n\r\n"), "| :");
}

/* The next round has the number of the last one. Only the same node has all kinds of replies. */
static void move_with(const char *state) {
    EXPECT(resume(follower, link->session->ledger.id, state), "");
    round_number--;
}

/* For a connection that is no link. */
static const char *ask(const char *commands) {
    box_client_send(&box, link, commands);
    replica_box_run(&box, 50 * MS);
    show(buffer_bytes(&link->replies));
    link->replies.size = 0;
    return shown();
}

/* --- PING and RESUME -------------------------------------------------------------------------- */

static void change_address(const struct session *session, struct member *member) {
    (void)session;
    if (member->id == 1) (void)snprintf(member->host, sizeof(member->host), "::1");
    if (member->id == 2) member->port = 0;
}

Test(links, only_a_final_login_learns_the_addresses) {
    connect_to(follower);
    node()->config.address_for = change_address;
    cr_expect_not(agent_is_probe(link->session));
    expect_within(ask("AGENT PING\r\n"), " [::1]:7001,box:7003");
    cr_expect(agent_is_probe(link->session));
    link->session->login_barrier = UINT64_MAX;
    cr_expect_null(strchr(ask("AGENT PING\r\n"), ':'));
    link->session->login_barrier = 0;
    EXPECT(ask("TURN stranger\r\n"), "+OK");
    cr_expect_not(agent_is_probe(link->session));
    cr_expect_null(strchr(ask("AGENT PING\r\n"), ':'));
    open_link();
    cr_expect_not(agent_is_probe(link->session));
    cr_expect_eq(agent_moves(link->session), 7);
}

Test(links, need_a_new_connection) {
    static const char *const cases[][2] = {
        {"TURN operator\r\n", "-NOAGENT the admin socket does not serve agents"},
        {"SUBSCRIBE c\r\nUNSUBSCRIBE\r\n", NOT_NEW},
        {"TURN optin\r\n", NOT_NEW},
        {"WATCH k\r\n", NOT_NEW},
        {"TURN off\r\n", ""},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        connect_to(follower);
        (void)ask(cases[i][0]);
        EXPECT(ask("AGENT RESUME 0 0 0 0\r\n"), cases[i][1]);
        cr_expect(link->session->agent == NULL && session_may_end(link->session), "row %zu", i);
    }
}

Test(links, leave_a_promoted_node) {
    open_link();
    node()->restrictions = RESTRICT_FLUSHES | RESTRICT_PROMOTED;
    EXPECT(run("GET k\r\n"), "[left]");
    connect_to(follower);
    EXPECT(ask("AGENT PING\r\n"), "-CLUSTERDOWN this node refuses writes after REPLICAOF NO ONE");
}

Test(links, are_refused_while_a_node_is_too_old) {
    replica_box_lower_level(&box, LEVEL_FLOOR);
    connect_to(leader);
    node()->config.protocol = LEVEL_FLOOR;
    expect_within(ask("AGENT PING\r\n"), "-NOAGENT some nodes of this cluster are too old");
}

/* --- malformed requests ----------------------------------------------------------------------- */

Test(links, close_at_a_malformed_request) {
    static const char *const cases[][2] = {
        {"AGENT ROUND x 0\r\n", NOT_A_ROUND},
        {"AGENT ROUND 1 2147483648\r\n", NOT_A_ROUND},
        {"AGENT RESUME 0 0 0 0\r\n", NOT_A_ROUND},
        {"AGENT RESUME 0 0 0 0 0 0\r\n", NOT_A_ROUND},
        {"AGENT ROUND 1 4\r\nINCR n\r\n",
         PROTOCOL_ERROR "the size of a round ends inside a command [close]"},
        {"AGENT ROUND 1 8\r\n*1\r\n:1\r\n", PROTOCOL_ERROR "expected '$', got ':' [close]"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        open_link();
        EXPECT(request(cases[i][0]), cases[i][1]);
        agent_tend(node(), link->session);
        cr_expect(session_may_end(link->session) && link->session->output.size == 0, "row %zu", i);
    }
    connect_to(follower);
    EXPECT(request("AGENT RESUME 2147483648 0 0 0\r\n"), NOT_A_ROUND);
}

Test(links, replay_only_the_state_of_a_connection) {
    static const char *const cases[][2] = {
        {"INCR n\r\n", NOT_STATE},
        {"MULTI\r\nINCR n\r\nEXEC\r\n", NOT_STATE},
        {"AGENT STATE x\r\n", NOT_STATE},
        {"FAIL ERR\r\n", "[close]"},
        {"FAIL LOADING\r\n", "[left]"},
        {"TURN stranger\r\nAGENT STATE 1\r\n", "[close]"},
        {"TURN stranger\r\nAGENT STATE 0\r\n", ""},
        {"MULTI\r\nNO-SUCH-COMMAND\r\n", ""},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        EXPECT(resume(follower, 0, cases[i][0]), cases[i][1]);
    expect_within(run("EXEC\r\n"), "-EXECABORT");
    EXPECT(run("EXISTS n\r\n"), ":0");
}

Test(links, a_replayed_command_waits_for_its_predecessor) {
    EXPECT(resume(follower, 0, "WAIT\r\nSELECT 2\r\n"), "");
    cr_expect_eq(link->session->db, 0);
    task_has_ended = true;
    EXPECT(request(""), "");
    cr_expect(frame.flags == AGENT_DONE && link->session->db == 2);
}

/* --- where a round ends ----------------------------------------------------------------------- */

Test(links, rounds_end_around_commands_that_are_not_logged) {
    static const char *const cases[][2] = {
        {"STRLEN s\r\n" INCR_N, ":0 :1"},
        {"DBSIZE\r\n" INCR_N, ":1 | :2"},
        {"OBJECT IDLETIME s\r\n" INCR_N, "| :3"},
        {"XREAD STREAMS s 0\r\n" INCR_N, "| :4"},
        {"TURN\r\nWAIT\r\nTURN\r\n", "+OK | +OK | +OK"},
        {"TURN\r\nSAVE\r\nTURN\r\n", "+OK +OK +OK"},
        {"INCR n\r\nACL SETUSER\r\nINCR n\r\n", ":5 | :6 | :7"},
        {"INCR n\r\nACL LOAD\r\nINCR n\r\n", ":8 | :9 | :10"},
        {"TURN\r\n\r\n\r\n", "+OK"},
        {"INCR n\r\nQUIT\r\nINCR n\r\n", ":11 +OK [close]"},
    };
    task_has_ended = true;
    open_ledger();
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        EXPECT(run(cases[i][0]), cases[i][1]);
    cr_expect_eq(link->session->ending, SESSION_STAYS, "the agent has yet to send END");
}

Test(links, a_substitute_waits_for_a_final_login_and_runs_once) {
    open_ledger();
    link->session->login_barrier = UINT64_MAX;
    link->session->login_us = 0; /* so that node-local commands are admitted */
    EXPECT(run("ACL SETUSER\r\n"), "");
    link->session->login_barrier = 0;
    EXPECT(request(""), ":1");
    move_with("");
    EXPECT(run("ACL SETUSER\r\n"), ":1");
}

Test(links, the_node_error_of_a_local_command_is_not_forwarded) {
    static const char *const cases[][2] = {
        {"FAIL ERR\r\nTURN\r\n", "-ERR now +OK"},
        {"FAIL CLUSTERDOWN\r\n", "[left]"},
        {"FAIL UNKNOWN\r\nTURN\r\n", "[left]"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        open_ledger();
        move_with("");
        round_number++;
        EXPECT(run(cases[i][0]), cases[i][1]);
    }
}

Test(links, rounds_end_before_their_replies_reach_a_limit) {
    open_link();
    replica_set_output_limits(node(), (struct replica_output_limits){.normal_bytes = 1000});
    EXPECT(run("TURN\r\nTURN\r\n"), "+OK +OK");
    replica_set_output_limits(node(), (struct replica_output_limits){.normal_bytes = 16});
    EXPECT(run("TURN\r\nTURN\r\n"), "+OK | +OK");
    replica_set_output_limits(node(), (struct replica_output_limits){0});
    node()->config.output_bytes_soft = 4;
    EXPECT(run("TURN\r\nTURN\r\n"), "+OK | +OK");
    cr_expect_not(agent_is_dismissed(node(), link->session));
    replica_set_output_limits(node(), (struct replica_output_limits){.normal_bytes = 4});
    EXPECT(run("FAIL ERR\r\nTURN\r\n"), "[left]");
    cr_expect(agent_is_dismissed(node(), link->session));
}

Test(links, rounds_end_after_a_large_command_or_reply) {
    struct buffer commands = {0};
    buffer_append_format(&commands, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%0*d\r\nINCR n\r\n%c",
                         2 * MB, 2 * MB, 0, '\0');
    open_ledger();
    EXPECT(run(commands.data), "+OK | :1");
    buffer_clear(&commands);
    EXPECT(request("AGENT ROUND 100 28\r\nGET k\r\n*2\r\n$4\r\nINCR\r\n"), "");
    EXPECT(request("$1\r\nn\r\n"), "long");
    cr_expect_eq(frame.consumed, strlen("GET k\r\n"));
    round_number = 100;
    EXPECT(run("INCR n\r\n"), ":2");
}

Test(links, only_a_wait_without_a_timeout_counts_as_blocked) {
    for (int is_endless = 0; is_endless <= 1; is_endless++) {
        open_link();
        EXPECT(run(is_endless ? "WAIT\r\n" : "WAIT 5\r\n"), "");
        replica_box_run(&box, 600 * MS);
        session_mark_dirty(node(), link->session);
        replica_box_run(&box, MS);
        EXPECT(request(""), is_endless ? "[blocked]" : "");
        task_has_ended = true;
        EXPECT(request(""), "+OK");
        task_has_ended = false;
    }
}

/* --- the state -------------------------------------------------------------------------------- */

Test(links, trailers_describe_the_settings) {
    static const struct {
        const char *commands, *settings;
        uint16_t flags;
    } cases[] = {
        {"TURN name resp3\r\n", "hello 3 SETNAME n agent STATE 1", 0},
        {"SELECT 2\r\nTURN off\r\n", "select 2 agent STATE 9", 0},
        {"MULTI\r\nSELECT 3\r\nEXEC\r\n", "select 3 agent STATE 1", 0},
        {"MULTI\r\nTURN resp3\r\nEXEC\r\n", "hello 3 agent STATE 1", 0},
        {"TURN library version\r\n",
         "client SETINFO LIB-NAME l client SETINFO LIB-VER v agent STATE 1", 0},
        {"TURN no-evict no-touch\r\n", "client NO-EVICT ON client NO-TOUCH ON agent STATE 1", 0},
        {"TURN bcast resp3\r\n", "hello 3 client TRACKING ON BCAST PREFIX b PREFIX a agent STATE 1",
         AGENT_CACHES},
        {"TURN optin redirect\r\n", "client TRACKING ON OPTIN agent STATE 65", AGENT_PINNED},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        open_link();
        (void)run(cases[i].commands);
        EXPECT(part(AGENT_SETTINGS), cases[i].settings);
        cr_expect_eq(frame.flags, AGENT_DONE | cases[i].flags, "row %zu", i);
    }
    cr_assert_null(command_rename(box.registry, BYTES("hello"), BYTES("")));
    open_link();
    EXPECT(run("TURN name\r\n"), "+OK");
    EXPECT(part(AGENT_SETTINGS), "client SETNAME n agent STATE 1");
}

Test(links, trailers_describe_the_last_login) {
    static const char *const cases[][2] = {
        {"HELLO 3\r\n", "hello 2 AUTH ann secret"},
        {"AUTH x\r\n", "auth ann secret"},
        {"MULTI\r\nRESET\r\n", ""},
    };
    open_link();
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        (void)run(cases[i][0]);
        EXPECT(part(AGENT_LOGIN), cases[i][1]);
    }
}

Test(links, a_subscriber_is_pinned_if_its_messages_are_not_kept) {
    open_link();
    (void)run("SUBSCRIBE __redis__:invalidate\r\n");
    cr_expect_eq(frame.flags, AGENT_DONE | AGENT_SUBSCRIBED | AGENT_PINNED);
    open_link();
    EXPECT(run("SUBSCRIBE c\r\n"), "| subscribe c :1");
    cr_expect_eq(frame.flags, AGENT_DONE | AGENT_SUBSCRIBED);
    link->session->ledger.user++; /* as after AUTH */
    EXPECT(run(""), "");
    cr_expect_eq(frame.flags, AGENT_DONE | AGENT_SUBSCRIBED | AGENT_PINNED);
}

Test(links, a_message_gets_its_own_frame_before_the_next_round) {
    open_link();
    replica_client_push(node(), link->session, BYTES("+message\r\n"));
    send_round("TURN\r\n");
    replica_box_run(&box, MS);
    cr_assert_gt(agent_frame_read(buffer_bytes(&link->replies), &frame), 0);
    cr_expect(frame.flags == 0 && bytes_equal(frame.replies, BYTES("+message\r\n")));
}

Test(links, flags_restore_what_no_command_can) {
    EXPECT(resume(follower, 0, "AGENT STATE 33\r\n"), "");
    cr_expect_eq(link->session->tracking, 0);
    EXPECT(resume(follower, 0, "TURN optin\r\nAGENT STATE 33\r\n"), "");
    cr_expect(link->session->tracking & TRACKING_CHOSEN);
    EXPECT(resume(follower, 0, "AGENT STATE 5\r\nMULTI\r\n"), "");
    expect_within(run("EXEC\r\n"), "-EXECABORT");
}

/* --- repeated rounds -------------------------------------------------------------------------- */

Test(links, a_repeated_round_closes_the_client_if_its_state_is_lost) {
#define QUEUED "+OK +QUEUED +QUEUED "
    static const struct {
        const char *state, *commands, *repeated, *replies; /* NULL: the same commands */
        uint8_t db;
    } cases[] = {
        {"", "MULTI\r\nSELECT 1\r\nDEL k\r\nEXEC\r\n", NULL, QUEUED "+OK :0", 1},
        {"AGENT STATE 3\r\n", "MULTI\r\nSELECT 1\r\nDEL k\r\nEXEC\r\n", NULL,
         QUEUED "+OK :0 [close]", 1},
        {"AGENT STATE 9\r\n", "MULTI\r\nDEL k\r\nSUBSCRIBE c\r\nEXEC\r\n", NULL,
         QUEUED ":0 subscribe c :1 [close]", 0},
        {"", "MULTI\r\nUNWATCH\r\nDEL k\r\nEXEC\r\n", NULL, QUEUED "+OK :0", 0},
        {"", "MULTI\r\nTURN\r\nDEL k\r\nEXEC\r\n", NULL, QUEUED "+OK :0 [close]", 0},
        {"", "MULTI\r\nCLIENT ID\r\nDEL k\r\nEXEC\r\n", NULL, QUEUED "+OK :0 [close]", 0},
        {"", "INCR n\r\n", "INCX n\r\n", ":1 [close]", 0},
        {"", "INCR n\r\n", "INCR nn\r\n", ":1 [close]", 0},
        {"", "INCR n\r\n", "DEL n\r\n", "[no ledger] [close]", 0},
        {"TURN stranger\r\n", "INCR n\r\n", NULL, "[no ledger]", 0},
        {"TURN optin resp3\r\n", "INCR n\r\n", NULL, ":1 >2 invalidate _", 0},
        {"TURN optin\r\n", "INCR n\r\n", NULL, ":1", 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        open_ledger();
        (void)run(cases[i].commands);
        move_with(cases[i].state);
        EXPECT(run(cases[i].repeated == NULL ? cases[i].commands : cases[i].repeated),
               cases[i].replies);
        cr_expect_eq(link->session->db, cases[i].db, "row %zu", i);
    }
}

Test(links, a_script_that_polls_the_nodes_runs_again_in_its_round) {
    static const char *const script =
        "EVAL \"return type(redis.call('OBJECT', 'IDLETIME', KEYS[1]))\" 1 n\r\n";
    open_ledger();
    EXPECT(run("INCR n\r\n"), ":1");
    EXPECT(run(script), "number");
    EXPECT(run("INCR n\r\n"), ":2");
}

static const char *end_ledger(uint64_t id, uint64_t unread_round) {
    char command[64];
    (void)snprintf(command, sizeof(command), "AGENT END %llu %llu\r\n", (unsigned long long)id,
                   (unsigned long long)unread_round);
    return request(command);
}

Test(links, a_node_without_the_undo_of_a_pop_leaves_it_to_another) {
    open_ledger();
    EXPECT(run("RPUSH q x\r\n"), ":1");
    EXPECT(run("LPOP q\r\n"), "x");
    uint64_t id = frame.ledger;
    kept_replies_drop(ledgers_find(storages_ledgers(node()->storages), id));
    EXPECT(end_ledger(id, round_number), "");
    cr_expect_eq(frame.flags, AGENT_DONE | AGENT_NOT_KEPT);
    EXPECT(resume(leader, 0, ""), "");
    EXPECT(end_ledger(id, round_number), "");
    cr_expect_eq(frame.flags, AGENT_DONE);
    EXPECT(run("LLEN q\r\n"), ":1");
}

Test(links, only_a_login_can_end_a_ledger) {
    open_ledger();
    uint64_t id = frame.ledger;
    for (uint64_t left = 2; left-- > 0;) {
        EXPECT(resume(follower, 0, left > 0 ? "TURN stranger\r\n" : ""), "");
        EXPECT(end_ledger(id, 0), "");
        cr_expect(frame.flags & AGENT_DONE);
        cr_expect_eq(storages_ledgers(node()->storages)->count, left);
    }
}

Test(full_links, get_an_error_for_writes_and_still_read, .fini = end) {
    begin_with(1);
    open_link();
    struct ledgers *ledgers = storages_ledgers(node()->storages);
    for (uint64_t id = 1; id <= LEDGERS_MAX; id++)
        ledger_hold(ledgers_add(ledgers, id, USER_DEFAULT), (struct ledger_holder){1000, id}, 0);
    EXPECT(run("INCR n\r\nEXISTS n\r\n"),
           "| -ERR too many connections of hamok agent have written: "
           "close some, and try again :0");
}

/* --- the driver ------------------------------------------------------------------------------- */

Test(links, only_replies_count_as_output_and_no_frame_is_interrupted) {
    open_link();
    struct session *session = link->session;
    cr_expect_eq(agent_unsent_overhead(session), 0);
    cr_assert_eq(agent_frame_read(agent_dismiss(session), &frame), AGENT_HEADER_SIZE);
    cr_expect(frame.flags == AGENT_CLOSE && session->ledger.is_dismissed);

    send_round("TURN\r\n");
    agent_tend(node(), session);
    size_t size = session->output.size;
    cr_expect_eq(size - agent_unsent_overhead(session), strlen("+OK\r\n"));
    buffer_consume(&session->output, size - 1);
    session->output_bytes += size - 1;
    cr_expect_eq(agent_unsent_overhead(session), 1);
    cr_expect_eq(agent_dismiss(session).size, 0);
    session_overflow(node(), session);
    cr_expect_eq(agent_unsent_overhead(session), 0);
}

Test(links, a_header_does_not_double_a_large_buffer) {
    open_link();
    struct buffer *output = &link->session->output;
    (void)buffer_reserve(output, 2 * MB);
    size_t size = output->size = output->capacity;
    memset(output->data, 'x', size);
    agent_tend(node(), link->session);
    cr_expect(output->size == AGENT_HEADER_SIZE + size && output->capacity < size / 2 * 3);
}

Test(links, are_dismissed_by_a_kill_and_by_the_query_limit) {
    open_link();
    link->session->login.is_killed = true;
    cr_expect(agent_is_dismissed(node(), link->session));
    open_link();
    replica_set_query_limit(node(), 20);
    EXPECT(request("AGENT ROUND 1 100\r\nGET a-key-that-is-longer-than-the-limit"), "[left]");
    cr_expect(agent_is_dismissed(node(), link->session));
}

/* --- while a script runs ---------------------------------------------------------------------- */

/* An answer is in link->replies. */
static bool greets_while_busy(const char *line) {
    struct bytes args[6];
    uint32_t count = 0;
    for (size_t size; *line != '\0'; line += size + (line[size] == ' ')) {
        size = strcspn(line, " ");
        args[count++] = bytes_of(line, size);
    }
    struct reply reply = {.out = &link->replies, .protocol = 2};
    return agent_greet_while_busy(
        &(struct command_call){.command = command_lookup(box.registry, args, count),
                               .args = args,
                               .count = count,
                               .session = link->session,
                               .reply = &reply});
}

Test(links, only_a_new_client_is_greeted_while_a_script_runs) {
    static const char *const waiting[] = {"AGENT RESUME 9 0 1 0", "AGENT RESUME 0 9 1 0",
                                          "AGENT RESUME 0 0 1 x"};
    connect_to(follower);
    cr_expect(greets_while_busy("AGENT PING"));
    expect_within(ask(""), "+follower ");
    for (size_t i = 0; i < COUNT_OF(waiting); i++)
        cr_expect_not(greets_while_busy(waiting[i]), "%s", waiting[i]);
    cr_expect(greets_while_busy("AGENT RESUME 0 0 1 5"));
    cr_expect(await_trailer());
    cr_expect_eq(agent_moves(link->session), 5);
    EXPECT(run("INCR n\r\n"), "| :1");

    connect_to(follower);
    link->session->monitors = true;
    cr_expect_not(greets_while_busy("AGENT RESUME 0 0 1 0"));
    link->session->monitors = false;
    EXPECT(ask("MULTI\r\n"), "+OK");
    cr_expect_not(greets_while_busy("AGENT RESUME 0 0 1 0"));
    node()->restrictions = RESTRICT_FLUSHES | RESTRICT_PROMOTED;
    cr_expect_not(greets_while_busy("AGENT PING"));
}

/* The reply to a command is its own line. */
static size_t echo_line(void *context, struct session *session, struct bytes input,
                        struct buffer *out) {
    (void)context;
    (void)session;
    const char *last = memchr(input.data, '\n', input.size);
    size_t size = last == NULL ? 0 : (size_t)(last - input.data) + 1;
    buffer_append(out, input.data, size);
    return size;
}

static size_t answer_while_busy(const char *input) {
    link->replies.size = 0;
    return agent_answer_while_busy(link->session, bytes_of_text(input), &link->replies, echo_line,
                                   NULL);
}

Test(links, only_a_new_round_is_answered_while_a_script_runs) {
#define NEW_ROUND "AGENT ROUND 99 8\r\n+a\r\n+b\r\n"
    static const char *const waiting[] = {
        "AGENT ROUND 99",
        "AGENT ROUND x 4\r\n+a\r\n",
        "AGENT ROUND 99 5\r\n+a\r\n",
        "AGENT ROUND 99 2\r\n+a",
        "AGENT END 99 4\r\n+a\r\n",
        "AGENT ROUND 99 12\r\n-LOADING x\r\n",
    };
    open_ledger();
    for (size_t i = 0; i < COUNT_OF(waiting); i++)
        cr_expect_eq(answer_while_busy(waiting[i]), 0, "%s", waiting[i]);
    cr_expect_eq(answer_while_busy(NEW_ROUND "AGENT"), strlen(NEW_ROUND));
    EXPECT(request(""), "+a");
    cr_expect(frame.consumed == 4 && frame.ledger == link->session->ledger.id);
    cr_expect_eq(answer_while_busy(NEW_ROUND), 0, "its number is used");

    move_with("");
    cr_expect_eq(answer_while_busy(NEW_ROUND), 0, "it may have run");
    EXPECT(resume(follower, 0, "AGENT STATE 65\r\n"), "");
    cr_expect_eq(answer_while_busy(NEW_ROUND), 0, "its client has lost messages");
    open_link();
    box_client_send(&box, link, "AGENT ROUND 1 100\r\n");
    cr_expect_eq(answer_while_busy(NEW_ROUND), 0, "it is inside another round");
}
