/* unload.c: frees a running node's data before a snapshot is loaded, and installs the new state.
 * reload.c describes the unloaded state. */
#include "src/replica/session/rights.h"
#include "src/replica/snapshot/snapshot_internal.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/ledgers/kept_replies.h"
#include "storages/core/scripts/scripts.h"
#include "storages/core/units/whole_unit.h"
#include "storages/search/index/host.h"

bool replica_is_unloaded(const struct replica *replica) {
    return replica->is_unloaded;
}

bool replica_may_unload(const struct replica *replica) {
    return !replica->leading && !storages_has_view(replica->storages) &&
           replica->digests.verify_phase != VERIFY_RUNS && replica->reload->phase == RELOAD_IDLE &&
           replica->rollback.phase != ROLLBACK_WAITS;
}

void replica_free_data(struct replica *replica) {
    replica->rollback.keeps_data = false;
    storages_unload(replica->storages);
    replica->more_to_free = true;
}

void replica_unload(struct replica *replica) {
    CHECK(replica_may_unload(replica));
    replica_abandon_rollback(replica);
    if (replica->rollback.keeps_data) replica_free_data(replica);
    if (replica->is_unloaded) return;
    replica->is_unloaded = true;
    replica->digests.verify_phase = VERIFY_NONE; /* The state that was to be digested is gone. */
    replica_note_unfit(replica);
    replica_free_data(replica);
    raft_shorten_tail(replica->raft, 0);
}

void replica_unload_entries(struct replica *replica) {
    CHECK(replica->is_unloaded);
    raft_drop_bodies(replica->raft, CHUNK_SIZE);
    replica->reload->has_stubs = true;
}

void replica_replace_state(struct replica *replica, struct applied_state state) {
    CHECK(replica->is_unloaded || replica->config.is_witness);
    struct storages *old = replica->storages;
    bool continues = replica_rolls_back(replica); /* It has seen every entry. */
    replica->rollback.phase = ROLLBACK_NONE;
    replica->is_unloaded = false;
    replica->reload->retry_us = 0;
    replica->search.host->planted = replica->config.search.planted;
    replica_set_storages(replica, state.storages);
    *storages_statistics(replica->storages) = *storages_statistics(old);
    storages_take_followers(replica->storages, old);
    if (continues) whole_unit_continue(replica->storages, old);
    kept_replies_take_over(storages_ledgers(replica->storages), storages_ledgers(old));
    storages_take_garbage(replica->storages, old);
    watches_lose(&replica->watches, replica->storages);
    replica_lose_tracked(replica);
    replica_note_users(replica);
    waiters_judge_followers(replica->storages, replica->config.registry);
    replica_set_applied(replica, state.position);
    origins_clear(&replica->origins);
    replica->origins = state.origins;
    if (!continues) replica->callbacks->gateway->forget_results(replica);
    replica->roles.is_outdated = true;
    replica_follow_stamp(replica, (uint64_t)storages_now_ms(replica->storages), false);
    (void)replica_check_level(replica);
    if (!continues) replica_renew_origin(replica);
    storages_unit_end(replica->storages); /* Serves blocked stream readers from the new state. */
    replica_deliver(replica);
}
