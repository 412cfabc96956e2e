/* samples.h: the samples of one time series, as a row of blocks in the order of time.
 *
 * Files keep the blocks as they are, so the boundaries are the same on every node, and sizes, work
 * and digests may depend on them. A function that takes `work` adds its units there (work.h). */
#pragma once

#include "base/allocation/defragment_step.h"
#include "storages/core/structures/block_view.h"
#include "storages/time_series/sample_block.h"

struct samples { /* zeroed: empty and compressed */
    struct sample_block **slots;
    struct block_view *view;
    uint64_t count;
    uint64_t block_bytes;
    uint32_t first_slot, block_count, capacity;
    bool is_plain;
};

struct time_range {
    int64_t from, to; /* inclusive */
};

static inline struct sample_block *samples_block(const struct samples *samples, uint32_t index) {
    return samples->slots[samples->first_slot + index];
}

/* Requires that there is one. */
static inline struct sample samples_last(const struct samples *samples) {
    return samples_block(samples, samples->block_count - 1)->coder.last;
}

static inline bool samples_end_before(const struct samples *samples, int64_t time) {
    return samples->count == 0 || samples_last(samples).time < time;
}

/* Requires samples_end_before() its time. It begins a new block if the last one would exceed
 * `block_bytes_max`, which may be 0. */
void samples_append(struct samples *samples, struct sample sample, uint32_t block_bytes_max);
/* sample_block_append_repeats() for the last block, directly after samples_append(). */
uint32_t samples_append_repeats(struct samples *samples, struct sample_coder *coder,
                                struct bytes data, uint64_t count_max);
/* Inserts the sample, or replaces the one with its time. Requires a time up to the last one. */
void samples_put(struct samples *samples, struct sample sample, uint64_t *work);
/* Returns how many were deleted. */
uint64_t samples_delete(struct samples *samples, struct time_range range, uint64_t *work);
/* Drops the blocks that end before this time. */
void samples_trim(struct samples *samples, int64_t time, uint64_t *work);
/* How many samples have this time or a later one. */
uint64_t samples_count_from(const struct samples *samples, int64_t time, uint64_t *work);

/* The work of reading the range, with `per_sample` more units for each sample. It stops counting
 * above `most`. */
uint64_t samples_cost(const struct samples *samples, struct time_range range, uint64_t per_sample,
                      uint64_t most);

struct sample_cursor {
    const struct samples *samples;
    uint64_t *work;
    struct time_range range;
    bool is_reverse;
    uint32_t first_block, end_block; /* those that are still to be decoded */
    uint32_t first, end;             /* the same in `decoded` */
    struct sample decoded[BLOCK_SAMPLES_MAX];
};

/* The samples must not change while the cursor is in use. */
void sample_cursor_begin(struct sample_cursor *cursor, const struct samples *samples,
                         struct time_range range, bool is_reverse, uint64_t *work);
bool sample_cursor_next(struct sample_cursor *cursor, struct sample *sample) MUST_USE;

/* For the item class. */
struct samples samples_copy(const struct samples *samples);
/* Frees up to *budget blocks, and subtracts them; true when all is freed. */
bool samples_clear_some(struct samples *samples, uint64_t *budget);
void samples_view(struct samples *samples, struct block_view *view);
void samples_defragment(struct samples *samples, struct defragment_step *step);
void samples_check(const struct samples *samples);
