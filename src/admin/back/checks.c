/* checks.c: see checks.h. */
#include "src/admin/back/checks.h"

#include "src/admin/back/replica.h"
#include "src/admin/core/acl_lines.h"
#include "src/admin/core/back_step.h"
#include "src/admin/rewrite.h"
#include "src/admin/terminal.h"

static const char *setting(struct remote *remote, const char *name) {
    const char *value = remote_setting(remote, name);
    if (value == NULL) fail(remote_advice(remote), "%s: %s", remote_name(remote), remote->error);
    return value;
}

/* The arguments are invalid, so a server that allows the command only rejects them. */
static void check_allowed(struct remote *remote, const char *command) {
    if (remote_call(remote, WORDS(command, "x", "x")) == NULL &&
        (remote->failure == FAILURE_PERMISSION || strstr(remote->error, "unknown command") != NULL))
        fail("use a user who may run it, or move a backup instead", "%s does not allow %s: %s",
             remote_name(remote), command, remote->error);
}

static void check_redis(struct move *move) {
    struct remote *redis = &move->redis;
    const char *name = remote_name(redis), *obstacle = remote_fence_obstacle(redis);
    if (obstacle != NULL)
        fail("correct that, or move a backup instead", "cannot stop the writes of %s: %s", name,
             obstacle);
    check_allowed(redis, "REPLICAOF");
    const char *sentinels = remote_sentinels(redis);
    if (sentinels != NULL && sentinels[0] != '\0')
        fail("stop them until the switch is complete, because they would undo it",
             "%s is monitored by the Sentinels on%s", name, sentinels);
    if (!move->view.nodes[0].is_memory_only && strcmp(setting(redis, "appendonly"), "yes") != 0 &&
        setting(redis, "save")[0] == '\0')
        fail("send it: CONFIG SET appendonly yes",
             "%s has no persistence, and would lose all data at its next start", name);
}

static void check_nodes(struct move *move) {
    const struct address *redis = &move->redis.endpoint.address;
    check_allowed(move->node, "FAILOVER");
    for (size_t i = 0; i < move->view.node_count; i++) {
        const struct node *node = &move->view.nodes[i];
        if (node->is_witness) continue;
        if (node->answer == NULL) {
            progress("Note: %s does not answer, and cannot follow Redis until you repeat this "
                     "command",
                     node->name);
            continue;
        }
        if (address_is_loopback(&node->answer->address) && !address_is_loopback(redis))
            fail("name the cluster by an address that Redis can reach",
                 "on %s, %s is another machine", redis->host, node->answer->address.host);
        rewrite_check_node(move->target, node, move_link_settings(move));
        move_check_link(move, node);
    }
}

const char *back_modules(const struct move *move) {
    struct buffer list = {0};
    back_list_modules(move->redis.info, &list);
    const char *text = formatted("%s", list.data);
    buffer_clear(&list);
    return text;
}

/* The node knows what each kind of replica supports, so it gets this one's handshake. */
static void check_data(struct move *move) {
    struct bytes theirs = move->redis.info, valkey = text_field(theirs, "valkey_version");
    const char *channel = remote_setting(&move->redis, "repl-rdb-channel");
    struct remote *node = move->node;
    bool is_accepted =
        remote_call(
            node, WORDS("REPLCONF", "listening-port", "0", "capa", "psync2", "capa",
                        channel != NULL && strcmp(channel, "yes") == 0 ? "rdb-channel-repl" : "eof",
                        "hamok-check", back_modules(move), valkey.size > 0 ? "version" : NULL,
                        formatted("%.*s", SPAN(valkey)))) != NULL &&
        remote_try(node, WORDS("PSYNC", "?", "-1")) != NULL;
    remote_disconnect(node);
    if (is_accepted) return;
    struct bytes error = bytes_of_text(node->error);
    if (!text_skip(&error, "NOMASTERLINK the data has "))
        fail(request_advice(), "%s cannot feed a replica: %s", remote_name(node), node->error);
    fail("use a server that has it, delete that data, or see reference/replication.md in the "
         "manual",
         "%s cannot load the data, which has %.*s", remote_name(&move->redis),
         (int)strcspn(error.data, ";"), error.data);
}

/* Before the sync, our own use of memory is the estimate. */
void back_check_capacity(struct move *move) {
    struct remote *redis = &move->redis;
    struct bytes ours = move->node->info, theirs = redis->info;
    bool has_data = text_is(text_field(theirs, "master_link_status"), "up");
    long long needed = text_number(text_field(has_data ? theirs : ours, "used_memory_dataset")),
              limit = back_memory_limit(theirs), databases = back_databases(ours);
    if (limit > 0 && needed > limit)
        fail("give it more memory, and raise its maxmemory",
             "the data needs %lld MB, but %s may use only %lld MB", needed >> 20,
             remote_name(redis), limit >> 20);
    if (text_number(bytes_of_text(setting(redis, "databases"))) < databases)
        fail(formatted("restart it with the directive: databases %lld", databases),
             "%s lacks database %lld, which has keys", remote_name(redis), databases - 1);
}

static void note_differences(struct move *move) {
    for (const char *const *name = WORDS("maxmemory-policy", "notify-keyspace-events");
         *name != NULL; name++) {
        const char *ours = setting(move->node, *name), *theirs = setting(&move->redis, *name);
        if (strcmp(ours, theirs) != 0)
            progress("Note: %s is '%s' on Redis, and '%s' on the cluster", *name, theirs, ours);
    }
    if (move->redis.endpoint.password == NULL && move->target->password != NULL)
        progress("Warning: Redis needs no password, so every client that reaches it gets the data");
    if (remote_is_in_cluster_mode(move->node))
        progress("Cluster mode will be turned off. Redis does not serve cluster clients either.");
}

void back_check(struct move *move) {
    check_redis(move);
    check_nodes(move);
    back_check_capacity(move);
    check_data(move);
    note_differences(move);
    back_copy_users(move, true);
}

/* --- Users ------------------------------------------------------------------------------------ */

static struct bytes list_users(struct remote *remote) {
    const redisReply *reply = remote_call(remote, WORDS("ACL", "LIST"));
    if (reply == NULL) fail(remote_advice(remote), "%s: %s", remote_name(remote), remote->error);
    const char *list = "";
    for (size_t i = 0; i < reply->elements; i++)
        list = formatted("%s%s\n", list, reply->element[i]->str);
    return bytes_of_text(list);
}

/* A rule for a command that Redis lacks is left out.  */
static void create_user(struct remote *redis, const char *name, struct bytes rules) {
    struct buffer list = {0};
    buffer_append(&list, WORDS("ACL", "SETUSER", name), 3 * sizeof(char *));
    for (struct bytes rule; acl_next_rule(&rules, &rule);)
        buffer_append(&list, WORDS(formatted("%.*s", SPAN(rule))), sizeof(char *));
    buffer_append(&list, &(const char *){NULL}, sizeof(char *));
    const char **words = (const char **)list.data, **word;
    while (remote_call(redis, words) == NULL) {
        word = words + 3;
        while (*word != NULL && !acl_may_omit(bytes_of_text(*word), bytes_of_text(redis->error)))
            word++;
        if (*word == NULL)
            fail("create that user on Redis yourself, and repeat the command",
                 "cannot create the user %s on %s: %s", name, remote_name(redis), redis->error);
        for (; *word != NULL; word++)
            word[0] = word[1];
    }
    buffer_clear(&list);
}

void back_copy_users(struct move *move, bool is_dry) {
    struct remote *redis = &move->redis;
    struct bytes ours = list_users(move->node), theirs = list_users(redis);
    const char *missing = "";
    for (struct bytes line; text_split(&ours, '\n', &line);) {
        enum acl_match match = acl_compare(line, theirs, BYTES(""));
        struct bytes word = acl_take_name(&line);
        const char *name = formatted("%.*s", SPAN(word));
        if (match < ACL_OTHER_LOGIN || text_is(word, BACK_USER)) continue;
        if (match == ACL_MISSING) missing = formatted("%s %s", missing, name);
        if (match == ACL_MISSING && !is_dry) create_user(redis, name, line);
        if (match != ACL_MISSING && is_dry)
            progress("Note: clients of the user %s need another login on Redis", name);
    }
    if (missing[0] != '\0' && is_dry)
        progress("Redis will get the users that it lacks:%s", missing);
    if (!is_dry && setting(redis, "aclfile")[0] != '\0' &&
        remote_call(redis, WORDS("ACL", "SAVE")) == NULL)
        progress("Warning: ACL SAVE has failed on Redis: %s", redis->error);
}
