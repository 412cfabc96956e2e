/* shard_port.c: see shard_port.h. */
#include "src/server/cluster/shard_port.h"

#include "src/replica/shards/shards.h"
#include "src/server/cluster/cluster.h"
#include "src/server/cluster/shard_contact.h"
#include "storages/core/cluster/shard_state.h"

static const uint64_t open_again_us = 1000L * 1000;

static bool has_met(const struct server *server) {
    return storages_shards(replica_storages(server->replica)) != NULL;
}

/* --- the peer port of a single node ----------------------------------------------------------- */

bool shard_port_open(struct server *server, struct buffer *error) {
    if (server->peers == NULL) server->shard_port.is_stale = false;
    return cluster_open_port_for_shards(server, error);
}

/* One shard works without the port, so a failure is no reason to stop. */
static void try_to_open(struct server *server) {
    struct shard_port *state = &server->shard_port;
    if (!shard_contact_is_single_node(server) || server->stopping || clock_us() < state->retry_us)
        return;
    struct buffer error = {0};
    bool is_open = shard_port_open(server, &error);
    if (!is_open && !state->is_failure_logged)
        log_line(&server->log, has_met(server) ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE,
                 "This node is unreachable for other shards: %.*s", (int)error.size, error.data);
    state->is_failure_logged = !is_open;
    state->retry_us = is_open ? 0 : clock_us() + open_again_us;
    buffer_clear(&error);
}

bool shard_port_is_fixed(const struct server *server) {
    return server->peers != NULL && (!peers_are_for_shards_only(server->peers) || has_met(server));
}

uint32_t shard_port_descriptors(const struct server *server) {
    enum { PER_SHARD = 2 * 5, STEP = 128 }; /* both directions to five nodes */
    const struct shard_state *shards = storages_shards(replica_storages(server->replica));
    if (shards == NULL) return 0;
    uint32_t wanted = (shards->record_count * PER_SHARD + STEP - 1) / STEP * STEP;
    return wanted < 2 * SHARD_CONNECTIONS_MAX ? wanted : 2 * SHARD_CONNECTIONS_MAX;
}

void shard_port_cron(struct server *server) {
    struct shard_port *state = &server->shard_port;
    if (replica_state(server->replica) != REPLICA_RUNNING) return;
    if (state->move != 0 &&
        replica_change_status(server->replica, state->move).state != REPLICA_CHANGE_OPEN)
        state->move = 0;
    bool is_wanted = server_is_cluster_mode(server);
    bool is_ours = server->peers != NULL && peers_are_for_shards_only(server->peers);
    if (is_ours && shard_contact_is_single_node(server) && (!is_wanted || state->is_stale))
        cluster_close(server);
    if (is_wanted && server->peers == NULL) try_to_open(server);
}

/* --- messages --------------------------------------------------------------------------------- */

void shard_port_send(struct server *server) {
    struct shard_message *message;
    while ((message = replica_next_shard_message(server->replica)) != NULL) {
        if (server->peers == NULL && server_is_cluster_mode(server)) try_to_open(server);
        if (server->peers != NULL) {
            peers_send_to_shard(server->peers, &message->to, message->body,
                                message->expects_failure);
            message->body = (struct buffer){0};
        }
        shard_message_destroy(message);
    }
}
