/* key_change.c: decides which consumers get a change of keys. See key_change.h.
 *
 * To add a cause, add a row to the table. To add a consumer, add a column and its functions. Data
 * that is derived from the keys, such as an index, needs neither: it is a struct key_observer. */
#include "storages/core/keyspace/key_change.h"

#include "storages/core/cluster/cut_state.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/catalog.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/events.h"
#include "storages/core/keyspace/subkey_events.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/whole_databases.h"

/* Where the cause is a constant, the compiler resolves the table and every test of the cause. */
#define SPECIALIZED static inline __attribute__((always_inline))

/* --- the table -------------------------------------------------------------------------------- */

enum consumer {
    EVENTS = 1, /* keyspace events */
    SUBKEYS,    /* keyspace events that name the fields of a hash */
    CACHES,     /* client-side caches: CLIENT TRACKING */
    WATCH,
    FEEDS,    /* change feeds */
    REPLICAS, /* the replication stream for Redis replicas */
    BLOCKED,  /* blocked clients */
    FROZEN,   /* slots whose copy is on its way to another shard */
    DIGEST,   /* the rolling digest */
    OBSERVER, /* struct key_observer */
    INDEXES,  /* the replicated state of search indexes: their last use, and the keys they skip */
    AGE,      /* the time of a key's last change, for the lrm eviction policies */
    CONSUMER_COUNT = AGE,
};

/* A row holds its consumers in calling order, four bits each, starting with the lowest bits. */
enum { STEP_BITS = 4, STEP_MASK = (1 << STEP_BITS) - 1 };
#define AT(step, consumer) ((uint64_t)(consumer) << STEP_BITS * (step) >> STEP_BITS)
#define ROW(events, subkeys, caches, watch, feeds, replicas, blocked, frozen, digest, observer,    \
            indexes, age)                                                                          \
    (AT(events, EVENTS) | AT(subkeys, SUBKEYS) | AT(caches, CACHES) | AT(watch, WATCH) |           \
     AT(feeds, FEEDS) | AT(replicas, REPLICAS) | AT(blocked, BLOCKED) | AT(frozen, FROZEN) |       \
     AT(digest, DIGEST) | AT(observer, OBSERVER) | AT(indexes, INDEXES) | AT(age, AGE))
#define _ 0 // NOLINT(bugprone-reserved-identifier): undefined again after the table

/* A row numbers its consumers in calling order, from 1 and without gaps; _ means not called.
 *
 * The rows are part of the released formats, except for OBSERVER and AGE: consumers mix into the
 * rolling digest, charge work, and send messages whose order clients see. The reasons for the gaps:
 *
 * - COMMAND, WITHIN: only some commands can unblock a client, so databases.c wakes it when a key
 *   other than a string is created or a stream is deleted, and stream commands when they add
 *   entries. Hash commands publish their own subkey events. The events `new`, `overwritten`,
 *   `type_changed` and `keymiss` are additional, and come directly from events.h.
 * - WITHIN, ENCODING: as in Redis, WATCH and caches ignore the state of a consumer group, and no
 *   client is notified of an encoding.
 * - EXPIRY, EXPIRY_REUSE, EMPTIED, SLOT_OUT: databases.c mixes each operation on a table into the
 *   digest, with the key's position.
 * - EXPIRY, EXPIRY_REUSE, FIELD_EXPIRY, EMPTIED: the copy of a frozen slot stays valid, because it
 *   contains the expiry times.
 * - EXPIRY_REUSE, EMPTIED: caches and WATCH get the COMMAND or FIELD_EXPIRY that goes with it.
 *   A replica deletes an emptied hash by itself.
 * - LOAD: no client can see the keys before SYNC_END, SLOT_IN or the end of the file.
 * - SLOT_OUT, SLOT_IN: a migration sends no keyspace event, and several shards have no feeds. WATCH
 *   gets the whole range with SLOTS_MOVED, which also covers absent keys.
 * - FLUSH, SWAP: replicas get the command. Caches get one FLUSH_END for all databases. They know
 *   keys only by name, and ignore SWAP as in Redis. In cluster mode, SWAP is only for whole
 *   databases, and GIVE checks that those are empty.
 * - RELOAD: it is node-local, so the replica itself resets its watchers, caches and readers.
 * - SLOTS_RELEASED: release_slots() redirects the blocked clients. */
/* clang-format off */
static const uint64_t consumers_of[] = {
    /*                            EVENTS    CACHES    FEEDS     BLOCKED   DIGEST    INDEXES
     *                            |    SUBKEYS   WATCH     REPLICAS  FROZEN    OBSERVER  AGE
     *                            |    |    |    |    |    |    |    |    |    |    |    | */
    [CHANGE_COMMAND]        = ROW(2,   _,   1,   6,   5,   4,   _,   3,   7,   8,   9,   10),
    [CHANGE_WITHIN]         = ROW(1,   _,   _,   _,   4,   3,   _,   2,   5,   6,   _,   7),
    [CHANGE_ENCODING]       = ROW(_,   _,   _,   _,   _,   _,   _,   _,   _,   1,   _,   _),
    [CHANGE_EXPIRY]         = ROW(1,   _,   4,   5,   3,   2,   _,   _,   _,   6,   _,   _),
    [CHANGE_EXPIRY_REUSE]   = ROW(1,   _,   _,   _,   3,   2,   _,   _,   _,   4,   _,   _),
    [CHANGE_FIELD_EXPIRY]   = ROW(1,   4,   5,   6,   3,   2,   _,   _,   7,   8,   _,   _),
    [CHANGE_EMPTIED]        = ROW(1,   _,   _,   _,   2,   _,   _,   _,   _,   3,   _,   _),
    [CHANGE_LOAD]           = ROW(_,   _,   _,   _,   _,   _,   _,   _,   _,   1,   _,   _),
    [CHANGE_SLOT_OUT]       = ROW(_,   _,   1,   _,   _,   2,   _,   _,   _,   3,   _,   _),
    [CHANGE_SLOT_IN]        = ROW(_,   _,   2,   _,   _,   4,   3,   _,   1,   5,   _,   _),
    [CHANGE_FLUSH]          = ROW(_,   _,   _,   3,   4,   _,   5,   1,   2,   6,   _,   _),
    [CHANGE_SWAP]           = ROW(_,   _,   _,   3,   1,   _,   4,   _,   2,   5,   _,   _),
    [CHANGE_RELOAD]         = ROW(_,   _,   _,   _,   _,   _,   _,   _,   _,   1,   _,   _),
    [CHANGE_FLUSH_END]      = ROW(_,   _,   1,   _,   _,   _,   _,   _,   _,   _,   _,   _),
    [CHANGE_SYNC_END]       = ROW(_,   _,   _,   _,   _,   _,   1,   _,   _,   _,   _,   _),
    [CHANGE_SLOTS_MOVED]    = ROW(_,   _,   2,   1,   _,   _,   _,   _,   3,   _,   _,   _),
    [CHANGE_SLOTS_RELEASED] = ROW(_,   _,   2,   1,   _,   _,   _,   _,   _,   _,   _,   _),
};
/* clang-format on */
#undef _

/* --- the consumers ---------------------------------------------------------------------------- */

SPECIALIZED bool is_in_use(const struct storages *storages, enum consumer consumer) {
    switch (consumer) {
    case EVENTS:
        return storages->listening;
    case CACHES:
        return storages->tells_changes;
    case WATCH:
        return storages->level >= LEVEL_OF_TOUCHES;
    case FEEDS:
        return storages->feeds.count > 0;
    case REPLICAS:
        return effects_are_on(storages);
    case BLOCKED:
        return storages->is_waited_for;
    case FROZEN:
        return storages->shards != NULL;
    case OBSERVER:
        return storages->observer != NULL;
    case INDEXES:
        return storages->indexes_follow_writes;
    case AGE:
        return storages->access.by_modification;
    case SUBKEYS:
    case DIGEST:
        return true;
    }
    return false;
}

/* Passing the member as a whole would make gcc build the struct in memory for every write. */
SPECIALIZED struct bytes key_of(const struct key_change *change) {
    return bytes_of(change->key.data, change->key.size);
}

SPECIALIZED bool is_of_one_key(const struct key_change *change) {
    return change->cause < CHANGE_FLUSH;
}

/* Computed before any consumer runs, because one hash of the key serves WATCH and the digest. */
struct hashes {
    uint64_t key;
    uint64_t command; /* what a command's change adds to the rolling digest */
};

SPECIALIZED struct hashes hashes_of(const struct storages *storages,
                                    const struct key_change *change) {
    if (change->cause == CHANGE_EXPIRY || change->cause == CHANGE_FIELD_EXPIRY)
        return (struct hashes){.key = watch_ring_hash(change->db, key_of(change))};
    if (change->cause != CHANGE_COMMAND && change->cause != CHANGE_WITHIN)
        return (struct hashes){0};
    uint64_t what = (uint64_t)change->call->command->id << 16 | (uint64_t)change->db << 8 |
                    (uint8_t)change->event[0];
    if (change->cause == CHANGE_WITHIN || !is_in_use(storages, WATCH))
        return (struct hashes){.command =
                                   hash_chain(hash_bytes(key_of(change), what), change->detail)};
    uint64_t key = watch_ring_hash(change->db, key_of(change));
    return (struct hashes){key, hash_chain(hash_chain(key, what), change->detail)};
}

SPECIALIZED void notify_caches(struct storages *storages, const struct key_change *change) {
    struct outbox *outbox = &storages->outbox;
    uint64_t origin = change->call == NULL ? 0 : change->call->origin;
    uint64_t client = change->call == NULL ? 0 : change->call->client;
    if (is_of_one_key(change)) {
        outbox_note_change(outbox, change->db, key_of(change), origin, client);
    } else if (change->cause == CHANGE_SLOTS_MOVED) {
        struct slot_range slots = change->slots;
        (void)outbox_note(outbox, LETTER_SLOTS, bytes_of(&slots, sizeof(slots)), origin, client);
    } else {
        (void)outbox_note(outbox, LETTER_FLUSHED, (struct bytes){0}, origin, client);
    }
}

SPECIALIZED void notify_watch(struct storages *storages, const struct key_change *change,
                              struct hashes hashes) {
    struct watch_ring *ring = &storages->touches;
    if (change->cause == CHANGE_EXPIRY)
        watch_ring_note_expiry(ring, hashes.key);
    else if (is_of_one_key(change))
        watch_ring_note_change(ring, hashes.key);
    else if (change->cause == CHANGE_FLUSH)
        watch_ring_note_flush(ring, change->db);
    else if (change->cause == CHANGE_SWAP)
        watch_ring_note_swap(ring, change->db, change->other_db);
    else
        watch_ring_note_slots(ring, change->slots);
}

SPECIALIZED void notify_feeds(struct storages *storages, const struct key_change *change) {
    switch (change->cause) {
    case CHANGE_COMMAND:
    case CHANGE_WITHIN:
        changes_note_event(change->call, key_of(change), change->event);
        break;
    case CHANGE_EXPIRY:
    case CHANGE_EXPIRY_REUSE:
        changes_note_expired(storages, change->db, change->item);
        break;
    case CHANGE_FLUSH:
        changes_note_database(storages, change->db, change->event);
        break;
    case CHANGE_SWAP:
        changes_note_database(storages, change->db, change->event);
        changes_note_database(storages, change->other_db, change->event);
        break;
    default:
        changes_note_key(storages, change->db, key_of(change), change->event);
    }
}

SPECIALIZED void notify_replicas(struct storages *storages, const struct key_change *change) {
    struct effects *effects = &storages->effects;
    switch (change->cause) {
    case CHANGE_EXPIRY:
    case CHANGE_EXPIRY_REUSE:
        effect_write(effects, change->db, (struct bytes[]){BYTES("DEL"), key_of(change)}, 2);
        break;
    case CHANGE_FIELD_EXPIRY:
        effect_begin(effects, change->db, 2 + change->detail);
        effect_add_all(effects, (struct bytes[]){BYTES("HDEL"), key_of(change)}, 2);
        effect_add_subkeys(effects, buffer_bytes(&change->fields->fields));
        break;
    case CHANGE_SLOT_OUT:
        /* Each key is committed by itself: one MULTI would make a replica buffer the whole step. */
        effect_write(effects, change->db, (struct bytes[]){BYTES("UNLINK"), key_of(change)}, 2);
        changes_commit(storages);
        break;
    case CHANGE_SLOT_IN:
        change->write_effect(change->context, change->item);
        break;
    default:
        storages->change_count++; /* changes_run() emits the command's effect when it has ended. */
    }
}

SPECIALIZED void notify_blocked(struct storages *storages, const struct key_change *change) {
    if (is_of_one_key(change))
        waiters_note_key(storages, change->db, key_of(change));
    else
        waiters_note_database(storages, change->db);
    if (change->cause == CHANGE_SWAP) waiters_note_database(storages, change->other_db);
}

/* A change of a frozen key makes the copy of its slot invalid. During the hold of a cut, a change
 * of any key does the same to the cut. */
SPECIALIZED void notify_frozen(struct storages *storages, const struct key_change *change) {
    if (UNLIKELY(storages->pause.mode != PAUSE_NONE) && cut_is_holding(storages->cuts))
        storages->cuts->hold.is_spoiled = true;
    if (UNLIKELY(change->db != 0) && storages_has_whole_databases(storages)) {
        if (whole_databases_are_frozen(storages)) shard_state_void_copy(storages->shards);
    } else if (change->cause == CHANGE_FLUSH) {
        shard_state_void_copy(storages->shards);
        if (change->db == 0 && storages->level >= LEVEL_OF_PORTIONS)
            shard_state_note_flush(storages->shards, storages->now_ms);
    } else if (!INJECTED(storages->planted_shards, SHARD_PLANTED_WRITE_WHILE_FROZEN)) {
        shard_state_note_change(storages->shards, key_of(change));
    }
}

SPECIALIZED void notify_digest(struct storages *storages, const struct key_change *change,
                               struct hashes hashes) {
    uint64_t slots = (uint64_t)change->slots.first << 16 | change->slots.last;
    switch (change->cause) {
    case CHANGE_FIELD_EXPIRY:
        storages_mix_digest(storages, hash_chain(hashes.key, change->detail));
        break;
    case CHANGE_SLOT_IN:
        storages_mix_digest(storages, keyspace_key_digest(change->item));
        break;
    case CHANGE_FLUSH:
        keyspace_mix_operation(storages, OPERATION_FLUSH, change->db, change->detail);
        break;
    case CHANGE_SWAP:
        keyspace_mix_operation(storages, OPERATION_SWAP, change->db, change->other_db);
        break;
    case CHANGE_SLOTS_MOVED:
        storages_mix_digest(storages, hash_chain(slots, change->detail));
        break;
    default:
        storages_mix_digest(storages, hashes.command);
    }
}

SPECIALIZED void notify_observer(struct storages *storages, const struct key_change *change) {
    for (struct key_observer *each = storages->observer; each != NULL; each = each->next) {
        if (is_of_one_key(change))
            each->key_changed(each, change->db, key_of(change));
        else
            each->database_changed(each, change->db);
        if (change->cause == CHANGE_SWAP) each->database_changed(each, change->other_db);
    }
}

SPECIALIZED void reset_age(struct storages *storages, const struct key_change *change) {
    struct item *item = keyspace_physical(storages, change->db, key_of(change));
    if (item != NULL) key_usage_begin(&storages->access, item);
}

/* --- announcing ------------------------------------------------------------------------------- */

SPECIALIZED void notify(struct storages *storages, enum consumer consumer,
                        const struct key_change *change, struct hashes hashes) {
    switch (consumer) {
    case EVENTS:
        events_tell(storages, change->db, key_of(change), change->event);
        break;
    case SUBKEYS:
        subkeys_publish(storages, change->db, key_of(change), change->event, change->fields);
        break;
    case CACHES:
        notify_caches(storages, change);
        break;
    case WATCH:
        notify_watch(storages, change, hashes);
        break;
    case FEEDS:
        notify_feeds(storages, change);
        break;
    case REPLICAS:
        notify_replicas(storages, change);
        break;
    case BLOCKED:
        notify_blocked(storages, change);
        break;
    case FROZEN:
        notify_frozen(storages, change);
        break;
    case DIGEST:
        notify_digest(storages, change, hashes);
        break;
    case OBSERVER:
        notify_observer(storages, change);
        break;
    case INDEXES:
        if (change->db == 0) storages->catalog->note_indexed_write(storages, key_of(change));
        break;
    case AGE:
        reset_age(storages, change);
        break;
    }
}

void keyspace_announce(struct storages *storages, const struct key_change *change) {
    struct hashes hashes = hashes_of(storages, change);
    for (uint64_t rest = consumers_of[change->cause]; rest != 0; rest >>= STEP_BITS)
        if (is_in_use(storages, rest & STEP_MASK))
            notify(storages, rest & STEP_MASK, change, hashes);
}

/* --- commands --------------------------------------------------------------------------------- */

/* Every write comes through here, so these loops over a row are unrolled at compile time. */

SPECIALIZED enum consumer consumer_at(enum change_cause cause, unsigned index) {
    return consumers_of[cause] >> STEP_BITS * index & STEP_MASK;
}

/* Those that a server with the default settings has. */
SPECIALIZED bool is_usual(enum consumer consumer) {
    return consumer == WATCH || consumer == DIGEST;
}

SPECIALIZED bool has_usual_consumers(const struct storages *storages, enum change_cause cause) {
#pragma GCC unroll 16
    for (unsigned i = 0; i < CONSUMER_COUNT; i++) {
        enum consumer consumer = consumer_at(cause, i);
        if (UNLIKELY(is_in_use(storages, consumer) != is_usual(consumer))) return false;
    }
    return true;
}

SPECIALIZED void announce_command(enum change_cause cause, bool are_usual,
                                  struct command_call *call, struct bytes key, const char *event,
                                  uint64_t detail) {
    struct storages *storages = call->storages;
    struct key_change change = {
        .cause = cause, .db = call->db, .key = key, .event = event, .detail = detail, .call = call};
    struct hashes hashes = hashes_of(storages, &change);
#pragma GCC unroll 16
    for (unsigned i = 0; i < CONSUMER_COUNT; i++) {
        enum consumer consumer = consumer_at(cause, i);
        if (are_usual ? is_usual(consumer) : is_in_use(storages, consumer))
            notify(storages, consumer, &change, hashes);
    }
}

/* Not inlined, so that the usual case does not save registers for these calls. */
static __attribute__((noinline)) void announce_to_any(struct command_call *call, struct bytes key,
                                                      const char *event, uint64_t detail) {
    announce_command(CHANGE_COMMAND, false, call, key, event, detail);
}

void keyspace_changed(struct command_call *call, struct bytes key, const char *event,
                      uint64_t detail) {
    if (LIKELY(has_usual_consumers(call->storages, CHANGE_COMMAND)))
        announce_command(CHANGE_COMMAND, true, call, key, event, detail);
    else
        announce_to_any(call, key, event, detail);
}

void keyspace_changed_within(struct command_call *call, struct bytes key, const char *event,
                             uint64_t detail) {
    announce_command(CHANGE_WITHIN, false, call, key, event, detail);
}

/* --- the observer ----------------------------------------------------------------------------- */

/* The link that points to the observer, or the NULL at the end of the chain. */
static struct key_observer **link_to(struct storages *storages,
                                     const struct key_observer *observer) {
    struct key_observer **link = &storages->observer;
    while (*link != NULL && *link != observer)
        link = &(*link)->next;
    return link;
}

void keyspace_observe(struct storages *storages, struct key_observer *observer) {
    if (*link_to(storages, observer) != NULL) return;
    observer->next = storages->observer;
    storages->observer = observer;
}

void keyspace_stop_observing(struct storages *storages, struct key_observer *observer) {
    struct key_observer **link = link_to(storages, observer);
    if (*link != NULL) *link = observer->next;
}

void keyspace_announce_reload(struct storages *storages) {
    for (unsigned db = 0; db < STORAGES_DATABASES_MAX; db++)
        keyspace_announce(storages,
                          &(struct key_change){.cause = CHANGE_RELOAD, .db = (uint8_t)db});
}
