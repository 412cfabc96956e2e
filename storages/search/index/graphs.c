/* graphs.c: see graphs.h. */
#include "storages/search/index/graphs.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/random.h"
#include "storages/core/keyspace/state.h"
#include "storages/search/index/contents.h"
#include "storages/search/index/indexer.h"
#include "storages/search/index/key_graphs.h"
#include "storages/search/index/layout.h"

enum {
    UNSAVED_DIVISOR = 32, /* a graph is saved when this part of it has changed */
    RESTORE_BYTES_PER_VECTOR = 32,
};

static struct indexer *indexer_at(const struct indexing *indexing, uint32_t position) {
    return table_at(indexing->indexers, position);
}

static void end_change(struct indexer *indexer, uint32_t field) {
    contents_end_vector_change(indexer->contents, field);
    indexer_review(indexer);
}

/* --- linking ---------------------------------------------------------------------------------- */

static bool has_work(const struct indexing *indexing) {
    return indexing != NULL && indexing->totals[FIGURE_GRAPHS_WITH_WORK] > 0;
}

bool graphs_have_work(struct storages *storages) {
    return key_graphs_have_work(storages) || has_work(indexing_of(storages));
}

/* Moves the turn to the first graph with work from its present place on. There is one. */
static struct indexer *find_work(struct indexing *indexing) {
    for (;; indexing->linking_position++, indexing->linking_field = 0) {
        if (indexing->linking_position >= table_size(indexing->indexers))
            indexing->linking_position = 0;
        struct indexer *indexer = indexer_at(indexing, indexing->linking_position);
        if (indexer->figures[FIGURE_GRAPHS_WITH_WORK] == 0) continue;
        for (; indexing->linking_field < indexer->schema->field_count; indexing->linking_field++) {
            const struct vector_graph *graph =
                indexer->contents->fields[indexing->linking_field].graph;
            if (graph != NULL && vector_graph_has_work(graph)) return indexer;
        }
    }
}

/* The turn passes on only between two vectors, so that few graphs hold temporary memory. */
static void work_on_indexes(struct indexing *indexing, uint64_t units) {
    host_note_linking(indexing->storages->search_host, true);
    for (uint64_t done = 0; done < units && has_work(indexing);) {
        struct indexer *indexer = find_work(indexing);
        uint32_t field = indexing->linking_field;
        struct vector_graph *graph = indexer->contents->fields[field].graph;
        contents_begin_vector_change(indexer->contents, field);
        uint64_t spent = vector_graph_work(graph, units - done);
        indexer->units_done += spent;
        end_change(indexer, field);
        indexing->linking_field += !vector_graph_is_interrupted(graph);
        done += spent + table_size(indexing->indexers) + indexer->schema->field_count;
    }
    host_note_linking(indexing->storages->search_host, false);
}

bool graphs_work(struct storages *storages, uint64_t units) {
    struct indexing *indexing = indexing_of(storages);
    if (has_work(indexing) && key_graphs_have_work(storages)) units = (units + 1) / 2;
    if (has_work(indexing)) work_on_indexes(indexing, units);
    key_graphs_work(storages, units);
    return graphs_have_work(storages);
}

/* --- choosing files --------------------------------------------------------------------------- */

/* A graph of a built index, or a large one of a key. */
struct graph_place {
    uint32_t position, field; /* the next one to look at */
    struct indexer *indexer;  /* one of these two is NULL */
    struct key_graph *of_key;
    struct vector_graph *graph;
    struct graph_file_state *state;
};

static bool next_graph(struct storages *storages, struct graph_place *place) {
    const struct indexing *indexing = place->of_key == NULL ? indexing_of(storages) : NULL;
    for (; indexing != NULL && place->position < table_size(indexing->indexers);
         place->position++, place->field = 0) {
        struct indexer *indexer = place->indexer = indexer_at(indexing, place->position);
        if (!indexer->was_built || indexer->contents->graph_count == 0) continue;
        while (place->field < indexer->schema->field_count) {
            struct indexed_field *field = &indexer->contents->fields[place->field++];
            place->graph = field->graph;
            place->state = &field->file_state;
            if (field->graph != NULL) return true;
        }
    }
    struct key_graph *next = key_graphs_next_large(storages, place->of_key);
    if (next == NULL) return false;
    *place = (struct graph_place){.of_key = next, .graph = next->graph, .state = &next->file_state};
    return true;
}

static uint64_t file_of(const struct schema *schema, uint32_t field) {
    return hash_bytes(schema->fields[field].name, hash_bytes(schema->name, 0));
}

static bool deserves_file(const struct vector_store *vectors) {
    return vector_store_count(vectors) >= GRAPH_FILE_VECTORS_MIN;
}

void graphs_list_files(struct storages *storages, struct buffer *files) {
    const struct indexing *indexing = indexing_of(storages);
    for (uint32_t i = 0; indexing != NULL && i < table_size(indexing->indexers); i++) {
        const struct indexer *indexer = indexer_at(indexing, i);
        if (indexer->was_built && indexer->contents->graph_count == 0) continue;
        for (uint32_t k = 0; k < indexer->schema->field_count; k++) {
            const struct schema_field *field = &indexer->schema->fields[k];
            if (field->type != SCHEMA_VECTOR || field->vector.algorithm != VECTOR_HNSW) continue;
            if (!indexer->was_built || deserves_file(indexer->contents->fields[k].vectors))
                buffer_append_u64(files, file_of(indexer->schema, k));
            else
                indexer->contents->fields[k].file_state.exists = false;
        }
    }
    for (struct key_graph *graph = NULL; (graph = key_graphs_next_large(storages, graph)) != NULL;)
        buffer_append_u64(files, graph->file);
}

void graphs_forget_files(struct storages *storages) {
    for (struct graph_place place = {0}; next_graph(storages, &place);)
        place.state->exists = false;
}

static struct graph_transfer *begin_transfer(struct storages *storages, struct graph_place place) {
    struct indexer *indexer = place.indexer;
    struct graph_transfer **own =
        indexer != NULL ? &indexer->indexing->transfer : &place.of_key->transfer;
    CHECK(*own == NULL);
    *own = memory_allocate(sizeof(**own));
    **own = (struct graph_transfer){
        .file = indexer != NULL ? file_of(indexer->schema, place.field - 1) : place.of_key->file,
        .size_estimate = graph_file_size_estimate(place.graph),
        .schema = indexer != NULL ? schema_retain(indexer->schema) : NULL,
        .field = place.field - 1,
        .indexer = indexer,
        .of_key = place.of_key,
        .host = storages->search_host,
        .changes = vector_graph_report(place.graph).changes};
    return *own;
}

/* An index keeps totals over its graphs, so these two enclose each change. */
static void begin_step(const struct graph_transfer *transfer) {
    if (transfer->indexer != NULL)
        contents_begin_vector_change(transfer->indexer->contents, transfer->field);
}

static void end_step(const struct graph_transfer *transfer) {
    if (transfer->indexer != NULL) end_change(transfer->indexer, transfer->field);
}

struct graph_transfer *graphs_begin_restore(struct storages *storages) {
    struct search_host *host = storages->search_host;
    for (struct graph_place place = {0}; next_graph(storages, &place);) {
        if (place.of_key != NULL && vector_graph_has_work(place.graph))
            key_graph_schedule(storages, place.of_key, place.of_key->build_width);
        if (place.state->has_looked) continue;
        place.state->has_looked = true;
        struct graph_report report = vector_graph_report(place.graph);
        if (!deserves_file(vector_graph_store(place.graph)) || report.unlinked < report.linked)
            continue;
        if (host != NULL && host->may_grow != NULL &&
            !host->may_grow(host, report.unlinked * RESTORE_BYTES_PER_VECTOR))
            continue;
        struct graph_transfer *transfer = begin_transfer(storages, place);
        begin_step(transfer);
        transfer->restorer = graph_restorer_create(place.graph);
        end_step(transfer);
        return transfer;
    }
    return NULL;
}

/* 0 if there are too few for a new file. */
static uint64_t unsaved_changes(const struct graph_place *place) {
    struct graph_report report = vector_graph_report(place->graph);
    const struct graph_file_state *state = place->state;
    if (!state->has_looked || report.linked < GRAPH_FILE_VECTORS_MIN) return 0;
    uint64_t changes = state->exists ? report.changes - state->saved_changes : report.linked;
    return changes >= report.linked / UNSAVED_DIVISOR ? changes : 0;
}

struct graph_transfer *graphs_begin_save(struct storages *storages, uint64_t spare_bytes) {
    struct graph_place best = {0};
    uint64_t most = 0;
    for (struct graph_place place = {0}; next_graph(storages, &place);) {
        uint64_t changes = unsaved_changes(&place);
        /* A first file has to leave room for its successor. */
        uint64_t size = graph_file_size_estimate(place.graph) * (place.state->exists ? 1 : 2);
        if (changes <= most || size > spare_bytes) continue;
        best = place;
        most = changes;
    }
    if (most == 0) return NULL;
    struct graph_transfer *transfer = begin_transfer(storages, best);
    transfer->is_saving = true;
    /* Clients cannot choose vectors whose hashes collide without knowing the seed. */
    transfer->saver = graph_saver_create(best.graph, random_mix(storages->hash_seed));
    return transfer;
}

/* --- a transfer ------------------------------------------------------------------------------- */

/* Without a graph once that is gone. */
static struct graph_place place_of(const struct graph_transfer *transfer) {
    struct key_graph *of_key = transfer->of_key;
    if (of_key != NULL)
        return (struct graph_place){.graph = of_key->graph, .state = &of_key->file_state};
    if (transfer->indexer == NULL) return (struct graph_place){0};
    struct indexed_field *field = &transfer->indexer->contents->fields[transfer->field];
    return (struct graph_place){.graph = field->graph, .state = &field->file_state};
}

enum graph_file_status graph_transfer_step(struct graph_transfer *transfer, uint64_t units,
                                           struct bytes *input, struct buffer *output) {
    if (transfer->indexer != NULL) (void)indexing_of(transfer->indexer->indexing->storages);
    const struct vector_graph *graph = place_of(transfer).graph;
    if (graph == NULL) return GRAPH_FILE_OUTDATED;
    host_note_linking(transfer->host, true);
    begin_step(transfer);
    enum graph_file_status status = transfer->is_saving
                                        ? graph_saver_step(transfer->saver, units, output)
                                        : graph_restorer_step(transfer->restorer, units, input);
    end_step(transfer);
    host_note_linking(transfer->host, false);
    transfer->linked_vectors = vector_graph_report(graph).linked;
    return status;
}

void indexer_leave_transfer(const struct indexer *indexer) {
    struct graph_transfer *transfer = indexer->indexing->transfer;
    if (transfer == NULL || transfer->indexer != indexer) return;
    contents_begin_vector_change(indexer->contents, transfer->field);
    graph_saver_destroy(transfer->saver);
    graph_restorer_destroy(transfer->restorer);
    contents_end_vector_change(indexer->contents, transfer->field);
    indexer->indexing->transfer = NULL;
    transfer->indexer = NULL;
}

bool key_graph_is_restoring(const struct key_graph *graph) {
    return graph->transfer != NULL && !graph->transfer->is_saving;
}

void key_graph_leave_transfer(struct key_graph *graph) {
    if (graph->transfer == NULL) return;
    graph_saver_destroy(graph->transfer->saver);
    graph_restorer_destroy(graph->transfer->restorer);
    graph->transfer->of_key = NULL;
    graph->transfer = NULL;
}

void graph_transfer_end(struct graph_transfer *transfer, bool has_file) {
    struct graph_file_state *state = place_of(transfer).state;
    if (state != NULL && has_file) {
        state->saved_changes = transfer->changes;
        state->exists = true;
    }
    struct indexer *indexer = transfer->indexer;
    if (indexer != NULL) {
        indexer_leave_transfer(indexer);
        indexer_review(indexer);
    }
    if (transfer->of_key != NULL) key_graph_leave_transfer(transfer->of_key);
    if (transfer->schema != NULL) schema_release(transfer->schema);
    memory_release(transfer);
}
