/* health.h: one sentence on the cluster's health, and what to do about it. No I/O. */
#pragma once

#include "base/buffer.h"
#include "base/error.h"
#include "raft/types/members.h"
#include "src/replica/state/availability.h"
#include "src/replica/state/catch_up_status.h"

/* The link to a Redis that the cluster replicates from. */
enum health_source {
    HEALTH_SOURCE_NONE,
    HEALTH_SOURCE_UP,
    HEALTH_SOURCE_LOADING,
    HEALTH_SOURCE_INCOMPLETE, /* a full sync has broken off */
    HEALTH_SOURCE_DOWN,
    HEALTH_SOURCE_STOPPED,
    HEALTH_SOURCE_CUT_OVER,
    HEALTH_SOURCE_CUT_OVER_STUCK, /* the link has failed meanwhile */
    HEALTH_SOURCE_UNKNOWN_LINK,   /* a witness knows only that there is a source */
};

enum health_restore {
    HEALTH_RESTORE_NONE,
    HEALTH_RESTORE_PAUSED,
    HEALTH_RESTORE_LOADING,
    HEALTH_RESTORE_UNFINISHED,
};

/* Sets of nodes are bits 1 << id. */
struct health_facts {
    const char *state;                     /* INFO's raft_state */
    const char *names[RAFT_NODES_MAX + 1]; /* by id; NULL: unknown */
    bool has_read_only_config;
    bool is_stopping, has_leader, is_ready, is_learner;
    uint32_t voters, voters_available; /* available: reachable, and serving if there is a leader */
    uint32_t unreachable, not_serving, lagging, learners;
    uint32_t stalled;       /* reachable, with a stalled disk */
    uint32_t full;          /* those of them whose disk is stalled because it is full */
    bool lacks_space;       /* this node is one of those */
    bool files_are_deleted; /* this node's */
    enum replica_outage outage;
    bool lacks_candidate; /* outage_is_due_to_priority() */
    enum health_source source;
    enum health_restore restore;
    bool refuses_writes;               /* for lack of disk space */
    bool is_memory_only, stops_writes; /* raft-log no; saver_stops_writes() */
    bool exceeds_memory_limit;
    bool cannot_store_level; /* in the file `node` */
    bool is_disk_low, is_out_of_memory, has_unenforced_maxmemory;
    enum error save_error;            /* of the last snapshot or backup */
    const char *expiring_certificate; /* its directive, or NULL */
    bool is_ca_expiring;              /* and not that certificate itself */
    /* The id of the fullest member if it is nearly full, and if writes are refused for it; or 0. */
    uint32_t low_on_memory, full_memory;
    bool is_fullest_smallest; /* the other data nodes have higher limits, and enough room */
    /* Nodes that are catching up, and the failed nodes that they will replace. */
    uint32_t catching_up, being_replaced;
    bool is_catching_up;             /* this node is one of them, and knows a leader */
    struct catch_up_status catch_up; /* the flags that any of them has */
    /* Search indexes on this node. */
    bool awaits_indexes; /* it is not ready before they are built */
    bool has_disabled_index, has_oversized_index;
    bool awaits_edits, awaits_removal, has_skipped_edit; /* struct startup_status */
    const char *edit_error, *differing_directive;        /* or NULL */
    bool is_promoted;                                    /* status_is_promoted() */
    bool is_fenced;                                      /* min-replicas-to-write cannot be met */
    bool has_crashed_graphs; /* vector graphs are disabled, and not by the configuration */
    /* With several shards. */
    bool has_other_shards;
    uint32_t unreachable_shards, unavailable_slots;
    bool is_forgotten, has_unconfirmed_slots, has_failed_migration;
    bool is_joining, has_claim_problem, has_failed_rebalance;
    uint32_t vacant_slots;
    uint32_t degraded_shards, full_shards; /* other than this one */
    uint32_t apart_shards, behind_shards;  /* by their catalog; this one counts too */
    /* With witnesses. */
    uint32_t witnesses;       /* the members in that role */
    uint32_t data_available;  /* the data nodes among the available voters */
    uint32_t interim_leader;  /* the id of the witness that leads; 0: none */
    uint32_t paced_successor; /* the id of the node for which this leader slows writes; 0: none */
    uint32_t held_witnesses;  /* learners that are to replace the last data node among the voters */
    bool is_witness;          /* this node; is_ready then means that it participates */
    bool sees_divergence, replaces_files, lacks_snapshot_source; /* only on a witness */
};

struct health {
    const char *level; /* "ok", "starting", "warning" or "critical" */
    char summary[1024];
    const char *advice; /* empty if there is nothing to do */
    const char *manual; /* the page that explains it, below docs/; or empty */
    /* A command of the program `hamok` that helps and can work in this state; or empty. */
    char command[320];
    const char *purpose; /* of the command, such as "To raise the limit"; NULL without one */
};

/* Describes the most serious problem. */
struct health health_assess(const struct health_facts *facts);
