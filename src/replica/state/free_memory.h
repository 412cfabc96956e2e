/* free_memory.h: the free memory of the members, as this node knows it (docs/internals/memory.md).
 *
 * Each node measures its own, and reports it to all others. None of this is replicated: the apply
 * sees only the gate that a node derives from it for each batch (memory_gate.h). Sizes are in
 * bytes. Free memory may be negative. */
#pragma once

#include "raft/types/members.h"
#include "storages/core/structures/memory_gate.h"

struct replica;
struct replica_moment;

/* Injected bugs (docs/internals/simulator.md). With either, writes wait forever for eviction. */
enum memory_planted {
    MEMORY_PLANTED_ESTIMATE_BY_OWN_USE = 1
                                         << 0, /* for an absent member, whatever the leader uses */
    MEMORY_PLANTED_EVICTION_AWAITS_WINDOW = 1 << 1, /* unless commands are deferred already */
};

/* What the driver has just measured. */
struct free_memory_measurement {
    uint64_t process_bytes; /* the limit of the process; not 0 */
    int64_t free_bytes;
    uint64_t host_shortfall;   /* of `free_bytes`, what a host that this node dominates lacks */
    uint64_t buffer_bytes;     /* in use for what the other members need not hold */
    bool is_releasing;         /* more memory will be free soon, without any command */
    bool evicts;               /* as the leader, this node can evict keys for a full member */
    uint64_t delivery_reserve; /* replica_delivery_reserve() of its largest element */
};

/* The memory to keep free so that an element of this size can be returned (delivery.h). */
uint64_t replica_delivery_reserve(const struct replica *replica, uint64_t element_bytes);
/* Larger elements get none: they exceed the default limit of a client's output. */
uint64_t replica_reserved_element_max(const struct replica *replica);

/* Without any report, this node's batches have no gate. Call it outside the replica's work. */
void replica_report_free_memory(struct replica *replica,
                                const struct free_memory_measurement *measurement,
                                struct replica_moment moment);
/* Whether deferred commands, or a full cluster, wait for a newer report of this node. */
bool replica_awaits_free_memory(const struct replica *replica);

/* The data node with the least free memory above its reserve. Zeroed until the first report. */
struct fullest_member {
    uint32_t node;
    uint64_t process_bytes;
    int64_t free_bytes; /* without the delivery reserve */
    enum memory_state state;
    int64_t exhausted_bytes; /* until any member is exhausted */
    bool is_estimate;        /* it is down or lags, so its figure is derived from this node's */
    bool is_host;            /* the figure is its host's, and a majority of the hosts has no more */
};
/* What it has left until it is full; negative beyond that. */
static inline int64_t fullest_member_headroom(const struct fullest_member *member) {
    return member->free_bytes - memory_threshold(member->process_bytes, MEMORY_FULL);
}
/* Whether it is full, or nearly so. */
static inline bool fullest_member_is_low(const struct fullest_member *member) {
    return member->state != MEMORY_OPEN ||
           fullest_member_headroom(member) < (int64_t)member->process_bytes / 10;
}
const struct fullest_member *replica_fullest_member(const struct replica *replica);
/* Whether that figure includes the log up to `index`, and all memory that could be released. */
bool replica_fullest_is_confirmed(const struct replica *replica, uint64_t index);
/* Whether writes that it has no room for wait for eviction, instead of being refused. */
bool replica_evicts_for_fullest(const struct replica *replica);

/* The limits of the replica's buffers that shrink with the free memory. */
struct replica_buffer_limits {
    size_t inflight_bytes; /* replica_config.inflight_bytes_max */
    size_t window_bytes;   /* raft_config.window_bytes_max */
    size_t lag_bytes;      /* replica_config.lag_bytes_max */
};
void replica_set_buffer_limits(struct replica *replica, struct replica_buffer_limits limits);

/* --- the replica's own fields ----------------------------------------------------------------- */

/* Zeroed: the member has not reported. */
struct free_memory_report {
    uint64_t process_bytes;
    int64_t free_bytes;
    uint64_t host_shortfall;
    uint64_t buffer_bytes;  /* of the other members, only the leader sends it */
    uint64_t intake, index; /* the meter's, and the applied one, at the measurement */
    bool is_releasing, evicts;
};

struct free_memory {
    struct free_memory_report reports[RAFT_NODES_MAX + 1];
    /* By member: how much more it had free than this node, buffers aside, with the same data. */
    int64_t offsets[RAFT_NODES_MAX + 1];
    struct free_memory_report announced; /* this node's, at the last large change */
    uint64_t owed_bytes;                 /* of this node's last measurement */
    /* A member lags if it has not reached `lag_index`, which this node applied a while ago. */
    uint64_t lag_index, next_lag_index, next_lag_us;
    struct fullest_member fullest;
    uint8_t waiter_class; /* as in struct memory_gate, by the leader's last report */
    /* Until this time, gateways learn that a large packet could not be read. */
    uint64_t lacks_room_until_us;
    /* The delivery reserve that the data call for, and the part of it that has been set aside. */
    int64_t wanted_reserve, kept_reserve;
    /* When the meter's delivered_bytes had last risen by much: that sum, the index and the time. */
    uint64_t delivered_bytes, delivered_index, delivered_us;
};
