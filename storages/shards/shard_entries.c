/* shard_entries.c: see shard_entries.h. The entries that move slots are in shard_steps.c. */
#include "storages/shards/shard_entries.h"
#include "storages/shards/balance_entries.h"

#include "base/hash.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/search/schema/schema_set.h"
#include "storages/shards/catalog_copies.h"
#include "storages/shards/catalog_invitations.h"
#include "storages/shards/claim_steps.h"
#include "storages/shards/cut_entry.h"
#include "storages/shards/shard_disputes.h"
#include "storages/shards/shard_recovery.h"
#include "storages/shards/shard_report.h"
#include "storages/shards/shard_steps.h"

/* A feed's stream is a key of one slot, but records the changes of all slots. A query needs the
 * keys of all slots. */
const char *shards_obstacle(const struct storages *storages) {
    if (storages->level < LEVEL_OF_SHARDS) return "has a node that is older than 0.12";
    if (storages->settings.cluster_enabled == 0) return "has cluster support disabled";
    if (storages->restore.phase != RESTORE_NONE) return "has a restore that has not finished";
    if (storages->feeds.count > 0) return "has a change feed: remove it with RAFT FEED DROP";
    if (schemas_count(storages) > 0) return "has a search index: remove it with FT.DROPINDEX";
    return NULL;
}

void shards_adopt_defaults(struct storages *storages) {
    if (storages->level >= LEVEL_OF_STRICT_SCRIPTS &&
        storages->settings.strict_scripts == STRICT_SCRIPTS_AUTO)
        storages->settings.strict_scripts = STRICT_SCRIPTS_YES;
}

/* --- the shards ------------------------------------------------------------------------------- */

static void apply_found(const struct shard_apply *apply, struct wire *wire) {
    struct storages *storages = apply->storages;
    struct shard_id cluster, self;
    wire_copy(wire, &cluster, sizeof(cluster));
    wire_copy(wire, &self, sizeof(self));
    if (!wire_is_complete(wire) || storages->shards != NULL || shards_obstacle(storages) != NULL)
        return;
    shards_adopt_defaults(storages);
    storages->shards = shard_state_create(&cluster, &self);
    shards_assign(storages->shards, (struct slot_range){0, SLOT_COUNT - 1}, SHARD_SELF,
                  EPOCH_FIRST);
}

static void apply_report(const struct shard_apply *apply, struct wire *wire) {
    struct shard_report report;
    wire_require(wire, shard_report_read(wire_take(wire, wire->rest.size), &report));
    if (wire_is_complete(wire)) shard_report_merge(apply, &report);
}

static uint8_t read_shard(const struct shard_state *state, struct wire *wire) {
    struct shard_id id;
    wire_copy(wire, &id, sizeof(id));
    return shard_state_find(state, &id);
}

static void apply_health(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = apply->storages->shards;
    uint8_t index = read_shard(state, wire);
    bool is_unreachable = wire_u8(wire) != 0;
    if (wire_is_complete(wire) && index != SHARD_NOBODY && index != SHARD_SELF)
        state->records[index].is_unreachable = is_unreachable;
}

/* Evictions count for the last job that has brought keys to that shard. Its status arrives late, so
 * that includes a job that has just ended. */
static void count_evictions(struct storages *storages, const struct shard_record *target,
                            uint64_t evicted_keys) {
    const int64_t delay_ms = 5000;
    struct shard_state *state = storages->shards;
    if (!target->status.is_known || evicted_keys <= target->status.evicted_keys) return;
    int64_t now_ms =
        storages_wall_ms(storages, (struct deadline){.at_ms = storages_now_ms(storages)});
    for (uint32_t i = state->job_count; i-- > 0;) {
        struct shard_job *job = &state->jobs[i];
        if (job->moved_keys == 0 || !shard_id_equal(&job->target, &target->id)) continue;
        if (job->may_evict && (shard_job_is_open(job) || job->updated_ms >= now_ms - delay_ms))
            job->evicted_keys += evicted_keys - target->status.evicted_keys;
        return;
    }
}

static void apply_status(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = apply->storages->shards;
    uint8_t index = read_shard(state, wire);
    struct shard_status status;
    wire_require(wire, apply->storages->level >= LEVEL_OF_SHARD_STATUS);
    wire_require(wire, shard_status_read(wire_sized(wire), &status));
    if (!wire_is_complete(wire) || index == SHARD_NOBODY) return;
    count_evictions(apply->storages, &state->records[index], status.evicted_keys);
    state->records[index].status = status;
}

static void apply_share(const struct shard_apply *apply, struct wire *wire) {
    uint64_t hash = wire_u64(wire);
    wire_require(wire, apply->storages->level >= LEVEL_OF_CATALOG);
    if (wire_is_complete(wire)) catalog_begin_sharing(apply->storages, apply->registry, hash);
}

static void apply_invite(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = apply->storages->shards;
    uint8_t index = read_shard(state, wire);
    uint64_t invitation = wire_u64(wire);
    wire_require(wire, apply->storages->level >= LEVEL_OF_INVITATIONS);
    if (wire_is_complete(wire) && index != SHARD_NOBODY) catalog_invite(state, index, invitation);
}

static void apply_inherit(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = apply->storages->shards;
    uint8_t index = read_shard(state, wire);
    if (!wire_is_complete(wire) || !shards_is_heir_of(state, index)) return;
    /* The leader repeats this entry as long as the lost shard has slots. */
    if (apply->storages->level >= LEVEL_OF_RECOVERY && !shards_delete_foreign_keys(apply->storages))
        return;
    claims_inherit(state, index);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (state->owners[slot] != index) continue;
        state->owners[slot] = SHARD_SELF;
        state->epochs[slot] += EPOCHS_PER_INHERITANCE;
    }
    /* It may have been forgotten while it had no slots. */
    if (shard_is_forgotten(&state->records[SHARD_SELF])) state->records[SHARD_SELF].standing++;
}

/* --- dispatch --------------------------------------------------------------------------------- */

/* clang-format off */
static void (*const appliers[])(const struct shard_apply *, struct wire *) = {
    [SHARD_ENTRY_FOUND] = apply_found,
    [SHARD_ENTRY_REPORT] = apply_report,
    [SHARD_ENTRY_HEALTH] = apply_health,
    [SHARD_ENTRY_INHERIT] = apply_inherit,
    [SHARD_ENTRY_FREEZE] = shard_step_freeze,
    [SHARD_ENTRY_GIVE] = shard_step_give,
    [SHARD_ENTRY_ABORT] = shard_step_abort,
    [SHARD_ENTRY_DONE] = shard_step_done,
    [SHARD_ENTRY_FAIL] = shard_step_fail,
    [SHARD_ENTRY_PIECE] = shard_step_piece,
    [SHARD_ENTRY_TAKE] = shard_step_take,
    [SHARD_ENTRY_DROP] = shard_step_drop,
    [SHARD_ENTRY_STATUS] = apply_status,
    [SHARD_ENTRY_SHARE] = apply_share,
    [SHARD_ENTRY_INVITE] = apply_invite,
    [SHARD_ENTRY_GOAL] = balance_apply_goal,
    [SHARD_ENTRY_ORDER] = balance_apply_order,
    [SHARD_ENTRY_RECALL] = balance_apply_recall,
    [SHARD_ENTRY_CLAIM] = claims_apply_claim,
    [SHARD_ENTRY_CLAIM_PROBLEM] = claims_apply_problem,
    [SHARD_ENTRY_DISCARD] = claims_apply_discard,
    [SHARD_ENTRY_ADOPT] = shard_dispute_adopt,
    [SHARD_ENTRY_YIELD] = shard_dispute_yield,
};
/* clang-format on */

bool shard_entry_apply(const struct shard_apply *apply, struct bytes body) {
    struct storages *storages = apply->storages;
    struct wire wire = {.rest = body};
    uint8_t kind = wire_u8(&wire);
    if (kind == SHARD_ENTRY_CUT) return cut_entry_apply(apply, wire.rest);
    if (kind >= COUNT_OF(appliers) || appliers[kind] == NULL) return false;
    /* Cluster mode may have been turned off since the entry was proposed. */
    if (storages->shards == NULL && kind != SHARD_ENTRY_FOUND) return true;
    appliers[kind](apply, &wire);
    if (!wire_is_complete(&wire)) return false;
    struct shard_state *state = storages->shards;
    if (state == NULL) return true;
    storages_unit_end(storages);
    shard_state_update_statuses(state);
    storages_mix_digest(storages, hash_chain(kind, state->step.phase));
    return true;
}
