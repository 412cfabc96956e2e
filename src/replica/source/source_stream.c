/* source_stream.c: see source_stream.h. */
#include "src/replica/source/source_stream.h"

#include "base/number.h"
#include "src/replica/state/batch.h"
#include "storages/core/structures/database_set.h"
#include "storages/snapshot/source.h"

enum {
    RECORD_FLAGS_AT = 7,
    KEPT_CAPACITY_MAX = 2 << 20, /* of `records`, after one large command */
};

void source_stream_init(struct source_stream *stream, const struct command_registry *registry,
                        uint32_t level, struct source_position start) {
    *stream = (struct source_stream){
        .registry = registry, .level = level, .taken = start, .complete = start, .parsed = start};
}

void source_stream_clear(struct source_stream *stream) {
    buffer_clear(&stream->records);
    buffer_clear(&stream->error);
    request_clear(&stream->parser);
    *stream = (struct source_stream){0};
}

static void fail_command(struct source_stream *stream, const char *reason) {
    buffer_append_format(&stream->error, "%s: ", reason);
    source_describe_command(&stream->error, stream->parser.args, stream->parser.count);
}

static void fail_too_large(struct source_stream *stream) {
    buffer_append_bytes(&stream->error,
                        BYTES("the source sent a command or transaction larger than 1 GiB"));
}

static bool is(struct bytes arg, const char *word) {
    return bytes_equal_ignoring_case(arg, bytes_of_text(word));
}

static void append_record(struct source_stream *stream, const struct command *command) {
    const struct request_parser *parser = &stream->parser;
    struct command_record fields = {.id = command->id,
                                    .db = stream->parsed.db,
                                    .flags = stream->in_transaction ? RECORD_IN_GROUP : 0,
                                    .count = parser->count - 1};
    size_t size = command_record_size(parser->args + 1, fields.count);
    if (stream->records.size - stream->complete_size + size > SOURCE_UNIT_MAX) {
        fail_too_large(stream);
        return;
    }
    command_record_write(buffer_reserve(&stream->records, size), &fields, parser->args + 1);
    stream->last_record = stream->records.size;
    stream->records.size += size;
}

static void select_database(struct source_stream *stream) {
    const struct request_parser *parser = &stream->parser;
    uint64_t db;
    if (parser->count == 2 && number_parse_u64(parser->args[1], &db) && db < STORAGES_DATABASES_MAX)
        stream->parsed.db = (uint8_t)db;
    else
        fail_command(stream, "the source uses a database that Hamok does not have");
}

/* The apply ends the atomic unit after the first record without RECORD_IN_GROUP. */
static void end_transaction(struct source_stream *stream) {
    stream->in_transaction = false;
    if (stream->records.size > stream->complete_size)
        stream->records.data[stream->last_record + RECORD_FLAGS_AT] = 0;
}

/* A command that leaves no record. */
static void take_other(struct source_stream *stream, const struct command *command) {
    const struct request_parser *parser = &stream->parser;
    struct bytes name = parser->args[0];
    if (is(name, "select")) {
        select_database(stream);
    } else if (is(name, "multi") && !stream->in_transaction) {
        stream->in_transaction = true;
    } else if (is(name, "exec") && stream->in_transaction) {
        end_transaction(stream);
    } else if (is(name, "replconf")) {
        if (parser->count > 1 && is(parser->args[1], "getack"))
            stream->ack_offset = stream->parsed.offset;
    } else if (command != NULL && (command->flags & COMMAND_SCRIPTED) != 0) {
        fail_command(stream, "the source sent a script instead of its effects (set "
                             "lua-replicate-commands yes there)");
    } else if (!is(name, "ping") && !is(name, "script")) { /* Redis 6.2 sends its script cache. */
        fail_command(stream, "the source sent a command that Hamok cannot apply");
        buffer_append_bytes(&stream->error, BYTES(": on the source, stop using that command and "
                                                  "delete its keys. Then repeat REPLICAOF"));
    }
}

static void take_command(struct source_stream *stream) {
    const struct request_parser *parser = &stream->parser;
    /* Redis sends the name that its client used, which rename-command may have changed. */
    const struct command *command =
        command_lookup(command_names(stream->registry), parser->args, parser->count);
    if (UNLIKELY(command == NULL))
        command = command_lookup(stream->registry, parser->args, parser->count);
    if (LIKELY(command != NULL && source_may_send(command, parser->count, stream->level)))
        append_record(stream, command);
    else
        take_other(stream, command);
    if (stream->in_transaction || stream->error.size > 0) return;
    stream->complete = stream->parsed;
    stream->complete_size = stream->records.size;
}

size_t source_stream_parse(struct source_stream *stream, struct bytes input, size_t size_goal) {
    /* Each argument takes 16 bytes of memory in the parser. */
    static const struct request_limits limits = {.bulk_max = SOURCE_UNIT_MAX,
                                                 .args_max = SOURCE_UNIT_MAX / 16};
    size_t used = 0;
    while (used < input.size && stream->error.size == 0 && stream->complete_size < size_goal) {
        enum request_status status =
            request_parse(&stream->parser, &limits, input.data + used, input.size - used);
        if (status == REQUEST_ERROR) {
            char text[REQUEST_ERROR_SIZE];
            request_error(&stream->parser, text);
            buffer_append_format(&stream->error, "the source's stream is malformed: %s", text);
            break;
        }
        used += stream->parser.consumed;
        stream->parsed.offset += stream->parser.consumed;
        if (status == REQUEST_NEED_MORE) {
            if (input.size - used > SOURCE_UNIT_MAX) fail_too_large(stream);
            break;
        }
        take_command(stream);
    }
    return used;
}

void source_stream_take(struct source_stream *stream) {
    buffer_consume(&stream->records, stream->complete_size);
    if (stream->records.size > 0) stream->last_record -= stream->complete_size;
    if (stream->records.size == 0 && stream->records.capacity > KEPT_CAPACITY_MAX)
        buffer_clear(&stream->records);
    stream->complete_size = 0;
    stream->taken = stream->complete;
}
