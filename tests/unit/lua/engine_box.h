/* engine_box.h: runs a text on an engine of src/lua, with a host that knows a few commands. */
#pragma once

#include "src/lua/vm/engine.h"

struct engine_box {
    struct engine *engine;
    struct buffer out;    /* the last run's reply, with a zero behind it */
    struct buffer logged; /* what redis.log was given, "level text\n" */
    uint64_t budget, seed;
    uint8_t protocol;
};

/* Bytes that its programs may hold; it is of the newest level. */
void engine_box_init(struct engine_box *box, uint64_t memory);
void engine_box_init_at(struct engine_box *box, uint64_t memory, uint32_t level);
void engine_box_clear(struct engine_box *box);

/* KEYS is k1, k2; ARGV is a1. */
struct engine_run engine_box_run(struct engine_box *box, const char *text);
