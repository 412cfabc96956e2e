/* rejections.h: error replies to requests that are not executed. */
#pragma once

#include "src/replica/state/replica_internal.h"

/* For the error in session->parser. The connection ends after its earlier replies. */
void reject_protocol_error(struct replica *replica, struct session *session);

/* For an unknown command, or a wrong number of arguments. */
void reject_unresolved(struct replica *replica, struct session *session,
                       const struct request *request);

/* For a command that the admission has refused. */
void reject_refused(struct replica *replica, struct session *session, const struct request *request,
                    struct verdict refusal);
