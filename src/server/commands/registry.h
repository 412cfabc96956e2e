/* registry.h: every command that there is. */
#pragma once

#include "src/server/config/config.h"
#include "src/server/os/log.h"

struct command_registry;

void registry_fill(struct command_registry *registry);
/* Gives commands the names that the file has for them. False with one line in `error`. */
bool registry_rename(struct command_registry *registry, const struct config *config,
                     struct buffer *error) MUST_USE;
/* Whether `rename-command` has renamed or removed this command, which must exist. */
bool registry_is_renamed(const struct command_registry *registry, const char *name);
/* Logs a warning if RAFT is a way around `rename-command`. */
void registry_warn_of_renamings(const struct command_registry *registry, const struct log *log);
