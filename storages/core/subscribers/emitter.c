/* emitter.c: topics (channels and the like) and subscribers, each knowing the other by a dense
 * table, so that subscribing, leaving and publishing cost what they touch. Orders are those of the
 * dense tables: equal on every node. */
#include "storages/core/subscribers/emitter.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/subscribers/emitter_internal.h"

struct bytes topic_key(const void *entry) {
    const struct topic *topic = entry;
    return bytes_of(topic->name, topic->size);
}

struct bytes subscriber_key(const void *entry) {
    const struct subscriber *subscriber = entry;
    return bytes_of(&subscriber->id, sizeof(subscriber->id));
}

struct emitter *emitter_create(uint64_t *rolling_digest, uint64_t hash_seed,
                               struct emitter_observer observer) {
    struct emitter *emitter = memory_allocate_zeroed(sizeof(*emitter));
    emitter->rolling_digest = rolling_digest;
    emitter->hash_seed = hash_seed;
    emitter->observer = observer;
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        emitter->topics[kind] = table_create(topic_key, hash_seed);
    emitter->subscribers = table_create(subscriber_key, hash_seed);
    return emitter;
}

/* --- one subscription ------------------------------------------------------------------------ */

static struct table *take_table(const struct emitter *emitter, struct spare_tables *spare,
                                table_key_function *key) {
    return spare->count > 0 ? spare->at[--spare->count] : table_create(key, emitter->hash_seed);
}

static void give_table(struct spare_tables *spare, struct table *table) {
    enum { SMALL_BYTES = 256 };
    if (spare->count < COUNT_OF(spare->at) && table_size(table) == 0 &&
        table_memory(table) <= SMALL_BYTES)
        spare->at[spare->count++] = table;
    else
        table_destroy(table);
}

static void clear_spare_tables(struct spare_tables *spare) {
    while (spare->count > 0)
        table_destroy(spare->at[--spare->count]);
}

static bool is_event_channel(enum topic_kind kind, const struct topic *topic) {
    struct bytes prefix = EVENT_CHANNEL_PREFIX;
    return kind == TOPIC_CHANNEL &&
           bytes_equal(bytes_slice(topic_key(topic), 0, prefix.size), prefix);
}

struct topic *topic_open(struct emitter *emitter, enum topic_kind kind, struct bytes name) {
    struct topic *topic = table_get(emitter->topics[kind], name);
    if (topic != NULL) return topic;
    topic = memory_allocate(sizeof(*topic) + name.size);
    *topic = (struct topic){.subscribers =
                                take_table(emitter, &emitter->spare_of_subscribers, subscriber_key),
                            .size = (uint32_t)name.size};
    if (name.size > 0) memcpy(topic->name, name.data, name.size);
    (void)table_add(emitter->topics[kind], topic);
    emitter->event_channels += is_event_channel(kind, topic);
    if (kind == TOPIC_SHARDED) channel_slots_add(emitter, topic);
    return topic;
}

struct subscriber *subscriber_find(const struct emitter *emitter, struct subscriber_id id) {
    return table_get(emitter->subscribers, bytes_of(&id, sizeof(id)));
}

struct subscriber *subscriber_open(struct emitter *emitter, struct subscriber_id id) {
    struct subscriber *subscriber = subscriber_find(emitter, id);
    if (subscriber != NULL) return subscriber;
    subscriber = memory_allocate(sizeof(*subscriber));
    subscriber->id = id;
    subscriber->metadata = NULL;
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        subscriber->topics[kind] = take_table(emitter, &emitter->spare_of_topics, topic_key);
    (void)table_add(emitter->subscribers, subscriber);
    return subscriber;
}

static void topic_release(struct emitter *emitter, struct topic *topic) {
    give_table(&emitter->spare_of_subscribers, topic->subscribers);
    memory_release(topic);
}

static void subscriber_release(struct emitter *emitter, struct subscriber *subscriber) {
    metadata_clear(subscriber);
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        give_table(&emitter->spare_of_topics, subscriber->topics[kind]);
    memory_release(subscriber);
}

static void take_out(struct table *table, struct bytes key) {
    uint32_t position = table_find(table, key);
    CHECK(position != TABLE_NONE);
    (void)table_remove(table, position);
}

uint32_t subscriber_count(const struct subscriber *subscriber, enum topic_kind kind) {
    return subscriber == NULL ? 0 : table_size(subscriber->topics[kind]);
}

uint32_t subscriber_count_all(const struct subscriber *subscriber) {
    uint32_t count = 0;
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        count += subscriber_count(subscriber, kind);
    return count;
}

static void note_change(struct emitter *emitter, struct subscriber_id id, enum topic_kind kind,
                        struct bytes name, bool added) {
    uint64_t value = hash_chain(id.origin, id.client);
    value = hash_chain(value, (uint64_t)kind * 2 + added);
    value = hash_chain(value, hash_bytes(name, 0));
    *emitter->rolling_digest = hash_chain(*emitter->rolling_digest, value);
}

static void announce(const struct emitter *emitter, enum subscription_change type,
                     struct subscriber_id id, const struct topic *channel) {
    struct subscription_event event = {
        .type = type, .subscriber = id, .channel = topic_key(channel)};
    emitter->observer.notify(emitter->observer.storages, &event);
}

void emitter_subscribe(struct emitter *emitter, struct subscriber_id id, enum topic_kind kind,
                       struct bytes name) {
    struct subscriber *subscriber = subscriber_open(emitter, id);
    if (table_get(subscriber->topics[kind], name) != NULL) return;
    struct topic *topic = topic_open(emitter, kind, name);
    (void)table_add(subscriber->topics[kind], topic);
    (void)table_add(topic->subscribers, subscriber);
    note_change(emitter, id, kind, name, true);
    if (kind == TOPIC_CHANNEL) announce(emitter, SUBSCRIPTION_ADDED, id, topic);
}

/* Undoes this subscriber's share of count_departures(). */
static void announce_departure(const struct emitter *emitter, struct subscriber_id id,
                               struct topic *channel) {
    if (!channel->omits_departures) announce(emitter, SUBSCRIPTION_REMOVED, id, channel);
    if (channel->departures > 0 && --channel->departures == 0) channel->omits_departures = false;
}

static void topic_leave(struct emitter *emitter, enum topic_kind kind, struct topic *topic,
                        struct subscriber *subscriber) {
    note_change(emitter, subscriber->id, kind, topic_key(topic), false);
    if (kind == TOPIC_CHANNEL) {
        announce_departure(emitter, subscriber->id, topic);
        metadata_store(emitter, subscriber, topic, BYTES(""));
    }
    take_out(topic->subscribers, subscriber_key(subscriber));
    take_out(subscriber->topics[kind], topic_key(topic));
    if (table_size(topic->subscribers) > 0) return;
    take_out(emitter->topics[kind], topic_key(topic));
    if (kind == TOPIC_SHARDED) channel_slots_remove(topic);
    emitter->event_channels -= is_event_channel(kind, topic);
    topic_release(emitter, topic);
}

static void subscriber_release_if_idle(struct emitter *emitter, struct subscriber *subscriber) {
    if (subscriber_count_all(subscriber) > 0) return;
    take_out(emitter->subscribers, subscriber_key(subscriber));
    subscriber_release(emitter, subscriber);
}

void emitter_unsubscribe(struct emitter *emitter, struct subscriber *subscriber,
                         enum topic_kind kind, struct topic *topic) {
    topic_leave(emitter, kind, topic, subscriber);
    subscriber_release_if_idle(emitter, subscriber);
}

static void subscriber_leave_all(struct emitter *emitter, struct subscriber *subscriber) {
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        struct table *topics = subscriber->topics[kind];
        while (table_size(topics) > 0) {
            topic_leave(emitter, kind, table_at(topics, table_size(topics) - 1), subscriber);
        }
    }
    subscriber_release_if_idle(emitter, subscriber);
}

bool emitter_has_subscriber(const struct emitter *emitter, uint64_t origin, uint64_t client) {
    return subscriber_find(emitter, (struct subscriber_id){origin, client}) != NULL;
}

bool emitter_has_subscription(const struct emitter *emitter, uint64_t origin, uint64_t client,
                              enum topic_kind kind, struct bytes name) {
    const struct subscriber *subscriber =
        subscriber_find(emitter, (struct subscriber_id){origin, client});
    return subscriber != NULL && table_get(subscriber->topics[kind], name) != NULL;
}

bool emitter_subscription_at(const struct emitter *emitter, uint64_t origin, uint64_t client,
                             enum topic_kind kind, uint32_t index, struct bytes *name) {
    const struct subscriber *subscriber =
        subscriber_find(emitter, (struct subscriber_id){origin, client});
    if (index >= subscriber_count(subscriber, kind)) return false;
    *name = topic_key(table_at(subscriber->topics[kind], index));
    return true;
}

uint64_t emitter_logical_size(const struct emitter *emitter, uint64_t origin, uint64_t client) {
    enum { SUBSCRIPTION_BYTES = 128 };
    const struct subscriber *subscriber =
        subscriber_find(emitter, (struct subscriber_id){origin, client});
    uint64_t bytes = 0;
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        for (uint32_t i = 0; i < subscriber_count(subscriber, kind); i++) {
            const struct topic *topic = table_at(subscriber->topics[kind], i);
            bytes += SUBSCRIPTION_BYTES + (uint64_t)topic->size;
            if (kind == TOPIC_CHANNEL)
                bytes += metadata_logical_size(metadata_get(subscriber, topic));
        }
    }
    return bytes;
}

bool emitter_may_deliver(const struct emitter *emitter, struct bytes channel) {
    return table_size(emitter->topics[TOPIC_PATTERN]) > 0 ||
           table_get(emitter->topics[TOPIC_CHANNEL], channel) != NULL;
}

void emitter_remove_client(struct emitter *emitter, uint64_t origin, uint64_t client) {
    struct subscriber *subscriber =
        subscriber_find(emitter, (struct subscriber_id){origin, client});
    if (subscriber != NULL) subscriber_leave_all(emitter, subscriber);
}

static void count_departures(const struct emitter *emitter, const struct subscriber *subscriber) {
    const struct table *channels = subscriber->topics[TOPIC_CHANNEL];
    for (uint32_t i = 0; i < table_size(channels); i++) {
        struct topic *channel = table_at(channels, i);
        if (++channel->departures != DEPARTURES_LISTED_MAX + 1) continue;
        channel->omits_departures = true;
        announce(emitter, SUBSCRIPTION_ORIGIN_LOST, subscriber->id, channel);
    }
}

void emitter_remove_origin(struct emitter *emitter, uint64_t origin) {
    for (uint32_t at = 0; at < table_size(emitter->subscribers); at++) {
        const struct subscriber *subscriber = table_at(emitter->subscribers, at);
        if (subscriber->id.origin == origin) count_departures(emitter, subscriber);
    }
    for (uint32_t at = table_size(emitter->subscribers); at-- > 0;) {
        struct subscriber *subscriber = table_at(emitter->subscribers, at);
        if (subscriber->id.origin == origin) subscriber_leave_all(emitter, subscriber);
    }
}

void emitter_destroy(struct emitter *emitter) {
    if (emitter == NULL) return;
    for (uint32_t i = 0; i < table_size(emitter->subscribers); i++)
        subscriber_release(emitter, table_at(emitter->subscribers, i));
    table_destroy(emitter->subscribers);
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        for (uint32_t i = 0; i < table_size(emitter->topics[kind]); i++)
            topic_release(emitter, table_at(emitter->topics[kind], i));
        table_destroy(emitter->topics[kind]);
    }
    clear_spare_tables(&emitter->spare_of_topics);
    clear_spare_tables(&emitter->spare_of_subscribers);
    memory_release(emitter->slots);
    memory_release(emitter);
}

/* All orders count: they decide in which order messages are delivered. */
static uint64_t topics_digest(const struct table *topics, uint64_t chain) {
    chain = hash_chain(chain, table_size(topics));
    for (uint32_t i = 0; i < table_size(topics); i++) {
        const struct topic *topic = table_at(topics, i);
        chain = hash_chain(chain, hash_bytes(topic_key(topic), 0));
        for (uint32_t k = 0; k < table_size(topic->subscribers); k++)
            chain =
                hash_chain(chain, hash_bytes(subscriber_key(table_at(topic->subscribers, k)), 0));
    }
    return chain;
}

/* Leaves the chain unchanged without metadata, so that older snapshots keep their digests. */
static uint64_t metadata_digest(const struct subscriber *subscriber, uint64_t chain) {
    if (subscriber->metadata == NULL) return chain;
    const struct table *channels = subscriber->topics[TOPIC_CHANNEL];
    for (uint32_t i = 0; i < table_size(channels); i++)
        chain = hash_chain(chain, hash_bytes(metadata_get(subscriber, table_at(channels, i)), 0));
    return chain;
}

uint64_t emitter_digest(const struct emitter *emitter) {
    uint64_t chain = table_size(emitter->subscribers);
    for (uint32_t i = 0; i < table_size(emitter->subscribers); i++) {
        const struct subscriber *subscriber = table_at(emitter->subscribers, i);
        chain = hash_chain(chain, hash_bytes(subscriber_key(subscriber), 0));
        for (int kind = 0; kind < TOPIC_KINDS; kind++) {
            const struct table *topics = subscriber->topics[kind];
            for (uint32_t k = 0; k < table_size(topics); k++)
                chain = hash_chain(chain, hash_bytes(topic_key(table_at(topics, k)), 0));
        }
        chain = metadata_digest(subscriber, chain);
    }
    chain = topics_digest(emitter->topics[TOPIC_CHANNEL], chain);
    chain = topics_digest(emitter->topics[TOPIC_PATTERN], chain);
    /* They came later: files without them keep their digest. */
    const struct table *sharded = emitter->topics[TOPIC_SHARDED];
    return table_size(sharded) == 0 ? chain : topics_digest(sharded, chain);
}

/* Every subscription is known to both sides, and none is kept that is empty. */
void emitter_check(const struct emitter *emitter) {
    table_check(emitter->subscribers);
    uint64_t subscriptions[TOPIC_KINDS] = {0};
    uint32_t event_channels = 0;
    for (uint32_t i = 0; i < table_size(emitter->subscribers); i++) {
        const struct subscriber *subscriber = table_at(emitter->subscribers, i);
        CHECK(subscriber_count_all(subscriber) > 0);
        metadata_check(subscriber);
        for (int kind = 0; kind < TOPIC_KINDS; kind++) {
            const struct table *topics = subscriber->topics[kind];
            subscriptions[kind] += table_size(topics);
            for (uint32_t k = 0; k < table_size(topics); k++) {
                const struct topic *topic = table_at(topics, k);
                CHECK(table_get(emitter->topics[kind], topic_key(topic)) == topic);
                CHECK(table_get(topic->subscribers, subscriber_key(subscriber)) == subscriber);
            }
        }
    }
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        table_check(emitter->topics[kind]);
        for (uint32_t i = 0; i < table_size(emitter->topics[kind]); i++) {
            const struct topic *topic = table_at(emitter->topics[kind], i);
            CHECK(table_size(topic->subscribers) > 0);
            CHECK(kind != TOPIC_SHARDED || *topic->link_in_slot == topic);
            CHECK(table_size(topic->subscribers) <= subscriptions[kind]);
            subscriptions[kind] -= table_size(topic->subscribers);
            event_channels += is_event_channel(kind, topic);
        }
        CHECK(subscriptions[kind] == 0);
    }
    CHECK(event_channels == emitter->event_channels);
}

uint32_t emitter_topics(const struct emitter *emitter, enum topic_kind kind) {
    return table_size(emitter->topics[kind]);
}

void emitter_lend_origins(struct emitter *emitter, struct origin_lookup lookup) {
    emitter->origin_lookup = lookup;
}

uint32_t emitter_node_of(const struct emitter *emitter, uint64_t origin) {
    const struct origin_lookup *lookup = &emitter->origin_lookup;
    return lookup->node_of == NULL ? 0 : lookup->node_of(lookup->origins, origin);
}

void emitter_lend_relay(struct emitter *emitter, struct publish_relay relay) {
    emitter->relay = relay;
}
