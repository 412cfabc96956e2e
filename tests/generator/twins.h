/* twins.h: two clusters of two replicas each that get the same input at the same virtual times.
 * All four replicas have different hash seeds. Any difference between them fails the process.
 *
 * The two clusters show that replies are deterministic. The two nodes of a cluster show that a
 * command has the same effect with and without a client that waits for its reply, and after a
 * restart from a snapshot. The second node also frees deleted values in the middle of commands.
 * The first cluster defragments all the time. */
#pragma once

#include "src/replica/state/free_memory.h"
#include "storages/generic/defragment.h"
#include "tests/unit/fixtures/replica_box.h"

enum { TWINS = 2, TWIN_NODES = 2, TWIN_CLIENTS = 16 };

/* One connection to each cluster. */
struct twin_client {
    struct box_client *sides[TWINS]; /* NULL: closed */
    bool is_of_node;                 /* its replies may differ between the clusters */
};

/* A snapshot that one node of each cluster is writing. */
struct twin_snapshot {
    uint32_t node; /* 0: none */
    uint64_t digest;
    struct snapshot_writer *writers[TWINS];
    struct buffer files[TWINS];
    char names[TWINS][DISK_NAME_SIZE];
};

struct twins {
    struct replica_box boxes[TWINS];
    struct twin_client clients[TWIN_CLIENTS];
    struct twin_snapshot snapshot;
    struct defragment_pass passes[TWIN_NODES];
    bool has_memory_limit;
    bool is_cache; /* at that limit, writes wait for eviction and must not be refused */
    int64_t growth_max, overshoot_bytes; /* of that limit: storages/core/keyspace/allowance.h */
    bool has_full_member;                /* the nodes reach `threshold` at `growth_max` */
    enum memory_state threshold;
    bool prints_replies;
};

/* The registry outlives the twins. `observer` receives every command that either twin runs. */
void twins_start(struct twins *twins, const struct command_registry *registry,
                 const struct replica_observer *observer, uint64_t seed);
void twins_stop(struct twins *twins);
/* The state of a node of the first cluster. */
struct storages *twins_storages(struct twins *twins, uint32_t node);

/* What a client has selected before it sends. */
struct twin_session {
    uint8_t protocol, db;
    uint32_t user;
};
void twins_open(struct twins *twins, struct twin_client *client, uint32_t node);
void twins_close(struct twins *twins, struct twin_client *client);
/* Whether an open client can send any command: it is not blocked, subscribed or inside MULTI. */
bool twins_is_idle(const struct twin_client *client);
/* Whether the session belongs to the first cluster. */
bool twins_is_first(const struct twins *twins, const struct session *session);
/* Requires an idle client. All that is sent before twins_run() forms one batch. */
void twins_send(struct twins *twins, struct twin_client *client, struct twin_session session,
                struct bytes requests);

/* Moves a few keys and values of the first cluster. Call it between any two commands. */
void twins_defragment(struct twins *twins);

/* Gives all nodes a maxmemory, `room_bytes` above their present data. */
void twins_limit_memory(struct twins *twins, int64_t room_bytes, int64_t overshoot_bytes);
/* Leaves all nodes `room_bytes` of free memory until they are in this state. */
void twins_fill_members(struct twins *twins, enum memory_state threshold, int64_t room_bytes);
void twins_unlimit_memory(struct twins *twins);
/* How many bytes a cache has to evict before writes continue. */
uint64_t twins_surplus_bytes(struct twins *twins);
/* The bytes that are really allocated for the keys and values of a node of the first cluster. */
uint64_t twins_data_bytes(struct twins *twins, uint32_t node);

/* Lets virtual time pass, and any rollback end. Then compares the replies and the rolling digests.
 */
void twins_run(struct twins *twins, uint64_t us);
/* Runs until only blocked clients are waiting for replies. False if it stopped earlier, because
 * clients wait while CLIENT PAUSE is in force or a cache has a surplus. */
bool twins_finish_requests(struct twins *twins);
/* Runs until all nodes have applied the same entries. */
void twins_synchronize(struct twins *twins);
/* The same; then compares full digests and checks invariants and the memory of the log. */
void twins_compare_states(struct twins *twins);

/* Does nothing if the node cannot begin one now. */
void twins_begin_snapshot(struct twins *twins, uint32_t node);
/* Writes about this many more bytes. A complete file must load to the digest that the state had
 * when the snapshot began; then the node adopts it. Returns whether it was completed. */
bool twins_continue_snapshot(struct twins *twins, size_t bytes);
/* Kills the node and starts it from its snapshot and log. Requires that no snapshot is open. */
void twins_restart(struct twins *twins, uint32_t node);
