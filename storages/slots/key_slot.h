/* key_slot.h: maps a key or a sharded channel to one of Redis Cluster's hash slots. */
#pragma once

#include "base/bytes.h"

enum { SLOT_COUNT = 16384 };

struct slot_range {
    uint16_t first, last;
};

/* The CRC16 (XMODEM) of the key's hash tag, modulo SLOT_COUNT. The hash tag is the text between the
 * first "{" and the next "}". If there is none or it is empty, the whole key is hashed. */
uint16_t key_slot(struct bytes key);
