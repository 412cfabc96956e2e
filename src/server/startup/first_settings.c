/* first_settings.c: the first settings of a new cluster, its claim of slots, and `databases`.
 *
 * The leader proposes the values of its files, or of the plan, each as soon as all members
 * understand it. Another bootstrap node takes its place if it dies before.
 *
 * The claim of `cluster-slots` enters the log before the settings. So a log that has settings but
 * no claim belongs to a group that was bootstrapped without that directive, and it is ignored. See
 * docs/internals/shards.md#claims. */
#include "base/hash.h"
#include "src/server/config/claim_directives.h"
#include "src/server/config/client_ports.h"
#include "src/server/startup/machine.h"
#include "src/server/startup/setting_values.h"
#include "storages/core/command/module_table.h"
#include "storages/core/structures/source_state.h"
#include "storages/generic/cluster_mode.h"
#include "storages/generic/edit_command.h"
#include "storages/shards/claim_commands.h"

/* How long the leader waits for a higher feature level, and the others for the leader. */
static const uint64_t level_wait_us = 1000L * 1000, leader_wait_us = 3000L * 1000;

/* --- the values ------------------------------------------------------------------------------- */

/* Any node proposes a `databases` above the default after any start, because adding databases
 * cannot hide a key. A node that expects cluster mode reports it from the start, because a cluster
 * client gives up if it finds a node without the mode. */
static void expect_value(struct startup *startup, enum config_id id, int64_t value) {
    struct startup_status *status = &startup->status;
    startup->settings.values[id] = value;
    if (id == CONFIG_DATABASES_ROW && value > STORAGES_DATABASES_DEFAULT &&
        value > status->databases_wanted)
        status->databases_wanted = value;
    if (id == CONFIG_CLUSTER_ENABLED_ROW) status->expects_cluster_mode = value != 0;
}

void first_settings_init(struct startup *startup) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        expect_value(startup, id, startup->files.values[id]);
}

void first_settings_follow_plan(const struct step *step) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        const struct planned_setting *setting = &step->startup->status.plan->settings[id];
        int64_t own = step->startup->settings.values[id];
        if (setting->source == SETTING_DEFAULT || setting->value == own) continue;
        expect_value(step->startup, id, setting->value);
        struct buffer text = {0};
        buffer_append_format(&text, "%s is \"", config_rows[id].name);
        config_print_number(id, setting->value, &text);
        buffer_append_format(&text, "\", from the %s of node %u, instead of this node's \"",
                             setting->source == SETTING_FROM_FILE ? "configuration" : "dump",
                             setting->node);
        config_print_number(id, own, &text);
        step_log(step, LOG_LEVEL_WARNING, "Bootstrap: %.*s\"", (int)text.size, text.data);
        buffer_clear(&text);
    }
}

/* The first settings in a log include the timing, which is never 0. */
static bool has_begun(const struct step *step) {
    return step->startup->settings.has_begun ||
           storages_settings(step->storages)->raft_heartbeat_interval != 0;
}

static bool is_new_cluster(const struct step *step) {
    return !has_begun(step) || (step->startup->directory.is_new && step->startup->status.is_closed);
}

/* Modules must not appear to a program that began without them. So the default applies only to a
 * cluster without data that has not served a client yet. */
static bool starts_with_modules(const struct step *step) {
    const struct startup *startup = step->startup;
    const struct bootstrap_plan *plan = startup->status.plan;
    bool is_chosen =
        config_chooses_modules(startup->config) ||
        (plan != NULL && plan->settings[CONFIG_ENABLED_MODULES_ROW].source != SETTING_DEFAULT);
    bool has_data = startup->directory.has_initial_data ||
                    storages_has_keys_from(step->storages, 0) ||
                    CONFIG_STRING(startup->config, REPLICAOF)[0] != '\0' ||
                    storages_source(step->storages)->generation > 0;
    return is_new_cluster(step) && !is_chosen && !has_data;
}

static int64_t first_value(const struct step *step, enum config_id id) {
    const struct startup *startup = step->startup;
    const struct bootstrap_plan *plan = startup->status.plan;
    if (id == CONFIG_REDIS_COMPATIBILITY_ROW || id == CONFIG_REPORTED_VERSION_ROW) {
        struct storages_settings first;
        bootstrap_plan_replies(plan != NULL ? plan : startup->directory.own_plan,
                               is_new_cluster(step), &first);
        return id == CONFIG_REPORTED_VERSION_ROW ? first.redis_version : first.redis_compatibility;
    }
    if (id != CONFIG_ENABLED_MODULES_ROW) return startup->settings.values[id];
    int64_t known = modules_of_level(step_level(step));
    return starts_with_modules(step) ? known : startup->settings.values[id] & known;
}

/* The log would refuse such a value, and with it all other settings of the same entry. Above the
 * default, `databases` is raised by databases_propose() or by an import. */
static bool is_impossible(const struct step *step, enum config_id id, int64_t value) {
    char room[CLUSTER_OBSTACLE_SIZE];
    bool keeps_databases = client_ports_have_standalone(step->startup->config);
    if (id == CONFIG_DATABASES_ROW)
        return value > STORAGES_DATABASES_DEFAULT ||
               storages_database_count(step->storages) > STORAGES_DATABASES_DEFAULT ||
               storages_has_keys_from(step->storages, value);
    return id == CONFIG_CLUSTER_ENABLED_ROW &&
           cluster_mode_obstacle(step->storages, keeps_databases, room) != NULL;
}

/* The settings before the timing are in every snapshot, so the state cannot show whether the log
 * has set them. */
static bool is_always_stored(const struct setting *setting) {
    return setting->offset < offsetof(struct storages_settings, raft_heartbeat_interval);
}

static bool is_wanted(const struct step *step, enum config_id id) {
    if ((config_rows[id].flags & CONFIG_CLUSTER) == 0 || id == CONFIG_RENAME_COMMAND_ROW)
        return false;
    struct storages_settings *settings = storages_settings(step->storages);
    struct bytes name = bytes_of_text(config_rows[id].name);
    int64_t value = first_value(step, id);
    if (value == *settings_field(settings, name) || is_impossible(step, id, value)) return false;
    /* A command may have put the default back. */
    bool is_open = is_always_stored(settings_find(name))
                       ? !has_begun(step)
                       : !settings_is_told(settings, name) &&
                             !step->startup->settings.was_set[id] &&
                             edit_history_latest(storages_edits(step->storages, item_scope(name)),
                                                 hash_bytes(name, 0), 0) == NULL;
    return is_open && !setting_is_held_back(step->storages, id);
}

/* --- the settings ----------------------------------------------------------------------------- */

/* The first run of a bootstrap node may have ended before any setting was in the log. */
static bool is_untouched(const struct step *step) {
    struct storages_settings *settings = storages_settings(step->storages);
    bool is_usual = !has_begun(step) && settings->databases >= STORAGES_DATABASES_DEFAULT;
    for (uint32_t i = 0; is_usual && settings_name(i) != NULL; i++) {
        const struct setting *setting = settings_find(bytes_of_text(settings_name(i)));
        const int64_t *field = settings_field_of(settings, setting);
        is_usual =
            !is_always_stored(setting) || field == &settings->databases || *field == setting->usual;
    }
    return is_usual;
}

void first_settings_begin(const struct step *step) {
    struct startup *startup = step->startup;
    startup->settings.is_open =
        startup->directory.is_new || startup->status.plan != NULL || is_untouched(step);
    startup->settings.since_us = step->facts->now_us;
}

bool first_settings_are_due(const struct step *step) {
    for (enum config_id id = 0; step->startup->settings.is_open && id < CONFIG_ROW_COUNT; id++)
        if (is_wanted(step, id)) return true;
    return false;
}

/* Without a plan, a follower cannot see that the leader has proposed all of its own. */
void first_settings_tend(const struct step *step) {
    struct startup *startup = step->startup;
    struct first_settings *settings = &startup->settings;
    bool leads = step->facts->serves && step->facts->leads;
    if (step->facts->serves &&
        storages_database_count(step->storages) >= startup->status.databases_wanted)
        startup->status.databases_wanted = 0;
    if (!settings->is_open || claim_is_pending(startup, step->storages)) return;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if ((config_rows[id].flags & CONFIG_CLUSTER) != 0 && !settings->was_set[id])
            settings->was_set[id] = settings_is_told(storages_settings(step->storages),
                                                     bytes_of_text(config_rows[id].name));
    if (step_level(step) < LEVEL_NEWEST || (!leads && !has_begun(step))) {
        if (!leads) settings->since_us = step->facts->now_us;
    } else if (!leads && step->facts->now_us - settings->since_us > leader_wait_us) {
        settings->is_open = false;
    } else if (leads || startup->status.plan != NULL) {
        settings->is_open = first_settings_are_due(step);
    }
}

/* All at once if that is possible soon, so that a part is never lost. */
void first_settings_propose(const struct step *step) {
    struct first_settings *settings = &step->startup->settings;
    struct log_arguments *proposal = &step->actions->proposal;
    bool is_overdue = step->facts->now_us - settings->since_us >= level_wait_us;
    if (!step->facts->leads || (step->facts->level_may_rise && !is_overdue) ||
        claim_is_pending(step->startup, step->storages) || !first_settings_are_due(step))
        return;
    settings->since_us = step->facts->now_us;
    log_arguments_add_words(proposal, has_begun(step) ? BYTES("raft set nx") : BYTES("raft set"));
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if (is_wanted(step, id))
            setting_add_pair(step->startup->config, id, first_value(step, id), proposal);
}

void first_settings_done(const struct step *step, struct bytes reply) {
    if (reply.data[0] != '-')
        step->startup->settings.has_begun = true;
    else
        step_log(step, LOG_LEVEL_WARNING, "The configured cluster settings were not applied: %.*s",
                 (int)reply.size, reply.data);
}

/* With NX the value can only rise, whatever other nodes propose meanwhile. */
void databases_propose(const struct step *step) {
    int64_t wanted = step->startup->status.databases_wanted;
    if (wanted == 0) return;
    log_arguments_add_words(&step->actions->proposal, BYTES("raft set nx databases"));
    log_arguments_add_number(&step->actions->proposal, wanted);
}

bool min_replicas_are_supported(const struct step *step) {
    return step_level(step) >= LEVEL_OF_FENCES &&
           !shard_state_has_older(storages_shards(step->storages), LEVEL_OF_FENCES);
}

void min_replicas_propose(const struct step *step) {
    const enum config_id id = CONFIG_MIN_REPLICAS_TO_WRITE_ROW;
    struct first_settings *settings = &step->startup->settings;
    if (!min_replicas_are_supported(step)) {
        settings->defers_min_replicas = true;
        return;
    }
    settings->defers_min_replicas &= is_wanted(step, id);
    /* A new cluster gets the value with its other first settings. */
    if (!settings->defers_min_replicas || !has_begun(step)) return;
    log_arguments_add_words(&step->actions->proposal, BYTES("raft set nx"));
    setting_add_pair(step->startup->config, id, first_value(step, id), &step->actions->proposal);
}

/* --- the claim -------------------------------------------------------------------------------- */

bool claim_is_pending(const struct startup *startup, const struct storages *storages) {
    const struct storages_settings *settings = storages_settings((struct storages *)storages);
    return settings->raft_heartbeat_interval == 0 && settings->cluster_enabled == 0 &&
           claim_directives_are_given(startup->config);
}

bool claim_is_joining(const struct startup *startup, const struct storages *storages) {
    return shard_state_is_joining(storages_shards(storages)) &&
           claim_directives_are_given(startup->config);
}

void claim_propose(const struct step *step) {
    if (!claim_is_pending(step->startup, step->storages)) return;
    struct claim_request request = {.flags = CLAIM_INITIAL};
    struct buffer argument = {0};
    memcpy(&request.self, step->startup->directory.cluster, sizeof(request.self));
    claim_directives_slots(step->startup->config, request.slots);
    claim_request_write(&request, &argument);
    log_arguments_add_words(&step->actions->proposal, BYTES("raft shards CLAIM"));
    log_arguments_add(&step->actions->proposal, buffer_bytes(&argument));
    buffer_clear(&argument);
}
