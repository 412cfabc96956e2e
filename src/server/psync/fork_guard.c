/* fork_guard.c: see fork_guard.h. */
#include "src/server/psync/fork_guard.h"

#include <errno.h>
#include <unistd.h>

#include "src/server/disk/own_files.h"
#include "src/server/os/durable_file.h"
#include "storages/core/effects/effects.h"

enum { RETRY_US = 1000 * 1000 };

void fork_guard_init(struct fork_guard *guard, const struct config *config) {
    bool has_marker = !config_is_memory_only(config) && access(UNSYNCED_STREAM_NAME, F_OK) == 0;
    *guard = (struct fork_guard){.has_marker = has_marker, .needs_new_id = has_marker};
}

bool fork_guard_tend(struct fork_guard *guard, struct server *server, uint64_t now_us) {
    if (guard->command.is_open) {
        enum own_command_status status = own_command_poll(&guard->command);
        if (status == OWN_COMMAND_FAILED) guard->retry_us = now_us + RETRY_US;
        if (status != OWN_COMMAND_SUCCEEDED) return false;
        log_line(
            &server->log, LOG_LEVEL_NOTICE,
            "Changed the replication ID, because this node stopped with unsynced writes. Redis "
            "replicas need a full sync");
        guard->needs_new_id = false;
        return true;
    }
    if (!replica_serves(server->replica) || now_us < guard->retry_us) return false;
    guard->needs_new_id = storages_effects_state(replica_storages(server->replica))->is_on;
    if (guard->needs_new_id) own_command_send(server, &guard->command, "RAFT EFFECTS NEWID");
    return true;
}

static void run_creation(void *context) {
    struct fork_guard *guard = context;
    guard->creation_error =
        durable_file_overwrite(UNSYNCED_STREAM_NAME, BYTES(""), 0600) ? 0 : errno;
}

static void end_creation(void *context) {
    struct fork_guard *guard = context;
    guard->has_marker = guard->creation_error == 0;
}

enum fork_guard_verdict fork_guard_check(struct fork_guard *guard, const struct server *server) {
    if (guard->has_marker || journal_is_synced(replica_journal(server->replica)))
        return FORK_GUARD_STREAM;
    /* A member of a larger cluster refuses to start if it may have lost writes (unsynced.h). */
    if (replica_members(server->replica)->count > 1) return FORK_GUARD_STREAM;
    if (guard->creation.is_running) return FORK_GUARD_WAIT;
    if (guard->creation_error != 0) {
        errno = guard->creation_error;
        guard->creation_error = 0;
        return FORK_GUARD_FAILED;
    }
    guard->creation =
        (struct file_job){.work = run_creation, .done = end_creation, .context = guard};
    file_job_start(&guard->creation, server->loop);
    return FORK_GUARD_WAIT;
}

void fork_guard_close(struct fork_guard *guard, bool is_clean) {
    file_job_finish(&guard->creation);
    if (is_clean && guard->has_marker && !guard->needs_new_id) (void)unlink(UNSYNCED_STREAM_NAME);
}
