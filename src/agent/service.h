/* service.h: the agent's process: its listeners, its event loop and its end. */
#pragma once

#include "src/agent/settings.h"

struct service_failure {
    const char *cause; /* NULL after an orderly stop */
    const char *remedy;
};

/* Returns when the agent has stopped. Call it once. */
struct service_failure service_run(const struct service_settings *settings);
