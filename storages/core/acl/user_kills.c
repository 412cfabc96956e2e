/* user_kills.c: see user_kills.h. A saved kill has the user's name with a size (4 bytes), the time
 * (8) and the caller (8). */
#include "storages/core/acl/user_kills.h"

#include "base/hash.h"
#include "storages/core/cluster/wire.h"
#include "storages/core/command/levels.h"

bool used_password_is_removed(const struct used_password *used, const struct user *user) {
    if (used->digest[0] == '\0' || (user->flags & USER_KEEPS_OWN) != 0) return false;
    struct user enabled = *user;
    enabled.flags &= ~(uint32_t)USER_OFF;
    return !user_accepts(&enabled, bytes_of(used->digest, PASSWORD_SIZE));
}

struct user_kill user_kills_find(const struct users *users, uint32_t number, enum kill_kind kind) {
    if (number == USER_DEFAULT) return users->default_kills[kind];
    const struct account *account = users_find_number(users, number);
    return account == NULL ? (struct user_kill){0} : account->kills[kind];
}

static struct user_kill *find_by_name(struct users *users, uint32_t level, struct bytes name) {
    const struct bytes suffix = BYTES(USER_KILL_PASSWORDS_SUFFIX);
    enum kill_kind kind = KILL_ALL;
    if (level >= LEVEL_OF_PASSWORD_KILLS && name.size >= suffix.size &&
        bytes_equal(bytes_slice(name, name.size - suffix.size, SIZE_MAX), suffix)) {
        kind = KILL_REMOVED_PASSWORDS;
        name.size -= suffix.size;
    }
    if (bytes_equal(name, BYTES("default"))) return &users->default_kills[kind];
    struct account *account = users_find(users, name);
    return account == NULL ? NULL : &account->kills[kind];
}

bool user_kills_add(struct users *users, uint32_t level, struct bytes name, struct user_kill kill) {
    struct user_kill *last = find_by_name(users, level, name);
    if (last == NULL) return false;
    /* The clock of the previous caller's node may be ahead. */
    if (kill.wall_ms <= last->wall_ms)
        kill.wall_ms = last->wall_ms + (last->wall_ms < USER_KILL_MS_MAX);
    *last = kill;
    return true;
}

static void save_kills(struct bytes name, const struct user_kill kills[static KILL_KINDS],
                       struct buffer *out) {
    for (enum kill_kind kind = 0; kind < KILL_KINDS; kind++) {
        if (kills[kind].wall_ms == 0) continue;
        struct bytes suffix = bytes_of_text(kind == KILL_ALL ? "" : USER_KILL_PASSWORDS_SUFFIX);
        buffer_append_u32(out, (uint32_t)(name.size + suffix.size));
        buffer_append_bytes(out, name);
        buffer_append_bytes(out, suffix);
        buffer_append_u64(out, (uint64_t)kills[kind].wall_ms);
        buffer_append_u64(out, kills[kind].caller);
    }
}

void user_kills_save(const struct users *users, struct buffer *out) {
    save_kills(BYTES("default"), users->default_kills, out);
    for (uint32_t i = 0; i < users_count(users); i++)
        save_kills(account_name(users_at(users, i)), users_at(users, i)->kills, out);
}

bool user_kills_merge(struct users *users, uint32_t level, struct bytes saved) {
    struct wire wire = {.rest = saved};
    while (wire.rest.size > 0) {
        struct bytes name = wire_sized(&wire);
        uint64_t wall_ms = wire_u64(&wire), caller = wire_u64(&wire);
        if (wire.is_malformed || wall_ms > (uint64_t)USER_KILL_MS_MAX) return false;
        struct user_kill *last = find_by_name(users, level, name);
        if (last != NULL && (int64_t)wall_ms > last->wall_ms)
            *last = (struct user_kill){(int64_t)wall_ms, caller};
    }
    return true;
}

uint64_t user_kills_digest(const struct users *users, uint64_t digest) {
    struct buffer saved = {0};
    user_kills_save(users, &saved);
    if (saved.size > 0) digest = hash_chain(digest, hash_bytes(buffer_bytes(&saved), 0));
    buffer_clear(&saved);
    return digest;
}
