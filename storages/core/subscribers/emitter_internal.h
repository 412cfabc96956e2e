/* emitter_internal.h: the emitter's life, for the storages as a whole; then its inside, shared by
 * the files that make it up: emitter.c (who listens to what), metadata.c, channel_slots.c,
 * emitter_saved.c (the same as bytes) and emitter_commands.c. */
#pragma once

#include "base/table.h"
#include "storages/core/subscribers/emitter.h"
#include "storages/core/subscribers/tap.h"

extern const struct command_family emitter_family;

struct subscriber_id {
    uint64_t origin, client;
};

/* A closed origin with more subscribers on a channel gets one SUBSCRIPTION_ORIGIN_LOST instead of a
 * SUBSCRIPTION_REMOVED for each. Otherwise one entry would produce subscribers times listeners
 * messages. */
enum { DEPARTURES_LISTED_MAX = 32 };

enum subscription_change {
    SUBSCRIPTION_ADDED,
    SUBSCRIPTION_REMOVED,
    SUBSCRIPTION_UPDATED,
    SUBSCRIPTION_ORIGIN_LOST, /* all subscribers with the origin of the event's subscriber */
};

/* A change to a subscription to a channel, other than a pattern or a sharded channel. */
struct subscription_event {
    enum subscription_change type;
    struct subscriber_id subscriber;
    struct bytes channel;
    struct bytes metadata; /* UPDATED: the new value */
};

/* `notify` may read the emitter, but not change it. Loading a snapshot does not call it. */
struct emitter_observer {
    void (*notify)(struct storages *storages, const struct subscription_event *event);
    struct storages *storages;
};

/* Every change of a subscription is mixed into *rolling_digest, which must outlive the emitter. */
struct emitter *emitter_create(uint64_t *rolling_digest, uint64_t hash_seed,
                               struct emitter_observer observer);
void emitter_destroy(struct emitter *emitter);
/* Everything, in array order. */
uint64_t emitter_digest(const struct emitter *emitter);
void emitter_check(const struct emitter *emitter);

/* All subscriptions with all their orders as bytes, for files: a zeroed walk begins, each call
 * appends about bytes_max bytes more. False when there was nothing left to append. */
struct emitter_walk {
    unsigned phase;
    uint32_t at, next;
};
bool emitter_save(const struct emitter *emitter, struct emitter_walk *walk, struct buffer *out,
                  size_t bytes_max);
/* Takes the pieces in their order into an emitter without subscriptions; then the end. False for
 * bytes that emitter_save() did not write: the emitter is good for emitter_destroy() only. */
bool emitter_load(struct emitter *emitter, struct bytes piece) MUST_USE;
bool emitter_load_end(const struct emitter *emitter) MUST_USE;

/* --- the inside ---------------------------------------------------------------------------- */

struct topic {
    struct table *subscribers; /* by id */
    /* A sharded channel is in its slot's list: the next one, and the pointer that points here. */
    struct topic *next_in_slot, **link_in_slot;
    /* Both are zero outside of emitter_remove_origin(). */
    uint32_t departures : 31, omits_departures : 1;
    uint32_t size;
    char name[];
};

struct subscriber {
    struct subscriber_id id;
    struct table *topics[TOPIC_KINDS]; /* by name */
    struct table *metadata;            /* by channel name (metadata.c); NULL if there is none */
};

/* Many programs subscribe for each request, and creating the tables would be a large part of the
 * cost. So small ones are used again. They are empty, and no part of the state. */
struct spare_tables {
    struct table *at[192];
    uint32_t count;
};

/* A channel with this prefix gets the subscription events of the channel that follows it. */
#define EVENT_CHANNEL_PREFIX BYTES("__pubsub__:")

struct emitter {
    uint64_t *rolling_digest; /* lent */
    uint64_t hash_seed;
    struct emitter_observer observer;
    struct origin_lookup origin_lookup;
    struct publish_relay relay;
    struct emitter_tap tap;
    struct table *topics[TOPIC_KINDS]; /* by name */
    struct table *subscribers;
    struct topic **slots; /* each slot's list; node-local; NULL until there is a sharded channel */
    bool has_script_publisher; /* node-local */
    uint32_t event_channels;   /* of topics[TOPIC_CHANNEL]: those with EVENT_CHANNEL_PREFIX */
    struct spare_tables spare_of_topics, spare_of_subscribers; /* by the kind of their entries */
};

/* Keys of the tables. */
struct bytes topic_key(const void *topic);
struct bytes subscriber_key(const void *subscriber);
/* NULL: nobody with this id listens to anything. */
struct subscriber *subscriber_find(const struct emitter *emitter, struct subscriber_id id);
/* How much it listens to of this kind. `subscriber` may be NULL. */
uint32_t subscriber_count(const struct subscriber *subscriber, enum topic_kind kind);
uint32_t subscriber_count_all(const struct subscriber *subscriber);

/* What is there already stays; without the other side of it, for files. */
struct topic *topic_open(struct emitter *emitter, enum topic_kind kind, struct bytes name);
struct subscriber *subscriber_open(struct emitter *emitter, struct subscriber_id id);

void emitter_subscribe(struct emitter *emitter, struct subscriber_id id, enum topic_kind kind,
                       struct bytes name);
/* The subscriber listens to the topic; either may be gone afterwards. */
void emitter_unsubscribe(struct emitter *emitter, struct subscriber *subscriber,
                         enum topic_kind kind, struct topic *topic);

/* --- channel_slots.c -------------------------------------------------------------------------- */

void channel_slots_add(struct emitter *emitter, struct topic *channel);
void channel_slots_remove(struct topic *channel);

/* --- metadata.c ------------------------------------------------------------------------------- */

enum { METADATA_BYTES_MAX = 4096 };

/* Empty until it is set. The bytes are valid until the subscription changes. */
struct bytes metadata_get(const struct subscriber *subscriber, const struct topic *channel);
/* Copies the value; an empty value frees the old one. The subscriber must subscribe to the channel.
 * Neither digests nor announces the change: see emitter_set_metadata(). */
void metadata_store(const struct emitter *emitter, struct subscriber *subscriber,
                    const struct topic *channel, struct bytes value);
void metadata_clear(struct subscriber *subscriber);
/* An upper estimate of the memory for one value, equal on all nodes. */
uint64_t metadata_logical_size(struct bytes value);
void metadata_check(const struct subscriber *subscriber);

void emitter_set_metadata(struct emitter *emitter, struct subscriber *subscriber,
                          const struct topic *channel, struct bytes value);
