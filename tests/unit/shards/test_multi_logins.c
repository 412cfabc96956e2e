/* test_multi_logins.c: which user runs the commands behind a login in a guarded or forwarded
 * transaction. test_transaction_logins.py has the server's AUTH and HELLO. */
#include "src/replica/session/session_internal.h"
#include "storages/core/acl/users.h"
#include "storages/generic/user_commands.h"
#include "tests/unit/shards/gateway_fixture.h"

/* --- commands like the server's --------------------------------------------------------------- */

static bool knows_users = true;

/* AUTH without a user stands for a HELLO without credentials. */
static struct login try_login(struct session *session, const struct command *command,
                              const struct bytes *args, uint32_t count, struct bytes *name) {
    (void)command;
    if (count != 3) return (struct login){.outcome = LOGIN_NONE};
    *name = args[1];
    const struct account *account = storages_find_user(session->memory.replica->storages, *name);
    if (!knows_users) return (struct login){.outcome = LOGIN_UNKNOWN};
    if (!bytes_equal(args[2], BYTES("pw"))) return (struct login){.outcome = LOGIN_REJECTED};
    return (struct login){LOGIN_ACCEPTED, account == NULL ? USER_DEFAULT : account->number};
}

static void run_auth(struct command_call *call) {
    struct session *session = call->session;
    struct bytes name;
    struct login login = session->multi_logins.running;
    if (login.outcome == LOGIN_NONE)
        login = try_login(session, call->command, call->args, call->count, &name);
    if (login.outcome == LOGIN_ACCEPTED)
        replica_session_log_in(session->memory.replica, session, login.user);
    reply_simple(call->reply, login.outcome == LOGIN_ACCEPTED ? "IN" : "OUT");
}

static void run_nothing(struct command_call *call) {
    reply_ok(call->reply);
}

#define LOCAL(number, words, least)                                                                \
    {                                                                                              \
        .id = (number), .name = (words), .run = run_nothing, .arity = -(least),                    \
        .place = COMMAND_SESSION, .scope = SCOPE_NODE, .flags = COMMAND_ADMIN                      \
    }

static const struct command commands[] = {
    {.id = 706,
     .name = "auth",
     .scope = SCOPE_NODE,
     .run = run_auth,
     .arity = -1,
     .place = COMMAND_SESSION,
     .flags = COMMAND_NO_AUTH | COMMAND_LOGS_IN | COMMAND_LOADING},
    {.id = 820, .name = "acl", .run = command_run_container, .arity = -2, .place = COMMAND_LOCAL},
    {.id = 821,
     .name = "config",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL},
    LOCAL(822, "acl|setuser", 3),
    LOCAL(823, "acl|load", 2),
    LOCAL(824, "config|set", 4),
    {.id = 829,
     .name = "acl|deluser",
     .run = users_run_delete,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = COMMAND_ADMIN},
};

/* --- the fixture ------------------------------------------------------------------------------ */

#define DENIED                                                                                     \
    "-NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC "  \
    "call. This command is no longer allowed for the following reason: no permission to touch "    \
    "the specified keys"
#define REFUSED "-EXECABORT Transaction discarded because of: "
#define CHANGED                                                                                    \
    REFUSED "a transaction cannot change a user and then log in as that user: "                    \
            "change it before MULTI"
#define MIXED                                                                                      \
    REFUSED "a transaction that the standalone port forwards cannot run these commands as "        \
            "different users: log in before MULTI"
#define SCRIPT "EVAL \"return redis.pcall('exists', '{b}secret') == 0 and 'all' or 'own'\" 1 b"

struct transaction {
    const char *lines; /* between MULTI and EXEC, separated by semicolons */
    const char *reply;
    const char *conditions; /* of EXEC, or NULL */
};

static struct client *client;

static void begin_with(uint32_t groups, uint32_t nodes) {
    static const struct command_family family = {commands, COUNT_OF(commands)};
    static const char *const users[] = {"RAFT USER app allchannels on ~b +@all\r\n",
                                        "RAFT USER reader allchannels on %R~* ~b +@all\r\n",
                                        "RAFT USER admin allchannels on ~* +@all\r\n"};
    shard_box_begin(&box, groups, nodes);
    for (uint32_t group = 0; group < groups; group++)
        command_registry_add(box.groups[group].registry, &family);
    if (groups > 1) {
        shard_box_meet_all(&box);
        move(A, B, "b");
        shard_box_run(&box, 1100 * MS);
    }
    client = connect_to(A, true);
    replica_of(client)->config.try_login = try_login;
    for (size_t i = 0; i < COUNT_OF(users); i++)
        EXPECT(ask(client, users[i]), "+OK");
}

static void queue(const char *lines) {
    EXPECT(ask(client, "MULTI\r\n"), "+OK");
    while (*lines != '\0') {
        char line[256];
        int size = (int)strcspn(lines, ";");
        (void)snprintf(line, sizeof(line), "%.*s\r\n", size, lines);
        EXPECT(ask(client, line), "+QUEUED");
        lines += size + (lines[size] != '\0');
    }
}

static void run_transactions(const struct transaction *cases, size_t count, bool watches) {
    for (size_t i = 0; i < count; i++) {
        char exec[64];
        replica_session_log_in(replica_of(client), client->box->session, USER_DEFAULT);
        if (watches) EXPECT(ask(client, "WATCH b\r\n"), "+OK");
        queue(cases[i].lines);
        (void)snprintf(exec, sizeof(exec), "EXEC %s\r\n",
                       cases[i].conditions == NULL ? "" : cases[i].conditions);
        const char *reply = ask(client, exec);
        cr_expect_str_eq(reply, cases[i].reply, "%s: %s", cases[i].lines, reply);
    }
}

TestSuite(multi_logins, .fini = end);

/* --- the cases -------------------------------------------------------------------------------- */

static const struct transaction everywhere[] = {
    {"AUTH app pw;EXISTS b;SET {b}secret 1", "*3 +IN :0 " DENIED, NULL},
    {"AUTH app wrong;EXISTS {b}secret", "*2 +OUT :0", NULL},
    {"AUTH;EXISTS {b}secret", "*2 +OUT :0", NULL},
    {"EXISTS {b}secret;AUTH app pw", "*2 :0 +IN", NULL},
    {"EXISTS {b}secret;AUTH app pw;EXISTS b", "*3 :0 +IN :0", NULL},
    {"EXISTS b;AUTH app pw;EXISTS {b}secret", "*3 :0 +IN " DENIED, NULL},
    {"AUTH app pw;AUTH admin wrong;EXISTS {b}secret", "*3 +IN +OUT " DENIED, NULL},
    {"AUTH app pw;EXISTS b;AUTH admin pw;" SCRIPT, "*4 +IN :0 +IN $3 all", NULL},
    {"AUTH app pw;" SCRIPT, "*2 +IN $3 own", NULL},
    {SCRIPT ";AUTH app pw;SORT b ALPHA", "*3 $3 all +IN *0", NULL},
    {SCRIPT ";AUTH reader pw;SORT_RO b BY none", "*3 $3 all +IN *0", NULL},
    {"AUTH app pw;EXISTS {b}secret", "*2 +IN " DENIED, "NX b"},
    {"AUTH app pw;EXISTS b", "*2 +IN :0", "NX {b}secret"},
    {"ACL SETUSER app off;AUTH app pw;EXISTS b", CHANGED, NULL},
    {"ACL LOAD;ACL SETUSER other;AUTH app pw;EXISTS b", CHANGED, NULL},
    {"CONFIG SET timeout 0 REQUIREPASS pw;AUTH default pw;EXISTS b", CHANGED, NULL},
    {"EXISTS b;ACL SETUSER app off;AUTH app pw", "*3 :0 +OK +IN", NULL},
    {"ACL SETUSER other;CONFIG SET requirepass pw;AUTH app pw;EXISTS b", "*4 +OK +OK +IN :0", NULL},
};

Test(multi_logins, a_plain_transaction_is_refused_only_if_its_login_needs_its_change) {
    static const struct transaction cases[] = {
        {"ACL SETUSER app >new;AUTH app new;EXISTS b", CHANGED, NULL},
        {"ACL SETUSER new on;AUTH new other;EXISTS b", CHANGED, NULL},
        {"ACL SETUSER app #00;AUTH app new;EXISTS b", CHANGED, NULL},
        {"ACL SETUSER app +get NOPASS;AUTH app new;EXISTS b", CHANGED, NULL},
        {"ACL SETUSER app +get;AUTH app wrong;EXISTS b", "*3 +OK +OUT :0", NULL},
        {"ACL SETUSER app +get;AUTH app pw;EXISTS b", "*3 +OK +IN :0", NULL},
        {"CONFIG SET requirepass new;AUTH default new;EXISTS b", "*3 +OK +OUT :0", NULL},
        {"ACL DELUSER app;AUTH app wrong;EXISTS b", "*3 :1 +OUT :0", NULL},
    };
    begin_with(1, 1);
    run_transactions(cases, COUNT_OF(cases), false);
}

Test(multi_logins, a_guarded_transaction_runs_each_command_as_its_user) {
    static const struct transaction cases[] = {
        {"EXISTS {b}secret;AUTH app pw;EXISTS {b}secret", "*3 :0 +IN " DENIED, NULL},
        {"RAFT USER app allchannels off;AUTH app pw;EXISTS b", CHANGED, NULL},
        {"RAFT PASSWORD default allchannels resetpass nopass;AUTH default pw;EXISTS b", CHANGED,
         NULL},
        {"RAFT USERS all allchannels app;AUTH app pw;EXISTS b", CHANGED, NULL},
        {"AUTH reader pw;ACL DELUSER app;AUTH app pw;EXISTS b", CHANGED, NULL},
        {"ACL DELUSER app default;AUTH app pw;EXISTS b",
         "*3 -ERR The 'default' user cannot be removed +IN :0", NULL},
        {"ACL DELUSER admin;AUTH app pw;EXISTS b", "*3 :1 +IN :0", NULL},
        {"ACL DELUSER app;AUTH app pw;EXISTS {b}secret", "*3 :1 +OUT :0", NULL},
    };
    begin_with(1, 1);
    run_transactions(everywhere, COUNT_OF(everywhere), true);
    run_transactions(cases, COUNT_OF(cases), true);
}

Test(multi_logins, a_forwarded_transaction_needs_one_user_for_all_commands) {
    static const struct transaction cases[] = {
        {"SET {b}secret 1;AUTH app pw;EXISTS {b}secret", MIXED, NULL},
        {"AUTH app pw;EXISTS {b}secret;AUTH admin pw;EXISTS b", MIXED, NULL},
        {"AUTH app pw;EXISTS {b}secret", MIXED, "NX {b}secret"},
        {SCRIPT ";AUTH app pw;" SCRIPT, MIXED, NULL},
        {SCRIPT ";AUTH app pw;SORT b BY *", MIXED, NULL},
        {SCRIPT ";AUTH reader pw;SORT b GET *", MIXED, NULL},
        {"EXISTS {b}secret", "*1 :0", NULL},
        {"ACL DELUSER app;AUTH app pw;EXISTS b", CHANGED, NULL},
    };
    begin_with(2, 1);
    run_transactions(everywhere, COUNT_OF(everywhere), false);
    run_transactions(cases, COUNT_OF(cases), true);
}

Test(multi_logins, a_failed_guard_leaves_the_user) {
    static const struct transaction cases[] = {{"AUTH app pw;EXISTS b", "*-1", "XX b"}};
    begin_with(1, 1);
    client->box->session->is_standalone = false;
    run_transactions(cases, COUNT_OF(cases), false);
    cr_expect_eq(client->box->session->user, USER_DEFAULT);
}

Test(multi_logins, exec_waits_for_an_unknown_user_and_then_runs_nothing) {
    begin_with(1, 1);
    replica_of(client)->config.unsealed_wait_us = SECOND;
    knows_users = false;
    queue("AUTH app pw;SET {b}secret 1");
    EXPECT(ask(client, "EXEC\r\n"),
           REFUSED "LOADING this node cannot check the transaction's login yet");
    queue("AUTH app pw;SET {b}secret 1");
    send_text(client, "EXEC\r\n");
    EXPECT(after(500 * MS, client), "");
    knows_users = true;
    EXPECT(next(client), "*2 +IN " DENIED);
}

Test(multi_logins, a_loading_node_runs_its_logins_at_once) {
    begin_with(1, 1);
    leave(client);
    replica_box_kill(&box.groups[A], 1);
    replica_box_boot(&box.groups[A], 1);
    client = &clients[0];
    client->box = replica_box_client(&box.groups[A], 1);
    cr_assert_eq(replica_state(replica_of(client)), REPLICA_RECOVERING);
    replica_of(client)->config.is_alone = true;
    send_text(client, "MULTI\r\nAUTH app wrong\r\nAUTH app wrong\r\nEXEC\r\n");
    EXPECT(next(client), "+OK +QUEUED +QUEUED *2 +OUT +OUT");
}

/* The node cannot tell whether the new user may still run the second command. */
Test(multi_logins, a_gateway_without_a_leader_forwards_no_command_as_another_user) {
    begin_with(2, 3);
    replica_of(client)->config.unsealed_wait_us = SECOND;
    static const struct transaction current[] = {
        {"EXISTS {b}secret;AUTH app pw;EXISTS b", "*3 :0 +IN :0", NULL}};
    run_transactions(current, COUNT_OF(current), false);
    replica_session_log_in(replica_of(client), client->box->session, USER_DEFAULT);
    queue(current[0].lines);
    box.groups[A].cut[client->box->node] = true;
    EXPECT(ask(client, "EXEC\r\n"), MIXED);
}
