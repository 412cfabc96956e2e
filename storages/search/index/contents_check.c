/* contents_check.c: the invariants of one index, for tests. */
#include "base/memory.h"
#include "storages/search/index/contents.h"
#include "storages/search/index/layout.h"
#include "storages/search/index/postings.h"

/* What the structures contain, to compare with the running totals. */
struct tally {
    uint64_t memory, vector_memory;
    uint64_t words_and_stems, postings, vectors, unlinked_vectors, graphs_with_work;
    uint32_t invalid_keys[SCHEMA_FIELDS_MAX];
    uint64_t terms_of_keys, vectors_of_keys, length, expiries[2];
};

static void check_dictionary(const struct search_index *index, uint32_t dictionary,
                             const struct tree *terms, struct tally *tally) {
    const struct postings *previous = NULL;
    for (struct tree_position at = tree_first(terms); at.node != NULL; at = tree_next(at)) {
        const struct postings *postings = tree_at(at)->pointer;
        struct bytes term = postings_term(postings);
        CHECK(previous == NULL || bytes_compare(postings_term(previous), term) < 0);
        CHECK(postings_dictionary(postings) == dictionary);
        CHECK(index_find_term(index, dictionary, term) == postings);
        CHECK(postings_count(postings) > 0);
        tally->memory += postings_check(postings);
        tally->postings += postings_count(postings);
        tally->words_and_stems += dictionary == DICTIONARY_WORDS || dictionary == DICTIONARY_STEMS;
        previous = postings;
    }
}

/* Each entry is a value of its document. */
static void check_numbers(const struct search_index *index, uint32_t field) {
    for (struct tree_position at = tree_first(&index->fields[field].tree); at.node != NULL;
         at = tree_next(at)) {
        struct doubles values = index_doubles(index, field, tree_at(at)->number);
        uint32_t i = 0;
        while (i < values.count && number_key(values.at[i]) != tree_at(at)->key)
            i++;
        CHECK(i < values.count);
    }
}

static void check_graph(const struct vector_graph *graph, struct tally *tally) {
    vector_graph_check(graph);
    tally->unlinked_vectors += vector_graph_report(graph).unlinked;
    tally->graphs_with_work += vector_graph_has_work(graph);
}

static void check_field(const struct search_index *index, uint32_t position, struct tally *tally) {
    const struct indexed_field *field = &index->fields[position];
    enum schema_type type = index->schema->fields[position].type;
    CHECK(field->invalid_keys == tally->invalid_keys[position]);
    tally->memory += tree_check(&field->tree);
    if (type == SCHEMA_TAG) {
        check_dictionary(index, position, &field->tree, tally);
    } else if (type == SCHEMA_VECTOR) {
        tally->vector_memory += index_vector_memory(index, position);
        tally->vectors += vector_store_count(field->vectors);
        if (field->graph != NULL) check_graph(field->graph, tally);
    } else {
        check_numbers(index, position);
    }
}

static void check_run(const struct search_index *index, document_id document, struct run run,
                      struct tally *tally) {
    const struct schema_field *field = &index->schema->fields[run.field];
    CHECK(run.count > 0);
    for (uint32_t i = 0; i < run.count; i += field->type == SCHEMA_GEO ? 2 : 1) {
        if (field->type == SCHEMA_VECTOR) {
            CHECK(vector_store_owner(index->fields[run.field].vectors, run.slots[i]) == document);
            tally->vectors_of_keys++;
        } else {
            struct tree_probe probe = tree_pair(number_key(run.doubles[i]), document);
            CHECK((tree_find(&index->fields[run.field].tree, &probe) == NULL) ==
                  ((field->options & SCHEMA_NOINDEX) != 0));
        }
    }
}

static void check_key(const struct search_index *index, const struct indexed_key *key,
                      struct tally *tally) {
    struct tree_probe probe = tree_key(key->id);
    const struct tree_entry *entry = tree_find(&index->by_id[key->status], &probe);
    CHECK(entry != NULL && entry->pointer == key);
    CHECK(key->id > 0 && key->id <= index->last_id);
    for (size_t kind = 0; kind < 2; kind++) {
        if (key->expiry_ms[kind] == NO_EXPIRY) continue;
        probe = tree_pair(time_key(key->expiry_ms[kind]), key->id);
        CHECK(tree_find(&index->expiries[kind], &probe) != NULL);
        tally->expiries[kind]++;
    }
    for (uint32_t i = 0; i < key->run_count; i++)
        check_run(index, key->id, indexed_key_run(key, i), tally);
    struct search_guard guard = guard_begin(NULL, UINT64_MAX, 0);
    for (uint32_t i = 0; i < key->term_count; i++) {
        struct postings_cursor cursor;
        postings_open(&cursor, index, indexed_key_term(key, i));
        CHECK(postings_seek(&cursor, key->id, &guard) == key->id);
    }
    tally->memory += memory_round_up(indexed_key_size(key));
    if (key->status == DOCUMENT_INVALID && key->problem_field != SCHEMA_NO_FIELD)
        tally->invalid_keys[key->problem_field]++;
    tally->terms_of_keys += key->term_count;
    tally->length += key->length;
}

void contents_check(const struct search_index *index) {
    struct tally tally = {.memory = sizeof(*index) + index->field_count * sizeof(index->fields[0])};
    table_check(index->keys);
    for (uint32_t i = 0; i < table_size(index->keys); i++)
        check_key(index, table_at(index->keys, i), &tally);
    for (uint32_t i = 0; i < index->field_count; i++)
        check_field(index, i, &tally);
    for (uint32_t i = 0; i < SHARED_DICTIONARIES; i++) {
        tally.memory += tree_check(&index->dictionaries[i]);
        check_dictionary(index, DICTIONARY_WORDS + i, &index->dictionaries[i], &tally);
    }
    uint64_t keys = 0;
    for (size_t status = 0; status < STORED_STATUSES; status++) {
        tally.memory += tree_check(&index->by_id[status]);
        keys += index->by_id[status].count;
    }
    for (size_t kind = 0; kind < 2; kind++) {
        tally.memory += tree_check(&index->expiries[kind]);
        CHECK(index->expiries[kind].count == tally.expiries[kind]);
    }
    CHECK(keys == table_size(index->keys));
    CHECK(tally.postings == tally.terms_of_keys);
    CHECK(tally.postings == index->record_count);
    CHECK(tally.words_and_stems == index->term_count);
    CHECK(tally.vectors == tally.vectors_of_keys);
    CHECK(tally.unlinked_vectors == index->unlinked_vectors);
    CHECK(tally.graphs_with_work == index->graphs_with_work);
    CHECK(tally.length == index->total_length);
    CHECK(tally.memory == index->memory);
    CHECK(tally.vector_memory == index->vector_memory);
}
