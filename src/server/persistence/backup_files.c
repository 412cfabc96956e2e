/* backup_files.c: see backup_files.h. */
#include "src/server/persistence/backup_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc64.h"
#include "base/memory.h"
#include "base/sha1.h"
#include "src/replica/shards/cuts.h"
#include "src/replica/state/snapshot.h"
#include "src/server/disk/known_dumps.h"
#include "src/server/disk/own_files.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/file_job.h"
#include "src/server/os/shrink.h"
#include "storages/core/rdb/rdb_format.h"

#define NAME_HEAD "backup-"
#define NAME_TAIL ".rdb"
#define UNCHECKED_PATH BACKUPS_DIRECTORY "/hamok-backup.tmp"

enum {
    SHARD_DIGITS = 8,
    READS_MAX = 4,
    PIECE_SIZE = 256 << 10,
    YIELD_AGAIN_US = 1000 * 1000,
};

enum chore {
    CHORE_LINK,  /* adds the file of `id`, and deletes all others but that of `complete` */
    CHORE_PRUNE, /* deletes the files that are older than that of `complete` */
    CHORE_YIELD, /* deletes the files that take space of their own */
};

struct backup_files {
    struct server *server;
    enum { FILE_IDLE, FILE_AWAITS_SNAPSHOT, FILE_AWAITS_LINK } step;
    struct cut_id id;
    uint64_t index, snapshots_made, snapshots_failed; /* when its snapshot began */
    char path[BACKUP_PATH_SIZE];
    uint64_t failures_seen, yielded_us;
    bool must_yield;

    /* The thread's, while the job runs. It also reads `id`, `index` and `path`. */
    struct file_job job;
    enum chore chore;
    struct cut_id complete;
    int error_number;
    uint32_t deleted;

    struct backup_read *reads[READS_MAX];
};

void backup_path(struct cut_id id, const struct shard_id *shard,
                 char path[static BACKUP_PATH_SIZE]) {
    char cut[CUT_ID_SIZE], digits[SHA1_TEXT_SIZE];
    cut_id_format(id, cut);
    sha1_text(bytes_of(shard, sizeof(*shard)), digits);
    (void)snprintf(path, BACKUP_PATH_SIZE, BACKUPS_DIRECTORY "/" NAME_HEAD "%s-%.*s" NAME_TAIL, cut,
                   SHARD_DIGITS, digits);
}

static void own_path(const struct server *server, struct cut_id id,
                     char path[static BACKUP_PATH_SIZE]) {
    const struct shard_state *state = storages_shards(replica_storages(server->replica));
    struct shard_id shard;
    memcpy(&shard, state == NULL ? server->identity.cluster : state->records[SHARD_SELF].id.bytes,
           sizeof(shard));
    backup_path(id, &shard, path);
}

/* --- the thread that links and deletes -------------------------------------------------------- */

/* False for a name that backup_path() does not make. */
static bool parse_name(const char *name, struct cut_id *id) {
    size_t size = strlen(name), head = strlen(NAME_HEAD);
    size_t tail = 1 + SHARD_DIGITS + strlen(NAME_TAIL);
    return size > head + tail && strncmp(name, NAME_HEAD, head) == 0 && name[size - tail] == '-' &&
           strcmp(name + size - strlen(NAME_TAIL), NAME_TAIL) == 0 &&
           cut_id_parse(bytes_of(name + head, size - head - tail), id);
}

static bool is_unwanted(const struct backup_files *files, int directory, const char *name) {
    struct cut_id id;
    struct stat status;
    if (!parse_name(name, &id)) return false;
    if (files->chore == CHORE_YIELD)
        return fstatat(directory, name, &status, 0) == 0 && status.st_nlink == 1;
    if (files->chore == CHORE_PRUNE) return id.number < files->complete.number;
    return !cut_id_equal(id, files->complete) && !cut_id_equal(id, files->id);
}

static void delete_unwanted(struct backup_files *files) {
    DIR *directory = opendir(BACKUPS_DIRECTORY);
    if (directory == NULL) return;
    int fd = dirfd(directory);
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        if (!is_unwanted(files, fd, entry->d_name)) continue;
        int old = shrink_open(fd, entry->d_name);
        files->deleted += unlinkat(fd, entry->d_name, 0) == 0;
        shrink_begin(old);
    }
    closedir(directory);
}

/* A snapshot from another node may have replaced the one of the mark. */
static bool is_at_index(const char *path, uint64_t index) {
    bool is_same = known_dumps_index(path, NULL) == index;
    errno = ESTALE;
    return is_same;
}

static bool link_snapshot(const struct backup_files *files) {
    if (mkdir(BACKUPS_DIRECTORY, 0700) != 0 && errno != EEXIST) return false;
    (void)unlink(UNCHECKED_PATH);
    bool is_linked = link(SNAPSHOT_NAME, UNCHECKED_PATH) == 0 &&
                     is_at_index(UNCHECKED_PATH, files->index) &&
                     file_move(UNCHECKED_PATH, files->path) && file_sync_directory(".");
    int reason = errno;
    (void)unlink(UNCHECKED_PATH);
    errno = reason;
    return is_linked;
}

static void do_chore(void *context) {
    struct backup_files *files = context;
    if (files->chore == CHORE_LINK && !link_snapshot(files)) files->error_number = errno;
    if (file_is_denial(files->error_number))
        log_line(&files->server->log, LOG_LEVEL_WARNING, "Can't write to " BACKUPS_DIRECTORY ": %s",
                 node_file_error(errno == EPERM ? SNAPSHOT_NAME : BACKUPS_DIRECTORY, NULL).text);
    if (files->error_number == 0) delete_unwanted(files);
}

/* --- the event loop --------------------------------------------------------------------------- */

static void end_file(struct backup_files *files, const char *problem) {
    const struct log *log = &files->server->log;
    char id[CUT_ID_SIZE];
    cut_id_format(files->id, id);
    if (problem == NULL)
        log_line(log, LOG_LEVEL_NOTICE, "Backup %s: saved this shard's file as %s", id,
                 files->path);
    else
        log_line(log, LOG_LEVEL_WARNING, "Backup %s has no file here: this node %s", id, problem);
    files->step = FILE_IDLE;
    replica_cut_file_ended(files->server->replica, problem);
}

static void on_chore_done(void *context) {
    struct backup_files *files = context;
    char problem[SHARD_REASON_SIZE];
    if (files->chore == CHORE_YIELD && files->deleted > 0)
        log_line(&files->server->log, LOG_LEVEL_WARNING,
                 "Deleted the files in " BACKUPS_DIRECTORY " because the disk is full");
    if (files->chore != CHORE_LINK) return;
    (void)snprintf(problem, sizeof(problem), "could not link its snapshot into %s: %s",
                   BACKUPS_DIRECTORY, strerror(files->error_number));
    end_file(files, files->error_number == 0 ? NULL : problem);
}

static void start_chore(struct backup_files *files, enum chore chore) {
    files->chore = chore;
    files->complete = storages_cuts(replica_storages(files->server->replica))->backup.id;
    files->error_number = 0;
    files->deleted = 0;
    file_job_start(&files->job, files->server->loop);
}

void backup_files_expect(struct backup_files *files) {
    struct replica *replica = files->server->replica;
    struct replica_snapshot_status status = replica_snapshot_status(replica);
    files->step = FILE_AWAITS_SNAPSHOT;
    files->id = storages_cuts(replica_storages(replica))->mark.id;
    files->index = replica_applied_index(replica);
    files->snapshots_made = status.made;
    files->snapshots_failed = status.failed;
    own_path(files->server, files->id, files->path);
    replica_cut_file_begun(replica);
}

bool backup_files_need_snapshot(const struct backup_files *files) {
    return files->step != FILE_IDLE;
}

static void await_snapshot(struct backup_files *files,
                           const struct replica_snapshot_status *status) {
    char problem[SHARD_REASON_SIZE];
    if (status->made > files->snapshots_made) {
        files->step = FILE_AWAITS_LINK;
        start_chore(files, CHORE_LINK);
    } else if (status->failed > files->snapshots_failed) {
        (void)snprintf(problem, sizeof(problem), "could not write its snapshot: %s",
                       error_text(status->last_error));
        end_file(files, problem);
    } else if (status->phase <= REPLICA_SNAPSHOT_IDLE) {
        end_file(files, "abandoned its snapshot for RAFT VERIFY or for lack of memory");
    }
}

void backup_files_tend(struct backup_files *files) {
    struct replica *replica = files->server->replica;
    struct replica_snapshot_status status = replica_snapshot_status(replica);
    if (files->job.is_running || replica_state(replica) != REPLICA_RUNNING) return;
    files->must_yield |= replica_disk_is_full(replica) || (status.failed > files->failures_seen &&
                                                           status.last_error == ERROR_DISK_FULL);
    files->failures_seen = status.failed;
    if (UNLIKELY(files->step == FILE_AWAITS_SNAPSHOT)) await_snapshot(files, &status);
    if (files->job.is_running) return;
    if (UNLIKELY(files->must_yield) && clock_us() - files->yielded_us >= YIELD_AGAIN_US) {
        files->must_yield = false;
        files->yielded_us = clock_us();
        start_chore(files, CHORE_YIELD);
    } else if (storages_cuts(replica_storages(replica))->backup.id.number >
               files->complete.number) {
        start_chore(files, CHORE_PRUNE);
    }
}

/* --- reading ---------------------------------------------------------------------------------- */

struct backup_read {
    struct file_job job;
    struct backup_read **place; /* among backup_files.reads, while the job runs */
    _Atomic bool is_released;
    struct backup_request request;
    char path[BACKUP_PATH_SIZE];
    struct backup_reading result;
};

static bool fail_read(struct backup_read *read, const char *problem, int error_number) {
    read->result.problem = problem;
    read->result.error_number = error_number;
    return false;
}

/* Replaces the bytes of the result, which have room for these. */
static bool read_range(struct backup_read *read, int fd, uint64_t offset, uint64_t size) {
    struct buffer *bytes = &read->result.bytes;
    for (bytes->size = 0; bytes->size < size;) {
        ssize_t count =
            pread(fd, bytes->data + bytes->size, size - bytes->size, (off_t)(offset + bytes->size));
        if (count <= 0) return fail_read(read, "cannot be read", count < 0 ? errno : EIO);
        bytes->size += (size_t)count;
    }
    return true;
}

static bool verify(struct backup_read *read, int fd) {
    const struct buffer *piece = &read->result.bytes;
    if (read->result.file_size <= RDB_CRC_SIZE) return fail_read(read, "is corrupt", 0);
    uint64_t end = read->result.file_size - RDB_CRC_SIZE;
    struct crc64 crc;
    crc64_init(&crc);
    for (uint64_t offset = 0; offset < end && !atomic_load(&read->is_released);
         offset += piece->size) {
        if (!read_range(read, fd, offset, end - offset < PIECE_SIZE ? end - offset : PIECE_SIZE))
            return false;
        crc64_add(&crc, buffer_bytes(piece));
    }
    return read_range(read, fd, end, RDB_CRC_SIZE) &&
           (bytes_equal(buffer_bytes(piece), bytes_of(&crc.sum, RDB_CRC_SIZE)) ||
            fail_read(read, "is corrupt", 0));
}

static void do_read(void *context) {
    struct backup_read *read = context;
    const struct backup_request *request = &read->request;
    struct stat status;
    int fd = open(read->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &status) != 0) {
        bool is_absent = errno == ENOENT;
        (void)fail_read(read, is_absent ? "is not on this node" : "cannot be read",
                        is_absent ? 0 : errno);
    } else {
        uint64_t size = read->result.file_size = (uint64_t)status.st_size;
        uint64_t left = request->offset < size ? size - request->offset : 0;
        if (request->verifies)
            (void)verify(read, fd);
        else
            (void)read_range(read, fd, request->offset,
                             left < request->count ? left : request->count);
    }
    if (fd >= 0) close(fd);
}

static void destroy_read(struct backup_read *read) {
    buffer_clear(&read->result.bytes);
    memory_release(read);
}

static void on_read_done(void *context) {
    struct backup_read *read = context;
    *read->place = NULL;
    if (atomic_load(&read->is_released)) destroy_read(read);
}

struct backup_read *backup_read_begin(struct backup_files *files,
                                      const struct backup_request *request) {
    for (struct backup_read **place = files->reads; place < files->reads + READS_MAX; place++) {
        if (*place != NULL) continue;
        struct backup_read *read = *place = memory_allocate_zeroed(sizeof(*read));
        read->job = (struct file_job){.work = do_read, .done = on_read_done, .context = read};
        read->place = place;
        read->request = *request;
        (void)buffer_reserve(&read->result.bytes, request->verifies ? PIECE_SIZE : request->count);
        own_path(files->server, request->id, read->path);
        file_job_start(&read->job, files->server->loop);
        return read;
    }
    return NULL;
}

const struct backup_reading *backup_read_result(const struct backup_read *read) {
    return read->job.is_running ? NULL : &read->result;
}

void backup_read_release(struct backup_read *read) {
    if (read->job.is_running)
        atomic_store(&read->is_released, true);
    else
        destroy_read(read);
}

/* --- life ------------------------------------------------------------------------------------- */

struct backup_files *backup_files_create(struct server *server) {
    if (!config_is_memory_only(&server->config)) (void)unlink(UNCHECKED_PATH); /* after a kill */
    struct backup_files *files = memory_allocate_zeroed(sizeof(*files));
    files->server = server;
    files->job = (struct file_job){.work = do_chore, .done = on_chore_done, .context = files};
    return files;
}

void backup_files_destroy(struct backup_files *files) {
    if (files == NULL) return;
    file_job_finish(&files->job);
    for (uint32_t i = 0; i < READS_MAX; i++)
        if (files->reads[i] != NULL) file_job_finish(&files->reads[i]->job);
    memory_release(files);
}
