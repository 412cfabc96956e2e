/* backpressure.c: when a client is read from, and when what it has sent is carried out.
 *
 * Redis reads and answers always, so a client may write all of its requests before it reads the
 * first reply, and many libraries do. No bound may therefore stop both directions until the client
 * reads:
 *
 *     the node has enough on its way      nothing is read and nothing done. That ends by itself:
 *                                         it hangs on the log, not on clients
 *     its replies wait for the client     its requests are kept as they came, while they take less
 *                                         room than the replies; then they are done all the same.
 *                                         So neither grows much beyond the smaller one of what
 *                                         all requests and all replies would take
 *     its read window is full (output.h)  it is not read from. That too hangs on the log alone
 *     it sends a file (RAFT RESTORE)      likewise, while a piece waits
 *     it is blocked (WAIT, BLPOP)         its requests are kept; no turn looks at it */
#include "base/memory.h"
#include "src/replica/session/admission.h"
#include "src/replica/session/output.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/state/task.h"
#include "storages/generic/eviction.h"

/* A client that has this many bytes of waiting reads and replies is not read from any further. */
static const size_t waiting_max = 1 << 20;

/* Who is not known has no business with more. */
static const size_t unauthenticated_bytes_max = 1 << 20;

static size_t kept_bytes(const struct session *session) {
    return session->input.size - session->input_consumed;
}

static size_t query_limit(const struct replica *replica, const struct session *session) {
    size_t limit = session->authenticated ? QUERY_BYTES_MAX : unauthenticated_bytes_max;
    size_t wanted = replica->config.query_buffer_limit;
    return wanted < limit ? wanted : limit;
}

/* The parser needs more memory for an empty argument than the client sends for it, so that memory
 * counts too. */
static size_t argument_bytes(const struct session *session) {
    enum { FREE_ARGUMENTS = 1024 * 1024 };
    const struct request_parser *parser = &session->parser;
    if (LIKELY(parser->count <= FREE_ARGUMENTS) || !request_is_partial(parser)) return 0;
    return (parser->count - FREE_ARGUMENTS) * sizeof(*parser->args);
}

bool session_is_over_limit(const struct replica *replica, const struct session *session) {
    return kept_bytes(session) + argument_bytes(session) + session->multi.size >
           query_limit(replica, session);
}

/* Requests are kept far enough below the limit for no client to be closed because of that. */
static bool has_room_to_keep(const struct replica *replica, const struct session *session) {
    size_t limit = query_limit(replica, session), queued = session->multi.size;
    return queued < limit && kept_bytes(session) < (limit - queued) / 2;
}

/* A command that has been begun is completed: it may be a large one. */
static bool awaits_its_reader(const struct replica *replica, const struct session *session) {
    if (LIKELY(session->output.size <= replica->config.output_bytes_soft)) return false;
    /* An agent cannot read a round's replies before its end. */
    if (session->is_framing && session->output_bytes == session->framed_until) return false;
    if (!session->authenticated) return true; /* It gets no further, and is closed at its limit. */
    return !request_is_partial(&session->parser) && kept_bytes(session) < session->output.size &&
           has_room_to_keep(replica, session);
}

/* What hangs on the log alone. The node's own bound stops a client that waits for something, or
 * that is known to want what there is no room for. */
static bool awaits_room(const struct replica *replica, const struct session *session, bool full) {
    if (full && (session->queue.count > 0 || session->wait.needs_room)) return true;
    if (UNLIKELY(read_window_is_full(session)) && has_room_to_keep(replica, session)) return true;
    return reply_queue_stored_size(&session->queue) + session->memory.gateway_bytes > waiting_max;
}

/* What a client has sent behind a slow command waits for the next turn. */
static bool awaits_next_turn(struct replica *replica, const struct session *session) {
    if (LIKELY(!replica_turn_is_long(replica, session))) return false;
    replica->turn_was_long = true;
    return true;
}

bool session_yields(struct replica *replica, struct session *session) {
    if (LIKELY(!session->has_yielded && !awaits_next_turn(replica, session))) return false;
    session->has_yielded = true;
    session_pause(replica, session);
    return true;
}

bool session_is_held(struct replica *replica, const struct session *session, bool full) {
    if (UNLIKELY(session->wait.reason != REASON_NONE) && !session_wait_is_over(replica, session))
        return true;
    return awaits_room(replica, session, full) || awaits_its_reader(replica, session) ||
           awaits_next_turn(replica, session);
}

bool session_may_read(const struct replica *replica, const struct session *session) {
    if (session->ending != SESSION_STAYS) return false;
    if (UNLIKELY(session->task != NULL) && session->task->stops_reading) return false;
    if (session->holds || session_is_stopped(session) || session_awaits_index(session) ||
        (session->subscribing.is_stopped && session->wait.reason != REASON_NONE))
        return has_room_to_keep(replica, session);
    if (!session->paused) return true;
    return !awaits_room(replica, session, replica_is_full(replica)) &&
           awaits_its_reader(replica, session);
}

/* --- commands that a full node still takes ---------------------------------------------------- */

/* Of a command that a client of a full node may keep there. */
enum { SMALL_COMMAND_BYTES = 64 << 10 };

/* A read runs at once only if no key is due that a tick would have to expire first (SAFETY 3). */
static bool read_runs_at_once(struct replica *replica) {
    int64_t next_ms = storages_next_deadline_ms(replica->storages);
    return replica_may_read_at_once(replica) && (replica->config.read_mode == REPLICA_READ_LOCAL ||
                                                 next_ms > (int64_t)replica_present_ms(replica));
}

/* Whether the command that was just parsed, with an empty reply queue, is answered without being
 * stored. An operator can thus inspect a full node. CONFIG SET, WAIT and small reads may be stored,
 * because a client has only one at a time. */
static bool is_answered_at_once(struct replica *replica, struct session *session) {
    const struct request_parser *parser = &session->parser;
    struct reply nowhere = {.protocol = session->protocol};
    const struct command *command =
        command_resolve(session->names, parser->args, parser->count, &nowhere);
    if (command == NULL || session_admit_by_name(replica, session, command).kind != VERDICT_RUN)
        return true;
    if (session->in_multi || is_multi_command(session, command->id)) return false;
    switch (command_place_of(command, replica->storages, parser->args, parser->count)) {
    case COMMAND_LOG: /* An exception: the writes that fill the window may need this eviction. */
        return command->id == COMMAND_ID_RAFT_EVICT &&
               (!INJECTED(replica->config.planted_memory, MEMORY_PLANTED_EVICTION_AWAITS_WINDOW) ||
                replica->deferral.is_holding);
    case COMMAND_READ:
        return parser->consumed <= SMALL_COMMAND_BYTES || read_runs_at_once(replica);
    case COMMAND_SESSION:
    case COMMAND_LOCAL:
        return true;
    }
    return false;
}

bool session_needs_room(struct replica *replica, struct session *session,
                        enum request_status status) {
    switch (status) {
    case REQUEST_NEED_MORE:
        return kept_bytes(session) + session->parser.wanted > SMALL_COMMAND_BYTES;
    case REQUEST_DONE:
        return !is_answered_at_once(replica, session);
    case REQUEST_ERROR:
        break;
    }
    return false;
}

/* --- those that are held ------------------------------------------------------------------------
 */

void session_pause(struct replica *replica, struct session *session) {
    if (session->paused) return;
    session->paused = true;
    session_list_add(&replica->paused, session);
}

/* Removes the last entry for this session. Its reference stays with the caller. */
static void remove_appended(struct session_list *list, const struct session *session) {
    uint32_t at = --list->count;
    while (list->at[at] != session)
        at--;
    for (; at < list->count; at++)
        list->at[at] = list->at[at + 1];
}

/* Returns false if nothing has run. The wait for this turn does not count toward a time-out. */
static bool resume_reads(struct replica *replica, struct session *session) {
    if (LIKELY(!session->has_yielded) || awaits_next_turn(replica, session)) return false;
    session->has_yielded = false;
    reply_queue_renew_reads(&session->queue, replica->now.now_us);
    session_pump(replica, session);
    return true;
}

/* Returns true if the session has run a command. If it cannot finish, it is paused again. */
static bool resume(struct replica *replica, struct session *session) {
    bool has_moved = resume_reads(replica, session);
    if (session->has_yielded || session_is_held(replica, session, replica_is_full(replica)))
        return has_moved;
    session->paused = false;
    size_t left = session->input.size - session->input_consumed;
    session_take_in(replica, session);
    has_moved |= left != session->input.size - session->input_consumed;
    /* The driver may read from it again. */
    if (has_moved || !session->paused) session_mark_dirty(replica, session);
    if (session->paused) { /* It keeps its former entry. */
        remove_appended(&replica->paused, session);
        session_let_go(session);
    }
    return has_moved;
}

/* Sessions keep their order, except that one which uses up a turn moves to the end. It also lets
 * the next turn's input go first, so each busy client delays the others by one turn at most. */
static void resume_all(struct replica *replica, bool is_before_input) {
    struct session_list *paused = &replica->paused;
    uint32_t count = paused->count, kept = 0;
    struct session *last = NULL;
    replica->turn_was_long = false;
    for (uint32_t i = 0; i < count; i++) {
        struct session *session = paused->at[i];
        if (session->closed) {
            session->paused = false;
        } else if (is_before_input && session->has_used_turn) {
            session->has_used_turn = false;
        } else if (resume(replica, session) && session->paused && replica->turn_was_long &&
                   last == NULL) {
            session->has_used_turn = true;
            last = session;
            continue;
        }
        if (session->paused) {
            paused->at[kept++] = session;
        } else {
            session->has_used_turn = false;
            session_let_go(session);
        }
    }
    /* A resumed command can open a session of the server's own, which may be paused at once. */
    for (uint32_t i = count; i < paused->count; i++)
        paused->at[kept++] = paused->at[i];
    if (last != NULL) paused->at[kept++] = last;
    paused->count = kept;
}

void replica_resume_paused(struct replica *replica) {
    uint64_t ready_context = replica->reads.ready_context;
    resume_all(replica, false);
    if (write_order_note_resumed(replica, ready_context) && !replica->turn_was_long)
        resume_all(replica, false);
}

void replica_resume_interrupted(struct replica *replica) {
    resume_all(replica, true);
}
