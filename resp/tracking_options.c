/* tracking_options.c: see tracking_options.h. */
#include "resp/tracking_options.h"

#include "base/number.h"

static const char syntax_error[] = "ERR syntax error";

static bool is_word(struct bytes argument, const char *word) {
    return bytes_equal_ignoring_case(argument, bytes_of_text(word));
}

/* Like the other read functions, returns NULL or the error. */
static const char *read_target(const struct tracking_request *request, uint32_t at,
                               uint64_t *target) {
    int64_t id;
    if (*target != 0) return "ERR A client can only redirect to a single other client";
    if (!number_parse_i64(request->args[at], &id))
        return "ERR value is not an integer or out of range";
    *target = (uint64_t)id;
    return request->check_target(request->context, *target);
}

static uint8_t flag_of(struct bytes argument) {
    return is_word(argument, "bcast")    ? TRACKING_BROADCAST
           : is_word(argument, "optin")  ? TRACKING_OPTIN
           : is_word(argument, "optout") ? TRACKING_OPTOUT
           : is_word(argument, "noloop") ? TRACKING_NOLOOP
                                         : 0;
}

static const char *read_options(const struct tracking_request *request, struct tracking_wish *wish,
                                struct buffer *prefixes) {
    const struct bytes *args = request->args;
    for (uint32_t at = 3; at < request->count; at++) {
        bool has_more = at + 1 < request->count;
        if (has_more && is_word(args[at], "redirect")) {
            const char *error = read_target(request, ++at, &wish->target);
            if (error != NULL) return error;
        } else if (has_more && is_word(args[at], "prefix")) {
            buffer_append(prefixes, &args[++at], sizeof(struct bytes));
            wish->prefix_count++;
        } else if (flag_of(args[at]) != 0) {
            wish->flags |= flag_of(args[at]);
        } else {
            return syntax_error;
        }
    }
    wish->prefixes = (const struct bytes *)(const void *)prefixes->data;
    return NULL;
}

/* In Redis's order. */
static const char *why_not(unsigned now, const struct tracking_wish *wish) {
    unsigned then = wish->flags;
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

static bool refuse_overlap(struct reply *reply, struct bytes prefix, const char *what,
                           struct bytes other) {
    reply_error_format(reply,
                       "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single "
                       "client must not overlap.",
                       (int)prefix.size, prefix.data, what, (int)other.size, other.data);
    return false;
}

static bool prefixes_fit(const struct tracking_wish *current, const struct tracking_wish *wish,
                         struct reply *reply) {
    for (uint32_t i = 0; i < wish->prefix_count; i++) {
        struct bytes prefix = wish->prefixes[i];
        for (uint32_t k = 0; k < current->prefix_count; k++)
            if (overlap(current->prefixes[k], prefix))
                return refuse_overlap(reply, prefix, "an existing", current->prefixes[k]);
        for (uint32_t k = i + 1; k < wish->prefix_count; k++)
            if (overlap(wish->prefixes[k], prefix))
                return refuse_overlap(reply, prefix, "another provided", wish->prefixes[k]);
    }
    return true;
}

bool tracking_parse(const struct tracking_request *request, struct tracking_wish *wish,
                    struct buffer *prefixes, struct reply *reply) {
    bool is_on = is_word(request->args[2], "on");
    *wish = (struct tracking_wish){.flags = is_on ? TRACKING_ON : 0};
    const char *error = read_options(request, wish, prefixes);
    if (error == NULL && is_on) error = why_not(request->current.flags, wish);
    if (error == NULL && !is_on && !is_word(request->args[2], "off")) error = syntax_error;
    if (error == NULL) return !is_on || prefixes_fit(&request->current, wish, reply);
    reply_error(reply, error);
    return false;
}

const char *tracking_caching_error(unsigned flags, struct bytes choice) {
    bool yes = is_word(choice, "yes");
    if (flags == 0)
        return "ERR CLIENT CACHING can be called only when the client is in tracking mode with "
               "OPTIN or OPTOUT mode enabled";
    if (!yes && !is_word(choice, "no")) return syntax_error;
    if (yes && !(flags & TRACKING_OPTIN))
        return "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.";
    if (!yes && !(flags & TRACKING_OPTOUT))
        return "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.";
    return NULL;
}

void tracking_reply_target(const struct tracking_wish *current, struct reply *reply) {
    reply_integer(reply, current->flags == 0 ? -1 : (int64_t)current->target);
}

void tracking_reply_info(const struct tracking_wish *current, struct reply *reply) {
    unsigned flags = current->flags;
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
    reply_map(reply, 3);
    reply_bulk_text(reply, "flags");
    reply_set(reply, count);
    for (uint64_t i = 0; i < count; i++)
        reply_bulk_text(reply, words[i]);
    reply_bulk_text(reply, "redirect");
    tracking_reply_target(current, reply);
    reply_bulk_text(reply, "prefixes");
    reply_array(reply, current->prefix_count);
    for (uint32_t i = 0; i < current->prefix_count; i++)
        reply_bulk(reply, current->prefixes[i]);
}
