/* group_summary.c: see group_summary.h. */
#include "src/replica/shards/group_summary.h"

#include "src/replica/state/replica_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/shards/catalog_content.h"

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

enum anonymous_access group_node_access(struct replica *replica) {
    const struct shard_config *config = &replica->config.shards;
    bool requires_login = config->requires_login != NULL && config->requires_login(config->context);
    return group_anonymous_access(replica, requires_login);
}

/* --- hashes ----------------------------------------------------------------------------------- */

static void hash_parts(struct replica *replica, uint64_t hashes[static SUMMARY_PARTS]) {
    hashes[SUMMARY_USERS] = catalog_hash_of_users(replica->storages, replica->config.registry);
    hashes[SUMMARY_FUNCTIONS] = catalog_hash_of_libraries(replica->storages);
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
