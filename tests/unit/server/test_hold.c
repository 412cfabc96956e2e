/* When the replies to a pipeline's first reads wait for its write, and for how long. */
#include <criterion/criterion.h>

#include "src/server/client/hold.h"

enum { NOW_US = 1000 * 1000 };

#define MIXED .queue.count = 1, .queue.unsealed_writes = 1

/* Only the presence of its gateway client matters. */
static char gateway_client;
#define FORWARDED .queue.count = 1, .gateway = (void *)&gateway_client

static const struct session mixed = {MIXED, .output.size = 10};

Test(hold, begins_only_for_small_replies_before_a_write) {
    static const struct {
        const char *name;
        struct session session;
        bool is_held;
    } cases[] = {
        {"a read and a write", {MIXED, .output.size = 10}, true},
        {"the size limit", {MIXED, .output.size = HOLD_BYTES_MAX}, true},
        {"above the size limit", {MIXED, .output.size = HOLD_BYTES_MAX + 1}, false},
        {"no output", {MIXED}, false},
        {"only a queued read", {.queue.count = 1, .output.size = 10}, false},
        {"a blocking command", {MIXED, .output.size = 10, .queue.waiting = 1}, false},
        {"QUIT", {MIXED, .output.size = 10, .ending = SESSION_ENDS_AFTER_OUTPUT}, false},
        {"unparsed input", {MIXED, .output.size = 10, .input.size = 1}, false},
        {"a subscriber", {MIXED, .output.size = 10, .subscriptions = 1}, false},
        {"a forwarded command", {FORWARDED, .output.size = 10}, true},
        {"forwarded, with a cache", {FORWARDED, .output.size = 10, .tracking = 1}, false},
        {"forwarded, partly sent", {FORWARDED, .output.size = 10, .output_sent = 1}, false},
        {"a monitor", {MIXED, .output.size = 10, .monitors = true}, false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct holds holds = {0};
        struct hold hold = {0};
        struct session session = cases[i].session;
        cr_expect_eq(hold_begin(&holds, &hold, &session, NOW_US), cases[i].is_held, "%s",
                     cases[i].name);
        cr_expect_eq(hold_is_active(&hold), cases[i].is_held, "%s", cases[i].name);
    }
}

Test(hold, ends_when_waiting_is_pointless_or_too_long) {
    static const struct {
        const char *name;
        struct session session;
        uint64_t after_us;
        bool continues;
    } cases[] = {
        {"nothing has changed", {.queue.count = 1, .output.size = 10}, HOLD_US - 1, true},
        {"the time limit", {.queue.count = 1, .output.size = 10}, HOLD_US, false},
        {"more output", {.queue.count = 1, .output.size = 11}, 0, false},
        {"another shard's replies", {FORWARDED, .output.size = 11}, 0, true},
        {"those too late", {FORWARDED, .output.size = 11}, HOLD_US, false},
        {"those too large", {FORWARDED, .output.size = HOLD_BYTES_MAX + 1}, 0, false},
        {"a count of PUBLISH", {FORWARDED, .output.size = 11, .awaited_counts.size = 1}, 0, false},
        {"a write without a reply", {.output.size = 10}, 0, false},
        {"a blocking command", {MIXED, .output.size = 10, .queue.waiting = 1}, 0, false},
        {"the session ends", {MIXED, .output.size = 10, .ending = SESSION_ENDS_NOW}, 0, false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct holds holds = {0};
        struct hold hold = {0};
        struct session session = mixed;
        cr_assert(hold_begin(&holds, &hold, &session, NOW_US));
        session = cases[i].session;
        cr_expect_eq(hold_continues(&holds, &hold, NOW_US + cases[i].after_us), cases[i].continues,
                     "%s", cases[i].name);
        cr_expect_eq(holds.first != NULL, cases[i].continues, "%s", cases[i].name);
    }
}

Test(hold, the_others_expire_in_order_when_one_has_ended) {
    enum { COUNT = 3 };
    for (size_t ended = 0; ended < COUNT; ended++) {
        struct holds holds = {0};
        struct hold hold[COUNT] = {0};
        struct session sessions[COUNT] = {mixed, mixed, mixed};
        for (size_t i = 0; i < COUNT; i++)
            cr_assert(hold_begin(&holds, &hold[i], &sessions[i], NOW_US + i));
        hold_end(&holds, &hold[ended]);
        for (size_t i = 0; i < COUNT; i++) {
            cr_expect_eq(holds_take_expired(&holds, NOW_US + HOLD_US + i),
                         i == ended ? NULL : &sessions[i]);
            cr_expect_null(holds_take_expired(&holds, NOW_US + HOLD_US + i));
        }
        cr_expect(holds.first == NULL && holds.last == NULL);
    }
}

/* False if nothing was held. */
static bool time_out(struct holds *holds, uint64_t *now_us) {
    struct hold hold = {0};
    struct session session = mixed;
    if (!hold_begin(holds, &hold, &session, *now_us)) return false;
    *now_us += HOLD_US;
    return holds_take_expired(holds, *now_us) == &session;
}

Test(hold, pauses_while_writes_are_slow) {
    struct holds holds = {0};
    uint64_t now_us = NOW_US;
    for (int i = 0; i < HOLD_TIMEOUTS_MAX; i++)
        cr_assert(time_out(&holds, &now_us));
    cr_expect_not(time_out(&holds, &now_us));

    now_us += HOLD_PAUSE_US;
    cr_expect(time_out(&holds, &now_us));
    cr_expect_not(time_out(&holds, &now_us), "one more timeout renews the pause");

    now_us += HOLD_PAUSE_US;
    struct hold hold = {0};
    struct session session = mixed;
    cr_assert(hold_begin(&holds, &hold, &session, now_us));
    session.output.size++;
    cr_assert_not(hold_continues(&holds, &hold, now_us));
    for (int i = 0; i < HOLD_TIMEOUTS_MAX; i++)
        cr_expect(time_out(&holds, &now_us), "a reply in time resets the count");
}

Test(hold, one_stall_causes_no_pause) {
    enum { COUNT = 2 * HOLD_TIMEOUTS_MAX };
    struct holds holds = {0};
    struct hold hold[COUNT] = {0};
    struct session session = mixed;
    for (size_t i = 0; i < COUNT; i++)
        cr_assert(hold_begin(&holds, &hold[i], &session, NOW_US));
    uint64_t now_us = NOW_US + HOLD_US;
    for (size_t i = 0; i < COUNT; i++)
        cr_assert_not_null(holds_take_expired(&holds, now_us));
    cr_expect(time_out(&holds, &now_us));
}
