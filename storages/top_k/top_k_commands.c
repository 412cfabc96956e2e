/* top_k_commands.c: the TOPK commands. Replies and error texts are those of the RedisBloom module.
 */
#include "base/memory.h"
#include "base/sort.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/filter/filter_access.h"
#include "storages/top_k/top_k.h"

enum { FIRST_ITEM = 2, INCREMENT_MAX = 100000 };

/* NULL after an error reply. */
static struct top_k *open_top_k(struct command_call *call) {
    bool wrong_type;
    struct top_k *top = keyspace_open(call, call->args[1], ITEM_TOP_K, &wrong_type);
    if (top == NULL && !wrong_type) reply_error(call->reply, "TopK: key does not exist");
    return top;
}

/* Each row hashes each item again, and the list is searched linearly. The items are every `step`th
 * argument. */
static bool try_items(struct command_call *call, const struct top_k *top, uint32_t step) {
    enum { BYTES_PER_UNIT = 4, HASHING = 2, ENTRIES_PER_UNIT = 3 };
    uint64_t items = (call->count - FIRST_ITEM) / step, bytes = 0;
    for (uint32_t at = FIRST_ITEM; at < call->count; at += step)
        bytes += call->args[at].size;
    uint64_t probe = HASHING + filter_cost_of_probe(filter_size(top->cells));
    uint64_t per_row = items * probe + bytes / BYTES_PER_UNIT;
    uint64_t of_list = top->shape.k * (items + cost_of_bytes(bytes)) / ENTRIES_PER_UNIT;
    return work_try(call, (top->shape.depth + UINT64_C(1)) * per_row + of_list);
}

/* --- creating --------------------------------------------------------------------------------- */

enum { SHORT_RESERVE = 3, FULL_RESERVE = 6 };

static bool parse_dimension(struct bytes text, uint32_t *dimension) {
    int64_t number;
    if (!number_parse_i64(text, &number) || number < 1 || number > UINT32_MAX) return false;
    *dimension = (uint32_t)number;
    return true;
}

/* Returns NULL, or the error. It needs no call, because a forecast has none. */
static const char *parse_shape(const struct bytes *args, uint32_t count,
                               struct top_k_shape *shape) {
    *shape = (struct top_k_shape){.width = 8, .depth = 7, .decay = 0.9};
    if (!parse_dimension(args[2], &shape->k)) return "TopK: invalid k";
    if (shape->k > TOP_K_MAX) return "TopK: invalid k: the maximum is 100000";
    if (count != FULL_RESERVE) return NULL;
    if (!parse_dimension(args[3], &shape->width)) return "TopK: invalid width";
    if (!parse_dimension(args[4], &shape->depth)) return "TopK: invalid depth";
    if (!number_parse_double(args[5], &shape->decay) || shape->decay <= 0 || shape->decay > 1)
        return "TopK: invalid decay value. must be '<= 1' & '> 0'";
    return top_k_cells_size(*shape) == 0 ? REPLY_FILTER_TOO_LARGE : NULL;
}

static void run_reserve(struct command_call *call) {
    if (call->count != SHORT_RESERVE && call->count != FULL_RESERVE) {
        filter_refuse_arity(call);
        return;
    }
    struct top_k_shape shape = {0};
    struct bytes key = call->args[1];
    const char *error = keyspace_find(call, key) != NULL
                            ? "TopK: key already exists"
                            : parse_shape(call->args, call->count, &shape);
    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    if (!filter_afford(call, top_k_empty_size(shape))) return;
    keyspace_add(call, key, ITEM_TOP_K, top_k_create(shape));
    keyspace_changed(call, key, EVENT_NONE, top_k_empty_size(shape));
    reply_ok(call->reply);
}

static uint64_t reserve_growth(const struct storages *storages, const struct item *item,
                               const struct bytes *args, uint32_t count, uint64_t all_arguments) {
    (void)storages;
    (void)item;
    (void)all_arguments;
    struct top_k_shape shape;
    return parse_shape(args, count, &shape) == NULL ? top_k_empty_size(shape) : 0;
}

/* --- adding ----------------------------------------------------------------------------------- */

enum { COST_DRAW = 8 };

/* Of the item at `at`. False if it is invalid. */
static bool parse_increment(const struct command_call *call, uint32_t at, uint32_t step,
                            uint32_t *increment) {
    int64_t number = 1;
    if (step == 2 && !number_parse_i64(call->args[at + 1], &number)) return false;
    *increment = (uint32_t)number;
    return number >= 0 && number <= INCREMENT_MAX;
}

/* Assumes that every item enters the list, and that every unit of an increment needs a draw. */
static bool may_add(struct command_call *call, const struct top_k *top, uint32_t step) {
    uint64_t units = 0, name_bytes = top->name_bytes, draws_work;
    for (uint32_t at = FIRST_ITEM, increment; at < call->count; at += step) {
        name_bytes += call->args[at].size;
        if (parse_increment(call, at, step, &increment)) units += increment;
    }
    if (name_bytes > TOP_K_NAMES_MAX)
        return filter_refuse(call, "TopK: the listed items could exceed the limit of 64 MiB");
    if (__builtin_mul_overflow(units * COST_DRAW, top->shape.depth, &draws_work))
        draws_work = UINT64_MAX;
    return try_items(call, top, step) && work_allows(call, draws_work);
}

/* A replica logs every error, so it gets only the pairs that were applied. */
static void emit_valid_pairs(struct command_call *call, uint32_t pairs) {
    struct effects *effects = effect_open(call, FIRST_ITEM + 2 * (uint64_t)pairs);
    effect_add_all(effects, (struct bytes[]){BYTES("TOPK.INCRBY"), call->args[1]}, FIRST_ITEM);
    for (uint32_t at = FIRST_ITEM, increment; at < call->count; at += 2)
        if (parse_increment(call, at, 2, &increment)) effect_add_all(effects, &call->args[at], 2);
}

/* `step` is 2 if each item is followed by its increment, and otherwise 1. */
static void add(struct command_call *call, uint32_t step) {
    struct top_k *top = open_top_k(call);
    if (top == NULL || !may_add(call, top, step)) return;
    struct top_k_draws draws = {.seed = call->seed};
    uint32_t items = (call->count - FIRST_ITEM) / step, added = 0;
    reply_array(call->reply, items);
    for (uint32_t at = FIRST_ITEM, increment; at < call->count; at += step) {
        if (!parse_increment(call, at, step, &increment)) {
            filter_refuse_item(call, "TopK: increment must be an integer greater or equal to 0     "
                                     "                       and smaller or equal to 100,000");
            continue;
        }
        added++;
        struct top_k_name *displaced = top_k_add(top, call->args[at], increment, &draws);
        if (displaced == NULL) {
            reply_null(call->reply);
        } else {
            reply_bulk(call->reply, bytes_of(displaced->bytes, displaced->size));
            memory_release(displaced);
        }
    }
    if (added == 0) return;
    work_add(call->storages, draws.count * COST_DRAW);
    keyspace_changed(call, call->args[1], EVENT_NONE, draws.count << 32 | top->heap[0].count);
    if (added < items && effects_are_on(call->storages)) emit_valid_pairs(call, added);
}

static void run_add(struct command_call *call) {
    add(call, 1);
}

static void run_incrby(struct command_call *call) {
    if (call->count % 2 == 0)
        add(call, 2);
    else
        filter_refuse_arity(call);
}

/* --- reading ---------------------------------------------------------------------------------- */

static void run_query(struct command_call *call) {
    const struct top_k *top = open_top_k(call);
    if (top == NULL || !try_items(call, top, 1)) return;
    reply_array(call->reply, call->count - FIRST_ITEM);
    for (uint32_t at = FIRST_ITEM; at < call->count; at++)
        reply_boolean(call->reply, top_k_is_listed(top, call->args[at]));
}

static void run_count(struct command_call *call) {
    const struct top_k *top = open_top_k(call);
    if (top == NULL || !try_items(call, top, 1)) return;
    reply_array(call->reply, call->count - FIRST_ITEM);
    for (uint32_t at = FIRST_ITEM; at < call->count; at++)
        reply_integer(call->reply, top_k_count(top, call->args[at]));
}

/* The highest count first, and equal counts in the order of the heap. */
static int by_count(const void *first, const void *second) {
    const struct top_k_entry *a = *(const struct top_k_entry *const *)first;
    const struct top_k_entry *b = *(const struct top_k_entry *const *)second;
    if (a->count != b->count) return a->count > b->count ? -1 : 1;
    return (a > b) - (a < b);
}

static void run_list(struct command_call *call) {
    bool has_counts = call->count == 3;
    if (call->count > 3) {
        filter_refuse_arity(call);
        return;
    }
    if (has_counts && !command_option(call, 2, "withcount")) {
        reply_error(call->reply, "WITHCOUNT keyword expected");
        return;
    }
    const struct top_k *top = open_top_k(call);
    if (top == NULL || !work_try(call, cost_of_sorting(top->shape.k, top->shape.k))) return;
    const struct top_k_entry **listed = memory_allocate(top->shape.k * sizeof(void *));
    size_t count = 0;
    for (uint32_t i = 0; i < top->shape.k; i++)
        if (top->heap[i].count > 0) listed[count++] = &top->heap[i];
    sort_least(listed, count, sizeof(void *), count, by_count);
    reply_array(call->reply, has_counts ? 2 * count : count);
    for (size_t i = 0; i < count; i++) {
        reply_bulk(call->reply, top_k_name_of(listed[i]));
        if (has_counts) reply_integer(call->reply, listed[i]->count);
    }
    memory_release(listed);
}

static void run_info(struct command_call *call) {
    const struct top_k *top = open_top_k(call);
    if (top == NULL) return;
    work_add(call->storages, cost_of_printing(top->shape.decay));
    reply_map(call->reply, 4);
    filter_reply_field(call->reply, "k", top->shape.k);
    filter_reply_field(call->reply, "width", top->shape.width);
    filter_reply_field(call->reply, "depth", top->shape.depth);
    reply_simple(call->reply, "decay");
    reply_shortest_double(call->reply, top->shape.decay);
}

/* --- rows ------------------------------------------------------------------------------------- */

#define TOP_K_ROW                                                                                  \
    .module = MODULE_BLOOM, .group = "topk", .categories = "topk", .since = "8.0.0",               \
    .prefetches_value = true
#define ADDS                                                                                       \
    .place = COMMAND_LOG, .effect = EFFECT_AS_GIVEN,                                               \
    .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_ADDS_ARGUMENTS, FILTER_KEY,                 \
    .key_flags = "RW ACCESS UPDATE"
#define PER_ITEM "O(D+K) for each item, where D is the depth"

/* clang-format off */
static const struct command commands[] = {
    {.id = 1150, .name = "topk.reserve", .run = run_reserve, .arity = -3, TOP_K_ROW,
     FILTER_GROWS(reserve_growth), .effect = EFFECT_AS_GIVEN, .key_flags = "RW INSERT",
     .complexity = "O(K)", .summary = "Create a sketch of the most frequent items",
     .arguments = "k:key#0 i:topk b:dimensions?(i:width i:depth d:decay)"},
    {.id = 1151, .name = "topk.add", .run = run_add, .arity = -3, TOP_K_ROW, ADDS,
     .complexity = PER_ITEM, .summary = "Count items once in a top-k sketch",
     .arguments = "k:key#0 s:item*"},
    {.id = 1152, .name = "topk.incrby", .run = run_incrby, .arity = -4, TOP_K_ROW, ADDS,
     .complexity = "O(D*I+K) for each item, where D is the depth and I the increment",
     .summary = "Increase the counts of items in a top-k sketch",
     .arguments = "k:key#0 b:items*(s:item i:increment)"},
    {.id = 1153, .name = "topk.query", .run = run_query, .arity = -3, TOP_K_ROW, FILTER_READS,
     .complexity = "O(K) for each item", .summary = "Check whether a top-k sketch lists items",
     .arguments = "k:key#0 s:item*"},
    {.id = 1154, .name = "topk.count", .run = run_count, .arity = -3, TOP_K_ROW, FILTER_READS,
     .complexity = PER_ITEM, .summary = "Estimate the counts of items in a top-k sketch",
     .arguments = "k:key#0 s:item*"},
    {.id = 1155, .name = "topk.list", .run = run_list, .arity = -2, TOP_K_ROW, FILTER_READS,
     .complexity = "O(K*log(K))", .summary = "Get the most frequent items of a top-k sketch",
     .arguments = "k:key#0 t:withcount=WITHCOUNT?"},
    {.id = 1156, .name = "topk.info", .run = run_info, .arity = 2, TOP_K_ROW, FILTER_READS,
     .complexity = "O(1)", .summary = "Get the parameters of a top-k sketch",
     .arguments = "k:key#0"},
};
/* clang-format on */

const struct command_family top_k_family = {commands, COUNT_OF(commands)};
