/* verdict.h: merges the nodes' findings (RAFT HEALTH), and adds what no node can know: which nodes
 * are unreachable, what differs, and which cluster has answered. */
#pragma once

#include "src/admin/core/view.h"
#include "src/health/severity.h"

enum { FINDING_SIZE = 1024 };

/* The texts are without a final period, and may contain a server's bytes. `next` may be empty. */
struct finding {
    int severity; /* an enum health_severity, or a higher one that only this program can find */
    struct bytes code;
    const struct shard *shard; /* may be NULL */
    const struct node *node;   /* the member that it concerns, or NULL */
    struct bytes state;        /* that member's, or empty */
    char text[FINDING_SIZE], next[FINDING_SIZE];
};

/* It points into the view. */
struct verdict {
    int exit_status;
    const char *health;       /* "healthy", "degraded", "not serving" or "unknown" */
    const char *lead;         /* the words before the first finding's text */
    struct finding *findings; /* at least one, and the worst first */
    size_t count;
};

/* `options` names the target in the advised commands; see text_append_command(). */
struct verdict verdict_of(const struct view *view, const char *options);
void verdict_clear(struct verdict *verdict);

const char *verdict_severity_name(const struct finding *finding);
/* The node's word in `hamok status`. */
struct bytes verdict_state(const struct verdict *verdict, const struct node *node);
/* The same by INFO alone. */
const char *verdict_state_name(const struct node *node);
