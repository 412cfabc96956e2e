/* files.c: see files.h. */
#include "src/admin/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buffer.h"
#include "src/admin/core/text.h"
#include "src/admin/terminal.h"

enum { FILE_BYTES_MAX = 16 << 20, PIECE_BYTES = 4096 };

struct bytes file_read_from(int fd, const char *name) {
    static struct buffer kept; /* keeps the texts reachable for a leak checker */
    struct buffer text = {0};
    ssize_t size = -1;
    while (fd >= 0 && text.size < FILE_BYTES_MAX &&
           (size = read(fd, buffer_reserve(&text, PIECE_BYTES), PIECE_BYTES)) > 0)
        text.size += (size_t)size;
    int error = size < 0 ? errno : size > 0 ? EFBIG : 0;
    buffer_append_byte(&text, '\0');
    buffer_append(&kept, &text, sizeof(text));
    if (error != 0)
        misuse("check the path, and run hamok as the file's owner", "cannot read %s: %s", name,
               strerror(error));
    return bytes_of(text.data, text.size - 1);
}

struct bytes file_read(const char *path) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT) return (struct bytes){0};
    struct bytes text = file_read_from(fd, path);
    close(fd);
    return text;
}

const char *const *file_list(const char *directory, const char *pattern) {
    static struct buffer paths;
    struct dirent **entries = NULL;
    int count = scandir(directory, &entries, NULL, alphasort);
    paths.size = 0;
    for (int i = 0; i < count; i++) {
        const char *path = formatted("%s/%s", directory, entries[i]->d_name);
        if (fnmatch(pattern, entries[i]->d_name, FNM_EXTMATCH) == 0)
            buffer_append(&paths, &path, sizeof(path));
        free(entries[i]);
    }
    free(entries);
    buffer_append(&paths, &(const char *){NULL}, sizeof(const char *));
    return (const char *const *)paths.data;
}

static bool write_new(const char *path, struct bytes text, const struct stat *directory) {
    unlink(path); /* left by a run that was killed */
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) return false;
    ssize_t size = 0;
    while (text.size > 0 && (size = write(fd, text.data, text.size)) > 0)
        text = bytes_slice(text, (size_t)size, SIZE_MAX);
    /* After sudo, the directory's owner must still be able to read it. */
    bool is_written = text.size == 0 &&
                      (geteuid() != 0 || fchown(fd, directory->st_uid, directory->st_gid) == 0) &&
                      fsync(fd) == 0;
    return close(fd) == 0 && is_written;
}

/* Some network file systems cannot sync a directory. */
bool file_sync_folder(const char *path) {
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_synced = fd >= 0 && (fsync(fd) == 0 || errno == EINVAL);
    if (fd >= 0) close(fd);
    return is_synced;
}

static const char *parent_of(const char *path) {
    const char *slash = strrchr(path, '/');
    return slash == NULL ? "." : formatted("%.*s/", (int)(slash - path), path);
}

bool file_rename(const char *from, const char *to) {
    return rename(from, to) == 0 && file_sync_folder(parent_of(to));
}

void file_replace(const char *path, struct bytes text) {
    const char *temporary = formatted("%s.new", path);
    struct stat directory;
    if (stat(parent_of(path), &directory) == 0 && write_new(temporary, text, &directory) &&
        file_rename(temporary, path))
        return;
    const char *error = strerror(errno);
    unlink(temporary);
    fail("check the permissions and the free space, and repeat the command", "cannot write %s: %s",
         path, error);
}

void file_remove(const char *path) {
    if (unlink(path) != 0 && errno != ENOENT)
        fail("delete it yourself", "cannot delete %s: %s", path, strerror(errno));
}
