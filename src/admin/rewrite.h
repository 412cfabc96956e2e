/* rewrite.h: stores the running configuration in the file of every node of every shard.
 *
 * `except` is a node of the view that is left out, such as one that is being removed, or NULL. */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/view.h"

/* Call it before the first change. It ends the program unless all nodes have answered, their files
 * are writable, and the user may rewrite them. It returns a node that runs without a file, as those
 * of scripts/run do, or NULL. The caller then refuses, or says what a restart will lose. */
const struct node *rewrite_check(const struct target *target, const struct view *view,
                                 const struct node *except);

/* CONFIG REWRITE on each node that has a file. If a node fails or has not answered the survey, it
 * still tries the others, and then ends the program. */
void rewrite_all(const struct target *target, const struct view *view, const struct node *except);

/* Whether the command line of a node that has answered has this directive. */
bool rewrite_is_overridden(const struct node *node, const char *name);
/* Warns of the nodes whose next start will not take this directive from their file. */
void rewrite_warn(const struct view *view, const char *name);
