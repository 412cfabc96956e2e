/* hotkeys.c: see hotkeys.h. */
#include "src/server/monitor/hotkeys.h"

#include <sys/resource.h>

#include "base/memory.h"
#include "src/server/os/clock.h"
#include "src/server/peer/identity.h"

static uint64_t microseconds(struct timeval time) {
    return (uint64_t)time.tv_sec * 1000000 + (uint64_t)time.tv_usec;
}

static struct hotkeys_clocks read_clocks(void) {
    struct rusage usage = {0};
    getrusage(RUSAGE_SELF, &usage);
    return (struct hotkeys_clocks){clock_us(), microseconds(usage.ru_utime),
                                   microseconds(usage.ru_stime)};
}

struct hotkeys *hotkeys_start(const struct hotkeys_options *options) {
    struct hotkeys *hotkeys = memory_allocate(sizeof(*hotkeys));
    *hotkeys = (struct hotkeys){.is_active = true,
                                .start_ms = wall_clock_ms(),
                                .started = read_clocks(),
                                .options = *options};
    uint64_t seed;
    entropy_fill(&seed, sizeof(seed));
    random_init(&hotkeys->random, seed);
    for (enum hotkeys_metric metric = 0; metric < HOTKEYS_METRICS; metric++)
        hotkeys->of[metric].keys.seed = random_next(&hotkeys->random);
    return hotkeys;
}

void hotkeys_destroy(struct hotkeys *hotkeys) {
    if (hotkeys == NULL) return;
    for (enum hotkeys_metric metric = 0; metric < HOTKEYS_METRICS; metric++)
        heavy_keys_clear(&hotkeys->of[metric].keys);
    memory_release(hotkeys);
}

void hotkeys_stop(struct hotkeys *hotkeys) {
    hotkeys->is_active = false;
    hotkeys->stopped = read_clocks();
}

bool hotkeys_update(struct hotkeys *hotkeys) {
    if (hotkeys == NULL || !hotkeys->is_active) return false;
    uint64_t limit_us = (uint64_t)hotkeys->options.duration_s * 1000000;
    if (limit_us > 0 && clock_us() - hotkeys->started.real_us >= limit_us) hotkeys_stop(hotkeys);
    return hotkeys->is_active;
}

struct hotkeys_clocks hotkeys_elapsed(const struct hotkeys *hotkeys) {
    struct hotkeys_clocks from = hotkeys->started;
    struct hotkeys_clocks to = hotkeys->is_active ? read_clocks() : hotkeys->stopped;
    return (struct hotkeys_clocks){to.real_us - from.real_us, to.user_us - from.user_us,
                                   to.system_us - from.system_us};
}

static void count_key(struct hotkeys *hotkeys, struct bytes key,
                      const uint64_t shares[static HOTKEYS_METRICS], bool is_sampled) {
    const struct hotkeys_options *options = &hotkeys->options;
    if (options->has_slots && !hotkeys_has_slot(options, key_slot(key))) return;
    for (enum hotkeys_metric metric = 0; metric < HOTKEYS_METRICS; metric++) {
        struct hotkeys_figures *figures = &hotkeys->of[metric];
        figures->selected += shares[metric];
        if (!is_sampled) continue;
        figures->sampled += shares[metric];
        if (options->has_metric[metric]) heavy_keys_add(&figures->keys, key, shares[metric]);
    }
}

void hotkeys_count(struct hotkeys *hotkeys, const struct replica_observed *observed,
                   uint64_t request_bytes) {
    const struct command *command = observed->command;
    struct buffer positions = {0};
    bool has_keys = command->key_flags != NULL && strcmp(command->key_flags, "NOT_KEY") != 0 &&
                    command_key_positions(command, observed->args, observed->count, &positions) &&
                    positions.size > 0;
    if (has_keys) {
        uint64_t shares[] = {[HOTKEYS_CPU] = observed->took_ns,
                             [HOTKEYS_NET] = request_bytes + observed->reply_bytes};
        for (enum hotkeys_metric metric = 0; metric < HOTKEYS_METRICS; metric++) {
            hotkeys->of[metric].all += shares[metric];
            shares[metric] /= positions.size / sizeof(uint32_t);
        }
        bool is_sampled =
            random_below(&hotkeys->random, (uint64_t)hotkeys->options.sample_ratio) == 0;
        for (size_t at = 0; at < positions.size; at += sizeof(uint32_t))
            count_key(hotkeys, observed->args[load_u32(positions.data + at)], shares, is_sampled);
    }
    buffer_clear(&positions);
}
