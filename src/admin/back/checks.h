/* checks.h: whether Redis can take over from the cluster. A failure ends the program, and only
 * back_copy_users() changes anything. */
#pragma once

#include "src/admin/move.h"

/* All checks that precede the first change, apart from those of replica.h. It also prints what
 * clients will find different. */
void back_check(struct move *move);
/* The ones whose result can change while Redis replicates. */
void back_check_capacity(struct move *move);
/* The value for replica-modules. */
const char *back_modules(const struct move *move);

/* Creates the cluster's users that Redis lacks, and never changes one that it has. With `is_dry`,
 * it only names both kinds. */
void back_copy_users(struct move *move, bool is_dry);
