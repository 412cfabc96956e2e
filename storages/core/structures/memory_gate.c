/* memory_gate.c: see memory_gate.h. */
#include "storages/core/structures/memory_gate.h"

#include <stdio.h>

#include "storages/core/structures/memory_limit.h"

uint64_t memory_reserve(uint64_t process_bytes) {
    enum { FIXED_BYTES = 18 << 20, SHARE = 32 };
    uint64_t reserve = FIXED_BYTES + process_bytes / SHARE;
    return reserve < process_bytes / 4 ? reserve : process_bytes / 4;
}

int64_t memory_threshold(uint64_t process_bytes, enum memory_state state) {
    int64_t reserve = (int64_t)memory_reserve(process_bytes);
    return state == MEMORY_FULL ? reserve : reserve / 3 * 2;
}

enum memory_state memory_state_of(uint64_t process_bytes, int64_t free_bytes) {
    if (free_bytes < memory_threshold(process_bytes, MEMORY_EXHAUSTED)) return MEMORY_EXHAUSTED;
    return free_bytes < memory_threshold(process_bytes, MEMORY_FULL) ? MEMORY_FULL : MEMORY_OPEN;
}

enum { ROOM_SHIFT_MIN = 14 };
enum { FLAG_RETRY = 1 << 0, FLAG_NEW_GATEWAYS = 1 << 1 };

uint8_t gateway_room_class(uint64_t bytes) {
    if (bytes < gateway_room_bytes(1)) return 1;
    int shift = 61 - __builtin_clzll(bytes);
    int class = 4 * (shift - ROOM_SHIFT_MIN) + (int)(bytes >> shift) - 4;
    return class < GATEWAY_ROOM_CLASSES ? (uint8_t) class : 0;
}

uint64_t gateway_room_bytes(uint8_t class) {
    if (class == 0 || class >= GATEWAY_ROOM_CLASSES) return (uint64_t)ALLOWANCE_BYTES_MAX;
    return (uint64_t)(4 + class % 4) << (ROOM_SHIFT_MIN + class / 4);
}

void memory_gate_write(const struct memory_gate *gate, char out[static MEMORY_GATE_SIZE]) {
    store_u64(out, gate->process_bytes);
    store_u64(out + 8, gate->intake);
    store_u64(out + 16, (uint64_t)gate->full_room);
    store_u64(out + 24, (uint64_t)gate->exhausted_room);
    out[32] = (char)gate->node;
    out[33] = (char)(gate->is_retry * FLAG_RETRY | gate->has_new_gateways * FLAG_NEW_GATEWAYS);
    store_u64(out + 34, gate->delivery_bytes);
    out[42] = (char)gate->sender_class;
    out[43] = (char)gate->waiter_class;
}

bool memory_gate_read(struct memory_gate *gate, struct bytes saved) {
    if (saved.size != MEMORY_GATE_SIZE && saved.size != MEMORY_GATE_OLD_SIZE) return false;
    *gate = (struct memory_gate){.process_bytes = load_u64(saved.data),
                                 .intake = load_u64(saved.data + 8),
                                 .full_room = (int64_t)load_u64(saved.data + 16),
                                 .exhausted_room = (int64_t)load_u64(saved.data + 24),
                                 .node = (uint8_t)saved.data[32],
                                 .is_retry = (saved.data[33] & FLAG_RETRY) != 0};
    if (saved.size == MEMORY_GATE_SIZE) {
        gate->delivery_bytes = load_u64(saved.data + 34);
        gate->sender_class = (uint8_t)saved.data[42];
        gate->waiter_class = (uint8_t)saved.data[43];
        gate->has_new_gateways = (saved.data[33] & FLAG_NEW_GATEWAYS) != 0;
    }
    return gate->node != 0 && gate->delivery_bytes <= (uint64_t)ALLOWANCE_BYTES_MAX &&
           gate->process_bytes <= (uint64_t)ALLOWANCE_BYTES_MAX &&
           allowance_is_in_range(gate->full_room) && allowance_is_in_range(gate->exhausted_room) &&
           gate->full_room <= gate->exhausted_room;
}

struct memory_refusal memory_refusal_of(uint32_t node, uint64_t process_bytes) {
    struct memory_refusal refusal;
    (void)snprintf(refusal.text, sizeof(refusal.text),
                   "OOM command not allowed when the memory of node %u (%llu MB) is full: delete "
                   "keys, or give that node more memory.",
                   node, (unsigned long long)(process_bytes >> 20));
    return refusal;
}
