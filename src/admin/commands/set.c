/* set.c: `hamok set`. Every data node gets every setting. That is harmless for a cluster setting,
 * and it ensures that the node has applied the value before it stores it. */
#include "src/admin/commands/set.h"

#include <strings.h>

#include "base/memory.h"
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/rewrite.h"
#include "src/admin/secrets.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { PAIRS_MAX = SET_PAIRS_MAX, WORDS_MAX = 2 + 2 * PAIRS_MAX + 1, UNDO_TIMEOUT_MS = 10 * 1000 };

struct pair {
    const char *name, *value;
    const struct directive *directive;
};

/* One node's part. Both requests are empty if it has none. */
struct change {
    const char *set[WORDS_MAX], *undo[WORDS_MAX];
    struct connection *lifeline; /* for the undo, because the change may lock new clients out */
};

static void check_name(const struct directive *directive) {
    const struct {
        const char *name, *cause, *next;
    } own_commands[] = {
        {"requirepass", "is the password of a user", HAMOK("password", "default")},
        {"raft-secret", "has its own command", HAMOK("rotate-secret")},
        {"cluster", "lists the members", HAMOK("add", "HOST")},
        {"databases", "has its own command", HAMOK("cli", "RAFT", "SET", "databases", "NUMBER")},
    };
    const char *name = directive->name;
    for (size_t i = 0; i < COUNT_OF(own_commands); i++)
        if (strcmp(name, own_commands[i].name) == 0)
            misuse(formatted("run: %s", own_commands[i].next), "%s %s", name,
                   own_commands[i].cause);
    if (directive_has(directive, "links"))
        misuse("edit each node's file, and restart the nodes one by one. For TLS, see "
               "reference/access.md in the manual",
               "%s could disconnect the nodes from each other", name);
    if (directive_has(directive, "unique"))
        misuse(formatted("run CONFIG SET and CONFIG STORE on one node, with: %s",
                         HAMOK("cli", "-h", "HOST")),
               "%s is meant to differ between the nodes", name);
}

static struct pair read_pair(const char *name, const char *value,
                             const struct directive *directive) {
    if (directive->name[0] == '\0' || strpbrk(name, "=: ") != NULL)
        misuse("see man hamok.conf for the names, and quote a value with spaces",
               "there is no setting %.*s", (int)strcspn(name, "= "), name);
    check_name(directive);
    struct pair pair = {directive->name, value, directive};
    bool is_secret = directive_has(directive, "secret") && strcmp(pair.name, "masteruser") != 0;
    if (is_secret && (value == NULL || strcmp(value, "-") == 0))
        pair.value = secret_read(pair.name);
    else if (is_secret && value[0] != '\0')
        misuse(formatted("give it on standard input, with: %s", HAMOK("set", name, "-")),
               "%s is a secret, and other users can see arguments", name);
    if (pair.value == NULL)
        misuse(formatted("write pairs, and quote a value with spaces: %s",
                         HAMOK("set", "save", "3600 1")),
               "%s has no value", name);
    return pair;
}

/* The server itself refuses only while an agent's client that has written is connected. */
static void check_no_agent(const struct target *target, const struct node *node,
                           const struct pair *pair) {
    if (strcmp(pair->name, "cluster-enabled") != 0 || strcasecmp(pair->value, "yes") != 0 ||
        node->is_witness || request_is_in_cluster_mode(target, node))
        return;
    struct outcome precheck = request_try(target, node, WORDS("RAFT", "PRECHECK"));
    if (precheck.error == NULL && strstr(precheck.reply->str, ":kind=agent\r\n") != NULL)
        fail("connect its applications to the nodes, stop it, and repeat the command",
             "hamok agent uses %s, and does not work in cluster mode", node->name);
}

/* Ends the program unless every node can store the values. Returns a question, or "". */
static const char *check_values(const struct target *target, const struct view *view,
                                const struct pair *pairs) {
    const char *items[PAIRS_MAX + 1] = {0}, *question = "";
    bool is_asked[PAIRS_MAX] = {false};
    for (size_t i = 0; pairs[i].name != NULL; i++)
        items[i] = directive_has(pairs[i].directive, "secret")
                       ? pairs[i].name
                       : formatted("%s=%s", pairs[i].name, pairs[i].value);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        const struct directive *directives = rewrite_check_node(target, node, items);
        for (size_t i = 0; items[i] != NULL; i++) {
            check_no_agent(target, node, &pairs[i]);
            if (directives[i].loss[0] == '\0' || is_asked[i]) continue;
            is_asked[i] = true;
            if (strstr(question, directives[i].loss) == NULL)
                question = formatted("%s%s %s. ", question, node->name, directives[i].loss);
        }
    }
    return question;
}

/* CONFIG GET on a witness omits the cluster settings, which it would refuse. */
static void prepare(const struct target *target, const struct node *node, const struct pair *pairs,
                    struct change *change) {
    const char **set = change->set + 2, **undo = change->undo + 2;
    change->set[0] = change->undo[0] = "CONFIG";
    change->set[1] = change->undo[1] = "SET";
    for (const struct pair *pair = pairs; pair->name != NULL; pair++) {
        const char *old = request_setting(target, node, pair->name);
        if (node->is_witness && (old == NULL || directive_has(pair->directive, "data-only")))
            continue;
        if (old == NULL)
            misuse("see man hamok.conf for the names, and quote a value with spaces",
                   "%s has no setting %s that can change while it runs", node->name, pair->name);
        if (directive_has(pair->directive, "secret") &&
            request_has(target, node, formatted("%s-file", pair->name)))
            fail("change that file on each node, and restart the nodes one by one",
                 "%s reads the secret from its %s-file", node->name, pair->name);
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

static void store_in_setup(const struct target *target, const struct view *view,
                           const struct pair *pair) {
    const char *value = pair->value;
    if (strcmp(pair->name, "client-output-buffer-limit") == 0) /* It may name only one class. */
        value = request_setting(target, view_data_node(view), pair->name);
    /* A node does not start with these outside cluster mode, so they go first. */
    if (strcmp(pair->name, "cluster-enabled") == 0 &&
        bytes_equal_ignoring_case(bytes_of_text(value), BYTES("no"))) {
        setup_unset(target->setup, "cluster-meet");
        setup_unset(target->setup, "cluster-slots");
    }
    setup_set(target->setup, pair->name, value, directive_has(pair->directive, "data-only"));
}

void set_everywhere(const struct target *target, const char *const *words, size_t count,
                    bool has_yes) {
    static struct view view; /* static data is reachable for a leak checker */
    static struct change *changes;
    view_clear(&view);
    view = survey(target);
    rewrite_check(target, &view, NULL, NULL);
    setup_check_writable(target->setup);
    const char *names[PAIRS_MAX + 1] = {0};
    for (size_t i = 0; i < count; i += 2) /* A misplaced value may be a secret. */
        names[i / 2] = formatted("%.*s", (int)strcspn(words[i], "= "), words[i]);
    const struct directive *directives = rewrite_ask(target, view_data_node(&view), names);
    struct pair pairs[PAIRS_MAX + 1] = {0};
    for (size_t i = 0; i < count; i += 2)
        pairs[i / 2] = read_pair(words[i], words[i + 1], &directives[i / 2]);
    const char *question = check_values(target, &view, pairs);
    if (question[0] != '\0') confirm(has_yes, formatted("%sGo on?", question));
    changes = memory_allocate_zeroed(view.node_count * sizeof(*changes));
    for (size_t i = 0; i < view.node_count; i++)
        prepare(target, &view.nodes[i], pairs, &changes[i]);
    apply(target, &view, changes);
    for (size_t i = 0; i < view.node_count; i++)
        connection_close(changes[i].lifeline);
    memory_release(changes);
    rewrite_all(target, &view, NULL, names);
    for (const struct pair *pair = pairs; pair->name != NULL && target->setup != NULL; pair++)
        store_in_setup(target, &view, pair);
    for (const struct pair *pair = pairs; pair->name != NULL; pair++)
        rewrite_warn(&view, pair->name);
}

static int run(const struct invocation *invocation) {
    set_everywhere(target_open(invocation), invocation->arguments, invocation->count,
                   invocation_option(invocation, "--yes") != NULL);
    return 0;
}

const struct command set_command = {
    .name = "set",
    .arguments = "NAME VALUE...",
    .summary = "change settings on all nodes, and store them",
    .details =
        "Changes the settings on all nodes of all shards, and stores them in their files and in "
        "the\n"
        "set-up. It asks first if keys, history or writes would be lost. If a node refuses, the\n"
        "others get their previous values back. Quote a value with spaces. For a secret such as\n"
        "masterauth, the value - reads standard input.\n",
    .arguments_min = 1,
    .arguments_max = 2 * (size_t)PAIRS_MAX,
    .takes_pairs = true,
    .run = run,
};
