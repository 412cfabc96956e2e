/* disk_space.h: keeps a node within its disk budget (disk_budget.h).
 *
 * It measures the volume with LIST requests, passes limits to the journal, and tells snapshots.c
 * when the log must be compacted. While the log waits for compaction it throttles writes on every
 * node. If the disk does not report its free space, nothing is limited. */
#pragma once

#include "raft/disk.h"
#include "raft/members.h"
#include "src/replica/disk_budget.h"

struct replica;

struct disk_space {
    bool is_measured;
    uint64_t capacity, dump_bytes; /* see struct disk_usage */
    struct disk_budget budget;

    /* The state at the last LIST and at the last update. */
    uint64_t listed_us, listed_bytes, listed_generation;
    uint64_t updated_us, updated_bytes, updated_generation;
    bool was_full; /* journal_is_full() */
    bool is_outdated;

    bool needs_compaction; /* the log is too large or the disk is full, and compaction would help */
    uint64_t needed_us;    /* since when, or since the last snapshot if that is later */
    uint32_t failures;     /* of snapshots in a row, while space was short */
    bool wants_snapshot;   /* the current snapshot does not cover enough of the log */
    bool expects_space;    /* compaction is needed, and there is no reason yet to give up on it */
    bool drops_entries;    /* follower: the log may not grow until it is compacted */
    uint64_t lagging_index; /* leader: keep the log after this index; UINT64_MAX: no such need */

    /* An entry that is in the log and finds no space blocks all later ones, so near the end of the
     * volume a batch is sealed only if the log's files can take it. */
    bool is_nearly_full;
    uint64_t batch_max; /* bytes */

    /* Write rates in bytes per second, by node. An entry is valid until until_us. */
    struct {
        uint64_t rate, until_us;
    } rates[RAFT_NODES_MAX + 1];
    bool has_sent_rate;
    uint64_t rate;                  /* the lowest valid one */
    uint64_t sealed_bytes;          /* of all batches of this node */
    uint64_t batch_us, batch_bytes; /* the last throttled batch */
};

void disk_space_init(struct replica *replica);
/* Takes the result of any LIST of the data directory. */
void disk_space_listed(struct replica *replica, const struct disk_completion *completion);
/* Call after each event; it returns at once unless an update is due. */
void disk_space_tend(struct replica *replica);
uint64_t disk_space_deadline_us(const struct replica *replica);

/* The index up to which the log may be compacted once a snapshot covers it. */
uint64_t disk_space_compaction_limit(const struct replica *replica);
void disk_space_snapshot_failed(struct replica *replica);
/* A snapshot is being received, and the volume has no space for a local one beside it. */
bool disk_space_is_reserved_for_transfer(const struct replica *replica);
/* Whether a full disk is about to have space again, so that writes should wait instead of fail. */
bool disk_space_is_expected(const struct replica *replica);

/* The open batch is larger than the space that is left. */
bool disk_space_refuses_batch(const struct replica *replica);
/* The earliest time at which this node may seal its next batch; UINT64_MAX: not known yet. */
uint64_t disk_space_seal_us(const struct replica *replica);
void disk_space_sealed(struct replica *replica, uint64_t bytes);
enum error disk_space_receive_rate(struct replica *replica, uint32_t from, struct bytes body);
