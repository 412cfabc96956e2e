/* expansion.c: see expansion.h. `?` and edit distances count characters, not bytes. */
#include "storages/search/query/expansion.h"

#include "storages/json/json_text.h"

enum {
    COST_OF_TERM = 8,
    COST_OF_WILDCARD_STEP = 2,
    COST_OF_EDIT_CELL = 2,
    CHARACTER_SIZE_MAX = 4,
};

struct expansion {
    struct term_visitor visitor;
    struct evaluation *evaluation;
    const struct query_node *pattern;
    struct term_visitor *consumer;
    uint32_t *characters; /* of a fuzzy term */
    size_t character_count;
};

/* Reads the character at *at, which is within the text, and returns its bytes as one number. A byte
 * that is not valid UTF-8 is a character of its own. */
static uint32_t next_character(struct bytes text, size_t *at) {
    uint32_t character = (uint8_t)text.data[*at];
    size_t size = character < 0x80 ? 1 : json_utf8_size(text.data + *at, text.data + text.size);
    for (size_t i = 1; i < size; i++)
        character = character << 8 | (uint8_t)text.data[*at + i];
    *at += size == 0 ? 1 : size;
    return character;
}

/* --- wildcards -------------------------------------------------------------------------------- */

/* Matches one element of the pattern other than `*` with the next character of the term. */
static bool take_element(struct bytes pattern, size_t *in_pattern, struct bytes term,
                         size_t *in_term) {
    uint32_t wanted = next_character(pattern, in_pattern), found = next_character(term, in_term);
    if (wanted == '?') return true;
    if (wanted == '\\' && *in_pattern < pattern.size) wanted = next_character(pattern, in_pattern);
    return wanted == found;
}

/* After a mismatch only the last `*` takes one more character, so the time is at most the product
 * of the two sizes. */
static bool matches_wildcard(struct search_guard *guard, struct bytes pattern, struct bytes term) {
    size_t in_pattern = 0, in_term = 0, after_star = 0, star_end = 0;
    while (guard_spend(guard, COST_OF_WILDCARD_STEP)) {
        if (in_pattern < pattern.size && pattern.data[in_pattern] == '*') {
            after_star = ++in_pattern;
            star_end = in_term;
            if (after_star == pattern.size) return true;
        } else if (in_term == term.size) {
            return in_pattern == pattern.size;
        } else if (in_pattern == pattern.size ||
                   !take_element(pattern, &in_pattern, term, &in_term)) {
            if (after_star == 0) return false;
            (void)next_character(term, &star_end);
            in_pattern = after_star;
            in_term = star_end;
        }
    }
    return false;
}

static struct bytes literal_prefix(struct search_guard *guard, struct bytes pattern) {
    size_t size = 0;
    while (size < pattern.size && pattern.data[size] != '*' && pattern.data[size] != '?' &&
           pattern.data[size] != '\\' && guard_spend(guard, 1))
        size++;
    return bytes_of(pattern.data, size);
}

/* --- fuzzy terms ------------------------------------------------------------------------------ */

static bool decode_pattern(struct expansion *expansion) {
    struct bytes text = expansion->pattern->term.text;
    expansion->characters = evaluation_allocate(expansion->evaluation, text.size, sizeof(uint32_t));
    if (expansion->characters == NULL) return false;
    for (size_t at = 0; at < text.size;) {
        if (!guard_spend(expansion->evaluation->guard, 1)) return false;
        expansion->characters[expansion->character_count++] = next_character(text, &at);
    }
    return true;
}

static unsigned least(unsigned a, unsigned b) {
    return a < b ? a : b;
}

/* Levenshtein's matrix, of which only a band around the diagonal can be within the limit. After
 * `row` characters of the term, band[i] is the distance to the first row + i - limit characters of
 * the pattern. */
static bool matches_fuzzy(const struct expansion *expansion, struct bytes term) {
    const unsigned limit = expansion->pattern->term.edit_distance, width = 2 * limit + 1;
    const unsigned too_far = limit + 1;
    const size_t count = expansion->character_count;
    if (term.size + limit < count || term.size > (count + limit) * CHARACTER_SIZE_MAX) return false;

    unsigned band[2 * UINT8_MAX + 2];
    for (unsigned i = 0; i <= width; i++)
        band[i] = i < limit ? too_far : i - limit;
    size_t row = 0;
    for (size_t at = 0; at < term.size; row++) {
        if (!guard_spend(expansion->evaluation->guard, width * COST_OF_EDIT_CELL)) return false;
        uint32_t character = next_character(term, &at);
        unsigned left = too_far, best = too_far;
        for (unsigned i = 0; i < width; i++) {
            size_t column = row + i - limit; /* wraps around before the pattern's start */
            bool is_equal = column < count && expansion->characters[column] == character;
            left = band[i] = least(band[i] + !is_equal, least(band[i + 1], left) + 1);
            best = least(best, left);
        }
        if (best > limit) return false;
    }
    size_t last = count + limit - row;
    return last < width && band[last] <= limit;
}

/* --- the walk --------------------------------------------------------------------------------- */

static bool matches(const struct expansion *expansion, struct bytes term) {
    struct search_guard *guard = expansion->evaluation->guard;
    struct bytes text = expansion->pattern->term.text;
    switch (expansion->pattern->kind) {
    case QUERY_SUFFIX:
        return term.size >= text.size && guard_spend(guard, evaluation_cost_of_bytes(text.size)) &&
               bytes_equal(bytes_slice(term, term.size - text.size, text.size), text);
    case QUERY_INFIX:
        if (term.size < text.size || !guard_spend(guard, 8 + term.size)) return false;
        return text.size == 0 || memmem(term.data, term.size, text.data, text.size) != NULL;
    case QUERY_WILDCARD:
        return matches_wildcard(guard, text, term);
    case QUERY_FUZZY:
        return matches_fuzzy(expansion, term);
    default:
        CHECK(expansion->pattern->kind == QUERY_PREFIX);
        return true;
    }
}

static bool visit_term(struct term_visitor *visitor, struct bytes term,
                       const struct postings *postings) {
    struct expansion *expansion = (struct expansion *)visitor;
    if (matches(expansion, term) &&
        !expansion->consumer->visit(expansion->consumer, term, postings))
        return false;
    return guard_spend(expansion->evaluation->guard, COST_OF_TERM + term.size / 8);
}

void expansion_walk(struct evaluation *evaluation, const struct query_node *pattern,
                    struct term_visitor *visitor) {
    struct expansion expansion = {
        .visitor = {visit_term}, .evaluation = evaluation, .pattern = pattern, .consumer = visitor};
    struct bytes prefix = BYTES("");
    if (pattern->kind == QUERY_PREFIX) prefix = pattern->term.text;
    if (pattern->kind == QUERY_WILDCARD)
        prefix = literal_prefix(evaluation->guard, pattern->term.text);
    if (pattern->kind == QUERY_FUZZY && !decode_pattern(&expansion)) return;
    index_walk_terms(evaluation->index, pattern->term.dictionary, prefix, &expansion.visitor);
}

struct list_collector {
    struct term_visitor visitor;
    struct evaluation *evaluation;
    struct buffer *lists;
};

static bool collect_list(struct term_visitor *visitor, struct bytes term,
                         const struct postings *postings) {
    struct list_collector *collector = (struct list_collector *)visitor;
    (void)term;
    if (!evaluation_reserve(collector->evaluation, collector->lists, sizeof(void *))) return false;
    buffer_append(collector->lists, (const void *)&postings, sizeof(void *));
    return true;
}

void expansion_find(struct evaluation *evaluation, const struct query_node *pattern,
                    struct buffer *lists) {
    struct list_collector collector = {{collect_list}, evaluation, lists};
    expansion_walk(evaluation, pattern, &collector.visitor);
}
