/* move.c: see move.h. */
#include "src/admin/move.h"

#include <signal.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/admin/core/text.h"
#include "src/admin/files.h"
#include "src/admin/rewrite.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { PATIENCE_MS = 20 * 1000, REPORT_MS = 2000 };

static volatile sig_atomic_t is_interrupted;

/* --- One server ------------------------------------------------------------------------------- */

int64_t remote_min_replicas(struct remote *remote) {
    const char *value = remote_setting(remote, "min-replicas-to-write");
    return value == NULL ? -1 : text_number(bytes_of_text(value));
}

bool remote_set_fence(struct remote *remote, bool is_on) {
    int64_t minimum = remote_min_replicas(remote);
    const char *value = formatted("%lld", (long long)(minimum % FENCE + (is_on ? FENCE : 0)));
    return minimum >= 0 &&
           remote_call(remote, WORDS("CONFIG", "SET", "min-replicas-to-write", value)) != NULL;
}

const char *remote_fence_obstacle(struct remote *remote) {
    if (!copy_source_has_fence(remote->info)) return "it is older than Redis 6.2.7";
    const char *lag = remote_setting(remote, "min-replicas-max-lag");
    if (lag != NULL && strcmp(lag, "0") == 0) return "its min-replicas-max-lag must be above 0";
    bool may_fence = lag != NULL && remote_min_replicas(remote) >= 0 &&
                     remote_call(remote, WORDS("CONFIG", "SET", "min-replicas-max-lag", lag)) &&
                     remote_sentinels(remote) != NULL;
    return may_fence ? NULL : formatted("that needs CONFIG and CLIENT (%s)", remote->error);
}

const char *remote_sentinels(struct remote *remote) {
    const redisReply *reply = remote_call(remote, WORDS("CLIENT", "LIST", "TYPE", "pubsub"));
    if (reply == NULL) return NULL;
    const char *hosts = "";
    for (struct bytes lines = bytes_of(reply->str, reply->len), line, word;
         text_split(&lines, '\n', &line);) {
        if (!text_contains(line, " name=sentinel-")) continue;
        while (text_split(&line, ' ', &word)) {
            const char *colon = memrchr(word.data, ':', word.size);
            if (colon != NULL && text_skip(&word, "addr="))
                hosts = formatted("%s %.*s", hosts, (int)(colon - word.data), word.data);
        }
    }
    return hosts;
}

const char *remote_advice(const struct remote *remote) {
    if (remote->failure == FAILURE_TLS) return "check --source-cacert, --source-cert and the host";
    if (remote->failure == FAILURE_PERMISSION) return "name a user who may with --source-user";
    if (remote->failure == FAILURE_LOGIN)
        return "put Redis's password into SOURCE_AUTH and a Sentinel's into SENTINEL_AUTH, and "
               "check --source-user";
    return "check that Redis runs, and its address. A TLS port needs rediss://";
}

/* --- The cluster ------------------------------------------------------------------------------ */

struct move *move_open(const struct invocation *invocation, bool takes_cluster_mode) {
    static struct move move;
    move.target = target_open(invocation);
    move.redis.endpoint.connect_timeout_ms = move.target->connect_timeout_ms;
    move.view = survey(move.target);
    move.node = move.nodes = memory_allocate_zeroed(move.view.node_count * sizeof(*move.nodes));
    for (size_t i = 0; i < move.view.node_count; i++) {
        const struct node *node = &move.view.nodes[i];
        if (node->answer == NULL || node->is_witness) continue;
        if (!takes_cluster_mode &&
            (move.view.shard_count > 1 || answer_number(node->answer, "cluster_enabled") == 1))
            fail("use a cluster without cluster-enabled, or for a Redis Cluster: hamok-move-in",
                 "Hamok cannot follow a Redis in cluster mode");
        if (node->is_leader) move.node = &move.nodes[move.node_count];
        move.nodes[move.node_count++].endpoint =
            target_endpoint(move.target, &node->answer->address);
    }
    if (move.node_count == 0) survey_fail(&move.view);
    move_observe(&move);
    return &move;
}

static const char *source_options = "";

static void read_path(const struct invocation *invocation, const char *name, const char **path) {
    if (invocation_option(invocation, name) != NULL) *path = invocation_option(invocation, name);
    if (*path != NULL)
        source_options = formatted("%s %s %s", source_options, name, shell_word(*path));
}

struct ssl_ctx_st *move_load_tls(const struct invocation *invocation, struct tls_files files) {
    read_path(invocation, "--source-cacert", &files.ca);
    read_path(invocation, "--source-cert", &files.certificate);
    read_path(invocation, "--source-key", &files.key);
    const char *error = "a certificate and its key belong together";
    bool is_paired = (files.certificate == NULL) == (files.key == NULL);
    struct ssl_ctx_st *tls = is_paired ? connection_load_tls(&files, &error) : NULL;
    if (tls != NULL) return tls;
    misuse("check --source-cacert, --source-cert and --source-key", "TLS for Redis: %s", error);
}

const char *move_command(const char *const *words) {
    return formatted("%s%s", hamok_command(words), source_options);
}

const char *move_promotion(bool is_forced) {
    return formatted("`%s`, and then: %s",
                     HAMOK("cli", "REPLICAOF", "NO", "ONE", is_forced ? "FORCE" : NULL),
                     move_command(WORDS("cut-over")));
}

bool move_replica_address(const struct move *move, struct bytes line, struct address *address) {
    const struct address *source = &move->redis.endpoint.address;
    if (!answer_line_address(line, address)) return false;
    /* Redis means its own machine, which may not be ours. */
    if (address_is_loopback(address) && !address_is_loopback(source))
        memcpy(address->host, source->host, HOST_SIZE);
    return true;
}

const char *move_record_path(const struct move *move, const char *kind) {
    const char *directory = move->target->setup != NULL ? move->target->setup : ".";
    const struct address *source = &move->redis.endpoint.address;
    if (access(directory, R_OK | W_OK | X_OK) != 0) return NULL;
    /* Copied users outlast a failover of Redis, but each master of a Redis Cluster has its own. */
    if (strcmp(kind, "copied") != 0 ||
        text_is(text_field(move->redis.info, "cluster_enabled"), "1"))
        return formatted("%s/%s-%s-%u.txt", directory, kind, source->host, source->port);
    const struct node *node = move->view.nodes;
    while (node->answer == NULL)
        node++;
    return formatted("%s/copied-%.*s.txt", directory, SPAN(answer_group(node->answer)));
}

void move_record(const struct move *move, struct bytes info) {
    const char *record = move_record_path(move, "followed");
    if (record != NULL) file_replace(record, info);
}

/* After a restart of all nodes, only this setting of `hamok follow` shows an unfinished move. */
bool move_has_begun(const struct move *move) {
    for (size_t i = 0; i < move->node_count; i++) {
        const char *value = remote_setting(&move->nodes[i], "replica-announced");
        if (value != NULL && strcmp(value, "no") == 0) return true;
    }
    return false;
}

static void note_signal(int number) {
    is_interrupted = number;
}

void move_catch_signals(void) {
    const struct sigaction action = {.sa_handler = note_signal}; /* It also ends a question. */
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGHUP, &action, NULL);
}

enum copy_state move_observe(struct move *move) {
    for (int64_t end_ms = connection_now_ms() + PATIENCE_MS;;) {
        struct remote *node = move->node;
        if (is_interrupted) fail("repeat the command", "interrupted");
        bool has_info = remote_try(node, WORDS("RAFT", "BARRIER", "1000")) && remote_refresh(node);
        if (has_info && !text_is(text_field(node->info, "source_state"), "ending"))
            return copy_state(node->info, move->redis.info);
        if ((!has_info && node->failure >= FAILURE_PERMISSION) || !request_pause(end_ms))
            fail(request_advice(), "%s: %s", remote_name(node),
                 has_info ? "REPLICAOF NO ONE has not ended" : node->error);
        if (!has_info)
            move->node = &move->nodes[(size_t)(node - move->nodes + 1) % move->node_count];
    }
}

static const char *describe_wait(const struct move *move, enum copy_state state) {
    struct bytes ours = move->node->info, error = text_field(ours, "source_error"),
                 loaded = text_field(ours, "master_sync_read_bytes");
    if (loaded.size > 0)
        return formatted("the full sync has loaded %lld MB", (long long)text_number(loaded) >> 20);
    if (error.size > 0) return formatted("%.*s", SPAN(error));
    if (state != COPY_BEHIND) return "the sync has not begun";
    return formatted("the cluster is %lld bytes behind",
                     (long long)(text_number(text_field(move->redis.info, "master_repl_offset")) -
                                 text_number(text_field(ours, "slave_repl_offset"))));
}

/* With TLS 1.3, a Redis that rejects the node's certificate only ends the connection. */
static const char *advise(const struct move *move, enum copy_state state, const char *cause) {
    bool may_be_tls = move->redis.endpoint.tls != NULL &&
                      (strstr(cause, "TLS") != NULL || strstr(cause, "connection") != NULL);
    if (state == COPY_ONLY)
        return formatted(
            "the cluster may have the only copy. To keep it, run %s. To replace it: %s",
            move_promotion(true), move_command(WORDS("follow", "URL")));
    return formatted("%s, and run hamok follow again. To stop following and accept writes without "
                     "a complete copy, run %s",
                     !may_be_tls
                         ? "remove the cause"
                         : "append Redis's CA to each node's tls-ca-cert-file, and if Redis asks "
                           "for certificates, the nodes' CA to its own",
                     move_promotion(true));
}

enum copy_state move_await_copy(struct move *move, int seconds) {
    int64_t began = connection_now_ms(), worked = began, reported = began;
    const char *last = "";
    for (bool has_offset = false;; request_pause(INT64_MAX)) {
        /* Redis changes its replication ID for its first replica. */
        if (!has_offset && !remote_refresh(&move->redis))
            fail(remote_advice(&move->redis), "%s: %s", remote_name(&move->redis),
                 move->redis.error);
        enum copy_state state = move_observe(move);
        struct bytes ours = move->node->info;
        bool is_linked = text_is(text_field(ours, "master_link_status"), "up");
        if (state == COPY_NONE || (state == COPY_COMPLETE && (is_linked || seconds > 0)))
            return state;
        has_offset = state == COPY_BEHIND;
        int64_t now = connection_now_ms();
        if (text_field(ours, "source_error").size == 0) worked = now;
        const char *wait = describe_wait(move, state);
        if (state >= COPY_STOPPED || now - worked > PATIENCE_MS)
            fail(advise(move, state, wait), "the cluster cannot follow %s: %s",
                 remote_name(&move->redis), wait);
        if (seconds > 0 && now - began > (int64_t)seconds * 1000)
            fail(request_advice(), "after %d s, %s", seconds, wait);
        if (now - reported < REPORT_MS || strcmp(wait, last) == 0) continue;
        progress("Waiting: %s", last = wait);
        reported = now;
    }
}

/* --- The nodes' link to Redis ----------------------------------------------------------------- */

static bool is_set(const struct move *move, const struct node *node, const char *name,
                   const char *value) {
    const char *present = request_setting(move->target, node, name);
    return present != NULL && strcmp(present, value) == 0;
}

/* tls-replication also turns on TLS between the nodes, which must stay as it is. */
static bool encrypts_links(const struct move *move, const struct node *node) {
    return is_set(move, node, "tls-cluster", "yes") || is_set(move, node, "tls-replication", "yes");
}

void move_check_link(const struct move *move, const struct node *node) {
    const struct address *source = &move->redis.endpoint.address;
    bool has_tls = move->redis.endpoint.tls != NULL;
    if (address_is_loopback(source) && !address_is_loopback(&node->address) &&
        strcmp(node->address.host, move->view.nodes[0].address.host) != 0)
        fail("name Redis by an address that all nodes can reach", "on %s, %s is another machine",
             node->name, source->host);
    if (has_tls && is_set(move, node, "tls-cert-file", ""))
        fail("set its tls-cert-file and tls-key-file, which hamok-certificates can create, and put "
             "Redis's CA into its tls-ca-cert-file",
             "%s needs a certificate to follow a Redis with TLS", node->name);
    if (has_tls && move->view.node_count > 1 && !encrypts_links(move, node))
        fail("turn on TLS between the nodes first, or follow a port of Redis without TLS",
             "%s needs tls-cluster yes to follow a Redis with TLS", node->name);
    if (request_has(move->target, node, "masterauth-file") &&
        !is_set(move, node, "masterauth", move->redis.endpoint.password ?: ""))
        fail("write Redis's password into that file, and restart the node",
             "the masterauth-file of %s has another password", node->name);
}

/* tls-replication does not start without the certificates, which may have been set by hand. */
const char *const *move_link_settings(const struct move *move) {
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
void move_set_link(const struct move *move, const struct node *node) {
    const struct endpoint *source = &move->redis.endpoint;
    if (is_set(move, node, "tls-replication", "yes"))
        request(move->target, node, WORDS("CONFIG", "SET", "tls-cluster", "yes"));
    request(move->target, node,
            WORDS("CONFIG", "SET", "masteruser", source->user ? source->user : "", "masterauth",
                  source->password ?: "", "replica-announced", "no", "tls-replication",
                  source->tls != NULL ? "yes" : "no"));
}

/* NULL, or why the node may still have the password. */
static const char *forget_redis(const struct node *node, struct remote *remote) {
    const char *file = remote_setting(remote, "masterauth-file");
    const char *const *store =
        rewrite_is_supported(node)
            ? WORDS("CONFIG", "STORE", "masterauth", "masteruser", "replica-announced", "replicaof")
            : WORDS("CONFIG", "REWRITE");
    bool is_done =
        file != NULL &&
        remote_call(remote, WORDS("CONFIG", "SET", "masterauth", "", "masteruser", "",
                                  "replica-announced", "yes")) != NULL &&
        (answer_field(node->answer, "config_file").size == 0 || remote_call(remote, store) != NULL);
    return !is_done ? remote->error : file[0] != '\0' ? "in its masterauth-file" : NULL;
}

/* `hamok add` copies the login to a new machine, even to a witness. NULL unless it remains. */
static const char *forget_on_witness(const struct move *move, const struct node *node) {
    if (node->answer == NULL) return NULL;
    struct remote remote = {.endpoint = target_endpoint(move->target, &node->answer->address)};
    const char *password = remote_setting(&remote, "masterauth");
    const char *error =
        password == NULL || password[0] == '\0' ? NULL : forget_redis(node, &remote);
    remote_clear(&remote);
    return error;
}

/* Unlike rewrite_all(), it needs no witness. */
const char *move_clear_link(const struct move *move) {
    for (const char *const *name = WORDS("masterauth", "masteruser", "replica-announced");
         move->target->setup != NULL && *name != NULL; name++)
        setup_unset(move->target->setup, *name);
    const char *failures = "";
    struct remote *remote = move->nodes;
    for (size_t i = 0; i < move->view.node_count; i++) {
        const struct node *node = &move->view.nodes[i];
        const char *error = node->is_witness       ? forget_on_witness(move, node)
                            : node->answer == NULL ? node->error
                                                   : forget_redis(node, remote++);
        if (error != NULL) failures = formatted("%s %s (%s)", failures, node->name, error);
    }
    return failures;
}
