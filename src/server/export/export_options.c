/* export_options.c: see export_options.h. */
#include "src/server/export/export_options.h"

#include "base/config/time_text.h"
#include "base/number.h"

enum option {
    OPTION_DIR,
    OPTION_EXPORT,
    OPTION_UNTIL,
    OPTION_UNTIL_INDEX,
    OPTION_BEFORE,
    OPTION_RESTORE_POINT,
    OPTION_SKIP,
    OPTION_LIST,
    OPTION_FIELDS,
    OPTION_RECOVER,
    OPTION_CONFIRM,
    OPTION_SUPERSEDE,
    OPTION_COUNT
};
static const char *const option_names[OPTION_COUNT] = {
    [OPTION_DIR] = "--dir",         [OPTION_EXPORT] = "--export",
    [OPTION_UNTIL] = "--until",     [OPTION_UNTIL_INDEX] = "--until-index",
    [OPTION_BEFORE] = "--before",   [OPTION_SKIP] = "--skip",
    [OPTION_LIST] = "--list",       [OPTION_RECOVER] = "--recover",
    [OPTION_CONFIRM] = "--confirm", [OPTION_RESTORE_POINT] = "--restore-point",
    [OPTION_FIELDS] = "--fields",   [OPTION_SUPERSEDE] = "--supersede",
};

bool export_is_requested(int count, char **arguments) {
    for (int i = 0; i < count; i++)
        if (strcmp(arguments[i], option_names[OPTION_EXPORT]) == 0 ||
            strcmp(arguments[i], option_names[OPTION_LIST]) == 0 ||
            strcmp(arguments[i], option_names[OPTION_RECOVER]) == 0)
            return true;
    return false;
}

static bool collect(int count, char **arguments, const char *values[OPTION_COUNT],
                    struct buffer *error) {
    for (int i = 0; i < count; i++) {
        int option = 0;
        while (option < OPTION_COUNT && strcmp(arguments[i], option_names[option]) != 0)
            option++;
        const char *name = arguments[i];
        bool is_switch =
            option == OPTION_LIST || option == OPTION_FIELDS || option == OPTION_RECOVER;
        const char *value = is_switch ? "yes" : ++i < count ? arguments[i] : "";
        const char *problem = NULL;
        if (option == OPTION_COUNT)
            problem = "cannot be used with --export, --list or --recover: see --help";
        else if (value[0] == '\0' || strncmp(value, "--", 2) == 0)
            problem = "requires a value";
        else if (values[option] != NULL)
            problem = "is given twice";
        if (problem != NULL) {
            buffer_append_format(error, "'%s' %s", name, problem);
            return false;
        }
        values[option] = value;
    }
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

static bool parse_before(const char *text, struct export_options *options) {
    struct export_skip position;
    if (!parse_skip(bytes_of_text(text), &position)) return false;
    options->until_index = position.index - 1;
    options->before_record = position.record == EXPORT_ANY_RECORD ? 0 : position.record;
    return true;
}

/* Returns what is wrong with --recover or its options, or NULL. */
static const char *parse_recovery(const char *values[OPTION_COUNT],
                                  struct export_options *options) {
    const char *index = values[OPTION_CONFIRM];
    options->superseded = values[OPTION_SUPERSEDE];
    if (!options->recovers && options->superseded != NULL) return "--supersede requires --recover";
    if (!options->recovers) return index == NULL ? NULL : "--confirm requires --recover";
    if (options->directory == NULL) return "--recover requires --dir, the data directory of a node";
    if (options->lists || options->file != NULL || values[OPTION_UNTIL] != NULL ||
        values[OPTION_UNTIL_INDEX] != NULL || values[OPTION_BEFORE] != NULL)
        return "--recover cannot be used with --export, --list, --until, --until-index or --before";
    if (index != NULL && !number_parse_u64(bytes_of_text(index), &options->confirmed_index))
        return "--confirm requires the last index, which --recover prints without this option";
    return NULL;
}

/* Returns what is wrong with --restore-point, or NULL. */
static const char *parse_restore_point(const char *values[OPTION_COUNT],
                                       struct export_options *options) {
    const char *id = values[OPTION_RESTORE_POINT];
    if (id == NULL) return NULL;
    if (options->lists || options->recovers || values[OPTION_UNTIL] != NULL ||
        values[OPTION_UNTIL_INDEX] != NULL || values[OPTION_BEFORE] != NULL)
        return "--restore-point cannot be used with --list, --recover, --until, --until-index or "
               "--before";
    if (!cut_id_parse(bytes_of_text(id), &options->restore_point))
        return "--restore-point requires an id of CLUSTER BACKUP, such as 7-1a2b3c4d";
    return NULL;
}

bool export_options_parse(int count, char **arguments, struct export_options *options,
                          struct buffer *error) {
    const char *values[OPTION_COUNT] = {0};
    if (!collect(count, arguments, values, error)) return false;
    *options = (struct export_options){.directory = values[OPTION_DIR],
                                       .file = values[OPTION_EXPORT],
                                       .lists = values[OPTION_LIST] != NULL,
                                       .lists_fields = values[OPTION_FIELDS] != NULL,
                                       .recovers = values[OPTION_RECOVER] != NULL,
                                       .confirmed_index = UINT64_MAX,
                                       .until_index = UINT64_MAX,
                                       .until_ms = INT64_MAX};
    const char *time = values[OPTION_UNTIL], *index = values[OPTION_UNTIL_INDEX];
    const char *before = values[OPTION_BEFORE], *problem = parse_recovery(values, options);
    if (problem == NULL) problem = parse_restore_point(values, options);
    if (options->lists_fields && !options->lists) problem = "--fields requires --list";
    if (problem != NULL) {
        buffer_append_format(error, "%s", problem);
        return false;
    }
    if (options->directory == NULL)
        problem = options->lists ? "--list requires --dir, the data directory of a node"
                                 : "--export requires --dir, the data directory of a node";
    else if (options->lists &&
             (options->file != NULL || time != NULL || index != NULL || before != NULL))
        problem = "--list cannot be used with --export, --until, --until-index or --before";
    else if (before != NULL && (time != NULL || index != NULL))
        problem = "give either --before or another limit, not both";
    else if (before != NULL && !parse_before(before, options))
        problem = "--before requires INDEX or INDEX:RECORD, as --list prints it";
    else if (time != NULL && index != NULL)
        problem = "give either --until or --until-index, not both";
    else if (time != NULL && !time_text_parse_moment(bytes_of_text(time), &options->until_ms))
        problem = "--until requires a Unix time in seconds, such as 1700000000.25, or "
                  "ISO 8601 with a time zone, such as 2023-11-14T22:13:20Z";
    else if (index != NULL && !number_parse_u64(bytes_of_text(index), &options->until_index))
        problem = "--until-index requires the index of a Raft log entry, such as 1234";
    else if (values[OPTION_SKIP] != NULL && !parse_skips(values[OPTION_SKIP], options))
        problem = "--skip requires INDEX or INDEX:RECORD, up to 16 of them separated by commas";
    if (problem != NULL) buffer_append_format(error, "%s", problem);
    return problem == NULL;
}
