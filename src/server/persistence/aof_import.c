/* aof_import.c: see aof_import.h. */
#include "src/server/persistence/aof_import.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "src/server/disk/known_dumps.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"
#include "src/server/state/server_state.h"
#include "storages/snapshot/aof_read.h"

static const char manifest_end[] = ".manifest";

/* Redis prints it as the name of a missing file, or of an unknown command. Stubs are recognized by
 * their contents, so the text must stay. */
#define NOTICE                                                                                     \
    "OUTDATED AOF: Hamok has later writes. Run SHUTDOWN SAVE on Hamok, and start Redis with "      \
    "appendonly no. For the old data, rename the *" AOF_RETIRED_SUFFIX " file back"
static const char manifest_stub[] = "file \"" NOTICE "\" seq 1 type b\n";
static const char file_stub[] = "*1\r\n$151\r\n" NOTICE "\r\n";
_Static_assert(sizeof(NOTICE) - 1 == 151, "the length in file_stub");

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

static struct bytes stub_of(const char *path) {
    return bytes_of_text(is_manifest(path) ? manifest_stub : file_stub);
}

static bool is_stub(const char *path) {
    struct stat status;
    if (stat(path, &status) != 0 || (size_t)status.st_size != stub_of(path).size) return false;
    struct buffer text = {0};
    bool is_equal = text_file_read(path, &text) && bytes_equal(buffer_bytes(&text), stub_of(path));
    buffer_clear(&text);
    return is_equal;
}

static void name_manifest(const struct config *config, char *name, size_t size) {
    if ((size_t)snprintf(name, size, "%s/%s%s", CONFIG_STRING(config, APPENDDIRNAME),
                         CONFIG_STRING(config, APPENDFILENAME), manifest_end) >= size)
        name[0] = '\0';
}

bool aof_import_choose(struct server *server, struct buffer *error) {
    const struct config *config = &server->config;
    const char *folder = CONFIG_STRING(config, APPENDDIRNAME);
    const char *file = CONFIG_STRING(config, APPENDFILENAME);
    const char *dump = CONFIG_STRING(config, DBFILENAME);
    char *name = server->redis_log_name;
    size_t size = sizeof(server->redis_log_name);
    server->redis_log = NULL;
    name_manifest(config, name, size);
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
    if (is_stub(name)) {
        buffer_append_format(error,
                             "%s/%s is outdated, because a Hamok node has imported it: start from "
                             "that node's latest %s with appendonly no, or for the old data rename "
                             "%s" AOF_RETIRED_SUFFIX " to %s",
                             server->directory, name, dump, name, name);
        return false;
    }
    server->redis_log = name;
    return true;
}

/* --- retiring it ------------------------------------------------------------------------------ */

/* Redis 7 moves a single file into its directory before it reads it. */
bool aof_import_is_retired(const struct server *server) {
    char name[sizeof(server->redis_log_name)];
    name_manifest(&server->config, name, sizeof(name));
    if (!is_filled_file(name)) return is_stub(CONFIG_STRING(&server->config, APPENDFILENAME));
    if (is_stub(name)) return true;
    name[strlen(name) - strlen(manifest_end)] = '\0';
    return is_stub(name);
}

static bool is_link(const char *path) {
    struct stat status;
    return lstat(path, &status) == 0 && S_ISLNK(status.st_mode);
}

/* An earlier import may have retired another AOF under that name. */
static bool holds_other_data(const char *retired, const char *name) {
    struct known_dump old, new;
    return file_exists(retired) &&
           !(known_dumps_look(retired, &old) && known_dumps_look(name, &new) &&
             old.size == new.size &&old.check == new.check);
}

/* With a hard link, the name is never missing. */
static bool put_stub(const char *name, const char *retired) {
    char kept[FILE_PATH_SIZE];
    if (holds_other_data(retired, name) && !file_give_free_name(retired, retired, "", kept))
        return false;
    bool is_linked = link(name, retired) == 0;
    if (!is_linked && !file_move(name, retired)) return false;
    if (text_file_replace(name, stub_of(name), 0644)) return true;
    int reason = errno;
    (void)!file_move(retired, name);
    errno = reason;
    return false;
}

/* The kernel refuses a read lease on a file that is open for writing, also in another container
 * (EAGAIN). It also refuses one on another user's file (EACCES) and on some file systems, so only a
 * granted lease proves anything. A broken lease sends a signal; SIGURG is ignored by default. */
static bool has_no_writer(const char *path) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return false;
    bool is_granted = fcntl(fd, F_SETSIG, SIGURG) == 0 && fcntl(fd, F_SETLEASE, F_RDLCK) == 0;
    int reason = errno;
    close(fd);
    errno = reason;
    return is_granted;
}

/* NFS and SMB also return EAGAIN for a file that their server has not delegated. */
static bool is_on_network(const char *path) {
    static const uint32_t nfs = 0x6969, cifs = 0xff534d42, smb2 = 0xfe534d42;
    struct statfs system;
    if (statfs(path, &system) != 0) return true;
    uint32_t type = (uint32_t)system.f_type;
    return type == nfs || type == cifs || type == smb2;
}

bool aof_import_check_writers(const struct server *server, const struct buffer *parts,
                              struct buffer *error) {
    if (CONFIG_STRING(&server->config, REPLICAOF)[0] != '\0') return true;
    for (size_t at = 0; at < parts->size; at += sizeof(struct aof_part)) {
        const char *path = ((const struct aof_part *)(void *)(parts->data + at))->name;
        if (has_no_writer(path) || errno != EAGAIN || is_on_network(path)) continue;
        buffer_append_format(error,
                             "another process has %s/%s open for writing, so an import would lack "
                             "its later writes: stop that Redis first, or for a trial copy its "
                             "files and choose that --dir",
                             server->directory, path);
        return false;
    }
    return true;
}

static void warn_of_writer(const struct server *server, const char *path, int reason) {
    errno = reason;
    if (reason == EAGAIN)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "A Redis may still be writing to %s/%s, and this node lacks its later writes: "
                 "give each server its own dir",
                 server->directory, path);
    else
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Can't tell whether a Redis is still writing to %s/%s, so that AOF is not marked "
                 "as outdated. If that Redis has stopped, move the AOF away, or fix this and "
                 "restart: %s",
                 server->directory, path, file_error(path, NULL).text);
}

/* Logs the reason if it is not certain. */
static bool is_unused(const struct server *server, const char *name) {
    struct buffer parts = {0}, wrong = {0};
    uint64_t size;
    bool is_free = aof_import_parts(name, &parts, &size, &wrong);
    if (!is_free) warn_of_writer(server, name, EAGAIN); /* A rewrite has removed a part. */
    for (size_t at = 0; at < parts.size && is_free; at += sizeof(struct aof_part)) {
        const char *path = ((const struct aof_part *)(void *)(parts.data + at))->name;
        is_free = has_no_writer(path);
        if (!is_free) warn_of_writer(server, path, errno);
    }
    buffer_clear(&parts);
    buffer_clear(&wrong);
    return is_free;
}

void aof_import_retire(const struct server *server) {
    char name[sizeof(server->redis_log_name)];
    name_manifest(&server->config, name, sizeof(name));
    if (!is_filled_file(name))
        snprintf(name, sizeof(name), "%s", CONFIG_STRING(&server->config, APPENDFILENAME));
    /* The files behind a symbolic link are not this directory's. */
    if (is_link(name) || is_link(CONFIG_STRING(&server->config, APPENDDIRNAME))) return;
    if (!is_unused(server, name)) return;
    char retired[sizeof(server->redis_log_name) + sizeof(AOF_RETIRED_SUFFIX)];
    snprintf(retired, sizeof(retired), "%s" AOF_RETIRED_SUFFIX, name);
    if (put_stub(name, retired))
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Renamed %s to %s, and left a file in its place that Redis refuses to load", name,
                 retired);
    else
        log_line(&server->log, LOG_LEVEL_WARNING, "Can't mark %s/%s as outdated: %s",
                 server->directory, name, file_replace_error(name, NULL).text);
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
