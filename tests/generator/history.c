/* history.c: see history.h. */
#include "tests/generator/history.h"

#include "resp/parse_reply.h"

enum { PRINTED_BYTES_MAX = 200, PRINTED_ARGUMENTS_MAX = 100 };

void history_add(struct history *history, const char *label, struct bytes requests) {
    struct history_entry *entry = &history->entries[history->count++ % HISTORY_ENTRIES];
    snprintf(entry->label, sizeof(entry->label), "%s", label);
    entry->size = requests.size < HISTORY_REQUESTS_SIZE ? requests.size : HISTORY_REQUESTS_SIZE;
    if (entry->size > 0) memcpy(entry->requests, requests.data, entry->size);
}

/* Quoted as redis-cli reads it. */
static void describe_argument(struct bytes text, struct buffer *line) {
    bool is_plain = text.size > 0 && text.size <= PRINTED_BYTES_MAX;
    for (size_t i = 0; is_plain && i < text.size; i++)
        is_plain = text.data[i] > ' ' && text.data[i] <= '~' && !strchr("\"'\\", text.data[i]);
    if (is_plain) {
        buffer_append_bytes(line, text);
    } else if (text.size <= PRINTED_BYTES_MAX) {
        reply_dump_text(text, line);
    } else {
        reply_dump_text(bytes_slice(text, 0, 16), line);
        buffer_append_format(line, "...(%zu bytes)", text.size);
    }
}

static void print_request(const struct reply_value *request, FILE *out) {
    struct buffer line = {0};
    for (size_t i = 0; i < request->count; i++) {
        /* In a script the call under test comes last, so both ends are printed. */
        if (i == PRINTED_ARGUMENTS_MAX / 2 && request->count > PRINTED_ARGUMENTS_MAX) {
            buffer_append_format(&line, " ...(%zu more)", request->count - PRINTED_ARGUMENTS_MAX);
            i = request->count - PRINTED_ARGUMENTS_MAX / 2;
        }
        buffer_append_byte(&line, ' ');
        describe_argument(request->elements[i].text, &line);
    }
    fprintf(out, "   %.*s\n", (int)line.size, line.data);
    buffer_clear(&line);
}

void history_print(const struct history *history, uint32_t count, FILE *out) {
    for (uint64_t i = history->count < count ? 0 : history->count - count; i < history->count;
         i++) {
        const struct history_entry *entry = &history->entries[i % HISTORY_ENTRIES];
        fprintf(out, "  %s\n", entry->label);
        struct bytes rest = bytes_of(entry->requests, entry->size);
        struct reply_value *request;
        size_t size;
        while (parse_reply(rest, &request, &size) == REPLY_DONE) {
            print_request(request, out);
            reply_value_destroy(request);
            rest = bytes_slice(rest, size, SIZE_MAX);
        }
        if (rest.size > 0) fprintf(out, "    (truncated)\n");
    }
}
