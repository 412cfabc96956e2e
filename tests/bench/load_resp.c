/* load_resp.c: SET and GET. All replies of a run are equal, so they are compared, not parsed. */
#include "tests/bench/load_protocol.h"
#include "tests/bench/tool.h"

static void append_bulk(struct buffer *output, struct bytes text) {
    buffer_append_format(output, "$%zu\r\n", text.size);
    buffer_append_bytes(output, text);
    buffer_append_bytes(output, BYTES("\r\n"));
}

static void append(struct load_session *session, const struct load_request *request,
                   struct bytes key) {
    struct buffer *output = &session->output;
    buffer_append_bytes(output, request->writes ? BYTES("*3\r\n$3\r\nSET\r\n")
                                                : BYTES("*2\r\n$3\r\nGET\r\n"));
    append_bulk(output, key);
    if (request->writes) append_bulk(output, request->value);
}

static uint64_t parse(struct load_session *session, const struct load_request *request) {
    struct buffer *input = &session->input, *expected = &session->expected;
    if (expected->size == 0 && request->writes) buffer_append_bytes(expected, BYTES("+OK\r\n"));
    if (expected->size == 0) append_bulk(expected, request->value);

    for (size_t at = 0; at < input->size; at += expected->size) {
        size_t size = input->size - at < expected->size ? input->size - at : expected->size;
        if (memcmp(input->data + at, expected->data, size) != 0)
            tool_exit("unexpected reply: %.*s", (int)size, input->data + at);
    }
    uint64_t replies = input->size / expected->size;
    buffer_consume(input, replies * expected->size);
    return replies;
}

const struct load_protocol load_resp = {append, parse};
