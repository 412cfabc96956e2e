/* status.c: see status.h. */
#include "src/server/cluster/status.h"

#include "src/server/cluster/cluster.h"
#include "src/server/cluster/conflict.h"
#include "src/server/peer/peers.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/structures/settings.h"

/* With priority 0, the core never campaigns, so it keeps the id of a leader that has gone. */
static uint32_t core_leader(const struct server *server) {
    const struct raft *raft = replica_raft(server->replica);
    if (raft == NULL || raft_declines_election(raft, server->turn_began_us)) return 0;
    return raft_leader(raft);
}

uint32_t status_leader(const struct server *server) {
    return status_interim_leader(server) != 0 ? 0 : core_leader(server);
}

uint32_t status_interim_leader(const struct server *server) {
    uint32_t leader = core_leader(server);
    return leader != 0 && replica_knows_as_witness(server->replica, leader) ? leader : 0;
}

bool status_is_leader(const struct server *server) {
    const struct raft *raft = replica_raft(server->replica);
    return raft != NULL && raft_role(raft) == RAFT_LEADER && !replica_is_witness(server->replica);
}

bool status_is_promoted(const struct server *server) {
    return (replica_restrictions(server->replica) & RESTRICT_PROMOTED) != 0;
}

bool status_takes_writes(const struct server *server) {
    return server_serves(server) && replica_outage(server->replica) == OUTAGE_NONE;
}

/* A node receives heartbeats on the leader's connections, but sends on its own. */
static bool reaches_leader(const struct server *server) {
    if (status_is_leader(server)) return true;
    struct peer_status link;
    return server->peers != NULL && peers_status(server->peers, core_leader(server), &link) &&
           link.connected;
}

bool status_is_serving(const struct server *server) {
    return status_takes_writes(server) && reaches_leader(server);
}

bool status_participates(const struct server *server) {
    if (!replica_is_witness(server->replica)) return status_is_serving(server);
    return replica_witness_status(server->replica).participates &&
           replica_outage(server->replica) == OUTAGE_NONE;
}

uint64_t status_applied_index(const struct server *server) {
    return replica_is_witness(server->replica) ? 0 : replica_applied_index(server->replica);
}

const char *status_node_role_name(bool is_witness) {
    return is_witness ? "witness" : "data";
}

const char *status_replica_name(const struct server *server, const char *replica_name) {
    return replica_is_witness(server->replica) ? "witness" : replica_name;
}

const char *status_disk_name(struct disk_report disk) {
    static const char *const names[] = {[DISK_STATE_UNKNOWN] = "unknown",
                                        [DISK_STATE_OK] = "ok",
                                        [DISK_STATE_FULL] = "full",
                                        [DISK_STATE_STALLED] = "stalled"};
    return names[disk.lacks_space ? DISK_STATE_FULL : disk.state];
}

const char *status_state_name(const struct server *server) {
    static const char *const names[] = {[REPLICA_FOUNDING] = "founding",
                                        [REPLICA_RECOVERING] = "loading",
                                        [REPLICA_RUNNING] = "up",
                                        [REPLICA_DAMAGED] = "damaged"};
    if (cluster_is_joining(server)) return "joining";
    if (replica_is_removed(server->replica)) return "removed";
    if (replica_is_halted(server->replica)) return "halted";
    if (conflict_exists(server)) return "conflict";
    struct replica_repair repair;
    replica_get_repair(server->replica, &repair);
    if (repair.is_damaged || repair.vote_is_lost) return "repairing";
    if (replica_is_unloaded(server->replica)) return "loading";
    return names[replica_state(server->replica)];
}

const char *status_role_name(const struct server *server) {
    static const char *const names[] = {"follower", "pre-candidate", "candidate", "leader"};
    const struct raft *raft = replica_raft(server->replica);
    if (raft == NULL) return "starting";
    /* Tools look for "leader" to find the node that takes their commands. */
    bool is_interim = raft_role(raft) == RAFT_LEADER && replica_is_witness(server->replica);
    return is_interim ? "interim-leader" : names[raft_role(raft)];
}

const char *status_snapshot_phase(enum replica_snapshot_phase phase) {
    static const char *const names[] = {
        [REPLICA_SNAPSHOT_LISTING] = "looking",   [REPLICA_SNAPSHOT_LOADING] = "loading",
        [REPLICA_SNAPSHOT_IDLE] = "idle",         [REPLICA_SNAPSHOT_WRITING] = "writing",
        [REPLICA_SNAPSHOT_CHECKING] = "checking", [REPLICA_SNAPSHOT_WAITING] = "waiting",
        [REPLICA_SNAPSHOT_RENAMING] = "renaming", [REPLICA_SNAPSHOT_CONFIRMING] = "confirming",
    };
    return (size_t)phase < COUNT_OF(names) && names[phase] != NULL ? names[phase] : "busy";
}
