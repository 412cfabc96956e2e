/* metadata.c: the value that PUBSUB SETMETA attaches to a subscription.
 *
 * Only non-empty values are stored, in a table per subscriber, so other subscriptions need no
 * memory for them. The order of that table is not state: digests and snapshots follow the order of
 * the subscriber's channels. */
#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/subscribers/emitter_internal.h"

struct metadata {
    const struct topic *channel; /* lent: the entry is removed before its subscription */
    size_t size;
    char value[];
};

static struct bytes metadata_key(const void *entry) {
    const struct metadata *metadata = entry;
    return topic_key(metadata->channel);
}

struct bytes metadata_get(const struct subscriber *subscriber, const struct topic *channel) {
    if (LIKELY(subscriber->metadata == NULL)) return BYTES("");
    const struct metadata *metadata = table_get(subscriber->metadata, topic_key(channel));
    return metadata == NULL ? BYTES("") : bytes_of(metadata->value, metadata->size);
}

static void remove_value(struct subscriber *subscriber, const struct topic *channel) {
    if (LIKELY(subscriber->metadata == NULL)) return;
    uint32_t position = table_find(subscriber->metadata, topic_key(channel));
    if (position != TABLE_NONE) memory_release(table_remove(subscriber->metadata, position));
    if (table_size(subscriber->metadata) == 0) metadata_clear(subscriber);
}

void metadata_store(const struct emitter *emitter, struct subscriber *subscriber,
                    const struct topic *channel, struct bytes value) {
    CHECK(value.size <= METADATA_BYTES_MAX);
    remove_value(subscriber, channel);
    if (value.size == 0) return;
    if (subscriber->metadata == NULL)
        subscriber->metadata = table_create(metadata_key, emitter->hash_seed);
    struct metadata *metadata = memory_allocate(sizeof(*metadata) + value.size);
    metadata->channel = channel;
    metadata->size = value.size;
    memcpy(metadata->value, value.data, value.size);
    (void)table_add(subscriber->metadata, metadata);
}

void metadata_clear(struct subscriber *subscriber) {
    if (subscriber->metadata == NULL) return;
    for (uint32_t i = 0; i < table_size(subscriber->metadata); i++)
        memory_release(table_at(subscriber->metadata, i));
    table_destroy(subscriber->metadata);
    subscriber->metadata = NULL;
}

uint64_t metadata_logical_size(struct bytes value) {
    enum { OVERHEAD_BYTES = 256 }; /* the entry's header, and the table if it is the first */
    return value.size == 0 ? 0 : OVERHEAD_BYTES + value.size;
}

void metadata_check(const struct subscriber *subscriber) {
    if (subscriber->metadata == NULL) return;
    table_check(subscriber->metadata);
    CHECK(table_size(subscriber->metadata) > 0);
    for (uint32_t i = 0; i < table_size(subscriber->metadata); i++) {
        const struct metadata *metadata = table_at(subscriber->metadata, i);
        CHECK(metadata->size > 0 && metadata->size <= METADATA_BYTES_MAX);
        CHECK(table_get(subscriber->topics[TOPIC_CHANNEL], metadata_key(metadata)) ==
              metadata->channel);
    }
}

void emitter_set_metadata(struct emitter *emitter, struct subscriber *subscriber,
                          const struct topic *channel, struct bytes value) {
    metadata_store(emitter, subscriber, channel, value);
    uint64_t change = hash_chain(subscriber->id.origin, subscriber->id.client);
    change = hash_chain(change, hash_bytes(topic_key(channel), 0));
    change = hash_chain(change, hash_bytes(value, 0));
    *emitter->rolling_digest = hash_chain(*emitter->rolling_digest, change);
    struct subscription_event event = {.type = SUBSCRIPTION_UPDATED,
                                       .subscriber = subscriber->id,
                                       .channel = topic_key(channel),
                                       .metadata = value};
    emitter->observer.notify(emitter->observer.storages, &event);
}
