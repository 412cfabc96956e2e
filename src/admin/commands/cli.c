/* cli.c: `hamok cli`. It logs in once itself, because redis-cli does not check that a certificate
 * has the host's name, and goes on after a failed login. redis-cli then gets the same IP address
 * and TLS name, so that it reaches the same server. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/admin/commands.h"
#include "src/admin/programs.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { OWN_WORDS_MAX = 32, REPLY_TIMEOUT_MS = 1500, SELECT_TIMEOUT_MS = 30 * 1000 };

static struct address choose_node(const struct invocation *invocation,
                                  const struct target *target) {
    bool needs_leader = invocation_option(invocation, "--leader") != NULL;
    struct address address =
        survey_data_node(target, needs_leader ? SURVEY_LEADER : SURVEY_ANY, NULL);
    if (isatty(STDERR_FILENO) && target->socket == NULL && (needs_leader || target->seed_count > 1))
        fprintf(stderr, "Using the %s %s\n", needs_leader ? "leader" : "node",
                address_text(&address).text);
    return address;
}

/* redis-cli would send such a word to the server, after a login without TLS. */
static void refuse_late_tls(const struct invocation *invocation) {
    for (size_t i = 0; i + invocation->literal_count < invocation->count; i++)
        if (strcmp(invocation->arguments[i], "--tls") == 0)
            misuse("put --tls before the Redis command. If it is an argument, put -- there",
                   "--tls follows the Redis command, so the connection would not use TLS");
}

static bool resolves_to(const struct address *address, const char *ip) {
    struct connection *lookup = connection_open(&(struct endpoint){*address}, REPLY_TIMEOUT_MS);
    while (connection_ip_count(lookup) == 0 && connection_failure(lookup) == FAILURE_NONE)
        connection_poll(&lookup, 1, -1);
    bool is_same = false;
    for (size_t i = 0; i < connection_ip_count(lookup); i++)
        is_same |= strcmp(connection_ip(lookup, i).ip, ip) == 0;
    connection_close(lookup);
    return is_same;
}

/* HELLO needs no permission, so a restricted user causes no entry in ACL LOG. */
static bool is_cluster_port(struct connection *connection) {
    const redisReply *reply = connection_call(connection, REPLY_TIMEOUT_MS, WORDS("HELLO"));
    for (size_t i = 0; reply != NULL && i < reply->elements; i++)
        if (reply->element[i]->str != NULL && strcmp(reply->element[i]->str, "cluster") == 0)
            return true;
    return false;
}

/* The address of a node in a range of CLUSTER SLOTS, if it has that port. */
static bool read_node(const redisReply *range, size_t index, uint16_t port,
                      struct address *address) {
    const redisReply *node = range->element[index];
    return node->elements >= 2 && node->element[1]->integer == port &&
           address_make(address, bytes_of(node->element[0]->str, node->element[0]->len), port);
}

/* Whether two nodes have the peer's IP address and port, so that a router tells them apart by the
 * TLS name. redis-cli keeps its one name after a redirect, and would come back here forever. */
static bool is_behind_router(struct connection *connection, const struct address *peer) {
    if (!is_cluster_port(connection)) return false;
    const redisReply *ranges =
        connection_call(connection, REPLY_TIMEOUT_MS, WORDS("CLUSTER", "SLOTS"));
    struct address first = {0}, other;
    for (size_t i = 0; ranges != NULL && i < ranges->elements; i++) {
        for (size_t j = 2; j < ranges->element[i]->elements; j++) {
            if (!read_node(ranges->element[i], j, peer->port, &other)) continue;
            if (first.port == 0) first = other;
            if (!address_equal(&first, &other))
                return resolves_to(&first, peer->ip) && resolves_to(&other, peer->ip);
        }
    }
    return false;
}

/* After a failed SELECT, redis-cli would run the command in database 0. */
static const char *checked_database(struct connection *connection, int64_t database) {
    if (database == 0) return NULL;
    const char *number = formatted("%lld", (long long)database);
    const redisReply *reply =
        connection_call(connection, SELECT_TIMEOUT_MS, WORDS("SELECT", number));
    if (reply != NULL && reply->type != REDIS_REPLY_ERROR) return number;
    const char *error = formatted("%s", reply != NULL ? reply->str : connection_error(connection));
    connection_close(connection);
    fail("name another database with -n", "SELECT %s failed: %s", number, error);
}

static const char **add_option(const char **at, const char *name, const char *value) {
    if (value == NULL) return at;
    *at++ = name;
    *at++ = value;
    return at;
}

static const char **add_tls(const char **at, const struct tls_files *files, const char *sni) {
    *at++ = "--tls";
    if (files->is_insecure) *at++ = "--insecure";
    at = add_option(at, "--sni", sni);
    at = add_option(at, "--cacert", files->ca);
    at = add_option(at, "--cacertdir", files->ca_directory);
    at = add_option(at, "--cert", files->certificate);
    at = add_option(at, "--key", files->key);
    at = add_option(at, "--tls-ciphers", files->ciphers);
    return add_option(at, "--tls-ciphersuites", files->ciphersuites);
}

static const char **add_node(const char **at, const struct target *target,
                             const struct address *address) {
    struct endpoint endpoint = target_endpoint(target, address);
    struct connection *connection = target_connect(target, address);
    if (endpoint.password == NULL || connection_needs_no_password(connection))
        unsetenv("REDISCLI_AUTH");
    else
        setenv("REDISCLI_AUTH", endpoint.password, 1);
    unsetenv("VALKEYCLI_AUTH");
    at = add_option(at, "--user", target->user);
    at = add_option(at, "-n", checked_database(connection, target->database));
    at = add_option(at, "-s", target->socket);
    if (target->socket == NULL) {
        struct address peer = connection_peer(connection);
        const char *sni = target->tls == NULL ? NULL : endpoint_sni(&endpoint);
        bool follows_redirects = sni == NULL || !is_behind_router(connection, &peer);
        if (!follows_redirects)
            fputs("Behind a router, redis-cli cannot follow MOVED. Name the key's node with -h.\n",
                  stderr);
        *at++ = follows_redirects ? "-c" : "-e";
        at = add_option(at, "-h", formatted("%s", peer.ip));
        at = add_option(at, "-p", formatted("%u", peer.port));
        if (target->tls != NULL)
            at = add_tls(at, &target->files, sni == NULL ? NULL : formatted("%s", sni));
    }
    connection_close(connection);
    return at;
}

static int run(const struct invocation *invocation) {
    target_default_to_localhost(invocation);
    const struct target *target = target_open(invocation);
    if (target->tls == NULL && target->socket == NULL) refuse_late_tls(invocation);
    struct address address = choose_node(invocation, target);

    static const char **words; /* reachable for a leak checker */
    const char **at = words =
        memory_allocate_zeroed((OWN_WORDS_MAX + invocation->count) * sizeof(*words));
    *at++ = "redis-cli";
    at = add_node(at, target, &address);
    if (invocation_option(invocation, "-2") != NULL) *at++ = "-2";
    if (invocation_option(invocation, "-3") != NULL) *at++ = "-3";
    for (size_t i = 0; i < invocation->count; i++)
        *at++ = invocation->arguments[i];
    program_replace(words);
}

static const struct option_row options[] = {
    {"--leader", NULL, "run it on the leader"},
    {0},
};

const struct command cli_command = {
    .name = "cli",
    .arguments = "[ARGUMENT...]",
    .summary = "run redis-cli with the connection settings",
    .details = "Runs redis-cli with these arguments on the node that -h, -p or the URL names, or "
               "on a data\n"
               "node that serves. Put options before the Redis command. After --, no word of that "
               "command\n"
               "is taken for an option such as --user.\n",
    .options = options,
    .arguments_max = SIZE_MAX,
    .passed_options =
        " -r -i -d -D -X --rdb --functions-rdb --pipe-timeout --pattern --quoted-pattern --count "
        "--eval"
        " --lru-test --memkeys-samples --keystats-samples --hotkeys-count --cursor --top --name"
        " --intrinsic-latency --show-pushes ",
    .run = run,
};
