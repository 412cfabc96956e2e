/* directory.c: see directory.h. */
#include "src/admin/backup/directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "src/admin/files.h"
#include "src/admin/terminal.h"

#define HIDDEN ".backup-partial-"

enum { HOUR_SECONDS = 3600, READ_BYTES = 256 << 10 };

static const char *error_of(const char *action, const char *path) {
    return formatted("cannot %s %s: %s", action, path, strerror(errno));
}

/* --- Writing and deleting --------------------------------------------------------------------- */

static bool make_directories(const char *path) {
    if (access(path, F_OK) == 0 || errno != ENOENT) return true;
    const char *slash = strrchr(path, '/');
    const char *parent =
        slash == NULL ? "." : formatted("%.*s", slash == path ? 1 : (int)(slash - path), path);
    if (strcmp(parent, path) == 0 || !make_directories(parent)) return false;
    if (mkdir(path, 0700) != 0 && errno != EEXIST) return false;
    return file_sync_folder(parent) || errno == EACCES;
}

static bool remove_at(int parent, const char *name) {
    if (unlinkat(parent, name, 0) == 0 || errno == ENOENT) return true;
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) return false;
    _Alignas(struct dirent64) char entries[4096];
    for (ssize_t size; (size = getdents64(fd, entries, sizeof(entries))) > 0;)
        for (char *at = entries; at < entries + size; at += ((struct dirent64 *)at)->d_reclen) {
            const char *entry = ((struct dirent64 *)at)->d_name;
            if (strcmp(entry, ".") != 0 && strcmp(entry, "..") != 0) remove_at(fd, entry);
        }
    close(fd);
    return unlinkat(parent, name, AT_REMOVEDIR) == 0 || errno == ENOENT;
}

bool directory_remove(const char *path) {
    return remove_at(AT_FDCWD, path);
}

/* Another run may have been faster. */
static bool discard(const char *directory, const char *path) {
    const char *hidden = formatted("%s/" HIDDEN "%s", directory, strrchr(path, '/') + 1);
    return file_rename(path, hidden) ? directory_remove(hidden) : errno == ENOENT;
}

static void discard_abandoned(const char *directory, const char *pattern, time_t age_seconds) {
    struct stat status;
    for (const char *const *path = file_list(directory, pattern); *path != NULL; path++)
        if (lstat(*path, &status) == 0 && status.st_mtime < time(NULL) - age_seconds &&
            access(*path, W_OK) == 0)
            discard(directory, *path);
}

/* A running backup touches its folder all the time. The script of 0.24 does not. */
const char *directory_begin(const char *directory, const char **folder) {
    if (directory[0] != '\0' && !make_directories(directory)) return error_of("create", directory);
    discard_abandoned(directory, HIDDEN "*", HOUR_SECONDS);
    discard_abandoned(directory, "backup-??????.partial", 24 * HOUR_SECONDS);
    *folder = mkdtemp((char *)formatted("%s/" HIDDEN "XXXXXX", directory));
    return *folder == NULL ? error_of("write to", directory) : NULL;
}

const char *directory_write(const char *folder, const char *name, struct bytes text) {
    const char *path = formatted("%s/%s", folder, name);
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) return error_of("write", path);
    bool is_written = dprintf(fd, "%.*s", SPAN(text)) >= 0 && fsync(fd) == 0;
    return close(fd) == 0 && is_written ? NULL : error_of("write", path);
}

const char *directory_publish(const char *directory, const char *folder, const char *path) {
    if (file_sync_folder(folder) && file_rename(folder, path)) return NULL;
    const char *error = error_of("write", path);
    if (access(folder, F_OK) != 0) discard(directory, path); /* Only the sync has failed. */
    return error;
}

static int compare_paths(const void *a, const void *b) {
    return backup_compare_names(strrchr(*(const char *const *)a, '/') + 1,
                                strrchr(*(const char *const *)b, '/') + 1);
}

const char *const *directory_list(const char *directory, bool with_files) {
    static struct buffer paths;
    paths.size = 0;
    for (const char *const *path = file_list(directory, "*.rdb"); with_files && *path != NULL;
         path++)
        buffer_append(&paths, path, sizeof(*path));
    size_t start = paths.size;
    for (const char *const *path = file_list(directory, BACKUP_NAME_PATTERN);; path++) {
        buffer_append(&paths, path, sizeof(*path));
        if (*path == NULL) break;
    }
    qsort(paths.data + start, (paths.size - start) / sizeof(char *) - 1, sizeof(char *),
          compare_paths);
    return (const char *const *)paths.data;
}

/* A backup that we may not read is another user's. */
static bool is_own(const char *path, const struct backup_description *own) {
    const char *description = formatted("%s/" BACKUP_DESCRIPTION, path);
    if (access(path, R_OK | W_OK | X_OK) != 0 ||
        (access(description, R_OK) != 0 && errno != ENOENT))
        return false;
    struct backup_description old = backup_describe(path);
    return !backup_is_foreign(&old, own);
}

const char *directory_prune(const char *directory, int64_t keep, const char *own_path,
                            const struct backup_description *own) {
    const char *const *paths = directory_list(directory, false);
    size_t count = 0, first_kept;
    while (paths[count] != NULL)
        count++;
    for (first_kept = count; first_kept > 0 && keep > 0;)
        keep -= is_own(paths[--first_kept], own);
    for (size_t i = 0; i < first_kept; i++) {
        if (strcmp(paths[i], own_path) == 0 || !is_own(paths[i], own)) continue;
        if (!discard(directory, paths[i])) return error_of("delete", paths[i]);
        progress("Deleted %s", paths[i]);
    }
    return NULL;
}

/* --- Reading ---------------------------------------------------------------------------------- */

struct source {
    int fd, error;
};

static bool read_piece(void *context, struct bytes *piece) {
    static char data[READ_BYTES];
    struct source *source = context;
    ssize_t size = source->error != 0 ? 0 : read(source->fd, data, sizeof(data));
    if (size < 0) source->error = errno;
    *piece = bytes_of(data, size > 0 ? (size_t)size : 0);
    return size > 0;
}

struct dump_scan directory_scan(const char *path, bool is_whole) {
    struct source source = {open(path, O_RDONLY | O_CLOEXEC)};
    if (source.fd < 0) source.error = errno;
    struct dump_scan scan = {.read = read_piece, .context = &source};
    if (dump_scan_head(&scan) && is_whole) dump_scan_rest(&scan);
    if (source.fd >= 0) close(source.fd);
    if (source.error != 0) scan.problem = formatted("cannot be read: %s", strerror(source.error));
    if (!is_whole) scan.keys = -1;
    scan.context = NULL;
    return scan;
}

bool directory_read_description(const char *backup, struct backup_description *description) {
    const char *path = formatted("%s/" BACKUP_DESCRIPTION, backup);
    *description = backup_description_parse(access(path, R_OK) == 0 ? file_read(path) : BYTES(""));
    return description->time_ms >= 0;
}

struct backup_description directory_keep_description(struct backup_description description) {
    description.ids = bytes_of_text(formatted("%.*s", SPAN(description.ids)));
    description.addresses = bytes_of_text(formatted("%.*s", SPAN(description.addresses)));
    return description;
}

static bool add_head(struct backup_contents *contents, const char *path) {
    struct dump_scan scan = directory_scan(path, false);
    return backup_contents_add(contents, &scan, NULL) == NULL;
}

struct backup_description backup_describe(const char *path) {
    struct backup_description description;
    struct backup_contents contents = {};
    struct stat status;
    const char *slash = strrchr(path, '/'), *name = slash == NULL ? path : slash + 1;
    bool is_file = stat(path, &status) == 0 && S_ISREG(status.st_mode);
    const char *backup = is_file ? formatted("%.*s.", (int)(name - path), path) : path;
    if ((!is_file || strcmp(name, "dump.rdb") == 0) &&
        directory_read_description(backup, &description))
        return description;
    while (!is_file &&
           add_head(&contents, formatted("%s/shard-%zu.rdb", path, contents.file_count)))
        continue;
    if (contents.file_count == 0 &&
        !add_head(&contents, is_file ? path : formatted("%s/dump.rdb", path)))
        contents.keys = -1;
    description = directory_keep_description(backup_contents_describe(&contents));
    backup_contents_clear(&contents);
    /* The file of a quiet node may be much older than its backup. */
    struct tm time = {};
    if (strptime(name, "backup-%Y%m%dT%H%M%SZ", &time) != NULL)
        description.time_ms = (int64_t)timegm(&time) * 1000;
    return description;
}
