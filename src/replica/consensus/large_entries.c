/* large_entries.c: see large_entries.h. */
#include "src/replica/consensus/large_entries.h"

#include "base/memory.h"
#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/consensus/held_writes.h"

enum {
    /* An entry within this share of the room is no more than the entries of a lagging follower. */
    SMALL_SHARE = 8,
    /* The gate has granted the other two thirds to new writes. */
    FETCH_SHARE = 3,
    /* What a fetch holds besides the entry. The reserve is for that. */
    FETCH_BUFFER_BYTES = 4 * CHUNK_SIZE,
    /* The packet may be a gateway's batch, which would be repeated in vain: see STATUS_NO_ROOM. */
    LACK_REPORTED_US = 1000 * 1000,
};

uint64_t large_entries_measure_room(const struct replica *replica, uint64_t bytes) {
    const struct replica_config *config = &replica->config;
    return config->measure_room == NULL ? UINT64_MAX : config->measure_room(config->driver, bytes);
}

/* A witness reads the bodies of small entries only. */
bool large_entries_make_room(struct replica *replica, uint64_t bytes) {
    const struct replica_config *config = &replica->config;
    if (large_entries_measure_room(replica, bytes) >= bytes) return true;
    if (replica->raft != NULL) {
        raft_shorten_tail(replica->raft, 0);
        /* The commit of the entries that it holds may depend on the new one. */
        if (config->is_witness) raft_drop_bodies(replica->raft, CHUNK_SIZE);
    }
    if (config->make_room != NULL) config->make_room(config->driver, bytes);
    if (config->expect_room != NULL) config->expect_room(config->driver, (int64_t)bytes / 5 * 6);
    return large_entries_measure_room(replica, bytes) >= bytes;
}

static uint64_t allocated_for(size_t bytes) {
    return memory_round_up(sizeof(struct chunk) + bytes);
}

/* The apply copies an entry's arguments before it frees the entry. */
static uint64_t largest_unapplied(const struct replica *replica) {
    size_t largest = 0;
    struct entry entry;
    for (uint64_t index = replica->applied_index + 1; raft_entry_at(replica->raft, index, &entry);
         index++)
        if (entry_size(entry.image) > largest) largest = entry_size(entry.image);
    return allocated_for(largest);
}

enum large_packet replica_expect_large_packet(struct replica *replica, size_t bytes) {
    if (replica->state != REPLICA_RUNNING) return LARGE_PACKET_DISCARD;
    /* The memory that is free now is for the data that it loads. */
    if (replica->is_unloaded && bytes > replica->config.raft.tail_bytes_max)
        return LARGE_PACKET_DISCARD;
    uint64_t needed = allocated_for(bytes);
    if (needed <= large_entries_measure_room(replica, needed) / SMALL_SHARE)
        return LARGE_PACKET_READ;
    if (!replica->config.is_witness) {
        /* The entry was admitted for the state after those entries. A halted node needs the
         * decision, which comes later. */
        bool lags = !replica->leading && !replica_is_halted(replica) &&
                    replica->applied_index < raft_commit_index(replica->raft);
        if (lags) return LARGE_PACKET_WAIT;
        needed += largest_unapplied(replica);
    }
    large_entries_make_room(replica, needed);
    uint64_t room = large_entries_measure_room(replica, needed);
    if (needed <= room) return LARGE_PACKET_READ;
    held_writes_yield_to_packet(replica, needed - room);
    replica->free_memory.lacks_room_until_us = replica->now.now_us + LACK_REPORTED_US;
    return LARGE_PACKET_WAIT;
}

/* A data node can send a snapshot instead, but a witness cannot write one. So a witness must be
 * able to read back whatever it had the room to receive. */
static bool may_fetch_for_peer(struct replica *replica, uint64_t bytes) {
    if (!replica->config.is_witness)
        return bytes <= large_entries_measure_room(replica, bytes) / FETCH_SHARE;
    large_entries_make_room(replica, bytes);
    uint64_t room = large_entries_measure_room(replica, bytes);
    return bytes <= room || bytes - room <= FETCH_BUFFER_BYTES;
}

bool large_entries_answer_journal(struct replica *replica) {
    struct journal_demand demand = journal_demand(replica->journal);
    if (LIKELY(demand.bytes == 0)) return false;
    if (demand.node == 0 && replica->snapshots.log_differs) { /* The recovery discards this log. */
        journal_answer_demand(replica->journal, false);
        return true;
    }
    uint64_t bytes = allocated_for(demand.bytes);
    /* A replay has the state for which the entry was admitted. */
    bool replays = demand.node == 0 || demand.node == replica->config.raft.id;
    if (replays) large_entries_make_room(replica, bytes);
    journal_answer_demand(replica->journal, replays || may_fetch_for_peer(replica, bytes));
    return true;
}
