/* publish.c: see publish.h. */
#include "storages/core/keyspace/publish.h"

#include <inttypes.h>

#include "base/glob.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/subscribers/emitter_internal.h"

static uint32_t address_all(struct storages *storages, const struct topic *topic,
                            const struct subscriber *except, struct bytes text) {
    struct outbox *outbox = &storages->outbox;
    uint32_t count = table_size(topic->subscribers);
    work_add(storages,
             COST_MESSAGE + text.size / 6 + count * (COST_RECIPIENT + cost_of_bytes(text.size)));
    uint64_t before = outbox->count;
    for (uint32_t i = 0; i < count; i++) {
        const struct subscriber *subscriber = table_at(topic->subscribers, i);
        if (subscriber != except)
            outbox_address(outbox, subscriber->id.origin, subscriber->id.client);
    }
    outbox_share_receivers(outbox, (uint32_t)(outbox->count - before));
    return count;
}

uint64_t emitter_publish_to(struct storages *storages, enum topic_kind kind, struct bytes channel,
                            struct bytes text) {
    struct outbox *outbox = &storages->outbox;
    const struct topic *topic = table_get(storages->emitter->topics[kind], channel);
    if (topic == NULL) return 0;
    outbox_write(outbox, kind == TOPIC_SHARDED ? LETTER_SHARDED_MESSAGE : LETTER_MESSAGE, channel,
                 text);
    return address_all(storages, topic, NULL, text);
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
        count += address_all(storages, pattern, NULL, text);
    }
    return count;
}

struct subscriber_id emitter_caller(const struct command_call *call) {
    struct ledger_holder id = ledgers_subscriber_of(
        &call->storages->ledgers, (struct ledger_holder){call->origin, call->client});
    return (struct subscriber_id){id.origin, id.client};
}

static bool is_only_for(const struct topic *topic, uint64_t origin) {
    for (uint32_t i = 0; topic != NULL && i < table_size(topic->subscribers); i++) {
        const struct subscriber *subscriber = table_at(topic->subscribers, i);
        if (subscriber->id.origin != origin) return false;
    }
    return true;
}

bool emitter_reaches_only(const struct storages *storages, struct bytes channel, uint64_t origin) {
    const struct table *patterns = storages->emitter->topics[TOPIC_PATTERN];
    for (uint32_t i = 0; i < table_size(patterns); i++) {
        const struct topic *pattern = table_at(patterns, i);
        uint64_t steps = 1 << 16; /* A pattern that needs more may count as no match. */
        if (!is_only_for(pattern, origin) &&
            glob_match_within(topic_key(pattern), channel, false, &steps))
            return false;
    }
    return is_only_for(table_get(storages->emitter->topics[TOPIC_CHANNEL], channel), origin);
}

bool emitter_has_script_publisher(const struct storages *storages) {
    return storages->emitter->has_script_publisher;
}

/* --- event channels --------------------------------------------------------------------------- */

static void publish_to_others(struct storages *storages, const struct topic *channel,
                              const struct subscriber *except, struct bytes text) {
    /* The outbox frees a message when it is taken, so it needs a recipient. */
    if (table_size(channel->subscribers) == 1 && table_at(channel->subscribers, 0) == except)
        return;
    outbox_write(&storages->outbox, LETTER_MESSAGE, topic_key(channel), text);
    (void)address_all(storages, channel, except, text);
}

static const struct topic *find_event_channel(const struct storages *storages,
                                              struct bytes channel) {
    struct buffer name = {0};
    buffer_append_bytes(&name, EVENT_CHANNEL_PREFIX);
    buffer_append_bytes(&name, channel);
    const struct topic *topic =
        table_get(storages->emitter->topics[TOPIC_CHANNEL], buffer_bytes(&name));
    buffer_clear(&name);
    return topic;
}

static void describe(const struct emitter *emitter, const struct subscription_event *event,
                     struct buffer *text) {
    static const char *const names[] = {[SUBSCRIPTION_ADDED] = "subscribe",
                                        [SUBSCRIPTION_REMOVED] = "unsubscribe",
                                        [SUBSCRIPTION_UPDATED] = "meta",
                                        [SUBSCRIPTION_ORIGIN_LOST] = "lost"};
    buffer_append_format(text, "%s %u", names[event->type],
                         emitter_node_of(emitter, event->subscriber.origin));
    if (event->type == SUBSCRIPTION_ORIGIN_LOST) return;
    buffer_append_format(text, " %" PRIu64, event->subscriber.client);
    if (event->type != SUBSCRIPTION_UPDATED) return;
    buffer_append_byte(text, ' ');
    buffer_append_bytes(text, event->metadata);
}

void event_channel_publish_subscription(struct storages *storages,
                                        const struct subscription_event *event) {
    if (storages->level < LEVEL_OF_REDIS_8 || storages->emitter->event_channels == 0) return;
    const struct topic *topic = find_event_channel(storages, event->channel);
    if (topic == NULL) return;
    struct buffer text = {0};
    describe(storages->emitter, event, &text);
    /* Messages follow the reply of the command. If the subscriber got its own event, that could
     * arrive after its UNSUBSCRIBE had ended RESP2's subscribed mode. */
    const struct subscriber *subject = subscriber_find(storages->emitter, event->subscriber);
    publish_to_others(storages, topic, subject, buffer_bytes(&text));
    buffer_clear(&text);
}

void event_channel_publish(struct storages *storages, struct bytes channel, struct bytes text) {
    if (storages->level >= LEVEL_OF_REDIS_8)
        (void)emitter_publish_to(storages, TOPIC_CHANNEL, channel, text);
}
