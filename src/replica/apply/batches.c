/* batches.c: applies the batches of each origin (proposer session) once and in order, and retires
 * this node's own batches. */
#include "src/replica/apply/apply_internal.h"
#include "src/replica/consensus/deferral.h"
#include "storages/core/keyspace/waiters.h"

/* A batch expires at most this many keys before it runs. */
enum { EXPIRED_BY_BATCH = 64 };

/* The leader sends the new commit index to a node at once if clients wait there. */
static void notify_proposer(struct replica *replica, uint32_t node) {
    if (replica->leading && node != replica->config.raft.id && node != 0)
        replica->notify_nodes |= 1u << node;
}

void apply_origin(struct replica *replica, const struct entry_header *header, struct bytes body) {
    struct origin origin;
    if (!origin_body_read(body, &origin)) return;
    origin.id = header->index;
    if (!origins_open(&replica->origins, origin, replica_release_origin, replica)) return;
    notify_proposer(replica, origin.node);
    replica->roles.is_outdated = true;
    bool is_own = origin.uuid[0] == replica->config.node_uuid[0] &&
                  origin.uuid[1] == replica->config.node_uuid[1];
    if (is_own && origin.nonce == replica->proposer.nonce) {
        proposer_open_origin(&replica->proposer, origin.id);
        /* This entry is newer than any that an earlier process of this node can have applied. */
        replica->halt.marker->is_exact = true;
        waiters_set_home(storages_waiters(replica->storages), origin.id);
        replica_follow_stamp(replica, header->stamp_ms, true);
        replica->statistics.origins_opened++;
    } else if (is_own && replica->proposer.origin != 0) {
        /* An earlier request of this node arrived late, and has replaced its current origin. */
        replica_renew_origin(replica);
    }
}

/* Waiting for more commands pays off only if a batch costs a round trip to other nodes, and
 * the next one would have to wait for it. */
static void note_answered(struct replica *replica, const struct batch *batch) {
    if (raft_members(replica->raft)->count == 1 || journal_overlap_write_us(replica->journal) != 0)
        return;
    struct gather_group answered = {batch_commands(batch), batch->body_size}, waiting = {0};
    if (replica->proposer.open != NULL)
        waiting = (struct gather_group){batch_commands(replica->proposer.open),
                                        replica->proposer.open->body_size};
    gather_note_applied(&replica->gather, answered, waiting, replica->now.now_us);
}

static void retire_own_batch(struct replica *replica) {
    struct batch *batch = proposer_take_oldest(&replica->proposer);
    note_answered(replica, batch);
    pacing_note_commit(&replica->pacing, replica->now.now_us - batch->sealed_us);
    duration_buckets_add(&replica->write_durations, replica->now.now_us - batch->opened_us,
                         batch_commands(batch));
    batch_destroy(batch);
}

/* Whether a deferral (deferral.h) or a pause (client_pause.c) returns the batch to its node. */
static bool is_batch_skipped(struct replica *replica, uint32_t node,
                             const struct entry_header *header) {
    struct meter *meter = storages_meter(replica->storages);
    if (meter->deferred_nodes != 0 && deferral_skips_batch(replica, node, header->flags))
        return true;
    if (!replica_postpones(replica, header->flags) || header->count == 0) return false;
    /* The batches behind it must not overtake it if the pause ends before they are applied. */
    if (storages_level(replica->storages) >= LEVEL_OF_PAUSE_ORDER)
        meter->deferred_nodes |= 1ull << node;
    return true;
}

static void return_batch(struct replica *replica, uint32_t node, struct batch *own) {
    if (own == NULL) {
        if (replica->leading) replica->notify_nodes |= 1u << node;
        return;
    }
    if (!own->is_taken_back) replica_postpone_batch(replica, own);
    retire_own_batch(replica);
}

bool apply_begin_batch(struct apply *apply, struct replica *replica,
                       const struct entry_header *header, uint32_t *node) {
    struct origin *origin = origins_find(&replica->origins, header->origin);
    if (origin == NULL) return false; /* A closed origin's batches never run. */
    bool twice = INJECTED(replica->config.planted, REPLICA_PLANTED_APPLY_TWICE) &&
                 header->number <= origin->last;
    if (header->number != origin->last + 1 && !twice) return false;
    if (!twice) origin->last = header->number;

    *node = origin->node;
    *apply =
        (struct apply){.replica = replica,
                       .outbox = storages_outbox(replica->storages),
                       .marker = replica->halt.marker,
                       .meter = storages_meter(replica->storages),
                       .header = *header,
                       .has_skips = skips_last_decision(&replica->halt.skips, header->index) != 0};
    apply->marker->index = header->index;
    apply->marker->hash = header->hash;
    if (header->origin == replica->proposer.origin && replica->proposer.origin != 0 && !twice) {
        apply->own = replica->proposer.oldest;
        CHECK(apply->own != NULL && apply->own->number == header->number);
        CHECK(apply->own->count == header->count ||
              (header->count == 0 && apply->own->instead != NULL));
    }
    (void)storages_expire(replica->storages, EXPIRED_BY_BATCH);
    storages_mix_digest(replica->storages, header->body_hash);
    apply_set_proposer(replica, header->origin);
    apply->guards_all_pops =
        origin_is_remote(header->origin) || (apply->own != NULL && apply->own->awaited_leader);
    /* A remote origin's commands are returned one by one (remote.c). */
    if (origin_is_remote(header->origin) || LIKELY(!is_batch_skipped(replica, *node, header)))
        return true;
    return_batch(replica, *node, apply->own);
    return false;
}

void apply_end_batch(struct apply *apply, uint32_t node) {
    struct replica *replica = apply->replica;
    if (apply->has_allowance) deferral_end(replica);
    if (apply->transaction.left > 0) apply_fail_malformed(apply);
    replica->statistics.batches_applied++;
    notify_proposer(replica, node);
    if (apply->own == NULL) return;
    apply_give_back(apply);
    if (apply->header.count == 0) replica_revoked(replica, apply->own);
    retire_own_batch(replica);
}
