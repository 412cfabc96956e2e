/* source_replies.h: what a replica and its master exchange before the stream, and INFO's reply.
 *
 * These functions keep no state, and trust nothing in their input. */
#pragma once

#include "base/buffer.h"
#include "storages/core/structures/source_state.h"

enum { SOURCE_MARK_SIZE = 40 };

/* Appends a command as a client would send it. */
void source_write_command(struct buffer *out, const struct bytes *args, uint32_t count);

enum source_parse { SOURCE_NEED_MORE, SOURCE_PARSED, SOURCE_MALFORMED };

/* Takes the next line off *input, without its end. Skips the newlines that a master sends to keep
 * the connection alive, also if no line follows yet. */
enum source_parse source_take_line(struct bytes *input, struct bytes *line) MUST_USE;

struct source_psync_reply {
    bool is_full;
    struct bytes id; /* lent; empty if +CONTINUE names none */
    uint64_t offset; /* of a full sync */
};
/* False unless the line is a valid +FULLRESYNC or +CONTINUE. */
bool source_parse_psync_reply(struct bytes line, struct source_psync_reply *reply) MUST_USE;

/* The framing of an RDB file: `$size`, or `$EOF:mark` with the mark again after the file. */
struct source_file {
    bool has_mark;
    char mark[SOURCE_MARK_SIZE];
    uint64_t size; /* 0 with a mark */
    uint64_t position;
};
bool source_parse_file_header(struct bytes line, struct source_file *file) MUST_USE;
/* Takes up to `size_max` bytes of the file off *input, and its mark if they are the last. Bytes
 * that may be the start of the mark stay. */
struct bytes source_take_piece(struct source_file *file, struct bytes *input, size_t size_max,
                               bool *is_last);

struct source_info {
    struct bytes id; /* lent; empty if the source refused the command */
    uint64_t offset;
    bool is_busy;         /* the refusal is temporary */
    bool is_failing_over; /* it has become a replica by FAILOVER, and awaits the new master */
};
/* Takes the reply to INFO replication off *input. */
enum source_parse source_take_info(struct bytes *input, struct source_info *info) MUST_USE;
