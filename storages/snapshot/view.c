/* view.c: two levels of one algorithm (base/table.h): a view of each database's table, and one of
 * the elements of each large value that changes before its turn, or whose turn it is. */
#include "storages/snapshot/view.h"

#include <stddef.h>

#include "base/memory.h"
#include "base/prefetch.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/storages.h"
#include "storages/rdb/rdb_codec.h"
#include "storages/rdb/rdb_format.h"
#include "storages/rdb/rdb_text.h"
#include "storages/snapshot/rdb_encoder.h"
#include "storages/snapshot/rdb_file.h"
#include "storages/structures/block_view.h"

/* Values with more than so many elements, or blocks, are large. */
enum { SMALL_ELEMENTS = 128, SMALL_BLOCKS = 8 };
/* Values above so many bytes are, too. The blocks of a string are chunks. */
enum { SMALL_BYTES = 1 << 20, TEXT_CHUNK = 64 << 10 };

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
struct value_view {
    union {
        struct table_view table;
        struct block_view blocks;
    } of; /* first */
    struct view *owner;
    const struct item_class *class;
    void *value;
    struct table *elements; /* NULL: it has blocks */
    char *text;             /* a string's bytes; then there is no class */
    size_t text_size;
    uint64_t key;            /* struct rdb_order */
    struct buffer shell;     /* key, deadline and number of elements, recorded */
    struct buffer tail;      /* what follows the blocks, recorded */
    struct rdb_map_head map; /* what the shell of a hash said */
    bool is_kept;            /* no command can reach it any more */
    uint64_t kept_bytes;
};

/* Something about a key that was touched, until its turn. */
struct due {
    uint64_t key;
    void *value; /* struct value_view; or a letter of rdb_form_letter() */
};
struct heap {
    struct due *at;
    uint32_t count, capacity;
};

struct view {
    struct storages *storages;
    struct rdb_output *output; /* records into `piece` */
    struct buffer piece;
    struct rdb_tail tail;
    struct database_view *databases;
    unsigned database_count;
    unsigned db;         /* the present one */
    uint32_t forms_next; /* its keys below this have their forms told */
    bool db_has_begun, has_ended;
    struct heap values, forms;
    struct buffer texts;        /* of struct value_view *: strings among the values */
    struct value_view *present; /* whose elements are being read */
    struct view_figures figures;
    uint64_t kept_bytes, shell_bytes; /* of all large values; the latter with their tails */
    uint64_t waiting_max;             /* view_limit_copies() */
    bool is_reporting_copy;           /* to the growth watch, from inside a table or a value */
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

static void *heap_pop(struct heap *heap) {
    void *value = heap->at[0].value;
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

static size_t open_fragment(struct view *view, enum rdb_fragment_kind kind, struct rdb_order order,
                            uint32_t count) {
    struct rdb_fragment fragment = {.kind = kind, .order = order, .count = count};
    size_t at = view->piece.size;
    buffer_append(&view->piece, &fragment, sizeof(fragment));
    return at;
}

static void close_fragment(struct view *view, size_t at) {
    uint64_t size = view->piece.size - at;
    store_u64(view->piece.data + at + offsetof(struct rdb_fragment, size), size);
}

static size_t open_early(struct view *view, uint64_t key, uint64_t element) {
    return open_fragment(view, RDB_FRAGMENT_EARLY, (struct rdb_order){key, element}, 0);
}

static void overflow(struct view *view) {
    view->figures.has_overflowed = true;
    view->figures.waiting_bytes = 0;
    buffer_clear(&view->piece);
}

static void close_early(struct view *view, size_t at) {
    close_fragment(view, at);
    view->figures.early_bytes += view->piece.size - at;
    view->figures.waiting_bytes += view->piece.size - at;
    view->is_reporting_copy = true;
    growth_watch_note(&view->storages->meter.watch, view->piece.size - at);
    view->is_reporting_copy = false;
    /* The caller still uses its table or its blocks, so they stay open. */
    if (UNLIKELY(view->figures.waiting_bytes > view->waiting_max)) overflow(view);
}

/* The next `count` were recorded early. */
static void put_due(struct view *view, enum rdb_fragment_kind kind, struct rdb_order order,
                    uint32_t count) {
    close_fragment(view, open_fragment(view, kind, order, count));
}

/* --- large values ----------------------------------------------------------------------------- */

static const struct table *elements_of(const struct view *view, const struct item *item) {
    if (item_type_of(item) == ITEM_RECORD) return NULL;
    const struct item_class *class = storages_class(view->storages, item_type_of(item));
    return class->elements == NULL ? NULL : class->elements(item_value(item));
}

static bool is_large(const struct view *view, const struct item *item) {
    if (item_type_of(item) == ITEM_RECORD)
        return !(item->flags & ITEM_INTEGER) && item_text(item).size > SMALL_BYTES;
    const struct item_class *class = storages_class(view->storages, item_type_of(item));
    const struct table *elements = elements_of(view, item);
    if (class->view_blocks == NULL && elements == NULL) return false;
    if (class->logical_size(item_value(item)) > SMALL_BYTES) return true;
    if (class->view_blocks != NULL) return class->effort(item_value(item)) > SMALL_BLOCKS;
    return table_size(elements) > SMALL_ELEMENTS;
}

/* memory() samples the elements of a table, and may miss the large ones. */
static uint64_t memory_of_value(const struct item_class *class, const void *value) {
    uint64_t sampled = class->memory(value), logical = class->logical_size(value);
    return sampled > logical ? sampled : logical;
}

static void keep_value(struct value_view *value, uint64_t bytes) {
    value->is_kept = true;
    value->kept_bytes = bytes;
    value->owner->kept_bytes += bytes;
    value->owner->storages->view_has_kept_data = true;
}

static uint64_t shell_bytes(const struct value_view *value) {
    return sizeof(*value) + value->shell.capacity + value->tail.capacity;
}

/* An element by its position, as codecs count them, or a block. */
static void put_element(const struct value_view *value, uint32_t position, const void *block) {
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
    (void)entry;
    struct value_view *value = (struct value_view *)(void *)table;
    if (value->owner->figures.has_overflowed) return;
    size_t at = open_early(value->owner, value->key, 1 + (uint64_t)position);
    put_element(value, position, NULL);
    close_early(value->owner, at);
}

static void keep_block(struct block_view *blocks, uint32_t place, const void *block) {
    struct value_view *value = (struct value_view *)(void *)blocks;
    if (value->owner->figures.has_overflowed) return;
    size_t at = open_early(value->owner, value->key, 1 + (uint64_t)place);
    put_element(value, place, block);
    close_early(value->owner, at);
}

/* --- large strings ---------------------------------------------------------------------------- */

static void open_text(struct value_view *value, const struct item *item) {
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

static void close_text(struct value_view *value) {
    struct buffer *texts = &value->owner->texts;
    struct value_view **at = (struct value_view **)(void *)texts->data;
    while (*at != value)
        at++;
    texts->size -= sizeof(value);
    *at = *(struct value_view **)(void *)(texts->data + texts->size);
    block_view_close(&value->of.blocks);
    if (value->is_kept)
        storages_release_text(value->owner->storages, value->text, value->text_size);
}

static struct value_view *viewed_text(const struct view *view, const char *text) {
    struct value_view **texts = (struct value_view **)(void *)view->texts.data;
    for (size_t i = 0; i < view->texts.size / sizeof(*texts); i++)
        if (texts[i]->text == text) return texts[i];
    return NULL;
}

static void view_keep_text(struct view *view, struct item *item) {
    if (item_type_of(item) != ITEM_RECORD || item->flags & ITEM_INTEGER) return;
    struct value_view *value = viewed_text(view, item_text(item).data);
    if (value == NULL) return;
    const char *text = item_give_text(item);
    CHECK(text != NULL);
    keep_value(value, memory_usable_size(text));
}

static void view_move_text(struct view *view, const char *from, char *to) {
    struct value_view *value = viewed_text(view, from);
    if (value == NULL) return;
    struct block_view *chunks = &value->of.blocks;
    value->text = to;
    for (uint32_t i = chunks->next; i < chunks->count; i++)
        if (chunks->blocks[i] != NULL) chunks->blocks[i] = to + (size_t)i * TEXT_CHUNK;
}

static void view_touch_text(struct view *view, const char *text, size_t offset, size_t size) {
    struct value_view *value = viewed_text(view, text);
    if (value == NULL || size == 0) return;
    struct block_view *chunks = &value->of.blocks;
    for (size_t i = offset / TEXT_CHUNK; i <= (offset + size - 1) / TEXT_CHUNK; i++) {
        uint32_t place = (uint32_t)i + 1;
        if (i < chunks->count && chunks->blocks[i] != NULL)
            block_touch(chunks, chunks->blocks[i], &place);
    }
}

/* --- opening and closing ---------------------------------------------------------------------- */

static struct value_view *open_value(struct view *view, uint64_t key, const struct item *item) {
    struct value_view *value = memory_allocate_zeroed(sizeof(*value));
    value->owner = view;
    if (item_type_of(item) == ITEM_RECORD) {
        value->key = key;
        view->output->out = &value->shell;
        rdb_put_key(view->storages, view->output, item);
        open_text(value, item);
        view->output->out = &view->piece;
        view->shell_bytes += shell_bytes(value);
        return value;
    }
    value->class = storages_class(view->storages, item_type_of(item));
    value->value = item_value(item);
    value->key = key;
    view->output->out = &value->shell;
    rdb_put_key(view->storages, view->output, item);
    const struct rdb_codec *codec = rdb_codec_of(view->storages, item_type_of(item));
    struct rdb_walk head = {0};
    (void)codec->write(view->output, value->value, &head);
    value->map = head.map;
    view->output->out = &value->tail;
    struct rdb_walk walk = {.at = codec->behind_blocks};
    while (walk.at != 0 && !codec->write(view->output, value->value, &walk))
        continue;
    view->output->out = &view->piece;
    view->shell_bytes += shell_bytes(value);
    if (value->class->view_blocks != NULL) {
        value->of.blocks.keep = keep_block;
        value->class->view_blocks(value->value, &value->of.blocks);
    } else {
        value->elements = (struct table *)(uintptr_t)elements_of(view, item);
        value->of.table.keep = keep_element;
        table_view_open(value->elements, &value->of.table);
    }
    return value;
}

static void close_value(struct value_view *value) {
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
    value->owner->shell_bytes -= shell_bytes(value);
    buffer_clear(&value->shell);
    buffer_clear(&value->tail);
    memory_release(value);
}

static void put_recorded(struct view *view, const struct buffer *parts) {
    size_t at = open_fragment(view, RDB_FRAGMENT_NOW, (struct rdb_order){0}, 0);
    buffer_append_bytes(&view->piece, buffer_bytes(parts));
    close_fragment(view, at);
}

static void begin_value(struct view *view, struct value_view *value) {
    put_recorded(view, &value->shell);
    view->present = value;
}

static void end_value(struct view *view) {
    put_recorded(view, &view->present->tail);
    close_value(view->present);
    view->present = NULL;
}

static bool is_early(const struct value_view *value, uint32_t position) {
    return value->elements == NULL ? value->of.blocks.blocks[position] == NULL
                                   : table_view_is_early(&value->of.table, position);
}

/* How many elements from the next one on were recorded early. */
static uint32_t early_run(const struct value_view *value, uint32_t next, uint32_t size) {
    uint32_t run = 0;
    while (next + run < size && is_early(value, next + run))
        run++;
    return run;
}

/* True when the value has been read. */
static bool take_elements(struct view *view, size_t until) {
    struct value_view *value = view->present;
    bool has_blocks = value->elements == NULL;
    uint32_t size = has_blocks ? value->of.blocks.count : value->of.table.size;
    uint32_t *next = has_blocks ? &value->of.blocks.next : &value->of.table.next;
    while (*next < size && view->piece.size < until) {
        uint32_t run = early_run(value, *next, size);
        if (run > 0) {
            put_due(view, RDB_FRAGMENT_ELEMENTS, (struct rdb_order){value->key, 1ull + *next}, run);
            *next += run;
            continue;
        }
        size_t at = open_fragment(view, RDB_FRAGMENT_NOW, (struct rdb_order){0}, 0);
        do
            put_element(value, *next, has_blocks ? value->of.blocks.blocks[*next] : NULL);
        while (++*next < size && view->piece.size < until && !is_early(value, *next));
        close_fragment(view, at);
    }
    return *next == size;
}

/* --- keys ------------------------------------------------------------------------------------- */

static void put_item(struct view *view, const struct item *item) {
    const struct rdb_codec *codec = rdb_codec_of(view->storages, item_type_of(item));
    const void *value = rdb_value_of(item);
    struct rdb_walk walk = {0};
    rdb_put_key(view->storages, view->output, item);
    while (!codec->write(view->output, value, &walk))
        continue;
}

static void keep_item(struct table_view *table, uint32_t position, const void *entry) {
    struct database_view *database = (struct database_view *)(void *)table;
    struct view *view = database->owner;
    if (view->figures.has_overflowed) return;
    uint64_t key = key_of(database, position);
    char letter = rdb_form_letter(entry);
    bool is_told = database->db == view->db && position < view->forms_next;
    if (letter != 0 && !is_told)
        heap_push(&view->forms, (struct due){key, (void *)(uintptr_t)letter});
    if (is_large(view, entry)) {
        heap_push(&view->values, (struct due){key, open_value(view, key, entry)});
        return;
    }
    size_t at = open_early(view, key, 0);
    put_item(view, entry);
    close_early(view, at);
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
    struct buffer forms = {0};
    for (uint32_t i = 0; i < count; i++)
        if (!table_view_is_early(table, from + i)) prefetch_line(table_at(database->of, from + i));
    for (uint32_t i = 0; i < count; i++) {
        char letter = 0;
        if (!table_view_is_early(table, from + i))
            letter = rdb_form_letter(table_at(database->of, from + i));
        else if (heap_has(&view->forms, key_of(database, from + i)))
            letter = (char)(uintptr_t)heap_pop(&view->forms);
        rdb_add_form(&forms, letter, i);
    }
    rdb_put_forms(view->output, &forms);
    buffer_clear(&forms);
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

/* Up to the next that is early or large, which is for the caller. */
static void take_small_keys(struct view *view, struct database_view *database, size_t until) {
    enum { AHEAD = 16 };
    struct table_view *table = &database->table;
    size_t at = open_fragment(view, RDB_FRAGMENT_NOW, (struct rdb_order){0}, 0);
    if (table->next == view->forms_next) put_forms(view, database);
    for (bool is_first = true; table->next < view->forms_next; is_first = false) {
        if ((!is_first && view->piece.size >= until) || table_view_is_early(table, table->next))
            break;
        const struct item *item = table_at(database->of, table->next);
        if (is_large(view, item)) break;
        prefetch(database, table->next + AHEAD);
        put_item(view, item);
        table->next++;
    }
    close_fragment(view, at);
}

static void take_keys(struct view *view, struct database_view *database, size_t until) {
    struct table_view *table = &database->table;
    uint32_t before = table->next;
    uint64_t key = key_of(database, before);
    bool has_form = before < view->forms_next; /* else forms come first */
    bool is_early = has_form && table_view_is_early(table, before);
    if (is_early && heap_has(&view->values, key)) {
        table->next++;
        begin_value(view, heap_pop(&view->values));
    } else if (is_early) {
        uint32_t run = early_keys(view, database);
        put_due(view, RDB_FRAGMENT_KEYS, (struct rdb_order){key, 0}, run);
        table->next += run;
    } else if (has_form && is_large(view, table_at(database->of, before))) {
        begin_value(view, open_value(view, key, table_at(database->of, before)));
        table->next++;
    } else {
        take_small_keys(view, database, until);
    }
    view->figures.keys_taken += table->next - before;
}

static void begin_database(struct view *view, const struct database_view *database) {
    size_t at = open_fragment(view, RDB_FRAGMENT_NOW, (struct rdb_order){0}, 0);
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
    size_t at = open_fragment(view, RDB_FRAGMENT_NOW, (struct rdb_order){0}, 0);
    rdb_put_end(view->output, view->tail);
    close_fragment(view, at);
    view->has_ended = true;
}

/* --- the view --------------------------------------------------------------------------------- */

static void put_head(struct view *view, const struct rdb_write_options *options) {
    struct rdb_head *head = rdb_head_create(view->storages, options);
    size_t at = open_fragment(view, RDB_FRAGMENT_NOW, (struct rdb_order){0}, 0);
    while (rdb_head_next(head, view->output))
        continue;
    close_fragment(view, at);
    rdb_head_destroy(head);
}

static bool view_keeps_value(const struct item_class *class, void *value) {
    struct value_view *viewed = NULL;
    const struct table *elements = class->elements == NULL ? NULL : class->elements(value);
    if (elements != NULL)
        viewed = (struct value_view *)(void *)table_view_of(elements);
    else if (class->viewed_blocks != NULL)
        viewed = (struct value_view *)(void *)class->viewed_blocks(value);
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
    view->tail = rdb_tail(storages);
    put_head(view, options);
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

void view_lose(struct view *view) {
    if (view == NULL || view->storages == NULL) return;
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
    memory_release(view->forms.at);
    buffer_clear(&view->texts);
    buffer_clear(&view->piece);
    rdb_output_destroy(view->output);
    memory_release(view);
}

bool view_take(struct view *view, size_t bytes_max, struct buffer *piece) {
    CHECK(!view_is_lost(view));
    size_t until = view->piece.size + bytes_max;
    while (!view->has_ended && view->piece.size < until) {
        if (view->present != NULL) {
            if (take_elements(view, until)) end_value(view);
        } else if (view->db < view->database_count) {
            take_databases(view, until);
        } else {
            take_end(view);
        }
    }
    struct buffer taken = view->piece;
    view->piece = *piece;
    view->piece.size = 0;
    *piece = taken;
    view->figures.waiting_bytes = 0;
    return view->has_ended;
}

struct view_figures view_figures(const struct view *view) {
    struct view_figures figures = view->figures;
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
    struct view_memory memory = {view->piece.capacity + view->shell_bytes, view->kept_bytes, false};
    uint32_t budget = 8192; /* less than a millisecond */
    for (unsigned db = 0; db < view->database_count; db++) {
        struct database_view *database = &view->databases[db];
        if (database->of == NULL || !database->is_kept) continue;
        memory.is_partial |= !measure_flushed(database, &budget);
        memory.kept += database->kept_bytes;
    }
    return memory;
}
