/* fanout.h: a command that concerns several shards.
 *
 * It runs alone, after its client's earlier commands and before the later ones, in *steps*. A step
 * adds *parts*: ordinary commands, each for one shard, which run in parallel. The next step is
 * called when all of them are done, and after a pause if one was returned or there was none.
 *
 * To add one, write its `create` function and a row in fanout.c. */
#pragma once

#include "src/replica/gateway/gateway_internal.h"

struct fanout_step {
    struct replica *replica;
    struct session *session;
    const struct request *request; /* the client's */
    /* Those of the last step, in the order in which they were added, linked by `next`. Their
     * `outcome`, `reply`, `shard` and `records` are valid. NULL in the first step. */
    const struct unit *parts;
    struct reply *reply;  /* only for the last step */
    bool ends_connection; /* out: set it with the reply of a part whose outcome is unknown */
    bool spans_restore;   /* one has advanced since the first step, so parts may see other data */
    struct unit *unit, **added;
};

/* The first member of a fan-out's own state. */
struct fanout {
    /* Returns true if it has written the reply. It must not have added a part then. */
    bool (*step)(struct fanout *fanout, struct fanout_step *step);
    void (*release)(struct fanout *fanout);
    bool is_judged_by_shards; /* whatever users its parts have */
    /* It has no request and writes no reply. After its last step, its unit is sent as usual. */
    bool is_preparation;
    uint64_t restore_mark; /* at its first step; 0 before */
};

#define FANOUT_SPANS_RESTORE "LOADING a restore ran between the parts of this command"

/* `shard` is a record's index. A part for SHARD_NOBODY is returned, and refused after some time. It
 * runs with the client's user unless request->is_judged is set; then it needs no permissions. */
void fanout_add(struct fanout_step *step, uint8_t shard, const struct request *request);
/* The same for a part that the next step does not wait for if its shard is silent, or if it is a
 * read that takes fanout_patience_us(). It is then missing from `parts`, and may still run. */
void fanout_add_optional(struct fanout_step *step, uint8_t shard, const struct request *request);
uint64_t fanout_patience_us(const struct replica *replica);

/* From the best to the worst. */
enum readiness { SHARD_ANSWERS, SHARD_SILENT, SHARD_UNUSABLE, SHARD_GONE };
/* `shard` must not be SHARD_NOBODY. */
enum readiness fanout_readiness(struct replica *replica, uint8_t shard);

/* --- for the gateway -------------------------------------------------------------------------- */

/* Whether a command outside a transaction is a fan-out. */
bool fanout_is_needed(struct replica *replica, const struct request *request,
                      bool has_several_slots);
/* Whether a command would give a wrong result in a transaction, because that runs on one shard. */
bool fanout_is_refused_in_transaction(struct replica *replica, const struct request *request);
/* Requires fanout_is_needed(). */
struct fanout *fanout_create(struct replica *replica, const struct request *request);
/* Runs the next step of a unit with PLACE_FANOUT. Returns true if the unit has its reply. */
bool fanout_advance(struct replica *replica, struct unit *unit);
/* Gives up the optional parts at this route that should not be awaited any longer. */
void fanout_tend_route(struct replica *replica, const struct route *route);

/* --- the fan-outs ----------------------------------------------------------------------------- */

/* split.c */
extern const char split_refusal[];
bool split_is_refused(const struct replica *replica, const struct request *request);
struct fanout *split_create(struct replica *replica, const struct request *request);

/* walks.c */
bool walk_applies(struct replica *replica, const struct request *request, bool has_several_slots);
struct fanout *walk_create(struct replica *replica, const struct request *request);
/* Whether it would apply if the group had a shard state. */
bool walk_is_command(const struct request *request);
bool info_applies(struct replica *replica, const struct request *request, bool has_several_slots);
struct fanout *info_create(struct replica *replica, const struct request *request);

/* scripts.c */
bool script_load_applies(struct replica *replica, const struct request *request,
                         bool has_several_slots);
bool script_cache_applies(struct replica *replica, const struct request *request,
                          bool has_several_slots);
struct fanout *script_command_create(struct replica *replica, const struct request *request);
/* A preparation for a unit that got RETURN_NO_SCRIPT. */
struct fanout *script_supply_create(const struct unit *unit);

/* sharded.c */
bool sharded_applies(struct replica *replica, const struct request *request,
                     bool has_several_slots);
struct fanout *sharded_create(struct replica *replica, const struct request *request);

/* channel_counts.c */
bool channel_counts_apply(struct replica *replica, const struct request *request,
                          bool has_several_slots);
struct fanout *channel_counts_create(struct replica *replica, const struct request *request);
