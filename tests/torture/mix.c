/* mix.c: see mix.h. A run is a sequence of cycles. Each stops one node under load, starts it again,
 * and ends with RAFT VERIFY and the checks of mix_cache.h, which leave the cache full. */
#include "tests/torture/mix.h"

#include <stdlib.h>

#include "base/random.h"
#include "tests/torture/mix_cache.h"
#include "tests/torture/mix_clients.h"
#include "tests/torture/wire.h"

enum {
    NODES = 3,
    DISK_MEBIBYTES = 640,
    PATIENCE_MS = 60000,
    BURST = 250, /* connections */
    FILLER_SIZE = 512 << 10,
    /* A log file takes 32, and on a loaded machine a snapshot takes seconds. */
    FILLERS_PER_SNAPSHOT = 8,
    PROBLEM_SIZE = 512,
};

enum restart { RESTART_KILLED, RESTART_FROM_PEER_SNAPSHOT, RESTART_STOPPED, RESTART_KINDS };

/* clang-format off */
static const char *const options[] = {
    "--raft-log-memory", "1mb",
    "--raft-snapshot-log-min", "1mb",
    "--raft-log-retain", "0",
    "--proto-max-bulk-len", "1mb",
    "--lua-budget", "2000000",
    "--maxmemory", MIX_MAXMEMORY,
    "--admin-socket", "yes",
    NULL,
};
/* clang-format on */

struct mix {
    struct nodes *nodes;
    struct mix_clients *clients;
    struct mix_cache *cache;
    struct random random;
    uint32_t cycles, installs;
    char problem[PROBLEM_SIZE];
};

PRINTF_LIKE(2, 3) static bool fail(struct mix *mix, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(mix->problem, sizeof(mix->problem), format, arguments);
    va_end(arguments);
    return false;
}

static bool none_has_crashed(struct mix *mix) {
    int status;
    for (int node = 0; node < NODES; node++)
        if (node_has_ended(mix->nodes, node, &status))
            return fail(mix, "node %d has crashed (wait status %x)", node + 1, status);
    return true;
}

/* Short slices, so that the command that crashed a node is still in the history. */
static bool send_burst(struct mix *mix) {
    for (int i = 0; i < BURST; i++) {
        if (!mix_clients_run(mix->clients, 1)) return fail(mix, "a reply is malformed");
        if (!none_has_crashed(mix)) return false;
    }
    return true;
}

/* A field of INFO raft; -1 if there is no answer. Generated ACL rules may have forbidden INFO. */
static long long number_of(struct mix *mix, int node, const char *field) {
    char text[32];
    mix_clients_set_up(mix->clients);
    return node_info(mix->nodes, node, field, text, sizeof(text)) ? atoll(text) : -1;
}

static bool await_serving(struct mix *mix) {
    for (int node = 0; node < NODES; node++)
        if (!AWAIT_WITHIN(PATIENCE_MS, number_of(mix, node, "raft_serves") == 1))
            return none_has_crashed(mix) && fail(mix, "node %d does not serve", node + 1);
    return true;
}

/* Grows the log and asks for a snapshot. True once the node's log begins after `index`. */
static bool compact_beyond(struct mix *mix, int node, long long index) {
    static const char filler[FILLER_SIZE];
    if (number_of(mix, node, "raft_first_index") > index) return true;
    redisContext *client = node_connect_for_data(mix->nodes, node);
    if (client == NULL) return false;
    /* A write would be refused if generated search indexes have used up maxmemory. */
    for (int i = 0; i < FILLERS_PER_SNAPSHOT; i++)
        freeReplyObject(redisCommand(client, "SPUBLISH filler %b", filler, sizeof(filler)));
    freeReplyObject(redisCommand(client, "RAFT SNAPSHOT"));
    redisFree(client);
    return false;
}

/* Makes the other nodes drop the entries that the stopped node would need. */
static bool leave_behind(struct mix *mix, int stopped) {
    long long index = -1;
    if (!AWAIT_WITHIN(PATIENCE_MS,
                      (index = number_of(mix, (stopped + 1) % NODES, "raft_current_index")) >= 0))
        return none_has_crashed(mix) && fail(mix, "the remaining nodes do not answer");
    for (int node = 0; node < NODES; node++)
        if (node != stopped && !AWAIT_WITHIN(PATIENCE_MS, compact_beyond(mix, node, index)))
            return none_has_crashed(mix) && fail(mix, "node %d does not compact its log", node + 1);
    return true;
}

/* True if all nodes agree or some differ; `problem` is empty only in the first case. A node that is
 * busy with another verification stays silent. */
static bool try_verify(struct mix *mix) {
    mix_clients_set_up(mix->clients);
    redisContext *client =
        node_connect_for_data(mix->nodes, (int)random_below(&mix->random, NODES));
    redisReply *reply = client == NULL ? NULL : redisCommand(client, "RAFT VERIFY 3000");
    enum { AGREE_AT = 5 };
    bool agree = reply != NULL && reply->type == REDIS_REPLY_ARRAY && reply->elements > AGREE_AT &&
                 reply->element[AGREE_AT]->elements == NODES;
    bool is_error = reply != NULL && reply->type == REDIS_REPLY_ERROR;
    fail(mix, "RAFT VERIFY: %s", is_error ? reply->str : "not all nodes answer");
    bool differ = strstr(mix->problem, "differs") != NULL;
    if (agree) mix->problem[0] = 0;
    freeReplyObject(reply);
    redisFree(client);
    return agree || differ;
}

static bool check_cache(struct mix *mix) {
    mix_clients_set_up(mix->clients);
    const char *problem = mix_cache_check(mix->cache);
    return none_has_crashed(mix) && (problem == NULL || fail(mix, "%s", problem));
}

static bool run_cycle(struct mix *mix) {
    enum restart restart = mix->cycles++ % RESTART_KINDS;
    int node = (int)random_below(&mix->random, NODES);
    if (!send_burst(mix)) return false;
    if (restart != RESTART_STOPPED)
        node_kill(mix->nodes, node);
    else if (!node_terminate(mix->nodes, node))
        return fail(mix, "node %d does not stop cleanly", node + 1);
    if (!send_burst(mix)) return false;
    if (restart == RESTART_FROM_PEER_SNAPSHOT && !leave_behind(mix, node)) return false;
    node_start(mix->nodes, node);
    if (!send_burst(mix)) return false;
    mix_clients_close_all(mix->clients);
    if (!await_serving(mix)) return false;
    if (!AWAIT_WITHIN(PATIENCE_MS, try_verify(mix)) || mix->problem[0] != 0) return false;
    long long installed;
    (void)AWAIT_WITHIN(PATIENCE_MS,
                       (installed = number_of(mix, node, "raft_snapshots_installed")) >= 0);
    bool has_installed = installed > 0;
    mix->installs += has_installed;
    if (restart == RESTART_FROM_PEER_SNAPSHOT && !has_installed)
        return fail(mix, "node %d has caught up without a snapshot", node + 1);
    return check_cache(mix);
}

static bool run_cycles(struct mix *mix, uint64_t length_us) {
    uint64_t until_us = clock_us() + length_us;
    if (!await_serving(mix) || !check_cache(mix)) return false;
    while (mix->cycles < RESTART_KINDS || clock_us() < until_us)
        if (!run_cycle(mix)) return false;
    struct mix_figures figures = mix_clients_figures(mix->clients);
    if (figures.passes == 0) return fail(mix, "not every command was sent");
    return figures.replies - figures.errors > figures.requests / 4 ||
           fail(mix, "most requests got an error or no reply");
}

static void report(struct mix *mix, uint64_t seed, bool passed) {
    struct mix_figures figures = mix_clients_figures(mix->clients);
    if (!passed) {
        history_print(mix_clients_history(mix->clients), HISTORY_ENTRIES, stdout);
        for (int node = 0; node < NODES; node++)
            node_show_log(mix->nodes, node);
    }
    printf("%s: command mix, seed %llu%s%s\n", passed ? "ok" : "FAILED", (unsigned long long)seed,
           passed ? "" : ": ", mix->problem);
    printf("  requests %llu, replies %llu (errors %llu), each command %u times; restarts %u, "
           "snapshots installed %u\n",
           (unsigned long long)figures.requests, (unsigned long long)figures.replies,
           (unsigned long long)figures.errors, figures.passes, mix->cycles, mix->installs);
    if (!passed)
        printf("  again: --mix --seed %llu; files: %s\n", (unsigned long long)seed,
               mix->nodes->lab->root);
}

bool mix_run(struct lab *lab, uint64_t seed, uint64_t length_us) {
    struct nodes_settings settings = {
        .count = NODES, .disk_mebibytes = DISK_MEBIBYTES, .options = options, .omits_shim = true};
    struct mix mix = {.nodes = nodes_create(lab, &settings)};
    random_init(&mix.random, seed);
    mix.clients = mix_clients_create(mix.nodes, random_next(&mix.random));
    struct wire_host hosts[NODES];
    for (int i = 0; i < NODES; i++)
        hosts[i] = (struct wire_host){lab->places[i].device, lab->places[i].address};
    struct wire *wire = wire_create(hosts, NODES, seed);
    for (int node = 0; node < NODES; node++)
        node_start(mix.nodes, node);
    mix.cache = mix_cache_create(mix.nodes);
    bool passed = run_cycles(&mix, length_us);
    lab->keep |= !passed;
    report(&mix, seed, passed);
    mix_cache_destroy(mix.cache);
    mix_clients_destroy(mix.clients);
    wire_destroy(wire);
    nodes_destroy(mix.nodes);
    return passed;
}
