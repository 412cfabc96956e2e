/* driver_checks.c: see driver_checks.h. */
#include "src/replica/session/driver_checks.h"

#include <stdio.h>

#include "src/replica/consensus/fullest_member.h"
#include "src/replica/consensus/smallest_member.h"
#include "src/replica/state/request_record.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/command/restrictions.h"
#include "storages/generic/intake.h"
#include "storages/snapshot/source_commands.h"

/* The default user may need no password by now. */
static struct verdict confirm_no_login(struct replica *replica, struct session *session,
                                       struct verdict refusal) {
    return session_is_outdated(replica, session) ? verdict_wait(REASON_STALE_STATE) : refusal;
}

/* As in Redis, memory that earlier commands have freed on any node is available. So their
 * deletions have to be applied and completed, and the driver has to measure again. */
static struct verdict confirm_out_of_memory(struct replica *replica, struct session *session,
                                            const struct command *command, struct verdict refusal) {
    const struct replica_config *config = &replica->config;
    if (storages_free_some(replica->storages, 0) || session_is_outdated(replica, session))
        return verdict_wait(REASON_STALE_STATE);
    if (replica->memory_index == replica->applied_index || config->look_at_memory == NULL)
        return refusal;
    replica->memory_index = replica->applied_index;
    config->look_at_memory(session);
    return config->admit(session, command);
}

struct verdict confirm_driver_verdict(struct replica *replica, struct session *session,
                                      const struct command *command, struct verdict verdict) {
    if (verdict.reason == REASON_NO_LOGIN) return confirm_no_login(replica, session, verdict);
    /* The shard of the key decides, by the allowance of its leader. */
    if (verdict.reason == REASON_OUT_OF_MEMORY && session->is_standalone &&
        storages_shards(replica->storages) != NULL)
        return verdict_run();
    if (verdict.reason == REASON_OUT_OF_MEMORY)
        return confirm_out_of_memory(replica, session, command, verdict);
    return verdict;
}

struct verdict session_note_memory(struct replica *replica, struct session *session) {
    static const struct command needs_memory = {
        .name = "", .place = COMMAND_LOG, .flags = COMMAND_DENYOOM};
    struct verdict verdict = check_driver(replica, session, &needs_memory);
    session->is_out_of_memory = verdict.reason == REASON_OUT_OF_MEMORY;
    return verdict.kind == VERDICT_WAIT ? verdict : verdict_run();
}

/* --- restrictions ----------------------------------------------------------------------------- */

void replica_restrict(struct replica *replica, uint8_t restriction, bool is_imposed) {
    replica->restrictions &= (uint8_t)~restriction;
    if (is_imposed) replica->restrictions |= restriction;
}

void replica_set_redis_replicas(struct replica *replica, uint32_t count) {
    replica->redis_replicas = count;
}

int64_t replica_possible_replicas(const struct replica *replica) {
    const struct members *members = replica_members(replica);
    if (members == NULL || replica->redis_replicas == REPLICAS_NOT_COUNTED) return -1;
    return (int64_t)members->count - 1 + replica->redis_replicas;
}

static bool lacks_replicas(const struct replica *replica) {
    int64_t possible = replica_possible_replicas(replica);
    return possible >= 0 && possible < storages_settings(replica->storages)->min_replicas_to_write;
}

uint8_t replica_restrictions(const struct replica *replica) {
    if (source_is_followed(storages_source(replica->storages))) return 0;
    return replica->restrictions | (lacks_replicas(replica) ? RESTRICT_WRITES : 0);
}

uint8_t replica_promotion_restrictions(const struct replica *replica) {
    if (replica->leading || replica->raft == NULL || raft_members(replica->raft)->count == 1 ||
        source_is_followed(storages_source(replica->storages)))
        return 0;
    return RESTRICT_FLUSHES | RESTRICT_PROMOTED;
}

uint8_t request_restrictions(const struct replica *replica, const struct request *request) {
    uint16_t id = request->command->id;
    if (LIKELY(id != COMMAND_ID_REPLICAOF && id != COMMAND_ID_SLAVEOF)) return 0;
    struct source_request parsed;
    bool promotes = source_parse_request(request->args + 1, request->count - 1, &parsed) == NULL &&
                    parsed.is_no_one;
    return promotes ? replica_promotion_restrictions(replica) : 0;
}

/* The server's own commands, such as evictions, are not restricted. */
static uint8_t restrictions_of(const struct replica *replica, const struct session *session) {
    if (!session_may_be_restricted(replica, session) || session->owner == NULL) return 0;
    return replica_restrictions(replica) | session->multi_restrictions;
}

uint8_t script_restrictions(const struct replica *replica, const struct session *session) {
    return restrictions_to_record(restrictions_of(replica, session));
}

/* Names this node's own address, because another member's could lift that member's refusal too. */
static const char *name_own_address(struct replica *replica, const char *general) {
    const char *any = strstr(general, REPLY_ANY_MEMBER);
    const struct members *members = replica_members(replica);
    const struct member *self =
        members == NULL ? NULL : members_find(members, replica->config.raft.id);
    if (any == NULL || self == NULL) return general;
    (void)snprintf(replica->refusal_text, sizeof(replica->refusal_text), "%.*s %s %u",
                   (int)(any - general), general, self->host, self->port);
    return replica->refusal_text;
}

/* As in Redis, a script without flags may start. Its record carries the restriction. */
struct verdict check_restricted_command(struct replica *replica, struct session *session,
                                        const struct command *command, struct bytes first) {
    uint8_t restrictions = restrictions_of(replica, session);
    /* Another node may have acknowledged a lower min-replicas-to-write. */
    if ((restrictions & RESTRICT_WRITES) != 0 &&
        (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0 &&
        session_is_outdated(replica, session))
        return verdict_wait(REASON_STALE_STATE);
    const char *text = restriction_refusal(restrictions, command);
    const char *write_refusal = restriction_write_refusal(restrictions);
    if (write_refusal != NULL && command->declares_writes != NULL &&
        command->declares_writes(replica->storages, first))
        text = write_refusal;
    return text == NULL ? verdict_run()
                        : verdict_refuse(REASON_NOT_ALLOWED, name_own_address(replica, text));
}

/* --- a full member ---------------------------------------------------------------------------- */

/* This only keeps hopeless commands out of the log. In any doubt the apply decides, as it does for
 * scripts, and for keys that may belong to another shard. */
struct verdict check_full_member(struct replica *replica, struct session *session,
                                 const struct request *request) {
    const struct fullest_member *fullest = replica_fullest_member(replica);
    const struct command *command = request->command;
    if (fullest->state < intake_limit_of(command) || (command->flags & COMMAND_SCRIPTED) != 0 ||
        replica_evicts_for_fullest(replica) ||
        (session->is_standalone && storages_shards(replica->storages) != NULL) ||
        command_place_of(command, replica->storages, request->args, request->count) != COMMAND_LOG)
        return verdict_run();
    if (session_is_outdated(replica, session)) return verdict_wait(REASON_STALE_STATE);
    uint64_t written_index = replica->halt.marker->written_index;
    if (!replica_fullest_is_confirmed(replica, written_index)) return verdict_run();
    (void)snprintf(replica->refusal_text, sizeof(replica->refusal_text), "%s",
                   memory_refusal_of(fullest->node, fullest->process_bytes).text);
    return verdict_refuse(REASON_OUT_OF_MEMORY, replica->refusal_text);
}

/* --- large requests --------------------------------------------------------------------------- */

struct request_size {
    uint64_t entry_bytes;
    uint64_t applied_bytes; /* of the copy that the apply makes: a value, a message or a reply */
    uint64_t element_bytes; /* of the largest argument that may be stored */
};

/* `command` is NULL for a record that is no command. */
static void add_command(struct request_size *size, const struct command *command, uint64_t bytes,
                        uint32_t count) {
    bool stores = command != NULL && demand_of(command) == DEMAND_MEMORY;
    size->entry_bytes += bytes;
    size->applied_bytes += stores ? forecast_of_arguments(bytes, count) : bytes;
}

static void add_argument(struct request_size *size, const struct command *command, uint64_t bytes) {
    if (bytes > size->element_bytes && command != NULL && demand_of(command) != DEMAND_NONE)
        size->element_bytes = bytes;
}

static void add_records(const struct replica *replica, struct request_size *size,
                        struct bytes records) {
    for (struct command_record record; command_record_take(&records, &record);) {
        const struct command *command = command_by_id(replica->config.registry, record.id);
        add_command(size, command, record.size, record.count);
        for (uint32_t i = 0; command != NULL && i < record.count; i++)
            add_argument(size, command, load_u32(record.sizes + i * sizeof(uint32_t)));
    }
}

/* What the members must set aside in addition, so that they can return the request's data. */
static uint64_t missing_reserve(const struct replica *replica, struct request_size size) {
    uint64_t bytes = size.element_bytes + ALLOWANCE_MINIMUM_BYTES;
    if (bytes > replica_reserved_element_max(replica)) return 0;
    uint64_t wanted = replica_delivery_reserve(replica, bytes),
             kept = (uint64_t)replica->free_memory.kept_reserve;
    return wanted > kept ? wanted - kept : 0;
}

/* The limit of a member that has no room for the request, or zeroed. This node has allocated
 * `own_bytes` for it, which become its entry or are freed before the apply.
 *
 * A follower holds its own batch and the entry that the leader makes of it. Any other node may
 * receive the entry twice. */
static struct memory_limit find_exceeded_limit(struct replica *replica, struct request_size size,
                                               uint64_t own_bytes) {
    static const struct memory_limit none;
    if (replica->raft == NULL) return none; /* A node that is loading has no members yet. */
    /* The headers and other commands of its batch can take it into the next size class. */
    uint64_t entry = memory_round_up(size.entry_bytes + ALLOWANCE_MINIMUM_BYTES);
    uint64_t entries = raft_members(replica->raft)->count == 1 ? 1 : 2;
    uint64_t peak = entries * entry + memory_round_up(size.applied_bytes);
    struct request_need need = {entry, peak, own_bytes};
    uint64_t lasting = memory_round_up(size.applied_bytes) + missing_reserve(replica, size);
    if (lasting > peak) need.peak_bytes = lasting;
    struct memory_limit limit = fullest_member_lacking(replica, need);
    if (limit.node != 0 || size.entry_bytes <= MEMBER_MINIMUM_BYTES) return limit;
    limit = smallest_member_measure(replica, own_bytes);
    bool fits = limit.node == 0 || size.entry_bytes <= limit.process_bytes / 64 ||
                (int64_t)peak <= limit.growth - storages_meter(replica->storages)->growth;
    return fits ? none : limit;
}

bool forwarded_records_fit(struct replica *replica, struct bytes records) {
    if (records.size <= LARGE_REQUEST_BYTES) return true;
    struct request_size size = {0};
    add_records(replica, &size, records);
    return find_exceeded_limit(replica, size, 0).node == 0;
}

struct verdict check_large_request(struct replica *replica, struct session *session,
                                   const struct request *request) {
    struct request_size size = {0};
    add_command(&size, request->command, command_record_size(request->args + 1, request->count - 1),
                request->count - 1);
    if (session_executes_transaction(session, request->command))
        add_records(replica, &size, buffer_bytes(&session->multi));
    if (size.entry_bytes <= LARGE_REQUEST_BYTES || session->owner == NULL) return verdict_run();
    for (uint32_t i = 1; i < request->count; i++)
        add_argument(&size, request->command, request->args[i].size);
    struct memory_limit limit = find_exceeded_limit(replica, size, session->memory.arriving_bytes);
    if (limit.node == 0) return verdict_run();
    /* Earlier commands may have deleted data. */
    if (storages_free_some(replica->storages, 0) || session_is_outdated(replica, session))
        return verdict_wait(REASON_STALE_STATE);
    snprintf(replica->refusal_text, sizeof(replica->refusal_text),
             "OOM command not allowed when its arguments would exceed %s.",
             memory_limit_name(&limit).text);
    return verdict_refuse(REASON_OUT_OF_MEMORY, replica->refusal_text);
}
