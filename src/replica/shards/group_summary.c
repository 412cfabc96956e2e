/* group_summary.c: see group_summary.h. The hashes ignore the order of users and of libraries. */
#include "src/replica/shards/group_summary.h"

#include "base/hash.h"
#include "src/replica/state/replica_internal.h"
#include "storages/acl/users.h"
#include "storages/keyspace/settings_table.h"
#include "storages/scripts/libraries.h"

/* --- clients without a password --------------------------------------------------------------- */

/* A user that may only run commands such as PING and INFO exposes no data. */
static bool is_open(const struct user *user, const struct rights *rights) {
    if ((user->flags & USER_ON) == 0 || (user->flags & USER_NEEDS_NO_PASSWORD) == 0) return false;
    uint32_t on_data = rights_category(BYTES("read")) | rights_category(BYTES("write")) |
                       rights_category(BYTES("pubsub")) | rights_category(BYTES("admin"));
    for (uint32_t i = 0; i < user->selector_count; i++)
        for (uint32_t number = 0; number < RIGHTS_NUMBERS; number++)
            if ((rights->of[number].categories & on_data) != 0 &&
                command_rules_have(&user->selectors[i].commands, (uint16_t)number))
                return true;
    return false;
}

enum anonymous_access group_anonymous_access(struct replica *replica, bool default_is_closed) {
    struct storages *storages = replica->storages;
    const struct command_registry *registry = replica->config.registry;
    const struct users *users = storages_users(storages);
    if (users->standard == NULL && !default_is_closed) return ANONYMOUS_AS_DEFAULT;
    enum anonymous_access access = ANONYMOUS_NONE;
    for (uint32_t i = 0; i < users_count(users); i++) {
        uint32_t number = users_at(users, i)->number;
        if (!is_open(storages_user(storages, registry, number),
                     storages_rights(storages, registry)))
            continue;
        if (number != USER_DEFAULT)
            access = ANONYMOUS_BY_NAME;
        else if (!default_is_closed)
            return ANONYMOUS_AS_DEFAULT;
    }
    return access;
}

/* --- hashes ----------------------------------------------------------------------------------- */

/* Clears the user. A copy made with ACL LIST and `reset` may differ in flags that have no effect.
 */
static uint64_t hash_user(struct bytes name, struct user *user) {
    struct buffer text = {0};
    user->flags &= ~(uint32_t)(USER_SKIPS_SANITIZING | USER_SANITIZES);
    user_print(user, &text);
    uint64_t hash = hash_bytes(buffer_bytes(&text), hash_bytes(name, 0));
    buffer_clear(&text);
    user_clear(user);
    return hash;
}

static uint64_t hash_users(struct storages *storages, const struct command_registry *registry) {
    const struct users *users = storages_users(storages);
    struct user user;
    uint64_t sum = 0;
    if (users->standard == NULL) {
        user_init_default(&user,
                          &(struct user_rules){.rights = storages_rights(storages, registry)});
        sum = hash_user(BYTES("default"), &user);
    }
    for (uint32_t i = 0; i < users_count(users); i++) {
        const struct account *account = users_at(users, i);
        user_copy(&user, storages_user(storages, registry, account->number));
        sum += hash_user(account_name(account), &user);
    }
    return sum;
}

static uint64_t hash_libraries(const struct libraries *libraries) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < libraries_count(libraries); i++)
        sum += hash_bytes(library_text(libraries_at(libraries, i)), 0);
    return sum;
}

static void hash_parts(struct replica *replica, uint64_t hashes[static SUMMARY_PARTS]) {
    hashes[SUMMARY_USERS] = hash_users(replica->storages, replica->config.registry);
    hashes[SUMMARY_FUNCTIONS] = hash_libraries(storages_libraries(replica->storages));
    hashes[SUMMARY_SETTINGS] = settings_shard_hash(storages_settings(replica->storages));
}

/* --- the summary ------------------------------------------------------------------------------ */

/* A password that only this node has leaves the group's other nodes open, so it does not count. */
void group_summary_write(struct replica *replica, struct buffer *out) {
    uint64_t hashes[SUMMARY_PARTS];
    hash_parts(replica, hashes);
    wire_put_u8(out, (uint8_t)group_anonymous_access(replica, false));
    for (unsigned part = 0; part < SUMMARY_PARTS; part++)
        buffer_append_u64(out, hashes[part]);
}

bool group_summary_read(struct bytes bytes, struct group_summary *summary) {
    struct wire wire = {.rest = bytes};
    summary->anonymous = wire_u8(&wire);
    for (unsigned part = 0; part < SUMMARY_PARTS; part++)
        summary->hashes[part] = wire_u64(&wire);
    return !wire.is_malformed;
}

uint8_t group_summary_compare(struct replica *replica, const struct group_summary *other) {
    uint64_t hashes[SUMMARY_PARTS];
    hash_parts(replica, hashes);
    unsigned parts = 0;
    for (unsigned part = 0; part < SUMMARY_PARTS; part++)
        if (hashes[part] != other->hashes[part]) parts |= 1u << part;
    return (uint8_t)parts;
}

void group_summary_name_parts(uint8_t parts, struct buffer *out) {
    static const char *const names[SUMMARY_PARTS] = {"users", "functions", "settings"};
    const char *separator = "";
    for (unsigned part = 0; part < SUMMARY_PARTS; part++) {
        if ((parts >> part & 1) == 0) continue;
        buffer_append_format(out, "%s%s", separator, names[part]);
        separator = ", ";
    }
}
