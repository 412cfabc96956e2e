/* availability.c: see state/availability.h. disk_watch.c keeps the state up to date. */
#include "src/replica/state/availability.h"

#include "src/replica/state/replica_internal.h"

uint32_t replica_available_nodes(const struct replica *replica, uint32_t reachable) {
    return reachable & ~replica->availability.stalled;
}

struct disk_report replica_disk_report(const struct replica *replica, uint32_t node) {
    CHECK(node <= RAFT_NODES_MAX);
    return replica->availability.members[node].disk;
}

bool replica_lacks_space(const struct replica *replica) {
    return replica_disk_report(replica, replica->config.raft.id).lacks_space;
}

const char *disk_report_fault(struct disk_report disk) {
    return disk.lacks_space ? "full" : "stalled";
}

enum replica_outage replica_outage(const struct replica *replica) {
    return replica->availability.outage;
}

uint64_t replica_uncommitted_us(const struct replica *replica) {
    return replica->availability.commit.waited_us;
}

bool replica_is_sidelined(const struct replica *replica) {
    return replica->availability.is_sidelined;
}

const char *replica_unavailable_error(const struct replica *replica) {
    if (replica_lacks_space(replica)) return "CLUSTERDOWN this node's disk is full: not executed";
    if (replica_outage(replica) == OUTAGE_OWN_DISK)
        return "CLUSTERDOWN this node's disk is stalled: not executed";
    if (replica_outage(replica) == OUTAGE_DISKS)
        return "CLUSTERDOWN no majority of the nodes has a working disk: not executed";
    return "CLUSTERDOWN no leader is known to this node: not executed";
}
