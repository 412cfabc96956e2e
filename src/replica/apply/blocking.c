/* blocking.c: keeps a pop from losing an element, and a blocking one from being overtaken by the
 * later commands of its client.
 *
 * The pop runs on every node, although its client may have left or may reach its output limit. The
 * client's node therefore records the popped elements, and proposes to put them back. */
#include "src/replica/apply/apply_internal.h"
#include "src/replica/session/client_memory.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/ledgers/kept_replies.h"

/* The client has probably given up waiting, and a push that came after the disconnect may have
 * overtaken the pop. */
static bool has_left_in_election(const struct apply *apply, const struct session *session,
                                 const struct command_call *call) {
    return session->departure != DEPARTURE_NONE && apply->own->awaited_leader && !call->in_group &&
           command_pops(call->command);
}

/* A client that has closed only its sending side still gets its earlier replies. Later ones would
 * be taken for that of the pop. */
static void drop_replies(struct replica *replica, struct session *session, struct reply *reply) {
    session_cancel_unsealed(replica, session);
    session_clear_pending(replica, session);
    session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    *reply = (struct reply){.protocol = reply->protocol};
}

static bool gateway_borrows(const struct apply *apply, const struct command_record *record,
                            const struct command_call *call) {
    return apply->remote != NULL && (record->flags & RECORD_BORROWS) != 0 && !call->in_group &&
           loans_are_possible(call->storages) && command_pops(call->command);
}

/* --- the pop of a ledger: every node keeps its undo, if it is the whole round ------------------
 */

static bool ledger_keeps_undo(const struct apply *apply, const struct command_call *call) {
    return apply->ledger->is_single && !apply->ledger->is_silent && !call->in_group &&
           command_pops(call->command);
}

static bool has_agent_left(const struct apply *apply, const struct session *session) {
    return apply->own != NULL && (session == NULL || session->departure != DEPARTURE_NONE ||
                                  session->ending == SESSION_ENDS_NOW);
}

static void prepare_for_ledger(struct apply *apply, struct session *session,
                               struct command_call *call, struct buffer *undo) {
    if (!ledger_keeps_undo(apply, call)) return;
    bool may_return = has_agent_left(apply, session) ||
                      (session != NULL && client_memory_expect_pop(session, call->reply));
    call->undo = undo;
    call->undo_bytes_max = may_return ? 0 : kept_replies_round_max(apply->ledger);
    apply->expiry = loans_prepare(call);
}

static void finish_for_ledger(struct apply *apply, const struct command_call *call,
                              const struct session *session, struct buffer *undo) {
    if (!ledger_keeps_undo(apply, call) || !loans_seal_note(undo, apply->expiry)) return;
    apply_keep_reply(apply);
    kept_replies_note_pop(apply->ledger, undo);
    if (has_agent_left(apply, session) || (session != NULL && call->reply->overflowed))
        replica_withhold_reply(apply->replica, call->client);
}

/* --- any pop ---------------------------------------------------------------------------------- */

bool apply_prepare_blocking(struct apply *apply, const struct command_record *record,
                            struct session *session, struct command_call *call,
                            struct buffer *undo) {
    struct replica *replica = apply->replica;
    if (apply->ledger != NULL) {
        prepare_for_ledger(apply, session, call, undo);
        return true;
    }
    bool blocks = call->command->blocks_on != 0, borrows = gateway_borrows(apply, record, call);
    /* A client that wants no reply discards the elements on purpose. */
    if (!blocks && (apply->remote != NULL ? !borrows : (record->flags & RECORD_SILENT) != 0))
        return true;
    bool is_gone = session == NULL || session->ending == SESSION_ENDS_NOW;
    if (!is_gone && has_left_in_election(apply, session, call)) {
        drop_replies(replica, session, call->reply);
        is_gone = true;
    }
    call->is_deaf = is_gone && apply->own != NULL && !call->in_group;
    bool pops = blocks && !is_gone && !call->in_group && command_pops(call->command);
    if (call->is_deaf || (apply->remote != NULL && !call->in_group) ||
        (pops && client_memory_expect_pop(session, call->reply)))
        call->undo = undo;
    if (borrows) apply->expiry = loans_prepare(call);

    if (call->is_deaf && INJECTED(replica->config.planted, REPLICA_PLANTED_SKIP_GONE) &&
        (call->command->flags & COMMAND_NEEDS_KEY) != 0)
        return false;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_WAIT_FREELY)) call->user = USER_DEFAULT;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_OWN_TIME_OUT))
        call->now_ms = (int64_t)replica->now.wall_ms;
    return true;
}

/* Follows the bytes of each undo in apply->undos, so that they can be read from the end. */
struct undo_trailer {
    size_t size;
    uint8_t db;
};

static void keep_undo(struct apply *apply, uint8_t db, struct bytes undo) {
    struct undo_trailer trailer = {.size = undo.size, .db = db};
    buffer_append_bytes(&apply->undos, undo);
    buffer_append(&apply->undos, &trailer, sizeof(trailer));
}

/* A pop that does not block spares its gateway the memory for a large undo. */
static void lend_to_gateway(struct apply *apply, const struct command_call *call) {
    if (call->is_parked)
        waiters_allow_loan(storages_waiters(call->storages), call->origin, call->client);
    const struct loan *loan = loans_lend(call, apply->expiry, false);
    if (loan == NULL) return;
    size_t size = call->command->blocks_on != 0 ? loan->note.size : LOAN_HEAD_SIZE;
    apply_remote_keep_loan(apply, bytes_of(loan->note.data, size));
}

void apply_finish_blocking(struct apply *apply, const struct command_call *call,
                           const struct command_record *record, const struct session *session,
                           struct buffer *undo) {
    if (call->is_parked && storages_level(apply->replica->storages) >= LEVEL_OF_SPECULATION)
        apply->blocked_client = record->client;
    if (gateway_borrows(apply, record, call)) lend_to_gateway(apply, call);
    if (apply->ledger != NULL)
        finish_for_ledger(apply, call, session, undo);
    else if (undo->size > 0 && apply->remote != NULL)
        apply_remote_keep_undo(apply, record->db, undo);
    else if (undo->size > 0 && (call->is_deaf || call->reply->overflowed))
        keep_undo(apply, record->db, buffer_bytes(undo));
    buffer_clear(undo);
}

/* Clients often leave together. Their elements regain their order only if they return together. */
static void return_recalled(struct apply *apply, const struct command_record *record) {
    struct storages *storages = apply->replica->storages;
    struct bytes rest = apply_records_after(apply, record);
    struct command_record next;
    bool has_more = command_record_take(&rest, &next) &&
                    (next.id == RECORD_CLIENT_GONE || next.id == RECORD_DECLINE);
    if (!has_more && loans_are_recalled(storages_loans(storages))) {
        storages_unit_end(storages);
        apply_set_proposer(apply->replica, apply->header.origin);
    }
    apply_deliver(apply);
}

void apply_client_gone(struct apply *apply, const struct command_record *record) {
    if (UNLIKELY(record->db != GONE_MAY_RESUME)) apply_end_subscriptions(apply, record);
    storages_remove_client(apply->replica->storages, apply->header.origin, record->client);
    return_recalled(apply, record);
}

void apply_end_loan(struct apply *apply, const struct command_record *record, struct reply *reply) {
    struct replica *replica = apply->replica;
    struct loan *loan =
        loans_find(storages_loans(replica->storages), apply->header.origin, record->client);
    reply_integer(reply, loan != NULL);
    if (loan != NULL) {
        bool is_taken = record->id == RECORD_TAKE;
        struct bytes undo = bytes_slice(buffer_bytes(&loan->note), LOAN_HEAD_SIZE, SIZE_MAX);
        struct ledger_holder holder = {loan->origin, loan->client};
        bool has_ledger = ledgers_find_holder(storages_ledgers(replica->storages), holder) != NULL;
        bool is_unheard = is_taken && apply->own != NULL &&
                          !replica_answer_lent(replica, loan->client, record->client);
        if (is_unheard && !has_ledger && undo.size > 0)
            keep_undo(apply, (uint8_t)loan->note.data[LOAN_ID_SIZE], undo);
        waiters_end_loan(storages_waiters(replica->storages), loan, is_taken);
        if (is_unheard && has_ledger) replica_withhold_reply(replica, holder.client);
    }
    return_recalled(apply, record);
}

/* Speculative records directly follow the command that has blocked. The other records that name
 * its client, such as RECORD_CLIENT_GONE, are not commands. */
bool apply_skips_speculative(struct apply *apply, const struct command_record *record) {
    if (record->client != apply->blocked_client || !command_record_begins_unit(record) ||
        record->id == RECORD_EXEC)
        return false;
    if (apply->own == NULL) return true;
    struct batch_slot *slot = &apply->own->slots[apply->ordinal];
    if (slot->session != NULL) session_let_go(slot->session);
    slot->session = NULL;
    return true;
}

/* The last element first, so that several pops from one list leave it in its former order. */
void apply_give_back(struct apply *apply) {
    struct buffer *undos = &apply->undos;
    while (undos->size > 0) {
        struct undo_trailer trailer;
        memcpy(&trailer, undos->data + undos->size - sizeof(trailer), sizeof(trailer));
        undos->size -= sizeof(trailer) + trailer.size;
        replica_give_back(apply->replica, trailer.db,
                          bytes_of(undos->data + undos->size, trailer.size));
    }
    buffer_clear(undos);
}
