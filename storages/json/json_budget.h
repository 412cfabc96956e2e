/* json_budget.h: limits the work and the temporary memory of reading and editing a document.
 *
 * The units are those of keyspace/work.h. A cost may depend on the text only, so it is the cost of
 * the slower representation: plain text of the largest size, or a node. */
#pragma once

#include "storages/json/json_value.h"

struct json_budget {
    uint64_t work; /* what is left; 0: exhausted, and all results are void */
    /* Whether the caller may hold this many temporary bytes. If not, it sets `work` to 0. */
    bool (*permits)(struct json_budget *budget, uint64_t bytes);
    /* Called for an unsupported regular expression, and may set `work` to 0. NULL is allowed. */
    void (*refuse_pattern)(struct json_budget *budget);
    bool has_fixed_limits; /* for a search document, below LEVEL_OF_LARGE_DOCUMENTS */
};

static inline bool json_spend(struct json_budget *budget, uint64_t units) {
    budget->work = units < budget->work ? budget->work - units : 0;
    return budget->work > 0;
}

enum { JSON_SCANNED_MAX = 8 << 10 }; /* bytes: a larger value is a node */

static inline uint64_t json_cost_of_scan(uint64_t size) {
    return (size < JSON_SCANNED_MAX ? size : JSON_SCANNED_MAX) / 4;
}

/* Finding or counting the items of a container of this size, or splicing its text. */
static inline uint64_t json_cost_of_lookup(uint64_t size) {
    return 10 + json_cost_of_scan(size) + (size >> 16);
}

/* One step of a cursor. */
static inline uint64_t json_cost_of_item(const struct json_item *item) {
    return 6 + (item->value.offset - item->offset) / 2 + json_cost_of_scan(item->value.size) / 2;
}

/* json_next_item(), and false if that exhausts the budget. */
static inline bool json_next_within(struct json_budget *budget, struct json_cursor *cursor,
                                    struct json_item *item) {
    return json_next_item(cursor, item) && json_spend(budget, json_cost_of_item(item));
}
