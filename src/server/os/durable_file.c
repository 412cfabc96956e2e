/* durable_file.c: see durable_file.h. */
#include "src/server/os/durable_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/server/os/open_file.h"

static void close_keeping_errno(int fd) {
    int reason = errno;
    close(fd);
    errno = reason;
}

/* --- directories ------------------------------------------------------------------------------ */

bool directory_has_no_sync(int error) {
    return error == EINVAL || error == EOPNOTSUPP || error == ENOSYS;
}

bool directory_sync(int fd) {
    return fsync(fd) == 0 || directory_has_no_sync(errno);
}

bool file_sync_directory(const char *path) {
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) return false;
    bool is_synced = directory_sync(fd);
    close_keeping_errno(fd);
    return is_synced;
}

/* Includes the last slash. Empty for a name in the working directory. */
static struct bytes parent_of(const char *path) {
    const char *slash = strrchr(path, '/');
    return bytes_of(path, slash == NULL ? 0 : (size_t)(slash + 1 - path));
}

/* The kernel has accepted `path`, so it is shorter than PATH_MAX. */
static bool sync_parent(const char *path) {
    char parent[PATH_MAX];
    snprintf(parent, sizeof(parent), "%.*s.", (int)parent_of(path).size, path);
    return file_sync_directory(parent);
}

/* --- moving ----------------------------------------------------------------------------------- */

bool file_exists(const char *path) {
    struct stat status;
    return path[0] != '\0' && lstat(path, &status) == 0;
}

bool file_can_write(const char *path) {
    struct stat status;
    if (stat(path, &status) == 0) {
        errno = EISDIR;
        return !S_ISDIR(status.st_mode) && access(path, W_OK) == 0;
    }
    if (errno != ENOENT) return false;
    const char *slash = strrchr(path, '/');
    char parent[PATH_MAX];
    snprintf(parent, sizeof(parent), "%.*s.", slash == NULL ? 0 : (int)(slash - path + 1), path);
    return access(parent, W_OK | X_OK) == 0;
}

bool file_move(const char *from, const char *to) {
    return rename(from, to) == 0 && sync_parent(to) &&
           (bytes_equal(parent_of(from), parent_of(to)) || sync_parent(from));
}

bool file_move_unsynced(const char *from, const char *to) {
    return rename(from, to) == 0;
}

int file_move_all(const char *from, const char *to, struct file_filter filter) {
    struct dirent **entries;
    int found = scandir(from, &entries, NULL, NULL), count = 0;
    if (found < 0) return -1;
    for (int i = 0; i < found; i++) {
        char old[FILE_PATH_SIZE], new[FILE_PATH_SIZE];
        const char *name = entries[i]->d_name;
        snprintf(old, sizeof(old), "%s/%s", from, name);
        snprintf(new, sizeof(new), "%s/%s", to, name);
        bool moves = count >= 0 && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
                     (filter.is_wanted == NULL || filter.is_wanted(filter.context, name)) &&
                     !file_exists(new);
        if (moves) count = rename(old, new) == 0 ? count + 1 : -1;
        free(entries[i]);
    }
    free(entries);
    return count >= 0 && file_sync_directory(to) && file_sync_directory(from) ? count : -1;
}

bool file_give_free_name(const char *name, const char *head, const char *tail,
                         char free_name[static FILE_PATH_SIZE]) {
    unsigned number = 1;
    do
        snprintf(free_name, FILE_PATH_SIZE, "%s-%u%s", head, number++, tail);
    while (file_exists(free_name));
    return file_move(name, free_name);
}

/* --- replacing -------------------------------------------------------------------------------- */

static int open_empty(const char *path, mode_t mode) {
    return open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
}

bool durable_file_begin(struct durable_file *file, const char *temporary, mode_t mode) {
    file->fd = open_empty(temporary, mode);
    file->temporary = file->fd < 0 ? NULL : temporary;
    return file->fd >= 0;
}

bool durable_file_commit(struct durable_file *file, const char *path) {
    CHECK(file->temporary != NULL);
    if (fsync(file->fd) != 0 || rename(file->temporary, path) != 0) {
        durable_file_discard(file);
        return false;
    }
    close(file->fd); /* The directory may need the last free descriptor. */
    *file = (struct durable_file){.fd = -1};
    return sync_parent(path);
}

void durable_file_discard(struct durable_file *file) {
    if (file->temporary == NULL) return;
    int reason = errno;
    if (file->fd >= 0) close(file->fd);
    unlink(file->temporary);
    *file = (struct durable_file){.fd = -1};
    errno = reason;
}

bool durable_file_replace(const char *path, struct bytes text, const char *temporary, mode_t mode) {
    struct durable_file file;
    bool is_done = durable_file_begin(&file, temporary, mode) && write_all(file.fd, text) &&
                   durable_file_commit(&file, path);
    durable_file_discard(&file);
    return is_done;
}

bool durable_file_overwrite(const char *path, struct bytes text, mode_t mode) {
    int fd = open_empty(path, mode);
    if (fd < 0) return false;
    bool is_written = write_all(fd, text) && fsync(fd) == 0;
    close_keeping_errno(fd);
    return is_written && sync_parent(path);
}
