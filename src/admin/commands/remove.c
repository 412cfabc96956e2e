/* remove.c: `hamok remove`. */
#include "src/admin/commands.h"
#include "src/admin/core/text.h"
#include "src/admin/membership.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

/* The node whose list of members still has the address after an interrupted removal, or NULL. */
static const struct node *find_trace(const struct membership *cluster,
                                     const struct address *address) {
    const struct view *view = &cluster->view;
    const char *item = formatted(",%s,", address_text(address).text);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->answer != NULL && answer_field(node->answer, "config_file").size > 0 &&
            strstr(formatted(",%s,", membership_setting(cluster, node, "cluster")), item) != NULL)
            return node;
    return NULL;
}

/* Chooses the shard of the member, or of what an interrupted removal or addition has left. Without
 * a set-up, a run that has ended between CONFIG SET and STORE leaves no trace. */
static void choose_shard(struct membership *cluster, const struct address *address,
                         const char *name) {
    const struct view *view = &cluster->view;
    const char *setup = cluster->target.setup;
    const struct node *member = members_find(view, address);
    if (member == NULL && members_are_incomplete(view)) survey_fail(view);
    const struct node *node = member ?: find_trace(cluster, address);
    if (node == NULL && setup != NULL && address->port == DEFAULT_PORT &&
        setup_read_copy(setup, address->host).size > 0)
        node = setup_find_peer(setup, view, address->host) ?: cluster->group.nodes;
    if (node == NULL)
        fail(formatted("use a name that hamok status shows. If its removal was interrupted, store "
                       "the list of members with: %s",
                       HAMOK("add", view->shard_count > 1 ? "MEMBER_OF_ITS_SHARD"
                                                          : view_data_node(view)->name)),
             "%s is not a member", name);
    membership_choose(cluster, node->shard);
    if (member != NULL && view->shard_count > 1 && !members_has_other_data(&cluster->group, member))
        fail(formatted("to remove the whole shard, run: %s", HAMOK("shard", "remove", name)),
             "%s is the last data node of its shard", name);
}

static void check_min_replicas(const struct membership *cluster) {
    const struct node *node = view_data_node(&cluster->group);
    long long possible = answer_number(node->answer, "min_slaves_possible_slaves");
    const char *wanted = membership_setting(cluster, node, "min-replicas-to-write");
    if (possible > 0 && possible == text_number(bytes_of_text(wanted)))
        fail(formatted("first run: %s",
                       HAMOK("set", "min-replicas-to-write", formatted("%lld", possible - 1))),
             "the cluster would refuse writes, because min-replicas-to-write is %s", wanted);
}

static void ask(const struct view *view, const struct node *node, bool has_yes) {
    int voters = members_count_voters(view, node);
    const char *warning = !node->is_voter   ? ""
                          : voters < 3      ? " The cluster will then survive no failure."
                          : voters % 2 == 0 ? " An even number of voters is no safer than one less."
                                            : "";
    confirm(has_yes, formatted("Remove %s%s? It can return only with an empty data directory.%s",
                               node->is_voter ? "" : "the learner ", node->name, warning));
}

static int run(const struct invocation *invocation) {
    static struct membership cluster;
    membership_open(&cluster, invocation);
    struct address address = membership_resolve(&cluster, invocation->arguments[0]);
    choose_shard(&cluster, &address, invocation->arguments[0]);
    const struct node *node = members_find(&cluster.group, &address);
    if (node != NULL) membership_check_removal(&cluster, node);
    if (node != NULL) check_min_replicas(&cluster);
    membership_check_files(&cluster, NULL, node);
    if (node != NULL) {
        ask(&cluster.group, node, invocation_option(invocation, "--yes") != NULL);
        membership_remove(&cluster, &address);
    }
    membership_store(&cluster);
    if (members_find(&cluster.view, &address) == NULL) membership_retire(&cluster, &address);
    return 0;
}

const struct command remove_command = {
    .name = "remove",
    .arguments = "HOST",
    .summary = "remove a member",
    .details = "Removes the member, which may be down or the leader, and stores the new list on "
               "the other\n"
               "nodes. It refuses if the quorum or the last data node would be lost. The machine's "
               "folder\n"
               "in the set-up directory moves to removed_machines.\n",
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
