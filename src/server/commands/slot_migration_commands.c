/* slot_migration_commands.c: see slot_migration_commands.h.
 *
 * A subcommand that changes something first catches up, so that it knows every node that its client
 * may have seen. Then RAFT SHARDS runs in its place, and the apply decides and replies. */
#include "src/server/commands/slot_migration_commands.h"

#include "src/replica/shards/shards.h"
#include "src/server/commands/commands.h"
#include "src/server/shards/balance_replies.h"
#include "src/server/shards/catch_up.h"
#include "src/server/shards/migration_replies.h"
#include "src/server/shards/migration_request.h"
#include "src/server/shards/shard_replies.h"
#include "src/server/shards/shard_view.h"
#include "storages/shards/balance_entries.h"
#include "storages/shards/catalog_content.h"
#include "storages/shards/shard_commands.h"

static void change_shards(struct command_call *call, const char *name, command_function *proceed) {
    if (call->in_group)
        reply_error_format(call->reply, "ERR CLUSTER %s is not allowed in a transaction", name);
    else
        catch_up_then(call, proceed);
}

static struct log_arguments *begin_substitute(const struct command_call *call, const char *action) {
    struct log_arguments *arguments = call_server(call)->user_arguments;
    log_arguments_clear(arguments);
    log_arguments_add(arguments, BYTES("RAFT"));
    log_arguments_add(arguments, BYTES("SHARDS"));
    log_arguments_add(arguments, bytes_of_text(action));
    return arguments;
}

static void substitute(struct command_call *call, struct log_arguments *arguments) {
    log_arguments_end(arguments);
    call->instead = command_by_id(call->registry, COMMAND_ID_RAFT_SHARDS);
    call->instead_args = arguments->args;
    call->instead_count = arguments->count;
}

static bool ends_with_evict(const struct command_call *call) {
    return call->count > 3 && command_option(call, call->count - 1, "evict");
}

static void migrate_slots(struct command_call *call) {
    struct shard own;
    shard_view_read_own(call_client(call), &own);
    struct migration_request request = {.args = call->args + 2,
                                        .count = call->count - 2 - ends_with_evict(call),
                                        .own = &own,
                                        .state = storages_shards(call->storages)};
    struct log_arguments *arguments = begin_substitute(call, "MIGRATE");
    if (!migration_request_translate(&request, arguments, call->reply)) return;
    if (ends_with_evict(call)) log_arguments_add(arguments, BYTES("EVICT"));
    substitute(call, arguments);
}

void cluster_run_migrateslots(struct command_call *call) {
    change_shards(call, "MIGRATESLOTS", migrate_slots);
}

static void list_migrations(struct command_call *call) {
    const struct server *server = call_server(call);
    struct shard own;
    char self[SHARD_ID_SIZE];
    shard_view_read_own(call_client(call), &own);
    shard_format_id(server->identity.node, self);
    struct migration_listing listing = {.state = storages_shards(call->storages),
                                        .source_node = own.master == NULL ? self : own.master->id,
                                        .obstacle = replica_migration_obstacle(server->replica)};
    migration_reply_jobs(&listing, call->reply);
}

void cluster_run_getslotmigrations(struct command_call *call) {
    catch_up_then(call, list_migrations);
}

static void cancel_migrations(struct command_call *call) {
    if (storages_shards(call->storages) == NULL)
        reply_error(call->reply, "ERR No migrations ongoing");
    else
        substitute(call, begin_substitute(call, "CANCEL"));
}

void cluster_run_cancelslotmigrations(struct command_call *call) {
    change_shards(call, "CANCELSLOTMIGRATIONS", cancel_migrations);
}

/* False after an error reply. */
static bool require_shards(struct command_call *call) {
    if (storages_shards(call->storages) != NULL) return true;
    reply_error(call->reply, REPLY_NO_OTHER_SHARD);
    return false;
}

static void show_goal(struct command_call *call) {
    if (require_shards(call)) balance_reply_status(storages_shards(call->storages), call->reply);
}

/* Completes the substitute with the call's options, which begin at `at`. */
static void request_goal(struct command_call *call, struct log_arguments *arguments, uint32_t at) {
    bool is_dry = at < call->count && command_option(call, call->count - 1, "dryrun");
    for (; at < call->count - is_dry; at++)
        log_arguments_add(arguments, call->args[at]);
    log_arguments_end(arguments);
    struct balance_request request;
    if (!balance_request_parse(arguments->args, arguments->count, &request) ||
        (is_dry && request.cancels))
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    else if (request.level >= LEVEL_OF_GOAL_OPTIONS && !command_has_level(call, request.level))
        reply_error(call->reply, "ERR this shard has a node that is older than 0.25: upgrade it");
    else if (is_dry)
        balance_reply_plan(call, &request);
    else
        substitute(call, arguments);
}

static void rebalance(struct command_call *call) {
    if (require_shards(call)) request_goal(call, begin_substitute(call, "REBALANCE"), 2);
}

void cluster_run_rebalance(struct command_call *call) {
    if (call->count == 3 && command_option(call, 2, "status"))
        catch_up_then(call, show_goal);
    else if (call->count <= 6)
        change_shards(call, "REBALANCE", rebalance);
    else
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
}

/* The first argument is an id in any case. */
static uint32_t end_of_ids(const struct command_call *call) {
    static const char *const options[] = {"dryrun", "withgoal", "evict"};
    uint32_t end = call->count;
    for (size_t i = 0; i < COUNT_OF(options); i++)
        end -= end > 3 && command_option(call, end - 1, options[i]);
    return end;
}

static void drain(struct command_call *call) {
    if (!require_shards(call)) return;
    const struct shard_state *state = storages_shards(call->storages);
    bool is_named[SHARD_RECORDS_MAX] = {false};
    struct shard own;
    shard_view_read_own(call_client(call), &own);
    for (uint32_t at = 2; at < end_of_ids(call); at++) {
        uint8_t index = shard_find_record(state, &own, call->args[at]);
        if (index == SHARD_NOBODY) {
            shards_reply_unknown_node(call->args[at], call->reply);
            return;
        }
        is_named[index] = true;
    }
    struct shard_id ids[SHARD_RECORDS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < state->record_count; i++)
        if (is_named[i]) ids[count++] = state->records[i].id;
    struct log_arguments *arguments = begin_substitute(call, "DRAIN");
    log_arguments_add(arguments, bytes_of(ids, count * sizeof(*ids)));
    request_goal(call, arguments, end_of_ids(call));
}

void cluster_run_drain(struct command_call *call) {
    if (end_of_ids(call) - 2 > SHARDS_MAX)
        reply_error_format(call->reply, "ERR CLUSTER DRAIN takes at most %d ids", SHARDS_MAX);
    else
        change_shards(call, "DRAIN", drain);
}

static void forget_shard(struct command_call *call) {
    bool is_forced = call->count == 4, vacates = call->count == 5;
    struct bytes id = call->args[2];
    struct shard own;
    char uuid[SHARD_UUID_SIZE];
    shard_view_read_own(call_client(call), &own);
    if (shard_is_named(&own, id)) {
        reply_error_format(call->reply,
                           "ERR %s send CLUSTER FORGET to another shard to remove this one",
                           shard_find_node(&own, id) != NULL
                               ? "that node is a member of this shard: use RAFT REMOVE, or"
                               : "that is this shard's own id:");
    } else if (!shard_find_uuid(storages_shards(call->storages), id, uuid)) {
        shards_reply_unknown_node(id, call->reply);
    } else {
        struct log_arguments *arguments = begin_substitute(call, vacates ? "VACATE" : "FORGET");
        log_arguments_add(arguments, bytes_of(uuid, sizeof(uuid)));
        if (is_forced) log_arguments_add(arguments, BYTES("FORCE"));
        substitute(call, arguments);
    }
}

void cluster_run_forget(struct command_call *call) {
    if (call->count > 5 || (call->count >= 4 && !command_option(call, 3, "force")) ||
        (call->count == 5 && !command_option(call, 4, "vacant")))
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    else
        change_shards(call, "FORGET", forget_shard);
}

static void unify_catalog(struct command_call *call) {
    if (!require_shards(call)) return;
    if (!replica_may_share_catalog(call_server(call)->replica)) {
        reply_error(call->reply, "ERR the password is only in this node's configuration, so other "
                                 "shards would get none: set it with CONFIG SET requirepass first");
        return;
    }
    struct buffer content = {0};
    struct log_arguments *arguments = begin_substitute(call, "UNIFY");
    catalog_content_write(call->storages, call->registry, &content);
    log_arguments_add(arguments, buffer_bytes(&content));
    buffer_clear(&content);
    substitute(call, arguments);
}

void cluster_run_unify(struct command_call *call) {
    change_shards(call, "UNIFY", unify_catalog);
}
