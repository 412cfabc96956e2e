/* sorted_set_commands.c: the commands that name members of a sorted set or walk over all of them.
 *
 * Each note of a change carries the new size and what came or went last, so that nodes whose sorted
 * sets differ soon differ in their rolling digests too. */
#include "storages/sorted_set/sorted_set_commands.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/shortest_double.h"
#include "storages/core/command/sample.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/compatibility.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/prefetch.h"
#include "storages/core/keyspace/scan.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/sorted_set/score_effects.h"
#include "storages/sorted_set/sorted_set.h"

/* --- shared with the other files ----------------------------------------------------------- */

bool sorted_set_open(struct command_call *call, struct bytes key,
                     struct opened_sorted_set *opened) {
    bool wrong_type = false;
    struct item *item = keyspace_find_typed(call, key, ITEM_SORTED_SET, &wrong_type);
    *opened = (struct opened_sorted_set){.key = key, .item = item};
    if (item != NULL) opened->set = item_value(item);
    return !wrong_type;
}

struct sorted_set *sorted_set_create_for(struct command_call *call) {
    return sorted_set_create(storages_hash_seed(call->storages));
}

struct sorted_set_limits sorted_set_limits_for(const struct command_call *call) {
    const struct storages_settings *settings = storages_settings(call->storages);
    return (struct sorted_set_limits){.packed_members_max = settings->zset_max_listpack_entries,
                                      .packed_size_max = settings->zset_max_listpack_value};
}

void sorted_set_remove_span(struct command_call *call, struct sorted_set *set, uint32_t rank,
                            uint32_t count) {
    uint64_t each =
        sorted_set_is_packed(set) ? 2 * COST_STEP : COST_INSERT + cost_of_sorted_set_seek(set);
    work_add(call->storages, COST_INSERT + count * each);
    sorted_set_remove_ranks(set, rank, count, call->in_group);
}

void sorted_set_end_removal(struct command_call *call, const struct opened_sorted_set *opened,
                            const char *event, uint64_t detail) {
    uint32_t size = sorted_set_size(opened->set);
    keyspace_changed(call, opened->key, event, hash_chain(size, detail));
    if (size == 0) {
        keyspace_changed(call, opened->key, "del", 0);
        keyspace_delete_item(call, opened->item);
    } else if (sorted_set_has_holes(opened->set)) {
        keyspace_note_holes(call, opened->item);
    }
}

static void emit_result(struct command_call *call, struct bytes key,
                        const struct sorted_set *result) {
    if (!effects_are_on(call->storages)) return;
    EFFECT(call, BYTES("DEL"), key);
    struct effects *effects = effect_open(call, 2 + 2 * (uint64_t)sorted_set_size(result));
    effect_add_all(effects, (struct bytes[]){BYTES("ZADD"), key}, 2);
    struct sorted_set_walk walk = sorted_set_walk(result, 0, false);
    for (struct sorted_set_entry entry; sorted_set_walk_next(&walk, &entry);) {
        char text[NUMBER_DOUBLE_TEXT_MAX];
        work_add(call->storages, cost_of_printing(entry.score));
        effect_add(effects, bytes_of(text, number_print_double(text, entry.score)));
        effect_add(effects, entry.member);
    }
}

static struct feed_value score_for_feed(struct command_call *call, const double *score,
                                        char text[static NUMBER_DOUBLE_TEXT_MAX]) {
    if (score == NULL) return (struct feed_value){0};
    work_add(call->storages, cost_of_printing(*score));
    return feed_value(bytes_of(text, shortest_double_print(text, *score)));
}

void sorted_set_report(struct command_call *call, struct feeds *feeds, struct bytes member,
                       struct score_change change) {
    char old[NUMBER_DOUBLE_TEXT_MAX], new[NUMBER_DOUBLE_TEXT_MAX];
    struct feed_element element = {.field = feed_value(member)};
    element.old = score_for_feed(call, change.old, old);
    element.new = score_for_feed(call, change.new, new);
    feeds_add_element(feeds, element);
}

struct sorted_set_result sorted_set_result_for(struct command_call *call) {
    return (struct sorted_set_result){sorted_set_create_for(call), sorted_set_limits_for(call)};
}

bool sorted_set_result_fits(struct command_call *call, const struct sorted_set_result *result) {
    if (!result->is_too_large)
        return allowance_accept(call, sorted_set_class.logical_size(result->set));
    allowance_refuse(call);
    return false;
}

bool sorted_set_store(struct command_call *call, struct bytes key, struct sorted_set_result built,
                      const char *event, bool emits_result) {
    struct sorted_set *result = built.set;
    if (work_is_refused(call) || !sorted_set_result_fits(call, &built)) {
        sorted_set_destroy(result);
        return false;
    }
    uint32_t size = sorted_set_size(result);
    bool has_changed = true;
    if (size > 0) {
        keyspace_put(call, key, ITEM_SORTED_SET, result);
        keyspace_changed(call, key, event, sorted_set_class.digest(result));
        if (emits_result) emit_result(call, key, result);
    } else {
        sorted_set_destroy(result);
        has_changed = keyspace_delete(call, key);
        if (has_changed) {
            keyspace_changed(call, key, "del", 0);
            if (emits_result) EFFECT(call, BYTES("DEL"), key);
        }
    }
    reply_integer(call->reply, size);
    return has_changed;
}

void sorted_set_reply_header(struct command_call *call, uint64_t count, bool with_scores) {
    reply_array(call->reply, with_scores && call->reply->protocol == 2 ? 2 * count : count);
}

void sorted_set_reply_score(struct command_call *call, double score) {
    work_add(call->storages, cost_of_printing(score));
    compatibility_reply_double(call, score);
}

bool sorted_set_build(struct command_call *call, struct sorted_set_result *result,
                      struct bytes member, double score) {
    if (!work_try(call, cost_of_sorted_set_change(result->set) + cost_of_new_bytes(member.size)))
        return false;
    uint64_t bytes = sorted_set_class.logical_size(result->set);
    if (!allowance_has_room_for_element(call, bytes, member.size)) {
        result->is_too_large = true;
        return false;
    }
    sorted_set_put(result->set, member, &score, 0, &result->limits);
    return true;
}

void sorted_set_reply_entry(struct command_call *call, const struct sorted_set_entry *entry,
                            bool with_scores) {
    if (with_scores && call->reply->protocol > 2) reply_array(call->reply, 2);
    reply_bulk(call->reply, entry->member);
    if (with_scores) sorted_set_reply_score(call, entry->score);
}

/* --- adding -------------------------------------------------------------------------------- */

enum { SCORES_ON_STACK = 32 };

struct zadd_request {
    uint32_t rules;       /* enum sorted_set_rule */
    bool counts_changed;  /* CH */
    uint32_t first_score; /* argument */
    uint32_t pairs;
};

static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

static bool parse_zadd(struct command_call *call, struct zadd_request *request) {
    uint32_t at = 2;
    for (; at < call->count; at++) {
        if (command_option(call, at, "nx"))
            request->rules |= SORTED_SET_ONLY_NEW;
        else if (command_option(call, at, "xx"))
            request->rules |= SORTED_SET_ONLY_OLD;
        else if (command_option(call, at, "ch"))
            request->counts_changed = true;
        else if (command_option(call, at, "incr"))
            request->rules |= SORTED_SET_INCREMENT;
        else if (command_option(call, at, "gt"))
            request->rules |= SORTED_SET_ONLY_GREATER;
        else if (command_option(call, at, "lt"))
            request->rules |= SORTED_SET_ONLY_LESS;
        else
            break;
    }
    uint32_t rest = call->count - at;
    if (rest == 0 || rest % 2 != 0) return refuse(call, REPLY_SYNTAX_ERROR);
    request->first_score = at;
    request->pairs = rest / 2;

    bool new = request->rules &SORTED_SET_ONLY_NEW, old = request->rules &SORTED_SET_ONLY_OLD;
    bool greater = request->rules & SORTED_SET_ONLY_GREATER;
    bool less = request->rules & SORTED_SET_ONLY_LESS;
    if (new &&old) return refuse(call, "ERR XX and NX options at the same time are not compatible");
    if ((greater && new) || (less && new) || (greater && less))
        return refuse(call, "ERR GT, LT, and/or NX options at the same time are not compatible");
    if ((request->rules & SORTED_SET_INCREMENT) && request->pairs > 1)
        return refuse(call, "ERR INCR option supports a single increment-element pair");
    return true;
}

struct zadd_result {
    uint32_t added, updated;
    enum sorted_set_outcome last;
    double last_score;
};

static struct zadd_result put_pairs(struct command_call *call, struct sorted_set *set,
                                    const struct zadd_request *request, const double *scores) {
    struct sorted_set_limits limits = sorted_set_limits_for(call);
    struct zadd_result result = {0};
    bool was_packed = sorted_set_is_packed(set);
    struct feeds *feeds = changes_feeds_of(call->storages, call->db, call->args[1]);
    for (uint32_t i = 0; i < request->pairs; i++) {
        struct bytes member = call->args[request->first_score + 2 * i + 1];
        result.last_score = scores[i];
        work_add(call->storages, cost_of_sorted_set_change(set) +
                                     cost_of_parsing(call->args[request->first_score + 2 * i]));
        double old, new;
        bool has_old = UNLIKELY(feeds != NULL) && sorted_set_find(set, member, &old);
        result.last = sorted_set_put(set, member, &result.last_score, request->rules, &limits);
        bool has_changed = result.last == SORTED_SET_ADDED || result.last == SORTED_SET_UPDATED;
        if (UNLIKELY(feeds != NULL) && has_changed && sorted_set_find(set, member, &new))
            sorted_set_report(call, feeds, member,
                              (struct score_change){has_old ? &old : NULL, &new});
        result.added += result.last == SORTED_SET_ADDED;
        result.updated += result.last == SORTED_SET_UPDATED;
    }
    if (was_packed && !sorted_set_is_packed(set))
        work_add(call->storages,
                 (sorted_set_size(set) - result.added) * cost_of_sorted_set_change(set));
    return result;
}

static void add_pairs(struct command_call *call, const struct zadd_request *request,
                      const double *scores) {
    bool increment = request->rules & SORTED_SET_INCREMENT;
    struct opened_sorted_set opened;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    struct zadd_result result = {.last = SORTED_SET_REFUSED};
    if (opened.item == NULL && !(request->rules & SORTED_SET_ONLY_OLD)) {
        opened.set = sorted_set_create_for(call);
        opened.item = keyspace_add(call, opened.key, ITEM_SORTED_SET, opened.set);
    }
    if (opened.item != NULL) result = put_pairs(call, opened.set, request, scores);

    if (increment && result.last == SORTED_SET_NOT_A_NUMBER)
        reply_error(call->reply, "ERR resulting score is not a number (NaN)");
    else if (increment && result.last == SORTED_SET_REFUSED)
        reply_null(call->reply);
    else if (increment)
        sorted_set_reply_score(call, result.last_score);
    else
        reply_integer(call->reply, result.added + (request->counts_changed ? result.updated : 0));

    if (result.added + result.updated == 0) return;
    uint64_t score_bits;
    memcpy(&score_bits, &result.last_score, sizeof(score_bits));
    keyspace_changed(call, opened.key, increment ? "zincr" : "zadd",
                     hash_chain(sorted_set_size(opened.set), score_bits));
    score_effect(call, (struct score_arguments){request->first_score, call->count, 2});
}

static void add(struct command_call *call, uint32_t rules) {
    struct zadd_request request = {.rules = rules};
    if (!parse_zadd(call, &request)) return;

    double on_stack[SCORES_ON_STACK], *scores = on_stack;
    if (request.pairs > SCORES_ON_STACK) scores = memory_allocate(request.pairs * sizeof(*scores));
    bool valid = true;
    for (uint32_t i = 0; i < request.pairs && valid; i++)
        valid = command_double(call, request.first_score + 2 * i, &scores[i]);
    if (valid) add_pairs(call, &request, scores);
    if (scores != on_stack) memory_release(scores);
}

void sorted_set_run_zadd(struct command_call *call) {
    add(call, 0);
}

static void run_zincrby(struct command_call *call) {
    add(call, SORTED_SET_INCREMENT);
}

/* --- removing ------------------------------------------------------------------------------ */

static void run_zrem(struct command_call *call) {
    struct opened_sorted_set opened;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    uint32_t removed = 0;
    uint64_t detail = 0;
    struct feeds *feeds = changes_feeds_of(call->storages, call->db, opened.key);
    for (uint32_t i = 2; opened.item != NULL && i < call->count; i++) {
        work_add(call->storages, cost_of_sorted_set_lookup(opened.set));
        double old;
        if (UNLIKELY(feeds != NULL) && sorted_set_find(opened.set, call->args[i], &old))
            sorted_set_report(call, feeds, call->args[i], (struct score_change){.old = &old});
        if (!sorted_set_remove(opened.set, call->args[i], call->in_group)) continue;
        work_add(call->storages, COST_INSERT + cost_of_sorted_set_seek(opened.set));
        removed += 1;
        detail = hash_bytes(call->args[i], 0);
        if (sorted_set_size(opened.set) == 0) break;
    }
    if (removed > 0) sorted_set_end_removal(call, &opened, "zrem", detail);
    reply_integer(call->reply, removed);
}

/* --- looking ------------------------------------------------------------------------------- */

static void run_zcard(struct command_call *call) {
    struct opened_sorted_set opened;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    reply_integer(call->reply, opened.item == NULL ? 0 : sorted_set_size(opened.set));
}

static void reply_score(struct command_call *call, const struct opened_sorted_set *opened,
                        struct bytes member) {
    double score;
    work_add(call->storages, cost_of_sorted_set_lookup(opened->set));
    if (opened->item != NULL && sorted_set_find(opened->set, member, &score))
        sorted_set_reply_score(call, score);
    else
        reply_null(call->reply);
}

static void run_zscore(struct command_call *call) {
    struct opened_sorted_set opened;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    reply_score(call, &opened, call->args[2]);
}

static void run_zmscore(struct command_call *call) {
    struct opened_sorted_set opened;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    reply_array(call->reply, call->count - 2);
    for (uint32_t i = 2; i < call->count; i++) {
        prefetch_elements(call, i);
        reply_score(call, &opened, call->args[i]);
    }
}

/* False after an error reply. Redis 7.0 reports any other fourth argument as one too many. */
static bool parse_with_score(struct command_call *call, bool *with_score) {
    *with_score = call->count > 3;
    if (!*with_score) return true;
    if (command_has_level(call, LEVEL_OF_REDIS_8) && command_option(call, 3, "withscore"))
        return true;
    if (storages_replies_as_redis_8(call->storages))
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    else
        reply_error_format(call->reply, "ERR wrong number of arguments for '%s' command",
                           call->command->name);
    return false;
}

static void reply_rank_with_score(struct command_call *call, const struct sorted_set *set,
                                  uint32_t rank) {
    double score;
    work_add(call->storages, cost_of_sorted_set_lookup(set));
    bool found = sorted_set_find(set, call->args[2], &score);
    CHECK(found);
    reply_array(call->reply, 2);
    reply_integer(call->reply, rank);
    sorted_set_reply_score(call, score);
}

static void reply_rank(struct command_call *call, bool reverse) {
    struct opened_sorted_set opened;
    bool with_score;
    if (!parse_with_score(call, &with_score)) return;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    work_add(call->storages,
             cost_of_sorted_set_lookup(opened.set) + cost_of_sorted_set_seek(opened.set));
    uint32_t rank;
    if (opened.item == NULL || !sorted_set_rank(opened.set, call->args[2], &rank)) {
        if (with_score)
            reply_null_array(call->reply);
        else
            reply_null(call->reply);
        return;
    }
    if (reverse) rank = sorted_set_size(opened.set) - 1 - rank;
    if (with_score)
        reply_rank_with_score(call, opened.set, rank);
    else
        reply_integer(call->reply, rank);
}

static void run_zrank(struct command_call *call) {
    reply_rank(call, false);
}

static void run_zrevrank(struct command_call *call) {
    reply_rank(call, true);
}

/* --- random members ------------------------------------------------------------------------ */

static void reply_member_at(struct command_call *call, const struct sorted_set *set, uint32_t rank,
                            bool with_scores) {
    if (!work_try(call, cost_of_sorted_set_seek(set))) return;
    struct sorted_set_walk walk = sorted_set_walk(set, rank, false);
    struct sorted_set_entry entry;
    bool found = sorted_set_walk_next(&walk, &entry);
    CHECK(found);
    sorted_set_reply_entry(call, &entry, with_scores);
}

/* A whole sorted set is answered from its greatest member down, as Redis does. */
static void reply_all(struct command_call *call, const struct sorted_set *set, bool with_scores) {
    uint32_t size = sorted_set_size(set);
    struct sorted_set_walk walk = sorted_set_walk(set, size - 1, true);
    struct sorted_set_entry entry;
    sorted_set_reply_header(call, size, with_scores);
    while (sorted_set_walk_next(&walk, &entry))
        sorted_set_reply_entry(call, &entry, with_scores);
}

/* A positive count asks for different members, a negative one for so many draws. */
static void reply_random(struct command_call *call, const struct sorted_set *set, int64_t count,
                         bool with_scores) {
    uint32_t size = sorted_set_size(set);
    if (count >= size) {
        reply_all(call, set, with_scores);
        return;
    }
    uint64_t wanted = count < 0 ? 0 - (uint64_t)count : (uint64_t)count;
    if (count > 0 && !allowance_require_temporary(call, sample_bytes(size, wanted))) return;
    struct random random = command_random(call);
    sorted_set_reply_header(call, wanted, with_scores);
    if (count < 0) {
        for (; wanted > 0 && !reply_is_discarded(call->reply); wanted--)
            reply_member_at(call, set, (uint32_t)random_below(&random, size), with_scores);
        return;
    }
    work_add(call->storages, cost_of_bytes(size / 8));
    struct sample sample = sample_begin(&random, size, wanted);
    for (; wanted > 0; wanted--)
        reply_member_at(call, set, sample_next(&sample), with_scores);
    sample_end(&sample);
}

static void run_zrandmember(struct command_call *call) {
    bool has_count = call->count > 2, with_scores = call->count == 4;
    int64_t count = 0;
    if (has_count && !sample_parse_count(call, 2, &count)) return;
    if (call->count > 4 || (with_scores && !command_option(call, 3, "withscores"))) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (with_scores && (count < -(INT64_MAX / 2) || count > INT64_MAX / 2)) {
        reply_error(call->reply, "ERR value is out of range");
        return;
    }
    struct opened_sorted_set opened;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    if (has_count && (opened.item == NULL || count == 0)) {
        reply_array(call->reply, 0);
    } else if (has_count) {
        if (sample_repeats_allowed(call, count)) reply_random(call, opened.set, count, with_scores);
    } else if (opened.item == NULL) {
        reply_null(call->reply);
    } else {
        struct random random = command_random(call);
        uint32_t size = sorted_set_size(opened.set);
        reply_member_at(call, opened.set, (uint32_t)random_below(&random, size), false);
    }
}

/* --- scanning ------------------------------------------------------------------------------ */

/* Redis keeps whole scores of packed sorted sets as integers, up to half of the range, and shows
 * them here as such: 1000000000000000000 where ZSCORE says 1e+18. */
static const double packed_integer_bound = 4611686018427387904.0; /* 2^62 */

static void reply_scanned_score(struct command_call *call, double score, bool is_packed) {
    char text[NUMBER_DOUBLE_TEXT_MAX];
    bool whole = is_packed && score >= -packed_integer_bound && score <= packed_integer_bound &&
                 (double)(int64_t)score == score;
    size_t size;
    if (is_packed && storages_replies_as_redis_8(call->storages))
        size = shortest_double_print(text, score);
    else
        size = whole ? number_print_i64(text, (int64_t)score) : number_print_double(text, score);
    work_add(call->storages, cost_of_printing(score));
    reply_bulk(call->reply, bytes_of(text, size));
}

static void run_zscan(struct command_call *call) {
    struct scan_request request;
    struct opened_sorted_set opened;
    if (!scan_parse_cursor(call, 2, &request)) return;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    if (opened.item == NULL) {
        scan_reply_empty(call);
        return;
    }
    request.names_only_option = "noscores";
    if (!scan_parse_options(call, 3, false, &request)) return;

    bool is_packed = sorted_set_is_packed(opened.set);
    struct scan_range range = scan_range(&request, &call->args[1], sorted_set_span(opened.set));
    if (is_packed) range = (struct scan_range){sorted_set_size(opened.set), 0};
    scan_reply_open(&request, call->args[1], range.end);
    uint64_t replied = 0;
    for (uint32_t i = 0; i < range.start - range.end; i++) {
        struct sorted_set_entry entry;
        uint32_t position = is_packed ? i : range.start - 1 - i;
        if (!sorted_set_at(opened.set, position, &entry)) continue;
        if (is_packed) work_add(call->storages, cost_of_sorted_set_seek(opened.set) / 2);
        if (!scan_matches(&request, entry.member) || !scan_is_new(&request, entry.member)) continue;
        reply_bulk(call->reply, entry.member);
        if (!request.names_only) reply_scanned_score(call, entry.score, is_packed);
        replied += request.names_only ? 1 : 2;
    }
    scan_reply_close(&request, replied);
}

/* --- tables -------------------------------------------------------------------------------- */

static const struct command sorted_set_commands[] = {
    {.id = 500,
     .name = "zadd",
     .run = sorted_set_run_zadd,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 3,
     .key_flags = "RW UPDATE",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "1.2.0",
     .complexity = "O(log N) per member, in a B+tree of N members",
     .summary = "Give members a score in a sorted set, optionally under conditions",
     .arguments =
         "k:key#0 o:condition@3.0.2?(t:nx=NX t:xx=XX) o:comparison@6.2.0?(t:gt=GT t:lt=LT) "
         "t:change=CH@3.0.2? t:increment=INCR@3.0.2? b:score_member*(d:score s:member)"},
    {.id = 501,
     .name = "zrem",
     .run = run_zrem,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RW DELETE",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "1.2.0",
     .complexity = "O(log N) per member, in a B+tree of N members",
     .summary = "Take members out of a sorted set, and count those that it had",
     .arguments = "k:key#0 s:member*"},
    {.id = 502,
     .name = "zincrby",
     .run = run_zincrby,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 3,
     .key_flags = "RW ACCESS UPDATE",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "1.2.0",
     .complexity = "O(log N) in a B+tree of N members",
     .summary = "Add a number to a member's score, which starts at 0",
     .arguments = "k:key#0 i:increment s:member"},
    {.id = 503,
     .name = "zscore",
     .run = run_zscore,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "1.2.0",
     .complexity = "O(1)",
     .summary = "Read a member's score",
     .arguments = "k:key#0 s:member"},
    {.id = 504,
     .name = "zmscore",
     .run = run_zmscore,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "6.2.0",
     .complexity = "O(1) per member",
     .summary = "Read the scores of several members, with nil for a missing one",
     .arguments = "k:key#0 s:member*"},
    {.id = 505,
     .name = "zcard",
     .run = run_zcard,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "1.2.0",
     .complexity = "O(1)",
     .summary = "Count a sorted set's members",
     .arguments = "k:key#0"},
    {.id = 508,
     .name = "zrank",
     .run = run_zrank,
     .arity = 3,
     .newer_arguments = 1,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "2.0.0",
     .complexity = "O(log N) in a B+tree of N members",
     .summary = "Count the members that sort before a given one",
     .arguments = "k:key#0 s:member t:withscore=WITHSCORE@7.2.0?"},
    {.id = 509,
     .name = "zrevrank",
     .run = run_zrevrank,
     .arity = 3,
     .newer_arguments = 1,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "2.0.0",
     .complexity = "O(log N) in a B+tree of N members",
     .summary = "Count the members that sort after a given one",
     .arguments = "k:key#0 s:member t:withscore=WITHSCORE@7.2.0?"},
    {.id = 518,
     .name = "zrandmember",
     .run = run_zrandmember,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "6.2.0",
     .complexity = "O(N) for N picks",
     .summary = "Pick sorted set members at random, with repeats if the count is negative",
     .tips = "nondeterministic_output",
     .arguments = "k:key#0 b:options?(i:count t:withscores=WITHSCORES?)"},
    {.id = 519,
     .name = "zscan",
     .run = run_zscan,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "2.8.0",
     .complexity = "O(COUNT) per call. A small, packed sorted set is returned whole",
     .summary = "Return the next batch of members and scores, and a cursor to continue with",
     .tips = "nondeterministic_output",
     .arguments = "k:key#0 i:cursor p:pattern=MATCH? i:count=COUNT? t:noscores=NOSCORES@8.0.0?"},
};
const struct command_family sorted_set_family = {sorted_set_commands,
                                                 COUNT_OF(sorted_set_commands)};
