/* first_levels.h: the feature level at which each command and each module's type appeared.
 *
 * A script, a followed Redis or RESTORE could name one that its cluster did not have yet, and was
 * refused. A replay must refuse it again. */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/command/levels.h"

/* 0 if every level that has scripts or users has the command. */
uint32_t first_level_of_command(const struct command *command);

static inline bool level_has_command(uint32_t level, const struct command *command) {
    return (LIKELY(level >= LEVEL_FLOOR) ? command->level : first_level_of_command(command)) <=
           level;
}

struct module_type_level {
    const char *name;
    uint32_t level;
    const char *description; /* for errors below that level; or NULL */
};

/* By the name in a module's id. NULL if no level lacks the type, or none knows its name. */
const struct module_type_level *first_level_of_type(const char *name);
