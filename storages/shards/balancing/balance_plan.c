/* balance_plan.c: see balance_plan.h. */
#include "storages/shards/balancing/balance_plan.h"

#include <stdio.h>

#include "storages/core/cluster/shard_planted.h"

enum { NO_MEMBER = SHARDS_MAX, SLACK_SHARE = 100 };

static uint64_t smaller(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

static uint64_t larger(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}

static uint64_t excess_over(uint64_t a, uint64_t b) {
    return a > b ? a - b : 0;
}

static const struct shard_figures *figures_of(const struct balance_goal *goal,
                                              const struct balance_cluster *cluster,
                                              uint32_t member) {
    const struct balance_shard *shard = balance_find_shard(cluster, &goal->members[member].id);
    CHECK(shard != NULL);
    return &shard->status->figures;
}

/* --- room ------------------------------------------------------------------------------------- */

static struct slot_load total_of(const struct balance_cluster *cluster) {
    struct slot_load total = {0};
    for (uint32_t i = 0; i < cluster->count; i++) {
        total.keys += cluster->shards[i].status->figures.data.keys;
        total.bytes += cluster->shards[i].status->figures.data.bytes;
    }
    return total;
}

/* The memory for 100 bytes of this data: what a target expects (src/replica/shards/admission.c),
 * and a margin for the staged bytes and for its clients. */
static uint64_t memory_percent(struct slot_load total) {
    const uint64_t table_bytes_per_key = 16, percent_min = 140, percent_max = 210;
    uint64_t bytes_per_key = total.bytes / larger(total.keys, 1);
    return smaller(percent_min + 100 * table_bytes_per_key / larger(bytes_per_key, 1), percent_max);
}

/* Only a drain with EVICT relies on eviction. A rebalance would fill a small cache again and again.
 */
static uint64_t room_in_bytes(const struct balance_goal *goal, const struct shard_figures *figures,
                              uint64_t percent) {
    uint64_t room = figures->data.room;
    if (goal_count_draining(goal) == 0 || goal->spares_keys)
        room = smaller(room, shard_free_memory(&figures->condition));
    return room * 100 / percent;
}

/* The keys need at least their logical size, so this never refuses a drain that would fit. If one
 * turns out not to, the check fails in a later round, or the target refuses a step. */
static bool would_evict(const struct balance_goal *goal, const struct balance_cluster *cluster,
                        char reason[static SHARD_REASON_SIZE]) {
    uint64_t needed = 0, free_bytes = 0;
    for (uint32_t i = 0; i < goal->member_count; i++) {
        const struct shard_figures *figures = figures_of(goal, cluster, i);
        if (goal->members[i].is_draining)
            needed += figures->data.bytes;
        else
            free_bytes += shard_free_memory(&figures->condition);
    }
    if (needed <= free_bytes) return false;
    (void)snprintf(reason, SHARD_REASON_SIZE,
                   "the data will not fit: the keys to move have %llu bytes, and the remaining "
                   "shards would evict keys after %llu. "
                   "Raise their maxmemory, or accept the loss with CLUSTER DRAIN id EVICT",
                   (unsigned long long)needed, (unsigned long long)free_bytes);
    return true;
}

bool balance_lacks_room(const struct balance_goal *goal, const struct balance_cluster *cluster,
                        char reason[static SHARD_REASON_SIZE]) {
    uint64_t percent = memory_percent(total_of(cluster)), needed = 0, room = 0;
    for (uint32_t i = 0; i < goal->member_count; i++) {
        const struct shard_data *data = &figures_of(goal, cluster, i)->data;
        if (goal->members[i].is_draining)
            needed += data->bytes * percent / 100;
        else
            room += data->room;
    }
    if (needed <= room) return goal->spares_keys && would_evict(goal, cluster, reason);
    (void)snprintf(reason, SHARD_REASON_SIZE,
                   "the keys to move need about %llu bytes of memory, and the remaining shards "
                   "have room for %llu: raise their memory limit, or delete keys",
                   (unsigned long long)needed, (unsigned long long)room);
    return true;
}

/* --- shares ----------------------------------------------------------------------------------- */

/* A member in the goal's measure. One that stays should end with `share`. */
struct standing {
    uint64_t load, least, most, share;
};

struct survey {
    const struct balance_goal *goal;
    struct standing at[SHARDS_MAX];
    uint64_t total; /* to be divided among those that stay */
    uint64_t slack;
};

static bool stays(const struct survey *survey, uint32_t member) {
    return !survey->goal->members[member].is_draining;
}

/* The order in which members get a spare slot, and win a tie. Slots move from the top, so this one
 * gives new shards the ascending ranges that Redis Cluster's tools would give them. */
static uint32_t member_at(const struct survey *survey, uint32_t place) {
    return survey->goal->is_by_slots ? survey->goal->member_count - 1 - place : place;
}

/* No shard can be lighter than the largest slot, wherever that is. */
static struct standing standing_of(const struct balance_goal *goal, uint32_t index,
                                   const struct shard_figures *figures, uint64_t percent) {
    const struct shard_data *data = &figures->data;
    const struct goal_member *member = &goal->members[index];
    bool is_by_bytes = goal->measure == MEASURE_BYTES;
    struct standing standing = {.load = is_by_bytes ? data->bytes : data->slots};
    standing.least = standing.most = standing.load;
    if (goal->rebalances && !member->is_exhausted)
        standing.least = is_by_bytes ? smaller(data->largest_slot_bytes, data->bytes) : 0;
    if (!member->is_full)
        standing.most += is_by_bytes ? room_in_bytes(goal, figures, percent) : SLOT_COUNT;
    return standing;
}

static uint64_t share_at(const struct standing *standing, uint64_t level) {
    return smaller(larger(level, standing->least), standing->most);
}

static uint64_t sum_at(const struct survey *survey, uint64_t level) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < survey->goal->member_count; i++)
        if (stays(survey, i)) sum += share_at(&survey->at[i], level);
    return sum;
}

/* Every shard that stays gets the same share, as far as its limits allow. */
static void divide(struct survey *survey) {
    uint64_t level = 0;
    for (uint64_t above = survey->total + 1; above - level > 1;) {
        uint64_t middle = level + (above - level) / 2;
        if (sum_at(survey, middle) <= survey->total)
            level = middle;
        else
            above = middle;
    }
    uint64_t rest = survey->total - sum_at(survey, level);
    for (uint32_t i = 0; i < survey->goal->member_count; i++) {
        struct standing *standing = &survey->at[member_at(survey, i)];
        if (!stays(survey, member_at(survey, i))) continue;
        standing->share = share_at(standing, level + (rest > 0));
        rest -= standing->share - share_at(standing, level);
    }
    survey->slack = survey->goal->measure == MEASURE_BYTES ? level / SLACK_SHARE : 0;
}

static void make_survey(const struct balance_goal *goal, const struct balance_cluster *cluster,
                        struct survey *survey) {
    *survey = (struct survey){.goal = goal};
    uint64_t percent = memory_percent(total_of(cluster));
    for (uint32_t i = 0; i < goal->member_count; i++) {
        survey->at[i] = standing_of(goal, i, figures_of(goal, cluster, i), percent);
        if (stays(survey, i) || !goal->members[i].is_exhausted) survey->total += survey->at[i].load;
    }
    divide(survey);
}

/* --- choosing members ------------------------------------------------------------------------- */

typedef bool member_filter(const struct survey *survey, uint32_t member);

static bool has_room(const struct survey *survey, uint32_t member) {
    return stays(survey, member) && survey->at[member].most > survey->at[member].load;
}

static bool wants_more(const struct survey *survey, uint32_t member) {
    const struct standing *standing = &survey->at[member];
    return stays(survey, member) && standing->share > standing->load &&
           standing->most - standing->load > survey->slack;
}

static bool has_too_much(const struct survey *survey, uint32_t member) {
    return stays(survey, member) && survey->at[member].load > survey->at[member].share;
}

static bool can_drain(const struct survey *survey, uint32_t member) {
    return !stays(survey, member) && !survey->goal->members[member].is_exhausted;
}

static bool is_draining(const struct survey *survey, uint32_t member) {
    return !stays(survey, member);
}

enum extreme { EMPTIEST, FULLEST };

static uint32_t find(const struct survey *survey, enum extreme extreme, member_filter *qualifies) {
    uint32_t found = NO_MEMBER;
    for (uint32_t place = 0; place < survey->goal->member_count; place++) {
        uint32_t i = member_at(survey, place);
        if (!qualifies(survey, i)) continue;
        if (found == NO_MEMBER ||
            (extreme == FULLEST ? survey->at[i].load > survey->at[found].load
                                : survey->at[i].load < survey->at[found].load))
            found = i;
    }
    return found;
}

/* --- orders ----------------------------------------------------------------------------------- */

static void give_order(struct balance_goal *goal, struct goal_order order) {
    order.limit = smaller(order.limit, SHARD_FIGURE_MAX);
    order.slack = smaller(order.slack, SHARD_FIGURE_MAX);
    order.amount = smaller(larger(order.amount, larger(order.slack, 1)), order.limit);
    goal->order = order;
    goal->state = GOAL_MOVING;
}

/* Ends the goal, and names the largest slot of that member. */
static void blame_slot(struct balance_goal *goal, const struct balance_cluster *cluster,
                       uint32_t member, enum goal_state end) {
    const struct shard_data *data = &figures_of(goal, cluster, member)->data;
    if (cluster->is_home_pinned && data->largest_slot == 0 && data->largest_slot_bytes > 0) {
        goal_end(goal, end, "the databases above 0 can't move: they have %llu bytes on shard %s",
                 (unsigned long long)cluster->pinned_bytes,
                 shard_name_of(&goal->members[member].id).text);
        return;
    }
    bool is_oversized = data->largest_slot_bytes > cluster->slot_bytes_max;
    goal_end(goal, end, "%s: slot %u of shard %s has %llu bytes",
             is_oversized         ? "a slot is larger than cluster-migration-max-slot-size"
             : end == GOAL_UNEVEN ? "no further slot can be moved to narrow the difference"
                                  : "a slot does not fit into any other shard",
             data->largest_slot, shard_name_of(&goal->members[member].id).text,
             (unsigned long long)data->largest_slot_bytes);
}

static void plan_drain(struct balance_goal *goal, const struct balance_cluster *cluster,
                       const struct survey *survey) {
    uint32_t source = find(survey, FULLEST, can_drain), target = find(survey, EMPTIEST, has_room);
    if (source != NO_MEMBER && target == NO_MEMBER && survey->at[source].load == 0)
        target = find(survey, EMPTIEST, stays);
    if (source == NO_MEMBER || target == NO_MEMBER) {
        blame_slot(goal, cluster, find(survey, FULLEST, is_draining), GOAL_FAILED);
        return;
    }
    /* The emptiest may be almost out of memory. */
    uint32_t wanting = find(survey, EMPTIEST, wants_more);
    if (wanting != NO_MEMBER) target = wanting;
    const struct standing *to = &survey->at[target];
    struct goal_order order = {(uint8_t)source, (uint8_t)target, excess_over(to->share, to->load),
                               survey->slack, to->most - to->load};
    /* Also the keys that are written meanwhile. */
    if (order.amount + order.slack >= survey->at[source].load) order.amount = order.limit;
    give_order(goal, order);
}

/* Whether two loads differ by at most this part of the spread that the goal allows. */
static bool are_close(const struct balance_goal *goal, uint64_t high, uint64_t low, uint64_t part) {
    if (goal->measure == MEASURE_SLOTS) return high <= low + 1;
    return excess_over(high, low) * 100 * part <= high * BALANCE_SPREAD_PERCENT;
}

static bool is_reached(const struct survey *survey) {
    return !survey->goal->rebalances ||
           are_close(survey->goal, survey->at[find(survey, FULLEST, stays)].load,
                     survey->at[find(survey, EMPTIEST, stays)].load, 1);
}

static void plan_rebalance(struct balance_goal *goal, const struct balance_cluster *cluster,
                           const struct survey *survey) {
    const struct standing *at = survey->at;
    uint32_t fullest = find(survey, FULLEST, stays), emptiest = find(survey, EMPTIEST, stays);
    uint32_t source = find(survey, FULLEST, has_too_much);
    uint32_t target = find(survey, EMPTIEST, wants_more);
    if (is_reached(survey)) {
        goal_end(goal, GOAL_DONE, "%s", "");
    } else if (source != NO_MEMBER && target != NO_MEMBER &&
               !are_close(goal, at[source].load, at[target].load, 2)) {
        const struct standing *from = &at[source], *to = &at[target];
        uint64_t narrowing_max = excess_over(from->load - to->load, survey->slack + 1);
        give_order(goal,
                   (struct goal_order){(uint8_t)source, (uint8_t)target,
                                       smaller(from->load - from->share, to->share - to->load),
                                       survey->slack, smaller(narrowing_max, to->most - to->load)});
    } else if (at[emptiest].most - at[emptiest].load <= survey->slack) {
        goal_end(goal, GOAL_UNEVEN, "shard %s has no room for more keys: raise its memory limit",
                 shard_name_of(&goal->members[emptiest].id).text);
    } else {
        blame_slot(goal, cluster, fullest, GOAL_UNEVEN);
    }
}

/* --- a round of measuring --------------------------------------------------------------------- */

/* The map has to agree, because a status is known a little earlier than the map of its report. */
static bool is_measured(const struct balance_goal *goal, const struct balance_cluster *cluster) {
    for (uint32_t i = 0; i < cluster->count; i++) {
        const struct shard_figures *figures = &cluster->shards[i].status->figures;
        if (INJECTED(cluster->planted, SHARD_PLANTED_STALE_MEASURES)) continue;
        if (catalog_version_compare(figures->round.measured, goal->round) != 0 ||
            figures->data.slots != cluster->shards[i].slots)
            return false;
    }
    return true;
}

static bool remove_drained(struct balance_goal *goal, const struct balance_cluster *cluster,
                           struct shard_id *drained) {
    for (uint32_t i = 0; i < goal->member_count; i++) {
        if (!goal->members[i].is_draining) continue;
        const struct shard_data *data = &figures_of(goal, cluster, i)->data;
        if (goal->jobs > 0 && data->slots > 0 &&
            INJECTED(cluster->planted, SHARD_PLANTED_DRAIN_ENDS_EARLY)) {
            goal->members[i].is_draining = false;
            return true;
        }
        if (data->slots > 0) continue;
        *drained = goal->members[i].id;
        goal->member_count--;
        memmove(&goal->members[i], &goal->members[i + 1],
                (goal->member_count - i) * sizeof(struct goal_member));
        return true;
    }
    return false;
}

/* Slots that have moved cannot return, so a goal keeps its measure. If the data has gone, a new
 * goal spreads the slots. That one stays with them, whatever is written meanwhile. */
static void choose_measure(struct balance_goal *goal, const struct balance_cluster *cluster) {
    uint32_t staying = goal->member_count - goal_count_draining(goal);
    uint64_t movable_bytes = excess_over(total_of(cluster).bytes, cluster->pinned_bytes);
    bool is_sparse = movable_bytes / staying < larger(cluster->sparse_bytes, 1);
    if (goal->measure == MEASURE_BYTES && is_sparse) goal_renew(goal);
    if (goal->measure != MEASURE_UNDECIDED) return;
    goal->measure = is_sparse || goal->is_by_slots ? MEASURE_SLOTS : MEASURE_BYTES;
    goal->epoch = cluster->highest_epoch + 1;
}

static bool end_measuring(struct balance_goal *goal, const struct balance_cluster *cluster,
                          struct shard_id *drained) {
    char reason[SHARD_REASON_SIZE];
    if (balance_is_obstructed(goal, cluster, reason) || !is_measured(goal, cluster)) return false;
    balance_count_evictions(goal, cluster);
    if (goal_count_draining(goal) == goal->member_count) {
        goal_end(goal, GOAL_FAILED, "no other shard is left to take the slots");
        return true;
    }
    if (remove_drained(goal, cluster, drained)) return true;
    if (balance_drains_pinned(goal, cluster, reason) || balance_lacks_room(goal, cluster, reason)) {
        goal_end(goal, GOAL_FAILED, "%s", reason);
        return true;
    }
    choose_measure(goal, cluster);
    struct survey survey;
    make_survey(goal, cluster, &survey);
    if (goal_count_draining(goal) > 0)
        plan_drain(goal, cluster, &survey);
    else
        plan_rebalance(goal, cluster, &survey);
    return true;
}

void balance_forecast(struct balance_goal *goal, const struct balance_cluster *cluster,
                      uint64_t shares[static SHARDS_MAX]) {
    struct survey survey;
    if (goal_count_draining(goal) == goal->member_count) return;
    choose_measure(goal, cluster);
    make_survey(goal, cluster, &survey);
    bool moves = goal_count_draining(goal) > 0 || !is_reached(&survey);
    for (uint32_t i = 0; i < goal->member_count; i++)
        shares[i] = moves ? survey.at[i].share : survey.at[i].load;
}

/* --- a round of moving ------------------------------------------------------------------------ */

/* The same order must not be given again, so one of its two shards is left out from now on. */
static void note_empty_order(struct balance_goal *goal, const struct balance_cluster *cluster) {
    const struct goal_order *order = &goal->order;
    const struct shard_data *from = &figures_of(goal, cluster, order->source)->data;
    const struct shard_figures *to = figures_of(goal, cluster, order->target);
    uint64_t room = room_in_bytes(goal, to, memory_percent(total_of(cluster)));
    struct goal_member *target = &goal->members[order->target];
    if (goal->measure == MEASURE_BYTES && !target->is_full &&
        room < smaller(from->largest_slot_bytes, cluster->slot_bytes_max))
        target->is_full = true;
    else
        goal->members[order->source].is_exhausted = true;
}

static bool end_moving(struct balance_goal *goal, const struct balance_cluster *cluster) {
    const struct shard_figures *figures = figures_of(goal, cluster, goal->order.source);
    const struct shard_round *round = &figures->round;
    struct shard_name source = shard_name_of(&goal->members[goal->order.source].id);
    if (catalog_version_compare(round->order, goal->round) != 0 || round->result == ORDER_RUNNING)
        return false;
    balance_count_evictions(goal, cluster);
    if (round->result == ORDER_EMPTY) note_empty_order(goal, cluster);
    goal->jobs += round->result != ORDER_EMPTY;
    goal->moved_slots += round->moved_slots;
    goal->moved_bytes += round->moved_bytes;
    if (round->moved_slots > 0) goal->failures = 0;
    if (round->result == ORDER_FAILED && round->moved_slots == 0) goal->failures++;
    goal->state = GOAL_MEASURING;
    goal->order = (struct goal_order){0};
    if (round->result == ORDER_CANCELLED)
        goal_end(goal, GOAL_CANCELLED, "its job was cancelled on shard %s", source.text);
    else if (goal->failures >= BALANCE_FAILURES_MAX)
        goal_end(goal, GOAL_FAILED, "%d jobs failed, the last on shard %s: %s",
                 BALANCE_FAILURES_MAX, source.text, figures->migrations.failure);
    return true;
}

/* --- shards that come and go ------------------------------------------------------------------ */

/* A group that claims slots has none until its claim succeeds, so vacant slots postpone this. */
static bool may_rebalance_on_join(const struct balance_cluster *cluster) {
    char reason[SHARD_REASON_SIZE];
    for (uint32_t i = 0; i < cluster->count; i++)
        if (!cluster->shards[i].status->is_known) return false;
    return cluster->rebalances_on_join && cluster->unserved_slots == 0 &&
           !balance_is_unsupported(cluster, reason);
}

static bool has_empty_newcomer(const struct balance_goal *goal,
                               const struct balance_cluster *cluster) {
    for (uint32_t i = 0; i < cluster->count; i++)
        if (cluster->shards[i].slots == 0 && goal_find_member(goal, &cluster->shards[i].id) == NULL)
            return true;
    return false;
}

/* Slots that have moved may have to move again for other shards, so that makes a new goal. */
static bool follow_members(struct balance_goal *goal, const struct balance_cluster *cluster) {
    if (!goal_is_open(goal) && !may_rebalance_on_join(cluster)) return false;
    bool welcomes = cluster->rebalances_on_join && has_empty_newcomer(goal, cluster);
    if (!balance_update_members(goal, cluster)) return false;
    if (goal_is_open(goal) || welcomes) goal_renew(goal);
    goal->rebalances |= welcomes;
    return true;
}

bool balance_plan(struct balance_goal *goal, const struct balance_cluster *cluster,
                  struct shard_id *drained) {
    *drained = (struct shard_id){0};
    if (follow_members(goal, cluster)) return true;
    if (goal->state == GOAL_MEASURING) return end_measuring(goal, cluster, drained);
    return goal->state == GOAL_MOVING && end_moving(goal, cluster);
}
