/* script_info.h: INFO for a script that runs in the log.
 *
 * The script may store the text, so it is computed from the replicated state alone. Any change to
 * it needs a new feature level. That is why it shares no code and no version number with the
 * server's INFO, which may change in every release. See docs/reference/scripts.md. */
#pragma once

#include "storages/core/command/command.h"

/* Replies to INFO with the call's arguments, and counts the work (storages/core/keyspace/work.h).
 */
void script_info_reply(struct command_call *call);
