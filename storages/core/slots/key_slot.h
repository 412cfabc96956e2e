/* key_slot.h: maps a key or a sharded channel to one of Redis Cluster's hash slots. */
#pragma once

#include "base/bytes.h"

enum { SLOT_COUNT = 16384 };

struct slot_range {
    uint16_t first, last;
};

/* A single comparison, so that loops over it vectorize. Requires first <= last. */
static inline bool slot_range_has(struct slot_range range, uint16_t slot) {
    return (uint16_t)(slot - range.first) <= (uint16_t)(range.last - range.first);
}

/* The CRC16 (XMODEM) of the key's hash tag, modulo SLOT_COUNT. The hash tag is the text between the
 * first "{" and the next "}". If there is none or it is empty, the whole key is hashed. */
uint16_t key_slot(struct bytes key);
