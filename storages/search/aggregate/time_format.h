/* time_format.h: strftime() and strptime() for UTC and English, without the C library. */
#pragma once

#include "base/buffer.h"

enum { TIME_FORMAT_GROWTH = 12 }; /* the most bytes that one byte of a format becomes */

/* Takes a Unix time from 1970 to 9999. An unknown conversion is copied. */
void time_format_print(int64_t seconds, struct bytes format, struct buffer *out);
/* Returns false if the text does not begin as the format says. */
bool time_format_parse(struct bytes text, struct bytes format, int64_t *seconds) MUST_USE;
