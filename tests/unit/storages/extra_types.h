/* extra_types.h: two data types that exist only in the tests. They show that a type needs nothing
 * but its class, its codec and its commands.
 *
 * A tally is a hash table of counters with an RDB type of its own:
 *     TALLY.ADD key name          increments the counter and returns it
 * A book is a weight and a row of pages, stored as a value of the module "test-book":
 *     BOOK.SET key index text     replaces or appends a page, and returns the number of pages
 *     BOOK.GET key index */
#pragma once

#include "storages/core/keyspace/catalog.h"
#include "storages/core/keyspace/keyspace.h"

/* The highest numbers that an item can hold. */
#define ITEM_TALLY ((enum item_type)(ITEM_TYPE_MAX - 1))
#define ITEM_BOOK ((enum item_type)ITEM_TYPE_MAX)

extern const struct command_family extra_family;

/* The usual catalog with these two types. */
const struct storages_catalog *extra_catalog(void);
