/* first_source.c: the directive `replicaof`, which applies at bootstrap and once after each edit.
 *
 * The source is part of the replicated state, so that a restart with an unchanged configuration
 * file cannot turn a master back into a replica. After an import of Redis's files, the first
 * snapshot has the source already (former_role.h), and the proposal changes nothing. */
#include "src/server/startup/machine.h"
#include "storages/snapshot/source_commands.h"

static const char *source_directive(const struct step *step) {
    return CONFIG_STRING(step->startup->config, REPLICAOF);
}

static void log_ignored_source(const struct step *step) {
    step_log(step, LOG_LEVEL_NOTICE,
             "The directive replicaof applies only at bootstrap or after an edit, and is ignored: "
             "use the command REPLICAOF to change the source");
}

void first_source_begin(const struct step *step) {
    struct startup *startup = step->startup;
    bool is_given = source_directive(step)[0] != '\0';
    startup->is_source_edited =
        strcmp(source_directive(step), startup->directory.previous_source) != 0;
    startup->status.awaits_source =
        startup->is_source_edited ||
        (is_given && (startup->directory.is_new || startup->status.plan != NULL));
    if (is_given && !startup->status.awaits_source) log_ignored_source(step);
}

static bool follows_source(const struct step *step, const char *directive) {
    struct source_address address;
    return source_parse_directive(directive, &address) &&
           source_has_address(storages_source(step->storages), address);
}

/* The line may have been removed after a cut-over, and a command may name its address again. */
static bool follows_previous_line(const struct step *step) {
    const struct startup_directory *directory = &step->startup->directory;
    return follows_source(step, directory->previous_source) &&
           (directory->source_epoch == 0 ||
            directory->source_epoch == storages_source(step->storages)->generation + 1);
}

void first_source_caught_up(const struct step *step) {
    const struct startup *startup = step->startup;
    step->actions->renews_source |= !startup->status.awaits_source && !startup->is_source_dropped &&
                                    source_directive(step)[0] != '\0';
}

static void close_source(const struct step *step) {
    step->actions->renews_source = !step->startup->is_source_edited;
    step->actions->records_source = step->startup->is_source_edited;
    step->startup->is_source_edited = step->startup->status.awaits_source = false;
}

/* The previous directive stays recorded while the cluster follows it, so that its return is no
 * edit. */
static void drop_source(const struct step *step) {
    struct startup *startup = step->startup;
    struct config_item *item = config_record_item(&startup->record, ITEM_SOURCE);
    item->kept.is_set = true;
    removal_drop(step, item, PART_VALUE);
    startup->is_source_dropped = true;
    startup->is_source_edited = startup->status.awaits_source = false;
}

uint64_t first_source_hash(const struct step *step) {
    const struct source_state *source = storages_source(step->storages);
    return source->generation * 2 + (source->phase >= SOURCE_ENDING);
}

/* Removing the line does not undo a later REPLICAOF command. */
void first_source_propose(const struct step *step) {
    const struct startup *startup = step->startup;
    struct log_arguments *proposal = &step->actions->proposal;
    const char *directive = source_directive(step);
    if (startup->is_source_dropped && !follows_source(step, startup->directory.previous_source)) {
        step->startup->is_source_dropped = false;
        step->actions->records_source = directive[0] == '\0';
    }
    if (!startup->status.awaits_source) return;
    bool is_removed = directive[0] == '\0';
    step->actions->checks_source = !is_removed && step->facts->source_owner == SOURCE_IS_UNCHECKED;
    if (step->actions->checks_source) return;
    if (is_removed ? !follows_previous_line(step) : step->facts->source_owner == SOURCE_IS_MEMBER) {
        close_source(step);
        return;
    }
    if (is_removed && !removal_is_immediate(step, EDIT_SCOPE_CATALOG)) {
        drop_source(step);
        return;
    }
    log_arguments_add_words(proposal, BYTES("raft replicaof"));
    log_arguments_add_words(proposal, is_removed ? BYTES("no one") : bytes_of_text(directive));
    if (!startup->is_source_edited) log_arguments_add(proposal, BYTES("initial"));
    if (bootstrap_plan_keeps_modules(startup->status.plan, startup->config))
        log_arguments_add(proposal, BYTES(SOURCE_KEEP_MODULES));
}

/* At bootstrap, the command replies OK without an effect if the cluster has had a source before.
 * That happens when a crash leaves the file `bootstrap` behind, which is removed in the background.
 */
static void accept_source(const struct step *step) {
    const char *directive = source_directive(step);
    if (step->startup->is_source_edited)
        step_log(step, LOG_LEVEL_WARNING,
                 "The directive replicaof was edited: applied REPLICAOF %s",
                 directive[0] == '\0' ? "NO ONE" : directive);
    else if (!follows_source(step, directive))
        log_ignored_source(step);
    close_source(step);
}

static void refuse_source(const struct step *step, struct bytes reason) {
    const struct source_state *source = storages_source(step->storages);
    if (!step->startup->is_source_edited) {
        step_log(step, LOG_LEVEL_WARNING, "The directive replicaof is ignored: %.*s",
                 (int)reason.size, reason.data);
    } else if (!step->facts->is_alone && source->generation > 0 && !source_is_followed(source)) {
        /* Another member may have applied the same edit before the cut-over. */
        step_log(step, LOG_LEVEL_WARNING,
                 "The directive replicaof is ignored: the cluster has made its cut-over, and "
                 "accepts writes");
    } else {
        step_log(step, LOG_LEVEL_WARNING,
                 "Exiting, because the edit of replicaof can't be applied. Undo it to start this "
                 "node. Reason: %.*s",
                 (int)reason.size, reason.data);
        step->startup->phase = PHASE_REFUSED;
        return;
    }
    close_source(step);
}

void first_source_done(const struct step *step, struct bytes reply) {
    if (reply.data[0] == '+')
        accept_source(step);
    else if (reply_is_refusal(reply))
        refuse_source(step, bytes_slice(reply, strlen("-ERR "), SIZE_MAX));
}
