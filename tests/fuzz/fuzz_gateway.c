/* fuzz_gateway.c: the messages between a gateway and another shard, and the entries about remote
 * origins (src/replica/remote/protocol.h).
 *
 * Standalone clients of group 1 send commands of every kind for keys of group 0. The input edits
 * the messages of that exchange, so it gets past their nonces and numbers. For each message in turn
 * it has an enum edit and that edit's arguments. No node may fail, and each must start again from
 * its log. */
#include "src/replica/gateway/gateway_internal.h"
#include "tests/unit/fixtures/shard_box.h"

enum { GROUPS = 2, MS = 1000, STEP_MS = 12, MESSAGES_MAX = 200 };

enum edit {
    EDIT_NONE,
    EDIT_DROP,
    EDIT_REPEAT,    /* the receiver's previous message follows */
    EDIT_OVERWRITE, /* an offset (2), a size (1) and bytes */
    EDIT_TAIL,      /* the same, and the message ends after them */
    EDIT_AS_MEMBER, /* it seems to come from the receiver's own group */
    EDIT_ENTRY,     /* a size (1) and the body of an entry, which the receiver logs first */
    EDIT_MIGRATE,   /* group 0 begins to move the clients' slot to group 1 */
    EDIT_LEAVE,     /* the blocking client disconnects */
    EDIT_COUNT,
};

enum role { ROLE_BUSY, ROLE_BLOCKING, ROLE_READING, ROLE_SUBSCRIBER, ROLE_COUNT };

/* Each takes STEP_MS. */
static const struct {
    enum role role;
    const char *requests;
} script[] = {
    {ROLE_BUSY, "SET b 1\r\nGET b\r\nINCR b\r\nMSET a 1 b 2\r\nMGET a b c\r\n"},
    {ROLE_BLOCKING, "BLPOP {b}list 0\r\nBLPOP {b}list 5\r\n"},
    {ROLE_READING, "XREAD BLOCK 5000 STREAMS {b}stream $\r\n"},
    {ROLE_BUSY, "WATCH b\r\nWATCH {b}2\r\nMULTI\r\nINCR b\r\nUNWATCH\r\nGET b\r\nEXEC\r\n"},
    {ROLE_BUSY, "SET {b}brief 1 PX 1\r\nRPUSH {b}list x\r\n"},
    {ROLE_BUSY, "GET {b}brief\r\nXADD {b}stream * f v\r\nDEL a b\r\nRPUSH {b}list y z\r\n"},
    {ROLE_READING, "BLPOP {b}list 1\r\n"},
    {ROLE_SUBSCRIBER, "SSUBSCRIBE b\r\nPSUBSCRIBE __key*\r\n"},
    {ROLE_BUSY, "SPUBLISH b text\r\nSCAN 0 COUNT 2\r\nDBSIZE\r\nFLUSHALL\r\n"},
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct scene {
    struct shard_box box;
    struct box_client *clients[ROLE_COUNT], *admin;
    struct wire input;
    struct buffer previous[GROUPS]; /* by receiver */
    uint32_t messages;
};

/* shard_box.drive has no context. */
static struct scene *present;

/* --- messages --------------------------------------------------------------------------------- */

static void deliver(struct replica_box *group, struct bytes message) {
    struct replica_moment moment = replica_box_moment(group, 1);
    if (replica_shard_message(group->replicas[1], message, moment) == ERROR_NONE)
        replica_turn_end(group->replicas[1], moment);
}

static size_t envelope_size(struct bytes message) {
    struct wire wire = {.rest = message};
    struct shard_address sender;
    (void)wire_take(&wire, 2 + 3 * sizeof(struct shard_id));
    shard_address_take(&wire, &sender);
    return message.size - wire.rest.size;
}

static void overwrite(struct wire *input, struct buffer *message, bool ends) {
    size_t start = envelope_size(buffer_bytes(message));
    size_t at = start + wire_u16(input) % (message->size - start + 1), size = message->size;
    struct bytes bytes = wire_take(input, wire_u8(input));
    message->size = at;
    buffer_append_bytes(message, bytes);
    if (!ends && message->size < size) message->size = size;
}

static void deliver_as_member(struct replica_box *group, struct bytes message) {
    struct replica_moment moment = replica_box_moment(group, 1);
    replica_begin_event(group->replicas[1], moment);
    (void)gateway_receive(group->replicas[1], &(struct remote_peer){.node = 1},
                          bytes_slice(message, envelope_size(message), SIZE_MAX));
    replica_turn_end(group->replicas[1], moment);
}

static void migrate(struct scene *scene) {
    struct slot_range range = {key_slot(BYTES("b")), key_slot(BYTES("b"))};
    const struct bytes args[] = {BYTES("RAFT"), BYTES("SHARDS"), BYTES("MIGRATE"),
                                 shard_box_node(&scene->box, 1), bytes_of(&range, sizeof(range))};
    shard_box_send(&scene->box, 0, scene->admin, args, COUNT_OF(args));
}

static void leave(struct scene *scene, enum role role) {
    if (scene->clients[role] != NULL) box_client_close(&scene->box.groups[1], scene->clients[role]);
    scene->clients[role] = NULL;
}

static void edit_and_deliver(struct scene *scene, uint32_t to, struct buffer *message) {
    struct replica_box *group = &scene->box.groups[to];
    struct wire *input = &scene->input;
    enum edit edit = scene->messages++ < MESSAGES_MAX ? wire_u8(input) % EDIT_COUNT : EDIT_DROP;
    if (edit == EDIT_OVERWRITE || edit == EDIT_TAIL) overwrite(input, message, edit == EDIT_TAIL);
    if (edit == EDIT_ENTRY)
        (void)replica_propose(group->replicas[1], REPLICA_ENTRY_REMOTE,
                              wire_take(input, wire_u8(input)));
    if (edit == EDIT_MIGRATE) migrate(scene);
    if (edit == EDIT_LEAVE) leave(scene, ROLE_BLOCKING);
    if (edit == EDIT_AS_MEMBER)
        deliver_as_member(group, buffer_bytes(message));
    else if (edit != EDIT_DROP)
        deliver(group, buffer_bytes(message));
    if (edit == EDIT_REPEAT) deliver(group, buffer_bytes(&scene->previous[to]));
    scene->previous[to].size = 0;
    buffer_append_bytes(&scene->previous[to], buffer_bytes(message));
}

static void intercept(uint32_t from, struct replica *replica) {
    for (struct shard_message *message; (message = replica_next_shard_message(replica)) != NULL;) {
        if (message->body.data[1] == MESSAGE_REMOTE)
            edit_and_deliver(present, 1 - from, &message->body);
        else
            deliver(&present->box.groups[1 - from], buffer_bytes(&message->body));
        shard_message_destroy(message);
    }
}

/* --- the scene -------------------------------------------------------------------------------- */

/* Group 1 owns the key `a`. */
static void begin(struct scene *scene) {
    struct shard_box *box = &scene->box;
    shard_box_begin(box, GROUPS, 1);
    CHECK(strcmp(shard_box_meet(box, 1, 0), "+OK") == 0);
    shard_box_run(box, 5 * MS);
    shard_box_migrate(box, 0, 1, (struct slot_range){key_slot(BYTES("a")), key_slot(BYTES("a"))});
    scene->admin = replica_box_client(&box->groups[0], 1);
    for (uint32_t role = 0; role < ROLE_COUNT; role++) {
        scene->clients[role] = replica_box_client(&box->groups[1], 1);
        scene->clients[role]->session->is_standalone = true;
    }
    present = scene;
    box->drive = intercept;
}

static void end(struct scene *scene) {
    struct shard_box *box = &scene->box;
    box_client_close(&box->groups[0], scene->admin);
    for (enum role role = 0; role < ROLE_COUNT; role++)
        leave(scene, role);
    scene->input.rest.size = 0;
    shard_box_run(box, STEP_MS * MS);
    for (uint32_t group = 0; group < GROUPS; group++) {
        CHECK(replica_trouble(box->groups[group].replicas[1]) == NULL);
        replica_box_kill(&box->groups[group], 1);
        replica_box_boot(&box->groups[group], 1);
        buffer_clear(&scene->previous[group]);
    }
    shard_box_end(box);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct scene scene = {.input = {.rest = bytes_of(data, size)}};
    begin(&scene);
    for (size_t i = 0; i < COUNT_OF(script); i++) {
        struct box_client *client = scene.clients[script[i].role];
        if (client != NULL) box_client_send(&scene.box.groups[1], client, script[i].requests);
        shard_box_run(&scene.box, STEP_MS * MS);
    }
    /* Lost messages are sent again. */
    shard_box_run(&scene.box, 120 * MS);
    end(&scene);
    return 0;
}
