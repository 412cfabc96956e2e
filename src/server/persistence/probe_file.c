/* probe_file.c: see probe_file.h. */
#include "src/server/persistence/probe_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "src/server/os/text_file.h"

enum { NODE_TEXT_SIZE = 2 * IDENTITY_ID_SIZE };

static bool skip_text(const char **at, const char *text) {
    size_t size = strlen(text);
    if (strncmp(*at, text, size) != 0) return false;
    *at += size;
    return true;
}

static bool read_number(const char **at, int base, uint64_t *number) {
    char *end;
    *number = strtoull(*at, &end, base);
    bool has_digits = end != *at;
    *at = end;
    return has_digits;
}

static enum error parse(const char *at, const struct identity *identity,
                        struct probe_record *record) {
    char node[NODE_TEXT_SIZE + 1];
    identity_print_id(identity->node, IDENTITY_ID_SIZE, node);
    if (!skip_text(&at, "node ")) return ERROR_MALFORMED;
    if (!skip_text(&at, node)) return ERROR_NOT_FOUND;
    if (!skip_text(&at, "\nforeign-script-index ") ||
        !read_number(&at, 10, &record->foreign_script_index))
        return ERROR_MALFORMED;
    while (skip_text(&at, "\nlevel ")) {
        uint64_t level, probe;
        if (!read_number(&at, 10, &level) || !read_number(&at, 16, &probe) || probe > UINT32_MAX)
            return ERROR_MALFORMED;
        if (level <= LEVEL_NEWEST) record->probes[level] = (uint32_t)probe;
    }
    return *at == '\n' ? ERROR_NONE : ERROR_MALFORMED; /* A later release may add lines. */
}

enum error probe_file_read(const struct identity *identity, struct probe_record *record) {
    struct probe_record parsed = {0};
    struct buffer text = {0};
    enum error error;
    if (text_file_read(PROBE_FILE_NAME, &text)) {
        buffer_append_byte(&text, '\0');
        error = parse(text.data, identity, &parsed);
    } else {
        error = errno == ENOENT ? ERROR_NOT_FOUND : ERROR_IO;
    }
    int reason = errno;
    buffer_clear(&text);
    errno = reason;
    *record = error == ERROR_NONE ? parsed : (struct probe_record){0};
    return error;
}

bool probe_file_write(const struct identity *identity, const struct probe_record *record) {
    char node[NODE_TEXT_SIZE + 1];
    identity_print_id(identity->node, IDENTITY_ID_SIZE, node);
    struct buffer text = {0};
    buffer_append_format(&text, "node %s\nforeign-script-index %" PRIu64 "\n", node,
                         record->foreign_script_index);
    for (uint32_t level = 0; level <= LEVEL_NEWEST; level++)
        if (record->probes[level] != 0)
            buffer_append_format(&text, "level %u %08x\n", level, record->probes[level]);
    bool is_written = text_file_replace(PROBE_FILE_NAME, buffer_bytes(&text), 0600);
    int reason = errno;
    buffer_clear(&text);
    errno = reason;
    return is_written;
}
