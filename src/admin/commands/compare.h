/* compare.h: the users and settings of Redis, which it does not replicate. */
#pragma once

#include "src/admin/move.h"

/* clang-format off */
#define COPY_OPTIONS \
    {"--copy-users", NULL, "create the ACL users of Redis that the cluster lacks"}, \
    {"--copy-settings", NULL, "copy the settings that change what applications see"}
/* clang-format on */

/* Ends the program if Redis does not show what those options ask for. */
void compare_check(const struct invocation *invocation, struct move *move);
/* Creates the list of copied users, unless the move has begun in another directory. */
void compare_begin_record(const struct move *move);
/* Names the differences, and copies what the options or the user ask for. Without an invocation,
 * it only names them. Returns which users of Redis are missing or outdated here, or NULL. */
const char *compare_with_redis(const struct invocation *invocation, struct move *move);
/* The next step after such a result. */
const char *compare_advice(void);
