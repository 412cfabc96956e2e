/* deferral.c: see deferral.h. */
#include "src/replica/consensus/deferral.h"

#include "src/replica/consensus/consensus_internal.h"
#include "storages/generic/eviction.h"

/* What a retry may add whatever other nodes have added since it was sealed. Without it a distant
 * node could be deferred forever, and a long batch near the limit would be logged again and again
 * for a few commands each time. */
enum { RETRY_BYTES = 256 << 10 };
enum { EXACT_ROOM_BYTES = 1 << 20 };

/* --- proposing -------------------------------------------------------------------------------- */

void replica_report_memory(struct replica *replica, const struct replica_memory *memory) {
    struct deferral *deferral = &replica->deferral;
    deferral->is_limited = memory != NULL && replica->state == REPLICA_RUNNING;
    if (!deferral->is_limited) return;
    __int128 room = memory->room_bytes;
    deferral->ceiling = allowance_clamp(storages_meter(replica->storages)->growth + room);
    /* The allocator rounds sizes up by as much as a quarter, which logical sizes ignore. */
    deferral->withheld = room > EXACT_ROOM_BYTES ? allowance_clamp(room - EXACT_ROOM_BYTES) / 4 : 0;
    deferral->overshoot = allowance_clamp(memory->overshoot_bytes);
    deferral->import_reserve = allowance_clamp(memory->import_reserve_bytes);
    deferral->evicts = memory->evicts;
    deferral->has_eviction = memory->has_eviction;
    deferral->is_full = room < 0;
    deferral->is_settled = replica->window_count == 0 &&
                           !(deferral->is_full && storages_free_some(replica->storages, 0));
}

void deferral_open_batch(struct replica *replica, struct batch *batch) {
    if (!replica->deferral.is_limited || storages_level(replica->storages) < LEVEL_OF_LIMITS)
        return;
    static const char blank[ALLOWANCE_ARGUMENT_SIZE];
    struct command_record fields = {.id = RECORD_ALLOWANCE, .count = 1};
    struct bytes argument = bytes_of(blank, sizeof(blank));
    batch_append(batch, &fields, &argument, NULL);
    batch->has_allowance = true;
}

static void write_allowance(const struct deferral *deferral, struct batch *batch,
                            enum allowance_kind kind) {
    if (!batch->has_allowance) return;
    char *record = batch->image + ENTRY_HEADER_SIZE;
    if (!deferral->is_limited) {
        store_u16(record + 4, RECORD_CANCELLED);
        return;
    }
    char *argument = record + COMMAND_RECORD_SIZE + sizeof(uint32_t);
    store_u64(argument, (uint64_t)allowance_clamp(deferral->ceiling - deferral->withheld));
    store_u64(argument + 8, (uint64_t)allowance_clamp(deferral->overshoot + deferral->withheld));
    argument[16] = (char)kind;
}

void deferral_seal_batch(struct replica *replica, struct batch *batch) {
    const struct deferral *deferral = &replica->deferral;
    enum allowance_kind kind = ALLOWANCE_FIRST;
    if (deferral->is_holding) kind = deferral->is_full ? ALLOWANCE_REFUSING : ALLOWANCE_RETRY;
    write_allowance(deferral, batch, kind);
}

/* A gateway retries by itself, also while eviction is still making room. */
void deferral_seal_remote_batch(struct replica *replica, struct batch *batch, bool retries) {
    const struct deferral *deferral = &replica->deferral;
    enum allowance_kind kind = ALLOWANCE_FIRST;
    if (retries && !deferral->is_full) kind = ALLOWANCE_RETRY;
    if (retries && deferral->is_full && !deferral->evicts &&
        !storages_free_some(replica->storages, 0))
        kind = ALLOWANCE_REFUSING;
    write_allowance(deferral, batch, kind);
}

bool deferral_may_retry(const struct replica *replica) {
    const struct deferral *deferral = &replica->deferral;
    if (replica->window_count > 0) return false;
    if (!deferral->is_limited) return true;
    return deferral->is_settled && !(deferral->is_full && deferral->evicts);
}

void deferral_pass_eviction(struct replica *replica) {
    struct batch *open = replica->open;
    if (!replica->deferral.has_eviction || open == NULL || replica->window_count > 0 ||
        !replica_can_seal(replica) || deferral_may_retry(replica))
        return;
    replica->deferral.has_eviction = false;
    const char *at = batch_body(open).data;
    for (uint32_t i = 0; i < open->count; i++, at += load_u32(at)) {
        struct session *session = open->slots[i].session;
        if (load_u16(at + 4) != COMMAND_ID_RAFT_EVICT || session == NULL ||
            session->pending_count != 1)
            continue;
        struct batch *ahead = batch_create_apart(replica->now.now_us);
        batch_append_copy(ahead, bytes_of(at, load_u32(at)), session);
        batch_remove(open, i, (size_t)(at - batch_body(open).data));
        replica_seal_batch(replica, ahead);
        return;
    }
}

/* --- taking commands back --------------------------------------------------------------------- */

static void mark_writes_unsealed(struct session *session) {
    for (uint32_t i = 0; i < session->pending_count; i++) {
        struct pending *pending =
            &session->pending[(session->pending_first + i) & (session->pending_capacity - 1)];
        if (pending->kind != PENDING_WRITE) continue;
        pending->unsealed = true;
        session->unsealed_writes++;
    }
}

/* Moves the records from `ordinal` on, which are `rest`, with their sessions. */
static void take_records(struct batch *to, struct batch *from, uint32_t ordinal,
                         struct bytes rest) {
    for (; ordinal < from->count; ordinal++) {
        struct bytes record = bytes_slice(rest, 0, load_u32(rest.data));
        rest = bytes_slice(rest, record.size, SIZE_MAX);
        if (load_u16(record.data + 4) == RECORD_ALLOWANCE) continue;
        batch_append_copy(to, record, from->slots[ordinal].session);
        from->slots[ordinal].session = NULL;
    }
    from->is_taken_back = true;
}

/* The rest of the window is certain to be skipped, so all of it is taken back at once. */
static void take_back(struct replica *replica, struct batch *own, uint32_t ordinal,
                      size_t rest_size) {
    struct batch *later = replica->open, *open = batch_create_apart(replica->now.now_us);
    size_t size = replica->window_bytes - own->body_size + rest_size;
    batch_reserve(open, size + (later == NULL ? 0 : later->body_size) + COMMAND_RECORD_SIZE +
                            sizeof(uint32_t) + ALLOWANCE_ARGUMENT_SIZE);
    deferral_open_batch(replica, open);
    take_records(open, own, ordinal,
                 bytes_slice(batch_body(own), own->body_size - rest_size, SIZE_MAX));
    for (struct batch *batch = own->next; batch != NULL; batch = batch->next)
        take_records(open, batch, 0, batch_body(batch));
    if (later != NULL) take_records(open, later, 0, batch_body(later));
    batch_destroy(later);
    for (uint32_t i = 0; i < open->count; i++)
        if (open->slots[i].session != NULL) open->slots[i].session->unsealed_writes = 0;
    for (uint32_t i = 0; i < open->count; i++) {
        struct session *session = open->slots[i].session;
        if (session != NULL && session->unsealed_writes == 0) mark_writes_unsealed(session);
    }
    replica->open = open;
    replica->deferral.is_holding = true;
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
    if (own != NULL) take_back(replica, own, ordinal, rest_size);
}

void deferral_begin(struct replica *replica, const struct command_record *record) {
    enum allowance_kind kind = (uint8_t)record->bytes[16];
    struct allowance allowance = {.ceiling = (int64_t)load_u64(record->bytes),
                                  .overshoot = (int64_t)load_u64(record->bytes + 8),
                                  .refuses = kind == ALLOWANCE_REFUSING};
    int64_t least = allowance_clamp(storages_meter(replica->storages)->growth + RETRY_BYTES);
    if (kind == ALLOWANCE_RETRY && allowance.ceiling < least) allowance.ceiling = least;
    allowance_begin(replica->storages, &allowance);
}
