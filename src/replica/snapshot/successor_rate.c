/* successor_rate.c: keeps a data follower close to a leader that commits with witnesses.
 *
 * A leader and its witnesses can be a quorum, so nothing else ties the leader to the pace of the
 * node that would succeed it. If the best data follower is a whole window behind and is not
 * gaining, the leader halves the write rate in each window, down to an eighth. A follower that
 * does not catch up within WINDOWS_MAX is left alone for PAUSE_WINDOWS, so a failing node cannot
 * keep the cluster slow. */
#include "src/replica/snapshot/snapshot_internal.h"

enum {
    WINDOW_MIN_US = 1000 * 1000,
    WINDOWS_MAX = 10,
    PAUSE_WINDOWS = 60,
    HALVINGS_MAX = 3,
#ifdef HAMOK_TINY_LIMITS
    RATE_MIN = 4 << 10,
#else
    RATE_MIN = 1 << 20, /* bytes per second; a follower that lags at less has another problem */
#endif
};

static uint64_t window_us(const struct replica *replica) {
    uint64_t elections_us = 2 * replica->config.raft.election_us;
    return elections_us > WINDOW_MIN_US ? elections_us : WINDOW_MIN_US;
}

/* Leaves out followers that catch_up.c tracks, which have a slowdown of their own. */
static bool find_successor(const struct replica *replica, struct raft_peer_status *best) {
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica->raft, peers, RAFT_NODES_MAX);
    uint32_t data_voters = replica_data_voters(replica);
    best->id = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct raft_peer_status *peer = &peers[i];
        bool follows = (data_voters & 1u << peer->id) != 0 && peer->match_index > 0 &&
                       peer->state != RAFT_PEER_SNAPSHOT && (peer->unfit & RAFT_UNFIT_FULL) == 0 &&
                       replica_peer_is_available(replica, peer) &&
                       replica->catch_ups->nodes[peer->id].report.phase == CATCH_UP_NONE;
        if (follows && (best->id == 0 || peer->match_index > best->match_index)) *best = *peer;
    }
    return best->id != 0;
}

static void slow_down(struct replica *replica, uint32_t node) {
    struct successor_pace *pace = replica->successor_pace;
    if (pace->node == 0) {
        double seconds = (double)(replica->now.now_us - pace->window_began_us) / 1e6;
        pace->full_rate =
            (uint64_t)((double)(replica->snapshots.log_bytes - pace->log_bytes) / seconds);
        pace->halvings = pace->windows = 0;
        if (pace->full_rate <= RATE_MIN) return;
        replica->statistics.successor_slowdowns++;
    }
    pace->node = node;
    if (pace->halvings < HALVINGS_MAX) pace->halvings++;
}

static void begin_window(struct replica *replica, uint64_t missing_bytes) {
    struct successor_pace *pace = replica->successor_pace;
    pace->window_began_us = replica->now.now_us;
    pace->last_index = raft_last_index(replica->raft);
    pace->log_bytes = replica->snapshots.log_bytes;
    pace->missing_bytes = missing_bytes;
}

static void end_window(struct replica *replica, const struct raft_peer_status *successor) {
    struct successor_pace *pace = replica->successor_pace;
    uint64_t missing_bytes = journal_bytes_after(replica->journal, successor->match_index);
    bool falls_behind =
        successor->match_index < pace->last_index && missing_bytes >= pace->missing_bytes;
    if (falls_behind && replica->now.now_us >= pace->paused_until_us)
        slow_down(replica, successor->id);
    if (pace->node != 0 && ++pace->windows > WINDOWS_MAX) {
        pace->node = 0;
        pace->paused_until_us = replica->now.now_us + PAUSE_WINDOWS * window_us(replica);
    }
    begin_window(replica, missing_bytes);
}

uint64_t successor_write_rate(struct replica *replica) {
    struct successor_pace *pace = replica->successor_pace;
    struct raft_peer_status successor;
    if (LIKELY(replica->roles.in_effect == 0) || !replica->leading ||
        !find_successor(replica, &successor)) {
        pace->node = 0;
        pace->last_index = 0; /* The next window only measures. */
        return DISK_UNLIMITED;
    }
    if (pace->node != 0 && successor.match_index >= pace->last_index) pace->node = 0;
    if (replica->now.now_us - pace->window_began_us >= window_us(replica))
        end_window(replica, &successor);
    if (pace->node == 0) return DISK_UNLIMITED;
    uint64_t rate = pace->full_rate >> pace->halvings;
    return rate > RATE_MIN ? rate : RATE_MIN;
}

uint32_t replica_paced_successor(const struct replica *replica) {
    return replica->successor_pace->node;
}
