/* admission.c: decides on the target's leader whether a step may come. After GIVE the source has no
 * keys left, so every reason to decline a step has to be found before READY. */
#include "src/replica/consensus/fullest_member.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"

static const struct import_finding go_on = {IMPORT_GO_ON, ""};
static const struct import_finding flushed = {IMPORT_REFUSED, "the target ran FLUSHALL or FLUSHDB"};
static const char too_little[] = "the target has too little memory on its smallest node";

/* --- flushes ---------------------------------------------------------------------------------- */

/* A cluster client flushes one shard after the other. Keys that moved in between would survive, so
 * a flush ends the jobs that began before it. The shards' clocks are unrelated, but durations can
 * be compared. */
static bool is_older_than_flush(struct replica *replica, uint64_t job_age_ms) {
    const uint64_t rounding_ms = 2;
    const struct shard_state *state = storages_shards(replica->storages);
    uint64_t since_ms = replica_present_ms(replica) - (uint64_t)state->flushed_ms;
    return state->flushes > 0 && job_age_ms > since_ms + rounding_ms;
}

/* After IMPORT_LATER the source sends a probe, which has the age of its job. */
static struct import_finding examine_flushes(struct replica *replica, uint8_t shard) {
    const struct shard_link *link = shards_link(replica, shard);
    if (link->probed_flushes == storages_shards(replica->storages)->flushes) return go_on;
    return link->was_probed ? flushed
                            : (struct import_finding){IMPORT_LATER, "the target has a new leader"};
}

/* A flush of all shards does not end a job. When the source applies it, that voids any older copy.
 */
static bool may_precede_flush(struct replica *replica, uint8_t shard) {
    if (storages_shards(replica->storages)->records[shard].import.is_flushed) return true;
    return catalog_flush_is_lacked(replica, shard) &&
           !INJECTED(replica->config.shards.planted_gateway, GATEWAY_PLANTED_KEY_SURVIVES_FLUSH);
}

/* --- memory ----------------------------------------------------------------------------------- */

/* What a step has yet to add, in bytes. */
struct need {
    uint64_t staged;  /* encoded keys that have not arrived */
    uint64_t decoded; /* keys that have not been inserted */
    uint64_t copy;    /* all encoded keys once more, to load a snapshot or for Redis replicas */
    uint64_t largest; /* the largest key, once that is known */
};

/* A logical size omits the allocator's rounding and a part of the keyspace's tables. */
static uint64_t memory_of(struct slot_load load) {
    const uint64_t table_bytes_per_key = 16;
    const uint64_t bytes_max = (uint64_t)1 << 50; /* The size may come from the network. */
    uint64_t bytes = load.bytes < bytes_max ? load.bytes : bytes_max;
    return bytes + bytes / 4 + load.keys * table_bytes_per_key;
}

static struct need need_of_offer(uint64_t size, uint64_t logical_size) {
    return (struct need){size, memory_of((struct slot_load){.bytes = logical_size}), size};
}

/* Of the step that is staged, or whose first piece is in flight. */
static struct need need_of(struct replica *replica, uint8_t shard) {
    const struct shard_import *import = &storages_shards(replica->storages)->records[shard].import;
    const struct shard_link *link = shards_link(replica, shard);
    if (link->offer.step > import->step && link->import_index > replica->applied_index)
        return need_of_offer(link->offer.size, link->offer.memory);
    if (import->step == 0 || import->is_flushed) return (struct need){0};
    /* A new leader knows only the encoded size, until it gets a piece or has validated the keys. */
    struct slot_load load = {.bytes = link->offer.step == import->step ? link->offer.memory
                                                                       : import->size};
    bool is_validated = link->validated_step == import->step && link->validation.is_complete;
    if (is_validated) load = link->validation.load;
    uint64_t whole = memory_of(load), taken = memory_of(import->taken);
    return (struct need){.staged = import->size - import->keys.size,
                         .decoded = whole > taken ? whole - taken : 0,
                         .copy = import->size,
                         .largest = is_validated ? link->validation.largest_bytes : 0};
}

/* Staged bytes are also in the log's tail. The payload of a RESTORE for Redis replicas is made from
 * a copy of the value, in a buffer that doubles. */
static uint64_t peak_of(const struct replica *replica, struct need need) {
    enum { PAYLOAD_COPIES = 3 };
    uint64_t larger = need.decoded > need.copy ? need.decoded : need.copy;
    uint64_t effects = need.copy + PAYLOAD_COPIES * need.largest;
    return 2 * need.staged + larger + (effects_are_on(replica->storages) ? effects : 0);
}

/* NULL if there is memory for this. */
static const char *shortage_of(const struct replica *replica, struct need need) {
    const struct deferral *memory = &replica->deferral;
    if (peak_of(replica, need) > replica_entry_room(replica)) return too_little;
    if (!memory->is_limited) return NULL;
    int64_t room = memory->ceiling - storages_meter(replica->storages)->growth;
    int64_t bytes = (int64_t)(need.staged + need.decoded);
    /* A cache is always full, and evicts for the staged bytes as soon as they are there. */
    if (memory->evicts)
        return need.staged == 0 || bytes <= room ? NULL : "the target is above its maxmemory";
    if (need.decoded > 0) room -= memory->import_reserve;
    return bytes <= room ? NULL : "the target would exceed 90% of its maxmemory";
}

/* The ceiling of a cache is above its maxmemory, so it does not show where eviction begins. */
static bool would_evict(const struct replica *replica, struct need need) {
    const struct shard_config *config = &replica->config.shards;
    struct shard_condition condition = {0};
    if (!replica->deferral.is_limited || !replica->deferral.evicts || config->describe == NULL)
        return false;
    config->describe(config->context, &condition);
    return need.staged + need.decoded > shard_free_memory(&condition);
}

/* The steps of other sources have been promised their memory already. */
static struct import_finding examine_memory(struct replica *replica, uint8_t shard, struct need own,
                                            bool may_evict) {
    if (own.copy == CLAIM_STEP_SIZE) return go_on; /* The keys are here already. */
    struct need all = own;
    for (uint32_t i = 1; i < storages_shards(replica->storages)->record_count; i++) {
        if (i == shard) continue;
        struct need other = need_of(replica, (uint8_t)i);
        all.staged += other.staged;
        all.decoded += other.decoded;
        all.copy += other.copy;
        all.largest += other.largest;
    }
    bool is_unwanted = !may_evict && own.decoded > 0 && would_evict(replica, all);
    const char *shortage =
        is_unwanted
            ? "the target would have to evict keys: raise its maxmemory, or allow that with EVICT"
            : shortage_of(replica, all);
    if (shortage == NULL) return go_on;
    bool may_pass = all.copy > own.copy || storages_garbage(replica->storages) > 0 ||
                    (replica->deferral.is_limited && replica->deferral.evicts && !is_unwanted);
    return (struct import_finding){may_pass ? IMPORT_LATER : IMPORT_REFUSED, shortage};
}

/* --- the decisions ---------------------------------------------------------------------------- */

struct import_finding admission_of_offer(struct replica *replica, uint8_t shard,
                                         const struct shard_piece *piece, bool may_evict) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_link *link = shards_link(replica, shard);
    if (shard_is_forgotten(&state->records[SHARD_SELF]))
        return (struct import_finding){IMPORT_REFUSED, "the target shard has been forgotten"};
    if (storages_restore_state(replica->storages)->phase != RESTORE_NONE)
        return (struct import_finding){IMPORT_REFUSED, "the target is being restored"};
    if (piece->step == 0) {
        if (is_older_than_flush(replica, piece->job_age_ms)) return flushed;
        link->was_probed = true;
        link->probed_flushes = state->flushes;
    }
    if (storages_pause(replica->storages)->mode != PAUSE_NONE)
        return (struct import_finding){IMPORT_LATER, "the target's clients are paused"};
    if (journal_is_full(replica->journal))
        return (struct import_finding){IMPORT_LATER, "the target's disk is full"};
    struct import_finding finding = examine_flushes(replica, shard);
    if (piece->step == 0 || finding.verdict != IMPORT_GO_ON) return finding;
    const char *conflict = claiming_check_step(replica, piece->range, piece->size);
    if (conflict != NULL) return (struct import_finding){IMPORT_REFUSED, conflict};
    finding = examine_memory(replica, shard, need_of_offer(piece->size, piece->memory), may_evict);
    /* The source's next report frees an earlier step that is still staged. */
    if (finding.verdict == IMPORT_REFUSED && state->records[shard].import.step != 0)
        finding.verdict = IMPORT_LATER;
    return finding;
}

/* The buffer of a very large step grows once more, when clients may have taken its memory. */
struct import_finding admission_of_piece(struct replica *replica, uint8_t shard,
                                         const struct shard_piece *piece) {
    const struct shard_import *import = &storages_shards(replica->storages)->records[shard].import;
    bool grows =
        piece->step == import->step && piece->offset + piece->keys.size > import->keys.capacity;
    if (!grows || import->size <= replica_entry_room(replica)) return go_on;
    return (struct import_finding){IMPORT_LATER, too_little};
}

struct import_finding admission_of_staged(struct replica *replica, uint8_t shard) {
    struct import_finding finding = examine_flushes(replica, shard);
    if (finding.verdict != IMPORT_GO_ON) return finding;
    if (may_precede_flush(replica, shard))
        return (struct import_finding){IMPORT_LATER, "the keys may be older than a FLUSHALL"};
    return examine_memory(replica, shard, need_of(replica, shard), true);
}

static uint64_t peak_of_take(struct replica *replica, uint8_t shard) {
    struct need need = need_of(replica, shard);
    if (need.copy == CLAIM_STEP_SIZE || need.staged > 0) return 0;
    need.copy = need.copy < need.decoded ? need.copy : need.decoded;
    need.largest = need.largest < need.decoded ? need.largest : need.decoded;
    return peak_of(replica, need);
}

/* The slots are down until TAKE, so it may use the memory up to the state `exhausted`. */
bool admission_limit_take(struct replica *replica, uint8_t shard, uint64_t *intake_max) {
    uint64_t peak = peak_of_take(replica, shard);
    if (peak == 0 || replica_fullest_member(replica)->node == 0) return false;
    struct memory_gate gate = fullest_member_gate(replica);
    *intake_max = gate.intake + (uint64_t)gate.exhausted_room - peak / 3 * 2;
    return true;
}

/* Clients may have filled the memory since READY. The slots then stay down until there is room,
 * because a TAKE that does not fit would end every node, also at each restart. */
struct import_finding admission_of_take(struct replica *replica, uint8_t shard) {
    uint64_t intake = storages_meter(replica->storages)->intake, intake_max;
    bool fits = admission_limit_take(replica, shard, &intake_max)
                    ? (int64_t)(intake - intake_max) <= 0
                    : peak_of_take(replica, shard) <= replica_entry_room(replica);
    if (fits || INJECTED(replica->config.shards.planted, SHARD_PLANTED_TAKE_WITHOUT_ROOM))
        return go_on;
    return (struct import_finding){
        IMPORT_LATER, "the target has too little memory to take the slots: delete keys there"};
}
