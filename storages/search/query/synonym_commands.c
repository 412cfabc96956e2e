/* synonym_commands.c: FT.SYNUPDATE and FT.SYNDUMP. A query expands its words with the synonyms
 * (index/synonym_map.h), so an update needs no scan. */
#include "base/hash.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/search/query/definition_commands.h"
#include "storages/search/query/skip_scan.h"

enum { COST_OF_PAIR = 200, BYTES_PER_PAIR = 32 };

static const struct schema *find_index(struct command_call *call) {
    const struct schema *schema = schemas_find(call->storages, call->args[1]);
    if (schema == NULL) reply_error(call->reply, REPLY_UNKNOWN_INDEX);
    return schema;
}

static struct synonym pair_at(const struct command_call *call, uint32_t at) {
    return (struct synonym){.term = call->args[at], .group = call->args[2]};
}

/* Returns false if the command is refused. */
static bool has_room(struct command_call *call, const struct synonyms *synonyms, uint32_t first) {
    uint64_t size = 0, count = 0;
    for (uint32_t at = first; at < call->count && size <= SCHEMAS_SIZE_MAX; at++) {
        struct synonym pair = pair_at(call, at);
        if (!work_try(call, COST_OF_PAIR + 2 * synonym_size(pair))) return false;
        if (synonyms_have(synonyms, pair)) continue;
        size += synonym_size(pair);
        count++;
    }
    const char *error = schemas_check_synonyms(call->storages, size);
    if (error != NULL) reply_error(call->reply, error);
    return error == NULL && allowance_require(call, size + count * BYTES_PER_PAIR);
}

static void emit(struct command_call *call, const struct schema *schema) {
    if (!effects_are_on(call->storages)) return;
    struct effects *effects = effect_open(call, call->count);
    effect_add_all(effects, (struct bytes[]){BYTES("FT.SYNUPDATE"), schema->name}, 2);
    effect_add_all(effects, call->args + 2, call->count - 2);
}

static void run_update(struct command_call *call) {
    const struct schema *schema = find_index(call);
    if (schema == NULL) return;
    struct index_extras *extras = schemas_extras(call->storages, schema);
    struct synonyms *synonyms = &extras->synonyms;
    bool skips = command_option(call, 3, "SKIPINITIALSCAN");
    if (!has_room(call, synonyms, 3 + skips)) return;
    enum skip_verdict skip = skips ? skip_prepare(call, schema, &extras->skipped) : SKIP_IMPOSSIBLE;
    if (skip == SKIP_REFUSED) return;

    struct index_extent before = extras_whole_extent(extras, schema);
    uint64_t size_before = synonyms->size, change = hash_bytes(call->args[2], 0);
    for (uint32_t at = 3 + skips; at < call->count; at++) {
        synonyms_add(synonyms, pair_at(call, at), call->storages->hash_seed);
        change = hash_bytes(call->args[at], change);
    }
    uint64_t added = synonyms_count(synonyms) - before.synonyms;
    allowance_charge(call, synonyms->size - size_before + added * BYTES_PER_PAIR);
    schemas_note_extras(call->storages, schema, change);
    if (skip == SKIP_POSSIBLE)
        skip_keys(call, schema, before);
    else
        skip_none(call, schema, (struct index_extent){.synonyms = synonyms_count(synonyms)});
    emit(call, schema);
    reply_ok(call->reply);
}

static void run_dump(struct command_call *call) {
    const struct schema *schema = find_index(call);
    if (schema == NULL) return;
    const struct synonyms *synonyms = &schemas_extras(call->storages, schema)->synonyms;
    size_t count = synonyms_count(synonyms);
    if (!work_try(call, cost_bits_of(count) * (count * COST_KEY + cost_of_bytes(synonyms->size))))
        return;
    struct buffer list = {0};
    synonyms_list_by_term(synonyms, &list);
    const struct synonym *pairs = (const void *)list.data;
    size_t mark = reply_deferred_open(call->reply), terms = 0;
    for (size_t at = 0; at < count; terms++) {
        size_t groups = synonyms_count_of_term(pairs + at, count - at);
        reply_bulk(call->reply, pairs[at].term);
        reply_array(call->reply, groups);
        for (; groups > 0; groups--)
            reply_bulk(call->reply, pairs[at++].group);
    }
    reply_deferred_map(call->reply, mark, terms);
    buffer_clear(&list);
}

#define SYNUPDATE(id, name, more_flags)                                                            \
    SEARCH_ROW(id, name, run_update, -4),                                                          \
        .scope = SCOPE_REFUSED, .place = COMMAND_LOG, .effect = EFFECT_OWN,                        \
        .flags = COMMAND_WRITE | COMMAND_DENYOOM | (more_flags), .categories = "= search",         \
        .key_prefixes = prefixes_of_named_index, .since = "1.2.0",                                 \
        .complexity = "O(N) for N terms. SKIPINITIALSCAN visits the keys of database 0",           \
        .arguments = "s:index s:synonym-group-id t:skipinitialscan=SKIPINITIALSCAN? s:term*"

/* clang-format off */
static const struct command commands[] = {
    {SYNUPDATE(1123, "ft.synupdate", 0), .summary = "Add terms to a group of synonyms"},
    {SYNUPDATE(1124, "_ft.synupdate", COMMAND_INTERNAL),
     .summary = "The form in which Redis replicates FT.SYNUPDATE"},
    {SEARCH_ROW(1125, "ft.syndump", run_dump, 2), .scope = SCOPE_REFUSED,
     .place = COMMAND_READ, .flags = COMMAND_READONLY, .categories = "= search",
     .key_prefixes = prefixes_of_named_index, .since = "1.2.0",
     .complexity = "O(N log N) for N terms", .summary = "List the synonyms of a search index",
     .arguments = "s:index"},
};
/* clang-format on */

const struct command_family synonym_family = {commands, COUNT_OF(commands)};
