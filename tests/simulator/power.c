/* power.c: power failures of nodes that acknowledge writes without a sync.
 *
 * Such a node may lose acknowledged writes, which no checker of the clients' histories allows. So
 * the power fails for a copy of its disk, and the production journal recovers the log from that. */
#include "src/replica/state/snapshot.h"
#include "tests/simulator/world.h"

/* An entry that must survive. */
struct needed_entry {
    uint64_t index, term;
    bool is_found;
};

static void note_entry(struct needed_entry *needed, uint64_t index, uint64_t term) {
    if (index == needed->index) needed->is_found = term == needed->term;
}

static struct journal *open_journal(const struct world *world, const struct node *node,
                                    uint64_t snapshot_index) {
    const struct replica_config *replica = &world->replica_config;
    struct journal_config config = {.base_hash = replica->raft.base_hash,
                                    .segment_size_min = replica->journal_segment_size,
                                    .segment_size_max = replica->journal_segment_size_max,
                                    .has_log = true,
                                    .snapshot_index = snapshot_index};
    memcpy(config.cluster, replica->cluster, sizeof(config.cluster));
    memcpy(config.node, &node->uuid, sizeof(node->uuid));
    return journal_create(&config);
}

static void recover(struct journal *journal, struct simulated_disk *disk,
                    struct needed_entry *needed, size_t count) {
    while (journal_state(journal) == JOURNAL_RECOVERING) {
        const struct disk_request *request;
        while ((request = journal_next_request(journal)) != NULL)
            simulated_disk_submit(disk, request, 0);
        struct entry entry;
        struct disk_completion completion;
        bool is_committed;
        if (journal_recovered(journal, &entry, &is_committed)) {
            for (size_t i = 0; i < count; i++)
                note_entry(&needed[i], entry_index(entry.image), entry_term(entry.image));
        } else if (simulated_disk_poll(disk, 0, &completion)) {
            journal_completed(journal, &completion);
        }
    }
    for (size_t i = 0; i < count; i++)
        needed[i].is_found |= needed[i].index <= journal_start(journal).index;
}

/* A zero position if there is no snapshot. */
static struct raft_position read_snapshot_end(const struct simulated_disk *disk,
                                              const struct node *node, bool *is_own) {
    struct bytes file;
    struct snapshot_head head;
    *is_own = false;
    if (!simulated_disk_file(disk, SNAPSHOT_NAME, &file) ||
        snapshot_head_peek(file, &head) != ERROR_NONE)
        return (struct raft_position){0};
    struct raft_position end = head.position;
    *is_own = head.node_uuid[0] == node->uuid;
    snapshot_head_clear(&head);
    return end;
}

void power_fail_copy(struct world *world, struct node *node) {
    if (replica_state(node->replica) != REPLICA_RUNNING || node->was_damaged) return;
    world->result->figures.unsynced_power_losses++;
    struct simulated_disk *disk = simulated_disk_copy_after_power_loss(
        node->disk, random_mix(world->options->seed ^ world->now_us));
    const struct raft *raft = replica_raft(node->replica);
    bool is_own;
    struct raft_position snapshot = read_snapshot_end(disk, node, &is_own);
    uint64_t synced = replica_synced_index(node->replica);
    /* A snapshot that is being installed covers the entries that the core has dropped. */
    if (synced < raft_base_index(raft)) synced = 0;
    struct needed_entry needed[] = {{synced, synced == 0 ? 0 : raft_term_at(raft, synced), false},
                                    {is_own ? snapshot.index : 0, snapshot.term, false}};
    struct journal *journal = open_journal(world, node, snapshot.index);
    recover(journal, disk, needed, COUNT_OF(needed));
    if (journal_state(journal) != JOURNAL_READY)
        world_violation(world, "a power loss would corrupt the log of n%u: %s", node->id,
                        journal_problem(journal));
    else if (!needed[0].is_found)
        world_violation(world, "a power loss would take entry %llu, which n%u counts as synced",
                        (unsigned long long)synced, node->id);
    else if (!needed[1].is_found)
        world_violation(world, "a power loss would leave n%u's snapshot at %llu ahead of its log",
                        node->id, (unsigned long long)snapshot.index);
    journal_destroy(journal);
    simulated_disk_destroy(disk);
}
