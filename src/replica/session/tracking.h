/* tracking.h: client-side caching, as the commands of src/server ask for it (CLIENT TRACKING).
 *
 * It is the client's node's own affair. The node notes which keys a client was shown, with the
 * reply that showed them, and tells it when it applies a change of one. It says "everything is
 * invalid" when it can't know: when a snapshot took the place of its state, and when it would have
 * no answer to a read for most of an election time-out. Then nothing that it shows counts as cached
 * until it would have one again. */
#pragma once

#include "resp/tracking_options.h"
#include "src/replica/state/session.h"

/* May also change what is on already; NULL: turns it off. */
void session_track(struct replica *replica, struct session *session,
                   const struct tracking_wish *wish);
/* Call after HELLO. */
void session_note_protocol(struct replica *replica, const struct session *session);
/* Invalidates all keys if the client has missed an invalidation and now uses RESP3. Call between
 * replies. */
void session_invalidate_missed(struct replica *replica, struct session *session);
/* Appends the prefixes that it hears of, as struct bytes, rising; lent until one of them changes.
 * Returns how many. */
uint32_t session_prefixes(const struct replica *replica, const struct session *session,
                          struct buffer *prefixes);

struct tracking_figures {
    uint64_t clients, keys, items, prefixes;
};
struct tracking_figures replica_tracking_figures(const struct replica *replica);
/* Above so many keys some are forgotten, and told to be invalid; 0: no limit. */
void replica_set_tracked_keys_max(struct replica *replica, uint64_t keys_max);
