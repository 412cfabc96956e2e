/* routes.h: the response for each HTTP path. Runs on the HTTP thread, and never sees the server. */
#pragma once

#include "src/server/http/charts.h"
#include "src/server/http/http_server.h"

/* What the event loop publishes. It owns its buffers, and does not change once published. */
struct http_report {
    struct readiness_report readiness;
    bool is_leader;
    struct buffer metrics, status; /* metrics.h, status_json.h */
    struct charts charts;
};

struct route_inputs {
    const struct http_report *report; /* NULL: the event loop has not run yet */
    uint64_t stalled_us;              /* how long the event loop has been blocked */
};

void routes_respond(const struct route_inputs *inputs, const struct http_request *request,
                    struct http_response *response);
