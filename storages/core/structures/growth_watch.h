/* growth_watch.h: tells the driver while a command or an expiry allocates much memory, so that it
 * can take memory back from deleted data, clients and replicas in time (docs/internals/memory.md).
 *
 * Node-local: it changes no result. As when a reply grows, any call may empty the output buffer of
 * any client and free deleted values. It may also close the open view. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/allocation/mapping.h"
#include "base/buffer.h"

enum { GROWTH_WATCH_STEP_BYTES = 1 << 20 };

struct growth_watch {
    /* `bytes` are about to be allocated. NULL: nobody watches. */
    void (*make_room)(void *driver, uint64_t bytes);
    void *driver;
    uint64_t unreported_bytes;
    /* The commands that follow count on so much free memory above the state `exhausted`. It is
     * called between commands, and may move any value (intake.h). Or NULL. */
    void (*expect_room)(void *driver, int64_t bytes);
};

/* Call before an allocation. Small ones are added up. */
static inline void growth_watch_expect(struct growth_watch *watch, uint64_t bytes) {
    watch->unreported_bytes += bytes;
    if (LIKELY(watch->unreported_bytes < GROWTH_WATCH_STEP_BYTES)) return;
    watch->unreported_bytes = 0;
    if (watch->make_room != NULL) watch->make_room(watch->driver, bytes);
}

/* Call after an allocation whose size was not known in advance. */
static inline void growth_watch_note(struct growth_watch *watch, uint64_t bytes) {
    growth_watch_expect(watch, bytes < GROWTH_WATCH_STEP_BYTES ? bytes : GROWTH_WATCH_STEP_BYTES);
}

/* Like buffer_reserve(), but a large buffer takes no more than its size. `watch` may be NULL. */
static inline void growth_watch_reserve(struct growth_watch *watch, struct buffer *buffer,
                                        size_t more) {
    size_t needed = buffer->size + more, capacity = mapping_round_up(needed);
    if (LIKELY(needed <= buffer->capacity || capacity < MAPPING_BYTES_MIN)) {
        (void)buffer_reserve(buffer, more);
        return;
    }
    if (watch != NULL) growth_watch_expect(watch, capacity - buffer->capacity);
    buffer_resize(buffer, capacity, true);
}
