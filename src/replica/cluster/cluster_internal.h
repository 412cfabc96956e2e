/* cluster_internal.h: membership, liveness and key usage on other nodes. */
#pragma once

#include "src/replica/session/session_internal.h"

enum { CHANGES_MAX = 16 };

/* A change of the members that was asked for on this node. */
struct open_change {
    uint64_t ticket; /* 0: free */
    struct replica_change change;
    struct replica_change_status status;
    uint64_t since_us, asked_us; /* asked: the leader, last; 0: not yet */
    uint64_t pinned_basis;       /* see replica_pin_change(); 0: none */
};

/* Leader that needs a read index: a node's newest question about a change. */
struct doubt {
    uint64_t ticket;
    uint64_t context; /* of the read index that was asked for when it came; 0: there is none */
};
/* Leader: who is to come in another one's place, for as long as somebody asks about it. */
struct awaited_member {
    struct member member; /* host, port, replaces; replaces 0: free */
    uint64_t until_us;
};

/* rejoin.c: how fast the cluster assigns ids. */
struct id_rate {
    uint32_t last_id;  /* of the newest committed configuration; 0: none seen yet */
    uint64_t empty_us; /* when the leaky bucket will be empty */
};

/* changes.c */
struct membership {
    bool members_changed; /* to be told to the driver */
    uint32_t known;       /* the members of the last configuration, as bits 1 << id */
    struct open_change changes[CHANGES_MAX];
    struct awaited_member awaited[CHANGES_MAX];
    uint64_t next_ticket;
    struct doubt doubts[RAFT_NODES_MAX + 1]; /* by the node that asks */
    struct id_rate id_rate;
};

/* eviction_poll.c */
struct eviction_poll {
    uint32_t uses_awaited; /* bits 1 << id: eviction_poll.c */
    uint64_t uses_asked_us;
};

/* --- announcements.c -------------------------------------------------------------------------- */
void replica_announce_leader(struct replica *replica, const struct entry_header *first_entry);
void replica_announce_members(struct replica *replica, const struct members *members);

/* --- liveness.c ------------------------------------------------------------------------------- */
/* Leader: says whom it hears, if clients wait, and whose clients are given up. Without a leader for
 * as long a node gives up its own. */
void replica_tend_liveness(struct replica *replica);
/* Leader: the available nodes that have not been silent for some heartbeats, as bits 1 << id. */
uint32_t replica_nodes_in_touch(const struct replica *replica);
void replica_tell_heard(struct replica *replica, bool begins);
void replica_apply_heard(struct replica *replica, struct bytes body);
void replica_apply_release(struct replica *replica, struct bytes body);

/* --- eviction_poll.c -------------------------------------------------------------------------- */
enum error replica_send_key_usage(struct replica *replica, uint32_t from, struct bytes names);
enum error replica_receive_key_usage(struct replica *replica, uint32_t from, struct bytes uses);

/* --- rejoin.c --------------------------------------------------------------------------------- */
void rejoin_count_ids(struct replica *replica); /* after each change of the configuration */

/* --- changes.c -------------------------------------------------------------------------------- */
/* The core's configuration is another one. */
void replica_note_members(struct replica *replica);
/* Applied: origins of nodes that are no members any more are closed. */
void replica_apply_members(struct replica *replica, const struct members *members);
/* Ends the changes asked for here that this committed configuration shows as made. */
void replica_settle_changes(struct replica *replica, const struct members *members);
/* The change applies only to the configuration now in force, and ends as LATE with any other. */
void replica_pin_change(struct replica *replica, uint64_t ticket);
bool member_is_at(const struct member *member, const struct member *place); /* by host and port */
/* Asks about open changes once more. */
void replica_tend_changes(struct replica *replica);
uint64_t replica_changes_deadline_us(const struct replica *replica);
enum error replica_accept_change(struct replica *replica, uint32_t from,
                                 struct bytes body) MUST_USE;
enum error replica_receive_changed(struct replica *replica, uint32_t from,
                                   struct bytes body) MUST_USE;
