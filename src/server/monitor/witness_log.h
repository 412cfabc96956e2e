/* witness_log.h: server log lines of a witness, and of a leader that commits with witnesses. */
#pragma once

#include "src/server/state/server_state.h"

/* What was logged last. Starts zeroed. */
struct witness_log {
    uint32_t paced_successor;
    bool is_introduced, leads, is_sourceless;
    uint32_t source;      /* of the fetch that was announced; 0: none */
    uint64_t progress_us; /* time of the last line about that fetch */
    uint64_t made, scrub_errors, disagreement_index;
};

/* Call it at the end of each event-loop iteration, while the replica runs. */
void witness_log_update(struct witness_log *logged, const struct server *server);
