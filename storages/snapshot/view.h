/* view.h: the replicated state as it is now, recorded in the order of the file while it changes:
 * for snapshots and full digests without a copy of the process (docs/internals/snapshots.md).
 *
 * The loop takes a piece after the other, between two log entries. What is about to change and was
 * not taken yet is recorded early. rdb_encoder.h makes the very file of it that rdb_write.h would
 * have written at the beginning.
 *
 * Large values have views of their own, so that their first change copies no more than the part
 * that changes. A command does nothing for all this: keyspace_find() tells of the keys that it may
 * change. But who changes a part of a large value in place has to say so first: table_touch(),
 * block_touch(). Long elements are copied in pieces, and kept until then (value_view.h). */
#pragma once

#include "base/buffer.h"
#include "storages/snapshot/rdb_options.h"

struct storages;
struct view;

/* One at a time, not inside an atomic unit. The options are copied into the first piece. */
struct view *view_begin(struct storages *storages, const struct rdb_write_options *options);
/* The state outside the keys has no copy-on-write. If it is large, view_begin() leaves most of it
 * to view_take(). Call this before it can change: the open view, if any, then copies the rest. */
void view_finish_head(struct storages *storages);
/* Ends it, at any time. NULL is allowed. */
void view_end(struct view *view);

/* Puts the next piece, fragments of rdb_encoder.h, into a buffer, whose memory the view goes on
 * with: what came early, and about bytes_max of the rest. True if that was all. */
bool view_take(struct view *view, size_t bytes_max, struct buffer *piece);

struct view_figures {
    uint64_t keys, keys_taken;
    uint64_t early_bytes; /* so far */
    size_t waiting_bytes; /* early ones that were not taken yet */
    uint64_t kept_keys;   /* flushed, and still held for the view */
    bool reads_head;      /* view_finish_head() would copy more */
    bool has_overflowed;  /* view_limit_copies() or view_release_deleted() */
};
struct view_figures view_figures(const struct view *view);

/* What the open view of these storages holds besides the state; all 0 without one. Bytes. */
struct view_memory {
    uint64_t copied; /* recorded and not taken yet */
    uint64_t kept;   /* deleted values, elements and flushed databases that it has yet to read */
    bool is_partial; /* `kept` lacks some flushed keys: each call measures a few thousand more */
};
struct view_memory view_measure_memory(struct storages *storages);

/* One log entry can touch any number of keys. If their copies exceed `bytes` before they are taken,
 * the open view drops them and is lost. A new view has no limit. */
void view_limit_copies(struct storages *storages, uint64_t bytes);
/* For growth_watch.make_room. The open view is lost, and the deleted data that it kept becomes
 * garbage. Does nothing if the view itself has called the watch. */
void view_release_deleted(struct storages *storages);

/* The storages are about to go, or to be replaced: nothing more will come. The view stays its
 * owner's, who notices by view_is_lost(). */
void view_lose(struct view *view);
bool view_is_lost(const struct view *view);
