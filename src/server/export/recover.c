/* recover.c: see recover.h. The result is a directory like that of a single node which has just
 * imported a dump: an identity and a snapshot. Its first start creates the vote and the log. */
#include "src/server/export/recover.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/config/time_text.h"
#include "src/server/acl/auth_cache.h"
#include "src/server/disk/own_files.h"
#include "src/server/export/export_replay.h"
#include "src/server/os/file_access.h"
#include "src/server/os/open_file.h"
#include "src/server/os/version.h"
#include "src/server/persistence/recovery_files.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/structures/restore_state.h"

enum {
    PIECE_SIZE = 1 << 20,
    LOG_ROOM_BYTES = 100 << 20, /* what docs/operate/sizing.md adds to the snapshots */
};

struct recovery {
    struct export_options options;
    struct replica_config config;
    struct export_source source;
    struct export_replay replay;
    struct identity identity; /* the new one */
    bool is_repeated;         /* an earlier run with this --supersede has finished */
    uint64_t snapshot_bytes;
    struct buffer problem;
};

PRINTF_LIKE(2, 3) static bool fail(struct recovery *recovery, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_append_format_list(&recovery->problem, format, arguments);
    va_end(arguments);
    return false;
}

PRINTF_LIKE(1, 2) static void warn(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    fputs("hamok-server: warning: ", stderr);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Whether --supersede names this half of a cluster ID. */
static bool is_superseded(const struct recovery *recovery, const char *half) {
    char text[2 * IDENTITY_HALF_SIZE + 1];
    identity_print_id(half, IDENTITY_HALF_SIZE, text);
    return recovery->options.superseded != NULL && strcmp(text, recovery->options.superseded) == 0;
}

static bool replay_intact_log(struct recovery *recovery) {
    struct export_replay *replay = &recovery->replay;
    recovery->config.raft.base_hash = identity_base_hash(&recovery->source.identity);
    *replay = (struct export_replay){.source = &recovery->source,
                                     .options = &recovery->options,
                                     .config = &recovery->config,
                                     .base = export_source_snapshot(&recovery->source)};
    if (export_replay_prepare(replay)) {
        recovery->options.until_index = export_replay_intact_index(replay);
        if (recovery->options.until_index == 0)
            return fail(recovery, "it has no intact log entry: use another node's directory");
        if (export_replay_run(replay)) return true;
    }
    buffer_append_bytes(&recovery->problem, buffer_bytes(&replay->problem));
    return false;
}

static void warn_about_shards(const struct storages *storages) {
    const struct shard_state *shards = storages_shards(storages);
    bool knows_others = false;
    for (uint32_t i = SHARD_SELF + 1; shards != NULL && i < shards->record_count; i++)
        knows_others |= shard_state_is_listed(shards, (uint8_t)i);
    if (knows_others)
        warn("this shard will serve its slots only after all other shards have confirmed it");
    else if (storages_settings((struct storages *)storages)->cluster_enabled != 0)
        warn("this node knows no other shard and will serve all slots: do not use it if there is "
             "one");
}

static void describe(const struct recovery *recovery) {
    const struct export_replay *replay = &recovery->replay;
    const struct identity *identity = &recovery->source.identity;
    const struct storages *storages = replay_storages(replay->replay);
    struct raft_position last = replay_position(replay->replay);
    printf("Node %u has %" PRIu64 " keys: term %" PRIu64 ", last index %" PRIu64
           ", last entry at %s\n",
           identity->id, export_count_keys(storages), last.term, last.index,
           time_text_of(export_replay_time_ms(replay)).text);
    fflush(stdout);
    warn("acknowledged writes that only the lost nodes had will be lost");
    warn("counters and fencing tokens can go back, and give out the same values again");
    if (recovery->options.superseded == NULL)
        warn("lost nodes that return together can still form the old cluster: keep them stopped");
    if (replay->report.error != ERROR_NONE)
        warn("the Raft log is corrupt (%s): the writes after index %" PRIu64 " will be lost",
             replay->report.problem, last.index);
    if (last.index < identity->joined_index)
        warn("this node had not caught up since it joined: prefer another one");
    if (storages_incomplete_error(storages) != NULL)
        warn("the data is incomplete, because %s was in progress",
             export_replacement_name(storages));
    export_replay_print_warnings(replay);
    warn_about_shards(storages);
}

static bool check_confirmation(struct recovery *recovery) {
    uint64_t last = replay_position(recovery->replay.replay).index;
    uint64_t confirmed = recovery->options.confirmed_index;
    if (confirmed == last) return true;
    if (confirmed == UINT64_MAX)
        return fail(recovery, "to proceed, repeat the command with --confirm %" PRIu64, last);
    return fail(recovery, "--confirm %" PRIu64 " is not its last index%s", confirmed,
                file_exists(RECOVERED_FILE_NAME) ? ", and it has been recovered before" : "");
}

/* --- the new files ---------------------------------------------------------------------------- */

/* The node keeps its address. Like any single node, it corrects that when another one joins. */
static void create_identity(struct recovery *recovery) {
    const struct identity *old = &recovery->source.identity;
    struct identity *identity = &recovery->identity;
    const struct identity_member *own = identity_member(old, old->id);
    *identity = (struct identity){.phase = IDENTITY_FOUNDED, .id = 1, .member_count = 1};
    entropy_fill(identity->node, sizeof(identity->node));
    entropy_fill(identity->cluster, sizeof(identity->cluster));
    if (recovery->options.superseded != NULL)
        memcpy(identity->cluster + IDENTITY_HALF_SIZE, old->cluster, IDENTITY_HALF_SIZE);
    /* Any value but 0 makes joining nodes fetch a snapshot, instead of starting from no data. */
    identity->initial = identity_base_hash(old) | 1;
    identity->members[0] = own != NULL ? *own : identity_known(old).at[0];
    identity->members[0].id = identity->id;
    memcpy(identity->members[0].uuid, identity->node, sizeof(identity->node));
}

static bool close_file(int fd, bool is_written) {
    is_written = is_written && fsync(fd) == 0;
    int reason = errno;
    close(fd);
    errno = reason;
    return is_written;
}

/* Empties `text`. */
static bool write_file(const char *name, struct buffer *text) {
    int fd = recovery_files_create(name);
    bool is_written = fd >= 0 && close_file(fd, write_all(fd, buffer_bytes(text)));
    text->size = 0;
    return is_written;
}

/* The head names no node, so the first start takes the file as a received one, and begins its log
 * after it. */
static bool write_snapshot(struct recovery *recovery, struct storages *storages,
                           const struct snapshot_head *head, struct buffer *piece) {
    int fd = recovery_files_create(SNAPSHOT_NAME);
    if (fd < 0) return false;
    struct snapshot_options options = {
        .redis_version = BYTES(REDIS_VERSION), .created_s = time(NULL), .compress = true};
    struct snapshot_writer *writer = snapshot_writer_create(storages, head, &options);
    bool is_last = false, is_written = true;
    while (is_written && !is_last) {
        is_last = snapshot_writer_next(writer, piece, PIECE_SIZE);
        is_written = write_all(fd, buffer_bytes(piece));
        recovery->snapshot_bytes += piece->size;
        piece->size = 0;
    }
    int reason = errno;
    snapshot_writer_destroy(writer);
    errno = reason;
    return close_file(fd, is_written);
}

static bool write_small_files(const struct recovery *recovery, struct buffer *text) {
    const struct identity *old = &recovery->source.identity;
    char cluster[2 * IDENTITY_ID_SIZE + 1];
    identity_print_id(old->cluster, IDENTITY_ID_SIZE, cluster);
    buffer_append_format(text, "from node %u of cluster %s at index %" PRIu64 "\n", old->id,
                         cluster, recovery->options.confirmed_index);
    if (!write_file(RECOVERED_FILE_NAME, text)) return false;
    if (!auth_cache_convert(old, &recovery->identity, text)) return false;
    if (text->size > 0 && !write_file("access", text)) return false;
    identity_encode(&recovery->identity, text);
    return write_file("node", text);
}

static bool write_new_files(struct recovery *recovery) {
    struct identity *identity = &recovery->identity;
    create_identity(recovery);
    struct snapshot_head head = {.position.hash = identity_base_hash(identity)};
    memcpy(head.cluster, identity->cluster, sizeof(head.cluster));
    identity_founders(identity, &head.members);
    struct storages *storages = replay_recover(recovery->replay.replay, &head);
    if (storages == NULL)
        return fail(recovery, "its table of shards is full: export the data, and take over its "
                              "slots with CLUSTER FORGET FORCE");
    if (storages_level(storages) > LEVEL_RELEASED) identity->level = storages_level(storages);
    struct buffer text = {0};
    bool is_done = recovery_files_begin() && write_snapshot(recovery, storages, &head, &text) &&
                   write_small_files(recovery, &text) && recovery_files_commit();
    int reason = errno;
    buffer_clear(&text);
    if (is_done) return true;
    (void)recovery_files_discard();
    errno = reason;
    if (reason != ENOSPC && reason != EDQUOT) /* Of the old files, only `access` is read here. */
        return fail(recovery, "can't write the new files: %s",
                    node_file_error("access", NULL).text);
    return fail(recovery,
                "there is no space for a new snapshot: move dump.rdb and " HISTORY_DIRECTORY
                " elsewhere, or enlarge the volume");
}

/* --- the whole -------------------------------------------------------------------------------- */

static bool switch_files(const struct recovery *recovery, struct buffer *error) {
    const char *directory = recovery->options.directory;
    char kept[FILE_PATH_SIZE];
    if (!recovery_files_finish(kept)) {
        buffer_append_format(error,
                             "the recovery of %s is incomplete: %s: fix the cause, and repeat the "
                             "command",
                             directory, node_file_error(RECOVERY_COMMITTED, NULL).text);
        return false;
    }
    printf("Recovered %s as a new cluster of one node. The old files are in %s/%s\n", directory,
           directory, kept);
    fflush(stdout);
    struct statvfs volume;
    if (statvfs(".", &volume) == 0 && volume.f_blocks > 0 &&
        volume.f_bavail * volume.f_frsize < recovery->snapshot_bytes + LOG_ROOM_BYTES)
        warn("the volume is nearly full: move %s elsewhere before you start the node", kept);
    return true;
}

/* True if the new files are committed, now or by an earlier run. */
static bool prepare(struct recovery *recovery) {
    if (!export_source_lock(&recovery->source, recovery->options.directory, &recovery->problem))
        return false;
    if (recovery_files_are_pending()) return true;
    if (!export_source_open_locked(&recovery->source, &recovery->problem)) return false;
    const char *cluster = recovery->source.identity.cluster;
    recovery->is_repeated = is_superseded(recovery, cluster + IDENTITY_HALF_SIZE);
    if (recovery->is_repeated) return true;
    if (recovery->options.superseded != NULL && !is_superseded(recovery, cluster))
        return fail(recovery, "it does not belong to the cluster that --supersede names");
    if (!replay_intact_log(recovery)) return false;
    replay_return_loans(recovery->replay.replay);
    describe(recovery);
    return check_confirmation(recovery) && write_new_files(recovery);
}

bool recover_directory(const struct export_options *options, const struct replica_config *config,
                       struct buffer *error) {
    struct recovery recovery = {.options = *options, .config = *config};
    bool is_prepared = prepare(&recovery);
    if (!is_prepared)
        buffer_append_format(error, "%s is unchanged: %.*s", options->directory,
                             (int)recovery.problem.size, recovery.problem.data);
    if (recovery.is_repeated) printf("%s is recovered already\n", options->directory);
    bool is_done = is_prepared && (recovery.is_repeated || switch_files(&recovery, error));
    export_replay_clear(&recovery.replay);
    export_source_close(&recovery.source);
    buffer_clear(&recovery.problem);
    return is_done;
}
