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
    FILE_VECTORS_MIN = 1000, /* fewer are linked again within a second */
    UNSAVED_DIVISOR = 32,    /* a graph is saved when this part of it has changed */
    RESTORE_BYTES_PER_VECTOR = 32,
};

static struct indexer *indexer_at(const struct indexing *indexing, uint32_t position) {
    return table_at(indexing->indexers, position);
}

static void note_linking(const struct indexing *indexing, bool is_linking) {
    struct search_host *host = indexing->storages->search_host;
    if (host != NULL && host->note_linking != NULL) host->note_linking(host, is_linking);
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
    note_linking(indexing, true);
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
    note_linking(indexing, false);
}

bool graphs_work(struct storages *storages, uint64_t units) {
    struct indexing *indexing = indexing_of(storages);
    if (has_work(indexing) && key_graphs_have_work(storages)) units = (units + 1) / 2;
    if (has_work(indexing)) work_on_indexes(indexing, units);
    key_graphs_work(storages, units);
    return graphs_have_work(storages);
}

/* --- choosing files --------------------------------------------------------------------------- */

/* A graph of a built index. */
struct graph_place {
    uint32_t position, field; /* the next one to look at */
    struct indexer *indexer;
    struct indexed_field *found;
};

static bool next_graph(const struct indexing *indexing, struct graph_place *place) {
    for (; indexing != NULL && place->position < table_size(indexing->indexers);
         place->position++, place->field = 0) {
        struct indexer *indexer = place->indexer = indexer_at(indexing, place->position);
        if (!indexer->was_built || indexer->contents->graph_count == 0) continue;
        while (place->field < indexer->schema->field_count) {
            place->found = &indexer->contents->fields[place->field++];
            if (place->found->graph != NULL) return true;
        }
    }
    return false;
}

static uint64_t file_of(const struct schema *schema, uint32_t field) {
    return hash_bytes(schema->fields[field].name, hash_bytes(schema->name, 0));
}

static bool deserves_file(const struct indexed_field *field) {
    return vector_store_count(field->vectors) >= FILE_VECTORS_MIN;
}

void graphs_list_files(struct storages *storages, struct buffer *files) {
    const struct indexing *indexing = indexing_of(storages);
    for (uint32_t i = 0; indexing != NULL && i < table_size(indexing->indexers); i++) {
        const struct indexer *indexer = indexer_at(indexing, i);
        if (indexer->was_built && indexer->contents->graph_count == 0) continue;
        for (uint32_t k = 0; k < indexer->schema->field_count; k++) {
            const struct schema_field *field = &indexer->schema->fields[k];
            if (field->type != SCHEMA_VECTOR || field->vector.algorithm != VECTOR_HNSW) continue;
            if (!indexer->was_built || deserves_file(&indexer->contents->fields[k]))
                buffer_append_u64(files, file_of(indexer->schema, k));
            else
                indexer->contents->fields[k].has_file = false;
        }
    }
}

void graphs_forget_files(struct storages *storages) {
    const struct indexing *indexing = indexing_of(storages);
    for (struct graph_place place = {0}; next_graph(indexing, &place);)
        place.found->has_file = false;
}

static struct graph_transfer *begin_transfer(struct graph_place place) {
    struct indexer *indexer = place.indexer;
    CHECK(indexer->indexing->transfer == NULL);
    struct graph_transfer *transfer = memory_allocate(sizeof(*transfer));
    *transfer =
        (struct graph_transfer){.file = file_of(indexer->schema, place.field - 1),
                                .size_estimate = graph_file_size_estimate(place.found->graph),
                                .schema = schema_retain(indexer->schema),
                                .field = place.field - 1,
                                .indexer = indexer,
                                .changes = vector_graph_report(place.found->graph).changes};
    return indexer->indexing->transfer = transfer;
}

struct graph_transfer *graphs_begin_restore(struct storages *storages) {
    const struct indexing *indexing = indexing_of(storages);
    struct search_host *host = storages->search_host;
    for (struct graph_place place = {0}; next_graph(indexing, &place);) {
        struct indexed_field *field = place.found;
        if (field->has_looked_for_file) continue;
        field->has_looked_for_file = true;
        struct graph_report report = vector_graph_report(field->graph);
        if (!deserves_file(field) || report.unlinked < report.linked) continue;
        if (host != NULL && host->may_grow != NULL &&
            !host->may_grow(host, report.unlinked * RESTORE_BYTES_PER_VECTOR))
            continue;
        struct graph_transfer *transfer = begin_transfer(place);
        contents_begin_vector_change(place.indexer->contents, transfer->field);
        transfer->restorer = graph_restorer_create(field->graph);
        end_change(place.indexer, transfer->field);
        return transfer;
    }
    return NULL;
}

/* 0 if there are too few for a new file. */
static uint64_t unsaved_changes(const struct indexed_field *field) {
    struct graph_report report = vector_graph_report(field->graph);
    if (!field->has_looked_for_file || report.linked < FILE_VECTORS_MIN) return 0;
    uint64_t changes = field->has_file ? report.changes - field->saved_changes : report.linked;
    return changes >= report.linked / UNSAVED_DIVISOR ? changes : 0;
}

struct graph_transfer *graphs_begin_save(struct storages *storages, uint64_t spare_bytes) {
    const struct indexing *indexing = indexing_of(storages);
    struct graph_place best = {0};
    uint64_t most = 0;
    for (struct graph_place place = {0}; next_graph(indexing, &place);) {
        uint64_t changes = unsaved_changes(place.found);
        /* A first file has to leave room for its successor. */
        uint64_t size =
            graph_file_size_estimate(place.found->graph) * (place.found->has_file ? 1 : 2);
        if (changes <= most || size > spare_bytes) continue;
        best = place;
        most = changes;
    }
    if (most == 0) return NULL;
    struct graph_transfer *transfer = begin_transfer(best);
    transfer->is_saving = true;
    /* Clients cannot choose vectors whose hashes collide without knowing the seed. */
    transfer->saver = graph_saver_create(best.found->graph, random_mix(storages->hash_seed));
    return transfer;
}

/* --- a transfer ------------------------------------------------------------------------------- */

enum graph_file_status graph_transfer_step(struct graph_transfer *transfer, uint64_t units,
                                           struct bytes *input, struct buffer *output) {
    if (transfer->indexer != NULL) (void)indexing_of(transfer->indexer->indexing->storages);
    struct indexer *indexer = transfer->indexer;
    if (indexer == NULL) return GRAPH_FILE_OUTDATED;
    note_linking(indexer->indexing, true);
    contents_begin_vector_change(indexer->contents, transfer->field);
    enum graph_file_status status = transfer->is_saving
                                        ? graph_saver_step(transfer->saver, units, output)
                                        : graph_restorer_step(transfer->restorer, units, input);
    end_change(indexer, transfer->field);
    note_linking(indexer->indexing, false);
    transfer->linked_vectors =
        vector_graph_report(indexer->contents->fields[transfer->field].graph).linked;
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

void graph_transfer_end(struct graph_transfer *transfer, bool has_file) {
    struct indexer *indexer = transfer->indexer;
    if (indexer != NULL) {
        struct indexed_field *field = &indexer->contents->fields[transfer->field];
        if (has_file) field->saved_changes = transfer->changes;
        field->has_file |= has_file;
        indexer_leave_transfer(indexer);
        indexer_review(indexer);
    }
    schema_release(transfer->schema);
    memory_release(transfer);
}
