/* slot_format.h: the encoding of the keys that move between shards. It is stored in logs and
 * snapshots, so a change needs a feature level, and a new flag or version byte.
 *
 *     1 byte    version: 1
 *     for each key:
 *       1 byte    flags (slot_format.c)
 *       3 bytes   idle seconds or LFU counter
 *       2 bytes   stamp (stamps.h), if a flag says so
 *       8 bytes   expiry, if a flag says so
 *       4 bytes   size of the key; then the key
 *       1 byte    RDB type; then the value and its hamok-extra fields, as in a snapshot
 *     1 byte    0xff
 *
 * Numbers are little-endian. Unlike a snapshot it has no compressed strings, and times that count
 * in log time are the source's log times. Values keep their encodings, so the reader's settings and
 * clocks do not decide whether the bytes are valid. */
#pragma once

#include "storages/core/rdb/rdb_codec.h"

/* A key's first bytes, its flags and usage, can change while its value does not. */
enum { SLOT_KEY_LOCAL_BYTES = 4 };

struct slot_writer {
    const struct storages *storages;
    struct rdb_output *output;
    struct rdb_walk walk;
    bool has_stamps; /* the reader has LEVEL_OF_TABLE_STAMPS */
    bool is_in_key, has_last_element;
};

void slot_format_put_start(struct buffer *out);
void slot_format_put_end(struct buffer *out);

struct slot_writer slot_writer_begin(const struct storages *storages, bool has_stamps);
/* Appends the next part of the item, about RDB_PIECE bytes, and returns true after the last one.
 * Nothing may change or move between the parts. The same value always has the same parts. */
bool slot_writer_put_part(struct slot_writer *writer, const struct item *item, struct buffer *out);
/* Also allowed between two parts. */
void slot_writer_end(struct slot_writer *writer);

struct slot_reader { /* must not move */
    struct rdb_input input;
    struct rdb_loader loader;
    bool is_malformed;
};

struct slot_key {
    struct bytes name; /* lent from the encoded bytes */
    struct item *item; /* the caller's; its times are still the source's */
};

/* `offset` is 0, or the slot_reader_offset() of an earlier reader of the same bytes. */
void slot_reader_begin(struct slot_reader *reader, struct storages *storages, struct bytes keys,
                       uint64_t offset);
uint64_t slot_reader_offset(const struct slot_reader *reader, struct bytes keys);
/* False at the end, or at malformed bytes. */
bool slot_reader_next(struct slot_reader *reader, struct slot_key *key);
/* Whether all bytes were read, and were well-formed. */
bool slot_reader_end(struct slot_reader *reader);

/* Frees an item that was read and has never been in the keyspace. */
void slot_item_destroy(const struct storages *storages, struct item *item);
