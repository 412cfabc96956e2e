/* temporary_indexes.c: see temporary_indexes.h. */
#include "src/server/search/temporary_indexes.h"

#include "src/replica/search/search.h"
#include "src/server/state/submission.h"
#include "storages/search/index/indexes.h"
#include "storages/search/query/temporary.h"
#include "storages/search/schema/word_list.h"

enum { REPORTS_PER_PERIOD = 8, RETRY_US = 10 * 1000 * 1000 };

/* A report may have been lost, so all indexes count as queried. That only delays their expiry. */
static void end_report(void *context, struct bytes reply) {
    struct temporary_indexes *state = context;
    const struct storages *storages = replica_storages(state->server->replica);
    state->in_flight = NULL;
    for (uint32_t i = 0; submission_has_failed(reply) && i < schemas_count(storages); i++)
        schemas_extras(storages, schemas_at(storages, i))->has_unreported_query = true;
}

static void report_queries(struct temporary_indexes *state, uint64_t now_us) {
    struct storages *storages = replica_storages(state->server->replica);
    struct buffer words = {0};
    for (uint32_t i = 0; i < schemas_count(storages); i++) {
        const struct schema *schema = schemas_at(storages, i);
        if (schema->idle_seconds == 0) continue;
        struct index_extras *extras = schemas_extras(storages, schema);
        if (indexes_report(storages, schema).state == INDEX_SCANNING)
            extras->has_unreported_query = true; /* Queries may be waiting for it. */
        uint64_t quiet_us = now_us - extras->reported_us;
        bool is_early = extras->reported_us != 0 &&
                        quiet_us * REPORTS_PER_PERIOD / 1000000 < schema->idle_seconds;
        if (!extras->has_unreported_query || is_early) continue;
        extras->has_unreported_query = false;
        extras->reported_us = now_us;
        if (words.size == 0) {
            words_add(&words, BYTES("ft._temporary"));
            words_add(&words, BYTES("used"));
        }
        words_add(&words, schema->name);
    }
    if (words.size > 0)
        state->in_flight =
            server_submit(state->server, words_of(&words), words_count(&words), end_report, state);
    buffer_clear(&words);
}

static void end_expiry(void *context, struct bytes reply) {
    struct temporary_indexes *state = context;
    state->in_flight = NULL;
    if (bytes_equal(reply, BYTES(":1")))
        log_line(&state->server->log, LOG_LEVEL_NOTICE,
                 "The temporary search index '%s' has expired, and is dropped with its keys",
                 state->expiring);
    if (!submission_has_failed(reply)) return;
    state->next_expiry_us = clock_us() + RETRY_US;
    log_line(&state->server->log, LOG_LEVEL_WARNING,
             "A temporary search index has expired, but could not be dropped yet: %.*s",
             (int)reply.size, reply.data);
}

/* As in Redis, the period begins again with a restart. So it does after a time in which no query
 * could be answered, or in which the queries went to a followed Redis. */
static void expire_one(struct temporary_indexes *state, uint64_t now_us) {
    struct server *server = state->server;
    const struct storages *storages = replica_storages(server->replica);
    int64_t now_ms = storages_log_ms(storages, (struct deadline){server->wall_ms, true});
    for (uint32_t i = 0; i < schemas_count(storages) && state->in_flight == NULL; i++) {
        const struct schema *schema = schemas_at(storages, i);
        if ((now_us - state->primary_since_us) / 1000000 < schema->idle_seconds ||
            !temporary_is_due(storages, schema, now_ms))
            continue;
        const struct bytes args[] = {BYTES("ft._temporary"), BYTES("expire"), schema->name};
        struct bytes shown = bytes_slice(schema->name, 0, sizeof(state->expiring) - 1);
        memset(state->expiring, 0, sizeof(state->expiring));
        if (shown.size > 0) memcpy(state->expiring, shown.data, shown.size);
        state->in_flight = server_submit(server, args, COUNT_OF(args), end_expiry, state);
    }
}

void temporary_indexes_tend(struct temporary_indexes *state, struct server *server) {
    struct replica *replica = server->replica;
    uint64_t now_us = clock_us();
    state->server = server;
    if (!replica_search_has_keys(replica) || !server->startup->has_served ||
        raft_leader(replica_raft(replica)) == 0 ||
        storages_read_only_error(replica_storages(replica)) != NULL) {
        state->primary_since_us = 0;
        return;
    }
    if (state->primary_since_us == 0) state->primary_since_us = now_us;
    if (state->in_flight == NULL) report_queries(state, now_us);
    if (raft_role(replica_raft(replica)) == RAFT_LEADER && now_us >= state->next_expiry_us)
        expire_one(state, now_us);
}
