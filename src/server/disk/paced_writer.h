/* paced_writer.h: a large file, written so that the log's writes hardly wait for it.
 *
 * A write of the log that meets a piece of the file on its way to the disk comes behind it. So the
 * pieces are small, each is on the disk before the next one comes, and between two of them the log,
 * if it is being written, gets more time than the piece took. Each MiB is synced, even in a hurry:
 * a sync of the log flushes the device's whole write cache, so little may be left there.
 *
 * The pieces pass by the page cache, where the file system lets them: it has better things to hold,
 * and its new pages would cost more than all else about the file. */
#pragma once

#include "src/server/disk/disk.h"

enum { PACED_WRITER_PIECE = 128 << 10 }; /* bytes */

struct paced_writer {
    int fd;
    uint64_t size;           /* of the file so far */
    const struct disk *disk; /* the log's */
    uint64_t appends;        /* to the log, when that was last looked at */
    char *room;              /* for what is not written yet: the last `used` bytes of `size` */
    size_t used;
};

/* The file is empty, and stays the caller's to sync and to close. */
void paced_writer_begin(struct paced_writer *paced, int fd, const struct disk *disk);
/* Adds a copy of the bytes at the file's end. `hurries`: others wait for this file, so that it does
 * not wait for the log; from then on all that follow do. False: errno tells why. */
bool paced_writer_write(struct paced_writer *paced, struct bytes bytes, bool hurries) MUST_USE;
/* Writes what is left. False: errno tells why. */
bool paced_writer_finish(struct paced_writer *paced) MUST_USE;
void paced_writer_clear(struct paced_writer *paced); /* a zeroed one is clear */
