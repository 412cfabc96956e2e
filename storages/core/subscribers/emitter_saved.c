/* emitter_saved.c: all subscriptions as bytes, for files: records of a tag and fields without gaps,
 * in the order of the phases:
 *   T kind, size of the name (u32), the name    a topic, in the order of its table
 *   S origin, client (u64)                      a subscriber, likewise
 *   L kind, topic's position (u32)              what the last subscriber listens to, in its order
 *   M kind, topic's, subscriber's position      who listens to a topic, in the topic's order
 *   D kind, topic's, subscriber's position,     a subscription's metadata, unless it is empty; from
 *     size of the value (u32), the value        feature level 9 on */
#include "storages/core/subscribers/emitter_internal.h"

/* First the topics of each kind, then the subscribers, then who listens to the topics, then the
 * metadata. */
enum {
    SAVE_SUBSCRIBERS = TOPIC_KINDS,
    SAVE_MEMBERS,
    SAVE_METADATA = SAVE_MEMBERS + TOPIC_KINDS,
    SAVE_PHASES,
};

static void save_topic(const struct topic *topic, int kind, struct buffer *out) {
    buffer_append_byte(out, 'T');
    buffer_append_byte(out, (char)kind);
    buffer_append_u32(out, topic->size);
    buffer_append_bytes(out, topic_key(topic));
}

static void save_link(const struct emitter *emitter, char tag, int kind, const struct topic *topic,
                      struct buffer *out) {
    buffer_append_byte(out, tag);
    buffer_append_byte(out, (char)kind);
    buffer_append_u32(out, table_find(emitter->topics[kind], topic_key(topic)));
}

/* The subscriber, or with `next` the next thing it listens to; false when that was all. */
static bool save_subscriber(const struct emitter *emitter, const struct subscriber *subscriber,
                            uint32_t next, struct buffer *out) {
    if (next == 0) {
        buffer_append_byte(out, 'S');
        buffer_append_bytes(out, subscriber_key(subscriber));
        return true;
    }
    uint32_t index = next - 1;
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        if (index < table_size(subscriber->topics[kind])) {
            save_link(emitter, 'L', kind, table_at(subscriber->topics[kind], index), out);
            return true;
        }
        index -= table_size(subscriber->topics[kind]);
    }
    return false;
}

static bool save_member(const struct emitter *emitter, int kind, const struct topic *topic,
                        uint32_t next, struct buffer *out) {
    if (next == table_size(topic->subscribers)) return false;
    struct bytes subscriber = subscriber_key(table_at(topic->subscribers, next));
    save_link(emitter, 'M', kind, topic, out);
    buffer_append_u32(out, table_find(emitter->subscribers, subscriber));
    return true;
}

static bool save_metadata(const struct emitter *emitter, const struct subscriber *subscriber,
                          uint32_t next, struct buffer *out) {
    const struct table *channels = subscriber->topics[TOPIC_CHANNEL];
    if (subscriber->metadata == NULL || next == table_size(channels)) return false;
    const struct topic *channel = table_at(channels, next);
    struct bytes value = metadata_get(subscriber, channel);
    if (value.size == 0) return true;
    save_link(emitter, 'D', TOPIC_CHANNEL, channel, out);
    buffer_append_u32(out, table_find(emitter->subscribers, subscriber_key(subscriber)));
    buffer_append_u32(out, (uint32_t)value.size);
    buffer_append_bytes(out, value);
    return true;
}

/* The entry `at` of the phase's table, or part `next` of it; false when it has no such part. */
static bool save_part(const struct emitter *emitter, unsigned phase, const void *entry,
                      uint32_t next, struct buffer *out) {
    if (phase == SAVE_SUBSCRIBERS) return save_subscriber(emitter, entry, next, out);
    if (phase == SAVE_METADATA) return save_metadata(emitter, entry, next, out);
    if (phase >= SAVE_MEMBERS)
        return save_member(emitter, (int)phase - SAVE_MEMBERS, entry, next, out);
    if (next == 0) save_topic(entry, (int)phase, out);
    return next == 0;
}

static const struct table *save_table(const struct emitter *emitter, unsigned phase) {
    if (phase == SAVE_SUBSCRIBERS || phase == SAVE_METADATA) return emitter->subscribers;
    return emitter->topics[phase < SAVE_SUBSCRIBERS ? phase : phase - SAVE_MEMBERS];
}

bool emitter_save(const struct emitter *emitter, struct emitter_walk *walk, struct buffer *out,
                  size_t bytes_max) {
    size_t start = out->size;
    while (walk->phase < SAVE_PHASES && out->size - start < bytes_max) {
        const struct table *table = save_table(emitter, walk->phase);
        if (walk->at == table_size(table)) {
            walk->phase++;
            walk->at = 0;
        } else if (save_part(emitter, walk->phase, table_at(table, walk->at), walk->next, out)) {
            walk->next++;
        } else {
            walk->at++;
            walk->next = 0;
        }
    }
    return out->size > start;
}

/* Takes `size` bytes off the front; false if there are fewer. */
static bool take_bytes(struct bytes *rest, size_t size, struct bytes *taken) {
    if (rest->size < size) return false;
    *taken = bytes_of(rest->data, size);
    *rest = bytes_slice(*rest, size, rest->size);
    return true;
}

static bool load_topic(struct emitter *emitter, int kind, struct bytes *rest) {
    struct bytes size, name;
    if (!take_bytes(rest, 4, &size) || !take_bytes(rest, load_u32(size.data), &name)) return false;
    if (table_get(emitter->topics[kind], name) != NULL) return false;
    topic_open(emitter, kind, name);
    return true;
}

static bool load_subscriber(struct emitter *emitter, struct bytes *rest) {
    struct bytes fields;
    if (!take_bytes(rest, 16, &fields)) return false;
    struct subscriber_id id = {load_u64(fields.data), load_u64(fields.data + 8)};
    if (subscriber_find(emitter, id) != NULL) return false;
    subscriber_open(emitter, id);
    return true;
}

static void *load_entry(const struct table *table, struct bytes *rest) {
    struct bytes position;
    if (!take_bytes(rest, 4, &position)) return NULL;
    uint32_t at = load_u32(position.data);
    return at < table_size(table) ? table_at(table, at) : NULL;
}

/* Adds unless it is there already. */
static bool load_into(struct table *table, struct bytes key, void *entry) {
    if (table_get(table, key) != NULL) return false;
    (void)table_add(table, entry);
    return true;
}

static bool load_listening(struct emitter *emitter, int kind, struct bytes *rest) {
    struct topic *topic = load_entry(emitter->topics[kind], rest);
    uint32_t subscribers = table_size(emitter->subscribers);
    if (topic == NULL || subscribers == 0) return false;
    struct subscriber *last = table_at(emitter->subscribers, subscribers - 1);
    return load_into(last->topics[kind], topic_key(topic), topic);
}

static bool load_member(struct emitter *emitter, int kind, struct bytes *rest) {
    struct topic *topic = load_entry(emitter->topics[kind], rest);
    struct subscriber *subscriber = load_entry(emitter->subscribers, rest);
    if (topic == NULL || subscriber == NULL) return false;
    if (table_get(subscriber->topics[kind], topic_key(topic)) != topic) return false;
    return load_into(topic->subscribers, subscriber_key(subscriber), subscriber);
}

static bool load_metadata(struct emitter *emitter, struct bytes *rest) {
    const struct topic *channel = load_entry(emitter->topics[TOPIC_CHANNEL], rest);
    struct subscriber *subscriber = load_entry(emitter->subscribers, rest);
    struct bytes size, value;
    if (channel == NULL || subscriber == NULL) return false;
    if (!take_bytes(rest, 4, &size) || !take_bytes(rest, load_u32(size.data), &value)) return false;
    if (value.size == 0 || value.size > METADATA_BYTES_MAX) return false;
    if (table_get(subscriber->topics[TOPIC_CHANNEL], topic_key(channel)) != channel) return false;
    if (metadata_get(subscriber, channel).size > 0) return false;
    metadata_store(emitter, subscriber, channel, value);
    return true;
}

bool emitter_load(struct emitter *emitter, struct bytes piece) {
    while (piece.size > 0) {
        struct bytes tag, kind;
        bool good = take_bytes(&piece, 1, &tag);
        if (good && tag.data[0] == 'S') {
            if (!load_subscriber(emitter, &piece)) return false;
            continue;
        }
        if (!take_bytes(&piece, 1, &kind) || (uint8_t)kind.data[0] >= TOPIC_KINDS) return false;
        switch (tag.data[0]) {
        case 'T':
            good = load_topic(emitter, kind.data[0], &piece);
            break;
        case 'L':
            good = load_listening(emitter, kind.data[0], &piece);
            break;
        case 'M':
            good = load_member(emitter, kind.data[0], &piece);
            break;
        case 'D':
            good = kind.data[0] == TOPIC_CHANNEL && load_metadata(emitter, &piece);
            break;
        default:
            good = false;
        }
        if (!good) return false;
    }
    return true;
}

/* Each link from topic to subscriber was found on the other side when it was read: so equal numbers
 * mean equal links. */
bool emitter_load_end(const struct emitter *emitter) {
    uint64_t links[TOPIC_KINDS] = {0};
    for (uint32_t i = 0; i < table_size(emitter->subscribers); i++) {
        const struct subscriber *subscriber = table_at(emitter->subscribers, i);
        if (subscriber_count_all(subscriber) == 0) return false;
        for (int kind = 0; kind < TOPIC_KINDS; kind++)
            links[kind] += table_size(subscriber->topics[kind]);
    }
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        for (uint32_t i = 0; i < table_size(emitter->topics[kind]); i++) {
            const struct topic *topic = table_at(emitter->topics[kind], i);
            if (table_size(topic->subscribers) == 0) return false;
            links[kind] -= table_size(topic->subscribers);
        }
    }
    return links[TOPIC_CHANNEL] == 0 && links[TOPIC_PATTERN] == 0 && links[TOPIC_SHARDED] == 0;
}
