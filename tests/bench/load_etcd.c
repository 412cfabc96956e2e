/* load_etcd.c: etcd's KV.Put and KV.Range, as gRPC calls over HTTP/2 (RFC 9113) without TLS.
 *
 * A gRPC library would take a large share of the CPU time that etcd needs on a small machine. This
 * client sends indexed headers (HPACK, RFC 7541), and decodes none: a unary call has succeeded if
 * it returned a message. Range is linearizable, because `serializable` is left unset. */
#include "tests/bench/load_protocol.h"
#include "tests/bench/tool.h"

enum frame_type {
    DATA = 0,
    HEADERS = 1,
    RST_STREAM = 3,
    SETTINGS = 4,
    PING = 6,
    GOAWAY = 7,
    WINDOW_UPDATE = 8
};
enum { FLAG_END_STREAM = 1, FLAG_ACK = 1, FLAG_END_HEADERS = 4 };
enum { FRAME_HEADER_SIZE = 9, WINDOW_STEP = 1 << 24, FIELD_KEY = 1, FIELD_VALUE = 2 };

static void append_big_endian(struct buffer *output, size_t value, int size) {
    for (int i = size - 1; i >= 0; i--)
        buffer_append_byte(output, (char)(value >> (8 * i)));
}

static void begin_frame(struct buffer *output, enum frame_type type, int flags, uint32_t stream,
                        size_t size) {
    append_big_endian(output, size, 3);
    buffer_append_byte(output, (char)type);
    buffer_append_byte(output, (char)flags);
    append_big_endian(output, stream, 4);
}

static void append_frame(struct buffer *output, enum frame_type type, int flags, uint32_t stream,
                         struct bytes payload) {
    begin_frame(output, type, flags, stream, payload.size);
    buffer_append_bytes(output, payload);
}

static void widen_window(struct buffer *output, uint32_t size) {
    begin_frame(output, WINDOW_UPDATE, 0, 0, 4);
    append_big_endian(output, size, 4);
}

/* The first call adds :path, :authority, content-type and te to the server's dynamic table, after
 * the static `:method POST` and `:scheme http`. Later calls refer to the entries 65 to 62. */
#define FIRST_HEADERS(path)                                                                        \
    BYTES("\203\206\104" path "\101\011localhost\137\020application/grpc\100\002te\010trailers")

static struct bytes headers(bool is_first, bool writes) {
    if (!is_first) return BYTES("\203\206\301\300\277\276");
    return writes ? FIRST_HEADERS("\024/etcdserverpb.KV/Put")
                  : FIRST_HEADERS("\026/etcdserverpb.KV/Range");
}

/* A protobuf field of type bytes, shorter than 16 KiB. */
static size_t field_size(struct bytes content) {
    return (content.size < 128 ? 2 : 3) + content.size;
}

static void append_field(struct buffer *output, int number, struct bytes content) {
    buffer_append_byte(output, (char)(number << 3 | 2));
    if (content.size >= 128) buffer_append_byte(output, (char)(content.size | 128));
    buffer_append_byte(output, (char)(content.size >= 128 ? content.size >> 7 : content.size));
    buffer_append_bytes(output, content);
}

static void append(struct load_session *session, const struct load_request *request,
                   struct bytes key) {
    struct buffer *output = &session->output;
    bool is_first = session->streams == 0;
    if (is_first) {
        buffer_append_bytes(output, BYTES("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
        begin_frame(output, SETTINGS, 0, 0, 0);
        widen_window(output, 2 * WINDOW_STEP);
    }
    uint32_t stream = 2 * session->streams++ + 1;
    append_frame(output, HEADERS, FLAG_END_HEADERS, stream, headers(is_first, request->writes));

    size_t size = field_size(key) + (request->writes ? field_size(request->value) : 0);
    begin_frame(output, DATA, FLAG_END_STREAM, stream, 5 + size);
    buffer_append_byte(output, 0); /* not compressed */
    append_big_endian(output, size, 4);
    append_field(output, FIELD_KEY, key);
    if (request->writes) append_field(output, FIELD_VALUE, request->value);
}

static void take_result(struct load_session *session, const struct load_request *request,
                        struct bytes message) {
    struct bytes value = request->value;
    if (!request->writes && memmem(message.data, message.size, value.data, value.size) == NULL)
        tool_exit("etcd returned a wrong value, or none");
    session->results += 1;
    session->window_used += (uint32_t)message.size;
    if (session->window_used < WINDOW_STEP) return;
    widen_window(&session->output, session->window_used);
    session->window_used = 0;
}

/* Returns whether the frame ends a call. */
static bool take_frame(struct load_session *session, const struct load_request *request, int type,
                       int flags, struct bytes payload) {
    if (type == RST_STREAM || type == GOAWAY) tool_exit("etcd aborted a call or a connection");
    if (type == DATA && payload.size > 0) take_result(session, request, payload);
    if (type == SETTINGS && !(flags & FLAG_ACK))
        begin_frame(&session->output, SETTINGS, FLAG_ACK, 0, 0);
    if (type == PING && !(flags & FLAG_ACK))
        append_frame(&session->output, PING, FLAG_ACK, 0, payload);
    if (type != HEADERS || !(flags & FLAG_END_STREAM)) return false;
    if (session->results == 0) tool_exit("etcd returned an error");
    session->results -= 1;
    return true;
}

static uint64_t parse(struct load_session *session, const struct load_request *request) {
    struct buffer *input = &session->input;
    uint64_t replies = 0;
    size_t at = 0;
    while (input->size - at >= FRAME_HEADER_SIZE) {
        const uint8_t *header = (const uint8_t *)input->data + at;
        size_t size = (size_t)header[0] << 16 | (size_t)header[1] << 8 | header[2];
        if (input->size - at < FRAME_HEADER_SIZE + size) break;
        replies += take_frame(session, request, header[3], header[4],
                              bytes_of(header + FRAME_HEADER_SIZE, size));
        at += FRAME_HEADER_SIZE + size;
    }
    buffer_consume(input, at);
    return replies;
}

const struct load_protocol load_etcd = {append, parse};
