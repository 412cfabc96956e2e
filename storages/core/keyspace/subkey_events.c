/* subkey_events.c: see subkey_events.h.
 *
 *     S   __subkeyspace@<db>__:<key>                <event>|<fields>
 *     T   __subkeyevent@<db>__:<event>              <size>:<key>|<fields>
 *     I   __subkeyspaceitem@<db>__:<key>\n<field>   <event>
 *     V   __subkeyspaceevent@<db>__:<event>|<key>   <fields>
 *
 * <fields> is a comma-separated list of <size>:<field>. */
#include "storages/core/keyspace/subkey_events.h"

#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/events.h"
#include "storages/core/keyspace/whole_databases.h"

/* Class I repeats the key for every field. This limit keeps that work linear in the request. */
enum { ITEM_CHANNEL_KEY_SIZE_MAX = 1024 };

struct subkey_event {
    struct storages *storages;
    uint8_t db;
    struct bytes key, name;
    struct bytes fields;       /* as in struct subkeys */
    struct buffer topic, text; /* the channel without its prefix, and the message */
};

static bool take_field(struct bytes *rest, struct bytes *field) {
    if (rest->size == 0) return false;
    *field = bytes_slice(*rest, sizeof(uint32_t), load_u32(rest->data));
    *rest = bytes_slice(*rest, sizeof(uint32_t) + field->size, SIZE_MAX);
    return true;
}

static void append_with_size(struct buffer *out, struct bytes text) {
    buffer_append_format(out, "%zu:", text.size);
    buffer_append_bytes(out, text);
}

static void append_fields(struct buffer *out, struct bytes rest) {
    for (struct bytes field; take_field(&rest, &field);) {
        append_with_size(out, field);
        if (rest.size > 0) buffer_append_byte(out, ',');
    }
}

/* Publishes what has been appended to `topic` and `text`, and empties them. */
static void send(struct subkey_event *event, const char *kind) {
    events_publish(event->storages, kind, event->db, buffer_bytes(&event->topic),
                   buffer_bytes(&event->text));
    event->topic.size = event->text.size = 0;
}

static void publish_by_key(struct subkey_event *event) {
    buffer_append_bytes(&event->topic, event->key);
    buffer_append_bytes(&event->text, event->name);
    buffer_append_byte(&event->text, '|');
    append_fields(&event->text, event->fields);
    send(event, "subkeyspace");
}

static void publish_by_name(struct subkey_event *event) {
    buffer_append_bytes(&event->topic, event->name);
    append_with_size(&event->text, event->key);
    buffer_append_byte(&event->text, '|');
    append_fields(&event->text, event->fields);
    send(event, "subkeyevent");
}

static void publish_by_field(struct subkey_event *event) {
    struct bytes key = event->key, rest = event->fields;
    if (key.size > ITEM_CHANNEL_KEY_SIZE_MAX) return;
    if (key.size > 0 && memchr(key.data, '\n', key.size) != NULL) return; /* It is the separator. */
    for (struct bytes field; take_field(&rest, &field);) {
        buffer_append_bytes(&event->topic, key);
        buffer_append_byte(&event->topic, '\n');
        buffer_append_bytes(&event->topic, field);
        buffer_append_bytes(&event->text, event->name);
        send(event, "subkeyspaceitem");
    }
}

static void publish_by_name_and_key(struct subkey_event *event) {
    buffer_append_bytes(&event->topic, event->name);
    buffer_append_byte(&event->topic, '|');
    buffer_append_bytes(&event->topic, event->key);
    append_fields(&event->text, event->fields);
    send(event, "subkeyspaceevent");
}

void subkeys_publish_fields(struct storages *storages, uint8_t db, struct bytes key,
                            const char *event, struct subkeys *subkeys) {
    bool is_wanted =
        events_are_wanted(storages, event) && !storages_key_is_leftover(storages, db, key);
    int64_t wanted = is_wanted ? storages->settings.notify_keyspace_events : 0;
    struct subkey_event published = {.storages = storages,
                                     .db = db,
                                     .key = key,
                                     .name = bytes_of_text(event),
                                     .fields = buffer_bytes(&subkeys->fields)};
    if (wanted & SUBKEYS_BY_KEY) publish_by_key(&published);
    if (wanted & SUBKEYS_BY_NAME) publish_by_name(&published);
    if (wanted & SUBKEYS_BY_FIELD) publish_by_field(&published);
    if (wanted & SUBKEYS_BY_NAME_AND_KEY) publish_by_name_and_key(&published);
    buffer_clear(&published.topic);
    buffer_clear(&published.text);
    buffer_clear(&subkeys->fields);
}
