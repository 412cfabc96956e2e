/* vector_export.h: writes a set in Redis's form, which has the links (see rdb_vector_set.c).
 *
 * The links are node-local, so this form must never enter replicated state. */
#pragma once

#include "storages/core/rdb/rdb_output.h"
#include "storages/search/vector/mutual_links.h"
#include "storages/vector_set/vector_set.h"

enum { VECTOR_SET_FORM_OF_REDIS = 1 }; /* among vector_set_codec.forms */
enum { VECTOR_SET_FLAG_REDUCE = 1, VECTOR_SET_FLAG_ATTRIBUTES = 2 };

/* The caller sets the first two members and zeroes the rest. */
struct vector_export {
    struct vector_set *set;
    const struct vector_kernels *kernels; /* may be NULL */
    struct mutual_links links;
    uint32_t rows_written, elements_written;
};

/* For a set that no node works on: links for about 0.1 s. Returns true if it is complete. */
bool vector_export_link_some(struct vector_export *export);
/* Puts the next part of the value, from the module's id on. Returns true after the last one. The
 * set's graph must be complete, and must not change between the calls. */
bool vector_export_put_some(struct vector_export *export, struct rdb_output *output);
void vector_export_clear(struct vector_export *export);

/* The bytes that a copy of the set takes while it is exported; and the most for any stored set,
 * which may walk all keys. */
uint64_t vector_export_memory(const struct vector_set *set);
uint64_t vector_export_most_memory(const struct storages *storages);

/* rdb_codec.reply_local_dump */
bool vector_export_reply_dump(struct command_call *call, const struct item *item);
