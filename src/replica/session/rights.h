/* rights.h: what a client may do, judged by the users of the log.
 *
 * A write is judged twice: when it is parsed, so that what is refused never fills the log, and by
 * every node where it is applied, by the users of that place. A read is judged where it runs. So
 * who is refused on one node is refused on all from that entry on.
 *
 * A node may lag behind a change: before it says "no" by what it has applied, and before somebody
 * logs in, it waits until all that was committed is applied here. */
#pragma once

#include "src/replica/session/session_internal.h"
#include "storages/core/acl/user_change.h"
#include "storages/core/acl/users.h"

/* For sessions that ACL rules restrict, and for commands that log in or show users. */
struct verdict check_against_users(struct replica *replica, struct session *session,
                                   const struct request *request);
static inline struct verdict check_permissions(struct replica *replica, struct session *session,
                                               const struct request *request) {
    bool matters = session->is_bound || (request->command->flags & COMMAND_LOGS_IN) != 0;
    return LIKELY(!matters) ? verdict_run() : check_against_users(replica, session, request);
}

/* For run.h: true after an error reply. `user`: of the record or the session;
 * `session`: of its client, if that is this node's, else NULL. */
bool replica_refuses(struct replica *replica, uint32_t user, struct session *session,
                     const struct request *request, struct reply *reply);
/* Users have changed, or the state is another one: ends those of this node's clients whose user is
 * gone or was killed, or that listen to what is forbidden now. */
void replica_note_users(struct replica *replica);
/* The same for a single change. It visits the sessions only if the change can affect one. */
void replica_note_user_change(struct replica *replica, enum user_change change);
/* Whether this user may now subscribe to the channel or the pattern. */
bool replica_user_may_hear(struct replica *replica, uint32_t number, struct bytes name,
                           bool is_pattern);
