/* json_value.h: reads a value in a document, whether it is plain text or a node (json_node.h).
 *
 * A struct json_value borrows from the document, and is valid until that changes. */
#pragma once

#include "base/buffer.h"
#include "storages/json/json_tree.h"

struct json_value {
    const char *data; /* canonical text, or a struct json_node, whose first byte is 0 */
    uint32_t offset;  /* in the text of the document */
    uint32_t size;    /* of its text */
};

/* Bits, so that a set of kinds is one number. */
enum json_kind {
    JSON_NULL = 1 << 0,
    JSON_BOOLEAN = 1 << 1,
    JSON_NUMBER = 1 << 2,
    JSON_STRING = 1 << 3,
    JSON_ARRAY = 1 << 4,
    JSON_OBJECT = 1 << 5,
    JSON_CONTAINERS = JSON_ARRAY | JSON_OBJECT,
    JSON_ANY = (1 << 6) - 1,
};

static inline struct json_value json_value_of(struct bytes canonical) {
    return (struct json_value){canonical.data, 0, (uint32_t)canonical.size};
}

/* NULL if the value is plain text. Only arrays, objects and strings can be nodes. */
static inline const struct json_node *json_node_of(struct json_value value) {
    return value.data[0] == 0 ? (const struct json_node *)(const void *)value.data : NULL;
}

/* Requires plain text. */
static inline struct bytes json_plain_text(struct json_value value) {
    CHECK(value.data[0] != 0);
    return bytes_of(value.data, value.size);
}

static inline uint32_t json_end_of(struct json_value value) {
    return value.offset + value.size;
}

static inline enum json_kind json_kind_of(struct json_value value) {
    switch (value.data[0] == 0 ? json_node_of(value)->opener : value.data[0]) {
    case '{':
        return JSON_OBJECT;
    case '[':
        return JSON_ARRAY;
    case '"':
        return JSON_STRING;
    case 't':
    case 'f':
        return JSON_BOOLEAN;
    case 'n':
        return JSON_NULL;
    default:
        return JSON_NUMBER;
    }
}

/* Of an array, object or string. */
static inline bool json_is_empty(struct json_value value) {
    return value.size == 2;
}

/* The items of an array or object, or the bytes of a string without its escapes. */
uint32_t json_length(struct json_value value);

/* --- text ------------------------------------------------------------------------------------- */

/* Reads a part of the value's text. The offsets are those of the document. */
void json_read(struct json_value value, uint32_t from, uint32_t to, struct json_reader *reader);
void json_append_text(struct json_value value, struct buffer *out);
/* The text in one piece. If it has to be copied, the copy replaces the contents of `scratch`. */
struct bytes json_whole_text(struct json_value value, struct buffer *scratch);
/* The same for the contents of a string, without quotes and escapes. */
struct bytes json_string_contents(struct json_value string, struct buffer *scratch);

/* --- the items of arrays and objects ---------------------------------------------------------- */

struct json_item {
    struct json_value value;
    const char *text; /* a member's name; see json_item_name() */
    uint32_t offset;  /* of a member's name, or of an element */
    uint32_t index;
};

/* A canonical string, with its quotes. Requires a member. */
static inline struct bytes json_item_name(const struct json_item *member) {
    return bytes_of(member->text, member->value.offset - member->offset - 1);
}

struct json_cursor {
    const char *at, *end; /* the rest of the present list; `at` is NULL after its last item */
    const struct json_node *child; /* of the present page */
    const struct json_node *node;
    struct json_spot next_page;
    uint32_t offset, index; /* of the next item */
    bool has_names;
};

/* Before the item with this index, or at the end if there is none. */
struct json_cursor json_items_from(struct json_value container, uint32_t index);
bool json_next_item(struct json_cursor *cursor, struct json_item *item);

/* These return false if there is no such item. `name` is a canonical string with its quotes. */
bool json_item_at(struct json_value container, uint32_t index, struct json_item *item);
bool json_find_member(struct json_value object, struct bytes name, struct json_item *member);
/* The first item that ends after this offset of the document. */
bool json_item_reaching(struct json_value container, uint32_t offset, struct json_item *item);
