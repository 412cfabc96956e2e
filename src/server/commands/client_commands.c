/* client_commands.c: CLIENT …: looking at connections, naming and ending them. */
#include "base/number.h"
#include "src/server/commands/client_filter.h"
#include "src/server/commands/commands.h"
#include "src/server/commands/user_kill.h"
#include "storages/core/keyspace/waiters.h"

static void run_client(struct command_call *call) {
    CHECK(call == NULL && "the registry answers for the container itself");
}

static void run_id(struct command_call *call) {
    reply_integer(call->reply, (int64_t)call_session(call)->id);
}

static void run_info(struct command_call *call) {
    struct buffer text = {0};
    client_describe(call_client(call), &text);
    buffer_append_byte(&text, '\n');
    reply_verbatim(call->reply, "txt", buffer_bytes(&text));
    buffer_clear(&text);
}

static void run_setname(struct command_call *call) {
    struct session *session = call_session(call);
    if (!commands_is_plain_name(call->args[2])) {
        reply_error(call->reply, COMMANDS_NAME_ERROR);
        return;
    }
    session->name.size = 0;
    buffer_append_bytes(&session->name, call->args[2]);
    reply_ok(call->reply);
}

static void run_getname(struct command_call *call) {
    const struct session *session = call_session(call);
    if (session->name.size == 0)
        reply_null(call->reply);
    else
        reply_bulk(call->reply, buffer_bytes(&session->name));
}

/* Redis 7.2's, because every newer client library sends it. */
static void run_setinfo(struct command_call *call) {
    struct session *session = call_session(call);
    static const char *const names[] = {"lib-name", "lib-ver"};
    struct buffer *const values[] = {&session->library_name, &session->library_version};
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        if (!command_option(call, 2, names[i])) continue;
        if (!commands_is_plain_name(call->args[3])) {
            reply_error_format(call->reply,
                               "ERR %s cannot contain spaces, newlines or special characters.",
                               names[i]);
            return;
        }
        values[i]->size = 0;
        buffer_append_bytes(values[i], call->args[3]);
        reply_ok(call->reply);
        return;
    }
    reply_error_format(call->reply, "ERR Unrecognized option '%.*s'", (int)call->args[2].size,
                       call->args[2].data);
}

static void run_reply(struct command_call *call) {
    struct session *session = call_session(call);
    if (command_option(call, 2, "ON")) {
        session->reply_mode = SESSION_REPLY_ON;
        reply_ok(call->reply);
    } else if (command_option(call, 2, "OFF")) {
        session->reply_mode = SESSION_REPLY_OFF;
        call->reply->out = NULL;
    } else if (command_option(call, 2, "SKIP")) {
        if (session->reply_mode != SESSION_REPLY_OFF) session->reply_mode = SESSION_REPLY_SKIP;
        call->reply->out = NULL;
    } else {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    }
}

static void set_switch(struct command_call *call, bool *setting) {
    bool on = command_option(call, 2, "ON");
    if (!on && !command_option(call, 2, "OFF")) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    *setting = on;
    reply_ok(call->reply);
}

static void run_no_evict(struct command_call *call) {
    set_switch(call, &call_session(call)->memory.no_evict);
    replica_client_recount(call_session(call));
}

static void run_no_touch(struct command_call *call) {
    set_switch(call, &call_session(call)->no_touch);
}

/* Unknown capabilities are ignored. Every node serves every command, so no client is ever
 * redirected, and the capability matters only to the CAPA filter. */
static void run_capa(struct command_call *call) {
    for (uint32_t i = 2; i < call->count; i++)
        call_client(call)->follows_redirects |= command_option(call, i, "redirect");
    reply_ok(call->reply);
}

/* --- LIST and KILL --------------------------------------------------------------------------- */

static struct client *find_client(const struct server *server, uint64_t id) {
    struct client *client = server->clients;
    while (client != NULL && client->session->id != id)
        client = client->next;
    return client;
}

/* A killed client stays in the list until the end of the event-loop iteration. */
static void append_line(const struct client *client, struct buffer *text) {
    if (client->closing) return;
    client_describe(client, text);
    buffer_append_byte(text, '\n');
}

static bool list_ids(struct command_call *call, struct buffer *text) {
    for (uint32_t i = 3; i < call->count; i++) {
        int64_t id;
        if (!number_parse_i64(call->args[i], &id)) {
            reply_error(call->reply, "ERR Invalid client ID");
            return false;
        }
        const struct client *client = find_client(call_server(call), (uint64_t)id);
        if (client != NULL) append_line(client, text);
    }
    return true;
}

static bool list_matching(struct command_call *call, struct buffer *text) {
    struct client_filter filter = {0};
    if (!client_filter_parse(call, &filter)) return false;
    for (const struct client *client = call_server(call)->clients; client != NULL;
         client = client->next)
        if (client_filter_matches(&filter, client, call_client(call))) append_line(client, text);
    return true;
}

/* Without other filters, ID lists the clients in the order of its arguments, as in Redis. */
static bool has_only_ids(const struct command_call *call) {
    for (uint32_t i = 3; i < call->count; i++)
        if (client_filter_is_keyword(call->args[i])) return false;
    return call->count > 3 && command_option(call, 2, "ID");
}

static void run_list(struct command_call *call) {
    struct buffer text = {0};
    bool done = has_only_ids(call) ? list_ids(call, &text) : list_matching(call, &text);
    if (done) reply_verbatim(call->reply, "txt", buffer_bytes(&text));
    buffer_clear(&text);
}

static uint64_t kill_matching(struct command_call *call, const struct client_filter *filter) {
    struct client *me = call_client(call);
    uint64_t count = 0;
    for (struct client *client = call_server(call)->clients; client != NULL;
         client = client->next) {
        if (client->closing || !client_filter_matches(filter, client, me)) continue;
        count++;
        if (client == me) /* the reply leaves first */
            session_end(client->session, SESSION_ENDS_AFTER_OUTPUT);
        else
            client_close_later(client);
    }
    return count;
}

static void run_kill(struct command_call *call) {
    bool is_old_form = call->count == 3; /* one address, which may be the caller's */
    struct client_filter filter = {.skips_caller = !is_old_form};
    if (!is_old_form) {
        if (!client_filter_parse(call, &filter)) return;
        user_kill_finish(call, &filter, kill_matching(call, &filter));
        return;
    }
    filter.required[CLIENT_FIELD_ADDR] =
        (struct client_condition){.values = &call->args[2], .count = 1};
    if (kill_matching(call, &filter) > 0)
        reply_ok(call->reply);
    else
        reply_error(call->reply, "ERR No such client");
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "CACHING (YES|NO)",
        "    Enable/disable tracking of the keys for next command in OPTIN/OPTOUT modes.",
        "GETREDIR",
        "    Return the client ID we are redirecting to when tracking is enabled.",
        "GETNAME",
        "    Return the name of the current connection.",
        "ID",
        "    Return the ID of the current connection.",
        "INFO",
        "    Return information about the current client connection.",
        "KILL <ip:port>",
        "    Kill connection made from <ip:port>.",
        "KILL <option> <value> [<option> <value> [...]]",
        "    Kill connections. Options are:",
        "    * ADDR (<ip:port>|<unixsocket>:0)",
        "      Kill connections made from the specified address",
        "    * LADDR (<ip:port>|<unixsocket>:0)",
        "      Kill connections made to specified local address",
        "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
        "      Kill connections by type.",
        "    * USER <username>",
        "      Kill connections authenticated by <username>.",
        "    * SKIPME (YES|NO)",
        "      Skip killing current connection (default: yes).",
        "    * ID <id> [<id> ...], IP <ip>, NAME <name>, LIB-NAME <name>, LIB-VER <version>,",
        "      DB <index>, FLAGS <letters>, CAPA <letters>",
        "      Match on that property. Prefix one of these, or ADDR, LADDR, TYPE or USER,",
        "      with NOT- to exclude its matches.",
        "    * MAXAGE <seconds>, IDLE <seconds>",
        "      Match connections that have been open, or idle, for at least that long.",
        "LIST [options ...]",
        "    Return information about client connections. Options:",
        "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
        "      Return clients of specified type.",
        "    * ID <id> [<id> ...]",
        "      Return the clients with these IDs.",
        "    * Any other option of KILL. SKIPME is NO by default.",
        "UNPAUSE",
        "    Stop the current client pause, resuming traffic.",
        "PAUSE <timeout> [WRITE|ALL]",
        "    Suspend all, or just write, clients for <timeout> milliseconds.",
        "REPLY (ON|OFF|SKIP)",
        "    Control the replies sent to the current connection.",
        "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
        "         [OPTIN] [OPTOUT] [NOLOOP]",
        "    Control server assisted client side caching.",
        "TRACKINGINFO",
        "    Report tracking status for the current connection.",
        "SETNAME <name>",
        "    Assign the name <name> to the current connection.",
        "UNBLOCK <clientid> [TIMEOUT|ERROR]",
        "    Unblock the specified blocked client.",
        "SETINFO (LIB-NAME|LIB-VER) <value>",
        "    Say which client library this connection comes from.",
        "NO-EVICT (ON|OFF)",
        "    Protect current client connection from eviction.",
        "NO-TOUCH (ON|OFF)",
        "    While on, only TOUCH counts as a use of a key for LRU and LFU eviction.",
        "CAPA <capability> [<capability> ...]",
        "    Declare what this client supports. The only known capability is REDIRECT.",
    };
    commands_reply_help(call, lines, COUNT_OF(lines));
}

/* --- rows ---------------------------------------------------------------------------------------
 */

#define CLIENT_FLAGS (COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE)

/* The filters that both LIST and KILL have gained since Redis 7.0. */
#define NEWER_FILTERS                                                                              \
    "i:maxage=MAXAGE@7.4.0? i:idle=IDLE@9.0.0? s:ip=IP@9.0.0? s:name=NAME@9.0.0? "                 \
    "s:lib-name=LIB-NAME@9.0.0? s:lib-ver=LIB-VER@9.0.0? i:db=DB@9.0.0? s:flags=FLAGS@9.0.0? "     \
    "s:capa=CAPA@9.0.0? i:not-id=NOT-ID@9.0.0?* s:not-type=NOT-TYPE@9.0.0? "                       \
    "s:not-user=NOT-USER@9.0.0? s:not-addr=NOT-ADDR@9.0.0? s:not-laddr=NOT-LADDR@9.0.0? "          \
    "s:not-ip=NOT-IP@9.0.0? s:not-name=NOT-NAME@9.0.0? s:not-lib-name=NOT-LIB-NAME@9.0.0? "        \
    "s:not-lib-ver=NOT-LIB-VER@9.0.0? i:not-db=NOT-DB@9.0.0? s:not-flags=NOT-FLAGS@9.0.0? "        \
    "s:not-capa=NOT-CAPA@9.0.0?"

static const struct command client_commands[] = {
    {.id = 720,
     .name = "client",
     .run = run_client,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "connection",
     .since = "2.4.0",
     .complexity = "Depends on subcommand.",
     .summary = "A container for client connection commands"},
    {.id = 721,
     .name = "client|id",
     .scope = SCOPE_NODE,
     .run = run_id,
     .arity = 2,
     .place = COMMAND_SESSION,
     .flags = CLIENT_FLAGS,
     .categories = "connection",
     .group = "connection",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Returns the client ID for the current connection"},
    {.id = 722,
     .name = "client|info",
     .scope = SCOPE_NODE,
     .run = run_info,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = CLIENT_FLAGS,
     .categories = "connection",
     .tips = "nondeterministic_output",
     .group = "connection",
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Returns information about the current client connection."},
    {.id = 723,
     .name = "client|list",
     .scope = SCOPE_NODE,
     .run = run_list,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = CLIENT_FLAGS | COMMAND_ADMIN,
     .categories = "connection",
     .tips = "nondeterministic_output",
     .group = "connection",
     .since = "2.4.0",
     .complexity = "O(N) where N is the number of client connections",
     .summary = "Get the list of client connections",
     .arguments = "o:normal_master_replica_pubsub=TYPE@5.0.0?(t:normal=NORMAL t:master=MASTER "
                  "t:replica=REPLICA t:pubsub=PUBSUB) b:id=ID@6.2.0?(i:client-id*) "
                  "s:username=USER@8.1.0? s:addr=ADDR@8.1.0? s:laddr=LADDR@8.1.0? "
                  "s:yes/no=SKIPME@8.1.0? " NEWER_FILTERS},
    {.id = 724,
     .name = "client|setname",
     .scope = SCOPE_NODE,
     .run = run_setname,
     .arity = 3,
     .place = COMMAND_SESSION,
     .flags = CLIENT_FLAGS | COMMAND_IGNORES_PAUSE,
     .categories = "connection",
     .group = "connection",
     .since = "2.6.9",
     .complexity = "O(1)",
     .summary = "Set the current connection name",
     .arguments = "s:connection-name"},
    {.id = 725,
     .name = "client|getname",
     .scope = SCOPE_NODE,
     .run = run_getname,
     .arity = 2,
     .place = COMMAND_SESSION,
     .flags = CLIENT_FLAGS,
     .categories = "connection",
     .group = "connection",
     .since = "2.6.9",
     .complexity = "O(1)",
     .summary = "Get the current connection name"},
    {.id = 726,
     .name = "client|setinfo",
     .scope = SCOPE_NODE,
     .run = run_setinfo,
     .arity = 4,
     .place = COMMAND_SESSION,
     .flags = CLIENT_FLAGS | COMMAND_IGNORES_PAUSE,
     .categories = "connection",
     .group = "connection",
     .since = "7.2.0",
     .complexity = "O(1)",
     .summary = "Set information specific to the client or connection"},
    {.id = 727,
     .name = "client|kill",
     .scope = SCOPE_NODE,
     .run = run_kill,
     .arity = -3,
     .place = COMMAND_LOCAL,
     .waits = true,
     .flags = CLIENT_FLAGS | COMMAND_ADMIN,
     .categories = "connection",
     .group = "connection",
     .since = "2.4.0",
     .complexity = "O(N) where N is the number of client connections",
     .summary = "Kill the connection of a client",
     .arguments = "o:filter(s:ip:port!2.8.12 o:new-format*(i:client-id=ID@2.8.12? "
                  "o:normal_master_slave_pubsub=TYPE@2.8.12?(t:normal=NORMAL t:master=MASTER@3.2.0 "
                  "t:slave=SLAVE t:replica=REPLICA@5.0.0 t:pubsub=PUBSUB) s:username=USER? "
                  "s:ip:port=ADDR? s:ip:port=LADDR@6.2.0? s:yes/no=SKIPME? " NEWER_FILTERS "))"},
    {.id = 728,
     .name = "client|reply",
     .scope = SCOPE_NODE,
     .run = run_reply,
     .arity = 3,
     .place = COMMAND_SESSION,
     .pipelines = true,
     .flags = CLIENT_FLAGS | COMMAND_TURNS_REPLIES,
     .categories = "connection",
     .group = "connection",
     .since = "3.2.0",
     .complexity = "O(1)",
     .summary = "Instruct the server whether to reply to commands",
     .arguments = "o:on_off_skip(t:on=ON t:off=OFF t:skip=SKIP)"},
    {.id = 729,
     .name = "client|no-evict",
     .scope = SCOPE_NODE,
     .run = run_no_evict,
     .arity = 3,
     .place = COMMAND_SESSION,
     .flags = CLIENT_FLAGS | COMMAND_ADMIN,
     .categories = "connection",
     .group = "connection",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Set client eviction mode for the current connection",
     .arguments = "o:enabled(t:on=ON t:off=OFF)"},
    {.id = 740,
     .name = "client|no-touch",
     .scope = SCOPE_NODE,
     .run = run_no_touch,
     .arity = 3,
     .place = COMMAND_SESSION,
     .script_level = LEVEL_OF_REDIS_8,
     .flags = CLIENT_FLAGS,
     .categories = "connection",
     .group = "connection",
     .since = "7.2.0",
     .complexity = "O(1)",
     .summary = "Keep this connection's commands out of the LRU and LFU statistics of keys",
     .arguments = "o:enabled(t:on=ON t:off=OFF)"},
    {.id = 741,
     .name = "client|capa",
     .scope = SCOPE_NODE,
     .run = run_capa,
     .arity = -3,
     .place = COMMAND_SESSION,
     .script_level = LEVEL_OF_REDIS_8,
     .flags = CLIENT_FLAGS | COMMAND_ALLOW_BUSY | COMMAND_IGNORES_PAUSE,
     .categories = "connection",
     .group = "connection",
     .since = "8.0.0",
     .complexity = "O(N) where N is the number of capabilities",
     .summary = "Declare the capabilities of this connection's client",
     .arguments = "s:capability*"},
    {.id = 730,
     .name = "client|help",
     .scope = SCOPE_NODE,
     .run = run_help,
     .arity = 2,
     .place = COMMAND_SESSION,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "connection",
     .group = "connection",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Show helpful text about the different subcommands"},
    {.id = 734,
     .name = "client|pause",
     .scope = SCOPE_SHARD,
     .run = pause_run,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .level = LEVEL_OF_PAUSES,
     .flags = CLIENT_FLAGS | COMMAND_ADMIN | COMMAND_NEVER_GROWS,
     .categories = "connection",
     .group = "connection",
     .since = "2.9.50",
     .complexity = "O(1)",
     .summary = "Stop processing commands from clients for some time",
     .arguments = "i:timeout o:mode@6.2.0?(t:write=WRITE t:all=ALL)"},
    {.id = 735,
     .name = "client|unpause",
     .scope = SCOPE_SHARD,
     .run = pause_run_unpause,
     .arity = 2,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .level = LEVEL_OF_PAUSES,
     .flags = CLIENT_FLAGS | COMMAND_ADMIN | COMMAND_IGNORES_PAUSE | COMMAND_NEVER_GROWS,
     .categories = "connection",
     .group = "connection",
     .since = "6.2.0",
     .complexity = "O(N) Where N is the number of paused clients",
     .summary = "Resume processing of clients that were paused"},
    {.id = 733,
     .name = "client|unblock",
     .scope = SCOPE_NODE,
     .run = waiters_run_unblock,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .level = LEVEL_OF_WAITERS,
     .flags = CLIENT_FLAGS | COMMAND_ADMIN | COMMAND_NEVER_GROWS,
     .categories = "connection",
     .group = "connection",
     .since = "5.0.0",
     .complexity = "O(log N) where N is the number of client connections",
     .summary = "Unblock a client blocked in a blocking command from a different connection",
     .arguments = "i:client-id o:timeout_error?(t:timeout=TIMEOUT t:error=ERROR)"},
};

const struct command_family *client_family(void) {
    static const struct command_family family = {client_commands, COUNT_OF(client_commands)};
    return &family;
}
