/* shortest_double.h: prints a double as Redis does from 7.2 on: 0.1 instead of 0.10000000000000001.
 *
 * The text always reads back as the same double. It has the fewest digits that do so, except for
 * about one number in a thousand. Only integer arithmetic is used, so all processors agree. */
#pragma once

#include "base/number.h"

/* Returns the length. There is no terminating zero. */
size_t shortest_double_print(char at[static NUMBER_DOUBLE_TEXT_MAX], double value);
