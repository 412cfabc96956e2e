/* rotate_secret.c: `hamok rotate-secret`. It needs every node to answer, but not to serve: after an
 * interruption, a node with another secret may be cut off until the command is repeated. */
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/core/members.h"
#include "src/admin/core/text.h"
#include "src/admin/files.h"
#include "src/admin/rewrite.h"
#include "src/admin/secrets.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

static void check_node(const struct target *target, const struct node *node) {
    const char *secret = request_setting(target, node, "raft-secret");
    if (secret == NULL || secret[0] == '\0')
        fail("to add one, put it into the configuration of all nodes, and restart them together",
             "%s has no raft-secret", node->name);
    /* The node refuses even its current secret if a restart would not keep a new one. */
    request(target, node, WORDS("CONFIG", "SET", "raft-secret", secret));
}

/* The name depends on the cluster, so that two clusters never get the same secret. */
static const char *pending_path(const struct target *target, const struct view *view) {
    if (target->setup != NULL) return formatted("%s/raft-secret.next", target->setup);
    struct bytes group = answer_group(view->shards[0].reporter);
    return formatted("raft-secret-%.8s.next", secret_hash(formatted("%.*s", SPAN(group))));
}

static bool is_absent(const struct node *node, bool needs_leader) {
    return node->answer == NULL || !node->is_voter || members_is_lost(node) ||
           (needs_leader && (node->state == NODE_NOT_READY || node->state == NODE_LOADING));
}

/* Whether a node has the secret of an interrupted rotation. */
static bool has_begun(const struct target *target, const struct view *view, bool needs_leader) {
    if (view->shards[0].reporter == NULL) return false;
    const char *pending = secret_read_file(pending_path(target, view));
    for (size_t i = 0; pending != NULL && i < view->node_count; i++) {
        if (is_absent(&view->nodes[i], needs_leader)) continue;
        const char *secret = request_setting(target, &view->nodes[i], "raft-secret");
        if (secret != NULL && strcmp(secret, pending) == 0) return true;
    }
    return false;
}

/* Otherwise the fault is more likely in this program's connection. */
static bool reaches_majorities(const struct view *view, bool needs_leader) {
    for (const struct shard *shard = view->shards; shard < view->shards + view->shard_count;
         shard++) {
        int lead = 0;
        for (size_t i = shard->first; i < shard->first + shard->count; i++)
            if (view->nodes[i].is_voter) lead += is_absent(&view->nodes[i], needs_leader) ? -1 : 1;
        if (lead <= 0) return false;
    }
    return true;
}

/* Returns their names, each after a space, or NULL. The shards no longer index the nodes. */
static const char *remove_absent(struct view *view, bool needs_leader) {
    const char *names = NULL;
    size_t kept = 0;
    for (size_t i = 0; i < view->node_count; i++) {
        const struct node *node = &view->nodes[i];
        if (is_absent(node, needs_leader))
            names = formatted("%s %s", names == NULL ? "" : names, node->name);
        else
            view->nodes[kept++] = *node;
    }
    view->node_count = kept;
    return names;
}

static int run(const struct invocation *invocation) {
    const struct target *target = target_open(invocation);
    static struct view view; /* reachable for a leak checker */
    view = survey(target);
    /* A node without a leader shows no secret to a client without credentials. */
    bool needs_leader = target->password == NULL && reaches_majorities(&view, true);
    /* A lost member cannot be replaced while the others have different secrets. */
    const char *absent =
        reaches_majorities(&view, needs_leader) && has_begun(target, &view, needs_leader)
            ? remove_absent(&view, needs_leader)
            : NULL;
    const struct node *end = view.nodes + view.node_count;
    const struct node *without_file = rewrite_check(target, &view, NULL, WORDS("raft-secret"));
    if (without_file != NULL)
        fail("change the secret on each node's command line and restart them together, or change "
             "their raft-secret-file",
             "%s has no configuration file to store a new secret", without_file->name);
    setup_check_writable(target->setup);
    for (const struct node *node = view.nodes; node < end; node++)
        check_node(target, node);

    const char *path = pending_path(target, &view), *secret = secret_read_file(path);
    if (secret == NULL || secret[0] == '\0') {
        secret = secret_generate();
        file_replace(path, bytes_of_text(formatted("%s\n", secret)));
    } else {
        progress("Continuing an interrupted rotation with its secret.");
    }
    progress("The new secret is in %s until all nodes have it. If this is interrupted, repeat the "
             "command at once.",
             path);
    for (const struct node *node = view.nodes; node < end; node++)
        request(target, node, WORDS("CONFIG", "SET", "raft-secret", secret));
    rewrite_all(target, &view, NULL, WORDS("raft-secret"));
    if (target->setup != NULL) setup_set(target->setup, "raft-secret", secret, false);
    file_remove(path);
    if (absent != NULL)
        fail(formatted("if they serve, repeat the command. Otherwise copy the line raft-secret "
                       "from another "
                       "node's file into theirs. If a machine is lost, see: %s",
                       HAMOK("status")),
             "all members have the new secret, except%s", absent);
    progress("All nodes have the new secret in their files. If the old one has leaked, restart "
             "them one by one, which closes the old connections.");
    return 0;
}

const struct command rotate_secret_command = {
    .name = "rotate-secret",
    .summary = "give all nodes a new raft-secret",
    .details =
        "Generates a raft-secret, and stores it on all nodes of all shards and in the set-up. The\n"
        "cluster keeps serving. A repeat after an interruption uses the same secret, which is "
        "kept\n"
        "meanwhile in the set-up, or else in the current directory.\n",
    .run = run,
};
