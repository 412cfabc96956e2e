/* slot_checks.h: applies the rules of cluster mode (storages/core/cluster/slot_rules.h) to clients.
 *
 * Like permissions (rights.h), they are checked where a command runs: a write in the apply, on
 * every node, and a read at its read index. So the setting takes effect at one place in the log,
 * also for commands that were in flight. The check at parse time keeps refused writes out of the
 * log, and gives a transaction its errors while it is queued. It also holds a command back while
 * its slot is being handed over, and redirects the clients of a former leader that stops. */
#pragma once

#include "src/replica/session/session_internal.h"
#include "storages/core/cluster/shard_state.h"

static inline bool replica_is_in_cluster_mode(const struct replica *replica) {
    return storages_settings(replica->storages)->cluster_enabled != 0;
}

/* A forgotten shard gets neither messages nor changes of the catalog from the others. */
bool replica_shard_is_removed(const struct replica *replica);

/* A standalone client expects a change of users, functions or settings to reach all shards. */
struct verdict check_catalog_change(const struct replica *replica, const struct session *session,
                                    const struct request *request);

/* False, with *db untouched, if SELECT would refuse this argument. */
bool session_parse_database(const struct replica *replica, const struct session *session,
                            struct bytes number, uint8_t *db);

/* Whether a command that waits with REASON_SLOT_MIGRATION still has to. */
bool session_slot_is_unchanged(const struct replica *replica, const struct session *session);

/* The admission check. */
struct verdict check_slots_in_cluster_mode(struct replica *replica, struct session *session,
                                           const struct request *request);
static inline struct verdict check_slots(struct replica *replica, struct session *session,
                                         const struct request *request) {
    if (UNLIKELY(session->is_standalone || replica->gateway != NULL))
        return replica->callbacks->gateway->admit(replica, session, request);
    if (!replica_is_in_cluster_mode(replica)) return verdict_run();
    return check_slots_in_cluster_mode(replica, session, request);
}

/* A standalone client may send MSET and the like (split_commands.h) with keys of several slots. One
 * that takes the ordinary path, because cluster mode is off, must still run if the mode is turned
 * on before its apply. SCAN, FLUSHALL and the like must not run if the group has met another one by
 * then. Returns RECORD_MAY_SPAN_SLOTS for the records of both kinds. */
uint8_t standalone_span_flag(const struct request *request);

/* The functions below require cluster mode. */

/* For run.h: true after an error reply. `session` is NULL unless the client is on this
 * node. */
bool replica_slots_refuse(struct replica *replica, struct session *session,
                          const struct request *request, struct reply *reply);

/* The same, but the keys of a command that a gateway would split may be in several slots. */
bool replica_slots_refuse_spanning(struct replica *replica, struct session *session,
                                   const struct request *request, struct reply *reply);

/* The same for a whole transaction in the apply, before any of it runs. `records` begins with the
 * `count` records of its group. */
bool replica_slots_refuse_group(struct replica *replica, struct session *session,
                                struct bytes records, uint32_t count, struct reply *reply);

/* Whether an element that is given back has come too late: its slot is another shard's by now. */
bool replica_slots_drop_owed(const struct replica *replica, const struct request *request);

/* If the answer for a blocked client is MOVED, or comes from session_redirect_parked(), replies
 * with the address that suits this client and returns true. This does not require cluster mode. */
bool replica_reply_redirection(struct replica *replica, const struct session *session,
                               struct bytes answer, struct reply *reply);
