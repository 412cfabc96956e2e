/* enabled_modules.h: the cluster setting `enabled-modules`.
 *
 * The commands of a module that is off are unknown. Its keys stay, and generic commands still reach
 * them. Like the feature level, the setting is checked by the callers of storages_run(): the
 * replica and scripts. Sets of modules are bits of enum module. */
#pragma once

#include "storages/core/command/command.h"

/* Those of `modules` that are off. */
uint8_t storages_disabled_modules(const struct storages *storages, uint8_t modules);

static inline bool command_is_disabled(const struct storages *storages,
                                       const struct command *command) {
    return command->module != 0 && storages_disabled_modules(storages, command->module) != 0;
}

/* The error for a command that is disabled. Returns `room`. */
enum { MODULE_REFUSAL_SIZE = 200 };
const char *command_disabled_error(const struct storages *storages, const struct command *command,
                                   char room[static MODULE_REFUSAL_SIZE]);

/* These change the replicated state, so only the apply and an import may call them. */
void storages_set_modules(struct storages *storages, uint8_t modules);
/* For data from another server. If it needs a module that is off, it is turned on with those
 * of the feature level that it implies (modules_implied_by()). */
void storages_need_modules(struct storages *storages, uint8_t modules);
