/* source_replies.c: see source_replies.h. */
#include "src/replica/source/source_replies.h"

#include "base/number.h"
#include "resp/reply.h"

enum { LINE_SIZE_MAX = 4096, INFO_SIZE_MAX = 256 << 10 };

/* Far above any real offset, and far enough below 2^63 for every sum. */
static const uint64_t offset_max = UINT64_C(1) << 62;

void source_write_command(struct buffer *out, const struct bytes *args, uint32_t count) {
    struct reply request = {.out = out, .protocol = 2};
    reply_array(&request, count);
    for (uint32_t i = 0; i < count; i++)
        reply_bulk(&request, args[i]);
}

enum source_parse source_take_line(struct bytes *input, struct bytes *line) {
    while (input->size > 0 && input->data[0] == '\n')
        *input = bytes_slice(*input, 1, SIZE_MAX);
    struct bytes start = bytes_slice(*input, 0, LINE_SIZE_MAX);
    const char *end = start.size == 0 ? NULL : memchr(start.data, '\n', start.size);
    if (end == NULL) return start.size < LINE_SIZE_MAX ? SOURCE_NEED_MORE : SOURCE_MALFORMED;
    size_t size = (size_t)(end - start.data);
    if (size < 2 || end[-1] != '\r') return SOURCE_MALFORMED;
    *line = bytes_slice(start, 0, size - 1);
    *input = bytes_slice(*input, size + 1, SIZE_MAX);
    return SOURCE_PARSED;
}

static bool take_prefix(struct bytes *text, struct bytes prefix) {
    if (!bytes_equal(bytes_slice(*text, 0, prefix.size), prefix)) return false;
    *text = bytes_slice(*text, prefix.size, SIZE_MAX);
    return true;
}

static bool parse_offset(struct bytes text, uint64_t *offset) {
    return number_parse_u64(text, offset) && *offset <= offset_max;
}

bool source_parse_psync_reply(struct bytes line, struct source_psync_reply *reply) {
    *reply = (struct source_psync_reply){0};
    if (bytes_equal(line, BYTES("+CONTINUE"))) return true;
    reply->is_full = take_prefix(&line, BYTES("+FULLRESYNC "));
    if (!reply->is_full && !take_prefix(&line, BYTES("+CONTINUE "))) return false;
    reply->id = bytes_slice(line, 0, SOURCE_ID_SIZE);
    if (!source_id_is_valid(reply->id)) return false;
    line = bytes_slice(line, SOURCE_ID_SIZE, SIZE_MAX);
    if (!reply->is_full) return line.size == 0;
    return take_prefix(&line, BYTES(" ")) && parse_offset(line, &reply->offset);
}

bool source_parse_file_header(struct bytes line, struct source_file *file) {
    *file = (struct source_file){.has_mark = take_prefix(&line, BYTES("$EOF:"))};
    if (!file->has_mark) return take_prefix(&line, BYTES("$")) && parse_offset(line, &file->size);
    if (line.size != SOURCE_MARK_SIZE) return false;
    memcpy(file->mark, line.data, SOURCE_MARK_SIZE);
    return true;
}

/* The position of the mark if it starts before `limit`, else `limit`. The mark fits after each. */
static size_t find_mark(const struct source_file *file, const char *data, size_t limit) {
    for (size_t at = 0; at < limit; at++) {
        const char *first = memchr(data + at, file->mark[0], limit - at);
        if (first == NULL) break;
        at = (size_t)(first - data);
        if (first[1] == file->mark[1] && memcmp(first, file->mark, SOURCE_MARK_SIZE) == 0)
            return at;
    }
    return limit;
}

struct bytes source_take_piece(struct source_file *file, struct bytes *input, size_t size_max,
                               bool *is_last) {
    size_t size, skipped = 0;
    if (file->has_mark) {
        size_t limit = input->size < SOURCE_MARK_SIZE ? 0 : input->size - SOURCE_MARK_SIZE + 1;
        if (limit > size_max) limit = size_max;
        size = find_mark(file, input->data, limit);
        *is_last = size < limit;
        if (*is_last) skipped = SOURCE_MARK_SIZE;
    } else {
        uint64_t left = file->size - file->position;
        size = input->size < size_max ? input->size : size_max;
        if (size > left) size = left;
        *is_last = size == left;
    }
    struct bytes piece = bytes_slice(*input, 0, size);
    *input = bytes_slice(*input, size + skipped, SIZE_MAX);
    file->position += size;
    return piece;
}

static void read_info_fields(struct bytes text, struct source_info *info) {
    struct bytes line, id = {0};
    bool has_offset = false;
    while (source_take_line(&text, &line) == SOURCE_PARSED) {
        if (take_prefix(&line, BYTES("master_replid:")))
            id = line;
        else if (take_prefix(&line, BYTES("master_repl_offset:")))
            has_offset = parse_offset(line, &info->offset);
        else if (bytes_equal(line, BYTES("master_failover_state:failover-in-progress")))
            info->is_failing_over = true;
    }
    if (has_offset && source_id_is_valid(id)) info->id = id;
}

enum source_parse source_take_info(struct bytes *input, struct source_info *info) {
    struct bytes rest = *input, line;
    uint64_t size;
    *info = (struct source_info){0};
    if (rest.size > 0 && rest.data[0] != '$' && rest.data[0] != '-') return SOURCE_MALFORMED;
    enum source_parse status = source_take_line(&rest, &line);
    if (status != SOURCE_PARSED) return status;
    if (take_prefix(&line, BYTES("$"))) {
        if (!number_parse_u64(line, &size) || size > INFO_SIZE_MAX) return SOURCE_MALFORMED;
        if (rest.size < size + 2) return SOURCE_NEED_MORE;
        read_info_fields(bytes_slice(rest, 0, size), info);
        rest = bytes_slice(rest, size + 2, SIZE_MAX);
    } else {
        info->is_busy = take_prefix(&line, BYTES("-BUSY")) ||
                        take_prefix(&line, BYTES("-LOADING")) ||
                        take_prefix(&line, BYTES("-ERR max number of clients"));
    }
    *input = rest;
    return SOURCE_PARSED;
}
