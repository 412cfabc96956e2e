/* no_ops.c: see no_ops.h. */
#include "storages/core/trials/no_ops.h"

#include "base/number.h"
#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

/* The positions of the keys; empty if they are not a simple range of the arguments. */
struct key_range {
    uint32_t first, end, step;
};

static struct key_range keys_of(const struct command_trial *trial) {
    const struct command_keys *keys = &trial->command->keys;
    int64_t first = keys->first,
            last = keys->last < 0 ? (int64_t)trial->count + keys->last : keys->last;
    if (keys->behind != NULL || keys->list_behind != NULL || keys->all_behind != NULL)
        return (struct key_range){0};
    if (keys->numkeys_at != 0) {
        int64_t count;
        if (first != 0 || (uint32_t)keys->numkeys_at >= trial->count ||
            !number_parse_i64(trial->args[keys->numkeys_at], &count) || count < 1 ||
            count > trial->count)
            return (struct key_range){0};
        first = keys->numkeys_at + 1;
        last = keys->numkeys_at + count;
    }
    if (first <= 0 || last < first || last >= trial->count) return (struct key_range){0};
    return (struct key_range){(uint32_t)first, (uint32_t)last + 1,
                              keys->step > 0 ? (uint32_t)keys->step : 1};
}

/* An expired key that is still stored counts, because a write may delete it. */
static const struct item *find(const struct command_trial *trial, uint32_t at) {
    if (trial->db >= trial->storages->settings.databases) return NULL;
    return keyspace_physical(trial->storages, trial->db, trial->args[at]);
}

static bool is_due(const struct command_trial *trial, const struct item *item) {
    return (item->flags & ITEM_DEADLINE) != 0 &&
           storages_log_ms(trial->storages, item_deadline(item)) <= trial->present_ms;
}

enum read_odds no_op_without_keys(const struct command_trial *trial) {
    struct key_range keys = keys_of(trial);
    for (uint32_t at = keys.first; at < keys.end; at += keys.step)
        if (find(trial, at) != NULL) return READS_UNLIKELY;
    return keys.end == 0 ? READS_UNLIKELY : READS_NOW;
}

enum read_odds no_op_without_source(const struct command_trial *trial) {
    return find(trial, 1) == NULL ? READS_NOW : READS_UNLIKELY;
}

const struct item *trial_live_item(const struct command_trial *trial) {
    const struct item *item = find(trial, 1);
    bool is_live =
        item != NULL && !keyspace_has_expired(trial->storages, item) && !is_due(trial, item);
    /* A hash ends with its last field. */
    if (is_live && item_type_of(item) != ITEM_RECORD)
        is_live = field_schedule_next_ms(trial->storages) > trial->present_ms;
    return is_live ? item : NULL;
}

enum read_odds no_op_with_key(const struct command_trial *trial) {
    return trial_live_item(trial) != NULL ? READS_NOW : READS_UNLIKELY;
}

enum read_odds no_op_set_nx(const struct command_trial *trial) {
    /* SET key value NX, SET key value NX unit time, or SET key value unit time NX */
    enum { PLAIN = 4, WITH_EXPIRY = 6 };
    if (trial->count != PLAIN && trial->count != WITH_EXPIRY) return READS_UNLIKELY;
    const struct bytes *options = trial->args + 3;
    bool is_first = bytes_equal_ignoring_case(options[0], BYTES("nx"));
    if (trial->count == PLAIN) return is_first ? no_op_with_key(trial) : READS_UNLIKELY;
    if (!is_first && !bytes_equal_ignoring_case(options[2], BYTES("nx"))) return READS_UNLIKELY;
    struct bytes unit = options[is_first ? 1 : 0];
    bool is_unit = bytes_equal_ignoring_case(unit, BYTES("px")) ||
                   bytes_equal_ignoring_case(unit, BYTES("ex"));
    return is_unit ? no_op_with_key(trial) : READS_UNLIKELY;
}

bool trial_may_meet_due_key(const struct command_trial *trial) {
    struct key_range keys = keys_of(trial);
    if (keys.end == 0 || (trial->command->flags & COMMAND_MOVABLEKEYS) != 0 ||
        field_schedule_next_ms(trial->storages) <= trial->present_ms)
        return storages_next_expiry_ms(trial->storages) <= trial->present_ms;
    for (uint32_t at = keys.first; at < keys.end; at += keys.step) {
        const struct item *item = find(trial, at);
        if (item != NULL && is_due(trial, item)) return true;
    }
    return false;
}
