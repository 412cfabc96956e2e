/* costs.h: what operations on values cost, in the units of work.h.
 *
 * All of it decides where scripts are stopped, so a released cost changes only with a new feature
 * level. tests/bench/bench_costs.c compares the costs with CPU time. */
#pragma once

#include "storages/keyspace/keyspace.h"

struct map;
struct queue;
struct set;
struct sorted_set;
struct stream;
struct stream_id;

enum {
    COST_STEP = 1,    /* moving to the next element of a list or a packed value */
    COST_VISIT = 4,   /* looking at an element of a table, or at a hole */
    COST_MATCH = 2,   /* beginning to match a pattern; each step of the match costs one unit */
    COST_KEY = 16,    /* looking up a key that is not an argument */
    COST_INSERT = 24, /* adding or removing an element, beyond finding its place */
    COST_PRINT_FLOAT = 130,
    COST_PARSE_FLOAT = 30,
    COST_LONG_DOUBLE = 350, /* parsing and printing one */
    COST_MESSAGE = 20,      /* putting one into the outbox, and taking it out */
    COST_RECIPIENT = 8,
    COST_EVENT = 40, /* building the channel name of a keyspace event */
    COST_FLUSH = 40, /* replacing the table of one database */
    COST_GEO_DISTANCE = 100,
    COST_GEO_PLACE = 24,    /* converting between a score and coordinates */
    COST_GEO_COVER = 350,   /* finding the cells that a search has to look at */
    COST_REGISTERS = 4000,  /* one pass over the registers of a HyperLogLog */
    COST_STREAM_ENTRY = 60, /* decoding one for a reply */
    COST_PENDING = 30,      /* finding a pending entry of a consumer group */
};

/* Bytes that are copied, compared or hashed. */
static inline uint64_t cost_of_bytes(uint64_t size) {
    return size / 64;
}

/* Bytes that are written to newly allocated memory. A large block needs new pages. */
static inline uint64_t cost_of_new_bytes(uint64_t size) {
    return size < (1 << 20) ? size / 48 : size / 16;
}

/* Parsing a number that is not a small integer. */
static inline uint64_t cost_of_parsing(struct bytes text) {
    return COST_PARSE_FLOAT + text.size / 2;
}

/* Printing a double, beyond the cost of printing an integer. */
uint64_t cost_of_printing(double value);
/* Sorting `count` elements when only the first `wanted` are needed (base/sort.h). */
uint64_t cost_of_sorting(uint64_t count, uint64_t wanted);

/* Finding an entry in a hash table of this size. */
uint64_t cost_of_table_lookup(uint64_t size);
/* Finding the keys that a call names. */
uint64_t cost_of_keys(const struct command_call *call);
/* Finding one element by its name or its position. The value may be NULL. */
uint64_t cost_of_map_lookup(const struct map *map);
uint64_t cost_of_set_lookup(const struct set *set);
uint64_t cost_of_sorted_set_lookup(const struct sorted_set *set);
/* Finding a rank, or the place of a score. */
uint64_t cost_of_sorted_set_seek(const struct sorted_set *set);
/* Adding, moving or removing one member. */
uint64_t cost_of_set_change(const struct set *set);
uint64_t cost_of_sorted_set_change(const struct sorted_set *set);
/* `limit`: list-max-listpack-size. */
uint64_t cost_of_queue_seek(const struct queue *queue, uint64_t index, int64_t limit);
uint64_t cost_of_stream_seek(const struct stream *stream, struct stream_id id);

/* Of a whole value. These take time proportional to the value's size themselves. */
uint64_t cost_of_copy(const struct item *item);
uint64_t cost_of_dump(const struct item *item);
uint64_t cost_of_restore(const struct item *item, size_t dump_size);
