/* dump_commands.c: see dump_commands.h. A dump is a value as RDB files have it (rdb_codec.h),
 * sealed (rdb_dump.h). */
#include "storages/generic/dump_commands.h"

#include "storages/core/cluster/slot_rules.h"
#include "storages/core/command/module_table.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/events.h"
#include "storages/core/keyspace/expiry.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/slots/key_slot.h"
#include "storages/generic/enabled_modules.h"
#include "storages/generic/restore_effect.h"

static void run_dump(struct command_call *call) {
    const struct item *item = keyspace_find(call, call->args[1]);
    if (item == NULL) {
        reply_null(call->reply);
        return;
    }
    const struct rdb_codec *codec = rdb_codec_of(call->storages, item_type(item));
    if (call->is_node_local && codec->reply_local_dump != NULL &&
        codec->reply_local_dump(call, item))
        return;
    if (!work_try(call, cost_of_dump(call->storages, item))) return;
    /* Its buffer doubles as it grows, and a string is compressed into another one. */
    uint64_t size = keyspace_logical_size(call->storages, item), bytes = 2 * size;
    if (command_has_level(call, LEVEL_OF_MEMORY_GATE))
        bytes += size < RDB_PAYLOAD_COMPRESS_MAX ? size : RDB_PAYLOAD_COMPRESS_MAX;
    if (!allowance_require_scratch(call, bytes)) return;
    struct buffer dump = {0};
    rdb_write_value(call->storages, item, &dump);
    dump_seal(&dump);
    reply_bulk(call->reply, buffer_bytes(&dump));
    buffer_clear(&dump);
}

struct restoring {
    bool replaces, is_date, fills_vacancy;
    int64_t idle_s, frequency; /* -1: not told */
};

static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

static bool parse_options(struct command_call *call, struct restoring *restoring) {
    *restoring = (struct restoring){.idle_s = -1, .frequency = -1};
    for (uint32_t at = 4; at < call->count; at++) {
        bool has_value = at + 1 < call->count;
        if (command_option(call, at, "replace")) {
            restoring->replaces = true;
        } else if (command_option(call, at, "absttl")) {
            restoring->is_date = true;
        } else if (has_value && command_option(call, at, "idletime") && restoring->frequency < 0) {
            if (!command_integer(call, ++at, &restoring->idle_s)) return false;
            if (restoring->idle_s < 0)
                return refuse(call, "ERR Invalid IDLETIME value, must be >= 0");
        } else if (has_value && command_option(call, at, "freq") && restoring->idle_s < 0) {
            if (!command_integer(call, ++at, &restoring->frequency)) return false;
            if (restoring->frequency < 0 || restoring->frequency > 255)
                return refuse(call, "ERR Invalid FREQ value, must be >= 0 and <= 255");
        } else if (!has_value && command_has_level(call, LEVEL_OF_VACANT_KEYS) &&
                   slot_rules_fills_vacancy(call->command, call->args, call->count)) {
            restoring->fills_vacancy = true;
        } else {
            return refuse(call, REPLY_SYNTAX_ERROR);
        }
    }
    return true;
}

/* A slot that is served may have newer keys. */
static bool may_fill_vacancy(struct command_call *call) {
    const struct shard_state *shards = call->storages->shards;
    if (!shard_state_holds(shards, call->db == 0 ? key_slot(call->args[1]) : WHOLE_DATABASES_SLOT))
        return refuse(call, "ERR the key's slot is not vacant");
    return !shards->claims.is_discarding || refuse(call, REPLY_STILL_DISCARDING);
}

/* 0: none. */
static bool parse_deadline(struct command_call *call, bool is_date, struct deadline *deadline) {
    int64_t ttl_ms;
    struct expiry_unit unit = {.is_date = is_date};
    *deadline = no_deadline;
    if (!command_integer(call, 2, &ttl_ms)) return false;
    if (ttl_ms < 0) return refuse(call, "ERR Invalid TTL value, must be >= 0");
    if (ttl_ms == 0 || expiry_deadline(call, ttl_ms, unit, deadline)) return true;
    deadline->at_ms = INT64_MAX;
    return true;
}

/* The key would be gone at once. */
static void delete_instead(struct command_call *call) {
    if (!keyspace_delete(call, call->args[1])) return;
    keyspace_changed(call, call->args[1], "del", 0);
    EFFECT(call, BYTES("DEL"), call->args[1]);
}

static void note_use(struct command_call *call, struct bytes key,
                     const struct restoring *restoring) {
    const struct key_usage *access = &call->storages->access;
    struct item *item = keyspace_physical(call->storages, call->db, key);
    if (restoring->idle_s >= 0) key_usage_set_idle(access, item, restoring->idle_s);
    if (restoring->frequency >= 0) key_usage_set_frequency(access, item, restoring->frequency);
}

static bool refuse_missing_type(struct command_call *call, const char *type) {
    reply_error_format(
        call->reply, "ERR Bad data format: the payload is %s, which Hamok does not support", type);
    return false;
}

/* False after an error reply. Sets `*module` if the payload's type belongs to one. */
static bool accepts_type(struct command_call *call, struct rdb_source source, struct bytes dump,
                         uint8_t *module) {
    if (dump.size == 0 || !command_has_level(call, LEVEL_OF_MODULES)) return true;
    uint8_t type = (uint8_t)dump.data[0];
    if (type == RDB_ARRAY && !rdb_source_is_valkey(source))
        return refuse_missing_type(call, "an array");
    struct rdb_input input = {.at = dump.data + 1, .end = dump.data + dump.size};
    struct rdb_module_id id;
    if (type != RDB_MODULE_2 || rdb_module_read_id(&input, &id) != RDB_GO_ON) return true;
    const char *missing = rdb_module_missing_type(&id, source.level);
    if (missing != NULL) return refuse_missing_type(call, missing);
    const struct rdb_form *form;
    const struct rdb_codec *codec = rdb_codec_reading(call->storages, source, type, &id, &form);
    if (codec != NULL) *module = storages_class(call->storages, codec->type)->module;
    if (storages_disabled_modules(call->storages, *module) == 0 || call->is_imported ||
        command_is_from_source(call))
        return true;
    reply_error_format(
        call->reply,
        "ERR the payload needs the module %s, which is off: add it with CONFIG SET enabled-modules",
        module_name(*module));
    return false;
}

/* NULL after an error reply, or if the work is refused. */
static struct item *read_payload(struct command_call *call, struct rdb_source source,
                                 struct bytes dump) {
    struct rdb_work work = {.max = work_left(call)};
    bool has_budget = command_has_level(call, LEVEL_OF_RESTORE_WORK) && !call->is_imported;
    bool is_too_large;
    struct item *item =
        rdb_read_value_within(call->storages, source, call->args[1], dump, allowance_room(call),
                              has_budget ? &work : NULL, &is_too_large);
    if (item != NULL) {
        uint64_t cost = cost_of_restore(call->storages, item, dump.size);
        work_add(call->storages, cost > work.done ? cost : work.done);
        return item;
    }
    if (work.done > 0 && !work_try(call, work.done)) return NULL;
    if (is_too_large) {
        allowance_refuse(call);
    } else {
        work_add(call->storages, dump.size);
        reply_error(call->reply, REPLY_BAD_PAYLOAD);
    }
    return NULL;
}

static void run_restore(struct command_call *call) {
    struct restoring restoring;
    struct deadline deadline;
    struct bytes key = call->args[1], dump = call->args[3];
    if (!parse_options(call, &restoring)) return;
    if (restoring.fills_vacancy && !may_fill_vacancy(call)) return;
    if (!restoring.replaces && keyspace_find(call, key) != NULL) {
        reply_error(call->reply, "BUSYKEY Target key name already exists.");
        return;
    }
    if (!parse_deadline(call, restoring.is_date, &deadline)) return;
    struct rdb_source source = {.level = command_level(call),
                                .is_relaxed = call->storages->settings.rdb_version_is_relaxed != 0,
                                .is_of_file = restoring.fills_vacancy};
    if (!dump_open(&dump, &source)) {
        reply_error(call->reply, REPLY_PAYLOAD_VERSION);
        return;
    }
    uint8_t module = 0;
    if (!accepts_type(call, source, dump, &module)) return;
    struct item *item = read_payload(call, source, dump);
    if (item == NULL) return;
    if (!restore_effect_is_affordable(call, item)) {
        keyspace_release(call->storages, item);
        return;
    }
    if (deadline.at_ms >= 0 && expiry_has_passed(call, deadline)) {
        keyspace_release(call->storages, item);
        delete_instead(call);
    } else {
        enum item_type before = events_type_before(call->storages, call->db, key);
        enum item_type after = item_type(item);
        storages_need_modules(call->storages, module);
        allowance_note_copy(call, item);
        keyspace_restore(call, item, deadline);
        keyspace_changed(call, key, "restore", 0);
        events_tell_overwritten(call->storages, call->db, key, before, after);
        note_use(call, key, &restoring);
        restore_effect(call);
    }
    reply_ok(call->reply);
}

/* --- rows ------------------------------------------------------------------------------------ */

#define RESTORE_COMPLEXITY                                                                         \
    "O(N) for a value of N bytes, or O(M log M) for a sorted set of M members"
#define RESTORE_ARGUMENTS                                                                          \
    "k:key#0 i:ttl s:serialized-value t:replace=REPLACE@3.0.0? t:absttl=ABSTTL@5.0.0? "            \
    "i:seconds=IDLETIME@5.0.0? i:frequency=FREQ@5.0.0?"

static const struct command commands[] = {
    {.id = 134,
     .name = "dump",
     .run = run_dump,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "keyspace",
     .group = "generic",
     .since = "2.6.0",
     .complexity = "O(N) for a value of N bytes",
     .summary = "Encode a key's value in the RDB format, for RESTORE",
     .tips = "nondeterministic_output",
     .arguments = "k:key#0"},
    {.id = 135,
     .name = "restore",
     .run = run_restore,
     .growth = GROWTH_UNPACKS,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "OW UPDATE",
     .categories = "keyspace dangerous",
     .group = "generic",
     .since = "2.6.0",
     .complexity = RESTORE_COMPLEXITY,
     .summary = "Decode a DUMP payload and store it under a key",
     .arguments = RESTORE_ARGUMENTS},
    {.id = 136,
     .name = "restore-asking",
     .run = run_restore,
     .growth = GROWTH_UNPACKS,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_ASKING | COMMAND_INTERNAL,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "OW UPDATE",
     .categories = "keyspace dangerous",
     .group = "server",
     .since = "3.0.0",
     .complexity = RESTORE_COMPLEXITY,
     .summary = "RESTORE with an implied ASKING, as MIGRATE sends it in cluster mode",
     .arguments = RESTORE_ARGUMENTS},
};

const struct command_family dump_family = {commands, COUNT_OF(commands)};
