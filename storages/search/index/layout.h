/* layout.h: the inside of a search index, for the files of this folder. */
#pragma once

#include "base/table.h"
#include "storages/search/index/index.h"
#include "storages/search/vector/graph_file.h"

/* Its terms are the positions of fields, as two bytes. */
enum { DICTIONARY_MISSING = DICTIONARY_STEMS + 1 };
enum { SHARED_DICTIONARIES = DICTIONARY_MISSING + 1 - DICTIONARY_WORDS };

/* The statuses of the keys that an index stores. */
enum { STORED_STATUSES = DOCUMENT_VALID + 1 };

/* Arrays of two expiries are indexed by `is_date`: log time, and then wall time. */
#define NO_EXPIRY INT64_MAX

/* What an index stores about one key, in one allocation. A foreign key has one only if a field's
 * expiry may make it pass the FILTER. After the name, and aligned to 8 bytes, a valid key has:
 *
 *     words    32 bits each: the doubles of all fields, and then the slots of all vectors
 *     runs     48 bits each, in rising order: the end of its words (32), and the field's run_name()
 *     terms    48 bits each: the addresses of the posting lists that contain the document */
struct indexed_key {
    document_id id;
    union {
        uint64_t fingerprint; /* if valid: see struct analysis */
        const char *problem;  /* if invalid */
    };
    int64_t expiry_ms[2];
    union {
        float score;            /* if valid */
        uint32_t problem_field; /* if invalid */
    };
    uint32_t length, top_frequency;
    uint32_t name_size, word_count, term_count;
    uint16_t run_count;
    uint8_t status; /* enum document_status */
    char name[];
};

enum { RUN_SIZE = 6, TERM_ADDRESS_SIZE = 6 };

struct indexed_field {
    struct tree tree; /* TAG: its dictionary; NUMERIC and GEO: (number_key(), document) */
    struct vector_store *vectors;
    struct vector_graph *graph; /* or NULL; it owns the store */
    uint64_t invalid_keys;      /* because of their value in this field */
    struct graph_file_state file_state;
};

struct search_index {
    const struct schema *schema;
    struct analyzer *analyzer;
    struct table *keys;                   /* of struct indexed_key, by name; owns them */
    struct tree by_id[STORED_STATUSES];   /* (id, struct indexed_key *) */
    struct tree_position recent_document; /* speeds up the next lookup in by_id[DOCUMENT_VALID] */
    struct tree expiries[2];              /* (time_key(), id) */
    struct tree dictionaries[SHARED_DICTIONARIES];
    document_id last_id;
    uint64_t total_length, term_count, record_count;
    uint64_t costly_keys; /* invalid ones whose problem is document_too_costly */
    uint64_t memory;      /* without the table and the vectors */
    uint64_t vector_memory;
    uint64_t unlinked_vectors;
    uint32_t graph_count, graphs_with_work;
    uint32_t largest_node_size; /* of its graphs */
    /* By text_number: what one occurrence adds to a frequency. */
    uint32_t word_weights[SCHEMA_TEXT_FIELDS_MAX], stem_weights[SCHEMA_TEXT_FIELDS_MAX];
    uint32_t field_count;
    /* The first so many fields have been indexed for every key, except those that are marked. */
    uint32_t complete_fields;
    struct synonym_map synonyms;
    struct indexed_field fields[];
};

/* Both preserve the order. */
static inline uint64_t time_key(int64_t time_ms) {
    return (uint64_t)time_ms ^ 1ull << 63;
}

static inline uint64_t number_key(double number) {
    if (number == 0) number = 0; /* -0 equals 0 */
    uint64_t bits = load_u64(&number);
    return bits >> 63 ? ~bits : bits | 1ull << 63;
}

static inline uint32_t add_saturating_u32(uint32_t a, uint32_t b) {
    return a > UINT32_MAX - b ? UINT32_MAX : a + b;
}

static inline uint32_t run_name(uint32_t field, bool is_vector) {
    return (is_vector ? SCHEMA_FIELDS_MAX : 0) + field;
}

static inline struct bytes indexed_key_name(const struct indexed_key *key) {
    return bytes_of(key->name, key->name_size);
}

static inline bool indexed_key_is_costly(const struct indexed_key *key) {
    return key->status == DOCUMENT_INVALID && key->problem == document_too_costly;
}

static inline size_t indexed_key_words_offset(const struct indexed_key *key) {
    return (offsetof(struct indexed_key, name) + key->name_size + 7) & ~(size_t)7;
}

static inline size_t indexed_key_size(const struct indexed_key *key) {
    return indexed_key_words_offset(key) + key->word_count * sizeof(uint32_t) +
           (size_t)key->run_count * RUN_SIZE + (size_t)key->term_count * TERM_ADDRESS_SIZE;
}

static inline uint32_t *indexed_key_words(const struct indexed_key *key) {
    return (uint32_t *)((uintptr_t)key + indexed_key_words_offset(key));
}

static inline char *indexed_key_run_address(const struct indexed_key *key, uint32_t number) {
    return (char *)(indexed_key_words(key) + key->word_count) + (size_t)number * RUN_SIZE;
}

static inline char *indexed_key_term_address(const struct indexed_key *key, uint32_t number) {
    return indexed_key_run_address(key, key->run_count) + (size_t)number * TERM_ADDRESS_SIZE;
}

static inline struct postings *indexed_key_term(const struct indexed_key *key, uint32_t number) {
    const char *at = indexed_key_term_address(key, number);
    return (struct postings *)(load_u32(at) | (uintptr_t)load_u16(at + 4) << 32);
}

/* The values of one field. */
struct run {
    uint32_t field;
    uint32_t count; /* of doubles or slots */
    union {
        double *doubles;
        uint32_t *slots;
    };
};

static inline struct run indexed_key_run(const struct indexed_key *key, uint32_t number) {
    const char *at = indexed_key_run_address(key, number);
    uint32_t name = load_u16(at + 4);
    uint32_t start = number == 0 ? 0 : load_u32(at - RUN_SIZE);
    uint32_t words = load_u32(at) - start;
    return (struct run){.field = name % SCHEMA_FIELDS_MAX,
                        .count = name < SCHEMA_FIELDS_MAX ? words / 2 : words,
                        .slots = indexed_key_words(key) + start};
}

/* The count is 0 if the field has no value. */
static inline struct run indexed_key_find_run(const struct indexed_key *key, uint32_t name) {
    for (uint32_t low = 0, high = key->run_count; low < high;) {
        uint32_t middle = (low + high) / 2,
                 found = load_u16(indexed_key_run_address(key, middle) + 4);
        if (found == name) return indexed_key_run(key, middle);
        if (found < name)
            low = middle + 1;
        else
            high = middle;
    }
    return (struct run){0};
}
