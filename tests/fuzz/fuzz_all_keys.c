/* fuzz_all_keys.c: the parts of commands over all keys, as a shard gets them from a gateway, and
 * their replies, as a gateway gets them.
 *
 * The input is a command's id (2) and its arguments, each with a size (1). */
#include "src/lua/script_commands.h"
#include "src/replica/remote/all_keys.h"
#include "src/replica/session/run.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/catalog_copies.h"
#include "storages/shards/cluster_flush.h"
#include "storages/shards/shard_entries.h"
#include "storages/shards/slot_walk.h"

enum { ARGS_MAX = 16, OWNED_SLOTS = 12000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct command_call unchecked_call(struct replica *replica, const struct request *request,
                                          struct reply *reply) {
    struct command_call call;
    CHECK(run_begin(replica, RUN_SOURCE, (struct run_caller){0}, request, reply, &call) ==
          RUN_ALLOWED);
    return call;
}

static void run_command(struct replica *replica, const struct bytes *args, uint32_t count) {
    struct reply reply = {.protocol = 2};
    struct request request = {.command =
                                  command_resolve(replica->config.registry, args, count, &reply),
                              .args = args,
                              .count = count};
    struct command_call call = unchecked_call(replica, &request, &reply);
    storages_run(&call);
}

/* One slot has ten keys, and some keys are in slots that are not owned. */
static void begin(struct replica *replica) {
    struct storages *storages = replica->storages = storages_create(1);
    storages_raise_level(storages, LEVEL_NEWEST);
    run_command(replica,
                (struct bytes[]){BYTES("raft"), BYTES("set"), BYTES("cluster-enabled"), BYTES("1")},
                4);
    const char found[1 + 2 * sizeof(struct shard_id)] = {SHARD_ENTRY_FOUND, 'a'};
    struct shard_apply apply = {.storages = storages, .registry = replica->config.registry};
    CHECK(shard_entry_apply(&apply, bytes_of(found, sizeof(found))));
    catalog_begin_sharing(storages, apply.registry, 0);
    memset(storages_shards(storages)->owners + OWNED_SLOTS, SHARD_NOBODY, SLOT_COUNT - OWNED_SLOTS);
    for (unsigned i = 0; i < 30; i++) {
        const char key[] = {i < 10 ? '{' : 'k', 'b', '}', (char)('0' + i)};
        run_command(replica, (struct bytes[]){BYTES("incr"), bytes_of(key, sizeof(key))}, 2);
    }
}

static void run_part(struct replica *replica, struct request request) {
    struct all_keys_part part;
    if (!all_keys_open(replica, &request, &part)) return;
    struct buffer out = {0};
    struct reply reply = {.out = &out, .protocol = 2};
    struct command_call call = unchecked_call(replica, &request, &reply);
    all_keys_run(&call, &part);
    struct slot_walk_reply answer;
    struct catalog_version flush;
    if (reply.errors == 0 && slot_walk_is_command(request.command)) {
        CHECK(slot_walk_read_reply(buffer_bytes(&out), &answer));
        CHECK(answer.next < UINT64_C(1) << 53 && slot_walk_cursor_slot(answer.next) < SLOT_COUNT);
        struct db_figures figures;
        for (uint64_t i = 0; part.lists_figures && i < answer.key_count; i++)
            CHECK(slot_walk_take_figures(&answer.keys, &figures));
    } else if (reply.errors == 0) {
        CHECK(cluster_flush_read_reply(buffer_bytes(&out), &flush));
        CHECK(cluster_flush_is_applied(storages_shards(replica->storages), flush));
        CHECK(storages_db_size(replica->storages, 0) == 0);
    }
    buffer_clear(&out);
}

static void read_argument(struct bytes argument) {
    struct slot_walk_reply answer;
    struct all_keys_part part;
    uint16_t id;
    CHECK(!slot_walk_read_reply(argument, &answer) ||
          !cluster_flush_read_reply(argument, &part.flush));
    struct db_figures figures;
    for (struct bytes rest = argument; slot_walk_take_figures(&rest, &figures);)
        CHECK(rest.size < argument.size);
    if (!all_keys_read_head(argument, &id, &part)) return;
    struct buffer head = {0};
    all_keys_put_head(id, &part, &head);
    CHECK(bytes_equal(buffer_bytes(&head), argument));
    buffer_clear(&head);
}

static void check_scripts(const struct replica *replica, const struct request *request) {
    struct buffer records = {0};
    all_keys_put_scripts_sought(&records);
    struct command_record fields = {.id = request->command->id, .count = request->count - 1};
    size_t size = command_record_size(request->args + 1, fields.count);
    command_record_write(buffer_reserve(&records, size), &fields, request->args + 1);
    records.size += size;
    CHECK(all_keys_lacks_scripts(replica, buffer_bytes(&records)) ==
          all_keys_lacks_script(replica, request));
    buffer_clear(&records);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct replica replica;
    if (replica.config.registry == NULL) {
        struct command_registry *registry = command_registry_create();
        storages_register(registry);
        command_registry_add(registry, &script_family);
        replica.config.registry = registry;
    }
    struct wire wire = {.rest = bytes_of(data, size)};
    struct bytes args[ARGS_MAX] = {BYTES("name")};
    struct request request = {
        .command = command_by_id(replica.config.registry, wire_u16(&wire) % COMMAND_IDS),
        .args = args,
        .count = 1};
    while (wire.rest.size > 0 && !wire.is_malformed && request.count < ARGS_MAX) {
        args[request.count] = wire_take(&wire, wire_u8(&wire));
        read_argument(args[request.count++]);
    }
    if (request.command == NULL || !command_arity_fits(request.command, request.count)) return 0;
    begin(&replica);
    check_scripts(&replica, &request);
    run_part(&replica, request);
    storages_destroy(replica.storages);
    return 0;
}
