/* json_reply.c: see json_reply.h. */
#include "storages/json/json_reply.h"

#include "base/number.h"
#include "storages/core/keyspace/costs.h"
#include "storages/json/json_number.h"

/* Bytes. It leaves room for the largest document in an array. */
#define REPLY_SIZE_MAX (UINT64_C(3) << 29)

/* --- text ------------------------------------------------------------------------------------- */

struct printer {
    struct json_reader reader;
    struct reply *reply; /* NULL: it only measures */
    uint64_t size;
    const struct json_layout *layout;
    uint32_t depth;
    bool in_string, is_escaped;
    bool has_opened; /* the last byte opened a container, which may be empty */
};

static void print(struct printer *printer, struct bytes bytes) {
    printer->size += bytes.size;
    if (printer->reply != NULL) reply_raw(printer->reply, bytes);
}

static void print_plain(struct json_reader *reader, struct bytes piece, struct json_page *page) {
    (void)page;
    print((struct printer *)reader, piece);
}

/* A size beyond the limit stops growing, so it cannot wrap around. */
static void break_line(struct printer *printer) {
    const struct json_layout *layout = printer->layout;
    if (printer->size > REPLY_SIZE_MAX) return;
    print(printer, layout->newline);
    if (printer->reply == NULL)
        printer->size += printer->depth * layout->indent.size;
    else
        for (uint32_t i = 0; i < printer->depth && layout->indent.size > 0; i++)
            print(printer, layout->indent);
}

/* True if the byte is punctuation outside a string. */
static bool track_strings(struct printer *printer, char byte) {
    if (printer->in_string) {
        printer->in_string = byte != '"' || printer->is_escaped;
        printer->is_escaped = byte == '\\' && !printer->is_escaped;
        return false;
    }
    printer->in_string = byte == '"';
    return byte == ',' || byte == ':' || byte == '[' || byte == ']' || byte == '{' || byte == '}';
}

static void print_laid_out(struct json_reader *reader, struct bytes piece, struct json_page *page) {
    (void)page;
    struct printer *printer = (struct printer *)reader;
    size_t printed = 0;
    for (size_t i = 0; i < piece.size; i++) {
        char byte = piece.data[i];
        bool is_punctuation = track_strings(printer, byte), has_opened = printer->has_opened;
        if (!is_punctuation && !has_opened) continue;
        bool closes = is_punctuation && (byte == ']' || byte == '}');
        print(printer, bytes_slice(piece, printed, i - printed));
        printer->depth -= closes;
        if (closes != has_opened) break_line(printer);
        print(printer, bytes_slice(piece, i, 1));
        printed = i + 1;
        printer->has_opened = byte == '[' || byte == '{';
        printer->depth += printer->has_opened;
        if (byte == ',') break_line(printer);
        if (byte == ':' && printer->size <= REPLY_SIZE_MAX) print(printer, printer->layout->space);
    }
    print(printer, bytes_slice(piece, printed, SIZE_MAX));
}

static bool is_plain(const struct json_layout *layout) {
    return layout == NULL || layout->indent.size + layout->newline.size + layout->space.size == 0;
}

static void print_bulk(struct printer *printer, const struct json_source *source, uint64_t size) {
    char header[1 + NUMBER_TEXT_MAX] = "$";
    size_t header_size = 1 + number_print_u64(header + 1, size);
    if (!reply_admits(printer->reply, header_size + size + 4)) return;
    reply_raw(printer->reply, bytes_of(header, header_size));
    REPLY_RAW(printer->reply, "\r\n");
    source->read(source, &printer->reader);
    REPLY_RAW(printer->reply, "\r\n");
    CHECK(printer->size == size);
}

bool json_reply_source(struct json_call *json, const struct json_source *source,
                       const struct json_layout *layout) {
    enum { COST_OF_LAID_OUT_BYTE = 4 };
    struct printer printer = {.reader = {print_plain}, .layout = layout};
    uint64_t size = source->size, cost = size / 16;
    if (!is_plain(layout)) {
        if (!json_spend(&json->budget, size * COST_OF_LAID_OUT_BYTE)) return false;
        printer.reader.take = print_laid_out;
        source->read(source, &printer.reader);
        size = printer.size;
        cost = size / (layout->indent.size < 8 ? 1 : 8);
    }
    if (size > REPLY_SIZE_MAX) return json_fail(json, "ERR the reply would exceed 1.5 GiB");
    if (!json_spend(&json->budget, cost)) return false;
    printer.reply = json->call->reply;
    printer.size = 0;
    print_bulk(&printer, source, size);
    return true;
}

static void read_value(struct json_value value, struct json_reader *reader) {
    json_read(value, value.offset, json_end_of(value), reader);
}

struct value_source {
    struct json_source source;
    struct json_value value;
};

static void read_one_value(const struct json_source *source, struct json_reader *reader) {
    read_value(((const struct value_source *)source)->value, reader);
}

void json_reply_whole(struct reply *reply, struct json_value value) {
    if (LIKELY(json_node_of(value) == NULL)) {
        reply_bulk(reply, json_plain_text(value));
        return;
    }
    struct value_source one = {{read_one_value, value.size}, value};
    print_bulk(&(struct printer){.reader = {print_plain}, .reply = reply}, &one.source, value.size);
}

bool json_reply_text(struct json_call *json, struct json_value value) {
    if (!json_spend(&json->budget, 4 + value.size / 16)) return false;
    json_reply_whole(json->call->reply, value);
    return true;
}

uint64_t json_matches_size(const struct json_match *matches, uint32_t count) {
    uint64_t size = count == 0 ? 2 : 1;
    for (uint32_t i = 0; i < count; i++)
        size += matches[i].value.size + 1;
    return size;
}

void json_read_matches(const struct json_match *matches, uint32_t count,
                       struct json_reader *reader) {
    reader->take(reader, BYTES("["), NULL);
    for (uint32_t i = 0; i < count; i++) {
        if (i > 0) reader->take(reader, BYTES(","), NULL);
        read_value(matches[i].value, reader);
    }
    reader->take(reader, BYTES("]"), NULL);
}

/* --- RESP values ------------------------------------------------------------------------------ */

bool json_parse_format(struct json_call *json, uint32_t at, bool takes_strings,
                       enum json_format *format) {
    const struct command_call *call = json->call;
    if (command_option(call, at, "expand"))
        *format = JSON_FORMAT_EXPAND;
    else if (command_option(call, at, "expand1"))
        *format = JSON_FORMAT_EXPAND1;
    else if (command_option(call, at, "string") ||
             (takes_strings && command_option(call, at, "strings")))
        *format = JSON_FORMAT_STRING;
    else
        return json_fail(json, "ERR wrong reply format");
    return true;
}

void json_reply_number(struct reply *reply, struct bytes number) {
    if (reply_is_discarded(reply)) return;
    struct json_number value = json_number_of(number);
    if (value.kind == JSON_SIGNED)
        reply_integer(reply, value.integer);
    else
        reply_shortest_double(reply, json_number_as_double(value));
}

bool json_reply_string(struct json_call *json, struct json_value string) {
    if (!json_spend(&json->budget, 4 + string.size / 2) ||
        !json->budget.permits(&json->budget, string.size))
        return false;
    struct buffer scratch = {0};
    if (!reply_is_discarded(json->call->reply))
        reply_bulk(json->call->reply, json_string_contents(string, &scratch));
    if (scratch.data != NULL) buffer_clear(&scratch);
    return true;
}

static bool reply_container(struct json_call *json, struct json_value container,
                            enum json_format format) {
    struct reply *reply = json->call->reply;
    if (!json_spend(&json->budget, json_cost_of_lookup(container.size))) return false;
    bool is_object = json_kind_of(container) == JSON_OBJECT;
    uint64_t length = json_length(container);
    if (format == JSON_FORMAT_RESP) {
        reply_array(reply, 1 + (is_object ? 2 * length : length));
        reply_simple(reply, is_object ? "{" : "[");
    } else {
        (is_object ? reply_map : reply_array)(reply, length);
    }
    struct json_cursor cursor = json_items_from(container, 0);
    for (struct json_item item; json_next_within(&json->budget, &cursor, &item);) {
        if (is_object && !json_reply_string(json, json_value_of(json_item_name(&item))))
            return false;
        if (!json_reply_value(json, item.value, format)) return false;
    }
    return json->budget.work > 0;
}

bool json_reply_value(struct json_call *json, struct json_value value, enum json_format format) {
    struct reply *reply = json->call->reply;
    enum json_kind kind = json_kind_of(value);
    bool is_simple = kind & (JSON_NULL | JSON_BOOLEAN | JSON_NUMBER);
    if (format == JSON_FORMAT_STRING || (format == JSON_FORMAT_EXPAND1 && !is_simple))
        return json_reply_text(json, value);
    if (kind & JSON_CONTAINERS) return reply_container(json, value, format);
    if (kind == JSON_STRING) return json_reply_string(json, value);
    if (kind == JSON_NULL) {
        reply_null(reply);
    } else if (kind == JSON_NUMBER) {
        if (!json_number_text_is_integer(json_plain_text(value)))
            (void)json_spend(&json->budget, COST_PRINT_FLOAT / 2);
        json_reply_number(reply, json_plain_text(value));
    } else if (format == JSON_FORMAT_RESP) {
        reply_simple(reply, value.data[0] == 't' ? "true" : "false");
    } else {
        reply_boolean(reply, value.data[0] == 't');
    }
    return json_spend(&json->budget, 4);
}
