/* logins.h: who may log in at this node: the users of the log. It may say nothing of the passwords
 * of "default" yet: then this node's own requirepass counts. */
#pragma once

#include "src/replica/state/witness.h"
#include "storages/core/acl/user_kills.h"

struct server;
struct session;
struct user;

/* Whether this node has no basis for deciding if its cluster requires a login. A node that only
 * lags has one: the users that it knew last. */
bool logins_lack_users(const struct server *server);
/* Whether the client has shown no credentials, and the node has not caught up since it connected.
 */
bool logins_is_unconfirmed(const struct session *session);
/* The error for a request that is refused for one of these two reasons. */
const char *logins_unknown_error(const struct server *server);

/* This node has applied what the log tells of users; until then it can't say who they are. */
bool server_knows_users(const struct server *server);
/* What "default" is on this node; the caller clears it. */
void logins_take_default(const struct server *server, struct user *user);
/* A witness whose own default user lets any client do everything must not be a way around the
 * cluster's users. For such a witness this is replica_cluster_access(), and nobody can log in as
 * "default" while that is RESTRICTED. For every other node it is OPEN. */
enum cluster_access logins_witness_access(const struct server *server);
/* The default user has a password. */
bool server_has_password(const struct server *server);
/* Whoever connects is logged in, as "default". */
bool server_lets_in(const struct server *server);
/* Whether the password lets somebody in under this name; then *number is the user's. Takes as long
 * if there is no such user. */
bool server_accepts(const struct server *server, struct bytes name, struct bytes password,
                    uint32_t *number);

/* What a connection keeps of the password that has just been accepted for this user. */
struct used_password logins_note_password(const struct server *server, uint32_t number,
                                          struct bytes password);
/* Whether this node knows that the user no longer has that password. */
bool logins_is_password_removed(const struct server *server, uint32_t number,
                                const struct used_password *used);

/* Whether the applied users accept that login. While the node replays its log, the result can
 * change in both directions. */
bool logins_still_accept(const struct server *server, uint32_t number,
                         const struct used_password *used);

/* Whether there is such a user, who may log in. */
bool server_knows(const struct server *server, struct bytes name, uint32_t *number);

struct command_call;
/* CONFIG SET requirepass: the log makes it the default user's password. */
void logins_propose_password(struct command_call *call, struct bytes password);
