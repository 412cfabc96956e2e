/* durability.c: how far this node has synced its log, and which other nodes sync theirs.
 *
 * An acknowledgement in Raft means "synced", except from a node with raft-fsync no. Such a node
 * says so when a link comes up, and again before each periodic clock packet, because packets may be
 * lost. Other nodes send nothing. */
#include "src/replica/consensus/consensus_internal.h"

/* A peer that sends its clock this long after its last notice was restarted with syncs. */
enum { NOTICE_LIFETIME_US = 10 * 1000 * 1000 };

void replica_tell_unsynced(struct replica *replica, uint32_t peer) {
    if (replica->config.sync == JOURNAL_SYNC_ALWAYS || peer == replica->config.raft.id) return;
    replica_send(replica, packet_create(peer, false, PACKET_UNSYNCED), 0);
}

enum error replica_receive_unsynced(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != 0) return ERROR_MALFORMED;
    replica->unsynced_until_us[from] = replica->now.now_us + NOTICE_LIFETIME_US;
    return ERROR_NONE;
}

void replica_expire_unsynced(struct replica *replica, uint32_t peer) {
    if (replica->now.now_us >= replica->unsynced_until_us[peer])
        replica->unsynced_until_us[peer] = 0;
}

uint32_t replica_syncing_peers(const struct replica *replica) {
    /* Its peers most likely have the same setting, and may not have said so yet. */
    if (replica->config.sync != JOURNAL_SYNC_ALWAYS) return 0;
    uint32_t peers = 0;
    for (uint32_t peer = 1; peer <= RAFT_NODES_MAX; peer++)
        if (replica->unsynced_until_us[peer] == 0) peers |= 1u << peer;
    return peers;
}

/* A node that stops no longer passes truncations on to its journal, so the core limits this too. */
uint64_t replica_synced_index(const struct replica *replica) {
    if (replica->state != REPLICA_RUNNING) return 0;
    uint64_t written = raft_persisted_index(replica->raft);
    uint64_t synced = journal_synced_index(replica->journal);
    return synced < written ? synced : written;
}

bool replica_sync_through(struct replica *replica, uint64_t index) {
    if (replica_synced_index(replica) >= index) return true;
    if (replica->state != REPLICA_RUNNING) return false;
    if (replica->config.is_memory_only) return true; /* There is nothing to wait for. */
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_SYNC_NOT_AWAITED))
        return raft_persisted_index(replica->raft) >= index;
    journal_request_sync(replica->journal, index);
    return false;
}
