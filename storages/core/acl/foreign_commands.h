/* foreign_commands.h: commands and categories of Redis and Valkey that Hamok does not have.
 *
 * ACL rules may name them, so that existing ACL files load. Such a rule allows or denies nothing.
 * Rules are stored in the log, so the names that a released feature level knows never change. */
#pragma once

#include "base/bytes.h"

enum { FOREIGN_COMMANDS_MAX = 228 };

struct foreign_command {
    const char *name;
    const char *categories; /* separated by spaces */
};

/* A feature level knows the commands with an index below its count. */
uint32_t foreign_command_count(uint32_t level);
const struct foreign_command *foreign_command_at(uint32_t index);

/* The bit of a category, given without its "@". 0 if the level does not know it. */
uint32_t foreign_category(struct bytes name, uint32_t level);

/* The data type or feature that Hamok lacks for a command of this name, in plain words; or NULL. */
const char *foreign_command_type(struct bytes name);
