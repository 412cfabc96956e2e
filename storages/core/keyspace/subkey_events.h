/* subkey_events.h: keyspace events that name the changed fields of a hash, which Redis calls
 * subkeys. The letters S, T, I and V of notify-keyspace-events each enable one kind of channel.
 *
 * A hash command collects the changed fields, and publishes them directly after the ordinary event
 * of the same name. While none of these letters is set, each function costs one branch. */
#pragma once

#include "storages/core/structures/event_classes.h"
#include "storages/core/structures/settings.h"

struct feeds;

/* The fields of one event. */
struct subkeys {
    bool is_enabled;      /* also set by a command that needs the fields for its effect */
    struct feeds *feeds;  /* changes_feeds_of() the hash */
    struct buffer fields; /* each is a 32-bit size followed by its bytes */
};

static inline struct subkeys subkeys_init(const struct storages_settings *settings) {
    return (struct subkeys){.is_enabled =
                                (settings->notify_keyspace_events & EVENTS_BY_SUBKEY) != 0};
}

/* Copies the field. The caller must publish it later. */
static inline void subkeys_add(struct subkeys *subkeys, struct bytes field) {
    if (LIKELY(!subkeys->is_enabled)) return;
    buffer_append_u32(&subkeys->fields, (uint32_t)field.size);
    buffer_append_bytes(&subkeys->fields, field);
}

/* `rest` begins as the bytes of subkeys.fields. False at the end. */
static inline bool subkeys_take(struct bytes *rest, struct bytes *field) {
    if (rest->size == 0) return false;
    *field = bytes_slice(*rest, sizeof(uint32_t), load_u32(rest->data));
    *rest = bytes_slice(*rest, sizeof(uint32_t) + field->size, SIZE_MAX);
    return true;
}

/* The slow path of subkeys_publish(). */
void subkeys_publish_fields(struct storages *storages, uint8_t db, struct bytes key,
                            const char *event, struct subkeys *subkeys);

/* Publishes the event if any field was added, and releases the fields. `subkeys` can then collect
 * those of the next event. */
static inline void subkeys_publish(struct storages *storages, uint8_t db, struct bytes key,
                                   const char *event, struct subkeys *subkeys) {
    if (UNLIKELY(subkeys->fields.size > 0))
        subkeys_publish_fields(storages, db, key, event, subkeys);
}
