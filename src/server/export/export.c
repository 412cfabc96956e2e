/* export.c: see export.h. It chooses the base to replay from, and reports the result. */
#include "src/server/export/export.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/config/time_text.h"
#include "src/server/commands/registry.h"
#include "src/server/export/export_cuts.h"
#include "src/server/export/export_file.h"
#include "src/server/export/export_list.h"
#include "src/server/export/recover.h"
#include "src/server/history/catalog_scan.h"
#include "src/server/os/crash.h"

struct exporter {
    struct export_options options;
    struct export_file file;
    struct export_source source;
    struct replica_config config; /* for the replay */
    struct export_replay replay;
    struct buffer problem; /* with the data directory */
    struct buffer error;   /* the line that is printed */
};

/* --- choosing the base ------------------------------------------------------------------------ */

static bool has_limit(const struct export_options *options) {
    return options->until_index != UINT64_MAX || options->until_ms != INT64_MAX;
}

static bool is_after_limit(const struct exporter *exporter, const struct history_file *base) {
    return base->index > exporter->options.until_index ||
           base->wall_ms > exporter->options.until_ms;
}

static bool check_limit(struct exporter *exporter) {
    struct history_summary summary = catalog_summary(&exporter->source.catalog);
    struct history_file first = {.index = summary.first_index, .wall_ms = summary.first_wall_ms};
    if (!summary.has_base || !is_after_limit(exporter, &first)) return true;
    buffer_append_format(&exporter->problem,
                         "the limit is before the %s, so it is outside this node's history (see "
                         "raft-history): the earliest state, of %s, is --until-index %" PRIu64
                         " or --until %" PRId64 ".%03d",
                         first.index == 0 ? "first entry" : "snapshot that the Raft log continues",
                         time_text_of(first.wall_ms).text, first.index, first.wall_ms / 1000,
                         (int)(first.wall_ms % 1000));
    return false;
}

/* Keeps the first problem, which concerns the base that should have worked. */
static bool prepare(struct exporter *exporter, const struct history_file *base) {
    struct export_replay *replay = &exporter->replay;
    export_replay_clear(replay);
    *replay = (struct export_replay){.source = &exporter->source,
                                     .options = &exporter->options,
                                     .config = &exporter->config,
                                     .base = base};
    if (export_replay_prepare(replay)) return true;
    if (exporter->problem.size == 0)
        buffer_append_bytes(&exporter->problem, buffer_bytes(&replay->problem));
    return false;
}

/* The newest base before the limit that can be loaded. */
static bool choose_base(struct exporter *exporter) {
    const struct history_file *snapshot = export_source_snapshot(&exporter->source);
    bool is_too_new = snapshot != NULL && snapshot->is_usable && is_after_limit(exporter, snapshot);
    if (!is_too_new && prepare(exporter, snapshot)) return true;
    const struct catalog *catalog = &exporter->source.catalog;
    for (uint32_t i = catalog->bases.count; has_limit(&exporter->options) && i-- > 0;) {
        const struct history_file *base = &catalog->bases.at[i];
        if (base->is_live || is_after_limit(exporter, base) || !catalog_can_start(catalog, base))
            continue;
        if (prepare(exporter, base)) return true;
    }
    return false;
}

/* --- the replay ------------------------------------------------------------------------------- */

static void describe_gap(struct exporter *exporter) {
    const struct export_replay *replay = &exporter->replay;
    const struct history_files *bases = &exporter->source.catalog.bases;
    uint64_t applied = replay_position(replay->replay).index;
    buffer_append_format(&exporter->problem,
                         "the limit is in a gap of this node's history: export another node's "
                         "directory, or use --until-index %" PRIu64 " (%s)",
                         applied, time_text_of(export_replay_time_ms(replay)).text);
    for (uint32_t i = 0; i < bases->count; i++) {
        if (bases->at[i].index <= applied) continue;
        buffer_append_format(&exporter->problem, " or --until-index %" PRIu64 " (%s)",
                             bases->at[i].index, time_text_of(bases->at[i].wall_ms).text);
        return;
    }
}

static bool replay_to_limit(struct exporter *exporter) {
    struct export_replay *replay = &exporter->replay;
    if (!check_limit(exporter) || !choose_base(exporter)) return false;
    if (!export_replay_run(replay)) {
        exporter->problem.size = 0;
        buffer_append_bytes(&exporter->problem, buffer_bytes(&replay->problem));
        return false;
    }
    if (replay->reached_limit) return true;
    if (exporter->problem.size > 0) return false; /* The unusable base may have later writes. */
    if (replay->log.ends_in_gap || (replay->base != NULL && !replay->base->is_live)) {
        describe_gap(exporter);
        return false;
    }
    if (exporter->options.until_index == UINT64_MAX) return true;
    buffer_append_format(&exporter->problem, "the limit is after the last entry, which is %" PRIu64,
                         replay_position(replay->replay).index);
    return false;
}

static bool check_complete(struct exporter *exporter) {
    if (exporter->replay.sync_index == 0) return true;
    exporter->problem.size = 0;
    buffer_append_format(&exporter->problem,
                         "the data is incomplete at that moment, because %s "
                         "was in progress: use --before %" PRIu64 " for the data that it replaced",
                         export_replacement_name(replay_storages(exporter->replay.replay)),
                         exporter->replay.sync_index);
    return false;
}

static bool replay_to_restore_point(struct exporter *exporter) {
    struct export_options *options = &exporter->options;
    char id[CUT_ID_SIZE];
    cut_id_format(options->restore_point, id);
    options->until_index = export_find_mark(&exporter->source, options->restore_point);
    if (options->until_index == 0) {
        buffer_append_format(&exporter->problem,
                             "this node's history has no restore point %s: use --list, or another "
                             "node of this shard",
                             id);
        return false;
    }
    if (!replay_to_limit(exporter)) return false;
    if (storages_cuts(replay_storages(exporter->replay.replay))->mark.index == options->until_index)
        return true;
    exporter->problem.size = 0;
    buffer_append_format(&exporter->problem,
                         "restore point %s failed, because this shard had resumed its writes "
                         "before the mark: use another one on all shards",
                         id);
    return false;
}

/* --- the whole -------------------------------------------------------------------------------- */

static void print_result(const struct exporter *exporter) {
    const struct export_replay *replay = &exporter->replay;
    int64_t time_ms = export_replay_time_ms(replay);
    bool is_piped = exporter->file.is_standard_output;
    fprintf(is_piped ? stderr : stdout,
            "Exported %" PRIu64 " keys to %s: index %" PRIu64 ", term %" PRIu64 ", time %" PRId64
            ".%03d\n",
            export_count_keys(replay_storages(replay->replay)),
            is_piped ? "standard output" : exporter->options.file,
            replay_position(replay->replay).index, replay_position(replay->replay).term,
            time_ms / 1000, (int)(time_ms % 1000));
    if (exporter->source.is_running && !replay->reached_limit)
        fprintf(stderr, "hamok-server: warning: the node is running, so the export has only the "
                        "entries that it knew to be committed\n");
    export_replay_print_warnings(replay);
}

static bool read_directory(struct exporter *exporter) {
    const struct export_options *options = &exporter->options;
    if (!export_source_open(&exporter->source, options->directory, &exporter->problem))
        return false;
    exporter->config.raft.base_hash = identity_base_hash(&exporter->source.identity);
    if (options->lists)
        return export_list(&exporter->source, options, &exporter->config, &exporter->problem);
    if (options->restore_point.number != 0) return replay_to_restore_point(exporter);
    return replay_to_limit(exporter) && check_complete(exporter);
}

static bool run(struct exporter *exporter, int count, char **arguments) {
    struct export_options *options = &exporter->options;
    struct buffer *error = &exporter->error;
    if (!export_options_parse(count, arguments, options, error)) return false;
    if (options->recovers) return recover_directory(options, &exporter->config, error);
    if (!options->lists &&
        !export_file_prepare(&exporter->file, options->file, options->directory, error))
        return false;
    bool is_read = read_directory(exporter);
    catalog_close_files(&exporter->source.catalog);
    if (!is_read) {
        buffer_append_format(error, "can't %s %s: %.*s", options->lists ? "list" : "export",
                             options->directory, (int)exporter->problem.size,
                             exporter->problem.data);
        return false;
    }
    if (options->lists) return true;
    struct replay *replay = exporter->replay.replay;
    replay_return_loans(replay);
    const struct identity *identity = &exporter->source.identity;
    char cluster[2 * sizeof(identity->cluster) + 1];
    identity_print_id(identity->cluster, sizeof(identity->cluster), cluster);
    struct exported_state state = {replay_storages(replay), replay_position(replay).index,
                                   export_replay_time_ms(&exporter->replay), cluster};
    if (!export_file_write(&exporter->file, &state, error)) return false;
    print_result(exporter);
    return true;
}

int export_main(int count, char **arguments) {
    crash_begin(&(struct log){0});
    crash_set_enabled(true);
    struct command_registry *registry = command_registry_create();
    registry_fill(registry);
    struct exporter exporter = {.source.lock = -1,
                                .config = {.registry = registry, .protocol = LEVEL_NEWEST}};
    entropy_fill(&exporter.config.hash_seed, sizeof(exporter.config.hash_seed));
    bool is_done = run(&exporter, count, arguments);
    if (!is_done)
        fprintf(stderr, "hamok-server: %.*s\n", (int)exporter.error.size, exporter.error.data);
    export_replay_clear(&exporter.replay);
    export_source_close(&exporter.source);
    command_registry_destroy(registry);
    buffer_clear(&exporter.problem);
    buffer_clear(&exporter.error);
    return is_done ? 0 : 1;
}
