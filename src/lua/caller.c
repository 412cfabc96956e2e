/* caller.c: redis.call: which commands a program may call, and how they run.
 *
 * What runs inside of a log entry has to come to the same on every node. So only commands on keys
 * and channels are open to programs, and some small ones that are rewritten here. Of the commands
 * that describe a node, INFO, MEMORY USAGE and OBJECT are open: in the log they return only what
 * follows from the replicated state. */
#include "src/lua/caller.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "src/lua/script_info.h"
#include "storages/core/acl/users.h"
#include "storages/core/command/module_table.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/command/wait_arguments.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/compatibility.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/keyspace.h"
#include "storages/core/keyspace/script_clock.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/old_logs/first_levels.h"
#include "storages/core/old_logs/old_help.h"
#include "storages/core/scripts/scripts.h"
#include "storages/core/slots/key_slot.h"
#include "storages/core/structures/renamed_commands.h"
#include "storages/core/structures/settings.h"
#include "storages/generic/enabled_modules.h"
#include "storages/generic/intake.h"
#include "storages/generic/keys.h"
#include "storages/generic/slot_keys.h"

/* --- commands that concern a session, as far as a program has one --------------------------------
 */

static void run_ping(struct caller *caller, const struct bytes *args, uint32_t count,
                     struct reply *reply) {
    (void)caller;
    if (count > 2)
        reply_error(reply, "ERR wrong number of arguments for 'ping' command");
    else if (count == 2)
        reply_bulk(reply, args[1]);
    else
        reply_simple(reply, "PONG");
}

static void run_echo(struct caller *caller, const struct bytes *args, uint32_t count,
                     struct reply *reply) {
    (void)caller;
    (void)count;
    reply_bulk(reply, args[1]);
}

static bool is_in_cluster_mode(const struct caller *caller) {
    return caller->settings->cluster_enabled != 0;
}

static void run_select(struct caller *caller, const struct bytes *args, uint32_t count,
                       struct reply *reply) {
    (void)count;
    int64_t db;
    if (!number_parse_i64(args[1], &db)) {
        reply_error(reply, "ERR value is not an integer or out of range");
    } else if (db != 0 && caller->db == 0 && is_in_cluster_mode(caller)) {
        reply_error(reply, REPLY_SELECT_IN_CLUSTER);
    } else if (db == 0 && caller->db != 0 && is_in_cluster_mode(caller)) {
        reply_error(reply, REPLY_MIXED_DATABASES);
    } else if (db < 0 || db >= caller->settings->databases) {
        reply_error(reply, "ERR DB index is out of range");
    } else {
        caller->db = (uint8_t)db;
        reply_ok(reply);
    }
}

/* Only the log can give each run its own microsecond, so a script that needs one is not tried as a
 * read (command_call.is_trial). */
static void reply_unique_time(struct caller *caller, struct reply *reply) {
    caller->may_have_written |= !caller->outer->is_repeated;
    if (caller->outer->is_trial && !caller->outer->is_repeated) {
        caller->host.gives_up = caller->outer->has_failed = true;
        return;
    }
    if (!caller->has_time) caller->time_us = script_clock_read(caller->outer);
    caller->has_time = true;
    reply_array(reply, 2);
    reply_bulk_integer(reply, caller->time_us / 1000000);
    reply_bulk_integer(reply, caller->time_us % 1000000);
}

/* The time stands still while a program runs. */
static void run_time(struct caller *caller, const struct bytes *args, uint32_t count,
                     struct reply *reply) {
    (void)args;
    (void)count;
    if (storages_level(caller->outer->storages) >= LEVEL_OF_PARITY) {
        reply_unique_time(caller, reply);
        return;
    }
    int64_t ms = storages_wall_ms(caller->outer->storages,
                                  (struct deadline){.at_ms = caller->outer->present_ms});
    reply_array(reply, 2);
    reply_bulk_integer(reply, ms / 1000);
    reply_bulk_integer(reply, ms % 1000 * 1000);
}

static const char not_allowed[] = "ERR This Redis command is not allowed from script";

/* Replies of each kind, the same everywhere: for tests. A push would be a second one. */
static void run_debug(struct caller *caller, const struct bytes *args, uint32_t count,
                      struct reply *reply) {
    bool is_open = count == 3 && bytes_equal_ignoring_case(args[1], BYTES("protocol")) &&
                   !bytes_equal_ignoring_case(args[2], BYTES("push"));
    if (!is_open) {
        reply_error(reply, not_allowed);
        return;
    }
    struct command_call call = {.args = args, .count = count, .reply = reply};
    call.command = command_find(caller->outer->registry, args[0]);
    call.command->run(&call);
}

/* For a command that runs on the client's node when a client sends it. */
static struct command_call local_call(const struct caller *caller, const struct bytes *args,
                                      uint32_t count, struct reply *reply) {
    const struct command_call *outer = caller->outer;
    return (struct command_call){
        .command = command_lookup(outer->registry, args, count),
        .storages = outer->storages,
        .args = args,
        .count = count,
        .reply = reply,
        .present_ms = outer->present_ms,
        .session = outer->session,
        .registry = outer->registry,
    };
}

static void run_info(struct caller *caller, const struct bytes *args, uint32_t count,
                     struct reply *reply) {
    enum { COST_NODE_INFO = 100 * 1000 };
    struct command_call call = local_call(caller, args, count, reply);
    if (caller->outer->only_reads && call.session != NULL) {
        work_add(call.storages, COST_NODE_INFO + (uint64_t)count * COST_KEY);
        call.command->run(&call);
    } else {
        caller->lacked_node |= caller->outer->own_session != NULL;
        script_info_reply(&call);
    }
}

static void run_object_help(struct caller *caller, const struct bytes *args, uint32_t count,
                            struct reply *reply) {
    if (!command_has_level(caller->outer, LEVEL_OF_OWN_HELP)) {
        old_help_reply_object(reply);
        return;
    }
    struct command_call call = local_call(caller, args, count, reply);
    call.command->run(&call);
}

/* A script cannot wait, and its own writes are not replicated before it ends. */
static void run_wait(struct caller *caller, const struct bytes *args, uint32_t count,
                     struct reply *reply) {
    (void)caller;
    struct wait_arguments wanted;
    if (!wait_arguments_parse(args, count, reply, &wanted)) return;
    if (wanted.counts_syncs) {
        reply_array(reply, 2);
        reply_integer(reply, 0);
    }
    reply_integer(reply, 0);
}

/* A script that runs as a read has to know the earliest expiry among the keys that it has seen. */
static void note_deadline_met(struct command_call *outer, const struct command_call *call) {
    bool is_earlier = outer->deadline_met_ms == 0 || call->deadline_met_ms < outer->deadline_met_ms;
    if (call->deadline_met_ms != 0 && is_earlier) outer->deadline_met_ms = call->deadline_met_ms;
}

static bool is_slot_query(const struct bytes *args, uint32_t count) {
    return (count == 3 && bytes_equal_ignoring_case(args[1], BYTES("countkeysinslot"))) ||
           (count == 4 && bytes_equal_ignoring_case(args[1], BYTES("getkeysinslot")));
}

static void run_slot_query(struct caller *caller, const struct bytes *args, uint32_t count,
                           struct reply *reply) {
    struct command_call call = local_call(caller, args, count, reply);
    struct slot_query query;
    call.in_script = true;
    if (slot_keys_parse(&call, &query)) slot_keys_reply(&call, &query);
    note_deadline_met(caller->outer, &call);
}

/* The other subcommands describe a node. */
static void run_cluster(struct caller *caller, const struct bytes *args, uint32_t count,
                        struct reply *reply) {
    struct storages *storages = caller->outer->storages;
    if (count == 3 && bytes_equal_ignoring_case(args[1], BYTES("keyslot"))) {
        work_add(storages, cost_of_slots(args[2].size));
        reply_integer(reply, key_slot(args[2]));
    } else if (is_slot_query(args, count) && storages_level(storages) >= LEVEL_OF_SLOT_QUERIES) {
        run_slot_query(caller, args, count, reply);
    } else {
        reply_error(reply, not_allowed);
    }
}

static const struct own_command {
    const char *name;
    void (*run)(struct caller *caller, const struct bytes *args, uint32_t count,
                struct reply *reply);
    uint32_t level; /* refused below it */
} own_commands[] = {
    {"ping", run_ping, 0},
    {"echo", run_echo, 0},
    {"select", run_select, 0},
    {"time", run_time, 0},
    {"debug", run_debug, 0},
    {"info", run_info, LEVEL_OF_PARITY},
    {"object|help", run_object_help, LEVEL_OF_PARITY},
    {"wait", run_wait, LEVEL_OF_REDIS_8},
    {"waitaof", run_wait, LEVEL_OF_REDIS_8},
};

static const struct own_command *find_own(const struct caller *caller,
                                          const struct command *command) {
    static const struct own_command cluster = {"cluster", run_cluster, LEVEL_OF_SLOTS};
    if (is_in_cluster_mode(caller) && strcmp(command->name, cluster.name) == 0) return &cluster;
    uint32_t level = storages_level(caller->outer->storages);
    for (size_t i = 0; i < COUNT_OF(own_commands); i++)
        if (strcmp(command->name, own_commands[i].name) == 0 && own_commands[i].level <= level)
            return &own_commands[i];
    return NULL;
}

/* --- all others ---------------------------------------------------------------------------------
 */

static bool is_open(const struct caller *caller, const struct command *command) {
    if ((command->flags & COMMAND_NOSCRIPT) != 0) /* Blocking pops return at once, as in MULTI. */
        return command->blocks_on != 0 && command_has_level(caller->outer, LEVEL_OF_REDIS_8);
    if (command->place == COMMAND_LOG) return true;
    if (command->place != COMMAND_READ) return false;
    return !command->is_of_node || storages_level(caller->outer->storages) >= LEVEL_OF_PARITY;
}

const char caller_no_memory[] = REPLY_NO_MEMORY;

/* Of XREAD and XREADGROUP: other commands that could wait take what is there. */
static const char *why_not_waiting(const struct command *command, const struct bytes *args,
                                   uint32_t count) {
    if (!command_has_block_option(command, args, count)) return NULL;
    return strcmp(command->name, "xreadgroup") == 0
               ? "ERR xreadgroup command is not allowed with BLOCK option from scripts"
               : "ERR xread command is not allowed with BLOCK option from scripts";
}

/* NULL if the script does not follow rename-command, or no command is renamed. */
static const struct renamed_commands *renamed_commands_of(const struct caller *caller) {
    const struct storages_settings *settings = caller->settings;
    if (LIKELY(settings->renamed_commands_hash == 0) || settings->lua_rename_commands == 0)
        return NULL;
    return storages_renamed_commands(caller->outer->storages);
}

/* Whether the command's original name is hidden. Three commands have a setting for that. */
static bool is_hidden(const struct caller *caller, const struct command *command,
                      struct bytes name) {
    const struct storages_settings *settings = caller->settings;
    switch (command->id) {
    case COMMAND_ID_FLUSHALL:
        return settings->lua_deny_flushall != 0;
    case COMMAND_ID_FLUSHDB:
        return settings->lua_deny_flushdb != 0;
    case COMMAND_ID_KEYS:
        return settings->lua_deny_keys != 0;
    default:
        break;
    }
    const struct renamed_commands *renamed = renamed_commands_of(caller);
    return UNLIKELY(renamed != NULL) && renamed_commands_find(renamed, name) != NULL;
}

/* NULL if there is no such command. If the script has used a new name, `*copy` is set to the
 * arguments with the original name, which the caller releases. */
static const struct command *find_command(const struct caller *caller, const struct bytes *args,
                                          uint32_t count, struct bytes **copy) {
    enum { COST_DIGEST = 100 };
    const struct command_call *outer = caller->outer;
    const struct command *command = command_lookup(outer->registry, args, count);
    if (LIKELY(command != NULL && !is_hidden(caller, command, args[0])) || outer->is_imported)
        return command;
    const struct renamed_commands *renamed = renamed_commands_of(caller);
    if (renamed == NULL) return NULL;
    work_add(outer->storages, COST_DIGEST + renamed_commands_count(renamed) + (uint64_t)count);
    const struct renamed_command *entry = renamed_commands_find_new(renamed, args[0]);
    if (entry == NULL) return NULL;
    *copy = memory_allocate(count * sizeof(*args));
    memcpy(*copy, args, count * sizeof(*args));
    (*copy)[0] = bytes_of_text(entry->name);
    return command_lookup(outer->registry, *copy, count);
}

/* By what all nodes know. */
static bool is_known(const struct caller *caller, const struct command *command) {
    const struct command_call *outer = caller->outer;
    uint32_t level = outer->is_imported ? LEVEL_NEWEST : storages_level(outer->storages);
    if (command == NULL || !level_has_command(level, command)) return false;
    return !command_is_disabled(outer->storages, command) || outer->is_imported;
}

/* A script that looks for Redis's words in the error finds them in both forms. */
static const char *unknown_error(const struct caller *caller, const struct command *command,
                                 char room[ACL_VERDICT_TEXT_SIZE]) {
    const struct command_call *outer = caller->outer;
    char text[MODULE_REFUSAL_SIZE];
    if (command == NULL || command->module == 0 ||
        !level_has_command(command_level(outer), command))
        return "ERR Unknown Redis command called from script";
    (void)snprintf(room, ACL_VERDICT_TEXT_SIZE, "%s (Unknown Redis command called from script)",
                   command_disabled_error(outer->storages, command, text));
    return room;
}

static bool may_write(const struct command *command) {
    bool is_read = (command->flags & COMMAND_READONLY) != 0 || command->place != COMMAND_LOG;
    return (command->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0 || !is_read;
}

static enum acl_verdict judge(const struct caller *caller, const struct command *command,
                              const struct bytes *args, uint32_t count) {
    const struct command_call *outer = caller->outer;
    struct acl_request judged = {
        .command = command, .args = args, .count = count, .db = caller->db};
    return storages_judge(outer->storages, outer->registry, outer->user, &judged, NULL);
}

static const char *const forbidden[] = {
    [VERDICT_ALLOWED] = NULL,
    [VERDICT_NO_COMMAND] = "ERR The user executing the script can't run this command or subcommand",
    [VERDICT_NO_KEY] = "ERR The user executing the script can't access at least one of the keys "
                       "mentioned in the command arguments",
    [VERDICT_NO_CHANNEL] = "ERR The user executing the script can't publish to the channel "
                           "mentioned in the command",
};

static const char *denial_text(const struct caller *caller, const struct command *command,
                               enum acl_verdict verdict, char text[ACL_VERDICT_TEXT_SIZE]) {
    const struct command_call *outer = caller->outer;
    if (!storages_replies_as_redis_8(outer->storages) && verdict != VERDICT_NO_DATABASE)
        return forbidden[verdict];
    char room[ACL_VERDICT_TEXT_SIZE];
    const char *denial = compatibility_denial(outer->storages, outer->user, verdict, command, room);
    (void)snprintf(text, ACL_VERDICT_TEXT_SIZE, "ERR ACL failure in script: %.*s",
                   ACL_VERDICT_TEXT_SIZE - 32, denial + strlen("NOPERM "));
    return text;
}

/* NULL if it has none. */
static const struct bytes *first_declared_key(const struct caller *caller) {
    const struct command_call *outer = caller->outer;
    int64_t key_count;
    return number_parse_i64(outer->args[2], &key_count) && key_count > 0 ? &outer->args[3] : NULL;
}

/* Nodes hold a script back only if the slot of its declared keys is frozen. Its writes to other
 * slots would void every copy of those. */
static bool writes_undeclared_frozen(const struct caller *caller,
                                     const struct slot_request *request) {
    const struct command_call *outer = caller->outer;
    if (LIKELY(request->shards == NULL) || outer->db != 0 ||
        !(request->command->flags & COMMAND_WRITE) || !caller->scope.has_slot ||
        request->shards->statuses[caller->scope.slot] != SLOT_FROZEN)
        return false;
    const struct bytes *key = first_declared_key(caller);
    if (key != NULL) work_add(outer->storages, cost_of_slots(key->size));
    return key == NULL || key_slot(*key) != caller->scope.slot;
}

#define OTHER_SLOT "ERR Script attempted to access keys that do not hash to the same slot"
#define OTHER_SHARD "ERR Script attempted to access a non local key in a cluster node"
#define STRICT_REMEDY                                                                              \
    ": declare a key, and give all keys its hash tag, as in {app}.a and {app}.b, or use a "        \
    "database above 0"

/* INFO without a section stays allowed, because scripts read the version from it. */
static bool asks_for_keyspace(const struct caller *caller, const struct slot_request *request) {
    if (strcmp(request->command->name, "info") != 0 ||
        !command_has_level(caller->outer, LEVEL_OF_SCRIPT_SCOPE))
        return false;
    for (uint32_t i = 1; i < request->count; i++)
        if (bytes_equal_ignoring_case(request->args[i], BYTES("keyspace"))) return true;
    return false;
}

/* After a write, a refusal would leave a part of the script's writes, so its reply tells instead.
 */
static bool refuses_all_keys(struct caller *caller, const struct slot_request *request) {
    if (LIKELY(!caller->guards_all_keys) || request->command->key_flags != NULL) return false;
    const struct bytes *key = first_declared_key(caller);
    if (key != NULL) work_add(caller->outer->storages, cost_of_slots(key->size));
    if (!slot_rules_needs_all_keys(request, key) && !asks_for_keyspace(caller, request))
        return false;
    caller->is_incomplete |= caller->has_written;
    return !caller->has_written;
}

static const char *slot_refusal(struct caller *caller, const struct command *command,
                                const struct bytes *args, uint32_t count,
                                char room[ACL_VERDICT_TEXT_SIZE]) {
    struct storages *storages = caller->outer->storages;
    struct slot_request request = {.command = command,
                                   .args = args,
                                   .count = count,
                                   .db = caller->db,
                                   .shards = storages_shards(storages)};
    if (refuses_all_keys(caller, &request)) {
        (void)snprintf(room, ACL_VERDICT_TEXT_SIZE,
                       "ERR Command '%s' in script would reach only one shard: send it from the "
                       "client, confine its pattern to the hash tag of a declared key, or use a "
                       "database above 0",
                       command->name);
        return room;
    }
    if (!caller->keeps_slot || (caller->keeps_slot_until_write && caller->has_written))
        caller->scope.has_slot = false;
    caller->scope.hashed_bytes = 0;
    enum slot_verdict verdict =
        slot_rules_check(storages_settings(storages), &request, &caller->scope);
    work_add(storages, cost_of_slots(caller->scope.hashed_bytes));
    caller->missed_key |= verdict == SLOT_NOT_OWNED && caller->has_written;
    if (verdict == SLOT_OUTSIDE_SCOPE)
        return caller->is_strict ? OTHER_SLOT STRICT_REMEDY : OTHER_SLOT;
    if (verdict == SLOT_NOT_OWNED)
        return caller->is_strict ? OTHER_SHARD STRICT_REMEDY : OTHER_SHARD;
    if (verdict == SLOT_ALLOWED && writes_undeclared_frozen(caller, &request))
        return "ERR Script attempted to write an undeclared key whose slot is being migrated";
    if (verdict != SLOT_KEYS_DIFFER) return slot_verdict_text(verdict);
    if (!storages_replies_as_redis_8(storages)) return OTHER_SHARD;
    (void)snprintf(room, ACL_VERDICT_TEXT_SIZE,
                   "ERR Command '%s' in script attempted to access keys that don't hash to the "
                   "same slot",
                   command->name);
    return room;
}

/* The result of a query is node-local, so a script either queries or writes. */
static const char *query_refusal(const struct caller *caller, const struct command *command) {
    if (storages_level(caller->outer->storages) < LEVEL_OF_SCRIPT_QUERIES)
        return "ERR search queries are not allowed from scripts that may write: use EVAL_RO, "
               "FCALL_RO or the flag no-writes";
    if (caller->has_queried ? may_write(command) : caller->has_called_write)
        return "ERR a script cannot both write and run a search query: send the query from the "
               "client or from a script of its own, and pass its result as arguments";
    return NULL;
}

/* In the order in which Redis looks; NULL: it may run. */
static const char *why_refused(struct caller *caller, const struct command *command,
                               const struct bytes *args, uint32_t count,
                               char room[ACL_VERDICT_TEXT_SIZE]) {
    const struct command_call *outer = caller->outer;
    if (!is_known(caller, command)) return unknown_error(caller, command, room);
    bool is_too_new =
        command_arity_is_newer(command, count) && !command_has_level(outer, LEVEL_OF_REDIS_8);
    if (is_too_new || !command_arity_fits(command, count))
        return "ERR Wrong number of args calling Redis command from script";
    if (!is_open(caller, command) && find_own(caller, command) == NULL) return not_allowed;
    enum acl_verdict verdict = judge(caller, command, args, count);
    if (UNLIKELY(verdict != VERDICT_ALLOWED)) return denial_text(caller, command, verdict, room);
    if (caller->is_read_only && may_write(command))
        return "ERR Write commands are not allowed from read-only scripts.";
    if (UNLIKELY(outer->restrictions != 0)) {
        const char *refusal = restriction_refusal(outer->restrictions, command);
        if (refusal != NULL) return refusal;
    }
    if (UNLIKELY((command->flags & COMMAND_READS_INDEX) != 0) && caller->stores_reply)
        return "ERR a script inside ONCE cannot run a search query: send the query from the client";
    if (UNLIKELY(caller->has_queried || (command->flags & COMMAND_READS_INDEX) != 0) &&
        !caller->is_read_only) {
        const char *refusal = query_refusal(caller, command);
        if (refusal != NULL) return refusal;
    }
    /* What has begun to write may end it. */
    if (!caller->may_take_memory && !caller->has_written) {
        if (UNLIKELY(outer->is_out_of_memory) && (command->flags & COMMAND_DENYOOM) != 0)
            return caller_no_memory;
        const struct meter *meter = caller->meter;
        if (intake_refuses_script(meter, command) && !outer->only_reads) {
            (void)snprintf(room, ACL_VERDICT_TEXT_SIZE, "%s", intake_refusal(meter).text);
            return room;
        }
    }
    if (UNLIKELY((command->flags & COMMAND_BLOCKING) != 0) &&
        !command_has_level(outer, LEVEL_OF_REDIS_8))
        return why_not_waiting(command, args, count);
    return is_in_cluster_mode(caller) ? slot_refusal(caller, command, args, count, room) : NULL;
}

uint64_t caller_message_bytes(const struct caller *caller) {
    return caller->outbox->message_bytes - caller->first_message_bytes;
}

static inline struct engine_room room_of(struct meter *meter) {
    if (meter->limit.node == 0) return (struct engine_room){0};
    /* The room leaves a third of the memory for the allocator's rounding, which a heap does not
     * have. A gate confirms that this memory is free. */
    uint64_t room = meter_unit_room(meter);
    if (meter->gate.logged.node != 0) room += room / 8;
    return (struct engine_room){MEMBER_MINIMUM_BYTES + room, &meter->limit, &meter->watch};
}

struct engine_room caller_room(struct storages *storages) {
    return room_of(storages_meter(storages));
}

/* A message is in the outbox, which doubles as it grows, and in its subscribers' output. */
enum { MESSAGE_COPIES = 3 };

/* The outbox is emptied when the atomic unit ends, so all scripts of a transaction share the limit.
 * It is half of lua-memory, because delivery copies the messages.
 */
static void check_messages(struct caller *caller) {
    struct storages *storages = caller->outer->storages;
    uint64_t own = caller_message_bytes(caller);
    uint64_t earlier = caller->outer->only_reads ? 0 : caller->work->unit_messages;
    caller->host.lacks_memory =
        own > 0 && earlier + own > (uint64_t)caller->settings->lua_memory / 2;
    struct engine_room room = room_of(caller->meter);
    uint64_t copies = MESSAGE_COPIES * (own + earlier);
    room.bytes += caller->delivery_bytes;
    if (UNLIKELY(caller->host.can_undo)) { /* The journal has what the pops have freed. */
        int64_t left =
            (int64_t)caller->room_before_pops - pop_journal_growth(&caller->pops, storages);
        if (left < (int64_t)room.bytes) room.bytes = left < 0 ? 0 : (uint64_t)left;
    }
    room.bytes = room.bytes > copies ? room.bytes - copies : 0;
    caller->host.room = room;
}

/* Removes what a long program would otherwise pile up until its unit ends. */
static void tidy_after_write(struct storages *storages, const struct bytes *args, uint32_t count) {
    uint64_t size = 0;
    for (uint32_t i = 0; i < count; i++)
        size += args[i].size;
    storages_free_for_work(storages, cost_of_new_bytes(size));
    storages_limit_holes(storages);
}

/* Like allowance_run_in_script(), for a pop or for a write after one. */
static bool run_journaled(struct caller *caller, struct command_call *call) {
    pop_journal_review(&caller->pops, call, caller->host.memory_used);
    caller->has_lasting_change |= caller->host.can_undo && caller->pops.undos.size == 0;
    if (caller->pops.undos.size == 0)
        caller->room_before_pops = caller_room(call->storages).bytes + caller->delivery_bytes;
    bool goes_on = pop_journal_run(&caller->pops, call);
    caller->host.can_undo = caller->pops.undos.size > 0;
    return goes_on;
}

static bool needs_journal(const struct caller *caller, const struct command_call *call) {
    const struct command *command = call->command;
    if (UNLIKELY(caller->host.can_undo)) return (command->flags & COMMAND_WRITE) != 0;
    return (command->flags & COMMAND_NEVER_GROWS) != 0 && command_delivers(command) &&
           caller->host.reply_bytes_max != 0 && !call->only_reads;
}

/* Runs the command within the program's budget, which a refused command uses up. */
static void run_counted(struct caller *caller, struct command_call *call) {
    struct storages *storages = call->storages;
    struct work *work = caller->work;
    work->done += cost_of_keys(call);
    work->script_budget = caller->host.budget_left;
    work->refused_script = false;
    struct meter *meter = caller->meter;
    uint64_t used = caller->host.memory_used, own = MEMBER_MINIMUM_BYTES + caller->delivery_bytes;
    meter->scratch_bytes = used > own ? used - own : 0;
    if (!call->only_reads) intake_prepare(meter, call->command);
    bool writes = (call->command->flags & COMMAND_WRITE) != 0;
    uint64_t digest = writes ? storages_rolling_digest(storages) : 0;
    size_t journaled = caller->pops.undos.size;
    bool goes_on =
        needs_journal(caller, call) ? run_journaled(caller, call) : allowance_run_in_script(call);
    if (UNLIKELY(meter->gate.has_withheld) && !call->only_reads) {
        reply_overflow(call->reply); /* The engine stops the script, and names the limit. */
    } else if (UNLIKELY(!goes_on)) {
        caller->host.gives_up = caller->exceeds_maxmemory = true;
        caller->exceeds_member = meter_is_bound_by_member(meter);
    }
    meter->scratch_bytes = 0;
    if (work->refused_script) work->done += caller->host.budget_left + 1;
    if (writes) {
        uint64_t digest_after = storages_rolling_digest(storages);
        caller->host.has_changed |= digest_after != caller->first_digest;
        caller->has_lasting_change |=
            digest_after != digest && caller->pops.undos.size <= journaled;
        tidy_after_write(storages, call->args, call->count);
    }
    check_messages(caller);
}

/* `call` has the command, its arguments, its database and its reply, and is otherwise zeroed. */
static void run_command(struct caller *caller, struct command_call *call) {
    struct command_call *outer = caller->outer;
    const struct command *command = call->command;
    call->storages = outer->storages;
    call->now_ms = outer->now_ms;
    call->present_ms = outer->present_ms;
    call->seed = hash_chain(outer->seed, ++caller->calls);
    call->origin = outer->origin;
    call->client = outer->client;
    call->user = outer->user;
    call->only_reads = outer->only_reads;
    call->is_node_local = outer->is_node_local;
    call->in_group = true; /* the atomic unit is the program's */
    call->in_script = true;
    call->is_imported = outer->is_imported;
    call->no_touch = outer->no_touch;
    call->registry = outer->registry;
    run_counted(caller, call);
    if (UNLIKELY(outer->notes_reads)) storages_note_reads(outer, command);
    outer->letters += call->letters;
    note_deadline_met(outer, call);
    if (UNLIKELY(call->has_failed)) caller->host.gives_up = outer->has_failed = true;
}

/* The result of a query is node-local, so nothing after it may affect the replicated state. Returns
 * false on a node that has no client to answer. */
static bool leave_log(struct caller *caller) {
    CHECK(!caller->has_called_write);
    caller->unit = NULL;
    caller->host.answers_stop = false;
    caller->has_left_log = caller->outer->only_reads = true;
    caller->logged_budget_left = caller->host.budget_left;
    caller->logged_message_bytes = caller_message_bytes(caller);
    caller->host.gives_up = reply_is_discarded(caller->outer->reply);
    return !caller->host.gives_up;
}

static inline void tell_witness(const struct caller *caller, const struct command_call *call,
                                uint32_t errors, bool was_refused) {
    struct command_witness *witness = caller->outer->witness;
    if (witness == NULL) return;
    /* Only the client's node has a witness, so nothing that it does may be charged. */
    struct work *work = caller->work;
    struct outbox *outbox = caller->outbox;
    uint64_t done = work->done, message_bytes = outbox->message_bytes;
    witness->saw(witness, call, errors, was_refused);
    work->done = done;
    outbox->message_bytes = message_bytes;
}

static void call_if_allowed(struct caller *caller, const struct command *command,
                            const struct bytes *args, uint32_t count, struct reply *reply) {
    char room[ACL_VERDICT_TEXT_SIZE];
    const char *refusal = why_refused(caller, command, args, count, room);
    struct command_call call = {
        .command = command, .args = args, .count = count, .db = caller->db, .reply = reply};
    if (refusal != NULL && UNLIKELY(caller->outer->is_trial)) { /* The ACL log gets it once. */
        caller->host.gives_up = caller->outer->has_failed = true;
        return;
    }
    if (refusal != NULL) {
        reply_error(reply, refusal);
        caller->errors++;
        caller->was_refused = true;
        if (command != NULL) tell_witness(caller, &call, 0, true);
        return;
    }
    bool writes = may_write(command);
    caller->has_called_write |= writes;
    caller->has_published |= writes && (command->flags & COMMAND_PUBSUB) != 0;
    caller->may_have_written |= writes;
    bool is_query = UNLIKELY((command->flags & COMMAND_READS_INDEX) != 0);
    if (UNLIKELY(caller->outer->is_trial) &&
        (caller->may_have_written || (is_query && caller->is_probe))) {
        caller->host.gives_up = caller->outer->has_failed = true;
        return;
    }
    if (is_query) caller->has_queried = true;
    if (is_query && !caller->outer->only_reads && !leave_log(caller)) return;
    caller->has_written |= (command->flags & COMMAND_WRITE) != 0;
    if (UNLIKELY(caller->outer->is_imported) && caller->has_written)
        storages_need_modules(caller->outer->storages, command->module);
    const struct own_command *own = is_open(caller, command) ? NULL : find_own(caller, command);
    if (own != NULL)
        own->run(caller, args, count, reply);
    else
        run_command(caller, &call);
    if (UNLIKELY(caller->outer->has_failed)) return;
    if (UNLIKELY(command->is_of_node) && reply->errors > 0)
        caller->lacked_node |= keys_asks_for_usage(command->id);
    caller->errors += reply->errors;
    call.db = caller->db; /* SELECT changes it. */
    tell_witness(caller, &call, reply->errors, false);
}

/* Before the first change, the program may handle the error of a limit itself, as in Redis. */
static void note_limit(struct caller *caller, const struct command *command,
                       const struct reply *reply) {
    caller->refusal = UNLIKELY(reply->lacked_memory) ? whole_unit_memory_stop(caller->outer) : 0;
    if (UNLIKELY(caller->refusal != UNIT_NOT_STOPPED))
        caller->host.gives_up |= caller->host.has_changed || caller->unit->has_changed;
    else if (command != NULL && (command->flags & COMMAND_PUBSUB) != 0)
        caller->unit->has_messages = true;
}

static void caller_call(struct engine_host *host, const struct bytes *args, uint32_t count,
                        struct reply *reply) {
    struct caller *caller = (struct caller *)(void *)host;
    uint64_t began = caller->work->done;
    struct bytes *copy = NULL;
    const struct command *command = find_command(caller, args, count, &copy);
    call_if_allowed(caller, command, copy == NULL ? args : copy, count, reply);
    if (caller->unit != NULL) note_limit(caller, command, reply);
    if (UNLIKELY(copy != NULL)) memory_release(copy);
    host->work = caller->work->done - began;
}

static const char *caller_check(struct engine_host *host, const struct bytes *args, uint32_t count,
                                bool *may) {
    struct caller *caller = (struct caller *)(void *)host;
    struct storages *storages = caller->outer->storages;
    uint64_t began = work_done(storages);
    struct bytes *copy = NULL;
    const struct command *command = find_command(caller, args, count, &copy);
    memory_release(copy); /* A permission does not depend on the name that was used. */
    if (!is_known(caller, command)) return "ERR Invalid command passed to redis.acl_check_cmd()";
    if (storages_replies_as_redis_8(storages) && !command_arity_fits(command, count))
        return "ERR Wrong number of args for redis.acl_check_cmd()";
    *may = judge(caller, command, args, count) == VERDICT_ALLOWED;
    host->work = work_done(storages) - began;
    return NULL;
}

/* Its client's node writes the line. */
static void caller_log(struct engine_host *host, int level, struct bytes text) {
    struct command_call *outer = ((struct caller *)(void *)host)->outer;
    char digit = (char)('0' + level);
    outbox_write(storages_outbox(outer->storages), LETTER_LINE, bytes_of(&digit, 1), text);
    outbox_address(storages_outbox(outer->storages), outer->origin, outer->client);
    outer->letters++;
    check_messages((struct caller *)(void *)host);
}

static bool caller_interrupt(struct engine_host *host) {
    struct caller *caller = (struct caller *)(void *)host;
    const struct script_watch *watch = storages_script_watch(caller->outer->storages);
    if (watch->interrupt == NULL) return false;
    caller->script.is_logged = !caller->outer->only_reads;
    caller->script.has_written = caller->has_written;
    caller->is_killed = watch->interrupt(watch->driver, &caller->script);
    CHECK(!caller->is_killed || !caller->script.is_logged);
    return caller->is_killed;
}

void caller_keep_slot(struct caller *caller) {
    const struct command_call *outer = caller->outer;
    struct slot_request request = {
        .command = outer->command, .args = outer->args, .count = outer->count, .db = outer->db};
    caller->keeps_slot = true;
    /* The verdict was reached before the command ran. */
    (void)slot_rules_check(storages_settings(outer->storages), &request, &caller->scope);
}

/* The room has a fixed part that comes from the same reserve. Earlier replies of a transaction may
 * have taken some of the rest. */
static void add_delivery_room(struct caller *caller) {
    const struct command_call *outer = caller->outer;
    const struct meter *meter = caller->meter;
    uint64_t bytes = outer->only_reads ? meter->delivery_bytes : meter->gate.logged.delivery_bytes;
    if (bytes == 0 || meter->limit.node == 0) return;
    caller->host.reply_bytes_max = UINT64_MAX;
    if (UNLIKELY(outer->in_group || outer->is_of_gateway ||
                 meter->gate.logged.exhausted_room < 0) &&
        !outer->only_reads) {
        uint64_t left = meter_deliverable_bytes(meter);
        if (bytes > left) bytes = left;
        caller->host.reply_bytes_max = delivery_room(meter, outer->origin);
        caller->host.owes_reply = outer->owes_reply;
    }
    caller->delivery_bytes = bytes > MEMBER_MINIMUM_BYTES ? bytes - MEMBER_MINIMUM_BYTES : 0;
    caller->host.room.bytes += caller->delivery_bytes;
}

static enum unit_stop stop_of(const struct caller *caller, const struct engine_run *run) {
    if (caller->exceeds_maxmemory) return caller->exceeds_member ? STOP_MEMBER : STOP_OVERSHOOT;
    switch (run->stop != 0 ? run->stop : run->outcome) {
    case ENGINE_ROOM:
        return STOP_MEMBER;
    case ENGINE_MEMORY:
        return STOP_LUA_MEMORY;
    case ENGINE_BUDGET:
        return caller->host.has_changed ? STOP_LUA_WRITE_BUDGET : STOP_LUA_BUDGET;
    case ENGINE_FAILED:
    case ENGINE_GIVEN_UP:
        return caller->refusal;
    default:
        return UNIT_NOT_STOPPED;
    }
}

/* Pops alone need no rollback. */
static void end_in_unit(struct caller *caller, const struct engine_run *run) {
    struct unit_progress *unit = caller->unit;
    unit->stop = stop_of(caller, run);
    unit->has_error = run->stop == 0 || run->stop == ENGINE_FAILED;
    unit->has_changed |= caller->has_lasting_change;
    if (UNLIKELY(unit->stop != UNIT_NOT_STOPPED) && caller->host.can_undo && !unit->has_changed) {
        pop_journal_undo(&caller->pops, caller->outer);
        whole_unit_note_undo(caller->outer->storages);
    } else {
        unit->has_changed |= caller->host.can_undo;
    }
}

void caller_end(struct caller *caller, const struct engine_run *run) {
    enum { NEGLIGIBLE_BYTES = 128 }; /* intake_charge_of() covers them */
    struct command_call *outer = caller->outer;
    bool lacked_room = run->stop == ENGINE_ROOM;
    if (caller->unit != NULL) end_in_unit(caller, run);
    if (LIKELY(run->reply_bytes <= NEGLIGIBLE_BYTES && !lacked_room && !caller->host.can_undo) ||
        !delivery_is_limited(outer))
        return;
    struct meter *meter = storages_meter(outer->storages);
    if (caller->host.has_changed || outer->owes_reply)
        delivery_charge(meter, outer->origin, run->reply_bytes);
    meter->gate.has_withheld |=
        lacked_room && outer->owes_reply && (!caller->host.has_changed || caller->host.can_undo);
    if (caller->unit == NULL && (lacked_room || caller->exceeds_member))
        pop_journal_undo(&caller->pops, outer);
    buffer_clear(&caller->pops.undos);
}

void caller_init(struct caller *caller, struct command_call *outer, bool is_read_only) {
    struct meter *meter = storages_meter(outer->storages);
    struct outbox *outbox = storages_outbox(outer->storages);
    *caller = (struct caller){
        .host = {.call = caller_call,
                 .check = caller_check,
                 .log = caller_log,
                 .interrupt = caller_interrupt,
                 .room = room_of(meter)},
        .outer = outer,
        .settings = storages_settings(outer->storages),
        .meter = meter,
        .work = storages_work(outer->storages),
        .outbox = outbox,
        .db = outer->db,
        .is_read_only = is_read_only,
        .first_digest = storages_rolling_digest(outer->storages),
        .first_message_bytes = outbox->message_bytes,
    };
    struct unit_progress *unit = storages_unit(outer->storages);
    if (unit->is_open && !outer->only_reads && outer->command->place == COMMAND_LOG) {
        caller->unit = unit;
        unit->has_program = caller->host.answers_stop = true;
    }
    add_delivery_room(caller);
}
