/* ring.h: a circular list that is embedded in its members and in its owner.
 *
 * Members can leave without knowing the owner, and the owner can leave before them. */
#pragma once

#include <stddef.h>

struct ring { /* zeroed: alone */
    struct ring *previous, *next;
};

static inline void ring_leave(struct ring *ring) {
    if (ring->next == NULL) return;
    ring->previous->next = ring->next == ring->previous ? NULL : ring->next;
    ring->next->previous = ring->next == ring->previous ? NULL : ring->previous;
    *ring = (struct ring){0};
}

/* Adds a member that is alone. It is the last one from the owner on. */
static inline void ring_append(struct ring *owner, struct ring *member) {
    *member = (struct ring){owner->previous == NULL ? owner : owner->previous, owner};
    member->previous->next = owner->previous = member;
}
