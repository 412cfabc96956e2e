/* settling.c: tells the leader when a node has no more writes in flight for frozen slots.
 *
 * From the FREEZE on, a node lets no new write to these slots into its batches. But older batches
 * may be on their way, and so may an element that it gives back for a client that has disconnected.
 * The leader copies the keys only when all nodes that it hears have reported that those are
 * applied. Writes of other nodes void the copy or get MOVED, so this is not needed for their
 * safety. An element that arrives after GIVE is lost, as if its node had died.
 *
 * One node's late write can serve a blocked client of a node that has already reported. So each
 * change of a frozen key needs new reports. */
#include "src/replica/shards/shards_internal.h"

static bool gives_back(const struct batch *batch) {
    if (batch == NULL) return false;
    struct bytes body = batch_body(batch);
    for (struct command_record record; command_record_read(body, &record) == ERROR_NONE;
         body = bytes_slice(body, record.size, SIZE_MAX))
        if ((record.flags & RECORD_OWED) != 0 &&
            (record.id < COMMAND_IDS || record.id == RECORD_TAKE)) /* Its client may yet leave. */
            return true;
    return false;
}

bool settling_is_complete(const struct replica *replica) {
    const struct shard_settling *settling = &replica->shard_links->settling;
    const struct batch *oldest = replica->proposer.oldest;
    if (oldest != NULL && oldest->number <= settling->number) return false;
    bool has_open = proposer_has_open_records(&replica->proposer);
    if (has_open && replica->proposer.next_number <= settling->number) return false;
    /* Such a record moves to a later batch if its own is deferred, postponed or given up. */
    for (const struct batch *batch = oldest; batch != NULL; batch = batch->next)
        if (gives_back(batch)) return false;
    return !gives_back(replica->proposer.open) && !gives_back(replica->proposer.postponed);
}

static void begin(struct replica *replica, struct shard_settling *settling) {
    bool has_open = proposer_has_open_records(&replica->proposer);
    settling->is_open = true;
    settling->index = replica->applied_index;
    settling->changes = storages_shards(replica->storages)->step.changes;
    settling->origin = replica->proposer.origin;
    settling->number = has_open ? replica->proposer.next_number : replica->proposer.next_number - 1;
}

static void tell(struct replica *replica, struct shard_settling *settling) {
    settling->is_open = false;
    settling->told_us = replica->now.now_us;
    if (replica->leading) {
        settling->nodes[replica->config.raft.id] =
            (struct shard_settled){settling->index, settling->changes};
        shards_wake_at(replica, 0);
    } else if (replica->known_leader != 0) {
        struct replica_packet *packet = packet_create(replica->known_leader, false, PACKET_SETTLED);
        buffer_append_u64(&packet->head, settling->index);
        buffer_append_u64(&packet->head, settling->changes);
        replica_send(replica, packet, 0);
    }
}

/* While a job is open the report is repeated, because it may be lost or the leader may change. */
void settling_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_links *links = replica->shard_links;
    struct shard_settling *settling = &links->settling;
    bool may_be_due = state->revision != links->revision || replica->now.now_us >= links->due_us;
    if (may_be_due && shard_state_open_job(state) != NULL) {
        bool is_new = state->step.phase == STEP_FROZEN && state->step.number > settling->index;
        bool is_due = !settling->is_open &&
                      replica->now.now_us - settling->told_us >= replica->config.shards.retry_us;
        if (is_new || is_due) begin(replica, settling);
    }
    if (UNLIKELY(state->step.phase == STEP_FROZEN) && state->step.changes != settling->changes) {
        begin(replica, settling);
        if (replica->leading) replica->notify_nodes = UINT32_MAX; /* idle ones, too */
    }
    if (LIKELY(!settling->is_open)) return;
    if (settling->origin != replica->proposer.origin) begin(replica, settling);
    if (settling_is_complete(replica)) tell(replica, settling);
}

enum error settling_receive(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != 2 * sizeof(uint64_t)) return ERROR_MALFORMED;
    if (!replica->leading || storages_shards(replica->storages) == NULL) return ERROR_NONE;
    shards_note_term(replica);
    struct shard_settled report = {load_u64(body.data), load_u64(body.data + sizeof(uint64_t))};
    struct shard_settled *known = &replica->shard_links->settling.nodes[from];
    if (report.index >= known->index) *known = report;
    shards_wake_at(replica, 0);
    return ERROR_NONE;
}

uint32_t settling_awaited_node(struct replica *replica, uint64_t index) {
    const struct shard_step *step = &storages_shards(replica->storages)->step;
    uint32_t heard = replica_nodes_in_touch(replica) & ~replica_witnesses(replica);
    for (uint32_t i = 0; i < replica->origins.count; i++) {
        uint32_t node = replica->origins.at[i].node;
        const struct shard_settled *settled = &replica->shard_links->settling.nodes[node];
        bool has_missed_a_change = step->phase == STEP_FROZEN && settled->changes < step->changes;
        if ((heard & 1u << node) != 0 && (settled->index < index || has_missed_a_change))
            return node;
    }
    return 0;
}
