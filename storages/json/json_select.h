/* json_select.h: evaluates a path (json_path.h) on a document.
 *
 * It passes each match to a visitor and stores none, so only its work can grow with the path. */
#pragma once

#include "storages/json/json_budget.h"
#include "storages/json/json_path.h"

struct json_match {
    struct json_value value;
    struct json_value parent; /* zeroed for the root */
    uint32_t offset, index;   /* of its item in the parent: see struct json_item */
    uint32_t depth;           /* the containers around it */
    uint32_t rank;            /* for the visitor */
};

struct json_visitor {
    /* Returns false to end the evaluation. */
    bool (*visit)(struct json_visitor *visitor, const struct json_match *match);
};

struct json_query {
    const struct json_path *path;
    struct json_value root;
    struct json_budget *budget;
    /* An index before the start of an array selects its first element, as in RedisJSON. */
    bool clamps_indexes;
};

/* A value comes before its descendants, and may come several times. */
void json_select(const struct json_query *query, struct json_visitor *visitor);
