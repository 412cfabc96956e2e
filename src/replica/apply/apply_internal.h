/* apply_internal.h: the state of a batch while it is applied, and the features that apply.c calls.
 *
 * A session is passed only on the node where a client waits for the reply. On every other node it
 * is NULL, and the reply has no output. Nothing replicated may depend on that difference. */
#pragma once

#include "base/hash.h"
#include "src/replica/session/run.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/loans.h"

/* A transaction is a group of records: EXEC, an optional guard, and one record for each command. */
struct apply_transaction {
    uint32_t left; /* records still to come; 0 outside a transaction */
    struct session *session;
    struct reply reply;
    uint64_t began_ns;
    struct command_record guard; /* its count is 0 until it has been applied */
    bool is_guarded, waits_for_guard, is_skipped;
    /* It is guarded and has node-local commands, which may change the session. Otherwise
     * session->own may belong to a later transaction of the pipeline. */
    bool has_own;
    /* owed_reads.c: the records from its last write on, if a read precedes that; otherwise 0. */
    uint32_t unowed_records;
    bool measures_reads;
    bool has_measured; /* a read, whose reply must then be the measured one */
};

/* Whether a later write may remove what the current command returns. */
static inline bool transaction_owes_reply(const struct apply_transaction *transaction) {
    return transaction->unowed_records > 0 && transaction->left >= transaction->unowed_records;
}

/* A script or transaction, from LEVEL_OF_WHOLE_UNITS on (whole_units.c). */
struct apply_whole_unit {
    bool is_open, is_transaction;
    uint32_t ordinal;
    struct bytes records; /* the entry's body, from its first record on */
    uint64_t digest;      /* the rolling digest before it */
    size_t reply_mark, events_mark, undos_mark, counts_mark;
};

struct ahead;
struct apply_remote;
struct batch_unit;

struct apply {
    struct replica *replica;
    const struct outbox *outbox; /* messages for clients, sent after each command or transaction */
    struct apply_marker *marker;
    struct meter *meter;
    struct entry_header header;
    struct batch *own;     /* the in-flight batch, if this node proposed the entry */
    size_t reply_start;    /* in the output of the current unit's client */
    int64_t growth_before; /* the meter's then */
    bool has_allowance;
    bool has_skips; /* the log has a decision to skip a command of this entry */
    bool is_cut;    /* a unit was stopped after a write, so the rest of the batch is deferred */

    /* remote.c */
    struct apply_remote *remote; /* NULL unless the batch is a remote origin's */
    bool has_valid_slots;        /* the current unit's, which may be several, have been checked */
    /* Applies the records of one unit. It is apply.c's, which is in a later folder. */
    void (*apply_records)(struct apply *apply, struct ahead *ahead, struct bytes records);

    /* blocking.c */
    uint64_t blocked_client; /* the last one that a command of this batch has blocked, or 0 */
    struct buffer undos;     /* of the elements that no client got */
    bool guards_all_pops;    /* also those that do not block */
    struct deadline expiry;  /* of the key of a pop for a gateway or a ledger */

    /* ledgers.c */
    struct ledger *ledger;          /* NULL unless the current unit has a position */
    const struct reply *kept_reply; /* its reply, until that is kept */

    /* The current record. */
    struct bytes rest; /* the entry's body, from this record on */
    uint32_t ordinal;
    uint64_t key_hash; /* of its first argument; 0 if unknown */

    /* The current command or transaction. */
    enum unit_admission admission;
    uint64_t began_ns;  /* the time at which the last command ended, or 0 if other work followed */
    uint64_t name_case; /* how the client spelled the command, or EXEC */
    bool is_tracked;    /* its reads are noted for client-side caching */
    struct apply_whole_unit unit;
    struct apply_transaction transaction;
};

/* The random seed of the current record. It is the same on every node. */
static inline uint64_t apply_seed(struct apply *apply) {
    struct replica *replica = apply->replica;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_LOCAL_SEED))
        return random_next(&replica->random);
    return hash_chain(apply->header.seed, apply->ordinal);
}

static inline struct bytes apply_records_after(const struct apply *apply,
                                               const struct command_record *record) {
    return bytes_slice(apply->rest, record->size, SIZE_MAX);
}

/* --- ledgers.c -------------------------------------------------------------------------------- */
/* Before each entry, if there are ledgers: removes those that have expired, and old replies. */
void apply_tend_ledgers(struct replica *replica);
/* For a RECORD_CLIENT_GONE with another kind than GONE_MAY_RESUME. */
void apply_end_subscriptions(struct apply *apply, const struct command_record *record);
void apply_ledger_record(struct apply *apply, const struct command_record *record,
                         struct session *session);
/* For a record with a position, when it is certain not to be deferred. Returns false if it must not
 * run. Otherwise the ledger has advanced, and keeps the reply. */
bool apply_begin_position(struct apply *apply, const struct command_record *record,
                          struct session *session, struct reply *reply) MUST_USE;
/* The current unit's reply is complete. */
void apply_keep_reply(struct apply *apply);
/* Requires apply->ledger. */
void apply_end_position(struct apply *apply);

/* Sends the published messages, notifications and replies to blocked clients. */
static inline void apply_deliver(struct apply *apply) {
    if (LIKELY(apply->outbox->count == 0)) return;
    apply_keep_reply(apply); /* The messages may follow it in the client's output. */
    replica_deliver(apply->replica);
}

/* --- batches.c -------------------------------------------------------------------------------- */
/* Registers the proposer session that an ORIGIN entry opens. */
void apply_origin(struct replica *replica, const struct entry_header *header, struct bytes body);
/* Fills `apply`. Returns false if the batch does not run: it is a duplicate, is out of order, or
 * goes back to its node because of maxmemory or CLIENT PAUSE. `node` receives its proposer. */
bool apply_begin_batch(struct apply *apply, struct replica *replica,
                       const struct entry_header *header, uint32_t *node);
void apply_end_batch(struct apply *apply, uint32_t node);

/* --- remote.c --------------------------------------------------------------------------------- */
void apply_remote_batch(struct apply *apply, struct ahead *ahead, struct bytes body);
/* Whether the record is valid only because the batch is a remote origin's. */
bool apply_remote_accepts(const struct apply *apply, const struct command_record *record);
/* These require apply->remote. The reply of the current unit. */
struct reply apply_remote_reply(const struct apply *apply, uint8_t protocol);
/* Replaces the reply of a read, which began at `mark`, with an error if it is too large. The other
 * replies may hold removed data. */
void apply_remote_end_read(struct apply *apply, struct reply *reply, size_t mark);
/* For apply_review_script(). Only the leader returns the current unit, because it sends the
 * results, and only if it is its client's last one in the batch. */
bool apply_remote_may_repeat(const struct apply *apply);
void apply_remote_repeat_unit(struct apply *apply);
/* The gateway adds the reply of a node-local command at this point. */
void apply_remote_cut_reply(struct apply *apply);
/* The pop whose reply is next has made a loan with this note. */
void apply_remote_keep_loan(struct apply *apply, struct bytes note);
/* For a unit whose reply is replaced by an error. */
void apply_remote_rewind_reply(struct apply *apply, struct reply *reply);
/* Changes `undo`. */
void apply_remote_keep_undo(struct apply *apply, uint8_t db, struct buffer *undo);

/* --- replies.c -------------------------------------------------------------------------------- */
/* Takes the session that waits for the current record, or returns NULL, and begins its reply. */
struct session *apply_begin_reply(struct apply *apply, const struct command_record *record,
                                  struct reply *reply);
/* usage_polls_review_script() for a script in the log. It has written nothing, so it is proposed
 * again, unless a later command of its client would then overtake it. */
void apply_review_script(struct apply *apply, struct session *session,
                         const struct request *request, struct reply *reply, size_t mark);
/* Ends the reply, runs the commands that waited behind it, and releases the session. */
void apply_end_reply(struct apply *apply, struct session *session, struct reply *reply);

/* --- refusals.c ------------------------------------------------------------------------------- */
/* Returns false, and stops the node, if the record cannot be applied at this place. */
bool apply_validate(struct apply *apply, const struct command_record *record);
void apply_fail_malformed(struct apply *apply);
/* Returns true, with an error reply, if the log has decided to skip the command or transaction that
 * begins here, because it crashes the server. */
bool apply_skips_crashing(struct apply *apply, struct session *session, struct reply *reply);
/* This check has refused the record's command. */
void apply_note_refusal(struct apply *apply, enum run_check refusal,
                        const struct command_record *record, const struct request *request,
                        struct session *session);

/* --- blocking.c ------------------------------------------------------------------------------- */
static inline void apply_set_proposer(struct replica *replica, uint64_t origin) {
    if (!INJECTED(replica->config.planted, REPLICA_PLANTED_NO_LOANS))
        loans_set_proposer(storages_loans(replica->storages), origin);
}
/* Whether the command needs the next two functions. */
static inline bool apply_guards_pop(const struct apply *apply, const struct command *command) {
    return command->blocks_on != 0 ||
           ((apply->guards_all_pops | (apply->ledger != NULL)) && command_pops(command));
}
/* Lets the command record in `undo` what it pops, if its client may never get the reply. Returns
 * false if the command must not run. */
bool apply_prepare_blocking(struct apply *apply, const struct command_record *record,
                            struct session *session, struct command_call *call,
                            struct buffer *undo);
/* Notes whether the client is blocked, and the popped elements unless it got them. Frees `undo`. */
void apply_finish_blocking(struct apply *apply, const struct command_call *call,
                           const struct command_record *record, const struct session *session,
                           struct buffer *undo);
/* Returns true if the record is a speculative command (session/speculation.h) of a blocked client,
 * and does not run. */
bool apply_skips_speculative(struct apply *apply, const struct command_record *record);
void apply_client_gone(struct apply *apply, const struct command_record *record);
/* RECORD_TAKE or RECORD_DECLINE. */
void apply_end_loan(struct apply *apply, const struct command_record *record, struct reply *reply);
/* At the end of a batch: proposes to put back the elements that no client got. */
void apply_give_back(struct apply *apply);

/* --- exec_conditions.c ------------------------------------------------------------------------ */
/* Checks the user's permission to read the keys, then the conditions from left to right. If the
 * result is false, EXEC's reply has been written: nil or an error. `session` may be NULL. */
bool exec_conditions_hold(struct replica *replica, const struct command_record *guard,
                          struct session *session, struct reply *reply);

/* --- transaction.c ---------------------------------------------------------------------------- */
/* Returns true, with an error reply, if this shard does not serve the slots of the transaction. */
bool transaction_refuses_slots(struct apply *apply, const struct command_record *exec,
                               struct session *session, struct reply *reply);
/* Takes over the session and its reply. None of the records of a skipped transaction run. */
void transaction_begin(struct apply *apply, const struct batch_unit *unit, struct session *session,
                       const struct reply *reply, bool is_skipped);
/* Takes the next record. Returns its command if this node must run it, otherwise NULL. */
const struct command *transaction_take(struct apply *apply, const struct command_record *record);
/* How the client spelled the name of the command just taken. */
uint64_t transaction_name_case(const struct apply *apply);

/* The reply of one command: a part of the transaction's reply, or a confirmation of its own. */
struct transaction_reply {
    bool is_result; /* It is built for a gateway. */
    struct reply *reply;
    struct reply confirmation;
    size_t output_before;
};
void transaction_begin_reply(struct apply *apply, const struct command_record *record,
                             const struct command *command, struct transaction_reply *part);
void transaction_end_reply(struct apply *apply, struct transaction_reply *part);
/* After the last record: serves blocked clients, ends the reply and releases the session. */
void transaction_end(struct apply *apply);

/* --- whole_units.c ---------------------------------------------------------------------------- */
/* Call before a script or transaction. Returns false, with an error reply, if it must not run. */
bool apply_begin_whole_unit(struct apply *apply, const struct command_record *record,
                            struct session *session, struct reply *reply) MUST_USE;
/* Call after it if apply->unit.is_open, before anything is delivered. Takes back a stopped unit. */
void apply_end_whole_unit(struct apply *apply, struct session *session, struct reply *reply);

/* --- owed_reads.c ----------------------------------------------------------------------------- */

/* For a transaction with reads before a write, or with pops. It may skip the transaction, with an
 * error reply. */
void owed_reads_begin(struct apply *apply, const struct batch_unit *unit);
/* Call on every node before each command of a transaction. False after an error reply. */
bool owed_reads_admit(struct apply *apply, const struct command_record *record,
                      const struct command *command) MUST_USE;
