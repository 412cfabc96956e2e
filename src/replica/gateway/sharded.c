/* sharded.c: SSUBSCRIBE and SUNSUBSCRIBE for the channels of any shard.
 *
 * The owner of a channel's slot has the subscription under the gateway's origin. When the slot
 * moves, the gateway subscribes at the new owner, which first sends what the client has missed.
 *
 * The session's planned topics are what its client was confirmed. A planned channel without a
 * struct subscription dates from before cluster mode, and is under this node's own origin. */
#include "base/memory.h"
#include "base/table.h"
#include "src/replica/gateway/fanout.h"
#include "src/replica/gateway/listeners.h"

enum { REQUEST_BYTES = 256 << 10, PAUSE_MIN_US = 1000 };

struct subscriber {
    uint64_t id;
    struct table *channels; /* of struct subscription, by name; owned */
};

struct subscription {
    struct subscriber *subscriber;
    struct subscription *next_unsettled;
    bool is_listed;     /* among the unsettled ones */
    bool is_wanted;     /* by its client */
    bool is_confirmed;  /* to its client, which gets its messages */
    bool is_registered; /* at `shard` */
    bool is_sent;       /* to `shard`, and not answered */
    uint8_t shard;
    uint8_t hint;   /* where its slot is said to be; or SHARD_NOBODY */
    uint32_t epoch; /* with which its slot arrives there; 0: no message has to be made up for */
    uint64_t since_us, due_us; /* when it became unsettled, and when it may be sent again */
    size_t size;
    char name[];
};

/* --- the tables ------------------------------------------------------------------------------- */

static struct bytes id_of(const void *entry) {
    const struct subscriber *subscriber = entry;
    return bytes_of(&subscriber->id, sizeof(subscriber->id));
}

static struct bytes name_of(const void *entry) {
    const struct subscription *subscription = entry;
    return bytes_of(subscription->name, subscription->size);
}

static struct subscriber *find_subscriber(const struct replica *replica, uint64_t id) {
    const struct listeners *listeners =
        replica->gateway == NULL ? NULL : replica->gateway->listeners;
    if (listeners == NULL || listeners->subscribers == NULL) return NULL;
    return table_get(listeners->subscribers, bytes_of(&id, sizeof(id)));
}

static struct subscription *find(const struct replica *replica, uint64_t id, struct bytes name) {
    const struct subscriber *subscriber = find_subscriber(replica, id);
    return subscriber == NULL ? NULL : table_get(subscriber->channels, name);
}

static struct subscription *create(struct replica *replica, uint64_t id, struct bytes name) {
    struct listeners *listeners = listeners_of(replica);
    if (listeners->subscribers == NULL)
        listeners->subscribers = table_create(id_of, replica->config.hash_seed);
    struct subscriber *subscriber = find_subscriber(replica, id);
    if (subscriber == NULL) {
        subscriber = memory_allocate(sizeof(*subscriber));
        *subscriber = (struct subscriber){id, table_create(name_of, replica->config.hash_seed)};
        (void)table_add(listeners->subscribers, subscriber);
    }
    struct subscription *subscription = memory_allocate(sizeof(*subscription) + name.size);
    *subscription =
        (struct subscription){.subscriber = subscriber, .hint = SHARD_NOBODY, .size = name.size};
    if (name.size > 0) memcpy(subscription->name, name.data, name.size);
    (void)table_add(subscriber->channels, subscription);
    return subscription;
}

static void destroy(struct listeners *listeners, struct subscription *subscription) {
    struct subscriber *subscriber = subscription->subscriber;
    struct table *channels = subscriber->channels;
    memory_release(table_remove(channels, table_find(channels, name_of(subscription))));
    if (table_size(channels) > 0) return;
    table_destroy(channels);
    struct table *subscribers = listeners->subscribers;
    memory_release(table_remove(subscribers, table_find(subscribers, id_of(subscriber))));
}

void sharded_destroy(struct listeners *listeners) {
    struct table *subscribers = listeners->subscribers;
    while (subscribers != NULL && table_size(subscribers) > 0) {
        const struct subscriber *subscriber = table_at(subscribers, 0);
        destroy(listeners, table_at(subscriber->channels, 0));
    }
    table_destroy(subscribers);
    memory_release(listeners->subscribing);
}

/* --- changes of state ------------------------------------------------------------------------- */

static bool is_settled(const struct subscription *subscription) {
    return !subscription->is_sent && subscription->is_wanted == subscription->is_registered;
}

static void unsettle(struct replica *replica, struct subscription *subscription) {
    struct listeners *listeners = replica->gateway->listeners;
    listeners->has_work = true;
    subscription->since_us = subscription->due_us = replica->now.now_us;
    if (subscription->is_listed) return;
    subscription->is_listed = true;
    subscription->next_unsettled = listeners->unsettled;
    listeners->unsettled = subscription;
}

static void set_wanted(struct replica *replica, struct subscription *subscription, bool is_wanted) {
    if (subscription->is_wanted == is_wanted) return;
    subscription->is_wanted = is_wanted;
    subscription->epoch = 0;
    unsettle(replica, subscription);
}

static void set_registered(struct replica *replica, struct subscription *subscription,
                           bool is_registered) {
    if (subscription->is_registered == is_registered) return;
    struct listened_shard *shard = &replica->gateway->listeners->shards[subscription->shard];
    subscription->is_registered = is_registered;
    if (is_registered)
        shard->channels++;
    else
        shard->channels--;
    unsettle(replica, subscription);
}

/* Its client may have missed a message. One that still waits for its confirmation has not. */
static void note_gap(struct replica *replica, struct subscription *subscription) {
    subscription->epoch = 0;
    if (!subscription->is_confirmed || !subscription->is_wanted) return;
    subscription->is_confirmed = false;
    set_wanted(replica, subscription, false);
    struct session *session = replica_find_session(replica, subscription->subscriber->id);
    if (session != NULL) session_end_subscriber(replica, session);
}

bool sharded_has_subscriber(const struct replica *replica, const struct session *session) {
    return find_subscriber(replica, session->id) != NULL;
}

void sharded_forget(struct replica *replica, const struct session *session) {
    const struct subscriber *subscriber = find_subscriber(replica, session->id);
    for (uint32_t i = 0; subscriber != NULL && i < table_size(subscriber->channels); i++) {
        struct subscription *subscription = table_at(subscriber->channels, i);
        subscription->is_confirmed = false;
        set_wanted(replica, subscription, false);
    }
}

bool sharded_depart(struct replica *replica, const struct session *session) {
    const struct subscriber *subscriber = find_subscriber(replica, session->id);
    if (subscriber == NULL) return false;
    bool is_notified[SHARD_RECORDS_MAX] = {false}, has_any = false;
    for (uint32_t i = 0; i < table_size(subscriber->channels); i++) {
        const struct subscription *subscription = table_at(subscriber->channels, i);
        if (!subscription->is_registered || is_notified[subscription->shard]) continue;
        is_notified[subscription->shard] = has_any = true;
        struct route *route = route_to(replica, subscription->shard);
        if (route != NULL) blocking_send_departure(replica, route, session->id);
    }
    return has_any;
}

void sharded_end_subscribers(struct replica *replica, uint8_t shard, bool is_origin_lost) {
    const struct table *subscribers = replica->gateway->listeners->subscribers;
    for (uint32_t i = 0; i < table_size(subscribers); i++) {
        const struct subscriber *subscriber = table_at(subscribers, i);
        for (uint32_t k = 0; k < table_size(subscriber->channels); k++) {
            struct subscription *subscription = table_at(subscriber->channels, k);
            if (!subscription->is_registered || subscription->shard != shard) continue;
            note_gap(replica, subscription);
            if (is_origin_lost) set_registered(replica, subscription, false);
        }
    }
}

/* --- requests --------------------------------------------------------------------------------- */

static void prepare(struct replica *replica, struct subscription *subscription) {
    struct listeners *listeners = replica->gateway->listeners;
    uint64_t now_us = replica->now.now_us;
    if (replica_has_waited(replica, subscription->since_us, replica->config.silence_us))
        note_gap(replica, subscription);
    if (subscription->is_sent || is_settled(subscription)) return;
    if (!subscription->is_registered) {
        bool has_hint =
            subscription->hint != SHARD_NOBODY && route_to(replica, subscription->hint) != NULL;
        subscription->shard = has_hint ? subscription->hint
                                       : gateway_owner_of(replica, key_slot(name_of(subscription)));
    }
    if (now_us < subscription->due_us)
        listeners_wake_at(listeners, subscription->due_us);
    else if (subscription->shard != SHARD_NOBODY)
        listeners->shards[subscription->shard].has_requests = true;
}

void sharded_tend(struct replica *replica) {
    struct listeners *listeners = replica->gateway->listeners;
    bool is_served = replica_is_in_cluster_mode(replica);
    for (uint32_t i = 0; i < SHARD_RECORDS_MAX; i++) {
        listeners->shards[i].has_requests = false;
        if (!is_served && listeners->shards[i].channels > 0)
            sharded_end_subscribers(replica, (uint8_t)i, false);
    }
    for (struct subscription **at = &listeners->unsettled; *at != NULL;) {
        struct subscription *subscription = *at;
        if (subscription->is_sent && !listeners->shards[subscription->shard].is_asking)
            subscription->is_sent = false; /* Its request has failed. */
        prepare(replica, subscription);
        if (!is_settled(subscription)) {
            at = &subscription->next_unsettled;
            continue;
        }
        *at = subscription->next_unsettled;
        subscription->is_listed = false;
        if (!subscription->is_wanted) destroy(listeners, subscription);
    }
}

void sharded_put_requests(struct replica *replica, uint8_t shard, struct buffer *out) {
    struct subscription *subscription = replica->gateway->listeners->unsettled;
    for (; subscription != NULL && out->size < REQUEST_BYTES;
         subscription = subscription->next_unsettled) {
        if (subscription->shard != shard || replica->now.now_us < subscription->due_us) continue;
        subscription->is_sent = true;
        struct notice notice = {.kind =
                                    subscription->is_wanted ? NOTICE_SUBSCRIBE : NOTICE_UNSUBSCRIBE,
                                .client = subscription->subscriber->id,
                                .epoch = subscription->epoch,
                                .channel = name_of(subscription)};
        notice_put(&notice, out);
    }
}

/* --- answers ---------------------------------------------------------------------------------- */

static void take_hint(const struct replica *replica, struct subscription *subscription,
                      const struct notice *notice) {
    const struct shard_state *shards = storages_shards(replica->storages);
    subscription->hint = shards == NULL ? SHARD_NOBODY : shard_state_find(shards, &notice->owner);
}

/* The pause grows with the time waited, because each try costs the shard a log entry. With an
 * epoch, a shard that was certainly given the slot is asked until it has taken it. */
static void try_later(struct replica *replica, struct subscription *subscription,
                      const struct notice *notice) {
    uint64_t now_us = replica->now.now_us;
    uint64_t pause_us = PAUSE_MIN_US + (now_us - subscription->since_us) / 4;
    uint64_t pause_max_us = replica->config.shards.retry_us;
    subscription->due_us = now_us + (pause_us < pause_max_us ? pause_us : pause_max_us);
    if (subscription->epoch == 0) take_hint(replica, subscription, notice);
}

void sharded_take_notice(struct replica *replica, uint8_t shard, const struct notice *notice) {
    struct subscription *subscription = find(replica, notice->client, notice->channel);
    if (subscription == NULL || subscription->shard != shard) return;
    if (notice->kind != NOTICE_MOVED) subscription->is_sent = false;
    switch (notice->kind) {
    case NOTICE_SUBSCRIBE:
    case NOTICE_UNSUBSCRIBE:
        subscription->hint = SHARD_NOBODY;
        subscription->epoch = 0;
        set_registered(replica, subscription, notice->kind == NOTICE_SUBSCRIBE);
        break;
    case NOTICE_MOVED:
        take_hint(replica, subscription, notice);
        subscription->epoch = subscription->is_confirmed ? notice->epoch : 0;
        set_registered(replica, subscription, false);
        break;
    case NOTICE_MISSED:
        note_gap(replica, subscription);
        break;
    default:
        try_later(replica, subscription, notice);
    }
}

void sharded_deliver(struct replica *replica, const struct letter *message) {
    const struct subscription *subscription = find(replica, message->client, message->channel);
    struct session *session = replica_find_session(replica, message->client);
    if (subscription != NULL && subscription->is_confirmed && session != NULL &&
        session_has_planned(session, TOPIC_SHARDED, message->channel))
        session_deliver(replica, session, message);
}

bool sharded_intercept(struct replica *replica, struct session *session,
                       const struct letter *letter) {
    if (!replica_is_in_cluster_mode(replica)) return false;
    if (!session_has_planned(session, TOPIC_SHARDED, letter->channel) ||
        find(replica, session->id, letter->channel) != NULL)
        return true; /* The client has unsubscribed, which the log does not have yet. */
    if (letter->kind != LETTER_SHARDED_END) return false;
    struct notice moved = notice_of_move(replica, letter);
    struct subscription *subscription = create(replica, session->id, letter->channel);
    set_wanted(replica, subscription, true);
    subscription->is_confirmed = true;
    subscription->epoch = moved.epoch;
    take_hint(replica, subscription, &moved);
    return true;
}

/* --- the commands ----------------------------------------------------------------------------- */

struct sharded_command {
    struct fanout fanout;
    struct replica *replica;
    const struct unit *unit; /* of an SSUBSCRIBE, which owns this; or NULL */
    bool has_begun;
};

static void confirm(const struct fanout_step *step, const struct bytes *channel) {
    reply_push(step->reply, 3);
    reply_bulk_text(step->reply, step->request->command->name);
    if (channel == NULL) {
        reply_null(step->reply);
    } else {
        reply_bulk(step->reply, *channel);
        const struct bytes args[] = {step->request->args[0], *channel};
        struct request request = {.command = step->request->command, .args = args, .count = 2};
        session_plan_topics(step->replica, step->session, &request);
    }
    reply_integer(step->reply, session_subscriptions(step->session, TOPIC_SHARDED));
}

static bool is_overdue(const struct fanout_step *step) {
    return replica_is_overdue(step->replica, step->unit->parsed_us);
}

/* Returns the first channel's subscription that its shard has not confirmed, or NULL. */
static const struct subscription *want_channels(struct replica *replica,
                                                const struct session *session,
                                                const struct request *request) {
    const struct subscription *missing = NULL;
    for (uint32_t i = 1; i < request->count; i++) {
        struct bytes name = request->args[i];
        if (session_has_planned(session, TOPIC_SHARDED, name)) continue;
        struct subscription *subscription = find(replica, session->id, name);
        if (subscription == NULL) subscription = create(replica, session->id, name);
        set_wanted(replica, subscription, true);
        if (missing == NULL && !is_settled(subscription)) missing = subscription;
    }
    return missing;
}

static bool step_subscribe(struct fanout *fanout, struct fanout_step *step) {
    (void)fanout;
    struct replica *replica = step->replica;
    const struct subscription *missing = want_channels(replica, step->session, step->request);
    if (missing != NULL) {
        if (!is_overdue(step)) return false;
        const struct route *route = route_to(replica, missing->shard);
        bool was_refused = missing->due_us > missing->since_us; /* See try_later(). */
        bool has_no_owner = route == NULL || (was_refused && !route_is_unreachable(replica, route));
        reply_error(step->reply,
                    has_no_owner ? "CLUSTERDOWN Hash slot not served" : GATEWAY_UNREACHABLE);
        return true;
    }
    for (uint32_t i = 1; i < step->request->count; i++) {
        struct subscription *subscription =
            find(replica, step->session->id, step->request->args[i]);
        if (subscription != NULL) subscription->is_confirmed = subscription->is_wanted;
        confirm(step, &step->request->args[i]);
    }
    return true;
}

/* Nothing waits for this record, and its channel's letters are dropped meanwhile. */
static void leave_own_origin(const struct fanout_step *step, struct bytes name) {
    struct command_record fields = {.id = step->request->command->id,
                                    .flags = 2 | RECORD_OWED,
                                    .client = step->session->id,
                                    .user = RECORD_OF_NOBODY,
                                    .count = 1};
    batch_append(replica_open_batch(step->replica), &fields, &name, NULL);
}

/* Returns true while the channel's shard is about to remove the subscription. Waiting for that only
 * makes the count of a later SPUBLISH exact. */
static bool leave(const struct fanout_step *step, struct bytes name, bool is_first_step) {
    struct subscription *subscription = find(step->replica, step->session->id, name);
    if (subscription == NULL) {
        if (is_first_step && session_has_planned(step->session, TOPIC_SHARDED, name))
            leave_own_origin(step, name);
        return false;
    }
    set_wanted(step->replica, subscription, false);
    if (is_settled(subscription)) return false;
    const struct route *route = step->replica->gateway->routes[subscription->shard];
    return route != NULL && !route_is_unreachable(step->replica, route);
}

static void confirm_leaving(const struct fanout_step *step, struct bytes name) {
    struct subscription *subscription = find(step->replica, step->session->id, name);
    if (subscription != NULL) subscription->is_confirmed = false;
    confirm(step, &name);
}

static bool step_unsubscribe(struct fanout *fanout, struct fanout_step *step) {
    struct sharded_command *command = (struct sharded_command *)fanout;
    const struct request *request = step->request;
    const struct session *session = step->session;
    bool is_all = request->count == 1, waits = false;
    uint32_t count = is_all ? session_subscriptions(session, TOPIC_SHARDED) : request->count - 1;
    for (uint32_t i = 0; i < count; i++)
        waits |= leave(
            step, is_all ? session_planned_topic(session, TOPIC_SHARDED, i) : request->args[i + 1],
            !command->has_begun);
    command->has_begun = true;
    if (waits && !is_overdue(step)) return false;
    if (count == 0) confirm(step, NULL);
    for (uint32_t i = 0; i < count; i++)
        confirm_leaving(step, is_all ? session_planned_topic(session, TOPIC_SHARDED, 0)
                                     : request->args[i + 1]);
    return true;
}

void sharded_begin(struct replica *replica, struct session *session, struct unit *unit,
                   const struct request *request) {
    if (!command_begins_subscription(request->command)) {
        session_wait_for_last(session); /* It decides whether a RESP2 client stays subscribed. */
        return;
    }
    struct listeners *listeners = listeners_of(replica);
    if (listeners->subscribing == NULL)
        listeners->subscribing = memory_allocate_zeroed(SLOT_COUNT * sizeof(uint32_t));
    for (uint32_t i = 1; i < request->count; i++)
        listeners->subscribing[key_slot(request->args[i])]++;
    ((struct sharded_command *)unit->fanout)->unit = unit;
    unit->is_subscribing = true;
    (void)want_channels(replica, session, request);
}

bool sharded_awaits_slot(const struct replica *replica, uint16_t slot) {
    const uint32_t *subscribing = replica->gateway->listeners->subscribing;
    return subscribing != NULL && subscribing[slot] > 0;
}

/* Undoes sharded_begin(), except for the channels that were confirmed. */
static void end_subscribing(struct replica *replica, const struct unit *unit) {
    struct listeners *listeners = replica->gateway->listeners;
    struct command_record record = unit_first_record(unit);
    struct request_args args;
    struct bytes *names = request_args_init(&args, &record);
    command_record_arguments(&record, names);
    for (uint32_t i = 0; i < record.count; i++) {
        listeners->subscribing[key_slot(names[i])]--;
        struct subscription *subscription = find(replica, unit->client_id, names[i]);
        if (subscription != NULL && !subscription->is_confirmed)
            set_wanted(replica, subscription, false);
    }
    request_args_clear(&args);
    replica->gateway->has_resumed |= listeners->ordering.has_waiting;
}

static void release_command(struct fanout *fanout) {
    struct sharded_command *command = (struct sharded_command *)fanout;
    if (command->unit != NULL) end_subscribing(command->replica, command->unit);
    memory_release(command);
}

bool sharded_applies(struct replica *replica, const struct request *request,
                     bool has_several_slots) {
    (void)replica;
    (void)has_several_slots;
    return command_is_sharded_subscription(request->command);
}

struct fanout *sharded_create(struct replica *replica, const struct request *request) {
    bool ends = emitter_subscribing(request->command).ends;
    struct sharded_command *command = memory_allocate(sizeof(*command));
    *command = (struct sharded_command){
        .fanout = {.step = ends ? step_unsubscribe : step_subscribe, .release = release_command},
        .replica = replica};
    return &command->fanout;
}
