/* drop_documents.c: see drop_documents.h.
 *
 * The contents of an index are node-local, so this reads the keys themselves. The first pass finds
 * them and pays for everything. The second one cannot fail. */
#include "storages/search/query/drop_documents.h"

#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/search/schema/document.h"

struct scan {
    struct json_budget budget; /* first */
    struct command_call *call;
    bool lacks_memory;
    struct buffer positions; /* of uint32_t */
};

static bool permits(struct json_budget *budget, uint64_t bytes) {
    struct scan *scan = (struct scan *)budget;
    if (!scan->lacks_memory && allowance_require_scratch(scan->call, bytes)) return true;
    scan->lacks_memory = true;
    budget->work = 0;
    return false;
}

/* Whether the item is a valid document. Counts the work, also if the budget ends. */
static bool is_document(struct scan *scan, struct document *document, const struct schema *schema,
                        const struct item *item) {
    struct command_call *call = scan->call;
    scan->budget.has_fixed_limits = call->storages->level < LEVEL_OF_LARGE_DOCUMENTS;
    uint64_t granted = scan->budget.work = work_left(call);
    enum document_status status = granted == 0 ? DOCUMENT_EXHAUSTED
                                               : document_read(document, schema, call->storages,
                                                               item, call->now_ms, &scan->budget);
    if (scan->lacks_memory) return false;
    if (status == DOCUMENT_EXHAUSTED) scan->budget.work = 0;
    return work_try(call, granted - scan->budget.work) && status == DOCUMENT_VALID;
}

static bool find_documents(struct scan *scan, const struct schema *schema) {
    struct command_call *call = scan->call;
    const struct table *table = call->storages->databases[0].table;
    uint64_t lookup = cost_of_table_lookup(table_size(table));
    uint64_t comparisons = cost_bits_of(schema->prefix_count);
    if (!work_try(call, table_span(table) * (lookup / 4 + comparisons * COST_VISIT))) return false;
    struct document document = {0};
    bool goes_on = true;
    for (uint32_t i = 0; goes_on && i < table_span(table); i++) {
        const struct item *item = table_at(table, i);
        if (item == NULL) continue;
        struct bytes key = item_key(item);
        work_add(call->storages, comparisons * cost_of_bytes(key.size));
        if (schema_has_prefix_of(schema, key) && is_document(scan, &document, schema, item)) {
            work_add(call->storages, lookup + 4 * COST_INSERT + key.size / 4);
            buffer_append_u32(&scan->positions, i);
        }
        goes_on = !scan->lacks_memory && work_allows(call, 0);
    }
    document_clear(&document);
    return goes_on;
}

static void delete_document(struct command_call *call, struct item *item, struct bytes name) {
    keyspace_delete_item(call, item);
    keyspace_changed(call, name, "del", 0);
    EFFECT(call, BYTES("DEL"), name);
}

/* Each deletion leaves a hole, so the other positions stay valid. */
static void delete_documents(struct command_call *call, struct bytes positions) {
    const struct table *table = call->storages->databases[0].table;
    struct buffer name = {0};
    (void)buffer_reserve(&name, 1);
    for (size_t at = 0; at < positions.size; at += sizeof(uint32_t)) {
        struct item *item = table_at(table, load_u32(positions.data + at));
        name.size = 0;
        buffer_append_bytes(&name, item_key(item));
        delete_document(call, item, buffer_bytes(&name));
    }
    buffer_clear(&name);
}

bool drop_documents(struct command_call *call, const struct schema *schema) {
    uint8_t selected = call->db;
    call->db = 0;
    struct scan scan = {.budget.permits = permits, .call = call};
    bool is_complete = find_documents(&scan, schema);
    if (is_complete) delete_documents(call, buffer_bytes(&scan.positions));
    buffer_clear(&scan.positions);
    call->db = selected;
    return is_complete;
}

void drop_document(struct command_call *call, const struct schema *schema, struct bytes key) {
    uint8_t selected = call->db;
    call->db = 0;
    struct scan scan = {.budget.permits = permits, .call = call};
    struct document document = {0};
    struct item *item =
        schema_has_prefix_of(schema, key) ? keyspace_find_silently(call, key) : NULL;
    bool deletes = item != NULL && is_document(&scan, &document, schema, item);
    document_clear(&document);
    if (deletes) delete_document(call, item, key);
    if (!scan.lacks_memory) reply_integer(call->reply, deletes);
    call->db = selected;
}
