/* subkey_events.h: keyspace events that name the changed fields of a hash, which Redis calls
 * subkeys. The letters S, T, I and V of notify-keyspace-events each enable one kind of channel.
 *
 * A command publishes them directly after the ordinary event of the same name. While none of these
 * letters is set, each function costs one branch. */
#pragma once

#include "storages/keyspace/event_classes.h"
#include "storages/keyspace/state.h"

/* The fields of one event. Initialize with {0}. */
struct subkeys {
    struct buffer fields; /* each is a 32-bit size followed by its bytes */
};

static inline bool subkeys_are_wanted(const struct storages *storages) {
    return UNLIKELY((storages->settings.notify_keyspace_events & EVENTS_BY_SUBKEY) != 0);
}

/* Copies the field. */
static inline void subkeys_add(const struct storages *storages, struct subkeys *subkeys,
                               struct bytes field) {
    if (!subkeys_are_wanted(storages)) return;
    buffer_append_u32(&subkeys->fields, (uint32_t)field.size);
    buffer_append_bytes(&subkeys->fields, field);
}

/* Publishes the event if any field was added, and releases the fields. */
void subkeys_publish(struct storages *storages, uint8_t db, struct bytes key, const char *event,
                     struct subkeys *subkeys);

/* The arguments from `first` up to, but not including, `end`, in steps of `step`. */
struct subkey_arguments {
    uint32_t first, end, step;
};

/* For a command that changes every field that it names, in the hash of argument 1. */
static inline void subkeys_publish_arguments(struct command_call *call, const char *event,
                                             struct subkey_arguments fields) {
    if (!subkeys_are_wanted(call->storages)) return;
    struct subkeys subkeys = {0};
    for (uint32_t at = fields.first; at < fields.end; at += fields.step)
        subkeys_add(call->storages, &subkeys, call->args[at]);
    subkeys_publish(call->storages, call->db, call->args[1], event, &subkeys);
}
