/* history.c: see history.h. */
#include "src/server/history/history.h"

#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

#include "base/config/time_text.h"
#include "base/memory.h"
#include "src/server/disk/own_files.h"
#include "src/server/history/archive.h"
#include "src/server/history/restore_hold.h"
#include "src/server/os/thread.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/structures/restore_state.h"

enum { SPACE_CHECK_NS = 50 * 1000 * 1000, TRIM_US = 1000 * 1000 };

enum history_mode {
    HISTORY_OFF, /* the files are deleted */
    HISTORY_ON,
    /* The node started with files but without the directive, perhaps because CONFIG SET was not
     * followed by CONFIG REWRITE. Only a restore adds files, and nothing expires. */
    HISTORY_INHERITED,
    HISTORY_HELD, /* the directive is off, but a restore has begun: see restore_hold.h */
};

struct history {
    /* The event loop's. */
    struct server *server;
    bool has_looked, has_thread;
    pthread_t thread;
    uint64_t snapshots_failed;
    uint64_t restore_id; /* the latest one that was seen */

    /* From the event loop. `is_started` publishes the archive's identity. */
    _Atomic bool is_started, ends, is_disk_full;
    _Atomic enum history_mode mode;
    _Atomic int64_t now_ms, duration_ms;
    _Atomic uint64_t bytes_max, needed;
    _Atomic uint64_t hold_index; /* a struct restore_hold; this field is written last */
    _Atomic int64_t hold_first_ms, hold_last_ms;

    /* To the event loop. */
    _Atomic uint64_t since_s, first_index, bytes, gaps;
    _Atomic uint64_t stored_hold_index; /* 0: the hold has no file */

    pthread_mutex_t lock; /* of the rest */
    struct buffer pinned;
    struct archive archive;
};

/* --- under the lock --------------------------------------------------------------------------- */

static void publish(struct history *history) {
    struct history_summary summary = history->archive.summary;
    if (history->mode == HISTORY_OFF) summary = (struct history_summary){0};
    /* A hold ends in a gap by design, which must not look like a faulty history. */
    if (history->mode == HISTORY_HELD) summary = (struct history_summary){.bytes = summary.bytes};
    history->since_s =
        summary.first_wall_ms > 0 ? ((uint64_t)summary.first_wall_ms + 999) / 1000 : 0;
    history->first_index = summary.first_index;
    history->bytes = summary.bytes;
    history->gaps = summary.gaps;
}

static void trim(struct history *history, uint64_t more_needed) {
    /* For an inherited history: nothing expires, and no snapshot is thinned out. */
    struct retention_limits limits = {.now_ms = -1, .bytes = UINT64_MAX};
    enum history_mode mode = history->mode;
    if (mode == HISTORY_ON || mode == HISTORY_HELD)
        limits = (struct retention_limits){history->now_ms, history->duration_ms,
                                           history->bytes_max, buffer_bytes(&history->pinned)};
    if (mode == HISTORY_HELD) {
        limits.duration_ms = RESTORE_HOLD_MS;
        /* Files expire one by one only if further restores have prolonged the hold. */
        if (limits.now_ms - history->hold_first_ms < RESTORE_HOLD_MS) limits.now_ms = -1;
    }
    archive_trim(&history->archive, limits, history->needed + more_needed);
    publish(history);
}

static bool delete_all(struct history *history, bool is_urgent) {
    bool had_files = archive_delete(&history->archive, is_urgent);
    history->stored_hold_index = 0;
    publish(history);
    return had_files;
}

/* Without this file, the next start would keep the held files indefinitely. */
static bool store_hold(struct history *history) {
    struct restore_hold hold = {.index = history->hold_index};
    hold.first_ms = history->hold_first_ms;
    hold.last_ms = history->hold_last_ms;
    if (hold.index != 0 && hold.index != history->stored_hold_index && restore_hold_store(&hold))
        history->stored_hold_index = hold.index;
    return history->stored_hold_index != 0;
}

/* --- the disk's file thread ------------------------------------------------------------------- */

static bool is_active(const struct history *history) {
    return history->is_started && history->mode != HISTORY_OFF;
}

static void on_release(void *context, const char *name) {
    struct history *history = context;
    if (!is_active(history)) return;
    pthread_mutex_lock(&history->lock);
    enum history_mode mode = history->mode;
    if (mode == HISTORY_ON)
        archive_add(&history->archive, name, UINT64_MAX);
    else if (mode == HISTORY_INHERITED || (mode == HISTORY_HELD && store_hold(history)))
        archive_add(&history->archive, name, history->hold_index);
    pthread_mutex_unlock(&history->lock);
}

static uint64_t on_make_room(void *context, uint64_t size) {
    struct history *history = context;
    if (!is_active(history)) return 0;
    pthread_mutex_lock(&history->lock);
    trim(history, size);
    uint64_t bytes = history->archive.summary.bytes;
    pthread_mutex_unlock(&history->lock);
    return bytes;
}

static bool on_disk_full(void *context) {
    struct history *history = context;
    if (!history->is_started) return false;
    pthread_mutex_lock(&history->lock);
    bool had_files = delete_all(history, true);
    pthread_mutex_unlock(&history->lock);
    return had_files;
}

/* --- the history's thread --------------------------------------------------------------------- */

/* Snapshots, saves and other programs take space without asking the file thread. */
static void *run(void *argument) {
    struct history *history = argument;
    enum history_mode last_mode = HISTORY_INHERITED;
    uint64_t trimmed_us = 0;
    while (!history->ends) {
        pthread_mutex_lock(&history->lock);
        enum history_mode mode = history->mode;
        if (mode == HISTORY_ON && atomic_exchange(&history->stored_hold_index, 0) != 0)
            restore_hold_remove(); /* Its files now belong to the history. */
        if (atomic_exchange(&history->is_disk_full, false)) {
            (void)delete_all(history, true);
        } else if (mode == HISTORY_OFF) {
            if (last_mode != HISTORY_OFF || history->stored_hold_index != 0)
                (void)delete_all(history, false);
        } else if (mode != last_mode || clock_us() - trimmed_us >= TRIM_US ||
                   archive_is_in_the_way(&history->archive, history->needed)) {
            trim(history, 0);
            trimmed_us = clock_us();
        }
        last_mode = mode;
        pthread_mutex_unlock(&history->lock);
        nanosleep(&(struct timespec){.tv_nsec = SPACE_CHECK_NS}, NULL);
    }
    return NULL;
}

/* --- the event loop --------------------------------------------------------------------------- */

struct history *history_create(struct server *server) {
    struct history *history = memory_allocate_zeroed(sizeof(*history));
    history->server = server;
    history->archive.log = &server->log;
    pthread_mutex_init(&history->lock, NULL);
    disk_set_keeper(server->disk, &(struct disk_keeper){.release = on_release,
                                                        .make_room = on_make_room,
                                                        .give_up = on_disk_full,
                                                        .context = history});
    return history;
}

void history_pin_snapshot(struct history *history, uint64_t index) {
    pthread_mutex_lock(&history->lock);
    buffer_append_u64(&history->pinned, index);
    pthread_mutex_unlock(&history->lock);
}

void history_destroy(struct history *history) {
    if (history == NULL) return;
    history->ends = true;
    if (history->has_thread) pthread_join(history->thread, NULL);
    archive_clear(&history->archive);
    pthread_mutex_destroy(&history->lock);
    buffer_clear(&history->pinned);
    memory_release(history);
}

static void set_hold(struct history *history, struct restore_hold hold) {
    history->hold_first_ms = hold.first_ms;
    history->hold_last_ms = hold.last_ms;
    history->hold_index = hold.index;
}

/* While the log is being read, log time is behind, so nothing expires early. */
static int64_t log_time_ms(struct replica *replica) {
    return replica_state(replica) == REPLICA_RUNNING ? replica_log_ms(replica) : 0;
}

/* A restore needs a hold only until a snapshot covers its BEGIN. This runs before each snapshot. */
static void update_hold(struct history *history, bool is_needed) {
    struct replica *replica = history->server->replica;
    if (replica_state(replica) != REPLICA_RUNNING || replica_is_witness(replica)) return;
    uint64_t id = storages_restore_state(replica_storages(replica))->id;
    int64_t now_ms = log_time_ms(replica);
    if (id > history->restore_id) {
        history->restore_id = id;
        int64_t first_ms = history->hold_index == 0 ? now_ms : history->hold_first_ms;
        if (id > replica_snapshot_status(replica).position.index)
            set_hold(history, (struct restore_hold){id, first_ms, now_ms});
    }
    if (!is_needed || replica_is_erasing(replica) ||
        now_ms - history->hold_last_ms >= RESTORE_HOLD_MS)
        history->hold_index = 0;
}

static enum history_mode wanted_mode(struct history *history, int64_t duration_ms) {
    bool has_files = !config_is_memory_only(&history->server->config);
    bool is_first = !history->has_looked && has_files, was_held = false;
    history->has_looked = true;
    if (is_first) {
        struct restore_hold hold = restore_hold_load();
        set_hold(history, hold);
        history->restore_id = hold.index;
        history->stored_hold_index = hold.index;
        was_held = hold.index != 0;
    }
    if (has_files) update_hold(history, duration_ms == 0);
    if (duration_ms > 0) return HISTORY_ON;
    if (history->mode == HISTORY_INHERITED) return HISTORY_INHERITED;
    if (was_held) return HISTORY_HELD; /* starts the thread, which deletes an expired one */
    if (!is_first || access(HISTORY_DIRECTORY, F_OK) != 0)
        return history->hold_index != 0 ? HISTORY_HELD : HISTORY_OFF;
    log_line(&history->server->log, LOG_LEVEL_WARNING,
             "raft-history is off, but %s/" HISTORY_DIRECTORY " exists. Its files are kept while "
             "there is space: set raft-history, or delete the directory",
             history->server->directory);
    return HISTORY_INHERITED;
}

/* The size of the next snapshot. Data rarely grows by more than the log that writes it. */
static uint64_t expected_snapshot_size(const struct server *server,
                                       const struct replica_snapshot_status *status) {
    uint64_t size = status->size + status->log_bytes;
    if (size > server->used_memory && !replica_is_witness(server->replica))
        size = server->used_memory;
    if (size < status->size) size = status->size;
    return size > status->receive_total ? size : status->receive_total;
}

static void note_space(struct history *history) {
    struct server *server = history->server;
    struct replica_snapshot_status status = replica_snapshot_status(server->replica);
    history->needed = expected_snapshot_size(server, &status);
    bool snapshot_lacked_space =
        status.failed != history->snapshots_failed && status.last_error == ERROR_DISK_FULL;
    history->snapshots_failed = status.failed;
    if (snapshot_lacked_space || disk_awaits_room(server->disk) ||
        journal_is_full(replica_journal(server->replica)))
        history->is_disk_full = history->bytes > 0;
}

void history_update(struct history *history) {
    struct server *server = history->server;
    if (server->replica == NULL || !identity_is_founded(&server->identity)) return;
    int64_t duration_ms = 0;
    CHECK(time_text_parse_duration(CONFIG_BYTES(&server->config, RAFT_HISTORY), &duration_ms));
    enum history_mode mode = wanted_mode(history, duration_ms);
    if (mode != HISTORY_OFF) {
        history->now_ms = log_time_ms(server->replica);
        history->duration_ms = duration_ms;
        history->bytes_max = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_HISTORY_MAX_SIZE);
        note_space(history);
    }
    if (mode == HISTORY_HELD && history->mode != HISTORY_HELD)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "The Raft log from before the restore stays in %s/" HISTORY_DIRECTORY
                 " for 24 hours. BGREWRITEAOF deletes it",
                 server->directory);
    history->mode = mode;
    if (mode == HISTORY_OFF || history->has_thread) return;
    if (!history->is_started) history->archive.identity = server->identity;
    history->is_started = true;
    history->has_thread = thread_start(&history->thread, "hamok-history", run, history);
}

bool history_is_on(const struct history *history) {
    return history->mode == HISTORY_ON;
}

bool history_is_ending_hold(const struct history *history) {
    return history->mode == HISTORY_OFF && history->stored_hold_index != 0;
}

static uint64_t hold_end_s(const struct history *history) {
    if (history->mode != HISTORY_HELD) return 0;
    int64_t offset_ms = storages_offset_ms(replica_storages(history->server->replica));
    return (uint64_t)(history->hold_last_ms + RESTORE_HOLD_MS + offset_ms) / 1000;
}

struct history_figures history_figures(const struct history *history) {
    return (struct history_figures){.since_s = history->since_s,
                                    .held_until_s = hold_end_s(history),
                                    .first_index = history->first_index,
                                    .bytes = history->bytes,
                                    .gaps = history->gaps};
}
