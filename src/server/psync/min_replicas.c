/* min_replicas.c: see min_replicas.h. */
#include "src/server/psync/min_replicas.h"

#include "src/server/cluster/node_figures.h"
#include "src/server/psync/psync.h"
#include "src/server/replication/source.h"

static bool lacks_replicas(const struct server *server) {
    int64_t wanted = CONFIG_NUMBER(&server->config, MIN_REPLICAS_TO_WRITE);
    int64_t lag_s = CONFIG_NUMBER(&server->config, MIN_REPLICAS_MAX_LAG);
    if (wanted == 0 || lag_s == 0 || replica_is_witness(server->replica) ||
        replica_state(server->replica) != REPLICA_RUNNING ||
        source_is_followed(server_source(server)))
        return false;
    struct node_figures nodes[RAFT_NODES_MAX];
    uint32_t voters = 0, others = 0;
    for (uint32_t i = node_figures_list(server, nodes); i-- > 0;) {
        voters += nodes[i].standing == RAFT_VOTER;
        others += !nodes[i].is_self && nodes[i].is_available;
    }
    /* No write commits without a majority, so a missing quorum keeps its own error. */
    if (others < voters / 2) others = voters / 2;
    return others + psync_count_current(server, (uint64_t)lag_s) < wanted;
}

void min_replicas_update(struct server *server) {
    bool lacked = server->lacks_replicas;
    server->lacks_replicas = server->startup->has_served && lacks_replicas(server);
    if (server->lacks_replicas && !lacked)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Accepting writes with fewer replicas than min-replicas-to-write: a write needs "
                 "only a majority of the members. Add members, or lower the setting");
}
