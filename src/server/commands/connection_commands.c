/* connection_commands.c: PING, ECHO, SELECT, QUIT, RESET, HELLO, AUTH: what concerns one
 * connection only. */
#include "base/memory.h"
#include "base/number.h"
#include "src/replica/agent/agent.h"
#include "src/replica/session/tracking.h"
#include "src/replica/state/task.h"
#include "src/server/acl/auth_cache.h"
#include "src/server/acl/logins.h"
#include "src/server/client/appearance.h"
#include "src/server/cluster/readiness.h"
#include "src/server/cluster/status.h"
#include "src/server/commands/commands.h"
#include "src/server/commands/module_list.h"
#include "src/server/monitor/acl_log.h"
#include "src/server/os/version.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/storages.h"

/* In a transaction, the reply of EXEC already shows whether the node serves. */
static bool fails_readiness_probe(struct command_call *call) {
    struct server *server = call_server(call);
    return !CONFIG_IS_ON(&server->config, REPLICA_SERVE_STALE_DATA) && !call->in_group &&
           !readiness_evaluate(server).is_ready;
}

static void run_ping(struct command_call *call) {
    const struct session *session = call_session(call);
    if (call->count > 2) {
        reply_error(call->reply, "ERR wrong number of arguments for 'ping' command");
    } else if (fails_readiness_probe(call)) {
        reply_error(call->reply, commands_master_down);
    } else if (session->protocol == 2 && session->subscriptions > 0) {
        /* A subscriber of RESP2 reads arrays only. */
        reply_array(call->reply, 2);
        reply_bulk_text(call->reply, "pong");
        reply_bulk(call->reply, call->count == 2 ? call->args[1] : BYTES(""));
    } else if (call->count == 2) {
        reply_bulk(call->reply, call->args[1]);
    } else {
        reply_simple(call->reply, "PONG");
    }
}

static void run_echo(struct command_call *call) {
    reply_bulk(call->reply, call->args[1]);
}

/* Whether a setting that decides about this database is still on its way through the log. Clients
 * send SELECT right after connecting, and would take an error as final. */
static bool is_undecided(const struct command_call *call, int64_t db) {
    const struct server *server = call_server(call);
    const struct storages_settings *settings = storages_settings(call->storages);
    bool follows_mode = !call_session(call)->is_standalone;
    if (db == 0 || (follows_mode && settings->cluster_enabled != 0)) return false;
    return (follows_mode && server->startup->expects_cluster_mode) ||
           (db >= settings->databases && db < server->startup->databases_wanted);
}

static void select_database(struct command_call *call, int64_t db) {
    const struct server *server = call_server(call);
    const struct storages_settings *settings = storages_settings(call->storages);
    bool depends_on_mode = db != 0 && !call_session(call)->is_standalone;
    if (depends_on_mode && settings->cluster_enabled != 0) {
        reply_error(call->reply, REPLY_SELECT_IN_CLUSTER);
    } else if (depends_on_mode && server->startup->expects_cluster_mode) {
        reply_error(call->reply, "LOADING it is not known yet whether cluster mode is on");
    } else if (db >= 0 && db < settings->databases) {
        call_session(call)->db = (uint8_t)db;
        reply_ok(call->reply);
    } else if (is_undecided(call, db) && !call->in_group && !replica_serves(server->replica)) {
        reply_error(call->reply, "LOADING the cluster's number of databases is not known yet");
    } else {
        reply_error(call->reply, "ERR DB index is out of range");
    }
}

struct select_task {
    struct task task;
    int64_t db;
};

static bool poll_select(struct task *task, struct command_call *call) {
    const uint64_t wait_max_us = 5L * 1000 * 1000;
    int64_t db = ((struct select_task *)task)->db;
    if (is_undecided(call, db) && call->waited_us < wait_max_us) return false;
    select_database(call, db);
    return true;
}

static void run_select(struct command_call *call) {
    int64_t db;
    if (!command_int(call, 1, &db)) return;
    if (call->in_group || !is_undecided(call, db)) {
        select_database(call, db);
        return;
    }
    struct select_task *select = memory_allocate(sizeof(*select));
    *select = (struct select_task){.task = {.poll = poll_select, .release = task_free}, .db = db};
    task_start(call, &select->task);
}

static void run_quit(struct command_call *call) {
    reply_ok(call->reply);
    session_end(call_session(call), SESSION_ENDS_AFTER_OUTPUT);
}

/* A subscriber's first poll proposes the end of its subscriptions. The next one follows the apply.
 */
static bool poll_reset(struct task *task, struct command_call *call) {
    (void)task;
    struct server *server = call_server(call);
    struct session *session = call_session(call);
    if (replica_session_unsubscribe(server->replica, session)) return false;
    replica_session_reset(server->replica, session);
    if (storages_replies_as_redis_8(call->storages)) replica_client_set_no_evict(session, false);
    client_set_monitor(call_client(call), false);
    client_log_in(call_client(call));
    if (session->agent != NULL) agent_note_login(session, NULL, BYTES(""), BYTES(""));
    client_note_authentication(call_client(call));
    call->reply->protocol = 2;
    reply_simple(call->reply, "RESET");
    return true;
}

static void run_reset(struct command_call *call) {
    struct task *task = memory_allocate(sizeof(*task));
    *task = (struct task){.poll = poll_reset, .release = task_free};
    task_start(call, task);
}

/* --- authentication -------------------------------------------------------------------------- */

static const char wrong_password[] =
    "WRONGPASS invalid username-password pair or user is disabled.";

const char commands_still_loading[] = "LOADING Redis is loading the dataset in memory";

static struct login check_password(const struct server *server, struct bytes name,
                                   struct bytes password) {
    struct login login = {.outcome = LOGIN_UNKNOWN};
    if (startup_awaits_user(server->startup, name)) return login;
    if (server_accepts(server, name, password, &login.user))
        login.outcome = LOGIN_ACCEPTED;
    else if (!auth_cache_judges(server) && !(logins_lack_users(server) && server_lets_in(server)))
        login.outcome = LOGIN_REJECTED;
    return login;
}

/* The later commands of a transaction rely on what its EXEC has decided (multi_logins.c). If the
 * password was revoked since, the login lasts only until the end of the transaction. */
static struct login follow_decision(struct session *session, struct login now) {
    struct login decided = session->multi_logins.running;
    if (decided.outcome == LOGIN_NONE) return now;
    if (decided.outcome == LOGIN_ACCEPTED &&
        (now.outcome != LOGIN_ACCEPTED || now.user != decided.user))
        session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    return decided;
}

static bool authenticate(struct command_call *call, struct bytes user, struct bytes password) {
    struct server *server = call_server(call);
    struct session *session = call_session(call);
    struct login login = follow_decision(session, check_password(server, user, password));
    if (login.outcome == LOGIN_UNKNOWN) {
        bool lacks_users = !startup_awaits_user(server->startup, user) &&
                           logins_lack_users(server) && server_lets_in(server);
        reply_error(call->reply,
                    lacks_users ? logins_unknown_error(server) : commands_still_loading);
        return false;
    }
    if (login.outcome == LOGIN_REJECTED) {
        acl_log_wrong_login(session, call->args[0], user);
        reply_error(call->reply, wrong_password);
        return false;
    }
    /* AUTH for a default user without a password must not make a provisional login final. */
    bool stays_provisional =
        login.user == USER_DEFAULT && logins_is_unconfirmed(session) && server_lets_in(server);
    replica_session_log_in(server->replica, session, login.user);
    replica_session_note_password(session, logins_note_password(server, login.user, password));
    if (stays_provisional)
        replica_session_confirm_login(server->replica, session);
    else
        replica_session_confirm_password(server->replica, session);
    if (session->agent != NULL) agent_note_login(session, call->command, user, password);
    client_note_authentication(call_client(call));
    return true;
}

void commands_log_in_certified(struct session *session, bool users_are_known) {
    struct server *server = session->server;
    struct client *client = session->owner;
    struct bytes name = buffer_bytes(&client->certificate_name);
    uint32_t user = USER_DEFAULT;
    users_are_known &= !auth_cache_judges(server); /* else the log may say otherwise */
    users_are_known &= !logins_lack_users(server) && !startup_awaits_user(server->startup, name);
    bool is_user = users_are_known && server_knows(server, name, &user);
    replica_session_log_in(server->replica, session, user);
    session->authenticated = is_user || server_lets_in(server);
    if (users_are_known && !is_user) acl_log_wrong_certificate(session, name);
    client_note_authentication(client);
    if (!users_are_known) session_await_user(session);
}

static void run_auth(struct command_call *call) {
    if (call->count > 3) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (call->count == 2 && !server_has_password(call_server(call)) &&
        call_session(call)->multi_logins.running.outcome != LOGIN_ACCEPTED) {
        reply_error(call->reply,
                    "ERR AUTH <password> called without any password configured for the default "
                    "user. Are you sure your configuration is correct?");
        return;
    }
    struct bytes user = call->count == 3 ? call->args[1] : BYTES("default");
    if (authenticate(call, user, call->args[call->count - 1])) reply_ok(call->reply);
}

/* --- HELLO ----------------------------------------------------------------------------------- */

struct hello_words {
    int64_t protocol;
    bool has_auth;
    struct bytes user, password;
    bool has_name;
    struct bytes name;
};

/* False after an error reply. */
static bool read_hello(struct command_call *call, struct hello_words *hello) {
    *hello = (struct hello_words){.protocol = call_session(call)->protocol};
    if (call->count < 2) return true;
    if (!number_parse_i64(call->args[1], &hello->protocol)) {
        reply_error(call->reply, "ERR Protocol version is not an integer or out of range");
        return false;
    }
    if (hello->protocol < 2 || hello->protocol > 3) {
        reply_error(call->reply, "NOPROTO unsupported protocol version");
        return false;
    }
    for (uint32_t i = 2; i < call->count; i++) {
        uint32_t more = call->count - 1 - i;
        if (command_option(call, i, "AUTH") && more >= 2) {
            hello->has_auth = true;
            hello->user = call->args[i + 1];
            hello->password = call->args[i + 2];
            i += 2;
        } else if (command_option(call, i, "SETNAME") && more >= 1) {
            hello->has_name = true;
            hello->name = call->args[i + 1];
            i += 1;
            if (!commands_is_plain_name(hello->name)) {
                reply_error(call->reply, COMMANDS_NAME_ERROR);
                return false;
            }
        } else {
            reply_error_format(call->reply, "ERR Syntax error in HELLO option '%.*s'",
                               (int)call->args[i].size, call->args[i].data);
            return false;
        }
    }
    return true;
}

/* False if the command has no credentials, or a syntax error. */
static bool read_credentials(struct session *session, const struct command *command,
                             const struct bytes *args, uint32_t count, struct hello_words *words) {
    struct reply nowhere = {.protocol = session->protocol};
    struct command_call call = {
        .args = args, .count = count, .reply = &nowhere, .session = session};
    if (command->run != run_auth) return read_hello(&call, words) && words->has_auth;
    *words = (struct hello_words){.user = count == 3 ? args[1] : BYTES("default"),
                                  .password = args[count - 1]};
    return count <= 3;
}

bool commands_login_is_undecided(struct session *session, const struct command *command,
                                 const struct bytes *args, uint32_t count) {
    const struct server *server = session->server;
    struct hello_words login;
    if (session->in_multi || (command->flags & COMMAND_NO_AUTH) == 0 ||
        !read_credentials(session, command, args, count, &login))
        return false;
    uint32_t number;
    return startup_awaits_user(server->startup, login.user) ||
           (auth_cache_judges(server) &&
            !server_accepts(server, login.user, login.password, &number));
}

struct login commands_try_login(struct session *session, const struct command *command,
                                const struct bytes *args, uint32_t count, struct bytes *name) {
    struct hello_words words;
    if (!read_credentials(session, command, args, count, &words))
        return (struct login){.outcome = LOGIN_NONE};
    *name = words.user;
    if (count == 2 && !server_has_password(session->server)) /* as in run_auth() */
        return (struct login){.outcome = LOGIN_REJECTED};
    return check_password(session->server, words.user, words.password);
}

static void reply_hello(struct command_call *call) {
    const struct session *session = call_session(call);
    struct reply *reply = call->reply;
    reply_map(reply, 7);
    reply_bulk_text(reply, "server");
    reply_bulk_text(reply, "redis"); /* some clients compare it */
    reply_bulk_text(reply, "version");
    reply_bulk_text(reply, appearance_redis_version(call_server(call)));
    reply_bulk_text(reply, "proto");
    reply_integer(reply, session->protocol);
    reply_bulk_text(reply, "id");
    reply_integer(reply, (int64_t)session->id);
    reply_bulk_text(reply, "mode");
    reply_bulk_text(reply, appearance_is_cluster(call_server(call), call_client(call))
                               ? "cluster"
                               : "standalone");
    reply_bulk_text(reply, "role");
    reply_bulk_text(reply, appearance_is_master(call_server(call), call_client(call))
                               ? "master"
                               : status_replica_name(call_server(call), "replica"));
    reply_bulk_text(reply, "modules");
    module_list_reply(call);
}

static void run_hello(struct command_call *call) {
    struct session *session = call_session(call);
    struct hello_words hello;
    if (!read_hello(call, &hello)) return;
    if (hello.has_auth && !authenticate(call, hello.user, hello.password)) return;
    if (!client_is_in(call_client(call))) {
        reply_error_format(
            call->reply,
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
            "HELLO %sAUTH <user> <pass> option can be used to authenticate the client and select "
            "the RESP protocol version at the same time",
            storages_replies_as_redis_8(call->storages) ? "<proto> " : "");
        return;
    }
    if (hello.has_name) {
        session->name.size = 0;
        buffer_append_bytes(&session->name, hello.name);
    }
    session->protocol = call->reply->protocol = (uint8_t)hello.protocol;
    session_note_protocol(call_server(call)->replica, session);
    reply_hello(call);
}

/* --- rows ---------------------------------------------------------------------------------------
 */

#define OPEN_FLAGS                                                                                 \
    (COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST | COMMAND_NO_AUTH |         \
     COMMAND_ALLOW_BUSY)

static const struct command connection_commands[] = {
    {.id = 700,
     .name = "ping",
     .scope = SCOPE_NODE,
     .run = run_ping,
     .arity = -1,
     .place = COMMAND_SESSION,
     .pipelines = true,
     .flags = COMMAND_FAST | COMMAND_FOR_SUBSCRIBERS,
     .categories = "connection",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .group = "connection",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Reply with PONG, or with the argument",
     .arguments = "s:message?"},
    {.id = 701,
     .name = "echo",
     .scope = SCOPE_NODE,
     .run = run_echo,
     .arity = 2,
     .place = COMMAND_SESSION,
     .pipelines = true,
     .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
     .categories = "connection",
     .group = "connection",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Reply with the argument",
     .arguments = "s:message"},
    {.id = 702,
     .name = "select",
     .scope = SCOPE_NODE,
     .run = run_select,
     .waits = true,
     .arity = 2,
     .place = COMMAND_SESSION,
     .pipelines = true,
     .flags =
         COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST | COMMAND_SELECTS | COMMAND_IGNORES_PAUSE,
     .categories = "connection",
     .group = "connection",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Make this connection's next commands use another database",
     .arguments = "i:index"},
    {.id = 703,
     .name = "quit",
     .scope = SCOPE_NODE,
     .run = run_quit,
     .arity = -1,
     .place = COMMAND_SESSION,
     .pipelines = true,
     .flags = OPEN_FLAGS | COMMAND_FOR_SUBSCRIBERS | COMMAND_NOT_QUEUED,
     .categories = "connection",
     .group = "connection",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Reply with OK, and then disconnect"},
    {.id = 704,
     .name = "reset",
     .scope = SCOPE_NODE,
     .run = run_reset,
     .arity = 1,
     .place = COMMAND_SESSION,
     .waits = true,
     .flags = OPEN_FLAGS | COMMAND_FOR_SUBSCRIBERS | COMMAND_NOT_QUEUED | COMMAND_TURNS_REPLIES,
     .categories = "connection",
     .group = "connection",
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Put this connection back into the state of a new one"},
    {.id = 705,
     .name = "hello",
     .scope = SCOPE_NODE,
     .run = run_hello,
     .arity = -1,
     .place = COMMAND_SESSION,
     .flags = OPEN_FLAGS | COMMAND_LOGS_IN | COMMAND_IGNORES_PAUSE,
     .categories = "connection",
     .group = "connection",
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Choose RESP2 or RESP3, optionally log in, and describe the node",
     .arguments = "b:arguments?(i:protover b:username_password=AUTH?(s:username s:password) "
                  "s:clientname=SETNAME?)"},
    {.id = 706,
     .name = "auth",
     .scope = SCOPE_NODE,
     .run = run_auth,
     .arity = -2,
     .place = COMMAND_SESSION,
     .flags = OPEN_FLAGS | COMMAND_LOGS_IN | COMMAND_IGNORES_PAUSE,
     .categories = "connection",
     .group = "connection",
     .since = "1.0.0",
     .complexity = "O(N) for the user's N passwords",
     .summary = "Log this connection in as a user",
     .arguments = "s:username@6.0.0? s:password"},
};

const struct command_family *connection_family(void) {
    static const struct command_family family = {connection_commands,
                                                 COUNT_OF(connection_commands)};
    return &family;
}
