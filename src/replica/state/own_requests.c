/* own_requests.c: queues the disk requests that do not belong to the journal, and requests for a
 * new snapshot. snapshots.c hands them to the driver. */
#include "src/replica/state/replica_internal.h"

void snapshots_request(struct snapshots *snapshots, uint32_t slot,
                       const struct disk_request *request) {
    struct own_request *own = &snapshots->requests[slot];
    CHECK(!own->queued && !own->open);
    *own = (struct own_request){
        .request = *request, .order = ++snapshots->order, .queued = true, .open = true};
    own->request.number = OWN_REQUESTS + slot;
    snapshots->queued_count++;
}

void replica_own_request(struct replica *replica, uint32_t slot,
                         const struct disk_request *request) {
    snapshots_request(&replica->snapshots, slot, request);
}

void replica_snapshots_want_after_load(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    uint64_t soon_us = replica->now.now_us + SNAPSHOT_RETRY_SOON_US;
    snapshots->is_wanted = true;
    if (snapshots->retry_us > soon_us) snapshots->retry_us = soon_us;
}

void replica_snapshots_want(struct replica *replica) {
    replica_snapshots_want_after_load(replica);
    replica->snapshots.is_needed = true;
}
