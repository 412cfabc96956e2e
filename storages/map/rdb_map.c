/* rdb_map.c: maps in RDB files: pair by pair from tables, else as a packed list. */
#include "storages/keyspace/storages.h"
#include "storages/map/map.h"
#include "storages/rdb/listpack.h"
#include "storages/rdb/rdb_format.h"
#include "storages/rdb/rdb_validate.h"
#include "storages/structures/field_names.h"

/* --- writing ---------------------------------------------------------------------------------- */

static enum rdb_type form_of(const void *map) {
    return map_is_packed(map) ? RDB_HASH_LISTPACK : RDB_HASH;
}

static bool write(struct rdb_output *output, const void *map, struct rdb_walk *walk) {
    if (map_is_packed(map)) {
        const struct field_names *names = map_names(map);
        if (names->count == 0) return rdb_put_packed(output, map_packed(map), &walk->at);
        rdb_put_zipped(output, names->list, map_packed(map));
        return true;
    }
    struct map_pair pair;
    if (walk->at == 0) {
        rdb_put_length(output, map_size(map));
        rdb_mix(output, map_size(map));
    } else if (map_at(map, (uint32_t)walk->at - 1, &pair)) {
        rdb_put_element(output, pair.field);
        rdb_put_element(output, pair.value);
    }
    return walk->at++ == map_span(map);
}

/* --- pair by pair ----------------------------------------------------------------------------- */

static struct map_limits limits_of(const struct rdb_loader *loader) {
    const struct storages_settings *settings = storages_settings(loader->storages);
    return (struct map_limits){settings->hash_max_listpack_entries,
                               settings->hash_max_listpack_value};
}

static void *create(const struct rdb_loader *loader, uint64_t count) {
    bool is_table = loader->literal || (int64_t)count > limits_of(loader).packed_pairs_max;
    return is_table ? map_create_table(storages_hash_seed(loader->storages))
                    : map_create(storages_names(loader->storages));
}

static rdb_step read_field, read_value;

/* In a map of Redis 7.4, before each field. */
static enum rdb_progress read_deadline(struct rdb_loader *loader) {
    uint64_t deadline;
    if (loader->left[0] == 0) return RDB_DONE;
    enum rdb_progress progress = rdb_read_length(loader->input, &deadline);
    if (progress != RDB_GO_ON) return progress;
    if (deadline != 0) return rdb_not_supported(loader->input, "its fields have deadlines");
    loader->step = read_field;
    return RDB_GO_ON;
}

static enum rdb_progress read_field(struct rdb_loader *loader) {
    struct bytes field;
    if (loader->left[0] == 0) return RDB_DONE;
    enum rdb_progress progress = rdb_read_element(loader, &field);
    if (progress != RDB_GO_ON) return progress;
    loader->name.size = 0;
    buffer_append_bytes(&loader->name, field);
    loader->step = read_value;
    return RDB_GO_ON;
}

static enum rdb_progress read_value(struct rdb_loader *loader) {
    struct bytes value;
    enum rdb_progress progress = rdb_read_element(loader, &value);
    if (progress != RDB_GO_ON) return progress;
    struct map_limits limits = limits_of(loader);
    if (!map_set(loader->value, buffer_bytes(&loader->name), value, &limits))
        return rdb_malformed(loader->input, "a field comes twice");
    loader->left[0]--;
    loader->step = loader->form->element;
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

/* Of a listpack of fields, values and deadlines: the one without the deadlines. ERROR_VERSION if a
 * field has one, MALFORMED; both with a complaint. */
static enum error drop_deadlines(struct bytes bytes, struct buffer *pairs, const char **complaint) {
    struct rdb_packed walk;
    struct packed_value value;
    pairs->size = 0;
    *complaint = rdb_packed_open(&walk, RDB_KIND_LISTPACK, bytes);
    if (*complaint != NULL) return ERROR_MALFORMED;
    buffer_reserve(pairs, LISTPACK_HEADER_SIZE);
    pairs->size = LISTPACK_HEADER_SIZE;
    while (rdb_packed_next(&walk, &value, complaint)) {
        bool is_deadline = walk.count % 3 == 0;
        if (!is_deadline) listpack_append(pairs, &value);
        if (!is_deadline || (value.kind == PACKED_INTEGER && value.integer == 0)) continue;
        *complaint = "its fields have deadlines";
        return ERROR_VERSION;
    }
    if (*complaint == NULL && walk.count % 3 != 0) *complaint = "a field has no deadline";
    if (*complaint != NULL) return ERROR_MALFORMED;
    listpack_write_header(pairs->data, pairs->size - LISTPACK_HEADER_SIZE, walk.count / 3 * 2);
    buffer_append_byte(pairs, (char)LISTPACK_END);
    return ERROR_NONE;
}

static enum rdb_progress read_packed(struct rdb_loader *loader) {
    struct bytes bytes;
    enum rdb_progress progress = rdb_read_string(loader->input, &bytes);
    if (progress != RDB_GO_ON) return progress;
    const char *complaint;
    loader->value = build_map(loader, loader->form->packed, bytes, &complaint);
    return loader->value == NULL ? rdb_malformed(loader->input, complaint) : RDB_DONE;
}

/* Of a map of Redis 7.4, if no field has a deadline: it keeps the form when the last one is taken
 * back. */
static enum rdb_progress read_packed_with_deadlines(struct rdb_loader *loader) {
    struct bytes bytes;
    enum rdb_progress progress = rdb_read_string(loader->input, &bytes);
    if (progress != RDB_GO_ON) return progress;
    struct buffer pairs = {0};
    const char *complaint;
    enum error error = drop_deadlines(bytes, &pairs, &complaint);
    if (error == ERROR_NONE)
        loader->value = build_map(loader, RDB_KIND_LISTPACK, buffer_bytes(&pairs), &complaint);
    buffer_clear(&pairs);
    if (error == ERROR_VERSION) return rdb_not_supported(loader->input, complaint);
    return loader->value == NULL ? rdb_malformed(loader->input, complaint) : RDB_DONE;
}

/* Two forms of 7.4 begin with the first deadline of all fields. */
static enum rdb_progress read_first_deadline(struct rdb_loader *loader) {
    enum rdb_progress progress = rdb_read_fixed(loader->input, 8, &(uint64_t){0});
    if (progress != RDB_GO_ON) return progress;
    loader->step = loader->form->element == NULL ? read_packed_with_deadlines : rdb_read_count;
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
    {RDB_HASH_DEADLINES, .begin = read_first_deadline, .element = read_deadline},
    {RDB_HASH_LISTPACK_DEADLINES, .begin = read_first_deadline},
};

static bool is_empty(const void *map) {
    return map_size(map) == 0;
}

const struct rdb_codec map_codec = {
    .type = ITEM_MAP,
    .form_of = form_of,
    .write = write,
    .forms = forms,
    .form_count = COUNT_OF(forms),
    .create = create,
    .is_empty = is_empty,
};
