/* follow.c: `hamok follow` makes the cluster a replica of a Redis. */
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/commands/compare.h"
#include "src/admin/commands/cut_over.h"
#include "src/admin/core/text.h"
#include "src/admin/redis_url.h"
#include "src/admin/rewrite.h"
#include "src/admin/terminal.h"

/* --- Checks ----------------------------------------------------------------------------------- */

/* A master rejects this PSYNC only after it has checked the name and the permission. */
static void check_replication(struct remote *redis) {
    if (remote_call(redis, WORDS("PSYNC", "hamok-check", "0", "FAILOVER")) != NULL ||
        strstr(redis->error, "FAILOVER") != NULL) {
        if (remote_call(redis, WORDS("REPLCONF", "capa", "eof")) != NULL) return;
    }
    fail(redis->failure == FAILURE_PERMISSION
             ? "give the user +psync +replconf +ping +info, or name another with --source-user"
             : formatted("stop the applications that write, export an RDB file, and run: %s",
                         HAMOK("restore", "FILE")),
         "%s does not allow replication: %s", remote_name(redis), redis->error);
}

static void check_source(struct move *move) {
    struct remote *redis = &move->redis;
    const char *name = remote_name(redis);
    struct obstacle obstacle = copy_source_obstacle(redis->info);
    if (obstacle.cause != NULL) fail(obstacle.next, "%s %s", name, obstacle.cause);
    check_replication(redis);
    int64_t minimum = remote_min_replicas(redis);
    const char *reopen =
        formatted("send it: CONFIG SET min-replicas-to-write %lld", (long long)(minimum % FENCE));
    if (minimum >= FENCE && copy_state(move->node->info, redis->info) == COPY_NONE)
        fail(formatted("stop it. To go back to its older data, %s", reopen),
             "%s refuses writes since a cut-over, and lacks all later ones", name);
    if (minimum >= FENCE)
        progress("Note: %s refuses writes. Finish with hamok cut-over, or %s", name, reopen);
    const char *unfenced = remote_fence_obstacle(redis);
    if (unfenced != NULL)
        progress("Note: hamok cut-over cannot stop the writes of %s: %s. Instead, stop the "
                 "applications that write, and run %s",
                 name, unfenced, move_promotion(false));
}

static void check_data(struct bytes theirs) {
    for (struct bytes rest = theirs, name; copy_next_module(&rest, &name);)
        if (copy_module_name(name) == NULL)
            progress("Note: Hamok lacks the module %.*s - a key of it will stop the sync",
                     SPAN(name));
    for (struct bytes rest = theirs, line, name; text_split(&rest, '\n', &line);)
        if (text_split(&line, ':', &name) && text_skip(&name, "db") &&
            text_number(name) > UINT8_MAX)
            fail("move its keys to a lower one", "Hamok has no database %.*s", SPAN(name));
    if (text_number(text_field(theirs, "repl_backlog_size")) <= 10 << 20)
        progress("Note: unless Redis's repl-backlog-size holds ten seconds of writes, an election "
                 "causes another full sync");
}

static void check_node(const struct node *node, const struct move *move) {
    int64_t needed = text_number(text_field(move->redis.info, "used_memory_dataset"));
    if (node->memory_limit_bytes > 0 && needed > node->memory_limit_bytes)
        fail("give the nodes more memory, and raise maxmemory if it is set",
             "Redis has %lld MB of data, but %s may use only %lld MB", (long long)needed >> 20,
             node->name, (long long)node->memory_limit_bytes >> 20);
}

/* --- Changes ---------------------------------------------------------------------------------- */

static void confirm_discard(const struct invocation *invocation, const struct move *move) {
    confirm(invocation_option(invocation, "--yes") != NULL,
            formatted("The cluster has data that %s may lack. Delete all of it?",
                      remote_name(&move->redis)));
}

static void start(const struct invocation *invocation, struct move *move, bool discards) {
    const struct address *source = &move->redis.endpoint.address;
    const char *words[] = {"REPLICAOF", source->host, formatted("%u", source->port),
                           discards ? "DISCARD" : NULL, NULL};
    move_observe(move);
    if (remote_call(move->node, words) != NULL) return;
    /* Only the server knows of functions and search indexes. */
    if (!discards && strstr(move->node->error, "DISCARD") != NULL) {
        confirm_discard(invocation, move);
        words[3] = "DISCARD";
        if (remote_call(move->node, words) != NULL) return;
    }
    fail(failure_advice(move->node->failure), "REPLICAOF failed: %s", move->node->error);
}

static void note_sentinels(struct move *move) {
    const char *hosts = remote_sentinels(&move->redis);
    move_record(move, move->redis.info);
    if (hosts == NULL || hosts[0] == '\0') return;
    progress("If the Sentinels fail over, repeat this command. Before the cut-over, give your "
             "clients Hamok's Sentinel ports, and stop the old Sentinels on%s.",
             hosts);
    progress("Until the cut-over, those ports send the clients to Redis, so it must accept their "
             "login and their TLS. If it cannot, move the clients right after the cut-over.");
}

static int follow(const struct invocation *invocation) {
    struct move *move = redis_url_open(invocation, false);
    const struct endpoint *source = &move->redis.endpoint;
    const struct node *witness = NULL, *end = move->view.nodes + move->view.node_count;
    check_source(move);
    check_data(move->redis.info);
    compare_check(invocation, move);
    for (size_t i = 0; i < move->view.node_count; i++) {
        if (move->view.nodes[i].is_witness)
            witness = &move->view.nodes[i];
        else
            check_node(&move->view.nodes[i], move);
    }
    const struct node *without_file =
        rewrite_check(move->target, &move->view, witness, move_link_settings(move));
    for (const struct node *node = move->view.nodes; node < end; node++)
        if (!node->is_witness) move_check_link(move, node);
    bool discards = copy_needs_discard(move->node->info, move->redis.info, &source->address);
    if (discards) confirm_discard(invocation, move);

    compare_begin_record(move);
    for (const struct node *node = move->view.nodes; node < end; node++)
        if (!node->is_witness) move_set_link(move, node);
    rewrite_all(move->target, &move->view, witness, move_link_settings(move));
    if (without_file != NULL)
        progress("Note: %s has no configuration file. After a restart, repeat this command",
                 without_file->name);
    start(invocation, move, discards);
    /* Without a Raft log, only a replicaof line makes it follow after a restart. */
    if (move->view.nodes[0].is_memory_only)
        rewrite_all(move->target, &move->view, NULL, move_link_settings(move));
    progress("Copying the data of %s", remote_name(&move->redis));
    if (move_await_copy(move, 0) == COPY_NONE)
        fail("name Redis by an address that no node has", "the cluster does not follow %s",
             remote_name(&move->redis));
    progress("The cluster has all data of %s. It keeps following, and refuses writes.",
             remote_name(&move->redis));
    note_sentinels(move);
    /* Until now, a client with a copied login could have written to the empty cluster. */
    const char *obstacle = compare_with_redis(invocation, move);
    if (obstacle != NULL)
        progress("Note: %s. Before the cut-over, %s.", obstacle, compare_advice());
    progress("Next: %s", move_command(WORDS("cut-over")));
    return 0;
}

static int run(const struct invocation *invocation) {
    if (invocation_option(invocation, "--abort") != NULL) return cut_over_abort(invocation);
    if (invocation->count == 0) misuse("write it like redis://old.example", "follow needs URL");
    return follow(invocation);
}

static const struct option_row options[] = {
    {"--master", "NAME", "the master's name, if the Sentinel has several"},
    COPY_OPTIONS,
    {"--abort", NULL, "stop following, and remove Redis's password; needs no URL"},
    SOURCE_OPTIONS,
    {0},
};

const struct command follow_command = {
    .name = "follow",
    .arguments = "URL",
    .summary = "copy a running Redis or Valkey, and keep following it",
    .details =
        "URL is redis[s]://[USER@]HOST[:PORT] of the master, or of a Sentinel. Redis's password\n"
        "comes from SOURCE_AUTH or the terminal, and a Sentinel's from SENTINEL_AUTH. The cluster\n"
        "refuses writes until you run hamok cut-over. Redis does not replicate its users and\n"
        "settings, so it names those that differ, and offers to copy them.\n",
    .options = options,
    .arguments_max = 1,
    .run = run,
};
