/* former_role.h: the first start in the directory of a Redis that was not a standalone master.
 *
 * The data of a replica may be stale, and a node of a Redis Cluster has only some of the keys.
 * Serving either as a master of all keys would lose or split data without an error. */
#pragma once

#include "src/server/state/server_state.h"

/* For a directory without an identity. `data` is the dump or AOF to import, or NULL. Returns false
 * with one line in `error` if this is a node of a Redis Cluster that has other masters. */
bool former_role_check_cluster(const struct server *server, const char *data,
                               struct buffer *error) MUST_USE;

/* With the directive `replicaof`, makes the imported `storages` follow that server. The first
 * snapshot then names the source, so no node accepts a write, whenever it is restarted. Returns
 * false with one line in `error` if the cluster could not follow. */
bool former_role_follow(const struct server *server, struct storages *storages,
                        struct buffer *error) MUST_USE;
