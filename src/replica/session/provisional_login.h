/* provisional_login.h: connections that are admitted on a node that may lag.
 *
 * The driver admits a connection by the users that its node has applied, and may miss a new or
 * revoked password that is already acknowledged. The login therefore stays provisional until a
 * barrier that began with it has passed. Until then, every change of users makes the driver review
 * it (replica_config.review_login), and the client's commands wait. Afterwards it is final, so an
 * established connection stays authenticated and pays nothing. */
#pragma once

#include "src/replica/session/session_internal.h"

/* Whether the login is provisional. Makes it final if its barrier has passed. */
static inline bool login_is_provisional(const struct replica *replica, struct session *session) {
    if (LIKELY(session->login_barrier == 0)) return false;
    if (replica_barrier_is_passed(replica, session->login_barrier)) session->login_barrier = 0;
    return session->login_barrier != 0;
}

/* For a provisional login: some commands may run anyway. */
struct verdict provisional_login_verdict(struct replica *replica, const struct session *session,
                                         const struct request *request);

static inline struct verdict check_provisional_login(struct replica *replica,
                                                     struct session *session,
                                                     const struct request *request) {
    if (!login_is_provisional(replica, session)) return verdict_run();
    return provisional_login_verdict(replica, session, request);
}

/* For a command that needs a final login: it waits, or is refused if that takes too long. */
struct verdict provisional_login_await(struct replica *replica, const struct session *session);
/* Users have changed. Requires a provisional login. */
void provisional_login_review(struct replica *replica, struct session *session);
