/* lookup.c: the functions of index.h that read documents and ranges of numbers. */
#include "base/memory.h"
#include "storages/search/index/layout.h"

/* --- documents -------------------------------------------------------------------------------- */

/* Queries visit documents in rising order, so the last position is a good start. It is only a
 * cache, and therefore changes in a constant index. */
static const struct tree_entry *seek(const struct search_index *index, document_id from) {
    struct tree_position *recent = (struct tree_position *)(uintptr_t)&index->recent_document;
    if (recent->node == NULL || tree_at(*recent)->key != from)
        *recent = tree_ceiling_near(&index->by_id[DOCUMENT_VALID], from, *recent);
    return tree_at(*recent);
}

static const struct indexed_key *key_of(const struct search_index *index, document_id document) {
    const struct tree_entry *entry = seek(index, document);
    CHECK(entry != NULL && entry->key == document);
    return entry->pointer;
}

uint64_t index_document_count(const struct search_index *index) {
    return index->by_id[DOCUMENT_VALID].count;
}

uint64_t index_total_length(const struct search_index *index) {
    return index->total_length;
}

uint64_t index_invalid_keys(const struct search_index *index, uint32_t field) {
    return index->fields[field].invalid_keys;
}

document_id index_seek_document(const struct search_index *index, document_id from) {
    const struct tree_entry *entry = seek(index, from);
    return entry == NULL ? DOCUMENT_END : entry->key;
}

document_id index_find_key(const struct search_index *index, struct bytes key) {
    const struct indexed_key *found = table_get(index->keys, key);
    return found != NULL && found->status == DOCUMENT_VALID ? found->id : DOCUMENT_END;
}

void index_prefetch(const struct search_index *index, const document_id *documents,
                    uint32_t count) {
    tree_prefetch(&index->by_id[DOCUMENT_VALID], documents, count);
}

struct bytes index_key(const struct search_index *index, document_id document) {
    return indexed_key_name(key_of(index, document));
}

struct document_measures index_measures(const struct search_index *index, document_id document) {
    const struct indexed_key *key = key_of(index, document);
    return (struct document_measures){key->score, key->length, key->top_frequency};
}

struct doubles index_doubles(const struct search_index *index, uint32_t field,
                             document_id document) {
    struct run run = indexed_key_find_run(key_of(index, document), run_name(field, false));
    return (struct doubles){run.doubles, run.count};
}

const struct vector_store *index_vectors(const struct search_index *index, uint32_t field) {
    return index->fields[field].vectors;
}

const struct vector_graph *index_graph(const struct search_index *index, uint32_t field) {
    return index->fields[field].graph;
}

uint64_t index_vector_memory(const struct search_index *index, uint32_t position) {
    const struct indexed_field *field = &index->fields[position];
    return field->graph != NULL ? vector_graph_report(field->graph).memory
                                : vector_store_memory(field->vectors);
}

struct vector_slots index_vector_slots(const struct search_index *index, uint32_t field,
                                       document_id document) {
    struct run run = indexed_key_find_run(key_of(index, document), run_name(field, true));
    return (struct vector_slots){run.slots, run.count};
}

struct analyzer *index_analyzer(const struct search_index *index) {
    return index->analyzer;
}

/* --- ranges ----------------------------------------------------------------------------------- */

enum { RADIX_BITS = 8, RADIX = 1 << RADIX_BITS, INSERTION_SORT_MAX = 48 };
enum { UNITS_PER_RANGE = 200, UNITS_PER_NUMBER = 3, UNITS_PER_DIGIT = 1 };

static const struct tree *numbers_of(const struct search_index *index, uint32_t field) {
    CHECK(index->schema->fields[field].type & (SCHEMA_NUMERIC | SCHEMA_GEO));
    return &index->fields[field].tree;
}

uint64_t index_estimate_range(const struct search_index *index, uint32_t field,
                              struct number_range range) {
    if (!(range.min <= range.max)) return 0;
    struct tree_probe before = tree_pair(number_key(range.min), 0);
    struct tree_probe after = tree_pair(number_key(range.max), DOCUMENT_END);
    const struct tree *numbers = numbers_of(index, field);
    return tree_rank(numbers, &after) - tree_rank(numbers, &before);
}

static void sort_by_insertion(document_id *documents, size_t count) {
    for (size_t i = 1; i < count; i++) {
        document_id document = documents[i];
        size_t at = i;
        for (; at > 0 && documents[at - 1] > document; at--)
            documents[at] = documents[at - 1];
        documents[at] = document;
    }
}

static bool sort_by_digit(const document_id *from, document_id *to, size_t count, unsigned shift,
                          struct search_guard *guard) {
    size_t starts[RADIX + 1] = {0};
    for (size_t i = 0; i < count && guard_spend(guard, UNITS_PER_DIGIT); i++)
        starts[(from[i] >> shift) % RADIX + 1]++;
    for (size_t digit = 1; digit < RADIX; digit++)
        starts[digit] += starts[digit - 1];
    for (size_t i = 0; i < count && guard_spend(guard, UNITS_PER_DIGIT); i++)
        to[starts[(from[i] >> shift) % RADIX]++] = from[i];
    return guard->stop == GUARD_RUNNING;
}

/* The documents differ only in the bits of `varying`. */
static void sort_by_digits(document_id *documents, size_t count, uint64_t varying,
                           struct search_guard *guard) {
    size_t size = count * sizeof(document_id);
    if (!guard_reserve(guard, size)) return;
    document_id *spare = memory_allocate(size), *from = documents, *to = spare;
    for (unsigned shift = 0; shift < 64 && varying >> shift != 0; shift += RADIX_BITS) {
        if ((varying >> shift) % RADIX == 0) continue;
        if (!sort_by_digit(from, to, count, shift, guard)) break;
        document_id *sorted = to;
        to = from;
        from = sorted;
    }
    if (from == spare) memcpy(documents, spare, size);
    memory_release(spare);
    guard_unreserve(guard, size);
}

static size_t remove_duplicates(document_id *documents, size_t count) {
    size_t kept = 1;
    for (size_t i = 1; i < count; i++)
        if (documents[i] != documents[kept - 1]) documents[kept++] = documents[i];
    return kept;
}

void index_find_range(const struct search_index *index, uint32_t field, struct number_range range,
                      struct search_guard *guard, struct buffer *documents) {
    size_t count = index_estimate_range(index, field, range), size = count * sizeof(document_id);
    if (!guard_spend(guard, UNITS_PER_RANGE) || count == 0 || !guard_reserve(guard, size)) return;
    document_id *found = (document_id *)(void *)buffer_reserve(documents, size);

    struct tree_probe before = tree_pair(number_key(range.min), 0);
    struct tree_position at = tree_ceiling(numbers_of(index, field), &before);
    uint64_t varying = 0;
    bool is_sorted = true;
    for (size_t i = 0; i < count; i++, at = tree_next(at)) {
        if (!guard_spend(guard, UNITS_PER_NUMBER)) return;
        found[i] = tree_at(at)->number;
        varying |= found[i] ^ found[0];
        is_sorted &= i == 0 || found[i] >= found[i - 1];
    }
    if (!is_sorted && count <= INSERTION_SORT_MAX)
        sort_by_insertion(found, count);
    else if (!is_sorted)
        sort_by_digits(found, count, varying, guard);
    if (guard->stop != GUARD_RUNNING) return;

    size_t kept = remove_duplicates(found, count) * sizeof(document_id);
    documents->size += kept;
    guard_unreserve(guard, size - kept);
}

const struct synonym_map *index_synonyms(const struct search_index *index) {
    return &index->synonyms;
}

uint32_t index_complete_fields(const struct search_index *index) {
    return index->complete_fields;
}

bool index_omits_key(const struct search_index *index, struct bytes *name) {
    if (LIKELY(index->costly_keys == 0)) return false;
    struct tree_position at = tree_first(&index->by_id[DOCUMENT_INVALID]);
    while (!indexed_key_is_costly(tree_at(at)->pointer))
        at = tree_next(at);
    *name = indexed_key_name(tree_at(at)->pointer);
    return true;
}
