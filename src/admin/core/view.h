/* view.h: all members of all shards as plain data, derived from the answers to a survey.
 *
 * A figure that is unknown is -1. Spans point into the answers, which the view owns. Their text
 * comes from servers, so print it only through base/printable.h. */
#pragma once

#include "src/admin/core/sides.h"

enum { SLOT_COUNT = 16384 };

/* By INFO alone, for the commands that change the cluster, and for nodes without RAFT HEALTH. */
enum node_state {
    NODE_UP,
    NODE_LAGGING,
    /* In the states below, a node does not help its group to commit. */
    NODE_LEARNING,
    NODE_NOT_READY, /* it runs, but has no leader or cannot commit */
    NODE_DISK_FULL,
    NODE_DISK_STALLED,
    NODE_BOOTSTRAPPING,
    NODE_JOINING,
    NODE_LOADING,
    NODE_REPAIRING,
    NODE_HALTED,
    NODE_DAMAGED,
    NODE_CONFLICT,
    NODE_REMOVED,
    NODE_DOWN,
    NODE_UNKNOWN,
};

struct node {
    char name[sizeof(struct address_text)]; /* the host, with the port if the host may repeat */
    struct address address;                 /* as the cluster lists it */
    size_t shard;
    int64_t id;
    /* NULL if it has not answered; its state is then what the other members report. Connect to
     * answer->address, which may differ from `address`. */
    const struct answer *answer;
    enum failure failure;
    const char *error;
    enum standing standing; /* STANDING_MEMBER, except for outsiders */

    bool is_leader, is_witness, is_voter;
    bool is_memory_only;
    bool serves; /* by its own answer */
    enum node_state state;
    struct bytes trouble, version;
    int64_t level; /* the feature level that it shares with the leader */
    int64_t down_seconds, lag_entries, lag_ms, match_index;
    int64_t keys; /* with several shards, a few seconds old */
    int64_t memory_bytes, memory_limit_bytes, disk_free_bytes;
    int64_t certificate_days;  /* 0 once it has expired */
    const char *outdated_copy; /* what is outdated in the set-up's hamok.conf, or NULL */
};

/* Without cluster mode there is one shard, which has all slots. */
struct shard {
    size_t first, count;           /* its nodes */
    const struct answer *reporter; /* its best informed node; NULL if none has answered */
    struct bytes line;             /* own_shard or shardN of INFO; empty for a lone group */
    int64_t slots;
    bool serves;
};

struct view {
    struct answer *answers;
    struct node *nodes;
    struct shard *shards;   /* in the order of their slots */
    struct node *outsiders; /* nodes that have answered, but are not members of this cluster */
    size_t answer_count, node_count, shard_count, outsider_count;
    size_t home_shard;      /* the one that the target names */
    enum standing standing; /* of that shard. Unless it is a member, the view has no others */
    bool is_split;          /* both this cluster and another one serve */
};

/* The new answer is a seed, and has FAILURE_NOT_ASKED. Earlier answers may move. */
struct answer *view_add_answer(struct view *view, const struct address *address);
/* Derives the shards and nodes from the answers, once. The result has at least one of each. */
void view_build(struct view *view, int64_t unix_seconds);
void view_clear(struct view *view);

/* Whether the target's names have led to more than one node. */
bool view_has_several_seeds(const struct view *view);
/* The node's address for users. A single node calls itself 127.0.0.1, whichever name they use. */
const struct address *view_address(const struct node *node);
/* The shard's leader if it has answered, or NULL. */
const struct node *view_leader(const struct view *view, size_t shard);
/* The best data node for a client, or NULL. It serves if any does. As a last resort, it is one that
 * has accepted our login, but does not allow the user to survey it. */
const struct node *view_data_node(const struct view *view);
/* Where a client reaches that node, on the kind of port that the target names. With `takes_any`, a
 * data node that serves is preferred if the target names it, because it may be in another shard. */
struct address view_client_route(const struct view *view, const struct node *node, bool takes_any);

struct redis_replica {
    struct address address;
    struct bytes state;
    size_t position; /* in INFO */
};

/* Advances `replica`, which is zero at first, to the next Redis replica that the node feeds. */
bool view_next_replica(const struct view *view, const struct node *node,
                       struct redis_replica *replica);
