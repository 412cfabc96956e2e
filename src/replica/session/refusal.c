/* refusal.c: why a command is not carried out: no leave, no memory, no cluster yet. */
#include "src/replica/session/session_internal.h"

const char session_not_yet[] = "";

bool session_is_outdated(struct replica *replica, struct session *session) {
    if (session->pending_count > 0) return true;
    bool can_catch_up = replica->state == REPLICA_RUNNING && replica->known_leader != 0 &&
                        !replica_is_halted(replica) && replica_outage(replica) != OUTAGE_OWN_DISK;
    if (!can_catch_up || replica_may_read_at_once(replica)) return false;
    /* One question serves all that was read from the client before it was asked. */
    if (session->memory_barrier == 0 || session->memory_asked_us < session->last_active_us) {
        session->memory_barrier = replica_barrier_begin(replica);
        session->memory_asked_us = replica->now.now_us;
        replica_add_reader(replica, session);
    }
    return !replica_barrier_is_passed(replica, session->memory_barrier) &&
           replica->now.now_us - session->memory_asked_us < replica->config.unsealed_wait_us;
}

bool session_is_current(struct replica *replica, const struct session *session) {
    if (replica_may_read_at_once(replica)) return true;
    return session->memory_barrier != 0 && session->memory_asked_us >= session->last_active_us &&
           replica_barrier_is_passed(replica, session->memory_barrier);
}

/* "OOM" tells of the state, as a read does, and has to be as new; and what was deleted is freed.
 * (Redis does one command after the other, so there it is always so.) */
static bool may_be_outdated(struct replica *replica, struct session *session) {
    return storages_free_some(replica->storages, 0) || session_is_outdated(replica, session);
}

const char *session_judge(struct replica *replica, struct session *session,
                          const struct command *command, const char *text) {
    const struct replica_config *config = &replica->config;
    /* The default user may need no password by now. */
    bool is_stranger =
        storages_level(replica->storages) >= LEVEL_OF_USERS && strncmp(text, "NOAUTH ", 7) == 0;
    if (is_stranger) return session_is_outdated(replica, session) ? session_not_yet : text;
    if (strncmp(text, "OOM ", 4) != 0) return text;
    if (may_be_outdated(replica, session)) return session_not_yet;
    if (replica->memory_index == replica->applied_index || config->look_at_memory == NULL)
        return text;
    replica->memory_index = replica->applied_index;
    config->look_at_memory(session);
    return config->admit(session, command);
}

const char *session_look_at_memory(struct replica *replica, struct session *session) {
    static const struct command taking = {.place = COMMAND_LOG, .flags = COMMAND_DENYOOM};
    const char *text = session_admission(replica, session, &taking);
    session->is_out_of_memory = text != NULL && strncmp(text, "OOM ", 4) == 0;
    return text == session_not_yet ? text : NULL;
}

/* What Redis allows while it loads. Of several nodes, one that is not there yet can't tell who
 * listens, and nobody would hear what is published through it; but who subscribes may wait. */
static bool is_open_to(const struct replica *replica, const struct command *command) {
    if ((command->flags & COMMAND_LOADING) == 0) return false;
    bool is_local = command->place == COMMAND_SESSION || command->place == COMMAND_LOCAL;
    return is_local || subscriptions_are_early(replica) ||
           (command->flags & COMMAND_SUBSCRIBES) != 0;
}

/* What needs no data: the commands of a node that is loading, PING and the like, and RAFT. */
static bool needs_no_data(const struct command *command) {
    bool is_local = command->place == COMMAND_SESSION || command->place == COMMAND_LOCAL;
    return is_local && ((command->flags & (COMMAND_LOADING | COMMAND_FAST)) != 0 ||
                        strncmp(command->name, "raft|", 5) == 0);
}

static const char *why_halted(const struct command *command) {
    return needs_no_data(command)
               ? NULL
               : "CLUSTERDOWN this node is halted at a command that crashed it (see RAFT STATUS): "
                 "not executed";
}

const char *replica_why_closed(const struct replica *replica, const struct command *command) {
    if (replica_is_halted(replica) && !replica->is_removed && !replica->is_unloaded)
        return why_halted(command);
    if (replica->availability.is_sidelined && !replica->is_removed && !replica->is_unloaded)
        return needs_no_data(command) ? NULL : replica_unavailable_error(replica);
    if (is_open_to(replica, command)) return NULL;
    if (replica->is_removed) return replica_removed_text;
    if (replica->state == REPLICA_RUNNING) return "LOADING Hamok is loading a snapshot";
    static const char *const texts[] = {
        [REPLICA_FOUNDING] =
            "LOADING the cluster is being founded: it waits for all nodes of --cluster",
        [REPLICA_RECOVERING] = "LOADING Hamok is loading its log from the disk",
        [REPLICA_DAMAGED] = "CLUSTERDOWN this node takes no part: its log file says why",
    };
    if (replica->state == REPLICA_FOUNDING && replica->config.is_joining)
        return "LOADING this node waits to be let into its cluster (--join)";
    return texts[replica->state];
}

const char *session_refusal(struct replica *replica, struct session *session,
                            const struct command *command) {
    const char *text = session_admission(replica, session, command);
    return text != NULL ? text : replica_closed_to(replica, command);
}

/* The apply would refuse the command too. This node may be behind a cut-over, so it catches up
 * before it refuses a write. */
const char *session_source_refusal(struct replica *replica, struct session *session,
                                   const struct command *command) {
    bool may_write = (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0;
    bool has_waited =
        replica->now.now_us - session->last_active_us >= replica->config.unsealed_wait_us;
    if (may_write && source_is_changing_roles(storages_source(replica->storages)) && !has_waited)
        return session_not_yet;
    const char *text = storages_source_refusal(replica->storages, command);
    bool may_be_stale = text != NULL && may_write && session_is_outdated(replica, session);
    return may_be_stale ? session_not_yet : text;
}
