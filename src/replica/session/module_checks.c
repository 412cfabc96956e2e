/* module_checks.c: see module_checks.h.
 *
 * Programs choose a storage format by whether a command is unknown, so that reply must never come
 * from stale state. */
#include "src/replica/session/module_checks.h"

#include "storages/core/command/module_table.h"
#include "storages/generic/enabled_modules.h"

/* With raft-read-mode local, a node never catches up first. */
static bool may_refuse(struct replica *replica, const struct session *session,
                       const struct command *command) {
    bool log_decides = replica->config.read_mode == REPLICA_READ_LOCAL &&
                       command->place == COMMAND_LOG && !session->in_multi;
    return !log_decides && session_is_current(replica, session);
}

struct verdict check_module(struct replica *replica, struct session *session,
                            const struct command *command) {
    _Static_assert(sizeof(replica->refusal_text) >= MODULE_REFUSAL_SIZE, "it has room");
    if (!command_is_disabled(replica->storages, command) || replica->state != REPLICA_RUNNING)
        return verdict_run();
    if (session_is_outdated(replica, session)) return verdict_wait(REASON_STALE_STATE);
    /* The state of a new cluster has no modules until a leader has logged its settings. */
    if (UNLIKELY(!replica_has_reached_floor(replica)))
        return replica_is_overdue(replica, session->last_active_us)
                   ? verdict_refuse(REASON_UNAVAILABLE,
                                    "CLUSTERDOWN no leader has confirmed whether this "
                                    "command's module is on: not executed")
                   : verdict_wait(REASON_STALE_STATE);
    /* If it runs, it is checked again there. */
    if (!may_refuse(replica, session, command)) return verdict_run();
    return verdict_refuse(REASON_FEATURE_LEVEL, command_disabled_error(replica->storages, command,
                                                                       replica->refusal_text));
}

struct verdict prefer_unknown_command(struct replica *replica, struct session *session,
                                      const struct command *command, struct verdict refusal) {
    /* A full sync or a restore may still turn the module on. */
    bool is_read_only =
        refusal.reason == REASON_SOURCE && storages_incomplete_error(replica->storages) == NULL;
    if (!is_read_only && refusal.reason != REASON_PERMISSION &&
        refusal.reason != REASON_OUT_OF_MEMORY && refusal.reason != REASON_NOT_ALLOWED)
        return refusal;
    struct verdict verdict = check_module(replica, session, command);
    return verdict.kind == VERDICT_RUN ? refusal : verdict;
}
