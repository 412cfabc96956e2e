/* remote_internal.h: a shard's side of the gateway protocol (docs/internals/gateway.md). */
#pragma once

#include "src/replica/remote/protocol.h"

/* How long a reply waits for the memory that other replies hold. */
enum { REMOTE_READING_US = 2000 * 1000 };

/* What this node has for one remote origin. None of it is replicated state. */
struct remote_origin {
    uint64_t id;

    /* results.c, on every node */
    struct buffer blocks;    /* that the gateway has not acknowledged, from `start` on */
    size_t start, last;      /* offsets of the first block and of the last one */
    uint64_t last_index;     /* of the last block that was begun */
    uint64_t received;       /* the gateway has all results up to this index */
    uint64_t lost_through;   /* this node lacks some results up to this index */
    uint64_t sent_through;   /* the index up to which this node has sent them */
    size_t sent_bytes;       /* of the blocks, from `start` on */
    size_t owed_bytes;       /* of the blocks, at most so many belong to deliveries */
    uint64_t unlogged_bytes; /* acknowledged, and still kept by the followers */
    uint64_t unit;           /* remote.units when the last result was added */
    size_t unit_bytes;       /* of the results of that unit */

    /* The rest is the leader's, and is reset in each term. */
    uint64_t term;
    uint64_t logged; /* the last batch in the log */
    struct remote_peer peer;
    bool is_heard; /* in this term; until then `peer` is not known */
    uint64_t heard_us, echo_us, acknowledged_us;
    uint64_t barrier, barrier_echo_us; /* for STATUS_CURRENT; barrier 0: none is open */
    uint64_t held_us; /* since when its next block has lacked the memory to be sent; or 0 */
    uint32_t rewinds;
    uint8_t room_class; /* of its last request */
    bool owes_status, is_closing;
    bool was_throttled; /* a batch was dropped because of the write rate */
    bool has_turn;      /* its next batch is accepted whatever the rate */
};

/* A request that waits: for its origin to be opened, or for a read index. */
struct waiting_request {
    struct waiting_request *next;
    struct remote_peer from;
    struct remote_request request; /* its records follow this struct */
    uint64_t barrier, since_us;
};

struct remote {
    struct remote_origin **origins; /* owned; by ascending id */
    uint32_t origin_count, origin_capacity;
    bool has_news; /* a status may have to be sent */
    uint64_t due_us;
    uint64_t heard_index; /* of the last HEARD entry that this leader has proposed */
    struct waiting_request *openings, *reads;
    struct waiting_request *doubts; /* their origin is lost, if this node still leads */
    size_t waiting_bytes;
    size_t owed_bytes;                               /* of all origins */
    uint64_t large_sent_us;                          /* of the last large message; or 0 */
    struct replica_packet *loopback, *loopback_last; /* from this node to itself */
    struct buffer reply;                             /* of the unit that is being applied */
    uint64_t units;                                  /* counts the calls of results_begin_unit() */
};

/* --- transport.c ------------------------------------------------------------------------------ */

/* Creates it if necessary. */
struct remote *remote_of(struct replica *replica);
void remote_destroy(struct replica *replica);

/* Like buffer_reserve(), but a large buffer takes no more than its size. */
void remote_reserve(struct buffer *buffer, size_t more);

/* Append the message to `out`, and call remote_end_message() before anything else is sent. */
struct remote_message {
    struct buffer *out;
    struct bytes tail; /* follows `out`; it is copied only once */
    struct replica_packet *packet;
};
struct remote_message remote_begin_message(struct replica *replica, const struct remote_peer *to);
void remote_end_message(struct replica *replica, struct remote_message message);
/* The next message that this node has sent to itself, or NULL. The caller destroys it. */
struct replica_packet *remote_next_loopback(struct replica *replica);

/* --- results.c -------------------------------------------------------------------------------- */

/* Creates it if necessary. */
struct remote_origin *results_origin(struct replica *replica, const struct origin *origin);
/* For the entry that is being applied. A delivery that the gate has admitted is kept whatever
 * memory this node has. */
void results_add(struct replica *replica, struct remote_origin *origin, enum result_kind kind,
                 struct bytes body, bool is_delivery);
/* The same for the remote origin with this id, if it is open. */
void results_add_letter(struct replica *replica, uint64_t id, const struct letter *letter);
/* The bytes that this node has memory for: of all replies to the next client of a batch, of a
 * reply that precedes a removal, and of the answer to the next blocked client. */
size_t results_client_limit(const struct replica *replica);
size_t results_delivery_limit(const struct replica *replica);
size_t results_answer_limit(const struct replica *replica);
/* Frees the results up to this index. Returns their size. */
size_t results_acknowledge(struct replica *replica, struct remote_origin *origin, uint64_t index);
/* The next blocks to send, which then count as sent. Sets `after` and `through`. */
struct bytes results_take_unsent(struct replica *replica, struct remote_origin *origin,
                                 struct remote_status *status);
/* Whether its gateway has to take earlier deliveries before its free memory can decide another. */
bool results_are_congested(const struct remote_origin *origin);
/* The waiter_class for the gate of a batch of this size that this node is about to propose. */
uint8_t results_waiter_class(const struct replica *replica, size_t batch_bytes);
bool results_are_kept(const struct remote_origin *origin);
bool results_have_unsent(const struct remote_origin *origin);
void results_rewind(struct remote_origin *origin);
void results_forget(struct replica *replica, uint64_t id);
/* Before a script or transaction; and after it, to remove the results that it has added. */
void results_begin_unit(struct replica *replica);
void results_take_back_unit(struct replica *replica);
/* The replicated state was replaced. */
void results_forget_all(struct replica *replica);

/* --- units.c ---------------------------------------------------------------------------------- */

/* A command, or a transaction with all its records. */
struct remote_unit {
    struct command_record first;
    struct bytes records;
    uint32_t count;
};

/* Takes it off `rest`. False at the end, and if the records are cut short. */
bool unit_take(struct bytes *rest, struct remote_unit *unit) MUST_USE;
/* Whether a record is one that only the batch of a remote origin may have outside a transaction. */
bool unit_record_is_remote(const struct command_registry *registry,
                           const struct command_record *record);
/* ERROR_VERSION if it has a command that this shard does not know or cannot run for a gateway. */
enum error unit_validate(const struct replica *replica, const struct remote_unit *unit) MUST_USE;
/* Whether a valid unit has to be returned. It depends only on the replicated state. Otherwise
 * *has_valid_slots says whether the slot rules allow it. */
struct unit_return unit_check(const struct replica *replica, const struct remote_unit *unit,
                              bool is_logged, bool *has_valid_slots);

/* The commands of a request, as a leader reads them. Zero all but the first three fields. */
struct unit_reader {
    const struct remote_peer *from;
    const struct remote_request *request;
    struct bytes rest;
    uint32_t user, named_user; /* of the current unit, and of the last RECORD_USER */
    bool is_malformed;
    bool has_sought_scripts; /* the gateway has, for the current unit */
    bool has_returned;
    uint64_t returned_client;
};
/* Takes the next unit. False at the end, or if the request is malformed. */
bool unit_reader_next(const struct replica *replica, struct unit_reader *reader,
                      struct remote_unit *unit) MUST_USE;
/* unit_check(), after the checks that only the leader makes. */
struct unit_return unit_reader_check(const struct replica *replica, struct unit_reader *reader,
                                     const struct remote_unit *unit, bool *has_valid_slots);
/* The later units of its client are returned too. */
void unit_reader_return(struct unit_reader *reader, const struct remote_unit *unit);

/* --- entries.c -------------------------------------------------------------------------------- */

void remote_apply_entry(struct replica *replica, const struct entry_header *header,
                        struct bytes body);
/* These require the leader. They do nothing if its disk is full. */
void remote_propose_open(struct replica *replica, uint64_t nonce);
void remote_propose_close(struct replica *replica, struct remote_origin *origin);
void remote_propose_acknowledgement(struct replica *replica, struct remote_origin *origin);
/* `ids`: of the origins that are heard, ascending. */
void remote_propose_heard(struct replica *replica, struct bytes ids);

/* --- batches.c and reads.c: on the leader. They return false for a malformed request. --------- */

bool remote_accept_batch(struct replica *replica, struct remote_origin *origin,
                         const struct remote_request *request);
bool remote_accept_reads(struct replica *replica, const struct remote_peer *from,
                         const struct remote_request *request);
/* Runs those whose read index is applied. On any node. */
void remote_tend_reads(struct replica *replica);

/* --- waiting.c -------------------------------------------------------------------------------- */

/* Puts a copy into the list, and returns it. NULL if too much is waiting. */
struct waiting_request *waiting_add(struct replica *replica, struct waiting_request **list,
                                    const struct remote_peer *from,
                                    const struct remote_request *request);
void waiting_remove(struct replica *replica, struct waiting_request **at);

/* --- requests.c ------------------------------------------------------------------------------- */

/* False if it is malformed. */
bool remote_receive_request(struct replica *replica, const struct remote_peer *from,
                            struct bytes message);
void remote_note_elected(struct replica *replica);
/* These two require replica->remote. Sends the results that the apply has added. */
void remote_tend(struct replica *replica);
uint64_t remote_deadline_us(const struct replica *replica);

/* --- withholding.c ---------------------------------------------------------------------------- */

/* Shortens the results of one block in place, to only the id of each loan. Returns their size. */
size_t withhold_loans(char *results, size_t size);
