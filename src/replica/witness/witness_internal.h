/* witness_internal.h: what only a witness does. See docs/internals/consensus.md#witnesses. */
#pragma once

#include "src/replica/snapshot/snapshot_internal.h"

/* scrub.c */
struct witness_scrub {
    enum { SCRUB_IDLE, SCRUB_SNAPSHOT, SCRUB_LOG } phase;
    bool is_reading;
    uint64_t due_us;
    uint64_t next, end;  /* offsets in the snapshot, or indexes */
    uint64_t generation; /* of the snapshot */
    struct snapshot_skim *skim;
    char *room;
    uint64_t completed, errors;
};

/* --- scan.c ----------------------------------------------------------------------------------- */
/* Takes the place of the apply. */
void witness_scan_entry(struct replica *replica, const char *image);

/* --- fetch.c ---------------------------------------------------------------------------------- */
/* Decides when the next snapshot is due, and asks a data node for it. */
void witness_fetch_tend(struct replica *replica);
/* A data node has sent its digest for this index. */
void witness_note_digest(struct replica *replica, const struct compare *compare, uint32_t node,
                         uint64_t index);

/* --- scrub.c ---------------------------------------------------------------------------------- */
void witness_scrub_tend(struct replica *replica);
uint64_t witness_scrub_deadline_us(const struct replica *replica);
/* The read of SLOT_RELOAD, and the fetch under this node's own id: a witness never reloads. */
void witness_scrub_read(struct replica *replica, const struct disk_completion *completion);
void witness_scrub_fetched(struct replica *replica, const struct journal_fetched *fetched);
void witness_scrub_clear(struct replica *replica);
