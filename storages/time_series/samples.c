/* samples.c: see samples.h. */
#include "storages/time_series/samples.h"

#include "base/memory.h"
#include "storages/core/keyspace/costs.h"

enum { COST_DECODE = 3, COST_ENCODE = 6 }; /* one sample */

static struct sample_block **slot_of(const struct samples *samples, uint32_t index) {
    return &samples->slots[samples->first_slot + index];
}

/* The first block that ends at this time or later; block_count if there is none. */
static uint32_t find_block(const struct samples *samples, int64_t time) {
    uint32_t low = 0, high = samples->block_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (samples_block(samples, middle)->coder.last.time < time)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The first block that begins after this time. */
static uint32_t find_block_after(const struct samples *samples, int64_t time) {
    uint32_t index = find_block(samples, time);
    return index +
           (index < samples->block_count && samples_block(samples, index)->first.time <= time);
}

/* --- the row ---------------------------------------------------------------------------------- */

/* Retention frees slots at the front, so a full array is replaced instead of resized. */
static void resize_slots(struct samples *samples) {
    uint32_t capacity = samples->block_count + samples->block_count / 2 + 1;
    struct sample_block **slots = memory_allocate(capacity * sizeof(void *));
    if (samples->block_count > 0)
        memcpy(slots, slot_of(samples, 0), samples->block_count * sizeof(void *));
    memory_release(samples->slots);
    samples->slots = slots;
    samples->first_slot = 0;
    samples->capacity = capacity;
}

static void insert_block(struct samples *samples, uint32_t index, struct sample_block *block) {
    if (samples->first_slot + samples->block_count == samples->capacity) resize_slots(samples);
    memmove(slot_of(samples, index + 1), slot_of(samples, index),
            (samples->block_count - index) * sizeof(void *));
    *slot_of(samples, index) = block;
    samples->block_count++;
    samples->count += block->count;
    samples->block_bytes += sample_block_size(block);
}

static void release_block(struct samples *samples, struct sample_block *block) {
    block_touch(samples->view, block, &block->place);
    samples->count -= block->count;
    samples->block_bytes -= sample_block_size(block);
    memory_release(block);
}

static uint64_t cost_of_shifting(const struct samples *samples, uint32_t index) {
    return cost_of_bytes((samples->block_count - index) * sizeof(uint64_t));
}

static void remove_blocks(struct samples *samples, uint32_t first, uint32_t end, uint64_t *work) {
    if (first >= end) return;
    for (uint32_t i = first; i < end; i++)
        release_block(samples, samples_block(samples, i));
    *work += (uint64_t)(end - first) * COST_INSERT;
    if (first == 0) {
        samples->first_slot += end;
    } else {
        *work += cost_of_shifting(samples, end);
        memmove(slot_of(samples, first), slot_of(samples, end),
                (samples->block_count - end) * sizeof(void *));
    }
    samples->block_count -= end - first;
    if (samples->block_count < samples->capacity / 4) resize_slots(samples);
}

/* --- changing --------------------------------------------------------------------------------- */

void samples_append(struct samples *samples, struct sample sample, uint32_t block_bytes_max) {
    if (samples->block_count > 0) {
        struct sample_block **last = slot_of(samples, samples->block_count - 1);
        block_touch(samples->view, *last, &(*last)->place);
        size_t size = sample_block_size(*last);
        if (block_bytes_max > BLOCK_BYTES_MAX) block_bytes_max = BLOCK_BYTES_MAX;
        if (sample_block_append(last, sample, block_bytes_max)) {
            samples->block_bytes += sample_block_size(*last) - size;
            samples->count++;
            return;
        }
    }
    insert_block(samples, samples->block_count, sample_block_create(samples->is_plain, sample));
}

uint32_t samples_append_repeats(struct samples *samples, struct sample_coder *coder,
                                struct bytes data, uint64_t count_max) {
    if (!sample_run_follows(coder, data)) return 0;
    struct sample_block **last = slot_of(samples, samples->block_count - 1);
    size_t size = sample_block_size(*last);
    uint32_t count = sample_block_append_repeats(last, coder, data, count_max);
    samples->block_bytes += sample_block_size(*last) - size;
    samples->count += count;
    return count;
}

/* With as many of them as fit. */
static struct sample_block *block_of(bool is_plain, const struct sample *list, uint32_t count) {
    struct sample_block *block = sample_block_create(is_plain, list[0]);
    while (block->count < count && sample_block_append(&block, list[block->count], BLOCK_BYTES_MAX))
        continue;
    return block;
}

/* A block that overflows is split in the middle, so that both halves have room for more. */
static void rewrite_block(struct samples *samples, uint32_t index, const struct sample *list,
                          uint32_t count, uint64_t *work) {
    struct sample_block *block = block_of(samples->is_plain, list, count);
    *work += (uint64_t)(COST_DECODE + COST_ENCODE) * count;
    if (block->count < count) {
        memory_release(block);
        block = block_of(samples->is_plain, list, count / 2);
    }
    release_block(samples, samples_block(samples, index));
    *slot_of(samples, index) = block;
    samples->count += block->count;
    samples->block_bytes += sample_block_size(block);
    for (uint32_t at = block->count; at < count; at += block->count) {
        block = block_of(samples->is_plain, list + at, count - at);
        *work += (uint64_t)COST_ENCODE * count + cost_of_shifting(samples, ++index);
        insert_block(samples, index, block);
    }
}

void samples_put(struct samples *samples, struct sample sample, uint64_t *work) {
    struct sample list[BLOCK_SAMPLES_MAX + 1];
    uint32_t index = find_block(samples, sample.time);
    CHECK(index < samples->block_count);
    uint32_t count = sample_block_decode(samples_block(samples, index), INT64_MAX, list);
    uint32_t at = count - 1;
    while (at > 0 && list[at - 1].time >= sample.time)
        at--;
    if (list[at].time != sample.time)
        memmove(&list[at + 1], &list[at], (count++ - at) * sizeof(*list));
    list[at] = sample;
    rewrite_block(samples, index, list, count, work);
}

static bool is_within(const struct sample_block *block, struct time_range range) {
    return block->first.time >= range.from && block->coder.last.time <= range.to;
}

/* Requires that the block has a sample outside of the range. */
static void delete_in_block(struct samples *samples, uint32_t index, struct time_range range,
                            uint64_t *work) {
    struct sample list[BLOCK_SAMPLES_MAX];
    uint32_t count = sample_block_decode(samples_block(samples, index), INT64_MAX, list), kept = 0;
    for (uint32_t i = 0; i < count; i++)
        if (list[i].time < range.from || list[i].time > range.to) list[kept++] = list[i];
    CHECK(kept > 0);
    if (kept < count)
        rewrite_block(samples, index, list, kept, work);
    else
        *work += (uint64_t)COST_DECODE * count;
}

/* It goes from back to front, because a rewritten block may become several. */
uint64_t samples_delete(struct samples *samples, struct time_range range, uint64_t *work) {
    uint64_t before = samples->count;
    uint32_t first = find_block(samples, range.from), end = find_block_after(samples, range.to);
    if (range.from > range.to || first >= end) return 0;
    if (!is_within(samples_block(samples, end - 1), range))
        delete_in_block(samples, --end, range, work);
    bool keeps_first = first < end && !is_within(samples_block(samples, first), range);
    remove_blocks(samples, first + keeps_first, end, work);
    if (keeps_first) delete_in_block(samples, first, range, work);
    return before - samples->count;
}

void samples_trim(struct samples *samples, int64_t time, uint64_t *work) {
    if (samples->count > 0 && samples_block(samples, 0)->coder.last.time < time)
        remove_blocks(samples, 0, find_block(samples, time), work);
}

/* --- reading ---------------------------------------------------------------------------------- */

uint64_t samples_count_from(const struct samples *samples, int64_t time, uint64_t *work) {
    struct sample_cursor cursor;
    uint64_t count = samples->count;
    sample_cursor_begin(&cursor, samples, (struct time_range){0, time - 1}, false, work);
    for (struct sample sample; sample_cursor_next(&cursor, &sample);)
        count--;
    return count;
}

uint64_t samples_cost(const struct samples *samples, struct time_range range, uint64_t per_sample,
                      uint64_t most) {
    uint64_t cost = 0;
    uint32_t end = find_block_after(samples, range.to);
    for (uint32_t i = find_block(samples, range.from); i < end && cost <= most; i++)
        cost += COST_VISIT + (COST_DECODE + per_sample) * samples_block(samples, i)->count;
    return cost;
}

void sample_cursor_begin(struct sample_cursor *cursor, const struct samples *samples,
                         struct time_range range, bool is_reverse, uint64_t *work) {
    cursor->samples = samples;
    cursor->work = work;
    cursor->range = range;
    cursor->is_reverse = is_reverse;
    cursor->first_block = find_block(samples, range.from);
    cursor->end_block = find_block_after(samples, range.to);
    cursor->first = cursor->end = 0;
    *work += 2 * cost_of_table_lookup(samples->block_count);
}

bool sample_cursor_next(struct sample_cursor *cursor, struct sample *sample) {
    while (cursor->first == cursor->end) {
        if (cursor->first_block >= cursor->end_block) return false;
        uint32_t index = cursor->is_reverse ? --cursor->end_block : cursor->first_block++;
        cursor->first = 0;
        cursor->end = sample_block_decode(samples_block(cursor->samples, index), cursor->range.to,
                                          cursor->decoded);
        *cursor->work += COST_VISIT + (uint64_t)COST_DECODE * cursor->end;
        while (cursor->first < cursor->end &&
               cursor->decoded[cursor->first].time < cursor->range.from)
            cursor->first++;
    }
    *sample = cursor->decoded[cursor->is_reverse ? --cursor->end : cursor->first++];
    return true;
}

/* --- the whole row ---------------------------------------------------------------------------- */

struct samples samples_copy(const struct samples *samples) {
    struct samples copy = {.is_plain = samples->is_plain};
    for (uint32_t i = 0; i < samples->block_count; i++)
        insert_block(&copy, i, sample_block_copy(samples_block(samples, i)));
    return copy;
}

bool samples_clear_some(struct samples *samples, uint64_t *budget) {
    for (; samples->block_count > 0 && *budget > 0; (*budget)--)
        memory_release(samples_block(samples, --samples->block_count));
    if (samples->block_count > 0) return false;
    memory_release(samples->slots);
    return true;
}

void samples_view(struct samples *samples, struct block_view *view) {
    if (samples->view != NULL) block_view_close(samples->view);
    samples->view = view;
    if (view == NULL) return;
    block_view_open(view, samples->block_count);
    for (uint32_t i = 0; i < samples->block_count; i++)
        block_view_add(view, samples_block(samples, i), &samples_block(samples, i)->place);
}

void samples_defragment(struct samples *samples, struct defragment_step *step) {
    if (step->left == 0) samples->slots = defragment_block(step, samples->slots);
    defragment_resume(step, samples->block_count);
    while (defragment_next(step)) {
        struct sample_block **block = slot_of(samples, (uint32_t)step->left);
        *block = defragment_block(step, *block);
        block_moved(samples->view, *block, (*block)->place);
    }
}

void samples_check(const struct samples *samples) {
    struct sample list[BLOCK_SAMPLES_MAX];
    uint64_t count = 0, bytes = 0;
    int64_t previous = -1;
    CHECK(samples->first_slot + samples->block_count <= samples->capacity);
    for (uint32_t i = 0; i < samples->block_count; i++) {
        const struct sample_block *block = samples_block(samples, i);
        CHECK(block->coder.is_plain == samples->is_plain);
        CHECK(sample_block_decode(block, INT64_MAX, list) == block->count);
        for (uint32_t j = 0; j < block->count; previous = list[j++].time)
            CHECK(list[j].time > previous);
        CHECK(previous == block->coder.last.time);
        count += block->count;
        bytes += sample_block_size(block);
    }
    CHECK(count == samples->count && bytes == samples->block_bytes);
}
