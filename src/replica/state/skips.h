/* skips.h: decisions about commands that crash the apply, and a node's promises to wait for one.
 *
 * A decision is a log entry (REPLICA_ENTRY_SKIP) that comes after the entry it is about. A node
 * keeps the decisions it knows in the file `skips`, so that a replay knows them in time.
 *
 * One row, little-endian, is the body of such an entry. The file, PACKET_SKIPS and a snapshot's
 * field `raft-skips` are a sequence of rows followed by a 64-bit checksum.
 *
 *   offset  size  field
 *        0     8  index of the entry with the command
 *        8     8  hash of that entry
 *       16     4  record in it
 *       20     4  enum skip_kind; bit 16 marks a witness's promise; from bit 24 on: enum unit_stop
 *       24     8  index of the decision's own entry
 *
 * In an entry, SKIP_STOPPED is followed by the duration of the rollback in ms (8 bytes).
 *
 * Pure. A zeroed struct skips is empty. */
#pragma once

#include "base/buffer.h"
#include "base/error.h"
#include "src/replica/state/apply_marker.h"
#include "storages/core/structures/stopped_units.h"

#define SKIPS_NAME "skips"
enum { SKIP_SIZE = 32 };

enum skip_kind {
    SKIP_AUTOMATIC = 1, /* by the leader: no node can have applied the command */
    SKIP_REQUESTED,     /* RAFT SKIP, with the same certainty */
    SKIP_FORCED,        /* RAFT SKIP FORCE */
    SKIP_RETRY,         /* RAFT RETRY: nothing is skipped, the nodes try again */
    /* In the file only: this node does not apply the entry until there is a decision after
     * `decided_index`, which is the last decision about that entry, or 0. */
    SKIP_PROMISE,
    /* In the file only: this witness has applied no entry from position.index on. */
    SKIP_UNAPPLIED,
    /* A limit stops this unit after it has written (apply/whole_units.c). Any node finds that by
     * running it, so this is no decision: it only saves a rollback. */
    SKIP_STOPPED,
};

struct skip {
    struct apply_position position;
    enum skip_kind kind;
    uint64_t decided_index;
    /* A promise that holds although the log records its entry as applied: it was only scanned. */
    bool is_of_witness;
    enum unit_stop stop; /* of SKIP_STOPPED */

    /* Not stored. */
    bool is_done;     /* the state in memory was computed without the command */
    bool is_reported; /* replica_next_skip() has returned it */
    uint16_t command; /* once done: its id */
    uint32_t user;
};

struct skips {
    struct skip *at; /* in the order in which they were added */
    uint32_t count;
};

static inline bool skip_omits_command(const struct skip *skip) {
    return skip->kind <= SKIP_FORCED;
}

/* Whether a replay or a peer has to know it before it applies the entry. */
static inline bool skip_precedes_entry(const struct skip *skip) {
    return skip_omits_command(skip) || skip->kind == SKIP_STOPPED;
}

void skip_write(const struct skip *skip, struct buffer *out);
enum error skip_read(struct bytes row, struct skip *skip) MUST_USE;
/* The decision in a log entry. False: it is another kind of entry, or malformed. */
bool skip_of_entry(const char *image, struct skip *skip);

void skips_clear(struct skips *skips);
/* False if it is there already. A decision ends the promises that waited for it. */
bool skips_add(struct skips *skips, const struct skip *skip);
void skips_remove(struct skips *skips, uint32_t at);
/* The decision that omits this record, or NULL. Lent until the list changes. */
const struct skip *skips_find(const struct skips *skips, struct apply_position position);
enum unit_stop skips_find_stop(const struct skips *skips, struct apply_position position);
const struct skip *skips_find_promise(const struct skips *skips, uint64_t index);
/* The index of the last decision about this entry; 0: none. */
uint64_t skips_last_decision(const struct skips *skips, uint64_t index);

/* The key of the checksums in a cluster's files and packets. */
uint64_t skips_key(struct bytes cluster);
/* Appends the checksum of everything in `rows` from `from` on. */
void skips_seal(struct buffer *rows, size_t from, uint64_t key);
/* Appends all rows and their checksum. */
void skips_write(const struct skips *skips, uint64_t key, struct buffer *out);
/* Parses sealed rows into an empty list, which stays empty after an error. */
enum error skips_read(struct bytes sealed, uint64_t key, struct skips *skips) MUST_USE;
