/* leader.c: the leader's side of forward.c. It accepts each batch once, opens origins and proposes
 * the replica's own entries (SAFETY 17). */
#include "base/hash.h"
#include "src/replica/consensus/consensus_internal.h"

void replica_propose_image(struct replica *replica, struct chunk *chunk, char *image) {
    store_u64(image + 40, random_next(&replica->random)); /* the entry's seed */
    struct raft_event event = {
        .type = RAFT_EVENT_PROPOSE,
        .stamp_ms = replica_present_ms(replica),
        .entry = {.chunk = chunk, .image = image},
    };
    replica_raft_step(replica, &event);
}

static void note_tail_members(struct replica *replica, const char *image) {
    struct members members;
    enum error error = members_decode(entry_body(image), &members);
    CHECK(error == ERROR_NONE); /* entry_validate() has been there. */
    if (!members.joint) origins_close_former(&replica->tail_origins, &members, NULL, NULL);
}

static void note_tail_entry(struct replica *replica, const char *image) {
    if (entry_type(image) == ENTRY_CONFIG) note_tail_members(replica, image);
    if (entry_type(image) != ENTRY_DATA) return;
    struct entry_header header;
    entry_header_read(image, &header);
    uint8_t kind = header.flags & 0xff;
    if (kind == REPLICA_ENTRY_BATCH) {
        struct origin *origin = origins_find(&replica->tail_origins, header.origin);
        if (origin != NULL && header.number == origin->last + 1) origin->last = header.number;
    } else if (kind == REPLICA_ENTRY_ORIGIN) {
        struct origin origin;
        if (!origin_body_read(entry_body(image), &origin)) return;
        origin.id = header.index;
        (void)origins_open(&replica->tail_origins, origin, NULL, NULL);
    } else if (kind == REPLICA_ENTRY_TICK) {
        replica->tick_index = header.index;
    } else if (kind == REPLICA_ENTRY_LEVEL) {
        replica->level_index = header.index;
    } else if (kind == REPLICA_ENTRY_CLOCK) {
        replica->clock_index = header.index;
    } else if (kind == REPLICA_ENTRY_MEMORY) {
        replica->memory->entry_index = header.index;
    } else if (kind == REPLICA_ENTRY_HEARD) {
        replica->heard_index = header.index;
    }
}

void replica_begin_leading(struct replica *replica) {
    origins_copy(&replica->tail_origins, &replica->origins);
    replica->tick_index = replica->digests.verify_proposed = 0;
    replica->level_index = replica->clock_index = replica->heard_index = 0;
    replica->memory->entry_index = 0;
    memset(replica->released, 0, sizeof(replica->released));
    int64_t offset_ms = storages_offset_ms(replica->storages);
    uint64_t last = raft_last_index(replica->raft);
    for (uint64_t index = replica->applied_index + 1; index <= last; index++) {
        struct entry entry;
        bool present = raft_entry_at(replica->raft, index, &entry);
        CHECK(present); /* What is not applied stays in memory. */
        note_tail_entry(replica, entry.image);
        if (replica->clock_index == index)
            (void)replica_read_clock(entry_body(entry.image), &offset_ms);
    }
    replica_begin_clock(replica, offset_ms);
    replica_propose_floor(replica);
}

static void send_expect(struct replica *replica, uint32_t to, uint64_t origin, uint64_t number) {
    struct replica_packet *packet = packet_create(to, true, PACKET_EXPECT);
    buffer_append_u64(&packet->head, origin);
    buffer_append_u64(&packet->head, number);
    replica_send(replica, packet, 0);
}

bool replica_has_full_backlog(const struct replica *replica) {
    return UNLIKELY(replica->is_unloaded) &&
           raft_tail_bytes(replica->raft) > replica->config.raft.tail_bytes_max;
}

static bool takes_batches(const struct replica *replica) {
    return !replica_is_handing_over(replica) && !replica_has_full_backlog(replica);
}

enum error replica_accept_forward(struct replica *replica, uint32_t from, struct bytes packet,
                                  struct chunk *chunk) {
    if (packet.size < PACKET_FORWARD_HEAD + ENTRY_HEADER_SIZE) return ERROR_TRUNCATED;
    char *image = chunk->data + (packet.data - chunk->data) + PACKET_FORWARD_HEAD;
    enum error error = entry_validate(bytes_of(image, packet.size - PACKET_FORWARD_HEAD));
    if (error != ERROR_NONE) return error;
    struct entry_header header;
    entry_header_read(image, &header);
    if (header.type != ENTRY_DATA || (header.flags & 0xff) != REPLICA_ENTRY_BATCH)
        return ERROR_MALFORMED;
    if (header.semantics != 1) return ERROR_VERSION;
    if (!replica->leading) return ERROR_NONE; /* The origin sends it again when it knows better. */
    /* For the empty batch of one that waited for room in vain, the reserve is there. */
    bool has_no_room = journal_is_full(replica->journal) && header.count > 0;
    if (!takes_batches(replica) || has_no_room) {
        replica->turned_away |= 1u << from;
        return ERROR_NONE;
    }

    struct origin *origin = origins_find(&replica->tail_origins, header.origin);
    if (origin == NULL || origin->node != from) return ERROR_NONE; /* closed */
    bool twice = INJECTED(replica->config.planted, REPLICA_PLANTED_APPLY_TWICE);
    if (header.number <= origin->last && !twice) {
        replica->statistics.batches_duplicate++;
        return ERROR_NONE;
    }
    if (header.number > origin->last + 1) {
        send_expect(replica, from, origin->id, origin->last + 1);
        return ERROR_NONE;
    }
    /* What stands in the log is applied by every node: a bad batch stops here. */
    error = batch_validate(entry_body(image), header.count, replica->config.registry);
    if (error != ERROR_NONE) return error;
    origin->last = header.number;
    replica_propose_image(replica, chunk_hold(chunk), image);
    return ERROR_NONE;
}

void replica_call_back(struct replica *replica) {
    if (!takes_batches(replica) || journal_is_full(replica->journal)) return;
    for (uint32_t i = 0; i < replica->tail_origins.count && replica->leading; i++) {
        const struct origin *origin = &replica->tail_origins.at[i];
        if ((replica->turned_away & 1u << origin->node) != 0)
            send_expect(replica, origin->node, origin->id, origin->last + 1);
    }
    replica->turned_away = 0;
}

uint64_t replica_propose(struct replica *replica, enum replica_entry_kind kind, struct bytes body) {
    CHECK(replica->leading);
    uint64_t index = raft_last_index(replica->raft) + 1;
    struct chunk *chunk = chunk_create(ENTRY_HEADER_SIZE + body.size);
    chunk->used = ENTRY_HEADER_SIZE + body.size;
    struct entry_header header = {
        .format = ENTRY_FORMAT,
        .type = ENTRY_DATA,
        .semantics = 1,
        .flags = kind,
        .body_size = (uint32_t)body.size,
        .body_hash = hash_bytes(body, 0),
    };
    entry_header_write(chunk->data, &header);
    if (body.size > 0) memcpy(chunk->data + ENTRY_HEADER_SIZE, body.data, body.size);
    replica_propose_image(replica, chunk, chunk->data);
    return index;
}

enum error replica_accept_origin(struct replica *replica, uint32_t from, struct bytes body) {
    struct origin origin;
    if (!origin_body_read(body, &origin)) return ERROR_MALFORMED;
    if (origin.node != from) return ERROR_FOREIGN;
    /* A node that was removed, or has lost its directory, opens none. */
    bool is_member = origin_is_of_a_member(&origin, raft_members(replica->raft));
    if (!replica->leading || !is_member || replica_is_handing_over(replica)) return ERROR_NONE;
    if (origins_find_boot(&replica->tail_origins, origin.uuid, origin.nonce) != NULL) {
        return ERROR_NONE; /* on its way */
    }
    origin.id = raft_last_index(replica->raft) + 1;
    (void)origins_open(&replica->tail_origins, origin, NULL, NULL);
    (void)replica_propose(replica, REPLICA_ENTRY_ORIGIN, body);
    return ERROR_NONE;
}

void replica_propose_tick(struct replica *replica) {
    if (!replica->leading || replica->tick_index > replica->applied_index) return;
    if (UNLIKELY(replica_is_handing_over(replica))) return;
    replica->statistics.ticks_proposed++;
    replica->tick_index = replica_propose(replica, REPLICA_ENTRY_TICK, (struct bytes){0});
}

uint64_t replica_propose_verify(struct replica *replica) {
    CHECK(replica->leading);
    bool is_open = replica->digests.verify_phase != VERIFY_NONE ||
                   replica->digests.verify_proposed > replica->applied_index;
    if (is_open) {
        return replica->digests.verify_proposed > replica->applied_index
                   ? replica->digests.verify_proposed
                   : replica->digests.verify_index;
    }
    if (journal_is_full(replica->journal)) return 0;
    replica->digests.verify_proposed =
        replica_propose(replica, REPLICA_ENTRY_VERIFY, (struct bytes){0});
    return replica->digests.verify_proposed;
}
