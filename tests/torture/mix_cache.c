/* mix_cache.c: see mix_cache.h. */
#include "tests/torture/mix_cache.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/memory.h"
#include "tests/torture/mix_clients.h"

enum {
    PATIENCE_MS = 60000,
    VALUE_SIZE = 16 << 10,
    PIPELINE = 32,
    PIPELINES = 32,
    /* What may stay after FLUSHALL: users, logs of commands and the allocator's caches; and besides
     * the data, latency histograms and the chunks of the Raft log and the peer links. */
    DATA_REST_BYTES = 3 << 20,
    TOTAL_REST_BYTES = 24 << 20,
};

struct mix_cache {
    struct nodes *nodes;
    pid_t replica;
    char socket[TORTURE_PATH_MAX];
    redisContext *clients[TORTURE_NODES_MAX]; /* during a check */
    long long baseline_bytes;                 /* 0: not measured yet */
    char problem[256];
};

/* --- the replica ------------------------------------------------------------------------------ */

_Noreturn static void become_replica(const struct mix_cache *cache, pid_t parent) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent || !place_enter(cache->nodes->at[0].place)) _exit(126);
    _Static_assert(NODES_PORT == 6379, "the argument below");
    execlp("redis-server", "redis-server", "--port", "0", "--unixsocket", cache->socket, "--dir",
           cache->nodes->lab->root, "--logfile", "replica.log", "--save", "", "--replicaof",
           cache->nodes->at[0].place->host, "6379", NULL);
    _exit(127);
}

struct mix_cache *mix_cache_create(struct nodes *nodes) {
    struct mix_cache *cache = memory_allocate_zeroed(sizeof(*cache));
    cache->nodes = nodes;
    snprintf(cache->socket, sizeof(cache->socket), "%.200s/replica.sock", nodes->lab->root);
    pid_t parent = getpid();
    cache->replica = fork();
    if (cache->replica == 0) become_replica(cache, parent);
    if (cache->replica < 0) give_up("fork: %s", strerror(errno));
    return cache;
}

void mix_cache_destroy(struct mix_cache *cache) {
    kill(cache->replica, SIGKILL);
    waitpid(cache->replica, NULL, 0);
    memory_release(cache);
}

/* --- requests --------------------------------------------------------------------------------- */

PRINTF_LIKE(2, 3) static bool fail(struct mix_cache *cache, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(cache->problem, sizeof(cache->problem), format, arguments);
    va_end(arguments);
    return false;
}

/* Releases the reply. */
static bool is_success(struct mix_cache *cache, const char *request, redisReply *reply) {
    bool is_good = reply != NULL && reply->type != REDIS_REPLY_ERROR;
    if (!is_good) fail(cache, "%s: %s", request, reply == NULL ? "no reply" : reply->str);
    freeReplyObject(reply);
    return is_good;
}

static bool run(struct mix_cache *cache, int node, const char *request) {
    return is_success(cache, request, redisCommand(cache->clients[node], request));
}

/* The number after `prefix` in INFO; -1 if there is none. */
static long long info_number(redisContext *client, const char *prefix) {
    redisReply *reply = redisCommand(client, "INFO");
    const char *at = reply == NULL || reply->str == NULL ? NULL : strstr(reply->str, prefix);
    long long number = at == NULL ? -1 : atoll(at + strlen(prefix));
    freeReplyObject(reply);
    return number;
}

/* --- the checks ------------------------------------------------------------------------------- */

/* A generated feed may have any length, and feeds are not evicted. */
static bool drop_feeds(struct mix_cache *cache) {
    enum { KEY_AT = 1, DB_AT = 3 };
    redisContext *client = cache->clients[0];
    redisReply *feeds = redisCommand(client, "RAFT FEED LIST");
    bool is_good = feeds != NULL;
    for (size_t i = 0; is_good && i < feeds->elements; i++) {
        redisReply **fields = feeds->element[i]->element;
        freeReplyObject(redisCommand(client, "SELECT %lld", fields[DB_AT]->integer));
        is_good = is_success(
            cache, "RAFT FEED DROP",
            redisCommand(client, "RAFT FEED DROP %b", fields[KEY_AT]->str, fields[KEY_AT]->len));
    }
    return is_success(cache, "RAFT FEED LIST", feeds) && is_good && run(cache, 0, "SELECT 0");
}

/* A closed connection that is in WAIT would run the rest of its pipeline after the flush. The DEL
 * follows whatever the node has already accepted. */
static bool end_generated_commands(struct mix_cache *cache, int node) {
    return run(cache, node, "CLIENT KILL TYPE normal") && run(cache, node, "DEL filler");
}

static bool flush(struct mix_cache *cache) {
    for (int node = 0; node < cache->nodes->count; node++)
        if (!end_generated_commands(cache, node) ||
            !run(cache, node, "CONFIG SET maxmemory " MIX_MAXMEMORY))
            return false;
    return drop_feeds(cache) && run(cache, 0, "FLUSHALL") && run(cache, 0, "SCRIPT FLUSH") &&
           run(cache, 0, "FUNCTION FLUSH") &&
           run(cache, 0, "RAFT FEED CREATE feed MATCH * MAXLEN 20");
}

static bool is_at_baseline(struct mix_cache *cache, int node) {
    redisContext *client = cache->clients[node];
    long long used = info_number(client, "\nused_memory:");
    long long data = used - info_number(client, "\nmem_not_counted_for_evict:");
    long long total = used - info_number(client, "\nmem_replication_backlog:");
    if (cache->baseline_bytes == 0) cache->baseline_bytes = data;
    return (data <= cache->baseline_bytes + DATA_REST_BYTES &&
            total <= cache->baseline_bytes + TOTAL_REST_BYTES) ||
           fail(cache, "after FLUSHALL node %d uses %lld bytes, of which %lld count; at first %lld",
                node + 1, total, data, cache->baseline_bytes);
}

static bool fill(struct mix_cache *cache) {
    static const char value[VALUE_SIZE];
    long long evicted = info_number(cache->clients[0], "\nevicted_keys:");
    for (int round = 0; round < PIPELINES; round++) {
        redisContext *client = cache->clients[round % cache->nodes->count];
        for (int i = 0; i < PIPELINE; i++)
            redisAppendCommand(client, "SET cached:%d:%d %b", round, i, value, sizeof(value));
        for (int i = 0; i < PIPELINE; i++) {
            void *reply = NULL;
            redisGetReply(client, &reply);
            if (!is_success(cache, "SET in a cache", reply)) return false;
        }
    }
    return AWAIT_WITHIN(PATIENCE_MS, info_number(cache->clients[0], "\nevicted_keys:") > evicted) ||
           fail(cache, "the cache has evicted nothing");
}

/* Buffers count towards maxmemory while the cache is filled, so it may have room again later. */
static bool replica_agrees(struct mix_cache *cache) {
    redisContext *replica = redisConnectUnix(cache->socket);
    long long keys = info_number(cache->clients[0], "\ndb0:keys=");
    if (keys <= PIPELINE)
        freeReplyObject(redisCommand(cache->clients[0], "SETRANGE later:%llu %d x",
                                     (unsigned long long)clock_us(), VALUE_SIZE));
    long long offset = info_number(cache->clients[0], "\nmaster_repl_offset:");
    long long copied = replica->err != 0 ? -1 : info_number(replica, "\ndb0:keys=");
    bool agrees = keys > PIPELINE && copied == keys &&
                  info_number(replica, "\nmaster_repl_offset:") >= offset;
    redisFree(replica);
    return agrees || fail(cache, "the cache has %lld keys, and its replica %lld", keys, copied);
}

static bool check_all(struct mix_cache *cache) {
    for (int node = 0; node < cache->nodes->count; node++)
        if ((cache->clients[node] = node_connect_for_data(cache->nodes, node)) == NULL)
            return fail(cache, "node %d accepts no connection", node + 1);
    if (!flush(cache)) return false;
    for (int node = 0; node < cache->nodes->count; node++)
        if (!AWAIT_WITHIN(PATIENCE_MS, is_at_baseline(cache, node))) return false;
    return fill(cache) && AWAIT_WITHIN(PATIENCE_MS, replica_agrees(cache));
}

const char *mix_cache_check(struct mix_cache *cache) {
    bool is_good = check_all(cache);
    for (int node = 0; node < cache->nodes->count; node++) {
        redisFree(cache->clients[node]);
        cache->clients[node] = NULL;
    }
    return is_good ? NULL : cache->problem;
}
