/* aof_import.c: see aof_import.h. */
#include "src/server/persistence/aof_import.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/server/state/server_state.h"
#include "storages/snapshot/aof_read.h"

static const char manifest_end[] = ".manifest";

static bool is_manifest(const char *name) {
    size_t size = strlen(name), end = sizeof(manifest_end) - 1;
    return size > end && strcmp(name + size - end, manifest_end) == 0;
}

static bool has_files(const char *directory) {
    DIR *listing = opendir(directory);
    if (listing == NULL) return false;
    const struct dirent *entry;
    do
        entry = readdir(listing);
    while (entry != NULL && entry->d_name[0] == '.');
    closedir(listing);
    return entry != NULL;
}

/* A file that may not be examined counts: reading it fails, so the node does not start empty. */
static bool is_filled_file(const char *name) {
    struct stat status;
    if (name[0] == '\0') return false;
    if (stat(name, &status) != 0) return errno == EACCES;
    return S_ISREG(status.st_mode) && status.st_size > 0;
}

bool aof_import_choose(struct server *server, struct buffer *error) {
    const struct config *config = &server->config;
    const char *folder = CONFIG_STRING(config, APPENDDIRNAME);
    const char *file = CONFIG_STRING(config, APPENDFILENAME);
    const char *dump = CONFIG_STRING(config, DBFILENAME);
    char *name = server->redis_log_name;
    size_t size = sizeof(server->redis_log_name);
    server->redis_log = NULL;
    if ((size_t)snprintf(name, size, "%s/%s%s", folder, file, manifest_end) >= size) name[0] = '\0';
    if (!is_filled_file(name)) {
        if (folder[0] != '\0' && has_files(folder)) {
            buffer_append_format(error,
                                 "%s contains the Redis AOF %s without its manifest: restore the "
                                 "manifest or move %s away, then restart; or choose another --dir",
                                 server->directory, folder, folder);
            return false;
        }
        if (!is_filled_file(file)) return true;
        snprintf(name, size, "%s", file);
    }
    bool has_dump = is_filled_file(dump), is_said = CONFIG_IS_GIVEN(config, APPENDONLY);
    if (!is_said && has_dump) {
        buffer_append_format(
            error,
            "%s contains both %s and %s from Redis, and one may be stale: set appendonly yes to "
            "import the first, or appendonly no to import the second",
            server->directory, name, dump);
        return false;
    }
    if (is_said && !CONFIG_IS_ON(config, APPENDONLY) && has_dump) return true;
    server->redis_log = name;
    return true;
}

/* --- its parts -------------------------------------------------------------------------------- */

static bool read_manifest(const char *name, struct buffer *text) {
    enum { SIZE_MAX_OF_MANIFEST = 1 << 20 };
    int fd = open(name, O_RDONLY | O_CLOEXEC);
    ssize_t count =
        fd < 0 ? -1 : read(fd, buffer_reserve(text, SIZE_MAX_OF_MANIFEST), SIZE_MAX_OF_MANIFEST);
    if (fd >= 0) close(fd);
    if (count > 0) text->size += (size_t)count;
    return count >= 0;
}

/* A lack of permission is reported when the file is opened. */
static bool file_size(const char *path, uint64_t *size) {
    struct stat status;
    bool is_known = stat(path, &status) == 0;
    *size = is_known ? (uint64_t)status.st_size : 0;
    return is_known || errno == EACCES;
}

/* Names of files that stand beside the manifest become paths. */
static bool find_part(const char *manifest, struct aof_part *part, uint64_t *size,
                      struct buffer *wrong) {
    uint64_t part_size;
    char path[sizeof(part->name)];
    const char *slash = strrchr(manifest, '/');
    int folder = slash == NULL ? 0 : (int)(slash + 1 - manifest);
    int length = snprintf(path, sizeof(path), "%.*s%s", folder, manifest, part->name);
    if (length < 0 || (size_t)length >= sizeof(path) || !file_size(path, &part_size)) {
        buffer_append_format(wrong, "its %s: %s", part->name, strerror(errno));
        return false;
    }
    memcpy(part->name, path, sizeof(path));
    *size += part_size;
    return true;
}

bool aof_import_parts(const char *name, struct buffer *parts, uint64_t *size,
                      struct buffer *wrong) {
    struct buffer text = {0};
    const char *complaint = NULL;
    *size = 0;
    if (!is_manifest(name)) {
        struct aof_part part = {0};
        snprintf(part.name, sizeof(part.name), "%s", name);
        buffer_append(parts, &part, sizeof(part));
    } else if (!read_manifest(name, &text)) {
        complaint = strerror(errno);
    } else {
        complaint = aof_read_manifest(buffer_bytes(&text), parts);
    }
    buffer_clear(&text);
    if (complaint != NULL) buffer_append_format(wrong, "%s", complaint);
    bool good = complaint == NULL;
    for (size_t at = 0; at < parts->size && good; at += sizeof(struct aof_part))
        good = find_part(is_manifest(name) ? name : "",
                         (struct aof_part *)(void *)(parts->data + at), size, wrong);
    return good;
}
