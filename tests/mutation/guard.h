/* guard.h: what scripts/mutate wraps around each guard, so that one build has all removals. */
#pragma once

#include <stdbool.h>

enum { GUARDS_MAX = 4096 };

extern bool guard_is_removed[GUARDS_MAX];
/* Whether the guard has had a value other than its neutral one. If not, its removal is invisible.
 */
extern bool guard_has_acted[GUARDS_MAX];

/* `neutral` is true for an operand of &&, and false for an operand of || and for an if. */
static inline bool guard_value(int guard, bool neutral, bool value) {
    if (value == neutral) return value;
    guard_has_acted[guard] = true;
    return guard_is_removed[guard] ? neutral : value;
}
