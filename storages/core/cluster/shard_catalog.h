/* shard_catalog.h: a shard's part in the catalog, which is what all shards have in common. See
 * docs/internals/shards.md#the-catalog.
 *
 * The catalog's content (users, functions and settings) is stored where a single group has it. This
 * is the rest: its head, and the changes that this shard has requested from the home. */
#pragma once

#include "storages/core/cluster/shard_status.h"

/* Equal in all shards that have this version. Only the home changes it. */
struct catalog_head {
    struct catalog_version version;
    struct catalog_version content; /* the last one that changed the content */
    struct catalog_version first;   /* the one that began the sharing, or the last CLUSTER UNIFY */
    uint64_t first_hash;      /* a shard that is apart with this content may adopt the catalog */
    bool is_unified;          /* any shard that is apart adopts it */
    uint64_t modules_counter; /* of the last version that set `enabled-modules` */
    struct buffer goal;       /* of the balancing; empty if there is none */
    /* Lists of struct catalog_note, oldest first. */
    struct buffer receipts; /* key: a shard's id; number: its request's serial; text: the reply */
    struct buffer births;  /* key: a user's name; number: the counter of the version that made it */
    struct buffer repeats; /* catalog_repeats.h */
};

enum { CATALOG_REQUESTS_MAX = 256 };

struct catalog_request {
    uint64_t serial;
    int64_t queued_ms; /* log time */
    bool is_answered;
    struct buffer bytes; /* the command (catalog_changes.h), and later the home's reply */
};

struct shard_catalog {
    struct catalog_head head;
    uint64_t last_serial;
    uint32_t request_count;
    struct catalog_request requests[CATALOG_REQUESTS_MAX]; /* oldest first */
};

void catalog_head_clear(struct catalog_head *head);
void catalog_head_put(const struct catalog_head *head, struct buffer *out);
/* Into a zeroed head, which the caller clears even if the input is malformed. */
void catalog_head_take(struct wire *wire, struct catalog_head *head);

void shard_catalog_clear(struct shard_catalog *catalog);
bool shard_catalog_is_used(const struct shard_catalog *catalog);
void shard_catalog_put(const struct shard_catalog *catalog, struct buffer *out);
void shard_catalog_take(struct wire *wire, struct shard_catalog *catalog);

/* --- other shards ----------------------------------------------------------------------------- */

/* Whether that shard has a content of its own, and will not adopt this catalog. */
bool catalog_is_apart(const struct catalog_head *head, const struct shard_status *status);
/* Whether that shard should have the content of this version, and is not known to have it. */
bool catalog_is_lacked(const struct catalog_head *head, const struct shard_status *status,
                       struct catalog_version content);

/* --- notes ------------------------------------------------------------------------------------ */

struct catalog_note {
    struct bytes key;
    uint64_t number;
    struct bytes text;
};

void catalog_note_append(struct buffer *list, struct catalog_note note);
/* Takes the first note off `rest`, and lends its bytes. False at the end. */
bool catalog_note_next(struct bytes *rest, struct catalog_note *note);
void catalog_notes_remove(struct buffer *list,
                          bool (*is_removed)(const struct catalog_note *note, const void *context),
                          const void *context);
/* Removes the oldest notes until the list has at most `size` bytes. */
void catalog_notes_trim(struct buffer *list, size_t size);

/* --- requests --------------------------------------------------------------------------------- */

/* The highest serial of that shard which the home has carried out; 0 if none. */
uint64_t catalog_last_receipt(const struct catalog_head *head, struct bytes shard);
/* Returns its serial, or 0 if too many are waiting. It forgets old requests. */
uint64_t shard_catalog_enqueue(struct shard_catalog *catalog, struct bytes command, int64_t now_ms);
/* Answers the requests for which the head has a receipt. `shard` is this shard's id. */
void shard_catalog_collect_replies(struct shard_catalog *catalog, struct bytes shard);
/* NULL if it has been forgotten. */
const struct catalog_request *shard_catalog_find(const struct shard_catalog *catalog,
                                                 uint64_t serial);
void shard_catalog_forget_requests(struct shard_catalog *catalog);
