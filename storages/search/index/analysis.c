/* analysis.c: see analysis.h. The distinct terms are found with a hash table of their numbers. Each
 * word and stem has a linked list of its occurrences. */
#include "storages/search/index/analysis.h"

#include "base/hash.h"
#include "storages/core/keyspace/item.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/search/index/layout.h"
#include "storages/search/index/postings.h"

enum { FIRST_SLOTS = 32, KEPT_UNITS_MAX = 200000, NONE = UINT32_MAX };
enum { UNITS_PER_KEY = 60, UNITS_PER_VALUE = 8, UNITS_PER_WORD = 30, UNITS_PER_STEM = 80 };
enum { BYTES_PER_TERM = 128, BYTES_PER_OCCURRENCE = 4, BYTES_PER_VALUE = 64, BYTES_PER_KEY = 128 };

#ifdef HAMOK_TINY_LIMITS
enum { UNASKED_BYTES = 64 << 10 };
#else
enum { UNASKED_BYTES = 4 << 20 }; /* of temporary memory */
#endif
/* Below this, the numbers of values, terms and occurrences fit in 32 bits, and so do positions. */
static const uint64_t temporary_bytes_max = 16ull << 30;

struct term {
    size_t offset; /* in `texts` */
    uint32_t size, hash, dictionary;
    uint32_t first, last; /* in `occurrences`, or NONE */
    uint32_t stem;        /* of a word: a term, possibly itself; NONE while it is unknown */
    uint32_t frequency;
};

struct linked_occurrence {
    struct occurrence occurrence;
    uint32_t next;
};

/* Whether the analysis may go on after it has used so much temporary memory. Its buffers double, so
 * they may take three times as much before the next call of the host. */
static bool may_use(struct analysis *analysis, uint64_t bytes) {
    if (LIKELY(bytes <= analysis->permitted_bytes)) return true;
    struct search_host *host = analysis->host;
    if (bytes <= temporary_bytes_max &&
        (host == NULL || host->may_grow == NULL || host->may_grow(host, 2 * bytes))) {
        analysis->permitted_bytes = bytes + bytes / 2;
        if (analysis->permitted_bytes > temporary_bytes_max)
            analysis->permitted_bytes = temporary_bytes_max;
        return true;
    }
    analysis->status = DOCUMENT_EXHAUSTED;
    analysis->refused_bytes = bytes <= temporary_bytes_max ? 3 * bytes : UINT64_MAX / 4;
    return false;
}

/* --- reading ---------------------------------------------------------------------------------- */

bool analysis_has_type(const struct schema *schema, const struct item *item) {
    return item != NULL && item_type_of(item) == (schema->is_json ? ITEM_JSON : ITEM_MAP);
}

static bool permits(struct json_budget *budget, uint64_t bytes) {
    if (!may_use((struct analysis *)budget, bytes)) budget->work = 0;
    return budget->work > 0;
}

static bool has_terms(const struct schema_field *field) {
    return field->type & (SCHEMA_TEXT | SCHEMA_TAG) && !(field->options & SCHEMA_NOINDEX);
}

static void collect_runs(struct analysis *analysis, const struct schema *schema, unsigned types) {
    const struct document_value *values = analysis->document.values;
    for (uint32_t start = 0, end = 0; start < analysis->document.value_count; start = end) {
        while (end < analysis->document.value_count && values[end].field == values[start].field)
            end++;
        if (!(schema->fields[values[start].field].type & types)) continue;
        struct analysis_run run = {&values[start], end - start};
        buffer_append(&analysis->runs, &run, sizeof(run));
        analysis->value_count += run.count;
    }
}

static void measure_values(struct analysis *analysis, const struct search_index *index) {
    const struct document *document = &analysis->document;
    uint64_t fingerprint = hash_chain(table_seed(index->keys), document->language);
    for (uint32_t i = 0; i < (index->field_count + 63) / 64; i++)
        fingerprint = hash_chain(fingerprint, document->missing[i]);
    for (uint32_t i = 0; i < document->value_count; i++) {
        const struct document_value *value = &document->values[i];
        const struct schema_field *field = &index->schema->fields[value->field];
        fingerprint = hash_chain(fingerprint, value->field);
        if (field->type == SCHEMA_VECTOR) analysis->value_bytes += value->vector.size;
        analysis->vector_count += field->type == SCHEMA_VECTOR;
        if (has_terms(field)) analysis->value_bytes += value->text.size;
        if (has_terms(field)) fingerprint = hash_bytes(value->text, fingerprint);
    }
    analysis->fingerprint = fingerprint;
    analysis->units +=
        (uint64_t)document->value_count * UNITS_PER_VALUE + analysis->value_bytes / 16;
}

void analysis_read(struct analysis *analysis, const struct search_index *index,
                   const struct storages *storages, const struct item *item) {
    const struct schema *schema = index->schema;
    analysis->status = DOCUMENT_FOREIGN;
    analysis->expiry_ms[0] = analysis->expiry_ms[1] = NO_EXPIRY;
    analysis->units = UNITS_PER_KEY;
    analysis->value_bytes = analysis->value_count = analysis->length = analysis->term_count = 0;
    analysis->vector_count = 0;
    analysis->runs.size = analysis->texts.size = analysis->occurrences.size = 0;
    if (!analysis_has_type(schema, item)) return;

    struct document *document = &analysis->document;
    analysis->budget = (struct json_budget){UINT64_MAX, permits};
    analysis->host = storages->search_host;
    analysis->permitted_bytes = UNASKED_BYTES;
    analysis->status = document_read(document, schema, storages, item, storages_now_ms(storages),
                                     &analysis->budget);
    analysis->problem = document->problem;
    analysis->problem_field = document->problem_field;
    if (analysis->status == DOCUMENT_EXHAUSTED) return;
    analysis->units += UINT64_MAX - analysis->budget.work;
    if (analysis->status != DOCUMENT_FOREIGN || schema->filter != NULL) {
        analysis->expiry_ms[0] = document->span_ms;
        analysis->expiry_ms[1] = document->date_ms;
    }
    if (analysis->status != DOCUMENT_VALID) return;
    measure_values(analysis, index);
    collect_runs(analysis, schema, SCHEMA_NUMERIC | SCHEMA_GEO);
    collect_runs(analysis, schema, SCHEMA_VECTOR);
}

/* --- terms ------------------------------------------------------------------------------------ */

static struct term *term_at(const struct analysis *analysis, uint32_t number) {
    return (struct term *)(void *)analysis->terms.data + number;
}

static struct bytes text_of(const struct analysis *analysis, const struct term *term) {
    return bytes_slice(buffer_bytes(&analysis->texts), term->offset, term->size);
}

static struct linked_occurrence *occurrence_at(const struct analysis *analysis, uint32_t number) {
    return (struct linked_occurrence *)(void *)analysis->occurrences.data + number;
}

static uint32_t slot_count(const struct analysis *analysis) {
    return (uint32_t)(analysis->slots.size / sizeof(uint32_t));
}

static uint32_t *slot_at(const struct analysis *analysis, uint32_t number) {
    return (uint32_t *)(void *)analysis->slots.data + (number & (slot_count(analysis) - 1));
}

static void resize_slots(struct analysis *analysis, uint32_t count) {
    size_t size = count * sizeof(uint32_t);
    analysis->slots.size = 0;
    memset(buffer_reserve(&analysis->slots, size), 0xff, size);
    analysis->slots.size = size;
    for (uint32_t number = 0; number < analysis->term_count; number++) {
        uint32_t at = term_at(analysis, number)->hash;
        while (*slot_at(analysis, at) != NONE)
            at++;
        *slot_at(analysis, at) = number;
    }
}

/* Returns the term's number. */
static uint32_t add_term(struct analysis *analysis, uint32_t dictionary, struct bytes text) {
    uint32_t hash = (uint32_t)hash_bytes(text, analysis->fingerprint + dictionary), at = hash;
    for (; *slot_at(analysis, at) != NONE; at++) {
        const struct term *term = term_at(analysis, *slot_at(analysis, at));
        if (term->hash == hash && term->dictionary == dictionary &&
            bytes_equal(text_of(analysis, term), text))
            return *slot_at(analysis, at);
    }
    struct term term = {
        analysis->texts.size, (uint32_t)text.size, hash, dictionary, NONE, NONE, NONE, 0};
    buffer_append(&analysis->terms, &term, sizeof(term));
    buffer_append_bytes(&analysis->texts, text);
    *slot_at(analysis, at) = analysis->term_count++;
    if (analysis->term_count > slot_count(analysis) / 2)
        resize_slots(analysis, 4 * slot_count(analysis));
    return analysis->term_count - 1;
}

static void add_occurrence(struct analysis *analysis, uint32_t number,
                           const struct schema_field *field, const uint32_t *weights) {
    uint32_t added = (uint32_t)(analysis->occurrences.size / sizeof(struct linked_occurrence));
    struct linked_occurrence linked = {{analysis->position, field->text_number}, NONE};
    buffer_append(&analysis->occurrences, &linked, sizeof(linked));
    struct term *term = term_at(analysis, number);
    *(term->last == NONE ? &term->first : &occurrence_at(analysis, term->last)->next) = added;
    term->last = added;
    term->frequency = add_saturating_u32(term->frequency, weights[field->text_number]);
    if (term->frequency > analysis->top_frequency) analysis->top_frequency = term->frequency;
}

static void add_word(struct analysis *analysis, const struct search_index *index,
                     const struct schema_field *field, struct bytes word) {
    uint32_t number = add_term(analysis, DICTIONARY_WORDS, word);
    add_occurrence(analysis, number, field, index->word_weights);
    if (!text_is_stemmed(word, field)) return;
    uint32_t stem = term_at(analysis, number)->stem;
    if (stem == NONE) {
        struct bytes text = analyzer_stem(index->analyzer, analysis->document.language, word);
        stem = bytes_equal(text, word) ? number : add_term(analysis, DICTIONARY_STEMS, text);
        term_at(analysis, number)->stem = stem;
        analysis->units += UNITS_PER_STEM;
    }
    if (stem != number) add_occurrence(analysis, stem, field, index->stem_weights);
}

/* Counts a word or a tag. Returns false if there is no memory for it. */
static bool count_value(struct analysis *analysis) {
    analysis->value_count++;
    return may_use(analysis, analysis->scratch.size + analysis->terms.size + analysis->slots.size +
                                 analysis->texts.size + analysis->occurrences.size);
}

static void add_text(struct analysis *analysis, const struct search_index *index,
                     const struct schema_field *field, struct bytes text) {
    if (text.size == 0 && field->options & SCHEMA_INDEXEMPTY && count_value(analysis)) {
        add_word(analysis, index, field, text);
        analysis->position++;
    }
    while (text_next_word(&text, &analysis->scratch) && count_value(analysis)) {
        struct bytes word = buffer_bytes(&analysis->scratch);
        if (analyzer_is_stop_word(index->analyzer, word)) continue;
        add_word(analysis, index, field, word);
        analysis->length =
            add_saturating_u32(analysis->length, index->word_weights[field->text_number]);
        analysis->position++;
    }
}

static void add_tags(struct analysis *analysis, const struct schema_field *field,
                     uint32_t dictionary, struct bytes text) {
    while (text_next_tag(&text, field, &analysis->scratch) && count_value(analysis))
        add_term(analysis, dictionary, buffer_bytes(&analysis->scratch));
}

static void add_missing_fields(struct analysis *analysis, const struct schema *schema) {
    for (uint32_t i = 0; i < (schema->field_count + 63) / 64; i++) {
        for (uint64_t bits = analysis->document.missing[i]; bits != 0; bits &= bits - 1) {
            uint16_t field = (uint16_t)(64 * i + (uint32_t)__builtin_ctzll(bits));
            add_term(analysis, DICTIONARY_MISSING, bytes_of(&field, sizeof(field)));
        }
    }
}

void analysis_find_terms(struct analysis *analysis, const struct search_index *index) {
    if (analysis->status != DOCUMENT_VALID) return;
    analysis->terms.size = analysis->position = analysis->top_frequency = 0;
    analysis->permitted_bytes = UNASKED_BYTES;
    resize_slots(analysis, FIRST_SLOTS);
    for (uint32_t i = 0; i < analysis->document.value_count && analysis->status == DOCUMENT_VALID;
         i++) {
        const struct document_value *value = &analysis->document.values[i];
        const struct schema_field *field = &index->schema->fields[value->field];
        if (!has_terms(field)) continue;
        struct bytes text = value->text.size == 0 ? BYTES("") : value->text;
        if (!may_use(analysis, text.size)) return; /* It may be one word. */
        if (field->type == SCHEMA_TEXT) {
            if (i > 0 && value[-1].field == value->field && analysis->position < UINT32_MAX / 2)
                analysis->position += POSITION_GAP;
            add_text(analysis, index, field, text);
        } else {
            add_tags(analysis, field, value->field, text);
        }
        analysis->units += text.size;
    }
    add_missing_fields(analysis, index->schema);
    analysis->units += analysis->value_count * UNITS_PER_WORD;
}

bool analysis_is_stored(const struct analysis *analysis) {
    return analysis->status != DOCUMENT_FOREIGN || analysis->expiry_ms[0] != NO_EXPIRY ||
           analysis->expiry_ms[1] != NO_EXPIRY;
}

struct analysis_term analysis_term(const struct analysis *analysis, uint32_t number) {
    const struct term *term = term_at(analysis, number);
    return (struct analysis_term){term->dictionary, text_of(analysis, term)};
}

struct bytes analysis_occurrences(struct analysis *analysis, uint32_t number) {
    const struct term *term = term_at(analysis, number);
    analysis->scratch.size = 0;
    struct occurrence previous = {0};
    for (uint32_t at = term->first; at != NONE; at = occurrence_at(analysis, at)->next) {
        postings_encode(previous, occurrence_at(analysis, at)->occurrence, &analysis->scratch);
        previous = occurrence_at(analysis, at)->occurrence;
    }
    return buffer_bytes(&analysis->scratch);
}

uint64_t analysis_growth(const struct analysis *analysis, const struct search_index *index) {
    if (analysis->status != DOCUMENT_VALID) return BYTES_PER_KEY;
    uint64_t occurrences = analysis->occurrences.size / sizeof(struct linked_occurrence);
    return BYTES_PER_KEY + analysis->value_bytes + analysis->texts.size +
           (uint64_t)analysis->term_count * BYTES_PER_TERM + occurrences * BYTES_PER_OCCURRENCE +
           (uint64_t)analysis->document.value_count * BYTES_PER_VALUE +
           (uint64_t)analysis->vector_count * index->largest_node_size;
}

void analysis_trim(struct analysis *analysis) {
    if (analysis->units > KEPT_UNITS_MAX || analysis->status == DOCUMENT_EXHAUSTED)
        analysis_clear(analysis);
}

void analysis_clear(struct analysis *analysis) {
    document_clear(&analysis->document);
    struct buffer *buffers[] = {&analysis->runs,  &analysis->terms,       &analysis->slots,
                                &analysis->texts, &analysis->occurrences, &analysis->scratch};
    for (size_t i = 0; i < COUNT_OF(buffers); i++)
        buffer_clear(buffers[i]);
}
