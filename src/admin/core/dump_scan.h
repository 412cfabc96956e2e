/* dump_scan.h: reads an RDB file as a stream, in constant memory: its origin, the number of its
 * keys, and whether it is whole. It skips the values without decoding them. */
#pragma once

#include "base/buffer.h"
#include "base/crc64.h"
#include "src/admin/core/address.h"

enum { DUMP_MEMBERS_MAX = 16, DUMP_TEXT_SIZE = 80 };

/* From the AUX fields at the beginning of the file. A text is empty if its field is absent. */
struct dump_head {
    char id[DUMP_TEXT_SIZE];  /* of the Raft group, in hexadecimal */
    char cut[DUMP_TEXT_SIZE]; /* equal in all files of one CLUSTER BACKUP */
    struct address members[DUMP_MEMBERS_MAX];
    size_t member_count;
    int64_t time_ms;    /* when it was written; 0 if unknown */
    bool has_state;     /* false if the server has withheld the users and settings */
    bool is_shard;      /* it may lack slots */
    bool is_incomplete; /* it was written during a restore or a full sync */
};

/* Set `read` and `context`, and zero the rest. */
struct dump_scan {
    /* Lends at least one byte until the next call. False at the end, or after an error. */
    bool (*read)(void *context, struct bytes *piece);
    void *context;

    struct dump_head head;
    int64_t keys;        /* -1 if the file has a type that Hamok does not write */
    int64_t size;        /* the bytes read so far */
    const char *problem; /* completes "the file ...", or NULL */

    struct bytes unread;
    struct crc64 crc;
    uint64_t tail; /* the last eight bytes */
    uint8_t opcode;
    uint64_t db;
};

/* Call them in this order. They return false if there is a problem. */
bool dump_scan_head(struct dump_scan *scan);
bool dump_scan_rest(struct dump_scan *scan);

/* A key as the arguments of RESTORE with ABSTTL and VACANT. Zero it at first, and clear the
 * buffers. */
struct dump_key {
    uint64_t db;
    int64_t expiry_ms; /* 0 for none */
    struct buffer name, payload;
};

/* In place of dump_scan_rest(), for a scan that has begun with the whole file in `unread`, and
 * without `read`. False after the last key, or with a problem. The checksum is not verified.
 * A copy of `scan` continues at the same key. */
bool dump_scan_key(struct dump_scan *scan, struct dump_key *key);
