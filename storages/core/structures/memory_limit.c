/* memory_limit.c: see memory_limit.h. */
#include "storages/core/structures/memory_limit.h"

#include <stdio.h>

#include "base/hash.h"

enum { SAVED_SIZE = sizeof(uint32_t) + 3 * sizeof(uint64_t) };

void memory_limit_save(const struct memory_limit *limit, struct buffer *out) {
    buffer_append_u32(out, limit->node);
    buffer_append_u64(out, limit->process_bytes);
    buffer_append_u64(out, limit->capacity);
    buffer_append_u64(out, (uint64_t)limit->growth);
    if (limit->untouched_bytes != 0) buffer_append_u64(out, limit->untouched_bytes);
}

bool memory_limit_load(struct memory_limit *limit, struct bytes saved) {
    if (saved.size != SAVED_SIZE && saved.size != SAVED_SIZE + sizeof(uint64_t)) return false;
    struct memory_limit loaded = {.node = load_u32(saved.data),
                                  .process_bytes = load_u64(saved.data + 4),
                                  .capacity = load_u64(saved.data + 12),
                                  .growth = (int64_t)load_u64(saved.data + 20)};
    if (saved.size > SAVED_SIZE) loaded.untouched_bytes = load_u64(saved.data + SAVED_SIZE);
    if (loaded.node == 0 || loaded.capacity > (uint64_t)ALLOWANCE_BYTES_MAX ||
        loaded.untouched_bytes > (uint64_t)ALLOWANCE_BYTES_MAX ||
        !allowance_is_in_range(loaded.growth))
        return false;
    *limit = loaded;
    return true;
}

uint64_t memory_limit_digest(const struct memory_limit *limit, uint64_t digest) {
    if (limit->node == 0) return digest;
    digest = hash_chain(hash_chain(digest, limit->node), limit->process_bytes);
    if (limit->untouched_bytes != 0) digest = hash_chain(digest, limit->untouched_bytes);
    return hash_chain(hash_chain(digest, limit->capacity), (uint64_t)limit->growth);
}

struct memory_limit_name memory_limit_name(const struct memory_limit *limit) {
    struct memory_limit_name name;
    (void)snprintf(name.text, sizeof(name.text), "the memory limit of node %u (%llu MB)",
                   limit->node, (unsigned long long)(limit->process_bytes >> 20));
    return name;
}
