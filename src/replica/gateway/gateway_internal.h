/* gateway_internal.h: what the files of src/replica/gateway share.
 *
 * A *unit* is a command or a transaction. It belongs to its client's queue from the parse until its
 * reply is written. While it is queued at a route or in flight, the route points to it too, and
 * becomes its owner if the client leaves. */
#pragma once

#include "src/replica/gateway/gateway.h"
#include "src/replica/remote/remote_internal.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/state/request_record.h"
#include "storages/core/cluster/slot_rules.h"

#define GATEWAY_NO_DISK                                                                            \
    "MISCONF Errors writing to the log: no space left on the disks of the shard of this key: not " \
    "executed"

struct census;
struct fanout;
struct listeners;
struct route;

/* Where a command has to run. A *place* is a slot, or one of these. */
enum {
    PLACE_DATABASES = SLOT_COUNT, /* those above 0, which are on the owner of slot 0 */
    PLACE_FANOUT,                 /* several shards: fanout.h */
    PLACE_SHARD,                  /* the shard that the unit names, whichever slots it has */
    PLACE_LOCAL,                  /* this node's ordinary path */
};

#define GATEWAY_UNREACHABLE                                                                        \
    "CLUSTERDOWN the shard of this key does not answer: this attempt was not executed"
#define GATEWAY_NO_ROOM                                                                            \
    "OOM command not executed, because its reply would exceed the free memory of this node or of " \
    "the shard of its key."

enum unit_state {
    UNIT_WAITING, /* for a round */
    UNIT_QUEUED,  /* at its route, and certainly not sent */
    UNIT_SENT,
    UNIT_BLOCKED, /* its shard has it as a waiter */
    UNIT_LENT,    /* it has popped, and waits for the end of its loan */
    UNIT_DONE,
};

/* Of a unit that is done. */
enum unit_outcome {
    OUTCOME_REPLY,     /* its shard's, which may be an error */
    OUTCOME_REFUSED,   /* it has not run; its reply is the error */
    OUTCOME_UNKNOWN,   /* it may have run, or may still do so; its reply is the error */
    OUTCOME_TOO_LARGE, /* it has run, and there is no reply */
    OUTCOME_RETURNED,  /* only for a part of a fan-out: it has not run, and should be sent again */
};

struct unit {
    struct unit *next;              /* in its client's queue, or among the parts of a fan-out */
    struct unit *next_at_route;     /* in a route's queue, or in a flight */
    struct gateway_client *client;  /* NULL: it has left */
    struct route *route;            /* of its last round */
    struct fanout *fanout;          /* with PLACE_FANOUT; owned */
    struct unit *partner;           /* a pop and the unit that ends its loan name each other */
    struct unit *parts;             /* of the fan-out's last step; owned */
    const struct route *sought_for; /* its shard has all scripts of the unit that exist; or NULL */
    uint16_t place;
    uint8_t shard; /* with PLACE_SHARD: a record's index, or SHARD_NOBODY */
    uint8_t state, outcome;
    bool is_logged; /* it cannot run as a read */
    bool was_read;  /* when its client's queue took it; it may have gone to the log since */
    bool may_block, is_watch, has_watch_guard, is_part, is_optional;
    bool lacked_memory, ends_connection;
    bool is_listening;   /* RECORD_LISTEN */
    bool adds_tap;       /* it goes before the writes that are queued at its route */
    bool is_subscribing; /* SSUBSCRIBE */
    bool is_late;        /* its client had left during an earlier WAIT */
    bool is_departure;   /* blocking_send_departure(): it is sent although it has no client */
    bool is_served;      /* it is still blocked, but `reply` has its popped element */
    bool ends_loan; /* RECORD_TAKE or RECORD_DECLINE; its `undo` is not owed before the result */
    bool is_provisional;            /* its client's login was, when it was admitted */
    struct catalog_version catalog; /* of this node's users when its last round began */
    uint32_t user;
    uint64_t client_id, parsed_us;
    uint64_t changes_before; /* caches.c: the serial number at its parse; 0: tracking was off */
    uint64_t index;          /* of the owner's log, at which its reply was made */
    struct buffer reply;     /* with `cuts` */
    struct buffer cuts;      /* u32 offsets at which the replies of node-local commands belong */
    struct buffer undo;      /* RESULT_UNDO, until the client has got its element */
    size_t charged_bytes;    /* to its session */
    struct bytes records;    /* they follow this struct */
};

struct unit_queue {
    struct unit *first, *last;
};

/* A session's queue of units. The gateway also has clients of its own, without a session. */
struct gateway_client {
    struct session *session;
    struct unit *first, *last;
    uint32_t outstanding; /* units of the present round that are queued, sent or blocked */
    /* Its units have been returned since then, for this reason. 0: the last one has run. */
    uint64_t stalled_us;
    uint8_t stall_reason;
    uint64_t due_us; /* of its next round */
    struct gateway_client *next_listed;
    bool is_listed;  /* as ready or as resting */
    bool is_dropped; /* its list frees it */
    struct gateway_writes writes;
    /* With session->remote_watches. */
    uint16_t watch_place;
    struct shard_id watch_shard;
    uint64_t watch_position;
    const struct census *census; /* walks.c: set only while its INFO runs */
};

/* A batch, or a request with reads, that has been sent. */
struct flight {
    struct flight *next;
    uint64_t number, began_us, sent_us;
    struct unit *units;             /* without a final result so far */
    struct catalog_version catalog; /* the oldest of its units' */
    uint8_t flags;                  /* enum remote_request_flag */
    bool has_parts;                 /* of a fan-out */
    bool omits_large;               /* in this repetition: see STATUS_NO_ROOM */
};

/* The gateway's contact with one shard. */
struct route {
    uint8_t shard; /* the index of its record */
    struct shard_id id;
    bool is_used;   /* at the last look */
    bool is_active; /* it sends hellos */
    bool is_kept;   /* it needs an origin even without commands */
    uint64_t used_us;

    struct remote_peer contact; /* the node that is believed to lead */
    uint32_t next_node;
    uint64_t term, contacted_us, redirected_us;
    uint64_t last_term;       /* of the last status; `term` is reset with the contact */
    uint64_t elected_us;      /* when it last changed while the route had an origin */
    uint64_t hello_us;        /* when the last one was sent; 0: the next one is due */
    uint64_t unanswered_us;   /* when the oldest one without a status was sent; 0: there is none */
    uint64_t unusable_us;     /* since when queued writes could not be sealed; 0: they can */
    uint64_t crowded_us;      /* when unread deliveries last left no memory for a message */
    bool is_full, is_stalled; /* by its last status */
    uint8_t copies, synced_copies; /* likewise */

    uint64_t nonce, origin, next_number;
    uint64_t received, result_index; /* the second is of the block that was last begun */
    size_t unacknowledged_bytes;
    uint32_t rewinds;

    struct unit_queue writes, reads;
    size_t write_bytes;
    struct flight *batches, *read_flights; /* oldest first */
    uint32_t batch_count, blocked_count;
    struct gateway_client own; /* tells the shard of clients that have left */
};

/* A newer owner than the one in the replicated slot map. */
struct slot_hint {
    uint32_t epoch;
    uint8_t owner;
};

struct gateway {
    struct route *routes[SHARD_RECORDS_MAX]; /* by record; NULL until it is needed */
    uint32_t route_count;                    /* no route has this index or a higher one */
    struct slot_hint *hints;                 /* by slot; NULL until there is one */
    uint64_t hinted_us;                      /* when the last one was taken */
    struct gateway_client *ready, *ready_last, *resting;
    uint64_t resting_due_us;
    bool has_work;    /* the routes have something to send */
    bool has_resumed; /* a paused session may go on */
    uint64_t due_us;  /* of the routes' next look at the time */
    uint64_t next_read;
    struct buffer served;        /* u64 ids of the sessions whose blocked unit has `is_served` */
    struct listeners *listeners; /* NULL until they are needed */
    struct gateway_figures figures;
};

static inline struct command_record unit_first_record(const struct unit *unit) {
    struct command_record record;
    enum error error = command_record_read(unit->records, &record);
    CHECK(error == ERROR_NONE);
    return record;
}

/* --- gateway.c -------------------------------------------------------------------------------- */

/* Creates it if necessary. */
struct gateway *gateway_of(struct replica *replica);
/* After all sessions were closed. */
void gateway_destroy(struct replica *replica);
/* A message of the protocol, for either side. False if it is malformed. */
bool gateway_receive(struct replica *replica, const struct remote_peer *from, struct bytes message);
bool gateway_receive_from_shard(struct replica *replica, const struct shard_envelope *envelope);
/* These require replica->remote, which a gateway implies. They cover both sides. */
void gateway_tend(struct replica *replica);
uint64_t gateway_deadline_us(const struct replica *replica);
/* This node takes no part any more: no client is left waiting. */
void gateway_fail_all(struct replica *replica);
extern const struct gateway_callbacks gateway_callbacks;

/* --- places.c --------------------------------------------------------------------------------- */

/* In place of check_slots(). Sets session->place. */
struct verdict gateway_admit(struct replica *replica, struct session *session,
                             const struct request *request);
/* gateway_callbacks */
bool gateway_takes(const struct session *session);
bool gateway_is_foreign(struct replica *replica, const struct session *session,
                        const struct request *request, bool or_any_part);

/* --- units.c ---------------------------------------------------------------------------------- */

/* With room for `size` bytes of records, which the caller writes to unit_room(). */
struct unit *unit_create(const struct replica *replica, size_t size);
static inline char *unit_room(struct unit *unit) {
    return (char *)(unit + 1);
}
/* One command of this session, or of the gateway itself if that is NULL. */
struct unit *unit_of_request(const struct replica *replica, const struct session *session,
                             const struct request *request);
/* Gives back what it has popped, unless `undo` was cleared. */
void unit_destroy(struct replica *replica, struct unit *unit);
/* Updates its session's memory. */
void unit_recount(struct unit *unit);
/* A reply that the gateway makes itself, in place of any earlier one. */
struct reply unit_begin_reply(struct unit *unit);

/* --- clients.c -------------------------------------------------------------------------------- */

struct gateway_client *client_of(struct session *session);
/* Whether the client has left, and must not get what this unit has popped. */
bool client_abandons_pop(const struct session *session, const struct unit *unit);
/* Takes the unit over. */
void client_append(struct replica *replica, struct gateway_client *client, struct unit *unit);
/* The same, and gives it an entry in the session's reply queue. */
void client_take_unit(struct replica *replica, struct session *session, struct unit *unit,
                      const struct request *request);
/* gateway_callbacks */
bool client_take(struct replica *replica, struct session *session, const struct request *request);
bool client_may_follow_read(const struct session *session);
bool client_answer(struct replica *replica, struct session *session, const struct pending *first);
bool client_depart(struct replica *replica, struct session *session, bool unsubscribes);
void client_drop(struct replica *replica, struct session *session);
/* Releases all its units. */
void client_clear(struct replica *replica, struct gateway_client *client);

/* --- rounds.c --------------------------------------------------------------------------------- */

/* Its next round begins as soon as the present one has ended. */
void rounds_schedule(struct replica *replica, struct gateway_client *client);
void rounds_tend(struct replica *replica);
/* These end a unit's part in its round, and may free it and its client. The route no longer points
 * to it. */
void rounds_finish(struct replica *replica, struct unit *unit, enum unit_outcome outcome);
void rounds_fail(struct replica *replica, struct unit *unit, enum unit_outcome outcome,
                 const char *error);
void rounds_return(struct replica *replica, struct unit *unit, const struct unit_return *returned);
/* The record's index of a slot's owner, as far as this node knows; or SHARD_NOBODY. */
uint8_t gateway_owner_of(struct replica *replica, uint16_t slot);
/* Likewise for a slot or PLACE_DATABASES. */
static inline uint8_t gateway_owner_of_place(struct replica *replica, uint16_t place) {
    return gateway_owner_of(replica, place == PLACE_DATABASES ? WHOLE_DATABASES_SLOT : place);
}

/* --- routes.c --------------------------------------------------------------------------------- */

/* Creates it if necessary. NULL for SHARD_NOBODY, and for a shard that is lost. */
struct route *route_to(struct replica *replica, uint8_t shard);
void route_enqueue(struct replica *replica, struct route *route, struct unit *unit, bool is_logged);
/* It sends hellos from now on, until it has been idle for some time. */
void route_activate(struct replica *replica, struct route *route);
void route_send(struct replica *replica, struct route *route, enum remote_type type,
                struct flight *flight);
/* Gives up its origin: what is in flight or blocked there gets -UNKNOWN with this reason. */
void route_lose_origin(struct replica *replica, struct route *route, const char *reason);
/* The same, and its other units are refused with this error. */
void route_fail(struct replica *replica, struct route *route, const char *reason,
                const char *refusal);
bool route_is_unreachable(const struct replica *replica, const struct route *route);
void routes_tend(struct replica *replica);

/* --- answers.c -------------------------------------------------------------------------------- */

/* A status, a redirection or the results of reads. False if the message is malformed. */
bool answers_receive(struct replica *replica, const struct remote_peer *from, struct bytes message);

/* --- blocking.c ------------------------------------------------------------------------------- */

/* After RESULT_BLOCKED. */
void blocking_begin(struct replica *replica, struct unit *unit);
/* Notifies the shard that the client has disconnected. */
void blocking_abandon(struct replica *replica, struct unit *unit);
/* Removes the client's wait and subscriptions at this shard, before any later command. This is not
 * retried, because closing the session removes them in any case. */
void blocking_send_departure(struct replica *replica, struct route *route, uint64_t client);
/* After RESULT_LOAN. False if the note is malformed. */
bool blocking_begin_loan(struct replica *replica, struct unit *unit, struct bytes note);
/* After a unit's final result; its reply is empty if that was too large. Returns true if it has to
 * wait for the end of a loan. */
bool blocking_hold_lent(struct unit *unit);
/* For a unit with `ends_loan`: it has its outcome. */
void blocking_end_loan(struct replica *replica, struct unit *end, enum unit_outcome outcome);
/* For a unit with a partner, which is about to be freed. */
void blocking_leave_partner(struct replica *replica, struct unit *unit);
/* LETTER_ANSWER, LETTER_UNDO, LETTER_MOVED or LETTER_LOAN. */
void blocking_take_letter(struct replica *replica, struct route *route,
                          const struct letter *letter);
/* Delivers popped elements. That waits for the end of the event-loop iteration, in which the node
 * may also read that their clients have left. */
void blocking_deliver(struct replica *replica);
/* All clients that are blocked at this shard get this error, and are disconnected. */
void blocking_release(struct replica *replica, struct route *route, const char *error);
/* `undo` is the body of a RESULT_UNDO. */
void blocking_give_back(struct replica *replica, struct route *route, struct bytes undo);
/* gateway_callbacks */
bool blocking_unblock(struct replica *replica, struct session *session,
                      enum command_unblocking how);
void blocking_take_over(struct replica *replica, struct session *session,
                        const struct letter *moved);

/* --- the modules of listeners.h, as far as gateway.c calls them ------------------------------- */

void listeners_destroy(struct replica *replica);
/* These two require gateway->listeners. */
void listeners_tend(struct replica *replica);
uint64_t listeners_deadline_us(const struct replica *replica);
/* gateway_callbacks */
struct verdict ordering_admit(struct replica *replica, struct session *session,
                              const struct request *request);
bool ordering_has_earlier_write(const struct replica *replica, uint64_t since_us);
void ordering_end_parsing(struct replica *replica, struct session *session);
void listeners_adopt(struct replica *replica);
bool sharded_intercept(struct replica *replica, struct session *session,
                       const struct letter *letter);
bool caches_note_own_change(struct replica *replica, const struct letter *change);

/* --- transactions.c --------------------------------------------------------------------------- */

/* Walks over the commands that a session has queued. Set `rest` and `db`, and walk to the end. */
struct queued_walk {
    struct bytes rest;
    uint8_t db; /* in which the present command will run */
    struct request request;
    struct request_args args;
};
bool queued_next(const struct replica *replica, const struct session *session,
                 struct queued_walk *walk);

/* Returns false if the ordinary path has to answer, because the transaction cannot run. */
bool transactions_take_exec(struct replica *replica, struct session *session,
                            const struct request *exec);
void transactions_take_watch(struct replica *replica, struct session *session,
                             const struct request *watch);
/* For RESULT_WATCHED. False if it is malformed. */
bool transactions_note_watched(struct unit *unit, struct bytes body);
/* Before the reply of a WATCH is written. */
void transactions_end_watch(struct unit *unit);
