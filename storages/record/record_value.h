/* record_value.h: reading and changing the value of a string key, for the commands on strings. */
#pragma once

#include "storages/core/keyspace/keyspace.h"

/* The value as bytes: a compact integer is printed into `scratch`. */
enum { RECORD_SCRATCH_SIZE = 32 };
struct bytes record_bytes(const struct item *item, char scratch[RECORD_SCRATCH_SIZE]);

/* What a command passes to keyspace_changed() for a value that is one of its arguments. */
uint64_t record_value_detail(struct bytes value);

/* The value as an integer, 0 if `item` is NULL. False after an error reply. */
bool record_integer(struct command_call *call, const struct item *item, int64_t *value);

/* These store the result of an increment under argument 1, whose item is NULL if the key is
 * missing. They keep its expiry, send the keyspace event, and return the item's new address. */
struct item *record_store_integer(struct command_call *call, struct item *item, int64_t value);
struct item *record_store_float(struct command_call *call, struct item *item, struct bytes printed);

/* These send the keyspace event too, and invalidate `item`. record_persist() removes the expiry of
 * argument 1, if it has one. */
void record_set_deadline(struct command_call *call, struct bytes key, struct item *item,
                         struct deadline deadline);
void record_persist(struct command_call *call, struct item *item);

/* Emits the string at this key with its expiry, or DEL if the key is gone, as the effect of a
 * command that has changed it. */
void record_effect(struct command_call *call, struct bytes key);
