/* gateway_results.h: replaces a result that shard B sends to a gateway, for outcomes that are hard
 * to cause and for malformed ones. The groups must have one node each. */
#pragma once

#include "src/replica/remote/protocol.h"
#include "tests/unit/shards/gateway_fixture.h"

static struct result_edit {
    enum result_kind kind; /* 0: there is nothing left to replace */
    const char *prefix;    /* of the body; NULL: any */
    enum result_kind new_kind;
    struct bytes new_body;
    uint64_t echo_ahead_us; /* added to the echo of each status */
} result_edit;

static inline void edit_results(struct bytes results, struct buffer *out) {
    for (struct wire wire = {.rest = results}; wire.rest.size > 0;) {
        enum result_kind kind = wire_u8(&wire);
        struct bytes body = wire_sized(&wire);
        if (kind == result_edit.kind &&
            (result_edit.prefix == NULL ||
             bytes_begin_with(body, bytes_of_text(result_edit.prefix)))) {
            result_edit.kind = 0;
            result_put(out, result_edit.new_kind, result_edit.new_body);
        } else {
            result_put(out, kind, body);
        }
    }
}

static inline void edit_status(struct bytes message, struct buffer *out) {
    struct remote_status status;
    cr_assert(remote_status_read(message, &status));
    status.echo_us += result_edit.echo_ahead_us;
    remote_status_put(&status, out);
    for (struct wire wire = {.rest = status.blocks}; wire.rest.size > 0;) {
        struct buffer block = {0};
        buffer_append_u64(out, wire_u64(&wire));
        edit_results(wire_sized(&wire), &block);
        wire_put_sized(out, buffer_bytes(&block));
        buffer_clear(&block);
    }
}

static inline void edit_message(struct bytes message, struct buffer *out) {
    enum { READ_RESULTS_HEAD = 1 + 3 * sizeof(uint64_t) };
    struct wire wire = {.rest = body_of(message)};
    buffer_append(out, message.data, message.size - wire.rest.size);
    uint8_t type = message.data[1] == MESSAGE_REMOTE ? (uint8_t)wire.rest.data[0] : 0;
    if (type == REMOTE_STATUS) {
        edit_status(wire.rest, out);
    } else if (type == REMOTE_READ_RESULTS) {
        buffer_append_bytes(out, wire_take(&wire, READ_RESULTS_HEAD));
        edit_results(wire.rest, out);
    } else {
        buffer_append_bytes(out, wire.rest);
    }
}

static inline void deliver_edited(uint32_t group, struct replica *replica) {
    if (group != B || (result_edit.kind == 0 && result_edit.echo_ahead_us == 0)) return;
    for (struct shard_message *message; (message = replica_next_shard_message(replica)) != NULL;) {
        struct replica_box *to = &box.groups[message->to.host[0] - 'a'];
        struct buffer edited = {0};
        edit_message(buffer_bytes(&message->body), &edited);
        struct replica_moment moment = replica_box_moment(to, 1);
        enum error error = replica_shard_message(to->replicas[1], buffer_bytes(&edited), moment);
        cr_expect(error == ERROR_NONE || error == ERROR_MALFORMED);
        replica_turn_end(to->replicas[1], moment);
        buffer_clear(&edited);
        shard_message_destroy(message);
    }
}

/* The body is borrowed until the result has been replaced. */
static inline void replace_result(struct result_edit edit) {
    cr_assert_eq(result_edit.kind, 0, "the previous result was never sent");
    result_edit = edit;
    box.drive = deliver_edited;
}

static inline void replace_reply(const char *prefix, const char *reply) {
    replace_result(
        (struct result_edit){RESULT_REPLY, prefix, RESULT_REPLY, bytes_of_text(reply), 0});
}
