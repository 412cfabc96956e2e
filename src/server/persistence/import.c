/* import.c: see import.h. Both halves are done a piece a turn of the loop, so that clients get
 * their -LOADING; nothing else of this node waits meanwhile. */
#include "src/server/persistence/import.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/lua/functions.h"
#include "src/replica/state/snapshot.h"
#include "src/server/config/claim_directives.h"
#include "src/server/config/client_ports.h"
#include "src/server/disk/known_dumps.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/open_file.h"
#include "src/server/os/version.h"
#include "src/server/persistence/aof_import.h"
#include "src/server/persistence/bootstrap_file.h"
#include "src/server/persistence/former_role.h"
#include "src/server/persistence/import_memory.h"
#include "src/server/persistence/last_run.h"
#include "src/server/persistence/restore.h"
#include "src/server/state/process_memory.h"
#include "storages/core/cluster/cut_state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/structures/settings.h"
#include "storages/generic/cluster_mode.h"
#include "storages/generic/enabled_modules.h"
#include "storages/shards/claim_commands.h"
#include "storages/snapshot/aof_read.h"
#include "storages/snapshot/rdb_read.h"

enum { PIECE_SIZE = 1 << 20 };
static const uint64_t progress_every_us = 1000 * 1000;

#define TEMPORARY_NAME "snapshot-import.tmp"

struct import {
    struct server *server;
    struct ev_idle idle;
    bool (*step)(struct import *import); /* true: done, or failed */
    bool failed;
    struct buffer *error;

    const char *name;
    int fd;
    uint64_t size, done;
    uint64_t told_us;
    bool has_warned_of_memory;
    char *piece;
    struct storages *storages;
    struct rdb_reader *reader;
    struct aof_reader *log_reader; /* in its place, of append-only files */
    struct buffer parts;           /* of struct aof_part: those files */
    size_t part;                   /* where in them the next one stands */
    struct snapshot_writer *writer;
    struct durable_file snapshot;
    struct buffer out;
    uint64_t digest;
};

bool import_is_missing(const struct server *server) {
    const struct identity *identity = &server->identity;
    return identity->phase == IDENTITY_FOUNDED && identity->initial != 0 &&
           access(SNAPSHOT_NAME, F_OK) != 0;
}

const char *import_name(const struct server *server) {
    if (restore_is_wanted(server)) return RESTORE_NAME;
    if (restore_is_pending(server)) return RESTORE_UNDER_WAY;
    return server->redis_log != NULL ? server->redis_log
                                     : CONFIG_STRING(&server->config, DBFILENAME);
}

bool import_is_wanted(const struct server *server) {
    const char *name = import_name(server);
    bool is_new = !identity_is_founded(&server->identity);
    if (!is_new && !import_is_missing(server)) return false;
    if (name[0] == '\0' || !file_may_exist(name)) return false;
    /* What a node wrote later is not what it began with. */
    return is_new || known_dumps_judge(name) != DUMP_OWN;
}

/* --- the loop ------------------------------------------------------------------------------------
 */

static void on_idle(struct ev_loop *loop, struct ev_idle *watcher, int events) {
    (void)events;
    struct import *import = watcher->data;
    if (import->server->stopping || import->step(import)) ev_break(loop, EVBREAK_ALL);
}

static void watch_memory(const struct import *import) {
    import_memory_begin(import->server,
                        (struct import_files){import->name, import->size, TEMPORARY_NAME});
}

static bool run(struct import *import, bool (*step)(struct import *import)) {
    struct ev_loop *loop = import->server->loop;
    import->step = step;
    import->done = 0;
    ev_idle_init(&import->idle, on_idle);
    import->idle.data = import;
    ev_idle_start(loop, &import->idle);
    watch_memory(import);
    ev_run(loop, 0);
    import_memory_end();
    ev_idle_stop(loop, &import->idle);
    return !import->failed;
}

static bool fail(struct import *import, const char *what) {
    import->failed = true;
    bool has_node = access("node", F_OK) == 0;
    buffer_append_format(
        import->error,
        "%s/%s can't be imported: %s: move it away to start %s, or choose another --dir",
        import->server->directory, import->name, what,
        has_node ? "with the existing data" : "empty");
    return true;
}

static const char *const remedies[] = {
    [RDB_REMEDY_DROP_MODULES] = "to import everything else, pass a dump through hamok-server "
                                "--convert-dump --for redis-8 with --keep-modules all and "
                                "--drop-modules",
    [RDB_REMEDY_RELAX_VERSION] = "to try it anyway, set rdb-version-check relaxed",
    [RDB_REMEDY_SAVE_AGAIN] = RDB_SAVE_AGAIN_TEXT,
    [RDB_REMEDY_SAVE_PLAIN] = RDB_SAVE_PLAIN_TEXT,
    [RDB_REMEDY_DELETE_KEY] = RDB_DELETE_KEY_TEXT,
    [RDB_REMEDY_AVOID_OPCODE] = RDB_AVOID_OPCODE_TEXT,
};

static bool fail_with_remedy(struct import *import, const char *name, const char *what,
                             enum rdb_remedy remedy) {
    import->failed = true;
    buffer_append_format(import->error, "%s/%s can't be imported: %s: %s",
                         import->server->directory, name, what, remedies[remedy]);
    return true;
}

/* After a system call failed. The file's contents may be sound, so it should stay in place. */
static bool fail_to_read(struct import *import, const char *path) {
    import->failed = true;
    buffer_append_format(import->error, "can't read %s/%s: %s", import->server->directory, path,
                         file_error(path, "fix the cause and restart").text);
    return true;
}

static void tell_progress(struct import *import, const char *doing) {
    process_memory_measure(import->server);
    process_memory_warn_of_loading(import->server, 0, &import->has_warned_of_memory);
    uint64_t now_us = clock_us();
    if (now_us - import->told_us < progress_every_us) return;
    import->told_us = now_us;
    log_line(&import->server->log, LOG_LEVEL_NOTICE, "%s: %llu of %llu MiB", doing,
             (unsigned long long)(import->done >> 20), (unsigned long long)(import->size >> 20));
}

/* --- reading -------------------------------------------------------------------------------------
 */

static void take_digest(struct import *import) {
    import->digest = storages_digest(import->storages);
    if (import->digest == 0) import->digest = 1; /* 0 says that there is none */
    /* So that nodes with other data have another rolling digest from the beginning. */
    storages_mix_digest(import->storages, import->digest);
}

/* The readers have turned the modules on if the data uses one. The first snapshot must not have
 * that setting, which enters the log with the others. */
static void take_modules(struct import *import) {
    uint8_t modules = (uint8_t)storages_settings(import->storages)->enabled_modules;
    if (modules == 0) return;
    storages_set_modules(import->storages, 0);
    bootstrap_need_modules(import->server, modules);
}

/* True if it has failed. The node would otherwise start without the mode that it was given. */
static bool conflicts_with_cluster_mode(struct import *import) {
    char room[CLUSTER_OBSTACLE_SIZE];
    const struct config *config = &import->server->config;
    if (!CONFIG_IS_ON(config, CLUSTER_ENABLED)) return false;
    /* The standalone port of a restored shard's cluster may be on the nodes of other shards. */
    bool keeps_databases =
        client_ports_have_standalone(config) || storages_shards(import->storages) != NULL;
    const char *obstacle = cluster_mode_obstacle(import->storages, keeps_databases, room);
    if (obstacle == NULL) return false;
    import->failed = true;
    buffer_append_format(import->error,
                         "%s/%s can't be imported in cluster mode: start without cluster-enabled, "
                         "and turn it on after solving this: %s",
                         import->server->directory, import->name, obstacle);
    return true;
}

/* True if it has failed. Without a claim, the group would serve the other shards' slots as empty.
 */
static bool lacks_claim(struct import *import) {
    const struct server *server = import->server;
    uint32_t missing = rdb_reader_statistics(import->reader).missing_slots;
    if (missing == 0 || !CONFIG_IS_ON(&server->config, CLUSTER_ENABLED) ||
        identity_is_founded(&server->identity))
        return false;
    import->failed = true;
    buffer_append_format(import->error,
                         "%s/%s is the backup of one shard, and lacks the keys of %u of the 16384 "
                         "slots: add cluster-meet with a node of each shard, or start from the "
                         "file of hamok backup --merge. To read only this shard's keys, start "
                         "without cluster-enabled",
                         server->directory, import->name, missing);
    return true;
}

/* True if it has failed. A backup of Hamok may have a library that its cluster could not load
 * either, and may be the last copy of the keys. */
static bool has_bad_library(struct import *import, bool is_backup) {
    struct server *server = import->server;
    struct planned_setting planned = bootstrap_own_plan(server)->settings[CONFIG_LUA_MEMORY_ROW];
    int64_t lua_memory = planned.source == SETTING_DEFAULT ? LUA_MEMORY_MAX : planned.value;
    struct functions_host host = {server->script_region, (uint64_t)lua_memory,
                                  server->process_memory};
    char complaint[SOURCE_ERROR_MAX + 1];
    enum error error =
        functions_check_offline(storages_libraries(import->storages), host, complaint);
    if (error == ERROR_NONE) return false;
    import->failed = !is_backup || error == ERROR_FULL;
    if (import->failed)
        buffer_append_format(import->error, "%s/%s can't be imported: %s", server->directory,
                             import->name, complaint);
    else
        log_line(&server->log, LOG_LEVEL_WARNING, "In %s, %s", import->name, complaint);
    return import->failed;
}

/* True if it has failed. A restore never follows. */
static bool continue_as_replica(struct import *import) {
    if (restore_is_pending(import->server)) return false;
    last_run_note_import(import->server);
    import->failed = !former_role_follow(import->server, import->storages, import->error);
    return import->failed;
}

static void log_skipped_modules(const struct import *import, const struct module_names *names) {
    if (names->text[0] != '\0')
        log_line(&import->server->log, LOG_LEVEL_NOTICE,
                 "Skipped the empty records of these modules in %s: %s", import->name, names->text);
}

/* The default, `strict`, applies only to a running cluster, whose replicated setting does not
 * record whether it was given. */
static bool tries_unknown_versions(const struct config *config) {
    return CONFIG_IS_ON(config, RDB_VERSION_CHECK) || !CONFIG_IS_GIVEN(config, RDB_VERSION_CHECK);
}

static void warn_of_version(const struct import *import, unsigned unknown_version) {
    if (unknown_version != 0)
        log_line(&import->server->log, LOG_LEVEL_WARNING, RDB_UNKNOWN_VERSION_FORMAT, import->name,
                 unknown_version);
}

static bool fail_in_dump(struct import *import) {
    const char *what = rdb_reader_error(import->reader);
    enum rdb_remedy remedy = rdb_reader_remedy(import->reader);
    if (remedy == RDB_REMEDY_NONE)
        (void)fail(import, what);
    else
        (void)fail_with_remedy(import, import->name, what, remedy);
    buffer_append_format(import->error, " (see " IMPORT_MANUAL_PAGE ")");
    return true;
}

/* The claim is a part of the first snapshot, because the leader may not have the file. */
static void take_slots(struct import *import) {
    if (storages_shards(import->storages) == NULL) return;
    struct bytes cut;
    if (!rdb_reader_find_pair(import->reader, BYTES(RDB_AUX_CUT), &cut)) cut = BYTES("");
    claims_adopt_backup(import->storages, cut);
    log_line(&import->server->log, LOG_LEVEL_NOTICE,
             "%s is the backup of a shard: this group claims its %u slots", import->name,
             storages_shards(import->storages)->claims.claimed_count);
}

static bool finish_reading(struct import *import) {
    if (rdb_reader_end(import->reader) != ERROR_NONE) return fail_in_dump(import);
    if (!bootstrap_take_backup(import->server, import->reader, import->storages))
        return fail(import, "its users are corrupt");
    if (!bootstrap_take_feeds(import->server, import->reader, import->storages))
        return fail(import, "its change feeds are corrupt");
    storages_need_modules(import->storages, rdb_reader_statistics(import->reader).modules);
    take_modules(import);
    if (lacks_claim(import) || conflicts_with_cluster_mode(import)) return true;
    if (has_bad_library(import, rdb_reader_is_ours(import->reader))) return true;
    /* A durable node's dump is a backup. Without a log, it is also how a replica restarts. */
    bool may_follow =
        !rdb_reader_is_ours(import->reader) || config_is_memory_only(&import->server->config);
    if (may_follow && continue_as_replica(import)) return true;
    enum redis_version version;
    bootstrap_prefer_replies(import->server, !rdb_reader_has_old_replies(import->reader, &version));
    take_slots(import);
    take_digest(import);
    struct rdb_read_statistics statistics = rdb_reader_statistics(import->reader);
    log_line(&import->server->log, LOG_LEVEL_NOTICE, "Imported %s: %llu keys, %llu MiB",
             import->name, (unsigned long long)statistics.keys,
             (unsigned long long)((import->size + (1 << 20) - 1) >> 20));
    if (statistics.keys_empty + statistics.keys_expired > 0)
        log_line(&import->server->log, LOG_LEVEL_NOTICE,
                 "Skipped during the import, as in Redis: %llu empty keys, %llu keys that expired "
                 "before 1970",
                 (unsigned long long)statistics.keys_empty,
                 (unsigned long long)statistics.keys_expired);
    log_skipped_modules(import, &statistics.skipped_modules);
    warn_of_version(import, statistics.unknown_version);
    if (statistics.missing_slots > 0)
        log_line(&import->server->log, LOG_LEVEL_WARNING,
                 "%s is the backup of one shard, and lacks the keys of %u of the 16384 slots: for "
                 "all keys, start from the file of hamok-backup --merge, or restore every shard "
                 "with cluster-meet",
                 import->name, statistics.missing_slots);
    rdb_reader_destroy(import->reader);
    import->reader = NULL;
    return true;
}

static void note_users(struct server *server, bool may_have_users) {
    server->imports_without_users = !may_have_users && !identity_is_founded(&server->identity) &&
                                    CONFIG_STRING(&server->config, CLUSTER)[0] == '\0';
}

/* Compressed data can take a hundred times its size, so memory is checked within a piece. */
static bool feed_piece(struct import *import, size_t size) {
    enum { SLICE_SIZE = 16 << 10 };
    for (size_t at = 0; at < size; at += SLICE_SIZE) {
        struct bytes slice = bytes_slice(bytes_of(import->piece, size), at, SLICE_SIZE);
        bool is_good = import->reader == NULL
                           ? aof_reader_feed(import->log_reader, slice)
                           : rdb_reader_feed(import->reader, slice) == ERROR_NONE;
        if (!is_good) return false;
        import->done += slice.size;
        import_memory_check(import->done);
    }
    return true;
}

static bool read_piece(struct import *import) {
    ssize_t count = read(import->fd, import->piece, PIECE_SIZE);
    if (count < 0 && errno == EINTR) return false;
    if (count < 0) return fail_to_read(import, import->name);
    if (count == 0) return finish_reading(import);
    if (!feed_piece(import, (size_t)count)) return fail_in_dump(import);
    note_users(import->server, rdb_reader_is_ours(import->reader));
    tell_progress(import, "Reading the dump");
    return false;
}

/* --- append-only files --------------------------------------------------------------------------
 */

static bool finish_log(struct import *import) {
    struct aof_statistics statistics = aof_reader_statistics(import->log_reader);
    if (storages_settings(import->storages)->enabled_modules & MODULE_VECTOR_SETS)
        log_line(&import->server->log, LOG_LEVEL_WARNING,
                 "Redis 8.8 does not log a VADD that replaces an element, so %s may have older "
                 "vectors and attributes: if programs replace elements, import a dump instead",
                 import->name);
    take_modules(import);
    if (has_bad_library(import, false)) return true;
    if (conflicts_with_cluster_mode(import) || continue_as_replica(import)) return true;
    bootstrap_prefer_replies(import->server, statistics.has_newer_base);
    take_digest(import);
    log_line(&import->server->log, LOG_LEVEL_NOTICE,
             "Imported %s: replayed %llu commands after its base, %llu MiB", import->name,
             (unsigned long long)statistics.commands,
             (unsigned long long)((import->size + (1 << 20) - 1) >> 20));
    log_skipped_modules(import, &statistics.skipped_modules);
    warn_of_version(import, statistics.unknown_version);
    if (statistics.failed_scripts > 0)
        log_line(&import->server->log, LOG_LEVEL_WARNING,
                 "%llu scripts in the AOF returned an error, as they may have done in Redis",
                 (unsigned long long)statistics.failed_scripts);
    return true;
}

static const char *part_name(const struct import *import) {
    return import->parts.data + import->part - sizeof(struct aof_part);
}

static bool fail_in_part(struct import *import, const char *what) {
    import->failed = true;
    buffer_append_format(import->error,
                         "%s/%s can't be imported: %s; nothing was imported: load the AOF with the "
                         "server that wrote it, run SAVE, and start with that dump instead",
                         import->server->directory, part_name(import), what);
    return true;
}

static bool fail_in_log(struct import *import) {
    const char *what = aof_reader_error(import->log_reader);
    enum rdb_remedy remedy = aof_reader_remedy(import->log_reader);
    if (remedy == RDB_REMEDY_NONE)
        (void)fail_in_part(import, what);
    else
        (void)fail_with_remedy(import, part_name(import), what, remedy);
    buffer_append_format(import->error, " (see " IMPORT_MANUAL_PAGE ")");
    return true;
}

static bool fail_torn(struct import *import, uint64_t torn) {
    char what[96];
    uint64_t size = (uint64_t)lseek(import->fd, 0, SEEK_CUR);
    snprintf(what, sizeof(what), "byte %llu: it is truncated in the middle of a command",
             (unsigned long long)(size - torn));
    return fail_in_part(import, what);
}

/* A crash may have torn the last file; any other is whole, or damaged. */
static bool end_part(struct import *import) {
    uint64_t torn;
    if (!aof_reader_end_file(import->log_reader, &torn)) return fail_in_log(import);
    if (torn == 0) return false;
    bool is_last = import->part == import->parts.size;
    if (!is_last || !CONFIG_IS_ON(&import->server->config, AOF_LOAD_TRUNCATED))
        return fail_torn(import, torn);
    log_line(&import->server->log, LOG_LEVEL_WARNING,
             "%s is truncated in the middle of a command: ignored its last %llu bytes",
             part_name(import), (unsigned long long)torn);
    return false;
}

/* True: there is none, or it can't be opened. */
static bool open_next_part(struct import *import) {
    if (import->fd >= 0) close(import->fd);
    import->fd = -1;
    if (import->part == import->parts.size) return finish_log(import);
    import->part += sizeof(struct aof_part);
    import->fd = open(part_name(import), O_RDONLY | O_CLOEXEC);
    return import->fd < 0 && fail_to_read(import, part_name(import));
}

static bool read_log_piece(struct import *import) {
    if (import->fd < 0) return open_next_part(import);
    ssize_t count = read(import->fd, import->piece, PIECE_SIZE);
    if (count < 0 && errno == EINTR) return false;
    if (count < 0) return fail_to_read(import, part_name(import));
    if (count == 0) return end_part(import) || open_next_part(import);
    if (!feed_piece(import, (size_t)count)) return fail_in_log(import);
    tell_progress(import, "Reading the append-only files");
    return false;
}

static bool read_log(struct import *import) {
    struct buffer wrong = {0};
    if (access(import->name, R_OK) != 0) {
        (void)fail_to_read(import, import->name);
        return false;
    }
    if (!aof_import_parts(import->name, &import->parts, &import->size, &wrong)) {
        buffer_append_byte(&wrong, 0);
        (void)fail(import, wrong.data);
        buffer_clear(&wrong);
        return false;
    }
    if (!aof_import_check_writers(import->server, &import->parts, import->error)) return false;
    import->log_reader = aof_reader_create(import->storages, import->server->registry);
    if (tries_unknown_versions(&import->server->config))
        aof_reader_relax_version_check(import->log_reader);
    return run(import, read_log_piece);
}

/* --- either -------------------------------------------------------------------------------------
 */

bool import_read(struct server *server, struct buffer *error) {
    struct import *import = memory_allocate_zeroed(sizeof(*import));
    server->import = import;
    import->server = server;
    import->error = error;
    import->name = import_name(server);
    import->fd = -1;
    import->piece = memory_allocate(PIECE_SIZE);
    uint64_t hash_seed;
    entropy_fill(&hash_seed, sizeof(hash_seed));
    import->storages = storages_create(config_is_memory_only(&server->config) ? hash_seed : 1);
    import->told_us = clock_us();
    if (import->name == server->redis_log) {
        log_line(&server->log, LOG_LEVEL_NOTICE, "Importing %s as the initial data of this node",
                 import->name);
        note_users(server, false);
        return read_log(import);
    }
    import->fd = open(import->name, O_RDONLY | O_CLOEXEC);
    struct stat status;
    if (import->fd < 0 || fstat(import->fd, &status) != 0) {
        (void)fail_to_read(import, import->name);
        return false;
    }
    import->size = (uint64_t)status.st_size;
    import->reader = rdb_reader_create(
        &(struct rdb_read_options){.storages = import->storages,
                                   .mode = RDB_IMPORT,
                                   .keeps_configuration = true,
                                   .keeps_shards = claim_directives_are_given(&server->config),
                                   .is_relaxed = tries_unknown_versions(&server->config),
                                   .bytes_total = import->size});
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "Importing %s as the initial data of this node: %llu MiB to read", import->name,
             (unsigned long long)((import->size + (1 << 20) - 1) >> 20));
    if (!run(import, read_piece)) return false;
    bool restores = import->digest != 0 && strcmp(import->name, RESTORE_NAME) == 0 &&
                    !config_is_memory_only(&server->config);
    return !restores || restore_make_room(server, error);
}

uint64_t import_digest(const struct import *import) {
    return import == NULL ? 0 : import->digest;
}

struct storages *import_take_state(struct import *import) {
    struct storages *storages = import->storages;
    import->storages = NULL;
    return storages;
}

struct import_progress import_progress(const struct import *import) {
    if (import == NULL) return (struct import_progress){0};
    return (struct import_progress){import->done, import->size};
}

/* --- writing -------------------------------------------------------------------------------------
 */

static bool fail_writing(struct import *import) {
    import->failed = true;
    buffer_append_format(
        import->error, "can't write %s/" SNAPSHOT_NAME ": %s", import->server->directory,
        node_file_error(TEMPORARY_NAME, "free disk space, or repair the disk").text);
    return true;
}

static bool finish_writing(struct import *import) {
    if (!durable_file_commit(&import->snapshot, SNAPSHOT_NAME)) return fail_writing(import);
    restore_finish(import->server);
    last_run_retire_aof(import->server);
    return true;
}

static bool write_piece(struct import *import) {
    bool last = snapshot_writer_next(import->writer, &import->out, PIECE_SIZE);
    if (!write_all(import->snapshot.fd, buffer_bytes(&import->out))) return fail_writing(import);
    import->done += import->out.size;
    import->out.size = 0;
    tell_progress(import, "Writing the first snapshot");
    return last ? finish_writing(import) : false;
}

/* It is nobody's: whoever finds it ahead of its log restarts that behind it. */
static struct snapshot_head first_head(const struct server *server,
                                       const struct storages *storages) {
    struct snapshot_head head = {
        .position = {.index = 1, .term = 1, .hash = identity_base_hash(&server->identity)}};
    head.digest = origins_digest(&head.origins, storages_rolling_digest(storages));
    memcpy(head.cluster, server->identity.cluster, sizeof(head.cluster));
    identity_founders(&server->identity, &head.members);
    return head;
}

bool import_write(struct server *server, struct buffer *error) {
    struct import *import = server->import;
    const char *dump = CONFIG_STRING(&server->config, DBFILENAME);
    import->error = error;
    if (import->fd >= 0) close(import->fd);
    import->fd = -1;
    /* Before there is a snapshot: from then on starts ask about dumps that they don't know. A
     * dump beside an imported AOF belongs to the same seed. */
    if (import->log_reader != NULL || strcmp(import->name, dump) == 0) known_dumps_note_taken(dump);
    if (!durable_file_begin(&import->snapshot, TEMPORARY_NAME, 0600)) {
        (void)fail_writing(import);
        return false;
    }
    struct snapshot_head head = first_head(server, import->storages);
    struct snapshot_options options = {
        .redis_version = BYTES(REDIS_VERSION),
        .created_s = (int64_t)(wall_clock_ms() / 1000),
        .compress = CONFIG_IS_ON(&server->config, RDBCOMPRESSION),
    };
    import->writer = snapshot_writer_create(import->storages, &head, &options);
    if (!run(import, write_piece)) return false;
    watch_memory(import);
    import_memory_end_when_loaded();
    return true;
}

void import_destroy(struct import *import) {
    if (import == NULL) return;
    if (import->fd >= 0) close(import->fd);
    durable_file_discard(&import->snapshot);
    snapshot_writer_destroy(import->writer);
    rdb_reader_destroy(import->reader);
    aof_reader_destroy(import->log_reader);
    storages_destroy(import->storages);
    buffer_clear(&import->out);
    buffer_clear(&import->parts);
    memory_release(import->piece);
    memory_release(import);
}
