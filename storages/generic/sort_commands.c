/* sort_commands.c: SORT and SORT_RO: the elements of a list, set or sorted set in another order, or
 * what keys named after them hold.
 *
 * Elements, weights and results are lent by the keyspace, which does not change until the result is
 * stored. Numbers that are kept as such are printed into rooms beside the elements. */
#include "storages/generic/sort_commands.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/sort.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/structures/settings.h"
#include "storages/map/map_access.h"
#include "storages/queue/queue_commands.h"
#include "storages/queue/queue_costs.h"
#include "storages/record/record.h"
#include "storages/set/set.h"
#include "storages/sorted_set/sorted_set.h"

/* Where a number is printed. */
typedef char room[RECORD_SCRATCH_SIZE];

struct element {
    struct bytes text;
    union {
        double score;
        struct bytes weight; /* no data: there is none */
    };
    uint32_t position; /* makes the order total */
};

struct sorting {
    struct command_call *call;
    struct slot_scope scope; /* in cluster mode: of the key and the patterns */
    struct bytes by;  /* pattern of the keys with the weights; no data: the elements themselves */
    bool keeps_order; /* BY without "*" */
    bool by_letters, descends;
    int64_t skip, limit; /* of the result; a negative limit: none */
    uint32_t store_at;   /* argument; 0: the client gets the result */
    struct buffer gets;  /* of uint32_t: arguments with patterns */

    struct element *elements;
    uint32_t count;
    uint64_t weight_bytes;
    room *rooms, *weight_rooms; /* of the elements; NULL where none is needed */
};

static const char *find_star(struct bytes pattern) {
    return pattern.size == 0 ? NULL : memchr(pattern.data, '*', pattern.size);
}

/* --- options --------------------------------------------------------------------------------- */

/* No argument names the keys that patterns lead to. False after an error reply. */
static bool may_read_all(struct command_call *call, const char *option) {
    struct acl_request judged = {
        .command = call->command, .args = call->args, .count = call->count, .db = call->db};
    struct acl_indirect keys = {.reads_all = true};
    if (storages_allows_indirect(call->storages, call->registry, call->user, &judged, keys))
        return true;
    reply_error_format(call->reply,
                       "ERR %s option of SORT denied due to insufficient ACL permissions.", option);
    return false;
}

/* In cluster mode Redis 7.0 allows no pattern, and Redis 8 those that stay in the key's slot. False
 * after an error reply. */
static bool may_use_pattern(struct sorting *sorting, const char *option, struct bytes pattern) {
    struct command_call *call = sorting->call;
    if (storages_settings(call->storages)->cluster_enabled == 0 || call->db != 0)
        return may_read_all(call, option);
    bool is_redis_8 = storages_replies_as_redis_8(call->storages);
    /* The pattern is searched for wildcards, and then hashed. */
    if (is_redis_8) work_add(call->storages, 2 * cost_of_slots(pattern.size));
    if (is_redis_8 && (bytes_equal(pattern, BYTES("#")) ||
                       slot_rules_pattern_stays(pattern, call->args[1], &sorting->scope)))
        return may_read_all(call, option);
    reply_error_format(call->reply, "ERR %s option of SORT denied in Cluster mode%s.", option,
                       is_redis_8 ? " when keys formed by the pattern may be in different slots"
                                  : "");
    return false;
}

/* False after an error reply. */
static bool parse_options(struct sorting *sorting, bool may_store) {
    struct command_call *call = sorting->call;
    for (uint32_t i = 2; i < call->count; i++) {
        uint32_t left = call->count - i - 1;
        if (command_option(call, i, "ASC")) {
            sorting->descends = false;
        } else if (command_option(call, i, "DESC")) {
            sorting->descends = true;
        } else if (command_option(call, i, "ALPHA")) {
            sorting->by_letters = true;
        } else if (command_option(call, i, "LIMIT") && left >= 2) {
            if (!command_integer(call, i + 1, &sorting->skip)) return false;
            if (!command_integer(call, i + 2, &sorting->limit)) return false;
            i += 2;
        } else if (command_option(call, i, "STORE") && left >= 1 && may_store) {
            sorting->store_at = ++i;
        } else if (command_option(call, i, "BY") && left >= 1) {
            sorting->by = call->args[++i];
            sorting->keeps_order |= find_star(sorting->by) == NULL;
            if (find_star(sorting->by) != NULL && !may_use_pattern(sorting, "BY", sorting->by))
                return false;
        } else if (command_option(call, i, "GET") && left >= 1) {
            if (!may_use_pattern(sorting, "GET", call->args[i + 1])) return false;
            buffer_append_u32(&sorting->gets, ++i);
        } else {
            reply_error(call->reply, REPLY_SYNTAX_ERROR);
            return false;
        }
    }
    return true;
}

/* --- what a pattern leads to ----------------------------------------------------------------- */

/* The value of the key that the pattern names once the element stands in the place of its "*"; of a
 * hash's field, if "->" and a field follow. "#" is the element itself. False if there is none. */
static bool follow_pattern(struct command_call *call, struct bytes pattern, struct bytes element,
                           struct bytes *value, room scratch) {
    if (!work_try(call, COST_STEP + cost_of_bytes(pattern.size))) return false;
    if (bytes_equal(pattern, BYTES("#"))) {
        *value = element;
        return true;
    }
    const char *star = find_star(pattern);
    if (star == NULL) return false;
    struct bytes head = bytes_of(pattern.data, (size_t)(star - pattern.data));
    struct bytes tail = bytes_slice(pattern, head.size + 1, pattern.size), field = {0};
    const char *arrow = tail.size == 0 ? NULL : memmem(tail.data, tail.size, "->", 2);
    if (arrow != NULL && arrow + 2 < tail.data + tail.size) {
        size_t at = (size_t)(arrow - tail.data);
        field = bytes_slice(tail, at + 2, tail.size);
        tail.size = at;
    }
    work_add(call->storages, 2 * COST_KEY + cost_of_new_bytes(pattern.size + element.size));
    struct buffer key = {0};
    buffer_append_bytes(&key, head);
    buffer_append_bytes(&key, element);
    buffer_append_bytes(&key, tail);
    keyspace_note_source(call, buffer_bytes(&key));
    struct item *item = keyspace_find(call, buffer_bytes(&key));
    buffer_clear(&key);
    if (item == NULL || item_type(item) != (field.size > 0 ? ITEM_MAP : ITEM_RECORD)) return false;
    if (field.size > 0) {
        work_add(call->storages, cost_of_map_lookup(item_value(item)));
        return map_get_live(call, item_value(item), field, value, scratch);
    }
    *value = record_bytes(item, scratch);
    return true;
}

/* --- elements -------------------------------------------------------------------------------- */

static uint32_t size_of(const struct item *item) {
    if (item == NULL) return 0;
    const void *value = item_value(item);
    if (item_type(item) == ITEM_SET) return set_size(value);
    if (item_type(item) == ITEM_SORTED_SET) return sorted_set_size(value);
    uint64_t size = queue_size(value);
    return size > UINT32_MAX ? UINT32_MAX : (uint32_t)size;
}

static void take_from_queue(struct sorting *sorting, const struct queue *queue, uint32_t first) {
    work_add(sorting->call->storages,
             cost_of_queue_seek(queue, first, queue_limit_for(sorting->call)));
    struct queue_cursor start = queue_seek(queue, first), cursor = start;
    size_t size = 0;
    for (uint32_t i = 0; i < sorting->count; i++, queue_cursor_step(&cursor, QUEUE_TAIL))
        size += queue_cursor_scratch_size(&cursor);
    /* Only numbers are printed, and without gaps. */
    sorting->rooms = memory_allocate(size);
    char *scratch = (char *)sorting->rooms;
    cursor = start;
    for (uint32_t i = 0; i < sorting->count; i++, queue_cursor_step(&cursor, QUEUE_TAIL)) {
        sorting->elements[i].text = queue_cursor_item(&cursor, scratch);
        scratch += queue_cursor_scratch_size(&cursor);
    }
}

static void take_from_set(struct sorting *sorting, const struct set *set, uint32_t first) {
    uint32_t taken = 0;
    work_add(sorting->call->storages,
             (uint64_t)(first + set_span(set) - set_size(set)) * COST_STEP);
    for (uint32_t position = 0; taken < sorting->count; position++) {
        struct bytes *text = &sorting->elements[taken].text;
        if (!set_at(set, position, text, sorting->rooms[taken])) continue;
        if (first > 0)
            first--;
        else
            taken++;
    }
}

static void take_from_sorted_set(struct sorting *sorting, const struct sorted_set *set,
                                 uint32_t first) {
    struct sorted_set_walk walk = sorted_set_walk(set, first, false);
    struct sorted_set_entry entry;
    for (uint32_t i = 0; i < sorting->count && sorted_set_walk_next(&walk, &entry); i++) {
        bool is_printed = entry.member.data == entry.scratch;
        if (is_printed) memcpy(sorting->rooms[i], entry.scratch, entry.member.size);
        const char *data = is_printed ? sorting->rooms[i] : entry.member.data;
        sorting->elements[i].text = bytes_of(data, entry.member.size);
    }
}

/* `count` elements from `first` on, in the order in which the value has them. */
static void take_elements(struct sorting *sorting, const struct item *item, uint32_t first,
                          uint32_t count) {
    sorting->count = count;
    if (count == 0) return;
    work_add(sorting->call->storages, (uint64_t)count * COST_VISIT);
    sorting->elements = memory_allocate_zeroed(count * sizeof(*sorting->elements));
    if (item_type(item) == ITEM_QUEUE) {
        take_from_queue(sorting, item_value(item), first);
        return;
    }
    sorting->rooms = memory_allocate(count * sizeof(room));
    if (item_type(item) == ITEM_SET)
        take_from_set(sorting, item_value(item), first);
    else
        take_from_sorted_set(sorting, item_value(item), first);
}

/* --- order ----------------------------------------------------------------------------------- */

static int compare_positions(const struct element *a, const struct element *b) {
    return a->position < b->position ? -1 : a->position > b->position;
}

static int compare_texts(const void *one, const void *other) {
    const struct element *a = one, *b = other;
    int order = bytes_compare(a->text, b->text);
    return order != 0 ? order : compare_positions(a, b);
}

static int compare_scores(const void *one, const void *other) {
    const struct element *a = one, *b = other;
    if (a->score != b->score) return a->score < b->score ? -1 : 1;
    return compare_texts(a, b);
}

/* Elements without a weight come first. */
static int compare_weights(const void *one, const void *other) {
    const struct element *a = one, *b = other;
    if (a->weight.data == NULL || b->weight.data == NULL) {
        int order = (a->weight.data != NULL) - (b->weight.data != NULL);
        return order != 0 ? order : compare_positions(a, b);
    }
    int order = bytes_compare(a->weight, b->weight);
    return order != 0 ? order : compare_positions(a, b);
}

static int compare_scores_down(const void *one, const void *other) {
    return compare_scores(other, one);
}

static int compare_weights_down(const void *one, const void *other) {
    return compare_weights(other, one);
}

/* As strtod() reads a C string to its end: spaces may stand before the number, and "" is 0. */
static bool parse_score(const struct storages *storages, struct bytes text, double *score) {
    if (storages_replies_as_redis_8(storages)) return number_parse_double(text, score);
    const char *zero = text.size == 0 ? NULL : memchr(text.data, 0, text.size);
    if (zero != NULL) text.size = (size_t)(zero - text.data);
    *score = 0;
    if (text.size == 0) return true;
    while (text.size > 0 && byte_is_space(text.data[0]))
        text = bytes_slice(text, 1, text.size);
    return number_parse_double(text, score);
}

/* What element `i` is compared by; false if it is no number where one is needed. */
static bool weigh(struct sorting *sorting, uint32_t i) {
    struct element *element = &sorting->elements[i];
    struct bytes weight = element->text;
    element->position = sorting->descends ? sorting->count - i : i;
    if (sorting->by.data != NULL && !follow_pattern(sorting->call, sorting->by, element->text,
                                                    &weight, sorting->weight_rooms[i]))
        return true;
    sorting->weight_bytes += weight.size;
    if (!sorting->by_letters)
        return !work_try(sorting->call, COST_VISIT + weight.size / 2) ||
               parse_score(sorting->call->storages, weight, &element->score);
    element->weight = weight;
    if (weight.data == NULL) element->weight.data = ""; /* It is there, and empty. */
    return true;
}

/* Puts the first `wanted` of the result in order. False after an error reply. */
static bool sort_elements(struct sorting *sorting, uint32_t wanted) {
    if (sorting->by.data != NULL)
        sorting->weight_rooms = memory_allocate(sorting->count * sizeof(room));
    bool are_numbers = true;
    for (uint32_t i = 0; i < sorting->count; i++)
        are_numbers &= weigh(sorting, i);
    uint64_t each = 1 + cost_of_bytes(sorting->weight_bytes / ((uint64_t)sorting->count + 1)) / 16;
    if (!work_try(sorting->call, cost_of_sorting(sorting->count, wanted) * each)) return false;
    if (!are_numbers) {
        reply_error(sorting->call->reply, "ERR One or more scores can't be converted into double");
        return false;
    }
    static int (*const comparisons[2][2])(const void *, const void *) = {
        {compare_scores, compare_scores_down}, {compare_weights, compare_weights_down}};
    sort_least(sorting->elements, sorting->count, sizeof(*sorting->elements), wanted,
               comparisons[sorting->by_letters][sorting->descends]);
    sorting->descends = false; /* They stand as the result has them. */
    return true;
}

/* --- results --------------------------------------------------------------------------------- */

/* The elements of the result, `first` to `end`, as the options leave them of `size`. */
static void limit_range(const struct sorting *sorting, uint32_t size, uint32_t *first,
                        uint32_t *end) {
    int64_t skip = sorting->skip < 0 ? 0 : sorting->skip;
    *first = skip > size ? size : (uint32_t)skip;
    int64_t left = size - *first;
    *end = *first + (uint32_t)(sorting->limit < 0 || sorting->limit > left ? left : sorting->limit);
}

static uint32_t count_gets(const struct sorting *sorting) {
    return (uint32_t)(sorting->gets.size / sizeof(uint32_t));
}

/* What the client wants of each element from `first` to `end` of the result: into the queue, or to
 * the client where that is NULL. False after an error reply. */
static bool put_results(const struct sorting *sorting, uint32_t first, uint32_t end,
                        struct queue *queue) {
    struct command_call *call = sorting->call;
    uint32_t results = sorting->gets.size == 0 ? 1 : count_gets(sorting);
    uint64_t room_bytes = allowance_room(call);
    /* In the log, looking up keys publishes events: that must not depend on the reply. */
    bool is_read = call->only_reads || call->command->place == COMMAND_READ;
    for (uint64_t i = (uint64_t)first * results; i < (uint64_t)end * results; i++) {
        if (is_read && reply_is_discarded(call->reply)) break;
        uint64_t bytes =
            queue == NULL ? 0 : keyspace_value_logical_size(call->storages, ITEM_QUEUE, queue);
        if (bytes > room_bytes) break; /* store_results() refuses it */
        uint32_t at = (uint32_t)(i / results);
        if (sorting->descends) at = sorting->count - 1 - at;
        struct bytes element = sorting->elements[at].text, result = element;
        bool is_there = true;
        room scratch;
        if (sorting->gets.size > 0) {
            uint32_t get = load_u32(sorting->gets.data + i % results * sizeof(uint32_t));
            is_there = follow_pattern(call, call->args[get], element, &result, scratch);
        }
        if (queue != NULL && is_there && !queue_accepts(call, result)) return false;
        if (!work_try(call, queue == NULL
                                ? COST_STEP
                                : COST_VISIT * 2 + cost_of_new_bytes(is_there ? result.size : 0)))
            return false;
        if (queue != NULL &&
            !allowance_has_room_for_element(call, bytes, is_there ? result.size : 0)) {
            allowance_refuse(call);
            return false;
        }
        if (queue != NULL)
            queue_push(queue, QUEUE_TAIL, is_there ? result : BYTES(""), queue_limit_for(call));
        else if (is_there)
            reply_bulk(call->reply, result);
        else
            reply_null(call->reply);
    }
    return true;
}

/* Redis may order equal elements differently, so a replica gets the result. */
static void emit_result(struct command_call *call, struct bytes key, const struct queue *queue) {
    if (!effects_are_on(call->storages)) return;
    EFFECT(call, BYTES("DEL"), key);
    struct effects *effects = effect_open(call, 2 + queue_size(queue));
    effect_add(effects, BYTES("RPUSH"));
    effect_add(effects, key);
    char scratch[QUEUE_SCRATCH_SIZE];
    for (struct queue_cursor at = queue_seek(queue, 0); at.block != NULL;
         queue_cursor_step(&at, QUEUE_TAIL))
        effect_add(effects, queue_cursor_item(&at, scratch));
}

static void store_results(const struct sorting *sorting, uint32_t first, uint32_t end) {
    struct command_call *call = sorting->call;
    struct bytes key = call->args[sorting->store_at];
    struct queue *queue = queue_create();
    if (!put_results(sorting, first, end, queue) ||
        !allowance_accept(call, keyspace_value_logical_size(call->storages, ITEM_QUEUE, queue))) {
        queue_destroy(queue);
        return;
    }
    uint64_t size = queue_size(queue);
    if (size > 0) {
        uint64_t digest = queue_digest(queue);
        keyspace_put(call, key, ITEM_QUEUE, queue);
        keyspace_changed(call, key, "sortstore", digest);
        emit_result(call, key, queue);
    } else {
        queue_destroy(queue);
        if (keyspace_delete(call, key)) {
            keyspace_changed(call, key, "del", 0);
            EFFECT(call, BYTES("DEL"), key);
        }
    }
    reply_integer(call->reply, (int64_t)size);
}

static void sort_item(struct sorting *sorting, const struct item *item) {
    uint32_t size = size_of(item), first, end;
    bool is_set = item != NULL && item_type(item) == ITEM_SET;
    if (sorting->keeps_order && is_set) {
        /* A set has no order that could be kept, or turned round. What is stored gets one, and what
         * a script sees. */
        sorting->keeps_order = sorting->store_at == 0 && !sorting->call->in_script;
        sorting->descends &= !sorting->keeps_order;
        sorting->by_letters = true;
        sorting->by = (struct bytes){0};
    }
    limit_range(sorting, size, &first, &end);
    uint64_t taken = sorting->keeps_order ? end - first : size;
    if (!allowance_require(sorting->call, taken * SORT_BYTES_PER_ELEMENT)) return;
    if (sorting->keeps_order) {
        take_elements(sorting, item, sorting->descends ? size - end : first, end - first);
        end -= first;
        first = 0;
    } else {
        take_elements(sorting, item, 0, size);
        if (!sort_elements(sorting, end)) return;
    }
    if (sorting->store_at > 0) {
        store_results(sorting, first, end);
        return;
    }
    uint64_t results = sorting->gets.size == 0 ? 1 : count_gets(sorting);
    reply_array(sorting->call->reply, (end - first) * results);
    (void)put_results(sorting, first, end, NULL);
}

static void sort(struct command_call *call, bool may_store) {
    struct sorting sorting = {.call = call, .limit = -1};
    if (parse_options(&sorting, may_store)) {
        keyspace_note_source(call, call->args[1]);
        struct item *item = keyspace_find(call, call->args[1]);
        enum item_type type = item == NULL ? ITEM_QUEUE : item_type(item);
        if (type == ITEM_QUEUE || type == ITEM_SET || type == ITEM_SORTED_SET)
            sort_item(&sorting, item);
        else
            reply_error(call->reply, REPLY_WRONG_TYPE);
    }
    buffer_clear(&sorting.gets);
    memory_release(sorting.elements);
    memory_release(sorting.rooms);
    memory_release(sorting.weight_rooms);
}

static void run_sort(struct command_call *call) {
    sort(call, true);
}

static void run_sort_ro(struct command_call *call) {
    sort(call, false);
}

/* --- rows ------------------------------------------------------------------------------------ */

static const struct command commands[] = {
    {.id = 140,
     .name = "sort",
     .run = run_sort,
     .growth = GROWTH_SORTS,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .writes_with = "STORE",
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_MOVABLEKEYS,
     .keys = {.first = 1,
              .last = 1,
              .step = 1,
              .behind = "STORE",
              .list_from = 2,
              .valued = "BY GET LIMIT LIMIT"},
     .key_flags = "RO ACCESS;? RO ACCESS;? OW UPDATE",
     .key_notes = ";BY and GET build key names from the elements, so no position gives them;The "
                  "destination follows STORE, which has no fixed position",
     .categories = "set sortedset list dangerous",
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(N log N) for N elements, or O(N) if BY turns sorting off",
     .summary =
         "Order a list, set or sorted set by value or by other keys, and optionally store it",
     .arguments =
         "k:key#0 p:pattern#1=BY? b:offset_count=LIMIT?(i:offset i:count) p:pattern#1=GET?*+ "
         "o:order?(t:asc=ASC t:desc=DESC) t:sorting=ALPHA? k:destination#2=STORE?"},
    {.id = 141,
     .name = "sort_ro",
     .run = run_sort_ro,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_MOVABLEKEYS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS;? RO ACCESS",
     .key_notes = ";BY and GET build key names from the elements, so no position gives them",
     .categories = "set sortedset list dangerous",
     .group = "generic",
     .since = "7.0.0",
     .complexity = "O(N log N) for N elements, or O(N) if BY turns sorting off",
     .summary = "SORT without STORE, which always runs as a read",
     .arguments =
         "k:key#0 p:pattern#1=BY? b:offset_count=LIMIT?(i:offset i:count) p:pattern#1=GET?*+ "
         "o:order?(t:asc=ASC t:desc=DESC) t:sorting=ALPHA?"},
};

const struct command_family sort_family = {commands, COUNT_OF(commands)};
