/* archive.c: see archive.h.
 *
 * Deletions are not synced and need no order. If a crash interrupts them or brings a file back, the
 * next scan finds either a longer history or files that no base needs. */
#include "src/server/history/archive.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "src/server/disk/own_files.h"
#include "src/server/history/restore_hold.h"
#include "src/server/os/clock.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/shrink.h"

static const uint64_t WARNING_INTERVAL_US = 600ull * 1000 * 1000;

static bool may_warn(uint64_t *warned_us) {
    uint64_t now_us = clock_us();
    if (*warned_us != 0 && now_us - *warned_us < WARNING_INTERVAL_US) return false;
    *warned_us = now_us;
    return true;
}

/* --- adding ----------------------------------------------------------------------------------- */

/* False with errno. */
static bool link_durably(const char *name, const char *path) {
    if (mkdir(HISTORY_DIRECTORY, 0700) != 0 && errno != EEXIST) return false;
    if (link(name, path) != 0 && (errno != EEXIST || unlink(path) != 0 || link(name, path) != 0))
        return false;
    return file_sync_directory(HISTORY_DIRECTORY);
}

void archive_add(struct archive *archive, const char *name, uint64_t before_index) {
    char path[HISTORY_PATH_SIZE];
    if (!catalog_retained_path(&archive->identity, name, before_index, path) ||
        link_durably(name, path))
        return;
    if (may_warn(&archive->link_warned_us))
        log_line(archive->log, LOG_LEVEL_WARNING,
                 "Can't keep %s in " HISTORY_DIRECTORY ": %s. The history will be incomplete. It "
                 "needs a file system with hard links",
                 name, node_file_error(errno == EPERM ? name : HISTORY_DIRECTORY, NULL).text);
}

/* --- deleting --------------------------------------------------------------------------------- */

static bool delete_file(const char *name, bool is_urgent) {
    char path[HISTORY_PATH_SIZE];
    snprintf(path, sizeof(path), HISTORY_DIRECTORY "/%.*s", DISK_NAME_SIZE, name);
    int fd = is_urgent ? -1 : shrink_open(AT_FDCWD, path);
    bool is_deleted = unlink(path) == 0;
    shrink_begin(fd); /* It only closes a file that still has a name. */
    return is_deleted;
}

static uint32_t delete_unkept(const struct history_files *files, bool is_urgent) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < files->count; i++) {
        const struct history_file *file = &files->at[i];
        if (!file->is_kept && file->kind != HISTORY_EMPTY_STATE)
            count += delete_file(file->name, is_urgent);
    }
    return count;
}

static bool rescan(struct archive *archive) {
    struct catalog catalog = {0};
    struct catalog_scan_options options = {.identity = &archive->identity,
                                           .previous = &archive->catalog};
    char failed[HISTORY_PATH_SIZE];
    if (!catalog_scan(&catalog, &options, failed)) {
        if (may_warn(&archive->scan_warned_us))
            log_line(archive->log, LOG_LEVEL_WARNING, "Can't trim the history: can't open %s: %s",
                     failed, node_file_error(failed, NULL).text);
        catalog_clear(&catalog);
        return false;
    }
    catalog_clear(&archive->catalog);
    archive->catalog = catalog;
    archive->summary = catalog_summary(&catalog);
    return true;
}

/* False if the file system does not report its size. Root may use reserved blocks. */
static bool measure(const struct archive *archive, uint64_t needed,
                    struct retention_volume *volume) {
    struct statvfs status;
    if (statvfs(".", &status) != 0 || status.f_blocks == 0) return false;
    uint64_t blocks = geteuid() == 0 ? status.f_bfree : status.f_bavail;
    *volume = (struct retention_volume){.total = status.f_blocks * status.f_frsize,
                                        .free = blocks * status.f_frsize + shrink_pending_bytes(),
                                        .retained = archive->summary.bytes,
                                        .needed = needed};
    return true;
}

static void warn_of_loss(struct archive *archive, const char *reason) {
    if (may_warn(&archive->trim_warned_us))
        log_line(archive->log, LOG_LEVEL_WARNING,
                 "The history is shorter than raft-history asks for, because %s", reason);
}

void archive_trim(struct archive *archive, struct retention_limits limits, uint64_t needed) {
    /* An incomplete catalog would make the files after a missing one look useless. */
    if (!rescan(archive)) return;
    struct retention_volume volume;
    bool lacks_space = false, is_urgent = false;
    if (measure(archive, needed, &volume)) {
        lacks_space = retention_space(&volume) < limits.bytes;
        if (lacks_space) limits.bytes = retention_space(&volume);
        is_urgent = volume.free < retention_reserve(&volume) / 2;
    }
    struct catalog *catalog = &archive->catalog;
    bool is_long_enough = retention_plan(catalog, &limits);
    uint32_t deleted = delete_unkept(&catalog->unusable, is_urgent);
    deleted += delete_unkept(&catalog->bases, is_urgent);
    deleted += delete_unkept(&catalog->segments, is_urgent);
    if (deleted == 0) return;
    if (!is_long_enough)
        warn_of_loss(archive, lacks_space ? "the node needs the disk space"
                                          : "it has reached raft-history-max-size");
    (void)rescan(archive);
}

bool archive_is_in_the_way(const struct archive *archive, uint64_t needed) {
    struct retention_volume volume;
    return archive->summary.bytes > 0 && measure(archive, needed, &volume) &&
           retention_space(&volume) < volume.retained;
}

bool archive_delete(struct archive *archive, bool is_urgent) {
    DIR *directory = opendir(HISTORY_DIRECTORY);
    bool had_files = false;
    const struct dirent *entry;
    while (directory != NULL && (entry = readdir(directory)) != NULL)
        if (catalog_is_retained_name(entry->d_name))
            had_files |= delete_file(entry->d_name, is_urgent);
    if (directory != NULL) closedir(directory);
    restore_hold_remove();
    (void)rmdir(HISTORY_DIRECTORY);
    if (had_files && is_urgent) warn_of_loss(archive, "the disk is full");
    (void)rescan(archive);
    return had_files;
}

void archive_clear(struct archive *archive) {
    catalog_clear(&archive->catalog);
}
