/* membership.h: the steps of the commands that add and remove members and shards. Those that
 * concern members work on the chosen shard. */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/members.h"

struct membership {
    struct target target; /* its seeds include all members, because any of them may go */
    struct view view;     /* all shards */
    struct view group;    /* the chosen one; it has no nodes while none of them answers */
    const char *group_id; /* NULL until membership_choose() */
};

/* Surveys the cluster, and ends the program unless its members can change. Until one is chosen, the
 * group is the first shard that serves. */
void membership_open(struct membership *cluster, const struct invocation *invocation);
void membership_open_target(struct membership *cluster, const struct target *target);
/* The choice also holds after a refresh. Ends the program unless the shard serves. */
void membership_choose(struct membership *cluster, size_t shard);
/* Surveys again after request_pause(), unless that fails. Pointers into the old view become
 * invalid. */
bool membership_refresh(struct membership *cluster, int64_t deadline_ms);
struct address membership_resolve(const struct membership *cluster, const char *text);
/* Ends the program unless the working voters can store the list of members with `added` and without
 * `removed`. Each may be NULL. */
void membership_check_files(const struct membership *cluster, const struct address *added,
                            const struct node *removed);
/* members_list(), valid until the program ends. */
const char *membership_list(const struct view *view, const struct address *added,
                            const struct node *removed);
/* members_list_meet(), likewise. */
const char *membership_meet(const struct view *view, const struct machine *joining, size_t count);
/* Whether the data nodes have `cluster-meet`, or need it. */
bool membership_has_meet(const struct membership *cluster);
/* Empty if the node does not show it. */
const char *membership_setting(const struct membership *cluster, const struct node *node,
                               const char *name);

/* Ends the program if the member must stay. */
void membership_check_removal(const struct membership *cluster, const struct node *node);
/* Returns once no member has the address. */
void membership_remove(struct membership *cluster, const struct address *address);
/* Stores the list of voters on the nodes, and in the set-up's copies of their files. With shards,
 * it also stores `cluster-meet`. */
void membership_store(struct membership *cluster);
/* Sets the machine's folder aside, and says what to do with the machine. */
void membership_retire(const struct membership *cluster, const struct address *address);

/* Ends the program unless the working data nodes of all shards can store `cluster-meet`. */
void membership_check_meet(const struct membership *cluster);
/* Stores membership_meet() and `cluster-enabled` on the data nodes of all shards, and in the
 * set-up. A shard that loses its directories then waits, and does not serve as a cluster of its
 * own. Nodes that are down are named and skipped. It needs cluster mode. `joining` may be NULL. */
void membership_store_meet(struct membership *cluster, const struct machine *joining, size_t count);
/* membership_retire() for a shard that has left the view, and had a member at this address. */
void membership_retire_shard(const struct membership *cluster, const struct address *address);
