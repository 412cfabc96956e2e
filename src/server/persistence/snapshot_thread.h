/* snapshot_thread.h: the file of a snapshot, or only the digest of the state, made while the loop
 * goes on.
 *
 * The loop records the state piece by piece (src/replica/state/snapshot.h), between two log
 * entries; a thread makes the file of it. Pieces go through a ring of a fixed number of buffers.
 * Neither side takes a lock or waits for the other: the loop sees whether a buffer is free, and the
 * thread, which may get little of the processor, sleeps when there is nothing to do. Each frees
 * what it allocated. */
#pragma once

#include "src/server/state/server_state.h"

struct snapshot_thread;

struct snapshot_thread_options {
    const char *name; /* of the file, which is synced at its end; NULL: none is wanted */
    bool compress;
    const struct disk *disk; /* the log's: the file is written beside it */
    size_t memory_max;       /* of what changes before its turn, bytes: the rest goes to a file */
    /* Unless it is 0, that file is in memory. The work fails with ERROR_FULL when both files
     * together exceed so many bytes. */
    uint64_t memory_files_max;
    struct ev_loop *loop;
    struct ev_async
        *watcher; /* of the owner: woken when there is something for snapshot_thread_tend() */
};

/* The writer is the snapshot thread's from now on. NULL: there is no thread; then it is gone, too.
 */
struct snapshot_thread *snapshot_thread_start(struct snapshot_writer *writer,
                                              const struct snapshot_thread_options *options);

struct snapshot_thread_report {
    enum error error; /* CANCELLED: it was given up, or the state was replaced */
    int error_number; /* errno */
    uint64_t size;    /* of the file, bytes */
    uint64_t digest;  /* replica_full_digest() of the state */
    uint64_t spilled_bytes, early_bytes;
    uint64_t keys;
    uint64_t cost_us; /* the CPU time of the thread, and the time that the loop spent reading */
};
/* Once a turn: hands over what there is room for. True when the thread has ended: then the report
 * is there, and the snapshot thread is to be destroyed. */
bool snapshot_thread_tend(struct snapshot_thread *snapshot, struct snapshot_thread_report *report);
/* More has changed before its turn than memory is meant for, and the thread is behind; or the
 * process `lacks_memory` for further changes; or a large state outside the keys is being read.
 * Nothing should be applied for the time being. */
bool snapshot_thread_is_behind(struct snapshot_thread *snapshot, bool lacks_memory);
/* Its end is awaited from now on: it takes a share of processor and disk, the loop a larger one. */
void snapshot_thread_hurry(struct snapshot_thread *snapshot);
/* The state is still being read, so that no other reading can begin. */
bool snapshot_thread_reads(const struct snapshot_thread *snapshot);
/* Nobody wants the file any more: it ends soon. */
void snapshot_thread_give_up(struct snapshot_thread *snapshot);
/* Waits for the thread, if it has not ended. NULL is allowed. */
void snapshot_thread_destroy(struct snapshot_thread *snapshot);

struct snapshot_thread_progress {
    uint64_t keys, keys_taken;
    uint64_t kept_keys;    /* of these, flushed and still held */
    uint64_t early_bytes;  /* copied because they were about to change */
    uint64_t written;      /* bytes of the file */
    uint64_t ring_bytes;   /* of the buffers between the loop and the thread */
    uint64_t memory;       /* that, and the copies that wait in the view; bytes */
    uint64_t memory_files; /* bytes; see memory_files_max */
    bool has_overflowed;   /* as in struct view_figures */
};
struct snapshot_thread_progress snapshot_thread_progress(const struct snapshot_thread *snapshot);
