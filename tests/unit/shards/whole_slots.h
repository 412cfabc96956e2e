/* whole_slots.h: runs each job of slot_transfer.h to its end. Those that change nothing take one
 * key at a time, so that every test also covers their continuation. */
#pragma once

#include "storages/shards/slot_transfer.h"

/* Replaces the contents of `out`. */
static inline struct slot_load encode_slots(struct storages *storages, struct slot_range range,
                                            struct buffer *out) {
    struct slot_copy copy = {0};
    while (!copy.is_complete)
        slot_transfer_encode(storages, range, &copy, 1);
    struct slot_load load = copy.load;
    out->size = 0;
    buffer_append_bytes(out, buffer_bytes(&copy.keys));
    slot_copy_clear(&copy);
    return load;
}

static inline bool validate_slots(struct storages *storages, struct slot_range range,
                                  struct bytes keys) {
    struct slot_validation validation = {0};
    while (!validation.is_complete)
        slot_transfer_validate(storages, range, keys, &validation, 1);
    bool is_valid = validation.is_valid;
    slot_validation_clear(&validation);
    return is_valid;
}

static inline struct slot_load delete_slots(struct storages *storages, struct slot_range range) {
    return slot_transfer_delete(storages, range, SLOT_ALL_KEYS).load;
}

static inline struct slot_load insert_slots(struct storages *storages, struct slot_range range,
                                            struct bytes keys, struct slot_moment given) {
    uint64_t offset = 0;
    return slot_transfer_insert(storages, range, keys, given, &offset, SLOT_ALL_KEYS).load;
}
