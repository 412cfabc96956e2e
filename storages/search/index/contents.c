/* contents.c: see contents.h. */
#include "storages/search/index/contents.h"

#include "base/memory.h"
#include "storages/search/index/dictionary.h"
#include "storages/search/index/layout.h"
#include "storages/search/index/postings.h"

/* The costs are those of an index that is far larger than the processor's caches. */
enum {
    UNITS_PER_KEY = 120,
    UNITS_PER_TERM = 100,     /* to add a document to a list */
    UNITS_PER_REMOVAL = 180,  /* to remove it */
    UNITS_PER_NEW_TERM = 250, /* either one, if the term enters or leaves its dictionary */
    UNITS_PER_NUMBER = 160,
    UNITS_PER_EXPIRY = 100,
    UNITS_PER_VECTOR = 60,
    VECTOR_BYTES_PER_UNIT = 3, /* mostly for page faults */
};

enum { ENTRIES_PER_ALLOCATION = 16, WEIGHT_MAX = 1 << 24, STEM_DIVISOR = 5, NO_SLOT = UINT32_MAX };

/* --- the totals of vector fields -------------------------------------------------------------- */

/* The factor is 1 or -1. */
static void add_to_totals(struct search_index *index, uint32_t field, int factor) {
    const struct vector_graph *graph = index->fields[field].graph;
    index->vector_memory += (uint64_t)factor * index_vector_memory(index, field);
    if (graph == NULL) return;
    index->unlinked_vectors += (uint64_t)factor * vector_graph_report(graph).unlinked;
    index->graphs_with_work += (uint32_t)factor * vector_graph_has_work(graph);
}

void contents_begin_vector_change(struct search_index *index, uint32_t field) {
    add_to_totals(index, field, -1);
}

void contents_end_vector_change(struct search_index *index, uint32_t field) {
    add_to_totals(index, field, 1);
}

/* --- life ------------------------------------------------------------------------------------- */

static struct bytes name_of(const void *key) {
    return indexed_key_name(key);
}

static void create_vectors(struct search_index *index, uint32_t position, uint64_t hash_seed,
                           struct search_host *host) {
    const struct schema_vector *vector = &index->schema->fields[position].vector;
    struct indexed_field *field = &index->fields[position];
    if (vector->algorithm == VECTOR_HNSW &&
        (host == NULL || host->omits_graphs == NULL || !host->omits_graphs(host))) {
        field->graph = vector_graph_create(
            &(struct graph_parameters){vector->shape, vector->links, vector->ef_construction,
                                       host == NULL ? NULL : host->kernels, hash_seed});
        field->vectors = vector_graph_store(field->graph);
        uint32_t node_size = (uint32_t)vector_graph_report(field->graph).node_size;
        if (node_size > index->largest_node_size) index->largest_node_size = node_size;
        index->graph_count++;
    } else {
        field->vectors = vector_store_create(vector->shape);
    }
    contents_end_vector_change(index, position);
}

static uint32_t round_weight(double weight) {
    return weight < 1 ? 1 : weight < WEIGHT_MAX ? (uint32_t)weight : WEIGHT_MAX;
}

struct search_index *contents_create(const struct schema *schema, uint64_t hash_seed,
                                     struct search_host *host) {
    struct search_index *index = memory_allocate_zeroed(sizeof(*index));
    index->analyzer = analyzer_create(schema, hash_seed);
    index->keys = table_create(name_of, hash_seed);
    index->memory = sizeof(*index);
    return contents_extend(index, schema, hash_seed, host);
}

struct search_index *contents_extend(struct search_index *index, const struct schema *schema,
                                     uint64_t hash_seed, struct search_host *host) {
    uint32_t first = index->field_count;
    size_t added = (schema->field_count - first) * sizeof(struct indexed_field);
    index = memory_resize(index, sizeof(*index) + first * sizeof(struct indexed_field) + added);
    memset(&index->fields[first], 0, added);
    schema_release(index->schema);
    index->schema = schema_retain(schema);
    index->memory += added;
    index->field_count = schema->field_count;
    for (uint32_t i = first; i < schema->field_count; i++) {
        const struct schema_field *field = &schema->fields[i];
        if (field->type == SCHEMA_TEXT) {
            index->word_weights[field->text_number] = round_weight(field->weight);
            index->stem_weights[field->text_number] = round_weight(field->weight / STEM_DIVISOR);
        } else if (field->type == SCHEMA_VECTOR) {
            create_vectors(index, i, hash_seed, host);
        }
    }
    return index;
}

static void release_key(struct search_index *index, struct indexed_key *key) {
    index->memory -= memory_round_up(indexed_key_size(key));
    memory_release(key);
}

static bool discard_entries(struct tree *tree, uint64_t *budget, uint64_t *memory) {
    while (tree->count > 0 && *budget > 0) {
        tree_discard_last(tree, memory);
        *budget -= tree->count % ENTRIES_PER_ALLOCATION == 0;
    }
    return tree->count == 0;
}

static bool discard_keys(struct search_index *index, struct tree *keys, uint64_t *budget) {
    for (; keys->count > 0 && *budget > 0; --*budget) {
        release_key(index, tree_at(tree_last(keys))->pointer);
        tree_discard_last(keys, &index->memory);
    }
    return keys->count == 0;
}

static bool discard_field(struct search_index *index, uint32_t position, uint64_t *budget) {
    struct indexed_field *field = &index->fields[position];
    if (field->vectors != NULL) {
        contents_begin_vector_change(index, position);
        bool is_gone = field->graph != NULL ? vector_graph_destroy_some(field->graph, budget)
                                            : vector_store_destroy_some(field->vectors, budget);
        if (!is_gone) contents_end_vector_change(index, position);
        return is_gone;
    }
    return index->schema->fields[position].type == SCHEMA_TAG
               ? dictionary_destroy_some(&field->tree, budget, &index->memory)
               : discard_entries(&field->tree, budget, &index->memory);
}

bool contents_destroy_some(struct search_index *index, uint64_t *budget) {
    for (; index->field_count > 0; index->field_count--)
        if (!discard_field(index, index->field_count - 1, budget)) return false;
    for (size_t i = 0; i < COUNT_OF(index->dictionaries); i++)
        if (!dictionary_destroy_some(&index->dictionaries[i], budget, &index->memory)) return false;
    for (size_t i = 0; i < COUNT_OF(index->expiries); i++)
        if (!discard_entries(&index->expiries[i], budget, &index->memory)) return false;
    for (size_t i = 0; i < COUNT_OF(index->by_id); i++)
        if (!discard_keys(index, &index->by_id[i], budget)) return false;
    if (!synonym_map_clear_some(&index->synonyms, budget)) return false;
    if (!table_destroy_some(index->keys, budget)) return false;
    analyzer_destroy(index->analyzer);
    schema_release(index->schema);
    memory_release(index);
    return true;
}

uint64_t contents_memory(const struct search_index *index) {
    return index->memory + index->vector_memory + table_memory(index->keys) +
           synonym_map_memory(&index->synonyms);
}

/* --- expiries --------------------------------------------------------------------------------- */

static uint64_t set_expiries(struct search_index *index, struct indexed_key *key,
                             const int64_t expiry_ms[2]) {
    uint64_t units = 0;
    for (size_t kind = 0; kind < 2; kind++) {
        if (key->expiry_ms[kind] == expiry_ms[kind]) continue;
        struct tree_probe before = tree_pair(time_key(key->expiry_ms[kind]), key->id);
        struct tree_probe after = tree_pair(time_key(expiry_ms[kind]), key->id);
        if (key->expiry_ms[kind] != NO_EXPIRY)
            units += tree_remove(&index->expiries[kind], &before, &index->memory);
        if (expiry_ms[kind] != NO_EXPIRY)
            units += tree_insert(&index->expiries[kind], &after, &index->memory);
        key->expiry_ms[kind] = expiry_ms[kind];
    }
    return units * UNITS_PER_EXPIRY;
}

int64_t contents_next_expiry_ms(const struct search_index *index, bool is_date) {
    const struct tree_node *root = index->expiries[is_date].root;
    return root == NULL ? NO_EXPIRY : (int64_t)(root->entries[0].key ^ time_key(0));
}

struct bytes contents_next_to_expire(const struct search_index *index, bool is_date) {
    struct tree_probe probe = tree_key(tree_at(tree_first(&index->expiries[is_date]))->number);
    const struct tree_entry *found = NULL;
    for (size_t status = 0; status < STORED_STATUSES && found == NULL; status++)
        found = tree_find(&index->by_id[status], &probe);
    CHECK(found != NULL);
    return indexed_key_name(found->pointer);
}

uint64_t contents_count_due(const struct search_index *index, bool is_date, int64_t now_ms) {
    if (contents_next_expiry_ms(index, is_date) > now_ms) return 0;
    struct tree_probe probe = tree_pair(time_key(now_ms), DOCUMENT_END);
    return tree_rank(&index->expiries[is_date], &probe);
}

/* --- numbers and vectors ---------------------------------------------------------------------- */

static const struct analysis_run *analysis_run_at(const struct analysis *analysis,
                                                  uint32_t number) {
    return (const struct analysis_run *)(const void *)analysis->runs.data + number;
}

static enum schema_type type_of(const struct search_index *index, uint32_t field) {
    return index->schema->fields[field].type;
}

static double double_at(enum schema_type type, const struct analysis_run *source, uint32_t number) {
    if (type == SCHEMA_NUMERIC) return source->values[number].number;
    const struct geo_position *position = &source->values[number / 2].position;
    return number % 2 == 0 ? position->latitude : position->longitude;
}

/* Inserts a run's numbers or latitudes into the field's tree, or removes them. Equal ones share an
 * entry. */
static uint64_t change_numbers(struct search_index *index, document_id document, struct run run,
                               bool (*change)(struct tree *, const struct tree_probe *,
                                              uint64_t *)) {
    const struct schema_field *field = &index->schema->fields[run.field];
    if (field->options & SCHEMA_NOINDEX) return 0;
    uint32_t step = field->type == SCHEMA_GEO ? 2 : 1;
    for (uint32_t i = 0; i < run.count; i += step) {
        struct tree_probe probe = tree_pair(number_key(run.doubles[i]), document);
        change(&index->fields[run.field].tree, &probe, &index->memory);
    }
    return (uint64_t)run.count / step * UNITS_PER_NUMBER;
}

static uint64_t store_numbers(struct search_index *index, document_id document, struct run run,
                              const struct analysis_run *source) {
    for (uint32_t i = 0; i < run.count; i++)
        run.doubles[i] = double_at(type_of(index, run.field), source, i);
    return change_numbers(index, document, run, tree_insert);
}

static bool has_numbers(enum schema_type type, struct run run, const struct analysis_run *source) {
    for (uint32_t i = 0; i < run.count; i++) {
        double wanted = double_at(type, source, i);
        if (load_u64(&wanted) != load_u64(&run.doubles[i])) return false;
    }
    return true;
}

static uint32_t add_vector(struct indexed_field *field, struct bytes vector, document_id document) {
    return field->graph != NULL ? vector_graph_add(field->graph, vector, document)
                                : vector_store_add(field->vectors, vector, document);
}

static void remove_vector(struct indexed_field *field, uint32_t slot) {
    if (slot == NO_SLOT) return;
    if (field->graph != NULL)
        vector_graph_remove(field->graph, slot);
    else
        vector_store_remove(field->vectors, slot);
}

/* Takes over each slot of `old`, which may be `run` itself, whose vector has not changed. */
static uint64_t store_vectors(struct search_index *index, document_id document, struct run run,
                              const struct analysis_run *source, struct run old) {
    struct indexed_field *field = &index->fields[run.field];
    struct vector_store *store = field->vectors;
    uint64_t units = (uint64_t)run.count * UNITS_PER_VECTOR;
    contents_begin_vector_change(index, run.field);
    for (uint32_t i = 0; i < run.count; i++) {
        struct bytes vector = source->values[i].vector;
        uint32_t slot = i < old.count ? old.slots[i] : NO_SLOT;
        if (i < old.count) old.slots[i] = NO_SLOT;
        if (slot != NO_SLOT && vector_store_equals(store, slot, vector)) {
            vector_store_set_owner(store, slot, document);
        } else {
            remove_vector(field, slot);
            slot = add_vector(field, vector, document);
            units += (vector.size + index->largest_node_size) / VECTOR_BYTES_PER_UNIT;
        }
        run.slots[i] = slot;
    }
    contents_end_vector_change(index, run.field);
    return units;
}

static uint64_t remove_vectors(struct search_index *index, struct run run) {
    contents_begin_vector_change(index, run.field);
    for (uint32_t i = 0; i < run.count; i++)
        remove_vector(&index->fields[run.field], run.slots[i]);
    contents_end_vector_change(index, run.field);
    return (uint64_t)run.count * UNITS_PER_VECTOR;
}

/* --- keys ------------------------------------------------------------------------------------- */

bool contents_has_terms(const struct indexed_key *key, const struct analysis *analysis) {
    return key != NULL && key->status == DOCUMENT_VALID && analysis->status == DOCUMENT_VALID &&
           key->fingerprint == analysis->fingerprint;
}

uint64_t contents_amend(struct search_index *index, struct indexed_key *key,
                        const struct analysis *analysis) {
    uint64_t units = set_expiries(index, key, analysis->expiry_ms);
    key->score = analysis->document.score;
    for (uint32_t i = 0; i < key->run_count; i++) {
        struct run run = indexed_key_run(key, i);
        const struct analysis_run *source = analysis_run_at(analysis, i);
        if (type_of(index, run.field) == SCHEMA_VECTOR) {
            units += store_vectors(index, key->id, run, source, run);
        } else if (!has_numbers(type_of(index, run.field), run, source)) {
            units += change_numbers(index, key->id, run, tree_remove);
            units += store_numbers(index, key->id, run, source);
        }
    }
    return units;
}

static uint32_t word_count_of(const struct search_index *index, const struct analysis_run *source) {
    enum schema_type type = type_of(index, source->values[0].field);
    return source->count * (type == SCHEMA_GEO ? 4 : type == SCHEMA_NUMERIC ? 2 : 1);
}

/* Its words and terms are not set yet. */
static struct indexed_key *create_key(struct search_index *index, struct bytes name,
                                      const struct analysis *analysis) {
    struct indexed_key head = {.id = ++index->last_id,
                               .problem = analysis->problem,
                               .problem_field = analysis->problem_field,
                               .expiry_ms = {NO_EXPIRY, NO_EXPIRY},
                               .name_size = (uint32_t)name.size,
                               .status = (uint8_t)analysis->status};
    if (analysis->status == DOCUMENT_VALID) {
        head.fingerprint = analysis->fingerprint;
        head.score = analysis->document.score;
        head.length = analysis->length;
        head.top_frequency = analysis->top_frequency;
        head.term_count = analysis->term_count;
        head.run_count = (uint16_t)(analysis->runs.size / sizeof(struct analysis_run));
    }
    for (uint32_t i = 0; i < head.run_count; i++)
        head.word_count += word_count_of(index, analysis_run_at(analysis, i));

    struct indexed_key *key = memory_allocate(indexed_key_size(&head));
    index->memory += memory_round_up(indexed_key_size(&head));
    *key = head;
    if (name.size > 0) memcpy(key->name, name.data, name.size);
    for (uint32_t i = 0, end = 0; i < key->run_count; i++) {
        uint32_t field = analysis_run_at(analysis, i)->values[0].field;
        end += word_count_of(index, analysis_run_at(analysis, i));
        char *at = indexed_key_run_address(key, i);
        store_u32(at, end);
        store_u16(at + 4, (uint16_t)run_name(field, type_of(index, field) == SCHEMA_VECTOR));
    }
    return key;
}

/* For a loop over the key's terms, which is at this one. */
static void prefetch_terms(const struct indexed_key *key, uint32_t number) {
    for (unsigned stage = 0; stage < POSTINGS_PREFETCH_STAGES; stage++) {
        uint32_t ahead = number + POSTINGS_PREFETCH_STAGES - stage;
        if (ahead < key->term_count) postings_prefetch(indexed_key_term(key, ahead), stage);
    }
}

static uint64_t add_terms(struct search_index *index, struct indexed_key *key,
                          struct analysis *analysis) {
    for (uint32_t i = 0; i < key->term_count; i++) {
        struct analysis_term term = analysis_term(analysis, i);
        uintptr_t address = (uintptr_t)dictionary_open(index, term.dictionary, term.text);
        CHECK(address >> 8 * TERM_ADDRESS_SIZE == 0); /* as in base/table.h */
        memcpy(indexed_key_term_address(key, i), &address, TERM_ADDRESS_SIZE);
        postings_prefetch(indexed_key_term(key, i), 0);
    }
    uint64_t units = 0;
    for (uint32_t i = 0; i < key->term_count; i++) {
        struct postings *postings = indexed_key_term(key, i);
        prefetch_terms(key, i);
        units += postings_count(postings) == 0 ? UNITS_PER_NEW_TERM : UNITS_PER_TERM;
        postings_add(postings, key->id, analysis_occurrences(analysis, i), &index->memory);
    }
    return units;
}

static uint64_t remove_terms(struct search_index *index, const struct indexed_key *key) {
    uint64_t units = 0;
    for (uint32_t i = 0; i < key->term_count; i++) {
        prefetch_terms(key, i);
        bool is_gone = dictionary_remove(index, indexed_key_term(key, i), key->id);
        units += is_gone ? UNITS_PER_NEW_TERM : UNITS_PER_REMOVAL;
    }
    return units;
}

static bool has_invalid_field(const struct search_index *index, const struct indexed_key *key) {
    return key->status == DOCUMENT_INVALID && key->problem_field < index->field_count;
}

/* `old` may be NULL. */
static uint64_t link_key(struct search_index *index, struct indexed_key *key,
                         struct analysis *analysis, const struct indexed_key *old) {
    tree_insert(&index->by_id[key->status],
                &(struct tree_probe){.entry = {.key = key->id, .pointer = key}}, &index->memory);
    uint64_t units = UNITS_PER_KEY + set_expiries(index, key, analysis->expiry_ms);
    for (uint32_t i = 0; i < key->run_count; i++) {
        struct run run = indexed_key_run(key, i), old_run = {0};
        if (type_of(index, run.field) == SCHEMA_VECTOR) {
            if (old != NULL) old_run = indexed_key_find_run(old, run_name(run.field, true));
            units += store_vectors(index, key->id, run, analysis_run_at(analysis, i), old_run);
        } else {
            units += store_numbers(index, key->id, run, analysis_run_at(analysis, i));
        }
    }
    if (has_invalid_field(index, key)) index->fields[key->problem_field].invalid_keys++;
    index->costly_keys += indexed_key_is_costly(key);
    index->total_length += key->length;
    index->record_count += key->term_count;
    return units + add_terms(index, key, analysis);
}

static uint64_t unlink_key(struct search_index *index, struct indexed_key *key) {
    struct tree_probe probe = tree_key(key->id);
    CHECK(tree_remove(&index->by_id[key->status], &probe, &index->memory));
    uint64_t units = UNITS_PER_KEY + set_expiries(index, key, (int64_t[]){NO_EXPIRY, NO_EXPIRY});
    for (uint32_t i = 0; i < key->run_count; i++) {
        struct run run = indexed_key_run(key, i);
        units += type_of(index, run.field) == SCHEMA_VECTOR
                     ? remove_vectors(index, run)
                     : change_numbers(index, key->id, run, tree_remove);
    }
    if (has_invalid_field(index, key)) index->fields[key->problem_field].invalid_keys--;
    index->costly_keys -= indexed_key_is_costly(key);
    index->total_length -= key->length;
    index->record_count -= key->term_count;
    return units + remove_terms(index, key);
}

/* The new version is added first, so that the terms and vectors of both are kept. */
uint64_t contents_replace(struct search_index *index, uint32_t position, struct bytes name,
                          uint64_t hash, struct analysis *analysis) {
    struct indexed_key *old = position == TABLE_NONE ? NULL : table_at(index->keys, position);
    uint64_t units = 0;
    index->recent_document = (struct tree_position){0};
    if (analysis_is_stored(analysis)) {
        struct indexed_key *key = create_key(index, name, analysis);
        units += link_key(index, key, analysis, old);
        if (old == NULL)
            table_add_hashed(index->keys, key, hash);
        else
            table_replace(index->keys, position, key);
    } else if (old != NULL) {
        table_remove(index->keys, position);
    }
    if (old == NULL) return units;
    units += unlink_key(index, old);
    release_key(index, old);
    return units;
}
