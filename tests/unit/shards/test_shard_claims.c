/* test_shard_claims.c: whole groups that form a cluster with `cluster-meet` and claims. The keys b,
 * c and a are in the slots 3300, 7365 and 15495. */
#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/structures/settings.h"
#include "storages/generic/eviction.h"
#include "storages/shards/claim_commands.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, C, D, MS = 1000 };

#define NOT_SERVED "-CLUSTERDOWN Hash slot not served"

static struct shard_box box;

static const struct slot_range low = {0, 4999}, middle = {5000, 9999}, high = {10000, 16383};

static const struct shard_claims *claims_of(uint32_t group) {
    return &shard_box_state(&box, group)->claims;
}

static const char *get(uint32_t group, const char *key) {
    return SHARD_BOX_CALL(&box, group, BYTES("GET"), bytes_of_text(key));
}

static const char *run_shards(uint32_t group, const char *action, struct bytes argument) {
    return SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SHARDS"), bytes_of_text(action),
                          argument);
}

/* The group brings this key, if there is one, with its letter as the value. */
static void claim(uint32_t group, const char *key, struct slot_range range, uint8_t flags) {
    char letter = (char)('A' + group);
    if (key != NULL)
        EXPECT(SHARD_BOX_CALL(&box, group, BYTES("SET"), bytes_of_text(key), bytes_of(&letter, 1)),
               "+OK");
    struct claim_request request = {.flags = flags, .cluster = {"first"}};
    memset(&request.self, letter, sizeof(request.self));
    memset(&request.slots[range.first], true, range.last + 1u - range.first);
    struct buffer argument = {0};
    claim_request_write(&request, &argument);
    EXPECT(run_shards(group, "CLAIM", buffer_bytes(&argument)), "+OK");
    buffer_clear(&argument);
}

/* What the server does in each iteration. All groups have the address of each one's first node. */
static void poll_all(void) {
    struct shard_address addresses[SHARD_BOX_GROUPS_MAX];
    for (uint32_t group = 0; group < box.count; group++)
        addresses[group] = (struct shard_address){.port = 1, .host = {(char)('a' + group)}};
    for (uint32_t group = 0; group < box.count; group++) {
        struct buffer argument = {0};
        const char *action =
            replica_join_poll(shard_box_replica(&box, group), addresses, box.count, &argument);
        if (action != NULL) (void)run_shards(group, action, buffer_bytes(&argument));
        buffer_clear(&argument);
    }
}

static bool is_served(uint32_t group) {
    poll_all();
    return !claims_of(group)->is_joining && claims_of(group)->claimed_count == 0;
}

static bool reports(uint32_t group, const char *problem) {
    poll_all();
    return strstr(claims_of(group)->problem, problem) != NULL;
}

static void join(uint32_t group) {
    EXPECT(shard_box_meet(&box, group, A), "+OK");
}

static void vacate(uint32_t heir, uint32_t lost) {
    box.is_cut[lost] = true;
    AWAIT(strcmp(run_shards(heir, "VACATE", shard_box_node(&box, lost)), "+OK") == 0);
}

Test(claims, groups_with_one_list_form_a_cluster_despite_lost_messages) {
    shard_box_begin(&box, 3, 3);
    claim(A, "a", high, 0);
    claim(B, "b", low, 0);
    claim(C, "c", middle, 0);
    EXPECT(get(B, "b"), NOT_SERVED);
    box.lost_percent = box.repeated_percent = 20;
    AWAIT(is_served(A) && is_served(B) && is_served(C));
    EXPECT(get(A, "a"), "$1 A");
    EXPECT(get(B, "b"), "$1 B");
    EXPECT(get(C, "c"), "$1 C");
    AWAIT(claims_of(A)->vacant_count + claims_of(C)->vacant_count == 0);
    shard_box_end(&box);
}

static const char *fill(uint32_t group, const char *key, const char *option) {
    struct buffer payload = {0};
    buffer_append_bytes(&payload, BYTES("\0\1R"));
    dump_seal(&payload);
    const char *reply = SHARD_BOX_CALL(&box, group, BYTES("RESTORE"), bytes_of_text(key),
                                       BYTES("0"), buffer_bytes(&payload), bytes_of_text(option));
    buffer_clear(&payload);
    return reply;
}

static const char *open_slots(uint32_t group, struct slot_range range) {
    bool slots[SLOT_COUNT] = {false};
    struct buffer mask = {0};
    memset(&slots[range.first], true, range.last + 1u - range.first);
    slot_mask_put(slots, &mask);
    const char *reply = run_shards(group, "OPEN", buffer_bytes(&mask));
    buffer_clear(&mask);
    return reply;
}

/* B is lost, and A holds its slots. */
static void begin_with_vacancy(uint32_t count) {
    shard_box_begin(&box, count, 3);
    claim(A, "b", low, CLAIM_FIRST);
    claim(B, "c", (struct slot_range){middle.first, high.last}, 0);
    join(B);
    AWAIT(claims_of(A)->vacant_count + claims_of(B)->claimed_count == 0);
    vacate(A, B);
    AWAIT(claims_of(A)->vacant_count > 0);
}

Test(claims, restored_keys_appear_when_their_slots_open) {
    begin_with_vacancy(2);
    EXPECT(fill(A, "b", "VACANT"), "-ERR the key's slot is not vacant");
    EXPECT(fill(A, "c", "REPLACE"), NOT_SERVED);
    EXPECT(fill(A, "a", "VACANT"), "+OK");
    struct buffer discard = {0};
    claim_request_write(&(struct claim_request){.flags = CLAIM_DISCARD}, &discard);
    EXPECT(run_shards(A, "CLAIM", buffer_bytes(&discard)), "+OK");
    buffer_clear(&discard);
    AWAIT(strcmp(fill(A, "c", "VACANT"), "+OK") == 0);
    EXPECT(get(A, "c"), NOT_SERVED);
    EXPECT(open_slots(A, (struct slot_range){middle.first, high.last}), "+OK");
    EXPECT(get(A, "a"), "$-1");
    EXPECT(get(A, "b"), "$1 A");
    EXPECT(get(A, "c"), "$1 R");
    shard_box_end(&box);
}

Test(claims, a_claim_replaces_the_keys_of_an_unfinished_restore) {
    begin_with_vacancy(3);
    EXPECT(fill(A, "c", "VACANT"), "+OK");
    claim(C, "c", middle, 0);
    join(C);
    AWAIT(claims_of(C)->claimed_count == 0);
    EXPECT(get(C, "c"), "$1 C");
    AWAIT(strcmp(SHARD_BOX_CALL(&box, A, BYTES("DBSIZE")), ":1") == 0);
    shard_box_end(&box);
}

Test(claims, no_cluster_is_formed_without_all_answers) {
    shard_box_begin(&box, 3, 1);
    claim(A, "b", low, 0);
    claim(B, "c", middle, 0);
    claim(C, "a", high, 0);
    box.unreachable[A] = 1u << C;
    AWAIT(reports(A, "can't meet c:1: it does not answer"));
    AWAIT(reports(B, "claims slot 0, but has not formed the cluster yet"));
    cr_expect(claims_of(A)->is_joining);
    box.unreachable[A] = 0;
    AWAIT(is_served(A) && is_served(B));
    EXPECT(claims_of(B)->problem, "");
    shard_box_end(&box);
}

Test(claims, no_cluster_is_formed_without_slot_0) {
    shard_box_begin(&box, 2, 1);
    claim(A, "c", middle, 0);
    claim(B, "a", high, 0);
    AWAIT(reports(A, "start the one that claims slot 0") && reports(B, "start the one"));
    cr_expect(claims_of(A)->is_joining && claims_of(B)->is_joining);
    shard_box_end(&box);
}

Test(claims, discard_deletes_in_portions_before_the_join) {
    enum { KEYS = 4, VALUE_BYTES = 400 << 10 };
    static char value[VALUE_BYTES];
    shard_box_begin(&box, 2, 3);
    claim(A, "b", low, CLAIM_FIRST);
    for (int i = 0; i < KEYS; i++) {
        const char key[] = {'{', 'b', '}', (char)('0' + i)};
        EXPECT(SHARD_BOX_CALL(&box, B, BYTES("SET"), bytes_of(key, sizeof(key)),
                              bytes_of(value, sizeof(value))),
               "+OK");
    }
    claim(B, "c", middle, CLAIM_DISCARD);
    AWAIT(is_served(B));
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("DBSIZE")), ":1");
    EXPECT(get(B, "c"), "$1 B");
    shard_box_end(&box);
}

Test(claims, of_two_groups_with_slot_0_one_forms_the_cluster) {
    shard_box_begin(&box, 2, 1);
    claim(A, "b", low, 0);
    claim(B, "b", low, 0);
    AWAIT(reports(B, "claims slot 0, which is not vacant"));
    EXPECT(get(A, "b"), "$1 A");
    EXPECT(get(B, "b"), NOT_SERVED);
    cr_expect_eq(shard_box_state(&box, A)->record_count, 1);
    shard_box_end(&box);
}

static uint64_t victims_size(uint32_t group) {
    struct eviction eviction = {0};
    struct buffer names = {0};
    (void)eviction_choose(&eviction, replica_storages(shard_box_replica(&box, group)), 1, &names);
    size_t size = names.size;
    buffer_clear(&names);
    eviction_clear(&eviction);
    return size;
}

/* B and C have both joined before A grants anything, and then B wins. */
static void begin_with_rivals(void) {
    shard_box_begin(&box, 3, 1);
    claim(A, "b", low, CLAIM_FIRST);
    claim(B, "c", middle, 0);
    claim(C, "c", middle, 0);
    join(C);
    box.is_cut[C] = true;
    join(B);
    AWAIT(claims_of(B)->claimed_count == 0);
    box.is_cut[C] = false;
    AWAIT(strstr(claims_of(C)->problem, "claims slot 5000, which is not vacant") != NULL);
}

Test(claims, the_keys_of_a_claim_that_lost_are_neither_replaced_nor_evicted) {
    begin_with_rivals();
    EXPECT(get(C, "c"), "-MOVED 7365 b:1");
    AWAIT(strcmp(shard_box_start_job(&box, B, C, middle), "+OK") == 0);
    AWAIT(shard_state_open_job(shard_box_state(&box, B)) == NULL);
    cr_expect_not_null(strstr(shard_box_state(&box, B)->jobs[0].reason, "the target claims"));
    EXPECT(get(B, "c"), "$1 B");
    const char policy = '0' + EVICT_ALL_RANDOM;
    EXPECT(SHARD_BOX_CALL(&box, C, BYTES("RAFT"), BYTES("SET"), BYTES("maxmemory-policy"),
                          bytes_of(&policy, 1)),
           "+OK");
    cr_expect_eq(victims_size(C), 0);
    cr_expect_gt(victims_size(B), 0);
    vacate(A, B);
    AWAIT(claims_of(C)->claimed_count == 0);
    EXPECT(get(C, "c"), "$1 C");
    shard_box_end(&box);
}

Test(claims, a_claim_outlives_its_holder) {
    shard_box_begin(&box, 3, 1);
    claim(A, "b", low, CLAIM_FIRST);
    claim(B, "c", middle, 0);
    join(C);
    AWAIT(shard_box_state(&box, A)->record_count == 2);
    join(B);
    box.is_cut[A] = true;
    AWAIT(strstr(claims_of(B)->problem, "holds the vacant slot 5000 is unreachable") != NULL);
    vacate(C, A);
    AWAIT(claims_of(B)->claimed_count == 0);
    EXPECT(get(B, "c"), "$1 B");
    EXPECT(get(C, "b"), NOT_SERVED);
    shard_box_end(&box);
}

Test(claims, a_recovered_claimer_keeps_its_keys) {
    for (uint32_t ms = 0; ms <= 12; ms += 2) {
        shard_box_begin(&box, 2, 1);
        claim(A, "b", low, CLAIM_FIRST);
        claim(B, "c", middle, 0);
        join(B);
        AWAIT(shard_state_open_job(shard_box_state(&box, A)) != NULL);
        shard_box_run(&box, (uint64_t)ms * MS);
        uint32_t recovered = shard_box_recover(&box, B, 1);
        box.is_cut[recovered] = false;
        AWAIT(shard_state_owns(shard_box_state(&box, recovered), 7365));
        EXPECT(get(recovered, "c"), "$1 B");
        shard_box_end(&box);
    }
}

Test(claims, a_claim_is_granted_by_two_holders) {
    shard_box_begin(&box, 4, 1);
    claim(A, "b", low, CLAIM_FIRST);
    claim(B, "c", middle, 0);
    claim(D, "c", (struct slot_range){middle.first, high.last}, 0);
    join(C);
    AWAIT(shard_box_state(&box, A)->record_count == 2);
    join(B);
    AWAIT(claims_of(B)->claimed_count + claims_of(C)->vacant_count == 16384u - high.first);
    vacate(C, B);
    AWAIT(claims_of(A)->vacant_count == 16384u - middle.first);
    join(D);
    AWAIT(claims_of(D)->claimed_count == 0);
    EXPECT(get(D, "c"), "$1 D");
    EXPECT(get(D, "a"), "$-1");
    shard_box_end(&box);
}

Test(claims, an_empty_group_takes_the_slots_of_a_lost_shard_only_with_force) {
    shard_box_begin(&box, 3, 1);
    claim(A, "b", low, CLAIM_FIRST);
    claim(B, "c", middle, 0);
    join(B);
    AWAIT(claims_of(B)->claimed_count == 0 && !claims_of(A)->vacant[middle.first]);
    vacate(A, B);
    AWAIT(claims_of(A)->vacant[middle.first]);
    claim(C, NULL, middle, 0);
    AWAIT(reports(C, "claims the slots of a lost shard"));
    EXPECT(get(A, "c"), NOT_SERVED);
    claim(C, NULL, middle, CLAIM_ANY_BACKUP);
    AWAIT(is_served(C));
    shard_box_end(&box);
}

Test(claims, a_forgotten_shard_stops_asking) {
    begin_with_rivals();
    EXPECT(run_shards(A, "FORGET", shard_box_node(&box, C)), "+OK");
    AWAIT(!shard_state_is_listed(shard_box_state(&box, C), SHARD_SELF));
    vacate(A, B);
    AWAIT(claims_of(A)->vacant[middle.first]);
    shard_box_run(&box, 1000 * MS);
    EXPECT(get(A, "c"), NOT_SERVED);
    shard_box_end(&box);
}

static uint32_t requests_to_a;

static void count_requests(uint32_t group, struct bytes message) {
    requests_to_a += group == A && message.data[1] == MESSAGE_CLAIM;
}

/* C cannot inherit the slots before B has confirmed the loss. */
Test(claims, a_lost_holder_is_not_asked) {
    shard_box_begin(&box, 3, 1);
    claim(A, "b", low, CLAIM_FIRST);
    claim(B, "c", middle, 0);
    join(C);
    AWAIT(shard_box_state(&box, A)->record_count == 2);
    join(B);
    box.is_cut[A] = true;
    AWAIT(strstr(claims_of(B)->problem, "unreachable") != NULL);
    box.unreachable[B] = 1u << C;
    vacate(C, A);
    const struct shard_state *state = shard_box_state(&box, B);
    AWAIT(state->records[state->owners[0]].standing == STANDING_LOST);
    box.is_cut[A] = false;
    box.unreachable[A] = UINT32_MAX;
    box.observe = count_requests;
    shard_box_run(&box, 1000 * MS);
    cr_expect_eq(requests_to_a, 0);
    box.unreachable[B] = 0;
    AWAIT(claims_of(B)->claimed_count == 0);
    shard_box_end(&box);
}

Test(claims, a_repeated_request_is_logged_once) {
    shard_box_begin(&box, 2, 3);
    claim(A, "b", low, CLAIM_FIRST);
    claim(B, "c", middle, 0);
    join(B);
    AWAIT(shard_box_state(&box, A)->record_count == 2);
    box.unreachable[B] = 1u << A;
    shard_box_run(&box, 10 * MS);
    memset(box.groups[A].starved, true, sizeof(box.groups[A].starved));
    box.unreachable[B] = 0;
    box.observe = count_requests;
    AWAIT(requests_to_a == 2);
    uint64_t index = shards_link(shard_box_replica(&box, A), 1)->grant_index;
    AWAIT(requests_to_a == 4);
    cr_expect(index != 0 && index == shards_link(shard_box_replica(&box, A), 1)->grant_index);
    memset(box.groups[A].starved, false, sizeof(box.groups[A].starved));
    AWAIT(claims_of(B)->claimed_count == 0);
    cr_expect_eq(shard_box_state(&box, A)->last_job, 1);
    shard_box_end(&box);
}

Test(claims, a_claim_that_shrinks_gets_only_its_remaining_slots) {
    shard_box_begin(&box, 2, 1);
    claim(A, "b", low, CLAIM_FIRST);
    claim(B, "c", middle, 0);
    join(B);
    AWAIT(shard_state_open_job(shard_box_state(&box, A)) != NULL);
    box.unreachable[A] = 1u << B;
    claim(B, NULL, (struct slot_range){7000, 7999}, 0);
    box.unreachable[A] = 0;
    AWAIT(claims_of(B)->claimed_count == 0);
    EXPECT(shard_box_state(&box, A)->jobs[0].reason, "the target does not claim these slots");
    cr_expect_eq(shard_state_count_slots(shard_box_state(&box, B), SHARD_SELF), 1000);
    EXPECT(get(B, "c"), "$1 B");
    shard_box_end(&box);
}
