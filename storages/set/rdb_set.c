/* rdb_set.c: sets in RDB files: member by member from tables, else as an intset. */
#include "base/integers.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_validate.h"
#include "storages/set/set.h"

/* --- writing ---------------------------------------------------------------------------------- */

static enum rdb_type form_of(const void *set) {
    return set_is_integers(set) ? RDB_SET_INTSET : RDB_SET;
}

static uint32_t size_if_packed(const void *set) {
    size_t size = set_is_integers(set) ? integers_bytes(set_integers(set)).size : 0;
    return size < UINT32_MAX ? (uint32_t)size : UINT32_MAX;
}

static bool write(struct rdb_output *output, const void *set, struct rdb_walk *walk) {
    if (set_is_integers(set)) return rdb_put_integers(output, set_integers(set), &walk->at);
    struct bytes member;
    char scratch[NUMBER_TEXT_MAX];
    if (walk->at == 0) {
        rdb_put_length(output, set_size(set));
        rdb_mix(output, set_size(set));
    } else if (set_at(set, (uint32_t)walk->at - 1, &member, scratch)) {
        rdb_put_element(output, member);
    }
    return walk->at++ == set_span(set);
}

/* --- member by member ------------------------------------------------------------------------- */

static void *create(const struct rdb_loader *loader, uint64_t count) {
    struct set_limits limits = set_limits_of(loader->storages);
    bool is_table = loader->literal || (int64_t)count > limits.integers_max;
    return is_table ? set_create_for_strings(count, &limits) : set_create();
}

static enum rdb_progress read_member(struct rdb_loader *loader) {
    struct bytes member;
    if (loader->left[0] == 0) return RDB_DONE;
    enum rdb_progress progress = rdb_read_element_with(loader, SET_ENTRY_OVERHEAD, &member);
    if (progress != RDB_GO_ON) return progress;
    struct set_limits limits = set_limits_of(loader->storages);
    char *block = rdb_take_long(loader->input->owner);
    if (block == NULL ? !set_add(loader->value, member, &limits)
                      : !set_adopt(loader->value, block, member.size, &limits))
        return rdb_malformed(loader->input, "duplicate member");
    loader->left[0]--;
    return RDB_GO_ON;
}

/* --- from packed lists ------------------------------------------------------------------------ */

static int64_t integer_at(struct bytes values, uint32_t width, uint64_t index) {
    const char *at = values.data + index * width;
    if (width == 2) return (int16_t)load_u16(at);
    return width == 4 ? (int32_t)load_u32(at) : (int64_t)load_u64(at);
}

static struct set *build_from_intset(struct rdb_loader *loader, struct bytes bytes,
                                     const char **complaint) {
    enum { HEADER_SIZE = 8 };
    *complaint = "an intset has an unknown encoding";
    if (bytes.size < HEADER_SIZE) return NULL;
    uint32_t width = load_u32(bytes.data), count = load_u32(bytes.data + 4);
    struct bytes values = bytes_slice(bytes, HEADER_SIZE, bytes.size);
    if (width != 2 && width != 4 && width != 8) return NULL;
    if (values.size != (uint64_t)count * width || count > INTEGERS_COUNT_MAX) return NULL;
    *complaint = "an intset is not sorted";
    for (uint32_t i = 1; i < count; i++)
        if (integer_at(values, width, i - 1) >= integer_at(values, width, i)) return NULL;

    *complaint = NULL;
    struct set_limits limits = set_limits_of(loader->storages);
    if (!loader->literal && count > limits.integers_max) {
        struct set *set = set_create_for_strings(count, &limits);
        for (uint32_t i = 0; i < count; i++) {
            char text[NUMBER_TEXT_MAX];
            size_t size = number_print_i64(text, integer_at(values, width, i));
            set_add(set, bytes_of(text, size), &limits);
        }
        return set;
    }
    char *block = loader->literal ? rdb_take_long(loader->input->owner) : NULL;
    if (block != NULL) return set_of_integers(integers_adopt(block, count, width));
    struct integers *integers = integers_create();
    for (uint32_t i = 0; i < count; i++)
        integers_add(&integers, integer_at(values, width, i));
    return set_of_integers(integers);
}

static struct set *build_from_listpack(struct rdb_loader *loader, struct bytes bytes,
                                       const char **complaint) {
    struct rdb_packed walk;
    *complaint = rdb_packed_open(&walk, RDB_KIND_LISTPACK, bytes);
    if (*complaint != NULL) return NULL;
    struct set_limits limits = set_limits_of(loader->storages);
    struct set *set = walk.announced > limits.integers_max
                          ? set_create_for_strings((uint64_t)walk.announced, &limits)
                          : set_create();
    struct packed_value value;
    while (rdb_packed_next(&walk, &value, complaint)) {
        char scratch[NUMBER_TEXT_MAX];
        struct bytes member = packed_value_bytes(&value, scratch);
        if (member.size > RDB_ELEMENT_MAX)
            *complaint = "an element of more than 1 GiB";
        else if (!set_add(set, member, &limits))
            *complaint = rdb_comes_twice;
        if (*complaint != NULL) break;
    }
    if (*complaint == NULL) return set;
    set_destroy(set);
    return NULL;
}

static enum rdb_progress read_packed(struct rdb_loader *loader) {
    struct bytes bytes;
    enum rdb_progress progress = rdb_read_string(loader->input, &bytes);
    if (progress != RDB_GO_ON) return progress;
    const char *complaint;
    bool is_intset = loader->form->type == RDB_SET_INTSET;
    loader->value = is_intset ? build_from_intset(loader, bytes, &complaint)
                              : build_from_listpack(loader, bytes, &complaint);
    return loader->value == NULL ? rdb_malformed(loader->input, complaint) : RDB_DONE;
}

/* --- the row ---------------------------------------------------------------------------------- */

static const struct rdb_form forms[] = {
    {RDB_SET, .is_ours = true, .element = read_member},
    {RDB_SET_INTSET, .is_ours = true, .begin = read_packed},
    {RDB_SET_LISTPACK, .begin = read_packed},
};

static bool is_empty(const void *set) {
    return set_size(set) == 0;
}

const struct rdb_codec set_codec = {
    .type = ITEM_SET,
    .form_of = form_of,
    .write = write,
    .packed_size = size_if_packed,
    .unpacks_to_table = true,
    .forms = forms,
    .form_count = COUNT_OF(forms),
    .create = create,
    .is_empty = is_empty,
};
