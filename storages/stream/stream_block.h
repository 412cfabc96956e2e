/* stream_block.h: some of a stream's entries, one behind the other in one allocation.
 *
 * A block is what Redis calls a node: where one ends is visible (XTRIM ~, XINFO STREAM). So a block
 * knows how large Redis's own form of it, a listpack, would be.
 *
 * An entry is a byte of flags, how far its ID is from the one before, and its values; also names,
 * unless they are those of the block's first entry. One that was deleted leaves an outline: its ID,
 * how many names it had, and how much of the listpack they and the values took.
 *
 * Pure: equal entries that came and went in equal order are equal bytes. Ownership: what is
 * appended is copied; values handed out point into the block and are valid until it next changes.
 */
#pragma once

#include "base/buffer.h"
#include "base/packed.h"
#include "storages/stream/id_tree.h"

struct stream_block; /* Opaque: its layout stands in stream_block.c. */

/* Its first entry's names; names and values alternate in `pairs`. There is no entry in it yet. */
struct stream_block *stream_block_create(struct stream_id first, const struct bytes *pairs,
                                         uint32_t names);
void stream_block_destroy(struct stream_block *block); /* NULL is allowed. */
struct stream_block *stream_block_copy(const struct stream_block *block);

/* The ID must be above those of all entries that live in the block. */
void stream_block_append(struct stream_block **block, struct stream_id id,
                         const struct bytes *pairs, uint32_t names);

uint32_t stream_block_living(const struct stream_block *block); /* entries */
uint32_t stream_block_deleted(const struct stream_block *block);
/* About how many numbers and values a scan of the block steps over. */
uint64_t stream_block_values(const struct stream_block *block); /* outlines */
/* That of its first entry, living or not. */
struct stream_id stream_block_first(const struct stream_block *block);
/* The ID that was appended last; and that of the last entry that lives, which there must be. IDs of
 * living entries rise. Behind a deleted one there may be lower ones: XSETID can lead back to them.
 */
struct stream_id stream_block_last(const struct stream_block *block);
struct stream_id stream_block_top(const struct stream_block *block);
/* Bytes of the listpack that Redis would keep it as. */
uint64_t stream_block_listpack_size(const struct stream_block *block);

/* --- walking ---------------------------------------------------------------------------------- */

/* An entry, and where it stands; zeroed, with the block, it is in front of the first one. */
struct stream_entry {
    const struct stream_block *block;
    struct stream_id id;
    bool is_deleted, has_names; /* of its own */
    uint32_t names;             /* how many; so many values too */
    uint32_t at, values, end;   /* offsets in the block */
    uint64_t outline;           /* is_deleted: listpack bytes of its names and values */
};

/* The next entry, outlines included; false at the end. */
bool stream_entry_next(struct stream_entry *entry);
/* The block's last entry, without a scan. False if it is deleted, or if only a scan can find it. */
bool stream_entry_last(struct stream_entry *entry);

/* Names and values of an entry that is not deleted, in turns. */
struct stream_values {
    const struct stream_entry *entry;
    uint32_t at, name_at;
    uint32_t next; /* twice the pairs so far, and one more behind a name */
};
static inline struct stream_values stream_entry_values(const struct stream_entry *entry) {
    return (struct stream_values){.entry = entry};
}
bool stream_values_next(struct stream_values *values, struct packed_value *value);

/* Leaves an outline of the entry, which is not deleted; its offsets are invalid afterwards. */
void stream_entry_delete(struct stream_block **block, const struct stream_entry *entry);
/* Decides about each entry that a trim would remove. */
struct stream_filter {
    bool (*releases)(struct stream_filter *filter, struct stream_id id); /* false: it stays */
    struct stream_id last; /* it releases no higher ID */
};
/* Likewise of the first `count` entries that live, but of none from this ID on; returns how many.
 * The filter may be NULL. */
uint32_t stream_block_trim(struct stream_block **block, uint64_t count, struct stream_id from,
                           struct stream_filter *filter);

/* --- files ------------------------------------------------------------------------------------ */

struct stream_block_saver { /* zeroed: not begun */
    struct stream_entry entry;
    uint32_t at, left; /* the offset of its next name or value; how many there are left */
    size_t done;       /* bytes of that one */
};
/* Appends the block as a listpack of Redis 7.0, about `size_max` bytes at a time; true if they were
 * the last. An outline becomes a deleted entry of its size. */
bool stream_block_save(const struct stream_block *block, struct stream_block_saver *saver,
                       struct buffer *out, size_t size_max);
/* All its memory. A copy of these bytes is an equal block. */
struct bytes stream_block_bytes(const struct stream_block *block);
/* From such a listpack, with the ID that it has in the file; NULL and what is wrong, or NULL if no
 * entry in it lives. */
struct stream_block *stream_block_load(struct stream_id first, struct bytes listpack,
                                       const char **complaint);
/* The same from an allocation that begins with the listpack. It becomes the block, which needs
 * STREAM_BLOCK_SPARE more bytes meanwhile, or is freed. */
enum { STREAM_BLOCK_SPARE = 256 };
struct stream_block *stream_block_adopt(struct stream_id first, char *allocation, size_t size,
                                        const char **complaint);

uint64_t stream_block_digest(const struct stream_block *block);
size_t stream_block_memory(const struct stream_block *block); /* allocated bytes: node-local */
void stream_block_check(const struct stream_block *block);    /* Walks everything: in tests. */
