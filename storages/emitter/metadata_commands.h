/* metadata_commands.h: PUBSUB SETMETA and PUBSUB SUBSCRIBERS. */
#pragma once

#include "storages/core/command/command.h"

/* Must be registered after emitter_family, which has the container PUBSUB. */
extern const struct command_family metadata_family;
