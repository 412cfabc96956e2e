/* json_names.h: finds the page of a large object that holds a member (json_tree.h).
 *
 * It stores 32 bits of each name's hash, not the name, so the caller checks each page that it gets.
 * A member takes about ten bytes. */
#pragma once

#include "base/allocation/defragment_step.h"
#include "base/bytes.h"

struct json_names;

/* Adding a name may allocate so many bytes for each name before it frees the old table. */
enum { JSON_NAMES_RESIZE_BYTES = 14 };
struct json_page;

/* With room for `count` names. */
struct json_names *json_names_create(uint32_t count);
void json_names_destroy(struct json_names *names); /* NULL is allowed. */
size_t json_names_memory(const struct json_names *names);
struct json_names *json_names_defragment(struct json_names *names,
                                         struct defragment_step *step) MUST_USE;

/* Returns the id under which the page's names are added. */
uint32_t json_names_add_page(struct json_names *names, struct json_page *page);
void json_names_move_page(struct json_names *names, uint32_t id, struct json_page *page);
/* Requires that its names have been removed. */
void json_names_remove_page(struct json_names *names, uint32_t id);

struct json_name {
    uint32_t hash;
    uint32_t page_id;
};

struct json_name json_name_of(struct bytes name, uint64_t hash_seed, uint32_t page_id);
void json_names_add(struct json_names *names, struct json_name name);
void json_names_remove(struct json_names *names, struct json_name name);

/* The next page that may hold a name with this hash, or NULL. *probes is 0 at first. */
const struct json_page *json_names_next(const struct json_names *names, uint32_t hash,
                                        uint32_t *probes);
