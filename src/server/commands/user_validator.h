/* user_validator.h: checks the `user` lines of a configuration file against the list of commands.
 * Errors use Redis's wording and never contain a password. */
#pragma once

#include "src/server/config/config_file.h"

struct config_validator user_validator_create(void);
void user_validator_destroy(const struct config_validator *validator);
