/* members.h: the decisions of the commands that change the members. The functions that count or
 * list voters need a view with one shard. */
#pragma once

#include "src/admin/core/view.h"

/* One that is to become a member. */
struct machine {
    struct address address;
    bool is_witness;
};

/* One shard as a view of its own, which borrows from the whole. Do not clear it. */
struct view members_of_shard(const struct view *view, size_t shard);

/* Parses HOST or HOST:PORT. The default port is that of the member on this host, or else of the
 * first member. Returns NULL, or the fault in words that follow the text. */
const char *members_resolve(const struct view *view, const char *text,
                            struct address *address) MUST_USE;
/* The member at the address, or NULL. A learner comes before the voter that it will replace. */
const struct node *members_find(const struct view *view, const struct address *address);
/* Whether no node of some shard has answered. The view may then lack some of its members. */
bool members_are_incomplete(const struct view *view);
bool members_works(const struct node *node);
/* Whether the cluster hears nothing from it, or it cannot go on with its data directory. */
bool members_is_lost(const struct node *node);
/* `except` may be NULL. */
int members_count_voters(const struct view *view, const struct node *except);
/* Whether another data node votes. */
bool members_has_other_data(const struct view *view, const struct node *node);
/* Appends the value for `cluster` and a zero byte: the voters, with `added` and without `removed`.
 * Each may be NULL. */
void members_list(const struct view *view, const struct address *added, const struct node *removed,
                  struct buffer *list);
/* The same for `cluster-meet`: the voting data nodes of all shards, and those that are joining. */
void members_list_meet(const struct view *view, const struct machine *joining, size_t count,
                       struct buffer *list);

/* Why the machines cannot be a new shard, or NULL. */
const char *members_shard_fault(const struct view *view, const struct machine *machines,
                                size_t count);
/* Why the member must stay, or NULL. */
const char *members_removal_fault(const struct view *view, const struct node *node);

enum add_step { ADD_AWAIT_LEADER, ADD_JOIN, ADD_REPLACE, ADD_AWAIT_VOTER, ADD_FINISH };

/* `replaces_itself`: the user has declared the member at this address lost. */
enum add_step members_add_step(const struct view *view, const struct address *address,
                               bool replaces_itself);
