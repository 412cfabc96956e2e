/* applications.c: see applications.h. Each node counts only its own clients. Outside cluster mode
 * it needs cluster-precheck for that. Within it, the server always counts what can still break. */
#include "src/admin/shard/applications.h"

#include <unistd.h>

#include "src/admin/client/request.h"
#include "src/admin/commands/set.h"
#include "src/admin/rewrite.h"
#include "src/admin/terminal.h"

struct precheck {
    size_t counting_count; /* of the data nodes */
    long long checked;
    const char *breaks, *splits; /* the findings, each followed by \n */
    const char *resets;          /* the commands that clear those that break */
};

const char *applications_obstacle(struct bytes precheck) {
    for (struct bytes line; text_next_numbered(&precheck, "obstacle", &line);) {
        struct bytes kind = text_part(line, "kind");
        if (text_is(kind, "source")) return "follows a Redis";
        if (text_is(kind, "agent")) return "is used by hamok agent";
        if (text_is(kind, "feed")) return "has a change feed";
        if (text_is(kind, "index")) return "has a search index";
    }
    return NULL;
}

static void add_findings(struct precheck *precheck, const struct node *node, struct bytes text) {
    bool allows_splits = text_number(text_field(text, "would_split")) > 0, breaks = false;
    for (struct bytes line; text_next_numbered(&text, "finding", &line);) {
        bool is_split = text_is(text_part(line, "reason"), "split");
        const char **list = is_split ? &precheck->splits : &precheck->breaks;
        if (!is_split || !allows_splits)
            *list = formatted("%s  %s: %.*s\n", *list, node->name, SPAN(line));
        breaks |= !is_split;
    }
    const struct address *address = &node->answer->address;
    if (breaks)
        precheck->resets = formatted("%s%s%s", precheck->resets, *precheck->resets ? " && " : "",
                                     HAMOK("cli", "-h", address->host, "-p",
                                           formatted("%u", address->port), "CONFIG", "RESETSTAT"));
}

/* A node that is down has lost its counts. */
static struct precheck read_precheck(const struct membership *cluster) {
    const struct view *view = &cluster->view;
    struct precheck precheck = {.breaks = "", .splits = "", .resets = ""};
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (node->is_witness || !node->serves) continue;
        struct outcome outcome = request_try(&cluster->target, node, WORDS("RAFT", "PRECHECK"));
        if (outcome.reply == NULL) continue;
        if (outcome.error != NULL)
            fail(request_advice(), "RAFT PRECHECK failed on %s: %s", node->name, outcome.error);
        struct bytes text = bytes_of(outcome.reply->str, outcome.reply->len);
        const char *obstacle = applications_obstacle(text);
        if (obstacle != NULL)
            fail(formatted("stop agents and drop feeds and indexes, or keep them in a separate "
                           "group. End a move from Redis with: %s",
                           HAMOK("cut-over")),
                 "the cluster %s, which several shards do not support", obstacle);
        precheck.counting_count += text_is(text_field(text, "counting"), "yes");
        precheck.checked += text_number(text_field(text, "checked"));
        add_findings(&precheck, node, text);
    }
    return precheck;
}

static void show(const char *heading, const char *findings) {
    progress("%s", heading);
    for (struct bytes rest = bytes_of_text(findings), line; text_split(&rest, '\n', &line);)
        progress("%.*s", SPAN(line));
}

static void refuse_breaks(const struct precheck *precheck) {
    if (precheck->breaks[0] == '\0') return;
    show("These commands would fail:", precheck->breaks);
    fail(formatted("correct them as in start/grow-to-shards.md of the manual, and count again: %s",
                   precheck->resets),
         "a second shard would break the applications");
}

static void refuse_splits(const struct precheck *precheck, bool may_ask) {
    if (precheck->splits[0] == '\0') return;
    show("These commands have keys of several slots:", precheck->splits);
    if (!may_ask)
        fail(formatted("give their keys one hash tag. If they need not be atomic, run: %s",
                       HAMOK("set", "standalone-split", "yes")),
             "with a second shard, they would fail or be split");
    confirm(false, "Split them by shard? Other clients can then see one of them half done.");
}

void applications_check(const struct membership *cluster) {
    struct precheck precheck = read_precheck(cluster);
    refuse_breaks(&precheck);
    refuse_splits(&precheck, false);
}

static void check_replicas(const struct view *view) {
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        struct redis_replica replica = {};
        if (view_next_replica(view, node, &replica))
            fail("run REPLICAOF NO ONE on that Redis, or stop it",
                 "%s replicates from %s, and would get only one shard's keys or none",
                 address_text(&replica.address).text, node->name);
    }
}

static bool has_standalone_mode(const struct membership *cluster, const struct node *node) {
    return strcmp(membership_setting(cluster, node, "port-mode"), "standalone") == 0;
}

/* A node that restarts without port-mode would redirect its clients. */
static void check_files(const struct membership *cluster) {
    const struct view *view = &cluster->view;
    rewrite_check(&cluster->target, view, NULL,
                  WORDS("port-mode=standalone", "cluster-enabled=yes"));
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        bool lasts = rewrite_is_overridden(node, "port-mode")
                         ? has_standalone_mode(cluster, node)
                         : answer_field(node->answer, "config_file").size > 0;
        if (!lasts && !node->is_witness)
            fail("restart the nodes one by one with --port-mode standalone",
                 "%s is configured by arguments, so its port-mode cannot be stored", node->name);
    }
}

/* It is not stored, so a node that restarts, and loses its counts, no longer counts. */
static _Noreturn void start_precheck(const struct membership *cluster, bool has_yes) {
    const struct view *view = &cluster->view;
    confirm(has_yes, "Some commands fail with several shards. Start a precheck, which counts those "
                     "that the applications use?");
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (!node->is_witness)
            request(&cluster->target, node, WORDS("CONFIG", "SET", "cluster-precheck", "yes"));
    fail("let the applications do all their work, including nightly jobs, and repeat the command",
         "no shard was added yet, because the precheck has only just started");
}

/* Open connections follow port-mode only while cluster mode is off. */
static void enable_cluster_mode(const struct membership *cluster) {
    const struct view *view = &cluster->view;
    progress("Making the client ports standalone ports");
    set_everywhere(&cluster->target, WORDS("port-mode", "standalone"), 2, false);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (!node->is_witness && !has_standalone_mode(cluster, node))
            fail("repeat the command", "%s has restarted, and has lost its port-mode", node->name);
    progress("Turning cluster mode on");
    set_everywhere(&cluster->target, WORDS("cluster-enabled", "yes"), 2, false);
}

void applications_prepare(const struct membership *cluster, bool has_yes) {
    bool is_plain = !request_is_in_cluster_mode(&cluster->target, view_data_node(&cluster->group));
    struct precheck precheck = read_precheck(cluster);
    check_replicas(&cluster->view);
    if (is_plain) check_files(cluster);
    refuse_breaks(&precheck);
    size_t data_count = 0;
    for (size_t i = 0; i < cluster->view.node_count; i++)
        data_count += !cluster->view.nodes[i].is_witness;
    if (is_plain && precheck.counting_count < data_count) start_precheck(cluster, has_yes);
    refuse_splits(&precheck, !has_yes && isatty(STDERR_FILENO));
    if (is_plain)
        confirm(has_yes, formatted("The precheck has seen %lld commands. Have the applications "
                                   "done all their work since it started?",
                                   precheck.checked));
    if (precheck.splits[0] != '\0')
        set_everywhere(&cluster->target, WORDS("standalone-split", "yes"), 2, false);
    if (is_plain) {
        applications_check(cluster); /* The user may have taken hours to reply. */
        enable_cluster_mode(cluster);
    }
    if (precheck.counting_count > 0)
        set_everywhere(&cluster->target, WORDS("cluster-precheck", "no"), 2, false);
}
