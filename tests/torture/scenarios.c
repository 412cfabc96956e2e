/* scenarios.c: see scenarios.h. */
#include "tests/torture/scenarios.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/random.h"
#include "tests/simulator/history.h"
#include "tests/torture/faults.h"
#include "tests/torture/nodes.h"
#include "tests/torture/wire.h"

enum {
    DISK_MEBIBYTES = 96,
    SERVING_MS = 20000,
    WRITES = 300,
    BULK_BYTES = 128 * 1024,
    BULK_WRITES_MAX = 600, /* more than the disk holds */
    MEND_MS = 15000,
    FULL_MS = 3000,
    END_MS = 15000,
    TRIES_MS = 10000,
    TROUBLE_MS =
        3200, /* longer than two patient election time-outs below; no command is 5 s long */
    FLAPS = 8,
};

struct stage {
    struct nodes *nodes;
    struct wire *wire;
    char *problem;
};

PRINTF_LIKE(2, 3) static bool fail(const struct stage *stage, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(stage->problem, SCENARIO_PROBLEM_SIZE, format, arguments);
    va_end(arguments);
    return false;
}

static int leader_of(const struct stage *stage) {
    int leader = -1;
    (void)AWAIT_WITHIN(SERVING_MS, (leader = nodes_leader(stage->nodes)) >= 0);
    return leader < 0 ? 0 : leader;
}

static int follower_of(const struct stage *stage) {
    return (leader_of(stage) + 1) % SCENARIO_NODES;
}

/* The reply's integer, or a string's; -1: none, or an error. */
static long long ask_number(const struct stage *stage, int node, const char *words) {
    redisContext *client = node_connect_for_data(stage->nodes, node);
    if (client == NULL) return -1;
    redisReply *reply = redisCommand(client, words);
    long long number = -1;
    if (reply != NULL && reply->type == REDIS_REPLY_INTEGER) number = reply->integer;
    if (reply != NULL && reply->type == REDIS_REPLY_STRING) number = atoll(reply->str);
    if (reply != NULL && reply->type == REDIS_REPLY_NIL) number = 0;
    if (reply != NULL) freeReplyObject(reply);
    redisFree(client);
    return number;
}

/* Acknowledged increments of "counter", one after the other; the last answer. */
static long long count_up(const struct stage *stage, int node) {
    redisContext *client = node_connect_for_data(stage->nodes, node);
    if (client == NULL) return -1;
    long long last = -1;
    for (int i = 0; i < WRITES; i++) {
        redisReply *reply = redisCommand(client, "INCR counter");
        bool counted = reply != NULL && reply->type == REDIS_REPLY_INTEGER;
        if (counted) last = reply->integer;
        if (reply != NULL) freeReplyObject(reply);
        if (!counted) break;
    }
    redisFree(client);
    return last;
}

static bool all_serve_and_equal(const struct stage *stage) {
    char problem[SCENARIO_PROBLEM_SIZE / 2];
    if (!nodes_await_serving(stage->nodes, SERVING_MS))
        return fail(stage, "not all nodes serve again within %d s", SERVING_MS / 1000);
    return nodes_are_equal(stage->nodes, SERVING_MS, problem, sizeof(problem)) ||
           fail(stage, "%s", problem);
}

/* --- power ----------------------------------------------------------------------------------- */

/* What the counter holds after all nodes lost their power at once; -1: it can't be asked. */
static long long count_after_power_loss(const struct stage *stage, long long *acknowledged) {
    const bool all[TORTURE_NODES_MAX] = {true, true, true};
    *acknowledged = count_up(stage, leader_of(stage));
    nodes_lose_power(stage->nodes, all);
    nodes_regain_power(stage->nodes, all);
    if (!nodes_await_serving(stage->nodes, SERVING_MS)) return -1;
    return ask_number(stage, follower_of(stage), "GET counter");
}

static bool power_loss_of_all(const struct stage *stage) {
    for (int round = 1; round <= 2; round++) {
        long long acknowledged, count = count_after_power_loss(stage, &acknowledged);
        if (acknowledged != round * WRITES || count != acknowledged)
            return fail(stage, "%lld increments were acknowledged, %lld are there", acknowledged,
                        count);
    }
    return all_serve_and_equal(stage);
}

enum { WRITERS = 12 };

/* Sends an increment without waiting for it, after it has read the reply to the one before. */
static void increment_again(redisContext *client, bool is_first, long long *acknowledged) {
    redisReply *reply = NULL;
    if (!is_first && redisGetReply(client, (void **)&reply) != REDIS_OK) return;
    if (reply != NULL && reply->type == REDIS_REPLY_INTEGER && reply->integer > *acknowledged)
        *acknowledged = reply->integer;
    if (reply != NULL) freeReplyObject(reply);
    int is_sent = 0;
    (void)redisAppendCommand(client, "INCR counter");
    (void)redisBufferWrite(client, &is_sent);
}

static bool all_overlap(const struct stage *stage) {
    char text[32];
    for (int i = 0; i < SCENARIO_NODES; i++)
        if (!node_info(stage->nodes, i, "raft_log_overlapped_appends", text, sizeof(text)) ||
            strtoull(text, NULL, 10) == 0)
            return false;
    return true;
}

/* Returns with writes in flight. False: they never overlapped. */
static bool write_until_overlap(const struct stage *stage, redisContext **clients,
                                long long *acknowledged) {
    enum { PASSES = 50, TRIES = 40 };
    bool overlaps = false;
    for (int pass = 0; pass < PASSES * TRIES; pass++) {
        for (int i = 0; i < WRITERS; i++)
            if (clients[i] != NULL) increment_again(clients[i], pass == 0, acknowledged);
        if (pass % PASSES != PASSES - 1) continue;
        if (overlaps) return true;
        overlaps = all_overlap(stage);
    }
    return false;
}

static bool power_loss_in_overlapping_writes(const struct stage *stage) {
    const bool all[TORTURE_NODES_MAX] = {true, true, true};
    stage->nodes->has_cloud_volumes = true;
    for (int i = 0; i < SCENARIO_NODES; i++)
        atomic_store(&stage->nodes->at[i].board->is_cloud_volume, true);
    for (int round = 0; round < 3; round++) {
        redisContext *clients[WRITERS];
        long long acknowledged = 0;
        for (int i = 0; i < WRITERS; i++)
            clients[i] = node_connect_for_data(stage->nodes, i % SCENARIO_NODES);
        bool overlaps = write_until_overlap(stage, clients, &acknowledged);
        nodes_lose_power(stage->nodes, all);
        for (int i = 0; i < WRITERS; i++)
            if (clients[i] != NULL) redisFree(clients[i]);
        nodes_regain_power(stage->nodes, all);
        if (!overlaps) return fail(stage, "the writes of some node never overlapped");
        if (!all_serve_and_equal(stage)) return false;
        long long count = ask_number(stage, follower_of(stage), "GET counter");
        if (count < acknowledged)
            return fail(stage, "%lld increments were acknowledged, %lld are there", acknowledged,
                        count);
    }
    for (int i = 0; i < SCENARIO_NODES; i++)
        if (node_logged(stage->nodes, i, 0, "corrupt"))
            return fail(stage, "node %d takes a torn tail for corruption", i + 1);
    return true;
}

/* Fewer are left; or one disk held more than the others, and its node sees that they forgot. */
static bool power_loss_is_noticed(const struct stage *stage) {
    long long acknowledged, count = count_after_power_loss(stage, &acknowledged);
    if (acknowledged == WRITES && count >= 0 && count < acknowledged) return true;
    for (int i = 0; i < SCENARIO_NODES; i++)
        if (node_logged(stage->nodes, i, 0, "conflicts with the leader's at a committed index"))
            return true;
    return fail(stage, "without syncs, %lld of %lld increments survive: no power was lost", count,
                acknowledged);
}

/* At whatever moment of the founding: the nodes are founded when power is back. */
static bool power_loss_while_founding(const struct stage *stage) {
    const bool all[TORTURE_NODES_MAX] = {true, true, true};
    static const uint32_t moments_ms[] = {0, 20, 60, 150};
    for (size_t i = 0; i < COUNT_OF(moments_ms); i++) {
        for (int node = 0; node < SCENARIO_NODES; node++) {
            node_kill(stage->nodes, node);
            place_format(stage->nodes->at[node].place, DISK_MEBIBYTES);
            node_start(stage->nodes, node);
        }
        sleep_ms(moments_ms[i]);
        nodes_lose_power(stage->nodes, all);
        nodes_regain_power(stage->nodes, all);
        if (!nodes_await_serving(stage->nodes, SERVING_MS))
            return fail(stage, "power lost %u ms after the start: not founded within %d s",
                        moments_ms[i], SERVING_MS / 1000);
    }
    return count_up(stage, leader_of(stage)) == WRITES && all_serve_and_equal(stage);
}

static bool replies_ok(const struct stage *stage, const char *words) {
    redisContext *client = node_connect_for_data(stage->nodes, 0);
    if (client == NULL) return false;
    redisReply *reply = redisCommand(client, words);
    bool is_ok = reply != NULL && reply->type == REDIS_REPLY_STATUS;
    if (reply != NULL) freeReplyObject(reply);
    redisFree(client);
    return is_ok;
}

static bool single_node_becomes_ready(const struct stage *stage) {
    return AWAIT_WITHIN(SERVING_MS, node_logged(stage->nodes, 0, stage->nodes->at[0].log_from,
                                                "Ready to accept connections")) ||
           fail(stage, "the node does not serve within %d s", SERVING_MS / 1000);
}

static bool single_node_survives_power_loss(const struct stage *stage) {
    const bool first[TORTURE_NODES_MAX] = {true};
    nodes_lose_power(stage->nodes, first);
    nodes_regain_power(stage->nodes, first);
    return single_node_becomes_ready(stage);
}

/* The node's options begin with "--user app on >first". */
static bool edit_survives_power_loss(const struct stage *stage, const char *rule,
                                     const char *login) {
    enum { PASSWORD_OPTION = 3 };
    node_kill(stage->nodes, 0);
    stage->nodes->options[PASSWORD_OPTION] = rule;
    node_start(stage->nodes, 0);
    return single_node_becomes_ready(stage) && single_node_survives_power_loss(stage) &&
           (replies_ok(stage, login) || fail(stage, "the edited password is lost"));
}

static bool no_file_is_ahead_of_the_log(const struct stage *stage) {
    static const char *const edits[][2] = {
        {">second", "AUTH app second"}, {">third", "AUTH app third"}, {">last", "AUTH app last"}};
    if (!single_node_becomes_ready(stage) || !single_node_survives_power_loss(stage)) return false;
    if (!replies_ok(stage, "AUTH app first")) return fail(stage, "the first user is lost");
    bool has_lost_writes = false;
    for (size_t i = 0; i < COUNT_OF(edits); i++) {
        if (!edit_survives_power_loss(stage, edits[i][0], edits[i][1])) return false;
        long long saved = count_up(stage, 0);
        if (saved < 0 || !replies_ok(stage, "SAVE")) return fail(stage, "the node does not save");
        long long acknowledged = count_up(stage, 0);
        if (!single_node_survives_power_loss(stage)) return false;
        long long count = ask_number(stage, 0, "GET counter");
        if (count < saved)
            return fail(stage, "%lld increments were saved, %lld are there", saved, count);
        has_lost_writes |= count < acknowledged;
    }
    return has_lost_writes || fail(stage, "all unsynced writes survive: no power was lost");
}

/* --- the network ----------------------------------------------------------------------------- */

static void cut_off(const struct stage *stage, int node, bool cut) {
    const struct wire_rule rule = {.cut = cut};
    for (int other = 0; other < SCENARIO_NODES; other++) {
        wire_set(stage->wire, node, other, &rule);
        wire_set(stage->wire, other, node, &rule);
    }
}

/* One write through the leader, then one read of a node that is cut off: as a history. */
static enum history_verdict verdict_of_stale_read(const struct stage *stage, bool *was_answered) {
    int leader = leader_of(stage), other = (leader + 1) % SCENARIO_NODES;
    (void)count_up(stage, leader);
    (void)AWAIT_WITHIN(TRIES_MS, ask_number(stage, other, "GET counter") == WRITES);
    cut_off(stage, other, true);
    struct history_operation operations[2] = {
        {.connection = 1, .count = 1, .commands = {{.call = HISTORY_INCRBY, .argument = WRITES}}},
        {.connection = 2, .count = 1, .commands = {{.call = HISTORY_COUNT}}}};
    struct history_operation earlier = operations[0], *write = &operations[0],
                             *read = &operations[1];
    uint64_t configurations;
    write->invoked = clock_us();
    write->commands[0].argument = 1;
    write->commands[0].result.value = (uint64_t)ask_number(stage, leader, "INCR counter");
    write->returned = clock_us() + 1;
    read->invoked = write->returned + 1;
    long long seen = ask_number(stage, other, "GET counter");
    read->commands[0].result.value = (uint64_t)seen;
    read->returned = read->invoked + clock_us();
    cut_off(stage, other, false);
    *was_answered = seen >= 0;
    earlier.invoked = 1; /* the increments before, as one */
    earlier.returned = 2;
    earlier.commands[0].result.value = WRITES;
    struct history_operation all[3] = {earlier, operations[0], operations[1]};
    return history_check(all, seen >= 0 ? 3 : 2, 1000, &configurations);
}

static bool stale_read_is_noticed(const struct stage *stage) {
    bool was_answered;
    if (verdict_of_stale_read(stage, &was_answered) == HISTORY_VIOLATED) return true;
    return fail(stage, "a node that is cut off reads locally, and that fits the history");
}

static bool cut_off_node_reads_nothing_old(const struct stage *stage) {
    bool was_answered;
    if (verdict_of_stale_read(stage, &was_answered) != HISTORY_LINEARIZABLE)
        return fail(stage, "a node that is cut off answers an old value");
    return all_serve_and_equal(stage);
}

/* --- caches ---------------------------------------------------------------------------------- */

/* What a client has read and keeps, until a second connection hears that it is invalid. */
struct cache {
    redisContext *client, *listener;
    long long value;
};

static long long integer_of(redisContext *client, const char *words) {
    redisReply *reply = redisCommand(client, words);
    long long number = -1;
    if (reply != NULL && reply->type == REDIS_REPLY_INTEGER) number = reply->integer;
    if (reply != NULL && reply->type == REDIS_REPLY_STRING) number = atoll(reply->str);
    if (reply != NULL) freeReplyObject(reply);
    return number;
}

static bool cache_open(const struct stage *stage, int node, struct cache *cache) {
    *cache = (struct cache){.client = node_connect_for_data(stage->nodes, node),
                            .listener = node_connect_for_data(stage->nodes, node)};
    if (cache->client == NULL || cache->listener == NULL) return false;
    char words[64];
    snprintf(words, sizeof(words), "CLIENT TRACKING ON REDIRECT %lld",
             integer_of(cache->listener, "CLIENT ID"));
    redisReply *reply = redisCommand(cache->listener, "SUBSCRIBE __redis__:invalidate");
    bool is_subscribed = reply != NULL && reply->type == REDIS_REPLY_ARRAY;
    if (reply != NULL) freeReplyObject(reply);
    reply = redisCommand(cache->client, words);
    bool is_on = reply != NULL && reply->type == REDIS_REPLY_STATUS;
    if (reply != NULL) freeReplyObject(reply);
    return is_subscribed && is_on;
}

static void cache_close(struct cache *cache) {
    if (cache->client != NULL) redisFree(cache->client);
    if (cache->listener != NULL) redisFree(cache->listener);
}

/* Everything is invalid, or the only key that there is. False: nothing comes, or another answer. */
static bool cache_is_told(struct cache *cache) {
    redisReply *reply = NULL;
    if (redisGetReply(cache->listener, (void **)&reply) != REDIS_OK) return false;
    bool is_message = reply->type == REDIS_REPLY_ARRAY && reply->elements == 3;
    freeReplyObject(reply);
    return is_message;
}

/* What it was told up to now is no word about what it then keeps. */
static bool cache_read(struct cache *cache) {
    bool was_told = true;
    while (was_told) {
        cache->value = integer_of(cache->client, "GET counter");
        if (cache->value < 0 || redisAppendCommand(cache->listener, "PING") != REDIS_OK)
            return false;
        for (was_told = false; cache_is_told(cache);)
            was_told = true;
    }
    return cache->listener->err == 0;
}

/* What it keeps is changed through another node. */
static bool is_told_of_change(const struct stage *stage, struct cache *cache, int writer,
                              const char *when) {
    long long count = -1;
    if (!AWAIT_WITHIN(TRIES_MS, (count = ask_number(stage, writer, "INCR counter")) >= 0))
        return fail(stage, "%s: the others do not go on", when);
    if (!cache_is_told(cache))
        return fail(stage, "%s: a client keeps %lld, and the counter is %lld", when, cache->value,
                    count);
    return true;
}

static bool caches_through_faults(const struct stage *stage, struct cache *cache, int node) {
    int leader = leader_of(stage), third = SCENARIO_NODES - leader - node;
    if (!cache_read(cache)) return fail(stage, "the node can't be read from");
    node_kill(stage->nodes, leader);
    if (!is_told_of_change(stage, cache, third, "the leader is dead")) return false;
    if (!AWAIT_WITHIN(TRIES_MS, cache_read(cache)))
        return fail(stage, "the node is not served by the next leader");
    if (!is_told_of_change(stage, cache, third, "there is another leader")) return false;
    node_start(stage->nodes, leader);
    if (!nodes_await_serving(stage->nodes, SERVING_MS) || !cache_read(cache))
        return fail(stage, "not all nodes serve again");
    cut_off(stage, node, true);
    bool is_told = is_told_of_change(stage, cache, third, "the node is cut off");
    cut_off(stage, node, false);
    return is_told && all_serve_and_equal(stage);
}

static bool nobody_keeps_an_old_value(const struct stage *stage) {
    int node = follower_of(stage);
    (void)count_up(stage, node);
    struct cache cache;
    bool passed = cache_open(stage, node, &cache) ? caches_through_faults(stage, &cache, node)
                                                  : fail(stage, "CLIENT TRACKING is refused");
    cache_close(&cache);
    return passed;
}

/* --- elections ------------------------------------------------------------------------------- */

struct standing {
    int leader;
    char term[32];
};

static bool is_standing(const struct stage *stage, const struct standing *standing) {
    char term[32];
    return nodes_leader(stage->nodes) == standing->leader &&
           node_info(stage->nodes, standing->leader, "raft_current_term", term, sizeof(term)) &&
           strcmp(term, standing->term) == 0;
}

static void set_one_way(const struct stage *stage, int from, bool cut) {
    const struct wire_rule rule = {.cut = cut};
    for (int to = 0; to < SCENARIO_NODES; to++)
        if (to != from) wire_set(stage->wire, from, to, &rule);
}

static void set_towards(const struct stage *stage, int to, bool cut) {
    const struct wire_rule rule = {.cut = cut};
    for (int from = 0; from < SCENARIO_NODES; from++)
        if (to != from) wire_set(stage->wire, from, to, &rule);
}

static void cut_off_for_a_while(const struct stage *stage, int leader, int other) {
    (void)leader;
    cut_off(stage, other, true);
    sleep_ms(TROUBLE_MS);
    cut_off(stage, other, false);
}
static void mute_for_a_while(const struct stage *stage, int leader, int other) {
    (void)leader;
    set_one_way(stage, other, true);
    sleep_ms(TROUBLE_MS);
    set_one_way(stage, other, false);
}
static void deafen_for_a_while(const struct stage *stage, int leader, int other) {
    (void)leader;
    set_towards(stage, other, true);
    sleep_ms(TROUBLE_MS);
    set_towards(stage, other, false);
}
static void flap(const struct stage *stage, int leader, int other) {
    for (int i = 0; i < FLAPS; i++) {
        const struct wire_rule rule = {.cut = i % 2 == 0};
        wire_set(stage->wire, leader, other, &rule);
        wire_set(stage->wire, other, leader, &rule);
        sleep_ms(TROUBLE_MS / FLAPS);
    }
}
static void pause_for_a_while(const struct stage *stage, int leader, int other) {
    (void)leader;
    node_pause(stage->nodes, other);
    sleep_ms(TROUBLE_MS);
    node_continue(stage->nodes, other);
}
static void hold_leader_up(const struct stage *stage, int leader, int other) {
    (void)other;
    (void)node_hold_up(stage->nodes, leader, TROUBLE_MS);
    sleep_ms(TROUBLE_MS);
}
static void hold_all_up(const struct stage *stage, int leader, int other) {
    (void)leader;
    (void)other;
    for (int i = 0; i < SCENARIO_NODES; i++)
        (void)node_hold_up(stage->nodes, i, TROUBLE_MS + 100 * (uint32_t)i);
    sleep_ms(TROUBLE_MS);
}

/* What is no reason for an election: another node that is cut off, mute, deaf, paused or comes and
 * goes, and slow commands. */
static bool no_reason_no_election(const struct stage *stage) {
    static const struct {
        const char *name;
        void (*happens)(const struct stage *stage, int leader, int other);
    } troubles[] = {
        {"a node that was cut off and comes back", cut_off_for_a_while},
        {"a node that nobody heard", mute_for_a_while},
        {"a node that heard nobody", deafen_for_a_while},
        {"a flapping link", flap},
        {"a node that stood still", pause_for_a_while},
        {"a slow command on the leader", hold_leader_up},
        {"a slow command on all nodes", hold_all_up},
    };
    struct standing standing = {.leader = leader_of(stage)};
    int other = (standing.leader + 1) % SCENARIO_NODES;
    if (!node_info(stage->nodes, standing.leader, "raft_current_term", standing.term,
                   sizeof(standing.term)))
        return fail(stage, "the leader does not say its term");
    for (size_t i = 0; i < COUNT_OF(troubles); i++) {
        troubles[i].happens(stage, standing.leader, other);
        if (!nodes_await_serving(stage->nodes, SERVING_MS))
            return fail(stage, "not all nodes serve after %s", troubles[i].name);
        if (!is_standing(stage, &standing))
            return fail(stage, "%s unseats the leader", troubles[i].name);
        if (count_up(stage, other) < 0)
            return fail(stage, "nothing is written after %s", troubles[i].name);
    }
    return all_serve_and_equal(stage);
}

/* --- disks ----------------------------------------------------------------------------------- */

/* SETs large values until one is refused; false: none was. They are incompressible and under new
 * keys, so that compaction cannot free the disk. */
static bool is_refused_as_full(const struct stage *stage, int node, char *said, size_t size) {
    static uint64_t bulk[BULK_BYTES / sizeof(uint64_t)];
    for (size_t i = 0; i < COUNT_OF(bulk); i++)
        bulk[i] = random_mix(i);
    redisContext *client = node_connect_for_data(stage->nodes, node);
    bool refused = false;
    snprintf(said, size, "nothing");
    for (int i = 0; client != NULL && !refused && i < BULK_WRITES_MAX; i++) {
        redisReply *reply = redisCommand(client, "SET bulk:%d %b", i, bulk, sizeof(bulk));
        if (reply == NULL) break;
        refused = reply->type == REDIS_REPLY_ERROR;
        if (refused) snprintf(said, size, "%s", reply->str);
        freeReplyObject(reply);
    }
    if (client != NULL) redisFree(client);
    return refused;
}

static bool full_disk_refuses_writes(const struct stage *stage) {
    int leader = leader_of(stage);
    pid_t before = stage->nodes->at[leader].pid;
    long long count = count_up(stage, leader);
    for (int i = 0; i < SCENARIO_NODES; i++)
        place_fill(stage->nodes->at[i].place);
    char said[128];
    if (!is_refused_as_full(stage, leader, said, sizeof(said)) || strncmp(said, "MISCONF", 7) != 0)
        return fail(stage, "with full disks the leader answers %s", said);
    for (int i = 0; i < SCENARIO_NODES; i++)
        if (ask_number(stage, i, "GET counter") != count)
            return fail(stage, "with full disks node %d does not read %lld", i + 1, count);
    for (int i = 0; i < SCENARIO_NODES; i++)
        place_free(stage->nodes->at[i].place);
    if (!AWAIT_WITHIN(MEND_MS, ask_number(stage, leader, "INCR counter") > count))
        return fail(stage, "with room again, no write is taken within %d s", MEND_MS / 1000);
    if (stage->nodes->at[leader].pid != before || nodes_leader(stage->nodes) < 0)
        return fail(stage, "a full disk ended a node");
    return all_serve_and_equal(stage);
}

/* The room that a node needs at its start it has taken before. */
static bool full_disk_lets_nodes_restart(const struct stage *stage) {
    char said[128];
    long long count = count_up(stage, leader_of(stage));
    for (int i = 0; i < SCENARIO_NODES; i++)
        place_fill(stage->nodes->at[i].place);
    (void)is_refused_as_full(stage, leader_of(stage), said, sizeof(said));
    for (int i = 0; i < SCENARIO_NODES; i++)
        node_kill(stage->nodes, i);
    for (int i = 0; i < SCENARIO_NODES; i++)
        node_start(stage->nodes, i);
    int status;
    for (int i = 0; i < SCENARIO_NODES; i++)
        if (AWAIT_WITHIN(FULL_MS / SCENARIO_NODES, node_has_ended(stage->nodes, i, &status)))
            return fail(stage, "node %d ends when it starts on a full disk", i + 1);
    for (int i = 0; i < SCENARIO_NODES; i++)
        place_free(stage->nodes->at[i].place);
    if (!all_serve_and_equal(stage)) return false;
    long long now = ask_number(stage, follower_of(stage), "GET counter");
    return now == count || fail(stage, "of %lld increments %lld are left", count, now);
}

static bool failed_log_write_ends_the_node(const struct stage *stage) {
    int other = follower_of(stage), status = 0;
    long from = node_log_end(stage->nodes, other);
    struct shim_switch *sync = &stage->nodes->at[other].board->calls[SHIM_pwritev2];
    atomic_store(&sync->error, EIO);
    atomic_store(&sync->countdown, 3);
    long long count = count_up(stage, leader_of(stage));
    if (count != WRITES) return fail(stage, "the others do not go on: %lld", count);
    if (!AWAIT_WITHIN(END_MS, node_has_ended(stage->nodes, other, &status)))
        return fail(stage, "a failed write of the log does not end the node");
    if (!disk_failure_is_told(stage->nodes, other, status, from) ||
        !node_logged(stage->nodes, other, from, "writing and syncing of log-"))
        return fail(stage, "the node does not say what failed (wait status %x)", status);
    node_start(stage->nodes, other);
    return all_serve_and_equal(stage) &&
           (ask_number(stage, other, "GET counter") == count || fail(stage, "increments are lost"));
}

static bool flipped_bit_is_repaired(const struct stage *stage) {
    for (uint64_t seed = 1; seed <= 3; seed++) {
        int other = follower_of(stage);
        struct damage damage;
        (void)count_up(stage, other);
        node_kill(stage->nodes, other);
        long from = node_log_end(stage->nodes, other);
        if (!damage_flip(&stage->nodes->at[other], seed, &damage))
            return fail(stage, "there is no place to flip a bit at");
        node_start(stage->nodes, other);
        if (!damage_is_named(stage->nodes, other, from))
            return fail(stage, "the node does not say that byte %ld of %s is flipped",
                        damage.offset, damage.file);
        if (!damage_is_repaired(stage->nodes, other, &damage, from))
            return fail(stage, "what stood around byte %ld of %s is not supplied again",
                        damage.offset, damage.file);
        if (!all_serve_and_equal(stage)) return false;
    }
    return true;
}

/* Writes through a follower until another node leads. The limit on the pause is far above that of a
 * failover, but below the time after which a disk counts as failed. */
static bool others_go_on(const struct stage *stage, void (*stop_disk)(struct place *place),
                         size_t value_bytes) {
    enum { PAUSE_MAX_MS = 3000 };
    static const char value[BULK_BYTES];
    int leader = leader_of(stage), now = leader;
    redisContext *client = node_connect_for_data(stage->nodes, (leader + 1) % SCENARIO_NODES);
    if (client == NULL) return fail(stage, "a follower accepts no client");
    stop_disk(stage->nodes->at[leader].place);
    uint64_t written_us = clock_us(), until_us = written_us + (uint64_t)SERVING_MS * 1000;
    bool passed = true;
    while (passed && (now == leader || now < 0)) {
        now = nodes_leader(stage->nodes);
        redisReply *reply = redisCommand(client, "SET value %b", value, value_bytes);
        uint64_t pause_ms = (clock_us() - written_us) / 1000;
        written_us = clock_us();
        if (reply == NULL || reply->type == REDIS_REPLY_ERROR)
            passed = fail(stage, "a write fails: %s", reply == NULL ? client->errstr : reply->str);
        else if (pause_ms > PAUSE_MAX_MS)
            passed = fail(stage, "writes pause for %llu ms", (unsigned long long)pause_ms);
        else if (written_us > until_us)
            passed = fail(stage, "no other node takes over");
        if (reply != NULL) freeReplyObject(reply);
        sleep_ms(10);
    }
    redisFree(client);
    char role[32];
    if (passed && !node_info(stage->nodes, leader, "raft_role", role, sizeof(role)))
        passed = fail(stage, "the former leader's event loop is blocked");
    place_thaw(stage->nodes->at[leader].place);
    return passed && all_serve_and_equal(stage);
}

static bool frozen_leader_stops_nobody(const struct stage *stage) {
    return others_go_on(stage, place_freeze, 1);
}

static bool hung_leader_under_load_stops_nobody(const struct stage *stage) {
    return others_go_on(stage, place_hang, BULK_BYTES);
}

/* --- the table ------------------------------------------------------------------------------- */

static const char *const no_syncs[] = {"--raft-fsync", "no", NULL};
static const char *const alone_no_syncs[] = {"--user",       "app", "on", ">first",
                                             "--raft-fsync", "no",  NULL};
/* So that a busy machine does not decide. */
static const char *const patient[] = {"--raft-election-timeout", "1500", NULL};
static const char *const log_in_directory[] = {"--logfile", "server.log", NULL};
static const char *const little_log_memory[] = {"--raft-log-memory", "1mb", NULL};
static const char *const local_reads[] = {"--raft-read-mode", "local", NULL};

static const struct scenario {
    const char *name;
    bool (*run)(const struct stage *stage);
    const char *const *options;
    bool is_single_node;
} scenarios[] = {
    {"all nodes lose power: nothing acknowledged is lost", power_loss_of_all, NULL},
    {"the same while log writes overlap", power_loss_in_overlapping_writes, NULL},
    {"the same without syncs: the loss is noticed", power_loss_is_noticed, no_syncs},
    {"all nodes lose power while the cluster is founded", power_loss_while_founding, NULL},
    {"a single node without syncs loses power: no file is ahead of the log",
     no_file_is_ahead_of_the_log, alone_no_syncs, true},
    {"a node that is cut off reads nothing old", cut_off_node_reads_nothing_old, NULL},
    {"the same with local reads: the old value is noticed", stale_read_is_noticed, local_reads},
    {"a client keeps no old value when the leader dies or its node is cut off",
     nobody_keeps_an_old_value, NULL},
    {"what is no reason for an election brings about none", no_reason_no_election, patient},
    {"full disks refuse writes, read, and recover without a restart", full_disk_refuses_writes,
     NULL},
    {"with full disks all nodes are killed and come back", full_disk_lets_nodes_restart, NULL},
    {"a failed write of the log ends the node, a restart mends it", failed_log_write_ends_the_node,
     NULL},
    {"a flipped bit is named, and the others supply what is lost", flipped_bit_is_repaired, NULL},
    {"the leader's file system is frozen: the others go on", frozen_leader_stops_nobody,
     log_in_directory},
    {"the leader's disk hangs under load: the others go on", hung_leader_under_load_stops_nobody,
     little_log_memory},
};

const char *scenario_name(size_t number) {
    return number < COUNT_OF(scenarios) ? scenarios[number].name : NULL;
}

bool scenario_run(size_t number, struct lab *lab, char problem[static SCENARIO_PROBLEM_SIZE]) {
    const struct scenario *scenario = &scenarios[number];
    struct wire_host hosts[SCENARIO_NODES];
    struct nodes_settings settings = {.count = scenario->is_single_node ? 1 : SCENARIO_NODES,
                                      .disk_mebibytes =
                                          DISK_MEBIBYTES, /* What is not synced is to be lost. */
                                      .caches_are_volatile = {true, true, true},
                                      .options = scenario->options};
    struct stage stage = {.nodes = nodes_create(lab, &settings), .problem = problem};
    for (int i = 0; i < SCENARIO_NODES; i++)
        hosts[i] =
            (struct wire_host){.device = lab->places[i].device, .address = lab->places[i].address};
    stage.wire = wire_create(hosts, SCENARIO_NODES, number);
    for (int i = 0; i < settings.count; i++)
        node_start(stage.nodes, i);
    bool passed = nodes_await_serving(stage.nodes, SERVING_MS)
                      ? scenario->run(&stage)
                      : fail(&stage, PROBLEM_TIMEOUT "the cluster is not founded within %d s",
                             SERVING_MS / 1000);
    for (int i = 0; !passed && i < settings.count; i++)
        node_show_log(stage.nodes, i);
    wire_destroy(stage.wire);
    nodes_destroy(stage.nodes);
    return passed;
}
