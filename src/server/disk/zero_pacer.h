/* zero_pacer.h: the pace at which a new log segment is filled with zeros.
 *
 * A sync of the log flushes the device's whole write cache, so it waits for all zeros that are
 * there. The filling thread therefore syncs each slice, and then leaves the device to the log for a
 * while. A busy log needs its next segment soon and flushes the cache by itself, so each of its
 * bytes lets three zeros pass without a sync or a pause. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* Bytes. An append may wait for a slice. Without pacing, the log may be waiting for the whole file,
 * and larger slices finish it sooner on a device with a high latency. */
enum { ZERO_SLICE = 128 << 10, ZERO_SLICE_MAX = 8 * ZERO_SLICE };

/* Zeroed, with log_bytes set. Other threads change only *log_bytes and is_on. */
struct zero_pacer {
    const _Atomic uint64_t *log_bytes; /* all that was appended */
    _Atomic bool is_on;
    uint64_t seen_bytes, seen_us; /* *log_bytes, and when it was seen to change */
    uint64_t credit;              /* bytes of zeros that may pass */
};

/* Before a file's first slice. */
void zero_pacer_begin(struct zero_pacer *pacer);
/* The size of the next slice. */
uint64_t zero_pacer_slice(const struct zero_pacer *pacer);
/* After a slice. True: sync the file, and call zero_pacer_pause(). */
bool zero_pacer_yields(struct zero_pacer *pacer);
/* Sleeps for up to 30 ms, unless the log is idle. Ends early if it grows or pacing is turned off.
 */
void zero_pacer_pause(struct zero_pacer *pacer);
