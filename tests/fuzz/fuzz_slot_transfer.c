/* fuzz_slot_transfer: the keys of a step, as another shard sends them. The first byte chooses the
 * clocks and the settings. Whatever the bytes are, two nodes must insert the same, and what they
 * have inserted must be fit to move on. */
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/shards/whole_slots.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct slot_range most_slots = {100, SLOT_COUNT - 1};
static const int64_t times_ms[] = {0, 1000500, INT64_MAX, INT64_MIN};

static struct storages *create_node(uint64_t hash_seed, uint8_t choice) {
    struct storages *storages = storages_create(hash_seed);
    storages_raise_level(storages, LEVEL_OF_SHARDS);
    storages->settings.cluster_enabled = 1;
    if (choice & 0x10) {
        storages->settings.hash_max_listpack_entries = 1;
        storages->settings.list_max_listpack_size = 1;
    }
    storages_follow_settings(storages);
    storages_set_now(storages, choice & 0x20 ? (int64_t)1 << 46 : 1000);
    if (choice & 0x40)
        effects_begin(&storages->effects, 1, (struct effects_timing){.ping_ms = 1}, NULL);
    return storages;
}

static void check_moving_on(struct storages *storages, struct slot_load inserted) {
    struct buffer keys = {0};
    struct slot_load encoded = encode_slots(storages, most_slots, &keys);
    CHECK(encoded.keys == inserted.keys && encoded.bytes == inserted.bytes);
    CHECK(validate_slots(storages, most_slots, buffer_bytes(&keys)));
    CHECK(delete_slots(storages, most_slots).keys == inserted.keys);
    CHECK(storages_db_size(storages, 0) == 0);
    buffer_clear(&keys);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0) return 0;
    uint8_t choice = data[0];
    struct bytes keys = bytes_of(data + 1, size - 1);
    struct slot_moment given = {times_ms[choice & 3], times_ms[choice >> 2 & 3]};
    struct storages *leader = create_node(1, choice), *follower = create_node(2, choice);
    struct storages *other = create_node(3, (uint8_t)~choice);
    CHECK(validate_slots(leader, most_slots, keys) == validate_slots(other, most_slots, keys));

    struct slot_load inserted = insert_slots(leader, most_slots, keys, given);
    (void)insert_slots(follower, most_slots, keys, given);
    CHECK(storages_rolling_digest(leader) == storages_rolling_digest(follower));
    CHECK(storages_digest(leader) == storages_digest(follower));
    storages_check(leader);
    check_moving_on(leader, inserted);
    storages_destroy(leader);
    storages_destroy(follower);
    storages_destroy(other);
    return 0;
}
