/* time_text.h: durations and points in time as an operator writes them. No clock and no time zone
 * database. Results are in milliseconds, and are untouched if the text is invalid. */
#pragma once

#include "base/bytes.h"

/* A whole number with the unit s, m, h or d; seconds without one. At most ten years. */
bool time_text_parse_duration(struct bytes text, int64_t *duration_ms) MUST_USE;

/* Unix time in seconds, such as 1700000000.25, or ISO 8601 with a zone, such as
 * 2023-11-14T22:13:20.25Z or 2023-11-14T23:13+01:00. */
bool time_text_parse_moment(struct bytes text, int64_t *unix_ms) MUST_USE;

/* ISO 8601 in UTC, with milliseconds. Times outside the years 1970 to 9999 are clamped. */
struct time_text {
    char text[32];
};
struct time_text time_text_of(int64_t unix_ms);
