/* shard_disputes.h: what follows when shards that are alive have removed each other with FORGET
 * FORCE. See docs/internals/shards.md. The two entries need LEVEL_OF_SHARD_STATUS. */
#pragma once

#include "storages/shards/shard_report.h"

/* --- a cycle of heirs ------------------------------------------------------------------------- */

/* Whether a lost shard has slots that no remaining shard would inherit, and this one may. */
bool shards_may_adopt(const struct shard_state *state);
/* SHARD_ENTRY_ADOPT: this shard becomes their heir. */
void shard_dispute_adopt(const struct shard_apply *apply, struct wire *wire);

/* --- two sides that serve the same slots ------------------------------------------------------ */

/* Whether this shard is neither forgotten nor lost, and all slots of lost shards are inherited. */
bool shards_have_taken_over(const struct shard_state *state);

enum dispute_verdict { DISPUTE_NONE, DISPUTE_WON, DISPUTE_LOST };
/* `rival` is from a shard that has declared this one lost. Both come to opposite verdicts. */
enum dispute_verdict shard_dispute_judge(const struct shard_state *state,
                                         const struct shard_report *rival);
/* SHARD_ENTRY_YIELD: if the verdict is still DISPUTE_LOST, this shard declares itself lost. */
void shard_dispute_yield(const struct shard_apply *apply, struct wire *wire);
