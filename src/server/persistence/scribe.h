/* scribe.h: the file of a snapshot, or only the digest of the state, made while the loop goes on.
 *
 * The loop records the state piece by piece (src/replica/state/snapshot.h), between two log
 * entries; a thread makes the file of it. Pieces go through a ring of a fixed number of buffers.
 * Neither side takes a lock or waits for the other: the loop sees whether a buffer is free, and the
 * thread, which may get little of the processor, sleeps when there is nothing to do. Each frees
 * what it allocated. */
#pragma once

#include "src/server/state/server_state.h"

struct scribe;

struct scribe_options {
    const char *name; /* of the file, which is synced at its end; NULL: none is wanted */
    bool compress;
    const struct disk *disk; /* the log's: the file is written beside it */
    size_t memory_max;       /* of what changes before its turn, bytes: the rest goes to a file */
    struct ev_loop *loop;
    struct ev_async *watcher; /* of the owner: woken when there is something for scribe_tend() */
};

/* The writer is the scribe's from now on. NULL: there is no thread; then it is gone, too. */
struct scribe *scribe_start(struct snapshot_writer *writer, const struct scribe_options *options);

struct scribe_report {
    enum error error; /* CANCELLED: it was given up, or the state was replaced */
    int error_number; /* errno */
    uint64_t size;    /* of the file, bytes */
    uint64_t digest;  /* replica_full_digest() of the state */
    uint64_t spilled_bytes, early_bytes;
    uint64_t keys;
};
/* Once a turn: hands over what there is room for. True when the thread has ended: then the report
 * is there, and the scribe is to be destroyed. */
bool scribe_tend(struct scribe *scribe, struct scribe_report *report);
/* More has changed before its turn than memory is meant for, and the thread is behind: nothing
 * should be applied for the time being. */
bool scribe_is_behind(struct scribe *scribe);
/* Its end is awaited from now on: it takes a share of processor and disk, the loop a larger one. */
void scribe_hurry(struct scribe *scribe);
/* The state is still being read, so that no other reading can begin. */
bool scribe_reads(const struct scribe *scribe);
/* Nobody wants the file any more: it ends soon. */
void scribe_give_up(struct scribe *scribe);
/* Waits for the thread, if it has not ended. NULL is allowed. */
void scribe_destroy(struct scribe *scribe);

struct scribe_progress {
    uint64_t keys, keys_taken;
    uint64_t kept_keys;   /* of these, flushed and still held */
    uint64_t early_bytes; /* copied because they were about to change */
    uint64_t written;     /* bytes of the file */
    uint64_t memory;      /* of the buffers, and of what the view holds beside the state; bytes */
};
struct scribe_progress scribe_progress(const struct scribe *scribe);
