/* rollback_rescue.c: see rollback_rescue.h. */
#include "src/server/persistence/rollback_rescue.h"

#include <errno.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/version.h"
#include "src/server/persistence/snapshot_thread.h"

#define TEMPORARY_NAME "snapshot-rescue.tmp"

enum { RETRY_US = 1000 * 1000 };

struct rollback_rescue {
    struct server *server;
    struct ev_async watcher;
    struct snapshot_thread *thread;
    uint64_t retry_us;
    bool is_saved;
};

/* A leader sends a snapshot instead, which may need the disk space. */
static bool has_other_leader(const struct server *server) {
    uint32_t leader = replica_data_leader(server->replica);
    return leader != 0 && leader != server->identity.id &&
           !raft_election_is_overdue(replica_raft(server->replica), server->turn_began_us);
}

bool rollback_rescue_is_pending(const struct rollback_rescue *rescue) {
    return replica_is_stranded(rescue->server->replica) && !rescue->is_saved &&
           !has_other_leader(rescue->server);
}

void rollback_rescue_log(const struct server *server) {
    if (!file_exists(RESCUE_NAME)) return;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "%s/" RESCUE_NAME
             " has this node's data from a failed rollback, including the changes and deletions of "
             "the stopped script or transaction. If the node does not serve after a restart, "
             "restore that file or a backup. Otherwise delete it",
             server->directory);
}

static void fail(struct rollback_rescue *rescue, int reason) {
    rescue->retry_us = clock_us() + RETRY_US;
    log_line(&rescue->server->log, LOG_LEVEL_WARNING,
             "Can't save this node's data as %s/" RESCUE_NAME
             ": %s. It is only in memory, so the node retries, and a shutdown waits",
             rescue->server->directory, strerror(reason));
}

static void begin(struct rollback_rescue *rescue) {
    struct server *server = rescue->server;
    struct snapshot_options contents = {.redis_version = BYTES(REDIS_VERSION),
                                        .created_s = (int64_t)(wall_clock_ms() / 1000),
                                        .compress = true};
    struct snapshot_thread_options options = {.name = TEMPORARY_NAME,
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

static void end_thread(struct rollback_rescue *rescue) {
    snapshot_thread_destroy(rescue->thread);
    rescue->thread = NULL;
    unlink(TEMPORARY_NAME);
}

/* The node serves no data, so it may block. */
static void finish(struct rollback_rescue *rescue, const struct snapshot_thread_report *report) {
    errno = report->error_number;
    rescue->is_saved = report->error == ERROR_NONE && file_move(TEMPORARY_NAME, RESCUE_NAME);
    if (rescue->is_saved)
        rollback_rescue_log(rescue->server);
    else
        fail(rescue, errno);
    end_thread(rescue);
}

void rollback_rescue_tend(struct rollback_rescue *rescue) {
    struct replica *replica = rescue->server->replica;
    struct snapshot_thread_report report;
    if (LIKELY(!rollback_rescue_is_pending(rescue))) {
        if (UNLIKELY(rescue->thread != NULL)) end_thread(rescue);
        if (LIKELY(!rescue->is_saved) || replica_is_unloaded(replica)) return;
        unlink(RESCUE_NAME);
        rescue->is_saved = false;
    } else if (rescue->thread != NULL) {
        if (snapshot_thread_tend(rescue->thread, &report)) finish(rescue, &report);
    } else if (clock_us() >= rescue->retry_us && !storages_has_view(replica_storages(replica))) {
        begin(rescue);
    }
}

/* It only causes an event-loop iteration. */
static void on_thread(struct ev_loop *loop, struct ev_async *watcher, int events) {
    (void)loop;
    (void)watcher;
    (void)events;
}

struct rollback_rescue *rollback_rescue_create(struct server *server) {
    struct rollback_rescue *rescue = memory_allocate_zeroed(sizeof(*rescue));
    rescue->server = server;
    ev_async_init(&rescue->watcher, on_thread);
    ev_async_start(server->loop, &rescue->watcher);
    return rescue;
}

void rollback_rescue_destroy(struct rollback_rescue *rescue) {
    if (rescue == NULL) return;
    if (rescue->thread != NULL) end_thread(rescue);
    ev_async_stop(rescue->server->loop, &rescue->watcher);
    memory_release(rescue);
}
