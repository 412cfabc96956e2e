/* test_shard_views.c: what clients and operators see of a shard's replicated state, and the
 * arguments of CLUSTER MIGRATESLOTS. */
#include <criterion/criterion.h>

#include "base/random.h"
#include "src/server/shards/migration_replies.h"
#include "src/server/shards/migration_request.h"
#include "src/server/shards/shard_replies.h"
#include "src/server/shards/shard_summary.h"

enum { NEAR = 1, FAR, GONE, NAMELESS, WORDS_MAX = 16 };

static struct shard_state *state;
static struct shard own;
static struct buffer text;

/* A shard's id is one upper-case letter, and its nodes' UUIDs are one lower-case letter each. */
static void add_record(char id, const char *nodes) {
    struct shard_members members = {0};
    for (; nodes[members.count] != '\0'; members.count++)
        members.at[members.count] = (struct shard_member){.uuid = {nodes[members.count]},
                                                          .is_voter = true,
                                                          .is_leader = members.count == 0,
                                                          .port = 7000,
                                                          .host = {nodes[members.count]},
                                                          .address = {.port = 7000, .host = "h"}};
    struct shard_record *record = &state->records[state->record_count++];
    *record = (struct shard_record){.id = {{id}}, .term = 3};
    if (members.count > 0) shard_members_encode(&members, &record->members);
}

static void assign(struct slot_range range, uint8_t owner) {
    memset(&state->owners[range.first], owner, range.last - range.first + 1u);
    shard_state_update_statuses(state);
}

static struct shard_job *add_job(enum shard_job_state job_state, struct slot_range range) {
    struct shard_job *job = &state->jobs[state->job_count++];
    *job = (struct shard_job){.number = ++state->last_job,
                              .state = (uint8_t)job_state,
                              .target = state->records[NEAR].id,
                              .target_node = {'n'},
                              .created_ms = 5000,
                              .updated_ms = 7999};
    buffer_append(&job->ranges, &range, sizeof(range));
    return job;
}

static void set_up(void) {
    state = shard_state_create(&(struct shard_id){{'S'}}, &(struct shard_id){{'S'}});
    add_record('N', "no");
    add_record('F', "f");
    add_record('G', "g");
    add_record('X', "");
    state->records[GONE].standing = 1;
    assign((struct slot_range){0, 99}, SHARD_SELF);
    assign((struct slot_range){100, 199}, NEAR);
    assign((struct slot_range){200, 299}, FAR);
    assign((struct slot_range){300, 300}, SHARD_SELF);
    assign((struct slot_range){301, 309}, NAMELESS);
    own = (struct shard){.master = &own.nodes[1],
                         .node_count = 2,
                         .nodes = {{.is_self = true}, {.host = "t", .port = 1}}};
    shard_format_id((char[SHARD_UUID_SIZE]){'s'}, own.nodes[0].id);
    shard_format_id((char[SHARD_UUID_SIZE]){'t'}, own.nodes[1].id);
}

static void tear_down(void) {
    shard_state_destroy(state);
    buffer_clear(&text);
}

TestSuite(shard_views, .init = set_up, .fini = tear_down);

/* A reply without the lengths of its strings, and with spaces for CRLF. Clears `out`. */
static const char *flatten(struct buffer *out) {
    text.size = 0;
    buffer_append_byte(out, '\0');
    for (const char *line = out->data, *end; (end = strstr(line, "\r\n")) != NULL; line = end + 2)
        if (line[0] != '$') buffer_append_format(&text, "%.*s ", (int)(end - line), line);
    buffer_append_byte(&text, '\0');
    buffer_clear(out);
    return text.data;
}

static void expect_in(const char *whole, const char *part) {
    cr_expect_not_null(strstr(whole, part), "%s\nlacks\n%s", whole, part);
}

static const char *describe(void (*generate)(const struct shard_map *map, struct reply *reply)) {
    struct shard_map map;
    struct buffer out = {0};
    shard_map_init(&map, &own, state);
    map.needs_full_coverage = true;
    generate(&map, &(struct reply){.out = &out, .protocol = 2});
    shard_map_clear(&map);
    return flatten(&out);
}

Test(shard_views, the_map_has_listed_shards_whose_nodes_are_known) {
    expect_in(describe(shards_reply_info), "cluster_state:fail cluster_slots_assigned:301 ");
    expect_in(describe(shards_reply_info), "cluster_known_nodes:5 cluster_size:3 ");
    expect_in(describe(shards_reply_nodes), " 0-99 300\n");
    expect_in(describe(shards_reply_nodes), " n:7000@17000 master - 0 0 3 connected 100-199\n");
    expect_in(describe(shards_reply_nodes), " o:7000@17000 slave ");
    assign((struct slot_range){400, 400}, GONE);
    expect_in(describe(shards_reply_nodes), " g:7000@17000 master - 0 0 3 connected 400\n");
}

Test(shard_views, all_nodes_of_an_unreachable_shard_have_failed) {
    state->records[NEAR].is_unreachable = true;
    expect_in(describe(shards_reply_nodes), " master,fail - 0 0 3 disconnected 100-199\n");
    expect_in(describe(shards_reply_nodes), " o:7000@17000 slave,fail ");
    expect_in(describe(shards_reply_slots), "*3 :100 :199 *4 n :7000 ");
}

Test(shard_views, a_forgotten_shard_still_lists_itself) {
    assign((struct slot_range){0, SLOT_COUNT - 1}, NEAR);
    expect_in(describe(shards_reply_info), "cluster_state:ok ");
    state->records[SHARD_SELF].standing = 1;
    expect_in(describe(shards_reply_info), "cluster_state:fail ");
    expect_in(describe(shards_reply_shards), "*3 *4 slots *0 nodes *2 ");
}

Test(shard_views, the_summary_counts_slots_and_jobs) {
    struct shard_summary summary;
    state->records[FAR].is_unreachable = state->records[GONE].is_unreachable = true;
    add_job(JOB_FAILED, (struct slot_range){0, 0});
    add_job(JOB_RUNNING, (struct slot_range){90, 99})->next_slot = 94;
    state->step = (struct shard_step){.phase = STEP_GIVEN, .range = {90, 93}, .given_wall_ms = 900};
    assign(state->step.range, NEAR);
    shard_summary_read(state, 1000, &summary);
    cr_expect(summary.shards == 4 && summary.unreachable_shards == 1);
    cr_expect_eq(summary.slots[SHARD_SELF], 97);
    cr_expect_eq(summary.unavailable_slots, 100 + SLOT_COUNT - 310);
    cr_expect(summary.unconfirmed_slots == 4 && summary.unconfirmed_ms == 100);
    cr_expect(summary.open_jobs == 1 && summary.pending_slots == 6);
    cr_expect(summary.last_failure_ms == 7999 && !summary.has_last_job_failed);

    state->step = (struct shard_step){.phase = STEP_FROZEN, .range = {94, 95}};
    state->records[FAR].import = (struct shard_import){.step = 1, .range = {200, 202}, .size = 3};
    buffer_append_bytes(&state->records[FAR].import.keys, BYTES("abc"));
    shard_state_update_statuses(state);
    shard_summary_read(state, 1000, &summary);
    cr_expect(summary.frozen_slots == 2 && summary.unconfirmed_slots == 0);
    cr_expect(summary.arriving_slots == 3 && summary.staged_bytes == 3);
}

static const char *list_jobs(const char *obstacle) {
    struct buffer out = {0};
    struct migration_listing listing = {.state = state, .source_node = "me", .obstacle = obstacle};
    migration_reply_jobs(&listing, &(struct reply){.out = &out, .protocol = 3});
    return flatten(&out);
}

Test(shard_views, jobs_are_listed_newest_first) {
    cr_expect_str_eq(list_jobs(""), "*0 ");
    struct shard_job *first = add_job(JOB_RUNNING, (struct slot_range){1, 5});
    buffer_append(&first->ranges, &(struct slot_range){9, 9}, sizeof(struct slot_range));
    first->next_slot = 3;
    first->moved_keys = 8;
    memcpy(first->reason, "aborted", sizeof("aborted"));
    add_job(JOB_WAITING, (struct slot_range){20, 30});
    expect_in(list_jobs(""), "*2 %16 name ");
    expect_in(list_jobs(""), "moved_bytes :0 evicted_keys :0 %16 name ");
    const char *all = list_jobs("");
    cr_expect_lt(strstr(all, "slot_ranges 20-30 "), strstr(all, "slot_ranges 1-5 9-9 "));
    expect_in(all, "source_node me create_time :5 last_update_time :7 last_ack_time :7 state "
                   "snapshotting message aborted cow_size :0 remaining_repl_size :0 "
                   "moved_slots :2 moved_keys :8 ");
    expect_in(list_jobs("no answer"), "state snapshotting message no answer ");
    expect_in(list_jobs("no answer"), "state waiting-to-snapshot message  cow_size ");

    state->step = (struct shard_step){.phase = STEP_GIVEN, .job = state->jobs[0].number};
    expect_in(list_jobs("no answer"), "state snapshotting message no answer ");
    state->jobs[0].state = JOB_CANCELLED;
    expect_in(list_jobs("no answer"), "waiting-to-snapshot message the target of an earlier ");
}

/* Words are separated by spaces, and "@x" is the id of node x. Returns the error, or else each
 * job's node and ranges. */
static const char *translate(const char *line) {
    struct bytes args[WORDS_MAX];
    char ids[WORDS_MAX][SHARD_ID_SIZE];
    uint32_t count = 0;
    for (const char *at = line; *at != '\0'; count++, at += strspn(at, " ")) {
        args[count] = bytes_of(at, strcspn(at, " "));
        at += args[count].size;
        if (args[count].data[0] != '@') continue;
        shard_format_id((char[SHARD_UUID_SIZE]){args[count].data[1]}, ids[count]);
        args[count] = bytes_of_text(ids[count]);
    }
    struct migration_request request = {.args = args, .count = count, .own = &own, .state = state};
    struct log_arguments *jobs = log_arguments_create();
    struct buffer out = {0};
    if (migration_request_translate(&request, jobs, &(struct reply){.out = &out, .protocol = 2})) {
        cr_assert_eq(out.size, 0);
        log_arguments_end(jobs);
        for (uint32_t i = 0; i < jobs->count; i += 2) {
            buffer_append_format(&out, "%c\r\n", jobs->args[i].data[0]);
            for (struct wire wire = {.rest = jobs->args[i + 1]}; wire.rest.size > 0;) {
                struct slot_range range = slot_range_take(&wire);
                cr_assert_not(wire.is_malformed, "%s", line);
                buffer_append_format(&out, "%u-%u\r\n", range.first, range.last);
            }
        }
    }
    log_arguments_destroy(jobs);
    return flatten(&out);
}

Test(shard_views, migrateslots_is_translated_or_refused) {
    static const char *const cases[][2] = {
        {"SLOTSRANGE 0 16383 NODE @n", "n 0-16383 "},
        {"slotsrange 7 9 1 1 node @o SLOTSRANGE 2 3 NODE @f", "o 7-9 1-1 f 2-3 "},
        {"SLOTSRANGE 1", "-ERR No end slot for final slot range "},
        {"SLOTSRANGE 1 2", "-ERR syntax error "},
        {"SLOTSRANGE 1 2 NODE", "-ERR syntax error "},
        {"SLOTSRANGE 1 2 NODE @n x", "-ERR syntax error "},
        {"SLOTS 1 2 NODE @n", "-ERR syntax error "},
        {"SLOTSRANGE NODE @n", "-ERR No slot ranges specified "},
        {"SLOTSRANGE 1 NODE @n", "-ERR Invalid or out of range slot "},
        {"SLOTSRANGE -1 2 NODE @n", "-ERR Invalid or out of range slot "},
        {"SLOTSRANGE 1 16384 NODE @n", "-ERR Invalid or out of range slot "},
        {"SLOTSRANGE 3 2 NODE @n", "-ERR Start slot number 3 is greater than end slot number 2. "},
        {"SLOTSRANGE 9 9 1 5 3 8 NODE @n",
         "-ERR Slot range 3-8 overlaps with previous range 1-5. "},
        {"SLOTSRANGE 1 2 NODE @n SLOTSRANGE 2 3 NODE @f",
         "-ERR Slot ranges in migrations overlap "},
        {"SLOTSRANGE 1 2 NODE abc", "-ERR Invalid node name: abc "},
        {"SLOTSRANGE 1 2 NODE @s", "-ERR Target node can not be this node. "},
        {"SLOTSRANGE 1 2 NODE @t", "-ERR Target node can not be in this shard. "},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(translate(cases[i][0]), cases[i][1], "%s: %s", cases[i][0], text.data);
    expect_in(translate("SLOTSRANGE 1 2 NODE @z"), "-ERR Unknown node name: ");
}

Test(shard_views, any_arguments_give_one_error_or_valid_ranges) {
    static const char *const words[] = {"SLOTSRANGE", "NODE @n", "NODE",
                                        "0 1",        "2 16383", "5",
                                        "65537",      "-1",      "NODE @f SLOTSRANGE"};
    struct random random;
    uint32_t accepted = 0;
    random_init(&random, 1);
    for (int round = 0; round < 3000; round++) {
        struct buffer line = {0};
        buffer_append_format(&line, "SLOTSRANGE");
        for (uint64_t left = random_below(&random, 6); left > 0; left--)
            buffer_append_format(&line, " %s", words[random_below(&random, COUNT_OF(words))]);
        buffer_append_byte(&line, '\0');
        const char *result = translate(line.data);
        accepted += result[0] != '-';
        cr_assert(result[0] != '\0' && strstr(result + 1, "-ERR") == NULL, "%s", line.data);
        buffer_clear(&line);
    }
    cr_expect_gt(accepted, 0);
}
