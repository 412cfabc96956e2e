/* data_rescue.c: see data_rescue.h. */
#include "src/server/persistence/data_rescue.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/disk/known_dumps.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/version.h"
#include "src/server/persistence/restore.h"
#include "src/server/persistence/saver.h"
#include "src/server/persistence/snapshot_thread.h"

#define TEMPORARY_NAME "snapshot-rescue.tmp"
#define ELSEWHERE "/var/tmp/hamok-XXXXXX" /* /tmp may be in memory. */
#define CONTENTS                                                                                   \
    "has this node's data, which was saved because its files were corrupt or missing. After a "    \
    "failed rollback, it includes the changes and deletions of the stopped script or transaction"

enum { RETRY_US = 1000 * 1000 };

struct data_rescue {
    struct server *server;
    struct ev_async watcher;
    struct snapshot_thread *thread;
    uint64_t retry_us;
    bool is_requested, is_saved;
    char elsewhere[sizeof(ELSEWHERE)]; /* replaces a deleted data directory; otherwise empty */
    char temporary[FILE_PATH_SIZE], path[FILE_PATH_SIZE];
};

/* A leader sends a snapshot instead, which may need the disk space. */
static bool has_other_leader(const struct server *server) {
    uint32_t leader = replica_data_leader(server->replica);
    return leader != 0 && leader != server->identity.id &&
           !raft_election_is_overdue(replica_raft(server->replica), server->turn_began_us);
}

/* Scripts often delete the directory right after they have sent SIGTERM. */
static bool is_only_copy(const struct data_rescue *rescue) {
    if (UNLIKELY(rescue->is_requested)) return file_exists("node");
    return replica_is_stranded(rescue->server->replica) && !has_other_leader(rescue->server);
}

static bool is_elsewhere(const struct data_rescue *rescue) {
    return rescue->elsewhere[0] != '\0';
}

/* A file missing from the data directory is written again. One in /var/tmp may have been moved. */
bool data_rescue_lacks_file(const struct data_rescue *rescue) {
    return is_only_copy(rescue) &&
           !(rescue->is_saved && (is_elsewhere(rescue) || file_exists(rescue->path)));
}

/* A service manager or container may discard the temporary directory at the exit. */
bool data_rescue_is_pending(const struct data_rescue *rescue) {
    return data_rescue_lacks_file(rescue) ||
           (is_elsewhere(rescue) && is_only_copy(rescue) && file_exists(rescue->path));
}

void data_rescue_request(struct data_rescue *rescue) {
    rescue->is_requested = true;
}

/* A member's file is obsolete if its cluster serves. */
static void log_file(const struct server *server) {
    log_line(&server->log, LOG_LEVEL_WARNING,
             "%s/" RESCUE_NAME " " CONTENTS
             ". Restore that file or a backup, unless other nodes still serve the data",
             server->directory);
}

bool data_rescue_allows_start(const struct server *server, struct buffer *error) {
    if (known_dumps_index(RESCUE_NAME, NULL) == 0 || restore_is_wanted(server)) return true;
    struct identity identity;
    bool has_peers = identity_load(&identity) == ERROR_NONE && identity_known(&identity).count > 1;
    if (has_peers)
        log_file(server);
    else
        buffer_append_format(
            error,
            "%s/" RESCUE_NAME " " CONTENTS
            ". To load it, rename it to restore.rdb. To start without it, move it away",
            server->directory);
    return has_peers;
}

static void fail(struct data_rescue *rescue, int reason) {
    rescue->retry_us = clock_us() + RETRY_US;
    log_line(&rescue->server->log, LOG_LEVEL_WARNING,
             "Can't save this node's data as %s/" RESCUE_NAME
             ": %s. It is only in memory, so the node retries, and a shutdown waits",
             is_elsewhere(rescue) ? rescue->elsewhere : rescue->server->directory,
             strerror(reason));
    char made[] = ELSEWHERE;
    if (reason == ENOENT && is_only_copy(rescue) && mkdtemp(made) != NULL)
        memcpy(rescue->elsewhere, made, sizeof(made));
}

static void begin(struct data_rescue *rescue) {
    struct server *server = rescue->server;
    const char *directory = is_elsewhere(rescue) ? rescue->elsewhere : ".";
    (void)snprintf(rescue->temporary, FILE_PATH_SIZE, "%s/" TEMPORARY_NAME, directory);
    (void)snprintf(rescue->path, FILE_PATH_SIZE, "%s/" RESCUE_NAME, directory);
    struct snapshot_options contents = {.redis_version = BYTES(REDIS_VERSION),
                                        .created_s = (int64_t)(wall_clock_ms() / 1000),
                                        .compress = true};
    struct snapshot_thread_options options = {.name = rescue->temporary,
                                              .compress = true,
                                              .disk = server->disk,
                                              .memory_max = SIZE_MAX, /* Nothing changes. */
                                              .loop = server->loop,
                                              .watcher = &rescue->watcher};
    rescue->thread =
        snapshot_thread_start(replica_read_state(server->replica, &contents), &options);
    if (rescue->thread == NULL)
        fail(rescue, EAGAIN);
    else
        snapshot_thread_hurry(rescue->thread);
}

static void end_thread(struct data_rescue *rescue) {
    snapshot_thread_destroy(rescue->thread);
    rescue->thread = NULL;
    unlink(rescue->temporary);
}

/* The node serves no data, so it may block. */
static void finish(struct data_rescue *rescue, const struct snapshot_thread_report *report) {
    errno = report->error_number;
    rescue->is_saved = report->error == ERROR_NONE && file_move(rescue->temporary, rescue->path);
    if (!rescue->is_saved)
        fail(rescue, errno);
    else if (is_elsewhere(rescue))
        log_line(&rescue->server->log, LOG_LEVEL_WARNING,
                 "The data directory is gone, so %s " CONTENTS
                 ". Move that file to a safe place, and restore it. A shutdown waits until it has "
                 "been moved",
                 rescue->path);
    else
        log_file(rescue->server);
    end_thread(rescue);
}

void data_rescue_tend(struct data_rescue *rescue) {
    struct replica *replica = rescue->server->replica;
    struct snapshot_thread_report report;
    if (LIKELY(!data_rescue_lacks_file(rescue))) {
        if (UNLIKELY(rescue->thread != NULL)) end_thread(rescue);
        if (LIKELY(!rescue->is_saved) || rescue->is_requested || replica_is_unloaded(replica))
            return;
        unlink(rescue->path);
        rescue->is_saved = false;
    } else if (rescue->thread != NULL) {
        if (snapshot_thread_tend(rescue->thread, &report)) finish(rescue, &report);
    } else if (storages_has_view(replica_storages(replica))) {
        saver_hurry(rescue->server->saver);
    } else if (clock_us() >= rescue->retry_us) {
        begin(rescue);
    }
}

/* It only causes an event-loop iteration. */
static void on_thread(struct ev_loop *loop, struct ev_async *watcher, int events) {
    (void)loop;
    (void)watcher;
    (void)events;
}

struct data_rescue *data_rescue_create(struct server *server) {
    struct data_rescue *rescue = memory_allocate_zeroed(sizeof(*rescue));
    rescue->server = server;
    ev_async_init(&rescue->watcher, on_thread);
    ev_async_start(server->loop, &rescue->watcher);
    return rescue;
}

void data_rescue_destroy(struct data_rescue *rescue) {
    if (rescue == NULL) return;
    if (rescue->thread != NULL) end_thread(rescue);
    if (is_elsewhere(rescue)) rmdir(rescue->elsewhere);
    ev_async_stop(rescue->server->loop, &rescue->watcher);
    memory_release(rescue);
}
