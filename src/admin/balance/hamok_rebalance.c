/* hamok_rebalance.c: see hamok_rebalance.h. Scripts depend on its arguments, variables, last line
 * and exit statuses. It needs no more permissions than INFO, CLUSTER and the two listings, so it
 * builds its view from the listed nodes instead of a survey. */
#include "src/admin/balance/hamok_rebalance.h"

#include <stdio.h>

#include "base/hash.h"
#include "src/admin/balance/balance.h"
#include "src/admin/client/redis_cli.h"
#include "src/admin/core/backup_catalog.h"
#include "src/admin/terminal.h"

enum { SHARDS_MAX = 64, PEER_PORT_OFFSET = 10000, TIMEOUT_MS = 30 * 1000 };

static const char help[] =
    "hamok-rebalance: joins Raft groups into one cluster of shards, and gives each the same number "
    "of slots.\n\n"
    "usage: hamok-rebalance [--remove-others] [--skip-checks] [--evict] HOST:PORT...\n"
    "  HOST:PORT        one data node of each group, with any of its client ports.\n"
    "                   A group that has not joined yet meets the first one.\n"
    "  --remove-others  move all slots away from the shards that are not listed, and forget them.\n"
    "                   Without it, every shard of the cluster must be listed.\n"
    "  --skip-checks    let a group join even if it has other users or functions. It loses them.\n"
    "  --evict          let a shard that has an eviction policy evict keys to make room.\n\n"
    "This is another name of hamok, which also has \"hamok shard add\" and \"hamok rebalance\".\n"
    "It takes its connection options from REDIS_CLI, such as \"redis-cli --tls --cacert ca.crt\",\n"
    "but does not run that command. The password is taken from REDISCLI_AUTH.\n"
    "The slots go on moving if it is interrupted. To wait for them, run the same command again.\n";

/* A shard and a node for each listed group, and then for each other shard. */
static struct shard shards[2 * SHARDS_MAX];
static struct node nodes[2 * SHARDS_MAX];
static struct answer answers[SHARDS_MAX];
static struct view view = {.nodes = nodes, .shards = shards};
static const struct target *target;
static bool removes_others, skips_checks, evicts;

static const redisReply *ask(size_t group, const char *const *words) {
    static struct remote remote = {.timeout_ms = TIMEOUT_MS}; /* owns the reply */
    remote_disconnect(&remote);
    remote.endpoint = target_endpoint(target, &answers[group].address);
    if (remote_call(&remote, words) != NULL) return remote.reply;
    bool is_check = strcmp(words[1], "LIST") == 0 && remote.failure != FAILURE_NETWORK;
    fail(redis_cli_advice(remote.failure, remote.error)
             ?: is_check ? "to omit this command, add --skip-checks"
                         : "remove the cause, and repeat the command",
         "%s %s on %s: %s", words[0], words[1], nodes[group].name, remote.error);
}

static const char *id_of(size_t shard) {
    return formatted("%.*s", SPAN(text_part(shards[shard].line, "id")));
}

static size_t find_shard(struct bytes line) {
    size_t shard = 0;
    while (shard < view.shard_count && !text_is(text_part(line, "id"), id_of(shard)))
        shard++;
    return shard;
}

/* `answer` is NULL for a shard that is not listed. */
static void add_shard(struct bytes line, const struct address *address,
                      const struct answer *answer) {
    size_t at = view.shard_count;
    shards[at] = (struct shard){.first = at, .count = 1, .reporter = answer, .line = line};
    nodes[at] = (struct node){.address = *address, .shard = at, .answer = answer, .level = -1};
    strcpy(nodes[at].name, address_text(address).text);
    view.node_count = ++view.shard_count;
}

static void add_listed(size_t group) {
    struct answer *answer = &answers[group];
    add_shard(BYTES(""), &answer->address, answer);
    answer->has_tls = target->tls != NULL;
    struct bytes line =
        bytes_of_text(formatted("id=%s", ask(group, WORDS("CLUSTER", "MYSHARDID"))->str ?: ""));
    if (find_shard(line) < group)
        fail("list one node of each", "%s and %s are in the same group", nodes[group].name,
             nodes[find_shard(line)].name);
    shards[group].line = line;
    const redisReply *info = ask(group, WORDS("INFO", "server", "cluster", "raft"));
    buffer_append(&answer->info, info->str, info->len);
    nodes[group].level = answer_release(answer);
}

static void add_others(void) {
    struct bytes info = buffer_bytes(&answers[0].info), line;
    struct address address;
    while (text_next_numbered(&info, "shard", &line) && view.shard_count < COUNT_OF(shards)) {
        if (!answer_line_address(line, &address)) address = (struct address){.host = "unknown"};
        if (find_shard(line) == view.shard_count) add_shard(line, &address, NULL);
    }
}

/* It does not depend on the order. The ACL rule "reset" adds a flag that grants nothing. */
static uint64_t digest_of(const redisReply *reply) {
    static const char flag[] = " sanitize-payload";
    const char *text = reply->str ?: "", *at = strstr(text, flag);
    if (at != NULL) text = formatted("%.*s%s", (int)(at - text), text, at + strlen(flag));
    uint64_t digest = hash_bytes(bytes_of_text(text), 0);
    for (size_t i = 0; i < reply->elements; i++)
        digest += digest_of(reply->element[i]);
    return digest;
}

static void check_same(size_t group, const char *what, const char *const *words) {
    uint64_t digest = digest_of(ask(0, words));
    if (digest_of(ask(group, words)) != digest)
        fail("copy them, or add --skip-checks", "%s and %s have different %s (%s LIST)",
             nodes[0].name, nodes[group].name, what, words[0]);
}

static bool has_joined(size_t group) {
    return text_contains(buffer_bytes(&answers[0].info), formatted("id=%s,", id_of(group)));
}

/* The first node's listed port may not be the one from which its peer port follows. */
static void join(size_t count) {
    for (size_t group = 1; group < count; group++) {
        if (skips_checks || has_joined(group)) continue;
        check_same(group, "users", WORDS("ACL", "LIST"));
        check_same(group, "functions", WORDS("FUNCTION", "LIST", "WITHCODE"));
    }
    const struct address *first = &answers[0].address;
    for (size_t group = 1; group < count; group++) {
        if (has_joined(group)) continue;
        progress("%s joins the cluster", nodes[group].name);
        ask(group, WORDS("CLUSTER", "MEET", first->host, formatted("%u", first->port),
                         formatted("%d", answer_own_address(&answers[0]).port + PEER_PORT_OFFSET)));
    }
}

/* The rebalance adds to the goal of the drain, so no slot takes a detour. */
static void spread(size_t count) {
    const char *others[COUNT_OF(shards) + 1] = {};
    for (size_t shard = count; shard < view.shard_count; shard++)
        others[shard - count] = id_of(shard);
    struct balance_goal drain = {.drained = others, .evicts = evicts};
    struct balance_goal even = {.is_by_slots = true, .evicts = evicts};
    if (others[0] != NULL && count > 1) balance_start(target, &view, &drain);
    const char *reason = count > 1 ? balance_run(target, &view, &even) : NULL;
    if (others[0] != NULL) balance_run(target, &view, &drain);
    for (size_t shard = count; shard < view.shard_count; shard++)
        progress("Removed the shard of %s: stop its nodes", nodes[shard].name);
    if (reason != NULL)
        fail("remove the cause, and repeat the command", "the slots are not even: %s", reason);
}

static void run(size_t count) {
    terminal_use_old_name("rebalance");
    target = redis_cli_target(&answers[0].address);
    if (target == NULL)
        fail("run it where it can reach the nodes, or use: hamok rebalance --by slots",
             "REDIS_CLI must be redis-cli or valkey-cli with connection options, because "
             "hamok-rebalance now connects by itself");
    for (size_t group = 0; group < count; group++)
        add_listed(group);
    if (answer_has(&answers[0], "cluster_shard_state", "forgotten"))
        fail("list a shard of the cluster first", "the shard of %s was removed", nodes[0].name);
    add_others();
    if (view.shard_count > count && !removes_others)
        fail("list it, or add --remove-others", "the cluster also has the shard of %s",
             nodes[count].name);
    int64_t own_slots = text_number(text_part(answer_field(&answers[0], "own_shard"), "slots"));
    if (view.shard_count > 1) {
        balance_check_versions(&view);
        join(count);
        spread(count);
    } else if (own_slots >= 0 && own_slots < SLOT_COUNT) {
        fail("list the other groups too", "the group of %s does not own all slots", nodes[0].name);
    }
    progress("The slots are spread evenly over %zu shard%s", count, count == 1 ? "" : "s");
}

static int usage(void) {
    fputs(help, stderr);
    return 2;
}

int hamok_rebalance_main(char **words) {
    for (; *words != NULL && **words == '-'; words++) {
        if (strcmp(*words, "-h") == 0 || strcmp(*words, "--help") == 0) {
            fputs(help, stdout);
            return 0;
        }
        bool *flag = strcmp(*words, "--remove-others") == 0 ? &removes_others
                     : strcmp(*words, "--skip-checks") == 0 ? &skips_checks
                     : strcmp(*words, "--evict") == 0       ? &evicts
                                                            : NULL;
        if (flag == NULL) return usage();
        *flag = true;
    }
    size_t count = 0;
    for (; words[count] != NULL; count++)
        if (count == SHARDS_MAX ||
            !backup_parse_node(&answers[count].address, bytes_of_text(words[count])))
            return usage();
    if (count == 0) return usage();
    run(count);
    return 0;
}
