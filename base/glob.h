/* glob.h: the patterns of KEYS, SCAN, PSUBSCRIBE and CONFIG GET, as Redis 7.0 matches them.
 *
 * A star for any bytes, ? for one, [a-z] and [^a-z] for one of a class, \ before a byte that stands
 * for itself. Takes pattern size times text size at worst, and no stack. */
#pragma once

#include "base/bytes.h"

/* ignore_case: of ASCII letters. */
bool glob_match(struct bytes pattern, struct bytes text, bool ignore_case);

/* True if the pattern surely matches every text that begins with the prefix: it matches the prefix,
 * and its last element is a star. */
bool glob_covers_prefix(struct bytes pattern, struct bytes prefix);

/* glob_match() in at most *steps steps, each of which looks at about one byte of the pattern. They
 * are subtracted from *steps. If they do not suffice, *steps is 0 and the result is false. */
bool glob_match_within(struct bytes pattern, struct bytes text, bool ignore_case, uint64_t *steps);
