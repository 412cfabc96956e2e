/* saver.c: see saver.h.
 */
#include "src/server/persistence/saver.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/replica/shards/cuts.h"
#include "src/replica/state/availability.h"
#include "src/server/config/client_ports.h"
#include "src/server/history/history.h"
#include "src/server/os/file_access.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/temporary_file.h"
#include "src/server/os/thread.h"
#include "src/server/os/version.h"
#include "src/server/persistence/backup_files.h"
#include "src/server/persistence/backup_writer.h"
#include "src/server/persistence/last_run.h"
#include "src/server/persistence/shrink_watch.h"
#include "src/server/search/graph_files.h"
#include "src/server/state/memory_release.h"
#include "src/server/state/process_memory.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/command/restrictions.h"

/* The file of saver_rescue(). */
struct rescue {
    int fd; /* -1: there is none yet */
    char path[sizeof("/proc/self/fd/2147483647")];
    uint64_t index;
    bool is_complete;
    uint64_t memory_bytes; /* its size, if it is complete and in memory */
    enum error error;      /* of the last attempt, until a caller has got it */
};

struct saver {
    struct server *server;
    struct ev_async watcher;
    struct snapshot_thread *scribe; /* of the snapshot under way */
    char name[DISK_NAME_SIZE];
    struct snapshot_thread_report report; /* of the last one */
    bool is_put_off;                      /* the one under way: another one follows at once */
    bool is_abandoned;                    /* the one under way: its save was cancelled */
    bool is_in_memory;                    /* the one under way: it is written to a memfd */
    bool was_put_off;                     /* the one before: so this one is not */
    unsigned overflows;                   /* snapshots in a row that had too little memory */
    uint64_t began_us;
    uint64_t changes;     /* so far when it began */
    uint64_t digest;      /* the rolling digest at that time */
    uint64_t used_memory; /* then, bytes */
    uint64_t flushes;     /* flushes_seen then */
    uint64_t flushes_seen, flushes_at_save;
    uint64_t made_told, failed_told;
    bool lacks_file; /* a snapshot in its place has been requested */
    struct shrink_watch shrink_watch;

    struct backup_files *backup_files;
    struct backup_writer *dumper;
    bool is_saving;      /* a save was asked for, and has not ended */
    bool in_background;  /* likewise, by BGSAVE */
    bool is_awaited;     /* likewise, by SAVE or SHUTDOWN */
    bool is_for_save;    /* the snapshot under way: it began after that */
    bool has_failed;     /* a background save, and no save has succeeded since */
    uint64_t counted_us; /* since when the save directive counts */
    uint64_t failed_us;  /* when the last save failed; its points pause */
    uint64_t snapshot_failed_us;
    unsigned retries; /* of failed snapshots, by saver_cron(), since the last good one */
    struct saver_figures figures;

    uint64_t save_index; /* the applied index when the save was requested */
    struct rescue rescue;
    int temporary; /* with raft-log no: holds the lock on the file of a save; otherwise -1 */
};

/* --- snapshots -------------------------------------------------------------------------------- */

static void end_without_snapshot(struct saver *saver, enum error error);

static void set_rescue_file(struct rescue *rescue, int fd, uint64_t index) {
    if (rescue->fd >= 0) close(rescue->fd);
    *rescue = (struct rescue){.fd = fd, .index = index};
    (void)snprintf(rescue->path, sizeof(rescue->path), "/proc/self/fd/%d", fd);
}

/* With raft-log no, a save is written to the directory, and the file for a full sync to memory.
 * Replaces the name that the replica has chosen. False with errno. */
static bool open_without_snapshot(struct saver *saver) {
    struct server *server = saver->server;
    saver->is_in_memory = !saver->is_for_save;
    if (saver->is_in_memory) {
        int fd = memfd_create("hamok-full-sync", MFD_CLOEXEC);
        set_rescue_file(&saver->rescue, fd, replica_applied_index(server->replica));
        (void)snprintf(saver->name, sizeof(saver->name), "%s", saver->rescue.path);
        return fd >= 0;
    }
    char path[PATH_MAX];
    saver->temporary = temporary_file_create(".", ".rdb", DUMP_MODE, path);
    (void)snprintf(saver->name, sizeof(saver->name), "%.*s", DISK_NAME_SIZE - 1, path);
    return saver->temporary >= 0;
}

static void close_temporary(struct saver *saver) {
    if (saver->temporary >= 0) close(saver->temporary);
    saver->temporary = -1;
}

/* Otherwise the replica removes the file. */
static void discard_without_snapshot(struct saver *saver) {
    if (saver->is_in_memory)
        set_rescue_file(&saver->rescue, -1, 0);
    else
        unlink(saver->name);
    close_temporary(saver);
}

static void report_written(struct saver *saver, enum error error, uint64_t size) {
    struct server *server = saver->server;
    if (config_is_memory_only(&server->config))
        end_without_snapshot(saver, error);
    else
        replica_snapshot_written(server->replica, error, size, server_moment(server));
}

/* The scribe is done with its file, or has given it up. */
static void end_writing(struct saver *saver) {
    struct server *server = saver->server;
    const struct snapshot_thread_report *report = &saver->report;
    bool has_overflowed = snapshot_thread_progress(saver->scribe).has_overflowed;
    if (has_overflowed || !saver->is_put_off)
        saver->overflows = has_overflowed ? saver->overflows + 1 : 0;
    if (has_overflowed)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Background saving stopped: too little memory for the data that changed");
    snapshot_thread_destroy(saver->scribe);
    saver->scribe = NULL;
    bool is_memory_only = config_is_memory_only(&server->config);
    if (is_memory_only && (saver->is_abandoned || saver->is_put_off))
        discard_without_snapshot(saver);
    if (saver->is_abandoned) {
        saver->is_abandoned = saver->is_put_off = false;
        replica_snapshot_abandon(server->replica);
        return;
    }
    if (saver->is_put_off) {
        saver->is_put_off = false;
        replica_snapshot_put_off(server->replica);
        /* The save starts over, because the data may be incomplete by the next snapshot. */
        if (saver->is_for_save) replica_snapshot_ask(server->replica);
        saver->is_for_save = false;
        return;
    }
    saver->was_put_off = false;
    errno = report->error_number;
    if (report->error != ERROR_NONE && !saver->is_in_memory)
        log_line(&server->log, LOG_LEVEL_WARNING, "Background saving error: writing %s: %s",
                 saver->name,
                 report->error == ERROR_CANCELLED ? error_text(report->error)
                                                  : node_file_error(saver->name, NULL).text);
    saver->figures.last_early_bytes = report->early_bytes;
    replica_snapshot_note_cost(server->replica, report->cost_us);
    report_written(saver, report->error, report->size);
}

static struct snapshot_thread *start_thread(struct saver *saver, struct snapshot_writer *writer,
                                            const char *name) {
    struct server *server = saver->server;
    server_limit_snapshot(server);
    struct snapshot_thread_options options = {
        .name = name,
        .compress = CONFIG_IS_ON(&server->config, RDBCOMPRESSION),
        .disk = server->disk,
        .memory_max = server_transient_limits(server).snapshot_bytes,
        .memory_files_max = saver->is_in_memory ? server_memory_for_files(server) : 0,
        .loop = server->loop,
        .watcher = &saver->watcher,
    };
    return snapshot_thread_start(writer, &options);
}

/* Notes the state that is about to be read. */
static struct snapshot_options note_beginning(struct saver *saver) {
    struct server *server = saver->server;
    struct snapshot_options options = {
        .redis_version = BYTES(REDIS_VERSION),
        .created_s = (int64_t)(wall_clock_ms() / 1000),
        .used_memory = memory_used(),
        .compress = CONFIG_IS_ON(&server->config, RDBCOMPRESSION),
    };
    saver->changes = replica_statistics(server->replica)->commands_changing;
    saver->digest = storages_rolling_digest(replica_storages(server->replica));
    saver->flushes = saver->flushes_seen;
    saver->used_memory = options.used_memory;
    saver->began_us = clock_us();
    return options;
}

static void begin(struct saver *saver, enum error obstacle) {
    struct server *server = saver->server;
    struct snapshot_options options = note_beginning(saver);
    history_update(server->history);
    shrink_watch_restart(&saver->shrink_watch, server->turn_began_us);
    saver->is_for_save = saver->is_saving;
    saver->figures.began_ms = wall_clock_ms();
    saver->figures.attempts++;
    struct snapshot_writer *writer = replica_snapshot_begin(server->replica, &options, saver->name);
    if (config_is_memory_only(&server->config) && !open_without_snapshot(saver)) {
        log_line(&server->log, LOG_LEVEL_WARNING, "Can't create a temporary file in %s: %s",
                 saver->is_in_memory ? "memory" : server->directory, strerror(errno));
        obstacle = ERROR_IO;
    }
    if (obstacle != ERROR_NONE) {
        snapshot_writer_destroy(writer);
        report_written(saver, obstacle, 0);
        return;
    }
    saver->scribe = start_thread(saver, writer, saver->name);
    saver->figures.begin_us = clock_us() - saver->began_us;
    if (saver->scribe == NULL) {
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Can't save in background: the snapshot thread could not be started");
        report_written(saver, ERROR_IO, 0);
        return;
    }
    saver->figures.started++;
    log_line(&server->log, LOG_LEVEL_NOTICE, "Background saving started: %llu keys",
             (unsigned long long)snapshot_thread_progress(saver->scribe).keys);
}

/* The file that users look for is as new as the snapshot; or there will be none this time. */
static void end_save(struct saver *saver, enum error error) {
    struct saver_figures *figures = &saver->figures;
    saver->is_saving = saver->is_for_save = false;
    figures->saves_finished++;
    figures->last_took_ms = (clock_us() - saver->began_us) / 1000;
    figures->began_ms = 0;
    figures->last_save_error = error;
    if (error == ERROR_NONE || (error != ERROR_REFUSED && !saver->is_awaited))
        saver->has_failed = error != ERROR_NONE;
    saver_restrict_writes(saver);
    if (error == ERROR_NONE) {
        figures->dumps++;
        figures->changes_at_save = saver->changes;
        figures->saved_digest = saver->digest;
        saver->flushes_at_save = saver->flushes;
        saver->counted_us = clock_us();
        saver->figures.save_failures = 0;
    } else {
        saver->failed_us = clock_us();
        saver->figures.save_failures++;
    }
}

/* The points of the save directive count from here, or the save would begin again at once. */
static void forget_save(struct saver *saver) {
    saver->is_saving = saver->is_for_save = false;
    saver->figures.began_ms = 0;
    saver->counted_us = clock_us();
    log_line(&saver->server->log, LOG_LEVEL_NOTICE, "Background saving cancelled");
}

static void on_dumped(void *context, enum error error, uint64_t saved_s) {
    struct saver *saver = context;
    close_temporary(saver);
    if (error == ERROR_CANCELLED) {
        forget_save(saver);
        return;
    }
    if (error == ERROR_NONE) saver->figures.last_save_s = saved_s;
    saver->figures.has_saved |= error == ERROR_NONE;
    end_save(saver, error);
}

static void begin_dump(struct saver *saver, const char *source) {
    backup_writer_begin(saver->dumper, source,
                        saver->in_background ? saver->figures.last_save_s : 0);
}

/* The file is complete, or has failed. The replica does not keep it. */
static void end_without_snapshot(struct saver *saver, enum error error) {
    replica_snapshot_abandon(saver->server->replica);
    saver->figures.finished = saver->figures.attempts;
    if (error != ERROR_NONE) discard_without_snapshot(saver);
    if (saver->is_in_memory) {
        saver->figures.began_ms = 0;
        saver->rescue.is_complete = error == ERROR_NONE;
        saver->rescue.memory_bytes = error == ERROR_NONE ? saver->report.size : 0;
        saver->rescue.error = error;
    } else if (error == ERROR_NONE) {
        begin_dump(saver, saver->name);
    } else {
        end_save(saver, error);
    }
}

/* The replica has given the file its name, or given it up. */
static void tell_end(struct saver *saver, const struct replica_snapshot_status *status) {
    const struct log *log = &saver->server->log;
    struct saver_figures *figures = &saver->figures;
    uint64_t took_ms = (clock_us() - saver->began_us) / 1000;
    bool good = status->made > saver->made_told;
    saver->made_told = status->made;
    saver->failed_told = status->failed;
    figures->finished = figures->attempts;
    figures->last_took_ms = took_ms;
    if (!saver->is_for_save) figures->began_ms = 0;
    figures->last_error = good ? ERROR_NONE : status->last_error;
    figures->snapshot_failures = good ? 0 : figures->snapshot_failures + 1;
    if (!good) {
        saver->snapshot_failed_us = clock_us();
        log_line(log, LOG_LEVEL_WARNING,
                 "Snapshot not saved: %s. The Raft log is not compacted; retrying later",
                 error_text(status->last_error));
        if (saver->is_for_save) end_save(saver, status->last_error);
        return;
    }
    saver->retries = 0;
    log_line(log, LOG_LEVEL_NOTICE,
             "Background saving terminated with success: " SNAPSHOT_NAME
             " up to index %llu: %llu keys, %llu MiB (after %llu ms; starting it blocked the event "
             "loop for %llu us)",
             (unsigned long long)status->position.index, (unsigned long long)saver->report.keys,
             (unsigned long long)(status->size >> 20), (unsigned long long)took_ms,
             (unsigned long long)figures->begin_us);
    if (saver->is_for_save) begin_dump(saver, SNAPSHOT_NAME);
}

/* Another snapshot follows the one under way, at once; but that one goes on to its end. */
static void put_off(struct saver *saver) {
    if (saver->scribe == NULL || !snapshot_thread_reads(saver->scribe) || saver->was_put_off)
        return;
    saver->is_put_off = saver->was_put_off = true;
    snapshot_thread_give_up(saver->scribe);
}

/* What was flushed stays until it has been read. Where that is more than memory is meant for,
 * another snapshot takes less: it has nothing of it. */
static bool holds_too_much(const struct saver *saver) {
    struct snapshot_thread_progress progress = snapshot_thread_progress(saver->scribe);
    if (saver->server->keeps_too_much || progress.has_overflowed) return true;
    if (progress.kept_keys == 0) return false;
    double share = (double)progress.kept_keys / (double)progress.keys;
    return share * (double)saver->used_memory >
           (double)CONFIG_NUMBER(&saver->server->config, RAFT_SNAPSHOT_MEMORY);
}

static bool lacks_data(const struct saver *saver) {
    return storages_incomplete_error(replica_storages(saver->server->replica)) != NULL;
}

/* The previous dump may be the only copy of the data that a restore or full sync has deleted. */
static void refuse_save(struct saver *saver) {
    log_line(&saver->server->log, LOG_LEVEL_WARNING,
             "Not saving, because a restore or a full sync has not finished");
    replica_snapshot_withdraw(saver->server->replica);
    end_save(saver, ERROR_REFUSED);
}

static bool is_idle(const struct saver *saver) {
    return saver->scribe == NULL && !backup_writer_is_busy(saver->dumper) &&
           !backup_files_need_snapshot(saver->backup_files);
}

/* The snapshot of a cut cannot serve as a save, which may need later entries. */
static void tend_cut(struct saver *saver, enum error obstacle) {
    struct server *server = saver->server;
    struct replica *replica = server->replica;
    bool is_busy = !is_idle(saver) || saver_is_busy(saver) || !replica_snapshot_may_begin(replica);
    struct snapshot_thread_progress progress = saver_progress(saver);
    replica_cut_report(
        replica, (struct cut_driver_report){.has_history = history_is_on(server->history),
                                            .is_busy = is_busy,
                                            .progress = progress.keys_taken + progress.written});
    if (!replica_cut_file_is_due(replica)) return;
    if (is_busy) {
        replica_cut_file_ended(replica, "was writing another snapshot");
        return;
    }
    backup_files_expect(saver->backup_files);
    begin(saver, obstacle);
    saver_hurry(saver);
}

/* The data directory itself may be gone. */
static int open_unlinked_file(void) {
    static const char *const directories[] = {"./", P_tmpdir "/"};
    for (size_t i = 0; i < COUNT_OF(directories); i++) {
        char path[PATH_MAX];
        int fd = temporary_file_create(directories[i], ".tmp", 0600, path);
        if (fd < 0) continue;
        unlink(path);
        return fd;
    }
    return -1;
}

static void fail_rescue(struct saver *saver, int reason) {
    log_line(&saver->server->log, LOG_LEVEL_WARNING, "Can't write the data to a temporary file: %s",
             strerror(reason));
    saver->rescue.error = reason == ENOSPC || reason == EDQUOT ? ERROR_DISK_FULL : ERROR_IO;
}

static void begin_rescue(struct saver *saver) {
    struct replica *replica = saver->server->replica;
    struct rescue *rescue = &saver->rescue;
    int fd = open_unlinked_file();
    if (fd < 0) {
        fail_rescue(saver, errno);
        return;
    }
    set_rescue_file(rescue, fd, replica_applied_index(replica));
    struct snapshot_options options = note_beginning(saver);
    saver->scribe = start_thread(saver, replica_read_state(replica, &options), rescue->path);
    if (saver->scribe == NULL) fail_rescue(saver, EAGAIN);
    saver_hurry(saver);
}

enum error saver_rescue(struct saver *saver, uint64_t index, const char **path) {
    struct replica *replica = saver->server->replica;
    struct rescue *rescue = &saver->rescue;
    bool is_current = rescue->is_complete && rescue->index >= index;
    *path = is_current ? rescue->path : NULL;
    if (config_is_memory_only(&saver->server->config)) {
        /* There is one copy at a time, so an older one must be released first. */
        if (rescue->fd < 0 && rescue->error == ERROR_NONE && !saver_is_busy(saver))
            replica_snapshot_ask(replica);
        saver_hurry(saver);
        return rescue->error;
    }
    if (is_current || saver->scribe != NULL || backup_writer_is_busy(saver->dumper) ||
        storages_has_view(replica_storages(replica)))
        return ERROR_NONE;
    if (!replica_state_may_be_saved(replica) || lacks_data(saver)) return ERROR_REFUSED;
    if (rescue->error == ERROR_NONE) begin_rescue(saver);
    enum error error = rescue->error;
    rescue->error = ERROR_NONE;
    return error;
}

bool saver_release_copy(struct saver *saver) {
    struct rescue *rescue = &saver->rescue;
    if (rescue->is_complete || rescue->error != ERROR_NONE) set_rescue_file(rescue, -1, 0);
    return rescue->fd < 0 && !saver_is_busy(saver);
}

uint64_t saver_copy_bytes(const struct saver *saver) {
    return saver_progress(saver).memory_files + saver->rescue.memory_bytes;
}

/* The replica's snapshot stays in its phase, as on a disk that hangs. */
static void tend_rescue(struct saver *saver) {
    if (saver->scribe != NULL && snapshot_thread_tend(saver->scribe, &saver->report)) {
        snapshot_thread_destroy(saver->scribe);
        saver->scribe = NULL;
        enum error error = saver->report.error;
        saver->rescue.is_complete = saver->rescue.fd >= 0 && error == ERROR_NONE;
        if (error != ERROR_NONE && error != ERROR_CANCELLED)
            fail_rescue(saver, saver->report.error_number);
    }
    if (saver->scribe == NULL && saver->name[0] != '\0') {
        unlink(saver->name); /* of a snapshot that began before the deletion was noticed */
        saver->name[0] = '\0';
    }
    if (saver->is_saving && !backup_writer_is_busy(saver->dumper)) {
        const char *path;
        enum error error = saver_rescue(saver, saver->save_index, &path);
        if (error != ERROR_NONE) end_save(saver, error);
        if (path != NULL) begin_dump(saver, path);
    }
    /* A shutdown waits for a save only while began_ms is set. */
    if (saver->scribe == NULL && !backup_writer_is_busy(saver->dumper))
        saver->figures.began_ms = 0;
    else if (saver->figures.began_ms == 0)
        saver->figures.began_ms = wall_clock_ms();
}

void saver_tend(struct saver *saver, enum error obstacle) {
    struct replica *replica = saver->server->replica;
    if (replica_is_witness(replica)) return; /* It fetches its snapshots. */
    if (UNLIKELY(replica_files_are_deleted(replica))) {
        tend_rescue(saver);
        return;
    }
    replica_snapshot_note_shrink(replica, shrink_watch_note(&saver->shrink_watch,
                                                            server_counted_memory(saver->server),
                                                            saver->server->turn_began_us));
    if (saver->scribe != NULL && holds_too_much(saver)) put_off(saver);
    if (saver->scribe != NULL && snapshot_thread_tend(saver->scribe, &saver->report))
        end_writing(saver);
    if (saver->scribe != NULL && replica_snapshot_is_late(replica))
        snapshot_thread_hurry(saver->scribe);
    struct replica_snapshot_status status = replica_snapshot_status(replica);
    if (status.made > saver->made_told || status.failed > saver->failed_told)
        tell_end(saver, &status);
    if (UNLIKELY(saver->is_saving) && !saver->is_for_save && lacks_data(saver)) refuse_save(saver);
    backup_files_tend(saver->backup_files);
    if (UNLIKELY(replica_cut_wants_report(replica))) tend_cut(saver, obstacle);
    if (is_idle(saver) && replica_snapshot_is_due(replica)) begin(saver, obstacle);
}

struct backup_files *saver_backup_files(const struct saver *saver) {
    return saver->backup_files;
}

bool saver_yields(struct saver *saver) {
    put_off(saver);
    return saver->scribe == NULL || !snapshot_thread_reads(saver->scribe);
}

void saver_hurry(struct saver *saver) {
    if (saver->scribe != NULL) snapshot_thread_hurry(saver->scribe);
}

/* An entry can end a snapshot without warning. If that keeps happening, entries wait from the
 * start, or the log would never be compacted. */
bool saver_is_behind(const struct saver *saver) {
    enum { OVERFLOWS_MAX = 4 };
    bool lacks_memory =
        server_snapshot_lacks_memory(saver->server) || saver->overflows >= OVERFLOWS_MAX;
    return saver->scribe != NULL && snapshot_thread_is_behind(saver->scribe, lacks_memory);
}

bool saver_is_busy(const struct saver *saver) {
    struct replica_snapshot_status status = replica_snapshot_status(saver->server->replica);
    return status.asked_for || status.phase > REPLICA_SNAPSHOT_IDLE || saver->is_saving;
}

bool saver_is_saving(const struct saver *saver) {
    return saver->is_saving;
}

bool saver_is_erasing(const struct saver *saver) {
    return replica_is_erasing(saver->server->replica) ||
           graph_files_are_erasing(saver->server->graph_files) ||
           history_is_ending_hold(saver->server->history);
}

bool saver_is_rewriting(const struct saver *saver) {
    return saver_is_erasing(saver) || (saver_is_busy(saver) && !saver->is_saving &&
                                       !config_is_memory_only(&saver->server->config));
}

bool saver_stops_writes(const struct server *server) {
    return (replica_restrictions(server->replica) & RESTRICT_UNSAVED) != 0;
}

void saver_restrict_writes(const struct saver *saver) {
    const struct config *config = &saver->server->config;
    replica_restrict(saver->server->replica, RESTRICT_UNSAVED,
                     saver->has_failed && config_is_memory_only(config) &&
                         CONFIG_STRING(config, SAVE)[0] != '\0' &&
                         CONFIG_IS_ON(config, STOP_WRITES_ON_BGSAVE_ERROR));
}

bool saver_rewrites_next(const struct saver *saver) {
    return saver->is_for_save &&
           (saver_is_erasing(saver) || replica_snapshot_status(saver->server->replica).asked_for);
}

void saver_save(struct saver *saver, bool in_background) {
    CHECK(!saver->is_saving);
    saver->is_saving = true;
    saver->in_background = in_background;
    saver->is_awaited = !in_background;
    struct replica *replica = saver->server->replica;
    saver->save_index = replica_applied_index(replica);
    if (!replica_files_are_deleted(replica)) replica_snapshot_ask(replica);
}

enum saver_cancellation saver_cancel(struct saver *saver) {
    if (!saver->is_saving || saver->is_awaited) return SAVER_NOTHING_TO_CANCEL;
    if (backup_writer_is_busy(saver->dumper)) {
        backup_writer_cancel(saver->dumper); /* on_dumped() follows */
        return SAVER_CANCELLED_RUNNING;
    }
    bool has_begun = saver->is_for_save;
    if (!has_begun) {
        replica_snapshot_withdraw(saver->server->replica);
    } else if (saver->scribe != NULL) {
        saver->is_abandoned = true;
        snapshot_thread_give_up(saver->scribe);
    }
    forget_save(saver);
    return has_begun ? SAVER_CANCELLED_RUNNING : SAVER_CANCELLED_SCHEDULED;
}

/* After a failure Redis's pause; after several longer ones, since each takes a whole snapshot. */
static bool has_paused(uint64_t failed_us, unsigned earlier_failures) {
    enum { PAUSE_S = 5, DOUBLED_MAX = 9 };
    unsigned doubled = earlier_failures < DOUBLED_MAX ? earlier_failures : DOUBLED_MAX;
    return clock_us() - failed_us >= (PAUSE_S * 1000 * 1000ull) << doubled;
}

/* The reason for a snapshot can pass, as when a full disk is enlarged. Without another attempt, the
 * node would report the failure until its log has grown. */
static void retry_failed_snapshot(struct saver *saver) {
    if (saver->figures.last_error == ERROR_NONE ||
        replica_disk_is_cramped(saver->server->replica) ||
        !has_paused(saver->snapshot_failed_us, saver->retries))
        return;
    saver->retries++;
    replica_snapshot_ask(saver->server->replica);
}

/* The first one from this sequence number on that a restart needs; 0: none. */
static uint64_t needed_segment(const struct server *server, uint64_t sequence) {
    if (replica_state(server->replica) != REPLICA_RUNNING || config_is_memory_only(&server->config))
        return 0;
    uint64_t index = replica_snapshot_status(server->replica).position.index;
    return journal_needed_segment(replica_journal(server->replica), index, sequence);
}

void saver_check_files(struct saver *saver) {
    disk_check_segments_from(saver->server->disk, needed_segment(saver->server, 0));
    disk_check_files(saver->server->disk);
}

static bool lacks_segment(struct server *server) {
    uint64_t missing = disk_missing_segment(server->disk);
    uint64_t needed = needed_segment(server, missing);
    disk_check_segments_from(server->disk, needed);
    return missing != 0 && missing == needed;
}

bool saver_lacks_file(const struct saver *saver) {
    struct server *server = saver->server;
    return lacks_segment(server) || (saver->lacks_file && replica_is_erasing(server->replica)) ||
           (disk_lacks_snapshot(server->disk) && replica_snapshot_status(server->replica).size > 0);
}

/* Until there is a new snapshot, neither a restart nor a rollback would succeed. */
static void replace_deleted_file(struct saver *saver) {
    struct server *server = saver->server;
    bool lacked = saver->lacks_file;
    saver->lacks_file = saver_lacks_file(saver);
    if (lacked || !saver->lacks_file) return;
    log_line(&server->log, LOG_LEVEL_WARNING,
             SNAPSHOT_NAME
             " or a log file was deleted or moved, but a restart needs it: writing a new snapshot");
    replica_snapshots_want_after_load(server->replica);
    /* The remaining log files may have gaps, or begin within an entry. This replaces them all. */
    if (lacks_segment(server)) replica_erase(server->replica);
}

bool saver_replace_incomplete_log(struct saver *saver) {
    replace_deleted_file(saver);
    return saver->lacks_file && replica_is_erasing(saver->server->replica);
}

void saver_inherit_points(struct saver *saver) {
    struct server *server = saver->server;
    if (CONFIG_IS_GIVEN(&server->config, SAVE) || !last_run_inherits_dump(server)) return;
    const struct bytes points = BYTES("3600 1 300 100 60 10000");
    struct buffer error = {0};
    CHECK(config_assign(&server->config, CONFIG_SAVE_ROW, CONFIG_FROM_CLIENT, &points, 1, &error));
    buffer_clear(&error);
    log_line(
        &server->log, LOG_LEVEL_NOTICE,
        "Using the default save points of Redis to keep %s up to date: set save to change that",
        CONFIG_STRING(&server->config, DBFILENAME));
}

/* A backup job that only copies the dump sends no command that could be refused. */
static void warn_if_partial(const struct server *server) {
    if (client_ports_have_standalone(&server->config) &&
        shard_state_is_partial(storages_shards(replica_storages(server->replica))))
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "The save points write only this shard's keys to %s: back up all shards with "
                 "hamok-backup, and set save to an empty string",
                 CONFIG_STRING(&server->config, DBFILENAME));
}

/* save SECONDS CHANGES …: as Redis does it. */
void saver_cron(struct saver *saver, uint64_t flushes) {
    const struct server *server = saver->server;
    saver->flushes_seen = flushes;
    replace_deleted_file(saver);
    if (saver_is_busy(saver) || !replica_snapshot_may_begin(server->replica)) return;
    retry_failed_snapshot(saver);
    if (lacks_data(saver)) return;
    unsigned failures = saver->figures.save_failures;
    /* Writes that wait for a save must not wait for a long pause. */
    if (failures > 0 &&
        !has_paused(saver->failed_us, saver_stops_writes(server) ? 0 : failures - 1))
        return;
    uint64_t waited_s = (clock_us() - saver->counted_us) / 1000000;
    uint64_t changes =
        replica_statistics(server->replica)->commands_changing - saver->figures.changes_at_save;
    const char *points = CONFIG_STRING(&server->config, SAVE);
    /* As in Redis, FLUSHALL saves at once. Without a log, a restart would bring the keys back. */
    if (config_is_memory_only(&server->config) && *points != '\0' &&
        flushes != saver->flushes_at_save)
        points = "0 1";
    char *end;
    for (; *points != '\0'; points = end) {
        uint64_t after_s = strtoull(points, &end, 10);
        uint64_t wanted = strtoull(end, &end, 10);
        if (end == points) return;
        if (changes < wanted || waited_s <= after_s) continue;
        log_line(&server->log, LOG_LEVEL_NOTICE, "%llu changes in %llu seconds. Saving...",
                 (unsigned long long)wanted, (unsigned long long)after_s);
        warn_if_partial(server);
        saver_save(saver, false);
        saver->is_awaited = false;
        return;
    }
}

struct snapshot_thread_progress saver_progress(const struct saver *saver) {
    return saver->scribe == NULL ? (struct snapshot_thread_progress){0}
                                 : snapshot_thread_progress(saver->scribe);
}

const struct saver_figures *saver_figures(const struct saver *saver) {
    return &saver->figures;
}

/* --- life ---------------------------------------------------------------------------------------
 */

/* That there is a turn is all that is wanted of it. */
static void on_scribe(struct ev_loop *loop, struct ev_async *watcher, int events) {
    (void)loop;
    (void)watcher;
    (void)events;
}

struct saver *saver_create(struct server *server) {
    struct saver *saver = memory_allocate_zeroed(sizeof(*saver));
    saver->server = server;
    saver->rescue.fd = saver->temporary = -1;
    ev_async_init(&saver->watcher, on_scribe);
    saver->watcher.data = saver;
    ev_async_start(server->loop, &saver->watcher);
    saver->dumper = backup_writer_create(server, on_dumped, saver);
    saver->backup_files = backup_files_create(server);
    saver->counted_us = server->started_us;
    uint64_t started_s = server->started_wall_ms / 1000,
             present_s = backup_writer_present_s(server);
    saver->figures.last_save_s = present_s > 0 && present_s < started_s ? present_s : started_s;
    saver->figures.has_saved = present_s > 0;
    return saver;
}

void saver_destroy(struct saver *saver) {
    if (saver == NULL) return;
    backup_writer_destroy(saver->dumper);
    backup_files_destroy(saver->backup_files);
    if (saver->scribe != NULL) {
        snapshot_thread_destroy(saver->scribe);
        if (!saver->is_in_memory) unlink(saver->name);
    }
    if (saver->rescue.fd >= 0) close(saver->rescue.fd);
    close_temporary(saver);
    thread_join_released();
    ev_async_stop(saver->server->loop, &saver->watcher);
    memory_release(saver);
}
