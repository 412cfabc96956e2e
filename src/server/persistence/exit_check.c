/* exit_check.c: see exit_check.h. */
#include "src/server/persistence/exit_check.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/replica/snapshot/snapshot_skim.h"
#include "src/replica/state/availability.h"
#include "src/server/os/durable_file.h"
#include "src/server/persistence/offline_log.h"

bool exit_check_applies(const struct server *server) {
    struct replica *replica = server->replica;
    return replica_state(replica) == REPLICA_RUNNING && replica_members(replica)->count == 1 &&
           !config_is_memory_only(&server->config) && !replica_is_witness(replica) &&
           !replica_is_unloaded(replica) &&
           (replica_outage(replica) != OUTAGE_OWN_DISK || replica_files_are_deleted(replica)) &&
           storages_incomplete_error(replica_storages(replica)) == NULL;
}

/* The last index that the snapshot covers; 0 if it is missing or corrupt. */
static uint64_t verify_snapshot(void) {
    int fd = open(SNAPSHOT_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return 0;
    struct stat status = {0};
    (void)fstat(fd, &status);
    struct snapshot_skim *skim = snapshot_skim_create((uint64_t)status.st_size);
    char piece[1 << 16];
    off_t left = status.st_size;
    for (ssize_t size; (size = read(fd, piece, sizeof(piece))) > 0 && size <= left; left -= size)
        snapshot_skim_feed(skim, bytes_of(piece, (size_t)size));
    close(fd);
    struct snapshot_head head = {0};
    bool is_intact =
        left == 0 && snapshot_skim_is_intact(skim) && snapshot_skim_head(skim, &head) == ERROR_NONE;
    uint64_t index = is_intact ? head.position.index : 0;
    snapshot_head_clear(&head);
    snapshot_skim_destroy(skim);
    return index;
}

static bool note_index(void *context, const char *image) {
    *(uint64_t *)context = entry_index(image);
    return true;
}

static bool fail(const struct server *server, const char *file, const char *problem) {
    log_line(&server->log, LOG_LEVEL_WARNING, "Shutdown: the next start could not use %s: %s", file,
             problem);
    return false;
}

bool exit_check_passes(const struct server *server) {
    struct identity identity;
    enum error error = identity_load(&identity);
    if (!file_exists("node")) return true; /* The operator is discarding the data. */
    if (error != ERROR_NONE) error = identity_store(&server->identity);
    if (error != ERROR_NONE) return fail(server, "the file 'node'", error_text(error));
    uint64_t covered = verify_snapshot(), last = 0;
    if (covered < replica_snapshot_status(server->replica).position.index)
        return fail(server, SNAPSHOT_NAME, "it is corrupt, missing or outdated");
    struct offline_log_visitor visitor = {
        .visit = note_index, .context = &last, .stubs_up_to = UINT64_MAX};
    struct offline_log_report report = offline_log_visit(&server->identity, covered, visitor);
    if (report.error != ERROR_NONE) return fail(server, "the Raft log", report.problem);
    uint64_t applied = replica_applied_index(server->replica);
    return last >= applied || covered >= applied ||
           fail(server, "the Raft log", "its last entries are missing");
}
