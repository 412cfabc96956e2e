/* severity.h: what a finding means for the cluster's clients. */
#pragma once

/* From harmless to worst. */
enum health_severity {
    HEALTH_SEVERITY_NOTE,
    HEALTH_SEVERITY_HEALTHY,
    HEALTH_SEVERITY_FOLLOWING,
    HEALTH_SEVERITY_DEGRADED,
    HEALTH_SEVERITY_AT_RISK,
    HEALTH_SEVERITY_NO_WRITES,
    HEALTH_SEVERITY_SOME_KEYS,
    HEALTH_SEVERITY_STOPPED,
    HEALTH_SEVERITY_COUNT
};

struct health_severity_row {
    const char *name; /* in RAFT HEALTH, status.json and the metrics */
    const char *lead; /* the words before the worst finding's text */
    int exit_status;  /* of `hamok status` */
};

extern const struct health_severity_row health_severities[HEALTH_SEVERITY_COUNT];
