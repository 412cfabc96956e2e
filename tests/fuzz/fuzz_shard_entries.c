/* fuzz_shard_entries.c: shard entries, RAFT SHARDS and the steps of a restore through the apply.
 * Whatever they do, the state must stay one that a snapshot can hold.
 *
 * The input is a sequence of actions: a type, a size (2 bytes) and a body. The body of a command is
 * its arguments, each with such a size. */
#include "storages/core/cluster/cut_state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/relay_entry.h"
#include "storages/shards/shard_report.h"
#include "storages/snapshot/live_restore.h"

enum { ACTION_ENTRY, ACTION_SHARDS_COMMAND, ACTION_SET, ACTIONS, ACTION_RESTORE = 'R' };
enum { ARGS_MAX = 16, ACTIONS_MAX = 64 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void run_command(const struct shard_apply *apply, const struct bytes *args, uint32_t count) {
    struct reply reply = {.protocol = 2};
    struct command_call call = {.command = command_resolve(apply->registry, args, count, &reply),
                                .storages = apply->storages,
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .registry = apply->registry};
    if (call.command != NULL) storages_run(&call);
}

static void run_shards_command(const struct shard_apply *apply, struct bytes body) {
    struct bytes args[ARGS_MAX] = {BYTES("raft"), BYTES("shards")};
    uint32_t count = 2;
    for (struct wire wire = {.rest = body}; wire.rest.size > 0 && count < ARGS_MAX;)
        args[count++] = wire_take(&wire, wire_u16(&wire));
    run_command(apply, args, count);
}

/* A digest takes much longer than an entry, so only the last entry is checked with one. */
static void run_entry(struct shard_apply *apply, struct bytes body, bool is_last) {
    uint8_t sender;
    relay_entry_acknowledge(apply->storages, body);
    struct relay_batch batch = relay_entry_accept(apply->storages, body, &sender);
    while (batch.count > 0)
        (void)relay_batch_take(&batch);
    const struct shard_state *state = storages_shards(apply->storages);
    apply->index = state == NULL ? 1 : state->step.number + 1;
    uint64_t digest = is_last ? storages_digest(apply->storages) : 0;
    if (!shard_entry_apply(apply, body) && is_last)
        CHECK(storages_digest(apply->storages) == digest);
}

/* The body is a letter for the step, and then a size in one byte, or a piece of the file. */
static void run_restore_step(struct storages *storages, struct wire body) {
    const struct restore_state *state = storages_restore_state(storages);
    uint64_t mark = live_restore_catalog_mark(storages);
    uint8_t step = wire_u8(&body);
    struct bytes piece = body.rest;
    struct restore_file file = {.id = state->id, .size_bytes = wire_u8(&body), .name = 7};
    if (step == 'b')
        live_restore_begin(storages,
                           (struct restore_file){.id = file.id + 1, .size_bytes = file.size_bytes});
    if (step == 'h') live_restore_hold(storages, file.id);
    if (step == 'd') live_restore_delete(storages, file);
    if (step == 'p') live_restore_load(storages, file.id, state->loaded_bytes, piece);
    if (step == 'p') live_restore_finish(storages);
    if (step == 'r') live_restore_resume(storages, file.id);
    if (step == 'a') live_restore_abort(storages, file.id, RESTORE_INTERRUPTED, BYTES("lost"));
    if (step == 'c') live_restore_cancel(storages, file.size_bytes != 0);
    live_restore_publish(storages, mark);
    storages_unit_end(storages);
}

static void check_restore(struct storages *storages) {
    const struct restore_state *state = storages_restore_state(storages);
    if (state->id == 0) return;
    if (storages_loads_file(storages))
        run_restore_step(storages, (struct wire){.rest = BYTES("a")});
    struct buffer saved = {0};
    struct restore_state loaded;
    restore_state_save(state, &saved);
    CHECK(restore_state_load(&loaded, buffer_bytes(&saved)));
    CHECK(loaded.phase == state->phase && loaded.file == state->file);
    live_restore_describe(storages, &saved);
    buffer_clear(&saved);
}

static void check_state(const struct shard_state *state) {
    if (state == NULL) return;
    struct buffer saved = {0}, sent = {0};
    shard_state_save(state, &saved);
    struct shard_state *loaded = shard_state_load(buffer_bytes(&saved));
    CHECK(loaded != NULL && memcmp(loaded->statuses, state->statuses, SLOT_COUNT) == 0);
    struct shard_report report;
    shard_report_write(state, &(struct shard_self){.members = BYTES("")}, &sent);
    CHECK(shard_report_read(buffer_bytes(&sent), &report));
    shard_state_destroy(loaded);
    buffer_clear(&saved);
    buffer_clear(&sent);
}

static void check_cuts(const struct storages *storages) {
    struct buffer saved = {0};
    cut_state_save(storages_cuts(storages), &saved);
    struct cut_state *loaded = cut_state_load(buffer_bytes(&saved));
    CHECK(loaded != NULL);
    CHECK(cut_is_holding(loaded) == (storages_pause(storages)->mode != PAUSE_NONE));
    cut_state_destroy(loaded);
    buffer_clear(&saved);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct command_registry *registry;
    if (registry == NULL) {
        registry = command_registry_create();
        storages_register(registry);
    }
    struct shard_apply apply = {.storages = storages_create(1), .registry = registry};
    storages_raise_level(apply.storages, LEVEL_NEWEST);
    const struct bytes on[] = {BYTES("raft"), BYTES("set"), BYTES("cluster-enabled"), BYTES("1")};
    run_command(&apply, on, COUNT_OF(on));
    struct wire wire = {.rest = bytes_of(data, size)};
    for (uint32_t i = 0; i < ACTIONS_MAX && wire.rest.size > 0 && !wire.is_malformed; i++) {
        uint8_t type = wire_u8(&wire), action = type == ACTION_RESTORE ? type : type % ACTIONS;
        struct bytes body = wire_take(&wire, wire_u16(&wire));
        const struct bytes set[] = {BYTES("set"), body, body};
        if (action == ACTION_ENTRY) run_entry(&apply, body, wire.rest.size == 0);
        if (action == ACTION_SHARDS_COMMAND) run_shards_command(&apply, body);
        if (action == ACTION_SET) run_command(&apply, set, COUNT_OF(set));
        if (action == ACTION_RESTORE) run_restore_step(apply.storages, (struct wire){.rest = body});
    }
    check_restore(apply.storages);
    check_state(storages_shards(apply.storages));
    check_cuts(apply.storages);
    storages_check(apply.storages);
    storages_destroy(apply.storages);
    return 0;
}
