/* migration_request.c: see migration_request.h. The syntax is
 *
 *   SLOTSRANGE first last [first last ...] NODE id [SLOTSRANGE ...] */
#include "src/server/shards/migration_request.h"

#include "base/number.h"
#include "storages/core/command/command.h"

enum { QUOTED_MAX = 128 };

struct parser {
    const struct migration_request *request;
    struct reply *reply;
    uint32_t at;
    struct buffer ranges; /* of the current job */
    /* No slot may be named twice, which also limits the work and the size of the entry. */
    bool is_named[SLOT_COUNT];
};

static bool refuse(const struct parser *parser, const char *text) {
    reply_error(parser->reply, text);
    return false;
}

/* valkey-cli 9.1 sends SLOTSRANGE with its terminating zero byte, which Valkey ignores. */
static bool take_word(struct parser *parser, const char *word) {
    if (parser->at == parser->request->count) return false;
    struct bytes typed = parser->request->args[parser->at];
    if (typed.size > 0 && typed.data[typed.size - 1] == '\0') typed.size--;
    bool is_there = bytes_equal_ignoring_case(typed, bytes_of_text(word));
    parser->at += is_there;
    return is_there;
}

static bool take_number(struct parser *parser, int64_t *number) {
    bool is_there = parser->at < parser->request->count &&
                    number_parse_i64(parser->request->args[parser->at], number);
    parser->at += is_there;
    return is_there;
}

static bool is_slot(int64_t number) {
    return number >= 0 && number < SLOT_COUNT;
}

static bool refuse_overlap(const struct parser *parser, struct slot_range range) {
    for (size_t at = 0; at < parser->ranges.size; at += sizeof(range)) {
        struct slot_range earlier;
        memcpy(&earlier, parser->ranges.data + at, sizeof(earlier));
        if (earlier.last < range.first || earlier.first > range.last) continue;
        reply_error_format(parser->reply,
                           "ERR Slot range %u-%u overlaps with previous range %u-%u.", range.first,
                           range.last, earlier.first, earlier.last);
        return false;
    }
    return refuse(parser, "ERR Slot ranges in migrations overlap");
}

static bool add_range(struct parser *parser, struct slot_range range) {
    if (range.first > range.last) {
        reply_error_format(parser->reply,
                           "ERR Start slot number %u is greater than end slot number %u.",
                           range.first, range.last);
        return false;
    }
    for (uint32_t slot = range.first; slot <= range.last; slot++) {
        if (parser->is_named[slot]) return refuse_overlap(parser, range);
        parser->is_named[slot] = true;
    }
    buffer_append(&parser->ranges, &range, sizeof(range));
    return true;
}

static bool take_ranges(struct parser *parser) {
    int64_t first, last;
    parser->ranges.size = 0;
    while (take_number(parser, &first)) {
        if (is_slot(first) && parser->at == parser->request->count)
            return refuse(parser, "ERR No end slot for final slot range");
        if (!is_slot(first) || !take_number(parser, &last) || !is_slot(last))
            return refuse(parser, "ERR Invalid or out of range slot");
        if (!add_range(parser, (struct slot_range){(uint16_t)first, (uint16_t)last})) return false;
    }
    return parser->ranges.size > 0 || refuse(parser, "ERR No slot ranges specified");
}

static bool take_node(struct parser *parser, char uuid[static SHARD_UUID_SIZE]) {
    const struct migration_request *request = parser->request;
    if (!take_word(parser, "node") || parser->at == request->count)
        return refuse(parser, REPLY_SYNTAX_ERROR);
    struct bytes id = request->args[parser->at++];
    const struct shard_node *member = shard_find_node(request->own, id);
    if (shard_is_named(request->own, id))
        return refuse(parser, member != NULL && member->is_self
                                  ? "ERR Target node can not be this node."
                                  : "ERR Target node can not be in this shard.");
    if (shard_find_uuid(request->state, id, uuid)) return true;
    struct bytes quoted = bytes_slice(id, 0, QUOTED_MAX);
    reply_error_format(parser->reply, "ERR %s node name: %.*s",
                       id.size == SHA1_TEXT_SIZE ? "Unknown" : "Invalid", (int)quoted.size,
                       quoted.data);
    return false;
}

static bool take_job(struct parser *parser, struct log_arguments *out) {
    char uuid[SHARD_UUID_SIZE];
    if (!take_word(parser, "slotsrange")) return refuse(parser, REPLY_SYNTAX_ERROR);
    if (!take_ranges(parser) || !take_node(parser, uuid)) return false;
    log_arguments_add(out, bytes_of(uuid, sizeof(uuid)));
    log_arguments_add(out, buffer_bytes(&parser->ranges));
    return true;
}

bool migration_request_translate(const struct migration_request *request, struct log_arguments *out,
                                 struct reply *reply) {
    struct parser parser = {.request = request, .reply = reply};
    bool is_valid = take_job(&parser, out);
    while (is_valid && parser.at < request->count)
        is_valid = take_job(&parser, out);
    buffer_clear(&parser.ranges);
    return is_valid;
}
