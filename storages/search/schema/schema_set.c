/* schema_set.c: see schema_set.h. */
#include "storages/search/schema/schema_set.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/search/schema/prefix_map.h"
#include "storages/search/schema/word_list.h"

struct definition {
    const struct schema *schema;
    struct alias *first_alias, *last_alias;
    uint32_t alias_count;
    uint64_t serial;
    uint64_t synonyms_size; /* its part of the set's */
    struct index_extras extras;
};

struct alias {
    struct definition *definition;
    struct alias *previous, *next;
    size_t size;
    char name[];
};

struct schema_set {
    struct table *by_name, *aliases;
    uint64_t size;          /* of the schemas and the aliases */
    uint64_t synonyms_size; /* as of the last schemas_note_extras() */
    uint64_t generation;
    /* The definitions whose extras may follow writes. If it is outdated, its entries dangle. */
    struct prefix_map followers;
    bool has_outdated_followers;
    uint32_t count;
    struct definition *in_order[SCHEMAS_MAX];
};

/* These enter the rolling digest. */
enum change {
    INDEX_ADDED = 1,
    INDEX_REPLACED,
    INDEX_REMOVED,
    ALIAS_ADDED,
    ALIAS_REMOVED,
    EXTRAS_CHANGED
};

static const char too_large[] =
    "ERR the definitions of all indexes and aliases are limited to 4 MB";
static const char too_many_indexes[] = "ERR the number of indexes is limited to 1024";
static const char too_many_aliases[] = "ERR the number of aliases is limited to 4096";
_Static_assert(SCHEMAS_SIZE_MAX == 4 << 20 && SCHEMAS_MAX == 1024 && SCHEMAS_ALIASES_MAX == 4096,
               "the errors name the limits");

static struct bytes definition_name(const void *definition) {
    return ((const struct definition *)definition)->schema->name;
}

static struct bytes alias_name(const void *entry) {
    const struct alias *alias = entry;
    return bytes_of(alias->name, alias->size);
}

/* --- reading ---------------------------------------------------------------------------------- */

uint32_t schemas_count(const struct storages *storages) {
    return storages->schemas == NULL ? 0 : storages->schemas->count;
}

const struct schema *schemas_at(const struct storages *storages, uint32_t position) {
    CHECK(position < schemas_count(storages));
    return storages->schemas->in_order[position]->schema;
}

const struct schema *schemas_find_index(const struct storages *storages, struct bytes name) {
    if (storages->schemas == NULL) return NULL;
    const struct definition *definition = table_get(storages->schemas->by_name, name);
    return definition == NULL ? NULL : definition->schema;
}

const struct schema *schemas_find_alias(const struct storages *storages, struct bytes alias) {
    if (storages->schemas == NULL) return NULL;
    const struct alias *found = table_get(storages->schemas->aliases, alias);
    return found == NULL ? NULL : found->definition->schema;
}

const struct schema *schemas_find(const struct storages *storages, struct bytes name) {
    const struct schema *schema = schemas_find_index(storages, name);
    return schema != NULL ? schema : schemas_find_alias(storages, name);
}

static struct definition *definition_of(const struct storages *storages,
                                        const struct schema *schema) {
    struct definition *definition = table_get(storages->schemas->by_name, schema->name);
    CHECK(definition != NULL);
    return definition;
}

void schemas_aliases_of(const struct storages *storages, const struct schema *schema,
                        struct buffer *aliases) {
    const struct definition *definition = definition_of(storages, schema);
    for (const struct alias *alias = definition->first_alias; alias != NULL; alias = alias->next)
        words_add(aliases, alias_name(alias));
}

struct index_extras *schemas_extras(const struct storages *storages, const struct schema *schema) {
    return &definition_of(storages, schema)->extras;
}

struct index_extent schemas_extent_of(const struct storages *storages, const struct schema *schema,
                                      struct bytes key) {
    if (LIKELY(!storages->indexes_follow_writes))
        return (struct index_extent){UINT32_MAX, UINT32_MAX};
    return skipped_extent(&schemas_extras(storages, schema)->skipped, key);
}

uint64_t schemas_skipped_count(const struct storages *storages) {
    uint64_t count = 0;
    for (uint32_t i = 0; i < schemas_count(storages); i++)
        count += skipped_count(&storages->schemas->in_order[i]->extras.skipped);
    return count;
}

/* The feature level that the definitions need; 0 if there are none. */
static uint32_t schemas_level(const struct storages *storages) {
    for (uint32_t i = 0; i < schemas_count(storages); i++) {
        const struct definition *definition = storages->schemas->in_order[i];
        if (definition->schema->idle_seconds > 0 ||
            definition->schema->payload_field.data != NULL ||
            !extras_are_empty(&definition->extras))
            return LEVEL_OF_INDEX_STATE;
    }
    return schemas_count(storages) > 0 ? LEVEL_OF_SEARCH : 0;
}

uint64_t schemas_serial(const struct storages *storages, const struct schema *schema) {
    return definition_of(storages, schema)->serial;
}

uint64_t schemas_generation(const struct storages *storages) {
    return storages->schemas == NULL ? 0 : storages->schemas->generation;
}

/* --- following writes ------------------------------------------------------------------------- */

static bool follows_writes(const struct definition *definition) {
    return extras_follow_writes(&definition->extras, definition->schema);
}

/* The next write sorts the prefixes, and this counts that work. */
static void outdate_followers(struct storages *storages, const struct definition *changed) {
    struct schema_set *set = storages->schemas;
    /* A definition that has ceased to follow writes may still be in the map. */
    set->has_outdated_followers = true;
    storages->indexes_follow_writes |= follows_writes(changed);
    uint64_t count = 0;
    for (uint32_t i = 0; storages->indexes_follow_writes && i < set->count; i++)
        if (follows_writes(set->in_order[i])) count += set->in_order[i]->schema->prefix_count;
    work_add(storages, count * cost_bits_of(count) * COST_KEY);
}

static void find_followers(struct storages *storages) {
    struct schema_set *set = storages->schemas;
    prefix_map_clear(&set->followers);
    for (uint32_t i = 0; i < set->count; i++) {
        struct definition *definition = set->in_order[i];
        for (uint32_t k = 0; follows_writes(definition) && k < definition->schema->prefix_count;
             k++)
            prefix_map_add(&set->followers, definition->schema->prefixes[k], definition);
    }
    prefix_map_finish(&set->followers);
    set->has_outdated_followers = false;
    storages->indexes_follow_writes = set->followers.entries.size > 0;
}

void schemas_note_write(struct storages *storages, struct bytes key) {
    struct schema_set *set = storages->schemas;
    if (set->has_outdated_followers) find_followers(storages);
    for (const struct prefix_entry *entry = prefix_map_find(&set->followers, key); entry != NULL;
         entry = entry->parent) {
        struct definition *definition = entry->owner;
        if (definition->schema->idle_seconds > 0) definition->extras.used_ms = storages->now_ms;
        skipped_remove(&definition->extras.skipped, key);
    }
}

/* --- changing --------------------------------------------------------------------------------- */

static void note_change(struct storages *storages, enum change change, struct bytes text) {
    storages->schemas->generation++;
    storages_mix_digest(storages, hash_bytes(text, change));
}

static uint64_t whole_size(const struct schema_set *set) {
    return set->size + set->synonyms_size;
}

/* The set stays when it becomes empty, so that its generation keeps rising. */
static struct schema_set *open_set(struct storages *storages) {
    if (storages->schemas == NULL) {
        storages->schemas = memory_allocate_zeroed(sizeof(struct schema_set));
        storages->schemas->by_name = table_create(definition_name, storages->hash_seed);
        storages->schemas->aliases = table_create(alias_name, storages->hash_seed);
    }
    return storages->schemas;
}

static const char *add_definition(struct storages *storages, const struct schema *schema) {
    struct schema_set *set = open_set(storages);
    struct bytes printed = schema_printed(schema);
    if (schemas_find_index(storages, schema->name) != NULL) return REPLY_INDEX_EXISTS;
    if (set->count == SCHEMAS_MAX) return too_many_indexes;
    if (whole_size(set) + printed.size > SCHEMAS_SIZE_MAX) return too_large;
    struct definition *definition = memory_allocate(sizeof(*definition));
    *definition = (struct definition){.schema = schema_retain(schema), .serial = set->generation};
    table_add(set->by_name, definition);
    set->in_order[set->count++] = definition;
    set->size += printed.size;
    note_change(storages, INDEX_ADDED, printed);
    outdate_followers(storages, definition);
    return NULL;
}

const char *schemas_add(struct storages *storages, const struct schema *schema) {
    /* Also on the only shard, because a group that it has welcomed may join at any time. */
    if (storages->shards != NULL)
        return "ERR search indexes are not available in a cluster of several shards. If this is "
               "the only shard, CONFIG SET cluster-enabled no and then yes resets it";
    return add_definition(storages, schema);
}

const char *schemas_add_alias(struct storages *storages, struct bytes name,
                              const struct schema *schema) {
    struct schema_set *set = storages->schemas;
    struct definition *definition = definition_of(storages, schema);
    if (schemas_find_alias(storages, name) != NULL) return REPLY_ALIAS_EXISTS;
    if (table_size(set->aliases) == SCHEMAS_ALIASES_MAX) return too_many_aliases;
    if (whole_size(set) + name.size > SCHEMAS_SIZE_MAX) return too_large;
    struct alias *alias = memory_allocate(sizeof(*alias) + name.size);
    *alias = (struct alias){definition, .previous = definition->last_alias, .size = name.size};
    if (name.size > 0) memcpy(alias->name, name.data, name.size);
    *(alias->previous == NULL ? &definition->first_alias : &alias->previous->next) = alias;
    definition->last_alias = alias;
    definition->alias_count++;
    table_add(set->aliases, alias);
    set->size += name.size;
    note_change(storages, ALIAS_ADDED, name);
    note_change(storages, ALIAS_ADDED, schema->name);
    return NULL;
}

const char *schemas_replace(struct storages *storages, const struct schema *schema) {
    struct schema_set *set = storages->schemas;
    struct definition *definition = definition_of(storages, schema);
    const struct schema *old = definition->schema;
    uint64_t size = set->size - schema_printed(old).size + schema_printed(schema).size;
    if (size + set->synonyms_size > SCHEMAS_SIZE_MAX) return too_large;
    definition->schema = schema_retain(schema);
    schema_release(old);
    set->size = size;
    note_change(storages, INDEX_REPLACED, schema_printed(schema));
    outdate_followers(storages, definition);
    return NULL;
}

const char *schemas_check_synonyms(const struct storages *storages, uint64_t size) {
    if (whole_size(storages->schemas) + size <= SCHEMAS_SIZE_MAX) return NULL;
    return "ERR the definitions of all indexes, with their synonyms, are limited to 4 MB";
}

void schemas_note_extras(struct storages *storages, const struct schema *schema, uint64_t change) {
    struct definition *definition = definition_of(storages, schema);
    storages->schemas->synonyms_size +=
        definition->extras.synonyms.size - definition->synonyms_size;
    definition->synonyms_size = definition->extras.synonyms.size;
    storages_mix_digest(storages, hash_chain(hash_bytes(schema->name, EXTRAS_CHANGED), change));
    outdate_followers(storages, definition);
}

static void destroy_alias(struct schema_set *set, struct alias *alias) {
    struct definition *definition = alias->definition;
    *(alias->previous == NULL ? &definition->first_alias : &alias->previous->next) = alias->next;
    *(alias->next == NULL ? &definition->last_alias : &alias->next->previous) = alias->previous;
    definition->alias_count--;
    table_remove(set->aliases, table_find(set->aliases, alias_name(alias)));
    set->size -= alias->size;
    memory_release(alias);
}

static void destroy_definition(struct schema_set *set, uint32_t position) {
    struct definition *definition = set->in_order[position];
    while (definition->first_alias != NULL)
        destroy_alias(set, definition->first_alias);
    table_remove(set->by_name, table_find(set->by_name, definition->schema->name));
    set->count--;
    memmove(set->in_order + position, set->in_order + position + 1,
            (set->count - position) * sizeof(struct definition *));
    set->size -= schema_printed(definition->schema).size;
    set->synonyms_size -= definition->synonyms_size;
    extras_clear(&definition->extras);
    schema_release(definition->schema);
    memory_release(definition);
}

static void remove_at(struct storages *storages, uint32_t position) {
    const struct definition *definition = storages->schemas->in_order[position];
    uint64_t pieces = 1 + (uint64_t)definition->alias_count + definition->schema->field_count +
                      synonyms_count(&definition->extras.synonyms) +
                      skipped_count(&definition->extras.skipped);
    work_add(storages, pieces * COST_INSERT + storages->schemas->count / 2);
    note_change(storages, INDEX_REMOVED, definition->schema->name);
    outdate_followers(storages, definition);
    destroy_definition(storages->schemas, position);
}

void schemas_remove(struct storages *storages, const struct schema *schema) {
    const struct definition *definition = definition_of(storages, schema);
    uint32_t position = 0;
    while (storages->schemas->in_order[position] != definition)
        position++;
    remove_at(storages, position);
}

void schemas_remove_alias(struct storages *storages, struct bytes name) {
    struct alias *alias = table_get(storages->schemas->aliases, name);
    CHECK(alias != NULL);
    note_change(storages, ALIAS_REMOVED, name);
    destroy_alias(storages->schemas, alias);
}

void schemas_remove_all(struct storages *storages) {
    while (schemas_count(storages) > 0)
        remove_at(storages, schemas_count(storages) - 1);
}

/* --- the state part --------------------------------------------------------------------------- */

void schemas_save(const struct storages *storages, struct buffer *out) {
    for (uint32_t i = 0; i < schemas_count(storages); i++) {
        const struct definition *definition = storages->schemas->in_order[i];
        schema_print(definition->schema, out);
        word_list_put_head(out, definition->alias_count);
        for (struct alias *alias = definition->first_alias; alias != NULL; alias = alias->next)
            word_list_put(out, alias_name(alias));
        if (extras_are_empty(&definition->extras)) continue;
        struct buffer extras = {0};
        extras_save(&definition->extras, &extras);
        word_list_put_head(out, 1);
        word_list_put(out, buffer_bytes(&extras));
        buffer_clear(&extras);
    }
}

/* The next definition has more than one word. */
static bool load_extras(struct storages *storages, const struct schema *schema, struct bytes *rest,
                        struct buffer *words) {
    struct bytes after = *rest;
    if (!word_list_take(&after, words) || words_count(words) != 1) return true;
    *rest = after;
    bool is_valid =
        extras_load(schemas_extras(storages, schema), words_of(words)[0], storages->hash_seed);
    schemas_note_extras(storages, schema, 0);
    return is_valid && whole_size(storages->schemas) <= SCHEMAS_SIZE_MAX &&
           schemas_skipped_count(storages) <= SKIPPED_KEYS_MAX;
}

/* A group that is bootstrapped with a claim and from a dump has both a shard state and indexes. It
 * joins no cluster until they are dropped. */
static bool load_definition(struct storages *storages, struct bytes *rest, struct buffer *words) {
    if (!word_list_take(rest, words)) return false;
    struct buffer error = {0};
    const struct schema *schema = schema_parse(words_of(words), words_count(words), &error);
    bool is_valid =
        schema != NULL && add_definition(storages, schema) == NULL && word_list_take(rest, words);
    for (uint32_t i = 0; is_valid && i < words_count(words); i++)
        is_valid = schemas_add_alias(storages, words_of(words)[i], schema) == NULL;
    is_valid = is_valid && load_extras(storages, schema, rest, words);
    schema_release(schema);
    buffer_clear(&error);
    return is_valid;
}

bool schemas_load(struct storages *storages, struct bytes text) {
    /* The frames of the aliases and the extras are far smaller than the limit. */
    enum { TEXT_MAX = 2 * SCHEMAS_SIZE_MAX + SKIPPED_KEYS_MAX * SKIPPED_KEY_SAVED_SIZE };
    if (schemas_count(storages) > 0 || text.size > TEXT_MAX) return false;
    uint64_t rolling_digest = storages->rolling_digest;
    struct buffer words = {0};
    bool is_valid;
    do
        is_valid = load_definition(storages, &text, &words);
    while (is_valid && text.size > 0);
    if (!is_valid) schemas_remove_all(storages);
    buffer_clear(&words);
    storages->rolling_digest = rolling_digest;
    return is_valid;
}

bool schemas_fit_level(struct storages *storages, uint32_t level) {
    if (schemas_level(storages) <= level) return true;
    uint64_t rolling_digest = storages->rolling_digest;
    schemas_remove_all(storages);
    storages->rolling_digest = rolling_digest;
    return false;
}

uint64_t schemas_digest(const struct storages *storages, uint64_t digest) {
    for (uint32_t i = 0; i < schemas_count(storages); i++) {
        const struct definition *definition = storages->schemas->in_order[i];
        digest = hash_bytes(schema_printed(definition->schema), digest);
        digest = hash_chain(digest, definition->alias_count);
        for (struct alias *alias = definition->first_alias; alias != NULL; alias = alias->next)
            digest = hash_bytes(alias_name(alias), digest);
        if (extras_are_empty(&definition->extras)) continue;
        struct buffer extras = {0};
        extras_save(&definition->extras, &extras);
        digest = hash_bytes(buffer_bytes(&extras), digest);
        buffer_clear(&extras);
    }
    return digest;
}

void schemas_destroy(struct storages *storages) {
    struct schema_set *set = storages->schemas;
    if (set == NULL) return;
    while (set->count > 0)
        destroy_definition(set, set->count - 1);
    table_destroy(set->by_name);
    table_destroy(set->aliases);
    prefix_map_clear(&set->followers);
    memory_release(set);
    storages->schemas = NULL;
    storages->indexes_follow_writes = false;
}
