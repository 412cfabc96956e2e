/* health_report.h: observes the conditions of src/health/conditions.h on this node. */
#pragma once

#include "src/health/health.h"
#include "src/server/state/server_state.h"

enum health_audience {
    HEALTH_FOR_OPERATOR,
    HEALTH_FOR_ANYONE, /* without error texts and paths, which may quote keys */
};

/* In any state, once the replica exists. It calls readiness_evaluate(). */
struct health_findings health_report(struct server *server, enum health_audience audience);
