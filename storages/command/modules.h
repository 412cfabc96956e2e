/* modules.h: the Redis modules whose types and commands are built into Hamok. */
#pragma once

/* Settings store sets of these bits, so their values are fixed. */
enum module {
    MODULE_JSON = 1 << 0,  /* RedisJSON */
    MODULE_BLOOM = 1 << 1, /* RedisBloom: Bloom and Cuckoo filters, count-min sketches */
    MODULES_ALL = MODULE_JSON | MODULE_BLOOM,
};
