/* run.c: see run.h. */
#include "src/replica/session/run.h"

#include "src/replica/session/node_checks.h"
#include "storages/generic/enabled_modules.h"

/* A local command that waits may have had its effect already, and needs no keys. */
bool run_refuses_unloaded(struct replica *replica, const struct command *command,
                          struct reply *reply) {
    if (command->waits) return false;
    struct verdict verdict = check_unavailable_node(replica, command);
    if (verdict.kind == VERDICT_WAIT)
        verdict.text = "LOADING Hamok is rolling back a script or transaction";
    if (verdict.kind != VERDICT_RUN) reply_error(reply, verdict.text);
    return verdict.kind != VERDICT_RUN;
}

bool run_refuses_module(const struct replica *replica, const struct command *command,
                        struct reply *reply) {
    char room[MODULE_REFUSAL_SIZE];
    if (!command_is_disabled(replica->storages, command)) return false;
    reply_error(reply, command_disabled_error(replica->storages, command, room));
    return true;
}

/* If the group has met another one since the admission of a WATCH, a refusal would let its EXEC run
 * unwatched on the key's shard. */
static bool refuses_standalone(struct replica *replica, struct session *session,
                               const struct request *request, struct reply *reply) {
    if (request->command->id == ID_WATCH && storages_shards(replica->storages) != NULL) {
        session->watch_is_hit = true;
        return false;
    }
    if (standalone_span_flag(request) != 0)
        return replica_slots_refuse_spanning(replica, session, request, reply);
    return replica_slots_refuse(replica, session, request, reply);
}

bool run_refuses_slots(struct replica *replica, enum run_slots slots, struct session *session,
                       const struct request *request, struct reply *reply) {
    switch (slots) {
    case SLOTS_ONE:
        break;
    case SLOTS_SPANNING:
        return replica_slots_refuse_spanning(replica, session, request, reply);
    case SLOTS_STANDALONE:
        return refuses_standalone(replica, session, request, reply);
    case SLOTS_OWED:
        return replica_slots_drop_owed(replica, request);
    case SLOTS_CHECKED:
        return false;
    }
    return replica_slots_refuse(replica, session, request, reply);
}
