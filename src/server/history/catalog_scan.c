/* catalog_scan.c: see catalog_scan.h. */
#include "src/server/history/catalog_scan.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "raft/journal/record.h"
#include "raft/journal/sector_stamps.h"
#include "raft/journal/segment.h"
#include "src/replica/state/snapshot.h"
#include "src/server/disk/own_files.h"
#include "storages/core/keyspace/storages.h"

enum { SEGMENT_HEAD_SIZE = 4096, PIECE_SIZE = 64 };
#define SNAPSHOT_PREFIX "snapshot-"

struct scan {
    struct catalog *catalog;
    const struct catalog_scan_options *options;
    struct history_files known; /* the usable files of the previous catalog, by inode */
    struct history_files live;  /* by inode, once the data directory has been read */
};

/* --- headers ---------------------------------------------------------------------------------- */

/* The stamp of the first entry after these records, if its header is in the window. */
static int64_t first_stamp_ms(struct bytes window, struct record_place place, uint64_t number) {
    struct record record;
    while (record_read(window, place, number++, &record) == RECORD_OK) {
        if (record.type == RECORD_ENTRY && record.payload.size >= ENTRY_HEADER_SIZE)
            return (int64_t)entry_stamp_ms(record.payload.data);
        window = bytes_slice(window, record.size, SIZE_MAX);
        place.offset += record.size;
    }
    return 0;
}

static bool parse_segment(const struct identity *identity, char *head, size_t size,
                          struct history_file *file) {
    struct segment_owner owner;
    memcpy(owner.cluster, identity->cluster, sizeof(owner.cluster));
    memcpy(owner.node, identity->node, sizeof(owner.node));
    struct segment_header header;
    if (size < SEGMENT_HEAD_SIZE ||
        segment_header_read(bytes_of(head, size), &owner, &header) != ERROR_NONE ||
        header.sequence != file->sequence || header.size != file->size)
        return false;
    struct bytes window = bytes_of(head + SEGMENT_HEADER_SIZE, size - SEGMENT_HEADER_SIZE);
    if (header.has_cells)
        window.size = sector_stamps_read(head + SEGMENT_HEADER_SIZE, window.size,
                                         SEGMENT_HEADER_SIZE, header.sequence);
    struct record_place place = {.salt = header.salt, .offset = SEGMENT_HEADER_SIZE};
    uint64_t number = load_u64(window.data + 16); /* record.h */
    struct record record;
    if (record_read(window, place, number, &record) != RECORD_OK || record.type != RECORD_MARK)
        return false;
    struct record_mark mark;
    record_mark_read(record.payload.data, &mark);
    file->index = mark.last_index;
    file->restarts = (mark.flags & RECORD_MARK_RESTART) != 0;
    file->salvages = (mark.flags & RECORD_MARK_SALVAGE) != 0;
    file->can_start = file->restarts || (mark.flags & RECORD_MARK_WITHIN) == 0;
    file->log_ms = file->wall_ms = first_stamp_ms(window, place, number);
    return true;
}

/* The times are not verified before the whole file is read, so they may be anything. */
static bool parse_snapshot(const struct identity *identity, struct bytes bytes,
                           struct history_file *file) {
    struct storages *scratch = storages_create(0);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = scratch, .mode = RDB_LITERAL});
    struct snapshot_head head;
    /* It stops before the keys, because this thread would keep slabs for their sizes. Corruption
     * after the header is the loader's to find. */
    for (size_t at = 0; at < bytes.size && !rdb_reader_head_is_read(reader); at += PIECE_SIZE)
        (void)!rdb_reader_feed(reader, bytes_slice(bytes, at, PIECE_SIZE));
    bool is_usable = snapshot_head_read(reader, &head) == ERROR_NONE;
    if (is_usable) {
        file->index = head.position.index;
        file->log_ms = storages_now_ms(scratch);
        is_usable =
            memcmp(head.cluster, identity->cluster, sizeof(head.cluster)) == 0 &&
            file->log_ms >= 0 &&
            !__builtin_add_overflow(file->log_ms, storages_offset_ms(scratch), &file->wall_ms);
        snapshot_head_clear(&head);
    }
    rdb_reader_destroy(reader);
    storages_destroy(scratch);
    return is_usable;
}

static void read_header(const struct identity *identity, int fd, struct history_file *file) {
    size_t size = file->kind == HISTORY_SEGMENT ? SEGMENT_HEAD_SIZE : SNAPSHOT_HEAD_SIZE;
    char *head = memory_allocate(size);
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM); /* no read-ahead */
    ssize_t count = pread(fd, head, size, 0);
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_NORMAL);
    if (count > 0)
        file->is_usable = file->kind == HISTORY_SEGMENT
                              ? parse_segment(identity, head, (size_t)count, file)
                              : parse_snapshot(identity, bytes_of(head, (size_t)count), file);
    memory_release(head);
}

/* --- names ------------------------------------------------------------------------------------ */

static bool is_retained_snapshot_name(const char *name) {
    size_t prefix = strlen(SNAPSHOT_PREFIX);
    if (strncmp(name, SNAPSHOT_PREFIX, prefix) != 0) return false;
    size_t digits = strspn(name + prefix, "0123456789");
    return digits > 0 && strcmp(name + prefix + digits, ".rdb") == 0;
}

/* False if the name is neither a segment's nor a snapshot's. */
static bool file_of_name(const char *name, bool is_live, struct history_file *file) {
    *file = (struct history_file){.is_live = is_live, .fd = -1};
    size_t size = strlen(name);
    if (size >= sizeof(file->name)) return false;
    memcpy(file->name, name, size);
    if (segment_name_read(name, &file->sequence)) return true;
    file->kind = HISTORY_SNAPSHOT;
    file->sequence = 0;
    return is_live ? strcmp(name, SNAPSHOT_NAME) == 0 : is_retained_snapshot_name(name);
}

bool catalog_is_retained_name(const char *name) {
    struct history_file file;
    return file_of_name(name, false, &file);
}

/* The descriptor, or -1 with errno. Anything but a regular file counts as missing. */
static int open_regular(int directory, struct history_file *file) {
    int fd = openat(directory, file->name, O_RDONLY | O_CLOEXEC);
    struct stat status;
    if (fd < 0) return -1;
    if (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode)) {
        close(fd);
        errno = ENOENT;
        return -1;
    }
    file->size = (uint64_t)status.st_size;
    file->inode = status.st_ino;
    return fd;
}

bool catalog_retained_path(const struct identity *identity, const char *name, uint64_t before_index,
                           char path[HISTORY_PATH_SIZE]) {
    struct history_file file;
    int fd = file_of_name(name, true, &file) ? open_regular(AT_FDCWD, &file) : -1;
    if (fd < 0) return false;
    read_header(identity, fd, &file);
    close(fd);
    if (file.kind == HISTORY_SEGMENT)
        snprintf(path, HISTORY_PATH_SIZE, HISTORY_DIRECTORY "/%s", file.name);
    else
        snprintf(path, HISTORY_PATH_SIZE,
                 HISTORY_DIRECTORY "/" SNAPSHOT_PREFIX "%010" PRIu64 ".rdb", file.index);
    return file.is_usable && file.index < before_index;
}

/* --- directories ------------------------------------------------------------------------------ */

static int compare_inodes(const void *one, const void *other) {
    const struct history_file *a = one, *b = other;
    return (a->inode > b->inode) - (a->inode < b->inode);
}

static void sort_by_inode(struct history_files *files) {
    if (files->count > 1) qsort(files->at, files->count, sizeof(*files->at), compare_inodes);
}

static const struct history_file *find_inode(const struct history_files *files,
                                             const struct history_file *file) {
    if (files->count == 0) return NULL;
    return bsearch(file, files->at, files->count, sizeof(*files->at), compare_inodes);
}

/* A copy of a data directory has two separate files where the original has two links. */
static bool is_also_live(const struct scan *scan, const struct history_file *file) {
    if (file->kind != HISTORY_SEGMENT) return find_inode(&scan->live, file) != NULL;
    for (uint32_t i = 0; i < scan->live.count; i++)
        if (scan->live.at[i].sequence == file->sequence) return true;
    return false;
}

/* Only retained files are cached: they never change, and their names are never used again. */
static bool take_known(const struct scan *scan, struct history_file *file) {
    const struct history_file *known = file->is_live ? NULL : find_inode(&scan->known, file);
    if (known == NULL || known->size != file->size || strcmp(known->name, file->name) != 0)
        return false;
    *file = *known;
    return true;
}

static bool scan_file(struct scan *scan, int directory, struct history_file *file) {
    struct stat status;
    if (fstatat(directory, file->name, &status, 0) != 0) return errno == ENOENT;
    if (!S_ISREG(status.st_mode)) return true;
    file->size = (uint64_t)status.st_size;
    file->inode = status.st_ino;
    if (!file->is_live && is_also_live(scan, file)) return true;
    if (!take_known(scan, file)) {
        int fd = open_regular(directory, file);
        if (fd < 0) return errno == ENOENT;
        read_header(scan->options->identity, fd, file);
        if (scan->options->keeps_files_open)
            file->fd = fd;
        else
            close(fd);
    }
    catalog_add(scan->catalog, file);
    if (file->is_live) history_files_append(&scan->live, file);
    return true;
}

static bool scan_directory(struct scan *scan, const char *path, bool is_live,
                           char failed[HISTORY_PATH_SIZE]) {
    snprintf(failed, HISTORY_PATH_SIZE, "%s", path);
    DIR *directory = opendir(path);
    if (directory == NULL) return !is_live && (errno == ENOENT || errno == ENOTDIR);
    bool is_complete = true;
    const struct dirent *entry;
    struct history_file file;
    while (is_complete && (entry = readdir(directory)) != NULL)
        if (file_of_name(entry->d_name, is_live, &file))
            is_complete = scan_file(scan, dirfd(directory), &file);
    int reason = errno;
    if (!is_complete)
        snprintf(failed, HISTORY_PATH_SIZE, "%s%s", is_live ? "" : HISTORY_DIRECTORY "/",
                 file.name);
    closedir(directory);
    errno = reason;
    return is_complete;
}

static void remember(struct scan *scan, const struct history_files *files) {
    for (uint32_t i = 0; i < files->count; i++)
        if (!files->at[i].is_live) history_files_append(&scan->known, &files->at[i]);
}

/* A file gets its retained name before it loses its live one, so this order misses none. */
bool catalog_scan(struct catalog *catalog, const struct catalog_scan_options *options,
                  char failed[HISTORY_PATH_SIZE]) {
    struct scan scan = {.catalog = catalog, .options = options};
    if (options->previous != NULL) {
        remember(&scan, &options->previous->segments);
        remember(&scan, &options->previous->bases);
        sort_by_inode(&scan.known);
    }
    bool is_complete = scan_directory(&scan, ".", true, failed);
    sort_by_inode(&scan.live);
    is_complete = is_complete && scan_directory(&scan, HISTORY_DIRECTORY, false, failed);
    int reason = errno;
    catalog_finish(catalog, options->identity->initial == 0);
    memory_release(scan.known.at);
    memory_release(scan.live.at);
    errno = reason;
    return is_complete;
}

static void close_files(struct history_files *files) {
    for (uint32_t i = 0; i < files->count; i++) {
        if (files->at[i].fd >= 0) close(files->at[i].fd);
        files->at[i].fd = -1;
    }
}

void catalog_close_files(struct catalog *catalog) {
    close_files(&catalog->segments);
    close_files(&catalog->bases);
    close_files(&catalog->unusable);
}
