/* shard_recovery.h: the shard state of a group that is recovered from one of its nodes. See
 * docs/internals/membership.md#recovery-from-a-lost-quorum.
 *
 * The group becomes a new shard that keeps the keys, and records the old one as lost with itself as
 * the heir. It then gets its slots as after CLUSTER FORGET FORCE: when all other shards refuse the
 * old group, and have reported the slots that moved in entries which this node lacks. */
#pragma once

#include "storages/shards/shard_changes.h"

/* Offline, after the last entry. Requires a shard state. False, without a change, if there is no
 * room for another record. */
bool shards_recover(const struct shard_apply *apply, const struct shard_id *new_id) MUST_USE;

/* In the apply, before slots are inherited: deletes one portion of the keys of slots that belong to
 * others. False if more may remain. */
bool shards_delete_foreign_keys(struct storages *storages) MUST_USE;
