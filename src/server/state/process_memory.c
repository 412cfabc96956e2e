/* process_memory.c: see process_memory.h. */
#include "src/server/state/process_memory.h"

#include "src/server/os/memory_usage.h"
#include "src/server/state/server_state.h"

static uint64_t difference(uint64_t from, uint64_t amount) {
    return from > amount ? from - amount : 0;
}

void process_memory_read_limit(struct server *server) {
    server->process_memory = memory_within_data_limit(server->config.system_memory);
}

struct memory_plan process_memory_plan(const struct server *server) {
    const struct storages_settings *settings = storages_settings(replica_storages(server->replica));
    return (struct memory_plan){
        .process_bytes = server->process_memory,
        .maxmemory = (uint64_t)CONFIG_NUMBER(&server->config, MAXMEMORY),
        .lua_memory = (uint64_t)settings->lua_memory,
    };
}

void process_memory_report(struct server *server) {
    struct memory_plan plan = process_memory_plan(server);
    /* Scripts get their memory from the system, so they cannot reuse the allocator's free pages. */
    uint64_t reserve = plan.process_bytes - memory_usable(plan.process_bytes);
    memory_limit_free_pages(reserve / 4);
    uint64_t fragmentation = difference(memory_footprint(), server->used_memory);
    struct replica_process process = {
        .process_bytes = plan.process_bytes,
        .capacity = memory_plan_capacity(&plan),
        .data_bytes = server->used_memory,
        .local_bytes = fragmentation,
    };
    replica_report_process(server->replica, &process, server_moment(server));
}
