/* matched_terms.c: see matched_terms.h. It looks each term up for each document, because KNN and
 * SORTBY have left the matcher behind by then. */
#include "storages/search/aggregate/matched_terms.h"

#include "storages/search/query/expansion.h"

enum { COST_OF_LOOKUP = 120, COST_OF_STEMMED_BYTE = 20, COST_OF_SEEK = 40 };

struct candidate {
    text_mask fields; /* 0 for a tag */
    struct bytes text;
    const struct postings *postings;
};

static bool add_candidate(struct matched_terms *terms, struct bytes text,
                          const struct postings *postings, text_mask fields) {
    struct evaluation *evaluation = terms->evaluation;
    if (postings == NULL) return true;
    char *copy = evaluation_allocate(evaluation, text.size, 1);
    struct candidate candidate = {fields, bytes_of(copy, text.size), postings};
    if (copy == NULL || !evaluation_reserve(evaluation, &terms->candidates, sizeof(candidate)))
        return false;
    if (text.size > 0) memcpy(copy, text.data, text.size);
    buffer_append(&terms->candidates, &candidate, sizeof(candidate));
    return true;
}

/* A word that matches by its stem is reported as the query has it. */
static void add_term(struct matched_terms *terms, const struct query_term *term, text_mask fields) {
    struct evaluation *evaluation = terms->evaluation;
    const struct search_index *index = evaluation->index;
    if (!guard_spend(evaluation->guard,
                     3 * (uint64_t)COST_OF_LOOKUP + term->text.size * COST_OF_STEMMED_BYTE))
        return;
    add_candidate(terms, term->text, index_find_term(index, term->dictionary, term->text), fields);
    fields = term->stemmed_fields;
    if (fields == 0) return;
    struct bytes stem = analyzer_stem(index_analyzer(index), terms->request->language, term->text);
    add_candidate(terms, term->text, index_find_term(index, DICTIONARY_STEMS, stem), fields);
    add_candidate(terms, term->text, index_find_term(index, DICTIONARY_WORDS, stem), fields);
}

struct expander {
    struct term_visitor visitor;
    struct matched_terms *terms;
    text_mask fields;
};

static bool add_expansion(struct term_visitor *visitor, struct bytes term,
                          const struct postings *postings) {
    struct expander *expander = (struct expander *)visitor;
    return add_candidate(expander->terms, term, postings, expander->fields);
}

static void list_candidates(struct matched_terms *terms, const struct query_node *node) {
    if (!guard_spend(terms->evaluation->guard, COST_OF_SEEK)) return;
    if (node->kind == QUERY_AND || node->kind == QUERY_OR || node->kind == QUERY_OPTIONAL)
        for (const struct query_node *child = node->first; child != NULL; child = child->next)
            list_candidates(terms, child);
    if (node->kind < QUERY_TERM || node->kind > QUERY_FUZZY) return;
    bool is_word = node->term.dictionary == DICTIONARY_WORDS;
    struct expander expander = {{add_expansion}, terms, is_word ? node->term.fields : 0};
    if (is_word && expander.fields == 0) return;
    if (node->kind == QUERY_TERM)
        add_term(terms, &node->term, expander.fields);
    else
        expansion_walk(terms->evaluation, node, &expander.visitor);
}

static bool contains(const struct evaluation *evaluation, const struct candidate *candidate,
                     document_id document) {
    struct postings_cursor cursor;
    postings_open(&cursor, evaluation->index, candidate->postings);
    return postings_seek(&cursor, document, evaluation->guard) == document &&
           (candidate->fields == 0 || (cursor.fields & candidate->fields) != 0);
}

struct expression_value matched_terms_of(struct matched_terms *terms, struct row_reader *reader,
                                         document_id document, size_t most) {
    struct search_guard *guard = terms->evaluation->guard;
    if (!terms->is_listed) list_candidates(terms, terms->request->root);
    terms->is_listed = true;
    const struct candidate *candidates = (const void *)terms->candidates.data;
    size_t total = terms->candidates.size / sizeof(*candidates), count = 0;
    struct expression_value *items = row_reader_items(reader, most < total ? most : total);
    for (size_t i = 0; items != NULL && i < total && count < most; i++) {
        if (!guard_spend(guard, COST_OF_SEEK)) break;
        if (!contains(terms->evaluation, &candidates[i], document)) continue;
        items[count] = expression_string(candidates[i].text);
        size_t same = 0;
        while (value_compare(guard, &items[same], &items[count], false) != 0)
            same++;
        count += same == count;
    }
    return count == 0 ? value_null() : value_list(items, count);
}

void matched_terms_clear(struct matched_terms *terms) {
    buffer_clear(&terms->candidates);
}
