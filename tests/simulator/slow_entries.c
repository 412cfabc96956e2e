/* slow_entries.c: in a third of the seeds, the replicas measure some entries as slow.
 *
 * A leader then announces each commit before it applies it, and every node spreads its apply over
 * several event-loop iterations. No virtual time passes; DOOM_BUSY models that. */
#include "src/replica/shards/cuts.h"
#include "src/replica/snapshot/snapshot_state.h"
#include "tests/simulator/world.h"

enum { SLOW_ONE_IN = 16, SLOW_US_MAX = 40 * 1000 };

/* The clock gets no context. Each seed has a process of its own. */
static uint64_t work_clock_seed, work_clock_us;

static uint64_t read_work_clock_us(void) {
    uint64_t draw = random_mix(work_clock_seed++);
    if (draw % SLOW_ONE_IN == 0) work_clock_us += draw / SLOW_ONE_IN % SLOW_US_MAX;
    return work_clock_us;
}

/* Search uses the same clock for its time limits. Runs with an injected bug are left alone, because
 * their seeds are chosen to find it. */
void slow_entries_configure(struct node *node, struct replica_config *config) {
    const struct world_options *options = node->world->options;
    uint32_t planted = options->planted_raft | options->planted_replica | options->planted_journal |
                       options->planted_witness | options->planted_shards |
                       options->planted_gateway;
    if (random_mix(options->seed ^ 0x5105) % 3 != 0 || options->has_search || planted != 0) return;
    if (work_clock_seed == 0) work_clock_seed = random_mix(options->seed);
    config->apply_clock_us = read_work_clock_us;
}

static bool has_other_reason_to_wait(const struct replica *replica) {
    return replica->state != REPLICA_RUNNING || replica->is_unloaded ||
           replica->reload->has_stubs || replica->halt.is_blocked || replica_is_halted(replica) ||
           replica->digests.verify_phase == VERIFY_DUE ||
           (replica->shard_links != NULL && replica_cut_file_is_due(replica));
}

/* An announcement may postpone the apply to the end of this iteration or of the next one. */
void slow_entries_check(struct world *world, struct node *node) {
    const struct replica *replica = node->replica;
    bool waits = replica->applied_index < replica->announcements.queued_index &&
                 !has_other_reason_to_wait(replica);
    if (waits && node->waited_at_index == replica->applied_index + 1)
        world_violation(world, "n%u keeps postponing entry %llu", node->id,
                        (unsigned long long)node->waited_at_index);
    if (waits && replica_deadline_us(replica) != 0)
        world_violation(world, "n%u sleeps before it has applied what it announced", node->id);
    node->waited_at_index = waits ? replica->applied_index + 1 : 0;
}
