/* count_min_commands.c: the CMS commands. Replies and error texts are those of the RedisBloom
 * module. */
#include "base/memory.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/filter/count_min.h"
#include "storages/filter/filter_access.h"
#include "storages/filter/filter_types.h"

static struct filter *open_sketch(struct command_call *call, struct bytes key) {
    return filter_open(call, key, ITEM_COUNT_MIN, "CMS: key does not exist");
}

/* --- creating --------------------------------------------------------------------------------- */

struct dimensions {
    int64_t width, depth;
};

/* Returns NULL, or the error. It needs no call, because a forecast has none. */
typedef const char *dimensions_parser(const struct bytes *args, struct dimensions *dimensions);

static const char *parse_dimensions(const struct bytes *args, struct dimensions *dimensions) {
    if (!number_parse_i64(args[2], &dimensions->width) || dimensions->width < 1)
        return "CMS: invalid width";
    if (!number_parse_i64(args[3], &dimensions->depth) || dimensions->depth < 1)
        return "CMS: invalid depth";
    return NULL;
}

static bool parse_fraction(struct bytes text, double *value) {
    return number_parse_double(text, value) && *value > 0 && *value < 1;
}

/* The width is ceil(2 / error), and the depth ceil(-log2(probability)). */
static const char *parse_probabilities(const struct bytes *args, struct dimensions *dimensions) {
    double error, probability;
    if (!parse_fraction(args[2], &error)) return "CMS: invalid overestimation value";
    if (!parse_fraction(args[3], &probability)) return "CMS: invalid prob value";
    double width = 2 / error;
    if (width > (double)FILTER_SIZE_MAX) return REPLY_FILTER_TOO_LARGE;
    dimensions->width = (int64_t)width + ((double)(int64_t)width < width);
    uint64_t bits = load_u64(&probability), exponent = bits >> 52;
    dimensions->depth =
        1023 - (int64_t)exponent + (exponent == 0 ? __builtin_clzll(bits << 12) : 0);
    return NULL;
}

static uint64_t size_of(struct dimensions dimensions) {
    return count_min_size((uint64_t)dimensions.width, (uint64_t)dimensions.depth);
}

static void create(struct command_call *call, dimensions_parser *parse) {
    struct dimensions dimensions = {0};
    struct bytes key = call->args[1];
    const char *error = keyspace_find(call, key) != NULL ? "CMS: key already exists"
                                                         : parse(call->args, &dimensions);
    if (error == NULL && size_of(dimensions) == 0) error = REPLY_FILTER_TOO_LARGE;
    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    if (!filter_afford(call, filter_logical_size_of(1, size_of(dimensions)))) return;
    keyspace_add(call, key, ITEM_COUNT_MIN,
                 count_min_create((uint64_t)dimensions.width, (uint64_t)dimensions.depth));
    keyspace_changed(call, key, EVENT_NONE, size_of(dimensions));
    /* A replica's C library might round a logarithm differently. */
    EFFECT(call, BYTES("CMS.INITBYDIM"), key, EFFECT_INTEGER(dimensions.width),
           EFFECT_INTEGER(dimensions.depth));
    reply_ok(call->reply);
}

static void run_initbydim(struct command_call *call) {
    create(call, parse_dimensions);
}

static void run_initbyprob(struct command_call *call) {
    create(call, parse_probabilities);
}

/* For both commands: a width is at least 1, and an error rate is below 1. */
static uint64_t creation_growth(const struct storages *storages, const struct item *item,
                                const struct bytes *args, uint32_t count, uint64_t all_arguments) {
    (void)storages;
    (void)item;
    (void)count;
    (void)all_arguments;
    struct dimensions dimensions;
    if (parse_dimensions(args, &dimensions) != NULL &&
        parse_probabilities(args, &dimensions) != NULL)
        return 0;
    return filter_logical_size_of(1, size_of(dimensions));
}

/* --- counting --------------------------------------------------------------------------------- */

/* Each row hashes each item again. The items are every `step`th argument. */
static bool try_items(struct command_call *call, const struct filter *sketch, uint32_t step) {
    enum { BYTES_PER_UNIT = 4, HASHING = 2 };
    uint64_t per_row = 0, probe = HASHING + filter_cost_of_probe(filter_size(sketch));
    for (uint32_t at = 2; at < call->count; at += step)
        per_row += probe + call->args[at].size / BYTES_PER_UNIT;
    return filter_try_work(call, sketch->sketch.depth, per_row);
}

static bool parse_increment(struct command_call *call, uint32_t at, int64_t *increment) {
    if (!number_parse_i64(call->args[at], increment))
        return filter_refuse(call, "CMS: Cannot parse number");
    return *increment >= 0 || filter_refuse(call, "CMS: Number cannot be negative");
}

static void run_incrby(struct command_call *call) {
    if (call->count % 2 != 0) {
        filter_refuse_arity(call);
        return;
    }
    struct filter *sketch = open_sketch(call, call->args[1]);
    if (sketch == NULL) return;
    int64_t increment = 0;
    for (uint32_t at = 3; at < call->count; at += 2)
        if (!parse_increment(call, at, &increment)) return;
    if (!try_items(call, sketch, 2)) return;
    reply_array(call->reply, (call->count - 2) / 2);
    for (uint32_t at = 2; at < call->count; at += 2) {
        (void)number_parse_i64(call->args[at + 1], &increment);
        uint32_t estimate = count_min_add(sketch, call->args[at], (uint64_t)increment);
        if (estimate == UINT32_MAX)
            filter_refuse_item(call, "CMS: INCRBY overflow");
        else
            reply_integer(call->reply, estimate);
    }
    keyspace_changed(call, call->args[1], EVENT_NONE, sketch->sketch.total);
}

static void run_query(struct command_call *call) {
    const struct filter *sketch = open_sketch(call, call->args[1]);
    if (sketch == NULL || !try_items(call, sketch, 1)) return;
    reply_array(call->reply, call->count - 2);
    for (uint32_t at = 2; at < call->count; at++)
        reply_integer(call->reply, count_min_query(sketch, call->args[at]));
}

static void run_info(struct command_call *call) {
    const struct filter *sketch = open_sketch(call, call->args[1]);
    if (sketch == NULL) return;
    reply_map(call->reply, 3);
    filter_reply_field(call->reply, "width", sketch->sketch.width);
    filter_reply_field(call->reply, "depth", sketch->sketch.depth);
    filter_reply_field(call->reply, "count", sketch->sketch.total);
}

/* --- merging ---------------------------------------------------------------------------------- */

enum { FIRST_SOURCE = 3 };

static bool parse_source_count(struct command_call *call, uint32_t *count) {
    int64_t number;
    uint32_t rest = call->count - FIRST_SOURCE;
    if (!number_parse_i64(call->args[2], &number))
        return filter_refuse(call, "CMS: invalid numkeys");
    if (number < 1) return filter_refuse(call, "CMS: Number of keys must be positive");
    *count = (uint32_t)number;
    if (number == rest) return true;
    if (number > rest || !command_option(call, FIRST_SOURCE + *count, "weights"))
        return filter_refuse(call, "CMS: wrong number of keys");
    return 2 * number + 1 == rest || filter_refuse(call, "CMS: wrong number of keys/weights");
}

static bool open_sources(struct command_call *call, const struct filter *sketch,
                         struct count_min_source *sources, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        struct bytes key = call->args[FIRST_SOURCE + i];
        uint32_t weight_at = FIRST_SOURCE + count + 1 + i;
        sources[i].weight = 1;
        if (weight_at < call->count && !number_parse_i64(call->args[weight_at], &sources[i].weight))
            return filter_refuse(call, "CMS: invalid weight value");
        keyspace_note_source(call, key);
        const struct filter *source = sources[i].sketch = open_sketch(call, key);
        if (source == NULL) return false;
        if (source->sketch.width != sketch->sketch.width ||
            source->sketch.depth != sketch->sketch.depth)
            return filter_refuse(call, "CMS: width/depth is not equal");
    }
    return true;
}

static bool merge(struct command_call *call, struct filter *sketch,
                  const struct count_min_source *sources, uint32_t count) {
    enum { BYTES_PER_UNIT = 4 }; /* Each counter is summed twice: to check, and to store. */
    uint64_t per_sketch = COST_KEY + filter_size(sketch) / BYTES_PER_UNIT;
    if (!filter_try_work(call, (uint64_t)count + 1, per_sketch)) return false;
    return count_min_merge(sketch, sources, count) || filter_refuse(call, "CMS: MERGE overflow");
}

static void run_merge(struct command_call *call) {
    uint32_t count = 0;
    if (!parse_source_count(call, &count)) return; /* first: ACLs find no keys without a count */
    struct filter *sketch = open_sketch(call, call->args[1]);
    if (sketch == NULL) return;
    struct count_min_source *sources = memory_allocate(count * sizeof(*sources));
    if (open_sources(call, sketch, sources, count) && merge(call, sketch, sources, count)) {
        keyspace_changed(call, call->args[1], EVENT_NONE, sketch->sketch.total);
        reply_ok(call->reply);
    }
    memory_release(sources);
}

/* --- rows ------------------------------------------------------------------------------------- */

#define SKETCH_ROW FILTER_ROW("cms", "cms")
#define CREATES FILTER_GROWS(creation_growth), .effect = EFFECT_OWN, .key_flags = "RW INSERT"
#define PER_ITEM "O(N) for each item, where N is the depth"

/* clang-format off */
static const struct command commands[] = {
    {.id = 1085, .name = "cms.initbydim", .run = run_initbydim, .arity = 4, SKETCH_ROW, CREATES,
     .complexity = "O(1)", .summary = "Create a count-min sketch with a width and a depth",
     .arguments = "k:key#0 i:width i:depth"},
    {.id = 1086, .name = "cms.initbyprob", .run = run_initbyprob, .arity = 4, SKETCH_ROW, CREATES,
     .complexity = "O(1)", .summary = "Create a count-min sketch for an error and its probability",
     .arguments = "k:key#0 d:error-rate d:probability"},
    {.id = 1087, .name = "cms.incrby", .run = run_incrby, .arity = -4, SKETCH_ROW,
     .place = COMMAND_LOG, .effect = EFFECT_AS_GIVEN, .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     FILTER_KEY, .key_flags = "RW ACCESS UPDATE",
     .complexity = PER_ITEM, .summary = "Increase the counts of items in a count-min sketch",
     .arguments = "k:key#0 b:items*(s:item i:increment)"},
    {.id = 1088, .name = "cms.query", .run = run_query, .arity = -3, SKETCH_ROW, FILTER_READS,
     .complexity = PER_ITEM, .summary = "Estimate the counts of items in a count-min sketch",
     .arguments = "k:key#0 s:item*"},
    {.id = 1089, .name = "cms.merge", .run = run_merge, .arity = -4, SKETCH_ROW,
     .place = COMMAND_LOG, .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_MOVABLEKEYS,
     .keys = {.first = 1, .last = 1, .step = 1, .numkeys_at = 2},
     .key_flags = "RW UPDATE; RO ACCESS", .complexity = "O(N*M) for N sources of M counters",
     .summary = "Replace a count-min sketch with the weighted sum of others",
     .arguments = "k:destination#0 i:numkeys k:source#1* i:weight=WEIGHTS?*"},
    {.id = 1090, .name = "cms.info", .run = run_info, .arity = 2, SKETCH_ROW, FILTER_READS,
     .complexity = "O(1)", .summary = "Get the dimensions and total count of a count-min sketch",
     .arguments = "k:key#0"},
};
/* clang-format on */

const struct command_family count_min_family = {commands, COUNT_OF(commands)};
