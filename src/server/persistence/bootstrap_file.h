/* bootstrap_file.h: builds this node's bootstrap plan (bootstrap_plan.h) and stores the merged one.
 *
 * The merged plan is stored in the file `bootstrap` before the node's identity, so that it survives
 * a crash. It is removed once the log contains the users and the settings. There is no such file if
 * all nodes have the same configuration and no backup is restored. The first leader then uses its
 * own files. A node with the directive `replicaof` keeps the file in that case too, so that a
 * restart cannot lose the directive before it is in the log. */
#pragma once

#include "src/server/config/bootstrap_plan.h"
#include "src/server/state/server_state.h"

struct rdb_reader;

/* Returns this node's plan, with the settings of its files. The caller adds the users. */
struct bootstrap_plan *bootstrap_open(struct server *server);
void bootstrap_close(struct server *server);

/* After reading a dump with `keeps_configuration`: loads the backup's users into `storages` and
 * adds its settings to this node's plan. Returns false if the users are corrupt. */
bool bootstrap_take_backup(struct server *server, const struct rdb_reader *reader,
                           struct storages *storages) MUST_USE;
/* The same for the backup's change feeds. */
bool bootstrap_take_feeds(struct server *server, const struct rdb_reader *reader,
                          struct storages *storages) MUST_USE;
/* The programs that wrote the initial data expect the replies of their server. Plans that
 * `redis-compatibility`, unless a configuration or the backup has the setting. */
void bootstrap_prefer_replies(struct server *server, bool is_redis_8);
/* The initial data uses these modules. They and those that they imply are on, unless the
 * configuration or a backup has a value. */
void bootstrap_need_modules(struct server *server, uint8_t modules);
const struct bootstrap_plan *bootstrap_own_plan(const struct server *server);

/* Merges and stores the plans of all nodes of `identity`, or removes the file if `plans` is NULL.
 * Call it before that identity is stored. Returns false with one line in `error`. */
bool bootstrap_store(struct server *server, const struct identity *identity,
                     const struct bootstrap_plan *plans, struct buffer *error) MUST_USE;
/* Lends the stored plan, or NULL if there is none. Returns false with one line in `error` if
 * the file cannot be used. */
bool bootstrap_load(struct server *server, const struct bootstrap_plan **plan,
                    struct buffer *error) MUST_USE;
