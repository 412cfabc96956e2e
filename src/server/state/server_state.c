/* server_state.c: see server_state.h. */
#include "src/server/state/server_state.h"

/* --- clocks -------------------------------------------------------------------------------------
 */

struct replica_moment server_moment(const struct server *server) {
    /* The wall clock is read once a turn. What went by since counts, or after a long command it
     * would seem to jump. */
    uint64_t now_us = clock_us();
    uint64_t wall_ms = server->wall_ms + (now_us - server->turn_began_us) / 1000;
    return (struct replica_moment){.now_us = now_us, .wall_ms = wall_ms};
}

/* --- statistics ---------------------------------------------------------------------------------
 */

bool server_is_cluster_mode(const struct server *server) {
    return server->startup->expects_cluster_mode ||
           storages_settings(replica_storages(server->replica))->cluster_enabled != 0;
}

bool server_serves(const struct server *server) {
    return replica_serves(server->replica) && !server->startup->is_closed &&
           server->conflict.phase != CONFLICT_FOUND;
}

uint64_t rate_of(const struct rate *rate) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < HISTORY_SIZE; i++)
        sum += rate->samples[i];
    return sum / HISTORY_SIZE;
}

void rate_sample(struct rate *rate, uint64_t count, uint64_t now_us) {
    uint64_t elapsed_us = now_us - rate->last_us;
    if (rate->last_us != 0 && elapsed_us < 100000) return;
    /* After a reset of the counters the count may be below the last one. */
    uint64_t more = count > rate->last_count ? count - rate->last_count : 0;
    if (rate->last_us != 0) rate->samples[rate->at++ % HISTORY_SIZE] = more * 1000000 / elapsed_us;
    rate->last_count = count;
    rate->last_us = now_us;
}
