/* subscriptions.c: SUBSCRIBE and its related commands on a Sentinel port, and the events' text.
 *
 * Only the node publishes, on a fixed set of channels. A pattern is therefore matched once, when it
 * is subscribed to, and publishing costs the same for any pattern. */
#include "base/glob.h"
#include "base/memory.h"
#include "src/sentinel/session_internal.h"

static const char *const channels[SENTINEL_EVENT_KINDS] = {
    [SENTINEL_EVENT_SWITCH] = "+switch-master",
    [SENTINEL_EVENT_NEW_REPLICA] = "+slave",
    [SENTINEL_EVENT_RETURNED] = "+convert-to-slave",
    [SENTINEL_EVENT_DOWN] = "+sdown",
    [SENTINEL_EVENT_UP] = "-sdown",
};

static struct bytes name_of(const struct sentinel_subscription *subscription) {
    return bytes_of(subscription->name, subscription->size);
}

static bool takes_patterns(const struct sentinel_call *call) {
    return call->command->name[0] == 'p';
}

/* The subscription's position, or the number of subscriptions if there is none. */
static uint32_t find(const struct sentinel_session *session, struct bytes name, bool is_pattern) {
    uint32_t at = 0;
    while (at < session->subscription_count &&
           (session->subscriptions[at].is_pattern != is_pattern ||
            !bytes_equal(name_of(&session->subscriptions[at]), name)))
        at++;
    return at;
}

static void confirm(const struct sentinel_call *call, const struct bytes *name) {
    call->reply->out = &call->session->output; /* also after CLIENT REPLY OFF */
    reply_push(call->reply, 3);
    reply_bulk_text(call->reply, call->command->name);
    if (name != NULL)
        reply_bulk(call->reply, *name);
    else
        reply_null(call->reply);
    reply_integer(call->reply, call->session->subscription_count);
}

static void add(struct sentinel_session *session, struct bytes name, bool is_pattern) {
    struct sentinel_subscription added = {.is_pattern = is_pattern, .size = (uint8_t)name.size};
    if (name.size > 0) memcpy(added.name, name.data, name.size);
    for (uint32_t kind = 0; kind < SENTINEL_EVENT_KINDS; kind++) {
        struct bytes channel = bytes_of_text(channels[kind]);
        if (is_pattern ? glob_match(name, channel, false) : bytes_equal(name, channel))
            added.events |= (uint8_t)(1U << kind);
    }
    session->subscriptions =
        memory_resize(session->subscriptions, (session->subscription_count + 1) * sizeof(added));
    session->subscriptions[session->subscription_count++] = added;
}

void sentinel_run_subscribe(struct sentinel_call *call) {
    struct sentinel_session *session = call->session;
    bool is_pattern = takes_patterns(call), is_too_long = false;
    uint32_t total = session->subscription_count;
    for (uint32_t i = 1; i < call->count; i++) {
        is_too_long |= call->args[i].size > SENTINEL_NAME_MAX;
        total += find(session, call->args[i], is_pattern) == session->subscription_count;
    }
    if (is_too_long || total > SENTINEL_SUBSCRIPTIONS_MAX) {
        reply_error_format(call->reply,
                           "ERR a Sentinel connection may have %d subscriptions of %d bytes each",
                           SENTINEL_SUBSCRIPTIONS_MAX, SENTINEL_NAME_MAX);
        return;
    }
    for (uint32_t i = 1; i < call->count; i++) {
        if (find(session, call->args[i], is_pattern) == session->subscription_count)
            add(session, call->args[i], is_pattern);
        confirm(call, &call->args[i]);
    }
}

static void unsubscribe(const struct sentinel_call *call, struct bytes name) {
    struct sentinel_session *session = call->session;
    uint32_t at = find(session, name, takes_patterns(call));
    if (at < session->subscription_count)
        session->subscriptions[at] = session->subscriptions[--session->subscription_count];
    confirm(call, &name);
}

void sentinel_run_unsubscribe(struct sentinel_call *call) {
    const struct sentinel_session *session = call->session;
    for (uint32_t i = 1; i < call->count; i++)
        unsubscribe(call, call->args[i]);
    if (call->count > 1) return;
    uint32_t before = session->subscription_count;
    for (uint32_t i = before; i-- > 0;) {
        struct sentinel_subscription copy = session->subscriptions[i];
        if (copy.is_pattern == takes_patterns(call)) unsubscribe(call, name_of(&copy));
    }
    if (session->subscription_count == before) confirm(call, NULL);
}

/* --- publishing ------------------------------------------------------------------------------ */

static void format_event(const struct sentinel_event *event, struct bytes name,
                         struct sentinel_endpoint subject, struct sentinel_endpoint master,
                         struct buffer *out) {
    int size = (int)name.size;
    if (event->kind == SENTINEL_EVENT_SWITCH) {
        buffer_append_format(out, "%.*s %s %u %s %u", size, name.data, subject.host, subject.port,
                             master.host, master.port);
    } else if (event->is_about_master) {
        buffer_append_format(out, "master %.*s %s %u", size, name.data, subject.host, subject.port);
    } else {
        buffer_append_bytes(out, BYTES("slave "));
        sentinel_append_endpoint(out, subject);
        buffer_append_format(out, " %s %u @ %.*s %s %u", subject.host, subject.port, size,
                             name.data, master.host, master.port);
    }
}

static void deliver(const struct sentinel_session *session, enum sentinel_event_kind kind,
                    struct bytes text, struct reply *reply) {
    for (uint32_t i = 0; i < session->subscription_count; i++) {
        const struct sentinel_subscription *subscription = &session->subscriptions[i];
        if ((subscription->events & 1U << kind) == 0) continue;
        reply_push(reply, subscription->is_pattern ? 4 : 3);
        reply_bulk_text(reply, subscription->is_pattern ? "pmessage" : "message");
        if (subscription->is_pattern) reply_bulk(reply, name_of(subscription));
        reply_bulk_text(reply, channels[kind]);
        reply_bulk(reply, text);
    }
}

bool sentinel_session_publish(struct sentinel_session *session,
                              const struct sentinel_service *service,
                              const struct sentinel_event *event) {
    const struct sentinel_viewpoint *viewpoint = &session->viewpoint;
    struct sentinel_endpoint subject = sentinel_endpoint_for(&event->address, viewpoint);
    struct sentinel_endpoint master = sentinel_endpoint_for(&service->tracker->master, viewpoint);
    if (session->subscription_count == 0 || session->is_ending || master.port == 0) return true;
    struct reply reply = {.out = &session->output,
                          .protocol = session->uses_resp3 ? 3 : 2,
                          .limit_bytes = SENTINEL_OUTPUT_MAX};
    struct buffer text = {0};
    struct bytes rest = bytes_of_text(service->master_names), name;
    while (sentinel_next_name(&rest, &name)) {
        text.size = 0;
        format_event(event, name, subject, master, &text);
        deliver(session, event->kind, buffer_bytes(&text), &reply);
    }
    buffer_clear(&text);
    return !reply.overflowed;
}
