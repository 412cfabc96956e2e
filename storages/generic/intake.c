/* intake.c: see intake.h. The intake may wrap around, so only its differences are compared. */
#include "storages/generic/intake.h"

#include "storages/core/delivery/delivery.h"

static int64_t larger(int64_t one, int64_t other) {
    return one > other ? one : other;
}

/* Adds what the last command or transaction has grown by. */
static void settle(struct meter *meter) {
    meter->intake += (uint64_t)larger(meter->growth - meter->gate.settled_growth, 0);
    meter->gate.settled_growth = meter->growth;
}

static int64_t room_left(const struct meter *meter, int64_t room) {
    int64_t used = (int64_t)(meter->intake - meter->gate.logged.intake);
    return room - larger(allowance_clamp(used), 0);
}

/* A unit that has started gets a little more, so that a small script is not stopped halfway. */
static int64_t unit_room(const struct meter *meter) {
    enum { MARGIN_MIN_BYTES = 1 << 20, MARGIN_SHARE = 256 };
    return larger(room_left(meter, meter->gate.logged.exhausted_room), 0) +
           larger((int64_t)(meter->gate.logged.process_bytes / MARGIN_SHARE), MARGIN_MIN_BYTES);
}

/* The member's limit in the log takes deletions into account, and the gate does not. So if the gate
 * has much less room, a new measurement may find more. */
static int64_t room_behind_limit(const struct meter *meter) {
    int64_t room = unit_room(meter);
    return meter->limit.node == 0 ? 0 : (int64_t)meter_possible_room(meter) - room - room / 4;
}

/* The intake of other nodes' batches must not take all of a retry's room, or a distant node could
 * be deferred forever. */
static void grant_retry(struct meter *meter) {
    struct memory_gate *gate = &meter->gate.logged;
    int64_t *rooms[] = {&gate->full_room, &gate->exhausted_room};
    for (size_t i = 0; i < COUNT_OF(rooms); i++)
        if (*rooms[i] >= 0) *rooms[i] = larger(room_left(meter, *rooms[i]), ALLOWANCE_RETRY_BYTES);
    gate->intake = meter->intake;
    meter->gate.accepted_gap = larger(room_behind_limit(meter), 0) + ALLOWANCE_RETRY_BYTES;
}

void intake_expect_room(struct meter *meter) {
    const struct memory_gate *gate = &meter->gate.logged;
    int64_t reserve =
        (int64_t)(gate->delivery_bytes - delivery_share_of_reserve(gate->process_bytes));
    meter->gate.turnover = 0;
    if (meter->watch.expect_room != NULL && meter->gate.logged.node != 0)
        meter->watch.expect_room(meter->watch.driver,
                                 (meter->gate.unit_limit - meter->growth) / 2 * 3 +
                                     larger(reserve, 0));
}

void intake_begin(struct meter *meter, const struct memory_gate *gate) {
    CHECK(meter->is_active);
    meter->gate = (struct gate_progress){.logged = *gate,
                                         .settled_growth = meter->growth,
                                         .first_growth = meter->growth,
                                         .may_refuse = gate->is_retry};
    if (meter->allowance.ceiling == ALLOWANCE_BYTES_MAX)
        meter->gate.unmeasured_flag = COMMAND_ADDS_ARGUMENTS;
    if (gate->is_retry) grant_retry(meter);
    meter->gate.unit_limit = meter->growth + unit_room(meter);
    intake_expect_room(meter);
}

void intake_end(struct meter *meter) {
    settle(meter);
    meter->gate = (struct gate_progress){0};
}

void intake_pause(struct meter *meter) {
    settle(meter);
    meter->is_active = false;
    meter->gate.unmeasured_ceiling = meter->growth + room_left(meter, meter->gate.logged.full_room);
}

/* Deletions since the measurement may have made room. */
static bool is_confirmed(const struct meter *meter, int64_t room) {
    const struct gate_progress *gate = &meter->gate;
    return room < 0 && gate->may_refuse &&
           meter->growth > gate->first_growth - ALLOWANCE_MINIMUM_BYTES;
}

/* A reply is refused only for the lack of memory that a new measurement would find too. */
static bool may_find_more_room(const struct meter *meter) {
    int64_t room = meter->gate.logged.exhausted_room, left = room_left(meter, room);
    if (left < 0) return !is_confirmed(meter, room);
    int64_t free_bytes = left + (int64_t)meter->gate.logged.delivery_bytes;
    return room - left > free_bytes / 4 ||
           room_behind_limit(meter) > meter->gate.accepted_gap + free_bytes;
}

static enum unit_admission decide(struct meter *meter, const struct intake_demand *demand) {
    const struct memory_gate *gate = &meter->gate.logged;
    if (UNLIKELY(meter->gate.gateway_bytes > 0) && (demand->delivers || demand->has_script) &&
        meter->gate.gateway_bytes > gateway_room_bytes(gate->sender_class) / 4)
        return ADMISSION_DEFER;
    if (demand->delivers && meter_limits_deliveries(meter) && may_find_more_room(meter))
        return ADMISSION_DEFER;
    if (demand->limit == MEMORY_UNREACHABLE) {
        if (!demand->may_block || room_left(meter, gate->exhausted_room) >= 0) return ADMISSION_RUN;
        meter->gate.is_exhausted = is_confirmed(meter, gate->exhausted_room);
        return meter->gate.is_exhausted ? ADMISSION_RUN : ADMISSION_DEFER;
    }
    int64_t room = demand->limit == MEMORY_FULL ? gate->full_room : gate->exhausted_room;
    if (room_left(meter, room) < 0)
        return is_confirmed(meter, room) ? ADMISSION_REFUSE_FULL : ADMISSION_DEFER;
    if (demand->may_be_large && room_behind_limit(meter) > meter->gate.accepted_gap)
        return ADMISSION_DEFER;
    if (!demand->has_script || room_left(meter, gate->full_room) >= 0) return ADMISSION_RUN;
    meter->gate.is_full = is_confirmed(meter, gate->full_room);
    return meter->gate.is_full ? ADMISSION_RUN : ADMISSION_DEFER;
}

enum unit_admission intake_admit(struct meter *meter, const struct intake_demand *demand) {
    if (meter->gate.logged.node == 0) return ADMISSION_RUN;
    settle(meter);
    meter->is_active = true;
    meter->gate.is_full = meter->gate.is_exhausted = meter->gate.has_withheld = false;
    enum unit_admission admission = decide(meter, demand);
    meter->gate.unit_limit = meter->growth + unit_room(meter);
    if (admission == ADMISSION_RUN) meter->intake += demand->charge;
    return admission;
}

bool intake_admit_optional(struct meter *meter, uint64_t bytes) {
    if (meter->gate.logged.node == 0) return true;
    if (room_left(meter, meter->gate.logged.full_room) < 0) return false;
    meter->intake += bytes;
    return true;
}
