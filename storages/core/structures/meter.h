/* meter.h: the data behind allowance.h and intake.h. */
#pragma once

#include "storages/core/structures/growth_watch.h"
#include "storages/core/structures/memory_gate.h"
#include "storages/core/structures/memory_limit.h"

struct allowance {
    int64_t ceiling;   /* above this growth, commands that need memory do not start */
    int64_t overshoot; /* bytes by which one that has started may exceed the ceiling */
    bool refuses;      /* above the ceiling they get -OOM; otherwise they are deferred */
};

/* Between intake_begin() and intake_end(); otherwise zeroed. Its limits are values of the growth.
 */
struct gate_progress {
    struct memory_gate logged;
    int64_t first_growth,
        settled_growth;       /* when the batch began, and when the intake was current */
    uint64_t unmeasured_flag; /* of intake_admit_unmeasured(); 0 under maxmemory */
    int64_t unmeasured_ceiling;
    int64_t unit_limit;     /* of the running command or transaction */
    int64_t accepted_gap;   /* to the member's limit, as a retry has confirmed it */
    uint64_t turnover;      /* bytes added and deleted since the last call of watch.expect_room */
    uint64_t gateway_bytes; /* delivered to gateways in this batch */
    bool may_refuse;        /* false after a flush, which frees an unknown amount */
    bool is_exhausted;  /* the running command has started on an exhausted member, and may block */
    bool is_full;       /* the running script has started on a full member */
    bool has_withheld;  /* a reply of the running unit did not fit (delivery.h) */
    bool has_published; /* the running unit has sent a message, which no digest shows */
};

/* Part of struct storages. */
struct meter {
    /* Replicated, and so in snapshots and digests: */
    int64_t growth;
    uint64_t deferred_nodes; /* bit 1 << node: its batches are skipped
                                (src/replica/consensus/deferral.h) */
    struct memory_limit limit;
    uint64_t intake;
    bool has_flushed; /* since `limit` was logged, which may therefore be much too low */
    /* Between allowance_begin() and allowance_end(): */
    bool is_active;
    bool has_refused; /* a command was answered by allowance_refuse() */
    struct allowance allowance;
    int64_t unit_limit;      /* the growth that the running command or transaction may reach */
    int64_t member_limit;    /* the same by `limit`; the lower of the two applies */
    uint64_t scratch_bytes;  /* outside the keyspace, and part of member_limit: a script's values */
    uint64_t surplus;        /* that the running unit has added (item_class.surplus) */
    struct dry_run *dry_run; /* in the scratch state of forecast.c; otherwise NULL */
    uint64_t *measured_pop;  /* inside delivery_measure_pop(); otherwise NULL */
    struct gate_progress gate;
    /* Node-local: */
    struct growth_watch watch;
    uint64_t delivered_bytes; /* the sum of delivery_charge() */
    uint64_t delivery_bytes;  /* of this node's next gate, for scripts that run as reads */
};

static inline bool meter_limits_deliveries(const struct meter *meter) {
    return meter->gate.logged.delivery_bytes != 0;
}

/* The memory that such a gate has left for deliveries. Its positive rooms and the intake are two
 * thirds of the memory that they stand for. */
static inline uint64_t meter_deliverable_bytes(const struct meter *meter) {
    const struct memory_gate *gate = &meter->gate.logged;
    int64_t used = allowance_clamp((int64_t)(meter->intake - gate->intake));
    int64_t unsettled = meter->growth - meter->gate.settled_growth;
    used = (used > 0 ? used : 0) + (unsettled > 0 ? unsettled : 0);
    int64_t room = gate->exhausted_room < 0 ? gate->exhausted_room : gate->exhausted_room / 2 * 3;
    room += (int64_t)gate->delivery_bytes - used / 2 * 3;
    return room < 0 ? 0 : (uint64_t)room;
}
