/* json_tree.h: a large document as a tree of nodes (json_node.h): building, splicing and freeing.
 *
 * A splice takes time for one page and the directories above it, and for the bytes that it adds or
 * removes. An open snapshot copies only the pages that change. */
#pragma once

#include "storages/core/structures/block_view.h"
#include "storages/json/json_node.h"

struct json_tree {
    struct json_node *root;
    struct block_view *view; /* NULL unless a snapshot is reading the document */
    size_t memory;           /* bytes, approximately; node-local */
    uint64_t overhead;       /* json_tree_overhead_of() its text */
};

/* Bytes of logical size for each node, and for each member of an object that is a node. */
enum { JSON_NODE_OVERHEAD = 200, JSON_NAME_OVERHEAD = 10 };
/* Their sum for the tree of this canonical text. It takes linear time. */
uint64_t json_tree_overhead_of(struct bytes text);

/* Requires the canonical text of an array, object or string, above JSON_PAGE_MAX. */
void json_tree_init(struct json_tree *tree, struct bytes text, uint64_t hash_seed);
void json_tree_init_copy(struct json_tree *tree, const struct json_tree *original);
/* Frees at most *budget pages, and subtracts their number. True when nothing is left. */
bool json_tree_clear_some(struct json_tree *tree, uint64_t *budget);
/* Moves nodes and pages, and uses the step's cursor for offsets in the text. */
void json_tree_defragment(struct json_tree *tree, struct defragment_step *step);
void json_tree_check(const struct json_tree *tree);

/* --- building a zeroed tree from the start of its text to the end (json_loader.h) --------------
 */

/* Adds an empty node as the last item of `parent`, or as the root if that is NULL. `name` is a
 * member's name and colon, or empty. */
struct json_node *json_tree_open(struct json_tree *tree, struct json_node *parent,
                                 struct bytes name, char opener, uint64_t hash_seed);
/* Appends a canonical list of items, or a part of a string. */
void json_tree_append(struct json_tree *tree, struct json_node *node, struct bytes text);
/* Requires that the node is above JSON_PAGE_MAX. False, and it stays open, if a name is repeated.
 */
bool json_tree_close(struct json_tree *tree, struct json_node *parent, struct json_node *node);

/* --- changing --------------------------------------------------------------------------------- */

enum { JSON_NO_CONTAINER = UINT32_MAX };

/* Replaces a part of the text. That is either one value, or whole items of one container with
 * the commas that go with them, or nothing at the end of a string. */
struct json_splice {
    uint32_t offset, removed;
    struct bytes text;
    uint32_t container; /* the offset of that container or string; JSON_NO_CONTAINER for a value */
};

/* Requires that the root's opening and closing characters stay, and that it does not get empty. */
void json_tree_splice(struct json_tree *tree, struct json_splice splice);

/* --- reading ---------------------------------------------------------------------------------- */

/* Gets the text in order. `page` is the page that has the piece, or NULL for punctuation. */
struct json_reader {
    void (*take)(struct json_reader *reader, struct bytes piece, struct json_page *page);
};

/* Reads the node's text from offset `from` to before `to`. */
void json_node_read(const struct json_node *node, uint32_t from, uint32_t to,
                    struct json_reader *reader);
/* The same into memory. Returns the end of the copy. */
char *json_node_copy(const struct json_node *node, uint32_t from, uint32_t to, char *out);

/* Opens a view whose blocks are the pieces of the text; NULL closes it. */
void json_tree_view(struct json_tree *tree, struct block_view *view);
struct bytes json_block_text(const void *block);
