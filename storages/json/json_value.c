/* json_value.c: see json_value.h. */
#include "storages/json/json_value.h"

#include "storages/json/json_text.h"

static struct bytes inner_text(struct bytes text) {
    return bytes_slice(text, 1, text.size - 2);
}

uint32_t json_length(struct json_value value) {
    const struct json_node *node = json_node_of(value);
    if (node != NULL) return node->count;
    struct bytes inner = inner_text(json_plain_text(value));
    return value.data[0] == '"' ? (uint32_t)json_unescaped_size(inner) : json_count_items(inner);
}

/* --- text ------------------------------------------------------------------------------------- */

void json_read(struct json_value value, uint32_t from, uint32_t to, struct json_reader *reader) {
    CHECK(value.offset <= from && from <= to && to <= json_end_of(value));
    const struct json_node *node = json_node_of(value);
    if (node != NULL)
        json_node_read(node, from - value.offset, to - value.offset, reader);
    else if (from < to)
        reader->take(reader, bytes_of(value.data + (from - value.offset), to - from), NULL);
}

void json_append_text(struct json_value value, struct buffer *out) {
    const struct json_node *node = json_node_of(value);
    if (node == NULL) {
        buffer_append_bytes(out, json_plain_text(value));
        return;
    }
    (void)json_node_copy(node, 0, value.size, buffer_reserve(out, value.size));
    out->size += value.size;
}

struct bytes json_whole_text(struct json_value value, struct buffer *scratch) {
    if (json_node_of(value) == NULL) return json_plain_text(value);
    scratch->size = 0;
    json_append_text(value, scratch);
    return buffer_bytes(scratch);
}

struct bytes json_string_contents(struct json_value string, struct buffer *scratch) {
    const struct json_node *node = json_node_of(string);
    scratch->size = 0;
    if (node == NULL) {
        struct bytes inner = inner_text(json_plain_text(string));
        if (memchr(inner.data, '\\', inner.size) == NULL) return inner;
        json_unescape(inner, scratch);
        return buffer_bytes(scratch);
    }
    (void)buffer_reserve(scratch, node->count);
    for (struct json_spot spot = json_first_spot; !json_spot_is_end(node, spot);
         json_spot_advance(node, &spot))
        json_unescape(json_block_text(json_slot_at(node, spot)->page), scratch);
    return buffer_bytes(scratch);
}

/* --- items ------------------------------------------------------------------------------------ */

static void enter_next_page(struct json_cursor *cursor) {
    const struct json_page *page = json_slot_at(cursor->node, cursor->next_page)->page;
    cursor->at = page->text;
    cursor->end = page->text + page->size;
    cursor->child = page->child;
    json_spot_advance(cursor->node, &cursor->next_page);
}

static struct json_cursor cursor_in_page(struct json_value container, struct json_spot spot) {
    struct json_cursor cursor = {.node = json_node_of(container),
                                 .next_page = spot,
                                 .offset = container.offset + spot.offset,
                                 .index = spot.index,
                                 .has_names = json_kind_of(container) == JSON_OBJECT};
    CHECK(cursor.node != NULL);
    enter_next_page(&cursor);
    return cursor;
}

static struct json_cursor cursor_in_text(struct json_value container) {
    return (struct json_cursor){.at = json_is_empty(container) ? NULL : container.data + 1,
                                .end = container.data + container.size - 1,
                                .offset = container.offset + 1,
                                .has_names = container.data[0] == '{'};
}

/* Skips items of the present list, which must not be a page with a child. */
static void skip_items(struct json_cursor *cursor, uint32_t count) {
    if (count == 0 || cursor->at == NULL) return;
    const char *stop = json_skip_items(cursor->at, cursor->end, count);
    cursor->offset += (uint32_t)(stop - cursor->at) + 1;
    cursor->index += count;
    cursor->at = stop == cursor->end ? NULL : stop + 1;
}

struct json_cursor json_items_from(struct json_value container, uint32_t index) {
    const struct json_node *node = json_node_of(container);
    if (node != NULL && index >= node->count) return (struct json_cursor){0};
    struct json_cursor cursor = node == NULL
                                    ? cursor_in_text(container)
                                    : cursor_in_page(container, json_node_seek_index(node, index));
    skip_items(&cursor, index - cursor.index);
    return cursor;
}

bool json_next_item(struct json_cursor *cursor, struct json_item *item) {
    if (cursor->at == NULL) {
        if (cursor->node == NULL || json_spot_is_end(cursor->node, cursor->next_page)) return false;
        enter_next_page(cursor);
    }
    const char *start = cursor->has_names ? json_skip_string(cursor->at) + 1 : cursor->at;
    const char *stop = json_skip_items(start, cursor->end, 1);
    struct json_value value = {start, cursor->offset + (uint32_t)(start - cursor->at),
                               (uint32_t)(stop - start)};
    if (cursor->child != NULL) {
        value.data = &cursor->child->zero;
        value.size = cursor->child->size;
    }
    *item = (struct json_item){value, cursor->at, cursor->offset, cursor->index++};
    cursor->offset = json_end_of(value) + 1;
    cursor->at = stop == cursor->end ? NULL : stop + 1;
    return true;
}

bool json_item_at(struct json_value container, uint32_t index, struct json_item *item) {
    struct json_cursor cursor = json_items_from(container, index);
    return json_next_item(&cursor, item);
}

/* Searches the present list. No canonical string is a prefix of another. */
static bool find_in_list(struct json_cursor cursor, struct bytes name, struct json_item *member) {
    for (; cursor.at != NULL; skip_items(&cursor, 1))
        if ((size_t)(cursor.end - cursor.at) > name.size && cursor.at[1] == name.data[1] &&
            memcmp(cursor.at, name.data, name.size) == 0)
            return json_next_item(&cursor, member);
    return false;
}

bool json_find_member(struct json_value object, struct bytes name, struct json_item *member) {
    const struct json_node *node = json_node_of(object);
    if (node == NULL) return find_in_list(cursor_in_text(object), name, member);
    uint32_t hash = json_name_of(name, node->hash_seed, 0).hash, probes = 0;
    for (const struct json_page *page; (page = json_names_next(node->names, hash, &probes));)
        if (find_in_list(cursor_in_page(object, json_node_seek_page(node, page)), name, member))
            return true;
    return false;
}

bool json_item_reaching(struct json_value container, uint32_t offset, struct json_item *item) {
    const struct json_node *node = json_node_of(container);
    struct json_cursor cursor =
        node == NULL
            ? cursor_in_text(container)
            : cursor_in_page(container, json_node_seek_offset(node, offset - container.offset));
    while (json_next_item(&cursor, item))
        if (json_end_of(item->value) > offset) return true;
    return false;
}
