/* waiters.h: who waits for which key, in the whole cluster: BLPOP and its kin.
 *
 * A command that finds nothing is parked: its arguments stand here, part of the replicated state,
 * in the order of arrival. When a key of its kind comes to be, the same command runs again at the
 * end of that atomic unit, on every node, and its answer leaves through the outbox. So an element
 * has one taker, whichever node pushed it and whoever leads.
 *
 * A waiter's time-out is a moment of log time.
 *
 * A pop in another origin's entry is only a loan (loans.h). The waiter is then *lent*: it keeps its
 * place, but is neither served nor timed out until the loan ends.
 *
 * The waiter of a ledger's holder (ledgers/ledgers.h) lasts as long as that ledger. It is not
 * served while the ledger is detached, and every node keeps its answer.
 *
 * Whoever only wants to read (XREAD) takes nothing from others. So he waits on his own node alone:
 * among its *followers*, who are served by the same steps, and are no part of the state.
 *
 * Pure; owned by the storages. */
#pragma once

#include "storages/core/keyspace/keyspace.h"
#include "storages/core/structures/settings.h"

struct ledger;
struct ledger_holder;
struct loan;
struct waiter;
struct waiters;
struct waiters *waiters_create(struct storages *storages);
void waiters_destroy(struct waiters *waiters);

/* --- for the commands --------------------------------------------------------------------------
 */

/* The time-out in seconds at args[at], in ms; 0 means never. False after an error reply. */
bool waiters_parse_timeout(struct command_call *call, uint32_t at, int64_t *timeout_ms);
/* Whether the command may take from this key: one that is served takes from the key that it is
 * served for. */
static inline bool waiters_may_take(const struct command_call *call, struct bytes key) {
    if (call->serves == NULL || bytes_equal(*call->serves, key)) return true;
    /* Redis 8 runs an unblocked pop again, so the first of its keys that has an element wins. */
    return call->command->blocks_on != ITEM_STREAM && storages_replies_as_redis_8(call->storages);
}
/* The command has no answer yet: its client waits for one of the `keys` keys from args[first] on;
 * as a follower if the call only reads. Requires a call that is neither served nor in a group. */
void waiters_park(struct command_call *call, uint32_t first, uint32_t keys, int64_t timeout_ms);
/* The same for a logged command that may find something just because time passes (XREADGROUP
 * CLAIM). Its retry time is part of the state, and the leader proposes a tick for it. */
void waiters_park_retrying(struct command_call *call, uint32_t first, uint32_t keys,
                           int64_t timeout_ms);
/* Such a command, which was just parked or is being served, runs again at this future log time.
 * INT64_MAX: only when one of its keys changes. */
void waiters_retry_at(const struct command_call *call, int64_t retry_ms);
/* The key changed in a way that matters only to such commands. */
void waiters_note_retry(struct storages *storages, uint8_t db, struct bytes key);

/* --- for the keyspace --------------------------------------------------------------------------
 */

/* The key came to be, within a unit that goes on. */
void waiters_note_key(struct storages *storages, uint8_t db, struct bytes key);
/* Another database stands in the place of this one. */
void waiters_note_database(struct storages *storages, uint8_t db);
/* At a unit's end: whoever waits for what has come to be gets it. */
void waiters_serve(struct storages *storages);
/* Call when users have changed, cluster mode was turned on or slots have left: a client whose
 * command is no longer allowed is unblocked with the error. */
void waiters_judge(struct storages *storages, const struct command_registry *registry);
/* The same of this node's own, whom another state has been given (storages_take_followers()). */
void waiters_judge_followers(struct storages *storages, const struct command_registry *registry);
/* Ends the waits whose time is over. Retries that are due are served at the unit's end. */
void waiters_time_out(struct waiters *waiters, int64_t now_ms);
int64_t waiters_next_deadline_ms(const struct waiters *waiters); /* INT64_MAX: none */

/* --- for who drives the storages ---------------------------------------------------------------
 */

/* Answers for clients of this origin are written out; those of others would only be thrown away. */
void waiters_set_home(struct waiters *waiters, uint64_t origin);
/* Copies what only this node knows from `old`, which has the same waiters. */
void waiters_take_home(struct waiters *waiters, const struct waiters *old);
/* Lets the driver keep the answers of the clients that are served, so that it can limit and free
 * them. Their LETTER_ANSWER then has no text. */
struct waiter_client {
    uint64_t id; /* 0: a remote one. Only the reply's limit counts; beyond it there is no text. */
    uint8_t protocol;
    bool pops; /* command_pops() */
};
struct waiter_answer {
    struct reply reply; /* its buffer is empty */
    bool needs_undo;    /* if the reply overflows, the client's element is given back */
};
struct waiters_answers {
    struct waiter_answer (*begin)(void *driver, const struct waiter_client *client);
    void *driver;
};
void waiters_lend_answers(struct waiters *waiters, struct waiters_answers answers);
/* The bytes that a waiting client's command takes; 0 if the client does not wait. */
size_t waiters_memory_of(const struct waiters *waiters, uint64_t origin, uint64_t client);
/* NULL if the client is not blocked. */
const struct command *waiters_command_of(const struct waiters *waiters, uint64_t origin,
                                         uint64_t client);
/* The first key on which a client is blocked, lent until it is unblocked. False if it is not. */
bool waiters_first_key(const struct waiters *waiters, uint64_t origin, uint64_t client,
                       struct bytes *key);
/* Nobody hears the answer any more, though the log does not say so yet: what this client is served
 * is to be given back. Without effect on the state. */
void waiters_note_deaf(struct waiters *waiters, uint64_t origin, uint64_t client);
/* The gateway of this remote client can take loans. Those of version 0.24 cannot. */
void waiters_allow_loan(struct waiters *waiters, uint64_t origin, uint64_t client);
/* The client's node takes the loan or declines it. In both cases the client is no longer blocked.
 */
void waiters_end_loan(struct waiters *waiters, struct loan *loan, bool is_taken);
/* Nothing is heard of the origin: its clients keep their places and are passed over, until they are
 * served from what is there when it is heard again (at the unit's end). Their loans are recalled.
 */
void waiters_set_silent(struct waiters *waiters, uint64_t origin, bool is_silent);
bool waiters_is_silent(const struct waiters *waiters, uint64_t origin);
bool waiters_have_silent(const struct waiters *waiters);
/* The client is gone, or all of the origin's are. Their loans are recalled. */
void waiters_remove_client(struct waiters *waiters, uint64_t origin, uint64_t client);
void waiters_remove_origin(struct waiters *waiters, uint64_t origin);
/* Gives the ledger, and its waiter if it has one, to this holder. A loan is recalled. */
void waiters_pass_ledger(struct waiters *waiters, struct ledger *ledger,
                         struct ledger_holder holder);
/* Removes the ledger's waiter, if it has one, without an answer. */
void waiters_abandon_round(struct waiters *waiters, const struct ledger *ledger);
/* The same, and removes the ledger. */
void waiters_remove_ledger(struct waiters *waiters, struct ledger *ledger);
uint32_t waiters_count(const struct waiters *waiters);
/* The keys on which clients are blocked: anywhere in the cluster, or in XREAD on this node. */
struct blocking_keys {
    uint64_t all, needed; /* needed: some client is unblocked if the key is deleted */
};
struct blocking_keys waiters_count_keys(const struct storages *storages);
/* One of them is answered without having got anything; false: the client is none of them. */
bool waiters_unblock(struct waiters *waiters, uint64_t origin, uint64_t client,
                     enum command_unblocking how);
/* All of them get this error. */
void waiters_unblock_all(struct waiters *waiters, const char *error);
/* They belong to this state now: what is there of what they wait for is ready. */
void waiters_move(struct waiters *waiters, struct storages *storages);

/* What gives back to a key what was taken from it, if call->undo is not NULL: the arguments of a
 * command, each its size as u32 and its bytes. */
void undo_add(struct command_call *call, struct bytes argument);
/* The next argument; false at the end. */
bool undo_take(struct bytes *undo, struct bytes *argument);

/* --- files and digests -------------------------------------------------------------------------
 */

/* Of all waiters, in order; 0 if there are none. */
uint64_t waiters_digest(const struct waiters *waiters);
struct waiters_walk { /* zeroed: at the beginning */
    const struct waiter *next;
    bool has_begun;
};
/* Appends the next ones, until `bytes_max` are written; false if none was left. */
bool waiters_save(const struct waiters *waiters, struct waiters_walk *walk, struct buffer *out,
                  size_t bytes_max);
bool waiters_load(struct waiters *waiters, struct bytes piece);
/* loans_load(), after all waiters. */
bool waiters_load_loans(struct waiters *waiters, struct bytes piece);
void waiters_check(const struct waiters *waiters);
/* How many wait for a key of their kind that is there: nobody does, between units, unless a key of
 * another type was written over by one that Redis tells nobody of (ZUNIONSTORE). For tests. */
uint32_t waiters_neglected(const struct waiters *waiters);

void waiters_run_unblock(struct command_call *call); /* CLIENT UNBLOCK, in the log */
