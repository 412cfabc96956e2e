/* item.c: building and reshaping items. All offsets come from item_key_offset(). */
#include "storages/core/keyspace/item.h"

#include "base/allocation/memory_sized.h"
#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"

static bool is_external(unsigned flags) {
    return (flags & (ITEM_AGGREGATE | ITEM_WORD | ITEM_INTEGER)) == ITEM_WORD;
}

static bool record_is_external(const struct item *item) {
    return is_external(item->flags);
}

static char *external_text(const struct item *item) {
    return (char *)(uintptr_t)item_word(item);
}

/* Bytes of the block, from its start. */
static size_t item_block_size(const struct item *item) {
    struct bytes key = item_key_span(item);
    size_t inline_size = item->flags & ITEM_WORD ? 0 : item->value_size;
    return sizeof(struct item) + item_key_offset(item->flags) + key.size + inline_size;
}

/* Behind the size of the key. */
static char *external_size(const struct item *item) {
    CHECK(item->flags & ITEM_LONG);
    return (char *)(uintptr_t)item->rest + item_key_offset(item->flags) - 4;
}

static struct bytes inline_value(const struct item *item) {
    struct bytes key = item_key_span(item);
    return (struct bytes){key.data + key.size, item->value_size};
}

struct bytes item_text(const struct item *item) {
    CHECK(item_type_of(item) == ITEM_RECORD && !(item->flags & ITEM_INTEGER));
    if (item->flags & ITEM_WORD)
        return (struct bytes){external_text(item), load_u32(external_size(item))};
    return inline_value(item);
}

uint64_t item_integer_digest(uint64_t integer) {
    return hash_chain(1, integer);
}

uint64_t item_text_seed(bool is_raw) {
    return is_raw ? 3 : 2;
}

uint64_t item_text_digest(struct bytes text, bool is_raw) {
    return hash_bytes(text, item_text_seed(is_raw));
}

uint64_t item_record_digest(const struct item *item) {
    if (item->flags & ITEM_INTEGER) return item_integer_digest((uint64_t)item_integer(item));
    return item_text_digest(item_text(item), item->flags & ITEM_RAW);
}

/* These flags with ITEM_LONG, if such an item needs it, or without. */
static unsigned layout_of(unsigned flags, size_t key_size) {
    flags &= ~(unsigned)ITEM_LONG;
    return key_size > UINT16_MAX || is_external(flags) ? flags | ITEM_LONG : flags;
}

struct item *item_create(struct bytes key, enum item_type type, unsigned flags, uint64_t word,
                         struct bytes value) {
    size_t inline_size = flags & ITEM_WORD ? 0 : value.size, value_size = inline_size;
    if (type != ITEM_RECORD) {
        flags |= ITEM_AGGREGATE;
        value_size = type - ITEM_FIRST_AGGREGATE;
    }
    flags = layout_of(flags, key.size);
    size_t offset = item_key_offset(flags);
    CHECK(inline_size <= ITEM_INLINE_MAX && key.size <= UINT32_MAX);
    struct item *item = memory_allocate_sized(sizeof(*item) + offset + key.size + inline_size);
    *item = (struct item){.flags = (uint8_t)flags,
                          .key_size = (uint16_t)key.size,
                          .value_size = value_size & ITEM_VALUE_SIZE_MASK};
    if (flags & ITEM_WORD) item_set_word(item, word);
    if (flags & ITEM_LONG) store_u64(item->rest + offset - 8, key.size);
    if (key.size > 0) memcpy(item->rest + offset, key.data, key.size);
    if (inline_size > 0) memcpy(item->rest + offset + key.size, value.data, inline_size);
    return item;
}

static void set_external_size(struct item *item, size_t size) {
    store_u32(external_size(item), (uint32_t)size);
    if (size > MEMORY_LARGE_ELEMENT_BYTES)
        memory_note_element(memory_usable_size(external_text(item)));
}

static char *external_copy(struct bytes value) {
    char *copy = memory_allocate(value.size);
    memcpy(copy, value.data, value.size);
    return copy;
}

/* Redis keeps text of up to 20 bytes as an integer if it is the integer's canonical form. */
static bool text_is_integer(struct bytes value, int64_t *integer) {
    return value.size <= 20 && value.size > 0 && number_parse_i64(value, integer);
}

struct item *item_create_integer(struct bytes key, int64_t value, unsigned flags) {
    int32_t narrow = (int32_t)value;
    flags |= ITEM_INTEGER | (narrow == value ? 0 : ITEM_WORD);
    return item_create(key, ITEM_RECORD, flags, (uint64_t)value, bytes_of(&narrow, sizeof(narrow)));
}

struct item *item_create_record(struct bytes key, struct bytes value, unsigned flags) {
    int64_t integer;
    if (!text_is_integer(value, &integer)) return item_create_text(key, value, flags);
    return item_create_integer(key, integer, flags);
}

struct item *item_create_text(struct bytes key, struct bytes value, unsigned flags) {
    if (value.size <= ITEM_INLINE_MAX) return item_create(key, ITEM_RECORD, flags, 0, value);
    CHECK(value.size <= ITEM_VALUE_MAX);
    return item_create_external(key, external_copy(value), value.size, flags);
}

struct item *item_create_external(struct bytes key, char *block, size_t size, unsigned flags) {
    CHECK(size > ITEM_INLINE_MAX && size <= ITEM_VALUE_MAX);
    struct item *item =
        item_create(key, ITEM_RECORD, flags | ITEM_WORD, (uintptr_t)block, (struct bytes){0});
    set_external_size(item, size);
    return item;
}

/* An "integer" owns nothing. */
char *item_give_text(struct item *item) {
    if (!record_is_external(item)) return NULL;
    char *text = external_text(item);
    item->flags |= ITEM_INTEGER;
    return text;
}

void item_destroy(struct item *item) {
    if (record_is_external(item)) memory_release(external_text(item));
    memory_release_sized(item, item_block_size(item));
}

struct item *item_take_value(struct item *item, struct bytes key) {
    unsigned flags = item->flags & ~(unsigned)ITEM_DEADLINE;
    struct item *taken;
    if (flags & ITEM_WORD) {
        taken = item_create(key, item_type_of(item), flags, item_word(item), (struct bytes){0});
        if (record_is_external(item))
            store_u32(external_size(taken), load_u32(external_size(item)));
        if (flags & ITEM_AGGREGATE) item_set_stamp(taken, 0); /* It belongs to the old name. */
    } else {
        taken = item_create(key, item_type_of(item), flags, 0, inline_value(item));
    }
    item_set_access(taken, item_access(item));
    /* An "integer" owns nothing, so nothing of the value is released with the shell. */
    item->flags &= (uint8_t)~ITEM_AGGREGATE;
    if (item->flags & ITEM_WORD) item->flags |= ITEM_INTEGER;
    return taken;
}

/* A sized block of this size is an ordinary allocation. */
struct item *item_adopt_key(struct item *item, char *block, size_t key_size) {
    CHECK(item_key_span(item).size == 0 && key_size > UINT16_MAX && key_size <= UINT32_MAX);
    struct bytes value = item->flags & ITEM_WORD ? BYTES("") : inline_value(item);
    uint32_t external = item->flags & ITEM_LONG ? load_u32(external_size(item)) : 0;
    size_t offset = item_key_offset(item->flags | ITEM_LONG);
    struct item *named = memory_resize(block, sizeof(*named) + offset + key_size + value.size);
    memmove(named->rest + offset, named, key_size);
    memcpy(named->rest + offset + key_size, value.data, value.size);
    memcpy(named, item, sizeof(*item) + item_key_offset(item->flags));
    named->flags |= ITEM_LONG;
    store_u64(named->rest + offset - 8, (uint64_t)external << 32 | key_size);
    memory_release_sized(item, item_block_size(item));
    return named;
}

/* Gives the item these flags of layout (ITEM_DEADLINE, ITEM_WORD with or without ITEM_INTEGER) and
 * this many bytes behind the key; what stands there is kept as far as it fits, and so is an
 * external size. Header fields other than flags and value_size stay. */
static struct item *item_reshape(struct item *item, unsigned flags, size_t inline_size) {
    size_t key_size = item_key_span(item).size;
    flags = layout_of(flags, key_size);
    bool has_that_shape = flags == item->flags && inline_size == item->value_size;
    if (has_that_shape) return item;
    size_t old_size = item_block_size(item);
    size_t old_offset = item_key_offset(item->flags), offset = item_key_offset(flags);
    size_t tail = old_size - sizeof(*item) - old_offset; /* key and inline value */
    uint32_t external = item->flags & ITEM_LONG ? load_u32(external_size(item)) : 0;
    size_t new_tail = key_size + inline_size;
    size_t kept = tail < new_tail ? tail : new_tail;
    size_t size = sizeof(*item) + offset + new_tail;
    struct item_expiry expiry = {0};
    if (item->flags & ITEM_DEADLINE) expiry = *item_expiry(item);

    if (offset < old_offset) memmove(item->rest + offset, item->rest + old_offset, kept);
    if (size != old_size) {
        /* Room for the bytes as they stand now, before they move up. */
        item = memory_resize_sized(item, old_size, size);
    }
    if (offset > old_offset) memmove(item->rest + offset, item->rest + old_offset, kept);
    item->flags = (uint8_t)flags;
    item->value_size = inline_size & ITEM_VALUE_SIZE_MASK;
    if (flags & ITEM_DEADLINE) *item_expiry(item) = expiry;
    if (flags & ITEM_LONG) store_u64(item->rest + offset - 8, (uint64_t)external << 32 | key_size);
    return item;
}

static struct item *item_change_deadline(struct item *item, unsigned flags) {
    if (!(flags & ITEM_WORD)) return item_reshape(item, flags, item->value_size);
    uint64_t word = item_word(item);
    unsigned stored_type = item->value_size;
    item = item_reshape(item, flags, 0);
    item_set_word(item, word);
    item->value_size = stored_type & ITEM_VALUE_SIZE_MASK;
    return item;
}

struct item *item_make_deadline(struct item *item) {
    if (item->flags & ITEM_DEADLINE) return item;
    return item_change_deadline(item, item->flags | ITEM_DEADLINE);
}

struct item *item_drop_deadline(struct item *item) {
    if (!(item->flags & ITEM_DEADLINE)) return item;
    return item_change_deadline(item, item->flags & ~(unsigned)ITEM_DEADLINE);
}

struct item *item_set_integer(struct item *item, int64_t value) {
    CHECK(item_type_of(item) == ITEM_RECORD);
    if (record_is_external(item)) memory_release(external_text(item));
    bool is_narrow = (int32_t)value == value;
    unsigned flags = (item->flags & ~(unsigned)(ITEM_RAW | ITEM_WORD)) | ITEM_INTEGER;
    if (!is_narrow) flags |= ITEM_WORD;
    /* One that gave its text away still has room for that one's size. */
    if (flags != item->flags || flags & ITEM_LONG)
        item = item_reshape(item, flags, is_narrow ? sizeof(int32_t) : 0);
    if (is_narrow)
        store_u32((char *)inline_value(item).data, (uint32_t)value);
    else
        item_set_word(item, (uint64_t)value);
    return item;
}

struct item *item_take_text(struct item *item, char *block, size_t size) {
    CHECK(item_type_of(item) == ITEM_RECORD && size > ITEM_INLINE_MAX && size <= ITEM_VALUE_MAX);
    if (record_is_external(item)) memory_release(external_text(item));
    unsigned flags = (item->flags | ITEM_WORD | ITEM_RAW) & ~(unsigned)ITEM_INTEGER;
    item = item_reshape(item, flags, 0);
    item_set_word(item, (uintptr_t)block);
    set_external_size(item, size);
    return item;
}

struct item *item_set_text(struct item *item, struct bytes value, enum item_text kind) {
    CHECK(item_type_of(item) == ITEM_RECORD && value.size <= ITEM_VALUE_MAX);
    int64_t integer;
    if (kind == ITEM_TEXT_ENCODED && text_is_integer(value, &integer))
        return item_set_integer(item, integer);
    if (value.size > ITEM_INLINE_MAX) {
        item = item_take_text(item, external_copy(value), value.size);
    } else {
        char *external = record_is_external(item) ? external_text(item) : NULL;
        unsigned flags = item->flags & ~(unsigned)(ITEM_WORD | ITEM_INTEGER);
        item = item_reshape(item, flags, value.size);
        if (value.size > 0) memcpy((char *)item_text(item).data, value.data, value.size);
        if (external != NULL) memory_release(external);
    }
    item->flags &= (uint8_t)~ITEM_RAW;
    if (kind == ITEM_TEXT_RAW) item->flags |= ITEM_RAW;
    return item;
}

/* jemalloc has four size classes for each doubling. */
static size_t size_class(size_t size) {
    size_t step = (size_t)1 << (61 - __builtin_clzll(size | 4));
    return (size + step - 1) & ~(step - 1);
}

size_t item_text_rounding(const struct item *item, size_t size) {
    enum { SLAB_BLOCK_MAX = 400 }; /* Those have finer classes. */
    if (size <= ITEM_INLINE_MAX)
        size +=
            sizeof(*item) + item_key_offset(item->flags & ITEM_DEADLINE) + item_key_span(item).size;
    return size <= SLAB_BLOCK_MAX ? 0 : size_class(size) - size;
}

static struct item *make_text(struct item *item) {
    if (!(item->flags & ITEM_INTEGER)) return item;
    char text[NUMBER_TEXT_MAX];
    size_t size = number_print_i64(text, item_integer(item));
    return item_set_text(item, bytes_of(text, size), ITEM_TEXT_RAW);
}

static bool is_zero(const char *data, size_t size) {
    return data[0] == 0 && memcmp(data, data + 1, size - 1) == 0;
}

/* A copy that ends in zeros. Large blocks come from the system as zeros; nothing is written to the
 * pages that stay so, and a bit may be set far behind the end of a string in no time. */
static char *copy_before_zeros(struct bytes text, size_t capacity) {
    enum { PAGE = 4096 };
    char *block = memory_allocate_zeroed(memory_for_element(capacity));
    for (size_t at = 0; at < text.size; at += PAGE) {
        struct bytes page = bytes_slice(text, at, PAGE);
        if (!is_zero(page.data, page.size)) memcpy(block + at, page.data, page.size);
    }
    return block;
}

static struct item *resize_external(struct item *item, size_t size, char **text) {
    enum { CLEARED_MAX = 1 << 20 };
    struct bytes old = item_text(item);
    size_t capacity = old.size == 0 ? size : size_class(size); /* A new text may never grow. */
    if (!record_is_external(item)) {
        char *block = copy_before_zeros(old, capacity);
        item = item_reshape(item, item->flags | ITEM_WORD, 0);
        item_set_word(item, (uintptr_t)block);
        *text = block;
        store_u32(external_size(item), (uint32_t)size);
        return item;
    }
    *text = external_text(item);
    bool is_full = size > memory_usable_size(*text);
    if (is_full && size - old.size > CLEARED_MAX) {
        char *block = copy_before_zeros(old, capacity);
        memory_release(*text);
        *text = block;
    } else {
        if (is_full) *text = memory_resize(*text, memory_for_element(capacity));
        if (size > old.size) memset(*text + old.size, 0, size - old.size);
    }
    item_set_word(item, (uintptr_t)*text);
    store_u32(external_size(item), (uint32_t)size);
    return item;
}

struct item *item_resize_text(struct item *item, size_t size, char **text) {
    CHECK(item_type_of(item) == ITEM_RECORD && size <= ITEM_VALUE_MAX);
    item = make_text(item);
    size_t old_size = item_text(item).size;
    if (record_is_external(item) || size > ITEM_INLINE_MAX) {
        item = resize_external(item, size, text);
    } else {
        if (size != old_size) item = item_reshape(item, item->flags, size);
        *text = (char *)item_text(item).data;
        if (size > old_size) memset(*text + old_size, 0, size - old_size);
    }
    item->flags |= ITEM_RAW;
    return item;
}

struct item *item_defragment(struct item *item, struct defragment_step *step) {
    if (record_is_external(item))
        item_set_word(item, (uintptr_t)defragment_block(step, external_text(item)));
    return defragment_sized(step, item, item_block_size(item));
}

size_t item_memory(const struct item *item) {
    size_t size = memory_usable_sized(item, item_block_size(item));
    if (record_is_external(item)) size += memory_usable_size(external_text(item));
    return size;
}
