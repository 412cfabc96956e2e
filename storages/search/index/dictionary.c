/* dictionary.c: see dictionary.h. A dictionary is a tree of posting lists. The key is the first
 * seven bytes of the term and then its size, up to 8. So only a long term has to be compared. */
#include "storages/search/index/dictionary.h"

#include "storages/search/index/layout.h"
#include "storages/search/index/postings.h"

enum { KEY_TERM_SIZE = 7 };

struct term_probe {
    struct tree_probe probe; /* first, so that its address is that of the whole */
    struct bytes term;
};

static int compare_terms(const struct tree_probe *probe, const struct tree_entry *entry) {
    return bytes_compare(((const struct term_probe *)probe)->term, postings_term(entry->pointer));
}

static struct term_probe probe_for(struct bytes term) {
    uint64_t key = 0;
    for (size_t i = 0; i < term.size && i < KEY_TERM_SIZE; i++)
        key |= (uint64_t)(uint8_t)term.data[i] << (56 - 8 * i);
    if (term.size > KEY_TERM_SIZE)
        return (struct term_probe){{{key | (KEY_TERM_SIZE + 1)}, compare_terms}, term};
    return (struct term_probe){{{key | term.size}}, term};
}

static struct tree *terms_of(const struct search_index *index, uint32_t dictionary) {
    CHECK(dictionary >= DICTIONARY_WORDS || index->schema->fields[dictionary].type == SCHEMA_TAG);
    const struct tree *terms = dictionary < DICTIONARY_WORDS
                                   ? &index->fields[dictionary].tree
                                   : &index->dictionaries[dictionary - DICTIONARY_WORDS];
    return (struct tree *)(uintptr_t)terms;
}

struct postings *dictionary_open(struct search_index *index, uint32_t dictionary,
                                 struct bytes term) {
    struct tree *terms = terms_of(index, dictionary);
    struct term_probe wanted = probe_for(term);
    const struct tree_entry *found = tree_find(terms, &wanted.probe);
    if (found != NULL) return found->pointer;
    wanted.probe.entry.pointer = postings_create(dictionary, term, &index->memory);
    tree_insert(terms, &wanted.probe, &index->memory);
    index->term_count += dictionary == DICTIONARY_WORDS || dictionary == DICTIONARY_STEMS;
    return wanted.probe.entry.pointer;
}

bool dictionary_remove(struct search_index *index, struct postings *postings,
                       document_id document) {
    postings_remove(postings, document, &index->memory);
    if (postings_count(postings) > 0) return false;
    uint32_t dictionary = postings_dictionary(postings);
    struct term_probe wanted = probe_for(postings_term(postings));
    CHECK(tree_remove(terms_of(index, dictionary), &wanted.probe, &index->memory));
    index->term_count -= dictionary == DICTIONARY_WORDS || dictionary == DICTIONARY_STEMS;
    uint64_t budget = 1;
    CHECK(postings_destroy_some(postings, &budget, &index->memory));
    return true;
}

bool dictionary_destroy_some(struct tree *terms, uint64_t *budget, uint64_t *memory) {
    while (terms->count > 0 && *budget > 0) {
        if (!postings_destroy_some(tree_at(tree_last(terms))->pointer, budget, memory)) break;
        tree_discard_last(terms, memory);
        *budget -= *budget > 0;
    }
    return terms->count == 0;
}

const struct postings *index_find_term(const struct search_index *index, uint32_t dictionary,
                                       struct bytes term) {
    struct term_probe wanted = probe_for(term);
    const struct tree_entry *found = tree_find(terms_of(index, dictionary), &wanted.probe);
    return found == NULL ? NULL : found->pointer;
}

const struct postings *index_find_missing(const struct search_index *index, uint32_t field) {
    uint16_t term = (uint16_t)field;
    return index_find_term(index, DICTIONARY_MISSING, bytes_of(&term, sizeof(term)));
}

void index_walk_terms(const struct search_index *index, uint32_t dictionary, struct bytes prefix,
                      struct term_visitor *visitor) {
    struct term_probe wanted = probe_for(prefix);
    for (struct tree_position at = tree_ceiling(terms_of(index, dictionary), &wanted.probe);
         at.node != NULL; at = tree_next(at)) {
        const struct postings *postings = tree_at(at)->pointer;
        struct bytes term = postings_term(postings);
        if (!bytes_equal(bytes_slice(term, 0, prefix.size), prefix)) return;
        if (!visitor->visit(visitor, term, postings)) return;
    }
}
