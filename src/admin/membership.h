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
