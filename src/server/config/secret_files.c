/* secret_files.c: see secret_files.h. */
#include "src/server/config/secret_files.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/config/secret_text.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"

/* `secret` borrows from `text`. */
static bool read_secret(const char *name, const char *path, struct buffer *text,
                        struct bytes *secret, struct buffer *error) {
    if (!text_file_read(path, text)) {
        buffer_append_format(error, "can't use %s '%s': %s", name, path,
                             file_error(path, NULL).text);
        return false;
    }
    *secret = buffer_bytes(text);
    const char *problem = secret_text_parse(secret);
    if (problem != NULL)
        buffer_append_format(error, "can't use %s '%s': the file %s", name, path, problem);
    return problem == NULL;
}

bool secret_file_read(struct config *config, enum config_id id, struct buffer *error) {
    enum config_id file_id = config_secret_file(config, id);
    struct buffer text = {0};
    struct bytes secret;
    bool is_read = read_secret(config_rows[file_id].name, config->values[file_id].text, &text,
                               &secret, error) &&
                   config_assign(config, id, CONFIG_FROM_CLIENT, &secret, 1, error);
    if (is_read) {
        size_t end = (size_t)(secret.data - text.data) + secret.size;
        struct bytes rest = bytes_slice(buffer_bytes(&text), end, SIZE_MAX);
        config->values[file_id].has_extra_line_end =
            rest.size > 0 && !bytes_equal(rest, BYTES("\n")) && !bytes_equal(rest, BYTES("\r\n"));
    }
    buffer_clear(&text);
    return is_read;
}

bool secret_files_read(struct config *config, struct buffer *error) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        bool has_file = config_secret_file(config, id) != CONFIG_ROW_COUNT;
        if (has_file && !secret_file_read(config, id, error)) return false;
    }
    return true;
}

void secret_file_warn(const struct config *config, enum config_id id, const struct log *log) {
    enum config_id file_id = config_secret_file(config, id);
    if (file_id == CONFIG_ROW_COUNT) return;
    const struct config_value *value = &config->values[id];
    const char *warning = secret_text_warning(bytes_of(value->text, value->size));
    if (warning != NULL)
        log_line(log, LOG_LEVEL_WARNING, "Check the secret in %s: the file %s",
                 config_rows[file_id].name, warning);
}

bool secret_files_check_upgrade(const struct config *config, bool has_peers, struct buffer *error) {
    /* The image's entry point reads its password file itself, and names the variable here. */
    const char *name = getenv("HAMOK_CHANGED_SECRET");
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        enum config_id file_id = config_secret_file(config, id);
        if (file_id != CONFIG_ROW_COUNT && config->values[file_id].has_extra_line_end &&
            (has_peers || id != CONFIG_RAFT_SECRET_ROW))
            name = config_rows[file_id].name;
    }
    if (name != NULL)
        buffer_append_format(error,
                             "the upgrade would change the secret of %s, which has so far included "
                             "an extra line end or a byte-order mark: on all nodes, save the file "
                             "as plain text without an empty last line, and make sure that clients "
                             "use the secret as it is shown (see docs/CHANGELOG.md)",
                             name);
    return name == NULL;
}

int secret_file_print(const char *path) {
    struct buffer text = {0}, error = {0};
    struct bytes secret;
    bool is_read = read_secret("the secret in", path, &text, &secret, &error);
    const char *warning = is_read ? secret_text_warning(secret) : NULL;
    if (warning != NULL) fprintf(stderr, "hamok-server: warning: %s %s\n", path, warning);
    if (is_read)
        printf("%.*s\n", (int)secret.size, secret.data);
    else
        fprintf(stderr, "hamok-server: %.*s\n", (int)error.size, error.data);
    buffer_clear(&text);
    buffer_clear(&error);
    return is_read && fflush(stdout) == 0 ? 0 : 1;
}
