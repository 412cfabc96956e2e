/* measuring.c: the leader measures its shard's data with passes over the keys (slot_census.h).
 *
 * A slow pass follows the writes, for the figures that operators see. A round of balancing asks for
 * a fast one. Between passes, the bytes are scaled by the number of keys. */
#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/key_usage.h"

enum {
    PORTION_BYTES_PER_KEY = 512, /* so that a portion has about 1,000 keys by default */
    PORTION_KEYS_MIN = 16,
    FAST_PAUSE_US = 500,
};

static uint64_t sum_over_databases(const struct replica *replica,
                                   uint64_t (*count)(const struct storages *, uint8_t)) {
    uint64_t sum = 0;
    for (unsigned db = 0; db < storages_database_count(replica->storages); db++)
        sum += count(replica->storages, (uint8_t)db);
    return sum;
}

static uint64_t changes_of(const struct replica *replica) {
    return replica->statistics.commands_changing + storages_db_size(replica->storages, 0);
}

static void begin_pass(struct replica *replica, struct catalog_version round) {
    struct shard_measuring *measuring = &replica->shard_links->measuring;
    slot_census_begin(&measuring->census, replica->storages);
    measuring->round = round;
    measuring->slots_moved = measuring_slots_moved(storages_shards(replica->storages));
    measuring->changes = changes_of(replica);
    measuring->began_us = replica->now.now_us;
    measuring->next_us = 0;
    measuring->is_running = true;
}

static void continue_pass(struct replica *replica, uint64_t pause_us) {
    struct shard_measuring *measuring = &replica->shard_links->measuring;
    const struct slot_census *census = &measuring->census;
    if (replica->now.now_us >= measuring->next_us) {
        uint32_t keys =
            replica->config.shards.portion_bytes / PORTION_BYTES_PER_KEY + PORTION_KEYS_MIN;
        measuring->is_running = !slot_census_continue(&measuring->census, replica->storages, keys);
        measuring->next_us = replica->now.now_us + pause_us;
    }
    /* Until the first pass is complete, its part stands for the whole. */
    if (!measuring->is_running || !measuring->has_result)
        measuring->result =
            (struct shard_data){.keys = census->visited,
                                .bytes = census->total_bytes,
                                .largest_slot = census->largest_slot,
                                .largest_slot_bytes = census->bytes[census->largest_slot]};
    if (!measuring->is_running) measuring->whole_bytes = census->whole_bytes;
    measuring->has_result |= !measuring->is_running;
}

void measuring_tend(struct replica *replica) {
    const struct shard_config *config = &replica->config.shards;
    struct shard_measuring *measuring = &replica->shard_links->measuring;
    bool is_stale = measuring->changes != changes_of(replica) &&
                    replica->now.now_us - measuring->began_us >= config->report_us;
    if (!measuring->is_running && (is_stale || !measuring->has_result))
        begin_pass(replica, (struct catalog_version){0});
    if (measuring->is_running) continue_pass(replica, config->retry_us / 4);
    if (!measuring->is_running) slot_census_clear(&measuring->census);
}

const uint64_t *measuring_for_round(struct replica *replica, struct catalog_version round) {
    struct shard_measuring *measuring = &replica->shard_links->measuring;
    if (catalog_version_compare(measuring->round, round) != 0 || measuring->census.bytes == NULL ||
        measuring->slots_moved != measuring_slots_moved(storages_shards(replica->storages)))
        begin_pass(replica, round);
    if (measuring->is_running) continue_pass(replica, FAST_PAUSE_US);
    if (!measuring->is_running) return measuring->census.bytes;
    shards_wake_at(replica, measuring->next_us);
    return NULL;
}

/* What admission.c would let in, if it came in small steps. A cache makes room by eviction. */
static uint64_t room_of(const struct replica *replica) {
    const struct deferral *memory = &replica->deferral;
    uint64_t room = replica_entry_room(replica);
    if (room > SHARD_FIGURE_MAX) room = SHARD_FIGURE_MAX;
    if (!memory->is_limited || memory->evicts) return room;
    int64_t left =
        memory->ceiling - storages_meter(replica->storages)->growth - memory->import_reserve;
    if (left <= 0) return 0;
    return (uint64_t)left < room ? (uint64_t)left : room;
}

/* A volatile policy evicts only keys with an expiry. Slots are a random sample, so the keys that
 * arrive should have the same share of those as the present ones, and the others must fit. */
static void limit_room_to_evictable(const struct replica *replica, uint64_t free_memory,
                                    struct shard_data *data) {
    const struct deferral *memory = &replica->deferral;
    if (!memory->is_limited || !memory->evicts ||
        !eviction_is_volatile(storages_settings(replica->storages)->maxmemory_policy))
        return;
    uint64_t expiring = sum_over_databases(replica, storages_db_expires);
    if (expiring > 0 && expiring >= data->keys) return;
    uint64_t reserve = (uint64_t)memory->import_reserve;
    uint64_t room = free_memory > reserve ? free_memory - reserve : 0;
    uint64_t per_mille = expiring == 0 ? 0 : expiring * 1000 / data->keys;
    room = (room * 1000 + data->bytes * per_mille) / (1000 - per_mille);
    if (room < data->room) data->room = room;
}

struct shard_data measuring_data(struct replica *replica, const struct shard_condition *condition) {
    struct shard_data data = shards_links(replica)->measuring.result;
    uint64_t keys = sum_over_databases(replica, storages_db_size);
    if (data.keys != 0 && data.keys != keys)
        data.bytes = data.bytes / data.keys * keys + data.bytes % data.keys * keys / data.keys;
    data.keys = keys;
    data.room = room_of(replica);
    limit_room_to_evictable(replica, shard_free_memory(condition), &data);
    data.slots = (uint16_t)shard_state_count_slots(storages_shards(replica->storages), SHARD_SELF);
    return data;
}
