/* indexer.c: see indexer.h. */
#include "storages/search/index/indexer.h"

#include "base/memory.h"
#include "base/prefetch.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/search/index/contents.h"
#include "storages/search/index/layout.h"

#ifdef HAMOK_TINY_LIMITS
enum { CREDIT_STEP = 1 << 10, SCAN_BATCH = 3 };
#else
enum { CREDIT_STEP = 64 << 10, SCAN_BATCH = 64 };
#endif

enum {
    UNITS_PER_STEP = 50,
    UNITS_PER_POSITION = 16,
    UNITS_PER_MARK = 30,
    UNITS_PER_LOOKUP = 60,
    UNITS_PER_CONTENTS = 2000,
    NAME_BYTES_PER_UNIT = 8,
};
/* The estimate is charged for every marked key, so one huge document must not raise it much. */
enum { GROWTH_SAMPLE_MAX = 16 << 20 };
/* Estimates until there are measurements. */
enum { GUESSED_UNITS = 400, GUESSED_FIELD_UNITS = 150, GUESSED_TEXT_UNITS = 8000 };

static struct table *keys_of(const struct indexing *indexing) {
    return indexing->storages->databases[0].table;
}

static uint64_t smaller(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

/* --- queues and figures ----------------------------------------------------------------------- */

static void move_to_queue(struct indexer *indexer, enum indexer_queue queue) {
    if (indexer->queue == queue) return;
    struct indexer **queues = indexer->indexing->queues;
    if (indexer->queue != QUEUE_IDLE) {
        if (queues[indexer->queue] == indexer)
            queues[indexer->queue] = indexer->next == indexer ? NULL : indexer->next;
        indexer->previous->next = indexer->next;
        indexer->next->previous = indexer->previous;
    }
    indexer->queue = queue;
    if (queue == QUEUE_IDLE) return;
    if (queues[queue] == NULL) queues[queue] = indexer->previous = indexer;
    indexer->next = queues[queue];
    indexer->previous = indexer->next->previous;
    indexer->previous->next = indexer;
    indexer->next->previous = indexer;
}

static void add_to_figure(struct indexer *indexer, enum figure figure, uint64_t amount) {
    indexer->figures[figure] += amount;
    indexer->indexing->totals[figure] += amount;
}

static void set_figures(struct indexer *indexer, const uint64_t figures[FIGURES]) {
    for (enum figure figure = 0; figure < FIGURES; figure++)
        add_to_figure(indexer, figure, figures[figure] - indexer->figures[figure]);
}

static int64_t present_ms(const struct indexing *indexing, bool is_date) {
    const struct storages *storages = indexing->storages;
    return is_date ? storages_wall_ms(storages, (struct deadline){storages->now_ms, false})
                   : storages->now_ms;
}

bool indexing_is_due(const struct indexing *indexing, bool is_date, int64_t expiry_ms) {
    return expiry_ms != NO_EXPIRY && expiry_ms <= present_ms(indexing, is_date);
}

/* Returns the number of keys that are due, and notes the next expiries otherwise. */
static uint64_t review_expiries(struct indexer *indexer) {
    struct indexing *indexing = indexer->indexing;
    uint64_t due = 0;
    for (int is_date = 0; is_date < 2 && indexer->contents != NULL; is_date++) {
        int64_t next_ms = contents_next_expiry_ms(indexer->contents, is_date);
        if (indexing_is_due(indexing, is_date, next_ms))
            due += contents_count_due(indexer->contents, is_date, present_ms(indexing, is_date));
        else if (next_ms < indexing->earliest_ms[is_date])
            indexing->earliest_ms[is_date] = next_ms;
    }
    return due;
}

static void leave_scan(struct indexer *indexer) {
    struct scan *scan = indexer->scan;
    indexer->scan = NULL;
    if (scan == NULL || --scan->references > 0) return;
    if (indexer->indexing->next_scan == scan) indexer->indexing->next_scan = NULL;
    memory_release(scan);
}

static void publish_figures(struct indexer *indexer, uint64_t marked) {
    uint64_t unscanned = indexer->unchecked == 0
                             ? 0
                             : smaller(indexer->unchecked, table_size(indexer->contents->keys));
    if (indexer->scan != NULL)
        unscanned += smaller(indexer->scan->left, table_span(keys_of(indexer->indexing)));
    double growth = (double)marked * indexer->key_growth;
    bool is_scanning = indexer->state == INDEX_SCANNING;
    uint64_t figures[FIGURES] = {
        [FIGURE_MARK_MEMORY] = indexer->marks.memory,
        [FIGURE_BACKLOG_KEYS] = marked + unscanned,
        [FIGURE_UNSCANNED] = unscanned,
        [FIGURE_BACKLOG_UNITS] = (marked + unscanned) * (uint64_t)indexer->key_units + is_scanning,
        [FIGURE_GROWTH] = growth > 0 ? (uint64_t)growth : 0,
        [FIGURE_SHRINKAGE] = growth < 0 ? (uint64_t)-growth : 0,
        [FIGURE_UNITS_DONE] = indexer->units_done,
        [FIGURE_SCANNING] = is_scanning,
    };
    const struct search_index *contents = indexer->contents;
    if (contents != NULL) {
        figures[FIGURE_DOCUMENTS] = contents->by_id[DOCUMENT_VALID].count;
        figures[FIGURE_INVALID] = contents->by_id[DOCUMENT_INVALID].count;
        figures[FIGURE_TERMS] = contents->term_count;
        figures[FIGURE_RECORDS] = contents->record_count;
        figures[FIGURE_MEMORY] = contents_memory(contents);
        figures[FIGURE_VECTOR_MEMORY] = contents->vector_memory;
        figures[FIGURE_UNLINKED_VECTORS] = contents->unlinked_vectors;
        figures[FIGURE_GRAPHS_WITH_WORK] = indexer->was_built ? contents->graphs_with_work : 0;
    }
    set_figures(indexer, figures);
}

void indexer_review(struct indexer *indexer) {
    if (indexer->scan != NULL && indexer->scan->left == 0) leave_scan(indexer);
    uint64_t marked = marks_count(&indexer->marks) + review_expiries(indexer);
    if (indexer->state == INDEX_SCANNING && indexer->contents != NULL && indexer->scan == NULL &&
        indexer->unchecked == 0 && marked == 0) {
        indexer->state = INDEX_READY;
        indexer->was_built = true;
        indexer->contents->complete_fields = indexer->schema->field_count;
    }
    publish_figures(indexer, marked);
    move_to_queue(indexer, marked > 0                              ? QUEUE_MARKED
                           : indexer->state == INDEX_SCANNING      ? QUEUE_SCANNING
                           : indexer->state == INDEX_OUT_OF_MEMORY ? QUEUE_REFUSED
                                                                   : QUEUE_IDLE);
}

/* --- life ------------------------------------------------------------------------------------- */

static void discard_contents(struct indexer *indexer) {
    indexer_leave_transfer(indexer);
    dropped_add(&indexer->indexing->dropped, indexer->contents, &indexer->marks);
    leave_scan(indexer);
    indexer->contents = NULL;
    indexer->unchecked = 0;
    indexer->credit = 0;
    indexer->was_built = false;
}

static void join_next_scan(struct indexer *indexer) {
    struct indexing *indexing = indexer->indexing;
    leave_scan(indexer);
    if (indexing->next_scan == NULL) {
        indexing->next_scan = memory_allocate(sizeof(struct scan));
        *indexing->next_scan = (struct scan){.left = UINT32_MAX};
    }
    indexer->scan = indexing->next_scan;
    indexer->scan->references++;
    indexing->scans_joined++;
    indexer->state = INDEX_SCANNING;
    indexer_review(indexer);
}

static double guess_key_units(const struct schema *schema) {
    size_t units = GUESSED_UNITS;
    for (uint32_t i = 0; i < schema->field_count; i++) {
        const struct schema_field *field = &schema->fields[i];
        units += field->type == SCHEMA_TEXT ? GUESSED_TEXT_UNITS : GUESSED_FIELD_UNITS;
        if (field->type == SCHEMA_VECTOR) units += vector_size(field->vector.shape);
    }
    return (double)units;
}

struct indexer *indexer_create(struct indexing *indexing, const struct schema *schema) {
    struct indexer *indexer = memory_allocate(sizeof(*indexer));
    *indexer = (struct indexer){.schema = schema_retain(schema),
                                .indexing = indexing,
                                .state = INDEX_DISABLED,
                                .queue = QUEUE_IDLE,
                                .key_units = guess_key_units(schema)};
    struct search_host *host = indexing->storages->search_host;
    if (host == NULL || host->is_disabled == NULL || !host->is_disabled(host, schema->name))
        join_next_scan(indexer);
    return indexer;
}

void indexer_destroy(struct indexer *indexer) {
    discard_contents(indexer);
    move_to_queue(indexer, QUEUE_IDLE);
    set_figures(indexer, (uint64_t[FIGURES]){0});
    schema_release(indexer->schema);
    buffer_clear(&indexer->refused_name);
    memory_release(indexer);
}

bool indexer_has_old_fields(const struct indexer *indexer) {
    return indexer->contents != NULL && indexer->contents->complete_fields > 0;
}

bool indexer_can_extend(const struct indexer *indexer, const struct schema *schema) {
    if (!indexer_has_old_fields(indexer)) return false;
    struct bytes filter = schema->filter_text;
    for (uint32_t i = indexer->schema->field_count; filter.size > 0 && i < schema->field_count;
         i++) {
        struct bytes name = schema->fields[i].name;
        if (name.size == 0 || memmem(filter.data, filter.size, name.data, name.size) != NULL)
            return false;
    }
    return true;
}

void indexer_extend(struct indexer *indexer, const struct schema *schema) {
    const struct storages *storages = indexer->indexing->storages;
    indexer->contents =
        contents_extend(indexer->contents, schema, storages->hash_seed, storages->search_host);
    indexer->key_units += guess_key_units(schema) - guess_key_units(indexer->schema);
    schema_release(indexer->schema);
    indexer->schema = schema_retain(schema);
    join_next_scan(indexer);
}

void indexer_rebuild(struct indexer *indexer) {
    if (indexer->state == INDEX_DISABLED) return;
    discard_contents(indexer);
    join_next_scan(indexer);
}

void indexer_rescan(struct indexer *indexer) {
    if (indexer->state == INDEX_DISABLED || indexer->state == INDEX_OUT_OF_MEMORY) return;
    indexer->unchecked = indexer->contents == NULL ? 0 : UINT32_MAX;
    if (indexer->contents != NULL) indexer->contents->complete_fields = 0;
    join_next_scan(indexer);
}

/* --- memory ----------------------------------------------------------------------------------- */

static bool ask_host(const struct indexer *indexer, uint64_t bytes) {
    struct search_host *host = indexer->indexing->storages->search_host;
    if (host == NULL) return true;
    bool is_extending = indexer->state == INDEX_SCANNING && indexer_has_old_fields(indexer);
    bool (*permits)(struct search_host *, uint64_t) =
        indexer->was_built && !is_extending ? host->may_grow : host->has_room;
    return permits == NULL || permits(host, bytes);
}

static uint64_t size_of_refused_key(const struct indexer *indexer) {
    const struct item *item =
        table_get(keys_of(indexer->indexing), buffer_bytes(&indexer->refused_name));
    return item == NULL ? 0 : keyspace_logical_size(indexer->indexing->storages, item);
}

/* The next attempt needs a quarter more room than the last one had, or fewer keys in proportion. So
 * the attempts are few, and there is none while nothing changes. The refused key alone may have
 * been too large, so its need counts only while it has half of its size. */
void indexer_retry(struct indexer *indexer) {
    if (indexer->state != INDEX_OUT_OF_MEMORY) return;
    bool has_key = size_of_refused_key(indexer) >= indexer->refused_size / 2;
    double wanted = 1.25 * (double)(indexer->refused_memory + has_key * indexer->refused_bytes);
    uint32_t keys = table_size(keys_of(indexer->indexing));
    if (keys < indexer->refused_keys) wanted *= (double)keys / (double)indexer->refused_keys;
    if (ask_host(indexer, (uint64_t)wanted + CREDIT_STEP)) indexer_rebuild(indexer);
}

/* The host has no memory for the newest mark. Frees the index, unless something else can be freed.
 * Returns false. */
static bool give_up(struct indexer *indexer, uint64_t bytes) {
    if (indexer->indexing->dropped.parts != NULL) return false;
    indexer->refused_memory = contents_memory(indexer->contents) + CREDIT_STEP;
    indexer->refused_keys = table_size(keys_of(indexer->indexing));
    indexer->refused_name.size = 0;
    buffer_append_bytes(&indexer->refused_name, mark_name(marks_peek(&indexer->marks, 0)));
    indexer->refused_size = size_of_refused_key(indexer);
    indexer->refused_bytes = bytes;
    discard_contents(indexer);
    indexer->state = INDEX_OUT_OF_MEMORY;
    return false;
}

/* A part of the credit is kept for what the estimates omit: a key may split the nodes of trees, or
 * make a table grow. */
static bool reserve(struct indexer *indexer, uint64_t bytes) {
    if (bytes + CREDIT_STEP / 4 <= indexer->credit) return true;
    if (!ask_host(indexer, bytes + CREDIT_STEP)) return give_up(indexer, bytes);
    indexer->credit = bytes + CREDIT_STEP;
    return true;
}

/* --- marking ---------------------------------------------------------------------------------- */

/* It updates the figures like indexer_review(), but faster. */
static void add_mark(struct indexer *indexer, struct mark *mark) {
    uint64_t memory = indexer->marks.memory;
    if (!marks_add(&indexer->marks, mark, indexer->indexing->storages->hash_seed)) return;
    double growth = indexer->key_growth;
    add_to_figure(indexer, FIGURE_MARK_MEMORY, indexer->marks.memory - memory);
    add_to_figure(indexer, FIGURE_BACKLOG_KEYS, 1);
    add_to_figure(indexer, FIGURE_BACKLOG_UNITS, (uint64_t)indexer->key_units);
    add_to_figure(indexer, growth > 0 ? FIGURE_GROWTH : FIGURE_SHRINKAGE,
                  (uint64_t)(growth > 0 ? growth : -growth));
    move_to_queue(indexer, QUEUE_MARKED);
}

static uint64_t units_of_name(struct bytes name) {
    return UNITS_PER_MARK + name.size / NAME_BYTES_PER_UNIT;
}

static uint64_t mark_name_for(struct indexer *indexer, struct bytes name) {
    marks_add_name(&indexer->marks, name, indexer->indexing->storages->hash_seed);
    return units_of_name(name);
}

static bool needs_changes(const struct indexer *indexer) {
    if (indexer->scan != NULL) return indexer->scan->has_begun || indexer_has_old_fields(indexer);
    return indexer->state == INDEX_SCANNING || indexer->state == INDEX_READY;
}

uint64_t indexing_distribute(struct indexing *indexing, struct mark *mark,
                             struct mark_estimate *expected) {
    uint64_t units = units_of_name(mark_name(mark));
    for (const struct prefix_entry *entry = prefix_map_find(&indexing->prefixes, mark_name(mark));
         entry != NULL; entry = entry->parent) {
        struct indexer *indexer = entry->owner;
        units += UNITS_PER_MARK;
        if (!needs_changes(indexer)) continue;
        add_mark(indexer, mark);
        expected->units += indexer->key_units;
        expected->growth += indexer->key_growth;
    }
    return units;
}

static uint64_t scan_item(struct indexing *indexing, const struct scan *scan,
                          const struct item *item) {
    if (item == NULL || item_type_of(item) == ITEM_RECORD) return 0;
    struct bytes name = item_key_span(item);
    struct mark *mark = NULL;
    uint64_t units = 0;
    for (const struct prefix_entry *entry = prefix_map_find(&indexing->prefixes, name);
         entry != NULL; entry = entry->parent, units += UNITS_PER_MARK) {
        struct indexer *indexer = entry->owner;
        if (indexer->scan != scan || !analysis_has_type(indexer->schema, item)) continue;
        if (mark == NULL) mark = mark_create(name, table_hash(keys_of(indexing), name));
        add_mark(indexer, mark);
    }
    if (mark == NULL) return units;
    mark_release(mark);
    return units + units_of_name(name);
}

/* The newest mark is indexed first, so the keys of a whole scan are indexed in descending order.
 * Values that were written in order, such as times, then leave the nodes of a tree full. */
static uint64_t scan_batch(struct indexing *indexing, struct scan *scan, uint32_t count) {
    const struct table *keys = keys_of(indexing);
    uint32_t end = scan->left;
    scan->left -= (uint32_t)smaller(count, end);
    uint64_t done = 0;
    for (uint32_t position = scan->left; position < end; position++) {
        if (position >= count) prefetch_line(table_at(keys, position - count));
        done += UNITS_PER_POSITION + scan_item(indexing, scan, table_at(keys, position));
    }
    return done;
}

/* Positions never increase, so this meets every key that does not change meanwhile. */
static uint64_t advance_scan(struct indexer *indexer, uint64_t units) {
    struct indexing *indexing = indexer->indexing;
    struct scan *scan = indexer->scan;
    if (!scan->has_begun) indexing->next_scan = NULL;
    scan->has_begun = indexing->follows_changes = true;
    const struct table *keys = keys_of(indexing);
    scan->left = (uint32_t)smaller(scan->left, table_span(keys));
    const struct search_host *host = indexing->storages->search_host;
    if (host != NULL && INJECTED(host->planted, SEARCH_PLANTED_SKIP_RESCAN)) scan->left = 0;
    uint64_t done = 0;
    uint64_t affordable = units / (UNITS_PER_POSITION + UNITS_PER_MARK * scan->references);
    while (scan->left > 0 && done < units && marks_count(&indexer->marks) == 0)
        done += scan_batch(indexing, scan, (uint32_t)smaller(1 + affordable, SCAN_BATCH));
    return done;
}

/* After a rescan, marks the stored keys that it could not meet. */
static uint64_t check_stored_keys(struct indexer *indexer, uint64_t units) {
    const struct table *stored = indexer->contents->keys;
    indexer->unchecked = (uint32_t)smaller(indexer->unchecked, table_size(stored));
    uint64_t done = 0;
    while (indexer->unchecked > 0 && done < units) {
        struct bytes name = indexed_key_name(table_at(stored, --indexer->unchecked));
        done += UNITS_PER_LOOKUP + units_of_name(name);
        if (!analysis_has_type(indexer->schema, table_get(keys_of(indexer->indexing), name)))
            done += mark_name_for(indexer, name);
    }
    return done;
}

static uint64_t mark_due_key(struct indexer *indexer) {
    for (int is_date = 0; is_date < 2; is_date++)
        if (indexing_is_due(indexer->indexing, is_date,
                            contents_next_expiry_ms(indexer->contents, is_date)))
            return UNITS_PER_LOOKUP +
                   mark_name_for(indexer, contents_next_to_expire(indexer->contents, is_date));
    return 0;
}

/* --- indexing --------------------------------------------------------------------------------- */

static void note_indexing(struct indexing *indexing, const struct indexer *indexer) {
    struct search_host *host = indexing->storages->search_host;
    if (indexing->noted != indexer && host != NULL && host->note_indexing != NULL)
        host->note_indexing(host, indexer == NULL ? NULL : &indexer->schema->name);
    indexing->noted = indexer;
}

void indexing_pause(struct indexing *indexing) {
    note_indexing(indexing, NULL);
}

static void prefetch_marks(const struct indexer *indexer) {
    static void (*const stages[])(const struct table *, uint64_t) = {
        table_prefetch_entry, table_prefetch_slot, table_prefetch};
    for (uint32_t stage = 0; stage < COUNT_OF(stages); stage++) {
        const struct mark *mark = marks_peek(&indexer->marks, stage + 1);
        if (mark == NULL) return;
        stages[stage](indexer->contents->keys, mark->hash);
        stages[stage](keys_of(indexer->indexing), mark->hash);
    }
}

/* Adds its work to *units. Returns false if the host has no memory for the key. */
static bool update_key(struct indexer *indexer, const struct mark *mark, uint64_t *units) {
    struct search_index *contents = indexer->contents;
    struct analysis *analysis = &indexer->indexing->analysis;
    const struct table *keys = keys_of(indexer->indexing);
    struct bytes name = mark_name(mark);
    uint32_t position = table_find_hashed(keys, name, mark->hash);
    analysis_read(analysis, contents, indexer->indexing->storages,
                  position == TABLE_NONE ? NULL : table_at(keys, position));

    position = table_find_hashed(contents->keys, name, mark->hash);
    struct indexed_key *stored = position == TABLE_NONE ? NULL : table_at(contents->keys, position);
    *units += UNITS_PER_LOOKUP + units_of_name(name);
    if (contents_has_terms(stored, analysis)) {
        /* A graph keeps a replaced vector until its next sweep. */
        uint64_t before = contents->vector_memory;
        *units += analysis->units + contents_amend(contents, stored, analysis);
        return contents->vector_memory <= before ||
               reserve(indexer, contents->vector_memory - before);
    }
    analysis_find_terms(analysis, contents);
    *units += analysis->units;
    if (analysis->status == DOCUMENT_EXHAUSTED) return give_up(indexer, analysis->refused_bytes);
    if (analysis_is_stored(analysis) &&
        !reserve(indexer, analysis_growth(analysis, contents) + name.size))
        return false;
    *units += contents_replace(contents, position, name, mark->hash, analysis);
    return true;
}

static uint64_t index_marks(struct indexer *indexer, uint64_t units) {
    struct indexing *indexing = indexer->indexing;
    note_indexing(indexing, indexer);
    uint64_t done = 0, memory = contents_memory(indexer->contents);
    while (done < units) {
        uint64_t key_units = marks_count(&indexer->marks) == 0 ? mark_due_key(indexer) : 0;
        if (marks_count(&indexer->marks) == 0) break;
        prefetch_marks(indexer);
        bool is_indexed = update_key(indexer, marks_peek(&indexer->marks, 0), &key_units);
        analysis_trim(&indexing->analysis);
        done += key_units;
        if (!is_indexed) return done + dropped_work(&indexing->dropped, units + key_units);
        marks_remove_newest(&indexer->marks);

        uint64_t before = memory;
        memory = contents_memory(indexer->contents);
        if (memory > before) indexer->credit -= smaller(indexer->credit, memory - before);
        if (memory < before) done += (before - memory) / BYTES_PER_RELEASE * UNITS_PER_RELEASE;
        update_average(&indexer->key_units, (double)key_units);
        double growth = (double)memory - (double)before;
        update_average(&indexer->key_growth,
                       growth < GROWTH_SAMPLE_MAX ? growth : GROWTH_SAMPLE_MAX);
    }
    return done;
}

uint64_t indexer_step(struct indexer *indexer, uint64_t units) {
    uint64_t done = UNITS_PER_STEP;
    if (indexer->contents == NULL) {
        const struct storages *storages = indexer->indexing->storages;
        indexer->contents =
            contents_create(indexer->schema, storages->hash_seed, storages->search_host);
        done += UNITS_PER_CONTENTS + (uint64_t)indexer->schema->stop_word_count * UNITS_PER_LOOKUP;
    }
    if (indexer->queue == QUEUE_MARKED)
        done += index_marks(indexer, units);
    else if (indexer->scan != NULL)
        done += advance_scan(indexer, units);
    else
        done += check_stored_keys(indexer, units);
    indexer->units_done += done;
    indexer_review(indexer);
    return done;
}
