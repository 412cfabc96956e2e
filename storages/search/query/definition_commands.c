/* definition_commands.c: creates, alters, drops and lists indexes and their aliases.
 *
 * Redis replicates these commands in forms that succeed if the change has been made already, such
 * as FT._CREATEIFNX. Hamok accepts those forms and emits them as effects. */
#include "storages/search/query/definition_commands.h"

#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/search/query/cursors.h"
#include "storages/search/query/drop_documents.h"
#include "storages/search/query/skip_scan.h"

enum form { FORM_STRICT, FORM_IDEMPOTENT };

/* --- helpers ---------------------------------------------------------------------------------- */

static bool has_byte(struct bytes text, char byte) {
    return text.size > 0 && memchr(text.data, byte, text.size) != NULL;
}

void reply_name(struct reply *reply, struct bytes text) {
    if (has_byte(text, '\r') || has_byte(text, '\n') || has_byte(text, '\0')) {
        reply_bulk(reply, text);
        return;
    }
    REPLY_RAW(reply, "+");
    reply_raw(reply, text);
    REPLY_RAW(reply, "\r\n");
}

static bool is_word(struct bytes argument, const char *word) {
    return bytes_equal_ignoring_case(argument, bytes_of_text(word));
}

/* Replies with the error, if there is one. */
static bool succeeds(struct command_call *call, const char *error) {
    if (error != NULL) reply_error(call->reply, error);
    return error == NULL;
}

/* For a change that has been made already. */
static void reply_unchanged(struct command_call *call, enum form form, const char *error) {
    if (succeeds(call, form == FORM_STRICT ? error : NULL)) reply_ok(call->reply);
}

/* Defines run_NAME() and run_NAME_idempotently(). */
#define DEFINE_FORMS(name)                                                                         \
    static void run_##name(struct command_call *call) {                                            \
        name(call, FORM_STRICT);                                                                   \
    }                                                                                              \
    static void run_##name##_idempotently(struct command_call *call) {                             \
        name(call, FORM_IDEMPOTENT);                                                               \
    }

/* --- FT.CREATE and FT.ALTER ------------------------------------------------------------------- */

/* The arguments are parsed, printed and parsed again. Larger ones are refused without that. */
static uint64_t cost_of_definition(const struct bytes *args, uint32_t count) {
    enum { PER_DEFINITION = 400, PER_ARGUMENT = 100, PER_BYTE = 8 };
    uint64_t units = PER_DEFINITION, size = 0;
    for (uint32_t i = 0; i < count && size <= SCHEMA_ARGUMENTS_SIZE_MAX; i++) {
        size += 1 + args[i].size;
        units += PER_ARGUMENT + (size <= SCHEMA_ARGUMENTS_SIZE_MAX ? args[i].size * PER_BYTE : 0);
    }
    return units;
}

/* Takes the result of schema_parse() or schema_extend(), and clears `error`. */
static bool is_parsed(struct command_call *call, const struct schema *schema,
                      struct buffer *error) {
    if (schema == NULL) reply_error_format(call->reply, "%.*s", (int)error->size, error->data);
    buffer_clear(error);
    return schema != NULL;
}

/* The end of the fields that share an effect with the field `first`. Redis would take a field named
 * `weight` for an option of the one before it, so such a field begins a new command. */
static uint32_t end_of_effect(const struct schema *schema, uint32_t first) {
    uint32_t end = first + 1;
    while (end < schema->field_count && !schema_is_field_option(schema->fields[end].path))
        end++;
    return end;
}

/* Each effect of emit_fields() repeats the index's name. Call it before changing anything. */
static bool can_emit_fields(struct command_call *call, const struct schema *schema,
                            uint32_t first) {
    if (!effects_are_on(call->storages)) return true;
    uint64_t count = 0;
    for (; first < schema->field_count; first = end_of_effect(schema, first))
        count++;
    return effects_are_affordable(call, count, schema->name.size);
}

/* Emits the fields from `first` on; with the first field, the index too. */
static void emit_fields(struct command_call *call, const struct schema *schema, uint32_t first,
                        bool skips) {
    if (!effects_are_on(call->storages)) return;
    for (uint32_t end; first < schema->field_count; first = end) {
        end = end_of_effect(schema, first);
        uint32_t from = first == 0 ? 0 : schema->fields[first].first_argument;
        uint32_t to = end == schema->field_count ? schema->argument_count
                                                 : schema->fields[end].first_argument;
        struct bytes head[5] = {first == 0 ? BYTES("_FT._CREATEIFNX") : BYTES("_FT._ALTERIFNX")};
        uint32_t head_count = 1;
        if (first > 0) {
            head[head_count++] = schema->name;
            if (skips) head[head_count++] = BYTES("SKIPINITIALSCAN");
            head[head_count++] = BYTES("SCHEMA");
            head[head_count++] = BYTES("ADD");
        }
        struct effects *effects = effect_open(call, head_count + to - from);
        effect_add_all(effects, head, head_count);
        effect_add_all(effects, schema->arguments + from, to - from);
    }
}

static enum skip_verdict prepare_skip(struct command_call *call, bool is_wanted,
                                      const struct schema *schema,
                                      const struct skipped_keys *skipped) {
    if (!is_wanted || !command_has_level(call, LEVEL_OF_INDEX_STATE)) return SKIP_IMPOSSIBLE;
    return skip_prepare(call, schema, skipped);
}

static void add_index(struct command_call *call, const struct schema *schema) {
    enum skip_verdict skip =
        prepare_skip(call, schema->options & SCHEMA_SKIPINITIALSCAN, schema, NULL);
    if (skip == SKIP_REFUSED || !succeeds(call, schemas_add(call->storages, schema))) return;
    struct index_extras *extras = schemas_extras(call->storages, schema);
    if (schema->idle_seconds > 0) extras->used_ms = call->storages->now_ms;
    extras->knows_skipped = skip == SKIP_POSSIBLE;
    if (skip == SKIP_POSSIBLE) skip_keys(call, schema, (struct index_extent){0});
    allowance_charge(call, schema_logical_size(schema));
    emit_fields(call, schema, 0, skip == SKIP_POSSIBLE);
    reply_ok(call->reply);
}

static void create(struct command_call *call, enum form form) {
    if (schemas_find_index(call->storages, call->args[1]) != NULL) {
        reply_unchanged(call, form, REPLY_INDEX_EXISTS);
        return;
    }
    if (!succeeds(call, call->db == 0 ? NULL : "Cannot create index on db != 0") ||
        !work_try(call, cost_of_definition(call->args + 1, call->count - 1)))
        return;
    struct buffer error = {0};
    uint32_t level = call->is_imported ? LEVEL_NEWEST : call->storages->level;
    const struct schema *schema = schema_parse_at(level, call->args + 1, call->count - 1, &error);
    if (is_parsed(call, schema, &error) && can_emit_fields(call, schema, 0))
        add_index(call, schema);
    schema_release(schema);
}
DEFINE_FORMS(create)

/* The position of the first new field, or 0 after an error reply. */
static uint32_t find_added_fields(struct command_call *call) {
    uint32_t at = 2 + command_option(call, 2, "SKIPINITIALSCAN");
    const char *error = NULL;
    if (!command_option(call, at, "SCHEMA"))
        error = "ALTER must be followed by SCHEMA";
    else if (!command_option(call, at + 1, "ADD"))
        error = "Unknown action passed to ALTER SCHEMA";
    else if (at + 2 == call->count)
        error = "No fields provided";
    return succeeds(call, error) ? at + 2 : 0;
}

/* A Redis replica could not follow such a change. */
static const char *widening_error(const struct schema *old, const struct schema *schema) {
    if (old->options == schema->options) return NULL;
    return "Cannot add more fields. Declare index with MAXTEXTFIELDS to allow more than 32 TEXT "
           "fields";
}

/* The caller keeps a reference to `old`. */
static void replace_index(struct command_call *call, const struct schema *old,
                          const struct schema *schema) {
    struct index_extras *extras = schemas_extras(call->storages, old);
    enum skip_verdict skip =
        prepare_skip(call, command_option(call, 2, "SKIPINITIALSCAN"), old, &extras->skipped);
    if (skip == SKIP_REFUSED || !succeeds(call, schemas_replace(call->storages, schema))) return;
    if (skip == SKIP_POSSIBLE)
        skip_keys(call, schema, extras_whole_extent(extras, old));
    else
        skip_none(call, schema, extras_whole_extent(extras, schema));
    allowance_charge(call, schema_logical_size(schema) - schema_logical_size(old));
    emit_fields(call, schema, old->field_count, skip == SKIP_POSSIBLE);
    cursors_follow(cursors_of(call->storages), old, schema);
    reply_ok(call->reply);
}

static void alter(struct command_call *call, enum form form) {
    const struct schema *old = schemas_find(call->storages, call->args[1]);
    if (!succeeds(call, old == NULL ? REPLY_UNKNOWN_INDEX : NULL)) return;
    uint32_t at = find_added_fields(call), count = call->count - at;
    if (at == 0) return;
    const struct bytes *added = call->args + at;
    struct bytes first_name = added[count > 2 && is_word(added[1], "AS") ? 2 : 0];
    if (form == FORM_IDEMPOTENT && schema_find_field(old, first_name) != SCHEMA_NO_FIELD) {
        reply_ok(call->reply);
        return;
    }
    if (!work_try(call, cost_of_definition(old->arguments, old->argument_count) +
                            cost_of_definition(added, count)))
        return;
    struct buffer error = {0};
    (void)schema_retain(old);
    const struct schema *schema = schema_extend(old, added, count, &error);
    if (is_parsed(call, schema, &error) &&
        (command_is_replayed(call) || succeeds(call, widening_error(old, schema))) &&
        can_emit_fields(call, schema, old->field_count))
        replace_index(call, old, schema);
    schema_release(old);
    schema_release(schema);
}
DEFINE_FORMS(alter)

/* --- FT.DROPINDEX and FT.DROP ----------------------------------------------------------------- */

enum drop_mode {
    DROP_KEEPS_KEYS,
    DROP_DELETES_KEYS,
    DROP_AS_EXPIRED, /* a temporary index takes its keys with it, if it knows them */
    DROP_IS_INVALID,
};

/* Older versions of redis-py send an empty argument in place of no option. `schema` may be NULL. */
static enum drop_mode drop_mode_of(const struct schema *schema, const struct bytes *args,
                                   uint32_t count, enum drop_mode usual) {
    if (count > 3) return DROP_IS_INVALID;
    if (count < 3 || args[2].size == 0)
        return usual == DROP_KEEPS_KEYS && schema != NULL && schema->idle_seconds > 0
                   ? DROP_AS_EXPIRED
                   : usual;
    if (is_word(args[2], "_FORCEKEEPDOCS")) return DROP_KEEPS_KEYS;
    if (usual == DROP_KEEPS_KEYS)
        return is_word(args[2], "DD") ? DROP_DELETES_KEYS : DROP_IS_INVALID;
    return is_word(args[2], "KEEPDOCS") ? DROP_KEEPS_KEYS : DROP_IS_INVALID;
}

bool definition_may_delete_keys(const struct command_call *call, const struct schema *schema) {
    return (schema->options & SCHEMA_SKIPINITIALSCAN) == 0 || command_is_replayed(call) ||
           schemas_extras(call->storages, schema)->knows_skipped ||
           !command_has_level(call, LEVEL_OF_INDEX_STATE);
}

bool definition_drop(struct command_call *call, const struct schema *schema, bool deletes_keys) {
    if (deletes_keys && !drop_documents(call, schema)) return false;
    EFFECT(call, BYTES("_FT._DROPINDEXIFX"), schema->name, BYTES("_FORCEKEEPDOCS"));
    schemas_remove(call->storages, schema);
    return true;
}

static void drop_with(struct command_call *call, enum form form, enum drop_mode usual) {
    const struct schema *schema = schemas_find(call->storages, call->args[1]);
    if (schema == NULL) {
        reply_unchanged(call, form, REPLY_UNKNOWN_INDEX);
        return;
    }
    enum drop_mode mode = drop_mode_of(schema, call->args, call->count, usual);
    if (!succeeds(call, mode == DROP_IS_INVALID ? "Unknown argument" : NULL)) return;
    bool deletes_keys = mode != DROP_KEEPS_KEYS && definition_may_delete_keys(call, schema);
    if (mode == DROP_DELETES_KEYS && !deletes_keys)
        reply_error(
            call->reply,
            "ERR this index has SKIPINITIALSCAN and comes from a dump, another server or an older "
            "version, so it is unknown which keys it skipped: use FT.DROPINDEX without DD, and "
            "delete the keys by name");
    else if (definition_drop(call, schema, deletes_keys))
        reply_ok(call->reply);
}

static void drop_index(struct command_call *call, enum form form) {
    drop_with(call, form, DROP_KEEPS_KEYS);
}
DEFINE_FORMS(drop_index)

static void drop(struct command_call *call, enum form form) {
    drop_with(call, form, DROP_DELETES_KEYS);
}
DEFINE_FORMS(drop)

/* DD has had no effect since indexes follow their keys. */
static void run_delete_document(struct command_call *call) {
    const struct schema *schema = schemas_find(call->storages, call->args[1]);
    if (schema == NULL)
        reply_error(call->reply, REPLY_UNKNOWN_INDEX);
    else if (call->count > 4 || (call->count == 4 && !is_word(call->args[3], "DD")))
        reply_error(call->reply, "Unknown argument");
    else
        drop_document(call, schema, call->args[2]);
}

/* --- aliases ---------------------------------------------------------------------------------- */

/* The index that args[1] may become an alias of, or NULL after an error reply. */
static const struct schema *find_target(struct command_call *call) {
    const struct schema *schema = schemas_find_index(call->storages, call->args[2]);
    const char *error = NULL;
    if (schema == NULL)
        error = REPLY_UNKNOWN_INDEX;
    else if (!command_is_replayed(call) &&
             schemas_find_index(call->storages, call->args[1]) != NULL)
        error = "Alias conflicts with an existing index name";
    return succeeds(call, error) ? schema : NULL;
}

static void store_alias(struct command_call *call, const struct schema *schema,
                        struct bytes effect_name) {
    enum { ALIAS_BYTES = 64 };
    struct bytes alias = call->args[1];
    if (!succeeds(call, schemas_add_alias(call->storages, alias, schema))) return;
    work_add(call->storages, COST_INSERT + cost_of_new_bytes(alias.size));
    allowance_charge(call, ALIAS_BYTES + alias.size);
    EFFECT(call, effect_name, alias, schema->name);
    reply_ok(call->reply);
}

static void add_alias(struct command_call *call, enum form form) {
    const struct schema *schema = find_target(call);
    if (schema == NULL) return;
    if (schemas_find_alias(call->storages, call->args[1]) != NULL)
        reply_unchanged(call, form, REPLY_ALIAS_EXISTS);
    else
        store_alias(call, schema, BYTES("_FT._ALIASADDIFNX"));
}
DEFINE_FORMS(add_alias)

/* Removing the alias makes room for it, so it cannot be lost to a limit. */
static void run_update_alias(struct command_call *call) {
    const struct schema *schema = find_target(call);
    if (schema == NULL) return;
    if (schemas_find_alias(call->storages, call->args[1]) != NULL)
        schemas_remove_alias(call->storages, call->args[1]);
    store_alias(call, schema, BYTES("_FT.ALIASUPDATE"));
}

static void delete_alias(struct command_call *call, enum form form) {
    if (schemas_find_alias(call->storages, call->args[1]) == NULL) {
        reply_unchanged(call, form, "Alias does not exist");
        return;
    }
    schemas_remove_alias(call->storages, call->args[1]);
    EFFECT(call, BYTES("_FT._ALIASDELIFX"), call->args[1]);
    reply_ok(call->reply);
}
DEFINE_FORMS(delete_alias)

static void run_list(struct command_call *call) {
    reply_set(call->reply, schemas_count(call->storages));
    for (uint32_t i = 0; i < schemas_count(call->storages); i++)
        reply_name(call->reply, schemas_at(call->storages, i)->name);
}

/* --- the keys that a command reaches ---------------------------------------------------------- */

/* A script's redis.acl_check_cmd() may leave arguments out. */

static void add_prefixes(const struct schema *schema, struct buffer *prefixes) {
    if (schema != NULL)
        buffer_append(prefixes, schema->prefixes, schema->prefix_count * sizeof(struct bytes));
}

bool prefixes_of_named_index(const struct storages *storages, const struct bytes *args,
                             uint32_t count, struct buffer *prefixes) {
    if (count > 1) add_prefixes(schemas_find(storages, args[1]), prefixes);
    return false;
}

/* A command that changes or hides an alias also needs the keys that the alias leads to now. */
static bool prefixes_of_alias(const struct storages *storages, const struct bytes *args,
                              uint32_t count, struct buffer *prefixes) {
    if (count > 1) add_prefixes(schemas_find_alias(storages, args[1]), prefixes);
    return false;
}

static bool prefixes_of_new_alias(const struct storages *storages, const struct bytes *args,
                                  uint32_t count, struct buffer *prefixes) {
    if (count > 2) add_prefixes(schemas_find_index(storages, args[2]), prefixes);
    return prefixes_of_alias(storages, args, count, prefixes);
}

/* A temporary index deletes its keys when it expires. */
static bool prefixes_of_new_index(const struct storages *storages, const struct bytes *args,
                                  uint32_t count, struct buffer *prefixes) {
    bool is_temporary = schema_peek_prefixes(storages->level, args + 1, count - 1, prefixes);
    (void)prefixes_of_alias(storages, args, count, prefixes);
    return is_temporary;
}

static bool prefixes_of_dropped(const struct storages *storages, const struct bytes *args,
                                uint32_t count, enum drop_mode usual, struct buffer *prefixes) {
    const struct schema *schema = count > 1 ? schemas_find(storages, args[1]) : NULL;
    add_prefixes(schema, prefixes);
    enum drop_mode mode = drop_mode_of(schema, args, count, usual);
    return mode == DROP_DELETES_KEYS || mode == DROP_AS_EXPIRED;
}

static bool prefixes_of_drop_index(const struct storages *storages, const struct bytes *args,
                                   uint32_t count, struct buffer *prefixes) {
    return prefixes_of_dropped(storages, args, count, DROP_KEEPS_KEYS, prefixes);
}

static bool prefixes_of_drop(const struct storages *storages, const struct bytes *args,
                             uint32_t count, struct buffer *prefixes) {
    return prefixes_of_dropped(storages, args, count, DROP_DELETES_KEYS, prefixes);
}

static bool prefixes_of_delete(const struct storages *storages, const struct bytes *args,
                               uint32_t count, struct buffer *prefixes) {
    (void)prefixes_of_named_index(storages, args, count, prefixes);
    return true;
}

/* --- rows ------------------------------------------------------------------------------------- */

#define CHANGES(more_flags, more_categories)                                                       \
    .scope = SCOPE_REFUSED, .place = COMMAND_LOG, .effect = EFFECT_OWN,                            \
    .flags = COMMAND_WRITE | (more_flags), .categories = "= search" more_categories

/* Each macro is what a command and its replicated forms have in common. */
#define CREATE(id, name, run, flags)                                                               \
    SEARCH_ROW(id, name, run, -5), CHANGES(COMMAND_DENYOOM | (flags), ""),                         \
        .waits = true, .key_prefixes = prefixes_of_new_index, .since = "1.0.0",                    \
        .complexity = "O(N) for N arguments. Each node then indexes the keys in the background",   \
        .arguments = "s:index o:data-type=ON?(t:hash=HASH t:json=JSON) "                           \
                     "b:prefixes=PREFIX?(i:count s:prefix*) s:filter=FILTER? "                     \
                     "s:language=LANGUAGE? s:language-field=LANGUAGE_FIELD? d:score=SCORE? "       \
                     "s:score-field=SCORE_FIELD? s:payload-field=PAYLOAD_FIELD? "                  \
                     "i:seconds=TEMPORARY? t:skipinitialscan=SKIPINITIALSCAN? "                    \
                     "b:stopwords=STOPWORDS?(i:count s:stopword?*) "                               \
                     "t:schema=SCHEMA " FIELDS
#define FIELDS                                                                                     \
    "b:field*(s:identifier s:attribute=AS? o:type(t:text=TEXT t:tag=TAG t:numeric=NUMERIC "        \
    "t:geo=GEO t:vector=VECTOR) s:option?*)"
#define ALTER(id, name, run, flags)                                                                \
    SEARCH_ROW(id, name, run, -5), CHANGES(COMMAND_DENYOOM | (flags), ""),                         \
        .waits = true, .key_prefixes = prefixes_of_named_index, .since = "1.0.0",                  \
        .complexity = "O(N) for N fields. Each node then indexes the keys in the background",      \
        .arguments =                                                                               \
            "s:index t:skipinitialscan=SKIPINITIALSCAN? t:schema=SCHEMA t:add=ADD " FIELDS
#define DROP_COMPLEXITY "O(1), or O(N) for the N keys of database 0 if it deletes the documents"
#define DROPINDEX(id, name, run, flags)                                                            \
    SEARCH_ROW(id, name, run, -2),                                                                 \
        CHANGES(COMMAND_NEVER_GROWS | (flags), " write slow dangerous"),                           \
        .key_prefixes = prefixes_of_drop_index, .since = "2.0.0", .complexity = DROP_COMPLEXITY,   \
        .arguments = "s:index t:dd=DD?"
#define DROP(id, name, run, flags)                                                                 \
    SEARCH_ROW(id, name, run, -2),                                                                 \
        CHANGES(COMMAND_NEVER_GROWS | (flags), " write slow dangerous"),                           \
        .key_prefixes = prefixes_of_drop, .since = "1.0.0", .complexity = DROP_COMPLEXITY,         \
        .arguments = "s:index t:keepdocs=KEEPDOCS?"
#define SET_ALIAS(id, name, run, flags)                                                            \
    SEARCH_ROW(id, name, run, 3), CHANGES(COMMAND_DENYOOM | (flags), ""),                          \
        .waits = true, .key_prefixes = prefixes_of_new_alias, .since = "1.0.0",                    \
        .complexity = "O(1)", .arguments = "s:alias s:index"
#define ALIASDEL(id, name, run, flags)                                                             \
    SEARCH_ROW(id, name, run, 2), CHANGES(COMMAND_NEVER_GROWS | (flags), ""),                      \
        .key_prefixes = prefixes_of_alias, .since = "1.0.0", .complexity = "O(1)",                 \
        .arguments = "s:alias"
#define REPLICATED(row, id, name, run, original)                                                   \
    {                                                                                              \
        row(id, name, run, COMMAND_INTERNAL),                                                      \
            .summary = "The form in which Redis replicates " original                              \
    }

/* clang-format off */
static const struct command commands[] = {
    {CREATE(1100, "ft.create", run_create, 0), .summary = "Create a search index"},
    {ALTER(1101, "ft.alter", run_alter, 0), .summary = "Add fields to a search index"},
    {DROPINDEX(1102, "ft.dropindex", run_drop_index, 0),
     .summary = "Delete a search index, and with DD its documents"},
    {DROP(1103, "ft.drop", run_drop, 0), .deprecated_since = "2.0.0",
     .replaced_by = "`FT.DROPINDEX`",
     .summary = "Delete a search index, and without KEEPDOCS its documents"},
    {SET_ALIAS(1104, "ft.aliasadd", run_add_alias, 0), .summary = "Add an alias to a search index"},
    {SET_ALIAS(1105, "ft.aliasupdate", run_update_alias, 0),
     .summary = "Add an alias to a search index, or move it there"},
    {ALIASDEL(1106, "ft.aliasdel", run_delete_alias, 0),
     .summary = "Delete an alias of a search index"},
    {SEARCH_ROW(1107, "ft._list", run_list, 1), .scope = SCOPE_ALL_SHARDS, .place = COMMAND_READ,
     .flags = COMMAND_READONLY, .categories = "= admin slow search", .since = "2.0.0",
     .complexity = "O(N) for N indexes", .summary = "List the search indexes"},
    {SEARCH_ROW(1127, "ft.del", run_delete_document, -3),
     CHANGES(COMMAND_NEVER_GROWS, " write"), .key_prefixes = prefixes_of_delete, .since = "1.0.0",
     .deprecated_since = "2.0.0", .replaced_by = "`DEL`", .arguments = "s:index s:key t:dd=DD?",
     .complexity = "O(N) for the N indexed values of the key",
     .summary = "Delete a key if it is in an index"},
    REPLICATED(CREATE, 1110, "ft._createifnx", run_create_idempotently, "FT.CREATE"),
    REPLICATED(CREATE, 1111, "_ft._createifnx", run_create_idempotently, "FT.CREATE"),
    REPLICATED(ALTER, 1112, "ft._alterifnx", run_alter_idempotently, "FT.ALTER"),
    REPLICATED(ALTER, 1113, "_ft._alterifnx", run_alter_idempotently, "FT.ALTER"),
    REPLICATED(DROPINDEX, 1114, "ft._dropindexifx", run_drop_index_idempotently, "FT.DROPINDEX"),
    REPLICATED(DROPINDEX, 1115, "_ft._dropindexifx", run_drop_index_idempotently, "FT.DROPINDEX"),
    REPLICATED(DROP, 1116, "ft._dropifx", run_drop_idempotently, "FT.DROP"),
    REPLICATED(DROP, 1117, "_ft._dropifx", run_drop_idempotently, "FT.DROP"),
    REPLICATED(SET_ALIAS, 1118, "ft._aliasaddifnx", run_add_alias_idempotently, "FT.ALIASADD"),
    REPLICATED(SET_ALIAS, 1119, "_ft._aliasaddifnx", run_add_alias_idempotently, "FT.ALIASADD"),
    REPLICATED(ALIASDEL, 1120, "ft._aliasdelifx", run_delete_alias_idempotently, "FT.ALIASDEL"),
    REPLICATED(ALIASDEL, 1121, "_ft._aliasdelifx", run_delete_alias_idempotently, "FT.ALIASDEL"),
    REPLICATED(SET_ALIAS, 1122, "_ft.aliasupdate", run_update_alias, "FT.ALIASUPDATE"),
};
/* clang-format on */

const struct command_family definition_family = {commands, COUNT_OF(commands)};
