/* machine.c: see startup.h. The phases, the queue of proposals, and the commands that wait. */
#include "src/server/startup/machine.h"

#include "base/memory.h"
#include "src/server/config/claim_directives.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/generic/edit_command.h"
#include "storages/generic/settings_commands.h"

/* How long all commands wait for a single node to load its data, or for the first election. Edits
 * wait as long for a new feature level, and for the rest of an interrupted bootstrap. */
static const uint64_t starting_max_us = 2000L * 1000;
/* If a member is lost, a new cluster serves with what it has after this time. */
static const uint64_t bootstrap_max_us = 5000L * 1000;
/* How often a running node looks for removals, and at a difference that it has found. */
static const uint64_t review_interval_us = 50L * 1000, compare_interval_us = 1000L * 1000;

void step_log(const struct step *step, enum log_level level, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_append_byte(&step->actions->log, (char)level);
    buffer_append_format_list(&step->actions->log, format, arguments);
    buffer_append_byte(&step->actions->log, '\0');
    va_end(arguments);
}

void startup_actions_clear(struct startup_actions *actions) {
    log_arguments_clear(&actions->proposal);
    buffer_clear(&actions->log);
}

bool startup_awaits_user(const struct startup_status *status, struct bytes name) {
    const struct bytes *edited = (const struct bytes *)(const void *)status->edited_users.data;
    for (size_t i = 0; i < status->edited_users.size / sizeof(*edited); i++)
        if (bytes_equal(edited[i], name)) return true;
    return status->awaits_users;
}

/* --- life ------------------------------------------------------------------------------------- */

struct startup *startup_create(const struct config *config, const struct command_registry *registry,
                               bool has_config_file, const struct log_arguments *users) {
    struct startup *startup = memory_allocate_zeroed(sizeof(*startup));
    startup->config = config;
    startup->registry = registry;
    startup->submitted = PROPOSAL_COUNT;
    if (config_is_witness(config)) return startup; /* It proposes nothing. */
    startup->files.has_config_file = has_config_file;
    configured_set_directives(&startup->files, config);
    configured_set_users(&startup->files, users);
    startup->status.configured_maxmemory = startup->files.values[CONFIG_MAXMEMORY_ROW];
    startup->status.deferred_maxmemory = MAXMEMORY_UNSET;
    first_settings_init(startup);
    first_users_init(startup);
    return startup;
}

void startup_destroy(struct startup *startup) {
    if (startup == NULL) return;
    buffer_clear(&startup->status.edited_users);
    log_arguments_clear(&startup->users.command);
    log_arguments_clear(&startup->loaded);
    configured_clear(&startup->files);
    config_record_clear(&startup->record);
    memory_release(startup->edits.items);
    memory_release(startup);
}

const struct startup_status *startup_status(const struct startup *startup) {
    return &startup->status;
}

void startup_encode_record(const struct startup *startup, struct buffer *out) {
    config_record_encode(&startup->record, out);
}

void startup_follow_plan(struct startup *startup, const struct bootstrap_plan *plan,
                         struct startup_actions *actions) {
    CHECK(startup->phase == PHASE_OPENING);
    const struct step step = {.startup = startup, .actions = actions};
    startup->status.plan = plan;
    first_settings_follow_plan(&step);
    first_users_follow_plan(&step);
}

bool startup_begin(struct startup *startup, const struct startup_directory *directory,
                   const struct startup_facts *facts, struct startup_actions *actions,
                   struct buffer *error) {
    CHECK(startup->phase == PHASE_OPENING);
    const struct step step = {startup, facts, actions, facts->storages};
    struct startup_status *status = &startup->status;
    startup->phase = PHASE_LOADING;
    if (config_is_witness(startup->config)) return true;
    startup->directory = *directory;
    startup->directory.record = startup->directory.previous_password = (struct bytes){0};
    startup->began_us = facts->now_us;
    first_users_begin(&step);
    first_source_begin(&step);
    if (!edits_begin(&step, directory, error)) return false;
    status->is_closed =
        directory->is_new || status->plan != NULL || startup->users.are_own || status->has_edits;
    status->may_hold = true;
    return true;
}

/* --- the queue -------------------------------------------------------------------------------- */

static const struct {
    void (*propose)(const struct step *step);
    void (*done)(const struct step *step, struct bytes reply); /* or NULL */
    uint64_t retry_ms;
    bool is_series; /* a success is followed by the next command at once */
} proposals[PROPOSAL_COUNT] = {
    [PROPOSAL_CLAIM] = {claim_propose, NULL, 200, false},
    [PROPOSAL_SETTINGS] = {first_settings_propose, first_settings_done, 1000, false},
    [PROPOSAL_USERS] = {first_users_propose, first_users_done, 1000, false},
    [PROPOSAL_SOURCE] = {first_source_propose, first_source_done, 200, false},
    [PROPOSAL_DATABASES] = {databases_propose, NULL, 1000, false},
    [PROPOSAL_MIN_REPLICAS] = {min_replicas_propose, NULL, 1000, false},
    [PROPOSAL_SCRIPT_NAMES] = {script_names_propose, script_names_done, 1000, false},
    [PROPOSAL_WITHDRAWAL] = {withdrawal_propose, NULL, 1000, true},
    [PROPOSAL_EDIT] = {edits_propose, edits_done, 1000, true},
    [PROPOSAL_REMOVAL] = {removal_propose, removal_done, 1000, true},
    [PROPOSAL_MAXMEMORY] = {deferred_maxmemory_propose, NULL, 1000, true},
};

static void take_reply(const struct step *step) {
    struct startup *startup = step->startup;
    struct bytes reply = step->facts->reply;
    enum proposal proposal = startup->submitted;
    if (reply.size == 0 || proposal == PROPOSAL_COUNT) return;
    startup->submitted = PROPOSAL_COUNT;
    startup->review_us = 0;
    if (proposals[proposal].is_series && !reply_is_failure(reply)) startup->retry_us[proposal] = 0;
    if (proposals[proposal].done != NULL) proposals[proposal].done(step, reply);
}

/* MEET compares the groups' passwords, and JOIN must not be followed by this group's own users. */
static bool may_join(const struct step *step) {
    const struct startup *startup = step->startup;
    return claim_is_joining(startup, step->storages) && step->facts->leads &&
           !startup->users.is_open && !startup->status.has_edits &&
           (!startup->settings.is_open ||
            (!step->facts->level_may_rise && !first_settings_are_due(step)));
}

static void propose_next(const struct step *step) {
    struct startup *startup = step->startup;
    uint64_t now_us = step->facts->now_us;
    if (!step->facts->serves || step->facts->is_submitting) return;
    /* A new feature level may allow what has failed or was left out. */
    if (startup->level != step_level(step)) memset(startup->retry_us, 0, sizeof(startup->retry_us));
    startup->level = step_level(step);
    for (enum proposal proposal = 0; proposal < PROPOSAL_COUNT; proposal++) {
        if (now_us < startup->retry_us[proposal] || startup->phase == PHASE_REFUSED) continue;
        proposals[proposal].propose(step);
        if (step->actions->proposal.count == 0) continue;
        log_arguments_end(&step->actions->proposal);
        startup->submitted = proposal;
        startup->retry_us[proposal] = now_us + proposals[proposal].retry_ms * 1000;
        return;
    }
    step->actions->polls_join = may_join(step);
}

/* --- the bootstrap ---------------------------------------------------------------------------- */

/* Whether the cluster lacks a part of the files that its members support. A first group without
 * `cluster-meet` serves its slots a few commits after its claim. */
static bool is_bootstrap_due(const struct step *step) {
    const struct startup *startup = step->startup;
    return claim_is_pending(startup, step->storages) ||
           first_users_are_pending(startup, step->storages) ||
           startup->status.databases_wanted != 0 ||
           (claim_is_joining(startup, step->storages) &&
            CONFIG_STRING(startup->config, CLUSTER_MEET)[0] == '\0' &&
            storages_shards(step->storages)->claims.problem[0] == '\0') ||
           first_settings_are_due(step) || script_names_are_due(step);
}

static bool has_settled(const struct step *step) {
    return !step->facts->level_may_rise && !is_bootstrap_due(step);
}

static void tend_bootstrap(const struct step *step) {
    struct startup *startup = step->startup;
    struct startup_status *status = &startup->status;
    bool is_late = step->facts->now_us - startup->served_us >= bootstrap_max_us;
    if (storages_settings(step->storages)->cluster_enabled != 0 || !startup->settings.is_open ||
        is_late)
        status->expects_cluster_mode = false;
    if (status->plan != NULL && !startup->settings.is_open && !startup->users.is_open &&
        !status->awaits_source) {
        status->plan = NULL;
        step->actions->removes_plan = true;
    }
    if (status->is_closed && !status->has_edits &&
        (is_late || (startup->phase == PHASE_RUNNING && has_settled(step)))) {
        status->is_closed = false;
        step->actions->opens = true;
    }
    status->may_hold = status->is_closed || status->expects_cluster_mode || status->awaits_source ||
                       startup->users.is_open || claim_is_pending(startup, step->storages);
}

/* --- the phases ------------------------------------------------------------------------------- */

static void compare_files(const struct step *step) {
    struct startup *startup = step->startup;
    bool is_bootstrapping = startup->status.is_closed || is_bootstrap_due(step) ||
                            (startup->settings.is_open && startup->status.plan != NULL);
    bool logs = startup->compares && !is_bootstrapping;
    if (!logs &&
        (startup->status.differing_directive == NULL || step->facts->now_us < startup->compare_us))
        return;
    startup->compare_us = step->facts->now_us + compare_interval_us;
    startup->compares &= !logs;
    if (logs) script_names_warn(step);
    startup->status.differing_directive = find_difference(step, logs);
}

/* The file `access` has the new users before the record says that they apply. */
static bool are_edits_done(const struct step *step) {
    const struct startup *startup = step->startup;
    return !startup->status.has_edits ||
           (startup->edits.next == startup->edits.count && startup->removals.is_settled &&
            !step->facts->is_writing_users);
}

static void advance_phase(const struct step *step) {
    struct startup *startup = step->startup;
    const struct startup_facts *facts = step->facts;
    bool is_written = !facts->is_writing_record && !step->actions->writes_record;
    if (startup->phase == PHASE_RECORDING && is_written) {
        step->actions->reviews_logins |= startup->status.has_edits;
        startup->status.has_edits = false;
        buffer_clear(&startup->status.edited_users);
        startup->compares = true;
        startup->phase = PHASE_RUNNING;
    }
    if (!facts->serves) return;
    if (startup->phase == PHASE_CATCHING_UP && facts->has_caught_up &&
        !startup->status.awaits_users &&
        (has_settled(step) || facts->now_us - startup->served_us >= starting_max_us)) {
        edits_prepare(step);
        first_source_caught_up(step);
        startup->phase = PHASE_APPLYING;
    }
    if (startup->phase == PHASE_APPLYING && are_edits_done(step)) {
        edits_finish(step);
        startup->phase = PHASE_RECORDING;
    }
    if (startup->phase == PHASE_RUNNING) edits_follow(step);
}

static void announce(const struct step *step) {
    struct startup *startup = step->startup;
    struct startup_status *status = &startup->status;
    step->actions->announces = !status->is_ready && step->facts->serves && !status->awaits_users &&
                               !status->has_edits && !startup->is_source_edited &&
                               (!startup->directory.is_new || startup->phase == PHASE_RUNNING);
    status->is_ready |= step->actions->announces;
}

void startup_step(struct startup *startup, const struct startup_facts *facts,
                  struct startup_actions *actions) {
    const struct step step = {startup, facts, actions, facts->storages};
    if (startup->phase == PHASE_OPENING) return;
    if (config_is_witness(startup->config)) {
        announce(&step);
        return;
    }
    /* The node may wait for the others for any time. */
    if (!facts->is_running && !facts->is_alone) startup->began_us = facts->now_us;
    if (startup->phase == PHASE_LOADING && facts->serves) {
        startup->phase = PHASE_CATCHING_UP;
        startup->status.has_served = true;
        startup->served_us = facts->now_us;
        first_settings_begin(&step);
    }
    take_reply(&step);
    first_settings_tend(&step);
    first_users_tend(&step);
    deferred_maxmemory_tend(&step);
    propose_next(&step);
    actions->exits = startup->phase == PHASE_REFUSED;
    if (startup->phase == PHASE_LOADING || actions->exits) return;
    advance_phase(&step);
    tend_bootstrap(&step);
    if (startup->phase == PHASE_RUNNING && facts->serves) {
        compare_files(&step);
        if (facts->now_us >= startup->review_us) {
            startup->review_us = facts->now_us + review_interval_us;
            removals_report(&step);
        }
    }
    announce(&step);
}

bool startup_is_idle(const struct startup *startup, const struct storages *storages,
                     uint64_t now_us) {
    const struct startup_status *status = &startup->status;
    if (!status->is_ready || status->may_hold) return false;
    if (startup->phase != PHASE_RUNNING) return config_is_witness(startup->config);
    for (enum edit_scope scope = 0; scope < EDIT_SCOPES; scope++)
        if (storages_edits(storages, scope)->count != startup->record.positions[scope].seen)
            return false;
    return startup->submitted == PROPOSAL_COUNT && !startup->compares &&
           !claim_is_joining(startup, storages) && now_us < startup->review_us;
}

/* --- the commands that wait ------------------------------------------------------------------- */

/* Health probes, and the commands with which an operator inspects or stops a node. */
static bool is_diagnostic(const struct command *command) {
    static const char *const names[] = {"ping", "info",        "role",        "shutdown",
                                        "quit", "raft|status", "raft|health", "raft|nodes"};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        if (strcmp(command->name, names[i]) == 0) return true;
    return false;
}

static bool uses_log(const struct command *command) {
    return command->place == COMMAND_LOG || command->place == COMMAND_READ;
}

/* A halted or removed node applies no edit, and has its own errors. Probes may need AUTH, and
 * requirepass applies from the start. */
static bool waits_while_closed(const struct startup *startup, const struct startup_facts *facts,
                               const struct command *command) {
    const struct startup_status *status = &startup->status;
    if (!status->is_closed || is_diagnostic(command) || facts->is_out) return false;
    if (strcmp(command->name, "auth") == 0 && !status->awaits_users &&
        status->edited_users.size == 0)
        return false;
    bool is_starting = facts->now_us - startup->began_us < starting_max_us;
    if (!facts->is_running) return is_starting && facts->is_alone;
    /* There may be no quorum. Then only commands wait that could enter the log too early. */
    return is_starting || facts->has_leader || uses_log(command) ||
           strcmp(command->name, "config|set") == 0;
}

/* A node that is loading has no settings either, but refuses these commands anyway. */
static bool waits_for_claim(const struct startup *startup, const struct startup_facts *facts,
                            const struct command *command) {
    if (!claim_is_pending(startup, facts->storages) || !facts->is_running || facts->is_unloaded)
        return false;
    if (strcmp(command->name, "cluster") == 0 || command->id == COMMAND_ID_RAFT_SET ||
        strcmp(command->name, "config|set") == 0)
        return true;
    return (uses_log(command) ||
            (command->flags & (COMMAND_WRITE | COMMAND_READONLY | COMMAND_SCRIPTED)) != 0) &&
           (command->flags & COMMAND_ADMIN) == 0;
}

/* Even after the node has opened. A change of users that reached the log before the first users
 * would keep them out, and a write would make the cluster refuse `replicaof`. */
static bool waits_for_bootstrap(const struct startup *startup, const struct startup_facts *facts,
                                const struct command *command) {
    const struct startup_status *status = &startup->status;
    bool changes_users = strcmp(command->name, "acl|setuser") == 0 ||
                         strcmp(command->name, "acl|deluser") == 0 ||
                         strcmp(command->name, "acl|load") == 0;
    bool is_new = startup->directory.is_new || status->plan != NULL;
    return (changes_users && first_users_are_pending(startup, facts->storages)) ||
           (status->awaits_source && (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0) ||
           (status->expects_cluster_mode && is_new && facts->is_running &&
            (command->flags & COMMAND_LOADING) == 0) ||
           waits_for_claim(startup, facts, command);
}

enum startup_verdict startup_admit(const struct startup *startup, const struct startup_facts *facts,
                                   const struct command *command, bool is_logged_in) {
    if (!startup->status.may_hold) return STARTUP_RUNS;
    if (is_logged_in && waits_for_bootstrap(startup, facts, command)) return STARTUP_HOLDS;
    if (!waits_while_closed(startup, facts, command)) return STARTUP_RUNS;
    bool is_local = command->place == COMMAND_SESSION || command->place == COMMAND_LOCAL;
    return is_local ? STARTUP_DELAYS : STARTUP_HOLDS;
}
