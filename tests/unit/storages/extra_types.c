/* extra_types.c: see extra_types.h. */
#include "tests/unit/storages/extra_types.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/structures/block_view.h"

static const char *raw_encoding(const void *value) {
    (void)value;
    return "raw";
}

/* --- tallies: the class ----------------------------------------------------------------------- */

/* The value is a struct table of these. */
struct counter {
    uint64_t count;
    size_t name_size;
    char name[];
};

static struct bytes counter_name(const void *entry) {
    const struct counter *counter = entry;
    return bytes_of(counter->name, counter->name_size);
}

static uint64_t tally_add(struct table *tally, struct bytes name, uint64_t count) {
    uint32_t position = table_find(tally, name);
    if (position == TABLE_NONE) {
        struct counter *added = memory_allocate_zeroed(sizeof(*added) + name.size);
        added->name_size = name.size;
        if (name.size > 0) memcpy(added->name, name.data, name.size);
        position = table_add(tally, added);
        table_add_logical_size(tally, (int64_t)(sizeof(*added) + name.size));
    }
    table_touch(tally, position);
    struct counter *counter = table_at(tally, position);
    return counter->count += count;
}

static bool tally_destroy_some(void *tally, uint64_t *budget) {
    if (!table_release_some(tally, budget)) return false;
    table_destroy(tally);
    return true;
}

static void tally_destroy(void *tally) {
    (void)tally_destroy_some(tally, &(uint64_t){UINT64_MAX});
}

static void *tally_copy(const void *tally) {
    struct table *copy = table_create(counter_name, table_seed(tally));
    for (uint32_t i = 0; i < table_size(tally); i++) {
        const struct counter *counter = table_at(tally, i);
        tally_add(copy, counter_name(counter), counter->count);
    }
    return copy;
}

static uint64_t tally_digest(const void *tally) {
    uint64_t digest = hash_chain(0, table_size(tally));
    for (uint32_t i = 0; i < table_size(tally); i++) {
        const struct counter *counter = table_at(tally, i);
        digest = hash_chain(digest, hash_bytes(counter_name(counter), 0));
        digest = hash_chain(digest, counter->count);
    }
    return digest;
}

static void tally_digest_contents(struct content_digest *digest, const void *tally) {
    for (uint32_t i = 0; i < table_size(tally); i++) {
        const struct counter *counter = table_at(tally, i);
        content_digest_combine_pair(digest, counter_name(counter),
                                    bytes_of(&counter->count, sizeof(counter->count)), false);
    }
}

static size_t tally_memory(const void *tally) {
    return table_memory(tally) + table_entries_memory(tally);
}

static uint64_t tally_logical_size(const void *tally) {
    return table_logical_size(tally);
}

static uint64_t tally_effort(const void *tally) {
    return table_size(tally);
}

static struct extent tally_extent(const void *tally) {
    return (struct extent){.bytes = table_entries_logical_size(tally),
                           .inserts = (uint64_t)table_size(tally) * COST_INSERT};
}

static const struct table *tally_elements(const void *tally) {
    return tally;
}

static void tally_check(const void *tally) {
    table_check(tally);
}

static const struct item_class tally_class = {
    .type = ITEM_TALLY,
    .name = "tally",
    .destroy = tally_destroy,
    .destroy_some = tally_destroy_some,
    .copy = tally_copy,
    .digest = tally_digest,
    .content_type = CONTENT_MODULE,
    .digest_contents = tally_digest_contents,
    .encoding = raw_encoding,
    .memory = tally_memory,
    .logical_size = tally_logical_size,
    .effort = tally_effort,
    .extent = tally_extent,
    .elements = tally_elements,
    .check = tally_check,
};

/* --- tallies: the codec ----------------------------------------------------------------------- */

enum { RDB_TALLY = 8 }; /* Redis does not use this number. */

static enum rdb_type tally_form_of(const void *tally) {
    (void)tally;
    return (enum rdb_type)RDB_TALLY;
}

static bool tally_write(struct rdb_output *output, const void *tally, struct rdb_walk *walk) {
    if (walk->at == 0) {
        rdb_put_length(output, table_size(tally));
        rdb_mix(output, table_size(tally));
    } else {
        const struct counter *counter = table_at(tally, (uint32_t)walk->at - 1);
        rdb_put_element(output, counter_name(counter));
        rdb_put_length(output, counter->count);
        rdb_mix(output, counter->count);
    }
    return walk->at++ == table_size(tally);
}

static void *tally_create(const struct rdb_loader *loader, uint64_t count) {
    (void)count;
    return table_create(counter_name, storages_hash_seed(loader->storages));
}

static rdb_step read_counter_name;

static enum rdb_progress read_count(struct rdb_loader *loader) {
    uint64_t count;
    enum rdb_progress progress = rdb_read_length(loader->input, &count);
    if (progress != RDB_GO_ON) return progress;
    tally_add(loader->value, buffer_bytes(&loader->name), count);
    loader->left[0]--;
    loader->step = read_counter_name;
    return RDB_GO_ON;
}

static enum rdb_progress read_counter_name(struct rdb_loader *loader) {
    if (loader->left[0] == 0) return RDB_DONE;
    struct bytes name;
    enum rdb_progress progress = rdb_read_element(loader, &name);
    if (progress != RDB_GO_ON) return progress;
    loader->name.size = 0;
    buffer_append_bytes(&loader->name, name);
    loader->step = read_count;
    return RDB_GO_ON;
}

static bool tally_is_empty(const void *tally) {
    return table_size(tally) == 0;
}

static const struct rdb_form tally_forms[] = {
    {RDB_TALLY, .is_ours = true, .element = read_counter_name},
};

static const struct rdb_codec tally_codec = {
    .type = ITEM_TALLY,
    .form_of = tally_form_of,
    .write = tally_write,
    .forms = tally_forms,
    .form_count = COUNT_OF(tally_forms),
    .create = tally_create,
    .is_empty = tally_is_empty,
};

/* --- books: the class ------------------------------------------------------------------------- */

struct page {
    uint32_t place; /* in the open view */
    struct buffer text;
};

struct book {
    double weight;
    uint64_t text_size;
    uint32_t count;
    struct page **pages;
    struct block_view *view;
};

static struct book *book_create(double weight) {
    struct book *book = memory_allocate_zeroed(sizeof(*book));
    book->weight = weight;
    return book;
}

/* Requires index <= book->count. */
static void book_set(struct book *book, uint32_t index, struct bytes text) {
    if (index == book->count) {
        book->pages = memory_resize(book->pages, ++book->count * sizeof(struct page *));
        book->pages[index] = memory_allocate_zeroed(sizeof(struct page));
    }
    struct page *page = book->pages[index];
    block_touch(book->view, page, &page->place);
    book->text_size += text.size - page->text.size;
    page->text.size = 0;
    buffer_append_bytes(&page->text, text);
}

static struct bytes book_text(const struct book *book, uint32_t index) {
    return buffer_bytes(&book->pages[index]->text);
}

static void book_destroy(void *value) {
    struct book *book = value;
    for (uint32_t i = 0; i < book->count; i++) {
        buffer_clear(&book->pages[i]->text);
        memory_release(book->pages[i]);
    }
    memory_release(book->pages);
    memory_release(book);
}

static void *book_copy(const void *value) {
    const struct book *book = value;
    struct book *copy = book_create(book->weight);
    for (uint32_t i = 0; i < book->count; i++)
        book_set(copy, i, book_text(book, i));
    return copy;
}

static uint64_t book_digest(const void *value) {
    const struct book *book = value;
    uint64_t digest = hash_chain(hash_chain(0, load_u64(&book->weight)), book->count);
    for (uint32_t i = 0; i < book->count; i++)
        digest = hash_chain(digest, hash_bytes(book_text(book, i), 0));
    return digest;
}

static void book_digest_contents(struct content_digest *digest, const void *value) {
    const struct book *book = value;
    content_digest_chain(digest, bytes_of(&book->weight, sizeof(book->weight)));
    for (uint32_t i = 0; i < book->count; i++)
        content_digest_chain(digest, book_text(book, i));
}

static uint64_t book_logical_size(const void *value) {
    const struct book *book = value;
    return sizeof(*book) + book->count * sizeof(struct page) + book->text_size;
}

static size_t book_memory(const void *book) {
    return book_logical_size(book);
}

static uint64_t book_effort(const void *value) {
    const struct book *book = value;
    return 1 + book->count;
}

static struct extent book_extent(const void *value) {
    const struct book *book = value;
    return (struct extent){.bytes = book->text_size, .packed = book->count};
}

static void book_view(void *value, struct block_view *view) {
    struct book *book = value;
    if (view == NULL) block_view_close(book->view);
    book->view = view;
    if (view == NULL) return;
    block_view_open(view, book->count);
    for (uint32_t i = 0; i < book->count; i++)
        block_view_add(view, book->pages[i], &book->pages[i]->place);
}

static struct block_view *book_viewed(const void *value) {
    const struct book *book = value;
    return book->view;
}

static void book_check(const void *value) {
    const struct book *book = value;
    uint64_t text_size = 0;
    for (uint32_t i = 0; i < book->count; i++)
        text_size += book_text(book, i).size;
    CHECK(text_size == book->text_size);
}

static const struct item_class book_class = {
    .type = ITEM_BOOK,
    .name = "test-book",
    .destroy = book_destroy,
    .copy = book_copy,
    .digest = book_digest,
    .content_type = CONTENT_MODULE,
    .digest_contents = book_digest_contents,
    .encoding = raw_encoding,
    .memory = book_memory,
    .logical_size = book_logical_size,
    .effort = book_effort,
    .extent = book_extent,
    .view_blocks = book_view,
    .viewed_blocks = book_viewed,
    .check = book_check,
};

/* --- books: the codec ------------------------------------------------------------------------- */

static enum rdb_progress read_page(struct rdb_loader *loader) {
    struct book *book = loader->value;
    if (book->count == loader->left[0]) return rdb_module_read_end(loader->input);
    struct bytes text;
    enum rdb_progress progress = rdb_module_read_string(loader->input, &text);
    if (progress == RDB_GO_ON) book_set(book, book->count, text);
    return progress;
}

static enum rdb_progress read_page_count(struct rdb_loader *loader) {
    enum rdb_progress progress = rdb_module_read_integer(loader->input, &loader->left[0]);
    if (progress == RDB_GO_ON) loader->step = read_page;
    return progress;
}

static enum rdb_progress read_weight(struct rdb_loader *loader) {
    double weight;
    enum rdb_progress progress = rdb_module_read_double(loader->input, &weight);
    if (progress != RDB_GO_ON) return progress;
    loader->value = book_create(weight);
    loader->step = read_page_count;
    return RDB_GO_ON;
}

/* Encoding 1 has no weight. */
static enum rdb_progress begin_without_weight(struct rdb_loader *loader) {
    loader->value = book_create(0);
    loader->step = read_page_count;
    return RDB_GO_ON;
}

static const struct rdb_form book_forms[] = {
    {RDB_MODULE_2, .module = {"test-book", 2}, .is_ours = true, .level = LEVEL_NEWEST,
     .begin = read_weight},
    {RDB_MODULE_2, .module = {"test-book", 1}, .level = LEVEL_NEWEST,
     .begin = begin_without_weight},
};

static enum rdb_type book_form_of(const void *book) {
    (void)book;
    return RDB_MODULE_2;
}

static void write_page(struct rdb_output *output, const void *block) {
    const struct page *page = block;
    rdb_module_put_string(output, buffer_bytes(&page->text));
}

#define AFTER_PAGES UINT64_MAX

static bool book_write(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    const struct book *book = value;
    if (walk->at == 0) {
        rdb_module_put_id(output, &book_forms[0].module);
        rdb_module_put_double(output, book->weight);
        rdb_module_put_integer(output, book->count);
    } else if (walk->at <= book->count) {
        write_page(output, book->pages[walk->at - 1]);
    } else {
        rdb_module_put_end(output);
        return true;
    }
    walk->at++;
    return false;
}

static const struct rdb_codec book_codec = {
    .type = ITEM_BOOK,
    .form_of = book_form_of,
    .write = book_write,
    .write_block = write_page,
    .behind_blocks = AFTER_PAGES,
    .forms = book_forms,
    .form_count = COUNT_OF(book_forms),
};

/* --- commands --------------------------------------------------------------------------------- */

static void run_tally_add(struct command_call *call) {
    bool wrong_type;
    struct table *tally = keyspace_open(call, call->args[1], ITEM_TALLY, &wrong_type);
    if (wrong_type) return;
    if (tally == NULL) {
        tally = table_create(counter_name, storages_hash_seed(call->storages));
        keyspace_add(call, call->args[1], ITEM_TALLY, tally);
    }
    uint64_t count = tally_add(tally, call->args[2], 1);
    keyspace_changed(call, call->args[1], EVENT_NONE, count);
    reply_integer(call->reply, (int64_t)count);
}

static void run_book_set(struct command_call *call) {
    bool wrong_type;
    int64_t index;
    if (!command_at_least(call, 2, 0, REPLY_OUT_OF_RANGE, &index)) return;
    struct book *book = keyspace_open(call, call->args[1], ITEM_BOOK, &wrong_type);
    if (wrong_type) return;
    if (book == NULL) {
        book = book_create(1.5);
        keyspace_add(call, call->args[1], ITEM_BOOK, book);
    }
    book_set(book, index < book->count ? (uint32_t)index : book->count, call->args[3]);
    keyspace_changed(call, call->args[1], EVENT_NONE, book->count);
    reply_integer(call->reply, book->count);
}

static void run_book_get(struct command_call *call) {
    bool wrong_type;
    int64_t index;
    if (!command_at_least(call, 2, 0, REPLY_OUT_OF_RANGE, &index)) return;
    const struct book *book = keyspace_open(call, call->args[1], ITEM_BOOK, &wrong_type);
    if (wrong_type) return;
    if (book == NULL || index >= book->count)
        reply_null(call->reply);
    else
        reply_bulk(call->reply, book_text(book, (uint32_t)index));
}

/* They have the highest ids, and one has the highest flag. */
static const struct command extra_commands[] = {
    {.id = COMMAND_IDS - 3,
     .name = "tally.add",
     .run = run_tally_add,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | UINT64_C(1) << 63,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE"},
    {.id = COMMAND_IDS - 2,
     .name = "book.set",
     .run = run_book_set,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE"},
    {.id = COMMAND_IDS - 1,
     .name = "book.get",
     .run = run_book_get,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS"},
};

const struct command_family extra_family = {extra_commands, COUNT_OF(extra_commands)};

/* --- the catalog ------------------------------------------------------------------------------ */

const struct storages_catalog *extra_catalog(void) {
    static struct storages_type types[ITEM_TYPE_MAX + 1];
    static struct storages_catalog catalog;
    if (catalog.types != NULL) return &catalog;
    struct storages *usual = storages_create(0);
    catalog = *usual->catalog;
    storages_destroy(usual);
    /* A catalog has no gaps, so the unused numbers repeat the row of strings. */
    for (size_t i = 0; i < COUNT_OF(types); i++)
        types[i] = catalog.types[i < catalog.type_count ? i : ITEM_RECORD];
    types[ITEM_TALLY] = (struct storages_type){&tally_class, &tally_codec};
    types[ITEM_BOOK] = (struct storages_type){&book_class, &book_codec};
    catalog.types = types;
    catalog.type_count = COUNT_OF(types);
    return &catalog;
}
