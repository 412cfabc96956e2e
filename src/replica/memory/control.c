/* control.c: see control.h. */
#include "src/replica/memory/control.h"

#include "storages/core/keyspace/allowance.h"

/* Writes may run ahead of eviction by this share of maxmemory, or of the capacity above it. */
enum { MARGIN_SHARE = 8, MARGIN_MIN_BYTES = 4 << 20 };
/* One command or script may exceed that by maxmemory once more, and at least by this. */
enum { OVERSHOOT_MIN_BYTES = 64 << 20 };
/* How long writes wait for eviction that does not lower this node's memory. */
enum { STALLED_EVICTION_US = 1000 * 1000 };
enum { IMPORT_RESERVE_SHARE = 10 }; /* of maxmemory, which arriving slots leave free */

/* Of one RAFT EVICT. An open snapshot copies the keys that it has not read yet. */
enum { ROUND_MAX_BYTES = 4 << 20 };
enum { ROUND_RESERVE_SHARE = 8 }; /* of a full member's reserve, evicted beyond what it lacks */
enum { FREED_BY_STEP = 16384 };   /* elements: less than a millisecond */

void memory_control_clear(struct memory_control *control) {
    eviction_clear(&control->eviction);
}

static bool exceeds_maxmemory(const struct memory_sample *sample) {
    return sample->plan.maxmemory != 0 && sample->counted > sample->plan.maxmemory;
}

void memory_control_assess(struct memory_control *control, struct replica *replica,
                           const struct memory_sample *sample) {
    const struct storages *storages = replica_storages(replica);
    bool needs_keys = exceeds_maxmemory(sample) ||
                      (sample->plan.maxmemory != 0 && memory_is_under_pressure(replica, sample)) ||
                      replica_fullest_member(replica)->state != MEMORY_OPEN;
    control->can_evict =
        eviction_is_enabled(storages) && (!needs_keys || eviction_has_candidate(storages));
    control->refuses = exceeds_maxmemory(sample) && !control->can_evict;
}

/* --- eviction --------------------------------------------------------------------------------- */

/* A new leader first applies the entries of earlier terms, which may raise maxmemory. */
static bool leads(struct replica *replica) {
    if (!replica_serves(replica) || replica_rolls_back(replica)) return false;
    const struct raft *raft = replica_raft(replica);
    return raft_role(raft) == RAFT_LEADER &&
           raft_term_at(raft, replica_applied_index(replica)) == raft_term(raft);
}

/* The next to go are asked about ahead of need, since each answer takes a moment. */
static void ask_others(struct eviction *eviction, struct replica *replica, uint64_t now_us) {
    struct buffer names = {0};
    if (replica_awaits_key_usage(replica, now_us)) return;
    eviction_note_answers(eviction);
    if (eviction_ask(eviction, &names))
        eviction->asks_others = replica_poll_key_usage(replica, buffer_bytes(&names));
    buffer_clear(&names);
}

/* Evicting a key also frees its part of the search indexes, which may be far larger. */
static uint64_t keys_part(const struct memory_sample *sample, uint64_t surplus) {
    uint64_t indexes = sample->indexes - sample->reclaimable;
    if (indexes == 0) return surplus;
    uint64_t keys = sample->counted > indexes ? sample->counted - indexes : 0;
    return 1 + (uint64_t)((unsigned __int128)surplus * keys / sample->counted);
}

/* What a full member lacks after it has released all other memory, and a little more. An evicted
 * key frees few pages, so that member defragments before the next round. */
static uint64_t shortage_of_fullest(const struct memory_control *control,
                                    const struct replica *replica) {
    const struct fullest_member *fullest = replica_fullest_member(replica);
    if (fullest->state == MEMORY_OPEN || !replica_evicts_for_fullest(replica) ||
        !replica_fullest_is_confirmed(replica, control->evicted_index))
        return 0;
    /* A member of another size may be the exhausted one, and then this one has headroom. */
    int64_t headroom = fullest_member_headroom(fullest);
    return (uint64_t)(headroom < 0 ? -headroom : 0) +
           memory_reserve(fullest->process_bytes) / ROUND_RESERVE_SHARE;
}

/* A round may find nothing, for example while it waits for the other nodes' answers. */
static struct memory_actions make_room(struct memory_control *control, struct replica *replica,
                                       const struct memory_sample *sample, uint64_t now_us) {
    struct memory_actions actions = {0};
    uint64_t max = sample->plan.maxmemory, shortage = shortage_of_fullest(control, replica);
    if ((!exceeds_maxmemory(sample) && shortage == 0) || !control->can_evict ||
        control->is_evicting || sample->policy_may_change)
        return actions;
    /* What is deleted and takes long to free comes first: that may be enough. */
    struct storages *storages = replica_storages(replica);
    bool had_garbage = storages_free_some(storages, 0);
    if (storages_free_some(storages, FREED_BY_STEP) || !leads(replica)) return actions;
    if (had_garbage) return (struct memory_actions){.has_freed = true};
    uint64_t bytes =
        keys_part(sample, sample->counted > max + shortage ? sample->counted - max : shortage);
    if (bytes > ROUND_MAX_BYTES) bytes = ROUND_MAX_BYTES;
    control->is_evicting =
        eviction_choose(&control->eviction, storages, bytes, &actions.victims) > 0;
    ask_others(&control->eviction, replica, now_us);
    return actions;
}

void memory_control_end_round(struct memory_control *control, const struct replica *replica) {
    control->is_evicting = false;
    control->evicted_index = replica_applied_index(replica);
}

/* --- the room for writes ---------------------------------------------------------------------- */

/* Only the leader evicts, and only for its own memory. A follower that uses more, for its clients'
 * buffers for example, would wait forever: so it accepts a surplus that does not fall. */
static int64_t room_with_eviction(struct memory_control *control,
                                  const struct memory_sample *sample, int64_t max,
                                  uint64_t now_us) {
    int64_t surplus = (int64_t)sample->counted - max;
    int64_t affordable = (int64_t)memory_plan_capacity(&sample->plan) - max;
    int64_t margin = (max < affordable ? max : affordable) / MARGIN_SHARE;
    if (margin < MARGIN_MIN_BYTES || memory_is_short(sample->plan.process_bytes, sample->footprint))
        margin = MARGIN_MIN_BYTES;
    if (surplus < control->tolerated) control->tolerated = surplus > 0 ? surplus : 0;
    if (surplus <= control->tolerated + margin) {
        control->progress_us = 0;
    } else if (control->progress_us == 0 || surplus < control->least_surplus) {
        control->least_surplus = surplus;
        control->progress_us = now_us;
    } else if (now_us - control->progress_us >= STALLED_EVICTION_US) {
        control->tolerated = surplus;
    }
    return control->tolerated + margin - surplus;
}

void memory_control_report_room(struct memory_control *control, struct replica *replica,
                                const struct memory_sample *sample, uint64_t now_us) {
    int64_t max = allowance_clamp(sample->plan.maxmemory);
    if (max == 0) {
        replica_report_memory(replica, NULL);
        return;
    }
    struct replica_memory memory = {
        .room_bytes = max - (int64_t)sample->counted,
        .overshoot_bytes = max > OVERSHOOT_MIN_BYTES ? max : OVERSHOOT_MIN_BYTES,
        .import_reserve_bytes = max / IMPORT_RESERVE_SHARE,
        .evicts = control->can_evict,
        .has_eviction = control->is_evicting,
    };
    if (memory.evicts) memory.room_bytes = room_with_eviction(control, sample, max, now_us);
    /* Indexing follows soon, and its estimate may be too high. So writes wait instead of failing.
     */
    memory.evicts |= memory.room_bytes >= 0 && memory.room_bytes < (int64_t)sample->unindexed;
    memory.room_bytes -= (int64_t)sample->unindexed;
    replica_report_memory(replica, &memory);
}

/* --- the step --------------------------------------------------------------------------------- */

static void note_excess(struct memory_control *control, bool is_full, uint64_t now_us) {
    if (is_full == (control->full_since_us != 0)) return;
    if (!is_full) control->full_us += now_us - control->full_since_us;
    control->full_since_us = is_full ? now_us : 0;
}

struct memory_excess memory_control_excess(const struct memory_control *control, uint64_t now_us) {
    uint64_t present_us = control->full_since_us == 0 ? 0 : now_us - control->full_since_us;
    return (struct memory_excess){control->full_us + present_us, present_us};
}

struct memory_actions memory_control_step(struct memory_control *control, struct replica *replica,
                                          const struct memory_sample *sample,
                                          struct replica_moment moment) {
    struct free_memory_measurement measurement = memory_describe_free(replica, sample);
    measurement.evicts = control->can_evict && sample->plan.maxmemory != 0;
    replica_report_free_memory(replica, &measurement, moment);
    struct replica_process process = memory_describe_process(replica, sample);
    replica_report_process(replica, &process, moment);
    note_excess(control, exceeds_maxmemory(sample), moment.now_us);
    struct memory_actions actions = make_room(control, replica, sample, moment.now_us);
    memory_control_report_room(control, replica, sample, moment.now_us);
    return actions;
}
