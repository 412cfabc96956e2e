/* log_time.c: log time, its offset to wall time, and the expiry of keys. See storages.h. */
#include "storages/core/cluster/cut_state.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/keyspace/key_change.h"
#include "storages/core/keyspace/script_clock.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"

int64_t storages_now_ms(const struct storages *storages) {
    return storages->now_ms;
}

void storages_set_now(struct storages *storages, int64_t now_ms) {
    if (now_ms > storages->now_ms) storages->now_ms = now_ms;
}

int64_t storages_offset_ms(const struct storages *storages) {
    return storages->offset_ms;
}

static int64_t add_saturating(int64_t a, int64_t b) {
    int64_t sum;
    if (!__builtin_add_overflow(a, b, &sum)) return sum;
    return b < 0 ? INT64_MIN : INT64_MAX;
}

int64_t storages_wall_ms(const struct storages *storages, struct deadline deadline) {
    return deadline.is_date ? deadline.at_ms : add_saturating(deadline.at_ms, storages->offset_ms);
}

int64_t storages_log_ms(const struct storages *storages, struct deadline deadline) {
    return deadline.is_date ? add_saturating(deadline.at_ms, -storages->offset_ms) : deadline.at_ms;
}

/* While a source is followed, keys and fields stay after they are due. They are visible again if
 * wall time falls below their expiry, which observers cannot notice by themselves. */
static void announce_revived_keys(struct storages *storages, int64_t wall_before_ms) {
    for (unsigned db = 0; db < storages->databases_allocated; db++) {
        const struct database *database = &storages->databases[db];
        const struct item *key = deadlines_first(&database->dates);
        const struct deadline_heap *fields = &database->fields.heaps[true];
        if ((key != NULL && item_expiry(key)->deadline_ms <= wall_before_ms) ||
            (fields->count > 0 &&
             deadline_of_rank(deadline_heap_at(fields, 0).rank) <= wall_before_ms))
            keyspace_announce(storages,
                              &(struct key_change){.cause = CHANGE_RELOAD, .db = (uint8_t)db});
    }
}

bool storages_set_offset(struct storages *storages, int64_t offset_ms, uint64_t max) {
    (void)storages_expire(storages, max);
    bool may_fall = storages->pause.mode == PAUSE_NONE &&
                    storages_next_deadline_ms(storages) > storages->now_ms;
    bool falls = offset_ms < storages->offset_ms;
    if (falls && !may_fall) return false;
    if (falls)
        announce_revived_keys(storages, add_saturating(storages->now_ms, storages->offset_ms));
    storages->offset_changes += offset_ms != storages->offset_ms;
    storages->offset_ms = offset_ms;
    if (falls) script_clock_follow_step_back(storages);
    /* A frozen key that has expired here would be alive in its copy. */
    if (falls) shard_state_void_copy(storages->shards);
    storages_mix_digest(storages, (uint64_t)offset_ms);
    return true;
}

/* Of the databases in the set: the first key to expire of that one whose deadline is the
 * earliest, the lowest of several; or NULL. */
static struct item *first_to_expire(const struct storages *storages, struct database_set databases,
                                    bool is_date, uint8_t *of) {
    struct item *first = NULL;
    for (uint8_t db; database_set_pop(&databases, &db);) {
        const struct database *database = &storages->databases[db];
        struct item *item = deadlines_first(is_date ? &database->dates : &database->spans);
        if (item == NULL) continue;
        if (first != NULL && item_expiry(item)->deadline_ms >= item_expiry(first)->deadline_ms)
            continue;
        first = item;
        *of = db;
    }
    return first;
}

/* A pause keeps the replication offset still, and so does a change of roles with a source. */
static bool tends_effects(const struct storages *storages) {
    return effects_are_on(storages) && storages->pause.mode == PAUSE_NONE &&
           !source_is_followed(&storages->source);
}

int64_t storages_effects_deadline_ms(const struct storages *storages) {
    return tends_effects(storages) ? effects_next_deadline_ms(&storages->effects) : INT64_MAX;
}

/* All spans that are due come before all dates. */
uint64_t storages_expire(struct storages *storages, uint64_t max) {
    uint64_t expired = 0, began = storages->work.done;
    if (UNLIKELY(storages->is_waited_for)) waiters_time_out(storages->waiters, storages->now_ms);
    if (UNLIKELY(storages->pause.mode != PAUSE_NONE))
        cut_tend_pause(storages->cuts, &storages->pause, storages->now_ms);
    if (UNLIKELY(storages->pause.mode != PAUSE_NONE || storages_is_copy(storages))) max = 0;
    for (; expired < max; expired++) {
        uint8_t db = 0;
        struct item *item = first_to_expire(storages, storages->spanned, false, &db);
        if (item == NULL || storages_log_ms(storages, item_deadline(item)) > storages->now_ms)
            item = first_to_expire(storages, storages->dated, true, &db);
        if (item == NULL || storages_log_ms(storages, item_deadline(item)) > storages->now_ms)
            break;
        keyspace_expire_item(storages, db, item);
        if (changes_are_tracked(storages) && !changes_commit_expiry(storages, began))
            max = expired + 1;
    }
    storages->statistics.expired_keys_active += expired;
    if (UNLIKELY(expired == max) && max > 0) storages->statistics.expiry_limit_hits++;
    expired += field_schedule_expire(storages, max - expired);
    storages_unit_end(storages);
    if (tends_effects(storages)) effects_tend(&storages->effects);
    return expired;
}

int64_t storages_next_expiry_ms(const struct storages *storages) {
    if (database_set_is_empty(&storages->spanned) && database_set_is_empty(&storages->dated))
        return field_schedule_next_ms(storages);
    uint8_t db;
    const struct item *span = first_to_expire(storages, storages->spanned, false, &db);
    const struct item *date = first_to_expire(storages, storages->dated, true, &db);
    int64_t span_ms = span == NULL ? INT64_MAX : item_expiry(span)->deadline_ms;
    int64_t date_ms = date == NULL ? INT64_MAX : storages_log_ms(storages, item_deadline(date));
    int64_t field_ms = field_schedule_next_ms(storages);
    if (field_ms < span_ms) span_ms = field_ms;
    return span_ms < date_ms ? span_ms : date_ms;
}

/* Samples evenly, because the overdue keys are near the top of the heap. */
static double estimate_overdue(const struct storages *storages, const struct deadlines *deadlines,
                               int64_t present_ms) {
    enum { SAMPLES_MAX = 64 };
    const struct item *first = deadlines_first(deadlines);
    if (first == NULL || storages_log_ms(storages, item_deadline(first)) > present_ms) return 0;
    uint64_t count = deadlines->heap.count, overdue = 0;
    uint64_t samples = count < SAMPLES_MAX ? count : SAMPLES_MAX;
    for (uint64_t i = 0; i < samples; i++) {
        const struct item *item =
            deadlines_at(deadlines, (uint32_t)((2 * i + 1) * count / (2 * samples)));
        overdue += storages_log_ms(storages, item_deadline(item)) <= present_ms;
    }
    return (double)(overdue * count) / (double)samples;
}

struct keyspace_figures storages_keyspace_figures(const struct storages *storages,
                                                  int64_t present_ms) {
    double overdue = 0, count = 0;
    for (unsigned db = 0; db < storages->databases_allocated; db++) {
        const struct database *database = &storages->databases[db];
        overdue += estimate_overdue(storages, &database->spans, present_ms) +
                   estimate_overdue(storages, &database->dates, present_ms);
        count += (double)database->spans.heap.count + database->dates.heap.count;
    }
    return (struct keyspace_figures){.overdue_percent = count == 0 ? 0 : 100 * overdue / count,
                                     .loaded_keys = storages->loaded_keys,
                                     .lru_clock = storages->access.clock_s & KEY_USAGE_MASK};
}

int64_t storages_next_tick_ms(const struct storages *storages, int64_t expiry_ms) {
    int64_t wait_ms = waiters_next_deadline_ms(storages->waiters);
    const struct pause *pause = &storages->pause;
    if (UNLIKELY(pause->mode != PAUSE_NONE)) /* No key expires meanwhile. */
        return pause->until_ms < wait_ms ? pause->until_ms : wait_ms;
    if (UNLIKELY(storages_is_copy(storages))) return wait_ms; /* Nor does one here. */
    int64_t effects_ms = storages_effects_deadline_ms(storages);
    if (effects_ms < wait_ms) wait_ms = effects_ms;
    return wait_ms < expiry_ms ? wait_ms : expiry_ms;
}

int64_t storages_next_deadline_ms(const struct storages *storages) {
    return storages_next_tick_ms(storages, storages_next_expiry_ms(storages));
}
