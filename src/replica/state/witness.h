/* witness.h: the roles of the members, and what a driver may ask about a witness.
 *
 * A witness is a member with the ordinary log and snapshot files. It loads no data and runs no
 * command, so its keyspace is empty and replica_applied_index() is only the index up to which it
 * has scanned the log. The role is replica_config.is_witness, and is not in the configuration.
 * See docs/internals/consensus.md#witnesses.
 *
 * Sets of nodes are bits 1 << id. */
#pragma once

#include "base/bytes.h"

struct replica;
struct source_state;

/* Injected bugs, by which the simulator proves that it finds them. Bits of
 * replica_config.planted_witness, which is 0 in every build that serves. */
enum witness_planted {
    WITNESS_PLANTED_UNSYNCED = 1 << 0,      /* it compacts before the fetched file is durable */
    WITNESS_PLANTED_OLDER_FILE = 1 << 1,    /* it adopts any snapshot, even an older one */
    WITNESS_PLANTED_DROPS_SUFFIX = 1 << 2,  /* it compacts up to the scanned index */
    WITNESS_PLANTED_ACCEPTS_BATCH = 1 << 3, /* it counts as an ordinary leader */
    WITNESS_PLANTED_WALL_STAMP = 1 << 4,    /* it stamps its entry with its wall clock */
    WITNESS_PLANTED_NO_ORIGIN = 1 << 5,     /* it opens no origin */
    WITNESS_PLANTED_REPORTS_SCAN = 1 << 6,  /* it reports its scanned index as applied */
    WITNESS_PLANTED_DIGEST_VOTER = 1 << 7,  /* it counts as a voter for digests */
    WITNESS_PLANTED_VOID_PROMISE = 1 << 8,  /* its promise is void once it is a data node */
};

bool replica_is_witness(const struct replica *replica);
/* The members that are known to be witnesses, this node included. A member's own report counts
 * while its link is up; otherwise the role with which it last opened an origin. */
uint32_t replica_witnesses(const struct replica *replica);

static inline bool replica_knows_as_witness(const struct replica *replica, uint32_t node) {
    return (replica_witnesses(replica) & 1u << node) != 0;
}

/* The leader if it is a data node; otherwise 0, as if there were none. A witness also returns 0
 * until that leader has reported to it. */
uint32_t replica_data_leader(const struct replica *replica);
/* The Redis that the cluster follows. A witness knows only its phase, host and port. Lent until
 * the next event. */
const struct source_state *replica_followed_source(const struct replica *replica);

/* All zero on a data node. */
struct witness_status {
    bool participates;      /* it runs, follows a data leader, and has opened its origin */
    uint64_t wanted_index;  /* it needs a snapshot that reaches this index; 0: none */
    uint32_t source;        /* the data node that it asks for that snapshot; 0: there is none */
    uint64_t sourceless_us; /* for how long there has been none */
    bool replaces_files; /* it needs that snapshot because its own files are corrupt or in doubt */
    /* The data nodes' digests differ at this index, so it fetches no snapshot. 0: they agree. */
    uint64_t disagreement_index;
    uint64_t scrubs, scrub_errors; /* complete reads of its files, and the faults found */
};
struct witness_status replica_witness_status(const struct replica *replica);

/* Whether the snapshot that is being received serves only to compact this witness's log. */
bool replica_is_compacting_by_fetch(const struct replica *replica);
/* Whether this node has failed (replica_trouble()) because its cluster cannot have it as a witness.
 */
bool replica_role_is_rejected(const struct replica *replica);

/* On a witness: what the data nodes last reported about clients that do not authenticate. */
enum cluster_access {
    CLUSTER_ACCESS_UNKNOWN,
    CLUSTER_ACCESS_OPEN,       /* they may do everything */
    CLUSTER_ACCESS_RESTRICTED, /* on at least one data node, they may not */
};
enum cluster_access replica_cluster_access(const struct replica *replica);

/* Leader: the data follower for which writes are slowed down, or 0. */
uint32_t replica_paced_successor(const struct replica *replica);
