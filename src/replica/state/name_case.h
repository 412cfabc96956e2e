/* name_case.h: the letter case in which a client typed a command's name.
 *
 * A command record stores the command's id, not its name. MONITOR and SLOWLOG show the name as
 * typed, so the client's node keeps the case as a bit mask while the command waits. The mask never
 * enters the Raft log. Bit i is set if byte i is in upper case; it is meaningless for other bytes
 * than letters. The lower-case name of a command's row has no bit set for a letter. */
#pragma once

#include "base/bytes.h"

enum { NAME_CASE_BYTES = 64 }; /* only a name given by rename-command can be longer */

static inline uint64_t name_case_of(struct bytes name) {
    uint64_t mask = 0;
    for (size_t i = name.size < NAME_CASE_BYTES ? name.size : NAME_CASE_BYTES; i > 0; i--)
        mask = 2 * mask + ((name.data[i - 1] & 0x20) == 0);
    return mask;
}

static inline void name_case_apply(uint64_t mask, char *name, size_t size) {
    for (size_t i = 0; i < size && i < NAME_CASE_BYTES; i++) {
        int lower = name[i] | 0x20;
        if (lower >= 'a' && lower <= 'z') name[i] = (char)(mask >> i & 1 ? lower - 0x20 : lower);
    }
}
