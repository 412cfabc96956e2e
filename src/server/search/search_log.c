/* search_log.c: see search_log.h. */
#include "src/server/search/search_log.h"

#include "base/printable.h"
#include "src/replica/search/search.h"
#include "storages/search/schema/schema_set.h"

enum { NAME_SHOWN_BYTES = 128 };

struct unready_index {
    const struct schema *schema; /* retained */
    enum index_state state;
};

/* An index that is not listed counts as ready. */
static struct unready_index find(const struct search_log *logged, const struct schema *schema) {
    struct unready_index index;
    for (size_t at = 0; at < logged->unready.size; at += sizeof(index)) {
        memcpy(&index, logged->unready.data + at, sizeof(index));
        if (index.schema == schema) return index;
    }
    return (struct unready_index){.schema = schema, .state = INDEX_READY};
}

static void log_change(const struct log *log, const struct unready_index *before,
                       const struct index_report *report) {
    struct buffer text = {0};
    printable_append(&text, bytes_slice(before->schema->name, 0, NAME_SHOWN_BYTES));
    buffer_append_byte(&text, '\0');
    const char *name = text.data;
    switch (report->state) {
    case INDEX_SCANNING:
        log_line(log, LOG_LEVEL_NOTICE,
                 "Building the search index '%s': %llu keys to scan; its queries wait", name,
                 (unsigned long long)report->backlog_keys);
        break;
    case INDEX_READY:
        log_line(log, LOG_LEVEL_NOTICE,
                 "The search index '%s' is ready: %llu documents, %llu bytes", name,
                 (unsigned long long)report->documents, (unsigned long long)report->memory);
        break;
    case INDEX_OUT_OF_MEMORY:
        log_line(log, LOG_LEVEL_WARNING,
                 "The search index '%s' does not fit in memory, so this node has freed it and its "
                 "queries fail: delete keys, raise the memory limit, or drop the index",
                 name);
        break;
    case INDEX_DISABLED:
        log_line(log, LOG_LEVEL_WARNING,
                 "The search index '%s' is disabled on this node, because the process ended twice "
                 "while indexing it: fix the cause, then stop and start the node to try again",
                 name);
        break;
    }
    buffer_clear(&text);
}

void search_log_update(struct search_log *logged, struct server *server) {
    if (!replica_search_has_keys(server->replica)) return;
    if (!logged->has_logged_graph_crashes && replica_search_graphs_crashed(server->replica)) {
        logged->has_logged_graph_crashes = true;
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Vector graphs are disabled on this node, because the process ended twice while "
                 "working on them. Vector queries are exact and may be slow: fix the cause, then "
                 "stop and start the node to try again");
    }
    struct storages *storages = replica_storages(server->replica);
    struct buffer unready = {0};
    for (uint32_t i = 0; i < schemas_count(storages); i++) {
        struct unready_index index = find(logged, schemas_at(storages, i));
        struct index_report report = indexes_report(storages, index.schema);
        if (report.state != index.state) log_change(&server->log, &index, &report);
        if (report.state == INDEX_READY) continue;
        index = (struct unready_index){schema_retain(index.schema), report.state};
        buffer_append(&unready, &index, sizeof(index));
    }
    search_log_clear(logged);
    logged->unready = unready;
}

void search_log_clear(struct search_log *logged) {
    struct unready_index index;
    for (size_t at = 0; at < logged->unready.size; at += sizeof(index)) {
        memcpy(&index, logged->unready.data + at, sizeof(index));
        schema_release(index.schema);
    }
    buffer_clear(&logged->unready);
}
