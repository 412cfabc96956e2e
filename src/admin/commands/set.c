/* set.c: `hamok set`. Every data node gets every setting. That is harmless for a cluster setting,
 * and it ensures that the node has applied the value before it rewrites its file. */
#include <ctype.h>

#include "base/memory.h"
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/core/directives.h"
#include "src/admin/rewrite.h"
#include "src/admin/secrets.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { PAIRS_MAX = 16, WORDS_MAX = 2 + 2 * PAIRS_MAX + 1, UNDO_TIMEOUT_MS = 10 * 1000 };

struct pair {
    const char *name, *value;
    const struct directive_rule *rule;
};

/* One node's part. Both requests are empty if it has none. */
struct change {
    const char *set[WORDS_MAX], *undo[WORDS_MAX];
    struct connection *lifeline; /* for the undo, because the change may lock new clients out */
};

static struct pair read_pair(const char *name, const char *value) {
    char lower[64] = "";
    for (size_t i = 0; name[i] != '\0' && i + 1 < sizeof(lower); i++)
        lower[i] = (char)tolower((unsigned char)name[i]);
    struct pair pair = {formatted("%s", lower), value, directive_rule(name)};
    if (pair.rule->refusal != NULL) misuse(pair.rule->next, "%s %s", name, pair.rule->refusal);
    if (pair.rule->is_secret && (value == NULL || strcmp(value, "-") == 0))
        pair.value = secret_read(pair.name);
    else if (pair.rule->is_secret && value[0] != '\0')
        misuse(formatted("give it on standard input, with: hamok set %s -", name),
               "%s is a secret, and other users can see arguments", name);
    if (pair.value == NULL)
        misuse("write pairs, and quote a value with spaces: hamok set save '3600 1'",
               "%s has no value", name);
    return pair;
}

/* CONFIG GET on a witness omits the cluster settings, which it would refuse. */
static void prepare(const struct target *target, const struct node *node, const struct pair *pairs,
                    struct change *change) {
    const char **set = change->set + 2, **undo = change->undo + 2;
    change->set[0] = change->undo[0] = "CONFIG";
    change->set[1] = change->undo[1] = "SET";
    for (const struct pair *pair = pairs; pair->name != NULL; pair++) {
        const char *old = request_setting(target, node, pair->name);
        if (node->is_witness && (old == NULL || pair->rule->skips_witnesses)) continue;
        if (old == NULL)
            misuse("see man hamok.conf for the names, and quote a value with spaces",
                   "%s has no setting %s that can change while it runs", node->name, pair->name);
        const char *name = strcmp(pair->name, "primaryauth") == 0 ? "masterauth" : pair->name;
        if (pair->rule->is_secret && request_has(target, node, formatted("%s-file", name)))
            fail("change that file on each node, and restart the nodes one by one",
                 "%s reads the secret from its %s-file", node->name, name);
        *set++ = pair->name;
        *set++ = pair->value;
        /* CONFIG GET shows maxmemory in bytes, which would replace a percentage on all nodes. */
        if (strcmp(pair->name, "maxmemory") == 0) continue;
        *undo++ = pair->name;
        *undo++ = old;
    }
    change->lifeline = target_connect(target, &node->answer->address);
}

static _Noreturn void undo_and_fail(const struct view *view, const struct change *changes,
                                    size_t count, const char *cause) {
    const char *left = "";
    for (size_t i = 0; i < count; i++) {
        const struct change *change = &changes[i];
        if (change->set[2] == NULL) continue;
        const redisReply *reply =
            change->undo[2] == NULL
                ? NULL
                : connection_call(change->lifeline, UNDO_TIMEOUT_MS, change->undo);
        size_t words = 0;
        while (change->undo[words] != NULL)
            words++;
        if (reply == NULL || reply->type == REDIS_REPLY_ERROR || change->set[words] != NULL)
            left = formatted("%s %s", left, view->nodes[i].name);
    }
    if (left[0] == '\0')
        fail(strstr(cause, "immutable config") != NULL
                 ? "edit each node's file, and restart the nodes one by one"
                 : "correct the value or remove the cause, and repeat the command",
             "%s. All nodes have their previous settings", cause);
    fail("remove the cause, and repeat the command with the new or the old value",
         "%s. The nodes may differ now, because the change was not fully undone on%s", cause, left);
}

static void apply(const struct target *target, const struct view *view,
                  const struct change *changes) {
    for (size_t i = 0; i < view->node_count; i++) {
        const struct node *node = &view->nodes[i];
        if (changes[i].set[2] == NULL) continue;
        const char *error = request_try(target, node, changes[i].set).error;
        if (error != NULL) {
            bool is_refused = strncmp(error, "ERR ", 4) == 0 || strncmp(error, "NOPERM ", 7) == 0;
            undo_and_fail(view, changes, is_refused ? i : i + 1,
                          formatted("CONFIG SET failed on %s: %s", node->name, error));
        }
        error = request_try(target, node, WORDS("CONFIG", "GET", "port")).error;
        if (error != NULL)
            undo_and_fail(
                view, changes, i + 1,
                formatted("the change locks this program out of %s: %s", node->name, error));
        progress("Changed %s", node->name);
    }
}

static int run(const struct invocation *invocation) {
    struct pair pairs[PAIRS_MAX + 1] = {0};
    for (size_t i = 0; i < invocation->count; i += 2)
        pairs[i / 2] = read_pair(invocation->arguments[i], invocation->arguments[i + 1]);
    const struct target *target = target_open(invocation);
    static struct view view; /* static data is reachable for a leak checker */
    static struct change *changes;
    view = survey(target);
    rewrite_check(target, &view, NULL);
    setup_check_writable(target->setup);
    changes = memory_allocate_zeroed(view.node_count * sizeof(*changes));
    for (size_t i = 0; i < view.node_count; i++)
        prepare(target, &view.nodes[i], pairs, &changes[i]);
    apply(target, &view, changes);
    rewrite_all(target, &view, NULL);
    for (const struct pair *pair = pairs; pair->name != NULL && target->setup != NULL; pair++) {
        bool is_partial = strcmp(pair->name, "client-output-buffer-limit") == 0;
        setup_set(target->setup, pair->name,
                  is_partial ? request_setting(target, view_data_node(&view), pair->name)
                             : pair->value);
    }
    for (const struct pair *pair = pairs; pair->name != NULL; pair++)
        rewrite_warn(&view, pair->name);
    return 0;
}

const struct command set_command = {
    .name = "set",
    .arguments = "NAME VALUE...",
    .summary = "change settings on all nodes, and store them",
    .details =
        "Runs CONFIG SET with these pairs and CONFIG REWRITE on all nodes of all shards, and "
        "updates\n"
        "the set-up. If a node refuses, the others get their previous values back. Quote a value\n"
        "with spaces. For a secret such as masterauth, the value - reads standard input.\n",
    .arguments_min = 1,
    .arguments_max = 2 * (size_t)PAIRS_MAX,
    .takes_pairs = true,
    .run = run,
};
