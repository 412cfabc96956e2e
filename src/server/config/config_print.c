/* config_print.c: see config_print.h. */
#include "src/server/config/config_print.h"

#include <stdio.h>
#include <unistd.h>

#include "base/config/config_edit.h"
#include "src/server/config/config_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"

/* Appends the normalized lines of the file, or of standard input for "-". */
static bool read_lines(const char *path, bool is_checked, struct buffer *lines) {
    struct buffer file = {0}, error = {0};
    struct bytes text;
    if (!(strcmp(path, "-") == 0 ? text_file_read_all(STDIN_FILENO, &file)
                                 : text_file_read(path, &file)))
        buffer_append_format(&error, "%s", file_error(path, NULL).text);
    else if (!config_begin_text(&file, &text))
        buffer_append_format(&error, "it is saved as UTF-16 or UTF-32: save it as UTF-8");
    else if (!is_checked || config_check_text(text, &error))
        config_normalize(text, lines);
    bool is_read = error.size == 0;
    if (!is_read)
        fprintf(stderr, "hamok-server: cannot read %s: %.*s\n", path, (int)error.size, error.data);
    buffer_clear(&file);
    buffer_clear(&error);
    return is_read;
}

static int print(struct buffer *text) {
    if (text->size > 0) fwrite(text->data, 1, text->size, stdout);
    buffer_clear(text);
    return fflush(stdout) == 0 ? 0 : 2;
}

int config_print_file(const char *path, bool is_for_witness) {
    struct buffer lines = {0};
    if (!read_lines(path, true, &lines)) return 2;
    for (enum config_id id = 0; is_for_witness && id < CONFIG_ROW_COUNT; id++) {
        if ((config_rows[id].flags & CONFIG_DATA_ONLY) == 0) continue;
        struct buffer all = lines;
        lines = (struct buffer){0};
        config_drop(buffer_bytes(&all), config_rows[id].name, &lines);
        buffer_clear(&all);
    }
    return print(&lines);
}

int config_print_directive(int count, char *const *arguments) {
    struct buffer lines = {0}, value = {0};
    int at = 1, status = 0;
    for (; at < count && strncmp(arguments[at], "--", 2) != 0; at++)
        if (!read_lines(arguments[at], false, &lines)) status = 2;
    config_lines_of_arguments(count - at, arguments + at, &lines);
    if (status == 0 && !config_lookup(buffer_bytes(&lines), arguments[0], &value)) status = 1;
    buffer_clear(&lines);
    if (status != 0) return status;
    buffer_append_byte(&value, '\n');
    return print(&value);
}
