/* shard_box.h: several Raft groups in cluster mode, each a replica_box, with a network between
 * them. Only one shard_box may exist at a time. */
#pragma once

#include "src/replica/shards/shards.h"
#include "storages/cluster/shard_state.h"
#include "tests/unit/replica_box.h"

enum { SHARD_BOX_GROUPS_MAX = 5 };

struct shard_box {
    uint32_t count;
    struct replica_box groups[SHARD_BOX_GROUPS_MAX];
    bool is_cut[SHARD_BOX_GROUPS_MAX];          /* from the other groups */
    uint32_t unreachable[SHARD_BOX_GROUPS_MAX]; /* the groups that it cannot send to, as bits */
    bool is_lost[SHARD_BOX_GROUPS_MAX];         /* it need not have a majority at the end */
    /* Of a group from shard_box_recover(): the survivor's, whose messages it gets. */
    struct shard_address addresses[SHARD_BOX_GROUPS_MAX];
    /* Of each 100 messages between groups. A repeated one arrives again up to 300 ms later. */
    uint32_t lost_percent, repeated_percent;
    uint64_t bytes_to[SHARD_BOX_GROUPS_MAX]; /* including lost messages */
    /* Sees each message that arrives; may be NULL. */
    void (*observe)(uint32_t group, struct bytes message);
    /* The driver's part of a cut, for each running node in each step; may be NULL. */
    void (*drive)(uint32_t group, struct replica *replica);
    struct random random;
    struct buffer delayed;
    struct buffer text; /* the last result of shard_box_take() */
};

/* Groups of `nodes` nodes each, which have not met. */
void shard_box_begin(struct shard_box *box, uint32_t groups, uint32_t nodes);
/* The same, but the nodes of the group `older` support only LEVEL_OF_SHARDS. */
void shard_box_begin_older(struct shard_box *box, uint32_t groups, uint32_t nodes, uint32_t older);
/* Checks that the running nodes of each group have the same state, and frees everything. */
void shard_box_end(struct shard_box *box);
void shard_box_run(struct shard_box *box, uint64_t us);

/* Waits until the group has one. */
uint32_t shard_box_leader(struct shard_box *box, uint32_t group);
/* The leader's. */
struct replica *shard_box_replica(struct shard_box *box, uint32_t group);
const struct shard_state *shard_box_state(struct shard_box *box, uint32_t group);
/* The uuid of a group's first node, as RAFT SHARDS takes it. */
struct bytes shard_box_node(struct shard_box *box, uint32_t group);

void shard_box_send(struct shard_box *box, uint32_t group, struct box_client *client,
                    const struct bytes *args, uint32_t count);
/* Returns the replies so far, with a space for each line end, and forgets them. */
const char *shard_box_take(struct shard_box *box, struct box_client *client);
/* Runs a command on the leader, and returns its reply in that form. */
const char *shard_box_call(struct shard_box *box, uint32_t group, const struct bytes *args,
                           uint32_t count);
#define SHARD_BOX_CALL(box, group, ...)                                                            \
    shard_box_call((box), (group), (const struct bytes[]){__VA_ARGS__},                            \
                   COUNT_OF(((const struct bytes[]){__VA_ARGS__})))

/* CLUSTER MEET: the group joins the cluster of `known`. Returns the reply. */
const char *shard_box_meet(struct shard_box *box, uint32_t group, uint32_t known);
/* All groups join the first, and learn of each other. */
void shard_box_meet_all(struct shard_box *box);
/* Starts a job, and returns the reply. */
const char *shard_box_start_job(struct shard_box *box, uint32_t source, uint32_t target,
                                struct slot_range range);
/* The same, and waits until the job has succeeded. */
void shard_box_migrate(struct shard_box *box, uint32_t source, uint32_t target,
                       struct slot_range range);
/* Stops this node, and does with its disk what hamok-server --recover does. Returns the new group
 * of one node, which is cut off from the others. */
uint32_t shard_box_recover(struct shard_box *box, uint32_t group, uint32_t node);
