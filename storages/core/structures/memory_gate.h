/* memory_gate.h: the free memory of the fullest member, as a batch carries it to the apply
 * (docs/internals/memory.md). From LEVEL_OF_MEMORY_GATE on. Sizes are in bytes. */
#pragma once

#include "base/buffer.h"

/* A node is full when its free memory is below the reserve, and exhausted below two thirds of it.
 * No node is in the last state: it stands for the commands that are never refused. */
enum memory_state { MEMORY_OPEN, MEMORY_FULL, MEMORY_EXHAUSTED, MEMORY_UNREACHABLE };

/* For work that cannot be refused, in a process with this limit. */
uint64_t memory_reserve(uint64_t process_bytes);
/* The part of it that deliveries may use (delivery.h). */
static inline uint64_t delivery_share_of_reserve(uint64_t process_bytes) {
    return memory_reserve(process_bytes) / 15 * 4;
}
/* The free memory below which such a process is in this state, which is full or exhausted. */
int64_t memory_threshold(uint64_t process_bytes, enum memory_state state);
enum memory_state memory_state_of(uint64_t process_bytes, int64_t free_bytes);

/* Zeroed: the batch has none. */
struct memory_gate {
    uint32_t node;          /* the fullest member */
    uint64_t process_bytes; /* its limit */
    uint64_t intake;        /* the meter's, at the measurement */
    /* The intake beyond that at which some member is full, and exhausted. Negative: it was. */
    int64_t full_room, exhausted_room;
    /* The batch was deferred, and the members have measured again since. Only then does a
     * negative room refuse commands. */
    bool is_retry;
    /* From level 23 on, and then not 0: the memory beyond `exhausted_room` that only
     * replies may use (delivery.h). */
    uint64_t delivery_bytes;
    /* Likewise, the gateway_room_class() of the batch's gateway, and the least one of all gateways.
     */
    uint8_t sender_class, waiter_class;
    /* All shards have LEVEL_OF_GATEWAY_ROOM. Their nodes make fewer copies of a reply, and their
     * gateways send a unit again whose reply did not fit. */
    bool has_new_gateways;
};

/* The largest reply that a gateway can take, rounded down to one of four classes for each doubling.
 * Class 0 sets no limit. */
enum { GATEWAY_ROOM_CLASSES = 64 };
uint8_t gateway_room_class(uint64_t bytes);
uint64_t gateway_room_bytes(uint8_t class);

enum { MEMORY_GATE_SIZE = 44, MEMORY_GATE_OLD_SIZE = 34 }; /* before level 23 */
void memory_gate_write(const struct memory_gate *gate, char out[static MEMORY_GATE_SIZE]);
/* False if the bytes are malformed. */
bool memory_gate_read(struct memory_gate *gate, struct bytes saved) MUST_USE;

struct memory_refusal {
    char text[160];
};
/* The error for a command that this node has no memory for. */
struct memory_refusal memory_refusal_of(uint32_t node, uint64_t process_bytes);
