/* availability.h: whether a member counts as available, and whether this node can serve.
 *
 * A disk is stalled when a log or vote write is outstanding and nothing has completed for
 * raft_disk_stall_us(). A member with a stalled disk counts as failed, although it answers. Each
 * node measures its own disk and reports to all others. None of this is replicated, and no quorum,
 * lease or skip decision uses it. See docs/internals/log.md#stalled-disks.
 *
 * Sets of nodes are bits 1 << id. All values are as of the end of the last event-loop iteration. */
#pragma once

#include "raft/types/members.h"

struct replica;

/* The numbers are those of PACKET_DISK. */
enum disk_state { DISK_STATE_UNKNOWN, DISK_STATE_OK, DISK_STATE_FULL, DISK_STATE_STALLED };

struct disk_report {
    enum disk_state state; /* UNKNOWN: the member has not reported */
    bool lacks_space;      /* it is stalled because it is full; only messages depend on this */
    uint64_t waited_us;    /* for its oldest unfinished write; 0: there is none */
};

/* Why a node cannot serve, although it may know a leader. */
enum replica_outage {
    OUTAGE_NONE,
    OUTAGE_OWN_DISK,  /* its disk is stalled */
    OUTAGE_DISKS,     /* it reaches a quorum, but only with members whose disks are stalled */
    OUTAGE_NO_COMMIT, /* an entry has waited as long as a stalled write, for another reason */
};

/* The time since a counter last advanced, while there was work for it. */
struct progress_timer {
    bool is_waiting;
    uint64_t count, waited_us;
};

struct member_availability {
    struct disk_report disk;
    uint64_t heard_us;   /* its last packet; 0: none */
    uint64_t busy_us;    /* its last BUSY, of any term; 0: none */
    uint64_t release_us; /* when its clients are released; 0: not planned */
};

/* A period in which a slow command kept this node's clients waiting (SAFETY 16). */
struct delay {
    uint64_t from_us, until_us;
};
enum {
    DELAYS_MAX = 8,
    /* A running node has an event at least every 250 ms, so a longer gap is a delay. */
    OWN_DELAY_MIN_US = 400 * 1000,
};

struct availability {
    struct member_availability members[RAFT_NODES_MAX + 1]; /* by id, this node included */
    struct progress_timer write, commit;
    uint64_t updated_us;
    uint32_t stalled;
    uint32_t assessed;      /* `stalled` when the next three fields were computed */
    uint32_t released;      /* stalled for so long that their clients must move to other nodes */
    bool lacks_disk_quorum; /* as in OUTAGE_DISKS, whatever the state of this node's disk */
    bool is_sidelined;      /* this node is in `released` */
    bool files_are_deleted; /* this node's */
    enum replica_outage outage;
    struct delay delays[DELAYS_MAX]; /* disjoint, the newest first */
};

/* Of the nodes that the caller can reach, those that count as available. Whatever asks whether a
 * member is there goes through this function; callers differ only in how much silence they accept.
 */
uint32_t replica_available_nodes(const struct replica *replica, uint32_t reachable);
struct disk_report replica_disk_report(const struct replica *replica, uint32_t node);
/* Whether this node's disk is stalled because it is full. */
bool replica_lacks_space(const struct replica *replica);
/* The driver has found this node's files deleted, and completes no disk request any more. The disk
 * counts as stalled at once, even without a write, and until a restart. */
void replica_note_deleted_files(struct replica *replica);
bool replica_files_are_deleted(const struct replica *replica);
/* The word for a stalled disk in messages: "stalled" or "full". */
const char *disk_report_fault(struct disk_report disk);
enum replica_outage replica_outage(const struct replica *replica);
/* For how long the oldest uncommitted entry of this node's log has been the oldest; 0: none. */
uint64_t replica_uncommitted_us(const struct replica *replica);
/* This node's disk is stalled, and it has released its clients to a majority that works. */
bool replica_is_sidelined(const struct replica *replica);
/* A leader of the last release stays below the floor until every member has reported to it. This
 * node cannot serve meanwhile. In a new cluster with such a leader, that lasts only a moment. */
bool replica_leader_is_below_floor(const struct replica *replica);
#define BELOW_FLOOR_REASON                                                                         \
    "the cluster has not finished its upgrade to 0.24: start every member, or remove lost ones"
/* The error for a command that was not executed, because of an outage or for lack of a leader. */
const char *replica_unavailable_error(const struct replica *replica);

/* The elapsed time after which a time limit ends now: the limit, and the delays within it. */
uint64_t replica_patience_us(const struct replica *replica, uint64_t limit_us);
/* Whether this much time has passed, not counting delays. Every time limit that ends in an error or
 * a disconnect for a client uses this. */
bool replica_has_waited(const struct replica *replica, uint64_t since_us, uint64_t limit_us);
/* Whether this node leads, and the others could elect a data node without it. */
bool replica_is_replaceable(const struct replica *replica);
