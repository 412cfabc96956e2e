/* service_status.c: see service_status.h. */
#include "src/server/monitor/service_status.h"

#include "base/hash.h"
#include "src/server/cluster/cluster.h"
#include "src/server/cluster/conflict.h"
#include "src/server/cluster/status.h"
#include "src/server/config/daemon.h"
#include "src/server/monitor/outage.h"

enum { PERIOD_US = 1000 * 1000 };

static void describe(const struct server *server, struct buffer *text) {
    buffer_append_format(text, "%s", cluster_waiting_reason(server));
    if (text->size == 0) buffer_append_format(text, "%s", conflict_text(server));
    if (text->size == 0) outage_describe(server, text);
    if (text->size > 0) return;
    const char *state = status_state_name(server);
    if (strcmp(state, "up") != 0)
        buffer_append_format(text, "State: %s. See the server log", state);
    else
        buffer_append_format(text, server->startup->is_ready
                                       ? SERVICE_STATUS_READY
                                       : "Starting: catching up with the cluster");
}

void service_status_update(struct service_status *status, const struct server *server) {
    if (status->updated_us == 0) status->updated_us = server->started_us;
    if (server->turn_began_us - status->updated_us < PERIOD_US || server->stop_phase != STOP_NONE ||
        !daemon_is_supervised(&server->config))
        return;
    status->updated_us = server->turn_began_us;
    struct buffer text = {0};
    describe(server, &text);
    /* The notification of readiness has replaced the text, so it is sent again afterwards. */
    uint64_t hash = hash_bytes(buffer_bytes(&text), server->startup->is_ready);
    if (hash != status->sent_hash && daemon_send_status(&server->config, buffer_bytes(&text)))
        status->sent_hash = hash;
    buffer_clear(&text);
}
