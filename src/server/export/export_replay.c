/* export_replay.c: see export_replay.h. */
#include "src/server/export/export_replay.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/lua/probe.h"
#include "src/server/disk/own_files.h"
#include "src/server/export/export_units.h"
#include "src/server/os/clock.h"
#include "src/server/os/crash.h"
#include "src/server/os/file_access.h"
#include "src/server/os/memory_usage.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/structures/restore_state.h"

enum { PIECE_SIZE = 1 << 20 };

static bool fail(struct export_replay *replay, const char *format, ...) PRINTF_LIKE(2, 3);
static bool fail(struct export_replay *replay, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_append_format_list(&replay->problem, format, arguments);
    va_end(arguments);
    return false;
}

/* --- the snapshot ----------------------------------------------------------------------------- */

static const char *feed_snapshot(struct snapshot_load *load, int fd) {
    char *piece = memory_allocate(PIECE_SIZE);
    const char *problem = NULL;
    while (problem == NULL && !snapshot_load_is_complete(load)) {
        ssize_t size = pread(fd, piece, PIECE_SIZE, (off_t)load->fed);
        if (size > 0)
            problem = snapshot_load_feed(load, bytes_of(piece, (size_t)size));
        else
            problem = size < 0 ? strerror(errno) : "it is truncated";
    }
    memory_release(piece);
    return problem;
}

static bool load_base(struct export_replay *replay) {
    const struct history_file *base = replay->base;
    const struct identity *identity = &replay->source->identity;
    if (base == NULL || base->kind == HISTORY_EMPTY_STATE)
        return identity->initial == 0 ||
               fail(replay, SNAPSHOT_NAME " is missing, and the log lacks the data that the "
                                          "cluster started with: use another node's directory");
    snapshot_load_begin(&replay->load, base->size, replay->config->hash_seed, identity->cluster);
    const char *problem = feed_snapshot(&replay->load, base->fd);
    if (problem != NULL)
        return fail(replay, "%s%s is corrupt or unreadable (%s): use another node's directory%s",
                    base->is_live ? "" : HISTORY_DIRECTORY "/", base->name, problem,
                    base->is_live
                        ? " or, if log-0000000001 still exists, a copy without " SNAPSHOT_NAME
                        : "");
    const struct snapshot_head *head = &replay->load.head;
    replay->snapshot = head->position;
    replay->is_received = memcmp(head->node_uuid, identity->node, sizeof(head->node_uuid)) != 0;
    return true;
}

static struct offline_log_report visit_log(struct export_replay *replay,
                                           bool (*visit)(void *context, const char *image),
                                           uint64_t stubs_up_to) {
    struct offline_log_visitor visitor = {
        .visit = visit, .context = replay, .stubs_up_to = stubs_up_to};
    return export_source_visit(replay->source, &replay->log, replay->snapshot.index, visitor);
}

/* --- the first pass --------------------------------------------------------------------------- */

static void compare_with_snapshot(struct export_replay *replay, struct raft_position position) {
    const struct raft_position *snapshot = &replay->snapshot;
    if (snapshot->index > 0 && position.index == snapshot->index)
        replay->log_differs = position.term != snapshot->term || position.hash != snapshot->hash;
}

static bool inspect_entry(void *context, const char *image) {
    struct export_replay *replay = context;
    if (entry_index(image) > replay->source->last_index) return false;
    replay->last_index = entry_index(image);
    if (entry_index(image) > replay->snapshot.index)
        export_skips_inspect(&replay->skips, replay->options, image);
    compare_with_snapshot(
        replay, (struct raft_position){entry_index(image), entry_term(image), entry_hash(image)});
    return true;
}

/* False if the node stopped after it received the snapshot and before it discarded its old log. */
static bool log_continues_snapshot(const struct export_replay *replay) {
    return !replay->log_differs && replay->last_index >= replay->snapshot.index;
}

uint64_t export_replay_intact_index(const struct export_replay *replay) {
    return log_continues_snapshot(replay) ? replay->last_index : replay->snapshot.index;
}

static bool fail_corrupt(struct export_replay *replay) {
    const struct offline_log_report *report = &replay->report;
    if (report->start.index > replay->snapshot.index || report->error != ERROR_DAMAGED)
        return fail(replay, "%s: use another node's directory", report->problem);
    return fail(replay,
                "the Raft log is corrupt (%s): use another node's directory, or accept the loss "
                "of later writes with --until-index %" PRIu64,
                report->problem, export_replay_intact_index(replay));
}

/* The recovery reports the missing segments after a gap as corruption. Uncommitted entries before
 * a gap may have been replaced by another leader's. */
static void cut_off_end(struct export_replay *replay) {
    struct offline_log_report *report = &replay->report;
    if (replay->log.ends_in_gap && report->reached_last_file) report->error = ERROR_NONE;
    if (replay->last_index >= replay->source->last_index) report->error = ERROR_NONE;
    uint64_t committed = report->commit_index > replay->snapshot.index ? report->commit_index
                                                                       : replay->snapshot.index;
    bool is_past = replay->base != NULL && !replay->base->is_live;
    bool is_cut_short = replay->log.ends_in_gap || (is_past && report->error != ERROR_NONE);
    if (is_cut_short && replay->last_index > committed) replay->last_index = committed;
}

/* The snapshot's data may leave no room for a large entry, so this pass reads only stubs. */
static bool inspect_log(struct export_replay *replay) {
    struct offline_log_report *report = &replay->report;
    replay->log = export_source_log(replay->source, replay->base);
    *report = visit_log(replay, inspect_entry, UINT64_MAX);
    if (replay->last_index == 0) replay->last_index = report->start.index;
    compare_with_snapshot(replay, report->start);
    if (report->start.index > replay->snapshot.index) return fail_corrupt(replay);
    cut_off_end(replay);
    if (report->error != ERROR_NONE && report->error != ERROR_DAMAGED) return fail_corrupt(replay);
    if (log_continues_snapshot(replay) || replay->is_received || report->error != ERROR_NONE)
        return true;
    if (replay->log_differs)
        return fail(replay, "the Raft log and %s do not belong together", replay->base->name);
    if (replay->log.ends_in_gap) return true;
    report->error = ERROR_DAMAGED;
    snprintf(report->problem, sizeof(report->problem), "it ends at index %" PRIu64 ", before %s",
             replay->last_index, replay->base->name);
    return true;
}

bool export_replay_prepare(struct export_replay *replay) {
    if (!load_base(replay) || !inspect_log(replay)) return false;
    if (!export_skips_read_file(&replay->skips, &replay->source->identity))
        return fail(replay, SKIPS_NAME ": %s", file_error(SKIPS_NAME, NULL).text);
    replay->builds_error = probe_file_read(&replay->source->identity, &replay->builds);
    replay->replay = replay_create(replay->config, &replay->load);
    return true;
}

/* --- the second pass -------------------------------------------------------------------------- */

static bool lacks_data(const struct export_replay *replay) {
    return storages_incomplete_error(replay_storages(replay->replay)) != NULL;
}

static void free_garbage(void *driver, uint64_t bytes) {
    (void)bytes;
    const struct export_replay *replay = driver;
    (void)storages_free_some(replay_storages(replay->replay), UINT64_MAX);
}

/* The node that wrote the log has defragmented its data whenever it was short of memory. This
 * process does not know its limit, and keeps the waste below half of any node's reserve. */
static void defragment(void *driver, int64_t expected_bytes) {
    (void)expected_bytes;
    enum { INTERVAL_US = 1000, WASTE_MIN_BYTES = 4 << 20, WASTE_SHARE = 64 };
    struct export_replay *replay = driver;
    struct storages *storages = replay_storages(replay->replay);
    if (clock_us() - replay->defragmenter.last_step_us < INTERVAL_US) return;
    for (bool goes_on = true; goes_on;) {
        uint64_t used = memory_used(), waste = WASTE_MIN_BYTES + used / WASTE_SHARE;
        if (memory_free_pages() > waste) memory_give_back();
        goes_on = defragmenter_step(&replay->defragmenter, storages,
                                    (struct defragmenter_input){clock_us(), used, waste});
    }
}

static bool check_architecture(struct export_replay *replay, const char *image) {
    if (replay->builds_error != ERROR_NONE && !replay->has_unrecorded_entry)
        replay->has_unrecorded_entry =
            batch_depends_on_architecture(image, replay->config->registry);
    const char *other = probe_record_other_architecture(&replay->builds, entry_index(image));
    if (other == NULL || !batch_depends_on_architecture(image, replay->config->registry))
        return true;
    return fail(replay,
                "entry %" PRIu64 " was written on %s, and this architecture could compute another "
                "result: run this command on %s (see " ARCHITECTURE_MANUAL_PAGE ")",
                entry_index(image), other, other);
}

static bool apply_image(struct export_replay *replay, const char *image) {
    if (!check_architecture(replay, image)) return false;
    storages_meter(replay_storages(replay->replay))->watch = (struct growth_watch){
        .make_room = free_garbage, .expect_room = defragment, .driver = replay};
    if (replay->first_script_index == 0 && batch_has_script(image, replay->config->registry))
        replay->first_script_index = entry_index(image);
    crash_note_applied(entry_index(image) - 1);
    bool may_begin_sync = entry_is_of_kind(image, REPLICA_ENTRY_SOURCE) && !lacks_data(replay);
    uint64_t keys = may_begin_sync ? export_count_keys(replay_storages(replay->replay)) : 0;
    if (replay->options->recovers && entry_index(image) > replay->report.commit_index)
        replay_keep_slots(replay->replay);
    replay->image = image;
    const char *problem = replay_apply(replay->replay, image);
    replay->image = NULL;
    if (may_begin_sync && lacks_data(replay)) {
        replay->sync_index = entry_index(image);
        if (replay->on_sync != NULL) replay->on_sync(replay, keys);
    }
    if (!lacks_data(replay)) replay->sync_index = 0;
    if (replay->on_shard_entry != NULL && entry_is_of_kind(image, REPLICA_ENTRY_SHARD))
        replay->on_shard_entry(replay);
    return problem == NULL || fail(replay, "%s", problem);
}

/* Applies a copy of the entry that ends before the record. A command's result depends only on the
 * header and the records before it, so it is the same as in the whole entry. */
static void apply_before_record(struct export_replay *replay, const char *image, uint32_t ordinal) {
    struct buffer copy = {0};
    if (export_units_copy_before(image, ordinal, &copy))
        (void)apply_image(replay, copy.data);
    else
        (void)fail(replay, "--before names no command or transaction in entry %" PRIu64,
                   entry_index(image));
    buffer_clear(&copy);
}

static int64_t wall_ms(const struct export_replay *replay, int64_t log_ms) {
    return log_ms + storages_offset_ms(replay_storages(replay->replay));
}

static bool apply_entry(void *context, const char *image) {
    struct export_replay *replay = context;
    const struct export_options *options = replay->options;
    uint64_t index = entry_index(image);
    if (index <= replay_position(replay->replay).index) return true;
    if (index > replay->last_index) return false;
    replay->reached_limit = index > options->until_index ||
                            wall_ms(replay, (int64_t)entry_stamp_ms(image)) > options->until_ms;
    const char *problem = export_skips_request(&replay->skips, options, image, replay->replay);
    if (problem != NULL) return fail(replay, "%s", problem);
    if (!replay->reached_limit) return apply_image(replay, image) && index < replay->last_index;
    if (options->before_record > 0) apply_before_record(replay, image, options->before_record);
    return false;
}

static bool run_once(struct export_replay *replay) {
    const struct export_options *options = replay->options;
    const char *problem = export_skips_install(&replay->skips, options, replay->replay);
    if (problem != NULL) return fail(replay, "%s", problem);
    crash_watch_apply(&(struct crash_apply){.marker = replay_marker(replay->replay),
                                            .registry = replay->config->registry});
    if (log_continues_snapshot(replay) && replay->last_index > replay->snapshot.index) {
        struct offline_log_report report = visit_log(replay, apply_entry, replay->snapshot.index);
        if (report.error != ERROR_NONE) replay->report = report;
    }
    if (replay->problem.size > 0) return false;
    if (options->before_record == 0 &&
        replay_position(replay->replay).index == options->until_index)
        replay->reached_limit = true;
    return replay->reached_limit || replay->report.error == ERROR_NONE || fail_corrupt(replay);
}

/* The log and the file `skips` name a stopped unit only some time after it has run. */
bool export_replay_run(struct export_replay *replay) {
    while (!run_once(replay)) {
        const struct skip *stop = replay_find_stop(replay->replay);
        if (stop == NULL || !skips_add(&replay->skips.skips, stop)) return false;
        replay->problem.size = replay->sync_index = 0;
        crash_watch_apply(&(struct crash_apply){0});
        replay_destroy(replay->replay);
        bool is_loaded = load_base(replay);
        if (!is_loaded) storages_destroy(snapshot_load_end(&replay->load));
        replay->replay = replay_create(replay->config, &replay->load);
        if (!is_loaded) return false;
    }
    return true;
}

int64_t export_replay_time_ms(const struct export_replay *replay) {
    int64_t log_ms = storages_now_ms(replay_storages(replay->replay));
    return log_ms == 0 && replay->base != NULL ? replay->base->wall_ms : wall_ms(replay, log_ms);
}

static bool ran_foreign_scripts(const struct export_replay *replay) {
    const struct probe_record *stored = &replay->builds;
    uint64_t first_script_index = replay->first_script_index;
    if (first_script_index == 0) return false;
    if (first_script_index <= stored->foreign_script_index) return true;
    for (uint32_t level = LEVEL_OF_SCRIPTS; level <= LEVEL_NEWEST; level++)
        if (stored->probes[level] != 0 && stored->probes[level] != probe_programs(NULL, level))
            return true;
    return false;
}

void export_replay_print_warnings(const struct export_replay *replay) {
    if (replay->report.lost_entries)
        fprintf(stderr, "hamok-server: warning: this node was recovering from corruption and may "
                        "lack writes that it had acknowledged\n");
    if (replay->has_unrecorded_entry)
        fprintf(stderr, "hamok-server: warning: " PROBE_FILE_NAME " is missing, corrupt or "
                        "unreadable: if another architecture wrote the log, the data may differ\n");
    if (ran_foreign_scripts(replay))
        fprintf(stderr, "hamok-server: warning: this build's Lua computes differently from the one "
                        "that ran the log's scripts, so the data may differ\n");
}

void export_replay_clear(struct export_replay *replay) {
    crash_watch_apply(&(struct crash_apply){0});
    export_skips_clear(&replay->skips);
    replay_destroy(replay->replay);
    storages_destroy(snapshot_load_end(&replay->load));
    buffer_clear(&replay->log.files);
    buffer_clear(&replay->problem);
    *replay = (struct export_replay){0};
}

uint64_t export_count_keys(const struct storages *storages) {
    uint64_t keys = 0;
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        keys += storages_db_size(storages, (uint8_t)db);
    return keys;
}

const char *export_replacement_name(const struct storages *storages) {
    return source_is_followed(storages_source(storages)) ? "a full sync from a Redis" : "a restore";
}
