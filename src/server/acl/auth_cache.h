/* auth_cache.h: the file `access` in the data directory: who may log in, as this node knew it last,
 * and which `requirepass` it has taken over.
 *
 * Until the log is read and applied again, the file judges: CONFIG SET and SHUTDOWN run while a
 * node loads. Then only who may do everything comes in.
 *
 * It also has the hashes of the last password from the configuration and from CONFIG SET. Older
 * releases detect an edited `requirepass` by them, and so does the first start after an upgrade. */
#pragma once

#include "src/server/state/server_state.h"
#include "storages/core/acl/users.h"

/* Once this node's identity is settled. Adds what the file says about the previous start. */
void auth_cache_open(struct server *server, struct startup_directory *directory);
void auth_cache_begin(struct server *server); /* after startup_begin() */
/* Instead, on a witness. It ignores the file, and leaves one from its time as a data node as it is.
 * Otherwise it records that a later start as a data node knows nothing about the users. */
void auth_cache_mark_witness(const struct server *server);
void auth_cache_destroy(struct auth_cache *cache); /* NULL is allowed; behind disk_close() */

/* What the log, or the file, tells of "default" becomes what that user is on this node, whose
 * requirepass may count. */
void auth_cache_settle(const struct server *server, struct user *user);

/* For a recovery: reads the file of the node `old`, and gives the text for the node `new`. The text
 * stays empty if there is no such file. False, with errno, if it cannot be read. */
bool auth_cache_convert(const struct identity *old, const struct identity *new,
                        struct buffer *text) MUST_USE;

/* Whether "default" needed no password in the previous run, although that had the same requirepass.
 * It only reads the file, and needs only the node's identity. */
bool auth_cache_has_ignored_password(const struct server *server);
/* Whether this start found the file, with the users of a time at which the node served. */
bool auth_cache_has_users(const struct server *server);
/* The number of changes of the users in that file, or 0 once the log has taken over. */
uint64_t auth_cache_changes(const struct server *server);
/* The file judges; and by it: */
bool auth_cache_judges(const struct server *server);
bool auth_cache_lets_in(const struct server *server); /* without a password, as "default" */
bool auth_cache_accepts(const struct server *server, struct bytes name,
                        const char digest[static PASSWORD_SIZE], uint32_t *number);

/* CONFIG SET has given this node a requirepass. */
void auth_cache_note_password(struct server *server);
/* CONFIG SET asks the log to make this one the default user's. Until it has done so, the node's own
 * stays as it is. */
void auth_cache_expect_password(struct server *server, struct bytes password);
/* Whether this node's requirepass is empty, or will be after the CONFIG SET that is under way. */
bool auth_cache_has_empty_password(const struct server *server);
/* Whether this node has a requirepass that no CONFIG SET has brought into the log. */
bool auth_cache_has_own_password(const struct server *server);
/* Before the node's requirepass is shown. */
void auth_cache_refresh_password(struct server *server);
/* At the end of each turn. */
void auth_cache_tend(struct server *server);
/* True: the completion was this module's. */
bool auth_cache_completed(struct server *server, const struct disk_completion *completion);

/* Whether the write of the users that the node has applied is complete, or has failed. */
bool auth_cache_is_current(const struct server *server);
