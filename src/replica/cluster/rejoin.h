/* rejoin.h: decides whether an empty node that asks to join replaces the member at its address
 * (raft-replace-lost).
 *
 * The node never gets the old identity, whose votes it has forgotten. It joins as a learner under a
 * new one, and joint consensus removes the old member when the learner has caught up. Each step
 * needs the old quorum, so a wrong decision cannot lose a write. */
#pragma once

#include "src/replica/state/replica.h"

/* Replacements are automatic while the cluster assigns one id per interval, apart from a burst. */
enum { REJOIN_BURST = 8, REJOIN_INTERVAL_US = 60 * 1000 * 1000 };

/* Why a node at a member's address is left to the operator. */
#define REJOIN_OBSTACLES(X)                                                                        \
    X(NONE, "")                                                                                    \
    X(OFF_ON_NODE, "the new node was started without it")                                          \
    X(OFF_ON_MEMBER, "it is not set on the member that was asked")                                 \
    X(UNCONFIRMED, "the new node is not the only one that answers at that address")                \
    X(OTHER_ROLE, "the new node's raft-role differs from the member's")                            \
    X(OTHER_REPLACEMENT, "a replacement at another address is in progress")                        \
    X(RATE, "too many nodes have joined recently; it applies again within a minute")
enum rejoin_obstacle {
#define REJOIN_ENUMERATOR(name, text) REJOIN_OBSTACLE_##name,
    REJOIN_OBSTACLES(REJOIN_ENUMERATOR)
#undef REJOIN_ENUMERATOR
};
const char *rejoin_obstacle_text(enum rejoin_obstacle obstacle);

struct rejoin_request {
    struct member node; /* its uuid, and its address as the members spell it */
    bool is_witness;
    bool is_on_for_node, is_on_for_member; /* raft-replace-lost, there and here */
    bool is_confirmed; /* a probe of that address has returned this uuid, and no other */
};

enum rejoin_action {
    REJOIN_JOIN,    /* an ordinary request, which the leader refuses at a member's address */
    REJOIN_WAIT,    /* the members are changing; there is no ticket */
    REJOIN_REMOVE,  /* `lost` is a learner, which has to go first */
    REJOIN_REPLACE, /* `lost` is a voter */
};
struct rejoin_step {
    enum rejoin_action action;
    uint32_t lost;
    enum rejoin_obstacle obstacle; /* of REJOIN_JOIN */
    uint64_t ticket;               /* as from replica_change_members() */
};

/* Requests the next change for this node. Call it again when that change has ended, until the node
 * is in the committed configuration. The replica must be running. */
struct rejoin_step rejoin_advance(struct replica *replica, const struct rejoin_request *request,
                                  struct replica_moment moment);

/* Whether this node votes, and the change that made it a voter is complete. Until then, the quorum
 * may still need the member that it replaces, so no other member can be spared. */
bool rejoin_is_established_voter(const struct replica *replica);
