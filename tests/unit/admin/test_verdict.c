/* test_verdict.c: from the answers of three nodes to the text and exit status of `hamok status`,
 * and to the end of its wait. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/admin/core/report.h"
#include "src/admin/core/text.h"
#include "src/admin/core/wait.h"

/* An answer has the lines of INFO that replace those of a healthy node, and then its findings. */
#define OLD "|"              /* it has no RAFT HEALTH */
#define STARTING "!starting" /* these three are failures */
#define TLS "!tls"
#define GONE "!"
#define FINDING(code, severity, node, state, more)                                                 \
    "code:" code "\nseverity:" severity "\nnode:" #node "\nstate:" state "\ntext:[" code           \
    "]\nadvice:fix\n" more "\f"
#define OUT "raft_participates:0"

struct answers_case {
    const char *a, *b, *c, *b_line;
};

/* `absent` may be NULL. */
static const struct {
    struct answers_case answers;
    int status;
    const char *text, *absent;
} cases[] = {
    {{"", "", "", ""}, 0, "Healthy: 3 nodes, and any 1 may fail.", "RAFT HEALTH"},
    {{"", GONE, "", ""}, 0, "b works in the cluster, but we cannot ask it"},
    {{"", TLS, "", ""}, 1, "Serving, but degraded: b works in the cluster, but"},
    {{"", GONE, GONE, "state=disconnected"}, 2, "no quorum, because b and c are down"},
    {{GONE, GONE, GONE, ""}, 2, "Cannot ask the cluster"},
    {{STARTING, GONE, GONE, ""}, 2, "Cannot ask the cluster: a: starting", "firewall"},

    /* Commands */
    {{"|" FINDING("down", "at-risk", 3, "down", "command:hamok\tadd\tNEW"), "", GONE, ""},
     1,
     "Next: fix, or run: hamok add NEW --url x\n",
     "Also"},
    {{"|" FINDING("x", "stopped", 0, "", "purpose:To look\ncommand:hamok-server\t/a b"), "", "",
      ""},
     2,
     "Next: fix. To look: hamok-server '/a b'\n"},
    {{"|" FINDING("x", "degraded", 0, "", "manual:a.md#b"), "", "", ""},
     1,
     "Next: fix (see a.md#b in the manual)"},
    {{"|" FINDING("x", "later", 0, "", "text:\033[2J"), "", "", ""}, 1, "degraded: \\x1b[2J"},

    /* Merging */
    {{"", "|" FINDING("disk-low", "degraded", 2, "", ""), "", ""}, 1, "degraded: [disk-low]"},
    {{"", "|" FINDING("save", "no-writes", 2, "cannot save", ""), "", ""}, 2, "cannot save"},
    {{"|" FINDING("x", "degraded", 2, "", ""), "|" FINDING("x", "degraded", 2, "", "text:own"), "",
      ""},
     1,
     "degraded: own",
     "[x]"},
    {{"raft_disk_state:full|" FINDING("disks-full", "no-writes", 0, "", ""), "raft_disk_state:full",
      "", ""},
     2,
     "Refusing writes: [disks-full]"},
    {{"", "|" FINDING("lagging", "degraded", 3, "lagging", ""), "", ""}, 0, "Healthy"},
    {{"|" FINDING("down", "at-risk", 2, "down", ""), "", "", ""}, 0, "Healthy"},
    {{"", OUT "|" FINDING("no-commit", "stopped", 0, "", ""), "", ""},
     1,
     "one more failure stops it: b is not ready",
     "[no-commit]"},
    {{"", OUT "|" FINDING("halted", "stopped", 2, "halted", ""), "", ""},
     1,
     "one more failure stops it: [halted]",
     "Also"},
    {{"", OUT "|" FINDING("joining", "stopped", 0, "joining", "text:this node waits"), "", ""},
     1,
     "stops it: b waits"},
    {{"|" FINDING("volume-lost", "at-risk", 2, "empty", ""), STARTING, "", "state=disconnected"},
     1,
     "stops it: [volume-lost]",
     "Also"},
    {{"|" FINDING("down", "at-risk", 2, "down", ""), STARTING, "", "state=disconnected"},
     1,
     "b: starting",
     "down"},
    {{OUT "|" FINDING("no-quorum", "stopped", 0, "", ""), OUT, OUT, ""},
     2,
     "the group of a has no working leader",
     "quorum"},
    {{OUT, OUT, OUT "|" FINDING("no-agreement", "stopped", 0, "", ""), ""},
     2,
     "Not serving: [no-agreement]",
     "no working leader"},
    {{OLD, "|" FINDING("restore", "stopped", 0, "", ""), OLD, ""}, 2, "Not serving: [restore]"},
    {{OLD, OUT "|" FINDING("upgrade", "stopped", 0, "", ""), OLD, ""}, 1, "stops it: [upgrade]"},

    /* Without RAFT HEALTH */
    {{OLD, OLD, OLD, ""}, 0, "not fully checked"},
    {{"maxmemory:9\nused_memory:9\nmaxmemory_policy:noeviction" OLD, OLD, OLD, ""},
     2,
     "Refusing writes: the group of a has reached maxmemory"},
    {{"maxmemory:9\nused_memory:9\nmaxmemory_policy:allkeys-lru" OLD, OLD, OLD, ""}, 0, "Healthy"},
    {{OLD, GONE, OLD, "last_conn_secs=240"}, 1, "down 4 m"},
    {{OLD, OLD, GONE, ""}, 1, "one more failure stops it: c is down"},
    {{OUT OLD, OUT OLD, OUT OLD, ""}, 2, "no working leader"},
    {{OLD, "raft_disk_state:full" OLD, OLD, ""}, 1, "b is in the state disk full"},
    {{OLD, "raft_state:repairing" OLD, OLD, ""}, 1, "b is in the state repairing"},
    {{OUT OLD, OUT "\nraft_state:joining" OLD, GONE, ""}, 2, "state joining", "hamok add"},
    {{"loading:1" OLD, OLD, OLD, ""}, 2, "Not serving"},
    {{"raft_memory_state:full" OLD, OLD, OLD, ""}, 2, "Refusing writes"},
    {{"own_shard:id=x,slots=16000" OLD, OLD, OLD, ""}, 2, "no shard owns 384 of the slots"},

    /* Details */
    {{"slave0:ip=b,port=1\nslave1:ip=b,port=2,state=online", "", "", ""},
     0,
     "a feeds the Redis replica b:2 (online)",
     "b:1"},
};

static void add_answer(struct view *view, int id, const char *text, const char *b_line) {
    struct answer *answer = view_add_answer(view, &(struct address){{(char)('a' + id - 1)}, 1});
    answer->failure = text[0] != '!'                ? FAILURE_NONE
                      : strcmp(text, TLS) == 0      ? FAILURE_TLS
                      : strcmp(text, STARTING) == 0 ? FAILURE_STARTING
                                                    : FAILURE_NETWORK;
    if (text[0] == '!') {
        strcpy(answer->error, text + 1);
        return;
    }
    const char *findings = strchr(text, '|');
    buffer_append_format(&answer->health, "%s",
                         findings != NULL ? findings + 1
                                          : FINDING("healthy", "healthy", 0, "", ""));
    buffer_append_format(&answer->status, "cluster 1");
    buffer_append_format(
        &answer->info,
        "raft_node_id:%d\nraft_role:%s\nraft_node_role:%s\nraft_state:up\nraft_participates:1\n"
        "run_id:%d\nraft_commit_index:5\nraft_last_applied_index:5\nraft_witness_scanned_index:5\n"
        "raft_num_nodes:3\nraft_node1:id=1,addr=a,port=1,voting=yes\n"
        "raft_node2:id=2,addr=b,port=1,voting=yes,progress=replicate,disk=ok,state=connected,%s\n"
        "raft_node3:id=3,addr=c,port=1,voting=yes,node_role=witness\n%.*s",
        id, id == 1 ? "leader" : "follower", id == 3 ? "witness" : "data", id, b_line,
        (int)strcspn(text, "|"), text);
}

static struct view build_view(struct answers_case answers) {
    struct view view = {0};
    add_answer(&view, 1, answers.a, answers.b_line);
    add_answer(&view, 2, answers.b, answers.b_line);
    add_answer(&view, 3, answers.c, answers.b_line);
    view_build(&view, 0);
    return view;
}

Test(verdict, states_the_worst_fault) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct view view = build_view(cases[i].answers);
        struct verdict verdict = verdict_of(&view, " --url x");
        struct buffer out = {0};
        report_text(&view, &verdict, &out);
        cr_expect(
            verdict.exit_status == cases[i].status &&
                text_contains(buffer_bytes(&out), cases[i].text) &&
                (cases[i].absent == NULL || !text_contains(buffer_bytes(&out), cases[i].absent)),
            "%s:\n%.*s", cases[i].text, SPAN(out));
        buffer_clear(&out);
        verdict_clear(&verdict);
        view_clear(&view);
    }
}

/* The first look sees `first`, and the others, one a second, see `later`. */
static const struct {
    const char *name;
    struct answers_case first, later;
    int looks; /* until it ends; 0 if it does not */
    const char *awaited;
} wait_cases[] = {
    {"healthy", {"", "", "", ""}, {"", "", "", ""}, 2},
    {"0.24", {OLD, OLD, OLD, ""}, {OLD, OLD, OLD, ""}, 2},
    {"other warnings",
     {"", "", "", ""},
     {"|" FINDING("disk-low", "degraded", 1, "", ""),
      "|" FINDING("save-failed", "degraded", 2, "cannot save", ""), "", ""},
     2},
    {"writes go on", {"", "", "", ""}, {"raft_commit_index:9", "", "", ""}, 2},
    {"a restart between two looks", {"", "", "", ""}, {"", "run_id:x", "", ""}, 3},
    {"a member that only the cluster reaches", {"", GONE, "", ""}, {"", GONE, "", ""}, 3},
    {"the leader has not noticed a kill",
     {"", GONE, "", ""},
     {"", GONE, "", "state=disconnected"},
     0,
     "b (down)"},
    {"behind", {"", "", "", ""}, {"", "raft_last_applied_index:4", "", ""}, 0, "b (catching up)"},
    {"a witness is behind",
     {"", "", "", ""},
     {"", "", "raft_witness_scanned_index:4", ""},
     0,
     "c (catching up)"},
    {"behind, as the leader knows",
     {"", GONE, "", ""},
     {"", GONE, "", "match_index=4"},
     0,
     "b (catching up)"},
    {"stopping",
     {"", "", "", ""},
     {"", "|" FINDING("stopping", "degraded", 2, "not ready", ""), "", ""},
     0,
     "b (not ready)"},
    {"no leader", {"", "", "", ""}, {"", OUT OLD, "", ""}, 0, "b (not ready)"},
    {"indexes", {"", "", "", ""}, {"", "search_indexes_scanning:1" OLD, "", ""}, 0, "b (indexing)"},
    {"a learner", {"", "", "", ""}, {"", "", "", "voting=no"}, 0, "b (catching up)"},
    {"slots that are not served yet",
     {"", "", "", ""},
     {"|" FINDING("slots-vacant", "some-keys", 0, "", ""), "", "", ""},
     0,
     "all keys to be served"},
    {"TLS", {"", TLS, "", ""}, {"", TLS, "", ""}, 0, "b (tls)"},
};

Test(verdict, wait_ends_when_all_have_caught_up) {
    for (size_t i = 0; i < COUNT_OF(wait_cases); i++) {
        struct wait wait = {0};
        int looks = 0;
        for (int look = 1; look <= 10 && looks == 0; look++) {
            struct view view = build_view(look == 1 ? wait_cases[i].first : wait_cases[i].later);
            struct verdict verdict = verdict_of(&view, "");
            if (wait_look(&wait, &view, &verdict, look * 1000)) looks = look;
            verdict_clear(&verdict);
            view_clear(&view);
        }
        cr_expect_eq(looks, wait_cases[i].looks, "%s: %d", wait_cases[i].name, looks);
        cr_expect_str_eq(wait.awaited, looks > 0 ? "" : wait_cases[i].awaited ?: "", "%s: %s",
                         wait_cases[i].name, wait.awaited);
        wait_clear(&wait);
    }
}

/* Adds the answer of a node on another port, as the only one that the user has named. */
static struct address_text route_from(int id, const char *mode, bool needs_leader) {
    struct view view = {0};
    for (int member = 1; member <= 3; member++) {
        add_answer(&view, member, "raft_serves:1\nredis_mode:cluster", "");
        view.answers[member - 1].is_seed = false;
    }
    add_answer(&view, id, mode, "");
    view.answers[3].address = (struct address){"all", 2};
    struct answer seed = view.answers[3]; /* A survey has the seeds first. */
    view.answers[3] = view.answers[0];
    view.answers[0] = seed;
    view_build(&view, 0);
    cr_assert_eq(view_leader(&view, 0), &view.nodes[0]);
    struct address address = view_client_route(&view, &view.nodes[0], !needs_leader);
    view_clear(&view);
    return address_text(&address);
}

Test(verdict, clients_keep_their_node_and_kind_of_port) {
    const char *standalone = "raft_serves:1\nredis_mode:standalone";
    cr_expect_str_eq(route_from(2, standalone, false).text, "all:2");
    cr_expect_str_eq(route_from(2, standalone, true).text, "a:2");
    cr_expect_str_eq(route_from(1, standalone, true).text, "a:2");
    cr_expect_str_eq(route_from(2, "raft_serves:1\nredis_mode:cluster", true).text, "a:1");
    cr_expect_str_eq(route_from(2, "raft_serves:0\nredis_mode:standalone", false).text, "a:2");
    cr_expect_str_eq(route_from(3, "raft_serves:1\nredis_mode:cluster", false).text, "a:1");
}

Test(verdict, tells_the_machines_of_one_name_apart) {
    struct view view = {0};
    for (int i = 1; i <= 2; i++) {
        struct answer *answer = view_add_answer(&view, &(struct address){"all", DEFAULT_PORT});
        answer->failure = FAILURE_NONE;
        snprintf(answer->address.ip, IP_SIZE, "10.0.0.%d", i);
        buffer_append_format(&answer->status, "cluster %d", i);
        buffer_append_format(&answer->info,
                             "raft_node_id:1\nraft_serves:1\nraft_participates:1\nrun_id:%d\n"
                             "raft_num_nodes:1\nraft_node1:id=1,addr=127.0.0.1,port=6379\n",
                             i);
    }
    view_build(&view, 0);
    struct verdict verdict = verdict_of(&view, "");
    cr_expect_str_eq(verdict.findings[0].text,
                     "two clusters serve, one on 10.0.0.1 and another on 10.0.0.2");
    verdict_clear(&verdict);
    view_clear(&view);
}
