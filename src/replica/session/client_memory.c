/* client_memory.c: see client_memory.h. The clients that may be evicted are in a binary heap with
 * the largest one first, because one PUBLISH can evict thousands. */
#include "src/replica/session/client_memory.h"

#include "base/allocation/mapping.h"
#include "base/chunk.h"
#include "base/memory.h"
#include "base/table.h"
#include "src/replica/session/arrival.h"
#include "src/replica/session/output.h"
#include "src/replica/session/run.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/ledgers/kept_replies.h"
#include "storages/core/structures/scan_memory.h"

enum {
    SMALL_CLIENT_BYTES = 64 * 1024,
    RECOUNT_TRAFFIC_BYTES = 2048, /* between two counts of a small client */
    BUFFER_BYTES_MIN = 64,
    SWEEP_INTERVAL_US = 10 * 1000,
    LIMIT_PARTS = 8,
    REPORTED_BYTES_MIN = 1 << 20,
    SPARED_BYTES = 1 << 20,     /* of a client with a delivery, besides that */
    COPIED_BYTES_MAX = 8 << 20, /* of a reply's buffer; a larger one is always a mapping */
};

/* --- the heap --------------------------------------------------------------------------------- */

static void heap_put(struct client_memory *memory, uint32_t index, struct session *session) {
    memory->heap[index] = session;
    session->memory.heap_index = index;
}

/* Among clients of equal size, the one that has changed last comes first. */
static void heap_sift(struct client_memory *memory, uint32_t index, struct session *session) {
    struct session **heap = memory->heap;
    size_t bytes = session->memory.bytes;
    while (index > 0 && bytes >= heap[(index - 1) / 2]->memory.bytes) {
        heap_put(memory, index, heap[(index - 1) / 2]);
        index = (index - 1) / 2;
    }
    for (uint32_t child; (child = 2 * index + 1) < memory->heap_count; index = child) {
        child += child + 1 < memory->heap_count &&
                 heap[child + 1]->memory.bytes > heap[child]->memory.bytes;
        if (heap[child]->memory.bytes <= bytes) break;
        heap_put(memory, index, heap[child]);
    }
    heap_put(memory, index, session);
}

static void heap_add(struct client_memory *memory, struct session *session) {
    if (memory->heap_count == memory->heap_capacity) {
        memory->heap_capacity = memory->heap_capacity == 0 ? 16 : memory->heap_capacity * 2;
        memory->heap =
            memory_resize(memory->heap, memory->heap_capacity * sizeof(struct session *));
    }
    heap_sift(memory, memory->heap_count++, session);
}

static void heap_remove(struct client_memory *memory, const struct session *session) {
    CHECK(memory->heap[session->memory.heap_index] == session);
    struct session *last = memory->heap[--memory->heap_count];
    if (last != session) heap_sift(memory, session->memory.heap_index, last);
}

/* --- counting --------------------------------------------------------------------------------- */

/* The chunk's size is arbitrary, and the allocator rounds it up. */
static size_t arriving_bytes(const struct session *session) {
    return session->arrival == NULL ? 0 : memory_round_up(session->arrival->capacity);
}

static size_t session_bytes(const struct session *session) {
    const struct session_memory *own = &session->memory;
    const struct buffer *buffers[] = {
        &session->input,          &session->output,        &session->answer,
        &session->multi,          &session->group_cases,   &session->own,
        &session->name,           &session->library_name,  &session->library_version,
        &session->remote_watches, &session->awaited_counts};
    size_t bytes = sizeof(*session) + reply_queue_memory(&session->queue) +
                   request_memory(&session->parser) + own->watch_bytes + own->topic_bytes +
                   own->prefix_bytes + own->gateway_bytes +
                   (session->is_parked ? own->waiter_bytes : 0);
    for (size_t i = 0; i < COUNT_OF(buffers); i++)
        bytes += buffers[i]->capacity;
    if (session->arrival != NULL) bytes += arriving_bytes(session) - session->input.capacity;
    return bytes;
}

static size_t driver_bytes(const struct session *session) {
    const struct replica_config *config = &session->memory.replica->config;
    return config->driver_memory == NULL ? 0 : config->driver_memory(session);
}

size_t replica_client_memory(const struct session *session) {
    return session_bytes(session) + driver_bytes(session);
}

static void set_allocated(struct session_memory *own, size_t bytes, size_t arriving) {
    struct client_memory *memory = &own->replica->client_memory;
    memory->allocated_bytes = memory->allocated_bytes - own->allocated_bytes + bytes;
    own->allocated_bytes = bytes;
    memory->arriving_bytes = memory->arriving_bytes - own->arriving_bytes + arriving;
    own->arriving_bytes = arriving;
}

static void set_charge(struct session *session, size_t bytes, bool is_evictable) {
    struct session_memory *own = &session->memory;
    struct client_memory *memory = &own->replica->client_memory;
    if (bytes == own->bytes && is_evictable == own->is_evictable) return;
    if (bytes > own->bytes) memory->grown_bytes += bytes - own->bytes;
    memory->total_bytes = memory->total_bytes - own->bytes + bytes;
    if (own->is_evictable) memory->evictable_bytes -= own->bytes;
    if (is_evictable) memory->evictable_bytes += bytes;
    own->bytes = bytes;
    if (is_evictable && own->is_evictable)
        heap_sift(memory, own->heap_index, session);
    else if (is_evictable)
        heap_add(memory, session);
    else if (own->is_evictable)
        heap_remove(memory, session);
    own->is_evictable = is_evictable;
}

static void set_owed(struct session_memory *own, size_t bytes) {
    own->replica->client_memory.owed_bytes += bytes - own->owed_bytes;
    own->owed_bytes = bytes;
}

/* The bytes at the front of the output buffer that end with a delivery. */
static size_t owed_output(const struct session *session) {
    if (session->memory.has_excess) return 0;
    uint64_t front = session->output_bytes - session->output_sent;
    return session->memory.owed_until > front ? session->memory.owed_until - front : 0;
}

/* A delivery ends `more` bytes after the present end of the output. */
static void owe_output(struct session *session, size_t more) {
    session->memory.owed_until =
        session->output_bytes - session->output_sent + session->output.size + more;
}

static bool has_unsent_delivery(const struct session *session) {
    const struct replica_config *config = &session->memory.replica->config;
    size_t unsent = config->driver_output == NULL ? 0 : config->driver_output(session);
    return session->memory.owed_until + unsent > session->output_bytes;
}

/* A large client's write that is not applied yet may be a pop. */
static bool is_spared(const struct session *session, size_t charge) {
    const struct session_memory *own = &session->memory;
    if (own->replica->client_memory.limit.is_configured)
        return own->holds_pop && own->claimed_bytes == 0;
    if (own->has_excess) return false;
    if (own->claimed_bytes > 0 &&
        (own->claims_for_read || charge > SPARED_BYTES + own->owed_bytes / 32))
        return false;
    return own->holds_pop || (own->owed_until > 0 && has_unsent_delivery(session)) ||
           (session->queue.writes > 0 && charge > SMALL_CLIENT_BYTES);
}

static size_t owed_memory(const struct session *session) {
    if (session->memory.replica->client_memory.limit.is_configured) return 0;
    size_t bytes = owed_output(session);
    if (bytes > session->output.capacity) bytes = session->output.capacity;
    return bytes + (session->memory.holds_pop ? session->answer.capacity : 0);
}

/* An evicted client has no charge, but what it holds until it is closed must not pass for data. */
static void count(struct session *session) {
    struct session_memory *own = &session->memory;
    if (own->is_evicted) set_allocated(own, session_bytes(session), arriving_bytes(session));
    if (!own->is_counted) return;
    if (own->has_excess) own->has_excess = has_unsent_delivery(session);
    set_allocated(own, session_bytes(session), arriving_bytes(session));
    set_owed(own, owed_memory(session));
    size_t charge =
        own->allocated_bytes - own->owed_bytes + driver_bytes(session) + own->claimed_bytes;
    set_charge(session, charge, !own->no_evict && !is_spared(session, charge));
    own->recount_at = own->bytes + own->owed_bytes > SMALL_CLIENT_BYTES || own->holds_pop
                          ? 0
                          : session->input_bytes + session->output_bytes + RECOUNT_TRAFFIC_BYTES;
}

static void stop_counting(struct session *session) {
    set_allocated(&session->memory, 0, 0);
    set_charge(session, 0, false);
    set_owed(&session->memory, 0);
    session->memory.is_counted = false;
    session->memory.recount_at = UINT64_MAX;
}

/* --- evicting --------------------------------------------------------------------------------- */

/* What the pending queue and the watches hold is freed when the driver closes the session. */
static void free_buffers(struct session *session) {
    buffer_clear(&session->output);
    buffer_clear(&session->answer);
    session->output_sent = 0;
    if (session->memory.is_parsing) {
        session->memory.recount_at = 0; /* client_memory_end_parsing() comes back for the rest. */
        return;
    }
    session->input_consumed = session->input.size;
    if (session->arrival != NULL) arrival_end(session);
    buffer_clear(&session->input);
    session->input_consumed = 0;
    request_clear(&session->parser);
    multi_forget(session);
}

static void evict(struct replica *replica, struct session *session) {
    size_t bytes = session->memory.bytes + session->memory.owed_bytes;
    stop_counting(session);
    session->memory.is_evicted = true;
    session_overflow(replica, session);
    free_buffers(session);
    count(session);
    if (replica->config.evicted != NULL) replica->config.evicted(session, bytes);
}

/* Clients keep empty buffers for their next command, and a small client's charge may be old. */
static void sweep(struct replica *replica) {
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        if (!session->memory.is_counted || session->memory.claimed_bytes > 0) continue;
        buffer_trim(&session->output);
        if (!session->memory.is_parsing && session->input.size == 0 && session->arrival == NULL) {
            buffer_clear(&session->input);
            if (!request_is_partial(&session->parser)) request_clear(&session->parser);
        }
        count(session);
    }
    replica->client_memory.swept_bytes = replica->client_memory.grown_bytes;
    replica->client_memory.swept_us = replica->now.now_us;
}

/* The clients that cannot be evicted leave a part of the limit to the others, so that one of them
 * does not lock everybody else out. */
static bool is_over_limit(const struct replica *replica) {
    const struct client_memory *memory = &replica->client_memory;
    uint64_t evictable = memory->evictable_bytes + cursors_evictable(replica_cursors(replica));
    uint64_t limit = memory->limit.total_bytes, exempt_max = limit - limit / LIMIT_PARTS;
    uint64_t exempt = memory->total_bytes - memory->evictable_bytes;
    uint64_t largest = memory->heap_count == 0 ? 0 : memory->heap[0]->memory.bytes;
    if (largest > memory->limit.largest_bytes) largest = memory->limit.largest_bytes;
    return limit != 0 && evictable + (exempt < exempt_max ? exempt : exempt_max) > limit + largest;
}

/* If all clients are small, the largest is one that has just connected or sent a command. Evicting
 * that one would lock everybody out of a full node, so an idle one goes: a leaf of the heap. */
static struct session *choose_victim(const struct client_memory *memory) {
    bool are_small = memory->heap[0]->memory.bytes <= SMALL_CLIENT_BYTES / 2;
    return memory->heap[are_small && !memory->limit.is_configured ? memory->heap_count / 2 : 0];
}

static void enforce_limit(struct replica *replica) {
    struct client_memory *memory = &replica->client_memory;
    uint64_t part = memory->limit.total_bytes / LIMIT_PARTS;
    if (is_over_limit(replica) && (memory->grown_bytes - memory->swept_bytes >= part ||
                                   replica->now.now_us - memory->swept_us >= SWEEP_INTERVAL_US))
        sweep(replica);
    while (is_over_limit(replica)) {
        size_t client_bytes = memory->heap_count == 0 ? 0 : memory->heap[0]->memory.bytes;
        if (cursors_evict(replica_cursors(replica), client_bytes)) continue;
        struct session *largest = memory->heap[0];
        count(largest);
        if (memory->heap_count == 0 || memory->heap[0] != largest || !is_over_limit(replica))
            continue;
        struct session *victim = choose_victim(memory);
        if (victim->memory.claims_for_read) {
            victim->memory.claims_for_read = false;
            victim->memory.claimed_bytes = 0;
            victim->memory.was_refused = true;
            count(victim);
            return;
        }
        count(victim);
        if (victim->memory.is_evictable) evict(replica, victim);
    }
}

void replica_evict_spared_clients(struct replica *replica, uint64_t bytes) {
    for (uint64_t freed = 0; freed < bytes;) {
        struct session *largest = NULL;
        size_t most = SPARED_BYTES;
        for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
            struct session *session = table_at(replica->sessions, i);
            const struct session_memory *own = &session->memory;
            if (!own->is_counted || own->no_evict ||
                own->allocated_bytes + own->expected_bytes <= most)
                continue;
            largest = session;
            most = own->allocated_bytes + own->expected_bytes;
        }
        if (largest == NULL) return;
        evict(replica, largest);
        freed += most;
    }
}

static void limit_cursors(struct replica *replica) {
    uint64_t limit = replica->client_memory.limit.total_bytes;
    cursors_set_limit(replica_cursors(replica), limit == 0 ? UINT64_MAX : limit / 2);
}

static void refresh_limit(struct replica *replica, uint64_t claimed_bytes) {
    struct client_memory *memory = &replica->client_memory;
    memory->reported_bytes = memory->grown_bytes;
    if (replica->config.clients_grew == NULL) return;
    replica->config.clients_grew(replica->config.driver, claimed_bytes, &memory->limit);
    limit_cursors(replica);
}

/* One iteration of the event loop can serve many clients and apply many entries, so the limit may
 * rest on a measurement that is long out of date. */
static void report_growth(struct replica *replica, uint64_t claimed_bytes) {
    const struct client_memory *memory = &replica->client_memory;
    uint64_t unreported = memory->grown_bytes - memory->reported_bytes;
    if (unreported >= memory->limit.total_bytes / LIMIT_PARTS && unreported >= REPORTED_BYTES_MIN)
        refresh_limit(replica, claimed_bytes);
}

void client_memory_recount(struct session *session) {
    if (session->memory.is_evicted) free_buffers(session);
    count(session);
    report_growth(session->memory.replica, session->memory.claimed_bytes);
    enforce_limit(session->memory.replica);
}

void replica_client_set_no_evict(struct session *session, bool is_on) {
    session->memory.no_evict = is_on;
    client_memory_recount(session);
}

/* --- growing ---------------------------------------------------------------------------------- */

bool client_memory_claim(struct session *session, size_t bytes) {
    struct session_memory *own = &session->memory;
    if (!own->is_counted) return !own->is_evicted;
    own->claimed_bytes = bytes;
    client_memory_recount(session);
    own->claimed_bytes = 0;
    return !own->is_evicted;
}

/* Doubles, but near the limit takes only the allocator's next size. */
static size_t next_capacity(const struct client_memory *memory, const struct buffer *buffer,
                            size_t more) {
    size_t needed = buffer->size + more;
    size_t least = memory_round_up(needed < BUFFER_BYTES_MIN ? BUFFER_BYTES_MIN : needed);
    size_t doubled = (size_t)2 << (63 - __builtin_clzll(buffer->capacity | 1));
    uint64_t limit = memory->limit.total_bytes;
    return doubled > least && (limit == 0 || memory->total_bytes + doubled <= limit / 2) ? doubled
                                                                                         : least;
}

struct growth {
    size_t capacity;
    size_t bytes; /* that the process needs for it: both blocks, if the contents are copied */
    bool maps;
};

/* The allocator reuses its pages, which is faster than a new mapping while there is room. */
static struct growth plan_growth(const struct session *session, const struct buffer *buffer,
                                 size_t more, bool may_map) {
    const struct client_memory *memory = &session->memory.replica->client_memory;
    size_t capacity = next_capacity(memory, buffer, more),
           mapped = mapping_round_up(buffer->size + more);
    bool is_mapped = mapping_owns(buffer->data, buffer->capacity);
    bool is_large =
        capacity > COPIED_BYTES_MAX || capacity > memory->limit.total_bytes / LIMIT_PARTS;
    bool maps = is_mapped || (may_map && is_large && mapped >= MAPPING_BYTES_MIN);
    if (maps) capacity = mapped;
    bool is_charged = (uintptr_t)buffer - (uintptr_t)session < sizeof(*session); /* a field of it */
    bool counts_once = is_charged && (is_mapped || memory->limit.is_configured);
    return (struct growth){capacity, capacity - (counts_once ? buffer->capacity : 0), maps};
}

/* The limit rests on a measurement that may be old, or an operator has set it too high. */
static bool resize(struct session *session, struct buffer *buffer, struct growth growth) {
    if (!session->memory.is_counted || session->memory.no_evict) {
        buffer_resize(buffer, growth.capacity, growth.maps);
    } else if (!buffer_try_resize(buffer, growth.capacity, growth.maps)) {
        evict(session->memory.replica, session);
        return false;
    }
    count(session);
    return true;
}

bool client_memory_grow(struct session *session, struct buffer *buffer, size_t more) {
    struct growth growth = plan_growth(session, buffer, more, false);
    return client_memory_claim(session, growth.bytes) && resize(session, buffer, growth);
}

/* The log has promised this memory, so the driver takes it from whatever has borrowed it. */
static bool grow_delivery(struct session *session, struct buffer *out, size_t more) {
    struct replica *replica = session->memory.replica;
    if (out == &session->answer)
        session->memory.holds_pop = true;
    else
        owe_output(session, more);
    count(session);
    struct growth growth = plan_growth(session, out, more, true);
    session->memory.expected_bytes = growth.bytes;
    growth_watch_expect(&storages_meter(replica->storages)->watch, growth.bytes);
    session->memory.expected_bytes = 0;
    return !session->memory.is_evicted && resize(session, out, growth);
}

/* By default a delivery may exceed the output limit, and so may small replies after it. */
static bool may_exceed_limit(const struct session *session, const struct reply *reply,
                             size_t size) {
    size_t owed = reply->owed_size > owed_output(session) ? reply->owed_size : owed_output(session);
    return !session->memory.has_excess && owed > 0 && size <= owed + SPARED_BYTES;
}

/* Spared clients count only as a part of the limit, and a reader with a pending write becomes one
 * once it has its reply. So the limit alone would let such readers fill the process. */
static bool process_has_room(const struct session *session, size_t bytes) {
    struct replica *replica = session->memory.replica;
    const struct client_memory *memory = &replica->client_memory;
    if (memory->limit.free_bytes == 0 || !session->memory.is_counted || session->memory.no_evict)
        return true;
    if (memory->grown_bytes - memory->reported_bytes + bytes > memory->limit.free_bytes)
        refresh_limit(replica, bytes);
    return bytes <= memory->limit.free_bytes;
}

static bool grow_reply(struct reply *reply, size_t more) {
    struct session *session =
        (void *)((char *)reply->guard - offsetof(struct session, memory.guard));
    struct session_memory *own = &session->memory;
    struct buffer *out = reply->out;
    if (own->is_evicted) return false;
    bool is_read =
        reply->is_read && out == &session->output && out->size + more > SMALL_CLIENT_BYTES;
    if (!reply_is_within_limit(reply, more)) {
        if (!own->replica->config.output_limits.is_default || session->subscriptions > 0 ||
            session->monitors)
            return false;
        if (!may_exceed_limit(session, reply, out->size + more)) {
            own->was_refused = is_read;
            return false;
        }
        if (more <= out->capacity - out->size) return true;
    }
    bool is_default = !own->replica->client_memory.limit.is_configured;
    bool is_owed = reply->owed_size > 0 &&
                   out->size + more <= reply->owed_size + SMALL_CLIENT_BYTES &&
                   (out == &session->output || out == &session->answer);
    if (is_owed && is_default && !own->has_excess) return grow_delivery(session, out, more);
    struct growth growth = plan_growth(session, out, more, true);
    own->claims_for_read = is_read && is_default;
    bool is_granted = client_memory_claim(session, growth.bytes) && !own->was_refused;
    own->claims_for_read = false;
    if (is_granted && is_read && is_default && !process_has_room(session, growth.bytes)) {
        own->was_refused = true;
        return false;
    }
    return is_granted && resize(session, out, growth);
}

/* GETEX and many scripts return data that stays stored. A client that piles up such replies must
 * not fill the node, so it is spared only as much as a full node has room for. */
void client_memory_end_delivery(struct session *session, size_t start, int64_t growth) {
    enum { REPLY_BYTES_PER_FREED_BYTE = 4 };
    struct session_memory *own = &session->memory;
    const struct free_memory *members = &own->replica->free_memory;
    owe_output(session, 0);
    if (LIKELY(session->output.size <= SMALL_CLIENT_BYTES)) {
        own->surplus_bytes = 0;
        own->has_excess = false;
        return;
    }
    size_t earlier = start > session->output_sent ? start - session->output_sent : 0;
    int64_t surplus = (int64_t)(own->surplus_bytes < earlier ? own->surplus_bytes : earlier) +
                      (int64_t)(session->output.size - start);
    if (growth < 0) surplus += REPLY_BYTES_PER_FREED_BYTE * growth;
    own->surplus_bytes = surplus < 0 ? 0 : (uint64_t)surplus;
    own->has_excess = surplus > SPARED_BYTES + members->kept_reserve +
                                    (int64_t)memory_reserve(members->fullest.process_bytes);
    count(session);
}

void client_memory_refuse_read(struct session *session, struct reply *reply, size_t mark) {
    if (!session->memory.was_refused) return;
    session->memory.was_refused = false;
    if (session->memory.is_evicted) return;
    session_rewind_output(session, mark);
    buffer_trim(&session->output);
    struct reply error = {
        .out = &session->output, .protocol = reply->protocol, .error_counts = reply->error_counts};
    reply_error(&error, REPLY_READ_TOO_LARGE);
    reply->out = error.out;
    reply->overflowed = false;
    reply->errors++;
    count(session);
    client_memory_note_failed_read(session, mark);
}

void client_memory_note_failed_read(struct session *session, size_t mark) {
    struct bytes code = BYTES("-OOM");
    session->memory.follows_refused_read |=
        session->input_consumed < session->input.size &&
        bytes_equal(bytes_slice(buffer_bytes(&session->output), mark, code.size), code);
}

/* Reads are often refused then. A cache is left out: it is always near its limit, and may lose any
 * key anyway. */
static bool is_short_of_memory(const struct replica *replica) {
    return fullest_member_is_low(&replica->free_memory.fullest) &&
           !replica_evicts_for_fullest(replica);
}

/* Whether the deletion may remove more than a read could return. A command such as HDEL removes
 * only the elements that it names. A gateway does not know the sizes of other shards' keys, so it
 * goes by their slot. */
static bool may_delete_much(const struct session *session, const struct request *request) {
    struct replica *replica = session->memory.replica;
    const struct command *command = request->command;
    const uint64_t small = COMMAND_FAST | COMMAND_NEVER_GROWS;
    bool names_elements =
        (command->flags & small) == small && command->keys.first == command->keys.last;
    uint64_t room = replica->client_memory.limit.total_bytes;
    if (room == 0 || (names_elements && replica->free_memory.wanted_reserve == 0)) return false;
    if (session->is_standalone && storages_shards(replica->storages) != NULL)
        return replica->callbacks->gateway->may_follow_read(session);
    size_t output_max = replica->config.output_limits.normal_bytes;
    if (output_max != 0 && output_max < room) room = output_max;
    struct command_call call;
    enum run_check check =
        run_begin(replica, RUN_MEASURED, (struct run_caller){0}, request, NULL, &call);
    CHECK(check == RUN_ALLOWED);
    uint64_t bytes = delivery_estimate_read(&call);
    /* A queued write such as RENAME may still create the key. */
    return bytes > room || (bytes == 0 && session->queue.writes > 0 && is_short_of_memory(replica));
}

/* Scripts and commands such as EXPIRE rarely delete, so they count only on a nearly full node. */
static bool may_delete(const struct replica *replica, const struct command *command) {
    const uint64_t deletes = COMMAND_WRITE | COMMAND_NEVER_GROWS;
    if (command_delivers(command)) return false;
    return (command->flags & deletes) == deletes ||
           ((command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0 &&
            is_short_of_memory(replica));
}

/* Once it is in the log, the deletion runs whatever becomes of the reads before it. */
struct verdict client_memory_check_deletion(const struct session *session,
                                            const struct request *request) {
    if (!may_delete(session->memory.replica, request->command)) return verdict_run();
    if (session->memory.follows_refused_read)
        return verdict_refuse(REASON_OUT_OF_MEMORY,
                              "OOM command not executed, because an earlier reply of its pipeline "
                              "did not fit into memory.");
    return may_delete_much(session, request) ? verdict_wait(REASON_EARLIER_COMMANDS)
                                             : verdict_run();
}

bool client_memory_expect_pop(struct session *session, struct reply *reply) {
    bool may_refuse = session->memory.replica->client_memory.limit.is_configured;
    reply_owe(reply, SIZE_MAX / 2);
    session->memory.holds_pop = true;
    count(session);
    return may_refuse;
}

/* --- sessions and the driver ------------------------------------------------------------------ */

void client_memory_open(struct replica *replica, struct session *session) {
    session->memory = (struct session_memory){
        .guard = {grow_reply}, .replica = replica, .is_counted = session->owner != NULL};
}

/* Batches in flight may keep the session for long. */
void client_memory_close(struct session *session) {
    stop_counting(session);
    session->memory.is_evicted = false;
    if (session->owner != NULL) free_buffers(session);
}

void replica_client_recount(struct session *session) {
    if (session->loan == 0) session->memory.holds_pop = false;
    client_memory_recount(session);
}

void replica_client_stop_counting(struct session *session) {
    stop_counting(session);
}

uint64_t replica_clients_memory(const struct replica *replica) {
    return replica->client_memory.allocated_bytes + replica_cursors_memory(replica) +
           replica->remote_bytes + replica->scans->bytes +
           storages_ledgers(replica->storages)->kept_bytes + replica->reload_kept_bytes;
}

uint64_t replica_owed_memory(const struct replica *replica) {
    return replica->client_memory.owed_bytes;
}

uint64_t replica_cursors_memory(const struct replica *replica) {
    return cursors_allocated(replica_cursors(replica));
}

uint64_t replica_arriving_memory(const struct replica *replica) {
    return replica->client_memory.arriving_bytes;
}

/* maxmemory-clients does not apply to them. A replay knows only the limit in the log. */
void client_memory_limit_kept_replies(struct replica *replica) {
    enum { LEAST = 1 << 20, MOST = 256 << 20 };
    const uint64_t shares[] = {replica->client_memory.limit.tracked_bytes / 4,
                               storages_meter(replica->storages)->limit.process_bytes / 16};
    uint64_t bytes = MOST;
    for (size_t i = 0; i < COUNT_OF(shares); i++)
        if (shares[i] != 0 && shares[i] < bytes) bytes = shares[i];
    kept_replies_limit(storages_ledgers(replica->storages), bytes < LEAST ? LEAST : bytes);
}

void replica_set_client_memory_limit(struct replica *replica, struct client_memory_limit limit) {
    replica->client_memory.limit = limit;
    limit_cursors(replica);
    enforce_limit(replica);
}
