/* shadow.h: a model replica. It applies the replication stream of a struct storages in source mode,
 * and compares their contents. So it finds a command whose effect is missing or wrong.
 *
 * Functions return NULL, or a description of the failure that is valid until the next call. */
#pragma once

#include "storages/effects/effects.h"
#include "storages/keyspace/storages.h"

struct shadow;

/* Begins as a copy of `leader`, which must have effects on and be between two transactions. */
struct shadow *shadow_create(const struct command_registry *registry, struct storages *leader);
void shadow_destroy(struct shadow *shadow); /* NULL is allowed. */

/* False if the leader's stream has ended, if its clock offset has changed (even if it has changed
 * back), or if a setting differs that effects do not replicate. Create a new shadow then. The old
 * leader may be gone. */
bool shadow_can_follow(const struct shadow *shadow, const struct storages *leader);

/* Applies the effects since the last call and compares all keys, libraries and indexes. */
const char *shadow_follow(struct shadow *shadow, struct storages *leader);
/* Those effects as "SELECT 0; set a b"; long arguments are shortened. */
const char *shadow_effects(const struct shadow *shadow);

/* A hash of what a client can see of the value, whatever its encoding. */
uint64_t shadow_value_digest(const struct storages *storages, const struct item *item,
                             bool with_field_expiry);
