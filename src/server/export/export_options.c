/* export_options.c: see export_options.h. */
#include "src/server/export/export_options.h"

#include "base/number.h"

enum option {
    OPTION_DIR,
    OPTION_EXPORT,
    OPTION_UNTIL,
    OPTION_UNTIL_INDEX,
    OPTION_SKIP,
    OPTION_COUNT
};
static const char *const option_names[OPTION_COUNT] = {
    [OPTION_DIR] = "--dir",     [OPTION_EXPORT] = "--export",
    [OPTION_UNTIL] = "--until", [OPTION_UNTIL_INDEX] = "--until-index",
    [OPTION_SKIP] = "--skip",
};

/* In the year 5138. A larger number is almost certainly in milliseconds. */
static const double UNIX_TIME_MAX_S = 1e11;

bool export_is_requested(int count, char **arguments) {
    for (int i = 0; i < count; i++)
        if (strcmp(arguments[i], option_names[OPTION_EXPORT]) == 0) return true;
    return false;
}

static bool collect(int count, char **arguments, const char *values[OPTION_COUNT],
                    struct buffer *error) {
    for (int i = 0; i < count; i += 2) {
        int option = 0;
        while (option < OPTION_COUNT && strcmp(arguments[i], option_names[option]) != 0)
            option++;
        const char *value = i + 1 < count ? arguments[i + 1] : "";
        const char *problem = NULL;
        if (option == OPTION_COUNT)
            problem = "cannot be used with --export: see --help";
        else if (value[0] == '\0' || strncmp(value, "--", 2) == 0)
            problem = "requires a value";
        else if (values[option] != NULL)
            problem = "is given twice";
        if (problem != NULL) {
            buffer_append_format(error, "'%s' %s", arguments[i], problem);
            return false;
        }
        values[option] = value;
    }
    return true;
}

static bool parse_time(const char *text, int64_t *time_ms) {
    double seconds;
    if (!number_parse_double(bytes_of_text(text), &seconds)) return false;
    if (seconds < 0 || seconds > UNIX_TIME_MAX_S) return false;
    *time_ms = (int64_t)(seconds * 1000 + 0.5);
    return true;
}

static bool parse_skip(struct bytes text, struct export_skip *skip) {
    const char *colon = memchr(text.data, ':', text.size);
    size_t size = colon == NULL ? text.size : (size_t)(colon - text.data);
    uint64_t record = EXPORT_ANY_RECORD;
    if (colon != NULL && (!number_parse_u64(bytes_slice(text, size + 1, SIZE_MAX), &record) ||
                          record >= EXPORT_ANY_RECORD))
        return false;
    skip->record = (uint32_t)record;
    return number_parse_u64(bytes_slice(text, 0, size), &skip->index) && skip->index > 0;
}

static bool parse_skips(const char *text, struct export_options *options) {
    for (;; text++) {
        size_t size = strcspn(text, ",");
        if (options->skip_count == EXPORT_SKIPS_MAX ||
            !parse_skip(bytes_of(text, size), &options->skips[options->skip_count++]))
            return false;
        text += size;
        if (*text == '\0') return true;
    }
}

bool export_options_parse(int count, char **arguments, struct export_options *options,
                          struct buffer *error) {
    const char *values[OPTION_COUNT] = {0};
    if (!collect(count, arguments, values, error)) return false;
    *options = (struct export_options){.directory = values[OPTION_DIR],
                                       .file = values[OPTION_EXPORT],
                                       .until_index = UINT64_MAX,
                                       .until_ms = INT64_MAX};
    const char *time = values[OPTION_UNTIL], *index = values[OPTION_UNTIL_INDEX];
    const char *problem = NULL;
    if (options->directory == NULL)
        problem = "--export requires --dir, the data directory of a stopped node";
    else if (time != NULL && index != NULL)
        problem = "give either --until or --until-index, not both";
    else if (time != NULL && !parse_time(time, &options->until_ms))
        problem = "--until requires a Unix time in seconds, such as 1700000000 or 1700000000.25";
    else if (index != NULL && !number_parse_u64(bytes_of_text(index), &options->until_index))
        problem = "--until-index requires the index of a Raft log entry, such as 1234";
    else if (values[OPTION_SKIP] != NULL && !parse_skips(values[OPTION_SKIP], options))
        problem = "--skip requires INDEX or INDEX:RECORD, up to 16 of them separated by commas";
    if (problem != NULL) buffer_append_format(error, "%s", problem);
    return problem == NULL;
}
