/* edit_decision.c: what becomes of one edited item, and the command that applies it. The rules are
 * in docs/internals/server.md#configuration-edits. */
#include "base/config/config_text.h"
#include "base/hash.h"
#include "src/server/startup/machine.h"
#include "src/server/startup/setting_values.h"
#include "storages/core/acl/user_comparison.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/compatibility.h"
#include "storages/core/keyspace/key_usage.h"
#include "storages/core/structures/source_state.h"
#include "storages/generic/cluster_mode.h"
#include "storages/generic/edit_command.h"
#include "storages/generic/user_commands.h"

/* --- the history ------------------------------------------------------------------------------ */

/* After an upgrade from below the floor, another shard has its old level until it has reported. */
bool edits_are_tracked(const struct storages *storages, enum edit_scope scope) {
    const struct shard_state *shards =
        scope == EDIT_SCOPE_CATALOG ? storages_shards(storages) : NULL;
    for (uint32_t i = 1; shards != NULL && i < shards->record_count; i++) {
        const struct shard_record *record = &shards->records[i];
        if (shard_state_is_listed(shards, (uint8_t)i) && record->standing != STANDING_LOST &&
            (record->status.level < LEVEL_FLOOR || record->members.size == 0))
            return false;
    }
    return true;
}

/* What has happened to an item since this node last had its line in force. */
struct past {
    const struct edit_history *history;
    uint64_t item, author, since;
    bool is_complete;   /* the history has all changes of that time */
    bool has_own_edit;  /* the latest edit is this node's */
    bool is_superseded; /* another node has replaced this edit, or made one while this was down */
    bool is_repeated;   /* this node has made the same edit, in a start that it did not record */
    bool is_ignored;    /* a single node applies the edit whatever has happened */
};

/* In a history from level 22, requirepass has an item of its own. */
static bool is_edit_of(const struct edit *edit, uint64_t item, bool is_default) {
    return !edit_is_note(edit) &&
           (edit->item == item || (is_default && edit->item == hash_bytes(ITEM_PASSWORD, 0)));
}

static struct past find_past(const struct step *step, const struct config_item *item) {
    const struct startup *startup = step->startup;
    struct bytes name = buffer_bytes(&item->name);
    enum edit_scope scope = item_scope(name);
    struct edit_position position = startup->record.positions[scope];
    struct past past = {.history = storages_edits(step->storages, scope),
                        .item = item->hash,
                        .author = startup->author,
                        .since = item->kept.is_set ? item->kept.since : position.started};
    /* This start's own edits may have pushed older entries out of the history. */
    past.is_complete =
        (item->kept.is_set ? item->kept.is_tracked : startup->record.is_tracked) &&
        past.since <= past.history->count && past.since >= startup->missed[scope] &&
        (past.history->count - past.since <= EDIT_HISTORY_MAX || item->noted <= past.since);
    uint64_t value = edit_value(startup, name);
    bool is_default = bytes_equal(name, ITEM_DEFAULT_USER), is_latest = true;
    const struct edit *edit;
    for (uint64_t number = past.history->count;
         number > past.since && (edit = edit_history_at(past.history, number)) != NULL; number--) {
        if (!is_edit_of(edit, item->hash, is_default)) continue;
        past.has_own_edit = is_latest && edit->author == startup->author;
        past.is_repeated = edit->author == startup->author && edit->value == value;
        if (edit->author == startup->author || edit->author == EDIT_BY_ALL) break;
        /* With a complete history, the notes show whether the same edit was replaced. */
        past.is_superseded |= edit->value == value ? !past.is_complete : number > position.seen;
        is_latest = false;
    }
    past.is_ignored = !past.is_repeated && removal_is_immediate(step, EDIT_SCOPE_CATALOG);
    return past;
}

static uint64_t state_of(const struct step *step, struct bytes name) {
    return hash_bytes(name, edit_hash_of_cluster(step, name));
}

/* Whether the cluster has what it had at this node's previous start. */
static bool is_as_at_start(const struct step *step, const struct config_item *item,
                           const struct past *past) {
    return !past->is_repeated && config_hashes_have(&step->startup->record.states,
                                                    state_of(step, buffer_bytes(&item->name)));
}

static void record_state(const struct step *step, struct bytes name) {
    config_hashes_add(&step->startup->record.states, state_of(step, name));
}

void edits_record_states(const struct step *step) {
    const struct users *users = storages_users(step->storages);
    struct buffer name = {0};
    step->startup->record.states.size = 0;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if ((config_rows[id].flags & CONFIG_CLUSTER) != 0)
            record_state(step, bytes_of_text(config_rows[id].name));
    if (users->standard == NULL) record_state(step, ITEM_DEFAULT_USER);
    for (uint32_t i = 0; i < users_count(users); i++) {
        name.size = 0;
        buffer_append_bytes(&name, BYTES(EDIT_ITEM_USER));
        buffer_append_bytes(&name, account_name(users_at(users, i)));
        record_state(step, buffer_bytes(&name));
    }
    buffer_clear(&name);
}

/* Whether a command or another node has replaced it. Only a command rules out a later removal. */
static bool was_replaced(const struct past *past, uint64_t hash) {
    const struct edit *edit;
    for (uint64_t number = past->history->count;
         number > past->since && (edit = edit_history_at(past->history, number)) != NULL; number--)
        if (edit->item == past->item && edit->value == replaced_value(hash) &&
            (edit->author == EDIT_BY_COMMAND ||
             (hash != REPLACED_REMOVAL && edit->author != past->author &&
              edit->author != EDIT_BY_ALL)))
            return true;
    return false;
}

bool edit_is_cancelled(const struct step *step, const struct config_item *item) {
    const struct past past = find_past(step, item);
    return was_replaced(&past, REPLACED_REMOVAL);
}

static const struct config_item *item_named(const struct startup *startup, struct bytes name) {
    const struct config_item *item = config_record_find(&startup->record, hash_bytes(name, 0));
    CHECK(item != NULL);
    return item;
}

uint64_t edit_value(const struct startup *startup, struct bytes name) {
    uint64_t value = item_named(startup, name)->current;
    if (!bytes_equal(name, ITEM_DEFAULT_USER)) return value;
    bool is_of_password = value == 0 || value == config_item_base(item_named(startup, name));
    return is_of_password ? item_named(startup, ITEM_PASSWORD)->current : value;
}

/* Files that are changed back undo an edit that this node has applied and not recorded. */
static bool is_changed(const struct config_item *item, const struct past *past) {
    return item->current != config_item_base(item) || (item->is_unsettled && past->has_own_edit);
}

/* --- settings --------------------------------------------------------------------------------- */

static int64_t value_in_force(const struct step *step, enum config_id id) {
    return setting_in_force(step->storages, id, step->startup->files.values[id]);
}

static bool has_effect(const struct step *step, const struct config_item *item, enum config_id id) {
    const struct configured *files = &step->startup->files;
    if (config_has_no_choice(id)) return false;
    /* Its line may be older than the setting, and reaches the log when the level allows it. */
    if (id == CONFIG_MIN_REPLICAS_TO_WRITE_ROW) return min_replicas_are_supported(step);
    /* A new line above the default asks for at least that many, which databases_propose() gives. */
    if (id == CONFIG_DATABASES_ROW && files->values[id] > STORAGES_DATABASES_DEFAULT)
        return config_item_base(item) != 0;
    /* A chart that is rolled back to one shard drops the line. Only an explicit "no" is refused. */
    if (id == CONFIG_CLUSTER_ENABLED_ROW && !files->is_given[id] &&
        !cluster_mode_may_end(step->storages)) {
        if (item->is_unsettled)
            step_log(step, LOG_LEVEL_WARNING,
                     "Without effect: removal of cluster-enabled (there are other shards)");
        return false;
    }
    /* A setting that the feature level lacks has no value to reset. */
    return files->is_given[id] || !setting_is_held_back(step->storages, id);
}

/* Without a complete history, only the value that the previous files gave is known to be old. */
static bool is_setting_as_before(const struct step *step, const struct config_item *item,
                                 enum config_id id) {
    int64_t value = value_in_force(step, id);
    if (setting_is_timing(id) &&
        !settings_is_told(storages_settings(step->storages), buffer_bytes(&item->name)))
        return true;
    if (config_item_base(item) != 0)
        return config_item_base(item) == (replaced_hash_of_setting(value) | 1);
    return value == configured_default(step->storages, id) ||
           value == settings_find(buffer_bytes(&item->name))->usual;
}

static bool widens_eviction(int64_t policy, int64_t wanted) {
    return wanted != EVICT_NOTHING && (policy == EVICT_NOTHING || (eviction_is_volatile(policy) &&
                                                                   !eviction_is_volatile(wanted)));
}

/* Whether the changes since the previous start add up to nothing, so that the edit undoes none. In
 * a record without states, the previous files stand in for the cluster's value at that time. */
static bool is_setting_restored(const struct step *step, const struct config_item *item,
                                enum config_id id, const struct past *past) {
    const struct startup *startup = step->startup;
    if (id == CONFIG_MAXMEMORY_POLICY_ROW &&
        widens_eviction(value_in_force(step, id), startup->files.values[id]))
        return false;
    if (startup->record.states.size > 0) return is_as_at_start(step, item, past);
    return !past->is_repeated && is_setting_as_before(step, item, id);
}

static struct edit_decision decide_setting(const struct step *step, const struct config_item *item,
                                           enum config_id id) {
    const struct past past = find_past(step, item);
    int64_t wanted = configured_value(&step->startup->files, step->storages, id);
    struct edit_decision decision = {.is_edit = is_changed(item, &past)};
    const struct storages_settings *settings = storages_settings(step->storages);
    bool changes_version = id == CONFIG_REDIS_COMPATIBILITY_ROW && item->current != 0 &&
                           compatibility_reports_redis_8(settings) != (wanted != 0);
    if (!decision.is_edit ||
        (wanted == setting_in_force(step->storages, id, ~wanted) && !changes_version))
        return decision;
    if (!has_effect(step, item, id)) return (struct edit_decision){0};
    bool is_removed = decision.is_omission = item->current == 0 || config_item_is_uncovered(item);
    /* Such an edit gives no original name back. */
    bool is_renaming = id == CONFIG_RENAME_COMMAND_ROW && !is_removed;
    if (!past.is_ignored && !is_renaming &&
        (is_removed || !is_setting_restored(step, item, id, &past)) &&
        (past.is_superseded || was_replaced(&past, replaced_hash_of_setting(wanted)) ||
         (is_removed && was_replaced(&past, REPLACED_REMOVAL)) ||
         (!past.is_complete && !past.has_own_edit && !is_setting_as_before(step, item, id))))
        decision.outdated = PART_VALUE;
    else if (is_removed)
        decision.removed = PART_VALUE;
    else
        decision.applied = PART_VALUE;
    return decision;
}

/* A line never becomes the group's value. An edit removes the value of CONFIG SET instead, but only
 * once all data members have the new line: the leader would otherwise evict by its old one. */
static struct edit_decision decide_maxmemory(const struct step *step,
                                             const struct config_item *item) {
    const struct past past = find_past(step, item);
    int64_t value = storages_settings(step->storages)->maxmemory;
    if (value == MAXMEMORY_UNSET || value == step->startup->files.values[CONFIG_MAXMEMORY_ROW] ||
        item->current == config_item_base(item))
        return (struct edit_decision){0};
    struct edit_decision decision = {.is_edit = true, .is_omission = true};
    if (!past.is_ignored && was_replaced(&past, REPLACED_REMOVAL))
        decision.outdated = PART_VALUE;
    else
        decision.removed = PART_VALUE;
    return decision;
}

/* --- users ------------------------------------------------------------------------------------ */

/* False if the cluster has no such user. */
static bool load_present(const struct step *step, struct bytes name, struct user *user) {
    const struct account *account = storages_find_user(step->storages, name);
    struct user_rules by = step_user_rules(step);
    *user = (struct user){0};
    if (account != NULL) return user_load(user, by.rights, buffer_bytes(&account->text));
    if (bytes_equal(name, BYTES("default"))) user_init_default(user, &by);
    return user->selector_count > 0;
}

/* The user's line, which is empty if the files do not have the user. CONFIG REWRITE writes a line
 * for "default" beside requirepass, and an edit of only requirepass applies all the same. */
static struct buffer wanted_line(const struct startup *startup, struct bytes name, unsigned parts) {
    const struct bytes *given = configured_line(&startup->files, name);
    struct buffer line = {0};
    bool is_default = bytes_equal(name, BYTES("default"));
    bool is_of_password =
        is_default && parts == PART_PASSWORDS && !startup->files.has_acl_file &&
        edit_value(startup, ITEM_DEFAULT_USER) != 0 &&
        edit_value(startup, ITEM_DEFAULT_USER) == item_named(startup, ITEM_PASSWORD)->current;
    if (given != NULL && !is_of_password)
        buffer_append_bytes(&line, *given);
    else if (is_default)
        configured_print_default(&startup->files, &line);
    return line;
}

/* False if there is no line, or if the feature level does not support it. */
static bool read_wanted(const struct step *step, struct bytes name, unsigned parts,
                        struct user *user) {
    struct buffer line = wanted_line(step->startup, name, parts), complaint = {0};
    struct user_rules by = step_user_rules(step);
    *user = (struct user){0};
    bool is_read = line.size > 0 && user_line_read(buffer_bytes(&line), &by, user, &complaint);
    buffer_clear(&line);
    buffer_clear(&complaint);
    return is_read;
}

static bool has_flag(const struct user *user, uint32_t flag) {
    return (user->flags & flag) != 0;
}

static bool has_digest(const struct user *user, struct bytes digest) {
    for (uint32_t i = 0; i < user_password_count(user); i++)
        if (bytes_equal(user_password_at(user, i), digest)) return true;
    return false;
}

static bool has_empty_password(const struct user *user) {
    char digest[PASSWORD_SIZE];
    password_digest(BYTES(""), digest);
    return has_digest(user, bytes_of(digest, sizeof(digest)));
}

static struct user read_passwords(struct bytes line, const struct rights *rights) {
    struct user_rules by = {.rights = rights};
    struct buffer complaint = {0};
    struct user user;
    (void)user_line_read(line, &by, &user, &complaint); /* A newer rule may end it early. */
    buffer_clear(&complaint);
    return user;
}

void edit_record_default_line(struct startup *startup) {
    const struct bytes *line = configured_line(&startup->files, BYTES("default"));
    startup->record.default_passwords = 0;
    startup->record.default_is_off = false;
    if (line == NULL) return;
    struct rights *rights = rights_create(startup->registry);
    struct user user = read_passwords(*line, rights);
    startup->record.default_passwords = user_hash_passwords(&user);
    startup->record.default_is_off = !has_flag(&user, USER_ON);
    user_clear(&user);
    rights_destroy(rights);
}

bool startup_has_password_of_line(const struct startup *startup, struct storages *storages) {
    const struct bytes *line = configured_line(&startup->files, BYTES("default"));
    const struct user *present = storages_user(storages, startup->registry, USER_DEFAULT);
    if (line == NULL || present == NULL) return false;
    struct user wanted = read_passwords(*line, storages_rights(storages, startup->registry));
    bool has_it = user_hash_passwords(&wanted) == user_hash_passwords(present);
    for (uint32_t i = 0; i < user_password_count(&wanted); i++)
        has_it |= has_digest(present, user_password_at(&wanted, i));
    user_clear(&wanted);
    return has_it;
}

struct user_edit {
    struct past past;
    bool is_default, has_line, is_as_at_start;
    bool line_was_off; /* config_record.default_is_off */
    struct user wanted, present;
    const struct rights *rights;
    uint64_t previous_password; /* of requirepass, for the default user */
    uint64_t line_passwords;    /* config_record.default_passwords */
    unsigned uncovered;         /* the parts that differ only because what overrode them is gone */
    bool had_only_password;     /* that user had no line */
};

/* requirepass, `user default` and aclfile are one line. The user's line overrides requirepass. */
static unsigned changed_parts_of_default(const struct step *step, const struct user_edit *edit) {
    const struct startup *startup = step->startup;
    const struct config_item *line = item_named(startup, ITEM_DEFAULT_USER);
    const struct config_item *password = item_named(startup, ITEM_PASSWORD);
    const struct config_item *file = item_named(startup, ITEM_ACL_FILE);
    if (is_changed(line, &edit->past)) return PART_ALL;
    bool is_open = has_flag(&edit->present, USER_NEEDS_NO_PASSWORD);
    bool is_uncovered = config_item_base(file) != 0 && file->current == 0 && password->current != 0;
    if (!is_changed(password, &edit->past) && (!is_uncovered || edit->has_line)) return 0;
    if (password->current == 0) return edit->has_line ? 0 : PART_PASSWORDS;
    /* While each node has its own password, a change concerns only that node's clients. */
    if (has_flag(&edit->present, USER_KEEPS_OWN))
        return config_item_base(password) == 0 ? PART_PASSWORDS : 0;
    bool applies = !edit->has_line || (!is_open && file->current == 0);
    return applies ? PART_PASSWORDS : 0;
}

static unsigned differing_parts(const struct user_edit *edit) {
    bool has_own = has_flag(&edit->present, USER_KEEPS_OWN) && edit->previous_password != 0;
    bool same_passwords = user_hash_passwords(&edit->wanted) == user_hash_passwords(&edit->present);
    bool same_rules = user_hash_rules(&edit->wanted) == user_hash_rules(&edit->present);
    return (same_passwords && !has_own ? 0 : PART_PASSWORDS) | (same_rules ? 0 : PART_VALUE);
}

static bool opens(const struct user_edit *edit) {
    const struct user *wanted = &edit->wanted;
    return has_flag(wanted, USER_ON) &&
           (has_empty_password(wanted) ||
            (edit->is_default && has_flag(wanted, USER_NEEDS_NO_PASSWORD)));
}

/* The parts that may be due to an omission: a missing or empty password, a default user that needs
 * none, and wider rules of a default user without a line. */
static unsigned omitted_parts(const struct user_edit *edit) {
    const struct user *wanted = &edit->wanted;
    bool is_open = opens(edit);
    bool is_locked = has_flag(wanted, USER_ON) && !has_flag(wanted, USER_NEEDS_NO_PASSWORD) &&
                     user_password_count(wanted) == 0;
    bool widens = !user_rules_are_within(wanted, &edit->present, edit->rights);
    return edit->uncovered | (is_open || is_locked ? PART_PASSWORDS : 0) |
           (widens && (is_open || !edit->has_line) ? PART_VALUE : 0);
}

static bool has_only_requirepass(const struct user_edit *edit) {
    return user_password_count(&edit->present) == 1 &&
           configured_hash_of_password(user_password_at(&edit->present, 0)) ==
               edit->previous_password;
}

static bool has_previous_password(const struct user_edit *edit) {
    const struct user *present = &edit->present;
    if (has_flag(present, USER_KEEPS_OWN)) return true;
    if (has_flag(present, USER_NEEDS_NO_PASSWORD)) return edit->previous_password % 2 == 0;
    return has_only_requirepass(edit);
}

/* A removed line takes only its own passwords from the default user. Those that a command has set
 * give way only to a new password or a new `nopass`. */
static bool drops_other_passwords(const struct user_edit *edit) {
    if (!edit->is_default || has_flag(&edit->present, USER_NEEDS_NO_PASSWORD) ||
        has_only_requirepass(edit) || user_hash_passwords(&edit->present) == edit->line_passwords)
        return false;
    if ((edit->uncovered & PART_PASSWORDS) != 0) return true;
    bool may_have_had_nopass = edit->line_passwords == 0
                                   ? !edit->had_only_password
                                   : edit->line_passwords == user_hash_passwords(&edit->wanted);
    return opens(edit) &&
           (!edit->has_line || has_empty_password(&edit->wanted) || may_have_had_nopass);
}

/* Nor does a removed line open a default user that a command has disabled. */
static bool opens_disabled_default(const struct user_edit *edit) {
    return edit->is_default && !has_flag(&edit->present, USER_ON) && !edit->line_was_off &&
           opens(edit) && (!edit->has_line || has_empty_password(&edit->wanted));
}

static bool adds_password(const struct user_edit *edit) {
    for (uint32_t i = 0; i < user_password_count(&edit->wanted); i++)
        if (!has_digest(&edit->present, user_password_at(&edit->wanted, i))) return true;
    return has_flag(&edit->wanted, USER_NEEDS_NO_PASSWORD);
}

/* The parts that the history lists as replaced. */
static unsigned replaced_parts(const struct user_edit *edit) {
    const struct past *past = &edit->past;
    bool has_old_password = was_replaced(past, user_hash_passwords(&edit->wanted)) ||
                            (adds_password(edit) && was_replaced(past, REPLACED_ANY_PASSWORD));
    for (uint32_t i = 0; i < user_password_count(&edit->wanted); i++) {
        struct bytes digest = user_password_at(&edit->wanted, i);
        has_old_password |= !has_digest(&edit->present, digest) &&
                            was_replaced(past, replaced_hash_of_password(digest));
    }
    return (has_old_password ? PART_PASSWORDS : 0) |
           (was_replaced(past, user_hash_rules(&edit->wanted)) ? PART_VALUE : 0);
}

static bool may_undo_passwords(const struct user_edit *edit, bool is_omitted) {
    bool is_open = edit->is_default && has_flag(&edit->present, USER_ON) &&
                   has_flag(&edit->present, USER_NEEDS_NO_PASSWORD);
    if (edit->past.is_complete || edit->past.has_own_edit || is_open) return false;
    return edit->had_only_password ? !has_previous_password(edit)
                                   : adds_password(edit) && !is_omitted;
}

static bool may_undo_rules(const struct user_edit *edit, bool is_omitted) {
    const struct past *past = &edit->past;
    bool is_unknown = !past->is_complete && !past->has_own_edit && !is_omitted;
    return (is_unknown || was_replaced(past, REPLACED_RIGHTS)) &&
           !user_rules_are_within(&edit->wanted, &edit->present, edit->rights);
}

/* The other parts that may undo a change since the previous start. */
static unsigned doubtful_parts(const struct user_edit *edit, unsigned omitted) {
    unsigned parts = edit->past.is_superseded ? PART_ALL : 0;
    if (may_undo_passwords(edit, (omitted & PART_PASSWORDS) != 0)) parts |= PART_PASSWORDS;
    if (may_undo_rules(edit, (omitted & PART_VALUE) != 0)) parts |= PART_VALUE;
    if (was_replaced(&edit->past, REPLACED_REMOVAL)) parts |= omitted;
    return edit->is_as_at_start ? parts & omitted : parts;
}

static struct edit_decision decide_change(const struct user_edit *edit, unsigned parts) {
    unsigned differing = parts & differing_parts(edit), omitted = differing & omitted_parts(edit);
    unsigned outdated = drops_other_passwords(edit) ? differing & PART_PASSWORDS : 0;
    if (opens_disabled_default(edit)) outdated = differing;
    if (!edit->past.is_ignored) {
        outdated |= differing & (replaced_parts(edit) | doubtful_parts(edit, omitted));
        /* New rules must not enable a login that the line's passwords were meant to replace. */
        if (!has_flag(&edit->present, USER_ON) ||
            has_flag(&edit->present, USER_NEEDS_NO_PASSWORD)) {
            if ((outdated & PART_PASSWORDS) != 0) outdated = differing;
            if ((omitted & PART_PASSWORDS) != 0) omitted = differing;
        }
    }
    return (struct edit_decision){.applied = differing & ~omitted & ~outdated,
                                  .removed = omitted & ~outdated,
                                  .outdated = outdated,
                                  .is_edit = true,
                                  .is_omission = omitted != 0};
}

/* For a user that only the files have, or only the cluster. */
static struct edit_decision decide_existence(const struct step *step,
                                             const struct user_edit *edit) {
    const struct users *users = storages_users(step->storages);
    const struct past *past = &edit->past;
    bool has_deleted_any = users->last_number != users_count(users) - (users->standard != NULL);
    bool is_omitted = !edit->has_line || has_empty_password(&edit->wanted);
    struct edit_decision decision = {.is_edit = true, .is_omission = is_omitted};
    if (!past->is_ignored &&
        (past->is_superseded || was_replaced(past, REPLACED_USER) ||
         (is_omitted ? was_replaced(past, REPLACED_REMOVAL)
                     : !past->is_complete && !past->has_own_edit && has_deleted_any)))
        decision.outdated = PART_ALL;
    else if (is_omitted)
        decision.removed = PART_ALL;
    else
        decision.applied = PART_ALL;
    return decision;
}

static struct edit_decision decide_user(const struct step *step, const struct config_item *item,
                                        struct bytes name) {
    const struct startup *startup = step->startup;
    struct user_edit edit = {.past = find_past(step, item),
                             .rights = step_user_rules(step).rights,
                             .is_default = bytes_equal(name, BYTES("default")),
                             .has_line = item->current != 0,
                             .uncovered = config_item_is_uncovered(item) ? PART_ALL : 0};
    bool exists = load_present(step, name, &edit.present);
    /* A start that lacked the line does not count, because a revoked login may be older. */
    edit.is_as_at_start = !item->kept.is_set && is_as_at_start(step, item, &edit.past);
    unsigned parts = is_changed(item, &edit.past) ? PART_ALL : 0;
    if (edit.is_default) {
        parts = changed_parts_of_default(step, &edit);
        edit.previous_password = config_item_base(item_named(startup, ITEM_PASSWORD));
        edit.line_passwords = startup->record.default_passwords;
        edit.line_was_off = startup->record.default_is_off;
        edit.had_only_password = config_item_base(item) == 0;
        const struct config_item *password = item_named(startup, ITEM_PASSWORD);
        bool is_fallback = !edit.has_line && !is_changed(password, &edit.past);
        if (is_fallback ||
            (config_item_is_uncovered(password) && (!edit.has_line || parts != PART_ALL)))
            edit.uncovered |= PART_PASSWORDS;
    }
    bool is_read = parts != 0 && read_wanted(step, name, parts, &edit.wanted);
    struct edit_decision decision = {.is_edit = parts != 0};
    if (is_read && exists)
        decision = decide_change(&edit, parts);
    else if (parts != 0 && edit.has_line && !is_read)
        decision.applied = PART_ALL; /* The cluster refuses it, and names the rule. */
    else if (parts != 0 && edit.has_line != exists)
        decision = decide_existence(step, &edit);
    /* A new line with an empty password drops nothing, so it cannot loosen the default user. */
    if (edit.had_only_password && edit.previous_password == 0 && has_empty_password(&edit.wanted) &&
        !removal_is_immediate(step, EDIT_SCOPE_CATALOG)) {
        decision.outdated |= decision.removed;
        decision.removed = 0;
    }
    user_clear(&edit.wanted);
    user_clear(&edit.present);
    return decision;
}

struct edit_decision edit_decide(const struct step *step, const struct config_item *item) {
    struct bytes name = buffer_bytes(&item->name), user;
    if (bytes_equal(name, ITEM_MAXMEMORY)) return decide_maxmemory(step, item);
    return item_is_user(name, &user) ? decide_user(step, item, user)
                                     : decide_setting(step, item, item_setting(name));
}

/* --- hashes ----------------------------------------------------------------------------------- */

static uint64_t hash_of_parts(const struct user *user, unsigned parts) {
    return hash_chain((parts & PART_PASSWORDS) != 0 ? user_hash_passwords(user) : 0,
                      (parts & PART_VALUE) != 0 ? user_hash_rules(user) : 0);
}

uint64_t edit_removal_value(const struct step *step, const struct config_item *item,
                            unsigned parts) {
    uint64_t hash = item == NULL ? 0 : item->current;
    struct bytes name;
    struct user user = {0};
    if (item != NULL && item_is_user(buffer_bytes(&item->name), &name) &&
        (hash != 0 || bytes_equal(name, BYTES("default"))) && read_wanted(step, name, parts, &user))
        hash = hash_of_parts(&user, parts);
    user_clear(&user);
    /* Its command does not end the removal, so the votes lapse when the source changes. */
    if (item != NULL && bytes_equal(buffer_bytes(&item->name), ITEM_SOURCE))
        hash = hash_chain(hash | step->startup->removals.keeps_source, first_source_hash(step));
    bool is_missing = item == NULL || (item->current == 0 &&
                                       edit_value(step->startup, buffer_bytes(&item->name)) == 0);
    return hash << 4 | (is_missing ? REMOVAL_OF_WHOLE_LINE : 0) | parts << 1 | 1;
}

/* 0 if the cluster has no such user. */
static uint64_t hash_of_present(const struct step *step, struct bytes name, unsigned parts) {
    struct user user;
    uint64_t hash = load_present(step, name, &user) ? hash_of_parts(&user, parts) : 0;
    user_clear(&user);
    return hash;
}

uint64_t edit_hash_of_cluster(const struct step *step, struct bytes name) {
    struct bytes user_name;
    if (bytes_equal(name, ITEM_SOURCE)) return first_source_hash(step);
    if (!item_is_user(name, &user_name)) return (uint64_t)value_in_force(step, item_setting(name));
    return hash_of_present(step, user_name, PART_ALL);
}

/* --- skipped edits ---------------------------------------------------------------------------- */

void edit_note_skipped(const struct step *step, struct config_item *item, unsigned parts) {
    struct bytes name;
    struct user user = {0};
    item->skipped = (struct skipped_edit){.parts = parts};
    if (parts != 0 && item_is_user(buffer_bytes(&item->name), &name) &&
        read_wanted(step, name, parts, &user))
        item->skipped.wanted = hash_of_parts(&user, parts);
    user_clear(&user);
    step->startup->state_at_review = 0;
}

bool edit_is_missing(const struct step *step, const struct config_item *item) {
    struct bytes name = buffer_bytes(&item->name), user;
    if (item_is_user(name, &user))
        return hash_of_present(step, user, item->skipped.parts & PART_ALL) != item->skipped.wanted;
    if (bytes_equal(name, ITEM_SOURCE)) return source_is_followed(storages_source(step->storages));
    enum config_id id = item_setting(name);
    if (id == CONFIG_ROW_COUNT) return false;
    int64_t value = value_in_force(step, id);
    return value != configured_value(&step->startup->files, step->storages, id) &&
           (id != CONFIG_MAXMEMORY_ROW || value != MAXMEMORY_UNSET);
}

/* --- commands --------------------------------------------------------------------------------- */

void edit_add_head(const struct step *step, struct edit edit, uint64_t count) {
    const uint64_t numbers[] = {edit.item, edit.value, edit.author, count, count};
    log_arguments_add_words(&step->actions->proposal, BYTES("raft edit"));
    for (size_t i = 0; i < COUNT_OF(numbers); i++)
        log_arguments_add_number(&step->actions->proposal, (int64_t)numbers[i]);
}

static void add_passwords(const struct user *user, struct log_arguments *proposal) {
    log_arguments_add(proposal, BYTES("resetpass"));
    if (has_flag(user, USER_NEEDS_NO_PASSWORD)) log_arguments_add(proposal, BYTES("nopass"));
    for (uint32_t i = 0; i < user_password_count(user); i++) {
        char rule[1 + PASSWORD_SIZE] = "#";
        memcpy(rule + 1, user_password_at(user, i).data, PASSWORD_SIZE);
        log_arguments_add(proposal, bytes_of(rule, sizeof(rule)));
    }
}

static bool is_rule(struct bytes rule, const char *word) {
    return bytes_equal_ignoring_case(rule, bytes_of_text(word));
}

/* What `reset` does, except for the passwords. */
static void add_reset_of_rules(const struct step *step) {
    struct log_arguments *proposal = &step->actions->proposal;
    log_arguments_add_words(proposal, BYTES("off sanitize-payload clearselectors resetkeys -@all"));
    log_arguments_add(proposal, step->startup->files.all_channels ? BYTES("allchannels")
                                                                  : BYTES("resetchannels"));
    log_arguments_add(proposal, BYTES("alldbs"));
}

/* The command names no password, not even the present ones: another command may revoke them before
 * this one is applied. */
static void add_rules(const struct step *step, struct bytes rules) {
    add_reset_of_rules(step);
    for (struct bytes rule; user_line_next_rule(&rules, &rule);) {
        bool is_password = rule.data[0] == '#' || rule.data[0] == '!' || is_rule(rule, "nopass") ||
                           is_rule(rule, "resetpass");
        if (is_rule(rule, "reset"))
            add_reset_of_rules(step);
        else if (!is_password)
            log_arguments_add(&step->actions->proposal, rule);
    }
}

static void add_user_command(const struct step *step, struct bytes name, unsigned parts) {
    struct log_arguments *proposal = &step->actions->proposal;
    struct buffer line = wanted_line(step->startup, name, parts);
    log_arguments_add_words(proposal, line.size == 0 ? BYTES("acl deluser") : BYTES("raft user"));
    log_arguments_add(proposal, name);
    if (line.size == 0) return;
    const struct configured *files = &step->startup->files;
    enum password_origin origin = ORIGIN_UNSTATED;
    if (bytes_equal(name, BYTES("default")) && (parts & PART_PASSWORDS) != 0)
        origin = configured_password(files).size > 0 ? ORIGIN_REQUIREPASS : ORIGIN_ACL;
    log_arguments_add(proposal, users_context_word(files->all_channels, origin));
    struct bytes rules = bytes_slice(buffer_bytes(&line), name.size, SIZE_MAX);
    struct user user = {0};
    if (parts == PART_ALL) {
        log_arguments_add(proposal, BYTES("reset"));
        log_arguments_add_words(proposal, rules);
    } else if (parts == PART_VALUE) {
        add_rules(step, rules);
    } else if (read_wanted(step, name, parts, &user)) {
        add_passwords(&user, proposal);
    }
    user_clear(&user);
    buffer_clear(&line);
}

void edit_add_command(const struct step *step, struct bytes name, unsigned parts) {
    struct bytes user;
    if (item_is_user(name, &user)) {
        add_user_command(step, user, parts);
        return;
    }
    enum config_id id = item_setting(name);
    if (id == CONFIG_RENAME_COMMAND_ROW) {
        script_names_add_edit(step);
        return;
    }
    log_arguments_add_words(&step->actions->proposal, BYTES("raft set"));
    setting_add_pair(step->startup->config, id,
                     id == CONFIG_MAXMEMORY_ROW
                         ? MAXMEMORY_UNSET
                         : configured_value(&step->startup->files, step->storages, id),
                     &step->actions->proposal);
}
