/* module_list.h: the modules that are on, as MODULE LIST and HELLO report them. */
#pragma once

#include "storages/core/command/command.h"

void module_list_reply(struct command_call *call);
