/* user_kills.h: the last CLIENT KILL USER of each user.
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

/* Zeroed if the user does not exist or was never killed. */
struct user_kill user_kills_find(const struct users *users, uint32_t number);
/* Returns false if there is no such user. Requires a time from 0 to USER_KILL_MS_MAX. */
bool user_kills_add(struct users *users, struct bytes name, struct user_kill kill);

/* Appends nothing if there was no kill. */
void user_kills_save(const struct users *users, struct buffer *out);
/* Takes the saved kills that are newer than the known ones. Returns false if `saved` is corrupt. */
bool user_kills_merge(struct users *users, struct bytes saved);
/* Returns `digest` unchanged if there was no kill. */
uint64_t user_kills_digest(const struct users *users, uint64_t digest);
