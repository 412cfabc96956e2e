/* The clock that times commands: when it trusts the TSC, and that it measures real time. */
#include <criterion/criterion.h>
#include <unistd.h>

#include "base/check.h"
#include "src/server/os/clock.h"
#include "src/server/os/stopwatch.h"

Test(stopwatch, trusts_the_counter_only_while_its_rate_is_steady) {
    const uint64_t half_ns = UINT64_C(1) << 31;
    const struct {
        const char *name;
        uint64_t ticks, ns, rate;
    } samples[] = {
        {"the first sample", 2000, 1000, 0},
        {"one interval", 4000, 2000, 0},
        {"two equal intervals", 6000, 3000, half_ns},
        {"the counter jumps", 16000, 4000, 0},
        {"one interval after the jump", 18000, 5000, 0},
        {"steady again", 20000, 6000, half_ns},
        {"the counter restarts", 10, 7000, 0},
        {"the counter stands still", 10, 8000, 0},
        {"the counter is too slow", 11, 9000, 0},
        {"and stays so", 12, 10000, 0},
    };
    struct stopwatch_scale scale = {0};
    for (size_t i = 0; i < COUNT_OF(samples); i++) {
        stopwatch_scale_sample(&scale, samples[i].ticks, samples[i].ns);
        cr_expect_eq(scale.rate, samples[i].rate, "%s", samples[i].name);
    }
}

/* Each duration lies between two that the system's clock measures, however long the sleeps take. */
Test(stopwatch, agrees_with_the_system_clock_before_and_after_calibration) {
    for (int round = 0; round < 5; round++) {
        stopwatch_calibrate();
        uint64_t outer_us = clock_us(), began_ns = stopwatch_ns(), inner_us = clock_us();
        usleep(55 * 1000);
        inner_us = clock_us() - inner_us;
        uint64_t took_us = (stopwatch_ns() - began_ns) / 1000;
        outer_us = clock_us() - outer_us;
        cr_expect_geq(took_us, inner_us - inner_us / 20, "round %d", round);
        cr_expect_leq(took_us, outer_us + outer_us / 20, "round %d", round);
    }
}
