/* frozen_keys.c: checks the two rules on which the migration of slots relies, with generated calls
 * of every command that has keys or writes:
 *
 * - A command changes only the keys that its row names, so the slot checks see all of them.
 * - Each change of a frozen key is counted, so GIVE never hands over an outdated copy. */
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/memory.h"
#include "src/server/commands/registry.h"
#include "storages/cluster/shard_state.h"
#include "storages/generic/value_digest.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/storages.h"
#include "tests/generator/calls.h"
#include "tests/generator/history.h"
#include "tests/generator/samples.h"

enum { ROUNDS_PER_COMMAND = 15, CALLS_PER_ROUND = 6, SAMPLES_PER_ROUND = 3 };

struct test {
    struct command_registry *registry;
    struct generator *generator;
    struct storages *storages;
    struct history history;
    uint64_t frozen_changes; /* calls that have changed a frozen key */
};

static bool is_tested(const struct command *command) {
    if (command->place != COMMAND_LOG && command->place != COMMAND_READ) return false;
    /* A script's calls are checked one by one. */
    if ((command->flags & (COMMAND_PUBSUB | COMMAND_ADMIN | COMMAND_SCRIPTED)) != 0) return false;
    /* Cluster mode refuses it. */
    if (command->id == COMMAND_ID_SWAPDB) return false;
    return call_takes_keys(command) || (command->flags & COMMAND_WRITE) != 0;
}

static void require(const struct test *test, bool condition, const char *failure) {
    if (condition) return;
    history_print(&test->history, HISTORY_ENTRIES, stderr);
    (void)fprintf(stderr, "the last command %s\n", failure);
    abort();
}

/* --- calls ------------------------------------------------------------------------------------ */

/* A null command: it does not exist, or has the wrong arity. The caller releases `args`. */
static struct command_call make_call(struct test *test, const struct words *words,
                                     struct reply *reply) {
    uint32_t count = words_count(words);
    struct bytes *args = memory_allocate(count * sizeof(*args));
    for (uint32_t i = 0; i < count; i++)
        args[i] = words_at(words, i);
    return (struct command_call){.command = command_resolve(test->registry, args, count, reply),
                                 .storages = test->storages,
                                 .args = args,
                                 .count = count,
                                 .reply = reply,
                                 .now_ms = storages_now_ms(test->storages),
                                 .present_ms = storages_now_ms(test->storages),
                                 .in_group = true, /* so that nothing blocks */
                                 .registry = test->registry};
}

static void run(struct command_call *call) {
    storages_run(call);
    storages_unit_end(call->storages);
}

static void run_all(struct test *test, struct commands *commands) {
    for (uint32_t i = 0; i < commands->count; i++) {
        struct reply nowhere = {.protocol = 2};
        struct command_call call = make_call(test, &commands->at[i], &nowhere);
        run(&call);
        memory_release((void *)call.args);
    }
    commands_clear(commands);
}

/* --- comparing -------------------------------------------------------------------------------- */

/* Of the digests of the frozen keys, and of the keys that the call does not name. */
struct sums {
    uint64_t frozen, unnamed;
};

static bool is_named(const struct command_call *call, const struct buffer *positions,
                     struct bytes key) {
    if (!call_takes_keys(call->command)) return true;
    for (size_t at = 0; at < positions->size; at += sizeof(uint32_t))
        if (bytes_equal(call->args[load_u32(positions->data + at)], key)) return true;
    return false;
}

/* A string's encoding is left out. SETBIT changes it even if it changes no bit, as in Redis. */
static uint64_t digest_of(const struct storages *storages, const struct item *item) {
    if (item_type_of(item) != ITEM_RECORD) return keyspace_item_digest(storages, item);
    char digest[SHA1_SIZE];
    value_digest(storages, item, digest);
    return hash_bytes(bytes_of(digest, sizeof(digest)), keyspace_key_digest(item));
}

static struct sums sum_keys(const struct command_call *call, const struct buffer *positions) {
    const struct storages *storages = call->storages;
    const struct table *table = storages->databases[0].table;
    struct sums sums = {0};
    for (uint32_t i = 0; i < table_size(table); i++) {
        const struct item *item = table_at(table, i);
        struct bytes key = item_key_span(item);
        uint64_t digest = digest_of(storages, item);
        if (storages->shards->statuses[key_slot(key)] == SLOT_FROZEN) sums.frozen += digest;
        if (!is_named(call, positions, key)) sums.unnamed += digest;
    }
    return sums;
}

static void check_call(struct test *test, struct command_call *call) {
    struct buffer positions = {0};
    (void)command_key_positions(call->command, call->args, call->count, &positions);
    struct sums before = sum_keys(call, &positions);
    uint64_t changes = test->storages->shards->step.changes;
    run(call);
    struct sums after = sum_keys(call, &positions);
    require(test, before.unnamed == after.unnamed, "has changed a key that its row does not name");
    require(test, before.frozen == after.frozen || test->storages->shards->step.changes != changes,
            "has changed a frozen key without keyspace_changed() or keyspace_changed_within()");
    test->frozen_changes += before.frozen != after.frozen;
    buffer_clear(&positions);
}

/* --- rounds ----------------------------------------------------------------------------------- */

/* Expiry need not be counted, so it happens between the calls. */
static void pass_time(struct test *test) {
    struct generator *generator = test->generator;
    generator->wall_ms += 1 + generator_below(generator, 2000);
    storages_set_now(test->storages, generator->wall_ms);
    (void)storages_expire(test->storages, UINT32_MAX);
    storages_unit_end(test->storages);
}

static void test_command(struct test *test, const struct command *command) {
    pass_time(test);
    struct words words = {0};
    struct buffer request = {0};
    (void)call_generate(test->generator, command, call_choose_style(test->generator), &words);
    words_write(&words, &request);
    history_add(&test->history, "call:", buffer_bytes(&request));
    struct reply nowhere = {.protocol = 2};
    struct command_call call = make_call(test, &words, &nowhere);
    if (call.command != NULL && is_tested(call.command)) check_call(test, &call);
    memory_release((void *)call.args);
    buffer_clear(&request);
    words_clear(&words);
}

/* A random half of the slots, so that counting the wrong key of a call is noticed too. */
static void freeze_slots(struct test *test) {
    struct shard_state *state = test->storages->shards;
    uint64_t bits = random_next(&test->generator->random);
    for (uint32_t slot = 0; slot < 64; slot++)
        state->statuses[slot] = (bits >> slot & 1) != 0 ? SLOT_FROZEN : SLOT_OWNED;
    for (uint32_t size = 64; size < SLOT_COUNT; size *= 2)
        memcpy(state->statuses + size, state->statuses, size);
}

/* The other calls of the command's group prepare what the samples lack, such as IDMP records. */
static void test_round(struct test *test, const struct command *command) {
    struct generator *generator = test->generator;
    struct commands commands = {0};
    template_commands(generator,
                      "flushall;raft set redis-compatibility 0|"
                      "flushall;raft set redis-compatibility 1",
                      &commands);
    for (uint32_t i = 0; i < SAMPLES_PER_ROUND; i++) {
        generator->sample = sample_for_group(generator, command->group);
        sample_build(generator, false, &commands);
    }
    run_all(test, &commands);
    freeze_slots(test);
    for (uint32_t i = 0; i < CALLS_PER_ROUND; i++) {
        const struct command *other;
        do
            other = generator->rows[generator_below(generator, generator->row_count)];
        while (strcmp(other->group, command->group) != 0);
        test_command(test, i % 2 == 0 ? other : command);
    }
}

/* Cluster mode stays off, because it would refuse most calls with several keys. The seed is the
 * optional argument. */
int main(int argc, char **argv) {
    struct test *test = memory_allocate_zeroed(sizeof(*test));
    test->registry = command_registry_create();
    registry_fill(test->registry);
    struct generator *generator = test->generator =
        generator_create(test->registry, argc > 1 ? strtoull(argv[1], NULL, 10) : 1, is_tested);
    generator->wall_ms = 1700000000000;
    for (uint32_t row = 0; row < generator->row_count; row++) {
        struct storages *storages = test->storages = storages_create(row);
        storages_raise_level(storages, LEVEL_NEWEST);
        storages->settings.proto_max_bulk_len = 1200000;
        storages->settings.command_budget = 3000000;
        storages->shards = shard_state_create(&(struct shard_id){0}, &(struct shard_id){0});
        storages->shards->step.phase = STEP_FROZEN;
        pass_time(test);
        for (uint32_t round = 0; round < ROUNDS_PER_COMMAND; round++)
            test_round(test, generator->rows[row]);
        storages_destroy(storages);
    }
    (void)printf("%u commands; %llu calls changed a frozen key\n", generator->row_count,
                 (unsigned long long)test->frozen_changes);
    require(test, test->frozen_changes > generator->row_count, "was one of too few changes");
    generator_destroy(generator);
    command_registry_destroy(test->registry);
    memory_release(test);
    return 0;
}
