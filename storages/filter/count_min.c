/* count_min.c: see count_min.h. */
#include "storages/filter/count_min.h"

#include "base/murmur.h"

enum { COUNTER_SIZE = sizeof(uint32_t) };

/* A merge sums this many counters at a time. */
enum { RUN = 512, RUN_SIZE = RUN * COUNTER_SIZE };
_Static_assert(FILTER_BLOCK_SIZE % RUN_SIZE == 0, "a run is within one block");

uint64_t count_min_size(uint64_t width, uint64_t depth) {
    if (width == 0 || depth > FILTER_SIZE_MAX / COUNTER_SIZE / width) return 0;
    return width * depth * COUNTER_SIZE;
}

struct filter *count_min_create(uint64_t width, uint64_t depth) {
    struct filter *sketch = filter_create(ITEM_COUNT_MIN, count_min_size(width, depth));
    sketch->sketch.width = width;
    sketch->sketch.depth = depth;
    return sketch;
}

static uint64_t counter_offset(const struct filter *sketch, struct bytes item, uint32_t row) {
    uint64_t width = sketch->sketch.width;
    return (row * width + murmur_2(item, row) % (uint32_t)width) * COUNTER_SIZE;
}

uint32_t count_min_query(const struct filter *sketch, struct bytes item) {
    struct cells cells = filter_cells(sketch, 0);
    uint32_t least = UINT32_MAX;
    for (uint32_t row = 0; row < sketch->sketch.depth; row++) {
        uint32_t counter = load_u32(cells_at(&cells, counter_offset(sketch, item, row)));
        if (counter < least) least = counter;
    }
    return least;
}

uint32_t count_min_add(struct filter *sketch, struct bytes item, uint64_t increment) {
    struct cells cells = filter_cells(sketch, 0);
    uint32_t least = UINT32_MAX;
    for (uint32_t row = 0; row < sketch->sketch.depth; row++) {
        uint8_t *at = cells_change(&cells, counter_offset(sketch, item, row));
        uint32_t counter = load_u32(at);
        counter = increment < UINT32_MAX - counter ? counter + (uint32_t)increment : UINT32_MAX;
        store_u32(at, counter);
        if (counter < least) least = counter;
    }
    sketch->sketch.total += increment;
    return least;
}

/* --- merging ---------------------------------------------------------------------------------- */

static bool add_weighted(int64_t *sum, uint64_t value, int64_t weight) {
    int64_t product;
    return !__builtin_mul_overflow(value, weight, &product) &&
           !__builtin_add_overflow(*sum, product, sum);
}

/* Sums `size` bytes of counters from this offset on. False if a sum is out of range. */
static bool sum_run(const struct count_min_source *sources, uint32_t count, uint64_t offset,
                    size_t size, char *out) {
    int64_t sums[RUN];
    size_t counters = size / COUNTER_SIZE;
    memset(sums, 0, counters * sizeof(*sums));
    for (uint32_t i = 0; i < count; i++) {
        struct cells cells = filter_cells(sources[i].sketch, 0);
        const uint8_t *at = cells_at(&cells, offset);
        for (size_t k = 0; k < counters; k++)
            if (!add_weighted(&sums[k], load_u32(at + k * COUNTER_SIZE), sources[i].weight))
                return false;
    }
    for (size_t k = 0; k < counters; k++) {
        if (sums[k] < 0 || sums[k] > UINT32_MAX) return false;
        store_u32(out + k * COUNTER_SIZE, (uint32_t)sums[k]);
    }
    return true;
}

static bool sum_counters(struct filter *sketch, const struct count_min_source *sources,
                         uint32_t count, bool stores) {
    struct cells cells = filter_cells(sketch, 0);
    char run[RUN_SIZE];
    for (uint64_t offset = 0; offset < cells.size; offset += RUN_SIZE) {
        size_t size = cells.size - offset < RUN_SIZE ? cells.size - offset : RUN_SIZE;
        if (!sum_run(sources, count, offset, size, run)) return false;
        if (stores) cells_write(&cells, offset, bytes_of(run, size));
    }
    return true;
}

bool count_min_merge(struct filter *sketch, const struct count_min_source *sources,
                     uint32_t count) {
    int64_t total = 0;
    for (uint32_t i = 0; i < count; i++)
        if (!add_weighted(&total, sources[i].sketch->sketch.total, sources[i].weight)) return false;
    if (total < 0 || !sum_counters(sketch, sources, count, false)) return false;
    sketch->sketch.total = (uint64_t)total;
    return sum_counters(sketch, sources, count, true);
}
