/* test_proposer.c: the proposer's transitions, without a node. */
#include <criterion/criterion.h>

#include "src/replica/state/proposer.h"
#include "src/replica/state/session.h"

enum { NONCE = 77, ORIGIN = 5, RETRY_US = 200 * 1000 };

static struct proposer proposer;
static struct session client;

static void release(struct session *session) {
    session->references--;
}

static void begin(void) {
    proposer_init(&proposer, NONCE);
}

static void end(void) {
    proposer_check(&proposer);
    proposer_clear(&proposer, release);
    cr_expect_eq(client.references, 0);
}

TestSuite(proposer, .init = begin, .fini = end);

static struct batch *with_record(struct batch *batch, struct session *session) {
    batch_append(batch, &(struct command_record){.id = RECORD_CLIENT_GONE}, NULL, session);
    if (session != NULL) session->references++;
    return batch;
}

static struct batch *seal(struct session *session) {
    with_record(proposer_open_batch(&proposer, 1), session);
    struct batch *batch = proposer_take_open(&proposer);
    proposer_seal(&proposer, batch, REPLICA_ENTRY_BATCH, 2);
    proposer_check(&proposer);
    return batch;
}

static uint64_t retire(void) {
    struct batch *batch = proposer_take_oldest(&proposer);
    struct entry_header header;
    entry_header_read(batch->image, &header);
    cr_expect(header.number == batch->number && header.origin != 0);
    batch_destroy(batch);
    return header.number;
}

Test(proposer, batches_are_numbered_and_leave_in_order) {
    proposer_open_origin(&proposer, ORIGIN);
    struct batch *first = seal(NULL), *second = seal(NULL);
    cr_expect_eq(second->chunk, first->chunk, "small batches share a chunk");
    cr_expect_eq(proposer.inflight_count, 2);
    cr_expect_eq(proposer.inflight_bytes, 2 * COMMAND_RECORD_SIZE);
    cr_expect_eq(retire(), 1);
    seal(NULL);
    cr_expect_eq(retire(), 2);
    cr_expect_eq(retire(), 3);
    proposer_check(&proposer);
    cr_expect_eq(seal(NULL)->number, 4);
}

Test(proposer, a_batch_can_overtake_the_open_one) {
    proposer_open_origin(&proposer, ORIGIN);
    proposer_open_batch_apart(&proposer, 1);
    cr_expect_not(proposer_has_open_records(&proposer));
    with_record(proposer.open, NULL);
    proposer_seal(&proposer, with_record(batch_create_apart(1), NULL), REPLICA_ENTRY_BATCH, 2);
    cr_expect(proposer_has_open_records(&proposer));
    cr_expect_eq(proposer_open_bytes(&proposer), COMMAND_RECORD_SIZE);
    cr_expect_null(proposer.chunk, "the chunk of a batch apart is not shared");
    cr_expect_eq(retire(), 1);
}

Test(proposer, each_origin_begins_with_number_one) {
    proposer_open_origin(&proposer, ORIGIN);
    seal(NULL);
    proposer_close_origin(&proposer);
    cr_expect_eq(retire(), 1);
    cr_expect(proposer.origin == 0 && proposer.nonce == NONCE);
    proposer_open_origin(&proposer, ORIGIN + 1);
    seal(NULL);
    cr_expect_eq(retire(), 1);
    proposer_renew_origin(&proposer, NONCE + 1);
    cr_expect(proposer.origin == 0 && proposer.nonce == NONCE + 1 && proposer.next_number == 1);
}

Test(proposer, an_origin_is_requested_until_it_is_open) {
    cr_expect(proposer_requests_origin(&proposer, 10));
    cr_expect_not(proposer_requests_origin(&proposer, 9 + RETRY_US));
    cr_expect(proposer_requests_origin(&proposer, 10 + RETRY_US));
    proposer_forget_request(&proposer);
    cr_expect(proposer_requests_origin(&proposer, 11 + RETRY_US));
    proposer_open_origin(&proposer, ORIGIN);
    proposer_forget_request(&proposer);
    cr_expect_not(proposer_requests_origin(&proposer, 12 + RETRY_US));
    proposer_close_origin(&proposer);
    cr_expect(proposer_requests_origin(&proposer, 13 + RETRY_US));
}

Test(proposer, one_gap_causes_one_resend) {
    cr_expect(proposer_note_gap(&proposer, 3, 10));
    cr_expect_not(proposer_note_gap(&proposer, 3, 9 + RETRY_US));
    cr_expect(proposer_note_gap(&proposer, 3, 10 + RETRY_US));
    cr_expect(proposer_note_gap(&proposer, 4, 11 + RETRY_US));
    proposer_renew_origin(&proposer, NONCE + 1);
    cr_expect(proposer_note_gap(&proposer, 4, 12 + RETRY_US));
}

Test(proposer, unsealed_batches_are_taken_in_their_order) {
    for (int come_last = 0; come_last < 2; come_last++) {
        struct batch *open = proposer_open_batch(&proposer, 1);
        struct batch *postponed = proposer_postpone(&proposer, come_last, 1);
        cr_expect_eq(proposer_postpone(&proposer, come_last, 2), postponed);
        struct unsealed_batches unsealed = proposer_take_unsealed(&proposer);
        cr_expect_eq(unsealed.older, come_last ? open : postponed);
        cr_expect_eq(unsealed.newer, come_last ? postponed : open);
        cr_expect(proposer.open == NULL && proposer.postponed == NULL);
        batch_destroy(open);
        batch_destroy(postponed);
    }
}

Test(proposer, clearing_releases_the_sessions_of_all_batches) {
    proposer_open_origin(&proposer, ORIGIN);
    seal(&client);
    seal(&client);
    with_record(proposer_open_batch(&proposer, 1), &client);
    with_record(proposer_postpone(&proposer, true, 1), &client);
    proposer_clear(&proposer, release);
    cr_expect_eq(client.references, 0);
}
