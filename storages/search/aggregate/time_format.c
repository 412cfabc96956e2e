/* time_format.c: see time_format.h. Both directions use one table of conversions. */
#include "storages/search/aggregate/time_format.h"

#include "storages/search/schema/expression_internal.h"

enum time_part {
    PART_YEAR,
    PART_CENTURY,
    PART_SHORT_YEAR,
    PART_MONTH,
    PART_DAY,
    PART_DAY_OF_YEAR,
    PART_HOUR,
    PART_HOUR_OF_12,
    PART_AFTERNOON,
    PART_MINUTE,
    PART_SECOND,
    PART_WEEKDAY, /* Sunday is 0 */
    PART_ISO_WEEKDAY,
    PART_SUNDAY_WEEK,
    PART_MONDAY_WEEK,
    PART_ISO_WEEK,
    PART_ISO_YEAR,
    PART_SHORT_ISO_YEAR,
    PART_UNIX_TIME,
    PART_ZONE,
    PART_OFFSET, /* in seconds */
    PART_COUNT
};

enum { ABBREVIATED = 3 };

static const char *const months[] = {"January",   "February", "March",    "April",
                                     "May",       "June",     "July",     "August",
                                     "September", "October",  "November", "December"};
static const char *const weekdays[] = {"Sunday",   "Monday", "Tuesday", "Wednesday",
                                       "Thursday", "Friday", "Saturday"};
static const char *const halves[] = {"AM", "PM"}, *const small_halves[] = {"am", "pm"};
static const char *const zones[] = {"GMT", "UTC"};

static const struct conversion {
    char letter;
    enum time_part part;
    int64_t min, max;
    uint8_t width;            /* the digits of a number, or the most letters of a name */
    char padding;             /* of a number; 0: none */
    const char *const *names; /* from `min` to `max`; or NULL */
    const char *expansion;    /* a format that replaces it; or NULL */
} conversions[] = {
    {'Y', PART_YEAR, 1, 9999, 4, '0'},
    {'C', PART_CENTURY, 1, 99, 2, '0'},
    {'y', PART_SHORT_YEAR, 0, 99, 2, '0'},
    {'m', PART_MONTH, 1, 12, 2, '0'},
    {'B', PART_MONTH, 1, 12, UINT8_MAX, .names = months},
    {'b', PART_MONTH, 1, 12, ABBREVIATED, .names = months},
    {'h', PART_MONTH, 1, 12, ABBREVIATED, .names = months},
    {'d', PART_DAY, 1, 31, 2, '0'},
    {'e', PART_DAY, 1, 31, 2, ' '},
    {'j', PART_DAY_OF_YEAR, 1, 366, 3, '0'},
    {'H', PART_HOUR, 0, 23, 2, '0'},
    {'k', PART_HOUR, 0, 23, 2, ' '},
    {'I', PART_HOUR_OF_12, 1, 12, 2, '0'},
    {'l', PART_HOUR_OF_12, 1, 12, 2, ' '},
    {'p', PART_AFTERNOON, 0, 1, UINT8_MAX, .names = halves},
    {'P', PART_AFTERNOON, 0, 1, UINT8_MAX, .names = small_halves},
    {'M', PART_MINUTE, 0, 59, 2, '0'},
    {'S', PART_SECOND, 0, 61, 2, '0'},
    {'A', PART_WEEKDAY, 0, 6, UINT8_MAX, .names = weekdays},
    {'a', PART_WEEKDAY, 0, 6, ABBREVIATED, .names = weekdays},
    {'w', PART_WEEKDAY, 0, 6, 1},
    {'u', PART_ISO_WEEKDAY, 1, 7, 1},
    {'U', PART_SUNDAY_WEEK, 0, 53, 2, '0'},
    {'W', PART_MONDAY_WEEK, 0, 53, 2, '0'},
    {'V', PART_ISO_WEEK, 1, 53, 2, '0'},
    {'G', PART_ISO_YEAR, 1, 9999, 4, '0'},
    {'g', PART_SHORT_ISO_YEAR, 0, 99, 2, '0'},
    {'s', PART_UNIX_TIME, 0, INT64_MAX, 12},
    {'Z', PART_ZONE, 0, 1, UINT8_MAX, .names = zones},
    {'z', PART_OFFSET},
    {'F', .expansion = "%Y-%m-%d"},
    {'T', .expansion = "%H:%M:%S"},
    {'X', .expansion = "%H:%M:%S"},
    {'R', .expansion = "%H:%M"},
    {'r', .expansion = "%I:%M:%S %p"},
    {'D', .expansion = "%m/%d/%y"},
    {'x', .expansion = "%m/%d/%y"},
    {'c', .expansion = "%a %b %e %H:%M:%S %Y"},
    {'n', .expansion = "\n"},
    {'t', .expansion = "\t"},
    {'%', .expansion = "%"},
};

/* The conversion that begins at this offset, or NULL. */
static const struct conversion *conversion_at(struct bytes format, size_t at) {
    if (format.data[at] != '%' || at + 1 == format.size) return NULL;
    for (size_t i = 0; i < COUNT_OF(conversions); i++)
        if (conversions[i].letter == format.data[at + 1]) return &conversions[i];
    return NULL;
}

/* --- printing --------------------------------------------------------------------------------- */

/* A week belongs to the year of its Thursday. */
static void set_iso_week(int64_t parts[PART_COUNT], int days) {
    int thursday = days + 4 - (int)parts[PART_ISO_WEEKDAY], year = (int)parts[PART_YEAR];
    year += (thursday >= calendar_days_before(year + 1, 0)) -
            (thursday < calendar_days_before(year, 0));
    parts[PART_ISO_YEAR] = year;
    parts[PART_SHORT_ISO_YEAR] = year % 100;
    parts[PART_ISO_WEEK] = (thursday - calendar_days_before(year, 0)) / 7 + 1;
}

static void print_conversion(const struct conversion *conversion, int64_t value,
                             struct buffer *out) {
    if (conversion->part == PART_OFFSET) {
        buffer_append_bytes(out, BYTES("+0000"));
    } else if (conversion->names != NULL) {
        struct bytes name = bytes_of_text(conversion->names[value - conversion->min]);
        buffer_append_bytes(out, bytes_slice(name, 0, conversion->width));
    } else {
        char digits[NUMBER_TEXT_MAX];
        size_t size = number_print_i64(digits, value);
        for (size_t i = size; conversion->padding != 0 && i < conversion->width; i++)
            buffer_append_byte(out, conversion->padding);
        buffer_append(out, digits, size);
    }
}

static void print_parts(const int64_t parts[PART_COUNT], struct bytes format, struct buffer *out) {
    for (size_t at = 0; at < format.size; at++) {
        const struct conversion *conversion = conversion_at(format, at);
        if (conversion == NULL)
            buffer_append_byte(out, format.data[at]);
        else if (conversion->expansion != NULL)
            print_parts(parts, bytes_of_text(conversion->expansion), out);
        else
            print_conversion(conversion, parts[conversion->part], out);
        at += conversion != NULL;
    }
}

void time_format_print(int64_t seconds, struct bytes format, struct buffer *out) {
    int days = (int)(seconds / SECONDS_PER_DAY), weekday = (days + 4) % 7;
    int64_t hour = seconds % SECONDS_PER_DAY / 3600;
    struct calendar_date date = calendar_date_of(days);
    int64_t parts[PART_COUNT] = {
        [PART_YEAR] = date.year,
        [PART_CENTURY] = date.year / 100,
        [PART_SHORT_YEAR] = date.year % 100,
        [PART_MONTH] = date.month + 1,
        [PART_DAY] = date.day_of_month + 1,
        [PART_DAY_OF_YEAR] = date.day_of_year + 1,
        [PART_HOUR] = hour,
        [PART_HOUR_OF_12] = (hour + 11) % 12 + 1,
        [PART_AFTERNOON] = hour / 12,
        [PART_MINUTE] = seconds / 60 % 60,
        [PART_SECOND] = seconds % 60,
        [PART_WEEKDAY] = weekday,
        [PART_ISO_WEEKDAY] = (weekday + 6) % 7 + 1,
        [PART_SUNDAY_WEEK] = (date.day_of_year + 7 - weekday) / 7,
        [PART_MONDAY_WEEK] = (date.day_of_year + 7 - (weekday + 6) % 7) / 7,
        [PART_UNIX_TIME] = seconds,
    };
    set_iso_week(parts, days);
    print_parts(parts, format, out);
}

/* --- parsing ---------------------------------------------------------------------------------- */

struct time_reader {
    struct bytes rest;
    int64_t parts[PART_COUNT];
    bool has[PART_COUNT];
};

static bool take_text(struct time_reader *reader, struct bytes text) {
    if (!bytes_equal_ignoring_case(bytes_slice(reader->rest, 0, text.size), text)) return false;
    reader->rest = bytes_slice(reader->rest, text.size, SIZE_MAX);
    return true;
}

static void skip_spaces(struct time_reader *reader) {
    while (reader->rest.size > 0 && byte_is_space(reader->rest.data[0]))
        reader->rest = bytes_slice(reader->rest, 1, SIZE_MAX);
}

static bool take_digits(struct time_reader *reader, size_t most, int64_t *value) {
    struct bytes digits = bytes_slice(reader->rest, 0, most);
    size_t size = 0;
    for (*value = 0; size < digits.size && (uint8_t)(digits.data[size] - '0') < 10; size++)
        *value = *value * 10 + (digits.data[size] - '0');
    reader->rest = bytes_slice(reader->rest, size, SIZE_MAX);
    return size > 0;
}

/* `Z`, or a sign and `hh`, `hhmm` or `hh:mm`. */
static bool take_offset(struct time_reader *reader, int64_t *seconds) {
    if (take_text(reader, BYTES("Z"))) return true;
    bool is_behind = take_text(reader, BYTES("-"));
    int64_t hours, minutes;
    if ((!is_behind && !take_text(reader, BYTES("+"))) || !take_digits(reader, 2, &hours))
        return false;
    (void)take_text(reader, BYTES(":"));
    (void)take_digits(reader, 2, &minutes);
    *seconds = (is_behind ? -60 : 60) * (hours * 60 + minutes);
    return minutes < 60;
}

static bool take_conversion(struct time_reader *reader, const struct conversion *conversion) {
    int64_t *value = &reader->parts[conversion->part];
    reader->has[conversion->part] = true;
    skip_spaces(reader);
    if (conversion->part == PART_OFFSET) return take_offset(reader, value);
    if (conversion->names == NULL)
        return take_digits(reader, conversion->width, value) && *value >= conversion->min &&
               *value <= conversion->max;
    for (*value = conversion->min; *value <= conversion->max; ++*value) {
        struct bytes name = bytes_of_text(conversion->names[*value - conversion->min]);
        if (take_text(reader, name) || take_text(reader, bytes_slice(name, 0, ABBREVIATED)))
            return true;
    }
    return false;
}

static bool take_format(struct time_reader *reader, struct bytes format) {
    bool fits = true;
    for (size_t at = 0; fits && at < format.size; at++) {
        const struct conversion *conversion = conversion_at(format, at);
        if (conversion == NULL && byte_is_space(format.data[at]))
            skip_spaces(reader);
        else if (conversion == NULL)
            fits = take_text(reader, bytes_slice(format, at, 1));
        else if (conversion->expansion != NULL)
            fits = take_format(reader, bytes_of_text(conversion->expansion));
        else
            fits = take_conversion(reader, conversion);
        at += conversion != NULL;
    }
    return fits;
}

/* As in POSIX, a year of two digits is from 1969 to 2068. */
static int year_of(const struct time_reader *reader) {
    const int64_t *parts = reader->parts;
    if (reader->has[PART_CENTURY]) return (int)(parts[PART_CENTURY] * 100 + parts[PART_SHORT_YEAR]);
    if (!reader->has[PART_SHORT_YEAR]) return (int)parts[PART_YEAR];
    return (int)parts[PART_SHORT_YEAR] + (parts[PART_SHORT_YEAR] < 69 ? 2000 : 1900);
}

/* Weeks and weekdays are read but not used. */
bool time_format_parse(struct bytes text, struct bytes format, int64_t *seconds) {
    struct time_reader reader = {text, {[PART_YEAR] = 1970, [PART_MONTH] = 1, [PART_DAY] = 1}};
    if (!take_format(&reader, format)) return false;
    const int64_t *parts = reader.parts;
    int64_t days =
        reader.has[PART_DAY_OF_YEAR] && !reader.has[PART_DAY]
            ? calendar_days_before(year_of(&reader), 0) + parts[PART_DAY_OF_YEAR]
            : calendar_days_before(year_of(&reader), (int)parts[PART_MONTH] - 1) + parts[PART_DAY];
    int64_t hour = reader.has[PART_HOUR_OF_12]
                       ? parts[PART_HOUR_OF_12] % 12 + 12 * parts[PART_AFTERNOON]
                       : parts[PART_HOUR];
    *seconds = reader.has[PART_UNIX_TIME]
                   ? parts[PART_UNIX_TIME]
                   : (days - 1) * SECONDS_PER_DAY + hour * 3600 + parts[PART_MINUTE] * 60 +
                         parts[PART_SECOND] - parts[PART_OFFSET];
    return true;
}
