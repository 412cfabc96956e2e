/* disk.h: disk requests (raft/types/disk.h) carried out with system calls, off the event loop.
 *
 * One thread for each queue of the contract: a log thread (APPEND, REPLACE) takes all
 * that is waiting, writes it and syncs each file once; the file thread (WRITE, RENAME, REMOVE,
 * LIST) runs at low priority; so does the segment thread (CREATE), which writes zeros in slices so
 * that they never delay an append for long; the reader thread (READ) serves slow peers and the
 * recovery. Requests and completions pass through rings without a lock; only the loop's thread
 * calls the functions here.
 *
 * A write or sync of the log that fails ends the process with a line in the log: what the disk
 * holds then is unknown, and a second sync would not tell. But one that finds no room is tried
 * again until there is some, and disk_awaits_room() says so. */
#pragma once

#include "base/buffer.h"
#include "base/duration_buckets.h"
#include "raft/types/disk.h"
#include "src/server/os/log.h"

struct disk;

/* Opens the data directory, locks it and starts the threads. The lock is on the file `lock` in it,
 * belongs to this process and is not inherited by fork; so daemonize first, and open no other
 * descriptor on that file. `log` is lent for the life of the disk. On an error *problem says in a
 * line what is wrong and how to mend it: REFUSED (locked by another process), NOT_FOUND, IO. */
enum error disk_open(const char *directory, const struct log *log, struct disk **disk,
                     struct buffer *problem) MUST_USE;

/* For a node without files: an empty directory that discards what is written to it. It takes no
 * lock and starts no thread. */
struct disk *disk_open_null(const struct log *log);

/* Ends a refusal of the data directory. */
#define MEMORY_ONLY_HINT ". To keep the data only in memory, set raft-log no"

/* Waits for all open requests, ends the threads, unlocks. NULL is allowed. */
void disk_close(struct disk *disk);

/* Keeps files that the node no longer needs, in space that it gives back on demand (history.h).
 * The file thread and the segment thread call these functions. */
struct disk_keeper {
    /* The file is about to be removed, replaced or reused. */
    void (*release)(void *context, const char *name);
    /* `size` bytes are about to be allocated. Returns how many bytes it still keeps. */
    uint64_t (*make_room)(void *context, uint64_t size);
    /* The disk is full. Returns whether it has released anything. */
    bool (*give_up)(void *context);
    void *context;
};
/* Before the first request. */
void disk_set_keeper(struct disk *disk, const struct disk_keeper *keeper);

/* Readable while completions wait. */
int disk_descriptor(const struct disk *disk);

/* At most DISK_OPEN_MAX requests of one queue may be open. */
enum { DISK_OPEN_MAX = 256 };
void disk_submit(struct disk *disk, const struct disk_request *request);

/* Carries out a small APPEND without a sync on the calling thread, which a frozen volume then
 * blocks. True: it is written, and has no completion. False: pass the request to disk_submit().
 * That is the answer for any other request, while a log queue has an open one, for the first APPEND
 * to a file, if the disk is full, and for a while after a slow write. */
bool disk_append_inline(struct disk *disk, const struct disk_request *request) MUST_USE;

/* The next completion; what it points to is lent until the next call. Call it until it says false
 * whenever the descriptor is readable. */
bool disk_poll(struct disk *disk, struct disk_completion *completion);

/* Sleeps until a completion waits or the time is over: for start-up and shutdown, before and after
 * the event loop. */
void disk_wait(struct disk *disk, int timeout_ms);

/* An APPEND waits for room, and all behind it. The descriptor is readable when that changes. */
bool disk_awaits_room(const struct disk *disk);

/* From now on, the threads check that the file `node` and the log file in use still exist: a few
 * times a second, and before each request other than an APPEND. Once one is missing, no request is
 * carried out or completed any more, as on a disk that hangs, and the descriptor is readable. */
void disk_watch_files(struct disk *disk);
bool disk_files_are_deleted(const struct disk *disk);
/* Makes that check on the calling thread, which it may block. */
bool disk_find_deleted_files(struct disk *disk);
/* The same, and it looks for the snapshot and older log files, as the periodic check does. */
void disk_check_files(struct disk *disk);
/* Whether the snapshot was missing then, and has not been written since. */
bool disk_lacks_snapshot(const struct disk *disk);
/* The first older log file that was missing then; 0: none. This node may have removed it itself. */
uint64_t disk_missing_segment(const struct disk *disk);
/* Later checks begin with this log file; 0: they look for none. */
void disk_check_segments_from(struct disk *disk, uint64_t sequence);

/* Whether a CREATE may take seconds so that appends hardly notice it. Initially it may not. The
 * change also affects a CREATE that is running. */
void disk_pace_zeros(struct disk *disk, bool is_paced);

/* The last request that completed with ERROR_IO. Such failures are also logged. */
struct disk_failure {
    int error_number; /* 0: there was none */
    char name[DISK_NAME_SIZE];
};
struct disk_failure disk_last_failure(struct disk *disk);

/* Requests submitted and not yet polled. */
uint32_t disk_open_requests(const struct disk *disk);

/* The APPENDs so far. Any thread may call this. */
uint64_t disk_append_count(const struct disk *disk);

struct disk_figures {
    uint64_t appends, append_bytes, syncs, reads, read_bytes;
    uint64_t sync_us_last, sync_us_max;
};
struct disk_figures disk_figures(const struct disk *disk);
/* So long, in us, `percent` of the log's syncs took at most, since the start or the last reset. */
uint64_t disk_sync_us(const struct disk *disk, double percent);
void disk_reset_sync_times(struct disk *disk);
/* The same syncs since start-up, for metrics. Never reset. */
const struct duration_buckets *disk_sync_durations(const struct disk *disk);
