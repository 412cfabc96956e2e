/* edits.c: finds what has changed in the files since the previous start, takes it through the log
 * one item at a time, and keeps the record for the next start. */
#include <stdio.h>

#include "base/hash.h"
#include "base/memory.h"
#include "src/server/startup/machine.h"
#include "src/server/startup/setting_values.h"
#include "storages/core/acl/users.h"
#include "storages/generic/edit_command.h"
#include "storages/generic/settings_commands.h"

/* --- the record ------------------------------------------------------------------------------- */

enum { LINE_ITEMS_MAX = 3 };

/* The items that count as one line with this one, which is the first. */
static size_t list_line(struct startup *startup, struct config_item *item,
                        struct config_item *line[static LINE_ITEMS_MAX]) {
    line[0] = item;
    if (!bytes_equal(buffer_bytes(&item->name), ITEM_DEFAULT_USER)) return 1;
    line[1] = config_record_item(&startup->record, ITEM_PASSWORD);
    line[2] = config_record_item(&startup->record, ITEM_ACL_FILE);
    return LINE_ITEMS_MAX;
}

static bool is_line_unsettled(struct startup *startup, struct config_item *item) {
    struct config_item *line[LINE_ITEMS_MAX];
    bool is_unsettled = false;
    for (size_t i = list_line(startup, item, line); i-- > 0;)
        is_unsettled |= line[i]->is_unsettled;
    return is_unsettled;
}

/* While a removal has not taken effect, later edits are compared with the line before it. */
static void keep_line(struct startup *startup, struct config_item *item, bool is_kept) {
    struct config_item *line[LINE_ITEMS_MAX];
    uint64_t since = startup->record.positions[item_scope(buffer_bytes(&item->name))].started;
    for (size_t i = list_line(startup, item, line); i-- > 0;) {
        if (is_kept && !line[i]->kept.is_set)
            line[i]->kept =
                (struct kept_line){true, startup->record.is_tracked, line[i]->value, since};
        line[i]->kept.is_set = is_kept;
    }
}

static void note_replaced_line(struct startup *startup, struct config_item *item) {
    struct config_item *line[LINE_ITEMS_MAX];
    bool is_first = !item->replaced.is_set;
    uint64_t hash = item->hash;
    for (size_t i = 0, count = list_line(startup, item, line); i < count; i++) {
        if (is_first) line[i]->replaced = (struct replaced_line){true, config_item_base(line[i])};
        hash = hash_chain(hash, line[i]->value);
    }
    if (is_first) return;
    struct buffer *overwritten = &startup->record.overwritten;
    if (overwritten->size >= EDIT_HISTORY_MAX * sizeof(hash))
        buffer_consume(overwritten, sizeof(hash));
    config_hashes_add(overwritten, hash);
}

/* Charts and configuration tools undo CONFIG REWRITE. A user's line that is then as it was before
 * one is skipped, because a command may have revoked it, even before the previous start. */
static bool has_line_returned(struct startup *startup, struct config_item *item) {
    struct config_item *line[LINE_ITEMS_MAX];
    size_t count = list_line(startup, item, line);
    bool is_first = true;
    uint64_t hash = item->hash;
    for (size_t i = 0; i < count; i++) {
        is_first &= line[i]->replaced.is_set && line[i]->replaced.value == line[i]->current;
        hash = hash_chain(hash, line[i]->current);
    }
    return (item->current != 0 || count > 1) &&
           (is_first || config_hashes_have(&startup->record.overwritten, hash));
}

static void record_files(struct startup *startup, struct startup_actions *actions) {
    for (uint32_t i = 0; i < config_record_count(&startup->record); i++) {
        struct config_item *item = config_record_at(&startup->record, i);
        item->value = item->current;
        if (!item->kept.is_set) item->overrode = item->overrides;
        item->is_unsettled = false;
    }
    if (!config_record_item(&startup->record, ITEM_DEFAULT_USER)->kept.is_set)
        edit_record_default_line(startup);
    actions->writes_record = true;
}

static void read_record(const struct step *step, const struct startup_directory *directory) {
    struct startup *startup = step->startup;
    struct config_record *record = &startup->record;
    uint64_t cluster = hash_bytes(bytes_of(directory->cluster, sizeof(directory->cluster)), 0);
    bool is_read = config_record_decode(directory->record, record) && record->cluster == cluster;
    if (!is_read) config_record_clear(record);
    record->cluster = cluster;
    configured_describe(&startup->files, record);
    struct config_item *maxmemory = config_record_item(record, ITEM_MAXMEMORY);
    if (maxmemory->value == 0) maxmemory->value = maxmemory->current;
    if (is_read) return;
    if (directory->has_record)
        step_log(step, LOG_LEVEL_WARNING,
                 "The file configured is corrupt or belongs to another cluster: this start applies "
                 "no edits of the configuration");
    record_files(startup, step->actions);
    if (directory->has_new_password)
        config_record_item(record, ITEM_PASSWORD)->value =
            directory->previous_password.size == 0
                ? ITEM_OTHER_VALUE
                : configured_hash_of_password(directory->previous_password);
}

/* --- finding the edits ------------------------------------------------------------------------ */

/* Edits that the cluster may refuse come first. The default user comes last, so that the users who
 * take its place exist before it is restricted. */
enum edit_rank { RANK_REFUSABLE, RANK_SETTING, RANK_USER, RANK_DEFAULT_USER, RANK_NONE };

static enum edit_rank rank_of(const struct config_item *item) {
    struct bytes name = buffer_bytes(&item->name), user;
    if (item_is_user(name, &user))
        return bytes_equal(name, ITEM_DEFAULT_USER) ? RANK_DEFAULT_USER : RANK_USER;
    enum config_id id = item_setting(name);
    if (id == CONFIG_ROW_COUNT) return RANK_NONE;
    return id == CONFIG_DATABASES_ROW || !setting_is_in_catalog(name) ? RANK_REFUSABLE
                                                                      : RANK_SETTING;
}

static void fill_queue(struct startup *startup) {
    struct config_record *record = &startup->record;
    struct edit_queue *queue = &startup->edits;
    queue->items = memory_allocate(config_record_count(record) * sizeof(struct config_item *));
    for (uint32_t i = 0; i < config_record_count(record); i++) {
        struct config_item *item = config_record_at(record, i);
        item->is_unsettled |= item->value != item->current;
        startup->removals.has_drops |= item->drop.value != 0;
    }
    for (enum edit_rank rank = 0; rank < RANK_NONE; rank++) {
        for (uint32_t i = 0; i < config_record_count(record); i++) {
            struct config_item *item = config_record_at(record, i);
            if (rank_of(item) == rank && is_line_unsettled(startup, item))
                queue->items[queue->count++] = item;
        }
    }
}

/* The same mistake on all nodes must not remove the users and settings. */
static bool check_config_file(const struct startup *startup, struct buffer *error) {
    const struct config_record *record = &startup->record;
    if (startup->files.has_config_file || startup->directory.is_alone ||
        config_record_find(record, hash_bytes(ITEM_CONFIG_FILE, 0))->value == 0)
        return true;
    for (uint32_t i = 0; i < config_record_count(record); i++) {
        const struct config_item *item = config_record_at(record, i);
        struct bytes name = buffer_bytes(&item->name);
        if (item->value == 0 || item->current != 0 ||
            (rank_of(item) == RANK_NONE && !bytes_equal(name, ITEM_PASSWORD)))
            continue;
        buffer_append_format(error,
                             "this node had a configuration file, and starting without it would "
                             "remove %.*s from the whole cluster: name the file, or an empty one "
                             "to confirm",
                             (int)name.size, name.data);
        return false;
    }
    return true;
}

/* A user whose line is gone can still log in, as on the other nodes. */
static void hold_edited_users(struct startup *startup) {
    for (uint32_t i = 0; i < startup->edits.count; i++) {
        const struct config_item *item = startup->edits.items[i];
        struct bytes name = buffer_bytes(&item->name), user;
        if (item_is_user(name, &user) &&
            (startup->directory.is_alone || item->current != 0 || edit_value(startup, name) != 0))
            buffer_append(&startup->status.edited_users, &user, sizeof(user));
    }
}

bool edits_begin(const struct step *step, const struct startup_directory *directory,
                 struct buffer *error) {
    struct startup *startup = step->startup;
    startup->author = hash_bytes(bytes_of(directory->uuid, sizeof(directory->uuid)), 0);
    read_record(step, directory);
    if (!check_config_file(startup, error)) return false;
    fill_queue(startup);
    for (enum edit_scope scope = 0; scope < EDIT_SCOPES; scope++)
        startup->followed[scope] = startup->record.positions[scope].seen;
    const struct config_item *password = config_record_item(&startup->record, ITEM_PASSWORD);
    startup->status.keeps_password = password->current == 0 && config_item_base(password) != 0 &&
                                     (!directory->is_alone || password->kept.is_set);
    startup->status.has_edits = startup->edits.count > 0;
    startup->status.pending_edits = startup->edits.count;
    if (!startup->status.has_edits) return true;
    hold_edited_users(startup);
    step_log(step, LOG_LEVEL_NOTICE,
             "The configuration has changed since the previous start: clients wait until this node "
             "has a leader and has applied the edits");
    return true;
}

/* --- applying them ---------------------------------------------------------------------------- */

static void follow_completed_removals(const struct step *step) {
    struct startup *startup = step->startup;
    for (enum edit_scope scope = 0; scope < EDIT_SCOPES; scope++) {
        const struct edit_history *history = storages_edits(step->storages, scope);
        const struct edit *edit;
        for (uint64_t number = history->count;
             number > startup->followed[scope] && (edit = edit_history_at(history, number)) != NULL;
             number--) {
            struct config_item *item = config_record_find(&startup->record, edit->item);
            if (edit->author != EDIT_BY_ALL || item == NULL) continue;
            keep_line(startup, item, false);
            item->replaced.is_set = false;
        }
        startup->followed[scope] = history->count;
    }
}

static void scan_history(const struct step *step) {
    struct startup *startup = step->startup;
    follow_completed_removals(step);
    for (enum edit_scope scope = 0; scope < EDIT_SCOPES; scope++) {
        const struct edit_history *history = storages_edits(step->storages, scope);
        for (uint64_t number = history->count; number > startup->scanned[scope]; number--) {
            const struct edit *edit = edit_history_at(history, number);
            if (edit == NULL) {
                startup->missed[scope] = number;
                break;
            }
            struct config_item *item = config_record_find(&startup->record, edit->item);
            if (item != NULL && edit->author != startup->author && edit->author != EDIT_BY_ALL &&
                number > item->noted)
                item->noted = number;
        }
        startup->scanned[scope] = history->count;
    }
}

/* A file that returns may have been edited before the start that lacked it. */
static void rewind_to_kept_lines(struct config_record *record) {
    for (uint32_t i = 0; i < config_record_count(record); i++) {
        const struct config_item *item = config_record_at(record, i);
        uint64_t *started = &record->positions[item_scope(buffer_bytes(&item->name))].started;
        if (!item->kept.is_set || !item->is_unsettled || item->current != item->kept.value ||
            bytes_equal(buffer_bytes(&item->name), ITEM_SOURCE))
            continue;
        if (item->kept.since < *started || !item->kept.is_tracked) record->states.size = 0;
        if (item->kept.since >= *started) continue;
        *started = item->kept.since;
        record->is_tracked &= item->kept.is_tracked;
    }
}

static bool differs_from_cluster(struct edit_decision decision) {
    return (decision.applied | decision.removed | decision.outdated) != 0;
}

/* The line of a user that a command has deleted stays kept, because its return may be a mistake. */
static bool is_missing_user(const struct config_item *item) {
    return rank_of(item) == RANK_USER && item->current == 0;
}

static void log_skipped(const struct step *step, struct bytes name, unsigned parts) {
    struct buffer edit = {0}, remedy = {0};
    edit_print(step, name, parts, &edit);
    edit_print_remedy(step, name, parts, &remedy);
    step_log(step, LOG_LEVEL_WARNING,
             "Configuration edit skipped, because it may undo a later command or edit: %.*s. "
             "To apply it, run %.*s",
             (int)edit.size, edit.data, (int)remedy.size, remedy.data);
    buffer_clear(&edit);
    buffer_clear(&remedy);
}

/* A skipped line is reported at every start. A skipped removal is not, because a value that only a
 * command has set is normal. */
static void recall_skipped(const struct step *step, struct config_item *item) {
    struct bytes name = buffer_bytes(&item->name);
    if (item->skipped.parts == 0) return;
    if (is_line_unsettled(step->startup, item) || !edit_is_missing(step, item) ||
        (item->current == 0 && edit_value(step->startup, name) == 0))
        item->skipped.parts = 0;
    else
        log_skipped(step, name, item->skipped.parts & PART_ALL);
}

/* The unsettled items are durable first, so that the next start notices if the files are changed
 * back after a crash. */
void edits_prepare(const struct step *step) {
    struct startup *startup = step->startup;
    scan_history(step);
    /* A single node compares each line with that of its previous start, even after an omission. */
    for (uint32_t i = 0; removal_is_immediate(step, EDIT_SCOPE_CATALOG) && i < startup->edits.count;
         i++)
        keep_line(startup, startup->edits.items[i], false);
    rewind_to_kept_lines(&startup->record);
    for (uint32_t i = 0; i < config_record_count(&startup->record); i++) {
        struct config_item *item = config_record_at(&startup->record, i);
        if (item->kept.is_set && rank_of(item) != RANK_NONE && !is_missing_user(item) &&
            !is_line_unsettled(startup, item) && !differs_from_cluster(edit_decide(step, item)))
            keep_line(startup, item, false);
        recall_skipped(step, item);
    }
    step->actions->writes_record |= startup->status.has_edits;
}

/* The election timeout must be twice the heartbeat interval after each step, so it changes first if
 * it rises and last if it falls. */
bool edit_must_follow(const struct step *step, struct bytes name, struct bytes other) {
    const enum config_id election = CONFIG_RAFT_ELECTION_TIMEOUT_ROW;
    const enum config_id heartbeat = CONFIG_RAFT_HEARTBEAT_INTERVAL_ROW;
    int64_t wanted = step->startup->files.values[election];
    bool rises = wanted > setting_in_force(step->storages, election, wanted);
    return bytes_equal(name, bytes_of_text(config_rows[rises ? heartbeat : election].name)) &&
           bytes_equal(other, bytes_of_text(config_rows[rises ? election : heartbeat].name));
}

static struct config_item *next_item(const struct step *step) {
    struct edit_queue *queue = &step->startup->edits;
    struct config_item *item = queue->items[queue->next];
    for (uint32_t i = queue->next + 1; i < queue->count && rank_of(item) == RANK_REFUSABLE; i++) {
        if (!edit_must_follow(step, buffer_bytes(&item->name),
                              buffer_bytes(&queue->items[i]->name)))
            continue;
        queue->items[queue->next] = queue->items[i];
        queue->items[i] = item;
        break;
    }
    return queue->items[queue->next];
}

static void log_outcome(const struct step *step, struct bytes name, struct edit_decision decision) {
    struct buffer edit = {0};
    if (decision.applied != 0) {
        edit_print(step, name, decision.applied, &edit);
        step_log(step, LOG_LEVEL_WARNING, "Configuration edit applied to the cluster: %.*s",
                 (int)edit.size, edit.data);
        edit.size = 0;
    }
    if (decision.outdated != 0) {
        log_skipped(step, name, decision.outdated);
    } else if (decision.is_edit && !differs_from_cluster(decision)) {
        bool has_line = config_record_current(&step->startup->record, name) != 0;
        edit_print(step, name, has_line ? PART_ALL : PART_PASSWORDS, &edit);
        step_log(step, LOG_LEVEL_NOTICE, "Configuration edit was already applied: %.*s",
                 (int)edit.size, edit.data);
    }
    buffer_clear(&edit);
}

static void finish_item(const struct step *step) {
    struct startup *startup = step->startup;
    struct edit_queue *queue = &startup->edits;
    struct config_item *item = queue->items[queue->next++];
    struct edit_decision decision = queue->decision;
    startup->status.edit_error[0] = '\0';
    log_outcome(step, buffer_bytes(&item->name), decision);
    edit_note_skipped(step, item, decision.outdated);
    keep_line(startup, item,
              (decision.is_omission && (decision.removed | decision.outdated) != 0) ||
                  (decision.applied == 0 && is_missing_user(item)));
    item->drop = (struct dropped_line){0};
    if (decision.removed != 0) removal_drop(step, item, decision.removed);
}

static void note_error(const struct step *step, struct bytes reply) {
    struct edit_queue *queue = &step->startup->edits;
    struct bytes name = buffer_bytes(&queue->items[queue->next]->name);
    struct bytes error = bytes_slice(reply, 1, SIZE_MAX);
    char *code = step->startup->status.edit_error;
    struct buffer edit = {0}, remedy = {0};
    enum config_id id = item_setting(name);
    edit_print(step, name, queue->decision.applied, &edit);
    buffer_append_format(&remedy, "undo the edit");
    if (id != CONFIG_ROW_COUNT) {
        buffer_append_format(&remedy, "; the cluster has %s ", config_rows[id].name);
        config_print_number(id, (int64_t)edit_hash_of_cluster(step, name), &remedy);
    }
    if (reply_is_refusal(reply)) {
        step->startup->phase = PHASE_REFUSED;
        step_log(step, LOG_LEVEL_WARNING,
                 "Configuration edit refused, so this node exits: %.*s (%.*s). To start, %.*s",
                 (int)edit.size, edit.data, (int)error.size, error.data, (int)remedy.size,
                 remedy.data);
    } else if (code[0] == '\0') {
        step_log(step, LOG_LEVEL_WARNING,
                 "Configuration edit failed, and is retried while clients wait: %.*s (%.*s)",
                 (int)edit.size, edit.data, (int)error.size, error.data);
    }
    /* The rest of the error may quote a user's rules, which the status page must not show. */
    snprintf(code, sizeof(step->startup->status.edit_error), "%.*s", (int)error.size, error.data);
    code[strcspn(code, " \r")] = '\0';
    buffer_clear(&edit);
    buffer_clear(&remedy);
}

static void submit_item(const struct step *step, const struct config_item *item, unsigned parts) {
    const struct startup *startup = step->startup;
    struct bytes name = buffer_bytes(&item->name);
    struct edit edit = {item->hash, edit_value(startup, name), startup->author};
    edit_add_head(step, edit, storages_edits(step->storages, item_scope(name))->count);
    edit_add_command(step, name, parts);
}

void edits_propose(const struct step *step) {
    struct edit_queue *queue = &step->startup->edits;
    if (step->startup->phase != PHASE_APPLYING || step->facts->is_writing_record) return;
    scan_history(step);
    while (queue->next < queue->count) {
        struct config_item *item = next_item(step);
        struct edit_decision *decision = &queue->decision;
        *decision = edit_decide(step, item);
        if (has_line_returned(step->startup, item))
            *decision = (struct edit_decision){.outdated = decision->applied | decision->removed |
                                                           decision->outdated};
        if (decision->removed != 0 &&
            removal_is_immediate(step, item_scope(buffer_bytes(&item->name)))) {
            decision->applied |= decision->removed;
            decision->removed = 0;
        }
        if (decision->applied != 0) {
            submit_item(step, item, decision->applied);
            return;
        }
        finish_item(step);
    }
}

/* After SKIPPED the history has more, and the item is decided again. */
void edits_done(const struct step *step, struct bytes reply) {
    if (reply_is_failure(reply))
        note_error(step, reply);
    else if (!bytes_equal(reply, BYTES("+SKIPPED")))
        finish_item(step);
}

/* --- after the start -------------------------------------------------------------------------- */

static uint64_t hash_of_state(const struct step *step) {
    return settings_digest(storages_settings(step->storages),
                           storages_users(step->storages)->changes);
}

void edits_finish(const struct step *step) {
    struct startup *startup = step->startup;
    for (enum edit_scope scope = 0; scope < EDIT_SCOPES; scope++) {
        uint64_t count = storages_edits(step->storages, scope)->count;
        startup->record.positions[scope] = (struct edit_position){count, count};
    }
    startup->record.is_tracked = edits_are_tracked(step->storages, EDIT_SCOPE_CATALOG);
    startup->state_at_start = hash_of_state(step);
    edits_record_states(step);
    buffer_clear(&startup->record.overwritten);
    follow_completed_removals(step);
    /* Once a user is gone from both the files and the cluster, a different line may create it. */
    struct config_item *file = config_record_item(&startup->record, ITEM_ACL_FILE);
    bool lacks_acl_file = file->current == 0 && config_item_base(file) != 0;
    for (uint32_t i = 0; i < config_record_count(&startup->record); i++) {
        struct config_item *item = config_record_at(&startup->record, i);
        item->replaced.is_set &= item->kept.is_set;
        if (!item->kept.is_set || !is_missing_user(item) || lacks_acl_file ||
            edit_hash_of_cluster(step, buffer_bytes(&item->name)) != 0)
            continue;
        item->kept.since = startup->record.positions[EDIT_SCOPE_CATALOG].started;
        item->kept.is_tracked = startup->record.is_tracked;
    }
    record_files(startup, step->actions);
}

/* An item that a written or loaded file has changed is settled. */
static void note_files(struct startup *startup, bool skips_return,
                       struct startup_actions *actions) {
    if (startup->phase == PHASE_OPENING || config_is_witness(startup->config) ||
        startup->status.has_edits)
        return;
    configured_describe(&startup->files, &startup->record);
    for (uint32_t i = 0; i < config_record_count(&startup->record); i++) {
        struct config_item *item = config_record_at(&startup->record, i);
        item->is_unsettled = item->value != item->current;
    }
    for (uint32_t i = 0; i < config_record_count(&startup->record); i++) {
        struct config_item *item = config_record_at(&startup->record, i);
        if (rank_of(item) == RANK_NONE || !is_line_unsettled(startup, item)) continue;
        if (rank_of(item) >= RANK_USER && skips_return) note_replaced_line(startup, item);
        keep_line(startup, item, false);
        item->drop = (struct dropped_line){0};
        item->skipped.parts = 0;
    }
    startup->state_at_review = 0;
    record_files(startup, actions);
}

static void note_users(struct startup *startup, const struct log_arguments *users,
                       bool skips_return, struct startup_actions *actions) {
    startup->awaits_load = false;
    configured_set_users(&startup->files, users);
    note_files(startup, skips_return, actions);
}

/* On a single node, any list of users is that of its own ACL LOAD, even if the next command has
 * changed it already. The operator has written that file, so changing it back is an edit there. */
static void follow_acl_load(const struct step *step) {
    struct startup *startup = step->startup;
    const struct users *users = storages_users(step->storages);
    if (!startup->awaits_load || startup->load_changes == users->changes) return;
    startup->load_changes = users->changes;
    bool is_single = removal_is_immediate(step, EDIT_SCOPE_CATALOG);
    if ((is_single && users->lists != startup->load_lists) ||
        users_match_cluster(step, &startup->loaded))
        note_users(startup, &startup->loaded, !is_single, step->actions);
}

static void count_skipped(const struct step *step) {
    struct startup *startup = step->startup;
    if (startup->state_at_review != 0 && startup->status.skipped_edits == 0) return;
    uint64_t state = hash_chain(hash_of_state(step), first_source_hash(step)) | 1;
    if (state == startup->state_at_review) return;
    startup->state_at_review = state;
    startup->status.skipped_edits = 0;
    for (uint32_t i = 0; i < config_record_count(&startup->record); i++) {
        struct config_item *item = config_record_at(&startup->record, i);
        if (item->skipped.parts == 0) continue;
        if (edit_is_missing(step, item)) {
            startup->status.skipped_edits++;
        } else {
            item->skipped.parts = 0;
            step->actions->writes_record = true;
        }
    }
}

void edits_follow(const struct step *step) {
    struct startup *startup = step->startup;
    struct config_record *record = &startup->record;
    follow_completed_removals(step);
    for (enum edit_scope scope = 0; scope < EDIT_SCOPES; scope++) {
        struct edit_position *position = &record->positions[scope];
        const struct edit_history *history = storages_edits(step->storages, scope);
        if (history->count == position->seen) continue;
        /* Another node's edit may have made this node's files outdated. */
        const struct edit *edit;
        bool has_edit = history->count < position->seen;
        for (uint64_t number = history->count;
             number > position->seen && (edit = edit_history_at(history, number)) != NULL; number--)
            has_edit |= !edit_is_note(edit);
        startup->compares |= has_edit && startup->status.differing_directive == NULL;
        /* A group that joins other shards takes their history, which may be shorter. */
        if (history->count < position->started) position->started = history->count;
        position->seen = history->count;
        step->actions->writes_record |= has_edit;
    }
    /* The last shard has reported, and nothing has changed since this node's start. */
    if (!record->is_tracked && edits_are_tracked(step->storages, EDIT_SCOPE_CATALOG) &&
        hash_of_state(step) == startup->state_at_start)
        record->is_tracked = step->actions->writes_record = true;
    follow_acl_load(step);
    count_skipped(step);
}

void startup_note_rewrite(struct startup *startup, const struct config *config,
                          struct startup_actions *actions) {
    configured_take_rewrite(&startup->files, startup->config, config);
    startup->status.configured_maxmemory = startup->files.values[CONFIG_MAXMEMORY_ROW];
    note_files(startup, true, actions);
}

void startup_note_items(struct startup *startup, const struct config_items *items,
                        const struct config *config, const struct log_arguments *users,
                        struct startup_actions *actions) {
    configured_take_items(&startup->files, items, config, users);
    startup->status.configured_maxmemory = startup->files.values[CONFIG_MAXMEMORY_ROW];
    note_files(startup, true, actions);
}

const struct log_arguments *startup_stored_users(const struct startup *startup) {
    return &startup->files.users;
}

void startup_note_acl_save(struct startup *startup, const struct log_arguments *users,
                           struct startup_actions *actions) {
    note_users(startup, users, true, actions);
}

void startup_note_acl_load(struct startup *startup, const struct storages *storages,
                           const struct log_arguments *users) {
    if (startup->phase == PHASE_OPENING || startup->status.has_edits) return;
    log_arguments_clear(&startup->loaded);
    log_arguments_add_all(&startup->loaded, users->args, users->count);
    log_arguments_end(&startup->loaded);
    startup->awaits_load = true;
    startup->load_changes = UINT64_MAX;
    startup->load_lists = storages_users(storages)->lists;
    startup->review_us = 0;
}
