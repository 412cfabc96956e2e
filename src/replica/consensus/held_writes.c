/* held_writes.c: see held_writes.h. */
#include "src/replica/consensus/held_writes.h"

#include "src/replica/consensus/consensus_internal.h"

enum { OVERDUE_US = 5 * 1000 * 1000 };

/* A leader's batches share their memory with its log. */
static bool holds(const struct replica *replica, size_t bytes_min) {
    size_t bytes = proposer_held_bytes(&replica->proposer);
    return UNLIKELY(bytes > CHUNK_SIZE) && bytes >= bytes_min && !replica->leading;
}

/* Packets that have not been sent yet refer to the same memory. */
static bool drop(struct replica *replica) {
    size_t bytes = proposer_drop_commands(&replica->proposer);
    if (bytes == 0) return false;
    for (struct batch *batch = replica->proposer.oldest; batch != NULL; batch = batch->next) {
        if (batch->instead != NULL) continue;
        batch_give_up(batch);
        replica->statistics.batches_given_up++;
    }
    replica_discard_packets(replica, PACKET_FORWARD);
    replica->config.dropped_writes(replica->config.driver, bytes);
    return true;
}

bool replica_drop_held_writes(struct replica *replica, size_t bytes_min) {
    return replica->may_drop_writes && holds(replica, bytes_min) && drop(replica);
}

void held_writes_begin_work(struct replica *replica, size_t bytes) {
    replica->may_drop_writes = true;
    if (holds(replica, 0) && replica->config.make_room != NULL)
        replica->config.make_room(replica->config.driver, bytes);
}

void held_writes_end_work(struct replica *replica) {
    replica->may_drop_writes = false;
}

static bool is_overdue(const struct replica *replica, const struct batch *batch) {
    return batch != NULL && replica->now.now_us - batch->opened_us >= OVERDUE_US;
}

/* A batch that has grown may occupy more than twice its size. */
void held_writes_yield_to_packet(struct replica *replica, size_t missing_bytes) {
    const struct proposer *proposer = &replica->proposer;
    if (holds(replica, missing_bytes / 3) &&
        (is_overdue(replica, proposer->oldest) || is_overdue(replica, proposer->open) ||
         is_overdue(replica, proposer->postponed)))
        (void)drop(replica);
}
