/* shard_planted.h: injected bugs of the handover, which the simulator has to find. Always 0 in the
 * server. */
#pragma once

#include <stdint.h>

struct storages;

enum shard_planted {
    SHARD_PLANTED_WRITE_WHILE_FROZEN = 1 << 0, /* writes go on, and do not void the copy */
    SHARD_PLANTED_ABORT_AFTER_GIVE = 1 << 1,   /* a new leader takes given slots back */
    SHARD_PLANTED_GIVE_AFTER_ABORT = 1 << 2,   /* GIVE does not check that its step is frozen */
    SHARD_PLANTED_ANY_READY = 1 << 3,          /* READY of another step counts */
    SHARD_PLANTED_TARGET_TIMES_OUT = 1 << 4,   /* the target drops staged keys by itself */
    SHARD_PLANTED_FORGET_CLOSED = 1 << 5,      /* the target does not remember closed steps */
    SHARD_PLANTED_TAKE_WITHOUT_TIME = 1 << 6,  /* deadlines are read by the target's clocks */
    SHARD_PLANTED_DONE_EARLY = 1 << 7,         /* DONE before the target has confirmed TAKE */
    SHARD_PLANTED_CHECK_AT_PARSE = 1 << 8,     /* the apply does not check who owns a slot */
    SHARD_PLANTED_EVICT_FROZEN = 1 << 9,       /* a frozen key is evicted, and its copy stays */
    SHARD_PLANTED_GIVE_UNSETTLED = 1 << 10,    /* GIVE does not wait for what nodes give back */
    SHARD_PLANTED_EARLY_REPLY = 1 << 11, /* a change of the catalog does not wait for all shards */
    SHARD_PLANTED_STEP_WITHOUT_CATALOG = 1 << 12, /* keys go to a target with an older catalog */
    SHARD_PLANTED_OLD_CATALOG = 1 << 13,          /* so does slot 0 */
    SHARD_PLANTED_CHANGE_TWICE = 1 << 14,         /* the home ignores its receipts */
    SHARD_PLANTED_CLAIM_SERVED = 1 << 15,         /* a slot that is not vacant can be claimed */
    SHARD_PLANTED_CLAIM_DELETES = 1 << 16,        /* a claim's TAKE deletes the local keys */
    /* The storages' part of two bugs in enum gateway_planted. */
    SHARD_PLANTED_STAGED_KEYS_SURVIVE = 1 << 17,
    SHARD_PLANTED_SCAN_IGNORES_EPOCHS = 1 << 18,

    SHARD_PLANTED_MARK_AFTER_HOLD = 1 << 19,   /* MARK is valid after the hold has ended */
    SHARD_PLANTED_MARK_EARLY = 1 << 20,        /* the marks do not wait for all holds */
    SHARD_PLANTED_HELD_WHILE_GIVING = 1 << 21, /* a shard answers although its step is given */
    SHARD_PLANTED_TAKE_BEFORE_MARK = 1 << 22,  /* a target ignores the source's mark */

    SHARD_PLANTED_SILENT_GAP = 1 << 23, /* subscribers stay although messages were dropped */

    SHARD_PLANTED_MOVE_AGAIN = 1 << 25,       /* a goal does not remember which slots have moved */
    SHARD_PLANTED_ORDER_TWICE = 1 << 26,      /* the source accepts the same order again */
    SHARD_PLANTED_STALE_MEASURES = 1 << 27,   /* the home does not wait for new measurements */
    SHARD_PLANTED_DRAIN_ENDS_EARLY = 1 << 28, /* a drain ends with its first job */

    SHARD_PLANTED_TAKE_WITHOUT_ROOM = 1 << 29, /* memory is not checked again after READY */
    SHARD_PLANTED_KEEP_CHANNELS = 1 << 30,     /* GIVE does not end sharded subscriptions */
};

/* In storages/core/keyspace. */
void storages_plant_shard_bugs(struct storages *storages, uint32_t bugs);
