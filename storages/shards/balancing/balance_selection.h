/* balance_selection.h: the source of an order chooses the slots of its job. */
#pragma once

#include "storages/shards/balancing/balance_goal.h"

struct balance_offer {
    const struct balance_goal *goal; /* in the state GOAL_MOVING */
    const uint8_t *owners;           /* of each slot, as in struct shard_state */
    const uint32_t *epochs;
    const uint64_t *bytes;
    uint8_t source, target; /* as they appear in `owners` */
    uint64_t slot_bytes_max;
    bool keeps_slot_0; /* because it has keys in whole databases */
    uint32_t planted;  /* enum shard_planted */
};

/* Appends ascending struct slot_range, or nothing if no slot qualifies. The slots come as close to
 * the order's amount as it can find, in few ranges. It leaves out slots above `slot_bytes_max`, and
 * unless the source is draining, those that have already moved for this goal. */
void balance_select(const struct balance_offer *offer, struct buffer *ranges);
