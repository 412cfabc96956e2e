/* large_entries.h: whether this node has the memory to receive a large entry, or to read one back.
 *
 * A large request is admitted if it fits on every member at that moment. But a member may need the
 * entry later, when it is full or holds other entries (docs/internals/log.md). */
#pragma once

#include "src/replica/state/replica.h"

/* Smaller packets from members and other shards are always read. */
enum { LARGE_PACKET_BYTES = 2 << 20 };

enum large_packet {
    LARGE_PACKET_READ,
    LARGE_PACKET_WAIT, /* ask again soon, or discard it: its sender repeats it */
    LARGE_PACKET_DISCARD,
};
/* The driver asks before it allocates the packet. Call it outside the replica's work. */
enum large_packet replica_expect_large_packet(struct replica *replica, size_t bytes);

/* The bytes that this node can allocate now. It takes a measurement, for a block of this size. */
uint64_t large_entries_measure_room(const struct replica *replica, uint64_t bytes);
/* For a block that this node cannot do without. Returns whether it fits now. */
bool large_entries_make_room(struct replica *replica, uint64_t bytes);

/* Answers journal_demand(). False: there is none. */
bool large_entries_answer_journal(struct replica *replica);
