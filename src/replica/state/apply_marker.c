/* apply_marker.c: see apply_marker.h. */
#include "src/replica/state/apply_marker.h"

void apply_marker_reset(struct apply_marker *marker, bool is_new_node) {
    *marker = (struct apply_marker){.is_exact = is_new_node};
}

static struct apply_crash *slot_for(struct apply_marker *marker, struct apply_position position) {
    for (uint32_t i = 0; i < APPLY_MARKER_CRASHES; i++) {
        struct apply_crash *crash = &marker->crashes[i];
        if (crash->count > 0 && crash->position.index == position.index &&
            crash->position.hash == position.hash && crash->position.record == position.record)
            return crash;
    }
    struct apply_crash *crash = &marker->crashes[marker->next_crash++ % APPLY_MARKER_CRASHES];
    *crash = (struct apply_crash){.position = position};
    return crash;
}

void apply_marker_recover(struct apply_marker *marker) {
    if (marker->running == 0) return;
    struct apply_position position = {marker->index, marker->hash, marker->running - 1};
    marker->running = 0;
    slot_for(marker, position)->count++;
}

void apply_marker_abandon(struct apply_marker *marker, bool gives_up) {
    if (marker->running != 0 && gives_up && marker->index > marker->completed_index) {
        struct apply_position position = {marker->index, marker->hash, marker->running - 1};
        slot_for(marker, position)->count = HALT_AFTER_CRASHES;
    }
    marker->running = 0;
}

struct apply_crash *apply_marker_find(struct apply_marker *marker, uint64_t index, uint32_t count) {
    for (uint32_t i = 0; i < APPLY_MARKER_CRASHES; i++) {
        struct apply_crash *crash = &marker->crashes[i];
        if (crash->count >= count && (index == 0 || crash->position.index == index)) return crash;
    }
    return NULL;
}

void apply_marker_forget(struct apply_marker *marker, uint64_t index) {
    for (uint32_t i = 0; i < APPLY_MARKER_CRASHES; i++)
        if (marker->crashes[i].position.index == index) marker->crashes[i].count = 0;
}
