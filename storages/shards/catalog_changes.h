/* catalog_changes.h: the apply of a command that changes the catalog, from the shard that its
 * client uses to the home. See docs/internals/shards.md#the-catalog.
 *
 * A request has the user's name with a size (4), the command's id (2), the number of arguments (4),
 * and each of them with a size (4). An empty name means that no rules apply.
 *
 * The home's leader logs it as RAFT SHARDS CHANGE, whose argument has the sender's id (16), the
 * serial of its oldest request that is still wanted (8), this one's serial (8), and the request. */
#pragma once

#include "storages/core/command/command.h"

enum catalog_outcome {
    CATALOG_REPLIED, /* the reply is final */
    CATALOG_CHANGED, /* the reply is true as soon as all shards have this shard's content */
    CATALOG_QUEUED,  /* no reply yet: the request with this serial will get it */
};

/* Takes the place of storages_run() for a row with `changes_catalog`.
 * The reply is appended to `reply`, and not written to call->reply. */
enum catalog_outcome catalog_submit(const struct command_call *call, struct buffer *reply,
                                    uint64_t *serial);

/* The feature level at which a change would run: the lower of this shard's and the home's. */
uint32_t catalog_level(const struct storages *storages);

/* RAFT SHARDS CHANGE. It is ignored unless this is the home, and the request is the next one. */
void catalog_run_request(const struct command_call *call, struct bytes argument);
