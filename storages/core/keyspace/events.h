/* events.h: keyspace events: who listens hears of each change of a key, in Redis's words.
 *
 * Every node tells the same: which classes are told is a setting of the cluster, and what happens
 * to a key follows from the log. Messages go through the outbox, as published ones do.
 *
 * Nothing here enters the rolling digest. */
#pragma once

#include "storages/core/keyspace/state.h"

/* `event` is the name in a row of events.c. Requires storages->listening. */
void events_tell(struct storages *storages, uint8_t db, struct bytes key, const char *event);
/* Whether the event's class is enabled and there is any subscription or a tap. */
bool events_are_wanted(const struct storages *storages, const char *event);
/* Publishes `text` on the channel __<kind>@<db>__:<name>. */
void events_publish(struct storages *storages, const char *kind, uint8_t db, struct bytes name,
                    struct bytes text);

/* Sends `overwritten`, and `type_changed` if the types differ; nothing if `before` is 0.
 * keyspace_put() and keyspace_put_record() call it. RENAME, COPY and RESTORE call it themselves,
 * because in Redis these events follow their own. */
void events_tell_overwritten(struct storages *storages, uint8_t db, struct bytes key,
                             enum item_type before, enum item_type after);
/* The type of the key that is about to be replaced; 0 if it is missing or events are disabled. */
enum item_type events_type_before(const struct storages *storages, uint8_t db, struct bytes key);

/* The setting has changed. */
void events_follow_setting(struct storages *storages);

/* For an event that is no change of its own, such as `new`; changes go through key_change.h. Costs
 * one branch while events are disabled. */
static inline void keyspace_signal(struct storages *storages, uint8_t db, struct bytes key,
                                   const char *event) {
    if (UNLIKELY(storages->listening)) events_tell(storages, db, key, event);
}
