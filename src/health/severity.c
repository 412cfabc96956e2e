/* severity.c: see severity.h. */
#include "src/health/severity.h"

const struct health_severity_row health_severities[HEALTH_SEVERITY_COUNT] = {
    [HEALTH_SEVERITY_NOTE] = {"note", "Note", 0},
    [HEALTH_SEVERITY_HEALTHY] = {"healthy", "Healthy", 0},
    [HEALTH_SEVERITY_FOLLOWING] = {"following", "Serving reads only", 0},
    [HEALTH_SEVERITY_DEGRADED] = {"degraded", "Serving, but degraded", 1},
    [HEALTH_SEVERITY_AT_RISK] = {"at-risk", "Serving, but one more failure stops it", 1},
    [HEALTH_SEVERITY_NO_WRITES] = {"no-writes", "Refusing writes", 2},
    [HEALTH_SEVERITY_SOME_KEYS] = {"some-keys", "Not serving some keys", 2},
    [HEALTH_SEVERITY_STOPPED] = {"stopped", "Not serving", 2},
};
