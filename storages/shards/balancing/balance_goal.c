/* balance_goal.c: see balance_goal.h. The fields are written in the order of the structs, except
 * that those about eviction and then `is_by_slots` come last, if they are needed. Bytes that follow
 * are for later versions. */
#include "storages/shards/balancing/balance_goal.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/sha1.h"

static void put_eviction(const struct balance_goal *goal, struct buffer *out) {
    bool is_set = goal->is_by_slots || goal->spares_keys || goal->evicted_keys > 0;
    for (uint32_t i = 0; i < goal->member_count; i++)
        is_set |= goal->members[i].is_counted;
    if (!is_set) return;
    wire_put_u8(out, goal->spares_keys);
    buffer_append_u64(out, goal->evicted_keys);
    for (uint32_t i = 0; i < goal->member_count; i++) {
        wire_put_u8(out, goal->members[i].is_counted);
        buffer_append_u64(out, goal->members[i].evicted_keys);
    }
}

void goal_write(const struct balance_goal *goal, struct buffer *out) {
    buffer_append_u64(out, goal->number);
    catalog_version_put(goal->round, out);
    wire_put_u8(out, goal->state);
    wire_put_u8(out, goal->rebalances);
    wire_put_u8(out, goal->measure);
    buffer_append_u32(out, goal->epoch);
    wire_put_u8(out, goal->failures);
    buffer_append_u64(out, goal->jobs);
    buffer_append_u64(out, goal->moved_slots);
    buffer_append_u64(out, goal->moved_bytes);
    wire_put_u8(out, goal->order.source);
    wire_put_u8(out, goal->order.target);
    buffer_append_u64(out, goal->order.amount);
    buffer_append_u64(out, goal->order.slack);
    buffer_append_u64(out, goal->order.limit);
    wire_put_sized(out, bytes_of_text(goal->reason));
    wire_put_u8(out, (uint8_t)goal->member_count);
    for (uint32_t i = 0; i < goal->member_count; i++) {
        const struct goal_member *member = &goal->members[i];
        buffer_append(out, &member->id, sizeof(member->id));
        wire_put_u8(out, member->is_draining);
        wire_put_u8(out, member->is_exhausted);
        wire_put_u8(out, member->is_full);
    }
    put_eviction(goal, out);
    if (goal->is_by_slots) wire_put_u8(out, true);
}

static void take_order(struct wire *wire, struct goal_order *order) {
    order->source = wire_u8(wire);
    order->target = wire_u8(wire);
    order->amount = wire_u64(wire);
    order->slack = wire_u64(wire);
    order->limit = wire_u64(wire);
    wire_require(wire, order->amount <= order->limit && order->limit <= SHARD_FIGURE_MAX &&
                           order->slack <= SHARD_FIGURE_MAX);
}

static void take_members(struct wire *wire, struct balance_goal *goal) {
    uint32_t count = wire_u8(wire);
    wire_require(wire, count <= SHARDS_MAX);
    while (!wire->is_malformed && goal->member_count < count) {
        struct goal_member member = {0};
        wire_copy(wire, &member.id, sizeof(member.id));
        member.is_draining = wire_u8(wire) != 0;
        member.is_exhausted = wire_u8(wire) != 0;
        member.is_full = wire_u8(wire) != 0;
        wire_require(wire, goal_find_member(goal, &member.id) == NULL);
        goal->members[goal->member_count++] = member;
    }
}

static void take_eviction(struct wire *wire, struct balance_goal *goal) {
    goal->spares_keys = wire_u8(wire) != 0;
    goal->evicted_keys = wire_u64(wire);
    for (uint32_t i = 0; i < goal->member_count; i++) {
        goal->members[i].is_counted = wire_u8(wire) != 0;
        goal->members[i].evicted_keys = wire_u64(wire);
    }
}

bool goal_read(struct bytes bytes, struct balance_goal *goal) {
    *goal = (struct balance_goal){0};
    if (bytes.size == 0) return true;
    struct wire wire = {.rest = bytes};
    goal->number = wire_u64(&wire);
    goal->round = catalog_version_take(&wire);
    goal->state = wire_u8(&wire);
    goal->rebalances = wire_u8(&wire) != 0;
    goal->measure = wire_u8(&wire);
    goal->epoch = wire_u32(&wire);
    goal->failures = wire_u8(&wire);
    goal->jobs = wire_u64(&wire);
    goal->moved_slots = wire_u64(&wire);
    goal->moved_bytes = wire_u64(&wire);
    take_order(&wire, &goal->order);
    wire_take_printable(&wire, goal->reason, sizeof(goal->reason));
    take_members(&wire, goal);
    if (wire.rest.size > 0) take_eviction(&wire, goal);
    if (wire.rest.size > 0) goal->is_by_slots = wire_u8(&wire) != 0;
    const struct goal_order *order = &goal->order;
    wire_require(&wire, goal->state <= GOAL_CANCELLED && goal->measure <= MEASURE_SLOTS);
    if (goal->state == GOAL_MOVING)
        wire_require(&wire, order->source < goal->member_count &&
                                order->target < goal->member_count &&
                                order->source != order->target);
    if (wire.is_malformed) *goal = (struct balance_goal){0};
    return !wire.is_malformed;
}

void goal_drop_eviction(struct balance_goal *goal) {
    goal->spares_keys = false;
    goal->evicted_keys = 0;
    for (uint32_t i = 0; i < goal->member_count; i++)
        goal->members[i].is_counted = false;
}

const struct goal_member *goal_find_member(const struct balance_goal *goal,
                                           const struct shard_id *id) {
    for (uint32_t i = 0; i < goal->member_count; i++)
        if (shard_id_equal(&goal->members[i].id, id)) return &goal->members[i];
    return NULL;
}

uint32_t goal_count_draining(const struct balance_goal *goal) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < goal->member_count; i++)
        count += goal->members[i].is_draining;
    return count;
}

void goal_renew(struct balance_goal *goal) {
    bool was_open = goal_is_open(goal);
    struct balance_goal next = {.number = goal->number + 1,
                                .round = goal->round,
                                .state = GOAL_MEASURING,
                                .rebalances = was_open && goal->rebalances,
                                .spares_keys = was_open && goal->spares_keys,
                                .is_by_slots = was_open && goal->is_by_slots,
                                .evicted_keys = was_open ? goal->evicted_keys : 0,
                                .member_count = goal->member_count};
    for (uint32_t i = 0; i < goal->member_count; i++)
        next.members[i] =
            (struct goal_member){.id = goal->members[i].id,
                                 .is_draining = was_open && goal->members[i].is_draining,
                                 .is_counted = was_open && goal->members[i].is_counted,
                                 .evicted_keys = goal->members[i].evicted_keys};
    *goal = next;
}

void goal_end(struct balance_goal *goal, enum goal_state state, const char *reason_format, ...) {
    goal->state = (uint8_t)state;
    goal->order = (struct goal_order){0};
    va_list arguments;
    va_start(arguments, reason_format);
    (void)vsnprintf(goal->reason, sizeof(goal->reason), reason_format, arguments);
    va_end(arguments);
}

struct shard_name shard_name_of(const struct shard_id *id) {
    struct shard_name name = {0};
    _Static_assert(sizeof(name.text) == SHA1_TEXT_SIZE + 1, "it has a terminator");
    sha1_text(bytes_of(id, sizeof(*id)), name.text);
    return name;
}
