/* proposer.h: this node's origin (proposer session) and its batches, from open to applied.
 *
 * A batch is open, then sealed under the next number, and then in flight until it is taken as the
 * oldest. So the batches in flight have consecutive numbers, and leave in their order (SAFETY 17).
 * Other files read the fields and append to the unsealed batches, but change the proposer only
 * through these functions. consensus/forward.c decides when a batch is sealed and sent.
 *
 * Ownership: the proposer owns its batches. A function that takes one passes it to the caller. */
#pragma once

#include "src/replica/state/batch.h"

struct proposer {
    uint64_t origin;          /* 0: not open */
    uint64_t nonce;           /* of the origin that is, or will be, this node's */
    uint64_t origin_asked_us; /* when it was last requested; 0: request it at once */
    uint64_t next_number;     /* of the next batch to be sealed */
    uint64_t opened;          /* the serial of the newest batch */

    struct batch *open;       /* NULL: nothing to seal */
    struct batch *postponed;  /* commands that wait for the end of CLIENT PAUSE, or NULL */
    bool postponed_come_last; /* they were divided from `open`; otherwise they are older than it */
    struct chunk *chunk;      /* whose rest serves the next open batch */

    struct batch *oldest, *newest; /* in flight: sealed, and not yet applied */
    uint32_t inflight_count;
    size_t inflight_bytes;             /* of their bodies */
    uint64_t gap_number, gap_noted_us; /* the last batch that the leader has missed */
    struct buffer orphans;             /* their sorted hashes, if knows_orphans */
    bool knows_orphans;

    bool has_dropped; /* commands are missing, so no batch may be sealed */
};

void proposer_init(struct proposer *proposer, uint64_t nonce);
/* Destroys all batches, and calls `release` for each record that has a session. */
void proposer_clear(struct proposer *proposer, void (*release)(struct session *session));
void proposer_check(const struct proposer *proposer);

/* --- the origin ------------------------------------------------------------------------------- */

/* Whether the leader is to be asked for an origin now. If so, the request counts as sent. */
bool proposer_requests_origin(struct proposer *proposer, uint64_t now_us);
/* The last request may be lost, because the leader or the link to it is new. */
void proposer_forget_request(struct proposer *proposer);
void proposer_open_origin(struct proposer *proposer, uint64_t origin);
/* The log has closed it. No batch in flight will be applied, and the caller takes them all. */
void proposer_close_origin(struct proposer *proposer);
/* Abandons the origin for one with this nonce. Nothing may be in flight. */
void proposer_renew_origin(struct proposer *proposer, uint64_t nonce);

/* --- unsealed batches ------------------------------------------------------------------------- */

static inline size_t proposer_open_bytes(const struct proposer *proposer) {
    return proposer->open == NULL ? 0 : proposer->open->body_size;
}

static inline bool proposer_has_open_records(const struct proposer *proposer) {
    return proposer->open != NULL && proposer->open->count > 0;
}

/* No batch may be open. The second function uses batch_create_apart(). Both lend the new batch. */
struct batch *proposer_open_batch(struct proposer *proposer, uint64_t now_us);
struct batch *proposer_open_batch_apart(struct proposer *proposer, uint64_t now_us);
/* NULL if no batch is open. */
struct batch *proposer_take_open(struct proposer *proposer);

/* Lends the batch for postponed commands, which it creates if necessary. `come_last` is their order
 * relative to the open batch. */
struct batch *proposer_postpone(struct proposer *proposer, bool come_last, uint64_t now_us);

/* The open batch and the postponed one. Each may be NULL. */
struct unsealed_batches {
    struct batch *older, *newer;
};
struct unsealed_batches proposer_take_unsealed(struct proposer *proposer);

/* --- batches in flight ------------------------------------------------------------------------ */

/* Takes ownership of an unsealed batch. The origin must be open. `flags`: see batch_seal(). */
void proposer_seal(struct proposer *proposer, struct batch *batch, uint32_t flags, uint64_t now_us);
/* A batch must be in flight. */
struct batch *proposer_take_oldest(struct proposer *proposer);
/* The leader lacks the batch with this number. It reports that for every later one, so this returns
 * true, for a resend, only now and then. */
bool proposer_note_gap(struct proposer *proposer, uint64_t number, uint64_t now_us);

/* These look at the batches that are not applied yet, sealed or not. */
bool proposer_has_batch_through(const struct proposer *proposer, uint64_t serial);
/* With the id 0, any command counts. */
bool proposer_has_command_other_than(const struct proposer *proposer, uint16_t id);

/* --- dropping commands (consensus/held_writes.h) ---------------------------------------------- */

static inline size_t proposer_held_bytes(const struct proposer *proposer) {
    return proposer->inflight_bytes + proposer_open_bytes(proposer) +
           (proposer->postponed == NULL ? 0 : proposer->postponed->body_size);
}

/* batch_drop_commands() for all batches. Returns the sum. */
size_t proposer_drop_commands(struct proposer *proposer);
/* Allows sealing again. Nothing may be in flight, and the unsealed commands must have been refused.
 */
void proposer_end_drop(struct proposer *proposer);

/* --- orphans: the writes in flight whose clients have left -------------------------------------
 */

/* Whether one has this command, database and arguments. Then its client has probably resent it. */
bool proposer_has_orphan(struct proposer *proposer, const struct command_registry *registry,
                         const struct command *command, uint8_t db, const struct bytes *args,
                         uint32_t count);
bool proposer_has_orphan_record(struct proposer *proposer, const struct command_registry *registry,
                                const struct command_record *record);
/* Call it when a write may have become one. */
static inline void proposer_forget_orphans(struct proposer *proposer) {
    if (UNLIKELY(proposer->knows_orphans)) buffer_clear(&proposer->orphans);
    proposer->knows_orphans = false;
}
