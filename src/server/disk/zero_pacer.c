/* zero_pacer.c: see zero_pacer.h. */
#include "src/server/disk/zero_pacer.h"

#include <time.h>

#include "src/server/os/clock.h"

enum {
    ZEROS_PER_LOG_BYTE = 3, /* the next segment may be twice as large as the current one */
    CREDIT_MAX = 16 * ZERO_SLICE,
    PAUSE_US = 30 * 1000,
    STEP_US = 3 * 1000,
    IDLE_US = 1000 * 1000,
};

static void note_log(struct zero_pacer *pacer) {
    uint64_t bytes = atomic_load(pacer->log_bytes);
    if (bytes == pacer->seen_bytes) return;
    pacer->credit += ZEROS_PER_LOG_BYTE * (bytes - pacer->seen_bytes);
    if (pacer->credit > CREDIT_MAX) pacer->credit = CREDIT_MAX;
    pacer->seen_bytes = bytes;
    pacer->seen_us = clock_us();
}

/* Whether the next slice may follow at once. */
static bool may_pass(struct zero_pacer *pacer) {
    note_log(pacer);
    if (pacer->credit < ZERO_SLICE) return !atomic_load(&pacer->is_on);
    pacer->credit -= ZERO_SLICE;
    return true;
}

void zero_pacer_begin(struct zero_pacer *pacer) {
    note_log(pacer);
    pacer->credit = 0;
}

uint64_t zero_pacer_slice(const struct zero_pacer *pacer) {
    return atomic_load(&pacer->is_on) ? ZERO_SLICE : ZERO_SLICE_MAX;
}

bool zero_pacer_yields(struct zero_pacer *pacer) {
    return !may_pass(pacer);
}

void zero_pacer_pause(struct zero_pacer *pacer) {
    uint64_t until_us = clock_us() + PAUSE_US;
    while (!may_pass(pacer)) {
        uint64_t now_us = clock_us();
        if (now_us >= until_us || now_us - pacer->seen_us >= IDLE_US) {
            pacer->credit = 0;
            return;
        }
        nanosleep(&(struct timespec){.tv_nsec = STEP_US * 1000}, NULL);
    }
}
