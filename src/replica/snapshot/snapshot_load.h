/* snapshot_load.h: loads a snapshot file, fed in pieces, into a new state and verifies it.
 *
 * Pure. A zeroed struct is an idle load. */
#pragma once

#include "src/replica/state/snapshot.h"

struct snapshot_load {
    struct storages *storages; /* owned; NULL: idle. Usable once the load is complete */
    struct snapshot_head head; /* valid if has_head */
    bool has_head;
    uint64_t fed, size;        /* bytes */
    struct rdb_reader *reader; /* NULL once the load is complete */
    char cluster[JOURNAL_ID_SIZE];
};

/* Starts on a file of `size` bytes, which must belong to `cluster`. */
void snapshot_load_begin(struct snapshot_load *load, uint64_t size, uint64_t hash_seed,
                         const char cluster[JOURNAL_ID_SIZE]);
/* Takes the next bytes. Returns NULL, or why the file is unusable (lent until the next call). The
 * last piece verifies the checksum and both digests. */
const char *snapshot_load_feed(struct snapshot_load *load, struct bytes piece) MUST_USE;
/* For a witness: a complete load with an empty keyspace. Takes ownership of the head. */
void snapshot_load_from_head(struct snapshot_load *load, const struct snapshot_head *head,
                             uint64_t hash_seed);
bool snapshot_load_is_complete(const struct snapshot_load *load);
/* Makes the load idle. The caller owns the returned storages, complete or not; NULL if idle. */
struct storages *snapshot_load_end(struct snapshot_load *load) MUST_USE;

/* A replicated state and the last entry applied to it. */
struct applied_state {
    struct storages *storages; /* owned */
    struct origins origins;    /* owned */
    struct raft_position position;
};
/* Takes the state out of a complete load, which becomes idle. */
struct applied_state applied_state_of_load(struct snapshot_load *load);
