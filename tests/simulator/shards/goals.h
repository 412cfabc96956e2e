/* goals.h: CLUSTER REBALANCE, DRAIN and cluster-rebalance on-join, in a part of the seeds.
 *
 * While the clients work, the operators start and cancel goals among their own migrations. After
 * the verdict on the clients, they write skewed data and pursue one more goal under faults. */
#pragma once

#include "tests/simulator/shards/coordinator.h"

struct goals *goals_create(const struct world_options *options);
/* In this seed, unless the groups have met before they could share a catalog. */
bool goals_are_wanted(const struct coordinator *coordinator);
/* For a group's configuration. */
uint64_t goals_sparse_bytes(uint64_t seed);

/* Writes a request of this group's operator. Returns false if there is none. */
bool goals_ask(struct world *world, bool is_finishing, struct buffer *out);
/* For each committed state: an order starts one job, no slot moves twice for one goal, and a drain
 * removes its shard. */
void goals_check(struct world *world, const struct shard_state *state);
/* NULL unless the group has an open goal, or an outdated one. */
const char *goals_unfinished(const struct world *world);

/* The stages of the last goal. */
bool goals_have_begun(const struct coordinator *coordinator);
void goals_begin(struct coordinator *coordinator);
bool goals_have_data(struct coordinator *coordinator);
void goals_pursue(struct coordinator *coordinator);
bool goals_are_reached(struct coordinator *coordinator);
/* Returns whether the data has grown during the goal, so that its result cannot be judged. */
bool goals_stop_writing(struct coordinator *coordinator);
void goals_ask_anew(struct coordinator *coordinator);
/* Requires a cluster at rest. Compares the goal's result with the true data. */
void goals_judge(struct coordinator *coordinator);
