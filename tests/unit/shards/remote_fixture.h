/* remote_fixture.h: the test acts as a gateway of shard C. It writes its requests record by record,
 * and gets the results as text. */
#pragma once

#include "src/replica/gateway/gateway.h"
#include "src/replica/remote/remote_internal.h"
#include "src/replica/state/request_record.h"
#include "tests/unit/shards/gateway_fixture.h"

enum { NONCE = 77, WORDS_MAX = 8, SHOWN_BYTES_MAX = 300 };

static struct {
    uint32_t target;
    struct remote_request request; /* of the next message */
    struct buffer records;         /* likewise */
    struct remote_status status;   /* the last one, without its blocks */
    uint32_t answers;              /* statuses and results of reads */
    struct buffer results, text;
} peer;

/* --- answers ---------------------------------------------------------------------------------- */

static inline void show_returned(struct bytes body) {
    static const char *const names[RETURN_REASONS] = {
        "none",        "behind",   "not-owned",     "frozen",    "paused",
        "no-memory",   "no-disk",  "other-catalog", "apart",     "needs-log",
        "unsupported", "no-owner", "no-script",     "too-large", "no-room",
    };
    struct unit_return returned;
    cr_assert(unit_return_read(body, &returned));
    buffer_append_format(&peer.results, "%s ", names[returned.reason]);
    if (returned.reason == RETURN_NOT_OWNED)
        buffer_append_format(&peer.results, "%u-%u %s ", returned.range.first, returned.range.last,
                             returned.epoch == 0 ? "unknown" : "known");
}

static inline void show_reply(struct bytes body) {
    for (size_t i = 0; i < body.size; i++)
        if (body.data[i] != '\n')
            buffer_append_byte(&peer.results, (char)(body.data[i] == '\r' ? ' ' : body.data[i]));
}

static inline void show_results(struct bytes results) {
    for (struct wire wire = {.rest = results}; wire.rest.size > 0;) {
        uint8_t kind = wire_u8(&wire);
        struct bytes body = wire_sized(&wire);
        cr_assert_not(wire.is_malformed);
        if (kind == RESULT_REST) buffer_append_bytes(&peer.results, BYTES("rest:"));
        if (kind == RESULT_RETURNED || kind == RESULT_REST)
            show_returned(body);
        else if (kind == RESULT_REPLY && body.size <= SHOWN_BYTES_MAX)
            show_reply(body);
        else if (kind == RESULT_REPLY)
            buffer_append_bytes(&peer.results, BYTES("long "));
        else if (kind == RESULT_BLOCKED)
            buffer_append_bytes(&peer.results, BYTES("blocked "));
    }
}

static inline void observe_answer(uint32_t group, struct bytes message) {
    if (group != C || message.data[1] != MESSAGE_REMOTE) return;
    struct bytes body = body_of(message);
    struct wire wire = {.rest = body};
    uint8_t type = wire_u8(&wire);
    if (wire_u64(&wire) != peer.request.nonce) return;
    peer.answers++;
    if (type == REMOTE_READ_RESULTS) {
        (void)wire_take(&wire, 2 * sizeof(uint64_t));
        show_results(wire.rest);
    } else if (type == REMOTE_STATUS) {
        cr_assert(remote_status_read(body, &peer.status));
        for (struct wire blocks = {.rest = peer.status.blocks}; blocks.rest.size > 0;) {
            (void)wire_u64(&blocks);
            show_results(wire_sized(&blocks));
        }
        peer.status.blocks = (struct bytes){0};
    }
}

/* Lets time pass, and returns the results since the last call, separated by spaces. */
static inline const char *results(void) {
    shard_box_run(&box, 5 * MS);
    peer.text.size = 0;
    if (peer.results.size > 0) buffer_append(&peer.text, peer.results.data, peer.results.size - 1);
    buffer_append_byte(&peer.text, '\0');
    peer.results.size = 0;
    return peer.text.data;
}

/* --- requests --------------------------------------------------------------------------------- */

static inline struct replica *target(void) {
    return shard_box_replica(&box, peer.target);
}

static inline void put_record(struct command_record fields, const struct bytes *args) {
    size_t size = command_record_size(args, (fields.flags & RECORD_GROUP) != 0 ? 0 : fields.count);
    command_record_write(buffer_reserve(&peer.records, size), &fields, args);
    peer.records.size += size;
}

/* `last`, unless it is empty, is a further argument behind the words of the line. */
static inline void put_command(struct command_record fields, const char *line, struct bytes last) {
    struct bytes args[WORDS_MAX];
    uint32_t count = 0;
    for (size_t size; *line != '\0'; line += size + (line[size] == ' ')) {
        size = strcspn(line, " ");
        args[count++] = bytes_of(line, size);
    }
    if (last.size > 0) args[count++] = last;
    fields.id = command_lookup(box.groups[peer.target].registry, args, count)->id;
    fields.flags |= 2;
    fields.count = count - 1;
    put_record(fields, args + 1);
}

static inline void put(uint64_t client, const char *line) {
    put_command((struct command_record){.client = client}, line, BYTES(""));
}

/* Gives the records to the target's leader, whose event-loop iteration goes on. */
static inline enum error deliver(enum remote_type type) {
    struct replica *sender = shard_box_replica(&box, C);
    uint32_t leader = shard_box_leader(&box, peer.target);
    struct remote_peer to = {
        .shard = shards_own_id(target()),
        .address = {.port = (uint16_t)leader, .host = {(char)('a' + peer.target)}}};
    peer.request.type = (uint8_t)type;
    peer.request.catalog = shard_box_state(&box, C)->catalog.head.content;
    peer.request.number = peer.status.logged + 1;
    struct buffer *out = remote_begin_message(sender, &to).out;
    remote_request_put(&peer.request, out);
    buffer_append_bytes(out, buffer_bytes(&peer.records));
    peer.records.size = 0;
    struct shard_message *message;
    while (&(message = replica_next_shard_message(sender))->body != out)
        shard_message_destroy(message); /* Any message between shards may be lost. */
    enum error error = replica_shard_message(target(), buffer_bytes(out),
                                             replica_box_moment(&box.groups[peer.target], leader));
    shard_message_destroy(message);
    return error;
}

static inline void end_turn(void) {
    replica_turn_end(target(), replica_box_moment(&box.groups[peer.target],
                                                  shard_box_leader(&box, peer.target)));
}

static inline const char *exchange(enum remote_type type) {
    cr_assert_eq(deliver(type), ERROR_NONE);
    end_turn();
    return results();
}

static inline void open_origin(uint32_t group) {
    box.observe = observe_answer;
    peer.target = group;
    peer.request = (struct remote_request){.nonce = NONCE, .flags = REQUEST_WANTS_ORIGIN};
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_assert_neq(peer.status.origin, 0);
    peer.request.origin = peer.status.origin;
}

static inline void begin_peer(void) {
    begin(1);
    open_origin(B);
}

static inline void end_peer(void) {
    end();
    buffer_clear(&peer.records);
    buffer_clear(&peer.results);
    buffer_clear(&peer.text);
}
