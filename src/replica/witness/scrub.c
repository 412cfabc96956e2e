/* scrub.c: a witness reads its snapshot and its log from time to time.
 *
 * A data node can rewrite a corrupt file from memory. A witness's files are read only when a data
 * node depends on them, which is too late to find a fault. After an error it fetches a new
 * snapshot, which also replaces the unreadable part of the log. */
#include "base/memory.h"
#include "src/replica/snapshot/snapshot_skim.h"
#include "src/replica/witness/witness_internal.h"

enum { BYTES_PER_US = 25 }; /* the rate of reading */

static void pause_after(struct replica *replica, uint64_t bytes) {
    replica->scrub->due_us = replica->now.now_us + bytes / BYTES_PER_US;
}

void witness_scrub_clear(struct replica *replica) {
    struct witness_scrub *scrub = replica->scrub;
    snapshot_skim_destroy(scrub->skim);
    memory_release(scrub->room);
    scrub->skim = NULL;
    scrub->room = NULL;
}

/* --- the log ---------------------------------------------------------------------------------- */

static void begin_log(struct replica *replica) {
    struct witness_scrub *scrub = replica->scrub;
    uint64_t persisted = raft_persisted_index(replica->raft);
    witness_scrub_clear(replica);
    scrub->phase = SCRUB_LOG;
    scrub->next = 0;
    scrub->end = persisted < replica->applied_index ? persisted : replica->applied_index;
}

static void finish(struct replica *replica) {
    struct witness_scrub *scrub = replica->scrub;
    scrub->phase = SCRUB_IDLE;
    scrub->completed++;
    scrub->due_us = replica->now.now_us + replica->config.scrub_interval_us;
}

static void read_log(struct replica *replica) {
    struct witness_scrub *scrub = replica->scrub;
    uint64_t start = journal_start(replica->journal).index;
    if (scrub->next <= start) scrub->next = start + 1;
    if (scrub->next > scrub->end || scrub->next > raft_persisted_index(replica->raft)) {
        finish(replica);
        return;
    }
    struct raft_fetch fetch = {.node = replica->config.raft.id,
                               .from = scrub->next,
                               .bytes_max = replica->config.snapshot_part_size,
                               .only_verifies = true};
    scrub->is_reading = true;
    journal_fetch(replica->journal, &fetch);
}

/* replica_note_fetch() has seen the error, and declares the log unreadable if it persists. */
void witness_scrub_fetched(struct replica *replica, const struct journal_fetched *fetched) {
    struct witness_scrub *scrub = replica->scrub;
    CHECK(scrub->phase == SCRUB_LOG && scrub->is_reading);
    scrub->is_reading = false;
    scrub->next += fetched->error == ERROR_NONE ? fetched->entry_count : 0;
    pause_after(replica, replica->config.snapshot_part_size);
    if (fetched->error == ERROR_NONE || replica->unreadable_index < scrub->next) return;
    scrub->errors++;
    finish(replica);
}

/* --- the snapshot ----------------------------------------------------------------------------- */

static void begin_snapshot(struct replica *replica) {
    struct witness_scrub *scrub = replica->scrub;
    struct snapshot_file file = replica_snapshots_file(replica);
    if (file.size == 0) {
        begin_log(replica);
        return;
    }
    scrub->phase = SCRUB_SNAPSHOT;
    scrub->generation = replica->snapshots.generation;
    scrub->next = 0;
    scrub->end = file.size;
    scrub->skim = snapshot_skim_create(file.size);
    scrub->room = memory_allocate(replica->config.snapshot_part_size);
}

static void read_snapshot(struct replica *replica) {
    struct witness_scrub *scrub = replica->scrub;
    uint64_t left = scrub->end - scrub->next, room = replica->config.snapshot_part_size;
    struct disk_request request = {.call = DISK_READ,
                                   .name = SNAPSHOT_NAME,
                                   .offset = scrub->next,
                                   .size = left < room ? left : room,
                                   .into = scrub->room};
    scrub->is_reading = true;
    replica_own_request(replica, SLOT_RELOAD, &request);
}

void witness_scrub_read(struct replica *replica, const struct disk_completion *completion) {
    struct witness_scrub *scrub = replica->scrub;
    CHECK(scrub->phase == SCRUB_SNAPSHOT && scrub->is_reading);
    scrub->is_reading = false;
    if (replica->state != REPLICA_RUNNING) return;
    if (scrub->generation != replica->snapshots.generation) { /* The new file was just verified. */
        begin_log(replica);
        return;
    }
    bool is_read = completion->error == ERROR_NONE &&
                   completion->size == replica->snapshots.requests[SLOT_RELOAD].request.size;
    if (is_read) {
        snapshot_skim_feed(scrub->skim, bytes_of(scrub->room, completion->size));
        scrub->next += completion->size;
        pause_after(replica, completion->size);
        if (scrub->next < scrub->end) return;
    }
    if (!is_read || !snapshot_skim_is_intact(scrub->skim)) {
        scrub->errors++;
        replica_snapshots_want(replica);
    }
    begin_log(replica);
}

/* --- time ------------------------------------------------------------------------------------- */

uint64_t witness_scrub_deadline_us(const struct replica *replica) {
    const struct witness_scrub *scrub = replica->scrub;
    bool waits = replica->config.is_witness && !replica->stopping && !scrub->is_reading;
    return waits ? scrub->due_us : UINT64_MAX;
}

void witness_scrub_tend(struct replica *replica) {
    struct witness_scrub *scrub = replica->scrub;
    /* Start-up has just read both files. */
    if (scrub->due_us == 0) scrub->due_us = replica->now.now_us + replica->config.scrub_interval_us;
    if (replica->now.now_us < witness_scrub_deadline_us(replica)) return;
    if (scrub->phase == SCRUB_IDLE) begin_snapshot(replica);
    if (scrub->phase == SCRUB_SNAPSHOT)
        read_snapshot(replica);
    else
        read_log(replica);
}
