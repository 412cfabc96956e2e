/* cluster_mode.c: turns `cluster-enabled` on and off at random while the other workloads run.
 *
 * The keys of an object get a hash tag, so its commands succeed in both modes. The transactions of
 * appending.c and the blocking commands of jobs.c use several slots: while the mode is on they are
 * refused or unblocked, and their checkers verify that they had no effect. */
#include "storages/core/keyspace/state.h"
#include "storages/core/slots/slot_index.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/world.h"

/* Does not use the world's generator, so the other seeds keep their schedules. */
static uint64_t dice_of(const struct world *world) {
    return random_mix(world->options->seed ^ 0x536c6f74);
}

bool cluster_mode_is_used(const struct world *world) {
    return world->coordinator != NULL || (dice_of(world) % 4 == 0 && world->agents == NULL);
}

bool cluster_mode_wants_switch(struct world *world) {
    if (!cluster_mode_is_used(world)) return false;
    return world_chance(world, 4u << dice_of(world) / 4 % 6);
}

void cluster_mode_write_switch(struct buffer *out, bool is_on) {
    dialogue_write(out, is_on ? "RAFT SET cluster-enabled 1" : "RAFT SET cluster-enabled 0");
}

void cluster_mode_check(struct world *world, const struct node *node) {
    /* The check visits every slot, and runs with shards have to be cheap. */
    uint64_t turns_per_index_check = world->coordinator == NULL ? 32 : 1024;
    if (!cluster_mode_is_used(world)) return;
    const struct storages *storages = replica_storages(node->replica);
    bool has_index = storages->slot_index != NULL;
    if (has_index != (storages->settings.cluster_enabled != 0))
        world_violation(world, "the slot index of n%u does not follow cluster-enabled", node->id);
    if (!has_index || world_below(world, turns_per_index_check) != 0) return;
    slot_index_check(storages->slot_index);
    world->result->figures.slot_indexes_checked++;
}
