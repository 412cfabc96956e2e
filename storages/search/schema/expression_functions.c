/* expression_functions.c: the functions of expressions, and the conversions of their arguments.
 *
 * Strings are bytes. Times are Unix times in seconds, in UTC, from 1970 to 9999. */
#include "storages/search/schema/expression_internal.h"

#include <math.h>
#include <stdio.h>

#include "base/number.h"
#include "storages/core/keyspace/costs.h"

enum { COST_OF_CALL = 12, COST_OF_SEARCH = 20, PARSED_NUMBER_MAX = 1024 };
enum { DAYS_BEFORE_YEAR_10000 = 2932897 };

const char expression_time_out_of_range[] = "The time is out of range";
const char expression_null_operand[] = "An operand is null";

/* --- conversions ------------------------------------------------------------------------------ */

/* Takes such texts as "-79.5". Both the digits and the power of ten are exact doubles, so their
 * quotient is rounded correctly. */
static bool parse_short_decimal(struct bytes text, double *number) {
    enum { EXACT_DIGITS = 15 };
    if (text.size == 0 || text.size > EXACT_DIGITS) return false;
    int64_t digits = 0, scale = 0;
    size_t start = text.data[0] == '-';
    for (size_t i = start; i < text.size; i++) {
        char c = text.data[i];
        if (c == '.' && scale == 0 && i > start) {
            scale = 1;
            continue;
        }
        if (c < '0' || c > '9') return false;
        digits = digits * 10 + (c - '0');
        scale *= 10;
    }
    double magnitude = scale == 0 ? (double)digits : (double)digits / (double)scale;
    *number = start == 0 ? magnitude : -magnitude;
    return text.size > start;
}

bool expression_parse_number(struct json_budget *budget, struct bytes text, double *number) {
    if (text.size > PARSED_NUMBER_MAX && budget->has_fixed_limits) return false;
    return json_spend(budget, cost_of_parsing(text)) &&
           (parse_short_decimal(text, number) || number_parse_double(text, number));
}

struct expression_value expression_as_number(struct expression_context *context,
                                             struct expression_value value) {
    if (value.kind == EXPRESSION_NUMBER || value.kind == EXPRESSION_UNDEFINED) return value;
    if (value.kind == EXPRESSION_NULL) return expression_undefined(expression_null_operand);
    double number;
    if (value.kind == EXPRESSION_STRING &&
        expression_parse_number(context->budget, value.text, &number))
        return expression_number(number);
    return expression_undefined("Could not convert value to a number");
}

static struct expression_value as_time(struct expression_context *context,
                                       struct expression_value value) {
    value = expression_as_number(context, value);
    if (value.kind == EXPRESSION_UNDEFINED ||
        (value.number >= 0 && value.number < (double)DAYS_BEFORE_YEAR_10000 * SECONDS_PER_DAY))
        return value;
    return expression_undefined(expression_time_out_of_range);
}

static struct expression_value too_long(void) {
    return expression_undefined("The strings of the expression are too long");
}

static bool may_build(struct expression_context *context, size_t size) {
    if (!context->builds_any_size && size > EXPRESSION_BUILT_MAX - context->built_size)
        return false;
    if (context->reserve != NULL && !context->reserve(context, size)) return false;
    context->built_size += size;
    return json_spend(context->budget, cost_of_new_bytes(size));
}

size_t expression_print_number(char text[static NUMBER_DOUBLE_TEXT_MAX], double number) {
    if (isnan(number)) return (size_t)snprintf(text, NUMBER_DOUBLE_TEXT_MAX, "nan");
    if (fabs(number) < 0x1p63 && floor(number) == number)
        return number_print_i64(text, (int64_t)number);
    return (size_t)snprintf(text, NUMBER_DOUBLE_TEXT_MAX, "%.12g", number);
}

static struct expression_value as_string(struct expression_context *context,
                                         struct expression_value value) {
    if (value.kind == EXPRESSION_STRING || value.kind == EXPRESSION_UNDEFINED) return value;
    if (value.kind == EXPRESSION_NULL) return expression_undefined(expression_null_operand);
    if (value.kind != EXPRESSION_NUMBER)
        return expression_undefined("Could not convert value to a string");
    char text[NUMBER_DOUBLE_TEXT_MAX];
    size_t size = expression_print_number(text, value.number);
    if (!json_spend(context->budget, COST_PRINT_FLOAT) || !may_build(context, size))
        return too_long();
    return expression_string(text_space_copy(context->space, bytes_of(text, size)));
}

/* --- any values, and numbers ------------------------------------------------------------------ */

static struct expression_value run_identity(const struct expression_call *call) {
    return call->args[0];
}

static struct expression_value run_exists(const struct expression_call *call) {
    return expression_number(call->args[0].kind > EXPRESSION_NULL);
}

static struct expression_value run_case(const struct expression_call *call) {
    if (call->args[0].kind == EXPRESSION_UNDEFINED) return call->args[0];
    return call->args[expression_is_true(call->args[0]) ? 1 : 2];
}

static struct expression_value run_abs(const struct expression_call *call) {
    return expression_number(fabs(call->args[0].number));
}

static struct expression_value run_ceil(const struct expression_call *call) {
    return expression_number(ceil(call->args[0].number));
}

static struct expression_value run_floor(const struct expression_call *call) {
    return expression_number(floor(call->args[0].number));
}

static struct expression_value run_sqrt(const struct expression_call *call) {
    return expression_number(sqrt(call->args[0].number));
}

/* --- strings ---------------------------------------------------------------------------------- */

static struct expression_value run_strlen(const struct expression_call *call) {
    return expression_number((double)call->args[0].text.size);
}

static struct expression_value run_startswith(const struct expression_call *call) {
    struct bytes prefix = call->args[1].text;
    struct bytes start = bytes_slice(call->args[0].text, 0, prefix.size);
    return expression_number(json_spend(call->context->budget, cost_of_bytes(start.size)) &&
                             bytes_equal(start, prefix));
}

/* The number of positions at which the second string occurs. */
static struct expression_value run_contains(const struct expression_call *call) {
    struct bytes rest = call->args[0].text, part = call->args[1].text;
    if (part.size == 0) return expression_number((double)rest.size + 1);
    struct json_budget *budget = call->context->budget;
    uint64_t count = 0;
    (void)json_spend(budget, rest.size);
    while (part.size <= rest.size && json_spend(budget, COST_OF_SEARCH + part.size)) {
        const char *found = memmem(rest.data, rest.size, part.data, part.size);
        if (found == NULL) break;
        rest = bytes_slice(rest, (size_t)(found - rest.data) + 1, SIZE_MAX);
        count++;
    }
    return expression_number((double)count);
}

static size_t clamped(double number, size_t most) {
    return !(number > 0) ? 0 : number < (double)most ? (size_t)number : most;
}

/* A negative offset counts from the end. A count of -1 takes the rest, -2 one byte less. */
static struct expression_value run_substr(const struct expression_call *call) {
    struct bytes text = call->args[0].text;
    double offset = trunc(call->args[1].number), count = trunc(call->args[2].number);
    if (offset < 0) offset += (double)text.size;
    text = bytes_slice(text, clamped(offset, text.size), SIZE_MAX);
    if (count < 0) count += (double)text.size + 1;
    return expression_string(bytes_slice(text, 0, clamped(count, text.size)));
}

/* Returns the size of the result, or SIZE_MAX if the format is invalid. `out` may be NULL. */
static size_t expand_format(const struct expression_call *call, struct buffer *out) {
    struct bytes format = call->args[0].text;
    size_t size = 0;
    uint32_t next = 1;
    for (size_t i = 0; i < format.size; i++) {
        struct bytes piece = bytes_of(format.data + i, 1);
        if (format.data[i] == '%') {
            if (++i == format.size) return SIZE_MAX;
            if (format.data[i] == 's' && next < call->count)
                piece = call->args[next++].text;
            else if (format.data[i] != '%')
                return SIZE_MAX;
        }
        size += piece.size;
        if (out != NULL) buffer_append_bytes(out, piece);
    }
    return size;
}

static struct expression_value run_format(const struct expression_call *call) {
    if (!json_spend(call->context->budget, 2 * call->args[0].text.size)) return too_long();
    size_t size = expand_format(call, NULL);
    if (size == SIZE_MAX) return expression_undefined("The format does not fit its arguments");
    if (!may_build(call->context, size)) return too_long();
    struct buffer out = text_space_borrow(call->context->space, size);
    (void)expand_format(call, &out);
    return expression_string(text_space_keep(call->context->space, out));
}

/* --- times ------------------------------------------------------------------------------------ */

static int64_t seconds_of(const struct expression_call *call) {
    return (int64_t)call->args[0].number;
}

static struct expression_value start_of(const struct expression_call *call, int64_t period) {
    return expression_number((double)(seconds_of(call) - seconds_of(call) % period));
}

static struct expression_value run_minute(const struct expression_call *call) {
    return start_of(call, 60);
}

static struct expression_value run_hour(const struct expression_call *call) {
    return start_of(call, 3600);
}

static struct expression_value run_day(const struct expression_call *call) {
    return start_of(call, SECONDS_PER_DAY);
}

int calendar_days_before(int year, int month) {
    static const int days_before_month[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334};
    int past = year - 1, last_february = month >= 2 ? year : past;
    int leap_days = last_february / 4 - last_february / 100 + last_february / 400;
    return past * 365 + leap_days + days_before_month[month] - 719162;
}

struct calendar_date calendar_date_of(int days) {
    struct calendar_date date = {.year = 1970 + days / 365, .month = 11};
    while (calendar_days_before(date.year, 0) > days)
        date.year--;
    while (calendar_days_before(date.year, date.month) > days)
        date.month--;
    date.day_of_year = days - calendar_days_before(date.year, 0);
    date.day_of_month = days - calendar_days_before(date.year, date.month);
    return date;
}

static struct calendar_date date_of(const struct expression_call *call) {
    return calendar_date_of((int)(seconds_of(call) / SECONDS_PER_DAY));
}

static struct expression_value run_month(const struct expression_call *call) {
    return expression_number(run_day(call).number - date_of(call).day_of_month * SECONDS_PER_DAY);
}

static struct expression_value run_year(const struct expression_call *call) {
    return expression_number(date_of(call).year);
}

/* Sunday is 0, and 1970 began on a Thursday. */
static struct expression_value run_dayofweek(const struct expression_call *call) {
    return expression_number((double)((seconds_of(call) / SECONDS_PER_DAY + 4) % 7));
}

static struct expression_value run_dayofmonth(const struct expression_call *call) {
    return expression_number(date_of(call).day_of_month + 1);
}

static struct expression_value run_dayofyear(const struct expression_call *call) {
    return expression_number(date_of(call).day_of_year);
}

static struct expression_value run_monthofyear(const struct expression_call *call) {
    return expression_number(date_of(call).month);
}

/* --- the table -------------------------------------------------------------------------------- */

static const struct expression_function functions[] = {
    {"exists", "?", run_exists},
    {"case", "???", run_case},
    {"to_number", "n", run_identity},
    {"to_str", "s", run_identity},
    {"abs", "n", run_abs},
    {"ceil", "n", run_ceil},
    {"floor", "n", run_floor},
    {"sqrt", "n", run_sqrt},
    {"strlen", "s", run_strlen},
    {"startswith", "ss", run_startswith},
    {"contains", "ss", run_contains},
    {"substr", "snn", run_substr},
    {"format", "s*", run_format},
    {"minute", "t", run_minute},
    {"hour", "t", run_hour},
    {"day", "t", run_day},
    {"month", "t", run_month},
    {"year", "t", run_year},
    {"dayofweek", "t", run_dayofweek},
    {"dayofmonth", "t", run_dayofmonth},
    {"dayofyear", "t", run_dayofyear},
    {"monthofyear", "t", run_monthofyear},
    {"log"},
    {"log2"},
    {"exp"},
    {"lower"},
    {"upper"},
    {"split"},
    {"timefmt"},
    {"parsetime"},
    {"geodistance"},
    {"matched_terms"},
};

static const struct expression_function *find_in(const struct expression_function *rows,
                                                 size_t count, struct bytes name) {
    for (size_t i = 0; i < count; i++)
        if (bytes_equal_ignoring_case(name, bytes_of_text(rows[i].name))) return &rows[i];
    return NULL;
}

const struct expression_function *
expression_find_function(struct bytes name, const struct expression_extension *extension) {
    const struct expression_function *found =
        extension == NULL ? NULL : find_in(extension->functions, extension->function_count, name);
    return found != NULL ? found : find_in(functions, COUNT_OF(functions), name);
}

bool expression_function_takes(const struct expression_function *function, uint32_t count) {
    size_t fixed = strcspn(function->arguments, "*");
    if (function->arguments[fixed] == '\0')
        return count <= fixed && count + function->optional_count >= fixed;
    return count >= fixed && count <= EXPRESSION_ARGUMENTS_MAX;
}

struct expression_value expression_call(struct expression_context *context,
                                        const struct expression_function *function,
                                        struct expression_value *args, uint32_t count) {
    (void)json_spend(context->budget, COST_OF_CALL);
    const char *letter = function->arguments;
    for (uint32_t i = 0; i < count; i++, letter += *letter != '*') {
        if (*letter == '?') continue;
        args[i] = *letter == 'n'   ? expression_as_number(context, args[i])
                  : *letter == 't' ? as_time(context, args[i])
                                   : as_string(context, args[i]);
        if (args[i].kind == EXPRESSION_UNDEFINED) return args[i];
    }
    return function->run(&(struct expression_call){context, args, count});
}
