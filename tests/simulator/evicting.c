/* evicting.c: keys that nobody judges are evicted, by names that some node gave them (eviction.h).
 * When the log comes to that, another key may stand in such a place, or none: all nodes have to see
 * it alike, and those who judge the other keys would miss one that goes. */
#include "base/hash.h"
#include "base/table.h"
#include "storages/core/keyspace/state.h"
#include "tests/simulator/world.h"

enum { VICTIMS_MAX = 4 };

/* Decided beside the world's own chance: other seeds keep their story. */
bool evicting_is_wanted(struct world *world) {
    bool is_on = random_mix(world->options->seed ^ 0x4576) % 3 == 0;
    return is_on && world_chance(world, 300);
}

void evicting_write(struct bytes victims, struct buffer *out) {
    buffer_append_format(out, "*3\r\n$4\r\nRAFT\r\n$5\r\nEVICT\r\n$%zu\r\n", victims.size);
    buffer_append_bytes(out, victims);
    buffer_append_format(out, "\r\n");
}

void evicting_ask(struct world *world, struct bytes key, struct buffer *out) {
    struct replica *replica = world->nodes[world_any_node(world)].replica;
    struct buffer names = {0};
    uint32_t count = (uint32_t)world_between(world, 1, VICTIMS_MAX);
    const struct table *table =
        replica == NULL ? NULL : replica_storages(replica)->databases[0].table;
    uint32_t position = table == NULL ? TABLE_NONE : table_find(table, key);
    for (uint32_t i = 0; i < count && position != TABLE_NONE; i++) {
        buffer_append_byte(&names, 0);
        buffer_append_u32(&names, position);
        buffer_append_u32(&names, (uint32_t)hash_bytes(key, 0));
    }
    evicting_write(buffer_bytes(&names), out);
    world->result->figures.evictions_asked++;
    buffer_clear(&names);
}

/* Stands in for many new scripts, which would take too long. The counter is node-local. Only reads
 * of aging scripts are logged as uses, and the digests then depend on the order of the cache. */
void evicting_age_scripts(struct world *world) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct replica *replica = world->nodes[id].replica;
        uint64_t draw =
            random_mix(world->options->seed ^ world->result->figures.operations << 8 ^ id);
        if (replica != NULL && draw % 2 == 0 &&
            storages_level(replica_storages(replica)) >= LEVEL_FLOOR)
            replica_storages(replica)->scripts.additions += SCRIPTS_AGING_ADDITIONS;
    }
}
