/* export_list.c: see export_list.h.
 *
 * Only a replay shows what a script called, and whether a logged command took effect. So the whole
 * history is replayed with a registry in which the listed commands report themselves. */
#include "src/server/export/export_list.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/config/time_text.h"
#include "base/printable.h"
#include "src/server/export/export_units.h"
#include "storages/core/acl/users.h"

enum listed { LISTED_FLUSHALL, LISTED_FLUSHDB, LISTED_SWAPDB, LISTED_COUNT };
static const char *const listed_names[LISTED_COUNT] = {"flushall", "flushdb", "swapdb"};

struct lister;

struct listed_command {
    struct command row; /* first: a call's `command` points here */
    command_function *run;
    struct lister *lister;
};

struct lister {
    struct export_replay replay; /* first: on_sync() gets a pointer to it */
    struct listed_command commands[LISTED_COUNT];
    uint64_t found;
    /* The SOURCE entry of the last listed command, and the record after that command. */
    uint64_t source_index;
    uint32_t source_next;
    struct cut_id last_cut; /* the last complete one that was seen */
};

/* --- commands --------------------------------------------------------------------------------- */

static void describe_command(struct buffer *line, enum listed listed,
                             const struct command_call *call, uint64_t removed) {
    if (listed == LISTED_SWAPDB) {
        buffer_append_format(line, "SWAPDB %.*s %.*s", (int)call->args[1].size, call->args[1].data,
                             (int)call->args[2].size, call->args[2].data);
        return;
    }
    if (listed == LISTED_FLUSHDB)
        buffer_append_format(line, "FLUSHDB of database %u", call->db);
    else
        buffer_append_format(line, "FLUSHALL");
    buffer_append_format(line, " removed %" PRIu64 " keys", removed);
}

struct event {
    const char *kind;
    uint32_t ordinal;
    uint64_t removed; /* keys */
};

static void print_line(struct lister *lister, struct event event, struct buffer *text) {
    const struct export_replay *replay = &lister->replay;
    struct time_text time = time_text_of(export_replay_time_ms(replay));
    uint64_t index = replay_position(replay->replay).index;
    if (replay->options->lists_fields)
        printf("%s\t%" PRIu64 "\t%s\t%" PRIu64 ":%u\t", event.kind, event.removed, time.text, index,
               event.ordinal);
    else
        printf("%s  --before %" PRIu64 ":%u  ", time.text, index, event.ordinal);
    printf("%.*s\n", (int)text->size, text->data);
    fflush(stdout);
    buffer_clear(text);
    lister->found++;
}

/* The command or transaction that is being applied. */
static struct export_unit find_unit(struct lister *lister, const struct apply_marker *marker) {
    const char *image = lister->replay.image;
    if (entry_is_of_kind(image, REPLICA_ENTRY_SOURCE)) {
        if (lister->source_index != entry_index(image)) lister->source_next = 0;
        lister->source_index = entry_index(image);
        return export_units_find_in_source(image, (uint16_t)marker->command, &lister->source_next);
    }
    struct command_record record;
    if (!batch_find_command(image, marker->running - 1, &record)) return (struct export_unit){0};
    return (struct export_unit){marker->running - 1, record.id == RECORD_EXEC};
}

static void print_command(struct lister *lister, enum listed listed,
                          const struct command_call *call, uint64_t removed) {
    struct export_unit unit = find_unit(lister, replay_marker(lister->replay.replay));
    struct buffer text = {0};
    describe_command(&text, listed, call, removed);
    buffer_append_format(&text, " (%s%s", call->in_script ? "in a script, " : "",
                         unit.is_transaction ? "in MULTI, " : "");
    if (entry_is_of_kind(lister->replay.image, REPLICA_ENTRY_SOURCE)) {
        buffer_append_format(&text, "from the followed Redis");
    } else if (call->user == RECORD_OF_NOBODY) {
        buffer_append_format(&text, "through another shard");
    } else {
        buffer_append_format(&text, "user ");
        printable_append(&text, storages_user_name(call->storages, call->user));
    }
    buffer_append_byte(&text, ')');
    print_line(lister, (struct event){listed_names[listed], unit.ordinal, removed}, &text);
}

static void on_sync(struct export_replay *replay, uint64_t keys) {
    const struct storages *storages = replay_storages(replay->replay);
    bool is_restore = storages_restore_state(storages)->phase != RESTORE_NONE;
    /* A restore is listed even without keys, because it may have undone the flush before it. */
    if (keys == 0 && !is_restore) return;
    struct buffer text = {0};
    buffer_append_format(&text, "%s removed %" PRIu64 " keys", export_replacement_name(storages),
                         keys);
    print_line((struct lister *)(void *)replay,
               (struct event){is_restore ? "restore" : "sync", 0, keys}, &text);
}

static void run_listed(struct command_call *call) {
    const struct listed_command *command =
        (const struct listed_command *)(const void *)call->command;
    struct lister *lister = command->lister;
    uint32_t errors = call->reply->errors;
    uint64_t keys = export_count_keys(call->storages);
    command->run(call);
    if (call->reply->errors == errors)
        print_command(lister, (enum listed)(command - lister->commands), call,
                      keys - export_count_keys(call->storages));
}

static struct command_registry *create_registry(struct lister *lister,
                                                const struct command_registry *original) {
    struct command_registry *registry = command_registry_create();
    for (uint32_t i = 0; i < command_registry_count(original); i++) {
        const struct command *row = command_registry_at(original, i);
        for (enum listed listed = 0; listed < LISTED_COUNT; listed++) {
            if (strcmp(row->name, listed_names[listed]) != 0) continue;
            struct listed_command *command = &lister->commands[listed];
            *command = (struct listed_command){.row = *row, .run = row->run, .lister = lister};
            command->row.run = run_listed;
            row = &command->row;
        }
        command_registry_add(registry, &(struct command_family){.commands = row, .count = 1});
    }
    return registry;
}

/* --- restore points --------------------------------------------------------------------------- */

/* A cut is listed when the log says that all shards have it, with the time of the cut. */
static void on_shard_entry(struct export_replay *replay) {
    struct lister *lister = (struct lister *)(void *)replay;
    const struct complete_cut *cut = &storages_cuts(replay_storages(replay->replay))->restore_point;
    if (replay->options->lists_fields || cut_id_equal(cut->id, lister->last_cut)) return;
    char id[CUT_ID_SIZE];
    cut_id_format(cut->id, id);
    printf("%s  --restore-point %s  CLUSTER BACKUP\n", time_text_of(cut->wall_ms).text, id);
    fflush(stdout);
    lister->last_cut = cut->id;
}

/* --- periods ---------------------------------------------------------------------------------- */

static void print_boundary(const struct export_replay *replay, const char *text) {
    if (replay->options->lists_fields) return;
    printf("%s  --until-index %" PRIu64 "  %s\n", time_text_of(export_replay_time_ms(replay)).text,
           replay_position(replay->replay).index, text);
    fflush(stdout);
}

bool export_list(const struct export_source *source, const struct export_options *options,
                 const struct replica_config *config, struct buffer *problem) {
    struct lister lister = {0};
    struct command_registry *registry = create_registry(&lister, config->registry);
    struct replica_config own = *config;
    own.registry = registry;
    struct export_replay *replay = &lister.replay;
    bool has_period = false, is_whole = true;
    uint64_t listed_index = 0;
    for (uint32_t i = 0; i < source->catalog.bases.count; i++) {
        const struct history_file *base = &source->catalog.bases.at[i];
        if (!catalog_can_start(&source->catalog, base)) continue;
        /* After a received snapshot that the log had reached, the log may still start anew. */
        uint32_t first = catalog_first_segment(&source->catalog, base->index);
        bool restarts = first != CATALOG_NONE && source->catalog.segments.at[first].restarts;
        if (has_period && base->index < listed_index + !restarts) continue;
        *replay = (struct export_replay){.source = source,
                                         .options = options,
                                         .config = &own,
                                         .base = base,
                                         .on_sync = on_sync,
                                         .on_shard_entry = on_shard_entry};
        bool is_intact = export_replay_prepare(replay);
        if (is_intact) {
            lister.last_cut = storages_cuts(replay_storages(replay->replay))->restore_point.id;
            print_boundary(replay,
                           has_period ? "the history continues after a gap" : "the history begins");
            is_intact = export_replay_run(replay);
            print_boundary(replay, "the history ends");
            listed_index = replay_position(replay->replay).index;
            has_period = true;
        }
        is_whole &= is_intact;
        if (!is_intact)
            fprintf(stderr, "hamok-server: warning: %.*s\n", (int)replay->problem.size,
                    replay->problem.data);
        export_replay_clear(replay);
    }
    command_registry_destroy(registry);
    if (!has_period)
        buffer_append_format(problem, "it has no usable snapshot, and its Raft log does not start "
                                      "from the beginning: use another node's directory");
    else if (lister.found == 0 && !options->lists_fields)
        printf("%s no FLUSHALL, FLUSHDB or SWAPDB\n",
               is_whole ? "The history has" : "Not all of the history could be read. The rest has");
    return has_period;
}
