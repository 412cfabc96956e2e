/* search_model_match.c: evaluates a query on one document after another. See search_model.h.
 *
 * docs/internals/search.md#scores has the rules for scores, proximity and order. */
#include "tests/unit/search/search_model.h"

#include <ctype.h>
#include <fnmatch.h>
#include <math.h>
#include <stdlib.h>
#include <strings.h>

enum { STEMS = FIELDS, WORDS }; /* the dictionaries beside those of TAG fields */
enum { COUNTS_MAX = 512 };

struct evaluator {
    const struct model_query *query;
    const struct model_contents *contents;
    const struct model_document *document;
    struct term_count {
        unsigned dictionary, documents;
        const char *term;
    } counts[COUNTS_MAX];
    size_t known_counts;
    /* The words and stems by which the document matches, in the order of the query. */
    struct found_term {
        const struct model_node *node;
        unsigned dictionary;
        const char *term;
    } found[COUNTS_MAX];
    size_t found_count;
};

/* NOLINTBEGIN(bugprone-macro-parentheses): `value` is declared. */
#define FOR_EACH_VALUE(value, contents, document)                                                  \
    for (const struct model_value *value =                                                         \
             (document)->count == 0 ? NULL : (contents)->values + (document)->first;               \
         value != NULL && value < (contents)->values + (document)->first + (document)->count;      \
         value++)
/* NOLINTEND(bugprone-macro-parentheses) */

/* --- terms ------------------------------------------------------------------------------------ */

/* NULL if the value is not in this dictionary. */
static const char *term_in(const struct model_value *value, unsigned dictionary) {
    if (model_type_of(value->field) != MODEL_TEXT)
        return value->field == dictionary ? value->term : NULL;
    return dictionary == WORDS ? value->term : dictionary == STEMS ? value->stem : NULL;
}

static unsigned frequency_in(const struct model_contents *contents,
                             const struct model_document *document, unsigned dictionary,
                             const char *term) {
    unsigned frequency = 0;
    FOR_EACH_VALUE(value, contents, document) {
        const char *own = term_in(value, dictionary);
        if (own == NULL || strcmp(own, term) != 0) continue;
        if (dictionary < FIELDS) return 1;
        unsigned weight = contents->index->fields[value->field].weight;
        frequency += dictionary == WORDS ? weight : weight < 5 ? 1 : weight / 5;
    }
    return frequency;
}

static unsigned documents_with(struct evaluator *evaluator, unsigned dictionary, const char *term) {
    struct term_count *count = evaluator->counts;
    for (; count < evaluator->counts + evaluator->known_counts; count++)
        if (count->dictionary == dictionary && strcmp(count->term, term) == 0)
            return count->documents;
    CHECK(++evaluator->known_counts <= COUNTS_MAX);
    *count = (struct term_count){.dictionary = dictionary, .term = term};
    const struct model_contents *contents = evaluator->contents;
    for (size_t i = 0; i < contents->count; i++)
        count->documents += frequency_in(contents, &contents->documents[i], dictionary, term) > 0;
    return count->documents;
}

static double weigh(const struct evaluator *evaluator, double idf, double frequency) {
    enum model_scorer scorer = evaluator->query->scorer;
    double average = evaluator->contents->average_length;
    double relative_length = average == 0 ? 1 : evaluator->document->length / average;
    if (scorer < BM25)
        return idf * frequency * 2.2 / (frequency + 1.2 * (0.25 + 0.75 * relative_length));
    if (scorer == BM25) return idf * frequency / (frequency + 0.6 * (1 + average));
    return scorer == DISMAX ? frequency : idf * frequency;
}

static double score_of_term(struct evaluator *evaluator, unsigned dictionary, const char *term) {
    double all = (double)evaluator->contents->count;
    double some = documents_with(evaluator, dictionary, term);
    double idf = evaluator->query->scorer < BM25 ? log(1 + (all - some + 0.5) / (some + 0.5))
                                                 : logb(1 + (all + 1) / some);
    return weigh(evaluator, idf,
                 frequency_in(evaluator->contents, evaluator->document, dictionary, term));
}

static void add_alternative(const struct evaluator *evaluator, double *sum, double score) {
    *sum = evaluator->query->scorer == DISMAX ? fmax(*sum, score) : *sum + score;
}

static bool is_within_edits(const char *a, const char *b, int edits) {
    while (*a != 0 && *a == *b)
        a++, b++;
    if (*a == 0 || *b == 0) return (int)(strlen(a) + strlen(b)) <= edits;
    return edits > 0 &&
           (is_within_edits(a + 1, b, edits - 1) || is_within_edits(a, b + 1, edits - 1) ||
            is_within_edits(a + 1, b + 1, edits - 1));
}

static bool is_stemmed(const struct evaluator *evaluator, const struct model_node *node) {
    for (unsigned field = FIELD_S; field <= FIELD_U; field++)
        if (node->fields >> field & 1 && !evaluator->contents->index->fields[field].has_no_stems)
            return node->is_stemmed;
    return false;
}

/* Whether the node matches the value's term in this dictionary. */
static bool hits(const struct evaluator *evaluator, const struct model_node *node,
                 const struct model_value *value, unsigned dictionary) {
    const char *term = term_in(value, dictionary);
    if (term == NULL || !(node->fields >> value->field & 1)) return false;
    const struct model_options *options = &evaluator->contents->index->fields[value->field];
    char wanted[sizeof(node->term)];
    for (size_t i = 0; i < sizeof(wanted); i++)
        wanted[i] = options->is_case_sensitive ? node->term[i] : (char)tolower(node->term[i]);
    if (is_stemmed(evaluator, node) && strcmp(term, model_stem_of(wanted)) == 0) return true;
    if (dictionary == STEMS) return false;
    if (node->kind == MODEL_FUZZY) return is_within_edits(term, wanted, (int)node->radius);
    return node->kind == MODEL_PATTERN ? fnmatch(wanted, term, 0) == 0 : strcmp(term, wanted) == 0;
}

/* Each distinct term that matches adds its score. */
static bool match_terms(struct evaluator *evaluator, const struct model_node *node,
                        unsigned dictionary, double *score) {
    bool matches = false;
    FOR_EACH_VALUE(value, evaluator->contents, evaluator->document) {
        if (!hits(evaluator, node, value, dictionary)) continue;
        const char *term = term_in(value, dictionary);
        bool is_first = true;
        FOR_EACH_VALUE(other, evaluator->contents, evaluator->document) {
            if (other < value && hits(evaluator, node, other, dictionary))
                is_first &= strcmp(term_in(other, dictionary), term) != 0;
        }
        matches = true;
        if (!is_first) continue;
        add_alternative(evaluator, score, score_of_term(evaluator, dictionary, term));
        CHECK(evaluator->found_count < COUNTS_MAX);
        if (dictionary >= FIELDS)
            evaluator->found[evaluator->found_count++] =
                (struct found_term){node, dictionary, term};
    }
    return matches;
}

/* Tries every position for child `at` and those after it. */
static bool has_window(const struct evaluator *evaluator, const struct model_node *node,
                       unsigned at, unsigned first, unsigned last) {
    if (at == node->count) return node->slop < 0 || last - first < node->slop + node->count;
    FOR_EACH_VALUE(value, evaluator->contents, evaluator->document) {
        unsigned position = value->position;
        if (!hits(evaluator, &node->children[at], value, WORDS) &&
            !hits(evaluator, &node->children[at], value, STEMS))
            continue;
        if (at > 0 && node->is_ordered && position <= last) continue;
        if (has_window(evaluator, node, at + 1, at == 0 || position < first ? position : first,
                       at == 0 || position > last ? position : last))
            return true;
    }
    return false;
}

/* --- numbers, positions and vectors ----------------------------------------------------------- */

static double kilometers_between(const struct model_node *circle, const double *position) {
    double radians = M_PI / 180;
    double across = sin((position[0] - circle->longitude) * radians / 2);
    double along = sin((position[1] - circle->latitude) * radians / 2);
    double share = along * along +
                   cos(position[1] * radians) * cos(circle->latitude * radians) * across * across;
    return 2 * 6372.797560856 * asin(sqrt(fmin(share, 1)));
}

static double distance_to(const struct evaluator *evaluator, const double *vector) {
    double squares = 0, product = 0, own_norm = 0, norm = 0;
    for (size_t i = 0; i < MODEL_DIMENSION; i++) {
        double own = evaluator->query->vector[i];
        squares += (own - vector[i]) * (own - vector[i]);
        product += own * vector[i];
        own_norm += own * own;
        norm += vector[i] * vector[i];
    }
    enum model_metric metric = evaluator->contents->index->metric;
    if (metric == METRIC_L2) return squares;
    return metric == METRIC_IP || product == 0 ? 1 - product : 1 - product / sqrt(own_norm * norm);
}

/* Infinite without a vector. */
static double nearest_distance(const struct evaluator *evaluator) {
    double nearest = INFINITY;
    FOR_EACH_VALUE(value, evaluator->contents, evaluator->document) {
        if (value->field == FIELD_V)
            nearest = fmin(nearest, distance_to(evaluator, value->numbers));
    }
    return nearest;
}

static bool is_inside(const struct model_node *node, const double *numbers) {
    if (node->kind == MODEL_CIRCLE) return kilometers_between(node, numbers) <= node->radius;
    return (node->excludes_min ? numbers[0] > node->min : numbers[0] >= node->min) &&
           (node->excludes_max ? numbers[0] < node->max : numbers[0] <= node->max);
}

/* --- trees ------------------------------------------------------------------------------------ */

static bool match_leaf(struct evaluator *evaluator, const struct model_node *node, double *score) {
    unsigned field = (unsigned)__builtin_ctz(node->fields);
    bool is_condition = node->kind >= MODEL_MISSING && node->kind <= MODEL_CIRCLE;
    if (is_condition && evaluator->query->scorer >= BM25) *score = weigh(evaluator, 1, 1);
    if (node->kind == MODEL_MISSING) return !evaluator->document->has[field];
    if (node->kind == MODEL_BALL) return nearest_distance(evaluator) <= node->radius;
    if (model_type_of(field) == MODEL_TAG) return match_terms(evaluator, node, field, score);
    if (model_type_of(field) == MODEL_TEXT) {
        bool has_stem = match_terms(evaluator, node, STEMS, score);
        return match_terms(evaluator, node, WORDS, score) || has_stem;
    }
    FOR_EACH_VALUE(value, evaluator->contents, evaluator->document) {
        if (value->field == field && is_inside(node, value->numbers)) return true;
    }
    return false;
}

/* Adds to the score if the node matches. */
static bool match(struct evaluator *evaluator, const struct model_node *node, double *score) {
    double sum = 0;
    unsigned matching = 0;
    size_t found_before = evaluator->found_count;
    for (unsigned i = 0; i < node->count; i++) {
        double part = 0;
        matching += match(evaluator, &node->children[i], &part);
        if (node->kind == MODEL_OR || node->kind == MODEL_TAGS)
            add_alternative(evaluator, &sum, part);
        else
            sum += part;
    }
    bool matches = true;
    if (node->kind == MODEL_ALL)
        sum = evaluator->query->has_knn ? 0 : weigh(evaluator, 1, 1);
    else if (node->kind == MODEL_AND)
        matches = matching == node->count;
    else if (node->kind == MODEL_OR || node->kind == MODEL_TAGS)
        matches = matching > 0;
    else if (node->kind == MODEL_NOT)
        matches = matching == 0;
    else if (node->kind == MODEL_NEAR || node->kind == MODEL_PHRASE)
        matches = has_window(evaluator, node, 0, 0, 0);
    else if (node->kind != MODEL_OPTIONAL)
        matches = match_leaf(evaluator, node, &sum);
    if (matches) *score += node->weight * sum;
    if (!matches) evaluator->found_count = found_before;
    return matches;
}

/* --- the distance between words --------------------------------------------------------------- */

static bool is_below(const struct model_node *node, const struct model_node *ancestor) {
    for (unsigned i = 0; i < ancestor->count; i++)
        if (is_below(node, &ancestor->children[i])) return true;
    return node == ancestor;
}

/* The operand of the group that has the node. The parser merges nested groups of one kind. */
static const struct model_node *operand_with(const struct model_node *node,
                                             const struct model_node *group) {
    const struct model_node *child = group->children;
    while (!is_below(node, child))
        child++;
    bool is_merged = child->kind == group->kind && child->weight == 1;
    return is_merged ? operand_with(node, child) : child;
}

/* The alternatives of one word are in this order: itself, its stem, and the stem as a word. */
static int compare_alternatives(const void *one, const void *other) {
    const struct found_term *a = one, *b = other;
    if (a->node->kind != MODEL_TERM) return strcmp(a->term, b->term);
    int a_rank = a->dictionary == STEMS ? 1 : strcasecmp(a->term, a->node->term) == 0 ? 0 : 2;
    int b_rank = b->dictionary == STEMS ? 1 : strcasecmp(b->term, b->node->term) == 0 ? 0 : 2;
    return a_rank - b_rank;
}

/* Whether the value has one of the found terms from `from` up to `to`. */
static bool has_found(const struct evaluator *evaluator, const struct model_value *value,
                      size_t from, size_t to) {
    for (const struct found_term *found = evaluator->found + from; found < evaluator->found + to;
         found++) {
        const char *term = term_in(value, found->dictionary);
        if (term != NULL && strcmp(term, found->term) == 0) return true;
    }
    return false;
}

/* Between the found terms before `middle` and those from it on. */
static double least_distance(const struct evaluator *evaluator, size_t from, size_t middle,
                             size_t to) {
    double least = INFINITY;
    FOR_EACH_VALUE(value, evaluator->contents, evaluator->document) {
        if (!has_found(evaluator, value, from, middle)) continue;
        FOR_EACH_VALUE(other, evaluator->contents, evaluator->document) {
            if (has_found(evaluator, other, middle, to))
                least = fmin(least, fabs((double)value->position - other->position));
        }
    }
    return least;
}

static double distance_of_words(struct evaluator *evaluator) {
    const struct model_node *root = &evaluator->query->nodes[0];
    while (root->kind == MODEL_OPTIONAL)
        root = root->children;
    const struct found_term *found = evaluator->found;
    if (root->count == 0)
        qsort(evaluator->found, evaluator->found_count, sizeof(*found), compare_alternatives);
    double squares = 0;
    for (size_t from = 0, middle = 0, to = 1; to <= evaluator->found_count; to++) {
        if (root->count > 0 && to < evaluator->found_count &&
            operand_with(found[to].node, root) == operand_with(found[middle].node, root))
            continue;
        if (middle > 0) squares += pow(least_distance(evaluator, from, middle, to), 2);
        from = middle;
        middle = to;
    }
    return fmax(1, floor(sqrt(squares)));
}

/* --- scores ----------------------------------------------------------------------------------- */

static unsigned top_frequency(const struct evaluator *evaluator) {
    unsigned top = 0;
    FOR_EACH_VALUE(value, evaluator->contents, evaluator->document) {
        for (unsigned dictionary = STEMS; dictionary <= WORDS; dictionary++) {
            const char *term = term_in(value, dictionary);
            unsigned frequency = term == NULL ? 0
                                              : frequency_in(evaluator->contents,
                                                             evaluator->document, dictionary, term);
            if (frequency > top) top = frequency;
        }
    }
    return top;
}

static double finish_score(struct evaluator *evaluator, double sum) {
    const struct model_query *query = evaluator->query;
    if (query->scorer == DISMAX) return sum;
    if (query->scorer == DOCSCORE) return evaluator->document->score;
    double score = sum * evaluator->document->score;
    if (query->scorer < BM25)
        return query->scorer == BM25STD_TANH ? tanh(score / query->tanh_factor) : score;
    if (!query->has_knn) score /= distance_of_words(evaluator);
    if (query->scorer == BM25) return score;
    unsigned norm = query->scorer == TFIDF ? top_frequency(evaluator) : evaluator->document->length;
    return norm == 0 ? 0 : score / norm;
}

static void normalize_scores(struct model_row *rows, size_t count) {
    double best = 0;
    for (size_t i = 0; i < count; i++)
        best = fmax(best, rows[i].score);
    for (size_t i = 0; i < count && best > 0; i++)
        rows[i].score /= best;
}

/* --- order ------------------------------------------------------------------------------------ */

static int compare_numbers(double a, double b) {
    return (a > b) - (a < b);
}

static int compare_distances(const void *one, const void *other) {
    const struct model_row *a = one, *b = other;
    int order = compare_numbers(a->distance, b->distance);
    return order != 0 ? order : strcmp(a->document->key, b->document->key);
}

size_t model_evaluate(const struct model_query *query, const struct model_contents *contents,
                      struct model_row *rows) {
    struct evaluator evaluator = {.query = query, .contents = contents};
    size_t count = 0;
    for (size_t i = 0; i < contents->count; i++) {
        evaluator.document = &contents->documents[i];
        struct model_row row = {evaluator.document, .distance = nearest_distance(&evaluator)};
        evaluator.found_count = 0;
        if (!match(&evaluator, &query->nodes[0], &row.score)) continue;
        row.score = finish_score(&evaluator, row.score);
        FOR_EACH_VALUE(value, contents, row.document) {
            row.marked_words += has_found(&evaluator, value, 0, evaluator.found_count);
        }
        if (!query->has_knn || isfinite(row.distance)) rows[count++] = row;
    }
    if (query->has_knn) {
        qsort(rows, count, sizeof(*rows), compare_distances);
        if (count > query->neighbors) count = query->neighbors;
    }
    if (query->scorer == BM25STD_NORM) normalize_scores(rows, count);
    return count;
}

/* NaN if it has none. */
static double first_number(const struct model_contents *contents,
                           const struct model_document *document, enum model_field field) {
    FOR_EACH_VALUE(value, contents, document) {
        if (value->field == field) return value->numbers[0];
    }
    return NAN;
}

static int compare_values(const struct evaluator *evaluator, const struct model_row *a,
                          const struct model_row *b) {
    const struct model_query *query = evaluator->query;
    enum model_field field = query->sort_by;
    int sign = query->is_descending ? -1 : 1;
    if (field == FIELDS)
        return query->has_knn ? sign * compare_numbers(a->distance, b->distance)
                              : compare_numbers(b->score, a->score);
    if (model_type_of(field) == MODEL_NUMERIC) {
        double x = first_number(evaluator->contents, a->document, field);
        double y = first_number(evaluator->contents, b->document, field);
        return isnan(x) || isnan(y) ? !!isnan(x) - !!isnan(y) : sign * compare_numbers(x, y);
    }
    if (!a->document->has[field] || !b->document->has[field])
        return b->document->has[field] - a->document->has[field];
    const char *x = a->document->sort_texts[field], *y = b->document->sort_texts[field];
    bool is_folded = evaluator->contents->index->fields[field].is_sortable;
    int order = is_folded ? strcasecmp(x, y) : strcmp(x, y);
    return sign * order;
}

static int compare_rows(const void *one, const void *other, void *evaluator) {
    const struct model_row *a = one, *b = other;
    int order = compare_values(evaluator, a, b);
    if (order != 0) return order;
    if (((const struct evaluator *)evaluator)->query->is_descending)
        return strcmp(b->document->key, a->document->key);
    return strcmp(a->document->key, b->document->key);
}

void model_sort(const struct model_query *query, const struct model_contents *contents,
                struct model_row *rows, size_t count) {
    qsort_r(rows, count, sizeof(*rows), compare_rows,
            &(struct evaluator){.query = query, .contents = contents});
}
