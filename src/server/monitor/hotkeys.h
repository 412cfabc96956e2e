/* hotkeys.h: a tracking session of HOTKEYS: the time and traffic that each key costs this node.
 *
 * As in Redis, only commands with keys count, and their keys share the cost equally. A script
 * counts for its declared keys. The observer owns the session, from HOTKEYS START to RESET. */
#pragma once

#include "base/random.h"
#include "src/replica/state/replica.h"
#include "src/server/monitor/heavy_keys.h"
#include "storages/core/slots/key_slot.h"

enum hotkeys_metric { HOTKEYS_CPU, HOTKEYS_NET, HOTKEYS_METRICS }; /* in ns, and in bytes */

struct hotkeys_options {
    bool has_metric[HOTKEYS_METRICS];
    int64_t count, sample_ratio;
    int64_t duration_s; /* 0: until it is stopped */
    bool has_slots;     /* false: all are selected */
    uint8_t slots[SLOT_COUNT / 8];
};

static inline bool hotkeys_has_slot(const struct hotkeys_options *options, uint32_t slot) {
    return (options->slots[slot / 8] >> slot % 8 & 1) != 0;
}

/* The monotonic clock, and the process's CPU time. */
struct hotkeys_clocks {
    uint64_t real_us, user_us, system_us;
};

struct hotkeys {
    bool is_active;
    uint64_t start_ms; /* Unix time */
    struct hotkeys_clocks started, stopped;
    struct hotkeys_figures {
        uint64_t all, selected, sampled; /* each is a part of the one before */
        struct heavy_keys keys;          /* of those that were sampled */
    } of[HOTKEYS_METRICS];
    struct random random;
    struct hotkeys_options options;
};

struct hotkeys *hotkeys_start(const struct hotkeys_options *options);
void hotkeys_destroy(struct hotkeys *hotkeys); /* NULL is allowed. */
void hotkeys_stop(struct hotkeys *hotkeys);
/* Stops a session whose duration is over, and returns whether it is active. NULL is allowed. */
bool hotkeys_update(struct hotkeys *hotkeys);
/* How far the clocks have advanced while it was active. */
struct hotkeys_clocks hotkeys_elapsed(const struct hotkeys *hotkeys);

/* For an active session, and a command that a client has sent. */
void hotkeys_count(struct hotkeys *hotkeys, const struct replica_observed *observed,
                   uint64_t request_bytes);
