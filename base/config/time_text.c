/* time_text.c: see time_text.h. */
#include "base/config/time_text.h"

#include <stdio.h>

#include "base/number.h"

enum { MINUTE_MS = 60 * 1000, HOUR_MS = 60 * MINUTE_MS, DAY_MS = 24 * HOUR_MS, EPOCH_YEAR = 1970 };
static const int64_t DURATION_MAX_MS = 3650ll * DAY_MS;
static const int64_t END_OF_9999_MS = 253402300799999;
/* In the year 5138. A larger number is almost certainly in milliseconds. */
static const double UNIX_TIME_MAX_S = 1e11;

static bool take_byte(struct bytes *rest, char wanted) {
    if (rest->size == 0 || byte_lower(rest->data[0]) != wanted) return false;
    *rest = bytes_slice(*rest, 1, SIZE_MAX);
    return true;
}

/* Exactly `digits` digits, with a value of at most `maximum`. */
static bool take_number(struct bytes *rest, size_t digits, int64_t maximum, int64_t *value) {
    if (rest->size < digits) return false;
    int64_t sum = 0;
    for (size_t i = 0; i < digits; i++) {
        if (rest->data[i] < '0' || rest->data[i] > '9') return false;
        sum = sum * 10 + (rest->data[i] - '0');
    }
    *value = sum;
    *rest = bytes_slice(*rest, digits, SIZE_MAX);
    return sum <= maximum;
}

bool time_text_parse_duration(struct bytes text, int64_t *duration_ms) {
    static const struct {
        char name;
        int64_t ms;
    } units[] = {{'s', 1000}, {'m', MINUTE_MS}, {'h', HOUR_MS}, {'d', DAY_MS}};
    int64_t unit_ms = 1000, count;
    for (size_t i = 0; i < COUNT_OF(units) && text.size > 0; i++) {
        if (byte_lower(text.data[text.size - 1]) != units[i].name) continue;
        unit_ms = units[i].ms;
        text.size--;
        break;
    }
    if (!number_parse_i64(text, &count) || count < 0 || count > DURATION_MAX_MS / unit_ms)
        return false;
    *duration_ms = count * unit_ms;
    return true;
}

/* --- the calendar ----------------------------------------------------------------------------- */

static int64_t leap_years_through(int64_t year) {
    return year / 4 - year / 100 + year / 400;
}

/* Days from 1970 to the first day of the month. Month 13 is the next year's January. */
static int64_t days_before(int64_t year, int64_t month) {
    static const int before[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365};
    return (year - EPOCH_YEAR) * 365 + before[month - 1] +
           leap_years_through(month > 2 ? year : year - 1) - leap_years_through(EPOCH_YEAR - 1);
}

static bool take_date(struct bytes *rest, int64_t *days) {
    int64_t year, month, day;
    if (!take_number(rest, 4, 9999, &year) || !take_byte(rest, '-') ||
        !take_number(rest, 2, 12, &month) || !take_byte(rest, '-') ||
        !take_number(rest, 2, 31, &day) || year < EPOCH_YEAR || month == 0 || day == 0)
        return false;
    *days = days_before(year, month) + day - 1;
    return *days < days_before(year, month + 1);
}

/* Digits after the milliseconds are dropped. */
static bool take_fraction(struct bytes *rest, int64_t *ms) {
    size_t size = rest->size;
    int64_t digit;
    for (int64_t weight = 100; take_number(rest, 1, 9, &digit); weight /= 10)
        *ms += digit * weight;
    return rest->size < size;
}

static bool take_time_of_day(struct bytes *rest, int64_t *ms) {
    int64_t hours, minutes, seconds;
    if (!take_number(rest, 2, 23, &hours) || !take_byte(rest, ':') ||
        !take_number(rest, 2, 59, &minutes))
        return false;
    *ms = hours * HOUR_MS + minutes * MINUTE_MS;
    if (!take_byte(rest, ':')) return true;
    if (!take_number(rest, 2, 59, &seconds)) return false;
    *ms += seconds * 1000;
    return !(take_byte(rest, '.') || take_byte(rest, ',')) || take_fraction(rest, ms);
}

static bool take_zone(struct bytes *rest, int64_t *offset_ms) {
    *offset_ms = 0;
    if (take_byte(rest, 'z')) return true;
    bool is_east = take_byte(rest, '+');
    int64_t hours, minutes = 0;
    if ((!is_east && !take_byte(rest, '-')) || !take_number(rest, 2, 23, &hours)) return false;
    bool has_minutes = take_byte(rest, ':') || rest->size > 0;
    if (has_minutes && !take_number(rest, 2, 59, &minutes)) return false;
    *offset_ms = (is_east ? 1 : -1) * (hours * HOUR_MS + minutes * MINUTE_MS);
    return true;
}

bool time_text_parse_moment(struct bytes text, int64_t *unix_ms) {
    double seconds;
    if (number_parse_double(text, &seconds)) {
        if (seconds < 0 || seconds > UNIX_TIME_MAX_S) return false;
        *unix_ms = (int64_t)(seconds * 1000 + 0.5);
        return true;
    }
    int64_t days, ms, offset_ms;
    if (!take_date(&text, &days) || !(take_byte(&text, 't') || take_byte(&text, ' ')) ||
        !take_time_of_day(&text, &ms) || !take_zone(&text, &offset_ms) || text.size > 0)
        return false;
    ms += days * DAY_MS - offset_ms;
    if (ms < 0 || ms > END_OF_9999_MS) return false;
    *unix_ms = ms;
    return true;
}

struct time_text time_text_of(int64_t unix_ms) {
    if (unix_ms < 0) unix_ms = 0;
    if (unix_ms > END_OF_9999_MS) unix_ms = END_OF_9999_MS;
    int64_t days = unix_ms / DAY_MS, year = EPOCH_YEAR + days / 366, month = 1;
    while (days_before(year + 1, 1) <= days)
        year++;
    while (days_before(year, month + 1) <= days)
        month++;
    unsigned ms = (unsigned)(unix_ms % DAY_MS);
    struct time_text result;
    snprintf(result.text, sizeof(result.text), "%04u-%02u-%02uT%02u:%02u:%02u.%03uZ",
             (uint16_t)year, (uint8_t)month, (uint8_t)(days - days_before(year, month) + 1),
             ms / HOUR_MS % 24, ms / MINUTE_MS % 60, ms / 1000 % 60, ms % 1000);
    return result;
}
