/* go_back.c: `hamok go-back` makes a Redis the master in place of the cluster.
 * docs/internals/psync.md explains why it loses no write. */
#include <stdlib.h>

#include "src/admin/back/checks.h"
#include "src/admin/back/replica.h"
#include "src/admin/commands.h"
#include "src/admin/commands/compare.h"
#include "src/admin/core/back_step.h"
#include "src/admin/redis_url.h"
#include "src/admin/rewrite.h"
#include "src/admin/secrets.h"
#include "src/admin/setup.h"
#include "src/admin/terminal.h"

enum { PATIENCE_MS = 10 * 1000, SWITCH_MS = 30 * 1000, ATTEMPTS_MAX = 3 };

static struct move *move;
static struct remote *redis;
static struct bytes first_info; /* of Redis, whose replicas disconnect during a full sync */
static bool was_fenced, was_cluster_mode;
static bool may_undo; /* no FAILOVER can take effect any more */
static struct remote *feeder;
static const char *feeder_modules; /* its former replica-modules */

static const redisReply *ask_redis(const char *const *words) {
    if (remote_call(redis, words) != NULL) return redis->reply;
    fail(remote_advice(redis), "%s failed on %s: %s", words[0], remote_name(redis), redis->error);
}

/* It turns to another node if one fails. */
static const redisReply *ask_cluster(const char *const *words) {
    for (int attempt = 1; remote_call(move->node, words) == NULL; attempt++) {
        if (attempt == ATTEMPTS_MAX)
            fail(request_advice(), "%s failed: %s", words[0], move->node->error);
        move_observe(move);
    }
    return move->node->reply;
}

static enum back_step observe(void) {
    if (!remote_refresh(redis))
        fail("start Redis, and repeat the command", "%s: %s", remote_name(redis), redis->error);
    move_observe(move);
    return back_step(move->node->info, redis->info, &move->node->endpoint.address);
}

/* Redis has then accepted no write since an unfinished run made it a replica. */
static bool is_unfinished(void) {
    return ask_cluster(WORDS("ACL", "GETUSER", BACK_USER))->elements > 0 &&
           remote_min_replicas(redis) >= FENCE;
}

/* A replica only logs a command that fails. */
static bool has_skipped_commands(void) {
    return text_number(text_field(redis->info, "unexpected_error_replies")) > 0;
}

/* --- Making Redis a replica ------------------------------------------------------------------- */

static void release_feeder(void) {
    if (feeder != NULL && feeder_modules != NULL)
        remote_try(feeder, WORDS("CONFIG", "SET", "replica-modules", feeder_modules));
}

/* The fence stays if Redis has got a part of our data. */
static void undo(void) {
    if (!may_undo) return;
    bool is_detached = remote_call(redis, WORDS("REPLICAOF", "NO", "ONE")) != NULL &&
                       replica_reset(move) && remote_refresh(redis);
    struct bytes id = text_field(first_info, "master_replid");
    bool is_intact = bytes_equal(id, text_field(redis->info, "master_replid2")) ||
                     bytes_equal(id, text_field(redis->info, "master_replid"));
    bool is_open = is_detached && is_intact && !was_fenced && remote_set_fence(redis, false);
    if (is_detached) remote_call(redis, WORDS("CONFIG", "REWRITE"));
    release_feeder();
    if (was_cluster_mode) remote_call(move->node, WORDS("CONFIG", "SET", "cluster-enabled", "yes"));
    remote_call(move->node, WORDS("ACL", "DELUSER", BACK_USER));
    const char *failures = move_clear_link(move);
    if (failures[0] != '\0') progress("Redis's password remains on%s", failures);
    progress("The cluster is still the master. %s",
             is_open ? "Redis has its old data, and accepts writes." : "Do not use Redis yet.");
}

static void attach(void) {
    const char *password = secret_generate();
    release_feeder();
    ask_cluster(WORDS("ACL", "SETUSER", BACK_USER, "reset", "on", "+psync", "+replconf", "+ping",
                      formatted("#%s", secret_hash(password))));
    feeder = move->node;
    feeder_modules = remote_setting(feeder, "replica-modules");
    remote_call(feeder, WORDS("CONFIG", "SET", "replica-modules", back_modules(move)));
    if (!remote_set_fence(redis, true))
        fail(remote_advice(redis), "%s: %s", remote_name(redis), redis->error);
    if (text_is(text_field(redis->info, "role"), "master")) {
        remote_call(redis, WORDS("CONFIG", "REWRITE"));
        if (has_skipped_commands()) ask_redis(WORDS("CONFIG", "RESETSTAT"));
    }
    replica_attach(move, password);
    progress("Copying the data from %s to %s", remote_name(feeder), remote_name(redis));
}

static bool is_connected(void) {
    const struct address *address = &redis->endpoint.address;
    return text_contains(move->node->info,
                         formatted(":ip=%s,port=%u,", address->host, address->port)) ||
           text_is(text_field(redis->info, "loading"), "1");
}

static _Noreturn void fail_sync(void) {
    const struct address *address = &redis->endpoint.address;
    struct bytes error = text_field(move->node->info, "repl_last_replica_error");
    if (text_skip(&error, formatted("%s:%u ", address->host, address->port)))
        fail("remove the cause, and repeat the command", "the sync has failed: %.*s", SPAN(error));
    fail(
        formatted("read Redis's log, and let it reach that address%s",
                  move->target->tls == NULL ? "" : ". Its tls-ca-cert-file needs the cluster's CA"),
        "%s cannot replicate from %s", remote_name(redis), remote_name(move->node));
}

/* --- Changing the roles ----------------------------------------------------------------------- */

/* False while the node does not count Redis as online. */
static bool begin_switch(void) {
    const struct address *address = &redis->endpoint.address;
    back_check_capacity(move);
    if (has_skipped_commands())
        fail("read its log, and use a server that has those commands",
             "%s has failed to run commands of the cluster", remote_name(redis));
    if (remote_is_in_cluster_mode(move->node)) {
        was_cluster_mode = true;
        ask_cluster(WORDS("CONFIG", "SET", "cluster-enabled", "no"));
    }
    may_undo = false;
    if (remote_try(move->node,
                   WORDS("FAILOVER", "TO", address->host, formatted("%u", address->port))) == NULL)
        return false;
    progress("Redis has the data. Pausing the writes, and switching the roles");
    return true;
}

static _Noreturn void fail_switch(const char *otherwise) {
    struct bytes error = text_field(move->node->info, "source_error");
    if (error.size == 0) error = bytes_of_text(otherwise);
    fail(formatted("let the nodes reach Redis%s, and repeat the command%s",
                   redis->endpoint.tls == NULL ? "" : " and trust its CA (tls-ca-cert-file)",
                   may_undo ? "" : ". Until then, both may refuse writes"),
         "the roles have not changed: %.*s", SPAN(error));
}

static void reclaim(void) {
    if (!is_unfinished()) {
        ask_cluster(WORDS("ACL", "DELUSER", BACK_USER));
        fail(formatted(
                 "to keep Redis's data, run: %s. To keep the cluster's, stop Redis, and run %s",
                 move_command(WORDS("follow", "URL")), move_promotion(true)),
             "%s has restarted as the master, and each side may have writes that the other lacks",
             remote_name(redis));
    }
    progress("Redis has restarted during the switch. The cluster accepts writes again");
    ask_cluster(WORDS("REPLICAOF", "NO", "ONE", "FORCE"));
}

static void switch_roles(void) {
    int64_t idle_ms = 0, switches = 0;
    for (enum back_step step, last = BACK_FINISH;; last = step) {
        int64_t began_ms = connection_now_ms();
        request_pause(INT64_MAX);
        step = observe();
        may_undo = step <= BACK_SWITCH;
        if (step != last) idle_ms = 0;
        if (step != BACK_AWAIT_SYNC || !is_connected()) idle_ms += connection_now_ms() - began_ms;
        if (step == BACK_FINISH) return;
        if (step == BACK_RESTARTED) reclaim();
        /* The password of an earlier run is unknown, and its user may be gone. */
        if (step == BACK_ATTACH || (may_undo && feeder == NULL))
            attach();
        else if (step == BACK_AWAIT_SYNC && idle_ms > PATIENCE_MS)
            fail_sync();
        else if (step == BACK_SWITCH && switches == ATTEMPTS_MAX)
            fail_switch("Redis does not catch up with the writes");
        else if (step == BACK_SWITCH && idle_ms > PATIENCE_MS)
            fail_switch(move->node->error ?: "FAILOVER has failed");
        else if (step == BACK_SWITCH)
            switches += begin_switch();
        else if (step == BACK_STOPPED || (step == BACK_AWAIT_SWITCH && idle_ms > SWITCH_MS))
            fail_switch("Redis does not answer the nodes");
    }
}

/* --- Afterwards ------------------------------------------------------------------------------- */

/* In one transaction, so that Redis never restarts with both the fence and writes of its own. Only
 * this connection is known to lead to the process that the cluster follows. */
static void open_redis(struct connection *connection, int64_t minimum) {
    connection_send_words(connection, WORDS("MULTI"));
    connection_send_words(connection, WORDS("CONFIG", "SET", "min-replicas-to-write",
                                            formatted("%lld", (long long)(minimum % FENCE))));
    connection_send_words(connection, WORDS("CONFIG", "REWRITE"));
    connection_send_words(connection, WORDS("EXEC"));
    const redisReply *reply = NULL;
    for (int i = 0; i < 4; i++)
        reply = connection_receive(connection, PATIENCE_MS);
    if (reply == NULL || reply->elements != 2 || reply->element[0]->type == REDIS_REPLY_ERROR)
        fail("repeat the command", "%s may still refuse writes", remote_name(redis));
    if (reply->element[1]->type == REDIS_REPLY_ERROR)
        progress("Warning: Redis has not stored its settings and users: %s",
                 reply->element[1]->str);
}

/* `hamok cut-over` has fenced them too. */
static void open_replicas(struct bytes info) {
    for (struct bytes line; text_next_numbered(&info, "slave", &line);) {
        struct remote replica = {.endpoint = redis->endpoint};
        if (move_replica_address(move, line, &replica.endpoint.address) &&
            remote_min_replicas(&replica) >= FENCE && remote_set_fence(&replica, false))
            remote_call(&replica, WORDS("CONFIG", "REWRITE"));
        remote_clear(&replica);
    }
}

/* CONFIG STORE also removes the directives that need cluster mode. */
static void store_settings(void) {
    for (struct remote *node = move->nodes; node < move->nodes + move->node_count; node++) {
        if (!remote_refresh(node) || text_field(node->info, "config_file").size == 0) continue;
        const char *replicaof = move->view.nodes[0].is_memory_only ? "replicaof" : NULL;
        if (remote_call(node, WORDS("CONFIG", "STORE", "cluster-enabled", replicaof)) == NULL)
            progress("Note: %s has not stored its settings: %s", remote_name(node), node->error);
    }
    for (const char *const *name = WORDS("cluster-meet", "cluster-slots", "cluster-enabled");
         *name != NULL && move->target->setup != NULL; name++)
        setup_unset(move->target->setup, *name);
}

/* Without an AOF, Redis's file lacks the writes since the full sync. */
static void await_save(void) {
    if (!text_is(text_field(redis->info, "aof_enabled"), "0")) return;
    while (remote_call(redis, WORDS("BGSAVE")) == NULL && strstr(redis->error, "in progress"))
        request_pause(INT64_MAX);
    while (remote_refresh(redis) && text_is(text_field(redis->info, "rdb_bgsave_in_progress"), "1"))
        request_pause(INT64_MAX);
    if (!text_is(text_field(redis->info, "rdb_last_bgsave_status"), "ok"))
        fail("read its log, and repeat the command before you stop the cluster",
             "%s is the master, but cannot save the data", remote_name(redis));
}

static void finish(void) {
    int64_t minimum = remote_min_replicas(redis);
    if (minimum >= FENCE && has_skipped_commands())
        fail(formatted("switch back with: %s", move_command(WORDS("cut-over"))),
             "%s has failed to run commands of the cluster, and refuses writes",
             remote_name(redis));
    store_settings();
    if (minimum < 0 || !replica_reset(move) || observe() != BACK_FINISH)
        fail("repeat the command", "%s has changed, and may refuse writes", remote_name(redis));
    if (minimum >= FENCE) open_redis(redis->connection, minimum);
    progress("%s is the master, and accepts writes", remote_name(redis));
    ask_cluster(WORDS("ACL", "DELUSER", BACK_USER));
    release_feeder();
    open_replicas(first_info);
    move_record(move, first_info);
    await_save();
    progress("Point your applications at Redis, and Sentinel clients at Redis's own Sentinels. The "
             "cluster follows it until you stop the nodes. To switch back, run: %s",
             move_command(WORDS("cut-over")));
}

/* --- The command ------------------------------------------------------------------------------ */

static void check_roles(bool is_repeated) {
    struct address source;
    const char *name = remote_name(redis);
    if (copy_source_address(move->node->info, &source)) {
        if (!address_equal(&source, &redis->endpoint.address))
            fail("name that Redis, or first run hamok cut-over", "the cluster follows %s",
                 address_text(&source).text);
        if (was_fenced && !is_unfinished())
            fail(formatted("first finish it: %s", move_command(WORDS("cut-over"))),
                 "a cut-over from %s was interrupted", name);
    } else if (!is_repeated && !text_is(text_field(redis->info, "role"), "master")) {
        fail("name its master, or first send it REPLICAOF NO ONE", "%s is a replica", name);
    }
}

static void open_both(const struct invocation *invocation) {
    move = redis_url_open(invocation, true);
    redis = &move->redis;
    if (move->target->socket != NULL)
        fail("use --setup or --url", "this command needs every node, but a socket reaches one");
    if (move->view.shard_count > 1)
        fail(formatted("drain all but one, each with: %s", HAMOK("shard", "remove", "HOST")),
             "the cluster has %zu shards, but a Redis can replicate only one",
             move->view.shard_count);
    struct obstacle obstacle = back_obstacle(redis->info);
    if (obstacle.cause != NULL) fail(obstacle.next, "%s %s", remote_name(redis), obstacle.cause);
    setup_check_writable(move->target->setup);
    first_info = bytes_of_text(formatted("%.*s", SPAN(redis->info)));
    was_fenced = remote_min_replicas(redis) >= FENCE;
    for (size_t i = 0; i < move->node_count; i++)
        if (back_is_attached(redis->info, &move->nodes[i].endpoint.address))
            move->node = &move->nodes[i];
}

static void set_links(void) {
    compare_begin_record(move);
    for (const struct node *node = move->view.nodes;
         node < move->view.nodes + move->view.node_count; node++) {
        if (node->is_witness || node->answer == NULL) continue;
        move_set_link(move, node);
        if (answer_field(node->answer, "config_file").size > 0)
            rewrite_node(move->target, node, move_link_settings(move));
    }
}

static int run(const struct invocation *invocation) {
    bool is_dry = invocation_option(invocation, "--dry-run") != NULL;
    open_both(invocation);
    bool is_repeated = replica_read(move), is_master = observe() <= BACK_SWITCH;
    check_roles(is_repeated);
    if (is_master) back_check(move);
    if (is_master && !is_repeated) replica_check_tls(move, is_dry);
    if (is_dry) {
        progress("Nothing was changed. %s",
                 is_master ? "Only a real run shows whether Redis and the nodes reach each other."
                           : "The roles have been switched, or are being switched.");
        return 0;
    }
    if (is_repeated)
        progress("Note: Redis's former masteruser and masterauth are unknown, and will be empty");
    if (is_master && text_is(text_field(redis->info, "role"), "master"))
        confirm(invocation_option(invocation, "--yes") != NULL,
                formatted("Replace all data of %s%s, and make it the master?", remote_name(redis),
                          text_contains(redis->info, ":keys=") ? ", which has keys" : ""));
    atexit(undo);
    move_catch_signals();
    if (is_master) back_copy_users(move, false);
    set_links();
    switch_roles();
    finish();
    return 0;
}

static const struct option_row options[] = {
    {"--dry-run", NULL, "only check, and change nothing"},
    SOURCE_OPTIONS,
    {0},
};

const struct command go_back_command = {
    .name = "go-back",
    .arguments = "URL",
    .summary = "copy the data to a Redis or Valkey, and make it the master",
    .details =
        "URL is redis[s]://[USER@]HOST[:PORT], and the password comes from SOURCE_AUTH or the\n"
        "terminal. Redis's data is replaced, and it gets the users that it lacks. The cluster "
        "serves\n"
        "during the copy, and follows Redis afterwards. If it is interrupted, repeat it.\n",
    .options = options,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
