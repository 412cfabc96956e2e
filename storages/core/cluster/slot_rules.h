/* slot_rules.h: which keys and databases a command may use in cluster mode (`cluster-enabled`).
 *
 * The apply, reads, transactions, scripts and blocked clients all call slot_rules_check(), which
 * also checks that this shard owns the slot. Everything here requires that the mode is on.
 *
 * Only database 0 is divided into slots. From LEVEL_OF_WHOLE_DATABASES, the other databases are
 * *whole*: a command that uses one is treated as if all its keys were in WHOLE_DATABASES_SLOT. */
#pragma once

#include "storages/core/cluster/shard_state.h"
#include "storages/core/command/command.h"
#include "storages/core/structures/settings.h"

enum { WHOLE_DATABASES_SLOT = 0 };

enum slot_verdict {
    SLOT_ALLOWED,
    SLOT_KEYS_DIFFER,     /* the command's own keys are in several slots */
    SLOT_OUTSIDE_SCOPE,   /* its slot is not that of the earlier commands of its scope */
    SLOT_OTHER_DATABASE,  /* with only_database_0: selected before the mode was turned on */
    SLOT_MIXED_DATABASES, /* its scope would use both database 0 and a whole one */
    SLOT_NOT_OWNED,       /* the scope's slot belongs to another shard */
};

struct slot_request {
    const struct command *command;
    const struct bytes *args; /* args[0] is the name; the arity has been checked */
    uint32_t count;
    uint8_t db;
    const struct shard_state *shards; /* NULL: this group owns all slots */
    bool only_database_0;             /* below LEVEL_OF_WHOLE_DATABASES, and for a cluster client */
};

/* The commands of one transaction or script, which must share a slot. Zeroed: no key was seen. */
struct slot_scope {
    bool has_slot;
    bool uses_database_0, uses_whole_database;
    uint16_t slot;
    uint64_t hashed_bytes; /* of all keys so far, for the budget of a script */
};

/* The first key sets the scope's slot. `scope` may be NULL for a command on its own, unless there
 * are shards. Sharded channels and the conditions of EXEC count as keys. If the arguments do not
 * say which are keys, the command is allowed, and replies with its own error. */
enum slot_verdict slot_rules_check(const struct storages_settings *settings,
                                   const struct slot_request *request, struct slot_scope *scope);

/* Whether the command reads or writes the selected database, with or without keys. Every script
 * does. Pub/sub and changes of the catalog, such as FUNCTION LOAD, do not. */
bool slot_rules_uses_database(const struct slot_request *request);

/* Whether it is RESTORE with VACANT, which runs on the shard that holds its vacant slot. */
bool slot_rules_fills_vacancy(const struct command *command, const struct bytes *args,
                              uint32_t count);

/* The error for a client; NULL for SLOT_ALLOWED. Not for SLOT_NOT_OWNED. */
const char *slot_verdict_text(enum slot_verdict verdict);

/* The error for a slot that this shard does not own: MOVED, or CLUSTERDOWN if no owner is known.
 * It may be stored in `room`. */
const char *slot_redirection(const struct shard_state *shards, uint16_t slot,
                             struct shard_addressing addressing,
                             char room[static SLOT_REDIRECTION_SIZE]);
/* MOVED to this node. It is stored in `room`. */
const char *slot_redirection_to(struct shard_member node, uint16_t slot,
                                struct shard_addressing addressing,
                                char room[static SLOT_REDIRECTION_SIZE]);

#define REPLY_SLOT_IS_MOVING "TRYAGAIN The slot is being migrated: not executed"
#define REPLY_STILL_DISCARDING "TRYAGAIN The keys of the vacant slots are being deleted"

#define REPLY_SELECT_IN_CLUSTER "ERR SELECT is not allowed in cluster mode"
#define REPLY_REPLICAOF_IN_CLUSTER "ERR REPLICAOF not allowed in cluster mode."
#define REPLY_FAILOVER_IN_CLUSTER                                                                  \
    "ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead."
#define REPLY_OTHER_DATABASE "ERR only database 0 is available in cluster mode: run SELECT 0"
#define REPLY_MIXED_DATABASES                                                                      \
    "CROSSSLOT database 0 and other databases can't be used together in cluster mode: send "       \
    "separate requests"

/* Whether every key that SORT can form from this pattern is in the slot of `key`. Pass the same
 * scope for all patterns of a command, so that the key is hashed only once. */
bool slot_rules_pattern_stays(struct bytes pattern, struct bytes key, struct slot_scope *scope);

/* Whether standalone-strict-scripts applies to the scripts that gateways send. */
static inline bool slot_rules_are_strict(const struct storages_settings *settings,
                                         const struct shard_state *shards) {
    return settings->strict_scripts == STRICT_SCRIPTS_YES && !shard_state_is_whole(shards);
}

/* Whether it refuses their commands for all keys. That is the only rule of `auto`, because the
 * others refuse scripts that return correct results. */
static inline bool slot_rules_guard_all_keys(const struct storages_settings *settings,
                                             const struct shard_state *shards, uint32_t level) {
    if (settings->strict_scripts != STRICT_SCRIPTS_AUTO)
        return slot_rules_are_strict(settings, shards);
    return level >= LEVEL_OF_SCRIPT_SCOPE && !shard_state_is_whole(shards);
}

/* Whether the command concerns the keys of all shards, like KEYS or FLUSHALL. A pattern that
 * confines it to the slot of `key` makes it local; `key` may be NULL. */
bool slot_rules_needs_all_keys(const struct slot_request *request, const struct bytes *key);
