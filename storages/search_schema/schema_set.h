/* schema_set.h: the replicated definitions of all search indexes, and their aliases. */
#pragma once

#include "storages/search_schema/schema.h"

struct storages;

/* In the order of their creation. The results are borrowed until the next change. */
uint32_t schemas_count(const struct storages *storages);
const struct schema *schemas_at(const struct storages *storages, uint32_t position);
/* By the name of an index or an alias; NULL if there is none. */
const struct schema *schemas_find(const struct storages *storages, struct bytes name);

/* Appends a struct bytes for each alias of the index, in the order of their creation. */
void schemas_aliases_of(const struct storages *storages, const struct schema *schema,
                        struct buffer *aliases);

/* Node-local. It differs after every change of the definitions in this state. */
uint64_t schemas_generation(const struct storages *storages);

/* For files and commands. These return NULL, or the text of an error reply if nothing has changed.
 * The set takes its own reference. */
const char *schemas_add(struct storages *storages, const struct schema *schema) MUST_USE;
const char *schemas_add_alias(struct storages *storages, struct bytes alias,
                              const struct schema *schema) MUST_USE;
