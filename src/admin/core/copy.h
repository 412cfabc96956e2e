/* copy.h: decisions about the cluster's copy of a Redis. `ours` is INFO of a data node, and
 * `theirs` is INFO of that Redis or Sentinel. */
#pragma once

#include "src/admin/core/address.h"

/* Both are NULL if there is no obstacle. The cause continues a sentence after the address. */
struct obstacle {
    const char *cause, *next;
};

/* 7.0.15 is 70015. */
int64_t copy_version(struct bytes theirs);
struct obstacle copy_source_obstacle(struct bytes theirs);
/* Whether min-replicas-to-write also stops the writes of scripts. */
bool copy_source_has_fence(struct bytes theirs);
/* The address of a Sentinel's master with this name, or of its only master if `name` is NULL. */
bool copy_find_master(struct bytes theirs, const char *name, struct address *address) MUST_USE;
/* False if the cluster follows no Redis. */
bool copy_source_address(struct bytes ours, struct address *address) MUST_USE;

/* Advances `theirs` to its next module, and gives that module's name. */
bool copy_next_module(struct bytes *theirs, struct bytes *name);
/* Its name in enabled-modules. Empty if Hamok has it built in, and NULL if Hamok lacks it. */
const char *copy_module_name(struct bytes name);
/* Whether Redis's value of a setting would change the cluster's behavior. */
bool copy_setting_differs(const char *name, const char *theirs, const char *ours);
/* A rough duration of a full sync. `delay` is Redis's repl-diskless-sync-delay. */
int64_t copy_sync_seconds(struct bytes theirs, struct bytes delay);

enum relative { RELATIVE_UNKNOWN, RELATIVE_REPLICA, RELATIVE_MASTER };

/* What has become of a server that Redis lists, or has listed, as a replica. `other` is its INFO,
 * and may be empty. Behind NAT, the address may lead to Redis itself or to any other server. */
enum relative copy_relative(struct bytes theirs, struct bytes other);

/* Whether following this address could delete a write that the Redis there lacks. `theirs` must be
 * newer than `ours`. */
bool copy_needs_discard(struct bytes ours, struct bytes theirs, const struct address *address);

enum copy_state {
    COPY_NONE,     /* the cluster accepts writes */
    COPY_SYNCING,  /* it waits for a full sync, or loads it */
    COPY_OTHER_ID, /* `theirs` is outdated, or Redis has restarted */
    COPY_BEHIND,
    COPY_COMPLETE, /* up to the offset in `theirs` */
    COPY_STOPPED,
    COPY_ONLY, /* stopped, because Redis may have lost its data */
};

enum copy_state copy_state(struct bytes ours, struct bytes theirs);
