/* channel_slots.c: the sharded channels of each hash slot, so that a step of a migration visits
 * only the channels that it moves.
 *
 * The order of a list depends on when the node loaded a snapshot. Channels are therefore removed in
 * the order of the emitter's table, which is replicated. */
#include "base/memory.h"
#include "base/sort.h"
#include "storages/core/subscribers/emitter_internal.h"
#include "storages/core/subscribers/outbox.h"

void channel_slots_add(struct emitter *emitter, struct topic *channel) {
    if (emitter->slots == NULL)
        emitter->slots = memory_allocate_zeroed(SLOT_COUNT * sizeof(struct topic *));
    struct topic **head = &emitter->slots[key_slot(topic_key(channel))];
    channel->next_in_slot = *head;
    channel->link_in_slot = head;
    if (*head != NULL) (*head)->link_in_slot = &channel->next_in_slot;
    *head = channel;
}

void channel_slots_remove(struct topic *channel) {
    *channel->link_in_slot = channel->next_in_slot;
    if (channel->next_in_slot != NULL) channel->next_in_slot->link_in_slot = channel->link_in_slot;
}

static int compare_descending(const void *left, const void *right) {
    uint32_t a = load_u32(left), b = load_u32(right);
    return (a < b) - (a > b);
}

/* Frees the channel along with its last subscription. */
static void remove_channel(struct emitter *emitter, struct topic *channel, struct outbox *outbox) {
    for (uint32_t at = table_size(channel->subscribers); at-- > 0;) {
        struct subscriber *subscriber = table_at(channel->subscribers, at);
        uint32_t left = subscriber_count(subscriber, TOPIC_SHARDED) - 1;
        outbox_write(outbox, LETTER_SHARDED_END, topic_key(channel), bytes_of(&left, sizeof(left)));
        outbox_address(outbox, subscriber->id.origin, subscriber->id.client);
        emitter_unsubscribe(emitter, subscriber, TOPIC_SHARDED, channel);
    }
}

void emitter_remove_slots(struct emitter *emitter, struct slot_range range, struct outbox *outbox) {
    const struct table *channels = emitter->topics[TOPIC_SHARDED];
    if (table_size(channels) == 0) return;
    struct buffer positions = {0};
    for (uint32_t slot = range.first; slot <= range.last; slot++) {
        for (const struct topic *at = emitter->slots[slot]; at != NULL; at = at->next_in_slot)
            buffer_append_u32(&positions, table_find(channels, topic_key(at)));
    }
    if (positions.size == 0) return;
    /* A removal moves the table's last entry, which by then is not among the remaining ones. */
    size_t count = positions.size / sizeof(uint32_t);
    sort_least(positions.data, count, sizeof(uint32_t), count, compare_descending);
    for (size_t at = 0; at < positions.size; at += sizeof(uint32_t))
        remove_channel(emitter, table_at(channels, load_u32(positions.data + at)), outbox);
    buffer_clear(&positions);
}
