/* node_checks.c: see node_checks.h. */
#include "src/replica/session/node_checks.h"

#include <stdio.h>

#include "src/replica/session/witness_checks.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/shard_state.h"

/* Follows Redis, except for PUBLISH: a loading member of a larger cluster does not know the
 * subscribers, nor does a shard. A subscription is accepted there, and waits for the log. */
static bool runs_while_loading(const struct replica *replica, const struct command *command) {
    if ((command->flags & COMMAND_LOADING) == 0) return false;
    return command_is_node_local(command) || (command->flags & COMMAND_SUBSCRIBES) != 0 ||
           (subscriptions_are_early(replica) && storages_shards(replica->storages) == NULL);
}

/* The node-local commands of a loading node, fast ones such as PING, and RAFT. */
static bool needs_no_data(const struct command *command) {
    return command_is_node_local(command) &&
           ((command->flags & (COMMAND_LOADING | COMMAND_FAST)) != 0 ||
            strncmp(command->name, "raft|", 5) == 0);
}

static const char *add_reason(struct replica *replica, const char *error, const char *reason) {
    (void)snprintf(replica->refusal_text, sizeof(replica->refusal_text), "%s%s%s", error,
                   reason[0] == '\0' ? "" : ": ", reason);
    return replica->refusal_text;
}

static const char *loading_error(struct replica *replica) {
    static const char *const texts[] = {
        [REPLICA_FOUNDING] =
            "LOADING the cluster is being founded: it waits for all nodes of --cluster",
        [REPLICA_RECOVERING] = "LOADING Hamok is loading its log from the disk",
        [REPLICA_RUNNING] = "LOADING Hamok is loading a snapshot",
    };
    if (replica->is_removed) return replica_removed_text;
    if (replica->config.is_memory_only && replica->state < REPLICA_RUNNING)
        return "LOADING Hamok is loading the dataset in memory";
    if (replica_is_stranded(replica))
        return "LOADING this node can't reload its data after a stopped script or transaction: see "
               "its server log";
    if (replica->state == REPLICA_DAMAGED)
        return add_reason(replica, "CLUSTERDOWN this node takes no part", replica->trouble);
    const struct replica_config *config = &replica->config;
    bool may_join = replica->state == REPLICA_FOUNDING && config->joining_reason != NULL;
    const char *reason = may_join ? config->joining_reason(config->driver) : NULL;
    if (reason != NULL)
        return add_reason(replica, "LOADING this node waits to be let into its cluster", reason);
    return texts[replica->state];
}

static struct verdict check_witness(struct replica *replica, const struct command *command) {
    struct verdict verdict = check_witness_command(command);
    bool runs = replica->state == REPLICA_RUNNING && !replica->is_removed;
    if (verdict.kind != VERDICT_RUN || runs || runs_while_loading(replica, command)) return verdict;
    return verdict_refuse(REASON_UNAVAILABLE, loading_error(replica));
}

struct verdict check_unavailable_node(struct replica *replica, const struct command *command) {
    static const char halted[] = "CLUSTERDOWN this node is halted at a command that crashed it "
                                 "(see RAFT STATUS): not executed";
    if (replica->config.is_witness) return check_witness(replica, command);
    if (replica_rolls_back(replica) && replica->state == REPLICA_RUNNING && !replica->is_removed)
        return needs_no_data(command) && !replica->rollback.holds_all
                   ? verdict_run()
                   : verdict_wait(REASON_UNAVAILABLE);
    bool has_data = !replica->is_removed && !replica->is_unloaded;
    if (has_data && (replica_is_halted(replica) || replica->availability.is_sidelined)) {
        if (needs_no_data(command)) return verdict_run();
        const char *text = replica_is_halted(replica) ? halted : replica_unavailable_error(replica);
        return verdict_refuse(REASON_UNAVAILABLE, text);
    }
    bool has_wrong_users =
        replica->rollback.phase == ROLLBACK_FAILED && replica->rollback.holds_all;
    if (runs_while_loading(replica, command) && !has_wrong_users) return verdict_run();
    return verdict_refuse(REASON_UNAVAILABLE, loading_error(replica));
}

/* The apply would refuse the command too. This node may be behind a cut-over, so it catches up
 * before it refuses a write. It may also be behind a restore that has been confirmed. */
struct verdict check_followed_source(struct replica *replica, struct session *session,
                                     const struct command *command) {
    bool may_write = (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0;
    bool has_waited = replica_is_overdue(replica, session->last_active_us);
    if (may_write && source_is_changing_roles(storages_source(replica->storages)) && !has_waited)
        return verdict_wait(REASON_SOURCE);
    const char *text = storages_source_refusal(replica->storages, command);
    if (text == NULL) return verdict_run();
    bool catches_up = may_write || !source_is_followed(storages_source(replica->storages));
    if (catches_up && session_is_outdated(replica, session))
        return verdict_wait(REASON_STALE_STATE);
    return verdict_refuse(REASON_SOURCE, text);
}

struct verdict check_newer_request(struct replica *replica, const struct session *session,
                                   const struct request *request) {
    /* These have errors of their own, which an agent understands. */
    if (request->command->id == ID_AGENT_PING || request->command->id == ID_AGENT_RESUME)
        return verdict_run();
    if (replica->state == REPLICA_RUNNING) {
        /* The other members never see it: see note_local_commands() in command_rights.c. */
        const struct rights *rights = storages_rights(replica->storages, replica->config.registry);
        if (request->command->place == COMMAND_LOCAL &&
            rights->of[request->command->id].counts_as != 0)
            return verdict_run();
        if (replica_awaits_level(replica, session, request))
            return verdict_wait(REASON_FEATURE_LEVEL);
        return verdict_refuse(REASON_FEATURE_LEVEL, replica_refuse_above_level(replica, request));
    }
    /* The level is known only when the log has been read. */
    enum command_place place = request->command->place;
    bool may_be_logged = place == COMMAND_LOG || place == COMMAND_SESSION;
    return replica->state < REPLICA_RUNNING && may_be_logged ? verdict_wait(REASON_FEATURE_LEVEL)
                                                             : verdict_run();
}
