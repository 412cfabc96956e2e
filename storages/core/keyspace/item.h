/* item.h: one key with its value in one block of memory: layout and plain access.
 *
 * Used by the keyspace, records and keys; the other families see struct item through keyspace.h.
 *
 *     8 bytes   flags, last access, key size, and the size of a record or the type of an aggregate
 *    12 bytes   deadline and its place in the heap of deadlines   (ITEM_DEADLINE)
 *     8 bytes   the word: a large integer, or a pointer to the value and a stamp   (ITEM_WORD)
 *     8 bytes   sizes of key and value, if one needs more than 16 bits   (ITEM_LONG)
 *               the key, then a record's text or 32-bit integer, unless it has a word
 *
 * An item is a sized block (memory_sized.h): a 16-byte key and a 32-byte value take 56 bytes.
 * Functions that change an item may move it and return its new address. The caller must then update
 * the table and the heap of deadlines: see databases.c. */
#pragma once

#include "storages/core/keyspace/keyspace.h"

enum item_flag {
    ITEM_DEADLINE = 1 << 0,
    ITEM_WORD = 1 << 1, /* with ITEM_RECORD: what, says ITEM_INTEGER */
    ITEM_LONG = 1 << 2,
    ITEM_INTEGER = 1 << 3,   /* a record whose value is an integer: see item_integer() */
    ITEM_RAW = 1 << 4,       /* a record that OBJECT ENCODING calls "raw" at any size */
    ITEM_AGGREGATE = 1 << 5, /* not a record: the word points to the value */
};

struct item {
    uint8_t flags;     /* enum item_flag */
    uint8_t access[3]; /* key_usage.h; node-local, outside of digests */
    uint16_t key_size; /* unless ITEM_LONG */
    /* A record without a word: the bytes after the key. An aggregate: see item_type_of(). */
    uint16_t value_size : 15;
    bool has_date : 1; /* with ITEM_DEADLINE: `is_date` of its struct deadline */
    char rest[];
};
_Static_assert(sizeof(struct item) == 8, "SAFETY 30");

/* Records above this many bytes stand in a block of their own, so that a new deadline or a larger
 * key does not copy them. Bytes. */
enum { ITEM_INLINE_MAX = 4096, ITEM_EMBSTR_MAX = 44 };
/* No record is larger, nor is a key: their sizes have 32 bits. */
#define ITEM_VALUE_MAX ((size_t)UINT32_MAX)

struct __attribute__((packed, aligned(4))) item_expiry {
    int64_t deadline_ms;
    uint32_t heap_index;
};

/* An aggregate stores its type minus this, so that the compiler can reduce a comparison with
 * ITEM_RECORD to a test of one flag. */
enum { ITEM_FIRST_AGGREGATE = ITEM_RECORD + 1, ITEM_VALUE_SIZE_MASK = 0x7fff };
_Static_assert(ITEM_TYPE_MAX - ITEM_FIRST_AGGREGATE <= ITEM_VALUE_SIZE_MASK, "every type fits");

static inline enum item_type item_type_of(const struct item *item) {
    if (!(item->flags & ITEM_AGGREGATE)) return ITEM_RECORD;
    return (enum item_type)(ITEM_FIRST_AGGREGATE + item->value_size);
}
static inline uint32_t item_access(const struct item *item) {
    return load_u32(item) >> 8;
}
static inline void item_set_access(struct item *item, uint32_t access) {
    store_u32(item, access << 8 | item->flags);
}
static inline size_t item_word_offset(unsigned flags) {
    return (flags & ITEM_DEADLINE) * sizeof(struct item_expiry);
}
static inline size_t item_key_offset(unsigned flags) {
    return item_word_offset(flags) + ((flags & ITEM_WORD) << 2) + ((flags & ITEM_LONG) << 1);
}
static inline struct item_expiry *item_expiry(const struct item *item) {
    CHECK(item->flags & ITEM_DEADLINE);
    return (struct item_expiry *)(void *)item->rest;
}
/* Stores the deadline in an item that has room for one and is in no heap. */
static inline void item_set_deadline(struct item *item, struct deadline deadline) {
    item_expiry(item)->deadline_ms = deadline.at_ms;
    item->has_date = deadline.is_date;
}
static inline uint64_t item_word(const struct item *item) {
    CHECK(item->flags & ITEM_WORD);
    return load_u64(item->rest + item_word_offset(item->flags));
}
static inline void item_set_word(struct item *item, uint64_t word) {
    CHECK(item->flags & ITEM_WORD);
    store_u64(item->rest + item_word_offset(item->flags), word);
}
/* The word of an aggregate has the value's address, and above it the stamp (stamps.h). */
enum { ITEM_STAMP_SHIFT = 48 };
static inline void *item_aggregate(const struct item *item) {
    return (void *)(uintptr_t)(item_word(item) & ((UINT64_C(1) << ITEM_STAMP_SHIFT) - 1));
}
static inline uint16_t item_stamp(const struct item *item) {
    return item->flags & ITEM_AGGREGATE ? (uint16_t)(item_word(item) >> ITEM_STAMP_SHIFT) : 0;
}
static inline void item_set_aggregate(struct item *item, void *value, uint16_t stamp) {
    CHECK(item->flags & ITEM_AGGREGATE);
    item_set_word(item, (uintptr_t)value | (uint64_t)stamp << ITEM_STAMP_SHIFT);
}
static inline void item_set_stamp(struct item *item, uint16_t stamp) {
    item_set_aggregate(item, item_aggregate(item), stamp);
}
static inline struct bytes item_key_span(const struct item *item) {
    size_t offset = item_key_offset(item->flags);
    size_t size = item->key_size;
    if (UNLIKELY(item->flags & ITEM_LONG)) size = load_u32(item->rest + offset - 8);
    return (struct bytes){item->rest + offset, size};
}

static inline int64_t item_integer(const struct item *item) {
    CHECK(item->flags & ITEM_INTEGER);
    if (item->flags & ITEM_WORD) return (int64_t)item_word(item);
    struct bytes key = item_key_span(item);
    return (int32_t)load_u32(key.data + key.size);
}

/* Of a record that is not an integer: its bytes. */
struct bytes item_text(const struct item *item);

/* Of a record: its digest, with its form; and so for what it may be. */
uint64_t item_record_digest(const struct item *item);
uint64_t item_integer_digest(uint64_t integer);
uint64_t item_text_digest(struct bytes text, bool is_raw);
uint64_t item_text_seed(bool is_raw); /* that hash's */

/* A new item; `word` counts if the flags have ITEM_WORD, else `value` is copied behind the key.
 * It sets ITEM_LONG and ITEM_AGGREGATE itself. An aggregate requires ITEM_WORD. */
struct item *item_create(struct bytes key, enum item_type type, unsigned flags, uint64_t word,
                         struct bytes value);
struct item *item_create_integer(struct bytes key, int64_t value, unsigned flags);
/* A record of these bytes: as an integer if that is their canonical form, external if large. */
struct item *item_create_record(struct bytes key, struct bytes value, unsigned flags);
/* A record of these bytes, external if large, never an integer. */
struct item *item_create_text(struct bytes key, struct bytes value, unsigned flags);
/* A record of the `size` bytes of this block, more than ITEM_INLINE_MAX, which it owns now. */
struct item *item_create_external(struct bytes key, char *block, size_t size, unsigned flags);
/* The record's block of bytes, if it has one, is somebody else's from now on: the value is gone. */
char *item_give_text(struct item *item); /* NULL: it has none */
/* Releases the item itself and a record's external bytes, not an aggregate's value. */
void item_destroy(struct item *item);

/* An item under another key that takes over the value (and flags, but no deadline); the old item
 * keeps its key only: it has become an empty record. */
struct item *item_take_value(struct item *item, struct bytes key);

/* Bytes of an item's block without its key, at most. */
enum { ITEM_BEYOND_KEY_MAX = 36 + ITEM_INLINE_MAX };
/* Gives an item with an empty key the one that an allocation begins with, which has more than
 * UINT16_MAX bytes. That allocation becomes the item. */
struct item *item_adopt_key(struct item *item, char *block, size_t key_size) MUST_USE;

/* Adds (with an undefined heap index) or removes the room for a deadline. */
struct item *item_make_deadline(struct item *item) MUST_USE;
struct item *item_drop_deadline(struct item *item) MUST_USE;

/* How a text is kept: as an integer if it is one; always as text; as text that is called "raw". */
enum item_text { ITEM_TEXT_ENCODED, ITEM_TEXT_PLAIN, ITEM_TEXT_RAW };

/* Makes the item a record of these bytes, which do not lie in the item. Key and deadline stay. The
 * old value must be a record too. */
struct item *item_set_text(struct item *item, struct bytes value, enum item_text kind) MUST_USE;
/* The same with ITEM_TEXT_RAW, for an allocated block above ITEM_INLINE_MAX. The item owns it. */
struct item *item_take_text(struct item *item, char *block, size_t size) MUST_USE;
struct item *item_set_integer(struct item *item, int64_t value) MUST_USE;
/* Makes a record `size` bytes long, "raw", with amortised spare room, and returns where its bytes
 * stand; new ones at the end are zero. */
struct item *item_resize_text(struct item *item, size_t size, char **text) MUST_USE;
/* That spare room, if the record's text had this size. It is equal on all nodes and builds. */
size_t item_text_rounding(const struct item *item, size_t size);

/* Moves the item and a record's external bytes, but not an aggregate's value. */
struct item *item_defragment(struct item *item, struct defragment_step *step) MUST_USE;

size_t item_memory(const struct item *item); /* without an aggregate's value; node-local; bytes */
