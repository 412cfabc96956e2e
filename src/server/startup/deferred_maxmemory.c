/* deferred_maxmemory.c: a CONFIG SET maxmemory that could not enter the log, for example because
 * the node was loading. It applies to this node at once, and is proposed as soon as possible. */
#include "base/hash.h"
#include "src/server/startup/machine.h"
#include "storages/generic/edit_command.h"

static void note_basis(struct deferred_maxmemory *deferred, const struct storages *storages) {
    deferred->edits = storages_edits(storages, EDIT_SCOPE_GROUP)->count;
    deferred->user_changes = storages_users(storages)->changes;
}

/* What a node replays from its own log is older than the command. */
static bool is_replaying(const struct startup *startup, const struct startup_facts *facts) {
    return !facts->is_running || facts->is_unloaded ||
           (facts->is_alone && startup->phase != PHASE_RUNNING);
}

void startup_defer_maxmemory(struct startup *startup, const struct startup_facts *facts,
                             int64_t value, bool is_authorized) {
    startup->status.deferred_maxmemory = value;
    startup->maxmemory = (struct deferred_maxmemory){.is_authorized = is_authorized,
                                                     .is_replaying = is_replaying(startup, facts)};
    note_basis(&startup->maxmemory, facts->storages);
}

static void cancel_maxmemory(const struct step *step, const char *reason) {
    step->startup->status.deferred_maxmemory = MAXMEMORY_UNSET;
    step_log(step, LOG_LEVEL_WARNING,
             "CONFIG SET maxmemory was cancelled, because %s before it reached the other nodes: "
             "check the value, and repeat the command if necessary",
             reason);
}

void deferred_maxmemory_tend(const struct step *step) {
    struct startup *startup = step->startup;
    struct deferred_maxmemory *deferred = &startup->maxmemory;
    if (startup->status.deferred_maxmemory == MAXMEMORY_UNSET) return;
    if (deferred->is_replaying) note_basis(deferred, step->storages);
    deferred->is_replaying &= is_replaying(startup, step->facts);
    const struct edit *change =
        edit_history_latest(storages_edits(step->storages, EDIT_SCOPE_GROUP),
                            hash_bytes(ITEM_MAXMEMORY, 0), deferred->edits);
    if (change != NULL &&
        storages_settings(step->storages)->maxmemory == startup->status.deferred_maxmemory)
        startup->status.deferred_maxmemory = MAXMEMORY_UNSET;
    else if (change != NULL && change->author != startup->author)
        cancel_maxmemory(step, "another value was set");
    else if (!deferred->is_authorized &&
             storages_users(step->storages)->changes != deferred->user_changes)
        cancel_maxmemory(step, "the users changed");
    else
        deferred->is_authorized |= step->facts->has_passed_maxmemory;
}

/* RAFT EDIT skips it if another command comes first. */
void deferred_maxmemory_propose(const struct step *step) {
    const struct startup *startup = step->startup;
    int64_t value = startup->status.deferred_maxmemory;
    if (value == MAXMEMORY_UNSET || !startup->maxmemory.is_authorized ||
        startup->maxmemory.is_replaying || startup->phase != PHASE_RUNNING)
        return;
    struct edit edit = {hash_bytes(ITEM_MAXMEMORY, 0), replaced_hash_of_setting(value) | 1,
                        startup->author};
    edit_add_head(step, edit, storages_edits(step->storages, EDIT_SCOPE_GROUP)->count);
    log_arguments_add_words(&step->actions->proposal, BYTES("raft set maxmemory"));
    log_arguments_add_number(&step->actions->proposal, value);
}
