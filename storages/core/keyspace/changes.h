/* changes.h: how a command's changes reach the replication stream and the change feeds
 * (docs/internals/effects.md). While neither is in use, each function here costs one branch. */
#pragma once

#include "base/number.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/state.h"

static inline bool effects_are_on(const struct storages *storages) {
    return UNLIKELY(storages->effects.state.is_on);
}

static inline bool changes_are_tracked(const struct storages *storages) {
    return UNLIKELY(storages->effects.state.is_on | (storages->feeds.count > 0));
}

/* --- effects, for commands -------------------------------------------------------------------- */

/* Emits an effect whose arguments are `struct bytes`; they are evaluated only while effects are on.
 * Call it after the change, so that it follows the DEL of an expired key that the command met. The
 * command is then not emitted as given. */
#define EFFECT(call, ...)                                                                          \
    do {                                                                                           \
        if (!effects_are_on((call)->storages)) break;                                              \
        const struct bytes effect_arguments[] = {__VA_ARGS__};                                     \
        effect_add_all(effect_open((call), COUNT_OF(effect_arguments)), effect_arguments,          \
                       COUNT_OF(effect_arguments));                                                \
    } while (0)

/* Arguments for EFFECT(): a number, and an expiry as a Unix time in ms. */
#define EFFECT_INTEGER(value) effect_print_integer((char[NUMBER_TEXT_MAX]){0}, (value))
#define EFFECT_EXPIRY(call, deadline) EFFECT_INTEGER(effect_expiry_ms((call)->storages, (deadline)))
struct bytes effect_print_integer(char scratch[static NUMBER_TEXT_MAX], int64_t value);
int64_t effect_expiry_ms(const struct storages *storages, struct deadline deadline);

/* The same for `count` arguments that the caller adds (encoder.h). Requires that effects are on. */
struct effects *effect_open(struct command_call *call, uint64_t count);

/* For a command that repeats `bytes` of names in each of up to `count` effects. Call it before
 * changing anything; see work_allows() for false. */
bool effects_are_affordable(struct command_call *call, uint64_t count, uint64_t bytes) MUST_USE;

/* --- feeds, for commands ---------------------------------------------------------------------- */

/* Which feeds follow this key, as a mask of 1 << index. */
uint32_t changes_match_feeds(struct storages *storages, uint8_t db, struct bytes key);

/* NULL unless a feed follows the key. The command then passes each element that it changes to
 * feeds_add_element(), and keyspace_changed() completes the change. */
static inline struct feeds *changes_feeds_of(struct storages *storages, uint8_t db,
                                             struct bytes key) {
    if (LIKELY(storages->feeds.count == 0)) return NULL;
    return changes_match_feeds(storages, db, key) == 0 ? NULL : &storages->feeds;
}

/* The same in one call, for a command that changes a single element. */
static inline void changes_note_element(struct command_call *call, struct bytes key,
                                        struct feed_element element) {
    struct feeds *feeds = changes_feeds_of(call->storages, call->db, key);
    if (feeds != NULL) feeds_add_element(feeds, element);
}

/* --- for the keyspace, which skips these unless changes_are_tracked() ------------------------- */

/* meter_run(), followed by the row's effect and by the entries of the feeds. */
void changes_run(struct command_call *call);
/* Ends what a replica applies atomically, and what has one `tx` in a feed. */
void changes_commit(struct storages *storages);
/* The same after each key that the log expires. False if the feeds have caused so much work since
 * work_done() was `began` that the remaining keys have to wait for the next entry. */
bool changes_commit_expiry(struct storages *storages, uint64_t began) MUST_USE;

/* Whether feeds get the item's whole old and new value: that of a string or a JSON document. */
bool changes_feed_whole_value(const struct storages *storages, const struct item *item);
/* Before such a value is changed, deleted or created. `item` is NULL if the key is absent. */
void changes_note_old_string(struct storages *storages, uint8_t db, struct bytes key,
                             const struct item *item);

/* --- feeds, for key_change.c ------------------------------------------------------------------ */

void changes_note_event(struct command_call *call, struct bytes key, const char *event);
void changes_note_expired(struct storages *storages, uint8_t db, const struct item *item);
/* An event that no command causes. */
void changes_note_key(struct storages *storages, uint8_t db, struct bytes key, const char *event);
/* An event that only feeds have, such as "flushdb". */
void changes_note_database(struct storages *storages, uint8_t db, const char *name);

/* Adds the fields in subkeys.fields to the open effect. */
void effect_add_subkeys(struct effects *effects, struct bytes names);
