/* edit_command.c: see edit_command.h. */
#include "storages/generic/edit_command.h"

#include "base/hash.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/settings_commands.h"
#include "storages/generic/user_commands.h"

const struct edit_history *storages_edits(const struct storages *storages, enum edit_scope scope) {
    return &storages->edits[scope];
}

static bool edit_changes_catalog(const struct bytes *args, uint32_t count) {
    (void)count;
    const struct bytes *change = args + EDIT_COMMAND_AT;
    return !bytes_equal_ignoring_case(change[1], BYTES("set")) || setting_is_in_catalog(change[2]);
}

/* RAFT SET may have only one setting, so that the edit has one scope. */
static bool is_allowed(const struct command *command, uint32_t count) {
    if (command == NULL || !command_arity_fits(command, count)) return false;
    if (command->id == COMMAND_ID_RAFT_SET) return count == 4;
    return command->id == COMMAND_ID_RAFT_USER || command->id == COMMAND_ID_RAFT_PASSWORD ||
           command->run == users_run_delete;
}

static void run_edit(struct command_call *call) {
    int64_t numbers[EDIT_COMMAND_AT - 2];
    for (uint32_t i = 0; i < COUNT_OF(numbers); i++)
        if (!command_integer(call, 2 + i, &numbers[i])) return;
    struct edit edit = {(uint64_t)numbers[0], (uint64_t)numbers[1], (uint64_t)numbers[2]};
    struct edit_position position = {(uint64_t)numbers[3], (uint64_t)numbers[4]};

    struct command_call change = *call;
    change.args += EDIT_COMMAND_AT;
    change.count -= EDIT_COMMAND_AT;
    change.command = command_lookup(call->registry, change.args, change.count);
    if (!is_allowed(change.command, change.count)) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    bool is_shared = edit_changes_catalog(call->args, call->count);
    struct edit_history *history =
        &call->storages->edits[is_shared ? EDIT_SCOPE_CATALOG : EDIT_SCOPE_GROUP];
    if (edit_history_check(history, edit, position) != EDIT_NEW) {
        reply_simple(call->reply, "SKIPPED");
        return;
    }
    uint64_t errors = call->reply->errors;
    change.command->run(&change);
    if (call->reply->errors != errors) return;
    edit_history_add(history, edit);
    storages_mix_digest(call->storages, hash_bytes(bytes_of(&edit, sizeof(edit)), 0));
}

static const struct command commands[] = {
    {.id = COMMAND_ID_RAFT_EDIT,
     .name = "raft|edit",
     .run = run_edit,
     .arity = -(EDIT_COMMAND_AT + 3),
     .place = COMMAND_LOG,
     .changes_catalog = edit_changes_catalog,
     .waits = true,
     .effect = EFFECT_NONE,
     .level = LEVEL_OF_CONFIG_EDITS,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_SKIP_SLOWLOG | COMMAND_SUBSTITUTE |
              COMMAND_IGNORES_PAUSE | COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) where N is the number of recent edits",
     .summary = "Apply an edit of a node's configuration files to the cluster, once"},
};

const struct command_family edit_family = {commands, COUNT_OF(commands)};
