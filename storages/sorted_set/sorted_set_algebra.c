/* sorted_set_algebra.c: unions, intersections and differences of sorted sets and sets.
 *
 * Where scores are added, the order of the additions can show in the last bit of a sum: sources are
 * taken from the smallest to the largest, as Redis takes them, and equal ones in the order they
 * were named. */
#include "storages/sorted_set/score_effects.h"
#include "storages/sorted_set/sorted_set_commands.h"

#include "base/memory.h"
#include "base/packed.h"
#include <stdlib.h>

#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/set/set.h"
#include "storages/sorted_set/sorted_set.h"

enum operation { UNION, INTERSECTION, DIFFERENCE };
enum aggregate { AGGREGATE_SUM, AGGREGATE_MIN, AGGREGATE_MAX, AGGREGATE_COUNT };

/* A key that takes part: one of the two, or none when it is absent. */
struct source {
    struct sorted_set *sorted;
    struct set *set; /* its members have the score 1 */
    double weight;
    uint32_t named; /* its place among the arguments */
};

struct algebra {
    struct command_call *call;
    enum operation operation;
    enum aggregate aggregate;
    bool only_counts; /* ZINTERCARD */
    bool stores;
    bool with_scores;
    int64_t limit; /* of ZINTERCARD; 0: none */
    uint64_t room; /* the result stops growing once its logical size exceeds this */
    struct source *sources;
    uint32_t count;
};

/* --- sources ------------------------------------------------------------------------------- */

static uint32_t source_size(const struct source *source) {
    if (source->sorted != NULL) return sorted_set_size(source->sorted);
    return source->set == NULL ? 0 : set_size(source->set);
}

/* False also if the command is refused. */
static bool source_find(struct command_call *call, const struct source *source, struct bytes member,
                        double *score) {
    uint64_t lookup = source->sorted != NULL ? cost_of_sorted_set_lookup(source->sorted)
                                             : cost_of_set_lookup(source->set);
    if (!work_try(call, lookup + cost_of_bytes(member.size))) return false;
    if (source->sorted != NULL) return sorted_set_find(source->sorted, member, score);
    *score = 1;
    return source->set != NULL && set_has(source->set, member);
}

/* Walks all members of a source, a set in the order of its positions. */
struct source_walk {
    const struct source *source;
    struct sorted_set_walk walk;
    uint32_t position;
};

static struct source_walk source_walk(const struct source *source) {
    struct source_walk walk = {.source = source};
    if (source->sorted != NULL) walk.walk = sorted_set_walk(source->sorted, 0, false);
    return walk;
}

/* False at the end, or if the command is refused. */
static bool source_walk_next(struct command_call *call, struct source_walk *walk,
                             struct sorted_set_entry *entry) {
    const struct source *source = walk->source;
    if (!work_try(call, COST_VISIT)) return false;
    if (source->sorted != NULL) return sorted_set_walk_next(&walk->walk, entry);
    entry->score = 1;
    while (source->set != NULL && walk->position < set_span(source->set)) {
        if (set_at(source->set, walk->position++, &entry->member, entry->scratch)) return true;
        work_add(call->storages, COST_STEP);
    }
    return false;
}

static bool open_source(struct command_call *call, uint32_t at, struct source *source) {
    *source = (struct source){.weight = 1, .named = at};
    keyspace_note_source(call, call->args[at]);
    struct item *item = keyspace_find(call, call->args[at]);
    if (item == NULL) return true;
    if (item_type(item) == ITEM_SORTED_SET) {
        source->sorted = item_value(item);
    } else if (item_type(item) == ITEM_SET) {
        source->set = item_value(item);
    } else {
        reply_error(call->reply, REPLY_WRONG_TYPE);
        return false;
    }
    return true;
}

static int compare_sources(const void *left, const void *right) {
    const struct source *a = left, *b = right;
    uint32_t a_size = source_size(a), b_size = source_size(b);
    if (a_size != b_size) return a_size < b_size ? -1 : 1;
    return a->named < b->named ? -1 : 1;
}

/* --- reading the request ------------------------------------------------------------------- */

static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

static bool parse_weights(struct command_call *call, uint32_t at, struct algebra *algebra) {
    for (uint32_t i = 0; i < algebra->count; i++) {
        if (!number_parse_double(call->args[at + i], &algebra->sources[i].weight))
            return refuse(call, "ERR weight value is not a float");
    }
    return true;
}

static bool parse_aggregate(struct command_call *call, uint32_t at, enum aggregate *aggregate) {
    static const char *const names[] = {[AGGREGATE_SUM] = "sum",
                                        [AGGREGATE_MIN] = "min",
                                        [AGGREGATE_MAX] = "max",
                                        [AGGREGATE_COUNT] = "count"};
    for (unsigned i = 0; i < COUNT_OF(names); i++) {
        if (!command_option(call, at, names[i])) continue;
        if (i == AGGREGATE_COUNT && !command_has_level(call, LEVEL_OF_REDIS_8)) break;
        *aggregate = (enum aggregate)i;
        return true;
    }
    return refuse(call, REPLY_SYNTAX_ERROR);
}

static bool parse_algebra_options(struct command_call *call, uint32_t at, struct algebra *algebra) {
    bool weighs = algebra->operation != DIFFERENCE && !algebra->only_counts;
    while (at < call->count) {
        uint32_t rest = call->count - at;
        if (weighs && rest > algebra->count && command_option(call, at, "weights")) {
            if (!parse_weights(call, at + 1, algebra)) return false;
            at += 1 + algebra->count;
        } else if (weighs && rest >= 2 && command_option(call, at, "aggregate")) {
            if (!parse_aggregate(call, at + 1, &algebra->aggregate)) return false;
            at += 2;
        } else if (!algebra->stores && !algebra->only_counts &&
                   command_option(call, at, "withscores")) {
            algebra->with_scores = true;
            at += 1;
        } else if (algebra->only_counts && rest >= 2 && command_option(call, at, "limit")) {
            if (!number_parse_i64(call->args[at + 1], &algebra->limit) || algebra->limit < 0)
                return refuse(call, "ERR LIMIT can't be negative");
            at += 2;
        } else {
            return refuse(call, REPLY_SYNTAX_ERROR);
        }
    }
    return true;
}

/* The number of keys stands at `at`, the keys behind it, then the options. The sources are the
 * caller's to release, whatever the answer. */
static bool parse_algebra(struct command_call *call, uint32_t at, struct algebra *algebra) {
    int64_t keys;
    if (!command_integer(call, at, &keys)) return false;
    if (keys < 1) {
        reply_error_format(call->reply, "ERR at least 1 input key is needed for '%s' command",
                           call->command->name);
        return false;
    }
    if (keys > (int64_t)call->count - at - 1) return refuse(call, REPLY_SYNTAX_ERROR);

    algebra->count = (uint32_t)keys;
    algebra->sources = memory_allocate(algebra->count * sizeof(*algebra->sources));
    for (uint32_t i = 0; i < algebra->count; i++) {
        if (!open_source(call, at + 1 + i, &algebra->sources[i])) return false;
    }
    return parse_algebra_options(call, at + 1 + algebra->count, algebra);
}

/* --- computing ----------------------------------------------------------------------------- */

/* Infinities of opposite sign add up to 0 here, and so does 0 times an infinity. */
static double zero_if_not_a_number(double score) {
    return score != score ? 0 : score;
}

/* AGGREGATE COUNT treats every score as 1, so it adds up the weights. */
static double weigh(const struct algebra *algebra, const struct source *source, double score) {
    return algebra->aggregate == AGGREGATE_COUNT ? source->weight : source->weight * score;
}

static double aggregate_scores(enum aggregate aggregate, double a, double b) {
    if (aggregate == AGGREGATE_SUM || aggregate == AGGREGATE_COUNT)
        return zero_if_not_a_number(a + b);
    if (aggregate == AGGREGATE_MIN) return b < a ? b : a;
    return b > a ? b : a;
}

static bool is_too_large(const struct algebra *algebra, const struct sorted_set_result *result) {
    return result != NULL &&
           (result->is_too_large || sorted_set_class.logical_size(result->set) > algebra->room);
}

static void unite(const struct algebra *algebra, struct sorted_set_result *result) {
    for (uint32_t i = 0; i < algebra->count; i++) {
        const struct source *source = &algebra->sources[i];
        struct source_walk walk = source_walk(source);
        struct sorted_set_entry entry;
        while (!is_too_large(algebra, result) && source_walk_next(algebra->call, &walk, &entry)) {
            double score = zero_if_not_a_number(weigh(algebra, source, entry.score)), present;
            if (i > 0 && sorted_set_find(result->set, entry.member, &present)) {
                score = aggregate_scores(algebra->aggregate, present, score);
                /* Putting a 0 where a -0 is changes nothing, but here the sum counts. */
                if (present == 0 && score == 0) sorted_set_remove(result->set, entry.member, false);
            }
            sorted_set_build(algebra->call, result, entry.member, score);
        }
    }
}

/* Whether the member of the first source is in all others; *score becomes the aggregate. */
static bool is_in_all(const struct algebra *algebra, struct bytes member, double *score) {
    for (uint32_t i = 1; i < algebra->count; i++) {
        const struct source *source = &algebra->sources[i];
        double value;
        if (!source_find(algebra->call, source, member, &value)) return false;
        *score = aggregate_scores(algebra->aggregate, *score, weigh(algebra, source, value));
    }
    return true;
}

/* `result` may be NULL: then members are only counted, up to the limit. */
static int64_t intersect(const struct algebra *algebra, struct sorted_set_result *result) {
    const struct source *first = &algebra->sources[0];
    struct source_walk walk = source_walk(first);
    struct sorted_set_entry entry;
    int64_t count = 0;
    while (!is_too_large(algebra, result) && source_walk_next(algebra->call, &walk, &entry)) {
        double score = zero_if_not_a_number(weigh(algebra, first, entry.score));
        if (!is_in_all(algebra, entry.member, &score)) continue;
        count += 1;
        if (result != NULL) sorted_set_build(algebra->call, result, entry.member, score);
        if (count == algebra->limit) break;
    }
    return count;
}

static void subtract(const struct algebra *algebra, struct sorted_set_result *result) {
    struct source_walk walk = source_walk(&algebra->sources[0]);
    struct sorted_set_entry entry;
    while (!is_too_large(algebra, result) && source_walk_next(algebra->call, &walk, &entry)) {
        bool is_in_another = false;
        double score;
        for (uint32_t i = 1; i < algebra->count && !is_in_another; i++)
            is_in_another = source_find(algebra->call, &algebra->sources[i], entry.member, &score);
        if (!is_in_another) sorted_set_build(algebra->call, result, entry.member, entry.score);
    }
}

/* The packed list of these members, or NULL if they exceed the limits. */
static struct packed *pack_members(const struct sorted_set *set,
                                   const struct sorted_set_limits *limits) {
    if (sorted_set_size(set) > limits->packed_members_max) return NULL;
    struct packed *packed = packed_create();
    struct sorted_set_walk walk = sorted_set_walk(set, 0, false);
    for (struct sorted_set_entry entry; sorted_set_walk_next(&walk, &entry);) {
        struct packed_value member = packed_value_of(entry.member);
        struct packed_value score = packed_value_of_double(entry.score + 0.0); /* -0 becomes 0 */
        if ((int64_t)entry.member.size > limits->packed_size_max ||
            !packed_fits(packed, packed_value_size(&member) + packed_value_size(&score))) {
            packed_destroy(packed);
            return NULL;
        }
        packed_append(&packed, &member);
        packed_append(&packed, &score);
    }
    return packed;
}

/* A union finds and moves members of its result, which takes quadratic time in a packed list. So
 * the result is built as a table and packed afterwards. */
static struct sorted_set_result unite_then_pack(const struct algebra *algebra) {
    struct command_call *call = algebra->call;
    struct sorted_set_limits limits = sorted_set_limits_for(call);
    struct sorted_set_result result = {.set = sorted_set_create_for(call)};
    unite(algebra, &result);
    /* An incomplete result must stay too large, so that storing it fails. */
    struct packed *packed =
        is_too_large(algebra, &result) ? NULL : pack_members(result.set, &limits);
    if (packed == NULL) return result;
    work_add(call->storages, (uint64_t)sorted_set_size(result.set) * COST_INSERT);
    sorted_set_destroy(result.set);
    result.set = sorted_set_of_packed(packed, storages_hash_seed(call->storages));
    return result;
}

static struct sorted_set_result compute(struct command_call *call, const struct algebra *algebra) {
    if (algebra->operation == UNION && algebra->stores && command_has_level(call, LEVEL_OF_REDIS_8))
        return unite_then_pack(algebra);
    /* What is not stored is never packed: that would lose the sign of a -0, which Redis shows. */
    struct sorted_set_result result = sorted_set_result_for(call);
    if (!algebra->stores) result.limits = (struct sorted_set_limits){0, 0};
    if (algebra->operation == UNION)
        unite(algebra, &result);
    else if (algebra->operation == INTERSECTION)
        intersect(algebra, &result);
    else
        subtract(algebra, &result);
    return result;
}

/* --- the commands -------------------------------------------------------------------------- */

static void reply_result(struct command_call *call, const struct sorted_set *result,
                         bool with_scores) {
    struct sorted_set_walk walk = sorted_set_walk(result, 0, false);
    struct sorted_set_entry entry;
    sorted_set_reply_header(call, sorted_set_size(result), with_scores);
    while (sorted_set_walk_next(&walk, &entry))
        sorted_set_reply_entry(call, &entry, with_scores);
}

static void store(struct command_call *call, struct algebra *algebra) {
    bool emits_result = algebra->aggregate == AGGREGATE_COUNT;
    struct sorted_set_result result = compute(call, algebra);
    if (sorted_set_store(call, call->args[1], result, call->command->name, emits_result) &&
        !emits_result)
        score_effect(call, (struct score_arguments){3 + algebra->count, call->count, 1});
}

static void run_algebra(struct command_call *call, struct algebra algebra) {
    algebra.call = call;
    algebra.room = allowance_room(call);
    if (parse_algebra(call, algebra.stores ? 2 : 1, &algebra)) {
        if (algebra.operation != DIFFERENCE)
            qsort(algebra.sources, algebra.count, sizeof(*algebra.sources), compare_sources);
        if (algebra.only_counts) {
            reply_integer(call->reply, intersect(&algebra, NULL));
        } else if (algebra.stores) {
            store(call, &algebra);
        } else {
            struct sorted_set_result result = compute(call, &algebra);
            if (sorted_set_result_fits(call, &result))
                reply_result(call, result.set, algebra.with_scores);
            sorted_set_destroy(result.set);
        }
    }
    memory_release(algebra.sources);
}

static void run_zunion(struct command_call *call) {
    run_algebra(call, (struct algebra){.operation = UNION});
}

static void run_zinter(struct command_call *call) {
    run_algebra(call, (struct algebra){.operation = INTERSECTION});
}

static void run_zdiff(struct command_call *call) {
    run_algebra(call, (struct algebra){.operation = DIFFERENCE});
}

static void run_zunionstore(struct command_call *call) {
    run_algebra(call, (struct algebra){.operation = UNION, .stores = true});
}

static void run_zinterstore(struct command_call *call) {
    run_algebra(call, (struct algebra){.operation = INTERSECTION, .stores = true});
}

static void run_zdiffstore(struct command_call *call) {
    run_algebra(call, (struct algebra){.operation = DIFFERENCE, .stores = true});
}

static void run_zintercard(struct command_call *call) {
    run_algebra(call, (struct algebra){.operation = INTERSECTION, .only_counts = true});
}

/* --- tables -------------------------------------------------------------------------------- */

static const struct command sorted_set_algebra_commands[] = {
    {.id = 524,
     .name = "zunion",
     .run = run_zunion,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_MOVABLEKEYS,
     .keys = {.first = 0, .last = 0, .step = 0, .numkeys_at = 1},
     .key_flags = "RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "6.2.0",
     .complexity = "O(N log M) for N members in all inputs, and M in the result",
     .summary = "Return the members that any input has, with their scores combined",
     .arguments = "i:numkeys k:key#0* i:weight=WEIGHTS?* o:aggregate=AGGREGATE?(t:sum=SUM "
                  "t:min=MIN t:max=MAX t:count=COUNT@8.8.0) t:withscores=WITHSCORES?"},
    {.id = 525,
     .name = "zinter",
     .run = run_zinter,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_MOVABLEKEYS,
     .keys = {.first = 0, .last = 0, .step = 0, .numkeys_at = 1},
     .key_flags = "RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "6.2.0",
     .complexity = "O(N*K + M log M) for K inputs, the smallest of N members, and M results",
     .summary = "Return the members that all inputs have, with their scores combined",
     .arguments = "i:numkeys k:key#0* i:weight=WEIGHTS?* o:aggregate=AGGREGATE?(t:sum=SUM "
                  "t:min=MIN t:max=MAX t:count=COUNT@8.8.0) t:withscores=WITHSCORES?"},
    {.id = 526,
     .name = "zdiff",
     .run = run_zdiff,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_MOVABLEKEYS,
     .keys = {.first = 0, .last = 0, .step = 0, .numkeys_at = 1},
     .key_flags = "RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "6.2.0",
     .complexity = "O(N*K + M log M) for K inputs, the first of N members, and M results",
     .summary = "Return the members of the first input that none of the others has",
     .arguments = "i:numkeys k:key#0* t:withscores=WITHSCORES?"},
    {.id = 527,
     .name = "zunionstore",
     .run = run_zunionstore,
     .growth = GROWTH_COPIES,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_MOVABLEKEYS,
     .keys = {.first = 1, .last = 1, .step = 1, .numkeys_at = 2},
     .key_flags = "OW UPDATE; RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "2.0.0",
     .complexity = "O(N log M) for N members in all inputs, and M in the result",
     .summary = "Replace a key with the result of ZUNION",
     .arguments = "k:destination#0 i:numkeys k:key#1* i:weight=WEIGHTS?* "
                  "o:aggregate=AGGREGATE?(t:sum=SUM t:min=MIN t:max=MAX t:count=COUNT@8.8.0)"},
    {.id = 528,
     .name = "zinterstore",
     .run = run_zinterstore,
     .growth = GROWTH_COPIES,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_MOVABLEKEYS,
     .keys = {.first = 1, .last = 1, .step = 1, .numkeys_at = 2},
     .key_flags = "OW UPDATE; RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "2.0.0",
     .complexity = "O(N*K + M log M) for K inputs, the smallest of N members, and M results",
     .summary = "Replace a key with the result of ZINTER",
     .arguments = "k:destination#0 i:numkeys k:key#1* i:weight=WEIGHTS?* "
                  "o:aggregate=AGGREGATE?(t:sum=SUM t:min=MIN t:max=MAX t:count=COUNT@8.8.0)"},
    {.id = 529,
     .name = "zdiffstore",
     .run = run_zdiffstore,
     .growth = GROWTH_COPIES,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_MOVABLEKEYS,
     .keys = {.first = 1, .last = 1, .step = 1, .numkeys_at = 2},
     .key_flags = "OW UPDATE; RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "6.2.0",
     .complexity = "O(N*K + M log M) for K inputs, the first of N members, and M results",
     .summary = "Replace a key with the result of ZDIFF",
     .arguments = "k:destination#0 i:numkeys k:key#1*"},
    {.id = 530,
     .name = "zintercard",
     .run = run_zintercard,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_MOVABLEKEYS,
     .keys = {.first = 0, .last = 0, .step = 0, .numkeys_at = 1},
     .key_flags = "RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "7.0.0",
     .complexity = "O(N*K): the smallest input's N members are looked up in K inputs",
     .summary = "Count the members that all inputs have, up to a limit",
     .arguments = "i:numkeys k:key#0* i:limit=LIMIT?"},
};
const struct command_family sorted_set_algebra_family = {sorted_set_algebra_commands,
                                                         COUNT_OF(sorted_set_algebra_commands)};
