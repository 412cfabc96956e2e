/* results.c: the replies and letters for each remote origin, from the apply until its gateway has
 * acknowledged them. Every node keeps them, so that any leader can send them.
 *
 * They are not in snapshots. The gate limits the memory of deliveries, and each node that of the
 * others. A node therefore knows up to which index it lacks some, and as the leader tells a gateway
 * that needs those. */
#include "base/memory.h"
#include "src/replica/consensus/fullest_member.h"
#include "src/replica/consensus/large_entries.h"
#include "src/replica/remote/remote_internal.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/waiters.h"

enum {
    LIMIT_MIN_BYTES = 32 << 20, /* unless the node lacks the memory */
    FULL_LIMIT_MIN_BYTES = 1 << 20,
    LIMIT_MAX_BYTES = 1 << 30,
    KEPT_BYTES_MAX = 2000 << 20, /* with the deliveries; a block has to fit into a frame */
    REPLY_MIN_BYTES = 64 << 10,  /* a client's replies in one entry may have this size anyway */
    ANSWER_MIN_BYTES = 1 << 10,  /* the same for each blocked client */
    IN_TRANSIT_BYTES = 8 << 20,  /* a connection between shards drops what exceeds twice this */
};

/* Blocks are joined only up to this size, because a full gateway may never read a large message. */
enum { MESSAGE_BYTES = LARGE_PACKET_BYTES / 2 };

static size_t kept_bytes(const struct remote_origin *origin) {
    return origin->blocks.size - origin->start;
}

static uint64_t smaller(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

/* The bytes that this node's limit applies to. After a restart, a snapshot's blocked clients may be
 * served before `remote` exists. */
static uint64_t limited_bytes(const struct replica *replica) {
    return replica->remote == NULL ? 0 : replica->remote_bytes - replica->remote->owed_bytes;
}

static void set_owed(struct remote *remote, struct remote_origin *origin, size_t bytes) {
    remote->owed_bytes += bytes - origin->owed_bytes;
    origin->owed_bytes = bytes;
}

/* The results that are kept are part of the used memory, and must not lower their own limit. */
static uint64_t least_limit_of(const struct replica *replica) {
    enum { FREE_SHARE = 6 };
    uint64_t least =
        fullest_member_own_free(replica) / FREE_SHARE + replica->remote_bytes / FREE_SHARE;
    if (least < FULL_LIMIT_MIN_BYTES) return FULL_LIMIT_MIN_BYTES;
    return least < LIMIT_MIN_BYTES ? least : LIMIT_MIN_BYTES;
}

/* The results may exceed it by half, and are copied into a message. */
static uint64_t limit_of(const struct replica *replica) {
    enum { COPIES = 3 };
    const struct client_memory_limit *clients = &replica->client_memory.limit;
    uint64_t limit = clients->total_bytes;
    uint64_t share = (clients->tracked_bytes + clients->largest_bytes) / COPIES;
    if (share != 0 && share < limit) limit = share;
    if (limit == 0 || limit > LIMIT_MAX_BYTES) return LIMIT_MAX_BYTES;
    if (LIKELY(limit >= LIMIT_MIN_BYTES)) return limit;
    uint64_t least = least_limit_of(replica);
    return limit < least ? least : limit;
}

/* A part of what is free stays for the other clients. */
static size_t allowance(const struct replica *replica, uint64_t used_bytes, size_t least) {
    uint64_t limit = limit_of(replica);
    uint64_t allowed = used_bytes > limit ? 0 : (limit - used_bytes) / 4 * 3;
    return allowed < least ? least : allowed;
}

size_t results_client_limit(const struct replica *replica) {
    return allowance(replica, limited_bytes(replica), REPLY_MIN_BYTES);
}

/* As much as end_result() keeps. */
size_t results_delivery_limit(const struct replica *replica) {
    uint64_t limit = limit_of(replica) / 2 * 3, used = limited_bytes(replica) + REPLY_MIN_BYTES;
    return limit > used ? limit - used : 0;
}

/* The answers to earlier clients are still in the outbox. */
size_t results_answer_limit(const struct replica *replica) {
    size_t undelivered = storages_outbox(replica->storages)->text.size;
    return allowance(replica, limited_bytes(replica) + undelivered, ANSWER_MIN_BYTES);
}

/* Of the first origin whose id is not below this one. */
static uint32_t position_of(const struct remote *remote, uint64_t id) {
    uint32_t first = 0, end = remote->origin_count;
    while (first < end) {
        uint32_t middle = first + (end - first) / 2;
        if (remote->origins[middle]->id < id)
            first = middle + 1;
        else
            end = middle;
    }
    return first;
}

struct remote_origin *results_origin(struct replica *replica, const struct origin *origin) {
    struct remote *remote = remote_of(replica);
    uint32_t at = position_of(remote, origin->id);
    if (at < remote->origin_count && remote->origins[at]->id == origin->id)
        return remote->origins[at];
    if (remote->origin_count == remote->origin_capacity) {
        remote->origin_capacity = remote->origin_capacity * 2 + 8;
        remote->origins = memory_resize(remote->origins, remote->origin_capacity * sizeof(void *));
    }
    struct remote_origin *created = memory_allocate_zeroed(sizeof(*created));
    created->id = origin->id;
    created->lost_through = origin->last_result;
    memmove(&remote->origins[at + 1], &remote->origins[at],
            (remote->origin_count++ - at) * sizeof(void *));
    remote->origins[at] = created;
    return created;
}

/* --- removing --------------------------------------------------------------------------------- */

static void drop_front(struct replica *replica, struct remote_origin *origin, size_t size) {
    replica->remote_bytes -= size;
    origin->start += size;
    origin->sent_bytes = origin->sent_bytes > size ? origin->sent_bytes - size : 0;
    set_owed(replica->remote, origin, smaller(origin->owed_bytes, kept_bytes(origin)));
    /* The next message may need the memory of a large block. */
    bool is_large = origin->start > LARGE_PACKET_BYTES + kept_bytes(origin) / 8;
    if (origin->start <= kept_bytes(origin) && !is_large) return;
    buffer_consume(&origin->blocks, origin->start);
    origin->last = origin->last > origin->start ? origin->last - origin->start : 0;
    origin->start = 0;
    if (origin->blocks.capacity > REPLY_MIN_BYTES) buffer_trim(&origin->blocks);
    if (is_large && origin->blocks.size > 0)
        buffer_resize(&origin->blocks, origin->blocks.size, false);
}

static size_t block_size(const char *block) {
    return RESULT_BLOCK_HEAD + (size_t)load_u32(block + sizeof(uint64_t));
}

size_t results_acknowledge(struct replica *replica, struct remote_origin *origin, uint64_t index) {
    if (index <= origin->received) return 0;
    origin->received = index;
    if (origin->sent_through < index) origin->sent_through = index;
    size_t end = origin->start;
    while (end < origin->blocks.size && load_u64(origin->blocks.data + end) <= index)
        end += block_size(origin->blocks.data + end);
    size_t size = end - origin->start;
    if (size > 0) drop_front(replica, origin, size);
    return size;
}

/* Deliveries count only to break a tie, so that dropping the largest always frees something. */
static uint64_t weight_of(const struct remote_origin *origin) {
    return (uint64_t)(kept_bytes(origin) - origin->owed_bytes) << 32 | kept_bytes(origin);
}

/* Messages for the subscribers of a silent gateway have no other bound. */
static void drop_largest(struct replica *replica) {
    struct remote *remote = replica->remote;
    struct remote_origin *largest = remote->origins[0];
    for (uint32_t i = 1; i < remote->origin_count; i++)
        if (weight_of(remote->origins[i]) > weight_of(largest)) largest = remote->origins[i];
    largest->lost_through = largest->last_index;
    drop_front(replica, largest, kept_bytes(largest));
}

void results_forget(struct replica *replica, uint64_t id) {
    struct remote *remote = replica->remote;
    for (uint32_t i = 0; i < remote->origin_count; i++) {
        struct remote_origin *origin = remote->origins[i];
        if (origin->id != id) continue;
        replica->remote_bytes -= kept_bytes(origin);
        set_owed(remote, origin, 0);
        buffer_clear(&origin->blocks);
        memory_release(origin);
        memmove(&remote->origins[i], &remote->origins[i + 1],
                (--remote->origin_count - i) * sizeof(void *));
        return;
    }
}

void results_forget_all(struct replica *replica) {
    while (replica->remote != NULL && replica->remote->origin_count > 0)
        results_forget(replica, replica->remote->origins[0]->id);
}

/* --- adding ----------------------------------------------------------------------------------- */

/* Returns false if the result is not kept. `size` is that of its largest part. */
static bool begin_result(struct replica *replica, struct remote_origin *origin, size_t size) {
    uint64_t index = replica->applied_index;
    if (index <= origin->sent_through || index <= origin->lost_through) return false;
    if (INJECTED(replica->config.shards.planted_gateway, GATEWAY_PLANTED_REPLIES_ON_LEADER) &&
        !replica->leading)
        return false;
    remote_reserve(&origin->blocks, size);
    if (origin->last_index == index) return true;
    origins_find(&replica->origins, origin->id)->last_result = index;
    origin->last_index = index;
    origin->last = origin->blocks.size;
    buffer_append_u64(&origin->blocks, index);
    buffer_append_u32(&origin->blocks, 0);
    replica->remote_bytes += RESULT_BLOCK_HEAD;
    replica->remote->has_news = true;
    return true;
}

static void store_block_size(struct remote_origin *origin) {
    store_u32(origin->blocks.data + origin->last + sizeof(uint64_t),
              (uint32_t)(origin->blocks.size - origin->last - RESULT_BLOCK_HEAD));
}

static void end_result(struct replica *replica, struct remote_origin *origin, size_t mark,
                       bool is_delivery) {
    struct buffer *blocks = &origin->blocks;
    store_block_size(origin);
    if (origin->unit != replica->remote->units) origin->unit_bytes = 0;
    origin->unit = replica->remote->units;
    origin->unit_bytes += blocks->size - mark;
    replica->remote_bytes += blocks->size - mark;
    if (is_delivery) set_owed(replica->remote, origin, origin->owed_bytes + blocks->size - mark);
    uint64_t limit = limit_of(replica) / 2 * 3 + replica->remote->owed_bytes;
    if (UNLIKELY(replica->remote_bytes > smaller(limit, KEPT_BYTES_MAX))) drop_largest(replica);
}

void results_add(struct replica *replica, struct remote_origin *origin, enum result_kind kind,
                 struct bytes body, bool is_delivery) {
    if (!begin_result(replica, origin, body.size)) return;
    size_t mark = origin->blocks.size;
    result_put(&origin->blocks, kind, body);
    end_result(replica, origin, mark, is_delivery);
}

void results_add_letter(struct replica *replica, uint64_t id, const struct letter *letter) {
    const struct origin *open = origins_find(&replica->origins, id);
    if (open == NULL) return;
    struct remote_origin *origin = results_origin(replica, open);
    struct meter *meter = storages_meter(replica->storages);
    bool is_loan = letter->kind == LETTER_LOAN;
    bool is_answer = letter->kind == LETTER_ANSWER || letter->kind == LETTER_UNDO || is_loan;
    size_t size = letter->text.size + (is_loan ? letter->channel.size : 0);
    if (is_answer) growth_watch_expect(&meter->watch, size);
    if (!begin_result(replica, origin, size)) return;
    size_t mark = result_begin(&origin->blocks, RESULT_LETTER);
    letter_put(letter, &origin->blocks);
    result_end(&origin->blocks, mark);
    end_result(replica, origin, mark, is_answer && meter->gate.gateway_bytes > 0);
}

void results_begin_unit(struct replica *replica) {
    if (replica->remote != NULL) replica->remote->units++;
}

/* A block is sent only after its entry. */
void results_take_back_unit(struct replica *replica) {
    struct remote *remote = replica->remote;
    for (uint32_t i = 0; remote != NULL && i < remote->origin_count; i++) {
        struct remote_origin *origin = remote->origins[i];
        if (origin->unit != remote->units || origin->unit_bytes == 0 || !results_are_kept(origin))
            continue;
        origin->blocks.size -= origin->unit_bytes;
        replica->remote_bytes -= origin->unit_bytes;
        origin->unit_bytes = 0;
        store_block_size(origin);
        set_owed(remote, origin, smaller(origin->owed_bytes, kept_bytes(origin)));
    }
}

/* --- congestion ------------------------------------------------------------------------------- */

/* The room that a gateway reports does not count the deliveries that are on their way to it. */
static bool outdates_room(uint64_t bytes, uint8_t room_class) {
    return bytes > LARGE_PACKET_BYTES && bytes > gateway_room_bytes(room_class) / 2;
}

bool results_are_congested(const struct remote_origin *origin) {
    return outdates_room(origin->owed_bytes, origin->room_class);
}

/* A silent gateway gets no more answers, so it must not hold up the others. */
static uint64_t most_owed(const struct replica *replica) {
    const struct remote *remote = replica->remote;
    const struct waiters *waiters = storages_waiters(replica->storages);
    uint64_t most = 0;
    for (uint32_t i = 0; remote != NULL && i < remote->origin_count; i++) {
        const struct remote_origin *origin = remote->origins[i];
        if (origin->owed_bytes > most && !waiters_is_silent(waiters, origin->id))
            most = origin->owed_bytes;
    }
    return most;
}

/* A follower's own batches may not be in its log yet. */
static uint64_t unapplied_bytes(const struct replica *replica) {
    uint64_t bytes = replica->leading ? 0 : replica->proposer.inflight_bytes;
    struct entry entry;
    for (uint64_t index = replica->applied_index + 1; raft_entry_at(replica->raft, index, &entry);
         index++)
        bytes += entry_size(entry.image);
    return bytes;
}

/* Earlier entries may push elements that become deliveries, each with an undo. In the lowest class,
 * a large answer does not fit, and its gateway sends the command again. */
uint8_t results_waiter_class(const struct replica *replica, size_t batch_bytes) {
    uint8_t class = replica->free_memory.waiter_class;
    if (class == 0) return class;
    uint64_t bytes = most_owed(replica);
    if (batch_bytes > ALLOWANCE_MINIMUM_BYTES) bytes += 2 * unapplied_bytes(replica);
    return outdates_room(bytes, class) ? gateway_room_class(0) : class;
}

/* --- sending ---------------------------------------------------------------------------------- */

bool results_are_kept(const struct remote_origin *origin) {
    return kept_bytes(origin) > 0;
}

bool results_have_unsent(const struct remote_origin *origin) {
    return origin->sent_bytes < kept_bytes(origin) && origin->sent_bytes < IN_TRANSIT_BYTES;
}

static void shorten_first_unsent(struct replica *replica, struct remote_origin *origin) {
    struct buffer *blocks = &origin->blocks;
    size_t at = origin->start + origin->sent_bytes + RESULT_BLOCK_HEAD;
    char *results = blocks->data + at;
    size_t size = block_size(results - RESULT_BLOCK_HEAD) - RESULT_BLOCK_HEAD;
    size_t kept = withhold_loans(results, size), saved = size - kept;
    memmove(results + kept, results + size, blocks->size - at - size);
    store_u32(results - sizeof(uint32_t), (uint32_t)kept);
    blocks->size -= saved;
    if (origin->last >= at) origin->last -= saved;
    replica->remote_bytes -= saved;
    set_owed(replica->remote, origin, origin->owed_bytes - smaller(origin->owed_bytes, saved));
}

/* The gate knew the free memory of both nodes when the batch was made, and earlier replies may have
 * taken it since. The gateway's clients get a moment to read those. */
static bool may_send(struct replica *replica, struct remote_origin *origin, const char *block) {
    size_t size = block_size(block);
    if (LIKELY(size <= LARGE_PACKET_BYTES)) return true;
    if (origin->held_us == 0) origin->held_us = replica->now.now_us;
    if (size > gateway_room_bytes(origin->room_class) / 2 * 3) {
        if (!replica_has_waited(replica, origin->held_us, REMOTE_READING_US)) return false;
        shorten_first_unsent(replica, origin);
        size = block_size(block);
    }
    if (size > LARGE_PACKET_BYTES && !large_entries_make_room(replica, memory_round_up(size)))
        return false;
    origin->held_us = 0;
    return true;
}

struct bytes results_take_unsent(struct replica *replica, struct remote_origin *origin,
                                 struct remote_status *status) {
    size_t from = origin->start + origin->sent_bytes;
    status->after = origin->sent_through;
    while (results_have_unsent(origin)) {
        const char *block = origin->blocks.data + origin->start + origin->sent_bytes;
        size_t taken = origin->start + origin->sent_bytes - from;
        if (taken > 0 && taken + block_size(block) > MESSAGE_BYTES) break;
        if (!may_send(replica, origin, block)) break;
        origin->sent_through = load_u64(block);
        origin->sent_bytes += block_size(block);
    }
    if (origin->sent_bytes == kept_bytes(origin) && origin->sent_through < replica->applied_index)
        origin->sent_through = replica->applied_index;
    status->through = origin->sent_through;
    size_t size = origin->start + origin->sent_bytes - from;
    return size == 0 ? (struct bytes){0} : bytes_of(origin->blocks.data + from, size);
}

void results_rewind(struct remote_origin *origin) {
    origin->sent_through = origin->received;
    origin->sent_bytes = 0;
}
