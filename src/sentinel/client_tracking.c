/* client_tracking.c: CLIENT TRACKING and related commands on a Sentinel port. Libraries such as
 * rueidis turn tracking on for every connection. The port has no keys, so it keeps the settings and
 * never has anything to invalidate. */
#include "src/sentinel/session_internal.h"

/* `prefixes` has room for SENTINEL_PREFIXES_MAX. They are listed in ascending order. */
static struct tracking_wish current_state(const struct sentinel_tracking *tracking,
                                          struct bytes *prefixes) {
    struct tracking_wish current = {tracking->flags, tracking->target, prefixes, 0};
    for (struct bytes rest = buffer_bytes(&tracking->prefixes); rest.size > 0;) {
        struct bytes prefix = bytes_slice(rest, 1, (uint8_t)rest.data[0]);
        uint32_t at = current.prefix_count++;
        for (; at > 0 && bytes_compare(prefixes[at - 1], prefix) > 0; at--)
            prefixes[at] = prefixes[at - 1];
        prefixes[at] = prefix;
        rest = bytes_slice(rest, 1 + prefix.size, SIZE_MAX);
    }
    return current;
}

static const char *check_target(const void *context, uint64_t id) {
    const struct sentinel_call *call = context;
    const struct sentinel_session *other = NULL;
    while ((other = call->service->next_session(call->session, other)) != NULL)
        if (other->id == id) return NULL;
    return "ERR The client ID you want redirect to does not exist";
}

static void turn_on(struct sentinel_call *call, const struct tracking_wish *current,
                    struct tracking_wish wish) {
    struct sentinel_tracking *tracking = &call->session->tracking;
    const struct bytes all_keys = BYTES("");
    bool has_all_keys = current->prefix_count > 0 && current->prefixes[0].size == 0;
    if ((wish.flags & TRACKING_BROADCAST) && wish.prefix_count == 0 && !has_all_keys) {
        wish.prefixes = &all_keys;
        wish.prefix_count = 1;
    }
    bool fits = current->prefix_count + wish.prefix_count <= SENTINEL_PREFIXES_MAX;
    for (uint32_t i = 0; i < wish.prefix_count; i++)
        fits &= wish.prefixes[i].size <= SENTINEL_NAME_MAX;
    if (!fits) {
        reply_error_format(call->reply,
                           "ERR a Sentinel connection may have %d prefixes of %d bytes each",
                           SENTINEL_PREFIXES_MAX, SENTINEL_NAME_MAX);
        return;
    }
    tracking->flags = (uint8_t)((tracking->flags & TRACKING_CHOSEN) | wish.flags);
    tracking->target = wish.target;
    for (uint32_t i = 0; i < wish.prefix_count; i++) {
        buffer_append_byte(&tracking->prefixes, (char)wish.prefixes[i].size);
        buffer_append_bytes(&tracking->prefixes, wish.prefixes[i]);
    }
    reply_ok(call->reply);
}

void sentinel_run_client_tracking(struct sentinel_call *call) {
    struct sentinel_tracking *tracking = &call->session->tracking;
    struct bytes present[SENTINEL_PREFIXES_MAX];
    struct tracking_request request = {call->args, call->count, current_state(tracking, present),
                                       check_target, call};
    struct tracking_wish wish;
    struct buffer prefixes = {0};
    bool is_valid = tracking_parse(&request, &wish, &prefixes, call->reply);
    if (is_valid && (wish.flags & TRACKING_ON)) {
        turn_on(call, &request.current, wish);
    } else if (is_valid) {
        buffer_clear(&tracking->prefixes);
        *tracking = (struct sentinel_tracking){0};
        reply_ok(call->reply);
    }
    buffer_clear(&prefixes);
}

void sentinel_run_client_caching(struct sentinel_call *call) {
    const char *error = tracking_caching_error(call->session->tracking.flags, call->args[2]);
    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    call->session->tracking.flags |= TRACKING_CHOSEN;
    reply_ok(call->reply);
}

void sentinel_run_client_getredir(struct sentinel_call *call) {
    struct bytes prefixes[SENTINEL_PREFIXES_MAX];
    struct tracking_wish current = current_state(&call->session->tracking, prefixes);
    tracking_reply_target(&current, call->reply);
}

void sentinel_run_client_trackinginfo(struct sentinel_call *call) {
    struct bytes prefixes[SENTINEL_PREFIXES_MAX];
    struct tracking_wish current = current_state(&call->session->tracking, prefixes);
    tracking_reply_info(&current, call->reply);
}
