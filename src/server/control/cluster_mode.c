/* cluster_mode.c: see cluster_mode.h. */
#include "src/server/control/cluster_mode.h"

#include "storages/core/keyspace/storages.h"

/* If a member is too old for the setting, the cluster serves without it after this time. */
static const uint64_t expect_max_us = 5L * 1000 * 1000;

static bool has_level(const struct config *config) {
    return CONFIG_NUMBER(config, RAFT_PEER_PROTOCOL) >= LEVEL_OF_SLOTS;
}

bool cluster_mode_check_config(const struct config *config, struct buffer *error) {
    if (!CONFIG_IS_ON(config, CLUSTER_ENABLED)) return true;
    if (CONFIG_STRING(config, REPLICAOF)[0] != '\0')
        buffer_append_format(error, "replicaof is not allowed in cluster mode: start without "
                                    "cluster-enabled, and turn it on after the cut-over");
    else if (CONFIG_NUMBER(config, CLUSTER_DATABASES) > 1)
        buffer_append_format(error, "cluster mode has only database 0: remove cluster-databases");
    else if (!has_level(config))
        buffer_append_format(error,
                             "cluster-enabled needs feature level %d: remove raft-peer-protocol",
                             LEVEL_OF_SLOTS);
    else
        return true;
    return false;
}

void cluster_mode_expect(struct server *server, bool is_wanted) {
    server->cluster_mode =
        (struct expected_cluster_mode){.is_expected = is_wanted && has_level(&server->config)};
}

void cluster_mode_tend(struct server *server) {
    struct expected_cluster_mode *mode = &server->cluster_mode;
    if (!server->has_served) return;
    if (mode->served_us == 0) mode->served_us = clock_us();
    bool is_on = storages_settings(replica_storages(server->replica))->cluster_enabled != 0;
    mode->is_expected =
        !is_on && server->founding_waits && clock_us() - mode->served_us < expect_max_us;
    if (!mode->is_expected && storages_level(replica_storages(server->replica)) < LEVEL_OF_SLOTS &&
        server->founding_waits)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Serving without cluster mode until all members support feature level %d: upgrade "
                 "the older nodes",
                 LEVEL_OF_SLOTS);
}

bool cluster_mode_holds_back(const struct server *server, const struct command *command) {
    bool is_new = server->founded_now || server->plan != NULL;
    return server->cluster_mode.is_expected && is_new &&
           replica_state(server->replica) == REPLICA_RUNNING &&
           (command->flags & COMMAND_LOADING) == 0;
}
