/* rounds.c: decides how each command of a round runs, and where the round ends.
 *
 * A round's logged commands are a prefix of it. So a node that gets the round again needs only one
 * offset: the commands before it have kept replies, and the others have had no effect. */
#include "src/replica/agent/agent_internal.h"
#include "src/replica/ledger/proposals.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/output.h"
#include "src/replica/session/reply_mode.h"
#include "storages/core/keyspace/publish.h"
#include "storages/core/ledgers/ledgers.h"
#include "storages/record/record.h"

enum {
    READS_AHEAD_MAX = 64,       /* between a logged read and the write that follows it */
    SMALL_REPLY_BYTES = 1 << 8, /* estimates for logged reads, whose replies every node keeps */
    LARGE_REPLY_BYTES = 1 << 14,
};

bool is_node_error(const struct replica *replica, struct bytes text) {
    static const char *const codes[] = {"CLUSTERDOWN ", "LOADING ", "UNKNOWN "};
    /* During a restore or a full sync, no node has the data. */
    const char *incomplete = storages_incomplete_error(replica->storages);
    if (incomplete != NULL && bytes_begin_with(text, bytes_of_text(incomplete))) return false;
    for (size_t i = 0; i < COUNT_OF(codes); i++)
        if (bytes_begin_with(text, bytes_of_text(codes[i]))) return true;
    return false;
}

/* --- kinds of commands ------------------------------------------------------------------------ */

/* For keys. WAITAOF has COMMAND_BLOCKING too, but runs on its node. */
static bool may_block(const struct request *request) {
    return request->command->blocks_on != 0 &&
           command_may_block(request->command, request->args, request->count);
}

/* These node-local commands log another one in their place (session/substitute.c). */
static bool has_substitute(const struct command *command) {
    return command_is_node_local(command) &&
           (command->only_substitutes != NULL || strcmp(command->name, "acl|load") == 0);
}

static bool is_write(const struct replica *replica, const struct session *session,
                     const struct request *request) {
    const struct command *command = request->command;
    if (session->in_multi) return session_executes_transaction(session, command);
    return session_place_of(replica, session, request) == COMMAND_LOG || may_block(request) ||
           has_substitute(command);
}

/* command_record_validate() must accept all of these. */
static bool is_plain_read(const struct command *command) {
    const uint64_t special = COMMAND_BLOCKING | COMMAND_MAY_BE_DEFERRED | COMMAND_NO_MULTI;
    return command->place == COMMAND_READ && command->keys.first != 0 && !command->is_of_node &&
           !command->waits && (command->flags & (COMMAND_READONLY | special)) == COMMAND_READONLY;
}

/* Whether only reads lie between this offset and a write that has arrived. */
static bool write_follows(struct session *session, uint32_t offset) {
    struct link_request *round = &session->agent->request;
    if (offset <= round->write_at) return true;
    struct bytes rest =
        bytes_slice(buffer_bytes(&session->input), session->input_consumed, round->left);
    for (uint32_t i = 0; i < READS_AHEAD_MAX; i++) {
        struct request_peek next;
        size_t size = request_peek(rest, &next);
        const struct command *command =
            size == 0 ? NULL : command_find(session->names, next.args[0]);
        if (command == NULL) return false;
        if (!is_plain_read(command)) {
            bool writes = command->id == ID_MULTI || command->place == COMMAND_LOG;
            if (writes) round->write_at = offset;
            return writes;
        }
        offset += (uint32_t)size;
        rest = bytes_slice(rest, size, SIZE_MAX);
    }
    return false;
}

static bool holds_ledger(const struct session *session) {
    return session->ledger.id != 0 && session->ledger.user == session->user;
}

/* A read goes through the log if it would otherwise end the round at the next write. */
static bool logs_read(struct replica *replica, struct session *session,
                      const struct request *request, uint32_t end) {
    struct link_request *round = &session->agent->request;
    if (round->left == 0 || round->has_unlogged || !holds_ledger(session) || session->in_multi ||
        !is_plain_read(request->command) || !write_follows(session, end))
        return false;
    size_t bytes = storages_string_size(replica->storages, request->db, request->args[1]);
    bytes += (request->command->flags & COMMAND_FAST) != 0 ? SMALL_REPLY_BYTES : LARGE_REPLY_BYTES;
    round->read_bytes += bytes;
    return round->read_bytes <= AGENT_ROUND_BYTES;
}

/* --- where a round ends ----------------------------------------------------------------------- */

static bool runs_alone(const struct session *session, const struct request *request) {
    const struct command *command = request->command;
    return !session->in_multi &&
           (may_block(request) ||
            (command_is_node_local(command) && command->waits && !command->pipelines) ||
            has_substitute(command));
}

/* A transaction is cheaper in one round than in two, so MULTI counts as a write here. */
static bool begins_round(const struct session *session, const struct request *request,
                         bool writes) {
    const struct link_request *round = &session->agent->request;
    if (round->has_unlogged && (writes || request->command->id == ID_MULTI)) return true;
    /* A deletion that waits for a queued read also waits for a logged one. */
    if ((round->read_bytes > 0 || round->kept > 0) &&
        client_memory_check_deletion(session, request).kind == VERDICT_WAIT)
        return true;
    return round->consumed > 0 && runs_alone(session, request);
}

static bool cut(struct link_request *round) {
    round->is_cut = true;
    return false;
}

/* --- the ledger ------------------------------------------------------------------------------- */

/* Writes follow only in the next round, when the agent knows the ledger. */
static void open_ledger(struct replica *replica, struct session *session) {
    session->agent->request.awaits = AWAITS_OPEN;
    session_await_record(replica, session);
    ledger_propose_open(replica, session);
}

static void finish_opening(struct replica *replica, struct session *session) {
    if (session->ledger.result == LEDGER_FULL)
        session->agent->write_refusal =
            "ERR too many connections of hamok agent have written: close some, and try again";
    else if (session->ledger.id == 0 && replica_obstacle(replica) == OBSTACLE_NO_ROOM)
        session->agent->write_refusal = replica_no_room_text(replica);
    else if (session->ledger.id == 0)
        session_leave_node(replica, session);
}

void round_begin(struct replica *replica, struct session *session) {
    struct agent_link *link = session->agent;
    link->request.ends_client = link->was_pinned;
    if (setup_refusal(replica) != NULL) {
        session_leave_node(replica, session);
    } else if (link->resumed_id != 0 && session->authenticated) {
        link->request.awaits = AWAITS_RESUME;
        session_await_record(replica, session);
        ledger_propose_resume(replica, session, link->resumed_id, link->epoch, link->round);
    } else if (link->resumed_id != 0) {
        link->request.flags |= AGENT_NO_LEDGER;
        cut(&link->request);
    }
    link->resumed_id = 0;
}

/* The kept replies are in the output, and may show keys that this node does not track. */
static void finish_resuming(struct replica *replica, struct session *session) {
    struct link_request *round = &session->agent->request;
    uint8_t result = session->ledger.result;
    if (result == LEDGER_DONE && session->ledger.offset <= round->size) {
        round->kept = round->log.end = session->ledger.offset;
        if (round->kept > 0 && session->tracking != 0 && session->protocol > 2)
            replica_client_push(replica, session, BYTES(">2\r\n$10\r\ninvalidate\r\n_\r\n"));
        return;
    }
    session->output.size -= unframed_output(session).size;
    round->ends_client = result == LEDGER_DONE; /* Its offset is that of another round. */
    round->flags |= result == LEDGER_INCOMPLETE ? AGENT_NOT_KEPT : AGENT_NO_LEDGER;
    cut(round);
    if (result == LEDGER_INCOMPLETE || session->ledger.is_dismissed)
        session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    if (result == LEDGER_PENDING) session_leave_node(replica, session);
}

bool round_is_ready(struct replica *replica, struct session *session) {
    struct link_request *round = &session->agent->request;
    if (round->awaits != AWAITS_RESUME) return true;
    if (session->queue.count > 0) return false;
    round->awaits = AWAITS_NOTHING;
    finish_resuming(replica, session);
    return true;
}

void end_begin(struct replica *replica, struct session *session, uint64_t id,
               uint64_t unread_round) {
    if (!session->authenticated) return;
    session->agent->request.awaits = AWAITS_END;
    session->agent->resumed_id = 0;
    session_await_record(replica, session);
    ledger_propose_end(replica, session, id, unread_round, true);
}

void end_finish(struct replica *replica, struct session *session) {
    if (session->agent->request.awaits != AWAITS_END) return;
    if (session->ledger.result == LEDGER_PENDING) session_leave_node(replica, session);
    if (session->ledger.result == LEDGER_INCOMPLETE)
        session->agent->request.flags |= AGENT_NOT_KEPT;
}

/* Data that contains this text only makes a deletion in the same pipeline fail. */
static bool has_refused_read(const struct session *session) {
    const struct bytes error = BYTES("-" REPLY_READ_TOO_LARGE), replies = unframed_output(session);
    return replies.size > 0 && memmem(replies.data, replies.size, error.data, error.size) != NULL;
}

void round_end(struct replica *replica, struct session *session) {
    struct agent_link *link = session->agent;
    struct link_request *round = &link->request;
    session->position = (struct round_position){0};
    link->follows_refused_read =
        round->consumed < round->size && (link->follows_refused_read || has_refused_read(session));
    link->write_refusal = NULL;
    if (round->awaits == AWAITS_OPEN) finish_opening(replica, session);
    if (!holds_ledger(session)) session->ledger.id = 0;
    if (round->ends_client) round->flags |= AGENT_CLOSE;
    const struct ledger *ledger =
        ledgers_find(storages_ledgers(replica->storages), session->ledger.id);
    if (ledger != NULL && ledger->has_popped && ledger->round == link->round)
        round->flags |= AGENT_POPPED;
}

/* --- a command -------------------------------------------------------------------------------- */

/* MULTI and the commands that it queues are covered by the record of their EXEC. */
static void note_taken(struct session *session, const struct request *request, bool was_in_multi,
                       uint32_t count_before) {
    struct link_request *round = &session->agent->request;
    if (session->in_multi && !was_in_multi)
        round->log.has_multi = !request->silent;
    else if (session->multi_count > count_before)
        round->log.queued += !request->silent;
    else if (!INJECTED(session->memory.replica->config.planted_agent,
                       AGENT_PLANTED_WRITE_AFTER_READ) ||
             request->command == NULL || !is_plain_read(request->command))
        round->has_unlogged = true;
}

static bool take_unlogged(struct replica *replica, struct session *session, struct request *request,
                          struct verdict verdict) {
    bool was_in_multi = session->in_multi;
    uint32_t count = session->multi_count;
    if (request->command != NULL && command_is_node_local(request->command) &&
        session->queue.count == 0)
        note_local_reply(session);
    if (!session_take_admitted(replica, session, request, verdict)) return false;
    note_taken(session, request, was_in_multi, count);
    return true;
}

/* A write may still be answered without the log, as a trial or by a lost WATCH. */
static bool take_logged(struct replica *replica, struct session *session, struct request *request,
                        uint32_t end) {
    struct link_request *round = &session->agent->request;
    uint32_t writes = session->queue.writes;
    session->position = round->log;
    session->position.round = session->agent->round;
    session->position.start = round->log.end;
    session->position.end = end;
    if (has_substitute(request->command)) note_local_reply(session);
    bool is_taken = true;
    if (request->command->place == COMMAND_READ || may_block(request))
        session_log_admitted(replica, session, request);
    else
        is_taken = session_take_admitted(replica, session, request, verdict_run());
    /* A substitute may be written later, and no other command follows it. */
    if (!has_substitute(request->command)) session->position = (struct round_position){0};
    if (is_taken && session->queue.writes > writes)
        round->log = (struct round_position){.end = end};
    else
        round->has_unlogged |= is_taken;
    return is_taken;
}

/* A message that has reached a subscriber would be delivered again after a move. */
static bool reaches_subscriber(const struct replica *replica, const struct request *request) {
    return request->command != NULL && request->command->id == ID_PUBLISH &&
           !emitter_reaches_only(replica->storages, request->args[1], 0);
}

static struct verdict admit(struct replica *replica, struct session *session,
                            struct request *request) {
    const struct command *command = request->command;
    const char *refusal = command == NULL ? NULL : agent_command_refusal(replica, command);
    if (refusal != NULL) return verdict_refuse(REASON_NOT_ALLOWED, refusal);
    session->memory.follows_refused_read |= session->agent->follows_refused_read;
    /* A reply from outside the log would end the round. */
    session->avoids_trials =
        session->agent->request.left > 0 || reaches_subscriber(replica, request);
    return session_admit_parsed(replica, session, request);
}

static bool concerns_node(const struct replica *replica, struct verdict refusal) {
    if (refusal.reason == REASON_UNAVAILABLE && replica_is_full_alone(replica)) return true;
    return is_node_error(replica, bytes_of_text(refusal.text));
}

/* The connection stays open for AGENT END. */
static bool take_quit(struct replica *replica, struct session *session) {
    struct immediate immediate = immediate_begin(replica, session, reply_mode_take(session));
    reply_ok(&immediate.reply);
    immediate_end(replica, session, &immediate);
    session->agent->request.ends_client = session->agent->request.is_cut = true;
    return true;
}

static bool take_admitted(struct replica *replica, struct session *session, struct request *request,
                          uint32_t end) {
    struct agent_link *link = session->agent;
    struct link_request *round = &link->request;
    bool writes = is_write(replica, session, request), is_alone = runs_alone(session, request);
    if (begins_round(session, request, writes)) return cut(round);
    if (writes && link->write_refusal != NULL)
        return take_unlogged(replica, session, request,
                             verdict_refuse(REASON_NOT_ALLOWED, link->write_refusal));
    if (writes && !holds_ledger(session)) {
        open_ledger(replica, session);
        return cut(round);
    }
    if (request->command->id == ID_QUIT) return take_quit(replica, session);
    state_note_command(session, request->command);
    bool is_taken = writes || logs_read(replica, session, request, end)
                        ? take_logged(replica, session, request, end)
                        : take_unlogged(replica, session, request, verdict_run());
    if (is_taken && is_alone) round->is_alone = round->is_cut = true;
    return is_taken;
}

bool round_take(struct replica *replica, struct session *session, struct request *request,
                uint32_t end) {
    struct link_request *round = &session->agent->request;
    if (end <= round->kept) {
        /* A pop can be put back only if it stays alone in its round. */
        round->is_cut |=
            end == round->kept && request->command != NULL && runs_alone(session, request);
        state_skip_command(replica, session, request);
        return true;
    }
    if (round->consumed < round->kept) round->ends_client = true; /* It is another round. */
    if (round->ends_client) return cut(round);
    struct verdict verdict = admit(replica, session, request);
    if (verdict.kind == VERDICT_WAIT) {
        bool is_long =
            verdict.reason == REASON_CLIENT_PAUSE || verdict.reason == REASON_INDEX_BACKLOG;
        return is_long && round->consumed > 0 && cut(round);
    }
    if (verdict.kind == VERDICT_REFUSE && concerns_node(replica, verdict)) {
        session_leave_node(replica, session);
        return cut(round);
    }
    if (verdict.kind == VERDICT_RUN && request->command != NULL)
        return take_admitted(replica, session, request, end);
    return take_unlogged(replica, session, request, verdict);
}
