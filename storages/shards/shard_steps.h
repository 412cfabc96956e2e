/* shard_steps.h: the apply of the entries that move slots. Each shard_step_ function reads the
 * entry's fields, and changes nothing unless they are complete and fit the state. It requires a
 * shard state. */
#pragma once

#include "storages/shards/shard_changes.h"
#include "storages/shards/slot_transfer.h"

void shard_step_freeze(const struct shard_apply *apply, struct wire *wire);
void shard_step_give(const struct shard_apply *apply, struct wire *wire);
void shard_step_abort(const struct shard_apply *apply, struct wire *wire);
void shard_step_done(const struct shard_apply *apply, struct wire *wire);
void shard_step_fail(const struct shard_apply *apply, struct wire *wire);

/* Call when a restore has begun. Until it ends, no slot leaves this shard. */
void shard_step_stop_for_restore(struct storages *storages);

void shard_step_piece(const struct shard_apply *apply, struct wire *wire);
void shard_step_take(const struct shard_apply *apply, struct wire *wire);
void shard_step_drop(const struct shard_apply *apply, struct wire *wire);

/* --- the two entries whose fields are also sent as messages ----------------------------------- */

struct shard_piece {
    uint64_t step;
    struct slot_range range;
    uint64_t size, offset; /* of all of the step's bytes, and of this piece among them */
    union {
        uint64_t memory;     /* the logical size of the keys */
        uint64_t job_age_ms; /* in a probe, whose step is 0. Release 0.12 sends 0. */
    };
    struct bytes keys; /* the rest of the body */
};
void shard_piece_write(const struct shard_piece *piece, struct buffer *out);
bool shard_piece_read(struct wire *wire, struct shard_piece *piece) MUST_USE;

struct shard_take {
    uint64_t step;
    struct slot_range range;
    uint32_t epoch;
    struct slot_moment given;
};
void shard_take_write(const struct shard_take *take, struct buffer *out);
bool shard_take_read(struct wire *wire, struct shard_take *take) MUST_USE;
