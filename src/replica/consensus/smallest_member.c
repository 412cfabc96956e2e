/* smallest_member.c: see smallest_member.h. */
#include "src/replica/consensus/smallest_member.h"

#include <stdlib.h>

#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/consensus/fullest_member.h"
#include "storages/core/keyspace/allowance.h"

enum { CAPACITY_BODY_SIZE = 32, TOLERANCE_MIN_BYTES = 1 << 20, TOLERANCE_SHARE = 8 };

/* Whether two amounts of free memory differ by enough to be worth a packet or an entry. */
static bool differs(int64_t known, int64_t present) {
    int64_t tolerance = llabs(present) / TOLERANCE_SHARE;
    if (tolerance < TOLERANCE_MIN_BYTES) tolerance = TOLERANCE_MIN_BYTES;
    return llabs(known - present) > tolerance;
}

static int64_t room_within(const struct replica *replica, uint64_t capacity) {
    return (int64_t)capacity - (int64_t)replica->memory->data_bytes;
}

static uint64_t free_capacity(struct member_memory member, uint64_t arriving_bytes) {
    uint64_t taken = member.local_bytes + arriving_bytes;
    return member.capacity > taken ? member.capacity - taken : 0;
}

/* --- capacities ------------------------------------------------------------------------------- */

void smallest_member_send_capacity(struct replica *replica, uint32_t to) {
    const struct member_memory *own = &replica->memory->members[replica->config.raft.id];
    if (own->process_bytes == 0 || to == replica->config.raft.id) return;
    struct replica_packet *packet = packet_create(to, false, PACKET_CAPACITY);
    buffer_append_u64(&packet->head, own->process_bytes);
    buffer_append_u64(&packet->head, own->capacity);
    buffer_append_u64(&packet->head, own->local_bytes);
    buffer_append_u64(&packet->head, own->arriving_bytes);
    buffer_append_u64(&packet->head, own->untouched_bytes);
    replica_send(replica, packet, 0);
}

enum error smallest_member_receive_capacity(struct replica *replica, uint32_t from,
                                            struct bytes body) {
    /* A node of protocol 24 omits the last field until it has reached the floor. */
    if (body.size != CAPACITY_BODY_SIZE && body.size != CAPACITY_BODY_SIZE + sizeof(uint64_t))
        return ERROR_MALFORMED;
    struct member_memory member = {load_u64(body.data), load_u64(body.data + 8),
                                   load_u64(body.data + 16), load_u64(body.data + 24)};
    if (body.size > CAPACITY_BODY_SIZE)
        member.untouched_bytes = load_u64(body.data + CAPACITY_BODY_SIZE);
    if (member.process_bytes == 0 || member.capacity > (uint64_t)ALLOWANCE_BYTES_MAX ||
        member.untouched_bytes > (uint64_t)ALLOWANCE_BYTES_MAX)
        return ERROR_MALFORMED;
    replica->memory->members[from] = member;
    smallest_member_update_log(replica);
    return ERROR_NONE;
}

/* Sent at once after a large change. The regular clock report repeats it. */
static void announce_capacity(struct replica *replica, uint64_t capacity) {
    struct cluster_memory *memory = replica->memory;
    if (!differs(room_within(replica, memory->announced), room_within(replica, capacity))) return;
    memory->announced = capacity;
    const struct members *members = raft_members(replica->raft);
    for (uint32_t i = 0; i < members->count; i++)
        smallest_member_send_capacity(replica, members->at[i].id);
}

static bool holds_data(const struct replica *replica) {
    return replica->state == REPLICA_RUNNING && !replica->is_unloaded &&
           !replica->config.is_witness;
}

static struct member_memory note_process(struct replica *replica,
                                         const struct replica_process *process) {
    CHECK(process->capacity <= (uint64_t)ALLOWANCE_BYTES_MAX);
    CHECK(process->data_bytes <= (uint64_t)ALLOWANCE_BYTES_MAX);
    struct cluster_memory *memory = replica->memory;
    struct member_memory own = {process->process_bytes, process->capacity, process->local_bytes,
                                process->arriving_bytes, process->untouched_bytes};
    memory->members[replica->config.raft.id] = own;
    memory->data_bytes = process->data_bytes;
    memory->growth = storages_meter(replica->storages)->growth;
    return own;
}

void replica_report_process(struct replica *replica, const struct replica_process *process,
                            struct replica_moment moment) {
    if (!holds_data(replica)) return;
    replica_begin_event(replica, moment);
    struct member_memory own = note_process(replica, process);
    announce_capacity(replica, free_capacity(own, own.arriving_bytes));
    smallest_member_update_log(replica);
}

/* --- the limit -------------------------------------------------------------------------------- */

/* A member that has not reported since this node started will still apply the log later, so what
 * the log says about it stays in force. One that is not connected may come back as a new process.
 */
static struct member_memory memory_of(const struct replica *replica, uint32_t node) {
    const struct memory_limit *logged = &storages_meter(replica->storages)->limit;
    if (UNLIKELY(replica->roles.in_effect & 1u << node)) return (struct member_memory){0};
    struct member_memory reported = replica->memory->members[node];
    if (node != replica->config.raft.id && !replica->link_up[node])
        reported.local_bytes = reported.arriving_bytes = 0;
    if (reported.process_bytes != 0 || node != logged->node) return reported;
    return (struct member_memory){logged->process_bytes, logged->capacity,
                                  .untouched_bytes = logged->untouched_bytes};
}

/* Zeroed until this node has measured its memory. */
static struct memory_limit present_limit(const struct replica *replica, uint64_t ignored_bytes) {
    struct memory_limit limit = {0};
    if (replica->memory->members[replica->config.raft.id].process_bytes == 0) return limit;
    const struct members *members = raft_members(replica->raft);
    uint64_t arriving_bytes = 0;
    for (uint32_t i = 0; i < members->count; i++)
        arriving_bytes += memory_of(replica, members->at[i].id).arriving_bytes;
    arriving_bytes -= ignored_bytes < arriving_bytes ? ignored_bytes : arriving_bytes;
    for (uint32_t i = 0; i < members->count; i++) {
        uint32_t node = members->at[i].id;
        struct member_memory member = memory_of(replica, node);
        int64_t growth =
            replica->memory->growth + room_within(replica, free_capacity(member, arriving_bytes));
        if (member.process_bytes == 0 || (limit.node != 0 && growth >= limit.growth)) continue;
        limit = (struct memory_limit){node, member.process_bytes, member.capacity,
                                      allowance_clamp(growth)};
    }
    return limit;
}

/* The members' data can differ in size, which only their reports of free memory show. */
static struct memory_limit limit_within_free_memory(const struct replica *replica) {
    struct memory_limit limit = present_limit(replica, 0);
    int64_t growth =
        allowance_clamp((__int128)replica->memory->growth + fullest_member_room(replica));
    if (growth < limit.growth) limit.growth = growth;
    return limit;
}

uint64_t replica_entry_room(const struct replica *replica) {
    struct memory_limit limit = limit_within_free_memory(replica);
    if (limit.node == 0) return UINT64_MAX;
    int64_t room = limit.growth - storages_meter(replica->storages)->growth;
    return room > 0 ? (uint64_t)room : 0;
}

struct memory_limit smallest_member_measure(struct replica *replica, uint64_t ignored_bytes) {
    if (replica->config.measure_process == NULL || !holds_data(replica))
        return (struct memory_limit){0};
    struct replica_process process;
    replica->config.measure_process(replica->config.driver, &process);
    (void)note_process(replica, &process);
    return present_limit(replica, ignored_bytes);
}

/* A member's untouched pages can make it the smallest. The log then names it whatever the others
 * hold at the moment, because that is all that a restarted node knows of it while it is down. */
static void allow_for_untouched(const struct replica *replica, struct memory_limit *limit) {
    limit->untouched_bytes = memory_of(replica, limit->node).untouched_bytes;
    const struct members *members = raft_members(replica->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        struct member_memory member = memory_of(replica, members->at[i].id);
        if (member.untouched_bytes != 0 && member.process_bytes + limit->untouched_bytes <
                                               limit->process_bytes + member.untouched_bytes)
            *limit = (struct memory_limit){members->at[i].id, member.process_bytes, member.capacity,
                                           limit->growth, member.untouched_bytes};
    }
}

/* Growth is counted in logical sizes, and a value can take almost half as much again. */
static struct memory_limit limit_for_log(const struct replica *replica) {
    struct memory_limit limit = limit_within_free_memory(replica);
    if (limit.growth > replica->memory->growth)
        limit.growth -= (limit.growth - replica->memory->growth) / 3;
    allow_for_untouched(replica, &limit);
    return limit;
}

static bool is_outdated(const struct replica *replica, const struct memory_limit *present) {
    const struct meter *meter = storages_meter(replica->storages);
    /* Errors name the node, so it has to be a member of that size. */
    bool is_named_rightly =
        meter->limit.node != 0 &&
        members_find(raft_members(replica->raft), meter->limit.node) != NULL &&
        memory_of(replica, meter->limit.node).process_bytes == meter->limit.process_bytes;
    return !is_named_rightly || meter->has_flushed ||
           (present->untouched_bytes != 0 &&
            present->process_bytes != meter->limit.process_bytes) ||
           differs((int64_t)meter->limit.untouched_bytes, (int64_t)present->untouched_bytes) ||
           differs(meter->limit.growth - meter->growth, present->growth - meter->growth);
}

void smallest_member_update_log(struct replica *replica) {
    if (!replica->leading || replica->memory->entry_index > replica->applied_index ||
        journal_is_full(replica->journal) || replica_is_handing_over(replica))
        return;
    /* The growth has been credited with deleted values that the measurement still includes. */
    if (storages_meter(replica->storages)->limit.node != 0 &&
        fullest_member_awaits_release(replica))
        return;
    struct memory_limit limit = limit_for_log(replica);
    if (limit.node == 0 || !is_outdated(replica, &limit)) return;
    struct buffer body = {0};
    memory_limit_save(&limit, &body);
    replica->memory->entry_index =
        replica_propose(replica, REPLICA_ENTRY_MEMORY, buffer_bytes(&body));
    buffer_clear(&body);
}

void smallest_member_apply(struct replica *replica, struct bytes body) {
    struct memory_limit *limit = &storages_meter(replica->storages)->limit;
    if (storages_level(replica->storages) < LEVEL_OF_MEMORY || !memory_limit_load(limit, body)) {
        replica_fail(replica, "entry %llu of the log contains an invalid memory limit",
                     (unsigned long long)replica->applied_index);
        return;
    }
    storages_meter(replica->storages)->has_flushed = false;
    storages_mix_digest(replica->storages, memory_limit_digest(limit, 0));
}
