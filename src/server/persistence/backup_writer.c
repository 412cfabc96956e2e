/* backup_writer.c: see backup_writer.h. */
#include "src/server/persistence/backup_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/disk/known_dumps.h"
#include "src/server/disk/own_files.h"
#include "src/server/disk/paced_writer.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/file_job.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/open_file.h"
#include "src/server/os/shrink.h"

enum { NAP_NS = 10 * 1000 * 1000 };

/* Of a disk so much stays for the log, bytes; of a small one a sixteenth. */
static const uint64_t room_for_log = 128 << 20;
enum { SHARE_FOR_LOG = 16 };

struct backup_writer {
    struct server *server;
    void (*ended)(void *context, enum error error, uint64_t saved_s);
    void *context;
    struct file_job job;
    _Atomic bool gives_up, is_cancelled;

    /* The thread's while it is busy. */
    char *name; /* owned: CONFIG SET may change the directive meanwhile */
    const char *source;
    bool moves; /* the source instead of copying it */
    char temporary[DISK_NAME_SIZE];
    struct known_dump rescued; /* the last dump since the node's files were deleted */
    uint64_t after_s, saved_s;
    enum error error;
};

/* --- the thread ----------------------------------------------------------------------------------
 */

static bool has_room(uint64_t size) {
    struct statvfs disk;
    if (statvfs(".", &disk) != 0) return true; /* the writes will tell */
    uint64_t total = (uint64_t)disk.f_blocks * disk.f_frsize;
    uint64_t free = (uint64_t)disk.f_bavail * disk.f_frsize;
    uint64_t spare = total / SHARE_FOR_LOG < room_for_log ? total / SHARE_FOR_LOG : room_for_log;
    if (free >= size + spare) return true;
    errno = ENOSPC;
    return false;
}

/* The space of the snapshot that was just replaced is released in steps. */
static void await_released_space(const struct backup_writer *backup, uint64_t size) {
    struct timespec nap = {.tv_nsec = NAP_NS};
    while (shrink_pending_bytes() > 0 && !has_room(size) && !atomic_load(&backup->gives_up))
        nanosleep(&nap, NULL);
}

static bool copy_bytes(struct backup_writer *backup, int from, int to, uint64_t size) {
    await_released_space(backup, size);
    if (!has_room(size)) return false;
    struct paced_writer copy;
    paced_writer_begin(&copy, to, backup->server->disk);
    char *piece = memory_allocate(PACED_WRITER_PIECE);
    ssize_t count = 0;
    bool goes_on = true;
    while (goes_on && has_room(PACED_WRITER_PIECE) &&
           (count = read(from, piece, PACED_WRITER_PIECE)) > 0) {
        goes_on = paced_writer_write(&copy, bytes_of(piece, (size_t)count), false);
        if (!goes_on || !atomic_load(&backup->gives_up)) continue;
        errno = ECANCELED;
        goes_on = false;
    }
    memory_release(piece);
    bool is_whole = goes_on && copy.size == size && paced_writer_finish(&copy);
    paced_writer_clear(&copy);
    return is_whole;
}

/* The present second, another one than after_s. The file, if there is one, says the same. */
static bool set_time(struct backup_writer *backup, int fd) {
    struct timespec now[2], nap = {.tv_nsec = NAP_NS};
    for (;;) {
        clock_gettime(CLOCK_REALTIME, &now[1]);
        if ((uint64_t)now[1].tv_sec != backup->after_s || atomic_load(&backup->gives_up)) break;
        nanosleep(&nap, NULL);
    }
    now[0] = now[1];
    backup->saved_s = (uint64_t)now[1].tv_sec;
    return fd < 0 || futimens(fd, now) == 0;
}

/* A copy under a name that a start removes. */
static bool make_copy(struct backup_writer *backup) {
    struct stat status;
    int from = open(backup->source, O_RDONLY | O_CLOEXEC);
    int to = from < 0
                 ? -1
                 : open(backup->temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, DUMP_MODE);
    bool done =
        to >= 0 && fstat(from, &status) == 0 &&
        (ioctl(to, FICLONE, from) == 0 || copy_bytes(backup, from, to, (uint64_t)status.st_size)) &&
        set_time(backup, to) && fsync(to) == 0;
    int reason = errno;
    if (to >= 0) close(to);
    if (from >= 0) close(from);
    errno = reason;
    return done;
}

static bool keep_foreign(struct backup_writer *backup, enum known_dump_kind kind) {
    struct buffer kept = {0};
    bool done = known_dumps_keep(backup->name, &kept);
    if (done)
        log_line(&backup->server->log, LOG_LEVEL_WARNING, "%s, %s, is kept as %s", backup->name,
                 kind == DUMP_TAKEN ? "which was here at the import"
                                    : "which this server did not write",
                 kept.data);
    buffer_clear(&kept);
    return done;
}

/* False, with ECANCELED, after backup_writer_cancel(). */
static bool is_still_wanted(const struct backup_writer *backup) {
    if (!atomic_load(&backup->is_cancelled)) return true;
    errno = ECANCELED;
    return false;
}

/* A save replaces the previous one, also if a stop has renamed that. */
static void remove_outdated(const char *name) {
    char outdated[FILE_PATH_SIZE];
    if (!known_dumps_name_outdated(name, outdated) || known_dumps_judge(outdated) != DUMP_OWN)
        return;
    int old = shrink_open(AT_FDCWD, outdated);
    unlink(outdated);
    shrink_begin(old);
}

/* The copy takes the name. */
static bool put_in_place(struct backup_writer *backup) {
    struct known_dump dump;
    enum known_dump_kind kind = known_dumps_judge(backup->name);
    if (kind == DUMP_UNFIT) {
        errno = EISDIR;
        return false;
    }
    if (known_dumps_look(backup->name, &dump) && known_dumps_are_same(&dump, &backup->rescued))
        kind = DUMP_OWN;
    if ((kind == DUMP_FOREIGN || kind == DUMP_TAKEN) && !keep_foreign(backup, kind)) return false;
    if (!known_dumps_look(backup->temporary, &dump)) return false;
    dump.changed_ns = 0;
    bool is_rescue = disk_find_deleted_files(backup->server->disk); /* No state file returns. */
    if (is_rescue) backup->rescued = dump;
    if (!is_rescue && !known_dumps_note_own(&dump)) return false;
    int old = shrink_open(AT_FDCWD, backup->name);
    if (!file_move(backup->temporary, backup->name)) {
        int reason = errno;
        if (old >= 0) close(old);
        errno = reason;
        return false;
    }
    shrink_begin(old);
    if (!is_rescue) known_dumps_note_renamed(backup->name);
    remove_outdated(backup->name);
    return true;
}

static bool stamp_source(struct backup_writer *backup) {
    int fd = open(backup->source, O_RDONLY | O_CLOEXEC);
    bool done = fd >= 0 && set_time(backup, fd);
    if (fd >= 0) close(fd);
    return done;
}

/* As in Redis, the new dump replaces whatever has its name. */
static bool move_source(struct backup_writer *backup) {
    return stamp_source(backup) && is_still_wanted(backup) &&
           file_move(backup->source, backup->name);
}

static bool write_dump(struct backup_writer *backup) {
    if (backup->name[0] == '\0') return set_time(backup, -1); /* No file is wanted. */
    if (strcmp(backup->name, backup->source) == 0) return stamp_source(backup);
    if (own_files_have(backup->name)) {
        errno = EEXIST; /* and has to */
        return false;
    }
    if (backup->moves ? move_source(backup)
                      : make_copy(backup) && is_still_wanted(backup) && put_in_place(backup)) {
        log_line(&backup->server->log, LOG_LEVEL_NOTICE, "Saved the snapshot as %s", backup->name);
        return true;
    }
    int reason = errno;
    if (!backup->moves) unlink(backup->temporary);
    errno = reason;
    return false;
}

static void tell_failure(void *context) {
    struct backup_writer *backup = context;
    struct file_error reason = file_replace_error(backup->name, NULL);
    const char *why = reason.text;
    backup->error = errno == ENOSPC || errno == EDQUOT ? ERROR_DISK_FULL : ERROR_IO;
    if (errno == ECANCELED) {
        backup->error = ERROR_CANCELLED;
        return;
    }
    if (errno == EEXIST)
        why = "that name is reserved for the node's own files: choose another dbfilename";
    if (backup->error == ERROR_DISK_FULL && !backup->moves)
        why = "not enough disk space for a copy of " SNAPSHOT_NAME
              ": free disk space, or set dbfilename to " SNAPSHOT_NAME ", which needs no copy";
    log_line(&backup->server->log, LOG_LEVEL_WARNING, "Can't write %s/%s: %s",
             backup->server->directory, backup->name, why);
}

static void run(void *context) {
    struct backup_writer *backup = context;
    memory_mark_thread_transient();
    if (!write_dump(backup)) tell_failure(backup);
    if (backup->moves) unlink(backup->source); /* if it is still there */
}

/* --- the loop ------------------------------------------------------------------------------------
 */

static void on_ended(void *context) {
    struct backup_writer *backup = context;
    memory_release(backup->name);
    backup->name = NULL;
    if (backup->ended != NULL) backup->ended(backup->context, backup->error, backup->saved_s);
}

void backup_writer_begin(struct backup_writer *backup, const char *source, uint64_t after_s) {
    const char *name = CONFIG_STRING(&backup->server->config, DBFILENAME);
    /* A node whose files were deleted has no snapshot. A new node loads this file instead. */
    if (!backup->moves && strcmp(name, SNAPSHOT_NAME) == 0 && strcmp(source, SNAPSHOT_NAME) != 0)
        name = RESTORE_NAME;
    CHECK(!backup->job.is_running);
    atomic_store(&backup->gives_up, false);
    atomic_store(&backup->is_cancelled, false);
    backup->source = source;
    backup->after_s = after_s;
    backup->saved_s = 0;
    backup->error = ERROR_NONE;
    backup->name = memory_allocate(strlen(name) + 1);
    memcpy(backup->name, name, strlen(name) + 1);
    /* Another one each time: a start goes on removing what it has found for a while. */
    snprintf(backup->temporary, sizeof(backup->temporary), "snapshot-dump%llx.tmp",
             (unsigned long long)wall_clock_ms());
    file_job_start(&backup->job, backup->server->loop);
}

void backup_writer_cancel(struct backup_writer *backup) {
    atomic_store(&backup->is_cancelled, true);
    atomic_store(&backup->gives_up, true);
}

bool backup_writer_is_busy(const struct backup_writer *backup) {
    return backup->job.is_running;
}

uint64_t backup_writer_present_s(const struct server *server) {
    struct stat status;
    const char *name = CONFIG_STRING(&server->config, DBFILENAME);
    if (name[0] == '\0' || stat(name, &status) != 0) return 0;
    return (uint64_t)status.st_mtim.tv_sec;
}

/* --- life ----------------------------------------------------------------------------------------
 */

struct backup_writer *backup_writer_create(struct server *server,
                                           void (*ended)(void *context, enum error error,
                                                         uint64_t saved_s),
                                           void *context) {
    struct backup_writer *backup = memory_allocate_zeroed(sizeof(*backup));
    backup->server = server;
    backup->moves = config_is_memory_only(&server->config);
    backup->ended = ended;
    backup->context = context;
    backup->job = (struct file_job){.work = run,
                                    .fail = tell_failure,
                                    .done = on_ended,
                                    .context = backup,
                                    .name = "hamok-dump"};
    return backup;
}

void backup_writer_destroy(struct backup_writer *backup) {
    if (backup == NULL) return;
    atomic_store(&backup->gives_up, true);
    backup->ended = NULL;
    file_job_finish(&backup->job);
    memory_release(backup);
}
