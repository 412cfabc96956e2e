/* service_status.h: keeps the text current that systemctl status shows for this node. */
#pragma once

#include "src/server/state/server_state.h"

#define SERVICE_STATUS_READY "Ready to accept connections"

/* Starts zeroed. */
struct service_status {
    uint64_t updated_us;
    uint64_t sent_hash; /* of the text that systemd has; 0: unknown */
};

/* From the cron. Sends the text at most once a second, if it has changed. */
void service_status_update(struct service_status *status, const struct server *server);
