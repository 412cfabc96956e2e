/* durability.c: which nodes have synced an entry, for WAITAOF.
 *
 * An acknowledgement in Raft means "synced", except from a node with raft-fsync no. Such a node
 * says so repeatedly, because packets may be lost. Other nodes send nothing. */
#include "src/replica/consensus/consensus_internal.h"

/* A connected peer that has not repeated its notice for this long was restarted with syncs. */
enum { NOTICE_LIFETIME_US = 10 * 1000 * 1000 };

void replica_tell_unsynced(struct replica *replica, uint32_t peer) {
    if (replica->config.sync_shared == JOURNAL_SYNC_ALWAYS || peer == replica->config.raft.id)
        return;
    replica_send(replica, packet_create(peer, false, PACKET_UNSYNCED), 0);
}

enum error replica_receive_unsynced(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != 0) return ERROR_MALFORMED;
    replica->unsynced_until_us[from] = replica->now.now_us + NOTICE_LIFETIME_US;
    return ERROR_NONE;
}

uint32_t replica_syncing_peers(const struct replica *replica) {
    /* Its peers most likely have the same setting, and may not have said so yet. */
    if (replica->config.sync_shared != JOURNAL_SYNC_ALWAYS) return 0;
    uint32_t peers = 0;
    for (uint32_t peer = 1; peer <= RAFT_NODES_MAX; peer++) {
        uint64_t until_us = replica->unsynced_until_us[peer];
        if (until_us == 0 || (replica->link_up[peer] && replica->now.now_us >= until_us))
            peers |= 1u << peer;
    }
    return peers;
}

bool replica_has_synced(const struct replica *replica, uint64_t index, uint64_t *ticket) {
    if (replica->state != REPLICA_RUNNING) return false;
    if (*ticket == 0) {
        struct raft_status status;
        raft_get_status(replica->raft, &status);
        if (status.persisted_index < index) return false;
        *ticket = journal_written_number(replica->journal);
    }
    return journal_synced_number(replica->journal) >= *ticket;
}
