/* restore_checks.c: the invariants of a restore with shards. See restores.h.
 *
 * - Once a client has seen new data, or an operator has finished, no request gets older data.
 * - A function sees only the data of its own file.
 * - A restore discards no acknowledged write that is not in a safety backup.
 * - In the end, every key has the data of the last load, also if its shard was lost. */
#include "base/number.h"
#include "storages/core/keyspace/state.h"
#include "storages/record/record_value.h"
#include "tests/simulator/shards/restores.h"

/* The operators like to move the slots of these. */
struct bytes restore_key(uint32_t key) {
    static const char *const keys[RESTORE_KEYS] = {
        "{stream}r", "{churn}r", DATES_HASH_TAG "r", JOBS_HASH_TAG "r",
        "{w0}r",     "{w1}r",    "{raised0}r",       "{06S}r"};
    return bytes_of_text(keys[key]);
}

int64_t restore_checks_floor(const struct restore_checks *checks, uint32_t key) {
    int64_t seen = checks->seen[key][checks->load];
    return seen > 0 ? seen : checks->load * LOAD_STEP;
}

void restore_checks_reply(struct world *world, struct restore_checks *checks, uint32_t key,
                          int64_t floor, int64_t value) {
    int64_t load = value / LOAD_STEP;
    if (checks->is_lost[key] && value < LOAD_STEP) return; /* FORGET FORCE leaves it empty. */
    if (value < 0) {
        world_violation(world, "a function sees the data of another file");
    } else if (value < floor) {
        world_violation(world, "a client gets %lld for %s, after load %lld or the value %lld",
                        (long long)value, restore_key(key).data, (long long)(floor / LOAD_STEP),
                        (long long)floor);
    } else {
        if (load > checks->load) checks->load = load;
        if (value > checks->seen[key][load]) checks->seen[key][load] = value;
    }
}

void restore_checks_backup(struct restore_checks *checks, uint32_t key, int64_t value) {
    int64_t *saved = &checks->saved[key][value / LOAD_STEP];
    if (value > *saved) *saved = value;
}

int64_t restore_checks_stored(const struct storages *storages, uint32_t key) {
    const struct item *item = keyspace_physical(storages, 0, restore_key(key));
    char scratch[RECORD_SCRATCH_SIZE];
    int64_t value;
    return item != NULL && number_parse_i64(record_bytes(item, scratch), &value) ? value : -1;
}

void restore_checks_judge(struct coordinator *coordinator, const struct restore_checks *checks) {
    struct world *first = &coordinator->groups[0];
    for (uint32_t key = 0; key < RESTORE_KEYS; key++) {
        struct world *owner = ownership_owner(first, key_slot(restore_key(key)));
        int64_t value = restore_checks_stored(replica_storages(world_newest(owner)), key);
        if (value < restore_checks_floor(checks, key))
            world_violation(owner, "%s is %lld after load %lld", restore_key(key).data,
                            (long long)value, (long long)checks->load);
        for (int64_t load = 0; load < value / LOAD_STEP && !checks->is_lost[key]; load++) {
            int64_t seen = checks->seen[key][load];
            if (seen % LOAD_STEP > 0 && seen > checks->saved[key][load])
                world_violation(owner, "%s was %lld, which is in no safety backup",
                                restore_key(key).data, (long long)seen);
        }
    }
}
