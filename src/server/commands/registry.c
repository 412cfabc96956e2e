/* registry.c: see registry.h. */
#include "src/server/commands/registry.h"

#include "base/config/config_text.h"
#include "base/hash.h"
#include "src/lua/script_commands.h"
#include "src/replica/agent/agent.h"
#include "src/replica/state/replica.h"
#include "src/server/commands/commands.h"
#include "src/server/os/hash_avx2.h"
#include "storages/core/acl/command_rights.h"
#include "storages/core/keyspace/storages.h"
#include "storages/record/record_kernels.h"

static void check_scope(const struct command_registry *registry, const struct command *command) {
    for (uint32_t i = 0; i < command->part_count; i++)
        CHECK(command->parts[i].scope != SCOPE_UNDECLARED);
    bool needs_scope = !command_is_container(registry, command) && command->part_count == 0 &&
                       command->key_flags == NULL && (command->flags & COMMAND_SUBSTITUTE) == 0;
    CHECK(needs_scope == (command->scope != SCOPE_UNDECLARED));
}

static const struct record_kernels *choose_record_kernels(void) {
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx512vpopcntdq")) return &record_kernels_avx512;
    if (__builtin_cpu_supports("avx2")) return &record_kernels_avx2;
#endif
    return &record_kernels_baseline;
}

#ifdef __x86_64__
uint64_t hash_long_bytes(struct bytes bytes, uint64_t seed) {
    return __builtin_cpu_supports("avx2") ? hash_bytes_avx2(bytes, seed)
                                          : hash_bytes_baseline(bytes, seed);
}
#endif

void registry_fill(struct command_registry *registry) {
    command_set_kernels(registry, choose_record_kernels());
    storages_register(registry);
    command_registry_add(registry, replica_family());
    command_registry_add(registry, &script_family);
    command_registry_add(registry, &function_family);
    command_registry_add(registry, connection_family());
    command_registry_add(registry, client_family());
    command_registry_add(registry, tracking_family());
    command_registry_add(registry, config_family());
    command_registry_add(registry, server_family());
    command_registry_add(registry, wait_family());
    command_registry_add(registry, debug_family());
    command_registry_add(registry, command_log_family());
    command_registry_add(registry, observer_family());
    command_registry_add(registry, hotkeys_family());
    command_registry_add(registry, acl_family());
    command_registry_add(registry, shard_family());
    command_registry_add(registry, save_family());
    command_registry_add(registry, migrate_family());
    command_registry_add(registry, psync_family());
    command_registry_add(registry, replicaof_family());
    command_registry_add(registry, memory_family());
    command_registry_add(registry, raft_family());
    command_registry_add(registry, raft_member_family());
    command_registry_add(registry, raft_skip_family());
    command_registry_add(registry, precheck_family());
    command_registry_add(registry, agent_family());
    for (uint32_t i = 0; i < command_registry_count(registry); i++)
        check_scope(registry, command_registry_at(registry, i));
}

/* A command of Redis that there is none of here may have any name. */
static bool is_foreign(const struct command_registry *registry, struct bytes name) {
    struct rights *rights = rights_create(registry);
    bool is_known = command_find(registry, name) == NULL && rights_find(rights, name) != 0;
    rights_destroy(rights);
    return is_known;
}

bool registry_rename(struct command_registry *registry, const struct config *config,
                     struct buffer *error) {
    struct bytes lines = buffer_bytes(&config->renamings), line;
    struct config_words words = {0};
    const char *wrong = NULL;
    while (wrong == NULL && config_next_line(&lines, &line)) {
        CHECK(config_split(line, &words) && words.count == 2);
        wrong = command_rename(registry, words.at[0], words.at[1]);
        if (wrong != NULL && is_foreign(registry, words.at[0])) wrong = NULL;
        if (wrong != NULL)
            buffer_append_format(error, "rename-command %.*s: %s", (int)line.size, line.data,
                                 wrong);
    }
    config_words_clear(&words);
    return wrong == NULL;
}

bool registry_is_renamed(const struct command_registry *registry, const char *name) {
    return command_find(command_names(registry), bytes_of_text(name)) !=
           command_find(registry, bytes_of_text(name));
}

void registry_warn_of_renamings(const struct command_registry *registry, const struct log *log) {
    static const char *const related[] = {"config",  "shutdown", "replicaof",
                                          "slaveof", "failover", "cluster"};
    bool is_restricted = false;
    for (size_t i = 0; i < COUNT_OF(related); i++)
        is_restricted |= registry_is_renamed(registry, related[i]);
    if (is_restricted && !registry_is_renamed(registry, "raft"))
        log_line(log, LOG_LEVEL_WARNING,
                 "Clients can change the members and the leader despite rename-command: rename "
                 "RAFT too, or deny it with the ACL rule -raft");
}
