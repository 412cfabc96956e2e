/* initial_users.h: the users in this node's files, as they are at its start. A bootstrap writes
 * those of one node to the log in a single entry: the node that the plan names (bootstrap.h), or
 * without a plan the leader. Later changes of the files are applied by edits/config_edits.h. */
#pragma once

#include "src/server/state/startup_proposal.h"

/* Reads them; false with one line in `error`. */
bool initial_users_open(struct server *server, struct buffer *error) MUST_USE;
void initial_users_close(struct server *server);

/* "name rule …" for each user that the files name. Lent until initial_users_close(). */
const struct bytes *initial_users_lines(const struct server *server, uint32_t *count);

/* For replica_config.witness_users: a witness uses its files' users itself, and writes none to the
 * log. Empty on a data node. Lent until initial_users_close(). */
struct bytes initial_users_of_witness(const struct server *server);

/* Fills in the users of this node's own plan. */
void initial_users_describe(const struct server *server, struct bootstrap_plan *plan);
/* Call this when server->plan has been set. Returns true if clients were admitted without a
 * password until now and must be authenticated again. */
bool initial_users_follow_plan(struct server *server) MUST_USE;
/* Call this after auth_cache_open(), which knows whether an earlier start left the bootstrap open.
 */
void initial_users_begin(struct server *server);
/* Whether this node expects the first users and has not applied them yet. */
bool initial_users_are_pending(const struct server *server);

extern const struct startup_proposal initial_users_proposal;
