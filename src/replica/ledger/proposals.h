/* proposals.h: the records with which a session opens, resumes and ends a ledger
 * (docs/internals/agent.md). apply/ledgers.c applies them.
 *
 * Each is a write that the caller has just pushed (session_push_write()), and has no reply of its
 * own. Its result is in session->ledger when that write has left the reply queue. */
#pragma once

#include "src/replica/consensus/consensus_internal.h"

/* Opens a ledger for the session's user, with epoch 0. One that the session holds already loses its
 * holder. */
void ledger_propose_open(struct replica *replica, struct session *session);

/* Makes the session the holder, which continues with `round`. Its output becomes the kept replies
 * of that round, and the messages after the first session->ledger.messages. If the round's command
 * is blocked, the session is blocked in its place. */
void ledger_propose_resume(struct replica *replica, struct session *session, uint64_t id,
                           uint64_t epoch, uint64_t round);

/* Removes a ledger of the session's user, whichever session holds it. Unless `unread_round` is 0,
 * the client never got the replies of that round. If that round was a single pop, its elements are
 * put back. The record outlives the session. Without `is_awaited` it needs no pushed write. */
void ledger_propose_end(struct replica *replica, struct session *session, uint64_t id,
                        uint64_t unread_round, bool is_awaited);

/* Puts back what a ledger's round has popped, if this node has the undo, and resets that round. The
 * holder is a client of this node, and must never send the round's reply. */
void ledger_propose_return(struct replica *replica, uint64_t client);
/* Resets a round that is one script without an effect, so that its holder can propose it again. */
void ledger_propose_repeat(struct replica *replica, const struct ledger *ledger);

/* --- for the apply ---------------------------------------------------------------------------- */

/* The arguments of these records. */
struct ledger_request {
    uint64_t id, epoch, round, messages;
    struct bytes undo; /* kept_replies.h */
};
struct ledger_request ledger_request_of(const struct command_record *record);
/* `waiting` may be NULL. */
void ledger_propose_end_as(struct replica *replica, struct session *waiting, uint64_t client,
                           uint32_t user, const struct ledger_request *request);
