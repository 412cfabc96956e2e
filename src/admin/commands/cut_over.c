/* cut_over.c: `hamok cut-over` makes the cluster the master in place of the Redis that it follows.
 * docs/internals/psync.md explains why it loses no write. */
#include "src/admin/commands/cut_over.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "src/admin/commands.h"
#include "src/admin/commands/compare.h"
#include "src/admin/core/members.h"
#include "src/admin/core/text.h"
#include "src/admin/files.h"
#include "src/admin/move.h"
#include "src/admin/resync.h"
#include "src/admin/terminal.h"

enum { REPLICAS_MAX = 64, CATCH_UP_SECONDS = 10, PROMOTIONS_MAX = 5 };

/* What an exit must do about the fence. */
static enum { FENCE_IGNORED, FENCE_LIFTED, FENCE_KEPT } at_exit;
static struct move *move;
static struct remote replicas[REPLICAS_MAX];
static struct remote *servers[1 + REPLICAS_MAX]; /* Redis, and the replicas that can be fenced */
static size_t replica_count, server_count;
static const char *reopen_command;
static const char *unchecked = ""; /* former replicas that may have become masters */

static bool is_following(void) {
    return copy_state(move->node->info, move->redis.info) != COPY_NONE;
}

/* --- The fence -------------------------------------------------------------------------------- */

static bool store_fence(struct remote *server) {
    return remote_call(server, WORDS("CONFIG", "REWRITE")) != NULL;
}

static bool lift_fence(struct remote *server) {
    if (!remote_set_fence(server, false)) return false;
    store_fence(server);
    remote_call(server, WORDS("CLIENT", "UNPAUSE"));
    return true;
}

/* If Redis has lost its data, new writes there would conflict with the only copy. */
static void leave(void) {
    if (at_exit == FENCE_IGNORED) return;
    enum copy_state state = copy_state(move->node->info, move->redis.info);
    bool lifts = at_exit == FENCE_LIFTED && state != COPY_ONLY && state != COPY_NONE;
    for (size_t i = 0; i < (lifts ? server_count : 1); i++) {
        const char *name = remote_name(servers[i]);
        if (!lifts || !lift_fence(servers[i])) {
            fprintf(stderr,
                    "%s may refuse writes. Repeat hamok cut-over. Or, if hamok status shows that "
                    "the cluster still follows, send that Redis %s and CONFIG REWRITE.\n",
                    name, i == 0 ? reopen_command : "its former min-replicas-to-write");
            continue;
        }
        if (i == 0) fprintf(stderr, "Nothing was cut over, and %s accepts writes.\n", name);
    }
}

/* Advances `info` to its next replica, and asks that one. Its `info` is empty after a failure. */
static struct remote *next_replica(struct bytes *info) {
    for (struct bytes line;
         replica_count < REPLICAS_MAX && text_next_numbered(info, "slave", &line);) {
        struct remote *replica = &replicas[replica_count];
        replica->endpoint = move->redis.endpoint;
        if (!move_replica_address(move, line, &replica->endpoint.address)) continue;
        replica_count++;
        remote_refresh(replica);
        return replica;
    }
    return NULL;
}

/* Returns the addresses that cannot be fenced, unless that is only the cluster's own. */
static const char *find_servers(void) {
    const char *others = "";
    size_t other_count = 0;
    servers[server_count++] = &move->redis;
    if (is_following() && text_is(text_field(move->node->info, "master_link_status"), "up") &&
        text_is(text_field(move->redis.info, "connected_slaves"), "1"))
        return NULL;
    for (size_t i = 0; i < server_count; i++) {
        struct bytes info = servers[i]->info;
        for (struct remote *replica; (replica = next_replica(&info)) != NULL;) {
            if (copy_relative(move->redis.info, replica->info) == RELATIVE_REPLICA &&
                remote_fence_obstacle(replica) == NULL) {
                servers[server_count++] = replica;
            } else {
                others = formatted("%s %s", others, remote_name(replica));
                other_count++;
            }
        }
    }
    return other_count > 1 ? others : NULL;
}

static void check_no_sentinel(struct remote *server) {
    const char *hosts = remote_sentinels(server);
    if (hosts == NULL || hosts[0] == '\0') return;
    fail("if Redis accepts your clients' new login and TLS, give them Hamok's Sentinel ports. Then "
         "run `systemctl disable --now redis-sentinel` on those hosts, or send each Sentinel "
         "SENTINEL REMOVE NAME",
         "%s is still monitored by the Sentinels on%s", remote_name(server), hosts);
}

/* A server that is down has acknowledged nothing, but may come back without the fence. */
static void check_fence(struct remote *server, bool may_be_down) {
    int64_t minimum = remote_min_replicas(server);
    if (minimum < 0 && may_be_down) return;
    if (minimum < FENCE)
        fail("repeat the command", "%s: %s", remote_name(server),
             minimum < 0 ? server->error : "it has restarted, or its fence was removed");
    check_no_sentinel(server);
}

static void check_master(void) {
    struct obstacle obstacle = copy_source_obstacle(move->redis.info);
    if (obstacle.cause != NULL)
        fail(obstacle.next, "%s %s", remote_name(&move->redis), obstacle.cause);
}

/* Whether Redis has a replica at that address now. */
static bool is_listed(const struct address *address) {
    struct bytes info = move->redis.info;
    struct address listed;
    for (struct bytes line; text_next_numbered(&info, "slave", &line);)
        if (move_replica_address(move, line, &listed) && address_equal(address, &listed))
            return true;
    return false;
}

/* Sentinels that were stopped after a failover may have left two masters. The old one no longer
 * lists the new one, but did when `hamok follow` ran. */
static void check_no_new_master(void) {
    const char *record = move_record_path(move, "followed");
    struct bytes earlier = record == NULL ? (struct bytes){0} : file_read(record);
    if (earlier.data == NULL) unchecked = " hamok follow left no list of them here";
    for (const struct remote *other; (other = next_replica(&earlier)) != NULL;)
        if (other->info.size == 0 && !is_listed(&other->endpoint.address) &&
            members_find(&move->view, &other->endpoint.address) == NULL)
            unchecked = formatted("%s %s", unchecked, remote_name(other));
    for (const struct remote *other = replicas; other < replicas + replica_count; other++)
        if (copy_relative(move->redis.info, other->info) == RELATIVE_MASTER)
            fail(formatted(
                     "if it has no writes that you need, stop it, and repeat the command. After a "
                     "failover, run: %s",
                     move_command(WORDS("follow", formatted("redis%s://%s",
                                                            other->endpoint.tls != NULL ? "s" : "",
                                                            remote_name(other))))),
                 "%s was a replica of %s, but is a master now, whose writes the cluster lacks",
                 remote_name(other), remote_name(&move->redis));
}

/* The pause only hides a failed attempt from the applications. */
static void stop_writes(enum resync resync) {
    bool is_stored[COUNT_OF(servers)] = {0};
    progress("Stopping the writes on %s. If this is interrupted, repeat the command. If the "
             "cluster is lost meanwhile, send Redis: %s",
             remote_name(&move->redis), reopen_command);
    if (at_exit == FENCE_IGNORED) at_exit = FENCE_LIFTED;
    remote_call(&move->redis, WORDS("CLIENT", "PAUSE", "15000", "WRITE"));
    for (size_t i = 0; i < server_count; i++) {
        if (!remote_set_fence(servers[i], true))
            fail("repeat the command", "%s: %s", remote_name(servers[i]), servers[i]->error);
        is_stored[i] = store_fence(servers[i]);
        if (!is_stored[i])
            progress("Note: do not restart %s, because it would accept writes again (%s)",
                     remote_name(servers[i]), servers[i]->error);
        check_fence(servers[i], false);
    }
    resync_run(move, resync);
    move_await_copy(move, CATCH_UP_SECONDS);
    check_master();
    for (size_t i = 0; i < server_count; i++)
        check_fence(servers[i], is_stored[i]);
}

/* --- The steps -------------------------------------------------------------------------------- */

/* An earlier run may have sent REPLICAOF NO ONE, which a node without a leader could still hold. */
static void adopt_fence(void) {
    at_exit = FENCE_KEPT;
    size_t missing = 0;
    for (size_t i = 0; i < move->view.node_count; i++)
        missing += !move->view.nodes[i].is_witness;
    for (size_t i = 0; i < move->node_count; i++)
        missing -= remote_try(&move->nodes[i], WORDS("RAFT", "BARRIER", "1000")) != NULL;
    if (move_observe(move) != COPY_NONE && missing == 0) at_exit = FENCE_LIFTED;
}

/* The setting has no effect until the cluster stops following. */
static void check_min_replicas(void) {
    long long possible = text_number(text_field(move->node->info, "min_slaves_possible_slaves"));
    if (possible >= 0 && possible < remote_min_replicas(move->node))
        fail(formatted("add members, or run: %s",
                       HAMOK("set", "min-replicas-to-write", formatted("%lld", possible))),
             "the cluster would refuse writes, because of its min-replicas-to-write");
}

static void check_users(const struct invocation *invocation) {
    const char *obstacle = compare_with_redis(NULL, move);
    if (obstacle != NULL && invocation_option(invocation, "--skip-users") == NULL)
        fail(formatted("%s. To accept the difference, add --skip-users", compare_advice()), "%s",
             obstacle);
}

static void prepare(const struct invocation *invocation) {
    struct remote *redis = &move->redis;
    check_min_replicas();
    if (!remote_refresh(redis))
        fail(redis->failure >= FAILURE_TLS
                 ? remote_advice(redis)
                 : formatted("after a failover, run hamok follow with the new master. Otherwise "
                             "start it and "
                             "repeat the command. If it is lost, accept what has arrived with %s",
                             move_promotion(false)),
             "cannot ask %s for its last writes: %s", remote_name(redis), redis->error);
    const char *unfenced = find_servers();
    int64_t minimum = remote_min_replicas(redis);
    reopen_command = formatted("CONFIG SET min-replicas-to-write %lld", (long long)minimum % FENCE);
    if (minimum >= FENCE) adopt_fence();
    check_master();
    check_no_new_master();
    const char *obstacle = remote_fence_obstacle(redis);
    if (obstacle != NULL)
        fail(formatted("correct that, or stop the applications that write, and run %s",
                       move_promotion(false)),
             "cannot stop the writes of %s: %s", remote_name(redis), obstacle);
    for (size_t i = 0; i < server_count; i++)
        check_no_sentinel(servers[i]);
    check_users(invocation);
    if (unfenced != NULL)
        progress("Note: do not promote these replicas, which cannot be fenced. One is Hamok:%s",
                 unfenced);
    /* An interrupted run may have begun another full sync. */
    move_await_copy(move,
                    minimum >= FENCE && move_observe(move) == COPY_SYNCING ? 0 : CATCH_UP_SECONDS);
}

/* Never with FORCE. A request without a clear refusal may still take effect. */
static void promote(void) {
    enum copy_state state = move_observe(move);
    const char *error = "Redis has changed";
    for (int attempt = 0; state == COPY_COMPLETE && attempt < PROMOTIONS_MAX; attempt++) {
        bool may_lift = at_exit == FENCE_LIFTED;
        at_exit = FENCE_KEPT;
        if (remote_try(move->node, WORDS("REPLICAOF", "NO", "ONE")) == NULL) {
            error = move->node->error;
            if (may_lift && move->node->failure >= FAILURE_PERMISSION) at_exit = FENCE_LIFTED;
        }
        state = move_observe(move);
    }
    if (state == COPY_STOPPED) at_exit = FENCE_LIFTED;
    if (state >= COPY_STOPPED) move_await_copy(move, CATCH_UP_SECONDS); /* reports the reason */
    if (state != COPY_NONE) fail(request_advice(), "the promotion failed: %s", error);
    at_exit = FENCE_IGNORED;
}

/* Only a server with the fence is touched, because the address may have another use by now. */
static void disconnect_clients(void) {
    for (size_t i = 0; i < server_count; i++) {
        struct remote *server = servers[i];
        if (remote_min_replicas(server) < FENCE) continue;
        remote_call(server, WORDS("CLIENT", "UNPAUSE"));
        if (remote_call(server, WORDS("CLIENT", "KILL", "TYPE", "normal")) != NULL &&
            remote_call(server, WORDS("CLIENT", "KILL", "TYPE", "pubsub")) != NULL)
            progress("Disconnected the clients of %s", remote_name(server));
        else
            progress("Note: %s keeps its clients: %s", remote_name(server), server->error);
    }
}

/* The nodes have the login. False if none of them knows of a Redis. */
static bool find_redis(const struct invocation *invocation) {
    struct endpoint *source = &move->redis.endpoint;
    struct remote *node = move->node;
    bool is_known = copy_source_address(node->info, &source->address);
    for (size_t i = 0; !is_known && i < move->node_count; i++) {
        node = &move->nodes[i];
        is_known = remote_refresh(node) &&
                   address_parse(&source->address, text_field(node->info, "last_source"), 0);
    }
    if (!is_known) return false;
    const char *user = remote_setting(node, "masteruser"), *given = getenv("SOURCE_AUTH"),
               *password = remote_setting(node, "masterauth"),
               *tls = remote_setting(node, "tls-replication");
    if (user == NULL || password == NULL || tls == NULL)
        fail(failure_advice(node->failure), "%s: %s", remote_name(node), node->error);
    if (given != NULL && given[0] != '\0') password = given;
    source->user = invocation_option(invocation, "--source-user");
    if (source->user == NULL && user[0] != '\0') source->user = user;
    if (password[0] != '\0') source->password = password;
    if (strcmp(tls, "yes") == 0) source->tls = move_load_tls(invocation, (struct tls_files){0});
    return true;
}

/* Returns whether the cluster knows the address of its present or former Redis. */
static bool open_move(const struct invocation *invocation) {
    move = move_open(invocation, false);
    bool is_known = find_redis(invocation);
    if (!is_known && (is_following() || !move_has_begun(move)))
        fail(formatted("run: %s", HAMOK("follow", "URL")), "the cluster follows no Redis");
    return is_known;
}

static void remove_record(const char *kind) {
    const char *record = move_record_path(move, kind);
    if (record != NULL) unlink(record);
}

/* Returns the nodes that may still have its password. */
static const char *forget_redis(bool is_known) {
    if (is_known) remove_record("followed");
    return move_clear_link(move);
}

static int report_password(const char *outcome, const char *failures) {
    if (failures[0] != '\0')
        fail("remove the cause and repeat the command, or delete masterauth and replicaof from "
             "those files",
             "%s, but Redis's password remains on%s", outcome, failures);
    progress("Redis's password is removed from the nodes.");
    return 0;
}

static int run_dry(const struct invocation *invocation) {
    if (!is_following()) {
        progress("The cluster accepts writes already. A cut-over would remove Redis's password.");
        return 0;
    }
    prepare(invocation);
    if (resync_plan(invocation, move) == RESYNC_NEEDED) progress("%s.", resync_describe(move));
    progress("The cut-over can begin. It would stop the writes on %s. Nothing was changed.",
             remote_name(&move->redis));
    return 0;
}

static int run(const struct invocation *invocation) {
    bool is_known = open_move(invocation), promotes = is_following();
    if (invocation_option(invocation, "--dry-run") != NULL) return run_dry(invocation);
    if (promotes) {
        atexit(leave);
        move_catch_signals();
        prepare(invocation);
        enum resync resync = resync_plan(invocation, move);
        if (resync == RESYNC_NEEDED)
            confirm(invocation_option(invocation, "--yes") != NULL,
                    formatted("%s. Go on?", resync_describe(move)));
        move_await_copy(move, CATCH_UP_SECONDS); /* Time has passed. */
        stop_writes(resync);
        promote();
    } else if (is_known && !remote_refresh(&move->redis)) {
        if (move->redis.failure != FAILURE_LOGIN) /* An earlier run has removed the password. */
            progress("Note: cannot ask %s: %s", remote_name(&move->redis), move->redis.error);
    } else if (is_known && remote_min_replicas(&move->redis) >= FENCE) {
        find_servers();
    }
    progress("The cluster accepts writes, and no longer follows Redis.");
    disconnect_clients();
    int64_t minimum = promotes ? remote_min_replicas(&move->redis) : -1;
    if (is_known) remove_record("copied"); /* An abort keeps it, because the users stay. */
    const char *failures = forget_redis(is_known),
               *name = is_known ? remote_name(&move->redis) : "Redis";
    if (minimum >= 0 && minimum < FENCE)
        fail("stop it at once, and point your applications at the cluster",
             "%s accepts writes again, and the cluster does not get them", name);
    if (server_count == 0)
        progress("Warning: this run has not stopped the writes on %s. If it has accepted any since "
                 "the promotion, the cluster lacks them. To start over, run: %s",
                 name, move_command(WORDS("follow", "URL")));
    if (unchecked[0] != '\0')
        progress("Warning: former replicas of %s could not be asked:%s. If a failover has made one "
                 "a master, the cluster lacks its writes. To start over, run: %s",
                 name, unchecked, move_command(WORDS("follow", "URL")));
    progress("Point your applications at the cluster. Then stop %s and its replicas, because they "
             "still serve reads, which become stale.",
             name);
    return report_password("the cut-over is complete", failures);
}

/* An interrupted cut-over may have left its fence. */
static void reopen_redis(void) {
    struct remote *redis = &move->redis;
    if (!remote_refresh(redis) || remote_min_replicas(redis) < FENCE) return;
    adopt_fence();
    if (at_exit != FENCE_LIFTED || move_observe(move) == COPY_ONLY)
        fail(formatted("start all nodes and repeat the command, or run: %s",
                       move_command(WORDS("cut-over"))),
             "%s refuses writes since a cut-over, which may be too far advanced to undo",
             remote_name(redis));
    find_servers();
    for (size_t i = server_count; i-- > 0;) /* A repetition looks for the fence on the first. */
        if (!lift_fence(servers[i]))
            fail("repeat the command", "%s: %s", remote_name(servers[i]), servers[i]->error);
    progress("%s accepts writes again.", remote_name(redis));
}

static bool has_sentinel_port(void) {
    for (const char *const *name = WORDS("sentinel-port", "sentinel-tls-port"); *name != NULL;
         name++)
        if (strcmp(remote_setting(move->node, *name) ?: "0", "0") != 0) return true;
    return false;
}

int cut_over_abort(const struct invocation *invocation) {
    bool is_known = open_move(invocation);
    if (is_following()) {
        if (has_sentinel_port())
            confirm(invocation_option(invocation, "--yes") != NULL,
                    "Clients of the cluster's Sentinel ports will leave Redis, and write to a copy "
                    "of its data. Go on?");
        reopen_redis();
        if (remote_call(move->node, WORDS("REPLICAOF", "NO", "ONE", "FORCE")) == NULL)
            fail(request_advice(), "REPLICAOF NO ONE failed: %s", move->node->error);
    }
    progress("The cluster follows no Redis, and accepts writes. It keeps the data that it has.");
    return report_password("the following has ended", forget_redis(is_known));
}

static const struct option_row options[] = {
    {"--dry-run", NULL, "only check whether it can begin"},
    {"--skip-users", NULL, "go on although users of Redis are missing or outdated here"},
    {"--skip-resync", NULL, "take no further full sync for vector sets"},
    SOURCE_OPTIONS,
    {0},
};

const struct command cut_over_command = {
    .name = "cut-over",
    .summary = "take over the writes of the followed Redis",
    .details =
        "Makes Redis and its replicas refuse writes, waits for the last ones, promotes the "
        "cluster,\n"
        "and disconnects Redis's clients. Stop the old Sentinels first. If it gives up, Redis\n"
        "accepts writes again. It uses the login of hamok follow, unless SOURCE_AUTH is set.\n",
    .options = options,
    .run = run,
};
