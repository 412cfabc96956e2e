/* setting_values.c: see setting_values.h. */
#include "src/server/startup/setting_values.h"

#include "src/server/config/client_ports.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/cluster_mode.h"
#include "storages/generic/settings_commands.h"

const char setting_older_member[] =
    "ERR a member runs an older version that does not know this, or has not been heard of since "
    "this node's start: bring all nodes to one version first";

uint32_t setting_level(enum config_id id) {
    return settings_protocol(bytes_of_text(config_rows[id].name));
}

bool setting_is_held_back(const struct storages *storages, enum config_id id,
                          bool has_first_release) {
    uint32_t level = setting_level(id);
    if (level > LEVEL_RELEASED) return level > storages_level(storages);
    return level > 0 && has_first_release;
}

int64_t setting_in_force(struct storages *storages, enum config_id id, int64_t own) {
    struct bytes name = bytes_of_text(config_rows[id].name);
    struct storages_settings *settings = storages_settings(storages);
    const int64_t *field = settings_field(settings, name);
    CHECK(field != NULL);
    return setting_level(id) > LEVEL_RELEASED || settings_is_told(settings, name) ? *field : own;
}

bool setting_keeps_databases(const struct storages *storages, const struct config *config) {
    return storages_level(storages) >= LEVEL_OF_WHOLE_DATABASES &&
           client_ports_have_standalone(config);
}

void setting_add_pair(const struct storages *storages, const struct config *config,
                      enum config_id id, int64_t value, struct log_arguments *arguments) {
    if (id == CONFIG_CLUSTER_ENABLED_ROW && value != 0 && setting_keeps_databases(storages, config))
        value = CLUSTER_ENABLED_WITH_DATABASES;
    log_arguments_add(arguments, bytes_of_text(config_rows[id].name));
    log_arguments_add_number(arguments, value);
}
