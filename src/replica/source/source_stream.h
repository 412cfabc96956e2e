/* source_stream.h: turns a replication stream into command records (state/batch.h).
 *
 * The stream is cut only between commands and outside of transactions. SELECT, PING, REPLCONF and
 * SCRIPT leave no record: they only advance the offset. The result does not depend on how the input
 * is divided. */
#pragma once

#include "resp/request.h"
#include "storages/core/command/command.h"

/* The largest command or transaction, in bytes: it has to fit one log entry. */
enum { SOURCE_UNIT_MAX = 1 << 30 };

struct source_position {
    uint64_t offset;
    uint8_t db; /* selected there */
};

struct source_stream {
    /* The first `complete_size` bytes of `records` are whole commands and transactions. They take
     * the stream from `taken` to `complete`. */
    struct buffer records;
    size_t complete_size;
    struct source_position taken, complete;
    uint64_t ack_offset; /* the end of the latest REPLCONF GETACK; 0: there was none */
    struct buffer error; /* not empty: why the stream cannot be applied beyond `complete` */

    /* Private. */
    const struct command_registry *registry;
    uint32_t level;
    struct request_parser parser;
    struct source_position parsed;
    bool in_transaction;
    size_t last_record; /* its position in `records` */
};

/* `registry` must outlive the stream. Commands above the feature level are errors. */
void source_stream_init(struct source_stream *stream, const struct command_registry *registry,
                        uint32_t level, struct source_position start);
void source_stream_clear(struct source_stream *stream);

/* Parses until the input ends, an error occurs, or `complete_size` reaches `size_goal`. Returns the
 * bytes consumed; the next call must start with the rest. */
size_t source_stream_parse(struct source_stream *stream, struct bytes input, size_t size_goal);
/* The offset after the bytes consumed so far. */
static inline uint64_t source_stream_offset(const struct source_stream *stream) {
    return stream->parsed.offset;
}
/* Removes the complete records. */
void source_stream_take(struct source_stream *stream);
