/* membership.h: the steps that `hamok add` and `hamok remove` share. */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/members.h"

struct membership {
    struct target target; /* its seeds include all members, because any of them may go */
    struct view view;
};

/* Surveys the cluster, and ends the program unless its members can change. */
void membership_open(struct membership *cluster, const struct invocation *invocation);
/* Pauses, and surveys again. Pointers into the old view become invalid. */
void membership_refresh(struct membership *cluster);
struct address membership_resolve(const struct membership *cluster, const char *text);
/* Ends the program unless the working voters, apart from `except`, can store a new list. */
void membership_check_files(const struct membership *cluster, const struct node *except);
/* Empty if the node does not show it. */
const char *membership_setting(const struct membership *cluster, const struct node *node,
                               const char *name);

/* Ends the program if the member must stay. */
void membership_check_removal(const struct membership *cluster, const struct node *node);
/* Returns once no member has the address. */
void membership_remove(struct membership *cluster, const struct address *address);
/* Stores the list of voters on the nodes, and in the set-up's copies of their files. */
void membership_store(struct membership *cluster);
/* Sets the machine's folder aside, and says what to do with the machine. */
void membership_retire(const struct membership *cluster, const struct address *address);
