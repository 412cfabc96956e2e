/* rejections.c: error replies to requests that are not executed. */
#include "src/replica/session/reply_mode.h"
#include "src/replica/session/session_internal.h"
#include "storages/core/acl/foreign_commands.h"
#include "storages/core/structures/settings.h"

void reject_protocol_error(struct replica *replica, struct session *session) {
    char text[REQUEST_ERROR_SIZE];
    request_error(&session->parser, text);
    struct immediate immediate = immediate_begin(replica, session, reply_mode_take(session));
    reply_error(&immediate.reply, text);
    immediate_end(replica, session, &immediate);
    session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    session->input.size = session->input_consumed = 0;
}

/* A web page can make a browser send commands in the body of an HTTP request. */
static bool is_http(struct bytes name) {
    return bytes_equal_ignoring_case(name, BYTES("post")) ||
           bytes_equal_ignoring_case(name, BYTES("host:"));
}

void reject_unresolved(struct replica *replica, struct session *session,
                       const struct request *request) {
    const struct command *named = command_lookup(session->names, request->args, request->count);
    if (named != NULL) replica_observe_refusal(replica, session, named);
    const char *missing_type = named == NULL ? foreign_command_type(request->args[0]) : NULL;
    struct immediate immediate = immediate_begin(replica, session, request->silent);
    if (is_http(request->args[0])) {
        session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    } else if (missing_type != NULL) {
        struct bytes name = bytes_slice(request->args[0], 0, 128);
        reply_error_format(&immediate.reply,
                           "ERR unknown command '%.*s': Hamok does not support %s", (int)name.size,
                           name.data, missing_type);
    } else if (named == NULL && request->count == 1 &&
               storages_replies_as_redis_8(replica->storages)) {
        command_reply_unknown_name(request->args[0], &immediate.reply);
    } else {
        const struct command *command =
            command_resolve(session->names, request->args, request->count, &immediate.reply);
        CHECK(command == NULL);
    }
    immediate_end(replica, session, &immediate);
    session->multi_failed = session->in_multi;
}

static bool is_temporary(struct verdict refusal) {
    return refusal.reason == REASON_UNAVAILABLE || refusal.reason == REASON_STARTUP ||
           refusal.reason == REASON_PROVISIONAL_LOGIN;
}

/* Client libraries renew subscriptions in the background, and some ignore an error there. They try
 * again, perhaps on another node, only when the connection ends. */
static bool ends_subscriber(const struct command *command, struct verdict refusal) {
    return is_temporary(refusal) && command_begins_subscription(command);
}

void reject_refused(struct replica *replica, struct session *session, const struct request *request,
                    struct verdict refusal) {
    bool is_resent =
        is_temporary(refusal) && !request->silent &&
        proposer_has_orphan(&replica->proposer, replica->config.registry, request->command,
                            request->db, request->args, request->count);
    if (is_resent) refusal.text = UNKNOWN_RESENT;
    replica->statistics.unknown_replies += is_resent;
    replica_observe_refusal(replica, session, request->command);
    struct immediate immediate = immediate_begin(replica, session, request->silent);
    multi_refuse(replica, session, request->command, refusal, &immediate.reply);
    immediate_end(replica, session, &immediate);
    bool ends = is_resent || (ends_subscriber(request->command, refusal) && !session->in_multi);
    if (ends && session->ending == SESSION_STAYS) {
        session_end(session, SESSION_ENDS_AFTER_OUTPUT);
        session_mark_dirty(replica, session);
    }
}
