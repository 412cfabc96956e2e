/* outcome.c: replies for batches that are not applied normally: they failed before sealing, were
 * aborted, or have an unknown outcome (SAFETY 18, 19). */
#include "base/memory.h"
#include "base/table.h"
#include "src/replica/session/session_internal.h"

/* What tells the cluster that clients went away, or gives back what they were served, must not be
 * lost with its batch. */
static void keep_farewells(struct replica *replica, const struct batch *batch) {
    struct bytes body = bytes_of(batch->image + ENTRY_HEADER_SIZE, batch->body_size);
    while (body.size > 0) {
        struct command_record record;
        enum error error = command_record_read(body, &record);
        CHECK(error == ERROR_NONE);
        if (record.flags & RECORD_OWED) {
            struct bytes *args = memory_allocate((record.count + 1) * sizeof(*args));
            command_record_arguments(&record, args);
            batch_append(replica_open_batch(replica), &record, args, NULL);
            memory_release(args);
        }
        body = bytes_slice(body, record.size, SIZE_MAX);
    }
}

static void tell_unknown(struct replica *replica, struct session *session, const char *text) {
    /* With nothing pending it was told already. One that ends after its output is told as well:
     * its later writes would be answered in the place of this one. */
    if (session->closed || session->queue.count == 0) return;
    session_cancel_unsealed(replica, session);
    session_clear_pending(replica, session);
    if (session->agent != NULL) {
        session_leave_node(replica, session);
        return;
    }
    struct reply reply = {.out = &session->output,
                          .protocol = session->protocol,
                          .error_counts = &replica->error_counts};
    reply_error(&reply, text);
    session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    replica->statistics.unknown_replies++;
    session_mark_dirty(replica, session);
}

/* The first copy may still run, so "not executed" would mislead the application. */
static void tell_resenders(struct replica *replica, struct batch *open) {
    struct session_list resenders = {0};
    struct bytes rest = batch_body(open);
    struct command_record record;
    struct session *session = NULL;
    for (uint32_t i = 0; !open->lacks_groups && command_record_take(&rest, &record); i++) {
        if ((record.flags & RECORD_IN_GROUP) == 0) session = open->slots[i].session;
        if (session != NULL &&
            proposer_has_orphan_record(&replica->proposer, replica->config.registry, &record))
            session_list_add(&resenders, session);
    }
    for (uint32_t i = 0; i < resenders.count; i++)
        tell_unknown(replica, resenders.at[i], UNKNOWN_RESENT);
    session_list_clear(&resenders);
}

void replica_fail_unsealed(struct replica *replica) {
    replica_release_postponed(replica); /* Their replies are refused along with the others. */
    if (replica->proposer.open == NULL) return;
    tell_resenders(replica, replica->proposer.open);
    enum pending_kind reason =
        replica->proposer.has_dropped ? PENDING_GIVEN_UP : PENDING_CLUSTERDOWN;
    if (replica_obstacle(replica) == OBSTACLE_NO_ROOM) reason = PENDING_NO_ROOM;
    struct batch *batch = proposer_take_open(&replica->proposer);
    for (uint32_t i = 0; i < batch->count; i++) {
        struct session *session = batch->slots[i].session;
        if (session == NULL) continue;
        if (!session->closed) {
            reply_queue_fail_unsealed(&session->queue, reason);
            session_pump(replica, session);
            session_end_subscriber(replica, session);
        }
        session_let_go(session);
    }
    keep_farewells(replica, batch);
    batch_destroy(batch);
}

static void refuse_slots(struct replica *replica, struct batch *batch) {
    for (uint32_t i = 0; i < batch->count; i++) {
        struct session *session = batch->slots[i].session;
        if (session == NULL) continue;
        batch->slots[i].session = NULL;
        /* With nothing pending it was told -UNKNOWN about an earlier write, and ends. */
        if (!session->closed && session->queue.count > 0)
            session_refuse_write(replica, session,
                                 batch->found_no_room ? PENDING_NO_ROOM : PENDING_GIVEN_UP);
        session_let_go(session);
    }
}

void replica_revoked(struct replica *replica, struct batch *batch) {
    CHECK(batch->instead != NULL);
    replica->statistics.batches_revoked++;
    refuse_slots(replica, batch);
    keep_farewells(replica, batch);
}

static void give_up(struct replica *replica, struct batch *batch) {
    batch_give_up(batch);
    batch->found_no_room = replica_obstacle(replica) == OBSTACLE_NO_ROOM;
    replica->statistics.batches_given_up++;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_REFUSE_EARLY))
        refuse_slots(replica, batch);
}

void replica_give_up_sealed(struct replica *replica, uint64_t wait_us) {
    struct batch *batch = replica->proposer.oldest;
    while (batch != NULL && batch->instead != NULL)
        batch = batch->next;
    if (batch == NULL || !replica_has_waited(replica, batch->sealed_us, wait_us)) return;
    for (; batch != NULL; batch = batch->next)
        give_up(replica, batch);
    replica_resend(replica, 0);
}

/* The entry that closes the origin may be old, and with it the state: no read runs here that was to
 * run beside one of these writes. */
static void refuse_waiting(struct replica *replica, struct session *session) {
    reply_queue_fail_sealed(&session->queue);
    session_end_subscriber(replica, session);
    session_pump(replica, session);
}

static void refuse_closed(struct replica *replica, struct batch *batch) {
    for (uint32_t i = 0; i < batch->count; i++) {
        struct session *session = batch->slots[i].session;
        if (session == NULL) continue;
        batch->slots[i].session = NULL;
        if (!session->closed) refuse_waiting(replica, session);
        session_let_go(session);
    }
}

/* All batches that are left are behind the last one that was applied. */
void replica_origin_closed(struct replica *replica, uint64_t last) {
    proposer_close_origin(&replica->proposer);
    replica_release_parked(replica, REPLICA_GIVEN_UP, false);
    while (replica->proposer.oldest != NULL) {
        CHECK(replica->proposer.oldest->number > last);
        refuse_closed(replica, replica->proposer.oldest);
        replica->statistics.batches_revoked++;
        batch_destroy(proposer_take_oldest(&replica->proposer));
    }
}

#define UNKNOWN_STALLED                                                                            \
    "UNKNOWN this node's disk is stalled: this write may or may not have been executed"

#define UNKNOWN_FULL                                                                               \
    "UNKNOWN this node's disk is full: this write may or may not have been executed"

#define UNKNOWN_SKIPPED                                                                            \
    "UNKNOWN this node has skipped a part of the log by a snapshot: this write may or may not "    \
    "have "                                                                                        \
    "been executed"

/* The outcome cannot be learnt within the bound: "unknown" carries no code that a client retries by
 * itself, and the connection ends. The batches stay in the window. */
void replica_fail_sealed(struct replica *replica, uint64_t wait_us) {
    for (struct batch *batch = replica->proposer.oldest; batch != NULL; batch = batch->next) {
        if (!replica_has_waited(replica, batch->sealed_us, wait_us)) return;
        if (batch->unknown) continue;
        batch->unknown = true;
        proposer_forget_orphans(&replica->proposer);
        for (uint32_t i = 0; i < batch->count; i++) {
            struct session *session = batch->slots[i].session;
            if (session == NULL) continue;
            batch->slots[i].session = NULL;
            bool is_stalled = replica_outage(replica) == OUTAGE_OWN_DISK;
            tell_unknown(replica, session,
                         replica_lacks_space(replica) ? UNKNOWN_FULL
                         : is_stalled                 ? UNKNOWN_STALLED
                                                      : UNKNOWN_IN_TIME);
            session_let_go(session);
        }
    }
}

static void drop_first(struct replica *replica) {
    struct batch *batch = replica->proposer.oldest;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_DENY_INSTALLED))
        refuse_slots(replica, batch);
    for (uint32_t i = 0; i < batch->count; i++) {
        struct session *session = batch->slots[i].session;
        if (session == NULL) continue;
        tell_unknown(replica, session, UNKNOWN_SKIPPED);
        session_let_go(session);
    }
    batch_destroy(proposer_take_oldest(&replica->proposer));
}

/* It may have missed events, and the reply to PUBSUB SUBSCRIBERS would show their effects. */
static void drop_subscriber(struct replica *replica, struct session *session) {
    if (!session->subscribed_ever || session->closed) return;
    session_end_subscriber(replica, session);
    session_fail_old_reads(replica, session, 0);
    session_pump(replica, session);
}

/* The cluster knows the subscribers of the origin that ends; they begin anew under the next one. */
void replica_renew_origin(struct replica *replica) {
    while (replica->proposer.oldest != NULL)
        drop_first(replica);
    for (uint32_t i = 0; i < table_size(replica->sessions); i++)
        drop_subscriber(replica, table_at(replica->sessions, i));
    replica_release_parked(replica, UNKNOWN_SKIPPED, true);
    proposer_renew_origin(&replica->proposer, random_next(&replica->random));
}
