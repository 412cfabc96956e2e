/* test_verdict.c: from the answers of three nodes to the text and exit status of `hamok status`. */
#include <criterion/criterion.h>

#include "src/admin/core/report.h"
#include "src/admin/core/text.h"

/* Lines that replace those of a healthy node. NULL: the node does not answer. */
static const struct {
    const char *a, *b, *c, *b_line;
    int status;
    const char *text;
} cases[] = {
    {"", "", "", "", 0, "Healthy: 3 nodes, and any 1 may fail."},
    {"", "", NULL, "", 1, "Next: start c, or run: hamok add NEW --witness --replace c"},
    {"", NULL, "", "", 0, "b works in the cluster, but we cannot ask it"},
    {"", NULL, "", "last_conn_secs=240", 1, "down 4 m"},
    {"", NULL, NULL, "state=disconnected", 2, "no quorum, because b and c are down"},
    {NULL, NULL, NULL, "", 2, "Cannot ask the cluster"},
    {"raft_catch_up2:eta_seconds=-1", "", "", "voting=no", 1, "no progress in catching up"},
    {"raft_memory_state:full\nraft_memory_fullest_node:2", "", "", "", 2, "memory of b is full"},
    {"", "raft_disk_state:full", "", "", 1, "b has a full disk"},
    {"raft_disk_state:full", "raft_disk_state:full", "", "", 2, "Refusing writes"},
    {"", "raft_disk_state:stalled", "", "", 1, "does not respond"},
    {"", "raft_halt:diverged", "", "", 1, "b has diverged"},
    {"", "raft_state:repairing", "", "", 1, "repairing corrupt data"},
    {"", "tls_certificate_expires:864000", "", "", 1, "10 days left"},
    {"source_state:streaming\nmaster_link_status:up", "", "", "", 0, "hamok cut-over"},
    {"source_state:stopped\nsource_error:\033[2J", "", "", "", 2, "stopped: \\x1b[2J"},
    {"source_state:connecting\nloading:0", "", "", "", 2, "Refusing writes: the cluster is not in"},
    {"source_state:connecting\nloading:1", "", "", "", 2, "Not serving: a full sync from Redis"},
    {"restore_state:none\nrestore_result:failed", "", "", "", 0, "Healthy"},
    {"restore_state:paused\nrestore_result:running", "", "", "", 2, "Refusing writes: a restore"},
    {"restore_state:incomplete\nrestore_result:running", "", "", "", 2, "is loading its file"},
    {"restore_state:incomplete\nrestore_result:failed", "", NULL, "", 2, "run: hamok restore FILE"},
    {"own_shard:id=x,slots=16000", "", "", "", 2, "no shard owns 384 of the slots"},
};

static void add_answer(struct view *view, int id, const char *lines, const char *b_line) {
    struct answer *answer = view_add_answer(view, &(struct address){{(char)('a' + id - 1)}, 1});
    answer->failure = lines == NULL ? FAILURE_NETWORK : FAILURE_NONE;
    if (lines == NULL) return;
    buffer_append_format(
        &answer->info,
        "raft_node_id:%d\nraft_role:%s\nraft_node_role:%s\nraft_state:up\nraft_participates:1\n"
        "raft_num_nodes:3\nraft_node1:id=1,addr=a,port=1,voting=yes\n"
        "raft_node2:id=2,addr=b,port=1,voting=yes,progress=replicate,disk=ok,state=connected,%s\n"
        "raft_node3:id=3,addr=c,port=1,voting=yes,node_role=witness\n%s",
        id, id == 1 ? "leader" : "follower", id == 3 ? "witness" : "data", b_line, lines);
}

Test(verdict, states_the_worst_fault) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct view view = {0};
        add_answer(&view, 1, cases[i].a, cases[i].b_line);
        add_answer(&view, 2, cases[i].b, cases[i].b_line);
        add_answer(&view, 3, cases[i].c, cases[i].b_line);
        view_build(&view, 0);
        struct verdict verdict = verdict_of(&view);
        struct buffer out = {0};
        report_text(&view, &verdict, &out);
        cr_expect(verdict.exit_status == cases[i].status &&
                      text_contains(buffer_bytes(&out), cases[i].text),
                  "%s:\n%.*s", cases[i].text, SPAN(out));
        buffer_clear(&out);
        verdict_clear(&verdict);
        view_clear(&view);
    }
}

Test(verdict, advice_gets_the_options) {
    static const char *const pairs[][2] = {
        {"", ""},
        {"use a name that hamok status shows", "use a name that hamok status shows"},
        {"run: hamok add a.example", "run: hamok add a.example -x"},
        {"run: hamok add b\nNext: wait\n", "run: hamok add b -x\nNext: wait\n"},
        {"run: hamok restore a.rdb (or b). Wait", "run: hamok restore a.rdb -x (or b). Wait"},
        {"first: hamok cut-over, or `hamok cli PING`",
         "first: hamok cut-over -x, or `hamok cli PING -x`"},
    };
    for (size_t i = 0; i < COUNT_OF(pairs); i++) {
        struct buffer out = {0};
        text_add_options(bytes_of_text(pairs[i][0]), " -x", &out);
        cr_expect(text_is(buffer_bytes(&out), pairs[i][1]), "%.*s", SPAN(out));
        buffer_clear(&out);
    }
}
