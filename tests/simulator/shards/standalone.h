/* standalone.h: the runs of --standalone, in which some or all clients stay on one node and reach
 * every key through its gateway (docs/internals/gateway.md).
 *
 * They use the workloads of the other clients, and those of standalone_workloads.h.
 * standalone_errors.h decides which errors they may get. Without --standalone, no function here has
 * an effect or draws a random number. */
#pragma once

#include "tests/simulator/shards/coordinator.h"

/* What a seed has chosen. */
struct standalone_choices {
    struct gateway_config gateway;
    uint32_t clients;          /* the standalone ones, as bits; operators never are */
    uint32_t database_clients; /* those of them that work in database 1 */
    bool is_gentle;            /* the only faults are the end of a process and leader transfers */
    bool lacks_snapshots;
    bool is_impatient;     /* time limits are so short that outages reach them */
    bool refuses_writes;   /* a node above maxmemory does, instead of evicting */
    bool runs_scripts;     /* in ordering.c; starting Lua is expensive */
    bool has_one_workload; /* ordering.c or all_keys.c, with busy clients */
    bool flushes;          /* all_keys.c sends FLUSHALL, so no other check may rely on a key */
};

/* --- setting up --- */

/* Before the groups are set up. */
struct standalone *standalone_create(const struct world_options *options);
void standalone_destroy(struct standalone *standalone);
/* All zero without --standalone, and with a single group. */
const struct standalone_choices *standalone_choices(const struct world *world);
/* Adapts a group's configuration, before it has nodes. */
void standalone_configure(struct world *world);
/* Adapts its faults, once it has them. */
void standalone_limit_faults(struct world *world);

/* --- for the operators --- */

/* In some seeds the first group serves its clients alone for a while. */
bool standalone_delays_meeting(const struct world *world);
void standalone_prefer_slot(struct world *world, uint16_t *slot); /* of a workload, at random */

/* --- for the clients --- */

bool standalone_has_client(const struct world *world, uint32_t client);
bool standalone_uses_database(const struct world *world, uint32_t client);
/* For a new connection: mostly the same node as before. NULL if there is none yet. */
const struct node *standalone_choose_node(struct world *world, uint32_t client);
void standalone_begin(const struct connection *connection); /* It has a new session. */

struct standalone_request {
    uint64_t number;  /* which each of its replies is taken with */
    uint32_t replies; /* 0: nothing was written */
};
/* Writes a request at random. In a seed with one workload, cluster clients take part too. */
struct standalone_request standalone_ask(struct world *world, const struct connection *connection,
                                         struct buffer *out);
/* False if the reply is wrong. */
bool standalone_take(struct world *world, uint64_t number, const struct reply_value *value);

/* --- checks --- */

/* For each committed state, before a client can see it. */
void standalone_observe(struct world *world, const struct storages *storages);
void standalone_judge(struct world *world);
