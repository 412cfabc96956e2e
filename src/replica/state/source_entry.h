/* source_entry.h: the body of a SOURCE entry, which only a leader proposes (LEVEL_OF_REPLICATION).
 *
 * The format is little-endian:
 *
 *   offset  size  field
 *        0     1  step
 *        1     1  detail
 *        2     8  generation (storages/core/structures/source_state.h)
 *       10     8  from
 *       18     8  to
 *       26     8  source_offset: the latest offset that the source is known to have reached
 *       34        data
 *
 * Fields that a step does not name are zero. */
#pragma once

#include "base/buffer.h"

enum source_step {
    SOURCE_BEGIN = 1, /* of a full sync. from: its offset; to: the file's size or 0; data: the ID */
    SOURCE_PIECE,     /* from: position in the file; data: the file's next bytes */
    SOURCE_LOADED,    /* the file has ended */
    SOURCE_ABORT,     /* the full sync has failed. data: the reason */
    SOURCE_LINK,      /* after a partial resync. from: its offset; data: the new ID */
    SOURCE_UNLINK,    /* data: the reason */
    /* The stream between the offsets `from` and `to`. detail: the database selected at its end;
     * data: command records (batch.h). RECORD_IN_GROUP marks the commands of a transaction.
     * From LEVEL_OF_SOURCE_LAG on, a RUN with `from` equal to `to` only reports `source_offset`. */
    SOURCE_RUN,
    SOURCE_STOP,      /* detail: enum source_stop; data: the reason */
    SOURCE_TAKE_OVER, /* from: the offset at which the source hands over */
    SOURCE_END,       /* data: why a hand-over has failed, or empty */
    /* RAFT RESTORE, from LEVEL_OF_RESTORE on. `generation` is the ID of the restore. */
    SOURCE_RESTORE_BEGIN,  /* to: the file's size, or 0 for PAUSE. Its index becomes the ID */
    SOURCE_RESTORE_CLEAR,  /* deletes the old data */
    SOURCE_RESTORE_PIECE,  /* from: position in the file; data: the file's next bytes */
    SOURCE_RESTORE_ABORT,  /* detail: RESTORE_INTERRUPTED or RESTORE_FAILED; data: the reason */
    SOURCE_RESTORE_CANCEL, /* of any restore. detail: 1 for FORCE */
    /* With a barrier, from LEVEL_OF_SHARD_RESTORE on. */
    SOURCE_RESTORE_STATE, /* changes nothing */
    SOURCE_RESTORE_HOLD,
    SOURCE_RESTORE_DELETE, /* from: the client's name for the data; to: the file's size */
    SOURCE_RESTORE_RESUME,
    SOURCE_STEPS,
};

enum { SOURCE_ENTRY_HEAD_SIZE = 34 };

struct source_entry {
    enum source_step step;
    uint8_t detail;
    uint64_t generation, from, to, source_offset;
    struct bytes data; /* lent */
};

void source_entry_write_head(char head[static SOURCE_ENTRY_HEAD_SIZE],
                             const struct source_entry *entry);
/* False if the body is malformed. The records of a RUN are not examined. */
bool source_entry_read(struct bytes body, struct source_entry *entry) MUST_USE;
/* The command records of a log entry of the kind SOURCE; empty if it has none. */
struct bytes source_entry_records(struct bytes body);
