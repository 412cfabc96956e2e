/* bootstrap_plan.c: see bootstrap_plan.h. The encoding has one line for the users and one for each
 * setting that is not at its default:
 *
 *   users SOURCE HASH NODE RESTRICTS_DEFAULT DIFFER RESTORES
 *   NAME SOURCE VALUE NODE
 *
 * A witness's plan has the line of a setting named "witness". */
#include "src/server/config/bootstrap_plan.h"

#include "base/config/config_text.h"
#include "base/number.h"
#include "raft/core/raft.h"
#include "storages/core/structures/settings.h"

static bool is_valid(enum config_id id, int64_t value) {
    const struct config_row *row = &config_rows[id];
    if (id == CONFIG_RENAME_COMMAND_ROW) return false; /* Each node proposes its own lines. */
    return (row->flags & CONFIG_CLUSTER) != 0 && value >= row->minimum && value <= row->maximum;
}

bool bootstrap_plan_set(struct bootstrap_plan *plan, struct bytes name,
                        struct planned_setting setting) {
    enum config_id id = config_find(name);
    if (id == CONFIG_ROW_COUNT || !is_valid(id, setting.value)) return false;
    plan->settings[id] = setting;
    return true;
}

bool bootstrap_plan_keeps_modules(const struct bootstrap_plan *plan, const struct config *config) {
    bool is_planned =
        plan != NULL && plan->settings[CONFIG_ENABLED_MODULES_ROW].source == SETTING_FROM_FILE;
    return is_planned || config_chooses_modules(config);
}

void bootstrap_plan_replies(const struct bootstrap_plan *plan, bool is_new_cluster,
                            struct storages_settings *settings) {
    const struct planned_setting *replies = &plan->settings[CONFIG_REDIS_COMPATIBILITY_ROW];
    const struct planned_setting *version = &plan->settings[CONFIG_REPORTED_VERSION_ROW];
    bool is_default = replies->source == SETTING_DEFAULT && is_new_cluster;
    settings->redis_compatibility = is_default ? COMPATIBILITY_REDIS_8 : replies->value;
    settings->redis_version = is_default ? REDIS_VERSION_8_6 : REDIS_VERSION_AUTO;
    if (replies->source == SETTING_FROM_BACKUP && version->source == SETTING_FROM_BACKUP)
        settings->redis_version = version->value;
}

/* --- merging ---------------------------------------------------------------------------------- */

/* NULL if all are witnesses. */
static const struct bootstrap_plan *first_data_plan(const struct bootstrap_plan *plans,
                                                    uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        if (!plans[i].is_of_witness) return &plans[i];
    return NULL;
}

bool bootstrap_plans_have_data_node(const struct bootstrap_plan *plans, uint32_t count) {
    return first_data_plan(plans, count) != NULL;
}

/* A tie goes to the earlier node, except that the largest `databases` above the default applies, as
 * it does after any start (startup/first_settings.c). */
static bool takes_precedence(enum config_id id, const struct planned_setting *setting,
                             const struct planned_setting *earlier) {
    if (setting->source != earlier->source) return setting->source > earlier->source;
    return id == CONFIG_DATABASES_ROW && setting->value > STORAGES_DATABASES_DEFAULT &&
           setting->value > earlier->value;
}

static bool merge_setting(const struct bootstrap_plan *plans, uint32_t count, enum config_id id,
                          struct planned_setting *merged) {
    const struct bootstrap_plan *first = first_data_plan(plans, count);
    bool differs = false;
    for (uint32_t i = 0; i < count; i++) {
        if (plans[i].is_of_witness) continue;
        const struct planned_setting *setting = &plans[i].settings[id];
        differs |= setting->source != first->settings[id].source ||
                   setting->value != first->settings[id].value;
        if (!takes_precedence(id, setting, merged)) continue;
        *merged = *setting;
        merged->node = i + 1;
    }
    return differs || merged->source == SETTING_FROM_BACKUP;
}

static void merge_users(const struct bootstrap_plan *plans, uint32_t count,
                        struct bootstrap_plan *merged) {
    const struct bootstrap_plan *first = first_data_plan(plans, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct bootstrap_plan *plan = &plans[i];
        if (plan->is_of_witness) continue;
        merged->users_differ |=
            plan->users != first->users || plan->users_hash != first->users_hash;
        merged->restores_users |= plan->restores_users;
        if (plan->users <= merged->users) continue;
        merged->users = plan->users;
        merged->users_hash = plan->users_hash;
        merged->users_node = i + 1;
        merged->restricts_default = plan->restricts_default;
    }
}

bool bootstrap_plan_merge(const struct bootstrap_plan *plans, uint32_t count,
                          struct bootstrap_plan *merged) {
    *merged = (struct bootstrap_plan){0};
    merge_users(plans, count, merged);
    bool is_needed = merged->users_differ || merged->restores_users;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        is_needed |= merge_setting(plans, count, id, &merged->settings[id]);
    return is_needed;
}

/* --- encoding --------------------------------------------------------------------------------- */

void bootstrap_plan_encode(const struct bootstrap_plan *plan, struct buffer *out) {
    buffer_append_format(out, "users %d %lld %u %d %d %d\n", (int)plan->users,
                         (long long)plan->users_hash, plan->users_node, plan->restricts_default,
                         plan->users_differ, plan->restores_users);
    if (plan->is_of_witness) buffer_append_format(out, "witness %d 1 0\n", SETTING_FROM_FILE);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        const struct planned_setting *setting = &plan->settings[id];
        if (setting->source == SETTING_DEFAULT) continue;
        buffer_append_format(out, "%s %d %lld %u\n", config_rows[id].name, (int)setting->source,
                             (long long)setting->value, setting->node);
    }
}

/* Both kinds of line begin with a name, a source, a number and a node. */
enum { WORD_SOURCE = 1, WORD_NUMBER, WORD_NODE, SETTING_WORDS, USERS_WORDS = SETTING_WORDS + 3 };

static bool decode_line(const struct config_words *words, bool is_first,
                        struct bootstrap_plan *plan) {
    int64_t numbers[USERS_WORDS] = {0};
    if (words->count != (is_first ? USERS_WORDS : SETTING_WORDS)) return false;
    for (uint32_t i = 1; i < words->count; i++)
        if (!number_parse_i64(words->at[i], &numbers[i])) return false;
    int64_t source = numbers[WORD_SOURCE], node = numbers[WORD_NODE];
    if (node < 0 || node > RAFT_NODES_MAX) return false;
    if (!is_first) {
        if (source <= SETTING_DEFAULT || source > SETTING_FROM_FILE) return false;
        struct planned_setting setting = {(enum setting_source)source, numbers[WORD_NUMBER],
                                          (uint32_t)node};
        plan->is_of_witness |= bytes_equal(words->at[0], BYTES("witness"));
        (void)bootstrap_plan_set(plan, words->at[0], setting);
        return true;
    }
    if (source < USERS_NONE || source > USERS_FROM_FILE) return false;
    plan->users = (enum users_source)source;
    plan->users_hash = (uint64_t)numbers[WORD_NUMBER];
    plan->users_node = (uint32_t)node;
    plan->restricts_default = numbers[SETTING_WORDS] != 0;
    plan->users_differ = numbers[SETTING_WORDS + 1] != 0;
    plan->restores_users = numbers[SETTING_WORDS + 2] != 0;
    return bytes_equal(words->at[0], BYTES("users"));
}

bool bootstrap_plan_decode(struct bytes text, struct bootstrap_plan *plan) {
    struct config_words words = {0};
    struct bytes line;
    bool is_good = true, is_first = true;
    *plan = (struct bootstrap_plan){0};
    for (; is_good && config_next_line(&text, &line); is_first = false)
        is_good = config_split(line, &words) && decode_line(&words, is_first, plan);
    config_words_clear(&words);
    return is_good && !is_first;
}
