/* trials.c: answers commands that would change nothing as reads, without the log.
 *
 * These are a script that has only read lately, a write such as a failed SET NX (no_ops.h), a
 * transaction of reads, and a PUBLISH to this node's own clients. A trial is a linearizable read
 * (SAFETY 1 to 3): its client has nothing outstanding, the state is current, and a due key sends it
 * to the log. On a node that cannot read at once, the state is only a prediction. The command then
 * stays in the query buffer until the node has applied a read index, and is admitted again. */
#include "src/replica/session/client_memory.h"
#include "src/replica/session/output.h"
#include "src/replica/session/run.h"
#include "src/replica/session/session_internal.h"
#include "storages/core/keyspace/publish.h"
#include "storages/core/trials/no_ops.h"

/* --- whether to try --------------------------------------------------------------------------- */

static struct command_trial trial_of(struct replica *replica, const struct request *request) {
    bool ignores = INJECTED(replica->config.planted, REPLICA_PLANTED_TRIAL_IGNORES_DUE_KEY);
    return (struct command_trial){.command = request->command,
                                  .storages = replica->storages,
                                  .args = request->args,
                                  .count = request->count,
                                  .db = request->db,
                                  .present_ms = ignores ? 0 : replica_read_present_ms(replica)};
}

/* The errors of a full or unavailable cluster come from the path through the log. */
static bool could_be_refused(const struct replica *replica, const struct session *session,
                             const struct command *command) {
    bool is_script = (command->flags & COMMAND_SCRIPTED) != 0;
    bool needs_memory = is_script || (command->flags & COMMAND_DENYOOM) != 0;
    return replica_obstacle(replica) != OBSTACLE_NONE || (is_script && session->is_out_of_memory) ||
           (needs_memory && replica->free_memory.fullest.state != MEMORY_OPEN);
}

/* A DEL must not overtake the SET that another connection has sent. Commands of its own kind cannot
 * give it anything to do, except that a move fills a key. Scripts count as reads. */
static bool may_overtake_write(const struct replica *replica, const struct request *request) {
    const struct command *command = request->command;
    if ((command->flags & COMMAND_SCRIPTED) != 0 || request->has_waited) return false;
    bool is_move = command->likely_reads == no_op_without_source;
    return proposer_has_command_other_than(&replica->proposer, is_move ? 0 : command->id);
}

static enum read_odds odds_of(struct replica *replica, const struct session *session,
                              const struct request *request) {
    if (replica->state != REPLICA_RUNNING || replica->is_unloaded || session->avoids_trials)
        return READS_UNLIKELY;
    if (request->command->id == ID_PUBLISH ? !replica->leading
                                           : may_overtake_write(replica, request))
        return READS_UNLIKELY;
    struct command_trial trial = trial_of(replica, request);
    enum read_odds odds = request->command->likely_reads(&trial);
    if (odds == READS_ALWAYS) return session->is_out_of_memory ? READS_UNLIKELY : odds;
    return odds == READS_UNLIKELY || could_be_refused(replica, session, request->command)
               ? READS_UNLIKELY
               : odds;
}

static bool is_plain_read(const struct command *command) {
    uint64_t special = COMMAND_BLOCKING | COMMAND_MAY_QUERY | COMMAND_SCRIPTED;
    return command->place == COMMAND_READ && !command->waits &&
           (command->flags & (COMMAND_READONLY | special)) == COMMAND_READONLY;
}

/* The gateway may take such a client's commands to other shards. */
static bool may_span_shards(const struct replica *replica, const struct session *session) {
    return session->is_standalone && replica_is_in_cluster_mode(replica);
}

static bool is_transaction_of_reads(const struct replica *replica, const struct session *session,
                                    const struct request *exec) {
    if (!session_executes_transaction(session, exec->command) || session->multi_count == 0 ||
        request_has_conditions(exec) || session_watches(session) || session->tracking != 0 ||
        may_span_shards(replica, session) || replica->state != REPLICA_RUNNING ||
        replica->is_unloaded || session->avoids_trials)
        return false;
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct command_record record; command_record_take(&rest, &record);)
        if (!is_plain_read(command_by_id(replica->config.registry, record.id))) return false;
    return true;
}

/* `raft-read-mode local` allows stale reads, but these commands have always been linearizable. */
static bool is_current(struct replica *replica, const struct session *session) {
    if (replica->config.read_mode == REPLICA_READ_LOCAL) return false;
    return session_is_current(replica, session) ||
           INJECTED(replica->config.planted, REPLICA_PLANTED_NO_OP_WITHOUT_READ_INDEX);
}

bool session_may_publish_directly(struct replica *replica, const struct session *session,
                                  const struct request *request) {
    return request->command->id == ID_PUBLISH && session->queue.count == 0 &&
           replica->config.read_mode != REPLICA_READ_LOCAL &&
           odds_of(replica, session, request) != READS_UNLIKELY &&
           emitter_reaches_only(replica->storages, request->args[1], replica->proposer.origin);
}

/* With more commands behind it, the wait would delay them, and their batch commits anyway. But the
 * leader's wait is short, and spares all nodes a script. PUBLISH waits in write_order.c. */
bool session_trial_waits(struct replica *replica, struct session *session,
                         const struct request *request) {
    bool delays_others = session->input_consumed < session->input.size &&
                         !(replica->leading && (request->command->flags & COMMAND_SCRIPTED) != 0);
    if (delays_others || session->queue.count > 0 || request->command->id == ID_PUBLISH ||
        replica_may_read_at_once(replica) || is_current(replica, session) ||
        may_span_shards(replica, session))
        return false;
    bool is_likely =
        request->command->id == ID_EXEC
            ? is_transaction_of_reads(replica, session, request)
            : !session->in_multi && odds_of(replica, session, request) != READS_UNLIKELY;
    return is_likely && session_is_outdated(replica, session);
}

/* --- trying ----------------------------------------------------------------------------------- */

static void count_read(struct replica *replica) {
    bool is_immediate = replica_may_read_at_once(replica);
    replica->statistics.reads_immediate += is_immediate;
    replica->statistics.reads_lease += is_immediate;
    replica->statistics.reads_index += !is_immediate;
}

bool session_try_as_read(struct replica *replica, struct session *session,
                         const struct request *request) {
    if (!replica_may_read_at_once(replica) && !is_current(replica, session)) return false;
    if (request->command->id == ID_PUBLISH && !write_order_is_applied(replica, session))
        return false;
    enum read_odds odds = odds_of(replica, session, request);
    if (odds == READS_UNLIKELY || (odds == READS_NOW && !is_current(replica, session)))
        return false;

    struct storages_statistics *statistics = storages_statistics(replica->storages);
    uint64_t hits = statistics->keyspace_hits, misses = statistics->keyspace_misses;
    uint64_t digest = storages_rolling_digest(replica->storages);
    struct request trial = *request;
    trial.is_trial = true;
    bool is_answered = session_run(replica, session, &trial, false, 0);
    CHECK(storages_rolling_digest(replica->storages) == digest);
    if (is_answered && request->command->id == ID_PUBLISH) {
        replica->statistics.publish_direct++;
    } else if (is_answered) {
        count_read(replica);
    } else {
        statistics->keyspace_hits = hits;
        statistics->keyspace_misses = misses;
    }
    return is_answered;
}

/* This is tested first, because the commands are observed while they run. */
static bool may_meet_due_key(struct replica *replica, const struct session *session) {
    if (storages_next_expiry_ms(replica->storages) > replica_read_present_ms(replica)) return false;
    bool may_meet = false;
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct queued queued; !may_meet && multi_next(replica, session, &rest, &queued);) {
        struct command_trial trial = trial_of(replica, &queued.request);
        may_meet = trial_may_meet_due_key(&trial);
        request_args_clear(&queued.args);
    }
    return may_meet;
}

/* Returns false if it has met a due key all the same. */
static bool run_queued_read(struct replica *replica, struct session *session,
                            const struct request *request, struct reply *reply) {
    struct command_call call;
    if (run_begin(replica, RUN_READ, run_caller_of(session), request, reply, &call) != RUN_ALLOWED)
        return true;
    struct reply_extent before = reply_extent(reply);
    uint64_t began_ns = observe_begin(replica);
    reply->is_read = true;
    storages_run(&call);
    reply->is_read = false;
    if (UNLIKELY(reply->overflowed)) client_memory_refuse_read(session, reply, before.bytes);
    if (trial_met_due_key(replica, &call)) return false;
    replica_observe_request(replica, session, request, reply_since(reply, before), &began_ns);
    return true;
}

bool session_try_transaction(struct replica *replica, struct session *session,
                             const struct request *exec) {
    if (!may_be_tried(replica, session, exec->command) || !is_current(replica, session) ||
        !is_transaction_of_reads(replica, session, exec) || may_meet_due_key(replica, session))
        return false;
    size_t before = session->output.size;
    uint64_t began_ns = observe_begin(replica);
    struct reply reply = session_begin_reply(replica, session, session->protocol, exec->silent);
    reply_array(&reply, session->multi_count);
    bool is_valid = true;
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct queued queued; is_valid && multi_next(replica, session, &rest, &queued);) {
        is_valid = run_queued_read(replica, session, &queued.request, &reply);
        request_args_clear(&queued.args);
    }
    if (is_valid) {
        replica->statistics.error_replies += reply.errors;
        session_end_reply(replica, session, &reply);
        session_mark_dirty(replica, session);
        replica_observe_request(replica, session, exec, (struct reply_extent){0}, &began_ns);
        count_read(replica);
    } else {
        session_rewind_output(session, before);
    }
    if (storages_outbox(replica->storages)->count > 0) replica_deliver(replica); /* key misses */
    return is_valid;
}
