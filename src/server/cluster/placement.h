/* placement.h: this node's place among its peers at start-up, from --cluster, --join, --announce
 * and the data directory. Names are resolved on other threads, and only where their text does not
 * decide. Each function returns false with one line in `error`. */
#pragma once

#include "src/server/peer/founding.h"
#include "src/server/state/server_state.h"

struct placement {
    struct founding_address list[RAFT_NODES_MAX]; /* --cluster, sorted; or the node of --join */
    uint32_t count;
    bool joins;                  /* by --join */
    uint32_t self;               /* position in --cluster, or FOUNDING_UNLISTED */
    struct founding_address own; /* under which an empty node asks to join */
    bool secret_required;        /* some address may be on another machine */
    bool list_differs;           /* from the members in the data directory */
    bool awaits_others;          /* it lists several nodes, and this one is the only member */
    /* A host that may be remote, if this node listens only on loopback; otherwise empty. */
    char remote_host[IDENTITY_HOST_SIZE];
};

/* Whether --cluster concerns other nodes: it has several addresses, or one that differs from
 * --announce, or one that other machines can use. */
bool placement_lists_peers(const struct config *config);
/* Checks the `cluster` that CONFIG SET has put into `wanted`: the next start must accept it, and
 * must not bootstrap another cluster if the data directory is lost. The list replaces `join`. */
bool placement_take_list(const struct server *server, struct config *wanted,
                         struct buffer *error) MUST_USE;
/* Finds the errors that waiting cannot cure. Does not run the event loop. */
bool placement_check(struct server *server, struct buffer *error) MUST_USE;
/* An empty node runs the event loop until it knows its own address, or until the process stops:
 * then the result is true and *placement is undefined. A member never waits for long.
 * --check-config does not wait either, and then placement->own may be unknown. */
bool placement_find(struct server *server, struct placement *placement,
                    struct buffer *error) MUST_USE;
