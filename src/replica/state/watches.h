/* watches.h: the keys that this node's clients watch, until their EXEC (WATCH).
 *
 * Each touch that this node applies (storages/core/watch/watched.h) is looked for here, so a
 * watch may last as long as it likes. EXEC carries a guard, which says the same for what this node
 * has not applied yet: every node checks it before it does the first command.
 *
 * Ownership: a watch is its session's and holds a copy of the key. Pure. */
#pragma once

#include "storages/core/watch/watched.h"

struct session;

struct watch {
    struct watch *next;                /* of the same session, the newest first */
    struct watch *in_bucket, **before; /* of those with the same hash, about: and who points here */
    struct session *session;
    struct watched_key watched; /* its key stands behind this struct */
};

struct watches { /* zeroed: none */
    struct watch **buckets;
    uint32_t bucket_count, count;
    uint64_t seen; /* touches that were looked at */
};
void watches_clear(struct watches *watches); /* No session watches any more. */

/* Looks at what was touched since the last time. */
void watches_catch_up(struct watches *watches, const struct storages *storages);
/* Nobody can tell what was touched: every watch counts as hit. */
void watches_lose(struct watches *watches, const struct storages *storages);

/* A key that the session watches already stays as it is. */
void watches_add(struct watches *watches, const struct storages *storages, struct session *session,
                 uint8_t db, struct bytes key);
void watches_remove(struct watches *watches, struct session *session);

/* The guard: its arguments as a record of the log has them. args[0] is how many touches there had
 * been (u64), each other one a watched key. If EXEC has conditions, their words follow the keys,
 * and args[0] ends with the number of these words (u32). `args` belongs to the caller to release,
 * with *text; it points into *text and into `conditions`. */
struct guard_conditions {
    const struct bytes *words;
    uint32_t count;
};
uint32_t guard_write(const struct session *session, const struct storages *storages,
                     struct guard_conditions conditions, struct bytes **args, struct buffer *text);
/* Its parts: args[0], and the argument for one key. */
enum { GUARD_KEY_HEAD = 2 /* database, flags */ };
void guard_write_head(uint64_t touches, struct guard_conditions conditions, struct buffer *out);
size_t guard_key_size(const struct watched_key *watched);
void guard_write_key(const struct watched_key *watched, struct buffer *out);
struct watched_key guard_read_key(struct bytes arg); /* It borrows from `arg`. */
bool guard_is_sound(const struct bytes *args, uint32_t count);
/* How many of a sound guard's last arguments are the words of conditions. */
uint32_t guard_condition_words(const struct bytes *args);
/* The first argument whose key was touched since; 0: the guard holds. */
uint32_t guard_find_hit(const struct storages *storages, const struct bytes *args, uint32_t count);
