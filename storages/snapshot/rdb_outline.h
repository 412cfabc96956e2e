/* rdb_outline.h: the head of an RDB file, as a Redis replica gets it.
 *
 * A snapshot begins with AUX fields that hold the cluster's own state, including password hashes. A
 * replica gets the same file with another head. This module finds the end of those fields and
 * writes the replacement.
 *
 * Pure. */
#pragma once

#include "storages/core/effects/effects_state.h"
#include "storages/core/rdb/rdb_input.h"

struct rdb_output;
struct storages;

struct rdb_outline {
    unsigned version;
    uint64_t head_size;           /* the header and the AUX fields that follow it, in bytes */
    struct effects_state effects; /* off if the file has none */
    bool is_incomplete;           /* it has RDB_AUX_INCOMPLETE */
};

/* Zeroed: at the beginning of a file. */
struct rdb_outline_reader {
    struct rdb_outline outline; /* valid after RDB_DONE */
    uint64_t offset;            /* of the next byte to feed */

    struct rdb_input input;
    enum { OUTLINE_HEADER, OUTLINE_OPCODE, OUTLINE_NAME, OUTLINE_VALUE } expected;
    bool is_effects_field;
};

/* `bytes` are those of the file from reader->offset on. Returns RDB_DONE, RDB_FAILED or
 * RDB_NEED_MORE. If the offset has not advanced, more bytes than these are needed. */
enum rdb_progress rdb_outline_feed(struct rdb_outline_reader *reader, struct bytes bytes);
void rdb_outline_reader_clear(struct rdb_outline_reader *reader);

/* The AUX fields that tell a replica where the stream continues; none while effects are off. */
void rdb_put_stream_position(struct rdb_output *output, const struct effects_state *effects);
/* Appends the header and those fields. */
void rdb_write_replica_head(unsigned version, const struct effects_state *effects,
                            struct buffer *out);
/* Appends a complete file without keys. */
void rdb_write_without_keys(const struct storages *storages, bool with_libraries,
                            struct buffer *out);
