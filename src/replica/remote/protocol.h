/* protocol.h: the messages between a gateway and the leader of a shard (docs/internals/gateway.md).
 *
 * They are one-way, and may be lost, delayed, repeated and reordered. Each begins with an enum
 * remote_type and the gateway's nonce. The other fields follow in the order of the structs. */
#pragma once

#include "src/replica/shards/shards_internal.h"

enum remote_type {
    REMOTE_HELLO = 1,    /* struct remote_request; asks for a status */
    REMOTE_BATCH,        /* likewise, with commands for the log */
    REMOTE_READS,        /* likewise, with reads */
    REMOTE_STATUS,       /* struct remote_status */
    REMOTE_READ_RESULTS, /* the number of the reads (8), the applied index (8), and results */
    REMOTE_REDIRECT,     /* the address of the sender's leader */
};

enum remote_request_flag {
    REQUEST_WANTS_ORIGIN = 1 << 0,
    REQUEST_RETRIES = 1 << 1, /* some commands were returned for lack of memory */
};
/* The other bits have the gateway's gateway_room_class(). */
enum { REQUEST_ROOM_SHIFT = 2 };

struct remote_request {
    uint8_t type;
    uint64_t nonce;
    uint8_t flags;
    uint64_t origin;                /* 0 until the gateway has learned it */
    uint64_t received;              /* it has the results of all entries up to this index */
    uint64_t awaited;               /* its first batch without results */
    uint32_t rewinds;               /* rises when it asks for the results after `received` again */
    uint64_t sent_us;               /* by its clock */
    struct catalog_version catalog; /* of the content that its node has */
    uint64_t number;                /* of the batch, or of the reads */
    /* Command records. Those of one client are adjacent. From another shard, they belong to the
     * default user until a RECORD_USER names another one. */
    struct bytes records;
};

enum remote_status_flag {
    STATUS_LOST = 1 << 0,    /* the origin is closed, or results up to `through` are gone */
    STATUS_FULL = 1 << 1,    /* no member has disk space for writes */
    STATUS_RESEND = 1 << 2,  /* a batch was dropped, and would be accepted now */
    STATUS_CURRENT = 1 << 3, /* `through` covers all that was committed before `echo_us` */
    STATUS_STALLED = 1 << 4, /* no batch can be committed, because disks hang */
    /* A large message has just found no memory. A batch that is sent again in reply may have a
     * RECORD_RETURNED without an argument in place of a unit. */
    STATUS_NO_ROOM = 1 << 5,
};

struct remote_status {
    uint64_t nonce;
    uint8_t flags;
    uint64_t origin; /* 0: none is open */
    uint64_t term;
    uint8_t copies, synced_copies; /* the fewest members that have a committed entry */
    uint64_t logged;               /* the last batch in the sender's log */
    uint64_t echo_us; /* `sent_us` and `rewinds` of the newest request that has arrived */
    uint32_t rewinds;
    /* All results of the entries in (after, through]. An entry without any has no block. */
    uint64_t after, through;
    struct bytes blocks;
};

/* A block is the entry's index (8), a size (4), and that many bytes of results. */
enum { RESULT_BLOCK_HEAD = 12 };

/* A result is its kind (1), a size (4), and that many bytes. A *unit* is a command or a
 * transaction. Each unit of a request has one final result, in their order. */
enum { RESULT_HEAD = 5 };
enum result_kind {
    /* Final. */
    RESULT_REPLY = 1,
    RESULT_BLOCKED,   /* a LETTER_ANSWER follows later */
    RESULT_TOO_LARGE, /* it has run, and its reply exceeded the sender's memory */
    RESULT_RETURNED,  /* it has not run: struct unit_return */
    /* Before a final one. */
    RESULT_PART,    /* of a transaction's reply, up to a command that the gateway runs itself */
    RESULT_UNDO,    /* the database (1), and what gives a popped element back (waiters.h) */
    RESULT_WATCHED, /* a position in the WATCH ring (8), 1 if the earlier keys were touched, and the
                       keys as sized arguments of a guard */
    /* Others. */
    RESULT_BATCH,  /* its number (8); the results of its units follow in the same block */
    RESULT_REST,   /* RESULT_RETURNED for all remaining units */
    RESULT_LETTER, /* its kind (1), origin (8), client (8), and sized pattern, channel and text */
    RESULT_NOTICE, /* struct notice (listening.h) */
    /* Before a final one, in place of RESULT_UNDO: the note of a loan (loans.h). Only for a record
     * with RECORD_BORROWS. */
    RESULT_LOAN,
};

/* The numbers are on the wire and in the log. */
enum return_reason {
    RETURN_NONE,
    RETURN_BEHIND, /* an earlier unit of its client was returned, or the results are large enough */
    RETURN_NOT_OWNED,
    RETURN_FROZEN,
    RETURN_PAUSED,    /* by CLIENT PAUSE, or until other nodes have answered (usage_polls.h) */
    RETURN_NO_MEMORY, /* until eviction has made room */
    RETURN_NO_DISK,
    RETURN_OTHER_CATALOG, /* one of the two shards lags */
    RETURN_APART,         /* the two shards do not share a catalog */
    RETURN_NEEDS_LOG,     /* a read that has something to store, or has met a key that is due */
    RETURN_UNSUPPORTED,
    RETURN_NO_OWNER,  /* the slot is vacant, or the gateway knows no owner */
    RETURN_NO_SCRIPT, /* for an EVALSHA; see RECORD_SCRIPTS_SOUGHT */
    RETURN_TOO_LARGE, /* for the memory of some member */
    RETURN_NO_ROOM,   /* for its reply, there or on the gateway */
    RETURN_REASONS,
};

struct unit_return {
    uint8_t reason;
    /* With RETURN_NOT_OWNED: the owner of these slots, as far as the sender knows. */
    struct slot_range range;
    uint32_t epoch; /* 0: it knows none */
    struct shard_id owner;
};

/* A node of this group, or of another shard. */
struct remote_peer {
    uint32_t node; /* 0: of another shard */
    struct shard_id shard;
    struct shard_address address;
};

/* Without the bytes at their ends, which the caller appends. */
void remote_request_put(const struct remote_request *request, struct buffer *out);
void remote_status_put(const struct remote_status *status, struct buffer *out);
/* From a whole message. They borrow its bytes. */
bool remote_request_read(struct bytes message, struct remote_request *request) MUST_USE;
bool remote_status_read(struct bytes message, struct remote_status *status) MUST_USE;

void result_put(struct buffer *out, enum result_kind kind, struct bytes body);
/* For a body that is written in place. The mark is the size of `out` before the result. */
size_t result_begin(struct buffer *out, enum result_kind kind);
void result_end(struct buffer *out, size_t mark);

void unit_return_put(const struct unit_return *returned, struct buffer *out);
/* A reason of a later version reads as RETURN_UNSUPPORTED. */
bool unit_return_read(struct bytes body, struct unit_return *returned) MUST_USE;

void letter_put(const struct letter *letter, struct buffer *out);
bool letter_read(struct bytes body, struct letter *letter) MUST_USE;
