/* replaced_values.c: see replaced_values.h. */
#include "storages/generic/replaced_values.h"

#include "base/hash.h"
#include "storages/core/acl/user_comparison.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

enum { NOTED_PASSWORDS_MAX = 16 };

struct noted_item {
    struct edit_history *history;
    uint64_t hash;
};

uint64_t replaced_hash_of_setting(int64_t value) {
    return hash_bytes(bytes_of(&value, sizeof(value)), 0);
}

uint64_t replaced_hash_of_password(struct bytes digest) {
    return hash_bytes(digest, 0);
}

static void note_replaced(struct noted_item item, uint64_t hash) {
    edit_history_add(item.history, (struct edit){item.hash, replaced_value(hash), EDIT_BY_COMMAND});
}

static void cancel_removals(struct noted_item item) {
    if (removals_cancel(&item.history->removals, item.hash)) note_replaced(item, REPLACED_REMOVAL);
}

/* A default that was never set is not a replaced value, so a new line may have it. Even an
 * unchanged maxmemory is noted, because that cancels an older command that a node has deferred. */
void replaced_note_setting(struct storages *storages, enum edit_scope scope,
                           const struct setting *setting, int64_t value) {
    if (storages_level(storages) < LEVEL_OF_AGREED_REMOVALS) return;
    struct bytes name = bytes_of_text(setting->name);
    struct noted_item item = {&storages->edits[scope], hash_bytes(name, 0)};
    int64_t before = *settings_field_of(&storages->settings, setting);
    if (before == setting->usual && edit_history_latest(item.history, item.hash, 0) == NULL)
        note_replaced(item, REPLACED_NOTHING);
    else if (before != value || setting->offset == offsetof(struct storages_settings, maxmemory))
        note_replaced(item, replaced_hash_of_setting(before));
    cancel_removals(item);
}

static bool has_password(const struct user *user, struct bytes digest) {
    for (uint32_t i = 0; user != NULL && i < user_password_count(user); i++)
        if (bytes_equal(user_password_at(user, i), digest)) return true;
    return false;
}

/* `after` is NULL if the user was deleted. */
static void note_passwords(struct noted_item item, const struct user *before,
                           const struct user *after) {
    if (after != NULL && user_hash_passwords(before) == user_hash_passwords(after)) return;
    note_replaced(item, user_hash_passwords(before));
    if (user_password_count(before) > NOTED_PASSWORDS_MAX) {
        note_replaced(item, REPLACED_ANY_PASSWORD);
        return;
    }
    for (uint32_t i = 0; i < user_password_count(before); i++)
        if (!has_password(after, user_password_at(before, i)))
            note_replaced(item, replaced_hash_of_password(user_password_at(before, i)));
}

static void note_user(struct noted_item item, const struct user *before, const struct user *after,
                      const struct rights *rights) {
    note_passwords(item, before, after);
    if (after == NULL) {
        note_replaced(item, REPLACED_USER);
        note_replaced(item, REPLACED_RIGHTS);
    } else if (user_hash_rules(before) != user_hash_rules(after)) {
        note_replaced(item, user_hash_rules(before));
        if (!user_rules_are_within(before, after, rights)) note_replaced(item, REPLACED_RIGHTS);
    }
}

/* Only the text is equal on all nodes, so both users are loaded from it. */
static bool load_user(struct user *user, const struct user_rules *by, struct bytes name,
                      struct bytes text) {
    if (text.size > 0) return user_load(user, by->rights, text);
    if (!bytes_equal(name, BYTES("default"))) return false;
    user_init_default(user, by);
    return true;
}

void replaced_note_user(const struct command_call *call, struct bytes name, struct bytes before) {
    struct storages *storages = call->storages;
    if (storages_level(storages) < LEVEL_OF_AGREED_REMOVALS) return;
    struct buffer item_name = {0};
    buffer_append_bytes(&item_name, BYTES(EDIT_ITEM_USER));
    buffer_append_bytes(&item_name, name);
    struct noted_item item = {&storages->edits[EDIT_SCOPE_CATALOG],
                              hash_bytes(buffer_bytes(&item_name), 0)};
    buffer_clear(&item_name);

    const struct account *account = storages_find_user(storages, name);
    struct bytes after = account != NULL ? buffer_bytes(&account->text) : (struct bytes){0};
    struct user_rules by = {.rights = storages_rights(storages, call->registry)};
    struct user old = {0}, new = {0};
    if (!bytes_equal(before, after) && load_user(&old, &by, name, before))
        note_user(item, &old, load_user(&new, &by, name, after) ? &new : NULL, by.rights);
    user_clear(&old);
    user_clear(&new);
    cancel_removals(item);
}
