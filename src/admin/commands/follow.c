/* follow.c: `hamok follow` makes the cluster a replica of a Redis. */
#include <stdlib.h>
#include <unistd.h>

#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/core/text.h"
#include "src/admin/core/url.h"
#include "src/admin/files.h"
#include "src/admin/move.h"
#include "src/admin/rewrite.h"
#include "src/admin/secrets.h"
#include "src/admin/terminal.h"

static const char *secret(const char *variable) {
    const char *value = getenv(variable);
    return value == NULL || value[0] == '\0' ? NULL : value;
}

static _Noreturn void fail_on(const struct remote *remote) {
    fail(remote_advice(remote), "%s: %s", remote_name(remote), remote->error);
}

/* --- Finding Redis ---------------------------------------------------------------------------- */

static struct url url;

static void refuse_password(void) {
    if (url.password[0] != '\0')
        misuse("put the password into SOURCE_AUTH, or leave it out to be asked. Name a user with "
               "--source-user",
               "the URL has a password, which other users can see in the list of processes");
}

static void ask_password(struct remote *redis) {
    if (!isatty(STDIN_FILENO)) {
        refuse_password();
        fail("put it into SOURCE_AUTH, or a Sentinel's into SENTINEL_AUTH", "%s needs a password",
             remote_name(redis));
    }
    redis->endpoint.password = secret_read(formatted("the password of %s", remote_name(redis)));
}

/* Only the password can show that the word of WORD@HOST is a user. */
static void log_in(struct remote *redis) {
    struct endpoint *endpoint = &redis->endpoint;
    endpoint->password = secret("SOURCE_AUTH");
    if (endpoint->password == NULL && (endpoint->user != NULL || url.is_ambiguous ||
                                       (!remote_refresh(redis) && redis->failure == FAILURE_LOGIN)))
        ask_password(redis);
    if (url.user[0] == '\0') url_settle(&url, endpoint->user, endpoint->password);
    refuse_password();
    if (endpoint->user == NULL && url.user[0] != '\0') endpoint->user = url.user;
    if (!remote_refresh(redis)) fail_on(redis);
    /* A needless masterauth would break the link. */
    if (connection_needs_no_password(redis->connection)) endpoint->password = NULL;
}

/* The master that a Sentinel names, or else the first host that answers. A Sentinel may have no
 * password, its own, or that of Redis. */
static void find_master(struct remote *redis, const char *name) {
    static struct remote host; /* reachable for a leak checker */
    host.endpoint = redis->endpoint;
    host.endpoint.user = NULL;
    host.endpoint.password = secret("SENTINEL_AUTH");
    for (size_t i = 0;; i++) {
        if (i == url.host_count) fail_on(&host);
        redis->endpoint.address = host.endpoint.address = url.hosts[i];
        if (remote_refresh(&host) || host.failure >= FAILURE_REFUSED) break;
    }
    struct bytes info = host.info;
    if (text_field(info, "sentinel_masters").size == 0) {
        log_in(redis);
        info = redis->info;
        if (text_field(info, "sentinel_masters").size == 0) return;
    }
    if (!copy_find_master(info, name, &redis->endpoint.address))
        fail("choose one of its SENTINEL MASTERS with --master NAME", "the Sentinel at %s %s",
             remote_name(&host), name == NULL ? "has no single master" : "has no such master");
    progress("The Sentinel at %s names the master %s", remote_name(&host), remote_name(redis));
    remote_disconnect(redis);
    log_in(redis);
}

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
    /* Redis 8 always has vectorset, and Valkey 9.1 has lua. */
    const char *known = " ReJSON json bf search timeseries vectorset lua ";
    for (struct bytes rest = theirs, line, name; text_split(&rest, '\n', &line);) {
        if (!text_split(&line, ':', &name)) continue;
        const char *module = formatted(" %.*s ", SPAN(text_part(line, "name")));
        if (text_is(name, "module") && strstr(known, module) == NULL)
            progress("Note: Hamok lacks the module%s- a key of it will stop the sync", module);
        if (text_skip(&name, "db") && text_number(name) > UINT8_MAX)
            fail("move its keys to a lower one", "Hamok has no database %.*s", SPAN(name));
    }
    if (text_number(text_field(theirs, "repl_backlog_size")) <= 10 << 20)
        progress("Note: unless Redis's repl-backlog-size holds ten seconds of writes, an election "
                 "causes another full sync");
}

static void check_vector_sets(struct remote *redis) {
    if (!text_contains(redis->info, "name=vectorset,")) return;
    const redisReply *reply = remote_call(redis, WORDS("INFO", "commandstats"));
    if (reply != NULL && reply->str != NULL && strstr(reply->str, "cmdstat_VADD:") != NULL)
        progress("Note: Redis 8.8 does not replicate a VADD that replaces an element. Until the "
                 "cut-over, send VREM before such a VADD, in one transaction");
}

static void check_node(const struct node *node, const struct move *move) {
    const struct address *source = &move->redis.endpoint.address;
    int64_t needed = text_number(text_field(move->redis.info, "used_memory_dataset"));
    if (node->memory_limit_bytes > 0 && needed > node->memory_limit_bytes)
        fail("give the nodes more memory, and raise maxmemory if it is set",
             "Redis has %lld MB of data, but %s may use only %lld MB", (long long)needed >> 20,
             node->name, (long long)node->memory_limit_bytes >> 20);
    if (address_is_loopback(source) && !address_is_loopback(&node->address) &&
        strcmp(node->address.host, move->view.nodes[0].address.host) != 0)
        fail("name Redis by an address that all nodes can reach", "on %s, %s is another machine",
             node->name, source->host);
}

static bool is_set(const struct move *move, const struct node *node, const char *name,
                   const char *value) {
    const char *present = request_setting(move->target, node, name);
    return present != NULL && strcmp(present, value) == 0;
}

/* tls-replication also turns on TLS between the nodes, which must stay as it is. */
static bool encrypts_links(const struct move *move, const struct node *node) {
    return is_set(move, node, "tls-cluster", "yes") || is_set(move, node, "tls-replication", "yes");
}

static void check_settings(const struct move *move, const struct node *node, const char *password) {
    bool has_tls = move->redis.endpoint.tls != NULL;
    if (has_tls && is_set(move, node, "tls-cert-file", ""))
        fail("set its tls-cert-file and tls-key-file, which hamok-certificates can create, and put "
             "Redis's CA into its tls-ca-cert-file",
             "%s needs a certificate to follow a Redis with TLS", node->name);
    if (has_tls && move->view.node_count > 1 && !encrypts_links(move, node))
        fail("turn on TLS between the nodes first, or follow a port of Redis without TLS",
             "%s needs tls-cluster yes to follow a Redis with TLS", node->name);
    if (request_has(move->target, node, "masterauth-file") &&
        !is_set(move, node, "masterauth", password))
        fail("write Redis's password into that file, and restart the node",
             "the masterauth-file of %s has another password", node->name);
}

/* --- Changes ---------------------------------------------------------------------------------- */

/* tls-replication does not start without the certificates, which may have been set by hand. */
static const char *const *stored_settings(const struct move *move) {
    enum { TLS_COUNT = 8 };
    static const char *const names[] = {
        "tls-cert-file",        "tls-key-file",        "tls-key-file-pass",
        "tls-client-cert-file", "tls-client-key-file", "tls-client-key-file-pass",
        "tls-ca-cert-file",     "tls-ca-cert-dir",     [TLS_COUNT] = "masteruser",
        "masterauth",           "replica-announced",   "tls-replication",
        "tls-cluster",          "replicaof",           NULL};
    return names + (move->redis.endpoint.tls != NULL ? 0 : TLS_COUNT);
}

/* With replica-announced no, a Redis Sentinel never promotes the cluster. */
static void configure(const struct move *move, const struct node *node, const char *password) {
    const struct endpoint *source = &move->redis.endpoint;
    if (is_set(move, node, "tls-replication", "yes"))
        request(move->target, node, WORDS("CONFIG", "SET", "tls-cluster", "yes"));
    request(move->target, node,
            WORDS("CONFIG", "SET", "masteruser", source->user ? source->user : "", "masterauth",
                  password, "replica-announced", "no", "tls-replication",
                  source->tls != NULL ? "yes" : "no"));
}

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

/* The user may believe that they encrypt the connection to Redis. */
static void refuse_tls_options(const struct invocation *invocation) {
    for (const char *const *name = WORDS("--tls", "--source-cacert", "--source-cert");
         *name != NULL; name++)
        if (invocation_option(invocation, *name) != NULL)
            misuse("begin Redis's URL with rediss://. If only the cluster has TLS, name it with "
                   "--setup or --url rediss://HOST instead",
                   "%s is given, but the connection to Redis would not use TLS", *name);
}

static struct move *open_both(const struct invocation *invocation) {
    const char *error = url_parse(&url, bytes_of_text(invocation->arguments[0]));
    if (error != NULL) misuse("write it like redis://old.example", "the URL is invalid: %s", error);
    if (!url.is_ambiguous) refuse_password();
    if (!url.has_tls) refuse_tls_options(invocation);
    struct tls_files files = {0};
    options_apply_url(&url, &files, url.has_tls);
    if (url.database > 0) progress("Note: the URL names a database, but all databases are copied");
    struct move *move = move_open(invocation);
    struct endpoint *source = &move->redis.endpoint;
    source->user = invocation_option(invocation, "--source-user");
    if (source->user == NULL && url.user[0] != '\0') source->user = url.user;
    source->tls = url.has_tls ? move_load_tls(invocation, files) : NULL;
    find_master(&move->redis, invocation_option(invocation, "--master"));
    return move;
}

static void note_sentinels(struct move *move) {
    const char *hosts = remote_sentinels(&move->redis), *record = move_record_path(move);
    if (record != NULL) file_replace(record, move->redis.info);
    if (hosts == NULL || hosts[0] == '\0') return;
    progress("If the Sentinels fail over, repeat this command. Before the cut-over, give your "
             "clients Hamok's Sentinel ports, and stop the old Sentinels on%s.",
             hosts);
    progress("Until the cut-over, those ports send the clients to Redis, so it must accept their "
             "login and their TLS. If it cannot, move the clients right after the cut-over.");
}

static int run(const struct invocation *invocation) {
    struct move *move = open_both(invocation);
    const struct endpoint *source = &move->redis.endpoint;
    const char *password = source->password == NULL ? "" : source->password;
    const struct node *witness = NULL, *end = move->view.nodes + move->view.node_count;
    check_source(move);
    check_data(move->redis.info);
    check_vector_sets(&move->redis);
    for (size_t i = 0; i < move->view.node_count; i++) {
        if (move->view.nodes[i].is_witness)
            witness = &move->view.nodes[i];
        else
            check_node(&move->view.nodes[i], move);
    }
    const struct node *without_file =
        rewrite_check(move->target, &move->view, witness, stored_settings(move));
    for (const struct node *node = move->view.nodes; node < end; node++)
        if (!node->is_witness) check_settings(move, node, password);
    bool discards = copy_needs_discard(move->node->info, move->redis.info, &source->address);
    if (discards) confirm_discard(invocation, move);

    for (const struct node *node = move->view.nodes; node < end; node++)
        if (!node->is_witness) configure(move, node, password);
    rewrite_all(move->target, &move->view, witness, stored_settings(move));
    if (without_file != NULL)
        progress("Note: %s has no configuration file. After a restart, repeat this command",
                 without_file->name);
    start(invocation, move, discards);
    /* Without a Raft log, only a replicaof line makes it follow after a restart. */
    if (move->view.nodes[0].is_memory_only)
        rewrite_all(move->target, &move->view, NULL, stored_settings(move));
    progress("Copying the data of %s", remote_name(&move->redis));
    if (move_await_copy(move, 0) == COPY_NONE)
        fail("name Redis by an address that no node has", "the cluster does not follow %s",
             remote_name(&move->redis));
    progress("The cluster has all data of %s. It keeps following, and refuses writes.",
             remote_name(&move->redis));
    note_sentinels(move);
    progress("Next: create your ACL users, which are not copied, and run: %s",
             move_command(WORDS("cut-over")));
    return 0;
}

static const struct option_row options[] = {
    {"--master", "NAME", "the master's name, if the Sentinel has several"},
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
        "refuses writes until you run hamok cut-over.\n",
    .options = options,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
