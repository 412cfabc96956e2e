/* scan_memory.h: what this node has returned to unfinished scans, so that it does not repeat it.
 * See docs/internals/determinism.md#scans.
 *
 * Node-local and best effort: a scan that is not remembered continues from its position. */
#pragma once

#include "base/bytes.h"

enum {
    SCAN_RECORDS = 64,
    SCAN_NAMES_MAX = 24 * 1024, /* of one scan; the first ones are those that deletions move */
    SCAN_MEMORY_BYTES_MAX = 1 << 20,
};

struct scan_record {
    uint64_t subject;  /* a hash of the command, the database, the key and its slot's epoch */
    uint64_t used;     /* scan_memory.uses at its last page; 0: the record is free */
    uint32_t position; /* where the scan continues */
    uint32_t count, capacity;
    uint64_t *names; /* hashes, with open addressing; 0: empty */
};

struct scan_memory { /* A zeroed one is empty. */
    uint32_t node;   /* 1 to 16 */
    uint64_t seed, uses, bytes;
    struct scan_record records[SCAN_RECORDS];
};

void scan_memory_clear(struct scan_memory *memory);

/* The position in a cursor of any node. */
uint64_t scan_cursor_position(uint64_t cursor);
/* The cursor of a scan that no node remembers. */
uint64_t scan_cursor_of(uint32_t position);

/* The record for the page that begins at `cursor` and ends at the position `end`, or NULL. */
struct scan_record *scan_memory_open(struct scan_memory *memory, uint64_t subject, uint64_t cursor,
                                     uint32_t end);
/* The cursor that follows that page. */
uint64_t scan_memory_cursor(const struct scan_memory *memory, const struct scan_record *record);
/* False if the scan has returned this name before. */
bool scan_memory_add(struct scan_memory *memory, struct scan_record *record, struct bytes name);
/* After the page. Frees the record if the scan is complete. */
void scan_memory_close(struct scan_memory *memory, struct scan_record *record);
