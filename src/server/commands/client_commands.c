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
    bool is_on = call_session(call)->memory.no_evict;
    set_switch(call, &is_on);
    replica_client_set_no_evict(call_session(call), is_on);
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
            client_dismiss(client);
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
        "    Track the next command's keys under OPTIN (YES), or skip them under OPTOUT (NO).",
        "GETREDIR",
        "    Show which connection receives this one's invalidations: 0 for itself, and -1 if",
        "    tracking is off.",
        "GETNAME",
        "    Show the label that SETNAME gave this connection.",
        "ID",
        "    Show the number that identifies this connection.",
        "INFO",
        "    Show this connection's line of LIST.",
        "KILL <ip:port>",
        "    Close this node's connection whose remote end has that address.",
        "KILL <option> <value> [<option> <value> [...]]",
        "    Close, and count, the connections that pass all of these filters:",
        "    * ADDR (<ip:port>|<unixsocket>:0)",
        "      The client's end has this address.",
        "    * LADDR (<ip:port>|<unixsocket>:0)",
        "      The node's end has this address.",
        "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
        "      The client is of this kind.",
        "    * USER <username>",
        "      The client is logged in as this user.",
        "    * SKIPME (YES|NO)",
        "      Only with NO can the caller close its own connection.",
        "    * ID <id> [<id> ...], IP <ip>, NAME <name>, LIB-NAME <name>, LIB-VER <version>,",
        "      DB <index>, FLAGS <letters>, CAPA <letters>",
        "      Match on that property. Prefix one of these, or ADDR, LADDR, TYPE or USER,",
        "      with NOT- to exclude its matches.",
        "    * MAXAGE <seconds>, IDLE <seconds>",
        "      Match connections that have been open, or idle, for at least that long.",
        "    * PASSWORD REMOVED",
        "      The client has logged in with a password that its user no longer has.",
        "LIST [options ...]",
        "    Describe this node's connections, one per line, or only those that pass filters:",
        "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
        "      The client is of this kind.",
        "    * ID <id> [<id> ...]",
        "      The client has one of these IDs.",
        "    * Any other option of KILL. SKIPME is NO by default.",
        "UNPAUSE",
        "    End PAUSE on every node.",
        "PAUSE <timeout> [WRITE|ALL]",
        "    Hold back writes, or all commands, on every node. <timeout> is in milliseconds.",
        "REPLY (ON|OFF|SKIP)",
        "    Turn this connection's replies on or off, or skip the next command's.",
        "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
        "         [OPTIN] [OPTOUT] [NOLOOP]",
        "    Turn invalidation messages for this connection's cache on or off.",
        "TRACKINGINFO",
        "    Show this connection's options and prefixes of TRACKING.",
        "SETNAME <name>",
        "    Label this connection in LIST and SLOWLOG. An empty <name> removes the label.",
        "UNBLOCK <clientid> [TIMEOUT|ERROR]",
        "    End that client's blocking command as if it had timed out, or with an error.",
        "SETINFO (LIB-NAME|LIB-VER) <value>",
        "    Say which client library this connection comes from.",
        "NO-EVICT (ON|OFF)",
        "    While on, maxmemory-clients never closes this connection.",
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
     .complexity = "That of the subcommand",
     .summary = "Inspect and control connections"},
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
     .summary = "Show the number that identifies this connection"},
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
     .summary = "Show this connection's line of CLIENT LIST"},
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
     .complexity = "O(N) for this node's N connections",
     .summary = "Describe this node's connections, one per line",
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
     .summary = "Label this connection in CLIENT LIST and SLOWLOG",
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
     .summary = "Show the label that CLIENT SETNAME gave this connection"},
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
     .summary = "Record the name or version of this connection's client library"},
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
     .complexity = "O(N) for this node's N connections",
     .summary = "Close the connections that match an address or filters",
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
     .summary = "Turn this connection's replies off or on, or skip the next one",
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
     .summary = "Exempt this connection from maxmemory-clients, or end the exemption",
     .arguments = "o:enabled(t:on=ON t:off=OFF)"},
    {.id = 740,
     .name = "client|no-touch",
     .scope = SCOPE_NODE,
     .run = run_no_touch,
     .arity = 3,
     .place = COMMAND_SESSION,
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
     .flags = CLIENT_FLAGS | COMMAND_ALLOW_BUSY | COMMAND_IGNORES_PAUSE,
     .categories = "connection",
     .group = "connection",
     .since = "8.0.0",
     .complexity = "O(1) per capability",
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
     .summary = "List the subcommands of CLIENT"},
    {.id = 734,
     .name = "client|pause",
     .scope = SCOPE_SHARD,
     .run = pause_run,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = CLIENT_FLAGS | COMMAND_ADMIN | COMMAND_NEVER_GROWS,
     .categories = "connection",
     .group = "connection",
     .since = "2.9.50",
     .complexity = "O(1)",
     .summary = "Hold back writes, or all commands, on every node until a timeout",
     .arguments = "i:timeout o:mode@6.2.0?(t:write=WRITE t:all=ALL)"},
    {.id = 735,
     .name = "client|unpause",
     .scope = SCOPE_SHARD,
     .run = pause_run_unpause,
     .arity = 2,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = CLIENT_FLAGS | COMMAND_ADMIN | COMMAND_IGNORES_PAUSE | COMMAND_NEVER_GROWS,
     .categories = "connection",
     .group = "connection",
     .since = "6.2.0",
     .complexity = "O(N) for N waiting clients",
     .summary = "End CLIENT PAUSE on every node"},
    {.id = 733,
     .name = "client|unblock",
     .scope = SCOPE_NODE,
     .run = waiters_run_unblock,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = CLIENT_FLAGS | COMMAND_ADMIN | COMMAND_NEVER_GROWS,
     .categories = "connection",
     .group = "connection",
     .since = "5.0.0",
     .complexity = "O(N) for the N keys that the client waits for",
     .summary = "End another client's blocking command with a timeout or an error",
     .arguments = "i:client-id o:timeout_error?(t:timeout=TIMEOUT t:error=ERROR)"},
};

const struct command_family *client_family(void) {
    static const struct command_family family = {client_commands, COUNT_OF(client_commands)};
    return &family;
}
