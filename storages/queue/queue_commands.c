/* queue_commands.c: the commands on queues (Redis's lists) but for those that pop.
 *
 * Each note of a change carries the queue's new size and the item that came or went last, so that
 * nodes whose queues differ soon differ in their rolling digests too. */
#include "storages/queue/queue_commands.h"
#include "base/hash.h"
#include "base/number.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/structures/settings.h"
#include "storages/queue/queue_costs.h"

/* --- shared with queue_pops.c
 * -------------------------------------------------------------------------- */

bool queue_open(struct command_call *call, struct bytes key, struct opened_queue *opened) {
    bool wrong_type = false;
    struct item *item = keyspace_find_typed(call, key, ITEM_QUEUE, &wrong_type);
    *opened = (struct opened_queue){.key = key, .item = item};
    if (item != NULL) opened->queue = item_value(item);
    return !wrong_type;
}

int64_t queue_limit_for(const struct command_call *call) {
    return storages_settings(call->storages)->list_max_listpack_size;
}

void queue_create_at(struct command_call *call, struct opened_queue *opened) {
    opened->queue = queue_create();
    opened->item = keyspace_add(call, opened->key, ITEM_QUEUE, opened->queue);
}

void queue_note_change(struct command_call *call, const struct opened_queue *opened,
                       const char *event, struct bytes item) {
    keyspace_changed(call, opened->key, event,
                     hash_chain(queue_size(opened->queue), hash_bytes(item, 0)));
}

void queue_delete_if_empty(struct command_call *call, const struct opened_queue *opened) {
    if (queue_size(opened->queue) > 0) return;
    keyspace_changed(call, opened->key, "del", 0);
    keyspace_delete_item(call, opened->item);
}

bool queue_parse_end(struct command_call *call, uint32_t at, enum queue_end *end) {
    if (command_option(call, at, "left")) {
        *end = QUEUE_HEAD;
    } else if (command_option(call, at, "right")) {
        *end = QUEUE_TAIL;
    } else {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return false;
    }
    return true;
}

const char *queue_push_event(enum queue_end end) {
    return end == QUEUE_HEAD ? "lpush" : "rpush";
}

bool queue_accepts(struct command_call *call, struct bytes item) {
    if (LIKELY(item.size <= QUEUE_ITEM_MAX)) return true;
    reply_error(call->reply, "ERR Element too large: a list element can have at most 1 GiB");
    return false;
}

/* --- pushing ------------------------------------------------------------------------------- */

static void push(struct command_call *call, enum queue_end end, bool only_existing) {
    struct opened_queue opened;
    if (!queue_open(call, call->args[1], &opened)) return;
    if (opened.item == NULL && only_existing) {
        reply_integer(call->reply, 0);
        return;
    }
    for (uint32_t i = 2; i < call->count; i++)
        if (!queue_accepts(call, call->args[i])) return;
    if (opened.item == NULL) queue_create_at(call, &opened);
    queue_push_all(opened.queue, end, call->args + 2, call->count - 2, queue_limit_for(call));
    struct feeds *feeds = changes_feeds_of(call->storages, call->db, opened.key);
    for (uint32_t i = 2; feeds != NULL && i < call->count; i++)
        feeds_add_element(feeds, (struct feed_element){.new = feed_value(call->args[i])});
    queue_note_change(call, &opened, queue_push_event(end), call->args[call->count - 1]);
    reply_integer(call->reply, (int64_t)queue_size(opened.queue));
}

static void run_lpush(struct command_call *call) {
    push(call, QUEUE_HEAD, false);
}

static void run_rpush(struct command_call *call) {
    push(call, QUEUE_TAIL, false);
}

static void run_lpushx(struct command_call *call) {
    push(call, QUEUE_HEAD, true);
}

static void run_rpushx(struct command_call *call) {
    push(call, QUEUE_TAIL, true);
}

/* --- looking ------------------------------------------------------------------------------- */

static void run_llen(struct command_call *call) {
    struct opened_queue opened;
    if (!queue_open(call, call->args[1], &opened)) return;
    reply_integer(call->reply, opened.item == NULL ? 0 : (int64_t)queue_size(opened.queue));
}

static struct queue_cursor seek(struct command_call *call, const struct queue *queue,
                                uint64_t index) {
    work_add(call->storages, cost_of_queue_seek(queue, index, queue_limit_for(call)));
    return queue_seek(queue, index);
}

/* Compares the cursor's item with an argument, and adds the work to *units. */
static bool is_at(const struct queue_cursor *cursor, struct bytes wanted, uint64_t *units) {
    *units += 2 * COST_STEP;
    if (queue_cursor_size(cursor) != wanted.size) return false;
    *units += COST_VISIT + cost_of_bytes(wanted.size);
    return queue_cursor_equals(cursor, wanted);
}

/* The index as the client wrote it, negative ones from the tail; false beyond the ends. */
static bool seek_index(struct command_call *call, const struct queue *queue, int64_t index,
                       struct queue_cursor *cursor) {
    int64_t size = (int64_t)queue_size(queue);
    if (index < 0) index += size;
    if (index < 0 || index >= size) return false;
    *cursor = seek(call, queue, (uint64_t)index);
    return true;
}

static void run_lindex(struct command_call *call) {
    struct opened_queue opened;
    if (!queue_open(call, call->args[1], &opened)) return;
    if (opened.item == NULL) {
        reply_null(call->reply);
        return;
    }
    int64_t index;
    struct queue_cursor cursor;
    if (!command_integer(call, 2, &index)) return;
    char scratch[QUEUE_SCRATCH_SIZE];
    if (seek_index(call, opened.queue, index, &cursor))
        reply_bulk(call->reply, queue_cursor_item(&cursor, scratch));
    else
        reply_null(call->reply);
}

/* A client's range of indexes, cut to the queue: `count` items from `start` on. */
struct range {
    uint64_t start, count;
};

static struct range range_of(const struct queue *queue, int64_t first, int64_t last) {
    int64_t size = (int64_t)queue_size(queue);
    if (first < 0) first += size;
    if (last < 0) last += size;
    if (first < 0) first = 0;
    if (last >= size) last = size - 1;
    if (first > last) return (struct range){0, 0};
    return (struct range){(uint64_t)first, (uint64_t)(last - first) + 1};
}

static void run_lrange(struct command_call *call) {
    int64_t first, last;
    if (!command_integer(call, 2, &first) || !command_integer(call, 3, &last)) return;
    struct opened_queue opened;
    if (!queue_open(call, call->args[1], &opened)) return;
    if (opened.item == NULL) {
        reply_array(call->reply, 0);
        return;
    }
    struct range range = range_of(opened.queue, first, last);
    reply_array(call->reply, range.count);
    struct queue_cursor cursor = seek(call, opened.queue, range.start);
    for (; range.count > 0; range.count--) {
        char scratch[QUEUE_SCRATCH_SIZE];
        reply_bulk(call->reply, queue_cursor_item(&cursor, scratch));
        queue_cursor_step(&cursor, QUEUE_TAIL);
    }
}

/* A count whose sign is a direction. Redis 8 rejects the one value that it cannot negate. */
static bool read_directed_count(struct command_call *call, uint32_t at, int64_t *count) {
    if (!command_integer(call, at, count)) return false;
    if (*count != INT64_MIN || !storages_replies_as_redis_8(call->storages)) return true;
    reply_error(call->reply, "ERR value is out of range, value must between "
                             "-9223372036854775807 and 9223372036854775807");
    return false;
}

struct lpos_options {
    int64_t rank;     /* which match to begin with, never negative */
    int64_t count;    /* matches wanted, 0 all, -1 one that is not put into an array */
    int64_t compared; /* items to look at at most, 0 all (MAXLEN) */
    bool backwards;
};

static bool parse_lpos_options(struct command_call *call, struct lpos_options *options) {
    *options = (struct lpos_options){.rank = 1, .count = -1};
    for (uint32_t at = 3; at < call->count; at += 2) {
        bool has_value = at + 1 < call->count;
        if (has_value && command_option(call, at, "rank")) {
            if (!read_directed_count(call, at + 1, &options->rank)) return false;
            if (options->rank == 0) {
                reply_error(call->reply,
                            "ERR RANK can't be zero: use 1 to start from the first match, 2 from "
                            "the second ... or use negative to start from the end of the list");
                return false;
            }
        } else if (has_value && command_option(call, at, "count")) {
            if (!command_at_least(call, at + 1, 0, "ERR COUNT can't be negative", &options->count))
                return false;
        } else if (has_value && command_option(call, at, "maxlen")) {
            if (!command_at_least(call, at + 1, 0, "ERR MAXLEN can't be negative",
                                  &options->compared))
                return false;
        } else {
            reply_error(call->reply, REPLY_SYNTAX_ERROR);
            return false;
        }
    }
    options->backwards = options->rank < 0;
    /* The least integer has no negation; Redis takes it for the first match from the tail. */
    if (options->backwards) options->rank = options->rank == INT64_MIN ? 1 : -options->rank;
    return true;
}

static void find_positions(struct command_call *call, const struct queue *queue,
                           const struct lpos_options *options) {
    bool many = options->count >= 0;
    int64_t size = (int64_t)queue_size(queue), matches = 0, replied = 0;
    int64_t compared =
        options->compared == 0 || options->compared > size ? size : options->compared;
    size_t mark = many ? reply_deferred_open(call->reply) : 0;
    struct queue_cursor cursor = queue_seek(queue, options->backwards ? (uint64_t)size - 1 : 0);
    uint64_t units = 0;
    for (int64_t i = 0; i < compared; i++) {
        if (is_at(&cursor, call->args[2], &units) && ++matches >= options->rank) {
            reply_integer(call->reply, options->backwards ? size - 1 - i : i);
            replied += 1;
            if (!many || replied == options->count) break;
        }
        queue_cursor_step(&cursor, options->backwards ? QUEUE_HEAD : QUEUE_TAIL);
    }
    work_add(call->storages, units);
    if (many)
        reply_deferred_array(call->reply, mark, (uint64_t)replied);
    else if (replied == 0)
        reply_null(call->reply);
}

static void run_lpos(struct command_call *call) {
    struct lpos_options options;
    if (!parse_lpos_options(call, &options)) return;
    struct opened_queue opened;
    if (!queue_open(call, call->args[1], &opened)) return;
    if (opened.item != NULL)
        find_positions(call, opened.queue, &options);
    else if (options.count >= 0)
        reply_array(call->reply, 0);
    else
        reply_null(call->reply);
}

/* --- changing the middle ------------------------------------------------------------------- */

static void run_lset(struct command_call *call) {
    struct opened_queue opened;
    if (!queue_open(call, call->args[1], &opened)) return;
    if (opened.item == NULL) {
        reply_error(call->reply, REPLY_NO_SUCH_KEY);
        return;
    }
    int64_t index;
    struct queue_cursor cursor;
    if (!command_integer(call, 2, &index)) return;
    /* Redis 8 and Valkey use the low 32 bits, and replicate the index as it was sent. */
    if (UNLIKELY(command_is_from_source(call)) && command_has_level(call, LEVEL_OF_SOURCE_LSET))
        index = (int32_t)index;
    if (!seek_index(call, opened.queue, index, &cursor)) {
        reply_error(call->reply, REPLY_OUT_OF_RANGE);
        return;
    }
    if (!queue_accepts(call, call->args[3])) return;
    queue_replace(opened.queue, cursor, call->args[3], queue_limit_for(call));
    queue_note_change(call, &opened, "lset", call->args[3]);
    reply_ok(call->reply);
}

static void run_ltrim(struct command_call *call) {
    int64_t first, last;
    if (!command_integer(call, 2, &first) || !command_integer(call, 3, &last)) return;
    struct opened_queue opened;
    if (!queue_open(call, call->args[1], &opened)) return;
    if (opened.item != NULL) {
        struct range kept = range_of(opened.queue, first, last);
        /* Whole blocks are dropped at once; the items of the last one are stepped over. */
        uint64_t dropped = queue_size(opened.queue) - kept.count;
        work_add(call->storages, (dropped < 256 ? dropped : 256) * COST_STEP + dropped / 16);
        queue_drop(opened.queue, QUEUE_HEAD, kept.start);
        queue_drop(opened.queue, QUEUE_TAIL, queue_size(opened.queue) - kept.count);
        queue_note_change(call, &opened, "ltrim", BYTES(""));
        queue_delete_if_empty(call, &opened);
    }
    reply_ok(call->reply);
}

static void run_lrem(struct command_call *call) {
    int64_t wanted;
    if (!read_directed_count(call, 2, &wanted)) return;
    struct opened_queue opened;
    if (!queue_open(call, call->args[1], &opened)) return;
    if (opened.item == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    enum queue_end towards = wanted < 0 ? QUEUE_HEAD : QUEUE_TAIL;
    uint64_t bound = wanted == 0  ? UINT64_MAX
                     : wanted < 0 ? 0 - (uint64_t)wanted
                                  : (uint64_t)wanted;
    uint64_t removed = 0, units = 0;
    struct queue_cursor cursor =
        queue_seek(opened.queue, wanted < 0 ? queue_size(opened.queue) - 1 : 0);
    while (cursor.block != NULL && removed < bound) {
        if (is_at(&cursor, call->args[3], &units)) {
            queue_remove(opened.queue, &cursor, towards);
            removed += 1;
        } else {
            queue_cursor_step(&cursor, towards);
        }
    }
    work_add(call->storages, units + removed * COST_INSERT);
    if (removed > 0) {
        queue_note_change(call, &opened, "lrem", call->args[3]);
        if (wanted == INT64_MIN) /* Redis 8 refuses this count. */
            EFFECT(call, BYTES("lrem"), opened.key, BYTES("0"), call->args[3]);
        queue_delete_if_empty(call, &opened);
    }
    reply_integer(call->reply, (int64_t)removed);
}

static void run_linsert(struct command_call *call) {
    enum queue_end side;
    if (command_option(call, 2, "before")) {
        side = QUEUE_HEAD;
    } else if (command_option(call, 2, "after")) {
        side = QUEUE_TAIL;
    } else {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    struct opened_queue opened;
    if (!queue_open(call, call->args[1], &opened)) return;
    if (opened.item == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    struct queue_cursor cursor = queue_seek(opened.queue, 0);
    uint64_t units = 0;
    while (cursor.block != NULL && !is_at(&cursor, call->args[3], &units))
        queue_cursor_step(&cursor, QUEUE_TAIL);
    work_add(call->storages, units);
    if (cursor.block == NULL) {
        reply_integer(call->reply, -1);
        return;
    }
    if (!queue_accepts(call, call->args[4])) return;
    queue_insert(opened.queue, cursor, side, call->args[4], queue_limit_for(call));
    queue_note_change(call, &opened, "linsert", call->args[4]);
    reply_integer(call->reply, (int64_t)queue_size(opened.queue));
}

/* --- tables -------------------------------------------------------------------------------- */

static void class_destroy(void *value) {
    queue_destroy(value);
}

static bool class_destroy_some(void *value, uint64_t *budget) {
    return queue_destroy_some(value, budget);
}

static void *class_copy(const void *value) {
    return queue_copy(value);
}

static uint64_t class_digest(const void *value) {
    return queue_digest(value);
}

static const char *class_encoding(const void *value) {
    (void)value;
    return "quicklist";
}

static uint64_t class_logical_size(const void *value) {
    return 48 + queue_bytes(value);
}

static void class_prefetch(const void *value, unsigned stage) {
    queue_prefetch(value, stage);
}

static size_t class_memory(const void *value) {
    return queue_memory(value);
}

static uint64_t class_effort(const void *value) {
    return queue_blocks(value);
}

static void class_check(const void *value) {
    queue_check(value);
    CHECK(queue_size(value) > 0);
}

static void class_view_blocks(void *value, struct block_view *view) {
    queue_view(value, view);
}

static struct block_view *class_viewed_blocks(const void *value) {
    return queue_viewed(value);
}

static void class_digest_contents(struct content_digest *digest, const void *queue) {
    const struct queue_block *block = NULL;
    char scratch[QUEUE_SCRATCH_SIZE];
    while ((block = queue_next_block(queue, block)) != NULL)
        for (struct bytes items = queue_block_items(block); items.size > 0;)
            content_digest_chain(digest, queue_take_item(&items, scratch));
}

/* list-max-listpack-size is a number of elements, or -1 to -5 for 4 to 64 KiB. */
static bool class_fits_listpack(struct storages *storages, const void *queue) {
    enum { HEADER_BYTES = 7, COUNTED_BYTES_MAX = 8192, SIZE_CLASS_MAX = 5 };
    int64_t limit = storages_settings(storages)->list_max_listpack_size;
    uint64_t bytes = HEADER_BYTES + queue_bytes(queue);
    if (limit >= 0)
        return queue_size(queue) <= (uint64_t)(limit == 0 ? 1 : limit) &&
               bytes <= COUNTED_BYTES_MAX;
    return bytes <= UINT64_C(2048) << (-limit < SIZE_CLASS_MAX ? -limit : SIZE_CLASS_MAX);
}

/* Nodes split a list into blocks differently, so the setting stands in for their number. */
static uint64_t class_overhead_size(const void *queue, const struct storages_settings *settings) {
    const uint64_t block_bytes = 64;
    int64_t block_items = settings->list_max_listpack_size;
    if (block_items < 0) return 0;
    return queue_extent(queue).packed / (uint64_t)(block_items == 0 ? 1 : block_items) *
           block_bytes;
}

const struct item_class queue_class = {
    .type = ITEM_QUEUE,
    .name = "list",
    .destroy = class_destroy,
    .destroy_some = class_destroy_some,
    .copy = class_copy,
    .defragment = queue_defragment,
    .digest = class_digest,
    .content_type = CONTENT_LIST,
    .digest_contents = class_digest_contents,
    .encoding = class_encoding,
    .memory = class_memory,
    .logical_size = class_logical_size,
    .effort = class_effort,
    .extent = queue_extent,
    .prefetch = class_prefetch,
    .view_blocks = class_view_blocks,
    .viewed_blocks = class_viewed_blocks,
    .check = class_check,
    .fits_listpack = class_fits_listpack,
    .overhead_size = class_overhead_size,
};

static const struct command queue_commands[] = {
    {.id = 300,
     .name = "lpush",
     .run = run_lpush,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW INSERT",
     .categories = "list",
     .group = "list",
     .since = "1.0.0",
     .complexity = "O(1) per element",
     .summary = "Add elements at the head of a list, so that the last argument comes first",
     .arguments = "k:key#0 s:element*"},
    {.id = 301,
     .name = "rpush",
     .run = run_rpush,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW INSERT",
     .categories = "list",
     .group = "list",
     .since = "1.0.0",
     .complexity = "O(1) per element",
     .summary = "Add elements at the tail of a list, in the order given",
     .arguments = "k:key#0 s:element*"},
    {.id = 302,
     .name = "lpushx",
     .run = run_lpushx,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW INSERT",
     .categories = "list",
     .group = "list",
     .since = "2.2.0",
     .complexity = "O(1) per element",
     .summary = "Like LPUSH, but never creates the list",
     .arguments = "k:key#0 s:element*"},
    {.id = 303,
     .name = "rpushx",
     .run = run_rpushx,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW INSERT",
     .categories = "list",
     .group = "list",
     .since = "2.2.0",
     .complexity = "O(1) per element",
     .summary = "Like RPUSH, but never creates the list",
     .arguments = "k:key#0 s:element*"},
    {.id = 306,
     .name = "llen",
     .run = run_llen,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO",
     .categories = "list",
     .group = "list",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Count a list's elements",
     .arguments = "k:key#0"},
    {.id = 307,
     .name = "lindex",
     .run = run_lindex,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "list",
     .group = "list",
     .since = "1.0.0",
     .complexity = "O(B) for B blocks from the nearer end, plus a walk within one block",
     .summary = "Read the list element at a position; -1 is the tail",
     .arguments = "k:key#0 i:index"},
    {.id = 308,
     .name = "lset",
     .run = run_lset,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "list",
     .group = "list",
     .since = "1.0.0",
     .complexity = "O(B) for B blocks from the nearer end, plus a walk within one block",
     .summary = "Overwrite the list element at a position; -1 is the tail",
     .arguments = "k:key#0 i:index s:element"},
    {.id = 309,
     .name = "lrange",
     .run = run_lrange,
     .arity = 4,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "list",
     .group = "list",
     .since = "1.0.0",
     .complexity = "O(B+M) for B blocks from the nearer end to the start, and M elements",
     .summary = "Read the list elements between two positions, both included",
     .arguments = "k:key#0 i:start i:stop"},
    {.id = 310,
     .name = "ltrim",
     .run = run_ltrim,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW DELETE",
     .categories = "list",
     .group = "list",
     .since = "1.0.0",
     .complexity = "O(B) for B dropped blocks, plus a walk within one block at each end",
     .summary = "Drop the list elements outside two positions",
     .arguments = "k:key#0 i:start i:stop"},
    {.id = 311,
     .name = "lrem",
     .run = run_lrem,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW DELETE",
     .categories = "list",
     .group = "list",
     .since = "1.0.0",
     .complexity = "O(N) for N compared elements, plus a shift within a block per match",
     .summary = "Delete some or all occurrences of a value from a list",
     .arguments = "k:key#0 i:count s:element"},
    {.id = 312,
     .name = "linsert",
     .run = run_linsert,
     .arity = 5,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW INSERT",
     .categories = "list",
     .group = "list",
     .since = "2.2.0",
     .complexity = "O(N) for the N elements before the pivot, plus a shift within a block",
     .summary = "Find a value in a list, and put a new element next to it",
     .arguments = "k:key#0 o:where(t:before=BEFORE t:after=AFTER) s:pivot s:element"},
    {.id = 313,
     .name = "lpos",
     .run = run_lpos,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "list",
     .group = "list",
     .since = "6.0.6",
     .complexity = "O(N) for N compared elements, which MAXLEN limits",
     .summary = "Search a list for a value, and return where it occurs",
     .arguments = "k:key#0 s:element i:rank=RANK? i:num-matches=COUNT? i:len=MAXLEN?"},
};

const struct command_family queue_family = {queue_commands, COUNT_OF(queue_commands)};
