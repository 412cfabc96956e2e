/* kept_replies.h: the replies of each ledger's round, which every node builds and keeps, so that an
 * agent can fetch them from any node.
 *
 * They are node-local. A node may drop them at any time, and lacks those of a snapshot's entries.
 * Nothing replicated may depend on them, and they are either complete or lost. */
#pragma once

#include "storages/core/ledgers/ledgers.h"

/* For one round's replies, and for its undo. A larger undo lasts only until the next entry, so it
 * is built only on a node that may put the elements back at once. */
static inline uint32_t kept_replies_round_max(const struct ledger *ledger) {
    return (uint32_t)(ledger->ledgers->kept_bytes_max / 2);
}

/* Forgets the replies and the pop of the ledger's round, which begins again or is replaced. */
void kept_replies_reset(struct ledger *ledger);
void kept_replies_lose(struct ledger *ledger);
/* The same, and frees the undo. */
void kept_replies_drop(struct ledger *ledger);
/* Appends text that the apply does not build. */
void kept_replies_append(struct ledger *ledger, struct bytes text);

/* Around each reply of the round. A reply that would be discarded is written into the ledger, and
 * any other one is copied at its end. */
void kept_replies_begin(struct ledger *ledger, struct reply *reply);
void kept_replies_end(struct ledger *ledger, const struct reply *reply, int64_t now_ms);
/* The round has popped. Takes over `undo`, which is empty if it was too large. */
void kept_replies_note_pop(struct ledger *ledger, struct buffer *undo);

/* Drops replies and messages until so many more bytes of the ledger's user fit the limit. */
bool kept_replies_make_room(struct ledger *ledger, size_t more) MUST_USE;
/* Sets the limit, and drops the excess. */
void kept_replies_limit(struct ledgers *ledgers, size_t bytes_max);
/* Drops the replies and messages that no agent waits for any more. */
void kept_replies_expire(struct ledgers *ledgers, int64_t now_ms);
/* The time at which the oldest ones are dropped; INT64_MAX: there are none. */
int64_t kept_replies_deadline_ms(const struct ledgers *ledgers);

/* For a state without messages that replaces `old`: takes over the messages and the replies. */
void kept_replies_take_over(struct ledgers *ledgers, struct ledgers *old);
