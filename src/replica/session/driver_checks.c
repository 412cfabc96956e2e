/* driver_checks.c: see driver_checks.h. */
#include "src/replica/session/driver_checks.h"

#include "storages/cluster/shard_state.h"

/* The default user may need no password by now. */
static struct verdict confirm_no_login(struct replica *replica, struct session *session,
                                       struct verdict refusal) {
    bool may_be_stale = storages_level(replica->storages) >= LEVEL_OF_USERS &&
                        session_is_outdated(replica, session);
    return may_be_stale ? verdict_wait(REASON_STALE_STATE) : refusal;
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
    static const struct command needs_memory = {.place = COMMAND_LOG, .flags = COMMAND_DENYOOM};
    struct verdict verdict = check_driver(replica, session, &needs_memory);
    session->is_out_of_memory = verdict.reason == REASON_OUT_OF_MEMORY;
    return verdict.kind == VERDICT_WAIT ? verdict : verdict_run();
}
