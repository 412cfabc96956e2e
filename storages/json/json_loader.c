/* json_loader.c: see json_loader.h.
 *
 * The large values that have begun and not ended are the *open* nodes of a tree. A step takes the
 * complete items of the innermost one from the text, and has json_parse() check them. If there is
 * none, the first item is large too, and is opened. A step that cannot do either changes nothing,
 * and is tried again with twice as much text. */
#include "storages/json/json_loader.h"

#include "base/memory.h"
#include "storages/json/json_parse.h"
#include "storages/json/json_text.h"

struct json_loader {
    struct json_tree tree;
    struct json_node *open[JSON_DEPTH_MAX + 1]; /* the last can be a string */
    uint32_t depth;
    uint64_t hash_seed;
    size_t size;        /* of the canonical text so far, at most */
    struct buffer text; /* not taken yet; after an item, it begins with the comma */
    size_t wanted;      /* bytes of it for the next step */
    struct buffer wrapped, canonical;
};

struct json_loader *json_loader_create(uint64_t hash_seed) {
    struct json_loader *loader = memory_allocate(sizeof(*loader));
    *loader = (struct json_loader){.hash_seed = hash_seed, .wanted = JSON_LOADER_CHUNK};
    return loader;
}

static void clear_tree(struct json_loader *loader) {
    if (loader->tree.root != NULL)
        (void)json_tree_clear_some(&loader->tree, &(uint64_t){UINT64_MAX});
    loader->tree.root = NULL;
}

void json_loader_destroy(struct json_loader *loader) {
    clear_tree(loader);
    buffer_clear(&loader->text);
    buffer_clear(&loader->wrapped);
    buffer_clear(&loader->canonical);
    memory_release(loader);
}

/* --- steps: each returns how many bytes it has taken ------------------------------------------ */

static char closer_of(char opener) {
    return opener == '[' ? ']' : opener == '{' ? '}' : '"';
}

static struct json_node *open_node(const struct json_loader *loader, uint32_t from_last) {
    return loader->depth > from_last ? loader->open[loader->depth - 1 - from_last] : NULL;
}

/* Leaves the canonical text of a value with these contents in loader->canonical. */
static bool parse(struct json_loader *loader, char opener, struct bytes contents) {
    loader->wrapped.size = loader->canonical.size = 0;
    (void)buffer_reserve(&loader->wrapped, contents.size + 2);
    buffer_append_byte(&loader->wrapped, opener);
    buffer_append_bytes(&loader->wrapped, contents);
    buffer_append_byte(&loader->wrapped, closer_of(opener));
    struct json_parse_options options = {.size_max = JSON_SIZE_MAX, .hash_seed = loader->hash_seed};
    struct json_parsed parsed =
        json_parse(buffer_bytes(&loader->wrapped), options, &loader->canonical);
    return parsed.status == JSON_PARSED && loader->depth + parsed.depth <= JSON_DEPTH_MAX + 1 &&
           loader->size + loader->canonical.size <= JSON_SIZE_MAX;
}

static bool append(struct json_loader *loader, struct bytes contents) {
    struct json_node *node = open_node(loader, 0);
    if (!parse(loader, node->opener, contents) || loader->canonical.size == 2) return false;
    struct bytes inner = bytes_of(loader->canonical.data + 1, loader->canonical.size - 2);
    json_tree_append(&loader->tree, node, inner);
    loader->size += inner.size + json_node_separator(node);
    return true;
}

/* The size of the whole characters of a string before its closing quote or the end of the text. */
static size_t measure_string(struct bytes text) {
    const char *at = text.data, *end = at + text.size;
    for (size_t size = 1; at < end && *at != '"' && size > 0; at += size)
        size = *at == '\\'             ? json_read_escape(at, end, &(uint32_t){0})
               : (signed char)*at >= 0 ? 1
                                       : json_utf8_size(at, end);
    return (size_t)(at - text.data);
}

/* The size of the complete items, without what follows the last. */
static size_t measure_items(struct bytes text) {
    const char *end = text.data + text.size, *last = text.data;
    for (const char *at = text.data; (at = json_skip_items(at, end, 1)) < end; at++) {
        last = at;
        if (*at != ',') break;
    }
    return (size_t)(last - text.data);
}

static size_t open_value(struct json_loader *loader, struct bytes item) {
    struct json_node *parent = open_node(loader, 0);
    bool is_member = parent != NULL && parent->opener == '{';
    size_t at = is_member ? measure_string(bytes_slice(item, 1, SIZE_MAX)) + 3 : 0;
    if (item.size < at + JSON_LOADER_CHUNK / 2) return 0;
    char opener = item.data[at];
    if (opener != '"' && ((opener != '[' && opener != '{') || loader->depth == JSON_DEPTH_MAX))
        return 0;
    struct bytes name = BYTES("");
    if (is_member) {
        if (item.data[0] != '"' || item.data[at - 2] != '"' || item.data[at - 1] != ':' ||
            !parse(loader, '"', bytes_slice(item, 1, at - 3)))
            return 0;
        buffer_append_byte(&loader->canonical, ':');
        name = buffer_bytes(&loader->canonical);
    }
    loader->open[loader->depth++] =
        json_tree_open(&loader->tree, parent, name, opener, loader->hash_seed);
    loader->size += name.size + 3;
    return at + 1;
}

/* White space can make a long text a small value, which must not be a node. */
static size_t close_value(struct json_loader *loader) {
    struct json_node *node = open_node(loader, 0);
    if (node->size < JSON_LOADER_CHUNK / 4 ||
        !json_tree_close(&loader->tree, open_node(loader, 1), node))
        return 0;
    loader->depth--;
    return 1;
}

/* The root stays open until the end. */
static size_t step(struct json_loader *loader, struct bytes text) {
    const struct json_node *node = open_node(loader, 0);
    if (text.size == 0) return 0;
    if (node == NULL) return open_value(loader, text);
    if (text.data[0] == closer_of(node->opener)) return loader->depth > 1 ? close_value(loader) : 0;
    size_t comma = node->opener != '"' && node->count > 0;
    if (comma > 0 && (text.data[0] != ',' || text.size == 1)) return 0;
    text = bytes_slice(text, comma, SIZE_MAX);
    size_t size = node->opener == '"' ? measure_string(text) : measure_items(text);
    if (size > 0) return append(loader, bytes_slice(text, 0, size)) ? comma + size : 0;
    if (node->opener != '"') size = open_value(loader, text);
    return size > 0 ? comma + size : 0;
}

static void take_text(struct json_loader *loader, size_t size_min) {
    struct bytes rest = buffer_bytes(&loader->text);
    for (size_t size; rest.size >= size_min && (size = step(loader, rest)) > 0;)
        rest = bytes_slice(rest, size, SIZE_MAX);
    buffer_consume(&loader->text, loader->text.size - rest.size);
    loader->wanted = rest.size < JSON_LOADER_CHUNK ? JSON_LOADER_CHUNK : 2 * rest.size;
}

void json_loader_feed(struct json_loader *loader, struct bytes piece) {
    while (piece.size > 0) {
        struct bytes part = bytes_slice(piece, 0, JSON_LOADER_CHUNK);
        piece = bytes_slice(piece, part.size, SIZE_MAX);
        buffer_append_bytes(&loader->text, part);
        if (loader->text.size < loader->wanted) continue;
        take_text(loader, JSON_LOADER_CHUNK);
        if (loader->text.capacity <= 8 * loader->wanted) continue;
        buffer_trim(&loader->text); /* after a long name */
        buffer_clear(&loader->wrapped);
        buffer_clear(&loader->canonical);
    }
}

/* --- the end ---------------------------------------------------------------------------------- */

/* The sizes of open nodes are not up to date, so json_node_read() would not do. */
static void append_node(const struct json_node *node, struct buffer *out) {
    buffer_append_byte(out, node->opener);
    for (struct json_spot spot = json_first_spot; !json_spot_is_end(node, spot);) {
        const struct json_page *page = json_slot_at(node, spot)->page;
        buffer_append(out, page->text, page->size);
        if (page->child != NULL) append_node(page->child, out);
        json_spot_advance(node, &spot);
        if (json_node_separator(node) && !json_spot_is_end(node, spot))
            buffer_append_byte(out, ',');
    }
    buffer_append_byte(out, closer_of(node->opener));
}

struct json_document *json_loader_end(struct json_loader *loader, struct bytes *text) {
    take_text(loader, 0);
    *text = buffer_bytes(&loader->text);
    if (loader->depth == 0) return NULL;
    if (loader->depth == 1 && text->size == 1 &&
        text->data[0] == closer_of(loader->tree.root->opener) && close_value(loader) > 0) {
        struct json_document *document = json_document_of_tree(loader->tree);
        loader->tree.root = NULL;
        return document;
    }
    struct buffer *whole = &loader->wrapped;
    whole->size = 0;
    (void)buffer_reserve(whole, loader->size + text->size);
    append_node(loader->tree.root, whole);
    whole->size -= loader->depth; /* their closing characters */
    buffer_append_bytes(whole, *text);
    clear_tree(loader);
    buffer_clear(&loader->text);
    *text = buffer_bytes(whole);
    return NULL;
}
