/* view.c: two levels of one algorithm (base/table.h): a view of each database's table, and one of
 * the elements of each large value that changes before its turn, or whose turn it is. */
#include "storages/snapshot/view.h"

#include <stddef.h>

#include "base/memory.h"
#include "base/prefetch.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/structures/value_view.h"
#include "storages/snapshot/rdb_encoder.h"
#include "storages/snapshot/rdb_file.h"

/* Values with more than so many elements, or blocks, are large. */
enum { SMALL_ELEMENTS = 128, SMALL_BLOCKS = 8 };
/* Values above so many bytes are, too. The blocks of a string are chunks. */
enum { SMALL_BYTES = 1 << 20, TEXT_CHUNK = 64 << 10 };

/* Bytes of the head that view_begin() records. The ring of WATCH alone takes 512 KB. */
enum { HEAD_AT_ONCE = 768 << 10 };

/* Values of rdb_order.element. The forms of a run of keys have the order of the first of them. */
enum { ORDER_FORMS, ORDER_KEY, ORDER_ELEMENTS };

static const uint64_t no_key = UINT64_MAX;

struct database_view {
    struct table_view table; /* first */
    struct view *owner;
    struct table *of; /* NULL: done with */
    uint64_t with_deadline;
    uint8_t db; /* as it was called at the beginning */
    bool is_kept;
    struct garbage kept; /* it was flushed */
    uint32_t measured;   /* positions of the flushed table */
    uint64_t kept_bytes; /* of their keys and values */
};

/* A large value. */
struct open_value {
    struct value_view of; /* first */
    struct view *owner;
    const struct item_class *class;
    void *value;
    struct table *elements; /* NULL: it has blocks */
    char *text;             /* a string's bytes; then there is no class */
    size_t text_size;
    uint64_t key; /* struct rdb_order */
    struct rdb_sections sections;
    struct rdb_section_view *rest; /* NULL: what follows the elements has been recorded */
    size_t section_at;             /* in the piece: the fragment of the open section */
    struct rdb_map_head map;       /* what the head of a hash said */
    bool is_kept;                  /* no command can reach it any more */
    uint64_t kept_bytes;
};

/* The rest of a fragment that has loans (rdb_output.h). */
struct held {
    const void *source; /* the allocation that has the lent bytes; the key in view.held */
    bool is_kept;       /* its owner has freed it */
    struct rdb_fragment fragment;
    struct rdb_loans loans;
};

/* A large value that was touched, until its turn. */
struct due {
    uint64_t key;
    struct open_value *value;
};
struct heap {
    struct due *at;
    uint32_t count, capacity;
};

/* A large packed value that is being recorded in steps. It has no view of its own, so its key
 * counts as unread until the end, and a change copies the rest. */
struct packed_reading {
    uint64_t key;
    struct rdb_walk walk;
    uint32_t steps;
    bool is_done; /* except for what is held, with this struct as its source */
};

struct view {
    struct storages *storages;
    struct rdb_output *output; /* records into `piece` */
    struct buffer piece;
    struct rdb_head *head; /* NULL: it has been recorded */
    struct rdb_tail tail;
    struct database_view *databases;
    unsigned database_count;
    unsigned db;         /* the present one */
    uint32_t forms_next; /* its keys below this have their forms told */
    bool db_has_begun, has_ended;
    uint64_t named_key;           /* its long name has been recorded, without its value */
    struct packed_reading packed; /* the last one whose turn has come */
    struct heap values;
    struct table *held;         /* of struct held. Nothing else is read while there are any. */
    struct buffer texts;        /* of struct open_value *: strings among the values */
    struct open_value *present; /* whose elements are being read */
    struct view_figures figures;
    uint64_t kept_bytes;    /* of large values and long elements */
    uint64_t value_count;   /* that are open */
    uint64_t waiting_max;   /* view_limit_copies() */
    bool is_taking;         /* what is recorded now is no copy for a command */
    bool is_reporting_copy; /* to the growth watch, from inside a table or a value */
};

/* --- what is due ------------------------------------------------------------------------------ */

static void heap_push(struct heap *heap, struct due due) {
    if (heap->count == heap->capacity) {
        heap->capacity = heap->capacity == 0 ? 64 : 2 * heap->capacity;
        heap->at = memory_resize(heap->at, heap->capacity * sizeof(due));
    }
    uint32_t at = heap->count++;
    for (; at > 0 && due.key < heap->at[(at - 1) / 2].key; at = (at - 1) / 2)
        heap->at[at] = heap->at[(at - 1) / 2];
    heap->at[at] = due;
}

static struct open_value *heap_pop(struct heap *heap) {
    struct open_value *value = heap->at[0].value;
    struct due last = heap->at[--heap->count];
    uint32_t at = 0;
    for (uint32_t child = 1; child < heap->count; child = 2 * at + 1) {
        if (child + 1 < heap->count && heap->at[child + 1].key < heap->at[child].key) child++;
        if (heap->at[child].key >= last.key) break;
        heap->at[at] = heap->at[child];
        at = child;
    }
    heap->at[at] = last;
    return value;
}

static bool heap_has(const struct heap *heap, uint64_t key) {
    return heap->count > 0 && heap->at[0].key == key;
}

static uint64_t key_of(const struct database_view *database, uint32_t position) {
    return (uint64_t)database->db << 32 | position;
}

/* --- fragments -------------------------------------------------------------------------------- */

static size_t open_fragment(struct view *view, enum rdb_fragment_kind kind,
                            struct rdb_order order) {
    struct rdb_fragment fragment = {.kind = kind, .order = order};
    size_t at = view->piece.size;
    buffer_append(&view->piece, &fragment, sizeof(fragment));
    return at;
}

static size_t open_now(struct view *view) {
    return open_fragment(view, RDB_FRAGMENT_NOW, (struct rdb_order){0});
}

static size_t open_early(struct view *view, uint64_t key, uint32_t element) {
    return open_fragment(view, RDB_FRAGMENT_EARLY, (struct rdb_order){key, element, 0});
}

static void drop_held(struct view *view, uint32_t position) {
    struct held *held = table_remove(view->held, position);
    rdb_loans_clear(&held->loans);
    if (held->is_kept) {
        view->kept_bytes -= memory_usable_size(held->source);
        memory_release((void *)(uintptr_t)held->source);
    }
    memory_release(held);
}

static void drop_all_held(struct view *view) {
    while (table_size(view->held) > 0)
        drop_held(view, table_size(view->held) - 1);
}

static void overflow(struct view *view) {
    view->figures.has_overflowed = true;
    view->figures.waiting_bytes = 0;
    buffer_clear(&view->piece);
    drop_all_held(view);
}

static void count_copy(struct view *view, uint64_t size) {
    view->figures.early_bytes += size;
    view->figures.waiting_bytes += size;
    view->is_reporting_copy = true;
    growth_watch_note(&view->storages->meter.watch, size);
    view->is_reporting_copy = false;
    /* The caller still uses its table or its blocks, so they stay open. */
    if (UNLIKELY(view->figures.waiting_bytes > view->waiting_max)) overflow(view);
}

/* Drops the fragment if it is empty, unless it marks a place. */
static void close_fragment(struct view *view, size_t at) {
    struct rdb_fragment fragment;
    memcpy(&fragment, view->piece.data + at, sizeof(fragment));
    fragment.size = view->piece.size - at;
    store_u64(view->piece.data + at + offsetof(struct rdb_fragment, size), fragment.size);
    if (fragment.size == sizeof(fragment) && fragment.kind != RDB_FRAGMENT_DUE)
        view->piece.size = at;
    else if (!view->is_taking)
        count_copy(view, fragment.size);
}

/* Everything before this element has been recorded, and what was early belongs here. */
static void put_due(struct view *view, uint64_t key, uint32_t element) {
    close_fragment(view,
                   open_fragment(view, RDB_FRAGMENT_DUE, (struct rdb_order){key, element, 0}));
}

/* --- long elements ---------------------------------------------------------------------------- */

static struct bytes held_key(const void *held) {
    return bytes_of(&((const struct held *)held)->source, sizeof(void *));
}

static uint32_t find_held(const struct view *view, const void *source) {
    if (LIKELY(table_size(view->held) == 0)) return TABLE_NONE;
    return table_find(view->held, bytes_of(&source, sizeof(source)));
}

static bool has_loans(const struct view *view) {
    return UNLIKELY(view->output->loans.first != NULL);
}

/* Closes a fragment that may have borrowed long strings from `source`. */
static void close_holding(struct view *view, size_t at, const void *source) {
    if (has_loans(view)) {
        struct held *held = memory_allocate(sizeof(*held));
        *held = (struct held){.source = source, .loans = view->output->loans};
        memcpy(&held->fragment, view->piece.data + at, sizeof(held->fragment));
        view->output->loans = (struct rdb_loans){0};
        (void)table_add(view->held, held);
    }
    close_fragment(view, at);
}

static void copy_held_piece(struct view *view, uint32_t position) {
    struct held *held = table_at(view->held, position);
    held->fragment.order.piece++;
    size_t at =
        open_fragment(view, (enum rdb_fragment_kind)held->fragment.kind, held->fragment.order);
    view->output->loans = held->loans;
    (void)rdb_output_rest(view->output);
    held->loans = view->output->loans;
    view->output->loans = (struct rdb_loans){0};
    if (held->loans.first == NULL) drop_held(view, position);
    close_fragment(view, at);
}

/* The source is about to change. If too much is left of it, the view overflows. */
static void finish_copy(struct view *view, const void *source) {
    for (uint32_t position; (position = find_held(view, source)) != TABLE_NONE;)
        copy_held_piece(view, position);
}

static void finish_element(struct value_view *of, const void *allocation) {
    finish_copy(((struct open_value *)(void *)of)->owner, allocation);
}

static bool keeps_element(struct value_view *of, void *allocation) {
    struct view *view = ((struct open_value *)(void *)of)->owner;
    uint32_t position = find_held(view, allocation);
    if (position == TABLE_NONE) return false;
    ((struct held *)table_at(view->held, position))->is_kept = true;
    view->kept_bytes += memory_usable_size(allocation);
    view->storages->view_has_kept_data = true;
    return true;
}

/* --- large values ----------------------------------------------------------------------------- */

static const struct table *elements_of(const struct view *view, const struct item *item) {
    if (item_type_of(item) == ITEM_RECORD) return NULL;
    const struct item_class *class = storages_class(view->storages, item_type_of(item));
    return class->elements == NULL ? NULL : class->elements(item_value(item));
}

/* Whether the value can be read in parts, and has more than `bytes` or, with `by_count`, many
 * parts. */
static bool exceeds(const struct view *view, const struct item *item, uint64_t bytes,
                    bool by_count) {
    if (item_type_of(item) == ITEM_RECORD)
        return !(item->flags & ITEM_INTEGER) && item_text(item).size > bytes;
    const struct item_class *class = storages_class(view->storages, item_type_of(item));
    const struct table *elements = elements_of(view, item);
    if (class->view_blocks == NULL && elements == NULL) return false;
    if (class->logical_size(item_value(item)) > bytes) return true;
    if (!by_count) return false;
    if (class->view_blocks != NULL) return class->effort(item_value(item)) > SMALL_BLOCKS;
    return table_size(elements) > SMALL_ELEMENTS;
}

/* At its turn. A value that is not large has no loans. */
static bool is_large(const struct view *view, const struct item *item) {
    return exceeds(view, item, RDB_LONG, true);
}

/* About, with the first page of a table's bits. */
static uint64_t open_values_memory(const struct view *view) {
    return view->value_count * (sizeof(struct open_value) + 4096);
}

/* Before its turn. A view stays in memory until then, whereas a copy can go to the disk. */
static bool gets_view(const struct view *view, const struct item *item) {
    return exceeds(view, item, SMALL_BYTES, open_values_memory(view) < view->waiting_max / 4);
}

/* memory() samples the elements of a table, and may miss the large ones. */
static uint64_t memory_of_value(const struct item_class *class, const void *value) {
    uint64_t sampled = class->memory(value), logical = class->logical_size(value);
    return sampled > logical ? sampled : logical;
}

static void keep_value(struct open_value *value, uint64_t bytes) {
    value->is_kept = true;
    value->kept_bytes = bytes;
    value->owner->kept_bytes += bytes;
    value->owner->storages->view_has_kept_data = true;
}

/* An element by its position, as codecs count them, or a block. */
static void put_element(const struct open_value *value, uint32_t position, const void *block) {
    if (value->text != NULL) {
        size_t from = (size_t)position * TEXT_CHUNK;
        rdb_put_text(value->owner->output,
                     bytes_slice(bytes_of(value->text, value->text_size), from, TEXT_CHUNK));
        return;
    }
    const struct rdb_codec *codec = rdb_codec_of(value->owner->storages, value->class->type);
    struct rdb_output *output = value->owner->output;
    if (block != NULL)
        codec->write_block(output, block);
    else
        (void)codec->write(output, value->value,
                           &(struct rdb_walk){.at = 1 + (uint64_t)position, .map = value->map});
}

static void keep_element(struct table_view *table, uint32_t position, const void *entry) {
    struct open_value *value = (struct open_value *)(void *)table;
    if (value->owner->figures.has_overflowed) return;
    size_t at = open_early(value->owner, value->key, ORDER_ELEMENTS + position);
    put_element(value, position, NULL);
    close_holding(value->owner, at, entry);
}

static void keep_block(struct block_view *blocks, uint32_t place, const void *block) {
    struct open_value *value = (struct open_value *)(void *)blocks;
    if (value->owner->figures.has_overflowed) return;
    size_t at = open_early(value->owner, value->key, ORDER_ELEMENTS + place);
    put_element(value, place, block);
    close_holding(value->owner, at, block);
}

static uint32_t element_count(const struct open_value *value) {
    return value->elements == NULL ? value->of.blocks.count : value->of.table.size;
}

static struct open_value *value_of_sections(struct rdb_sections *sections) {
    return (struct open_value *)(void *)((char *)sections - offsetof(struct open_value, sections));
}

static void begin_section(struct rdb_sections *sections, uint32_t number) {
    struct open_value *value = value_of_sections(sections);
    value->section_at =
        open_early(value->owner, value->key, ORDER_ELEMENTS + element_count(value) + number);
}

static void end_section(struct rdb_sections *sections) {
    struct open_value *value = value_of_sections(sections);
    struct view *view = value->owner;
    rdb_output_drain(view->output);
    if (view->figures.has_overflowed)
        view->piece.size = value->section_at;
    else
        close_fragment(view, value->section_at);
}

/* --- large strings ---------------------------------------------------------------------------- */

static void open_text(struct open_value *value, const struct item *item) {
    struct view *view = value->owner;
    struct bytes text = item_text(item);
    rdb_begin_text(view->output, text.size, item->flags & ITEM_RAW);
    value->of.blocks.keep = keep_block;
    block_view_open(&value->of.blocks, text.size / TEXT_CHUNK + 1);
    for (size_t at = 0; at < text.size; at += TEXT_CHUNK)
        block_view_add(&value->of.blocks, text.data + at, &(uint32_t){0});
    value->text = (char *)(uintptr_t)text.data;
    value->text_size = text.size;
    buffer_append(&view->texts, &value, sizeof(value));
}

static void close_text(struct open_value *value) {
    struct buffer *texts = &value->owner->texts;
    struct open_value **at = (struct open_value **)(void *)texts->data;
    while (*at != value)
        at++;
    texts->size -= sizeof(value);
    *at = *(struct open_value **)(void *)(texts->data + texts->size);
    block_view_close(&value->of.blocks);
    if (value->is_kept)
        storages_release_text(value->owner->storages, value->text, value->text_size);
}

static struct open_value *viewed_text(const struct view *view, const char *text) {
    struct open_value **texts = (struct open_value **)(void *)view->texts.data;
    for (size_t i = 0; i < view->texts.size / sizeof(*texts); i++)
        if (texts[i]->text == text) return texts[i];
    return NULL;
}

static void view_keep_text(struct view *view, struct item *item) {
    if (item_type_of(item) != ITEM_RECORD || item->flags & ITEM_INTEGER) return;
    struct open_value *value = viewed_text(view, item_text(item).data);
    if (value == NULL) return;
    const char *text = item_give_text(item);
    CHECK(text != NULL);
    keep_value(value, memory_usable_size(text));
}

static void view_move_text(struct view *view, const char *from, char *to) {
    struct open_value *value = viewed_text(view, from);
    if (value == NULL) return;
    struct block_view *chunks = &value->of.blocks;
    value->text = to;
    for (uint32_t i = chunks->next; i < chunks->count; i++)
        if (chunks->blocks[i] != NULL) chunks->blocks[i] = to + (size_t)i * TEXT_CHUNK;
}

static void view_touch_text(struct view *view, const char *text, size_t offset, size_t size) {
    struct open_value *value = viewed_text(view, text);
    if (value == NULL || size == 0) return;
    struct block_view *chunks = &value->of.blocks;
    for (size_t i = offset / TEXT_CHUNK; i <= (offset + size - 1) / TEXT_CHUNK; i++) {
        uint32_t place = (uint32_t)i + 1;
        if (i < chunks->count && chunks->blocks[i] != NULL)
            block_touch(chunks, chunks->blocks[i], &place);
    }
}

/* --- opening and closing ---------------------------------------------------------------------- */

static void put_key(struct view *view, uint64_t key, const struct item *item) {
    if (LIKELY(key != view->named_key)) rdb_put_key(view->storages, view->output, item);
}

static void open_elements(struct open_value *value, const struct item *item) {
    struct view *view = value->owner;
    value->class = storages_class(view->storages, item_type_of(item));
    value->value = item_value(item);
    struct rdb_walk head = {0};
    (void)rdb_codec_of(view->storages, value->class->type)
        ->write(view->output, value->value, &head);
    value->map = head.map;
    if (value->class->view_blocks != NULL) {
        value->of.blocks.keep = keep_block;
        value->class->view_blocks(value->value, &value->of.blocks);
    } else {
        value->elements = (struct table *)(uintptr_t)elements_of(view, item);
        value->of.table.keep = keep_element;
        table_view_open(value->elements, &value->of.table);
    }
}

static void open_rest(struct open_value *value) {
    const struct rdb_codec *codec = rdb_codec_of(value->owner->storages, value->class->type);
    value->sections = (struct rdb_sections){value->owner->output, begin_section, end_section};
    if (codec->view_sections != NULL) {
        value->rest = codec->view_sections(value->value, &value->sections);
        return;
    }
    begin_section(&value->sections, 0);
    struct rdb_walk walk = {.at = codec->behind_blocks};
    while (walk.at != 0 && !codec->write(value->owner->output, value->value, &walk))
        continue;
    end_section(&value->sections);
}

/* Records the key and the head of the value early, and what follows its elements. */
static struct open_value *open_value(struct view *view, uint64_t key, const struct item *item) {
    struct open_value *value = memory_allocate(sizeof(*value));
    *value = (struct open_value){
        .of = {.keeps = keeps_element, .finish_copy = finish_element}, .owner = view, .key = key};
    view->value_count++;
    size_t at = open_early(view, key, ORDER_KEY);
    put_key(view, key, item);
    if (item_type_of(item) == ITEM_RECORD)
        open_text(value, item);
    else
        open_elements(value, item);
    close_holding(view, at, item);
    if (value->text == NULL) open_rest(value);
    return value;
}

static void close_value(struct open_value *value) {
    if (value->rest != NULL) value->rest->close(value->rest);
    if (value->text != NULL)
        close_text(value);
    else if (value->elements == NULL)
        value->class->view_blocks(value->value, NULL);
    else
        table_view_close(value->elements);
    if (value->is_kept && value->text == NULL) {
        struct garbage garbage = {.class = value->class, .value = value->value};
        storages_add_garbage(value->owner->storages, &garbage);
    }
    value->owner->kept_bytes -= value->kept_bytes;
    value->owner->value_count--;
    memory_release(value);
}

static void begin_value(struct view *view, struct open_value *value) {
    put_due(view, value->key, ORDER_ELEMENTS);
    view->present = value;
}

static bool is_early(const struct open_value *value, uint32_t position) {
    return value->elements == NULL ? value->of.blocks.blocks[position] == NULL
                                   : table_view_is_early(&value->of.table, position);
}

/* How many elements from the next one on were recorded early. */
static uint32_t early_run(const struct open_value *value, uint32_t next, uint32_t size) {
    uint32_t run = 0;
    while (next + run < size && is_early(value, next + run))
        run++;
    return run;
}

/* Up to the next element that is early or long. */
static void take_elements(struct view *view, uint32_t *next, size_t until) {
    struct open_value *value = view->present;
    bool has_blocks = value->elements == NULL;
    uint32_t size = element_count(value), run = early_run(value, *next, size);
    if (run > 0) {
        *next += run;
        put_due(view, value->key, ORDER_ELEMENTS + *next);
        return;
    }
    size_t at = open_now(view);
    do
        put_element(value, *next, has_blocks ? value->of.blocks.blocks[*next] : NULL);
    while (++*next < size && view->piece.size < until && !is_early(value, *next) &&
           !has_loans(view));
    close_holding(view, at,
                  has_blocks ? value->of.blocks.blocks[*next - 1]
                             : table_at(value->elements, *next - 1));
}

static void take_value(struct view *view, size_t until) {
    struct open_value *value = view->present;
    uint32_t *next = value->elements == NULL ? &value->of.blocks.next : &value->of.table.next;
    if (*next < element_count(value)) {
        take_elements(view, next, until);
        return;
    }
    uint32_t done = 0;
    while (value->rest != NULL && value->rest->next(value->rest, &done)) {
        if (view->piece.size < until) continue;
        put_due(view, value->key, ORDER_ELEMENTS + *next + done);
        return;
    }
    put_due(view, value->key + 1, ORDER_FORMS);
    close_value(value);
    view->present = NULL;
}

/* --- keys ------------------------------------------------------------------------------------- */

static void put_item(struct view *view, uint64_t key, const struct item *item) {
    const struct rdb_codec *codec = rdb_codec_of(view->storages, item_type_of(item));
    const void *value = rdb_value_of(item);
    struct rdb_walk walk = {0};
    put_key(view, key, item);
    while (!codec->write(view->output, value, &walk))
        continue;
}

static bool is_large_packed(const struct view *view, const struct item *item) {
    return item_type_of(item) != ITEM_RECORD &&
           rdb_packed_size(rdb_codec_of(view->storages, item_type_of(item)), item) > RDB_PIECE;
}

static void put_packed_step(struct view *view, struct packed_reading *reading,
                            const struct item *item) {
    const struct rdb_codec *codec = rdb_codec_of(view->storages, item_type_of(item));
    size_t at = view->is_taking ? open_now(view)
                                : open_early(view, reading->key, ORDER_KEY + reading->steps);
    if (reading->steps++ == 0) put_key(view, reading->key, item);
    while (!reading->is_done && view->piece.size - at < RDB_PIECE && !has_loans(view))
        reading->is_done = codec->write(view->output, rdb_value_of(item), &reading->walk);
    close_holding(view, at, reading);
}

static void keep_packed(struct view *view, uint64_t key, const struct item *item) {
    struct packed_reading early = {.key = key};
    struct packed_reading *reading = key == view->packed.key ? &view->packed : &early;
    finish_copy(view, reading);
    while (!reading->is_done && !view->figures.has_overflowed) {
        put_packed_step(view, reading, item);
        finish_copy(view, reading);
    }
}

/* True when all of it has been recorded. */
static bool take_packed(struct view *view, uint64_t key, const struct item *item) {
    if (key != view->packed.key) view->packed = (struct packed_reading){.key = key};
    if (view->packed.is_done) return true;
    put_packed_step(view, &view->packed, item);
    return false;
}

static void keep_form(struct view *view, uint64_t key, char letter) {
    uint32_t distance = (uint32_t)(key % RDB_FORMS_KEYS);
    size_t at = open_fragment(view, RDB_FRAGMENT_EARLY,
                              (struct rdb_order){key - distance, ORDER_FORMS, distance});
    rdb_add_form(view->output, letter, distance);
    close_fragment(view, at);
}

static void keep_item(struct table_view *table, uint32_t position, const void *entry) {
    struct database_view *database = (struct database_view *)(void *)table;
    struct view *view = database->owner;
    uint64_t key = key_of(database, position);
    char letter = rdb_form_letter(entry);
    bool is_told = database->db == view->db && position < view->forms_next;
    if (letter != 0 && !is_told && !view->figures.has_overflowed) keep_form(view, key, letter);
    finish_copy(view, entry); /* of its name */
    if (view->figures.has_overflowed) return;
    if (gets_view(view, entry)) {
        heap_push(&view->values, (struct due){key, open_value(view, key, entry)});
    } else if (is_large_packed(view, entry)) {
        keep_packed(view, key, entry);
    } else {
        size_t at = open_early(view, key, ORDER_KEY);
        put_item(view, key, entry);
        close_holding(view, at, entry);
    }
    finish_copy(view, entry);
}

static void close_database(struct database_view *database) {
    if (database->of == NULL) return;
    table_view_close(database->of);
    database->of = NULL;
    if (database->is_kept) storages_add_garbage(database->owner->storages, &database->kept);
}

/* What the bytes of the next keys don't say. */
static void put_forms(struct view *view, const struct database_view *database) {
    const struct table_view *table = &database->table;
    uint32_t from = table->next, left = table->size - from;
    uint32_t count = left < RDB_FORMS_KEYS ? left : RDB_FORMS_KEYS;
    put_due(view, key_of(database, from), ORDER_KEY);
    size_t at = open_now(view);
    for (uint32_t i = 0; i < count; i++)
        if (!table_view_is_early(table, from + i)) prefetch_line(table_at(database->of, from + i));
    for (uint32_t i = 0; i < count; i++)
        if (!table_view_is_early(table, from + i))
            rdb_add_form(view->output, rdb_form_letter(table_at(database->of, from + i)), i);
    rdb_put_forms(view->output);
    close_fragment(view, at);
    view->forms_next = from + count;
}

/* Those that were recorded early; their number. A large value among them ends the run: it is next.
 */
static uint32_t early_keys(const struct view *view, const struct database_view *database) {
    uint32_t next = database->table.next, run = 0;
    while (next + run < view->forms_next && table_view_is_early(&database->table, next + run) &&
           !heap_has(&view->values, key_of(database, next + run)))
        run++;
    return run;
}

/* Brings what is read soon closer. */
static void prefetch(const struct database_view *database, uint32_t position) {
    if (position >= database->table.size || table_view_is_early(&database->table, position)) return;
    const char *ahead = table_at(database->of, position);
    prefetch_line(ahead);
    prefetch_line(ahead + 64);
}

/* Such a name is read before the key counts as read, so that a change of the key is still told. */
static bool has_long_name(const struct view *view, uint64_t key, const struct item *item) {
    return UNLIKELY(item_key_span(item).size > RDB_LONG) && key != view->named_key;
}

/* Up to the next that is early or large, which is for the caller. */
static void take_small_keys(struct view *view, struct database_view *database, size_t until) {
    enum { AHEAD = 16 };
    struct table_view *table = &database->table;
    size_t at = open_now(view);
    for (bool is_first = true; table->next < view->forms_next; is_first = false) {
        if ((!is_first && view->piece.size >= until) || table_view_is_early(table, table->next))
            break;
        const struct item *item = table_at(database->of, table->next);
        uint64_t key = key_of(database, table->next);
        if (is_large(view, item) || is_large_packed(view, item) || has_long_name(view, key, item))
            break;
        prefetch(database, table->next + AHEAD);
        put_item(view, key, item);
        table->next++;
    }
    CHECK(!has_loans(view));
    close_fragment(view, at);
}

static void take_keys(struct view *view, struct database_view *database, size_t until) {
    struct table_view *table = &database->table;
    uint32_t before = table->next;
    uint64_t key = key_of(database, before);
    if (before == view->forms_next) put_forms(view, database);
    const struct item *item =
        table_view_is_early(table, before) ? NULL : table_at(database->of, before);
    if (item == NULL && heap_has(&view->values, key)) {
        table->next++;
        begin_value(view, heap_pop(&view->values));
    } else if (item == NULL) {
        table->next += early_keys(view, database);
        put_due(view, key_of(database, table->next), ORDER_FORMS);
    } else if (has_long_name(view, key, item)) {
        size_t at = open_now(view);
        put_key(view, key, item);
        close_holding(view, at, item);
        view->named_key = key;
    } else if (is_large_packed(view, item)) {
        table->next += take_packed(view, key, item);
    } else if (is_large(view, item)) {
        begin_value(view, open_value(view, key, item));
        table->next++;
    } else {
        take_small_keys(view, database, until);
    }
    view->figures.keys_taken += table->next - before;
}

static void begin_database(struct view *view, const struct database_view *database) {
    size_t at = open_now(view);
    rdb_put_database(view->output, database->db, database->table.size, database->with_deadline);
    close_fragment(view, at);
    view->db_has_begun = true;
    view->forms_next = 0;
}

static void take_databases(struct view *view, size_t until) {
    struct database_view *database = &view->databases[view->db];
    if (!view->db_has_begun) begin_database(view, database);
    if (database->table.next < database->table.size) {
        take_keys(view, database, until);
        return;
    }
    close_database(database);
    view->db++;
    view->db_has_begun = false;
    view->forms_next = 0;
}

static void take_end(struct view *view) {
    size_t at = open_now(view);
    rdb_put_end(view->output, view->tail);
    close_fragment(view, at);
    view->has_ended = true;
}

/* --- the view --------------------------------------------------------------------------------- */

/* Nothing else can be held before the head is complete. */
static void take_head(struct view *view) {
    if (table_size(view->held) > 0) {
        copy_held_piece(view, 0);
        return;
    }
    size_t at = open_now(view);
    bool has_more = rdb_head_next(view->head, view->output);
    close_holding(view, at, view->head);
    if (has_more) return;
    rdb_head_destroy(view->head);
    view->head = NULL;
}

/* The options are only lent to view_begin(), so their fields are copied at once. */
static void begin_head(struct view *view, const struct rdb_write_options *options) {
    view->head = rdb_head_create(view->storages, options);
    view->is_taking = true;
    for (uint32_t step = 0; step <= options->pair_count; step++) {
        take_head(view);
        finish_copy(view, view->head);
    }
    while (view->head != NULL && view->piece.size < HEAD_AT_ONCE)
        take_head(view);
    view->is_taking = false;
}

static bool view_keeps_value(const struct item_class *class, void *value) {
    struct open_value *viewed = NULL;
    const struct table *elements = class->elements == NULL ? NULL : class->elements(value);
    if (elements != NULL)
        viewed = (struct open_value *)(void *)table_view_of(elements);
    else if (class->viewed_blocks != NULL)
        viewed = (struct open_value *)(void *)class->viewed_blocks(value);
    if (viewed == NULL) return false;
    keep_value(viewed, memory_of_value(class, value));
    return true;
}

static bool view_keeps_database(const struct garbage *garbage) {
    struct table_view *table = table_view_of(garbage->database.table);
    if (table == NULL) return false;
    struct database_view *database = (struct database_view *)(void *)table;
    database->is_kept = true;
    database->kept = *garbage;
    database->kept_bytes = table_memory(database->of);
    database->owner->storages->view_has_kept_data = true;
    return true;
}

static const struct view_hooks hooks = {
    .keeps_value = view_keeps_value,
    .keeps_database = view_keeps_database,
    .keep_text = view_keep_text,
    .move_text = view_move_text,
    .touch_text = view_touch_text,
    .lose = view_lose,
};

struct view *view_begin(struct storages *storages, const struct rdb_write_options *options) {
    CHECK(storages->view == NULL && database_set_is_empty(&storages->unit_databases));
    struct view *view = memory_allocate_zeroed(sizeof(*view));
    view->storages = storages;
    view->waiting_max = UINT64_MAX;
    storages->view_hooks = &hooks;
    view->output = rdb_output_create(false);
    view->output->records = true;
    view->output->out = &view->piece;
    view->output->offset_ms = storages->offset_ms;
    view->output->is_snapshot = true;
    view->tail = rdb_tail(storages);
    view->named_key = view->packed.key = no_key;
    view->held = table_create(held_key, storages->hash_seed);
    begin_head(view, options);
    view->database_count = storages_database_count(storages);
    view->databases = memory_allocate(view->database_count * sizeof(*view->databases));
    for (unsigned db = 0; db < view->database_count; db++) {
        struct database_view *database = &view->databases[db];
        *database =
            (struct database_view){.table = {.keep = keep_item},
                                   .owner = view,
                                   .of = storages->databases[db].table,
                                   .with_deadline = storages_db_expires(storages, (uint8_t)db),
                                   .db = (uint8_t)db};
        table_view_open(database->of, &database->table);
        view->figures.keys += database->table.size;
    }
    storages->view = view;
    return view;
}

static bool reads_head(const struct view *view) {
    return view->head != NULL && !view_is_lost(view);
}

void view_finish_head(struct storages *storages) {
    struct view *view = storages->view;
    while (view != NULL && reads_head(view))
        take_head(view);
}

void view_lose(struct view *view) {
    if (view == NULL || view->storages == NULL) return;
    drop_all_held(view);
    if (view->present != NULL) close_value(view->present);
    while (view->values.count > 0)
        close_value(heap_pop(&view->values));
    for (unsigned db = 0; db < view->database_count; db++)
        close_database(&view->databases[db]);
    view->present = NULL;
    view->storages->view = NULL;
    view->storages->view_has_kept_data = false;
    view->storages = NULL;
}

bool view_is_lost(const struct view *view) {
    return view->storages == NULL || view->figures.has_overflowed;
}

void view_limit_copies(struct storages *storages, uint64_t bytes) {
    if (storages->view != NULL) storages->view->waiting_max = bytes;
}

void view_release_deleted(struct storages *storages) {
    struct view *view = storages->view;
    if (view == NULL || view->is_reporting_copy) return;
    overflow(view);
    view_lose(view);
}

void view_end(struct view *view) {
    if (view == NULL) return;
    view_lose(view);
    memory_release(view->databases);
    memory_release(view->values.at);
    table_destroy(view->held);
    rdb_head_destroy(view->head);
    buffer_clear(&view->texts);
    buffer_clear(&view->piece);
    rdb_output_destroy(view->output);
    memory_release(view);
}

bool view_take(struct view *view, size_t bytes_max, struct buffer *piece) {
    CHECK(!view_is_lost(view));
    size_t until = view->piece.size + bytes_max;
    view->is_taking = true;
    while (!view->has_ended && view->piece.size < until) {
        if (table_size(view->held) > 0) {
            copy_held_piece(view, table_size(view->held) - 1);
        } else if (view->head != NULL) {
            take_head(view);
        } else if (view->present != NULL) {
            take_value(view, until);
        } else if (view->db < view->database_count) {
            take_databases(view, until);
        } else {
            take_end(view);
        }
    }
    view->is_taking = false;
    struct buffer taken = view->piece;
    view->piece = *piece;
    view->piece.size = 0;
    *piece = taken;
    view->figures.waiting_bytes = 0;
    return view->has_ended;
}

struct view_figures view_figures(const struct view *view) {
    struct view_figures figures = view->figures;
    figures.reads_head = reads_head(view);
    for (unsigned db = 0; db < view->database_count; db++)
        if (view->databases[db].of != NULL && view->databases[db].is_kept)
            figures.kept_keys += view->databases[db].table.size;
    return figures;
}

/* Returns false if the budget of keys was used up before the end. */
static bool measure_flushed(struct database_view *database, uint32_t *budget) {
    const struct storages *storages = database->owner->storages;
    for (; database->measured < table_span(database->of); database->measured++, (*budget)--) {
        if (*budget == 0) return false;
        const struct item *item = table_at(database->of, database->measured);
        if (item == NULL) continue;
        database->kept_bytes += item_memory(item);
        if (item_type_of(item) != ITEM_RECORD)
            database->kept_bytes +=
                memory_of_value(storages_class(storages, item_type_of(item)), item_value(item));
    }
    return true;
}

struct view_memory view_measure_memory(struct storages *storages) {
    struct view *view = storages->view;
    if (view == NULL) return (struct view_memory){0};
    struct view_memory memory = {view->piece.capacity + open_values_memory(view), view->kept_bytes,
                                 false};
    uint32_t budget = 8192; /* less than a millisecond */
    for (unsigned db = 0; db < view->database_count; db++) {
        struct database_view *database = &view->databases[db];
        if (database->of == NULL || !database->is_kept) continue;
        memory.is_partial |= !measure_flushed(database, &budget);
        memory.kept += database->kept_bytes;
    }
    return memory;
}
