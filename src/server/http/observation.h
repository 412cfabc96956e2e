/* observation.h: the node's state at one moment, from which the event loop renders the metrics and
 * the status. Valid until the server's state changes. */
#pragma once

#include "base/duration_buckets.h"
#include "src/server/cluster/readiness.h"
#include "src/server/http/info_values.h"
#include "src/server/monitor/health_report.h"
#include "src/server/monitor/member_status.h"
#include "src/server/state/volumes.h"

struct observation {
    struct server *server;
    struct info_values info;
    struct member_statuses members;
    struct readiness_report readiness;
    struct volume_space volume;                 /* of the data directory */
    const struct duration_buckets *round_trips; /* indexed by node id */
    struct health_findings findings;
};
