/* rdb_suggestions.c: suggestions in RDB files, as the module type trietype0 in encoding 1.
 *
 * The value is the number of entries, and for each its string, its score and its payload. Both
 * texts have one more byte. That is zero here, but Redis may write any value after a payload. */
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/suggestion/suggestions.h"

/* --- reading ---------------------------------------------------------------------------------- */

/* The string of the current entry is in loader->name, and the bits of its score are in left[1]. */
static rdb_step read_text;

/* Removes the last byte. */
static enum rdb_progress read_terminated(struct rdb_loader *loader, struct bytes *text) {
    enum rdb_progress progress = rdb_module_read_string(loader->input, text);
    if (progress == RDB_GO_ON && text->size > 0) text->size--;
    return progress;
}

static enum rdb_progress read_payload(struct rdb_loader *loader) {
    struct bytes payload;
    enum rdb_progress progress = read_terminated(loader, &payload);
    if (progress != RDB_GO_ON) return progress;
    if (payload.size > SUGGESTION_PAYLOAD_MAX)
        return rdb_malformed(loader->input, "the payload of a suggestion exceeds 128 KiB");
    double score;
    memcpy(&score, &loader->left[1], sizeof(score));
    suggestions_put(loader->value, buffer_bytes(&loader->name), (float)score, payload);
    loader->left[0]--;
    loader->step = read_text;
    return RDB_GO_ON;
}

static enum rdb_progress read_score(struct rdb_loader *loader) {
    double score;
    enum rdb_progress progress = rdb_module_read_double(loader->input, &score);
    if (progress != RDB_GO_ON) return progress;
    if (score != score) return rdb_malformed(loader->input, "a score is not a number");
    loader->left[1] = load_u64(&score);
    loader->step = read_payload;
    return RDB_GO_ON;
}

static enum rdb_progress read_text(struct rdb_loader *loader) {
    if (loader->left[0] == 0) return rdb_module_read_end(loader->input);
    struct bytes text;
    enum rdb_progress progress = read_terminated(loader, &text);
    if (progress != RDB_GO_ON) return progress;
    if (text.size == 0 || text.size > SUGGESTION_TEXT_MAX)
        return rdb_malformed(loader->input, "a suggestion is empty or exceeds 4 KiB");
    if (suggestions_find(loader->value, text) != NULL)
        return rdb_malformed(loader->input, "duplicate suggestion");
    loader->name.size = 0;
    buffer_append_bytes(&loader->name, text);
    loader->step = read_score;
    return RDB_GO_ON;
}

static enum rdb_progress read_count(struct rdb_loader *loader) {
    enum rdb_progress progress = rdb_module_read_integer(loader->input, &loader->left[0]);
    if (progress != RDB_GO_ON) return progress;
    loader->value = suggestions_create(storages_hash_seed(loader->storages));
    loader->step = read_text;
    return RDB_GO_ON;
}

static bool is_empty(const void *value) {
    return suggestions_size(value) == 0;
}

static const struct rdb_form forms[] = {
    {RDB_MODULE_2, .module = {"trietype0", 1}, .is_ours = true, .begin = read_count},
};

/* --- writing ---------------------------------------------------------------------------------- */

#define AFTER_ENTRIES UINT64_MAX

static enum rdb_type form_of(const void *value) {
    (void)value;
    return RDB_MODULE_2;
}

static void put_terminated(struct rdb_output *output, struct bytes text) {
    rdb_module_put_string(output, bytes_of(text.data, text.size + 1));
}

static bool write(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    if (walk->at > suggestions_size(value)) {
        rdb_module_put_end(output);
        return true;
    }
    if (walk->at == 0) {
        rdb_module_put_id(output, &forms[0].module);
        rdb_module_put_integer(output, suggestions_size(value));
    } else {
        const struct suggestion *entry = suggestions_at(value, (uint32_t)walk->at - 1);
        put_terminated(output, suggestion_text(entry));
        rdb_module_put_double(output, entry->score);
        put_terminated(output, suggestion_payload(entry));
    }
    walk->at++;
    return false;
}

const struct rdb_codec suggestions_codec = {
    .type = ITEM_SUGGESTIONS,
    .form_of = form_of,
    .write = write,
    .behind_blocks = AFTER_ENTRIES,
    .forms = forms,
    .form_count = COUNT_OF(forms),
    .is_empty = is_empty,
};
