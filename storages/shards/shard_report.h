/* shard_report.h: what a shard's leader tells the other shards, and how they merge it.
 *
 *   size  field
 *     16  the id of the cluster of shards
 *      8  the sender's steps up to this one are finished
 *      1  1 if it has given slots away and waits for the confirmation
 *      1  the number of records; the first is the sender's own. Each has
 *           id (16), standing (4), heir (16), term (8), serial (8), and the members with a size (4)
 *         the slot map, as runs (shard_state.h) whose owners are positions in this report
 *
 * A shard that holds vacant slots has a second record at the end, its *alias*, which owns those
 * slots. It has the same id, no members, and a tag in place of the heir. A release before
 * LEVEL_OF_CLAIMS merges it like a duplicate, and so takes the slots for the holder's.
 *
 * Bytes that follow are for later versions, and are ignored. Merging is idempotent, and the order
 * of reports does not matter. */
#pragma once

#include "storages/shards/shard_changes.h"

/* The sender's own record. */
struct shard_self {
    uint64_t term, serial; /* the serial rises with each report of a term */
    struct bytes members;
};

void shard_report_write(const struct shard_state *state, const struct shard_self *self,
                        struct buffer *out);

/* Lends the bytes that it was read from. */
struct shard_report {
    struct shard_id cluster, sender;
    uint64_t term, serial; /* of the sender's own record */
    uint64_t finished_step;
    bool is_giving;
    uint32_t record_count;
    uint32_t first_alias; /* its position, or record_count */
    uint64_t backup;      /* shard_claims.backup, if there is an alias */
    struct bytes records, runs;
    struct bytes rest; /* the bytes that follow the report */
};

bool shard_report_read(struct bytes bytes, struct shard_report *report) MUST_USE;
/* What the report says of this shard; 0 if nothing. */
uint32_t shard_report_standing(const struct shard_report *report, const struct shard_id *id);

struct reported_record {
    struct shard_id id, heir;
    uint32_t standing;
    uint64_t term, serial;
    struct bytes members;
};

/* The next one of shard_report.records. */
struct reported_record shard_report_take_record(struct wire *wire);

/* Whether its sender owns slot 0, also as a vacant slot. */
bool shard_report_is_from_home(const struct shard_report *report);

/* Whether a shard that serves slots has a node at this address. */
bool shard_report_has_address(const struct shard_report *report,
                              const struct shard_address *address);

static inline bool shard_report_is_vacant(const struct shard_report *report,
                                          const struct slot_run *run) {
    return run->owner != SHARD_NOBODY && run->owner >= report->first_alias;
}

/* Whether merging would change the state. */
bool shard_report_is_news(struct storages *storages, const struct shard_report *report);
void shard_report_merge(const struct shard_apply *apply, const struct shard_report *report);

/* Whether its sender knows of all shards that are lost according to `state`, with the same heirs,
 * and has no slot whose owner is undecided. It can then never take a slot from one of them. */
bool shard_report_confirms_losses(const struct shard_state *state,
                                  const struct shard_report *report);
