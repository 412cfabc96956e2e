/* modules.h: the Redis modules whose types and commands are built into Hamok. */
#pragma once

/* Settings store sets of these bits, so their values are fixed. */
enum module {
    MODULE_JSON = 1 << 0,        /* RedisJSON */
    MODULE_BLOOM = 1 << 1,       /* RedisBloom: Bloom and Cuckoo filters, count-min sketches */
    MODULE_SEARCH = 1 << 2,      /* the query engine */
    MODULE_TIME_SERIES = 1 << 3, /* RedisTimeSeries */
    MODULE_VECTOR_SETS = 1 << 4, /* built into Redis 8 */
    MODULES_ALL =
        MODULE_JSON | MODULE_BLOOM | MODULE_SEARCH | MODULE_TIME_SERIES | MODULE_VECTOR_SETS,
};

enum { MODULE_COUNT = 5 };
_Static_assert(MODULES_ALL == (1 << MODULE_COUNT) - 1, "each module has the next bit");
