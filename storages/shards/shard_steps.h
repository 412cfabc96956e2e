/* shard_steps.h: the apply of the entries that move slots. Each function reads the entry's fields,
 * and changes nothing unless they are complete and fit the state. It requires a shard state. */
#pragma once

#include "storages/shards/shard_entries.h"

void shard_step_freeze(const struct shard_apply *apply, struct wire *wire);
void shard_step_give(const struct shard_apply *apply, struct wire *wire);
void shard_step_abort(const struct shard_apply *apply, struct wire *wire);
void shard_step_done(const struct shard_apply *apply, struct wire *wire);
void shard_step_fail(const struct shard_apply *apply, struct wire *wire);

void shard_step_piece(const struct shard_apply *apply, struct wire *wire);
void shard_step_take(const struct shard_apply *apply, struct wire *wire);
void shard_step_drop(const struct shard_apply *apply, struct wire *wire);
