/* search_log.h: server log lines about the state of this node's search indexes. */
#pragma once

#include "src/server/state/server_state.h"

/* Zeroed: nothing was logged yet. */
struct search_log {
    struct buffer unready; /* the indexes that were not ready at the last update */
    bool has_logged_graph_crashes;
};

/* Call it a few times a second. A scan between two calls is not logged. */
void search_log_update(struct search_log *logged, struct server *server);
void search_log_clear(struct search_log *logged);
