/* config_store.h: CONFIG REWRITE, STORE and CHECK, which bring running values into the files. None
 * of them stores a file that fails the start-up's checks of directives. */
#pragma once

#include "src/server/commands/commands.h"

/* Puts the values that are in force into these rows of server->config. */
void config_store_refresh(struct server *server, enum config_id first, enum config_id end);

void config_store_run_rewrite(struct command_call *call);
void config_store_run_store(struct command_call *call);
void config_store_run_check(struct command_call *call);
