/* set.h: a set of byte strings, one of the replicated storages.
 *
 * While all members are integers and few, they are an ascending list (Redis's intset: SMEMBERS
 * shows that order); otherwise, and for ever after, a dense table in the order of adding, where
 * deleting moves the last member into the hole. A small table is stored as a packed set
 * (packed_set.h). That is node-local: only its measured memory shows it.
 *
 * Pure: equal calls give equal sets on every node; the hash seed is node-local and shows nowhere.
 * Ownership: set_add() copies the member. Spans handed out are valid until the set next changes;
 * integers are printed into the caller's scratch. */
#pragma once

#include "base/bytes.h"
#include "base/number.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/keyspace.h"

struct set; /* Opaque: its fields live in set.c. */

/* What decides a set's form. */
struct set_limits {
    int64_t integers_max;
    int64_t packed_members_max, packed_size_max;
    uint64_t hash_seed;
};
struct set_limits set_limits_of(struct storages *storages);

struct set *set_create(void);
void set_destroy(struct set *set);           /* NULL is allowed. */
struct set *set_copy(const struct set *set); /* in the same form and order; without holes */

uint32_t set_size(const struct set *set);
bool set_is_integers(const struct set *set);

bool set_has(const struct set *set, struct bytes member);

/* False if it was a member already. Beyond integers_max integers the set becomes a table. */
bool set_add(struct set *set, struct bytes member, const struct set_limits *limits);
/* The same for a member that is no integer, with which an allocation begins. That becomes its
 * entry, which takes SET_ENTRY_OVERHEAD more bytes, or is freed. */
enum { SET_ENTRY_OVERHEAD = 4 };
bool set_adopt(struct set *set, char *allocation, size_t size, const struct set_limits *limits);

/* False if it was no member. leave_hole: the atomic unit goes on after this command, so its
 * position stays open until the unit's end (SAFETY 25). */
bool set_remove(struct set *set, struct bytes member, bool leave_hole);
bool set_has_holes(const struct set *set);

/* Positions run from 0 to set_span(); false at a hole. */
uint32_t set_span(const struct set *set);
bool set_at(const struct set *set, uint32_t position, struct bytes *member,
            char scratch[NUMBER_TEXT_MAX]);
/* As set_remove(), for the member at a position that is no hole. */
void set_remove_at(struct set *set, uint32_t position, bool leave_hole);

void set_check(const struct set *set);

/* --- the forms themselves: for files ------------------------------------------------------- */

/* The ascending list of a set of integers; NULL for a table. */
const struct integers *set_integers(const struct set *set);
/* A set of integers that owns this list from now on. */
struct set *set_of_integers(struct integers *integers);
/* An empty set that is a table already, in the form that suits this many members. */
struct set *set_create_for_strings(uint64_t expected, const struct set_limits *limits);

extern const struct item_class set_class;
extern const struct rdb_codec set_codec; /* rdb_codec.h */

extern const struct command_family set_family, set_algebra_family;

/* --- set_costs.c: what operations cost (storages/core/keyspace/costs.h) --- */

/* Finding one element by its name. The value may be NULL. */
uint64_t cost_of_set_lookup(const struct set *set);
/* Adding, moving or removing one member. */
uint64_t cost_of_set_change(const struct set *set);
