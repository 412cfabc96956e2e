/* shard_add.c: `hamok shard add`. The machines that it prepares join by themselves, through
 * `cluster-meet`, so every check comes before their files. A group that runs already gets MEET. */
#include <unistd.h>

#include "src/admin/balance/balance.h"
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/machine.h"
#include "src/admin/node_settings.h"
#include "src/admin/rewrite.h"
#include "src/admin/shard/applications.h"
#include "src/admin/shard/shards.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { START_MS = 600 * 1000, COPY_MS = 30 * 1000, POLL_US = 200 * 1000, REFUSALS_MAX = 5 };

static struct {
    struct membership cluster;
    struct machines machines;
    struct view group; /* what answers at their addresses */
    int refusals;      /* of MEET, in a row */
} add;

/* Their shard, once it has all of them, or NULL. */
static const struct shard *find_shard(void) {
    const struct view *view = &add.cluster.view;
    const struct node *first = members_find(view, &add.machines.at[0].address);
    if (first == NULL || view->shard_count == 1) return NULL;
    const struct shard *shard = &view->shards[first->shard];
    for (size_t i = 1; i < add.machines.count && shard->reporter != NULL; i++) {
        const struct node *node = members_find(view, &add.machines.at[i].address);
        if (node == NULL || node->shard != first->shard) return NULL;
    }
    return shard;
}

/* --- A group that runs already ---------------------------------------------------------------- */

/* Returns its data node if it serves, and lets us in. */
static const struct node *survey_group(void) {
    struct target target = add.cluster.target;
    target.is_chosen = true;
    target.seed_count = add.machines.count;
    for (size_t i = 0; i < add.machines.count; i++)
        target.seeds[i] = add.machines.at[i].address;
    view_clear(&add.group);
    add.group = survey_for_status(&target);
    const struct node *node = view_data_node(&add.group);
    return node != NULL && node->serves ? node : NULL;
}

static bool is_open(const struct node *node) {
    struct remote remote = {target_endpoint(&add.cluster.target, &node->answer->address)};
    remote.endpoint.user = remote.endpoint.password = remote.endpoint.spare_password = NULL;
    bool answers = remote_try(&remote, WORDS("PING")) != NULL;
    remote_clear(&remote);
    return answers;
}

/* What MEET would refuse only after the cluster has been changed, or would not notice. */
static const char *find_fault(const struct node *node, const struct node *contact) {
    const struct view *group = &add.group;
    if (group->shard_count > 1) return "is a shard of another cluster";
    for (size_t i = 0; i < add.machines.count; i++)
        if (members_find(group, &add.machines.at[i].address) == NULL ||
            group->node_count != add.machines.count)
            return formatted("has the members %s", membership_list(group, NULL, NULL));
    if (shards_find_outdated(group) != NULL) return "does not run 0.25 on every node";
    if (node->is_memory_only) return "keeps its data only in memory";
    if (node->keys > 0) return "has keys";
    const redisReply *reply = request(&add.cluster.target, node, WORDS("RAFT", "PRECHECK"));
    const char *obstacle = applications_obstacle(bytes_of(reply->str, reply->len));
    if (obstacle != NULL) return obstacle;
    if (strcmp(membership_setting(&add.cluster, node, "raft-secret"),
               membership_setting(&add.cluster, contact, "raft-secret")) != 0)
        return "has another raft-secret";
    return is_open(node) && !is_open(contact) ? "has no password" : NULL;
}

static _Noreturn void refuse_group(const char *name, const char *fault) {
    fail(
        "correct that, or stop its nodes and empty their data directories. Then repeat the command",
        "the group of %s cannot be a new shard: it %s", name, fault);
}

/* False if it has joined since the cluster was surveyed. */
static bool check_group(const struct node *node) {
    const struct node *contact = view_data_node(&add.cluster.group);
    if (members_find(&add.group, view_address(contact)) != NULL) return false;
    const char *fault = find_fault(node, contact);
    if (fault != NULL) refuse_group(address_text(&node->answer->address).text, fault);
    return true;
}

/* A node that an earlier run has prepared accepts no login until it has joined. */
static void check_strangers(void) {
    for (size_t i = 0; i < add.group.answer_count; i++) {
        const struct answer *answer = &add.group.answers[i];
        if (answer->is_seed && answer->failure >= FAILURE_TLS &&
            answer->failure != FAILURE_STARTING &&
            !shards_have_traces(&add.cluster, &add.machines.at[0].address))
            refuse_group(address_text(&answer->address).text,
                         formatted("runs already, but cannot be asked (%s)", answer->error));
    }
}

/* Returns what to wait for. */
static const char *meet(const struct node *node) {
    const struct target *target = &add.cluster.target;
    const struct address *known = view_address(view_data_node(&add.cluster.group));
    const char *error =
        request_try(target, node, WORDS("CONFIG", "SET", "cluster-enabled", "yes")).error
            ?: request_try(target, node,
                           WORDS("CLUSTER", "MEET", known->host, formatted("%u", known->port)))
                   .error;
    add.refusals = error == NULL ? 0 : add.refusals + 1;
    if (add.refusals == REFUSALS_MAX)
        fail("remove that cause, and repeat the command", "%s cannot join: %s", node->name, error);
    return error == NULL ? "the other shards to learn of it" : formatted("it to join: %s", error);
}

/* --- The steps -------------------------------------------------------------------------------- */

static void check_cluster(bool rebalances) {
    const struct view *view = &add.cluster.view;
    const struct node *outdated = shards_find_outdated(view);
    if (outdated != NULL)
        fail("finish the upgrade first", "%s does not run 0.25 yet", outdated->name);
    for (const struct shard *shard = view->shards; shard < view->shards + view->shard_count;
         shard++) {
        if (rebalances && !shard->serves) survey_fail(view);
        if (view->shard_count > 1 && text_is(text_part(shard->line, "catalog"), "apart"))
            fail("run CLUSTER UNIFY on the shard whose users, functions and settings are right",
                 "the shards do not share their users, so a new one would get none");
    }
    const char *replicas = membership_setting(&add.cluster, view_data_node(&add.cluster.group),
                                              "min-replicas-to-write");
    if (text_number(bytes_of_text(replicas)) >= (int64_t)add.machines.count)
        fail("name more machines, or lower that setting",
             "the new shard would refuse writes, because min-replicas-to-write is %s", replicas);
    machine_check_shard(&add.cluster, add.machines.at, add.machines.count);
    membership_check_meet(&add.cluster);
}

static void prepare(bool rebalances, bool has_yes) {
    struct membership *cluster = &add.cluster;
    check_cluster(rebalances);
    const struct node *running = survey_group();
    if (running != NULL)
        check_group(running);
    else
        check_strangers();
    if (cluster->view.shard_count == 1) applications_prepare(cluster, has_yes);
    membership_store_meet(cluster, add.machines.at, add.machines.count);
    if (running == NULL) machine_prepare_shard(cluster, add.machines.at, add.machines.count);
}

/* Returns what to wait for. */
static const char *promote_join(void) {
    if (add.cluster.group.node_count == 0 || !add.cluster.group.shards->serves)
        return "the cluster to serve";
    if (add.cluster.view.shard_count == 1) applications_check(&add.cluster);
    const struct node *running = survey_group();
    if (running != NULL && check_group(running)) return meet(running);
    for (size_t i = 0; i < add.group.answer_count; i++) {
        const struct answer *answer = &add.group.answers[i];
        if (answer->is_seed && answer->failure != FAILURE_NONE && answer->failure < FAILURE_REFUSED)
            return formatted("%s to start (%s)", address_text(&answer->address).text,
                             answer->error);
    }
    return "the new shard to join. If it does not, its server logs have the reason";
}

static void await_join(void) {
    const char *shown = "";
    for (int64_t deadline_ms = connection_now_ms() + START_MS;; usleep(POLL_US)) {
        const struct shard *shard = find_shard();
        if (shard != NULL && shard->reporter != NULL && shard->serves) return;
        const char *awaited = shard == NULL ? promote_join() : "the new shard to serve";
        if (strcmp(awaited, shown) != 0) progress("Waiting for %s", shown = awaited);
        if (!membership_refresh(&add.cluster, deadline_ms))
            fail("start the new nodes, or see their server logs, and repeat the command",
                 "gave up waiting for %s", awaited);
    }
}

/* The machines may have started with older files. */
static void copy_settings(bool is_new) {
    struct membership *cluster = &add.cluster;
    int64_t deadline_ms = connection_now_ms() + COPY_MS;
    for (size_t i = 0; i < add.machines.count;) {
        const struct node *node = members_find(&cluster->view, &add.machines.at[i].address);
        bool is_starting = node == NULL || node->failure >= FAILURE_REFUSED;
        if (!is_starting && cluster->group.shards->serves &&
            node_settings_copy(cluster, node, is_new))
            i++;
        else if (!membership_refresh(cluster, deadline_ms))
            fail(request_advice(), "cannot compare the settings of %s",
                 add.machines.at[i].address.host);
    }
}

static void choose_old_shard(void) {
    const struct view *view = &add.cluster.view;
    size_t index = 0;
    while (index + 1 < view->shard_count &&
           (&view->shards[index] == find_shard() || !view->shards[index].serves))
        index++;
    membership_choose(&add.cluster, index);
}

static int run(const struct invocation *invocation) {
    struct membership *cluster = &add.cluster;
    bool rebalances = invocation_option(invocation, "--no-rebalance") == NULL;
    membership_open(cluster, invocation);
    shards_await_elections(cluster);
    shards_read_machines(cluster, invocation->arguments[0], false, &add.machines);
    const char *witnesses = invocation_option(invocation, "--witness");
    if (witnesses != NULL) shards_read_machines(cluster, witnesses, true, &add.machines);
    choose_old_shard();
    bool is_new = find_shard() == NULL;
    if (is_new) prepare(rebalances, invocation_option(invocation, "--yes") != NULL);
    await_join();
    progress("The shard of %s has joined", add.machines.at[0].address.host);
    copy_settings(is_new);
    membership_store_meet(cluster, NULL, 0);
    const char *uneven =
        rebalances ? balance_run(&cluster->target, &cluster->view, &(struct balance_goal){}) : NULL;
    if (uneven != NULL) progress("The shards remain uneven: %s", uneven);
    progress("The cluster has %zu shards.%s", cluster->view.shard_count,
             rebalances ? "" : formatted(" To move slots, run: %s", HAMOK("rebalance")));
    return 0;
}

static const struct option_row options[] = {
    {"--witness", "HOST", "this machine votes and stores the data, but serves no clients"},
    {"--no-rebalance", NULL, "move no slots to the new shard"},
    {0},
};

const struct command shard_add_command = {
    .name = "shard add",
    .arguments = "HOST,...",
    .summary = "add a shard, and give it its share of the data",
    .details =
        "Writes the machines' folders in the set-up directory, or else their files here, prints "
        "how\n"
        "to start them, and waits until they have joined. It also takes an empty group that runs\n"
        "already. Before the second shard, it checks that the applications will keep working, and\n"
        "turns cluster mode on behind standalone ports. --yes skips none of these checks. If it "
        "is\n"
        "interrupted, repeat the command.\n",
    .options = options,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
