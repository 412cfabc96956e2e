/* suggestion_commands.c: FT.SUGADD, FT.SUGGET, FT.SUGDEL and FT.SUGLEN. */
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/suggestion/completion.h"

enum { DEFAULT_COUNT = 5 };

/* False after an error reply. The dictionary is NULL if the key is absent. */
static bool open_dictionary(struct command_call *call, struct suggestions **suggestions) {
    bool wrong_type;
    *suggestions = keyspace_open(call, call->args[1], ITEM_SUGGESTIONS, &wrong_type);
    return !wrong_type;
}

static uint32_t size_of(const struct suggestions *suggestions) {
    return suggestions == NULL ? 0 : suggestions_size(suggestions);
}

static bool refuse(struct command_call *call, const char *error) {
    reply_error(call->reply, error);
    return false;
}

/* --- FT.SUGADD -------------------------------------------------------------------------------- */

struct addition {
    struct bytes text, payload;
    float score;
    bool increments;
};

static bool parse_addition(struct command_call *call, struct addition *addition) {
    double score;
    if (!number_parse_double(call->args[3], &score)) return refuse(call, "ERR invalid score");
    *addition = (struct addition){.text = call->args[2], .score = (float)score};
    for (uint32_t at = 4; at < call->count; at++) {
        if (command_option(call, at, "INCR"))
            addition->increments = true;
        else if (command_option(call, at, "PAYLOAD") && at + 1 < call->count)
            addition->payload = call->args[++at];
        else
            return refuse(call, REPLY_SYNTAX_ERROR);
    }
    if (addition->text.size > SUGGESTION_TEXT_MAX) {
        if (!command_is_replayed(call)) return refuse(call, "ERR the suggestion exceeds 4 KiB");
        addition->text.size = 0; /* Redis has ignored it without an error. */
    }
    return addition->payload.size <= SUGGESTION_PAYLOAD_MAX ||
           refuse(call, "ERR the payload exceeds 128 KiB");
}

static void run_sugadd(struct command_call *call) {
    struct addition addition;
    struct suggestions *suggestions;
    if (!parse_addition(call, &addition) || !open_dictionary(call, &suggestions)) return;
    if (addition.text.size == 0 || addition.score == 0) { /* Redis ignores these. */
        reply_integer(call->reply, size_of(suggestions));
        return;
    }
    work_add(call->storages, cost_of_suggestions_change(size_of(suggestions), addition.text.size));
    if (suggestions == NULL) {
        suggestions = suggestions_create(storages_hash_seed(call->storages));
        keyspace_add(call, call->args[1], ITEM_SUGGESTIONS, suggestions);
    } else if (addition.increments) {
        const struct suggestion *old = suggestions_find(suggestions, addition.text);
        if (old != NULL) addition.score += old->score;
    }
    if (addition.score != addition.score) {
        reply_error(call->reply, "ERR resulting score is not a number (NaN)");
        return;
    }
    suggestions_put(suggestions, addition.text, addition.score, addition.payload);
    keyspace_changed(call, call->args[1], EVENT_NONE, load_u64(&(double){addition.score}));
    reply_integer(call->reply, suggestions_size(suggestions));
}

static uint64_t addition_growth(const struct storages *storages, const struct item *item,
                                const struct bytes *args, uint32_t count, uint64_t all_arguments) {
    (void)storages;
    (void)item;
    (void)count;
    (void)all_arguments;
    return suggestions_most_overhead(args[2]);
}

/* --- FT.SUGGET -------------------------------------------------------------------------------- */

struct lookup {
    struct completion_request request;
    bool with_scores, with_payloads;
};

static bool parse_lookup(struct command_call *call, struct lookup *lookup) {
    int64_t count = DEFAULT_COUNT;
    *lookup = (struct lookup){.request.prefix = call->args[2]};
    for (uint32_t at = 3; at < call->count; at++) {
        if (command_option(call, at, "FUZZY"))
            lookup->request.is_fuzzy = true;
        else if (command_option(call, at, "WITHSCORES"))
            lookup->with_scores = true;
        else if (command_option(call, at, "WITHPAYLOADS"))
            lookup->with_payloads = true;
        else if (!command_option(call, at, "MAX") || at + 1 == call->count)
            return refuse(call, REPLY_SYNTAX_ERROR);
        else if (!command_at_least(call, ++at, 0, REPLY_NOT_INTEGER, &count))
            return false;
    }
    lookup->request.count_max = (uint64_t)count;
    return call->args[2].size <= SUGGESTION_TEXT_MAX || refuse(call, "ERR Invalid query length");
}

static void reply_completions(struct command_call *call, const struct lookup *lookup,
                              const struct buffer *found) {
    const struct completion *completions = (const void *)found->data;
    size_t count = found->size / sizeof(*completions);
    if (lookup->with_scores && !work_try(call, count * COST_PRINT_FLOAT)) return;
    reply_array(call->reply, count * (1U + lookup->with_scores + lookup->with_payloads));
    for (size_t i = 0; i < count; i++) {
        reply_bulk(call->reply, suggestion_text(completions[i].suggestion));
        if (lookup->with_scores) reply_double(call->reply, completions[i].score);
        if (!lookup->with_payloads) continue;
        struct bytes payload = suggestion_payload(completions[i].suggestion);
        if (payload.size == 0)
            reply_null(call->reply);
        else
            reply_bulk(call->reply, payload);
    }
}

static void run_sugget(struct command_call *call) {
    struct lookup lookup;
    struct suggestions *suggestions;
    if (!parse_lookup(call, &lookup) || !open_dictionary(call, &suggestions)) return;
    struct buffer found = {0};
    if (suggestions == NULL || completions_find(call, suggestions, &lookup.request, &found))
        reply_completions(call, &lookup, &found);
    buffer_clear(&found);
}

/* --- FT.SUGDEL and FT.SUGLEN ------------------------------------------------------------------ */

static void run_sugdel(struct command_call *call) {
    struct suggestions *suggestions;
    if (!open_dictionary(call, &suggestions)) return;
    struct bytes key = call->args[1], text = call->args[2];
    work_add(call->storages,
             COST_INSERT + 2 * cost_of_suggestions_seek(size_of(suggestions), text.size));
    bool is_removed = suggestions != NULL && suggestions_remove(suggestions, text);
    reply_integer(call->reply, is_removed);
    if (!is_removed) return;
    keyspace_changed(call, key, EVENT_NONE, suggestions_size(suggestions));
    if (suggestions_size(suggestions) > 0) return;
    (void)keyspace_delete(call, key);
    keyspace_changed(call, key, "del", 0);
    EFFECT(call, BYTES("DEL"), key); /* Some versions of the module keep an empty dictionary. */
}

static void run_suglen(struct command_call *call) {
    struct suggestions *suggestions;
    if (open_dictionary(call, &suggestions)) reply_integer(call->reply, size_of(suggestions));
}

#define SUGGESTION_ROW                                                                             \
    .module = MODULE_SEARCH, .group = "suggestion", .since = "1.0.0",                              \
    .keys = {.first = 1, .last = 1, .step = 1}

/* clang-format off */
static const struct command commands[] = {
    {.id = 1140, .name = "ft.sugadd", .run = run_sugadd, .arity = -4, SUGGESTION_ROW,
     .categories = "= write search",
     .place = COMMAND_LOG, .effect = EFFECT_AS_GIVEN, .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .growth = GROWTH_BY_VALUE, .most_growth = addition_growth, .element = 2,
     .key_flags = "RW ACCESS UPDATE", .complexity = "O(log N)",
     .summary = "Add a string to a dictionary of suggestions",
     .arguments = "k:key#0 s:string d:score t:incr=INCR? s:payload=PAYLOAD?"},
    {.id = 1141, .name = "ft.sugget", .run = run_sugget, .arity = -3, SUGGESTION_ROW,
     .categories = "= search",
     .place = COMMAND_READ, .flags = COMMAND_READONLY, .key_flags = "RO ACCESS",
     .complexity = "O(log N + M) where M is the number of suggestions that match",
     .summary = "Get the best suggestions for a prefix",
     .arguments = "k:key#0 s:prefix t:fuzzy=FUZZY? t:withscores=WITHSCORES? "
                  "t:withpayloads=WITHPAYLOADS? i:max=MAX?"},
    {.id = 1142, .name = "ft.sugdel", .run = run_sugdel, .arity = 3, SUGGESTION_ROW,
     .categories = "= write search",
     .place = COMMAND_LOG, .effect = EFFECT_AS_GIVEN, .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS,
     .element = 2, .key_flags = "RW DELETE", .complexity = "O(log N)",
     .summary = "Delete a string from a dictionary of suggestions", .arguments = "k:key#0 s:string"},
    {.id = 1143, .name = "ft.suglen", .run = run_suglen, .arity = 2, SUGGESTION_ROW,
     .categories = "= search",
     .place = COMMAND_READ, .flags = COMMAND_READONLY, .key_flags = "RO", .complexity = "O(1)",
     .summary = "Get the number of strings in a dictionary of suggestions", .arguments = "k:key#0"},
};
/* clang-format on */

const struct command_family suggestion_family = {commands, COUNT_OF(commands)};
