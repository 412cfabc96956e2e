/* map_commands.c: the commands on maps (Redis's hashes). */
#include <math.h>

#include "base/hash.h"
#include "storages/core/command/sample.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/prefetch.h"
#include "storages/core/keyspace/scan.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/structures/settings.h"
#include "storages/map/map_access.h"
#include "storages/map/map_effects.h"

/* --- opening and closing ------------------------------------------------------------------- */

/* The map under the key, for a read; NULL when absent or after WRONGTYPE (*wrong_type). */
static struct map *open_map(struct command_call *call, bool *wrong_type) {
    return keyspace_open(call, call->args[1], ITEM_MAP, wrong_type);
}

/* For a write to these fields. The caller adds to the map. False after WRONGTYPE. */
static inline bool open_or_create(struct map_write *write, struct command_call *call,
                                  struct field_list fields) {
    if (!map_write_open(write, call)) return false;
    map_write_expire(write, fields);
    if (write->map == NULL) map_write_create(write);
    return true;
}

static struct field_list single_field(const struct command_call *call) {
    return (struct field_list){&call->args[2], .count = 1, .step = 1};
}

static void count_lookups(struct command_call *call, const struct map *map, uint32_t count) {
    work_add(call->storages, count * cost_of_map_lookup(map));
}

/* The pairs show in the reply, but the holes between them do not. */
static struct map_walk begin_walk(struct command_call *call, const struct map *map) {
    work_add(call->storages,
             (uint64_t)map_span(map) * COST_STEP + (uint64_t)map_size(map) * COST_VISIT);
    return map_walk(map);
}

static void changed(struct map_write *write, const char *event, uint64_t detail) {
    map_write_changed(write, event, detail);
    map_write_reschedule(write);
}

/* --- writing ------------------------------------------------------------------------------- */

/* Sets all pairs of HSET and HMSET; false after an error reply. */
static bool set_pairs(struct command_call *call, int64_t *added) {
    if (call->count % 2 != 0) {
        reply_error_format(call->reply, "ERR wrong number of arguments for '%s' command",
                           call->command->name);
        return false;
    }
    struct map_write write;
    struct field_list fields = {&call->args[2], (call->count - 2) / 2, .step = 2};
    if (!open_or_create(&write, call, fields)) return false;
    *added = 0;
    for (uint32_t i = 2; i < call->count; i += 2)
        *added += map_write_set(&write, call->args[i], call->args[i + 1], &no_deadline);
    changed(&write, "hset", (uint64_t)*added);
    return true;
}

static void run_hset(struct command_call *call) {
    int64_t added;
    if (set_pairs(call, &added)) reply_integer(call->reply, added);
}

static void run_hmset(struct command_call *call) {
    int64_t added;
    if (set_pairs(call, &added)) reply_ok(call->reply);
}

static void run_hsetnx(struct command_call *call) {
    struct map_write write;
    if (!open_or_create(&write, call, single_field(call))) return;
    const struct map *map = write.map;
    count_lookups(call, map, 1);
    if (map_has(map, call->args[2])) {
        reply_integer(call->reply, 0);
        return;
    }
    map_write_set(&write, call->args[2], call->args[3], &no_deadline);
    changed(&write, "hset", 1);
    reply_integer(call->reply, 1);
}

static void run_hdel(struct command_call *call) {
    struct map_write write;
    if (!map_write_open(&write, call)) return;
    map_write_expire(&write, (struct field_list){&call->args[2], call->count - 2, .step = 1});
    int64_t deleted = 0;
    for (uint32_t i = 2; i < call->count; i++)
        deleted += map_write_delete(&write, call->args[i]);
    reply_integer(call->reply, deleted);
    if (deleted == 0) return;
    map_write_changed(&write, "hdel", (uint64_t)deleted);
    map_write_close(&write);
}

static void run_hincrby(struct command_call *call) {
    int64_t increment, value = 0;
    if (!command_integer(call, 3, &increment)) return;
    struct map_write write;
    if (!open_or_create(&write, call, single_field(call))) return;
    const struct map *map = write.map;

    struct bytes text;
    char scratch[NUMBER_TEXT_MAX];
    count_lookups(call, map, 1);
    if (map_get(map, call->args[2], &text, scratch) && !number_parse_i64(text, &value)) {
        reply_error(call->reply, "ERR hash value is not an integer");
        return;
    }
    if (__builtin_add_overflow(value, increment, &value)) {
        reply_error(call->reply, "ERR increment or decrement would overflow");
        return;
    }
    map_write_set(&write, call->args[2], bytes_of(scratch, number_print_i64(scratch, value)), NULL);
    changed(&write, "hincrby", (uint64_t)value);
    reply_integer(call->reply, value);
}

static void run_hincrbyfloat(struct command_call *call) {
    long double increment, value = 0;
    if (!number_parse_long_double(call->args[3], &increment)) {
        reply_error(call->reply, REPLY_NOT_FLOAT);
        return;
    }
    if (!isfinite(increment)) {
        reply_error(call->reply, "ERR value is NaN or Infinity");
        return;
    }
    struct map_write write;
    if (!open_or_create(&write, call, single_field(call))) return;
    const struct map *map = write.map;

    struct bytes text;
    char scratch[NUMBER_TEXT_MAX];
    count_lookups(call, map, 1);
    if (map_get(map, call->args[2], &text, scratch) && !number_parse_long_double(text, &value)) {
        reply_error(call->reply, "ERR hash value is not a float");
        return;
    }
    value += increment;
    if (!isfinite(value)) {
        reply_error(call->reply, "ERR increment would produce NaN or Infinity");
        return;
    }
    char printed[NUMBER_LONG_DOUBLE_TEXT_MAX];
    text = bytes_of(printed, number_print_long_double(printed, value));
    work_add(call->storages, COST_LONG_DOUBLE + text.size * COST_VISIT);
    map_write_set(&write, call->args[2], text, NULL);
    const struct bytes pair[] = {call->args[2], text};
    map_effect_set(&write, (struct field_list){pair, .count = 1, .step = 2}, true);
    changed(&write, "hincrbyfloat", hash_bytes(text, 0));
    reply_bulk(call->reply, text);
}

/* --- reading ------------------------------------------------------------------------------- */

static void run_hget(struct command_call *call) {
    bool wrong_type;
    const struct map *map = open_map(call, &wrong_type);
    count_lookups(call, map, 1);
    if (!wrong_type) map_reply_value(call, map, call->args[2]);
}

static void run_hmget(struct command_call *call) {
    bool wrong_type;
    const struct map *map = open_map(call, &wrong_type);
    if (wrong_type) return;
    if (!work_try(call, (call->count - 2) * cost_of_map_lookup(map))) return;
    reply_array(call->reply, call->count - 2);
    for (uint32_t i = 2; i < call->count; i++) {
        prefetch_elements(call, i);
        map_reply_value(call, map, call->args[i]);
    }
}

static void run_hlen(struct command_call *call) {
    bool wrong_type;
    const struct map *map = open_map(call, &wrong_type);
    if (wrong_type) return;
    /* Due fields count until the log removes them, but the read must note the next deadline. */
    if (map != NULL) (void)map_has_due_fields(call, map);
    reply_integer(call->reply, map == NULL ? 0 : map_size(map));
}

static void run_hexists(struct command_call *call) {
    bool wrong_type;
    const struct map *map = open_map(call, &wrong_type);
    count_lookups(call, map, 1);
    if (wrong_type) return;
    struct bytes value;
    char scratch[NUMBER_TEXT_MAX];
    reply_integer(call->reply, map_get_live(call, map, call->args[2], &value, scratch));
}

static void run_hstrlen(struct command_call *call) {
    bool wrong_type;
    const struct map *map = open_map(call, &wrong_type);
    if (wrong_type) return;
    struct bytes value = {NULL, 0};
    char scratch[NUMBER_TEXT_MAX];
    count_lookups(call, map, 1);
    (void)map_get_live(call, map, call->args[2], &value, scratch);
    reply_integer(call->reply, (int64_t)value.size);
}

/* Like map_walk_next(), but with `skips_due` it omits due fields. */
static bool next_pair(struct command_call *call, struct map_walk *walk, bool skips_due,
                      struct map_pair *pair) {
    while (map_walk_next(walk, pair))
        if (!skips_due || map_is_live_at(call, walk->map, walk->next - 1)) return true;
    return false;
}

/* The number of pairs that next_pair() returns. */
static uint32_t count_pairs(struct command_call *call, const struct map *map, bool skips_due) {
    uint32_t count = map_size(map);
    if (!skips_due) return count;
    work_add(call->storages, 2 * (uint64_t)map_span(map) * COST_VISIT);
    for (uint32_t i = 0, span = map_span(map); i < span; i++)
        count -= !map_is_live_at(call, map, i);
    return count;
}

enum shown { SHOW_FIELDS = 1, SHOW_VALUES = 2, SHOW_BOTH = 3 };

static inline void reply_pairs(struct command_call *call, enum shown shown) {
    bool wrong_type;
    const struct map *map = open_map(call, &wrong_type);
    if (wrong_type) return;
    bool skips_due = map != NULL && map_has_due_fields(call, map);
    uint32_t count = map == NULL ? 0 : count_pairs(call, map, skips_due);
    if (shown == SHOW_BOTH)
        reply_map(call->reply, count);
    else
        reply_array(call->reply, count);
    if (map == NULL) return;
    struct map_walk walk = begin_walk(call, map);
    struct map_pair pair;
    while (next_pair(call, &walk, skips_due, &pair)) {
        if (shown & SHOW_FIELDS) reply_bulk(call->reply, pair.field);
        if (shown & SHOW_VALUES) reply_bulk(call->reply, pair.value);
    }
}

static void run_hgetall(struct command_call *call) {
    reply_pairs(call, SHOW_BOTH);
}

static void run_hkeys(struct command_call *call) {
    reply_pairs(call, SHOW_FIELDS);
}

static void run_hvals(struct command_call *call) {
    reply_pairs(call, SHOW_VALUES);
}

/* --- picking at random --------------------------------------------------------------------- */

/* How HRANDFIELD shows what it picked. */
struct picks {
    struct command_call *call;
    struct reply *reply;
    bool with_values;
    bool skips_due;
    struct buffer live_positions; /* of uint32_t: see pick_listed() */
};

static uint64_t picks_elements(const struct picks *picks, uint64_t count) {
    bool flat_pairs = picks->with_values && picks->reply->protocol == 2;
    return flat_pairs ? count * 2 : count;
}

static void reply_picks_header(const struct picks *picks, uint64_t count) {
    reply_array(picks->reply, picks_elements(picks, count));
}

static void reply_pick(const struct picks *picks, const struct map_pair *pair) {
    if (picks->with_values && picks->reply->protocol == 3) reply_array(picks->reply, 2);
    reply_bulk(picks->reply, pair->field);
    if (picks->with_values) reply_bulk(picks->reply, pair->value);
}

static void reply_all(const struct picks *picks, const struct map *map) {
    reply_picks_header(picks, count_pairs(picks->call, map, picks->skips_due));
    struct map_walk walk = begin_walk(picks->call, map);
    struct map_pair pair;
    while (next_pair(picks->call, &walk, picks->skips_due, &pair))
        reply_pick(picks, &pair);
}

/* False at a hole or a due field. */
static bool pick_at(const struct picks *picks, const struct map *map, uint32_t position,
                    struct map_pair *pair) {
    if (picks->skips_due && !map_is_live_at(picks->call, map, position)) return false;
    return map_at(map, position, pair);
}

/* Draws from a list of the live positions, which it builds first. False if there are none. */
static bool pick_listed(struct picks *picks, const struct map *map, struct random *random,
                        struct map_pair *pair) {
    struct buffer *live = &picks->live_positions;
    if (live->size == 0) {
        struct map_walk walk = begin_walk(picks->call, map);
        while (next_pair(picks->call, &walk, true, pair))
            buffer_append_u32(live, walk.next - 1);
    }
    if (live->size == 0) return false;
    size_t index = random_below(random, live->size / sizeof(uint32_t));
    return map_at(map, load_u32(live->data + index * sizeof(uint32_t)), pair);
}

/* False if the command is refused, or all fields are due. Where most are, draws would take long. */
static bool pick_one(struct picks *picks, const struct map *map, struct random *random,
                     struct map_pair *pair) {
    enum { MISSES_MAX = 64 };
    for (uint32_t misses = 0; work_try(picks->call, cost_of_map_lookup(map)); misses++) {
        if (picks->skips_due && (misses == MISSES_MAX || picks->live_positions.size > 0))
            return pick_listed(picks, map, random, pair);
        if (pick_at(picks, map, (uint32_t)random_below(random, map_span(map)), pair)) return true;
    }
    return false;
}

static void reply_repeated_picks(struct picks *picks, const struct map *map, struct random *random,
                                 uint64_t count) {
    struct map_pair pair;
    /* The header needs to know whether any field is live. */
    if (picks->skips_due && !pick_one(picks, map, random, &pair)) count = 0;
    reply_picks_header(picks, count);
    for (uint64_t i = 0; i < count && !reply_is_discarded(picks->reply); i++) {
        if (!pick_one(picks, map, random, &pair)) break;
        reply_pick(picks, &pair);
    }
    buffer_clear(&picks->live_positions);
}

static void reply_distinct_picks(const struct picks *picks, const struct map *map,
                                 struct random *random, uint64_t count) {
    if (!allowance_require_temporary(picks->call, sample_bytes(map_span(map), count))) return;
    size_t mark = reply_deferred_open(picks->reply);
    if (!picks->skips_due) reply_picks_header(picks, count);
    struct sample sample = sample_begin(random, map_span(map), count);
    work_add(picks->call->storages, cost_of_bytes(map_span(map) / 8));
    uint64_t picked = 0;
    while (picked < count && sample.drawn < sample.span &&
           work_try(picks->call, cost_of_map_lookup(map))) {
        struct map_pair pair;
        if (!pick_at(picks, map, sample_next(&sample), &pair)) continue;
        reply_pick(picks, &pair);
        picked++;
    }
    sample_end(&sample);
    if (picks->skips_due) reply_deferred_array(picks->reply, mark, picks_elements(picks, picked));
}

static void run_hrandfield_single(struct command_call *call) {
    bool wrong_type;
    const struct map *map = open_map(call, &wrong_type);
    if (wrong_type) return;
    struct picks picks = {call, .skips_due = map != NULL && map_has_due_fields(call, map)};
    struct random random = command_random(call);
    struct map_pair pair;
    if (map != NULL && pick_one(&picks, map, &random, &pair))
        reply_bulk(call->reply, pair.field);
    else
        reply_null(call->reply);
    buffer_clear(&picks.live_positions);
}

static void run_hrandfield(struct command_call *call) {
    if (call->count == 2) {
        run_hrandfield_single(call);
        return;
    }
    int64_t count;
    if (!sample_parse_count(call, 2, &count)) return;
    struct picks picks = {call, call->reply, .with_values = call->count == 4};
    if (call->count > 4 || (picks.with_values && !command_option(call, 3, "withvalues"))) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (picks.with_values && (count < -(INT64_MAX / 2) || count > INT64_MAX / 2)) {
        reply_error(call->reply, "ERR value is out of range");
        return;
    }
    bool wrong_type;
    const struct map *map = open_map(call, &wrong_type);
    if (wrong_type || !sample_repeats_allowed(call, count)) return;
    if (map == NULL || count == 0) {
        reply_array(call->reply, 0);
        return;
    }
    picks.skips_due = map_has_due_fields(call, map);
    struct random random = command_random(call);
    if (count < 0) {
        reply_repeated_picks(&picks, map, &random, (uint64_t)-count);
    } else if (count >= map_size(map)) {
        reply_all(&picks, map);
    } else {
        reply_distinct_picks(&picks, map, &random, (uint64_t)count);
    }
}

/* --- scanning ------------------------------------------------------------------------------ */

/* Replies with the pair if it matches; returns how many elements that were. */
static uint64_t scan_pair(const struct scan_request *request, struct reply *reply,
                          const struct map_pair *pair) {
    if (!scan_matches(request, pair->field) || !scan_is_new(request, pair->field)) return 0;
    reply_bulk(reply, pair->field);
    if (request->names_only) return 1;
    reply_bulk(reply, pair->value);
    return 2;
}

static uint64_t scan_packed(const struct scan_request *request, struct reply *reply,
                            const struct map *map) {
    uint64_t elements = 0;
    struct map_walk walk = begin_walk(request->call, map);
    struct map_pair pair;
    while (next_pair(request->call, &walk, map_has_deadlines(map), &pair))
        elements += scan_pair(request, reply, &pair);
    return elements;
}

static void run_hscan(struct command_call *call) {
    struct scan_request request;
    if (!scan_parse_cursor(call, 2, &request)) return;
    bool wrong_type;
    const struct map *map = open_map(call, &wrong_type);
    if (wrong_type) return;
    if (map == NULL) {
        scan_reply_empty(call);
        return;
    }
    request.names_only_option = "novalues";
    if (!scan_parse_options(call, 3, false, &request)) return;

    struct scan_range range = {0, 0};
    if (!map_is_packed(map)) range = scan_range(&request, &call->args[1], map_span(map));
    scan_reply_open(&request, call->args[1], range.end);
    uint64_t elements = map_is_packed(map) ? scan_packed(&request, call->reply, map) : 0;
    for (uint32_t position = range.start; position > range.end; position--) {
        struct map_pair pair;
        if (map_at(map, position - 1, &pair) && map_is_live_at(call, map, position - 1))
            elements += scan_pair(&request, call->reply, &pair);
    }
    scan_reply_close(&request, elements);
}

/* --- rows ---------------------------------------------------------------------------------- */

static const struct command commands[] = {
    {.id = 200,
     .name = "hset",
     .run = run_hset,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RW UPDATE",
     .categories = "hash",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(1) per field. A small, packed hash is scanned",
     .summary = "Write fields of a hash, and count the new ones",
     .arguments = "k:key#0 b:field_value*(s:field s:value)"},
    {.id = 201,
     .name = "hsetnx",
     .run = run_hsetnx,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RW INSERT",
     .categories = "hash",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Write a field unless the hash already has it",
     .arguments = "k:key#0 s:field s:value"},
    {.id = 202,
     .name = "hget",
     .run = run_hget,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RO ACCESS",
     .categories = "hash",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Read one field of a hash",
     .arguments = "k:key#0 s:field"},
    {.id = 203,
     .name = "hmget",
     .run = run_hmget,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RO ACCESS",
     .categories = "hash",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(1) per field. A small, packed hash is scanned",
     .summary = "Read several fields of a hash, with nil for a missing one",
     .arguments = "k:key#0 s:field*"},
    {.id = 204,
     .name = "hmset",
     .run = run_hmset,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RW UPDATE",
     .categories = "hash",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(1) per field. A small, packed hash is scanned",
     .summary = "Like HSET, but replies with OK",
     .deprecated_since = "4.0.0",
     .replaced_by = "`HSET`",
     .arguments = "k:key#0 b:field_value*(s:field s:value)"},
    {.id = 205,
     .name = "hgetall",
     .run = run_hgetall,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "hash",
     .tips = "nondeterministic_output_order",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) for N fields",
     .summary = "Read a whole hash as pairs of name and value",
     .arguments = "k:key#0"},
    {.id = 206,
     .name = "hkeys",
     .run = run_hkeys,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "hash",
     .tips = "nondeterministic_output_order",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) for N fields",
     .summary = "Read the field names of a hash",
     .arguments = "k:key#0"},
    {.id = 207,
     .name = "hvals",
     .run = run_hvals,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "hash",
     .tips = "nondeterministic_output_order",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) for N fields",
     .summary = "Read a whole hash without its field names",
     .arguments = "k:key#0"},
    {.id = 208,
     .name = "hlen",
     .run = run_hlen,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO",
     .categories = "hash",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Count a hash's fields",
     .arguments = "k:key#0"},
    {.id = 209,
     .name = "hexists",
     .run = run_hexists,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RO",
     .categories = "hash",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Test whether a hash has a field",
     .arguments = "k:key#0 s:field"},
    {.id = 210,
     .name = "hdel",
     .run = run_hdel,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RW DELETE",
     .categories = "hash",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(1) per field. A small, packed hash is scanned",
     .summary = "Remove fields from a hash, and count those that it had",
     .arguments = "k:key#0 s:field*"},
    {.id = 211,
     .name = "hincrby",
     .run = run_hincrby,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RW ACCESS UPDATE",
     .categories = "hash",
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Add an integer to a hash field, which starts at 0",
     .arguments = "k:key#0 s:field i:increment"},
    {.id = 212,
     .name = "hincrbyfloat",
     .run = run_hincrbyfloat,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RW ACCESS UPDATE",
     .categories = "hash",
     .group = "hash",
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Add a decimal number to a hash field, which starts at 0",
     .arguments = "k:key#0 s:field d:increment"},
    {.id = 213,
     .name = "hstrlen",
     .run = run_hstrlen,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RO",
     .categories = "hash",
     .group = "hash",
     .since = "3.2.0",
     .complexity = "O(1)",
     .summary = "Measure a hash field's value in bytes",
     .arguments = "k:key#0 s:field"},
    {.id = 214,
     .name = "hrandfield",
     .run = run_hrandfield,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "hash",
     .tips = "nondeterministic_output",
     .group = "hash",
     .since = "6.2.0",
     .complexity = "O(N) for N picks",
     .summary = "Pick fields of a hash at random, with repeats if the count is negative",
     .arguments = "k:key#0 b:options?(i:count t:withvalues=WITHVALUES?)"},
    {.id = 215,
     .name = "hscan",
     .run = run_hscan,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "hash",
     .tips = "nondeterministic_output",
     .group = "hash",
     .since = "2.8.0",
     .complexity = "O(COUNT) per call. A small, packed hash is returned whole",
     .summary = "Return the next batch of a hash's fields, and a cursor to continue with",
     .arguments = "k:key#0 i:cursor p:pattern=MATCH? i:count=COUNT? t:novalues=NOVALUES@7.4.0?"},
};

const struct command_family map_family = {commands, COUNT_OF(commands)};
