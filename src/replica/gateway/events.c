/* events.c: the keyspace events of other shards. A client subscribes on the ordinary path, which
 * also brings it published messages and the events of this node's shard. */
#include "base/table.h"
#include "src/replica/gateway/listeners.h"
#include "storages/core/structures/settings.h"
#include "storages/core/subscribers/forwarding.h"

bool events_are_requested(const struct request *request) {
    if (!command_begins_subscription(request->command)) return false;
    enum topic_kind kind = emitter_subscribing(request->command).kind;
    for (uint32_t i = 1; i < request->count; i++)
        if (topic_may_match_events(kind, request->args[i])) return true;
    return false;
}

static bool has_event_topic(const struct session *session, enum topic_kind kind) {
    for (uint32_t i = 0; i < session_subscriptions(session, kind); i++)
        if (topic_may_match_events(kind, session_planned_topic(session, kind, i))) return true;
    return false;
}

bool events_are_subscribed(const struct session *session) {
    return has_event_topic(session, TOPIC_PATTERN) || has_event_topic(session, TOPIC_CHANNEL);
}

bool events_are_enabled(const struct replica *replica) {
    return storages_settings(replica->storages)->notify_keyspace_events != 0;
}

/* A cluster client subscribes on every shard by itself. */
static void deliver(void *replica, const struct letter *letter) {
    struct session *session = replica_find_session(replica, letter->client);
    if (session != NULL && session->is_standalone) session_deliver(replica, session, letter);
}

void events_deliver(struct replica *replica, const struct letter *event) {
    if (replica->is_unloaded &&
        !replica_rolls_back(replica)) { /* It has no subscriptions while it reloads. */
        events_end_subscribers(replica);
        return;
    }
    struct letter message = *event;
    message.origin = replica->proposer.origin;
    emitter_address_locally(storages_emitter(replica->storages), &message, deliver, replica);
}

void events_end_subscribers(struct replica *replica) {
    if ((!replica->is_unloaded || replica_rolls_back(replica)) && !events_are_enabled(replica))
        return;
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        if (session->is_standalone && events_are_subscribed(session))
            session_end_subscriber(replica, session);
    }
}
