/* test_rescue.c: the decisions of `hamok recover` and `hamok go-back`. */
#include <criterion/criterion.h>

#include "src/admin/core/back_step.h"
#include "src/admin/core/survivors.h"

static struct answer answers[8];
static struct node nodes[8];

/* A word for each member. It is down (d), has no data (e), runs without an answer (s), or fails
 * TLS (t). Or it answers with the term and the index of its last entry, as a data node (u), a
 * witness (w), a learner (l), or a node that is repairing (r) or damaged (x). */
static struct view view_of(const char *text) {
    struct view view = {.nodes = nodes, .answers = answers};
    for (const char *word = text; *word != '\0'; word += strspn(word, " ")) {
        char kind = word[0];
        struct answer *answer = &answers[view.answer_count++];
        answer_clear(answer);
        *answer = (struct answer){.address = {{(char)('a' + view.node_count)}, 7},
                                  .awaits_admission = kind == 'e'};
        bool has_answer = strchr("dest", kind) == NULL;
        if (has_answer)
            buffer_append_format(&answer->info, "raft_last_entry_term:%c\nraft_current_index:%c\n",
                                 word[1], word[2]);
        nodes[view.node_count++] =
            (struct node){.address = answer->address,
                          .answer = has_answer ? answer : NULL,
                          .failure = kind == 't' ? FAILURE_TLS : FAILURE_NONE,
                          .is_voter = kind != 'l',
                          .is_witness = kind == 'w',
                          .state = strchr("dt", kind) != NULL ? NODE_DOWN
                                   : kind == 'r'              ? NODE_REPAIRING
                                   : kind == 'x'              ? NODE_DAMAGED
                                                              : NODE_NOT_READY};
        word += strcspn(word, " ");
    }
    return view;
}

Test(survivors, counts_and_chooses) {
    static const struct {
        const char *members;
        bool has_majority;
        ptrdiff_t chosen;
    } cases[] = {
        {"u11 d d", false, 0},       {"u11 s d", true, 0},        {"u11 t d", true, 0},
        {"u11 e e", false, 0},       {"u11 w11 d", true, 0},      {"u11 d", false, 0},
        {"u11 l12 d d", false, 1},   {"u19 u25 d d d", false, 1}, {"w11 u11 d d d", false, 1},
        {"u11 w12 d d d", false, 1}, {"x12 x12 w11", false, 2},   {"r12 r12 u11", false, 2},
        {"r12 d d", false, -1},      {"w11 w11 d", false, 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct view view = view_of(cases[i].members);
        const struct node *chosen = survivors_choose(&view);
        cr_expect_eq(survivors_have_majority(&view), cases[i].has_majority, "%s", cases[i].members);
        cr_expect_eq(chosen == NULL ? -1 : chosen - nodes, cases[i].chosen, "%s", cases[i].members);
    }
}

#define IDLE "master_failover_state:no-failover\n"
#define MASTER IDLE "source_state:none\n"
#define FOLLOWS IDLE "source_state:streaming\nmaster_replid:x\nslave_repl_offset:5\n"
#define REPLICA "role:slave\nmaster_host:a\nmaster_port:7\n"
#define LINKED "master_link_status:up\n"
#define PROMOTED "role:master\nmaster_repl_offset:9\nmaster_replid:"

Test(back_step, follows_the_servers) {
    static const struct {
        const char *ours, *theirs;
        enum back_step step;
    } cases[] = {
        {MASTER, "role:master\n", BACK_ATTACH},
        {MASTER, "role:slave\nmaster_host:b\nmaster_port:7\n" LINKED, BACK_ATTACH},
        {MASTER, REPLICA, BACK_AWAIT_SYNC},
        {MASTER, REPLICA LINKED "aof_rewrite_scheduled:1\n", BACK_AWAIT_AOF},
        {MASTER, REPLICA LINKED, BACK_SWITCH},
        {"master_failover_state:waiting-for-sync\nsource_state:none\n", "", BACK_AWAIT_SWITCH},
        {FOLLOWS LINKED, REPLICA "master_replid:x\n", BACK_AWAIT_SWITCH},
        {FOLLOWS LINKED, PROMOTED "y\n", BACK_AWAIT_SWITCH},
        {FOLLOWS, PROMOTED "x\n", BACK_AWAIT_SWITCH},
        {FOLLOWS LINKED, PROMOTED "x\n", BACK_FINISH},
        {IDLE "source_state:stopped\nsource_error:another history\n", "", BACK_RESTARTED},
        {IDLE "source_state:stopped\n", "", BACK_STOPPED},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(back_step(bytes_of_text(cases[i].ours), bytes_of_text(cases[i].theirs),
                               &(struct address){"a", 7}),
                     cases[i].step, "case %zu", i);
}

Test(back_step, knows_the_versions) {
    static const struct {
        const char *version, *modules;
        bool is_refused;
    } cases[] = {
        {"redis_version:6.2.14", "ReJSON", true},
        {"redis_version:7.4.0", "ReJSON", false},
        {"redis_version:8.0.0", "ReJSON search", false},
        {"redis_version:7.2.4\nvalkey_version:9.0.0", "", false},
        {"redis_version:8.0.0\ncluster_enabled:1", "ReJSON search", true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer info = {0}, list = {0};
        buffer_append_format(&info, "%s\nmodule:name=ReJSON,ver=1\r\nmodule:name=search,ver=1\r\n",
                             cases[i].version);
        back_list_modules(buffer_bytes(&info), &list);
        cr_expect_str_eq(list.data, cases[i].modules, "%s", cases[i].version);
        cr_expect_eq(back_obstacle(buffer_bytes(&info)).cause != NULL, cases[i].is_refused);
        buffer_clear(&info);
        buffer_clear(&list);
    }
}
