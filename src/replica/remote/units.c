/* units.c: the commands and transactions of a gateway: whether they are valid, and whether this
 * shard can run them now. */
#include "src/replica/remote/all_keys.h"
#include "src/replica/remote/remote_internal.h"
#include "src/replica/session/slot_checks.h"
#include "src/replica/state/request_record.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/cluster/split_commands.h"
#include "storages/core/old_logs/first_levels.h"
#include "storages/shards/cluster_flush.h"

/* No account has this number, so all its commands are refused. */
static const uint32_t deleted_user = UINT32_MAX - 2;

bool unit_take(struct bytes *rest, struct remote_unit *unit) {
    struct bytes behind = *rest;
    if (!command_record_take(&behind, &unit->first)) return false;
    uint32_t members = unit->first.id == RECORD_EXEC ? unit->first.count : 0;
    struct command_record record;
    for (uint32_t i = 0; i < members; i++)
        if (!command_record_take(&behind, &record)) return false;
    unit->count = members + 1;
    unit->records = bytes_slice(*rest, 0, rest->size - behind.size);
    *rest = behind;
    return true;
}

/* --- validity --------------------------------------------------------------------------------- */

bool unit_record_is_remote(const struct command_registry *registry,
                           const struct command_record *record) {
    if ((record->flags & (RECORD_GROUP | RECORD_IN_GROUP)) != 0) return false;
    if (record->id == RECORD_RETURNED || record->id == RECORD_LISTEN) return record->count == 1;
    const struct command *command = command_by_id(registry, record->id);
    struct command_record grouped = *record;
    grouped.flags |= RECORD_IN_GROUP;
    return command != NULL && command->place == COMMAND_READ &&
           command_record_validate(&grouped, registry, 1) == ERROR_NONE;
}

/* Search indexes are each node's own, and a group with other shards has none. */
static bool is_supported(const struct replica *replica, const struct command *command) {
    return command == NULL || (level_has_command(storages_level(replica->storages), command) &&
                               (command->flags & COMMAND_READS_INDEX) == 0);
}

enum error unit_validate(const struct replica *replica, const struct remote_unit *unit) {
    const struct command_registry *registry = replica->config.registry;
    uint16_t id = unit->first.id;
    if (id == RECORD_CANCELLED || id == RECORD_ALLOWANCE || id == RECORD_RETURNED)
        return ERROR_MALFORMED;
    if (!unit_record_is_remote(registry, &unit->first)) {
        enum error error = batch_validate(unit->records, unit->count, registry);
        if (error != ERROR_NONE) return error;
    }
    if (command_record_ends_loan(&unit->first) &&
        storages_level(replica->storages) < LEVEL_OF_LOANS)
        return ERROR_VERSION;
    struct bytes rest = unit->records;
    for (struct command_record record; command_record_take(&rest, &record);)
        if (!is_supported(replica, command_by_id(registry, record.id)) ||
            (record.restrictions != 0 && storages_level(replica->storages) < LEVEL_OF_RESTRICTIONS))
            return ERROR_VERSION;
    return ERROR_NONE;
}

/* --- the replicated state --------------------------------------------------------------------- */

/* The search for the end of the range is bounded, because it runs in the apply. */
static struct unit_return return_not_owned(const struct shard_state *shards, uint16_t slot) {
    enum { REACH = 256 };
    struct unit_return returned = {.reason = RETURN_NOT_OWNED, .range = {slot, slot}};
    uint8_t owner = shards->owners[slot];
    if (owner == SHARD_SELF) return (struct unit_return){.reason = RETURN_NO_OWNER}; /* vacant */
    if (owner == SHARD_NOBODY) return returned;
    returned.owner = shards->records[owner].id;
    returned.epoch = shards->epochs[slot];
    struct slot_range *range = &returned.range;
    while (range->first > 0 && slot - range->first < REACH &&
           shards->owners[range->first - 1] == owner &&
           shards->epochs[range->first - 1] == returned.epoch)
        range->first--;
    while (range->last < SLOT_COUNT - 1 && range->last - slot < REACH &&
           shards->owners[range->last + 1] == owner &&
           shards->epochs[range->last + 1] == returned.epoch)
        range->last++;
    return returned;
}

static struct unit_return check_slot(const struct shard_state *shards, uint16_t slot, bool writes) {
    if (shards != NULL && !shard_state_owns(shards, slot)) return return_not_owned(shards, slot);
    bool is_frozen = shards != NULL && writes && shards->statuses[slot] == SLOT_FROZEN;
    return (struct unit_return){.reason = is_frozen ? RETURN_FROZEN : RETURN_NONE};
}

/* The keys of such a command may be in any slots of this shard. */
static struct unit_return check_split(const struct shard_state *shards,
                                      const struct request *request, bool writes) {
    struct unit_return returned = {0};
    uint32_t step = (uint32_t)request->command->keys.step;
    for (uint32_t i = 1; i < request->count && returned.reason == RETURN_NONE; i += step)
        returned = check_slot(shards, key_slot(request->args[i]), writes);
    return returned;
}

/* Whether the range has a vacant slot that was served before, whose keys may still return. */
static bool has_lost_slots(const struct shard_state *shards, struct slot_range range) {
    for (uint32_t slot = range.first; shards->claims.vacant_count > 0 && slot <= range.last; slot++)
        if (shard_state_holds(shards, (uint16_t)slot) && shards->epochs[slot] > EPOCH_FIRST)
            return true;
    return false;
}

/* Any other vacant slot counts as its holder's, and as empty. */
static struct unit_return check_all_keys(const struct replica *replica, struct request request,
                                         bool writes) {
    const struct shard_state *shards = storages_shards(replica->storages);
    struct all_keys_part part;
    if (!all_keys_open(replica, &request, &part))
        return (struct unit_return){.reason = RETURN_UNSUPPORTED};
    uint16_t slot = part.range.first;
    if (shards->owners[slot] != SHARD_SELF) return return_not_owned(shards, slot);
    if (!cluster_flush_is_applied(shards, part.flush))
        return (struct unit_return){.reason = RETURN_OTHER_CATALOG};
    bool is_of_flush = request.command->place != COMMAND_READ || part.flush.epoch != 0;
    if (!is_of_flush && has_lost_slots(shards, part.range) &&
        storages_level(replica->storages) >= LEVEL_OF_VACANT_KEYS)
        return (struct unit_return){.reason = RETURN_NO_OWNER};
    bool is_frozen = writes && shards->statuses[slot] == SLOT_FROZEN;
    return (struct unit_return){.reason = is_frozen ? RETURN_FROZEN : RETURN_NONE};
}

/* What is known of a unit after some of its records. */
struct unit_facts {
    struct slot_scope scope;
    bool writes, breaks_slot_rules, fills_vacancy;
    struct unit_return returned;
};

static void check_request(const struct replica *replica, const struct request *request,
                          bool is_logged, struct unit_facts *facts) {
    const struct command *command = request->command;
    bool writes = is_logged && command->place == COMMAND_LOG &&
                  (command->flags & (COMMAND_PUBSUB | COMMAND_READONLY)) == 0;
    facts->writes |= writes;
    if (pause_stops(storages_pause(replica->storages)->mode, command)) {
        facts->returned.reason = RETURN_PAUSED;
    } else if (all_keys_is_part(replica, request)) {
        facts->returned = check_all_keys(replica, *request, writes);
    } else if (!request->in_group && request->db == 0 && split_command_of(command) != NULL) {
        facts->returned = check_split(storages_shards(replica->storages), request, writes);
    } else if (replica_is_in_cluster_mode(replica) && !facts->breaks_slot_rules) {
        struct slot_request checked = {
            .command = command, .args = request->args, .count = request->count, .db = request->db};
        facts->breaks_slot_rules = slot_rules_check(storages_settings(replica->storages), &checked,
                                                    &facts->scope) != SLOT_ALLOWED;
        facts->fills_vacancy = !request->in_group &&
                               slot_rules_fills_vacancy(command, request->args, request->count) &&
                               storages_level(replica->storages) >= LEVEL_OF_VACANT_KEYS;
    }
}

static void check_record(const struct replica *replica, const struct command_record *record,
                         bool is_logged, struct unit_facts *facts) {
    const struct command_registry *registry = replica->config.registry;
    bool is_guard = record->id == RECORD_GUARD;
    const struct command *command = command_by_id(registry, is_guard ? ID_EXEC : record->id);
    if (command == NULL) return;
    struct request_args args;
    struct request request = request_of_record(command, record, request_args_init(&args, record));
    request.in_group = (record->flags & RECORD_IN_GROUP) != 0;
    if (is_guard) { /* Its conditions are checked as the arguments of EXEC. */
        uint32_t words = guard_condition_words(request.args + 1);
        request.args += request.count - words - 1;
        request.count = words + 1;
    }
    check_request(replica, &request, is_logged, facts);
    request_args_clear(&args);
}

struct unit_return unit_check(const struct replica *replica, const struct remote_unit *unit,
                              bool is_logged, bool *has_valid_slots) {
    struct unit_facts facts = {0};
    struct bytes rest = unit->records;
    for (struct command_record record;
         facts.returned.reason == RETURN_NONE && command_record_take(&rest, &record);)
        check_record(replica, &record, is_logged, &facts);
    *has_valid_slots = !facts.breaks_slot_rules;
    if (facts.returned.reason != RETURN_NONE || facts.breaks_slot_rules || !facts.scope.has_slot)
        return facts.returned;
    const struct shard_state *shards = storages_shards(replica->storages);
    if (facts.fills_vacancy && shard_state_holds(shards, facts.scope.slot)) return facts.returned;
    return check_slot(shards, facts.scope.slot, facts.writes);
}

/* --- the leader ------------------------------------------------------------------------------- */

static uint32_t number_of_user(const struct replica *replica, struct bytes name) {
    if (bytes_equal(name, BYTES("default"))) return USER_DEFAULT;
    const struct account *account = storages_find_user(replica->storages, name);
    return account == NULL ? deleted_user : account->number;
}

bool unit_reader_next(const struct replica *replica, struct unit_reader *reader,
                      struct remote_unit *unit) {
    reader->has_sought_scripts = false;
    while (!reader->is_malformed && unit_take(&reader->rest, unit)) {
        const struct command_record *first = &unit->first;
        if (first->id == RECORD_SCRIPTS_SOUGHT) {
            reader->has_sought_scripts = true;
            continue;
        }
        if (first->id != RECORD_USER) {
            if (reader->from->node != 0) reader->named_user = first->user;
            reader->user = first->user == RECORD_OF_NOBODY ? RECORD_OF_NOBODY : reader->named_user;
            return true;
        }
        reader->is_malformed = first->count > 1;
        reader->named_user = deleted_user;
        if (!reader->is_malformed && first->count == 1)
            reader->named_user =
                number_of_user(replica, bytes_of(first->bytes, load_u32(first->sizes)));
    }
    reader->is_malformed |= reader->rest.size > 0;
    return false;
}

/* The gateway has logged its clients in, and names their users. With other users than this shard's,
 * a revoked password could still be valid there, or a name could refer to another user.
 *
 * A member of this shard names its version only for the parts of a split command. A restore makes a
 * new one, so no part sees the new data before its gateway knows of the restore. */
static enum return_reason check_catalog(const struct replica *replica,
                                        const struct unit_reader *reader) {
    bool is_member = reader->from->node != 0;
    const struct shard_state *shards = storages_shards(replica->storages);
    struct catalog_version theirs = reader->request->catalog;
    if (shards == NULL || !shard_state_shares_catalog(shards) || !catalog_version_is_set(theirs))
        return is_member ? RETURN_NONE : RETURN_APART;
    if (is_member && storages_level(replica->storages) < LEVEL_OF_SHARD_RESTORE) return RETURN_NONE;
    return catalog_version_compare(shards->catalog.head.content, theirs) == 0
               ? RETURN_NONE
               : RETURN_OTHER_CATALOG;
}

struct unit_return unit_reader_check(const struct replica *replica, struct unit_reader *reader,
                                     const struct remote_unit *unit, bool *has_valid_slots) {
    enum error error = unit_validate(replica, unit);
    reader->is_malformed |= error != ERROR_NONE && error != ERROR_VERSION;
    enum return_reason reason = RETURN_NONE;
    if (reader->has_returned && reader->returned_client == unit->first.client)
        reason = RETURN_BEHIND;
    else if (error != ERROR_NONE)
        reason = RETURN_UNSUPPORTED;
    else if (unit->first.client != 0 && unit->first.id != RECORD_CLIENT_GONE &&
             !command_record_ends_loan(&unit->first)) /* a client's own */
        reason = check_catalog(replica, reader);
    if (reason != RETURN_NONE) return (struct unit_return){.reason = (uint8_t)reason};
    struct unit_return returned =
        unit_check(replica, unit, reader->request->type == REMOTE_BATCH, has_valid_slots);
    if (returned.reason == RETURN_NONE && !reader->has_sought_scripts &&
        all_keys_lacks_scripts(replica, unit->records))
        returned.reason = RETURN_NO_SCRIPT;
    return returned;
}

void unit_reader_return(struct unit_reader *reader, const struct remote_unit *unit) {
    reader->has_returned = true;
    reader->returned_client = unit->first.client;
}
