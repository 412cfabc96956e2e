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

static bool is_ballot(const struct bytes *args, uint32_t count) {
    return count == EDIT_COMMAND_AT + 4 && bytes_equal(args[EDIT_COMMAND_AT], BYTES(EDIT_VOTE));
}

static bool edit_changes_catalog(const struct bytes *args, uint32_t count) {
    const struct bytes *change = args + EDIT_COMMAND_AT;
    if (is_ballot(args, count)) return !bytes_equal(change[1], BYTES(EDIT_VOTE_IN_GROUP));
    return !bytes_equal_ignoring_case(change[1], BYTES("set")) || setting_is_in_catalog(change[2]);
}

/* RAFT SET may have only one setting, so that the edit has one scope. */
static bool is_allowed(const struct command *command, uint32_t count) {
    if (command == NULL || !command_arity_fits(command, count)) return false;
    if (command->id == COMMAND_ID_RAFT_SET) return count == 4;
    return command->id == COMMAND_ID_RAFT_USER || command->id == COMMAND_ID_RAFT_PASSWORD ||
           command->run == users_run_delete;
}

static void run_ballot(struct command_call *call, struct edit_history *history, struct edit edit,
                       struct edit_position position) {
    struct removal_ballot ballot = {edit.author, call->args[EDIT_COMMAND_AT + 2],
                                    call->args[EDIT_COMMAND_AT + 3]};
    if (!removal_ballot_is_valid(ballot)) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    } else if (history->count > position.seen) {
        reply_simple(call->reply, "SKIPPED");
    } else if (!removals_vote(&history->removals, ballot)) {
        reply_error(call->reply, "ERR too many removals are pending");
    } else {
        storages_mix_digest(call->storages, hash_bytes(ballot.votes, ballot.member));
        reply_ok(call->reply);
    }
}

/* The removal ends here even if its command is refused, so that no member tries it again. */
static bool take_removal(struct storages *storages, struct edit_history *history,
                         struct edit edit) {
    if (!removal_is_agreed(removals_find(&history->removals, edit.item, edit.value))) return false;
    (void)removals_cancel(&history->removals, edit.item);
    storages_mix_digest(storages, edit.item);
    return true;
}

static void run_edit(struct command_call *call) {
    int64_t numbers[EDIT_COMMAND_AT - 2];
    for (uint32_t i = 0; i < COUNT_OF(numbers); i++)
        if (!command_integer(call, 2 + i, &numbers[i])) return;
    struct edit edit = {(uint64_t)numbers[0], (uint64_t)numbers[1], (uint64_t)numbers[2]};
    struct edit_position position = {(uint64_t)numbers[3], (uint64_t)numbers[4]};

    bool has_removals = storages_level(call->storages) >= LEVEL_OF_AGREED_REMOVALS;
    bool is_shared = edit_changes_catalog(call->args, call->count);
    struct edit_history *history =
        &call->storages->edits[is_shared ? EDIT_SCOPE_CATALOG : EDIT_SCOPE_GROUP];
    if (has_removals && is_ballot(call->args, call->count)) {
        run_ballot(call, history, edit, position);
        return;
    }

    struct command_call change = *call;
    change.args += EDIT_COMMAND_AT;
    change.count -= EDIT_COMMAND_AT;
    change.command = command_lookup(call->registry, change.args, change.count);
    if (!is_allowed(change.command, change.count)) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (edit_history_check(history, edit, position) != EDIT_NEW ||
        (has_removals && edit.author == EDIT_BY_ALL &&
         !take_removal(call->storages, history, edit))) {
        reply_simple(call->reply, "SKIPPED");
        return;
    }
    uint64_t errors = call->reply->errors, count_before = history->count;
    change.command->run(&change);
    if (call->reply->errors != errors) return;
    for (uint64_t number = history->count; number > count_before; number--) {
        struct edit *note = edit_history_at(history, number);
        if (note != NULL) note->author = edit.author;
    }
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
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_SKIP_SLOWLOG | COMMAND_SUBSTITUTE |
              COMMAND_IGNORES_PAUSE | COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) where N is the number of recent edits",
     .summary = "Apply an edit of a node's configuration files to the cluster, once"},
};

const struct command_family edit_family = {commands, COUNT_OF(commands)};
