/* fuzz_shard_messages.c: messages between shards, through the leader and its log into the apply.
 *
 * Group 0 has keys and a job towards group 1, which coordinates a cut. Both have a subscriber, and
 * group 2 waits for the answer to its MEET. The network between them is cut, so they get only the
 * input: a sequence of a byte that selects the group and the time that passes, a size (2 bytes) and
 * a message. No node may fail, and each must start again from its log. */
#include "src/replica/shards/cuts.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/shard_box.h"

enum { GROUPS = 3, MESSAGES_MAX = 32, MS = 1000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct scene {
    struct shard_box box;
    struct box_client *subscribers[2];
    uint64_t ticket;
};

static void drive_cut(uint32_t group, struct replica *replica) {
    (void)group;
    if (replica_cut_wants_report(replica))
        replica_cut_report(replica, (struct cut_driver_report){.has_history = true});
    if (replica_cut_file_is_due(replica)) replica_cut_file_ended(replica, NULL);
}

static void begin(struct scene *scene) {
    struct shard_box *box = &scene->box;
    shard_box_begin(box, GROUPS, 1);
    CHECK(strcmp(shard_box_meet(box, 1, 0), "+OK") == 0);
    for (uint32_t group = 0; group < 2; group++) {
        scene->subscribers[group] = replica_box_client(&box->groups[group], 1);
        box_client_send(&box->groups[group], scene->subscribers[group], "SUBSCRIBE c\r\n");
    }
    shard_box_run(box, 5 * MS);
    (void)SHARD_BOX_CALL(box, 0, BYTES("SET"), BYTES("b"), BYTES("1"), BYTES("EX"), BYTES("100"));
    (void)SHARD_BOX_CALL(box, 0, BYTES("RPUSH"), BYTES("{b}2"), BYTES("x"));
    memset(box->is_cut, true, sizeof(box->is_cut));
    CHECK(strcmp(shard_box_start_job(box, 0, 1, (struct slot_range){0, 9999}), "+OK") == 0);
    (void)SHARD_BOX_CALL(box, 0, BYTES("PUBLISH"), BYTES("c"), BYTES("text"));
    box->drive = drive_cut;
    CHECK(replica_cut_begin(shard_box_replica(box, 1), true));
    struct shard_address known = {.port = 1, .host = "a"};
    scene->ticket = replica_meet_begin(shard_box_replica(box, 2), &known);
}

static void end(struct scene *scene) {
    struct shard_box *box = &scene->box;
    struct bytes answer;
    if (replica_meet_poll(shard_box_replica(box, 2), scene->ticket, &answer) == MEET_ANSWERED)
        (void)SHARD_BOX_CALL(box, 2, BYTES("RAFT"), BYTES("SHARDS"), BYTES("JOIN"), answer);
    for (uint32_t group = 0; group < GROUPS; group++) {
        if (group < 2) box_client_close(&box->groups[group], scene->subscribers[group]);
        CHECK(replica_trouble(box->groups[group].replicas[1]) == NULL);
        replica_box_kill(&box->groups[group], 1);
        replica_box_boot(&box->groups[group], 1);
    }
    shard_box_end(box);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct scene scene;
    begin(&scene);
    struct wire wire = {.rest = bytes_of(data, size)};
    for (uint32_t i = 0; i < MESSAGES_MAX && wire.rest.size > 0 && !wire.is_malformed; i++) {
        uint8_t choice = wire_u8(&wire);
        struct replica_box *group = &scene.box.groups[choice % 4 % GROUPS];
        struct bytes message = wire_take(&wire, wire_u16(&wire));
        struct replica_moment moment = replica_box_moment(group, 1);
        if (replica_shard_message(group->replicas[1], message, moment) == ERROR_NONE)
            replica_turn_end(group->replicas[1], moment);
        shard_box_run(&scene.box, (uint64_t)(3 + choice / 4) * MS);
    }
    end(&scene);
    return 0;
}
