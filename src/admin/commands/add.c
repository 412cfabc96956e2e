/* add.c: `hamok add`. A new node asks to join by itself. RAFT ADD only waits for it, finds the
 * cause if it does not come, and opens the peer port of a single node. */
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/core/text.h"
#include "src/admin/core/verdict.h"
#include "src/admin/machine.h"
#include "src/admin/node_settings.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { DEFAULT_TIMEOUT_SECONDS = 600, REFUSALS_MAX = 5 };

static struct addition {
    struct membership cluster;
    const char *name, *old_name; /* as the user gave them; old_name may be NULL */
    struct address address, old;
    bool replaces_itself, replaces_other;
    bool is_new; /* it had none of the cluster's data at the start */
    int64_t timeout_seconds;
    int64_t earlier_ids; /* a bit for each member that had another address at the start */
    int refusals;        /* in a row */
} add;

/* The member or the folder at this address decides, so a forgotten flag changes no role. */
static bool choose_witness(const struct node *node, bool has_flag) {
    const char *setup = add.cluster.target.setup;
    bool has_folder = setup != NULL && setup_read_copy(setup, add.address.host).size > 0;
    if (node == NULL && !has_folder) return has_flag;
    bool is_witness = node != NULL ? node->is_witness : setup_is_witness(setup, add.address.host);
    if (has_flag && !is_witness)
        fail(formatted("omit --witness, or first run: %s", HAMOK("remove", add.name)),
             "%s is set up as a data node", add.name);
    return is_witness;
}

static void check_old(const struct node *node, bool is_witness, bool has_yes) {
    const struct view *view = &add.cluster.group;
    const struct node *old = members_find(view, &add.old);
    if (old == NULL && (node == NULL || !node->is_voter))
        fail("give --replace a name that hamok status shows", "%s is not a member", add.old_name);
    if (old == NULL || !add.replaces_other) return;
    if (is_witness && !members_has_other_data(view, old))
        fail("omit --witness", "a witness cannot replace the last data node");
    if (node != NULL && node->is_voter)
        confirm(has_yes, formatted("%s is a voter already. Remove %s?", node->name, old->name));
}

/* Each name that belongs to a member says which shard is meant. */
static size_t find_shard(const char *shard_of) {
    const struct view *view = &add.cluster.view;
    const char *names[] = {shard_of, add.old_name, add.name};
    const struct node *first = NULL;
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        if (names[i] == NULL) continue;
        struct address address = membership_resolve(&add.cluster, names[i]);
        const struct node *node = members_find(view, &address);
        if (node != NULL && first != NULL && node->shard != first->shard)
            fail("name members of one shard. To change its shard, a machine must first be removed",
                 "%s and %s are members of different shards", node->name, first->name);
        if (first == NULL) first = node;
    }
    if (first != NULL) return first->shard;
    if (members_are_incomplete(view)) survey_fail(view);
    if (shard_of != NULL)
        fail("give --shard-of a name that hamok status shows", "%s is not a member", shard_of);
    if (view->shard_count == 1) return 0;
    if (add.old_name != NULL)
        fail("give --replace a name that hamok status shows", "%s is not a member", add.old_name);
    misuse(formatted("name any member of its shard, as in: %s. For a new shard, see: hamok help "
                     "shard add",
                     HAMOK("add", add.name, "--shard-of", view->nodes[0].name)),
           "the cluster has %zu shards, so %s needs --shard-of or --replace", view->shard_count,
           add.name);
}

static void prepare(const struct invocation *invocation) {
    const struct view *view = &add.cluster.group;
    const struct node *node = members_find(view, &add.address);
    enum add_step step = members_add_step(view, &add.address, add.replaces_itself);
    if (step == ADD_AWAIT_VOTER && node->is_voter && members_is_lost(node))
        fail(formatted("start it, or if its data is lost, run: %s",
                       HAMOK("add", node->name, "--replace", node->name)),
             "%s is a member already, but does not work", node->name);
    membership_check_files(&add.cluster, &add.address,
                           add.replaces_other ? members_find(view, &add.old) : NULL);
    bool is_witness = choose_witness(node, invocation_option(invocation, "--witness") != NULL);
    if (add.old_name != NULL)
        check_old(node, is_witness, invocation_option(invocation, "--yes") != NULL);
    for (size_t i = 0; i < view->node_count && node == NULL; i++)
        add.earlier_ids |= 1LL << (view->nodes[i].id & 31);
    add.is_new = step == ADD_JOIN || step == ADD_REPLACE || (node != NULL && !node->is_voter);
    if (step == ADD_FINISH) progress("%s is a working member already", node->name);
    if (step == ADD_JOIN || (step == ADD_REPLACE && node->state != NODE_JOINING))
        machine_prepare(&add.cluster, &(struct machine){add.address, is_witness});
}

/* Returns what it waits for. The short timeout ends a REPLACE soon after this program. */
static const char *announce(const struct node *replaced) {
    const struct address_text address = address_text(&add.address);
    const char *id = replaced == NULL ? NULL : formatted("%lld", (long long)replaced->id);
    struct outcome outcome = request_try(
        &add.cluster.target, view_data_node(&add.cluster.group),
        WORDS("RAFT", "ADD", address.text, "TIMEOUT", "2000", id == NULL ? NULL : "REPLACE", id));
    const char *error = outcome.error, *waiting = formatted("%s to join", add.name);
    /* A success that never shows in the members belongs to a member with another name. */
    if (error == NULL) error = "it is a member under another name, which hamok status shows";
    const char *end = strstr(error, ", after "), *cause = strchr(error, '(');
    bool is_refused = outcome.reply != NULL && end == NULL && strstr(error, "CLUSTERDOWN") == NULL;
    add.refusals = is_refused ? add.refusals + 1 : 0;
    if (add.refusals == REFUSALS_MAX)
        fail(strstr(error, "NOPERM") != NULL ? failure_advice(FAILURE_PERMISSION)
                                             : "remove that cause, and repeat the command",
             "cannot add %s: %s", add.name, error);
    if (end == NULL || cause == NULL || cause > end) return waiting;
    return formatted("%s %.*s", waiting, (int)(end - cause), cause);
}

static const char *describe_wait(const struct node *node) {
    struct bytes line = answer_field(add.cluster.group.shards[0].reporter,
                                     formatted("raft_catch_up%lld", (long long)node->id));
    int64_t total = text_number(text_part(line, "total_bytes"));
    if (total > 0)
        return formatted("%s to catch up (%.*s: %.0f%%)", add.name, SPAN(text_part(line, "phase")),
                         100.0 * (double)text_number(text_part(line, "done_bytes")) /
                             (double)total);
    if (members_works(node) && node->answer == NULL)
        return formatted("an answer of %s, which votes%s%s", add.name,
                         node->error[0] == '\0' ? "" : ": ", node->error);
    if (node->state == NODE_LEARNING) return formatted("%s to catch up", add.name);
    return formatted("%s to vote (%s%s%.*s)", add.name, verdict_state_name(node),
                     node->trouble.size > 0 ? ": " : "", SPAN(node->trouble));
}

/* Returns what it waits for, or NULL once the node votes and has its settings. */
static const char *advance(void) {
    const struct node *node = members_find(&add.cluster.group, &add.address);
    switch (members_add_step(&add.cluster.group, &add.address, add.replaces_itself)) {
    case ADD_AWAIT_LEADER:
        return "the cluster to serve again";
    case ADD_JOIN:
    case ADD_REPLACE:
        return announce(node);
    case ADD_AWAIT_VOTER:
        return describe_wait(node);
    case ADD_FINISH:
        break;
    }
    return node_settings_copy(&add.cluster, node, add.is_new) ? NULL
                                                              : "the settings of the data nodes";
}

static void await_voter(void) {
    const char *waiting, *shown = "";
    for (int64_t changed_ms = connection_now_ms(); (waiting = advance()) != NULL;) {
        if (strcmp(waiting, shown) != 0) {
            progress("Waiting for %s", waiting);
            shown = waiting;
            if (strstr(waiting, "%)") != NULL) changed_ms = connection_now_ms();
        }
        if (!membership_refresh(&add.cluster, changed_ms + add.timeout_seconds * 1000))
            fail(formatted("start the node, or check its server log and the firewall, and repeat "
                           "the command%s%s",
                           add.replaces_itself ? "" : ". To give up, run: ",
                           add.replaces_itself ? "" : HAMOK("remove", add.name)),
                 "timed out waiting for %s", waiting);
    }
}

static int run(const struct invocation *invocation) {
    struct membership *cluster = &add.cluster;
    const char *timeout = invocation_option(invocation, "--timeout");
    add.timeout_seconds =
        timeout == NULL ? DEFAULT_TIMEOUT_SECONDS : text_number(bytes_of_text(timeout));
    if (add.timeout_seconds < 0 || add.timeout_seconds > INT32_MAX)
        misuse("write it like: --timeout 60", "--timeout needs a number");
    membership_open(cluster, invocation);
    add.name = invocation->arguments[0];
    add.address = membership_resolve(cluster, add.name);
    add.old_name = invocation_option(invocation, "--replace");
    if (add.old_name != NULL) add.old = membership_resolve(cluster, add.old_name);
    add.replaces_itself = address_equal(&add.old, &add.address);
    add.replaces_other = add.old_name != NULL && !add.replaces_itself;
    membership_choose(cluster, find_shard(invocation_option(invocation, "--shard-of")));
    prepare(invocation);
    await_voter();
    /* RAFT ADD gives the host name to a member that was listed under its IP address. */
    if ((add.earlier_ids >> (members_find(&cluster->group, &add.address)->id & 31) & 1) != 0) {
        membership_store(cluster);
        fail("to add a machine, give its name", "%s was a member already, and now has this name",
             add.name);
    }
    progress("%s is a voter", add.name);
    const struct node *old = add.replaces_other ? members_find(&cluster->group, &add.old) : NULL;
    if (old != NULL) {
        membership_check_removal(cluster, old);
        membership_remove(cluster, &add.old);
    }
    membership_store(cluster);
    if (add.replaces_other) membership_retire(cluster, &add.old);
    if (!add.replaces_itself)
        progress("Add %s to the clients' Sentinels, if any. A data node also belongs in their DNS "
                 "name.",
                 add.name);
    return 0;
}

static const struct option_row options[] = {
    {"--witness", NULL, "the machine votes and stores the data, but serves no clients"},
    {"--shard-of", "MEMBER", "with several shards, join the one that has this member"},
    {"--replace", "OLD", "then remove this member, which may be down, or be HOST itself"},
    {"--timeout", "SECONDS", "give up after this long without progress (default: 600)"},
    {0},
};

const struct command add_command = {
    .name = "add",
    .arguments = "HOST",
    .summary = "add a machine, or replace one",
    .details =
        "Writes the machine's folder in the set-up directory, or else a configuration file here,\n"
        "with the settings of the data nodes, and prints how to start it. Once it votes, all "
        "nodes\n"
        "store the new list of members. If it is interrupted, repeat the command.\n",
    .options = options,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
