/* places.c: decides where a standalone client's command has to run.
 *
 * A command or transaction needs one slot even if all its keys happen to be on one shard, because a
 * rebalance must not break a program. */
#include "src/replica/gateway/fanout.h"
#include "src/replica/gateway/listeners.h"
#include "src/replica/remote/all_keys.h"
#include "src/replica/session/slot_checks.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/shards/cluster_flush.h"

static const char several_slots[] =
    "CROSSSLOT Keys in request don't hash to the same slot: give them the same hash tag, as in "
    "{user1}.a and {user1}.b, or use a database above 0";
static const char spans_shards[] = "CROSSSLOT This command concerns all shards, and a transaction "
                                   "runs on one: send it outside MULTI";
static const char subscribes_with_keys[] =
    "CROSSSLOT A transaction with keys cannot change subscriptions: do that outside MULTI";

struct finding {
    uint16_t place;
    const char *refusal; /* or NULL */
};

/* Its place is PLACE_LOCAL if the command has no keys. */
static struct finding place_of_keys(const struct replica *replica, const struct request *request,
                                    uint8_t db) {
    struct slot_request checked = {
        .command = request->command, .args = request->args, .count = request->count, .db = db};
    struct slot_scope scope = {0};
    enum slot_verdict verdict =
        slot_rules_check(storages_settings(replica->storages), &checked, &scope);
    CHECK(verdict == SLOT_ALLOWED || verdict == SLOT_KEYS_DIFFER);
    if (verdict == SLOT_KEYS_DIFFER) return (struct finding){PLACE_LOCAL, several_slots};
    if (scope.uses_whole_database) return (struct finding){.place = PLACE_DATABASES};
    return (struct finding){.place = scope.has_slot ? scope.slot : PLACE_LOCAL};
}

static struct finding join(struct finding a, struct finding b) {
    if (a.refusal != NULL || (b.refusal == NULL && b.place == PLACE_LOCAL)) return a;
    if (b.refusal != NULL || a.place == PLACE_LOCAL || a.place == b.place) return b;
    bool mixes = a.place == PLACE_DATABASES || b.place == PLACE_DATABASES;
    return (struct finding){PLACE_LOCAL, mixes ? REPLY_MIXED_DATABASES : several_slots};
}

static struct finding watched_place(const struct session *session) {
    bool watches = session->remote_watches.size > 0;
    return (struct finding){.place = watches ? session->gateway->watch_place : PLACE_LOCAL};
}

/* A script without keys runs on this node's shard, which applies the strict rules only to what the
 * gateway sends. */
static bool is_strict_script(const struct replica *replica, const struct command *command) {
    return (command->flags & COMMAND_SCRIPTED) != 0 &&
           slot_rules_guard_all_keys(storages_settings(replica->storages),
                                     storages_shards(replica->storages),
                                     storages_level(replica->storages));
}

static struct finding place_of_queued(struct replica *replica, const struct request *request,
                                      uint8_t db) {
    if (command_is_node_local(request->command)) return (struct finding){.place = PLACE_LOCAL};
    struct request planned = *request;
    planned.db = db;
    if (fanout_is_refused_in_transaction(replica, &planned))
        return (struct finding){PLACE_LOCAL, spans_shards};
    return place_of_keys(replica, request, db);
}

static struct finding place_of_transaction(struct replica *replica, const struct session *session,
                                           const struct request *exec) {
    struct finding finding = join(watched_place(session), place_of_keys(replica, exec, exec->db));
    bool subscribes = false, has_strict_script = false;
    struct queued_walk walk = {.rest = buffer_bytes(&session->multi), .db = exec->db};
    while (queued_next(replica, session, &walk)) {
        finding = join(finding, place_of_queued(replica, &walk.request, walk.db));
        subscribes |= (walk.request.command->flags & COMMAND_SUBSCRIBES) != 0;
        has_strict_script |= is_strict_script(replica, walk.request.command);
    }
    if (has_strict_script && finding.place == PLACE_LOCAL) finding.place = PLACE_SHARD;
    if (subscribes && finding.place != PLACE_LOCAL && storages_shards(replica->storages) != NULL)
        finding.refusal = subscribes_with_keys;
    if (!subscribes && finding.place == PLACE_LOCAL &&
        all_keys_lacks_scripts(replica, buffer_bytes(&session->multi)))
        finding.place = PLACE_SHARD;
    return finding;
}

static struct finding place_of(struct replica *replica, const struct session *session,
                               const struct request *request) {
    const struct command *command = request->command;
    if (session_executes_transaction(session, command))
        return place_of_transaction(replica, session, request);
    if (session->in_multi) {
        uint8_t db = session->multi_selects ? session->multi_db : request->db;
        return (struct finding){PLACE_LOCAL, place_of_queued(replica, request, db).refusal};
    }
    struct finding finding = {.place = PLACE_LOCAL};
    /* Only MIGRATE is node-local and has keys. Its reads and its deletion go through the gateway.
     */
    if (!command_is_node_local(command)) finding = place_of_keys(replica, request, request->db);
    if (finding.refusal == several_slots && split_is_refused(replica, request))
        return (struct finding){PLACE_LOCAL, split_refusal};
    if (fanout_is_needed(replica, request, finding.refusal == several_slots))
        return (struct finding){.place = PLACE_FANOUT};
    /* Only the gateway can bring a script's text to this node's shard. */
    if (finding.place == PLACE_LOCAL &&
        (is_strict_script(replica, command) || all_keys_lacks_script(replica, request)))
        finding.place = PLACE_SHARD;
    return command->id == ID_WATCH ? join(watched_place(session), finding) : finding;
}

/* The gateway and the ordinary path each keep their own commands in order, so a client has commands
 * in only one of them. Node-local commands follow check_earlier_commands(). */
static struct verdict check_order(const struct session *session, const struct command *command) {
    bool has_units = session->gateway != NULL && session->gateway->first != NULL;
    bool waits = session->place != PLACE_LOCAL
                     ? !has_units && session->queue.count > 0
                     : has_units && (session->in_multi ? command->id == ID_EXEC
                                                       : !command_is_node_local(command));
    return waits ? verdict_wait(REASON_EARLIER_COMMANDS) : verdict_run();
}

static bool keeps_ordinary_checks(const struct replica *replica, const struct command *command) {
    return replica->state != REPLICA_RUNNING || replica->is_unloaded ||
           ((command->flags & COMMAND_SUBSCRIBES) != 0 &&
            !command_is_sharded_subscription(command));
}

/* The owner of a channel does not check the gateway's users. A flush would empty the remaining
 * shards, and this node could not confirm it. */
static bool is_refused_after_removal(const struct replica *replica, const struct request *request) {
    const struct command *command = request->command;
    return (command_begins_subscription(command) ||
            cluster_flush_is_command(command, request->db)) &&
           replica_shard_is_removed(replica);
}

/* SPUBLISH has to take the same path as its client's subscriptions, or the reply and the client's
 * own message would arrive separately. */
static bool publishes_as_subscriber(const struct replica *replica, const struct session *session,
                                    const struct command *command) {
    return UNLIKELY(session->subscriptions > 0) && strcmp(command->name, "spublish") == 0 &&
           sharded_has_subscriber(replica, session);
}

struct verdict gateway_admit(struct replica *replica, struct session *session,
                             const struct request *request) {
    const struct command *command = request->command;
    session->place = PLACE_LOCAL;
    if (!replica_is_in_cluster_mode(replica)) return check_order(session, command);
    struct verdict change = check_catalog_change(replica, session, request);
    if (change.kind != VERDICT_RUN) return change;
    if (listeners_delay(replica, session, request)) return verdict_wait(REASON_STALE_STATE);
    if (keeps_ordinary_checks(replica, command)) {
        struct verdict verdict = check_order(session, command);
        return verdict.kind == VERDICT_RUN ? check_slots_in_cluster_mode(replica, session, request)
                                           : verdict;
    }
    struct finding finding = place_of(replica, session, request);
    if (finding.refusal != NULL) {
        /* An entry that this node has not applied yet may have turned the mode off. */
        bool is_alone = storages_shards(replica->storages) == NULL;
        if (is_alone && session_is_outdated(replica, session))
            return verdict_wait(REASON_STALE_STATE);
        return verdict_refuse(REASON_ROUTING, finding.refusal);
    }
    if (UNLIKELY(finding.place == PLACE_FANOUT) && is_refused_after_removal(replica, request))
        return verdict_refuse(REASON_UNAVAILABLE, REPLY_SHARD_REMOVED);
    /* No redirection would show that the group has become a shard since. */
    if (storages_shards(replica->storages) == NULL && walk_is_command(request) &&
        !session->in_multi && session_is_outdated(replica, session))
        return verdict_wait(REASON_STALE_STATE);
    /* A group that has met no other one has every slot. */
    if (storages_shards(replica->storages) != NULL || finding.place == PLACE_FANOUT ||
        publishes_as_subscriber(replica, session, command))
        session->place = finding.place;
    return check_order(session, command);
}

bool gateway_takes(const struct session *session) {
    return session->place != PLACE_LOCAL;
}

bool gateway_is_foreign(struct replica *replica, const struct session *session,
                        const struct request *request, bool or_any_part) {
    const struct command *command = request->command;
    if (!replica_is_in_cluster_mode(replica) || storages_shards(replica->storages) == NULL ||
        keeps_ordinary_checks(replica, command) || (command->flags & COMMAND_SUBSCRIBES) != 0)
        return false;
    /* Queuing reveals nothing. The substitutes of node-local commands go into this shard's log. */
    if (session->in_multi && (command->flags & COMMAND_NOT_QUEUED) == 0) return true;
    if (session->in_multi && session->multi_runs_alone) return false;
    struct finding finding = place_of(replica, session, request);
    if (finding.refusal != NULL || finding.place > PLACE_FANOUT) return false;
    if (finding.place == PLACE_FANOUT) return or_any_part;
    return gateway_owner_of_place(replica, finding.place) != SHARD_SELF;
}
