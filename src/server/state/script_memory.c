/* script_memory.c: see script_memory.h. */
#include "src/server/state/script_memory.h"

#include "base/allocation/region.h"
#include "src/lua/probe.h"
#include "src/lua/vm/engine.h"

/* The last versions, of which links compare the one that they speak (handshake.h). */
static void probe(struct server *server) {
    uint32_t result = 0;
    for (uint32_t i = 0; i < HANDSHAKE_PROBES; i++) {
        uint32_t level = LEVEL_NEWEST - i;
        if (i == 0 || level < ENGINE_LEVEL_NEWEST)
            result = probe_programs(server->script_region, level);
        server->script_probes[level % HANDSHAKE_PROBES] = result;
    }
}

bool script_memory_open(struct server *server, struct buffer *error) {
    server->script_region = region_reserve();
    if (server->script_region == NULL) {
        buffer_append_format(error, "can't reserve 8 GiB of virtual address space (not memory) for "
                                    "scripts: raise the limit (ulimit -v, LimitAS)");
        return false;
    }
    if (!config_is_memory_only(&server->config)) probe(server); /* for peers and for the log */
    return true;
}

void script_memory_close(struct server *server) {
    region_destroy(server->script_region);
    server->script_region = NULL;
}
