/* packed_set.h: a small set of byte strings in one allocation.
 *
 * It behaves exactly like a table (base/table.h): the same calls give the same positions and the
 * same holes. So each node may choose between the two on its own.
 *
 * Pure. Members are copied in, and lent until the set next changes. Functions that change the set
 * take the address of the owner's pointer, because the set may move. */
#pragma once

#include "base/allocation/defragment_step.h"
#include "base/bytes.h"

struct packed_set; /* Opaque: its layout is in packed_set.c. */

/* These bound the time of every operation. Holes count too. */
enum { PACKED_SET_SPAN_MAX = 512, PACKED_SET_MEMBER_MAX = 255, PACKED_SET_BYTES_MAX = 16383 };
enum { PACKED_SET_INDEX_SIZE = 3 }; /* bytes for each member, besides its own */
enum { PACKED_SET_NONE = UINT32_MAX };

struct packed_set *packed_set_create(uint64_t hash_seed);
void packed_set_destroy(struct packed_set *set);
struct packed_set *packed_set_copy(const struct packed_set *set); /* in order, without holes */
struct packed_set *packed_set_defragment(struct packed_set *set,
                                         struct defragment_step *step) MUST_USE;

uint32_t packed_set_size(const struct packed_set *set);
uint32_t packed_set_span(const struct packed_set *set);  /* members and holes */
uint32_t packed_set_bytes(const struct packed_set *set); /* of the members, without holes */
size_t packed_set_memory(const struct packed_set *set);

/* False at a hole. Then *member is the one that has left it. */
bool packed_set_at(const struct packed_set *set, uint32_t position, struct bytes *member);
/* The member's position, or PACKED_SET_NONE. */
uint32_t packed_set_find(const struct packed_set *set, struct bytes member);

bool packed_set_has_room(const struct packed_set *set, struct bytes member);
/* Requires room, and a new member that does not point into the set. It returns to its own hole. */
void packed_set_add(struct packed_set **set, struct bytes member);
/* Moves the last member into the gap. While there are holes, it leaves one more instead. */
void packed_set_remove(struct packed_set **set, uint32_t position, bool leave_hole);
void packed_set_fill_holes(struct packed_set **set);

/* The positions that have been holes since the last fill, in the order of their first removal.
 * PACKED_SET_NONE after the last one. */
uint32_t packed_set_noted_hole(const struct packed_set *set, uint32_t index);
