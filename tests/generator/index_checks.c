/* index_checks.c: see index_checks.h. */
#include "tests/generator/index_checks.h"

#include "resp/parse_reply.h"
#include "storages/core/keyspace/state.h"
#include "storages/search/index/indexes.h"
#include "storages/search/schema/schema_set.h"
#include "tests/generator/limits.h"

enum { ROUNDS_MAX = 1000, ROUND_US = 1000, COMPARED_INDEXES_MAX = 4 };

/* An index that lacks a field gives an error, which has to be equal too. */
static const char *const queries[] = {
    "*",
    "(red | xx* | 1) ~shoe",
    "@n:[1 +inf] | @g:{0 | true} | @p:[13.5 38.5 40 km]",
    "*=>[KNN 3 @v $p]",
};

/* Runs without the node's host and settings, so that no limit can end the query. */
static void search(struct storages *storages, const struct command_registry *registry,
                   uint32_t index, const char *query, struct buffer *out) {
    const struct bytes args[] = {BYTES("ft.search"),
                                 schemas_at(storages, index)->name,
                                 bytes_of_text(query),
                                 BYTES("nocontent"),
                                 BYTES("withscores"),
                                 BYTES("params"),
                                 BYTES("2"),
                                 BYTES("p"),
                                 BYTES("1"),
                                 BYTES("dialect"),
                                 BYTES("2"),
                                 BYTES("timeout"),
                                 BYTES("0")};
    struct reply reply = {.out = out, .protocol = 2};
    struct command_call call = {.command = command_lookup(registry, args, COUNT_OF(args)),
                                .storages = storages,
                                .args = args,
                                .count = COUNT_OF(args),
                                .reply = &reply,
                                .only_reads = true,
                                .now_ms = storages_now_ms(storages)};
    struct storages_settings settings = storages->settings;
    struct search_host *host = storages->search_host;
    storages->settings.search_query_memory = INT64_MAX;
    storages->search_host = NULL;
    call.command->run(&call);
    outbox_take_back(storages_outbox(storages), call.letters);
    storages->search_host = host;
    storages->settings = settings;
}

static uint64_t total_of(struct bytes reply) {
    struct reply_value *value;
    size_t size;
    CHECK(parse_reply(reply, &value, &size) == REPLY_DONE);
    uint64_t total = reply.data[0] == '*' ? (uint64_t)value->elements[0].integer : 0;
    reply_value_destroy(value);
    return total;
}

static uint64_t compare_query(struct twins *twins, const struct command_registry *registry,
                              uint32_t index, const char *query) {
    struct buffer first = {0}, other = {0};
    for (int i = 0; i < TWINS * TWIN_NODES; i++) {
        struct replica *replica = twins->boxes[i / TWIN_NODES].replicas[1 + i % TWIN_NODES];
        other.size = 0;
        search(replica_storages(replica), registry, index, query, i == 0 ? &first : &other);
        if (i > 0 && !bytes_equal(buffer_bytes(&first), buffer_bytes(&other)))
            fail("replicas 0 and %d answer %s on index %u differently:\n%.*s\n%.*s", i, query,
                 index, (int)first.size, first.data, (int)other.size, other.data);
    }
    uint64_t total = total_of(buffer_bytes(&first));
    buffer_clear(&first);
    buffer_clear(&other);
    return total;
}

uint64_t index_checks_compare(struct twins *twins, const struct command_registry *registry) {
    uint32_t count = schemas_count(twins_storages(twins, 1));
    uint64_t found = 0;
    for (uint32_t index = 0; index < count && index < COMPARED_INDEXES_MAX; index++)
        for (size_t i = 0; i < COUNT_OF(queries); i++)
            found += compare_query(twins, registry, index, queries[i]);
    return found;
}

void index_checks_await_release(struct twins *twins, uint32_t node) {
    for (int round = 0; indexes_report(twins_storages(twins, node), NULL).memory > 0; round++) {
        if (round == ROUNDS_MAX) fail("node %u does not free its dropped search indexes", node);
        twins_run(twins, ROUND_US);
    }
}
