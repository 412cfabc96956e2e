/* rdb_sorted_set.c: sorted sets in RDB files: member by member from tables, else as a packed list.
 */
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_long_packed.h"
#include "storages/core/rdb/rdb_validate.h"
#include "storages/sorted_set/sorted_set.h"

/* --- writing ---------------------------------------------------------------------------------- */

static enum rdb_type form_of(const void *set) {
    return sorted_set_is_packed(set) ? RDB_ZSET_LISTPACK : RDB_ZSET;
}

static uint32_t size_if_packed(const void *set) {
    return sorted_set_is_packed(set) ? packed_size(sorted_set_packed(set)) : 0;
}

static bool write(struct rdb_output *output, const void *set, struct rdb_walk *walk) {
    if (size_if_packed(set) > RDB_LONG)
        return rdb_put_long_packed(output, NULL, sorted_set_packed(set), walk);
    if (sorted_set_is_packed(set)) return rdb_put_packed(output, sorted_set_packed(set), &walk->at);
    struct sorted_set_entry entry;
    if (walk->at == 0) {
        rdb_put_length(output, sorted_set_size(set));
        rdb_mix(output, sorted_set_size(set));
    } else if (sorted_set_at(set, (uint32_t)walk->at - 1, &entry)) {
        rdb_put_element(output, entry.member);
        rdb_put_double(output, entry.score);
    }
    return walk->at++ == sorted_set_span(set);
}

/* --- member by member ------------------------------------------------------------------------- */

static struct sorted_set_limits limits_of(const struct rdb_loader *loader) {
    const struct storages_settings *settings = storages_settings(loader->storages);
    return (struct sorted_set_limits){settings->zset_max_listpack_entries,
                                      settings->zset_max_listpack_value};
}

static void *create(const struct rdb_loader *loader, uint64_t count) {
    uint64_t hash_seed = storages_hash_seed(loader->storages);
    bool is_large = loader->literal || (int64_t)count > limits_of(loader).packed_members_max;
    return is_large ? sorted_set_create_large(hash_seed) : sorted_set_create(hash_seed);
}

static rdb_step read_score, read_score_text;

static enum rdb_progress read_member(struct rdb_loader *loader) {
    struct bytes member;
    if (loader->left[0] == 0) return RDB_DONE;
    enum rdb_progress progress =
        rdb_read_element_with(loader, sizeof(struct score_member), &member);
    if (progress != RDB_GO_ON) return progress;
    rdb_keep_string(loader->input, member, &loader->name);
    loader->step = loader->form->type == RDB_ZSET ? read_score : read_score_text;
    return RDB_GO_ON;
}

static enum rdb_progress put_member(struct rdb_loader *loader, double score) {
    if (score != score) return rdb_malformed(loader->input, "a score is not a number");
    struct sorted_set_limits limits = limits_of(loader);
    struct bytes member = buffer_bytes(&loader->name);
    bool is_added;
    if (sorted_set_is_packed(loader->value) && (int64_t)member.size <= limits.packed_size_max)
        is_added = sorted_set_put(loader->value, member, &score, SORTED_SET_ONLY_NEW, &limits) ==
                   SORTED_SET_ADDED;
    else
        is_added = sorted_set_load(loader->value, member, score, rdb_take_long(&loader->name));
    if (!is_added) return rdb_malformed(loader->input, "duplicate member");
    loader->left[0]--;
    loader->step = read_member;
    return RDB_GO_ON;
}

static enum rdb_progress read_score(struct rdb_loader *loader) {
    uint64_t bits;
    enum rdb_progress progress = rdb_read_fixed(loader->input, 8, &bits);
    if (progress != RDB_GO_ON) return progress;
    double score;
    memcpy(&score, &bits, sizeof(score));
    return put_member(loader, score);
}

/* A byte with the text's size, then the text; or a byte for what has no text. */
static enum rdb_progress read_score_text(struct rdb_loader *loader) {
    enum { NOT_A_NUMBER = 253, INFINITE = 254, MINUS_INFINITE = 255 };
    struct rdb_look look = rdb_look_ahead(loader->input);
    uint64_t size = rdb_look_fixed(&look, 1);
    if (look.short_of) return RDB_NEED_MORE;
    double score = __builtin_nan("");
    if (size == INFINITE || size == MINUS_INFINITE)
        score = size == INFINITE ? __builtin_inf() : -__builtin_inf();
    if (size < NOT_A_NUMBER) {
        if ((uint64_t)(look.end - look.at) < size) return RDB_NEED_MORE;
        if (!number_parse_double(bytes_of(look.at, size), &score))
            return rdb_malformed(loader->input, "a score is not a number");
        look.at += size;
    }
    rdb_take(loader->input, &look);
    return put_member(loader, score);
}

/* --- from packed lists ------------------------------------------------------------------------ */

static bool parse_score(const struct packed_value *value, double *score) {
    if (value->kind != PACKED_INTEGER) return number_parse_double(value->bytes, score);
    *score = (double)value->integer;
    return true;
}

/* Takes member and score; they must stand behind the last ones. */
struct ordered {
    struct bytes last;
    char last_scratch[NUMBER_TEXT_MAX], scratch[NUMBER_TEXT_MAX];
    double last_score;
    bool any;
};

static bool comes_behind(struct ordered *ordered, const struct packed_value *member, double score) {
    struct bytes text = packed_value_bytes(member, ordered->scratch);
    bool behind = !ordered->any || score > ordered->last_score ||
                  (score == ordered->last_score && bytes_compare(text, ordered->last) > 0);
    ordered->any = true;
    ordered->last_score = score;
    ordered->last = text;
    if (text.data == ordered->scratch) {
        memcpy(ordered->last_scratch, ordered->scratch, text.size);
        ordered->last.data = ordered->last_scratch;
    }
    return behind;
}

/* Into exactly one of `packed` and `large`. */
static const char *fill_sorted_set(const struct rdb_list_info *survey, struct rdb_seen *seen,
                                   struct packed **packed, struct sorted_set *large) {
    struct rdb_packed walk = survey->list;
    struct packed_value member, text;
    struct ordered ordered = {0};
    const char *complaint;
    while (rdb_packed_next(&walk, &member, &complaint)) {
        if (!rdb_seen_add(seen, &walk, &member)) return rdb_comes_twice;
        bool has_score = rdb_packed_next(&walk, &text, &complaint);
        double score;
        CHECK(has_score);
        if (!parse_score(&text, &score)) return "a score is not a number";
        if (!comes_behind(&ordered, &member, score))
            return "members are not in the order of scores";
        if (packed != NULL) {
            struct packed_value number = packed_value_of_double(score + 0.0); /* -0 becomes 0 */
            packed_append(packed, &member);
            packed_append(packed, &number);
        } else {
            (void)sorted_set_put(large, ordered.last, &score, SORTED_SET_ONLY_NEW, NULL);
        }
    }
    return NULL;
}

static struct sorted_set *build_sorted_set(struct rdb_loader *loader, struct bytes bytes,
                                           const char **complaint) {
    struct rdb_list_info survey;
    *complaint = rdb_validate_list(&survey, loader->form->packed, bytes);
    if (*complaint == NULL && survey.count % 2 != 0) *complaint = "a member has no score";
    if (*complaint != NULL) return NULL;

    struct sorted_set_limits limits = limits_of(loader);
    bool packed = loader->literal || (survey.count / 2 <= limits.packed_members_max &&
                                      (int64_t)survey.longest[0] <= limits.packed_size_max);
    uint64_t hash_seed = storages_hash_seed(loader->storages);
    struct rdb_seen seen = rdb_seen_begin(loader, survey.count / 2);
    if (packed && rdb_list_fits_packed(&survey)) {
        struct packed *list = packed_create();
        *complaint = fill_sorted_set(&survey, &seen, &list, NULL);
        if (*complaint == NULL) return sorted_set_of_packed(list, hash_seed);
        packed_destroy(list);
    } else {
        struct sorted_set *large = sorted_set_create_large(hash_seed);
        *complaint = fill_sorted_set(&survey, &seen, NULL, large);
        if (*complaint == NULL) return large;
        sorted_set_destroy(large);
    }
    return NULL;
}

static enum rdb_progress read_long_packed(struct rdb_loader *loader) {
    struct packed *list;
    enum rdb_progress progress = rdb_read_long_packed(loader, true, &list);
    if (progress == RDB_DONE)
        loader->value = sorted_set_of_packed(list, storages_hash_seed(loader->storages));
    return progress;
}

static enum rdb_progress read_packed(struct rdb_loader *loader) {
    if (loader->packed_size != 0) return read_long_packed(loader);
    struct bytes bytes;
    enum rdb_progress progress = rdb_read_string(loader->input, &bytes);
    if (progress != RDB_GO_ON) return progress;
    const char *complaint;
    loader->value = build_sorted_set(loader, bytes, &complaint);
    return loader->value == NULL ? rdb_malformed(loader->input, complaint) : RDB_DONE;
}

/* --- the row ---------------------------------------------------------------------------------- */

static const struct rdb_form forms[] = {
    {RDB_ZSET, .is_ours = true, .element = read_member},
    {RDB_ZSET_LISTPACK, .is_ours = true, .begin = read_packed, .packed = RDB_KIND_LISTPACK},
    {RDB_ZSET_ZIPLIST, .begin = read_packed, .packed = RDB_KIND_ZIPLIST},
    {RDB_ZSET_TEXT, .element = read_member},
};

static bool is_empty(const void *set) {
    return sorted_set_size(set) == 0;
}

const struct rdb_codec sorted_set_codec = {
    .type = ITEM_SORTED_SET,
    .form_of = form_of,
    .write = write,
    .packed_size = size_if_packed,
    .unpacks_to_table = true,
    .forms = forms,
    .form_count = COUNT_OF(forms),
    .create = create,
    .is_empty = is_empty,
};
