/* modules.h: the Redis modules whose types and commands are built into Hamok. */
#pragma once

/* Settings store sets of these bits, so their values are fixed. */
enum module {
    MODULE_JSON = 1 << 0,  /* RedisJSON */
    MODULE_BLOOM = 1 << 1, /* RedisBloom: Bloom and Cuckoo filters, count-min sketches */
    MODULES_ALL = MODULE_JSON | MODULE_BLOOM,
};

enum { MODULE_COUNT = 2 };
_Static_assert(MODULES_ALL == (1 << MODULE_COUNT) - 1, "each module has the next bit");
