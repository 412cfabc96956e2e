/* json_node.h: a large array, object or string as a sequence of pages.
 *
 * The node's text is its opening character, the texts of its pages, and its closing character. In
 * an array or object, a page holds a list of whole items, and a comma that is not stored separates
 * it from the next. In a string, a page holds any part with whole escapes.
 *
 * An item with a large value has a page of its own. That page holds the member's name and colon, or
 * nothing for an element, and its *child* holds the value.
 *
 * A directory of two levels finds the page for an offset or an index. Where pages begin differs
 * between nodes of a cluster, so it must not affect replies, digests or counted work. */
#pragma once

#include "storages/json/json_names.h"

/* Bytes of text. A new page is filled up to JSON_PAGE_FILL, which makes its allocation a size class
 * of the allocator. It can then grow in place. The nodes of a tree are exactly its values above
 * JSON_PAGE_MAX. Logical sizes depend on that, so changing it requires a feature level. */
#ifdef HAMOK_TINY_LIMITS
enum { JSON_PAGE_FILL = 48, JSON_PAGE_MAX = 72, JSON_GROUP_MAX = 4 };
#else
enum { JSON_PAGE_FILL = 2024, JSON_PAGE_MAX = 3048, JSON_GROUP_MAX = 64 };
#endif

struct json_page {
    struct json_node *child;
    uint32_t size;     /* of `text` */
    uint32_t place;    /* in the open view (block_view.h) */
    uint32_t id;       /* in the index of names */
    uint32_t group_id; /* of the group that lists it */
    char text[];
};

/* A page in the directory. */
struct json_slot {
    struct json_page *page;
    uint32_t span;  /* bytes: its text, its child, and the comma or bracket that follows */
    uint32_t count; /* items; in a string, bytes without escapes */
};

struct json_group {
    struct json_slot *slots;
    uint32_t length, id;
    uint32_t span, count; /* of all its slots */
};

struct json_node {
    char zero; /* No JSON text begins with this byte: see struct json_value. */
    char opener;
    uint32_t size, count;
    uint32_t group_count, next_group_id;
    struct json_group *groups;
    struct json_names *names; /* of an object */
    uint64_t hash_seed;
};

/* A position in the directory. After the last page, `group` is the node's group_count. */
struct json_spot {
    uint32_t group, slot;
    uint32_t offset; /* of the page's text, from the node's opening character */
    uint32_t index;  /* of the page's first item */
};
static const struct json_spot json_first_spot = {.offset = 1};

/* The bytes between two pages. */
static inline uint32_t json_node_separator(const struct json_node *node) {
    return node->opener != '"';
}

static inline bool json_spot_is_end(const struct json_node *node, struct json_spot spot) {
    return spot.group == node->group_count;
}

static inline const struct json_slot *json_slot_at(const struct json_node *node,
                                                   struct json_spot spot) {
    return &node->groups[spot.group].slots[spot.slot];
}

void json_spot_advance(const struct json_node *node, struct json_spot *spot);

/* The page whose span contains the offset. That is the first page for the opening character, and
 * the last one for the closing quote of a string. */
struct json_spot json_node_seek_offset(const struct json_node *node, uint32_t offset);
/* Requires index < node->count. */
struct json_spot json_node_seek_index(const struct json_node *node, uint32_t index);
struct json_spot json_node_seek_page(const struct json_node *node, const struct json_page *page);

/* --- changing the directory; json_tree.c owns the pages --------------------------------------- */

/* Inserts before *spot, which then is the position after the new page. */
void json_node_insert(struct json_node *node, struct json_spot *spot, struct json_slot slot);
/* *spot then is the position of the next page. */
void json_node_remove(struct json_node *node, struct json_spot *spot);
/* For a page that has changed or moved. */
void json_node_update(struct json_node *node, struct json_spot spot, struct json_slot slot);
