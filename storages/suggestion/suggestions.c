/* suggestions.c: see suggestions.h.
 *
 * An entry is one allocation: its head, a struct score_member, and the payload. The member's bytes
 * are the folded text, FOLDED_BYTE_END and the text. An entry is replaced, never changed. */
#include "storages/suggestion/suggestions.h"

#include "base/hash.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/structures/value_view.h"
#include "storages/suggestion/letter_case.h"

/* Logical sizes. They include the place in the tree, and the tree's first leaf. */
enum { ENTRY_BYTES = 64, DICTIONARY_BYTES = 1100, TABLE_BYTES_MAX = 512 };

struct suggestions {
    struct table *table;
    struct score_tree *tree; /* NULL while it is being freed */
};

/* --- entries ---------------------------------------------------------------------------------- */

static struct score_member *member_of(const struct suggestion *suggestion) {
    return (struct score_member *)(uintptr_t)(suggestion + 1);
}

struct bytes suggestion_text(const struct suggestion *suggestion) {
    const struct score_member *member = member_of(suggestion);
    return bytes_of(member->data + member->size - suggestion->text_size, suggestion->text_size);
}

struct bytes suggestion_payload(const struct suggestion *suggestion) {
    const struct score_member *member = member_of(suggestion);
    return bytes_of(member->data + member->size + 1, suggestion->payload_size);
}

struct bytes suggestion_folded(const struct suggestion *suggestion) {
    const struct score_member *member = member_of(suggestion);
    return bytes_of(member->data, member->size - suggestion->text_size - 1);
}

static struct bytes entry_key(const void *entry) {
    return suggestion_text(entry);
}

static struct suggestion *entry_create(struct bytes text, float score, struct bytes payload) {
    struct buffer key = {0};
    uint32_t characters = letter_case_fold(text, &key);
    buffer_append_byte(&key, (char)FOLDED_BYTE_END);
    buffer_append_bytes(&key, text);

    struct suggestion *entry = memory_allocate_zeroed(sizeof(*entry) + sizeof(struct score_member) +
                                                      key.size + 1 + payload.size + 1);
    *entry = (struct suggestion){score, characters, (uint32_t)text.size, (uint32_t)payload.size};
    struct score_member *member = member_of(entry);
    member->score = score_of_first_bytes(buffer_bytes(&key));
    member->size = (uint32_t)key.size;
    memcpy(member->data, key.data, key.size);
    if (payload.size > 0) memcpy(member->data + key.size + 1, payload.data, payload.size);
    buffer_clear(&key);
    return entry;
}

static int64_t entry_logical_size(const struct suggestion *entry) {
    return ENTRY_BYTES + (int64_t)member_of(entry)->size + entry->payload_size;
}

/* For an entry that has left the table. */
static void release_entry(struct suggestions *suggestions, struct suggestion *entry) {
    score_tree_remove(suggestions->tree, member_of(entry));
    table_add_logical_size(suggestions->table, -entry_logical_size(entry));
    table_release_entry(suggestions->table, entry);
}

/* --- the dictionary --------------------------------------------------------------------------- */

struct suggestions *suggestions_create(uint64_t hash_seed) {
    struct suggestions *suggestions = memory_allocate(sizeof(*suggestions));
    *suggestions = (struct suggestions){table_create(entry_key, hash_seed), score_tree_create()};
    return suggestions;
}

uint32_t suggestions_size(const struct suggestions *suggestions) {
    return table_size(suggestions->table);
}

const struct suggestion *suggestions_at(const struct suggestions *suggestions, uint32_t position) {
    return table_at(suggestions->table, position);
}

const struct suggestion *suggestions_find(const struct suggestions *suggestions,
                                          struct bytes text) {
    return table_get(suggestions->table, text);
}

void suggestions_put(struct suggestions *suggestions, struct bytes text, float score,
                     struct bytes payload) {
    struct suggestion *entry = entry_create(text, score, payload);
    uint32_t position = table_find(suggestions->table, text);
    if (position == TABLE_NONE)
        table_add(suggestions->table, entry);
    else
        release_entry(suggestions, table_replace(suggestions->table, position, entry));
    table_add_logical_size(suggestions->table, entry_logical_size(entry));
    score_tree_add_densely(suggestions->tree, member_of(entry));
}

/* No command scans the table, so a removal need not leave a hole. */
bool suggestions_remove(struct suggestions *suggestions, struct bytes text) {
    uint32_t position = table_find(suggestions->table, text);
    if (position == TABLE_NONE) return false;
    release_entry(suggestions, table_remove(suggestions->table, position));
    return true;
}

uint64_t suggestions_most_overhead(struct bytes text) {
    return DICTIONARY_BYTES + TABLE_BYTES_MAX + ENTRY_BYTES + 2 * text.size;
}

uint32_t suggestions_rank(const struct suggestions *suggestions, struct bytes folded) {
    struct score_bound bound = {
        .by = SCORE_BOUND_ENTRY, .score = score_of_first_bytes(folded), .member = folded};
    return score_tree_count_before(suggestions->tree, &bound);
}

struct score_cursor suggestions_seek(const struct suggestions *suggestions, uint32_t rank) {
    return score_tree_seek(suggestions->tree, rank);
}

uint64_t cost_of_suggestions_seek(uint32_t count, size_t text_size) {
    return cost_bits_of(count) * (3 + cost_of_bytes(text_size)) + cost_of_table_lookup(count);
}

uint64_t cost_of_suggestions_change(uint32_t count, size_t text_size) {
    return 4 * (uint64_t)COST_INSERT + 2 * text_size + cost_of_table_lookup(count) +
           2 * cost_of_suggestions_seek(count, text_size);
}

/* --- the class -------------------------------------------------------------------------------- */

static bool destroy_some(void *value, uint64_t *budget) {
    struct suggestions *suggestions = value;
    if (suggestions->tree != NULL && !score_tree_destroy_some(suggestions->tree, budget))
        return false;
    suggestions->tree = NULL;
    if (!table_release_some(suggestions->table, budget)) return false;
    table_destroy(suggestions->table);
    memory_release(suggestions);
    return true;
}

static void destroy(void *value) {
    (void)destroy_some(value, &(uint64_t){UINT64_MAX});
}

static const struct table *elements(const void *value) {
    return ((const struct suggestions *)value)->table;
}

static void *copy(const void *value) {
    struct suggestions *copied = suggestions_create(table_seed(elements(value)));
    for (uint32_t i = 0; i < suggestions_size(value); i++) {
        const struct suggestion *entry = suggestions_at(value, i);
        suggestions_put(copied, suggestion_text(entry), entry->score, suggestion_payload(entry));
    }
    return copied;
}

static struct score_member *move_member(void *table, struct score_member *member,
                                        struct defragment_step *step) {
    struct suggestion *old = (struct suggestion *)(void *)member - 1;
    struct suggestion *entry = defragment_block(step, old);
    if (entry != old)
        table_relocate(table, table_position(table, old, table_hash(table, entry_key(entry))),
                       entry);
    return member_of(entry);
}

static void *defragment(void *value, struct defragment_step *step) {
    struct suggestions *suggestions = value;
    suggestions->table = table_defragment(suggestions->table, step);
    suggestions->tree =
        score_tree_defragment(suggestions->tree, move_member, suggestions->table, step);
    return table_view_of(suggestions->table) != NULL ? value : defragment_block(step, value);
}

static uint64_t chain_text(uint64_t chain, struct bytes text) {
    return hash_chain(chain, hash_bytes(bytes_of(text.data, text.size + 1), 0));
}

static uint64_t chain_entry(uint64_t chain, const struct suggestion *entry) {
    double score = entry->score;
    chain = hash_chain(chain_text(chain, suggestion_text(entry)), load_u64(&score));
    return chain_text(chain, suggestion_payload(entry));
}

static uint64_t digest(const void *value) {
    uint64_t chain = hash_chain(0, suggestions_size(value));
    for (uint32_t i = 0; i < suggestions_size(value); i++)
        chain = chain_entry(chain, suggestions_at(value, i));
    return chain;
}

static void digest_contents(struct content_digest *contents, const void *value) {
    for (uint32_t i = 0; i < suggestions_size(value); i++) {
        char bytes[sizeof(uint64_t)];
        store_u64(bytes, chain_entry(0, suggestions_at(value, i)));
        content_digest_combine(contents, bytes_of(bytes, sizeof(bytes)));
    }
}

static const char *encoding(const void *value) {
    (void)value;
    return "raw";
}

static size_t memory(const void *value) {
    const struct suggestions *suggestions = value;
    return memory_usable_size(suggestions) + table_memory(suggestions->table) +
           table_entries_memory(suggestions->table) + score_tree_memory(suggestions->tree);
}

static uint64_t logical_size(const void *value) {
    return DICTIONARY_BYTES + table_logical_size(elements(value));
}

static uint64_t effort(const void *value) {
    return 1 + (uint64_t)suggestions_size(value);
}

static struct extent extent(const void *value) {
    struct extent extent = {0};
    uint32_t count = suggestions_size(value);
    for (uint32_t i = 0; i < count; i++) {
        const struct suggestion *entry = suggestions_at(value, i);
        extent.bytes += entry->text_size + entry->payload_size;
        extent.inserts += cost_of_suggestions_change(count, entry->text_size);
    }
    return extent;
}

static void check(const void *value) {
    const struct suggestions *suggestions = value;
    table_check(suggestions->table);
    score_tree_check(suggestions->tree);
    CHECK(suggestions_size(suggestions) > 0);
    CHECK(score_tree_size(suggestions->tree) == suggestions_size(suggestions));
    int64_t bytes = 0;
    for (struct score_cursor at = suggestions_seek(suggestions, 0); at.leaf != NULL;
         score_cursor_next(&at)) {
        const struct suggestion *entry = suggestion_at_cursor(at);
        CHECK(suggestions_find(suggestions, suggestion_text(entry)) == entry);
        CHECK(entry->score == entry->score);
        bytes += entry_logical_size(entry);
    }
    CHECK((uint64_t)bytes == table_entries_logical_size(suggestions->table));
}

const struct item_class suggestions_class = {
    .type = ITEM_SUGGESTIONS,
    .name = "trietype0",
    .module = MODULE_SEARCH,
    .copies_as_restore = true,
    .destroy = destroy,
    .destroy_some = destroy_some,
    .copy = copy,
    .defragment = defragment,
    .digest = digest,
    .content_type = CONTENT_MODULE,
    .digest_contents = digest_contents,
    .encoding = encoding,
    .memory = memory,
    .logical_size = logical_size,
    .effort = effort,
    .extent = extent,
    .elements = elements,
    .check = check,
};
