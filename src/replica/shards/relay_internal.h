/* relay_internal.h: what relay.c (sending), relay_receiving.c and relay_counts.c share.
 *
 * MESSAGE_RELAY is a ticket (8 bytes) and a batch (relay_entry.h). MESSAGE_RELAYED has:
 *
 *   size  field
 *      8  that ticket
 *     16  the position of the last message that need not be sent again
 *      1  1 if a large message has just found no memory. Without TICKET_COUNTS, a 0 is omitted
 *         with TICKET_COUNTS: the runs of counts from the batch's first message on
 *
 * PACKET_RELAYED passes an acknowledgement on to the followers: the other shard's id, the serial
 * that it has acknowledged (8), and the runs. */
#pragma once

#include "src/replica/shards/relay.h"
#include "storages/shards/relay_entry.h"

/* Flags in a ticket. A receiver below LEVEL_OF_LASTING_RELAY only returns them. */
static const uint64_t TICKET_COUNTS = UINT64_C(1) << 63;
/* The messages directly before this batch are unacknowledged, and will not be sent. */
static const uint64_t TICKET_GAP = UINT64_C(1) << 62;

/* Consecutive messages that had the same number of receivers in one shard. A list of runs is a
 * buffer in ascending order, without the messages that had none. */
struct count_run {
    uint64_t serial;
    uint32_t length, receivers;
};

/* What is sent to one shard. Every node keeps it, except for the batch in flight. */
struct outgoing {
    struct segment *first; /* the oldest that it has not acknowledged, or NULL */
    uint64_t acknowledged; /* a serial; the shard's record may have a later one */
    uint64_t progress_us;  /* when that last rose, or when the shard fell behind */
    struct buffer counts;  /* runs */

    uint64_t ticket; /* of the batch in flight and its probes; 0: there is none */
    uint64_t sent_us;
    uint64_t redirected_us; /* that of the shard's link at that time */
};

/* What has come from one shard in this term of leadership. */
struct incoming {
    struct relay_position accepted; /* proposed, or found to have no subscriber */
    uint64_t index;                 /* of the last entry proposed for it */
    struct buffer held;             /* a batch without subscribers, until `barrier` has passed */
    uint64_t barrier;
    bool owes_answer;
    uint64_t ticket, first_serial; /* of the last batch */
    struct shard_envelope request; /* without its body */
};

struct relay_peer {
    struct shard_id id; /* a record may be reused for another shard */
    struct outgoing out;
    struct incoming in;
    struct buffer delivered; /* on every node: the runs of its latest messages here */
};

struct shard_relay {
    uint64_t term; /* in which this node leads; 0: it does not */
    uint64_t last_ticket;
    uint64_t last_serial;   /* the replicated one, when the queue was last in step with it */
    struct segment *open;   /* takes the messages of this iteration; not in the queue yet */
    struct segment *newest; /* NULL: the queue is empty */
    uint64_t end_offset;
    uint64_t logged_index, unlogged_us; /* the last own entry; since when a RELAYED is due */
    struct buffer waiting;              /* u64 ids of the sessions that have awaited_counts */
    struct relay_peer peers[SHARD_RECORDS_MAX]; /* by the index of the record */
};

/* --- relay.c. These require a shard state. ---------------------------------------------------- */

/* Creates it if necessary, and brings it into step with the state and with this node's role. */
struct shard_relay *relay_open(struct replica *replica);
struct relay_peer *relay_peer(struct replica *replica, uint32_t index);

/* --- relay_receiving.c ------------------------------------------------------------------------ */

bool relay_take_batch(struct replica *replica, const struct shard_envelope *envelope) MUST_USE;
void relay_tend_incoming(struct replica *replica, struct relay_peer *peer);
bool relay_incoming_is_due(const struct replica *replica, const struct incoming *in);

/* --- relay_counts.c --------------------------------------------------------------------------- */

/* The oldest runs make room. */
void relay_counts_add(struct buffer *runs, uint64_t serial, uint64_t receivers);
/* Appends the runs that have this serial or later ones. */
void relay_counts_put(const struct buffer *runs, uint64_t serial, struct buffer *out);
/* Adds those of the `received` runs that are new. False if they are malformed. */
bool relay_counts_merge(struct buffer *runs, struct bytes received) MUST_USE;
/* Completes and releases the replies of the messages up to this serial. */
void relay_complete_replies(struct replica *replica, uint64_t serial);
