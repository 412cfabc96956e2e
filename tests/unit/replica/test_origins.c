/* Origins and batches that reach the log late, twice or out of order. Data nodes and witnesses must
 * agree on which origins are open, and no such batch may run. */
#include <criterion/criterion.h>

#include "src/replica/node_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum { WITNESS = 3, SECOND_US = 1000 * 1000 };

static struct replica_box box;
static uint32_t leader, follower;

static void configure(struct replica_config *config) {
    config->is_witness = config->raft.id == WITNESS;
}

static void begin(void) {
    replica_box_init(&box, 3);
    box.configure = configure;
    leader = replica_box_start(&box);
    follower = 3 - leader;
    replica_box_run(&box, SECOND_US);
}

static void end(void) {
    replica_box_clear(&box);
}

static struct origin origin_of(uint32_t node) {
    const struct replica *replica = box.replicas[node];
    return *origins_find(&replica->origins, replica_origin(replica));
}

static void propose_origin(struct origin origin) {
    char body[ORIGIN_BODY_SIZE];
    origin_body_write(body, &origin);
    (void)replica_propose(box.replicas[leader], REPLICA_ENTRY_ORIGIN, bytes_of(body, sizeof(body)));
}

static void request_origin(struct origin origin) {
    char body[ORIGIN_BODY_SIZE];
    origin_body_write(body, &origin);
    cr_expect_eq(
        replica_accept_origin(box.replicas[leader], origin.node, bytes_of(body, sizeof(body))),
        ERROR_NONE);
    replica_box_run(&box, SECOND_US);
}

static void propose_increment(uint64_t origin, uint64_t number) {
    struct command_record incr = {
        .id = command_find(box.registry, BYTES("incr"))->id, .flags = 2, .count = 1};
    struct batch *batch = batch_create(NULL, 0);
    batch_append(batch, &incr, &BYTES("n"), NULL);
    batch_seal(batch, origin, number, REPLICA_ENTRY_BATCH, 0);
    replica_propose_image(box.replicas[leader], chunk_hold(batch->chunk), batch->image);
    batch_destroy(batch);
}

static void expect_first_increment(uint32_t node) {
    struct box_client *client = replica_box_client(&box, node);
    box_client_send(&box, client, "INCR n\r\n");
    cr_expect(box_client_expect(&box, client, ":1\r\n"));
    box_client_close(&box, client);
    replica_box_run(&box, SECOND_US);
    cr_expect_eq(replica_digest(box.replicas[1]), replica_digest(box.replicas[2]));
}

Test(origins, a_late_request_of_an_earlier_process_causes_a_renewal, .init = begin, .fini = end) {
    const uint32_t nodes[] = {follower, WITNESS};
    for (size_t i = 0; i < COUNT_OF(nodes); i++) {
        struct origin before = origin_of(nodes[i]), late = before;
        late.nonce = ~before.nonce;
        request_origin(late);
        cr_assert(replica_box_settle(&box));
        struct origin after = origin_of(nodes[i]);
        cr_expect_gt(after.id, before.id);
        cr_expect(after.nonce != before.nonce && after.nonce != late.nonce);
    }
    expect_first_increment(follower);
}

Test(origins, another_directory_cannot_open_one_under_a_members_id, .init = begin, .fini = end) {
    struct origin stranger = origin_of(follower);
    stranger.uuid[1]++;
    request_origin(stranger);
    cr_expect_eq(box.replicas[leader]->origins.count, 3);

    struct members without_uuids;
    members_of_voters(&without_uuids, (struct member_ids){&follower, 1});
    cr_expect(origin_is_of_a_member(&stranger, &without_uuids));
}

Test(origins, only_the_whole_uuid_makes_one_a_nodes_own, .init = begin, .fini = end) {
    struct origin own = origin_of(follower), other = own;
    other.uuid[1]++;
    other.nonce++;
    propose_origin(other);
    expect_first_increment(follower);
    cr_expect_eq(origin_of(follower).id, own.id);
}

/* The follower becomes leader before it applies them, so it also finds them in its log's tail. */
Test(origins, entries_that_do_not_continue_one_have_no_effect, .init = begin, .fini = end) {
    struct origin own = origin_of(follower);
    replica_hold(box.replicas[follower], true);
    (void)replica_propose(box.replicas[leader], REPLICA_ENTRY_ORIGIN, BYTES("short"));
    propose_origin(own);
    propose_increment(own.id, own.last + 2);
    propose_increment(own.id + 1000, 1);
    replica_box_run(&box, SECOND_US / 10);
    struct raft_event transfer = {.type = RAFT_EVENT_TRANSFER, .node = follower};
    cr_assert_eq(replica_raft_step(box.replicas[leader], &transfer), RAFT_REFUSED_NONE);
    replica_box_run(&box, SECOND_US / 10);
    cr_assert_eq(replica_box_leader(&box), follower);
    replica_hold(box.replicas[follower], false);
    expect_first_increment(follower);
    for (uint32_t node = 1; node <= 3; node++) {
        cr_expect_eq(box.replicas[node]->origins.count, 3);
        cr_expect_not_null(origins_find(&box.replicas[node]->origins, own.id));
    }
}
