/* setting_values.c: see setting_values.h. */
#include "src/server/startup/setting_values.h"

#include "src/server/config/client_ports.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/cluster_mode.h"
#include "storages/generic/settings_commands.h"

uint32_t level_of_proposals(const struct storages *storages) {
    return storages_level(storages) < LEVEL_FLOOR ? LEVEL_FLOOR : storages_level(storages);
}

bool setting_is_timing(enum config_id id) {
    return id == CONFIG_RAFT_HEARTBEAT_INTERVAL_ROW || id == CONFIG_RAFT_ELECTION_TIMEOUT_ROW;
}

bool setting_is_held_back(const struct storages *storages, enum config_id id) {
    return settings_protocol(bytes_of_text(config_rows[id].name)) > level_of_proposals(storages);
}

int64_t setting_in_force(struct storages *storages, enum config_id id, int64_t own) {
    const int64_t *field =
        settings_field(storages_settings(storages), bytes_of_text(config_rows[id].name));
    CHECK(field != NULL);
    return setting_is_timing(id) && *field == 0 ? own : *field;
}

void setting_add_pair(const struct config *config, enum config_id id, int64_t value,
                      struct log_arguments *arguments) {
    if (id == CONFIG_CLUSTER_ENABLED_ROW && value != 0 && client_ports_have_standalone(config))
        value = CLUSTER_ENABLED_WITH_DATABASES;
    log_arguments_add(arguments, bytes_of_text(config_rows[id].name));
    log_arguments_add_number(arguments, value);
}
