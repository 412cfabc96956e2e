/* balance.h: has the cluster rebalance or drain shards, and waits for it. The servers plan and move
 * the slots, so they go on if the program ends. There must be several shards.
 *
 * Every function goes on through the failure of any node. If it cannot, or if the goal is refused,
 * fails or is cancelled, the program ends with the reason and the next step. */
#pragma once

#include "src/admin/client/request.h"

struct balance_goal {
    const char *const *drained; /* shard IDs, ending with NULL. NULL for a rebalance */
    bool evicts;                /* a drain, or a rebalance by slots, may make shards evict keys */
    bool is_by_slots;           /* a rebalance gives equal numbers of slots, whatever their size */
};

/* Returns if no node is too old for a goal. The functions that take one begin with this. */
void balance_check_versions(const struct view *view);
/* Returns if the cluster would accept the goal. It changes nothing. */
void balance_check(const struct target *target, const struct view *view,
                   const struct balance_goal *goal);
/* The same, and prints what each shard would end with. */
void balance_show_plan(const struct target *target, const struct view *view,
                       const struct balance_goal *goal);

/* Sets the goal, or finds that it is set. */
void balance_start(const struct target *target, const struct view *view,
                   const struct balance_goal *goal);

/* The same, and then prints the progress until the goal has ended. After a drain, the remaining
 * shards have forgotten the drained ones. Returns NULL, or why the shards are still uneven. */
const char *balance_run(const struct target *target, const struct view *view,
                        const struct balance_goal *goal);

/* Ends the open rebalance or drain. False if there is none. */
bool balance_cancel(const struct target *target, const struct view *view);
