/* source_commands.c: see source_commands.h. */
#include "storages/snapshot/source_commands.h"

#include "base/number.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/enabled_modules.h"
#include "storages/search/schema/schema_set.h"

static const char restore_unfinished[] =
    "ERR a restore has not finished: run hamok restore FILE, or RAFT RESTORE CANCEL";

static const char *parse_address(const struct bytes *args, struct source_address *address) {
    int64_t port;
    if (!number_parse_i64(args[1], &port) || port < 0 || port > UINT16_MAX)
        return "ERR Invalid master port";
    *address = (struct source_address){args[0], (uint16_t)port};
    return source_host_is_valid(args[0]) ? NULL : "ERR Invalid master host";
}

const char *source_parse_request(const struct bytes *args, uint32_t count,
                                 struct source_request *request) {
    if (count < 2 || count > 3) return REPLY_SYNTAX_ERROR;
    *request = (struct source_request){
        .is_no_one = bytes_equal_ignoring_case(args[0], BYTES("no")) &&
                     bytes_equal_ignoring_case(args[1], BYTES("one")),
        .has_option = count == 3,
    };
    struct bytes option = request->is_no_one ? BYTES("force") : BYTES("discard");
    if (count == 3 && !bytes_equal_ignoring_case(args[2], option)) return REPLY_SYNTAX_ERROR;
    return request->is_no_one ? NULL : parse_address(args, &request->address);
}

bool source_parse_directive(const char *value, struct source_address *address) {
    const char *space = strchr(value, ' ');
    if (space == NULL) return false;
    const struct bytes words[] = {bytes_of(value, (size_t)(space - value)),
                                  bytes_of_text(space + 1)};
    struct source_request request;
    if (source_parse_request(words, COUNT_OF(words), &request) != NULL || request.is_no_one)
        return false;
    *address = request.address;
    return true;
}

/* --- RAFT REPLICAOF --------------------------------------------------------------------------- */

static void end_following(struct command_call *call, bool is_forced) {
    struct storages *storages = call->storages;
    enum source_phase phase = storages->source.phase;
    if (phase == SOURCE_NONE || (phase == SOURCE_ENDING && !is_forced)) {
        reply_ok(call->reply);
    } else if (is_forced) {
        source_end(storages, call->seed, (struct bytes){0});
        reply_ok(call->reply);
    } else if (phase == SOURCE_STREAMING) {
        source_begin_ending(storages);
        reply_ok(call->reply);
    } else {
        reply_error_format(call->reply,
                           "ERR %s (source_state:%s): use REPLICAOF NO ONE FORCE to accept writes "
                           "anyway",
                           source_is_changing_roles(&storages->source)
                               ? "a failover is in progress, and the source may be a master"
                               : "the copy of the source's data is not complete",
                           source_phase_name(phase));
    }
}

/* Whether a full sync could delete data that no source has. */
static bool has_own_data(const struct storages *storages) {
    const struct source_state *source = &storages->source;
    bool is_own =
        !source_is_followed(source) || source_is_changing_roles(source) || source->is_only_copy;
    return is_own && (storages_has_keys_from(storages, 0) ||
                      libraries_count(&storages->libraries) > 0 || schemas_count(storages) > 0);
}

static bool already_follows(const struct source_state *source, struct source_address address) {
    return source->phase <= SOURCE_STREAMING && source_has_address(source, address);
}

/* If the first data come from a source, so do the programs. They must not find modules that the
 * source may lack. Its first key or command of a module turns them on again. */
static void follow(struct command_call *call, struct source_address address, bool discards,
                   bool keeps_modules) {
    struct storages *storages = call->storages;
    if (storages->restore.phase != RESTORE_NONE) {
        reply_error(call->reply, restore_unfinished);
    } else if (!discards && already_follows(&storages->source, address)) {
        reply_simple(call->reply, "OK Already connected to specified master");
    } else if (!discards && has_own_data(storages)) {
        reply_error(call->reply, "ERR the cluster has data that a full sync would delete: use "
                                 "REPLICAOF host port DISCARD to replace it");
    } else {
        bool is_first = storages->source.generation == 0 && !storages_has_keys_from(storages, 0);
        if (is_first && !keeps_modules) storages_set_modules(storages, 0);
        source_follow(storages, address, discards);
        reply_ok(call->reply);
    }
}

static void run_replicaof(struct command_call *call) {
    bool keeps_modules = call->count > 4 && command_has_level(call, LEVEL_OF_MODULES) &&
                         command_option(call, call->count - 1, SOURCE_KEEP_MODULES);
    uint32_t count = call->count - keeps_modules;
    bool is_initial = count == 5 && command_option(call, 4, "initial");
    struct source_request request;
    const char *problem = source_parse_request(call->args + 2, count - 2 - is_initial, &request);
    if (call->storages->settings.cluster_enabled != 0) problem = REPLY_REPLICAOF_IN_CLUSTER;
    if (problem != NULL)
        reply_error(call->reply, problem);
    else if (is_initial && call->storages->source.generation > 0)
        reply_ok(call->reply);
    else if (request.is_no_one)
        end_following(call, request.has_option);
    else
        follow(call, request.address, request.has_option, keeps_modules);
}

/* --- RAFT HANDOVER ---------------------------------------------------------------------------- */

static const char *abort_handover(const struct command_call *call) {
    if (call->storages->source.phase != SOURCE_HANDING_OVER) return "ERR No failover in progress.";
    source_end(call->storages, call->seed, BYTES("the failover was aborted"));
    return NULL;
}

static const char *hand_over(const struct command_call *call) {
    struct storages *storages = call->storages;
    struct source_handover handover = {0};
    uint64_t offset;
    if (storages->settings.cluster_enabled != 0) return REPLY_FAILOVER_IN_CLUSTER;
    const char *problem = parse_address(call->args + 2, &handover.address);
    if (problem != NULL) return problem;
    for (uint32_t at = 6; at < call->count; at++) {
        if (command_option(call, at, "force"))
            handover.is_forced = true;
        else if (command_option(call, at, "redis8"))
            handover.is_redis_8 = true;
        else if (command_option(call, at, "valkey") && storages->level >= LEVEL_OF_VALKEY_GROUPS)
            handover.is_valkey = true;
        else
            return REPLY_SYNTAX_ERROR;
    }
    if (!number_parse_u64(call->args[5], &offset)) return REPLY_NOT_INTEGER;
    if (source_is_followed(&storages->source))
        return "ERR FAILOVER is not valid when server is a replica.";
    if (storages->restore.phase != RESTORE_NONE) return restore_unfinished;
    const struct effects_state *effects = storages_effects_state(storages);
    if (!effects->is_on || !bytes_equal(call->args[4], bytes_of_text(effects->id)) ||
        offset != effects->offset)
        return "ERR the replication stream is not at this ID and offset";
    /* Their return would not reach the new master. */
    if (loans_count(storages->loans) > 0)
        return "ERR a popped element has not reached its client yet";
    source_hand_over(storages, &handover);
    return NULL;
}

static void run_handover(struct command_call *call) {
    const char *problem = REPLY_SYNTAX_ERROR;
    if (call->count == 3 && command_option(call, 2, "abort")) problem = abort_handover(call);
    if (call->count >= 6) problem = hand_over(call);
    if (problem != NULL)
        reply_error(call->reply, problem);
    else
        reply_ok(call->reply);
}

/* --- rows ------------------------------------------------------------------------------------- */

#define SOURCE_ROW                                                                                 \
    .place = COMMAND_LOG, .effect = EFFECT_NONE,                                                   \
    .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_SUBSTITUTE | COMMAND_IGNORES_PAUSE |       \
             COMMAND_NEVER_GROWS,                                                                  \
    .group = "server", .since = "7.0.0", .complexity = "O(1)"

static const struct command commands[] = {
    {.id = COMMAND_ID_RAFT_HANDOVER,
     .name = "raft|handover",
     .run = run_handover,
     .arity = -3,
     SOURCE_ROW,
     .summary = "The log's record of FAILOVER TO a Redis"},
    {.id = COMMAND_ID_RAFT_REPLICAOF,
     .name = "raft|replicaof",
     .run = run_replicaof,
     .arity = -4,
     SOURCE_ROW,
     .summary = "The log's record of REPLICAOF"},
    {.id = COMMAND_ID_RAFT_SLAVEOF,
     .name = "raft|slaveof",
     .run = run_replicaof,
     .arity = -4,
     SOURCE_ROW,
     .summary = "The log's record of SLAVEOF"},
};

const struct command_family source_family = {commands, COUNT_OF(commands)};
