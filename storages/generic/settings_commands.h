/* settings_commands.h: RAFT SET: the settings that are the same on every node, as log entries. */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/keyspace/settings_table.h"

enum { COMMAND_ID_RAFT_SET = 671 };

extern const struct command_family settings_family;

/* Whether RAFT SET with these arguments would be carried out now; false after an error reply. */
bool settings_accept(const struct command_call *call, const struct bytes *args,
                     uint32_t count) MUST_USE;

/* Whether all shards share this setting. False for those of one Raft group, and unknown names. */
bool setting_is_in_catalog(struct bytes name);
