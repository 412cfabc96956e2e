/* directives.h: how `hamok set` treats a directive. */
#pragma once

#include "base/buffer.h"

struct directive_rule {
    const char *pattern;
    const char *refusal, *next; /* why it cannot be set on all nodes, or NULL */
    bool is_secret, skips_witnesses;
};

/* Never NULL. */
const struct directive_rule *directive_rule(const char *name);
