/* membership.c: see membership.h. A member that is down does not stop these steps, because a second
 * dead machine must not prevent the replacement of the first. */
#include "src/admin/membership.h"

#include "base/memory.h"
#include "src/admin/client/request.h"
#include "src/admin/core/text.h"
#include "src/admin/rewrite.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { RETRY_MS = 30 * 1000 };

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

bool membership_refresh(struct membership *cluster, int64_t deadline_ms) {
    if (!request_pause(deadline_ms)) return false;
    view_clear(&cluster->view);
    look(cluster);
    return true;
}

struct address membership_resolve(const struct membership *cluster, const char *text) {
    struct address address;
    const char *fault = members_resolve(&cluster->view, text, &address);
    if (fault != NULL) misuse("write it like d.example or d.example:6379", "'%s' %s", text, fault);
    return address;
}

/* After a change of the leader, a node is not ready for a moment. Release 0.24 could store the list
 * only by erasing the edits of its file. */
static bool can_store(const struct node *node) {
    return node->answer != NULL && node->is_voter && node->state <= NODE_NOT_READY &&
           rewrite_is_supported(node) && answer_field(node->answer, "config_file").size > 0 &&
           !rewrite_is_overridden(node, "cluster") && !rewrite_is_overridden(node, "join");
}

/* A view of the nodes that get the list. It is valid until the next call. */
static struct view storing_nodes(const struct view *view) {
    static struct view part;
    struct node *nodes = memory_resize(part.nodes, view->node_count * sizeof(*nodes));
    part = *view;
    part.nodes = nodes;
    part.node_count = 0;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (can_store(node)) nodes[part.node_count++] = *node;
    return part;
}

const char *membership_setting(const struct membership *cluster, const struct node *node,
                               const char *name) {
    const char *value = request_setting(&cluster->target, node, name);
    return value == NULL ? "" : value;
}

const char *membership_list(const struct view *view, const struct address *added,
                            const struct node *removed) {
    struct buffer text = {0};
    members_list(view, added, removed, &text);
    const char *list = formatted("%s", text.data);
    buffer_clear(&text);
    return list;
}

/* A `cluster` line that was edited by hand may be overwritten if it has the present or the new
 * members. */
void membership_check_files(const struct membership *cluster, const struct address *added,
                            const struct node *removed) {
    const struct target *target = &cluster->target;
    const struct view *view = &cluster->view;
    const char *const *present = WORDS(formatted("cluster=%s", membership_list(view, NULL, NULL)));
    const char *const *next = WORDS(formatted("cluster=%s", membership_list(view, added, removed)));
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node != removed && can_store(node))
            rewrite_check_node(target, node,
                               rewrite_ask(target, node, next)->edit[0] == '\0' ? next : present);
}

void membership_check_removal(const struct membership *cluster, const struct node *node) {
    const char *fault = members_removal_fault(&cluster->view, node);
    if (fault != NULL)
        fail("first add a data node, or start or remove those that hamok status shows as down",
             "%s cannot be removed: %s", node->name, fault);
}

/* The error is NULL if the cluster does not serve. */
static void retry(struct membership *cluster, int64_t deadline_ms, const char *error) {
    if (error != NULL && strstr(error, "NOPERM ") != NULL)
        fail(failure_advice(FAILURE_PERMISSION), "%s", error);
    if (membership_refresh(cluster, deadline_ms)) return;
    if (error == NULL) survey_fail(&cluster->view);
    fail("remove the cause, which hamok status may show, and repeat the command", "%s", error);
}

void membership_remove(struct membership *cluster, const struct address *address) {
    progress("Removing %s", address_text(address).text);
    int64_t id = members_find(&cluster->view, address)->id;
    for (int64_t deadline_ms = connection_now_ms() + RETRY_MS;;) {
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
        retry(cluster, deadline_ms,
              error == NULL ? NULL : formatted("RAFT REMOVE failed: %s", error));
    }
}

/* Appends the nodes that keep their old list to `left`. Returns an error or NULL. A follower
 * refuses the list until it knows the newest members. */
static const char *set_list(const struct membership *cluster, const char *list, const char **left) {
    const struct view *view = &cluster->view;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        bool is_set = can_store(node);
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
    for (int64_t deadline_ms = connection_now_ms() + RETRY_MS;;
         retry(cluster, deadline_ms, error)) {
        list = membership_list(view, NULL, NULL);
        left = "";
        error = NULL;
        if (find_contact(view) != NULL && (error = set_list(cluster, list, &left)) == NULL) break;
    }
    struct view part = storing_nodes(view);
    rewrite_all(&cluster->target, &part, NULL, WORDS("cluster"));
    for (size_t i = 0; i < view->node_count && cluster->target.setup != NULL; i++)
        if (view->nodes[i].is_voter)
            setup_set_line(cluster->target.setup, view->nodes[i].address.host, "cluster", list);
    if (left[0] != '\0')
        progress(
            "The list is not stored on%s (down, not accessible, not upgraded, or configured by "
            "arguments). "
            "It matters once a data directory is lost. Run hamok add for such a member when it "
            "is ready, or give it the directive: cluster %s",
            left, list);
    int voters = members_count_voters(view, NULL);
    progress("The voters are: %s", list);
    if (voters % 2 == 0)
        progress(
            "Warning: %d voters are no safer than %d. Next, add a data node or a --witness: %s",
            voters, voters - 1, HAMOK("add", "HOST"));
}

void membership_retire(const struct membership *cluster, const struct address *address) {
    if (cluster->target.setup != NULL) setup_set_aside(cluster->target.setup, address->host);
    progress("%s is no longer a member. Take it out of DNS and of the clients' settings.",
             address_text(address).text);
    progress("If it still runs, stop it. With the package: systemctl disable --now hamok-server");
    progress("Its disk has the data and the secrets. Empty its data directory before any reuse.");
}
