/* events.h: keyspace events: who listens hears of each change of a key, in Redis's words.
 *
 * Every node tells the same: which classes are told is a setting of the cluster, and what happens
 * to a key follows from the log. Messages go through the outbox, as published ones do.
 *
 * Nothing here enters the rolling digest. */
#pragma once

#include "storages/keyspace/state.h"

/* `event` is the name in a row of events.c. Requires storages->listening. */
void events_tell(struct storages *storages, uint8_t db, struct bytes key, const char *event);
/* The setting has changed. */
void events_follow_setting(struct storages *storages);

/* The one hook for whatever happens to a key: costs a branch while nobody wants to hear of it. */
static inline void keyspace_signal(struct storages *storages, uint8_t db, struct bytes key,
                                   const char *event) {
    if (UNLIKELY(storages->listening)) events_tell(storages, db, key, event);
}
