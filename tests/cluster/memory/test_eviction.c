/* maxmemory as a limit, with a policy that evicts: who makes room, and who is refused. Clients are
 * those of a follower, which evicts nothing itself. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "tests/harness/harness.h"

enum { LIMIT = 24 << 20, VALUE_SIZE = 256 << 10, FITTING = LIMIT / VALUE_SIZE };

static struct cluster *cluster;
static redisContext *client;
static int follower;

static double number(const char *field) {
    char text[64];
    node_info_text(cluster, follower, "everything", field, text, sizeof(text));
    return atof(text);
}

static void begin(const char *policy) {
    cluster = cluster_create_running(3, (const char *const[]){"--maxmemory", "24mb", NULL});
    follower = (cluster_leader(cluster) + 1) % 3;
    client = node_connect(cluster, follower);
    AWAIT(ask_is(client, "OK", "CONFIG SET maxmemory-policy %s", policy));
}

static void end(void) {
    if (client != NULL) redisFree(client);
    if (cluster != NULL) cluster_destroy(cluster);
    client = NULL;
}

/* False if it was refused for want of memory. */
static bool set(int key) {
    static char value[VALUE_SIZE];
    memset(value, 'v', sizeof(value));
    redisReply *reply = redisCommand(client, "SET key%d %b", key, value, sizeof(value));
    cr_assert_not_null(reply);
    bool is_set = reply->type == REDIS_REPLY_STATUS;
    if (!is_set) cr_assert_eq(strncmp(reply->str, "OOM ", 4), 0, "%s", reply->str);
    freeReplyObject(reply);
    return is_set;
}

/* pytest marks: long */
Test(eviction, makes_room_for_whatever_comes, .fini = end) {
    begin("allkeys-lru");
    if (!memory_is_exact(client)) return;
    for (int i = 0; i < 3 * FITTING; i++)
        AWAIT(set(i));
    /* The buffers of I/O threads are in used_memory, but do not count towards maxmemory. */
    const char *threads = getenv("HAMOK_TEST_IO_THREADS");
    double thread_bytes = threads == NULL ? 0 : atof(threads) * (1 << 20);
    AWAIT(number("used_memory") < 1.2 * LIMIT + thread_bytes);
    cr_expect_gt(number("evicted_keys"), 1.5 * FITTING);
}

/* As in Redis's own example of a cache. */
/* pytest marks: smoke */
Test(eviction, a_cache_may_have_two_megabytes, .fini = end) {
    cluster = cluster_create_running(1, (const char *const[]){"--maxmemory", "2mb", NULL});
    client = node_connect(cluster, 0);
    follower = 0;
    AWAIT(ask_is(client, "OK", "CONFIG SET maxmemory-policy allkeys-lru"));
    if (!memory_is_exact(client)) return;
    for (int i = 0; i < 5000; i++)
        cr_assert(ask_is(client, "OK", "SET key%d %01000d", i, i), "%d", i);
    cr_expect_gt(number("evicted_keys"), 1000);
    cr_expect_gt(ask_integer(client, "DBSIZE"), 100);
}

/* The few keys that may go make no room for all those that may not. */
/* pytest marks: long */
Test(eviction, refuses_what_it_can_not_make_room_for, .fini = end) {
    begin("volatile-lru");
    if (!memory_is_exact(client)) return;
    int refused = 0;
    for (int i = 0; i < 3 * FITTING; i++) {
        refused += !set(i);
        freeReplyObject(ask(client, "SET small%d value EX 1000", i));
    }
    cr_expect_gt(refused, FITTING);
    cr_expect_lt(number("used_memory"), 1.5 * LIMIT);
}

/* Of the values of 300 bytes, one in eight is never evicted. It is 12 bytes longer, as a TTL would
 * make it, so that it shares a slab with the others. */
static bool set_thousand(int *next, int size) {
    static const char script[] =
        "for i = ARGV[1], ARGV[1] + 999 do "
        "  if i % 8 == 0 and ARGV[2] == '300' then "
        "    redis.call('SET', 'key' .. i, string.rep('v', ARGV[2] + 12)) "
        "  else redis.call('SET', 'key' .. i, string.rep('v', ARGV[2]), 'EX', i) end "
        "end return redis.status_reply('OK')";
    *next += 1000;
    return ask_is(client, "OK", "EVAL %s 0 %d %d", script, *next, size);
}

Test(eviction, values_that_change_their_size_leave_no_sparse_slabs, .fini = end) {
    cluster = cluster_create_running(1, (const char *const[]){"--maxmemory", "24mb", NULL});
    client = node_connect(cluster, 0);
    follower = 0;
    AWAIT(ask_is(client, "OK", "CONFIG SET maxmemory-policy volatile-ttl"));
    if (!memory_is_exact(client)) return;
    int next = 100000;
    for (int i = 0; i < 120; i++)
        AWAIT(set_thousand(&next, i < 60 ? 300 : 320));
    AWAIT(number("evicted_keys") > 30000);
    /* New keys fill the slabs that were freed. */
    AWAIT(set_thousand(&next, 320) && number("allocator_frag_bytes") < 0.25 * LIMIT);
}
