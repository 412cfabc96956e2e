/* export_replay.h: one replay of an export: from a base, through the log, up to a limit.
 *
 * It loads the snapshot and then reads the log twice. The first pass only inspects the entries, so
 * that corruption and skipped commands are known before anything is applied. */
#pragma once

#include "src/server/export/export_skips.h"
#include "src/server/export/export_source.h"
#include "src/server/persistence/probe_file.h"
#include "src/server/state/defragmenter.h"

struct export_replay {
    /* Set by the caller, and lent. The rest starts zeroed. */
    const struct export_source *source;
    const struct export_options *options;
    const struct replica_config *config;
    const struct history_file *base; /* NULL: the node has no snapshot */
    /* A full sync or a restore has removed these keys. May be NULL. */
    void (*on_sync)(struct export_replay *replay, uint64_t keys);
    /* An entry between shards has been applied. May be NULL. */
    void (*on_shard_entry)(struct export_replay *replay);

    struct defragmenter defragmenter;
    struct buffer problem; /* why a function returned false */
    struct replay *replay; /* the state, after export_replay_prepare() */
    const char *image;     /* the entry that is being applied, or NULL */
    bool reached_limit;
    uint64_t sync_index;         /* where one of those removed the data that is missing; 0: none */
    uint64_t first_script_index; /* of the applied entries; 0: none */
    bool has_unrecorded_entry;   /* its result depends on an architecture that is not known */
    struct export_log log;
    struct offline_log_report report;

    struct snapshot_load load;
    struct raft_position snapshot; /* index 0: there is none */
    bool is_received;              /* another node wrote the snapshot */
    uint64_t last_index;           /* of the entries that may be applied */
    bool log_differs;              /* it has another entry at the snapshot's index */
    struct export_skips skips;
    struct probe_record builds; /* those that wrote the log */
    enum error builds_error;
};

/* Loads the base and inspects the log. If it fails, an older base may still work. */
bool export_replay_prepare(struct export_replay *replay) MUST_USE;
/* After that: the last entry before the end of the log, or before its corrupt part. */
uint64_t export_replay_intact_index(const struct export_replay *replay);
/* Applies the log up to the limit of the options, or to its end. A gap is an end, not an error. */
bool export_replay_run(struct export_replay *replay) MUST_USE;
/* The wall time of the state. */
int64_t export_replay_time_ms(const struct export_replay *replay);
/* To standard error: the reasons why the state may differ from what the node had. */
void export_replay_print_warnings(const struct export_replay *replay);
void export_replay_clear(struct export_replay *replay);

uint64_t export_count_keys(const struct storages *storages);
/* For incomplete data: "a restore" or "a full sync from a Redis". */
const char *export_replacement_name(const struct storages *storages);
