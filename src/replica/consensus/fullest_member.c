/* fullest_member.c: see fullest_member.h and state/free_memory.h.
 *
 * A report is older than this node's state, and writes must not wait for a slow member. All members
 * hold the same data, so this node's own measurement tells how a member's memory has changed since
 * its report. */
#include "src/replica/consensus/fullest_member.h"

#include <stdlib.h>

#include "base/memory.h"
#include "base/sort.h"
#include "src/replica/consensus/consensus_internal.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/delivery/delivery.h"

enum { REPORT_SIZE = 42, LEADER_REPORT_SIZE = REPORT_SIZE + 9 };
enum { LAG_US = 1000 * 1000, TOLERANCE_MIN_BYTES = 256 << 10 };

static int64_t smaller(int64_t one, int64_t other) {
    return one < other ? one : other;
}

static int64_t larger(int64_t one, int64_t other) {
    return one > other ? one : other;
}

static const struct free_memory_report *own_report(const struct replica *replica) {
    return &replica->free_memory.reports[replica->config.raft.id];
}

static int64_t least_free_of(const struct replica *replica,
                             const struct free_memory_report *report) {
    return report->free_bytes - (int64_t)report->host_shortfall -
           replica->free_memory.wanted_reserve;
}

static int64_t tolerance_of(const struct replica *replica,
                            const struct free_memory_report *report) {
    int64_t headroom =
        least_free_of(replica, report) - memory_threshold(report->process_bytes, MEMORY_FULL);
    return larger(headroom / 8, TOLERANCE_MIN_BYTES);
}

/* --- the fullest member ----------------------------------------------------------------------- */

static bool is_witness(const struct replica *replica, uint32_t node) {
    return (replica->roles.in_effect & 1u << node) != 0;
}

/* A member that is not connected may come back as a new process. */
static bool is_current(const struct replica *replica, uint32_t node) {
    const struct free_memory *memory = &replica->free_memory;
    return node == replica->config.raft.id ||
           (replica->link_up[node] && memory->reports[node].process_bytes != 0 &&
            memory->reports[node].index >= memory->lag_index);
}

/* The intake that this node had applied at its measurement, and the member had not at its own. */
static int64_t unapplied_intake(const struct replica *replica, uint32_t node) {
    uint64_t intake = replica->free_memory.reports[node].intake;
    return allowance_clamp((int64_t)(own_report(replica)->intake - intake));
}

static int64_t own_free_without_buffers(const struct replica *replica) {
    return own_report(replica)->free_bytes + (int64_t)own_report(replica)->buffer_bytes;
}

/* Requires is_current(). */
static int64_t present_free(const struct replica *replica, uint32_t node) {
    const struct free_memory_report *report = &replica->free_memory.reports[node];
    int64_t least = report->free_bytes - larger(unapplied_intake(replica, node), 0) / 2 * 3;
    int64_t expected = own_free_without_buffers(replica) + replica->free_memory.offsets[node];
    /* Its clients may hold large replies, which this node's memory does not show. */
    if (report->index < replica->free_memory.delivered_index) expected = least;
    return smaller(larger(expected, least), report->free_bytes);
}

/* How much more `absent` needs than `node`, for the same data: RLIMIT_DATA also counts about 20 MB
 * of thread stacks and other pages that are never touched. The amount is taken from the log, so
 * that all nodes assume the same. */
static int64_t untouched_beyond(const struct replica *replica, uint32_t absent, uint32_t node) {
    const struct memory_limit *logged = &storages_meter(replica->storages)->limit;
    if (absent != logged->node) return 0;
    return larger((int64_t)logged->untouched_bytes -
                      (int64_t)replica->memory->members[node].untouched_bytes,
                  0);
}

/* What a member without a current report is taken to use. Writes would wait forever for a shortage
 * that the evicting leader does not see, so this is never more than the leader assumes. */
static int64_t estimate_use(const struct replica *replica, uint32_t node) {
    int64_t own = (int64_t)own_report(replica)->process_bytes - own_free_without_buffers(replica) +
                  untouched_beyond(replica, node, replica->config.raft.id);
    uint32_t leader = replica->known_leader;
    const struct free_memory_report *report = &replica->free_memory.reports[leader];
    if (INJECTED(replica->config.planted_memory, MEMORY_PLANTED_ESTIMATE_BY_OWN_USE)) return own;
    if (!report->evicts || !is_current(replica, leader)) return own;
    return smaller(own, (int64_t)report->process_bytes - present_free(replica, leader) -
                            (int64_t)report->buffer_bytes +
                            untouched_beyond(replica, node, leader));
}

/* Zeroed if nothing is known of the member, not even from the log. */
static struct fullest_member describe(const struct replica *replica, uint32_t node) {
    const struct memory_limit *logged = &storages_meter(replica->storages)->limit;
    struct fullest_member member = {node, replica->free_memory.reports[node].process_bytes};
    if (member.process_bytes == 0 && logged->node == node)
        member.process_bytes = (uint64_t)allowance_clamp(logged->process_bytes);
    if (member.process_bytes == 0) return (struct fullest_member){0};
    member.is_estimate = !is_current(replica, node);
    member.free_bytes = member.is_estimate
                            ? (int64_t)member.process_bytes - estimate_use(replica, node)
                            : present_free(replica, node);
    return member;
}

static int compare_rooms(const void *one, const void *other) {
    const struct fullest_member *a = one, *b = other;
    int64_t room_a = fullest_member_headroom(a), room_b = fullest_member_headroom(b);
    return room_a != room_b ? (room_a < room_b ? -1 : 1) : (int)a->node - (int)b->node;
}

static void consider(struct fullest_member *fullest, struct fullest_member member) {
    int64_t exhausted_bytes =
        member.free_bytes - memory_threshold(member.process_bytes, MEMORY_EXHAUSTED);
    if (fullest->node != 0) exhausted_bytes = smaller(exhausted_bytes, fullest->exhausted_bytes);
    if (fullest->node == 0 || compare_rooms(&member, fullest) < 0) *fullest = member;
    fullest->exhausted_bytes = exhausted_bytes;
}

uint64_t replica_delivery_reserve(const struct replica *replica, uint64_t element_bytes) {
    const struct memory_limit *smallest = &storages_meter(replica->storages)->limit;
    if (element_bytes <= MEMORY_LARGE_ELEMENT_BYTES || smallest->node == 0) return 0;
    return delivery_reserve(smallest->process_bytes, memory_round_up(element_bytes),
                            storages_shards(replica->storages) != NULL);
}

uint64_t replica_reserved_element_max(const struct replica *replica) {
    return (uint64_t)larger((int64_t)(storages_meter(replica->storages)->limit.process_bytes / 4),
                            MEMORY_LARGE_ELEMENT_BYTES);
}

static uint64_t delivery_bytes_of(const struct replica *replica,
                                  const struct fullest_member *fullest) {
    return (uint64_t)replica->free_memory.kept_reserve +
           delivery_share_of_reserve(fullest->process_bytes);
}

/* The reserve grows only out of free memory. It can make a member full, but not exhausted, which
 * would refuse the scripts that drain a queue. */
static void keep_delivery_reserve(struct replica *replica, struct fullest_member *fullest) {
    struct free_memory *memory = &replica->free_memory;
    int64_t available =
        fullest->exhausted_bytes - (int64_t)memory_reserve(fullest->process_bytes) / 6;
    memory->kept_reserve = smaller(memory->wanted_reserve, larger(memory->kept_reserve, available));
    fullest->free_bytes -= memory->kept_reserve;
    fullest->exhausted_bytes -= memory->kept_reserve;
    storages_meter(replica->storages)->delivery_bytes = delivery_bytes_of(replica, fullest);
}

/* One node's neighbor must not stop the cluster, so it takes the hosts of a majority. */
static void find_fullest(struct replica *replica) {
    struct free_memory *memory = &replica->free_memory;
    const struct members *members = raft_members(replica->raft);
    struct fullest_member fullest = {0}, hosts[RAFT_NODES_MAX];
    uint32_t data_nodes = 0, host_count = 0;
    consider(&fullest, describe(replica, replica->config.raft.id));
    for (uint32_t i = 0; i < members->count; i++) {
        uint32_t node = members->at[i].id;
        if (is_witness(replica, node)) continue;
        data_nodes++;
        struct fullest_member member = describe(replica, node);
        if (member.node == 0) continue;
        consider(&fullest, member);
        if (member.is_estimate || memory->reports[node].host_shortfall == 0) continue;
        member.free_bytes -= (int64_t)memory->reports[node].host_shortfall;
        member.is_host = true;
        hosts[host_count++] = member;
    }
    if (host_count > data_nodes / 2) {
        sort_least(hosts, host_count, sizeof(*hosts), host_count, compare_rooms);
        consider(&fullest, hosts[data_nodes / 2]);
    }
    keep_delivery_reserve(replica, &fullest);
    fullest.state = fullest.exhausted_bytes < 0
                        ? MEMORY_EXHAUSTED
                        : memory_state_of(fullest.process_bytes, fullest.free_bytes);
    memory->fullest = fullest;
}

static bool has_gate(const struct replica *replica) {
    return own_report(replica)->process_bytes != 0 && !replica->config.is_witness;
}

const struct fullest_member *replica_fullest_member(const struct replica *replica) {
    return &replica->free_memory.fullest;
}

static bool is_final(const struct free_memory_report *report, uint64_t index) {
    return report->index >= index && !report->is_releasing;
}

bool replica_fullest_is_confirmed(const struct replica *replica, uint64_t index) {
    const struct fullest_member *fullest = &replica->free_memory.fullest;
    /* Until then its figure assumes the worst about the replies that it holds. */
    if (index < replica->free_memory.delivered_index) index = replica->free_memory.delivered_index;
    if (fullest->is_estimate) return is_final(own_report(replica), index);
    return own_report(replica)->index >= index &&
           is_final(&replica->free_memory.reports[fullest->node], index);
}

bool replica_evicts_for_fullest(const struct replica *replica) {
    const struct free_memory *memory = &replica->free_memory;
    uint32_t leader = replica->known_leader != 0 ? replica->known_leader : replica->config.raft.id;
    return memory->reports[leader].evicts && !memory->fullest.is_host;
}

/* --- reports ---------------------------------------------------------------------------------- */

void fullest_member_send_report(struct replica *replica, uint32_t to) {
    const struct free_memory_report *own = own_report(replica);
    if (own->process_bytes == 0 || to == replica->config.raft.id) return;
    struct replica_packet *packet = packet_create(to, false, PACKET_FREE_MEMORY);
    buffer_append_u64(&packet->head, own->process_bytes);
    buffer_append_u64(&packet->head, (uint64_t)own->free_bytes);
    buffer_append_u64(&packet->head, own->host_shortfall);
    buffer_append_u64(&packet->head, own->intake);
    buffer_append_u64(&packet->head, own->index);
    buffer_append_byte(&packet->head, (char)own->is_releasing);
    buffer_append_byte(&packet->head, (char)own->evicts);
    if (replica->leading) {
        buffer_append_byte(&packet->head, (char)replica->free_memory.waiter_class);
        buffer_append_u64(&packet->head, own->buffer_bytes);
    }
    replica_send(replica, packet, 0);
}

static bool is_valid(const struct free_memory_report *report) {
    const uint64_t bytes_max = (uint64_t)ALLOWANCE_BYTES_MAX / 8;
    return report->process_bytes != 0 && report->process_bytes <= bytes_max &&
           report->host_shortfall <= bytes_max && report->buffer_bytes <= bytes_max &&
           report->free_bytes <= (int64_t)bytes_max && report->free_bytes >= -(int64_t)bytes_max;
}

static void update_offset(struct replica *replica, uint32_t node) {
    const struct free_memory_report *report = &replica->free_memory.reports[node];
    if (llabs(unapplied_intake(replica, node)) <= tolerance_of(replica, report))
        replica->free_memory.offsets[node] = report->free_bytes - own_free_without_buffers(replica);
}

enum error fullest_member_receive_report(struct replica *replica, uint32_t from,
                                         struct bytes body) {
    if (body.size != REPORT_SIZE && body.size != LEADER_REPORT_SIZE) return ERROR_MALFORMED;
    struct free_memory_report report = {.process_bytes = load_u64(body.data),
                                        .free_bytes = (int64_t)load_u64(body.data + 8),
                                        .host_shortfall = load_u64(body.data + 16),
                                        .intake = load_u64(body.data + 24),
                                        .index = load_u64(body.data + 32),
                                        .is_releasing = body.data[40] != 0,
                                        .evicts = body.data[41] != 0};
    if (body.size > REPORT_SIZE) report.buffer_bytes = load_u64(body.data + REPORT_SIZE + 1);
    if (!is_valid(&report)) return ERROR_MALFORMED;
    replica->free_memory.reports[from] = report;
    if (body.size > REPORT_SIZE && !replica->leading)
        replica->free_memory.waiter_class = (uint8_t)body.data[REPORT_SIZE];
    if (!has_gate(replica)) return ERROR_NONE;
    update_offset(replica, from);
    find_fullest(replica);
    return ERROR_NONE;
}

/* Others may be waiting for the confirmation of a node that is nearly full. */
static bool has_news(const struct replica *replica) {
    const struct free_memory_report *old = &replica->free_memory.announced,
                                    *report = own_report(replica);
    int64_t tolerance = tolerance_of(replica, report), least_free = least_free_of(replica, report);
    if (old->index < replica->free_memory.delivered_index) return true;
    if (old->process_bytes != report->process_bytes || old->is_releasing != report->is_releasing ||
        old->evicts != report->evicts || llabs(old->free_bytes - report->free_bytes) > tolerance ||
        llabs(least_free_of(replica, old) - least_free) > tolerance)
        return true;
    return old->index != report->index &&
           least_free < 2 * (int64_t)memory_reserve(report->process_bytes);
}

/* The regular clock report repeats it. */
static void announce(struct replica *replica) {
    replica->free_memory.announced = *own_report(replica);
    const struct members *members = raft_members(replica->raft);
    for (uint32_t i = 0; i < members->count; i++)
        fullest_member_send_report(replica, members->at[i].id);
}

static void advance_lag_index(struct replica *replica) {
    struct free_memory *memory = &replica->free_memory;
    if (replica->now.now_us < memory->next_lag_us) return;
    memory->lag_index = memory->next_lag_index;
    memory->next_lag_index = replica->applied_index;
    memory->next_lag_us = replica->now.now_us + LAG_US;
}

/* Clients that can be evicted may borrow the delivery reserve. A delivery cannot be evicted, but
 * its client is usually reading it, so writes wait a moment before they are refused for its memory.
 */
static void note_deliveries(struct replica *replica, struct free_memory_report *report) {
    enum { READING_US = 2000 * 1000 };
    struct free_memory *memory = &replica->free_memory;
    const struct client_memory *clients = &replica->client_memory;
    int64_t borrowed = smaller((int64_t)(clients->evictable_bytes - clients->arriving_bytes),
                               (int64_t)report->buffer_bytes);
    borrowed = smaller(larger(borrowed, 0), memory->kept_reserve);
    report->free_bytes += borrowed;
    memory->owed_bytes = clients->owed_bytes;
    report->buffer_bytes -= (uint64_t)borrowed;

    uint64_t delivered = storages_meter(replica->storages)->delivered_bytes;
    if (delivered - memory->delivered_bytes > MEMORY_LARGE_ELEMENT_BYTES) {
        memory->delivered_bytes = delivered;
        memory->delivered_index = report->index;
        memory->delivered_us = replica->now.now_us;
    }
    report->is_releasing |=
        clients->owed_bytes + replica->remote_bytes > MEMORY_LARGE_ELEMENT_BYTES &&
        replica->now.now_us < memory->delivered_us + READING_US &&
        memory_state_of(report->process_bytes, least_free_of(replica, report)) != MEMORY_OPEN;
}

void replica_report_free_memory(struct replica *replica,
                                const struct free_memory_measurement *measurement,
                                struct replica_moment moment) {
    if (replica->state != REPLICA_RUNNING || replica->is_unloaded) return;
    replica_begin_event(replica, moment);
    struct free_memory *memory = &replica->free_memory;
    struct free_memory_report report = {.process_bytes = measurement->process_bytes,
                                        .free_bytes = measurement->free_bytes,
                                        .host_shortfall = measurement->host_shortfall,
                                        .buffer_bytes = measurement->buffer_bytes,
                                        .intake = storages_meter(replica->storages)->intake,
                                        .index = replica->applied_index,
                                        .is_releasing = measurement->is_releasing,
                                        .evicts = measurement->evicts};
    memory->wanted_reserve = (int64_t)measurement->delivery_reserve;
    note_deliveries(replica, &report);
    CHECK(is_valid(&report));
    memory->reports[replica->config.raft.id] = report;
    if (has_news(replica)) announce(replica);
    if (!has_gate(replica)) return;
    advance_lag_index(replica);
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++)
        if (memory->reports[node].index == report.index) update_offset(replica, node);
    find_fullest(replica);
}

bool replica_awaits_free_memory(const struct replica *replica) {
    const struct free_memory_report *own = own_report(replica);
    if (own->process_bytes == 0) return replica->state == REPLICA_RUNNING && !replica->is_unloaded;
    return own->index != replica->applied_index && !replica->is_unloaded &&
           (replica->deferral.is_holding || replica->free_memory.fullest.state != MEMORY_OPEN);
}

/* --- decisions -------------------------------------------------------------------------------- */

/* Intake is counted in logical sizes, and a value can take almost half as much again. */
static int64_t intake_within(int64_t bytes) {
    return bytes < 0 ? bytes : bytes / 3 * 2;
}

struct memory_gate fullest_member_gate(const struct replica *replica) {
    const struct fullest_member *fullest = &replica->free_memory.fullest;
    int64_t full_bytes = fullest_member_headroom(fullest);
    return (struct memory_gate){.node = fullest->node,
                                .process_bytes = fullest->process_bytes,
                                .intake = own_report(replica)->intake,
                                .full_room =
                                    intake_within(smaller(full_bytes, fullest->exhausted_bytes)),
                                .exhausted_room = intake_within(fullest->exhausted_bytes),
                                .delivery_bytes = delivery_bytes_of(replica, fullest),
                                .has_new_gateways = true};
}

int64_t fullest_member_room(const struct replica *replica) {
    const struct fullest_member *fullest = &replica->free_memory.fullest;
    if (fullest->node == 0) return INT64_MAX / 2;
    return fullest_member_headroom(fullest);
}

uint64_t fullest_member_own_free(const struct replica *replica) {
    const struct free_memory_report *own = own_report(replica);
    return own->process_bytes == 0 ? UINT64_MAX : (uint64_t)larger(own->free_bytes, 0);
}

/* A reply is in a frame that grows, in its unit, and in its client's output. */
uint8_t fullest_member_own_gateway_class(const struct replica *replica) {
    enum { COPIES = 4 };
    const struct free_memory_report *own = own_report(replica);
    if (own->process_bytes == 0) return 0;
    int64_t unmeasured =
        (int64_t)(replica->client_memory.owed_bytes - replica->free_memory.owed_bytes);
    int64_t bytes = own->free_bytes - larger(unmeasured, 0);
    bytes -= smaller(bytes, memory_threshold(own->process_bytes, MEMORY_EXHAUSTED)) / 2;
    return gateway_room_class((uint64_t)larger(bytes, 0) / COPIES);
}

void fullest_member_note_gateways(struct replica *replica, uint8_t least_class) {
    if (least_class == replica->free_memory.waiter_class) return;
    replica->free_memory.waiter_class = least_class;
    announce(replica);
}

bool fullest_member_awaits_release(const struct replica *replica) {
    return own_report(replica)->is_releasing || !replica_fullest_is_confirmed(replica, 0);
}

bool fullest_member_permits_retry(const struct replica *replica, uint64_t index) {
    const struct fullest_member *fullest = &replica->free_memory.fullest;
    if (fullest->node == 0) return true;
    if (fullest->state != MEMORY_OPEN)
        return !replica_evicts_for_fullest(replica) && replica_fullest_is_confirmed(replica, index);
    /* A large command may need memory that the log knows to be free, and a report does not yet. */
    const struct meter *meter = storages_meter(replica->storages);
    bool may_rise = meter->limit.node != 0 && intake_within(fullest->exhausted_bytes) <
                                                  (int64_t)meter_possible_room(meter) / 8 * 7;
    return may_rise ? replica_fullest_is_confirmed(replica, index)
                    : own_report(replica)->index >= index;
}

/* Several nodes may receive a request at once, so one takes at most half of a reserve. */
static bool can_hold(struct fullest_member member, uint64_t bytes) {
    return (int64_t)bytes <= larger(fullest_member_headroom(&member), member.free_bytes / 2);
}

struct memory_limit fullest_member_lacking(const struct replica *replica,
                                           struct request_need need) {
    if (!has_gate(replica)) return (struct memory_limit){0};
    const struct members *members = raft_members(replica->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        uint32_t node = members->at[i].id;
        const struct free_memory_report *report = &replica->free_memory.reports[node];
        struct fullest_member member = {node, report->process_bytes, report->free_bytes};
        if (!is_witness(replica, node)) {
            member = describe(replica, node);
            member.free_bytes -= replica->free_memory.kept_reserve;
        }
        if (node == replica->config.raft.id) member.free_bytes += (int64_t)need.own_bytes;
        uint64_t bytes = is_witness(replica, node) ? need.entry_bytes : need.peak_bytes;
        if (member.process_bytes != 0 && !can_hold(member, bytes))
            return (struct memory_limit){.node = node, .process_bytes = member.process_bytes};
    }
    return (struct memory_limit){0};
}

void replica_set_buffer_limits(struct replica *replica, struct replica_buffer_limits limits) {
    replica->config.inflight_bytes_max = limits.inflight_bytes;
    replica->config.lag_bytes_max = limits.lag_bytes;
    replica->config.raft.window_bytes_max = limits.window_bytes;
    if (replica->raft != NULL) raft_set_window_bytes(replica->raft, limits.window_bytes);
}
