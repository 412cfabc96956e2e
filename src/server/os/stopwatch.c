/* stopwatch.c: see stopwatch.h. */
#include "src/server/os/stopwatch.h"

#include <time.h>

#include "src/server/os/text_file.h"

static uint64_t system_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

void stopwatch_scale_sample(struct stopwatch_scale *scale, uint64_t ticks, uint64_t ns) {
    const double ticks_per_unit = 0x1p32, rate_max = 100 * ticks_per_unit; /* 10 MHz */
    uint64_t rate = 0, before = scale->measured_rate;
    if (scale->ns != 0 && ticks > scale->ticks && ns > scale->ns) {
        double exact = (double)(ns - scale->ns) / (double)(ticks - scale->ticks) * ticks_per_unit;
        if (exact < rate_max) rate = (uint64_t)exact;
    }
    bool agrees = (rate > before ? rate - before : before - rate) <= rate / 100;
    *scale = (struct stopwatch_scale){
        .ticks = ticks, .ns = ns, .measured_rate = rate, .rate = agrees ? rate : 0};
}

#if defined(__x86_64__)

static struct stopwatch_scale current;
static uint64_t latest_ticks;

uint64_t stopwatch_ns(void) {
    if (current.rate == 0) return system_ns();
    uint64_t ticks = __builtin_ia32_rdtsc();
    if (ticks > latest_ticks) latest_ticks = ticks;
    unsigned __int128 elapsed = latest_ticks - current.ticks;
    return current.ns + (uint64_t)(elapsed * current.rate >> 32);
}

/* The kernel switches to another source when it finds the TSC unstable. */
static bool kernel_uses_tsc(uint64_t now_ns) {
    const uint64_t check_interval_ns = UINT64_C(10) * 1000 * 1000 * 1000;
    static uint64_t next_check_ns;
    static bool uses_tsc;
    if (now_ns < next_check_ns) return uses_tsc;
    next_check_ns = now_ns + check_interval_ns;
    struct buffer name = {0};
    uses_tsc =
        text_file_read("/sys/devices/system/clocksource/clocksource0/current_clocksource", &name) &&
        bytes_equal(buffer_bytes(&name), BYTES("tsc\n"));
    buffer_clear(&name);
    return uses_tsc;
}

void stopwatch_calibrate(void) {
    const uint64_t interval_min_ns = UINT64_C(50) * 1000 * 1000;
    uint64_t now_ns = system_ns();
    if (!kernel_uses_tsc(now_ns)) {
        current = (struct stopwatch_scale){0};
    } else if (now_ns - current.ns >= interval_min_ns) {
        latest_ticks = __builtin_ia32_rdtsc();
        stopwatch_scale_sample(&current, latest_ticks, system_ns());
    }
}

#else

uint64_t stopwatch_ns(void) {
    return system_ns();
}

void stopwatch_calibrate(void) {}

#endif
