/* catalog_repeats.h: the same change, sent through one shard after the other.
 *
 * Cluster clients send FUNCTION LOAD to every master, and expect each to succeed. The home
 * therefore remembers recent changes that cannot be made twice. As long as nothing has undone one,
 * it gives its reply once to each other shard. */
#pragma once

#include "storages/core/cluster/shard_state.h"
#include "storages/core/command/command.h"

/* Call on the home after `call` has run for the shard `sender` and has written `reply`, which this
 * may replace. Returns whether the catalog's head has changed. */
bool catalog_repeats_note(const struct command_call *call, const struct shard_id *sender,
                          bool has_changed_content, struct buffer *reply);
