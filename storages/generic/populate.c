/* populate.c: see populate.h. Each key is created by a call of SETNX, as a script would do it, so
 * replicas, feeds and the memory counters need to know nothing of this command. */
#include "storages/generic/populate.h"

#include "base/memory.h"
#include "base/number.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/generic/intake.h"

enum {
    ARGUMENTS_MAX = 5,
    KEY_OVERHEAD_BYTES = 64, /* more than the logical size of an item and its place in the table */
    COST_NEW_KEY = 160,
    /* About 2.5 s, whatever command-budget allows: a longer entry would cause an election. */
    WORK_MAX = 1000 * 1000 * 1000,
};

static const char value_prefix[] = "value:";

struct population {
    uint64_t count;
    struct bytes prefix;
    uint64_t value_size; /* 0: as long as the value's text */
    struct buffer key;   /* the latest one */
};

static bool parse(struct command_call *call, struct population *population) {
    static const char negative[] = "ERR value is out of range, must be positive";
    int64_t count, size = 0;
    if (call->count > ARGUMENTS_MAX) {
        command_refuse_arguments(call);
        return false;
    }
    if (!command_at_least(call, 2, 0, negative, &count) ||
        (call->count == ARGUMENTS_MAX && !command_at_least(call, 4, 0, negative, &size)))
        return false;
    *population = (struct population){.count = (uint64_t)count,
                                      .prefix = call->count > 3 ? call->args[3] : BYTES("key"),
                                      .value_size = (uint64_t)size};
    uint64_t size_max = (uint64_t)storages_settings(call->storages)->proto_max_bulk_len;
    if (size_max > ITEM_VALUE_MAX) size_max = ITEM_VALUE_MAX;
    if (population->value_size <= size_max && population->prefix.size + NUMBER_TEXT_MAX <= size_max)
        return true;
    reply_error(call->reply, "ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    return false;
}

static struct bytes key_at(struct population *population, uint64_t number) {
    char digits[NUMBER_TEXT_MAX];
    population->key.size = 0;
    buffer_append_bytes(&population->key, population->prefix);
    buffer_append_byte(&population->key, ':');
    buffer_append(&population->key, digits, number_print_i64(digits, (int64_t)number));
    return buffer_bytes(&population->key);
}

/* Counts every key as new. False after an error reply. */
static bool is_affordable(struct command_call *call, struct population *population) {
    uint64_t key_size = key_at(population, population->count).size;
    uint64_t text_size = strlen(value_prefix) + key_size - population->prefix.size - 1;
    uint64_t value_size = population->value_size > 0 ? population->value_size : text_size;
    uint64_t units = COST_NEW_KEY + cost_of_slots(key_size) + cost_of_new_bytes(value_size);
    if (population->count > WORK_MAX / units) {
        reply_error_format(call->reply,
                           "ERR DEBUG POPULATE creates at most %llu keys of this size at once: "
                           "repeat it with other prefixes",
                           (unsigned long long)(WORK_MAX / units));
        return false;
    }
    uint64_t bytes = population->count * (KEY_OVERHEAD_BYTES + key_size + value_size);
    return work_try(call, population->count * units) && allowance_accept(call, bytes) &&
           allowance_require_scratch(call, bytes + value_size);
}

/* False after an error reply. */
static bool owns_all_slots(struct command_call *call, struct population *population) {
    const struct shard_state *shards = storages_shards(call->storages);
    for (uint64_t i = 0; shards != NULL && call->db == 0 && i < population->count; i++) {
        if (shards->statuses[key_slot(key_at(population, i))] == SLOT_OWNED) continue;
        reply_error(call->reply, "ERR some of these keys are in slots that are moving or belong to "
                                 "another shard: use a prefix with a hash tag of this shard");
        return false;
    }
    return true;
}

/* Feeds and keyspace events add memory and work that cannot be known beforehand. */
static bool may_continue(struct command_call *call, uint64_t work_limit, uint64_t messages_before) {
    enum { MESSAGE_COPIES = 3 }; /* in the outbox, which doubles, and in the output */
    uint64_t messages = storages_outbox(call->storages)->message_bytes - messages_before;
    return work_done(call->storages) <= work_limit &&
           messages * MESSAGE_COPIES < allowance_room(call);
}

/* Returns how many keys exist now, counted from the first. */
static uint64_t create_keys(struct command_call *call, struct population *population) {
    size_t prefix_size = strlen(value_prefix);
    char *value = memory_allocate_zeroed(prefix_size + NUMBER_TEXT_MAX + population->value_size);
    memcpy(value, value_prefix, prefix_size);
    const struct command *setnx = command_find(call->registry, BYTES("setnx"));
    uint64_t work_limit = work_done(call->storages) + WORK_MAX;
    uint64_t messages_before = storages_outbox(call->storages)->message_bytes;
    uint64_t done = 0;
    for (; done < population->count && may_continue(call, work_limit, messages_before); done++) {
        size_t size = prefix_size + number_print_i64(value + prefix_size, (int64_t)done);
        if (population->value_size > 0) size = population->value_size;
        const struct bytes args[] = {BYTES("setnx"), key_at(population, done),
                                     bytes_of(value, size)};
        struct reply nowhere = {.protocol = 2};
        struct command_call set = *call;
        set.command = setnx;
        set.args = args;
        set.count = COUNT_OF(args);
        set.reply = &nowhere;
        set.key_hash = 0;
        set.in_group = true;
        intake_prepare(storages_meter(call->storages), setnx);
        storages_run(&set);
    }
    memory_release(value);
    return done;
}

static void run_populate(struct command_call *call) {
    struct population population;
    if (call->db >= storages_settings(call->storages)->databases) {
        reply_error(call->reply, "ERR DB index is out of range");
        return;
    }
    if (!parse(call, &population)) return;
    if (is_affordable(call, &population) && owns_all_slots(call, &population)) {
        uint64_t done = create_keys(call, &population);
        if (done == population.count)
            reply_ok(call->reply);
        else
            reply_error_format(call->reply,
                               "OOM DEBUG POPULATE was stopped after %llu keys, which stay: their "
                               "keyspace events or feed entries take too much memory or time",
                               (unsigned long long)done);
    }
    buffer_clear(&population.key);
}

static const struct command commands[] = {
    {.id = COMMAND_ID_RAFT_POPULATE,
     .name = "raft|populate",
     .scope = SCOPE_SHARD,
     .run = run_populate,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .growth = GROWTH_UNPACKS,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_ADMIN | COMMAND_NOSCRIPT,
     .categories = "= admin slow dangerous",
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N keys",
     .summary = "Create test keys: the log's record of DEBUG POPULATE",
     .arguments = "i:count b:names?(s:prefix i:size?)"},
};

const struct command_family populate_family = {commands, COUNT_OF(commands)};

const struct command *populate_resolve(const struct command *command, const struct bytes *args,
                                       uint32_t count) {
    bool is_populate = count >= 3 && count <= ARGUMENTS_MAX &&
                       bytes_equal_ignoring_case(args[1], BYTES("populate")) &&
                       strcmp(command->name, "debug") == 0;
    return is_populate ? commands : command;
}
