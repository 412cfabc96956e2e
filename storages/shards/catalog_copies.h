/* catalog_copies.h: how shards begin to share a catalog, and how one gets it from another. See
 * docs/internals/shards.md#the-catalog.
 *
 * A copy has the catalog's head (shard_catalog.h), and its content (catalog_content.h) with a size
 * (4). The size is 0 if the receiver has that content already. */
#pragma once

#include "storages/core/cluster/shard_state.h"
#include "storages/core/command/command.h"

/* Requires a shared catalog. `known` is the content's version that the receiver has. */
void catalog_copy_write(struct storages *storages, const struct command_registry *registry,
                        struct catalog_version known, struct buffer *out);

/* In the apply of JOIN. A malformed copy is ignored, like one that is not newer. */
void catalog_adopt(const struct command_call *call, struct bytes copy);
/* RAFT SHARDS CATALOG. Its argument has the sender's id (16), the content's hash that the receiver
 * must still have if it is apart (8), and a copy. */
void catalog_run_copy(const struct command_call *call, struct bytes argument);

/* In the apply: the home begins to share its content, if that has this hash. 0 stands for any. */
void catalog_begin_sharing(struct storages *storages, const struct command_registry *registry,
                           uint64_t hash);

/* RAFT SHARDS UNIFY <content> replaces the content, and has all shards adopt it. */
bool catalog_unifies(const struct command_call *call);
/* On the shard whose content it is. False after an error reply. */
bool catalog_may_unify(const struct command_call *call) MUST_USE;
/* On the home. It replies. */
void catalog_run_unify(const struct command_call *call, struct bytes content);
