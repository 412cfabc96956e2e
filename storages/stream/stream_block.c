/* stream_block.c: the layout of a block. Numbers and values are as in base/packed.h, without the
 * size at their end: what walks backwards notes first where the entries begin.
 *
 *     the names of the first entry; then for each entry
 *     a byte of enum flag
 *     how many ms its ID is behind the one before         (HAS_MS)
 *     its sequence, less what one would expect            (HAS_SEQUENCE)
 *     how many names it has                               (HAS_NAMES)
 *     its values, each behind its name if it has its own  (unless IS_DELETED)
 *     how many bytes these would take in a listpack       (IS_DELETED, if there are any)
 *
 * What one would expect is 0 in a new millisecond, else one more than before. */
#include "storages/stream/stream_block.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/rdb/listpack.h"
#include "storages/core/rdb/rdb_packed.h"

enum flag { IS_DELETED = 1, HAS_NAMES = 2, HAS_MS = 4, HAS_SEQUENCE = 8 };

/* Flags of an entry in a listpack. */
enum { LISTPACK_DELETED = 1, LISTPACK_SAME_NAMES = 2 };

struct stream_block {
    struct stream_id first, last; /* that were appended */
    uint64_t listpack;            /* bytes that names and entries would take there */
    uint32_t size, entries_at;    /* of data: bytes in use; where the entries begin */
    uint32_t living, deleted;
    uint32_t names;   /* of the first entry */
    uint32_t last_at; /* where the last entry begins; 0 if that is unknown */
    char data[];
};

static size_t block_bytes(size_t size) {
    return memory_round_up(offsetof(struct stream_block, data) + size);
}

/* Makes data so many bytes long. A block that is loaded in place has the room already. */
static void resize(struct stream_block **block, size_t size) {
    CHECK(size <= UINT32_MAX);
    size_t bytes = block_bytes(size), old_bytes = block_bytes((*block)->size);
    if (bytes < old_bytes || (bytes > old_bytes && bytes > memory_usable_size(*block)))
        *block = memory_resize(*block, memory_for_element(bytes));
    (*block)->size = (uint32_t)size;
}

/* --- writing ---------------------------------------------------------------------------------- */

static void put(struct stream_block **block, const struct packed_value *value) {
    uint32_t at = (*block)->size;
    resize(block, at + packed_bare_size(value));
    (void)packed_write_bare((*block)->data + at, value);
}

static void put_number(struct stream_block **block, uint64_t number) {
    struct packed_value value = packed_value_of_integer((int64_t)number);
    put(block, &value);
}

static size_t listpack_integer_size(uint64_t number) {
    if (LIKELY(number <= LISTPACK_UINT7_MAX)) return 2; /* its byte, and its size */
    struct packed_value value = packed_value_of_integer((int64_t)number);
    return listpack_value_size(&value);
}

/* A name or a value. */
static void put_element(struct stream_block **block, const struct packed_value *value) {
    put(block, value);
    (*block)->listpack += listpack_value_size(value);
}

static struct stream_block *create(struct stream_id first, void *memory) {
    struct stream_block *block = memory != NULL ? memory : memory_allocate(block_bytes(0));
    *block = (struct stream_block){.first = first, .last = {first.ms, first.sequence - 1}};
    return block;
}

/* The entry up to its values; `names` counts if it has its own. */
static void begin_entry(struct stream_block **block, struct stream_id id, unsigned flags,
                        uint32_t names) {
    struct stream_id last = (*block)->last;
    uint64_t sequence = id.ms == last.ms ? id.sequence - last.sequence - 1 : id.sequence;
    if (id.ms != last.ms) flags |= HAS_MS;
    if (sequence != 0) flags |= HAS_SEQUENCE;
    uint32_t at = (*block)->size;
    resize(block, (size_t)at + 1);
    (*block)->data[at] = (char)flags;
    if (flags & HAS_MS) put_number(block, id.ms - last.ms);
    if (flags & HAS_SEQUENCE) put_number(block, sequence);
    if (flags & HAS_NAMES) put_number(block, names);

    struct stream_block *begun = *block;
    uint64_t elements = flags & HAS_NAMES ? 2ull * names + 4 : begun->names + 3ull;
    begun->last = id;
    begun->last_at = at;
    begun->listpack += 2 + listpack_integer_size(id.ms - begun->first.ms) +
                       listpack_integer_size(id.sequence - begun->first.sequence) +
                       listpack_integer_size(elements) +
                       (flags & HAS_NAMES ? listpack_integer_size(names) : 0);
    *(flags & IS_DELETED ? &begun->deleted : &begun->living) += 1;
}

struct stream_block *stream_block_create(struct stream_id first, const struct bytes *pairs,
                                         uint32_t names) {
    struct stream_block *block = create(first, NULL);
    for (uint32_t i = 0; i < names; i++) {
        struct packed_value name = packed_value_of(pairs[(size_t)2 * i]);
        put_element(&block, &name);
    }
    block->names = names;
    block->entries_at = block->size;
    return block;
}

void stream_block_destroy(struct stream_block *block) {
    memory_release(block);
}

struct stream_block *stream_block_copy(const struct stream_block *block) {
    struct stream_block *copy = memory_allocate(block_bytes(block->size));
    memcpy(copy, block, offsetof(struct stream_block, data) + block->size);
    return copy;
}

static bool has_names_of_first(const struct stream_block *block, const struct bytes *pairs,
                               uint32_t names) {
    if (names != block->names) return false;
    const char *at = block->data;
    for (uint32_t i = 0; i < names; i++) {
        struct packed_value wanted = packed_value_of(pairs[(size_t)2 * i]), name;
        at = packed_read_bare(at, &name);
        if (!packed_value_equal(&wanted, &name)) return false;
    }
    return true;
}

void stream_block_append(struct stream_block **block, struct stream_id id,
                         const struct bytes *pairs, uint32_t names) {
    bool same = has_names_of_first(*block, pairs, names);
    begin_entry(block, id, same ? 0 : HAS_NAMES, names);
    for (uint32_t i = same; i < 2 * names; i += 1 + same) {
        struct packed_value value = packed_value_of(pairs[i]);
        put_element(block, &value);
    }
}

/* --- looking ---------------------------------------------------------------------------------- */

uint32_t stream_block_living(const struct stream_block *block) {
    return block->living;
}

uint32_t stream_block_deleted(const struct stream_block *block) {
    return block->deleted;
}

uint64_t stream_block_values(const struct stream_block *block) {
    enum { PER_ENTRY = 2 }; /* its flags and its ID */
    return (uint64_t)block->living * (PER_ENTRY + block->names) +
           (uint64_t)block->deleted * PER_ENTRY;
}

struct stream_id stream_block_first(const struct stream_block *block) {
    return block->first;
}

struct stream_id stream_block_last(const struct stream_block *block) {
    return block->last;
}

struct stream_id stream_block_top(const struct stream_block *block) {
    struct stream_id top = block->first;
    struct stream_entry entry = {.block = block};
    CHECK(block->living > 0);
    while (stream_entry_next(&entry))
        if (!entry.is_deleted) top = entry.id;
    return top;
}

/* The first entry of the listpack: how many live, how many are deleted, how many names; the names;
 * 0. */
uint64_t stream_block_listpack_size(const struct stream_block *block) {
    return LISTPACK_HEADER_SIZE + 1 + listpack_integer_size(block->living) +
           listpack_integer_size(block->deleted) + listpack_integer_size(block->names) +
           listpack_integer_size(0) + block->listpack;
}

static const char *read_number(const char *at, uint64_t *number) {
    struct packed_value value;
    at = packed_read_bare(at, &value);
    CHECK(value.kind == PACKED_INTEGER);
    *number = (uint64_t)value.integer;
    return at;
}

static uint32_t elements_of(const struct stream_entry *entry) {
    return entry->has_names ? 2 * entry->names : entry->names;
}

bool stream_entry_next(struct stream_entry *entry) {
    const struct stream_block *block = entry->block;
    if (entry->end == 0) { /* in front of the first */
        entry->end = block->entries_at;
        entry->id = (struct stream_id){block->first.ms, block->first.sequence - 1};
    }
    if (entry->end == block->size) return false;

    uint64_t ms = 0, sequence = 0, names = block->names;
    const char *at = block->data + entry->end;
    unsigned flags = (uint8_t)*at++;
    entry->at = entry->end;
    if (flags & HAS_MS) at = read_number(at, &ms);
    if (flags & HAS_SEQUENCE) at = read_number(at, &sequence);
    if (flags & HAS_NAMES) at = read_number(at, &names);
    entry->id.sequence = sequence + (ms == 0 ? entry->id.sequence + 1 : 0);
    entry->id.ms += ms;
    entry->is_deleted = flags & IS_DELETED;
    entry->has_names = flags & HAS_NAMES;
    entry->names = (uint32_t)names;
    entry->values = (uint32_t)(at - block->data);
    if (entry->is_deleted) {
        entry->outline = 0;
        if (elements_of(entry) > 0) at = read_number(at, &entry->outline);
    } else {
        for (uint32_t i = elements_of(entry); i > 0; i--)
            at = packed_read_bare(at, NULL);
    }
    entry->end = (uint32_t)(at - block->data);
    return true;
}

bool stream_entry_last(struct stream_entry *entry) {
    entry->end = entry->block->last_at;
    if (entry->end == 0 || !stream_entry_next(entry)) return false;
    entry->id = entry->block->last;
    return !entry->is_deleted;
}

bool stream_values_next(struct stream_values *values, struct packed_value *value) {
    const struct stream_entry *entry = values->entry;
    const char *data = entry->block->data;
    if (values->next == 2 * entry->names) return false;
    if (values->next == 0) values->at = entry->values;
    bool is_name = values->next % 2 == 0;
    values->next += 1;
    if (is_name && !entry->has_names)
        values->name_at = (uint32_t)(packed_read_bare(data + values->name_at, value) - data);
    else
        values->at = (uint32_t)(packed_read_bare(data + values->at, value) - data);
    return true;
}

/* --- deleting --------------------------------------------------------------------------------- */

/* Writes the entry's outline to `at`, which is not behind the entry; returns where it ends. It
 * never takes more room than the entry: each value has a byte here and at most one more in a
 * listpack than here. */
static uint32_t leave_outline(struct stream_block *block, const struct stream_entry *entry,
                              uint32_t at) {
    uint64_t outline = 0;
    const char *value_at = block->data + entry->values;
    for (uint32_t i = elements_of(entry); i > 0; i--) {
        struct packed_value value;
        value_at = packed_read_bare(value_at, &value);
        outline += listpack_value_size(&value);
    }
    uint32_t head = entry->values - entry->at;
    memmove(block->data + at, block->data + entry->at, head);
    block->data[at] = (char)(block->data[at] | IS_DELETED);
    block->living -= 1;
    block->deleted += 1;
    at += head;
    if (elements_of(entry) == 0) return at;
    struct packed_value number = packed_value_of_integer((int64_t)outline);
    CHECK(at + packed_bare_size(&number) <= entry->end);
    return (uint32_t)(packed_write_bare(block->data + at, &number) - block->data);
}

/* Moves what stands from `from` on to `to`, in front of it, and gives back the room. */
static void close_gap(struct stream_block **block, uint32_t to, uint32_t from) {
    uint32_t rest = (*block)->size - from;
    memmove((*block)->data + to, (*block)->data + from, rest);
    (*block)->last_at = (*block)->last_at < from ? 0 : (*block)->last_at - (from - to);
    resize(block, (size_t)to + rest);
}

void stream_entry_delete(struct stream_block **block, const struct stream_entry *entry) {
    CHECK(!entry->is_deleted);
    close_gap(block, leave_outline(*block, entry, entry->at), entry->end);
}

uint32_t stream_block_trim(struct stream_block **block, uint64_t count, struct stream_id from,
                           struct stream_filter *filter) {
    uint32_t trimmed = 0, to = (*block)->entries_at, behind = to;
    struct stream_entry entry = {.block = *block};
    while (trimmed < count && stream_entry_next(&entry) && stream_id_compare(entry.id, from) < 0) {
        behind = entry.end;
        if (entry.is_deleted || (filter != NULL && !filter->releases(filter, entry.id))) {
            memmove((*block)->data + to, (*block)->data + entry.at, entry.end - entry.at);
            to += entry.end - entry.at;
        } else {
            to = leave_outline(*block, &entry, to);
            trimmed += 1;
        }
    }
    close_gap(block, to, behind);
    return trimmed;
}

/* --- files ------------------------------------------------------------------------------------ */

static void save_integer(struct buffer *out, uint64_t number) {
    struct packed_value value = packed_value_of_integer((int64_t)number);
    listpack_append(out, &value);
}

/* An outline is saved as strings of zeros that take its size together. A string can't have every
 * size (none takes 66 bytes); the next ones then take what is missing. */
static struct packed_value outline_string(uint32_t elements, uint64_t size) {
    enum { LEAST = 2 }; /* what an empty string takes */
    uint64_t room = size - (uint64_t)LEAST * (elements - 1);
    struct packed_value value = {.kind = PACKED_BYTES, .bytes.size = room - LEAST};
    while (listpack_value_size(&value) > room)
        value.bytes.size -= 1;
    return value;
}

/* The listpack's first entry has the names, and is saved while `entry` is still zeroed. */
static void save_element(struct stream_block_saver *saver, struct buffer *out, size_t size_max) {
    struct stream_entry *entry = &saver->entry;
    struct packed_value value;
    const char *data = entry->block->data, *next = data;
    if (entry->is_deleted)
        value = outline_string(saver->left, entry->outline);
    else
        next = packed_read_bare(data + saver->at, &value);
    if (!listpack_append_some(out, &value, &saver->done, size_max)) return;
    if (entry->is_deleted) entry->outline -= listpack_value_size(&value);
    saver->at = (uint32_t)(next - data);
    saver->left -= 1;
}

static void save_entry_head(const struct stream_entry *entry, struct buffer *out) {
    const struct stream_block *block = entry->block;
    save_integer(out, (entry->is_deleted ? LISTPACK_DELETED : 0) |
                          (entry->has_names ? 0 : LISTPACK_SAME_NAMES));
    save_integer(out, entry->id.ms - block->first.ms);
    save_integer(out, entry->id.sequence - block->first.sequence);
    if (entry->has_names) save_integer(out, entry->names);
}

static uint64_t listpack_entries(const struct stream_entry *entry) {
    return elements_of(entry) + 4ull + entry->has_names;
}

/* Counting takes a pass over the block, which one that is saved at once can do without. */
static void save_head(const struct stream_block *block, struct stream_block_saver *saver,
                      struct buffer *out, bool counts) {
    uint64_t count = block->names + 4ull;
    for (struct stream_entry entry = {.block = block}; counts && stream_entry_next(&entry);)
        count += listpack_entries(&entry);
    listpack_write_header(buffer_reserve(out, LISTPACK_HEADER_SIZE),
                          stream_block_listpack_size(block) - LISTPACK_HEADER_SIZE - 1, count);
    out->size += LISTPACK_HEADER_SIZE;
    save_integer(out, block->living);
    save_integer(out, block->deleted);
    save_integer(out, block->names);
    *saver = (struct stream_block_saver){.entry.block = block, .left = block->names};
}

bool stream_block_save(const struct stream_block *block, struct stream_block_saver *saver,
                       struct buffer *out, size_t size_max) {
    struct stream_entry *entry = &saver->entry;
    uint64_t size = stream_block_listpack_size(block), count = block->names + 4ull;
    size_t begin = out->size;
    if (entry->block == NULL) save_head(block, saver, out, size > size_max);
    while (out->size - begin < size_max) {
        if (saver->left > 0) {
            save_element(saver, out, size_max);
            continue;
        }
        CHECK(!entry->is_deleted || entry->outline == 0);
        save_integer(out, entry->end == 0 ? 0 : listpack_entries(entry) - 1);
        if (!stream_entry_next(entry)) {
            buffer_append_byte(out, (char)LISTPACK_END);
            if (size > size_max) return true;
            CHECK(out->size - begin == size);
            listpack_write_header(out->data + begin, size - LISTPACK_HEADER_SIZE - 1, count);
            return true;
        }
        save_entry_head(entry, out);
        count += listpack_entries(entry);
        saver->at = entry->values;
        saver->left = elements_of(entry);
    }
    return false;
}

struct bytes stream_block_bytes(const struct stream_block *block) {
    return bytes_of(block, offsetof(struct stream_block, data) + block->size);
}

/* A listpack that is being read: the first thing that is wrong ends it. */
struct loading {
    struct rdb_packed list;
    struct stream_id top; /* the last entry that lives */
    const char *complaint;
    void *memory; /* NULL, or the allocation with the listpack, which the block overwrites */
};

static struct packed_value load_value(struct loading *loading) {
    struct packed_value value = packed_value_of_integer(0);
    if (loading->complaint == NULL &&
        !rdb_packed_next(&loading->list, &value, &loading->complaint) && loading->complaint == NULL)
        loading->complaint = "a stream's listpack is truncated";
    if (value.kind == PACKED_BYTES && value.bytes.size > PACKED_SIZE_MAX) {
        loading->complaint = "an element of more than 1 GiB";
        value = packed_value_of_integer(0);
    }
    return value;
}

static uint64_t load_number(struct loading *loading) {
    struct packed_value value = load_value(loading);
    if (value.kind == PACKED_INTEGER) return (uint64_t)value.integer;
    loading->complaint = "a stream's listpack has text where a number belongs";
    return 0;
}

/* How many names or entries: each takes two bytes at least. */
static uint32_t load_count(struct loading *loading) {
    uint64_t count = load_number(loading);
    if (count <= loading->list.bytes.size / 2) return (uint32_t)count;
    if (loading->complaint == NULL)
        loading->complaint = "a stream's listpack says that it has more than there is room for";
    return 0;
}

/* A value takes no more room in a block than in a listpack, but an ID can. So a block that gets too
 * close to the unread bytes moves out. */
static void keep_distance(const struct loading *loading, struct stream_block **block) {
    enum { DISTANCE = 64 };
    if (*block != loading->memory) return;
    const char *unread = loading->list.bytes.data + loading->list.at;
    if (unread - ((*block)->data + (*block)->size) < DISTANCE) *block = stream_block_copy(*block);
}

static void load_entry(struct loading *loading, struct stream_block **block) {
    uint64_t listpack_flags = load_number(loading);
    struct stream_id id = (*block)->first;
    id.ms += load_number(loading);
    id.sequence += load_number(loading);
    unsigned flags = (listpack_flags & LISTPACK_DELETED ? IS_DELETED : 0) |
                     (listpack_flags & LISTPACK_SAME_NAMES ? 0 : HAS_NAMES);
    uint32_t names = flags & HAS_NAMES ? load_count(loading) : (*block)->names;
    bool is_first = (*block)->living == 0, is_deleted = flags & IS_DELETED;
    if (!is_deleted && stream_id_compare(id, loading->top) < !is_first)
        loading->complaint = "the entries of a stream are not in order";
    if (loading->complaint != NULL) return;
    if (!is_deleted) loading->top = id;

    uint32_t elements = flags & HAS_NAMES ? 2 * names : names;
    uint64_t outline = 0;
    keep_distance(loading, block);
    begin_entry(block, id, flags, names);
    for (uint32_t i = 0; i < elements && loading->complaint == NULL; i++) {
        struct packed_value value = load_value(loading);
        if (flags & IS_DELETED)
            outline += listpack_value_size(&value);
        else
            put_element(block, &value);
    }
    if (flags & IS_DELETED) {
        if (elements > 0) put_number(block, outline);
        (*block)->listpack += outline;
    }
    if (load_number(loading) != elements + 3ull + (flags & HAS_NAMES ? 1 : 0) &&
        loading->complaint == NULL)
        loading->complaint = "an entry of a stream has another size at its end";
}

static struct stream_block *load(struct stream_id first, struct bytes listpack, void *memory,
                                 const char **complaint) {
    struct loading loading = {.top = first, .memory = memory};
    struct stream_block *block = create(first, memory);
    loading.complaint = rdb_packed_open(&loading.list, RDB_KIND_LISTPACK, listpack);
    uint32_t living = load_count(&loading), deleted = load_count(&loading);
    uint32_t names = load_count(&loading);
    for (uint32_t i = 0; i < names && loading.complaint == NULL; i++) {
        struct packed_value name = load_value(&loading);
        put_element(&block, &name);
    }
    block->names = names;
    block->entries_at = block->size;
    if (load_number(&loading) != 0 && loading.complaint == NULL)
        loading.complaint = "a stream's listpack does not begin as it has to";
    for (uint64_t i = 0; i < (uint64_t)living + deleted && loading.complaint == NULL; i++)
        load_entry(&loading, &block);
    if (loading.complaint == NULL && (block->living != living || block->deleted != deleted))
        loading.complaint = "a stream's listpack counts its entries wrongly";
    struct packed_value surplus;
    if (loading.complaint == NULL && rdb_packed_next(&loading.list, &surplus, &loading.complaint))
        loading.complaint = "a stream's listpack goes on behind its last entry";
    *complaint = loading.complaint;
    if (block != memory) memory_release(memory);
    if (loading.complaint == NULL && living > 0) return block;
    stream_block_destroy(block);
    return NULL;
}

struct stream_block *stream_block_load(struct stream_id first, struct bytes listpack,
                                       const char **complaint) {
    return load(first, listpack, NULL, complaint);
}

struct stream_block *stream_block_adopt(struct stream_id first, char *allocation, size_t size,
                                        const char **complaint) {
    char *memory = memory_resize(allocation, memory_round_up(size + STREAM_BLOCK_SPARE));
    struct bytes listpack = bytes_of(memmove(memory + STREAM_BLOCK_SPARE, memory, size), size);
    struct stream_block *block = load(first, listpack, memory, complaint);
    return block == NULL ? NULL
                         : memory_resize(block, memory_for_element(block_bytes(block->size)));
}

/* --- digests and invariants ------------------------------------------------------------------- */

uint64_t stream_block_digest(const struct stream_block *block) {
    uint64_t digest = hash_chain(block->first.ms, block->first.sequence);
    digest = hash_chain(digest, (uint64_t)block->names << 32 | block->living);
    return hash_chain(digest, hash_bytes(bytes_of(block->data, block->size), 0));
}

size_t stream_block_memory(const struct stream_block *block) {
    return memory_usable_size(block);
}

void stream_block_check(const struct stream_block *block) {
    uint32_t living = 0, deleted = 0;
    struct stream_id last = {block->first.ms, block->first.sequence - 1}, top = block->first;
    struct stream_entry entry = {.block = block};
    while (stream_entry_next(&entry)) {
        CHECK(entry.is_deleted || stream_id_compare(top, entry.id) < (living == 0));
        if (!entry.is_deleted) top = entry.id;
        last = entry.id;
        living += !entry.is_deleted;
        deleted += entry.is_deleted;
    }
    CHECK(entry.end == block->size && living == block->living && deleted == block->deleted);
    CHECK(stream_id_equal(last, block->last));
    CHECK(block->last_at == 0 || block->last_at == entry.at);
}
