/* user_commands.c: see user_commands.h. */
#include "storages/generic/user_commands.h"

#include "storages/core/acl/user_kills.h"
#include "storages/core/cluster/wire.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/generic/replaced_values.h"

/* The state of requirepass is a prefix of the default user's text, so it travels wherever users do.
 * The prefixes are rules that have no effect there, because an older shard must be able to load
 * them. An open user without a prefix is REQUIREPASS_EMPTY. */
static const char *const state_prefixes[] = {
    [REQUIREPASS_UNKNOWN] = "",
    [REQUIREPASS_EMPTY] = "resetpass ",
    [REQUIREPASS_SET] = "nopass resetpass ",
};

static const char *const context_words[][2] = {
    [ORIGIN_UNSTATED] = {"resetchannels", "allchannels"},
    [ORIGIN_REQUIREPASS] = {"resetchannels:requirepass", "allchannels:requirepass"},
    [ORIGIN_ACL] = {"resetchannels:acl", "allchannels:acl"},
};

static bool has_prefix(const struct account *account, enum requirepass_state state) {
    struct bytes prefix = bytes_of_text(state_prefixes[state]);
    return bytes_equal(bytes_slice(buffer_bytes(&account->text), 0, prefix.size), prefix);
}

static enum requirepass_state stored_state(const struct account *account) {
    if (account != NULL && has_prefix(account, REQUIREPASS_SET)) return REQUIREPASS_SET;
    if (account != NULL && has_prefix(account, REQUIREPASS_EMPTY)) return REQUIREPASS_EMPTY;
    return REQUIREPASS_UNKNOWN;
}

static bool is_default_open(struct storages *storages, const struct command_registry *registry) {
    const struct user *user = storages_user(storages, registry, USER_DEFAULT);
    return user == NULL || (user->flags & USER_NEEDS_NO_PASSWORD) != 0;
}

enum requirepass_state users_requirepass(struct storages *storages,
                                         const struct command_registry *registry) {
    if (storages_level(storages) < LEVEL_OF_EMPTY_PASSWORD) return REQUIREPASS_UNKNOWN;
    enum requirepass_state state = stored_state(storages->users.standard);
    bool is_implied = state == REQUIREPASS_UNKNOWN && is_default_open(storages, registry);
    return is_implied ? REQUIREPASS_EMPTY : state;
}

/* Call after a change of users, which drops the prefix if it concerns "default". */
static void store_state(const struct command_call *call, enum requirepass_state state) {
    struct account *account = call->storages->users.standard;
    if (account == NULL || storages_level(call->storages) < LEVEL_OF_EMPTY_PASSWORD ||
        users_requirepass(call->storages, call->registry) == state)
        return;
    size_t old_size = strlen(state_prefixes[stored_state(account)]);
    struct buffer text = {0};
    buffer_append_bytes(&text, bytes_of_text(state_prefixes[state]));
    buffer_append_bytes(&text, bytes_slice(buffer_bytes(&account->text), old_size, SIZE_MAX));
    buffer_clear(&account->text);
    account->text = text;
    storages_mix_digest(call->storages, state);
}

struct bytes users_context_word(bool all_channels, enum password_origin origin) {
    return bytes_of_text(context_words[origin][all_channels]);
}

/* The word at args[3] has acl-pubsub-default of the client's node, and perhaps an origin. `state`
 * is what requirepass is after the command, unless that sets it. */
static bool take_word(struct command_call *call, struct user_rules *by,
                      enum requirepass_state *state) {
    bool has_origins = storages_level(call->storages) >= LEVEL_OF_EMPTY_PASSWORD;
    by->rights = storages_rights(call->storages, call->registry);
    for (size_t origin = 0; origin < (has_origins ? COUNT_OF(context_words) : 1); origin++) {
        by->all_channels = command_option(call, 3, context_words[origin][true]);
        if (!by->all_channels && !command_option(call, 3, context_words[origin][false])) continue;
        *state = origin == ORIGIN_REQUIREPASS ? REQUIREPASS_UNKNOWN
                 : origin == ORIGIN_ACL       ? REQUIREPASS_EMPTY
                                              : users_requirepass(call->storages, call->registry);
        return true;
    }
    return false;
}

/* Who waits for a key by rights that he has no more is told so. */
static void answer(struct command_call *call, bool is_done, const struct buffer *complaint) {
    if (!is_done) {
        reply_error_format(call->reply, "ERR %.*s", (int)complaint->size, complaint->data);
        return;
    }
    waiters_judge(call->storages, call->registry);
    reply_ok(call->reply);
}

static struct buffer copy_user_text(const struct command_call *call, struct bytes name) {
    const struct account *account = storages_find_user(call->storages, name);
    struct buffer text = {0};
    if (account != NULL) buffer_append_bytes(&text, buffer_bytes(&account->text));
    return text;
}

static void change_user(struct command_call *call, const struct user_rules *by,
                        enum requirepass_state state) {
    struct buffer complaint = {0}, before = copy_user_text(call, call->args[2]);
    bool is_done = storages_change_user(call->storages, by, call->args[2], call->args + 4,
                                        call->count - 4, &complaint);
    if (is_done) {
        store_state(call, state);
        replaced_note_user(call, call->args[2], buffer_bytes(&before));
    }
    answer(call, is_done, &complaint);
    buffer_clear(&before);
    buffer_clear(&complaint);
}

/* RAFT USER name allchannels|resetchannels rule … */
static void run_user(struct command_call *call) {
    struct user_rules by;
    enum requirepass_state state;
    if (take_word(call, &by, &state))
        change_user(call, &by, state);
    else
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
}

/* RAFT PASSWORD default allchannels|resetchannels resetpass nopass|#digest. No more than that: it
 * counts as CONFIG SET, whose user may not have a say in what others may do. */
static void run_password(struct command_call *call) {
    struct bytes password = call->args[5];
    struct user_rules by;
    enum requirepass_state state;
    bool clears = command_option(call, 5, "nopass");
    bool is_password = bytes_equal(call->args[2], BYTES("default")) &&
                       command_option(call, 4, "resetpass") &&
                       (clears || (password.size > 0 && password.data[0] == '#'));
    if (!is_password || !take_word(call, &by, &state))
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    else if (clears && state == REQUIREPASS_EMPTY &&
             !is_default_open(call->storages, call->registry))
        reply_ok(call->reply);
    else
        change_user(call, &by, clears ? REQUIREPASS_EMPTY : REQUIREPASS_SET);
}

/* RAFT USERS initial allchannels|resetchannels changes #hash|"" line … : adds the users of a node's
 * files to those of a backup, if any, and sets the default user's password. Several nodes may send
 * it, and send it again, so it takes effect only while the users have had exactly `changes`. */
static void run_initial_users(struct command_call *call) {
    enum { CHANGES = 4, PASSWORD, LINES };
    struct user_rules by;
    enum requirepass_state state;
    int64_t changes;
    if (call->count < LINES || !take_word(call, &by, &state)) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (!command_integer(call, CHANGES, &changes)) return;
    if (storages_users(call->storages)->changes != (uint64_t)changes) {
        reply_ok(call->reply);
        return;
    }
    struct buffer complaint = {0};
    const struct bytes rules[] = {BYTES("resetpass"), call->args[PASSWORD]};
    bool is_done = storages_add_users(call->storages, &by, call->args + LINES, call->count - LINES,
                                      &complaint) &&
                   (call->args[PASSWORD].size == 0 ||
                    storages_change_user(call->storages, &by, BYTES("default"), rules,
                                         COUNT_OF(rules), &complaint));
    if (is_done) store_state(call, state);
    answer(call, is_done, &complaint);
    buffer_clear(&complaint);
}

/* The name and the text of each user, both with a size. */
static struct buffer copy_users(const struct command_call *call) {
    const struct users *users = storages_users(call->storages);
    struct buffer copy = {0};
    if (users->standard == NULL) {
        wire_put_sized(&copy, BYTES("default"));
        wire_put_sized(&copy, BYTES(""));
    }
    for (uint32_t i = 0; i < users_count(users); i++) {
        wire_put_sized(&copy, account_name(users_at(users, i)));
        wire_put_sized(&copy, buffer_bytes(&users_at(users, i)->text));
    }
    return copy;
}

/* RAFT USERS all|first allchannels|resetchannels line … : all users there are; "first": only where
 * nobody has said anything of users. */
static void run_users(struct command_call *call) {
    struct user_rules by;
    enum requirepass_state state;
    struct buffer complaint = {0};
    if (storages_level(call->storages) >= LEVEL_OF_PARITY && command_option(call, 2, "initial")) {
        run_initial_users(call);
        return;
    }
    bool are_first = command_option(call, 2, "first");
    if ((!are_first && !command_option(call, 2, "all")) || !take_word(call, &by, &state)) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    bool is_too_late = are_first && storages_users(call->storages)->changes > 0;
    struct buffer before = are_first ? (struct buffer){0} : copy_users(call);
    bool is_done = is_too_late || storages_set_users(call->storages, &by, call->args + 4,
                                                     call->count - 4, &complaint);
    if (is_done && !is_too_late) store_state(call, state);
    for (struct wire wire = {.rest = buffer_bytes(&before)}; is_done && wire.rest.size > 0;) {
        struct bytes name = wire_sized(&wire);
        replaced_note_user(call, name, wire_sized(&wire));
    }
    answer(call, is_done, &complaint);
    buffer_clear(&before);
    buffer_clear(&complaint);
}

void users_run_delete(struct command_call *call) {
    int64_t deleted = 0;
    for (uint32_t i = 2; i < call->count; i++) {
        if (!bytes_equal(call->args[i], BYTES("default"))) continue;
        reply_error(call->reply, "ERR The 'default' user cannot be removed");
        return;
    }
    for (uint32_t i = 2; i < call->count; i++) {
        struct buffer before = copy_user_text(call, call->args[i]);
        deleted += storages_delete_user(call->storages, call->args[i]);
        replaced_note_user(call, call->args[i], buffer_bytes(&before));
        buffer_clear(&before);
    }
    if (deleted > 0) waiters_judge(call->storages, call->registry);
    reply_integer(call->reply, deleted);
}

/* RAFT KILL name wall-ms caller */
static void run_kill(struct command_call *call) {
    struct storages *storages = call->storages;
    int64_t wall_ms, caller;
    if (!command_integer(call, 3, &wall_ms) || !command_integer(call, 4, &caller)) return;
    if (wall_ms < 0 || wall_ms > USER_KILL_MS_MAX) {
        reply_error(call->reply, REPLY_NOT_INTEGER);
        return;
    }
    struct user_kill kill = {wall_ms, (uint64_t)caller};
    if (user_kills_add(&storages->users, storages_level(storages), call->args[2], kill)) {
        storages_mix_digest(storages, (uint64_t)wall_ms);
        outbox_note(&storages->outbox, LETTER_USERS, call->args[2], 0, 0);
    }
    reply_ok(call->reply);
}

#define SUBSTITUTE_FLAGS                                                                           \
    (COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_SKIP_SLOWLOG | COMMAND_SUBSTITUTE)

static const struct command commands[] = {
    {.id = COMMAND_ID_RAFT_USER,
     .name = "raft|user",
     .run = run_user,
     .arity = -4,
     .place = COMMAND_LOG,
     .changes_catalog = command_always_changes_catalog,
     .waits = true,
     .effect = EFFECT_NONE,
     .flags = SUBSTITUTE_FLAGS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N rules",
     .summary = "Make or change a user of the cluster: what ACL SETUSER becomes in the log"},
    {.id = COMMAND_ID_RAFT_PASSWORD,
     .name = "raft|password",
     .run = run_password,
     .arity = 6,
     .place = COMMAND_LOG,
     .changes_catalog = command_always_changes_catalog,
     .waits = true,
     .effect = EFFECT_NONE,
     .flags = SUBSTITUTE_FLAGS | COMMAND_IGNORES_PAUSE | COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Set the default user's password: what CONFIG SET requirepass becomes in the log"},
    {.id = COMMAND_ID_RAFT_USERS,
     .name = "raft|users",
     .run = run_users,
     .arity = -5,
     .place = COMMAND_LOG,
     .changes_catalog = command_always_changes_catalog,
     .waits = true,
     .effect = EFFECT_NONE,
     .flags = SUBSTITUTE_FLAGS | COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N rules",
     .summary = "Make these all the users of the cluster: what ACL LOAD becomes in the log"},
    {.id = COMMAND_ID_RAFT_KILL,
     .name = "raft|kill",
     .run = run_kill,
     .arity = 5,
     .place = COMMAND_LOG,
     .changes_catalog = command_always_changes_catalog,
     .waits = true,
     .effect = EFFECT_NONE,
     .flags = SUBSTITUTE_FLAGS | COMMAND_IGNORES_PAUSE | COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for a node's N connections",
     .summary = "The log's record of CLIENT KILL USER"},
};

const struct command_family user_family = {commands, COUNT_OF(commands)};
