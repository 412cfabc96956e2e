/* secret_files.c: see secret_files.h. */
#include "src/server/config/secret_files.h"

#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"

static struct bytes without_line_end(struct bytes text) {
    if (text.size == 0 || text.data[text.size - 1] != '\n') return text;
    text.size--;
    if (text.size > 0 && text.data[text.size - 1] == '\r') text.size--;
    return text;
}

/* Editors on Windows write one. No client would send it as part of a password. */
static struct bytes without_byte_order_mark(struct bytes text) {
    struct bytes mark = BYTES("\xef\xbb\xbf");
    bool has_mark = bytes_equal(bytes_slice(text, 0, mark.size), mark);
    return has_mark ? bytes_slice(text, mark.size, SIZE_MAX) : text;
}

bool secret_file_read(struct config *config, enum config_id id, struct buffer *error) {
    enum config_id file_id = config_secret_file(config, id);
    const char *path = config->values[file_id].text;
    struct buffer text = {0}, problem = {0};
    if (!text_file_read(path, &text)) {
        buffer_append_format(&problem, "%s", file_error(path, NULL).text);
    } else {
        struct bytes secret = without_line_end(without_byte_order_mark(buffer_bytes(&text)));
        /* An empty secret would turn authentication off. */
        if (secret.size == 0)
            buffer_append_format(&problem, "the file is empty");
        else if (!config_assign(config, id, CONFIG_FROM_CLIENT, &secret, 1, &problem))
            CHECK(problem.size > 0);
    }
    bool is_read = problem.size == 0;
    if (!is_read)
        buffer_append_format(error, "can't use %s '%s': %.*s", config_rows[file_id].name, path,
                             (int)problem.size, problem.data);
    buffer_clear(&text);
    buffer_clear(&problem);
    return is_read;
}

bool secret_files_read(struct config *config, struct buffer *error) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        bool has_file = config_secret_file(config, id) != CONFIG_ROW_COUNT;
        if (has_file && !secret_file_read(config, id, error)) return false;
    }
    return true;
}
