/* proposals.c: see proposals.h. */
#include "src/replica/ledger/proposals.h"

#include "storages/core/ledgers/ledgers.h"

static void append(struct replica *replica, struct command_record fields,
                   const struct ledger_request *request, struct session *session) {
    char numbers[LEDGER_NUMBERS_SIZE];
    store_u64(numbers, request->id);
    store_u64(numbers + 8, request->epoch);
    store_u64(numbers + 16, request->round);
    store_u64(numbers + 24, request->messages);
    const struct bytes args[] = {bytes_of(numbers, sizeof(numbers)), request->undo};
    fields.flags |= 2 | RECORD_SILENT;
    fields.count = COUNT_OF(args);
    batch_append(replica_open_batch(replica), &fields, args, session);
    if (session != NULL) session->ledger.result = LEDGER_PENDING;
}

struct ledger_request ledger_request_of(const struct command_record *record) {
    struct bytes args[2];
    command_record_arguments(record, args);
    return (struct ledger_request){.id = load_u64(args[0].data),
                                   .epoch = load_u64(args[0].data + 8),
                                   .round = load_u64(args[0].data + 16),
                                   .messages = load_u64(args[0].data + 24),
                                   .undo = args[1]};
}

static void propose_hold(struct replica *replica, struct session *session, uint16_t id,
                         const struct ledger_request *request) {
    session->ledger = (struct session_ledger){
        .messages = session->ledger.messages, .user = session->user, .may_hold = true};
    struct command_record fields = {.id = id, .client = session->id, .user = session->user};
    append(replica, fields, request, session);
}

void ledger_propose_open(struct replica *replica, struct session *session) {
    propose_hold(replica, session, RECORD_LEDGER_OPEN, &(struct ledger_request){0});
}

void ledger_propose_resume(struct replica *replica, struct session *session, uint64_t id,
                           uint64_t epoch, uint64_t round) {
    struct ledger_request request = {
        .id = id, .epoch = epoch, .round = round, .messages = session->ledger.messages};
    propose_hold(replica, session, RECORD_LEDGER_RESUME, &request);
}

void ledger_propose_end_as(struct replica *replica, struct session *waiting, uint64_t client,
                           uint32_t user, const struct ledger_request *request) {
    struct command_record fields = {
        .id = RECORD_LEDGER_END, .flags = RECORD_OWED, .client = client, .user = user};
    append(replica, fields, request, waiting);
}

void ledger_propose_end(struct replica *replica, struct session *session, uint64_t id,
                        uint64_t unread_round, bool is_awaited) {
    if (session->ledger.id == id) session->ledger.id = 0;
    ledger_propose_end_as(replica, is_awaited ? session : NULL, session->id, session->user,
                          &(struct ledger_request){.id = id, .round = unread_round});
}

static void propose_reset(struct replica *replica, const struct ledger *ledger, struct bytes undo) {
    struct command_record fields = {.id = RECORD_LEDGER_RETURN,
                                    .flags = undo.size > 0 ? RECORD_OWED : 0,
                                    .client = ledger->holder.client,
                                    .user = ledger->user->number};
    append(replica, fields,
           &(struct ledger_request){.id = ledger->id, .round = ledger->round, .undo = undo}, NULL);
}

void ledger_propose_return(struct replica *replica, uint64_t client) {
    const struct ledger *ledger =
        ledgers_find_holder(storages_ledgers(replica->storages),
                            (struct ledger_holder){replica->proposer.origin, client});
    if (ledger != NULL && ledger->kept.undo.size > 0)
        propose_reset(replica, ledger, buffer_bytes(&ledger->kept.undo));
}

void ledger_propose_repeat(struct replica *replica, const struct ledger *ledger) {
    propose_reset(replica, ledger, BYTES(""));
}
