/* search_info.c: see search_info.h. */
#include "src/server/search/search_info.h"

#include "base/printable.h"
#include "src/replica/search/search.h"
#include "storages/search/schema/schema_set.h"

enum { NAME_SHOWN_BYTES = 128 };

static void print_totals(struct replica *replica, struct buffer *out) {
    struct search_status status = replica_search_status(replica);
    const struct search_statistics *statistics = replica_search_statistics(replica);
    const struct {
        const char *name;
        uint64_t value;
    } fields[] = {
        /* These names are Redis's. */
        {"search_number_of_indexes", status.indexes},
        {"search_total_num_docs_in_indexes", status.total.documents},
        {"search_used_memory_indexes", status.total.memory},
        {"search_used_memory_vector_index", status.total.vector_memory},
        {"search_total_indexing_time", statistics->indexing_us / 1000},
        {"search_total_queries_processed", statistics->queries},
        {"search_total_query_execution_time_ms", statistics->query_us / 1000},
        {"search_errors_indexing_failures", status.total.invalid_documents},

        {"search_indexes_scanning", status.scanning},
        {"search_indexes_out_of_memory", status.out_of_memory},
        {"search_indexes_disabled", status.disabled},
        {"search_backlog_keys", status.total.backlog_keys},
        {"search_unlinked_vectors", status.total.unlinked_vectors},
        {"search_vector_graphs_enabled", !status.omits_graphs},
        {"search_waiting_clients", status.waiting_clients},
        {"search_cursors", status.cursors},
        {"search_used_memory_cursors", replica_cursors_memory(replica)},
        {"search_total_query_waits", statistics->waits},
        {"search_total_query_timeouts", statistics->timeouts},
    };
    for (size_t i = 0; i < COUNT_OF(fields); i++)
        buffer_append_format(out, "%s:%llu\r\n", fields[i].name,
                             (unsigned long long)fields[i].value);
}

/* A parser of INFO would split a name at these characters. */
static void print_name(struct bytes name, struct buffer *out) {
    size_t at = out->size;
    printable_append(out, bytes_slice(name, 0, NAME_SHOWN_BYTES));
    for (; at < out->size; at++)
        if (out->data[at] == ',' || out->data[at] == '=') out->data[at] = '_';
}

static void print_unready_indexes(struct storages *storages, struct buffer *out) {
    static const char *const states[] = {[INDEX_SCANNING] = "scanning",
                                         [INDEX_OUT_OF_MEMORY] = "out_of_memory",
                                         [INDEX_DISABLED] = "disabled"};
    for (uint32_t i = 0, count = 0; i < schemas_count(storages); i++) {
        const struct schema *schema = schemas_at(storages, i);
        struct index_report report = indexes_report(storages, schema);
        if (report.state == INDEX_READY) continue;
        buffer_append_format(out, "search_unready_index%u:name=", count++);
        print_name(schema->name, out);
        buffer_append_format(out, ",state=%s,backlog_keys=%llu\r\n", states[report.state],
                             (unsigned long long)report.backlog_keys);
    }
}

void search_info_print(struct server *server, struct buffer *out) {
    print_totals(server->replica, out);
    if (replica_search_has_keys(server->replica))
        print_unready_indexes(replica_storages(server->replica), out);
}
