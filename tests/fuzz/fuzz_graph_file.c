/* fuzz_graph_file.c: restores a small graph from a file. Whatever the links are, the graph must
 * keep its invariants, answer a search, and link its vectors.
 *
 * The input is the file without its checksum, which is appended. */
#include "base/hash.h"
#include "storages/search/vector/graph_file.h"

enum { VECTORS = 24, DISTINCT = 20, WANTED = 3 };

static const struct vector_shape shape = {VECTOR_UINT8, VECTOR_L2, 1};

static bool permit(void *context, uint64_t units, uint64_t bytes) {
    (void)context;
    (void)units;
    (void)bytes;
    return true;
}

static void check_graph(const struct vector_graph *graph) {
    vector_graph_check(graph);
    struct vector_probe *probe = vector_probe_create(NULL, shape, BYTES("\x07"));
    uint32_t found[WANTED];
    if (vector_graph_search(graph, &(struct graph_search){probe, WANTED, WANTED, permit}, found))
        for (uint32_t i = 0; i < WANTED; i++)
            CHECK(vector_store_owner(vector_graph_store(graph), found[i]) != 0 &&
                  found[i] != found[(i + 1) % WANTED]);
    vector_probe_destroy(probe);
}

static void restore(struct vector_graph *graph, struct bytes file) {
    struct graph_restorer *restorer = graph_restorer_create(graph);
    struct bytes input = bytes_slice(file, 0, file.size / 2);
    if (graph_restorer_step(restorer, UINT64_MAX, &input) == GRAPH_FILE_NEEDS_INPUT) {
        check_graph(graph);
        input.size += file.size - file.size / 2;
        CHECK(graph_restorer_step(restorer, UINT64_MAX, &input) != GRAPH_FILE_CONTINUES);
    }
    graph_restorer_destroy(restorer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct vector_graph *graph =
        vector_graph_create(&(struct graph_parameters){.shape = shape, .links = 2});
    for (uint32_t i = 0; i < VECTORS; i++)
        (void)vector_graph_add(graph, bytes_of(&(char){(char)(i % DISTINCT)}, 1), 1);
    struct buffer file = {0};
    buffer_append(&file, data, size);
    buffer_append_u64(&file, hash_bytes(bytes_of(data, size), 0));
    restore(graph, buffer_bytes(&file));
    for (uint32_t slot = 0; slot < VECTORS; slot += 5) {
        check_graph(graph);
        vector_graph_remove(graph, slot);
        while (vector_graph_work(graph, 10000) > 0)
            continue;
        CHECK(vector_graph_report(graph).unlinked == 0);
    }
    buffer_clear(&file);
    CHECK(vector_graph_destroy_some(graph, &(uint64_t){UINT64_MAX}));
    return 0;
}
