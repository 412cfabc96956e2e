/* consensus_state.h: the parts of struct replica that no earlier folder uses. */
#pragma once

#include "src/replica/state/replica_internal.h"

struct granted_read {
    uint64_t context, index, stamp_ms;
};

enum { ROLE_CHANGES_MAX = 64 };

/* step.c: role changes and lapses that the driver has not fetched yet */
struct core_reports {
    struct raft_change role_changes[ROLE_CHANGES_MAX]; /* to be told: a ring */
    uint64_t role_changes_first, role_changes_next;
    struct raft_lapse lapses[RAFT_NODES_MAX + 1]; /* by node; node 0: none to be told */
};

enum { CONTENDED_KEYS = 256 };

/* contention.h */
struct contention {
    uint64_t forgotten_us; /* the latest of any key */
    uint64_t retry_us;     /* when a delayed WATCH may go on */
    struct contended_key {
        uint64_t hash, forgotten_us;
        uint32_t failed;  /* bits of other nodes, since this one last succeeded */
        uint32_t awaited; /* bits of those that go first, until turn_ends_us */
        uint64_t turn_ends_us;
    } keys[CONTENDED_KEYS];
};

/* disk_full.c (SAFETY 15) */
struct disk_full {
    uint32_t unfit_told;   /* what the core was told of why this node should not lead */
    bool waits_for_room;   /* leader: own sealed batches were not proposed */
    bool nobody_has_room;  /* leader with a full disk: and there is nobody to hand over to */
    uint64_t full_told_us; /* leader with a full disk: when the others were told last */
    uint64_t leader_full_until_us; /* how long the leader's word counts that its disk is full */
    bool leader_refuses;           /* and that nobody has room */
};

/* As in struct replica_process. Zeroed: not reported. */
struct member_memory {
    uint64_t process_bytes, capacity, local_bytes, arriving_bytes, untouched_bytes;
};

/* What this node knows about the members' memory (smallest_member.h); not replicated. */
struct cluster_memory {
    struct member_memory members[RAFT_NODES_MAX + 1];
    uint64_t data_bytes;  /* as last measured */
    int64_t growth;       /* of the meter at that time */
    uint64_t announced;   /* its own free capacity at the last large change */
    uint64_t entry_index; /* leader: the last MEMORY entry */
};

/* What a data node last told this witness. */
struct data_report {
    uint64_t applied_index, snapshot_index;
    uint32_t newer_snapshots; /* that it has written since this node's */
    bool can_save, has_diverged;
    enum cluster_access access; /* kept while its link is down */
    uint64_t received_us;       /* 0: there is no report */
};

/* witness/fetch.c */
struct witness_fetch {
    uint64_t wanted_index;      /* 0: no snapshot is due */
    uint64_t wanted_generation; /* of struct snapshots */
    bool is_requested;          /* by replica_snapshot_ask(), which awaits an outcome */
    uint32_t source, failed_source;
    uint64_t sourced_us; /* when there was last a source that could write a file */
    uint64_t wanted_us, asked_us;
    uint64_t seen_generation, seen_failures;
};

/* roles.c: consecutive rounds in which all other voters have reported that they are witnesses. */
struct role_confirmation {
    uint32_t rounds;
    uint32_t reported;      /* the nodes that have done so in the present round */
    uint64_t next_round_us; /* earlier reports do not count */
};
struct witness {
    struct data_report reports[RAFT_NODES_MAX + 1]; /* by node */
    uint64_t settings_index; /* the applied index of the report with the next three fields */
    uint32_t heartbeat_ms, election_ms;
    struct source_state source;
    uint64_t disagreement_index;
    bool is_rejected; /* replica_role_is_rejected() */
    struct role_confirmation confirmation;
    struct witness_fetch fetch;
};
