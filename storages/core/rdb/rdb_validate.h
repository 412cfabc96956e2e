/* rdb_validate.h: a first look at the packed lists inside of RDB files, for the codecs that build
 * values from them: that all of a list is right, how long it is, what its elements need, and that
 * nothing comes twice. So what is built afterwards is right and has its final form at once. */
#pragma once

#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_packed.h"

extern const char *const rdb_comes_twice; /* a complaint */

struct rdb_list_info {
    struct rdb_packed list; /* at its beginning */
    uint32_t count;         /* of entries */
    uint64_t packed_size;   /* bytes as a packed list */
    size_t longest[2];      /* texts at even and at odd places, bytes */
};
/* NULL or what is wrong. */
const char *rdb_validate_list(struct rdb_list_info *survey, enum rdb_packed_kind kind,
                              struct bytes bytes) MUST_USE;
/* Whether base/packed.h can hold it. */
bool rdb_list_fits_packed(const struct rdb_list_info *survey);

/* An open hash index of entries that were seen, so that the effort stays linear. */
struct rdb_seen {
    uint32_t *slots; /* empty (0) or offsets of entries; at most half of it is used */
    uint32_t mask;
    uint64_t hash_seed;
};
/* Lent from the loader. */
struct rdb_seen rdb_seen_begin(struct rdb_loader *loader, uint32_t entries);
/* Notes the entry that was given last; false if an equal one was noted before. */
bool rdb_seen_add(struct rdb_seen *seen, const struct rdb_packed *list,
                  const struct packed_value *value);
