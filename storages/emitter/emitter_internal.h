/* emitter_internal.h: the emitter's life, for the storages as a whole; then its inside, shared by
 * the files that make it up: emitter.c (who listens to what), emitter_saved.c (the same as bytes)
 * and emitter_commands.c. */
#pragma once

#include "base/table.h"
#include "storages/emitter/emitter.h"

extern const struct command_family emitter_family;

/* Every change of a subscription is mixed into *rolling_digest, which must outlive the emitter. */
struct emitter *emitter_create(uint64_t *rolling_digest, uint64_t hash_seed);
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

struct subscriber_id {
    uint64_t origin, client;
};

struct topic {
    struct table *subscribers; /* by id */
    size_t size;
    char name[];
};

struct subscriber {
    struct subscriber_id id;
    struct table *topics[TOPIC_KINDS]; /* by name */
};

struct emitter {
    uint64_t *rolling_digest; /* lent */
    uint64_t hash_seed;
    struct table *topics[TOPIC_KINDS]; /* by name */
    struct table *subscribers;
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
