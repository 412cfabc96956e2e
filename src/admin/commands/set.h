/* set.h: `hamok set`, for other commands. */
#pragma once

#include "src/admin/client/target.h"

enum { SET_PAIRS_MAX = 64 };

/* `words` are names and values in turn, and end with NULL. Call it once. */
void set_everywhere(const struct target *target, const char *const *words, size_t count,
                    bool has_yes);
