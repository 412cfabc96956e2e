/* broadcasts.h: prefixes whose keys' changes some clients of this node want to hear of, whatever
 * they have read (CLIENT TRACKING … BCAST), and the keys that changed since they were last told.
 *
 * Ownership: copies of all names are kept here. Pure. */
#pragma once

#include "base/buffer.h"
#include "storages/core/structures/database_set.h"
#include "storages/core/subscribers/outbox.h"

struct table;

struct audience { /* who listens to one prefix */
    struct buffer prefix;
    uint64_t *clients; /* ids, in the order in which they came */
    uint32_t count, capacity;
};

struct changed_key {
    uint64_t client;               /* the only client that has changed it, or 0 */
    bool is_foreign;               /* it was changed only in other shards */
    struct database_set databases; /* in which it was changed */
    size_t size;
    char name[];
};
struct bytes changed_key_name(const void *key);

struct broadcasts { /* zeroed, but for the seed: none */
    uint64_t hash_seed;
    struct audience *audiences; /* by prefix, rising */
    uint32_t count, capacity;
    struct table *changed; /* of struct changed_key; NULL: none yet */
};
void broadcasts_clear(struct broadcasts *broadcasts);

void broadcasts_join(struct broadcasts *broadcasts, struct bytes prefix, uint64_t client);
void broadcasts_leave(struct broadcasts *broadcasts, uint64_t client); /* all of its prefixes */
bool audience_has(const struct audience *audience, uint64_t client);
bool bytes_begin_with(struct bytes bytes, struct bytes prefix);

/* Keeps the key of a LETTER_CHANGED for the next broadcast, if it matches a tracked prefix. */
void broadcasts_note(struct broadcasts *broadcasts, const struct letter *change, uint64_t client,
                     bool is_foreign);
/* What changed, by name, rising, for the caller to release; NULL: nothing did. */
struct changed_key **broadcasts_take(struct broadcasts *broadcasts, uint32_t *count);
