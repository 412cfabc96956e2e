/* export.c: see export.h.
 *
 * It loads the snapshot and then reads the log twice. The first pass only inspects the entries, so
 * that corruption is reported before anything is applied. The second pass applies them. */
#include "src/server/export/export.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/lua/probe.h"
#include "src/replica/replay.h"
#include "src/replica/state/batch.h"
#include "src/server/commands/registry.h"
#include "src/server/export/export_file.h"
#include "src/server/export/export_options.h"
#include "src/server/export/export_skips.h"
#include "src/server/os/crash.h"
#include "src/server/persistence/offline_log.h"
#include "src/server/persistence/probe_file.h"

enum { PIECE_SIZE = 1 << 20 };

struct exporter {
    struct export_options options;
    struct export_file file;
    struct buffer error;
    int lock; /* -1: none */
    struct identity identity;
    struct replica_config config; /* for the replay */

    struct snapshot_load load;
    struct raft_position snapshot; /* index 0: there is none */
    bool is_received;              /* another node wrote the snapshot */

    /* The first pass. */
    struct offline_log_report log;
    uint64_t last_index; /* of the log's intact entries */
    struct export_skips skips;
    bool log_differs; /* it has another entry at the snapshot's index */

    /* The second pass. */
    struct replay *replay;
    const char *replay_problem;
    bool reached_limit;
    uint64_t first_script_index; /* of the applied entries; 0: none */
};

static bool fail(struct exporter *exporter, const char *format, ...) PRINTF_LIKE(2, 3);
static bool fail(struct exporter *exporter, const char *format, ...) {
    char text[2048];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    buffer_append_format(&exporter->error, "can't export %s: %s", exporter->options.directory,
                         text);
    return false;
}

/* --- the directory ---------------------------------------------------------------------------- */

/* A shared lock excludes a running node, and keeps one from starting. A copy of a directory may
 * lack the file. */
static bool lock_directory(struct exporter *exporter) {
    exporter->lock = open("lock", O_RDONLY | O_CLOEXEC);
    if (exporter->lock < 0) return errno == ENOENT || fail(exporter, "lock: %s", strerror(errno));
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    if (fcntl(exporter->lock, F_SETLK, &lock) == 0) return true;
    if (errno != EACCES && errno != EAGAIN) return fail(exporter, "lock: %s", strerror(errno));
    return fail(exporter, "a running node uses this directory: stop it first");
}

static bool open_directory(struct exporter *exporter) {
    if (chdir(exporter->options.directory) != 0) return fail(exporter, "%s", strerror(errno));
    if (!lock_directory(exporter)) return false;
    enum error error = identity_load(&exporter->identity);
    if (error == ERROR_NOT_FOUND)
        return fail(exporter, "it is not a node's data directory: the file 'node' is missing");
    if (error == ERROR_IO) return fail(exporter, "node: %s", strerror(errno));
    if (error == ERROR_VERSION || (error == ERROR_NONE && exporter->identity.level > LEVEL_NEWEST))
        return fail(exporter, "a newer version of Hamok wrote it: export with that version");
    if (error != ERROR_NONE)
        return fail(exporter, "the file 'node' is corrupt: export another node's directory");
    if (!identity_is_founded(&exporter->identity))
        return fail(exporter, "the node never joined a cluster and has no data");
    exporter->config.raft.base_hash = identity_base_hash(&exporter->identity);
    return true;
}

/* --- the snapshot ----------------------------------------------------------------------------- */

static bool feed_snapshot(struct exporter *exporter, int fd) {
    struct stat status;
    if (fstat(fd, &status) != 0) return fail(exporter, SNAPSHOT_NAME ": %s", strerror(errno));
    struct snapshot_load *load = &exporter->load;
    snapshot_load_begin(load, (uint64_t)status.st_size, exporter->config.hash_seed,
                        exporter->identity.cluster);
    char *piece = memory_allocate(PIECE_SIZE);
    const char *problem = NULL;
    while (problem == NULL && !snapshot_load_is_complete(load)) {
        ssize_t size = read(fd, piece, PIECE_SIZE);
        if (size > 0)
            problem = snapshot_load_feed(load, bytes_of(piece, (size_t)size));
        else
            problem = size < 0 ? strerror(errno) : "it is truncated";
    }
    memory_release(piece);
    return problem == NULL ||
           fail(exporter,
                SNAPSHOT_NAME " is corrupt or unreadable (%s): export another node's directory or, "
                              "if log-0000000001 still exists, a copy without " SNAPSHOT_NAME,
                problem);
}

static bool load_snapshot(struct exporter *exporter) {
    int fd = open(SNAPSHOT_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno != ENOENT) return fail(exporter, SNAPSHOT_NAME ": %s", strerror(errno));
    if (fd < 0)
        return exporter->identity.initial == 0 ||
               fail(exporter,
                    SNAPSHOT_NAME " is missing, and the log lacks the data that the "
                                  "cluster started with: export another node's directory");
    bool is_loaded = feed_snapshot(exporter, fd);
    close(fd);
    if (!is_loaded) return false;
    const struct snapshot_head *head = &exporter->load.head;
    exporter->snapshot = head->position;
    exporter->is_received =
        memcmp(head->node_uuid, exporter->identity.node, sizeof(head->node_uuid)) != 0;
    return true;
}

/* --- the first pass --------------------------------------------------------------------------- */

static void compare_with_snapshot(struct exporter *exporter, struct raft_position position) {
    const struct raft_position *snapshot = &exporter->snapshot;
    if (snapshot->index > 0 && position.index == snapshot->index)
        exporter->log_differs = position.term != snapshot->term || position.hash != snapshot->hash;
}

static bool inspect_entry(void *context, const char *image) {
    struct exporter *exporter = context;
    exporter->last_index = entry_index(image);
    export_skips_inspect(&exporter->skips, &exporter->options, image);
    compare_with_snapshot(
        exporter, (struct raft_position){entry_index(image), entry_term(image), entry_hash(image)});
    return true;
}

/* False if the node stopped after it received the snapshot and before it discarded its old log. */
static bool log_continues_snapshot(const struct exporter *exporter) {
    return !exporter->log_differs && exporter->last_index >= exporter->snapshot.index;
}

static bool fail_corrupt(struct exporter *exporter) {
    if (exporter->log.start.index > exporter->snapshot.index ||
        exporter->log.error != ERROR_DAMAGED)
        return fail(exporter, "%s: export another node's directory", exporter->log.problem);
    uint64_t intact =
        log_continues_snapshot(exporter) ? exporter->last_index : exporter->snapshot.index;
    return fail(exporter,
                "the Raft log is corrupt (%s): export another node's directory, or accept the loss "
                "of later writes with --until-index %" PRIu64,
                exporter->log.problem, intact);
}

static bool inspect_log(struct exporter *exporter) {
    struct offline_log_report *log = &exporter->log;
    *log = offline_log_visit(&exporter->identity, exporter->snapshot.index,
                             (struct offline_log_visitor){inspect_entry, exporter});
    if (exporter->last_index == 0) exporter->last_index = log->start.index;
    compare_with_snapshot(exporter, log->start);
    bool is_usable = log->error == ERROR_NONE || log->error == ERROR_DAMAGED;
    if (!is_usable || log->start.index > exporter->snapshot.index) return fail_corrupt(exporter);
    if (log_continues_snapshot(exporter) || exporter->is_received || log->error != ERROR_NONE)
        return true;
    if (exporter->log_differs)
        return fail(exporter, "the Raft log and " SNAPSHOT_NAME " do not belong together");
    log->error = ERROR_DAMAGED;
    snprintf(log->problem, sizeof(log->problem),
             "it ends at index %" PRIu64 ", before " SNAPSHOT_NAME, exporter->last_index);
    return true;
}

/* --- the second pass -------------------------------------------------------------------------- */

static int64_t wall_ms(const struct storages *storages, int64_t log_ms) {
    return log_ms + storages_offset_ms(storages);
}

static bool is_after_limit(const struct exporter *exporter, uint64_t index, int64_t time_ms) {
    return index > exporter->options.until_index || time_ms > exporter->options.until_ms;
}

/* A snapshot that is newer than the limit is dropped if the log has never been compacted. */
static bool choose_start(struct exporter *exporter) {
    const struct storages *storages = exporter->load.storages;
    if (storages == NULL) return true;
    int64_t time_ms = wall_ms(storages, storages_now_ms(storages));
    if (!is_after_limit(exporter, exporter->snapshot.index, time_ms)) return true;
    bool has_history = exporter->log.start.index == 0 && exporter->identity.initial == 0;
    if (!has_history || !log_continues_snapshot(exporter))
        return fail(exporter,
                    "the limit is before the snapshot, and the Raft log no longer goes back that "
                    "far: the earliest state is --until-index %" PRIu64 " or --until %" PRId64
                    ".%03d",
                    exporter->snapshot.index, time_ms / 1000, (int)(time_ms % 1000));
    storages_destroy(snapshot_load_end(&exporter->load));
    return true;
}

static bool apply_entry(void *context, const char *image) {
    struct exporter *exporter = context;
    struct entry_header header;
    entry_header_read(image, &header);
    if (header.index <= replay_position(exporter->replay).index) return true;
    int64_t time_ms = wall_ms(replay_storages(exporter->replay), (int64_t)header.stamp_ms);
    exporter->reached_limit = is_after_limit(exporter, header.index, time_ms);
    if (exporter->reached_limit) return false;
    if (exporter->first_script_index == 0 && batch_has_script(image, exporter->config.registry))
        exporter->first_script_index = header.index;
    crash_note_applied(header.index - 1);
    exporter->replay_problem = replay_apply(exporter->replay, image);
    return exporter->replay_problem == NULL;
}

static bool apply_log(struct exporter *exporter) {
    exporter->replay = replay_create(&exporter->config, &exporter->load);
    const char *problem =
        export_skips_install(&exporter->skips, &exporter->options, exporter->replay);
    if (problem != NULL) return fail(exporter, "%s", problem);
    crash_watch_apply(&(struct crash_apply){.marker = replay_marker(exporter->replay),
                                            .registry = exporter->config.registry});
    if (log_continues_snapshot(exporter)) {
        struct offline_log_report report =
            offline_log_visit(&exporter->identity, exporter->snapshot.index,
                              (struct offline_log_visitor){apply_entry, exporter});
        if (report.error != ERROR_NONE) exporter->log = report;
    }
    if (exporter->replay_problem != NULL) return fail(exporter, "%s", exporter->replay_problem);
    uint64_t applied = replay_position(exporter->replay).index,
             wanted = exporter->options.until_index;
    if (exporter->reached_limit || applied == wanted) return true;
    if (exporter->log.error != ERROR_NONE) return fail_corrupt(exporter);
    if (wanted != UINT64_MAX)
        return fail(exporter, "--until-index is after the last entry, which is %" PRIu64, applied);
    return true;
}

/* --- the whole -------------------------------------------------------------------------------- */

static bool ran_foreign_scripts(const struct exporter *exporter) {
    struct probe_record stored;
    if (exporter->first_script_index == 0) return false;
    if (probe_file_read(&exporter->identity, &stored) != ERROR_NONE) return false;
    if (exporter->first_script_index <= stored.foreign_script_index) return true;
    for (uint32_t level = LEVEL_OF_SCRIPTS; level <= LEVEL_NEWEST; level++)
        if (stored.probes[level] != 0 && stored.probes[level] != probe_programs(NULL, level))
            return true;
    return false;
}

static void print_result(const struct exporter *exporter) {
    const struct storages *storages = replay_storages(exporter->replay);
    uint64_t keys = 0;
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        keys += storages_db_size(storages, (uint8_t)db);
    int64_t time_ms = wall_ms(storages, storages_now_ms(storages));
    printf("Exported %" PRIu64 " keys to %s: index %" PRIu64 ", term %" PRIu64 ", time %" PRId64
           ".%03d\n",
           keys, exporter->options.file, replay_position(exporter->replay).index,
           replay_position(exporter->replay).term, time_ms / 1000, (int)(time_ms % 1000));
    if (exporter->log.lost_entries)
        fprintf(stderr, "hamok-server: warning: this node was recovering from corruption and may "
                        "lack writes that it had acknowledged\n");
    if (ran_foreign_scripts(exporter))
        fprintf(stderr, "hamok-server: warning: this build's Lua computes differently from the one "
                        "that ran the log's scripts, so the exported data may differ\n");
}

static bool run(struct exporter *exporter, int count, char **arguments) {
    struct export_options *options = &exporter->options;
    return export_options_parse(count, arguments, options, &exporter->error) &&
           export_file_prepare(&exporter->file, options->file, options->directory,
                               &exporter->error) &&
           open_directory(exporter) && load_snapshot(exporter) && inspect_log(exporter) &&
           choose_start(exporter) && apply_log(exporter) &&
           export_file_write(&exporter->file, replay_storages(exporter->replay), &exporter->error);
}

int export_main(int count, char **arguments) {
    crash_begin(&(struct log){0});
    crash_set_enabled(true);
    struct command_registry *registry = command_registry_create();
    registry_fill(registry);
    struct exporter exporter = {.lock = -1,
                                .config = {.registry = registry, .protocol = LEVEL_NEWEST}};
    entropy_fill(&exporter.config.hash_seed, sizeof(exporter.config.hash_seed));
    bool is_done = run(&exporter, count, arguments);
    if (is_done)
        print_result(&exporter);
    else
        fprintf(stderr, "hamok-server: %.*s\n", (int)exporter.error.size, exporter.error.data);
    crash_watch_apply(&(struct crash_apply){0});
    export_skips_clear(&exporter.skips);
    replay_destroy(exporter.replay);
    storages_destroy(snapshot_load_end(&exporter.load));
    command_registry_destroy(registry);
    buffer_clear(&exporter.error);
    if (exporter.lock >= 0) close(exporter.lock);
    return is_done ? 0 : 1;
}
