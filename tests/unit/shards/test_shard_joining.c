/* test_shard_joining.c: how a group enters and leaves a cluster: the rounds of `cluster-meet`, and
 * whether it then shares the catalog. The keys b and c are in the slots 3300 and 7365. */
#include "src/replica/shards/shards_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/catalog_invitations.h"
#include "storages/shards/claim_commands.h"
#include "tests/unit/shards/gateway_fixture.h"

#define NOT_SERVED "-CLUSTERDOWN Hash slot not served"
#define ADD_USER(name) "RAFT USER " name " allchannels on\r\n"

static const struct slot_range low = {0, 4999}, middle = {5000, 9999};
static const struct shard_address at_a = {.host = "a", .port = 1}, at_b = {.host = "b", .port = 1};
static struct buffer argument;

static void finish(void) {
    buffer_clear(&argument);
    end();
}

TestSuite(joining, .fini = finish);
TestSuite(sharing, .fini = finish);

static struct replica *leader(uint32_t group) {
    return shard_box_replica(&box, group);
}

static const struct shard_claims *claims_of(uint32_t group) {
    return &shard_box_state(&box, group)->claims;
}

static const char *run_shards(uint32_t group, const char *action, struct bytes bytes) {
    return SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SHARDS"), bytes_of_text(action),
                          bytes);
}

static void set_cluster_mode(uint32_t group, const char *value) {
    EXPECT(SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SET"), BYTES("cluster-enabled"),
                          bytes_of_text(value)),
           "+OK");
}

/* --- rounds ----------------------------------------------------------------------------------- */

/* Does not wait for the reply. */
static struct client *send_claim(uint32_t group, struct slot_range range, uint8_t flags) {
    struct claim_request request = {.flags = flags, .cluster = {"first"}};
    memset(&request.self, (int)('A' + group), sizeof(request.self));
    memset(&request.slots[range.first], true, range.last + 1u - range.first);
    struct buffer bytes = {0};
    claim_request_write(&request, &bytes);
    const struct bytes args[] = {BYTES("RAFT"), BYTES("SHARDS"), BYTES("CLAIM"),
                                 buffer_bytes(&bytes)};
    struct client *client = connect_to(group, false);
    shard_box_send(&box, group, client->box, args, COUNT_OF(args));
    buffer_clear(&bytes);
    return client;
}

static void claim(uint32_t group, struct slot_range range, uint8_t flags) {
    EXPECT(next(send_claim(group, range, flags)), "+OK");
}

/* Returns the action, whose argument is then in `argument`, or an empty text. */
static const char *poll_with(uint32_t group, const struct shard_address *address) {
    argument.size = 0;
    const char *action = replica_join_poll(leader(group), address, address != NULL, &argument);
    return action == NULL ? "" : action;
}

static void expect_action(uint32_t group, const struct shard_address *address, const char *action) {
    AWAIT(strcmp(poll_with(group, address), action) == 0);
    EXPECT(run_shards(group, action, buffer_bytes(&argument)), "+OK");
}

static void expect_silence(uint32_t group, uint32_t ms) {
    uint64_t bytes = box.bytes_to[A];
    for (uint32_t i = 0; i < ms; i++) {
        EXPECT(poll_with(group, &at_a), "");
        shard_box_run(&box, MS);
    }
    cr_expect_eq(box.bytes_to[A], bytes);
}

Test(joining, a_group_without_addresses_forms_a_cluster_at_once) {
    shard_box_begin(&box, 1, 1);
    claim(A, middle, 0);
    EXPECT(poll_with(A, NULL), "CLAIM");
    EXPECT(run_shards(A, "CLAIM", buffer_bytes(&argument)), "+OK");
    EXPECT(call(A, "SET", "c", "1"), "+OK");
    EXPECT(call(A, "SET", "b", "1"), NOT_SERVED);
}

Test(joining, another_name_of_the_own_node_is_no_refusal) {
    shard_box_begin(&box, 1, 1);
    claim(A, low, 0);
    expect_action(A, &(struct shard_address){.host = "alias", .port = 1}, "CLAIM");
    EXPECT(call(A, "SET", "b", "1"), "+OK");
}

Test(joining, a_new_list_of_addresses_is_asked_from_its_start) {
    const struct shard_address outdated[] = {at_b, {.host = "gone", .port = 1}};
    shard_box_begin(&box, 2, 1);
    claim(A, middle, CLAIM_FIRST);
    claim(B, low, 0);
    AWAIT(replica_join_poll(leader(B), outdated, COUNT_OF(outdated), &argument) == NULL &&
          leader(B)->shard_links->claiming.next_address == 1);
    EXPECT(poll_with(B, &at_a), "");
    expect_action(B, &at_a, "JOIN");
}

#define OUTSIDE                                                                                    \
    "this group has keys in slot 3300, outside of its claim: widen the claim with CLUSTER "        \
    "CLAIMSLOTS, or add DISCARD to delete them"

/* The claim of the directives is accepted before the keys are indexed by slot. */
Test(joining, keys_outside_of_the_first_claim_are_reported) {
    shard_box_begin(&box, 2, 1);
    claim(A, low, CLAIM_FIRST);
    set_cluster_mode(B, "0");
    EXPECT(call(B, "EVAL", "for i = 1, 50000 do redis.call('SET', '{b}' .. i, 1) end", "0"), "$-1");
    (void)send_claim(B, middle, CLAIM_INITIAL);
    while (shard_box_state(&box, B) == NULL)
        replica_box_run(&box.groups[B], 1);
    EXPECT(poll_with(B, &at_a), "");
    shard_box_run(&box, 10 * MS);
    EXPECT(claims_of(B)->problem, "");
    expect_silence(B, 10);
    EXPECT(claims_of(B)->problem, OUTSIDE);
    EXPECT(shard_box_meet(&box, B, A), "-ERR " OUTSIDE);
    claim(B, middle, CLAIM_DISCARD);
    expect_action(B, &at_a, "JOIN");
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("DBSIZE")), ":0");
}

Test(joining, no_round_begins_while_keys_are_deleted) {
    shard_box_begin(&box, 2, 3);
    claim(A, low, CLAIM_FIRST);
    EXPECT(call(B, "EVAL", "for i = 1, 6 do redis.call('SETRANGE', '{b}' .. i, 6e5, 1) end", "0"),
           "$-1");
    (void)send_claim(B, middle, CLAIM_DISCARD);
    while (shard_box_state(&box, B) == NULL)
        replica_box_run(&box.groups[B], 1);
    memset(box.groups[B].starved, true, sizeof(box.groups[B].starved));
    uint64_t last_index = raft_last_index(leader(B)->raft);
    expect_silence(B, 300);
    cr_expect_leq(raft_last_index(leader(B)->raft), last_index + 1);
    memset(box.groups[B].starved, false, sizeof(box.groups[B].starved));
    expect_action(B, &at_a, "JOIN");
}

Test(joining, a_wiped_group_does_not_replace_its_former_shard) {
    shard_box_begin(&box, 3, 1);
    claim(A, low, CLAIM_FIRST);
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    AWAIT(shard_box_state(&box, A)->record_count == 2);
    move(A, B, "b");
    box.is_cut[B] = true;
    box.addresses[C] = at_b;
    claim(C, middle, 0);
    AWAIT(poll_with(C, &at_a)[0] != '\0' || claims_of(C)->problem[0] != '\0');
    EXPECT(claims_of(C)->problem,
           "b:1 belongs to a shard that has lost its data: start it from its old directories, or "
           "stop its nodes and run hamok shard remove --lost");
    cr_expect(claims_of(C)->is_joining);
}

Test(joining, an_operators_meet_goes_first) {
    shard_box_begin(&box, 3, 1);
    claim(A, low, CLAIM_FIRST);
    claim(B, middle, 0);
    box.is_cut[A] = true;
    EXPECT(poll_with(B, &at_a), "");
    shard_box_run(&box, MS);
    box.is_cut[A] = false;
    uint64_t ticket =
        replica_meet_begin(leader(B), &(struct shard_address){.host = "z", .port = 1});
    expect_silence(B, 4900);
    struct bytes answer;
    cr_expect_eq(replica_meet_poll(leader(B), ticket, &answer), MEET_WAITING);
    expect_action(B, &at_a, "JOIN");
}

Test(joining, a_refused_join_is_reported_and_repeated_later) {
    shard_box_begin(&box, 2, 3);
    claim(A, low, CLAIM_FIRST);
    claim(B, middle, 0);
    AWAIT(strcmp(poll_with(B, &at_a), "JOIN") == 0);
    claim(B, low, 0);
    const char *reply = run_shards(B, "JOIN", buffer_bytes(&argument));
    cr_assert_not_null(strstr(reply, "claims slot 0, which is not vacant"), "%s", reply);
    replica_join_failed(replica_of(connect_to(B, false)), BYTES("ERR on a former leader"));
    replica_join_failed(leader(B), BYTES("ERR the first"));
    replica_join_failed(leader(B), BYTES("ERR while the first is in flight"));
    expect_silence(B, 900);
    EXPECT(claims_of(B)->problem, "the first");
    claim(B, middle, 0);
    expect_action(B, &at_a, "JOIN");
    replica_join_failed(leader(B), BYTES("ERR after the join"));
    shard_box_run(&box, 10 * MS);
    EXPECT(claims_of(B)->problem, "");
}

/* The other shards still know how many messages it has relayed in this term. */
Test(joining, messages_arrive_after_a_group_has_left_and_joined_again) {
    shard_box_begin(&box, 2, 1);
    struct client *subscriber = connect_to(A, false);
    EXPECT(ask(subscriber, "SUBSCRIBE c\r\n"), "*3 $9 subscribe $1 c :1");
    for (uint32_t round = 0; round < 2; round++) {
        EXPECT(shard_box_meet(&box, B, A), "+OK");
        shard_box_run(&box, 2 * SECOND);
        EXPECT(call(B, "PUBLISH", "c", "x"), ":0");
        EXPECT(after(100 * MS, subscriber), "*3 $7 message $1 c $1 x");
        EXPECT(run_shards(A, "FORGET", shard_box_node(&box, B)), "+OK");
        AWAIT(!shard_state_is_listed(shard_box_state(&box, B), SHARD_SELF));
        set_cluster_mode(B, "0");
        shard_box_run(&box, 50 * MS);
        set_cluster_mode(B, "1");
    }
}

/* --- the catalog ------------------------------------------------------------------------------ */

/* Like `requirepass` in a node's file before the log has it. */
static bool requires_login(void *context) {
    (void)context;
    return true;
}

static bool shares(uint32_t group) {
    return shard_state_shares_catalog(shard_box_state(&box, group));
}

static bool has_user(uint32_t group, const char *name) {
    return storages_find_user(replica_storages(leader(group)), bytes_of_text(name)) != NULL;
}

static uint8_t index_of(uint32_t group, uint32_t seen_by) {
    struct shard_id id = shards_own_id(leader(group));
    return shard_state_find(shard_box_state(&box, seen_by), &id);
}

static void force(uint32_t group, uint32_t lost) {
    box.is_cut[lost] = true;
    AWAIT(shard_box_state(&box, group)->records[index_of(lost, group)].is_unreachable);
    EXPECT(SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, lost), BYTES("FORCE")),
           "+OK");
}

static uint32_t copies;

static void count_copies(uint32_t group, struct bytes message) {
    (void)group;
    copies += message.data[1] == MESSAGE_CATALOG;
}

Test(sharing, a_password_that_the_log_lacks_keeps_the_shards_apart) {
    shard_box_begin(&box, 3, 1);
    leader(A)->config.shards.requires_login = requires_login;
    EXPECT(shard_box_meet(&box, B, A),
           "-ERR that node's group requires a password, but this group admits clients without "
           "one: give this group a password first");
    for (uint32_t group = B; group <= C; group++)
        EXPECT(ask(connect_to(group, false), "RAFT USER default allchannels resetpass\r\n"), "+OK");
    shard_box_meet_all(&box);
    box.observe = count_copies;
    struct buffer *fetch = shards_send(leader(B), index_of(A, B), MESSAGE_FETCH);
    catalog_version_put((struct catalog_version){1, 1}, fetch);
    buffer_append_u64(fetch, 0);
    shard_box_run(&box, 2 * SECOND);
    cr_expect(copies == 0 && !shares(A) && !shares(B));
    force(B, A);
    AWAIT(shard_state_is_home(shard_box_state(&box, B)));
    AWAIT(shares(B) && shares(C));
}

Test(sharing, a_shard_with_such_a_password_is_not_invited) {
    shard_box_begin_apart(&box, 3, 1, C);
    shard_box_meet_all(&box);
    shard_box_run(&box, 2 * SECOND);
    cr_expect(shares(A) && !shares(C));
    force(A, C);
    shard_box_run(&box, SECOND);
    cr_expect_eq(catalog_invitation(shard_box_state(&box, A), index_of(C, A)), 0);
}

Test(sharing, begins_when_the_only_shard_that_is_apart_is_forgotten) {
    shard_box_begin_apart(&box, 3, 1, B);
    shard_box_meet_all(&box);
    shard_box_run(&box, 2 * SECOND);
    cr_expect_not(shares(A));
    EXPECT(run_shards(A, "FORGET", shard_box_node(&box, B)), "+OK");
    AWAIT(shares(A) && shares(C));
}

Test(sharing, an_upgraded_home_adopts_an_equal_catalog) {
    shard_box_begin_apart(&box, 3, 1, C);
    shard_box_meet_all(&box);
    shard_box_migrate(&box, A, C, low);
    shard_box_end_apart(&box, C);
    AWAIT(shares(C));
    EXPECT(ask(connect_to(C, false), ADD_USER("ann")), "+OK");
    cr_expect(has_user(A, "ann") && has_user(B, "ann"));
}

static void (*list_plain_members)(void *context, struct shard_members *members);

static void list_tls_members(void *context, struct shard_members *members) {
    list_plain_members(context, members);
    members->at[0].port = 0;
    members->at[0].tls_port = 6380;
}

Test(sharing, a_lagging_shard_without_a_plain_port_is_named_by_its_tls_port) {
    shard_box_begin(&box, 2, 1);
    list_plain_members = leader(B)->config.shards.list_members;
    leader(B)->config.shards.list_members = list_tls_members;
    shard_box_meet_all(&box);
    box.is_cut[B] = true;
    EXPECT(ask(connect_to(A, false), ADD_USER("ann")),
           "-INCOMPLETE the change was made, but the shard at b:6380 has not confirmed it. That "
           "shard gets it as soon as it is reachable");
}

/* B sends A a change that is lost, and joins C's cluster while that change's client waits. */
static struct client *change_clusters_after(uint32_t changes) {
    shard_box_begin(&box, 3, 1);
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    struct client *waiting = connect_to(B, false);
    for (uint32_t i = 0; i < changes; i++)
        EXPECT(ask(waiting, ADD_USER("old")), "+OK");
    box.unreachable[B] = 1u << A;
    send_text(waiting, ADD_USER("lost"));
    EXPECT(after(10 * MS, waiting), "");
    EXPECT(run_shards(A, "FORGET", shard_box_node(&box, B)), "+OK");
    AWAIT(!shard_state_is_listed(shard_box_state(&box, B), SHARD_SELF));
    set_cluster_mode(B, "0");
    shard_box_run(&box, 50 * MS);
    set_cluster_mode(B, "1");
    EXPECT(shard_box_meet(&box, B, C), "+OK");
    shard_box_run(&box, 50 * MS);
    send_text(connect_to(B, false), ADD_USER("new"));
    return waiting;
}

#define UNKNOWN                                                                                    \
    "-UNKNOWN the shard that owns slot 0 did not answer in time: the command may or may not have " \
    "been executed"

Test(sharing, changes_are_sent_at_once_in_the_next_cluster) {
    struct client *waiting = change_clusters_after(2);
    shard_box_run(&box, 50 * MS);
    cr_expect(has_user(C, "new"));
    EXPECT(next(&clients[client_count - 1]), "+OK");
    EXPECT(next(waiting), UNKNOWN);
    cr_expect_not(has_user(C, "lost"));
}

/* Both requests have the serial 1. */
Test(sharing, a_waiting_change_does_not_get_a_reply_from_the_next_cluster) {
    EXPECT(next(change_clusters_after(0)), UNKNOWN);
    cr_expect(has_user(C, "new") && !has_user(C, "lost") && !has_user(A, "lost"));
}
