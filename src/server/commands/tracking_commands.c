/* tracking_commands.c: CLIENT TRACKING and its kin: which keys a client wants to hear of, because
 * it caches them (src/replica/session/tracking.h). All are done as soon as they are parsed: what
 * the client sends next is noted, or not, by what it said before. */
#include "src/replica/session/tracking.h"

#include "base/number.h"
#include "src/server/commands/commands.h"

static bool has_client(const struct server *server, uint64_t id) {
    for (const struct client *client = server->clients; client != NULL; client = client->next)
        if (client->session->id == id) return true;
    return false;
}

/* --- TRACKING -----------------------------------------------------------------------------------
 */

static const char *why_no_target(const struct session *session, uint64_t id) {
    if (id == 0 || (id ^ session->id) >> SESSION_ID_NODE_SHIFT == 0)
        return "ERR The client ID you want redirect to does not exist";
    return "ERR The client ID you want redirect to belongs to another node: "
           "both clients have to be connected to the same one";
}

static bool read_target(struct command_call *call, uint32_t at, uint64_t *target) {
    int64_t id;
    if (*target != 0) {
        reply_error(call->reply, "ERR A client can only redirect to a single other client");
        return false;
    }
    if (!command_integer(call, at, &id)) return false;
    if (!has_client(call_server(call), (uint64_t)id)) {
        reply_error(call->reply, why_no_target(call_session(call), (uint64_t)id));
        return false;
    }
    *target = (uint64_t)id;
    return true;
}

/* Prefixes are appended as struct bytes. */
static bool read_wish(struct command_call *call, struct tracking_wish *wish,
                      struct buffer *prefixes) {
    static const struct {
        const char *word;
        enum tracking_flag flag;
    } words[] = {{"bcast", TRACKING_BROADCAST},
                 {"optin", TRACKING_OPTIN},
                 {"optout", TRACKING_OPTOUT},
                 {"noloop", TRACKING_NOLOOP}};
    for (uint32_t at = 3; at < call->count; at++) {
        bool has_more = at + 1 < call->count, is_known = false;
        if (has_more && command_option(call, at, "redirect")) {
            if (!read_target(call, ++at, &wish->target)) return false;
            continue;
        }
        for (size_t i = 0; i < COUNT_OF(words) && !is_known; i++) {
            is_known = command_option(call, at, words[i].word);
            if (is_known) wish->flags |= (uint8_t)words[i].flag;
        }
        if (is_known) continue;
        if (!has_more || !command_option(call, at, "prefix")) {
            reply_error(call->reply, REPLY_SYNTAX_ERROR);
            return false;
        }
        buffer_append(prefixes, &call->args[++at], sizeof(struct bytes));
        wish->prefix_count++;
    }
    return true;
}

/* In Redis's order. */
static const char *why_not(const struct session *session, const struct tracking_wish *wish) {
    unsigned now = session->tracking, then = wish->flags;
    unsigned both = TRACKING_OPTIN | TRACKING_OPTOUT;
    if (wish->prefix_count > 0 && !(then & TRACKING_BROADCAST))
        return "ERR PREFIX option requires BCAST mode to be enabled";
    if (now != 0 && ((now ^ then) & TRACKING_BROADCAST) != 0)
        return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, "
               "and then re-enabling it with a different mode.";
    if (then & TRACKING_BROADCAST && then & both)
        return "ERR OPTIN and OPTOUT are not compatible with BCAST";
    if ((then & both) == both) return "ERR You can't specify both OPTIN mode and OPTOUT mode";
    if (now & both && then & both && ((now ^ then) & both) != 0)
        return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, "
               "and then re-enabling it with a different mode.";
    return NULL;
}

static bool overlap(struct bytes a, struct bytes b) {
    size_t size = a.size < b.size ? a.size : b.size;
    return bytes_equal(bytes_slice(a, 0, size), bytes_slice(b, 0, size));
}

static bool refuse_overlap(struct command_call *call, struct bytes prefix, const char *what,
                           struct bytes other) {
    reply_error_format(call->reply,
                       "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single "
                       "client must not overlap.",
                       (int)prefix.size, prefix.data, what, (int)other.size, other.data);
    return false;
}

static bool prefixes_fit(struct command_call *call, const struct tracking_wish *wish) {
    struct buffer present = {0};
    uint32_t count = session_prefixes(call_server(call)->replica, call_session(call), &present);
    const struct bytes *old = (const struct bytes *)(const void *)present.data;
    bool fit = true;
    for (uint32_t i = 0; i < wish->prefix_count && fit; i++) {
        struct bytes prefix = wish->prefixes[i];
        for (uint32_t k = 0; k < count && fit; k++)
            if (overlap(old[k], prefix)) fit = refuse_overlap(call, prefix, "an existing", old[k]);
        for (uint32_t k = i + 1; k < wish->prefix_count && fit; k++)
            if (overlap(wish->prefixes[k], prefix))
                fit = refuse_overlap(call, prefix, "another provided", wish->prefixes[k]);
    }
    buffer_clear(&present);
    return fit;
}

static void turn_on(struct command_call *call, struct tracking_wish *wish) {
    struct session *session = call_session(call);
    const char *problem = why_not(session, wish);
    if (problem != NULL) {
        reply_error(call->reply, problem);
        return;
    }
    if (!prefixes_fit(call, wish)) return;
    session_track(call_server(call)->replica, session, wish);
    reply_ok(call->reply);
}

static void run_tracking(struct command_call *call) {
    struct tracking_wish wish = {0};
    struct buffer prefixes = {0};
    if (read_wish(call, &wish, &prefixes)) {
        wish.prefixes = (const struct bytes *)(const void *)prefixes.data;
        if (command_option(call, 2, "on")) {
            turn_on(call, &wish);
        } else if (command_option(call, 2, "off")) {
            session_track(call_server(call)->replica, call_session(call), NULL);
            reply_ok(call->reply);
        } else {
            reply_error(call->reply, REPLY_SYNTAX_ERROR);
        }
    }
    buffer_clear(&prefixes);
}

/* --- the others ---------------------------------------------------------------------------------
 */

static void run_caching(struct command_call *call) {
    struct session *session = call_session(call);
    bool yes = command_option(call, 2, "yes");
    const char *problem = NULL;
    if (session->tracking == 0)
        problem = "ERR CLIENT CACHING can be called only when the client is in tracking mode with "
                  "OPTIN or OPTOUT mode enabled";
    else if (!yes && !command_option(call, 2, "no"))
        problem = REPLY_SYNTAX_ERROR;
    else if (yes && !(session->tracking & TRACKING_OPTIN))
        problem = "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.";
    else if (!yes && !(session->tracking & TRACKING_OPTOUT))
        problem = "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.";
    if (problem != NULL) {
        reply_error(call->reply, problem);
        return;
    }
    session->tracking |= TRACKING_CHOSEN;
    reply_ok(call->reply);
}

static int64_t target_of(const struct session *session) {
    return session->tracking == 0 ? -1 : (int64_t)session->tracking_target;
}

static void run_getredir(struct command_call *call) {
    reply_integer(call->reply, target_of(call_session(call)));
}

static void run_trackinginfo(struct command_call *call) {
    const struct session *session = call_session(call);
    unsigned flags = session->tracking;
    const char *words[8];
    uint64_t count = 0;
    words[count++] = flags != 0 ? "on" : "off";
    if (flags & TRACKING_BROADCAST) words[count++] = "bcast";
    if (flags & TRACKING_OPTIN) words[count++] = "optin";
    if (flags & TRACKING_OPTIN && flags & TRACKING_CHOSEN) words[count++] = "caching-yes";
    if (flags & TRACKING_OPTOUT) words[count++] = "optout";
    if (flags & TRACKING_OPTOUT && flags & TRACKING_CHOSEN) words[count++] = "caching-no";
    if (flags & TRACKING_NOLOOP) words[count++] = "noloop";
    if (flags & TRACKING_BROKEN) words[count++] = "broken_redirect";
    reply_map(call->reply, 3);
    reply_bulk_text(call->reply, "flags");
    reply_set(call->reply, count);
    for (uint64_t i = 0; i < count; i++)
        reply_bulk_text(call->reply, words[i]);
    reply_bulk_text(call->reply, "redirect");
    reply_integer(call->reply, target_of(session));
    reply_bulk_text(call->reply, "prefixes");
    struct buffer prefixes = {0};
    count = session_prefixes(call_server(call)->replica, session, &prefixes);
    const struct bytes *prefix = (const struct bytes *)(const void *)prefixes.data;
    reply_array(call->reply, count);
    for (uint64_t i = 0; i < count; i++)
        reply_bulk(call->reply, prefix[i]);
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
     .run = run_trackinginfo,
     .arity = 2,
     TRACKING_ROW,
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Return information about server assisted client side caching for the current "
                "connection"},
    {.id = 732,
     .name = "client|getredir",
     .run = run_getredir,
     .arity = 2,
     TRACKING_ROW,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Get tracking notifications redirection client ID if any"},
    {.id = 738,
     .name = "client|tracking",
     .run = run_tracking,
     .arity = -3,
     TRACKING_ROW,
     .since = "6.0.0",
     .complexity = "O(1). Some options may introduce additional complexity.",
     .summary = "Enable or disable server assisted client side caching support",
     .arguments = "o:status(t:on=ON t:off=OFF) i:client-id=REDIRECT? s:prefix=PREFIX?*+ "
                  "t:bcast=BCAST? t:optin=OPTIN? t:optout=OPTOUT? t:noloop=NOLOOP?"},
    {.id = 739,
     .name = "client|caching",
     .run = run_caching,
     .arity = 3,
     .pipelines = true,
     TRACKING_ROW,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Instruct the server about tracking or not keys in the next request",
     .arguments = "o:mode(t:yes=YES t:no=NO)"},
};

const struct command_family *tracking_family(void) {
    static const struct command_family family = {tracking_commands, COUNT_OF(tracking_commands)};
    return &family;
}
