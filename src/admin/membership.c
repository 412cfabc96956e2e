/* membership.c: see membership.h. A member that is down does not stop these steps, because a second
 * dead machine must not prevent the replacement of the first. */
#include "src/admin/membership.h"

#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/admin/client/request.h"
#include "src/admin/core/text.h"
#include "src/admin/rewrite.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { PAUSE_US = 250 * 1000, RETRY_SECONDS = 30 };

static void look(struct membership *cluster) {
    struct target *target = &cluster->target;
    const struct view *view = &cluster->view;
    cluster->view = survey(target);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        bool is_new = node->answer != NULL && target->seed_count < URL_HOSTS_MAX;
        for (size_t i = 0; is_new && i < target->seed_count; i++)
            is_new = !address_equal(&target->seeds[i], &node->answer->address);
        if (is_new) target->seeds[target->seed_count++] = node->answer->address;
    }
}

/* A data node that serves, or NULL. */
static const struct node *find_contact(const struct view *view) {
    const struct node *node = view_data_node(view);
    return node != NULL && node->serves && view->shards[0].serves ? node : NULL;
}

void membership_open(struct membership *cluster, const struct invocation *invocation) {
    const struct view *view = &cluster->view;
    cluster->target = *target_open(invocation);
    if (cluster->target.socket != NULL)
        fail("use --setup or --url", "this command needs every node, but a socket reaches one");
    setup_check_writable(cluster->target.setup);
    look(cluster);
    if (view->shard_count > 1)
        fail("use RAFT ADD and RAFT REMOVE: see reference/by-hand.md in the manual",
             "this command does not cover several shards");
    if (find_contact(view) == NULL) survey_fail(view);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (node->failure == FAILURE_NOT_ASKED)
            fail(failure_advice(node->failure), "this connection does not reach %s", node->name);
        if (node->is_memory_only)
            fail("for a cluster, run SAVE and restart it with raft-log yes",
                 "%s keeps its data only in memory, and cannot have other members", node->name);
    }
}

void membership_refresh(struct membership *cluster) {
    usleep(PAUSE_US);
    view_clear(&cluster->view);
    look(cluster);
}

struct address membership_resolve(const struct membership *cluster, const char *text) {
    struct address address;
    const char *fault = members_resolve(&cluster->view, text, &address);
    if (fault != NULL) misuse("write it like d.example or d.example:6379", "'%s' %s", text, fault);
    return address;
}

/* After a change of the leader, a node is not ready for a moment. */
static bool can_store(const struct node *node) {
    return node->answer != NULL && node->is_voter && node->state <= NODE_NOT_READY;
}

/* A view of the nodes that get the list. It is valid until the next call. */
static struct view storing_nodes(const struct view *view, const struct node *except) {
    static struct view part;
    struct node *nodes = memory_resize(part.nodes, view->node_count * sizeof(*nodes));
    part = *view;
    part.nodes = nodes;
    part.node_count = 0;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node != except && can_store(node)) nodes[part.node_count++] = *node;
    return part;
}

const char *membership_setting(const struct membership *cluster, const struct node *node,
                               const char *name) {
    const char *value = request_setting(&cluster->target, node, name);
    return value == NULL ? "" : value;
}

void membership_check_files(const struct membership *cluster, const struct node *except) {
    struct view part = storing_nodes(&cluster->view, except);
    const struct node *node = part.node_count == 0 ? NULL : view_data_node(&part);
    if (node == NULL || rewrite_check(&cluster->target, &part, NULL) != NULL) return;
    /* This changes nothing, but needs the permissions of the last step. */
    const char *list = membership_setting(cluster, node, "cluster");
    if (list[0] != '\0') request(&cluster->target, node, WORDS("CONFIG", "SET", "cluster", list));
}

void membership_check_removal(const struct membership *cluster, const struct node *node) {
    const char *fault = members_removal_fault(&cluster->view, node);
    if (fault != NULL)
        fail("first add a data node, or start or remove those that hamok status shows as down",
             "%s cannot be removed: %s", node->name, fault);
}

/* The error is NULL if the cluster does not serve. */
static void retry(struct membership *cluster, time_t began, const char *error) {
    bool is_late = time(NULL) - began > RETRY_SECONDS;
    if (is_late && error == NULL) survey_fail(&cluster->view);
    if (is_late || (error != NULL && strstr(error, "NOPERM ") != NULL))
        fail(is_late ? "remove the cause, which hamok status may show, and repeat the command"
                     : failure_advice(FAILURE_PERMISSION),
             "%s", error);
    membership_refresh(cluster);
}

void membership_remove(struct membership *cluster, const struct address *address) {
    progress("Removing %s", address_text(address).text);
    int64_t id = members_find(&cluster->view, address)->id;
    for (time_t began = time(NULL);;) {
        const struct node *contact = find_contact(&cluster->view), *node = NULL;
        for (size_t i = 0; i < cluster->view.node_count; i++) {
            const struct node *each = &cluster->view.nodes[i];
            if (each->id == id && address_equal(view_address(each), address)) node = each;
        }
        if (contact != NULL && node == NULL) return;
        const char *error = NULL;
        if (contact != NULL)
            error = request_try(&cluster->target, contact,
                                WORDS("RAFT", "REMOVE", formatted("%lld", (long long)id)))
                        .error;
        retry(cluster, began, error == NULL ? NULL : formatted("RAFT REMOVE failed: %s", error));
    }
}

/* Appends the nodes that keep their old list to `left`. Returns an error or NULL. A follower
 * refuses the list until it knows the newest members. */
static const char *set_list(const struct membership *cluster, const char *list, const char **left) {
    const struct view *view = &cluster->view;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        bool is_set = can_store(node) && answer_field(node->answer, "config_file").size > 0 &&
                      !rewrite_is_overridden(node, "cluster") &&
                      !rewrite_is_overridden(node, "join");
        const char *error =
            is_set
                ? request_try(&cluster->target, node, WORDS("CONFIG", "SET", "cluster", list)).error
                : NULL;
        if (error != NULL && members_works(node))
            return formatted("%s has not taken the list of members: %s", node->name, error);
        if (node->is_voter && (!is_set || error != NULL))
            *left = formatted("%s %s", *left, node->name);
    }
    return NULL;
}

void membership_store(struct membership *cluster) {
    const struct view *view = &cluster->view;
    const char *list, *left, *error;
    for (time_t began = time(NULL);; retry(cluster, began, error)) {
        struct buffer text = {0};
        members_list(view, NULL, &text);
        list = formatted("%s", text.data);
        buffer_clear(&text);
        left = "";
        error = NULL;
        if (find_contact(view) != NULL && (error = set_list(cluster, list, &left)) == NULL) break;
    }
    struct view part = storing_nodes(view, NULL);
    rewrite_all(&cluster->target, &part, NULL);
    for (size_t i = 0; i < view->node_count && cluster->target.setup != NULL; i++)
        if (view->nodes[i].is_voter)
            setup_set_line(cluster->target.setup, view->nodes[i].address.host, "cluster", list);
    if (left[0] != '\0')
        progress(
            "The list is not stored on%s (down, not accessible, or configured by arguments). "
            "It matters once a data directory is lost. Run hamok add for such a member when it "
            "is back, or give it the directive: cluster %s",
            left, list);
    int voters = members_count_voters(view, NULL);
    progress("The voters are: %s", list);
    if (voters % 2 == 0)
        progress("Warning: %d voters are no safer than %d. Next: hamok add HOST, "
                 "which may be a --witness",
                 voters, voters - 1);
}

void membership_retire(const struct membership *cluster, const struct address *address) {
    if (cluster->target.setup != NULL) setup_set_aside(cluster->target.setup, address->host);
    progress("%s is no longer a member. Take it out of DNS and of the clients' settings.",
             address_text(address).text);
    progress("If it still runs, stop it. With the package: systemctl disable --now hamok-server");
    progress("Its disk has the data and the secrets. Empty its data directory before any reuse.");
}
