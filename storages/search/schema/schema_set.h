/* schema_set.h: the replicated definitions of all search indexes, and their aliases. */
#pragma once

#include "storages/search/schema/extras.h"

struct storages;

/* A snapshot copies all definitions at once. The size is that of their printed forms, of the
 * aliases' names and of the synonyms. */
enum { SCHEMAS_MAX = 1024, SCHEMAS_ALIASES_MAX = 4096, SCHEMAS_SIZE_MAX = 4 << 20 };

#define REPLY_INDEX_EXISTS "Index already exists"
#define REPLY_ALIAS_EXISTS "Alias already exists"
#define REPLY_UNKNOWN_INDEX "Unknown index name"

/* In the order of their creation. The results are borrowed until the next change. */
uint32_t schemas_count(const struct storages *storages);
const struct schema *schemas_at(const struct storages *storages, uint32_t position);
/* By the name of an index or an alias; NULL if there is none. An index hides an older alias. */
const struct schema *schemas_find(const struct storages *storages, struct bytes name);
/* The same, by only one kind of name. */
const struct schema *schemas_find_index(const struct storages *storages, struct bytes name);
const struct schema *schemas_find_alias(const struct storages *storages, struct bytes alias);

/* Appends a struct bytes for each alias of the index, in the order of their creation. */
void schemas_aliases_of(const struct storages *storages, const struct schema *schema,
                        struct buffer *aliases);

/* The schema is one of the definitions. Call schemas_note_extras() after a replicated change. */
struct index_extras *schemas_extras(const struct storages *storages, const struct schema *schema);
/* The part of the index's definition that applies to this key. */
struct index_extent schemas_extent_of(const struct storages *storages, const struct schema *schema,
                                      struct bytes key);
uint64_t schemas_skipped_count(const struct storages *storages);

/* Node-local. It identifies an index within this state, and FT.ALTER keeps it. */
uint64_t schemas_serial(const struct storages *storages, const struct schema *schema);
/* Node-local. It differs after every change of the definitions in this state. */
uint64_t schemas_generation(const struct storages *storages);

/* For files and commands. These return NULL, or the text of an error reply if nothing has changed.
 * The set takes its own reference. Every change enters the rolling digest. */
const char *schemas_add(struct storages *storages, const struct schema *schema) MUST_USE;
const char *schemas_add_alias(struct storages *storages, struct bytes name,
                              const struct schema *schema) MUST_USE;
/* Replaces the index of the same name, which keeps its position and its aliases. */
const char *schemas_replace(struct storages *storages, const struct schema *schema) MUST_USE;

/* The same for further synonyms of this size. The caller then adds them to the extras. */
const char *schemas_check_synonyms(const struct storages *storages, uint64_t size) MUST_USE;
/* `change` describes what has changed in the extras, for the rolling digest. */
void schemas_note_extras(struct storages *storages, const struct schema *schema, uint64_t change);
/* storages_catalog.note_indexed_write */
void schemas_note_write(struct storages *storages, struct bytes key);

/* The index or the alias must exist. An index takes its aliases along. */
void schemas_remove(struct storages *storages, const struct schema *schema);
void schemas_remove_alias(struct storages *storages, struct bytes name);
void schemas_remove_all(struct storages *storages);

/* --- the state part --------------------------------------------------------------------------- */

#define RDB_AUX_INDEXES "hamok-indexes"

/* Appends two RESP arrays for each index: its printed form, and its aliases. A third one with
 * one word follows if it has extras. */
void schemas_save(const struct storages *storages, struct buffer *out);
/* Leaves the rolling digest as it is. False if the text is corrupt, or an index exists already. */
bool schemas_load(struct storages *storages, struct bytes text) MUST_USE;
/* For definitions that were just loaded: if they need a higher level, it removes them as a failed
 * load does, and returns false. */
bool schemas_fit_level(struct storages *storages, uint32_t level) MUST_USE;
uint64_t schemas_digest(const struct storages *storages, uint64_t digest);
void schemas_destroy(struct storages *storages);
