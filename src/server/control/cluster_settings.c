/* cluster_settings.c: see cluster_settings.h. */
#include "src/server/control/cluster_settings.h"

#include "src/server/startup/setting_values.h"

/* A witness does not know the cluster's settings, and CONFIG does not know rename-command. */
static bool is_cluster_setting(const struct server *server, enum config_id id) {
    return (config_rows[id].flags & CONFIG_CLUSTER) != 0 && id != CONFIG_RENAME_COMMAND_ROW &&
           !config_is_witness(&server->config);
}

static int64_t value_of_cluster(const struct server *server, enum config_id id) {
    return setting_in_force(replica_storages(server->replica), id,
                            server->config.values[id].number);
}

void cluster_settings_refresh_row(struct server *server, enum config_id id) {
    if (is_cluster_setting(server, id))
        server->config.values[id].number = value_of_cluster(server, id);
}

void cluster_settings_refresh(struct server *server) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        cluster_settings_refresh_row(server, id);
}

static bool is_held_back(const struct server *server, enum config_id id) {
    return setting_is_held_back(replica_storages(server->replica), id);
}

const char *cluster_settings_problem(struct server *server, const struct config *wanted) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if (is_cluster_setting(server, id) &&
            wanted->values[id].number != value_of_cluster(server, id) && is_held_back(server, id))
            return "ERR a member runs an older version that does not know this, or has not been "
                   "heard of since this node's start: bring all nodes to one version first";
    return NULL;
}

uint32_t cluster_settings_arguments(struct server *server, struct config *wanted,
                                    const bool is_forced[CONFIG_ROW_COUNT],
                                    const struct bytes **arguments) {
    struct log_arguments *command = server->setting_arguments;
    log_arguments_clear(command);
    log_arguments_add_words(command, BYTES("raft set"));
    uint32_t none = command->count;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if (!is_cluster_setting(server, id) || is_held_back(server, id)) continue;
        int64_t value = value_of_cluster(server, id);
        if (wanted->values[id].number == value && !is_forced[id]) continue;
        setting_add_pair(wanted, id, wanted->values[id].number, command);
        wanted->values[id].number = value;
    }
    if (is_forced[CONFIG_MAXMEMORY_ROW])
        setting_add_pair(wanted, CONFIG_MAXMEMORY_ROW, config_maxmemory_setting(wanted), command);
    log_arguments_end(command);
    *arguments = command->args;
    return command->count == none ? 0 : command->count;
}
