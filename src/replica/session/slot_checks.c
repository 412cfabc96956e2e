/* slot_checks.c: see slot_checks.h. */
#include "src/replica/session/slot_checks.h"

#include "base/number.h"
#include "src/replica/state/request_record.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/cluster/split_commands.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/shards/cluster_flush.h"
#include "storages/shards/slot_walk.h"

static enum slot_verdict check(const struct replica *replica, const struct request *request,
                               uint8_t db, struct slot_scope *scope) {
    struct slot_request checked = {request->command,
                                   request->args,
                                   request->count,
                                   db,
                                   storages_shards(replica->storages),
                                   db != 0 && !storages_has_whole_databases(replica->storages)};
    return slot_rules_check(storages_settings(replica->storages), &checked, scope);
}

/* The slot of a single command is needed only if there are shards. */
static enum slot_verdict check_alone(const struct replica *replica, const struct request *request,
                                     uint8_t db, struct slot_scope *scope) {
    return check(replica, request, db, storages_shards(replica->storages) == NULL ? NULL : scope);
}

static struct shard_addressing addressing_of(const struct replica *replica,
                                             const struct session *session) {
    const struct shard_config *config = &replica->config.shards;
    if (session == NULL || config->addressing == NULL) return (struct shard_addressing){0};
    return config->addressing(session);
}

static const char *redirection(struct replica *replica, const struct session *session,
                               uint16_t slot) {
    /* The gateway takes other shards' keys, except for a few commands. */
    if (session != NULL && session->is_standalone)
        return "CLUSTERDOWN this node cannot run this command on another shard's key: not executed";
    return slot_redirection(storages_shards(replica->storages), slot,
                            addressing_of(replica, session), replica->redirection_text);
}

static const char *redirection_to(struct replica *replica, const struct session *session,
                                  const struct shard_member *node, uint16_t slot) {
    return slot_redirection_to(*node, slot, addressing_of(replica, session),
                               replica->redirection_text);
}

static const char *refusal_text(struct replica *replica, const struct session *session,
                                enum slot_verdict verdict, const struct slot_scope *scope) {
    return verdict == SLOT_NOT_OWNED ? redirection(replica, session, scope->slot)
                                     : slot_verdict_text(verdict);
}

static bool covers_all_slots(const struct command *command, uint8_t db) {
    return (db == 0 && slot_walk_is_command(command)) || cluster_flush_is_command(command, db);
}

static bool spans_all_slots(const struct replica *replica, const struct command *command,
                            uint8_t db) {
    return covers_all_slots(command, db) &&
           storages_level(replica->storages) >= LEVEL_OF_REMOTE_ORIGINS;
}

static bool is_allowed_where_run(const struct replica *replica, enum slot_verdict verdict) {
    return LIKELY(verdict == SLOT_ALLOWED) ||
           (verdict == SLOT_NOT_OWNED &&
            INJECTED(replica->config.shards.planted, SHARD_PLANTED_CHECK_AT_PARSE));
}

/* --- databases -------------------------------------------------------------------------------- */

bool session_parse_database(const struct replica *replica, const struct session *session,
                            struct bytes number, uint8_t *db) {
    bool may_select = session->is_standalone || !replica_is_in_cluster_mode(replica);
    int64_t count = may_select ? storages_settings(replica->storages)->databases : 1;
    int64_t parsed;
    if (!number_parse_i64(number, &parsed) || parsed < 0 || parsed >= count) return false;
    *db = (uint8_t)parsed;
    return true;
}

/* --- transactions ----------------------------------------------------------------------------- */

static enum slot_verdict check_record(const struct replica *replica, const struct command *command,
                                      const struct command_record *record,
                                      struct slot_scope *scope) {
    if (UNLIKELY((record->flags & RECORD_MAY_SPAN_SLOTS) != 0) &&
        storages_shards(replica->storages) != NULL && spans_all_slots(replica, command, record->db))
        return SLOT_NOT_OWNED;
    struct request_args args;
    struct request request = request_of_record(command, record, request_args_init(&args, record));
    enum slot_verdict verdict = check(replica, &request, record->db, scope);
    request_args_clear(&args);
    return verdict;
}

/* A queued record has no database, so this follows the SELECT commands as EXEC will. */
static enum slot_verdict check_queued(const struct replica *replica, const struct session *session,
                                      const struct request *exec, struct slot_scope *scope) {
    enum slot_verdict verdict = check(replica, exec, exec->db, scope);
    struct bytes rest = buffer_bytes(&session->multi);
    uint8_t db = exec->db;
    for (struct command_record record;
         verdict == SLOT_ALLOWED && command_record_take(&rest, &record);) {
        const struct command *command = command_by_id(replica->config.registry, record.id);
        if (UNLIKELY((command->flags & COMMAND_SELECTS) != 0)) {
            struct bytes number;
            command_record_arguments(&record, &number);
            (void)session_parse_database(replica, session, number, &db);
        }
        record.db = db;
        verdict = check_record(replica, command, &record, scope);
    }
    /* The mode was turned on after a cluster client had queued such a command. */
    return scope->uses_whole_database && !session->is_standalone ? SLOT_OTHER_DATABASE : verdict;
}

bool replica_slots_refuse_group(struct replica *replica, struct session *session,
                                struct bytes records, uint32_t count, struct reply *reply) {
    const struct command_registry *registry = replica->config.registry;
    struct slot_scope scope = {0};
    enum slot_verdict verdict = SLOT_ALLOWED;
    bool subscribes = false;
    struct command_record record;
    for (uint32_t left = count; left > 0 && command_record_take(&records, &record); left--) {
        /* The apply reports a malformed record when it gets there. */
        if (command_record_validate(&record, registry, left) != ERROR_NONE) break;
        const struct command *command =
            record.id < COMMAND_IDS ? command_by_id(registry, record.id) : NULL;
        subscribes |= command != NULL && (command->flags & COMMAND_SUBSCRIBES) != 0;
        if (verdict != SLOT_ALLOWED) continue;
        if (command != NULL) {
            verdict = check_record(replica, command, &record, &scope);
        } else if (record.id == RECORD_GUARD) {
            struct request exec = exec_of_guard(replica, &record);
            verdict = check(replica, &exec, exec.db, &scope);
        }
    }
    if (is_allowed_where_run(replica, verdict)) return false;
    reply_error(reply, refusal_text(replica, session, verdict, &scope));
    replica_observe_refusal(replica, session, command_by_id(registry, ID_EXEC));
    /* Its subscriptions were planned when it was parsed. */
    if (subscribes && session != NULL) session_end_subscriber(replica, session);
    return true;
}

/* --- commands --------------------------------------------------------------------------------- */

/* SELECT refuses other databases itself, by the setting that this node has applied. */
static bool selects_other_database(const struct request *request) {
    return (request->command->flags & COMMAND_SELECTS) != 0 &&
           !bytes_equal(request->args[1], BYTES("0"));
}

/* The log does not know a client's port, so only this node can refuse a cluster client that has
 * selected another database before the mode was turned on. */
static bool has_forbidden_database(const struct session *session, const struct request *request,
                                   uint8_t db) {
    if (LIKELY(db == 0) || session->is_standalone) return false;
    struct slot_request checked = {
        .command = request->command, .args = request->args, .count = request->count, .db = db};
    return slot_rules_uses_database(&checked);
}

/* A read is checked where it runs. With shards that is too late if it has to wait for its slot. */
static bool is_checked_later(struct replica *replica, const struct session *session,
                             const struct command *command) {
    if (command->place != COMMAND_READ || session->in_multi) return false;
    const struct shard_state *shards = storages_shards(replica->storages);
    return shards == NULL || (!shards->has_arrivals && replica_may_read_at_once(replica));
}

static bool would_change_frozen(const struct replica *replica, const struct session *session,
                                const struct request *request) {
    const struct command *command = request->command;
    if (INJECTED(replica->config.shards.planted, SHARD_PLANTED_WRITE_WHILE_FROZEN)) return false;
    if (session->in_multi) return command->id == ID_EXEC;
    return session_place_of(replica, session, request) == COMMAND_LOG &&
           (command->flags & COMMAND_PUBSUB) == 0;
}

/* The commands that came together share the time limit. */
static struct verdict wait_for_slot(const struct replica *replica, struct session *session,
                                    uint16_t slot) {
    struct wait *wait = &session->wait;
    uint64_t now_us = replica->now.now_us, limit_us = replica->config.shards.hold_us;
    if (wait->since_us == 0 || session->last_active_us > wait->since_us + limit_us)
        wait->since_us = now_us;
    uint8_t status = storages_shards(replica->storages)->statuses[slot];
    const char *no_room = replica_write_refusal(replica);
    if (no_room != NULL && status == SLOT_FROZEN)
        return verdict_refuse(REASON_UNAVAILABLE, no_room);
    if (now_us - wait->since_us >= limit_us)
        return verdict_refuse(REASON_ROUTING, REPLY_SLOT_IS_MOVING);
    wait->slot = slot;
    wait->slot_status = status;
    return verdict_wait(REASON_SLOT_MIGRATION);
}

/* A flush waits until the source has decided whose the arriving keys are. If that takes too long,
 * it goes ahead, and they count as this shard's. */
static bool flush_waits(const struct replica *replica, struct session *session,
                        const struct command *command) {
    if ((command->id != COMMAND_ID_FLUSHDB && command->id != COMMAND_ID_FLUSHALL) ||
        session->in_multi)
        return false;
    const uint8_t *statuses = storages_shards(replica->storages)->statuses;
    const uint8_t *arriving = memchr(statuses, SLOT_ARRIVING, SLOT_COUNT);
    if (arriving != NULL &&
        wait_for_slot(replica, session, (uint16_t)(arriving - statuses)).kind == VERDICT_WAIT)
        return true;
    session->wait.since_us = 0;
    return false;
}

bool session_slot_is_unchanged(const struct replica *replica, const struct session *session) {
    const struct shard_state *shards = storages_shards(replica->storages);
    const struct wait *wait = &session->wait;
    return shards != NULL && shards->statuses[wait->slot] == wait->slot_status &&
           replica->now.now_us - wait->since_us < replica->config.shards.hold_us &&
           (wait->slot_status != SLOT_FROZEN || replica_write_refusal(replica) == NULL);
}

/* Whether a client's command is allowed and has keys, which are then in the scope's slot. */
static bool uses_own_slot(const struct replica *replica, const struct session *session,
                          const struct request *request, struct slot_scope *scope) {
    if (session->owner == NULL) return false;
    if (request->command->id != ID_EXEC)
        return check(replica, request, request->db, scope) == SLOT_ALLOWED && scope->has_slot;
    return session->in_multi && !session->multi_failed &&
           check_queued(replica, session, request, scope) == SLOT_ALLOWED && scope->has_slot;
}

bool replica_shard_is_removed(const struct replica *replica) {
    const struct shard_state *shards = storages_shards(replica->storages);
    return shards != NULL && shard_is_forgotten(&shards->records[SHARD_SELF]);
}

/* SSUBSCRIBE is redirected like a key. */
static bool subscribes_in_vain(const struct replica *replica, const struct command *command) {
    if (LIKELY((command->flags & COMMAND_SUBSCRIBES) == 0)) return false;
    return replica_shard_is_removed(replica) && command_begins_subscription(command) &&
           emitter_subscribing(command).kind != TOPIC_SHARDED;
}

struct verdict check_slots_in_cluster_mode(struct replica *replica, struct session *session,
                                           const struct request *request) {
    const struct command *command = request->command;
    uint8_t db = session->multi_selects ? session->multi_db : request->db;
    if (has_forbidden_database(session, request, db)) {
        if (session_is_outdated(replica, session)) return verdict_wait(REASON_STALE_STATE);
        return verdict_refuse(REASON_NOT_ALLOWED, REPLY_OTHER_DATABASE);
    }
    if (UNLIKELY(replica->successor != NULL) && !session->is_standalone) {
        struct slot_scope own = {0};
        if (uses_own_slot(replica, session, request, &own))
            return verdict_refuse(REASON_ROUTING,
                                  redirection_to(replica, session, replica->successor, own.slot));
    }
    if (subscribes_in_vain(replica, command)) {
        if (session_is_outdated(replica, session)) return verdict_wait(REASON_STALE_STATE);
        return verdict_refuse(REASON_UNAVAILABLE, REPLY_SHARD_REMOVED);
    }
    if (is_checked_later(replica, session, command)) return verdict_run();
    struct slot_scope scope = {0};
    enum slot_verdict verdict = SLOT_ALLOWED;
    if (command->id != ID_EXEC)
        verdict = check_alone(replica, request, db, &scope);
    else if (session->in_multi)
        verdict = check_queued(replica, session, request, &scope);
    const struct shard_state *shards = storages_shards(replica->storages);
    if (shards != NULL && scope.has_slot) {
        enum slot_status status = shards->statuses[scope.slot];
        if (UNLIKELY(status == SLOT_FROZEN && verdict == SLOT_ALLOWED &&
                     would_change_frozen(replica, session, request)) ||
            UNLIKELY(status == SLOT_ARRIVING && verdict == SLOT_NOT_OWNED))
            return wait_for_slot(replica, session, scope.slot);
        session->wait.since_us = 0;
    } else if (shards != NULL && flush_waits(replica, session, command)) {
        return verdict_wait(REASON_SLOT_MIGRATION);
    }
    if (LIKELY(verdict == SLOT_ALLOWED) && !selects_other_database(request)) return verdict_run();
    /* An entry that this node has not applied yet may have turned the mode off, or brought the
     * slot. */
    if (session_is_outdated(replica, session)) return verdict_wait(REASON_STALE_STATE);
    if (verdict == SLOT_ALLOWED) return verdict_run();
    bool is_forbidden = verdict == SLOT_OTHER_DATABASE && command->id != ID_EXEC;
    return verdict_refuse(is_forbidden ? REASON_NOT_ALLOWED : REASON_ROUTING,
                          refusal_text(replica, session, verdict, &scope));
}

bool replica_slots_refuse(struct replica *replica, struct session *session,
                          const struct request *request, struct reply *reply) {
    struct slot_scope scope = {0};
    enum slot_verdict verdict = check_alone(replica, request, request->db, &scope);
    if (is_allowed_where_run(replica, verdict)) return false;
    if (!request->in_group) replica_observe_refusal(replica, session, request->command);
    reply_error(reply, refusal_text(replica, session, verdict, &scope));
    return true;
}

static bool may_be_split(const struct request *request) {
    return request->count > 2 && request->db == 0 && !request->in_group &&
           split_command_of(request->command) != NULL;
}

static bool refuse_elsewhere(struct replica *replica, struct session *session,
                             const struct request *request, uint16_t slot, struct reply *reply) {
    replica_observe_refusal(replica, session, request->command);
    reply_error(reply, redirection(replica, session, slot));
    return true;
}

uint8_t standalone_span_flag(const struct request *request) {
    bool may_span = may_be_split(request) || covers_all_slots(request->command, request->db);
    return may_span ? RECORD_MAY_SPAN_SLOTS : 0;
}

bool replica_slots_refuse_spanning(struct replica *replica, struct session *session,
                                   const struct request *request, struct reply *reply) {
    const struct shard_state *shards = storages_shards(replica->storages);
    if (shards != NULL && spans_all_slots(replica, request->command, request->db))
        return refuse_elsewhere(replica, session, request, 0, reply);
    if (!may_be_split(request) || storages_level(replica->storages) < LEVEL_OF_REMOTE_ORIGINS)
        return replica_slots_refuse(replica, session, request, reply);
    uint32_t step = (uint32_t)request->command->keys.step;
    for (uint32_t i = 1; shards != NULL && i < request->count; i += step) {
        uint16_t slot = key_slot(request->args[i]);
        if (!shard_state_owns(shards, slot))
            return refuse_elsewhere(replica, session, request, slot, reply);
    }
    return false;
}

bool replica_slots_drop_owed(const struct replica *replica, const struct request *request) {
    struct slot_scope scope = {0};
    enum slot_verdict verdict = check_alone(replica, request, request->db, &scope);
    return verdict == SLOT_NOT_OWNED ||
           (verdict == SLOT_OTHER_DATABASE && storages_shards(replica->storages) != NULL);
}

bool replica_reply_redirection(struct replica *replica, const struct session *session,
                               struct bytes answer, struct reply *reply) {
    if (UNLIKELY(session->parked_successor != NULL) &&
        bytes_equal(answer, BYTES("-" REPLY_UNBLOCKED "\r\n"))) {
        reply_error(reply, redirection_to(replica, session, session->parked_successor,
                                          session->parked_slot));
        return true;
    }
    struct bytes prefix = BYTES("-MOVED ");
    if (LIKELY(!bytes_equal(bytes_slice(answer, 0, prefix.size), prefix)) ||
        storages_shards(replica->storages) == NULL)
        return false;
    uint32_t slot = 0;
    for (size_t at = prefix.size; at < answer.size && answer.data[at] != ' '; at++)
        slot = slot * 10 + (uint32_t)(answer.data[at] - '0');
    reply_error(reply, redirection(replica, session, (uint16_t)(slot % SLOT_COUNT)));
    return true;
}

struct verdict check_catalog_change(const struct replica *replica, const struct session *session,
                                    const struct request *request) {
    const struct command *command = request->command;
    if (LIKELY(command->changes_catalog == NULL) || !session->is_standalone ||
        !replica_shard_is_removed(replica) ||
        !command->changes_catalog(request->args, request->count))
        return verdict_run();
    return verdict_refuse(REASON_UNAVAILABLE, REPLY_SHARD_REMOVED
                          ". Use another node, or CONFIG SET cluster-enabled no");
}
