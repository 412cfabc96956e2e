/* rdb_map.c: maps in RDB files: pair by pair from tables, else as a packed list. */
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/listpack.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_long_packed.h"
#include "storages/core/rdb/rdb_validate.h"
#include "storages/core/structures/field_names.h"
#include "storages/map/rdb_map_deadlines.h"

/* --- writing ---------------------------------------------------------------------------------- */

/* rdb_walk.at behind the last pair. */
#define BEHIND_PAIRS UINT64_MAX

static enum rdb_type form_of(const void *map) {
    if (map_has_deadlines(map)) return RDB_HASH_DEADLINES;
    return map_is_packed(map) ? RDB_HASH_LISTPACK : RDB_HASH;
}

static unsigned file_version(const struct storages *storages) {
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        if (storages_db_expiring_hashes(storages, (uint8_t)db) > 0) return RDB_VERSION_FIELD_EXPIRY;
    return RDB_VERSION;
}

static void put_pair(struct rdb_output *output, const struct map_pair *pair) {
    rdb_put_element(output, pair->field);
    rdb_put_element(output, pair->value);
}

/* Redis's packed type for these needs the fields sorted by deadline, which would lose our order. */
static bool write_packed_with_deadlines(struct rdb_output *output, const struct map *map,
                                        struct rdb_walk *walk) {
    struct map_walk pairs = {.map = map, .next = walk->index, .place = (uint32_t)walk->at};
    if (walk->index == 0) {
        walk->map = rdb_put_map_head(output, map);
        pairs = map_walk(map);
    }
    struct map_pair pair;
    if (!map_walk_next(&pairs, &pair)) {
        rdb_put_map_extra(output, map);
        return true;
    }
    rdb_put_field_deadline(output, walk->map, map_walk_deadline(&pairs));
    put_pair(output, &pair);
    walk->index = pairs.next;
    walk->at = pairs.place;
    return false;
}

/* As if it shared no names. */
static uint32_t size_if_packed(const void *map) {
    if (!map_is_packed(map)) return 0;
    return packed_size(map_packed(map)) + packed_size(map_names(map)->list) - PACKED_SIZE_EMPTY;
}

static bool write_packed(struct rdb_output *output, const struct map *map, struct rdb_walk *walk) {
    const struct field_names *names = map_names(map);
    if (map_has_deadlines(map)) return write_packed_with_deadlines(output, map, walk);
    if (size_if_packed(map) > RDB_LONG)
        return rdb_put_long_packed(output, names->list, map_packed(map), walk);
    if (names->count == 0) return rdb_put_packed(output, map_packed(map), &walk->at);
    rdb_put_zipped(output, names->list, map_packed(map));
    return true;
}

static bool write(struct rdb_output *output, const void *map, struct rdb_walk *walk) {
    if (map_is_packed(map)) return write_packed(output, map, walk);
    if (walk->at == BEHIND_PAIRS) {
        rdb_put_map_extra(output, map);
        return true;
    }
    struct map_pair pair;
    uint32_t position = (uint32_t)walk->at - 1;
    if (walk->at == 0 && map_has_deadlines(map)) {
        walk->map = rdb_put_map_head(output, map);
    } else if (walk->at == 0) {
        rdb_put_length(output, map_size(map));
        rdb_mix(output, map_size(map));
    } else if (map_at(map, position, &pair)) {
        if (walk->map.traits != 0)
            rdb_put_field_deadline(output, walk->map, map_deadline_at(map, position));
        put_pair(output, &pair);
    }
    walk->at = walk->at == map_span(map) ? BEHIND_PAIRS : walk->at + 1;
    return false;
}

/* --- pair by pair ----------------------------------------------------------------------------- */

static struct map_limits limits_of(const struct rdb_loader *loader) {
    const struct storages_settings *settings = storages_settings(loader->storages);
    return (struct map_limits){settings->hash_max_listpack_entries,
                               settings->hash_max_listpack_value};
}

/* A snapshot tells the encoding of a map with deadlines only behind its pairs. */
static void *create(const struct rdb_loader *loader, uint64_t count) {
    bool is_table = (loader->literal && loader->form->type == RDB_HASH) ||
                    (int64_t)count > limits_of(loader).packed_pairs_max;
    return is_table ? map_create_table(storages_hash_seed(loader->storages))
                    : map_create(storages_names(loader->storages));
}

/* The uses of rdb_loader.left. */
enum { PAIRS_LEFT, EARLIEST_MS, STORED_DEADLINE };

static const char *const has_deadlines = "its fields have expiry times";

static rdb_step read_field, read_value;

/* Redis's types have it before each field: 0 for none, else counted from the earliest one. */
static enum rdb_progress read_deadline(struct rdb_loader *loader) {
    if (loader->left[PAIRS_LEFT] == 0) return RDB_DONE;
    enum rdb_progress progress = rdb_read_length(loader->input, &loader->left[STORED_DEADLINE]);
    if (progress != RDB_GO_ON) return progress;
    if (loader->left[STORED_DEADLINE] != 0 && loader->source.level < LEVEL_OF_REDIS_8)
        return rdb_not_supported(loader->input, has_deadlines);
    loader->step = read_field;
    return RDB_GO_ON;
}

static void take_deadline(struct rdb_loader *loader, uint32_t position) {
    uint64_t wall_ms = loader->left[STORED_DEADLINE];
    if (wall_ms == 0) return;
    if (loader->form->type == RDB_HASH_DEADLINES) wall_ms += loader->left[EARLIEST_MS] - 1;
    rdb_load_field_deadline(loader, position, (int64_t)wall_ms);
}

/* Valkey's type has it behind each value: -1 for none. */
static enum rdb_progress read_valkey_deadline(struct rdb_loader *loader) {
    uint64_t wall_ms;
    enum rdb_progress progress = rdb_read_fixed(loader->input, 8, &wall_ms);
    if (progress != RDB_GO_ON) return progress;
    if (wall_ms != UINT64_MAX)
        rdb_load_field_deadline(loader, map_size(loader->value) - 1, (int64_t)wall_ms);
    loader->step = read_field;
    return RDB_GO_ON;
}

static enum rdb_progress read_field(struct rdb_loader *loader) {
    struct bytes field;
    if (loader->left[PAIRS_LEFT] == 0) return RDB_DONE;
    enum rdb_progress progress = rdb_read_element_with(loader, MAP_ENTRY_OVERHEAD, &field);
    if (progress != RDB_GO_ON) return progress;
    rdb_keep_string(loader->input, field, &loader->name);
    loader->step = read_value;
    return RDB_GO_ON;
}

/* False if the field is not new. A long field or value becomes the entry, unless it is packed. */
static bool add_pair(struct rdb_loader *loader, struct bytes value) {
    struct map_limits limits = limits_of(loader);
    struct bytes field = buffer_bytes(&loader->name);
    struct buffer *longer = field.size > value.size ? &loader->name : loader->input->owner;
    if (longer == NULL || LIKELY(longer->size <= RDB_LONG) ||
        (map_is_packed(loader->value) && (int64_t)longer->size <= limits.packed_size_max))
        return map_set(loader->value, field, value, &limits);
    rdb_set_map_encoding(loader, false);
    return map_adopt(loader->value, field, value, rdb_take_long(longer));
}

static enum rdb_progress fill_pair(struct rdb_loader *loader, struct bytes text) {
    struct packed_filler *filler = &loader->filler;
    struct packed_value field = packed_value_of(buffer_bytes(&loader->name));
    struct packed_value value = packed_value_of(text);
    if (!packed_fill(filler, &field) || !packed_fill(filler, &value))
        return rdb_long_packed_is_corrupt(loader);
    take_deadline(loader, filler->count / 2 - 1);
    loader->step = read_deadline;
    if (--loader->left[PAIRS_LEFT] > 0) return RDB_GO_ON;
    bool is_full = packed_fill_end(filler);
    filler->packed = NULL;
    return is_full ? RDB_DONE : rdb_long_packed_is_corrupt(loader);
}

/* In place of rdb_read_count(), for a large packed map with deadlines. */
static enum rdb_progress begin_filling(struct rdb_loader *loader) {
    enum { PAIR_BYTES_MIN = 4 };
    enum rdb_progress progress = rdb_read_length(loader->input, &loader->left[PAIRS_LEFT]);
    if (progress != RDB_GO_ON) return progress;
    uint64_t count = loader->left[PAIRS_LEFT];
    if (count == 0 || count > loader->packed_size / PAIR_BYTES_MIN)
        return rdb_long_packed_is_corrupt(loader);
    loader->filler = packed_fill_begin(loader->packed_size, 2 * (uint32_t)count);
    loader->value = map_of_packed(loader->filler.packed, storages_names(loader->storages));
    loader->step = read_deadline;
    return RDB_GO_ON;
}

static enum rdb_progress read_value(struct rdb_loader *loader) {
    struct bytes value;
    enum rdb_progress progress =
        rdb_read_element_with(loader, MAP_ENTRY_OVERHEAD + loader->name.size, &value);
    if (progress != RDB_GO_ON) return progress;
    if (loader->filler.packed != NULL) return fill_pair(loader, value);
    if (!add_pair(loader, value)) return rdb_malformed(loader->input, "duplicate field");
    if (loader->form->element == read_deadline) take_deadline(loader, map_size(loader->value) - 1);
    loader->left[PAIRS_LEFT]--;
    loader->step = loader->form->is_valkey ? read_valkey_deadline : loader->form->element;
    return RDB_GO_ON;
}

/* --- from packed lists ------------------------------------------------------------------------ */

static struct map *build_packed_map(const struct rdb_list_info *survey, struct rdb_seen *seen,
                                    struct field_names_pool *names) {
    struct map *map = map_create(names);
    struct rdb_packed walk = survey->list;
    struct packed_value field, value;
    const char *complaint;
    while (rdb_packed_next(&walk, &field, &complaint)) {
        bool is_new = rdb_seen_add(seen, &walk, &field);
        bool has_value = rdb_packed_next(&walk, &value, &complaint);
        CHECK(has_value);
        if (is_new) {
            map_append(map, &field, &value);
            continue;
        }
        map_destroy(map);
        return NULL;
    }
    return map;
}

static struct map *build_table_map(const struct rdb_list_info *survey, uint64_t hash_seed) {
    struct map *map = map_create_table(hash_seed);
    struct rdb_packed walk = survey->list;
    struct packed_value field, value;
    const char *complaint;
    while (rdb_packed_next(&walk, &field, &complaint)) {
        bool has_value = rdb_packed_next(&walk, &value, &complaint);
        CHECK(has_value);
        char field_scratch[NUMBER_TEXT_MAX], value_scratch[NUMBER_TEXT_MAX];
        if (map_set(map, packed_value_bytes(&field, field_scratch),
                    packed_value_bytes(&value, value_scratch), NULL))
            continue;
        map_destroy(map);
        return NULL;
    }
    return map;
}

static struct map *build_map(struct rdb_loader *loader, enum rdb_packed_kind kind,
                             struct bytes bytes, const char **complaint) {
    struct rdb_list_info survey;
    *complaint = rdb_validate_list(&survey, kind, bytes);
    if (*complaint == NULL && survey.count % 2 != 0) *complaint = "a field has no value";
    if (*complaint != NULL) return NULL;

    struct map_limits limits = limits_of(loader);
    bool packed = loader->literal || (survey.count / 2 <= limits.packed_pairs_max &&
                                      (int64_t)survey.longest[0] <= limits.packed_size_max &&
                                      (int64_t)survey.longest[1] <= limits.packed_size_max);
    struct map *map;
    if (packed && rdb_list_fits_packed(&survey)) {
        struct rdb_seen seen = rdb_seen_begin(loader, survey.count / 2);
        map = build_packed_map(&survey, &seen, storages_names(loader->storages));
    } else {
        map = build_table_map(&survey, storages_hash_seed(loader->storages));
    }
    if (map == NULL) *complaint = rdb_comes_twice;
    return map;
}

/* Splits a listpack of fields, values and deadlines into one of the pairs, and 8 bytes for each
 * deadline. NULL, or what is wrong. */
static const char *split_deadlines(const struct rdb_loader *loader, struct bytes bytes,
                                   struct buffer *pairs, struct buffer *deadlines) {
    struct rdb_packed walk;
    struct packed_value value;
    const char *complaint = rdb_packed_open(&walk, RDB_KIND_LISTPACK, bytes);
    if (complaint != NULL) return complaint;
    buffer_reserve(pairs, LISTPACK_HEADER_SIZE);
    pairs->size = LISTPACK_HEADER_SIZE;
    while (rdb_packed_next(&walk, &value, &complaint)) {
        if (walk.count % 3 != 0) {
            listpack_append(pairs, &value);
            continue;
        }
        if (value.kind != PACKED_INTEGER || value.integer < 0)
            return "the expiry of a field is invalid";
        if (value.integer != 0 && loader->source.level < LEVEL_OF_REDIS_8) return has_deadlines;
        buffer_append_u64(deadlines, (uint64_t)value.integer);
    }
    if (complaint != NULL) return complaint;
    if (walk.count % 3 != 0) return "a field has no expiry";
    listpack_write_header(pairs->data, pairs->size - LISTPACK_HEADER_SIZE, walk.count / 3 * 2);
    buffer_append_byte(pairs, (char)LISTPACK_END);
    return NULL;
}

static enum rdb_progress read_long_packed(struct rdb_loader *loader) {
    struct packed *list;
    enum rdb_progress progress = rdb_read_long_packed(loader, false, &list);
    if (progress == RDB_DONE) loader->value = map_of_packed(list, storages_names(loader->storages));
    return progress;
}

static enum rdb_progress read_packed(struct rdb_loader *loader) {
    if (loader->packed_size != 0) return read_long_packed(loader);
    struct bytes bytes;
    enum rdb_progress progress = rdb_read_string(loader->input, &bytes);
    if (progress != RDB_GO_ON) return progress;
    const char *complaint;
    loader->value = build_map(loader, loader->form->packed, bytes, &complaint);
    return loader->value == NULL ? rdb_malformed(loader->input, complaint) : RDB_DONE;
}

/* From the end, because a field that has expired is deleted. */
static void take_listed_deadlines(struct rdb_loader *loader, const struct buffer *deadlines) {
    for (uint32_t position = map_size(loader->value); position-- > 0;) {
        CHECK(deadlines->data != NULL); /* Every field came with one. */
        int64_t wall_ms = (int64_t)load_u64(deadlines->data + position * sizeof(uint64_t));
        if (wall_ms != 0) rdb_load_field_deadline(loader, position, wall_ms);
    }
}

static enum rdb_progress read_packed_with_deadlines(struct rdb_loader *loader) {
    struct bytes bytes;
    enum rdb_progress progress = rdb_read_string(loader->input, &bytes);
    if (progress != RDB_GO_ON) return progress;
    struct buffer pairs = {0}, deadlines = {0};
    const char *complaint = split_deadlines(loader, bytes, &pairs, &deadlines);
    if (complaint == NULL)
        loader->value = build_map(loader, RDB_KIND_LISTPACK, buffer_bytes(&pairs), &complaint);
    if (complaint == NULL) take_listed_deadlines(loader, &deadlines);
    buffer_clear(&pairs);
    buffer_clear(&deadlines);
    return complaint != NULL ? rdb_malformed(loader->input, complaint) : RDB_DONE;
}

/* Two forms of 7.4 begin with the first deadline of all fields. */
static enum rdb_progress read_first_deadline(struct rdb_loader *loader) {
    enum rdb_progress progress = rdb_read_fixed(loader->input, 8, &loader->left[EARLIEST_MS]);
    if (progress != RDB_GO_ON) return progress;
    loader->step = loader->form->element == NULL ? read_packed_with_deadlines : rdb_read_count;
    if (loader->packed_size != 0) loader->step = begin_filling;
    return RDB_GO_ON;
}

/* --- the row ---------------------------------------------------------------------------------- */

static const struct rdb_form forms[] = {
    {RDB_HASH, .is_ours = true, .element = read_field},
    {RDB_HASH_LISTPACK, .is_ours = true, .begin = read_packed, .packed = RDB_KIND_LISTPACK},
    {RDB_HASH_ZIPLIST, .begin = read_packed, .packed = RDB_KIND_ZIPLIST},
    {RDB_HASH_ZIPMAP, .begin = read_packed, .packed = RDB_KIND_ZIPMAP},
    {RDB_HASH_DEADLINES_OLD, .element = read_deadline},
    {RDB_HASH_LISTPACK_DEADLINES_OLD, .begin = read_packed_with_deadlines},
    {RDB_HASH_DEADLINES, .is_ours = true, .begin = read_first_deadline, .element = read_deadline},
    {RDB_HASH_LISTPACK_DEADLINES, .begin = read_first_deadline},
    {RDB_VALKEY_HASH_DEADLINES, .is_valkey = true, .level = LEVEL_OF_REDIS_8,
     .element = read_field},
};

static bool is_empty(const void *map) {
    return map_size(map) == 0;
}

const struct rdb_codec map_codec = {
    .type = ITEM_MAP,
    .form_of = form_of,
    .write = write,
    .packed_size = size_if_packed,
    .behind_blocks = BEHIND_PAIRS,
    .file_version = file_version,
    .read_extra = rdb_read_map_extra,
    .downgrade = rdb_downgrade_map,
    .unpacks_to_table = true,
    .forms = forms,
    .form_count = COUNT_OF(forms),
    .create = create,
    .is_empty = is_empty,
};
