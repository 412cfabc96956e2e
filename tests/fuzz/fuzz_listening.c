/* fuzz_listening.c: the notices and letters between a gateway's listeners and another shard
 * (src/replica/remote/listening.h).
 *
 * A client of group 0 tracks keys, and subscribes to all events and to a channel of group 1. The
 * input is a size (2 bytes), the argument of a RECORD_LISTEN for group 1, and results that group 0
 * takes as if they came from there. The slot then moves back. No node may fail, and each must start
 * again from its log. */
#include "src/replica/gateway/listeners.h"
#include "src/replica/session/tracking.h"
#include "tests/unit/fixtures/shard_box.h"

enum { GROUPS = 2, MS = 1000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void send_text(struct shard_box *box, struct box_client *client, const char *text) {
    box_client_send(&box->groups[0], client, text);
    shard_box_run(box, 25 * MS);
}

static void send_notices(struct replica *replica, struct route *route, struct bytes notices) {
    struct command_record fields = {
        .id = RECORD_LISTEN, .flags = 2, .user = RECORD_OF_NOBODY, .count = 1};
    struct unit *unit = unit_create(replica, command_record_size(&notices, 1));
    command_record_write(unit_room(unit), &fields, &notices);
    unit->place = PLACE_SHARD;
    unit->shard = route->shard;
    unit->is_logged = true;
    client_append(replica, &route->own, unit);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct shard_box box;
    struct slot_range range = {key_slot(BYTES("b")), key_slot(BYTES("b"))};
    shard_box_begin(&box, GROUPS, 1);
    CHECK(strcmp(shard_box_meet(&box, 1, 0), "+OK") == 0);
    shard_box_run(&box, 5 * MS);
    (void)SHARD_BOX_CALL(&box, 0, BYTES("RAFT"), BYTES("SET"), BYTES("notify-keyspace-events"),
                         BYTES("255"));
    shard_box_migrate(&box, 0, 1, range);
    (void)SHARD_BOX_CALL(&box, 1, BYTES("SET"), BYTES("b"), BYTES("0"));

    struct replica *replica = shard_box_replica(&box, 0);
    struct box_client *client = replica_box_client(&box.groups[0], 1);
    client->session->is_standalone = true;
    client->session->protocol = 3;
    session_track(replica, client->session, &(struct tracking_wish){0});
    send_text(&box, client, "GET b\r\nPSUBSCRIBE *\r\nSSUBSCRIBE b {b}2\r\n");
    send_text(&box, client, "SET b 1\r\nSPUBLISH b x\r\nGET b\r\nSUNSUBSCRIBE {b}2\r\n");

    struct wire input = {.rest = bytes_of(data, size)};
    struct route *route = route_to(replica, 1);
    send_notices(replica, route, wire_take(&input, wire_u16(&input)));
    listeners_set_due(replica, route, input.rest);
    listeners_deliver_due(replica);
    listeners_take_changes(replica, route, input.rest);
    shard_box_run(&box, 10 * MS);
    shard_box_migrate(&box, 1, 0, range);
    send_text(&box, client, "SPUBLISH b y\r\n");

    box_client_close(&box.groups[0], client);
    shard_box_run(&box, 10 * MS);
    for (uint32_t group = 0; group < GROUPS; group++) {
        CHECK(replica_trouble(box.groups[group].replicas[1]) == NULL);
        replica_box_kill(&box.groups[group], 1);
        replica_box_boot(&box.groups[group], 1);
    }
    shard_box_end(&box);
    return 0;
}
