/* shard_entries.h: the log entries that a shard's leader proposes for the protocol between shards,
 * and their apply. See docs/internals/shards.md. */
#pragma once

#include "storages/cluster/shard_state.h"

/* The first byte of an entry's body. The numbers are stored. */
enum shard_entry_kind {
    SHARD_ENTRY_RELAY = 16, /* messages that were published in another shard */
};
