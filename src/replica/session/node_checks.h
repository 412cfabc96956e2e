/* node_checks.h: the admission checks that depend on the state of this node and its cluster. Each
 * has an inline part for the usual case, in which there is nothing to check. */
#pragma once

#include "src/replica/session/session_internal.h"

/* For a node that is loading, halted, removed, sidelined or a witness. It waits only for a
 * rollback. */
struct verdict check_unavailable_node(struct replica *replica, const struct command *command);

static inline struct verdict check_node_state(struct replica *replica,
                                              const struct command *command) {
    if (LIKELY(replica->state == REPLICA_RUNNING && !replica->is_removed && !replica->is_unloaded &&
               replica->halt.kind == HALT_NONE && !replica->availability.is_sidelined &&
               !replica->config.is_witness))
        return verdict_run();
    return check_unavailable_node(replica, command);
}

/* For a cluster that follows a Redis, or is being restored. */
struct verdict check_followed_source(struct replica *replica, struct session *session,
                                     const struct command *command);

static inline struct verdict check_source(struct replica *replica, struct session *session,
                                          const struct command *command) {
    if (LIKELY(storages_read_only_error(replica->storages) == NULL)) return verdict_run();
    return check_followed_source(replica, session, command);
}

/* For a request above the cluster's feature level. */
struct verdict check_newer_request(struct replica *replica, const struct session *session,
                                   const struct request *request);

static inline struct verdict check_feature_level(struct replica *replica,
                                                 const struct session *session,
                                                 const struct request *request) {
    if (LIKELY(request->command->level <= storages_level(replica->storages))) return verdict_run();
    return check_newer_request(replica, session, request);
}
