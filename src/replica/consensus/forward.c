/* forward.c: batches on their way into the log, exactly once (SAFETY 17, 18).
 *
 * The origin seals a batch only when it knows a leader it can reach, numbers it, and keeps it in
 * its window until it has applied it: nothing else tells it what became of it. Whenever that is in
 * doubt (another leader, a new link, silence) it sends the window again, byte for byte. The leader
 * appends a batch only if its number follows the last one of that origin in its log, uncommitted
 * tail included; the state machine applies it only if it follows the last applied one.
 *
 * A batch without an outcome for long is given up: from then on an empty one is sent under its
 * number. Two contents then exist for one number, but every log holds a number of an origin once,
 * so whichever is applied decides for good. All batches behind it are given up with it: a client's
 * later writes shall not take effect without its earlier ones.
 *
 * For a new leader, the pops and blocking commands of clients that have left are cancelled in the
 * same way: either content of the batch may be applied. */
#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/state/request_record.h"
#include "storages/core/keyspace/loans.h"

enum {
    SEAL_LARGE_BYTES = 64 * 1024, /* a batch of this size goes at once */
    /* With what one client may hold beside it, an entry still fits a frame between peers. */
    OPEN_BATCH_FULL_BYTES = 256 << 20,
    SEAL_GATHER_US = 200, /* and so long after their first command at the latest */
};

struct batch *replica_open_batch(struct replica *replica) {
    if (replica->proposer.open == NULL)
        deferral_open_batch(replica, proposer_open_batch(&replica->proposer, replica->now.now_us));
    return replica->proposer.open;
}

bool replica_is_handing_over(const struct replica *replica) {
    return raft_transfer_target(replica->raft) != 0;
}

static enum replica_obstacle lack_of_leader_or_room(const struct replica *replica) {
    if (replica->proposer.origin == 0 || replica->known_leader == 0) return OBSTACLE_NO_LEADER;
    if (UNLIKELY(disk_space_refuses_batch(replica))) return OBSTACLE_NO_ROOM;
    if (replica->leading)
        return journal_is_full(replica->journal) ? OBSTACLE_NO_ROOM : OBSTACLE_NONE;
    if (!replica->link_up[replica->known_leader]) return OBSTACLE_NO_LEADER;
    if (journal_is_exhausted(replica->journal)) return OBSTACLE_NO_ROOM; /* It falls behind. */
    return replica->now.now_us < replica->disk_full->leader_full_until_us ? OBSTACLE_NO_ROOM
                                                                          : OBSTACLE_NONE;
}

enum replica_obstacle replica_obstacle(const struct replica *replica) {
    enum replica_obstacle obstacle = lack_of_leader_or_room(replica);
    enum replica_outage outage = replica->availability.outage;
    bool is_stalled = outage == OUTAGE_OWN_DISK || outage == OUTAGE_DISKS;
    return UNLIKELY(is_stalled) && obstacle == OBSTACLE_NONE ? OBSTACLE_STALLED : obstacle;
}

bool replica_is_cut_off(const struct replica *replica) {
    return replica->obstacle_us != 0 && replica_is_overdue(replica, replica->obstacle_us);
}

bool replica_can_seal(const struct replica *replica) {
    /* A new CLIENT PAUSE may return the batches in flight, whose commands must come first. */
    if (UNLIKELY(storages_pause(replica->storages)->count != replica->pause_seen) &&
        replica->proposer.inflight_count > 0)
        return false;
    if (UNLIKELY(replica->is_unloaded) && replica_rolls_back(replica)) return false;
    return !replica->stopping && !replica->proposer.has_dropped &&
           replica->proposer.inflight_count < replica->config.inflight_batches_max &&
           replica_obstacle(replica) == OBSTACLE_NONE &&
           !(replica->leading && replica_is_handing_over(replica));
}

const char *replica_no_room_text(const struct replica *replica) {
    bool is_own = replica->leading || journal_is_exhausted(replica->journal);
    return is_own ? "MISCONF Errors writing to the log: no space left on the disk: not executed"
                  : "MISCONF Errors writing to the log: no space left on the leader's disk: not "
                    "executed";
}

const char *replica_write_refusal(const struct replica *replica) {
    if (replica->state != REPLICA_RUNNING || replica_obstacle(replica) != OBSTACLE_NO_ROOM)
        return NULL;
    bool refuses = replica->leading ? replica->disk_full->nobody_has_room
                                    : replica->disk_full->leader_refuses ||
                                          (journal_is_exhausted(replica->journal) &&
                                           !disk_space_is_expected(replica));
    return refuses ? replica_no_room_text(replica) : NULL;
}

bool replica_is_full_alone(const struct replica *replica) {
    return replica_write_refusal(replica) != NULL && !replica->leading &&
           !replica->disk_full->leader_refuses;
}

/* The time from which the batches in flight and the disk's throttle let the open batch go;
 * UINT64_MAX: not before another event. */
static uint64_t open_batch_free_us(const struct replica *replica) {
    if (!proposer_has_open_records(&replica->proposer) || !replica_can_seal(replica))
        return UINT64_MAX;
    uint64_t throttled_us = disk_space_seal_us(replica);
    if (UNLIKELY(replica->deferral.is_holding))
        return deferral_may_retry(replica) ? throttled_us : UINT64_MAX;
    if (replica->proposer.inflight_count == 0 ||
        replica->proposer.open->body_size >= SEAL_LARGE_BYTES)
        return throttled_us;
    /* Its disconnects must reach the new leader before this node's first acknowledgement does
     * (cluster/liveness.c). */
    if (UNLIKELY(replica->proposer.open->awaited_leader)) return throttled_us;
    struct pacing_window window = {.count = replica->proposer.inflight_count,
                                   .oldest_sealed_us = replica->proposer.oldest->sealed_us,
                                   .newest_sealed_us = replica->proposer.newest->sealed_us,
                                   .overlap_write_us = journal_overlap_write_us(replica->journal)};
    uint64_t paced_us = pacing_next_us(&replica->pacing, window, replica->now.now_us);
    return paced_us > throttled_us ? paced_us : throttled_us;
}

/* Large groups win (gather.h). So a small batch waits until the batch before it is applied or has
 * left the disk (pacing.h), then until those who are expected have come; or, if nobody knows, until
 * the sockets have nothing more to give (one more turn, which does not block). */
bool replica_wants_to_seal(const struct replica *replica) {
    if (replica->now.now_us < open_batch_free_us(replica)) return false;
    const struct batch *open = replica->proposer.open;
    if (open->body_size >= SEAL_LARGE_BYTES) return true;
    bool is_young = replica->now.now_us - open->opened_us < SEAL_GATHER_US;
    /* A PUBLISH is about to follow, often from the same pipeline (session/write_order.c). */
    if (is_young && replica->write_order.wanted_poll > replica->write_order.finished_poll)
        return false;
    switch (gather_judge(&replica->gather, batch_commands(open), replica->now.now_us)) {
    case GATHER_COMPLETE:
        return true;
    case GATHER_WAITS:
        return false;
    case GATHER_UNSURE:
        break;
    }
    /* Without a sync or a round trip, a batch costs little more than that turn would. */
    bool awaits_sync = journal_is_synced(replica->journal) && !replica->config.is_memory_only;
    if (raft_members(replica->raft)->count == 1 && !awaits_sync) return true;
    return !replica->turn_had_input || !is_young;
}

uint64_t replica_seal_deadline_us(const struct replica *replica) {
    uint64_t free_us = open_batch_free_us(replica);
    if (replica->now.now_us < free_us) return free_us;
    bool waits = gather_judge(&replica->gather, batch_commands(replica->proposer.open),
                              replica->now.now_us) == GATHER_WAITS &&
                 replica->proposer.open->body_size < SEAL_LARGE_BYTES;
    return waits ? replica->gather.until_us : 0;
}

bool replica_has_batch_in_flight(const struct replica *replica) {
    return replica->proposer.inflight_count > 0;
}

bool replica_is_full(const struct replica *replica) {
    enum { INDEXING_INFLIGHT_BYTES = 128 << 10 };
    /* Reads behind postponed writes wait for the end of the pause, so they must not keep CLIENT
     * UNPAUSE out. */
    size_t writes = replica->proposer.inflight_bytes + proposer_open_bytes(&replica->proposer);
    size_t bytes =
        writes + (LIKELY(replica->proposer.postponed == NULL) ? replica->waiting_bytes : 0);
    return bytes >= replica->config.inflight_bytes_max ||
           writes >= replica->disk_space.budget.batch_bytes ||
           /* Further writes would only lengthen the wait for the apply. */
           (replica->search.holds_apply && writes >= INDEXING_INFLIGHT_BYTES) ||
           /* A deferral makes one batch of all of them. */
           writes >= OPEN_BATCH_FULL_BYTES ||
           (replica->proposer.open != NULL &&
            replica->proposer.open->body_size >= replica->disk_space.open_bytes_max) ||
           (replica->proposer.inflight_count >= replica->config.inflight_batches_max &&
            replica->proposer.open != NULL && replica->proposer.open->body_size >= CHUNK_SIZE / 4);
}

/* What is sent under the batch's number now. */
static struct bytes batch_image(const struct batch *batch) {
    if (batch->instead != NULL) return bytes_of(batch->instead->data, ENTRY_HEADER_SIZE);
    return bytes_of(batch->image, ENTRY_HEADER_SIZE + batch->body_size);
}

/* A single node that does not sync each write may lose the last ones, but a revoked login must not
 * return. */
static bool needs_sync(const struct replica *replica, const struct batch *batch) {
    return !journal_is_synced(replica->journal) && raft_members(replica->raft)->count == 1 &&
           batch_may_change_catalog(batch_image(batch).data, replica->config.registry);
}

/* The image may stand in the log (and be on its way to the disk) from an earlier term: then a copy
 * of it is proposed. */
static void propose_own(struct replica *replica, struct batch *batch) {
    if (journal_is_full(replica->journal) && batch->instead == NULL) {
        replica->disk_full->waits_for_room = true; /* The reserve is for what must be in the log. */
        return;
    }
    struct origin *origin = origins_find(&replica->tail_origins, replica->proposer.origin);
    if (origin == NULL || batch->number != origin->last + 1) {
        replica->statistics.batches_duplicate++;
        return;
    }
    origin->last = batch->number;
    if (UNLIKELY(needs_sync(replica, batch)))
        journal_write_synced(replica->journal, raft_last_index(replica->raft) + 1);
    if (!batch->header_used && batch->instead == NULL) {
        batch->header_used = true;
        replica_propose_image(replica, chunk_hold(batch->chunk), batch->image);
        return;
    }
    struct bytes image = batch_image(batch);
    struct chunk *copy = chunk_create(image.size);
    memcpy(copy->data, image.data, image.size);
    copy->used = image.size;
    replica_propose_image(replica, copy, copy->data);
}

static void send_batch(struct replica *replica, struct batch *batch) {
    batch->sent_us = replica->now.now_us;
    if (replica->leading) {
        propose_own(replica, batch);
        return;
    }
    struct replica_packet *packet = packet_create(replica->known_leader, true, PACKET_FORWARD);
    static const char zeros[PACKET_FORWARD_HEAD - 1];
    buffer_append(&packet->head, zeros, sizeof(zeros));
    struct bytes image = batch_image(batch);
    buffer_append(&packet->head, image.data, ENTRY_HEADER_SIZE);
    if (image.size > ENTRY_HEADER_SIZE) {
        packet_add_span(packet, bytes_slice(image, ENTRY_HEADER_SIZE, SIZE_MAX), batch->chunk);
    }
    replica_send(replica, packet, 0);
}

/* Its writes are no longer the open batch's: reads that come now need an index of their own, and
 * subscribers may be known to the cluster. */
static void release_attachments(struct batch *batch) {
    for (uint32_t i = 0; i < batch->count; i++) {
        struct session *session = batch->slots[i].session;
        if (session == NULL) continue;
        session->subscribed_sealed |= session->subscribed_ever | session->ledger.may_hold;
        if (session->queue.unsealed_writes == 0) continue;
        /* A postponed client's later writes wait for the end of CLIENT PAUSE, and stay unsealed. */
        if (UNLIKELY(session->is_postponed))
            reply_queue_seal_one_write(&session->queue);
        else
            reply_queue_seal_writes(&session->queue);
    }
}

void replica_seal(struct replica *replica, uint8_t waiter_class) {
    if (!proposer_has_open_records(&replica->proposer)) return;
    struct batch *batch = proposer_take_open(&replica->proposer);
    gather_note_sealed(&replica->gather, batch_commands(batch), batch->opened_us);
    deferral_seal_batch(replica, batch, waiter_class);
    replica->deferral.is_holding = false;
    replica_seal_batch(replica, batch);
}

void replica_seal_batch(struct replica *replica, struct batch *batch) {
    release_attachments(batch);
    uint32_t flags = REPLICA_ENTRY_BATCH | (storages_pause(replica->storages)->count & 0xff) << 8;
    if (replica->proposer.inflight_count > 0) flags |= BATCH_FOLLOWS;
    proposer_seal(&replica->proposer, batch, flags, replica->now.now_us);
    replica->statistics.batches_sealed++;
    disk_space_sealed(replica, ENTRY_HEADER_SIZE + batch->body_size);
    send_batch(replica, batch);
}

void replica_resend(struct replica *replica, uint64_t from_number) {
    if (replica->known_leader == 0 || replica->proposer.origin == 0) return;
    if (!replica->leading && !replica->link_up[replica->known_leader]) return;
    struct batch *next;
    for (struct batch *batch = replica->proposer.oldest; batch != NULL; batch = next) {
        next = batch->next;
        if (batch->number < from_number) continue;
        uint64_t number = batch->number;
        replica->statistics.batches_resent++;
        send_batch(replica, batch);
        /* A cluster of one may have committed and applied it within that call; and a leader that
         * has left may have stepped down. */
        if (replica->proposer.oldest == NULL || replica->known_leader == 0) break;
        if (replica->proposer.oldest->number > number) next = replica->proposer.oldest;
    }
}

/* XREADGROUP without BLOCK does not hold back its client's later writes, which depend on it. */
static bool may_block(const struct command *command, const struct command_record *record) {
    if (command == NULL || command->blocks_on == 0) return false;
    struct request_args args;
    struct request request = request_of_record(command, record, request_args_init(&args, record));
    bool blocks = command_may_block(command, request.args, request.count);
    request_args_clear(&args);
    return blocks;
}

/* A client that wants no reply discards the elements on purpose. */
static bool is_plain_pop(const struct command *command, const struct command_record *record) {
    return command != NULL && command->blocks_on == 0 && command_pops(command) &&
           (record->flags & RECORD_SILENT) == 0;
}

/* A client that has closed only its sending side may still read. It is disconnected only if it
 * waits for no other reply. Speculative commands need the outcome of the command before them. */
static bool is_abandoned(void *context, const struct batch *batch, uint32_t ordinal,
                         const struct command_record *record) {
    const struct replica *replica = context;
    struct session *session = batch->slots[ordinal].session;
    if (session == NULL || (record->flags & RECORD_IN_GROUP) != 0) return false;
    const struct command *command = command_by_id(replica->config.registry, record->id);
    bool is_last = ordinal + 1 == batch->count || batch->slots[ordinal + 1].session != session;
    bool pops = is_plain_pop(command, record);
    if (!pops && (batch->number == 0 || !is_last || !may_block(command, record))) return false;
    if (session->closed) return true;
    bool has_left = session->departure != DEPARTURE_NONE && session->queue.count == 1 &&
                    (pops || session->queue.waiting > 0);
    if (has_left) session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    return has_left;
}

static void cancel_unsealed(struct replica *replica, struct batch *open) {
    char *at = open->image + ENTRY_HEADER_SIZE;
    struct bytes rest = batch_body(open);
    struct command_record record;
    for (uint32_t i = 0; command_record_take(&rest, &record); i++, at += record.size)
        if (is_abandoned(replica, open, i, &record)) store_u16(at + 4, RECORD_CANCELLED);
}

void replica_resend_to_new_leader(struct replica *replica) {
    if (replica->proposer.open != NULL) {
        replica->proposer.open->awaited_leader = true;
        cancel_unsealed(replica, replica->proposer.open);
    }
    for (struct batch *batch = replica->proposer.oldest; batch != NULL; batch = batch->next) {
        batch->awaited_leader = true;
        /* A full node has no memory for the copy of a large batch. */
        if (batch->instead == NULL && batch->body_size <= CHUNK_SIZE)
            batch_cancel_sealed(batch, is_abandoned, replica);
    }
    replica_resend(replica, 0);
}

void replica_ask_for_origin(struct replica *replica) {
    bool is_wanted = replica->proposer.origin == 0 && !replica->is_removed && !replica->stopping;
    if (!is_wanted || replica->known_leader == 0) return;
    if (!replica_has_reached_floor(replica)) return;
    /* A witness seals nothing, but the entry ends the waits of the clients that it had as a data
     * node, and records its role. */
    if (replica->config.is_witness &&
        INJECTED(replica->config.planted_witness, WITNESS_PLANTED_NO_ORIGIN))
        return;
    if (!proposer_requests_origin(&replica->proposer, replica->now.now_us)) return;
    struct origin origin = {
        .uuid = {replica->config.node_uuid[0], replica->config.node_uuid[1]},
        .nonce = replica->proposer.nonce,
        .node = replica->config.raft.id,
        .is_witness = replica->config.is_witness,
    };
    char body[ORIGIN_BODY_SIZE];
    origin_body_write(body, &origin);
    if (replica->leading) {
        enum error error =
            replica_accept_origin(replica, origin.node, bytes_of(body, sizeof(body)));
        CHECK(error == ERROR_NONE);
        return;
    }
    struct replica_packet *packet = packet_create(replica->known_leader, true, PACKET_ORIGIN);
    buffer_append(&packet->head, body, sizeof(body));
    replica_send(replica, packet, 0);
}
