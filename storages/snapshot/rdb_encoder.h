/* rdb_encoder.h: the file of a snapshot, out of what view.h has recorded: for a thread of its own.
 *
 * The view records fragments: those that belong where the file is now, those that come early
 * because something was about to change, and where these belong. The encoder keeps the early ones
 * until then (rdb_reorder.h). It touches nothing but what it is given. */
#pragma once

#include "storages/snapshot/rdb_reorder.h"

enum rdb_fragment_kind {
    RDB_FRAGMENT_NOW,
    RDB_FRAGMENT_EARLY,
    RDB_FRAGMENT_DUE, /* here belong the early ones that come before its order */
};

/* Followed by recorded parts (rdb_output.h). */
struct rdb_fragment {
    uint64_t size; /* bytes, with this */
    uint64_t kind;
    struct rdb_order order;
};

struct rdb_encoder;

struct rdb_encoder *rdb_encoder_create(bool compress, const struct rdb_spill *spill);
void rdb_encoder_destroy(struct rdb_encoder *encoder); /* NULL is allowed. */

/* Whole fragments, lent until rdb_encoder_next() has said that nothing is left of them. */
void rdb_encoder_feed(struct rdb_encoder *encoder, struct bytes fragments);
/* Appends about bytes_max of the file to `out`; false if all that was fed is in it. */
bool rdb_encoder_next(struct rdb_encoder *encoder, struct buffer *out, size_t bytes_max);

struct rdb_encoder_figures {
    uint64_t keys, bytes;   /* of the file, so far */
    uint64_t digest;        /* the full one, when it is at its end */
    uint64_t spilled_bytes; /* early fragments that took too much memory */
    size_t parked_bytes;
    bool failed; /* the spill file could not be read or written: the file is worth nothing */
};
struct rdb_encoder_figures rdb_encoder_figures(const struct rdb_encoder *encoder);
