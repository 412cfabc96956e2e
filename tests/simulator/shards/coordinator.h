/* coordinator.h: runs two or three worlds as the shards of one cluster, in one virtual time.
 *
 * Each Raft group is an ordinary world with its own nodes, disks, network, faults and checks. The
 * groups share the clients and their checkers. This folder adds what lies between the groups:
 *
 *   coordinator.c  the configuration, the order of events, and the stages of a run
 *   links.c        messages between groups, and the faults of their links
 *   operator.c     joins the groups, starts and cancels migrations, forgets shards
 *   ownership.c    follows the committed state of each group, and checks who owns each slot
 *   routing.c      where clients connect, and how they follow MOVED
 *   dates.c        a workload of keys with an absolute expiry
 *   backups.c      takes cuts, and checks them with a chain of keys
 *   relay.c        a workload of PUBLISH across shards
 *   catalogs.h     the users, functions and settings of all groups; upgrades
 *   channels.h     a workload of sharded channels
 *   goals.h        rebalancing and draining
 *   limits.h       an oversized slot, and targets without memory
 *   claims.h       a run of another kind: groups form their cluster by claims
 *   restores.h     another one: operators restore all shards
 *   splitting.h    partitioned groups remove each other with FORCE
 *   standalone.h   clients that stay on one node, with --standalone
 *
 * Functions take the world of the group in which something happens. */
#pragma once

#include "storages/core/cluster/shard_state.h"
#include "tests/simulator/world.h"

enum { NO_GROUP = GROUPS_MAX };

struct coordinator {
    uint32_t group_count;
    struct world groups[GROUPS_MAX];
    struct world_options options[GROUPS_MAX]; /* each group has a seed of its own */
    uint32_t lost;                            /* a group that has stopped forever, or NO_GROUP */
    uint64_t election_us;                     /* the groups' timeouts are near this one */
    bool
        meets_mutually; /* groups 0 and 1 send MEET to each other; otherwise 0 is the first shard */
    bool evicts;        /* clients evict the keys of objects */
    bool favors_jobs;   /* the blocking commands get most of the load, migrations and trouble */
    bool publishes;     /* clients publish and subscribe */
    uint32_t trouble_per_mille; /* of a fault at each stage of a handover */

    struct {
        bool has_begun;
        uint32_t cuts[GROUPS_MAX];   /* the groups that it cannot send to, as bits */
        uint32_t wishes[GROUPS_MAX]; /* those that its operator removes */
        uint64_t uuids[GROUPS_MAX];  /* that of its newest node before this stage, or 0 */
    } split;                         /* splitting.h */

    bool (*awaited)(struct world *first); /* by coordinator_run_for() */
    struct catalogs *catalogs;
    struct claims *claims;     /* NULL in an ordinary run */
    struct restores *restores; /* likewise */
    struct pipes *pipes;       /* likewise */
    struct limits *limits;
    struct channels *channels;
    struct goals *goals;
    struct links *links;
    struct operators *operators;
    struct ownership *ownership;
    struct routing *routing;
    struct dates *dates;
    struct relay *relay;
    struct backups *backups;
    struct standalone *standalone;
    struct standalone_errors *standalone_errors;
};

/* coordinator.c */
void coordinator_run(const struct world_options *options, struct world_result *result);
/* Adapts a world's configuration, before it has nodes. */
void coordinator_configure(struct world *world);
/* Runs all groups. Returns whether `is_done`, which gets the first one, came true in time. */
bool coordinator_run_for(struct coordinator *coordinator, uint64_t span_us,
                         bool (*is_done)(struct world *first));
/* A handover has reached its next stage: injects a fault at random. */
void coordinator_disturb(struct world *source, struct world *target);

/* A follower with a blocked client keeps exchanging heartbeats, but its entries or its batches are
 * lost for a while. */
void coordinator_stall_follower(struct world *world);

/* links.c */
struct links *links_create(struct world *world);
void links_destroy(struct links *links);
void links_list_members(void *node, struct shard_members *members);
struct shard_address links_address_of(const struct node *node);
/* The node at this address, which may have been removed; NULL if there is none. */
struct node *links_find_node(struct coordinator *coordinator, struct bytes host, uint64_t port);
bool links_send(struct world *world, struct node *node); /* False if the node has no message. */
void links_message_arrives(struct world *world, const struct event *event);
void links_deliver(struct world *world, struct node *node, const struct inbox_item *item);
void links_strike(struct world *world, const struct world *peer);
void links_next_fault(struct world *world);

/* operator.c: each group has one operator, which is a client */
struct operators *operators_create(struct world *world);
/* Writes a request for this node. Returns false if there is none. */
bool operator_ask(struct world *world, uint32_t node, struct buffer *out);
bool operator_take(struct world *world,
                   const struct reply_value *value);        /* False if it is wrong. */
void operator_meet(struct world *world, struct node *node); /* within the node's turn */
/* RAFT SHARDS with these arguments, which may be binary. */
void operator_write_request(struct world *world, struct buffer *out, const struct bytes *arguments,
                            uint32_t count);
/* Writes FORGET FORCE if the group may send that now. */
bool operator_forget_by_force(struct world *world, const struct world *lost, struct buffer *out);
/* From now on the operators only join the remaining groups and run one last migration. */
void operators_finish(struct coordinator *coordinator);
/* They migrate again, and forget a lost group with FORCE. */
void operators_resume(struct coordinator *coordinator);
bool operators_have_met(const struct coordinator *coordinator); /* All groups are members. */
bool operators_are_done(struct coordinator *coordinator);
void operators_destroy(struct operators *operators);

/* ownership.c */
struct ownership *ownership_create(const struct coordinator *coordinator);
void ownership_destroy(struct ownership *ownership);
/* Call when a node may have applied entries, before anybody can see their effects. */
void ownership_check(struct world *world, const struct node *node);
uint32_t ownership_group_of(const struct world *world, const struct shard_id *id); /* or NO_GROUP */
/* Its slots have no owner until another shard takes them over. */
void ownership_note_loss(struct world *world);
/* Whether the group belongs to the cluster, which the first shard does from the start. */
bool ownership_is_member(const struct world *world);
/* It has answered a MEET, but no group has joined it. */
bool ownership_is_alone(const struct world *world);
/* A member that is not lost, and owns slots or has not been forgotten by any shard. */
bool ownership_is_listed(const struct world *world);
bool ownership_has_open_step(const struct world *world); /* as its source or its target */
struct world *ownership_owner(const struct world *world, uint16_t slot); /* NULL: none */
/* The state of the node that has applied most of those that run; NULL if there is none. */
const struct shard_state *ownership_state(const struct world *world);
/* A slot's time follows the log time of its owner, and stands still from GIVE to TAKE. */
struct slot_time {
    uint64_t low_ms, high_ms;
};
struct slot_time ownership_slot_time(const struct world *world, uint16_t slot);
/* NULL if the group is at rest and its map is right. Otherwise a phrase that says what is not. */
const char *ownership_unfinished(const struct world *world);
void ownership_judge(struct world *world);

/* routing.c: for clients other than the operators */
struct routing *routing_create(void);
/* Whether the client should send a command for this slot on its present connection. */
bool routing_prefers(struct world *world, uint32_t client, uint16_t slot);
/* `must_follow`: otherwise the client follows a MOVED only at random. */
void routing_take_reply(struct world *world, uint32_t client, const struct reply_value *value,
                        bool must_follow);
bool routing_is_redirected(const struct world *world, uint32_t client);
/* For a new connection; NULL if there is none yet. `is_free`: any shard will do. */
const struct node *routing_choose_node(struct world *world, uint32_t client, bool is_free);
/* In a cluster at rest, the owner serves the slot and each other shard names the owner. */
void routing_check_final_reply(struct world *world, uint16_t slot, const struct reply_value *value);

/* dates.c: each request has one reply */
#define DATES_HASH_TAG "{dates}"
struct dates *dates_create(struct world *world);
void dates_destroy(struct dates *dates);
bool dates_are_wanted(struct world *world, uint32_t client); /* now, at random */
uint64_t dates_ask(struct world *world, struct buffer *out);
bool dates_take(struct world *world, uint64_t number, const struct reply_value *value);

/* relay.c */
#define RELAY_CHANNEL "news"
struct relay *relay_create(struct world *world);
bool relay_is_wanted(struct world *world); /* now, at random */
uint64_t relay_publish(struct world *world, const struct connection *connection,
                       struct buffer *out);
bool relay_take(struct world *world, uint64_t number, const struct reply_value *value);
void relay_note_subscription(struct world *world, const struct connection *connection);
void relay_judge(struct world *world);
void relay_hear(struct world *world, uint32_t client, const struct reply_value *value);
