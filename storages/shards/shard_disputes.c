/* shard_disputes.c: see shard_disputes.h. */
#include "storages/shards/shard_disputes.h"

#include "storages/core/keyspace/storages.h"

static bool is_remaining(uint32_t standing) {
    return standing % 2 == 0;
}

static bool has_lost_slots(const struct shard_state *state, uint32_t index) {
    return state->records[index].standing == STANDING_LOST &&
           shard_state_is_listed(state, (uint8_t)index);
}

static void require_level(const struct shard_apply *apply, struct wire *wire) {
    wire_require(wire, storages_level(apply->storages) >= LEVEL_OF_SHARD_STATUS);
}

/* --- a cycle of heirs ------------------------------------------------------------------------- */

static bool is_adopter_lost(const struct shard_state *state, const struct shard_id *heir) {
    for (uint32_t i = 0; i < state->record_count; i++)
        if (shard_heir_is_adopter(heir, &state->records[i].id))
            return state->records[i].standing == STANDING_LOST &&
                   heir->bytes[ADOPTION_ROUND_AT] != 0;
    return false;
}

/* The chain of its heirs is a cycle, or ends at an adopter that is lost too. */
static bool is_orphan(const struct shard_state *state, uint32_t index) {
    if (!has_lost_slots(state, index)) return false;
    for (uint32_t hops = 0; hops < state->record_count; hops++) {
        const struct shard_id *heir = &state->records[index].heir;
        if (shard_heir_is_adoption(heir)) return is_adopter_lost(state, heir);
        index = shard_state_find(state, heir);
        if (index == SHARD_NOBODY || state->records[index].standing != STANDING_LOST) return false;
    }
    return true;
}

bool shards_may_adopt(const struct shard_state *state) {
    if (!is_remaining(state->records[SHARD_SELF].standing)) return false;
    for (uint32_t i = 1; i < state->record_count; i++)
        if (is_orphan(state, i)) return true;
    return false;
}

void shard_dispute_adopt(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = storages_shards(apply->storages);
    require_level(apply, wire);
    if (!wire_is_complete(wire) || !shards_may_adopt(state)) return;
    for (uint32_t i = 1; i < state->record_count; i++) {
        if (!is_orphan(state, i)) continue;
        struct shard_id *heir = &state->records[i].heir;
        uint8_t round = shard_heir_is_adoption(heir) ? (uint8_t)(heir->bytes[ADOPTION_ROUND_AT] - 1)
                                                     : UINT8_MAX;
        *heir = state->records[SHARD_SELF].id;
        memset(heir->bytes, 0, ADOPTION_ROUND_AT);
        heir->bytes[ADOPTION_ROUND_AT] = (char)round;
    }
}

/* --- two sides that serve the same slots ------------------------------------------------------ */

bool shards_have_taken_over(const struct shard_state *state) {
    for (uint32_t i = 1; i < state->record_count; i++)
        if (has_lost_slots(state, i)) return false;
    return is_remaining(state->records[SHARD_SELF].standing);
}

/* The shards that remain according to one of them. */
struct side {
    uint32_t shards;
    uint64_t epochs; /* the sum over all slots; each inherited slot has added to it */
    struct shard_id lowest;
    bool is_awaited; /* of a rival: this side has yet to inherit the slots of one of its shards */
};

static void add_shard(struct side *side, const struct shard_id *id) {
    if (side->shards++ == 0 || memcmp(id, &side->lowest, sizeof(*id)) < 0) side->lowest = *id;
}

static struct side own_side(const struct shard_state *state) {
    struct side side = {0};
    for (uint32_t i = 0; i < state->record_count; i++)
        if (is_remaining(state->records[i].standing)) add_shard(&side, &state->records[i].id);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        side.epochs += state->epochs[slot];
    return side;
}

/* False if the rival is no separate cluster: a shard remains on both sides, and will decide between
 * them, or the rival has not inherited yet. */
static bool read_side(const struct shard_state *state, const struct shard_report *rival,
                      struct side *side) {
    bool is_lost[SHARD_NOBODY + 1] = {false};
    struct wire wire = {.rest = rival->records};
    for (uint32_t i = 0; i < rival->record_count; i++) {
        struct reported_record record = shard_report_take_record(&wire);
        bool is_alias = i >= rival->first_alias;
        if (is_alias) record.standing = shard_report_standing(rival, &record.id);
        is_lost[i] = record.standing == STANDING_LOST;
        if (is_alias || !is_remaining(record.standing)) continue;
        uint8_t index = shard_state_find(state, &record.id);
        if (index != SHARD_NOBODY && is_remaining(state->records[index].standing)) return false;
        side->is_awaited |= index != SHARD_NOBODY && has_lost_slots(state, index);
        add_shard(side, &record.id);
    }
    wire = (struct wire){.rest = rival->runs};
    struct slot_run run;
    for (uint32_t from = 0; slot_run_take(&wire, rival->record_count, &from, &run);) {
        if (is_lost[run.owner]) return false;
        side->epochs += (uint64_t)run.epoch * (run.range.last + 1u - run.range.first);
    }
    return is_remaining(shard_report_standing(rival, &rival->sender));
}

/* The order must not change while the two reports cross. Epochs are therefore compared only
 * between single shards, which cannot move slots. */
static bool is_stronger(const struct side *a, const struct side *b) {
    if (a->shards != b->shards) return a->shards > b->shards;
    if (a->shards == 1 && a->epochs != b->epochs) return a->epochs < b->epochs;
    return memcmp(&a->lowest, &b->lowest, sizeof(a->lowest)) < 0;
}

static bool misses_a_shard(const struct shard_state *state) {
    for (uint32_t i = 1; i < state->record_count; i++)
        if (is_remaining(state->records[i].standing) && state->records[i].is_unreachable)
            return true;
    return false;
}

enum dispute_verdict shard_dispute_judge(const struct shard_state *state,
                                         const struct shard_report *rival) {
    const struct shard_record *self = &state->records[SHARD_SELF];
    struct side other = {0};
    if (!shard_id_equal(&rival->cluster, &state->cluster) || !is_remaining(self->standing) ||
        shard_report_standing(rival, &self->id) != STANDING_LOST ||
        !read_side(state, rival, &other))
        return DISPUTE_NONE;
    /* A side that cannot inherit from the rival has not challenged it, so it may yield whatever its
     * size. If it only waits for the slots of another shard, the verdict waits too. */
    if (!shards_have_taken_over(state))
        return other.is_awaited && misses_a_shard(state) ? DISPUTE_LOST : DISPUTE_NONE;
    struct side own = own_side(state);
    return is_stronger(&own, &other) ? DISPUTE_WON : DISPUTE_LOST;
}

void shard_dispute_yield(const struct shard_apply *apply, struct wire *wire) {
    struct shard_report rival;
    require_level(apply, wire);
    wire_require(wire, shard_report_read(wire_take(wire, wire->rest.size), &rival));
    if (wire_is_complete(wire) &&
        shard_dispute_judge(storages_shards(apply->storages), &rival) == DISPUTE_LOST)
        shards_declare_lost(apply, SHARD_SELF, &rival.sender);
}
