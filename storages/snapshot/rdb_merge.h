/* rdb_merge.h: merges the RDB files of one backup, and divides their keys by slot into *parts*.
 * Each part is a file as a single group would have written it, with cluster mode off.
 *
 * The files are read one after the other, key by key, so memory depends on the largest value and
 * not on their size. Each slot of a part must be in exactly one of them. Every part gets the
 * users, settings and functions of the file with slot 0. Its search indexes and databases above 0
 * go with slot 0.
 *
 * Pure. */
#pragma once

#include "base/buffer.h"
#include "storages/core/slots/key_slot.h"
#include "storages/snapshot/rdb_read.h"

struct rdb_merge_options {
    unsigned version;     /* the highest RDB version of the files */
    bool accepts_foreign; /* a file of Redis or Valkey, which has all slots */
    bool is_relaxed;      /* see struct rdb_source */
};

struct rdb_merger; /* Opaque. */

struct rdb_merger *rdb_merger_create(struct rdb_merge_options options);
void rdb_merger_destroy(struct rdb_merger *merger); /* NULL is allowed. */

/* Call before the first file. Parts must not overlap, and keys of other slots are left out. The
 * part is appended to `out`, which is lent, and which the caller may empty between calls. */
void rdb_merger_add_part(struct rdb_merger *merger, const bool slots[static SLOT_COUNT],
                         struct buffer *out);
/* Call before each file. The merger takes over the storages, which must be empty. */
void rdb_merger_begin_file(struct rdb_merger *merger, struct storages *storages);

/* After any of these has returned false, rdb_merger_error() has the reason, and the output must be
 * discarded. */

/* Takes the next bytes of the file. No bytes mean that the file has ended. */
bool rdb_merger_feed(struct rdb_merger *merger, struct bytes bytes) MUST_USE;
/* The last file has ended: appends the rest of each part. */
bool rdb_merger_end(struct rdb_merger *merger) MUST_USE;

struct bytes rdb_merger_error(const struct rdb_merger *merger);
enum rdb_remedy rdb_merger_remedy(const struct rdb_merger *merger);
uint64_t rdb_merger_keys(const struct rdb_merger *merger); /* written so far */
