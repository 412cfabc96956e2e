/* shard_remove.c: `hamok shard remove`. The servers drain a shard and forget it. A lost one is
 * forgotten by force. With a backup, its slots stay vacant until that has been loaded. */
#include "src/admin/balance/balance.h"
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/shard/shards.h"
#include "src/admin/shard/vacancy.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { FORGET_MS = 60 * 1000 };

static struct {
    struct membership cluster;
    const char *hosts, *backup; /* as the user gave them; the backup may be NULL */
    struct machines named;
    const char *ids[URL_HOSTS_MAX + 1]; /* of their shards; ends with NULL */
    size_t count;
    bool has_yes;
} removal;

static bool is_named(const struct shard *shard) {
    for (size_t i = 0; i < removal.count; i++)
        if (text_is(text_part(shard->line, "id"), removal.ids[i])) return true;
    return false;
}

/* A node of one of these shards while the cluster lists it, or NULL. */
static const struct node *find_remainder(void) {
    const struct view *view = &removal.cluster.view;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (is_named(&view->shards[node->shard])) return node;
    return NULL;
}

/* After an interrupted run, the URL may lead only to the shard that has left. */
static void open_cluster(const struct invocation *invocation) {
    struct target target = *target_open(invocation);
    struct view view = survey_for_status(&target);
    for (size_t i = 0; i < view.answer_count && view.standing == STANDING_REMOVED; i++)
        if (!view.answers[i].is_seed && view.answers[i].failure == FAILURE_NONE &&
            target.seed_count < URL_HOSTS_MAX)
            target.seeds[target.seed_count++] = view.answers[i].address;
    view_clear(&view);
    membership_open_target(&removal.cluster, &target);
}

/* The other shards do not know the witness of a shard that is down. */
static void find_shards(bool is_lost) {
    const struct view *view = &removal.cluster.view;
    bool is_known = is_lost && vacancy_ranges(view).size > 0;
    for (size_t i = 0; i < removal.named.count; i++) {
        const struct address *address = &removal.named.at[i].address;
        const struct node *node = members_find(view, address);
        is_known |= node != NULL || shards_have_traces(&removal.cluster, address);
        if (node != NULL && !is_named(&view->shards[node->shard]))
            removal.ids[removal.count++] =
                formatted("%.*s", SPAN(text_part(view->shards[node->shard].line, "id")));
    }
    if (!is_known)
        fail(formatted("name one of its data nodes, as shown by: %s", HAMOK("status")),
             "%s belongs to no shard", removal.hosts);
    if (removal.count == view->shard_count)
        fail("keep one shard. To make that a plain group, run hamok set cluster-enabled no",
             "no shard would remain");
    if (removal.count == 0 && !is_lost && vacancy_ranges(view).size > 0)
        fail("repeat the command with --lost", "the slots of a lost shard are still vacant");
}

/* Each of the others takes slots, or must confirm that it has none of the lost ones. */
static void check_others(void) {
    const struct view *view = &removal.cluster.view;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (!view->shards[node->shard].serves && !is_named(&view->shards[node->shard]))
            fail("start it. If it is lost, remove all lost shards at once, with --lost and a list "
                 "of hosts",
                 "the shard of %s is down", node->name);
}

/* --- A shard that serves ---------------------------------------------------------------------- */

static void drain(bool evicts) {
    const struct membership *cluster = &removal.cluster;
    const struct view *view = &cluster->view;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (is_named(&view->shards[node->shard]) && !view->shards[node->shard].serves)
            fail(formatted("start it. If all its data is gone, see: %s", HAMOK("help", "shard")),
                 "the shard of %s is down, so its keys cannot move", node->name);
    struct balance_goal goal = {.drained = removal.ids, .evicts = evicts};
    balance_check(&cluster->target, view, &goal);
    confirm(removal.has_yes,
            formatted("Move all keys from the shard of %s to the others, and remove it?%s Clients "
                      "that know only its nodes will fail.",
                      removal.hosts, evicts ? " Keys that do not fit are evicted." : ""));
    (void)balance_run(&cluster->target, view, &goal);
}

/* --- A lost shard ----------------------------------------------------------------------------- */

/* A witness, or a node that cannot serve, may not be in the view. It names its group's members. */
static bool is_of_lost_group(const struct answer *answer) {
    const struct view *view = &removal.cluster.view;
    struct bytes info = buffer_bytes(&answer->info), line;
    for (struct address address; text_next_numbered(&info, "raft_node", &line);) {
        const struct node *node =
            answer_line_address(line, &address) ? members_find(view, &address) : NULL;
        if (node != NULL && is_named(&view->shards[node->shard])) return true;
    }
    return false;
}

/* A node that runs may have the data, even if it refuses our login. */
static void check_lost(void) {
    const struct view *view = &removal.cluster.view;
    const char *advice = formatted("if it has its data, start the shard's other nodes, or run: %s. "
                                   "Otherwise stop it, and repeat the command",
                                   HAMOK("recover"));
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (!is_named(&view->shards[node->shard])) continue;
        if (view->shards[node->shard].serves)
            fail("omit --lost, which keeps its keys", "the shard of %s still serves", node->name);
        if (node->answer != NULL || node->failure >= FAILURE_TLS)
            fail(advice, "%s still runs", node->name);
    }
    for (size_t i = 0; i < view->answer_count; i++)
        if (is_of_lost_group(&view->answers[i]))
            fail(advice, "%s still runs", address_text(&view->answers[i].address).text);
}

static const char *lost_ranges(void) {
    const struct view *view = &removal.cluster.view;
    const char *ranges = formatted("%.*s", SPAN(vacancy_ranges(view)));
    for (size_t i = 0; i < view->shard_count; i++) {
        struct bytes more = text_part(view->shards[i].line, "slot_ranges");
        if (is_named(&view->shards[i]) && more.size > 0)
            ranges = formatted("%s%s%.*s", ranges, ranges[0] == '\0' ? "" : " ", SPAN(more));
    }
    return ranges;
}

/* Returns an error, or NULL. After an interrupted run, another shard may be the heir already. */
static const char *forget(void) {
    const struct view *heir = &removal.cluster.group;
    const char *error = NULL;
    for (size_t i = 0; i < removal.count && heir->shards->serves; i++)
        error = request_try(&removal.cluster.target, view_data_node(heir),
                            WORDS("CLUSTER", "FORGET", removal.ids[i], "FORCE",
                                  removal.backup != NULL ? "VACANT" : NULL))
                        .error
                    ?: error;
    if (error != NULL && failure_of_error_reply(bytes_of_text(error)) == FAILURE_PERMISSION)
        fail(failure_advice(FAILURE_PERMISSION), "%s", error);
    return error;
}

static void await_removal(bool is_lost) {
    for (int64_t deadline_ms = connection_now_ms() + FORGET_MS; find_remainder() != NULL;) {
        const char *error = is_lost ? forget() : NULL;
        if (!membership_refresh(&removal.cluster, deadline_ms))
            fail(request_advice(), "the cluster still lists the shard of %s: %s",
                 find_remainder()->name, error ?: "not all shards have confirmed its removal");
    }
}

static void give_up(void) {
    struct membership *cluster = &removal.cluster;
    const char *ranges = lost_ranges(), *backup = removal.backup;
    if (removal.count == 0 && ranges[0] == '\0') {
        progress("No slot is vacant any more, so no keys are loaded.");
        return;
    }
    check_lost();
    vacancy_prepare(cluster, backup, ranges);
    confirm(removal.has_yes,
            formatted("Give up the shard of %s? %s This cannot be undone. If one of its data "
                      "directories has survived, hamok recover loses less.",
                      removal.hosts,
                      ranges[0] == '\0' ? "It has no slots."
                      : backup != NULL  ? "Its writes since the backup are lost."
                                        : "Without --from, all its keys are lost."));
    (void)membership_refresh(cluster, INT64_MAX);
    check_lost();
    await_removal(true);
    vacancy_end(cluster);
}

static int run(const struct invocation *invocation) {
    struct membership *cluster = &removal.cluster;
    removal.backup = invocation_option(invocation, "--from");
    bool is_lost = invocation_option(invocation, "--lost") != NULL;
    bool evicts = invocation_option(invocation, "--evict") != NULL;
    if (is_lost ? evicts : removal.backup != NULL)
        misuse("run: hamok help shard remove", "--from needs --lost, and --evict excludes it");
    removal.has_yes = invocation_option(invocation, "--yes") != NULL;
    open_cluster(invocation);
    shards_await_elections(cluster);
    shards_read_machines(cluster, removal.hosts = invocation->arguments[0], false, &removal.named);
    find_shards(is_lost);
    const struct node *outdated = shards_find_outdated(&cluster->view);
    if (outdated != NULL)
        fail("finish the upgrade first", "%s does not run 0.25 yet", outdated->name);
    check_others();
    membership_check_meet(cluster);
    if (is_lost) give_up();
    if (!is_lost && removal.count > 0) drain(evicts);
    await_removal(false);
    membership_store_meet(cluster, NULL, 0);
    for (size_t i = 0; i < removal.named.count; i++)
        membership_retire_shard(cluster, &removal.named.at[i].address);
    if (cluster->view.shard_count == 1)
        progress("One shard is left. If it has no cluster clients, make it a plain group with: %s",
                 HAMOK("set", "cluster-enabled", "no"));
    return 0;
}

static const struct option_row options[] = {
    {"--evict", NULL, "let the other shards evict keys to make room"},
    {"--lost", NULL, "all its nodes are permanently down: give up its keys"},
    {"--from", "BACKUP", "with --lost, bring its keys back from this backup"},
    {0},
};

const struct command shard_remove_command = {
    .name = "shard remove",
    .arguments = "HOST",
    .summary = "remove a shard, or give up a lost one",
    .details =
        "Moves the slots of that host's shard to the other shards, and removes it. Its folders in\n"
        "the set-up directory move to removed_machines. Separate the hosts of several shards with\n"
        "commas. With --lost, the shard with the most free memory takes the slots, and clients "
        "get\n"
        "errors for them until the backup is loaded. If it is interrupted, repeat the command.\n",
    .options = options,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
