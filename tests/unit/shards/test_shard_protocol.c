/* test_shard_protocol.c: how groups meet and forget each other, and what they do with messages that
 * are malformed or out of place. The key "b" is in slot 3300. */
#include <criterion/criterion.h>

#include "src/replica/shards/group_summary.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/scripts/libraries.h"
#include "storages/shards/shard_report.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, C };
enum { MS = 1000, SECOND = 1000 * MS };

static const struct slot_range moving = {3300, 3300};
static struct shard_box box;

/* A and B are shards, and C has met nobody. */
static void begin(void) {
    shard_box_begin(&box, 3, 1);
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    AWAIT(shard_box_state(&box, A)->record_count == 2);
    shard_box_run(&box, 100 * MS);
}

static void end(void) {
    shard_box_end(&box);
}

static struct replica *leader(uint32_t group) {
    return shard_box_replica(&box, group);
}

static struct shard_address address_of(uint32_t group) {
    return (struct shard_address){.port = 1, .host = {(char)('a' + group)}};
}

static const struct shard_record *record_of(uint32_t group, uint32_t seen_by) {
    const struct shard_state *state = shard_box_state(&box, seen_by);
    struct shard_id id = shards_own_id(leader(group));
    uint8_t index = shard_state_find(state, &id);
    cr_assert_neq(index, SHARD_NOBODY);
    return &state->records[index];
}

static const char *set_cluster_mode(uint32_t group, const char *value) {
    return SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SET"), BYTES("cluster-enabled"),
                          bytes_of_text(value));
}

static void forget(uint32_t group, uint32_t forgotten) {
    EXPECT(SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, forgotten)),
           "+OK");
}

static void forget_by_force(uint32_t group, uint32_t lost) {
    box.is_cut[lost] = true;
    AWAIT(record_of(lost, group)->is_unreachable);
    EXPECT(SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, lost), BYTES("FORCE")),
           "+OK");
}

/* A logs a report that lists `count` new shards without nodes. Only its sender is not forgotten if
 * `standing` is odd. */
static void add_shards(char prefix, uint32_t count, uint32_t standing) {
    struct shard_state *state =
        shard_state_create(&shard_box_state(&box, A)->cluster, &(struct shard_id){{prefix}});
    for (; state->record_count < count; state->record_count++)
        state->records[state->record_count] = (struct shard_record){
            .id = {{prefix, (char)state->record_count}}, .standing = standing};
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_REPORT);
    shard_report_write(state, &(struct shard_self){0}, &entry);
    shard_state_destroy(state);
    cr_assert_neq(shards_propose_buffer(leader(A), &entry), 0);
    shard_box_run(&box, 10 * MS);
}

/* --- MEET ------------------------------------------------------------------------------------- */

#define IS_OWN                                                                                     \
    "-ERR that node's group is this node's own: to add a node, start it with --join or use RAFT "  \
    "ADD"
#define IS_A_SHARD                                                                                 \
    "-ERR this group is a shard of another cluster already: send CLUSTER MEET to the new group. "  \
    "If this one is the only shard, CONFIG SET cluster-enabled no and then yes resets it"

Test(shard_meet, is_refused_for_a_node_of_the_same_group, .init = begin, .fini = end) {
    EXPECT(shard_box_meet(&box, A, A), IS_OWN);
    EXPECT(shard_box_meet(&box, C, C), IS_OWN);
    cr_expect_null(shard_box_state(&box, C));
}

Test(shard_meet, is_refused_in_the_wrong_direction, .init = begin, .fini = end) {
    EXPECT(shard_box_meet(&box, A, C), IS_A_SHARD);
    cr_expect_null(shard_box_state(&box, C));
    EXPECT(shard_box_meet(&box, C, A), "+OK");
}

Test(shard_meet, is_refused_between_two_clusters, .init = begin, .fini = end) {
    struct buffer entry = {0};
    struct shard_id ids[] = {{"other cluster"}, shards_own_id(leader(C))};
    wire_put_u8(&entry, SHARD_ENTRY_FOUND);
    buffer_append(&entry, ids, sizeof(ids));
    cr_assert_neq(shards_propose_buffer(leader(C), &entry), 0);
    AWAIT(shard_box_state(&box, C) != NULL);
    EXPECT(shard_box_meet(&box, C, A), IS_A_SHARD);
    cr_expect(shard_state_owns(shard_box_state(&box, C), 0));
}

Test(shard_meet, is_refused_if_the_new_group_has_keys, .init = begin, .fini = end) {
    EXPECT(SHARD_BOX_CALL(&box, C, BYTES("SET"), BYTES("b"), BYTES("1")), "+OK");
    EXPECT(shard_box_meet(&box, C, A), "-ERR this group has keys, and only an empty group can "
                                       "join: send CLUSTER MEET to the new group");
}

Test(shard_meet, is_refused_without_cluster_mode, .fini = end) {
    shard_box_begin(&box, 2, 1);
    EXPECT(set_cluster_mode(A, "0"), "+OK");
    EXPECT(shard_box_meet(&box, A, B), "-ERR this group has cluster support disabled");
    EXPECT(shard_box_meet(&box, B, A), "-ERR that node's group has cluster support disabled");
    cr_expect(shard_box_state(&box, A) == NULL && shard_box_state(&box, B) == NULL);
}

Test(shard_meet, is_refused_by_a_forgotten_shard_until_it_joins_again, .init = begin, .fini = end) {
    forget(A, B);
    AWAIT(shard_is_forgotten(record_of(B, B)));
    EXPECT(shard_box_meet(&box, C, B), "-ERR that node's group has been forgotten by its cluster");
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    EXPECT(shard_box_meet(&box, C, B), "+OK");
    AWAIT(shard_state_count_listed(shard_box_state(&box, A)) == 3);
}

Test(shard_meet, undoes_a_forget_that_the_shard_has_not_seen, .init = begin, .fini = end) {
    box.is_cut[B] = true;
    forget(A, B);
    shard_box_run(&box, 10 * MS);
    box.is_cut[B] = false;
    cr_assert_not(shard_is_forgotten(record_of(B, B)));
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    AWAIT(record_of(B, A)->standing == 2);
}

Test(shard_meet, is_refused_by_a_full_cluster_except_for_a_member, .init = begin, .fini = end) {
    add_shards('x', SHARDS_MAX - 2, 0);
    EXPECT(shard_box_meet(&box, C, A),
           "-ERR that node's group is in a cluster that has the maximum of 64 shards");
    EXPECT(shard_box_meet(&box, B, A), "+OK");
}

#define TOO_OPEN                                                                                   \
    "-ERR that node's group requires a password, but this group admits clients without one: give " \
    "this group a password first"

static void close_default_user(uint32_t group) {
    EXPECT(SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("USER"), BYTES("default"),
                          BYTES("allchannels"), BYTES("resetpass")),
           "+OK");
}

Test(shard_meet, is_refused_if_only_the_new_group_is_open, .init = begin, .fini = end) {
    close_default_user(A);
    EXPECT(shard_box_meet(&box, C, A), TOO_OPEN);
    cr_expect_null(shard_box_state(&box, C));
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    forget(A, B);
    AWAIT(!shard_state_is_listed(shard_box_state(&box, B), SHARD_SELF));
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("RAFT"), BYTES("USER"), BYTES("default"),
                          BYTES("allchannels"), BYTES("nopass")),
           "+OK");
    EXPECT(shard_box_meet(&box, B, A), TOO_OPEN);
    close_default_user(C);
    EXPECT(shard_box_meet(&box, C, A), "+OK");
}

Test(shard_meet, names_what_differs, .init = begin, .fini = end) {
    struct buffer parts = {0};
    replica_meet_differences(leader(B), &parts);
    cr_expect_eq(parts.size, 0);
    close_default_user(C);
    storages_put_library(replica_storages(leader(C)), BYTES("one"), BYTES("#!lua name=one\n"));
    EXPECT(
        SHARD_BOX_CALL(&box, C, BYTES("RAFT"), BYTES("SET"), BYTES("lfu-decay-time"), BYTES("7")),
        "+OK");
    EXPECT(shard_box_meet(&box, C, A), "+OK");
    replica_meet_differences(leader(C), &parts);
    cr_expect(bytes_equal(buffer_bytes(&parts), BYTES("users, functions, settings")));
    buffer_clear(&parts);
}

Test(shard_meet, fails_when_the_node_gets_another_one, .init = begin, .fini = end) {
    struct shard_address address = address_of(B);
    uint64_t ticket = replica_meet_begin(leader(C), &address);
    EXPECT(shard_box_meet(&box, C, A), "+OK");
    struct bytes answer;
    cr_expect_eq(replica_meet_poll(leader(C), ticket, &answer), MEET_REFUSED);
    cr_expect(bytes_equal(answer, BYTES("ERR another CLUSTER MEET was sent to this node")));
}

/* --- forgotten shards ------------------------------------------------------------------------- */

static void expect_failed_job(const char *reason) {
    AWAIT(shard_state_open_job(shard_box_state(&box, A)) == NULL);
    cr_expect_eq(shard_box_state(&box, A)->jobs[0].state, JOB_FAILED);
    EXPECT(shard_box_state(&box, A)->jobs[0].reason, reason);
    cr_expect_eq(shard_box_state(&box, A)->statuses[moving.first], SLOT_OWNED);
}

/* A has a job towards B, and learns that C has forgotten B. */
static void forget_the_target(void) {
    shard_box_meet_all(&box);
    box.is_cut[B] = true;
    EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
    forget(C, B);
    AWAIT(shard_is_forgotten(record_of(B, A)));
}

Test(shard_forget, fails_a_job_whose_target_is_forgotten, .init = begin, .fini = end) {
    forget_the_target();
    box.is_cut[A] = true;
    box.is_cut[B] = false;
    AWAIT(shard_is_forgotten(record_of(B, B)));
    box.is_cut[A] = false;
    expect_failed_job("the target shard has been forgotten");
}

Test(shard_forget, fails_a_job_whose_target_has_lost_its_record, .init = begin, .fini = end) {
    forget_the_target();
    add_shards('x', SHARD_RECORDS_MAX - 3, 1);
    add_shards('y', 1, 0);
    expect_failed_job("the target is not known any more");
}

Test(shard_forget, inherits_slots_only_when_all_shards_confirm, .init = begin, .fini = end) {
    shard_box_meet_all(&box);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("SET"), BYTES("b"), BYTES("1")), "+OK");
    shard_box_migrate(&box, A, B, moving);
    box.is_cut[C] = true;
    forget_by_force(A, B);
    shard_box_run(&box, 2 * SECOND);
    cr_expect_not(shard_state_owns(shard_box_state(&box, A), moving.first));
    box.is_cut[C] = false;
    AWAIT(shard_state_owns(shard_box_state(&box, A), moving.first));
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("GET"), BYTES("b")), "$-1");
    box.is_cut[B] = false;
    AWAIT(!shard_state_owns(shard_box_state(&box, B), moving.first));
}

Test(shard_forget, inherits_slots_without_asking_a_forgotten_shard, .init = begin, .fini = end) {
    shard_box_meet_all(&box);
    shard_box_migrate(&box, A, B, moving);
    box.is_cut[C] = true;
    forget(A, C);
    forget_by_force(A, B);
    AWAIT(shard_state_owns(shard_box_state(&box, A), moving.first));
}

/* --- messages --------------------------------------------------------------------------------- */

#define ZEROS_8 "\0\0\0\0\0\0\0\0"

/* Returns the body of a message, which send() passes on. */
static struct buffer *compose(uint32_t from, uint32_t to, uint8_t kind) {
    struct shard_address address = address_of(to);
    struct shard_id id = shards_own_id(leader(to));
    return shards_send_to(leader(from), &address, &id, (enum shard_message_kind)kind);
}

static enum error send(uint32_t from) {
    struct shard_message *message = replica_next_shard_message(leader(from));
    struct replica_box *group = &box.groups[message->to.host[0] - 'a'];
    enum error error = replica_shard_message(group->replicas[1], buffer_bytes(&message->body),
                                             replica_box_moment(group, 1));
    shard_message_destroy(message);
    return error;
}

static void expect_no_effect(uint32_t group, uint64_t last_index, size_t row) {
    struct replica *replica = box.groups[group].replicas[1];
    cr_expect_eq(raft_last_index(replica->raft), last_index, "row %zu", row);
    cr_expect_null(replica_next_shard_message(replica), "row %zu", row);
}

Test(shard_messages, have_no_effect_if_their_body_is_malformed, .init = begin, .fini = end) {
    static const struct {
        uint8_t kind;
        struct bytes body;
    } cases[] = {
        {MESSAGE_MEET, BYTES("")},
        {MESSAGE_REDIRECT, BYTES("\1")},
        {MESSAGE_REPORT, BYTES("")},
        {MESSAGE_REPORT, BYTES("\1" ZEROS_8)},
        {MESSAGE_PIECE, BYTES(ZEROS_8)},
        {MESSAGE_SPARE_PIECE, BYTES(ZEROS_8)},
        {MESSAGE_TAKE, BYTES(ZEROS_8)},
        {MESSAGE_PROGRESS, BYTES(ZEROS_8)},
        {MESSAGE_PROGRESS, BYTES(ZEROS_8 ZEROS_8 ZEROS_8 "\4")},
        {MESSAGE_RELAY, BYTES("")},
        {MESSAGE_RELAY, BYTES(ZEROS_8 "\1")},
        {MESSAGE_RELAYED, BYTES(ZEROS_8)},
        {MESSAGE_RELAYED, BYTES(ZEROS_8 ZEROS_8 ZEROS_8 "\0" ZEROS_8)},
        {MESSAGE_MEET_ANSWER, BYTES(ZEROS_8)},
        {MESSAGE_MEET_ANSWER, BYTES(ZEROS_8 "\3")},
        {MESSAGE_MEET_ANSWER, BYTES("nonce...\1")},
        {MESSAGE_MEET_ANSWER, BYTES("nonce...\5")},
        {MESSAGE_CHALLENGE, BYTES("")},
        {MESSAGE_CHALLENGE, BYTES("\1" ZEROS_8)},
        {MESSAGE_FETCH, BYTES(ZEROS_8)},
        {MESSAGE_CATALOG, BYTES(ZEROS_8)},
        {MESSAGE_CLAIM, BYTES("\1")},
        {MESSAGE_CUT, BYTES(ZEROS_8)},
        {MESSAGE_CUT_ANSWER, BYTES(ZEROS_8)},
    };
    uint64_t last_index = raft_last_index(leader(A)->raft);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        buffer_append_bytes(compose(B, A, cases[i].kind), cases[i].body);
        cr_expect_eq(send(B), ERROR_MALFORMED, "row %zu", i);
        expect_no_effect(A, last_index, i);
    }
    static const struct {
        uint8_t kind, author;
        struct bytes status;
    } reports[] = {{MESSAGE_REPORT, A, BYTES("")},
                   {MESSAGE_CHALLENGE, A, BYTES("")},
                   {MESSAGE_REPORT, B, BYTES("\1")}};
    for (size_t i = 0; i < COUNT_OF(reports); i++) {
        struct buffer *body = compose(B, A, reports[i].kind);
        wire_put_u8(body, 1);
        reports_write(leader(reports[i].author), body);
        buffer_append_bytes(body, reports[i].status);
        cr_expect_eq(send(B), ERROR_MALFORMED, "report %zu", i);
        expect_no_effect(A, last_index, COUNT_OF(cases) + i);
    }
}

Test(shard_messages, need_a_whole_envelope_of_a_known_format, .init = begin, .fini = end) {
    compose(B, A, MESSAGE_MEET)->size--;
    cr_expect_eq(send(B), ERROR_MALFORMED);
    compose(B, A, MESSAGE_MEET)->data[0]++;
    cr_expect_eq(send(B), ERROR_VERSION);
}

Test(shard_messages, are_ignored_if_their_kind_is_unknown, .init = begin, .fini = end) {
    uint64_t last_index = raft_last_index(leader(A)->raft);
    (void)compose(B, A, UINT8_MAX);
    cr_expect_eq(send(B), ERROR_NONE);
    expect_no_effect(A, last_index, 0);
}

Test(shard_messages, are_ignored_if_they_come_from_the_own_shard, .init = begin, .fini = end) {
    uint64_t last_index = raft_last_index(leader(A)->raft);
    shard_take_write(&(struct shard_take){.step = 1}, compose(A, A, MESSAGE_TAKE));
    cr_expect_eq(send(A), ERROR_NONE);
    expect_no_effect(A, last_index, 0);
}

Test(shard_messages, do_not_end_a_meeting_if_they_are_malformed, .init = begin, .fini = end) {
    struct shard_address address = address_of(A);
    struct bytes answer;
    uint64_t ticket = replica_meet_begin(leader(C), &address);
    cr_assert_eq(replica_meet_poll(leader(C), ticket, &answer), MEET_WAITING);
    static const uint8_t kinds[] = {MESSAGE_WELCOME, MESSAGE_REDIRECT};
    for (size_t i = 0; i < COUNT_OF(kinds); i++) {
        struct buffer *out = compose(A, C, MESSAGE_MEET_ANSWER);
        buffer_append_u64(out, leader(C)->shard_links->meeting.nonce);
        wire_put_u8(out, kinds[i]);
        cr_expect_eq(send(A), ERROR_MALFORMED);
    }
    AWAIT(replica_meet_poll(leader(C), ticket, &answer) == MEET_ANSWERED);
}

Test(shard_meet, is_malformed_without_a_summary_and_a_nonce, .init = begin, .fini = end) {
    wire_put_u8(compose(C, A, MESSAGE_MEET), 1);
    cr_expect_eq(send(C), ERROR_MALFORMED);
    static const char with_nonce_0[1 + GROUP_SUMMARY_SIZE + sizeof(uint64_t)] = {1};
    buffer_append(compose(C, A, MESSAGE_MEET), with_nonce_0, sizeof(with_nonce_0));
    cr_expect_eq(send(C), ERROR_MALFORMED);
}

/* C begins a MEET. Returns the answer of the node at `address`, which is not delivered. */
static struct shard_message *hold_answer(uint32_t asked, struct shard_address address,
                                         uint64_t *ticket) {
    struct bytes answer;
    *ticket = replica_meet_begin(leader(C), &address);
    cr_assert_eq(replica_meet_poll(leader(C), *ticket, &answer), MEET_WAITING);
    struct shard_message *request = leader(C)->shard_links->first;
    request->to = address_of(asked);
    cr_assert_eq(send(C), ERROR_NONE);
    return replica_next_shard_message(leader(asked));
}

static enum meet_progress progress_after(struct shard_message *message, uint64_t ticket) {
    struct bytes answer;
    cr_assert_eq(replica_shard_message(leader(C), buffer_bytes(&message->body),
                                       replica_box_moment(&box.groups[C], 1)),
                 ERROR_NONE);
    shard_message_destroy(message);
    return replica_meet_poll(leader(C), ticket, &answer);
}

Test(shard_meet, ignores_a_late_answer_of_another_group, .init = begin, .fini = end) {
    uint64_t ticket;
    struct shard_message *late = hold_answer(A, address_of(A), &ticket);
    struct shard_message *due = hold_answer(B, address_of(B), &ticket);
    cr_expect_eq(progress_after(late, ticket), MEET_WAITING);
    cr_expect_eq(progress_after(due, ticket), MEET_ANSWERED);
}

Test(shard_meet, ignores_a_late_refusal_of_the_same_group, .init = begin, .fini = end) {
    uint64_t ticket;
    close_default_user(A);
    struct shard_message *late = hold_answer(A, address_of(A), &ticket);
    close_default_user(C);
    struct shard_message *due = hold_answer(A, address_of(A), &ticket);
    cr_expect_eq(progress_after(late, ticket), MEET_WAITING);
    cr_expect_eq(progress_after(due, ticket), MEET_ANSWERED);
}

Test(shard_messages, cannot_confirm_more_bytes_than_a_step_has, .init = begin, .fini = end) {
    const struct shard_export *export = &leader(A)->shard_links->export;
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("SET"), BYTES("b"), BYTES("1")), "+OK");
    leader(A)->config.shards.piece_bytes = 1;
    EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
    AWAIT(export->copy.keys.size > 0);
    struct buffer *progress = compose(B, A, MESSAGE_PROGRESS);
    buffer_append_u64(progress, export->step);
    buffer_append_u64(progress, 0);
    buffer_append_u64(progress, export->copy.keys.size + 1);
    wire_put_u8(progress, IMPORT_GO_ON);
    cr_expect_eq(send(B), ERROR_NONE);
    cr_expect_lt(export->staged_bytes, export->copy.keys.size);
    AWAIT(shard_box_state(&box, A)->jobs[0].state == JOB_SUCCEEDED);
}

Test(shard_messages, need_a_driver_that_lists_the_nodes, .init = begin, .fini = end) {
    leader(A)->config.shards.list_members = NULL;
    uint64_t bytes = box.bytes_to[B];
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), BYTES("text")), ":0");
    shard_box_run(&box, 2 * SECOND);
    cr_expect_eq(box.bytes_to[B], bytes);
}
