/* tracking_commands.c: CLIENT TRACKING and its kin: which keys a client wants to hear of, because
 * it caches them (src/replica/session/tracking.h). All are done as soon as they are parsed: what
 * the client sends next is noted, or not, by what it said before. */
#include "src/replica/session/tracking.h"

#include "src/server/commands/commands.h"

static bool has_client(const struct server *server, uint64_t id) {
    for (const struct client *client = server->clients; client != NULL; client = client->next)
        if (client->session->id == id) return true;
    return false;
}

static const char *check_target(const void *context, uint64_t id) {
    const struct session *session = context;
    if (has_client(session->server, id)) return NULL;
    if (id == 0 || (id ^ session->id) >> SESSION_ID_NODE_SHIFT == 0)
        return "ERR The client ID you want redirect to does not exist";
    return "ERR The client ID you want redirect to belongs to another node: "
           "both clients have to be connected to the same one";
}

/* The caller clears `prefixes`. */
static struct tracking_wish current_state(struct command_call *call, struct buffer *prefixes) {
    const struct session *session = call_session(call);
    struct tracking_wish current = {.flags = session->tracking, .target = session->tracking_target};
    current.prefix_count = session_prefixes(call_server(call)->replica, session, prefixes);
    current.prefixes = (const struct bytes *)(const void *)prefixes->data;
    return current;
}

static void run_tracking(struct command_call *call) {
    struct session *session = call_session(call);
    struct buffer present = {0}, prefixes = {0};
    struct tracking_request request = {call->args, call->count, current_state(call, &present),
                                       check_target, session};
    struct tracking_wish wish;
    if (tracking_parse(&request, &wish, &prefixes, call->reply)) {
        session_track(call_server(call)->replica, session, wish.flags & TRACKING_ON ? &wish : NULL);
        reply_ok(call->reply);
    }
    buffer_clear(&prefixes);
    buffer_clear(&present);
}

static void run_caching(struct command_call *call) {
    struct session *session = call_session(call);
    const char *problem = tracking_caching_error(session->tracking, call->args[2]);
    if (problem != NULL) {
        reply_error(call->reply, problem);
        return;
    }
    session->tracking |= TRACKING_CHOSEN;
    reply_ok(call->reply);
}

static void run_getredir(struct command_call *call) {
    const struct session *session = call_session(call);
    struct tracking_wish current = {.flags = session->tracking, .target = session->tracking_target};
    tracking_reply_target(&current, call->reply);
}

static void run_trackinginfo(struct command_call *call) {
    struct buffer prefixes = {0};
    struct tracking_wish current = current_state(call, &prefixes);
    tracking_reply_info(&current, call->reply);
    buffer_clear(&prefixes);
}

/* --- rows ---------------------------------------------------------------------------------------
 */

#define TRACKING_ROW                                                                               \
    .place = COMMAND_SESSION, .flags = COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE,         \
    .categories = "connection", .group = "connection"

static const struct command tracking_commands[] = {
    {.id = 731,
     .name = "client|trackinginfo",
     .scope = SCOPE_NODE,
     .run = run_trackinginfo,
     .arity = 2,
     TRACKING_ROW,
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Show this connection's options and prefixes of CLIENT TRACKING"},
    {.id = 732,
     .name = "client|getredir",
     .scope = SCOPE_NODE,
     .run = run_getredir,
     .arity = 2,
     TRACKING_ROW,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Show which connection receives this one's invalidations"},
    {.id = 738,
     .name = "client|tracking",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_tracking,
     .arity = -3,
     TRACKING_ROW,
     .since = "6.0.0",
     .complexity = "O(1) without prefixes, which are compared with each other",
     .summary = "Turn invalidation messages for this connection's cache on or off",
     .arguments = "o:status(t:on=ON t:off=OFF) i:client-id=REDIRECT? s:prefix=PREFIX?*+ "
                  "t:bcast=BCAST? t:optin=OPTIN? t:optout=OPTOUT? t:noloop=NOLOOP?"},
    {.id = 739,
     .name = "client|caching",
     .scope = SCOPE_NODE,
     .run = run_caching,
     .arity = 3,
     .pipelines = true,
     TRACKING_ROW,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Choose whether the next command's keys are tracked, under OPTIN or OPTOUT",
     .arguments = "o:mode(t:yes=YES t:no=NO)"},
};

const struct command_family *tracking_family(void) {
    static const struct command_family family = {tracking_commands, COUNT_OF(tracking_commands)};
    return &family;
}
