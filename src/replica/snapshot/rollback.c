/* rollback.c: a node whose state holds a part of a stopped unit (docs/internals/rollback.md).
 *
 * It counts as unloaded from that moment, so nothing reads or saves its keys, and reload.c builds
 * the state again without the unit. Unlike after a snapshot, no entry is left out. So the node
 * keeps its origin, its clients and its leadership, and commands wait instead of failing. */
#include "base/table.h"
#include "src/replica/snapshot/snapshot_internal.h"
#include "storages/core/units/whole_unit.h"

void replica_begin_rollback(struct replica *replica, uint64_t digest, bool holds_all) {
    CHECK(!replica->is_unloaded);
    replica->is_unloaded = true;
    replica->rollback.phase = ROLLBACK_WAITS;
    replica->rollback.keeps_data = true;
    replica->rollback.digest = digest;
    replica->rollback.holds_all = holds_all;
    replica->rollback.began_us = replica->now.now_us;
    replica->statistics.rollbacks++;
}

void replica_note_omitted(struct replica *replica, uint64_t digest) {
    replica->rollback.digest = digest;
}

/* An open snapshot began before the unit and does not contain it. The reload needs its file and the
 * log to stay as they are. */
static bool may_reload(const struct replica *replica) {
    return !storages_has_view(replica->storages) && replica->digests.verify_phase != VERIFY_RUNS &&
           replica->snapshots.phase == REPLICA_SNAPSHOT_IDLE;
}

/* The entry ends the refusal of similar units, and lets exports omit the unit. */
static void propose_outage(struct replica *replica, const struct stopped_unit *unit) {
    struct rollback *rollback = &replica->rollback;
    if (replica_is_halted(replica) || replica_is_handing_over(replica) ||
        rollback->proposed_index > replica->applied_index || journal_is_full(replica->journal))
        return;
    struct skip skip = {.position = {unit->index, unit->hash, unit->record},
                        .kind = SKIP_STOPPED,
                        .stop = unit->stop,
                        .decided_index = raft_last_index(replica->raft) + 1};
    struct buffer body = {0};
    skip_write(&skip, &body);
    buffer_append_u64(&body, (rollback->outage_us + 999) / 1000);
    rollback->proposed_index = replica_propose(replica, REPLICA_ENTRY_SKIP, buffer_bytes(&body));
    buffer_clear(&body);
}

bool replica_tend_rollback(struct replica *replica) {
    struct rollback *rollback = &replica->rollback;
    if (LIKELY(!replica_rolls_back(replica))) {
        if (!replica->leading) return false;
        const struct stopped_unit *open =
            stopped_units_find_open(storages_stopped_units(replica->storages));
        if (UNLIKELY(open != NULL)) propose_outage(replica, open);
        return false;
    }
    rollback->outage_us = replica->now.now_us - rollback->began_us;
    replica_note_delay(replica, rollback->began_us, replica->now.now_us);
    if (rollback->keeps_data && replica_files_are_deleted(replica)) { /* No read completes. */
        replica_abandon_rollback(replica);
        replica_resume_clients(replica);
        return true;
    }
    if (rollback->phase != ROLLBACK_WAITS || !may_reload(replica)) return false;
    rollback->phase = ROLLBACK_RELOADS;
    return true;
}

void replica_abandon_rollback(struct replica *replica) {
    if (!replica_rolls_back(replica)) return;
    CHECK(replica->rollback.phase == ROLLBACK_RELOADS || replica_files_are_deleted(replica));
    replica->rollback.phase = ROLLBACK_FAILED;
    if (replica->leading)
        (void)replica_raft_step(replica, &(struct raft_event){.type = RAFT_EVENT_RESIGN});
    replica_note_unfit(replica);
}

/* A session may close while it is pumped, so they are listed first. */
void replica_resume_clients(struct replica *replica) {
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        if (session->queue.count > 0) replica_add_reader(replica, session);
    }
    replica_pump_readers(replica);
}
