/* shard_config.h: what the protocol between shards needs from the driver. */
#pragma once

#include "storages/core/cluster/shard_members.h"

struct session;
struct shard_condition;

/* For standalone clients (docs/internals/gateway.md). Zeroed: the defaults. */
struct gateway_config {
    bool orders_by_slot; /* a pipeline goes to all shards at once, and keeps only each slot's order
                          */
    bool allows_splits;  /* with several shards, MGET and the like may have keys of several slots */
};

/* Injected bugs of the gateway, which the simulator has to find. Always 0 in the server. */
enum gateway_planted {
    GATEWAY_PLANTED_ROUTE_AFTER_TIMEOUT = 1 << 0, /* a batch without an answer is routed again */
    GATEWAY_PLANTED_REPLIES_ON_LEADER = 1 << 1,   /* only the leader keeps the replies */
    GATEWAY_PLANTED_WRITE_OVERTAKES = 1 << 2,     /* a write does not wait for a remote read */
    GATEWAY_PLANTED_RUN_BEHIND_RETURNED = 1 << 3, /* commands overtake one that was returned */
    GATEWAY_PLANTED_STALE_READ = 1 << 4,          /* a leader serves reads without its lease */
    GATEWAY_PLANTED_FORGET_UNDO = 1 << 5,         /* what a gone client was served is lost */
    GATEWAY_PLANTED_KEY_SURVIVES_FLUSH = 1 << 6,  /* TAKE ignores the number of the last flush */
    GATEWAY_PLANTED_SCAN_IGNORES_EPOCHS = 1 << 7, /* a cursor stays valid when slots move */
};

struct shard_config {
    /* Lists this group's nodes, this one among them, as far as this node knows. NULL: the node
     * sends no messages to other shards. */
    void (*list_members)(void *context, struct shard_members *members);
    /* Whether a client of this node has to log in. NULL: only the log's users decide that. */
    bool (*requires_login)(void *context);
    /* Whether this node cannot tell yet if its cluster requires a login. NULL: it always can. */
    bool (*lacks_users)(void *context);
    /* On the leader of a group that is the only shard: true, with the end of a sentence that
     * begins with "that node's group", if it must not admit one. NULL: it may. */
    bool (*objects_to_shards)(void *context, char *reason, size_t size);
    /* Fills in the zeroed struct, on the leader. NULL is allowed. */
    void (*describe)(void *context, struct shard_condition *condition);
    void *context;
    /* NULL: the host and the plain port. */
    struct shard_addressing (*addressing)(const struct session *session);

    /* replica_config_defaults() sets the rest. */
    uint64_t step_keys, step_bytes; /* a step takes as many slots as stay within both */
    uint32_t pace_percent;  /* 0: cluster-migration-pace. Below 60, steps are smaller than that. */
    uint32_t piece_bytes;   /* of a message and an entry with keys */
    uint32_t portion_bytes; /* logical size of the keys that one event-loop iteration handles */
    uint64_t report_us;     /* between two reports to each other shard (1 s) */
    uint64_t retry_us;      /* before a message is sent again, to another node (100 ms) */
    uint64_t step_timeout_us; /* without progress, before a frozen step is aborted (2 s) */
    uint64_t job_timeout_us;  /* without progress, before a job fails (60 s) */
    uint64_t hold_us;         /* before a command that waits for a slot gets TRYAGAIN (5 s) */
    uint64_t sparse_bytes;    /* below this mean size of a shard, slots are balanced (1 MiB) */
    uint64_t relay_bytes;     /* of the messages that wait for another shard (64 MiB) */
    uint32_t planted;         /* enum shard_planted */
    struct gateway_config gateway;
    uint32_t planted_gateway; /* enum gateway_planted */
};
