/* deferral.c: see deferral.h. */
#include "src/replica/consensus/deferral.h"

#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/consensus/fullest_member.h"
#include "storages/generic/eviction.h"
#include "storages/generic/intake.h"

enum { EXACT_ROOM_BYTES = 1 << 20 };
enum { GATED_ARGUMENT_SIZE = ALLOWANCE_ARGUMENT_SIZE + MEMORY_GATE_SIZE };

/* --- proposing -------------------------------------------------------------------------------- */

void replica_report_memory(struct replica *replica, const struct replica_memory *memory) {
    struct deferral *deferral = &replica->deferral;
    deferral->is_limited = memory != NULL && replica->state == REPLICA_RUNNING;
    deferral->is_full = false;
    deferral->has_eviction = memory != NULL && memory->has_eviction;
    if (!deferral->is_limited) return;
    __int128 room = memory->room_bytes;
    deferral->ceiling = allowance_clamp(storages_meter(replica->storages)->growth + room);
    /* The allocator rounds sizes up by as much as a quarter, which logical sizes ignore. */
    deferral->withheld = room > EXACT_ROOM_BYTES ? allowance_clamp(room - EXACT_ROOM_BYTES) / 4 : 0;
    deferral->overshoot = allowance_clamp(memory->overshoot_bytes);
    deferral->import_reserve = allowance_clamp(memory->import_reserve_bytes);
    deferral->evicts = memory->evicts;
    deferral->is_full = room < 0;
    deferral->is_settled = replica->proposer.inflight_count == 0 &&
                           !(deferral->is_full && storages_free_some(replica->storages, 0));
}

void deferral_open_batch(struct replica *replica, struct batch *batch) {
    bool has_gate = replica->free_memory.fullest.node != 0;
    if (!has_gate && !replica->deferral.is_limited) return;
    static const char blank[GATED_ARGUMENT_SIZE];
    struct command_record fields = {.id = RECORD_ALLOWANCE, .count = 1};
    struct bytes argument =
        bytes_of(blank, has_gate ? GATED_ARGUMENT_SIZE : ALLOWANCE_ARGUMENT_SIZE);
    batch_append(batch, &fields, &argument, NULL);
    batch->has_allowance = true;
}

static void write_allowance(const struct replica *replica, struct batch *batch,
                            enum allowance_kind kind, bool retries_gate, uint8_t sender_class,
                            uint8_t waiter_class) {
    if (!batch->has_allowance) return;
    const struct deferral *deferral = &replica->deferral;
    char *record = batch->image + ENTRY_HEADER_SIZE;
    char *argument = record + COMMAND_RECORD_SIZE + sizeof(uint32_t);
    bool has_gate = load_u32(record + COMMAND_RECORD_SIZE) == GATED_ARGUMENT_SIZE;
    if (!deferral->is_limited && !has_gate) {
        store_u16(record + 4, RECORD_CANCELLED);
        return;
    }
    int64_t ceiling = ALLOWANCE_BYTES_MAX, overshoot = ALLOWANCE_BYTES_MAX;
    if (deferral->is_limited) {
        ceiling = allowance_clamp(deferral->ceiling - deferral->withheld);
        overshoot = allowance_clamp(deferral->overshoot + deferral->withheld);
    }
    store_u64(argument, (uint64_t)ceiling);
    store_u64(argument + 8, (uint64_t)overshoot);
    argument[16] = (char)kind;
    if (!has_gate) return;
    struct memory_gate gate = fullest_member_gate(replica);
    gate.is_retry = retries_gate;
    gate.sender_class = sender_class;
    gate.waiter_class = waiter_class;
    memory_gate_write(&gate, argument + ALLOWANCE_ARGUMENT_SIZE);
}

void deferral_seal_batch(struct replica *replica, struct batch *batch, uint8_t waiter_class) {
    const struct deferral *deferral = &replica->deferral;
    enum allowance_kind kind = ALLOWANCE_FIRST;
    if (deferral->is_holding) kind = deferral->is_full ? ALLOWANCE_REFUSING : ALLOWANCE_RETRY;
    write_allowance(replica, batch, kind, deferral->is_holding, 0, waiter_class);
}

/* A gateway retries by itself, also while eviction is still making room. */
void deferral_seal_remote_batch(struct replica *replica, struct batch *batch, bool retries,
                                uint8_t sender_class, uint8_t waiter_class) {
    const struct deferral *deferral = &replica->deferral;
    enum allowance_kind kind = ALLOWANCE_FIRST;
    if (retries && !deferral->is_full) kind = ALLOWANCE_RETRY;
    if (retries && deferral->is_full && !deferral->evicts &&
        !storages_free_some(replica->storages, 0))
        kind = ALLOWANCE_REFUSING;
    write_allowance(replica, batch, kind,
                    retries && fullest_member_permits_retry(replica, deferral->remote_index),
                    sender_class, waiter_class);
}

bool deferral_may_retry(const struct replica *replica) {
    const struct deferral *deferral = &replica->deferral;
    if (replica->proposer.inflight_count > 0 ||
        !fullest_member_permits_retry(replica, deferral->index))
        return false;
    if (!deferral->is_limited) return true;
    return deferral->is_settled && !(deferral->is_full && deferral->evicts);
}

void deferral_pass_eviction(struct replica *replica) {
    struct batch *open = replica->proposer.open;
    if (!replica->deferral.has_eviction || open == NULL || replica->proposer.inflight_count > 0 ||
        !replica_can_seal(replica) || deferral_may_retry(replica))
        return;
    replica->deferral.has_eviction = false;
    const char *at = batch_body(open).data;
    for (uint32_t i = 0; i < open->count; i++, at += load_u32(at)) {
        struct session *session = open->slots[i].session;
        if (load_u16(at + 4) != COMMAND_ID_RAFT_EVICT || session == NULL ||
            session->queue.count != 1)
            continue;
        struct batch *ahead = batch_create_apart(replica->now.now_us);
        batch_append_copy(ahead, bytes_of(at, load_u32(at)), session);
        batch_remove(open, i, (size_t)(at - batch_body(open).data));
        replica_seal_batch(replica, ahead);
        return;
    }
}

/* --- taking commands back --------------------------------------------------------------------- */

/* The size of the open batch after take_back(). `own` is smaller than its entry if its commands
 * were dropped. */
static size_t size_taken_back(const struct proposer *proposer, const struct batch *own,
                              size_t rest_size) {
    size_t applied_size = own->lacks_groups ? 0 : own->body_size - rest_size;
    return proposer->inflight_bytes - applied_size + proposer_open_bytes(proposer) +
           COMMAND_RECORD_SIZE + sizeof(uint32_t) + GATED_ARGUMENT_SIZE;
}

/* The rest of the window is certain to be skipped, so all of it is taken back at once. */
static void take_back(struct replica *replica, struct batch *own, uint32_t ordinal,
                      size_t rest_size) {
    /* Making room for the copy may drop the commands, and so change its size. */
    growth_watch_expect(&storages_meter(replica->storages)->watch,
                        size_taken_back(&replica->proposer, own, rest_size));
    size_t size = size_taken_back(&replica->proposer, own, rest_size);
    struct batch *later = proposer_take_open(&replica->proposer);
    struct batch *open = proposer_open_batch_apart(&replica->proposer, replica->now.now_us);
    batch_reserve(open, size);
    deferral_open_batch(replica, open);
    for (struct batch *batch = own; batch != NULL; batch = batch->next) {
        batch_take_records(open, batch, batch == own ? ordinal : 0);
        batch->is_taken_back = true;
    }
    if (later != NULL) batch_take_records(open, later, 0);
    batch_destroy(later);
    for (uint32_t i = 0; i < open->count; i++)
        if (open->slots[i].session != NULL)
            reply_queue_unseal_writes(&open->slots[i].session->queue);
    replica->deferral.is_holding = true;
    replica->deferral.index = replica->applied_index;
    replica->deferral.is_settled = false;
}

/* --- applying --------------------------------------------------------------------------------- */

bool deferral_skips_batch(struct replica *replica, uint32_t node, uint32_t flags) {
    struct meter *meter = storages_meter(replica->storages);
    if (!(flags & BATCH_FOLLOWS)) meter->deferred_nodes &= ~(1ull << node);
    return (meter->deferred_nodes >> node & 1) != 0;
}

void deferral_stop_batch(struct replica *replica, uint32_t node, struct batch *own,
                         uint32_t ordinal, size_t rest_size) {
    storages_meter(replica->storages)->deferred_nodes |= 1ull << node;
    storages_mix_digest(replica->storages, ordinal);
    replica->statistics.batches_deferred++;
    /* The retry may wait for the reports of members that have applied this. */
    if (storages_meter(replica->storages)->gate.logged.node != 0)
        replica->notify_nodes = UINT32_MAX;
    if (own != NULL) take_back(replica, own, ordinal, rest_size);
}

void deferral_begin(struct replica *replica, const struct command_record *record) {
    enum allowance_kind kind = (uint8_t)record->bytes[16];
    struct allowance allowance = {.ceiling = (int64_t)load_u64(record->bytes),
                                  .overshoot = (int64_t)load_u64(record->bytes + 8),
                                  .refuses = kind == ALLOWANCE_REFUSING};
    int64_t least =
        allowance_clamp(storages_meter(replica->storages)->growth + ALLOWANCE_RETRY_BYTES);
    if (kind == ALLOWANCE_RETRY && allowance.ceiling < least) allowance.ceiling = least;
    allowance_begin(replica->storages, &allowance);
    struct memory_gate gate;
    if (memory_gate_read(&gate, allowance_record_gate(record)))
        intake_begin(storages_meter(replica->storages), &gate);
}

void deferral_end(struct replica *replica) {
    struct meter *meter = storages_meter(replica->storages);
    if (meter->gate.logged.node != 0) intake_end(meter);
    allowance_end(replica->storages);
}
