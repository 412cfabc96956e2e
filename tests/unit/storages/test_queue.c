/* The queue of packed blocks against a plain array of strings. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "base/random.h"
#include "storages/queue/queue.h"

enum { MODEL_MAX = 4000, ITEM_MAX = 20000 };

struct model {
    struct bytes items[MODEL_MAX]; /* each one allocation */
    uint32_t size;
};

static struct bytes copy_of(struct bytes item) {
    char *data = memory_allocate(item.size);
    if (item.size > 0) memcpy(data, item.data, item.size);
    return bytes_of(data, item.size);
}

static void model_insert(struct model *model, uint32_t at, struct bytes item) {
    memmove(&model->items[at + 1], &model->items[at], (model->size - at) * sizeof(item));
    model->items[at] = copy_of(item);
    model->size += 1;
}

static void model_remove(struct model *model, uint32_t at, uint32_t count) {
    for (uint32_t i = at; i < at + count; i++)
        memory_release((void *)model->items[i].data);
    memmove(&model->items[at], &model->items[at + count],
            (model->size - at - count) * sizeof(model->items[0]));
    model->size -= count;
}

static bool is_under(const struct queue_cursor *cursor, struct bytes item) {
    char *scratch = memory_allocate(queue_cursor_scratch_size(cursor));
    bool is_equal = bytes_equal(queue_cursor_item(cursor, scratch), item);
    memory_release(scratch);
    return is_equal && queue_cursor_equals(cursor, item);
}

/* The formula is replicated behavior. */
static uint64_t logical_size(struct bytes item) {
    return item.size + (item.size < 255 ? 2 : 10);
}

static void expect_equal(const struct queue *queue, const struct model *model) {
    queue_check(queue);
    cr_assert_eq(queue_size(queue), model->size);
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < model->size; i++)
        bytes += logical_size(model->items[i]);
    cr_assert_eq(queue_bytes(queue), bytes);
    struct queue_cursor cursor = queue_seek(queue, 0);
    for (uint32_t i = 0; i < model->size; i++, queue_cursor_step(&cursor, QUEUE_TAIL))
        cr_assert(is_under(&cursor, model->items[i]), "index %u", i);
    cr_assert_null(cursor.block);
    if (model->size == 0) return;
    cursor = queue_seek(queue, model->size - 1);
    for (uint32_t i = model->size; i-- > 0; queue_cursor_step(&cursor, QUEUE_HEAD))
        cr_assert(is_under(&cursor, model->items[i]), "back to %u", i);
    cr_assert_null(cursor.block);
}

/* Mostly short; numbers, and texts that almost are; around the steps of the size encoding; now and
 * then larger than a block. */
static struct bytes random_item(struct random *random, char scratch[ITEM_MAX]) {
    static const uint32_t bounds[] = {4, 20, 20, 20, 60, 253, 257, 300, 3000, ITEM_MAX};
    uint64_t kind = random_below(random, 200);
    uint32_t bound = bounds[kind < COUNT_OF(bounds) ? kind : kind % 5];
    size_t size = random_below(random, bound);
    if (kind == 150) size = 253 + random_below(random, 4);
    if (kind == 151) size = 224 + random_below(random, 4);
    memset(scratch, 'a' + (int)random_below(random, 26), size);
    if (size > 24 || random_below(random, 2) == 0) return bytes_of(scratch, size);
    for (size_t i = 0; i < size; i++)
        scratch[i] =
            (char)(kind < 100 ? '0' + random_below(random, 10) : ',' + random_below(random, 18));
    return bytes_of(scratch, size);
}

static void push_some(struct queue *queue, struct model *model, struct random *random,
                      enum queue_end end, int64_t limit) {
    static char scratch[30][ITEM_MAX];
    struct bytes items[COUNT_OF(scratch)];
    uint32_t count = (uint32_t)random_below(random, COUNT_OF(scratch) + 1);
    if (model->size + count >= MODEL_MAX) return;
    for (uint32_t i = 0; i < count; i++) {
        items[i] = random_item(random, scratch[i]);
        model_insert(model, end == QUEUE_HEAD ? 0 : model->size, items[i]);
    }
    queue_push_all(queue, end, items, count, limit);
}

static void step_at_ends(struct queue *queue, struct model *model, struct random *random,
                         bool growing, int64_t limit) {
    static char scratch[ITEM_MAX];
    enum queue_end end = random_below(random, 2) == 0 ? QUEUE_HEAD : QUEUE_TAIL;
    struct bytes item;
    if (random_below(random, 10) < (growing ? 7u : 3u)) {
        if (model->size + 1 >= MODEL_MAX) return;
        if (random_below(random, 20) == 0) {
            push_some(queue, model, random, end, limit);
            return;
        }
        item = random_item(random, scratch);
        queue_push(queue, end, item, limit);
        model_insert(model, end == QUEUE_HEAD ? 0 : model->size, item);
        return;
    }
    cr_assert_eq(queue_peek(queue, end, &item, scratch), model->size > 0);
    if (model->size == 0) return;
    cr_assert(bytes_equal(item, model->items[end == QUEUE_HEAD ? 0 : model->size - 1]));
    uint32_t count = random_below(random, 50) == 0 ? (uint32_t)random_below(random, 60) : 1;
    if (count > model->size) count = model->size;
    queue_drop(queue, end, count);
    model_remove(model, end == QUEUE_HEAD ? 0 : model->size - count, count);
}

static void step_in_the_middle(struct queue *queue, struct model *model, struct random *random,
                               int64_t limit) {
    static char scratch[ITEM_MAX];
    if (model->size == 0 || model->size + 1 >= MODEL_MAX) return;
    uint32_t at = (uint32_t)random_below(random, model->size);
    struct queue_cursor cursor = queue_seek(queue, at);
    cr_assert(is_under(&cursor, model->items[at]));
    struct bytes item = random_item(random, scratch);
    switch (random_below(random, 5)) {
    case 0:
        queue_insert(queue, cursor, QUEUE_HEAD, item, limit);
        model_insert(model, at, item);
        break;
    case 1:
        queue_insert(queue, cursor, QUEUE_TAIL, item, limit);
        model_insert(model, at + 1, item);
        break;
    case 2:
        queue_replace(queue, cursor, item, limit);
        model_insert(model, at, item);
        model_remove(model, at + 1, 1);
        break;
    case 3:
        queue_remove(queue, &cursor, QUEUE_TAIL);
        model_remove(model, at, 1);
        cr_assert_eq(cursor.block == NULL, at == model->size);
        if (at < model->size) cr_assert(is_under(&cursor, model->items[at]));
        break;
    default:
        queue_remove(queue, &cursor, QUEUE_HEAD);
        model_remove(model, at, 1);
        cr_assert_eq(cursor.block == NULL, at == 0);
        if (at > 0) cr_assert(is_under(&cursor, model->items[at - 1]));
        break;
    }
}

static void run_random(uint64_t seed, int64_t limit, uint32_t middle_percent) {
    static struct model model; /* large: not on the stack */
    model.size = 0;
    struct random random;
    random_init(&random, seed);
    struct queue *queue = queue_create();
    for (uint32_t step = 0; step < 12000; step++) {
        if (random_below(&random, 100) < middle_percent)
            step_in_the_middle(queue, &model, &random, limit);
        else
            step_at_ends(queue, &model, &random, (step / 3000) % 2 == 0, limit);
        queue_check(queue);
        if (step % 200 == 0) expect_equal(queue, &model);
    }
    struct queue *copy = queue_copy(queue), *recut = queue_recut(queue, limit);
    expect_equal(recut, &model);
    queue_destroy(recut);
    expect_equal(queue, &model);
    queue_destroy(queue);
    expect_equal(copy, &model);
    model_remove(&model, 0, model.size);
    queue_destroy(copy);
}

Test(queue, equals_an_array_at_every_limit) {
    static const int64_t limits[] = {-2, -1, -5, -9, 0, 1, 3, 128, 100000};
    for (size_t i = 0; i < COUNT_OF(limits); i++) {
        run_random(i + 1, limits[i], 0);
        run_random(i + 101, limits[i], 40);
    }
}

Test(queue, keeps_every_byte_at_every_place_of_a_number) {
    struct queue *queue = queue_create();
    for (size_t size = 1; size <= 21; size++) {
        for (size_t at = 0; at < size * 256; at++) {
            char number[] = "123456789012345678901";
            number[at / 256] = (char)at;
            queue_push(queue, QUEUE_TAIL, bytes_of(number, size), -2);
            struct queue_cursor cursor = queue_seek(queue, 0);
            bool is_kept = is_under(&cursor, bytes_of(number, size));
            number[at / 256] ^= 1;
            if (!is_kept || queue_cursor_equals(&cursor, bytes_of(number, size)))
                cr_assert_fail("%zu bytes, with %zu at %zu", size, at % 256, at / 256);
            queue_drop(queue, QUEUE_HEAD, 1);
        }
    }
    cr_expect_eq(queue_bytes(queue), 0);
    queue_destroy(queue);
}

/* The largest blocks have the most items, and the most logical bytes. */
Test(queue, stores_numbers_compactly_and_recuts_them_as_text) {
    enum { COUNT = 100000, BLOCK_BYTES = 65500 };
    static const struct {
        size_t size, stored;
    } cases[] = {{1, 2}, {2, 2}, {3, 4}, {6, 5}, {13, 9}, {20, 12}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes number = bytes_of("12345678901234567890", cases[i].size);
        struct queue *queue = queue_create();
        for (int n = 0; n < COUNT; n++)
            queue_push(queue, QUEUE_TAIL, number, -5);
        queue_check(queue);
        cr_expect_eq(queue_bytes(queue), COUNT * logical_size(number));
        cr_expect_leq(queue_memory(queue), COUNT * cases[i].stored + 70000);
        struct queue *recut = queue_recut(queue, -5);
        queue_check(recut);
        cr_expect_eq(queue_block_items(queue_next_block(recut, NULL)).size,
                     BLOCK_BYTES / logical_size(number) * cases[i].stored);
        queue_destroy(recut);
        queue_destroy(queue);
    }
}

Test(queue, has_one_digest_however_it_was_built) {
    struct queue *forwards = queue_create(), *backwards = queue_create();
    for (int i = 0; i < 3000; i++) {
        char text[] = {(char)('a' + i % 26), (char)('a' + i / 26 % 26), (char)('a' + i / 676)};
        queue_push(forwards, QUEUE_TAIL, bytes_of(text, 3), -2);
    }
    for (int i = 2999; i >= 0; i--) {
        char text[] = {(char)('a' + i % 26), (char)('a' + i / 26 % 26), (char)('a' + i / 676)};
        queue_push(backwards, QUEUE_HEAD, bytes_of(text, 3), 7);
    }
    cr_expect_eq(queue_digest(forwards), queue_digest(backwards));
    queue_drop(forwards, QUEUE_HEAD, 1);
    cr_expect_neq(queue_digest(forwards), queue_digest(backwards));
    queue_destroy(forwards);
    queue_destroy(backwards);
}

Test(queue, is_destroyed_in_pieces) {
    struct queue *queue = queue_create();
    for (int i = 0; i < 20000; i++)
        queue_push(queue, QUEUE_TAIL, BYTES("an item of some length"), -2);
    uint64_t blocks = queue_blocks(queue), budget = blocks - 1;
    cr_expect_gt(blocks, 20);
    cr_expect_not(queue_destroy_some(queue, &budget));
    cr_expect_eq(budget, 0);
    cr_expect_eq(queue_blocks(queue), 1);
    queue_check(queue);
    budget = 10;
    cr_expect(queue_destroy_some(queue, &budget));
    cr_expect_eq(budget, 9);
}

Test(queue, gives_memory_back_and_keeps_little_for_short_lists) {
    struct queue *queue = queue_create();
    queue_push(queue, QUEUE_HEAD, BYTES("12345678"), -2);
    cr_expect_leq(queue_memory(queue), 128);
    for (int i = 0; i < 100000; i++) {
        queue_push(queue, QUEUE_HEAD, BYTES("12345678"), -2);
        queue_drop(queue, QUEUE_TAIL, 1);
    }
    cr_expect_leq(queue_memory(queue), 256, "after a FIFO's life: %zu", queue_memory(queue));
    for (int i = 0; i < 100000; i++)
        queue_push(queue, QUEUE_HEAD, BYTES("12345678"), -2);
    cr_expect_leq(queue_memory(queue), 100000 * 10 * 105 / 100, "%zu", queue_memory(queue));
    queue_drop(queue, QUEUE_HEAD, 99999);
    cr_expect_leq(queue_memory(queue), 1024, "%zu", queue_memory(queue));
    queue_check(queue);
    queue_destroy(queue);
}
