/* searches.h: search indexes over the hash and JSON samples, and the templates of their commands.
 *
 * The indexes are `h` and `j`, and `live` is an alias. Both have the fields g (TAG), n (NUMERIC),
 * t and u (TEXT), p (GEO) and v (VECTOR of one byte). They use the samples' own elements, so the
 * commands of other groups change their documents. */
#pragma once

#include "tests/generator/templates.h"

#define SEARCH_VECTOR(algorithm, metric)                                                           \
    "vector " algorithm " 6 type int8 dim 1 distance_metric " metric
#define SEARCH_HASH_SCHEMA                                                                         \
    "schema 0 as g tag indexmissing 1 as n numeric sortable a as t text weight 2 2 as u text "     \
    "p geo 3 as v " SEARCH_VECTOR("flat", "l2")
#define SEARCH_JSON_SCHEMA                                                                         \
    "schema $.b as g tag indexmissing $..n as n numeric $.s as t text $..s as u text nostem "      \
    "$.p as p geo $.v as v " SEARCH_VECTOR("hnsw", "cosine")

/* A template that creates the indexes and the alias, unless they exist. */
extern const char search_indexes[];

static inline bool is_search_command(const struct command *command) {
    return command->module == MODULE_SEARCH;
}

/* Appends commands that build a hash and a JSON sample with values in all fields, create the
 * indexes, and free a name for a new index and alias. */
void search_build(struct generator *generator, bool is_large, struct commands *commands);
