/* bootstrap_plan.h: the first users and cluster settings, merged from the files of all nodes.
 *
 * Before a cluster exists, each node describes its files and its backup in a plan of its own and
 * sends it to the others. Every node merges these plans in the order of the node ids, so the result
 * does not depend on an election. Users are represented by a hash: only a node that has them in its
 * files can write them to the log.
 *
 * Pure. A plan owns no memory, and a zeroed one is empty. */
#pragma once

#include "src/server/config/config.h"

/* In ascending precedence. The numbers are part of the encoding. */
enum setting_source { SETTING_DEFAULT, SETTING_FROM_BACKUP, SETTING_FROM_FILE };
enum users_source { USERS_NONE, USERS_FROM_REQUIREPASS, USERS_FROM_FILE };

struct planned_setting {
    enum setting_source source;
    int64_t value; /* 0 with SETTING_DEFAULT */
    uint32_t node; /* after a merge: the id of the node that supplied it */
};

struct bootstrap_plan {
    struct planned_setting settings[CONFIG_ROW_COUNT]; /* CONFIG_CLUSTER rows only */
    enum users_source users;
    uint64_t users_hash;
    uint32_t users_node;    /* after a merge: the id of the node that supplies the users */
    bool restricts_default; /* those users do not let every client do everything */
    bool users_differ;      /* after a merge: not all nodes have the same */
    bool restores_users;    /* the initial data contains users */
    bool is_of_witness;     /* it is otherwise empty, and a merge ignores it */
};

/* Sets a cluster setting. Returns false and changes nothing if the name or value is invalid. */
bool bootstrap_plan_set(struct bootstrap_plan *plan, struct bytes name,
                        struct planned_setting setting);

/* `plans[i]` belongs to node i + 1. Returns false if the merged plan is not needed, because every
 * data node would bootstrap the same way from its own files. */
bool bootstrap_plan_merge(const struct bootstrap_plan *plans, uint32_t count,
                          struct bootstrap_plan *merged);

bool bootstrap_plans_have_data_node(const struct bootstrap_plan *plans, uint32_t count);

/* Whether the operator has chosen the modules (SOURCE_KEEP_MODULES). `plan` may be NULL. */
bool bootstrap_plan_keeps_modules(const struct bootstrap_plan *plan, const struct config *config);
/* Assigns the planned `redis-compatibility` and `redis-version`. Their defaults apply only to a new
 * cluster, because the scripts of another may have stored numbers in the form of Redis 7.0. */
struct storages_settings;
void bootstrap_plan_replies(const struct bootstrap_plan *plan, bool is_new_cluster,
                            struct storages_settings *settings);

/* Text, for peers and for the file `bootstrap`. Decoding skips settings that this version does not
 * accept, and returns false if the text is malformed. */
void bootstrap_plan_encode(const struct bootstrap_plan *plan, struct buffer *out);
bool bootstrap_plan_decode(struct bytes text, struct bootstrap_plan *plan) MUST_USE;
