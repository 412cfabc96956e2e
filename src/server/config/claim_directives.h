/* claim_directives.h: the values of `cluster-slots` and `cluster-meet`. */
#pragma once

#include "src/server/config/config.h"
#include "storages/core/slots/key_slot.h"

/* Whether a data node has either. */
bool claim_directives_are_given(const struct config *config);
/* Adds those of `cluster-slots` to the set. */
void claim_directives_slots(const struct config *config, bool slots[static SLOT_COUNT]);
/* Appends a struct shard_address for each address of `cluster-meet`. False if one is not valid. */
bool claim_directives_addresses(const struct config *config, struct buffer *addresses);
