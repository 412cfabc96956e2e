/* publish.c: see publish.h. */
#include "storages/keyspace/publish.h"

#include "storages/emitter/emitter_internal.h"
#include "storages/keyspace/costs.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/work.h"

static uint32_t address_all(struct storages *storages, const struct topic *topic,
                            struct bytes text) {
    struct outbox *outbox = &storages->outbox;
    uint32_t count = table_size(topic->subscribers);
    work_add(storages,
             COST_MESSAGE + text.size / 6 + count * (COST_RECIPIENT + cost_of_bytes(text.size)));
    for (uint32_t i = 0; i < count; i++) {
        const struct subscriber *subscriber = table_at(topic->subscribers, i);
        outbox_address(outbox, subscriber->id.origin, subscriber->id.client);
    }
    return count;
}

uint64_t emitter_publish_to(struct storages *storages, enum topic_kind kind, struct bytes channel,
                            struct bytes text) {
    struct outbox *outbox = &storages->outbox;
    const struct topic *topic = table_get(storages->emitter->topics[kind], channel);
    if (topic == NULL) return 0;
    outbox_write(outbox, kind == TOPIC_SHARDED ? LETTER_SHARDED_MESSAGE : LETTER_MESSAGE, channel,
                 text);
    return address_all(storages, topic, text);
}

uint64_t emitter_publish(struct storages *storages, struct bytes channel, struct bytes text) {
    struct outbox *outbox = &storages->outbox;
    uint64_t count = emitter_publish_to(storages, TOPIC_CHANNEL, channel, text);
    const struct table *patterns = storages->emitter->topics[TOPIC_PATTERN];
    for (uint32_t i = 0; i < table_size(patterns); i++) {
        const struct topic *pattern = table_at(patterns, i);
        if (!work_match_linear(storages, topic_key(pattern), channel)) continue;
        if (count == 0) outbox_write(outbox, LETTER_MESSAGE, channel, text);
        outbox_write_again(outbox, topic_key(pattern));
        count += address_all(storages, pattern, text);
    }
    return count;
}
