/* fuzz_shard_catalog.c: requests, copies and contents of the catalog through the apply of its home.
 * Whatever they do, a snapshot must be able to hold the result, and other shards to adopt it.
 *
 * The input is a sequence of actions: a type, a size (2 bytes) and a body. */
#include "src/lua/script_commands.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/catalog_content.h"
#include "storages/shards/catalog_copies.h"
#include "storages/shards/shard_entries.h"

enum { ACTION_REQUEST, ACTION_COPY, ACTION_UNIFY, ACTIONS };
enum { ACTIONS_MAX = 16 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct shard_id other = {{'b'}};

static void run_command(const struct shard_apply *apply, const struct bytes args[static 4]) {
    struct reply reply = {.protocol = 2};
    struct command_call call = {.command = command_resolve(apply->registry, args, 4, &reply),
                                .storages = apply->storages,
                                .args = args,
                                .count = 4,
                                .reply = &reply,
                                .registry = apply->registry};
    storages_run(&call);
}

static void begin(const struct shard_apply *apply) {
    storages_raise_level(apply->storages, LEVEL_NEWEST);
    run_command(
        apply, (struct bytes[]){BYTES("raft"), BYTES("set"), BYTES("cluster-enabled"), BYTES("1")});
    const char found[1 + 2 * sizeof(struct shard_id)] = {SHARD_ENTRY_FOUND, 'a'};
    CHECK(shard_entry_apply(apply, bytes_of(found, sizeof(found))));
    struct shard_state *state = storages_shards(apply->storages);
    state->records[state->record_count++].id = other;
    catalog_begin_sharing(apply->storages, apply->registry, 0);
}

static void run_action(const struct shard_apply *apply, uint8_t action, uint64_t serial,
                       struct bytes body) {
    static const char *const names[ACTIONS] = {"change", "catalog", "unify"};
    struct buffer argument = {0};
    if (action != ACTION_UNIFY) {
        buffer_append(&argument, &other, sizeof(other));
        buffer_append_u64(&argument, serial); /* the oldest request, or the hash */
    }
    if (action == ACTION_REQUEST) buffer_append_u64(&argument, serial);
    buffer_append_bytes(&argument, body);
    run_command(apply, (struct bytes[]){BYTES("raft"), BYTES("shards"),
                                        bytes_of_text(names[action]), buffer_bytes(&argument)});
    buffer_clear(&argument);
}

static void check_result(const struct shard_apply *apply) {
    struct buffer shards = {0}, users = {0}, content = {0};
    shard_state_save(storages_shards(apply->storages), &shards);
    struct shard_state *state = shard_state_load(buffer_bytes(&shards));
    CHECK(state != NULL);
    struct users loaded = {0};
    users_save(storages_users(apply->storages), &users);
    CHECK(storages_users(apply->storages)->changes == 0 ||
          users_load(&loaded, buffer_bytes(&users), 0));
    catalog_content_write(apply->storages, apply->registry, &content);
    CHECK(catalog_content_is_valid(buffer_bytes(&content)));
    CHECK(catalog_content_hash(apply->storages, apply->registry) != 0);
    users_clear(&loaded);
    shard_state_destroy(state);
    buffer_clear(&shards);
    buffer_clear(&users);
    buffer_clear(&content);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct command_registry *registry;
    if (registry == NULL) {
        registry = command_registry_create();
        storages_register(registry);
        command_registry_add(registry, &function_family);
    }
    struct shard_apply apply = {.storages = storages_create(1), .registry = registry};
    begin(&apply);
    struct wire wire = {.rest = bytes_of(data, size)};
    for (uint32_t i = 1; i <= ACTIONS_MAX && wire.rest.size > 0 && !wire.is_malformed; i++) {
        uint8_t action = wire_u8(&wire) % ACTIONS;
        /* A library that loops should end soon. */
        storages_settings(apply.storages)->lua_budget = 1000000;
        run_action(&apply, action, i, wire_take(&wire, wire_u16(&wire)));
    }
    if (storages_shards(apply.storages) != NULL) check_result(&apply);
    storages_destroy(apply.storages);
    return 0;
}
