/* ledgers.h: how far the connections of `hamok agent` have run (docs/internals/agent.md).
 * Replicated state, apart from the fields that belong to kept_replies.h and kept_messages.h.
 *
 * This file knows no blocked clients; keyspace/waiters.c connects the two.
 *
 * Pure; owned by the storages. Times are log time. */
#pragma once

#include "resp/reply.h"
#include "storages/core/structures/growth_watch.h"
#include "storages/core/structures/ring.h"
#include "storages/core/subscribers/emitter.h"

enum { LEDGERS_MAX = 100 * 1000, LEDGER_EXPIRY_MS = 120 * 1000 };

/* In the emitter, a ledger's subscriptions have this bit and its id as their origin. So they belong
 * to no node, and outlast every holder. */
static const uint64_t ORIGIN_LEDGER = UINT64_C(1) << 63;

/* Recent messages to one user's ledgers: kept_messages.c. */
struct message_block {
    struct ring ring; /* first: it is cast to this struct */
    struct ledger_user *user;
    uint64_t serial;
    int64_t since_ms;
    struct buffer bytes;
    struct {
        uint64_t unit;
        const char *text; /* only compared */
        uint32_t offset;
    } last; /* its last body */
};

/* The totals of one user's ledgers. At a limit, the user with the most gives way. */
struct ledger_user {
    uint32_t number;
    uint32_t count;
    uint64_t detached_bytes; /* ledger_bytes() */
    size_t kept_bytes;
    struct message_block *block; /* its newest one, or NULL */
};

struct ledger_holder {
    uint64_t origin, client;
};

/* What this node has of a ledger's round. */
struct kept_replies {
    struct reply_guard guard; /* first: the guard is cast to this struct */
    struct ring ring;         /* by age; it is in no ring while a reply is being written */
    struct buffer replies;    /* of the bytes [0, offset) of the round */
    struct buffer undo;       /* loans_seal_note(); may be empty although the round has popped */
    size_t mark;              /* where the current reply begins, if it is written elsewhere */
    size_t counted_bytes;
    int64_t since_ms;
    bool is_lost;              /* `replies` is empty instead of complete */
    uint64_t earlier_messages; /* the ledger's number of messages when `replies` began */
    uint64_t last_message;     /* its place in a block; 0: it is not kept */
};

struct ledger {
    struct ring ring; /* first: it is cast to this struct */
    struct ledgers *ledgers;
    struct ledger_user *user;
    uint64_t id, epoch;
    struct ledger_holder holder; /* the last one if it is detached; origin 0: none */
    int64_t expires_ms;          /* 0 while it has a holder */
    uint64_t round;
    uint64_t changes;     /* of the round's replies: equal counts mean equal replies */
    uint64_t messages;    /* that its subscriptions have received */
    uint64_t topic_bytes; /* that its subscriptions took when it was last detached */
    uint32_t offset;
    uint32_t blocking_bytes; /* that its last record takes if it blocks; fixed while detached */
    bool is_single;          /* one record has run in the round */
    bool is_silent;          /* the last one has no reply */
    bool has_popped;         /* the single one has removed elements, and they are not lent */
    struct kept_replies kept;
};

struct ledgers {
    struct table *by_id, *by_holder, *users; /* NULL until the first ledger */
    uint64_t hash_seed;
    struct emitter *emitter; /* lent */
    uint32_t count, detached_count;
    uint64_t detached_bytes;
    struct ring held, detached; /* each in the order in which they became so */

    /* kept_replies.c */
    struct ring kept;
    size_t kept_bytes, kept_bytes_max;
    struct growth_watch *watch;
    struct ring blocks; /* by age */
    uint64_t last_block;
};

void ledgers_clear(struct ledgers *ledgers);
void ledgers_check(const struct ledgers *ledgers);

/* NULL if there is none. */
struct ledger *ledgers_find(const struct ledgers *ledgers, uint64_t id);
/* Also finds a detached ledger, by its last holder. */
struct ledger *ledgers_find_holder(const struct ledgers *ledgers, struct ledger_holder holder);

static inline bool ledger_is_held(const struct ledger *ledger) {
    return ledger->expires_ms == 0;
}

/* An estimate that is equal on all nodes. */
static inline uint64_t ledger_bytes(const struct ledger *ledger) {
    return 256 + (uint64_t)ledger->blocking_bytes + ledger->topic_bytes;
}

/* The origin and the client that its subscriptions have in the emitter. */
struct ledger_holder ledger_subscriber(const struct ledger *ledger);
/* The same for any client, which has its own unless it is a ledger's last holder. */
struct ledger_holder ledgers_subscriber_of(const struct ledgers *ledgers,
                                           struct ledger_holder client);
bool ledger_has_subscriptions(const struct ledger *ledger);
void ledger_end_subscriptions(struct ledger *ledger);
/* What a buffer of replies or messages takes in the allocator. The excess over its capacity would
 * otherwise count toward maxmemory. */
size_t kept_buffer_memory(const struct buffer *buffer);
size_t message_block_memory(const struct message_block *block);
void ledgers_drop_block(struct ledgers *ledgers, struct message_block *block);

/* The first of `held` or `detached`, or NULL. */
static inline struct ledger *ledgers_first(const struct ring *ring) {
    return (struct ledger *)ring->next;
}

/* The id must be new. The ledger has no holder yet, so ledger_hold() has to follow. */
struct ledger *ledgers_add(struct ledgers *ledgers, uint64_t id, uint32_t user);
void ledger_remove(struct ledger *ledger);
/* Requires a held ledger without kept replies. The former user's messages stay with that user. */
void ledger_change_user(struct ledger *ledger, uint32_t user);
/* Another ledger of this holder is detached, and forgets its holder. */
void ledger_hold(struct ledger *ledger, struct ledger_holder holder, int64_t now_ms);
/* It expires unless it gets a holder again. No effect on a detached one. */
void ledger_detach(struct ledger *ledger, int64_t now_ms);
void ledgers_detach_origin(struct ledgers *ledgers, uint64_t origin, int64_t now_ms);
/* The user with the most `detached_bytes`. Requires one. */
const struct ledger_user *ledgers_most_detached(const struct ledgers *ledgers);

/* --- files and digests ------------------------------------------------------------------------ */

uint64_t ledgers_digest(const struct ledgers *ledgers, uint64_t digest);
struct ledgers_walk { /* zeroed: at the beginning */
    const struct ring *last;
};
/* Appends about `bytes_max`; false if nothing was left. */
bool ledgers_save(const struct ledgers *ledgers, struct ledgers_walk *walk, struct buffer *out,
                  size_t bytes_max);
/* `piece` is untrusted. */
bool ledgers_load(struct ledgers *ledgers, struct bytes piece) MUST_USE;
