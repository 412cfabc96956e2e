/* members.h: the decisions of `hamok add` and `hamok remove`, for a view with one shard. */
#pragma once

#include "src/admin/core/view.h"

/* Parses HOST or HOST:PORT. The default port is that of the member on this host, or else of the
 * first member. Returns NULL, or the fault in words that follow the text. */
const char *members_resolve(const struct view *view, const char *text,
                            struct address *address) MUST_USE;
/* The member at the address, or NULL. A learner comes before the voter that it will replace. */
const struct node *members_find(const struct view *view, const struct address *address);
bool members_works(const struct node *node);
/* Whether the cluster hears nothing from it, or it cannot go on with its data directory. */
bool members_is_lost(const struct node *node);
/* `except` may be NULL. */
int members_count_voters(const struct view *view, const struct node *except);
/* Appends the value for `cluster` and a zero byte: the voters, with `added` and without `removed`.
 * Each may be NULL. */
void members_list(const struct view *view, const struct address *added, const struct node *removed,
                  struct buffer *list);

/* Why the member must stay, or NULL. */
const char *members_removal_fault(const struct view *view, const struct node *node);

enum add_step { ADD_AWAIT_LEADER, ADD_JOIN, ADD_REPLACE, ADD_AWAIT_VOTER, ADD_FINISH };

/* `replaces_itself`: the user has declared the member at this address lost. */
enum add_step members_add_step(const struct view *view, const struct address *address,
                               bool replaces_itself);
