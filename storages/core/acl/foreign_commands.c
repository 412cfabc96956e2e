/* foreign_commands.c: see foreign_commands.h. */
#include "storages/core/acl/foreign_commands.h"

#include "storages/core/command/command.h"
#include "storages/core/command/levels.h"

#define FOR_ADMINS "admin dangerous slow"

/* A command that Hamok gains stays in its list, because it is still foreign below its level. */
static const struct foreign_command of_redis_7_0[] = {
    {"acl|load", FOR_ADMINS},
    {"acl|save", FOR_ADMINS},
    {"bgrewriteaof", FOR_ADMINS},
    {"cluster|addslots", FOR_ADMINS},
    {"cluster|addslotsrange", FOR_ADMINS},
    {"cluster|bumpepoch", FOR_ADMINS},
    {"cluster|count-failure-reports", FOR_ADMINS},
    {"cluster|countkeysinslot", "slow"},
    {"cluster|delslots", FOR_ADMINS},
    {"cluster|delslotsrange", FOR_ADMINS},
    {"cluster|failover", FOR_ADMINS},
    {"cluster|flushslots", FOR_ADMINS},
    {"cluster|forget", FOR_ADMINS},
    {"cluster|getkeysinslot", "slow"},
    {"cluster|help", "slow"},
    {"cluster|info", "slow"},
    {"cluster|keyslot", "slow"},
    {"cluster|links", "slow"},
    {"cluster|meet", FOR_ADMINS},
    {"cluster|myid", "slow"},
    {"cluster|nodes", "slow"},
    {"cluster|replicas", FOR_ADMINS},
    {"cluster|replicate", FOR_ADMINS},
    {"cluster|reset", FOR_ADMINS},
    {"cluster|saveconfig", FOR_ADMINS},
    {"cluster|set-config-epoch", FOR_ADMINS},
    {"cluster|setslot", FOR_ADMINS},
    {"cluster|shards", "slow"},
    {"cluster|slaves", FOR_ADMINS},
    {"cluster|slots", "slow"},
    {"latency|doctor", FOR_ADMINS},
    {"latency|graph", FOR_ADMINS},
    {"memory|doctor", "slow"},
    {"memory|malloc-stats", "slow"},
    {"memory|purge", "slow"},
    {"memory|stats", "slow"},
    {"module", "slow"},
    {"module|help", "slow"},
    {"module|list", FOR_ADMINS},
    {"module|load", FOR_ADMINS},
    {"module|loadex", FOR_ADMINS},
    {"module|unload", FOR_ADMINS},
    {"psync", FOR_ADMINS},
    {"replconf", FOR_ADMINS},
    {"replicaof", FOR_ADMINS},
    {"script|debug", "slow scripting"},
    {"slaveof", FOR_ADMINS},
    {"sync", FOR_ADMINS},
};

/* Redis 7.2 to 8.8 and Valkey 9, from LEVEL_OF_REDIS_8 on. */
static const struct foreign_command of_redis_8[] = {
    {"arcount", "read array fast"},
    {"ardel", "write array fast"},
    {"ardelrange", "write array slow"},
    {"arget", "read array fast"},
    {"argetrange", "read array slow"},
    {"argrep", "read array slow"},
    {"arinfo", "read array slow"},
    {"arinsert", "write array fast"},
    {"arlastitems", "read array slow"},
    {"arlen", "read array fast"},
    {"armget", "read array fast"},
    {"armset", "write array fast"},
    {"arnext", "read array fast"},
    {"arop", "read array slow"},
    {"arring", "write array slow"},
    {"arscan", "read array slow"},
    {"arseek", "write array fast"},
    {"arset", "write array fast"},
    {"client|import-source", "slow connection"},
    {"clusterscan", "keyspace read slow"},
    {"cluster|cancelslotmigrations", FOR_ADMINS},
    {"cluster|flushslot", "keyspace write admin slow dangerous"},
    {"cluster|getslotmigrations", FOR_ADMINS},
    {"cluster|migrateslots", FOR_ADMINS},
    {"cluster|migration", FOR_ADMINS},
    {"cluster|myshardid", "slow"},
    {"cluster|slot-stats", "slow"},
    {"cluster|syncslots", FOR_ADMINS},
    {"hotkeys", "slow"},
    {"hotkeys|get", FOR_ADMINS},
    {"hotkeys|help", "slow"},
    {"hotkeys|reset", FOR_ADMINS},
    {"hotkeys|start", FOR_ADMINS},
    {"hotkeys|stop", FOR_ADMINS},
    {"trimslots", "keyspace write slow dangerous"},
    {"vadd", ""},
    {"vcard", ""},
    {"vdim", ""},
    {"vemb", ""},
    {"vgetattr", ""},
    {"vinfo", ""},
    {"vismember", ""},
    {"vlinks", ""},
    {"vrandmember", ""},
    {"vrange", ""},
    {"vrem", ""},
    {"vsetattr", ""},
    {"vsim", ""},
};

/* From LEVEL_OF_SENTINEL_RULES on. SENTINEL FAILOVER is left out: the rules for FAILOVER apply to
 * it, so a rule that names it would mislead. */
static const struct foreign_command of_sentinel[] = {
    {"sentinel", ""},
    {"sentinel|ckquorum", ""},
    {"sentinel|config", ""},
    {"sentinel|debug", ""},
    {"sentinel|flushconfig", ""},
    {"sentinel|get-master-addr-by-name", ""},
    {"sentinel|get-primary-addr-by-name", ""},
    {"sentinel|help", ""},
    {"sentinel|info-cache", ""},
    {"sentinel|is-master-down-by-addr", ""},
    {"sentinel|is-primary-down-by-addr", ""},
    {"sentinel|master", ""},
    {"sentinel|masters", ""},
    {"sentinel|monitor", ""},
    {"sentinel|myid", ""},
    {"sentinel|pending-scripts", ""},
    {"sentinel|primaries", ""},
    {"sentinel|primary", ""},
    {"sentinel|remove", ""},
    {"sentinel|replicas", ""},
    {"sentinel|reset", ""},
    {"sentinel|sentinels", ""},
    {"sentinel|set", ""},
    {"sentinel|simulate-failure", ""},
    {"sentinel|slaves", ""},
};

/* The other modules that come with Redis 8, from LEVEL_OF_MODULES on. */
static const struct foreign_command of_modules[] = {
    {"ft._list", ""},
    {"ft.aggregate", ""},
    {"ft.aliasadd", ""},
    {"ft.aliasdel", ""},
    {"ft.aliasupdate", ""},
    {"ft.alter", ""},
    {"ft.config", ""},
    {"ft.create", ""},
    {"ft.cursor", ""},
    {"ft.dictadd", ""},
    {"ft.dictdel", ""},
    {"ft.dictdump", ""},
    {"ft.dropindex", ""},
    {"ft.explain", ""},
    {"ft.explaincli", ""},
    {"ft.hybrid", ""},
    {"ft.info", ""},
    {"ft.profile", ""},
    {"ft.search", ""},
    {"ft.spellcheck", ""},
    {"ft.syndump", ""},
    {"ft.synupdate", ""},
    {"ft.tagvals", ""},
    {"tdigest.add", ""},
    {"tdigest.byrank", ""},
    {"tdigest.byrevrank", ""},
    {"tdigest.cdf", ""},
    {"tdigest.create", ""},
    {"tdigest.info", ""},
    {"tdigest.max", ""},
    {"tdigest.merge", ""},
    {"tdigest.min", ""},
    {"tdigest.quantile", ""},
    {"tdigest.rank", ""},
    {"tdigest.reset", ""},
    {"tdigest.revrank", ""},
    {"tdigest.trimmed_mean", ""},
    {"topk.add", ""},
    {"topk.count", ""},
    {"topk.incrby", ""},
    {"topk.info", ""},
    {"topk.list", ""},
    {"topk.query", ""},
    {"topk.reserve", ""},
    {"ts.add", ""},
    {"ts.alter", ""},
    {"ts.create", ""},
    {"ts.createrule", ""},
    {"ts.decrby", ""},
    {"ts.del", ""},
    {"ts.deleterule", ""},
    {"ts.get", ""},
    {"ts.incrby", ""},
    {"ts.info", ""},
    {"ts.madd", ""},
    {"ts.mget", ""},
    {"ts.mrange", ""},
    {"ts.mrevrange", ""},
    {"ts.queryindex", ""},
    {"ts.range", ""},
    {"ts.revrange", ""},
};

/* Hamok's own subcommands of CLUSTER, from LEVEL_OF_CATALOG on. They have no row in the registry.
 */
static const struct foreign_command of_shards[] = {
    {"cluster|backup", FOR_ADMINS}, {"cluster|claimslots", FOR_ADMINS},
    {"cluster|drain", FOR_ADMINS},  {"cluster|rebalance", FOR_ADMINS},
    {"cluster|unify", FOR_ADMINS},
};

/* The remaining commands of the modules of Redis Stack and Redis 8. */
static const struct foreign_command of_stack[] = {
    {"_ft.config", ""},
    {"_ft.debug", ""},
    {"ft.add", ""},
    {"ft.debug", ""},
    {"ft.safeadd", ""},
    {"ft.synadd", ""},
    {"graph.config", ""},
    {"graph.constraint", ""},
    {"graph.delete", ""},
    {"graph.explain", ""},
    {"graph.list", ""},
    {"graph.profile", ""},
    {"graph.query", ""},
    {"graph.ro_query", ""},
    {"graph.slowlog", ""},
    {"search.clusterinfo", ""},
    {"search.clusterrefresh", ""},
    {"search.clusterset", ""},
    {"tfcall", ""},
    {"tfcallasync", ""},
    {"tfunction", ""},
    {"timeseries.clusterset", ""},
    {"timeseries.refreshcluster", ""},
};
_Static_assert(COUNT_OF(of_redis_7_0) + COUNT_OF(of_redis_8) + COUNT_OF(of_sentinel) +
                       COUNT_OF(of_modules) + COUNT_OF(of_shards) + COUNT_OF(of_stack) <=
                   FOREIGN_COMMANDS_MAX,
               "they fit");

/* Of the types of Redis 8 that Hamok lacks. */
static const char *const categories[] = {"array"};

uint32_t foreign_command_count(uint32_t level) {
    size_t count = COUNT_OF(of_redis_7_0);
    if (level >= LEVEL_OF_REDIS_8) count += COUNT_OF(of_redis_8);
    if (level >= LEVEL_OF_SENTINEL_RULES) count += COUNT_OF(of_sentinel);
    if (level >= LEVEL_OF_MODULES) count += COUNT_OF(of_modules);
    if (level >= LEVEL_OF_CATALOG) count += COUNT_OF(of_shards);
    if (level >= LEVEL_OF_STACK_RULES) count += COUNT_OF(of_stack);
    return (uint32_t)count;
}

const struct foreign_command *foreign_command_at(uint32_t index) {
    CHECK(index < foreign_command_count(LEVEL_NEWEST));
    if (index < COUNT_OF(of_redis_7_0)) return &of_redis_7_0[index];
    index -= (uint32_t)COUNT_OF(of_redis_7_0);
    if (index < COUNT_OF(of_redis_8)) return &of_redis_8[index];
    index -= (uint32_t)COUNT_OF(of_redis_8);
    if (index < COUNT_OF(of_sentinel)) return &of_sentinel[index];
    index -= (uint32_t)COUNT_OF(of_sentinel);
    if (index < COUNT_OF(of_modules)) return &of_modules[index];
    index -= (uint32_t)COUNT_OF(of_modules);
    if (index < COUNT_OF(of_shards)) return &of_shards[index];
    return &of_stack[index - COUNT_OF(of_shards)];
}

/* Their bits follow those of our own categories. */
uint32_t foreign_category(struct bytes name, uint32_t level) {
    const char *own_names[COMMAND_CATEGORIES_MAX];
    uint32_t own_count = command_category_names(own_names);
    CHECK(own_count + COUNT_OF(categories) <= COMMAND_CATEGORIES_MAX);
    if (level < LEVEL_OF_REDIS_8) return 0;
    for (uint32_t i = 0; i < COUNT_OF(categories); i++)
        if (bytes_equal_ignoring_case(name, bytes_of_text(categories[i])))
            return UINT32_C(1) << (own_count + i);
    return 0;
}

/* Returns the text for a command of the query engine that is left out. */
static const char *missing_search_feature(struct bytes name) {
    static const struct {
        const char *feature, *names[5];
    } rows[] = {
        {"FT.SYNADD, which FT.SYNUPDATE replaces", {"ft.synadd"}},
        {"dictionaries or spelling correction",
         {"ft.dictadd", "ft.dictdel", "ft.dictdump", "ft.spellcheck"}},
        {"FT.ADD, which HSET replaces", {"ft.add"}},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        for (const char *const *known = rows[i].names; *known != NULL; known++)
            if (bytes_equal_ignoring_case(name, bytes_of_text(*known))) return rows[i].feature;
    return NULL;
}

const char *foreign_command_type(struct bytes name) {
    for (size_t i = 0; i < COUNT_OF(of_redis_8); i++)
        if (bytes_equal_ignoring_case(name, bytes_of_text(of_redis_8[i].name)) &&
            strstr(of_redis_8[i].categories, "array") != NULL)
            return "arrays";
    return missing_search_feature(name);
}
