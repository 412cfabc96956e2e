/* first_levels.c: see first_levels.h. When the floor rises, move the rows' levels here. */
#include "storages/core/old_logs/first_levels.h"

#include "storages/core/command/module_table.h"

/* A name that ends with an asterisk is a prefix. The other commands of a module have its level. */
static const struct {
    uint32_t level;
    const char *const *names;
} commands[] = {
#define NAMES(...)                                                                                 \
    (const char *const[]) {                                                                        \
        __VA_ARGS__, NULL                                                                          \
    }
    {LEVEL_OF_ASKING, NAMES("restore-asking")},
    {LEVEL_OF_USERS,
     NAMES("acl|setuser", "acl|deluser", "acl|load", "acl|dryrun", "acl|log", "acl|save",
           "raft|user", "raft|users", "raft|password", "bgrewriteaof", "migrate", "latency|doctor",
           "latency|graph", "memory|doctor", "memory|malloc-stats", "memory|purge", "memory|stats",
           "module", "module|list", "module|help")},
    {LEVEL_OF_SKIPS, NAMES("raft|crash", "raft|skip", "raft|retry")},
    {LEVEL_OF_REDIS_8,
     NAMES("delex", "delifeq", "digest", "msetex", "increx", "hexpire*", "hpexpire*", "hpersist",
           "httl", "hpttl", "hgetex", "hsetex", "hgetdel", "xdelex", "xackdel", "xnack", "xcfgset",
           "xidmprecord", "pubsub|setmeta", "pubsub|subscribers", "script|show", "client|no-touch",
           "client|capa", "waitaof", "commandlog*")},
    {LEVEL_OF_REPLICATION,
     NAMES("replicaof", "slaveof", "sync", "psync", "replconf", "raft|handover", "raft|replicaof",
           "raft|slaveof", "raft|feed", "raft|effects")},
    {LEVEL_OF_SHARDS, NAMES("raft|shards")},
    {LEVEL_OF_AGGREGATION, NAMES("ft.aggregate", "ft.cursor")},
    {LEVEL_OF_WHOLE_DATABASES, NAMES("raft|precheck")},
    {LEVEL_OF_CONFIG_EDITS, NAMES("raft|edit")},
    {LEVEL_OF_SKETCHES, NAMES("topk.*", "tdigest.*")},
    {LEVEL_OF_SUGGESTIONS, NAMES("ft.sug*")},
    {LEVEL_OF_INDEX_STATE, NAMES("ft.syn*", "_ft.synupdate", "ft._temporary", "ft.del")},
    {LEVEL_OF_HYBRID, NAMES("ft.hybrid", "ft.explain*", "ft.profile", "ft.get", "ft.mget")},
    {LEVEL_OF_POPULATE, NAMES("raft|populate")},
    {LEVEL_OF_USER_KILLS, NAMES("raft|kill")},
    {LEVEL_OF_RESTORE, NAMES("raft|restore")},
#undef NAMES
};

static bool matches(const char *pattern, const char *name) {
    for (; *pattern == *name && *name != '\0'; name++)
        pattern++;
    return *pattern == *name || *pattern == '*';
}

uint32_t first_level_of_command(const struct command *command) {
    if (command->level != 0) return command->level;
    for (size_t i = 0; i < COUNT_OF(commands); i++)
        for (const char *const *name = commands[i].names; *name != NULL; name++)
            if (matches(*name, command->name)) return commands[i].level;
    return command->module == 0 ? 0 : module_level(command->module);
}

const struct module_type_level *first_level_of_type(const char *name) {
    static const struct module_type_level types[] = {
        {"ReJSON-RL", LEVEL_OF_MODULES, NULL},
        {"MBbloom--", LEVEL_OF_MODULES, NULL},
        {"MBbloomCF", LEVEL_OF_MODULES, NULL},
        {"CMSk-TYPE", LEVEL_OF_MODULES, NULL},
        {"trietype0", LEVEL_OF_SUGGESTIONS, NULL},
        {"TopK-TYPE", LEVEL_OF_SKETCHES, "a top-k sketch"},
        {"TDIS-TYPE", LEVEL_OF_SKETCHES, "a t-digest sketch"},
        {"TSDB-TYPE", LEVEL_OF_TIME_SERIES, "a time series"},
        {"hamokvset", LEVEL_OF_VECTOR_SETS, NULL},
        {"vectorset", LEVEL_OF_VECTOR_SETS, NULL},
    };
    for (size_t i = 0; i < COUNT_OF(types); i++)
        if (strcmp(name, types[i].name) == 0) return &types[i];
    return NULL;
}
