/* loans.h: popped elements that their client's node has not taken yet. They are replicated state
 * (docs/internals/blocking-and-pubsub.md).
 *
 * A loan keeps the undo of its pop (waiters.h). It ends when it is taken, or when it is *recalled*:
 * its elements then return to their key at the end of the current command or transaction. This file
 * knows no blocked clients; waiters.c connects the two.
 *
 * Pure; owned by the storages, or by the reader of a backup. */
#pragma once

#include "storages/core/keyspace/keyspace.h"

/* A loan's *note* is its id (8), its database (1), and the undo. */
enum { LOAN_ID_SIZE = 8, LOAN_HEAD_SIZE = LOAN_ID_SIZE + 1 };

struct loan {
    struct loan *older, *newer;
    uint64_t origin, client;
    struct deadline expiry; /* of the key before the pop */
    int64_t offset_ms;      /* of wall time then */
    bool has_waiter;        /* its client is blocked; otherwise the pop has found the elements */
    bool is_recalled;
    struct buffer note; /* without the undo after a flush */
};

struct loans; /* Opaque. */
struct loans *loans_create(uint64_t hash_seed);
void loans_destroy(struct loans *loans); /* NULL is allowed. */
struct loans *storages_loans(const struct storages *storages);
uint32_t loans_count(const struct loans *loans);
const struct loan *loans_newest(const struct loans *loans); /* NULL: there is none */

/* Whether the command removes elements from a list, set or sorted set, and its reply is their only
 * copy. */
bool command_pops(const struct command *command);

/* --- lending ---------------------------------------------------------------------------------- */

/* Before each log entry is applied. Ids depend on its index. */
void loans_begin_entry(struct loans *loans, uint64_t index);
/* Names the origin whose batch is applied from now on. Nothing is lent before the first call. */
static const uint64_t PROPOSER_NONE = UINT64_MAX;
void loans_set_proposer(struct loans *loans, uint64_t origin);
bool loans_are_possible(const struct storages *storages);
bool loans_is_proposer(const struct loans *loans, uint64_t origin);

/* Before a pop that may be lent: begins a note in the empty call->undo. Returns the key's expiry.
 */
struct deadline loans_prepare(const struct command_call *call);
/* After it: lends the elements if `is_needed`, or if the proposer's batch has popped so much that a
 * full gateway may be unable to read it. The loan then owns the buffer of call->undo. Otherwise the
 * result is NULL, and call->undo is an ordinary undo. */
struct loan *loans_lend(const struct command_call *call, struct deadline expiry, bool is_needed);

/* --- ending ----------------------------------------------------------------------------------- */

/* NULL if the origin has no such loan. */
struct loan *loans_find(const struct loans *loans, uint64_t origin, uint64_t id);
struct loan *loans_of_waiter(const struct loans *loans, uint64_t origin, uint64_t client);
/* The elements are never returned. Frees the loan. */
void loans_take(struct storages *storages, struct loan *loan);
void loans_recall(struct storages *storages, struct loan *loan);
void loans_recall_origin(struct storages *storages, uint64_t origin);
bool loans_are_recalled(const struct loans *loans);
/* Newest first, which restores the order of a list. */
void loans_return_recalled(struct storages *storages);

/* --- pops that only nodes remember (ledgers/kept_replies.h) ---------------------------------- */

/* After a pop with loans_prepare() and without loans_lend(): whether it has removed elements. If
 * so, `note` is what loans_return_note() needs, or is empty if it exceeded call->undo_bytes_max. */
bool loans_seal_note(struct buffer *note, struct deadline expiry);
/* The elements return like those of a recalled loan. `note` is untrusted. */
void loans_return_note(struct storages *storages, struct bytes note);
/* The caller owns the result. The loan has no undo afterwards. */
struct buffer loans_detach_note(struct loan *loan);

/* --- the keyspace ----------------------------------------------------------------------------- */

void loans_note_flush(struct loans *loans, uint8_t db);
void loans_note_swap(struct loans *loans, uint8_t a, uint8_t b);
/* Whether elements may still return to a frozen slot. */
bool loans_touch_frozen(const struct storages *storages);

/* --- files and digests ------------------------------------------------------------------------ */

uint64_t loans_digest(const struct loans *loans, uint64_t digest);
struct loans_walk { /* zeroed: at the beginning */
    const struct loan *next;
    size_t offset; /* in its undo */
    bool has_begun;
};
/* Appends about `bytes_max`; false if nothing was left. */
bool loans_save(const struct loans *loans, struct loans_walk *walk, struct buffer *out,
                size_t bytes_max);
/* `piece` is untrusted. */
bool loans_load(struct loans *loans, struct bytes piece) MUST_USE;

/* For the loans of a backup, which are not those of the storages that import it. Whether one has a
 * key of this name; none may be loaded afterwards. */
bool loans_name_key(struct loans *loans, struct bytes key);
/* Returns all of them to `storages`, except those whose key has expired by `wall_ms`. */
void loans_import(struct loans *loans, struct storages *storages, int64_t wall_ms,
                  bool has_absolute_expiry);
