/* output_limits.c: see output_limits.h. */
#include "src/server/state/output_limits.h"

/* A small maxmemory must not make ordinary replies fail. */
static const uint64_t implied_min_bytes = 128 << 20;
/* A reply overflows a few bytes early. client.c checks the exact limit before it sends. */
static const uint64_t slack_bytes = 64;

/* A buffer that grows is copied, so it takes twice its size for a moment; the data need room too.
 */
static uint64_t implied_limit(const struct config *config, uint64_t memory_bytes) {
    uint64_t limit = memory_bytes / 4, maxmemory = (uint64_t)CONFIG_NUMBER(config, MAXMEMORY);
    if (maxmemory == 0) return limit;
    if (maxmemory < implied_min_bytes) maxmemory = implied_min_bytes;
    return maxmemory < limit ? maxmemory : limit;
}

static size_t limit_of(const struct config *config, enum config_client_class client_class,
                       uint64_t memory_bytes) {
    uint64_t limit = config_output_limit(config, client_class).hard_bytes;
    if (limit == 0) limit = implied_limit(config, memory_bytes);
    return (limit < OUTPUT_LIMIT_MIN_BYTES ? OUTPUT_LIMIT_MIN_BYTES : limit) + slack_bytes;
}

struct replica_output_limits output_limits_of(const struct config *config, uint64_t memory_bytes) {
    return (struct replica_output_limits){
        .normal_bytes = limit_of(config, CONFIG_CLASS_NORMAL, memory_bytes),
        .pubsub_bytes = limit_of(config, CONFIG_CLASS_PUBSUB, memory_bytes),
    };
}

uint64_t output_limit_of_replicas(const struct config *config, uint64_t memory_bytes) {
    return limit_of(config, CONFIG_CLASS_REPLICA, memory_bytes);
}
