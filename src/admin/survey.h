/* survey.h: asks the target's nodes, and the nodes that they name, all at the same time. Any number
 * of dead or hung nodes delays it by about two seconds.
 *
 * Unless -h has chosen a node, survey() and survey_data_node() end the program if two clusters
 * serve, or if the target leads only to a group that has not joined or was removed. */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/view.h"

/* Ends the program if a node is too old for it. Release the view with view_clear(). */
struct view survey(const struct target *target);
/* The same for `hamok status`, which reports what survey() refuses. */
struct view survey_for_status(const struct target *target);

enum survey_choice {
    SURVEY_ANY,     /* the target's node if it names only one, or else the best data node */
    SURVEY_SERVING, /* the best data node, which must serve reads */
    SURVEY_LEADER,  /* the leader of the target's group */
};

/* Once a data node serves, it waits at most a second for the other nodes. If no node suits, the
 * program fails with the reason. A user who may not run INFO gets a node that accepts the login.
 * `others` may be NULL, or gets a `struct address` for each other data node of the cluster. */
struct address survey_data_node(const struct target *target, enum survey_choice choice,
                                struct buffer *others);

/* Ends the program with the worst finding of `hamok status`, and its advice. */
_Noreturn void survey_fail(const struct view *view);
