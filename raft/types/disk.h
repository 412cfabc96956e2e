/* disk.h: the calls of the pure code on a disk, as values.
 *
 * The journal, founding and snapshots emit disk requests; whoever drives the node carries them out:
 * the server with its log, file and reader threads (src/server/disk/disk.h), the simulator on a
 * simulated disk (tests/simulator/disk.h). A completion comes back with the request's number.
 *
 * Order: APPEND and REPLACE requests with the same `queue` complete in the order in which they were
 * submitted; so do WRITE, RENAME, REMOVE and LIST among themselves; so do CREATEs, which may take
 * seconds; so do READs. Between queues there is no order: an emitter that needs one waits for the
 * completion.
 *
 * APPENDs that are open in different queues must name the same file, and must not share a block. An
 * APPEND with `sync` makes itself and the earlier ones of its queue durable. If it has no spans, it
 * also covers all that had completed when it was submitted.
 *
 * CREATE and REPLACE are atomic: they work on the name with ".new" behind it and rename at the end,
 * so a file is never seen half made under its own name. What a crash leaves under ".new" means
 * nothing and is overwritten by the next such call; a REPLACE leaves room there on purpose, so that
 * the next small one of that name needs none of a disk that is full by then. A file that is too
 * large to be handed over at once is made by WRITEs under a temporary name of the emitter's, the
 * last one with `sync`, and a RENAME. Without a sync a loss of power leaves any part of it, or
 * nothing, even behind a RENAME.
 *
 * A RENAME or REMOVE that fails has done nothing, a CREATE has left the name as it was. Where that
 * is not certain, because the directory could not be synced, whoever carries them out ends the
 * process; so it does when a REPLACE fails other than for want of room.
 *
 * From an APPEND's offset on its file holds zeros, as far as the end of the block of
 * DISK_APPEND_BLOCK bytes in which the APPEND ends: whoever carries it out may write whole blocks.
 * In a segment that has cells (sector_stamps.h) it reads as zeros there; offset and spans are the
 * log's, and whoever carries it out seals the cells.
 *
 * A CREATE may use the room of a file that is wanted no more: `old`, of the same size. Then the new
 * one holds the spans, and behind them whatever was there. If that can't be, because the old one is
 * gone, or somebody else may still read it, it is made of zeros as ever. The old name is gone in
 * any case; if the CREATE fails, it may be.
 *
 * A RENAME with `old` gives that name to the file that it replaces, if the file system allows it.
 * After a crash the name may be missing, or be there although nothing was replaced.
 *
 * Files are named relative to the data directory. Offsets and sizes are in bytes. The request is
 * copied when it is submitted; what it points to (spans and their bytes, the memory to read into)
 * is lent until the completion. */
#pragma once

#include "base/bytes.h"
#include "base/error.h"

enum disk_call {
    DISK_APPEND,  /* write the spans at offset of an existing file */
    DISK_CREATE,  /* a file of `size` bytes: the spans, then zeros really written, or what `old`
                     had; synced */
    DISK_REPLACE, /* a file of exactly the spans takes the place of the one there was; synced */
    DISK_WRITE,   /* write the spans at offset; the file is made, or grows, if need be; all that
                     was ever written to it durable, if `sync` */
    DISK_RENAME,  /* name -> target, in whose place it comes; the directory synced */
    DISK_REMOVE,  /* unlink and sync the directory */
    DISK_READ,    /* size bytes at offset into `into`; fewer at the end of the file */
    DISK_LIST,    /* names and sizes of the directory's plain files, and the free space */
};

enum { DISK_APPEND_BLOCK = 4096, DISK_LOG_QUEUES = 4 };

/* With room for the zero byte and ".new". */
enum { DISK_NAME_SIZE = 40 };

struct disk_request {
    uint64_t number; /* of the emitter's choosing; the journal's are below 2^63, others above */
    enum disk_call call;
    bool sync;     /* APPEND, WRITE: false leaves the bytes in the page cache */
    uint8_t queue; /* APPEND: below DISK_LOG_QUEUES */
    char name[DISK_NAME_SIZE];
    char target[DISK_NAME_SIZE]; /* RENAME */
    char old[DISK_NAME_SIZE];    /* CREATE, RENAME: empty: none */
    uint64_t sequence;           /* APPEND: of a segment that has cells; 0: it has none */
    uint64_t offset;             /* APPEND, WRITE, READ */
    uint64_t size;               /* CREATE, READ */
    char *into;                  /* READ */
    const struct bytes *spans;
    uint32_t span_count;
};

struct disk_file {
    char name[DISK_NAME_SIZE];
    uint64_t size;
};

struct disk_completion {
    uint64_t number;
    enum error error; /* DISK_FULL, IO, NOT_FOUND (READ, RENAME, REMOVE) */
    uint64_t size;    /* READ: how many bytes were read */
    uint64_t sync_us; /* APPEND: the time to write and sync it; 0: it had no sync of its own */
    const struct disk_file *files; /* LIST: lent for the time of the call; longer names left out */
    uint32_t file_count;
    bool has_free_bytes; /* LIST: the file system reports its free space */
    uint64_t free_bytes;
};
