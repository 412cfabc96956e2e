/* feed_model.h: a consumer of a change feed that rebuilds database 0 from the entries, checks each
 * old value against what it has, and compares the result with the real database. For an entry that
 * has only an event it reads the key again, as an application would. */
#pragma once

#include "storages/keyspace/storages.h"

#define FEED_MODEL_KEY "\xfe feed"

struct feed_model;

/* Creates the feed in `leader`, whose database 0 must be empty. */
struct feed_model *feed_model_create(const struct command_registry *registry,
                                     struct storages *leader);
void feed_model_destroy(struct feed_model *model); /* NULL is allowed. */

/* Consumes the new entries and removes them from the stream. Not inside a transaction. Returns
 * NULL, or a description of the failure that is valid until the next call. */
const char *feed_model_follow(struct feed_model *model);
