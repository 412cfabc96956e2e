/* blocked.c: this node's clients that wait for keys (BLPOP and its kin).
 *
 * The log says who waits and who is served (storages/core/keyspace/waiters.h). Here is the client's
 * side: its command stands first in its queue until the answer comes, nothing that it sent behind
 * is done, and no turn looks at it. If it goes away meanwhile its node tells the cluster so; what
 * it is served before that is applied is given back, by a record of this node's own.
 *
 * An element from another origin's entry is only lent (loans.h). The session then holds its answer
 * until this node's RECORD_TAKE is applied. */
#include "base/memory.h"
#include "base/table.h"
#include "src/replica/ledger/proposals.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/output.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/session/slot_checks.h"
#include "src/replica/session/speculation.h"
#include "src/replica/state/task.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/slots/key_slot.h"

void session_park(struct replica *replica, struct session *session, bool silent) {
    session_withdraw_speculative(replica, session);
    CHECK(session->queue.count == 0); /* Nothing was parsed behind it. */
    reply_queue_push(&session->queue, (struct pending){.kind = PENDING_PARKED, .silent = silent});
    session_wait_for_last(session);
    session->is_parked = true;
    session_mark_dirty(replica, session); /* Its client may have gone. */
    struct storages *storages = replica->storages;
    session->memory.waiter_bytes =
        session->follows
            ? waiters_memory_of(storages_followers(storages), 0, session->id)
            : waiters_memory_of(storages_waiters(storages), replica->proposer.origin, session->id);
    replica_client_recount(session); /* It has not popped anything. */
    session->parked_successor = NULL;
    if (UNLIKELY(replica->successor != NULL)) session_redirect_parked(replica, session);
}

void session_resume_parked(struct replica *replica, struct session *session,
                           const struct command *command, bool silent) {
    session->last_command = command;
    session_park(replica, session, silent);
}

void replica_withhold_reply(struct replica *replica, uint64_t client) {
    struct session *session = replica_find_session(replica, client);
    if (session != NULL) session_leave_node(replica, session);
    ledger_propose_return(replica, client);
}

/* The command was counted when it began to wait; that it failed shows only now. It is the last one,
 * since nothing is parsed behind it. */
static void note_answer(struct replica *replica, struct session *session, uint32_t errors) {
    const struct replica_observer *observer = replica->config.observer;
    if (errors == 0) return;
    replica->statistics.error_replies += errors;
    if (observer != NULL) observer->failed(session, session->last_command);
}

/* A client that has closed its sending side may have done so before the push. */
static bool has_left(struct session *session) {
    if (session->departure != DEPARTURE_NONE) session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    return session->departure != DEPARTURE_NONE || session->ending == SESSION_ENDS_NOW;
}

static void forget_loan(struct session *session) {
    if (session->loan == 0) return;
    session->loan = 0;
    buffer_clear(&session->answer);
    replica_client_recount(session);
}

struct waiter_answer replica_begin_answer(void *driver, const struct waiter_client *client) {
    struct replica *replica = driver;
    struct session *session = replica_find_session(replica, client->id);
    struct waiter_answer answer = {.reply = {.protocol = client->protocol}};
    if (session == NULL || !session->is_parked) return answer;
    answer.needs_undo = client->pops ? has_left(session) : session->ending == SESSION_ENDS_NOW;
    if (answer.needs_undo) return answer;
    answer.reply.out = &session->answer;
    answer.reply.guard = &session->memory.guard;
    if (client->pops) answer.needs_undo = client_memory_expect_pop(session, &answer.reply);
    return answer;
}

/* The answer's memory is counted already. A large one becomes the output without a copy. */
static void write_answer(struct replica *replica, struct session *session, struct bytes text,
                         struct reply *reply) {
    bool is_kept = text.size == 0;
    if (is_kept) {
        text = buffer_bytes(&session->answer);
        if (session->memory.holds_pop) reply_owe(reply, text.size);
        if (reply->owed_size == 0 || replica->client_memory.limit.is_configured)
            reply->guard = NULL;
    }
    bool is_moved = is_kept && session_move_reply(replica, session, reply, &session->answer);
    if (!is_moved && !replica_reply_redirection(replica, session, text, reply))
        reply_encoded(reply, text);
    buffer_clear(&session->answer);
}

void replica_answer_parked(struct replica *replica, const struct letter *letter) {
    struct session *session = replica_find_session(replica, letter->client);
    if (session == NULL || !session->is_parked) return;
    const struct pending *pending = reply_queue_first(&session->queue);
    struct reply reply = session_begin_reply(replica, session, session->protocol, pending->silent);
    write_answer(replica, session, letter->text, &reply);
    if (reply.owed_size > 0) client_memory_end_delivery(session, session->output.size, 0);
    session_end_reply(replica, session, &reply);
    note_answer(replica, session, reply.errors);
    session_pop_parked(replica, session);
    session_mark_dirty(replica, session);
    client_memory_recount(session);
}

/* --- loans ------------------------------------------------------------------------------------ */

void replica_note_loan(struct replica *replica, const struct letter *letter) {
    struct session *session = replica_find_session(replica, letter->client);
    if (letter->channel.size == 0) {
        if (session != NULL) forget_loan(session);
        return;
    }
    bool takes =
        session != NULL && session->is_parked && session->answer.size > 0 && !has_left(session);
    struct command_record fields = {.id = takes ? RECORD_TAKE : RECORD_DECLINE,
                                    .flags = 2 | RECORD_OWED,
                                    .client = load_u64(letter->channel.data),
                                    .user = RECORD_OF_NOBODY};
    batch_append(replica_open_batch(replica), &fields, NULL, NULL);
    if (takes) session->loan = fields.client;
    if (!takes && session != NULL && session->ledger.may_hold) session_leave_node(replica, session);
}

bool replica_answer_lent(struct replica *replica, uint64_t client, uint64_t loan) {
    struct session *session = replica_find_session(replica, client);
    if (session == NULL || !session->is_parked || session->loan != loan || has_left(session))
        return false;
    session->loan = 0;
    replica_answer_parked(replica, &(struct letter){.client = client});
    return true;
}

void session_cancel_take(struct replica *replica, struct session *session) {
    struct batch *open = replica->proposer.open;
    char *at = open == NULL ? NULL : open->image + ENTRY_HEADER_SIZE;
    for (uint32_t i = 0; open != NULL && i < open->count; i++, at += load_u32(at))
        if (load_u16(at + 4) == RECORD_TAKE && load_u64(at + 8) == session->loan)
            store_u16(at + 4, RECORD_DECLINE);
}

/* Whether a record of the batch may finally take an element on behalf of a blocked client: the
 * RECORD_TAKE of this loan or, with loan 0, any command that may push. */
static bool may_take(const struct replica *replica, const struct batch *batch, uint64_t loan) {
    if (batch == NULL) return false;
    if (batch->lacks_groups) return true; /* Its commands are no longer known. */
    struct bytes rest = batch_body(batch);
    for (struct command_record record; command_record_take(&rest, &record);) {
        const struct command *command = command_by_id(replica->config.registry, record.id);
        bool may_push = command != NULL && !command_pops(command) &&
                        (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0;
        if (loan == 0 ? may_push : record.id == RECORD_TAKE && record.client == loan) return true;
    }
    return false;
}

static bool proposals_may_take(const struct replica *replica, uint64_t loan) {
    for (const struct batch *batch = replica->proposer.oldest; batch != NULL; batch = batch->next)
        if (may_take(replica, batch, loan)) return true;
    return may_take(replica, replica->proposer.open, loan);
}

/* --- errors ----------------------------------------------------------------------------------- */

static void release(struct replica *replica, struct session *session, const char *error,
                    bool ends) {
    forget_loan(session);
    if (session->ledger.may_hold && !session->follows) session_leave_node(replica, session);
    bool silent = reply_queue_first(&session->queue)->silent;
    struct reply reply = {.out = silent ? NULL : &session->output,
                          .protocol = session->protocol,
                          .error_counts = &replica->error_counts};
    reply_error(&reply, error);
    note_answer(replica, session, reply.errors);
    if (ends) session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    session_pop_parked(replica, session);
    session_mark_dirty(replica, session);
}

/* --- those who only want to read ----------------------------------------------------------------
 *
 * The state knows nothing of them. */

void session_stop_following(struct replica *replica, struct session *session) {
    if (LIKELY(!session->follows)) return;
    session->follows = false;
    waiters_remove_client(storages_followers(replica->storages), 0, session->id);
}

void replica_tend_followers(struct replica *replica) {
    struct waiters *followers = storages_followers(replica->storages);
    int64_t own_ms = (int64_t)(replica->now.now_us / 1000);
    if (LIKELY(waiters_next_deadline_ms(followers) > own_ms)) return;
    waiters_time_out(followers, own_ms);
    replica_deliver(replica);
}

uint64_t replica_followers_deadline_us(const struct replica *replica) {
    int64_t next = waiters_next_deadline_ms(storages_followers(replica->storages));
    return next > INT64_MAX / 1000 ? UINT64_MAX : (uint64_t)next * 1000;
}

void replica_release_followers(struct replica *replica) {
    struct waiters *followers = storages_followers(replica->storages);
    for (uint32_t i = 0; i < table_size(replica->sessions) && waiters_count(followers) > 0; i++) {
        struct session *session = table_at(replica->sessions, i);
        if (!session->is_parked || !session->follows) continue;
        waiters_remove_client(followers, 0, session->id);
        release(replica, session, REPLICA_GIVEN_UP, true);
    }
}

void replica_release_dismissed_followers(struct replica *replica) {
    const struct waiters *followers = storages_followers(replica->storages);
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        struct bytes key;
        if (session->is_parked && session->follows &&
            !waiters_first_key(followers, 0, session->id, &key))
            release(replica, session, "UNBLOCKED by a transaction that was rolled back", false);
    }
}

/* --- the end of a wait --------------------------------------------------------------------------
 */

bool replica_unblock(struct replica *replica, uint64_t client, enum command_unblocking how) {
    if (waiters_unblock(storages_followers(replica->storages), 0, client, how)) return true;
    struct session *session = replica_find_session(replica, client);
    if (session != NULL && session->is_blocked_remotely)
        return replica->callbacks->gateway->unblock(replica, session, how);
    struct task *task = session == NULL ? NULL : session->task;
    if (task == NULL || !task->is_unblockable || task->unblocked != UNBLOCK_NOT) return false;
    task->unblocked = how;
    session->ask_us = 0;
    return true;
}

/* CLIENT UNBLOCK in the log decides whether the command is served or not. Its error is replaced in
 * replica_reply_redirection(). */
void session_redirect_parked(struct replica *replica, struct session *session) {
    struct storages *storages = replica->storages;
    struct bytes key;
    bool is_blocked = session->follows
                          ? waiters_first_key(storages_followers(storages), 0, session->id, &key)
                          : waiters_first_key(storages_waiters(storages), replica->proposer.origin,
                                              session->id, &key);
    if (!is_blocked || !replica_is_in_cluster_mode(replica) || session->is_standalone) return;
    session->parked_slot = key_slot(key);
    session->parked_successor = replica->successor;
    struct buffer id = {0};
    buffer_append_format(&id, "%llu", (unsigned long long)session->id);
    const struct bytes args[] = {BYTES("unblock"), buffer_bytes(&id), BYTES("error")};
    struct command_record fields = {
        .id = command_find(replica->config.registry, BYTES("client|unblock"))->id,
        .flags = 2,
        .user = RECORD_OF_NOBODY,
        .count = COUNT_OF(args),
    };
    batch_append(replica_open_batch(replica), &fields, args, NULL);
    buffer_clear(&id);
}

void replica_give_back(struct replica *replica, uint8_t db, struct bytes undo) {
    struct bytes name, rest = undo, argument;
    uint32_t count = 0;
    bool has_name = undo_take(&rest, &name);
    CHECK(has_name);
    for (struct bytes look = rest; undo_take(&look, &argument);)
        count++;
    struct bytes *args = memory_allocate((count + 1) * sizeof(*args));
    for (uint32_t i = 0; i < count; i++)
        (void)undo_take(&rest, &args[i]);
    struct command_record fields = {
        .id = command_find(replica->config.registry, name)->id,
        .db = db,
        .flags = 2 | RECORD_OWED,
        .user = RECORD_OF_NOBODY,
        .count = count,
    };
    uint32_t times = INJECTED(replica->config.planted, REPLICA_PLANTED_FORGET_UNDO)  ? 0
                     : INJECTED(replica->config.planted, REPLICA_PLANTED_UNDO_TWICE) ? 2
                                                                                     : 1;
    for (uint32_t i = 0; i < times; i++)
        batch_append(replica_open_batch(replica), &fields, args, NULL);
    memory_release(args);
    replica->statistics.given_back++;
}

void replica_release_parked(struct replica *replica, const char *error, bool ends) {
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        if (session->is_parked && !session->follows) release(replica, session, error, ends);
    }
}

void replica_abandon_parked(struct replica *replica, const char *error) {
    struct waiters *waiters = storages_waiters(replica->storages);
    bool pops_are_lent =
        storages_level(replica->storages) >= LEVEL_OF_LOANS && !proposals_may_take(replica, 0);
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        if (!session->is_parked) continue;
        session_note_gone(replica, session);
        waiters_note_deaf(waiters, replica->proposer.origin, session->id);
        if (session->follows)
            waiters_remove_client(storages_followers(replica->storages), 0, session->id);
        bool took_nothing = session->follows ||
                            (pops_are_lent && command_pops(session->last_command) &&
                             (session->loan == 0 || !proposals_may_take(replica, session->loan)));
        release(replica, session, took_nothing ? error : UNKNOWN_IN_TIME, true);
    }
}
