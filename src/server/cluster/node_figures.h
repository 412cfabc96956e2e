/* node_figures.h: what this node knows of each member, for INFO raft, RAFT STATUS and kin. */
#pragma once

#include "src/replica/state/availability.h"
#include "src/server/state/server_state.h"

struct node_figures {
    struct member member;
    enum raft_standing standing;
    bool is_self, is_witness;
    bool is_leader;    /* never a witness */
    bool is_connected; /* what this node sends to it arrives */
    bool is_encrypted; /* and by TLS */
    bool is_reachable; /* connected, and not silent for seconds */
    /* Reachable, and its disk is not stalled. Use this to decide whether a member is there; a
     * caller may in addition accept less silence. */
    bool is_available;
    struct disk_report disk;
    uint64_t connects, connect_errors;
    uint32_t protocol; /* that is spoken with it; 0: none yet */
    /* While this node leads; of another member. */
    bool is_followed;
    bool is_online; /* it answers, so WAIT can count on it, and INFO and ROLE list a data node */
    enum raft_peer_state state;
    uint64_t match_index; /* durable there up to this entry */
    uint64_t lag_entries, lag_bytes, lag_ms;
    uint64_t round_trip_us; /* of heartbeats, smoothed; 0: none was answered yet */
    uint64_t silent_us;     /* since it was heard of last */
};

/* Of the members in force (before the log is read, of those last seen), in the order of their ids;
 * returns how many. */
uint32_t node_figures_list(const struct server *server,
                           struct node_figures figures[RAFT_NODES_MAX]);
/* The same without the witnesses: the nodes that clients and other shards may be told about. */
uint32_t node_figures_list_data(const struct server *server,
                                struct node_figures figures[RAFT_NODES_MAX]);
