/* forwarding.c: see forwarding.h. */
#include "storages/core/subscribers/forwarding.h"

#include "base/glob.h"
#include "storages/core/subscribers/emitter_internal.h"
#include "storages/core/subscribers/outbox.h"

void emitter_lend_tap(struct emitter *emitter, struct emitter_tap tap) {
    emitter->tap = tap;
}

const struct emitter_tap *emitter_tap(const struct emitter *emitter) {
    return &emitter->tap;
}

void emitter_add_sharded(struct emitter *emitter, uint64_t origin, uint64_t client,
                         struct bytes channel) {
    emitter_subscribe(emitter, (struct subscriber_id){origin, client}, TOPIC_SHARDED, channel);
}

void emitter_remove_sharded(struct emitter *emitter, uint64_t origin, uint64_t client,
                            struct bytes channel) {
    struct subscriber *subscriber =
        subscriber_find(emitter, (struct subscriber_id){origin, client});
    struct topic *topic =
        subscriber == NULL ? NULL : table_get(subscriber->topics[TOPIC_SHARDED], channel);
    if (topic != NULL) emitter_unsubscribe(emitter, subscriber, TOPIC_SHARDED, topic);
}

static void address_topic(const struct topic *topic, struct letter *letter,
                          void (*deliver)(void *context, const struct letter *letter),
                          void *context) {
    for (uint32_t i = 0; topic != NULL && i < table_size(topic->subscribers); i++) {
        const struct subscriber *subscriber = table_at(topic->subscribers, i);
        letter->client = subscriber->id.client;
        if (subscriber->id.origin == letter->origin) deliver(context, letter);
    }
}

void emitter_address_locally(const struct emitter *emitter, const struct letter *message,
                             void (*deliver)(void *context, const struct letter *letter),
                             void *context) {
    struct letter letter = *message;
    letter.kind = LETTER_MESSAGE;
    address_topic(table_get(emitter->topics[TOPIC_CHANNEL], letter.channel), &letter, deliver,
                  context);
    letter.kind = LETTER_PATTERN_MESSAGE;
    const struct table *patterns = emitter->topics[TOPIC_PATTERN];
    for (uint32_t i = 0; i < table_size(patterns); i++) {
        const struct topic *pattern = table_at(patterns, i);
        letter.pattern = topic_key(pattern);
        uint64_t steps = pattern_steps_allowed(letter.pattern, letter.channel);
        if (glob_match_within(letter.pattern, letter.channel, false, &steps))
            address_topic(pattern, &letter, deliver, context);
    }
}

static bool may_begin_with(enum topic_kind kind, struct bytes name, const char *prefix) {
    for (size_t i = 0; prefix[i] != '\0'; i++) {
        if (i == name.size) return false;
        char c = name.data[i];
        if (kind == TOPIC_PATTERN && (c == '*' || c == '?' || c == '[' || c == '\\')) return true;
        if (c != prefix[i]) return false;
    }
    return true;
}

bool topic_may_match_events(enum topic_kind kind, struct bytes name) {
    static const char *const prefixes[] = {"__keyspace@", "__keyevent@", "__subkeyspace",
                                           "__subkeyevent@"};
    for (size_t i = 0; kind != TOPIC_SHARDED && i < COUNT_OF(prefixes); i++)
        if (may_begin_with(kind, name, prefixes[i])) return true;
    return false;
}
