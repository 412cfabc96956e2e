/* balance_selection.c: see balance_selection.h. */
#include "storages/shards/balancing/balance_selection.h"

#include "base/memory.h"
#include "storages/core/cluster/shard_planted.h"

enum { NO_SLOT = SLOT_COUNT, HEAVY_SLOTS_MAX = 64 };

struct selection {
    const struct balance_offer *offer;
    uint64_t weight;
    bool is_complete;
    bool is_taken[SLOT_COUNT];
    /* Empty slots are taken along only on the way to one with keys, so that ranges stay whole. */
    uint32_t empty_count;
    uint16_t empty[SLOT_COUNT];
};

static const struct goal_order *order_of(const struct balance_offer *offer) {
    return &offer->goal->order;
}

static bool is_draining(const struct balance_offer *offer) {
    return offer->goal->members[order_of(offer)->source].is_draining;
}

static uint64_t weight_of(const struct balance_offer *offer, uint32_t slot) {
    return offer->goal->measure == MEASURE_SLOTS ? 1 : offer->bytes[slot];
}

static bool is_movable(const struct balance_offer *offer, uint32_t slot) {
    if (slot == 0 && offer->keeps_slot_0) return false;
    return offer->owners[slot] == offer->source && offer->bytes[slot] <= offer->slot_bytes_max &&
           (offer->epochs[slot] < offer->goal->epoch || is_draining(offer) ||
            INJECTED(offer->planted, SHARD_PLANTED_MOVE_AGAIN));
}

static bool is_available(const struct selection *selection, uint32_t slot) {
    return !selection->is_taken[slot] && is_movable(selection->offer, slot);
}

static uint64_t missing_weight(const struct selection *selection) {
    uint64_t amount = order_of(selection->offer)->amount;
    return selection->weight < amount ? amount - selection->weight : 0;
}

static uint64_t available_weight(const struct selection *selection, struct slot_range range) {
    uint64_t weight = 0;
    for (uint32_t slot = range.first; slot <= range.last; slot++)
        if (is_available(selection, slot)) weight += weight_of(selection->offer, slot);
    return weight;
}

static void take(struct selection *selection, uint32_t slot) {
    uint64_t weight = weight_of(selection->offer, slot);
    selection->is_taken[slot] = true;
    selection->weight += weight;
    if (weight == 0)
        selection->empty[selection->empty_count++] = (uint16_t)slot;
    else
        selection->empty_count = 0;
}

/* --- adjacent slots --------------------------------------------------------------------------- */

/* The slot that crosses the budget is taken if that is closer to it, and within the slack. */
static void consider(struct selection *selection, uint32_t slot) {
    if (!is_available(selection, slot)) return;
    const struct goal_order *order = order_of(selection->offer);
    uint64_t weight = weight_of(selection->offer, slot), missing = missing_weight(selection);
    uint64_t overshoot = weight > missing ? weight - missing : 0;
    bool fits = overshoot <= order->slack && overshoot <= missing &&
                selection->weight + weight <= order->limit;
    if (fits) take(selection, slot);
    selection->is_complete = missing_weight(selection) == 0 ||
                             (!fits && missing <= order->slack && selection->weight > 0);
}

static bool follows_target(const struct balance_offer *offer, struct slot_range range) {
    return range.first > 0 && offer->owners[range.first - 1] == offer->target;
}

static bool precedes_target(const struct balance_offer *offer, struct slot_range range) {
    return range.last + 1 < SLOT_COUNT && offer->owners[range.last + 1] == offer->target;
}

/* Downwards by default, so that slot 0, and with it the home, moves last. */
static void walk(struct selection *selection, struct slot_range range) {
    bool ascends = follows_target(selection->offer, range);
    for (uint32_t i = 0; i <= (uint32_t)(range.last - range.first) && !selection->is_complete; i++)
        consider(selection, ascends ? range.first + i : range.last - i);
}

/* The source's next range below slot *end, which it advances. Start with SLOT_COUNT. */
static bool previous_range(const struct balance_offer *offer, uint32_t *end,
                           struct slot_range *range) {
    while (*end > 0 && offer->owners[*end - 1] != offer->source)
        --*end;
    if (*end == 0) return false;
    range->last = (uint16_t)(*end - 1);
    while (*end > 0 && offer->owners[*end - 1] == offer->source)
        --*end;
    range->first = (uint16_t)*end;
    return true;
}

/* Only the last kind adds a range to the cluster's map. */
enum preference { BESIDE_TARGET, WHOLE_RANGE, ANY_RANGE, PREFERENCES };

static bool is_preferred(const struct selection *selection, enum preference preference,
                         struct slot_range range) {
    if (preference == BESIDE_TARGET)
        return follows_target(selection->offer, range) || precedes_target(selection->offer, range);
    return preference == ANY_RANGE ||
           (range.first > 0 && available_weight(selection, range) <= missing_weight(selection));
}

static void take_adjacent_slots(struct selection *selection) {
    struct slot_range range;
    for (int preference = 0; preference < PREFERENCES; preference++)
        for (uint32_t end = SLOT_COUNT; previous_range(selection->offer, &end, &range);)
            if (is_preferred(selection, (enum preference)preference, range)) walk(selection, range);
    while (selection->empty_count > 0)
        selection->is_taken[selection->empty[--selection->empty_count]] = false;
}

/* --- skewed slots ----------------------------------------------------------------------------- */

enum wanted { LIGHTEST, HEAVIEST };

/* Of the available slots that weigh more than `above`, and at most `most`. */
static uint32_t find_slot(const struct selection *selection, enum wanted wanted, uint64_t above,
                          uint64_t most) {
    uint32_t found = NO_SLOT;
    for (uint32_t slot = SLOT_COUNT; slot-- > 0;) {
        uint64_t weight = weight_of(selection->offer, slot);
        if (weight <= above || weight > most || !is_available(selection, slot)) continue;
        found = slot;
        if (wanted == HEAVIEST)
            above = weight;
        else
            most = weight - 1;
    }
    return found;
}

static void take_heavy_slots(struct selection *selection) {
    uint64_t slack = order_of(selection->offer)->slack;
    for (uint32_t i = 0; i < HEAVY_SLOTS_MAX; i++) {
        uint32_t slot = find_slot(selection, HEAVIEST, slack, missing_weight(selection));
        if (slot == NO_SLOT) return;
        take(selection, slot);
    }
}

static void restart(struct selection *selection) {
    const struct balance_offer *offer = selection->offer;
    memset(selection, 0, sizeof(*selection));
    selection->offer = offer;
}

/* Light slots that were taken first may leave no room for the heavy ones that remain. */
static void take_budget(struct selection *selection) {
    const struct goal_order *order = order_of(selection->offer);
    take_adjacent_slots(selection);
    uint64_t missing = missing_weight(selection);
    if (missing > order->slack) {
        restart(selection);
        take_heavy_slots(selection);
        take_adjacent_slots(selection);
        if (missing_weight(selection) + order->slack >= missing) {
            restart(selection);
            take_adjacent_slots(selection);
        }
    }
    if (selection->weight > 0) return;
    uint32_t slot = find_slot(selection, LIGHTEST, 0, order->limit);
    if (slot != NO_SLOT) take(selection, slot);
}

/* --- the result ------------------------------------------------------------------------------- */

static bool takes_the_rest(const struct selection *selection) {
    const struct goal_order *order = order_of(selection->offer);
    if (!is_draining(selection->offer)) return false;
    uint64_t rest = available_weight(selection, (struct slot_range){0, SLOT_COUNT - 1});
    return rest <= order->amount + order->slack && rest <= order->limit;
}

void balance_select(const struct balance_offer *offer, struct buffer *ranges) {
    struct selection *selection = memory_allocate_zeroed(sizeof(*selection));
    selection->offer = offer;
    if (takes_the_rest(selection))
        for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
            selection->is_taken[slot] = is_movable(offer, slot);
    else
        take_budget(selection);
    slot_mask_put(selection->is_taken, ranges);
    memory_release(selection);
}
