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

/* A data node of the group that serves, or NULL. */
static const struct node *find_contact(const struct view *group) {
    const struct node *node = group->shards[0].serves ? view_data_node(group) : NULL;
    return node != NULL && node->serves ? node : NULL;
}

/* The order of the shards changes when slots move. */
static struct view find_group(const struct view *view, const char *id) {
    static struct shard absent;
    for (size_t i = 0; i < view->shard_count; i++) {
        struct view group = members_of_shard(view, i);
        const struct answer *reporter = group.shards->reporter;
        if (id == NULL ? find_contact(&group) != NULL
                       : reporter != NULL && text_is(answer_group(reporter), id))
            return group;
    }
    return (struct view){.nodes = view->nodes, .shards = &absent, .shard_count = 1};
}

static void look(struct membership *cluster) {
    struct target *target = &cluster->target;
    const struct view *view = &cluster->view;
    cluster->view = survey(target);
    cluster->group = find_group(view, cluster->group_id);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        bool is_new = node->answer != NULL && target->seed_count < URL_HOSTS_MAX;
        for (size_t i = 0; is_new && i < target->seed_count; i++)
            is_new = !address_equal(&target->seeds[i], &node->answer->address);
        if (is_new) target->seeds[target->seed_count++] = node->answer->address;
    }
}

void membership_open(struct membership *cluster, const struct invocation *invocation) {
    membership_open_target(cluster, target_open(invocation));
}

void membership_open_target(struct membership *cluster, const struct target *target) {
    const struct view *view = &cluster->view;
    cluster->target = *target;
    if (cluster->target.socket != NULL)
        fail("use --setup or --url", "this command needs every node, but a socket reaches one");
    setup_check_writable(cluster->target.setup);
    look(cluster);
    if (find_contact(&cluster->group) == NULL) survey_fail(view);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (node->failure == FAILURE_NOT_ASKED && view->shards[node->shard].reporter != NULL)
            fail(failure_advice(node->failure), "this connection does not reach %s", node->name);
        if (node->is_memory_only)
            fail("for a cluster, run SAVE and restart it with raft-log yes",
                 "%s keeps its data only in memory, and cannot have other members", node->name);
    }
}

void membership_choose(struct membership *cluster, size_t shard) {
    cluster->group = members_of_shard(&cluster->view, shard);
    if (find_contact(&cluster->group) == NULL) survey_fail(&cluster->view);
    cluster->group_id = formatted("%.*s", SPAN(answer_group(cluster->group.shards->reporter)));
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

static bool needs(const struct node *node, const char *name) {
    return node->is_voter && (!node->is_witness || strcmp(name, "cluster") == 0);
}

/* After a change of the leader, a node is not ready for a moment. Release 0.24 could store the list
 * only by erasing the edits of its file. */
static bool can_store(const struct node *node, const char *name) {
    return node->answer != NULL && needs(node, name) && node->state <= NODE_NOT_READY &&
           rewrite_is_supported(node) && answer_field(node->answer, "config_file").size > 0 &&
           !rewrite_is_overridden(node, name) &&
           (strcmp(name, "cluster") != 0 || !rewrite_is_overridden(node, "join"));
}

/* A view of the nodes that get the list. It is valid until the next call. */
static struct view storing_nodes(const struct view *view, const char *name) {
    static struct view part;
    struct node *nodes = memory_resize(part.nodes, view->node_count * sizeof(*nodes));
    part = *view;
    part.nodes = nodes;
    part.node_count = 0;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (can_store(node, name)) nodes[part.node_count++] = *node;
    return part;
}

const char *membership_setting(const struct membership *cluster, const struct node *node,
                               const char *name) {
    const char *value = request_setting(&cluster->target, node, name);
    return value == NULL ? "" : value;
}

static const char *keep(struct buffer *list) {
    const char *text = formatted("%s", list->data);
    buffer_clear(list);
    return text;
}

const char *membership_list(const struct view *view, const struct address *added,
                            const struct node *removed) {
    struct buffer list = {0};
    members_list(view, added, removed, &list);
    return keep(&list);
}

const char *membership_meet(const struct view *view, const struct machine *joining, size_t count) {
    struct buffer list = {0};
    members_list_meet(view, joining, count, &list);
    return keep(&list);
}

/* A node keeps the value until its restart, even if cluster mode has been turned off. */
bool membership_has_meet(const struct membership *cluster) {
    const struct node *node = find_contact(&cluster->group);
    return cluster->view.shard_count > 1 ||
           (node != NULL && request_has(&cluster->target, node, "cluster-meet") &&
            request_is_in_cluster_mode(&cluster->target, node));
}

/* An edited `cluster-meet` line may be overwritten, because the new one has all data nodes. */
static void check_meet(const struct membership *cluster, const struct node *except) {
    const struct view *view = &cluster->view;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node != except && can_store(node, "cluster-meet"))
            rewrite_check_node(&cluster->target, node, WORDS("cluster-enabled=yes"));
}

void membership_check_meet(const struct membership *cluster) {
    check_meet(cluster, NULL);
}

/* A `cluster` line that was edited by hand may be overwritten if it has the present or the new
 * members. */
void membership_check_files(const struct membership *cluster, const struct address *added,
                            const struct node *removed) {
    const struct target *target = &cluster->target;
    const struct view *view = &cluster->group;
    const char *const *present = WORDS(formatted("cluster=%s", membership_list(view, NULL, NULL)));
    const char *const *next = WORDS(formatted("cluster=%s", membership_list(view, added, removed)));
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node != removed && can_store(node, "cluster"))
            rewrite_check_node(target, node,
                               rewrite_ask(target, node, next)->edit[0] == '\0' ? next : present);
    if (membership_has_meet(cluster)) check_meet(cluster, removed);
}

void membership_check_removal(const struct membership *cluster, const struct node *node) {
    const char *fault = members_removal_fault(&cluster->group, node);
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
    int64_t id = members_find(&cluster->group, address)->id;
    for (int64_t deadline_ms = connection_now_ms() + RETRY_MS;;) {
        const struct node *contact = find_contact(&cluster->group), *node = NULL;
        for (size_t i = 0; i < cluster->group.node_count; i++) {
            const struct node *each = &cluster->group.nodes[i];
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
static const char *set_list(const struct target *target, const struct view *view, const char *name,
                            const char *list, const char **left) {
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        bool is_set = can_store(node, name);
        const char *error =
            is_set ? request_try(target, node, WORDS("CONFIG", "SET", name, list)).error : NULL;
        if (error != NULL && members_works(node))
            return formatted("%s has not taken the directive %s: %s", node->name, name, error);
        if (needs(node, name) && (!is_set || error != NULL))
            *left = formatted("%s %s", *left, node->name);
    }
    return NULL;
}

/* Sets the first item, `cluster` or `cluster-meet`, and stores all of them. Returns the list. */
static const char *store_list(struct membership *cluster, const char *const *items,
                              const struct machine *joining, size_t count) {
    const char *name = items[0], *list, *left, *error;
    bool is_meet = strcmp(name, "cluster") != 0;
    const struct view *view = is_meet ? &cluster->view : &cluster->group;
    for (int64_t deadline_ms = connection_now_ms() + RETRY_MS;;
         retry(cluster, deadline_ms, error)) {
        list = is_meet ? membership_meet(view, joining, count) : membership_list(view, NULL, NULL);
        left = "";
        error = NULL;
        if (find_contact(&cluster->group) != NULL &&
            (error = set_list(&cluster->target, view, name, list, &left)) == NULL)
            break;
    }
    struct view part = storing_nodes(view, name);
    rewrite_all(&cluster->target, &part, NULL, items);
    if (left[0] != '\0')
        progress("The list is not stored on%s (down, not accessible, not upgraded, or configured "
                 "by arguments). It matters once a data directory is lost. Run hamok add for such "
                 "a member when it is ready, or give it the directive: %s %s",
                 left, name, list);
    return list;
}

/* A node does not start with `cluster-meet` unless its file has `cluster-enabled` too. */
void membership_store_meet(struct membership *cluster, const struct machine *joining,
                           size_t count) {
    const char *list =
        store_list(cluster, WORDS("cluster-meet", "cluster-enabled"), joining, count);
    if (cluster->target.setup == NULL) return;
    setup_set(cluster->target.setup, "cluster-enabled", "yes", false);
    setup_set(cluster->target.setup, "cluster-meet", list, true);
}

void membership_store(struct membership *cluster) {
    const struct view *view = &cluster->group;
    if (membership_has_meet(cluster)) membership_store_meet(cluster, NULL, 0);
    const char *list = store_list(cluster, WORDS("cluster"), NULL, 0);
    for (size_t i = 0; i < view->node_count && cluster->target.setup != NULL; i++)
        if (view->nodes[i].is_voter)
            setup_set_line(cluster->target.setup, view->nodes[i].address.host, "cluster", list);
    if (cluster->target.setup != NULL &&
        setup_set_agent_nodes(cluster->target.setup, membership_meet(view, NULL, 0)))
        progress("Updated %s/agent.conf. Copy it to the machines with an agent, which need it only "
                 "for their next start.",
                 cluster->target.setup);
    int voters = members_count_voters(view, NULL);
    progress("The voters are: %s", list);
    if (voters % 2 == 1) return;
    const char *shard_of = cluster->view.shard_count > 1 ? "--shard-of" : NULL;
    progress("Warning: %d voters are no safer than %d. Next, add a data node or a --witness: %s",
             voters, voters - 1, HAMOK("add", "HOST", shard_of, view_data_node(view)->name));
}

static void explain_retirement(void) {
    progress("If it still runs, stop it. With the package: systemctl disable --now hamok-server");
    progress("Its disk has the data and the secrets. Empty its data directory before any reuse.");
}

void membership_retire(const struct membership *cluster, const struct address *address) {
    if (cluster->target.setup != NULL) setup_set_aside(cluster->target.setup, address->host);
    progress("%s is no longer a member. Take it out of DNS and of the clients' settings.",
             address_text(address).text);
    explain_retirement();
}

void membership_retire_shard(const struct membership *cluster, const struct address *address) {
    if (cluster->target.setup != NULL)
        setup_set_shard_aside(cluster->target.setup, &cluster->view, address);
    progress("The shard of %s has left. Take each of its nodes out of DNS and of the clients' "
             "settings.",
             address_text(address).text);
    explain_retirement();
}
