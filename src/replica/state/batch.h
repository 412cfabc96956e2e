/* batch.h: many clients' commands as the body of one log entry.
 *
 * A batch is written once, straight into a chunk, behind the room for its entry header, so that a
 * command's bytes are copied from the query buffer to the place from which disk, peers and apply
 * read them. The body is a row of command records (little-endian, no padding):
 *
 *   offset  size  field
 *        0     4  size of the record
 *        4     2  command id; 0: cancelled, because its client has disconnected
 *        6     1  db
 *        7     1  flags: protocol (2 or 3) | enum command_record_flag
 *        8     8  client
 *       16     4  user
 *       20     4  arguments behind the name; GROUP: how many records the group has.
 *                 From LEVEL_OF_RESTRICTIONS on, a script has its restrictions in the two top bits
 *       24   4*n  their sizes
 *              …  their bytes, one after the other
 *             21  if the third bit from the top of the field at 20 is set: its round_position
 *
 * The name is not stored: args[0] of a decoded record is the row's name.
 *
 * A batch that its origin gave up has a body of no records (SAFETY 18).
 *
 * Ownership: a batch owns references on its chunks and its slots; slots lend sessions. */
#pragma once

#include "raft/types/entry.h"
#include "storages/core/command/command.h"
#include "storages/core/ledgers/round_position.h"

enum { COMMAND_RECORD_SIZE = 24 };

enum { RECORD_FLAGS_OFFSET = 7, RECORD_USER_OFFSET = 16 };

enum command_record_flag {
    RECORD_PROTOCOL = 3,           /* mask */
    RECORD_GROUP = 1 << 2,         /* EXEC: an atomic group of records follows */
    RECORD_IN_GROUP = 1 << 3,      /* part of the group before it */
    RECORD_SILENT = 1 << 4,        /* CLIENT REPLY OFF or SKIP */
    RECORD_GUARDED = 1 << 6,       /* EXEC: the group begins with a guard (watches.h) */
    RECORD_OUT_OF_MEMORY = 1 << 7, /* its node is above maxmemory: for commands that call others */
    /* Not lost with its batch: CLIENT_GONE, if earlier batches know the client; what this node
     * gives back of its own accord. */
    RECORD_OWED = 1 << 5,
    /* CLIENT NO-TOUCH. It shares a bit: only commands have it, and only EXEC has a guard. */
    RECORD_NO_TOUCH = RECORD_GUARDED,
    /* From a standalone client (session/slot_checks.h). It shares a bit too: a script never has it,
     * and only scripts are out of memory. request_record.h tells the two apart. */
    RECORD_MAY_SPAN_SLOTS = RECORD_OUT_OF_MEMORY,
    /* On a pop from a gateway that can take loans. It shares a bit that older gateways never set,
     * and that older shards ignore in a remote origin's pops. */
    RECORD_BORROWS = RECORD_SILENT,
};

/* What a data entry is to the replica: the low byte of the header's flags. */
enum replica_entry_kind {
    REPLICA_ENTRY_BATCH = 1,
    REPLICA_ENTRY_ORIGIN,      /* opens an origin; body: origins.h */
    REPLICA_ENTRY_TICK,        /* moves log time; empty body */
    REPLICA_ENTRY_VERIFY = 8,  /* every node tells its full digest here; empty body */
    REPLICA_ENTRY_LEVEL,       /* from here on it is this one: u32 (level.c) */
    REPLICA_ENTRY_CLOCK,       /* wall time is log time and this: i64 (time.c) */
    REPLICA_ENTRY_HEARD = 12,  /* whom the leader hears: u32, bits 1 << node (liveness.c) */
    REPLICA_ENTRY_RELEASE,     /* an origin's clients are given up: u64 (liveness.c) */
    REPLICA_ENTRY_SKIP,        /* a decision about a command that crashes the apply (skips.h) */
    REPLICA_ENTRY_SOURCE = 20, /* data or news from a Redis that is followed (source_entry.h) */
    REPLICA_ENTRY_SHARD = 24,  /* of the protocol between shards (shard_entries.h) */
    REPLICA_ENTRY_MEMORY = 28, /* the limit of the smallest member (memory_limit.h) */
    REPLICA_ENTRY_REMOTE = 32, /* about remote origins (remote/entries.c) */
    REPLICA_ENTRY_SCRIPT_USES = 36, /* the SHAs of scripts that have run as reads (script_uses.c) */
};

static inline bool entry_is_of_kind(const char *image, enum replica_entry_kind kind) {
    return entry_type(image) == ENTRY_DATA && (uint8_t)image[4] == kind;
}

/* Ids of records that are not rows of a command table. */
enum command_record_id {
    RECORD_CANCELLED = 0,
    RECORD_LITERAL = 0xfff0, /* in a group: its one argument is the reply, already written */
    RECORD_CLIENT_GONE = 0xfff1,
    RECORD_EXEC = 0xfff2,
    RECORD_GUARD = 0xfff3, /* first in a guarded group: if it does not hold nothing of it is done */
    RECORD_OWN = 0xfff4,   /* in a group: a command that its client's node has, and runs */
    RECORD_ALLOWANCE = 0xfff5, /* first in a batch, from LEVEL_OF_LIMITS on: deferral.h */
    /* Only for remote origins: remote/protocol.h. */
    RECORD_RETURNED = 0xfff6, /* in place of a command that does not run; its argument says why */
    RECORD_USER = 0xfff7,     /* in a request: its argument names the user of the next records */
    RECORD_LISTEN = 0xfff8,   /* its argument has the notices of remote/listening.h */
    /* In a request, without arguments: the next unit runs even if this shard lacks its scripts. */
    RECORD_SCRIPTS_SOUGHT = 0xfff9,
    /* From LEVEL_OF_LOANS on, for any origin: the end of the loan whose id is in `client`. The
     * reply is 1, or 0 if that had ended before. */
    RECORD_TAKE = 0xfffa,
    RECORD_DECLINE = 0xfffb,
    /* From LEVEL_OF_LEDGERS on, with two arguments: ledger/proposals.h. */
    RECORD_LEDGER_OPEN = 0xfffc,
    RECORD_LEDGER_RESUME = 0xfffd,
    RECORD_LEDGER_END = 0xfffe,
    RECORD_LEDGER_RETURN = 0xffff,
};

/* Ids of pub/sub commands. */
enum { ID_SUBSCRIBE = 600, ID_UNSUBSCRIBE, ID_PSUBSCRIBE, ID_PUNSUBSCRIBE, ID_PUBLISH };
enum { ID_SPUBLISH = 612 };

/* The one argument of RECORD_ALLOWANCE: i64 ceiling, i64 overshoot, u8 enum allowance_kind.
 * From LEVEL_OF_MEMORY_GATE on, a gate may follow (memory_gate.h). */
enum { ALLOWANCE_ARGUMENT_SIZE = 17 };
enum allowance_kind {
    ALLOWANCE_FIRST,    /* the commands are proposed for the first time */
    ALLOWANCE_RETRY,    /* they were deferred, and their node has room now */
    ALLOWANCE_REFUSING, /* they were deferred, and their node cannot make room */
};

/* In a batch's header flags, from LEVEL_OF_LIMITS on: an earlier batch of its origin was still in
 * flight when it was sealed. */
enum { BATCH_FOLLOWS = 1 << 16 };

/* The user of a record that no client sent: neither memory nor rights refuse it. */
static const uint32_t RECORD_OF_NOBODY = UINT32_MAX;

enum { ROUND_POSITION_SIZE = 21 };

/* The first argument of a ledger's record. */
enum { LEDGER_NUMBERS_SIZE = 4 * 8 };

/* The `db` of RECORD_CLIENT_GONE, which matters only if the client's ledger has subscriptions. */
enum gone_kind {
    GONE_MAY_RESUME, /* they stay */
    GONE_RESET,      /* they end */
    GONE_DISMISSED,  /* they end, and the ledger cannot be resumed */
};

struct command_record {
    uint16_t id;
    uint8_t db, flags;
    uint8_t restrictions; /* enum restriction */
    uint64_t client;
    uint32_t user, count; /* count: arguments without the name */
    uint32_t size;        /* of the whole record */
    const char *sizes;    /* count times u32 */
    const char *bytes;
    struct round_position position;
};

static inline size_t round_position_size(const struct round_position *position) {
    return position->round == 0 ? 0 : ROUND_POSITION_SIZE;
}

/* Empty if it has none. Not for a record that opens a group. */
static inline struct bytes command_record_first_argument(const struct command_record *record) {
    if (record->count == 0) return (struct bytes){0};
    return bytes_of(record->bytes, load_u32(record->sizes));
}

/* What follows the allowance in RECORD_ALLOWANCE. */
static inline struct bytes allowance_record_gate(const struct command_record *record) {
    return bytes_slice(bytes_of(record->bytes, load_u32(record->sizes)), ALLOWANCE_ARGUMENT_SIZE,
                       SIZE_MAX);
}

/* The size of a record without a position. */
size_t command_record_size(const struct bytes *args, uint32_t count);
/* Writes a record of command_record_size() bytes, and its position. */
void command_record_write(char *at, const struct command_record *fields, const struct bytes *args);
/* The same but for the arguments' bytes, which belong where it returns, one after the other. */
char *command_record_write_head(char *at, const struct command_record *fields,
                                const struct bytes *args);
/* Reads the record at the front of `body`; validates sizes. */
enum error command_record_read(struct bytes body, struct command_record *record) MUST_USE;
/* Reads the record at the front of `rest`, and removes it there. False at the end, and at a
 * malformed record. */
static inline bool command_record_take(struct bytes *rest, struct command_record *record) {
    if (command_record_read(*rest, record) != ERROR_NONE) return false;
    *rest = bytes_slice(*rest, record->size, SIZE_MAX);
    return true;
}
/* Its arguments into args[0 .. count - 1]. */
void command_record_arguments(const struct command_record *record, struct bytes *args);
/* Whether the record may be applied where it stands: a command of the log with arguments
 * that it can have, or one of the special ids in its form. `group_left`: how many records
 * the group before it still has. An unknown command gives ERROR_VERSION. */
enum error command_record_validate(const struct command_record *record,
                                   const struct command_registry *registry,
                                   uint32_t group_left) MUST_USE;
/* A whole foreign body of `count` records: what passes can be applied. */
enum error batch_validate(struct bytes body, uint32_t count,
                          const struct command_registry *registry) MUST_USE;

static inline bool command_record_ends_loan(const struct command_record *record) {
    return record->id == RECORD_TAKE || record->id == RECORD_DECLINE;
}

static inline bool command_record_is_of_ledger(const struct command_record *record) {
    return record->id >= RECORD_LEDGER_OPEN;
}

/* A command outside of a transaction, or a transaction's first record. */
static inline bool command_record_begins_unit(const struct command_record *record) {
    return record->id != RECORD_CANCELLED && record->id != RECORD_CLIENT_GONE &&
           record->id != RECORD_ALLOWANCE && !command_record_ends_loan(record) &&
           !command_record_is_of_ledger(record) && (record->flags & RECORD_IN_GROUP) == 0;
}
/* Record `ordinal` of an entry, if it is such a one. */
bool batch_find_command(const char *image, uint32_t ordinal, struct command_record *record);
/* Whether the entry has a command of the group "scripting", also inside a transaction. */
bool batch_has_script(const char *image, const struct command_registry *registry);
/* Whether it has a command that can change users, functions or settings. */
bool batch_may_change_catalog(const char *image, const struct command_registry *registry);
/* Whether it has a command whose result may differ between x86-64 and arm64. Scripts are such. */
bool batch_depends_on_architecture(const char *image, const struct command_registry *registry);

struct session;

struct batch_slot {
    struct session *session; /* NULL: nobody waits for this record's reply */
};

struct batch {
    struct batch *next;
    uint64_t number; /* set when sealed; 0 while open */
    uint64_t serial; /* in the order of opening; 0 if it may have the records of earlier batches */
    struct chunk *chunk;
    char *image; /* the entry: header room and body */
    size_t body_size;
    size_t body_capacity; /* the room there is in the chunk */
    uint32_t count;       /* records */
    struct batch_slot *slots;
    uint32_t slot_capacity;
    uint64_t opened_us, sealed_us, sent_us;
    bool header_used;      /* proposed in place: the image stands in the log */
    bool unknown;          /* its clients were told -UNKNOWN */
    bool found_no_room;    /* given up because the leader's disk was full */
    bool has_allowance;    /* its first record is RECORD_ALLOWANCE */
    bool is_taken_back;    /* its records were deferred and are in a later batch */
    bool is_apart;         /* batch_create_apart() */
    bool awaited_leader;   /* it, or one of its commands, has waited for an election or WAIT */
    bool lacks_groups;     /* batch_drop_commands(): the records inside groups have only slots */
    uint16_t sole_id;      /* of all its commands, or 0 if they differ */
    struct chunk *instead; /* given up: the empty batch of the same number; NULL while it is not */
};

/* Opens a batch in what is left of `chunk` (NULL: in a chunk of its own), of which it takes its own
 * reference. Only one open batch may use a chunk's rest at a time. */
struct batch *batch_create(struct chunk *chunk, uint64_t now_us);
/* Opens a batch in a chunk of about its own size, which no later batch shares. A whole chunk would
 * stay in memory for as long as the disk or any peer needs this one entry. */
struct batch *batch_create_apart(uint64_t now_us);
void batch_destroy(struct batch *batch);

static inline struct bytes batch_body(const struct batch *batch) {
    return bytes_of(batch->image + ENTRY_HEADER_SIZE, batch->body_size);
}

/* Its records, not counting the allowance. */
static inline uint32_t batch_commands(const struct batch *batch) {
    return batch->count - batch->has_allowance;
}

/* Makes room for `size` more bytes of records. */
void batch_reserve(struct batch *batch, size_t size);
/* Removes record `ordinal`, which begins `offset` bytes into the body, from an open batch. Its
 * session passes to the caller. */
void batch_remove(struct batch *batch, uint32_t ordinal, size_t offset);

/* Appends a record (count from fields) for `session`. */
void batch_append(struct batch *batch, const struct command_record *fields,
                  const struct bytes *args, struct session *session);
/* Appends a record that stands in another batch, for the session that waits for it there. */
void batch_append_copy(struct batch *batch, struct bytes record, struct session *session);
/* For a record that is written in its place (arrival.h). Moves an open batch to this chunk, whose
 * reference passes to it, so that its image begins at `image`; then the record stands behind the
 * body so far, and has this size. */
void batch_move(struct batch *batch, struct chunk *chunk, char *image);
void batch_note_record(struct batch *batch, size_t size, struct session *session);
/* The opaque fields of the header; the batch takes no more records. `flags`: REPLICA_ENTRY_BATCH,
 * and above the low byte the number of CLIENT PAUSE that its node had applied (client_pause.c). */
void batch_seal(struct batch *batch, uint64_t origin, uint64_t number, uint32_t flags,
                uint64_t now_us);
/* Makes `instead` of a sealed batch: what its origin sends under its number from now on. */
void batch_give_up(struct batch *batch);
/* Cancels the records of a sealed batch for which `cancels` returns true. If there is one, the
 * batch gets a new image, because logs and packets may share the old one. Sessions keep their
 * slots. */
void batch_cancel_sealed(struct batch *batch,
                         bool (*cancels)(void *context, const struct batch *batch, uint32_t ordinal,
                                         const struct command_record *record),
                         void *context);
/* Moves the records from `ordinal` on, except an allowance, with their sessions to an open batch.
 */
void batch_take_records(struct batch *to, struct batch *from, uint32_t ordinal);
/* Replaces each command or transaction with an empty cancelled record, unless it is owed. Sessions
 * keep their slots. The batch must not be sealed or sent afterwards. Returns the bytes by which the
 * body has shrunk, and changes nothing if that would be less than half. `batch` may be NULL. */
size_t batch_drop_commands(struct batch *batch);
