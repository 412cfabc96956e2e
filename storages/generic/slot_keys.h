/* slot_keys.h: the keys of database 0 by hash slot, for CLUSTER commands.
 *
 * Everything here requires that storages_index_slots() has turned the index on, and a slot below
 * SLOT_COUNT. */
#pragma once

#include "storages/core/keyspace/keyspace.h"
#include "storages/core/slots/key_slot.h"

struct slot_query {
    uint16_t slot;
    bool lists;       /* GETKEYSINSLOT; otherwise COUNTKEYSINSLOT */
    int64_t keys_max; /* with `lists` */
};

/* Reads CLUSTER COUNTKEYSINSLOT (3 arguments) or GETKEYSINSLOT (4). It needs no index. False after
 * an error reply. */
bool slot_keys_parse(struct command_call *call, struct slot_query *query) MUST_USE;

/* As with DBSIZE and KEYS, a key that has expired but is not deleted yet is counted and is not
 * listed.
 *
 * While much of the index is still to be built, the reply is TRYAGAIN, because completing it at
 * once would stall the node. That differs between nodes, so a script completes the index instead.
 */
void slot_keys_reply(struct command_call *call, const struct slot_query *query);
/* The complete index, or NULL after that TRYAGAIN. */
const struct slot_index *slot_keys_index(struct command_call *call);

/* The functions below complete the index first, however long that takes, so their results are equal
 * on every node. They include expired keys. */

uint32_t slot_keys_count(struct storages *storages, uint16_t slot);

/* Returns the slot's next key in the order of positions, or NULL. Start with *cursor = 0. Keys may
 * be deleted between calls, as long as the command or transaction has not ended. */
struct item *slot_keys_next(struct storages *storages, uint16_t slot, uint32_t *cursor);
