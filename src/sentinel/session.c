/* session.c: parses the requests of a session, and finds, checks and runs their commands. */
#include "base/memory.h"
#include "src/sentinel/session_internal.h"

const char sentinel_in_progress[] = "";

/* --- master names ---------------------------------------------------------------------------- */

bool sentinel_next_name(struct bytes *rest, struct bytes *name) {
    if (rest->size == 0) return false;
    const char *space = memchr(rest->data, ' ', rest->size);
    *name = bytes_slice(*rest, 0, space == NULL ? rest->size : (size_t)(space - rest->data));
    *rest = bytes_slice(*rest, name->size + (space != NULL), SIZE_MAX);
    return true;
}

bool sentinel_has_name(const struct sentinel_service *service, struct bytes name) {
    struct bytes rest = bytes_of_text(service->master_names), known;
    while (sentinel_next_name(&rest, &known))
        if (bytes_equal(known, name)) return true;
    return false;
}

/* --- finding a command ----------------------------------------------------------------------- */

const struct sentinel_command *sentinel_find_command(struct bytes name) {
    struct sentinel_commands all = sentinel_commands();
    for (uint32_t i = 0; i < all.count; i++)
        if (bytes_equal_ignoring_case(name, bytes_of_text(all.at[i].name))) return &all.at[i];
    return NULL;
}

uint32_t sentinel_subcommand_count(const struct sentinel_command *container) {
    struct sentinel_commands all = sentinel_commands();
    if (strchr(container->name, '|') != NULL) return 0;
    const struct sentinel_command *next = container + 1;
    while (next < all.at + all.count && strchr(next->name, '|') != NULL)
        next++;
    return (uint32_t)(next - container - 1);
}

static void reply_unknown_command(const struct sentinel_call *call) {
    struct buffer shown = {0};
    for (uint32_t i = 1; i < call->count && shown.size < SENTINEL_NAME_MAX; i++) {
        struct bytes part = bytes_slice(call->args[i], 0, SENTINEL_NAME_MAX - shown.size);
        buffer_append_format(&shown, "'%.*s' ", (int)part.size, part.data);
    }
    buffer_append_byte(&shown, '\0');
    reply_error_format(call->reply, "ERR unknown command '%.*s', with args beginning with: %s",
                       sentinel_shown_size(call->args[0]), call->args[0].data, shown.data);
    buffer_clear(&shown);
}

static const struct sentinel_command *find_subcommand(const struct sentinel_call *call,
                                                      const struct sentinel_command *container) {
    size_t size = strlen(container->name);
    for (uint32_t i = sentinel_subcommand_count(container); i > 0; i--)
        if (bytes_equal_ignoring_case(call->args[1], bytes_of_text(container[i].name + size + 1)))
            return &container[i];
    char upper[SENTINEL_NAME_MAX] = {0};
    for (size_t i = 0; i < size; i++)
        upper[i] = (char)(container->name[i] - 'a' + 'A');
    reply_error_format(call->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.",
                       sentinel_shown_size(call->args[1]), call->args[1].data, upper);
    return NULL;
}

/* NULL after an error reply. */
static const struct sentinel_command *resolve(const struct sentinel_call *call) {
    const struct sentinel_command *command = sentinel_find_command(call->args[0]);
    if (command == NULL || strchr(command->name, '|') != NULL) {
        reply_unknown_command(call);
        return NULL;
    }
    if (call->count > 1 && sentinel_subcommand_count(command) > 0)
        command = find_subcommand(call, command);
    if (command == NULL) return NULL;
    int count = (int)call->count;
    if (command->arity > 0 ? count == command->arity : count >= -command->arity) return command;
    reply_error_format(call->reply, "ERR wrong number of arguments for '%s' command",
                       command->name);
    return NULL;
}

/* --- running it ------------------------------------------------------------------------------ */

/* A web page can make a browser send an HTTP request whose body has commands. */
static bool is_http(struct bytes name) {
    return bytes_equal_ignoring_case(name, BYTES("post")) ||
           bytes_equal_ignoring_case(name, BYTES("host:"));
}

/* An operator can always authenticate and end the pause. A failover that has begun goes on. */
static bool awaits_master(const struct sentinel_call *call) {
    const struct sentinel_tracker *tracker = call->service->tracker;
    return tracker->state == SENTINEL_MASTER_AWAITED ||
           (sentinel_tracker_predecessor(tracker) != NULL &&
            sentinel_library_resends(buffer_bytes(&call->session->library_name)));
}

static bool is_paused(const struct sentinel_call *call) {
    const struct sentinel_service *service = call->service;
    return service->tracker->topology.now_us < service->paused_until_us &&
           !(call->command->flags & SENTINEL_NO_AUTH) && !call->session->awaits_failover &&
           call->command->run != sentinel_run_client_unpause;
}

static void run_if_authorized(struct sentinel_call *call) {
    const struct sentinel_command *command = call->command;
    const char *error = command->flags & SENTINEL_ADMIN
                            ? call->service->authorize_command(call->session, command->name)
                            : NULL;
    if (error != NULL)
        reply_error(call->reply, error);
    else
        command->run(call);
    /* As in Redis, CLIENT CACHING applies up to the next command other than CLIENT. */
    if (!sentinel_is_option(call, 0, "client"))
        call->session->tracking.flags &= (uint8_t)~TRACKING_CHOSEN;
}

static void run_request(struct sentinel_call *call) {
    struct sentinel_session *session = call->session;
    const struct sentinel_service *service = call->service;
    if (is_http(call->args[0])) {
        session->is_ending = true;
        return;
    }
    call->command = resolve(call);
    if (call->command == NULL) return;
    uint32_t flags = call->command->flags;
    bool is_subscriber = session->subscription_count > 0 && !session->uses_resp3;
    if (!session->is_authenticated && !(flags & SENTINEL_NO_AUTH))
        reply_error(call->reply, "NOAUTH Authentication required.");
    else if (is_subscriber && !(flags & SENTINEL_FOR_SUBSCRIBERS))
        reply_error_format(call->reply,
                           "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING "
                           "/ QUIT / RESET are allowed in this context",
                           call->command->name);
    else if ((flags & SENTINEL_NAMES_MASTER) && !sentinel_has_name(service, call->args[2]))
        reply_error(call->reply, "ERR No such master with that name");
    else if (is_paused(call) || ((flags & SENTINEL_NEEDS_MASTER) && awaits_master(call)))
        session->is_held = true;
    else
        run_if_authorized(call);
}

static void end_with_error(struct sentinel_session *session, struct reply *reply,
                           const char *error) {
    reply_error(reply, error);
    session->is_ending = true;
}

/* Runs the request at *offset and moves the offset past it. False if there is none to run now. */
static bool run_next(struct sentinel_session *session, const struct sentinel_service *service,
                     size_t *offset) {
    const struct request_limits limits = {.bulk_max = SENTINEL_INPUT_MAX,
                                          .args_max = SENTINEL_ARGUMENTS_MAX};
    struct reply reply = {.out = &session->output, .protocol = session->uses_resp3 ? 3 : 2};
    struct request_parser *parser = &session->parser;
    enum request_status status = request_parse(parser, &limits, session->input.data + *offset,
                                               session->input.size - *offset);
    if (status == REQUEST_ERROR) {
        char error[REQUEST_ERROR_SIZE];
        request_error(parser, error);
        end_with_error(session, &reply, error);
        return false;
    }
    if (status == REQUEST_NEED_MORE) {
        *offset += parser->consumed;
        if (session->input.size - *offset >= SENTINEL_INPUT_MAX)
            end_with_error(session, &reply, "ERR Protocol error: too big request for a Sentinel");
        return false;
    }
    if (parser->count > SENTINEL_ARGUMENTS_MAX) { /* the parser does not limit inline requests */
        end_with_error(session, &reply, "ERR Protocol error: invalid multibulk length");
        return false;
    }
    enum sentinel_reply_mode mode = session->reply_mode;
    if (mode != SENTINEL_REPLY_ON) reply.out = NULL;
    if (mode == SENTINEL_REPLY_SKIP) session->reply_mode = SENTINEL_REPLY_ON;
    run_request(&(struct sentinel_call){.session = session,
                                        .service = service,
                                        .args = parser->args,
                                        .count = parser->count,
                                        .reply = &reply});
    if (session->is_held) {
        session->reply_mode = mode;
        return false;
    }
    *offset += parser->consumed;
    session->commands++;
    return true;
}

void sentinel_session_run(struct sentinel_session *session,
                          const struct sentinel_service *service) {
    if (!service->requires_password) session->is_authenticated = true;
    if (session->output.size >= SENTINEL_OUTPUT_PAUSE) return;
    session->is_held = false;
    size_t offset = 0;
    while (offset < session->input.size && !session->is_ending &&
           session->output.size < SENTINEL_OUTPUT_PAUSE && run_next(session, service, &offset))
        continue;
    buffer_consume(&session->input, offset);
}

void sentinel_session_clear(struct sentinel_session *session) {
    buffer_clear(&session->input);
    buffer_clear(&session->output);
    request_clear(&session->parser);
    buffer_clear(&session->name);
    buffer_clear(&session->library_name);
    buffer_clear(&session->library_version);
    buffer_clear(&session->user);
    buffer_clear(&session->tracking.prefixes);
    memory_release(session->subscriptions);
    *session = (struct sentinel_session){0};
}

/* --- the table ------------------------------------------------------------------------------- */

enum {
    OPEN = SENTINEL_NO_AUTH,
    PUBSUB = SENTINEL_FOR_SUBSCRIBERS,
    HELD = SENTINEL_NEEDS_MASTER,
    NAMED = SENTINEL_NAMES_MASTER,
    ADMIN = SENTINEL_ADMIN,
};

static const char list_replicas[] = "List the members other than the master.";
static const char show_master[] = "Describe the leader as a master.";
static const char show_masters[] = "Show the state of the master under each of its names.";
static const char show_address[] = "Return the host and port of the master.";
static const char no_keys[] = "Return an error: no command of this port has keys.";
static const char show_help[] = "List these subcommands.";
static const char set_names[] =
    "this port reports only its own cluster; set sentinel-master-name and restart the node";
static const char no_votes[] = "the nodes elect their leader with Raft; do not list this port in "
                               "the configuration of a Redis Sentinel";

static const struct sentinel_command commands[] = {
    {"auth", sentinel_run_auth, -2, OPEN, "", "Log in to this port."},
    {"hello", sentinel_run_hello, -1, OPEN, "", "Choose the protocol version."},
    {"ping", sentinel_run_ping, -1, PUBSUB, "", "Check the connection."},
    {"quit", sentinel_run_quit, -1, OPEN | PUBSUB, "", "Reply with OK, and disconnect."},
    {"info", sentinel_run_info, -1, 0, "", "Show the state of this Sentinel."},
    {"role", sentinel_run_role, 1, 0, "", "Return the role and the master names."},
    {"subscribe", sentinel_run_subscribe, -2, PUBSUB, "", "Subscribe to events."},
    {"psubscribe", sentinel_run_subscribe, -2, PUBSUB, "", "Subscribe to events by pattern."},
    {"unsubscribe", sentinel_run_unsubscribe, -1, PUBSUB, "", "End subscriptions."},
    {"punsubscribe", sentinel_run_unsubscribe, -1, PUBSUB, "", "End pattern subscriptions."},

    {"client", NULL, -2, 0, "", "Inspect or manage the connections of this port."},
    {"client|caching", sentinel_run_client_caching, 3, 0, " YES|NO",
     "Choose whether the next command is tracked."},
    {"client|getname", sentinel_run_client_getname, 2, 0, "", "Return the connection's name."},
    {"client|getredir", sentinel_run_client_getredir, 2, 0, "",
     "Return the id that CLIENT TRACKING redirects to."},
    {"client|id", sentinel_run_client_id, 2, 0, "", "Return the connection's id."},
    {"client|info", sentinel_run_client_info, 2, 0, "", "Describe the connection."},
    {"client|kill", sentinel_run_client_kill, -3, ADMIN, " <ip:port> | <filter> <value> ...",
     "Close connections by ID, TYPE, ADDR, LADDR, USER, MAXAGE and SKIPME."},
    {"client|list", sentinel_run_client_list, -2, ADMIN, " [TYPE <type> | ID <id> ...]",
     "Describe the connections."},
    {"client|no-evict", sentinel_run_client_no_evict, 3, 0, " ON|OFF",
     "Return OK: connections of this port are never evicted."},
    {"client|pause", sentinel_run_client_pause, -3, ADMIN, " <milliseconds> [WRITE|ALL]",
     "Suspend the commands of this port."},
    {"client|reply", sentinel_run_client_reply, 3, 0, " ON|OFF|SKIP", "Turn replies on or off."},
    {"client|setinfo", sentinel_run_client_setinfo, 4, 0, " LIB-NAME|LIB-VER <value>",
     "Record the client library."},
    {"client|setname", sentinel_run_client_setname, 3, 0, " <name>", "Name the connection."},
    {"client|tracking", sentinel_run_client_tracking, -3, 0, " ON|OFF [<option> ...]",
     "Turn tracking on or off. This port has no keys to invalidate."},
    {"client|trackinginfo", sentinel_run_client_trackinginfo, 2, 0, "",
     "Return the tracking settings."},
    {"client|unblock", sentinel_run_client_unblock, -3, 0, " <id> [TIMEOUT|ERROR]",
     "Return 0: this port has no blocking commands."},
    {"client|unpause", sentinel_run_client_unpause, 2, ADMIN, "", "End CLIENT PAUSE."},
    {"client|help", sentinel_run_help, 2, 0, "", show_help},

    {"command", sentinel_run_command_info, -1, 0, "", "Describe the commands of this port."},
    {"command|count", sentinel_run_command_count, 2, 0, "", "Count this port's commands."},
    {"command|docs", sentinel_run_command_docs, -2, 0, " [<name> ...]", "Summarize commands."},
    {"command|getkeys", sentinel_run_command_getkeys, -3, 0, " <command> ...", no_keys},
    {"command|getkeysandflags", sentinel_run_command_getkeys, -3, 0, " <command> ...", no_keys},
    {"command|info", sentinel_run_command_info, -2, 0, " [<name> ...]", "Describe commands."},
    {"command|list", sentinel_run_command_list, -2, 0, " [FILTERBY PATTERN <pattern>]",
     "List the names of the commands."},
    {"command|help", sentinel_run_help, 2, 0, "", show_help},

    {"sentinel", NULL, -2, 0, "", "Discover the master and the other members."},
    {"sentinel|ckquorum", sentinel_run_ckquorum, 3, NAMED, " <name>",
     "Check that a majority of the voters is reachable."},
    {"sentinel|failover", sentinel_run_failover, 3, NAMED, " <name>",
     "Transfer leadership to another node."},
    {"sentinel|get-master-addr-by-name", sentinel_run_master_address, 3, HELD, " <name>",
     show_address},
    {"sentinel|get-primary-addr-by-name", sentinel_run_master_address, 3, HELD, " <name>",
     show_address},
    {"sentinel|master", sentinel_run_master, 3, NAMED | HELD, " <name>", show_master},
    {"sentinel|primary", sentinel_run_master, 3, NAMED | HELD, " <name>", show_master},
    {"sentinel|masters", sentinel_run_masters, 2, HELD, "", show_masters},
    {"sentinel|primaries", sentinel_run_masters, 2, HELD, "", show_masters},
    {"sentinel|myid", sentinel_run_myid, 2, 0, "",
     "Show the id by which other ports list this one."},
    {"sentinel|pending-scripts", sentinel_run_pending_scripts, 2, 0, "",
     "Return an empty list: there are no notification scripts."},
    {"sentinel|replicas", sentinel_run_replicas, 3, NAMED | HELD, " <name>", list_replicas},
    {"sentinel|slaves", sentinel_run_replicas, 3, NAMED | HELD, " <name>", list_replicas},
    {"sentinel|reset", sentinel_run_reset, 3, 0, " <pattern>",
     "Count the matching master names. There is no learned state to reset."},
    {"sentinel|sentinels", sentinel_run_sentinels, 3, NAMED | HELD, " <name>",
     "List the Sentinel ports of the other members."},
    {"sentinel|help", sentinel_run_help, 2, 0, "", show_help},
    {"sentinel|monitor", sentinel_run_refused, 6, 0, "", set_names},
    {"sentinel|remove", sentinel_run_refused, 3, 0, "", set_names},
    {"sentinel|set", sentinel_run_refused, -5, 0, "",
     "use CONFIG SET on the data port, for example for raft-election-timeout"},
    {"sentinel|config", sentinel_run_refused, -4, 0, "",
     "use CONFIG GET and CONFIG SET on the data port"},
    {"sentinel|flushconfig", sentinel_run_refused, 2, 0, "", "use CONFIG REWRITE on the data port"},
    {"sentinel|info-cache", sentinel_run_refused, -3, 0, "", "use INFO on each node's data port"},
    {"sentinel|is-master-down-by-addr", sentinel_run_refused, 6, 0, "", no_votes},
    {"sentinel|is-primary-down-by-addr", sentinel_run_refused, 6, 0, "", no_votes},
};

struct sentinel_commands sentinel_commands(void) {
    return (struct sentinel_commands){commands, COUNT_OF(commands)};
}
