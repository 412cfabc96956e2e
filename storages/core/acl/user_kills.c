/* user_kills.c: see user_kills.h. A saved kill has the user's name with a size (4 bytes), the time
 * (8) and the caller (8). */
#include "storages/core/acl/user_kills.h"

#include "base/hash.h"
#include "storages/core/cluster/wire.h"

struct user_kill user_kills_find(const struct users *users, uint32_t number) {
    if (number == USER_DEFAULT) return users->default_kill;
    const struct account *account = users_find_number(users, number);
    return account == NULL ? (struct user_kill){0} : account->kill;
}

static struct user_kill *find_by_name(struct users *users, struct bytes name) {
    if (bytes_equal(name, BYTES("default"))) return &users->default_kill;
    struct account *account = users_find(users, name);
    return account == NULL ? NULL : &account->kill;
}

bool user_kills_add(struct users *users, struct bytes name, struct user_kill kill) {
    struct user_kill *last = find_by_name(users, name);
    if (last == NULL) return false;
    /* The clock of the previous caller's node may be ahead. */
    if (kill.wall_ms <= last->wall_ms)
        kill.wall_ms = last->wall_ms + (last->wall_ms < USER_KILL_MS_MAX);
    *last = kill;
    return true;
}

static void save_kill(struct bytes name, struct user_kill kill, struct buffer *out) {
    if (kill.wall_ms == 0) return;
    wire_put_sized(out, name);
    buffer_append_u64(out, (uint64_t)kill.wall_ms);
    buffer_append_u64(out, kill.caller);
}

void user_kills_save(const struct users *users, struct buffer *out) {
    save_kill(BYTES("default"), users->default_kill, out);
    for (uint32_t i = 0; i < users_count(users); i++)
        save_kill(account_name(users_at(users, i)), users_at(users, i)->kill, out);
}

bool user_kills_merge(struct users *users, struct bytes saved) {
    struct wire wire = {.rest = saved};
    while (wire.rest.size > 0) {
        struct bytes name = wire_sized(&wire);
        uint64_t wall_ms = wire_u64(&wire), caller = wire_u64(&wire);
        if (wire.is_malformed || wall_ms > (uint64_t)USER_KILL_MS_MAX) return false;
        struct user_kill *last = find_by_name(users, name);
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
