/* slot_rules.c: see slot_rules.h. */
#include "storages/core/cluster/slot_rules.h"

#include <stdio.h>

#include "storages/core/command/exec_condition.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/slots/key_slot.h"

static const char not_served[] = "CLUSTERDOWN Hash slot not served";
static const char slot_rules_cross_slot[] = "CROSSSLOT Keys in request don't hash to the same slot";

/* --- the slot of a command -------------------------------------------------------------------- */

/* Like the other add functions, returns false if a key is outside of the scope's slot. */
static bool add_key(struct slot_scope *scope, struct bytes key) {
    uint16_t slot = key_slot(key);
    scope->hashed_bytes += key.size;
    if (scope->has_slot) return slot == scope->slot;
    scope->has_slot = true;
    scope->slot = slot;
    return true;
}

static bool add_range(struct slot_scope *scope, const struct slot_request *request) {
    const struct command_keys *keys = &request->command->keys;
    int64_t last = keys->last < 0 ? (int64_t)request->count + keys->last : keys->last;
    for (int64_t i = keys->first; i > 0 && i <= last && i < request->count; i += keys->step)
        if (!add_key(scope, request->args[i])) return false;
    return true;
}

static bool add_movable(struct slot_scope *scope, const struct slot_request *request) {
    struct buffer positions = {0};
    bool fits = true;
    if (!command_key_positions(request->command, request->args, request->count, &positions))
        positions.size = 0;
    for (size_t i = 0; fits && i < positions.size; i += sizeof(uint32_t))
        fits = add_key(scope, request->args[load_u32(positions.data + i)]);
    buffer_clear(&positions);
    return fits;
}

static bool add_conditions(struct slot_scope *scope, const struct slot_request *request) {
    struct exec_condition condition;
    for (uint32_t at = 1; exec_condition_next(request->args, request->count, &at, &condition);)
        if (!add_key(scope, request->args[condition.key_at])) return false;
    return true;
}

static bool has_movable_keys(const struct command *command) {
    const struct command_keys *keys = &command->keys;
    return keys->numkeys_at != 0 || keys->behind != NULL || keys->list_behind != NULL ||
           keys->all_behind != NULL || command->id == COMMAND_ID_ONCE;
}

static bool add_command(struct slot_scope *scope, const struct slot_request *request) {
    if (request->command->takes_conditions) return add_conditions(scope, request);
    return has_movable_keys(request->command) ? add_movable(scope, request)
                                              : add_range(scope, request);
}

/* --- the rules -------------------------------------------------------------------------------- */

static bool has_keys_or_data(const struct slot_request *request) {
    const struct command *command = request->command;
    if (command->takes_conditions) return request->count > 1;
    if ((command->flags & COMMAND_PUBSUB) != 0) return false;
    return command->key_flags != NULL || (command->flags & (COMMAND_WRITE | COMMAND_READONLY)) != 0;
}

bool slot_rules_uses_database(const struct slot_request *request) {
    return has_keys_or_data(request) && request->command->changes_catalog == NULL;
}

/* Redis 8 lets a client leave the sharded channels of several slots at once. */
static bool is_exempt(const struct storages_settings *settings, const struct command *command) {
    return (command->flags & COMMAND_SUBSCRIBES) != 0 &&
           settings->redis_compatibility == COMPATIBILITY_REDIS_8 &&
           strcmp(command->name, "sunsubscribe") == 0;
}

bool slot_rules_fills_vacancy(const struct command *command, const struct bytes *args,
                              uint32_t count) {
    return count > 4 && bytes_equal_ignoring_case(args[count - 1], BYTES("vacant")) &&
           strcmp(command->name, "restore") == 0;
}

static enum slot_verdict enter_slot(const struct slot_request *request, struct slot_scope *scope,
                                    uint16_t slot) {
    if (scope->has_slot && scope->slot != slot) return SLOT_OUTSIDE_SCOPE;
    scope->has_slot = true;
    scope->slot = slot;
    bool is_owned = request->shards == NULL || shard_state_owns(request->shards, slot) ||
                    (shard_state_holds(request->shards, slot) &&
                     slot_rules_fills_vacancy(request->command, request->args, request->count));
    return is_owned ? SLOT_ALLOWED : SLOT_NOT_OWNED;
}

static enum slot_verdict check_whole_database(const struct slot_request *request,
                                              struct slot_scope *scope) {
    if (scope == NULL) return SLOT_ALLOWED;
    if (scope->uses_database_0) return SLOT_MIXED_DATABASES;
    scope->uses_whole_database = true;
    return enter_slot(request, scope, WHOLE_DATABASES_SLOT);
}

static enum slot_verdict check_keys(const struct storages_settings *settings,
                                    const struct slot_request *request, struct slot_scope *scope) {
    if (is_exempt(settings, request->command)) return SLOT_ALLOWED;
    struct slot_scope own = {0};
    bool has_one_slot = add_command(&own, request);
    if (scope != NULL) scope->hashed_bytes += own.hashed_bytes;
    if (!has_one_slot) return SLOT_KEYS_DIFFER;
    if (scope == NULL || !own.has_slot) return SLOT_ALLOWED;
    return enter_slot(request, scope, own.slot);
}

enum slot_verdict slot_rules_check(const struct storages_settings *settings,
                                   const struct slot_request *request, struct slot_scope *scope) {
    const struct command *command = request->command;
    if (UNLIKELY(request->db != 0)) {
        if (request->only_database_0 && has_keys_or_data(request)) return SLOT_OTHER_DATABASE;
        if (slot_rules_uses_database(request)) return check_whole_database(request, scope);
    } else if (scope != NULL && slot_rules_uses_database(request)) {
        if (UNLIKELY(scope->uses_whole_database)) return SLOT_MIXED_DATABASES;
        scope->uses_database_0 = true;
    }
    /* Without a scope this group owns every slot, so a single key need not be hashed. */
    bool has_one_key = command->keys.first == command->keys.last && !has_movable_keys(command) &&
                       !command->takes_conditions;
    if (LIKELY(has_one_key && scope == NULL)) return SLOT_ALLOWED;
    return check_keys(settings, request, scope);
}

const char *slot_verdict_text(enum slot_verdict verdict) {
    if (verdict == SLOT_ALLOWED) return NULL;
    if (verdict == SLOT_MIXED_DATABASES) return REPLY_MIXED_DATABASES;
    return verdict == SLOT_OTHER_DATABASE ? REPLY_OTHER_DATABASE : slot_rules_cross_slot;
}

/* Any node of the owner serves, so its first one will do if it has no leader. */
const char *slot_redirection(const struct shard_state *shards, uint16_t slot,
                             struct shard_addressing addressing,
                             char room[static SLOT_REDIRECTION_SIZE]) {
    uint8_t owner = shards->owners[slot];
    struct shard_member node;
    if (owner == SHARD_NOBODY || owner == SHARD_SELF /* vacant */ ||
        shards->records[owner].standing == STANDING_LOST ||
        !shard_members_first(buffer_bytes(&shards->records[owner].members), &node))
        return not_served;
    return slot_redirection_to(node, slot, addressing, room);
}

const char *slot_redirection_to(struct shard_member node, uint16_t slot,
                                struct shard_addressing addressing,
                                char room[static SLOT_REDIRECTION_SIZE]) {
    if (addressing.adapt_host != NULL) addressing.adapt_host(addressing.client, node.host);
    /* As in CLUSTER SLOTS, a node without a hostname is named by its host and not by "?". */
    bool by_name = addressing.endpoint == SHARD_ENDPOINT_HOSTNAME && node.hostname[0] != '\0';
    const char *host = by_name ? node.hostname : node.host;
    if (addressing.endpoint == SHARD_ENDPOINT_UNKNOWN) host = "";
    bool uses_tls = (addressing.is_tls && node.tls_port != 0) || node.port == 0;
    (void)snprintf(room, SLOT_REDIRECTION_SIZE, "MOVED %u %s:%u", slot, host,
                   uses_tls ? node.tls_port : node.port);
    return room;
}

/* As in Redis, all special characters of a glob pattern count. */
static bool is_wildcard(char c) {
    return c == '*' || c == '?' || c == '[' || c == '\\';
}

/* A hash tag that is complete before the first wildcard decides the slot. */
bool slot_rules_pattern_stays(struct bytes pattern, struct bytes key, struct slot_scope *scope) {
    size_t fixed = 0;
    while (fixed < pattern.size && !is_wildcard(pattern.data[fixed]))
        fixed++;
    if (fixed < pattern.size) {
        const char *open = memchr(pattern.data, '{', fixed);
        const char *close =
            open == NULL ? NULL : memchr(open, '}', fixed - (size_t)(open - pattern.data));
        if (close == NULL || close == open + 1) return false;
    }
    if (!scope->has_slot) (void)add_key(scope, key);
    return add_key(scope, pattern);
}

/* NULL if the command has none. As in SCAN, the last MATCH counts. */
static const struct bytes *pattern_of(const struct slot_request *request) {
    if (strcmp(request->command->name, "keys") == 0) return &request->args[1];
    const struct bytes *pattern = NULL;
    bool is_scan = strcmp(request->command->name, "scan") == 0;
    for (uint32_t at = 2; is_scan && at + 1 < request->count; at += 2)
        if (bytes_equal_ignoring_case(request->args[at], BYTES("match")))
            pattern = &request->args[at + 1];
    return pattern;
}

bool slot_rules_needs_all_keys(const struct slot_request *request, const struct bytes *key) {
    const struct command *command = request->command;
    if (strcmp(command->name, "flushall") == 0) return true;
    if (request->db != 0 || command->key_flags != NULL || command->module != 0 ||
        !slot_rules_uses_database(request) || strcmp(command->name, "swapdb") == 0)
        return false;
    const struct bytes *pattern = pattern_of(request);
    struct slot_scope scope = {0};
    return key == NULL || pattern == NULL || !slot_rules_pattern_stays(*pattern, *key, &scope);
}
