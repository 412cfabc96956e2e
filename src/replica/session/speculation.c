/* speculation.c: see speculation.h. */
#include "src/replica/session/speculation.h"

#include "src/replica/session/admission.h"

/* Of the speculative commands of one client together. */
enum { SPECULATION_BYTES_MAX = UINT16_MAX };

/* A reply that exceeds such a limit would discard the elements that were popped just before it. A
 * server always has some output limit, by default a quarter of its memory. */
static bool has_reply_limit(const struct replica *replica) {
    enum { WIDE_LIMIT_BYTES = 32 << 20 };
    size_t limit = replica->config.output_limits.normal_bytes;
    return replica->client_memory.limit.is_configured || (limit != 0 && limit < WIDE_LIMIT_BYTES);
}

/* Tracking and CLIENT REPLY have state that the parsing of a command changes. */
static bool may_speculate(const struct replica *replica, struct session *session) {
    return session->queue.waiting == 1 &&
           reply_queue_last(&session->queue)->kind == PENDING_WRITE &&
           session->last_command != NULL && session->last_command->blocks_on != 0 &&
           session->ending == SESSION_STAYS && session->arrival == NULL && session->tracking == 0 &&
           session->reply_mode == SESSION_REPLY_ON && !has_reply_limit(replica);
}

/* Such a command is one record, and changes nothing in its session. CLIENT PAUSE holds all of them,
 * so it never separates them from the blocking command. */
static bool is_plain_write(const struct replica *replica, const struct session *session,
                           const struct request *request) {
    const struct command *command = request->command;
    return command != NULL && (command->flags & COMMAND_WRITE) != 0 && !command->waits &&
           session_place_of(replica, session, request) == COMMAND_LOG;
}

/* Behind a queued command, the checks that would log a refusal return a wait instead. A wait for a
 * slot starts its time limit, which must not run while the client is blocked. */
static bool is_admitted(struct replica *replica, struct session *session,
                        const struct request *request) {
    struct wait wait = session->wait;
    bool runs = session_admit(replica, session, request).kind == VERDICT_RUN;
    session->wait = wait;
    return runs;
}

void session_speculate(struct replica *replica, struct session *session,
                       const struct request_limits *limits) {
    struct bytes input =
        bytes_slice(buffer_bytes(&session->input), session->input_consumed, SPECULATION_BYTES_MAX);
    if (input.size == 0 || !may_speculate(replica, session)) return;

    /* The session's own parser would remember the beginning of an incomplete command. */
    struct request_parser parser = {0};
    for (uint32_t i = 0; i < session->speculation_limit && !replica_is_full(replica); i++) {
        if (request_parse(&parser, limits, input.data, input.size) != REQUEST_DONE) break;
        struct request request = session_parsed_request(session, &parser);
        if (!is_plain_write(replica, session, &request) || !is_admitted(replica, session, &request))
            break;
        session_write(replica, session, &request);
        reply_queue_speculate_last(&session->queue, (uint16_t)parser.consumed, request.command->id);
        if (!reply_queue_last(&session->queue)->waits) session_wait_for_last(session);
        input = bytes_slice(input, parser.consumed, SIZE_MAX);
    }
    request_clear(&parser);
}

void session_confirm_speculative(struct replica *replica, struct session *session,
                                 const struct pending *pending) {
    /* An evicted client has lost its query buffer. */
    if (session->input.size > 0) session->input_consumed += pending->speculative_bytes;
    CHECK(session->input_consumed <= session->input.size);
    session->last_command = command_by_id(replica->config.registry, (uint16_t)pending->context);
    session->commands_processed++;
    if (session->speculation_limit < SPECULATION_LIMIT_MAX) session->speculation_limit++;
}

/* Halving the limit keeps a long pipeline of commands that all block from being logged once for
 * each of them. */
void session_withdraw_speculative(struct replica *replica, struct session *session) {
    uint32_t withdrawn = reply_queue_withdraw_speculative(&session->queue);
    if (withdrawn > 0) session->speculation_limit = (session->speculation_limit + 1) / 2;
    replica->statistics.commands_withdrawn += withdrawn;
}
