/* catalogs.h: the invariants of the catalog (docs/internals/shards.md), which are checked in every
 * seed. In some seeds the operators and granting.c also keep changing it while slot 0 moves. Some
 * begin without one, like shards from an old release, and are upgraded one by one. */
#pragma once

#include "tests/simulator/shards/coordinator.h"

#define SLOT_0_HASH_TAG "{06S}"

/* These two depend only on the seed. */
bool catalogs_are_busy(const struct coordinator *coordinator);
bool catalogs_begin_apart(const struct coordinator *coordinator);

/* shard_config.requires_login. Until its upgrade, a group that begins apart claims a password that
 * its log lacks, which keeps it from sharing its catalog. */
bool catalogs_hold_back(void *node);
/* For each message between groups: makes such a group admit the sender of a MEET. */
void catalogs_adapt_message(const struct node *to, struct buffer *message);

struct catalogs *catalogs_create(struct world *world);
void catalogs_destroy(struct catalogs *catalogs);

/* For the operator. Writes a request, or returns false. */
bool catalogs_ask(struct world *world, const struct node *node, bool is_finishing,
                  struct buffer *out);
void catalogs_forget_request(struct world *world); /* before any other: it has got no reply */
void catalogs_take(struct world *world, const struct reply_value *value); /* each of its replies */
void catalogs_prefer_slot(struct world *world, uint16_t *slot);           /* 0, at random */
bool catalogs_are_shared(const struct coordinator *coordinator);          /* by all shards */

/* Whether a change that is sent to this group now must reach all shards. */
bool catalogs_take_changes(const struct world *world);
/* Whether this reply leaves open which shards have the change. */
bool catalogs_leave_in_doubt(const struct world *world, const struct reply_value *value);
/* Whether every other shard has listed this one from that moment of the history until now. A change
 * does not wait for any other. */
bool catalogs_have_awaited(const struct world *world, uint64_t since);

/* For each committed state, also of a group that has not joined. */
void catalogs_check(struct world *world, struct storages *storages);
/* Whether the two groups have the same users, functions and settings. */
bool catalogs_are_equal(const struct world *a, const struct world *b);
/* NULL if this shard has the same catalog as all others. */
const char *catalogs_unfinished(const struct world *world);
void catalogs_judge(struct world *world);
