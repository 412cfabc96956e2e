/* marker_file.c: see marker_file.h.
 *
 * The file begins with a header, which has the marker as of the last start or clean stop. The exit
 * record follows. Its value is the marker, and its tag is the low part of `running`, the only field
 * that changes with each command. */
#include "src/server/persistence/marker_file.h"

#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/disk/known_dumps.h"
#include "src/server/os/crash.h"
#include "src/server/os/exit_record.h"
#include "src/server/os/file_access.h"
#include "src/server/os/thread.h"
#include "src/server/persistence/unsynced.h"

/* Versions before 0.15 know only the first, and reset a marker of another format. */
enum format {
    FORMAT_HEADER = 1, /* the header's marker is current */
    FORMAT_RECORD = 2, /* a process has started since, so only the exit record is */
};

enum { POLL_NS = 50 * 1000 * 1000, POLLS_MAX = 50 };

/* In the machine's own layout: no other machine trusts it. */
struct marker_owner {
    uint64_t inode;
    char node[IDENTITY_ID_SIZE];
    char boot[BOOT_ID_SIZE + 4];
};

struct marker_header {
    uint64_t format;
    struct marker_owner owner;
    struct apply_marker marker;
    uint64_t answers; /* how often the node has refreshed marker.completed_index for an export */
};

union marker_value {
    struct apply_marker marker;
    struct exit_value value;
};
_Static_assert(sizeof(struct apply_marker) <= sizeof(struct exit_value), "the marker fits");

struct marker_file {
    int fd;
    struct marker_owner owner;
    struct exit_record *record;
    union marker_value recorded;

    char dump_name[FILE_PATH_SIZE];
    pthread_t thread; /* answers exports, and watches the dump */
    sem_t ends;
    _Atomic uint64_t completed_index;
};

/* --- the file -------------------------------------------------------------------------------- */

static off_t record_offset(void) {
    return sysconf(_SC_PAGESIZE);
}

static bool write_at(int fd, const void *bytes, size_t size, size_t offset) {
    errno = ENOSPC; /* for a short write */
    return pwrite(fd, bytes, size, (off_t)offset) == (ssize_t)size;
}

static bool write_header(const struct marker_file *file, const struct apply_marker *marker,
                         enum format format) {
    struct marker_header header;
    memset(&header, 0, sizeof(header));
    header.format = format;
    header.owner = file->owner;
    header.marker = *marker;
    return write_at(file->fd, &header, sizeof(header), 0);
}

static bool read_header(int fd, struct marker_header *header) {
    *header = (struct marker_header){0};
    return pread(fd, header, sizeof(*header), 0) == sizeof(*header) &&
           (header->format == FORMAT_HEADER || header->format == FORMAT_RECORD);
}

/* The header, with the marker as the last process has left it. */
static bool read_marker(int fd, struct marker_header *header) {
    union marker_value last;
    uint32_t tag;
    if (!read_header(fd, header)) return false;
    if (header->format == FORMAT_RECORD &&
        exit_record_read(fd, record_offset(), &last.value, &tag)) {
        uint32_t high = last.marker.running - last.marker.running % EXIT_RECORD_TAGS;
        header->marker = last.marker;
        header->marker.running = tag == EXIT_RECORD_NO_TAG ? 0 : high + tag;
    } else if (header->format == FORMAT_RECORD) {
        header->marker.is_exact = false;
    }
    apply_marker_recover(&header->marker);
    return true;
}

/* --- updates --------------------------------------------------------------------------------- */

static void record_marker(void *driver) {
    const struct server *server = driver;
    struct marker_file *file = server->marker_file;
    memcpy(&file->recorded.marker, &server->apply_marker, sizeof(server->apply_marker));
    exit_record_set(file->record, &file->recorded.value);
    atomic_store_explicit(&file->completed_index, server->apply_marker.completed_index,
                          memory_order_relaxed);
}

static void record_running(void *driver) {
    const struct server *server = driver;
    const struct marker_file *file = server->marker_file;
    const struct apply_marker *marker = &server->apply_marker, *recorded = &file->recorded.marker;
    uint32_t running = marker->running;
    bool needs_value = marker->index != recorded->index || marker->hash != recorded->hash ||
                       running / EXIT_RECORD_TAGS != recorded->running / EXIT_RECORD_TAGS;
    if (running != 0 && UNLIKELY(needs_value)) record_marker(driver);
    exit_record_set_tag(file->record,
                        running == 0 ? EXIT_RECORD_NO_TAG : running % EXIT_RECORD_TAGS);
}

void marker_file_configure(struct server *server, struct replica_config *config) {
    if (server->marker_file == NULL) return;
    config->apply_marker = &server->apply_marker;
    config->marker_completed = record_marker;
    config->marker_running = record_running;
}

void marker_file_update(struct server *server) {
    struct marker_file *file = server->marker_file;
    if (file != NULL && !bytes_equal(bytes_of(&file->recorded.marker, sizeof(struct apply_marker)),
                                     bytes_of(&server->apply_marker, sizeof(struct apply_marker))))
        record_marker(server);
    /* An export of a running witness waits for the entries that it has scanned. */
    if (file != NULL && UNLIKELY(replica_is_witness(server->replica)))
        atomic_store_explicit(&file->completed_index, replica_applied_index(server->replica),
                              memory_order_relaxed);
}

void marker_file_abandon(struct server *server) {
    if (server->marker_file == NULL) return;
    record_marker(server);
    record_running(server);
}

/* --- exports --------------------------------------------------------------------------------- */

/* An export asks by holding a read lock on the file, which needs no write access. */
static void *answer_exports(void *argument) {
    struct marker_file *file = argument;
    int64_t dump_ns = 0;
    for (uint64_t answers = 0;;) {
        struct timespec until;
        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec += (until.tv_nsec + POLL_NS) / 1000000000;
        until.tv_nsec = (until.tv_nsec + POLL_NS) % 1000000000;
        if (sem_clockwait(&file->ends, CLOCK_MONOTONIC, &until) == 0) return NULL;
        known_dumps_watch_download(file->dump_name, &dump_ns);
        struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
        if (fcntl(file->fd, F_GETLK, &lock) != 0 || lock.l_type == F_UNLCK) continue;
        uint64_t index = atomic_load(&file->completed_index);
        answers++;
        if (write_at(file->fd, &index, sizeof(index),
                     offsetof(struct marker_header, marker.completed_index)))
            (void)write_at(file->fd, &answers, sizeof(answers),
                           offsetof(struct marker_header, answers));
    }
}

uint64_t marker_file_completed_index(void) {
    int fd = open(MARKER_FILE_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return 0;
    struct marker_header header;
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    bool is_read = read_header(fd, &header);
    bool asks = header.format == FORMAT_RECORD && fcntl(fd, F_SETLK, &lock) == 0;
    /* The next answer may have been prepared earlier, for another export. */
    uint64_t wanted = header.answers + 2;
    for (int i = 0; asks && is_read && header.answers < wanted && i < POLLS_MAX; i++) {
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
        is_read = read_header(fd, &header);
    }
    close(fd);
    return is_read ? header.marker.completed_index : 0;
}

bool marker_file_find_crash(uint64_t index, uint32_t *record) {
    int fd = open(MARKER_FILE_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return false;
    struct marker_header header;
    const struct apply_crash *crash =
        read_marker(fd, &header) ? apply_marker_find(&header.marker, index, 1) : NULL;
    close(fd);
    if (crash != NULL) *record = crash->position.record;
    return crash != NULL;
}

/* --- life ------------------------------------------------------------------------------------ */

/* False: errno says why. */
static bool take_over(struct server *server, struct marker_file *file) {
    struct stat status;
    if (fstat(file->fd, &status) != 0) return false;
    file->owner.inode = status.st_ino;
    memcpy(file->owner.node, server->identity.node, sizeof(file->owner.node));
    struct marker_header header;
    bool is_trusted = unsynced_read_boot(file->owner.boot) > 0 && read_marker(file->fd, &header) &&
                      memcmp(&header.owner, &file->owner, sizeof(file->owner)) == 0;
    if (!is_trusted) apply_marker_reset(&header.marker, server->identity.phase != IDENTITY_VOTING);
    server->apply_marker = header.marker;
    /* The header keeps the marker while the old exit record is erased. */
    if (!write_header(file, &header.marker, FORMAT_HEADER)) return false;
    /* The volume may return to the machine that it came from, which must not find its own boot. */
    if (!is_trusted) (void)fdatasync(file->fd);
    file->record = exit_record_open(file->fd, record_offset());
    if (file->record == NULL) return false;
    record_marker(server);
    return write_header(file, &header.marker, FORMAT_RECORD);
}

static void release(struct server *server) {
    struct marker_file *file = server->marker_file;
    if (file->record != NULL) exit_record_close(file->record);
    if (file->fd >= 0) close(file->fd);
    memory_release(file);
    server->marker_file = NULL;
}

static bool run_without(struct server *server, struct buffer *error) {
    struct file_error reason = node_file_error(MARKER_FILE_NAME, NULL);
    release(server);
    /* A file that is not kept current must not be there for a later start to trust. */
    if (access(MARKER_FILE_NAME, F_OK) == 0 && unlink(MARKER_FILE_NAME) != 0) {
        buffer_append_format(error, "%s/" MARKER_FILE_NAME " can't be used: %s: remove it",
                             server->directory, reason.text);
        return false;
    }
    if (!exit_record_is_supported()) {
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Robust futexes are not available, so a command that crashes this node is not "
                 "detected. An emulator or a system-call filter must permit set_robust_list");
        return true;
    }
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Can't map %s/" MARKER_FILE_NAME ": %s. A command that crashes this node is not "
             "detected until a later start can map it",
             server->directory, reason.text);
    return true;
}

bool marker_file_open(struct server *server, struct buffer *error) {
    struct marker_file *file = server->marker_file = memory_allocate_zeroed(sizeof(*file));
    file->fd = open(MARKER_FILE_NAME, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file->fd < 0 || !take_over(server, file)) return run_without(server, error);
    crash_watch_apply(&(struct crash_apply){&server->apply_marker, server->registry});
    snprintf(file->dump_name, sizeof(file->dump_name), "%s",
             CONFIG_STRING(&server->config, DBFILENAME));
    sem_init(&file->ends, 0, 0);
    CHECK(thread_start(&file->thread, "hamok-marker", answer_exports, file));
    return true;
}

void marker_file_close(struct server *server) {
    struct marker_file *file = server->marker_file;
    if (file == NULL) return;
    crash_watch_apply(&(struct crash_apply){0});
    sem_post(&file->ends);
    pthread_join(file->thread, NULL);
    sem_destroy(&file->ends);
    /* If this fails, the next start finds no exit record, and the marker is not exact. */
    (void)write_header(file, &server->apply_marker, FORMAT_HEADER);
    release(server);
}
