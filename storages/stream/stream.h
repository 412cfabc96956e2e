/* stream.h: entries in the order of their IDs: the value behind XADD, XRANGE and the like.
 *
 * Entries stand in blocks (stream_block.h), blocks in a tree by their first IDs (id_tree.h). IDs
 * only rise. Groups of consumers are in stream_groups.h.
 *
 * Pure: equal calls in equal order give equal digests. Ownership: names and values are copied; an
 * entry handed out is valid until the stream next changes. */
#pragma once

#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/keyspace.h"
#include "storages/stream/stream_block.h"

struct idmp;
struct stream_groups;

struct stream {
    struct id_tree blocks; /* of struct block_record */
    uint64_t length;       /* entries */
    uint64_t entries_added;
    uint64_t blocks_size; /* the logical size of all blocks, bytes */
    uint64_t
        radix_nodes; /* of a radix tree of the blocks' first IDs, as in Redis; 0 without blocks */
    struct stream_id last;        /* that was ever added, or set by XSETID */
    struct stream_id max_deleted; /* by XDEL; 0-0: none */
    struct stream_groups *groups; /* NULL: none; owned */
    struct idmp *idmp;            /* NULL: the default configuration, and never used; owned */
    struct block_view *view;      /* NULL: nobody reads what was */
};

/* When a new block begins: stream-node-max-bytes and -entries; 0: no limit. */
struct stream_limits {
    int64_t block_bytes, block_entries;
};
/* Bytes of an entry's names and values, at most; and of a block. */
enum { STREAM_ENTRY_MAX = 1 << 30 };

struct stream *stream_create(void);
void stream_destroy(struct stream *stream);

/* Names and values alternate in `pairs`, of which there are `count`. Requires an ID above the last.
 */
void stream_add(struct stream *stream, struct stream_id id, const struct bytes *pairs,
                uint32_t count, const struct stream_limits *limits);
/* False if there is no such entry. */
bool stream_delete(struct stream *stream, struct stream_id id);

/* What is to go from the front: as many entries as are beyond `length`, or all whose ID is below
 * `from`. Roughly: whole blocks only, and about `limit` entries at most (0: no limit). */
struct stream_trim {
    bool by_id, is_rough;
    uint64_t length;
    struct stream_id from;
    int64_t limit;
};
uint64_t stream_trim(struct stream *stream, const struct stream_trim *trim);
/* The same entry by entry, also if it is rough. Entries that the filter keeps are skipped. */
uint64_t stream_trim_filtered(struct stream *stream, const struct stream_trim *trim,
                              struct stream_filter *filter);

/* "ms-sequence", printed into scratch. */
enum { STREAM_ID_TEXT_MAX = 2 * 24 + 1 };
struct bytes stream_print_id(char scratch[static STREAM_ID_TEXT_MAX], struct stream_id id);

/* The first entry's ID; 0-0 if there is none. */
struct stream_id stream_first_id(const struct stream *stream);

/* How many entries were ever added up to this ID; STREAM_READ_UNKNOWN if deleted ones hide it. */
int64_t stream_entries_until(const struct stream *stream, struct stream_id id);
/* Whether XDEL took something away from this ID on. */
bool stream_has_hole_from(const struct stream *stream, struct stream_id id);

/* --- walking ---------------------------------------------------------------------------------- */

/* The entries from one ID to another, both included, forwards or backwards. */
struct stream_walk {
    struct id_cursor block;
    struct stream_id first, last;
    struct stream_entry entry; /* the present one */
    bool backwards;
    struct stream_entry *entries; /* backwards: those of the block, in their order; owned */
    uint32_t count, capacity;     /* those that are still to come; allocated */
};
struct stream_walk stream_walk(const struct stream *stream, struct stream_id first,
                               struct stream_id last, bool backwards);
/* False at the end. The walk has to be ended in any case. */
bool stream_walk_next(struct stream_walk *walk);
void stream_walk_end(struct stream_walk *walk);

/* The entry with this ID; false if there is none. */
bool stream_find(const struct stream *stream, struct stream_id id, struct stream_entry *entry);

/* --- blocks, for files and XINFO -------------------------------------------------------------- */

struct block_record {
    struct stream_id first;
    struct stream_block *block;
    uint32_t place; /* block_view.h */
};
/* Takes over a block whose first ID is above all that the stream has. */
void stream_add_block(struct stream *stream, struct stream_id first, struct stream_block *block);

/* Whether it has state that RDB 10 has no place for (rdb_stream_extras.h), and the digest of that.
 */
bool stream_has_extras(const struct stream *stream);
uint64_t stream_extras_digest(const struct stream *stream);

void stream_check(const struct stream *stream);

/* item_class.convert_times, in stream_times.c */
bool stream_convert_times(void *value, const struct slot_clocks *clocks);

/* item_class.defragment, in stream_defragment.c */
void *stream_defragment(void *value, struct defragment_step *step);

extern const struct item_class stream_class;
extern const struct rdb_codec stream_codec;

/* --- stream_costs.c: what operations cost (storages/core/keyspace/costs.h) --- */

/* Finding an entry by its ID. The stream may be NULL. */
uint64_t cost_of_stream_seek(const struct stream *stream, struct stream_id id);
