/* redis_cli.h: the variable REDIS_CLI, which has the connection options of hamok-backup and
 * hamok-rebalance. They do not run that command. */
#pragma once

#include "src/admin/client/target.h"

/* NULL if the variable has anything but redis-cli or valkey-cli and connection options. */
const struct target *redis_cli_target(const struct address *node);
/* A sentence on how to correct the variable after this error, or NULL. */
const char *redis_cli_advice(enum failure failure, const char *error);
