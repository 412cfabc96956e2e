/* test_shard_catalog.c: users, functions and settings that several shards share. */
#include <criterion/criterion.h>

#include "src/replica/shards/shards_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/scripts/libraries.h"
#include "storages/shards/catalog_content.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, C };
enum { MS = 1000, SECOND = 1000 * MS, WORDS_MAX = 12 };

#define ONE "#!lua\tname=one\nredis.register_function('f',function()return(1)end)"
#define OTHER_ONE "#!lua\tname=one\nredis.register_function('f',function()return(2)end)"
#define TWO "#!lua\tname=two\nredis.register_function('g',function()return(1)end)"
#define HASH "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define HASH "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define USER "RAFT USER "
#define LAGS "-INCOMPLETE the change was made, but the shard at c:"

static struct shard_box box;

static struct storages *storages_of(uint32_t group) {
    return replica_storages(shard_box_replica(&box, group));
}

static const struct catalog_head *head_of(uint32_t group) {
    return &shard_box_state(&box, group)->catalog.head;
}

static uint32_t split(const char *line, struct bytes args[static WORDS_MAX]) {
    uint32_t count = 0;
    for (size_t size; *line != '\0'; line += size + (line[size] == ' ')) {
        size = strcspn(line, " ");
        args[count++] = bytes_of(line, size);
    }
    return count;
}

static void send_line(uint32_t group, struct box_client *client, const char *line) {
    struct bytes args[WORDS_MAX];
    shard_box_send(&box, group, client, args, split(line, args));
}

static const char *await_reply(struct box_client *client) {
    AWAIT(client->replies.size > 0);
    return shard_box_take(&box, client);
}

/* On a follower, if the group has one. */
static struct box_client *connect_to(uint32_t group) {
    struct replica_box *nodes = &box.groups[group];
    return replica_box_client(nodes, shard_box_leader(&box, group) % nodes->count + 1);
}

static const char *ask(uint32_t group, const char *line) {
    struct box_client *client = connect_to(group);
    send_line(group, client, line);
    const char *reply = await_reply(client);
    box_client_close(&box.groups[group], client);
    return reply;
}

static void expect_prefix(const char *reply, const char *prefix) {
    cr_expect(strncmp(reply, prefix, strlen(prefix)) == 0, "got: %s", reply);
}

static uint64_t hash_of(uint32_t group) {
    return catalog_content_hash(storages_of(group), box.groups[group].registry);
}

static bool are_all_equal(void) {
    for (uint32_t group = 1; group < box.count; group++)
        if (hash_of(group) != hash_of(A)) return false;
    return true;
}

static const struct account *user_of(uint32_t group, const char *name) {
    return storages_find_user(storages_of(group), bytes_of_text(name));
}

static const struct shard_record *record_of(uint32_t group, uint32_t seen_by) {
    const struct shard_state *state = shard_box_state(&box, seen_by);
    struct shard_id id = shards_own_id(shard_box_replica(&box, group));
    return &state->records[shard_state_find(state, &id)];
}

static void begin(uint32_t nodes) {
    shard_box_begin(&box, 3, nodes);
    shard_box_meet_all(&box);
}

static void end(void) {
    shard_box_end(&box);
}

TestSuite(catalog, .fini = end, .timeout = 120);

Test(catalog, a_change_holds_everywhere_when_it_replies) {
    static const struct {
        uint32_t group;
        const char *line, *reply;
    } cases[] = {
        {B, USER "ann allchannels on nopass +get", "+OK"},
        {A, USER "ann allchannels +set", "+OK"},
        {C, USER "ann allchannels +nonsense", "-ERR Error in ACL SETUSER modifier '+nonsense'"},
        {A, USER "ann allchannels #" HASH, "+OK"},
        {B, USER "ann allchannels !" HASH, "+OK"},
        {A, USER "ann allchannels !" HASH, "+OK"},
        {A, USER "ann allchannels !" HASH, "-ERR Error in ACL SETUSER modifier"},
        {C, "RAFT USERS all allchannels bob", "+OK"},
        {C, USER "ann allchannels !" HASH, "-ERR Error in ACL SETUSER modifier"},
        {B, "RAFT SET lfu-log-factor 3 hash-max-listpack-value 9", "+OK"},
        {B, "RAFT SET lfu-log-factor -3", "-ERR lfu-log-factor must be between"},
        {B, "FUNCTION LOAD " ONE, "$3 one"},
        {A, "FUNCTION LOAD " ONE, "$3 one"},
        {C, "FUNCTION LOAD " TWO, "$3 two"},
        {C, "FUNCTION LOAD " ONE, "$3 one"},
        {C, "FUNCTION LOAD " ONE, "-ERR Library 'one' already exists"},
        {A, "FUNCTION LOAD " OTHER_ONE, "-ERR Library 'one' already exists"},
        {C, "FUNCTION DELETE two", "+OK"},
        {B, "FUNCTION DELETE two", "+OK"},
        {B, "FUNCTION DELETE two", "-ERR Library not found"},
        {A, "FUNCTION DELETE three", "-ERR Library not found"},
        /* Changes of other users or of settings undo nothing. */
        {A, USER "bob allchannels #" HASH, "+OK"},
        {A, USER "cid allchannels #" HASH, "+OK"},
        {A, USER "bob allchannels !" HASH, "+OK"},
        {A, USER "cid allchannels !" HASH, "+OK"},
        {A, "RAFT SET lfu-decay-time 3", "+OK"},
        {B, USER "bob allchannels !" HASH, "+OK"},
        {B, USER "bob allchannels !" HASH, "-ERR Error in ACL SETUSER"},
        /* A change that was undone is no repeat. */
        {B, "FUNCTION FLUSH", "+OK"},
        {B, "FUNCTION LOAD " ONE, "$3 one"},
        {B, "FUNCTION LOAD REPLACE " OTHER_ONE, "$3 one"},
        {C, "FUNCTION LOAD " ONE, "-ERR Library 'one' already exists"},
    };
    begin(3);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        expect_prefix(ask(cases[i].group, cases[i].line), cases[i].reply);
        cr_expect(are_all_equal(), "%s", cases[i].line);
    }
    cr_expect(user_of(C, "ann") == NULL && user_of(A, "bob") != NULL);
    cr_expect_eq(storages_settings(storages_of(C))->lfu_log_factor, 3);
    cr_expect_eq(libraries_count(storages_libraries(storages_of(A))), 1);
}

Test(catalog, a_group_takes_it_over_when_it_joins) {
    shard_box_begin(&box, 2, 1);
    EXPECT(ask(A, USER "ann allchannels on +get"), "+OK");
    EXPECT(ask(A, "FUNCTION LOAD " ONE), "$3 one");
    EXPECT(ask(B, USER "bob allchannels on +get"), "+OK");
    EXPECT(ask(B, USER "ann allchannels on +set"), "+OK");
    EXPECT(ask(B, "FUNCTION LOAD " TWO), "$3 two");
    EXPECT(ask(B, "RAFT SET lfu-log-factor 3"), "+OK");
    uint64_t hash = hash_of(A);
    uint32_t number = user_of(B, "ann")->number;
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    cr_expect(hash_of(A) == hash && hash_of(B) == hash);
    cr_expect_eq(user_of(B, "ann")->number, number);
    cr_expect_neq(user_of(A, "ann")->number, number);
    EXPECT(ask(A, USER "cid allchannels on"), "+OK");
    cr_expect_not_null(user_of(B, "cid"), "MEET has replied before A knew of B");
}

Test(catalog, settings_of_raft_stay_in_their_group) {
    begin(1);
    EXPECT(ask(B, "RAFT SET raft-election-timeout 900 lfu-log-factor 4"), "+OK");
    EXPECT(ask(A, "RAFT SET raft-election-timeout 800 lfu-decay-time 4"), "+OK");
    cr_expect_eq(storages_settings(storages_of(A))->raft_election_timeout, 800);
    cr_expect_eq(storages_settings(storages_of(B))->raft_election_timeout, 900);
    cr_expect_eq(storages_settings(storages_of(C))->raft_election_timeout, 0);
    cr_expect_eq(storages_settings(storages_of(C))->lfu_log_factor, 4);
}

Test(catalog, transactions_are_refused) {
    begin(1);
    for (uint32_t group = A; group <= B; group++) {
        struct box_client *client = connect_to(group);
        box_client_send(&box.groups[group], client, "MULTI\r\nFUNCTION FLUSH\r\nEXEC\r\n");
        shard_box_run(&box, 100 * MS);
        expect_prefix(shard_box_take(&box, client),
                      "+OK +QUEUED *1 -ERR this command changes all shards");
        box_client_close(&box.groups[group], client);
    }
}

Test(catalog, a_pipeline_keeps_its_order) {
    begin(3);
    struct box_client *client = connect_to(B);
    send_line(B, client, "FUNCTION LOAD " ONE);
    send_line(B, client, "FCALL f 0");
    send_line(B, client, "FUNCTION LOAD REPLACE " OTHER_ONE);
    send_line(B, client, "FCALL f 0");
    shard_box_run(&box, SECOND);
    EXPECT(shard_box_take(&box, client), "$3 one :1 $3 one :2");
    box_client_close(&box.groups[B], client);
}

Test(catalog, a_shard_that_is_down_is_named_and_catches_up) {
    begin(1);
    EXPECT(ask(B, USER "ann allchannels on"), "+OK");
    uint32_t number = user_of(C, "ann")->number;
    box.is_cut[C] = true;
    EXPECT(ask(B, USER "ann allchannels on"), "+OK"); /* It changes nothing. */
    expect_prefix(ask(B, "RAFT USERS all allchannels bob"), LAGS);
    expect_prefix(ask(A, USER "ann allchannels on"), LAGS);
    expect_prefix(ask(C, USER "cid allchannels on"), "-CLUSTERDOWN the shard that owns slot 0");
    box.is_cut[C] = false;
    AWAIT(are_all_equal());
    cr_expect_neq(user_of(C, "ann")->number, number, "the deleted user's connections would stay");
    cr_expect_null(user_of(A, "cid"));
}

Test(catalog, is_not_fetched_from_a_forgotten_shard) {
    begin(1);
    box.is_cut[C] = true;
    expect_prefix(ask(A, USER "ann allchannels on"), LAGS);
    shard_box_migrate(&box, A, B, (struct slot_range){0, SLOT_COUNT - 1});
    AWAIT(shard_state_count_slots(shard_box_state(&box, B), SHARD_SELF) == SLOT_COUNT);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, A)),
           "+OK");
    AWAIT(!shard_state_is_listed(shard_box_state(&box, A), SHARD_SELF));
    box.is_cut[B] = true;
    box.is_cut[C] = false;
    AWAIT(!record_of(A, C)->is_unreachable || shard_is_forgotten(record_of(A, C)));
    box.is_cut[B] = false;
    AWAIT(user_of(C, "ann") != NULL);
}

Test(catalog, a_request_expires_with_its_error) {
    begin(1);
    box.is_cut[A] = true;
    expect_prefix(ask(B, USER "ann allchannels on"), "-UNKNOWN the shard that owns slot 0");
    box.is_cut[A] = false;
    AWAIT(!record_of(A, B)->is_unreachable);
    EXPECT(ask(B, USER "bob allchannels on"), "+OK");
    cr_expect_null(user_of(A, "ann"));
}

/* Each repeat tries another node of the home, which only names its leader. */
Test(catalog, a_lost_request_reaches_the_leader_of_the_home) {
    begin(3);
    for (uint32_t i = 1; i <= 4; i++) {
        struct box_client *client = connect_to(B);
        box.is_cut[A] = true;
        send_line(B, client, USER "alice resetchannels on");
        shard_box_run(&box, (uint64_t)i * 50 * MS);
        box.is_cut[A] = false;
        shard_box_run(&box, 600 * MS);
        cr_expect_str_eq(shard_box_take(&box, client), "+OK", "after %u cuts", i);
        box_client_close(&box.groups[B], client);
    }
}

Test(catalog, each_change_runs_once_while_the_home_moves) {
    enum { CLIENTS = 6, ROUNDS = 12 };
    begin(1);
    box.lost_percent = 10;
    box.repeated_percent = 30;
    for (uint32_t round = 0; round < ROUNDS; round++) {
        EXPECT(shard_box_start_job(&box, round % 3, (round + 1) % 3, (struct slot_range){0, 0}),
               "+OK");
        struct box_client *clients[CLIENTS];
        for (uint32_t i = 0; i < CLIENTS; i++) {
            clients[i] = connect_to(i % 3);
            send_line(i % 3, clients[i], USER "ann allchannels (+get)"); /* one more selector */
        }
        for (uint32_t i = 0; i < CLIENTS; i++) {
            EXPECT(await_reply(clients[i]), "+OK");
            box_client_close(&box.groups[i % 3], clients[i]);
        }
        AWAIT(shard_state_is_home(shard_box_state(&box, (round + 1) % 3)));
    }
    for (uint32_t group = A; group <= C; group++) {
        const struct user *user = storages_user(storages_of(group), box.groups[group].registry,
                                                user_of(group, "ann")->number);
        cr_expect_eq(user->selector_count, 1 + CLIENTS * ROUNDS);
    }
}

Test(catalog, the_heir_of_the_home_takes_the_newest_version) {
    begin(1);
    box.is_cut[C] = true;
    expect_prefix(ask(A, USER "ann allchannels on"), LAGS);
    box.is_cut[A] = box.is_lost[A] = true;
    EXPECT(SHARD_BOX_CALL(&box, C, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, A), BYTES("FORCE")),
           "+OK");
    box.is_cut[C] = false;
    AWAIT(shard_state_is_home(shard_box_state(&box, C)));
    cr_expect_not_null(user_of(C, "ann"));
    AWAIT(record_of(C, B) ==
          &shard_box_state(&box, B)->records[shard_box_state(&box, B)->owners[0]]);
    AWAIT(!record_of(C, B)->is_unreachable);
    EXPECT(ask(B, USER "bob allchannels on"), "+OK");
    cr_expect(user_of(C, "bob") != NULL && user_of(B, "ann") != NULL);
}

Test(catalog, the_holder_of_a_vacant_slot_0_is_the_home) {
    begin(1);
    box.is_cut[A] = box.is_lost[A] = true;
    AWAIT(record_of(A, C)->is_unreachable);
    EXPECT(SHARD_BOX_CALL(&box, C, BYTES("RAFT"), BYTES("SHARDS"), BYTES("VACATE"),
                          shard_box_node(&box, A)),
           "+OK");
    AWAIT(record_of(C, B) ==
          &shard_box_state(&box, B)->records[shard_box_state(&box, B)->owners[0]]);
    cr_expect(shard_box_state(&box, C)->claims.vacant[0]);
    EXPECT(ask(B, USER "ann allchannels on"), "+OK");
    cr_expect_not_null(user_of(C, "ann"));
}

Test(catalog, a_full_queue_refuses_and_the_rest_runs) {
    enum { CLIENTS = CATALOG_REQUESTS_MAX + 1 };
    begin(1);
    struct box_client *clients[CLIENTS];
    box.is_cut[A] = true;
    for (uint32_t i = 0; i < CLIENTS; i++) {
        clients[i] = connect_to(B);
        send_line(B, clients[i], "FUNCTION LOAD REPLACE " ONE);
    }
    expect_prefix(await_reply(clients[CLIENTS - 1]), "-TRYAGAIN too many changes");
    box.is_cut[A] = false;
    for (uint32_t i = 0; i < CLIENTS; i++) {
        if (i < CATALOG_REQUESTS_MAX) EXPECT(await_reply(clients[i]), "$3 one");
        box_client_close(&box.groups[B], clients[i]);
    }
}

/* --- shards that have met before the catalog existed ------------------------------------------ */

/* B has no catalog, and joins first. */
static void begin_apart(void) {
    shard_box_begin_apart(&box, 3, 1, B);
    shard_box_meet_all(&box);
}

/* Whether `seen_by` has logged a status of `group` from after its upgrade. */
static bool knows_upgrade(uint32_t group, uint32_t seen_by) {
    const struct shard_status *status = &record_of(group, seen_by)->status;
    return status->catalog_hash != 0 || catalog_version_is_set(status->catalog_content);
}

static void upgrade(uint32_t group) {
    shard_box_end_apart(&box, group);
    AWAIT(knows_upgrade(group, A));
}

static const char *unify(uint32_t group) {
    struct buffer content = {0};
    catalog_content_write(storages_of(group), box.groups[group].registry, &content);
    const char *reply = SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SHARDS"), BYTES("UNIFY"),
                                       buffer_bytes(&content));
    buffer_clear(&content);
    return reply;
}

Test(catalog, equal_shards_share_it_after_the_upgrade) {
    begin_apart();
    for (uint32_t group = A; group <= C; group++)
        EXPECT(ask(group, USER "ann allchannels on"), "+OK");
    cr_expect_not(shard_state_shares_catalog(shard_box_state(&box, A)));
    upgrade(B);
    AWAIT(catalog_version_is_set(head_of(A)->version));
    EXPECT(ask(A, USER "bob allchannels on"), "+OK");
    cr_expect(are_all_equal());
}

Test(catalog, different_shards_stay_apart_until_they_are_unified) {
    begin_apart();
    EXPECT(ask(B, USER "bob allchannels on"), "+OK");
    upgrade(B);
    shard_box_run(&box, 3 * SECOND);
    EXPECT(ask(A, USER "ann allchannels on"), "+OK");
    cr_expect(user_of(B, "ann") == NULL && user_of(C, "ann") == NULL);
    shard_box_migrate(&box, A, C, (struct slot_range){0, 9});
    EXPECT(unify(B), "+OK");
    cr_expect(are_all_equal() && user_of(A, "bob") != NULL && user_of(A, "ann") == NULL);
    EXPECT(ask(A, USER "cid allchannels on"), "+OK");
    cr_expect(are_all_equal());
}

Test(catalog, a_group_that_has_joined_without_it_keeps_its_own) {
    shard_box_begin_apart(&box, 3, 1, C);
    shard_box_meet_all(&box);
    EXPECT(ask(B, USER "ann allchannels on"), "+OK");
    cr_expect(user_of(A, "ann") != NULL && user_of(C, "ann") == NULL);
    shard_box_migrate(&box, A, C, (struct slot_range){0, 9});
    AWAIT(shard_box_state(&box, B)->owners[0] ==
          record_of(C, B) - shard_box_state(&box, B)->records);
    shard_box_run(&box, 50 * MS); /* B asks C for a report at once. */
    /* Without a home, each shard changes only its own. */
    EXPECT(ask(B, USER "bob allchannels on"), "+OK");
    shard_box_run(&box, 3 * SECOND);
    cr_expect(user_of(B, "bob") != NULL && user_of(A, "bob") == NULL);
    upgrade(C);
    EXPECT(unify(A), "+OK");
    cr_expect(user_of(C, "ann") != NULL && user_of(B, "bob") == NULL);
    cr_expect(are_all_equal());
}

/* C joins without a catalog, and B does not hear from it after that. */
static void begin_with_a_stale_status(void) {
    shard_box_begin_apart(&box, 3, 1, C);
    shard_box_meet_all(&box);
    AWAIT(record_of(C, B)->status.is_known);
    box.unreachable[C] = 1u << B;
}

Test(catalog, a_change_waits_for_a_shard_that_has_adopted_it_unnoticed) {
    begin_with_a_stale_status();
    upgrade(C);
    AWAIT(catalog_version_is_set(head_of(C)->version));
    box.is_cut[C] = true;
    expect_prefix(ask(B, USER "ann allchannels on"), LAGS);
}

/* B gets the catalog from C, and still has A's status from before the upgrade. */
Test(catalog, a_change_waits_for_the_first_home_after_slot_0_has_left_it) {
    shard_box_begin_apart(&box, 3, 1, A);
    shard_box_meet_all(&box);
    AWAIT(record_of(A, B)->status.is_known);
    box.unreachable[A] = 1u << B;
    upgrade(A);
    AWAIT(knows_upgrade(B, A) && knows_upgrade(C, A));
    AWAIT(catalog_version_is_set(head_of(C)->version));
    shard_box_migrate(&box, A, C, (struct slot_range){0, 9});
    AWAIT(catalog_version_is_set(head_of(B)->version));
    cr_assert_not(knows_upgrade(A, B));
    box.is_cut[A] = true;
    expect_prefix(ask(B, USER "ann allchannels on"), "-INCOMPLETE");
}

/* B learns of the new home from A, and still has its status from before the upgrade. */
Test(catalog, stays_shared_if_slot_0_moves_to_a_shard_that_has_adopted_it_unnoticed) {
    begin_with_a_stale_status();
    upgrade(C);
    AWAIT(catalog_version_is_set(head_of(C)->version));
    shard_box_migrate(&box, A, C, (struct slot_range){0, 9});
    AWAIT(&shard_box_state(&box, B)->records[shard_box_state(&box, B)->owners[0]] ==
          record_of(C, B));
    cr_assert_not(record_of(C, B)->is_unreachable);
    expect_prefix(ask(B, USER "ann allchannels on"), "-TRYAGAIN the owner of slot 0");
    box.unreachable[C] = 0;
    AWAIT(knows_upgrade(C, B));
    EXPECT(ask(B, USER "ann allchannels on"), "+OK");
    cr_expect(user_of(C, "ann") != NULL && are_all_equal());
}

Test(catalog, a_change_does_not_wait_for_a_shard_that_has_changed_since_its_invitation) {
    begin_with_a_stale_status();
    uint64_t counter = head_of(A)->version.counter;
    upgrade(C);
    box.unreachable[A] = 1u << C;
    AWAIT(head_of(A)->version.counter > counter);
    EXPECT(ask(C, USER "cid allchannels on"), "+OK");
    box.unreachable[A] = 0;
    EXPECT(ask(A, USER "ann allchannels on"), "+OK");
    EXPECT(ask(B, USER "bob allchannels on"), "+OK");
    cr_expect(user_of(C, "cid") != NULL && user_of(C, "ann") == NULL);
}

Test(catalog, an_invitation_outlasts_a_change) {
    begin_with_a_stale_status();
    uint64_t counter = head_of(A)->version.counter;
    upgrade(C);
    box.unreachable[A] = 1u << C;
    AWAIT(head_of(A)->version.counter > counter);
    expect_prefix(ask(A, USER "ann allchannels on"), LAGS);
    box.unreachable[A] = 0;
    AWAIT(are_all_equal());
}

/* Its own status is logged too, and is still the one from before the sharing. */
Test(catalog, stays_shared_if_the_home_changes_it_right_after_its_first_version) {
    shard_box_begin(&box, 2, 1);
    struct buffer entry = {0};
    struct shard_id ids[] = {{"cluster"}, shards_own_id(shard_box_replica(&box, A))};
    wire_put_u8(&entry, SHARD_ENTRY_FOUND);
    buffer_append(&entry, ids, sizeof(ids));
    cr_assert_neq(shards_propose_buffer(shard_box_replica(&box, A), &entry), 0);
    AWAIT(shard_box_state(&box, A) != NULL && record_of(A, A)->status.is_known);
    catalog_propose_sharing(shard_box_replica(&box, A), 0);
    EXPECT(ask(A, USER "ann allchannels on"), "+OK");
    cr_expect_eq(head_of(A)->version.counter, 2);
}
