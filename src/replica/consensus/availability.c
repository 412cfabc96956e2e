/* availability.c: see state/availability.h. disk_watch.c keeps the state up to date. */
#include "src/replica/state/availability.h"

#include "src/replica/consensus/consensus_internal.h"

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

void replica_note_deleted_files(struct replica *replica) {
    replica->availability.files_are_deleted = true;
}

bool replica_files_are_deleted(const struct replica *replica) {
    return replica->availability.files_are_deleted;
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

/* The other members answer at this node's address, so a copy of its directory receives nothing. */
static bool is_isolated_since_start(const struct replica *replica) {
    const struct members *members = replica_members(replica);
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++)
        if (replica->availability.members[id].heard_us != 0) return false;
    return replica->state == REPLICA_RUNNING && members->count > 1;
}

bool replica_leader_is_below_floor(const struct replica *replica) {
    _Static_assert(LEVEL_FLOOR == 24, "BELOW_FLOOR_REASON names the last release");
    return !replica_has_reached_floor(replica) && replica->state == REPLICA_RUNNING &&
           replica->speaks[replica->known_leader] == LEVEL_FLOOR &&
           replica->applied_term == raft_term(replica->raft);
}

const char *replica_unavailable_error(const struct replica *replica) {
    if (replica_files_are_deleted(replica))
        return "CLUSTERDOWN this node's data files were deleted: not executed";
    if (replica_lacks_space(replica))
        return "CLUSTERDOWN this node's disk is full: this attempt was not executed";
    if (replica_outage(replica) == OUTAGE_OWN_DISK)
        return "CLUSTERDOWN this node's disk is stalled: this attempt was not executed";
    if (replica_outage(replica) == OUTAGE_DISKS)
        return "CLUSTERDOWN no majority of the nodes has a working disk: this attempt was not "
               "executed";
    if (replica_leader_is_below_floor(replica))
        return "CLUSTERDOWN not executed, because " BELOW_FLOOR_REASON;
    if (is_isolated_since_start(replica))
        return "CLUSTERDOWN no leader is known to this node: this attempt was not executed; no "
               "other member has "
               "contacted it since its start: start the others and check the network, or, to make "
               "a separate server from a copy of a data directory, stop this node and run "
               "hamok-server --dir DIR --recover";
    return "CLUSTERDOWN no leader is known to this node: this attempt was not executed";
}
