/* move.h: what `follow`, `cut-over` and `go-back` share: the connections to Redis and to the data
 * nodes, and the wait for the copy. They derive each step from the state of these servers. */
#pragma once

#include "src/admin/client/request.h"
#include "src/admin/core/copy.h"
#include "src/admin/core/view.h"

/* clang-format off */
#define SOURCE_OPTIONS \
    {"--source-user", "NAME", "the ACL user on Redis"}, \
    {"--source-cacert", "FILE", "the CA of Redis's certificate; default: those of the system"}, \
    {"--source-cert", "FILE", "a client certificate for Redis"}, \
    {"--source-key", "FILE", "its private key"}
/* clang-format on */

/* The fence adds this to min-replicas-to-write, so the original value needs no record. */
enum { FENCE = 1000 * 1000 };

/* Its min-replicas-to-write, or -1 on failure. */
int64_t remote_min_replicas(struct remote *remote);
bool remote_set_fence(struct remote *remote, bool is_on);
/* Why the cut-over could not stop the writes of this Redis, or NULL. It changes nothing. */
const char *remote_fence_obstacle(struct remote *remote);
/* The hosts of the connected Redis Sentinels, each after a space. NULL on failure. */
const char *remote_sentinels(struct remote *remote);
const char *remote_advice(const struct remote *remote);

struct move {
    const struct target *target;
    struct view view;
    struct remote *nodes, *node; /* the data nodes that have answered, and the one in use */
    size_t node_count;
    struct remote redis;
};

/* Surveys the cluster, and calls move_observe(). Call it once. */
struct move *move_open(const struct invocation *invocation, bool takes_cluster_mode);
/* The options replace those of `files`. */
struct ssl_ctx_st *move_load_tls(const struct invocation *invocation, struct tls_files files);
/* Like hamok_command(), for `follow` and `cut-over`, which need the files of move_load_tls(). */
const char *move_command(const char *const *words);
/* The commands that end the following without a fence, and with `is_forced` without a whole copy.
 */
const char *move_promotion(bool is_forced);
/* Where we reach the replica in a line slaveN of Redis's INFO. */
bool move_replica_address(const struct move *move, struct bytes line, struct address *address);
/* A file about this Redis, or NULL if the directory is not writable. In "followed", `follow` and
 * `go-back` leave its INFO, for the list of replicas. "copied" lists the users that were copied. */
const char *move_record_path(const struct move *move, const char *kind);
void move_record(const struct move *move, struct bytes info);
/* Whether `follow` has run, and no cut-over or abort has completed since. */
bool move_has_begun(const struct move *move);
/* From now on, SIGINT and the like end the program through exit(), in move_observe(). */
void move_catch_signals(void);
/* Makes node->info current, and waits for an election or a promotion that is running. */
enum copy_state move_observe(struct move *move);
/* Returns when the cluster has all writes that Redis has now, or follows nothing. It ends the
 * program after `seconds`. With 0, it also needs a working link, and waits while there is no error.
 */
enum copy_state move_await_copy(struct move *move, int seconds);

/* Ends the program unless this data node could follow Redis with our login and TLS. */
void move_check_link(const struct move *move, const struct node *node);
/* Gives it those settings. rewrite.h stores the items of move_link_settings(). */
void move_set_link(const struct move *move, const struct node *node);
const char *const *move_link_settings(const struct move *move);
/* Removes the login from the nodes, their files and the set-up. Returns the nodes that have failed.
 */
const char *move_clear_link(const struct move *move);
