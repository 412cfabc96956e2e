/* client_list.c: the CLIENT commands that list, close or pause the connections of the Sentinel
 * ports. They do not see the connections of the data ports. */
#include <inttypes.h>

#include "base/number.h"
#include "src/sentinel/session_internal.h"

static uint64_t now_us(const struct sentinel_call *call) {
    return call->service->tracker->topology.now_us;
}

static uint64_t age_s(const struct sentinel_call *call, const struct sentinel_session *session) {
    return now_us(call) > session->opened_us ? (now_us(call) - session->opened_us) / 1000000 : 0;
}

static struct bytes user_of(const struct sentinel_session *session) {
    return session->user.size == 0 ? BYTES("default") : buffer_bytes(&session->user);
}

/* --- filters --------------------------------------------------------------------------------- */

/* False after an error reply. */
static bool check_type(struct sentinel_call *call, uint32_t at) {
    static const char *const types[] = {"normal",  "pubsub", "master",
                                        "primary", "slave",  "replica"};
    for (size_t i = 0; i < COUNT_OF(types); i++)
        if (sentinel_is_option(call, at, types[i])) return true;
    reply_error_format(call->reply, "ERR Unknown client type '%.*s'",
                       sentinel_shown_size(call->args[at]), call->args[at].data);
    return false;
}

static bool has_type(const struct sentinel_call *call, uint32_t at,
                     const struct sentinel_session *session) {
    return sentinel_is_option(call, at, session->subscription_count > 0 ? "pubsub" : "normal");
}

/* The filter of CLIENT KILL whose name is args[at]. False after an error reply. */
static bool check_filter(struct sentinel_call *call, uint32_t at) {
    const char *error = "ERR syntax error";
    int64_t number;
    bool is_valid = at + 1 < call->count;
    bool is_positive = is_valid && number_parse_i64(call->args[at + 1], &number) && number > 0;
    if (is_valid && sentinel_is_option(call, at, "type")) return check_type(call, at + 1);
    if (is_valid && sentinel_is_option(call, at, "id")) {
        is_valid = is_positive;
        error = "ERR client-id should be greater than 0";
    } else if (is_valid && sentinel_is_option(call, at, "maxage")) {
        is_valid = is_positive;
        error = "ERR maxage should be greater than 0";
    } else if (is_valid && sentinel_is_option(call, at, "skipme")) {
        is_valid =
            sentinel_is_option(call, at + 1, "yes") || sentinel_is_option(call, at + 1, "no");
    } else {
        is_valid &= sentinel_is_option(call, at, "addr") || sentinel_is_option(call, at, "laddr") ||
                    sentinel_is_option(call, at, "user");
    }
    if (!is_valid) reply_error(call->reply, error);
    return is_valid;
}

/* The filters must be valid. */
static bool matches_filters(const struct sentinel_call *call,
                            const struct sentinel_session *session) {
    bool matches = true, skips_self = true;
    for (uint32_t at = 2; at < call->count; at += 2) {
        struct bytes value = call->args[at + 1];
        int64_t number = 0;
        (void)number_parse_i64(value, &number);
        if (sentinel_is_option(call, at, "id"))
            matches &= session->id == (uint64_t)number;
        else if (sentinel_is_option(call, at, "maxage"))
            matches &= age_s(call, session) >= (uint64_t)number;
        else if (sentinel_is_option(call, at, "type"))
            matches &= has_type(call, at + 1, session);
        else if (sentinel_is_option(call, at, "addr"))
            matches &= bytes_equal(value, bytes_of_text(session->peer));
        else if (sentinel_is_option(call, at, "laddr"))
            matches &= bytes_equal(value, bytes_of_text(session->local));
        else if (sentinel_is_option(call, at, "user"))
            matches &= bytes_equal(value, user_of(session));
        else
            skips_self = sentinel_is_option(call, at + 1, "yes");
    }
    return matches && !(skips_self && session == call->session);
}

/* --- INFO and LIST --------------------------------------------------------------------------- */

static void append_line(const struct sentinel_call *call, const struct sentinel_session *session,
                        struct buffer *line) {
    uint32_t patterns = 0;
    for (uint32_t i = 0; i < session->subscription_count; i++)
        patterns += session->subscriptions[i].is_pattern;
    buffer_append_format(line, "id=%" PRIu64 " addr=%s laddr=%s age=%" PRIu64 " user=", session->id,
                         session->peer, session->local, age_s(call, session));
    buffer_append_bytes(line, user_of(session));
    buffer_append_bytes(line, BYTES(" name="));
    buffer_append_bytes(line, buffer_bytes(&session->name));
    buffer_append_format(
        line, " sub=%u psub=%u resp=%d lib-name=", session->subscription_count - patterns, patterns,
        session->uses_resp3 ? 3 : 2);
    buffer_append_bytes(line, buffer_bytes(&session->library_name));
    buffer_append_bytes(line, BYTES(" lib-ver="));
    buffer_append_bytes(line, buffer_bytes(&session->library_version));
    buffer_append_byte(line, '\n');
}

void sentinel_run_client_info(struct sentinel_call *call) {
    struct buffer line = {0};
    append_line(call, call->session, &line);
    reply_verbatim(call->reply, "txt", buffer_bytes(&line));
    buffer_clear(&line);
}

void sentinel_run_client_list(struct sentinel_call *call) {
    bool by_type = call->count == 4 && sentinel_is_option(call, 2, "type");
    bool by_id = call->count > 3 && sentinel_is_option(call, 2, "id");
    if (call->count > 2 && !by_type && !by_id) {
        reply_error(call->reply, "ERR syntax error");
        return;
    }
    if (by_type && !check_type(call, 3)) return;
    int64_t ids[SENTINEL_ARGUMENTS_MAX];
    for (uint32_t at = 3; by_id && at < call->count; at++) {
        if (number_parse_i64(call->args[at], &ids[at])) continue;
        reply_error(call->reply, "ERR Invalid client ID");
        return;
    }
    struct buffer lines = {0};
    const struct sentinel_session *session = NULL;
    while ((session = call->service->next_session(call->session, session)) != NULL) {
        bool is_listed = by_type ? has_type(call, 3, session) : !by_id;
        for (uint32_t at = 3; by_id && at < call->count; at++)
            is_listed |= session->id == (uint64_t)ids[at];
        if (is_listed) append_line(call, session, &lines);
    }
    reply_verbatim(call->reply, "txt", buffer_bytes(&lines));
    buffer_clear(&lines);
}

/* --- KILL, UNBLOCK and PAUSE ----------------------------------------------------------------- */

void sentinel_run_client_kill(struct sentinel_call *call) {
    bool by_address = call->count == 3;
    for (uint32_t at = 2; !by_address && at < call->count; at += 2)
        if (!check_filter(call, at)) return;
    int64_t killed = 0;
    struct sentinel_session *session = NULL;
    while ((session = call->service->next_session(call->session, session)) != NULL) {
        if (by_address ? !bytes_equal(call->args[2], bytes_of_text(session->peer))
                       : !matches_filters(call, session))
            continue;
        killed++;
        if (session == call->session)
            session->is_ending = true; /* after this reply */
        else
            call->service->disconnect(session);
    }
    if (!by_address)
        reply_integer(call->reply, killed);
    else if (killed > 0)
        reply_ok(call->reply);
    else
        reply_error(call->reply, "ERR No such client");
}

/* The port has no blocking commands. */
void sentinel_run_client_unblock(struct sentinel_call *call) {
    int64_t id;
    if (call->count > 4)
        reply_error(call->reply, "ERR syntax error");
    else if (call->count == 4 && !sentinel_is_option(call, 3, "timeout") &&
             !sentinel_is_option(call, 3, "error"))
        reply_error(call->reply, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    else if (!number_parse_i64(call->args[2], &id))
        reply_error(call->reply, "ERR value is not an integer or out of range");
    else
        reply_integer(call->reply, 0);
}

/* The port has no writes, so only ALL holds anything back. */
void sentinel_run_client_pause(struct sentinel_call *call) {
    int64_t timeout_ms;
    bool pauses_all = call->count == 3 || sentinel_is_option(call, 3, "all");
    if (call->count > 4) {
        reply_error(call->reply, "ERR syntax error");
    } else if (!pauses_all && !sentinel_is_option(call, 3, "write")) {
        reply_error(call->reply, "ERR CLIENT PAUSE mode must be WRITE or ALL");
    } else if (!number_parse_i64(call->args[2], &timeout_ms) || timeout_ms > INT64_MAX / 1000) {
        reply_error(call->reply, "ERR timeout is not an integer or out of range");
    } else if (timeout_ms < 0) {
        reply_error(call->reply, "ERR timeout is negative");
    } else {
        uint64_t until_us = now_us(call) + (uint64_t)timeout_ms * 1000;
        if (pauses_all && until_us > call->service->paused_until_us)
            call->service->pause(call->session, until_us);
        reply_ok(call->reply);
    }
}

void sentinel_run_client_unpause(struct sentinel_call *call) {
    call->service->pause(call->session, now_us(call));
    reply_ok(call->reply);
}
