/* status_log.c: see status_log.h. */
#include "src/server/monitor/status_log.h"

#include <errno.h>
#include <stdio.h>

#include "base/hash.h"
#include "src/replica/state/free_memory.h"
#include "src/server/config/daemon.h"
#include "src/server/monitor/catch_up_log.h"
#include "src/server/os/file_access.h"
#include "src/server/persistence/restore.h"

static const uint64_t progress_every_us = 1000 * 1000;

/* What to do about a log that the recovery refused. */
static const char *mend_of_log(const struct server *server) {
    struct journal *journal = replica_journal(server->replica);
    enum journal_state state = journal_state(journal);
    bool is_shared = identity_known(&server->identity).count > 1;
    if (replica_could_not_read(server->replica))
        return is_shared ? "no file was modified. Restart the node. If the error persists, check "
                           "the disk and move that file away: the node then recovers from its peers"
                         : "no file was modified. Restart the node. If the error persists, check "
                           "the disk and restore the data directory from a backup";
    if (state != JOURNAL_REFUSED) return NULL; /* The replica's reason includes the remedy. */
    switch (journal_error(journal)) {
    case ERROR_VERSION:
        return "start that version, or choose another --dir";
    case ERROR_FOREIGN:
        return "restore the files that belong to this node, or choose another --dir";
    default:
        break;
    }
    if (is_shared)
        return "this node stopped participating and modified no files. Replace the node; the "
               "cluster stays available while it has a quorum";
    return "no file was modified";
}

/* Like other start-up errors, the reason for an exit also goes to whoever started the node. */
static void log_exit(const struct server *server, struct bytes text) {
    log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)text.size, text.data);
    if (!server->has_begun && server->report >= 0)
        daemon_report(server->report, text, server->log.path);
    if (server->log.path != NULL && server->report < 0)
        fprintf(stderr, "hamok-server: %.*s\n", (int)text.size, text.data);
}

/* A disk that failed, a log of others or of the future and a file that could not be read end the
 * process. So does any failed start of a single node. A member only stops participating. */
static bool describe_trouble(const struct server *server, const char *trouble,
                             struct buffer *text) {
    const char *mend = mend_of_log(server);
    if (journal_state(replica_journal(server->replica)) == JOURNAL_FAILED) {
        buffer_append_format(
            text,
            "%s. The state of the disk is unknown, so this node exits. Repair the disk and "
            "restart the node.",
            trouble);
        return true;
    }
    if (replica_role_is_rejected(server->replica)) {
        buffer_append_format(text, "This node can't be a witness: %s", trouble);
        return true;
    }
    enum error error = journal_error(replica_journal(server->replica));
    bool may_be_intact = mend != NULL && (error == ERROR_VERSION || error == ERROR_FOREIGN ||
                                          replica_could_not_read(server->replica));
    bool has_run = server->log.role != 'X';
    if (!may_be_intact && !has_run && identity_known(&server->identity).count == 1) {
        buffer_append_format(text, "Can't start from %s: %s", server->directory, trouble);
        if (mend != NULL) buffer_append_format(text, ": %s", mend);
        buffer_append_format(text, ". ");
        restore_describe_step(server, text);
        return true;
    }
    if (mend == NULL) {
        buffer_append_format(text, "Stopped participating: %s", trouble);
        return false;
    }
    buffer_append_format(text, "%s/%s: %s", server->directory, trouble, mend);
    return may_be_intact;
}

/* The replica knows only ERROR_IO. A denial also makes every remedy for a faulty disk wrong. */
static void add_system_reason(const struct server *server, struct buffer *text) {
    struct bytes vague = bytes_of_text(error_text(ERROR_IO));
    const char *at = memmem(text->data, text->size, vague.data, vague.size);
    struct disk_failure failure = disk_last_failure(server->disk);
    if (at == NULL || failure.error_number == 0) return;
    size_t head = (size_t)(at - text->data);
    struct buffer exact = {0};
    errno = failure.error_number;
    buffer_append_format(&exact, "%.*s%s", (int)head, text->data,
                         node_file_error(failure.name, NULL).text);
    if (file_is_denial(failure.error_number))
        buffer_append_format(&exact, ", and restart the node");
    else
        buffer_append_bytes(&exact, bytes_slice(buffer_bytes(text), head + vague.size, SIZE_MAX));
    buffer_clear(text);
    *text = exact;
}

bool status_log_trouble(const struct server *server, const char *trouble) {
    struct buffer text = {0};
    bool exits = describe_trouble(server, trouble, &text);
    add_system_reason(server, &text);
    if (exits && server->log.role == 'X')
        log_exit(server, buffer_bytes(&text));
    else
        log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)text.size, text.data);
    buffer_clear(&text);
    return exits;
}

static uint64_t megabytes(uint64_t bytes) {
    return (bytes + (1 << 20) - 1) >> 20;
}

/* While snapshot and log are read, or the first data are waited for: a line every second. */
void status_log_progress(struct status_log *logged, const struct server *server) {
    uint64_t now_us = clock_us();
    if (logged->progress_us == 0) logged->progress_us = server->started_us;
    if (now_us - logged->progress_us < progress_every_us) return;
    logged->progress_us = now_us;
    struct replica_snapshot_status snapshot = replica_snapshot_status(server->replica);
    if (snapshot.phase == REPLICA_SNAPSHOT_LOADING) {
        log_line(&server->log, LOG_LEVEL_NOTICE, "%s " SNAPSHOT_NAME ": %llu of %llu MiB",
                 replica_is_witness(server->replica) ? "Verifying" : "Loading",
                 (unsigned long long)megabytes(snapshot.loaded),
                 (unsigned long long)megabytes(snapshot.load_total));
        return;
    }
    if (snapshot.receive_phase != REPLICA_RECEIVE_NOTHING) {
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Fetching the cluster's initial data from node %u: %llu of %llu MiB",
                 snapshot.receive_node, (unsigned long long)(snapshot.received >> 20),
                 (unsigned long long)megabytes(snapshot.receive_total));
        return;
    }
    struct journal_progress progress = journal_progress(replica_journal(server->replica));
    log_line(&server->log, LOG_LEVEL_NOTICE, "Reading the Raft log: %llu of about %llu MiB",
             (unsigned long long)megabytes(progress.done_bytes),
             (unsigned long long)megabytes(progress.total_bytes));
}

/* The log has been read. */
void status_log_recovery(const struct server *server) {
    struct replica_snapshot_status snapshot = replica_snapshot_status(server->replica);
    if (snapshot.position.index > 0)
        log_line(&server->log, LOG_LEVEL_NOTICE, SNAPSHOT_NAME " %s: up to index %llu, %llu MiB",
                 replica_is_witness(server->replica) ? "verified" : "loaded",
                 (unsigned long long)snapshot.position.index,
                 (unsigned long long)megabytes(snapshot.size));
    struct journal_progress progress = journal_progress(replica_journal(server->replica));
    if (progress.done_bytes > 0)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Raft log loaded: %llu entries, %llu MiB (after %llu ms)",
                 (unsigned long long)raft_last_index(replica_raft(server->replica)),
                 (unsigned long long)megabytes(progress.done_bytes),
                 (unsigned long long)(clock_us() - server->started_us) / 1000);
    uint64_t torn_bytes = journal_torn_bytes(replica_journal(server->replica));
    if (torn_bytes == 0) return;
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "Truncated a torn write of %llu bytes at the end of the Raft log; no acknowledged "
             "write is lost",
             (unsigned long long)torn_bytes);
}

void status_log_disk(struct status_log *logged, const struct server *server) {
    bool is_full = replica_disk_is_full(server->replica);
    if (is_full == logged->disk_is_full) return;
    logged->disk_is_full = is_full;
    if (is_full)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "No space left in %s for the Raft log (disk full). Reads continue, and writes "
                 "resume when you free disk space",
                 server->directory);
    else
        log_line(&server->log, LOG_LEVEL_NOTICE, "Disk space is available again: writes resume");
}

static bool is_configured_as_cache(const struct config *config) {
    bool saves_never = CONFIG_IS_GIVEN(config, SAVE) && CONFIG_STRING(config, SAVE)[0] == '\0';
    bool evicts = CONFIG_NUMBER(config, MAXMEMORY_POLICY) != EVICT_NOTHING;
    return saves_never || evicts;
}

void status_log_slow_syncs(struct status_log *logged, const struct server *server) {
    enum { SYNCS_MIN = 100, SLOW_US = 500 };
    if (logged->has_rated_syncs || disk_figures(server->disk).syncs < SYNCS_MIN) return;
    logged->has_rated_syncs = true;
    uint64_t median_us = disk_sync_us(server->disk, 50);
    if (median_us < SLOW_US || !is_configured_as_cache(&server->config) ||
        config_why_unsynced(&server->config) != NULL || identity_known(&server->identity).count > 1)
        return;
    log_line(
        &server->log, LOG_LEVEL_NOTICE,
        "Each write waits %.1f ms for the disk. If this node is a cache that may lose its last "
        "second in a power failure, restart it with \"raft-fsync no\"",
        (double)median_us / 1000);
}

static void log_fullest_member(const struct server *server, enum memory_condition condition) {
    static const char *const consequences[] = {
        [MEMORY_IS_LOW] = "is nearly full: delete keys, or give that node more memory",
        [MEMORY_IS_EVICTING] = "is full, so writes wait for eviction: lower maxmemory, or give "
                               "that node more memory",
        [MEMORY_IS_FULL] = "is full, so writes that add data are refused: delete keys, or give "
                           "that node more memory",
        [MEMORY_IS_EXHAUSTED] = "is exhausted, so only reads and deletions run: delete keys, or "
                                "give that node more memory"};
    const struct fullest_member *fullest = replica_fullest_member(server->replica);
    if (condition == MEMORY_IS_OK)
        log_line(&server->log, LOG_LEVEL_NOTICE, "All nodes have enough free memory again");
    else
        log_line(&server->log, LOG_LEVEL_WARNING, "The memory of %snode %u (%llu MB) %s",
                 fullest->is_host ? "the host of " : "", fullest->node,
                 (unsigned long long)(fullest->process_bytes >> 20), consequences[condition]);
}

/* A queue at the limit changes the state many times a second. So a better state, and the state of
 * the host, wait until the last line is old. */
void status_log_memory(struct status_log *logged, const struct server *server) {
    enum { QUIET_US = 10 * 1000 * 1000 };
    if (replica_state(server->replica) == REPLICA_RECOVERING ||
        replica_is_unloaded(server->replica))
        process_memory_warn_of_loading(server, 0, &logged->has_loaded_to_reserve);
    else
        logged->has_loaded_to_reserve = false;
    enum memory_condition condition = server_memory_condition(server);
    bool is_quiet = logged->memory_us == 0 || server->turn_began_us - logged->memory_us >= QUIET_US;
    if (condition > logged->memory || (condition < logged->memory && is_quiet)) {
        log_fullest_member(server, condition);
        logged->memory = condition;
        logged->memory_us = server->turn_began_us;
    }
    if (server->host_is_short == logged->host_is_short || !is_quiet) return;
    logged->host_is_short = server->host_is_short;
    logged->memory_us = server->turn_began_us;
    if (server->host_is_short)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "This host has only %llu MB of memory available, and the kernel may end this "
                 "node: stop other processes, or set memory-limit",
                 (unsigned long long)(server->system_memory.host_available >> 20));
}

/* What another node misses can't be read here. It asks again and again: each damage is told once.
 */
void status_log_fetches(struct status_log *logged, const struct server *server) {
    uint64_t failed = replica_statistics(server->replica)->fetches_failed;
    if (failed == logged->fetches_failed) return;
    logged->fetches_failed = failed;
    const char *problem = journal_problem(replica_journal(server->replica));
    uint64_t hash = hash_bytes(bytes_of_text(problem), 0);
    if (hash == logged->fetch_problem_hash) return;
    logged->fetch_problem_hash = hash;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Can't read entries for a follower: %s/%s. This node transfers "
             "leadership if possible, and compacts that part of the Raft log. Check the disk",
             server->directory, problem);
}

static void note_receipt(struct status_log *logged, const struct server *server,
                         const struct replica_snapshot_status *status) {
    const struct log *log = &server->log;
    uint64_t now_us = clock_us();
    bool is_new = (uint32_t)status->receive_phase != logged->receive_phase;
    bool is_due = is_new || now_us - logged->progress_us >= progress_every_us;
    logged->receive_phase = status->receive_phase;
    /* A witness loads nothing, and witness_log.c logs the snapshots that compact its log. */
    bool is_omitted =
        replica_is_compacting_by_fetch(server->replica) ||
        (replica_is_witness(server->replica) && status->receive_phase == REPLICA_RECEIVE_READY);
    if (!is_due || is_omitted) return;
    logged->progress_us = now_us;
    struct catch_up_status catch_up = replica_catch_up_status(server->replica, server->identity.id);
    if (is_new) catch_up.seconds_left = -1; /* It is still that of the previous step. */
    switch (status->receive_phase) {
    case REPLICA_RECEIVE_NOTHING:
        return;
    case REPLICA_RECEIVE_RESUMING:
        log_line(log, LOG_LEVEL_NOTICE,
                 "Resuming the snapshot transfer from node %u, up to index %llu: verifying the "
                 "%llu MiB already received",
                 status->receive_node, (unsigned long long)status->receive_position.index,
                 (unsigned long long)megabytes(status->receive_total));
        return;
    case REPLICA_RECEIVE_FETCHING:
        log_line(log, LOG_LEVEL_NOTICE,
                 "The entries that this node needs were compacted: receiving a snapshot from node "
                 "%u, up to index %llu: %llu of %llu MiB%s",
                 status->receive_node, (unsigned long long)status->receive_position.index,
                 (unsigned long long)(status->received >> 20),
                 (unsigned long long)megabytes(status->receive_total),
                 catch_up_time_left(&catch_up).text);
        return;
    case REPLICA_RECEIVE_UNLOADING:
        log_line(log, LOG_LEVEL_NOTICE, "Freeing this node's data to load the received snapshot");
        return;
    default:
        log_line(log, LOG_LEVEL_NOTICE, "%s the received snapshot: %llu of %llu MiB%s",
                 status->receive_phase < REPLICA_RECEIVE_LOADING ? "Verifying" : "Loading",
                 (unsigned long long)(status->verified >> 20),
                 (unsigned long long)megabytes(status->receive_total),
                 catch_up_time_left(&catch_up).text);
    }
}

static void note_reloads(struct status_log *logged, const struct server *server,
                         const struct replica_snapshot_status *status) {
    uint64_t reloads = replica_statistics(server->replica)->reloads;
    if (reloads > logged->reloads)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "This node has reloaded its own snapshot and Raft log");
    logged->reloads = reloads;
    if (status->reloads_failed != logged->reloads_failed)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Can't reload this node's data: %s. It returns -LOADING, retries, and requests a "
                 "snapshot from the leader",
                 status->reload_problem);
    logged->reloads_failed = status->reloads_failed;
}

void status_log_transfers(struct status_log *logged, const struct server *server) {
    struct replica_snapshot_status status = replica_snapshot_status(server->replica);
    uint64_t installed = replica_statistics(server->replica)->snapshots_installed;
    if (installed != logged->installed)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Installed the received snapshot: up to index %llu, %llu MiB",
                 (unsigned long long)status.position.index,
                 (unsigned long long)megabytes(status.size));
    logged->installed = installed;
    if (status.receives_failed != logged->receives_failed)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Discarded the received snapshot: %s. This node keeps its data and requests the "
                 "snapshot again",
                 status.receive_problem);
    logged->receives_failed = status.receives_failed;
    note_receipt(logged, server, &status);
    note_reloads(logged, server, &status);
}

void status_log_lapses(const struct server *server) {
    struct raft_lapse lapse;
    while (replica_next_lapse(server->replica, &lapse)) {
        bool own = lapse.node == server->identity.id;
        char who[32] = "This node";
        if (!own) snprintf(who, sizeof(who), "Node %u", lapse.node);
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "%s has lost entries that it had acknowledged as durable: it acknowledged index "
                 "%llu, but its log ends at %llu. %s. Check its disk: it loses synced writes, runs "
                 "with raft-fsync no, or was restored to an earlier state",
                 who, (unsigned long long)lapse.acknowledged, (unsigned long long)lapse.kept,
                 own ? "It does not vote or campaign until the leader has re-replicated them"
                     : "It does not count towards the quorum until they are re-replicated");
    }
}
