/* map_effects.h: the effects of commands on the hash under their first argument.
 *
 * Only HPEXPIREAT and HSETEX KEEPTTL are newer than Redis 7.0, and they are emitted only
 * for fields that have an expiry. Redis 8 and Valkey 9 both accept these forms. Each function does
 * nothing while effects are off. */
#pragma once

#include "storages/map/map_access.h"

/* HSET; each field is followed by its value. `keeps_deadlines`: unless it would clear an expiry. */
void map_effect_set(const struct map_write *write, struct field_list fields, bool keeps_deadlines);

/* These name the `count` fields in write->changed, which must have been collected. */
void map_effect_delete(const struct map_write *write, uint32_t count);
void map_effect_deadline(const struct map_write *write, uint32_t count, struct deadline deadline);
void map_effect_persist(const struct map_write *write, uint32_t count);
