/* tracking_options.h: the syntax, rules and replies of CLIENT TRACKING and related commands, which
 * the data ports and the Sentinel ports share. The caller keeps a connection's state. */
#pragma once

#include "resp/reply.h"

enum tracking_flag {
    TRACKING_ON = 1 << 0,
    TRACKING_BROADCAST = 1 << 1, /* hears of prefixes, whatever it has read */
    TRACKING_OPTIN = 1 << 2,     /* only what CLIENT CACHING YES stands in front of */
    TRACKING_OPTOUT = 1 << 3,    /* all but what CLIENT CACHING NO stands in front of */
    TRACKING_NOLOOP = 1 << 4,    /* hears nothing of its own changes */
    TRACKING_CHOSEN = 1 << 5,    /* CLIENT CACHING was said: for the next command, or MULTI group */
    TRACKING_BROKEN = 1 << 6,    /* who was to hear in its place is gone */
    TRACKING_MISSED = 1 << 7,    /* on the standalone port: RESP2 has lost an invalidation */
};

struct tracking_wish {
    uint8_t flags; /* enum tracking_flag */
    uint64_t target;
    const struct bytes *prefixes; /* BROADCAST; none: all keys */
    uint32_t prefix_count;
};

struct tracking_request {
    const struct bytes *args; /* from CLIENT on, at least three */
    uint32_t count;
    struct tracking_wish current; /* the connection's state; no flags if tracking is off */
    /* NULL if REDIRECT may name this client, or else the error. */
    const char *(*check_target)(const void *context, uint64_t id);
    const void *context;
};

/* CLIENT TRACKING. False after an error reply. Otherwise *wish has TRACKING_ON, unless the request
 * is OFF. Its prefixes are listed in `prefixes`, which the caller clears. */
bool tracking_parse(const struct tracking_request *request, struct tracking_wish *wish,
                    struct buffer *prefixes, struct reply *reply) MUST_USE;
/* CLIENT CACHING with this argument: NULL, or the error. */
const char *tracking_caching_error(unsigned flags, struct bytes choice);
/* CLIENT GETREDIR and CLIENT TRACKINGINFO. */
void tracking_reply_target(const struct tracking_wish *current, struct reply *reply);
void tracking_reply_info(const struct tracking_wish *current, struct reply *reply);
