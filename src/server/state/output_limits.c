/* output_limits.c: see output_limits.h. */
#include "src/server/state/output_limits.h"

/* A reply overflows a few bytes early. client.c checks the exact limit before it sends. */
static const uint64_t slack_bytes = 64;

static size_t limit_of(const struct config *config, enum config_client_class client_class,
                       uint64_t memory_bytes) {
    uint64_t limit = config_output_limit(config, client_class).hard_bytes;
    /* A buffer that grows is copied, so it briefly takes twice its size; the data need room too. */
    if (limit == 0) limit = memory_bytes / 4;
    return (limit < OUTPUT_LIMIT_MIN_BYTES ? OUTPUT_LIMIT_MIN_BYTES : limit) + slack_bytes;
}

struct replica_output_limits output_limits_of(const struct config *config, uint64_t memory_bytes) {
    return (struct replica_output_limits){
        .normal_bytes = limit_of(config, CONFIG_CLASS_NORMAL, memory_bytes),
        .pubsub_bytes = limit_of(config, CONFIG_CLASS_PUBSUB, memory_bytes),
        .is_default = config_output_limit(config, CONFIG_CLASS_NORMAL).hard_bytes == 0,
    };
}

uint64_t output_limit_of_replicas(const struct config *config, uint64_t memory_bytes) {
    return limit_of(config, CONFIG_CLASS_REPLICA, memory_bytes);
}

/* As in Redis, a percentage refers to maxmemory, and a tiny limit counts as 128 KiB. */
static uint64_t configured_total(const struct config *config, uint64_t maxmemory) {
    const uint64_t least = 128 * 1024;
    int64_t number = CONFIG_NUMBER(config, MAXMEMORY_CLIENTS);
    uint64_t bytes = number < 0 ? maxmemory / 100 * (uint64_t)-number : (uint64_t)number;
    return bytes == 0 || bytes > least ? bytes : least;
}

struct client_memory_limit client_memory_limit_of(const struct config *config,
                                                  const struct memory_plan *plan,
                                                  uint64_t other_bytes, uint64_t least) {
    uint64_t spare = memory_plan_for_clients(plan, other_bytes);
    if (spare < least) spare = least;
    uint64_t configured = configured_total(config, plan->maxmemory);
    /* One large reply may borrow what is kept free for entries. The room in the log then falls. */
    uint64_t usable = memory_usable(plan->process_bytes);
    uint64_t loan =
        configured == 0 && usable > other_bytes + spare ? usable - other_bytes - spare : 0;
    uint64_t most = usable > other_bytes + least ? usable - other_bytes : least;
    bool is_configured = configured != 0 && configured <= most;
    if (configured > most) configured = most;
    return (struct client_memory_limit){.largest_bytes = loan,
                                        .total_bytes = configured != 0 ? configured : spare,
                                        .is_configured = is_configured,
                                        .tracked_bytes = spare};
}
