/* t_digest_commands.c: the TDIGEST commands. Replies and error texts are those of the RedisBloom
 * module. */
#include <math.h>

#include "base/memory.h"
#include "base/number.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/t_digest/t_digest.h"

enum { FIRST_NUMBER = 2, COMPRESSION_DEFAULT = 100 };

/* Both reply with an error and return false. */
static bool refuse(struct command_call *call, const char *text) {
    reply_error_format(call->reply, "ERR T-Digest: %s", text);
    return false;
}

static bool refuse_arity(struct command_call *call) {
    reply_error_format(call->reply, "ERR wrong number of arguments for '%s' command",
                       call->command->name);
    return false;
}

/* NULL after an error reply. */
static struct t_digest *open_digest(struct command_call *call, struct bytes key) {
    bool wrong_type;
    struct t_digest *digest = keyspace_open(call, key, ITEM_T_DIGEST, &wrong_type);
    if (digest == NULL && !wrong_type) refuse(call, "key does not exist");
    return digest;
}

/* Parses one argument. Returns NULL, or the error. */
typedef const char *number_parser(struct bytes text, double *number);

/* The arguments after the key. The caller releases them with release_numbers(). */
struct numbers {
    uint32_t count;
    double *at, few[8];
};

static void release_numbers(struct numbers *numbers) {
    if (numbers->at != numbers->few) memory_release(numbers->at);
}

static bool parse_numbers(struct command_call *call, number_parser *parse,
                          struct numbers *numbers) {
    uint32_t count = numbers->count = call->count - FIRST_NUMBER;
    numbers->at =
        count <= COUNT_OF(numbers->few) ? numbers->few : memory_allocate(count * sizeof(double));
    uint64_t work = 0;
    const char *error = NULL;
    for (uint32_t i = 0; i < count && error == NULL; i++) {
        work += cost_of_parsing(call->args[FIRST_NUMBER + i]);
        error = parse(call->args[FIRST_NUMBER + i], &numbers->at[i]);
    }
    return work_try(call, work) && (error == NULL || refuse(call, error));
}

/* The work of merging so many centroids. */
static uint64_t cost_of_merge(uint64_t count) {
    enum { BASE = 40, JOIN = 3 };
    return BASE + count * (JOIN + cost_bits_of(count));
}

/* Counts the work of adding so many centroids to `present` ones, and requires the memory that a
 * sort needs. Merges are amortized over the additions. */
static bool afford_adding(struct command_call *call, uint32_t compression, uint64_t present,
                          uint64_t added) {
    uint64_t capacity = t_digest_capacity(compression);
    if (present + added < capacity) return work_try(call, added * COST_STEP);
    uint64_t merges = 1 + (present + added - capacity) / (capacity * 3 / 4);
    return work_try(call, merges * cost_of_merge(capacity)) &&
           allowance_require_scratch(call, t_digest_size_of(capacity));
}

/* The same for t_digest_merged_copy(). */
static bool afford_merged_copy(struct command_call *call, const struct t_digest *digest) {
    uint64_t size = t_digest_size_of(digest->count);
    uint64_t work = digest->merged < digest->count ? cost_of_merge(digest->count) : 0;
    return work_try(call, COST_INSERT + cost_of_new_bytes(size) + work) &&
           allowance_require_scratch(call, 2 * size);
}

/* --- writing ---------------------------------------------------------------------------------- */

static bool parse_compression(struct command_call *call, uint32_t at, uint32_t *compression) {
    int64_t number;
    if (!command_option(call, at, "compression")) return refuse(call, "wrong keyword");
    if (at + 1 == call->count) return refuse_arity(call);
    if (!number_parse_i64(call->args[at + 1], &number))
        return refuse(call, "error parsing compression parameter");
    if (number < 1) return refuse(call, "compression parameter needs to be a positive integer");
    if (number > T_DIGEST_COMPRESSION_MAX)
        return refuse(call, "compression parameter exceeds the maximum of 100000");
    *compression = (uint32_t)number;
    return true;
}

static void run_create(struct command_call *call) {
    uint32_t compression = COMPRESSION_DEFAULT;
    bool wrong_type;
    if (call->count != 2 && call->count != 4) {
        refuse_arity(call);
    } else if (keyspace_open(call, call->args[1], ITEM_T_DIGEST, &wrong_type) != NULL) {
        refuse(call, "key already exists");
    } else if (!wrong_type && (call->count == 2 || parse_compression(call, 2, &compression))) {
        keyspace_add(call, call->args[1], ITEM_T_DIGEST, t_digest_create(compression));
        keyspace_changed(call, call->args[1], EVENT_NONE, compression);
        reply_ok(call->reply);
    }
}

static void run_reset(struct command_call *call) {
    struct t_digest *digest = open_digest(call, call->args[1]);
    if (digest == NULL) return;
    t_digest_reset(digest);
    keyspace_changed(call, call->args[1], EVENT_NONE, 0);
    reply_ok(call->reply);
}

static const char *parse_observation(struct bytes text, double *number) {
    if (!number_parse_double(text, number)) return "error parsing val parameter";
    return isinf(*number) ? "val parameter needs to be a finite number" : NULL;
}

static bool fits_weight(struct command_call *call, double weight) {
    return weight <= T_DIGEST_WEIGHT_MAX || refuse(call, "overflow detected");
}

static void run_add(struct command_call *call) {
    struct t_digest *digest = open_digest(call, call->args[1]);
    if (digest == NULL) return;
    struct numbers values;
    if (parse_numbers(call, parse_observation, &values) &&
        fits_weight(call, digest->weight + values.count) &&
        afford_adding(call, digest->compression, digest->count, values.count)) {
        for (uint32_t i = 0; i < values.count; i++)
            t_digest_add(digest, (struct centroid){values.at[i], 1});
        keyspace_changed(call, call->args[1], EVENT_NONE, digest->count);
        reply_ok(call->reply);
    }
    release_numbers(&values);
}

/* --- merging ---------------------------------------------------------------------------------- */

enum { FIRST_SOURCE = 3 };

struct merge {
    uint32_t end;         /* of the sources among the arguments */
    uint32_t compression; /* 0: not given */
    bool overrides;
    const struct t_digest *
        *inputs; /* the destination, unless it is absent or overridden; sources */
    uint32_t input_count;
};

static bool parse_merge(struct command_call *call, struct merge *merge) {
    int64_t count;
    if (!number_parse_i64(call->args[2], &count)) return refuse(call, "error parsing numkeys");
    if (count < 1) return refuse(call, "numkeys needs to be a positive integer");
    if (count > call->count - FIRST_SOURCE) return refuse_arity(call);
    merge->end = FIRST_SOURCE + (uint32_t)count;
    for (uint32_t at = merge->end; at < call->count; at++) {
        if (command_option(call, at, "override"))
            merge->overrides = true;
        else if (!parse_compression(call, at++, &merge->compression))
            return false;
    }
    return true;
}

/* The default compression is that of the destination, or else the highest among the sources. */
static bool open_inputs(struct command_call *call, struct merge *merge) {
    bool wrong_type;
    const struct t_digest *digest = keyspace_open(call, call->args[1], ITEM_T_DIGEST, &wrong_type);
    if (wrong_type) return false;
    if (digest != NULL && !merge->overrides) {
        merge->inputs[merge->input_count++] = digest;
        if (merge->compression == 0) merge->compression = digest->compression;
    }
    uint32_t highest = 0;
    for (uint32_t at = FIRST_SOURCE; at < merge->end; at++) {
        keyspace_note_source(call, call->args[at]);
        digest = merge->inputs[merge->input_count++] = open_digest(call, call->args[at]);
        if (digest == NULL) return false;
        if (digest->compression > highest) highest = digest->compression;
    }
    if (merge->compression == 0) merge->compression = highest;
    return true;
}

/* False if the command is refused. As in the module, the result is merged before each input. */
static bool add_input(struct command_call *call, struct t_digest *result,
                      const struct t_digest *input) {
    if (!fits_weight(call, result->weight + input->weight) || !afford_merged_copy(call, input) ||
        !afford_merged_copy(call, result))
        return false;
    t_digest_merge(result);
    struct t_digest *merged = t_digest_merged_copy(input);
    bool fits = afford_adding(call, result->compression, result->count, merged->count);
    for (uint32_t i = 0; fits && i < merged->count; i++)
        t_digest_add(result, merged->centroids[i]);
    t_digest_destroy(merged);
    if (input->min < result->min) result->min = input->min;
    if (input->max > result->max) result->max = input->max;
    return fits;
}

static void store_merged(struct command_call *call, const struct merge *merge) {
    struct t_digest *result = t_digest_create(merge->compression);
    uint32_t added = 0;
    while (added < merge->input_count && add_input(call, result, merge->inputs[added]))
        added++;
    if (added < merge->input_count || !allowance_accept(call, t_digest_size_of(result->count))) {
        t_digest_destroy(result);
        return;
    }
    keyspace_put(call, call->args[1], ITEM_T_DIGEST, result);
    keyspace_changed(call, call->args[1], EVENT_NONE, (uint64_t)result->weight);
    reply_ok(call->reply);
}

static void run_merge(struct command_call *call) {
    struct merge merge = {0};
    if (!parse_merge(call, &merge)) return; /* first: ACLs find no keys without a count */
    merge.inputs = memory_allocate(merge.end * sizeof(void *));
    if (open_inputs(call, &merge)) store_merged(call, &merge);
    memory_release(merge.inputs);
}

/* --- estimates -------------------------------------------------------------------------------- */

static void reply_number(struct command_call *call, double number) {
    work_add(call->storages, cost_of_printing(number));
    reply_shortest_double(call->reply, number);
}

/* The caller destroys the result. NULL if the command is refused. */
static struct t_digest *prepare_estimates(struct command_call *call, const struct t_digest *digest,
                                          uint64_t estimates) {
    if (!afford_merged_copy(call, digest)) return NULL;
    struct t_digest *merged = t_digest_merged_copy(digest);
    if (work_try(call, estimates * merged->count * COST_STEP)) return merged;
    t_digest_destroy(merged);
    return NULL;
}

/* Replies for one argument. The value is merged, and may be empty. */
typedef void estimator(struct command_call *call, const struct t_digest *digest, double number);

static void estimate_each(struct command_call *call, number_parser *parse, estimator *estimate) {
    const struct t_digest *digest = open_digest(call, call->args[1]);
    if (digest == NULL) return;
    struct numbers numbers;
    struct t_digest *merged = parse_numbers(call, parse, &numbers)
                                  ? prepare_estimates(call, digest, numbers.count)
                                  : NULL;
    if (merged != NULL) {
        reply_array(call->reply, numbers.count);
        for (uint32_t i = 0; i < numbers.count; i++)
            estimate(call, merged, numbers.at[i]);
        t_digest_destroy(merged);
    }
    release_numbers(&numbers);
}

static const char *parse_quantile(struct bytes text, double *number) {
    if (!number_parse_double(text, number)) return "error parsing quantile";
    return *number < 0 || *number > 1 ? "quantile should be in [0,1]" : NULL;
}

static void reply_quantile(struct command_call *call, const struct t_digest *digest, double q) {
    reply_number(call, digest->count == 0 ? NAN : t_digest_value_at(digest, q * digest->weight));
}

static void run_quantile(struct command_call *call) {
    estimate_each(call, parse_quantile, reply_quantile);
}

static const char *parse_cdf(struct bytes text, double *number) {
    return number_parse_double(text, number) ? NULL : "error parsing cdf";
}

static void reply_cdf(struct command_call *call, const struct t_digest *digest, double value) {
    reply_number(call, digest->count == 0 ? NAN : t_digest_rank_of(digest, value) / digest->weight);
}

static void run_cdf(struct command_call *call) {
    estimate_each(call, parse_cdf, reply_cdf);
}

static const char *parse_value(struct bytes text, double *number) {
    return number_parse_double(text, number) ? NULL : "error parsing value";
}

enum { RANK_OF_EMPTY = -2, RANK_BEFORE_FIRST = -1 };

/* In both directions, a half is rounded down. */
static int64_t round_rank(double rank) {
    int64_t whole = (int64_t)rank;
    return whole + (rank - (double)whole > 0.5);
}

static void reply_rank(struct command_call *call, const struct t_digest *digest, double value) {
    reply_integer(call->reply, digest->count == 0    ? RANK_OF_EMPTY
                               : value < digest->min ? RANK_BEFORE_FIRST
                                                     : round_rank(t_digest_rank_of(digest, value)));
}

static void run_rank(struct command_call *call) {
    estimate_each(call, parse_value, reply_rank);
}

static void reply_revrank(struct command_call *call, const struct t_digest *digest, double value) {
    reply_integer(call->reply, digest->count == 0 ? RANK_OF_EMPTY
                               : value > digest->max
                                   ? RANK_BEFORE_FIRST
                                   : round_rank(digest->weight - t_digest_rank_of(digest, value)));
}

static void run_revrank(struct command_call *call) {
    estimate_each(call, parse_value, reply_revrank);
}

static const char *parse_rank(struct bytes text, double *number) {
    int64_t rank;
    if (!number_parse_i64(text, &rank)) return "error parsing rank";
    *number = (double)rank;
    return rank < 0 ? "rank needs to be non negative" : NULL;
}

static void reply_byrank(struct command_call *call, const struct t_digest *digest, double rank) {
    reply_number(call, digest->count == 0       ? NAN
                       : rank >= digest->weight ? INFINITY
                                                : t_digest_value_at(digest, rank));
}

static void run_byrank(struct command_call *call) {
    estimate_each(call, parse_rank, reply_byrank);
}

static void reply_byrevrank(struct command_call *call, const struct t_digest *digest, double rank) {
    reply_number(call, digest->count == 0 ? NAN
                       : rank >= digest->weight
                           ? -INFINITY
                           : t_digest_value_at(digest, digest->weight - 1 - rank));
}

static void run_byrevrank(struct command_call *call) {
    estimate_each(call, parse_rank, reply_byrevrank);
}

static bool parse_cuts(struct command_call *call, double *low, double *high) {
    work_add(call->storages, cost_of_parsing(call->args[2]) + cost_of_parsing(call->args[3]));
    if (!number_parse_double(call->args[2], low))
        return refuse(call, "error parsing low_cut_percentile");
    if (!number_parse_double(call->args[3], high))
        return refuse(call, "error parsing high_cut_percentile");
    if (*low < 0 || *low > 1 || *high < 0 || *high > 1)
        return refuse(call, "low_cut_percentile and high_cut_percentile should be in [0,1]");
    return *low < *high ||
           refuse(call, "low_cut_percentile should be lower than high_cut_percentile");
}

static void run_trimmed_mean(struct command_call *call) {
    double low = 0, high = 0;
    const struct t_digest *digest = open_digest(call, call->args[1]);
    if (digest == NULL || !parse_cuts(call, &low, &high)) return;
    struct t_digest *merged = prepare_estimates(call, digest, 1);
    if (merged == NULL) return;
    reply_number(call, merged->count == 0 ? NAN : t_digest_trimmed_mean(merged, low, high));
    t_digest_destroy(merged);
}

/* --- exact values ----------------------------------------------------------------------------- */

static void run_min(struct command_call *call) {
    const struct t_digest *digest = open_digest(call, call->args[1]);
    if (digest != NULL) reply_number(call, digest->count == 0 ? NAN : digest->min);
}

static void run_max(struct command_call *call) {
    const struct t_digest *digest = open_digest(call, call->args[1]);
    if (digest != NULL) reply_number(call, digest->count == 0 ? NAN : digest->max);
}

/* The memory is the module's figure, which is about our size at full capacity. */
static void run_info(struct command_call *call) {
    enum { MODULE_HEADER = 80 };
    const struct t_digest *digest = open_digest(call, call->args[1]);
    if (digest == NULL) return;
    uint64_t capacity = t_digest_capacity(digest->compression);
    const struct {
        const char *name;
        uint64_t value;
    } fields[] = {
        {"Compression", digest->compression},
        {"Capacity", capacity},
        {"Merged nodes", digest->merged},
        {"Unmerged nodes", digest->count - digest->merged},
        {"Merged weight", (uint64_t)digest->merged_weight},
        {"Unmerged weight", (uint64_t)(digest->weight - digest->merged_weight)},
        {"Observations", (uint64_t)digest->weight},
        {"Total compressions", digest->merges},
        {"Memory usage", MODULE_HEADER + capacity * sizeof(struct centroid)},
    };
    reply_map(call->reply, COUNT_OF(fields));
    for (size_t i = 0; i < COUNT_OF(fields); i++) {
        reply_simple(call->reply, fields[i].name);
        reply_integer(call->reply, (int64_t)fields[i].value);
    }
}

/* --- rows ------------------------------------------------------------------------------------- */

#define ROW                                                                                        \
    .module = MODULE_BLOOM, .group = "tdigest", .categories = "tdigest", .since = "8.0.0",         \
    .prefetches_value = true
#define ONE_KEY .keys = {.first = 1, .last = 1, .step = 1}
#define WRITES(more)                                                                               \
    .place = COMMAND_LOG, .effect = EFFECT_AS_GIVEN, .flags = COMMAND_WRITE | (more)
#define READS                                                                                      \
    .place = COMMAND_READ, .flags = COMMAND_READONLY | COMMAND_FAST, ONE_KEY,                      \
    .key_flags = "RO ACCESS"
#define ESTIMATES READS, .complexity = "O(C*log(C)+C*N) for the compression C and N arguments"

/* clang-format off */
static const struct command commands[] = {
    {.id = 1160, .name = "tdigest.create", .run = run_create, .arity = -2, ROW,
     WRITES(COMMAND_DENYOOM), ONE_KEY, .key_flags = "RW INSERT", .complexity = "O(1)",
     .summary = "Create a t-digest sketch, which estimates quantiles",
     .arguments = "k:key#0 i:compression=COMPRESSION?"},
    {.id = 1161, .name = "tdigest.reset", .run = run_reset, .arity = 2, ROW,
     WRITES(COMMAND_NEVER_GROWS), ONE_KEY, .key_flags = "RW DELETE", .complexity = "O(1)",
     .summary = "Remove all observations from a t-digest sketch", .arguments = "k:key#0"},
    {.id = 1162, .name = "tdigest.add", .run = run_add, .arity = -3, ROW,
     WRITES(COMMAND_DENYOOM | COMMAND_ADDS_ARGUMENTS), ONE_KEY, .key_flags = "RW INSERT",
     .complexity = "O(log(C)) amortized for each value, where C is the compression",
     .summary = "Add observations to a t-digest sketch", .arguments = "k:key#0 d:value*"},
    {.id = 1163, .name = "tdigest.merge", .run = run_merge, .arity = -4, ROW,
     WRITES(COMMAND_DENYOOM | COMMAND_MOVABLEKEYS), .growth = GROWTH_COPIES,
     .keys = {.first = 1, .last = 1, .step = 1, .numkeys_at = 2},
     .key_flags = "RW UPDATE; RO ACCESS",
     .complexity = "O(N*C*log(C)) for N sources of the compression C",
     .summary = "Add the observations of t-digest sketches to another",
     .arguments = "k:destination#0 i:numkeys k:source#1* i:compression=COMPRESSION? "
                  "t:override=OVERRIDE?"},
    {.id = 1164, .name = "tdigest.quantile", .run = run_quantile, .arity = -3, ROW, ESTIMATES,
     .summary = "Estimate the values below which given fractions of the observations are",
     .arguments = "k:key#0 d:quantile*"},
    {.id = 1165, .name = "tdigest.cdf", .run = run_cdf, .arity = -3, ROW, ESTIMATES,
     .summary = "Estimate the fractions of the observations below given values",
     .arguments = "k:key#0 d:value*"},
    {.id = 1166, .name = "tdigest.rank", .run = run_rank, .arity = -3, ROW, ESTIMATES,
     .summary = "Estimate the numbers of observations below given values",
     .arguments = "k:key#0 d:value*"},
    {.id = 1167, .name = "tdigest.revrank", .run = run_revrank, .arity = -3, ROW, ESTIMATES,
     .summary = "Estimate the numbers of observations above given values",
     .arguments = "k:key#0 d:value*"},
    {.id = 1168, .name = "tdigest.byrank", .run = run_byrank, .arity = -3, ROW, ESTIMATES,
     .summary = "Estimate the observations at given ranks, counted from the lowest",
     .arguments = "k:key#0 i:rank*"},
    {.id = 1169, .name = "tdigest.byrevrank", .run = run_byrevrank, .arity = -3, ROW, ESTIMATES,
     .summary = "Estimate the observations at given ranks, counted from the highest",
     .arguments = "k:key#0 i:rank*"},
    {.id = 1170, .name = "tdigest.trimmed_mean", .run = run_trimmed_mean, .arity = 4, ROW,
     ESTIMATES, .summary = "Estimate the mean of the observations between two quantiles",
     .arguments = "k:key#0 d:low-quantile d:high-quantile"},
    {.id = 1171, .name = "tdigest.min", .run = run_min, .arity = 2, ROW, READS,
     .complexity = "O(1)", .summary = "Get the lowest observation of a t-digest sketch",
     .arguments = "k:key#0"},
    {.id = 1172, .name = "tdigest.max", .run = run_max, .arity = 2, ROW, READS,
     .complexity = "O(1)", .summary = "Get the highest observation of a t-digest sketch",
     .arguments = "k:key#0"},
    {.id = 1173, .name = "tdigest.info", .run = run_info, .arity = 2, ROW, READS,
     .complexity = "O(1)", .summary = "Get the compression and the counts of a t-digest sketch",
     .arguments = "k:key#0"},
};
/* clang-format on */

const struct command_family t_digest_family = {commands, COUNT_OF(commands)};
