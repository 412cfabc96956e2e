/* test_restore_plan.c: the decisions of `hamok restore`. */
#include <criterion/criterion.h>

#include "src/admin/core/restore_plan.h"
#include "src/admin/core/text.h"

/* Lines that replace those of the leader a and the witness b. An empty text: no obstacle. */
static const struct {
    const char *a, *b, *facts, *text;
} obstacle_cases[] = {
    {"", "", "", ""},
    {"cluster_mode:1", "", "indexes: 1", ""},
    {"own_shard:id=1,slots=16384", "", "indexes: 1", "search indexes"},
    {"own_shard:id=1,slots=16383", "", "", "all slots"},
    {"cluster_migrations_open:1", "", "", "slots are moving"},
    {"cluster_migrations_open:1\nrestore_state:held", "", "", ""},
    {"", "hamok_version:0.24.0", "", "b has not been upgraded"},
    {"source_state:streaming", "", "", "follows a Redis"},
    {"source_state:none\nrestore_state:incomplete", "", "one_shard: no", ""},
    {"", "", "one_shard: yes", "only one shard"},
    {"", "total_system_memory:1", "memory_bytes: 1000", ""},
    {"", "", "memory_bytes: 1001", "of memory, and a has"},
    {"raft_memory_limit_bytes:0", "", "memory_bytes: 1001", ""},
    {"", "disk_free_bytes:200", "bytes: 100", ""},
    {"", "disk_free_bytes:199", "bytes: 100", "of disk space, and b has"},
    {"restore_state:incomplete", "disk_free_bytes:199", "bytes: 100", ""},
    {"disk_free_bytes:0\nraft_history_bytes:150\nraft_log_bytes:50", "", "bytes: 100", ""},
    {"disk_free_bytes:200\nsnapshot_bytes:201", "", "bytes: 1", "of disk space, and a has"},
};

static void add_answer(struct view *view, int id, const char *lines) {
    struct answer *answer = view_add_answer(view, &(struct address){{(char)('a' + id - 1)}, 1});
    answer->failure = FAILURE_NONE;
    buffer_append_format(
        &answer->info,
        "raft_node_id:%d\nraft_role:%s\nraft_num_nodes:2\n"
        "raft_node1:id=1,addr=a,port=1\nraft_node2:id=2,addr=b,port=1\n"
        "restore_state:none\nraft_memory_limit_node:1\nraft_memory_limit_bytes:1000\n%s",
        id, id == 1 ? "leader" : "follower\nraft_node_role:witness", lines);
}

Test(restore_plan, refuses_only_what_cannot_work) {
    for (size_t i = 0; i < COUNT_OF(obstacle_cases); i++) {
        struct view view = {0};
        add_answer(&view, 1, obstacle_cases[i].a);
        add_answer(&view, 2, obstacle_cases[i].b);
        view_build(&view, 0);
        struct restore_obstacle obstacle = {0};
        struct bytes info = buffer_bytes(&view.answers[0].info);
        bool is_refused =
            restore_find_obstacle(&view, &info, &obstacle) ||
            restore_find_misfit(&view, 0, info, bytes_of_text(obstacle_cases[i].facts), &obstacle);
        cr_expect(is_refused == (obstacle_cases[i].text[0] != '\0') &&
                      strstr(obstacle.text, obstacle_cases[i].text) != NULL,
                  "case %zu: %s", i, obstacle.text);
        view_clear(&view);
    }
}

static const struct {
    const char *ids, *addresses;
    enum restore_origin origin;
} origin_cases[] = {
    {"", "", ORIGIN_UNKNOWN},
    {"aa", "", ORIGIN_THIS_CLUSTER},
    {"bb aa", "x:1", ORIGIN_THIS_CLUSTER},
    {"bb", "x:1 b:1", ORIGIN_SAME_ADDRESS},
    {"aaa", "b:11 ab:1", ORIGIN_OTHER_CLUSTER},
    {"bb", "", ORIGIN_OTHER_CLUSTER},
};

Test(restore_plan, recognizes_another_cluster) {
    struct view view = {0};
    add_answer(&view, 1, "");
    buffer_append_format(&view.answers[0].status, "cluster aa\n");
    view_build(&view, 0);
    for (size_t i = 0; i < COUNT_OF(origin_cases); i++) {
        struct backup_description description = {.ids = bytes_of_text(origin_cases[i].ids),
                                                 .addresses =
                                                     bytes_of_text(origin_cases[i].addresses)};
        cr_expect_eq(restore_find_origin(&view, &description), origin_cases[i].origin, "case %zu",
                     i);
    }
    buffer_clear(&view.answers[0].status);
    cr_expect_eq(restore_find_origin(&view, &(struct backup_description){.ids = BYTES("aa")}),
                 ORIGIN_UNKNOWN, "for a user who may not run RAFT STATUS");
    view_clear(&view);
}

Test(restore_plan, gives_the_figures_of_the_question) {
    static const struct {
        int64_t seconds;
        struct age age;
    } cases[] = {{-5, {0, "seconds"}},
                 {119, {119, "seconds"}},
                 {120, {2, "minutes"}},
                 {172799, {47, "hours"}},
                 {172800, {2, "days"}}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct age age = restore_age(cases[i].seconds);
        cr_expect(age.count == cases[i].age.count && strcmp(age.unit, cases[i].age.unit) == 0,
                  "case %zu", i);
    }
    cr_expect_not(restore_is_future(12000, 10000));
    cr_expect(restore_is_future(12001, 10000));
}

/* The leader uses 800 bytes, and the smallest member has 128 MB. */
static const struct {
    const char *headroom, *facts;
    bool is_risky;
} risk_cases[] = {
    {"-3145729", "memory_bytes: 401", true},  {"-3145729", "memory_bytes: 400", false},
    {"-3145728", "memory_bytes: 900", false}, {"3145729", "memory_bytes: 900", false},
    {"", "memory_bytes: 900", false},
};

Test(restore_plan, keeps_data_that_may_not_fit_again) {
    for (size_t i = 0; i < COUNT_OF(risk_cases); i++) {
        struct buffer info = {0};
        buffer_append_format(&info,
                             "used_memory:800\nraft_memory_limit_bytes:134217728\n"
                             "raft_memory_headroom_bytes:%s\n",
                             risk_cases[i].headroom);
        cr_expect_eq(restore_risks_data(buffer_bytes(&info), bytes_of_text(risk_cases[i].facts)),
                     risk_cases[i].is_risky, "case %zu", i);
        buffer_clear(&info);
    }
}

/* The leader's latest restore has the ID 7. */
static const struct {
    const char *result;
    int64_t id;
    enum restore_outcome outcome;
    bool has_resumed;
} outcome_cases[] = {
    {"completed", 0, OUTCOME_OVER},
    {"failed", 0, OUTCOME_OVER},
    {"running", 0, OUTCOME_RUNNING},
    {"running", 7, OUTCOME_RUNNING},
    {"completed", 7, OUTCOME_OVER, true},
    {"cancelled", 7, OUTCOME_OVER, true},
    {"cancelled", 6, OUTCOME_OVERRULED, true},
    {"interrupted", 7, OUTCOME_OVER},
    {"failed", 7, OUTCOME_REJECTED},
    {"cancelled", 7, OUTCOME_OVERRULED},
    {"discarded", 7, OUTCOME_OVERRULED},
    {"completed", 6, OUTCOME_OVERRULED},
    {"running", 6, OUTCOME_OVERRULED},
    {"completed", 8, OUTCOME_OVER},
};

Test(restore_plan, reads_the_outcome_of_an_attempt) {
    for (size_t i = 0; i < COUNT_OF(outcome_cases); i++) {
        struct buffer info = {0};
        buffer_append_format(&info, "restore_id:7\r\nrestore_result:%s\r\n",
                             outcome_cases[i].result);
        cr_expect_eq(
            restore_outcome(buffer_bytes(&info), outcome_cases[i].id, outcome_cases[i].has_resumed),
            outcome_cases[i].outcome, "case %zu", i);
        buffer_clear(&info);
    }
}

Test(restore_plan, notices_moved_slots) {
    static const struct {
        size_t shard;
        const char *ranges;
        bool is_equal;
    } cases[] = {{0, "0-4 6-16383", true}, {1, "5-5", true},  {2, "", true},
                 {0, "0-16383", false},    {0, "0-4", false}, {1, "5-5 7-7", false},
                 {1, "", false},           {2, "5-5", false}};
    uint8_t owners[SLOT_COUNT] = {[5] = 1};
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(restore_has_slots(owners, cases[i].shard, bytes_of_text(cases[i].ranges)),
                     cases[i].is_equal, "case %zu", i);
}

static const struct {
    const char *path, *head;
    enum file_kind kind;
} kind_cases[] = {
    {"dump.rdb", "REDIS001", FILE_OTHER},
    {"my.aof/dump", "VALKEY08", FILE_OTHER},
    {"empty", "", FILE_OTHER},
    {"appendonly.aof", "REDIS000", FILE_AOF},
    {"appendonly.aof.1.base.rdb", "REDIS001", FILE_AOF},
    {"appendonly.aof.manifest", "file app", FILE_AOF},
    {"input", "*2\r\n$6\r\n", FILE_AOF},
    {"dump.rdb", "\x1f\x8b\x08", FILE_COMPRESSED},
    {"dump.xz", "\3757zXZ", FILE_COMPRESSED},
};

Test(restore_plan, recognizes_other_formats) {
    for (size_t i = 0; i < COUNT_OF(kind_cases); i++)
        cr_expect_eq(restore_file_kind(kind_cases[i].path, bytes_of_text(kind_cases[i].head)),
                     kind_cases[i].kind, "case %zu", i);
}

#define FLUSH "flushall\t20\tT\t5:1\ttext\n"
#define RESTORE "restore\t3\tT\t8:0\ttext\n"

static const struct {
    const char *list, *position;
    size_t count;
    bool was_restored;
} flush_cases[] = {
    {"", "", 0},
    {FLUSH, "5:1", 1},
    {FLUSH RESTORE, "5:1", 1, true},
    {RESTORE FLUSH, "5:1", 1},
    {FLUSH "flushall\t0\tT\t6:0\ttext\n", "5:1", 1},
    {FLUSH "flushdb\t10\tT\t6:0\ttext\n", "6:0", 2},
    {FLUSH "swapdb\t0\tT\t6:0\tflushall\n", "5:1", 1},
    {FLUSH "sync\t1\tT\t6:0\ttext\n", "5:1", 1},
};

Test(restore_plan, picks_the_last_flush_that_removed_keys) {
    for (size_t i = 0; i < COUNT_OF(flush_cases); i++) {
        struct flush flush = restore_find_flush(bytes_of_text(flush_cases[i].list));
        cr_expect(text_is(flush.position, flush_cases[i].position) &&
                      flush.count == flush_cases[i].count &&
                      flush.was_restored == flush_cases[i].was_restored,
                  "case %zu", i);
    }
}
