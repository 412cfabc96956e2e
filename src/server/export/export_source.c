/* export_source.c: see export_source.h. */
#include "src/server/export/export_source.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "src/replica/state/snapshot.h"
#include "src/server/disk/own_files.h"
#include "src/server/history/catalog_scan.h"
#include "src/server/os/file_access.h"
#include "src/server/os/open_file.h"
#include "src/server/persistence/marker_file.h"
#include "src/server/persistence/recovery_files.h"
#include "storages/core/command/levels.h"

enum { ATTEMPTS_MAX = 50, RETRY_NS = 50 * 1000 * 1000 };

static const char no_identity[] = "it is not a node's data directory: the file 'node' is missing";

static bool fail(struct buffer *problem, const char *what, const char *reason) {
    buffer_append_format(problem, "%s%s", what, reason);
    return false;
}

static bool fail_at_file(struct buffer *problem, const char *path) {
    buffer_append_format(problem, "%s: %s", path, file_error(path, NULL).text);
    return false;
}

/* A shared lock keeps a stopped node from starting. A copy of a directory may lack the file. */
static bool lock_directory(struct export_source *source, struct buffer *problem) {
    source->lock = open("lock", O_RDONLY | O_CLOEXEC);
    if (source->lock < 0) return errno == ENOENT || fail_at_file(problem, "lock");
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    if (fcntl(source->lock, F_SETLK, &lock) == 0) return true;
    source->is_running = errno == EACCES || errno == EAGAIN;
    return source->is_running || fail_at_file(problem, "lock");
}

static bool load_identity(struct identity *identity, struct buffer *problem) {
    enum error error = identity_load(identity);
    if (error == ERROR_NOT_FOUND) return fail(problem, no_identity, "");
    if (error == ERROR_IO) return fail_at_file(problem, "node");
    if (error == ERROR_VERSION || (error == ERROR_NONE && identity->level > LEVEL_NEWEST))
        return fail(problem, "a newer version of Hamok wrote it: use that version", "");
    if (error != ERROR_NONE)
        return fail(problem, "the file 'node' is corrupt: use another node's directory", "");
    return identity_is_founded(identity) ||
           fail(problem, "the node never joined a cluster and has no data", "");
}

static bool open_files(struct export_source *source, struct buffer *problem) {
    catalog_close_files(&source->catalog);
    catalog_clear(&source->catalog);
    struct catalog_scan_options options = {.identity = &source->identity, .keeps_files_open = true};
    char failed[HISTORY_PATH_SIZE];
    return catalog_scan(&source->catalog, &options, failed) || fail_at_file(problem, failed);
}

static void allow_many_files(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
}

/* --- segments --------------------------------------------------------------------------------- */

static void add_file(struct export_log *log, const struct history_file *segment) {
    struct offline_log_file file = {.file.size = segment->size, .fd = segment->fd};
    memcpy(file.file.name, segment->name, sizeof(file.file.name));
    buffer_append(&log->files, &file, sizeof(file));
}

static void add_live(struct export_log *log, const struct history_files *files, uint64_t after) {
    for (uint32_t i = 0; i < files->count; i++)
        if (files->at[i].is_live && files->at[i].sequence > after) add_file(log, &files->at[i]);
}

static struct export_log log_from(const struct catalog *catalog, uint32_t first) {
    struct export_log log = {0};
    if (first == CATALOG_NONE) {
        add_live(&log, &catalog->segments, 0);
        add_live(&log, &catalog->unusable, 0);
        return log;
    }
    uint32_t last = catalog_run_end(catalog, first);
    for (uint32_t i = first; i <= last; i++)
        add_file(&log, &catalog->segments.at[i]);
    log.ends_in_gap = last + 1 < catalog->segments.count;
    if (!log.ends_in_gap) add_live(&log, &catalog->unusable, catalog->segments.at[last].sequence);
    return log;
}

/* A running node may have been compacting during the scan, so its oldest segments are left out. */
struct export_log export_source_log(const struct export_source *source,
                                    const struct history_file *base) {
    const struct catalog *catalog = &source->catalog;
    bool is_present = base == NULL || (base->is_live && !source->is_running);
    return log_from(catalog,
                    is_present ? CATALOG_NONE : catalog_first_segment(catalog, base->index));
}

struct offline_log_report export_source_visit(const struct export_source *source,
                                              const struct export_log *log, uint64_t base_index,
                                              struct offline_log_visitor visitor) {
    struct offline_log_files files = {
        .at = (const struct offline_log_file *)(const void *)log->files.data,
        .count = (uint32_t)(log->files.size / sizeof(struct offline_log_file))};
    return offline_log_visit_files(&source->identity, base_index, &files, visitor);
}

static const struct history_file *find_live_snapshot(const struct history_files *files) {
    for (uint32_t i = 0; i < files->count; i++)
        if (files->at[i].is_live && files->at[i].kind == HISTORY_SNAPSHOT) return &files->at[i];
    return NULL;
}

const struct history_file *export_source_snapshot(const struct export_source *source) {
    const struct history_file *snapshot = find_live_snapshot(&source->catalog.bases);
    return snapshot != NULL ? snapshot : find_live_snapshot(&source->catalog.unusable);
}

/* --- a running node --------------------------------------------------------------------------- */

/* If memory runs out, the kernel should kill the export and not the node. */
static void yield_to_node(void) {
    int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (fd < 0) return;
    (void)!write_all(fd, BYTES("1000"));
    close(fd);
}

/* The scan is not atomic. It may have missed segments if the snapshot was replaced meanwhile, or
 * have seen a segment blank and its successor in use. */
static bool scan_is_consistent(const struct export_source *source) {
    const struct history_file *snapshot = export_source_snapshot(source);
    const struct catalog *catalog = &source->catalog;
    uint32_t first = catalog_first_segment(catalog, snapshot == NULL ? 0 : snapshot->index);
    if (first == CATALOG_NONE || catalog_run_end(catalog, first) + 1 < catalog->segments.count)
        return false;
    struct stat status;
    if (stat(SNAPSHOT_NAME, &status) != 0) return snapshot == NULL;
    return snapshot != NULL && snapshot->inode == status.st_ino;
}

static bool ignore_entry(void *context, const char *image) {
    (void)context;
    (void)image;
    return true;
}

/* Sets last_index to the last entry that the files mark as committed. */
static struct offline_log_report find_commit_index(struct export_source *source, uint64_t applied) {
    const struct history_file *snapshot = export_source_snapshot(source);
    uint64_t covered = snapshot == NULL ? 0 : snapshot->index;
    uint64_t from = applied > covered ? applied - 1 : covered;
    struct export_log log =
        log_from(&source->catalog, catalog_first_segment(&source->catalog, from));
    struct offline_log_report report = export_source_visit(
        source, &log, UINT64_MAX,
        (struct offline_log_visitor){.visit = ignore_entry, .stubs_up_to = UINT64_MAX});
    buffer_clear(&log.files);
    source->last_index = report.commit_index > covered ? report.commit_index : covered;
    return report;
}

/* The end of a log that is being written can look corrupt. So the export ends at an entry that is
 * marked as committed, and waits until that covers all that the node had applied at the start. */
static bool open_running(struct export_source *source, struct buffer *problem) {
    yield_to_node();
    uint64_t applied = marker_file_completed_index();
    struct offline_log_report report = {0};
    for (int attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        if (!open_files(source, problem)) return false;
        bool is_consistent = scan_is_consistent(source);
        report = find_commit_index(source, applied);
        if (is_consistent && source->last_index >= applied) return true;
        nanosleep(&(struct timespec){.tv_nsec = RETRY_NS}, NULL);
    }
    /* A node that restarted and has no leader yet does not know what else is committed. */
    return report.error == ERROR_NONE ||
           fail(problem, "the running node's Raft log can't be read: ", report.problem);
}

bool export_source_open_locked(struct export_source *source, struct buffer *problem) {
    if (recovery_files_are_pending())
        return fail(problem, "a recovery was interrupted: run --recover again to complete it", "");
    if (!load_identity(&source->identity, problem)) return false;
    allow_many_files();
    return source->is_running ? open_running(source, problem) : open_files(source, problem);
}

bool export_source_open(struct export_source *source, const char *directory,
                        struct buffer *problem) {
    *source = (struct export_source){.lock = -1, .last_index = UINT64_MAX};
    if (chdir(directory) != 0) return fail(problem, "", file_error(directory, NULL).text);
    return lock_directory(source, problem) && export_source_open_locked(source, problem);
}

/* Files that root creates would be unusable for the server. During an interrupted recovery, `node`
 * may be missing. */
static bool become_owner(struct buffer *problem) {
    struct stat status;
    if (stat("node", &status) != 0 && stat("lock", &status) != 0)
        return fail(problem, errno == ENOENT ? no_identity : strerror(errno), "");
    if (geteuid() != 0 || status.st_uid == 0) return true;
    (void)setgroups(0, NULL); /* A user namespace may forbid it. */
    return (setgid(status.st_gid) == 0 && setuid(status.st_uid) == 0) ||
           fail(problem, "run it as the user that owns the files: ", strerror(errno));
}

bool export_source_lock(struct export_source *source, const char *directory,
                        struct buffer *problem) {
    *source = (struct export_source){.lock = -1, .last_index = UINT64_MAX};
    if (chdir(directory) != 0) return fail(problem, "", file_error(directory, NULL).text);
    if (!own_files_have_node()) return fail(problem, no_identity, " or corrupt");
    if (!become_owner(problem)) return false;
    source->lock = open("lock", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    if (source->lock >= 0 && fcntl(source->lock, F_SETLK, &lock) == 0) return true;
    if (source->lock >= 0 && (errno == EACCES || errno == EAGAIN))
        return fail(problem, "it is in use: stop the server first", "");
    return fail_at_file(problem, "lock");
}

void export_source_close(struct export_source *source) {
    catalog_close_files(&source->catalog);
    catalog_clear(&source->catalog);
    if (source->lock >= 0) close(source->lock);
    source->lock = -1;
}
