/* rewrite.h: stores directives and users in the files of every node of every shard, and keeps the
 * other lines, including edits that await a restart.
 *
 * `items` are arguments of CONFIG CHECK or CONFIG STORE, such as WORDS("timeout", "user:app").
 * `except` is a node of the view that is left out, such as one that is being removed, or NULL. */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/exports.h"
#include "src/admin/core/view.h"

/* Whether a node that has answered has CONFIG CHECK, STORE and EXPORT. */
bool rewrite_is_supported(const struct node *node);

/* The reply to CONFIG CHECK, one element for each item. It is valid until the program ends. */
const struct directive *rewrite_ask(const struct target *target, const struct node *node,
                                    const char *const *items);
/* The same, but it ends the program unless the node can store the items. */
const struct directive *rewrite_check_node(const struct target *target, const struct node *node,
                                           const char *const *items);

/* Call it before the first change. It ends the program unless all nodes have answered, and can
 * store the items, which may be NULL. It returns a node that runs without a file, as those of
 * scripts/run do, or NULL. The caller then refuses, or says what a restart will lose. */
const struct node *rewrite_check(const struct target *target, const struct view *view,
                                 const struct node *except, const char *const *items);

/* CONFIG STORE on each node that has a file. If a node fails or has not answered the survey, it
 * still tries the others, and then ends the program. */
void rewrite_all(const struct target *target, const struct view *view, const struct node *except,
                 const char *const *items);
/* The same on one node. */
void rewrite_node(const struct target *target, const struct node *node, const char *const *items);

/* Whether the command line of a node that has answered has this directive. */
bool rewrite_is_overridden(const struct node *node, const char *name);
/* Warns of the nodes whose next start will not take this directive from their file. */
void rewrite_warn(const struct view *view, const char *name);
