/* shard_state.h: what a Raft group knows of the cluster of shards that it belongs to: the other
 * shards, the owner of each slot, and the migrations. See docs/internals/shards.md.
 *
 * This is replicated state. A group has it from the first CLUSTER MEET on, and owns all slots until
 * then. Only storages/shards changes it. What it says of this shard's own slots is the truth; the
 * rest is a hint for redirections. */
#pragma once

#include "storages/core/cluster/shard_catalog.h"
#include "storages/core/cluster/shard_claims.h"
#include "storages/core/cluster/shard_members.h"
#include "storages/core/cluster/shard_status.h"
#include "storages/core/slots/key_slot.h"

struct storages;

enum {
    SHARDS_MAX = 64,         /* that are not forgotten */
    SHARD_RECORDS_MAX = 255, /* including forgotten ones */
    SHARD_SELF = 0,          /* the index of this shard's own record */
    SHARD_NOBODY = 255,      /* the owner of a slot of which nothing is known */
    SHARD_JOBS_MAX = 128,    /* including finished ones; the oldest of those makes room */
    SHARD_REASON_SIZE = 256,
    SHARD_STEP_BYTES_MAX = 3 << 29, /* of one step's encoded keys, and of all that are staged */
};

/* The Raft cluster's id at the time when it became a shard. */
struct shard_id {
    char bytes[SHARD_UUID_SIZE];
};

static inline bool shard_id_equal(const struct shard_id *a, const struct shard_id *b) {
    return memcmp(a, b, sizeof(*a)) == 0;
}

enum slot_status {
    SLOT_OWNED,
    SLOT_FROZEN,    /* owned, but being copied: nodes hold writes back */
    SLOT_ARRIVING,  /* its keys are staged here, and the source decides whether it moves */
    SLOT_ELSEWHERE, /* or vacant */
};

/* A shard's standing only rises, and the highest value that anybody knows wins. An odd one means
 * that it is forgotten. A forgotten shard that turns out to have slots takes the next even one. */
static const uint32_t STANDING_LOST = UINT32_MAX; /* CLUSTER FORGET … FORCE: final */

struct slot_load {
    uint64_t keys, bytes; /* bytes: the sum of keyspace_logical_size() */
};

/* The keys of a step of another shard, as far as they have arrived. */
struct shard_import {
    uint64_t step; /* 0: none */
    struct slot_range range;
    uint64_t size;      /* of all its bytes */
    struct buffer keys; /* slot_transfer.h */
    /* A large step is taken in portions. Its slots are owned only after the last one. */
    uint64_t taken_size;    /* of `keys` */
    struct slot_load taken; /* what those have become */
    bool is_flushed;        /* after it was complete: TAKE brings the slots without keys */
};

struct shard_record {
    struct shard_id id;
    uint32_t standing;
    struct shard_id heir;       /* with STANDING_LOST: the shard that takes its slots */
    bool is_unreachable;        /* for this shard's leader */
    uint64_t term, serial;      /* of the leader's report that `members` is from */
    struct buffer members;      /* shard_members.h; empty for SHARD_SELF */
    struct shard_status status; /* as it was logged last, also for SHARD_SELF */
    uint64_t closed_step;       /* its steps up to this one were taken or dropped here */
    struct shard_import import;
    /* The last of its PUBLISH messages that was delivered here. For SHARD_SELF, from
     * LEVEL_OF_LASTING_RELAY on, the last one that was published. */
    uint64_t relay_term, relay_serial;
    uint64_t acknowledged_serial; /* it needs none of this shard's messages up to this one */
};

enum shard_step_phase { STEP_NONE, STEP_FROZEN, STEP_GIVEN };

/* The handover of one range of slots from this shard. */
struct shard_step {
    uint8_t phase;   /* enum shard_step_phase */
    uint64_t number; /* the index of its FREEZE entry; kept when the step ends */
    uint64_t job;
    uint8_t target; /* a record's index */
    struct slot_range range;
    uint32_t epoch;
    uint64_t changes;                    /* of its keys, while frozen: each one voids a copy */
    int64_t given_log_ms, given_wall_ms; /* STEP_GIVEN */
    bool has_leftovers;                  /* STEP_GIVEN: some of its keys are not deleted yet */
    /* STEP_GIVEN: if the shard was recovered since, the record of the id that it had then. */
    uint8_t giver;
};

enum shard_job_state { JOB_WAITING, JOB_RUNNING, JOB_SUCCEEDED, JOB_FAILED, JOB_CANCELLED };

/* One target of a CLUSTER MIGRATESLOTS. Jobs run one after the other. */
struct shard_job {
    uint64_t number; /* counted from 1 on this shard */
    uint8_t state;   /* enum shard_job_state */
    struct shard_id target;
    char target_node[SHARD_UUID_SIZE]; /* the node that the operator named */
    struct buffer ranges;              /* of struct slot_range, ascending and disjoint */
    uint32_t next_slot;                /* its slots below this one have moved */
    uint32_t epoch;                    /* that they get */
    int64_t created_ms, updated_ms;    /* wall time */
    uint64_t moved_keys, moved_bytes;
    bool may_evict;                 /* from LEVEL_OF_EVICT_OPTION on; before, every job may */
    uint64_t evicted_keys;          /* by the target, if it may */
    char reason[SHARD_REASON_SIZE]; /* why it failed, or why its last step did; printable */
};

/* The last order of the balancing that this shard has accepted (storages/shards/balancing). */
struct shard_order {
    struct catalog_version round;
    uint64_t job; /* 0: there was nothing to move */
};

/* Since the shard joined. */
struct shard_counters {
    uint64_t slots_exported, keys_exported, bytes_exported;
    uint64_t slots_imported, keys_imported, bytes_imported;
    uint64_t steps_aborted;
};

struct shard_state {
    uint8_t statuses[SLOT_COUNT]; /* enum slot_status; derived by shard_state_update_statuses() */
    uint8_t owners[SLOT_COUNT];   /* a record's index, or SHARD_NOBODY */
    uint32_t epochs[SLOT_COUNT];  /* rises whenever the slot changes hands */
    struct shard_id cluster;      /* that of the first shard */
    uint32_t record_count, job_count;
    struct shard_record records[SHARD_RECORDS_MAX];
    struct shard_job jobs[SHARD_JOBS_MAX]; /* oldest first */
    uint64_t last_job;
    struct shard_step step;
    struct shard_order order;
    struct shard_counters counters;
    uint64_t flushes;      /* of database 0, from LEVEL_OF_PORTIONS on */
    int64_t flushed_ms;    /* the log time of the last one */
    uint64_t evicted_keys; /* by this shard, from LEVEL_OF_EVICT_OPTION on */
    struct shard_claims claims;
    struct shard_catalog catalog;
    bool has_arrivals; /* derived: some slot is SLOT_ARRIVING */
    uint64_t revision; /* node-local: rises with each change */
};

/* NULL unless the group has met another one. In storages/core/keyspace. */
struct shard_state *storages_shards(const struct storages *storages);

/* A shard that knows no other one, and no slot's owner. */
struct shard_state *shard_state_create(const struct shard_id *cluster, const struct shard_id *self);
void shard_state_destroy(struct shard_state *state); /* NULL is allowed. */
/* Call after any change. */
void shard_state_update_statuses(struct shard_state *state);

static inline bool shard_state_owns(const struct shard_state *state, uint16_t slot) {
    return state->statuses[slot] <= SLOT_FROZEN;
}

/* Whether the group has the slot's keys, and so a file that it writes. */
static inline bool shard_state_stores(const struct shard_state *state, uint16_t slot) {
    return shard_state_owns(state, slot) || state->claims.claimed[slot];
}

/* Whether the slot is vacant, and this shard is its holder. NULL is allowed. */
static inline bool shard_state_holds(const struct shard_state *state, uint16_t slot) {
    return state != NULL && state->owners[slot] == SHARD_SELF && state->claims.vacant[slot];
}

/* The owner of slot 0 decides for the whole cluster: its catalog, its cuts and its balancing. */
static inline bool shard_state_is_home(const struct shard_state *state) {
    return state->owners[0] == SHARD_SELF;
}

/* Whether this shard has the cluster's catalog, and not users, functions and settings of its own.
 */
static inline bool shard_state_shares_catalog(const struct shard_state *state) {
    return catalog_version_is_set(state->catalog.head.version);
}

#define REPLY_SHARD_REMOVED "CLUSTERDOWN this shard was removed from its cluster: not executed"

static inline bool shard_is_forgotten(const struct shard_record *record) {
    return record->standing % 2 != 0;
}

/* Whether a recovered shard still has to complete a step under its former id (shard_recovery.h). */
static inline bool shard_state_uses_former_id(const struct shard_state *state) {
    return state->step.phase == STEP_GIVEN && state->step.giver != SHARD_SELF;
}

static inline bool shard_import_is_complete(const struct shard_import *import) {
    return import->step != 0 && import->keys.size == import->size;
}

/* NULL is allowed. */
static inline bool shard_state_is_frozen(const struct shard_state *state, struct bytes key) {
    return UNLIKELY(state != NULL) && state->step.phase == STEP_FROZEN &&
           state->statuses[key_slot(key)] == SLOT_FROZEN;
}

/* Whether the key is only left over from a step that was given. NULL is allowed. */
static inline bool shard_state_is_leftover(const struct shard_state *state, struct bytes key) {
    return UNLIKELY(state != NULL) && state->step.has_leftovers &&
           slot_range_has(state->step.range, key_slot(key));
}

/* Whether the group is waiting to join a cluster. NULL is allowed. */
static inline bool shard_state_is_joining(const struct shard_state *state) {
    return state != NULL && state->claims.is_joining;
}

/* Whether the group has brought the key, and has not got its slot yet. NULL is allowed. */
static inline bool shard_state_is_unclaimed(const struct shard_state *state, struct bytes key) {
    return UNLIKELY(state != NULL) &&
           (state->claims.is_joining ||
            (state->claims.claimed_count > 0 && state->claims.claimed[key_slot(key)]));
}

/* Call before or after any change of a key of database 0, except its expiry. */
static inline void shard_state_note_change(struct shard_state *state, struct bytes key) {
    if (shard_state_is_frozen(state, key)) state->step.changes++;
}

/* The same for a change that may concern any key. NULL is allowed. */
static inline void shard_state_void_copy(struct shard_state *state) {
    if (state != NULL && state->step.phase == STEP_FROZEN) state->step.changes++;
}

/* Database 0 was flushed. NULL is allowed. */
void shard_state_note_flush(struct shard_state *state, int64_t now_ms);

/* Call on the home after a change of catalog.head. It makes a version, which the others fetch. */
void shard_state_raise_catalog(struct shard_state *state);

/* These return a record's index, or SHARD_NOBODY. */
uint8_t shard_state_find(const struct shard_state *state, const struct shard_id *id);
uint8_t shard_state_find_node(const struct shard_state *state, const char uuid[SHARD_UUID_SIZE]);

uint32_t shard_state_count_slots(const struct shard_state *state, uint8_t owner);
/* Whether this group is a shard that does not have the keys of all slots. NULL is allowed. */
static inline bool shard_state_is_partial(const struct shard_state *state) {
    return state != NULL && (state->claims.vacant_count > 0 ||
                             shard_state_count_slots(state, SHARD_SELF) < SLOT_COUNT);
}
/* The next range of this owner from slot *from on, which it advances. Start with 0. */
bool shard_state_next_range(const struct shard_state *state, uint8_t owner, uint32_t *from,
                            struct slot_range *range);
/* Whether clients and other shards should know of it: it is not forgotten, or still has slots. */
bool shard_state_is_listed(const struct shard_state *state, uint8_t index);
uint32_t shard_state_count_listed(const struct shard_state *state);
/* Whether another listed shard is known to be below this feature level. NULL is allowed. */
bool shard_state_has_older(const struct shard_state *state, uint32_t level);
/* Whether this group is the whole cluster: there is no other shard, and none is missing. NULL is
 * allowed. */
static inline bool shard_state_is_whole(const struct shard_state *state) {
    return state == NULL ||
           (state->claims.vacant_count == 0 && !shard_is_forgotten(&state->records[SHARD_SELF]) &&
            shard_state_count_listed(state) == 1);
}
/* Whether the other shards get the messages that are published here. Those of a forgotten shard
 * need a cluster that accepts them, and that has not changed its users since. */
bool shard_state_may_publish(const struct shard_state *state);
/* Whether anything depends on this record: slots, or a handover in either direction. */
bool shard_is_in_use(const struct shard_state *state, uint8_t index);

static inline bool shard_job_is_open(const struct shard_job *job) {
    return job->state <= JOB_RUNNING;
}
uint32_t shard_job_range_count(const struct shard_job *job);
struct slot_range shard_job_range(const struct shard_job *job, uint32_t index);
/* The first range of slots that have not moved yet; false if there is none. */
bool shard_job_next_range(const struct shard_job *job, struct slot_range *range);
struct shard_job_progress {
    uint32_t slots, moved_slots;
};
struct shard_job_progress shard_job_progress(const struct shard_job *job);
/* The oldest open job, or NULL. */
const struct shard_job *shard_state_open_job(const struct shard_state *state);

/* --- shard_state_codec.c ---------------------------------------------------------------------- */

void slot_range_put(struct slot_range range, struct buffer *out);
struct slot_range slot_range_take(struct wire *wire);

/* The slot map is written as runs of equal slots: the last slot (2 bytes), the owner (1) and the
 * epoch (4). The first run begins at slot 0, and the last one ends at the last slot. */
struct slot_run {
    struct slot_range range;
    uint8_t owner;
    uint32_t epoch;
};
/* The slots of `hidden`, which may be NULL, are written as unknown. */
void slot_runs_put(const struct shard_state *state, const struct slot_range *hidden,
                   struct buffer *out);
/* The same, but the owner of a vacant slot is written as aliases[owner]. */
void slot_runs_put_aliased(const struct shard_state *state, const struct slot_range *hidden,
                           const uint8_t *aliases, struct buffer *out);
/* False after the last run, or if the input is malformed. Start with *from = 0. */
bool slot_run_take(struct wire *wire, uint32_t record_count, uint32_t *from, struct slot_run *run);

#define RDB_AUX_SHARDS "hamok-shards"

/* For snapshots and digests. A NULL state leaves the digest as it is. */
void shard_state_save(const struct shard_state *state, struct buffer *out);
struct shard_state *shard_state_load(struct bytes bytes); /* NULL: malformed */
uint64_t shard_state_digest(const struct shard_state *state, uint64_t digest);
