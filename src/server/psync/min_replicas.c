/* min_replicas.c: see min_replicas.h. */
#include "src/server/psync/min_replicas.h"

#include "src/server/cluster/node_figures.h"
#include "src/server/psync/psync.h"
#include "src/server/replication/source.h"
#include "storages/core/command/restrictions.h"

struct replica_counts {
    uint32_t present;
    uint32_t assured;  /* while writes commit: a missing quorum has its own error */
    uint32_t possible; /* with all members up */
};

static struct replica_counts count_replicas(const struct server *server) {
    struct node_figures nodes[RAFT_NODES_MAX];
    uint32_t voters = 0, others = 0, available = 0;
    for (uint32_t i = node_figures_list(server, nodes); i-- > 0;) {
        voters += nodes[i].standing == RAFT_VOTER;
        others += !nodes[i].is_self;
        available += !nodes[i].is_self && nodes[i].is_available;
    }
    uint32_t own =
        psync_count_current(server, (uint64_t)CONFIG_NUMBER(&server->config, MIN_REPLICAS_MAX_LAG));
    return (struct replica_counts){
        .present = own + available,
        .assured = own + (available < voters / 2 ? voters / 2 : available),
        .possible = own + others,
    };
}

bool min_replicas_is_on(const struct server *server) {
    return CONFIG_NUMBER(&server->config, MIN_REPLICAS_TO_WRITE) != 0 &&
           CONFIG_NUMBER(&server->config, MIN_REPLICAS_MAX_LAG) != 0 &&
           !replica_is_witness(server->replica);
}

uint32_t min_replicas_count(const struct server *server) {
    return count_replicas(server).present;
}

bool min_replicas_refuses_writes(const struct server *server) {
    return (replica_restrictions(server->replica) & RESTRICT_WRITES) != 0;
}

static bool accepts_writes(const struct server *server) {
    return server->startup->has_served && replica_state(server->replica) == REPLICA_RUNNING &&
           storages_read_only_error(replica_storages(server->replica)) == NULL &&
           !min_replicas_refuses_writes(server);
}

void min_replicas_update(struct server *server) {
    const struct config_value *wanted = &server->config.values[CONFIG_MIN_REPLICAS_TO_WRITE_ROW];
    bool is_on = min_replicas_is_on(server);
    bool lacked = server->lacks_replicas, refused = min_replicas_refuses_writes(server);
    struct replica_counts counts = is_on ? count_replicas(server) : (struct replica_counts){0};
    replica_restrict(server->replica, RESTRICT_WRITES,
                     is_on && wanted->is_from_client && counts.possible < wanted->number);
    server->lacks_replicas = is_on && accepts_writes(server) && counts.assured < wanted->number;
    if (min_replicas_refuses_writes(server) && !refused)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Refusing the writes of this node's clients, because min-replicas-to-write cannot "
                 "be met. Other nodes still accept writes");
    if (server->lacks_replicas && !lacked)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Accepting writes with fewer replicas than min-replicas-to-write: a write needs "
                 "only a majority of the members. Add members, or lower the setting");
}
