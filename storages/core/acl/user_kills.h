/* user_kills.h: the last CLIENT KILL USER of each user, without and with PASSWORD removed.
 *
 * A kill is replicated as state, not as an event, so it also reaches a node through a snapshot and
 * a shard through the catalog. It is not a change of the user. Each node decides which of its
 * connections the kill concerns (src/replica/session/rights.c). Pure. */
#pragma once

#include "storages/core/acl/users.h"

#define USER_KILL_MS_MAX (INT64_C(1) << 60)
/* A kill may also close a login that follows it by this much, because the nodes' views of the
 * cluster's time differ. Until then, its caller gets a reply only if all nodes can have the kill.
 */
enum { USER_KILL_TOLERANCE_MS = 1000 };

/* In the log and in saved kills, this follows the user's name for KILL_REMOVED_PASSWORDS. No name
 * has a space, so a node below LEVEL_OF_PASSWORD_KILLS finds no such user. */
#define USER_KILL_PASSWORDS_SUFFIX " passwords"

/* The password with which a connection has logged in. Zeroed: it has used none. */
struct used_password {
    char digest[PASSWORD_SIZE];
    uint64_t changes;     /* of the users that accepted it; a node that replays its log has fewer */
    int64_t last_kill_ms; /* the last KILL_REMOVED_PASSWORDS before that login, or that spared it */
};

/* False if the user's passwords depend on the node (USER_KEEPS_OWN). */
bool used_password_is_removed(const struct used_password *used, const struct user *user);
/* Whether there is a new KILL_REMOVED_PASSWORDS, and the password is removed. Times do not matter,
 * so it also covers a later login on a node that lags. */
bool storages_kills_password(struct storages *storages, const struct command_registry *registry,
                             uint32_t number, struct used_password *used);

/* Zeroed if the user does not exist or was never killed. */
struct user_kill user_kills_find(const struct users *users, uint32_t number, enum kill_kind kind);
/* Returns false if there is no such user. Requires a time from 0 to USER_KILL_MS_MAX. */
bool user_kills_add(struct users *users, uint32_t level, struct bytes name, struct user_kill kill);

/* Appends nothing if there was no kill. */
void user_kills_save(const struct users *users, struct buffer *out);
/* Takes the saved kills that are newer than the known ones. Returns false if `saved` is corrupt. */
bool user_kills_merge(struct users *users, uint32_t level, struct bytes saved);
/* Returns `digest` unchanged if there was no kill. */
uint64_t user_kills_digest(const struct users *users, uint64_t digest);
