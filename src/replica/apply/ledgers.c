/* ledgers.c: applies the records that open, resume and end a ledger, and keeps a record of an
 * agent's round from running twice (docs/internals/agent.md). */
#include "src/replica/apply/apply_internal.h"
#include "src/replica/ledger/proposals.h"
#include "src/replica/session/client_memory.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/ledgers/kept_messages.h"
#include "storages/core/ledgers/kept_replies.h"

enum { EXPIRED_BY_ENTRY = 1024, SEARCHES_BY_ENTRY = 64 };

static struct ledger_holder sender_of(const struct apply *apply,
                                      const struct command_record *record) {
    return (struct ledger_holder){apply->header.origin, record->client};
}

static bool is_from_holder(const struct apply *apply, const struct command_record *record,
                           const struct ledger *ledger) {
    return ledger->holder.origin == apply->header.origin && ledger->holder.client == record->client;
}

static const struct command *blocked_command(struct replica *replica, const struct ledger *ledger) {
    return waiters_command_of(storages_waiters(replica->storages), ledger->holder.origin,
                              ledger->holder.client);
}

/* The previous round may still be blocked in a replay that has skipped the push which served it. */
static void begin_round(struct replica *replica, struct ledger *ledger, uint64_t round) {
    if (ledger->blocking_bytes > 0)
        waiters_abandon_round(storages_waiters(replica->storages), ledger);
    ledger->round = round;
    ledger->offset = 0;
    kept_replies_reset(ledger);
}

/* --- limits ----------------------------------------------------------------------------------- */

/* A held ledger costs its user a connection. A detached one costs nothing, so these and their
 * blocked commands get only a small part of the smallest member's memory. */
static bool has_too_many_detached(struct storages *storages) {
    enum { MEMORY_SHARE = 32, UNKNOWN_MEMORY_BYTES = 1 << 30 };
    uint64_t memory = storages_meter(storages)->limit.process_bytes;
    return storages_ledgers(storages)->detached_bytes >
           (memory == 0 ? UNKNOWN_MEMORY_BYTES : memory) / MEMORY_SHARE;
}

/* Removes the oldest detached ledgers of the user with the most, enough to pay for the search. */
static void make_room(struct storages *storages) {
    struct ledgers *ledgers = storages_ledgers(storages);
    const struct ledger_user *user = ledgers_most_detached(ledgers);
    struct ring *next = ledgers->detached.next;
    for (uint64_t freed = 0, wanted = user->detached_bytes / 16; freed <= wanted;) {
        struct ledger *ledger = (struct ledger *)next;
        next = next->next;
        if (ledger->user != user) continue;
        freed += ledger_bytes(ledger);
        waiters_remove_ledger(storages_waiters(storages), ledger);
    }
}

void apply_tend_ledgers(struct replica *replica) {
    struct storages *storages = replica->storages;
    struct ledgers *ledgers = storages_ledgers(storages);
    int64_t now_ms = storages_now_ms(storages);
    for (uint32_t i = 0; i < EXPIRED_BY_ENTRY && ledgers->detached_count > 0; i++) {
        struct ledger *oldest = ledgers_first(&ledgers->detached);
        if (oldest->expires_ms > now_ms) break;
        waiters_remove_ledger(storages_waiters(storages), oldest);
    }
    for (uint32_t i = 0; i < SEARCHES_BY_ENTRY && has_too_many_detached(storages); i++)
        make_room(storages);
    kept_replies_expire(ledgers, now_ms);
    client_memory_limit_kept_replies(replica);
}

/* A waiter has its arguments twice, and links for each key. */
static uint32_t blocking_bytes_of(const struct command_record *record) {
    uint64_t bytes = 2 * (uint64_t)record->size + 128 * (uint64_t)record->count;
    return bytes < UINT32_MAX ? (uint32_t)bytes : UINT32_MAX;
}

/* --- OPEN, RESUME, END and RETURN ------------------------------------------------------------- */

/* Its link may stay open for long if the agent cannot reach this node. */
static void dismiss_holder(struct apply *apply, const struct command_record *record,
                           const struct ledger *ledger) {
    struct replica *replica = apply->replica;
    if (ledger->holder.origin != replica->proposer.origin || is_from_holder(apply, record, ledger))
        return;
    struct session *holder = replica_find_session(replica, ledger->holder.client);
    if (holder != NULL && holder->ledger.id == ledger->id) session_leave_node(replica, holder);
}

/* NULL if there are too many. */
static struct ledger *add_ledger(struct apply *apply, uint32_t user) {
    struct ledgers *ledgers = storages_ledgers(apply->replica->storages);
    if (ledgers->count >= LEDGERS_MAX && ledgers->detached_count > 0)
        make_room(apply->replica->storages);
    if (ledgers->count >= LEDGERS_MAX) return NULL;
    uint64_t id = apply_seed(apply) >> 2;
    while (id == 0 || ledgers_find(ledgers, id) != NULL)
        id++;
    return ledgers_add(ledgers, id, user);
}

/* A subscriber that has switched users keeps its subscriptions, and therefore its ledger. */
static enum ledger_result open_ledger(struct apply *apply, const struct command_record *record,
                                      struct session *session) {
    struct storages *storages = apply->replica->storages;
    struct ledger_holder sender = sender_of(apply, record);
    struct ledger *ledger = ledgers_find_holder(storages_ledgers(storages), sender);
    if (ledger != NULL && ledger_is_held(ledger) && ledger_has_subscriptions(ledger)) {
        kept_replies_drop(ledger);
        begin_round(apply->replica, ledger, ledger->round + 1);
        ledger_change_user(ledger, record->user);
    } else {
        ledger = add_ledger(apply, record->user);
        if (ledger == NULL) return LEDGER_FULL;
        waiters_pass_ledger(storages_waiters(storages), ledger, sender);
    }
    if (session == NULL) return LEDGER_DONE;
    session->ledger.id = ledger->id;
    session->ledger.messages = ledger->messages;
    return LEDGER_DONE;
}

/* Writes `replies` and the messages that the agent lacks, in the order of the log. False if this
 * node lacks one of them. */
static bool send_kept(struct replica *replica, struct session *session, const struct ledger *ledger,
                      struct bytes replies) {
    uint64_t missed = ledger->messages - session->ledger.messages;
    if (missed > 1 && INJECTED(replica->config.planted_agent, AGENT_PLANTED_SKIP_MISSED))
        missed = 1;
    struct buffer found = {0};
    bool has_all = kept_messages_find(ledger, missed, &found);
    size_t written = 0;
    while (has_all && missed-- > 0) {
        struct letter letter;
        size_t after =
            kept_message_read(((struct kept_message *)(void *)found.data)[missed], &letter);
        if (after > replies.size) after = replies.size; /* A loan was recalled. */
        if (ledger->messages - missed > ledger->kept.earlier_messages && after > written) {
            replica_client_push(replica, session, bytes_slice(replies, written, after - written));
            written = after;
        }
        session_deliver(replica, session, &letter);
    }
    buffer_clear(&found);
    if (!has_all) return false;
    replica_client_push(replica, session, bytes_slice(replies, written, SIZE_MAX));
    session->ledger.messages = ledger->messages;
    return true;
}

static enum ledger_result resume_ledger(struct apply *apply, const struct command_record *record,
                                        struct ledger *ledger, struct session *session) {
    struct replica *replica = apply->replica;
    struct ledger_request request = ledger_request_of(record);
    if (request.epoch <= ledger->epoch || request.round < ledger->round) return LEDGER_UNKNOWN;
    dismiss_holder(apply, record, ledger);
    ledger->epoch = request.epoch;
    if (request.round > ledger->round) begin_round(replica, ledger, request.round);
    waiters_pass_ledger(storages_waiters(replica->storages), ledger, sender_of(apply, record));
    if (session == NULL) return LEDGER_DONE;
    const struct command *blocked = blocked_command(replica, ledger);
    if (blocked == NULL && ledger->offset > 0 && ledger->kept.is_lost) return LEDGER_INCOMPLETE;
    session->ledger.is_dismissed |= !session_adopt_topics(replica, session);
    if (session->ledger.is_dismissed) return LEDGER_UNKNOWN;
    struct bytes replies = blocked == NULL ? buffer_bytes(&ledger->kept.replies) : BYTES("");
    if (!send_kept(replica, session, ledger, replies)) return LEDGER_INCOMPLETE;

    session->ledger.id = ledger->id;
    session->ledger.offset = ledger->offset;
    if (blocked != NULL) session_resume_parked(replica, session, blocked, ledger->is_silent);
    return LEDGER_DONE;
}

static bool has_popped_in(const struct ledger *ledger, uint64_t round) {
    return ledger->has_popped && ledger->round == round;
}

static bool put_back(struct apply *apply, const struct ledger *ledger,
                     const struct ledger_request *request) {
    struct replica *replica = apply->replica;
    if (!has_popped_in(ledger, request->round) ||
        storages_read_only_error(replica->storages) != NULL)
        return false;
    loans_return_note(replica->storages, request->undo);
    replica->statistics.given_back += apply->own != NULL;
    return true;
}

/* The proposer may not have applied the pop yet, and only nodes have its undo. So the first END
 * freezes a ledger with an unread pop, and its proposer then sends another one with the undo. */
static enum ledger_result end_ledger(struct apply *apply, const struct command_record *record,
                                     struct ledger *ledger, struct session *session) {
    struct replica *replica = apply->replica;
    struct ledger_request request = ledger_request_of(record);
    dismiss_holder(apply, record, ledger);
    if (has_popped_in(ledger, request.round) && request.undo.size == 0) {
        ledger->epoch = UINT64_MAX;
        ledger_detach(ledger, storages_now_ms(replica->storages));
        if (apply->own == NULL || ledger->kept.undo.size == 0) return LEDGER_INCOMPLETE;
        if (session != NULL) session_await_record(replica, session);
        request.undo = buffer_bytes(&ledger->kept.undo);
        ledger_propose_end_as(replica, session, record->client, record->user, &request);
        kept_replies_drop(ledger); /* Each further END would log another copy. */
        return LEDGER_PENDING;
    }
    (void)put_back(apply, ledger, &request);
    waiters_remove_ledger(storages_waiters(replica->storages), ledger);
    return LEDGER_DONE;
}

/* After a RESUME, another node may have sent the reply. */
static void return_pop(struct apply *apply, const struct command_record *record,
                       struct ledger *ledger) {
    struct replica *replica = apply->replica;
    struct ledger_request request = ledger_request_of(record);
    bool may_return = is_from_holder(apply, record, ledger) ||
                      INJECTED(replica->config.planted_agent, AGENT_PLANTED_RETURN_AFTER_RESUME);
    bool repeats = request.undo.size == 0 && request.round == ledger->round && ledger->is_single;
    if (may_return && (repeats || put_back(apply, ledger, &request)))
        begin_round(replica, ledger, ledger->round);
}

static enum ledger_result run_record(struct apply *apply, const struct command_record *record,
                                     struct session *session) {
    struct replica *replica = apply->replica;
    if (record->id == RECORD_LEDGER_OPEN) return open_ledger(apply, record, session);
    struct ledgers *ledgers = storages_ledgers(replica->storages);
    uint64_t id = ledger_request_of(record).id;
    struct ledger *ledger = ledgers_find(ledgers, id);
    if (ledger == NULL && record->id == RECORD_LEDGER_RESUME &&
        INJECTED(replica->config.planted_agent, AGENT_PLANTED_RECREATE_LEDGER)) {
        ledger = ledgers_add(ledgers, id, record->user);
        ledger_detach(ledger, storages_now_ms(replica->storages));
    }
    if (ledger == NULL || ledger->user->number != record->user) return LEDGER_UNKNOWN;
    if (record->id == RECORD_LEDGER_RESUME) return resume_ledger(apply, record, ledger, session);
    if (record->id == RECORD_LEDGER_END) return end_ledger(apply, record, ledger, session);
    return_pop(apply, record, ledger);
    return LEDGER_DONE;
}

void apply_ledger_record(struct apply *apply, const struct command_record *record,
                         struct session *session) {
    struct replica *replica = apply->replica;
    if (apply->remote != NULL || storages_level(replica->storages) < LEVEL_OF_LEDGERS) return;
    enum ledger_result result = run_record(apply, record, session);
    if (session != NULL) session->ledger.result = (uint8_t)result;
    storages_unit_end(replica->storages);
    apply_set_proposer(replica, apply->header.origin);
    apply_deliver(apply);
}

void apply_end_subscriptions(struct apply *apply, const struct command_record *record) {
    struct ledger *ledger =
        ledgers_find_holder(storages_ledgers(apply->replica->storages), sender_of(apply, record));
    if (ledger == NULL || !ledger_has_subscriptions(ledger)) return;
    ledger_end_subscriptions(ledger);
    if (record->db == GONE_DISMISSED) ledger->epoch = UINT64_MAX;
}

/* --- a record of a round ---------------------------------------------------------------------- */

/* The ledger in which the record may run, or NULL (invariant 1). */
static struct ledger *ledger_of(struct apply *apply, const struct command_record *record) {
    struct replica *replica = apply->replica;
    const struct round_position *position = &record->position;
    struct ledger *ledger =
        ledgers_find_holder(storages_ledgers(replica->storages), sender_of(apply, record));
    if (ledger == NULL || !ledger_is_held(ledger) || record->id == RECORD_CANCELLED ||
        (record->user != ledger->user->number && record->user != USER_OPERATOR))
        return NULL;
    bool is_next =
        position->round == ledger->round
            ? position->start == ledger->offset && blocked_command(replica, ledger) == NULL
            : position->round > ledger->round && position->start == 0;
    return is_next ? ledger : NULL;
}

bool apply_begin_position(struct apply *apply, const struct command_record *record,
                          struct session *session, struct reply *reply) {
    struct replica *replica = apply->replica;
    const struct round_position *position = &record->position;
    struct ledger *ledger = ledger_of(apply, record);
    if (ledger == NULL) {
        if (session != NULL) session_leave_node(replica, session);
        *reply = (struct reply){.protocol = reply->protocol};
        return INJECTED(replica->config.planted_agent, AGENT_PLANTED_NO_HOLDER_CHECK);
    }
    if (position->start == 0) begin_round(replica, ledger, position->round);
    ledger->offset = position->end;
    ledger->is_single = position->start == 0;
    ledger->is_silent = (record->flags & RECORD_SILENT) != 0;
    ledger->has_popped = false;

    /* The session's part of the apply expects that its reply goes to its output or nowhere. */
    if (session != NULL
            ? reply->out == NULL && !ledger->is_silent
            : INJECTED(replica->config.planted_agent, AGENT_PLANTED_REPLIES_ON_ONE_NODE))
        kept_replies_lose(ledger);
    if (position->has_multi) kept_replies_append(ledger, BYTES("+OK\r\n"));
    for (uint32_t i = 0; i < position->queued; i++)
        kept_replies_append(ledger, BYTES("+QUEUED\r\n"));
    kept_replies_begin(ledger, reply);
    const struct command *command = command_by_id(replica->config.registry, record->id);
    reply->is_read = command != NULL && command->place == COMMAND_READ;
    ledger->blocking_bytes =
        command != NULL && command->blocks_on != 0 ? blocking_bytes_of(record) : 0;
    apply->ledger = ledger;
    apply->kept_reply = record->id == RECORD_EXEC ? &apply->transaction.reply : reply;
    return true;
}

void apply_keep_reply(struct apply *apply) {
    if (apply->kept_reply == NULL) return;
    kept_replies_end(apply->ledger, apply->kept_reply, storages_now_ms(apply->replica->storages));
    apply->kept_reply = NULL;
}

void apply_end_position(struct apply *apply) {
    apply_keep_reply(apply);
    apply->ledger = NULL;
}
