/* json_document.c: see json_document.h. */
#include "storages/json/json_document.h"

#include "base/allocation/memory_sized.h"
#include "base/hash.h"
#include "base/memory.h"
#include "base/prefetch.h"
#include "storages/core/keyspace/costs.h"
#include "storages/json/json_parse.h"
#include "storages/json/json_text.h"

/* Bytes. Exactly the larger documents are trees, so that the overhead depends on the text alone. */
enum { PLAIN_MAX = 4 * JSON_PAGE_FILL };

/* A sized block (memory_sized.h). */
struct json_document {
    uint16_t size; /* of the text; 0 in a struct large_document */
    char text[];
};
_Static_assert(PLAIN_MAX <= UINT16_MAX, "the size fits");

struct large_document {
    uint16_t zero;
    uint32_t noted_size; /* with memory_note_document() */
    struct json_tree tree;
};

/* NULL for plain text. */
static struct json_tree *tree_of(const struct json_document *document) {
    return document->size > 0 ? NULL : &((struct large_document *)(uintptr_t)document)->tree;
}

static struct json_document *note_size(void *document, uint32_t size) {
    struct large_document *large = document;
    memory_note_document(large->noted_size, size);
    large->noted_size = size;
    return document;
}

static size_t block_size(size_t text_size) {
    return sizeof(struct json_document) + text_size;
}

struct json_document *json_document_create(struct bytes text, uint64_t hash_seed) {
    CHECK(text.size > 0 && text.size <= JSON_SIZE_MAX);
    if (text.size > PLAIN_MAX) {
        struct large_document *large = memory_allocate_zeroed(sizeof(*large));
        json_tree_init(&large->tree, text, hash_seed);
        return note_size(large, (uint32_t)text.size);
    }
    struct json_document *document = memory_allocate_sized(block_size(text.size));
    document->size = (uint16_t)text.size;
    memcpy(document->text, text.data, text.size);
    return document;
}

struct json_document *json_document_of_tree(struct json_tree tree) {
    CHECK(tree.root->size > PLAIN_MAX);
    struct large_document *large = memory_allocate_zeroed(sizeof(*large));
    large->tree = tree;
    return note_size(large, tree.root->size);
}

struct json_value json_document_root(const struct json_document *document) {
    if (LIKELY(document->size > 0)) return json_value_of(bytes_of(document->text, document->size));
    const struct json_node *root = tree_of(document)->root;
    return (struct json_value){&root->zero, 0, root->size};
}

uint64_t json_logical_size(uint64_t text_size) {
    return 8 + text_size + text_size / 16;
}

uint64_t json_document_overhead(const struct json_document *document) {
    return tree_of(document) == NULL ? 0 : tree_of(document)->overhead;
}

uint64_t json_overhead_of(struct bytes text) {
    return text.size > PLAIN_MAX ? json_tree_overhead_of(text) : 0;
}

/* Besides its own text, a splice can turn the values around it into nodes. Those fitted a page. */
uint64_t json_most_overhead(uint64_t old_size, uint64_t size, uint64_t splices, uint64_t inserted) {
    enum {
        SHORTEST_MEMBER = 5,
        PER_BYTE = (JSON_DEPTH_MAX + 1) * JSON_NODE_OVERHEAD / JSON_PAGE_MAX + 1 +
                   JSON_NAME_OVERHEAD / SHORTEST_MEMBER,
    };
    if (size <= PLAIN_MAX) return 0;
    uint64_t reached = inserted + splices * JSON_PAGE_MAX;
    return PER_BYTE * (old_size <= PLAIN_MAX || reached > size ? size : reached);
}

bool json_document_takes_splices(const struct json_document *document, size_t count, size_t size) {
    return tree_of(document) == NULL ? count == 1 && size <= PLAIN_MAX : size > PLAIN_MAX;
}

struct json_document *json_document_splice(struct json_document *document,
                                           struct json_splice splice) {
    if (tree_of(document) != NULL) {
        json_tree_splice(tree_of(document), splice);
        return note_size(document, tree_of(document)->root->size);
    }
    size_t old_size = document->size, size = old_size - splice.removed + splice.text.size;
    size_t end = splice.offset + splice.removed;
    CHECK(end <= old_size && size > 0 && size <= PLAIN_MAX);
    if (size > old_size)
        document = memory_resize_sized(document, block_size(old_size), block_size(size));
    if (size != old_size)
        memmove(document->text + splice.offset + splice.text.size, document->text + end,
                old_size - end);
    if (size < old_size)
        document = memory_resize_sized(document, block_size(old_size), block_size(size));
    memcpy(document->text + splice.offset, splice.text.data, splice.text.size);
    document->size = (uint16_t)size;
    return document;
}

/* --- the class -------------------------------------------------------------------------------- */

static bool destroy_some(void *value, uint64_t *budget) {
    struct json_document *document = value;
    if (tree_of(document) == NULL) {
        memory_release_sized(document, block_size(document->size));
        return true;
    }
    if (!json_tree_clear_some(tree_of(document), budget)) return false;
    memory_release(note_size(document, 0));
    return true;
}

static void destroy(void *document) {
    (void)destroy_some(document, &(uint64_t){UINT64_MAX});
}

static void *copy(const void *document) {
    if (tree_of(document) == NULL)
        return json_document_create(json_plain_text(json_document_root(document)), 0);
    struct large_document *large = memory_allocate_zeroed(sizeof(*large));
    json_tree_init_copy(&large->tree, tree_of(document));
    return note_size(large, large->tree.root->size);
}

struct hasher {
    struct json_reader reader;
    struct hash_stream *stream;
};

static void hash_piece(struct json_reader *reader, struct bytes piece, struct json_page *page) {
    (void)page;
    hash_stream_add(((struct hasher *)reader)->stream, piece);
}

static uint64_t digest(const void *document) {
    struct json_value root = json_document_root(document);
    if (tree_of(document) == NULL) return hash_chain(0, hash_bytes(json_plain_text(root), 0));
    struct hasher hasher = {{hash_piece}, hash_stream_begin(0)};
    json_read(root, 0, root.size, &hasher.reader);
    return hash_chain(0, hash_stream_end(hasher.stream));
}

static void digest_contents(struct content_digest *contents, const void *document) {
    uint64_t hash = digest(document);
    content_digest_chain(contents, bytes_of(&hash, sizeof(hash)));
}

static const char *encoding(const void *document) {
    (void)document;
    return "raw";
}

static size_t text_size(const void *document) {
    return json_document_root(document).size;
}

static size_t memory(const void *document) {
    const struct json_tree *tree = tree_of(document);
    return tree == NULL ? memory_usable_sized(document, block_size(text_size(document)))
                        : sizeof(struct large_document) + tree->memory;
}

static uint64_t logical_size(const void *document) {
    return json_logical_size(text_size(document)) + json_document_overhead(document);
}

/* This is at most 5 for plain text, so a snapshot opens views of trees only. */
static uint64_t effort(const void *document) {
    return 1 + text_size(document) / JSON_PAGE_FILL;
}

/* A copy of a large object indexes its names, and RESTORE parses the text. */
static struct extent extent(const void *document) {
    return (struct extent){.bytes = text_size(document), .inserts = text_size(document)};
}

static void view_blocks(void *document, struct block_view *view) {
    struct json_tree *tree = tree_of(document);
    CHECK(tree != NULL);
    json_tree_view(tree, view);
}

static struct block_view *viewed_blocks(const void *document) {
    const struct json_tree *tree = tree_of(document);
    return tree == NULL ? NULL : tree->view;
}

static void check(const void *document) {
    if (tree_of(document) != NULL) json_tree_check(tree_of(document));
    struct buffer scratch = {0}, canonical = {0};
    struct bytes text = json_whole_text(json_document_root(document), &scratch);
    struct json_parse_options options = {.size_max = JSON_SIZE_MAX};
    CHECK(json_parse(text, options, &canonical).status == JSON_PARSED);
    CHECK(bytes_equal(text, buffer_bytes(&canonical)));
    CHECK(json_document_overhead(document) == json_overhead_of(text));
    buffer_clear(&scratch);
    buffer_clear(&canonical);
}

static size_t feed_text(const void *document, size_t size_max, struct buffer *out) {
    if (text_size(document) <= size_max) json_append_text(json_document_root(document), out);
    return text_size(document);
}

/* Stage 0 has fetched the first line. */
static void prefetch(const void *value, unsigned stage) {
    enum { LINE = 64, PREFETCHED_MAX = 4 * LINE };
    const struct json_document *document = value;
    if (stage != 1) return;
    size_t size = document->size < PREFETCHED_MAX ? document->size : PREFETCHED_MAX;
    for (size_t at = LINE; at < size; at += LINE)
        prefetch_line(document->text + at);
    prefetch_line(document->text + size);
}

static void *defragment(void *document, struct defragment_step *step) {
    struct json_tree *tree = tree_of(document);
    if (tree == NULL) {
        step->left = 0;
        return defragment_sized(step, document, block_size(text_size(document)));
    }
    json_tree_defragment(tree, step);
    return tree->view == NULL ? defragment_block(step, document) : document;
}

const struct item_class json_class = {
    .type = ITEM_JSON,
    .name = "ReJSON-RL",
    .module = MODULE_JSON,
    .destroy = destroy,
    .destroy_some = destroy_some,
    .copy = copy,
    .defragment = defragment,
    .digest = digest,
    .content_type = CONTENT_MODULE,
    .digest_contents = digest_contents,
    .encoding = encoding,
    .memory = memory,
    .logical_size = logical_size,
    .effort = effort,
    .extent = extent,
    .view_blocks = view_blocks,
    .viewed_blocks = viewed_blocks,
    .check = check,
    .feed_text = feed_text,
    .prefetch = prefetch,
};
