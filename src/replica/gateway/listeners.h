/* listeners.h: the subscribers and client-side caches of standalone clients
 * (docs/internals/gateway.md#subscribers-and-caches).
 *
 * The gateway keeps what its clients need, and what each shard has confirmed. It sends the
 * difference in a RECORD_LISTEN, one at a time for each shard. */
#pragma once

#include "src/replica/gateway/gateway_internal.h"
#include "src/replica/remote/listening.h"
#include "src/replica/session/slot_checks.h"

struct subscription;

/* By the index of its record. The taps are bits of enum tap_kind. */
struct listened_shard {
    uint8_t wanted, granted;
    uint8_t asked;      /* by the request that is on its way */
    bool is_asking;     /* there is one */
    bool has_requests;  /* some subscriptions have to be sent there */
    bool is_covered;    /* its changes are known to arrive, so that its keys may be cached */
    bool is_given_up;   /* it has been silent for too long, and its subscribers were disconnected */
    uint32_t channels;  /* subscriptions that it has confirmed */
    uint64_t wanted_us; /* since when a tap is missing */
    uint64_t ask_us;    /* no request is sent before this time */
    uint64_t current_us; /* all its changes up to this time have arrived */
};

/* The serial numbers of recent changes, which show whether one may have overtaken a reply. */
struct recent_changes {
    uint64_t serial, of_all_keys;
    uint64_t *by_key, *by_slot; /* owned; NULL unless TAP_CHANGES is wanted */
};

/* Subscriptions that are not in effect yet, by the commands that wait for them (ordering.c). */
enum awaited_kind {
    /* These take the ordinary path, so only commands that take the gateway wait. */
    AWAITED_CHANNEL,
    AWAITED_SHARDED_CHANNEL,
    AWAITED_EVENTS,
    /* Each SSUBSCRIBE in the gateway is in both lists. */
    AWAITED_SLOT,     /* for commands of a slot that sharded_awaits_slot() */
    AWAITED_ANY_SLOT, /* for scripts and transactions whose slot is unknown */
    /* The unparsed input of a client with `subscribing.is_stopped` may have any subscription. */
    AWAITED_INPUT,
    AWAITED_KINDS,
};

struct awaited_list {
    struct buffer entries; /* oldest first */
    size_t first;          /* the number of those at its front that are finished */
};

struct ordering {
    struct awaited_list lists[AWAITED_KINDS];
    uint8_t used;        /* bits by kind: its list has entries */
    bool has_waiting;    /* a command has had to wait since an entry last finished */
    uint64_t delayed_us; /* when one last waited for AWAITED_INPUT */
};

struct listeners {
    uint8_t wanted;     /* taps on all other shards */
    uint64_t review_us; /* when the sessions are next checked for whether they need them */
    bool has_work;
    uint64_t due_us;
    struct listened_shard shards[SHARD_RECORDS_MAX];

    struct table *subscribers;      /* of sharded channels, by client id; owned */
    struct subscription *unsettled; /* a list of those whose shard has to be told something */
    uint32_t *subscribing; /* by slot: the channels of unanswered SSUBSCRIBEs; owned, or NULL */
    struct ordering ordering;

    /* Borrowed, and only while a shard's message is being read: see listeners_set_due(). */
    const struct route *due_route;
    struct bytes due_results;

    struct recent_changes changes;
    bool has_moved_slots; /* and the BCAST clients have not been invalidated since */
    uint64_t invalidated_us;
};

/* --- listeners.c ------------------------------------------------------------------------------ */

/* Creates them if necessary. */
struct listeners *listeners_of(struct replica *replica);
void listeners_want(struct replica *replica, uint8_t taps);
/* Whether a command has to wait for the taps that it needs, or for the node to start. */
bool listeners_delay(struct replica *replica, const struct session *session,
                     const struct request *request);
static inline void listeners_wake_at(struct listeners *listeners, uint64_t at_us) {
    if (at_us < listeners->due_us) listeners->due_us = at_us;
}

/* The notices and messages among these well-formed results are due after the next reply. The caller
 * has to call listeners_deliver_due() while the bytes are valid. */
void listeners_set_due(struct replica *replica, const struct route *route, struct bytes results);
void listeners_deliver_due(struct replica *replica);

/* These require gateway->listeners. */
/* The changes of keys among an entry's well-formed results, after all its replies. */
void listeners_take_changes(struct replica *replica, const struct route *route,
                            struct bytes results);
/* After the blocks of a status of the route's origin. */
void listeners_note_status(struct replica *replica, const struct route *route,
                           const struct remote_status *status);
void listeners_lose_origin(struct replica *replica, const struct route *route);
/* The unit with the RECORD_LISTEN is destroyed, whatever became of it. */
void listeners_end_request(struct replica *replica, const struct unit *unit);

/* --- events.c --------------------------------------------------------------------------------- */

bool events_are_requested(const struct request *request);
bool events_are_subscribed(const struct session *session);
bool events_are_enabled(const struct replica *replica);
/* An event of another shard. */
void events_deliver(struct replica *replica, const struct letter *event);
/* Disconnects the standalone clients that may have missed an event. */
void events_end_subscribers(struct replica *replica);

/* --- ordering.c ------------------------------------------------------------------------------- */

/* How long a subscription may delay commands that are not known to be for it. */
uint64_t ordering_limit_us(const struct replica *replica);
/* Requires gateway->listeners. Lets the commands go on whose subscriptions are in effect. */
void ordering_tend(struct replica *replica);
void ordering_clear(struct ordering *ordering);

/* --- sharded.c -------------------------------------------------------------------------------- */

/* For the fan-out of SSUBSCRIBE or SUNSUBSCRIBE, when it has entered its session's reply queue. */
void sharded_begin(struct replica *replica, struct session *session, struct unit *unit,
                   const struct request *request);
/* A client's consecutive SSUBSCRIBEs run in parallel, but never with another command of its own. */
static inline bool sharded_delays(const struct session *session, const struct command *command) {
    const struct gateway_client *client = session->gateway;
    if (client == NULL || client->first == NULL) return false;
    bool subscribes =
        command_is_sharded_subscription(command) && command_begins_subscription(command);
    return subscribes != client->last->is_subscribing;
}
/* Whether the client has subscriptions under the gateway's origins. */
bool sharded_has_subscriber(const struct replica *replica, const struct session *session);
/* The client has left, or is reset. */
void sharded_forget(struct replica *replica, const struct session *session);
/* blocking_send_departure() to each shard at which it is subscribed. False if there is none. */
bool sharded_depart(struct replica *replica, const struct session *session);

/* These require gateway->listeners. */
/* Whether an unanswered SSUBSCRIBE has a channel of this slot. */
bool sharded_awaits_slot(const struct replica *replica, uint16_t slot);
/* Frees the subscriptions that have ended, and sets `has_requests` for the others. */
void sharded_tend(struct replica *replica);
void sharded_put_requests(struct replica *replica, uint8_t shard, struct buffer *out);
void sharded_take_notice(struct replica *replica, uint8_t shard, const struct notice *notice);
void sharded_deliver(struct replica *replica, const struct letter *message);
/* Disconnects the clients that are subscribed at this shard. */
void sharded_end_subscribers(struct replica *replica, uint8_t shard, bool is_origin_lost);
void sharded_destroy(struct listeners *listeners);

/* --- caches.c --------------------------------------------------------------------------------- */

bool caches_are_requested(const struct request *request);
/* Allocates or frees the tables of recent changes. */
void caches_follow_wish(struct listeners *listeners);
/* For a unit of a client with tracking on: when it is parsed, and after its reply is written. */
void caches_begin_unit(struct replica *replica, struct unit *unit);
void caches_end_unit(struct replica *replica, struct session *session, const struct unit *unit,
                     bool is_tracked);

/* These require gateway->listeners. */
/* Also requires the tables of recent changes. */
void caches_take_change(struct replica *replica, const struct route *route,
                        const struct letter *change);
/* The shard has answered a command at this index of its log. */
void caches_note_result(struct replica *replica, const struct route *route, uint64_t index);
/* Updates `is_covered`. */
void caches_check_shard(struct replica *replica, struct listened_shard *shard);
void caches_tend(struct replica *replica);
