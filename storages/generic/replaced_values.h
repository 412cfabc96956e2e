/* replaced_values.h: notes in the edit history what a change of a setting or user has replaced, so
 * that no restart brings it back. Each change also cancels the item's pending removals. From
 * LEVEL_OF_AGREED_REMOVALS on; see docs/internals/server.md#configuration-edits. */
#pragma once

#include "storages/core/acl/user.h"
#include "storages/core/command/command.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/core/structures/edit_history.h"

#define EDIT_ITEM_USER "user:" /* and its name. A setting's item is its name. */

/* Notes that describe no single value. */
enum replaced_note {
    REPLACED_NOTHING,      /* the first change of a setting that had its default */
    REPLACED_REMOVAL,      /* a pending removal was cancelled */
    REPLACED_USER,         /* the user was deleted */
    REPLACED_RIGHTS,       /* it has lost a right */
    REPLACED_ANY_PASSWORD, /* it had too many passwords to list */
};

/* The `value` of a note in the history, for one of those or for a hash of what was replaced: of
 * user_comparison.h, of one password, or the following. */
static inline uint64_t replaced_value(uint64_t hash) {
    return hash << 2 | 2;
}
uint64_t replaced_hash_of_setting(int64_t value);
uint64_t replaced_hash_of_password(struct bytes digest);

/* Call before the setting gets the value. */
void replaced_note_setting(struct storages *storages, enum edit_scope scope,
                           const struct setting *setting, int64_t value);

/* Call after a change. `before` is the user's earlier user_save() text, and is empty if it had no
 * account. */
void replaced_note_user(const struct command_call *call, struct bytes name, struct bytes before);
