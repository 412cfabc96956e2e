/* min_replicas.c: see min_replicas.h. */
#include "src/server/psync/min_replicas.h"

#include "src/server/cluster/node_figures.h"
#include "src/server/cluster/profiles.h"
#include "src/server/psync/psync.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/structures/settings.h"

static int64_t wanted(const struct server *server) {
    return storages_settings(replica_storages(server->replica))->min_replicas_to_write;
}

bool min_replicas_is_on(const struct server *server) {
    return wanted(server) != 0 && replica_possible_replicas(server->replica) >= 0;
}

uint32_t min_replicas_count(const struct server *server) {
    struct node_figures nodes[RAFT_NODES_MAX];
    uint32_t count = profiles_redis_replicas(server);
    for (uint32_t i = node_figures_list(server, nodes); i-- > 0;)
        count += !nodes[i].is_self && nodes[i].is_available;
    return count;
}

bool min_replicas_refuses_writes(const struct server *server) {
    return (replica_restrictions(server->replica) & RESTRICT_WRITES) != 0;
}

void min_replicas_update(struct server *server) {
    uint64_t lag = (uint64_t)CONFIG_NUMBER(&server->config, MIN_REPLICAS_MAX_LAG);
    profiles_set_redis_replicas(server, psync_count_current(server, lag));
    replica_set_redis_replicas(server->replica,
                               lag == 0 ? REPLICAS_NOT_COUNTED : profiles_redis_replicas(server));
    bool lacked = server->lacks_replicas;
    server->lacks_replicas = server_serves(server) ? min_replicas_refuses_writes(server) : lacked;
    if (server->lacks_replicas && !lacked)
        log_line(
            &server->log, LOG_LEVEL_WARNING,
            "Refusing writes, because min-replicas-to-write is %lld, and the other members and "
            "Redis replicas are only %lld: add members, or lower it with CONFIG SET",
            (long long)wanted(server), (long long)replica_possible_replicas(server->replica));
}
