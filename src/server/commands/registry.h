/* registry.h: every command that there is. */
#pragma once

#include "src/server/config/config.h"
#include "src/server/os/log.h"

struct command_registry;

void registry_fill(struct command_registry *registry);
/* Gives commands the names that the file has for them. False with one line in `error`. */
bool registry_rename(struct command_registry *registry, const struct config *config,
                     struct buffer *error) MUST_USE;
/* Logs the renamed commands that scripts can still call by their original names. */
void registry_warn_of_scripts(const struct command_registry *registry, const struct log *log);
