/* verdict.h: judges a view: what is wrong, how bad it is, and what to do next. */
#pragma once

#include "src/admin/core/view.h"

/* From harmless to worst. */
enum severity {
    SEVERITY_NOTE,
    SEVERITY_HEALTHY,
    SEVERITY_FOLLOWING,
    SEVERITY_DEGRADED,
    SEVERITY_AT_RISK,
    SEVERITY_NO_WRITES,
    SEVERITY_SOME_KEYS,
    SEVERITY_STOPPED,
    SEVERITY_UNKNOWN,
    SEVERITY_SPLIT,
};

enum { FINDING_SIZE = 1024 };

/* Both are without a final period, and may contain a server's bytes. `next` may be empty. */
struct finding {
    enum severity severity;
    char text[FINDING_SIZE], next[FINDING_SIZE];
};

struct verdict {
    int exit_status;
    const char *health;       /* "healthy", "degraded", "not serving" or "unknown" */
    const char *lead;         /* the words before the first finding's text */
    struct finding *findings; /* at least one, and the worst first */
    size_t count;
};

struct verdict verdict_of(const struct view *view);
void verdict_clear(struct verdict *verdict);
const char *verdict_state_name(const struct node *node);
