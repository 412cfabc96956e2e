/* survey.h: asks the target's nodes, and the nodes that they name, all at the same time. Any number
 * of dead or hung nodes delays it by less than two seconds. */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/view.h"

/* Ends the program if a node is too old for it. Release the view with view_clear(). */
struct view survey(const struct target *target);

/* The address of a data node, without waiting for the other nodes once one serves. If none has
 * answered, or with `must_serve` none serves reads, the program fails with the reason. */
struct address survey_data_node(const struct target *target, bool must_serve);

/* Ends the program with the worst finding of `hamok status`, and its advice. */
_Noreturn void survey_fail(const struct view *view);
