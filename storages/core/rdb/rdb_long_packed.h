/* rdb_long_packed.h: saves and loads a packed list above RDB_LONG bytes without a copy of it. Only
 * raised limits such as hash-max-listpack-entries permit such a list.
 *
 * The size of a listpack does not determine the size of our list, and a list that grows is copied.
 * So a snapshot states the size in the AUX field RDB_AUX_PACKED, before the key. Lists that are
 * loaded this way are not checked for duplicates or order: the snapshot's digest covers that. */
#pragma once

#include "base/packed.h"
#include "storages/core/rdb/rdb_codec.h"

/* Puts the next piece of the listpack; true if it was the last. `names` is NULL, or is zipped with
 * the list as by packed_zip(). */
bool rdb_put_long_packed(struct rdb_output *output, const struct packed *names,
                         const struct packed *packed, struct rdb_walk *walk);

/* Writes and parses the AUX field. The latter returns false if it is corrupt. */
void rdb_put_packed_size(struct rdb_output *output, uint32_t size);
bool rdb_take_packed_size(struct rdb_loader *loader, struct bytes text) MUST_USE;

/* A step that reads a listpack of pairs into a list of loader->packed_size bytes. With RDB_DONE,
 * the caller owns *packed. */
enum rdb_progress rdb_read_long_packed(struct rdb_loader *loader, bool has_scores,
                                       struct packed **packed);

/* RDB_FAILED, for a value that contradicts its AUX field. */
enum rdb_progress rdb_long_packed_is_corrupt(struct rdb_loader *loader);
