/* recover.c: `hamok recover`. The survivor's `cluster` directive names the lost members until the
 * last step, so it shows a repeated run what is left to do. */
#include <unistd.h>

#include "base/config/config_edit.h"
#include "base/config/time_text.h"
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/core/survivors.h"
#include "src/admin/core/verdict.h"
#include "src/admin/files.h"
#include "src/admin/membership.h"
#include "src/admin/rewrite.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

/* The package's service restarts 5 s after a crash. */
enum { RESTART_MS = 7000, SLOTS_MS = 15 * 1000, WAIT_MS = 3600 * 1000, POLL_US = 400 * 1000 };

static struct membership cluster;
static const char *from; /* the value of --from, or NULL */

static bool look_again(int64_t deadline_ms) {
    usleep(POLL_US);
    return membership_refresh(&cluster, deadline_ms);
}

/* --- Before the recovery ---------------------------------------------------------------------- */

static const struct node *find_from(const struct view *group) {
    struct address address;
    const char *fault = members_resolve(group, from, &address);
    if (fault != NULL) misuse("write it like a.example or a.example:6379", "'%s' %s", from, fault);
    return members_find(group, &address);
}

static bool is_wanted(const struct view *group) {
    return !group->shards->serves && group->shards->reporter != NULL &&
           (from == NULL || find_from(group) != NULL);
}

/* A witness does not say which shard it belongs to, so only its own survey shows its group. */
static bool find_lost_group(struct view *group) {
    static struct view of_witness;
    const struct view *view = &cluster.view;
    bool has_silent_shard = false;
    for (size_t i = 0; i < view->shard_count; i++) {
        *group = members_of_shard(view, i);
        if (is_wanted(group)) return true;
        has_silent_shard |= view->shards[i].reporter == NULL;
    }
    for (size_t i = 0; i < view->answer_count && has_silent_shard; i++) {
        const struct answer *answer = &view->answers[i];
        if (!answer_has(answer, "raft_node_role", "witness") ||
            answer_has(answer, "raft_participates", "1"))
            continue;
        struct target target = cluster.target;
        target.seeds[0] = answer->address;
        target.seed_count = 1;
        view_clear(&of_witness);
        of_witness = survey_for_status(&target);
        *group = members_of_shard(&of_witness, of_witness.home_shard);
        if (is_wanted(group)) return true;
    }
    return false;
}

static _Noreturn void refuse(void) {
    const struct view *view = &cluster.view;
    for (const struct shard *shard = view->shards; shard < view->shards + view->shard_count;
         shard++) {
        const struct node *node = &view->nodes[shard->first];
        if (shard->serves) continue;
        if (shard->reporter != NULL)
            fail("name one that hamok status shows", "%s is no member of a stopped group", from);
        fail(node->failure >= FAILURE_TLS ? failure_advice(node->failure)
             : view->shard_count == 1
                 ? "start the survivors, and repeat the command. If none is left, restore a backup"
                 : formatted("start the survivors, and repeat the command. If none is left: %s",
                             HAMOK("shard", "remove", node->name, "--lost")),
             "no survivor answers. %s: %s", node->name, node->error);
    }
    fail(formatted("to replace a lost member, run: %s", HAMOK("add", "NEW", "--replace", "OLD")),
         "a majority works, so there is nothing to recover");
}

static struct view await_restarts(void) {
    struct view group;
    int64_t deadline_ms = 0;
    do {
        if (!find_lost_group(&group)) refuse();
        if (survivors_have_majority(&group))
            fail(formatted("wait, or see why they have no leader: %s", HAMOK("status")),
                 "a majority of the members is running, so no write has to be lost");
        if (deadline_ms != 0) continue;
        progress("There is no majority. Waiting %d s for nodes that restart", RESTART_MS / 1000);
        deadline_ms = connection_now_ms() + RESTART_MS;
    } while (look_again(deadline_ms));
    return group;
}

static void show_members(const struct view *group) {
    for (const struct node *node = group->nodes; node < group->nodes + group->node_count; node++) {
        const char *state = node->answer == NULL ? node->error : verdict_state_name(node);
        if (survivors_has_log(node))
            state = formatted("%s, whose Raft log ends at index %.*s of term %.*s",
                              !survivors_may_work(group, node) ? state
                              : node->is_witness               ? "a witness"
                                                               : "a data node",
                              SPAN(answer_field(node->answer, "raft_current_index")),
                              SPAN(answer_field(node->answer, "raft_last_entry_term")));
        progress("  %s: %s", node->name, state);
    }
}

static const struct node *choose(const struct view *group) {
    const struct node *best = survivors_choose(group);
    const struct node *chosen = from != NULL ? find_from(group) : best;
    for (const struct node *node = group->nodes; node < group->nodes + group->node_count; node++)
        if (from == NULL && !survivors_has_log(node) && survivors_may_work(group, node))
            fail("wait until it has started, upgrade it or correct the login. Or choose another "
                 "survivor with --from",
                 "%s may have the newest writes, but does not show its Raft log", node->name);
    if (chosen == NULL || !survivors_has_log(chosen))
        fail("start an intact survivor, or choose the least damaged one with --from",
             "%s has an intact Raft log to show", from == NULL ? "no member" : "no such member");
    if (cluster.view.shard_count > 1 && answer_number(chosen->answer, "cluster_shards") == 1)
        fail("choose another survivor with --from, or use hamok shard remove --lost",
             "%s knows no other shard, and would serve all slots", chosen->name);
    if (best != NULL && survivors_compare(best, chosen) > 0)
        progress("%s has newer writes than %s, which will be lost.", best->name, chosen->name);
    return chosen;
}

static void ask(const struct node *node, bool has_yes) {
    int64_t time_ms = answer_number(node->answer, "raft_last_entry_unix_ms");
    progress("Acknowledged writes after the last entry of %s%s will be lost. Counters, stream IDs "
             "and fencing tokens can then repeat their values.",
             node->name, time_ms > 0 ? formatted(", at %s,", time_text_of(time_ms).text) : "");
    progress("Nothing is lost if a majority starts again with its data, even on other machines.");
    progress("Power off the members that do not answer. If they are only partitioned, "
             "they can acknowledge further writes, which will be lost too.");
    if (node->is_witness)
        progress("The witness becomes a data node, and needs the memory of one. It has %lld MB.",
                 (long long)node->memory_limit_bytes >> 20);
    confirm(has_yes, formatted("Give up the other members, and recover from %s?", node->name));
}

static void print_step(const struct node *node, const char *id) {
    const char *directory = shell_word(membership_setting(&cluster, node, "dir"));
    long long index = answer_number(node->answer, "raft_current_index");
    if (answer_has(node->answer, "config_file", PACKAGE_CONFIG) &&
        answer_has(node->answer, "process_supervised", "systemd")) {
        progress("Run this in another terminal:");
        progress("  ssh root@%s hamok recover here %s %s %lld", view_address(node)->host,
                 shell_word(directory), id, index);
        return;
    }
    progress("Stop the node %s, run this on its machine, and start it again%s:", node->name,
             node->is_witness ? " with raft-role data and without a line for the user admin" : "");
    progress("  hamok-server --dir %s --recover --supersede %s --confirm %lld", directory, id,
             index);
}

static void await_successor(const char *name, const char *id) {
    progress("Waiting for %s to be recovered", name);
    for (int64_t deadline_ms = connection_now_ms() + WAIT_MS; look_again(deadline_ms);) {
        const struct view *view = &cluster.view;
        for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
            if (node->serves && survivors_supersedes(node->answer, bytes_of_text(id))) return;
        for (size_t i = 0; i < view->answer_count; i++) {
            struct bytes group = answer_group(&view->answers[i]);
            if (text_skip(&group, id) && answer_has(&view->answers[i], "raft_serves", "1"))
                fail("do not run the printed command", "the majority is back, and serves");
        }
    }
    fail("run the printed command, and repeat this one", "%s was not recovered", name);
}

static void recover(bool has_yes) {
    struct view group = await_restarts();
    show_members(&group);
    const struct node *node = choose(&group);
    ask(node, has_yes);
    const char *id = shell_word(
        formatted("%.*s", SPAN(bytes_slice(answer_group(node->answer), 0, SUPERSEDED_DIGITS))));
    print_step(node, id);
    await_successor(formatted("%s", node->name), id);
}

/* --- After it --------------------------------------------------------------------------------- */

/* The addresses of the servers that run without data, each between spaces. */
static const char *list_empty(void) {
    const char *list = " ";
    for (size_t i = 0; i < cluster.view.answer_count; i++) {
        const struct address *address = &cluster.view.answers[i].address;
        if (survivors_runs_empty(&cluster.view, address))
            list = formatted("%s%s ", list, address_text(address).text);
    }
    return list;
}

/* Returns whether the node's list has any machine that is no member. */
static bool retire_lost(const struct node *survivor, const char *empty) {
    const char *setup = cluster.target.setup, *lost = "";
    struct bytes list = bytes_of_text(membership_setting(&cluster, survivor, "cluster"));
    bool has_any = false;
    struct address address;
    for (struct config_address item; list.size > 0 && config_next_address(&list, &item);) {
        if (!address_make(&address, item.host, item.port) ||
            members_find(&cluster.view, &address) != NULL)
            continue;
        has_any = true;
        const char *name = formatted("%s", address_text(&address).text);
        if (strstr(empty, formatted(" %s ", name)) != NULL) {
            progress("%s runs without data, and joins by itself. Wait for it with: %s", name,
                     HAMOK("add", name, cluster.view.shard_count > 1 ? "--shard-of" : NULL,
                           survivor->name));
            continue;
        }
        if (setup != NULL) setup_set_aside(setup, address.host);
        lost = formatted("%s %s", lost, name);
    }
    if (lost[0] != '\0')
        progress("Take these out of DNS and of the clients' settings, and keep them stopped until "
                 "their data directories are empty:%s",
                 lost);
    return has_any;
}

static void await_slots(void) {
    int64_t deadline_ms = connection_now_ms() + SLOTS_MS;
    while (cluster.group.shards->slots == 0 && look_again(deadline_ms))
        continue;
    if (cluster.group.shards->slots == 0)
        progress("The shard gets its slots back once all other shards work. See: %s",
                 HAMOK("status"));
}

/* hamok-init gives a witness neither the users nor these settings. */
static void convert_folder(const char *setup, const struct node *node) {
    struct bytes common = file_read(formatted("%s/common.conf", setup));
    for (const char *const *name = WORDS("maxmemory", "raft-history"); *name != NULL; name++) {
        struct buffer text = {0};
        if (!config_lookup(common, *name, &text)) continue;
        const char *value = formatted("%.*s", SPAN(text));
        buffer_clear(&text);
        request(&cluster.target, node, WORDS("CONFIG", "SET", *name, value));
        rewrite_node(&cluster.target, node, WORDS(*name));
        setup_set_line(setup, node->address.host, *name, value);
    }
    setup_drop_users(setup, node->address.host);
    setup_set_line(setup, node->address.host, "raft-role", "data");
}

/* False if the group has grown since, and nothing was left to do. */
static bool finish(const struct node *node, const char *empty) {
    const char *setup = cluster.target.setup, *name = formatted("%s", node->name);
    if (setup != NULL && setup_is_witness(setup, node->address.host)) convert_folder(setup, node);
    if (!retire_lost(node, empty) && cluster.view.shards[node->shard].count > 1) return false;
    membership_choose(&cluster, node->shard);
    await_slots();
    membership_store(&cluster);
    progress("Recovered: %s serves. Raise your counters and fencing tokens before clients return.",
             name);
    if (cluster.group.node_count < 3)
        progress("It survives no failure yet. For each new or emptied machine, run: %s",
                 HAMOK("add", "HOST", cluster.view.shard_count > 1 ? "--shard-of" : NULL, name));
    return true;
}

/* A server that joins during a survey may seem neither empty nor a member, so two are combined.
 * A survey invalidates pointers into the view, but keeps the order of the nodes as a rule. */
static bool finish_all(void) {
    const char *earlier = list_empty();
    membership_refresh(&cluster, INT64_MAX);
    const char *empty = formatted("%s%s", earlier, list_empty());
    bool has_any = false;
    for (size_t i = 0; i < cluster.view.node_count; i++) {
        const struct node *node = &cluster.view.nodes[i];
        if (node->serves && answer_has(node->answer, "raft_recovered", "1"))
            has_any |= finish(node, empty);
    }
    return has_any;
}

static int run(const struct invocation *invocation) {
    struct view group;
    from = invocation_option(invocation, "--from");
    cluster.target = *target_open(invocation);
    if (cluster.target.socket != NULL)
        fail("use --setup or --url", "this command needs every node, but a socket reaches one");
    /* A recovered witness has the cluster's password, while its folder has its own. */
    if (cluster.target.spare_password == NULL && cluster.target.setup != NULL)
        cluster.target.spare_password = cluster.target.password;
    setup_check_writable(cluster.target.setup);
    membership_refresh(&cluster, INT64_MAX);
    if (!find_lost_group(&group) && finish_all()) return 0;
    recover(invocation_option(invocation, "--yes") != NULL);
    finish_all();
    return 0;
}

static const struct option_row options[] = {
    {"--from", "HOST", "the survivor; default: the one with the newest writes"},
    {0},
};

const struct command recover_command = {
    .name = "recover",
    .summary = "make a new cluster of one survivor, after a majority is permanently lost",
    .details =
        "Compares the running survivors, says which writes may be lost, and prints one command "
        "for\n"
        "the chosen machine. It then waits for that node, and retires the other machines. With\n"
        "several shards, it recovers one at a time. If it is interrupted, repeat it.\n",
    .options = options,
    .run = run,
};
