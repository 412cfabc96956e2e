/* graph_io.c: see graph_io.h. */
#include "src/server/search/graph_io.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "src/server/disk/own_files.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/open_file.h"
#include "src/server/os/shrink.h"

enum { READ_PIECE = 1 << 20, PATH_SIZE = 64, NAME_DIGITS = 16, LEFT_FOR_LOG = 64 << 20 };

#define TEMPORARY_NAME "hamok-graph.tmp"
static const char temporary_path[] = GRAPHS_DIRECTORY "/" TEMPORARY_NAME;

static const char *path_of(uint64_t file, char path[static PATH_SIZE]) {
    snprintf(path, PATH_SIZE, GRAPHS_DIRECTORY "/%0*llx", NAME_DIGITS, (unsigned long long)file);
    return path;
}

static bool open_as(struct graph_io *io, const char *path, int flags) {
    io->fd = open_file(AT_FDCWD, path, flags | O_CLOEXEC);
    return io->is_open = io->fd >= 0;
}

static void remove_file(int directory, const char *name) {
    int old = shrink_open(directory, name);
    (void)unlinkat(directory, name, 0);
    shrink_begin(old);
}

void graph_io_read(struct graph_io *io) {
    char path[PATH_SIZE];
    ssize_t count = -1;
    if (io->is_open || open_as(io, path_of(io->file, path), O_RDONLY))
        count = read(io->fd, buffer_reserve(&io->data, READ_PIECE), READ_PIECE);
    if (count < 0) io->error = errno;
    io->is_last = count == 0;
    if (count > 0) io->data.size += (size_t)count;
}

static bool has_room(uint64_t size) {
    struct statvfs disk;
    if (statvfs(".", &disk) != 0 || (uint64_t)disk.f_bavail * disk.f_frsize >= size + LEFT_FOR_LOG)
        return true;
    errno = ENOSPC;
    return false;
}

static bool create(struct graph_io *io) {
    if (!has_room(io->expected_size) || (mkdir(GRAPHS_DIRECTORY, 0700) != 0 && errno != EEXIST) ||
        !open_as(io, temporary_path, O_WRONLY | O_CREAT | O_TRUNC))
        return false;
    io->is_temporary = true;
    paced_writer_begin(&io->writer, io->fd, io->disk);
    return true;
}

/* Without the sync, a power failure could replace a good file with an empty one. The rename
 * may be lost, because a graph is disposable: the node can build it again. */
static bool put_in_place(struct graph_io *io) {
    if (!paced_writer_finish(&io->writer) || fdatasync(io->fd) != 0) return false;
    char path[PATH_SIZE];
    int old = shrink_open(AT_FDCWD, path_of(io->file, path));
    io->is_temporary = !file_move_unsynced(temporary_path, path);
    int error = errno;
    shrink_begin(old);
    errno = error;
    return !io->is_temporary;
}

void graph_io_write(struct graph_io *io) {
    if (!(io->is_open || create(io)) || !has_room(io->data.size) ||
        !paced_writer_write(&io->writer, buffer_bytes(&io->data), false) ||
        (io->is_last && !put_in_place(io)))
        io->error = errno;
    io->data.size = 0;
}

void graph_io_close(struct graph_io *io) {
    paced_writer_clear(&io->writer);
    if (io->is_open) close(io->fd);
    if (io->is_temporary) remove_file(AT_FDCWD, temporary_path);
    io->is_open = io->is_temporary = false;
}

/* A file with any other name is the user's. */
static bool is_obsolete(const struct buffer *files, const char *name) {
    if (strspn(name, "0123456789abcdef") != NAME_DIGITS || name[NAME_DIGITS] != '\0')
        return strcmp(name, TEMPORARY_NAME) == 0;
    uint64_t file = strtoull(name, NULL, 16);
    for (size_t at = 0; at < files->size; at += sizeof(file))
        if (load_u64(files->data + at) == file) return false;
    return true;
}

void graph_io_clean(struct graph_io *io) {
    DIR *directory = opendir(GRAPHS_DIRECTORY);
    if (directory == NULL) return;
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;)
        if (is_obsolete(&io->data, entry->d_name)) remove_file(dirfd(directory), entry->d_name);
    closedir(directory);
    if (io->data.size == 0) (void)rmdir(GRAPHS_DIRECTORY);
}
