/* enabled_modules.c: see enabled_modules.h. */
#include "storages/generic/enabled_modules.h"

#include <stdio.h>

#include "storages/core/command/module_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

uint8_t storages_disabled_modules(const struct storages *storages, uint8_t modules) {
    return (uint8_t)(modules & ~storages->settings.enabled_modules);
}

const char *command_disabled_error(const struct storages *storages, const struct command *command,
                                   char room[static MODULE_REFUSAL_SIZE]) {
    snprintf(room, MODULE_REFUSAL_SIZE,
             "ERR unknown command '%s': the module %s is off: %sadd it with CONFIG SET "
             "enabled-modules",
             command->name, module_name(command->module),
             storages->level < module_level(command->module) ? "upgrade all nodes, then " : "");
    return room;
}

void storages_set_modules(struct storages *storages, uint8_t modules) {
    if (storages->settings.enabled_modules == modules) return;
    storages->settings.enabled_modules = modules;
    storages_mix_digest(storages, modules);
}

void storages_need_modules(struct storages *storages, uint8_t modules) {
    uint8_t missing = storages_disabled_modules(storages, modules);
    if (missing == 0) return;
    uint8_t added = missing | (modules_implied_by(missing) & modules_of_level(storages->level));
    storages_set_modules(storages, (uint8_t)storages->settings.enabled_modules | added);
}
