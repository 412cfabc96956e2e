/* graph_io.h: the file system calls for the files of vector graphs. They may block, so they run on
 * a job's thread. The files are a cache: any of them may be lost, old or corrupt. */
#pragma once

#include "src/server/disk/paced_writer.h"

struct graph_io {
    const struct disk *disk;
    uint64_t file, expected_size;
    struct buffer data;
    bool is_last; /* `data` ends where the file ends */
    int error;    /* an errno, or 0 */

    /* The remaining members are private. */
    bool is_open, is_temporary;
    int fd;
    struct paced_writer writer;
};

/* Appends the next piece of the file to `data`. */
void graph_io_read(struct graph_io *io);
/* Writes and empties `data`. The last piece replaces the old file. */
void graph_io_write(struct graph_io *io);
/* Also removes a file that was not completely written. */
void graph_io_close(struct graph_io *io);
/* Removes all files but those whose numbers are in `data`, 64 bits each. */
void graph_io_clean(struct graph_io *io);
