/* restore_hold.h: without raft-history, a node keeps the log that precedes a restore for a day. The
 * restore's own snapshots would delete it, and with it the way to an earlier moment.
 *
 * The hold is stored in HISTORY_DIRECTORY, which distinguishes its files from a history that must
 * not expire. The functions for that file block on the disk. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/check.h"

enum { RESTORE_HOLD_MS = 24 * 60 * 60 * 1000 };

struct restore_hold { /* zeroed: none */
    uint64_t index;   /* of the latest restore's BEGIN; files that begin before it are kept */
    /* The log times of the first and the latest restore since the hold began. */
    int64_t first_ms, last_ms;
};

/* Zeroed if the file is missing or corrupt. */
struct restore_hold restore_hold_load(void);
bool restore_hold_store(const struct restore_hold *hold) MUST_USE;
void restore_hold_remove(void);
